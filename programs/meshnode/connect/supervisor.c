/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the attempts of one connector, and implements the driver's part of connector.h. */
#include "connect/supervisor.h"

#include <errno.h>
#include <inttypes.h>
#include <sodium.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "audit/local.h"
#include "connect/warnings.h"
#include "home_paths.h"
#include "remedies.h"

enum {
    SUPERVISOR_SPACE_MS = 500,        /* Interval between checks of the space; no event tells. */
    SUPERVISOR_STABLE_MS = 60 * 1000, /* An idle driver that lasts this long has recovered. */
    SUPERVISOR_PAUSE_MS = 50          /* Keeps attempts that end without an error from spinning. */
};

void connector_log(const struct connector *connector, int32_t level, const char *format, ...)
{
    char text[CONNECTOR_ERROR_BYTES + 200];
    va_list list;
    va_start(list, format);
    (void)vsnprintf(text, sizeof text, format, list);
    va_end(list);
    daemon_log(level, "connector", "%s: %s", connector->settings->label, text);
}

void supervisor_show(struct supervisor *own, enum connector_state state, const char *error)
{
    (void)pthread_mutex_lock(&own->lock);
    own->status.state = state == CONNECTOR_RUNNING && own->unready ? CONNECTOR_STARTING : state;
    own->status.pid = own->child.pid;
    own->status.restarts += state == CONNECTOR_RETRYING;
    if (error != NULL) {
        (void)snprintf(own->status.error, sizeof own->status.error, "%s", error);
    }
    if (own->trouble_ms == 0 && own->status.error[0] != '\0' && state != CONNECTOR_REJECTING) {
        own->trouble_ms = local_now_us() / 1000;
    }
    (void)pthread_mutex_unlock(&own->lock);
}

void supervisor_status(struct supervisor *own, struct connector_status *status)
{
    const uint64_t now_ms = local_now_us() / 1000;
    (void)pthread_mutex_lock(&own->lock);
    *status = own->status;
    uint64_t since_ms = own->behind_ms != 0 && own->behind_ms < now_ms ? own->behind_ms : now_ms;
    /* A connector that cannot connect does not know its backlog. */
    if (status->state != CONNECTOR_RUNNING && own->trouble_ms != 0 && own->trouble_ms < since_ms) {
        since_ms = own->trouble_ms;
    }
    (void)pthread_mutex_unlock(&own->lock);
    status->lag_ms = now_ms - since_ms;
    status->dead_letters = own->letters_count;
    if (status->state != CONNECTOR_STANDBY) {
        status->owner[0] = '\0';
    }
}

static void supervisor_forget_rejections(struct supervisor *own)
{
    own->rejections = 0;
    if (own->status.state == CONNECTOR_REJECTING) {
        supervisor_show(own, CONNECTOR_RUNNING, "");
    }
}

void connector_progress(struct connector *connector, uint64_t count)
{
    struct supervisor *own = connector->supervisor;
    own->backoff_ms = 0;
    (void)pthread_mutex_lock(&own->lock);
    own->status.processed += count;
    own->trouble_ms = 0;
    (void)pthread_mutex_unlock(&own->lock);
    if (count > 0) {
        supervisor_forget_rejections(own);
    }
}

void connector_accepted(struct connector *connector)
{
    connector->supervisor->rejections = 0;
}

void connector_blocked(struct connector *connector, const char *reason)
{
    struct supervisor *own = connector->supervisor;
    if (reason != NULL && own->status.state != CONNECTOR_WAITING) {
        connector_log(connector, MESHSYNC_LOG_WARN, "waiting: %s", reason);
        supervisor_show(own, CONNECTOR_WAITING, reason);
    } else if (reason == NULL && own->status.state == CONNECTOR_WAITING) {
        supervisor_show(own, CONNECTOR_RUNNING, "");
    }
}

void connector_behind(struct connector *connector, uint64_t since_ms)
{
    struct supervisor *own = connector->supervisor;
    (void)pthread_mutex_lock(&own->lock);
    own->behind_ms = since_ms;
    (void)pthread_mutex_unlock(&own->lock);
}

void connector_held_by(struct connector *connector, const struct connector_obstacle *obstacle)
{
    struct supervisor *own = connector->supervisor;
    (void)pthread_mutex_lock(&own->lock);
    own->obstacle = *obstacle;
    (void)pthread_mutex_unlock(&own->lock);
}

meshsync_status supervisor_skip(struct supervisor *own, meshsync_error *error)
{
    const struct connector_settings *settings = own->connector.settings;
    (void)pthread_mutex_lock(&own->lock);
    const bool held = own->obstacle.event[0] != '\0' || own->obstacle.transactions > 0;
    if (held) {
        own->skip = own->obstacle;
        supervisor_request(own, SUPERVISOR_RESTART);
    }
    (void)pthread_mutex_unlock(&own->lock);
    return held ? MESHSYNC_OK
                : daemon_fail(
                      error, MESHSYNC_E_STATE,
                      "%s has nothing to skip: %s; 'meshnode connector list' shows its state",
                      settings->label,
                      settings->role == CONNECTOR_SOURCE
                          ? "the node has refused none of its transactions"
                          : "no event is waiting, or only those of a reset, which a replica needs "
                            "whole");
}

void connector_standby(struct connector *connector, const char *owner, const char *problem)
{
    struct supervisor *own = connector->supervisor;
    (void)pthread_mutex_lock(&own->lock);
    (void)snprintf(own->status.owner, sizeof own->status.owner, "%s", owner != NULL ? owner : "");
    own->behind_ms = 0;
    own->trouble_ms = 0;
    (void)pthread_mutex_unlock(&own->lock);
    supervisor_show(own, CONNECTOR_STANDBY, problem);
}

__attribute__((format(printf, 3, 0))) static void supervisor_end(struct supervisor *own,
                                                                 enum supervisor_outcome outcome,
                                                                 const char *format, va_list list)
{
    if (own->outcome == OUTCOME_NONE) {
        own->outcome = outcome;
        (void)vsnprintf(own->reason, sizeof own->reason, format, list);
    }
}

bool connector_retry(struct connector *connector, const char *format, ...)
{
    va_list list;
    va_start(list, format);
    supervisor_end(connector->supervisor, OUTCOME_RETRY, format, list);
    va_end(list);
    return false;
}

bool connector_fail(struct connector *connector, const char *format, ...)
{
    va_list list;
    va_start(list, format);
    supervisor_end(connector->supervisor, OUTCOME_FAIL, format, list);
    va_end(list);
    return false;
}

bool connector_active(struct connector *connector)
{
    struct supervisor *own = connector->supervisor;
    return own->outcome == OUTCOME_NONE &&
           (own->requests & (SUPERVISOR_STOP | SUPERVISOR_RESTART)) == 0;
}

void connector_wake(struct connector *connector)
{
    (void)eventfd_write(connector->supervisor->wake_fd, 1); /* A full counter wakes too. */
}

void supervisor_request(struct supervisor *own, enum supervisor_request request)
{
    own->requests |= (unsigned)request;
    connector_wake(&own->connector);
}

bool connector_spawn(struct connector *connector, const char *position, json_t *more)
{
    struct supervisor *own = connector->supervisor;
    meshsync_error error = {.status = MESHSYNC_OK};
    if (!connector_active(connector)) {
        return false;
    }
    if (!child_start(&own->child, connector->settings, connector, position, more, &error)) {
        return connector_retry(connector, "%s", error.message);
    }
    own->unready = false;
    supervisor_show(own, CONNECTOR_STARTING, NULL);
    return true;
}

bool connector_send(struct connector *connector, const void *data, size_t len)
{
    return child_send(&connector->supervisor->child, data, len) ||
           connector_retry(connector, "out of memory");
}

int connector_output_fd(const struct connector *connector)
{
    return connector->supervisor->child.fds[CHILD_OUT];
}

size_t connector_unsent(const struct connector *connector)
{
    const struct child_buffer *unsent = &connector->supervisor->child.unsent;
    return unsent->end - unsent->start;
}

/* Returns true if the line equals `text`, apart from white space. */
static bool supervisor_line_is(const char *line, size_t len, const char *text)
{
    for (size_t i = 0; i < len; i++) {
        if (line[i] != ' ' && line[i] != '\t' && (*text == '\0' || line[i] != *text++)) {
            return false;
        }
    }
    return *text == '\0';
}

/* A driver is ready from its first line on, except between {"ready":false} and {"ready":true}.
 * Returns true for these two lines. */
static bool supervisor_take_ready(struct supervisor *own, const char *line, size_t len)
{
    const bool ready = supervisor_line_is(line, len, "{\"ready\":true}");
    const bool unready = supervisor_line_is(line, len, "{\"ready\":false}");
    const bool first = own->ready_ms == 0;
    if (first || (own->unready ? ready : unready)) {
        own->ready_ms = first ? monotonic_ms() : own->ready_ms;
        own->unready = unready;
        if (first || own->status.state != CONNECTOR_REJECTING) {
            supervisor_show(own, CONNECTOR_RUNNING, "");
        }
        connector_log(&own->connector, MESHSYNC_LOG_INFO, unready ? "starting" : "running");
    }
    return ready || unready;
}

char *connector_line(struct connector *connector, size_t *len)
{
    struct supervisor *own = connector->supervisor;
    char *line = NULL;
    while (connector_active(connector) && (line = child_line(&own->child, len)) != NULL) {
        own->quiet_ms = 0;
        if (!supervisor_take_ready(own, line, *len) && !supervisor_line_is(line, *len, "") &&
            !warnings_take_line(connector, line, *len)) {
            return line;
        }
    }
    if (own->child.failure == EMSGSIZE) {
        (void)connector_fail(connector,
                             "the driver wrote a line of more than %d MiB; correct the driver",
                             CONNECTOR_LINE_BYTES_MAX >> 20);
    } else if (own->child.failure != 0) {
        (void)connector_retry(connector, "out of memory");
    }
    return NULL;
}

meshsync_space *supervisor_space(const struct connector *connector, meshsync_space_info *info,
                                 meshsync_error *error)
{
    const char *name = connector_space_name(connector);
    const char *label = connector->settings->space_label;
    meshsync_space *space = NULL;
    *info = (meshsync_space_info){.size = sizeof *info};
    meshsync_status status = meshsync_space_find(connector->node, name, &space, error);
    status = status == MESHSYNC_OK ? meshsync_space_get_info(space, info, error) : status;
    if (status == MESHSYNC_E_NOT_FOUND) {
        (void)daemon_fail(error, status, "there is no space '%s' on this node; create or join it",
                          name);
    } else if (status == MESHSYNC_OK && info->left != 0) {
        status = daemon_fail(
            error, MESHSYNC_E_STATE,
            "this node has left the space '%s'; join it again, or remove the connector", name);
    } else if (status == MESHSYNC_OK && info->joined == 0) {
        status = daemon_fail(
            error, MESHSYNC_E_STATE,
            "this node is not admitted to the space '%s' yet; connect it to a member", name);
    } else if (status == MESHSYNC_OK && connector->settings->role == CONNECTOR_SINK &&
               strcmp(info->label, label != NULL ? label : "") != 0) {
        status = info->label[0] != '\0'
                     ? daemon_fail(error, MESHSYNC_E_REFUSED,
                                   "the space '%s' requires a label; if the destination qualifies, "
                                   "set space_label = %s",
                                   name, info->label)
                     : daemon_fail(error, MESHSYNC_E_INVALID,
                                   "the space '%s' requires no label; remove space_label", name);
    }
    return status == MESHSYNC_OK ? space : NULL;
}

static bool supervisor_lost_space(const struct connector *connector)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_space_info info;
    return connector->space != NULL &&
           supervisor_space(connector, &info, &error) != connector->space;
}

static int supervisor_sooner(int timeout_ms, uint64_t now_ms, uint64_t due_ms)
{
    const uint64_t left_ms = due_ms > now_ms ? due_ms - now_ms : 0;
    const uint64_t limit_ms = timeout_ms >= 0 ? (uint64_t)timeout_ms : INT32_MAX;
    return (int)(left_ms < limit_ms ? left_ms : limit_ms);
}

/* Ends the attempt if the driver has exited or hangs. Returns the timeout for the next poll. */
static int supervisor_watch(struct supervisor *own, bool lines, int timeout_ms)
{
    struct connector *connector = &own->connector;
    const uint64_t stall_ms = connector->settings->stall_ms;
    char span[32];
    if (lines && child_finished(&own->child)) {
        const bool exited = child_await(&own->child, CHILD_GRACE_MS);
        const struct child_end end = child_stop(&own->child);
        (void)(end.code == 2 ? connector_fail : connector_retry)(
            connector, "%s",
            exited || end.code > 0 ? end.reason : "the driver closed its standard output");
    }
    if (!lines || stall_ms == 0 || own->child.pid == 0 || own->behind_ms == 0) {
        own->quiet_ms = 0;
        return timeout_ms;
    }
    const uint64_t now_ms = monotonic_ms();
    own->quiet_ms = own->quiet_ms != 0 ? own->quiet_ms : now_ms;
    if (now_ms - own->quiet_ms >= stall_ms) {
        (void)connector_retry(
            connector, "the driver did not answer for %s; if it needs longer, raise stall_timeout",
            format_span(stall_ms, span));
    }
    return supervisor_sooner(timeout_ms, now_ms, own->quiet_ms + stall_ms);
}

bool connector_retract_failure(struct connector *connector)
{
    struct supervisor *own = connector->supervisor;
    if (own->outcome != OUTCOME_FAIL || own->child.pid != 0) {
        return false;
    }
    own->outcome = OUTCOME_RETRY;
    return true;
}

bool connector_refused(struct connector *connector, bool retract)
{
    struct supervisor *own = connector->supervisor;
    const bool refused = own->outcome == OUTCOME_FAIL && own->child.pid != 0;
    own->outcome = refused && retract ? OUTCOME_AGAIN : own->outcome;
    return refused;
}

bool connector_wait(struct connector *connector, bool lines, struct pollfd *fds, size_t fds_count,
                    int timeout_ms)
{
    struct supervisor *own = connector->supervisor;
    struct pollfd all[CHILD_FDS + 1 + CONNECTOR_POLL_MAX];
    eventfd_t wakes = 0;
    timeout_ms = supervisor_watch(own, lines, timeout_ms);
    all[CHILD_FDS] = (struct pollfd){.fd = own->wake_fd, .events = POLLIN};
    for (size_t i = 0; i < fds_count; i++) {
        all[CHILD_FDS + 1 + i] = (struct pollfd){.fd = fds[i].fd, .events = fds[i].events};
    }
    child_poll(&own->child, lines, all, CHILD_FDS + 1 + fds_count,
               connector_active(connector) ? timeout_ms : 0);
    for (size_t i = 0; i < fds_count; i++) {
        fds[i].revents = all[CHILD_FDS + 1 + i].revents;
    }
    if (all[CHILD_FDS].revents != 0) {
        (void)eventfd_read(own->wake_fd, &wakes);
    }
    if ((own->requests & SUPERVISOR_DISCARDED) != 0) {
        own->requests &= ~(unsigned)SUPERVISOR_DISCARDED;
        supervisor_forget_rejections(own);
    }
    if (connector->space != NULL && ((own->requests & SUPERVISOR_CHECK_SPACE) != 0 ||
                                     monotonic_ms() - own->checked_ms >= SUPERVISOR_SPACE_MS)) {
        own->requests &= ~(unsigned)SUPERVISOR_CHECK_SPACE;
        own->checked_ms = monotonic_ms();
        own->outcome = supervisor_lost_space(connector) ? OUTCOME_AGAIN : own->outcome;
    }
    return connector_active(connector);
}

/* Reports how an attempt ended. Returns the pause before the next, or UINT64_MAX if it failed. */
static uint64_t supervisor_conclude(struct supervisor *own)
{
    struct connector *connector = &own->connector;
    const struct connector_settings *settings = connector->settings;
    if (own->ready_ms != 0 && own->behind_ms == 0 &&
        monotonic_ms() - own->ready_ms >= SUPERVISOR_STABLE_MS) {
        connector_progress(connector, 0);
    }
    /* Whatever went wrong in a space that is gone, the next attempt names the real cause. */
    if (own->outcome < OUTCOME_RETRY || supervisor_lost_space(connector)) {
        supervisor_show(own, CONNECTOR_STARTING, NULL);
        return SUPERVISOR_PAUSE_MS;
    }
    if (own->outcome == OUTCOME_FAIL) {
        connector_log(connector, MESHSYNC_LOG_ERROR,
                      "failed until 'meshnode connector restart %s': %s", settings->label,
                      own->reason);
        supervisor_show(own, CONNECTOR_FAILED, own->reason);
        return UINT64_MAX;
    }
    own->backoff_ms = own->backoff_ms == 0 ? settings->retry_min_ms : 2 * own->backoff_ms;
    own->backoff_ms =
        own->backoff_ms < settings->retry_max_ms ? own->backoff_ms : settings->retry_max_ms;
    const uint64_t pause_ms =
        own->backoff_ms - randombytes_uniform((uint32_t)(own->backoff_ms / 4 + 1));
    connector_log(connector, MESHSYNC_LOG_WARN, "retrying in %" PRIu64 " ms: %s", pause_ms,
                  own->reason);
    supervisor_show(own, CONNECTOR_RETRYING, own->reason);
    return pause_ms;
}

/* With an incomplete history, a source would repeat messages, and a sink's reset would remove newer
 * rows. A sink with start = now only passes on the changes that arrive. */
bool supervisor_has_caught_up(struct connector *connector, meshsync_error *error)
{
    const struct connector_settings *settings = connector->settings;
    meshsync_catch_up *state = &connector->catch_up;
    const bool follows =
        settings->role == CONNECTOR_SINK && settings->start_now && settings->nodes.count == 0;
    state->size = sizeof *state;
    if (meshsync_space_catch_up_get(connector->space, state, error) != MESHSYNC_OK) {
        return false;
    }
    (void)daemon_fail(error, MESHSYNC_E_STATE, "%s", RESTATED(state->message));
    return (follows ? state->has_data : state->caught_up) != 0;
}

static uint64_t supervisor_attempt(struct supervisor *own)
{
    struct connector *connector = &own->connector;
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_space_info info = {.size = sizeof info};
    const bool many = connector->settings->many_spaces; /* It checks each space at its turn. */
    connector->space = many ? NULL : supervisor_space(connector, &info, &error);
    const bool usable =
        connector->space != NULL && supervisor_bind_space(own, &info, &error) == MESHSYNC_OK;
    if (!many && (!usable || !supervisor_has_caught_up(connector, &error))) {
        if (strcmp(own->status.error, error.message) != 0) {
            connector_log(connector, MESHSYNC_LOG_WARN, "waiting: %s", error.message);
        }
        supervisor_show(own, usable ? CONNECTOR_STANDBY : CONNECTOR_WAITING, error.message);
        return SUPERVISOR_SPACE_MS;
    }
    if (own->status.state == CONNECTOR_WAITING || own->status.state == CONNECTOR_FAILED ||
        own->status.state == CONNECTOR_STANDBY) {
        connector_progress(connector, 0);
        supervisor_show(own, CONNECTOR_STARTING, "");
    }
    (void)sodium_bin2hex(connector->space_id, sizeof connector->space_id, info.id, sizeof info.id);
    own->ready_ms = 0;
    own->quiet_ms = 0;
    own->retry.next = 0; /* Retries that the last driver did not answer are sent again. */
    if (supervisor_load_resync(own)) {
        (connector->settings->role == CONNECTOR_SOURCE ? source_run
         : many                                        ? sink_spaces_run
                                                       : sink_run)(connector);
    }
    (void)connector_flush_letters(connector);
    letters_batch_fini(&own->batch);
    if (own->child.pid != 0) {
        (void)child_stop(&own->child);
    }
    return supervisor_conclude(own);
}

static void *supervisor_run(void *user)
{
    struct supervisor *own = user;
    while ((own->requests & SUPERVISOR_STOP) == 0) {
        (void)pthread_mutex_lock(&own->lock);
        if ((atomic_fetch_and(&own->requests, ~(unsigned)SUPERVISOR_RESTART) &
             SUPERVISOR_RESTART) != 0) {
            own->backoff_ms = 0;
            own->rejections = 0;
            own->connector.skip = own->skip;
            own->skip = (struct connector_obstacle){.transactions = 0};
            own->obstacle = own->skip;
        }
        (void)pthread_mutex_unlock(&own->lock);
        const uint64_t pause_ms = supervisor_attempt(own);
        if (own->connector.skip.suspects > 0 && own->outcome >= OUTCOME_RETRY) {
            meshsync_error nothing;
            (void)supervisor_skip(own, &nothing); /* The oldest event has now failed by itself. */
        }
        const uint64_t due_ms = pause_ms != UINT64_MAX ? monotonic_ms() + pause_ms : UINT64_MAX;
        own->outcome = OUTCOME_NONE;
        own->connector.space = NULL;
        while (monotonic_ms() < due_ms &&
               connector_wait(&own->connector, false, NULL, 0,
                              supervisor_sooner(-1, monotonic_ms(), due_ms))) {
        }
    }
    return NULL;
}

struct supervisor *supervisor_new(struct daemon *daemon, const struct settings *all,
                                  const struct connector_settings *settings)
{
    struct supervisor *own = malloc(sizeof *own);
    const int wake_fd = own != NULL ? eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK) : -1;
    if (wake_fd < 0) {
        free(own);
        return NULL;
    }
    *own = (struct supervisor){.connector = {.daemon = daemon,
                                             .node = daemon->node,
                                             .settings = settings,
                                             .supervisor = own},
                               .held = all,
                               .wake_fd = wake_fd,
                               .lock = PTHREAD_MUTEX_INITIALIZER,
                               .store_lock = PTHREAD_MUTEX_INITIALIZER};
    atomic_fetch_add(&((struct settings *)(uintptr_t)all)->holders, 1);
    struct connector_status *status = &own->status;
    status->state = CONNECTOR_STARTING;
    (void)snprintf(status->label, sizeof status->label, "%s", settings->label);
    (void)snprintf(status->space, sizeof status->space, "%s", settings->space);
    status->many_spaces = settings->many_spaces;
    (void)snprintf(status->driver, sizeof status->driver, "%s", path_file_name(settings->driver));
    return own;
}

void supervisor_start(struct supervisor *own)
{
    supervisor_count_letters(own);
    own->started = pthread_create(&own->thread, NULL, supervisor_run, own) == 0;
    if (!own->started) {
        supervisor_show(
            own, CONNECTOR_FAILED,
            "cannot start a thread; raise the limit on tasks, and run 'meshnode reload'");
        connector_log(&own->connector, MESHSYNC_LOG_ERROR, "%s", own->status.error);
    }
}

void supervisor_free(struct supervisor *own)
{
    if (own->started) {
        supervisor_request(own, SUPERVISOR_STOP);
        (void)pthread_join(own->thread, NULL);
    }
    supervisor_drop_retries(own);
    (void)close(own->wake_fd);
    daemon_settings_release(own->held);
    free(own);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Starts, replaces and stops the connectors of a running node. */
#include "connect/service.h"

#include <fnmatch.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "connect/section.h"
#include "connect/state.h"
#include "connect/supervisor.h"

#define SERVICE_LIST_KEY "connectors"
enum { DRIVER_CHECK_MS_MAX = 20000 }; /* Time for a driver to validate its settings. */

struct service_set {
    struct supervisor *items[CONNECTORS_MAX];
    size_t count;
};

/* Only the service's callbacks change the set, so they read it without the lock. */
static struct service_set service_running;
static pthread_rwlock_t service_lock = PTHREAD_RWLOCK_INITIALIZER;

static void service_check(struct config_file *file, const struct connector_settings *settings)
{
    const char *role = connector_role_name(settings->role);
    meshsync_error error = {.status = MESHSYNC_OK};
    struct child child;
    if (!child_start(&child, settings, NULL, NULL, NULL, &error)) {
        config_problem(file, settings->line, "[%s %s]: %s", role, settings->name, error.message);
        return;
    }
    const bool exited = child_await(&child, DRIVER_CHECK_MS_MAX);
    const struct child_end end = child_stop(&child);
    if (!exited || end.code != 0) {
        config_problem(file, settings->line, "[%s %s]: %s", role, settings->name,
                       exited ? end.reason
                              : "the driver did not finish checking its settings; it must exit if "
                                "its first line has \"check\":true");
    }
}

void connectors_check(struct settings *settings, const struct settings *now)
{
    if (now == NULL) {
        (void)signal(SIGCHLD, SIG_DFL); /* An inherited SIG_IGN would discard the exit codes. */
    }
    if (now == NULL && settings->connectors_count > 0) {
        (void)signal(SIGPIPE, SIG_IGN);
    }
    for (size_t i = 0; i < settings->connectors_count; i++) {
        if (!connector_sections_have(now, &settings->connectors[i])) {
            service_check(&settings->file, &settings->connectors[i]);
        }
    }
}

static struct supervisor *service_find(const struct service_set *set, const char *label)
{
    for (size_t i = 0; i < set->count; i++) {
        if (strcmp(set->items[i]->status.label, label) == 0) {
            return set->items[i];
        }
    }
    return NULL;
}

/* Ends the connectors of `set` that `kept` lacks. They all stop at the same time. */
static void service_discard(const struct service_set *set, const struct service_set *kept)
{
    struct service_set ending = {.count = 0};
    for (size_t i = 0; i < set->count; i++) {
        if (service_find(kept, set->items[i]->status.label) != set->items[i]) {
            supervisor_request(set->items[i], SUPERVISOR_STOP);
            ending.items[ending.count++] = set->items[i];
        }
    }
    for (size_t i = 0; i < ending.count; i++) {
        supervisor_free(ending.items[i]);
    }
}

static void service_switch(const struct service_set *next)
{
    const struct service_set previous = service_running;
    (void)pthread_rwlock_wrlock(&service_lock);
    service_running = *next;
    (void)pthread_rwlock_unlock(&service_lock);
    service_discard(&previous, next);
    for (size_t i = 0; i < next->count; i++) {
        const struct connector *connector = &next->items[i]->connector;
        if (!next->items[i]->started && connector->settings->role == CONNECTOR_SINK) {
            sink_prepare(connector);
        }
    }
    for (size_t i = 0; i < next->count; i++) {
        if (!next->items[i]->started) {
            supervisor_start(next->items[i]);
        }
    }
}

meshsync_status connectors_remembered(meshsync_node *node, json_t **list, meshsync_error *error)
{
    char *text = NULL;
    const meshsync_status status = state_get(node, SERVICE_LIST_KEY, &text, error);
    *list = json_loads(text != NULL ? text : "[]", 0, NULL);
    free(text);
    return *list != NULL ? status : daemon_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
}

/* Stores the list for the commands of a stopped node. */
static meshsync_status service_remember(meshsync_node *node, meshsync_error *error)
{
    json_t *list = json_array();
    json_t *stored = NULL;
    bool good = true;
    for (struct connector_status at = {.pid = 0}; good && connectors_next(&at);) {
        good = json_array_append_new(list, json_pack("[sss]", at.label, at.driver, at.space)) == 0;
    }
    char *text = good ? json_dumps(list, JSON_COMPACT) : NULL;
    meshsync_status status = text != NULL
                                 ? connectors_remembered(node, &stored, error)
                                 : daemon_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    if (status == MESHSYNC_OK && !json_equal(list, stored)) {
        status = state_put(node, SERVICE_LIST_KEY, text, error);
    }
    free(text);
    json_decref(stored);
    json_decref(list);
    return status;
}

static meshsync_status service_apply(struct daemon *daemon, const struct settings *settings,
                                     meshsync_error *error)
{
    struct service_set next = {.count = 0};
    for (size_t i = 0; i < settings->connectors_count; i++) {
        const struct connector_settings *wanted = &settings->connectors[i];
        struct supervisor *own = service_find(&service_running, wanted->label);
        if (own == NULL || !connector_sections_have(own->held, wanted)) {
            own = supervisor_new(daemon, settings, wanted);
        }
        if (own == NULL) {
            service_discard(&next, &service_running);
            return daemon_fail(error, MESHSYNC_E_RESOURCE,
                               "cannot start %s: out of memory or file descriptors", wanted->label);
        }
        next.items[next.count++] = own;
    }
    service_switch(&next);
    if (service_remember(daemon->node, error) != MESHSYNC_OK) {
        daemon_log(MESHSYNC_LOG_WARN, "connector", "cannot update the connectors' local state: %s",
                   error->message);
    }
    return MESHSYNC_OK;
}

static void service_stop(struct daemon *daemon)
{
    (void)daemon;
    service_switch(&(struct service_set){.count = 0});
}

const struct daemon_service connectors_service = {
    .start = service_apply, .reload = service_apply, .stop = service_stop};

void connectors_prepare(meshsync_node *node, const struct settings *settings)
{
    for (size_t i = 0; i < settings->connectors_count; i++) {
        sink_note_restore(node, &settings->connectors[i]);
    }
}

bool connector_belongs_to(const struct connector_status *status, const char *space, bool sees_all)
{
    return status->many_spaces ? sees_all && fnmatch(status->space, space, 0) == 0
                               : strcmp(status->space, space) == 0;
}

bool connectors_next(struct connector_status *status)
{
    struct supervisor *next = NULL;
    (void)pthread_rwlock_rdlock(&service_lock);
    for (size_t i = 0; i < service_running.count; i++) {
        const char *label = service_running.items[i]->status.label;
        if (strcmp(label, status->label) > 0 &&
            (next == NULL || strcmp(label, next->status.label) < 0)) {
            next = service_running.items[i];
        }
    }
    if (next != NULL) {
        supervisor_status(next, status);
    }
    (void)pthread_rwlock_unlock(&service_lock);
    return next != NULL;
}

bool connector_pattern_matches(meshsync_node *node, const char *pattern)
{
    meshsync_space *space = NULL;
    for (uint32_t i = 0; meshsync_space_at(node, i, &space) == MESHSYNC_OK; i++) {
        const char *name = meshsync_space_name(space);
        if (name != NULL && fnmatch(pattern, name, 0) == 0) {
            return true;
        }
    }
    return false;
}

static bool service_add_notes(const struct supervisor *own, json_t *notes)
{
    const struct connector_settings *settings = own->connector.settings;
    const struct settings *all = daemon_settings_hold(own->connector.daemon);
    meshsync_space *space = NULL;
    bool good = connector_section_twin(all, settings) == NULL ||
                json_array_append_new(
                    notes, json_sprintf("skips what source/%s writes", settings->name)) == 0;
    daemon_settings_release(all);
    if (good && settings->many_spaces &&
        !connector_pattern_matches(own->connector.node, settings->space)) {
        return json_array_append_new(
                   notes, json_sprintf("no space matches '%s' yet", settings->space)) == 0;
    }
    if (meshsync_space_find(own->connector.node, settings->space, &space, NULL) != MESHSYNC_OK) {
        return good;
    }
    for (size_t i = 0; good && i < settings->collections.count; i++) {
        const char *name = settings->collections.items[i];
        meshsync_collection_info info = {.size = sizeof info};
        good = meshsync_collection_find(space, name, &info, NULL) != MESHSYNC_E_NOT_FOUND ||
               json_array_append_new(notes,
                                     json_sprintf("there is no collection '%s' yet", name)) == 0;
    }
    return good;
}

json_t *connectors_notes(const char *label)
{
    json_t *notes = json_array();
    (void)pthread_rwlock_rdlock(&service_lock);
    const struct supervisor *own = service_find(&service_running, label);
    if (own != NULL && !service_add_notes(own, notes)) {
        json_decref(notes);
        notes = NULL;
    }
    (void)pthread_rwlock_unlock(&service_lock);
    return notes;
}

meshsync_status connectors_act(const char *label, enum connector_action action,
                               meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    (void)pthread_rwlock_rdlock(&service_lock);
    struct supervisor *own = service_find(&service_running, label);
    if (own == NULL) {
        status = daemon_fail(error, MESHSYNC_E_NOT_FOUND, "%s is no longer configured", label);
    } else if (action == CONNECTOR_DO_RECOUNT) {
        supervisor_count_letters(own);
    } else if (action == CONNECTOR_DO_DISCARD) {
        supervisor_count_letters(own);
        supervisor_request(own, SUPERVISOR_DISCARDED);
    } else if (action == CONNECTOR_DO_SKIP) {
        status = supervisor_skip(own, error);
    } else if (action != CONNECTOR_DO_RESYNC ||
               (status = supervisor_store_resync(own, error)) == MESHSYNC_OK) {
        supervisor_request(own,
                           action == CONNECTOR_DO_RETRY ? SUPERVISOR_RETRY : SUPERVISOR_RESTART);
    }
    (void)pthread_rwlock_unlock(&service_lock);
    return status;
}

void connectors_check_spaces(void)
{
    (void)pthread_rwlock_rdlock(&service_lock);
    for (size_t i = 0; i < service_running.count; i++) {
        supervisor_request(service_running.items[i], SUPERVISOR_CHECK_SPACE);
    }
    (void)pthread_rwlock_unlock(&service_lock);
}

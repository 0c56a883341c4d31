/* SPDX-License-Identifier: Apache-2.0 */
/* Logs the events that the library does not log itself. */
#include "daemon/event_log.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "daemon/log.h"

enum { EVENT_ID_BYTES = 8 }; /* The prefix of an id that the library logs too. */

/* Maximum number of unreachable members whose return is logged as a warning. The oldest entry is
 * replaced first. */
enum { EVENT_LOST_MAX = 1024 };

struct event_log {
    uint8_t lost[EVENT_LOST_MAX][EVENT_ID_BYTES];
    size_t next;
};

static meshsync_bytes event_log_id(const uint8_t *id, char out[2 * EVENT_ID_BYTES + 1])
{
    for (size_t i = 0; i < EVENT_ID_BYTES; i++) {
        (void)snprintf(out + 2 * i, 3, "%02x", id[i]);
    }
    return meshsync_bytes_of(out);
}

/* Logs a message with the ids of the event. */
static void event_log_write(int32_t level, const char *component, const char *message,
                            const meshsync_event *event)
{
    meshsync_space_info info = {.size = sizeof info};
    meshsync_token token = {.len = 0};
    struct log_ids ids = {0};
    char space[2 * EVENT_ID_BYTES + 1];
    char peer[sizeof space];
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    if (!log_enabled(level)) {
        return;
    }
    if (event->space != NULL && meshsync_space_get_info(event->space, &info, NULL) == MESHSYNC_OK) {
        ids.text[LOG_SPACE] = event_log_id(info.id, space);
    }
    if (event->type == MESHSYNC_EVENT_SYNCED || event->type == MESHSYNC_EVENT_MEMBER) {
        ids.text[LOG_PEER] = event_log_id(event->device, peer);
    }
    if (event->type == MESHSYNC_EVENT_SYNCED) {
        if (meshsync_space_version(event->space, &token, NULL) == MESHSYNC_OK) {
            meshsync_token_format(&token, version);
            ids.text[LOG_VERSION] = meshsync_bytes_of(version);
        }
    }
    log_write_ids(level, component, meshsync_bytes_of(message), &ids);
}

static void event_log_files(const meshsync_event *event)
{
    const bool folder = event->type == MESHSYNC_EVENT_FOLDER;
    const meshsync_bytes text = event->value.bytes;
    char message[1024];
    /* The library logs the failures of contents itself. */
    if (event->space != NULL && text.len > 0 &&
        (folder || (log_enabled(MESHSYNC_LOG_INFO) && event->value.integer == MESHSYNC_OK))) {
        (void)snprintf(message, sizeof message, "space '%s': %.*s",
                       meshsync_space_name(event->space), (int)text.len, (const char *)text.data);
        event_log_write(folder ? MESHSYNC_LOG_WARN : MESHSYNC_LOG_INFO, "files", message, event);
    }
}

static bool event_log_says(const meshsync_event *event, const char *state)
{
    const meshsync_bytes text = event->value.bytes;
    return text.len == strlen(state) && memcmp(text.data, state, text.len) == 0;
}

/* The start and the end of an outage both appear at the default level. */
static void event_log_member(struct event_log *log, const meshsync_event *event)
{
    char id[2 * EVENT_ID_BYTES + 1];
    char message[128];
    const char *news = NULL;
    size_t at = 0;
    while (at < EVENT_LOST_MAX && memcmp(log->lost[at], event->device, EVENT_ID_BYTES) != 0) {
        at++;
    }
    if (at == EVENT_LOST_MAX && event_log_says(event, "dead")) {
        memcpy(log->lost[log->next++ % EVENT_LOST_MAX], event->device, EVENT_ID_BYTES);
        news = "is unreachable: it is down or cut off; run 'meshnode doctor'";
    } else if (at < EVENT_LOST_MAX && event_log_says(event, "alive")) {
        memset(log->lost[at], 0, EVENT_ID_BYTES);
        news = "is reachable again";
    } else {
        return;
    }
    (void)event_log_id(event->device, id);
    (void)snprintf(message, sizeof message, "%.8s %s", id, news);
    event_log_write(MESHSYNC_LOG_WARN, "mesh", message, event);
}

static void event_log(struct daemon *daemon, const meshsync_event *event)
{
    meshsync_space_info info = {.size = sizeof info};
    meshsync_error error;
    char message[1024];
    if (event->type == MESHSYNC_EVENT_MAPPED || event->type == MESHSYNC_EVENT_UNMAPPED) {
        bool mapped = event->type == MESHSYNC_EVENT_MAPPED;
        char address[MESHSYNC_ADDRESS_BYTES_MAX];
        (void)snprintf(address, sizeof address, "%.*s", (int)event->value.bytes.len,
                       (const char *)event->value.bytes.data);
        daemon_print_address(daemon,
                             mapped ? "the router forwards connections from"
                                    : "the router no longer forwards connections from",
                             mapped ? "mapped" : "unmapped",
                             address); /* The library logs it too. */
    }
    if (event->type == MESHSYNC_EVENT_CONTENT || event->type == MESHSYNC_EVENT_FOLDER) {
        event_log_files(event);
    }
    if (event->type == MESHSYNC_EVENT_MEMBER && daemon->event_log != NULL) {
        event_log_member(daemon->event_log, event);
    }
    if (event->type == MESHSYNC_EVENT_UNUSUAL && event->value.bytes.len > 0) {
        (void)snprintf(message, sizeof message, "unusual activity: %.*s",
                       (int)event->value.bytes.len, (const char *)event->value.bytes.data);
        event_log_write(MESHSYNC_LOG_WARN, "node", message, event);
    }
    if (event->type == MESHSYNC_EVENT_ALARM) {
        const meshsync_bytes reason = event->value.bytes;
        (void)snprintf(message, sizeof message, "alarm: %.*s", (int)reason.len,
                       reason.len > 0 ? (const char *)reason.data : "");
        event_log_write(MESHSYNC_LOG_INFO, "node", message, event);
    }
    if (!log_enabled(MESHSYNC_LOG_INFO) || event->type != MESHSYNC_EVENT_SYNCED ||
        event->space == NULL ||
        meshsync_space_get_info(event->space, &info, &error) != MESHSYNC_OK) {
        return; /* The library logs sessions itself. */
    }
    (void)snprintf(
        message, sizeof message,
        "space '%s' is in sync with %02x%02x%02x%02x: %" PRIu64 " change%s, %" PRIu64 " %s",
        info.name, event->device[0], event->device[1], event->device[2], event->device[3],
        info.changes, plural_s(info.changes), info.entries, entries_noun(info.entries));
    event_log_write(MESHSYNC_LOG_INFO, "node", message, event);
}

static meshsync_status event_log_start(struct daemon *daemon, const struct settings *settings,
                                       meshsync_error *error)
{
    (void)settings;
    daemon->event_log = calloc(1, sizeof *daemon->event_log);
    return daemon->event_log != NULL ? MESHSYNC_OK
                                     : daemon_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
}

static void event_log_stop(struct daemon *daemon)
{
    free(daemon->event_log);
    daemon->event_log = NULL;
}

const struct daemon_service event_log_service = {
    .start = event_log_start, .event = event_log, .stop = event_log_stop};

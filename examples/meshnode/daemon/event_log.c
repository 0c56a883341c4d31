/* SPDX-License-Identifier: Apache-2.0 */
/* Logs the events that the library does not log itself. */
#include "daemon/event_log.h"

#include <inttypes.h>
#include <stdio.h>

#include "daemon/log.h"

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
        log_write(folder ? MESHSYNC_LOG_WARN : MESHSYNC_LOG_INFO, "files", message);
    }
}

static void event_log(struct daemon *daemon, const meshsync_event *event)
{
    meshsync_space_info info = {.size = sizeof info};
    meshsync_error error;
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
    if (event->type == MESHSYNC_EVENT_ALARM) {
        const meshsync_bytes reason = event->value.bytes;
        daemon_log(MESHSYNC_LOG_INFO, "node", "alarm: %.*s", (int)reason.len,
                   reason.len > 0 ? (const char *)reason.data : "");
    }
    if (!log_enabled(MESHSYNC_LOG_INFO) || event->type != MESHSYNC_EVENT_SYNCED ||
        event->space == NULL ||
        meshsync_space_get_info(event->space, &info, &error) != MESHSYNC_OK) {
        return; /* The library logs sessions itself. */
    }
    daemon_log(MESHSYNC_LOG_INFO, "node",
               "space '%s' is in sync with %02x%02x%02x%02x: %" PRIu64 " change%s, %" PRIu64 " %s",
               info.name, event->device[0], event->device[1], event->device[2], event->device[3],
               info.changes, plural_s(info.changes), info.entries, entries_noun(info.entries));
}

const struct daemon_service event_log_service = {.event = event_log};

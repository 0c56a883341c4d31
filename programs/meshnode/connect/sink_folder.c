/* SPDX-License-Identifier: Apache-2.0 */
/* Holds back a trigger's event until this node's folder shows it, for the program to read. */
#include <stdio.h>
#include <string.h>

#include "connect/sink.h"
#include "folder/installed.h"

enum {
    FOLDER_POLL_MIN_MS = 10, /* Each poll causes a step of the folder. */
    FOLDER_POLL_MAX_MS = 1000,
    FOLDER_QUIET_MS = 2000, /* A shorter wait is normal, and is not reported. */
    FOLDER_REPORT_MAX_MS = 60 * 1000
};

/* The bounds of a reset concern all selected collections. */
static meshsync_status folder_check(struct sink *sink, meshsync_error *error)
{
    meshsync_space *space = sink->connector->space;
    const struct sink_mark *mark = sink->made;
    meshsync_status status = MESHSYNC_OK;
    if (mark->collection != NULL) {
        return msy_folder_check_installed(space, mark->collection, &sink->folder.lsn, error);
    }
    for (uint32_t i = 0;
         status == MESHSYNC_OK && (mark->kind == SINK_RESET || mark->kind == SINK_RESET_END); i++) {
        meshsync_folder_info info = {.size = sizeof info};
        status = meshsync_folder_at(space, i, &info, error);
        if (status == MESHSYNC_OK && sink_wants_collection(sink, info.collection)) {
            status = msy_folder_check_installed(space, info.collection, &sink->folder.lsn, error);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Each report is also logged, so they become rarer as the wait goes on. */
static void folder_report(struct sink *sink, const char *cause)
{
    struct sink_folder *folder = &sink->folder;
    const uint64_t now_ms = monotonic_ms();
    const uint64_t waited_ms = now_ms - folder->since_ms;
    if (waited_ms >= FOLDER_QUIET_MS && now_ms >= folder->report_ms) {
        (void)snprintf(folder->shown, sizeof folder->shown, "%s", cause);
        folder->report_ms =
            now_ms + (waited_ms < FOLDER_REPORT_MAX_MS ? waited_ms : FOLDER_REPORT_MAX_MS);
        connector_blocked(sink->connector, NULL);
    }
    if (folder->shown[0] != '\0') {
        connector_blocked(sink->connector, folder->shown);
    }
}

bool sink_folder_holds(struct sink *sink)
{
    struct sink_folder *folder = &sink->folder;
    const enum sink_kind kind = sink->made->kind;
    meshsync_error error = {.status = MESHSYNC_OK};
    if (strcmp(sink->settings->driver, "exec") != 0) {
        return false;
    }
    /* The keys of a reset share one position, because the feed repeats all later changes. */
    if (folder->since_ms == 0 && kind != SINK_SNAPSHOT && kind != SINK_RESET_END) {
        folder->lsn = sink->made->lsn;
    }
    if (folder_check(sink, &error) != MESHSYNC_OK) {
        folder->since_ms = folder->since_ms != 0 ? folder->since_ms : monotonic_ms();
        folder_report(sink, error.message);
        return true;
    }
    if (folder->shown[0] != '\0') {
        connector_blocked(sink->connector, NULL);
    }
    folder->since_ms = folder->report_ms = 0;
    folder->shown[0] = '\0';
    return false;
}

int sink_folder_poll_ms(const struct sink *sink)
{
    const uint64_t poll_ms = FOLDER_POLL_MIN_MS + (monotonic_ms() - sink->folder.since_ms) / 4;
    return poll_ms < FOLDER_POLL_MAX_MS ? (int)poll_ms : FOLDER_POLL_MAX_MS;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the sources and clones of shares that were last read or written before an erasure. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/share_copy.h"
#include "ml/dependents/copies.h"

static meshsync_status shared_report(struct msy_command *call, meshsync_space *space,
                                     const struct msy_share_copy *copy)
{
    struct msy_share_marks now;
    struct stat found;
    char reason[MSY_REASON_BYTES + 1024], erasure[9];
    if (memcmp(copy->space, meshsync_space_id(space), sizeof copy->space) != 0 ||
        stat(copy->path, &found) != 0 || !S_ISREG(found.st_mode)) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = msy_share_marks_get(space, copy->collection, &now, call->error);
    /* A clone that was written while the erasure was pending already lacks the values. */
    if (status != MESHSYNC_OK || memcmp(now.erased, copy->marks.erased, sizeof now.erased) == 0 ||
        (!copy->is_source && memcmp(now.data, copy->marks.data, sizeof now.data) == 0)) {
        return status;
    }
    /* The reason names the erasure, so that a dismissal does not cover the next one. */
    meshsync_hex_format(now.erased, 4, erasure);
    (void)snprintf(reason, sizeof reason, "the %s file %.1024s may hold values of erasure %s; %s",
                   copy->is_source ? "shared" : "cloned", copy->path, erasure,
                   copy->is_source ? "delete the file, or remove them from it and share it again "
                                     "(for a table, then dismiss this)"
                                   : "cloning again updates it");
    msy_command_raw(call, copy->is_source ? "" : "rm -f");
    if (!copy->is_source) {
        msy_command_option(call, "-- ", copy->path);
    }
    return msy_command_report(call, (meshsync_dependent){.kind = "file",
                                                         .space = meshsync_space_name(space),
                                                         .collection = copy->collection,
                                                         .reason = reason});
}

static meshsync_status shared_scan(struct msy_command *call, meshsync_space *space,
                                   meshsync_space *local)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    struct msy_share_copy copy;
    meshsync_status status = meshsync_snapshot_open(local, &snapshot, call->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_scan_open(snapshot, MSY_SHARE_COPY_COLLECTION, NULL, &scan, call->error);
    }
    while (status == MESHSYNC_OK &&
           (status = meshsync_scan_next(scan, &entry, call->error)) == MESHSYNC_OK) {
        if (entry.value.bytes.len >= sizeof copy) {
            memcpy(&copy, entry.value.bytes.data, sizeof copy);
            copy.collection[sizeof copy.collection - 1] = copy.path[sizeof copy.path - 1] = '\0';
            status = shared_report(call, space, &copy);
        }
    }
    meshsync_scan_close(scan);
    meshsync_snapshot_close(snapshot);
    return status == MESHSYNC_E_END || status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_copies_of_shared(meshsync_space *space,
                                     const meshsync_dependents_options *options,
                                     meshsync_error *error)
{
    struct msy_command call = {.options = *options, .error = error};
    meshsync_space *local = NULL;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; status == MESHSYNC_OK &&
                         meshsync_local_at(meshsync_space_node(space), i, &local) == MESHSYNC_OK;
         i++) {
        const char *name = meshsync_space_name(local);
        if (name != NULL && strcmp(name, MSY_SHARE_COPY_SPACE) == 0) {
            status = shared_scan(&call, space, local);
        }
    }
    free(call.text);
    return status;
}

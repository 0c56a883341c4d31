/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the edits of erased files, which stay in a synced folder as their only copy. */
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include <meshsync/folder.h>

#include "ml/dependents/copies.h"

struct held_search {
    struct msy_command call;
    const char *space;
    meshsync_folder_info folder;
    char path[2 * PATH_MAX];
    char reason[MSY_REASON_BYTES + 2 * PATH_MAX];
};

static int32_t held_visit(void *user, const meshsync_folder_item *item)
{
    struct held_search *at = user;
    if (item->reason != MESHSYNC_REASON_ERASURE_PENDING) {
        return 0;
    }
    (void)snprintf(at->path, sizeof at->path, "%s/%s", at->folder.directory, item->path);
    if (lstat(at->path, &(struct stat){0}) != 0 && errno == ENOENT) {
        return 0; /* A stopped folder has not noticed the deletion. */
    }
    (void)snprintf(at->reason, sizeof at->reason,
                   "a synced folder holds %s, which may contain erased data", at->path);
    msy_command_raw(&at->call, "rm -f");
    msy_command_option(&at->call, "-- ", at->path);
    return msy_command_report(&at->call, (meshsync_dependent){.kind = "file",
                                                              .space = at->space,
                                                              .collection = at->folder.collection,
                                                              .reason = at->reason}) != MESHSYNC_OK;
}

meshsync_status msy_copies_of_folders(meshsync_space *space,
                                      const meshsync_dependents_options *options,
                                      meshsync_error *error)
{
    struct held_search *at = calloc(1, sizeof *at);
    if (at == NULL) {
        return msy_ml_no_memory(error);
    }
    at->call = (struct msy_command){.options = *options, .error = error};
    at->space = meshsync_space_name(space);
    at->folder.size = sizeof at->folder;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; status == MESHSYNC_OK; i++) {
        status = meshsync_folder_at(space, i, &at->folder, error);
        if (status == MESHSYNC_OK) {
            status = meshsync_folder_list(space, at->folder.collection, MESHSYNC_FOLDER_PROBLEM,
                                          held_visit, at, error);
        }
        status = at->call.status != MESHSYNC_OK ? at->call.status : status;
    }
    free(at->call.text);
    free(at);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

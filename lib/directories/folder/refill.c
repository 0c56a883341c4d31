/* SPDX-License-Identifier: Apache-2.0 */
/* A directory with files may be newer than a restored node, which could not tell its new files from
 * deleted ones. An empty one gets exactly the node's state, as on a node that was offline, and
 * later deletions and erasures reach it through its records. Local changes still wait, because the
 * lost history may have ignore patterns or erasures that apply to them. */
#include "folder/refill.h"

#include "log/history_gap.h"

static bool refill_is_empty(struct msy_folder *folder)
{
    DIR *listing = NULL;
    const char *name = NULL;
    int result = msy_disk_list(&folder->disk, "", &listing);
    if (listing == NULL) {
        return false;
    }
    do {
        name = msy_disk_next(listing, &result);
    } while (name != NULL &&
             (strcmp(name, MSY_FOLDER_META) == 0 || strcmp(name, MSY_FOLDER_TEMPORARY) == 0));
    const bool is_empty = name == NULL && result == 0;
    (void)closedir(listing);
    return is_empty;
}

static bool refill_has_files(struct msy_folder *folder)
{
    meshsync_collection_info info = {.size = sizeof info};
    return meshsync_collection_find(folder->space->handle, folder->collection, &info, NULL) ==
               MESHSYNC_OK &&
           info.entries > 0;
}

bool msy_refill_is_allowed(struct msy_folder *folder, const meshsync_catch_up *state)
{
    struct msy_folder_progress *progress = &folder->progress;
    /* The marker of an earlier folder may be the first file of a copy that is arriving. */
    if (state->caught_up || !state->has_data || state->cause != MESHSYNC_GAP_RESTORED ||
        progress->awaits_peer) {
        return false;
    }
    const struct msy_view *view = msy_folder_view(folder);
    if (view == NULL ||
        msy_unproven_check(view->txn, folder->space_id, UINT64_MAX) != MESHSYNC_OK) {
        return false;
    }
    /* Voiding the records resets `gap_ms`, so an old copy that arrives later waits again. */
    if (progress->gap_ms != state->since_ms && progress->serial == 0 &&
        progress->totals.records == 0 && refill_has_files(folder) && refill_is_empty(folder)) {
        progress->gap_ms = state->since_ms;
        msy_folder_put_settings(folder);
        msy_folder_notify(folder, "the directory gets the files of the backup, and commits no "
                                  "changes until the node has caught up");
    }
    return progress->gap_ms != 0 && progress->gap_ms == state->since_ms;
}

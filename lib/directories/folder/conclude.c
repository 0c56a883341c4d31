/* SPDX-License-Identifier: Apache-2.0 */
/* Has the folder thread judge a folder, unless its last report shows that nothing remains. */
#include "folder/conclude.h"

#include "api/check_arguments.h"
#include "folder/outcome.h"
#include "folder/thread.h"

struct conclude_request {
    meshsync_space *space;
    const char *collection;
};

static meshsync_status conclude_job(struct msy_folders *folders, void *user, meshsync_error *error)
{
    const struct conclude_request *request = user;
    struct msy_folder_slot *slot =
        msy_folders_find(folders, request->space, request->collection, error);
    if (slot == NULL) {
        return MESHSYNC_E_NOT_FOUND;
    }
    const meshsync_status status = msy_folder_judge(slot->folder, &folders->entry, error);
    slot->due_ms = 0;
    msy_folders_publish(folders, slot);
    return status;
}

meshsync_status msy_folder_conclude(meshsync_space *space, const char *collection,
                                    meshsync_error *error)
{
    struct conclude_request request = {.collection = collection};
    const meshsync_status status = msy_check_space(space, &request.space, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_folders *folders = msy_folders_of(request.space->node);
    (void)pthread_mutex_lock(&folders->lock);
    const struct msy_folder_slot *slot = msy_folders_find(folders, request.space, collection, NULL);
    const bool is_clean = slot != NULL && slot->info.problems == 0 &&
                          slot->info.held_deletions == 0 && slot->info.reason[0] == 0;
    (void)pthread_mutex_unlock(&folders->lock);
    return is_clean ? MESHSYNC_OK : msy_folders_run(folders, conclude_job, &request, error);
}

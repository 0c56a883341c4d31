/* SPDX-License-Identifier: Apache-2.0 */
/* How the node and the content worker reach the folders, which lie above them. */
#include "folder/blocked.h"
#include "folder/capture.h"
#include "folder/commands.h"
#include "folder/old.h"
#include "folder/peers.h"
#include "folder/registry.h"
#include "folder/remote.h"
#include "folder/step.h"
#include "node/other_members.h"

static meshsync_status hooks_open(meshsync_node *node, meshsync_error *error)
{
    if (!msy_folders_exist(node)) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = msy_folders_start(node, error);
    meshsync_error failure = {0};
    /* The rest of the node still works, and calls that need the folders repeat the error. */
    if (status == MESHSYNC_OK &&
        msy_folders_run(msy_folders_of(node), msy_folders_load, NULL, &failure) != MESHSYNC_OK) {
        msy_log_write(&node->log, MSY_LOG_ERROR, "folder", "%s", failure.message);
    }
    if (failure.status == MESHSYNC_E_NO_MEMORY || failure.status == MESHSYNC_E_RESOURCE) {
        return msy_fail_from(error, failure.status, &failure, "%s", failure.message);
    }
    return status;
}

static void hooks_leave(meshsync_space *space)
{
    struct msy_folder_request request = {.space = space};
    struct msy_folders *folders = msy_folders_of(space->node);
    meshsync_error error = {0};
    if (folders != NULL) {
        /* After a failure, the next opening of the node completes this. */
        (void)msy_folders_run(folders, msy_folders_remove, &request, &error);
    }
}

static void hooks_completed(meshsync_space *space, const struct msy_content_root *root)
{
    (void)root;
    struct msy_folders *folders = msy_folders_of(space->node);
    if (folders != NULL && !atomic_exchange(&folders->has_new_contents, true)) {
        msy_events_wake(folders->mailbox);
    }
}

static void hooks_rules_changed(meshsync_space *space)
{
    struct msy_folders *folders = msy_folders_of(space->node);
    if (folders != NULL) {
        atomic_store(&folders->has_new_rules, true);
        msy_events_wake(folders->mailbox);
    }
}

static meshsync_status hooks_erase_job(struct msy_folders *folders, void *user,
                                       meshsync_error *error)
{
    meshsync_error failure = {0};
    meshsync_status status = msy_folders_load(folders, NULL, &failure);
    if (status != MESHSYNC_OK) {
        return msy_fail_from(error, status, &failure, "erased, except in the folders: %s",
                             failure.message);
    }
    for (uint32_t i = 0; i < folders->count; i++) {
        struct msy_folder *folder = folders->slots[i]->folder;
        if (folder->space != user || !msy_folder_must_erase(folder)) {
            continue;
        }
        if (msy_folder_drain(folder, &folders->entry) != MESHSYNC_OK &&
            (folder->saved.totals.copies > 0 || folder->saved.totals.old_bytes > 0)) {
            status = msy_fail_from(error, folder->reason.status, &folder->reason,
                                   "erased, except in the folder \"%s\": %s", folder->collection,
                                   folder->reason.message);
        }
        folders->slots[i]->due_ms = 0;
        msy_folders_publish(folders, folders->slots[i]);
    }
    return status;
}

static meshsync_status hooks_erase(meshsync_space *space, meshsync_error *error)
{
    struct msy_folders *folders = msy_folders_of(space->node);
    return folders != NULL ? msy_folders_run(folders, hooks_erase_job, space, error) : MESHSYNC_OK;
}

struct hooks_clean {
    const meshsync_space *space;
    meshsync_content_report *report;
};

static meshsync_status hooks_clean_job(struct msy_folders *folders, void *user,
                                       meshsync_error *error)
{
    const struct hooks_clean *clean = user;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < folders->count; i++) {
        struct msy_folder *folder = folders->slots[i]->folder;
        if (folder->space != clean->space) {
            continue;
        }
        /* Recovery is skipped, because it writes to a disk that may be full. */
        msy_error_clear(&folder->reason);
        if ((!folder->is_restored && folder->contents != NULL && msy_folder_attach(folder)) ||
            msy_folder_begin(folder)) {
            msy_folder_old_clean(folder, clean->report);
        }
        if (msy_folder_end(folder) != MESHSYNC_OK && folder->saved.totals.old_bytes > 0) {
            status = msy_fail_from(error, folder->reason.status, &folder->reason,
                                   "cannot clean the folder \"%s\": %s", folder->collection,
                                   folder->reason.message);
        }
        folders->slots[i]->due_ms = msy_folder_step(folder, &folders->entry);
        msy_folders_publish(folders, folders->slots[i]);
    }
    return status;
}

static meshsync_status hooks_clean(meshsync_space *space, meshsync_content_report *report,
                                   meshsync_error *error)
{
    struct hooks_clean clean = {space, report};
    struct msy_folders *folders = msy_folders_of(space->node);
    return folders != NULL ? msy_folders_run(folders, hooks_clean_job, &clean, error) : MESHSYNC_OK;
}

struct hooks_commit {
    const meshsync_space *space;
    struct msy_tag_risks *risks;
};

/* A paused folder has nothing to commit, but a failed one may. */
static meshsync_status hooks_commit_job(struct msy_folders *folders, void *user,
                                        meshsync_error *error)
{
    const struct hooks_commit *commit = user;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < folders->count; i++) {
        struct msy_folder *folder = folders->slots[i]->folder;
        if (folder->space != commit->space) {
            continue;
        }
        folder->scan_ms = 0;
        const meshsync_status drained =
            commit->risks != NULL &&
                    msy_folder_answers_for_files(!folder->receive_only, commit->risks)
                ? msy_folder_capture(folder, &folders->entry, commit->risks)
                : msy_folder_drain(folder, &folders->entry);
        if (drained != MESHSYNC_OK && folder->state == MESHSYNC_FOLDER_FAILED &&
            !folder->receive_only) {
            status = msy_fail_from(error, folder->reason.status, &folder->reason,
                                   "cannot sync the folder \"%s\": %s", folder->collection,
                                   folder->reason.message);
        }
        folders->slots[i]->due_ms = 0;
        msy_folders_publish(folders, folders->slots[i]);
    }
    return status;
}

static meshsync_status hooks_add_unscanned(meshsync_space *space, meshsync_bytes settings,
                                           struct msy_tag_risks *risks)
{
    struct msy_folder *folder = msy_folder_new(&space->node->alloc, NULL, NULL);
    if (folder == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_folder_decode_settings(folder, settings);
    if (msy_folder_answers_for_files(!folder->receive_only, risks)) {
        msy_tag_risks_add(risks, folder->collection, "",
                          space->node->read_only
                              ? "a read-only node cannot scan it: open the node for writing"
                              : "this thread cannot wait for its scan: use another thread");
    }
    msy_folder_free(folder);
    return MESHSYNC_OK;
}

/* Only an owner loads the folders, so this reads their settings from the content store. */
static meshsync_status hooks_list_unscanned(meshsync_space *space, struct msy_tag_risks *risks,
                                            meshsync_error *error)
{
    meshsync_node *node = space->node;
    struct msy_store_txn *txn = NULL;
    struct msy_cstore *store = NULL;
    struct msy_access access = {.member = false};
    struct msy_buf key, value;
    meshsync_status status = msy_node_begin_read(node, &txn, NULL);
    if (status == MESHSYNC_OK) {
        status = msy_spaces_may(node, txn, msy_space_in(txn, space->number), node->id, &access);
        msy_node_end_read(txn);
    }
    status = status == MESHSYNC_OK ? msy_files_store(space, false, &store, NULL) : status;
    msy_buf_init(&key, &node->alloc, MSY_CSTORE_KEY_BYTES_MAX);
    msy_buf_init(&value, &node->alloc, MESHSYNC_VALUE_BYTES_MAX);
    while (status == MESHSYNC_OK &&
           msy_folder_answers_for_files((access.actions & MESHSYNC_ACTION_WRITE) != 0, risks) &&
           (status = msy_cstore_row_next(store, msy_key_name(MSY_FILES_FOLDER_ROWS "/"), &key,
                                         &value)) == MESHSYNC_OK) {
        status = hooks_add_unscanned(space, msy_buf_bytes(&value), risks);
    }
    msy_buf_fini(&key);
    msy_buf_fini(&value);
    return status == MESHSYNC_OK || status == MESHSYNC_E_END
               ? MESHSYNC_OK
               : msy_fail(error, status, "cannot list the folders: %s", meshsync_strerror(status));
}

static meshsync_status hooks_commit(meshsync_space *space, struct msy_tag_risks *risks,
                                    meshsync_error *error)
{
    if (space->node->read_only || msy_node_may_block(space->node, true, NULL) != MESHSYNC_OK) {
        return hooks_list_unscanned(space, risks, error);
    }
    struct hooks_commit commit = {space, risks};
    struct msy_folders *folders = msy_folders_of(space->node);
    return folders != NULL ? msy_folders_run(folders, hooks_commit_job, &commit, error)
                           : MESHSYNC_OK;
}

static meshsync_status hooks_check_storage(meshsync_space *space, const char *path,
                                           meshsync_error *error)
{
    struct msy_alloc *alloc = &space->node->alloc;
    meshsync_folder_info *info = msy_new(alloc, sizeof *info);
    if (info == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    meshsync_status status = MESHSYNC_OK;
    info->size = sizeof *info;
    for (uint32_t i = 0; meshsync_folder_at(space->handle, i, info, NULL) == MESHSYNC_OK; i++) {
        const size_t len = strlen(info->directory);
        if (strncmp(path, info->directory, len) == 0 && (path[len] == '/' || path[len] == '\0')) {
            status = msy_fail(error, MESHSYNC_E_INVALID,
                              "the storage is in the synced folder '%.120s', and would store "
                              "itself; keep the two apart",
                              info->directory);
            break;
        }
    }
    msy_free(alloc, info, sizeof *info);
    return status;
}

static bool hooks_has(meshsync_space *space, const char *collection)
{
    struct msy_alloc *alloc = &space->node->alloc;
    meshsync_folder_info *info = msy_new(alloc, sizeof *info);
    bool has = false;
    for (uint32_t i = 0; info != NULL && !has; i++) {
        info->size = sizeof *info;
        if (meshsync_folder_at(space->handle, i, info, NULL) != MESHSYNC_OK) {
            break;
        }
        has = strcmp(info->collection, collection) == 0;
    }
    msy_free(alloc, info, sizeof *info);
    return has;
}

static bool hooks_is_working(meshsync_space *space, meshsync_bytes collection, bool may_hold)
{
    meshsync_folder_info *info = msy_new(&space->node->alloc, sizeof *info);
    bool is_working = false;
    if (info == NULL) {
        return false;
    }
    info->size = sizeof *info;
    for (uint32_t i = 0;
         !is_working && meshsync_folder_at(space->handle, i, info, NULL) == MESHSYNC_OK; i++) {
        is_working = msy_bytes_equal(msy_key_name(info->collection), collection) &&
                     info->state <= MESHSYNC_FOLDER_SYNCING &&
                     (may_hold || info->held_deletions == 0);
    }
    /* A folder that is stuck, with no member to supply its files, does not explain their loss. */
    is_working = is_working && (may_hold || info->pending_files == 0 || info->reason[0] == '\0' ||
                                msy_other_members_exist(space));
    msy_free(&space->node->alloc, info, sizeof *info);
    return is_working;
}

static bool hooks_is_unmounted(meshsync_space *space, meshsync_bytes collection)
{
    meshsync_folder_info *info = msy_new(&space->node->alloc, sizeof *info);
    bool is_unmounted = false;
    if (info == NULL) {
        return false;
    }
    info->size = sizeof *info;
    for (uint32_t i = 0;
         !is_unmounted && meshsync_folder_at(space->handle, i, info, NULL) == MESHSYNC_OK; i++) {
        is_unmounted = msy_bytes_equal(msy_key_name(info->collection), collection) &&
                       info->state == MESHSYNC_FOLDER_UNMOUNTED;
    }
    msy_free(&space->node->alloc, info, sizeof *info);
    return is_unmounted;
}

static meshsync_status hooks_patterns(meshsync_space *space, const char *directory, char *text,
                                      meshsync_error *error)
{
    meshsync_folder_info *info = msy_new(&space->node->alloc, sizeof *info);
    if (info == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    meshsync_status status = MESHSYNC_OK;
    info->size = sizeof *info;
    for (uint32_t i = 0; meshsync_folder_at(space->handle, i, info, NULL) == MESHSYNC_OK; i++) {
        if (strcmp(info->directory, directory) == 0) {
            status = msy_folder_copy_patterns(space->handle, info->collection, text, error);
            break;
        }
    }
    msy_free(&space->node->alloc, info, sizeof *info);
    return status;
}

const struct msy_folder_hooks msy_folder_hooks = {.open = hooks_open,
                                                  .is_blocked = msy_folders_any_blocked,
                                                  .close = msy_folders_stop,
                                                  .leave = hooks_leave,
                                                  .erase = hooks_erase,
                                                  .clean = hooks_clean,
                                                  .commit = hooks_commit,
                                                  .check_storage = hooks_check_storage,
                                                  .is_working = hooks_is_working,
                                                  .is_unmounted = hooks_is_unmounted,
                                                  .has = hooks_has,
                                                  .patterns = hooks_patterns,
                                                  .request = msy_folder_remote_serve,
                                                  .completed = hooks_completed,
                                                  .answer = msy_folder_peers_answer,
                                                  .rules_changed = hooks_rules_changed};

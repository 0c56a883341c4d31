/* SPDX-License-Identifier: Apache-2.0 */
/* The public functions of synced folders. They check their arguments, and leave the work to the
 * folder thread. */
#include "api/check_arguments.h"
#include "folder/commands.h"
#include "folder/ignore.h"
#include "folder/registry.h"

_Static_assert(sizeof(meshsync_folder_info) == offsetof(meshsync_folder_info, reserved) +
                                                   sizeof(((meshsync_folder_info *)0)->reserved),
               "no padding at the end");

struct call {
    meshsync_space *space;
    struct msy_folders *folders; /* NULL if the node has none. */
    const char *collection;
    bool has_entered;
    meshsync_error error;
    enum msy_folder_command command;
    const char *pattern;
    uint64_t count;
};

static meshsync_status api_enter(struct call *call, meshsync_space *space)
{
    meshsync_error *error = &call->error;
    meshsync_status status = msy_check_space(space, &call->space, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    meshsync_node *node = call->space->node;
    status = msy_node_not_client(node, "manage folders", error);
    status = status == MESHSYNC_OK ? msy_node_not_simulated(node, "a real node", error) : status;
    status = status == MESHSYNC_OK ? msy_check_enter(node, error) : status;
    call->has_entered = status == MESHSYNC_OK;
    call->folders = msy_folders_of(node);
    if (status == MESHSYNC_OK && call->folders != NULL && atomic_load(&call->folders->must_load)) {
        status = msy_folders_run(call->folders, msy_folders_load, NULL, error);
    }
    return status;
}

/* Begins a call about an existing folder. */
static meshsync_status api_enter_folder(struct call *call, meshsync_space *space)
{
    meshsync_status status = api_enter(call, space);
    if (status == MESHSYNC_OK) {
        status = msy_check_name(call->collection, "collection name", &call->error);
    }
    if (status == MESHSYNC_OK && call->folders == NULL) {
        (void)msy_folders_find(NULL, call->space, call->collection, &call->error);
        return MESHSYNC_E_NOT_FOUND;
    }
    return status;
}

static meshsync_status api_leave(struct call *call, meshsync_status status, meshsync_error *error)
{
    if (call->has_entered) {
        msy_progress_leave(&call->space->node->progress);
    }
    return msy_check_forward(status, &call->error, "folder", error);
}

static meshsync_status api_check_request(const struct msy_folder_request *request,
                                         meshsync_error *error)
{
    const meshsync_folder_options *options = &request->options;
    meshsync_collection_info info = {.size = sizeof info};
    if (request->directory == NULL || request->directory[0] == 0) {
        return msy_fail(error, MESHSYNC_E_INVALID, "directory is NULL or empty");
    }
    if (((options->all_links | options->all_modes | options->receive_only | options->no_guard) &
         ~1) != 0) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the switches of a folder must be 0 or 1");
    }
    if (options->ignore != NULL && strlen(options->ignore) > MSY_IGNORE_BYTES_MAX) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the ignore patterns exceed %d bytes",
                        MSY_IGNORE_BYTES_MAX);
    }
    const meshsync_status status =
        meshsync_collection_find(request->space->handle, request->collection, &info, error);
    if (status == MESHSYNC_OK && info.type != MESHSYNC_REGISTER) {
        return msy_fail(error, MESHSYNC_E_TYPE,
                        "\"%s\" is not a register collection: choose another for the folder",
                        request->collection);
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status meshsync_folder_add(meshsync_space *space, const char *collection,
                                    const char *directory, const meshsync_folder_options *options,
                                    meshsync_error *error)
{
    struct call call = {0};
    meshsync_status status = api_enter(&call, space);
    struct msy_folder_request request = {
        call.space, collection, directory, {.size = sizeof *options}};
    if (status == MESHSYNC_OK && options != NULL) {
        status = msy_check_read_sized(options, &request.options, sizeof *options, "options",
                                      &call.error);
    }
    status = status == MESHSYNC_OK ? api_check_request(&request, &call.error) : status;
    status = status == MESHSYNC_OK ? msy_folders_start(call.space->node, &call.error) : status;
    if (status == MESHSYNC_OK) {
        status = msy_folders_run(msy_folders_of(call.space->node), msy_folders_add, &request,
                                 &call.error);
    }
    return api_leave(&call, status, error);
}

meshsync_status meshsync_folder_remove(meshsync_space *space, const char *collection,
                                       meshsync_error *error)
{
    struct call call = {.collection = collection};
    meshsync_status status = api_enter_folder(&call, space);
    if (status == MESHSYNC_OK) {
        struct msy_folder_request request = {.space = call.space, .collection = collection};
        status = msy_folders_run(call.folders, msy_folders_remove, &request, &call.error);
    }
    return api_leave(&call, status, error);
}

meshsync_status meshsync_folder_get_info(meshsync_space *space, const char *collection,
                                         meshsync_folder_info *info, meshsync_error *error)
{
    struct call call = {.collection = collection};
    meshsync_status status = msy_check_given(info, "info", &call.error);
    status = status == MESHSYNC_OK ? api_enter_folder(&call, space) : status;
    if (status == MESHSYNC_OK) {
        (void)pthread_mutex_lock(&call.folders->lock);
        const struct msy_folder_slot *slot =
            msy_folders_find(call.folders, call.space, collection, &call.error);
        status = slot == NULL
                     ? call.error.status
                     : msy_check_write_sized(info, &slot->info, sizeof *info, "info", &call.error);
        (void)pthread_mutex_unlock(&call.folders->lock);
    }
    return api_leave(&call, status, error);
}

static meshsync_status api_folder_at(struct call *call, uint32_t index, meshsync_folder_info *info)
{
    for (uint32_t i = 0; i < call->folders->count; i++) {
        const struct msy_folder_slot *slot = call->folders->slots[i];
        if (slot->folder->space == call->space && index-- == 0) {
            return msy_check_write_sized(info, &slot->info, sizeof *info, "info", &call->error);
        }
    }
    return MESHSYNC_E_END;
}

meshsync_status meshsync_folder_at(meshsync_space *space, uint32_t index,
                                   meshsync_folder_info *info, meshsync_error *error)
{
    struct call call = {0};
    meshsync_status status = msy_check_given(info, "info", &call.error);
    status = status == MESHSYNC_OK ? msy_check_result(info, "info", &call.error) : status;
    status = status == MESHSYNC_OK ? api_enter(&call, space) : status;
    status = status == MESHSYNC_OK && call.folders == NULL ? MESHSYNC_E_END : status;
    if (status == MESHSYNC_OK) {
        (void)pthread_mutex_lock(&call.folders->lock);
        status = api_folder_at(&call, index, info);
        (void)pthread_mutex_unlock(&call.folders->lock);
    }
    return api_leave(&call, status, error);
}

meshsync_status meshsync_folder_list(meshsync_space *space, const char *collection, uint32_t kinds,
                                     meshsync_folder_item_fn callback, void *user,
                                     meshsync_error *error)
{
    struct call call = {.collection = collection};
    struct msy_rows rows;
    if (callback == NULL || kinds == 0 || kinds >= 2 * MESHSYNC_FOLDER_OLD) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "callback is NULL, or kinds is not a set of meshsync_folder_item_kind");
    }
    const meshsync_status status = api_enter_folder(&call, space);
    if (status != MESHSYNC_OK) {
        return api_leave(&call, status, error);
    }
    msy_rows_init(&rows, &call.space->node->alloc, NULL, MSY_TXN_READ);
    (void)pthread_mutex_lock(&call.folders->lock);
    const struct msy_folder_slot *slot =
        msy_folders_find(call.folders, call.space, collection, &rows.error);
    if (slot != NULL) {
        rows.store = call.folders->store;
        rows.number = slot->folder->rows.number;
    }
    (void)pthread_mutex_unlock(&call.folders->lock);
    msy_folder_list(&rows, kinds, callback, user);
    call.error = rows.error;
    msy_rows_fini(&rows);
    return api_leave(&call, call.error.status, error);
}

meshsync_status meshsync_folder_sync(meshsync_space *space, const char *collection,
                                     uint64_t timeout_ms, meshsync_error *error)
{
    struct call call = {.collection = collection};
    meshsync_status status = api_enter_folder(&call, space);
    status =
        status == MESHSYNC_OK ? msy_node_may_block(call.space->node, true, &call.error) : status;
    if (status == MESHSYNC_OK) {
        status = msy_folders_sync(call.folders, call.space, collection, timeout_ms, &call.error);
    }
    return api_leave(&call, status, error);
}

static meshsync_status api_command_job(struct msy_folders *folders, void *user,
                                       meshsync_error *error)
{
    struct call *call = user;
    struct msy_folder_slot *slot = msy_folders_find(folders, call->space, call->collection, error);
    if (slot == NULL) {
        return error->status;
    }
    const meshsync_status status = msy_folder_command(slot->folder, &folders->entry, call->command,
                                                      call->pattern, &call->count);
    *error = slot->folder->reason;
    slot->due_ms = 0;
    if (status != MESHSYNC_E_REFUSED) {
        msy_folders_publish(folders, slot);
    }
    return status;
}

static meshsync_status api_command(meshsync_space *space, const char *collection,
                                   enum msy_folder_command command, const char *pattern,
                                   uint64_t *count, meshsync_error *error)
{
    struct call call = {.collection = collection, .command = command, .pattern = pattern};
    meshsync_status status = api_enter_folder(&call, space);
    if (status == MESHSYNC_OK) {
        status = msy_folders_run(call.folders, api_command_job, &call, &call.error);
    }
    if (count != NULL) {
        *count = status == MESHSYNC_OK ? call.count : 0;
    }
    return api_leave(&call, status, error);
}

meshsync_status meshsync_folder_get(meshsync_space *space, const char *collection,
                                    const char *pattern, uint64_t *count, meshsync_error *error)
{
    return api_command(space, collection, MSY_FOLDER_GET, pattern, count, error);
}

meshsync_status meshsync_folder_release(meshsync_space *space, const char *collection,
                                        const char *pattern, uint64_t *count, meshsync_error *error)
{
    return api_command(space, collection, MSY_FOLDER_RELEASE, pattern, count, error);
}

meshsync_status meshsync_folder_restore(meshsync_space *space, const char *collection,
                                        const char *pattern, uint64_t *count, meshsync_error *error)
{
    return api_command(space, collection, MSY_FOLDER_RESTORE, pattern, count, error);
}

meshsync_status meshsync_folder_approve(meshsync_space *space, const char *collection,
                                        const char *pattern, uint64_t *count, meshsync_error *error)
{
    return api_command(space, collection, MSY_FOLDER_APPROVE, pattern, count, error);
}

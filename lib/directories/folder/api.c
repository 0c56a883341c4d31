/* SPDX-License-Identifier: Apache-2.0 */
/* The public functions of synced folders. They check their arguments, and leave the work to the
 * folder thread or, in a client, to the owner. */
#include <stdio.h>

#include "api/check_arguments.h"
#include "files/ignore.h"
#include "folder/conclude.h"
#include "folder/remote.h"

_Static_assert(sizeof(meshsync_folder_info) ==
                   offsetof(meshsync_folder_info, open_files) + sizeof(uint32_t),
               "no padding at the end");

struct call {
    meshsync_space *space;
    struct msy_folders *folders; /* NULL if the node has none. */
    const char *collection;
    bool has_entered, is_client;
    meshsync_error error;
    enum msy_folder_command command;
    const char *pattern;
    uint64_t count;
    char *text;
};

static meshsync_status api_enter(struct call *call, meshsync_space *space)
{
    meshsync_error *error = &call->error;
    meshsync_status status = msy_check_space(space, &call->space, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (call->space->local) {
        return msy_fail(error, MESHSYNC_E_UNSUPPORTED, "a local space cannot hold files");
    }
    meshsync_node *node = call->space->node;
    call->is_client = node->client != NULL;
    status = msy_node_not_simulated(node, "a real node", error);
    status = status == MESHSYNC_OK ? msy_check_enter(node, error) : status;
    call->has_entered = status == MESHSYNC_OK;
    call->folders = msy_folders_of(node);
    if (status == MESHSYNC_OK && call->folders != NULL &&
        (atomic_load(&call->folders->must_load) || msy_folders_have_new_spaces(call->folders))) {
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
    if (status == MESHSYNC_OK && call->folders == NULL && !call->is_client) {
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

static meshsync_status api_send(struct call *call, struct msy_folder_remote remote)
{
    remote.collection = call->collection;
    return msy_folder_remote_call(call->space, &remote, &call->error);
}

static meshsync_status api_check_request(const struct msy_folder_request *request,
                                         meshsync_error *error)
{
    const meshsync_folder_options *options = &request->options;
    meshsync_collection_info info = {.size = sizeof info};
    if (request->directory == NULL || request->directory[0] == 0) {
        return msy_fail(error, MESHSYNC_E_INVALID, "directory is NULL or empty");
    }
    if (((options->all_links | options->all_modes | options->receive_only | options->no_guard |
          options->marker_file | options->rebuilt) &
         ~1) != 0) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the switches of a folder must be 0 or 1");
    }
    if (options->copy_links > (options->all_links == 0 ? 1u : 0u)) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "copy_links must be 0 or 1, and excludes all_links");
    }
    if (options->reset > MESHSYNC_FOLDER_RESET_EVERYTHING) {
        return msy_fail(error, MESHSYNC_E_INVALID, "reset is not a set of meshsync_folder_reset");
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
    if (status == MESHSYNC_OK && call.is_client) {
        return api_leave(&call, msy_folder_remote_add(&request, &call.error), error);
    }
    status = status == MESHSYNC_OK ? msy_folders_start(call.space->node, &call.error) : status;
    if (status == MESHSYNC_OK) {
        status = msy_folders_run(msy_folders_of(call.space->node), msy_folders_add, &request,
                                 &call.error);
    }
    return api_leave(&call, status, error);
}

meshsync_status meshsync_folder_expect(meshsync_space *space, meshsync_error *error)
{
    const meshsync_status status = msy_check_space(space, &space, error);
    if (status == MESHSYNC_OK) {
        atomic_store(&space->expects_folder, true);
    }
    return status;
}

meshsync_status meshsync_folder_remove(meshsync_space *space, const char *collection,
                                       meshsync_error *error)
{
    struct call call = {.collection = collection};
    meshsync_status status = api_enter_folder(&call, space);
    if (status == MESHSYNC_OK) {
        struct msy_folder_request request = {.space = call.space, .collection = collection};
        status = call.is_client
                     ? api_send(&call, (struct msy_folder_remote){.op = MSY_FOLDER_OP_REMOVE})
                     : msy_folders_run(call.folders, msy_folders_remove, &request, &call.error);
    }
    return api_leave(&call, status, error);
}

static meshsync_status api_patterns_job(struct msy_folders *folders, void *user,
                                        meshsync_error *error)
{
    const struct call *call = user;
    const struct msy_folder_slot *slot =
        msy_folders_find(folders, call->space, call->collection, error);
    if (slot == NULL) {
        return MESHSYNC_E_NOT_FOUND;
    }
    const struct msy_buf *patterns = &slot->folder->local_ignore;
    (void)snprintf(call->text, MSY_IGNORE_BYTES_MAX + 1, "%s",
                   patterns->len > 0 ? (const char *)patterns->data : "");
    return MESHSYNC_OK;
}

meshsync_status msy_folder_copy_patterns(meshsync_space *space, const char *collection, char *text,
                                         meshsync_error *error)
{
    struct call call = {.collection = collection, .text = text};
    const struct msy_folder_remote remote = {
        .op = MSY_FOLDER_OP_PATTERNS, .result = text, .result_size = MSY_IGNORE_BYTES_MAX + 1};
    meshsync_status status = api_enter_folder(&call, space);
    if (status == MESHSYNC_OK) {
        status = call.is_client
                     ? api_send(&call, remote)
                     : msy_folders_run(call.folders, api_patterns_job, &call, &call.error);
    }
    text[MSY_IGNORE_BYTES_MAX] = '\0';
    return api_leave(&call, status, error);
}

meshsync_status meshsync_folder_verify(meshsync_node *node, meshsync_error *error)
{
    meshsync_node *own = NULL;
    meshsync_error inner = {0};
    meshsync_status status = msy_check_node(node, &own, &inner);
    if (status == MESHSYNC_OK && own->read_only) {
        status = msy_fail(&inner, MESHSYNC_E_READ_ONLY, "open the node for writing to verify it");
    }
    status = status == MESHSYNC_OK ? msy_check_enter(own, &inner) : status;
    if (status == MESHSYNC_OK) {
        struct msy_folders *folders = msy_folders_of(own);
        status =
            folders != NULL ? msy_folders_run(folders, msy_folders_verify, NULL, &inner) : status;
        msy_progress_leave(&own->progress);
    }
    return msy_check_forward(status, &inner, "folder", error);
}

static struct msy_folder_slot *api_folder_at(const struct call *call, uint32_t index)
{
    for (uint32_t i = 0; i < call->folders->count; i++) {
        struct msy_folder_slot *slot = call->folders->slots[i];
        if (slot->folder->space == call->space && index-- == 0) {
            return slot;
        }
    }
    return NULL;
}

static meshsync_status api_remote_info(struct call *call, uint32_t index, meshsync_folder_info *out)
{
    struct msy_alloc *alloc = &call->space->node->alloc;
    const struct msy_folder_remote remote = {.op = MSY_FOLDER_OP_INFO,
                                             .number = index,
                                             .result = msy_new(alloc, sizeof *out),
                                             .result_size = sizeof *out};
    meshsync_status status = remote.result != NULL ? api_send(call, remote) : MESHSYNC_E_NO_MEMORY;
    if (status == MESHSYNC_OK) {
        status = msy_check_write_sized(out, remote.result, sizeof *out, "info", &call->error);
    }
    msy_free(alloc, remote.result, sizeof *out);
    return status;
}

/* `index` applies if the call has no collection. */
static meshsync_status api_info(struct call *call, uint32_t index, meshsync_folder_info *out)
{
    meshsync_status status = call->collection != NULL ? MESHSYNC_E_NOT_FOUND : MESHSYNC_E_END;
    if (call->folders == NULL) {
        return call->is_client ? api_remote_info(call, index, out) : status;
    }
    (void)pthread_mutex_lock(&call->folders->lock);
    struct msy_folder_slot *slot =
        call->collection != NULL
            ? msy_folders_find(call->folders, call->space, call->collection, &call->error)
            : api_folder_at(call, index);
    if (slot != NULL) {
        slot->info.work_done_bytes = atomic_load(&slot->folder->work_done_bytes);
        slot->info.work_total_bytes = atomic_load(&slot->folder->work_total_bytes);
        status = msy_check_write_sized(out, &slot->info, sizeof *out, "info", &call->error);
    }
    (void)pthread_mutex_unlock(&call->folders->lock);
    return status;
}

meshsync_status meshsync_folder_get_info(meshsync_space *space, const char *collection,
                                         meshsync_folder_info *info, meshsync_error *error)
{
    struct call call = {.collection = collection};
    meshsync_status status = msy_check_given(info, "info", &call.error);
    status = status == MESHSYNC_OK ? api_enter_folder(&call, space) : status;
    return api_leave(&call, status == MESHSYNC_OK ? api_info(&call, 0, info) : status, error);
}

meshsync_status meshsync_folder_at(meshsync_space *space, uint32_t index,
                                   meshsync_folder_info *info, meshsync_error *error)
{
    struct call call = {0};
    meshsync_status status = msy_check_given(info, "info", &call.error);
    status = status == MESHSYNC_OK ? msy_check_result(info, "info", &call.error) : status;
    status = status == MESHSYNC_OK ? api_enter(&call, space) : status;
    return api_leave(&call, status == MESHSYNC_OK ? api_info(&call, index, info) : status, error);
}

meshsync_status msy_folder_list_from(meshsync_space *space, const char *collection,
                                     struct msy_folder_listing *listing, meshsync_error *error)
{
    const uint32_t kinds = listing->position.kinds;
    struct call call = {.collection = collection};
    struct msy_rows rows;
    if (listing->callback == NULL || kinds == 0 || kinds >= 2 * MESHSYNC_FOLDER_OLD) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "callback is NULL, or kinds is not a set of meshsync_folder_item_kind");
    }
    const meshsync_status status = api_enter_folder(&call, space);
    if (status != MESHSYNC_OK) {
        return api_leave(&call, status, error);
    }
    if (call.is_client) {
        return api_leave(
            &call, msy_folder_remote_list(call.space, collection, listing, &call.error), error);
    }
    struct msy_rows texts;
    msy_rows_init(&texts, &call.space->node->alloc, NULL, MSY_TXN_READ);
    msy_rows_init(&rows, &call.space->node->alloc, NULL, MSY_TXN_READ);
    (void)pthread_mutex_lock(&call.folders->lock);
    const struct msy_folder_slot *slot =
        msy_folders_find(call.folders, call.space, collection, &rows.error);
    if (slot != NULL) {
        rows.store = call.folders->store;
        rows.number = slot->folder->rows.number;
        listing->places[0] = msy_rows_text(&texts, msy_key_name(slot->work_path));
        listing->places[1] = msy_rows_join(&texts, slot->info.directory, MSY_FOLDER_TEMPORARY);
        (void)msy_rows_check(&rows, texts.error.status, NULL);
    }
    (void)pthread_mutex_unlock(&call.folders->lock);
    msy_folder_list(&rows, listing);
    msy_rows_fini(&texts);
    call.error = rows.error;
    msy_rows_fini(&rows);
    return api_leave(&call, call.error.status, error);
}

meshsync_status meshsync_folder_list(meshsync_space *space, const char *collection, uint32_t kinds,
                                     meshsync_folder_item_fn callback, void *user,
                                     meshsync_error *error)
{
    struct msy_folder_listing listing;
    memset(&listing, 0, sizeof listing); /* A client also sends the padding. */
    listing.position.kinds = kinds;
    listing.callback = callback;
    listing.user = user;
    return msy_folder_list_from(space, collection, &listing, error);
}

meshsync_status meshsync_folder_sync(meshsync_space *space, const char *collection,
                                     uint64_t timeout_ms, meshsync_error *error)
{
    struct call call = {.collection = collection};
    meshsync_status status = api_enter_folder(&call, space);
    status =
        status == MESHSYNC_OK ? msy_node_may_block(call.space->node, true, &call.error) : status;
    if (status == MESHSYNC_OK) {
        const struct msy_folder_remote remote = {.op = MSY_FOLDER_OP_SYNC, .number = timeout_ms};
        status = call.is_client ? api_send(&call, remote)
                                : msy_folders_sync(call.folders, call.space, collection, timeout_ms,
                                                   &call.error);
    }
    if (status == MESHSYNC_OK && !call.is_client) {
        status = msy_folder_conclude(space, collection, &call.error);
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

meshsync_status msy_folder_run_command(meshsync_space *space, const char *collection,
                                       enum msy_folder_command command, const char *pattern,
                                       uint64_t *count, meshsync_error *error)
{
    struct call call = {.collection = collection, .command = command, .pattern = pattern};
    meshsync_status status = api_enter_folder(&call, space);
    if (status == MESHSYNC_OK) {
        const struct msy_folder_remote remote = {
            .op = MSY_FOLDER_OP_COMMAND,
            .number = command,
            .data = msy_bytes(pattern, pattern != NULL ? strlen(pattern) + 1 : 0),
            .result = &call.count,
            .result_size = sizeof call.count};
        status = call.is_client
                     ? api_send(&call, remote)
                     : msy_folders_run(call.folders, api_command_job, &call, &call.error);
    }
    if (count != NULL) {
        *count = status == MESHSYNC_OK ? call.count : 0;
    }
    return api_leave(&call, status, error);
}

meshsync_status meshsync_folder_get(meshsync_space *space, const char *collection,
                                    const char *pattern, uint64_t *count, meshsync_error *error)
{
    return msy_folder_run_command(space, collection, MSY_FOLDER_GET, pattern, count, error);
}

meshsync_status meshsync_folder_release(meshsync_space *space, const char *collection,
                                        const char *pattern, uint64_t *count, meshsync_error *error)
{
    return msy_folder_run_command(space, collection, MSY_FOLDER_RELEASE, pattern, count, error);
}

meshsync_status meshsync_folder_restore(meshsync_space *space, const char *collection,
                                        const char *pattern, uint64_t *count, meshsync_error *error)
{
    return msy_folder_run_command(space, collection, MSY_FOLDER_RESTORE, pattern, count, error);
}

meshsync_status meshsync_folder_approve(meshsync_space *space, const char *collection,
                                        const char *pattern, uint64_t *count, meshsync_error *error)
{
    return msy_folder_run_command(space, collection, MSY_FOLDER_APPROVE, pattern, count, error);
}

meshsync_status meshsync_folder_publish(meshsync_space *space, const char *collection,
                                        const char *pattern, uint64_t *count, meshsync_error *error)
{
    return msy_folder_run_command(space, collection, MSY_FOLDER_PUBLISH, pattern, count, error);
}

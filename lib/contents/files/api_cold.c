/* SPDX-License-Identifier: Apache-2.0 */
/* The functions of meshsync/cold.h, and the waits for the cold tier in other calls. */
#include "files/api_cold.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "base/interrupt.h"
#include "files/cold_space.h"
#include "files/spaces.h"
#include "files/worker.h"
#include "fs/fs.h"
#include "fs/tree.h"
#include "node/space_create_join_leave.h"

static void attach_wake(void *user)
{
    msy_files_wake((struct msy_files *)user);
}

/* Gets the path of a file that names the objects of an erased space. Returns false for any other
 * file, and if the space was joined again. */
static bool erased_path(const struct msy_files *files, const char *name,
                        char path[MSY_FILES_PATH_BYTES_MAX])
{
    const int len = (int)strspn(name, "0123456789abcdef");
    if (len != MSY_FILES_NAME_BYTES - 1 || strcmp(name + len, MSY_COLD_DISCARD_SUFFIX) != 0 ||
        snprintf(path, MSY_FILES_PATH_BYTES_MAX, "%s/%s", (const char *)files->path.data, name) >=
            MSY_FILES_PATH_BYTES_MAX) {
        return false;
    }
    char *suffix = strrchr(path, '.');
    *suffix = '\0';
    const bool is_joined = access(path, F_OK) == 0;
    *suffix = '.';
    return !is_joined;
}

static int attach_resume_discard(void *user, int dir_fd, const char *name)
{
    const struct msy_files *files = user;
    char path[MSY_FILES_PATH_BYTES_MAX];
    (void)dir_fd;
    return !erased_path(files, name, path) || msy_cold_discard(files->cold, path) == MESHSYNC_OK
               ? 0
               : ENOMEM;
}

static meshsync_status attach_tier(struct msy_files *files, const meshsync_cold_tier *tier,
                                   meshsync_error *error)
{
    struct msy_cold *cold = NULL;
    if (files->cold != NULL) {
        return msy_fail(error, MESHSYNC_E_EXISTS, "the node has a cold tier already");
    }
    char folder[MSY_FILES_PATH_BYTES_MAX];
    const char *content = (const char *)files->path.data; /* Unlike the node's, it is absolute. */
    (void)snprintf(folder, sizeof folder, "%.*s", (int)(strrchr(content, '/') - content), content);
    const struct msy_cold_owner owner = {folder, attach_wake, files};
    meshsync_status status = msy_cold_new(&files->node->alloc, tier, &owner, &cold, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    files->cold = cold;
    /* A space that cannot use the tier yet, as on a full disk, is left to the worker. */
    for (struct msy_files_space *own = files->spaces; own != NULL; own = own->next) {
        (void)msy_cold_space_open(own);
    }
    if (msy_fs_each(AT_FDCWD, (const char *)files->path.data, attach_resume_discard, files) != 0) {
        msy_files_notice(files->node, 0, MESHSYNC_E_IO,
                         "cannot look for erased spaces that still have objects in the cold tier");
    }
    msy_files_wake(files);
    return MESHSYNC_OK;
}

/* The tier may have objects of a space whose local files are lost. */
static void attach_open_spaces(meshsync_node *node)
{
    meshsync_space *space = NULL;
    for (uint32_t i = 0; msy_spaces_at(node, i, &space, NULL) == MESHSYNC_OK; i++) {
        struct msy_files_space *own = NULL;
        meshsync_error error = {.status = MESHSYNC_OK};
        if (msy_files_acquire(space, true, &own, &error) != MESHSYNC_OK) {
            msy_files_notice(node, space->number, error.status, error.message);
        }
        msy_files_release(own);
    }
}

/* After success, call msy_progress_leave(). */
static meshsync_status cold_enter_owner(meshsync_node *node, meshsync_error *error)
{
    meshsync_status status = msy_node_not_simulated(node, "a real node", error);
    status = status == MESHSYNC_OK ? msy_node_may_block(node, false, error) : status;
    if (status == MESHSYNC_OK && node->read_only) {
        return msy_fail(error, MESHSYNC_E_READ_ONLY,
                        "only the node's owner sets up a cold tier, and its clients then use it");
    }
    return status == MESHSYNC_OK && msy_progress_enter(&node->progress) != MESHSYNC_OK
               ? msy_fail(error, MESHSYNC_E_CANCELLED, "the node is closing")
               : status;
}

meshsync_status meshsync_cold_attach(meshsync_node *node, const meshsync_cold_tier *tier,
                                     meshsync_error *error)
{
    meshsync_cold_tier full = {.size = sizeof full};
    meshsync_space *record = NULL;
    meshsync_node *handle = node;
    meshsync_status status = msy_check_node(handle, &node, error);
    status = status == MESHSYNC_OK ? msy_check_given(tier, "tier", error) : status;
    status = status == MESHSYNC_OK ? msy_check_read_sized(tier, &full, sizeof full, "tier", error)
                                   : status;
    if (status == MESHSYNC_OK &&
        (full.put == NULL || full.get == NULL || full.remove == NULL || full.list == NULL)) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the tier needs put, get, remove and list");
    }
    status = status == MESHSYNC_OK ? cold_enter_owner(node, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = meshsync_local_ensure(handle, MSY_COLD_RECORD, &record, error);
    if (status == MESHSYNC_OK) {
        msy_files_take_turn(node->files);
        status = attach_tier(node->files, &full, error);
        msy_files_end_turn(node->files);
    }
    if (status == MESHSYNC_OK) {
        attach_open_spaces(node);
    }
    msy_progress_leave(&node->progress);
    return status;
}

static meshsync_status abandon_check(meshsync_space *space, meshsync_error *error)
{
    char path[MSY_FILES_PATH_BYTES_MAX];
    meshsync_cold_status cold;
    const meshsync_status status = msy_content_cold_status(space, &cold, error);
    return status == MESHSYNC_OK &&
                   (cold.object_count > 0 ||
                    (cold.erasure_pending != 0 && msy_cold_space_is_named(space, path)))
               ? msy_fail(error, MESHSYNC_E_STATE,
                          "the cold tier still has objects of space \"%s\": empty it first, as "
                          "docs/guides/cold-tier.md describes",
                          space->name)
               : status;
}

static meshsync_status abandon_names(meshsync_space *space, meshsync_error *error)
{
    char path[MSY_FILES_PATH_BYTES_MAX];
    return msy_cold_space_is_named(space, path) &&
                   (unlink(path) != 0 || msy_fs_sync_parent(path) != 0)
               ? msy_files_fail_errno(error, "delete", path)
               : MESHSYNC_OK;
}

static meshsync_status abandon_each(meshsync_node *node,
                                    meshsync_status (*visit)(meshsync_space *, meshsync_error *),
                                    meshsync_error *error)
{
    meshsync_space *space = NULL;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; status == MESHSYNC_OK; i++) {
        status = msy_spaces_at(node, i, &space, error);
        status = status == MESHSYNC_OK ? visit(space, error) : status;
    }
    return msy_files_ended(status);
}

static meshsync_status abandon_tier(meshsync_node *node, uint32_t erased_spaces,
                                    meshsync_error *error)
{
    meshsync_space *record = NULL;
    if (node->files->cold != NULL) {
        return msy_fail(error, MESHSYNC_E_STATE,
                        "the cold tier is attached: open the node without it first");
    }
    if (erased_spaces > 0) {
        return msy_fail(error, MESHSYNC_E_STATE,
                        "the cold tier still has objects of an erased space: run the node until "
                        "it has deleted them, or if they are lost, delete content/*.cold");
    }
    meshsync_status status = abandon_each(node, abandon_check, error);
    status = status == MESHSYNC_OK ? abandon_each(node, abandon_names, error) : status;
    status = status == MESHSYNC_OK ? msy_cold_space_end_search(node, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_spaces_local_by_name(node, MSY_COLD_RECORD, &record, error);
    return status == MESHSYNC_OK            ? msy_admin_leave(record, true, error)
           : status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK
                                            : status;
}

meshsync_status meshsync_cold_abandon(meshsync_node *node, meshsync_error *error)
{
    meshsync_error inner;
    uint32_t erased_spaces = 0;
    meshsync_status status = meshsync_cold_count_erased_spaces(node, &erased_spaces, error);
    status = status == MESHSYNC_OK ? msy_check_node(node, &node, error) : status;
    status = status == MESHSYNC_OK ? cold_enter_owner(node, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = abandon_tier(node, erased_spaces, msy_check_inner(&inner));
    msy_progress_leave(&node->progress);
    return msy_check_forward(status, &inner, "giving up the cold tier", error);
}

meshsync_status meshsync_cold_get_status(meshsync_space *space, meshsync_cold_status *status,
                                         meshsync_error *error)
{
    meshsync_cold_status full = {.size = sizeof full};
    struct msy_content_call call;
    meshsync_status result = msy_content_call_begin(&call, space, NULL, 0);
    result = msy_content_given(&call, result, status, "status");
    result =
        result == MESHSYNC_OK ? msy_content_cold_status(call.space, &full, &call.error) : result;
    result = result == MESHSYNC_OK
                 ? msy_check_write_sized(status, &full, sizeof full, "status", &call.error)
                 : result;
    return msy_content_call_end(&call, result, "reading the status of the cold tier", error);
}

struct erased_tally {
    const struct msy_files *files;
    uint32_t count;
};

static int erased_count(void *user, int dir_fd, const char *name)
{
    struct erased_tally *tally = user;
    char path[MSY_FILES_PATH_BYTES_MAX];
    (void)dir_fd;
    tally->count += erased_path(tally->files, name, path);
    return 0;
}

meshsync_status meshsync_cold_count_erased_spaces(meshsync_node *node, uint32_t *count,
                                                  meshsync_error *error)
{
    meshsync_status status = msy_check_node(node, &node, error);
    status = status == MESHSYNC_OK ? msy_check_given(count, "count", error) : status;
    status = status == MESHSYNC_OK ? msy_node_not_simulated(node, "a real node", error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct erased_tally tally = {.files = node->files};
    const char *directory = (const char *)node->files->path.data;
    const int result = msy_fs_each(AT_FDCWD, directory, erased_count, &tally);
    if (result != 0 && result != ENOENT) {
        return msy_fs_fail(directory, result, "cannot list the directory", error);
    }
    *count = tally.count;
    return MESHSYNC_OK;
}

static meshsync_status flush_await(struct msy_content_call *call)
{
    struct msy_files_request request = {.op = MSY_FILES_COLD_WAIT,
                                        .flags = MSY_FILES_UPLOADS | MSY_FILES_FIRST};
    meshsync_content_progress *progress = &call->progress;
    struct msy_files_state state = {.is_done = false};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK &&
           (status = msy_content_call_await(call, &request, &state, sizeof state)) == MESHSYNC_OK &&
           !state.is_done) {
        msy_content_advance(&progress->done_bytes, &progress->total_bytes, state.left_bytes);
        msy_content_advance(&progress->done_count, &progress->total_count, state.left_count);
        request.flags = MSY_FILES_UPLOADS;
        status = msy_content_call_waited(call, &state);
    }
    return status;
}

meshsync_status meshsync_cold_flush(meshsync_space *space, const meshsync_content_options *options,
                                    meshsync_error *error)
{
    struct msy_content_call call;
    meshsync_status status = msy_content_call_begin(&call, space, options, 0);
    status = status == MESHSYNC_OK ? flush_await(&call) : status;
    return msy_content_call_end(&call, status, "waiting for the cold tier", error);
}

/* ---- In other calls ---- */

meshsync_status msy_cold_read_anywhere(void *user, const struct msy_content_root *root,
                                       struct msy_cstore_range range, void *buffer, bool waits)
{
    struct msy_files_space *own = user;
    uint8_t encoded[MSY_ROOT_BYTES];
    const struct msy_files_request request = {
        .op = MSY_FILES_COLD_READ, .range = range, .data = msy_root_write(root, encoded)};
    if (own->cold != NULL) {
        return msy_cold_read(own->cold, root, range, buffer, waits);
    }
    return own->files->node->client != NULL && msy_requests_have_owner(own->files->node)
               ? msy_requests_call(own->space, &request, buffer, range.end - range.first, NULL)
               : MESHSYNC_E_UNREACHABLE;
}

meshsync_status msy_cold_await_purge(meshsync_space *space, bool is_erasure, meshsync_error *error)
{
    struct msy_files_request request = {.op = MSY_FILES_COLD_WAIT,
                                        .flags =
                                            MSY_FILES_FIRST | (is_erasure ? MSY_FILES_ERASING : 0u),
                                        .wait_ms = MSY_FILES_SLICE_MS};
    struct msy_files_state result = {.is_done = false};
    meshsync_cold_status cold;
    meshsync_error cause = {.status = MESHSYNC_OK};
    meshsync_status status = msy_content_cold_status(space, &cold, &cause);
    bool has_tier = cold.state != MESHSYNC_COLD_NONE;
    if (status == MESHSYNC_OK && is_erasure && !has_tier) { /* The space may await its scan. */
        status = msy_cold_space_has_tier(space, &has_tier, &cause);
    }
    result.is_done = !has_tier;
    request.number = cold.failures;
    while (status == MESHSYNC_OK && !result.is_done &&
           (status = msy_interrupt_poll(&cause)) == MESHSYNC_OK) {
        status = msy_requests_call(space, &request, &result, sizeof result, &cause);
        request.flags &= MSY_FILES_ERASING;
    }
    return status == MESHSYNC_OK
               ? status
               : msy_fail(error, status, "%s on this node, but not yet in its cold tier: %s",
                          is_erasure ? "erased" : "cleaned",
                          cause.status == status ? cause.message : meshsync_strerror(status));
}

meshsync_status msy_cold_verify(struct msy_content_call *call, meshsync_content_report *report)
{
    struct msy_files_request request = {.op = MSY_FILES_COLD_VERIFY,
                                        .flags = MSY_FILES_FIRST,
                                        .progress = msy_content_call_work(call)};
    struct msy_files_state state = {.is_done = false};
    meshsync_cold_status cold;
    meshsync_status status = msy_content_cold_status(call->space, &cold, &call->error);
    state.is_done = cold.state == MESHSYNC_COLD_NONE;
    const uint64_t local_bytes = call->progress.total_bytes;
    while (status == MESHSYNC_OK && !state.is_done &&
           (status = msy_content_call_tick(call)) == MESHSYNC_OK &&
           (status = msy_requests_call(call->space, &request, &state, sizeof state,
                                       &call->error)) == MESHSYNC_OK) {
        call->progress.done_bytes += state.done_bytes;
        call->progress.total_bytes = local_bytes + state.left_bytes;
        report->damaged += state.damaged;
        request.number = state.resume;
        request.flags = 0;
    }
    return msy_files_ended(status);
}

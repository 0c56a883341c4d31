/* SPDX-License-Identifier: Apache-2.0 */
/* Sends a client's calls about folders over the commit socket, and makes them in the owner. A
 * client's request is foreign input. */
#include "folder/remote.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "base/callback_wrappers.h"
#include "files/ignore.h"
#include "fs/fs.h"
#include "ipc/client.h"

enum {
    REMOTE_GRACE_MS = 10000,      /* How long after its timeout a sync may still be answered. */
    REMOTE_PAGE_BYTES = 64 << 10, /* A page of a list ends with the row that reaches this size, */
    REMOTE_REPLY_BYTES_MAX = 2 << 20 /* and a row may have many copies with long paths. */
};

/* Precedes the path and the detail of a listed item. A kind of 0 ends the page. */
struct remote_item {
    uint64_t bytes;
    int32_t kind, reason;
};

/* Opens the longest part of an absolute path that exists, or returns -1. */
static int remote_open_existing(char *path)
{
    int fd = open(path, O_PATH | O_CLOEXEC);
    for (size_t len = strlen(path); fd < 0 && errno == ENOENT && len > 0; len--) {
        if (path[len - 1] == '/') {
            const char next = path[len];
            path[len] = 0;
            fd = open(path, O_PATH | O_CLOEXEC);
            path[len] = next;
        }
    }
    return fd;
}

static meshsync_status remote_put_text(meshsync_status status, struct msy_buf *out,
                                       const char *text)
{
    text = text != NULL ? text : "";
    return status == MESHSYNC_OK ? msy_buf_append(out, text, strlen(text) + 1) : status;
}

/* Removes a zero-terminated text from the start of `in`. Returns NULL if there is none. */
static const char *remote_take_text(meshsync_bytes *in)
{
    const char *text = (const char *)in->data;
    const size_t size = in->len > 0 ? strnlen(text, in->len) + 1 : 1;
    if (size > in->len) {
        return NULL;
    }
    *in = msy_bytes(in->data + size, in->len - size);
    return text;
}

static bool remote_take(meshsync_bytes *in, void *out, size_t size)
{
    if (size > in->len) {
        return false;
    }
    memcpy(out, in->data, size);
    *in = msy_bytes(in->data + size, in->len - size);
    return true;
}

/* ---- The client ---- */

static meshsync_status remote_poll(const void *deadline_ms)
{
    return msy_clock_mono_ms() < *(const uint64_t *)deadline_ms ? MESHSYNC_OK : MESHSYNC_E_TIMEOUT;
}

meshsync_status msy_folder_remote_call(meshsync_space *space, const struct msy_folder_remote *call,
                                       meshsync_error *error)
{
    uint8_t text[sizeof call->number + MESHSYNC_NAME_BYTES_MAX];
    const meshsync_bytes name = msy_key_name(call->collection != NULL ? call->collection : "");
    const bool changes = call->op < MSY_FOLDER_OP_SYNC; /* These wait for the folder's thread. */
    const uint64_t deadline_ms =
        msy_clock_after(msy_clock_mono_ms() + REMOTE_GRACE_MS, changes ? UINT64_MAX : call->number);
    memcpy(text, &call->number, sizeof call->number);
    memcpy(text + sizeof call->number, name.data, name.len);
    struct msy_client_call sent = {.request = {.code = MSY_SHARE_FILES,
                                               .space = space->number,
                                               .a = MSY_FILES_FIRST_FOLDER_OP + (uint64_t)call->op,
                                               .b = changes,
                                               .text = {text, sizeof call->number + name.len},
                                               .data = call->data},
                                   .fd = call->fd,
                                   .result = call->result,
                                   .result_size = call->result_size,
                                   .poll = call->op <= MSY_FOLDER_OP_SYNC ? remote_poll : NULL,
                                   .user = &deadline_ms};
    return msy_client_call(space->node, &sent, error);
}

/* Writes the absolute path to an empty buffer, and opens the part of it that exists. */
static meshsync_status remote_put_directory(struct msy_buf *out, const char *directory, int *fd,
                                            meshsync_error *error)
{
    meshsync_status status = msy_buf_reserve(out, MESHSYNC_FILE_PATH_BYTES_MAX);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (directory[0] != '/') {
        if (getcwd((char *)out->data, MESHSYNC_FILE_PATH_BYTES_MAX) == NULL) {
            return msy_fail_errno(error, MESHSYNC_E_IO, errno, "cannot find the current directory");
        }
        out->len = strlen((const char *)out->data);
        status = msy_buf_append(out, "/", 1);
    }
    status = remote_put_text(status, out, directory);
    if (status != MESHSYNC_OK || (*fd = remote_open_existing((char *)out->data)) >= 0) {
        return status;
    }
    return msy_fail_errno(error, MESHSYNC_E_IO, errno, "cannot find the directory");
}

static meshsync_status remote_put_work_dir(struct msy_buf *out,
                                           const struct msy_folder_request *request,
                                           meshsync_error *error)
{
    const char *work_dir = request->options.work_dir;
    struct msy_buf path;
    int fd = -1;
    msy_buf_init(&path, &request->space->node->alloc, MSY_SHARE_MESSAGE_BYTES_MAX);
    meshsync_status status = work_dir != NULL && work_dir[0] != 0
                                 ? remote_put_directory(&path, work_dir, &fd, error)
                                 : MESHSYNC_OK;
    status = remote_put_text(status, out, (const char *)path.data);
    msy_buf_fini(&path);
    msy_fs_close(fd);
    return status;
}

meshsync_status msy_folder_remote_add(const struct msy_folder_request *request,
                                      meshsync_error *error)
{
    meshsync_folder_options numbers = request->options;
    struct msy_buf data;
    int fd = -1;
    numbers.ignore = numbers.work_dir = NULL;
    msy_buf_init(&data, &request->space->node->alloc, MSY_SHARE_MESSAGE_BYTES_MAX);
    meshsync_status status = remote_put_directory(&data, request->directory, &fd, error);
    status = remote_put_text(status, &data, request->options.ignore);
    status = status == MESHSYNC_OK ? remote_put_work_dir(&data, request, error) : status;
    status = status == MESHSYNC_OK ? msy_buf_append(&data, &numbers, sizeof numbers) : status;
    const struct msy_folder_remote call = {.op = MSY_FOLDER_OP_ADD,
                                           .collection = request->collection,
                                           .data = msy_buf_bytes(&data),
                                           .fd = &fd};
    status = status == MESHSYNC_OK ? msy_folder_remote_call(request->space, &call, error) : status;
    if (fd >= 0) {
        (void)close(fd);
    }
    msy_buf_fini(&data);
    return status;
}

static meshsync_status remote_report_page(meshsync_bytes page, struct msy_folder_listing *listing)
{
    meshsync_folder_item item = {.size = sizeof item};
    struct remote_item head;
    while (remote_take(&page, &head, sizeof head)) {
        if (head.kind == 0) {
            return remote_take(&page, &listing->position, sizeof listing->position)
                       ? MESHSYNC_OK
                       : MESHSYNC_E_PROTOCOL;
        }
        item.bytes = head.bytes;
        item.kind = head.kind;
        item.reason = head.reason;
        item.path = remote_take_text(&page);
        if ((item.detail = remote_take_text(&page)) == NULL) {
            break;
        }
        if (msy_call_folder_item(listing->callback, listing->user, &item) != 0) {
            listing->position.kinds = 0;
            return MESHSYNC_OK;
        }
    }
    return MESHSYNC_E_PROTOCOL;
}

meshsync_status msy_folder_remote_list(meshsync_space *space, const char *collection,
                                       struct msy_folder_listing *listing, meshsync_error *error)
{
    const struct msy_folder_remote call = {
        .op = MSY_FOLDER_OP_LIST,
        .collection = collection,
        .data = msy_bytes(&listing->position, sizeof listing->position),
        .result = msy_new(&space->node->alloc, REMOTE_REPLY_BYTES_MAX),
        .result_size = REMOTE_REPLY_BYTES_MAX};
    meshsync_status status = call.result != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    while (status == MESHSYNC_OK && listing->position.kinds != 0 &&
           (status = msy_folder_remote_call(space, &call, error)) == MESHSYNC_OK) {
        status = remote_report_page(msy_bytes(call.result, call.result_size), listing);
    }
    msy_free(&space->node->alloc, call.result, call.result_size);
    return status;
}

/* ---- The owner ---- */

static meshsync_status remote_serve_add(meshsync_space *space, struct msy_folder_remote *call,
                                        meshsync_error *error)
{
    const char *directory = remote_take_text(&call->data);
    const char *ignore = remote_take_text(&call->data);
    const char *work_dir = remote_take_text(&call->data);
    meshsync_folder_options options;
    struct stat theirs;
    struct stat ours;
    if (work_dir == NULL || !remote_take(&call->data, &options, sizeof options) ||
        fstat(*call->fd, &theirs) != 0) {
        return MESHSYNC_E_PROTOCOL;
    }
    options.size = sizeof options;
    options.ignore = ignore;
    options.work_dir = work_dir;
    /* In another container, the same path may name other files, which must not be published. */
    struct msy_buf path;
    int fd = -1;
    msy_buf_init(&path, &space->node->alloc, MSY_SHARE_MESSAGE_BYTES_MAX);
    const meshsync_status status = remote_put_directory(&path, directory, &fd, error);
    msy_buf_fini(&path);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const bool is_same =
        fstat(fd, &ours) == 0 && ours.st_dev == theirs.st_dev && ours.st_ino == theirs.st_ino;
    (void)close(fd);
    return is_same
               ? meshsync_folder_add(space->handle, call->collection, directory, &options, error)
               : msy_fail(error, MESHSYNC_E_INVALID,
                          "the node's owner sees another directory at %.120s: mount it at the same "
                          "path for both processes",
                          directory);
}

struct remote_page {
    struct msy_folder_listing listing;
    struct msy_buf *out;
    meshsync_status status;
};

static int32_t remote_put_item(void *user, const meshsync_folder_item *item)
{
    struct remote_page *page = user;
    const struct remote_item head = {item->bytes, item->kind, item->reason};
    page->status = msy_buf_append(page->out, &head, sizeof head);
    page->status = remote_put_text(page->status, page->out, item->path);
    page->status = remote_put_text(page->status, page->out, item->detail);
    page->listing.is_full = page->out->len >= REMOTE_PAGE_BYTES;
    return page->status != MESHSYNC_OK;
}

static meshsync_status remote_serve_list(meshsync_space *space, struct msy_folder_remote *call,
                                         struct msy_buf *reply, meshsync_error *error)
{
    static const struct remote_item end = {0, 0, 0};
    struct remote_page page = {{.callback = remote_put_item, .user = &page}, reply, MESHSYNC_OK};
    struct msy_folder_position *position = &page.listing.position;
    if (!remote_take(&call->data, position, sizeof *position) ||
        position->key_len > MSY_ROW_KEY_BYTES) {
        return MESHSYNC_E_PROTOCOL;
    }
    meshsync_status status =
        msy_folder_list_from(space->handle, call->collection, &page.listing, error);
    status = status == MESHSYNC_OK ? page.status : status;
    status = status == MESHSYNC_OK ? msy_buf_append(reply, &end, sizeof end) : status;
    return status == MESHSYNC_OK ? msy_buf_append(reply, position, sizeof *position) : status;
}

static meshsync_status remote_serve_command(meshsync_space *space, struct msy_folder_remote *call,
                                            struct msy_buf *reply, meshsync_error *error)
{
    const char *pattern = remote_take_text(&call->data);
    uint64_t count = 0;
    if (call->number > MSY_FOLDER_PUBLISH || call->data.len > 0) {
        return MESHSYNC_E_PROTOCOL;
    }
    const meshsync_status status =
        msy_folder_run_command(space->handle, call->collection,
                               (enum msy_folder_command)call->number, pattern, &count, error);
    return status == MESHSYNC_OK ? msy_buf_append(reply, &count, sizeof count) : status;
}

static meshsync_status remote_serve_info(meshsync_space *space,
                                         const struct msy_folder_remote *call,
                                         struct msy_buf *reply, meshsync_error *error)
{
    meshsync_folder_info *info = msy_new(&space->node->alloc, sizeof *info);
    if (info == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    info->size = sizeof *info;
    meshsync_status status =
        call->collection[0] != 0
            ? meshsync_folder_get_info(space->handle, call->collection, info, error)
            : meshsync_folder_at(space->handle, (uint32_t)call->number, info, error);
    status = status == MESHSYNC_OK ? msy_buf_append(reply, info, sizeof *info) : status;
    msy_free(&space->node->alloc, info, sizeof *info);
    return status;
}

static meshsync_status remote_serve_patterns(meshsync_space *space, const char *collection,
                                             struct msy_buf *reply, meshsync_error *error)
{
    char *text = msy_new(&space->node->alloc, MSY_IGNORE_BYTES_MAX + 1);
    if (text == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    meshsync_status status = msy_folder_copy_patterns(space->handle, collection, text, error);
    status = remote_put_text(status, reply, text);
    msy_free(&space->node->alloc, text, MSY_IGNORE_BYTES_MAX + 1);
    return status;
}

meshsync_status msy_folder_remote_serve(meshsync_space *space,
                                        const struct msy_share_message *message, int fd,
                                        struct msy_buf *reply, meshsync_error *error)
{
    char collection[MESHSYNC_NAME_BYTES_MAX + 1];
    struct msy_folder_remote call = {.collection = collection, .data = message->data, .fd = &fd};
    meshsync_bytes text = message->text;
    if (!remote_take(&text, &call.number, sizeof call.number) ||
        !msy_share_text(text, collection, sizeof collection)) {
        return MESHSYNC_E_PROTOCOL;
    }
    switch (message->a - MSY_FILES_FIRST_FOLDER_OP) {
    case MSY_FOLDER_OP_ADD: return remote_serve_add(space, &call, error);
    case MSY_FOLDER_OP_REMOVE: return meshsync_folder_remove(space->handle, collection, error);
    case MSY_FOLDER_OP_COMMAND: return remote_serve_command(space, &call, reply, error);
    case MSY_FOLDER_OP_SYNC:
        return meshsync_folder_sync(space->handle, collection, call.number, error);
    case MSY_FOLDER_OP_INFO: return remote_serve_info(space, &call, reply, error);
    case MSY_FOLDER_OP_LIST: return remote_serve_list(space, &call, reply, error);
    case MSY_FOLDER_OP_PATTERNS: return remote_serve_patterns(space, collection, reply, error);
    default: return MESHSYNC_E_PROTOCOL;
    }
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions that describe, read and save contents. Every process reads the store itself, and
 * asks the owner only for the bytes that are missing. */
#include "files/api_read.h"

#include <meshsync/version.h>

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "content_store/read.h"
#include "files/api_call.h"
#include "files/spaces.h"
#include "files/worker.h"
#include "fs/fs.h"
#include "fs/kernel.h"

enum {
    READ_AHEAD_FIRST_BYTES = 256 << 10,
    READ_AHEAD_LAST_BYTES = 16 << 20,
    READ_ATTEMPTS = 8 /* For bytes that are evicted or damaged as soon as they have arrived. */
};

/* A content that is being read or saved. */
struct meshsync_content {
    struct msy_content_handle common; /* Must be the first member. */
    struct msy_content_root root;
    uint8_t data[MSY_CONTENT_INLINE_BYTES_MAX];
    struct msy_cstore_reader *reader;
    bool was_read, has_lease;
    bool may_stream;      /* If the whole content does not fit, it is read in parts instead. */
    uint64_t next_offset; /* Where a sequential read would continue. */
    uint64_t ahead_bytes, ahead_end;
};

meshsync_status meshsync_content_describe(const meshsync_value *value,
                                          meshsync_content_description *description,
                                          meshsync_error *error)
{
    meshsync_content_description full = {.size = sizeof full};
    struct msy_reference reference;
    meshsync_status status = msy_check_given(description, "description", error);
    status = status == MESHSYNC_OK ? msy_content_decode(value, &reference, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    full.bytes = reference.root.size;
    full.mtime_ns = reference.has_mtime ? reference.mtime_ns : INT64_MIN;
    full.path = reference.path;
    full.kind = (int32_t)reference.kind;
    full.mode = reference.has_mode ? (int32_t)reference.mode : -1;
    memcpy(full.id, reference.root.id, sizeof full.id);
    if (msy_reference_is_inline(&reference)) {
        msy_chunks_hash(&reference.data, 1, &full.id);
    }
    if (reference.has_base) {
        memcpy(full.base, reference.base, sizeof full.base);
    }
    return msy_check_write_sized(description, &full, sizeof full, "description", error);
}

/* ---- Reading ---- */

static void read_init(meshsync_content *content, const struct msy_reference *reference)
{
    content->root = reference->root;
    content->next_offset = UINT64_MAX;
    if (reference->data.len > 0) {
        memcpy(content->data, reference->data.data, reference->data.len);
    }
}

static bool read_is_inline(const meshsync_content *content)
{
    return content->root.size <= MSY_CONTENT_INLINE_BYTES_MAX;
}

/* Creates the reader, which holds the content. Returns E_NOT_FOUND if there is no store yet. */
static meshsync_status read_attach(struct msy_content_call *call, meshsync_content *content)
{
    meshsync_status status = MESHSYNC_OK;
    if (content->common.own == NULL) {
        status = msy_files_acquire(call->space, false, &content->common.own, &call->error);
    }
    if (status == MESHSYNC_OK && content->reader == NULL) {
        status =
            msy_cstore_reader_new(content->common.own->store, &content->root, &content->reader);
    }
    if (status == MESHSYNC_OK) {
        const struct msy_cstore_progress progress = msy_content_call_work(call);
        const bool is_local = (call->options.flags & MESHSYNC_CONTENT_LOCAL) != 0;
        msy_cstore_reader_await(content->reader, is_local ? NULL : &progress);
    }
    return status;
}

/* Tells the cache of the read, and ends the lease. Without this, the lease expires. */
static void read_touch(struct msy_content_call *call, const meshsync_content *content)
{
    uint8_t root[MSY_ROOT_BYTES];
    const struct msy_files_request request = {.op = MSY_FILES_TOUCH,
                                              .flags = content->has_lease ? MSY_FILES_LEASED : 0,
                                              .data = msy_root_write(&content->root, root)};
    struct msy_cstore_info info;
    const bool is_cached =
        content->was_read &&
        msy_cstore_info(content->common.own->store, &content->root, &info) == MESHSYNC_OK &&
        !info.is_pinned &&
        ((info.flags & MSY_CSTORE_KEEP) == 0 ||
         (info.is_cold && (info.disk_bytes > 0 || info.root.size > MSY_CSTORE_PACKED_BYTES_MAX)));
    if ((is_cached || content->has_lease) && msy_requests_have_owner(call->space->node)) {
        (void)msy_requests_call(call->space, &request, NULL, 0, NULL);
    }
}

/* Makes missing bytes readable. `attempt` counts the earlier calls for the same bytes. */
static meshsync_status read_fetch(struct msy_content_call *call, meshsync_content *content,
                                  struct msy_cstore_range range, uint32_t attempt)
{
    const meshsync_node *node = call->space->node;
    uint8_t root[MSY_ROOT_BYTES];
    struct msy_files_request request = {.op = MSY_FILES_DEMAND,
                                        .flags = MSY_FILES_LEASED |
                                                 (attempt > 0 ? MSY_FILES_SUSPECT : 0),
                                        .number = content->ahead_bytes,
                                        .range = range,
                                        .data = msy_root_write(&content->root, root)};
    struct msy_files_state state = {.done_count = 0};
    if ((call->options.flags & MESHSYNC_CONTENT_LOCAL) != 0) {
        return attempt == 0 && node->client != NULL
                   ? msy_content_call_refresh(call)
                   : msy_fail(&call->error, MESHSYNC_E_NOT_FOUND,
                              "the file is not stored on this node");
    }
    if (node->read_only && node->client == NULL) {
        return msy_fail(&call->error, MESHSYNC_E_READ_ONLY,
                        "the file is not stored on this node, and a read-only node cannot fetch "
                        "it: open the node for writing or as a client");
    }
    if (attempt == READ_ATTEMPTS) {
        return msy_fail(&call->error, MESHSYNC_E_IO,
                        "the fetched file cannot be read back: check the disk");
    }
    if (content->root.size <= MSY_CSTORE_PACKED_BYTES_MAX) { /* Small contents are stored whole. */
        request.range = (struct msy_cstore_range){0, 0};
        request.number = 0;
    }
    const uint64_t before = range.end != 0 ? call->progress.done_bytes : 0;
    meshsync_status status = MESHSYNC_OK;
    content->has_lease = true;
    content->ahead_end = request.range.end + request.number;
    call->advanced_ms = msy_node_mono_ms(node);
    while (status == MESHSYNC_OK &&
           (status = msy_content_call_await(call, &request, &state, sizeof state)) == MESHSYNC_OK &&
           state.done_count == 0) {
        request.flags = MSY_FILES_LEASED;
        call->progress.done_bytes =
            msy_files_min(before + state.done_bytes, call->progress.total_bytes);
        status = content->may_stream && range.end == 0 && state.stall == MESHSYNC_STALL_NO_SPACE
                     ? MESHSYNC_E_STORE_FULL
                     : msy_content_call_waited(call, &state);
    }
    call->progress.done_bytes =
        msy_files_min(before + state.done_bytes, call->progress.total_bytes);
    call->progress.stall = MESHSYNC_STALL_NONE;
    return status;
}

static void read_widen(meshsync_content *content)
{
    content->ahead_bytes = content->ahead_bytes == 0
                               ? READ_AHEAD_FIRST_BYTES
                               : msy_files_min(2 * content->ahead_bytes, READ_AHEAD_LAST_BYTES);
}

/* Requests more once half of the prefetched bytes are read, so that the reader need not wait. */
static void read_ahead(struct msy_content_call *call, meshsync_content *content)
{
    const uint64_t offset = content->next_offset;
    uint8_t root[MSY_ROOT_BYTES];
    struct msy_files_state state;
    if (content->ahead_bytes == 0 || content->root.size <= MSY_CSTORE_PACKED_BYTES_MAX ||
        !content->has_lease || content->ahead_end >= content->root.size ||
        offset + content->ahead_bytes / 2 < content->ahead_end ||
        !msy_requests_have_owner(call->space->node)) {
        return;
    }
    read_widen(content);
    const struct msy_files_request request = {.op = MSY_FILES_DEMAND,
                                              .flags = MSY_FILES_LEASED,
                                              .number = content->ahead_bytes,
                                              .range = {offset - 1, offset},
                                              .data = msy_root_write(&content->root, root)};
    content->ahead_end = offset + content->ahead_bytes;
    (void)msy_requests_call(call->space, &request, &state, sizeof state, NULL); /* Only a hint. */
}

/* Reads *count bytes. If `takes_part`, it may read fewer, and then lowers *count. */
static meshsync_status read_stored(struct msy_content_call *call, meshsync_content *content,
                                   uint64_t offset, uint8_t *buffer, size_t *count, bool takes_part)
{
    size_t len = *count;
    const bool is_sequential = offset == content->next_offset;
    /* A whole content is verified in the buffer, because no later read needs a copy. */
    const bool is_in_place = takes_part || len == content->root.size;
    meshsync_status status = MESHSYNC_OK;
    uint32_t attempt = 0;
    size_t done = 0;
    content->ahead_bytes = is_sequential ? content->ahead_bytes : 0;
    while (status == MESHSYNC_OK && done < len) {
        size_t got = 0;
        status = read_attach(call, content);
        if (status == MESHSYNC_OK) {
            status = (is_in_place ? msy_cstore_read_part : msy_cstore_read)(
                content->reader, offset + done, buffer + done,
                (size_t)msy_files_min(len - done, MSY_CONTENT_SLICE_BYTES), &got);
        }
        done += got;
        if (takes_part) { /* A long wait for a slow peer would look like a stall to the client. */
            len = got > 0 ? got : (size_t)msy_files_min(len, READ_AHEAD_FIRST_BYTES);
        }
        attempt = got > 0 ? 0 : attempt;
        content->was_read = content->was_read || got > 0;
        call->progress.done_bytes =
            done > call->progress.done_bytes ? done : call->progress.done_bytes;
        if (status == MESHSYNC_E_NOT_FOUND) {
            if (is_sequential) {
                read_widen(content);
            }
            status = read_fetch(call, content,
                                (struct msy_cstore_range){offset + done, offset + len}, attempt++);
        } else if (status == MESHSYNC_OK && done < len) {
            status = msy_content_call_tick(call);
        }
    }
    if (status == MESHSYNC_OK) {
        *count = len;
        content->next_offset = offset + len;
        read_ahead(call, content);
    } else if (is_in_place && !takes_part) { /* Leave no unverified bytes with the application. */
        memset(buffer + done, 0, (size_t)msy_files_min(len - done, MSY_CONTENT_SLICE_BYTES));
    }
    return status;
}

static void read_release(struct msy_owned *owned)
{
    meshsync_content *content = (meshsync_content *)(void *)owned;
    msy_cstore_reader_free(content->reader);
    msy_content_handle_free(&content->common, sizeof *content);
}

static meshsync_status read_open(struct msy_content_call *call, const meshsync_value *value,
                                 meshsync_content **handle)
{
    struct msy_reference reference;
    meshsync_status status = msy_content_decode(value, &reference, &call->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    meshsync_content *content = (meshsync_content *)msy_content_handle_new(
        call, MSY_HANDLE_CONTENT, sizeof *content, read_release);
    if (content == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    read_init(content, &reference);
    status = read_is_inline(content) ? MESHSYNC_OK : read_attach(call, content);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        msy_content_handle_close(&content->common);
        return status;
    }
    *handle = (meshsync_content *)content->common.handle;
    return MESHSYNC_OK;
}

meshsync_status meshsync_content_open(meshsync_space *space, const meshsync_value *value,
                                      const meshsync_content_options *options,
                                      meshsync_content **content, meshsync_error *error)
{
    struct msy_content_call call;
    if (content == NULL) {
        return msy_check_given(content, "content", error);
    }
    *content = NULL;
    meshsync_status status = msy_content_call_begin(&call, space, options, MESHSYNC_CONTENT_LOCAL);
    status = status == MESHSYNC_OK ? read_open(&call, value, content) : status;
    return msy_content_call_end(&call, status, "opening the content", error);
}

/* Replaces *count with the number of bytes that were read. */
static meshsync_status read_call(meshsync_content *content, uint64_t offset, void *buffer,
                                 size_t *count, bool takes_part, meshsync_error *error)
{
    struct msy_content_call call;
    meshsync_status status = MESHSYNC_OK;
    size_t len = *count;
    content =
        (meshsync_content *)msy_content_handle_use(&call, content, MSY_HANDLE_CONTENT, &status);
    if (content != NULL) {
        len = offset < content->root.size ? (size_t)msy_files_min(len, content->root.size - offset)
                                          : 0;
        call.progress.total_bytes = len;
        call.progress.total_count = 1;
        if (status == MESHSYNC_OK && len > 0 && read_is_inline(content)) {
            memcpy(buffer, content->data + offset, len);
        } else if (status == MESHSYNC_OK && len > 0) {
            status = read_stored(&call, content, offset, (uint8_t *)buffer, &len, takes_part);
        }
        msy_exclusive_release(&content->common.exclusive);
    }
    *count = status == MESHSYNC_OK ? len : 0;
    return msy_content_call_end(&call, status, "reading the content", error);
}

meshsync_status meshsync_content_read(meshsync_content *content, uint64_t offset, void *buffer,
                                      size_t len, size_t *got, meshsync_error *error)
{
    if (got == NULL || (buffer == NULL && len > 0)) {
        return msy_check_given(NULL, got == NULL ? "got" : "buffer", error);
    }
    *got = len;
    return read_call(content, offset, buffer, got, false, error);
}

meshsync_status msy_content_read_part(meshsync_content *content, uint64_t offset, void *buffer,
                                      size_t len, size_t *got, meshsync_error *error)
{
    *got = len;
    return read_call(content, offset, buffer, got, true, error);
}

void meshsync_content_close(meshsync_content *content)
{
    struct msy_content_call call;
    meshsync_status status = MESHSYNC_OK;
    content =
        (meshsync_content *)msy_content_handle_use(&call, content, MSY_HANDLE_CONTENT, &status);
    if (content != NULL) {
        if (status == MESHSYNC_OK) {
            read_touch(&call, content);
        }
        msy_content_handle_close(&content->common);
    }
    (void)msy_content_call_end(&call, MESHSYNC_E_CANCELLED, "closing", NULL);
}

static meshsync_status read_prefetch(struct msy_content_call *call,
                                     const struct msy_content_root *root, uint64_t offset,
                                     uint64_t len)
{
    uint8_t encoded[MSY_ROOT_BYTES];
    struct msy_files_state state;
    struct msy_files_request request = {
        .op = MSY_FILES_DEMAND, .flags = MSY_FILES_HINT, .data = msy_root_write(root, encoded)};
    if (root->size <= MSY_CONTENT_INLINE_BYTES_MAX || offset >= root->size || len == 0) {
        return MESHSYNC_OK;
    }
    if (root->size > MSY_CSTORE_PACKED_BYTES_MAX) {
        request.range =
            (struct msy_cstore_range){offset, offset + msy_files_min(len, root->size - offset)};
    }
    return msy_requests_call(call->space, &request, &state, sizeof state, &call->error);
}

meshsync_status meshsync_content_prefetch_range(meshsync_space *space, const meshsync_value *value,
                                                uint64_t offset, uint64_t len,
                                                meshsync_error *error)
{
    struct msy_reference reference;
    struct msy_content_call call;
    meshsync_status status = msy_content_call_begin(&call, space, NULL, 0);
    status = status == MESHSYNC_OK ? msy_content_decode(value, &reference, &call.error) : status;
    status = status == MESHSYNC_OK ? read_prefetch(&call, &reference.root, offset, len) : status;
    return msy_content_call_end(&call, status, "prefetching the range", error);
}

/* ---- Saving ---- */

struct save {
    struct msy_content_call *call;
    meshsync_content content;
    struct msy_reference reference;
    const char *path;
    int mode; /* Of the file that is replaced, or -1. */
    bool streams;
    bool is_missing; /* E_NOT_FOUND refers to the content, not to the directory. */
    char temporary[MESHSYNC_FILE_PATH_BYTES_MAX], directory[MESHSYNC_FILE_PATH_BYTES_MAX];
};

static bool save_has(const struct save *save, meshsync_content_flag flag)
{
    return (save->call->options.flags & flag) != 0;
}

/* Writes a content that does not fit in the cache, as its parts arrive. */
static meshsync_status save_stream(struct msy_content_call *call, meshsync_content *content, int fd)
{
    const struct msy_cstore_progress progress = msy_content_call_work(call);
    const uint64_t size = content->root.size;
    meshsync_status status = MESHSYNC_OK;
    uint8_t *buffer = msy_content_call_scratch(call, MSY_CSTORE_PACKED_BYTES_MAX, &status);
    for (uint64_t at = 0; status == MESHSYNC_OK && at < size; at += MSY_CSTORE_PACKED_BYTES_MAX) {
        size_t len = (size_t)msy_files_min(size - at, MSY_CSTORE_PACKED_BYTES_MAX);
        status = read_stored(call, content, at, buffer, &len, false);
        status = status == MESHSYNC_OK
                     ? msy_content_write_all(fd, msy_bytes(buffer, len), &call->error)
                     : status;
        status = status == MESHSYNC_OK ? msy_files_report(&progress, at + len, size) : status;
    }
    return status;
}

meshsync_status msy_content_stream(struct msy_content_call *call,
                                   const struct msy_content_root *root, int fd)
{
    meshsync_content content = {.root = *root};
    const meshsync_status status = save_stream(call, &content, fd);
    read_touch(call, &content);
    msy_cstore_reader_free(content.reader);
    msy_files_release(content.common.own);
    return status;
}

static meshsync_status save_copy(struct save *save)
{
    const struct msy_reference *reference = &save->reference;
    const struct msy_cstore_progress progress = msy_content_call_work(save->call);
    const bool has_metadata = !save_has(save, MESHSYNC_CONTENT_NO_METADATA);
    const int64_t ns = (reference->mtime_ns % 1000000000 + 1000000000) % 1000000000;
    const struct timespec times[2] = {
        {.tv_nsec = UTIME_OMIT},
        {.tv_sec = (time_t)(reference->mtime_ns / 1000000000 -
                            (reference->mtime_ns % 1000000000 < 0 ? 1 : 0)),
         .tv_nsec = (long)ns}};
    const mode_t mode = has_metadata && reference->has_mode ? reference->mode
                        : save->mode >= 0                   ? (mode_t)save->mode
                                                            : 0666;
    meshsync_error *error = &save->call->error;
    const int fd = open(save->temporary, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC,
                        save_has(save, MESHSYNC_CONTENT_LINK) ? mode & 0555 : mode);
    if (fd < 0) {
        return msy_files_fail_errno(error, "create", save->path);
    }
    meshsync_status status =
        read_is_inline(&save->content) ? msy_content_write_all(fd, reference->data, error)
        : save->streams                ? save_stream(save->call, &save->content, fd)
                        : msy_cstore_save(save->content.common.own->store, &reference->root, fd,
                                          &progress, error);
    save->is_missing = status == MESHSYNC_E_NOT_FOUND && !save->streams;
    if (status == MESHSYNC_OK &&
        ((has_metadata && reference->has_mtime && futimens(fd, times) != 0) ||
         (!save_has(save, MESHSYNC_CONTENT_NO_SYNC) && msy_fs_sync(fd) != 0))) {
        status = msy_files_fail_errno(error, "write", save->path);
    }
    if (close(fd) != 0 && status == MESHSYNC_OK) {
        status = msy_files_fail_errno(error, "write", save->path);
    }
    return status;
}

static meshsync_status save_attempt(struct save *save)
{
    meshsync_content *content = &save->content;
    struct msy_cstore_info info = {.is_complete = read_is_inline(content)};
    meshsync_status status = MESHSYNC_OK;
    if (!info.is_complete && (status = read_attach(save->call, content)) == MESHSYNC_OK) {
        status = msy_cstore_info(content->common.own->store, &content->root, &info);
    }
    save->is_missing = status == MESHSYNC_E_NOT_FOUND ||
                       (status == MESHSYNC_OK && !save->streams &&
                        (!info.is_complete || (info.is_cold && !info.is_local &&
                                               save_has(save, MESHSYNC_CONTENT_LOCAL))));
    if (status != MESHSYNC_OK || save->is_missing) {
        return status;
    }
    content->was_read = !read_is_inline(content);
    status = save_copy(save);
    if (status == MESHSYNC_OK && rename(save->temporary, save->path) != 0) {
        status = msy_files_fail_errno(&save->call->error, "replace", save->path);
    }
    if (status != MESHSYNC_OK) {
        (void)unlink(save->temporary);
    }
    return status;
}

/* Checks that the directory of the file is writable, or syncs it. */
static meshsync_status save_directory(struct save *save, bool must_sync)
{
    const char *slash = strrchr(save->temporary, '/');
    const char *path = slash != NULL ? save->directory : ".";
    if (slash != NULL) {
        memcpy(save->directory, save->temporary, (size_t)(slash - save->temporary) + 1);
    }
    /* A directory that this user may write but not read cannot be synced. */
    const bool has_failed = must_sync ? msy_fs_sync_dir_at(AT_FDCWD, path) != 0 && errno != EACCES
                                      : msy_fs_access(AT_FDCWD, path, W_OK) != 0;
    return has_failed ? msy_files_fail_errno(&save->call->error, "write", save->path) : MESHSYNC_OK;
}

static meshsync_status save_run(struct save *save)
{
    struct msy_content_call *call = save->call;
    struct stat old;
    if (save->reference.kind != MSY_CONTENT_BYTES && save->reference.kind != MSY_CONTENT_FILE) {
        return msy_fail(&call->error, MESHSYNC_E_TYPE,
                        "a directory or symbolic link cannot be saved as a file");
    }
    save->mode = lstat(save->path, &old) == 0 ? (int)(old.st_mode & 0777) : -1;
    if (save->path[0] == '\0' || (save->mode >= 0 && !S_ISREG(old.st_mode))) {
        return msy_fail(&call->error, MESHSYNC_E_INVALID,
                        "\"%.160s\" is not a regular file: choose another path", save->path);
    }
    read_init(&save->content, &save->reference);
    save->content.may_stream = !save_has(save, MESHSYNC_CONTENT_LINK);
    call->progress.total_bytes = save->reference.root.size;
    call->progress.total_count = 1;
    meshsync_status status =
        msy_content_temporary_path(call, save->path, save->temporary, sizeof save->temporary);
    status = status == MESHSYNC_OK ? save_directory(save, false) : status;
    for (uint32_t attempt = 0; status == MESHSYNC_OK; attempt++) {
        status = save_attempt(save);
        if (!save->is_missing) {
            break;
        }
        status = read_fetch(call, &save->content, (struct msy_cstore_range){0, 0}, attempt);
        save->streams = status == MESHSYNC_E_STORE_FULL && save->content.may_stream;
        status = save->streams ? MESHSYNC_OK : status;
    }
    return status == MESHSYNC_OK && !save_has(save, MESHSYNC_CONTENT_NO_SYNC)
               ? save_directory(save, true)
               : status;
}

static meshsync_status save_content(struct msy_content_call *call, const meshsync_value *value,
                                    const char *path)
{
    struct msy_thread_guard guard;
    struct save *save = (struct save *)msy_new(&call->space->node->alloc, sizeof *save);
    if (save == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    save->call = call;
    save->path = path;
    meshsync_status status = msy_content_decode(value, &save->reference, &call->error);
    msy_thread_guard_files(&guard);
    status = status == MESHSYNC_OK ? save_run(save) : status;
    msy_thread_unguard(&guard);
    read_touch(call, &save->content);
    msy_cstore_reader_free(save->content.reader);
    msy_files_release(save->content.common.own);
    msy_free(&call->space->node->alloc, save, sizeof *save);
    return status;
}

meshsync_status meshsync_content_save(meshsync_space *space, const meshsync_value *value,
                                      const char *path, const meshsync_content_options *options,
                                      meshsync_error *error)
{
    struct msy_content_call call;
    meshsync_status status =
        msy_content_call_begin(&call, space, options,
                               MESHSYNC_CONTENT_NO_METADATA | MESHSYNC_CONTENT_NO_SYNC |
                                   MESHSYNC_CONTENT_LINK | MESHSYNC_CONTENT_LOCAL);
    status = msy_content_given(&call, status, path, "path");
    status = status == MESHSYNC_OK ? save_content(&call, value, path) : status;
    return msy_content_call_end(&call, status, "saving the content", error);
}

/* ---- Where a content is ---- */

static meshsync_status info_look(struct msy_content_call *call, const struct msy_content_root *root,
                                 meshsync_content_info *info)
{
    struct msy_files_space *own = NULL;
    struct msy_cstore_info stored = {.is_complete = false};
    struct msy_buf path;
    msy_buf_init(&path, &call->space->node->alloc, sizeof info->path);
    meshsync_status status = msy_files_acquire(call->space, false, &own, &call->error);
    status = status == MESHSYNC_OK ? msy_cstore_recheck(own->store, root) : status;
    const bool is_damaged = own != NULL && status == MESHSYNC_E_STORE_CORRUPT;
    status =
        status == MESHSYNC_OK || is_damaged ? msy_cstore_info(own->store, root, &stored) : status;
    info->local_bytes = stored.local_bytes;
    /* Only the node's owner can record the damage. */
    info->complete = stored.is_complete && !(is_damaged && stored.is_stored) ? 1 : 0;
    status = status == MESHSYNC_OK && is_damaged ? MESHSYNC_E_NOT_FOUND : status;
    status = status == MESHSYNC_OK ? msy_cstore_path(own->store, root, &path) : status;
    if (status == MESHSYNC_OK) {
        memcpy(info->path, path.data, path.len);
    }
    msy_buf_fini(&path);
    msy_files_release(own);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status info_local(struct msy_content_call *call,
                                  const struct msy_content_root *root, meshsync_content_info *info)
{
    info->size = sizeof *info;
    info->bytes = info->local_bytes = root->size;
    info->complete = 1;
    meshsync_status status =
        root->size > MSY_CONTENT_INLINE_BYTES_MAX ? info_look(call, root, info) : MESHSYNC_OK;
    if (status == MESHSYNC_OK && info->complete == 0 && call->space->node->client != NULL &&
        (status = msy_content_call_refresh(call)) == MESHSYNC_OK) {
        status = info_look(call, root, info);
    }
    return status;
}

static meshsync_status info_holders(struct msy_content_call *call,
                                    const struct msy_content_root *root,
                                    meshsync_content_info *info)
{
    uint8_t encoded[MSY_ROOT_BYTES];
    struct msy_files_request request = {.op = MSY_FILES_HOLDERS,
                                        .data = msy_root_write(root, encoded)};
    struct msy_transfer_holders holders = {.count = 0};
    meshsync_status status = msy_node_may_wait(call->space->node, true, &call->error);
    status = status == MESHSYNC_OK
                 ? msy_content_call_await(call, &request, &holders, sizeof holders)
                 : status;
    info->holders_count = (uint32_t)msy_files_min(holders.count, MESHSYNC_CONTENT_HOLDERS_MAX);
    for (uint32_t i = 0; i < info->holders_count; i++) {
        memcpy(info->holders[i].device, holders.devices[i], MESHSYNC_NODE_ID_BYTES);
        info->holders[i].holding =
            i < holders.retaining ? MESHSYNC_HOLDING_RETAINED : MESHSYNC_HOLDING_CACHED;
    }
    return msy_files_ended(status);
}

meshsync_status meshsync_content_get_info(meshsync_space *space, const meshsync_value *value,
                                          const meshsync_content_options *options,
                                          meshsync_content_info *info, meshsync_error *error)
{
    struct msy_reference reference = {.kind = MSY_CONTENT_BYTES};
    struct msy_content_call call;
    meshsync_status status =
        msy_content_call_begin(&call, space, options, MESHSYNC_CONTENT_HOLDERS);
    status = msy_content_given(&call, status, info, "info");
    status = status == MESHSYNC_OK ? msy_content_decode(value, &reference, &call.error) : status;
    meshsync_content_info *full =
        (meshsync_content_info *)msy_content_call_scratch(&call, sizeof *full, &status);
    status = status == MESHSYNC_OK ? info_local(&call, &reference.root, full) : status;
    if (status == MESHSYNC_OK && call.options.flags != 0 && !msy_reference_is_inline(&reference)) {
        status = info_holders(&call, &reference.root, full);
    }
    status = status == MESHSYNC_OK
                 ? msy_check_write_sized(info, full, sizeof *full, "info", &call.error)
                 : status;
    return msy_content_call_end(&call, status, "looking up the content", error);
}

/* Returns E_BUSY if the content is not complete. */
static meshsync_status ready_try(struct msy_content_call *call, const meshsync_value *value,
                                 meshsync_reference *out)
{
    struct msy_reference reference;
    meshsync_status status = msy_content_decode(value, &reference, &call->error);
    meshsync_content_info *info =
        (meshsync_content_info *)msy_content_call_scratch(call, sizeof *info, &status);
    status = status == MESHSYNC_OK ? info_local(call, &reference.root, info) : status;
    reference.path = msy_bytes(NULL, 0); /* It would not fit, and the caller knows it. */
    return status != MESHSYNC_OK ? status
           : info->complete != 0 ? msy_content_encode(call, &reference, out)
                                 : MESHSYNC_E_BUSY;
}

static meshsync_status ready_earlier(struct msy_content_call *call, const char *collection,
                                     const meshsync_path *path, meshsync_reference *out)
{
    meshsync_history_change change = {.size = sizeof change};
    meshsync_history *history = NULL;
    uint8_t encoded[MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes key;
    meshsync_status status = msy_check_path(path, encoded, &key, &call->error);
    status = status == MESHSYNC_OK ? meshsync_history_open((meshsync_space *)call->space->handle,
                                                           collection, path, &history, &call->error)
                                   : status;
    for (status = status == MESHSYNC_OK ? MESHSYNC_E_BUSY : status;
         status == MESHSYNC_E_BUSY && history != NULL;) {
        status = meshsync_history_next(history, &change, &call->error);
        status = status == MESHSYNC_OK ? MESHSYNC_E_BUSY : status;
        /* The last op on the path decides, because a clear of an ancestor precedes it. */
        for (size_t i = change.ops_count;
             status == MESHSYNC_E_BUSY && change.excluded == 0 && i-- > 0;) {
            const meshsync_history_op *op = &change.ops[i];
            if (op->key.len <= key.len) {
                status = op->value.type == MESHSYNC_VALUE_CONTENT ? ready_try(call, &op->value, out)
                                                                  : MESHSYNC_E_END;
                break;
            }
        }
    }
    meshsync_history_close(history);
    return status != MESHSYNC_E_END ? status
                                    : msy_fail(&call->error, MESHSYNC_E_NOT_FOUND,
                                               "no version of the file is completely here yet");
}

meshsync_status meshsync_content_ready(meshsync_space *space, const char *collection,
                                       const meshsync_path *path, meshsync_reference *reference,
                                       meshsync_error *error)
{
    meshsync_snapshot *snapshot = NULL;
    struct msy_content_call call;
    meshsync_entry entry;
    meshsync_status status = msy_content_call_begin(&call, space, NULL, 0);
    status = msy_content_given(&call, status, reference, "reference");
    status = status == MESHSYNC_OK ? meshsync_snapshot_open(space, &snapshot, &call.error) : status;
    status = status == MESHSYNC_OK ? meshsync_get(snapshot, collection, path, &entry, &call.error)
                                   : status;
    status = status == MESHSYNC_OK ? ready_try(&call, &entry.value, reference) : status;
    meshsync_snapshot_close(snapshot);
    status = status == MESHSYNC_E_BUSY ? ready_earlier(&call, collection, path, reference) : status;
    return msy_content_call_end(&call, status, "looking up the content", error);
}

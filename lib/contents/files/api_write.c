/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions that add contents. */
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <meshsync/spool.h>

#include "files/api_call.h"
#include "files/bulk.h"
#include "files/holders.h"
#include "files/spaces.h"
#include "files/worker.h"
#include "fs/fs.h"

/* A writer collects a small content in memory. Beyond that, the owner writes to the store. A client
 * writes to a nameless file instead, so that the owner keeps no state for it. */
struct meshsync_content_writer {
    struct msy_content_handle common; /* Must be the first member. */
    struct msy_reference reference;
    struct msy_buf buffer;
    struct msy_cstore_writer *direct;
    struct msy_files_request limits; /* These two are valid during one call. */
    struct msy_handover_wait wait;
    int spool_fd;
    struct msy_cstore_spool spool; /* Has a size once an encrypted node has written to it. */
    uint64_t size;
    meshsync_status failure;
};

static meshsync_status write_prepare(struct msy_content_call *call, struct msy_reference *reference)
{
    struct msy_reference base;
    meshsync_status status = msy_node_may_write(call->space->node, &call->error);
    if (status == MESHSYNC_OK && call->options.base != NULL) {
        status = msy_content_decode(call->options.base, &base, &call->error);
        reference->has_base = !msy_reference_is_inline(&base);
        memcpy(reference->base, base.root.id, sizeof reference->base);
    }
    return status;
}

static meshsync_status write_refer(struct msy_content_call *call,
                                   const struct msy_cstore_added *added,
                                   struct msy_reference reference, meshsync_reference *out)
{
    reference.root = added->root;
    if (msy_reference_is_inline(&reference)) {
        reference.data = msy_bytes(added->data, (size_t)added->root.size);
        reference.has_base = false;
    }
    call->progress.total_bytes = added->root.size;
    return msy_content_encode(call, &reference, out);
}

static void write_set_limits(struct msy_content_call *call, struct msy_files_request *request)
{
    request->progress = msy_content_call_work(call);
    request->number = call->options.timeout_ms;
    request->wait_ms = msy_content_stall_ms(&call->options);
}

static meshsync_status write_request(struct msy_content_call *call,
                                     struct msy_files_request request,
                                     struct msy_cstore_added *added)
{
    struct msy_files_added result = {.opening = 0};
    struct msy_files_space *own = NULL;
    uint64_t none = 0;
    request.flags = (call->options.flags & MESHSYNC_CONTENT_NO_SYNC) != 0 ? 0 : MSY_FILES_DURABLE;
    write_set_limits(call, &request);
    meshsync_status status =
        msy_requests_call(call->space, &request, &result, sizeof result, &call->error);
    *added = result.content;
    if (status == MESHSYNC_OK && request.flags == 0 && call->space->node->client != NULL &&
        (status = msy_files_acquire(call->space, false, &own, &call->error)) == MESHSYNC_OK) {
        (void)atomic_compare_exchange_strong(&own->opening, &none, result.opening);
        msy_files_release(own);
    }
    return status;
}

static meshsync_status write_add(struct msy_content_call *call, int fd, const char *path,
                                 meshsync_reference *out)
{
    struct msy_reference reference = {.kind = MSY_CONTENT_FILE};
    struct msy_cstore_added added = {.root = {.size = 0}};
    struct stat file;
    if (fd < 0 || msy_fs_stat(fd, &file) != 0) {
        return msy_files_fail_errno(&call->error, "open", path);
    }
    if (!S_ISREG(file.st_mode)) {
        return msy_fail(&call->error, MESHSYNC_E_INVALID, "%.160s is not a regular file", path);
    }
    call->progress.total_bytes = (uint64_t)file.st_size;
    call->progress.total_count = 1;
    meshsync_status status = write_prepare(call, &reference);
    if (status == MESHSYNC_OK) {
        status = write_request(call, (struct msy_files_request){.op = MSY_FILES_ADD_FILE, .fd = fd},
                               &added);
    }
    reference.has_mode = reference.has_mtime =
        (call->options.flags & MESHSYNC_CONTENT_NO_METADATA) == 0;
    reference.mode = file.st_mode & 0777;
    reference.mtime_ns = added.stamp.mtime_ns;
    return status == MESHSYNC_OK ? write_refer(call, &added, reference, out) : status;
}

meshsync_status meshsync_content_add(meshsync_space *space, const char *path,
                                     const meshsync_content_options *options,
                                     meshsync_reference *reference, meshsync_error *error)
{
    struct msy_content_call call;
    meshsync_status status = msy_content_call_begin(
        &call, space, options,
        MSY_CONTENT_ALLOW_BASE | MESHSYNC_CONTENT_NO_METADATA | MESHSYNC_CONTENT_NO_SYNC);
    status = msy_content_given(&call, status, path, "path");
    status = msy_content_given(&call, status, reference, "reference");
    if (status == MESHSYNC_OK) {
        const int fd = msy_fs_open_user(AT_FDCWD, path, O_RDONLY);
        status = write_add(&call, fd, path, reference);
        msy_fs_close(fd);
    }
    return msy_content_call_end(&call, status, "adding the file", error);
}

meshsync_status msy_bulk_hash(struct msy_alloc *alloc, int fd,
                              const struct msy_cstore_progress *progress,
                              struct msy_cstore_added *added, meshsync_error *error)
{
    return msy_cstore_hash_file(alloc, fd, progress, added, error);
}

meshsync_status msy_bulk_add(meshsync_space *space, int fd, const meshsync_content_options *options,
                             struct msy_cstore_added *added, meshsync_error *error)
{
    const struct msy_files_request request = {.op = MSY_FILES_ADD_FILE, .fd = fd};
    struct msy_content_call call;
    meshsync_status status =
        msy_content_call_begin(&call, space, options, MESHSYNC_CONTENT_NO_SYNC);
    call.options.flags |= MESHSYNC_CONTENT_NO_SYNC;
    status = status == MESHSYNC_OK ? write_request(&call, request, added) : status;
    call.progress.total_bytes = status == MESHSYNC_OK ? added->root.size : 0;
    return msy_content_call_end(&call, status, "adding the file", error);
}

meshsync_status msy_bulk_add_cached(meshsync_space *space, int fd,
                                    const meshsync_content_options *options, meshsync_error *error)
{
    struct msy_files_request request = {
        .op = MSY_FILES_ADD_FILE, .flags = MSY_FILES_AS_CACHE, .fd = fd};
    struct msy_files_added added;
    struct msy_content_call call;
    meshsync_status status = msy_content_call_begin(&call, space, options, 0);
    if (status == MESHSYNC_OK) {
        write_set_limits(&call, &request);
        status = msy_requests_call(call.space, &request, &added, sizeof added, &call.error);
    }
    return msy_content_call_end(&call, status, "caching the file", error);
}

meshsync_status msy_bulk_info(meshsync_space *space, const struct msy_content_root *root,
                              struct msy_cstore_info *info, meshsync_error *error)
{
    struct msy_files_space *own = NULL;
    struct msy_content_call call;
    *info = (struct msy_cstore_info){.root = *root};
    meshsync_status status = msy_content_call_begin(&call, space, NULL, 0);
    status =
        status == MESHSYNC_OK ? msy_files_acquire(call.space, false, &own, &call.error) : status;
    status = status == MESHSYNC_OK ? msy_cstore_info(own->store, root, info) : status;
    msy_files_release(own);
    return msy_content_call_end(&call, status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status,
                                "looking up the file", error);
}

meshsync_status msy_bulk_is_kept(meshsync_space *space, const struct msy_content_root *root,
                                 bool *is_kept, meshsync_error *error)
{
    struct msy_cstore_info info;
    const meshsync_status status = msy_bulk_info(space, root, &info, error);
    *is_kept = root->size <= MSY_CONTENT_INLINE_BYTES_MAX ||
               (info.is_secured &&
                (info.flags & (MSY_CSTORE_KEEP | MSY_CSTORE_EXPENDABLE)) == MSY_CSTORE_KEEP);
    return status;
}

/* A new owner cannot vouch for what a client gave to its predecessor. */
static meshsync_status write_sync(struct msy_content_call *call)
{
    struct msy_files_request request = {.op = MSY_FILES_FLUSH,
                                        .progress = msy_content_call_work(call)};
    struct msy_files_space *own = NULL;
    if (call->space->node->client != NULL &&
        msy_files_acquire(call->space, false, &own, NULL) == MESHSYNC_OK) {
        request.number = atomic_exchange(&own->opening, 0);
    }
    const meshsync_status status = msy_requests_call(call->space, &request, NULL, 0, &call->error);
    if (own != NULL && request.number != 0 && status != MESHSYNC_OK && status != MESHSYNC_E_STATE) {
        atomic_store(&own->opening, request.number);
    }
    msy_files_release(own);
    return msy_files_ended(status);
}

meshsync_status meshsync_content_sync(meshsync_space *space, meshsync_error *error)
{
    struct msy_content_call call;
    meshsync_status status = msy_content_call_begin(&call, space, NULL, 0);
    status = status == MESHSYNC_OK ? write_sync(&call) : status;
    return msy_content_call_end(&call, status, "syncing the files", error);
}

/* ---- Writers ---- */

static void writer_release(struct msy_owned *owned)
{
    meshsync_content_writer *writer = (meshsync_content_writer *)(void *)owned;
    msy_cstore_writer_free(writer->direct);
    msy_buf_fini(&writer->buffer);
    if (writer->spool_fd >= 0) {
        (void)close(writer->spool_fd);
    }
    msy_wipe(&writer->spool, sizeof writer->spool);
    msy_content_handle_free(&writer->common, sizeof *writer);
}

meshsync_status meshsync_content_create(meshsync_space *space,
                                        const meshsync_content_options *options,
                                        meshsync_content_writer **writer, meshsync_error *error)
{
    struct msy_reference reference = {.kind = MSY_CONTENT_BYTES};
    struct msy_content_call call;
    if (writer == NULL) {
        return msy_check_given(writer, "writer", error);
    }
    *writer = NULL;
    meshsync_status status = msy_content_call_begin(
        &call, space, options, MSY_CONTENT_ALLOW_BASE | MESHSYNC_CONTENT_NO_SYNC);
    status = status == MESHSYNC_OK ? write_prepare(&call, &reference) : status;
    if (status == MESHSYNC_OK) {
        meshsync_content_writer *made = (meshsync_content_writer *)msy_content_handle_new(
            &call, MSY_HANDLE_CONTENT_WRITER, sizeof *made, writer_release);
        if (made != NULL) {
            made->reference = reference;
            made->spool_fd = -1;
            msy_buf_init(&made->buffer, &call.space->node->alloc, MSY_CSTORE_PACKED_BYTES_MAX);
            *writer = (meshsync_content_writer *)made->common.handle;
        }
        status = made != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    }
    return msy_content_call_end(&call, status, "creating the content", error);
}

static meshsync_status writer_start(struct msy_content_call *call, meshsync_content_writer *writer)
{
    const meshsync_node *node = call->space->node;
    char beside[MSY_FILES_PATH_BYTES_MAX];
    char path[MSY_FILES_PATH_BYTES_MAX];
    if (node->client == NULL) {
        const meshsync_status status =
            msy_files_acquire(call->space, true, &writer->common.own, &call->error);
        return status == MESHSYNC_OK
                   ? msy_cstore_writer_new(writer->common.own->store, &writer->direct)
                   : status;
    }
    /* The file belongs on the disk of the contents, if they have a directory yet. */
    const char *contents = (const char *)node->files->path.data;
    msy_files_path(call->space, "", beside);
    const meshsync_status status = msy_content_temporary_path(
        call, access(contents, F_OK) == 0 ? beside : contents, path, sizeof path);
    if (status != MESHSYNC_OK) {
        return status;
    }
    writer->spool_fd = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    return writer->spool_fd >= 0 && unlink(path) == 0
               ? MESHSYNC_OK
               : msy_files_fail_errno(&call->error, "create", path);
}

static meshsync_status writer_spool(struct msy_content_call *call, meshsync_content_writer *writer,
                                    meshsync_bytes bytes)
{
    struct msy_cstore_spool *spool = &writer->spool;
    if (msy_node_store_key(call->space->node) == NULL) {
        return msy_content_write_all(writer->spool_fd, bytes, &call->error);
    }
    if (spool->size == 0) {
        const struct msy_entropy entropy = msy_crypto_entropy();
        entropy.fill(entropy.user, spool->key, sizeof spool->key);
    }
    spool->size += bytes.len;
    return meshsync_spool_write(writer->spool_fd, msy_bytes(spool->key, sizeof spool->key),
                                writer->size, bytes, &call->error);
}

static meshsync_status writer_pass_on(struct msy_content_call *call,
                                      meshsync_content_writer *writer, meshsync_bytes bytes)
{
    struct msy_thread_guard guard;
    msy_thread_guard_files(&guard);
    meshsync_status status =
        writer->direct == NULL && writer->spool_fd < 0 ? writer_start(call, writer) : MESHSYNC_OK;
    if (writer->direct != NULL) { /* A stream cannot be repeated if it finds the store full. */
        write_set_limits(call, &writer->limits);
        writer->wait =
            (struct msy_handover_wait){.own = writer->common.own, .request = &writer->limits};
        msy_cstore_writer_on_full(writer->direct, msy_holders_await_room, &writer->wait);
    }
    for (size_t at = 0; status == MESHSYNC_OK && at < bytes.len; at += MSY_CONTENT_SLICE_BYTES) {
        const meshsync_bytes slice = {
            bytes.data + at, (size_t)msy_files_min(bytes.len - at, MSY_CONTENT_SLICE_BYTES)};
        status = writer->direct != NULL
                     ? msy_cstore_writer_append(writer->direct, slice, &call->error)
                     : writer_spool(call, writer, slice);
        writer->size += slice.len;
        call->progress.done_bytes = writer->size;
        status = status == MESHSYNC_OK ? msy_content_call_tick(call) : status;
    }
    msy_thread_unguard(&guard);
    return status;
}

static meshsync_status writer_append(struct msy_content_call *call, meshsync_content_writer *writer,
                                     meshsync_bytes bytes)
{
    struct msy_buf *buffer = &writer->buffer;
    const bool is_large = bytes.len >= MSY_CHUNK_BYTES_MIN;
    if (bytes.len <= buffer->max - buffer->len && (writer->size == 0 || !is_large)) {
        return msy_buf_append(buffer, bytes.data, bytes.len);
    }
    const meshsync_status status = writer_pass_on(call, writer, msy_buf_bytes(buffer));
    msy_buf_reset(buffer);
    return status == MESHSYNC_OK ? writer_pass_on(call, writer, bytes) : status;
}

static meshsync_status writer_check(struct msy_content_call *call,
                                    const meshsync_content_writer *writer)
{
    return writer->failure == MESHSYNC_OK
               ? MESHSYNC_OK
               : msy_fail(&call->error, MESHSYNC_E_STATE,
                          "an earlier write failed (%s): write the content again",
                          meshsync_strerror(writer->failure));
}

meshsync_status meshsync_content_write(meshsync_content_writer *writer, meshsync_bytes bytes,
                                       meshsync_error *error)
{
    struct msy_content_call call;
    meshsync_status status = MESHSYNC_OK;
    writer = (meshsync_content_writer *)msy_content_handle_use(&call, writer,
                                                               MSY_HANDLE_CONTENT_WRITER, &status);
    if (writer != NULL) {
        status = status == MESHSYNC_OK ? writer_check(&call, writer) : status;
        status = status == MESHSYNC_OK ? msy_check_bytes(bytes, "bytes", &call.error) : status;
        status = status == MESHSYNC_OK ? writer_append(&call, writer, bytes) : status;
        writer->failure = writer->failure != MESHSYNC_OK ? writer->failure : status;
        msy_exclusive_release(&writer->common.exclusive);
    }
    call.options.progress = NULL; /* The content is not finished. */
    return msy_content_call_end(&call, status, "writing the content", error);
}

static meshsync_status writer_store(struct msy_content_call *call, meshsync_content_writer *writer,
                                    struct msy_cstore_added *added)
{
    const meshsync_bytes rest = msy_buf_bytes(&writer->buffer);
    struct msy_thread_guard guard;
    call->progress.total_bytes = writer->size + rest.len;
    call->progress.total_count = 1;
    if (writer->size == 0) {
        return write_request(
            call, (struct msy_files_request){.op = MSY_FILES_ADD_BYTES, .data = rest}, added);
    }
    meshsync_status status = writer_pass_on(call, writer, rest);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (writer->direct == NULL) {
        const struct msy_files_request request = {
            .op = MSY_FILES_ADD_FILE,
            .fd = writer->spool_fd,
            .data = msy_bytes(&writer->spool, writer->spool.size > 0 ? sizeof writer->spool : 0)};
        return write_request(call, request, added);
    }
    msy_thread_guard_files(&guard);
    status = msy_cstore_writer_finish(writer->direct, added, &call->error);
    if (status == MESHSYNC_OK) {
        msy_files_gained(call->space, &added->root);
    }
    msy_thread_unguard(&guard);
    return status == MESHSYNC_OK && (call->options.flags & MESHSYNC_CONTENT_NO_SYNC) == 0
               ? msy_content_call_flush(call)
               : status;
}

meshsync_status meshsync_content_finish(meshsync_content_writer *writer,
                                        meshsync_reference *reference, meshsync_error *error)
{
    struct msy_cstore_added added = {.root = {.size = 0}};
    struct msy_content_call call;
    meshsync_status status = MESHSYNC_OK;
    writer = (meshsync_content_writer *)msy_content_handle_use(&call, writer,
                                                               MSY_HANDLE_CONTENT_WRITER, &status);
    if (writer != NULL) {
        status = msy_content_given(&call, status, reference, "reference");
        status = status == MESHSYNC_OK ? writer_check(&call, writer) : status;
        status = status == MESHSYNC_OK ? writer_store(&call, writer, &added) : status;
        status = status == MESHSYNC_OK ? write_refer(&call, &added, writer->reference, reference)
                                       : status;
        msy_content_handle_close(&writer->common);
    }
    return msy_content_call_end(&call, status, "storing the content", error);
}

void meshsync_content_discard(meshsync_content_writer *writer)
{
    struct msy_content_call call;
    meshsync_status status = MESHSYNC_OK;
    writer = (meshsync_content_writer *)msy_content_handle_use(&call, writer,
                                                               MSY_HANDLE_CONTENT_WRITER, &status);
    if (writer != NULL) {
        msy_content_handle_close(&writer->common);
    }
    (void)msy_content_call_end(&call, MESHSYNC_E_CANCELLED, "discarding", NULL);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Stages many files. Each comes from the first source that has it: an earlier attempt, a local
 * file, the store, the storage, or peers. A window of fetches from peers stays open, and the owner
 * renames each finished file into the staging directory, so that it is hashed and written once. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "files/api_call.h"
#include "files/api_read.h"
#include "files/bulk.h"
#include "files/pack_hooks.h"
#include "files/spaces.h"
#include "files/worker.h"
#include "fs/fs.h"
#include "fs/sync_all.h"
#include "node/courier_hooks.h"

enum {
    BULK_WINDOW_FILES = MSY_FILES_SLICE_ITEMS,
    BULK_WINDOW_BYTES = 256 << 20, /* Far more than a link has in flight. */
    BULK_COPY_BYTES = 256 << 10,
    BULK_STORAGE_FILES = 1 << 16,
    BULK_PARTIAL_BYTES = 16 << 20, /* A larger download from the storage can be resumed. */
    BULK_RESUMED_MAX = 64,         /* Each takes a file descriptor. */
    BULK_FEW_FILES = 32,           /* More cost less as one sync of the file system. */
    BULK_PROBES_MAX = 32, /* Crafted ids then cost a second fetch, and no quadratic time. */
    BULK_LOSSES_MAX = 4   /* A content that is evicted this often before it is taken is streamed. */
};
#define BULK_PROBE_NAME ".probe"

struct bulk_wanted {
    struct msy_content_root root, base; /* The size of the base is 0 if there is none. */
    uint64_t index;
    uint32_t losses;
    bool is_resumed; /* Some bytes have been on the disk for an unknown time. */
};

/* An entry of the hash table that finds the first file with a content. */
struct bulk_first {
    uint32_t tag, number; /* `number` is 1 more than the index, or 0. */
};

struct bulk {
    struct msy_content_call call; /* Must be the first member. */
    struct msy_bulk_fetch *given;
    struct msy_alloc *alloc;
    struct msy_files_space *own; /* NULL while the space has no store. */
    struct msy_bulk_file file;   /* The current one. */
    struct bulk_first *firsts;
    size_t firsts_count;
    struct bulk_wanted *window;
    uint32_t count;
    uint64_t window_bytes, staged_bytes;
    struct msy_buf request, discards;
    struct msy_packs *packs;
    struct msy_buf wants; /* Those for the storage, tagged with their indexes. */
    uint32_t resumed_count;
    uint8_t *is_staged;   /* For each file, or NULL without a storage. */
    bool has_failed_here; /* As opposed to in the storage. */
    uint32_t mode;        /* Of a new executable file. */
    bool may_move, has_duplicates;
};

static meshsync_status bulk_select(struct bulk *bulk, uint64_t index)
{
    memset(&bulk->file, 0, sizeof bulk->file);
    bulk->given->failed_index = index;
    return bulk->given->get(bulk->given->user, index, &bulk->file);
}

static bool bulk_is_inline(const struct bulk *bulk)
{
    return bulk->file.root.size <= MSY_CONTENT_INLINE_BYTES_MAX;
}

static uint32_t bulk_mode(const struct bulk *bulk)
{
    return bulk->mode & (bulk->file.is_executable ? 0777u : 0666u);
}

static meshsync_status bulk_fail_write(struct bulk *bulk)
{
    return msy_files_fail_errno(&bulk->call.error, "write", "the file");
}

static meshsync_status bulk_report(void *user, uint64_t done_bytes, uint64_t total_bytes)
{
    struct bulk *bulk = user;
    uint64_t *done = &bulk->call.progress.done_bytes;
    (void)total_bytes;
    *done = bulk->staged_bytes + done_bytes > *done ? bulk->staged_bytes + done_bytes : *done;
    return msy_content_call_tick(&bulk->call);
}

/* For work that stages no bytes. */
static meshsync_status bulk_tick(void *user, uint64_t done_bytes, uint64_t total_bytes)
{
    (void)done_bytes;
    return bulk_report(user, 0, total_bytes);
}

static meshsync_status bulk_count_staged(struct bulk *bulk, uint64_t bytes)
{
    bulk->staged_bytes += bytes;
    bulk->call.progress.done_count += 1;
    bulk->call.progress.stall = MESHSYNC_STALL_NONE;
    bulk->call.advanced_ms = msy_node_mono_ms(bulk->call.space->node);
    return bulk_report(bulk, 0, 0);
}

/* Returns the index of the first file that probably has the content of the current one. */
static uint64_t bulk_first_of(struct bulk *bulk, uint64_t index)
{
    const uint8_t *id = bulk->file.root.id;
    for (uint32_t i = 0; i < BULK_PROBES_MAX && !bulk_is_inline(bulk) && index < UINT32_MAX; i++) {
        struct bulk_first *first = &bulk->firsts[(msy_get_be64(id) / 2 + i) % bulk->firsts_count];
        if (first->number == 0) {
            *first = (struct bulk_first){msy_get_be32(id + 8), (uint32_t)index + 1};
        }
        if (first->tag == msy_get_be32(id + 8)) {
            return first->number - 1;
        }
    }
    return index;
}

/* ---- Requests ---- */

static meshsync_status bulk_attach(struct bulk *bulk)
{
    const meshsync_status status =
        bulk->own != NULL
            ? MESHSYNC_OK
            : msy_files_acquire(bulk->call.space, false, &bulk->own, &bulk->call.error);
    if (status == MESHSYNC_E_NOT_FOUND) {
        msy_error_clear(&bulk->call.error);
        return MESHSYNC_OK;
    }
    return status;
}

static meshsync_status bulk_put_root(struct msy_buf *out, const struct msy_content_root *root)
{
    uint8_t encoded[MSY_ROOT_BYTES];
    return msy_buf_append(out, msy_root_write(root, encoded).data, sizeof encoded);
}

/* Appends the current file to the data of a TAKE request. */
static meshsync_status bulk_put_take(const struct bulk *bulk, const char *name, struct msy_buf *out)
{
    const size_t start = msy_buf_begin(out);
    (void)bulk_put_root(out, &bulk->file.root);
    (void)msy_buf_append_varint(out, bulk_mode(bulk));
    (void)msy_buf_append(out, name, strlen(name) + 1);
    return msy_buf_end(out, start);
}

/* Frees the cached contents that were copied. A failure leaves them to eviction. */
static void bulk_discard(struct bulk *bulk, uint64_t flags)
{
    const struct msy_files_request request = {.op = MSY_FILES_TAKE,
                                              .flags = flags,
                                              .fd = bulk->given->dir_fd,
                                              .data = msy_buf_bytes(&bulk->discards)};
    if ((flags != 0 || request.data.len > 0) && msy_requests_have_owner(bulk->call.space->node)) {
        (void)msy_requests_call(bulk->call.space, &request, NULL, 0, NULL);
    }
    msy_buf_reset(&bulk->discards);
}

static bool bulk_has_base(const struct msy_bulk_file *file)
{
    return file->old_path != NULL && file->root.size > MSY_CHUNK_BYTES_MAX &&
           file->old_root.size > MSY_CHUNK_BYTES_MIN &&
           msy_root_compare(&file->root, &file->old_root) != 0;
}

/* Begins or ends the loan of the current file's old version. */
static meshsync_status bulk_lend(struct bulk *bulk, bool begins)
{
    const struct msy_bulk_file *file = &bulk->file;
    msy_buf_reset(&bulk->request);
    meshsync_status status = bulk_has_base(file) && msy_requests_have_owner(bulk->call.space->node)
                                 ? bulk_put_root(&bulk->request, &file->old_root)
                                 : MESHSYNC_E_NOT_FOUND;
    status = status == MESHSYNC_OK
                 ? msy_buf_append(&bulk->request, file->old_path, strlen(file->old_path) + 1)
                 : status;
    const struct msy_files_request request = {
        .op = MSY_FILES_LEND,
        .number = begins,
        .data = msy_buf_bytes(&bulk->request),
        .progress = {.report = begins ? bulk_tick : NULL, .user = bulk}};
    return status == MESHSYNC_OK ? msy_requests_call(bulk->call.space, &request, NULL, 0, NULL)
                                 : status;
}

/* Counts the current file as staged, and frees what this or an earlier attempt has used for it. */
static meshsync_status bulk_finish_file(struct bulk *bulk, bool may_be_cached)
{
    (void)bulk_lend(bulk, false); /* The store ignores a file once it has been replaced. */
    if (bulk->discards.len > (size_t)BULK_WINDOW_FILES * MSY_ROOT_BYTES) {
        bulk_discard(bulk, 0);
    }
    const meshsync_status status =
        may_be_cached ? bulk_put_take(bulk, "", &bulk->discards) : MESHSYNC_OK;
    return status == MESHSYNC_OK ? bulk_count_staged(bulk, bulk->file.root.size) : status;
}

/* ---- Local sources. Each stages the current file, or returns E_END if it lacks the bytes. ---- */

static meshsync_status bulk_create(struct bulk *bulk, const char *name, bool is_executable, int *fd)
{
    const int dir_fd = bulk->given->dir_fd;
    const int flags = O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC;
    *fd = openat(dir_fd, name, flags, is_executable ? 0777 : 0666);
    if (*fd < 0 && errno == EEXIST && unlinkat(dir_fd, name, 0) == 0) {
        *fd = openat(dir_fd, name, flags, is_executable ? 0777 : 0666);
    }
    return *fd >= 0 ? MESHSYNC_OK : bulk_fail_write(bulk);
}

static meshsync_status bulk_close(struct bulk *bulk, int fd, meshsync_status status)
{
    if (fd >= 0 && close(fd) != 0 && status == MESHSYNC_OK) {
        status = bulk_fail_write(bulk);
    }
    if (fd >= 0 && status != MESHSYNC_OK) { /* The disk may be full. */
        (void)unlinkat(bulk->given->dir_fd, bulk->file.name, 0);
    }
    return status;
}

static meshsync_status bulk_verify(struct bulk *bulk, int fd)
{
    const struct msy_cstore_progress progress = {.report = bulk_tick, .user = bulk};
    struct msy_cstore_added found;
    const meshsync_status status = msy_bulk_hash(bulk->alloc, fd, &progress, &found, NULL);
    return status == MESHSYNC_E_CANCELLED ||
                   (status == MESHSYNC_OK && msy_root_compare(&found.root, &bulk->file.root) == 0)
               ? status
               : MESHSYNC_E_END;
}

static meshsync_status bulk_keep_staged(struct bulk *bulk)
{
    struct stat found;
    const int fd = openat(bulk->given->dir_fd, bulk->file.name,
                          O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    const bool fits = fd >= 0 && fstat(fd, &found) == 0 && S_ISREG(found.st_mode) &&
                      found.st_nlink == 1 && (uint64_t)found.st_size == bulk->file.root.size;
    const meshsync_status status = fits ? bulk_verify(bulk, fd) : MESHSYNC_E_END;
    if (status == MESHSYNC_OK) {
        (void)fchmod(fd, bulk_mode(bulk)); /* Some file systems have no modes. */
    }
    msy_fs_close(fd);
    return status;
}

static meshsync_status bulk_copy_bytes(struct bulk *bulk, int from, int to)
{
    const uint64_t size = bulk->file.root.size;
    const size_t step = (size_t)msy_files_min(size, BULK_COPY_BYTES);
    meshsync_status status = ftruncate(to, (off_t)size) == 0 ? MESHSYNC_OK : bulk_fail_write(bulk);
    uint8_t *buffer = msy_content_call_scratch(&bulk->call, step, &status);
    for (uint64_t at = 0; status == MESHSYNC_OK && at < size; at += step) {
        size_t got = 0;
        if (msy_fs_read_at(from, buffer, step, at, &got) != 0 || got == 0) {
            return MESHSYNC_E_END;
        }
        const bool is_hole = buffer[0] == 0 && memcmp(buffer, buffer + 1, got - 1) == 0;
        status = is_hole || msy_fs_write_at(to, msy_bytes(buffer, got), at) == 0
                     ? bulk_report(bulk, at, size)
                     : bulk_fail_write(bulk);
    }
    return status;
}

static meshsync_status bulk_copy_file(struct bulk *bulk, const char *path)
{
    const struct msy_bulk_file *file = &bulk->file;
    const int from = msy_fs_open_user(bulk->given->dir_fd, path, O_RDONLY | O_NOFOLLOW);
    int fd = -1;
    meshsync_status status =
        from >= 0 ? bulk_create(bulk, file->name, file->is_executable, &fd) : MESHSYNC_E_END;
    if (status == MESHSYNC_OK && msy_fs_reflink(from, fd) != 0) {
        status = bulk_copy_bytes(bulk, from, fd);
    }
    msy_fs_close(from);
    return bulk_close(bulk, fd, status == MESHSYNC_OK ? bulk_verify(bulk, fd) : status);
}

/* With `streams`, this fetches missing bytes piece by piece, and so never returns E_END. */
static meshsync_status bulk_copy_content(struct bulk *bulk, bool streams)
{
    const struct msy_bulk_file *file = &bulk->file;
    struct msy_cstore_progress progress = msy_content_call_work(&bulk->call);
    meshsync_error *error = &bulk->call.error;
    int fd = -1;
    progress.report = bulk_report;
    meshsync_status status = bulk_create(bulk, file->name, file->is_executable, &fd);
    if (status == MESHSYNC_OK && bulk_is_inline(bulk)) {
        status = msy_content_write_all(fd, msy_bytes(file->data, (size_t)file->root.size), error);
    } else if (status == MESHSYNC_OK && (streams || bulk->own == NULL)) {
        status = msy_content_stream(&bulk->call, &file->root, fd);
    } else if (status == MESHSYNC_OK &&
               (status = msy_cstore_save(bulk->own->store, &file->root, fd, &progress, error)) ==
                   MESHSYNC_E_NOT_FOUND) {
        msy_error_clear(error);
        status = MESHSYNC_E_END;
    }
    return bulk_close(bulk, fd, status);
}

static meshsync_status bulk_stage_local(struct bulk *bulk, bool *is_resumed)
{
    const struct msy_bulk_file *file = &bulk->file;
    struct msy_cstore_info info = {.is_complete = bulk_is_inline(bulk)};
    meshsync_status status = MESHSYNC_E_END;
    if (!bulk_is_inline(bulk)) {
        status =
            bulk->own != NULL ? msy_cstore_info(bulk->own->store, &file->root, &info) : MESHSYNC_OK;
        status = status == MESHSYNC_OK ? bulk_keep_staged(bulk) : status;
    }
    const bool is_outbound = (info.flags & MSY_CSTORE_OUTBOUND) != 0;
    if (status == MESHSYNC_E_END && info.is_complete && !is_outbound) {
        status = bulk_copy_content(bulk, false);
    }
    if (status == MESHSYNC_E_END && file->old_path != NULL &&
        msy_root_compare(&file->root, &file->old_root) == 0) {
        status = bulk_copy_file(bulk, file->old_path);
    }
    const char *path = NULL;
    for (uint64_t cursor = 0;
         status == MESHSYNC_E_END && bulk->given->find != NULL &&
         (path = bulk->given->find(bulk->given->user, &file->root, &cursor)) != NULL;) {
        status = bulk_copy_file(bulk, path);
    }
    *is_resumed = info.present_bytes > 0;
    return status == MESHSYNC_OK ? bulk_finish_file(bulk, is_outbound) : status;
}

/* ---- The storage. Its bytes go straight into the staging directory. ---- */

/* A large file is named after its content until it is complete. */
static const char *bulk_partial_name(const struct bulk *bulk, char name[MSY_BULK_NAME_BYTES])
{
    name[0] = '.';
    msy_hex_encode(name + 1, bulk->file.root.id, MSY_CONTENT_ID_BYTES);
    return bulk->file.root.size > BULK_PARTIAL_BYTES ? name : bulk->file.name;
}

static meshsync_status bulk_write_chunks(struct bulk *bulk, const struct msy_pack_want *want,
                                         const struct msy_pack_chunks *chunks)
{
    char partial[MSY_BULK_NAME_BYTES];
    const char *name = bulk_partial_name(bulk, partial);
    const int dir_fd = bulk->given->dir_fd;
    const uint64_t len = chunks->range.end - chunks->range.first;
    meshsync_status status = MESHSYNC_OK;
    int fd = -1;
    if (want->done_bytes <= len && want->resumed_fd < 0) {
        status = bulk_create(bulk, name, bulk->file.is_executable, &fd);
    } else if ((fd = openat(dir_fd, name, O_WRONLY | O_NOFOLLOW | O_CLOEXEC)) < 0) {
        status = bulk_fail_write(bulk);
    }
    if (status == MESHSYNC_OK &&
        (chunks->data != NULL
             ? msy_fs_write_at(fd, msy_bytes(chunks->data, (size_t)len), chunks->range.first)
             : ftruncate(fd, (off_t)want->root.size)) != 0) {
        status = bulk_fail_write(bulk);
    }
    if (status == MESHSYNC_OK && name == partial && want->done_bytes == want->root.size) {
        (void)fchmod(fd, bulk_mode(bulk)); /* It may have been begun for another path. */
        status =
            renameat(dir_fd, name, dir_fd, bulk->file.name) == 0 ? status : bulk_fail_write(bulk);
    }
    bulk->staged_bytes += len;
    return bulk_close(bulk, fd, status);
}

static meshsync_status bulk_take_chunks(void *user, struct msy_pack_want *want,
                                        const struct msy_pack_chunks *chunks)
{
    struct bulk *bulk = user;
    meshsync_status status = bulk_select(bulk, want->tag);
    status = status == MESHSYNC_OK ? bulk_write_chunks(bulk, want, chunks) : status;
    if (status == MESHSYNC_OK && want->done_bytes == want->root.size) {
        bulk->is_staged[want->tag] = 1;
        status = bulk_count_staged(bulk, 0);
    }
    bulk->has_failed_here = status != MESHSYNC_OK;
    return status;
}

static bool bulk_has_other_source(struct bulk *bulk)
{
    meshsync_space_peer peer = {.size = sizeof peer};
    meshsync_space *handle = (meshsync_space *)bulk->call.space->handle;
    meshsync_status status = MESHSYNC_OK;
    meshsync_space_relay *relay = msy_content_call_scratch(&bulk->call, sizeof *relay, &status);
    if (relay != NULL) {
        relay->size = sizeof *relay;
    }
    return meshsync_space_peer_at(handle, 0, &peer, NULL) == MESHSYNC_OK ||
           (relay != NULL && msy_courier_hooks.describe(bulk->call.space, relay) == MESHSYNC_OK);
}

/* Empties the wants. Unless `status` is an error, it downloads them or leaves them to peers. */
static meshsync_status bulk_download(struct bulk *bulk, meshsync_status status)
{
    const struct msy_pack_read read = {
        (void *)bulk->wants.data, bulk->wants.len / sizeof *read.wants, bulk_take_chunks, bulk};
    const struct msy_cstore_progress progress = {.report = bulk_tick, .user = bulk};
    bulk->has_failed_here = status != MESHSYNC_OK;
    if (status == MESHSYNC_OK && read.count > 0 && bulk->given->packs != NULL) {
        status = msy_pack_hooks.read_for(bulk->given->packs, &read, &progress, &bulk->call.error);
    } else if (status == MESHSYNC_OK && read.count > 0) {
        status = bulk->packs == NULL ? msy_pack_hooks.open(bulk->call.space, &progress,
                                                           &bulk->packs, &bulk->call.error)
                                     : status;
        status = status == MESHSYNC_OK ? msy_pack_hooks.read(bulk->packs, &read) : status;
    }
    for (size_t i = read.count; i-- > 0;) {
        msy_fs_close(read.wants[i].resumed_fd);
        if (bulk->is_staged[read.wants[i].tag] == 0 && !bulk->has_failed_here) {
            bulk->given->failed_index = read.wants[i].tag;
            bulk->staged_bytes -= read.wants[i].done_bytes;
        }
    }
    msy_buf_reset(&bulk->wants);
    bulk->resumed_count = 0;
    if (status == MESHSYNC_OK || status == MESHSYNC_E_CANCELLED || bulk->has_failed_here ||
        bulk->given->packs != NULL || !bulk_has_other_source(bulk)) {
        return status;
    }
    msy_error_clear(&bulk->call.error);
    bulk->call.advanced_ms = msy_node_mono_ms(bulk->call.space->node);
    return MESHSYNC_OK;
}

static meshsync_status bulk_want(struct bulk *bulk, uint64_t index)
{
    struct msy_pack_want want = {bulk->file.root, {0, bulk->file.root.size}, 0, index, -1};
    char name[MSY_BULK_NAME_BYTES];
    const meshsync_status status = msy_buf_reserve(&bulk->wants, sizeof want);
    if (status == MESHSYNC_OK && bulk_partial_name(bulk, name) == name) {
        want.resumed_fd = openat(bulk->given->dir_fd, name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
        bulk->resumed_count += want.resumed_fd >= 0 ? 1 : 0;
    }
    return status == MESHSYNC_OK ? msy_buf_append(&bulk->wants, &want, sizeof want) : status;
}

static meshsync_status bulk_stage_from_storage(struct bulk *bulk)
{
    bool is_resumed = false;
    bulk->is_staged = msy_new(bulk->alloc, (size_t)bulk->given->count);
    meshsync_status status = bulk->is_staged != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    msy_buf_init(&bulk->wants, bulk->alloc, BULK_STORAGE_FILES * sizeof(struct msy_pack_want));
    for (uint64_t i = 0; i < bulk->given->count && status == MESHSYNC_OK; i++) {
        if ((status = bulk_select(bulk, i)) == MESHSYNC_OK && bulk_first_of(bulk, i) == i) {
            status = bulk_stage_local(bulk, &is_resumed);
            bulk->is_staged[i] = status == MESHSYNC_OK;
            status = status == MESHSYNC_E_END ? bulk_want(bulk, i) : status;
        }
        if (status != MESHSYNC_OK || i + 1 == bulk->given->count ||
            bulk->wants.len == bulk->wants.max || bulk->resumed_count == BULK_RESUMED_MAX) {
            status = bulk_download(bulk, status);
        }
    }
    msy_buf_fini(&bulk->wants);
    msy_pack_hooks.close(bulk->packs);
    return status;
}

/* ---- The window ---- */

/* Stages the current file if its bytes are here, and otherwise adds it to the window. */
static meshsync_status bulk_admit(struct bulk *bulk, uint64_t index)
{
    const struct msy_bulk_file *file = &bulk->file;
    bool is_resumed = false;
    meshsync_status status = bulk_stage_local(bulk, &is_resumed);
    if (status != MESHSYNC_E_END) {
        return status;
    }
    struct bulk_wanted *wanted = &bulk->window[bulk->count++];
    *wanted = (struct bulk_wanted){.root = file->root, .index = index, .is_resumed = is_resumed};
    bulk->window_bytes += file->root.size;
    status = bulk_lend(bulk, true);
    if (status == MESHSYNC_OK) {
        wanted->base = file->old_root;
        bulk->call.advanced_ms = msy_node_mono_ms(bulk->call.space->node);
    }
    return status == MESHSYNC_E_CANCELLED ? status : MESHSYNC_OK;
}

/* Returns in time to renew the leases of the window. */
static meshsync_status bulk_fill(struct bulk *bulk, uint64_t *next)
{
    const meshsync_node *node = bulk->call.space->node;
    const uint64_t until_ms = msy_node_mono_ms(node) + MSY_FILES_SLICE_MS;
    struct msy_cstore_totals totals = {.free_bytes = 0};
    meshsync_status status =
        bulk->own != NULL ? msy_cstore_totals(bulk->own->store, &totals) : MESHSYNC_OK;
    const uint64_t room = msy_files_min(BULK_WINDOW_BYTES, totals.free_bytes / 4);
    for (; status == MESHSYNC_OK && *next < bulk->given->count &&
           (bulk->count == 0 || (bulk->count < BULK_WINDOW_FILES && bulk->window_bytes < room &&
                                 msy_node_mono_ms(node) < until_ms));
         ++*next) {
        status = bulk_select(bulk, *next);
        if (status == MESHSYNC_OK && bulk_first_of(bulk, *next) != *next) {
            bulk->has_duplicates = true;
        } else if (status == MESHSYNC_OK &&
                   (bulk->is_staged == NULL || bulk->is_staged[*next] == 0)) {
            status = bulk_admit(bulk, *next);
        }
    }
    return status;
}

static meshsync_status bulk_gather(struct bulk *bulk, struct msy_files_state *state)
{
    meshsync_status status = MESHSYNC_OK;
    msy_buf_reset(&bulk->request);
    for (uint32_t i = 0; i < 2 * bulk->count && status == MESHSYNC_OK; i++) {
        status =
            bulk_put_root(&bulk->request, i < bulk->count ? &bulk->window[i].root
                                                          : &bulk->window[i - bulk->count].base);
    }
    struct msy_files_request request = {.op = MSY_FILES_GATHER,
                                        .data = msy_buf_bytes(&bulk->request)};
    status = status == MESHSYNC_OK
                 ? msy_content_call_await(&bulk->call, &request, state, sizeof *state)
                 : status;
    bulk->given->failed_index =
        status == MESHSYNC_OK || bulk->count == 1 ? bulk->window[0].index : bulk->given->count;
    return status == MESHSYNC_OK ? bulk_attach(bulk) : status;
}

/* Has the owner move the first files of the window. */
static meshsync_status bulk_move(struct bulk *bulk, uint32_t count, uint8_t *moved)
{
    meshsync_status status = MESHSYNC_OK;
    msy_buf_reset(&bulk->request);
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = bulk_select(bulk, bulk->window[i].index);
        status =
            status == MESHSYNC_OK ? bulk_put_take(bulk, bulk->file.name, &bulk->request) : status;
    }
    const struct msy_files_request request = {
        .op = MSY_FILES_TAKE, .fd = bulk->given->dir_fd, .data = msy_buf_bytes(&bulk->request)};
    return status == MESHSYNC_OK
               ? msy_requests_call(bulk->call.space, &request, moved, count, &bulk->call.error)
               : status;
}

/* Returns E_END if the content must be fetched again. */
static meshsync_status bulk_settle(struct bulk *bulk, struct bulk_wanted *wanted, bool was_moved)
{
    meshsync_status status = bulk_select(bulk, wanted->index);
    if (status == MESHSYNC_OK && !was_moved) {
        status = bulk_copy_content(bulk, wanted->losses++ >= BULK_LOSSES_MAX);
    } else if (status == MESHSYNC_OK && wanted->is_resumed) {
        wanted->is_resumed = false;
        status = bulk_keep_staged(bulk);
    }
    return status == MESHSYNC_OK ? bulk_finish_file(bulk, !was_moved) : status;
}

/* Stages the first files of the window, and removes them from it. */
static meshsync_status bulk_collect(struct bulk *bulk, uint32_t count)
{
    uint8_t moved[BULK_WINDOW_FILES] = {0};
    uint32_t kept = 0;
    meshsync_status status = bulk->may_move ? bulk_move(bulk, count, moved) : MESHSYNC_OK;
    if (status == MESHSYNC_OK && bulk->call.space->node->client != NULL &&
        memchr(moved, 0, count) != NULL) {
        status = msy_content_call_refresh(&bulk->call);
    }
    for (uint32_t i = 0; i < bulk->count; i++) {
        struct bulk_wanted *wanted = &bulk->window[i];
        if (i < count && status == MESHSYNC_OK &&
            (status = bulk_settle(bulk, wanted, moved[i] != 0)) == MESHSYNC_OK) {
            bulk->window_bytes -= wanted->root.size;
        } else {
            bulk->window[kept++] = *wanted;
        }
        status = msy_files_ended(status);
    }
    bulk->count = kept;
    bulk_discard(bulk, 0);
    return status;
}

static meshsync_status bulk_advance(struct bulk *bulk)
{
    struct msy_files_state state = {.done_count = 0};
    meshsync_status status = bulk_gather(bulk, &state);
    bulk->call.progress.sources = state.sources;
    status = status == MESHSYNC_OK ? bulk_report(bulk, state.done_bytes, 0) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    /* Streaming gets around the budget. On a full disk, it would only drop the fetched chunks. */
    struct msy_cstore_totals totals;
    if (state.done_count == 0 && state.stall == MESHSYNC_STALL_NO_SPACE && bulk->own != NULL &&
        msy_cstore_totals(bulk->own->store, &totals) == MESHSYNC_OK &&
        totals.spare_bytes + totals.cached_bytes >
            bulk->window[0].root.size + MSY_CSTORE_PACKED_BYTES_MAX) {
        bulk->window[0].losses = BULK_LOSSES_MAX;
        state.done_count = 1;
    }
    return state.done_count > 0
               ? bulk_collect(bulk, (uint32_t)msy_files_min(state.done_count, bulk->count))
               : msy_content_call_waited(&bulk->call, &state);
}

/* ---- The whole call ---- */

static meshsync_status bulk_copy_duplicate(struct bulk *bulk, uint64_t index)
{
    char name[MSY_BULK_NAME_BYTES];
    meshsync_status status = bulk_select(bulk, index);
    const uint64_t first = status == MESHSYNC_OK ? bulk_first_of(bulk, index) : index;
    if (first == index) {
        return status;
    }
    status = bulk_select(bulk, first);
    memcpy(name, bulk->file.name, sizeof name);
    status = status == MESHSYNC_OK ? bulk_select(bulk, index) : status;
    status = status == MESHSYNC_OK ? bulk_keep_staged(bulk) : status;
    status = status == MESHSYNC_E_END ? bulk_copy_file(bulk, name) : status;
    status = status == MESHSYNC_E_END ? bulk_copy_content(bulk, true) : status;
    return status == MESHSYNC_OK ? bulk_count_staged(bulk, bulk->file.root.size) : status;
}

static meshsync_status bulk_sync(struct bulk *bulk)
{
    const struct msy_bulk_fetch *fetch = bulk->given;
    meshsync_status status = MESHSYNC_OK;
    if (fetch->count > BULK_FEW_FILES && msy_fs_sync_all(fetch->dir_fd) == 0) {
        return status;
    }
    for (uint64_t i = 0; i < fetch->count && status == MESHSYNC_OK &&
                         (status = bulk_select(bulk, i)) == MESHSYNC_OK;
         i++) {
        const int fd = openat(fetch->dir_fd, bulk->file.name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
        status = fd >= 0 && msy_fs_sync(fd) == 0 ? bulk_report(bulk, 0, 0) : bulk_fail_write(bulk);
        /* The bytes of a failed sync can still be read, so the next attempt would keep them. */
        if (fd >= 0 && status != MESHSYNC_OK && status != MESHSYNC_E_CANCELLED) {
            (void)unlinkat(fetch->dir_fd, bulk->file.name, 0);
        }
        msy_fs_close(fd);
    }
    return status != MESHSYNC_OK || msy_fs_sync_dir(fetch->dir_fd) == 0 ? status
                                                                        : bulk_fail_write(bulk);
}

/* A file of the store may be moved only if it has the owner, group and ACL of a new file. */
static meshsync_status bulk_probe(struct bulk *bulk)
{
    static const char acl[] = "system.posix_acl_default";
    const meshsync_node *node = bulk->call.space->node;
    const char *contents = msy_files_directory(node);
    struct stat made = {0};
    struct stat store;
    int fd = -1;
    meshsync_status status = bulk_create(bulk, BULK_PROBE_NAME, true, &fd);
    status = status == MESHSYNC_OK && fstat(fd, &made) != 0 ? bulk_fail_write(bulk) : status;
    msy_fs_close(fd);
    (void)unlinkat(bulk->given->dir_fd, BULK_PROBE_NAME, 0);
    bulk->mode = made.st_mode & 0777;
    bulk->may_move =
        (stat(contents, &store) == 0 || fstat(node->folder_fd, &store) == 0) &&
        store.st_dev == made.st_dev && store.st_uid == made.st_uid && store.st_gid == made.st_gid &&
        fgetxattr(bulk->given->dir_fd, acl, NULL, 0) <= 0 && getxattr(contents, acl, NULL, 0) <= 0;
    return status;
}

static meshsync_status bulk_stage_all(struct bulk *bulk)
{
    const uint64_t count = bulk->given->count;
    meshsync_status status = bulk_attach(bulk);
    status = status == MESHSYNC_OK ? bulk_probe(bulk) : status;
    bulk->call.progress.total_count = count;
    for (uint64_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = bulk_select(bulk, i);
        bulk->call.progress.total_bytes += bulk->file.root.size;
    }
    if (status == MESHSYNC_OK &&
        (bulk->given->packs != NULL || msy_pack_hooks.has_storage(bulk->call.space))) {
        status = bulk_stage_from_storage(bulk);
    }
    for (uint64_t next = 0; status == MESHSYNC_OK && (next < count || bulk->count > 0);) {
        status = bulk_fill(bulk, &next);
        status = status == MESHSYNC_OK && bulk->count > 0 ? bulk_advance(bulk) : status;
    }
    for (uint64_t i = 0; bulk->has_duplicates && i < count && status == MESHSYNC_OK; i++) {
        status = bulk_copy_duplicate(bulk, i);
    }
    return status == MESHSYNC_OK ? bulk_sync(bulk) : status;
}

static meshsync_status bulk_run(struct bulk *bulk)
{
    struct msy_bulk_fetch *fetch = bulk->given;
    struct msy_thread_guard guard;
    bulk->alloc = &bulk->call.space->node->alloc;
    bulk->firsts_count = (size_t)fetch->count * 2;
    bulk->firsts = msy_new(bulk->alloc, bulk->firsts_count * sizeof *bulk->firsts);
    bulk->window = msy_new(bulk->alloc, BULK_WINDOW_FILES * sizeof *bulk->window);
    msy_buf_init(&bulk->request, bulk->alloc, MSY_SHARE_MESSAGE_BYTES_MAX);
    msy_buf_init(&bulk->discards, bulk->alloc, MSY_SHARE_MESSAGE_BYTES_MAX);
    msy_thread_guard_files(&guard);
    const meshsync_status status =
        bulk->firsts != NULL && bulk->window != NULL ? bulk_stage_all(bulk) : MESHSYNC_E_NO_MEMORY;
    const uint64_t failed_index = status != MESHSYNC_OK ? fetch->failed_index : fetch->count;
    for (uint32_t i = 0; bulk->window != NULL && i < bulk->count; i++) {
        if (bulk_select(bulk, bulk->window[i].index) == MESHSYNC_OK) {
            (void)bulk_lend(bulk, false);
        }
    }
    bulk_discard(bulk, MSY_FILES_DURABLE);
    msy_thread_unguard(&guard);
    fetch->failed_index = failed_index;
    msy_files_release(bulk->own);
    msy_free(bulk->alloc, bulk->is_staged, (size_t)fetch->count);
    msy_buf_fini(&bulk->request);
    msy_buf_fini(&bulk->discards);
    msy_free(bulk->alloc, bulk->window, BULK_WINDOW_FILES * sizeof *bulk->window);
    msy_free(bulk->alloc, bulk->firsts, bulk->firsts_count * sizeof *bulk->firsts);
    return status;
}

meshsync_status msy_bulk_fetch(meshsync_space *space, struct msy_bulk_fetch *fetch,
                               const meshsync_content_options *options, meshsync_error *error)
{
    struct bulk bulk = {.given = fetch};
    fetch->failed_index = fetch->count;
    meshsync_status status = msy_content_call_begin(&bulk.call, space, options, 0);
    status = status == MESHSYNC_OK && fetch->count > 0 ? bulk_run(&bulk) : status;
    return msy_content_call_end(&bulk.call, status, "fetching the files", error);
}

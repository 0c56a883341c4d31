/* SPDX-License-Identifier: Apache-2.0 */
/* Recovers from a crash or a failed sync, and rebuilds a lost index from the data files. */
#include "content_store/recover.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "content_store/copies.h"
#include "content_store/ingest.h"
#include "content_store/link_rebuild.h"
#include "content_store/pieces.h"
#include "content_store/split.h"
#include "fs/fs.h"
#include "system/thread.h"

/* Any entry that starts in the first half of the window ends within it, even an encrypted one. */
enum { RECOVER_WINDOW_BYTES = 2 * (MSY_CSTORE_PACKED_BYTES_MAX + 8192) };

/* `data` has the entry's stored bytes. They are replaced by their plaintext. */
static meshsync_status rebuild_entry(struct msy_cstore *store, const struct msy_cs_file *file,
                                     const struct msy_cs_record *entry, uint8_t *data)
{
    const struct msy_cs_region region = msy_cs_region_of(store, entry, file);
    const int result = store->key != NULL ? msy_cs_region_read(&region, 0, data, region.size) : 0;
    if (result != 0) {
        return result == MSY_CS_EFORGED ? MESHSYNC_E_CONFLICT : msy_cs_status(result);
    }
    return msy_cs_adopt_entry(store, &entry->root, file->number, region.base,
                              msy_bytes(data, region.size));
}

/* Indexes the intact entries that start in the first half of a window at *offset, and advances.
 * After a damaged header, it searches for the next one. */
static meshsync_status rebuild_window(struct msy_cstore *store, const struct msy_cs_file *file,
                                      uint8_t *window, size_t len, uint64_t *offset,
                                      struct msy_cs_pack *pack)
{
    struct msy_cs_record entry = {0};
    size_t at = 0;
    while (at < len && at < RECOVER_WINDOW_BYTES / 2) {
        const size_t first = at + msy_cs_head_bytes(store);
        if (first > len ||
            !msy_cs_entry_decode(store, file->number, *offset + at, window + at, &entry.root) ||
            msy_cs_entry_bytes(store, entry.root.size) > len - at) {
            at++;
            continue;
        }
        entry.is.offset = *offset + first;
        const uint64_t bytes = msy_cs_entry_bytes(store, entry.root.size);
        const meshsync_status status = rebuild_entry(store, file, &entry, window + first);
        if (status != MESHSYNC_OK && status != MESHSYNC_E_CONFLICT) {
            return status;
        }
        pack->garbage_bytes -= status == MESHSYNC_OK ? bytes : 0;
        at += bytes;
    }
    *offset += at;
    return MESHSYNC_OK;
}

static meshsync_status rebuild_pack(struct msy_cstore *store, const struct msy_cs_file *file)
{
    struct msy_cstore_stamp stamp;
    if (!msy_cs_stamp(file->fd, &stamp) || stamp.size == 0) {
        return MESHSYNC_E_CONFLICT;
    }
    struct msy_cs_pack pack = {stamp.size, stamp.size};
    uint8_t *window = msy_new(store->options.alloc, RECOVER_WINDOW_BYTES);
    meshsync_status status = window != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    for (uint64_t offset = 0; offset < pack.bytes && status == MESHSYNC_OK;) {
        const size_t len = msy_cs_min(RECOVER_WINDOW_BYTES, pack.bytes - offset);
        status = msy_cs_status(msy_cs_file_read(file, offset, window, len));
        if (status == MESHSYNC_OK) {
            status = rebuild_window(store, file, window, len, &offset, &pack);
        }
    }
    msy_free(store->options.alloc, window, RECOVER_WINDOW_BYTES);
    msy_cs_begin_update(store);
    (void)msy_cs_check(store, status);
    msy_cs_pack_put(store, file->number, &pack);
    store->meta.garbage_bytes += pack.garbage_bytes;
    return msy_cs_end(store);
}

static meshsync_status rebuild_file(struct msy_cstore *store, uint64_t number)
{
    struct msy_cs_file file;
    meshsync_status status =
        msy_cs_status(msy_cs_file_open(&store->disk, number, MSY_CS_READ, &file));
    if (status == MESHSYNC_OK) {
        status =
            msy_cs_is_pack(number) ? rebuild_pack(store, &file) : msy_cs_adopt_file(store, &file);
    }
    msy_cs_file_close(&file);
    return status == MESHSYNC_E_CONFLICT ? MESHSYNC_OK : status;
}

static meshsync_status recover_unindexed(struct msy_cstore *store, uint64_t number)
{
    struct msy_cs_key key;
    struct msy_store_row row = {0};
    msy_cs_key_numbered(&key,
                        (number & MSY_CS_PART) != 0 ? MSY_CS_PIECES
                        : msy_cs_is_pack(number)    ? MSY_CS_PACKS
                                                    : MSY_CS_ENTRIES,
                        number);
    msy_cs_begin_update(store);
    store->meta.counter = msy_cs_max(store->meta.counter, (number & ~MSY_CS_PART) / 2);
    if (!msy_cs_next(store, msy_cs_bytes(&key), &row)) {
        (void)msy_cs_check(store, msy_buf_append_be64(&store->obsolete, number));
    }
    return msy_cs_end(store);
}

static int recover_order(const void *a, const void *b)
{
    return memcmp(a, b, 8);
}

static bool recover_has_file(meshsync_bytes files, uint64_t number)
{
    uint8_t key[8];
    msy_put_be64(key, number);
    return files.len > 0 && bsearch(key, files.data, files.len / 8, 8, recover_order) != NULL;
}

/* Advances `root` to the next split content, and drops its chunks whose part files are gone. */
static meshsync_status recover_split(struct msy_cstore *store, meshsync_bytes files,
                                     struct msy_content_root *root)
{
    struct msy_cs_key key;
    struct msy_store_row row = {.key = msy_cs_key_rooted(&key, MSY_CS_SPLITS, root)};
    bool is_whole = true;
    msy_cs_begin(store);
    if (!msy_cs_next(store, msy_bytes(key.data, 1), &row)) {
        (void)msy_cs_check(store, MESHSYNC_E_END);
        return msy_cs_end(store);
    }
    msy_cs_tail_root(store, row.key, root);
    for (const struct msy_cs_segment *segment = msy_cs_segment_at(store, root, 0); segment != NULL;
         segment = msy_cs_segment_at(store, root, msy_cs_segment_end(segment))) {
        for (size_t i = 0; i < segment->count && is_whole; i++) {
            const uint64_t file = msy_cs_segment_piece(segment, i).file;
            is_whole = file == 0 || recover_has_file(files, file);
        }
    }
    const meshsync_status status = msy_cs_end(store);
    return status == MESHSYNC_OK && !is_whole ? msy_cstore_verify(store, root, NULL, NULL) : status;
}

/* Checks the entry after `key`, and advances past it or its whole file. */
static meshsync_status recover_entry(struct msy_cstore *store, meshsync_bytes files,
                                     struct msy_cs_key *key)
{
    struct msy_store_row row = {.key = msy_cs_bytes(key)};
    struct msy_content_root root;
    struct msy_cs_record record;
    msy_cs_begin_update(store);
    if (!msy_cs_next(store, msy_bytes(key->data, 1), &row)) {
        (void)msy_cs_check(store, MESHSYNC_E_END);
        return msy_cs_end(store);
    }
    const uint8_t *place = msy_cs_tail(store, row.key, 16);
    msy_cs_key_numbered(key, MSY_CS_ENTRIES, msy_get_be64(place));
    if (recover_has_file(files, msy_get_be64(place))) {
        msy_cs_key_add_number(key, UINT64_MAX);
        return msy_cs_end(store);
    }
    msy_cs_key_add(key, place + 8, 8);
    msy_cs_tail_root(store, row.value, &root);
    msy_cs_load(store, &root, &record);
    msy_cs_drop_bytes(store, &record);
    msy_cs_requeue(store, &record);
    msy_cs_save(store, &record);
    const meshsync_status status = msy_cs_end(store);
    /* The file may have been moved out just before a crash. */
    return status == MESHSYNC_OK ? msy_cstore_check_copies(store, &root) : status;
}

static meshsync_status recover_unfinished(struct msy_cstore *store)
{
    struct msy_cs_key prefix;
    struct msy_cs_key lists;
    msy_cs_key_init(&prefix, MSY_CS_UNFINISHED);
    msy_cs_begin_update(store);
    for (struct msy_store_row row = {0}; msy_cs_next(store, msy_cs_bytes(&prefix), &row);) {
        msy_cs_key_numbered(&lists, MSY_CS_LISTS, msy_get_be64(msy_cs_tail(store, row.key, 8)));
        msy_cs_delete_all(store, msy_cs_bytes(&lists));
        msy_cs_delete(store, row.key);
    }
    msy_cs_pack_truncate(store);
    return msy_cs_end(store);
}

static meshsync_status recover_files(struct msy_cstore *store, meshsync_bytes files, bool is_new)
{
    struct msy_cs_key key;
    const bool rebuilds = is_new && files.len > 0 && store->dir_fd >= 0;
    /* An interrupted rebuild starts again, or the remaining files would count as unindexed. */
    meshsync_status status = msy_cs_status(rebuilds ? msy_cs_request_rebuild(store) : 0);
    for (size_t at = 0; at < files.len && status == MESHSYNC_OK; at += 8) {
        const uint64_t number = msy_get_be64(files.data + at);
        if (rebuilds && (number & MSY_CS_PART) != 0) {
            status = msy_cs_adopt_part(store, number);
            continue;
        }
        status = rebuilds ? rebuild_file(store, number) : MESHSYNC_OK;
        status = status == MESHSYNC_OK ? recover_unindexed(store, number) : status;
    }
    status = status == MESHSYNC_OK ? msy_cs_recover_splits(store, rebuilds) : status;
    if (status == MESHSYNC_OK && rebuilds && store->has_patch_format) {
        status = msy_cs_rebuild_links(store);
    }
    for (struct msy_content_root root = {.size = 0}; status == MESHSYNC_OK;) {
        status = recover_split(store, files, &root);
    }
    status = status == MESHSYNC_E_END ? MESHSYNC_OK : status;
    msy_cs_key_init(&key, MSY_CS_ENTRIES);
    while (status == MESHSYNC_OK) {
        status = recover_entry(store, files, &key);
    }
    return status == MESHSYNC_E_END ? recover_unfinished(store) : status;
}

meshsync_status msy_cs_recover(struct msy_cstore *store, bool is_new)
{
    struct msy_buf files;
    msy_buf_init(&files, store->options.alloc, SIZE_MAX / 2);
    meshsync_status status = msy_cs_status(msy_cs_disk_list(&store->disk, &files));
    if (files.len > 0) {
        qsort(files.data, files.len / 8, 8, recover_order);
    }
    status = status == MESHSYNC_OK ? recover_files(store, msy_buf_bytes(&files), is_new) : status;
    msy_buf_fini(&files);
    if (status != MESHSYNC_OK) {
        return status;
    }
    store->has_updates |= is_new;
    status = msy_cstore_sync(store, NULL);
    if (status == MESHSYNC_OK && is_new && store->dir_fd >= 0 &&
        (unlinkat(store->dir_fd, MSY_CS_REBUILD_NAME, 0) != 0 ||
         msy_fs_sync_dir(store->dir_fd) != 0) &&
        errno != ENOENT) {
        status = msy_cs_status(errno);
    }
    /* A full disk must not keep the contents from being read. */
    return status == MESHSYNC_E_STORE_FULL && !is_new ? MESHSYNC_OK : status;
}

/* ---- After a failed sync ---- */

/* Syncs each window, so that a disk that still fails ends the attempt early. */
static int recover_rewrite(struct msy_cstore *store, uint64_t number, uint8_t *window)
{
    struct msy_cs_file file;
    int result = msy_cs_file_open(&store->disk, number, MSY_CS_WRITE, &file);
    for (off_t at = 0; result == 0;) {
        at = lseek(file.fd, at, SEEK_DATA);
        const off_t end = at >= 0 ? lseek(file.fd, at, SEEK_HOLE) : -1;
        if (end < 0) {
            result = errno == ENXIO ? 0 : errno;
            break;
        }
        const meshsync_bytes bytes = {window,
                                      msy_cs_min((uint64_t)(end - at), RECOVER_WINDOW_BYTES)};
        result = msy_cs_file_read(&file, (uint64_t)at, window, bytes.len);
        result = result == 0 ? msy_cs_file_write(&file, (uint64_t)at, bytes) : result;
        result = result == 0 ? msy_cs_disk_sync(&store->disk, number) : result;
        at += (off_t)bytes.len;
    }
    if (!msy_cs_is_pack(number) && (number & MSY_CS_PART) == 0) {
        msy_cs_file_seal(&file);
    }
    msy_cs_file_close(&file);
    return result == ENOENT ? 0 : result;
}

/* Syncing again would prove nothing: the kernel has dropped the unwritten pages, or marked them as
 * clean. The file is therefore written again, and then verified. */
static void recover_sync(struct msy_cstore *store)
{
    struct msy_thread_guard guard;
    struct msy_cs_record record;
    if (store->sync_errno == 0 ||
        !msy_cs_check_errno(store, store->sync_errno == ENOTRECOVERABLE ? EIO : 0)) {
        return;
    }
    const uint64_t number = msy_get_be64(store->dirty.data);
    (void)msy_cs_end(store);
    msy_thread_guard_files(&guard);
    uint8_t *window = msy_new(store->options.alloc, RECOVER_WINDOW_BYTES);
    meshsync_status status =
        msy_cs_status(window != NULL ? recover_rewrite(store, number, window) : ENOMEM);
    msy_free(store->options.alloc, window, RECOVER_WINDOW_BYTES);
    msy_thread_unguard(&guard);
    msy_cs_begin(store);
    for (uint64_t offset = 0;
         msy_cs_check(store, status) && msy_cs_entry_find(store, number, offset, &record);
         offset = record.is.offset + 1) {
        (void)msy_cs_end(store);
        status = msy_cstore_verify(store, &record.root, NULL, NULL);
        msy_cs_begin(store);
    }
    if ((number & MSY_CS_PART) != 0 && msy_cs_ok(store)) {
        msy_cs_abandon_splits(store);
    }
    if (msy_cs_check_errno(store, store->sync_errno == ENOTRECOVERABLE ? EIO : 0)) {
        store->sync_errno = 0;
    }
}

meshsync_status msy_cstore_resume(struct msy_cstore *store)
{
    (void)pthread_mutex_lock(&store->sync_lock);
    msy_cs_begin(store);
    recover_sync(store);
    const meshsync_status status = msy_cs_end(store);
    (void)pthread_mutex_unlock(&store->sync_lock);
    return status == MESHSYNC_OK ? msy_cstore_sync(store, NULL) : status;
}

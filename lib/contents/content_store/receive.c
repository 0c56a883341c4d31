/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the list nodes and chunks that a transfer has verified, its remnants, and the chunks
 * that were read from a cold tier. */
#include <sys/stat.h>

#include "content_store/budget.h"
#include "content_store/cold_index.h"
#include "content_store/patched.h"
#include "content_store/pieces.h"
#include "system/thread.h"

/* The disk starts writing after this many bytes, while the transfer continues. */
enum { RECEIVE_WRITE_BACK_BYTES = 4 << 20 };
/* Smaller contents share one sync, because the disk would flush its cache for each file. */
enum { RECEIVE_FLUSHED_BYTES_MIN = 16 << 20 };
/* A cached cold content leaves this much, and an eighth of the cache, to arriving files. */
enum { RECEIVE_SPARED_BYTES = 4 << 20, RECEIVE_SPARED_ONE_IN = 8 };

meshsync_status msy_cstore_list_get(struct msy_cstore *store, const struct msy_content_root *root,
                                    const uint8_t hash[MSY_CONTENT_ID_BYTES], struct msy_buf *node)
{
    struct msy_cs_record record;
    struct msy_cs_key key;
    meshsync_bytes found;
    msy_cs_begin(store);
    msy_cs_load(store, root, &record);
    (void)msy_cs_check(store, msy_cs_get(store, msy_cs_list_key(&record, hash, &key), &found)
                                  ? msy_buf_append(node, found.data, found.len)
                                  : MESHSYNC_E_NOT_FOUND);
    return msy_cs_end(store);
}

static meshsync_status receive_load_node(void *user, const uint8_t hash[MSY_CONTENT_ID_BYTES],
                                         struct msy_buf *node)
{
    struct msy_cstore_tree *tree = user;
    return msy_cstore_list_get(tree->store, &tree->cursor.root, hash, node);
}

void msy_cstore_tree_init(struct msy_cstore_tree *tree, struct msy_cstore *store,
                          const struct msy_content_root *root)
{
    msy_tree_cursor_init(&tree->cursor, store->options.alloc, root);
    tree->cursor.load = receive_load_node;
    tree->cursor.user = tree;
    tree->store = store;
}

/* Makes room for more of a content without evicting that content. */
static void receive_make_room(struct msy_cstore *store, struct msy_cs_record *record,
                              uint64_t bytes)
{
    const struct msy_content_root root = record->root;
    if (bytes > 0 &&
        (!msy_cs_is_passing(&record->is) || msy_cs_disk_spare(&store->disk) < (int64_t)bytes)) {
        const bool is_held = msy_cs_hold(store, &root);
        if (msy_cs_make_room(store, bytes)) {
            msy_cs_load(store, &root, record);
        }
        if (is_held) {
            msy_cs_release(store, &root);
        }
    }
    if ((record->is.flags & MSY_CS_ERASED) != 0) {
        (void)msy_cs_check(store, MESHSYNC_E_NOT_FOUND);
    }
}

meshsync_status msy_cstore_list_put(struct msy_cstore *store, const struct msy_content_root *root,
                                    const uint8_t hash[MSY_CONTENT_ID_BYTES], meshsync_bytes node)
{
    struct msy_cs_record record;
    msy_cs_begin_update(store);
    msy_cs_load(store, root, &record);
    receive_make_room(store, &record, node.len);
    msy_cs_put_list(store, &record, hash, node);
    msy_cs_save(store, &record);
    return msy_cs_end(store);
}

static void *receive_flush(void *user)
{
    struct msy_cstore *store = user;
    (void)msy_cs_sync_data(store); /* The next sync retries, or reports the failure. */
    msy_cs_begin(store);
    store->is_flushing = false;
    (void)msy_cs_end(store);
    return NULL;
}

/* Syncs the data so far on another thread, which leaves little for the next sync to wait for.
 * Write-back alone would stop at the disk's own cache. */
static void receive_start_flush(struct msy_cstore *store)
{
    if (store->is_flushing || store->disk.memory != NULL) {
        return;
    }
    if (store->has_flusher) {
        (void)pthread_join(store->flusher, NULL);
    }
    store->has_flusher = msy_thread_start(&store->flusher, "msy-flush", false, receive_flush, store,
                                          NULL) == MESHSYNC_OK;
    store->is_flushing = store->has_flusher;
}

/* Encrypting stored chunks again would change their bytes, which a crash or a reader could tear. */
static void receive_put(struct msy_cstore *store, const struct msy_cs_record *record,
                        const struct msy_cs_region *region, uint64_t offset, meshsync_bytes chunks)
{
    const uint64_t end = offset + chunks.len;
    struct msy_cstore_range stored;
    for (uint64_t at = offset; at < end && msy_cs_ok(store); at = stored.end) {
        if (store->key == NULL || !msy_cs_range_find(store, record, at, &stored)) {
            stored = (struct msy_cstore_range){end, end};
        }
        if (stored.first > at && msy_cs_ok(store)) {
            const meshsync_bytes absent = {chunks.data + (at - offset),
                                           msy_cs_min(stored.first, end) - at};
            (void)msy_cs_check_errno(store, msy_cs_region_write(region, at, absent));
        }
    }
}

/* A file that is moved out is neither hashed nor written a second time. */
static bool receive_bypasses_pack(const struct msy_cstore *store,
                                  const struct msy_cs_record *record, meshsync_bytes chunks)
{
    return (record->is.flags & MSY_CSTORE_OUTBOUND) != 0 && record->is.file == 0 &&
           chunks.len == record->root.size && chunks.len >= MSY_CSTORE_MOVED_BYTES_MIN &&
           msy_cs_may_leave(&record->is) && store->key == NULL && store->disk.memory == NULL;
}

/* Fills a range with repetitions of `chunks`, or with a hole if that is empty. */
static void receive_fill(struct msy_cstore *store, struct msy_cs_record *record,
                         struct msy_cstore_range range, meshsync_bytes chunks)
{
    struct msy_cs_file file;
    const uint64_t unsynced = store->unsynced_bytes;
    const bool bypasses = receive_bypasses_pack(store, record, chunks);
    const bool is_plain =
        bypasses ? msy_cs_open_plain(store, record, &file)
                 : msy_cs_open_for_writing(store, record, &file) && !msy_cs_is_pack(file.number);
    const struct msy_cs_region region = msy_cs_region_of(store, record, &file);
    if (is_plain && (record->is.flags & MSY_CS_DAMAGED) != 0 &&
        msy_cs_check_errno(
            store, msy_cs_file_resize(&file, msy_cs_region_bytes(store->key, region.size))) &&
        chunks.len == 0) {
        (void)msy_cs_check_errno(store, msy_cs_region_zero(&region, range));
    }
    for (uint64_t at = range.first; chunks.len > 0 && at < range.end && msy_cs_ok(store);
         at += chunks.len) {
        receive_put(store, record, &region, at, chunks);
        store->unsynced_bytes += chunks.len;
    }
    struct msy_cstore_range remnant;
    if (msy_cs_remnant_find(store, record, &remnant) && range.first < remnant.end &&
        remnant.end <= range.end) {
        msy_cs_remnant_set(store, record, (struct msy_cstore_range){0});
    }
    const uint64_t gained = msy_cs_range_set(store, record, range, true);
    record->is.disk_bytes += is_plain && chunks.len > 0 ? gained : 0;
    const bool seals = is_plain && msy_cs_ok(store) && msy_cs_is_stored(record);
    if (seals) {
        if ((record->is.flags & MSY_CS_DAMAGED) != 0 && file.fd >= 0) {
            (void)fchmod(file.fd, MSY_CS_WATCHED); /* Chunks that nobody has read may be damaged. */
        } else {
            msy_cs_file_seal(&file);
        }
        msy_cs_refresh(store, record);
    }
    if (!bypasses && (seals || unsynced / RECEIVE_WRITE_BACK_BYTES !=
                                   store->unsynced_bytes / RECEIVE_WRITE_BACK_BYTES)) {
        msy_cs_file_write_back(&file);
        if (!seals && record->root.size >= RECEIVE_FLUSHED_BYTES_MIN) {
            receive_start_flush(store);
        }
    }
    msy_cs_file_close(&file);
    msy_cs_save(store, record);
}

/* Returns the room that further bytes take. A pack entry has its full size from the start. */
static uint64_t receive_room(const struct msy_cstore *store, const struct msy_cs_record *record,
                             uint64_t bytes)
{
    if (record->root.size > MSY_CSTORE_PACKED_BYTES_MAX) {
        return bytes;
    }
    return record->is.file == 0 ? msy_cs_entry_bytes(store, record->root.size) : 0;
}

static meshsync_status receive_range(struct msy_cstore *store, const struct msy_content_root *root,
                                     struct msy_cstore_range range, meshsync_bytes chunks,
                                     bool *is_complete)
{
    struct msy_cs_record record;
    struct msy_cstore_range stored;
    bool was_patched = false;
    const uint64_t bytes = chunks.len > 0 ? range.end - range.first : 0;
    msy_cs_begin_update(store);
    msy_cs_load(store, root, &record);
    if (record.is.copies == 0 && (!msy_cs_range_find(store, &record, range.first, &stored) ||
                                  stored.first > range.first || stored.end < range.end)) {
        receive_make_room(store, &record, receive_room(store, &record, bytes));
        if (root->levels > 0 && record.is.lists == 0) { /* Evicted, so it could not be read. */
            (void)msy_cs_check(store, MESHSYNC_E_NOT_FOUND);
        }
        if (msy_cs_is_split(&record.is)) {
            msy_cs_pieces_repair(store, root, range, chunks);
            (void)msy_cs_range_set(store, &record, range, true);
            msy_cs_save(store, &record);
        } else {
            was_patched = msy_cs_is_patched(&record.is);
            if (was_patched) {
                msy_cs_forget_link_ranges(store, &record);
            }
            receive_fill(store, &record, range, chunks);
        }
    }
    /* The new file also needs the chunks that the damaged link still yields. */
    if (was_patched && msy_cs_ok(store)) {
        (void)msy_cs_end(store);
        const meshsync_status status = msy_cs_patched_salvage(store, root);
        msy_cs_begin(store);
        (void)msy_cs_check(store, status);
        msy_cs_load(store, root, &record);
    }
    if (is_complete != NULL) {
        *is_complete = msy_cs_ok(store) && msy_cs_is_complete(&record);
    }
    return msy_cs_end(store);
}

meshsync_status msy_cstore_write(struct msy_cstore *store, const struct msy_content_root *root,
                                 uint64_t offset, meshsync_bytes chunks, uint64_t repeats,
                                 bool *is_complete)
{
    if (root->size <= MSY_CONTENT_INLINE_BYTES_MAX || root->size > MSY_CONTENT_BYTES_MAX ||
        chunks.len == 0 || offset > root->size || repeats == 0 ||
        repeats > (root->size - offset) / chunks.len) {
        return MESHSYNC_E_INVALID;
    }
    const uint64_t end = offset + repeats * chunks.len;
    /* A long run is written in steps, so that the lock is released and the batch synced. */
    uint64_t step = (RECEIVE_WRITE_BACK_BYTES / chunks.len + 1) * chunks.len;
    if (root->size > MSY_CSTORE_PACKED_BYTES_MAX && msy_cs_is_zero(chunks)) {
        chunks.len = 0;
        step = end - offset;
    }
    meshsync_status status = MESHSYNC_OK;
    for (; offset < end && status == MESHSYNC_OK; offset += step) {
        const struct msy_cstore_range range = {offset, msy_cs_min(offset + step, end)};
        status = receive_range(store, root, range, chunks, is_complete);
    }
    return status;
}

/* Pads the bytes to whole chunks, so that encrypting them leaves their neighbours untouched. */
static void receive_put_remnant(struct msy_cstore *store, struct msy_cs_record *record,
                                struct msy_cstore_range chunks, meshsync_bytes bytes)
{
    struct msy_cs_file file = {.fd = -1};
    const size_t len = (size_t)(chunks.end - chunks.first);
    uint8_t *padded = msy_new(store->options.alloc, len);
    if (padded == NULL) {
        (void)msy_cs_check(store, MESHSYNC_E_NO_MEMORY);
    } else if (msy_cs_open_for_writing(store, record, &file)) {
        const struct msy_cs_region region = msy_cs_region_of(store, record, &file);
        memcpy(padded, bytes.data, bytes.len);
        (void)msy_cs_check_errno(
            store, msy_cs_region_write(&region, chunks.first, msy_bytes(padded, len)));
        chunks.end = chunks.first + bytes.len;
        msy_cs_remnant_set(store, record, chunks);
    }
    msy_cs_file_close(&file);
    msy_free(store->options.alloc, padded, len);
}

meshsync_status msy_cstore_remnant_put(struct msy_cstore *store,
                                       const struct msy_content_root *root,
                                       struct msy_cstore_range chunks, meshsync_bytes bytes)
{
    struct msy_cs_record record;
    struct msy_cstore_range stored;
    if (chunks.first + bytes.len > chunks.end || chunks.end > root->size ||
        chunks.end - chunks.first > MSY_CSTORE_PACKED_BYTES_MAX) {
        return MESHSYNC_E_INVALID;
    }
    msy_cs_begin_update(store);
    msy_cs_load(store, root, &record);
    if (bytes.len > 0) {
        receive_make_room(store, &record, receive_room(store, &record, chunks.end - chunks.first));
        if (msy_cs_ok(store) && record.is.copies == 0 && !msy_cs_is_split(&record.is) &&
            !msy_cs_is_patched(&record.is) &&
            (!msy_cs_range_find(store, &record, chunks.first, &stored) ||
             stored.first >= chunks.end)) {
            receive_put_remnant(store, &record, chunks, bytes);
        }
    } else if (msy_cs_remnant_find(store, &record, &stored)) {
        msy_cs_remnant_set(store, &record, (struct msy_cstore_range){0});
        if (record.is.disk_bytes == 0 && record.is.stored_bytes == 0) {
            msy_cs_drop_bytes(store, &record); /* Garbage collection would overlook the file. */
        }
    }
    msy_cs_save(store, &record);
    return msy_cs_end(store);
}

meshsync_status msy_cstore_remnant_get(struct msy_cstore *store,
                                       const struct msy_content_root *root, uint64_t *offset,
                                       struct msy_buf *bytes)
{
    struct msy_cs_record record;
    struct msy_cstore_range range = {0};
    struct msy_cs_file file = {.fd = -1};
    msy_buf_reset(bytes);
    msy_cs_begin(store);
    msy_cs_load(store, root, &record);
    const bool exists = msy_cs_remnant_find(store, &record, &range);
    const size_t len = (size_t)(range.end - range.first);
    if (msy_cs_check(store, exists ? msy_buf_reserve(bytes, len) : MESHSYNC_E_NOT_FOUND)) {
        int result = msy_cs_file_open(&store->disk, record.is.file, MSY_CS_READ, &file);
        const struct msy_cs_region region = msy_cs_region_of(store, &record, &file);
        result = result == 0 ? msy_cs_region_read(&region, range.first, bytes->data, len) : result;
        bytes->len =
            msy_cs_check(store, result == 0 ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND) ? len : 0;
        *offset = range.first;
    }
    msy_cs_file_close(&file);
    return msy_cs_end(store);
}

/* ---- Caching the reads of a cold tier ---- */

static bool receive_is_cacheable(const struct msy_cs_record *record)
{
    return msy_cs_is_uploaded(&record->is) && !msy_cs_is_local(record) &&
           !msy_cs_is_split(&record->is) && !msy_cs_is_patched(&record->is) &&
           record->is.position == 0;
}

/* Moves an offset back to the start of its chunk. */
static bool receive_align(struct msy_tree_cursor *cursor, uint64_t *offset)
{
    struct msy_tree_item chunk = {.offset = *offset};
    const bool is_found = *offset == 0 || *offset == cursor->root.size ||
                          msy_tree_find(cursor, *offset, 0, &chunk) == MESHSYNC_OK;
    *offset = chunk.offset;
    return is_found;
}

bool msy_cstore_cache_admits(struct msy_cstore *store, const struct msy_content_root *root,
                             struct msy_cstore_range range, bool at_once,
                             struct msy_cstore_range *chunks)
{
    struct msy_cstore_totals totals = {.free_bytes = 0};
    struct msy_cs_record record;
    struct msy_cstore_tree tree;
    (void)msy_cstore_totals(store, &totals);
    msy_cs_begin_update(store);
    msy_cs_load(store, root, &record);
    bool admits = receive_is_cacheable(&record) &&
                  record.is.disk_bytes + (range.end - range.first) + RECEIVE_SPARED_BYTES <=
                      totals.free_bytes - totals.free_bytes / RECEIVE_SPARED_ONE_IN;
    if (admits && !at_once && (record.is.flags & MSY_CS_WAS_READ) == 0) {
        admits = false;
        record.is.flags |= range.end == root->size ? MSY_CS_WAS_READ : 0u;
        msy_cs_save(store, &record);
    }
    admits = msy_cs_end(store) == MESHSYNC_OK && admits;
    *chunks = range;
    msy_cstore_tree_init(&tree, store, root);
    admits = admits && receive_align(&tree.cursor, &chunks->first) &&
             receive_align(&tree.cursor, &chunks->end);
    msy_tree_cursor_fini(&tree.cursor);
    return admits && chunks->first < chunks->end;
}

meshsync_status msy_cstore_cache_put(struct msy_cstore *store, const struct msy_content_root *root,
                                     uint64_t offset, meshsync_bytes chunks)
{
    const struct msy_cstore_range range = {offset, offset + chunks.len};
    struct msy_cs_record record;
    struct msy_thread_guard guard;
    chunks.len =
        root->size > MSY_CSTORE_PACKED_BYTES_MAX && msy_cs_is_zero(chunks) ? 0 : chunks.len;
    msy_thread_guard_files(&guard);
    msy_cs_begin_update(store);
    msy_cs_load(store, root, &record);
    const uint64_t refused_bytes = store->refused_bytes;
    receive_make_room(store, &record, receive_room(store, &record, chunks.len));
    if (!msy_cs_ok(store)) {
        store->refused_bytes = refused_bytes; /* Nobody waits for this room. */
    } else if (receive_is_cacheable(&record)) {
        record.is.flags |= MSY_CS_WAS_READ;
        receive_fill(store, &record, range, chunks);
    }
    const meshsync_status status = msy_cs_end(store);
    msy_thread_unguard(&guard);
    return status;
}

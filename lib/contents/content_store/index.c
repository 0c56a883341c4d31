/* SPDX-License-Identifier: Apache-2.0 */
/* Operations on the index, and syncing: data first, then the index, then deletions. */
#include "content_store/index.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "content_store/clusters.h"
#include "content_store/pieces.h"
#include "fs/fs.h"
#include "fs/identity.h"
#include "fs/kernel.h"
#include "secure/crypto.h"
#include "store/lmdb_map_size.h"
#include "store/memtable.h"
#include "store/store.h"
#include "system/clock.h"
#include "system/thread.h"

enum {
    INDEX_BATCH_BYTES_MAX = 6 << 20,      /* Holds the rows of several thousand contents. */
    CSTORE_UNSYNCED_BYTES_MAX = 48 << 20, /* Bounds what is fetched again after a crash. */
    INDEX_FEW_FILES = 32,                 /* More cost less as one sync of the file system. */
    INDEX_DIRTY_FILES_MAX = 1024,         /* The list is searched at each write. */
    /* In an index of more than this many contents, each changed record can be on a page of its own,
     * which a commit holds in memory. A batch is then limited to a number of pages. */
    INDEX_SMALL_CONTENTS = 16384,
    INDEX_BATCH_PAGES = 2048,
    INDEX_DIRECT_BYTES = 256 << 10, /* A larger batch is not copied into a second memtable. */
    INDEX_CHECK_MS = 10,            /* Operations are too short for a check of the files in each. */
    INDEX_NUMBERS_MAX = 24
};
enum {
    INDEX_PINNED_BYTES_MAX = 64 << 20, /* If encrypted, each space caches a quarter of this. */
    INDEX_READERS_MAX = 16, /* The writer has one snapshot, and other processes need no slot. */
    INDEX_DIRECT_COUNT = 8  /* A command that adds one file is faster without a journal. */
};

static const uint8_t index_meta_key[] = {MSY_CS_META};
static const uint8_t index_cold_key[] = {MSY_CS_COLD_META};
enum { INDEX_META_BYTES = offsetof(struct msy_cs_meta, cold) };

bool msy_cs_check(struct msy_cstore *store, meshsync_status status)
{
    if (msy_cs_ok(store)) {
        store->status = status == MESHSYNC_E_DISK_FULL ? MESHSYNC_E_STORE_FULL : status;
    }
    return msy_cs_ok(store);
}

bool msy_cs_check_errno(struct msy_cstore *store, int errno_value)
{
    return msy_cs_check(store, msy_cs_status(errno_value));
}

meshsync_status msy_cs_explain(const struct msy_cstore *store, meshsync_status status,
                               meshsync_error *error)
{
    if (status == MESHSYNC_OK) {
        return status;
    }
    if (status == MESHSYNC_E_IO && store->health >= MSY_HEALTH_BROKEN) {
        return msy_health_explain(store->health, "the content store", error);
    }
    const char *text = meshsync_strerror(status);
    if (status == MESHSYNC_E_STORE_FULL && store->lacks_addresses) {
        text = "no space left; raise the address space limit (ulimit -v), or check the disk and "
               "content_bytes_max";
    } else if (status == MESHSYNC_E_STORE_FULL) {
        text = "no space left; free some disk space or raise the option content_bytes_max";
    } else if (status == MESHSYNC_E_STORE_CORRUPT) {
        text = "its index is damaged; restart the node to rebuild it";
    } else if (status == MESHSYNC_E_IO) {
        text = "reading or writing failed; check the disk, and restart the node if this persists";
    } else if (status == MESHSYNC_E_UNREACHABLE) {
        text = MSY_CSTORE_COLD_FAILURE;
    } else if (status == MESHSYNC_E_NOT_FOUND) {
        text = "this node has no complete, intact copy of the content; fetch it from a peer";
    }
    return msy_fail(error, status, "content store %.120s: %s", store->options.path, text);
}

uint64_t msy_cs_now(const struct msy_cstore *store)
{
    return msy_cs_max(msy_clock_unix_of(store->options.clock), 1);
}

/* ---- Keys ---- */

void msy_cs_root_encode(const struct msy_content_root *root, uint8_t out[MSY_CS_ROOT_BYTES])
{
    memcpy(out, root->id, sizeof root->id);
    msy_put_be64(out + sizeof root->id, root->size);
    out[MSY_CS_ROOT_BYTES - 1] = root->levels;
}

void msy_cs_root_decode(const uint8_t in[MSY_CS_ROOT_BYTES], struct msy_content_root *root)
{
    memset(root, 0, sizeof *root);
    memcpy(root->id, in, sizeof root->id);
    root->size = msy_get_be64(in + sizeof root->id);
    root->levels = in[MSY_CS_ROOT_BYTES - 1];
}

bool msy_cs_root_equal(const struct msy_content_root *a, const struct msy_content_root *b)
{
    return a->size == b->size && a->levels == b->levels && memcmp(a->id, b->id, sizeof a->id) == 0;
}

void msy_cs_key_init(struct msy_cs_key *key, enum msy_cs_table table)
{
    key->data[0] = (uint8_t)table;
    key->len = 1;
}

void msy_cs_key_add(struct msy_cs_key *key, const void *data, size_t len)
{
    if (len > 0) {
        memcpy(key->data + key->len, data, len);
        key->len += len;
    }
}

void msy_cs_key_add_number(struct msy_cs_key *key, uint64_t number)
{
    msy_put_be64(key->data + key->len, number);
    key->len += 8;
}

void msy_cs_key_add_root(struct msy_cs_key *key, const struct msy_content_root *root)
{
    msy_cs_root_encode(root, key->data + key->len);
    key->len += MSY_CS_ROOT_BYTES;
}

void msy_cs_key_add_hash(struct msy_cs_key *key, meshsync_bytes name)
{
    msy_hash(key->data + key->len, MSY_CS_HASH_BYTES, &name, 1);
    key->len += MSY_CS_HASH_BYTES;
}

void msy_cs_key_numbered(struct msy_cs_key *key, enum msy_cs_table table, uint64_t number)
{
    msy_cs_key_init(key, table);
    msy_cs_key_add_number(key, number);
}

void msy_cs_key_content(struct msy_cs_key *key, const struct msy_content_root *root,
                        enum msy_cs_part part)
{
    msy_cs_key_init(key, MSY_CS_CONTENTS);
    msy_cs_key_add_root(key, root);
    key->data[key->len++] = (uint8_t)part;
}

/* ---- Rows ---- */

meshsync_status msy_cs_open_index(struct msy_cstore *store, meshsync_error *error)
{
    struct stat data = {0};
    struct msy_buf path;
    (void)fstatat(store->dir_fd, "index/data.mdb", &data, 0); /* Stays zero if it is missing. */
    msy_buf_init(&path, store->options.alloc, SIZE_MAX / 2);
    const size_t start = msy_buf_begin(&path);
    (void)msy_buf_append(&path, store->options.path, strlen(store->options.path));
    (void)msy_buf_append(&path, "/index", sizeof "/index");
    meshsync_status status = msy_cs_explain(store, msy_buf_end(&path, start), error);
    const struct msy_store_options options = {
        .alloc = store->options.alloc,
        .path = (const char *)path.data,
        .map_bytes = msy_store_growing_map_bytes((uint64_t)data.st_size),
        .readers_max = INDEX_READERS_MAX,
        .direct_count = INDEX_DIRECT_COUNT,
        .read_only = store->options.read_only,
        .key = store->index_key,
        .pinned_bytes_max = INDEX_PINNED_BYTES_MAX,
    };
    status = status == MESHSYNC_OK ? msy_store_open_lmdb(&options, &store->index, error) : status;
    msy_buf_fini(&path);
    if (status == MESHSYNC_OK) {
        msy_store_limit_memtable(store->index, INDEX_DIRECT_BYTES);
    }
    if (status == MESHSYNC_OK && !options.read_only &&
        msy_fs_access(store->dir_fd, MSY_CS_REBUILD_NAME, F_OK) == 0 && data.st_size > 0) {
        return msy_cs_explain(store, MESHSYNC_E_STORE_CORRUPT, error);
    }
    return status;
}

static void index_check_health(struct msy_cstore *store)
{
    if (store->disk.memory != NULL || store->options.read_only) {
        return;
    }
    enum msy_health own = MSY_HEALTH_GOOD;
    if (store->health == MSY_HEALTH_FILES_LOST ||
        msy_fs_is_replaced(store->dir_fd, "data", store->disk.fd)) {
        own = MSY_HEALTH_FILES_LOST;
    } else if (store->sync_errno == ENOTRECOVERABLE) {
        own = MSY_HEALTH_BROKEN;
    } else if (msy_cs_status(store->sync_errno) == MESHSYNC_E_IO) {
        own = MSY_HEALTH_DISK_FAILING;
    }
    const enum msy_health index = msy_store_health(store->index);
    /* The worker's next sync then makes the index resume. */
    store->has_updates = store->has_updates || index == MSY_HEALTH_DISK_FAILING;
    store->health = index > own ? index : own;
    store->check_at_ms = msy_clock_mono_ms() + INDEX_CHECK_MS;
}

enum msy_health msy_cstore_health(struct msy_cstore *store, bool checks)
{
    if (checks && pthread_mutex_trylock(&store->lock) == 0) {
        index_check_health(store);
        (void)pthread_mutex_unlock(&store->lock);
    }
    return store->health;
}

static bool index_refuses_updates(const struct msy_cstore *store)
{
    return store->sync_errno != 0 || msy_health_is_lost(store->health);
}

static bool index_can_read(struct msy_cstore *store)
{
    if (msy_cs_check(store,
                     store->health == MSY_HEALTH_OVERWRITTEN ? MESHSYNC_E_IO : MESHSYNC_OK) &&
        store->txn == NULL) {
        (void)msy_cs_check(store, msy_store_begin(store->index, MSY_TXN_READ, &store->txn));
    }
    return msy_cs_ok(store);
}

void msy_cs_end_reading(struct msy_cstore *store)
{
    if (store->iter != NULL) {
        msy_store_iter_close(store->iter);
    }
    msy_store_abort(store->txn);
    store->iter = NULL;
    store->txn = NULL;
}

bool msy_cs_get(struct msy_cstore *store, meshsync_bytes key, meshsync_bytes *value)
{
    struct msy_memtable_row row = {0};
    if (!index_can_read(store)) {
        return false;
    }
    if (!msy_memtable_get(store->batch, MSY_MEMTABLE_NEWEST, MSY_CS_TABLE, key, &row)) {
        const meshsync_status status = msy_cs_synced_get(store, key, &row.value);
        row.del = status == MESHSYNC_E_NOT_FOUND || !msy_cs_check(store, status);
    }
    if (value != NULL) {
        *value = row.value;
    }
    return !row.del;
}

static bool index_has_prefix(meshsync_bytes key, meshsync_bytes prefix)
{
    return key.len >= prefix.len && msy_bytes_equal(msy_bytes(key.data, prefix.len), prefix);
}

bool msy_cs_next(struct msy_cstore *store, meshsync_bytes prefix, struct msy_store_row *row)
{
    if (!index_can_read(store) ||
        (store->iter == NULL &&
         !msy_cs_check(store, msy_store_iter_open(store->txn, MSY_CS_TABLE, &store->iter)))) {
        return false;
    }
    const meshsync_bytes after = row->key;
    const meshsync_bytes from = msy_bytes_compare(after, prefix) > 0 ? after : prefix;
    struct msy_store_row synced = {0};
    struct msy_memtable_row batched = {0};
    meshsync_status status = msy_cs_synced_seek(store, prefix, from, &synced);
    bool has_batched = msy_memtable_find(store->batch, MSY_MEMTABLE_NEWEST, MSY_CS_TABLE,
                                         MSY_MOVE_AT_LEAST, from, &batched);
    while (status == MESHSYNC_E_END ? has_batched : msy_cs_check(store, status)) {
        int order = has_batched ? -1 : 1;
        if (has_batched && status == MESHSYNC_OK) {
            order = msy_bytes_compare(batched.key, synced.key);
        }
        *row = order <= 0 ? (struct msy_store_row){batched.key, batched.value} : synced;
        if (!index_has_prefix(row->key, prefix)) {
            return false;
        }
        if ((order > 0 || !batched.del) && !msy_bytes_equal(row->key, after)) {
            return true;
        }
        if (order <= 0) {
            has_batched = msy_memtable_next(store->batch, MSY_MEMTABLE_NEWEST, &batched);
        }
        if (order >= 0) {
            status = msy_cs_synced_next(store, prefix, &synced);
        }
    }
    return false;
}

static struct msy_cs_slot *index_record_slot(struct msy_cstore *store, meshsync_bytes key)
{
    const bool is_record =
        key.len == MSY_CS_ROOT_BYTES + 2 && key.data[key.len - 1] == MSY_CS_RECORD;
    return is_record && msy_cs_ok(store) ? msy_cs_slot(store, key) : NULL;
}

/* Caches a row if it is a record. `value` is empty if it does not exist. */
static void index_cache(struct msy_cstore *store, meshsync_bytes key, meshsync_bytes value)
{
    struct msy_cs_slot *slot = index_record_slot(store, key);
    if (slot != NULL) {
        slot->has_record = value.len <= sizeof slot->record;
        slot->record_len = (uint8_t)value.len;
        if (slot->has_record && value.len > 0) {
            memcpy(slot->record, value.data, value.len);
        }
    }
}

static uint8_t *index_change(struct msy_cstore *store, meshsync_bytes key, size_t len, bool del)
{
    const struct msy_memtable_row row = {
        .table = MSY_CS_TABLE, .del = del, .key = key, .value = {NULL, len}};
    uint8_t *value = msy_cs_ok(store) ? msy_memtable_put(store->batch, &row) : NULL;
    store->is_changed = true;
    (void)msy_cs_check(store, value != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY);
    return value;
}

uint8_t *msy_cs_reserve(struct msy_cstore *store, meshsync_bytes key, size_t len)
{
    return index_change(store, key, len, false);
}

void msy_cs_put(struct msy_cstore *store, meshsync_bytes key, meshsync_bytes value)
{
    uint8_t *buffer = msy_cs_reserve(store, key, value.len);
    if (buffer != NULL && value.len > 0) {
        memcpy(buffer, value.data, value.len);
    }
    index_cache(store, key, value);
}

void msy_cs_delete(struct msy_cstore *store, meshsync_bytes key)
{
    (void)index_change(store, key, 0, true);
    index_cache(store, key, msy_bytes(NULL, 0));
}

void msy_cs_delete_all(struct msy_cstore *store, meshsync_bytes prefix)
{
    for (struct msy_store_row row = {0}; msy_cs_next(store, prefix, &row);) {
        msy_cs_delete(store, row.key);
    }
}

const uint8_t *msy_cs_tail(struct msy_cstore *store, meshsync_bytes bytes, size_t len)
{
    static const uint8_t zeros[128] = {0};
    if (bytes.len < len) {
        (void)msy_cs_check(store, MESHSYNC_E_STORE_CORRUPT);
        return zeros;
    }
    return bytes.data + bytes.len - len;
}

void msy_cs_tail_root(struct msy_cstore *store, meshsync_bytes bytes, struct msy_content_root *root)
{
    msy_cs_root_decode(msy_cs_tail(store, bytes, MSY_CS_ROOT_BYTES), root);
}

static meshsync_bytes index_encode(const void *numbers, size_t size, uint8_t *out)
{
    size_t len = 0;
    for (size_t at = 0; at < size; at += sizeof(uint64_t)) {
        uint64_t number;
        memcpy(&number, (const uint8_t *)numbers + at, sizeof number);
        len += msy_put_varint(out + len, number);
    }
    return msy_bytes(out, len);
}

void msy_cs_put_numbers(struct msy_cstore *store, meshsync_bytes key, const void *numbers,
                        size_t size)
{
    uint8_t encoded[INDEX_NUMBERS_MAX * MSY_VARINT_BYTES_MAX];
    msy_cs_put(store, key, index_encode(numbers, size, encoded));
}

bool msy_cs_get_numbers(struct msy_cstore *store, meshsync_bytes key, void *numbers, size_t size)
{
    meshsync_bytes value;
    struct msy_cursor cursor;
    memset(numbers, 0, size);
    const struct msy_cs_slot *slot = index_record_slot(store, key);
    if (slot != NULL && slot->has_record) {
        value = msy_bytes(slot->record, slot->record_len);
    } else {
        value = msy_cs_get(store, key, &value) ? value : msy_bytes(NULL, 0);
        index_cache(store, key, value);
    }
    if (value.len == 0) {
        return false;
    }
    msy_cursor_init(&cursor, value);
    for (size_t at = 0; at < size; at += sizeof(uint64_t)) {
        uint64_t number = 0;
        (void)msy_cursor_varint(&cursor, &number);
        memcpy((uint8_t *)numbers + at, &number, sizeof number);
    }
    return msy_cs_check(store, cursor.failed ? MESHSYNC_E_STORE_CORRUPT : MESHSYNC_OK);
}

bool msy_cs_load_meta(struct msy_cstore *store)
{
    struct msy_cs_meta *meta = &store->meta;
    (void)msy_cs_get_numbers(store, msy_bytes(index_cold_key, 1), &meta->cold, sizeof meta->cold);
    return msy_cs_get_numbers(store, msy_bytes(index_meta_key, 1), meta, INDEX_META_BYTES);
}

/* ---- Operations ---- */

void msy_cs_begin(struct msy_cstore *store)
{
    (void)pthread_mutex_lock(&store->lock);
    store->status = MESHSYNC_OK;
    store->is_changed = false;
    store->meta_before = store->meta;
    store->obsolete_before = store->obsolete.len;
    store->created = 0;
    if (store->disk.memory == NULL && msy_clock_mono_ms() >= store->check_at_ms) {
        index_check_health(store);
    }
}

void msy_cs_begin_update(struct msy_cstore *store)
{
    msy_cs_begin(store);
    if (index_refuses_updates(store)) { /* Recovery calls this while it holds the sync lock. */
        (void)msy_cs_check(store, MESHSYNC_E_IO);
    } else if (msy_memtable_bytes(store->batch) >= INDEX_BATCH_BYTES_MAX ||
               (msy_cs_changed_pages(store) >= INDEX_BATCH_PAGES &&
                store->meta.complete_count + store->meta.queued_count > INDEX_SMALL_CONTENTS) ||
               store->unsynced_bytes >= CSTORE_UNSYNCED_BYTES_MAX ||
               store->dirty.len / 8 >= INDEX_DIRTY_FILES_MAX) {
        store->has_updates = true;
        (void)msy_cs_end(store);
        const meshsync_status status = msy_cstore_sync(store, NULL);
        msy_cs_begin(store);
        (void)msy_cs_check(store, status);
    }
    if (store->options.read_only || store->sync_errno != 0) {
        (void)msy_cs_check(store, store->options.read_only ? MESHSYNC_E_READ_ONLY : MESHSYNC_E_IO);
    }
}

int msy_cs_request_rebuild(const struct msy_cstore *store)
{
    const int fd = openat(store->dir_fd, MSY_CS_REBUILD_NAME, O_RDONLY | O_CREAT | O_CLOEXEC, 0600);
    return fd >= 0 && close(fd) == 0 ? msy_fs_sync_dir(store->dir_fd) : errno;
}

meshsync_status msy_cs_end(struct msy_cstore *store)
{
    const meshsync_status status = store->status;
    if (status == MESHSYNC_OK && store->is_changed) {
        msy_memtable_commit(store->batch);
        store->has_updates = true;
    } else if (status != MESHSYNC_OK) {
        msy_memtable_abort(store->batch);
        if (store->is_changed) {
            msy_cs_slots_free(store);
        }
        store->meta_before.counter = store->meta.counter; /* File names are not reused. */
        store->meta = store->meta_before;
        store->obsolete.len = store->obsolete_before;
        if (store->created != 0) {
            (void)msy_cs_disk_unlink(&store->disk, store->created); /* Else at the next opening. */
        }
    }
    if (status == MESHSYNC_E_STORE_CORRUPT && !store->options.read_only && store->dir_fd >= 0 &&
        !msy_health_is_lost(store->health)) {
        (void)msy_cs_request_rebuild(store); /* Repeated when the damage is next met. */
    }
    /* Only the writer knows when its snapshot becomes outdated. */
    if (store->options.read_only ||
        (status != MESHSYNC_OK && status != MESHSYNC_E_END && status != MESHSYNC_E_NOT_FOUND)) {
        msy_cs_end_reading(store);
    } else if (store->key != NULL && store->txn != NULL) {
        msy_store_release(store->txn, 0);
    }
    (void)pthread_mutex_unlock(&store->lock);
    return status;
}

/* ---- Syncing ---- */

bool msy_cs_is_dirty(const struct msy_cstore *store, uint64_t file)
{
    for (size_t at = 0; at < store->dirty.len; at += 8) {
        const uint64_t entry = msy_get_be64(store->dirty.data + at);
        if (entry == file || entry == UINT64_MAX) { /* See index_sync_files(). */
            return true;
        }
    }
    return false;
}

void msy_cs_mark_dirty(struct msy_cstore *store, uint64_t file)
{
    for (size_t at = store->dirty.len; at > store->syncing_len; at -= 8) {
        if (msy_get_be64(store->dirty.data + at - 8) == file) {
            return;
        }
    }
    (void)msy_cs_check(store, msy_buf_append_be64(&store->dirty, file));
}

/* After a failure, the files stay dirty, and their own syncs tell which of them it concerns. */
static bool index_sync_together(struct msy_cstore *store, bool unlocks)
{
    const size_t len = store->dirty.len;
    if (unlocks) {
        store->syncing_len = len;
        (void)msy_cs_end(store);
    }
    const int result = msy_cs_disk_sync_all(&store->disk);
    if (unlocks) {
        msy_cs_begin(store);
        store->syncing_len = 0;
    }
    if (result == 0) {
        msy_buf_consume(&store->dirty, len);
    }
    return result == 0;
}

/* Syncs the files that are dirty now. With `unlocks`, other operations run meanwhile. */
static void index_sync_files(struct msy_cstore *store, bool unlocks)
{
    if (msy_cs_ok(store) && store->dirty.len / 8 > INDEX_FEW_FILES &&
        index_sync_together(store, unlocks)) {
        return;
    }
    for (size_t left = store->dirty.len / 8; left > 0 && msy_cs_ok(store); left--) {
        const uint64_t file = msy_get_be64(store->dirty.data);
        /* The entry keeps its slot, but a write meanwhile no longer finds it and adds another. */
        msy_put_be64(store->dirty.data, UINT64_MAX);
        if (unlocks) {
            (void)msy_cs_end(store);
        }
        const int result = msy_cs_disk_sync(&store->disk, file);
        if (unlocks) {
            msy_cs_begin(store);
        }
        msy_put_be64(store->dirty.data, file);
        if (msy_cs_check_errno(store, result)) {
            msy_buf_consume(&store->dirty, 8);
        } else if (result != EMFILE && result != ENFILE && result != ENOMEM) {
            store->sync_errno = result;
            store->has_updates = true; /* So that the sync is tried again. */
        }
    }
}

meshsync_status msy_cs_sync_data(struct msy_cstore *store)
{
    (void)pthread_mutex_lock(&store->sync_lock);
    msy_cs_begin(store);
    (void)msy_cs_check_errno(store, store->sync_errno != 0 ? EIO : 0);
    index_sync_files(store, true);
    const meshsync_status status = msy_cs_end(store);
    (void)pthread_mutex_unlock(&store->sync_lock);
    return status;
}

static meshsync_status index_write_batch(struct msy_cstore *store, struct msy_store_txn *txn)
{
    uint8_t encoded[INDEX_NUMBERS_MAX * MSY_VARINT_BYTES_MAX];
    msy_store_use_reserve(txn);
    if (msy_memtable_bytes(store->batch) >= INDEX_DIRECT_BYTES) {
        msy_store_expect_many(txn);
    }
    const struct msy_cstore_cold *cold = &store->meta.cold;
    meshsync_status status = msy_cs_synced_write(store, txn);
    if (status == MESHSYNC_OK && cold->state != MSY_CSTORE_COLD_OFF) {
        status = msy_store_put(txn, MSY_CS_TABLE, msy_bytes(index_cold_key, 1),
                               index_encode(cold, sizeof *cold, encoded), MSY_PUT_ANY);
    }
    return status != MESHSYNC_OK
               ? status
               : msy_store_put(txn, MSY_CS_TABLE, msy_bytes(index_meta_key, 1),
                               index_encode(&store->meta, INDEX_META_BYTES, encoded), MSY_PUT_ANY);
}

/* After a failure, the batch remains for the next attempt. */
static void index_commit(struct msy_cstore *store)
{
    struct msy_store_txn *txn = NULL;
    struct msy_memtable *empty = msy_memtable_new(store->options.alloc);
    msy_cs_end_reading(store);
    store->lacks_addresses = !msy_store_grow_map(store->index, msy_memtable_bytes(store->batch));
    if (!msy_cs_check(store, empty != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY) ||
        !msy_cs_check(store, msy_store_begin(store->index, MSY_TXN_WRITE, &txn)) ||
        !msy_cs_check(store, index_write_batch(store, txn))) {
        msy_store_abort(txn);
    } else if (msy_cs_check(store, msy_store_commit(txn))) {
        msy_memtable_release(store->batch);
        store->batch = empty;
        store->has_updates = false;
        store->unsynced_bytes = 0;
        store->batch_records = 0;
        store->batch_neighbours = 0;
        empty = NULL;
    }
    if (!msy_cs_ok(store)) {
        msy_cs_slots_free(store);
    }
    msy_memtable_release(empty);
}

/* Unlinks the files that the committed index has released. A large one takes long, so other
 * operations run meanwhile. They only append to the list. */
static void index_unlink_obsolete(struct msy_cstore *store)
{
    const size_t len = store->obsolete.len;
    for (size_t at = 0; at < len && msy_cs_ok(store); at += 8) {
        const uint64_t file = msy_get_be64(store->obsolete.data + at);
        (void)msy_cs_end(store);
        const int result = msy_cs_disk_unlink(&store->disk, file);
        msy_cs_begin(store);
        (void)msy_cs_check_errno(store, result);
    }
    if (len > 0 && msy_cs_ok(store)) {
        msy_buf_consume(&store->obsolete, len);
        store->refused_bytes = 0;
    }
}

meshsync_status msy_cstore_sync(struct msy_cstore *store, meshsync_error *error)
{
    (void)pthread_mutex_lock(&store->sync_lock);
    msy_cs_begin(store);
    index_check_health(store);
    (void)msy_cs_check_errno(store, index_refuses_updates(store) ? EIO : 0);
    if (msy_cs_ok(store) && (store->has_updates || store->has_unswept || store->obsolete.len > 0)) {
        struct msy_thread_guard guard;
        msy_thread_guard_files(&guard);
        index_sync_files(store, true);
        index_sync_files(store, false);
        index_commit(store);
        msy_cs_pieces_sweep(store);
        index_unlink_obsolete(store);
        msy_thread_unguard(&guard);
    }
    const meshsync_status status = msy_cs_end(store);
    (void)pthread_mutex_unlock(&store->sync_lock);
    return msy_cs_explain(store, status, error);
}

/* ---- Rows of upper layers ---- */

static void index_check_key(struct msy_cstore *store, meshsync_bytes key)
{
    if (key.len == 0 || key.len > MSY_CSTORE_KEY_BYTES_MAX || key.data[0] < 'a') {
        (void)msy_cs_check(store, MESHSYNC_E_INVALID);
    }
}

static void index_copy(struct msy_cstore *store, meshsync_bytes bytes, struct msy_buf *out)
{
    if (out != NULL && msy_cs_ok(store)) {
        msy_buf_reset(out);
        (void)msy_cs_check(store, msy_buf_append(out, bytes.data, bytes.len));
    }
}

meshsync_status msy_cstore_row_get(struct msy_cstore *store, meshsync_bytes key,
                                   struct msy_buf *value)
{
    meshsync_bytes found = {0};
    msy_cs_begin(store);
    index_check_key(store, key);
    (void)msy_cs_check(store, msy_cs_get(store, key, &found) ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND);
    index_copy(store, found, value);
    return msy_cs_end(store);
}

meshsync_status msy_cstore_row_put(struct msy_cstore *store, meshsync_bytes key,
                                   meshsync_bytes value)
{
    msy_cs_begin_update(store);
    index_check_key(store, key);
    (void)msy_cs_check(store, value.len <= INDEX_BATCH_BYTES_MAX ? MESHSYNC_OK : MESHSYNC_E_LIMIT);
    msy_cs_put(store, key, value);
    return msy_cs_end(store);
}

meshsync_status msy_cstore_row_delete(struct msy_cstore *store, meshsync_bytes key)
{
    msy_cs_begin_update(store);
    index_check_key(store, key);
    if (msy_cs_get(store, key, NULL)) {
        msy_cs_delete(store, key);
    }
    return msy_cs_end(store);
}

meshsync_status msy_cstore_row_next(struct msy_cstore *store, meshsync_bytes prefix,
                                    struct msy_buf *key, struct msy_buf *value)
{
    struct msy_store_row row = {.key = msy_buf_bytes(key)};
    msy_cs_begin(store);
    index_check_key(store, prefix);
    (void)msy_cs_check(store, msy_cs_next(store, prefix, &row) ? MESHSYNC_OK : MESHSYNC_E_END);
    index_copy(store, row.value, value);
    index_copy(store, row.key, key);
    return msy_cs_end(store);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Builds and caches the indexes of large changes, and uses them to read excerpts for one path. */
#include "state/change_index.h"

#include "base/dynamic_array.h"
#include "base/path_encoding.h"
#include "state/erasure_list.h"
#include "wire/msgpack_check.h"

enum {
    /* Reading a smaller record whole costs no more than the rest of a history call. */
    INDEX_RECORD_BYTES_MIN = 16 << 10,
    /* Building an index costs about as much as this many whole reads. Waiting for them keeps single
     * calls fast, and limits the waste if an index is evicted before it is used. */
    INDEX_AFTER_READS = 16,
    /* About a million ops with short keys. The index of the largest change fits. */
    INDEX_CACHE_BYTES_MAX = 64 << 20,
    /* The cache takes at most this fraction of a memory limit, to leave room for commits. */
    INDEX_MEMORY_DIVISOR = 8,
    /* The smallest indexed records of a million rows. An insertion moves up to all slots. */
    INDEX_SLOTS_MAX = 8192,
    /* The marker of an erasure, each ancestor, and the path with its descendants. */
    INDEX_RANGES_MAX = MESHSYNC_PATH_PARTS_MAX + 1
};

/* Follows the path of an op in an outline: a nil payload, and no superseded dots. */
static const uint8_t index_op_end[] = {0xc0, 0x90};

/* A range of a record, with the checksum that it had when the whole record was verified. */
struct index_part {
    uint32_t at, len, crc;
};

/* An index or an excerpt. It is one block, which a pathlog can free as a cached change. The `bytes`
 * of an index are an outline, whose ops end after their paths. */
struct index_change {
    struct msy_pathlog_change change;
    struct index_part head;   /* The record's head and the change's header. */
    struct index_part tail;   /* The record's checksum, which any rewrite changes. */
    struct index_part *parts; /* One for each op. */
    struct msy_pathlog_op *ops;
    uint8_t *bytes;
};

struct msy_index_slot {
    uint64_t lsn;
    struct index_change *index; /* Owned. NULL until the change has been read often enough. */
    uint32_t reads;
};

/* Allocates an object with the fields of `like` and room for its arrays, or returns NULL. */
static struct index_change *index_new(struct msy_alloc *alloc,
                                      const struct msy_pathlog_change *like, uint32_t names,
                                      uint32_t ops, size_t bytes)
{
    const size_t size = sizeof(struct index_change) + names * sizeof(meshsync_bytes) + bytes +
                        ops * (sizeof(struct msy_pathlog_op) + sizeof(struct index_part));
    struct index_change *made = msy_new(alloc, size);
    if (made == NULL) {
        return NULL;
    }
    made->change = *like;
    made->change.size = size;
    made->change.refs = NULL;
    made->change.collections = (meshsync_bytes *)(void *)(made + 1);
    made->change.collections_count = names;
    made->change.ops = made->ops = (void *)(made->change.collections + names);
    made->change.ops_count = ops;
    made->parts = (struct index_part *)(void *)(made->ops + ops);
    made->bytes = (uint8_t *)(made->parts + ops);
    made->change.bytes = msy_bytes(made->bytes, bytes);
    return made;
}

static void index_free(struct msy_alloc *alloc, struct index_change *index)
{
    msy_free(alloc, index, index != NULL ? index->change.size : 0);
}

/* ---- Building ---- */

static struct index_part index_part_of(meshsync_bytes record, const uint8_t *from, size_t len)
{
    return (struct index_part){(uint32_t)(from - record.data), (uint32_t)len,
                               msy_crc32c(0, from, len)};
}

/* Returns the bytes of an op up to the end of its path. */
static meshsync_bytes index_op_start(const struct msy_pathlog_change *whole, uint32_t i)
{
    struct msy_pathlog_decoded op;
    const uint8_t *start = whole->bytes.data + whole->ops[i].at;
    msy_pathlog_read(whole, &whole->ops[i], &op);
    return msy_bytes(start, (size_t)(op.path.data + op.path.len - start));
}

static void index_fill(struct index_change *index, const struct msy_pathlog_change *whole,
                       meshsync_bytes record)
{
    uint8_t *end = index->bytes;
    for (uint32_t i = 0; i < whole->collections_count; i++) {
        const meshsync_bytes name = whole->collections[i];
        index->change.collections[i] = msy_bytes(end, name.len);
        if (name.len > 0) {
            memcpy(end, name.data, name.len);
        }
        end += name.len;
    }
    for (uint32_t i = 0; i < whole->ops_count; i++) {
        const meshsync_bytes start = index_op_start(whole, i);
        meshsync_bytes op = msy_bytes(start.data, whole->bytes.len - whole->ops[i].at);
        struct msy_cursor cursor;
        msy_cursor_init(&cursor, op);
        (void)msy_mp_raw(&cursor, &op); /* The change has been parsed. */
        index->parts[i] = index_part_of(record, op.data, op.len);
        index->ops[i] = whole->ops[i];
        index->ops[i].at = (uint32_t)(end - index->bytes);
        memcpy(end, start.data, start.len);
        memcpy(end + start.len, index_op_end, sizeof index_op_end);
        end += start.len + sizeof index_op_end;
    }
}

/* Indexes the change that `log` has just loaded and verified. Returns NULL without memory. */
static struct index_change *index_of(struct msy_alloc *alloc, const struct msy_pathlog *log,
                                     const struct msy_pathlog_change *whole, size_t record_len)
{
    const meshsync_bytes record = {whole->bytes.data - MSY_RECORD_HEAD_BYTES, record_len};
    size_t bytes = 0;
    for (uint32_t i = 0; i < whole->collections_count; i++) {
        bytes += whole->collections[i].len;
    }
    for (uint32_t i = 0; i < whole->ops_count; i++) {
        bytes += index_op_start(whole, i).len + sizeof index_op_end;
    }
    struct index_change *index =
        index_new(alloc, whole, whole->collections_count, whole->ops_count, bytes);
    if (index != NULL) {
        index->head = index_part_of(record, record.data,
                                    (size_t)(log->parsed->body_bytes.data - record.data));
        index->tail = index_part_of(record, record.data + record.len - MSY_RECORD_CRC_BYTES,
                                    MSY_RECORD_CRC_BYTES);
        index_fill(index, whole, record);
    }
    return index;
}

/* ---- The cache. These functions need its lock. ---- */

static int index_slot_order(const void *item, const void *key)
{
    const uint64_t lsn = ((const struct msy_index_slot *)item)->lsn;
    return (lsn > *(const uint64_t *)key) - (lsn < *(const uint64_t *)key);
}

static void index_remove(struct msy_change_indexes *all, uint32_t at)
{
    struct index_change *index = all->slots[at].index;
    all->bytes_kept -= index != NULL ? index->change.size : 0;
    index_free(all->alloc, index);
    msy_array_close_gap(all->slots, all->count--, at, sizeof *all->slots);
}

/* The choice is pseudorandom. Histories visit changes in cycles, so evicting the oldest would miss
 * every time once a cycle exceeds the cache. */
static void index_evict(struct msy_change_indexes *all)
{
    all->evictions += 1;
    index_remove(all, msy_crc32c(0, &all->evictions, sizeof all->evictions) % all->count);
}

/* Finds or adds the slot of a change. Returns NULL without memory. */
static struct msy_index_slot *index_slot(struct msy_change_indexes *all, uint64_t lsn)
{
    uint32_t at = 0;
    while (
        !msy_array_find(all->slots, all->count, sizeof *all->slots, &lsn, index_slot_order, &at)) {
        if (all->count == INDEX_SLOTS_MAX) {
            index_evict(all);
        } else if (msy_array_grow(all->alloc, &all->slots, &all->cap, all->count + 1,
                                  sizeof *all->slots)) {
            msy_array_open_gap(all->slots, all->count++, at, sizeof *all->slots);
            all->slots[at] = (struct msy_index_slot){.lsn = lsn};
        } else {
            return NULL;
        }
    }
    return &all->slots[at];
}

/* Replaces the index of a change, and takes `index`, which may be NULL. */
static void index_replace(struct msy_change_indexes *all, uint64_t lsn, struct index_change *index)
{
    const size_t share = all->alloc->bytes_max / INDEX_MEMORY_DIVISOR;
    const size_t most = share > 0 && share < INDEX_CACHE_BYTES_MAX ? share : INDEX_CACHE_BYTES_MAX;
    struct msy_index_slot *slot = NULL;
    uint32_t at = 0;
    if (msy_array_find(all->slots, all->count, sizeof *all->slots, &lsn, index_slot_order, &at)) {
        index_remove(all, at);
    }
    if (index != NULL && index->change.size <= most) {
        while (all->bytes_kept + index->change.size > most) {
            index_evict(all);
        }
        slot = index_slot(all, lsn);
    }
    if (slot == NULL) {
        index_free(all->alloc, index);
        return;
    }
    slot->index = index;
    all->bytes_kept += index->change.size;
}

void msy_change_indexes_fini(struct msy_change_indexes *indexes)
{
    while (indexes->count > 0) {
        index_remove(indexes, indexes->count - 1);
    }
    msy_free(indexes->alloc, indexes->slots, indexes->cap * sizeof *indexes->slots);
    indexes->slots = NULL;
    indexes->cap = 0;
}

/* ---- Excerpts ---- */

struct index_range {
    const struct msy_pathlog_op *ops;
    uint32_t count;
};

/* Finds the ops of the focus in path order, after the marker of an erasure. Returns the number of
 * ranges. */
static uint32_t index_select(const struct msy_pathlog_change *outline,
                             const struct msy_focus *focus,
                             struct index_range ranges[INDEX_RANGES_MAX])
{
    const meshsync_bytes path = focus->path;
    struct index_range *at = ranges;
    msy_pathlog_ops(outline, msy_key_name(""), msy_erased_path(), &at->ops, &at->count);
    at++;
    for (size_t len = msy_path_first_bytes(path);
         len < path.len && at + 1 < ranges + INDEX_RANGES_MAX; at++) {
        msy_pathlog_ops(outline, focus->collection, msy_bytes(path.data, len), &at->ops,
                        &at->count);
        len += msy_path_first_bytes(msy_bytes(path.data + len, path.len - len));
    }
    msy_pathlog_below(outline, focus->collection, path, &at->ops, &at->count);
    return (uint32_t)(at - ranges) + 1;
}

/* Lays out an excerpt, whose bytes remain to be read. Returns NULL without memory. */
static struct index_change *index_plan(struct msy_alloc *alloc, const struct index_change *index,
                                       const struct msy_focus *focus)
{
    struct index_range ranges[INDEX_RANGES_MAX];
    const uint32_t ranges_count = index_select(&index->change, focus, ranges);
    size_t bytes = index->head.len;
    uint32_t count = 0;
    for (const struct index_range *range = ranges; range < ranges + ranges_count; range++) {
        for (uint32_t i = 0; i < range->count; i++, count++) {
            bytes += index->parts[range->ops + i - index->ops].len;
        }
    }
    struct index_change *made = index_new(alloc, &index->change, 2, count, bytes);
    if (made == NULL) {
        return NULL;
    }
    made->head = index->head;
    made->tail = index->tail;
    made->change.collections[0] = msy_key_name("");
    made->change.collections[1] = focus->collection;
    made->change.bytes =
        msy_bytes(made->bytes + MSY_RECORD_HEAD_BYTES, bytes - MSY_RECORD_HEAD_BYTES);
    uint32_t at = index->head.len - MSY_RECORD_HEAD_BYTES;
    count = 0;
    for (const struct index_range *range = ranges; range < ranges + ranges_count; range++) {
        for (uint32_t i = 0; i < range->count; i++, count++) {
            made->parts[count] = index->parts[range->ops + i - index->ops];
            made->ops[count] = range->ops[i];
            made->ops[count].collection = range == ranges ? 0 : 1;
            made->ops[count].at = at;
            at += made->parts[count].len;
        }
    }
    return made;
}

static meshsync_status index_get(struct msy_store_txn *txn, uint64_t lsn,
                                 struct msy_store_range *range, meshsync_bytes *bytes)
{
    uint8_t key[8];
    return msy_store_suspect(
        txn, lsn, msy_store_get_range(txn, MSY_TABLE_LOG, msy_key_log(key, lsn), range, bytes));
}

/* Copies a part of a record. Returns E_NOT_FOUND if it differs from the part that was indexed. */
static meshsync_status index_read_part(struct msy_store_txn *txn, uint64_t lsn,
                                       const struct index_part *part, uint8_t *to)
{
    const uint32_t mark = msy_store_mark(txn);
    struct msy_store_range range = {.at = part->at, .len = part->len};
    meshsync_bytes bytes;
    meshsync_status status = index_get(txn, lsn, &range, &bytes);
    if (status == MESHSYNC_OK) {
        const bool same = bytes.len == part->len &&
                          msy_crc32c(0, memcpy(to, bytes.data, bytes.len), bytes.len) == part->crc;
        status = same ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND;
    }
    msy_store_release(txn, mark);
    return status;
}

static meshsync_status index_read(const struct msy_pathlog *log, struct index_change *excerpt)
{
    const uint64_t lsn = excerpt->change.lsn;
    uint8_t tail[MSY_RECORD_CRC_BYTES];
    meshsync_status status = index_read_part(log->txn, lsn, &excerpt->tail, tail);
    if (status == MESHSYNC_OK) {
        status = index_read_part(log->txn, lsn, &excerpt->head, excerpt->bytes);
    }
    for (uint32_t i = 0; i < excerpt->change.ops_count && status == MESHSYNC_OK; i++) {
        status = index_read_part(log->txn, lsn, &excerpt->parts[i],
                                 excerpt->bytes + MSY_RECORD_HEAD_BYTES + excerpt->ops[i].at);
    }
    return status == MESHSYNC_OK
               ? msy_history_authorized(log->txn, log->space, lsn, &excerpt->change.authorized)
               : status;
}

/* ---- Loading ---- */

static void index_publish(struct msy_change_indexes *all, uint64_t lsn, struct index_change *index)
{
    all->lock(all->user);
    index_replace(all, lsn, index);
    all->unlock(all->user);
}

/* Indexes a change and plans an excerpt of it. */
static meshsync_status index_build(const struct msy_pathlog *log, const struct msy_focus *focus,
                                   uint64_t lsn, size_t record_len, struct index_change **excerpt)
{
    struct msy_pathlog unfiltered;
    struct msy_pathlog_change *whole = NULL;
    struct index_change *index = NULL;
    msy_pathlog_init(&unfiltered, log->alloc, log->txn, log->space);
    const meshsync_status status = msy_pathlog_change(&unfiltered, lsn, &whole);
    if (status == MESHSYNC_OK && !whole->discarded) {
        index = index_of(focus->indexes->alloc, &unfiltered, whole, record_len);
    }
    msy_pathlog_fini(&unfiltered);
    *excerpt = index != NULL ? index_plan(log->alloc, index, focus) : NULL;
    index_publish(focus->indexes, lsn, index);
    return status == MESHSYNC_E_NO_MEMORY ? MESHSYNC_OK : status;
}

/* Plans an excerpt if the change has an index, or now deserves one. Otherwise *excerpt is NULL. A
 * whole read needs no index, so a lack of memory is no error here. */
static meshsync_status index_find(const struct msy_pathlog *log, const struct msy_focus *focus,
                                  uint64_t lsn, size_t record_len, struct index_change **excerpt)
{
    struct msy_change_indexes *all = focus->indexes;
    all->lock(all->user);
    struct msy_index_slot *slot = index_slot(all, lsn);
    const bool builds = slot != NULL && slot->index == NULL && slot->reads++ == INDEX_AFTER_READS;
    *excerpt =
        slot != NULL && slot->index != NULL ? index_plan(log->alloc, slot->index, focus) : NULL;
    all->unlock(all->user);
    return builds ? index_build(log, focus, lsn, record_len, excerpt) : MESHSYNC_OK;
}

static meshsync_status index_load(const struct msy_pathlog *log, uint64_t lsn,
                                  struct msy_pathlog_change **change)
{
    const struct msy_focus *focus = log->wants_user;
    struct msy_store_range range = {.len = 1};
    struct index_change *excerpt = NULL;
    meshsync_bytes ignored;
    meshsync_status status = index_get(log->txn, lsn, &range, &ignored);
    if (status == MESHSYNC_OK && range.total >= INDEX_RECORD_BYTES_MIN) {
        status = index_find(log, focus, lsn, range.total, &excerpt);
    }
    if (excerpt == NULL) {
        return status == MESHSYNC_OK ? MESHSYNC_E_NOT_FOUND : status;
    }
    status = index_read(log, excerpt);
    if (status == MESHSYNC_OK) {
        *change = &excerpt->change;
        return status;
    }
    /* The whole read that follows E_NOT_FOUND tells a rewritten record from a damaged one. */
    index_free(log->alloc, excerpt);
    index_publish(focus->indexes, lsn, NULL);
    return status;
}

static bool index_wants(const void *user, meshsync_bytes path)
{
    const meshsync_bytes wanted = ((const struct msy_focus *)user)->path;
    const size_t len = path.len < wanted.len ? path.len : wanted.len;
    return memcmp(path.data, wanted.data, len) == 0 || msy_bytes_equal(path, msy_erased_path());
}

void msy_focus_apply(const struct msy_focus *focus, struct msy_pathlog *log)
{
    msy_pathlog_filter(log, index_wants, focus);
    log->load_excerpt = index_load;
}

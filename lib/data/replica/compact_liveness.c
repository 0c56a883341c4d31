/* SPDX-License-Identifier: Apache-2.0 */
/* Caches information about the changes that compaction visits: the offsets of their ops, and
 * bitmaps of their superseded ops. */
#include "replica/compact_liveness.h"

#include "base/error.h"
#include "base/path_encoding.h"
#include "replica/change_loader.h"
#include "replica/common.h"
#include "replica/ttl_schedule.h"
#include "wire/change_slice.h"
#include "wire/msgpack_check.h"

enum {
    /* Cache sizes, each a power of two. Large changes have their own slots, so that small changes
     * cannot evict them. Rereading a large change takes milliseconds. */
    LIVENESS_SMALL = 256,
    LIVENESS_LARGE = 256,
    /* The large slots double while changes are reread. This holds offsets for 100 million ops. */
    LIVENESS_BYTES_MAX = 48 << 20,
    LIVENESS_MEMORY_SHARE = 16, /* Under a memory limit, they take at most this fraction of it. */
    LIVENESS_PARTS = 1024,
    LIVENESS_OPS_SMALL = 32,
    LIVENESS_STRIDE = 32 /* The offset of every 32nd op is cached. */
};

/* Bitmap of the superseded ops in one range of a change's ops. It combines the stored bits with the
 * bits set in the current compaction step. */
struct liveness_part {
    uint64_t lsn; /* 0 if the slot is empty. */
    uint32_t part;
    bool dirty;
    uint8_t bits[MSY_DEAD_PART_BYTES];
};

struct msy_liveness {
    struct msy_replica *replica;
    struct msy_space_state *space;
    struct msy_loader loader; /* The change being read. */
    size_t read_bytes;        /* Since msy_liveness_has_read_much() was last true. */
    struct msy_liveness_entry small[LIVENESS_SMALL];
    struct msy_liveness_entry *large; /* Owned. */
    uint32_t large_count;
    uint32_t
        misses; /* Large changes that were read into an occupied slot, since the last growth. */
    uint32_t step;
    size_t places_bytes;
    struct liveness_part parts[LIVENESS_PARTS];
};

struct msy_liveness *msy_liveness_new(struct msy_replica *replica)
{
    struct msy_liveness *cache =
        (struct msy_liveness *)msy_new_array(replica->alloc, 1, sizeof *cache);
    if (cache == NULL) {
        return NULL;
    }
    cache->large = (struct msy_liveness_entry *)msy_new_array(replica->alloc, LIVENESS_LARGE,
                                                              sizeof *cache->large);
    if (cache->large == NULL) {
        msy_free(replica->alloc, cache, sizeof *cache);
        return NULL;
    }
    cache->large_count = LIVENESS_LARGE;
    cache->replica = replica;
    msy_loader_init(&cache->loader, replica->alloc);
    return cache;
}

static size_t liveness_places_bytes(const struct msy_liveness_entry *entry)
{
    return ((size_t)entry->places_count + entry->collections_count) * sizeof *entry->places;
}

static void liveness_drop(struct msy_liveness *cache, struct msy_liveness_entry *entry)
{
    cache->places_bytes -= liveness_places_bytes(entry);
    msy_free(cache->replica->alloc, entry->places, liveness_places_bytes(entry));
    memset(entry, 0, sizeof *entry);
}

void msy_liveness_clear(struct msy_liveness *cache)
{
    for (uint32_t i = 0; i < LIVENESS_SMALL; i++) {
        liveness_drop(cache, &cache->small[i]);
    }
    for (uint32_t i = 0; i < cache->large_count && cache->places_bytes > 0; i++) {
        liveness_drop(cache, &cache->large[i]);
    }
}

void msy_liveness_free(struct msy_liveness *cache)
{
    if (cache == NULL) {
        return;
    }
    msy_liveness_clear(cache);
    msy_loader_fini(&cache->loader);
    msy_free(cache->replica->alloc, cache->large, cache->large_count * sizeof *cache->large);
    msy_free(cache->replica->alloc, cache, sizeof *cache);
}

/* Doubles the large slots. If memory is short, the cache stays as it is. */
static void liveness_grow(struct msy_liveness *cache)
{
    const uint32_t count = 2 * cache->large_count;
    struct msy_liveness_entry *large =
        (struct msy_liveness_entry *)msy_new_array(cache->replica->alloc, count, sizeof *large);
    cache->misses = 0;
    if (large == NULL) {
        return;
    }
    for (uint32_t i = 0; i < cache->large_count; i++) {
        if (cache->large[i].lsn != 0) {
            large[cache->large[i].lsn & (count - 1)] = cache->large[i];
        }
    }
    msy_free(cache->replica->alloc, cache->large, cache->large_count * sizeof *large);
    cache->large = large;
    cache->large_count = count;
}

void msy_liveness_begin(struct msy_liveness *cache, struct msy_space_state *space)
{
    const size_t share = cache->replica->alloc->bytes_max / LIVENESS_MEMORY_SHARE;
    const size_t bytes_max = share != 0 && share < LIVENESS_BYTES_MAX ? share : LIVENESS_BYTES_MAX;
    const size_t bytes = cache->places_bytes + cache->large_count * sizeof *cache->large;
    cache->space = space;
    cache->step += 1;
    if (cache->misses >= LIVENESS_LARGE && 2 * bytes <= bytes_max) {
        liveness_grow(cache);
    } else if (cache->large_count > LIVENESS_LARGE && bytes > bytes_max) {
        msy_liveness_clear(cache);
    }
    for (uint32_t i = 0; i < LIVENESS_PARTS; i++) {
        cache->parts[i].lsn = 0;
    }
}

/* ---- Bitmaps ---- */

static meshsync_status liveness_write(struct msy_liveness *cache, struct liveness_part *part)
{
    if (part->lsn == 0 || !part->dirty) {
        return MESHSYNC_OK;
    }
    part->dirty = false;
    return msy_watermark_mark_part(cache->replica->txn, cache->space->number, part->lsn, part->part,
                                   part->bits);
}

static struct liveness_part *liveness_part(struct msy_liveness *cache, uint64_t lsn, uint32_t part)
{
    return &cache->parts[(lsn * 67 + part) & (LIVENESS_PARTS - 1)];
}

static uint32_t liveness_parts(const struct msy_liveness_entry *entry)
{
    return (entry->ops + MSY_DEAD_PART_OPS - 1) / MSY_DEAD_PART_OPS;
}

/* Writes the modified bitmaps of a change's superseded ops to the store. If `drop` is set, discards
 * the bitmaps instead. */
static meshsync_status liveness_flush_entry(struct msy_liveness *cache,
                                            struct msy_liveness_entry *entry, bool drop)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; entry->dirty && i < liveness_parts(entry); i++) {
        struct liveness_part *part = liveness_part(cache, entry->lsn, i);
        if (part->lsn == entry->lsn && part->part == i && status == MESHSYNC_OK) {
            status = drop ? MESHSYNC_OK : liveness_write(cache, part);
            part->lsn = 0;
        }
    }
    entry->dirty = false;
    return status;
}

meshsync_status msy_liveness_flush(struct msy_liveness *cache)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < LIVENESS_PARTS && status == MESHSYNC_OK; i++) {
        status = liveness_write(cache, &cache->parts[i]);
    }
    return status;
}

void msy_liveness_evict(struct msy_liveness *cache, struct msy_liveness_entry *entry)
{
    (void)liveness_flush_entry(cache, entry, true); /* This call writes nothing, so it cannot
                                                       fail. */
    liveness_drop(cache, entry);
}

/* ---- Changes ---- */

meshsync_status msy_liveness_defined(const struct msy_liveness *cache, meshsync_bytes path,
                                     uint32_t *collection)
{
    uint8_t scratch[MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes word;
    meshsync_bytes name;
    const bool named = msy_path_next(&path, scratch, &word) &&
                       msy_path_next(&path, scratch, &name) && name.len > 0 &&
                       name.len <= MESHSYNC_NAME_BYTES_MAX;
    const meshsync_status status =
        named ? msy_control_number(cache->replica->txn, cache->space->number, name, collection)
              : MESHSYNC_E_NOT_FOUND;
    if (status == MESHSYNC_E_NOT_FOUND) {
        *collection = MSY_WATERMARKS_SHARED;
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static bool liveness_defines(const struct msy_change *change, const struct msy_op *op)
{
    return op->form != MSY_OP_DROPPED &&
           msy_image_op_is_definition(change->collections[op->collection], op->path);
}

/* Stores the local numbers of the change's collections in entry->places, after the op offsets. */
static meshsync_status liveness_numbers(struct msy_liveness *cache, const struct msy_change *change,
                                        struct msy_liveness_entry *entry)
{
    for (uint32_t i = 0; i < change->collections_count; i++) {
        struct msy_collection_state *collection = NULL;
        const meshsync_bytes name = change->collections[i];
        meshsync_status status =
            msy_replica_collection(cache->replica, cache->space, name, false, &collection);
        if (status != MESHSYNC_OK) { /* The number must exist, because it was assigned when the
                                        change was applied. */
            return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
        }
        entry->places[entry->places_count + i] = collection->number;
        entry->control = name.len == 0 ? collection->number : entry->control;
    }
    meshsync_status status = MESHSYNC_OK;
    uint32_t next = change->collections_count;
    for (uint32_t i = 0; next < entry->collections_count && status == MESHSYNC_OK; i++) {
        if (liveness_defines(change, &change->ops[i])) {
            uint32_t *number = &entry->places[entry->places_count + next++];
            status = msy_liveness_defined(cache, change->ops[i].path, number);
            entry->unnumbered = entry->unnumbered || *number == MSY_WATERMARKS_SHARED;
        }
    }
    return status;
}

static meshsync_status liveness_read(struct msy_liveness *cache, const struct msy_change *change,
                                     struct msy_liveness_entry *entry)
{
    entry->places_count = (change->ops_count + LIVENESS_STRIDE - 1) / LIVENESS_STRIDE * 2;
    entry->collections_count = change->collections_count;
    for (uint32_t i = 0; i < change->ops_count; i++) {
        entry->collections_count += liveness_defines(change, &change->ops[i]) ? 1 : 0;
    }
    entry->places = (uint32_t *)msy_new_array(
        cache->replica->alloc, (size_t)entry->places_count + entry->collections_count,
        sizeof *entry->places);
    if (entry->places == NULL) {
        entry->places_count = 0;
        entry->collections_count = 0;
        return MESHSYNC_E_NO_MEMORY;
    }
    size_t largest = 1;
    cache->places_bytes += liveness_places_bytes(entry);
    entry->ops = change->ops_count;
    for (uint32_t i = 0; i < change->ops_count; i++) {
        const struct msy_op *op = &change->ops[i];
        entry->values += op->kind == MSY_OP_ERASE && op->form == MSY_OP_INTACT ? 0 : 1;
        entry->dropped += op->form == MSY_OP_DROPPED ? 1 : 0;
        largest = op->payload.len > largest ? op->payload.len : largest;
        uint32_t *place = &entry->places[(size_t)(i / LIVENESS_STRIDE) * 2];
        place[0] = i % LIVENESS_STRIDE == 0 ? op->at : place[0];
        place[1] |= op->kind != MSY_OP_ERASE ? 1U << i % LIVENESS_STRIDE : 0;
    }
    entry->half_ops = (uint32_t)(change->bytes.len / 2 / largest) + 1;
    return liveness_numbers(cache, change, entry);
}

/* `change` is ignored for a stub. */
static meshsync_status liveness_put(struct msy_liveness *cache, uint64_t lsn,
                                    const struct msy_record *record,
                                    const struct msy_change *change)
{
    const bool whole = !msy_record_is_stub(record);
    struct msy_liveness_entry *entry = whole && change->ops_count > LIVENESS_OPS_SMALL
                                           ? &cache->large[lsn & (cache->large_count - 1)]
                                           : &cache->small[lsn & (LIVENESS_SMALL - 1)];
    struct msy_liveness_entry made = {.lsn = lsn, .step = cache->step};
    meshsync_status status = MESHSYNC_OK;
    if (whole) { /* Before the first write, because the change may borrow from the store. */
        made.stays = (record->flags & MSY_RECORD_RETAINED) != 0;
        made.expiry_ms = msy_ttl_scheduled(cache->replica, change, lsn, record->flags).at_ms;
        status = liveness_read(cache, change, &made);
    }
    status = status == MESHSYNC_OK ? liveness_flush_entry(cache, entry, false) : status;
    liveness_drop(cache, status == MESHSYNC_OK ? entry : &made);
    if (status == MESHSYNC_OK) {
        *entry = made;
    }
    return status;
}

bool msy_liveness_has_read_much(struct msy_liveness *cache)
{
    const bool much = cache->read_bytes >= MSY_SLICE_BYTES;
    cache->read_bytes = much ? 0 : cache->read_bytes;
    return much;
}

/* Returns the entry of a change, or one with another LSN. */
static struct msy_liveness_entry *liveness_find(struct msy_liveness *cache, uint64_t lsn)
{
    struct msy_liveness_entry *entry = &cache->large[lsn & (cache->large_count - 1)];
    entry = entry->lsn == lsn ? entry : &cache->small[lsn & (LIVENESS_SMALL - 1)];
    if (entry->step != cache->step) {
        entry->step = cache->step;
        entry->counted = false;
        entry->kept = false;
        if (entry->unnumbered) {
            liveness_drop(cache, entry);
        }
    }
    return entry;
}

meshsync_status msy_liveness_offer(struct msy_liveness *cache, uint64_t lsn,
                                   const struct msy_record *record, const struct msy_change *change)
{
    return liveness_find(cache, lsn)->lsn == lsn ? MESHSYNC_OK
                                                 : liveness_put(cache, lsn, record, change);
}

meshsync_status msy_liveness_prepare(struct msy_liveness *cache, uint64_t lsn)
{
    struct msy_record record;
    if (liveness_find(cache, lsn)->lsn == lsn) {
        return MESHSYNC_OK;
    }
    const meshsync_status status =
        msy_loader_slice(&cache->loader, cache->replica->txn, lsn, &record);
    if (status != MESHSYNC_OK) {
        return status;
    }
    cache->read_bytes += record.change.len;
    if (cache->loader.change.ops_count > LIVENESS_OPS_SMALL &&
        cache->large[lsn & (cache->large_count - 1)].lsn != 0) {
        cache->misses += 1;
    }
    return msy_liveness_offer(cache, lsn, &record, &cache->loader.change);
}

meshsync_status msy_liveness_get(struct msy_liveness *cache, uint64_t lsn,
                                 struct msy_liveness_entry **entry)
{
    meshsync_status status = MESHSYNC_OK;
    do {
        status = msy_liveness_prepare(cache, lsn);
    } while (status == MESHSYNC_E_BUSY);
    *entry = liveness_find(cache, lsn);
    if (status == MESHSYNC_OK && !(*entry)->counted) {
        status =
            msy_history_dead_count(cache->replica->txn, cache->space->number, lsn, &(*entry)->dead);
        (*entry)->counted = status == MESHSYNC_OK;
    }
    return status;
}

/* ---- Superseding ops ---- */

/* Sets *match if the op is at the expected path and is of a kind that can be superseded. */
static meshsync_status liveness_match(struct msy_liveness *cache,
                                      const struct msy_liveness_entry *entry,
                                      const struct msy_liveness_op *op, bool *match)
{
    uint8_t key[8];
    meshsync_bytes ops;
    struct msy_cursor cursor;
    uint32_t parts = 0;
    uint64_t collection = 0;
    uint64_t kind = 0;
    meshsync_bytes passed;
    meshsync_bytes path = {NULL, 0};
    *match = false;
    if (op->index >= entry->ops) {
        return MESHSYNC_OK;
    }
    const size_t stride = op->index / LIVENESS_STRIDE;
    const size_t at = entry->places[stride * 2];
    struct msy_store_range range = {.at = MSY_RECORD_HEAD_BYTES + at,
                                    .len = (stride + 1) * LIVENESS_STRIDE < entry->ops
                                               ? entry->places[stride * 2 + 2] - at
                                               : SIZE_MAX};
    const meshsync_status status = msy_store_get_range(cache->replica->txn, MSY_TABLE_LOG,
                                                       msy_key_log(key, op->lsn), &range, &ops);
    if (status != MESHSYNC_OK || ops.len == 0) {
        return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT
                                                                       : status;
    }
    msy_cursor_init(&cursor, ops);
    for (uint32_t i = 0; i < op->index % LIVENESS_STRIDE; i++) {
        (void)msy_mp_raw(&cursor, &passed);
    }
    if (msy_change_at_dropped(&cursor)) {
        return MESHSYNC_OK;
    }
    if (!msy_mp_array(&cursor, &parts) || !msy_mp_uint(&cursor, &collection) ||
        !msy_mp_uint(&cursor, &kind) || !msy_mp_bin(&cursor, &path) ||
        collection >= entry->collections_count) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    *match = kind != MSY_OP_ERASE && kind != MSY_OP_ADD && (kind == MSY_OP_RESET) == op->resets &&
             kind != MSY_OP_CLEAR &&
             msy_liveness_collection(entry, (uint32_t)collection) == op->collection &&
             msy_bytes_equal(path, op->path);
    return MESHSYNC_OK;
}

/* Loads one bitmap of a change's superseded ops. `number` selects the range of ops that the bitmap
 * covers. */
static meshsync_status liveness_open(struct msy_liveness *cache,
                                     const struct msy_liveness_entry *entry, uint32_t number,
                                     struct liveness_part **found)
{
    struct liveness_part *part = liveness_part(cache, entry->lsn, number);
    meshsync_status status = MESHSYNC_OK;
    *found = part;
    if (part->lsn == entry->lsn && part->part == number) {
        return MESHSYNC_OK;
    }
    status = liveness_write(cache, part);
    part->lsn = 0;
    if (status != MESHSYNC_OK) {
        return status;
    }
    memset(part->bits, 0, sizeof part->bits);
    if (entry->dead > 0) {
        status = msy_history_dead_part(cache->replica->txn, cache->space->number, entry->lsn,
                                       number, part->bits);
    }
    if (status == MESHSYNC_OK) {
        part->lsn = entry->lsn;
        part->part = number;
        part->dirty = false;
    }
    return status;
}

meshsync_status msy_liveness_has_value(struct msy_liveness *cache,
                                       const struct msy_liveness_entry *entry, bool *has)
{
    meshsync_status status = MESHSYNC_OK;
    *has = false;
    for (uint32_t i = 0; i < entry->ops && !*has && status == MESHSYNC_OK; i += 8) {
        struct liveness_part *part = NULL;
        const uint32_t values = entry->places[i / LIVENESS_STRIDE * 2 + 1] >> i % LIVENESS_STRIDE;
        status = liveness_open(cache, entry, i / MSY_DEAD_PART_OPS, &part);
        *has = status == MESHSYNC_OK &&
               (values & (0xffU ^ part->bits[i % MSY_DEAD_PART_OPS / 8])) != 0;
    }
    return status;
}

static meshsync_status liveness_set(struct msy_liveness *cache, struct msy_liveness_entry *entry,
                                    uint32_t index)
{
    struct liveness_part *part = NULL;
    const uint32_t bit = index % MSY_DEAD_PART_OPS;
    meshsync_status status = liveness_open(cache, entry, index / MSY_DEAD_PART_OPS, &part);
    if (status == MESHSYNC_OK && (part->bits[bit / 8] & (1U << (bit % 8))) == 0) {
        part->bits[bit / 8] = (uint8_t)(part->bits[bit / 8] | (1U << (bit % 8)));
        part->dirty = true;
        entry->dirty = true;
        entry->dead += 1;
    }
    return status;
}

meshsync_status msy_liveness_mark(struct msy_liveness *cache, uint64_t lsn, uint32_t index,
                                  struct msy_liveness_entry **entry)
{
    meshsync_status status = msy_liveness_get(cache, lsn, entry);
    if (status == MESHSYNC_OK && index >= (*entry)->ops) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    return status == MESHSYNC_OK ? liveness_set(cache, *entry, index) : status;
}

meshsync_status msy_liveness_supersede(struct msy_liveness *cache, const struct msy_liveness_op *op,
                                       struct msy_liveness_entry **entry)
{
    bool match = false;
    meshsync_status status = msy_liveness_get(cache, op->lsn, entry);
    if (status == MESHSYNC_OK) {
        status = liveness_match(cache, *entry, op, &match);
    }
    return status == MESHSYNC_OK && match ? liveness_set(cache, *entry, op->index) : status;
}

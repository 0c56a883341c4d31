/* SPDX-License-Identifier: Apache-2.0 */
/* Frees disk space: evicts contents, and compacts packs by moving their live entries. */
#include "content_store/budget.h"

#include <errno.h>
#include <sys/stat.h>

#include "content_store/decoders.h"
#include "content_store/deleted.h"
#include "content_store/extents.h"
#include "content_store/uses.h"

enum {
    BUDGET_UNCHECKED_BYTES = 256 << 10, /* Negligible beside the reserve of the disk. */
    BUDGET_EVICTIONS_MAX = 2048,        /* In one operation, to bound the batch. */
    BUDGET_SMALL_CACHE_BYTES = 4 << 20, /* Too small to give up any room to the index. */
    BUDGET_FIRST_RANK_MS = 10000,       /* Puts a lifetime of two days into the last rank. */
    /* Less garbage is not worth a disk sync. */
    BUDGET_RELEASE_BYTES = 256 << 10,
    /* The latest reads are spared, because another process may be about to repeat them. */
    BUDGET_RECENT_TICKS = 32,
    /* Eviction goes on until this share of the store is garbage, which bounds the bytes that
     * compaction copies for each byte that it frees. */
    BUDGET_GARBAGE_ONE_IN = 8
};

static int64_t budget_allowed(const struct msy_cstore *store)
{
    const uint64_t used =
        store->meta.used_bytes + store->meta.garbage_bytes + store->reserved_bytes;
    return (int64_t)store->options.bytes_max - (int64_t)used;
}

/* Returns the bytes that can be stored now, which is negative if the store is too large. */
static int64_t budget_free(const struct msy_cstore *store)
{
    const int64_t allowed = budget_allowed(store);
    const int64_t spare = msy_cs_disk_spare(&store->disk);
    return allowed < spare ? allowed : spare;
}

bool msy_cs_has_room(const struct msy_cstore *store, uint64_t disk_bytes, uint64_t budget_bytes)
{
    return budget_allowed(store) >= (int64_t)budget_bytes &&
           msy_cs_disk_spare(&store->disk) >= (int64_t)disk_bytes;
}

bool msy_cs_bypasses_budget(struct msy_cstore *store, const struct msy_content_root *root,
                            uint64_t bytes)
{
    struct msy_cs_record record;
    if (root == NULL) {
        return false;
    }
    msy_cs_load(store, root, &record);
    return (msy_cs_is_passing(&record.is) || msy_cs_root_equal(root, &store->freed)) &&
           msy_cs_disk_spare(&store->disk) >= (int64_t)bytes;
}

static uint64_t budget_attainable(const struct msy_cstore *store)
{
    const int64_t bytes =
        budget_free(store) + (int64_t)(store->meta.evictable_bytes + store->meta.garbage_bytes);
    return bytes > 0 ? (uint64_t)bytes : 0;
}

meshsync_status msy_cstore_totals(struct msy_cstore *store, struct msy_cstore_totals *totals)
{
    const struct msy_cs_meta *meta = &store->meta;
    msy_cs_begin(store);
    if (store->options.read_only) {
        (void)msy_cs_load_meta(store);
    }
    const int64_t spare = msy_cs_disk_spare(&store->disk);
    *totals = (struct msy_cstore_totals){
        .cold = meta->cold,
        .complete_count = meta->complete_count,
        .complete_bytes = meta->complete_bytes,
        .queued_count = meta->queued_count,
        .queued_bytes = meta->queued_bytes,
        .missing_count = meta->missing_count,
        .missing_bytes = meta->missing_bytes,
        .cached_bytes = meta->cached_bytes,
        .unread_bytes = meta->unread_bytes,
        .disk_bytes = meta->used_bytes + meta->garbage_bytes,
        .garbage_bytes = meta->garbage_bytes,
        .bytes_max = store->options.bytes_max,
        .free_bytes = budget_attainable(store),
        .kept_bytes = meta->used_bytes - meta->evictable_bytes,
        .spare_bytes = spare > 0 ? (uint64_t)spare : 0,
        .refused_bytes = store->refused_bytes,
        .queue_changes = meta->queue_changes,
        .splits = store->splits,
        .has_unsynced = store->has_updates,
    };
    return msy_cs_end(store);
}

/* ---- Compaction ---- */

/* Returns the pack with the most garbage, among all or those that are half garbage, or 0. */
static uint64_t compact_choose(struct msy_cstore *store, bool all)
{
    struct msy_cs_key prefix;
    struct msy_store_row row = {0};
    uint64_t best = 0;
    uint64_t best_bytes = 0;
    msy_cs_key_init(&prefix, MSY_CS_PACKS);
    while (store->meta.garbage_bytes > 0 && msy_cs_next(store, msy_cs_bytes(&prefix), &row)) {
        const uint64_t number = msy_get_be64(msy_cs_tail(store, row.key, 8));
        struct msy_cs_pack pack;
        if (msy_cs_pack_get(store, number, &pack) && pack.garbage_bytes > best_bytes &&
            (all || 2 * pack.garbage_bytes >= pack.bytes)) {
            best = number;
            best_bytes = pack.garbage_bytes;
        }
    }
    return best;
}

/* Reads an entry, with zeros for its absent ranges. Dropped chunks are included, because they may
 * yet be salvaged. */
static int compact_read(struct msy_cstore *store, const struct msy_cs_record *record, uint8_t *data)
{
    struct msy_cs_file file;
    struct msy_cstore_range range = {0};
    int result = msy_cs_file_open(&store->disk, record->is.file, MSY_CS_READ, &file);
    const struct msy_cs_region region = msy_cs_region_of(store, record, &file);
    memset(data, 0, record->root.size);
    if (result == 0 && (record->is.flags & MSY_CS_DAMAGED) != 0) {
        result = msy_cs_region_read(&region, 0, data, record->root.size);
        result = result == ENODATA || result == MSY_CS_EFORGED ? 0 : result;
    }
    while (result == 0 && msy_cs_range_find(store, record, range.end, &range)) {
        result =
            msy_cs_region_read(&region, range.first, data + range.first, range.end - range.first);
        result = result == MSY_CS_EFORGED ? 0 : result; /* The hashes still reveal the damage. */
    }
    msy_cs_file_close(&file);
    return result;
}

/* Absent chunks are not encrypted, or storing them later would rewrite their neighbours. */
static void compact_write(struct msy_cstore *store, const struct msy_cs_record *record,
                          const struct msy_cs_file *file, const uint8_t *data)
{
    const struct msy_cs_region region = msy_cs_region_of(store, record, file);
    struct msy_cstore_range range = {0};
    if (store->key == NULL || (record->is.flags & MSY_CS_DAMAGED) != 0) {
        (void)msy_cs_check_errno(store,
                                 msy_cs_region_write(&region, 0, msy_bytes(data, region.size)));
        return;
    }
    while (msy_cs_ok(store) && msy_cs_range_find(store, record, range.end, &range)) {
        const meshsync_bytes bytes = {data + range.first, range.end - range.first};
        (void)msy_cs_check_errno(store, msy_cs_region_write(&region, range.first, bytes));
    }
}

/* Copies an entry to the current pack. One that cannot be read stays, because the error may be
 * temporary and this may be the only copy. */
static void compact_move(struct msy_cstore *store, struct msy_cs_record *record,
                         struct msy_buf *buffer)
{
    struct msy_cs_file to;
    if (!msy_cs_check(store, msy_buf_reserve(buffer, record->root.size))) {
        return;
    }
    const int result = compact_read(store, record, buffer->data);
    if (result == ENOENT || result == ENODATA) {
        msy_cs_drop_bytes(store, record);
        msy_cs_requeue(store, record);
    } else if (result != EIO && result != EBADMSG && msy_cs_check_errno(store, result)) {
        msy_cs_detach(store, record);
        if (msy_cs_open_for_writing(store, record, &to)) {
            compact_write(store, record, &to, buffer->data);
        }
        msy_cs_file_close(&to);
    }
    msy_cs_save(store, record);
}

/* Moves the entry after *offset. If there is none, sets *offset to 0, and either releases the pack
 * or, if entries have stayed in it, gets its state. */
static meshsync_status compact_step(struct msy_cstore *store, uint64_t number, uint64_t *offset,
                                    struct msy_buf *buffer, struct msy_cs_pack *kept)
{
    struct msy_cs_key key;
    struct msy_cs_pack pack;
    struct msy_cs_record record;
    msy_cs_begin_update(store);
    store->meta.pack = store->meta.pack == number ? 0 : store->meta.pack;
    const bool has_next = msy_cs_entry_find(store, number, *offset + 1, &record);
    *offset = has_next ? record.is.offset : 0;
    if (has_next) {
        compact_move(store, &record, buffer);
    } else if (msy_cs_entry_find(store, number, 0, &record)) {
        (void)msy_cs_pack_get(store, number, kept);
    } else if (msy_cs_pack_get(store, number, &pack)) {
        store->meta.garbage_bytes -= pack.garbage_bytes;
        msy_cs_key_numbered(&key, MSY_CS_PACKS, number);
        msy_cs_delete(store, msy_cs_bytes(&key));
        (void)msy_cs_check(store, msy_buf_append_be64(&store->obsolete, number));
    }
    return msy_cs_end(store);
}

/* Frees and erases the garbage around the entries that have stayed in a pack. Does nothing if the
 * pack has more garbage than the synced index knows of. */
static meshsync_status compact_punch(struct msy_cstore *store, uint64_t number,
                                     const struct msy_cs_pack *synced)
{
    struct msy_cs_file file = {.fd = -1};
    struct msy_cs_record record;
    struct msy_cs_pack pack;
    struct msy_cstore_range gap = {0};
    msy_cs_begin_update(store);
    if (msy_cs_pack_get(store, number, &pack) && memcmp(&pack, synced, sizeof pack) == 0 &&
        msy_cs_check_errno(store, msy_cs_file_open(&store->disk, number, MSY_CS_WRITE, &file))) {
        while (msy_cs_entry_find(store, number, gap.first, &record)) {
            gap.end = record.is.offset - msy_cs_head_bytes(store);
            (void)msy_cs_check_errno(store, msy_cs_file_zero(&file, gap));
            gap.first = record.is.offset + msy_cs_region_bytes(store->key, record.root.size);
        }
        (void)msy_cs_check_errno(store,
                                 msy_cs_ok(store) ? msy_cs_file_resize(&file, gap.first) : 0);
        store->meta.garbage_bytes -= pack.garbage_bytes;
        msy_cs_pack_put(store, number, &(struct msy_cs_pack){pack.bytes - pack.garbage_bytes, 0});
        msy_cs_mark_dirty(store, number);
    }
    msy_cs_file_close(&file);
    return msy_cs_end(store);
}

meshsync_status msy_cstore_compact(struct msy_cstore *store, bool all)
{
    struct msy_buf buffer;
    struct msy_cs_pack kept = {0};
    uint64_t offset = 0;
    msy_cs_begin_update(store);
    if (all) {
        msy_cs_pack_truncate(store);
    }
    const uint64_t number = compact_choose(store, all);
    meshsync_status status = msy_cs_end(store);
    if (status != MESHSYNC_OK || number == 0) {
        return status != MESHSYNC_OK ? status : MESHSYNC_E_END;
    }
    msy_buf_init(&buffer, store->options.alloc, MSY_CSTORE_PACKED_BYTES_MAX);
    do {
        status = compact_step(store, number, &offset, &buffer, &kept);
    } while (status == MESHSYNC_OK && offset != 0);
    msy_buf_fini(&buffer);
    status = status == MESHSYNC_OK ? msy_cstore_sync(store, NULL) : status;
    return status == MESHSYNC_OK && kept.bytes > 0 ? compact_punch(store, number, &kept) : status;
}

meshsync_status msy_cstore_release_packs(struct msy_cstore *store, bool may_copy)
{
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK) {
        struct msy_cs_record record;
        msy_cs_begin(store);
        const uint64_t number = compact_choose(store, false);
        const bool is_due = number != 0 && store->meta.garbage_bytes >= BUDGET_RELEASE_BYTES &&
                            (may_copy || (number != store->meta.pack &&
                                          !msy_cs_entry_find(store, number, 0, &record)));
        status = msy_cs_end(store);
        if (status == MESHSYNC_OK) {
            status = is_due ? msy_cstore_compact(store, false) : MESHSYNC_E_END;
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* ---- Eviction ---- */

static void budget_drop(struct msy_cstore *store, struct msy_cs_record *record)
{
    msy_cs_drop_bytes(store, record);
    msy_cs_dequeue(store, record);
    if (record->is.copies + record->is.stale_copies == 0 &&
        (record->is.flags & MSY_CS_HAS_EXTENTS) == 0) {
        msy_cs_drop_lists(store, record);
        const bool is_recent = msy_cs_now(store) < record->is.added_ms + MSY_CSTORE_ADDED_SAFE_MS;
        record->is.flags &= is_recent ? MSY_CS_LOST_ADD : 0u;
        record->is.adds = 0;
    }
    msy_cs_save(store, record);
}

/* Overwritten versions have rank 0. That of a deleted file rises with each fourfold lifetime. */
static uint32_t budget_rank(struct msy_cstore *store, const struct msy_content_root *root)
{
    const struct msy_cstore_deletion deletion = msy_cs_deletion(store, root);
    uint32_t rank = deletion.deleted_ms != 0 || msy_cs_is_last_version(store, root);
    for (uint64_t spans = deletion.stay_ms / BUDGET_FIRST_RANK_MS; spans > 0; spans /= 4) {
        rank++;
    }
    return rank;
}

/* What a pass of eviction spares. A reader of a cold content can continue from the tier. */
enum budget_spared { BUDGET_RECENT, BUDGET_HELD, BUDGET_HELD_UNLESS_COLD };

static bool budget_spares(const struct msy_cstore *store, const struct msy_cs_record *record,
                          enum budget_spared spared)
{
    if (spared == BUDGET_HELD_UNLESS_COLD && msy_cs_is_uploaded(&record->is) &&
        (record->is.flags & MSY_CS_WAS_READ) != 0) {
        return false;
    }
    return (spared == BUDGET_RECENT &&
            record->is.recency + BUDGET_RECENT_TICKS > store->meta.counter) ||
           msy_cs_is_held(store, &record->root);
}

/* Evicts about one pack's worth of a tier, oldest first. Returns false if it found nothing. */
static bool budget_evict_tier(struct msy_cstore *store, uint8_t tier, enum budget_spared spared,
                              uint32_t rank)
{
    struct msy_cs_key prefix;
    struct msy_store_row row = {0};
    uint64_t bytes = 0;
    uint32_t count = 0;
    msy_cs_key_init(&prefix, MSY_CS_EVICTION);
    msy_cs_key_add(&prefix, &tier, 1);
    /* The files of a large deleted directory are passed only once. */
    bool advances = rank < MSY_CS_RANK_MAX && tier == MSY_CS_TIER_REPLACED;
    struct msy_cs_key start = prefix;
    msy_cs_key_add_number(&start, advances ? store->spared_recency[rank] : 0);
    row.key = msy_cs_bytes(&start);
    while (bytes < msy_cs_pack_bytes(store) && count < BUDGET_EVICTIONS_MAX &&
           msy_cs_next(store, msy_cs_bytes(&prefix), &row)) {
        struct msy_content_root root;
        struct msy_cs_record record;
        msy_cs_tail_root(store, row.value, &root);
        msy_cs_load(store, &root, &record);
        struct msy_cs_key key;
        if (!msy_cs_eviction_key(&record.is, &key) ||
            !msy_bytes_equal(msy_cs_bytes(&key), row.key)) {
            msy_cs_delete(store, row.key); /* Release 0.3 has changed a split content. */
        } else if (rank < MSY_CS_RANK_MAX && budget_rank(store, &root) > rank) {
            if (advances) {
                store->spared_recency[rank] = record.is.recency;
            }
        } else if (!budget_spares(store, &record, spared)) {
            bytes += record.is.file == 0 ? root.size : record.is.disk_bytes;
            count++;
            budget_drop(store, &record);
        } else {
            advances = false;
        }
    }
    return count > 0;
}

static bool budget_evict(struct msy_cstore *store)
{
    store->meta.admissions += store->meta.admissions == 0;
    const uint32_t any = MSY_CS_RANK_MAX;
    bool found =
        budget_evict_tier(store, MSY_CS_TIER_TRANSIENT, BUDGET_RECENT, any) ||
        budget_evict_tier(store, MSY_CS_TIER_CACHE, BUDGET_RECENT, any) ||
        budget_evict_tier(store, MSY_CS_TIER_TRANSIENT, BUDGET_HELD, any) ||
        budget_evict_tier(store, MSY_CS_TIER_CACHE, BUDGET_HELD, any) ||
        budget_evict_tier(store, MSY_CS_TIER_SPLIT + MSY_CS_TIER_TRANSIENT, BUDGET_HELD, any) ||
        budget_evict_tier(store, MSY_CS_TIER_SPLIT + MSY_CS_TIER_CACHE, BUDGET_HELD, any) ||
        budget_evict_tier(store, MSY_CS_TIER_TRANSIENT, BUDGET_HELD_UNLESS_COLD, any) ||
        budget_evict_tier(store, MSY_CS_TIER_CACHE, BUDGET_HELD_UNLESS_COLD, any);
    for (uint32_t rank = 0; rank <= any && !found; rank++) {
        found =
            budget_evict_tier(store, MSY_CS_TIER_REPLACED, BUDGET_HELD, rank) ||
            budget_evict_tier(store, MSY_CS_TIER_SPLIT + MSY_CS_TIER_REPLACED, BUDGET_HELD, rank);
    }
    return found;
}

/* Returns the room that evictable contents give up to the index. The index grows with the number of
 * references and never shrinks, so it gets at most half, and never causes a write to fail. */
static uint64_t budget_index_share(const struct msy_cstore *store)
{
    struct stat tree = {0};
    struct stat journal = {0};
    const int64_t room =
        budget_allowed(store) + (int64_t)(store->meta.evictable_bytes + store->meta.garbage_bytes);
    if (store->dir_fd < 0 || store->meta.evictable_bytes == 0 || room <= BUDGET_SMALL_CACHE_BYTES) {
        return 0;
    }
    (void)fstatat(store->dir_fd, "index/data.mdb", &tree, 0); /* Stays zero if it is missing. */
    (void)fstatat(store->dir_fd,
                  store->index_key != NULL ? "index/journal.encrypted" : "index/journal", &journal,
                  0);
    return msy_cs_min((uint64_t)(tree.st_size + journal.st_size), (uint64_t)room / 2);
}

bool msy_cs_make_room(struct msy_cstore *store, uint64_t bytes)
{
    bool unlocked = false;
    if (bytes > 0 && bytes <= store->unchecked_bytes && (int64_t)bytes <= budget_allowed(store)) {
        store->unchecked_bytes -= bytes;
        return false;
    }
    uint64_t wanted = bytes + budget_index_share(store);
    while (msy_cs_ok(store) &&
           (budget_free(store) < (int64_t)bytes || budget_allowed(store) < (int64_t)wanted)) {
        const bool has_garbage =
            store->meta.garbage_bytes > store->meta.used_bytes / BUDGET_GARBAGE_ONE_IN;
        const bool is_cheap = compact_choose(store, false) != 0;
        const bool is_settled = store->obsolete.len == 0 && !store->has_unswept;
        const bool is_hopeless = is_settled && budget_attainable(store) < bytes;
        const bool compacts =
            is_settled && !is_hopeless && (has_garbage || is_cheap || !budget_evict(store));
        const bool unlinks = store->obsolete.len > 0 || store->has_unswept;
        meshsync_status status = msy_cs_end(store);
        if (status == MESHSYNC_OK && compacts) {
            status = msy_cstore_compact(store, !is_cheap);
        } else if (status == MESHSYNC_OK && unlinks) {
            status = msy_cstore_sync(store, NULL);
        }
        msy_cs_begin_update(store);
        unlocked = true;
        if (status != MESHSYNC_E_END && !is_hopeless) {
            (void)msy_cs_check(store, status);
        } else if (budget_free(store) < (int64_t)bytes && (is_hopeless || !is_cheap)) {
            store->refused_bytes = msy_cs_max(store->refused_bytes, bytes);
            (void)msy_cs_check(store, MESHSYNC_E_STORE_FULL);
        } else {
            wanted = bytes;
        }
    }
    store->unchecked_bytes = msy_cs_ok(store) ? BUDGET_UNCHECKED_BYTES : 0;
    return unlocked;
}

meshsync_status msy_cstore_trim(struct msy_cstore *store)
{
    msy_cs_decoders_release(store);
    msy_cs_begin_update(store);
    /* A deleted key may have returned. */
    memset(store->spared_recency, 0, sizeof store->spared_recency);
    if (budget_attainable(store) >= store->refused_bytes) {
        store->refused_bytes = 0;
    }
    if (budget_free(store) > (int64_t)store->meta.used_bytes) {
        store->meta.admissions = 0;
    }
    (void)msy_cs_make_room(store, 0);
    return msy_cs_end(store);
}

meshsync_status msy_cstore_demote(struct msy_cstore *store, const struct msy_content_root *root)
{
    struct msy_cs_record record;
    msy_cs_begin_update(store);
    msy_cs_load(store, root, &record);
    if (record.is.live_uses == 0 && !msy_cs_is_new(store, &record)) {
        record.is.flags |= MSY_CSTORE_EXPENDABLE;
        for (int i = 0; i < MSY_CS_RANK_MAX; i++) {
            store->spared_recency[i] = msy_cs_min(store->spared_recency[i], record.is.recency - 1);
        }
        msy_cs_save(store, &record);
    }
    return msy_cs_end(store);
}

meshsync_status msy_cstore_withdraw(struct msy_cstore *store, const struct msy_content_root *root)
{
    struct msy_cs_record record;
    msy_cs_begin_update(store);
    msy_cs_load(store, root, &record);
    if (record.is.adds > 0 && --record.is.adds == 0 && record.is.uses == 0) {
        record.is.flags |= MSY_CSTORE_EXPENDABLE;
    }
    msy_cs_save(store, &record);
    return msy_cs_end(store);
}

meshsync_status msy_cstore_drop_partial(struct msy_cstore *store,
                                        const struct msy_content_root *root)
{
    struct msy_cs_record record;
    msy_cs_begin_update(store);
    msy_cs_load(store, root, &record);
    if (!msy_cs_is_local(&record) && (record.is.flags & (MSY_CS_NEEDED | MSY_CS_PATCHED)) == 0) {
        msy_cs_drop_bytes(store, &record);
        msy_cs_save(store, &record);
    }
    return msy_cs_end(store);
}

meshsync_status msy_cstore_remove(struct msy_cstore *store, const struct msy_content_root *root)
{
    struct msy_cs_record record;
    msy_cs_begin_update(store);
    msy_cs_load(store, root, &record);
    if (record.is.pins == 0 && !msy_cs_is_new(store, &record) && !msy_cs_is_held(store, root) &&
        (record.is.flags & MSY_CS_NEEDED) == 0 &&
        (record.is.live_uses == 0 || (record.is.flags & MSY_CSTORE_KEEP) == 0)) {
        if (record.is.live_uses == 0 && record.is.copies == 0 && record.is.stale_copies > 0) {
            struct msy_cs_key copies;
            msy_cs_key_content(&copies, root, MSY_CS_COPY);
            msy_cs_delete_all(store, msy_cs_bytes(&copies));
            record.is.stale_copies = 0;
        }
        msy_cs_drop_extents(store, &record);
        budget_drop(store, &record);
    }
    return msy_cs_end(store);
}

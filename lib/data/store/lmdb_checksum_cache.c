/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Remembers which large parts of log records (such as values) have a valid checksum. Computing a
 * checksum takes much longer than reading the part.
 *
 * The cache key is the record's log sequence number (LSN), the part's file position and its
 * checksum. LMDB never overwrites pages that a snapshot reads, and LSNs are never reused. New data
 * at the same position therefore never matches an old entry. A page can still become corrupt on
 * disk after it was verified, so some reads verify the checksum anyway.
 */
#include "base/buf.h"
#include "base/limits.h"
#include "store/lmdb_store.h"

/* Number of 16-byte slots in the cache of large payloads whose checksums were verified. */
#define MSY_CHECKSUM_CACHE_SLOTS 16384

/* Data shorter than a page is not cached, because it can move within its B-tree page. */
enum { CACHE_BLOCK_BITS = 12, CACHE_BYTES_MIN = 1 << CACHE_BLOCK_BITS, CACHE_READS_PER_CHECK = 64 };

/* A cache entry. All members are atomic. If two threads write a slot at once, the slot may mix
 * their values. That is harmless, because both threads verified their data. */
struct cache_slot {
    uint64_t lsn;
    uint64_t place_crc; /* High half: index of the data's first 4 KiB block (never 0). Low half:
                           checksum. */
};

struct msy_lmdb_checksum_cache {
    struct cache_slot parts[MSY_CHECKSUM_CACHE_SLOTS];
    uint64_t reads_count;
};

/* Returns the cache, creating it on first use, or NULL if out of memory. */
static struct msy_lmdb_checksum_cache *cache_of(struct msy_lmdb_store *store)
{
    struct msy_lmdb_checksum_cache *cache = __atomic_load_n(&store->checksums, __ATOMIC_ACQUIRE);
    if (cache != NULL) {
        return cache;
    }
    struct msy_lmdb_checksum_cache *made =
        (struct msy_lmdb_checksum_cache *)msy_new(store->alloc, sizeof *made);
    if (made != NULL && !__atomic_compare_exchange_n(&store->checksums, &cache, made, false,
                                                     __ATOMIC_ACQ_REL, __ATOMIC_ACQUIRE)) {
        msy_free(store->alloc, made, sizeof *made); /* Another thread won the race. */
        return cache;
    }
    return made;
}

/* Returns the index of the file block where `bytes` starts, or 0 if its checksum cannot be
 * cached. */
static uint64_t cache_block(const struct msy_lmdb_txn *txn, meshsync_bytes bytes)
{
    const struct msy_lmdb_store *store = txn->store;
    if (bytes.len < CACHE_BYTES_MIN || bytes.len < store->page_bytes || !msy_lmdb_walks(txn)) {
        return 0;
    }
    uintptr_t map = (uintptr_t)store->map;
    uintptr_t at = (uintptr_t)bytes.data;
    if (at < map || at - map >= (txn->root.last_page + 1) * store->page_bytes) {
        return 0; /* The bytes are in the memtable, not in the mapped file. */
    }
    uint64_t block = (uint64_t)(at - map) >> CACHE_BLOCK_BITS;
    return block <= UINT32_MAX ? block : 0;
}

bool msy_lmdb_checksum_ok(struct msy_store_txn *base, const struct msy_store_part *part)
{
    struct msy_lmdb_txn *txn = (struct msy_lmdb_txn *)base;
    uint64_t place = cache_block(txn, part->bytes);
    struct msy_lmdb_checksum_cache *cache = place == 0 ? NULL : cache_of(txn->store);
    struct cache_slot *slot = NULL;
    uint64_t place_crc = place << 32 | part->crc;
    if (cache != NULL) {
        /* Hash the position, because large values are often evenly spaced. */
        slot =
            &cache->parts[(place * UINT64_C(0x9E3779B97F4A7C15) >> 32) % MSY_CHECKSUM_CACHE_SLOTS];
        uint64_t reads = __atomic_add_fetch(&cache->reads_count, 1, __ATOMIC_RELAXED);
        if (reads % CACHE_READS_PER_CHECK != 0 &&
            __atomic_load_n(&slot->lsn, __ATOMIC_RELAXED) == part->lsn &&
            __atomic_load_n(&slot->place_crc, __ATOMIC_RELAXED) == place_crc) {
            return true;
        }
    }
    if (place != 0) {
        msy_store_prefetch(part->bytes);
    }
    bool good = msy_crc32c(0, part->bytes.data, part->bytes.len) == part->crc;
    if (slot != NULL) {
        __atomic_store_n(&slot->lsn, good ? part->lsn : 0, __ATOMIC_RELAXED);
        __atomic_store_n(&slot->place_crc, good ? place_crc : 0, __ATOMIC_RELAXED);
    }
    return good;
}

void msy_lmdb_checksum_cache_free(struct msy_lmdb_store *store)
{
    msy_free(store->alloc, store->checksums, sizeof *store->checksums);
}

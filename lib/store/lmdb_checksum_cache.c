/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Remembers which large parts of the log had the right checksum, because computing it takes much
 * longer than finding the part. A part is known by its record's LSN, its place in the file and its
 * checksum. LMDB writes new pages only where no snapshot reads, and no LSN is given twice, so what
 * comes to lie at the place later is another part. The disk may still spoil a page that the system
 * has to read again, so some reads compute the checksum all the same.
 */
#include "base/buf.h"
#include "base/limits.h"
#include "store/lmdb_store.h"

/* Parts shorter than a page can move with their neighbours, and are not remembered. */
enum { SOUND_BLOCK_BITS = 12, SOUND_BYTES_MIN = 1 << SOUND_BLOCK_BITS, SOUND_READS_A_CHECK = 64 };

/* All members are atomic. Two threads may write one slot at the same time. What they leave names
 * parts that were both checked. */
struct sound_part {
    uint64_t lsn;
    uint64_t place_crc; /* Upper half: its first block of 4 KiB in the file, never 0. */
};

struct msy_lmdb_sound {
    struct sound_part parts[MSY_SOUND_PARTS_MAX];
    uint64_t reads_count;
};

/* NULL: no memory. */
static struct msy_lmdb_sound *sound_of(struct msy_lmdb_store *store)
{
    struct msy_lmdb_sound *sound = __atomic_load_n(&store->sound, __ATOMIC_ACQUIRE);
    if (sound != NULL) {
        return sound;
    }
    struct msy_lmdb_sound *made = (struct msy_lmdb_sound *)msy_new(store->alloc, sizeof *made);
    if (made != NULL && !__atomic_compare_exchange_n(&store->sound, &sound, made, false,
                                                     __ATOMIC_ACQ_REL, __ATOMIC_ACQUIRE)) {
        msy_free(store->alloc, made, sizeof *made); /* Another thread was faster. */
        return sound;
    }
    return made;
}

/* 0: the part cannot be remembered. */
static uint64_t sound_place(const struct msy_lmdb_txn *txn, meshsync_bytes bytes)
{
    const struct msy_lmdb_store *store = txn->store;
    if (bytes.len < SOUND_BYTES_MIN || bytes.len < store->page_bytes || !msy_lmdb_walks(txn)) {
        return 0;
    }
    uintptr_t map = (uintptr_t)store->map;
    uintptr_t at = (uintptr_t)bytes.data;
    if (at < map || at - map >= (txn->root.last_page + 1) * store->page_bytes) {
        return 0; /* In memory, not on disk yet. */
    }
    uint64_t block = (uint64_t)(at - map) >> SOUND_BLOCK_BITS;
    return block <= UINT32_MAX ? block : 0;
}

bool msy_lmdb_is_sound(struct msy_store_txn *base, const struct msy_store_part *part)
{
    struct msy_lmdb_txn *txn = (struct msy_lmdb_txn *)base;
    uint64_t place = sound_place(txn, part->bytes);
    struct msy_lmdb_sound *sound = place == 0 ? NULL : sound_of(txn->store);
    struct sound_part *slot = NULL;
    uint64_t place_crc = place << 32 | part->crc;
    if (sound != NULL) {
        /* Large values often lie at equal distances, which this spreads. */
        slot = &sound->parts[(place * UINT64_C(0x9E3779B97F4A7C15) >> 32) % MSY_SOUND_PARTS_MAX];
        uint64_t reads = __atomic_add_fetch(&sound->reads_count, 1, __ATOMIC_RELAXED);
        if (reads % SOUND_READS_A_CHECK != 0 &&
            __atomic_load_n(&slot->lsn, __ATOMIC_RELAXED) == part->lsn &&
            __atomic_load_n(&slot->place_crc, __ATOMIC_RELAXED) == place_crc) {
            return true;
        }
    }
    bool good = msy_crc32c(0, part->bytes.data, part->bytes.len) == part->crc;
    if (slot != NULL) {
        __atomic_store_n(&slot->lsn, good ? part->lsn : 0, __ATOMIC_RELAXED);
        __atomic_store_n(&slot->place_crc, good ? place_crc : 0, __ATOMIC_RELAXED);
    }
    return good;
}

void msy_lmdb_sound_free(struct msy_lmdb_store *store)
{
    msy_free(store->alloc, store->sound, sizeof *store->sound);
}

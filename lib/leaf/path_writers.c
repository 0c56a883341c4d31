/* SPDX-License-Identifier: Apache-2.0 */
/* Builds and searches an in-memory index of the writes that precede the compaction watermark. */
#include "leaf/path_writers.h"

#include <stdlib.h>

#include "base/dynamic_array.h"
#include "log/log.h"
#include "secure/crypto.h"
#include "wire/change.h"

enum { WRITERS_LSN_BITS = 38 };

#define WRITERS_LSN_MASK ((UINT64_C(1) << WRITERS_LSN_BITS) - 1)

void msy_writers_init(struct msy_writers *writers, struct msy_alloc *alloc)
{
    *writers = (struct msy_writers){.alloc = alloc, .ops_max = MSY_WRITERS_OPS_MAX};
}

void msy_writers_fini(struct msy_writers *writers)
{
    msy_free(writers->alloc, writers->ops, writers->ops_cap * sizeof *writers->ops);
    writers->ops = NULL;
    writers->ops_cap = 0;
    writers->ops_count = 0;
    writers->horizon = 0;
}

static uint32_t writers_hash(meshsync_bytes collection, meshsync_bytes path)
{
    static const uint8_t seed[16] = "paths behind it";
    const uint64_t hash = msy_hash_short(seed, path) + 3 * msy_hash_short(seed, collection);
    return (uint32_t)(hash >> WRITERS_LSN_BITS);
}

static int writers_order(const void *a, const void *b)
{
    const uint64_t left = *(const uint64_t *)a;
    const uint64_t right = *(const uint64_t *)b;
    return (left > right) - (left < right);
}

static bool writers_in_partition(const struct msy_writers *writers, uint32_t hash)
{
    return (hash & (writers->parts - 1)) == writers->part;
}

/* Halves the range of path hashes that the index covers, to save memory. Keeps the half that
 * contains the hash given by `wanted`. */
static void writers_halve(struct msy_writers *writers, uint32_t wanted)
{
    uint32_t kept = 0;
    writers->parts *= 2;
    writers->part = wanted & (writers->parts - 1);
    for (uint32_t i = 0; i < writers->ops_count; i++) {
        if (writers_in_partition(writers, (uint32_t)(writers->ops[i] >> WRITERS_LSN_BITS))) {
            writers->ops[kept++] = writers->ops[i];
        }
    }
    writers->ops_count = kept;
}

static meshsync_status writers_change(struct msy_writers *writers,
                                      const struct msy_writers_query *of, uint64_t lsn,
                                      const struct msy_change *change, uint32_t wanted)
{
    uint32_t dead_count = 0;
    meshsync_status status = msy_history_dead_count(of->txn, of->space, lsn, &dead_count);
    for (uint32_t i = 0; i < change->ops_count && status == MESHSYNC_OK; i++) {
        const struct msy_op *op = &change->ops[i];
        const uint32_t hash = writers_hash(change->collections[op->collection], op->path);
        bool dead = false;
        if (op->form == MSY_OP_DROPPED || !writers_in_partition(writers, hash)) {
            continue;
        }
        if (dead_count > 0 && !of->dead_too) {
            status = msy_history_dead(of->txn, of->space, lsn, i, &dead);
        }
        if (status != MESHSYNC_OK || dead) {
            continue;
        }
        while (writers->ops_count >= writers->ops_max && writers->parts <= UINT16_MAX) {
            writers_halve(writers, wanted);
        }
        if (!writers_in_partition(writers, hash)) {
            continue;
        }
        if (!msy_array_grow(writers->alloc, &writers->ops, &writers->ops_cap,
                            writers->ops_count + 1, sizeof *writers->ops)) {
            return MESHSYNC_E_NO_MEMORY;
        }
        writers->ops[writers->ops_count] = (uint64_t)hash << WRITERS_LSN_BITS | lsn;
        writers->ops_count += 1;
    }
    return status;
}

static meshsync_status writers_read(struct msy_writers *writers, const struct msy_writers_query *of,
                                    uint64_t past, uint32_t wanted)
{
    struct msy_change *change = (struct msy_change *)msy_new(writers->alloc, sizeof *change);
    meshsync_status status = change == NULL            ? MESHSYNC_E_NO_MEMORY
                             : past > WRITERS_LSN_MASK ? MESHSYNC_E_LIMIT
                                                       : MESHSYNC_OK;
    if (change != NULL) {
        msy_change_init(change, writers->alloc);
    }
    writers->ops_count = 0;
    writers->dead_too = of->dead_too;
    for (uint64_t lsn = 1; status == MESHSYNC_OK; lsn++) {
        struct msy_record record;
        status = msy_history_record_from(of->txn, &lsn, &record);
        if (status == MESHSYNC_E_END || lsn >= past) {
            status = status == MESHSYNC_E_END ? MESHSYNC_OK : status;
            break;
        }
        if (status != MESHSYNC_OK || record.space != of->space || msy_record_is_stub(&record)) {
            continue;
        }
        status = msy_change_parse(change, record.change, NULL);
        status = status == MESHSYNC_OK || status == MESHSYNC_E_NO_MEMORY
                     ? status
                     : msy_store_suspect(of->txn, lsn, MESHSYNC_E_STORE_CORRUPT);
        if (status == MESHSYNC_OK) {
            status = writers_change(writers, of, lsn, change, wanted);
        }
    }
    if (change != NULL) {
        msy_change_fini(change);
        msy_free(writers->alloc, change, sizeof *change);
    }
    if (status == MESHSYNC_OK && writers->ops_count > 1) {
        qsort(writers->ops, writers->ops_count, sizeof *writers->ops, writers_order);
    }
    writers->horizon = status == MESHSYNC_OK ? past : 0;
    return status;
}

meshsync_status msy_writers_before(struct msy_writers *writers, const struct msy_writers_query *of,
                                   uint64_t lsn, uint64_t *before)
{
    const uint32_t hash = writers_hash(of->collection, of->path);
    uint32_t at = 0;
    *before = 0;
    if (writers->horizon == 0 || !writers_in_partition(writers, hash) ||
        (of->dead_too && !writers->dead_too)) {
        struct msy_watermark watermark;
        meshsync_status status = msy_watermark_read(of->txn, of->space, &watermark);
        if (status != MESHSYNC_OK || watermark.past == 0) {
            return status;
        }
        writers->parts = writers->horizon == 0 ? 1 : writers->parts;
        writers->part = hash & (writers->parts - 1);
        status = writers_read(writers, of, watermark.past, hash);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    const uint64_t sought = (uint64_t)hash << WRITERS_LSN_BITS | (lsn & WRITERS_LSN_MASK);
    (void)msy_array_find(writers->ops, writers->ops_count, sizeof *writers->ops, &sought,
                         writers_order, &at);
    if (at > 0 && writers->ops[at - 1] >> WRITERS_LSN_BITS == hash) {
        *before = writers->ops[at - 1] & WRITERS_LSN_MASK;
    }
    return MESHSYNC_OK;
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "leaf/path_writers.h"

#include <stdlib.h>

#include "base/array.h"
#include "log/log.h"
#include "secure/crypto.h"
#include "wire/change.h"

enum { REMAINS_LSN_BITS = 38 };

#define REMAINS_LSN_MASK ((UINT64_C(1) << REMAINS_LSN_BITS) - 1)

void msy_remains_init(struct msy_remains *remains, struct msy_alloc *alloc)
{
    *remains = (struct msy_remains){.alloc = alloc, .ops_max = MSY_REMAINS_OPS_MAX};
}

void msy_remains_fini(struct msy_remains *remains)
{
    msy_free(remains->alloc, remains->ops, remains->ops_cap * sizeof *remains->ops);
    remains->ops = NULL;
    remains->ops_cap = 0;
    remains->ops_count = 0;
    remains->past = 0;
}

static uint32_t remains_hash(meshsync_bytes collection, meshsync_bytes path)
{
    static const uint8_t seed[16] = "paths behind it";
    const uint64_t hash = msy_hash_short(seed, path) + 3 * msy_hash_short(seed, collection);
    return (uint32_t)(hash >> REMAINS_LSN_BITS);
}

static int remains_order(const void *a, const void *b)
{
    const uint64_t left = *(const uint64_t *)a;
    const uint64_t right = *(const uint64_t *)b;
    return (left > right) - (left < right);
}

static bool remains_lists(const struct msy_remains *remains, uint32_t hash)
{
    return (hash & (remains->parts - 1)) == remains->part;
}

/* Only every second hash stays in the list, and that which is wanted is among these. */
static void remains_halve(struct msy_remains *remains, uint32_t wanted)
{
    uint32_t kept = 0;
    remains->parts *= 2;
    remains->part = wanted & (remains->parts - 1);
    for (uint32_t i = 0; i < remains->ops_count; i++) {
        if (remains_lists(remains, (uint32_t)(remains->ops[i] >> REMAINS_LSN_BITS))) {
            remains->ops[kept++] = remains->ops[i];
        }
    }
    remains->ops_count = kept;
}

static meshsync_status remains_change(struct msy_remains *remains, const struct msy_remains_of *of,
                                      uint64_t lsn, const struct msy_change *change,
                                      uint32_t wanted)
{
    uint32_t dead_count = 0;
    meshsync_status status = msy_history_dead_count(of->txn, of->space, lsn, &dead_count);
    for (uint32_t i = 0; i < change->ops_count && status == MESHSYNC_OK; i++) {
        const struct msy_op *op = &change->ops[i];
        const uint32_t hash = remains_hash(change->collections[op->collection], op->path);
        bool dead = false;
        if (op->form == MSY_OP_GONE || !remains_lists(remains, hash)) {
            continue;
        }
        if (dead_count > 0 && !of->dead_too) {
            status = msy_history_dead(of->txn, of->space, lsn, i, &dead);
        }
        if (status != MESHSYNC_OK || dead) {
            continue;
        }
        while (remains->ops_count >= remains->ops_max && remains->parts <= UINT16_MAX) {
            remains_halve(remains, wanted);
        }
        if (!remains_lists(remains, hash)) {
            continue;
        }
        if (!msy_array_grow(remains->alloc, &remains->ops, &remains->ops_cap,
                            remains->ops_count + 1, sizeof *remains->ops)) {
            return MESHSYNC_E_NO_MEMORY;
        }
        remains->ops[remains->ops_count] = (uint64_t)hash << REMAINS_LSN_BITS | lsn;
        remains->ops_count += 1;
    }
    return status;
}

static meshsync_status remains_read(struct msy_remains *remains, const struct msy_remains_of *of,
                                    uint64_t past, uint32_t wanted)
{
    struct msy_change *change = (struct msy_change *)msy_new(remains->alloc, sizeof *change);
    meshsync_status status = change == NULL            ? MESHSYNC_E_NO_MEMORY
                             : past > REMAINS_LSN_MASK ? MESHSYNC_E_LIMIT
                                                       : MESHSYNC_OK;
    if (change != NULL) {
        msy_change_init(change, remains->alloc);
    }
    remains->ops_count = 0;
    remains->dead_too = of->dead_too;
    for (uint64_t lsn = 1; status == MESHSYNC_OK; lsn++) {
        struct msy_record record;
        status = msy_history_record_from(of->txn, &lsn, &record);
        if (status == MESHSYNC_E_END || lsn >= past) {
            status = status == MESHSYNC_E_END ? MESHSYNC_OK : status;
            break;
        }
        if (status != MESHSYNC_OK || record.space != of->space || msy_record_forgotten(&record)) {
            continue;
        }
        status = msy_change_parse(change, record.change, NULL);
        status = status == MESHSYNC_OK || status == MESHSYNC_E_NO_MEMORY
                     ? status
                     : msy_store_suspect(of->txn, lsn, MESHSYNC_E_STORE_CORRUPT);
        if (status == MESHSYNC_OK) {
            status = remains_change(remains, of, lsn, change, wanted);
        }
    }
    if (change != NULL) {
        msy_change_fini(change);
        msy_free(remains->alloc, change, sizeof *change);
    }
    if (status == MESHSYNC_OK && remains->ops_count > 1) {
        qsort(remains->ops, remains->ops_count, sizeof *remains->ops, remains_order);
    }
    remains->past = status == MESHSYNC_OK ? past : 0;
    return status;
}

meshsync_status msy_remains_before(struct msy_remains *remains, const struct msy_remains_of *of,
                                   uint64_t lsn, uint64_t *before)
{
    const uint32_t hash = remains_hash(of->collection, of->path);
    uint32_t at = 0;
    *before = 0;
    if (remains->past == 0 || !remains_lists(remains, hash) ||
        (of->dead_too && !remains->dead_too)) {
        struct msy_floor floor;
        meshsync_status status = msy_floor_read(of->txn, of->space, &floor);
        if (status != MESHSYNC_OK || floor.past == 0) {
            return status;
        }
        remains->parts = remains->past == 0 ? 1 : remains->parts;
        remains->part = hash & (remains->parts - 1);
        status = remains_read(remains, of, floor.past, hash);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    const uint64_t sought = (uint64_t)hash << REMAINS_LSN_BITS | (lsn & REMAINS_LSN_MASK);
    (void)msy_array_find(remains->ops, remains->ops_count, sizeof *remains->ops, &sought,
                         remains_order, &at);
    if (at > 0 && remains->ops[at - 1] >> REMAINS_LSN_BITS == hash) {
        *before = remains->ops[at - 1] & REMAINS_LSN_MASK;
    }
    return MESHSYNC_OK;
}

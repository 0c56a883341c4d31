/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the in-memory index of the writes that precede the compaction watermark. */
#include "leaf/path_writers_build.h"

#include "base/dynamic_array.h"
#include "log/log.h"
#include "secure/crypto.h"
#include "wire/change.h"

/* This many ops, steps of the sort, or bytes take about as long as a small change. */
enum { WRITERS_CHANGE_OPS = 8, WRITERS_CHANGE_BYTES = 1024 };

uint32_t msy_writers_hash(meshsync_bytes collection, meshsync_bytes path)
{
    static const uint8_t seed[16] = "paths behind it";
    const uint64_t hash = msy_hash_short(seed, path) + 3 * msy_hash_short(seed, collection);
    return (uint32_t)(hash >> MSY_WRITERS_LSN_BITS);
}

bool msy_writers_in_partition(const struct msy_writers *writers, uint32_t hash)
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
        if (msy_writers_in_partition(writers,
                                     (uint32_t)(writers->ops[i] >> MSY_WRITERS_LSN_BITS))) {
            writers->ops[kept++] = writers->ops[i];
        }
    }
    writers->ops_count = kept;
}

static void writers_spend(struct msy_writers_build *build, uint64_t cost)
{
    build->left -= cost < build->left ? cost : build->left;
}

static meshsync_status writers_change(struct msy_writers *writers,
                                      const struct msy_writers_query *of,
                                      struct msy_writers_build *build,
                                      const struct msy_change *change, uint32_t wanted)
{
    const uint64_t lsn = build->lsn;
    uint32_t dead_count = 0;
    meshsync_status status = msy_history_dead_count(of->txn, of->space, lsn, &dead_count);
    for (uint32_t i = build->op; i < change->ops_count && status == MESHSYNC_OK; i++) {
        if (build->left == 0) {
            build->op = i;
            return MESHSYNC_E_BUSY;
        }
        writers_spend(build, (i + 1) % WRITERS_CHANGE_OPS == 0 ? 1 : 0);
        const struct msy_op *op = &change->ops[i];
        const uint32_t hash = msy_writers_hash(change->collections[op->collection], op->path);
        bool dead = false;
        if (op->form == MSY_OP_DROPPED || !msy_writers_in_partition(writers, hash)) {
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
        if (!msy_writers_in_partition(writers, hash)) {
            continue;
        }
        if (!msy_array_grow(writers->alloc, &writers->ops, &writers->ops_cap,
                            writers->ops_count + 1, sizeof *writers->ops)) {
            return MESHSYNC_E_NO_MEMORY;
        }
        writers->ops[writers->ops_count] = (uint64_t)hash << MSY_WRITERS_LSN_BITS | lsn;
        writers->ops_count += 1;
    }
    return status;
}

meshsync_status msy_writers_read(struct msy_writers *writers, const struct msy_writers_query *of,
                                 uint64_t past, uint32_t wanted, struct msy_writers_build *build)
{
    struct msy_change *change = (struct msy_change *)msy_new(writers->alloc, sizeof *change);
    meshsync_status status = change == NULL                ? MESHSYNC_E_NO_MEMORY
                             : past > MSY_WRITERS_LSN_MASK ? MESHSYNC_E_LIMIT
                                                           : MESHSYNC_OK;
    if (change != NULL) {
        msy_change_init(change, writers->alloc);
    }
    const uint32_t mark = msy_store_mark(of->txn);
    while (status == MESHSYNC_OK && build->lsn < past && build->left > 0) {
        msy_store_release(of->txn, mark);
        struct msy_record record;
        const uint64_t from = build->lsn;
        status = msy_history_record_from(of->txn, &build->lsn, &record);
        if (status == MESHSYNC_E_END || build->lsn >= past) {
            status = status == MESHSYNC_E_END ? MESHSYNC_OK : status;
            build->lsn = past;
            break;
        }
        build->op = build->lsn == from ? build->op : 0; /* A sweep may have discarded it. */
        if (status == MESHSYNC_OK && record.space == of->space && !msy_record_is_stub(&record)) {
            status = msy_change_parse(change, record.change, NULL);
            status = status == MESHSYNC_OK || status == MESHSYNC_E_NO_MEMORY
                         ? status
                         : msy_store_suspect(of->txn, build->lsn, MESHSYNC_E_STORE_CORRUPT);
            status =
                status == MESHSYNC_OK ? writers_change(writers, of, build, change, wanted) : status;
        }
        if (status == MESHSYNC_OK) {
            writers_spend(build, 1 + record.all.len / WRITERS_CHANGE_BYTES);
            build->lsn += 1;
            build->op = 0;
        }
    }
    if (change != NULL) {
        msy_change_fini(change);
        msy_free(writers->alloc, change, sizeof *change);
    }
    return status == MESHSYNC_OK && build->lsn < past ? MESHSYNC_E_BUSY : status;
}

/* Puts `item` into the hole at `at` of a max-heap. */
static void writers_sift(uint64_t *heap, uint64_t count, uint64_t at, uint64_t item)
{
    for (uint64_t child = 2 * at + 1; child < count; child = 2 * at + 1) {
        child += child + 1 < count && heap[child + 1] > heap[child] ? 1 : 0;
        if (heap[child] <= item) {
            break;
        }
        heap[at] = heap[child];
        at = child;
    }
    heap[at] = item;
}

/* Uses heapsort, because qsort() cannot pause. */
static meshsync_status writers_sort_some(struct msy_writers *writers,
                                         struct msy_writers_build *build)
{
    uint64_t *ops = writers->ops;
    const uint64_t count = writers->ops_count;
    const uint64_t steps = count / 2 + count;
    while (build->sifted < steps && build->left > 0) {
        build->sifted += 1;
        const uint64_t at = steps - build->sifted;
        if (at >= count) {
            writers_sift(ops, count, at - count, ops[at - count]);
        } else {
            const uint64_t item = ops[at];
            ops[at] = ops[0];
            writers_sift(ops, at, 0, item);
        }
        writers_spend(build, at % WRITERS_CHANGE_OPS == 0 ? 1 : 0);
    }
    return build->sifted < steps ? MESHSYNC_E_BUSY : MESHSYNC_OK;
}

/* The first lookup sets `parts`. A deferred index has room for no ops until its build begins. */
void msy_writers_defer(struct msy_writers *writers)
{
    writers->ops_max = writers->parts == 0 ? 0 : writers->ops_max;
}

bool msy_writers_pending(const struct msy_writers *writers)
{
    return writers->parts != 0 && writers->horizon == 0;
}

meshsync_status msy_writers_build_some(struct msy_writers *writers, struct msy_store_txn *txn,
                                       uint32_t space, struct msy_writers_build *build)
{
    const struct msy_writers_query of = {.txn = txn, .space = space, .dead_too = writers->dead_too};
    struct msy_watermark watermark = {.past = 0};
    meshsync_status status = msy_watermark_read(txn, space, &watermark);
    writers->ops_max = MSY_WRITERS_OPS_MAX;
    build->lsn = build->lsn == 0 ? 1 : build->lsn;
    status =
        status == MESHSYNC_OK ? msy_writers_read(writers, &of, watermark.past, 0, build) : status;
    status = status == MESHSYNC_OK ? writers_sort_some(writers, build) : status;
    writers->horizon = status == MESHSYNC_OK ? watermark.past : 0;
    return status;
}

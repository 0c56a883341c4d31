/* SPDX-License-Identifier: Apache-2.0 */
/* Collects the CLEAR ops that apply to a path during a rewind, and tests dots against them. */
#include "state/rewind_clear.h"

#include "base/dynamic_array.h"
#include "base/path_encoding.h"
#include "leaf/control.h"

meshsync_status msy_rewind_cross_break(struct msy_rewind *rewind, meshsync_bytes path, uint64_t lsn,
                                       uint64_t *before)
{
    const struct msy_writers_query of = {.txn = rewind->pathlog.txn,
                                         .space = rewind->pathlog.space,
                                         .collection = msy_key_name(rewind->collection),
                                         .path = path,
                                         .dead_too = rewind->from < rewind->watermark};
    *before = 0;
    return rewind->horizon > 0 ? msy_writers_before(&rewind->writers, &of, lsn, before)
                               : MESHSYNC_OK;
}

meshsync_status msy_rewind_add_clear(struct msy_rewind *rewind, struct msy_rewind_clears *clears,
                                     const struct msy_pathlog_change *found, meshsync_bytes vector)
{
    const bool counted = msy_rewind_in_source(rewind, found);
    if (!msy_rewind_in_target(rewind, found)) {
        clears->undone = clears->undone || counted;
        return MESHSYNC_OK;
    }
    clears->done = clears->done || !counted;
    if (!msy_array_grow(rewind->pathlog.alloc, &clears->items, &clears->cap, clears->count + 1,
                        sizeof *clears->items)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    clears->items[clears->count] = (struct msy_rewind_clear){.lsn = found->lsn, .vector = vector};
    clears->count += 1;
    return MESHSYNC_OK;
}

/* Gets the LSN of the last write to a path, or returns E_NOT_FOUND if it has no leaf. */
static meshsync_status rewind_last_write(struct msy_rewind *rewind, meshsync_bytes key,
                                         uint64_t *lsn)
{
    meshsync_bytes value;
    struct msy_leaf leaf;
    meshsync_status status = msy_store_get(rewind->pathlog.txn, MSY_TABLE_STATE, key, &value);
    if (status == MESHSYNC_OK) {
        msy_leaf_init(&leaf, rewind->pathlog.alloc);
        status = msy_store_flag_leaf(rewind->pathlog.txn, key, msy_leaf_read(&leaf, key, value));
        *lsn = leaf.last_lsn;
        msy_leaf_fini(&leaf);
    }
    return status;
}

meshsync_status msy_rewind_check_ancestors(struct msy_rewind *rewind)
{
    meshsync_status status = MESHSYNC_OK;
    /* The target omits a later CLEAR op, which can therefore only set `undone`. */
    for (size_t len = MSY_STATE_PREFIX_BYTES;
         len < rewind->above_len && !rewind->removals.undone && status == MESHSYNC_OK;) {
        uint64_t lsn = 0;
        len += msy_path_first_bytes(msy_bytes(rewind->above + len, rewind->above_len - len));
        status = rewind_last_write(rewind, msy_bytes(rewind->above, len), &lsn);
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
        rewind->above_down_to = lsn < rewind->until ? rewind->above_down_to : UINT64_MAX;
    }
    return status;
}

/* Collects the CLEAR ops in the history of one path, back to LSN down_to. */
static meshsync_status rewind_removals_at(struct msy_rewind *rewind, meshsync_bytes key,
                                          uint64_t down_to, struct msy_rewind_scan *scan)
{
    const meshsync_bytes path = {key.data + MSY_STATE_PREFIX_BYTES,
                                 key.len - MSY_STATE_PREFIX_BYTES};
    uint64_t lsn = scan->above_lsn;
    meshsync_status status = lsn == 0 ? rewind_last_write(rewind, key, &lsn) : MESHSYNC_OK;
    scan->above_lsn = 0;
    if (status == MESHSYNC_E_NOT_FOUND) {
        status = down_to < rewind->horizon
                     ? msy_rewind_cross_break(rewind, path, rewind->horizon, &lsn)
                     : MESHSYNC_OK;
    }
    const uint32_t mark = msy_store_mark(rewind->pathlog.txn);
    while (status == MESHSYNC_OK && lsn != 0 && lsn >= down_to) {
        msy_store_release(rewind->pathlog.txn, mark);
        if (scan->left == 0) {
            scan->above_lsn = lsn;
            return MESHSYNC_E_BUSY;
        }
        const uint64_t read = rewind->pathlog.bytes_read;
        struct msy_pathlog_change *found = NULL;
        const struct msy_pathlog_op *ops = NULL;
        uint32_t count = 0;
        uint64_t before = 0;
        status = msy_pathlog_excerpt(&rewind->pathlog, lsn, msy_key_name(rewind->collection), path,
                                     &found);
        if (status == MESHSYNC_OK) {
            msy_pathlog_ops(found, msy_key_name(rewind->collection), path, &ops, &count);
        }
        for (uint32_t i = count; i > 0 && status == MESHSYNC_OK; i--) {
            struct msy_pathlog_decoded decoded;
            msy_pathlog_read(found, &ops[i - 1], &decoded);
            before = ops[i - 1].before > before ? ops[i - 1].before : before;
            if (decoded.kind == MSY_OP_CLEAR) {
                status = msy_rewind_add_clear(rewind, &rewind->removals, found, decoded.payload);
            }
        }
        if (before == 0 && status == MESHSYNC_OK && down_to < rewind->horizon) {
            status = msy_rewind_cross_break(rewind, path, lsn, &before);
        }
        lsn = before;
        msy_rewind_spend(scan, rewind->pathlog.bytes_read - read);
    }
    return status;
}

meshsync_status msy_rewind_load_ancestors(struct msy_rewind *rewind, meshsync_bytes key,
                                          uint64_t down_to, struct msy_rewind_scan *scan)
{
    size_t len = MSY_STATE_PREFIX_BYTES;
    size_t next = len + msy_path_first_bytes(rewind->path);
    size_t above_len = len;
    while (next < key.len) {
        above_len = next;
        next += msy_path_first_bytes(msy_bytes(key.data + next, key.len - next));
    }
    bool same = rewind->above_len == above_len && memcmp(rewind->above, key.data, above_len) == 0;
    if (same && rewind->above_down_to <= down_to) {
        return MESHSYNC_OK;
    }
    memcpy(rewind->above, key.data, above_len);
    rewind->above_len = above_len;
    rewind->above_down_to = UINT64_MAX; /* Mark the cache as invalid until all ancestors have been
                                           read. */
    meshsync_status status = MESHSYNC_OK;
    if (scan->above_lsn != 0) {
        len = scan->above_len;
        status = rewind_removals_at(rewind, msy_bytes(key.data, len), down_to, scan);
    } else {
        rewind->removals.count = 0;
        rewind->removals.undone = false;
        rewind->removals.done = false;
    }
    while (len < above_len && status == MESHSYNC_OK) {
        len += msy_path_first_bytes(msy_bytes(key.data + len, key.len - len));
        status = rewind_removals_at(rewind, msy_bytes(key.data, len), down_to, scan);
    }
    scan->above_len = len;
    rewind->above_down_to = status == MESHSYNC_OK ? down_to : UINT64_MAX;
    return status;
}

void msy_rewind_clears_detach(struct msy_rewind_clears *clears)
{
    for (uint32_t i = clears->count; i > 0 && clears->items[i - 1].vector.data != NULL; i--) {
        clears->items[i - 1].vector = msy_bytes(NULL, 0);
    }
}

/* Forgets the vectors if the store has released pages since they were read. Loading the
 * ancestors may release pages too, so call this just before using them. */
static void rewind_drop_released(struct msy_rewind *rewind)
{
    const uint64_t releases = msy_store_releases(rewind->pathlog.txn);
    if (releases != rewind->releases) {
        rewind->releases = releases;
        rewind->vector_of = NULL;
        msy_rewind_clears_detach(&rewind->own);
        msy_rewind_clears_detach(&rewind->removals);
    }
}

static meshsync_status rewind_read_vector(struct msy_rewind *rewind, meshsync_bytes payload)
{
    if (rewind->vector_of == payload.data) {
        return MESHSYNC_OK; /* The vector is already parsed. Adjacent paths often need the same
                               vector. */
    }
    rewind->vector_of = NULL;
    meshsync_status status = msy_clear_read_vector(payload, &rewind->vector);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_PROTOCOL ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    rewind->vector_of = payload.data;
    return MESHSYNC_OK;
}

static meshsync_status rewind_clears(struct msy_rewind *rewind,
                                     const struct msy_rewind_clear *clear, uint64_t lsn,
                                     const struct msy_tip *tip, bool *clears)
{
    struct msy_record record;
    struct msy_clear past = {.txn = rewind->pathlog.txn,
                             .space = rewind->pathlog.space,
                             .header = rewind->header,
                             .lsn = clear->lsn,
                             .scratch = rewind->scratch};
    meshsync_status status = rewind_read_vector(rewind, clear->vector);
    if (status == MESHSYNC_OK && msy_store_forked(rewind->pathlog.txn)) {
        status = msy_history_record(rewind->pathlog.txn, clear->lsn, &record);
        status = status == MESHSYNC_OK ? msy_control_header(&record, rewind->header) : status;
    }
    if (status == MESHSYNC_OK) {
        msy_clear_init(&past, rewind->pathlog.alloc);
        status = msy_clear_covers(&past, &rewind->vector, tip, lsn, clears);
        msy_clear_fini(&past);
    }
    return status;
}

/* Like rewind_clears(), for an op whose vector msy_rewind_suspend() has dropped. Tries each CLEAR
 * op of the change at `by` that applies to the current path. */
static meshsync_status rewind_change_clears(struct msy_rewind *rewind, uint64_t by, uint64_t lsn,
                                            const struct msy_tip *tip, bool *clears)
{
    const meshsync_bytes path = rewind->path;
    struct msy_pathlog_change *found = NULL;
    meshsync_status status = msy_pathlog_change(&rewind->pathlog, by, &found);
    for (size_t len = 0; len < path.len && status == MESHSYNC_OK;) {
        const struct msy_pathlog_op *ops = NULL;
        uint32_t count = 0;
        len += msy_path_first_bytes(msy_bytes(path.data + len, path.len - len));
        msy_pathlog_ops(found, msy_key_name(rewind->collection), msy_bytes(path.data, len), &ops,
                        &count);
        for (uint32_t i = 0; i < count && !*clears && status == MESHSYNC_OK; i++) {
            struct msy_pathlog_decoded decoded;
            msy_pathlog_read(found, &ops[i], &decoded);
            if (decoded.kind == MSY_OP_CLEAR) {
                const struct msy_rewind_clear clear = {by, decoded.payload};
                status = rewind_clears(rewind, &clear, lsn, tip, clears);
            }
        }
    }
    return status;
}

/* Sets *cleared to true if a CLEAR op in `clears` supersedes the dots of the change at lsn. The ops
 * are tried from oldest to newest, because the first CLEAR after the change is the most likely
 * match. */
static meshsync_status rewind_cleared(struct msy_rewind *rewind,
                                      const struct msy_rewind_clears *clears, uint64_t lsn,
                                      const struct msy_tip *tip, bool *cleared)
{
    meshsync_status status = MESHSYNC_OK;
    rewind_drop_released(rewind);
    for (uint32_t i = clears->count; i > 0 && !*cleared && status == MESHSYNC_OK; i--) {
        const struct msy_rewind_clear *clear = &clears->items[i - 1];
        if (clear->lsn > lsn) {
            status = clear->vector.data != NULL
                         ? rewind_clears(rewind, clear, lsn, tip, cleared)
                         : rewind_change_clears(rewind, clear->lsn, lsn, tip, cleared);
        }
    }
    return status;
}

meshsync_status msy_rewind_removed(struct msy_rewind *rewind, uint64_t lsn,
                                   const struct msy_tip *tip, bool *removed)
{
    uint8_t key[MSY_KEY_BYTES_MAX];
    struct msy_rewind_scan whole = {.left = UINT64_MAX};
    *removed = false;
    meshsync_status status = rewind_cleared(rewind, &rewind->own, lsn, tip, removed);
    if (status != MESHSYNC_OK || *removed) {
        return status;
    }
    /* If the change is newer than the compaction watermark, skip the CLEAR ops before the
     * watermark. A CLEAR affects only earlier changes. */
    status = msy_rewind_load_ancestors(
        rewind, msy_key_state(key, rewind->pathlog.space, rewind->collection_number, rewind->path),
        lsn < rewind->horizon ? 0 : rewind->horizon, &whole);
    return status == MESHSYNC_OK ? rewind_cleared(rewind, &rewind->removals, lsn, tip, removed)
                                 : status;
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Repairs a state that does not match the log, while writes continue. A repair starts, for example,
 * when a peer with the same changes has a different digest. Either node may be wrong, so each node
 * checks its own state. Each tick replays a part of the log into a separate copy of the state,
 * called the model:
 *
 *   SAMPLE -> LIST -> REPLAY -> COUNT -> CATCH_UP -> COMPARE -> DONE
 *              ^        ^                               |
 *              +--------+---------- next pass ----------+
 *
 * SAMPLE divides the keys into ranges, and LIST finds the ops of as many ranges as memory allows.
 * REPLAY and COUNT cover the changes from before the repair, and the next two phases the rest.
 *
 * Each pass covers one range of the leaves, which bounds memory. A stored leaf that differs from
 * the model is rewritten. A digest is a sum, so later writes do not change the amount by which it
 * is wrong. That amount is computed for the state at the start of the repair, and subtracted at the
 * end.
 */
#include "replica/repair_state.h"

#include "base/dynamic_array.h"
#include "replica/common.h"
#include "state/cache_facts.h"
#include "state/state.h"
#include "verify/compacted.h"
#include "verify/compare.h"

enum repair_phase {
    REPAIR_SAMPLE,
    REPAIR_LIST,
    REPAIR_REPLAY,
    REPAIR_COUNT,
    REPAIR_CATCH_UP,
    REPAIR_COMPARE,
    REPAIR_DONE
};

struct repair_sum {
    uint32_t collection;
    uint64_t entries;
    struct msy_lthash sum;
};

struct msy_repair {
    uint32_t space;
    enum repair_phase phase;
    struct msy_replay *replay;
    uint64_t until;       /* Last LSN when the repair started. */
    uint64_t changes;     /* Number of changes in the space when the repair started. */
    uint64_t seen;        /* Number of changes in this scan of the log. */
    uint64_t lsn;         /* Next record to scan. */
    uint64_t compactions; /* Value of msy_store_compactions() when the repair started. */
    uint8_t cursor[MSY_KEY_BYTES_MAX + 1];
    size_t cursor_len;
    struct repair_sum *sums; /* The stored digests when the repair started. Owned. */
    uint32_t sums_count, sums_cap;
    struct repair_sum is, was; /* Scratch space; too large for the stack. */
    uint64_t repaired;
};

void msy_repair_drop(struct msy_replica *replica)
{
    struct msy_repair *repair = replica->repair;
    if (repair != NULL) {
        msy_replay_close(repair->replay);
        msy_free(replica->alloc, repair->sums, repair->sums_cap * sizeof *repair->sums);
        msy_free(replica->alloc, repair, sizeof *repair);
        replica->repair = NULL;
    }
}

/* ---- Starting ---- */

static void repair_rewind(struct msy_repair *repair)
{
    const meshsync_bytes first = msy_replay_first_key(repair->replay);
    msy_put_be32(repair->cursor, repair->space);
    repair->cursor_len = 4;
    if (first.len > 0) {
        memcpy(repair->cursor, first.data, first.len);
        repair->cursor_len = first.len;
    }
}

static meshsync_status repair_next_pass(struct msy_replica *replica, struct msy_repair *repair)
{
    bool scans = false;
    const meshsync_status status = msy_replay_next_pass(repair->replay, replica->txn, &scans);
    repair->phase = status == MESHSYNC_E_END ? REPAIR_DONE : scans ? REPAIR_LIST : REPAIR_REPLAY;
    if (scans) {
        repair->lsn = 1;
        repair->seen = 0;
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status repair_keep_sum(struct msy_replica *replica, struct msy_repair *repair,
                                       uint32_t collection)
{
    if (!msy_array_grow(replica->alloc, &repair->sums, &repair->sums_cap, repair->sums_count + 1,
                        sizeof *repair->sums)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    struct repair_sum *sum = &repair->sums[repair->sums_count];
    sum->collection = collection;
    meshsync_status status =
        msy_sums_read(replica->txn, repair->space, collection, &sum->entries, &sum->sum);
    repair->sums_count += status == MESHSYNC_OK ? 1 : 0;
    return status;
}

/* Saves the current digests. An unreadable digest is skipped, and is replaced by the recomputed
 * value when the repair ends. Replacing it is safe, because a collection with an unreadable digest
 * cannot be written. */
static meshsync_status repair_keep_sums(struct msy_replica *replica, struct msy_repair *repair)
{
    struct msy_store_iter *iter = NULL;
    meshsync_bytes key;
    meshsync_bytes value;
    uint8_t prefix[4];
    uint32_t last = 0;
    msy_put_be32(prefix, repair->space);
    meshsync_status status = msy_store_iter_open(replica->txn, MSY_TABLE_DIGEST, &iter);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_store_seek(iter, msy_bytes(prefix, sizeof prefix), &key, &value);
    while (status == MESHSYNC_OK || status == MESHSYNC_E_STORE_CORRUPT) {
        if (status == MESHSYNC_OK && (key.len < 8 || memcmp(key.data, prefix, 4) != 0)) {
            break;
        }
        uint32_t collection = status == MESHSYNC_OK ? msy_get_be32(key.data + 4) : last;
        if (collection != last) { /* Skip the second row of a collection that has two rows. */
            last = collection;
            status = repair_keep_sum(replica, repair, collection);
        }
        if (status != MESHSYNC_E_NO_MEMORY) {
            status = msy_store_next(iter, &key, &value);
        }
    }
    msy_store_iter_close(iter);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status repair_begin(struct msy_replica *replica,
                                    const struct msy_space_state *space)
{
    struct msy_repair *repair = (struct msy_repair *)msy_new(replica->alloc, sizeof *repair);
    if (repair == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    replica->repair = repair;
    repair->space = space->number;
    repair->until = replica->lsn_last;
    repair->changes = space->changes;
    repair->compactions = msy_store_compactions(replica->store);
    repair->lsn = 1;
    const meshsync_status status =
        msy_replay_open(replica->alloc, repair->space, replica->repair_pass_max, &repair->replay);
    return status == MESHSYNC_OK ? repair_keep_sums(replica, repair) : status;
}

/* ---- Replaying ---- */

static void repair_spend(uint32_t *left, uint32_t n)
{
    *left -= n < *left ? n : *left;
}

static meshsync_status repair_follow(struct msy_replica *replica, struct msy_repair *repair,
                                     uint64_t until, uint32_t *left)
{
    meshsync_status status = MESHSYNC_OK;
    const uint32_t mark = msy_store_mark(replica->txn);
    while (*left > 0 && repair->lsn <= until && status == MESHSYNC_OK) {
        msy_store_release(replica->txn, mark);
        struct msy_record record;
        uint64_t lsn = repair->lsn;
        uint32_t work = 0;
        status = msy_history_record_from(replica->txn, &lsn, &record);
        if (status == MESHSYNC_E_END || (status == MESHSYNC_OK && lsn > until)) {
            repair->lsn = until + 1;
            return MESHSYNC_OK;
        }
        if (status == MESHSYNC_OK && record.space == repair->space) {
            status = msy_replay_record(repair->replay, replica->txn, lsn, &record, &work);
            repair->seen += 1;
        }
        repair->lsn = lsn + 1;
        repair_spend(left, work + 1);
    }
    return status;
}

/* Fails if changes are missing from the log, because the correct state is then unknown. The count
 * of a space's changes includes discarded ones, but the index does not. */
static meshsync_status repair_check_complete(struct msy_replica *replica,
                                             const struct msy_repair *repair)
{
    uint8_t prefix[4];
    uint64_t expected = repair->changes;
    struct msy_store_each row = {.txn = replica->txn,
                                 .table = MSY_TABLE_BY_ACTOR,
                                 .prefix = msy_bytes(prefix, sizeof prefix),
                                 .releases = true};
    msy_put_be32(prefix, repair->space);
    if (repair->seen != expected && msy_store_has_compacted(replica->txn)) {
        expected = 0;
        while (msy_store_each(&row)) {
            expected += row.value.len != 8 || msy_get_be64(row.value.data) <= repair->until ? 1 : 0;
        }
    }
    return row.status == MESHSYNC_OK && repair->seen != expected ? MESHSYNC_E_STORE_CORRUPT
                                                                 : row.status;
}

static meshsync_status repair_scan_log(struct msy_replica *replica, struct msy_repair *repair,
                                       uint32_t *left)
{
    meshsync_status status = repair_follow(replica, repair, repair->until, left);
    if (status != MESHSYNC_OK || repair->lsn <= repair->until) {
        return status;
    }
    status = repair_check_complete(replica, repair);
    if (status == MESHSYNC_OK && repair->phase == REPAIR_SAMPLE) {
        return repair_next_pass(replica, repair);
    }
    repair->phase = REPAIR_REPLAY;
    return status;
}

static meshsync_status repair_replay(struct msy_replica *replica, struct msy_repair *repair,
                                     uint32_t *left)
{
    const bool counted = repair->phase == REPAIR_CATCH_UP;
    const uint32_t mark = msy_store_mark(replica->txn);
    uint32_t work = 0;
    const meshsync_status status = msy_replay_listed(repair->replay, replica->txn,
                                                     counted ? UINT64_MAX : repair->until, &work);
    msy_store_release(replica->txn, mark);
    repair_spend(left, work);
    if (status != MESHSYNC_E_END) {
        return status;
    }
    repair_rewind(repair);
    repair->phase = counted ? REPAIR_COMPARE : REPAIR_COUNT;
    return MESHSYNC_OK;
}

/* Moves the cursor past `key`. */
static void repair_skip(struct msy_repair *repair, meshsync_bytes key)
{
    memcpy(repair->cursor, key.data, key.len);
    repair->cursor[key.len] = 0;
    repair->cursor_len = key.len + 1;
}

static meshsync_status repair_count(struct msy_replica *replica, struct msy_repair *repair,
                                    uint32_t *left)
{
    struct msy_store_iter *iter = NULL;
    meshsync_bytes key;
    meshsync_bytes value;
    meshsync_status status =
        msy_store_iter_open(msy_replay_model(repair->replay), MSY_TABLE_STATE, &iter);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_store_seek(iter, msy_bytes(repair->cursor, repair->cursor_len), &key, &value);
    while (status == MESHSYNC_OK && *left > 0) {
        status = msy_replay_count(repair->replay, replica->txn, key, value);
        repair_skip(repair, key);
        repair_spend(left, 1);
        status = status == MESHSYNC_OK ? msy_store_next(iter, &key, &value) : status;
    }
    msy_store_iter_close(iter);
    if (status == MESHSYNC_E_END) {
        msy_replay_counted(repair->replay);
        repair->phase = REPAIR_CATCH_UP;
        status = MESHSYNC_OK;
    }
    return status;
}

/* ---- Comparing ---- */

/* Finds the pass's next leaf at or after the cursor. Sets *key to empty if there is none. */
static meshsync_status repair_next(const struct msy_repair *repair, struct msy_store_iter *iter,
                                   meshsync_bytes *key, meshsync_bytes *value)
{
    const meshsync_status status =
        msy_store_seek(iter, msy_bytes(repair->cursor, repair->cursor_len), key, value);
    if (status != MESHSYNC_OK || memcmp(key->data, repair->cursor, 4) != 0 ||
        !msy_replay_has(repair->replay, *key)) {
        *key = (meshsync_bytes){NULL, 0};
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Compares and repairs one leaf. Sets *end if no leaf remains. */
static meshsync_status repair_leaf(struct msy_replica *replica, struct msy_repair *repair,
                                   struct msy_store_iter *stored, struct msy_store_iter *model,
                                   bool *end)
{
    meshsync_bytes has = {NULL, 0}, has_value = {NULL, 0};
    meshsync_bytes should = {NULL, 0}, should_value = {NULL, 0};
    meshsync_status status = repair_next(repair, stored, &has, &has_value);
    if (status == MESHSYNC_OK) {
        status = repair_next(repair, model, &should, &should_value);
    }
    *end = has.len == 0 && should.len == 0;
    if (status != MESHSYNC_OK || *end) {
        return status;
    }
    const meshsync_bytes none = {NULL, 0};
    bool same = false;
    int order = has.len == 0 ? 1 : should.len == 0 ? -1 : msy_bytes_compare(has, should);
    repair_skip(repair, order <= 0 ? has : should);
    const meshsync_bytes key = msy_bytes(repair->cursor, repair->cursor_len - 1);
    status = msy_compacted_same(replica->txn, key, order <= 0 ? has_value : none,
                                order >= 0 ? should_value : none, &same);
    if (status != MESHSYNC_OK || same ||
        (order < 0 && msy_replay_omitted(repair->replay, key, has_value))) {
        return status;
    }
    repair->repaired += 1;
    return order < 0 ? msy_store_del(replica->txn, MSY_TABLE_STATE, key)
                     : msy_text_mark_put(replica->txn, key, should_value);
}

static meshsync_status repair_compare(struct msy_replica *replica, struct msy_repair *repair,
                                      uint32_t *left)
{
    struct msy_store_iter *stored = NULL;
    struct msy_store_iter *model = NULL;
    bool end = false;
    meshsync_status status = repair_follow(replica, repair, replica->lsn_last, left);
    if (status == MESHSYNC_OK) {
        status = msy_store_iter_open(replica->txn, MSY_TABLE_STATE, &stored);
    }
    if (status == MESHSYNC_OK) {
        status = msy_store_iter_open(msy_replay_model(repair->replay), MSY_TABLE_STATE, &model);
    }
    const uint32_t mark = msy_store_mark(replica->txn);
    while (status == MESHSYNC_OK && *left > 0 && !end) {
        msy_store_release(replica->txn, mark);
        status = repair_leaf(replica, repair, stored, model, &end);
        repair_spend(left, 1);
    }
    msy_store_iter_close(model);
    msy_store_iter_close(stored);
    return status == MESHSYNC_OK && end ? repair_next_pass(replica, repair) : status;
}

/* ---- Digests ---- */

static uint16_t repair_word(const struct msy_lthash *sum, size_t at)
{
    return (uint16_t)(sum->sums[at] | sum->sums[at + 1] << 8);
}

/* Corrects a stored digest by adding the difference between `is` and `was`. These are the correct
 * value and the stored value at the start of the repair. */
static meshsync_status repair_digest(struct msy_replica *replica, struct msy_repair *repair,
                                     const struct repair_sum *is, const struct repair_sum *was)
{
    struct msy_lthash sum;
    uint64_t entries = 0;
    if (is->entries == was->entries && memcmp(&is->sum, &was->sum, sizeof is->sum) == 0) {
        return MESHSYNC_OK;
    }
    meshsync_status status =
        msy_sums_read(replica->txn, repair->space, is->collection, &entries, &sum);
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        entries = 0;
        memset(&sum, 0, sizeof sum);
    } else if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    for (size_t i = 0; i < MSY_LTHASH_BYTES; i += 2) {
        unsigned word = repair_word(&sum, i);
        word += (unsigned)repair_word(&is->sum, i) - repair_word(&was->sum, i);
        sum.sums[i] = (uint8_t)word;
        sum.sums[i + 1] = (uint8_t)(word >> 8);
    }
    repair->repaired += 1;
    return msy_sums_write(replica->txn, repair->space, is->collection,
                          entries + is->entries - was->entries, &sum);
}

static meshsync_status repair_digests(struct msy_replica *replica, struct msy_repair *repair)
{
    meshsync_status status = MESHSYNC_OK;
    struct repair_sum *is = &repair->is;
    for (uint32_t i = 0;
         status == MESHSYNC_OK &&
         msy_replay_digest(repair->replay, i, &is->collection, &is->entries, &is->sum);
         i++) {
        memset(&repair->was, 0, sizeof repair->was);
        for (uint32_t k = 0; k < repair->sums_count; k++) {
            if (repair->sums[k].collection == is->collection) {
                repair->was = repair->sums[k];
                repair->sums[k].entries = 0; /* Mark as processed. */
                memset(&repair->sums[k].sum, 0, sizeof repair->sums[k].sum);
            }
        }
        status = repair_digest(replica, repair, is, &repair->was);
    }
    for (uint32_t k = 0; k < repair->sums_count && status == MESHSYNC_OK; k++) {
        memset(is, 0, sizeof *is);
        is->collection = repair->sums[k].collection;
        status = repair_digest(replica, repair, is, &repair->sums[k]);
    }
    return status;
}

/* ---- Ticks ---- */

/* Invalidates the cached information that was derived from the incorrect state. */
static void repair_invalidate(struct msy_replica *replica, struct msy_space_state *space)
{
    space->controls += 1;
    msy_pending_members(&replica->pending, space->number);
    space->members_changed = true;
}

static void repair_end(struct msy_replica *replica, const struct msy_repair *repair,
                       meshsync_status status)
{
    if (status != MESHSYNC_OK) {
        msy_replica_log(replica, MSY_LOG_WARN, repair->space,
                        "the state of space %u could not be compared with its log: %s",
                        repair->space, meshsync_strerror(status));
    } else if (repair->repaired == 0) {
        msy_replica_log(
            replica, MSY_LOG_WARN, repair->space,
            "the state of space %u matches its log: a peer with another digest is wrong",
            repair->space);
    } else {
        msy_replica_log(replica, MSY_LOG_WARN, repair->space,
                        "rebuilt wrong state records from the log: %llu in space %u",
                        (unsigned long long)repair->repaired, repair->space);
    }
    replica->stats.state_repaired += repair->repaired;
    msy_store_unflag_space(replica->store, repair->space);
    msy_repair_drop(replica);
}

static meshsync_status repair_slice(struct msy_replica *replica, struct msy_repair *repair)
{
    uint32_t left = replica->repair_slice_max;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && left > 0 && repair->phase != REPAIR_DONE) {
        switch (repair->phase) {
        case REPAIR_SAMPLE:
        case REPAIR_LIST: status = repair_scan_log(replica, repair, &left); break;
        case REPAIR_REPLAY:
        case REPAIR_CATCH_UP: status = repair_replay(replica, repair, &left); break;
        case REPAIR_COUNT: status = repair_count(replica, repair, &left); break;
        case REPAIR_COMPARE: status = repair_compare(replica, repair, &left); break;
        case REPAIR_DONE: break;
        }
    }
    return status == MESHSYNC_OK && repair->phase == REPAIR_DONE ? repair_digests(replica, repair)
                                                                 : status;
}

static meshsync_status repair_tick(struct msy_replica *replica)
{
    uint32_t suspect = msy_store_flagged_space(replica->store);
    struct msy_space_state *space = suspect != 0 ? msy_replica_space(replica, suspect) : NULL;
    meshsync_status status = MESHSYNC_OK;
    if (space == NULL || space->erased) {
        msy_repair_drop(replica);
        msy_store_unflag_space(replica->store, suspect);
        return MESHSYNC_OK;
    }
    /* If a compaction has run, restart the repair. The replayed state may contain values whose
     * deletes are no longer in the log. */
    if (replica->repair != NULL &&
        replica->repair->compactions != msy_store_compactions(replica->store)) {
        msy_repair_drop(replica);
    }
    if (replica->repair == NULL) {
        status = repair_begin(replica, space);
    }
    struct msy_repair *repair = replica->repair;
    if (repair == NULL) {
        return MESHSYNC_OK; /* Out of memory; retry on a later tick. */
    }
    uint64_t before = repair->repaired;
    if (status == MESHSYNC_OK) {
        status = repair_slice(replica, repair);
    }
    if (repair->repaired != before) {
        replica->repaired = true;
        repair_invalidate(replica, space);
        const meshsync_status noted = msy_cache_note_repair(replica->txn);
        if (noted != MESHSYNC_OK) {
            return noted;
        }
    }
    /* If a log record is damaged, abandon the repair. The record is requested from peers, and a
     * later digest mismatch starts a new repair. */
    bool over = status == MESHSYNC_E_STORE_CORRUPT || status == MESHSYNC_E_NO_MEMORY;
    if (over || (status == MESHSYNC_OK && repair->phase == REPAIR_DONE)) {
        repair_end(replica, repair, status);
        return MESHSYNC_OK;
    }
    return status;
}

meshsync_status msy_repair_tick(struct msy_replica *replica)
{
    const bool accepted = msy_store_accept_damage(replica->txn, true);
    const meshsync_status status = repair_tick(replica);
    (void)msy_store_accept_damage(replica->txn, accepted);
    return status;
}

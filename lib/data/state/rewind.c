/* SPDX-License-Identifier: Apache-2.0 */
/* Rewinds a leaf, that is, recomputes it as if a different set of changes were in effect. The
 * rewind scans the path's history backwards and reevaluates each op. Counters are handled in
 * rewind_counter.c, and CLEAR ops in rewind_clear.c. */
#include "state/rewind.h"

#include <stdlib.h>

#include "access/membership.h"
#include "base/dynamic_array.h"
#include "leaf/control.h"
#include "log/log.h"
#include "state/erasure_mask.h"
#include "state/rewind_clear.h"
#include "state/rewind_counter.h"
#include "wire/counter_ranges.h"
#include "wire/msgpack_check.h"

meshsync_status msy_rewind_init(struct msy_rewind *rewind, struct msy_alloc *alloc,
                                struct msy_store_txn *txn, uint32_t space)
{
    struct msy_space_row_descriptor row = {.version = 0};
    struct msy_watermark watermark;
    memset(rewind, 0, sizeof *rewind);
    msy_pathlog_init(&rewind->pathlog, alloc, txn, space);
    msy_writers_init(&rewind->writers, alloc);
    msy_leaf_init(&rewind->resets, alloc);
    msy_vector_init(&rewind->vector, alloc);
    rewind->above_down_to = UINT64_MAX;
    rewind->until = UINT64_MAX;
    rewind->header = (struct msy_change_header *)msy_new(alloc, sizeof *rewind->header);
    rewind->scratch = (struct msy_change_header *)msy_new(alloc, sizeof *rewind->scratch);
    if (rewind->header == NULL || rewind->scratch == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    meshsync_status status = msy_watermark_read(txn, space, &watermark);
    rewind->horizon = watermark.past;
    rewind->watermark = watermark.lsn;
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_access_row(txn, space, &row);
    rewind->undo_by_ref = status == MESHSYNC_OK && row.version > 1;
    rewind->folded = status == MESHSYNC_OK && row.version >= 3;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

void msy_rewind_fini(struct msy_rewind *rewind)
{
    struct msy_alloc *alloc = rewind->pathlog.alloc;
    msy_erasure_mask_free(rewind->mask);
    msy_free(alloc, rewind->pinned, sizeof *rewind->pinned);
    msy_free(alloc, rewind->flipped, rewind->flipped_cap * sizeof *rewind->flipped);
    msy_free(alloc, rewind->header, sizeof *rewind->header);
    msy_free(alloc, rewind->scratch, sizeof *rewind->scratch);
    msy_free(alloc, rewind->names, rewind->names_cap * sizeof *rewind->names);
    msy_free(alloc, rewind->adds, rewind->adds_cap * sizeof *rewind->adds);
    msy_free(alloc, rewind->reset_ranges, rewind->reset_ranges_cap * sizeof *rewind->reset_ranges);
    msy_free(alloc, rewind->runs, rewind->runs_cap * sizeof *rewind->runs);
    msy_free(alloc, rewind->own.items, rewind->own.cap * sizeof *rewind->own.items);
    msy_free(alloc, rewind->removals.items, rewind->removals.cap * sizeof *rewind->removals.items);
    msy_vector_fini(&rewind->vector);
    msy_leaf_fini(&rewind->resets);
    msy_writers_fini(&rewind->writers);
    msy_pathlog_fini(&rewind->pathlog);
}

void msy_rewind_invalidate(struct msy_rewind *rewind)
{
    msy_pathlog_reset(&rewind->pathlog);
    msy_writers_fini(&rewind->writers);
    msy_rewind_expire(rewind);
}

void msy_rewind_expire(struct msy_rewind *rewind)
{
    msy_pathlog_expire(&rewind->pathlog);
    rewind->above_down_to = UINT64_MAX;
    rewind->vector_of = NULL;
    rewind->early = MSY_REWIND_UNKNOWN;
}

/* ---- Superseded dots ---- */

static int rewind_dot_order(const void *a, const void *b)
{
    const struct msy_rewind_dot *left = (const struct msy_rewind_dot *)a;
    const struct msy_rewind_dot *right = (const struct msy_rewind_dot *)b;
    if (left->ref.seq != right->ref.seq) {
        return left->ref.seq < right->ref.seq ? -1 : 1;
    }
    if (left->ref.hash_prefix != right->ref.hash_prefix) {
        return left->ref.hash_prefix < right->ref.hash_prefix ? -1 : 1;
    }
    const int order = msy_actor_compare(&left->ref.actor, &right->ref.actor);
    return order != 0 ? order : (left->index > right->index) - (left->index < right->index);
}

struct msy_rewind_dot *msy_rewind_find(const struct msy_rewind *rewind, const struct msy_ref *ref,
                                       uint32_t index)
{
    const struct msy_rewind_dot sought = {.ref = *ref, .index = index};
    if (rewind->early == MSY_REWIND_SOME) {
        uint32_t at = 0;
        return msy_array_find(rewind->names, rewind->names_count, sizeof *rewind->names, &sought,
                              rewind_dot_order, &at)
                   ? &rewind->names[at]
                   : NULL;
    }
    for (uint32_t i = rewind->names_count; i > 0; i--) {
        if (rewind_dot_order(&rewind->names[i - 1], &sought) == 0) {
            return &rewind->names[i - 1];
        }
    }
    return NULL;
}

bool msy_rewind_take(struct msy_rewind *rewind, const struct msy_ref *ref, uint32_t index,
                     bool *dead)
{
    struct msy_rewind_dot *name = msy_rewind_find(rewind, ref, index);
    *dead = name != NULL && name->dead;
    if (name == NULL || rewind->early == MSY_REWIND_SOME) {
        return name != NULL;
    }
    rewind->names_open -= name->dead ? 0 : 1;
    rewind->names_count -= 1;
    *name = rewind->names[rewind->names_count];
    return true;
}

static meshsync_status rewind_list(struct msy_rewind *rewind, const struct msy_ref *ref,
                                   uint32_t index, bool dead)
{
    if (!msy_array_grow(rewind->pathlog.alloc, &rewind->names, &rewind->names_cap,
                        rewind->names_count + 1, sizeof *rewind->names)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    rewind->names[rewind->names_count] =
        (struct msy_rewind_dot){.ref = *ref, .index = index, .dead = dead};
    rewind->names_count += 1;
    return MESHSYNC_OK;
}

static meshsync_status rewind_kill(struct msy_rewind *rewind, const struct msy_ref *ref,
                                   uint32_t index, bool counts)
{
    struct msy_rewind_dot *name = msy_rewind_find(rewind, ref, index);
    if (name != NULL) {
        rewind->names_open -= counts && !name->dead ? 1 : 0;
        name->dead = name->dead || counts;
        return MESHSYNC_OK;
    }
    rewind->names_open += counts ? 0 : 1;
    return rewind_list(rewind, ref, index, counts);
}

/* Returns the flag to add to the op indexes in an op's kill references. */
static uint32_t rewind_kill_flag(const struct msy_pathlog_decoded *decoded)
{
    return msy_ranges_listed(decoded->kind, decoded->payload) ? MSY_REWIND_RESET_OP : 0;
}

/* Adds the dots that an op supersedes to the list in rewind->names. If the op precedes rewind->from
 * and rewind->all is false, only existing list entries are updated. */
static meshsync_status rewind_kills(struct msy_rewind *rewind,
                                    const struct msy_pathlog_change *found,
                                    struct msy_pathlog_decoded *decoded)
{
    const bool few = found->lsn < rewind->from && !rewind->all;
    const bool counts = msy_rewind_in_target(rewind, found);
    const bool counted = msy_rewind_in_source(rewind, found);
    meshsync_status status = MESHSYNC_OK;
    if ((!counts && !counted) || rewind->early == MSY_REWIND_SOME) {
        return MESHSYNC_OK;
    }
    rewind->killed = rewind->killed || (!counted && decoded->kills_count > 0);
    for (uint32_t i = 0; i < decoded->kills_count && status == MESHSYNC_OK; i++) {
        struct msy_ref ref;
        uint32_t index = 0;
        msy_pathlog_next_kill(found, decoded, &ref, &index);
        index |= rewind_kill_flag(decoded);
        if (!few || msy_rewind_find(rewind, &ref, index) != NULL) {
            status = rewind_kill(rewind, &ref, index, counts);
        }
    }
    return status;
}

/* ---- Breaks in the history of a path ---- */

/* Sets *remains to true if compaction has not removed a dot. Compaction removes a dot by discarding
 * its change, or by marking the dot as superseded. */
static meshsync_status rewind_dot_available(struct msy_rewind *rewind,
                                            const struct msy_rewind_dot *name, bool *remains)
{
    struct msy_record record;
    uint8_t prefix[8];
    uint64_t lsn = 0;
    bool dead = false;
    *remains = false;
    msy_put_be64(prefix, name->ref.hash_prefix);
    meshsync_status status = msy_history_find(rewind->pathlog.txn, rewind->pathlog.space,
                                              &name->ref.actor, name->ref.seq, prefix, &lsn);
    if (status == MESHSYNC_OK) {
        status = msy_history_record_head(rewind->pathlog.txn, lsn, &record);
    }
    if (status != MESHSYNC_OK || msy_record_is_stub(&record)) {
        return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK
                                                                                : status;
    }
    status = msy_history_dead(rewind->pathlog.txn, rewind->pathlog.space, lsn,
                              name->index & ~(uint32_t)MSY_REWIND_RESET_OP, &dead);
    *remains = !dead;
    return status;
}

/* Sets the `dead` flag of each dot in rewind->names that compaction has removed. Called where
 * compaction has broken the path's history. Usually no dot is then left to restore, so the log need
 * not be searched. */
static meshsync_status rewind_drop_compacted(struct msy_rewind *rewind)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < rewind->names_count && status == MESHSYNC_OK; i++) {
        struct msy_rewind_dot *name = &rewind->names[i];
        bool remains = true;
        if (!name->dead) {
            status = rewind_dot_available(rewind, name, &remains);
        }
        if (!remains) {
            name->dead = true;
            rewind->names_open -= 1;
        }
    }
    return status;
}

/* ---- Scanning the history of a path backwards ---- */

struct msy_tip msy_rewind_tip(const struct msy_pathlog_change *found)
{
    struct msy_tip tip = {.actor = found->actor, .seq = found->seq};
    memcpy(tip.hash, found->hash, sizeof tip.hash);
    return tip;
}

/* Adds a missing dot to the leaf being rebuilt. The dot is missing because its change was omitted
 * before, or because it was superseded by an op that is now omitted. The dot is not added if
 * compaction has removed it, or if an included CLEAR op covers it. */
static meshsync_status rewind_restore(struct msy_rewind *rewind, struct msy_leaf *leaf,
                                      const struct msy_pathlog_change *found, uint32_t index,
                                      const struct msy_pathlog_decoded *decoded)
{
    const struct msy_leaf_entry entry = {.lsn = found->lsn,
                                         .index = index,
                                         .kind = decoded->kind,
                                         .payload = decoded->payload,
                                         .payload_len = (uint32_t)decoded->payload.len};
    const struct msy_tip tip = msy_rewind_tip(found); /* Copy the tip now, because later reads may
                                                         evict `found` from the cache. */
    bool removed = false;
    meshsync_status status = /* Redacting an op marks it. */
        entry.kind == MSY_OP_ERASE ? MESHSYNC_OK
                                   : msy_history_dead(rewind->pathlog.txn, rewind->pathlog.space,
                                                      entry.lsn, index, &removed);
    if (status == MESHSYNC_OK && !removed) {
        status = msy_rewind_removed(rewind, entry.lsn, &tip, &removed);
    }
    return status == MESHSYNC_OK && !removed ? msy_leaf_add(leaf, &entry) : status;
}

static meshsync_status rewind_dot(struct msy_rewind *rewind, struct msy_leaf *leaf,
                                  const struct msy_pathlog_change *found, uint32_t index,
                                  const struct msy_pathlog_decoded *decoded)
{
    const struct msy_ref ref = msy_pathlog_ref(found);
    bool dead = false;
    bool named = msy_rewind_take(rewind, &ref, index, &dead);
    int64_t at = msy_leaf_find(leaf, found->lsn, index);
    if (dead || !msy_rewind_in_target(rewind, found)) {
        if (at >= 0) {
            msy_leaf_remove(leaf, (uint32_t)at);
        }
        return MESHSYNC_OK;
    }
    return at < 0 && (named || rewind->all || !msy_rewind_in_source(rewind, found))
               ? rewind_restore(rewind, leaf, found, index, decoded)
               : MESHSYNC_OK;
}

/* Removes superseded dots that are still in the leaf being rebuilt. Such dots can remain because
 * the backward scan of the path's history may stop before reaching them. */
static meshsync_status rewind_kill_rest(struct msy_rewind *rewind, struct msy_leaf *leaf)
{
    const bool cleared = rewind->own.done || rewind->removals.done;
    meshsync_status status = MESHSYNC_OK;
    if (!rewind->killed && !cleared) {
        return MESHSYNC_OK;
    }
    const uint32_t mark = msy_store_mark(rewind->pathlog.txn);
    for (uint32_t i = leaf->entries_count; i > 0 && status == MESHSYNC_OK; i--) {
        msy_store_release(rewind->pathlog.txn, mark);
        const struct msy_leaf_entry entry = leaf->entries[i - 1];
        struct msy_pathlog_change *found = NULL;
        bool dead = false;
        status = msy_pathlog_excerpt(&rewind->pathlog, entry.lsn, msy_key_name(rewind->collection),
                                     rewind->path, &found);
        status = status == MESHSYNC_OK && found->discarded ? MESHSYNC_E_STORE_CORRUPT : status;
        if (status == MESHSYNC_OK) {
            const struct msy_ref ref = msy_pathlog_ref(found);
            const struct msy_tip tip = msy_rewind_tip(found);
            const struct msy_rewind_dot *name = msy_rewind_find(rewind, &ref, entry.index);
            dead = name != NULL && name->dead;
            status = !dead && cleared ? msy_rewind_removed(rewind, entry.lsn, &tip, &dead) : status;
        }
        if (status == MESHSYNC_OK && dead) {
            msy_leaf_remove(leaf, i - 1);
        }
    }
    return status;
}

static meshsync_status rewind_op(struct msy_rewind *rewind, struct msy_leaf *leaf,
                                 const struct msy_pathlog_change *found,
                                 const struct msy_pathlog_op *op)
{
    struct msy_pathlog_decoded decoded;
    msy_pathlog_read(found, op, &decoded);
    struct msy_pathlog_decoded names =
        decoded; /* Use a copy, because reading the referenced dots advances a cursor. */
    meshsync_status status = rewind_kills(rewind, found, &names);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (decoded.kind == MSY_OP_ADD || decoded.kind == MSY_OP_RESET) {
        /* If an undo referenced this counter op, remove the op from the list of superseded dots. */
        const struct msy_ref ref = msy_pathlog_ref(found);
        bool dead = false;
        (void)msy_rewind_take(rewind, &ref, op->index, &dead);
    }
    switch (decoded.kind) {
    case MSY_OP_ERASE:
        return op->redacted && rewind->redacted_too
                   ? rewind_dot(rewind, leaf, found, op->index, &decoded)
                   : MESHSYNC_OK;
    case MSY_OP_ADD:
        return rewind->folded ? msy_rewind_folded_add(rewind, leaf, found, decoded.payload)
                              : msy_rewind_sum_op(rewind, found, op->index, &decoded);
    case MSY_OP_RESET:
        return rewind->folded ? msy_rewind_folded_reset(rewind, leaf, found, op->index)
                              : msy_rewind_sum_op(rewind, found, op->index, &decoded);
    case MSY_OP_CLEAR:
        status = msy_rewind_add_clear(rewind, &rewind->own, found, decoded.payload);
        rewind->all = rewind->all || rewind->own.undone;
        return status;
    default: return rewind_dot(rewind, leaf, found, op->index, &decoded);
    }
}

static meshsync_status rewind_change(struct msy_rewind *rewind, struct msy_leaf *leaf, uint64_t lsn,
                                     uint64_t *before, bool *counts)
{
    struct msy_pathlog_change *found = NULL;
    const struct msy_pathlog_op *ops = NULL;
    uint32_t count = 0;
    uint32_t generation = 0;
    *before = 0;
    for (uint32_t i = 0;; i++) {
        if (found == NULL || rewind->pathlog.generation != generation) {
            /* Reload the change if reading CLEAR ops evicted it from the cache. */
            meshsync_status status = msy_pathlog_excerpt(
                &rewind->pathlog, lsn, msy_key_name(rewind->collection), rewind->path, &found);
            if (status != MESHSYNC_OK) {
                return status;
            }
            generation = rewind->pathlog.generation;
            msy_pathlog_ops(found, msy_key_name(rewind->collection), rewind->path, &ops, &count);
            *counts = msy_rewind_in_target(rewind, found);
            rewind->newest = rewind->newest == 0 && count > 0 ? lsn : rewind->newest;
        }
        if (i >= count) {
            return MESHSYNC_OK;
        }
        const struct msy_pathlog_op *op = &ops[count - 1 - i];
        *before = op->before > *before ? op->before : *before;
        meshsync_status status = rewind_op(rewind, leaf, found, op);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
}

meshsync_status msy_rewind_enter(struct msy_rewind *rewind, meshsync_bytes key)
{
    uint32_t number = msy_get_be32(key.data + 4);
    meshsync_bytes name;
    rewind->path = msy_bytes(key.data + MSY_STATE_PREFIX_BYTES, key.len - MSY_STATE_PREFIX_BYTES);
    rewind->names_count = 0;
    rewind->names_open = 0;
    rewind->own.count = 0;
    rewind->own.undone = false;
    rewind->own.done = false;
    rewind->adds_count = 0;
    rewind->reset_ranges_count = 0;
    rewind->runs_count = 0;
    rewind->killed = false;
    rewind->resets_done = false;
    rewind->resets_undone = false;
    rewind->resets_found = false;
    rewind->counter_undone = false;
    rewind->counter_found = false;
    msy_leaf_reset(&rewind->resets);
    if (number == rewind->collection_number) {
        rewind->always = msy_control_is_exempt(msy_key_name(rewind->collection), rewind->path);
        return MESHSYNC_OK;
    }
    meshsync_status status =
        msy_control_name(rewind->pathlog.txn, rewind->pathlog.space, number, &name);
    if (status != MESHSYNC_OK || name.len > MESHSYNC_NAME_BYTES_MAX) {
        return status == MESHSYNC_OK ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    memset(rewind->collection, 0, sizeof rewind->collection);
    memcpy(rewind->collection, name.data, name.len);
    rewind->collection_number = number;
    rewind->always = msy_control_is_exempt(name, rewind->path);
    return MESHSYNC_OK;
}

/* ---- Dots that were superseded before they arrived ---- */

/* Checks whether any dot in the space was superseded before it arrived. Caches the answer in
 * rewind->early. */
static meshsync_status rewind_check_early(struct msy_rewind *rewind)
{
    uint8_t prefix[4];
    struct msy_store_each row = {
        .txn = rewind->pathlog.txn, .table = MSY_TABLE_KILLS, .prefix = msy_bytes(prefix, 4)};
    if (rewind->early != MSY_REWIND_UNKNOWN) {
        return MESHSYNC_OK;
    }
    msy_put_be32(prefix, rewind->pathlog.space);
    rewind->early = rewind->early_dropped ? MSY_REWIND_SOME : MSY_REWIND_NONE;
    while (msy_store_each(&row)) {
        rewind->early = MSY_REWIND_SOME;
        row.status = MESHSYNC_E_END;
    }
    return row.status;
}

/* Fills rewind->names with every dot at the current path that is superseded by an op of an included
 * change. */
static meshsync_status rewind_list_all(struct msy_rewind *rewind, uint64_t lsn)
{
    meshsync_status status = MESHSYNC_OK;
    const uint32_t mark = msy_store_mark(rewind->pathlog.txn);
    while (lsn != 0 && status == MESHSYNC_OK) {
        msy_store_release(rewind->pathlog.txn, mark);
        struct msy_pathlog_change *found = NULL;
        const struct msy_pathlog_op *ops = NULL;
        uint32_t count = 0;
        const uint64_t at = lsn;
        status = msy_pathlog_excerpt(&rewind->pathlog, lsn, msy_key_name(rewind->collection),
                                     rewind->path, &found);
        lsn = 0;
        if (status == MESHSYNC_OK) {
            msy_pathlog_ops(found, msy_key_name(rewind->collection), rewind->path, &ops, &count);
        }
        for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
            struct msy_pathlog_decoded decoded;
            lsn = ops[i].before > lsn ? ops[i].before : lsn;
            msy_pathlog_read(found, &ops[i], &decoded);
            for (uint32_t k = 0; k < decoded.kills_count && status == MESHSYNC_OK &&
                                 msy_rewind_in_target(rewind, found);
                 k++) {
                struct msy_ref ref;
                uint32_t index = 0;
                msy_pathlog_next_kill(found, &decoded, &ref, &index);
                status = rewind_list(rewind, &ref, index | rewind_kill_flag(&decoded), true);
            }
        }
        if (status == MESHSYNC_OK && lsn == 0) {
            status = msy_rewind_cross_break(rewind, rewind->path, at, &lsn);
        }
    }
    if (rewind->names_count > 1) {
        qsort(rewind->names, rewind->names_count, sizeof *rewind->names, rewind_dot_order);
    }
    return status;
}

meshsync_status msy_rewind_superseded(struct msy_rewind *rewind, meshsync_bytes key, uint64_t lsn,
                                      const struct msy_ref *ref, uint32_t index, bool *killed)
{
    meshsync_status status = msy_rewind_enter(rewind, key);
    rewind->early = MSY_REWIND_SOME;
    if (status == MESHSYNC_OK) {
        status = rewind_list_all(rewind, lsn);
    }
    *killed = status == MESHSYNC_OK && msy_rewind_find(rewind, ref, index) != NULL;
    return status;
}

/* ---- Rewinding a leaf ---- */

/* Returns true if the rewind has omitted some counter ops and has not yet found one to keep. The
 * counter's sums cannot answer this question, because an increment can be zero. */
static bool rewind_no_counter(const struct msy_rewind *rewind)
{
    return rewind->counter_undone && !rewind->counter_found;
}

/*
 * Returns true if enough of the path's history has been read to determine the counter's resets. If
 * the store has excluded changes and the rewind adds or removes a reset, the whole history is
 * needed. The reason is that an excluded increment stays in the sums only while a reset covers it.
 */
static bool rewind_done_resets(const struct msy_rewind *rewind)
{
    return rewind->undo_by_ref || msy_store_has_excluded(rewind->pathlog.txn)
               ? !rewind->resets_undone && !rewind->resets_done
               : !rewind->resets_undone || rewind->resets_found;
}

/* Returns true if the backward scan of the path's history can stop without reading the change at
 * lsn. */
static bool rewind_done(const struct msy_rewind *rewind, uint64_t lsn)
{
    return lsn == 0 || (lsn < rewind->from && !rewind->all && rewind->names_open == 0 &&
                        !rewind_no_counter(rewind) && rewind_done_resets(rewind));
}

/*
 * Finds the next older change to read when compaction has broken the path's history at lsn. The
 * search is needed if a dot may still have to be restored, or if an older change may belong in the
 * rebuilt leaf. Increments need no search: they are folded, or their history is intact.
 */
static meshsync_status rewind_continue(struct msy_rewind *rewind, uint64_t lsn, uint64_t *before)
{
    const bool seeks = rewind->all || (rewind->from < rewind->watermark && rewind->from < lsn);
    if (rewind->horizon == 0 || (!seeks && rewind->names_open == 0)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = rewind_drop_compacted(rewind);
    return status != MESHSYNC_OK || (!seeks && rewind->names_open == 0)
               ? status
               : msy_rewind_cross_break(rewind, rewind->path, lsn, before);
}

static meshsync_status rewind_begin(struct msy_rewind *rewind, meshsync_bytes key,
                                    const struct msy_leaf *leaf, struct msy_rewind_scan *scan)
{
    const bool stale = scan->stale;
    *scan = (struct msy_rewind_scan){
        .left = scan->left, .stage = MSY_SCAN_ANCESTORS, .lsn = leaf->last_lsn};
    if (rewind->flipped_count > 0 && rewind->flipped[0] < rewind->from) {
        rewind->from = rewind->flipped[0];
    }
    meshsync_status status = msy_rewind_enter(rewind, key);
    rewind->newest = 0;
    if (status == MESHSYNC_OK && stale) {
        rewind->early = MSY_REWIND_UNKNOWN;
        status = msy_rewind_check_ancestors(rewind);
    }
    if (status == MESHSYNC_OK && scan->lsn == 0 && rewind->from < rewind->watermark) {
        /* The leaf is missing, possibly because compaction deleted it. */
        status = msy_rewind_cross_break(rewind, rewind->path, rewind->watermark, &scan->lsn);
    }
    return status == MESHSYNC_OK ? rewind_check_early(rewind) : status;
}

static meshsync_status rewind_prepare(struct msy_rewind *rewind, meshsync_bytes key,
                                      struct msy_leaf *leaf, struct msy_rewind_scan *scan)
{
    meshsync_status status = msy_rewind_load_ancestors(rewind, key, rewind->from, scan);
    if (status == MESHSYNC_OK && rewind->early == MSY_REWIND_SOME) {
        status = rewind_list_all(rewind, scan->lsn);
    }
    if (status == MESHSYNC_OK) {
        msy_rewind_folded_begin(rewind, leaf);
        rewind->all = rewind->removals.undone || rewind->early == MSY_REWIND_SOME;
        /* Restoring a dot needs the older CLEAR ops too, and cannot pause to read them. */
        scan->stage = scan->left <= UINT32_MAX && !rewind_done(rewind, scan->lsn)
                          ? MSY_SCAN_OLD_ANCESTORS
                          : MSY_SCAN_PATH;
    }
    return status;
}

meshsync_status msy_rewind_some(struct msy_rewind *rewind, meshsync_bytes key,
                                struct msy_leaf *leaf, struct msy_rewind_scan *scan)
{
    meshsync_status status =
        scan->stage == MSY_SCAN_IDLE ? rewind_begin(rewind, key, leaf, scan) : MESHSYNC_OK;
    if (status == MESHSYNC_OK && scan->stage == MSY_SCAN_ANCESTORS) {
        status = rewind_prepare(rewind, key, leaf, scan);
    }
    if (status == MESHSYNC_OK && scan->stage == MSY_SCAN_OLD_ANCESTORS) {
        /* Searching compacted history is costly, but a scan with `all` does so anyway. */
        status = msy_rewind_load_ancestors(rewind, key, rewind->all ? 0 : rewind->horizon, scan);
        scan->stage = status == MESHSYNC_OK ? MSY_SCAN_PATH : scan->stage;
    }
    uint32_t mark = msy_store_mark(rewind->pathlog.txn);
    while (status == MESHSYNC_OK && !rewind_done(rewind, scan->lsn)) {
        msy_store_release(rewind->pathlog.txn, mark);
        const uint64_t read = rewind->pathlog.bytes_read;
        uint64_t before = 0;
        bool counts = false;
        if (scan->left == 0) {
            return MESHSYNC_E_BUSY;
        }
        status = rewind_change(rewind, leaf, scan->lsn, &before, &counts);
        for (uint32_t i = 0; msy_store_decrypts(rewind->pathlog.txn) && i < leaf->entries_count;
             i++) {
            /* A restored entry points into its change. */
            mark = leaf->entries[i].lsn == scan->lsn ? msy_store_mark(rewind->pathlog.txn) : mark;
        }
        scan->last = scan->last == 0 && counts ? scan->lsn : scan->last;
        if (status == MESHSYNC_OK && before == 0) {
            status = rewind_continue(rewind, scan->lsn, &before);
        }
        scan->lsn = before;
        msy_rewind_spend(scan, rewind->pathlog.bytes_read - read);
    }
    if (status == MESHSYNC_E_BUSY) {
        return status;
    }
    scan->stage = MSY_SCAN_IDLE;
    leaf->last_lsn = scan->last == 0 ? scan->lsn : scan->last;
    if (status == MESHSYNC_OK) {
        status = rewind_kill_rest(rewind, leaf);
    }
    if (status == MESHSYNC_OK && rewind->folded) {
        return msy_rewind_folded_end(rewind, leaf);
    }
    if (status == MESHSYNC_OK) {
        status = msy_rewind_sum(rewind, leaf);
    }
    leaf->has_counter = leaf->has_counter && !rewind_no_counter(rewind);
    return status;
}

meshsync_status msy_rewind(struct msy_rewind *rewind, meshsync_bytes key, struct msy_leaf *leaf)
{
    struct msy_rewind_scan whole = {.left = UINT64_MAX};
    uint8_t copy[MSY_KEY_BYTES_MAX]; /* Reading a pinned tag may overwrite `key`. */
    meshsync_bytes kept = key;
    if (rewind->mask != NULL && key.len <= sizeof copy) {
        kept.data = (const uint8_t *)memcpy(copy, key.data, key.len);
    }
    const meshsync_status status = rewind->pinned != NULL
                                       ? rewind->read_pinned(rewind, key, leaf)
                                       : msy_rewind_some(rewind, key, leaf, &whole);
    return status == MESHSYNC_OK && rewind->mask != NULL
               ? msy_erasure_mask_apply(rewind->mask, kept, leaf)
               : status;
}

void msy_rewind_drop_vectors(struct msy_rewind *rewind)
{
    msy_rewind_clears_detach(&rewind->own);
    msy_rewind_clears_detach(&rewind->removals);
    rewind->vector_of = NULL;
}

void msy_rewind_suspend(struct msy_rewind *rewind, struct msy_leaf *leaf,
                        struct msy_rewind_scan *scan)
{
    for (uint32_t i = 0; i < leaf->entries_count; i++) {
        leaf->entries[i].payload = msy_bytes(NULL, 0);
    }
    msy_rewind_drop_vectors(rewind);
    scan->stale = true;
}

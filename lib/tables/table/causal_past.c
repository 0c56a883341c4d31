/* SPDX-License-Identifier: Apache-2.0 */
/* Propagates the knowledge of one change along the dependencies of the later changes. */
#include "table/causal_past.h"

#include "base/dynamic_array.h"

/* The first sequence numbers at which an actor may have seen, and has seen, the change. */
struct msy_causal_actor {
    struct msy_actor actor;
    uint64_t maybe_seq, yes_seq;
};

void msy_causal_past_fini(struct msy_causal_past *past, struct msy_alloc *alloc)
{
    msy_free(alloc, past->actors, past->cap * sizeof *past->actors);
}

static int past_order(const void *item, const void *actor)
{
    return msy_actor_compare(&((const struct msy_causal_actor *)item)->actor,
                             (const struct msy_actor *)actor);
}

/* Returns the greater of `least` and what is known about a change. */
static enum msy_seen past_of(const struct msy_causal_past *past, const struct msy_tip *tip,
                             enum msy_seen least)
{
    uint32_t at = 0;
    if (!msy_array_find(past->actors, past->count, sizeof *past->actors, &tip->actor, past_order,
                        &at) ||
        tip->seq < past->actors[at].maybe_seq) {
        return least;
    }
    return tip->seq >= past->actors[at].yes_seq || least == MSY_SEEN_YES ? MSY_SEEN_YES
                                                                         : MSY_SEEN_MAYBE;
}

static meshsync_status past_note(struct msy_causal_past *past, struct msy_alloc *alloc,
                                 const struct msy_tip *tip, enum msy_seen seen)
{
    uint32_t at = 0;
    if (!msy_array_find(past->actors, past->count, sizeof *past->actors, &tip->actor, past_order,
                        &at)) {
        if (!msy_array_grow(alloc, &past->actors, &past->cap, past->count + 1,
                            sizeof *past->actors)) {
            return MESHSYNC_E_NO_MEMORY;
        }
        msy_array_open_gap(past->actors, past->count, at, sizeof *past->actors);
        past->actors[at] = (struct msy_causal_actor){tip->actor, tip->seq, UINT64_MAX};
        past->count += 1;
    }
    if (tip->seq < past->actors[at].maybe_seq) {
        past->actors[at].maybe_seq = tip->seq;
    }
    if (seen == MSY_SEEN_YES && tip->seq < past->actors[at].yes_seq) {
        past->actors[at].yes_seq = tip->seq;
    }
    return MESHSYNC_OK;
}

/* Sets *open if `tip` is discarded and may have come after the change in question. */
static meshsync_status past_is_open(const struct msy_causal_past *past, struct msy_view *view,
                                    const struct msy_tip *tip, bool *open)
{
    struct msy_watermark watermark;
    uint64_t seq = tip->seq;
    uint64_t next = UINT64_MAX;
    meshsync_status status =
        msy_history_below_floor(view->txn, view->space, &tip->actor, tip->seq, open);
    if (status != MESHSYNC_OK || !*open) {
        return status;
    }
    status = msy_history_stored_from(view->txn, view->space, &tip->actor, &seq, &next);
    if (status == MESHSYNC_OK || status == MESHSYNC_E_END) {
        status = msy_watermark_read(view->txn, view->space, &watermark);
        *open = (seq != tip->seq || next == UINT64_MAX) && next > past->lsn &&
                watermark.past > past->lsn;
    }
    return status;
}

/* Raises *seen to what is known about the change `tip`. The dependencies of a discarded change are
 * gone, except that it follows the earlier epochs of its device. */
static meshsync_status past_cause(struct msy_causal_past *past, struct msy_view *view,
                                  const struct msy_tip *tip, enum msy_seen *seen)
{
    struct msy_epoch epoch = {.has_predecessor = true, .predecessor = *tip};
    enum msy_seen known = past_of(past, tip, MSY_SEEN_NO);
    bool open = false;
    meshsync_status status =
        known == MSY_SEEN_NO ? past_is_open(past, view, tip, &open) : MESHSYNC_OK;
    const bool learns = open;
    while (status == MESHSYNC_OK && open && known == MSY_SEEN_NO) {
        const struct msy_actor actor = epoch.predecessor.actor;
        status = msy_history_epoch(view->txn, view->space, &actor, &epoch);
        open = status == MESHSYNC_OK && epoch.has_predecessor;
        if (open) {
            known = past_of(past, &epoch.predecessor, MSY_SEEN_NO);
            status = past_is_open(past, view, &epoch.predecessor, &open);
        }
    }
    if (status == MESHSYNC_OK && learns) {
        known = known == MSY_SEEN_YES ? known : MSY_SEEN_MAYBE;
        status = past_note(past, view->alloc, tip, known);
    }
    *seen = known > *seen ? known : *seen;
    return status;
}

/* Reads the first record at or after *lsn, unless it lies beyond `last`. */
static meshsync_status past_read(struct msy_causal_past *past, struct msy_view *view, uint64_t *lsn,
                                 uint64_t last)
{
    const struct msy_change_header *header = &view->header;
    struct msy_record record;
    struct msy_tip tip = {.seq = 0};
    meshsync_status status = msy_history_record_head(view->txn, *lsn, &record);
    if (status == MESHSYNC_E_NOT_FOUND) {
        status = msy_history_record_from(view->txn, lsn, &record);
    }
    if (status == MESHSYNC_E_END || (status == MESHSYNC_OK && *lsn > last)) {
        *lsn = last;
        return MESHSYNC_OK;
    }
    if (status != MESHSYNC_OK || record.space != view->space) {
        return status;
    }
    if (msy_record_is_stub(&record)) { /* Its dependencies are gone. */
        msy_record_stub_tip(&record, &tip);
        return past_note(past, view->alloc, &tip, MSY_SEEN_MAYBE);
    }
    status = msy_control_header(&record, &view->header);
    if (status != MESHSYNC_OK) {
        return status;
    }
    enum msy_seen seen = *lsn == past->lsn ? MSY_SEEN_YES : MSY_SEEN_NO;
    const bool traces = seen == MSY_SEEN_NO; /* The change's own causes come before it. */
    tip = (struct msy_tip){.actor = header->actor, .seq = header->seq - 1};
    if (traces && (header->seq > 1 || header->has_predecessor)) {
        status = past_cause(past, view, header->seq > 1 ? &tip : &header->predecessor, &seen);
    }
    for (uint32_t i = 0; traces && i < header->heads_count && status == MESHSYNC_OK; i++) {
        status = past_cause(past, view, &header->heads[i], &seen);
    }
    tip.seq = header->seq;
    return status != MESHSYNC_OK || seen == MSY_SEEN_NO ? status
                                                        : past_note(past, view->alloc, &tip, seen);
}

meshsync_status msy_causal_past_seen(struct msy_causal_past *past, struct msy_view *view,
                                     const struct msy_tip *tip, uint64_t lsn, enum msy_seen *seen)
{
    const uint32_t mark = msy_store_mark(view->txn);
    for (uint64_t next = past->read_lsn < past->lsn ? past->lsn : past->read_lsn + 1; next <= lsn;
         next++) {
        msy_store_release(view->txn, mark);
        const meshsync_status status = past_read(past, view, &next, lsn);
        if (status != MESHSYNC_OK) {
            return status;
        }
        past->read_lsn = next;
    }
    *seen = MSY_SEEN_NO;
    return lsn < past->lsn ? MESHSYNC_OK : past_cause(past, view, tip, seen);
}

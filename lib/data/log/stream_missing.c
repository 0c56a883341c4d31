/* SPDX-License-Identifier: Apache-2.0 */
/* Streams the changes that a peer lacks. The stream keeps one range of sequence numbers (a segment)
 * per chain, and merges the ranges in LSN order. Declared in log/history.h. */
#include "log/history.h"

#include "base/dynamic_array.h"
#include "base/error.h"

void msy_stream_init(struct msy_stream *stream, struct msy_alloc *alloc)
{
    memset(stream, 0, sizeof *stream);
    stream->alloc = alloc;
}

void msy_stream_fini(struct msy_stream *stream)
{
    msy_free(stream->alloc, stream->segments, stream->cap * sizeof *stream->segments);
    stream->segments = NULL;
    stream->count = 0;
    stream->cap = 0;
}

static enum msy_rank stream_rank(const struct msy_stream_segment *segment)
{
    if (segment->next_seq <= segment->lifted[MSY_RANK_CRITICAL]) {
        return MSY_RANK_CRITICAL;
    }
    return segment->next_seq <= segment->lifted[MSY_RANK_NORMAL] ? MSY_RANK_NORMAL : MSY_RANK_BULK;
}

static bool stream_before(const struct msy_stream *stream, uint32_t a, uint32_t b)
{
    const struct msy_stream_segment *x = &stream->segments[a];
    const struct msy_stream_segment *y = &stream->segments[b];
    enum msy_rank rank_x = stream_rank(x);
    enum msy_rank rank_y = stream_rank(y);
    return rank_x != rank_y ? rank_x < rank_y : x->next_lsn < y->next_lsn;
}

static void stream_swap(struct msy_stream *stream, uint32_t a, uint32_t b)
{
    struct msy_stream_segment kept = stream->segments[a];
    stream->segments[a] = stream->segments[b];
    stream->segments[b] = kept;
}

static void stream_sift_down(struct msy_stream *stream, uint32_t at)
{
    for (;;) {
        uint32_t least = at;
        uint32_t left = 2 * at + 1;
        if (left < stream->count && stream_before(stream, left, least)) {
            least = left;
        }
        if (left + 1 < stream->count && stream_before(stream, left + 1, least)) {
            least = left + 1;
        }
        if (least == at) {
            return;
        }
        stream_swap(stream, at, least);
        at = least;
    }
}

static void stream_sift_up(struct msy_stream *stream, uint32_t at)
{
    while (at > 0 && stream_before(stream, at, (at - 1) / 2)) {
        stream_swap(stream, at, (at - 1) / 2);
        at = (at - 1) / 2;
    }
}

/* Finds an unfinished range of changes (segment) in the stream that is on the same chain as `tip`
 * and starts no later. Returns NULL if there is none. */
static struct msy_stream_segment *stream_segment(struct msy_stream *stream,
                                                 const struct msy_tip *tip)
{
    for (uint32_t i = 0; i < stream->count; i++) {
        struct msy_stream_segment *segment = &stream->segments[i];
        if (segment->first_seq <= tip->seq && msy_actor_equal(&segment->actor, &tip->actor)) {
            return segment;
        }
    }
    return NULL;
}

static meshsync_status stream_push(struct msy_stream *stream,
                                   const struct msy_stream_segment *segment)
{
    if (!msy_array_grow(stream->alloc, &stream->segments, &stream->cap, stream->count + 1,
                        sizeof *stream->segments)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    stream->segments[stream->count] = *segment;
    stream->count += 1;
    stream->changes_left += segment->last_seq - segment->next_seq + 1;
    stream_sift_up(stream, stream->count - 1);
    return MESHSYNC_OK;
}

/*
 * Estimates how many changes of a chain the peer has, when the peer's version vector names a change
 * that this node lacks. Usually the peer is simply ahead. However, the peer is on another branch of
 * a fork in two cases:
 * - The peer requests a change that its own version vector should cover.
 * - This node has a different change with the sequence number in the peer's vector.
 *
 * Only the peer knows where its branch begins. If the peer can repeat its request, this node starts
 * one change early, and goes back twice as far on each further request. Otherwise this node sends
 * the whole chain.
 */
static uint64_t stream_guess(const struct msy_stream *stream, const struct msy_tip *exact,
                             const struct msy_tip *tip)
{
    if (exact->seq >= tip->seq && !stream->insists) {
        return tip->seq;
    }
    if (!stream->can_retry) {
        return 0;
    }
    uint64_t back = exact->seq >= tip->seq ? exact->seq - tip->seq + 1 : 1;
    uint64_t from = exact->seq >= tip->seq ? tip->seq : exact->seq;
    return from > back ? from - back : 0;
}

/* Finds the highest sequence number in a chain that the peer's version vector covers, as far as
 * this node can tell. `first` is the chain's first sequence number. */
static meshsync_status stream_known(const struct msy_stream *stream, struct msy_store_txn *txn,
                                    const struct msy_vector *theirs, const struct msy_tip *tip,
                                    uint64_t first, uint64_t *known)
{
    /* Binary search works, because a version vector always covers a prefix of a chain. */
    uint64_t low = first - 1;
    uint64_t high = tip->seq;
    uint64_t lsn = 0;
    bool covers = false;
    const struct msy_tip *exact = msy_vector_get(theirs, &tip->actor);
    if (exact != NULL) { /* If the peer's vector has an entry for this chain, no other entry can
                            cover later changes. */
        static const uint8_t zero_hash[8];
        bool no_hash = memcmp(exact->hash, zero_hash, sizeof zero_hash) == 0;
        meshsync_status found = msy_history_find(txn, stream->space, &exact->actor, exact->seq,
                                                 no_hash ? NULL : exact->hash, &lsn);
        *known = exact->seq < tip->seq ? exact->seq : tip->seq;
        if (found == MESHSYNC_E_NOT_FOUND) {
            *known = stream_guess(stream, exact, tip);
        }
        *known = *known < low ? low : *known;
        return found == MESHSYNC_E_NOT_FOUND || found == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : found;
    }
    *known = low;
    meshsync_status status =
        msy_history_covers(txn, stream->space, theirs, &tip->actor, first, &covers);
    if (status != MESHSYNC_OK || !covers) {
        return status;
    }
    while (low < high && status == MESHSYNC_OK) {
        uint64_t middle = low + (high - low + 1) / 2;
        status = msy_history_covers(txn, stream->space, theirs, &tip->actor, middle, &covers);
        if (covers) {
            low = middle;
        } else {
            high = middle - 1;
        }
    }
    *known = low;
    return status;
}

/* Applies the chain's floor to *known, the last change that the peer has. */
static meshsync_status stream_floor(struct msy_stream *stream, struct msy_store_txn *txn,
                                    const struct msy_tip *tip, uint64_t *known)
{
    uint64_t floor = 0;
    const meshsync_status status = stream->gaps != MSY_GAPS_FAIL
                                       ? msy_history_floor(txn, stream->space, &tip->actor, &floor)
                                       : MESHSYNC_OK;
    if (status != MESHSYNC_OK || floor <= *known) {
        return status;
    }
    if (stream->gaps == MSY_GAPS_SKIP && (floor < tip->seq || !stream->insists)) {
        *known = floor;
    } else {
        stream->gap = (struct msy_tip){.actor = tip->actor, .seq = floor};
    }
    return MESHSYNC_OK;
}

/* Handles the status of looking up the next change of a segment. Returns true if the segment must
 * end before a discarded change. */
static bool stream_meets_gap(struct msy_stream *stream, const struct msy_stream_segment *segment,
                             meshsync_status *status)
{
    const bool gap = *status == MESHSYNC_E_FORGOTTEN && stream->gaps != MSY_GAPS_FAIL;
    if (gap && stream->gap.seq == 0) {
        stream->gap = (struct msy_tip){.actor = segment->actor, .seq = segment->next_seq};
    }
    if (gap || *status == MESHSYNC_E_NOT_FOUND) {
        *status = gap ? MESHSYNC_OK : MESHSYNC_E_STORE_CORRUPT;
    }
    return gap;
}

/* Adds to the stream the changes of one chain that the peer lacks. Sets *whole to true if the peer
 * lacks even the chain's first change. */
static meshsync_status stream_add_chain(struct msy_stream *stream, struct msy_store_txn *txn,
                                        const struct msy_vector *theirs, const struct msy_tip *tip,
                                        bool *whole)
{
    struct msy_fork_line fork_line = {.seq = 1};
    uint64_t known = 0;
    *whole = false;
    struct msy_stream_segment *current = stream_segment(stream, tip);
    if (current != NULL) {
        if (tip->seq > current->last_seq) {
            stream->changes_left += tip->seq - current->last_seq;
            current->last_seq = tip->seq;
        }
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_history_fork_line(txn, stream->space, &tip->actor, &fork_line);
    if (status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND) {
        status = stream_known(stream, txn, theirs, tip, fork_line.seq, &known);
    }
    if (status == MESHSYNC_OK && known < tip->seq) {
        status = stream_floor(stream, txn, tip, &known);
    }
    if (status != MESHSYNC_OK || known >= tip->seq) {
        return status;
    }
    struct msy_stream_segment segment = {
        .actor = tip->actor, .first_seq = known + 1, .next_seq = known + 1, .last_seq = tip->seq};
    status = msy_history_find(txn, stream->space, &tip->actor, segment.next_seq, NULL,
                              &segment.next_lsn);
    if (stream_meets_gap(stream, &segment, &status)) {
        stream->changes_lost += tip->seq - known;
    } else if (status == MESHSYNC_OK) {
        status = stream_push(stream, &segment);
    }
    *whole = known < fork_line.seq;
    return status;
}

/* Adds to the stream the changes up to `tip` that the peer lacks. If the peer lacks the whole chain
 * of `tip`, continues with the device's preceding chain. */
static meshsync_status stream_add_tip(struct msy_stream *stream, struct msy_store_txn *txn,
                                      const struct msy_vector *theirs, struct msy_tip tip)
{
    bool whole = true;
    meshsync_status status = MESHSYNC_OK;
    for (;;) {
        struct msy_epoch epoch;
        status = stream_add_chain(stream, txn, theirs, &tip, &whole);
        stream->insists = false; /* The peer did not explicitly request the earlier chains. */
        if (status != MESHSYNC_OK || !whole) {
            return status;
        }
        status = msy_history_epoch(txn, stream->space, &tip.actor, &epoch);
        if (status != MESHSYNC_OK || !epoch.has_predecessor) {
            return status;
        }
        tip = epoch.predecessor;
    }
}

meshsync_status msy_stream_plan(struct msy_stream *stream, struct msy_store_txn *txn,
                                uint32_t space, const struct msy_vector *theirs,
                                const struct msy_tip *wanted, uint32_t wanted_count)
{
    const bool insists = stream->insists;
    meshsync_status status = MESHSYNC_OK;
    stream->space = space;
    for (uint32_t i = 0; i < wanted_count && status == MESHSYNC_OK; i++) {
        struct msy_tip tip = wanted[i];
        uint64_t lsn = 0;
        status = msy_history_resolve_tip(txn, space, &tip);
        if (status == MESHSYNC_OK) {
            status = msy_history_find(txn, space, &tip.actor, tip.seq, NULL, &lsn);
        }
        stream->insists = insists;
        if (status == MESHSYNC_E_NOT_FOUND) {
            status = MESHSYNC_OK;
        } else if (status == MESHSYNC_OK || status == MESHSYNC_E_FORGOTTEN) {
            status = stream_add_tip(stream, txn, theirs, tip);
        }
    }
    stream->insists = false;
    return status;
}

meshsync_status msy_stream_span(struct msy_stream *stream, struct msy_store_txn *txn,
                                uint32_t space, const struct msy_tip *last, uint64_t first)
{
    struct msy_stream_segment segment = {
        .actor = last->actor, .first_seq = first, .next_seq = first, .last_seq = last->seq};
    stream->space = space;
    meshsync_status status =
        msy_history_find(txn, space, &last->actor, first, NULL, &segment.next_lsn);
    return status == MESHSYNC_OK ? stream_push(stream, &segment) : status;
}

meshsync_status msy_stream_copy(struct msy_stream *to, const struct msy_stream *from)
{
    *to = *from;
    to->cap = from->count;
    to->segments = NULL;
    if (from->count == 0) {
        return MESHSYNC_OK;
    }
    to->segments = msy_new_array(from->alloc, from->count, sizeof *to->segments);
    if (to->segments == NULL) {
        msy_stream_init(to, from->alloc);
        return MESHSYNC_E_NO_MEMORY;
    }
    memcpy(to->segments, from->segments, from->count * sizeof *to->segments);
    return MESHSYNC_OK;
}

void msy_stream_prioritize(struct msy_stream *stream, const struct msy_vector lifted[MSY_RANK_BULK])
{
    for (uint32_t i = 0; i < stream->count; i++) {
        struct msy_stream_segment *segment = &stream->segments[i];
        uint64_t seq = 0;
        for (int rank = MSY_RANK_CRITICAL; rank < MSY_RANK_BULK; rank++) {
            const struct msy_tip *tip = msy_vector_get(&lifted[rank], &segment->actor);
            seq = tip != NULL && tip->seq > seq ? tip->seq : seq;
            segment->lifted[rank] = seq;
        }
    }
    for (uint32_t i = stream->count / 2; i > 0; i--) {
        stream_sift_down(stream, i - 1);
    }
}

enum msy_rank msy_stream_rank(const struct msy_stream *stream)
{
    return stream->count == 0 ? MSY_RANK_BULK : stream_rank(&stream->segments[0]);
}

meshsync_status msy_stream_peek(struct msy_stream *stream, struct msy_store_txn *txn, uint64_t *lsn,
                                struct msy_record *record)
{
    if (stream->count == 0) {
        return MESHSYNC_E_END;
    }
    *lsn = stream->segments[0].next_lsn;
    meshsync_status status = msy_history_record(txn, *lsn, record);
    if (status == MESHSYNC_E_NOT_FOUND) { /* Compaction may have discarded it since. */
        const struct msy_stream_segment *first = &stream->segments[0];
        uint64_t again = 0;
        status = msy_history_find(txn, stream->space, &first->actor, first->next_seq, NULL, &again);
        status = status == MESHSYNC_OK ? MESHSYNC_E_NOT_FOUND : status;
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
}

void msy_stream_cut(struct msy_stream *stream)
{
    const struct msy_stream_segment *first = &stream->segments[0];
    MSY_ASSERT(stream->count > 0);
    if (stream->count > 0) {
        stream->changes_left -= first->last_seq - first->next_seq + 1;
        stream->count -= 1;
        stream->segments[0] = stream->segments[stream->count];
        stream_sift_down(stream, 0);
    }
}

meshsync_status msy_stream_advance(struct msy_stream *stream, struct msy_store_txn *txn)
{
    struct msy_stream_segment *first = &stream->segments[0];
    meshsync_status status = MESHSYNC_OK;
    MSY_ASSERT(stream->count > 0);
    if (stream->count == 0) {
        return MESHSYNC_E_INTERNAL;
    }
    stream->changes_left -= 1;
    if (first->next_seq == first->last_seq) {
        stream->count -= 1;
        stream->segments[0] = stream->segments[stream->count];
    } else {
        first->next_seq += 1;
        status = msy_history_find(txn, stream->space, &first->actor, first->next_seq, NULL,
                                  &first->next_lsn);
        if (stream_meets_gap(stream, first, &status)) {
            msy_stream_cut(stream);
        }
    }
    stream_sift_down(stream, 0);
    return status;
}

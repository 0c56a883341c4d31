/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The checks that a transaction sends with its commit: the data that it has read, which no change
 * may have touched since.
 *
 * The encoding starts with four be64 numbers: the last LSN of the snapshot, the count of rewrites
 * (msy_reads_rewrites()), the attempt, and the duration in ms. Sorted, disjoint spans follow. A
 * span is two places, each after its length (be16). A place is the name of a collection, a zero
 * byte and an encoded path. As the upper bound of a collection, it is the name and the byte 1.
 */
#ifndef MSY_LEAF_READ_CHECKS_H
#define MSY_LEAF_READ_CHECKS_H

#include "base/buf.h"
#include "base/path_encoding.h"

/* The beginnings of the messages by which meshsync_txn_retry() recognizes a failure. */
#define MSY_STALE_MESSAGE "the transaction read outdated data"
#define MSY_YIELD_MESSAGE "an older transaction has precedence"

/* The low bits of an attempt count from 1. The others are its ticket: the time of the first
 * failure. From the count MSY_ATTEMPT_STARVED, a failure claims what the transaction read. */
enum {
    MSY_ATTEMPT_BITS = 12,
    MSY_ATTEMPT_MASK = (1 << MSY_ATTEMPT_BITS) - 1,
    MSY_ATTEMPT_STARVED = 6
};

/* Returns the path of a place and sets *name. The path is empty if the place is malformed. */
static inline meshsync_bytes msy_place_path(meshsync_bytes place, meshsync_bytes *name)
{
    const uint8_t *zero = place.len > 0 ? memchr(place.data, 0, place.len) : NULL;
    *name = msy_bytes(place.data, zero != NULL ? (size_t)(zero - place.data) : 0);
    return zero != NULL ? msy_bytes(zero + 1, place.len - name->len - 1) : msy_bytes(NULL, 0);
}

static inline bool msy_place_starts(meshsync_bytes place, meshsync_bytes start)
{
    return place.len >= start.len && memcmp(place.data, start.data, start.len) == 0;
}

/* The keys in [low, high). If `high` is empty, the path `low` with its descendants. */
struct msy_read_span {
    meshsync_bytes low, high;
};

/* True if the whole span sorts before the place. */
static inline bool msy_read_span_precedes(const struct msy_read_span *span, meshsync_bytes place)
{
    return span->high.len > 0
               ? msy_bytes_compare(span->high, place) <= 0
               : msy_bytes_compare(span->low, place) < 0 && !msy_place_starts(place, span->low);
}

static inline bool msy_place_next(struct msy_cursor *cursor, meshsync_bytes *place)
{
    uint16_t len = 0;
    return msy_cursor_left(cursor) > 0 && msy_cursor_be16(cursor, &len) &&
           msy_cursor_bytes(cursor, len, place);
}

static inline bool msy_read_span_next(struct msy_cursor *cursor, struct msy_read_span *span)
{
    return msy_place_next(cursor, &span->low) && msy_place_next(cursor, &span->high);
}

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The checks that a checked transaction sends with its commit: the paths that no local commit may
 * have changed since it read them.
 *
 * The encoding is three be64 numbers: the last LSN of its snapshot, its attempt, and its duration
 * in ms. Sorted places follow, each after its length (be16). A place is the name of a collection, a
 * zero byte and an encoded path.
 */
#ifndef MSY_LEAF_READ_CHECKS_H
#define MSY_LEAF_READ_CHECKS_H

#include "base/buf.h"
#include "base/path_encoding.h"

/* The beginnings of the messages by which meshsync_txn_retry() recognizes a failure. Clients get
 * them from owners of other releases, so they must not change. */
#define MSY_STALE_MESSAGE "the transaction read outdated data"
#define MSY_YIELD_MESSAGE "an older transaction has precedence"

/* The low bits of an attempt count from 1. The others are its ticket: the time of the first
 * failure. From the count MSY_ATTEMPT_STARVED, a failure claims the transaction's keys. */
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

/* Shortens a place to its key. */
static inline meshsync_bytes msy_place_key(meshsync_bytes place)
{
    meshsync_bytes name;
    const size_t key_len = msy_path_first_bytes(msy_place_path(place, &name));
    return msy_bytes(place.data, name.len + 1 + key_len);
}

/* Compares two meshsync_bytes. */
static inline int msy_place_order(const void *a, const void *b)
{
    return msy_bytes_compare(*(const meshsync_bytes *)a, *(const meshsync_bytes *)b);
}

static inline bool msy_place_next(struct msy_cursor *cursor, meshsync_bytes *place)
{
    uint16_t len = 0;
    return msy_cursor_left(cursor) > 0 && msy_cursor_be16(cursor, &len) &&
           msy_cursor_bytes(cursor, len, place);
}

#endif

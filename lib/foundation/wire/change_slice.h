/* SPDX-License-Identifier: Apache-2.0 */
/* Copies, parses and hashes a change in slices, for background work that must yield to commits. */
#ifndef MSY_WIRE_CHANGE_SLICE_H
#define MSY_WIRE_CHANGE_SLICE_H

#include "wire/change_merkle.h"

/* One slice of work on a large change ends after this many ops, or once it has this many bytes.
 * Either takes well under a millisecond to hash. */
enum { MSY_SLICE_OPS = 256, MSY_SLICE_BYTES = 256 << 10 };

/* Returns the end of the slice of ops that starts at `first`. */
uint32_t msy_change_slice_end(const struct msy_change *change, uint32_t first);

/* Appends the next slice of `bytes` to `copy`. Returns E_BUSY while slices remain. Even copying
 * needs slices, because touching fresh memory takes up to a millisecond per megabyte. */
meshsync_status msy_copy_slice(struct msy_buf *copy, meshsync_bytes bytes);

/* The progress of parsing a change in slices. All zeros before the first and after the last. */
struct msy_parsing {
    size_t source_bytes; /* Used by msy_change_load_slice(). */
    struct msy_cursor cursor;
    uint32_t count, next, collections_seen;
};

/* Like msy_change_parse_slice(), but first copies the bytes, which may move between slices. */
meshsync_status msy_change_load_slice(struct msy_change *change, meshsync_bytes bytes,
                                      struct msy_buf *copy, struct msy_parsing *at);

/* The progress of hashing a change in slices. To start, set `hashed` to 0. */
struct msy_hash_progress {
    uint32_t hashed; /* Number of ops. */
    struct msy_cursor subtrees;
    struct msy_tree_walk walk;
    struct msy_tree tree;
    struct msy_change some; /* Scratch: the change, reduced to the ops of one slice. */
};

/* Does one slice of computing the op hashes, which it stores at the start of `hashes`. Returns
 * E_BUSY while slices remain, and then E_STORE_CORRUPT if the Merkle root is wrong. No argument may
 * move or change between the slices. */
meshsync_status msy_change_hash_slice(const struct msy_hasher *hasher,
                                      const struct msy_change *change, struct msy_hash_progress *at,
                                      struct msy_buf *hashes);

#endif

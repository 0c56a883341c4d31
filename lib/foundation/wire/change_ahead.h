/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Hashes the first ops of a large change on the helper thread while the builder adds later ones.
 *
 * The thread reads a draft: a copy of the ops' descriptions in memory of fixed size, which points
 * into the builder's encoded ops. The first op that does not fit ends the draft, and the remaining
 * ops are hashed when the change is finished. The hashes are the same either way.
 */
#ifndef MSY_WIRE_CHANGE_AHEAD_H
#define MSY_WIRE_CHANGE_AHEAD_H

#include "wire/change.h"

/* Ops are hashed in chunks. The size is a power of two, so a full chunk is a Merkle subtree. */
enum { MSY_CHUNK_OPS = 64 };
/* Smaller changes are built before a sleeping thread would have begun. */
enum { MSY_AHEAD_OPS_MIN = 6 * MSY_CHUNK_OPS };

struct msy_chunk_root {
    bool known; /* False unless all ops of the chunk are hashed and in the first collection. */
    uint8_t hash[MSY_CHANGE_HASH_BYTES];
};

/* The state of hashing one change. */
struct msy_hashing {
    const struct msy_hasher *hasher;
    const struct msy_change *change;
    const struct msy_op_place *places; /* Positions of the parsed ops, or NULL if all were. */
    const uint8_t *salts;              /* Two salts per op. */
    uint8_t *hashes;                   /* One hash per op. */
    struct msy_chunk_root *roots;      /* One per chunk. */
};

struct msy_ahead {
    struct msy_hashing hashing;
    struct msy_change draft; /* Its ops_count is the capacity, also of its kill references. */
    meshsync_bytes collections[MSY_CHANGE_COLLECTIONS_MAX];
    uint8_t secret[MSY_CHANGE_SECRET_BYTES];
    struct msy_job job;
    uint32_t ops_count, kills_count;
    bool ended;
};

/* Starts a draft in an empty builder, for about this many ops and bytes. The header's actor or
 * epoch and its sequence number must be final. The change gets the secret of this seal.
 * Does nothing if memory is short. */
void msy_ahead_begin(struct msy_change_builder *builder, const struct msy_change_header *header,
                     const struct msy_change_seal *seal, uint32_t ops, size_t bytes);
/* Ends the draft, and waits until the thread has left it. Call before the builder's ops or names
 * move. `ahead` may be NULL. */
void msy_ahead_end(struct msy_ahead *ahead);
/* Ends and frees the builder's draft, if it has one. */
void msy_ahead_free(struct msy_change_builder *builder);

#endif

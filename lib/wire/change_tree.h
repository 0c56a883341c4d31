/* SPDX-License-Identifier: Apache-2.0 */
/* The Merkle tree over the ops of one collection in a change (docs/internals/format.md, section 3).
 * Where ops are gone, the hashes of whole subtrees stand in their place. */
#ifndef MSY_WIRE_CHANGE_TREE_H
#define MSY_WIRE_CHANGE_TREE_H

#include "wire/change.h"

/* Subtrees in a row, from the left. Neighbours that are the halves of a larger one are joined. */
struct msy_tree {
    uint8_t nodes[34][MSY_CHANGE_HASH_BYTES];
    uint32_t sizes[34];
    uint32_t depth;
    uint32_t end; /* Place of the next leaf. Set by the caller where the row begins later. */
};

/* Adds the root of the next `size` leaves: a power of two, of which tree->end is a multiple. */
void msy_tree_add(const struct msy_hasher *hasher, struct msy_tree *tree, const uint8_t *node,
                  uint32_t size);
/* The root of a row that began with the first leaf. */
const uint8_t *msy_tree_root(const struct msy_hasher *hasher, struct msy_tree *tree);

/* Goes through the ops of a collection: each that is there, and subtrees of those that are gone.
 * The caller sets the first four members; `subtrees` is shared by all collections, in their
 * order. */
struct msy_tree_walk {
    const struct msy_change *change;
    const uint8_t *hashes; /* Of its ops. */
    struct msy_cursor *subtrees;
    uint32_t collection;
    uint32_t next;   /* Index of the op to be looked at. */
    uint32_t leaves; /* That were passed. */
    uint32_t gone;   /* Ops of a run that were passed, and have no subtree yet. */
    /* The piece at hand: */
    const uint8_t *node;
    uint32_t size;
    uint32_t index; /* Of its op; UINT32_MAX: it stands for ops that are gone. */
};
/* False at the end, and when subtrees are missing: their cursor has failed then. */
bool msy_tree_next(struct msy_tree_walk *walk);

#endif

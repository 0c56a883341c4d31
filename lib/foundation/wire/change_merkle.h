/* SPDX-License-Identifier: Apache-2.0 */
/* The Merkle tree over the ops of one collection in a change (docs/internals/format.md, section 3).
 * Each op is a leaf of the tree. If compaction has dropped ops, the change stores the hashes of
 * their subtrees instead. */
#ifndef MSY_WIRE_CHANGE_MERKLE_H
#define MSY_WIRE_CHANGE_MERKLE_H

#include "wire/change.h"

/* A stack of adjacent subtrees, from left to right. Sibling subtrees are merged as they are
 * added. */
struct msy_tree {
    uint8_t nodes[34][MSY_CHANGE_HASH_BYTES];
    uint32_t sizes[34];
    uint32_t depth;
    uint32_t end; /* Index of the next leaf. Starts above 0 when only a part of a larger tree is
                     built. */
};

/* Adds `node`, the root hash of the next `size` leaves. `size` must be a power of two that divides
 * tree->end. */
void msy_tree_add(const struct msy_hasher *hasher, struct msy_tree *tree, const uint8_t *node,
                  uint32_t size);
/* Returns the Merkle root. The tree must have been built from leaf 0. */
const uint8_t *msy_tree_root(const struct msy_hasher *hasher, struct msy_tree *tree);

/* Iterates over the Merkle tree of one collection. Yields a leaf for each op that is present, and
 * subtree hashes for the ops that compaction removed. The caller sets the first four members. All
 * collections share the `subtrees` cursor and must be visited in order. */
struct msy_tree_walk {
    const struct msy_change *change;
    const uint8_t *hashes; /* The change's op hashes. */
    struct msy_cursor *subtrees;
    uint32_t collection;
    uint32_t next;    /* Index of the next op to examine. */
    uint32_t leaves;  /* Number of leaves yielded so far. */
    uint32_t dropped; /* Number of removed ops that were passed but not yet yielded as a subtree. */
    /* The current leaf or subtree: */
    const uint8_t *node;
    uint32_t size;
    uint32_t index; /* Op index, or UINT32_MAX for a subtree of removed ops. */
};
/* Advances the iterator. Returns false at the end. If a subtree hash is missing, returns false and
 * marks the `subtrees` cursor as failed. */
bool msy_tree_next(struct msy_tree_walk *walk);
/* Restarts a finished iterator for the next collection. */
static inline void msy_tree_next_collection(struct msy_tree_walk *walk)
{
    walk->collection += 1;
    walk->next = 0;
    walk->leaves = 0;
    walk->dropped = 0;
}

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* Builds Merkle trees incrementally. Also iterates over the Merkle leaves and subtrees of a change
 * from which compaction has dropped ops. */
#include "wire/change_merkle.h"

#include <string.h>

static void tree_join(const struct msy_hasher *hasher, struct msy_tree *tree)
{
    uint8_t *left = tree->nodes[tree->depth - 2];
    const meshsync_bytes parts[] = {{(const uint8_t *)"node", 4},
                                    {left, MSY_CHANGE_HASH_BYTES},
                                    {tree->nodes[tree->depth - 1], MSY_CHANGE_HASH_BYTES}};
    uint8_t joined[MSY_CHANGE_HASH_BYTES];
    hasher->hash(joined, sizeof joined, parts, 3);
    memcpy(left, joined, sizeof joined);
    tree->sizes[tree->depth - 2] += tree->sizes[tree->depth - 1];
    tree->depth -= 1;
}

void msy_tree_add(const struct msy_hasher *hasher, struct msy_tree *tree, const uint8_t *node,
                  uint32_t size)
{
    memcpy(tree->nodes[tree->depth], node, MSY_CHANGE_HASH_BYTES);
    tree->sizes[tree->depth] = size;
    tree->depth += 1;
    tree->end += size;
    for (; tree->depth > 1 && tree->sizes[tree->depth - 2] == size && (tree->end & size) == 0;
         size *= 2) {
        tree_join(hasher, tree);
    }
}

/* Returns the Merkle root by merging the remaining subtrees from right to left. The result is the
 * same as recursively splitting the leaves at the largest power of two. */
const uint8_t *msy_tree_root(const struct msy_hasher *hasher, struct msy_tree *tree)
{
    while (tree->depth > 1) {
        tree_join(hasher, tree);
    }
    return tree->nodes[0];
}

/* Advances to the collection's next op that compaction has not removed. Adds the number of removed
 * ops that it passes to walk->dropped. */
static void tree_skip_dropped(struct msy_tree_walk *walk)
{
    for (; walk->next < walk->change->ops_count; walk->next++) {
        const struct msy_op *op = &walk->change->ops[walk->next];
        if (op->collection == walk->collection) {
            if (op->form != MSY_OP_DROPPED) {
                return;
            }
            walk->dropped += 1;
        }
    }
}

bool msy_tree_next(struct msy_tree_walk *walk)
{
    meshsync_bytes subtree = {NULL, 0};
    tree_skip_dropped(walk);
    walk->size = 1;
    if (walk->dropped == 0) {
        if (walk->next == walk->change->ops_count) {
            return false;
        }
        walk->index = walk->next;
        walk->node = walk->hashes + (size_t)walk->next * MSY_CHANGE_HASH_BYTES;
        walk->next += 1;
        walk->leaves += 1;
        return true;
    }
    while (walk->size * 2 <= walk->dropped && (walk->leaves & walk->size) == 0) {
        walk->size *= 2;
    }
    const bool found = msy_cursor_bytes(walk->subtrees, MSY_CHANGE_HASH_BYTES, &subtree);
    walk->index = UINT32_MAX;
    walk->node = subtree.data;
    walk->dropped -= walk->size;
    walk->leaves += walk->size;
    return found;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Copies and hashes a change in slices. */
#include "wire/change_slice.h"

#include <string.h>

/* Hashing a change in one piece is faster, and takes half a millisecond for this many ops. */
enum { SLICE_WHOLE_OPS_MAX = 1024 };

uint32_t msy_change_slice_end(const struct msy_change *change, uint32_t first)
{
    uint32_t end = first + 1;
    while (end < change->ops_count && end - first < MSY_SLICE_OPS &&
           change->ops[end].at - change->ops[first].at < MSY_SLICE_BYTES) {
        end += 1;
    }
    return end;
}

meshsync_status msy_copy_slice(struct msy_buf *copy, meshsync_bytes bytes)
{
    const size_t left = bytes.len - copy->len;
    if (copy->len == 0 && copy->cap < left) {
        msy_buf_fini(copy); /* Growing it would copy the old content. */
    }
    meshsync_status status = msy_buf_reserve(copy, left);
    if (status == MESHSYNC_OK && left > 0) {
        status = msy_buf_append(copy, bytes.data + copy->len,
                                left < MSY_SLICE_BYTES ? left : MSY_SLICE_BYTES);
    }
    return status == MESHSYNC_OK && copy->len < bytes.len ? MESHSYNC_E_BUSY : status;
}

meshsync_status msy_change_load_slice(struct msy_change *change, meshsync_bytes bytes,
                                      struct msy_buf *copy, struct msy_parsing *at)
{
    if (at->source_bytes != bytes.len || bytes.len == 0) {
        *at = (struct msy_parsing){.source_bytes = bytes.len};
        msy_buf_reset(copy);
    }
    const meshsync_status status = msy_copy_slice(copy, bytes);
    return status == MESHSYNC_OK ? msy_change_parse_slice(change, msy_buf_bytes(copy), at) : status;
}

/* The input of the root hash is assembled in `hashes`, after the op hashes. */
static meshsync_status slice_begin(const struct msy_change *change, struct msy_hash_progress *at,
                                   struct msy_buf *hashes)
{
    const size_t bytes = (size_t)change->ops_count * MSY_CHANGE_HASH_BYTES;
    const size_t row_bytes = 1 + MESHSYNC_NAME_BYTES_MAX + 4 + MSY_CHANGE_HASH_BYTES;
    msy_buf_reset(hashes);
    const meshsync_status status =
        msy_buf_reserve(hashes, bytes + change->collections_count * row_bytes +
                                    (2 + (size_t)change->bounds_count) * 4);
    if (status != MESHSYNC_OK) {
        return status;
    }
    hashes->len = bytes;
    *at = (struct msy_hash_progress){
        .walk = {.change = change, .hashes = hashes->data, .subtrees = &at->subtrees}};
    msy_cursor_init(&at->subtrees, change->subtrees);
    return msy_buf_append_be32(hashes, change->collections_count);
}

static meshsync_status slice_ops(const struct msy_hasher *hasher, struct msy_hash_progress *at,
                                 uint8_t *hashes)
{
    struct msy_op_place places[MSY_SLICE_OPS];
    struct msy_change *some = &at->some;
    const uint32_t first = at->hashed;
    *some = *at->walk.change;
    at->hashed = msy_change_slice_end(some, first);
    some->ops += first;
    some->ops_count = at->hashed - first;
    for (uint32_t i = 0; i < some->ops_count; i++) {
        places[i] = (struct msy_op_place){.index = first + i, .at = some->ops[i].at};
    }
    return msy_change_some_hashes(hasher, some, places,
                                  hashes + (size_t)first * MSY_CHANGE_HASH_BYTES);
}

/* Continues the tree of one collection. slice_begin() has reserved room for its root. */
static void slice_tree(const struct msy_hasher *hasher, struct msy_hash_progress *at,
                       struct msy_buf *input)
{
    struct msy_tree_walk *walk = &at->walk;
    for (uint32_t i = 0; i < MSY_SLICE_OPS; i++) {
        if (!msy_tree_next(walk)) {
            const meshsync_bytes name = walk->change->collections[walk->collection];
            (void)msy_buf_append_u8(input, (uint8_t)name.len);
            (void)msy_buf_append(input, name.data, name.len);
            (void)msy_buf_append_be32(input, at->tree.end);
            (void)msy_buf_append(input, msy_tree_root(hasher, &at->tree), MSY_CHANGE_HASH_BYTES);
            at->tree = (struct msy_tree){.depth = 0};
            msy_tree_next_collection(walk);
            return;
        }
        msy_tree_add(hasher, &at->tree, walk->node, walk->size);
    }
}

static meshsync_status slice_root(const struct msy_hasher *hasher,
                                  const struct msy_hash_progress *at, struct msy_buf *input,
                                  uint8_t root[MSY_CHANGE_HASH_BYTES])
{
    const struct msy_change *change = at->walk.change;
    const size_t start = (size_t)change->ops_count * MSY_CHANGE_HASH_BYTES;
    (void)msy_buf_append_be32(input, change->bounds_count);
    for (uint32_t i = 0; i < change->bounds_count; i++) {
        (void)msy_buf_append_be32(input, change->bounds[i]);
    }
    const meshsync_bytes parts[] = {{(const uint8_t *)"root", 4},
                                    {input->data + start, input->len - start}};
    hasher->hash(root, MSY_CHANGE_HASH_BYTES, parts, 2);
    return at->subtrees.failed || msy_cursor_left(&at->subtrees) != 0 ? MESHSYNC_E_STORE_CORRUPT
                                                                      : MESHSYNC_OK;
}

meshsync_status msy_change_hash_slice(const struct msy_hasher *hasher,
                                      const struct msy_change *change, struct msy_hash_progress *at,
                                      struct msy_buf *hashes)
{
    uint8_t root[MSY_CHANGE_HASH_BYTES];
    meshsync_status status = at->hashed == 0 ? slice_begin(change, at, hashes) : MESHSYNC_OK;
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (change->ops_count <= SLICE_WHOLE_OPS_MAX && change->bytes.len <= MSY_SLICE_BYTES) {
        status = msy_change_op_hashes(hasher, change, hashes->data, root);
    } else if (at->hashed < change->ops_count) {
        status = slice_ops(hasher, at, hashes->data);
        return status == MESHSYNC_OK ? MESHSYNC_E_BUSY : status;
    } else if (at->walk.collection < change->collections_count) {
        slice_tree(hasher, at, hashes);
        return MESHSYNC_E_BUSY;
    } else {
        status = slice_root(hasher, at, hashes, root);
    }
    return status == MESHSYNC_OK && memcmp(root, change->header.root, sizeof root) != 0
               ? MESHSYNC_E_STORE_CORRUPT
               : status;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* The hash tree of a content. A list node of level 1 lists chunks, and a node of a higher level
 * lists nodes of the level below. */
#ifndef MSY_CONTENT_HASH_TREE_H
#define MSY_CONTENT_HASH_TREE_H

#include "wire/value_content.h"

enum {
    MSY_LIST_ENTRIES_MIN = 32,
    MSY_LIST_ENTRIES_MAX = 512,
    /* Lengths and repeats are at most 2^50, so each takes at most 8 bytes. */
    MSY_LIST_NODE_BYTES_MAX = MSY_LIST_ENTRIES_MAX * (MSY_CONTENT_ID_BYTES + 16)
};

/* A chunk that occurs `repeats` times in a row, or a node (with repeats of 1). */
struct msy_list_entry {
    uint8_t hash[MSY_CONTENT_ID_BYTES];
    uint64_t length;
    uint64_t repeats;
};

void msy_list_hash(uint8_t level, meshsync_bytes node, uint8_t hash[MSY_CONTENT_ID_BYTES]);
/* True if `node` is well formed, and has the hash, level and size of `expected`. */
bool msy_list_verify(const struct msy_content_root *expected, meshsync_bytes node);
/* Reads an entry of a node. Returns false at the end, or if the entry is truncated. */
bool msy_list_next(struct msy_cursor *node, struct msy_list_entry *entry);

/* Builds a tree from the chunks in order, in constant memory. */
struct msy_tree_builder {
    /* Receives each finished node, children before their parent. */
    meshsync_status (*emit)(void *user, const struct msy_content_root *root, meshsync_bytes node);
    void *user;
    struct msy_list_entry run; /* The latest chunk, which may repeat further. */
    struct msy_tree_level {
        struct msy_buf node;
        uint64_t size;
        uint32_t count;
    } levels[MSY_CONTENT_LEVELS_MAX + 1];
    uint64_t size;
};
/* Set `emit` and `user` after this call. Without `emit`, only the root is computed. */
void msy_tree_builder_init(struct msy_tree_builder *builder, struct msy_alloc *alloc);
void msy_tree_builder_fini(struct msy_tree_builder *builder);
/* Fails with E_LIMIT beyond MSY_CONTENT_BYTES_MAX. After any failure, only fini may follow. */
meshsync_status msy_tree_builder_add(struct msy_tree_builder *builder,
                                     const struct msy_list_entry *chunk);
meshsync_status msy_tree_builder_finish(struct msy_tree_builder *builder,
                                        struct msy_content_root *root);

/* Finds the chunks of a content by offset. It caches one node per level, so a sequential pass loads
 * each node once. */
struct msy_tree_cursor {
    /* Appends the node with this hash to `node`, or returns E_NOT_FOUND. */
    meshsync_status (*load)(void *user, const uint8_t hash[MSY_CONTENT_ID_BYTES],
                            struct msy_buf *node);
    void *user;
    struct msy_content_root root;
    struct msy_tree_position {
        struct msy_buf node; /* Empty if none is loaded. */
        uint64_t first;      /* Content offset of the node. */
        uint64_t entry_first;
        size_t entry_at;
    } levels[MSY_CONTENT_LEVELS_MAX];
};
struct msy_tree_item {
    struct msy_content_root root; /* Its level is 0 for a chunk. */
    uint64_t offset;              /* Where the item starts in the content. */
    uint64_t repeats;             /* Number of equal chunks from `offset` on; at least 1. */
};
/* Set `load` and `user` after this call. */
void msy_tree_cursor_init(struct msy_tree_cursor *cursor, struct msy_alloc *alloc,
                          const struct msy_content_root *root);
void msy_tree_cursor_fini(struct msy_tree_cursor *cursor);
/* Gets the chunk (level 0) or node of `level` that covers `offset`. Returns E_END past the end. If
 * a node above it is missing (E_NOT_FOUND) or fails verification (E_STORE_CORRUPT), `item`
 * describes that node. */
meshsync_status msy_tree_find(struct msy_tree_cursor *cursor, uint64_t offset, uint8_t level,
                              struct msy_tree_item *item);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* The plaintext layout of a node of the encrypted B+tree (docs/internals/encrypted-store.md). */
#ifndef MSY_STORE_ENCRYPTED_NODE_H
#define MSY_STORE_ENCRYPTED_NODE_H

#include "base/buf.h"
#include "store/page_cache.h"

enum {
    MSY_BNODE_BYTES = 4040,   /* With its nonce and tag, a page fills one 4 KiB page of LMDB. */
    MSY_BNODE_HEAD_BYTES = 6, /* The level, the count, and the end of the first cell. */
    MSY_BNODE_CAPACITY = MSY_BNODE_BYTES - MSY_BNODE_HEAD_BYTES,
    MSY_BNODE_CELL_HEAD_BYTES = 4, /* The cell's offset and the length of its key. */
    MSY_BNODE_CELL_BYTES_MAX = MSY_BNODE_CAPACITY / 2, /* One split then always suffices. */
    MSY_BNODE_LINK_BYTES = 16,                         /* A page's number and version. */
    MSY_BNODE_LARGE_BYTES = MSY_BNODE_LINK_BYTES + 4,  /* A link and the value's length. */
    MSY_BNODE_LARGE = 0x8000
};

struct msy_bnode_cell {
    meshsync_bytes key; /* Ignored in the first cell of a branch. */
    meshsync_bytes value;
    bool large; /* True if `value` only links to the pages of the value. */
};

/* Unlike msy_get_be16(), it is inlined. */
static inline uint32_t msy_bnode_be16(const uint8_t *at)
{
    return (uint32_t)at[0] << 8 | at[1];
}

static inline uint32_t msy_bnode_level(const uint8_t *node)
{
    return msy_bnode_be16(node);
}

static inline uint32_t msy_bnode_count(const uint8_t *node)
{
    return msy_bnode_be16(node + 2);
}

/* Cells lie in descending order of address, so each starts where the next one ends. */
static inline size_t msy_bnode_end(const uint8_t *node, uint32_t index)
{
    return msy_bnode_be16(node + 4 + 2 * (size_t)index);
}

static inline struct msy_bnode_cell msy_bnode_cell(const uint8_t *node, uint32_t index)
{
    const size_t at = msy_bnode_end(node, index + 1) + 2;
    const size_t head = msy_bnode_be16(node + at - 2);
    const size_t len = head % MSY_BNODE_LARGE;
    return (struct msy_bnode_cell){{node + at, len},
                                   {node + at + len, msy_bnode_end(node, index) - at - len},
                                   head >= MSY_BNODE_LARGE};
}

static inline size_t msy_bnode_cell_bytes(const struct msy_bnode_cell *cell)
{
    return MSY_BNODE_CELL_HEAD_BYTES + cell->key.len + cell->value.len;
}

/* Returns the link in a cell of a branch. */
static inline uint8_t *msy_bnode_link(uint8_t *node, uint32_t index)
{
    return node + msy_bnode_end(node, index) - MSY_BNODE_LINK_BYTES;
}

void msy_bnode_init(uint8_t *node, uint32_t level);
/* True if all other functions are safe on these bytes. */
bool msy_bnode_valid(const uint8_t *node);
/* These two return the size of the first `count` cells, and of all cells. */
size_t msy_bnode_bytes_before(const uint8_t *node, uint32_t count);
size_t msy_bnode_used(const uint8_t *node);
/* In a leaf, returns the first cell at or after the key. In a branch, returns the key's child. */
uint32_t msy_bnode_search(const uint8_t *node, meshsync_bytes key, bool *exact);
/* Inserts a cell that fits, and returns its value, which is left unset if value.data is NULL. */
uint8_t *msy_bnode_insert(uint8_t *node, uint32_t index, const struct msy_bnode_cell *cell);
void msy_bnode_remove(uint8_t *node, uint32_t index);
/* Appends the cells of `source` from the given index on. They must fit. */
void msy_bnode_append(uint8_t *node, const uint8_t *source, uint32_t from);
/* Inserts a cell that does not fit, by moving later cells to the empty node `right`. If more
 * `ascending` keys will follow this one, the split leaves `node` as full as it can. */
uint8_t *msy_bnode_split(uint8_t *node, uint8_t *right, uint32_t index,
                         const struct msy_bnode_cell *cell, bool ascending);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The page layout of LMDB 0.9, as far as the store needs it. Numbers are in host byte order. A
 * "root page" is what LMDB calls a meta page. "Leaf" and "branch" refer to B-tree pages.
 *
 * The functions operate only on the bytes passed to them. Most require a page that has passed
 * msy_page_check(). The exceptions are msy_page_root_read() and the group at the end of this file.
 */
#ifndef MSY_STORE_LMDB_PAGE_CHECK_H
#define MSY_STORE_LMDB_PAGE_CHECK_H

#include <stdbool.h>
#include <string.h>

#include <meshsync/types.h>

enum {
    MSY_PAGE_HEAD_BYTES = 16,
    MSY_PAGE_NODE_BYTES = 8, /* The header of an entry, which its key follows. */
    MSY_PAGE_ROOT_BYTES = 16 + 136,
    MSY_PAGE_TREE_BYTES = 48,
    MSY_PAGE_DEPTH_MAX = 32, /* Maximum depth that LMDB's cursors support. */
    MSY_PAGE_KEY_MAX = 511
};
enum { MSY_PAGE_BRANCH = 0x01, MSY_PAGE_LEAF = 0x02 }; /* Flags of pages. */

struct msy_page_tree {
    uint16_t flags;
    uint16_t depth;
    uint64_t branch_pages;
    uint64_t leaf_pages;
    uint64_t overflow_pages;
    uint64_t entries;
    uint64_t root; /* UINT64_MAX if the tree is empty. */
};

struct msy_page_root {
    uint64_t page_bytes;
    uint64_t last_page;
    uint64_t txn_id;
    struct msy_page_tree free_list;
    struct msy_page_tree tables;
};

struct msy_page_node {
    meshsync_bytes key;
    uint64_t child; /* For a branch: the child page. */
    const uint8_t *data;
    uint64_t data_len;
    uint64_t overflow; /* First overflow page, or 0 if the value is stored inline. */
    bool is_tree;
    bool flags_wrong;
};

static inline uint16_t msy_page_u16(const uint8_t *bytes)
{
    uint16_t value;
    memcpy(&value, bytes, sizeof value);
    return value;
}

static inline uint64_t msy_page_u64(const uint8_t *bytes)
{
    uint64_t value;
    memcpy(&value, bytes, sizeof value);
    return value;
}

void msy_page_tree_read(const uint8_t *bytes, struct msy_page_tree *tree);
/* Parses and checks an LMDB meta page. Returns NULL if it is valid, or else a description of the
 * defect. */
const char *msy_page_root_read(const uint8_t *bytes, uint64_t number, struct msy_page_root *root);
/* Checks the layout of a branch or leaf page. Returns NULL if it is valid, or else a description of
 * the defect. `begins` is scratch memory of at least half a page. */
const char *msy_page_check(const uint8_t *bytes, size_t page_bytes, uint64_t number, bool leaf,
                           uint8_t *begins);

static inline uint32_t msy_page_count(const uint8_t *bytes)
{
    return (uint32_t)(msy_page_u16(bytes + 12) - MSY_PAGE_HEAD_BYTES) / 2;
}

void msy_page_node_read(const uint8_t *bytes, uint32_t index, struct msy_page_node *node);
/* Sets the page number that an entry refers to: a branch's child, a leaf's overflow value, or a
 * table's root. */
void msy_page_set_ref(uint8_t *bytes, uint32_t index, uint64_t page);
/* Zeroes the bytes of a branch or leaf that belong to no entry. */
void msy_page_scrub(uint8_t *bytes);
/* Builds meta page `number` for a file without free pages. Meta page 0 describes an empty store.
 * `like` is a meta page of the same store, used as a template. */
void msy_page_root_make(uint8_t *bytes, const uint8_t like[MSY_PAGE_ROOT_BYTES], uint64_t number,
                        uint64_t last_page);
/* The functions below never read outside the page, even if it is corrupt, although their results
 * may then be wrong. If an entry extends past the page, they return false. */
/* True if the page has this page number and the requested type, leaf or branch. */
static inline bool msy_page_is(const uint8_t *bytes, uint64_t number, bool leaf)
{
    return msy_page_u64(bytes) == number &&
           msy_page_u16(bytes + 10) == (leaf ? MSY_PAGE_LEAF : MSY_PAGE_BRANCH);
}

/* Returns the entry count in the page header, capped at the number that can fit. */
static inline uint32_t msy_page_count_within(const uint8_t *bytes, size_t page_bytes)
{
    uint32_t most = (uint32_t)((page_bytes - MSY_PAGE_HEAD_BYTES) / 2);
    uint32_t count = msy_page_count(bytes);
    return count < most ? count : most;
}

/* Returns the unchecked offset at which the free space ends and the entries begin. */
static inline size_t msy_page_entries_at(const uint8_t *bytes)
{
    return msy_page_u16(bytes + 14);
}

/* Returns the unchecked offset of an entry's key. */
static inline size_t msy_page_key_at(const uint8_t *bytes, uint32_t index)
{
    return msy_page_u16(bytes + MSY_PAGE_HEAD_BYTES + 2 * (size_t)index) +
           (size_t)MSY_PAGE_NODE_BYTES;
}

/* Gets the key of an entry. index must be less than msy_page_count_within(). */
static inline bool msy_page_key(const uint8_t *bytes, size_t page_bytes, uint32_t index,
                                meshsync_bytes *key)
{
    size_t at = msy_page_key_at(bytes, index);
    if (at > page_bytes) {
        return false;
    }
    *key = (meshsync_bytes){bytes + at, msy_page_u16(bytes + at - 2)};
    return key->len <= page_bytes - at;
}

static inline bool msy_page_child(const uint8_t *bytes, size_t page_bytes, uint32_t index,
                                  uint64_t *child)
{
    size_t at = msy_page_key_at(bytes, index);
    if (at > page_bytes) {
        return false;
    }
    const uint8_t *node = bytes + at - MSY_PAGE_NODE_BYTES;
    *child = msy_page_u16(node) | (uint64_t)msy_page_u16(node + 2) << 16 |
             (uint64_t)msy_page_u16(node + 4) << 32;
    return true;
}

/* Gets an entry of a leaf page. If the value is on overflow pages, only the first page's number is
 * returned. */
bool msy_page_node_within(const uint8_t *bytes, size_t page_bytes, uint32_t index,
                          struct msy_page_node *node);
/* Gets the key and value of a leaf entry. Returns false if the entry does not exist, has an
 * overflow value, or extends past the page. */
static inline bool msy_page_entry(const uint8_t *bytes, size_t page_bytes, uint32_t index,
                                  meshsync_bytes *key, meshsync_bytes *value)
{
    if (index >= msy_page_count_within(bytes, page_bytes)) {
        return false;
    }
    size_t key_at = msy_page_key_at(bytes, index);
    if (key_at > page_bytes) {
        return false;
    }
    const uint8_t *node = bytes + key_at - MSY_PAGE_NODE_BYTES;
    size_t key_len = msy_page_u16(node + 6);
    size_t value_len = (size_t)msy_page_u16(node + 2) << 16 | msy_page_u16(node);
    if (msy_page_u16(node + 4) != 0 || key_len > MSY_PAGE_KEY_MAX ||
        key_len + value_len > page_bytes - key_at) {
        return false;
    }
    *key = (meshsync_bytes){bytes + key_at, key_len};
    *value = (meshsync_bytes){bytes + key_at + key_len, value_len};
    return true;
}

/* Returns the page count of an overflow value, or 0 if `head` is not its first page. */
uint64_t msy_page_overflow_count(const uint8_t *head, uint64_t number);

#endif

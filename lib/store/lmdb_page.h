/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The layout of LMDB 0.9's pages, as far as checks need it. Numbers have the byte order of the
 * machine. Pure functions of bytes. Only msy_page_check and msy_page_root_read accept unchecked
 * pages; the other functions are for pages that passed msy_page_check.
 */
#ifndef MSY_STORE_LMDB_PAGE_H
#define MSY_STORE_LMDB_PAGE_H

#include <stdbool.h>

#include <meshsync/types.h>

enum {
    MSY_PAGE_HEAD_BYTES = 16,
    MSY_PAGE_ROOT_BYTES = 16 + 136,
    MSY_PAGE_TREE_BYTES = 48,
    MSY_PAGE_DEPTH_MAX = 32, /* The greatest depth for LMDB's cursors. */
    MSY_PAGE_KEY_MAX = 511
};

struct msy_page_tree {
    uint16_t flags;
    uint16_t depth;
    uint64_t branch_pages;
    uint64_t leaf_pages;
    uint64_t overflow_pages;
    uint64_t entries;
    uint64_t root; /* UINT64_MAX: empty. */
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
    uint64_t overflow; /* Page of a large value; 0: the value is in this page. */
    bool is_tree;
    bool flags_wrong;
};

uint64_t msy_page_u64(const uint8_t *bytes);
void msy_page_tree_read(const uint8_t *bytes, struct msy_page_tree *tree);
/* Reads a root page. Returns NULL, or words for what is wrong. */
const char *msy_page_root_read(const uint8_t *bytes, uint64_t number, struct msy_page_root *root);
/* Checks the inside of a branch or leaf page. Returns NULL, or words for what is wrong. begins:
 * scratch memory of at least half a page. */
const char *msy_page_check(const uint8_t *bytes, size_t page_bytes, uint64_t number, bool leaf,
                           uint8_t *begins);
uint32_t msy_page_count(const uint8_t *bytes);
void msy_page_node_read(const uint8_t *bytes, uint32_t index, struct msy_page_node *node);
/* Changes the page number to which an entry refers: the child of a branch, the large value of a
 * leaf, or the root of a table. */
void msy_page_lead(uint8_t *bytes, uint32_t index, uint64_t page);
/* Zeroes the bytes of a branch or leaf that belong to no entry. */
void msy_page_scrub(uint8_t *bytes);
/* Makes a root page for a file without free pages; page 0 gets no tables. like: a root page of the
 * same store. */
void msy_page_root_make(uint8_t *bytes, const uint8_t like[MSY_PAGE_ROOT_BYTES], uint64_t number,
                        uint64_t last_page);
/* The functions below never read outside the page, even if it is damaged; then their results may be
 * wrong. Functions that return bool say whether the entry exists completely inside the page. */
/* True if the page has this number, and is a leaf or a branch as asked. */
bool msy_page_is(const uint8_t *bytes, uint64_t number, bool leaf);
/* Number of entries that the page states, but never more than fit. */
uint32_t msy_page_count_within(const uint8_t *bytes, size_t page_bytes);
/* Gets the key of an entry. index must be below that number. */
bool msy_page_key(const uint8_t *bytes, size_t page_bytes, uint32_t index, meshsync_bytes *key);
bool msy_page_child(const uint8_t *bytes, size_t page_bytes, uint32_t index, uint64_t *child);
/* Gets an entry of a leaf. For a large value, only its page. */
bool msy_page_node_within(const uint8_t *bytes, size_t page_bytes, uint32_t index,
                          struct msy_page_node *node);
/* Finds the entry of a leaf whose key is at offset key_at. UINT32_MAX: there is none. */
uint32_t msy_page_find(const uint8_t *bytes, size_t page_bytes, size_t key_at);
/* Gets key and value of a leaf's entry. False: the entry does not exist, has a large value on other
 * pages, or would reach outside the page. */
bool msy_page_entry(const uint8_t *bytes, size_t page_bytes, uint32_t index, meshsync_bytes *key,
                    meshsync_bytes *value);
/* Number of pages of a large value, from its first page; 0 if that is not such a page. */
uint64_t msy_page_overflow_count(const uint8_t *head, uint64_t number);

#endif

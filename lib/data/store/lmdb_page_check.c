/* SPDX-License-Identifier: Apache-2.0 */
/* Parses, validates and patches the pages of an LMDB data file. */
#include "store/lmdb_page_check.h"

#include <string.h>

/* Flags of pages and of nodes in leaves. */
enum { PAGE_OVERFLOW = 0x04, PAGE_META = 0x08, NODE_BIG = 0x01, NODE_TREE = 0x02 };

enum {
    PAGE_MAGIC_VERSION = 1,
    PAGE_BYTES_MIN = 512,
    PAGE_BYTES_MAX = 32768,
    PAGE_TREE_ROOT_AT = 40,
    PAGE_FLAG_INTEGER_KEYS = 0x08,
    PAGE_FLAG_NO_FOLDER = 0x4000 /* MDB_NOSUBDIR was set when the file was created. */
};
#define PAGE_MAGIC UINT32_C(0xBEEFC0DE)
#define PAGE_MAP_BYTES_MAX (UINT64_C(1) << 47)

static uint32_t page_u32(const uint8_t *bytes)
{
    uint32_t value;
    memcpy(&value, bytes, sizeof value);
    return value;
}

void msy_page_tree_read(const uint8_t *bytes, struct msy_page_tree *tree)
{
    tree->flags = msy_page_u16(bytes + 4);
    tree->depth = msy_page_u16(bytes + 6);
    tree->branch_pages = msy_page_u64(bytes + 8);
    tree->leaf_pages = msy_page_u64(bytes + 16);
    tree->overflow_pages = msy_page_u64(bytes + 24);
    tree->entries = msy_page_u64(bytes + 32);
    tree->root = msy_page_u64(bytes + 40);
}

static bool page_in(uint64_t page, const struct msy_page_root *root)
{
    return page == UINT64_MAX || (page >= 2 && page <= root->last_page);
}

const char *msy_page_root_read(const uint8_t *bytes, uint64_t number, struct msy_page_root *root)
{
    const uint8_t *meta = bytes + MSY_PAGE_HEAD_BYTES;
    uint64_t map_bytes = msy_page_u64(meta + 16);
    memset(root, 0, sizeof *root);
    if (msy_page_u64(bytes) != number || msy_page_u16(bytes + 10) != PAGE_META) {
        return "not a root page";
    }
    if (page_u32(meta) != PAGE_MAGIC || page_u32(meta + 4) != PAGE_MAGIC_VERSION) {
        return "unknown file format";
    }
    root->page_bytes = page_u32(meta + 24);
    msy_page_tree_read(meta + 24, &root->free_list);
    msy_page_tree_read(meta + 72, &root->tables);
    root->last_page = msy_page_u64(meta + 120);
    root->txn_id = msy_page_u64(meta + 128);
    if (root->page_bytes < PAGE_BYTES_MIN || root->page_bytes > PAGE_BYTES_MAX ||
        (root->page_bytes & (root->page_bytes - 1)) != 0) {
        return "invalid page size";
    }
    if (map_bytes > PAGE_MAP_BYTES_MAX || root->last_page < 1 ||
        root->last_page >= PAGE_MAP_BYTES_MAX / root->page_bytes) {
        return "invalid page count";
    }
    /* Reject unexpected flags. They could make LMDB map the file at a fixed address, or interpret
     * keys differently. */
    if ((root->free_list.flags & ~PAGE_FLAG_NO_FOLDER) != PAGE_FLAG_INTEGER_KEYS ||
        root->tables.flags != 0) {
        return "unexpected flags";
    }
    return page_in(root->free_list.root, root) && page_in(root->tables.root, root)
               ? NULL
               : "it refers to a missing page";
}

void msy_page_node_read(const uint8_t *bytes, uint32_t index, struct msy_page_node *node)
{
    const uint8_t *at = bytes + msy_page_u16(bytes + MSY_PAGE_HEAD_BYTES + 2 * (size_t)index);
    uint64_t low = msy_page_u16(at);
    uint64_t high = msy_page_u16(at + 2);
    uint64_t flags = msy_page_u16(at + 4);
    memset(node, 0, sizeof *node);
    node->key = (meshsync_bytes){at + MSY_PAGE_NODE_BYTES, msy_page_u16(at + 6)};
    if (msy_page_u16(bytes + 10) == MSY_PAGE_BRANCH) {
        node->child = low | high << 16 | flags << 32;
        return;
    }
    node->data = at + MSY_PAGE_NODE_BYTES + node->key.len;
    node->data_len = low | high << 16;
    node->is_tree = flags == NODE_TREE;
    node->flags_wrong = flags != 0 && flags != NODE_BIG && flags != NODE_TREE;
    if (flags == NODE_BIG) {
        node->overflow = msy_page_u64(node->data);
        node->flags_wrong = node->overflow == 0;
    }
}

void msy_page_set_ref(uint8_t *bytes, uint32_t index, uint64_t page)
{
    uint8_t *at = bytes + msy_page_u16(bytes + MSY_PAGE_HEAD_BYTES + 2 * (size_t)index);
    if (msy_page_u16(bytes + 10) == MSY_PAGE_BRANCH) {
        const uint16_t parts[3] = {(uint16_t)page, (uint16_t)(page >> 16), (uint16_t)(page >> 32)};
        memcpy(at, parts, sizeof parts);
        return;
    }
    bool is_tree = msy_page_u16(at + 4) == NODE_TREE;
    at += MSY_PAGE_NODE_BYTES + msy_page_u16(at + 6) + (is_tree ? PAGE_TREE_ROOT_AT : 0);
    memcpy(at, &page, sizeof page);
}

void msy_page_root_make(uint8_t *bytes, const uint8_t like[MSY_PAGE_ROOT_BYTES], uint64_t number,
                        uint64_t last_page)
{
    uint8_t *meta = bytes + MSY_PAGE_HEAD_BYTES;
    const uint64_t txn_id = number;
    const uint64_t none = UINT64_MAX;
    const uint64_t last = number == 0 ? 1 : last_page;
    memcpy(bytes, like, MSY_PAGE_ROOT_BYTES);
    memcpy(bytes, &number, sizeof number);
    /* Empty the free list, but keep the page size and file flags that LMDB stores in its header. */
    memset(meta + 24 + 6, 0, PAGE_TREE_ROOT_AT - 6);
    memcpy(meta + 24 + PAGE_TREE_ROOT_AT, &none, sizeof none);
    if (number == 0) {
        memset(meta + 72, 0, PAGE_TREE_ROOT_AT);
    }
    memcpy(meta + 72 + PAGE_TREE_ROOT_AT, number == 0 ? &none : &last, sizeof last);
    memcpy(meta + 120, &last, sizeof last);
    memcpy(meta + 128, &txn_id, sizeof txn_id);
}

bool msy_page_node_within(const uint8_t *bytes, size_t page_bytes, uint32_t index,
                          struct msy_page_node *node)
{
    meshsync_bytes key;
    if (index >= msy_page_count_within(bytes, page_bytes) ||
        !msy_page_key(bytes, page_bytes, index, &key) || key.len > MSY_PAGE_KEY_MAX) {
        return false;
    }
    size_t left = page_bytes - (size_t)(key.data + key.len - bytes);
    bool big = msy_page_u16(key.data - 4) == NODE_BIG;
    if (big && left < sizeof(uint64_t)) {
        return false;
    }
    msy_page_node_read(bytes, index, node);
    return !node->flags_wrong && (big || node->data_len <= left);
}

/* Returns the size of a page entry, rounded up to an even number. The entry's header must be inside
 * the page. */
static size_t page_node_bytes(const uint8_t *at, bool leaf)
{
    size_t bytes = MSY_PAGE_NODE_BYTES + (size_t)msy_page_u16(at + 6);
    if (leaf) {
        bool big = (msy_page_u16(at + 4) & NODE_BIG) != 0;
        bytes += big ? sizeof(uint64_t) : ((size_t)msy_page_u16(at + 2) << 16 | msy_page_u16(at));
    }
    return (bytes + 1) & ~(size_t)1;
}

void msy_page_scrub(uint8_t *bytes)
{
    const size_t lower = msy_page_u16(bytes + 12);
    memset(bytes + lower, 0, msy_page_u16(bytes + 14) - lower);
}

const char *msy_page_check(const uint8_t *bytes, size_t page_bytes, uint64_t number, bool leaf,
                           uint8_t *begins)
{
    size_t lower = msy_page_u16(bytes + 12);
    size_t upper = msy_page_u16(bytes + 14);
    size_t taken = 0;
    if (msy_page_u64(bytes) != number) {
        return "wrong page number";
    }
    if (msy_page_u16(bytes + 10) != (leaf ? MSY_PAGE_LEAF : MSY_PAGE_BRANCH)) {
        return "wrong page type";
    }
    if (lower <= MSY_PAGE_HEAD_BYTES || lower % 2 != 0 || lower > upper || upper > page_bytes) {
        return "invalid free space bounds";
    }
    memset(begins, 0, page_bytes / 2);
    for (size_t i = MSY_PAGE_HEAD_BYTES; i < lower; i += 2) {
        size_t at = msy_page_u16(bytes + i);
        if (at < upper || at % 2 != 0 || at + MSY_PAGE_NODE_BYTES > page_bytes) {
            return "invalid entry offset";
        }
        size_t node_bytes = page_node_bytes(bytes + at, leaf);
        if (node_bytes > page_bytes - at) {
            return "an entry overruns the page";
        }
        begins[at / 2] = 1;
        taken += node_bytes;
    }
    if (taken < page_bytes - upper) {
        return "gap between entries";
    }
    /* Check for overlaps: the entries must follow each other without gaps up to the page's end. */
    size_t at = upper;
    while (at < page_bytes && begins[at / 2] != 0) {
        at += page_node_bytes(bytes + at, leaf);
    }
    return at == page_bytes && taken == page_bytes - upper ? NULL : "two entries overlap";
}

uint64_t msy_page_overflow_count(const uint8_t *head, uint64_t number)
{
    return msy_page_u64(head) == number && msy_page_u16(head + 10) == PAGE_OVERFLOW
               ? page_u32(head + 12)
               : 0;
}

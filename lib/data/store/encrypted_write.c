/* SPDX-License-Identifier: Apache-2.0 */
/* Puts and deletes of the encrypted B+tree, with the splits and merges that they cause. */
#include "store/encrypted.h"

#include <string.h>

enum {
    WRITE_RUN_MIN = 8, /* After this many adjacent puts, more are expected. */
    /* A merged node keeps some room, so that the next put does not split it again. */
    WRITE_MERGED_BYTES_MAX = MSY_BNODE_CAPACITY * 7 / 8
};

struct write {
    struct msy_encrypted_txn *txn;
    enum msy_table table;
    uint8_t *root;
    struct msy_page_path path; /* All of its pages are dirty. */
    bool exact, last;          /* The key exists, or it is greater than all others. */
    meshsync_bytes key;
    uint8_t key_bytes[MSY_STORE_KEY_BYTES_MAX]; /* The caller's key may point into a node. */
};

static meshsync_status write_find(struct write *at, struct msy_encrypted_txn *txn,
                                  enum msy_table table, meshsync_bytes key)
{
    const uint8_t *parent = NULL;
    at->txn = txn;
    at->table = table;
    at->root = txn->roots.tables[table].link;
    at->path.depth = 0;
    at->exact = false;
    at->last = true;
    at->key = msy_bytes(memcpy(at->key_bytes, key.data, key.len), key.len);
    meshsync_status status = msy_encrypted_prepare(txn);
    uint8_t *link = msy_get_be64(at->root) != 0 ? at->root : NULL;
    while (status == MESHSYNC_OK && link != NULL) {
        struct msy_cached_page *page = NULL;
        status = msy_encrypted_touch(txn, parent, link, &page);
        if (status == MESHSYNC_OK) {
            const uint32_t level = msy_bnode_level(page->bytes);
            const uint32_t index = msy_bnode_search(page->bytes, at->key, &at->exact);
            at->path.depth += 1;
            at->path.pages[level] = page;
            at->path.indexes[level] = index;
            at->last = at->last && index + (level > 0 ? 1 : 0) == msy_bnode_count(page->bytes);
            parent = page->bytes;
            link = level > 0 ? msy_bnode_link(page->bytes, index) : NULL;
        }
    }
    return status;
}

static void write_count(const struct write *at, int64_t change)
{
    uint8_t *entries = at->txn->roots.tables[at->table].entries;
    msy_put_be64(entries, msy_get_be64(entries) + (uint64_t)change);
}

static meshsync_status write_remove_row(const struct write *at)
{
    uint8_t *leaf = at->path.pages[0]->bytes;
    const struct msy_bnode_cell cell = msy_bnode_cell(leaf, at->path.indexes[0]);
    meshsync_status status = MESHSYNC_OK;
    if (cell.large) {
        const struct msy_page_id id = msy_encrypted_large_id(&cell);
        status = msy_encrypted_free(at->txn, &id);
    }
    msy_bnode_remove(leaf, at->path.indexes[0]);
    write_count(at, -1);
    return status;
}

/* ---- Putting ---- */

static meshsync_status write_new_node(const struct write *at, uint32_t level, uint8_t *link,
                                      struct msy_cached_page **page)
{
    const meshsync_status status = msy_encrypted_allocate(at->txn, MSY_BNODE_BYTES, link, page);
    if (status == MESHSYNC_OK) {
        msy_bnode_init((*page)->bytes, level);
        (*page)->is_node = true;
    }
    return status;
}

static meshsync_status write_new_root(struct write *at)
{
    const uint32_t level = at->path.depth;
    uint8_t old[MSY_BNODE_LINK_BYTES];
    const struct msy_bnode_cell cell = {.value = {old, sizeof old}};
    if (level == MSY_PAGE_PATH_MAX) {
        return MESHSYNC_E_LIMIT;
    }
    memcpy(old, at->root, sizeof old);
    const meshsync_status status = write_new_node(at, level, at->root, &at->path.pages[level]);
    if (status == MESHSYNC_OK && level > 0) {
        (void)msy_bnode_insert(at->path.pages[level]->bytes, 0, &cell);
    }
    at->path.indexes[level] = 0;
    at->path.depth += 1;
    return status;
}

/* Returns the shortest key that separates two adjacent nodes. */
static meshsync_bytes write_separator(const uint8_t *left, const uint8_t *right)
{
    const meshsync_bytes low = msy_bnode_cell(left, msy_bnode_count(left) - 1).key;
    const meshsync_bytes high = msy_bnode_cell(right, 0).key;
    size_t same = 0;
    while (same < low.len && same + 1 < high.len && low.data[same] == high.data[same]) {
        same++;
    }
    return msy_bnode_level(left) > 0 ? high : msy_bytes(high.data, same + 1);
}

/* Inserts a cell at one level. If the node splits, sets *right and writes a link to it. */
static meshsync_status write_insert(const struct write *at, uint32_t level,
                                    const struct msy_bnode_cell *cell, uint8_t *link,
                                    struct msy_cached_page **right, uint8_t **value)
{
    uint8_t *node = at->path.pages[level]->bytes;
    const uint32_t index = at->path.indexes[level] + (level > 0 ? 1 : 0);
    *right = NULL;
    if (msy_bnode_used(node) + msy_bnode_cell_bytes(cell) <= MSY_BNODE_CAPACITY) {
        *value = msy_bnode_insert(node, index, cell);
        return MESHSYNC_OK;
    }
    const bool ascending =
        at->last || (level == 0 && at->txn->runs[at->table].count >= WRITE_RUN_MIN);
    const meshsync_status status = write_new_node(at, level, link, right);
    if (status == MESHSYNC_OK) {
        *value = msy_bnode_split(node, (*right)->bytes, index, cell, ascending);
    }
    return status;
}

static meshsync_status write_insert_row(struct write *at, const struct msy_bnode_cell *row,
                                        uint8_t **value)
{
    struct msy_encrypted_run *run = &at->txn->runs[at->table];
    const struct msy_cached_page *leaf = at->path.pages[0];
    const uint32_t index = at->path.indexes[0];
    struct msy_cached_page *right = NULL;
    uint8_t links[2][MSY_BNODE_LINK_BYTES];
    run->count =
        !at->exact && run->page == leaf->id.number && run->index == index ? run->count + 1 : 0;
    meshsync_status status = write_insert(at, 0, row, links[0], &right, value);
    const bool moved =
        status == MESHSYNC_OK && right != NULL && index >= msy_bnode_count(leaf->bytes);
    run->page = moved ? right->id.number : leaf->id.number;
    run->index = index + 1 - (moved ? msy_bnode_count(leaf->bytes) : 0);
    for (uint32_t level = 1; status == MESHSYNC_OK && right != NULL; level++) {
        const struct msy_bnode_cell cell = {
            .key = write_separator(at->path.pages[level - 1]->bytes, right->bytes),
            .value = {links[(level - 1) % 2], MSY_BNODE_LINK_BYTES}};
        uint8_t *ignored = NULL;
        status = level == at->path.depth ? write_new_root(at) : MESHSYNC_OK;
        if (status == MESHSYNC_OK) {
            status = write_insert(at, level, &cell, links[level % 2], &right, &ignored);
        }
    }
    write_count(at, 1);
    return status;
}

/* Avoids a split by moving the first cells of a full leaf to the previous one. Random puts then
 * leave fuller pages, so a scan has less to decrypt. */
static meshsync_status write_shift(struct write *at, size_t need)
{
    uint8_t *leaf = at->path.pages[0]->bytes;
    if (msy_bnode_used(leaf) + need <= MSY_BNODE_CAPACITY || at->path.depth == 1 ||
        at->path.indexes[1] == 0) {
        return MESHSYNC_OK;
    }
    uint8_t *parent = at->path.pages[1]->bytes;
    const uint32_t index = at->path.indexes[1];
    struct msy_cached_page *left = NULL;
    if (msy_encrypted_load_node(at->txn, parent, msy_bnode_link(parent, index - 1), &left) !=
        MESHSYNC_OK) {
        return at->txn->head.failed; /* A split needs no neighbour. */
    }
    const size_t room = MSY_BNODE_CAPACITY - msy_bnode_used(left->bytes);
    msy_page_cache_drop(&at->txn->store->cache, left);
    uint32_t count = 0; /* One cell stays before the new one, to supply the separator. */
    while (count + 1 < at->path.indexes[0] && msy_bnode_bytes_before(leaf, count + 1) <= room) {
        count++;
    }
    if (msy_bnode_bytes_before(leaf, count) < need ||
        msy_bnode_used(parent) + msy_bnode_cell(leaf, count).key.len > MSY_BNODE_CAPACITY) {
        return MESHSYNC_OK;
    }
    const meshsync_status status =
        msy_encrypted_touch(at->txn, parent, msy_bnode_link(parent, index - 1), &left);
    if (status != MESHSYNC_OK) {
        return status;
    }
    for (uint32_t i = 0; i < count; i++) {
        const struct msy_bnode_cell cell = msy_bnode_cell(leaf, 0);
        (void)msy_bnode_insert(left->bytes, msy_bnode_count(left->bytes), &cell);
        msy_bnode_remove(leaf, 0);
    }
    uint8_t link[MSY_BNODE_LINK_BYTES];
    const struct msy_bnode_cell cell = {.key = write_separator(left->bytes, leaf),
                                        .value = {link, sizeof link}};
    memcpy(link, msy_bnode_link(parent, index), sizeof link);
    msy_bnode_remove(parent, index);
    (void)msy_bnode_insert(parent, index, &cell);
    at->path.indexes[0] -= count;
    at->txn->runs[at->table].index -= count;
    return MESHSYNC_OK;
}

static meshsync_status write_put(struct write *at, size_t value_len, uint8_t **value)
{
    struct msy_bnode_cell cell = {.key = at->key, .value = {NULL, value_len}};
    struct msy_cached_page *pages = NULL;
    uint8_t link[MSY_BNODE_LARGE_BYTES];
    meshsync_status status = at->path.depth == 0 ? write_new_root(at)
                             : at->exact         ? write_remove_row(at)
                                                 : MESHSYNC_OK;
    if (status == MESHSYNC_OK && msy_bnode_cell_bytes(&cell) > MSY_BNODE_CELL_BYTES_MAX) {
        status = msy_encrypted_allocate(at->txn, value_len, link, &pages);
        msy_put_be32(link + MSY_BNODE_LINK_BYTES, (uint32_t)value_len);
        cell.value = msy_bytes(link, sizeof link);
        cell.large = true;
    }
    status = status == MESHSYNC_OK ? write_shift(at, msy_bnode_cell_bytes(&cell)) : status;
    status = status == MESHSYNC_OK ? write_insert_row(at, &cell, value) : status;
    if (status == MESHSYNC_OK && pages != NULL) {
        *value = pages->bytes;
    }
    return status;
}

meshsync_status msy_encrypted_reserve(struct msy_store_txn *base, enum msy_table table,
                                      meshsync_bytes key, size_t value_len, enum msy_put_mode mode,
                                      uint8_t **value)
{
    struct msy_encrypted_txn *txn = (struct msy_encrypted_txn *)base;
    struct write at;
    meshsync_status status = msy_encrypted_check_room(txn, value_len);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = write_find(&at, txn, table, key);
    if (status == MESHSYNC_OK && mode == MSY_PUT_APPEND && !at.last) {
        return MESHSYNC_E_INVALID;
    }
    status = status == MESHSYNC_OK ? write_put(&at, value_len, value) : status;
    msy_store_fail(base, status);
    return status;
}

/* ---- Deleting ---- */

/* Merges the child after `index` into the child at `index`, if both exist and fit in one node. */
static meshsync_status write_merge(struct msy_encrypted_txn *txn, uint8_t *parent, uint32_t index,
                                   bool *merged)
{
    struct msy_cached_page *left = NULL;
    struct msy_cached_page *right = NULL;
    struct msy_cached_page *target = NULL;
    const meshsync_bytes separator = msy_bnode_cell(parent, index + 1).key;
    uint8_t *link = msy_bnode_link(parent, index);
    meshsync_status status = msy_encrypted_load_node(txn, parent, link, &left);
    if (status == MESHSYNC_OK) {
        status = msy_encrypted_load_node(txn, parent, msy_bnode_link(parent, index + 1), &right);
    }
    *merged = status == MESHSYNC_OK && left != right &&
              msy_bnode_used(left->bytes) + msy_bnode_used(right->bytes) + separator.len <=
                  WRITE_MERGED_BYTES_MAX;
    if (*merged) {
        status = msy_encrypted_touch(txn, parent, link, &target);
    } else if (status == MESHSYNC_E_STORE_CORRUPT) {
        status = txn->head.failed; /* A damaged neighbour does not prevent the delete. */
    }
    if (*merged && status == MESHSYNC_OK) {
        struct msy_bnode_cell first = msy_bnode_cell(right->bytes, 0);
        first.key = msy_bnode_level(right->bytes) > 0 ? separator : first.key;
        (void)msy_bnode_insert(target->bytes, msy_bnode_count(target->bytes), &first);
        msy_bnode_append(target->bytes, right->bytes, 1);
        msy_bnode_remove(parent, index + 1);
        status = msy_encrypted_free(txn, &right->id);
    }
    msy_page_cache_drop(&txn->store->cache, left);
    msy_page_cache_drop(&txn->store->cache, right);
    return status;
}

/* Frees or merges a node that has lost a cell. Sets *shrunk if its parent thereby loses one. */
static meshsync_status write_shrink(const struct write *at, uint32_t level, bool *shrunk)
{
    const struct msy_cached_page *page = at->path.pages[level];
    uint8_t *parent = at->path.pages[level + 1]->bytes;
    const uint32_t index = at->path.indexes[level + 1];
    const bool sparse = msy_bnode_used(page->bytes) < MSY_BNODE_CAPACITY / 2;
    *shrunk = msy_bnode_count(page->bytes) == 0;
    if (*shrunk) {
        msy_bnode_remove(parent, index);
        return msy_encrypted_free(at->txn, &page->id);
    }
    const meshsync_status status =
        sparse && index > 0 ? write_merge(at->txn, parent, index - 1, shrunk) : MESHSYNC_OK;
    return status == MESHSYNC_OK && sparse && !*shrunk && index + 1 < msy_bnode_count(parent)
               ? write_merge(at->txn, parent, index, shrunk)
               : status;
}

static meshsync_status write_del(const struct write *at)
{
    struct msy_cached_page *root = at->path.pages[at->path.depth - 1];
    meshsync_status status = write_remove_row(at);
    bool shrunk = true;
    for (uint32_t level = 0; status == MESHSYNC_OK && shrunk && level + 1 < at->path.depth;
         level++) {
        status = write_shrink(at, level, &shrunk);
    }
    const uint32_t count = msy_bnode_count(root->bytes);
    if (status != MESHSYNC_OK || count > (at->path.depth > 1 ? 1u : 0u)) {
        return status;
    }
    if (count == 0) {
        memset(at->root, 0, MSY_BNODE_LINK_BYTES);
    } else {
        memcpy(at->root, msy_bnode_link(root->bytes, 0), MSY_BNODE_LINK_BYTES);
    }
    return msy_encrypted_free(at->txn, &root->id);
}

meshsync_status msy_encrypted_del(struct msy_store_txn *base, enum msy_table table,
                                  meshsync_bytes key)
{
    struct write at;
    meshsync_status status = write_find(&at, (struct msy_encrypted_txn *)base, table, key);
    if (status == MESHSYNC_OK && !at.exact) {
        return MESHSYNC_E_NOT_FOUND;
    }
    status = status == MESHSYNC_OK ? write_del(&at) : status;
    msy_store_fail(base, status);
    return status;
}

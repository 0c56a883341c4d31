/* SPDX-License-Identifier: Apache-2.0 */
/* Lookups and cursors of the encrypted B+tree. */
#include "store/encrypted.h"

/* Follows a link down to a leaf, by key or along the first or last children. Returns E_NOT_FOUND,
 * with a complete path, if a key was wanted and is missing. */
static meshsync_status read_descend(struct msy_encrypted_txn *txn, struct msy_page_path *path,
                                    const uint8_t *parent, const uint8_t *link,
                                    enum msy_store_move move, meshsync_bytes key)
{
    bool exact = true;
    for (;;) {
        struct msy_cached_page *page = NULL;
        const meshsync_status status = msy_encrypted_pin_node(txn, parent, link, &page);
        if (status != MESHSYNC_OK) {
            return status;
        }
        const uint32_t level = msy_bnode_level(page->bytes);
        path->depth = parent == NULL ? level + 1 : path->depth;
        path->pages[level] = page;
        path->indexes[level] = move == MSY_MOVE_FIRST  ? 0
                               : move == MSY_MOVE_LAST ? msy_bnode_count(page->bytes) - 1
                                                       : msy_bnode_search(page->bytes, key, &exact);
        if (level == 0) {
            return exact ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND;
        }
        parent = page->bytes;
        link = msy_bnode_link(page->bytes, path->indexes[level]);
    }
}

/* Starts at the root. Returns E_END if the table is empty. */
static meshsync_status read_find(struct msy_encrypted_txn *txn, enum msy_table table,
                                 enum msy_store_move move, meshsync_bytes key,
                                 struct msy_page_path *path)
{
    const uint8_t *link = txn->roots.tables[table].link;
    return msy_get_be64(link) != 0 ? read_descend(txn, path, NULL, link, move, key)
                                   : MESHSYNC_E_END;
}

/* Leaves the path unchanged if it returns E_END. */
static meshsync_status read_step(struct msy_encrypted_txn *txn, struct msy_page_path *path,
                                 bool back)
{
    for (uint32_t level = 0; level < path->depth; level++) {
        uint8_t *node = path->pages[level]->bytes;
        uint32_t *index = &path->indexes[level];
        if (back ? *index > 0 : *index + 1 < msy_bnode_count(node)) {
            *index = back ? *index - 1 : *index + 1;
            return level == 0
                       ? MESHSYNC_OK
                       : read_descend(txn, path, node, msy_bnode_link(node, *index),
                                      back ? MSY_MOVE_LAST : MSY_MOVE_FIRST, msy_bytes(NULL, 0));
        }
    }
    return MESHSYNC_E_END;
}

/* Moves to the next leaf if a search has ended after the last cell. */
static meshsync_status read_settle(struct msy_encrypted_txn *txn, struct msy_page_path *path)
{
    return path->indexes[0] < msy_bnode_count(path->pages[0]->bytes) ? MESHSYNC_OK
                                                                     : read_step(txn, path, false);
}

static meshsync_status read_row(struct msy_encrypted_txn *txn, struct msy_page_path *path,
                                meshsync_bytes *key, meshsync_bytes *value)
{
    struct msy_bnode_cell cell = msy_bnode_cell(path->pages[0]->bytes, path->indexes[0]);
    path->value = NULL;
    if (cell.large) {
        const struct msy_page_id id = msy_encrypted_large_id(&cell);
        const meshsync_status status = msy_encrypted_pin_bytes(txn, &id, &path->value);
        if (status != MESHSYNC_OK) {
            return status;
        }
        cell.value = msy_bytes(path->value->bytes, id.len);
    }
    *key = cell.key;
    *value = cell.value;
    return MESHSYNC_OK;
}

meshsync_status msy_encrypted_look(struct msy_store_txn *base, enum msy_table table,
                                   meshsync_bytes key, meshsync_bytes *value,
                                   struct msy_store_neighbours *beside)
{
    struct msy_encrypted_txn *txn = (struct msy_encrypted_txn *)base;
    struct msy_page_path path;
    meshsync_status status = read_find(txn, table, MSY_MOVE_AT_LEAST, key, &path);
    if (status == MESHSYNC_OK) {
        return read_row(txn, &path, &key, value);
    }
    if (status == MESHSYNC_E_NOT_FOUND && beside != NULL) {
        status = read_settle(txn, &path);
        if (status == MESHSYNC_OK) {
            status = read_row(txn, &path, &beside->after.key, &beside->after.value);
        }
        if (status == MESHSYNC_OK || status == MESHSYNC_E_END) {
            status = read_step(txn, &path, true);
        }
        if (status == MESHSYNC_OK) {
            status = read_row(txn, &path, &beside->before.key, &beside->before.value);
        }
    }
    return status == MESHSYNC_OK || status == MESHSYNC_E_END ? MESHSYNC_E_NOT_FOUND : status;
}

meshsync_status msy_encrypted_get(struct msy_store_txn *base, enum msy_table table,
                                  meshsync_bytes key, meshsync_bytes *value)
{
    return msy_encrypted_look(base, table, key, value, NULL);
}

static meshsync_status read_range(struct msy_encrypted_txn *txn, struct msy_page_id id,
                                  struct msy_store_range *range, meshsync_bytes *bytes)
{
    struct msy_cached_page *page = NULL;
    msy_store_clamp(range, id.len);
    size_t at = range->at;
    if (range->len == 0) {
        *bytes = msy_bytes(NULL, 0);
        return MESHSYNC_OK;
    }
    if (id.version != txn->version) { /* A dirty value exists only as a whole. */
        id.number += at / MSY_BNODE_BYTES;
        at %= MSY_BNODE_BYTES;
        const bool spans = at + range->len > MSY_BNODE_BYTES;
        id.at = spans ? (uint32_t)at : 0;
        id.len = spans ? (uint32_t)range->len : MSY_BNODE_BYTES;
    }
    const meshsync_status status = msy_encrypted_pin_bytes(txn, &id, &page);
    if (status == MESHSYNC_OK) {
        *bytes = msy_bytes(page->bytes + (at - id.at), range->len);
        txn->ranged = id;
    }
    return status;
}

meshsync_status msy_encrypted_get_range(struct msy_store_txn *base, enum msy_table table,
                                        meshsync_bytes key, struct msy_store_range *range,
                                        meshsync_bytes *bytes)
{
    struct msy_encrypted_txn *txn = (struct msy_encrypted_txn *)base;
    struct msy_page_path path;
    const meshsync_status status = read_find(txn, table, MSY_MOVE_AT_LEAST, key, &path);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_END ? MESHSYNC_E_NOT_FOUND : status;
    }
    const struct msy_bnode_cell cell = msy_bnode_cell(path.pages[0]->bytes, path.indexes[0]);
    if (cell.large) {
        return read_range(txn, msy_encrypted_large_id(&cell), range, bytes);
    }
    *bytes = msy_store_cut(cell.value, range);
    return MESHSYNC_OK;
}

/* The tag does not replace the checksum, because the damage may predate a conversion. */
bool msy_encrypted_checksum_ok(struct msy_store_txn *base, const struct msy_store_part *part)
{
    const struct msy_page_id *id = &((struct msy_encrypted_txn *)base)->ranged;
    struct msy_cached_page *page =
        id->len == part->bytes.len ? msy_page_pins_find(base->pins, id) : NULL;
    if (page == NULL || page->bytes != part->bytes.data) {
        return msy_crc32c(0, part->bytes.data, part->bytes.len) == part->crc;
    }
    if (page->checked == 0) {
        page->checked = UINT64_C(1) + msy_crc32c(0, page->bytes, id->len);
    }
    return page->checked == UINT64_C(1) + part->crc;
}

meshsync_status msy_encrypted_iter_open(struct msy_store_txn *base, enum msy_table table,
                                        struct msy_store_iter **out)
{
    struct msy_encrypted_txn *txn = (struct msy_encrypted_txn *)base;
    struct msy_encrypted_iter *iter =
        txn->idle != NULL ? txn->idle : msy_new(txn->store->alloc, sizeof *iter);
    (void)table;
    if (iter == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    txn->idle = iter->next;
    iter->path.depth = 0;
    iter->path.next = base->pins->paths;
    base->pins->paths = &iter->path;
    *out = &iter->head;
    return MESHSYNC_OK;
}

void msy_encrypted_iter_close(struct msy_store_iter *base)
{
    struct msy_encrypted_iter *iter = (struct msy_encrypted_iter *)base;
    struct msy_encrypted_txn *txn = (struct msy_encrypted_txn *)base->txn;
    struct msy_page_path **link = &txn->head.pins->paths;
    while (*link != &iter->path) {
        link = &(*link)->next;
    }
    *link = iter->path.next;
    iter->next = txn->idle;
    txn->idle = iter;
}

meshsync_status msy_encrypted_move(struct msy_store_iter *base, enum msy_store_move move,
                                   meshsync_bytes key, meshsync_bytes *found_key,
                                   meshsync_bytes *value)
{
    struct msy_encrypted_txn *txn = (struct msy_encrypted_txn *)base->txn;
    struct msy_page_path *path = &((struct msy_encrypted_iter *)base)->path;
    meshsync_status status = MESHSYNC_OK;
    if (move == MSY_MOVE_NEXT || move == MSY_MOVE_PREV) {
        status = read_step(txn, path, move == MSY_MOVE_PREV);
    } else {
        status = read_find(txn, base->table, move, key, path);
        if (status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND) {
            status = move == MSY_MOVE_BEFORE ? read_step(txn, path, true) : read_settle(txn, path);
        }
    }
    status = status == MESHSYNC_OK ? read_row(txn, path, found_key, value) : status;
    path->depth = status == MESHSYNC_OK ? path->depth : 0;
    return status;
}

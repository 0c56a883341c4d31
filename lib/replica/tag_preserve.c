/* SPDX-License-Identifier: Apache-2.0 */
/* Archives the entries that pinned tags are about to lose. A commit only notes where each op is in
 * the log. The op is copied later, before compaction can discard it (replica/tag_pin.c). */
#include "replica/tag_preserve.h"

#include "base/logging.h"

void msy_preserver_init(struct msy_preserver *preserver, struct msy_alloc *alloc)
{
    msy_buf_init(&preserver->table, alloc, MSY_ITEM_BYTES_MAX);
    msy_buf_init(&preserver->row, alloc, MSY_ITEM_BYTES_MAX + MSY_PINNED_TAGS_MAX);
    msy_leaf_init(&preserver->old, alloc);
}

void msy_preserver_fini(struct msy_preserver *preserver)
{
    msy_buf_fini(&preserver->table);
    msy_buf_fini(&preserver->row);
    msy_leaf_fini(&preserver->old);
}

static meshsync_status preserve_load(struct msy_preserver *at, struct msy_store_txn *txn,
                                     uint32_t space)
{
    const meshsync_status status = msy_tag_table_copy(txn, space, &at->table);
    const meshsync_bytes table = msy_buf_bytes(&at->table);
    at->bound = 0;
    for (uint32_t i = 0; i < msy_tag_table_count(table); i++) {
        const struct msy_pinned_tag entry = msy_tag_table_at(table, i);
        if (entry.state > MSY_PIN_RELEASING && entry.bound > at->bound) {
            at->bound = entry.bound;
        }
    }
    if (status == MESHSYNC_E_STORE_CORRUPT && at->warned != space) {
        at->warned = space;
        msy_log_write(at->log, MSY_LOG_WARN, "replica",
                      "the table of tags of space %u is damaged: verify the space", space);
    }
    at->warned = status == MESHSYNC_OK && at->warned == space ? 0 : at->warned;
    /* A damaged table makes its tags unreadable, but must not stop commits. */
    at->space = status == MESHSYNC_OK || status == MESHSYNC_E_STORE_CORRUPT ? space : 0;
    return at->space != 0 ? MESHSYNC_OK : status;
}

/* Returns the lowest LSN of an entry that only one of the leaves has, or UINT64_MAX. */
static uint64_t preserve_first_difference(const struct msy_leaf *a, const struct msy_leaf *b)
{
    uint32_t i = 0;
    while (i < a->entries_count && i < b->entries_count && a->entries[i].lsn == b->entries[i].lsn &&
           a->entries[i].index == b->entries[i].index) {
        i++;
    }
    const uint64_t left = i < a->entries_count ? a->entries[i].lsn : UINT64_MAX;
    const uint64_t right = i < b->entries_count ? b->entries[i].lsn : UINT64_MAX;
    return left < right ? left : right;
}

/* Finds the tags that read the stored leaf, and would see a change of an entry at `lsn`. */
static meshsync_status preserve_find_affected(struct msy_preserver *at, struct msy_store_txn *txn,
                                              meshsync_bytes key, uint64_t lsn)
{
    const meshsync_bytes table = msy_buf_bytes(&at->table);
    struct msy_archive_key prefix;
    msy_archive_at(&prefix, MSY_NAME_ROW_TAG_ITEM, key, NULL);
    struct msy_store_each each = {
        .txn = txn, .table = MSY_TABLE_NAMES, .prefix = msy_bytes(prefix.bytes, prefix.len)};
    at->listed.len = 0;
    at->affected.len = 0;
    while (msy_store_each(&each)) {
        struct msy_archive_row row;
        each.status = msy_archive_row_read(each.key, each.value, &row);
        if (each.status == MESHSYNC_OK) {
            msy_archive_row_tags(&row, &at->listed);
        }
    }
    for (uint32_t i = 0; i < msy_tag_table_count(table) && each.status == MESHSYNC_OK; i++) {
        if (!msy_tag_set_has(&at->listed, i)) {
            const struct msy_pinned_tag entry = msy_tag_table_at(table, i);
            if (entry.state > MSY_PIN_RELEASING && entry.bound >= lsn) {
                msy_tag_set_add(&at->affected, i);
            }
        }
    }
    return each.status;
}

/* Archives an old entry for the affected tags that have it. If `entry` is NULL, records that the
 * affected tags without any entry have nothing at the path. */
static meshsync_status preserve_entry(struct msy_preserver *at, struct msy_store_txn *txn,
                                      meshsync_bytes key, const struct msy_leaf_entry *entry)
{
    static const uint8_t nothing[MSY_ITEM_ID_BYTES];
    const uint64_t first = at->old.entries_count > 0 ? at->old.entries[0].lsn : UINT64_MAX;
    uint8_t item[MSY_ITEM_STORED_BYTES];
    uint8_t queued[MSY_TAG_QUEUE_KEY_BYTES];
    struct msy_archive_key row;
    struct msy_archive_edit edit = {.add = &at->holders, .item = {nothing, 1}};
    at->holders.len = 0;
    for (uint32_t i = 0; i < at->affected.len * 8; i++) {
        if (msy_tag_set_has(&at->affected, i)) {
            const uint64_t bound = msy_tag_table_at(msy_buf_bytes(&at->table), i).bound;
            if (entry != NULL ? bound >= entry->lsn : bound < first) {
                msy_tag_set_add(&at->holders, i);
            }
        }
    }
    if (at->holders.len == 0) {
        return MESHSYNC_OK;
    }
    edit.item =
        entry != NULL ? msy_item_stored(item, entry->lsn, entry->index, entry->kind) : edit.item;
    msy_archive_at(&row, MSY_NAME_ROW_TAG_ITEM, key, entry != NULL ? entry->op_hash : nothing);
    const meshsync_status status = msy_archive_edit(txn, &row, &edit, &at->row);
    if (status != MESHSYNC_OK || entry == NULL || !edit.created) {
        return status;
    }
    msy_put_be32(queued, at->space);
    queued[4] = MSY_NAME_ROW_TAG_QUEUE;
    memcpy(queued + 5, item + 1, sizeof queued - 5);
    return msy_store_put(txn, MSY_TABLE_NAMES, msy_bytes(queued, sizeof queued),
                         msy_bytes(row.bytes, row.len), MSY_PUT_ANY);
}

meshsync_status msy_preserve(struct msy_preserver *at, struct msy_store_txn *txn,
                             meshsync_bytes key, const struct msy_leaf *leaf)
{
    const uint32_t space = msy_get_be32(key.data);
    meshsync_bytes value;
    meshsync_status status = at->space == space ? MESHSYNC_OK : preserve_load(at, txn, space);
    if (status != MESHSYNC_OK || at->bound == 0) {
        return status;
    }
    msy_leaf_reset(&at->old);
    status = msy_store_get(txn, MSY_TABLE_STATE, key, &value);
    status = status == MESHSYNC_OK ? msy_leaf_read(&at->old, key, value) : status;
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    const uint64_t lsn = preserve_first_difference(&at->old, leaf);
    if (lsn > at->bound) {
        return MESHSYNC_OK;
    }
    status = preserve_find_affected(at, txn, key, lsn);
    for (uint32_t i = 0; i <= at->old.entries_count && status == MESHSYNC_OK; i++) {
        status =
            preserve_entry(at, txn, key, i < at->old.entries_count ? &at->old.entries[i] : NULL);
    }
    /* Every tag reports a damaged row when it reads this path. */
    return status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
}

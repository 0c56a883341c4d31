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

/* The tags of one byte of a set. at->table is an array of these. */
struct preserve_group {
    uint64_t bounds[8], lowest, highest;
    uint8_t pinned;
};

/* Returns the tags of a group that have the current ops at an LSN. */
static uint8_t preserve_reaching(const struct msy_preserver *at, size_t index, uint64_t lsn)
{
    const struct preserve_group *group =
        (const struct preserve_group *)(const void *)at->table.data + index;
    unsigned tags = lsn <= group->lowest ? UINT8_MAX : 0;
    for (unsigned i = 0; i < 8 && lsn > group->lowest && lsn <= group->highest; i++) {
        tags |= group->bounds[i] >= lsn ? 1U << i : 0;
    }
    return (uint8_t)(tags & group->pinned);
}

static meshsync_status preserve_load(struct msy_preserver *at, struct msy_store_txn *txn,
                                     uint32_t space)
{
    meshsync_bytes table;
    meshsync_status status = msy_tag_table_get(txn, space, &table);
    at->bound = 0;
    msy_buf_reset(&at->table);
    for (uint32_t first = 0; first < msy_tag_table_count(table) && status == MESHSYNC_OK;
         first += 8) {
        struct preserve_group group = {.lowest = UINT64_MAX};
        for (uint32_t i = 0; i < 8; i++) {
            const struct msy_pinned_tag entry = msy_tag_table_at(table, first + i);
            if (entry.state > MSY_PIN_RELEASING) {
                group.pinned |= (uint8_t)(1U << i);
                group.bounds[i] = entry.bound;
                group.lowest = entry.bound < group.lowest ? entry.bound : group.lowest;
                group.highest = entry.bound > group.highest ? entry.bound : group.highest;
            }
        }
        at->bound = group.highest > at->bound ? group.highest : at->bound;
        status = msy_buf_append(&at->table, &group, sizeof group);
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
    struct msy_archive_key prefix;
    msy_archive_at(&prefix, MSY_NAME_ROW_TAG_ITEM, key, NULL);
    struct msy_store_each each = {
        .txn = txn, .table = MSY_TABLE_NAMES, .prefix = msy_bytes(prefix.bytes, prefix.len)};
    at->listed.len = 0;
    at->affected.len = at->table.len / sizeof(struct preserve_group);
    while (msy_store_each(&each)) {
        struct msy_archive_row row;
        each.status = msy_archive_row_read(each.key, each.value, &row);
        if (each.status == MESHSYNC_OK) {
            msy_archive_row_tags(&row, &at->listed);
        }
    }
    for (size_t i = 0; i < at->affected.len; i++) {
        const unsigned listed = i < at->listed.len ? at->listed.bits[i] : 0;
        at->affected.bits[i] = (uint8_t)(preserve_reaching(at, i, lsn) & ~listed);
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
    for (size_t i = 0; i < at->affected.len; i++) {
        const unsigned reaching = preserve_reaching(at, i, entry != NULL ? entry->lsn : first);
        at->holders.bits[i] =
            (uint8_t)(at->affected.bits[i] & (entry != NULL ? reaching : ~reaching));
        at->holders.len = at->holders.bits[i] != 0 ? i + 1 : at->holders.len;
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

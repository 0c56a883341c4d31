/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a pinned tag from the archive and the current state. */
#include "state/tag_read.h"

#include "leaf/control.h"
#include "leaf/folded.h"
#include "state/tag_excluded.h"

/* ---- Items ---- */

meshsync_status msy_item_locate(struct msy_pathlog *pathlog, meshsync_bytes collection,
                                meshsync_bytes path, const struct msy_item *item,
                                struct msy_pathlog_change **change,
                                const struct msy_pathlog_op **op)
{
    uint32_t count = 0;
    const meshsync_status status =
        msy_pathlog_excerpt(pathlog, item->lsn, collection, path, change);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_pathlog_ops(*change, collection, path, op, &count);
    for (; count > 0 && (*op)->index != item->op.index; count--) {
        *op += 1;
    }
    return count > 0 ? MESHSYNC_OK : MESHSYNC_E_STORE_CORRUPT;
}

meshsync_status msy_item_complete(struct msy_pathlog *pathlog, struct msy_change *parsed,
                                  struct msy_tag_row *row, struct msy_buf *out)
{
    struct msy_pathlog_change *change = NULL;
    const struct msy_pathlog_op *op = NULL;
    meshsync_status status =
        msy_item_locate(pathlog, row->collection, row->path, &row->item, &change, &op);
    if (status != MESHSYNC_OK) {
        return status;
    }
    static const uint8_t unknown[MSY_ITEM_ID_BYTES];
    const struct msy_item stored = row->item;
    msy_buf_reset(out);
    status = msy_pathlog_parse_op(pathlog, change, op, parsed);
    if (status == MESHSYNC_OK) {
        status = msy_item_put_op(&msy_hasher_default, parsed, change->hash, op->index, out);
    }
    if (status != MESHSYNC_OK || !msy_item_parse(msy_buf_bytes(out), &row->item)) {
        return status == MESHSYNC_OK ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    memcpy(row->item.id, stored.id, sizeof stored.id);
    if (memcmp(stored.id, unknown, sizeof unknown) == 0) {
        msy_item_identify(&msy_hasher_default, row->collection, row->path, &row->item);
    }
    return MESHSYNC_OK;
}

meshsync_status msy_item_read_counter(const struct msy_item *item, struct msy_leaf *leaf)
{
    const meshsync_bytes bytes = item->op.payload;
    meshsync_status status = MESHSYNC_OK;
    leaf->has_counter = true;
    leaf->plus = msy_get_be64(bytes.data);
    leaf->minus = msy_get_be64(bytes.data + 8);
    leaf->resets_count = 0;
    for (size_t at = MSY_ITEM_TOTALS_BYTES; at < bytes.len && status == MESHSYNC_OK;
         at += MSY_ITEM_RESET_BYTES) {
        struct msy_leaf_reset reset = {.seq = msy_get_be64(bytes.data + at + 16),
                                       .plus = msy_get_be64(bytes.data + at + 24),
                                       .minus = msy_get_be64(bytes.data + at + 32)};
        memcpy(reset.actor.id, bytes.data + at, sizeof reset.actor.id);
        status = msy_leaf_add_reset(leaf, &reset);
    }
    return status;
}

meshsync_status msy_item_put_counter(const struct msy_leaf *leaf, struct msy_buf *out)
{
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append_u8(out, MSY_ITEM_COUNTER);
    (void)msy_buf_append_be64(out, leaf->plus);
    (void)msy_buf_append_be64(out, leaf->minus);
    for (uint32_t i = 0; i < leaf->resets_count; i++) {
        const struct msy_leaf_reset *reset = &leaf->resets[i];
        (void)msy_buf_append(out, reset->actor.id, sizeof reset->actor.id);
        (void)msy_buf_append_be64(out, reset->seq);
        (void)msy_buf_append_be64(out, reset->plus);
        (void)msy_buf_append_be64(out, reset->minus);
    }
    return msy_buf_end(out, start);
}

/* ---- Paths with rows ---- */

static meshsync_bytes read_bytes(const struct msy_archive_key *key)
{
    return msy_bytes(key->bytes, key->len);
}

meshsync_status msy_tag_read_seek(struct msy_rewind *rewind, meshsync_bytes low,
                                  meshsync_bytes high, bool descending, meshsync_bytes *key)
{
    struct msy_tag_reader *reader = rewind->pinned;
    const bool known =
        !descending && reader->from.len > 0 &&
        msy_bytes_compare(low, read_bytes(&reader->from)) >= 0 &&
        (reader->to.len == 0 || msy_bytes_compare(low, read_bytes(&reader->to)) <= 0);
    if (!known) {
        uint8_t copy[MSY_KEY_BYTES_MAX]; /* `low` may be an earlier result. */
        low.len = low.len < sizeof copy ? low.len : sizeof copy;
        low.data = (const uint8_t *)memcpy(copy, low.data, low.len);
        reader->from.len = 0;
        const meshsync_status status =
            msy_archive_seek(rewind->pathlog.txn, MSY_NAME_ROW_TAG_ITEM, descending ? high : low,
                             descending, &reader->to);
        if (status != MESHSYNC_OK && status != MESHSYNC_E_END) {
            return status;
        }
        const bool before = descending && status == MESHSYNC_OK &&
                            msy_bytes_compare(read_bytes(&reader->to), low) < 0;
        reader->to.len = status == MESHSYNC_OK && !before ? reader->to.len : 0;
        reader->from.len = descending ? 0 : low.len;
        memcpy(reader->from.bytes, copy, low.len);
    }
    *key = read_bytes(&reader->to);
    return key->len > 0 && (high.len == 0 || msy_bytes_compare(*key, high) < 0) ? MESHSYNC_OK
                                                                                : MESHSYNC_E_END;
}

/* ---- Leaves ---- */

/* Fills in the payload of an entry from the log. Leaves it NULL if the value has been erased. */
static meshsync_status read_stored(struct msy_rewind *rewind, const struct msy_archive_row *row,
                                   const struct msy_item *item, struct msy_leaf_entry *entry)
{
    struct msy_pathlog *pathlog = &rewind->pathlog;
    struct msy_pathlog_change *change = NULL;
    const struct msy_pathlog_op *op = NULL;
    struct msy_pathlog_decoded decoded;
    meshsync_bytes name;
    meshsync_status status = msy_control_name(pathlog->txn, pathlog->space, row->collection, &name);
    if (status == MESHSYNC_OK) {
        status = msy_item_locate(pathlog, name, row->path, item, &change, &op);
    }
    if (status == MESHSYNC_OK && !op->redacted) {
        msy_pathlog_read(change, op, &decoded);
        entry->payload = decoded.payload;
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
}

static meshsync_status read_item(struct msy_rewind *rewind, const struct msy_archive_row *row,
                                 struct msy_leaf *leaf)
{
    struct msy_item item;
    meshsync_status status = msy_archive_row_item(row, &item);
    if (status != MESHSYNC_OK || item.type == MSY_ITEM_EMPTY) {
        return status;
    }
    if (item.type == MSY_ITEM_COUNTER) {
        return msy_item_read_counter(&item, leaf);
    }
    struct msy_leaf_entry entry = {.lsn = item.lsn, .index = item.op.index, .kind = item.op.kind};
    memcpy(entry.op_hash, item.id, sizeof entry.op_hash);
    if (item.type == MSY_ITEM_STORED) {
        status = read_stored(rewind, row, &item, &entry);
    } else if (item.type == MSY_ITEM_OP) {
        entry.payload = item.op.payload;
        status = msy_history_find(rewind->pathlog.txn, rewind->pathlog.space, &item.tip.actor,
                                  item.tip.seq, item.tip.hash, &entry.lsn);
        const bool gone = status == MESHSYNC_E_FORGOTTEN || status == MESHSYNC_E_NOT_FOUND;
        entry.lsn = gone ? 0 : entry.lsn;
        status = gone ? MESHSYNC_OK : status;
    }
    entry.payload_len = (uint32_t)entry.payload.len;
    rewind->pinned->erased = rewind->pinned->erased || entry.payload.data == NULL;
    return status == MESHSYNC_OK && entry.payload.data != NULL ? msy_leaf_add(leaf, &entry)
                                                               : status;
}

/* Replaces the leaf with the tag's items at its path. Sets *listed if there are any. */
static meshsync_status tag_read_rows(struct msy_rewind *rewind, meshsync_bytes key,
                                     struct msy_leaf *leaf, bool *listed)
{
    struct msy_archive_key prefix;
    msy_archive_at(&prefix, MSY_NAME_ROW_TAG_ITEM, key, NULL);
    struct msy_store_each each = {
        .txn = rewind->pathlog.txn, .table = MSY_TABLE_NAMES, .prefix = read_bytes(&prefix)};
    while (msy_store_each(&each)) {
        struct msy_archive_row row;
        each.status = msy_archive_row_read(each.key, each.value, &row);
        if (each.status == MESHSYNC_OK && msy_archive_row_has(&row, rewind->pinned->number)) {
            if (!*listed) {
                msy_leaf_reset(leaf);
            }
            *listed = true;
            each.status = read_item(rewind, &row, leaf);
        }
    }
    return each.status;
}

static meshsync_status read_leaf(struct msy_rewind *rewind, meshsync_bytes key,
                                 struct msy_leaf *leaf)
{
    const uint64_t bound = rewind->pinned->bound;
    uint8_t copy[MSY_KEY_BYTES_MAX]; /* `key` may be a result of msy_tag_read_seek(). */
    meshsync_bytes next;
    bool listed = false;
    key.data = (const uint8_t *)memcpy(copy, key.data, key.len);
    rewind->pinned->erased = false;
    meshsync_status status = msy_tag_read_seek(rewind, key, msy_bytes(NULL, 0), false, &next);
    if (status == MESHSYNC_OK && msy_bytes_equal(next, key)) {
        status = tag_read_rows(rewind, key, leaf, &listed);
    }
    if (!listed) { /* The archive has all counters of the tag. */
        uint32_t count = leaf->entries_count;
        while (count > 0 && leaf->entries[count - 1].lsn > bound) {
            count -= 1;
        }
        msy_leaf_reset(leaf);
        leaf->entries_count = count;
    }
    leaf->last_lsn = leaf->entries_count > 0 ? leaf->entries[leaf->entries_count - 1].lsn : 0;
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* ---- Opening ---- */

meshsync_status msy_cut_open_history(const struct msy_cut *cut, struct msy_rewind *rewind)
{
    msy_cut_apply(cut, rewind);
    const meshsync_status status =
        cut->lists_excluded ? msy_tag_excluded_flips(cut, rewind) : MESHSYNC_OK;
    return status == MESHSYNC_OK && cut->proven == 0 && rewind->flipped_count > 0 &&
                   rewind->flipped[0] < rewind->watermark
               ? MESHSYNC_E_FORGOTTEN
               : status;
}

meshsync_status msy_cut_open(const struct msy_cut *cut, struct msy_rewind *rewind)
{
    struct msy_pathlog *pathlog = &rewind->pathlog;
    struct msy_pinned_tag entry = {.state = MSY_PIN_FREE};
    const meshsync_status status =
        cut->tagged ? msy_tag_table_lookup(pathlog->txn, pathlog->space, cut->tag, &entry)
                    : MESHSYNC_OK;
    if (status != MESHSYNC_OK || entry.state != MSY_PIN_HELD) {
        return status == MESHSYNC_OK ? msy_cut_open_history(cut, rewind) : status;
    }
    rewind->pinned = (struct msy_tag_reader *)msy_new(pathlog->alloc, sizeof *rewind->pinned);
    if (rewind->pinned == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    rewind->pinned->number = entry.number;
    rewind->pinned->bound = entry.bound;
    rewind->read_pinned = read_leaf;
    rewind->tag = cut->lists_excluded ? cut : NULL;
    return MESHSYNC_OK;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Walks the paths of a data version, and lists the items at each. */
#include "state/tag_source.h"

#include <stdlib.h>

#include "base/dynamic_array.h"
#include "leaf/control.h"
#include "leaf/path_writers_build.h"
#include "state/rewind_scan.h"
#include "state/tag_excluded.h"
#include "state/tag_paths.h"
#include "state/tag_slices.h"

enum { CURSOR_STATE = 0, CURSOR_ARCHIVE, CURSOR_STAGED, CURSOR_COUNT };

/* A source, with the state that lets it pause. */
struct source_slices {
    struct msy_tag_source source; /* Must be the first member. */
    struct msy_rewind_scan scan;
    struct msy_flip_position flips;
    struct msy_writers_build index;
    struct msy_tag_paths *paths;
    bool repeats;
};

static struct source_slices *source_slices(struct msy_tag_source *source)
{
    return (struct source_slices *)source;
}

static meshsync_bytes source_bytes(const struct msy_archive_key *key)
{
    return msy_bytes(key->bytes, key->len);
}

static meshsync_bytes source_path(const struct msy_archive_key *key)
{
    return msy_bytes(key->bytes + MSY_STATE_PREFIX_BYTES, key->len - MSY_STATE_PREFIX_BYTES);
}

meshsync_status msy_source_open(struct msy_alloc *alloc, struct msy_store_txn *txn, uint32_t space,
                                struct msy_tag_source **out)
{
    struct msy_tag_source *source =
        (struct msy_tag_source *)msy_new(alloc, sizeof(struct source_slices));
    *out = source;
    if (source == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    source_slices(source)->scan.left = UINT64_MAX;
    msy_vector_init(&source->tips, alloc);
    msy_leaf_init(&source->leaf, alloc);
    msy_change_init(&source->parsed, alloc);
    msy_buf_init(&source->counter, alloc, MSY_ITEM_BYTES_MAX);
    msy_buf_init(&source->op, alloc, MSY_ITEM_BYTES_MAX);
    const meshsync_status status = msy_rewind_init(&source->rewind, alloc, txn, space);
    return status == MESHSYNC_OK ? msy_store_iter_open(txn, MSY_TABLE_STATE, &source->iter)
                                 : status;
}

void msy_source_close(struct msy_tag_source *source)
{
    if (source == NULL) {
        return;
    }
    struct msy_alloc *alloc = source->leaf.alloc;
    msy_store_iter_close(source->iter);
    msy_rewind_fini(&source->rewind);
    msy_vector_fini(&source->tips);
    msy_leaf_fini(&source->leaf);
    msy_change_fini(&source->parsed);
    msy_buf_fini(&source->counter);
    msy_buf_fini(&source->op);
    msy_free(alloc, source->items, source->items_cap * sizeof *source->items);
    msy_free(alloc, source, sizeof(struct source_slices));
}

void msy_source_use_pin(struct msy_tag_source *source, const struct msy_pinned_tag *entry)
{
    source->pinned = true;
    source->number = entry->number;
    source->bound = entry->bound;
}

meshsync_status msy_source_use_history(struct msy_tag_source *source, const struct msy_cut *cut)
{
    const struct msy_pathlog *log = &source->rewind.pathlog;
    const meshsync_status status =
        msy_cut_in_log(cut, log->txn, log->space, MSY_WATERMARKS_HIGHEST);
    return status == MESHSYNC_OK ? msy_source_use_history_some(source, cut) : status;
}

void msy_source_use_paths(struct msy_tag_source *source, struct msy_tag_paths *paths)
{
    msy_paths_enter(paths);
    source_slices(source)->paths = paths->all ? NULL : paths;
}

const struct msy_tag_paths *msy_source_paths(struct msy_tag_source *source)
{
    return source_slices(source)->paths;
}

/* ---- Slices ---- */

meshsync_status msy_source_use_history_some(struct msy_tag_source *source,
                                            const struct msy_cut *cut)
{
    struct source_slices *slices = source_slices(source);
    struct msy_rewind *rewind = &source->rewind;
    if (source->cut != NULL) {
        return MESHSYNC_OK;
    }
    const meshsync_status status =
        cut->lists_excluded
            ? msy_tag_excluded_flips_some(cut, rewind, &slices->flips, &slices->scan.left)
            : MESHSYNC_OK;
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (cut->proven == 0 && rewind->flipped_count > 0 && rewind->flipped[0] < rewind->watermark) {
        return MESHSYNC_E_FORGOTTEN;
    }
    source->cut = cut;
    source->bound = UINT64_MAX;
    rewind->redacted_too = true;
    msy_cut_apply(cut, rewind);
    return MESHSYNC_OK;
}

void msy_source_suspend(struct msy_tag_source *source)
{
    msy_store_iter_close(source->iter);
    source->iter = NULL;
    source->entered = false;
    msy_vector_reset(&source->tips);
    msy_pathlog_reset(&source->rewind.pathlog);
    msy_rewind_suspend(&source->rewind, &source->leaf, &source_slices(source)->scan);
}

meshsync_status msy_source_resume(struct msy_tag_source *source, struct msy_store_txn *txn,
                                  uint32_t budget, bool repeats)
{
    source_slices(source)->scan.left = budget;
    source_slices(source)->repeats = repeats;
    source->rewind.pathlog.txn = txn;
    msy_writers_defer(&source->rewind.writers);
    return source->iter == NULL ? msy_store_iter_open(txn, MSY_TABLE_STATE, &source->iter)
                                : MESHSYNC_OK;
}

/* ---- The tag's cut ---- */

meshsync_status msy_source_use_tag(struct msy_tag_source *source, const struct msy_tag *tag)
{
    const struct msy_pathlog *log = &source->rewind.pathlog;
    struct msy_decision_list left = tag->tips;
    struct msy_tip tip;
    meshsync_status status = MESHSYNC_OK;
    source->excluded = tag->excluded;
    while (status == MESHSYNC_OK && msy_decision_next_tip(&left, &tip)) {
        status = msy_history_resolve_tip(log->txn, log->space, &tip);
        status = status == MESHSYNC_OK ? msy_vector_raise(&source->tips, &tip) : status;
    }
    return status;
}

static meshsync_status source_inside(const struct msy_tag_source *source, const struct msy_tip *tip,
                                     bool *inside)
{
    const struct msy_pathlog *log = &source->rewind.pathlog;
    struct msy_tip chain = *tip;
    bool listed = false;
    *inside = false;
    meshsync_status status =
        msy_tag_excluded_has(log->txn, log->space, source->excluded, tip, &listed);
    status = status == MESHSYNC_OK ? msy_history_resolve_tip(log->txn, log->space, &chain) : status;
    return status == MESHSYNC_OK && !listed
               ? msy_history_covers(log->txn, log->space, &source->tips, &chain.actor, chain.seq,
                                    inside)
               : status;
}

meshsync_status msy_source_change(struct msy_tag_source *source, uint64_t lsn, bool decide,
                                  const struct msy_source_change **out)
{
    const struct msy_pathlog *log = &source->rewind.pathlog;
    struct msy_source_change *change = &source->changes[lsn % MSY_SOURCE_CHANGES_CACHED];
    struct msy_change_header *header = &source->parsed.header;
    meshsync_status status = MESHSYNC_OK;
    *out = change;
    if (change->lsn != lsn) {
        struct msy_record record;
        status = msy_control_record_at(log->txn, log->space, lsn, &record, header);
        status = status == MESHSYNC_OK ? msy_control_header(&record, header) : status;
        if (status != MESHSYNC_OK) {
            return status;
        }
        *change = (struct msy_source_change){.lsn = lsn,
                                             .tip = {.actor = header->actor, .seq = header->seq}};
        memcpy(change->tip.hash, record.hash, sizeof change->tip.hash);
    }
    if (decide && !change->known) {
        status = source_inside(source, &change->tip, &change->inside);
        change->known = status == MESHSYNC_OK;
    }
    return status;
}

meshsync_status msy_source_keep_inside(struct msy_tag_source *source)
{
    meshsync_status status = MESHSYNC_OK;
    uint32_t kept = 0;
    for (uint32_t i = 0; i < source->items_count && status == MESHSYNC_OK; i++) {
        const struct msy_item *item = &source->items[i];
        const struct msy_source_change *change = NULL;
        bool inside = true;
        if (item->type == MSY_ITEM_STORED) {
            status = msy_source_change(source, item->lsn, true, &change);
            inside = change->inside;
        } else if (item->type != MSY_ITEM_COUNTER) {
            status = source_inside(source, &item->tip, &inside);
        }
        source->items[kept] = *item;
        kept += inside ? 1 : 0;
    }
    source->items_count = kept;
    return status;
}

/* ---- Paths ---- */

meshsync_status msy_position_next_collection(struct msy_store_txn *txn, uint32_t space,
                                             struct msy_tag_position *position, uint32_t *number)
{
    uint8_t from[6 + MESHSYNC_NAME_BYTES_MAX] = {0};
    struct msy_store_each row = {.txn = txn, .table = MSY_TABLE_NAMES, .prefix = {from, 5}};
    row.from = msy_key_collection(from, space, msy_key_name(position->collection));
    row.from.len += position->begun ? 1 : 0;
    *number = 0;
    while (msy_store_each(&row)) {
        row.status = MESHSYNC_E_STORE_CORRUPT;
        if (row.value.len == 4 && row.key.len <= 5 + MESHSYNC_NAME_BYTES_MAX) {
            *position = (struct msy_tag_position){.begun = true};
            memcpy(position->collection, row.key.data + 5, row.key.len - 5);
            *number = msy_get_be32(row.value.data);
            row.status = MESHSYNC_E_END;
        }
    }
    return row.status == MESHSYNC_OK && *number == 0 ? MESHSYNC_E_END : row.status;
}

/* Sets source->key to the position. */
static meshsync_status source_enter(struct msy_tag_source *source,
                                    const struct msy_tag_position *position)
{
    const struct msy_pathlog *log = &source->rewind.pathlog;
    meshsync_status status = MESHSYNC_OK;
    if (!source->entered) {
        source->collection = 0; /* No collection has this number. */
        status = msy_control_number(log->txn, log->space, msy_key_name(position->collection),
                                    &source->collection);
        source->entered = status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND;
        for (int i = 0; i < CURSOR_COUNT; i++) {
            source->cursors[i].valid = false;
        }
    }
    source->key.len = msy_key_state(source->key.bytes, log->space, source->collection,
                                    msy_bytes(position->path, position->path_len))
                          .len;
    return source->entered ? MESHSYNC_OK : status;
}

/* Moves a cursor to the first path after source->key, unless it is there already. */
static meshsync_status source_advance(struct msy_tag_source *source, int which)
{
    struct msy_source_cursor *cursor = &source->cursors[which];
    struct msy_archive_key *key = &cursor->key;
    const meshsync_bytes after = {source->key.bytes, source->key.len + 1};
    meshsync_bytes found = {NULL, 0};
    meshsync_status status = MESHSYNC_E_END;
    source->key.bytes[source->key.len] = 0;
    if (cursor->valid && (key->len == 0 || msy_bytes_compare(source_bytes(key), after) >= 0)) {
        return MESHSYNC_OK;
    }
    if (which == CURSOR_STATE && source->bound > 0) {
        status = cursor->valid ? msy_store_next(source->iter, &found, &source->value)
                               : msy_store_seek(source->iter, after, &found, &source->value);
    } else if (which == CURSOR_ARCHIVE ? source->pinned
                                       : which == CURSOR_STAGED && source->staged) {
        status = msy_archive_seek(source->rewind.pathlog.txn,
                                  which == CURSOR_ARCHIVE ? MSY_NAME_ROW_TAG_ITEM
                                                          : MSY_NAME_ROW_TAG_STAGED,
                                  after, false, key);
        found = source_bytes(key);
    }
    const bool within = status == MESHSYNC_OK && found.len > MSY_STATE_PREFIX_BYTES &&
                        memcmp(found.data, after.data, MSY_STATE_PREFIX_BYTES) == 0;
    if (within && found.len > MSY_STATE_PREFIX_BYTES + MESHSYNC_PATH_BYTES_MAX) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    key->len = within ? found.len : 0;
    if (within) {
        memmove(key->bytes, found.data, found.len);
    }
    cursor->valid = status == MESHSYNC_OK || status == MESHSYNC_E_END;
    return cursor->valid ? MESHSYNC_OK : status;
}

/* Lowers *least, which is empty at first, to the source's next path in the current collection. */
static meshsync_status source_peek(struct msy_tag_source *source,
                                   const struct msy_tag_position *position, meshsync_bytes *least)
{
    meshsync_status status = source_enter(source, position);
    for (int i = 0; i < CURSOR_COUNT && status == MESHSYNC_OK; i++) {
        const struct msy_archive_key *key = &source->cursors[i].key;
        status = source_advance(source, i);
        if (status == MESHSYNC_OK && key->len > 0 &&
            (least->len == 0 || msy_bytes_compare(source_path(key), *least) < 0)) {
            *least = source_path(key);
        }
    }
    return status;
}

meshsync_status msy_source_next(struct msy_tag_source *source, struct msy_tag_source *other,
                                struct msy_tag_position *position)
{
    const struct msy_pathlog *log = &source->rewind.pathlog;
    meshsync_bytes least = {NULL, 0};
    meshsync_status status = MESHSYNC_OK;
    if (source_slices(other != NULL ? other : source)->repeats) {
        return MESHSYNC_OK;
    }
    if (source_slices(source)->paths != NULL) {
        source->entered = false;
        (other != NULL ? other : source)->entered = false;
        return msy_paths_next(source_slices(source)->paths, log->txn, position);
    }
    while (status == MESHSYNC_OK) {
        uint32_t number = 0;
        status = position->begun ? source_peek(source, position, &least) : MESHSYNC_OK;
        if (status == MESHSYNC_OK && position->begun && other != NULL) {
            status = source_peek(other, position, &least);
        }
        if (status != MESHSYNC_OK || least.len > 0) {
            break;
        }
        source->entered = false;
        (other != NULL ? other : source)->entered = false;
        status = msy_position_next_collection(log->txn, log->space, position, &number);
    }
    if (status == MESHSYNC_OK) {
        memcpy(position->path, least.data, least.len);
        position->path_len = least.len;
    }
    return status;
}

/* ---- Items ---- */

static meshsync_status source_add(struct msy_tag_source *source, const struct msy_item *item)
{
    if (!msy_array_grow(source->leaf.alloc, &source->items, &source->items_cap,
                        source->items_count + 1, sizeof *source->items)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    source->items[source->items_count++] = *item;
    return MESHSYNC_OK;
}

static bool source_may_have(const struct msy_tag_source *source, int which)
{
    const struct msy_source_cursor *cursor = &source->cursors[which];
    return !cursor->valid ||
           msy_bytes_equal(source_bytes(&cursor->key), source_bytes(&source->key));
}

/* Adds the items of the rows at the current path. Sets *listed if there are any such rows. */
static meshsync_status source_load_rows(struct msy_tag_source *source, int which, bool *listed)
{
    struct msy_archive_key prefix;
    if (!source_may_have(source, which)) {
        return MESHSYNC_OK;
    }
    msy_archive_at(&prefix,
                   which == CURSOR_STAGED ? MSY_NAME_ROW_TAG_STAGED : MSY_NAME_ROW_TAG_ITEM,
                   source_bytes(&source->key), NULL);
    struct msy_store_each each = {.txn = source->rewind.pathlog.txn,
                                  .table = MSY_TABLE_NAMES,
                                  .prefix = source_bytes(&prefix)};
    while (msy_store_each(&each)) {
        struct msy_archive_row row;
        struct msy_item item = {.type = MSY_ITEM_EMPTY};
        each.status = msy_archive_row_read(each.key, each.value, &row);
        if (each.status == MESHSYNC_OK &&
            (which == CURSOR_STAGED || msy_archive_row_has(&row, source->number))) {
            *listed = true;
            each.status = msy_archive_row_item(&row, &item);
        }
        if (each.status == MESHSYNC_OK && item.type != MSY_ITEM_EMPTY) {
            each.status = source_add(source, &item);
        }
    }
    return each.status;
}

static meshsync_status source_load_leaf(struct msy_tag_source *source)
{
    struct msy_store_txn *txn = source->rewind.pathlog.txn;
    const meshsync_bytes key = source_bytes(&source->key);
    meshsync_bytes value = source->value;
    meshsync_status status = MESHSYNC_OK;
    struct source_slices *slices = source_slices(source);
    slices->repeats = false;
    if (msy_writers_pending(&source->rewind.writers)) {
        /* The rewind gave up for lack of the index, and starts again once that is complete. */
        slices->scan.stage = MSY_SCAN_IDLE;
        slices->index.left = slices->scan.left;
        status = msy_writers_build_some(&source->rewind.writers, txn, source->rewind.pathlog.space,
                                        &slices->index);
        return status == MESHSYNC_OK ? MESHSYNC_E_BUSY : status;
    }
    if (slices->scan.stage != MSY_SCAN_IDLE) {
        return msy_rewind_some(&source->rewind, key, &source->leaf, &slices->scan);
    }
    msy_leaf_reset(&source->leaf);
    if (!source->cursors[CURSOR_STATE].valid || source->bound == 0) {
        status = msy_store_get(txn, MSY_TABLE_STATE, key, &value);
    } else if (!source_may_have(source, CURSOR_STATE)) {
        status = MESHSYNC_E_NOT_FOUND;
    }
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    status = msy_store_flag_leaf(txn, key, msy_leaf_read(&source->leaf, key, value));
    if (status == MESHSYNC_OK && source->cut != NULL) {
        msy_cut_enter(source->cut, key, &source->rewind);
        status = msy_rewind_some(&source->rewind, key, &source->leaf, &slices->scan);
    }
    return status;
}

meshsync_status msy_source_row(struct msy_tag_source *source,
                               const struct msy_tag_position *position, const struct msy_item *item,
                               struct msy_tag_row *row)
{
    *row = (struct msy_tag_row){msy_key_name(position->collection),
                                msy_bytes(position->path, position->path_len), *item};
    return item->type == MSY_ITEM_STORED
               ? msy_item_complete(&source->rewind.pathlog, &source->parsed, row, &source->op)
               : MESHSYNC_OK;
}

static int source_order(const void *a, const void *b)
{
    return memcmp(((const struct msy_item *)a)->id, ((const struct msy_item *)b)->id,
                  MSY_ITEM_ID_BYTES);
}

static meshsync_status source_add_leaf(struct msy_tag_source *source,
                                       const struct msy_tag_position *position)
{
    static const uint8_t unknown[MSY_ITEM_ID_BYTES];
    const struct msy_leaf *leaf = &source->leaf;
    struct msy_tag_row row;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < leaf->entries_count && status == MESHSYNC_OK; i++) {
        const struct msy_leaf_entry *entry = &leaf->entries[i];
        struct msy_item item = {.type = MSY_ITEM_STORED,
                                .lsn = entry->lsn,
                                .op = {.index = entry->index, .kind = entry->kind}};
        memcpy(item.id, entry->op_hash, sizeof item.id);
        if (memcmp(item.id, unknown, sizeof unknown) == 0) { /* The rewind has restored it. */
            status = msy_source_row(source, position, &item, &row);
            memcpy(item.id, row.item.id, sizeof item.id);
        }
        if (status == MESHSYNC_OK && entry->lsn <= source->bound) {
            status = source_add(source, &item);
        }
    }
    if (status == MESHSYNC_OK && (source->cut != NULL || source->has_counters) &&
        leaf->has_counter) {
        msy_buf_reset(&source->counter);
        status = msy_item_put_counter(leaf, &source->counter);
        if (status == MESHSYNC_OK && msy_item_parse(msy_buf_bytes(&source->counter), &row.item)) {
            msy_item_identify(&msy_hasher_default, row.item.bytes, row.item.bytes, &row.item);
            status = source_add(source, &row.item);
        }
    }
    if (source->items_count > 1) {
        qsort(source->items, source->items_count, sizeof *source->items, source_order);
    }
    return status;
}

meshsync_status msy_source_load(struct msy_tag_source *source,
                                const struct msy_tag_position *position)
{
    bool staged = false;
    bool pinned = false;
    source->items_count = 0;
    meshsync_status status = source_enter(source, position);
    status = status == MESHSYNC_OK ? source_load_leaf(source) : status;
    if (status == MESHSYNC_OK && source->staged) {
        status = source_load_rows(source, CURSOR_STAGED, &staged);
    }
    if (status != MESHSYNC_OK || staged) {
        return status;
    }
    status = source->pinned ? source_load_rows(source, CURSOR_ARCHIVE, &pinned) : MESHSYNC_OK;
    if (status == MESHSYNC_OK && !pinned) {
        status = source_add_leaf(source, position);
    }
    return status == MESHSYNC_OK && source->staged ? msy_source_keep_inside(source) : status;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the hooks through which every read of a key gets the merged row. */
#include "base/dynamic_array.h"
#include "base/path_encoding.h"
#include "state/merge_rules.h"
#include "table/merged_row.h"
#include "table/row_encoding.h"

struct msy_row_merger {
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    struct msy_catalog catalog;
    struct msy_merged_row row;
    uint8_t key[MESHSYNC_PATH_BYTES_MAX];
    /* For each sibling that a read lists, the stamp of its conflicting cells. The last is the
     * merged row itself. */
    uint32_t *listed;
    uint32_t listed_count;
    /* A value must last as long as its snapshot. Each distinct one is kept once. */
    struct msy_arena kept;
    struct msy_name_index kept_index;
    const uint8_t **kept_values;
    uint32_t kept_cap;
};

static void merger_close_table(struct msy_row_merger *merger)
{
    msy_merged_fini(&merger->row);
    msy_catalog_fini(&merger->catalog);
}

static void merger_open_table(struct msy_row_merger *merger, const struct msy_view *view)
{
    memcpy(merger->name, view->schema.name, sizeof merger->name);
    msy_catalog_init(&merger->catalog, view->alloc, merger->name);
    merger->catalog.naming = MESHSYNC_NAMING_CURRENT; /* To know the dropped columns. */
    msy_merged_init(&merger->row, &merger->catalog);
    merger->row.form = MSY_MERGED_STORED;
}

static void merger_free(struct msy_row_merger *merger)
{
    struct msy_alloc *alloc = merger->catalog.alloc;
    merger_close_table(merger);
    msy_arena_fini(&merger->kept);
    msy_name_index_fini(&merger->kept_index, alloc);
    msy_free(alloc, (void *)merger->kept_values, merger->kept_cap * sizeof *merger->kept_values);
    msy_free(alloc, merger, sizeof *merger);
}

static meshsync_status merger_prepare(struct msy_view *view)
{
    if (view->merger == NULL) {
        if ((view->merger = msy_new(view->alloc, sizeof *view->merger)) == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
        msy_arena_init(&view->merger->kept, view->alloc);
        merger_open_table(view->merger, view);
    } else if (strcmp(view->merger->name, view->schema.name) != 0) {
        merger_close_table(view->merger);
        merger_open_table(view->merger, view);
    }
    return msy_catalog_refresh(&view->merger->catalog, (struct msy_table_view){view, NULL}, NULL);
}

static meshsync_status merger_keep(struct msy_row_merger *merger, meshsync_bytes *bytes)
{
    struct msy_alloc *alloc = merger->catalog.alloc;
    const uint32_t count = merger->kept_index.count;
    const uint32_t at = msy_name_index_find(&merger->kept_index, *bytes);
    bytes->data = at != MSY_NAME_ABSENT ? merger->kept_values[at]
                                        : (const uint8_t *)msy_arena_text(&merger->kept, *bytes);
    if (at != MSY_NAME_ABSENT) {
        return MESHSYNC_OK;
    }
    if (bytes->data == NULL || !msy_array_grow(alloc, (void *)&merger->kept_values,
                                               &merger->kept_cap, count + 1, sizeof bytes->data)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    merger->kept_values[count] = bytes->data;
    return msy_name_index_add(&merger->kept_index, alloc, *bytes, count);
}

/* Marks the latest stamp of each hidden value of a column. Returns true if there is any. */
static bool merger_mark_hidden(struct msy_merged_row *row, const struct msy_merged_column *column,
                               uint32_t *marks)
{
    bool any = false;
    for (uint32_t i = 0; i + 1 < column->count; i++) {
        bool repeated = false;
        for (uint32_t k = column->count - 1; k > i && !repeated && i >= column->doubts; k--) {
            repeated = msy_merged_same(row, &column->versions[i].cell, &column->versions[k].cell);
        }
        marks[column->versions[i].stamp] |= !repeated;
        any = any || !repeated;
    }
    return any;
}

static meshsync_status merger_list(struct msy_row_merger *merger)
{
    struct msy_merged_row *row = &merger->row;
    uint32_t *listed = msy_arena_take(&row->arena, (row->stamps_count + 1) * sizeof *listed);
    uint32_t winner = 0;
    if (listed == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    memset(listed, 0, row->stamps_count * sizeof *listed);
    for (uint32_t i = MSY_COLUMN_FIRST; i < row->columns_count; i++) {
        const struct msy_merged_column *column = &row->columns[i];
        const bool dropped =
            merger->catalog.translates && msy_names_current(&merger->catalog, column->name) == NULL;
        if (!dropped && merger_mark_hidden(row, column, listed)) {
            const uint32_t stamp = msy_merged_visible(column)->stamp;
            winner = stamp > winner ? stamp : winner;
        }
    }
    merger->listed = listed;
    merger->listed_count = 0;
    for (uint32_t i = 0; i < row->stamps_count; i++) {
        if (listed[i] != 0) {
            listed[merger->listed_count++] = i;
        }
    }
    const struct msy_row_source *last = &row->sources[row->siblings_count - 1];
    winner = merger->listed_count > 0 ? winner : last->numbers[last->stamps.count - 1];
    listed[merger->listed_count++] = winner;
    return MESHSYNC_OK;
}

static meshsync_status merger_merge(struct msy_view *view, meshsync_value *value,
                                    uint64_t *expiry_ms, uint32_t *count)
{
    meshsync_bytes path =
        msy_bytes(view->key + MSY_STATE_PREFIX_BYTES, view->key_len - MSY_STATE_PREFIX_BYTES);
    meshsync_bytes key;
    meshsync_status status = merger_prepare(view);
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_row_merger *merger = view->merger;
    if (!msy_path_next(&path, merger->key, &key) || path.len > 0) {
        return MESHSYNC_E_TYPE;
    }
    status = msy_merged_read_sorted(&merger->row, (struct msy_table_view){view, NULL}, key);
    status = status == MESHSYNC_OK ? merger_list(merger) : status;
    *count = merger->listed_count;
    for (uint32_t i = 0; i < merger->row.columns_count && status == MESHSYNC_OK; i++) {
        view->reverted = view->reverted || merger->row.columns[i].stored != NULL;
    }
    if (status != MESHSYNC_OK || (view->siblings_count == 1 && !view->reverted)) {
        return status;
    }
    *expiry_ms = msy_merged_expiry(&merger->row, expiry_ms) ? *expiry_ms : 0;
    status = msy_merged_value(&merger->row, MSY_NAME_ABSENT, value);
    return status == MESHSYNC_OK && !view->fleeting ? merger_keep(merger, &value->bytes)
           : status == MESHSYNC_E_LIMIT             ? MESHSYNC_E_TYPE
                                                    : status;
}

static meshsync_status merger_sibling(struct msy_view *view, uint32_t index,
                                      meshsync_sibling *sibling)
{
    struct msy_row_merger *merger = view->merger;
    struct msy_merged_row *row = &merger->row;
    const uint32_t number = merger->listed[index];
    const struct msy_stamp *stamp = &row->stamps[number];
    *sibling = (meshsync_sibling){.hlc = stamp->time, .seq = stamp->seq};
    memcpy(sibling->actor, stamp->actor.id, sizeof sibling->actor);
    for (uint32_t i = 0; i < row->siblings_count; i++) { /* The sibling that holds the values. */
        for (uint32_t k = 0; k < row->sources[i].stamps.count; k++) {
            sibling->lsn =
                row->sources[i].numbers[k] == number ? row->sources[i].lsn : sibling->lsn;
        }
    }
    const meshsync_status status = msy_merged_value(
        row, index + 1 < merger->listed_count ? number : MSY_NAME_ABSENT, &sibling->value);
    return status == MESHSYNC_OK ? merger_keep(merger, &sibling->value.bytes) : status;
}

static meshsync_status merger_has_excluded(struct msy_view *view, meshsync_bytes payload, bool *has)
{
    const meshsync_status status = merger_prepare(view);
    return status == MESHSYNC_OK
               ? msy_merged_has_excluded(&view->merger->row, (struct msy_table_view){view, NULL},
                                         payload, has)
               : status;
}

/* ---- Expiry ---- */

static bool merger_is_insert(const struct msy_merged_row *row, uint32_t stamp)
{
    const struct msy_merged_column *others = &row->columns[MSY_COLUMN_OTHERS];
    bool is = false;
    for (uint32_t i = 0; i < others->count && !is; i++) {
        is = others->versions[i].stamp == stamp;
    }
    return is;
}

/* An insert after a delete also drops the earlier time, but it renews nothing. */
static bool merger_is_renewed(const struct msy_merged_row *row, uint64_t now_ms)
{
    const struct msy_merged_column *expiry = &row->columns[MSY_COLUMN_EXPIRY];
    const int64_t own_ms = row->sources[0].expiry.integer;
    bool lasts = false, replaced = expiry->stored != NULL;
    for (uint32_t i = 0; i < expiry->count; i++) {
        const int64_t due_ms = expiry->versions[i].cell.integer;
        if (due_ms == own_ms) {
            return false;
        }
        lasts = lasts || due_ms == 0 || (uint64_t)due_ms > now_ms;
        replaced = replaced || !merger_is_insert(row, expiry->versions[i].stamp);
    }
    return lasts && replaced;
}

/* Merges entry `index` of a leaf, as the first sibling, with the other edits of its row. */
static meshsync_status merger_read_edits(struct msy_view *view, meshsync_bytes key,
                                         const struct msy_leaf *leaf, uint32_t index)
{
    struct msy_merged_row *row = &view->merger->row;
    struct msy_row_sibling *siblings =
        msy_arena_take(&view->merger->kept, leaf->entries_count * sizeof *siblings);
    struct msy_stamps stamps[2];
    uint32_t count = 0;
    meshsync_status status = siblings != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    row->at = (struct msy_table_view){view, NULL};
    for (uint32_t i = 0; i < leaf->entries_count && status == MESHSYNC_OK; i++) {
        const struct msy_leaf_entry *entry = &leaf->entries[(index + i) % leaf->entries_count];
        if (entry->kind != MSY_OP_VALUE || (i > 0 && view->schema.view != MESHSYNC_VIEW_LWW)) {
            continue;
        }
        status = msy_row_sibling_of(view->txn, entry, &siblings[count]);
        if (status == MESHSYNC_OK) {
            status = msy_merged_peek(row, siblings[count].payload, &stamps[i > 0]);
        }
        count +=
            status == MESHSYNC_OK && (i == 0 || msy_stamps_share(&stamps[1], &stamps[0], true));
    }
    return status == MESHSYNC_OK ? msy_merged_read(row, row->at, key, siblings, count) : status;
}

static meshsync_status merger_read_leaf(struct msy_view *view, meshsync_bytes key,
                                        const struct msy_leaf *leaf, uint32_t index)
{
    meshsync_bytes path =
        msy_bytes(key.data + MSY_STATE_PREFIX_BYTES, key.len - MSY_STATE_PREFIX_BYTES);
    meshsync_bytes name;
    meshsync_status status =
        msy_control_name(view->txn, view->space, msy_get_be32(key.data + 4), &name);
    status = status == MESHSYNC_OK ? msy_view_schema(view, name, NULL) : status;
    status = status == MESHSYNC_OK ? merger_prepare(view) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    return msy_path_next(&path, view->merger->key, &name) && path.len == 0
               ? merger_read_edits(view, name, leaf, index)
               : MESHSYNC_E_TYPE;
}

/* The writer thread asks too, and has no view. */
static meshsync_status merger_outlasts(struct msy_store_txn *txn, meshsync_bytes key,
                                       const struct msy_leaf *leaf, uint32_t index, uint64_t now_ms,
                                       bool *outlasts)
{
    const struct msy_merge_port port = {.rows = &msy_row_hooks};
    struct msy_view *view = msy_new(leaf->alloc, sizeof *view);
    if (view == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    meshsync_status status =
        msy_view_init(view, leaf->alloc, txn, NULL, msy_get_be32(key.data), &port);
    status = status == MESHSYNC_OK ? merger_read_leaf(view, key, leaf, index) : status;
    *outlasts = status == MESHSYNC_OK && merger_is_renewed(&view->merger->row, now_ms);
    msy_view_fini(view);
    msy_free(leaf->alloc, view, sizeof *view);
    return status == MESHSYNC_E_TYPE || status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static bool merger_is_row(const meshsync_value *value)
{
    uint8_t id[MSY_LAYOUT_ID_BYTES];
    meshsync_bytes body;
    return msy_row_open(value, id, &body) || msy_object_is(value);
}

const struct msy_row_hooks msy_row_hooks = {merger_merge,    merger_sibling, merger_has_excluded,
                                            merger_outlasts, merger_is_row,  merger_free};

/* SPDX-License-Identifier: Apache-2.0 */
/* Merges the siblings of a row by cell. */
#include "table/merged_row.h"

#include <stdlib.h>

#include "base/dynamic_array.h"
#include "state/excluded_rows.h"
#include "state/merge_rules.h"
#include "table/cell_convert.h"
#include "table/retype.h"
#include "table/row_encoding.h"

void msy_merged_init(struct msy_merged_row *row, struct msy_catalog *catalog)
{
    *row = (struct msy_merged_row){.catalog = catalog};
    msy_arena_init(&row->arena, catalog->alloc);
    msy_pathlog_init(&row->earlier.log, catalog->alloc, NULL, 0);
    msy_buf_init(&row->encoded, catalog->alloc, 2 * (size_t)MESHSYNC_VALUE_BYTES_MAX);
    msy_buf_init(&row->scratch, catalog->alloc, 2 * (size_t)MESHSYNC_VALUE_BYTES_MAX);
}

static void merged_clear(struct msy_merged_row *row)
{
    for (; row->sources_count > 0; row->sources_count--) {
        msy_row_reader_fini(&row->sources[row->sources_count - 1].reader);
    }
    msy_name_index_fini(&row->index, row->catalog->alloc);
    msy_arena_reset(&row->arena);
    msy_name_index_fini(&row->earlier.index, row->catalog->alloc);
    row->columns_count = row->stamps_count = row->earlier.count = 0;
    row->earlier.lost = false;
    row->floor = 0;
}

void msy_merged_fini(struct msy_merged_row *row)
{
    merged_clear(row);
    msy_free(row->catalog->alloc, row->columns, row->columns_cap * sizeof *row->columns);
    msy_free(row->catalog->alloc, row->earlier.writes,
             row->earlier.cap * sizeof *row->earlier.writes);
    msy_pathlog_fini(&row->earlier.log);
    msy_layout_free(row->made);
    msy_arena_fini(&row->arena);
    msy_buf_fini(&row->encoded);
    msy_buf_fini(&row->scratch);
}

/* ---- Decoding the siblings ---- */

meshsync_status msy_row_sibling_of(struct msy_store_txn *txn, const struct msy_leaf_entry *entry,
                                   struct msy_row_sibling *sibling)
{
    struct msy_sibling_order order = {.hlc = 0};
    meshsync_status status = msy_control_payload(txn, entry, &sibling->payload);
    if (status == MESHSYNC_OK && entry->lsn != UINT64_MAX) {
        status = msy_control_order(txn, entry, &order);
    }
    sibling->lsn = entry->lsn;
    sibling->returns = false;
    sibling->op = (struct msy_stamp){order.hlc, order.actor, order.seq, order.index, 0};
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
}

static int merged_stamp_order(const void *a, const void *b)
{
    return msy_stamp_compare(a, b);
}

/* Fills row->stamps, and numbers the entries of each source. */
static meshsync_status merged_list_stamps(struct msy_merged_row *row)
{
    size_t total = 1 + (row->earlier.count > 0);
    for (uint32_t i = 0; i < row->sources_count; i++) {
        total += row->sources[i].stamps.count;
    }
    struct msy_stamp *all = row->stamps = msy_arena_take(&row->arena, total * sizeof *all);
    uint32_t *numbers = msy_arena_take(&row->arena, total * sizeof *numbers);
    if (all == NULL || numbers == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    *all++ = (struct msy_stamp){.time = UINT64_MAX};
    if (row->earlier.count > 0) {
        *all++ = MSY_STAMP_UNSET;
    }
    for (uint32_t i = 0; i < row->sources_count; i++) {
        for (uint32_t k = 0; k < row->sources[i].stamps.count; k++) {
            *all++ = row->sources[i].stamps.entries[k].stamp;
        }
    }
    all = row->stamps;
    qsort(all, total, sizeof *all, merged_stamp_order);
    for (size_t i = 0; i < total; i++) {
        if (i == 0 || msy_stamp_compare(&all[i], &all[row->stamps_count - 1]) != 0) {
            all[row->stamps_count++] = all[i];
        }
    }
    row->floor = row->stamps_count > 1 ? msy_stamp_floor(0, &all[row->stamps_count - 2]) : 0;
    for (uint32_t i = 0; i < row->sources_count; i++) {
        struct msy_row_source *source = &row->sources[i];
        source->numbers = numbers;
        for (uint32_t k = 0; k < source->stamps.count; k++) {
            (void)msy_array_find(all, row->stamps_count, sizeof *all,
                                 &source->stamps.entries[k].stamp, merged_stamp_order, numbers++);
        }
    }
    return MESHSYNC_OK;
}

/* A sibling has seen the stamps that it lists, and the changes that they imply. */
static meshsync_status merged_find_seen(struct msy_merged_row *row, struct msy_row_source *source)
{
    const size_t bytes = (row->stamps_count + 7) / 8;
    source->seen = msy_arena_take(&row->arena, bytes);
    if (source->seen == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    memset(source->seen, 0, bytes);
    for (uint32_t i = 0; i < row->stamps_count && row->sources_count > 1; i++) {
        bool implies = false;
        for (uint32_t k = 0; k < source->stamps.count && !implies; k++) {
            const meshsync_status status = msy_stamp_implies(
                row->at.view, &row->stamps[source->numbers[k]], &row->stamps[i], &implies);
            if (status != MESHSYNC_OK) {
                return status;
            }
        }
        if (implies) {
            msy_bitmap_set(source->seen, i);
        }
    }
    /* If it implies a sibling that still lives, its author wrote without reading that sibling: in
     * the same change, with an old context, or on a fork. Then only its own list is evidence. */
    for (const struct msy_row_source *other = row->sources;
         other < row->sources + row->siblings_count; other++) {
        if (other != source && !(other->returns && source->stamps.count > 1) &&
            msy_bitmap_has(source->seen, other->numbers[other->stamps.count - 1])) {
            memset(source->seen, 0, bytes);
        }
    }
    for (uint32_t k = 0; k < source->stamps.count; k++) {
        msy_bitmap_set(source->seen, source->numbers[k]);
    }
    return MESHSYNC_OK;
}

/* ---- Merging cells ---- */

/* Memory that serves each column in turn. */
struct merged_work {
    struct msy_cell_version *versions; /* Those of all sources, in their order. */
    uint32_t *holder; /* For each stamp, the last source that was found to have it in the cell. */
    uint32_t round;   /* Identifies a source and a cell in `holder`. */
    uint32_t sources; /* The number of sources to merge. */
};

/* Appends the versions that one source has in a column, and returns their new count. */
static uint32_t merged_gather(const struct msy_merged_row *row, struct msy_row_source *source,
                              uint32_t column, struct msy_cell_version *versions, uint32_t count)
{
    const struct msy_stamps *stamps = &source->stamps;
    meshsync_cell cell = column == MSY_COLUMN_EXPIRY ? source->expiry : (meshsync_cell){0};
    uint32_t position = stamps->columns + (column != MSY_COLUMN_EXPIRY);
    if (column >= MSY_COLUMN_FIRST && source->object.cells != NULL) {
        const uint32_t place = msy_object_find(&source->object, row->columns[column].name);
        cell = row->is_object && place != MSY_NAME_ABSENT ? source->object.cells[place] : cell;
        position = place < stamps->columns ? place : position;
    }
    if (column >= MSY_COLUMN_FIRST && !row->is_object) {
        const meshsync_bytes name = msy_key_name(row->columns[column].name);
        uint32_t place = MSY_NAME_ABSENT;
        (void)msy_row_place(&source->reader, name, false, &place); /* Its names are indexed. */
        cell = place != MSY_NAME_ABSENT ? source->reader.cells[place] : cell;
        place = stamps->columns > 0 && source->reader.layout != NULL
                    ? msy_layout_find(source->reader.layout, name)
                    : position;
        position = place != MSY_NAME_ABSENT ? place : position;
    }
    source->dropped = false;
    for (uint32_t k = 0, first = count; k < stamps->count; k++) {
        if (msy_bitmap_has(stamps->entries[k].cells, position)) {
            /* Beside another stamp, the unset one is only the mark of a dropped version. */
            if (count > first && msy_stamp_is_unset(&row->stamps[versions[first].stamp])) {
                source->dropped = true;
                count = first;
            }
            versions[count++] = (struct msy_cell_version){source->numbers[k], cell};
        }
    }
    for (uint32_t k = 0; k < stamps->hidden_count; k++) {
        if (stamps->hidden[k].position == position) {
            versions[count++] = (struct msy_cell_version){source->numbers[stamps->hidden[k].entry],
                                                          source->hidden[k]};
        }
    }
    return count;
}

static int merged_version_order(const void *item, const void *stamp)
{
    const uint32_t own = ((const struct msy_cell_version *)item)->stamp;
    return (own > *(const uint32_t *)stamp) - (own < *(const uint32_t *)stamp);
}

/* Drops the versions that a source has overwritten: it has seen them, lacks them, and has a later
 * one. The last condition keeps a future-dated value that outranks a later insert. */
static void merged_drop_overwritten(const struct msy_merged_row *row,
                                    struct msy_merged_column *column, struct merged_work *work)
{
    uint32_t next = 0;
    for (uint32_t i = 0; i < work->sources; i++) {
        const struct msy_row_source *source = &row->sources[i];
        uint32_t latest = 0;
        uint32_t kept = 0;
        work->round++;
        for (; next < source->versions_end; next++) {
            const uint32_t stamp = work->versions[next].stamp;
            work->holder[stamp] = work->round;
            latest = stamp > latest ? stamp : latest;
        }
        for (uint32_t k = 0; k < column->count; k++) {
            const uint32_t stamp = column->versions[k].stamp;
            if (stamp >= latest || work->holder[stamp] == work->round ||
                !msy_bitmap_has(source->seen, stamp)) {
                column->versions[kept++] = column->versions[k];
            }
        }
        column->count = kept;
    }
}

/* Gives a column each version that a source has in it. */
static meshsync_status merged_collect(struct msy_merged_row *row, uint32_t at,
                                      struct merged_work *work)
{
    struct msy_merged_column *column = &row->columns[at];
    uint32_t count = 0;
    for (uint32_t i = 0; i < work->sources; i++) {
        count = merged_gather(row, &row->sources[i], at, work->versions, count);
        row->sources[i].versions_end = count;
        column->dropped = column->dropped || row->sources[i].dropped;
    }
    column->count = 0;
    const size_t most = count < row->stamps_count ? count : row->stamps_count;
    column->versions = msy_arena_take(&row->arena, (most + 2) * sizeof *column->versions);
    if (column->versions == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (uint32_t i = 0; i < count; i++) {
        uint32_t place = 0;
        if (!msy_array_find(column->versions, column->count, sizeof *column->versions,
                            &work->versions[i].stamp, merged_version_order, &place)) {
            msy_array_open_gap(column->versions, column->count++, place, sizeof *column->versions);
        }
        column->versions[place] = work->versions[i];
    }
    return MESHSYNC_OK;
}

static void merged_drop_unset(const struct msy_merged_row *row, struct msy_merged_column *column)
{
    if (column->count > 1 && msy_stamp_is_unset(&row->stamps[column->versions[0].stamp])) {
        msy_merged_remove(column, 0);
    }
}

/* ---- Cells of excluded changes ---- */

static uint32_t merged_stamp_number(const struct msy_merged_row *row, const struct msy_stamp *stamp)
{
    uint32_t number = 0;
    return msy_array_find(row->stamps, row->stamps_count, sizeof *row->stamps, stamp,
                          merged_stamp_order, &number)
               ? number
               : MSY_NAME_ABSENT;
}

static bool merged_has_seen(const struct msy_row_source *source, uint32_t number)
{
    return number != MSY_NAME_ABSENT && msy_bitmap_has(source->seen, number);
}

/* Tells whether a source has built on a replaced row without the write that replaced it. It is not
 * enough to have seen that row, because its device may have deleted it and created another. */
static bool merged_stands_in(const struct msy_merged_row *row, const struct msy_row_source *source,
                             const struct msy_earlier_write *write)
{
    const uint32_t by = merged_stamp_number(row, &write->by);
    if (!merged_has_seen(source, merged_stamp_number(row, &write->sibling.op)) ||
        merged_has_seen(source, by)) {
        return false;
    }
    bool shares = false;
    for (uint32_t i = 0; i < source->stamps.count && !shares; i++) {
        shares = msy_stamp_compare(&source->stamps.entries[i].stamp, &write->sibling.op) == 0;
    }
    for (uint32_t i = 0; i < row->sources_count && !shares; i++) {
        shares = merged_has_seen(&row->sources[i], by) &&
                 msy_stamps_share(&row->sources[i].stamps, &source->stamps, false);
    }
    return shares;
}

/* Marks the excluded stamps. A replaced row that the log lacks is lost unless another stands in. */
static meshsync_status merged_find_excluded(struct msy_merged_row *row)
{
    const size_t bytes = (row->stamps_count + 7) / 8;
    if ((row->excluded = msy_arena_take(&row->arena, bytes)) == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    memset(row->excluded, 0, bytes);
    for (uint32_t i = 0; i < row->earlier.count; i++) {
        const struct msy_earlier_write *write = &row->earlier.writes[i];
        const uint32_t number = merged_stamp_number(row, &write->sibling.op);
        bool known = write->excluded || write->sibling.payload.len > 0;
        if (write->excluded && number != MSY_NAME_ABSENT) {
            msy_bitmap_set(row->excluded, number);
        }
        for (uint32_t k = 0; k < row->sources_count && !known; k++) {
            known = merged_stands_in(row, &row->sources[k], write);
        }
        row->earlier.lost = row->earlier.lost || !known;
    }
    return MESHSYNC_OK;
}

static bool merged_has_excluded(const struct msy_merged_row *row,
                                const struct msy_cell_version *versions, uint32_t count)
{
    bool has = false;
    for (uint32_t i = 0; i < count && !has; i++) {
        has = msy_bitmap_has(row->excluded, versions[i].stamp);
    }
    return has;
}

bool msy_merged_began_as_patch(const struct msy_merged_row *row)
{
    bool began = false;
    for (uint32_t i = 0; i < row->sources_count && !began; i++) {
        began = msy_stamp_is_unset(&row->sources[i].stamps.entries[0].stamp);
    }
    return began;
}

/* Tells whether the write `later` is sure to have seen `earlier`, without the row that it wrote.
 * Every write has seen the row's only insert, unless a patch has created the row too. */
static meshsync_status merged_follows(struct msy_merged_row *row, uint32_t later, uint32_t earlier,
                                      bool *follows)
{
    const struct msy_merged_column *others = &row->columns[MSY_COLUMN_OTHERS];
    *follows = later > earlier && others->count == 1 && others->versions[0].stamp == earlier &&
               !msy_merged_began_as_patch(row);
    return *follows || later <= earlier ? MESHSYNC_OK
                                        : msy_stamp_implies(row->at.view, &row->stamps[later],
                                                            &row->stamps[earlier], follows);
}

/* Removes the excluded versions, and those that a remaining one is sure to have overwritten. */
static meshsync_status merged_drop_excluded(struct msy_merged_row *row,
                                            struct msy_merged_column *column)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = column->count; i-- > 0 && status == MESHSYNC_OK;) {
        const uint32_t stamp = column->versions[i].stamp;
        bool drops = msy_bitmap_has(row->excluded, stamp);
        bool stored = false;
        for (uint32_t k = 0; k < column->stored_count; k++) {
            stored = stored || column->stored[k].stamp == stamp;
        }
        /* If no later version remains, only an excluded one can have dropped it. */
        drops = drops || (!stored && i + 1 < column->count && !msy_merged_may_restore(row, stamp));
        for (uint32_t k = i + 1; k < column->count && !drops && !stored && status == MESHSYNC_OK;
             k++) {
            status = merged_follows(row, column->versions[k].stamp, stamp, &drops);
        }
        if (drops) {
            msy_merged_remove(column, i);
        }
    }
    if (column->count == 0) {
        column->versions[column->count++] =
            (struct msy_cell_version){.stamp = merged_stamp_number(row, &MSY_STAMP_UNSET)};
    }
    return status;
}

/* An excluded write also hides the deleted values that a concurrent edit has kept. No replaced row
 * holds those, so they join the versions that a write keeps. `replaced` is scratch memory. */
static void merged_store_outlived(struct msy_merged_row *row, uint32_t at,
                                  struct msy_cell_version *replaced)
{
    struct msy_merged_column *column = &row->columns[at];
    uint32_t count = 0;
    for (uint32_t i = 0; i < row->earlier.count; i++) {
        if (row->earlier.writes[i].sibling.payload.len == 0) {
            return; /* A sibling may stand in for it. */
        }
    }
    for (uint32_t i = row->siblings_count; i < row->sources_count; i++) {
        count = merged_gather(row, &row->sources[i], at, replaced, count);
    }
    for (uint32_t i = 0; i < column->count; i++) {
        const uint32_t stamp = column->versions[i].stamp;
        bool known = msy_stamp_is_unset(&row->stamps[stamp]);
        uint32_t place = 0;
        for (uint32_t k = 0; k < count && !known; k++) {
            known = replaced[k].stamp == stamp;
        }
        if (!known && !msy_array_find(column->stored, column->stored_count, sizeof *column->stored,
                                      &stamp, merged_version_order, &place)) {
            msy_array_open_gap(column->stored, column->stored_count++, place,
                               sizeof *column->stored);
            column->stored[place] = column->versions[i];
        }
    }
}

/* Returns true if an excluded write may have been the first to set a cell of its row. What it made
 * a merge drop is then in no replaced row. `replaced` is scratch memory. */
static bool merged_was_unset(const struct msy_merged_row *row, uint32_t at,
                             struct msy_cell_version *replaced)
{
    bool set = false, unset = false;
    for (uint32_t i = row->siblings_count; i < row->sources_count; i++) {
        const uint32_t count = merged_gather(row, &row->sources[i], at, replaced, 0);
        set = set || !merged_has_excluded(row, replaced, count);
        unset = unset || (count > 0 && msy_stamp_is_unset(&row->stamps[replaced[0].stamp]));
    }
    return unset || !set;
}

/* Merges a cell again, with the replaced rows and without the versions of excluded changes. */
static meshsync_status merged_revert(struct msy_merged_row *row, uint32_t at,
                                     struct merged_work work)
{
    struct msy_merged_column *column = &row->columns[at];
    column->stored = column->versions;
    column->stored_count = column->count;
    work.sources = row->sources_count;
    meshsync_status status = merged_collect(row, at, &work);
    if (status != MESHSYNC_OK) {
        return status;
    }
    column->dropped = false;
    /* A source that holds an excluded version does not show which write has dropped another. */
    for (uint32_t i = 0, start = 0, kept = 0; i < work.sources; i++) {
        const uint32_t count = row->sources[i].versions_end - start;
        if (!merged_has_excluded(row, work.versions + start, count)) {
            memmove(work.versions + kept, work.versions + start, count * sizeof *work.versions);
            kept += count;
        } else {
            column->dropped = column->dropped || row->sources[i].dropped;
        }
        start += count;
        row->sources[i].versions_end = kept;
    }
    memset(work.holder, 0, row->stamps_count * sizeof *work.holder);
    merged_drop_overwritten(row, column, &work);
    memset(work.holder, 0, row->stamps_count * sizeof *work.holder);
    status = merged_drop_excluded(row, column);
    merged_drop_unset(row, column);
    merged_store_outlived(row, at, work.versions);
    const bool lost =
        row->earlier.lost || (column->dropped && merged_was_unset(row, at, work.versions));
    for (uint32_t i = 0; i < column->stored_count && lost && at >= MSY_COLUMN_FIRST; i++) {
        if (msy_bitmap_has(row->excluded, column->stored[i].stamp)) {
            msy_array_open_gap(column->versions, column->count++, column->doubts,
                               sizeof *column->versions);
            column->versions[column->doubts++] = column->stored[i];
        }
    }
    return status;
}

/* ---- Merging rows ---- */

static meshsync_status merged_cell(struct msy_merged_row *row, uint32_t at,
                                   struct merged_work *work)
{
    struct msy_merged_column *column = &row->columns[at];
    const meshsync_status status = merged_collect(row, at, work);
    if (status != MESHSYNC_OK) {
        return status;
    }
    merged_drop_unset(row, column);
    const uint32_t found = column->count;
    merged_drop_overwritten(row, column, work);
    if (row->earlier.count > 0 && merged_has_excluded(row, column->versions, column->count)) {
        return merged_revert(row, at, *work);
    }
    column->dropped = column->dropped || column->count < found;
    return MESHSYNC_OK;
}

/* Adds a column without versions, unless the row has it. */
static meshsync_status merged_list_column(struct msy_merged_row *row, const char *name,
                                          const meshsync_type *type)
{
    struct msy_alloc *alloc = row->catalog->alloc;
    if (!msy_array_grow(alloc, &row->columns, &row->columns_cap, row->columns_count + 1,
                        sizeof *row->columns)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    const meshsync_status status =
        name != NULL
            ? msy_name_index_add(&row->index, alloc, msy_key_name(name), row->columns_count)
            : MESHSYNC_OK;
    if (status == MESHSYNC_OK) {
        row->columns[row->columns_count++] =
            (struct msy_merged_column){.name = name, .type = *type};
    }
    return status == MESHSYNC_E_EXISTS ? MESHSYNC_OK : status;
}

static meshsync_status merged_list_columns(struct msy_merged_row *row,
                                           struct msy_row_source *source)
{
    struct msy_row_reader *reader = &source->reader;
    const struct msy_layout *layout = reader->layout;
    uint32_t unused = 0;
    /* No column has this name. Looking for it indexes the others, so that no later search fails. */
    meshsync_status status = msy_row_place(reader, msy_bytes("", 1), false, &unused);
    for (uint32_t i = 0; layout != NULL && i < layout->columns_count && status == MESHSYNC_OK;
         i++) {
        status = merged_list_column(row, layout->columns[i].name, &layout->columns[i].type);
    }
    for (uint32_t i = 0; layout == NULL && i < reader->count && status == MESHSYNC_OK; i++) {
        meshsync_cell *cell = &reader->cells[i];
        if (msy_cell_is_null(cell) ||
            (strcmp(cell->name, "key") == 0 && cell->type.kind == MESHSYNC_KIND_STR &&
             msy_bytes_equal(cell->bytes, reader->key))) {
            continue; /* An imported object may repeat its key. */
        }
        if (cell->type.kind == MESHSYNC_KIND_NULL) { /* A list without values fits any type. */
            meshsync_type type = cell->type;
            type.kind = MESHSYNC_KIND_STR;
            status = msy_cell_convert(cell, &type, &row->arena, cell, NULL);
        }
        status = status == MESHSYNC_OK ? merged_list_column(row, cell->name, &cell->type) : status;
    }
    return status;
}

/* In a row, this adds the members that are nil or removed, which may have stamps of their own. */
static meshsync_status merged_list_members(struct msy_merged_row *row,
                                           const struct msy_object *object)
{
    const meshsync_type type =
        msy_type_of(row->is_object ? MESHSYNC_KIND_BYTES : MESHSYNC_KIND_JSON);
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < object->count && status == MESHSYNC_OK; i++) {
        if (row->is_object || strcmp(object->cells[i].name, "key") != 0) { /* It is reserved. */
            status = merged_list_column(row, object->cells[i].name, &type);
        }
    }
    return status;
}

static meshsync_status merged_cells(struct msy_merged_row *row)
{
    const meshsync_type none = {.kind = MESHSYNC_KIND_NULL};
    size_t most = 0;
    meshsync_status status = merged_list_column(row, NULL, &none);
    status = status == MESHSYNC_OK ? merged_list_column(row, NULL, &none) : status;
    for (uint32_t i = 0; i < row->sources_count && status == MESHSYNC_OK; i++) {
        most += row->sources[i].stamps.count;
        status = row->is_object ? MESHSYNC_OK : merged_list_columns(row, &row->sources[i]);
        status = status == MESHSYNC_OK ? merged_find_seen(row, &row->sources[i]) : status;
    }
    for (uint32_t i = 0; i < row->sources_count && status == MESHSYNC_OK; i++) {
        status = merged_list_members(row, &row->sources[i].object);
    }
    if (status == MESHSYNC_OK && row->earlier.count > 0) {
        status = merged_find_excluded(row);
    }
    struct merged_work work = {
        .sources = row->siblings_count,
        .versions = msy_arena_take(&row->arena, (most + 1) * sizeof *work.versions),
        .holder = msy_arena_take(&row->arena, row->stamps_count * sizeof *work.holder)};
    if (work.versions == NULL || work.holder == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    memset(work.holder, 0, row->stamps_count * sizeof *work.holder);
    /* The other columns come first, because they name the row's inserts. */
    for (uint32_t i = 0; i < row->columns_count && status == MESHSYNC_OK; i++) {
        status = merged_cell(row, i < MSY_COLUMN_FIRST ? MSY_COLUMN_OTHERS - i : i, &work);
    }
    return status;
}

/* Adds the replaced rows to the sources. A value that is not a row has no cells to restore. */
static meshsync_status merged_decode_earlier(struct msy_merged_row *row, meshsync_bytes key)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < row->earlier.count && status == MESHSYNC_OK; i++) {
        const struct msy_earlier_write *write = &row->earlier.writes[i];
        struct msy_row_source *source = &row->sources[row->sources_count];
        if (write->excluded || write->sibling.payload.len == 0) {
            continue;
        }
        msy_row_reader_init(&source->reader, row->catalog);
        meshsync_value value;
        (void)msy_value_decode_timed(write->sibling.payload, &value);
        status = row->is_object && !msy_object_is(&value)
                     ? MESHSYNC_E_TYPE
                     : msy_merged_decode(row, source, key, &write->sibling);
        row->sources_count += status == MESHSYNC_OK;
        if (status != MESHSYNC_OK) {
            msy_row_reader_fini(&source->reader);
            row->earlier.lost = true;
        }
        status = status == MESHSYNC_E_TYPE ? MESHSYNC_OK : status;
    }
    return status;
}

meshsync_status msy_merged_has_excluded(struct msy_merged_row *row, struct msy_table_view at,
                                        meshsync_bytes payload, bool *has)
{
    struct msy_stamps stamps;
    uint32_t entry = 0;
    merged_clear(row);
    row->at = at;
    meshsync_status status = msy_merged_peek(row, payload, &stamps);
    status = status == MESHSYNC_OK ? msy_stamps_next_excluded(at.view, &stamps, &entry) : status;
    *has = status == MESHSYNC_OK;
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_merged_read(struct msy_merged_row *row, struct msy_table_view at,
                                meshsync_bytes key, const struct msy_row_sibling *siblings,
                                uint32_t count)
{
    merged_clear(row);
    row->at = at;
    row->siblings_count = count;
    meshsync_status status = msy_view_may_exclude(at.view)
                                 ? msy_merged_find_earlier(row, key, siblings, count)
                                 : MESHSYNC_OK;
    size_t most = count;
    for (uint32_t i = 0; i < row->earlier.count; i++) {
        most += !row->earlier.writes[i].excluded;
    }
    row->sources = msy_arena_take(&row->arena, most * sizeof *row->sources);
    status = row->sources != NULL ? status : MESHSYNC_E_NO_MEMORY;
    status = status == MESHSYNC_OK ? msy_merged_choose_form(row, siblings, count) : status;
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        struct msy_row_source *source = &row->sources[row->sources_count++];
        msy_row_reader_init(&source->reader, row->catalog);
        status = msy_merged_decode(row, source, key, &siblings[i]);
    }
    status = status == MESHSYNC_OK ? merged_decode_earlier(row, key) : status;
    status = status == MESHSYNC_OK ? merged_list_stamps(row) : status;
    return status == MESHSYNC_OK ? merged_cells(row) : status;
}

meshsync_status msy_merged_read_sorted(struct msy_merged_row *row, struct msy_table_view at,
                                       meshsync_bytes key)
{
    const struct msy_view *view = at.view;
    const uint32_t count = view->siblings_count;
    struct msy_row_sibling *siblings = msy_new_array(view->alloc, count, sizeof *siblings);
    meshsync_status status = siblings != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        const struct msy_sibling_order *order = &view->order[i];
        const struct msy_leaf_entry *entry = &view->leaf.entries[order->entry];
        siblings[i].lsn = entry->lsn;
        siblings[i].op = (struct msy_stamp){order->hlc, order->actor, order->seq, order->index, 0};
        status = msy_control_payload(view->txn, entry, &siblings[i].payload);
    }
    status = status == MESHSYNC_OK ? msy_merged_read(row, at, key, siblings, count) : status;
    msy_free(view->alloc, siblings, count * sizeof *siblings);
    return status;
}

meshsync_status msy_merged_read_entry(struct msy_merged_row *row, struct msy_table_view at,
                                      meshsync_bytes key)
{
    struct msy_view *view = at.view;
    meshsync_status status = msy_merge_sort(view, MSY_OP_VALUE);
    const uint32_t count = view->siblings_count;
    if (status != MESHSYNC_OK || count == 0) {
        return status != MESHSYNC_OK ? status : MESHSYNC_E_TYPE;
    }
    status = msy_merge_prefer(view);
    status = status == MESHSYNC_OK ? msy_merged_read_sorted(row, at, key) : status;
    view->ordered = view->siblings_count == count;
    view->siblings_count = count;
    return status;
}

/* ---- Reading and changing cells ---- */

const struct msy_merged_column *msy_merged_find(const struct msy_merged_row *row, const char *name)
{
    const uint32_t at = msy_name_index_find(&row->index, msy_key_name(name));
    return &row->columns[at != MSY_NAME_ABSENT ? at : MSY_COLUMN_OTHERS];
}

static bool merged_converts_to(struct msy_merged_row *row, const meshsync_cell *from,
                               const meshsync_cell *to)
{
    meshsync_type wide = from->type;
    meshsync_cell converted;
    const bool text = msy_retype_is_text(row->catalog, to->name);
    return (text || (msy_type_widen(&wide, &to->type) && msy_type_equal(&wide, &to->type))) &&
           msy_retype_read(text, from, &to->type, &row->arena, &converted, NULL) == MESHSYNC_OK &&
           msy_cell_equal(&converted, to);
}

bool msy_merged_same(struct msy_merged_row *row, const meshsync_cell *a, const meshsync_cell *b)
{
    if (msy_cell_is_null(a) || msy_cell_is_null(b)) {
        return msy_cell_is_null(a) && msy_cell_is_null(b);
    }
    return msy_type_equal(&a->type, &b->type)
               ? msy_cell_equal(a, b)
               : merged_converts_to(row, a, b) || merged_converts_to(row, b, a);
}

bool msy_merged_conflicts(struct msy_merged_row *row, const struct msy_merged_column *column)
{
    bool same = column->doubts == 0;
    for (uint32_t i = 0; i + 1 < column->count && same; i++) {
        same = msy_merged_same(row, &column->versions[i].cell, &msy_merged_visible(column)->cell);
    }
    return !same;
}

bool msy_merged_expiry(const struct msy_merged_row *row, uint64_t *due_ms)
{
    const struct msy_merged_column *column = &row->columns[MSY_COLUMN_EXPIRY];
    bool never = false;
    *due_ms = 0;
    for (uint32_t i = 0; i < column->count; i++) {
        const uint64_t time = (uint64_t)column->versions[i].cell.integer;
        never = never || time == 0;
        *due_ms = time != 0 && (*due_ms == 0 || time < *due_ms) ? time : *due_ms;
    }
    return !never || *due_ms == 0;
}

struct msy_merged_column *msy_merged_add(struct msy_merged_row *row, const char *name,
                                         const meshsync_type *type)
{
    const uint32_t at = msy_name_index_find(&row->index, msy_key_name(name));
    if (at != MSY_NAME_ABSENT) {
        return &row->columns[at];
    }
    const struct msy_merged_column others = row->columns[MSY_COLUMN_OTHERS];
    struct msy_cell_version *versions =
        msy_arena_take(&row->arena, (others.count + 1) * sizeof *versions);
    if (versions == NULL || merged_list_column(row, name, type) != MESHSYNC_OK) {
        return NULL;
    }
    struct msy_merged_column *column = &row->columns[row->columns_count - 1];
    column->versions = memcpy(versions, others.versions, others.count * sizeof *versions);
    column->count = others.count;
    column->stored = others.stored;
    column->stored_count = others.stored_count;
    return column;
}

void msy_merged_remove(struct msy_merged_column *column, uint32_t version)
{
    column->count -= 1;
    memmove(&column->versions[version], &column->versions[version + 1],
            (column->count - version) * sizeof *column->versions);
}

void msy_merged_write(const struct msy_merged_row *row, struct msy_merged_column *column,
                      const meshsync_cell *cell)
{
    const struct msy_cell_version own = {row->stamps_count - 1, *cell};
    column->stored = NULL;
    column->doubts = 0;
    column->dropped = false;
    column->count -= column->count > 0 && msy_merged_visible(column)->stamp == own.stamp;
    column->versions[column->count++] = own;
    merged_drop_unset(row, column);
}

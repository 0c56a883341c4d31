/* SPDX-License-Identifier: Apache-2.0 */
/* The public functions that read the columns, rows and keys of a table. */
#include <meshsync/cache.h>

#include <stddef.h>

#include "api/read.h"
#include "base/path_encoding.h"
#include "state/merge_missing.h"
#include "table/cell_convert.h"
#include "table/form.h"
#include "table/handle.h"
#include "table/key_encoding.h"
#include "table/late_writes.h"

/* How many rows a scan reads between two checks of its snapshot's age. */
enum { GET_STEPS_PER_CHECK = 64 };

struct msy_table_view msy_table_view_of(meshsync_snapshot *snapshot)
{
    const char *member = (const char *)snapshot;
    return (struct msy_table_view){
        &snapshot->view,
        snapshot->of_txn
            ? (const meshsync_txn *)(const void *)(member - offsetof(meshsync_txn, snapshot))
            : NULL};
}

meshsync_status msy_table_enter(meshsync_table **table, meshsync_snapshot **snapshot,
                                meshsync_error *error)
{
    meshsync_status status = msy_table_acquire(*table, table, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_read_acquire(*snapshot, snapshot, error);
    if (status != MESHSYNC_OK) {
        return msy_table_release(*table, status);
    }
    status = msy_table_check_space(*table, (*snapshot)->space, error);
    status = status == MESHSYNC_OK ? msy_snapshot_check(*snapshot, error) : status;
    status = status == MESHSYNC_OK ? msy_store_check_pins((*snapshot)->txn, error) : status;
    return status == MESHSYNC_OK ? status
                                 : msy_table_release(*table, msy_read_release(*snapshot, status));
}

/* ---- Columns ---- */

meshsync_status msy_table_info(meshsync_table *table, meshsync_snapshot *snapshot,
                               meshsync_table_info *info, meshsync_error *error)
{
    const struct msy_catalog *catalog = &table->catalog;
    const meshsync_status status =
        msy_catalog_refresh(&table->catalog, msy_table_view_of(snapshot), error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const struct msy_layout *key = msy_catalog_key(catalog);
    const meshsync_table_info *shown = &catalog->names.info;
    const uint32_t keys = catalog->keys_count + (catalog->has_plain_keys ? 1 : 0);
    *info = (meshsync_table_info){.size = sizeof *info,
                                  .columns = shown->columns,
                                  .columns_count = shown->columns_count,
                                  .key = key == NULL ? NULL : key->key,
                                  .key_count = key == NULL ? 0 : key->key_count,
                                  .clashes = shown->clashes,
                                  .revision = catalog->revision,
                                  .by_column = catalog->type == 0 ? table->by_column
                                                                  : catalog->type == MESHSYNC_MAP,
                                  .key_clashes = keys > 1 ? keys - 1 : 0,
                                  .exact = msy_form_exists(catalog),
                                  .untyped_count = shown->untyped_count,
                                  .names = catalog->names.items,
                                  .names_count = catalog->names.count,
                                  .conflicts_read = table->conflicts_read,
                                  .preferred_read = table->preferred_read,
                                  .tentative = shown->tentative,
                                  .tentative_count = shown->tentative_count};
    return MESHSYNC_OK;
}

meshsync_status meshsync_table_get_info(meshsync_table *table, meshsync_snapshot *snapshot,
                                        meshsync_table_info *info, meshsync_error *error)
{
    meshsync_table_info full;
    meshsync_status status = msy_check_given(info, "info", error);
    status = status == MESHSYNC_OK ? msy_table_enter(&table, &snapshot, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_table_info(table, snapshot, &full, error);
    if (status == MESHSYNC_OK) {
        status = msy_check_write_sized(info, &full, sizeof full, "info", error);
    }
    return msy_table_release(table, msy_read_release(snapshot, status));
}

/* ---- Rows ---- */

void msy_table_select(meshsync_table *table, const struct msy_name_index *wanted)
{
    table->reader.wanted = wanted;
}

/* Changes table->row_revision unless the row has the same names as the previous one. */
static meshsync_status get_revise(meshsync_table *table)
{
    const struct msy_row_reader *reader = &table->reader;
    struct msy_buf *names = &table->row_names;
    bool same = table->row_build == table->catalog.revision;
    size_t at = 0;
    for (uint32_t i = table->catalog.slots_count; i < reader->count && same; i++) {
        same =
            at < names->len && strcmp((const char *)names->data + at, reader->cells[i].name) == 0;
        at += strlen(reader->cells[i].name) + 1;
    }
    if (same && at == names->len) {
        return MESHSYNC_OK;
    }
    msy_buf_reset(names);
    const size_t start = msy_buf_begin(names);
    for (uint32_t i = table->catalog.slots_count; i < reader->count; i++) {
        (void)msy_buf_append(names, reader->cells[i].name, strlen(reader->cells[i].name) + 1);
    }
    const meshsync_status status = msy_buf_end(names, start);
    table->row_build = status == MESHSYNC_OK ? table->catalog.revision : 0;
    table->row_revision += 1;
    return status;
}

/* Describes the row in table->reader, which was read from `entry` with this status. */
static meshsync_status get_finish(meshsync_table *table, meshsync_status status,
                                  const meshsync_entry *entry, meshsync_table_row *row,
                                  meshsync_error *error)
{
    const struct msy_row_reader *reader = &table->reader;
    row->context = entry->context;
    row->siblings_count = entry->siblings_count;
    row->other = entry->value;
    if (status != MESHSYNC_OK || !reader->is_row) {
        return status;
    }
    row->cells = reader->cells;
    row->cells_count = reader->count;
    if (get_revise(table) != MESHSYNC_OK ||
        (table->catalog.translates &&
         msy_names_show_cells(&table->catalog, &table->reader.arena, &row->cells,
                              &row->cells_count) != MESHSYNC_OK)) {
        row->cells_count = 0;
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    row->revision = table->row_revision;
    row->is_row = 1;
    return MESHSYNC_OK;
}

/* A key holds no names, so a row whose author ordered the key's columns differently would appear
 * under another row's key. Where a row does not record the order, only a lookup through a handle
 * that declares one reads it. */
static meshsync_status get_check_key_order(const meshsync_table *table, bool lookup,
                                           meshsync_error *error)
{
    const struct msy_row_reader *reader = &table->reader;
    const bool recorded = reader->layout != NULL && reader->layout->key_count > 0;
    const bool chosen = lookup && table->declared != NULL && table->declared->key_count > 0;
    if (recorded ? !reader->last->moves_key : !table->catalog.has_moved_key || chosen) {
        return MESHSYNC_OK;
    }
    return msy_row_fail(reader, NULL, MESHSYNC_E_TYPE,
                        "the table has had its key columns in different orders: look the row up "
                        "with its author's key declared, and copy it to a new table",
                        error);
}

/* A scan's merged row lasts only until the snapshot's next read, but the caller may use its cells
 * until the next call on the table. */
static meshsync_status get_copy_merged(meshsync_table *table, meshsync_bytes *bytes,
                                       meshsync_error *error)
{
    const char *copy = msy_arena_text(&table->reader.arena, *bytes);
    if (copy == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    *bytes = msy_bytes(copy, bytes->len);
    return MESHSYNC_OK;
}

static meshsync_status get_entry(meshsync_table *table, struct msy_table_view at,
                                 meshsync_entry *entry, bool lookup, meshsync_table_row *row,
                                 meshsync_error *error)
{
    meshsync_status status = msy_table_check_type(table, at.view->schema.type, error);
    status = status == MESHSYNC_OK ? msy_row_begin(&table->reader, row->key, error) : status;
    if (status == MESHSYNC_OK && !lookup && at.view->merged && entry->kind == 0) {
        status = get_copy_merged(table, &entry->value.bytes, error);
    }
    status = status == MESHSYNC_OK ? msy_row_from_entry(&table->reader, at, entry, error) : status;
    status = status == MESHSYNC_OK ? get_check_key_order(table, lookup, error) : status;
    table->conflicts_read += status == MESHSYNC_OK && table->reader.hides;
    table->preferred_read += status == MESHSYNC_OK && table->reader.prefers;
    status = get_finish(table, status, entry, row, error);
    /* A row that is stored by column has no siblings through which to show all values. */
    const bool undecided = table->reader.conflicts && at.view->schema.view == MESHSYNC_VIEW_MV;
    if (status == MESHSYNC_OK && (undecided || msy_merge_is_missing(at.view, entry))) {
        char text[MSY_KEY_DESCRIPTION_BYTES];
        return msy_merge_fail(at.view, msy_key_describe(row->key, text), error);
    }
    return status;
}

meshsync_status msy_table_get(meshsync_table *table, meshsync_snapshot *snapshot,
                              meshsync_bytes key, meshsync_table_row *row, meshsync_error *error)
{
    const struct msy_table_view at = msy_table_view_of(snapshot);
    const meshsync_path parts = {&key, 1};
    uint8_t encoded[MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes path;
    meshsync_entry entry;
    *row = (meshsync_table_row){.size = sizeof *row, .key = key};
    meshsync_status status = msy_check_path(&parts, encoded, &path, error);
    status = status == MESHSYNC_OK ? msy_catalog_refresh(&table->catalog, at, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_view_get(at.view, msy_key_name(table->name), path, &entry, error);
    row->context = entry.context;
    return status == MESHSYNC_OK ? get_entry(table, at, &entry, true, row, error) : status;
}

meshsync_status msy_table_step(meshsync_table *table, meshsync_scan *scan,
                               struct msy_table_step *step, meshsync_error *error)
{
    meshsync_status status =
        msy_catalog_refresh(&table->catalog, msy_table_view_of(scan->snapshot), error);
    step->key = msy_bytes(NULL, 0);
    step->entered = status == MESHSYNC_OK && table->catalog.type != MESHSYNC_REGISTER &&
                    msy_scanner_enter(&scan->walk, &step->entry);
    if (status == MESHSYNC_OK && !step->entered) {
        scan->snapshot->view.fleeting = true; /* Otherwise, the snapshot keeps each merged row. */
        status = msy_scanner_next(&scan->walk, &step->entry, error);
        scan->snapshot->view.fleeting = false;
    }
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_END ? msy_fail(error, status, "there are no more rows")
                                        : status;
    }
    meshsync_bytes path = step->entry.key;
    (void)msy_path_next(&path, table->key, &step->key); /* The scan has validated the path. */
    if (path.len > 0) {
        table->reader.key = step->key;
        return msy_row_fail(&table->reader, NULL, MESHSYNC_E_TYPE,
                            "the key holds the data of another type of collection", error);
    }
    return MESHSYNC_OK;
}

meshsync_status msy_table_read_step(meshsync_table *table, meshsync_scan *scan,
                                    struct msy_table_step *step, meshsync_table_row *row,
                                    meshsync_error *error)
{
    *row = (meshsync_table_row){.size = sizeof *row, .key = step->key};
    table->reader.entered = step->entered ? &scan->walk : NULL;
    const meshsync_status status =
        get_entry(table, msy_table_view_of(scan->snapshot), &step->entry, false, row, error);
    table->reader.entered = NULL;
    return status;
}

meshsync_status msy_table_next(meshsync_table *table, meshsync_scan *scan, meshsync_table_row *row,
                               meshsync_error *error)
{
    struct msy_table_step step;
    const meshsync_status status = msy_table_step(table, scan, &step, error);
    if (status != MESHSYNC_OK) {
        *row = (meshsync_table_row){.size = sizeof *row, .key = step.key};
        return status;
    }
    return msy_table_read_step(table, scan, &step, row, error);
}

/* Like msy_table_next(), but may omit the context and the cells that are not selected. */
static meshsync_status get_next_selected(meshsync_table *table, meshsync_scan *scan,
                                         meshsync_table_row *row, meshsync_error *error)
{
    struct msy_view *view = &scan->snapshot->view;
    struct msy_table_step step;
    view->brief = true;
    meshsync_status status = msy_table_step(table, scan, &step, error);
    view->brief = false;
    *row = (meshsync_table_row){.size = sizeof *row, .key = step.key};
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (view->schema.type == MESHSYNC_REGISTER && step.entry.siblings_count == 1 && !view->merged &&
        msy_selection_read(&table->selection, &table->reader, &step.entry.value)) {
        row->cells = table->selection.cells;
        row->cells_count = table->selection.count;
        row->siblings_count = 1;
        row->is_row = 1;
        row->revision = ++table->row_revision;
        table->row_build = 0;
        return MESHSYNC_OK;
    }
    status = msy_table_read_step(table, scan, &step, row, error);
    if (status == MESHSYNC_OK) {
        msy_selection_plan(&table->selection, &table->reader);
    }
    return status;
}

/* Copies a row to the application's struct. Some members are set even after a failure. */
static meshsync_status get_deliver(meshsync_table_row *row, const meshsync_table_row *full,
                                   meshsync_status status)
{
    if (row->size == sizeof *row) {
        *row = *full;
    } else {
        (void)msy_check_write_sized(row, full, sizeof *full, "row", NULL); /* The size is set. */
    }
    return status;
}

static meshsync_status get_check_row(const meshsync_table_row *row, meshsync_error *error)
{
    const meshsync_status status = msy_check_given(row, "row", error);
    return status != MESHSYNC_OK || row->size == sizeof *row ? status
                                                             : msy_check_result(row, "row", error);
}

meshsync_status meshsync_table_get(meshsync_table *table, meshsync_snapshot *snapshot,
                                   meshsync_bytes key, meshsync_table_row *row,
                                   meshsync_error *error)
{
    meshsync_table_row full;
    meshsync_status status = get_check_row(row, error);
    status = status == MESHSYNC_OK ? msy_table_enter(&table, &snapshot, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_table_get(table, snapshot, key, &full, error);
    status = get_deliver(row, &full, status);
    return msy_table_release(table, msy_read_release(snapshot, status));
}

static meshsync_status get_check_scan(meshsync_scan *scan, meshsync_error *error)
{
    if (scan->open && scan->snapshot->open && scan->steps++ % GET_STEPS_PER_CHECK != 0) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_snapshot_check(scan->snapshot, error);
    status = status == MESHSYNC_OK ? msy_store_check_pins(scan->snapshot->txn, error) : status;
    return status != MESHSYNC_OK || scan->open
               ? status
               : msy_fail(error, MESHSYNC_E_EXPIRED, "the scan's snapshot was renewed");
}

static meshsync_status get_check_walk(meshsync_table *table, meshsync_scan *scan,
                                      meshsync_error *error)
{
    const struct msy_scanner *walk = &scan->walk;
    const bool first = scan->steps == 0;
    meshsync_status status = msy_table_check_space(table, scan->snapshot->space, error);
    status = status == MESHSYNC_OK ? get_check_scan(scan, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (walk->deep || walk->conflicts || walk->base_len != MSY_STATE_PREFIX_BYTES ||
        strcmp(walk->collection_name, table->name) != 0) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "open the scan on table \"%s\", without `below` or `deep`", table->name);
    }
    if (first) {
        msy_late_writes_warn(table, scan->snapshot);
    }
    return MESHSYNC_OK;
}

meshsync_status msy_table_enter_scan(meshsync_table **table, meshsync_scan **scan,
                                     meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    *scan = (meshsync_scan *)msy_handle_get(*scan, MSY_HANDLE_SCAN, &status, error);
    status = status == MESHSYNC_OK ? msy_table_acquire(*table, table, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_exclusive_acquire((*scan)->snapshot->user, "snapshot", error);
    if (status != MESHSYNC_OK) {
        return msy_table_release(*table, status);
    }
    status = get_check_walk(*table, *scan, error);
    return status == MESHSYNC_OK
               ? status
               : msy_table_release(*table, msy_read_release((*scan)->snapshot, status));
}

meshsync_status meshsync_table_next(meshsync_table *table, meshsync_scan *scan,
                                    meshsync_table_row *row, meshsync_error *error)
{
    meshsync_table_row full;
    meshsync_status status = get_check_row(row, error);
    status = status == MESHSYNC_OK ? msy_table_enter_scan(&table, &scan, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = table->selection.cells != NULL ? get_next_selected(table, scan, &full, error)
                                            : msy_table_next(table, scan, &full, error);
    status = get_deliver(row, &full, status);
    return msy_table_release(table, msy_read_release(scan->snapshot, status));
}

/* ---- Values from elsewhere ---- */

static meshsync_status get_decode(meshsync_table *table, meshsync_snapshot *snapshot,
                                  const meshsync_path *path, const meshsync_sibling *value,
                                  meshsync_table_row *row, meshsync_error *error)
{
    const struct msy_table_view at = msy_table_view_of(snapshot);
    const meshsync_entry entry = {.value = value->value, .siblings_count = 1};
    struct msy_row_reader *reader = &table->reader;
    uint64_t lsn = value->lsn;
    row->key = path->parts[0];
    meshsync_status status = msy_catalog_refresh(&table->catalog, at, error);
    status = status == MESHSYNC_OK ? msy_row_begin(reader, row->key, error) : status;
    if (status == MESHSYNC_OK && path->parts_count > 1) {
        uint32_t place = 0;
        status = msy_row_from_field(reader, path->parts[1],
                                    path->parts_count == 2 ? &value->value : NULL, error);
        if (status == MESHSYNC_OK &&
            msy_row_place(reader, path->parts[1], false, &place) != MESHSYNC_OK) {
            status = msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
        }
        status = get_finish(table, status, &entry, row, error);
        if (status == MESHSYNC_OK) {
            const uint32_t shown = msy_catalog_shown_place(&table->catalog, place);
            row->cells = shown != MSY_NAME_ABSENT ? row->cells + shown : reader->cells + place;
            row->cells_count = 1;
            row->revision = ++table->row_revision;
            table->row_build = 0;
        }
        return status;
    }
    if (lsn == 0 && value->seq != 0) {
        struct msy_actor actor;
        memcpy(actor.id, value->actor, sizeof actor.id);
        if (msy_history_find(at.view->txn, at.view->space, &actor, value->seq, NULL, &lsn) !=
            MESHSYNC_OK) {
            lsn = 0; /* An ambiguous row then causes an error. */
        }
    }
    status =
        status == MESHSYNC_OK ? msy_row_from_value(reader, at, &value->value, lsn, error) : status;
    return get_finish(table, status, &entry, row, error);
}

static meshsync_status get_check_decode(const meshsync_path *path, const meshsync_sibling *value,
                                        const meshsync_table_row *row, meshsync_error *error)
{
    uint8_t encoded[MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes bytes;
    meshsync_status status = get_check_row(row, error);
    status = status == MESHSYNC_OK ? msy_check_path(path, encoded, &bytes, error) : status;
    status = status == MESHSYNC_OK ? msy_check_given(value, "value", error) : status;
    return status == MESHSYNC_OK ? msy_check_bytes(value->value.bytes, "value", error) : status;
}

meshsync_status meshsync_table_decode(meshsync_table *table, meshsync_snapshot *snapshot,
                                      const meshsync_path *path, const meshsync_sibling *value,
                                      meshsync_table_row *row, meshsync_error *error)
{
    meshsync_table_row full = {.size = sizeof full};
    const bool current = snapshot == NULL;
    meshsync_status status = get_check_decode(path, value, row, error);
    if (status == MESHSYNC_OK) {
        status = current ? msy_table_acquire(table, &table, error)
                         : msy_table_enter(&table, &snapshot, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = current ? msy_snapshot_new(table->space, NULL, &snapshot, error) : status;
    if (status == MESHSYNC_OK) {
        status = get_deliver(row, &full, get_decode(table, snapshot, path, value, &full, error));
        if (current) {
            msy_snapshot_free(snapshot);
        } else {
            (void)msy_read_release(snapshot, status);
        }
    }
    return msy_table_release(table, status);
}

/* ---- Typed keys ---- */

static meshsync_status key_none(const meshsync_table *table, meshsync_error *error)
{
    return msy_fail(error, MESHSYNC_E_TYPE, "table \"%s\" has no typed key: its keys are strings",
                    table->name);
}

static meshsync_status key_pack(meshsync_table *table, const meshsync_cell *cells, size_t count,
                                meshsync_bytes *key, meshsync_error *error)
{
    const struct msy_layout *layout = msy_catalog_key(&table->catalog);
    if (layout == NULL) {
        return key_none(table, error);
    }
    if (count > layout->key_count) {
        return msy_fail(error, MESHSYNC_E_TYPE, "the key of table \"%s\" has %u column%s, not %zu",
                        table->name, (unsigned)layout->key_count, layout->key_count == 1 ? "" : "s",
                        count);
    }
    msy_arena_reset(&table->key_arenas[0]);
    const meshsync_status status =
        msy_key_encode(layout->key, cells, count, &table->key_arenas[0], &table->packed_key, error);
    *key = msy_bytes(table->packed_key.data, status == MESHSYNC_OK ? table->packed_key.len : 0);
    return status;
}

meshsync_status meshsync_table_key_pack(meshsync_table *table, const meshsync_cell *cells,
                                        size_t cells_count, meshsync_bytes *key,
                                        meshsync_error *error)
{
    meshsync_status status = msy_check_given(key, "key", error);
    if (status == MESHSYNC_OK && cells_count > 0) {
        status = msy_check_given(cells, "cells", error);
    }
    status = status == MESHSYNC_OK ? msy_table_acquire(table, &table, error) : status;
    return status == MESHSYNC_OK
               ? msy_table_release(table, key_pack(table, cells, cells_count, key, error))
               : status;
}

meshsync_status msy_table_key_match(meshsync_table *table, const struct msy_layout *layout,
                                    meshsync_cell *cells, size_t count)
{
    meshsync_cell converted[MESHSYNC_KEY_COLUMNS_MAX];
    meshsync_status status = count == layout->key_count ? MESHSYNC_OK : MESHSYNC_E_TYPE;
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        const meshsync_type *type = &layout->key[i].type;
        /* A key of another kind is another key, even if its value would convert. */
        const bool alike = msy_kind_is_float(type->kind) == msy_kind_is_float(cells[i].type.kind);
        status = alike
                     ? msy_cell_convert(&cells[i], type, &table->key_arenas[1], &converted[i], NULL)
                     : MESHSYNC_E_TYPE;
        converted[i].name = layout->key[i].name;
    }
    if (status == MESHSYNC_OK) {
        memcpy(cells, converted, count * sizeof *cells);
    }
    return status;
}

static meshsync_status key_read(meshsync_table *table, meshsync_bytes key, meshsync_cell *cells,
                                size_t *count, meshsync_error *error)
{
    const struct msy_catalog *catalog = &table->catalog;
    const struct msy_layout *layout = msy_catalog_key(catalog);
    char text[MSY_KEY_DESCRIPTION_BYTES];
    if (layout == NULL) {
        return key_none(table, error);
    }
    msy_arena_reset(&table->key_arenas[1]);
    meshsync_status status = msy_key_decode(key, &table->key_arenas[1], cells, count);
    if (status == MESHSYNC_E_TYPE) {
        return msy_fail(error, status, "table %s, key \"%s\": the key was written as a string",
                        table->name, msy_key_describe(key, text));
    }
    if (status == MESHSYNC_OK) {
        status = msy_table_key_match(table, layout, cells, *count);
        for (uint32_t i = 0; i < catalog->keys_count && status == MESHSYNC_E_TYPE; i++) {
            status = msy_table_key_match(table, catalog->keys[i], cells, *count);
        }
    }
    /* A key that fits no definition, such as one from before a drop, keeps its own types. */
    for (size_t i = 0; status == MESHSYNC_E_TYPE && i < *count; i++) {
        cells[i].name = i < layout->key_count ? layout->key[i].name : "key";
    }
    return status == MESHSYNC_E_NO_MEMORY ? msy_fail(error, status, "out of memory") : MESHSYNC_OK;
}

meshsync_status meshsync_table_key_read(meshsync_table *table, meshsync_bytes key,
                                        meshsync_cell *cells, size_t *cells_count,
                                        meshsync_error *error)
{
    meshsync_status status = msy_check_given(cells, "cells", error);
    status = status == MESHSYNC_OK ? msy_check_given(cells_count, "cells_count", error) : status;
    status = status == MESHSYNC_OK ? msy_check_bytes(key, "key", error) : status;
    status = status == MESHSYNC_OK ? msy_table_acquire(table, &table, error) : status;
    return status == MESHSYNC_OK
               ? msy_table_release(table, key_read(table, key, cells, cells_count, error))
               : status;
}

meshsync_status meshsync_cache_select(meshsync_table *table, const char *const *columns,
                                      size_t columns_count, meshsync_error *error)
{
    meshsync_status status = msy_table_acquire(table, &table, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_alloc *alloc = table->catalog.alloc;
    msy_selection_clear(&table->selection, alloc);
    if (columns != NULL) {
        status = msy_selection_fill(&table->selection, alloc, columns, columns_count, error);
    }
    if (status != MESHSYNC_OK) {
        msy_selection_clear(&table->selection, alloc);
    }
    return msy_table_release(table, status);
}

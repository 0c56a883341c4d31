/* SPDX-License-Identifier: Apache-2.0 */
/* Implements meshsync_table_inspect(), which finds the clashes that only a table's rows show. */
#include "api/read.h"
#include "base/dynamic_array.h"
#include "base/interrupt.h"
#include "table/handle.h"
#include "table/key_encoding.h"

enum { INSPECT_POLL_ROWS = 4096 };

/* A type of a column name. */
struct inspect_type {
    uint32_t next; /* The next type of the same name, or 0. */
    meshsync_type type;
};

struct inspect {
    meshsync_table *table;      /* Acquired by the caller. */
    meshsync_table *reader;     /* An internal table that converts no cell. */
    struct inspect_type *types; /* Starts with the catalog's columns. */
    uint32_t count, cap;
    bool other_keys;
};

/* Appends a type. `last` is the previous type of the same name, or MSY_NAME_ABSENT. */
static meshsync_status inspect_add(struct inspect *at, uint32_t last, const meshsync_type *type)
{
    if (!msy_array_grow(at->table->catalog.alloc, &at->types, &at->cap, at->count + 1,
                        sizeof *at->types)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    at->types[at->count] = (struct inspect_type){0, *type};
    if (last != MSY_NAME_ABSENT) {
        at->types[last].next = at->count;
    }
    at->count += 1;
    return MESHSYNC_OK;
}

static meshsync_status inspect_cell(struct inspect *at, const meshsync_cell *cell)
{
    const struct msy_catalog *catalog = &at->table->catalog;
    const uint32_t slot = msy_name_index_find(&catalog->index, msy_key_name(cell->name));
    if (slot == MSY_NAME_ABSENT || cell->type.kind == MESHSYNC_KIND_NULL) {
        return MESHSYNC_OK;
    }
    for (uint32_t i = catalog->slots[slot].first;; i = at->types[i].next) {
        if (msy_type_equal(&at->types[i].type, &cell->type)) {
            return MESHSYNC_OK;
        }
        if (at->types[i].next == 0) {
            return inspect_add(at, i, &cell->type);
        }
    }
}

static bool inspect_key_fits(struct inspect *at, meshsync_bytes key)
{
    const struct msy_layout *layout = msy_catalog_key(&at->table->catalog);
    struct msy_arena *arena = &at->reader->write_arena;
    meshsync_cell cells[MESHSYNC_KEY_COLUMNS_MAX];
    size_t count = 0;
    msy_arena_reset(arena);
    return layout == NULL || (msy_key_decode(key, arena, cells, &count) == MESHSYNC_OK &&
                              count == layout->key_count &&
                              msy_key_encode(layout->key, cells, count, arena,
                                             &at->reader->packed_key, NULL) == MESHSYNC_OK &&
                              msy_bytes_equal(msy_buf_bytes(&at->reader->packed_key), key));
}

static meshsync_status inspect_rows(struct inspect *at, meshsync_scan *handle,
                                    meshsync_error *error)
{
    /* Normally, every layout is listed. A key without a type sorts before all typed keys. */
    const uint64_t most = msy_catalog_was_retyped(&at->table->catalog) ? UINT64_MAX : 1;
    meshsync_status status = MESHSYNC_OK;
    meshsync_scan *scan = (meshsync_scan *)msy_handle_get(handle, MSY_HANDLE_SCAN, &status, error);
    const uint32_t mark = status == MESHSYNC_OK ? msy_store_mark(scan->snapshot->txn) : 0;
    for (uint64_t rows = 0; rows < most && status == MESHSYNC_OK; rows++) {
        msy_store_release(scan->snapshot->txn, mark);
        meshsync_table_row row = {.size = sizeof row};
        status = msy_table_next(at->reader, scan, &row, error);
        if (status == MESHSYNC_OK) {
            at->other_keys = at->other_keys || !inspect_key_fits(at, row.key);
        }
        for (size_t i = 0; i < row.cells_count && status == MESHSYNC_OK && most > 1; i++) {
            status = inspect_cell(at, &row.cells[i]);
        }
        /* A row that cannot be read has no types to report. */
        status = status == MESHSYNC_E_TYPE && row.key.len > 0 ? MESHSYNC_OK : status;
        if (status == MESHSYNC_OK && (rows + 1) % INSPECT_POLL_ROWS == 0) {
            status = msy_interrupt_poll(error);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Replaces the columns in `info` with those that were found. */
static meshsync_status inspect_report(struct inspect *at, meshsync_table_info *info)
{
    const struct msy_catalog *catalog = &at->table->catalog;
    msy_arena_reset(&at->table->write_arena);
    meshsync_column *columns =
        (meshsync_column *)msy_arena_take(&at->table->write_arena, at->count * sizeof *columns);
    if (columns == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    info->columns = columns;
    info->columns_count = info->clashes = 0;
    for (uint32_t slot = 0; slot < catalog->slots_count; slot++) {
        uint32_t i = catalog->slots[slot].first;
        info->clashes += at->types[i].next != 0 ? 1 : 0;
        do {
            columns[info->columns_count++] =
                (meshsync_column){catalog->slots[slot].name, at->types[i].type};
            i = at->types[i].next;
        } while (i != 0);
    }
    info->key_clashes = info->key_clashes == 0 && at->other_keys ? 1 : info->key_clashes;
    info->untyped_count = catalog->untyped_count;
    info->tentative = catalog->tentative;
    info->tentative_count = catalog->tentative_count;
    return catalog->translates ? msy_names_show_info(catalog, &at->table->write_arena, info)
                               : MESHSYNC_OK;
}

static meshsync_status inspect_table(struct inspect *at, meshsync_scan *scan,
                                     meshsync_table_info *info, meshsync_error *error)
{
    const struct msy_catalog *catalog = &at->table->catalog;
    at->reader = msy_table_new(at->table->space, msy_key_name(at->table->name));
    meshsync_status status = at->reader != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    for (uint32_t slot = 0; slot < catalog->slots_count; slot++) {
        for (uint32_t i = 0; i < catalog->slots[slot].types_count && status == MESHSYNC_OK; i++) {
            status = inspect_add(at, i > 0 ? at->count - 1 : MSY_NAME_ABSENT,
                                 &catalog->columns[at->count].type);
        }
    }
    status = status == MESHSYNC_OK ? inspect_rows(at, scan, error) : status;
    status = status == MESHSYNC_OK ? inspect_report(at, info) : status;
    if (at->reader != NULL) {
        msy_table_free(at->reader);
    }
    msy_free(catalog->alloc, at->types, at->cap * sizeof *at->types);
    return status == MESHSYNC_E_NO_MEMORY ? msy_fail(error, status, "out of memory") : status;
}

meshsync_status meshsync_table_inspect(meshsync_table *table, meshsync_snapshot *snapshot,
                                       meshsync_table_info *info, meshsync_error *error)
{
    meshsync_table_info full = {.size = sizeof full};
    struct inspect at = {.count = 0};
    meshsync_scan *scan = NULL;
    meshsync_status status = msy_check_given(info, "info", error);
    status =
        status == MESHSYNC_OK ? meshsync_table_get_info(table, snapshot, &full, error) : status;
    status = status == MESHSYNC_OK ? msy_table_acquire(table, &at.table, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (at.table->catalog.exists && full.columns_count + full.key_count > 0) {
        status = meshsync_scan_open(snapshot, at.table->name, NULL, &scan, error);
    }
    if (scan != NULL && (status = msy_read_acquire(snapshot, &snapshot, error)) == MESHSYNC_OK) {
        status = msy_read_release(snapshot, inspect_table(&at, scan, &full, error));
    }
    meshsync_scan_close(scan);
    if (status == MESHSYNC_OK) {
        status = msy_check_write_sized(info, &full, sizeof full, "info", error);
    }
    return msy_table_release(at.table, status);
}

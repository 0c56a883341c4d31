/* SPDX-License-Identifier: Apache-2.0 */
/* Erases the categories that are older than an erasure in their table, and that no row uses. This
 * needs no knowledge of the erased values, so it can follow the erasure of any node or release. */
#include <meshsync/erase.h>
#include <meshsync/version.h>

#include "base/dynamic_array.h"
#include "base/internal_collections.h"
#include "base/path_encoding.h"
#include "node/erasure_driver.h"
#include "node/table_hooks.h"
#include "table/cell_convert.h"
#include "table/erased_letter.h"
#include "table/form.h"
#include "table/handle.h"
#include "table/key_encoding.h"
#include "table/row_extreme.h"

struct sweep_record {
    meshsync_bytes path, value;
    uint64_t lsn;
    bool doomed;
    bool held; /* True if some form or record says that a row has held its value. */
};

struct sweep {
    meshsync_space *space;
    struct msy_alloc *alloc;
    struct msy_arena arena, scratch;
    uint64_t *lsns; /* Of all erasures, newest first. */
    uint32_t lsns_count, lsns_cap;
    struct msy_name_index erased; /* The position in `lsns` of each collection's last erasure. */
    struct sweep_record *records;
    uint32_t count, cap;
    struct msy_name_index paths; /* Positions in `records`. */
    uint32_t sought;             /* Categories of the current table that no row has shown yet. */
    meshsync_error *error;
};

static bool sweep_copy(struct sweep *at, meshsync_bytes *bytes)
{
    bytes->data = (const uint8_t *)msy_arena_text(&at->arena, *bytes);
    return bytes->data != NULL;
}

/* ---- Erasures and records ---- */

static uint64_t sweep_erased_at(const struct sweep *at, meshsync_bytes table)
{
    const uint32_t found = msy_name_index_find(&at->erased, table);
    return found != MSY_NAME_ABSENT ? at->lsns[found] : 0;
}

static int sweep_newer_first(const void *a, const void *b)
{
    const uint64_t left = *(const uint64_t *)a, right = *(const uint64_t *)b;
    return (left < right) - (left > right);
}

static bool sweep_is_erasure(const struct sweep *at, uint64_t lsn)
{
    uint32_t place = 0;
    return msy_array_find(at->lsns, at->lsns_count, sizeof lsn, &lsn, sweep_newer_first, &place);
}

static meshsync_status sweep_add_erasure(struct sweep *at, const struct msy_pathlog_change *change)
{
    meshsync_status status = MESHSYNC_OK;
    if (!msy_array_grow(at->alloc, &at->lsns, &at->lsns_cap, at->lsns_count + 1,
                        sizeof *at->lsns)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    at->lsns[at->lsns_count++] = change->lsn;
    for (uint32_t i = 0; i < change->collections_count && status == MESHSYNC_OK; i++) {
        meshsync_bytes name = change->collections[i];
        if (name.len > 0 && sweep_erased_at(at, name) == 0) {
            status = sweep_copy(at, &name)
                         ? msy_name_index_add(&at->erased, at->alloc, name, at->lsns_count - 1)
                         : MESHSYNC_E_NO_MEMORY;
        }
    }
    return status;
}

static meshsync_status sweep_list_erasures(struct sweep *at, const struct msy_view *view)
{
    struct msy_erased erased = {.done = false};
    meshsync_status status = msy_erased_init(&erased, at->alloc, view->txn, view->space);
    while (status == MESHSYNC_OK && (status = msy_erased_next(&erased)) == MESHSYNC_OK) {
        status = erased.change->authorized ? sweep_add_erasure(at, erased.change) : status;
    }
    msy_erased_fini(&erased);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* A record is named after the table that wrote it, which may have been dropped since. */
static meshsync_bytes sweep_table_of(meshsync_bytes path)
{
    const size_t suffix =
        2 * MSY_RUN_RANDOM_BYTES + sizeof "//123456" + 1; /* With the path's end. */
    return msy_bytes(path.data, path.len > suffix ? path.len - suffix : 0);
}

static meshsync_status sweep_add_record(struct sweep *at, struct sweep_record record)
{
    record.doomed = record.lsn < sweep_erased_at(at, sweep_table_of(record.path));
    if (!sweep_copy(at, &record.path) || !sweep_copy(at, &record.value) ||
        !msy_array_grow(at->alloc, &at->records, &at->cap, at->count + 1, sizeof record)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    at->records[at->count] = record;
    return msy_name_index_add(&at->paths, at->alloc, record.path, at->count++);
}

static meshsync_status sweep_list_records(struct sweep *at, struct msy_view *view)
{
    const meshsync_scan_options all = {.size = sizeof all};
    struct msy_scanner walk;
    meshsync_entry entry;
    meshsync_status status =
        msy_scanner_open(&walk, view, msy_key_name(MSY_CATEGORIES), &all, at->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    while (status == MESHSYNC_OK &&
           (status = msy_scanner_next(&walk, &entry, at->error)) == MESHSYNC_OK) {
        if (entry.kind == 0 && entry.value.bytes.len > 0) {
            status = sweep_add_record(at, (struct sweep_record){.path = entry.key,
                                                                .value = entry.value.bytes,
                                                                .lsn = view->leaf.entries[0].lsn});
        }
    }
    msy_scanner_close(&walk);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* An undo of a release before 0.5 deletes records, whose values stay in the history. A deleted
 * record looks like an erased one, so this takes those of the tables with a newer erasure. */
static meshsync_status sweep_list_deleted(struct sweep *at, struct msy_view *view)
{
    static const uint8_t unknown[] = {MSY_RECORD_UNORDERED};
    const uint64_t swept = sweep_erased_at(at, msy_key_name(MSY_CATEGORIES));
    uint8_t key[MSY_KEY_BYTES_MAX];
    struct msy_store_each row = {
        .txn = view->txn,
        .table = MSY_TABLE_STATE,
        .prefix = msy_key_state(key, view->space, view->schema.collection, msy_bytes(NULL, 0))};
    while (msy_store_each(&row)) {
        const meshsync_bytes path = {row.key.data + row.prefix.len, row.key.len - row.prefix.len};
        if (msy_leaf_has_entries(row.value) || sweep_erased_at(at, sweep_table_of(path)) < swept) {
            continue;
        }
        row.status = msy_leaf_read(&view->leaf, row.key, row.value);
        const uint64_t lsn = view->leaf.last_lsn;
        if (row.status == MESHSYNC_OK && !sweep_is_erasure(at, lsn)) {
            row.status = sweep_add_record(
                at, (struct sweep_record){.path = path, .value = {unknown, 1}, .lsn = lsn});
        }
    }
    return row.status;
}

static bool sweep_has_doomed(const struct sweep *at, bool ordered)
{
    bool found = false;
    for (uint32_t i = 0; i < at->count && !found; i++) {
        found = at->records[i].doomed &&
                (!ordered || at->records[i].value.data[0] != MSY_RECORD_UNORDERED);
    }
    return found;
}

/* ---- The categories of one table ---- */

enum sweep_step {
    SWEEP_DOOM, /* A branch or a merge shares the records of another table. */
    SWEEP_SEEK,
    SWEEP_KEEP
};

static void sweep_form(struct sweep *at, const struct msy_form *form, enum sweep_step step,
                       uint64_t erased_at)
{
    for (const struct msy_category_run *run = form->runs; run != NULL; run = run->next) {
        for (uint32_t i = 0; i < run->count; i++) {
            uint8_t path[MESHSYNC_PATH_BYTES_MAX];
            uint32_t found = msy_name_index_find(&at->paths, msy_category_path(run->name, i, path));
            if (found == MSY_NAME_ABSENT) {
                continue;
            }
            struct sweep_record *record = &at->records[found];
            record->doomed |= step == SWEEP_DOOM && record->lsn < erased_at;
            found = msy_name_index_find(&run->list->index,
                                        msy_bytes(record->value.data + 1, record->value.len - 1));
            if (!record->doomed || found == MSY_NAME_ABSENT) {
                continue;
            }
            struct msy_category *item = &run->list->items[found];
            record->held |= !item->spare || record->value.data[0] != MSY_RECORD_SPARE;
            if (step == SWEEP_SEEK && record->held && !item->sought) {
                item->sought = true;
                at->sought += 1;
            }
            record->doomed = step != SWEEP_KEEP || item->sought;
        }
    }
}

static meshsync_status sweep_cell(struct sweep *at, const struct msy_arrow_field *field,
                                  const meshsync_cell *cell)
{
    const struct msy_arrow_field *parent = field->form == MSY_ARROW_MAP ? field->children : field;
    meshsync_status status = MESHSYNC_OK;
    uint32_t found = MSY_NAME_ABSENT;
    if (msy_cell_is_null(cell) || !field->narrow) {
        return status;
    }
    if (field->categories != NULL) {
        status = msy_categories_find(field->categories, cell, false, &found);
        if (status == MESHSYNC_OK && found != MSY_NAME_ABSENT) {
            at->sought -= field->categories->items[found].sought;
            field->categories->items[found].sought = false;
        }
        return status == MESHSYNC_OK ? sweep_cell(at, field->children, cell) : status;
    }
    for (size_t i = 0; parent->children_count > 0 && i < cell->items_count && status == MESHSYNC_OK;
         i++) {
        status = sweep_cell(at, &parent->children[i % parent->children_count], &cell->items[i]);
    }
    return status;
}

static meshsync_status sweep_row(struct sweep *at, const struct msy_form *form,
                                 const meshsync_table_info *info, const meshsync_table_row *row)
{
    meshsync_cell key[MESHSYNC_KEY_COLUMNS_MAX];
    size_t count = 0;
    msy_arena_reset(&at->scratch);
    meshsync_status status =
        form->has_narrow_key ? msy_key_decode(row->key, &at->scratch, key, &count) : MESHSYNC_OK;
    count = status != MESHSYNC_OK ? 0 : count < info->key_count ? count : info->key_count;
    status = status == MESHSYNC_E_TYPE ? MESHSYNC_OK : status;
    for (size_t i = 0; i < count + row->cells_count && status == MESHSYNC_OK; i++) {
        meshsync_cell cell = i < count ? key[i] : row->cells[i - count];
        const struct msy_form_column *column =
            msy_form_find(form, i < count ? info->key[i].name : cell.name, NULL);
        if (column == NULL || !column->field->narrow) {
            continue;
        }
        if (!msy_type_equal(&cell.type, &column->field->own)) {
            status = msy_cell_convert(&cell, &column->field->own, &at->scratch, &cell, NULL);
        }
        status = status == MESHSYNC_OK       ? sweep_cell(at, column->field, &cell)
                 : status == MESHSYNC_E_TYPE ? MESHSYNC_OK
                                             : status;
    }
    return status;
}

static meshsync_status sweep_rows(struct sweep *at, meshsync_table *table,
                                  meshsync_snapshot *snapshot, const struct msy_form *form,
                                  const meshsync_table_info *info)
{
    const meshsync_table *object = msy_handle_object(table, MSY_HANDLE_TABLE);
    meshsync_scan *scan = NULL;
    meshsync_status status = meshsync_scan_open(snapshot, object->name, NULL, &scan, at->error);
    while (status == MESHSYNC_OK && at->sought > 0) {
        meshsync_table_row row = {.size = sizeof row};
        status = meshsync_table_next(table, scan, &row, at->error);
        status = status == MESHSYNC_OK ? sweep_row(at, form, info, &row) : status;
        const uint32_t siblings = status == MESHSYNC_OK ? row.siblings_count : 0;
        uint8_t bytes[MESHSYNC_PATH_BYTES_MAX];
        const meshsync_bytes key = {bytes, siblings > 1 ? row.key.len : 0};
        if (key.len > 0) {
            memcpy(bytes, row.key.data, key.len);
        }
        /* A hidden value may yet be chosen, so it keeps its category. */
        for (uint32_t i = 0; i + 1 < siblings && status == MESHSYNC_OK; i++) {
            meshsync_sibling sibling;
            status = meshsync_sibling_at(snapshot, i, &sibling, at->error);
            if (status == MESHSYNC_OK) {
                status = meshsync_table_decode(table, snapshot, &(meshsync_path){&key, 1}, &sibling,
                                               &row, at->error);
            }
            status = status == MESHSYNC_OK ? sweep_row(at, form, info, &row) : status;
        }
        status = status == MESHSYNC_E_TYPE ? MESHSYNC_OK : status;
    }
    meshsync_scan_close(scan);
    return status == MESHSYNC_E_END || status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status sweep_table(struct sweep *at, meshsync_snapshot *snapshot, const char *name,
                                   bool dooms)
{
    /* Rows still hold the values of dropped columns, which an undo can bring back. */
    const meshsync_table_options options = {
        .size = sizeof options, .missing_ok = 1, .naming = MESHSYNC_NAMING_STORED};
    const meshsync_snapshot *source = msy_handle_object(snapshot, MSY_HANDLE_SNAPSHOT);
    meshsync_table_info info = {.size = sizeof info};
    meshsync_table *table = NULL;
    struct msy_form *form = NULL;
    meshsync_status status =
        meshsync_table_open(at->space->handle, name, &options, &table, at->error);
    status =
        status == MESHSYNC_OK ? meshsync_table_get_info(table, snapshot, &info, at->error) : status;
    if (status == MESHSYNC_OK && info.exact != 0) {
        const meshsync_table *object = msy_handle_object(table, MSY_HANDLE_TABLE);
        status = msy_form_read(&object->catalog, at->alloc, &form);
        if (status == MESHSYNC_OK && !dooms) {
            status = msy_form_fill(form, object, source->txn, NULL, at->error);
        }
    }
    if (status == MESHSYNC_OK && form != NULL) {
        at->sought = 0;
        sweep_form(at, form, dooms ? SWEEP_DOOM : SWEEP_SEEK,
                   sweep_erased_at(at, msy_key_name(name)));
        status = at->sought > 0 ? sweep_rows(at, table, snapshot, form, &info) : status;
        sweep_form(at, form, SWEEP_KEEP, 0);
    }
    msy_form_free(form);
    meshsync_table_close(table);
    return status == MESHSYNC_E_TYPE ? MESHSYNC_OK : status; /* It is not a table. */
}

/* ---- The space ---- */

static meshsync_status sweep_tables(struct sweep *at, meshsync_snapshot *snapshot, bool dooms)
{
    meshsync_erasable next = {.size = sizeof next};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK &&
           (status = meshsync_erasable_next(at->space->handle, &next, at->error)) == MESHSYNC_OK) {
        if (!dooms || sweep_erased_at(at, msy_key_name(next.name)) != 0) {
            status = sweep_table(at, snapshot, next.name, dooms);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Rows hold their values, so a read can do without a record. Only the place of an ordered category
 * is worth a scan of every tag. */
static meshsync_status sweep_tags(struct sweep *at)
{
    meshsync_tag tag = {.size = sizeof tag};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && sweep_has_doomed(at, true)) {
        char after[sizeof tag.name];
        meshsync_snapshot *snapshot = NULL;
        memcpy(after, tag.name, sizeof after);
        status = meshsync_tag_next(at->space->handle, after, &tag, at->error);
        /* A tag that cannot be read must not prevent the erasure. */
        if (status == MESHSYNC_OK && tag.of[0] == '\0' &&
            meshsync_snapshot_open_at(at->space->handle, tag.name, &snapshot, NULL) ==
                MESHSYNC_OK &&
            meshsync_snapshot_hold(snapshot, NULL) == MESHSYNC_OK) {
            (void)sweep_tables(at, snapshot, false);
            meshsync_snapshot_let_go(snapshot);
        }
        meshsync_snapshot_close(snapshot);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status sweep_find(struct sweep *at, meshsync_snapshot *snapshot)
{
    struct msy_view *view =
        &((meshsync_snapshot *)msy_handle_object(snapshot, MSY_HANDLE_SNAPSHOT))->view;
    meshsync_status status = msy_view_schema(view, msy_key_name(MSY_CATEGORIES), at->error);
    status = status == MESHSYNC_OK ? sweep_list_erasures(at, view) : status;
    if (status != MESHSYNC_OK || at->lsns_count == 0) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    view->unfiltered = true; /* Quarantined rows count too. */
    status = sweep_list_records(at, view);
    status = status == MESHSYNC_OK ? sweep_list_deleted(at, view) : status;
    status = status == MESHSYNC_OK ? sweep_tables(at, snapshot, true) : status;
    return status == MESHSYNC_OK && sweep_has_doomed(at, false) ? sweep_tables(at, snapshot, false)
                                                                : status;
}

static meshsync_status sweep_commit(struct sweep *at, meshsync_token *version)
{
    const meshsync_erasure erasure = {.size = sizeof erasure, .collection = MSY_CATEGORIES};
    struct msy_buf keys;
    msy_buf_init(&keys, at->alloc, SIZE_MAX / 2);
    const size_t start = msy_buf_begin(&keys);
    for (uint32_t i = 0; i < at->count; i++) {
        if (at->records[i].doomed) {
            (void)msy_buf_append_be16(&keys, (uint16_t)at->records[i].path.len);
            (void)msy_buf_append(&keys, at->records[i].path.data, at->records[i].path.len);
        }
    }
    meshsync_status status = msy_buf_end(&keys, start);
    if (status == MESHSYNC_OK && keys.len > 0) {
        status = msy_erasure_begin(at->space, &erasure, msy_buf_bytes(&keys), version, at->error);
    }
    msy_buf_fini(&keys);
    return status;
}

static meshsync_status sweep_erase(meshsync_space *space, meshsync_token *version,
                                   meshsync_error *error)
{
    meshsync_error cause = {.status = MESHSYNC_OK};
    struct sweep at = {.space = space, .alloc = &space->node->alloc, .error = &cause};
    meshsync_snapshot *snapshot = NULL;
    msy_arena_init(&at.arena, at.alloc);
    msy_arena_init(&at.scratch, at.alloc);
    meshsync_status status = meshsync_snapshot_open(space->handle, &snapshot, &cause);
    status = status == MESHSYNC_OK ? meshsync_snapshot_hold(snapshot, &cause) : status;
    if (status == MESHSYNC_OK) {
        status = sweep_find(&at, snapshot);
        meshsync_snapshot_let_go(snapshot);
    }
    meshsync_snapshot_close(snapshot);
    status = status == MESHSYNC_OK ? sweep_tags(&at) : status;
    status = status == MESHSYNC_OK ? sweep_commit(&at, version) : status;
    msy_name_index_fini(&at.erased, at.alloc);
    msy_name_index_fini(&at.paths, at.alloc);
    msy_free(at.alloc, at.lsns, at.lsns_cap * sizeof *at.lsns);
    msy_free(at.alloc, at.records, at.cap * sizeof *at.records);
    msy_arena_fini(&at.scratch);
    msy_arena_fini(&at.arena);
    return status == MESHSYNC_OK
               ? status
               : msy_fail(error, status,
                          "categories may still hold erased values; run erase without keys on a "
                          "node that may erase: %.140s",
                          cause.status == status ? cause.message : meshsync_strerror(status));
}

static void sweep_follow(meshsync_space *space)
{
    meshsync_token version;
    meshsync_error error;
    const meshsync_status status = sweep_erase(space, &version, &error);
    if (status != MESHSYNC_OK && !atomic_load(&space->erased) &&
        !msy_progress_closing(&space->node->progress)) {
        msy_log_write(&space->node->log, MSY_LOG_WARN, "erasure", "space \"%s\": %s", space->name,
                      error.message);
    }
}

const struct msy_table_hooks msy_table_hooks = {.erase = sweep_erase,
                                                .follow = sweep_follow,
                                                .is_letter_erased = msy_letter_is_erased,
                                                .find_letter = msy_letter_find,
                                                .describe_key = msy_key_describe,
                                                .extreme = msy_row_extreme};

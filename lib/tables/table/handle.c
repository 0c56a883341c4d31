/* SPDX-License-Identifier: Apache-2.0 */
/* Opens and closes table handles, and keeps track of the columns that a handle knows. */
#include "table/handle.h"
#include "state/merge_rules.h"

#include <meshsync/validator.h>

#include "base/interrupt.h"
#include "table/checker.h"
#include "table/form.h"
#include "table/records_write.h"

enum { OPEN_POLL_ROWS = 4096 };

meshsync_table *msy_table_new(meshsync_space *space, meshsync_bytes name)
{
    struct msy_alloc *alloc = &space->node->alloc;
    meshsync_table *table = (meshsync_table *)msy_new(alloc, sizeof *table);
    if (table == NULL) {
        return NULL;
    }
    table->space = space;
    memcpy(table->name, name.data, name.len);
    msy_catalog_init(&table->catalog, alloc, table->name);
    msy_row_reader_init(&table->reader, &table->catalog);
    msy_row_reader_init(&table->stored, &table->catalog);
    table->stored.as_written = true;
    msy_merged_init(&table->edited, &table->catalog);
    msy_buf_init(&table->stamps, table->catalog.alloc, MESHSYNC_VALUE_BYTES_MAX);
    msy_buf_init(&table->row_names, alloc, SIZE_MAX / 2);
    msy_arena_init(&table->selection.arena, alloc);
    msy_arena_init(&table->write_arena, alloc);
    msy_buf_init(&table->encoded, alloc, (size_t)2 * MESHSYNC_VALUE_BYTES_MAX);
    msy_arena_init(&table->key_arenas[0], alloc);
    msy_arena_init(&table->key_arenas[1], alloc);
    msy_buf_init(&table->packed_key, alloc, MESHSYNC_VALUE_BYTES_MAX);
    return table;
}

void msy_table_free(meshsync_table *table)
{
    meshsync_node *node = table->space->node;
    msy_handle_end(table->handle, node->finishing);
    msy_form_free(table->form);
    if (table->past_stamp != 0) {
        msy_pathlog_fini(&table->past);
    }
    msy_buf_fini(&table->packed_key);
    msy_arena_fini(&table->key_arenas[1]);
    msy_arena_fini(&table->key_arenas[0]);
    msy_buf_fini(&table->encoded);
    msy_arena_fini(&table->write_arena);
    msy_selection_clear(&table->selection, &node->alloc);
    msy_buf_fini(&table->row_names);
    msy_row_reader_fini(&table->stored);
    msy_merged_fini(&table->edited);
    msy_buf_fini(&table->stamps);
    msy_row_reader_fini(&table->reader);
    msy_catalog_fini(&table->catalog);
    msy_layout_free(table->untyped);
    msy_layout_free(table->merged);
    msy_layout_free(table->retired);
    msy_layout_free(table->known);
    msy_layout_free(table->declared);
    msy_free(&node->alloc, table, sizeof *table);
}

static void table_release_owned(struct msy_owned *owned)
{
    msy_table_free((meshsync_table *)(void *)owned); /* owned is the first member. */
}

meshsync_status msy_table_acquire(const meshsync_table *handle, meshsync_table **table,
                                  meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    *table = (meshsync_table *)msy_handle_get(handle, MSY_HANDLE_TABLE, &status, error);
    if (status == MESHSYNC_OK) {
        status = msy_node_check((*table)->space->node, error);
    }
    return status == MESHSYNC_OK ? msy_exclusive_acquire(&(*table)->exclusive, "table", error)
                                 : status;
}

meshsync_status msy_table_release(meshsync_table *table, meshsync_status status)
{
    msy_exclusive_release(&table->exclusive);
    return status;
}

meshsync_space *msy_table_space(const meshsync_table *table)
{
    return table->space;
}

const char *msy_table_name(const meshsync_table *table)
{
    return table->name;
}

const struct msy_layout *msy_table_declared(const meshsync_table *table)
{
    return table->catalog.translates ? table->catalog.names.shown_declared : table->declared;
}

const struct msy_layout *msy_table_known(const meshsync_table *table)
{
    return table->known;
}

meshsync_status msy_table_check_type(const meshsync_table *table, int32_t type,
                                     meshsync_error *error)
{
    return type == 0 || type == MESHSYNC_REGISTER || type == MESHSYNC_MAP
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_TYPE,
                          "\"%s\" exists and is a %s, not a table: choose another name",
                          table->name, msy_schema_type_name(type));
}

meshsync_status msy_table_check_space(const meshsync_table *table, const meshsync_space *space,
                                      meshsync_error *error)
{
    return space == table->space
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_INVALID,
                          "table \"%s\" belongs to another space than the snapshot or transaction",
                          table->name);
}

/* ---- The known columns ---- */

/* Returns true if a slot belongs in the handle's layout. `before` limits it to those names. */
static bool known_includes(const meshsync_table *table, const struct msy_field *slot,
                           const struct msy_layout *before)
{
    const struct msy_layout *key = msy_catalog_key(&table->catalog);
    const meshsync_bytes name = msy_key_name(slot->name);
    const uint32_t at = key == NULL ? MSY_NAME_ABSENT : msy_name_index_find(&key->index, name);
    if ((at != MSY_NAME_ABSENT && at >= key->columns_count) ||
        (key == NULL && strcmp(slot->name, "key") == 0) || slot->shown == NULL) {
        return false;
    }
    if (table->declared != NULL && table->declared->columns_count > 0) {
        return slot->declared;
    }
    if (msy_catalog_is_untyped(&table->catalog, (uint32_t)(slot - table->catalog.slots))) {
        return false;
    }
    return before == NULL || msy_layout_find(before, name) != MSY_NAME_ABSENT;
}

meshsync_status msy_table_update_known(meshsync_table *table, bool all, meshsync_error *error)
{
    const struct msy_catalog *catalog = &table->catalog;
    const struct msy_layout *key = msy_catalog_key(catalog);
    struct msy_layout *made = NULL;
    uint32_t count = 0;
    bool clashes = false;
    if (table->known_build == catalog->builds && !all) {
        return MESHSYNC_OK;
    }
    all = all || table->known_generation != catalog->generation;
    meshsync_column *columns =
        (meshsync_column *)msy_new_array(catalog->alloc, catalog->slots_count + 1, sizeof *columns);
    if (columns == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    for (uint32_t i = 0; i < catalog->slots_count && count < MSY_LAYOUT_COLUMNS_MAX; i++) {
        const struct msy_field *slot = &catalog->slots[i];
        if (known_includes(table, slot, all ? NULL : table->known)) {
            columns[count++] = (meshsync_column){slot->name, slot->type};
            clashes = clashes || (slot->types_count > 1 && !slot->declared);
        }
    }
    const meshsync_status status = msy_layout_new(
        catalog->alloc, (struct msy_columns){columns, count},
        (struct msy_columns){key == NULL ? NULL : key->key, key == NULL ? 0 : key->key_count},
        &made, error);
    msy_free(catalog->alloc, columns, (catalog->slots_count + 1) * sizeof *columns);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (table->known != NULL && memcmp(table->known->id, made->id, sizeof made->id) == 0) {
        msy_layout_free(made);
    } else {
        msy_layout_free(table->retired);
        table->retired = table->known;
        table->known = made;
    }
    table->known_clashes = clashes;
    table->known_build = catalog->builds;
    /* While a dropped table has no columns, there is nothing to learn yet. */
    table->known_generation = count > 0 ? catalog->generation : table->known_generation;
    return MESHSYNC_OK;
}

/* Makes the catalog match the current state, and sets *has_rows unless it is NULL. */
static meshsync_status table_refresh_now(meshsync_table *table, bool *has_rows,
                                         meshsync_error *error)
{
    meshsync_snapshot *snapshot = NULL;
    struct msy_schema schema;
    meshsync_status status = msy_snapshot_new(table->space, NULL, &snapshot, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status =
        msy_catalog_refresh(&table->catalog, (struct msy_table_view){&snapshot->view, NULL}, error);
    if (status == MESHSYNC_OK && has_rows != NULL && table->catalog.exists) {
        status = msy_schema_find(snapshot->txn, msy_space_in(snapshot->txn, table->space->number),
                                 msy_key_name(table->name), &schema);
        if (status == MESHSYNC_OK) {
            status = msy_schema_has_data(snapshot->txn,
                                         msy_space_in(snapshot->txn, table->space->number), &schema,
                                         has_rows);
        }
        status =
            status == MESHSYNC_OK ? status : msy_node_collection_failed(status, table->name, error);
    }
    msy_snapshot_free(snapshot);
    return status;
}

bool msy_table_has_only_columns(meshsync_table *table)
{
    bool has_rows = false;
    return table_refresh_now(table, &has_rows, NULL) == MESHSYNC_OK && !has_rows &&
           table->catalog.recorded_count > 0;
}

meshsync_status msy_table_learn(meshsync_table *table, meshsync_error *error)
{
    const meshsync_status status = table_refresh_now(table, NULL, error);
    return status == MESHSYNC_OK ? msy_table_update_known(table, true, error) : status;
}

meshsync_status msy_table_record_untyped(meshsync_table *table, meshsync_txn *txn,
                                         meshsync_error *error)
{
    const struct msy_listing listing = {table->catalog.generation, MSY_RANK_UNTYPED, NULL};
    if (table->untyped == NULL) {
        return MESHSYNC_OK;
    }
    const meshsync_status status =
        msy_records_add_layout(txn, table->name, table->untyped, listing, error);
    msy_layout_free(table->untyped);
    table->untyped = NULL;
    return status;
}

/* ---- Opening ---- */

meshsync_status msy_table_create(meshsync_table *table, meshsync_error *error)
{
    const meshsync_status status = meshsync_collection_ensure(
        (meshsync_space *)table->space->handle, table->name,
        table->by_column ? MESHSYNC_MAP : MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW, NULL, 0, error);
    /* Another thread may have created it with the other storage. The caller checks the type. */
    return status == MESHSYNC_E_TYPE ? MESHSYNC_OK : status;
}

/* Release 0.2 stored a column that was declared as u8 with the type i8. */
static meshsync_status open_declare(meshsync_table *table, const meshsync_table_options *options,
                                    meshsync_error *error)
{
    struct msy_catalog *catalog = &table->catalog;
    const struct msy_columns key = {options->key, options->key_count};
    const meshsync_type signed_type = msy_type_of(MESHSYNC_KIND_I8);
    const meshsync_type unsigned_type = msy_type_of(MESHSYNC_KIND_U8);
    const size_t count = options->columns_count;
    meshsync_status status =
        msy_layout_new(catalog->alloc, (struct msy_columns){options->columns, count}, key,
                       &table->declared, error);
    if (status == MESHSYNC_OK && catalog->has_python && count > 0) {
        meshsync_column *columns =
            (meshsync_column *)msy_arena_take(&table->write_arena, count * sizeof *columns);
        if (columns == NULL) {
            return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
        }
        for (size_t i = 0; i < count; i++) {
            columns[i] = options->columns[i];
            const uint32_t at = msy_name_index_find(&catalog->index, msy_key_name(columns[i].name));
            if (at != MSY_NAME_ABSENT && catalog->slots[at].old &&
                msy_type_equal(&columns[i].type, &unsigned_type) &&
                msy_catalog_has_type(catalog, &catalog->slots[at], &signed_type)) {
                columns[i].type = signed_type;
            }
        }
        msy_layout_free(table->declared);
        table->declared = NULL;
        status = msy_layout_new(catalog->alloc, (struct msy_columns){columns, count}, key,
                                &table->declared, error);
    }
    /* Without `create`, a load may still give a blank table its key. */
    if (status == MESHSYNC_OK && key.count == 0 && catalog->keys_count == 0 &&
        (options->create != 0 || catalog->recorded_count > 0) &&
        msy_layout_find(table->declared, msy_key_name("key")) != MSY_NAME_ABSENT) {
        status = msy_fail(error, MESHSYNC_E_INVALID, "%s", msy_key_name_reserved);
    }
    msy_catalog_declare(catalog, table->declared);
    return status;
}

/* Reads the table's columns, and checks the declared ones against them. */
static meshsync_status open_check(meshsync_table *table, meshsync_error *error)
{
    const struct msy_catalog *catalog = &table->catalog;
    const bool keyed = table->declared != NULL && table->declared->key_count > 0;
    bool has_rows = false;
    meshsync_status status = table_refresh_now(table, keyed ? &has_rows : NULL, error);
    if (status == MESHSYNC_OK && catalog->exists) {
        status = msy_table_check_type(table, catalog->type, error);
    }
    if (status == MESHSYNC_OK && catalog->mismatch.status != MESHSYNC_OK) {
        return msy_fail_from(error, catalog->mismatch.status, &catalog->mismatch, "%s",
                             catalog->mismatch.message);
    }
    if (status == MESHSYNC_OK && has_rows && catalog->keys_count == 0) {
        return msy_fail(
            error, MESHSYNC_E_TYPE,
            "table \"%s\" has rows whose keys are strings: leave out the key, or choose "
            "another name",
            table->name);
    }
    return status == MESHSYNC_OK ? msy_table_update_known(table, true, error) : status;
}

static meshsync_status open_check_rules(meshsync_table *table, struct msy_checker *checker,
                                        const meshsync_table_row *row, meshsync_error *error)
{
    const struct msy_checked_row checked = {.key = row->key,
                                            .key_layout = table->known,
                                            .writer = &table->catalog,
                                            .cells = row->cells,
                                            .count = (uint32_t)row->cells_count,
                                            .by_column = table->catalog.type == MESHSYNC_MAP};
    meshsync_error reason;
    const meshsync_status status = msy_checker_check_row(checker, &checked, &reason);
    return status == MESHSYNC_OK
               ? status
               : msy_fail(
                     error, status == MESHSYNC_E_REFUSED ? MESHSYNC_E_TYPE : status,
                     "table \"%s\": as text, a value breaks the rules: %s; change the rules first",
                     table->name, reason.message);
}

/* Fails unless all rows can be read with the declared types. With a checker, fails instead if those
 * types would hide a row. */
static meshsync_status open_scan_rows(meshsync_table *table, struct msy_checker *checker,
                                      meshsync_error *error)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_scan *scan = NULL;
    meshsync_status status =
        meshsync_snapshot_open((meshsync_space *)table->space->handle, &snapshot, error);
    if (status == MESHSYNC_OK &&
        checker == NULL) { /* A quarantined row may become visible again. */
        status = meshsync_snapshot_use_rules(snapshot, MESHSYNC_RULES_IGNORE, error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_scan_open(snapshot, table->name, NULL, &scan, error);
    }
    for (uint64_t rows = 1; status == MESHSYNC_OK; rows++) {
        meshsync_table_row row = {.size = sizeof row};
        meshsync_snapshot_release(snapshot);
        status = meshsync_table_next((meshsync_table *)table->handle, scan, &row, error);
        if (status == MESHSYNC_OK && checker != NULL && row.is_row != 0) {
            status = open_check_rules(table, checker, &row, error);
        }
        if (status == MESHSYNC_OK && rows % OPEN_POLL_ROWS == 0) {
            status = msy_interrupt_poll(error);
        }
    }
    meshsync_scan_close(scan);
    meshsync_snapshot_close(snapshot);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status open_check_rows(meshsync_table *table, meshsync_error *error)
{
    struct msy_view *view = NULL;
    struct msy_checker *checker = NULL;
    meshsync_status status = open_scan_rows(table, NULL, error);
    if (status == MESHSYNC_OK && table->catalog.has_text) {
        status =
            msy_checker_current(table->space, &view, msy_key_name(table->name), &checker, error);
    }
    if (status == MESHSYNC_OK && checker != NULL) {
        status = open_scan_rows(table, checker, error);
    }
    msy_txn_free_rules_view(&view);
    return status;
}

/* Where all rows merge by cell, `by_column` needs no other storage. */
static meshsync_status open_choose_storage(meshsync_table *table, meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_node_begin_read(table->space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_space_has_stamps(txn, msy_space_in(txn, table->space->number), &table->has_stamps);
    msy_node_end_read(txn);
    table->by_column = !table->has_stamps;
    return status == MESHSYNC_OK ? status : msy_fail(error, status, "the space cannot be read");
}

static meshsync_status open_table(meshsync_table *table, const meshsync_table_options *options,
                                  meshsync_error *error)
{
    const struct msy_catalog *catalog = &table->catalog;
    meshsync_status status =
        options->by_column != 0 ? open_choose_storage(table, error) : MESHSYNC_OK;
    if (status != MESHSYNC_OK) {
        return status;
    }
    table->catalog.widens = options->widen != 0;
    table->catalog.naming = (meshsync_naming)options->naming;
    if (options->columns_count > 0 || options->key_count > 0) {
        status = table_refresh_now(table, NULL, error);
        status = status == MESHSYNC_OK ? open_declare(table, options, error) : status;
    }
    status = status == MESHSYNC_OK ? open_check(table, error) : status;
    if (status == MESHSYNC_OK && !catalog->exists && options->create != 0) {
        status = msy_table_create(table, error);
        status = status == MESHSYNC_OK ? open_check(table, error) : status;
    }
    if (status == MESHSYNC_OK && catalog->has_retyping) {
        status = open_check_rows(table, error);
        status = status == MESHSYNC_OK ? open_check(table, error) : status;
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    table->known_generation = catalog->generation;
    if (!catalog->exists && table->declared == NULL && options->missing_ok == 0) {
        return msy_fail_because(error, MESHSYNC_E_NOT_FOUND, MESHSYNC_REASON_NO_TABLE,
                                "there is no collection \"%s\"", table->name);
    }
    const bool adds = catalog->has_retyping ||
                      catalog->slots_count > catalog->recorded_count + catalog->untyped_count ||
                      (table->known->key_count > 0 && catalog->keys_count == 0);
    return adds && options->create != 0 ? msy_table_record_known(table, error) : MESHSYNC_OK;
}

static meshsync_status open_options(const meshsync_table_options *given,
                                    meshsync_table_options *full, meshsync_error *error)
{
    meshsync_status status =
        given == NULL ? MESHSYNC_OK
                      : msy_check_read_sized(given, full, sizeof *full, "table options", error);
    if (status == MESHSYNC_OK && full->columns_count > 0) {
        status = msy_check_given(full->columns, "table options: columns", error);
    }
    if (status == MESHSYNC_OK && full->key_count > 0) {
        status = msy_check_given(full->key, "table options: key", error);
    }
    if (status == MESHSYNC_OK && full->reserved != 0) {
        return msy_fail(error, MESHSYNC_E_UNSUPPORTED, "table options: reserved is %d, not 0",
                        (int)full->reserved);
    }
    if (status == MESHSYNC_OK &&
        ((uint32_t)(full->create | full->by_column | full->missing_ok) | full->widen) > 1) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "table options: create, by_column, missing_ok and widen must be 0 or 1");
    }
    if (status == MESHSYNC_OK && full->naming > MESHSYNC_NAMING_STORED) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "table options: naming is no enum meshsync_naming");
    }
    return status;
}

meshsync_status meshsync_table_open(meshsync_space *space, const char *name,
                                    const meshsync_table_options *options, meshsync_table **table,
                                    meshsync_error *error)
{
    meshsync_table_options full = {.size = sizeof full};
    meshsync_status status = msy_check_given(table, "table", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *table = NULL;
    status = msy_check_space(space, &space, error);
    status = status == MESHSYNC_OK ? msy_check_name(name, "table name", error) : status;
    status = status == MESHSYNC_OK ? open_options(options, &full, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    /* Opening may block more than once, and the node must outlive all of it. */
    if (msy_progress_enter(&space->node->progress) != MESHSYNC_OK) {
        return msy_fail(error, MESHSYNC_E_CANCELLED, "the node is closing");
    }
    meshsync_table *made = msy_table_new(space, msy_key_name(name));
    if (made != NULL) {
        made->handle = msy_handle_new(MSY_HANDLE_TABLE, made);
    }
    status = made != NULL && made->handle != NULL
                 ? open_table(made, &full, error)
                 : msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    if (made != NULL && status == MESHSYNC_OK) {
        made->owned.release = table_release_owned;
        msy_node_own(space->node, &made->owned);
        *table = (meshsync_table *)made->handle;
    } else if (made != NULL) {
        msy_table_free(made);
    }
    msy_progress_leave(&space->node->progress);
    return status;
}

meshsync_table *msy_table_open_reader(const meshsync_table *table)
{
    meshsync_table *made = msy_table_new(table->space, msy_key_name(table->name));
    if (made == NULL) {
        return NULL;
    }
    made->handle = msy_handle_new(MSY_HANDLE_TABLE, made);
    if (made->handle == NULL ||
        (table->declared != NULL && msy_layout_parse(made->catalog.alloc, table->declared->encoding,
                                                     &made->declared) != MESHSYNC_OK)) {
        msy_table_free(made);
        return NULL;
    }
    made->catalog.naming = table->catalog.naming;
    made->catalog.widens = table->catalog.widens;
    msy_catalog_declare(&made->catalog, made->declared);
    made->owned.release = table_release_owned;
    msy_node_own(table->space->node, &made->owned);
    return (meshsync_table *)made->handle;
}

void meshsync_table_close(meshsync_table *table)
{
    if (table != NULL && msy_table_acquire(table, &table, NULL) == MESHSYNC_OK) {
        msy_node_disown(table->space->node, &table->owned);
        msy_table_free(table);
    }
}

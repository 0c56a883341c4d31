/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Implements meshsync_undo(), whose last step restores the columns of tables.
 *
 * An undo removes no layout, because other rows may need it. In two cases no row that this node has
 * needs the newer columns: after a return to a version before a drop, and after the undo of a load
 * that leaves its table empty. The table then starts a new generation with the earlier layouts.
 *
 * If other rows remain, the columns that the load added only become untyped, so that a corrected
 * file can give them other types. An undo that brings their values back also restores their types.
 */
#include <meshsync/version.h>

#include "api/undo.h"
#include "base/interrupt.h"
#include "table/handle.h"
#include "table/records_write.h"
#include "table/undo_alterations.h"
#include "table/undo_cells.h"

enum { RESTORE_POLL_ROWS = 4096 };

/* One table, with its present and its earlier columns. */
struct restore {
    const struct msy_undone *undone;
    meshsync_snapshot *snapshot; /* The handle of the present state. */
    struct msy_schema schema;
    struct msy_catalog now, then;
};

static meshsync_status restore_add_records(struct restore *restore, meshsync_txn *txn,
                                           meshsync_error *error)
{
    const struct msy_catalog *now = &restore->now;
    const struct msy_catalog *then = &restore->then;
    const bool load = restore->undone->selection->load != NULL;
    /* As after a drop, rows of the load that come back also bring its columns back. A return to a
     * version has its rows already, so it skips a generation to leave the newer columns behind. */
    const struct msy_drop_record drop = {now->generation + (load ? 1 : 2),
                                         load ? now->first_generation : now->generation + 1};
    restore->schema.born = MSY_BORN_PROVISIONAL;
    restore->schema.flags |= MSY_SCHEMA_AFTER_DROP;
    meshsync_status status =
        msy_records_add_drop(txn, now->name, &drop, load ? &restore->schema : NULL, error);
    for (uint32_t i = 0; i < then->layouts.count && status == MESHSYNC_OK; i++) {
        const struct msy_cached_layout *cached = then->layouts.items[i];
        const uint64_t ranks[] = {cached->rank,
                                  cached->retyped   ? MSY_RANK_RETYPED
                                  : cached->untyped ? MSY_RANK_UNTYPED
                                                    : cached->rank,
                                  cached->text ? MSY_RANK_TEXT : cached->rank};
        for (int k = 0; k < 3 && cached->listed == then->builds && status == MESHSYNC_OK; k++) {
            const struct msy_listing listing = {drop.generation, ranks[k], txn->space->node->id};
            if (k == 0 || ranks[k] != ranks[0]) {
                status = msy_records_add_layout(txn, now->name, cached->layout, listing, error);
            }
        }
    }
    for (uint32_t i = 0; i < then->alterations.count && status == MESHSYNC_OK; i++) {
        status = msy_records_copy_alteration(txn, now->name, then->alterations.items[i],
                                             drop.generation, false, error);
    }
    return status;
}

static meshsync_status restore_commit(struct restore *restore, meshsync_txn *txn,
                                      meshsync_error *error)
{
    const meshsync_lineage lineage = {.size = sizeof lineage,
                                      .why = restore->undone->selection->why};
    meshsync_status status = msy_txn_explain(txn, &lineage, error);
    if (status != MESHSYNC_OK) {
        msy_txn_end(txn);
        return status;
    }
    status = meshsync_txn_commit((meshsync_txn *)txn->handle, NULL, NULL, error);
    /* A device that may not drop tables still undoes the rows. */
    return status == MESHSYNC_E_REFUSED ? MESHSYNC_OK : status;
}

/* Returns true if the name has a type in the catalog. */
static bool restore_is_typed(const struct msy_catalog *catalog, const char *name)
{
    return msy_name_index_find(&catalog->index, msy_key_name(name)) < catalog->recorded_count;
}

/* Sets types[i] to the type of some value in slot i of restore->now, if any row has one. */
static meshsync_status restore_find_values(const struct restore *restore, meshsync_snapshot *now,
                                           meshsync_type *types, meshsync_error *error)
{
    meshsync_scan *handle = NULL;
    meshsync_scan *scan = NULL;
    meshsync_table *table = msy_table_new(now->space, msy_key_name(restore->now.name));
    if (table == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    table->reader.as_written = true;
    meshsync_status status =
        meshsync_scan_open(restore->snapshot, table->name, NULL, &handle, error);
    if (status == MESHSYNC_OK) {
        scan = (meshsync_scan *)msy_handle_get(handle, MSY_HANDLE_SCAN, &status, error);
    }
    const uint32_t mark = status == MESHSYNC_OK ? msy_store_mark(scan->snapshot->txn) : 0;
    for (uint64_t rows = 1; status == MESHSYNC_OK; rows++) {
        msy_store_release(scan->snapshot->txn, mark);
        meshsync_table_row row;
        status = msy_table_next(table, scan, &row, error);
        for (size_t i = 0; i < row.cells_count && i < restore->now.slots_count; i++) {
            types[i] = row.cells[i].type.kind != MESHSYNC_KIND_NULL ? row.cells[i].type : types[i];
        }
        status = status == MESHSYNC_E_TYPE && row.key.len > 0 ? MESHSYNC_OK : status;
        if (status == MESHSYNC_OK && rows % RESTORE_POLL_ROWS == 0) {
            status = msy_interrupt_poll(error);
        }
    }
    meshsync_scan_close(handle);
    msy_table_free(table);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Returns true if a layout gave columns their types in the undone load, and they have no values. */
static bool restore_is_unused(const struct restore *restore, const struct msy_cached_layout *cached,
                              const meshsync_type *types)
{
    const struct msy_catalog *now = &restore->now;
    bool adds = false;
    if (restore->undone->selection->load == NULL || cached->listed != now->builds ||
        cached->rank >= MSY_RANK_UNDONE ||
        !msy_catalog_same_key(cached->layout, msy_catalog_key(&restore->then))) {
        return false;
    }
    for (uint32_t i = 0; i < cached->layout->columns_count; i++) {
        const char *name = cached->layout->columns[i].name;
        if (!restore_is_typed(&restore->then, name)) {
            if (types[msy_name_index_find(&now->index, msy_key_name(name))].kind !=
                MESHSYNC_KIND_NULL) {
                return false;
            }
            adds = true;
        }
    }
    return adds;
}

/* Only the load's own records change, so the columns stay typed if another device has used them. */
static meshsync_status restore_add_types(const struct restore *restore, meshsync_snapshot *snapshot,
                                         meshsync_txn *txn, meshsync_error *error)
{
    const struct msy_catalog *now = &restore->now;
    meshsync_type *types =
        (meshsync_type *)msy_new_array(now->alloc, now->slots_count, sizeof *types);
    if (types == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    meshsync_status status = restore_find_values(restore, snapshot, types, error);
    for (uint32_t i = 0; i < now->layouts.count && status == MESHSYNC_OK; i++) {
        const struct msy_cached_layout *cached = now->layouts.items[i];
        const uint8_t *devices[] = {restore->then.omitted_device, NULL};
        const int count = !restore_is_unused(restore, cached, types) ? 0 : cached->retyped ? 2 : 1;
        for (int k = 0; k < count && status == MESHSYNC_OK; k++) {
            const struct msy_listing listing = {now->generation, MSY_RANK_UNDONE, devices[k]};
            status = msy_records_add_layout(txn, now->name, cached->layout, listing, error);
        }
    }
    for (uint32_t i = now->recorded_count; i < now->slots_count && status == MESHSYNC_OK; i++) {
        const meshsync_column column = {now->slots[i].name, types[i]};
        if (column.type.kind != MESHSYNC_KIND_NULL) {
            status = msy_records_add_column(txn, now, &column, now->recorded_count, error);
        }
    }
    msy_free(now->alloc, types, now->slots_count * sizeof *types);
    return status;
}

/* Sets *differs if the table must get the columns in restore->then. */
static meshsync_status restore_compare(struct restore *restore, meshsync_snapshot *now,
                                       meshsync_snapshot *past, bool *differs,
                                       meshsync_error *error)
{
    bool has_rows = false;
    meshsync_status status =
        msy_catalog_refresh(&restore->now, (struct msy_table_view){&now->view, NULL}, error);
    if (status != MESHSYNC_OK || (past == NULL && restore->undone->selection->load == NULL)) {
        return status;
    }
    if (past == NULL) {
        status = msy_schema_has_data(now->txn, now->view.space, &restore->schema, &has_rows);
        restore->then.omits = restore->undone->includes;
        restore->then.omits_user = restore->undone->user;
    }
    if (status != MESHSYNC_OK) {
        return msy_node_collection_failed(status, restore->now.name, error);
    }
    struct msy_view *view = past != NULL ? &past->view : &now->view;
    status = msy_catalog_refresh(&restore->then, (struct msy_table_view){view, NULL}, error);
    *differs = status == MESHSYNC_OK && !has_rows && restore->now.exists && restore->then.exists &&
               (past == NULL || restore->then.generation != restore->now.generation) &&
               !msy_bytes_equal(msy_buf_bytes(&restore->now.description),
                                msy_buf_bytes(&restore->then.description));
    return status;
}

static meshsync_status restore_table(struct restore *restore, meshsync_snapshot *now,
                                     meshsync_snapshot *past, meshsync_error *error)
{
    meshsync_space *space = restore->undone->space;
    meshsync_txn *txn = NULL;
    bool differs = false;
    msy_catalog_init(&restore->now, &space->node->alloc, restore->schema.name);
    msy_catalog_init(&restore->then, &space->node->alloc, restore->schema.name);
    meshsync_status status = restore_compare(restore, now, past, &differs, error);
    const bool added = restore->undone->selection->load != NULL &&
                       restore->then.recorded_count < restore->now.recorded_count;
    const bool retypes = status == MESHSYNC_OK && restore->now.exists &&
                         (added || (restore->now.has_undone && restore->now.untyped_count > 0));
    if ((differs || retypes) && (status = msy_txn_begin(space, &txn, error)) == MESHSYNC_OK) {
        status = differs ? restore_add_records(restore, txn, error)
                         : restore_add_types(restore, now, txn, error);
        if (status == MESHSYNC_OK && txn->work.request.intents_count > 0) {
            status = restore_commit(restore, txn, error);
        } else {
            msy_txn_end(txn);
        }
    }
    msy_catalog_fini(&restore->then);
    msy_catalog_fini(&restore->now);
    return status;
}

static meshsync_status restore_tables(const struct msy_undone *undone, meshsync_snapshot *snapshot,
                                      meshsync_error *error)
{
    const meshsync_undo_selection *selection = undone->selection;
    const bool returns = msy_undo_returns(selection);
    struct restore restore = {.undone = undone, .snapshot = snapshot};
    meshsync_snapshot *handle = NULL;
    meshsync_snapshot *past = NULL;
    meshsync_status status = MESHSYNC_OK;
    meshsync_snapshot *now =
        (meshsync_snapshot *)msy_handle_get(snapshot, MSY_HANDLE_SNAPSHOT, &status, error);
    while (status == MESHSYNC_OK) {
        char after[sizeof restore.schema.name];
        memcpy(after, restore.schema.name, sizeof after);
        status =
            msy_schema_next_live(now->txn, now->view.space, msy_key_name(after), &restore.schema);
        if (status != MESHSYNC_OK) {
            status = status == MESHSYNC_E_END ? status
                                              : msy_node_collection_failed(status, after, error);
            break;
        }
        const bool rewinds = returns && (restore.schema.flags & MSY_SCHEMA_AFTER_DROP) != 0;
        if (selection->collection != NULL &&
            strcmp(selection->collection, restore.schema.name) != 0) {
            continue;
        }
        if (rewinds && past == NULL) {
            status = meshsync_snapshot_open_at((meshsync_space *)undone->space->handle,
                                               selection->to, &handle, error);
            past = status == MESHSYNC_OK ? (meshsync_snapshot *)msy_handle_get(
                                               handle, MSY_HANDLE_SNAPSHOT, &status, error)
                                         : NULL;
        }
        status = status == MESHSYNC_OK ? restore_table(&restore, now, rewinds ? past : NULL, error)
                                       : status;
    }
    meshsync_snapshot_close(handle);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status restore_columns(const struct msy_undone *undone, meshsync_error *error)
{
    meshsync_snapshot *now = NULL;
    meshsync_status status =
        meshsync_snapshot_open((meshsync_space *)undone->space->handle, &now, error);
    status = status == MESHSYNC_OK ? restore_tables(undone, now, error) : status;
    meshsync_snapshot_close(now);
    return status;
}

meshsync_status meshsync_undo(meshsync_space *space, const meshsync_undo_selection *selection,
                              meshsync_undo_report *report, meshsync_error *error)
{
    static const struct msy_undo_hooks hooks = {&msy_undo_cells, msy_undo_alterations,
                                                restore_columns};
    return msy_api_undo(space, selection, &hooks, report, error);
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Implements meshsync_undo(), whose last step restores the columns of tables.
 *
 * An undo removes no layout, because other rows may need it. In two cases no row that this node has
 * needs the newer columns: after a return to a version before a drop, and after the undo of a load
 * that leaves its table empty. The table then starts a new generation with the earlier layouts.
 */
#include <meshsync/version.h>

#include "api/undo.h"
#include "table/catalog.h"
#include "table/records_write.h"

/* One table, with its present and its earlier columns. */
struct restore {
    const struct msy_undone *undone;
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
        if (cached->listed == then->builds) {
            status = msy_records_add_layout(txn, now->name, cached, drop.generation, error);
        }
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

/* Sets *differs if the table must get the columns in restore->then. */
static meshsync_status restore_compare(struct restore *restore, meshsync_snapshot *now,
                                       meshsync_snapshot *past, bool *differs,
                                       meshsync_error *error)
{
    bool has_rows = false;
    meshsync_status status = MESHSYNC_OK;
    if (past == NULL) {
        status = msy_schema_has_data(now->txn, now->view.space, &restore->schema, &has_rows);
        restore->then.omits = restore->undone->includes;
        restore->then.omits_user = restore->undone->user;
    }
    if (status != MESHSYNC_OK || has_rows) {
        return has_rows ? status : msy_node_collection_failed(status, restore->now.name, error);
    }
    status = msy_catalog_refresh(&restore->now, (struct msy_table_view){&now->view, NULL}, error);
    if (status == MESHSYNC_OK) {
        struct msy_view *view = past != NULL ? &past->view : &now->view;
        status = msy_catalog_refresh(&restore->then, (struct msy_table_view){view, NULL}, error);
    }
    *differs = status == MESHSYNC_OK && restore->now.exists && restore->then.exists &&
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
    if (differs && (status = msy_txn_begin(space, &txn, error)) == MESHSYNC_OK) {
        status = restore_add_records(restore, txn, error);
        if (status == MESHSYNC_OK) {
            status = restore_commit(restore, txn, error);
        } else {
            msy_txn_end(txn);
        }
    }
    msy_catalog_fini(&restore->then);
    msy_catalog_fini(&restore->now);
    return status;
}

static meshsync_status restore_tables(const struct msy_undone *undone, meshsync_snapshot *now,
                                      meshsync_error *error)
{
    const meshsync_undo_selection *selection = undone->selection;
    struct restore restore = {.undone = undone};
    meshsync_snapshot *handle = NULL;
    meshsync_snapshot *past = NULL;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK) {
        char after[sizeof restore.schema.name];
        memcpy(after, restore.schema.name, sizeof after);
        status = msy_schema_next(now->txn, now->view.space, msy_key_name(after), &restore.schema);
        if (status != MESHSYNC_OK) {
            status = status == MESHSYNC_E_END ? status
                                              : msy_node_collection_failed(status, after, error);
            break;
        }
        const bool dropped = (restore.schema.flags & MSY_SCHEMA_AFTER_DROP) != 0;
        if ((selection->load == NULL && !dropped) ||
            (selection->collection != NULL &&
             strcmp(selection->collection, restore.schema.name) != 0)) {
            continue;
        }
        if (selection->load == NULL && past == NULL) {
            status = meshsync_snapshot_open_at((meshsync_space *)undone->space->handle,
                                               selection->to, &handle, error);
            past = status == MESHSYNC_OK ? (meshsync_snapshot *)msy_handle_get(
                                               handle, MSY_HANDLE_SNAPSHOT, &status, error)
                                         : NULL;
        }
        status = status == MESHSYNC_OK ? restore_table(&restore, now, past, error) : status;
    }
    meshsync_snapshot_close(handle);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status restore_columns(const struct msy_undone *undone, meshsync_error *error)
{
    const meshsync_undo_selection *selection = undone->selection;
    const bool returns = selection->to != NULL && selection->device == NULL &&
                         selection->since == NULL && selection->until == NULL &&
                         selection->prefix.len == 0;
    meshsync_snapshot *now = NULL;
    if (selection->load == NULL && !returns) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_snapshot_new(undone->space, NULL, &now, error);
    if (status == MESHSYNC_OK) {
        status = restore_tables(undone, now, error);
        msy_snapshot_free(now);
    }
    return status;
}

meshsync_status meshsync_undo(meshsync_space *space, const meshsync_undo_selection *selection,
                              meshsync_undo_report *report, meshsync_error *error)
{
    return msy_api_undo(space, selection, restore_columns, report, error);
}

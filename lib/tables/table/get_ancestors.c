/* SPDX-License-Identifier: Apache-2.0 */
/* Implements meshsync_table_ancestors(). */
#include "api/read.h"
#include "table/ancestors.h"
#include "table/late_writes.h"

static meshsync_status ancestors_find(meshsync_table *table, meshsync_snapshot *snapshot,
                                      meshsync_ancestry *ancestry, meshsync_error *error)
{
    struct msy_view *view = &snapshot->view;
    uint8_t encoded[MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes path;
    meshsync_entry entry;
    if (ancestry->siblings == NULL || ancestry->siblings_count < 2 || snapshot->of_txn) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "ancestry: give at least two siblings, and a snapshot of committed data");
    }
    meshsync_status status =
        msy_check_path(&(meshsync_path){&ancestry->key, 1}, encoded, &path, error);
    if (status == MESHSYNC_OK) { /* This also stamps the view. */
        msy_late_writes_warn(table, snapshot);
        status = msy_catalog_refresh(&table->catalog, (struct msy_table_view){view, NULL}, error);
    }
    status = status == MESHSYNC_OK
                 ? msy_view_get(view, msy_key_name(table->name), path, &entry, error)
                 : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (table->past_stamp != view->stamp || table->past.txn != view->txn) {
        if (table->past_stamp != 0) {
            msy_pathlog_fini(&table->past);
        }
        msy_pathlog_init(&table->past, table->catalog.alloc, view->txn, view->space);
        table->past_stamp = view->stamp;
    }
    msy_arena_reset(&table->write_arena);
    status = msy_ancestors_find(table, &table->past, path, view->leaf.last_lsn, ancestry);
    table->stored.key = ancestry->key;
    return status == MESHSYNC_OK ? status : msy_row_fail(&table->stored, NULL, status, NULL, error);
}

meshsync_status meshsync_table_ancestors(meshsync_table *table, meshsync_snapshot *snapshot,
                                         meshsync_ancestry *ancestry, meshsync_error *error)
{
    meshsync_ancestry full = {.size = sizeof full};
    meshsync_status status = msy_table_enter(&table, &snapshot, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_check_given(ancestry, "ancestry", error);
    if (status == MESHSYNC_OK) {
        status = msy_check_read_sized(ancestry, &full, sizeof full, "ancestry", error);
    }
    status = status == MESHSYNC_OK ? ancestors_find(table, snapshot, &full, error) : status;
    if (status == MESHSYNC_OK) {
        status = msy_check_write_sized(ancestry, &full, sizeof full, "ancestry", error);
    }
    return msy_table_release(table, msy_read_release(snapshot, status));
}

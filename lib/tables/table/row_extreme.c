/* SPDX-License-Identifier: Apache-2.0 */
/* Reads an entry as a table would, so that diffs and feeds select the same row. */
#include "table/row_extreme.h"

#include "base/error.h"
#include "base/path_encoding.h"
#include "table/row_read.h"

struct extreme_table {
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    uint8_t key[MESHSYNC_PATH_BYTES_MAX];
    struct msy_catalog catalog;
    struct msy_row_reader reader;
};

static meshsync_status extreme_read(struct extreme_table *table, struct msy_view *view,
                                    meshsync_entry *entry, meshsync_error *error)
{
    const struct msy_table_view at = {view, NULL};
    meshsync_bytes path = entry->key;
    meshsync_bytes key;
    if (!msy_path_next(&path, table->key, &key) || path.len > 0) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_catalog_refresh(&table->catalog, at, error);
    status = status == MESHSYNC_OK ? msy_row_begin(&table->reader, key, error) : status;
    status = status == MESHSYNC_OK ? msy_row_from_entry(&table->reader, at, entry, error) : status;
    /* The caller finds out itself that a value is no valid row, if it decodes one. */
    return status == MESHSYNC_E_TYPE || status == MESHSYNC_E_LIMIT ? MESHSYNC_OK : status;
}

meshsync_status msy_row_extreme(struct msy_view *view, meshsync_entry *entry, meshsync_error *error)
{
    if (entry->siblings_count < 2 || entry->kind != 0 || view->schema.type != MESHSYNC_REGISTER ||
        (view->schema.view != MESHSYNC_VIEW_MAX && view->schema.view != MESHSYNC_VIEW_MIN)) {
        return MESHSYNC_OK;
    }
    struct extreme_table *table = (struct extreme_table *)msy_new(view->alloc, sizeof *table);
    if (table == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    memcpy(table->name, view->schema.name, sizeof table->name);
    msy_catalog_init(&table->catalog, view->alloc, table->name);
    table->catalog.naming = MESHSYNC_NAMING_CURRENT;
    msy_row_reader_init(&table->reader, &table->catalog);
    const meshsync_status status = extreme_read(table, view, entry, error);
    msy_row_reader_fini(&table->reader);
    msy_catalog_fini(&table->catalog);
    msy_free(view->alloc, table, sizeof *table);
    return status;
}

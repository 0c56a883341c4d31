/* SPDX-License-Identifier: Apache-2.0 */
/* The public functions that add, rename and drop columns, and make them nullable. */
#include "table/handle.h"
#include "table/records_write.h"

struct alter {
    enum msy_alteration_kind kind;
    const char *old;        /* The column to change. */
    meshsync_column column; /* The new name, and the type of an added column. */
    const meshsync_lineage *lineage;
};

static meshsync_status alter_fail(const struct msy_catalog *catalog, meshsync_status status,
                                  const char *name, const char *problem, meshsync_error *error)
{
    char shown[64];
    msy_text_escape(name, shown, sizeof shown);
    return msy_fail(error, status, "table \"%s\": column \"%s\" %s", catalog->name, shown, problem);
}

static const struct msy_field *alter_find(const struct msy_catalog *catalog, const char *name)
{
    for (uint32_t i = 0; i < catalog->slots_count; i++) {
        if (catalog->slots[i].shown != NULL && strcmp(catalog->slots[i].shown, name) == 0) {
            return &catalog->slots[i];
        }
    }
    return NULL;
}

static bool alter_is_key(const struct msy_catalog *catalog, const char *name)
{
    const struct msy_layout *key = msy_catalog_key(catalog);
    bool found = key == NULL && strcmp(name, "key") == 0;
    for (uint32_t i = 0; key != NULL && i < key->key_count; i++) {
        found = found || strcmp(key->key[i].name, name) == 0;
    }
    return found;
}

static meshsync_status alter_check_name(const struct msy_catalog *catalog,
                                        const meshsync_column *column, meshsync_error *error)
{
    struct msy_layout *layout = NULL;
    const meshsync_status status = msy_layout_new(catalog->alloc, (struct msy_columns){column, 1},
                                                  (struct msy_columns){NULL, 0}, &layout, error);
    msy_layout_free(layout);
    return status == MESHSYNC_OK && (alter_find(catalog, column->name) != NULL ||
                                     alter_is_key(catalog, column->name))
               ? alter_fail(catalog, MESHSYNC_E_EXISTS, column->name,
                            "already exists: choose another name", error)
               : status;
}

static meshsync_status alter_add(struct msy_catalog *catalog, meshsync_column column,
                                 meshsync_txn *txn, meshsync_error *error)
{
    meshsync_status status = alter_check_name(catalog, &column, error);
    if (status == MESHSYNC_OK && catalog->slots_count >= MSY_LAYOUT_COLUMNS_MAX) {
        return msy_fail(error, MESHSYNC_E_LIMIT,
                        "a table is limited to %d columns, including dropped ones: use a new table",
                        MSY_LAYOUT_COLUMNS_MAX);
    }
    if (status == MESHSYNC_OK && msy_names_find(catalog, column.name) != NULL) {
        struct msy_alteration record = {.kind = MSY_ALTER_ADD, .name = msy_key_name(column.name)};
        /* Another node may concurrently add a column with a common suffix such as _2. */
        const size_t len = strlen(column.name);
        char *stem = msy_new(catalog->alloc, len + 2);
        if (stem != NULL) {
            memcpy(stem, column.name, len + 1);
            stem[len] = '_';
        }
        column.name = stem != NULL ? msy_names_unused(catalog, stem) : NULL;
        msy_free(catalog->alloc, stem, len + 2);
        if (column.name == NULL) {
            return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
        }
        record.subject = msy_key_name(column.name);
        status = msy_records_add_alteration(txn, catalog, record, error);
    }
    return status == MESHSYNC_OK
               ? msy_records_add_column(txn, catalog, &column, catalog->recorded_count, error)
               : status;
}

static meshsync_status alter_existing(const struct msy_catalog *catalog, const struct alter *alter,
                                      meshsync_txn *txn, meshsync_error *error)
{
    const struct msy_field *slot = alter_find(catalog, alter->old);
    const meshsync_column_name *former = msy_names_find(catalog, alter->old);
    if (alter_is_key(catalog, alter->old)) {
        return alter_fail(catalog, MESHSYNC_E_INVALID, alter->old,
                          "belongs to the key, which cannot change: copy the rows to a new table",
                          error);
    }
    if (slot == NULL) {
        return alter_fail(catalog, MESHSYNC_E_NOT_FOUND, alter->old,
                          catalog->slots_count == 0
                              ? "is not declared: give the table a schema first"
                          : former == NULL          ? "does not exist: check the spelling"
                          : former->current == NULL ? "was already dropped"
                                                    : "was renamed: use its current name",
                          error);
    }
    if (alter->kind == MSY_ALTER_DROP && catalog->names.info.columns_count == slot->types_count) {
        return alter_fail(catalog, MESHSYNC_E_INVALID, alter->old,
                          "is the only one: add another column first, or drop the table", error);
    }
    const meshsync_column renamed = {alter->column.name, slot->type};
    const meshsync_status status =
        alter->kind == MSY_ALTER_RENAME ? alter_check_name(catalog, &renamed, error) : MESHSYNC_OK;
    const struct msy_alteration record = {.kind = alter->kind,
                                          .subject = msy_key_name(slot->name),
                                          .name = msy_key_name(renamed.name)};
    return status == MESHSYNC_OK ? msy_records_add_alteration(txn, catalog, record, error) : status;
}

/* `table` declares nothing, so it has only the recorded columns. */
static meshsync_status alter_commit(meshsync_table *table, const struct alter *alter,
                                    meshsync_token *token, meshsync_error *error)
{
    struct msy_catalog *catalog = &table->catalog;
    meshsync_txn *txn = NULL;
    catalog->naming = MESHSYNC_NAMING_CURRENT;
    meshsync_status status = msy_table_learn(table, error);
    if (status == MESHSYNC_OK && !catalog->exists) {
        return msy_fail_because(error, MESHSYNC_E_NOT_FOUND, MESHSYNC_REASON_NO_TABLE,
                                "there is no collection \"%s\"", table->name);
    }
    status = status == MESHSYNC_OK ? msy_table_check_type(table, catalog->type, error) : status;
    status = status == MESHSYNC_OK ? msy_node_may_write(table->space->node, error) : status;
    status = status == MESHSYNC_OK ? msy_txn_begin(table->space, &txn, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = meshsync_txn_explain((meshsync_txn *)txn->handle, alter->lineage, error);
    if (status == MESHSYNC_OK) {
        status = alter->kind == MSY_ALTER_ADD ? alter_add(catalog, alter->column, txn, error)
                                              : alter_existing(catalog, alter, txn, error);
    }
    if (status != MESHSYNC_OK) {
        msy_txn_end(txn);
        return status;
    }
    return meshsync_txn_commit((meshsync_txn *)txn->handle, NULL, token, error);
}

static meshsync_status alter_run(meshsync_table *table, const struct alter *alter,
                                 meshsync_token *token, meshsync_error *error)
{
    if (token != NULL) {
        token->len = 0;
    }
    meshsync_status status = msy_table_acquire(table, &table, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    meshsync_node *node = table->space->node;
    status = msy_check_given(alter->old, "column", error);
    status = status == MESHSYNC_OK ? msy_check_given(alter->column.name, "name", error) : status;
    status = status == MESHSYNC_OK ? msy_check_enter(node, error) : status;
    if (status != MESHSYNC_OK) {
        return msy_table_release(table, status);
    }
    meshsync_table *plain = msy_table_new(table->space, msy_key_name(table->name));
    if (plain != NULL) {
        status = alter_commit(plain, alter, token, error);
        msy_table_free(plain);
    } else {
        status = msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    if (status == MESHSYNC_OK && alter->kind == MSY_ALTER_ADD) {
        status = msy_table_learn(table, error);
    }
    status = msy_table_release(table, status);
    msy_progress_leave(&node->progress);
    return status;
}

meshsync_status meshsync_table_drop_column(meshsync_table *table, const char *column,
                                           const meshsync_lineage *lineage, meshsync_token *token,
                                           meshsync_error *error)
{
    const struct alter alter = {MSY_ALTER_DROP, column, {.name = column}, lineage};
    return alter_run(table, &alter, token, error);
}

meshsync_status meshsync_table_rename_column(meshsync_table *table, const char *column,
                                             const char *name, const meshsync_lineage *lineage,
                                             meshsync_token *token, meshsync_error *error)
{
    const struct alter alter = {MSY_ALTER_RENAME, column, {.name = name}, lineage};
    return alter_run(table, &alter, token, error);
}

meshsync_status meshsync_table_make_nullable(meshsync_table *table, const char *column,
                                             const meshsync_lineage *lineage, meshsync_token *token,
                                             meshsync_error *error)
{
    const struct alter alter = {MSY_ALTER_NULLABLE, column, {.name = column}, lineage};
    return alter_run(table, &alter, token, error);
}

meshsync_status meshsync_table_add_column(meshsync_table *table, const meshsync_column *column,
                                          const meshsync_lineage *lineage, meshsync_token *token,
                                          meshsync_error *error)
{
    const meshsync_column added = column != NULL ? *column : (meshsync_column){.name = NULL};
    const struct alter alter = {MSY_ALTER_ADD, added.name, added, lineage};
    return alter_run(table, &alter, token, error);
}

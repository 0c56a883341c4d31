/* SPDX-License-Identifier: Apache-2.0 */
/* Implements meshsync_table_put(): checks the cells against the table's columns, and repeats the
 * writes of a transaction if a row changed before the commit. */
#include "state/read_set.h"
#include "table/cell_convert.h"
#include "table/form.h"
#include "table/records_write.h"
#include "table/retype.h"
#include "table/row_write.h"
#include "table/value_cells.h"

/* A commit is repeated only if another one succeeded on the same row, so threads that compete for
 * one row need about as many attempts as there are threads. */
enum { PUT_TRIES_MAX = 10000 };

static meshsync_status put_commit(meshsync_txn *txn, const meshsync_commit_options *options,
                                  meshsync_token *token, meshsync_error *error);

static const struct msy_txn_hooks put_hooks = {.commit = put_commit,
                                               .release = msy_txn_rows_release};

static meshsync_status put_acquire(const meshsync_txn *handle, meshsync_txn **txn,
                                   meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    *txn = (meshsync_txn *)msy_handle_get(handle, MSY_HANDLE_TXN, &status, error);
    return status == MESHSYNC_OK ? msy_exclusive_acquire(&(*txn)->exclusive, "transaction", error)
                                 : status;
}

/* ---- Committing ---- */

/* Adds the intents of a failed request to a new transaction, with the rows combined again. */
static meshsync_status put_rebuild(meshsync_txn *txn, const struct msy_request *failed,
                                   meshsync_error *error)
{
    meshsync_table *table = NULL;
    struct msy_txn_rows *rows = NULL;
    struct msy_intent intent;
    meshsync_status status = msy_txn_rows_open(txn, &put_hooks, &rows, error);
    txn->has_references = true; /* The copied intents may have some. */
    for (size_t at = 0; status == MESHSYNC_OK && msy_request_next(failed, &at, &intent);) {
        if (intent.collection.len == 0) {
            status = msy_txn_rows_add_record(txn, &intent, error);
            continue;
        }
        if (intent.condition != MSY_IF_UNCHANGED) {
            status = msy_txn_add(txn, &intent, error);
            continue;
        }
        if (table != NULL && !msy_bytes_equal(intent.collection, msy_key_name(table->name))) {
            msy_table_free(table);
            table = NULL;
        }
        table = table != NULL ? table : msy_table_new(txn->space, intent.collection);
        meshsync_value value;
        (void)msy_value_decode_timed(intent.payload, &value);
        status = table == NULL ? msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory")
                 : msy_value_is_object(&value) ? msy_object_write_again(table, txn, &intent, error)
                                               : msy_row_write_again(table, txn, &intent, error);
    }
    if (table != NULL) {
        msy_table_free(table);
    }
    return status;
}

/* Commits an acquired transaction as meshsync_txn_commit() does without the hook. */
static meshsync_status put_commit_once(meshsync_txn *txn, const meshsync_commit_options *options,
                                       meshsync_token *token, meshsync_error *error)
{
    msy_txn_rows_release(txn);
    msy_exclusive_release(&txn->exclusive);
    return meshsync_txn_commit((meshsync_txn *)txn->handle, options, token, error);
}

static meshsync_status put_commit_again(meshsync_space *space, const struct msy_request *failed,
                                        bool unchecked, const meshsync_commit_options *options,
                                        meshsync_token *token, meshsync_error *error)
{
    meshsync_txn *txn = NULL;
    meshsync_status status = msy_txn_begin(space, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    txn->has_rules = true; /* Not known, because no type is looked up. */
    txn->unchecked = unchecked;
    status = put_rebuild(txn, failed, error);
    if (status == MESHSYNC_OK &&
        (msy_buf_append(&txn->meta, failed->meta.data, failed->meta.len) != MESHSYNC_OK ||
         msy_buf_append(&txn->checks, failed->checks.data, failed->checks.len) != MESHSYNC_OK)) {
        status = msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    if (status != MESHSYNC_OK) {
        msy_txn_end(txn);
        return status;
    }
    return put_commit_once(txn, options, token, error);
}

static meshsync_status put_commit(meshsync_txn *txn, const meshsync_commit_options *options,
                                  meshsync_token *token, meshsync_error *error)
{
    meshsync_space *space = txn->space;
    const size_t len = txn->work.request.bytes.len;
    const bool unchecked = txn->unchecked;
    struct msy_request copy = {.intents_count = 0};
    meshsync_error inner;
    if (msy_progress_enter(&space->node->progress) != MESHSYNC_OK) {
        return put_commit_once(txn, options, token, error);
    }
    /* A commit consumes its transaction, so keep the request, its metadata and its checks. */
    msy_buf_init(&copy.bytes, &space->node->alloc, SIZE_MAX / 2);
    meshsync_status status = msy_txn_end_reads(txn, NULL);
    if (status == MESHSYNC_OK) {
        status = msy_buf_reserve(&copy.bytes, len + txn->meta.len + txn->checks.len + 1);
    }
    if (status == MESHSYNC_OK) {
        (void)msy_buf_append(&copy.bytes, txn->work.request.bytes.data, len);
        (void)msy_buf_append(&copy.bytes, txn->meta.data, txn->meta.len);
        copy.meta = msy_bytes(copy.bytes.data + len, txn->meta.len);
        (void)msy_buf_append(&copy.bytes, txn->checks.data, txn->checks.len);
        copy.checks = msy_bytes(copy.meta.data + copy.meta.len, txn->checks.len);
        copy.bytes.len = len;
        status = put_commit_once(txn, options, token, &inner);
    } else {
        msy_txn_end(txn);
        (void)msy_fail(&inner, status, "out of memory");
    }
    for (uint32_t i = 0; i < PUT_TRIES_MAX && status == MESHSYNC_E_CONFLICT &&
                         msy_error_reason(&inner) == MESHSYNC_REASON_ROW_CHANGED;
         i++) {
        status = put_commit_again(space, &copy, unchecked, options, token, &inner);
    }
    if (status != MESHSYNC_OK && error != NULL) {
        *error = inner;
    }
    msy_buf_fini(&copy.bytes);
    msy_progress_leave(&space->node->progress);
    return status;
}

meshsync_status msy_table_add_known(meshsync_table *table, meshsync_txn *txn, meshsync_error *error)
{
    struct msy_txn_rows *rows = NULL;
    meshsync_status status = msy_txn_rows_open(txn, &put_hooks, &rows, error);
    status = status == MESHSYNC_OK ? msy_row_write_record(table, txn, table->known, error) : status;
    status = status == MESHSYNC_OK ? msy_records_add_types(&table->catalog, txn, NULL, 0, error)
                                   : status;
    msy_txn_rows_pause(txn);
    return status;
}

meshsync_status msy_table_record_known(meshsync_table *table, meshsync_error *error)
{
    meshsync_txn *txn = NULL;
    meshsync_status status = msy_node_may_write(table->space->node, error);
    status = status == MESHSYNC_OK ? msy_txn_begin(table->space, &txn, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_table_add_known(table, txn, error);
    if (status != MESHSYNC_OK) {
        msy_txn_end(txn);
        return status;
    }
    return put_commit_once(txn, NULL, NULL, error);
}

/* ---- Converting the cells ---- */

/* Converts a cell to its column's type. A name with several types takes the one that the cell has,
 * or else the first that holds it. */
static meshsync_status put_convert_slot(meshsync_table *table, const struct msy_field *slot,
                                        const meshsync_cell *cell, meshsync_cell *out,
                                        meshsync_error *error)
{
    const struct msy_catalog *catalog = &table->catalog;
    if (slot->declared || slot->types_count == 1) {
        return msy_retype_write(slot->text, cell, &slot->type, &table->write_arena, out, error);
    }
    if (msy_catalog_has_type(catalog, slot, &cell->type)) {
        return msy_cell_convert(cell, &cell->type, &table->write_arena, out, error);
    }
    meshsync_status status = MESHSYNC_E_TYPE;
    for (uint32_t i = 0; i < slot->types_count && status == MESHSYNC_E_TYPE; i++) {
        status = msy_cell_convert(cell, &catalog->columns[slot->first + i].type,
                                  &table->write_arena, out, error);
    }
    return status;
}

/* Validates a cell whose name is not a column, and keeps its own type. */
static meshsync_status put_convert_unknown(meshsync_table *table, const meshsync_cell *cell,
                                           meshsync_cell *out, meshsync_error *error)
{
    meshsync_type type = cell->type;
    type.kind = type.kind == MESHSYNC_KIND_NULL ? MESHSYNC_KIND_STR : type.kind;
    return msy_type_valid(&type)
               ? msy_cell_convert(cell, &type, &table->write_arena, out, error)
               : msy_fail(error, MESHSYNC_E_INVALID, "the cell's type is malformed");
}

/* Returns the type of a cell. A list gets the common type of its items, if they have values. */
static meshsync_type put_own_type(const meshsync_cell *cell, uint32_t depth)
{
    meshsync_type type = {.kind = MESHSYNC_KIND_NULL};
    if (cell->type.lists == 0 || cell->items == NULL || depth == MESHSYNC_LISTS_MAX) {
        return cell->type;
    }
    for (size_t i = 0; i < cell->items_count; i++) {
        const meshsync_type item = put_own_type(&cell->items[i], depth + 1);
        if (msy_type_valid(&item)) {
            (void)msy_type_widen(&type, &item); /* The conversion reports an item that differs. */
        }
    }
    type.lists += 1;
    return type.kind != MESHSYNC_KIND_NULL ? type : cell->type;
}

/* Converts the first value of an untyped column to the type that the column gets. */
static meshsync_status put_convert_untyped(meshsync_table *table, const meshsync_cell *cell,
                                           meshsync_cell *out, meshsync_error *error)
{
    meshsync_cell typed = *cell;
    typed.type = put_own_type(cell, 0);
    meshsync_status status = put_convert_unknown(table, &typed, out, error);
    status = status == MESHSYNC_OK ? msy_cell_infer(out, &table->write_arena, error) : status;
    if (status != MESHSYNC_OK || msy_cell_is_null(out)) {
        return status;
    }
    typed = *out;
    typed.type.precision = typed.type.kind == MESHSYNC_KIND_DECIMAL ? MSY_DECIMAL_DIGITS_MAX : 0;
    return put_convert_unknown(table, &typed, out, error);
}

/* Converts one cell into the write. `at` is its position in the handle's layout, if it has one. */
static meshsync_status put_cell(struct msy_row_write *write, const meshsync_cell *cell, uint32_t at,
                                struct msy_name_index *others, meshsync_error *error)
{
    meshsync_table *table = write->table;
    const bool known = at != MSY_NAME_ABSENT;
    meshsync_status status = MESHSYNC_OK;
    if (known) {
        status = write->roles[at] == MSY_CELL_KEPT ? MESHSYNC_OK : MESHSYNC_E_EXISTS;
    } else {
        at = write->count++;
        status = msy_name_index_add(others, table->catalog.alloc, msy_key_name(cell->name), at);
    }
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status == MESHSYNC_E_EXISTS ? MESHSYNC_E_INVALID : status,
                        "the row has two cells with this name");
    }
    meshsync_cell *out = &write->cells[at];
    write->roles[at] = MSY_CELL_SET;
    if (known && !table->known_clashes && !table->catalog.has_text) {
        return msy_cell_convert(cell, &write->layout->columns[at].type, &table->write_arena, out,
                                error);
    }
    const uint32_t slot = msy_name_index_find(&table->catalog.index, msy_key_name(cell->name));
    if (slot == MSY_NAME_ABSENT) {
        write->roles[at] = MSY_CELL_UNKNOWN;
        return put_convert_unknown(table, cell, out, error);
    }
    status = msy_catalog_is_untyped(&table->catalog, slot)
                 ? put_convert_untyped(table, cell, out, error)
                 : put_convert_slot(table, &table->catalog.slots[slot], cell, out, error);
    write->fits =
        write->fits && status == MESHSYNC_OK && known &&
        (msy_cell_is_null(out) || msy_type_equal(&out->type, &write->layout->columns[at].type));
    return status;
}

static meshsync_status put_cells(struct msy_row_write *write, const meshsync_table_write *row,
                                 meshsync_error *error)
{
    meshsync_table *table = write->table;
    const struct msy_layout *layout = table->known;
    const size_t most = layout->columns_count + row->cells_count;
    struct msy_name_index others = {.count = 0};
    meshsync_error inner;
    meshsync_status status = MESHSYNC_OK;
    msy_arena_reset(&table->write_arena);
    write->cells =
        (meshsync_cell *)msy_arena_take(&table->write_arena, most * sizeof *write->cells);
    write->roles = (uint8_t *)msy_arena_take(&table->write_arena, most);
    if (write->cells == NULL || write->roles == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    memset(write->roles, MSY_CELL_KEPT, most);
    write->layout = layout;
    write->count = layout->columns_count;
    write->fits = write->complete = true;
    table->stored.key = write->key;
    for (uint32_t i = 0; i < row->cells_count && status == MESHSYNC_OK; i++) {
        const char *name = row->cells[i].name;
        if (write->typed != NULL && write->typed->absent != NULL && write->typed->absent[i]) {
            continue;
        }
        if (name == NULL) {
            status =
                msy_row_fail(&table->stored, NULL, MESHSYNC_E_INVALID, "a cell has no name", error);
            break;
        }
        const meshsync_cell *cell = &row->cells[i];
        meshsync_cell renamed;
        if (table->catalog.translates) {
            if ((status = msy_names_for_write(&table->catalog, name, !msy_cell_is_null(cell), &name,
                                              error)) != MESHSYNC_OK) {
                break;
            }
            renamed = *cell;
            renamed.name = name;
            cell = &renamed;
        }
        const bool in_order =
            i < layout->columns_count &&
            (name == layout->columns[i].name || strcmp(name, layout->columns[i].name) == 0);
        status = put_cell(write, cell, in_order ? i : msy_layout_find(layout, msy_key_name(name)),
                          &others, &inner);
        status = status == MESHSYNC_OK
                     ? status
                     : msy_row_fail_from(&table->stored, name, status, &inner, error);
    }
    if (others.cap > 0) {
        msy_name_index_fini(&others, table->catalog.alloc);
    }
    for (uint32_t i = 0; i < layout->columns_count; i++) {
        if (write->roles[i] == MSY_CELL_KEPT) {
            write->cells[i] = (meshsync_cell){.name = layout->columns[i].name};
            write->roles[i] = row->mode == MESHSYNC_ROW_REPLACE ? MSY_CELL_SET : MSY_CELL_KEPT;
            write->complete = write->complete && row->mode == MESHSYNC_ROW_REPLACE;
        }
    }
    return status;
}

/* Uses the cells as they are. Returns false if they are not those of the handle's layout. */
static bool put_typed_cells(struct msy_row_write *write)
{
    meshsync_table *table = write->table;
    const struct msy_layout *layout = table->known;
    struct msy_typed_cells *typed = write->typed;
    if (typed == NULL || table->known_clashes || table->catalog.translates ||
        layout->columns_count == 0) {
        return false;
    }
    if (memcmp(typed->id, layout->id, sizeof layout->id) != 0) {
        if (!msy_row_has_columns(layout, typed->columns.items, (uint32_t)typed->columns.count)) {
            return false;
        }
        memcpy(typed->id, layout->id, sizeof layout->id);
    }
    msy_arena_reset(&table->write_arena);
    write->roles = (uint8_t *)msy_arena_take(&table->write_arena, layout->columns_count);
    if (write->roles == NULL) {
        return false;
    }
    memset(write->roles, MSY_CELL_SET, layout->columns_count);
    write->cells = typed->cells;
    write->layout = layout;
    write->count = layout->columns_count;
    write->fits = write->complete = true;
    for (uint32_t i = 0; typed->absent != NULL && i < layout->columns_count; i++) {
        if (typed->absent[i]) {
            write->cells[i] = (meshsync_cell){.name = layout->columns[i].name};
            write->roles[i] = MSY_CELL_KEPT;
            write->complete = false;
        }
    }
    table->stored.key = write->key;
    return true;
}

/* ---- Writing ---- */

static meshsync_status put_check(const meshsync_table_write *row, meshsync_error *error)
{
    const meshsync_condition *condition = &row->condition;
    const bool needs_context =
        condition->kind == MESHSYNC_IF_CONTEXT || condition->kind == MESHSYNC_WITH_CONTEXT;
    if (row->reserved != 0 || condition->reserved != 0) {
        return msy_fail(error, MESHSYNC_E_UNSUPPORTED, "row: reserved is not 0");
    }
    if (row->mode != MESHSYNC_ROW_REPLACE && row->mode != MESHSYNC_ROW_UPDATE) {
        return msy_fail(error, MESHSYNC_E_INVALID, "row: mode %d is neither REPLACE nor UPDATE",
                        (int)row->mode);
    }
    if (condition->kind < MESHSYNC_IF_ANY || condition->kind > MESHSYNC_WITH_CONTEXT) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "condition: kind %d is outside the range %d to %d", (int)condition->kind,
                        (int)MESHSYNC_IF_ANY, (int)MESHSYNC_WITH_CONTEXT);
    }
    if (needs_context && (condition->context.data == NULL || condition->context.len == 0)) {
        return msy_fail(error, MESHSYNC_E_INVALID, "condition: kind %d needs a context",
                        (int)condition->kind);
    }
    if (row->cells_count > MESHSYNC_TXN_OPS_MAX) {
        return msy_fail(error, MESHSYNC_E_LIMIT, "a row is limited to %d columns",
                        MSY_LAYOUT_COLUMNS_MAX);
    }
    return row->cells_count > 0 ? msy_check_given(row->cells, "row: cells", error) : MESHSYNC_OK;
}

/* Checks the row against the table's columns. */
static meshsync_status put_prepare(struct msy_row_write *write, const meshsync_table_write *row,
                                   meshsync_error *error)
{
    meshsync_table *table = write->table;
    const struct msy_catalog *catalog = &table->catalog;
    meshsync_status status = msy_txn_rows_open(write->txn, &put_hooks, &write->rows, error);
    if (status == MESHSYNC_OK) {
        const struct msy_table_view at = {&write->rows->view, write->txn};
        msy_store_release(at.view->txn, 0);
        status = msy_catalog_refresh(&table->catalog, at, error);
    }
    if (status == MESHSYNC_OK && catalog->mismatch.status != MESHSYNC_OK) {
        return msy_fail_from(error, catalog->mismatch.status, &catalog->mismatch, "%s",
                             catalog->mismatch.message);
    }
    status = status == MESHSYNC_OK ? msy_table_update_known(table, false, error) : status;
    return status == MESHSYNC_OK && !put_typed_cells(write) ? put_cells(write, row, error) : status;
}

/* Like put_prepare(), but creates a missing table, and reads the columns again if the row has a
 * name
 * that the transaction has not seen. */
static meshsync_status put_prepare_current(struct msy_row_write *write,
                                           const meshsync_table_write *row, meshsync_error *error)
{
    const struct msy_catalog *catalog = &write->table->catalog;
    meshsync_status status = put_prepare(write, row, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const bool unknown = memchr(write->roles, MSY_CELL_UNKNOWN, write->count) != NULL;
    if (catalog->exists && !unknown) {
        return MESHSYNC_OK;
    }
    if (!catalog->exists && unknown) {
        return msy_fail_because(
            error, MESHSYNC_E_NOT_FOUND, MESHSYNC_REASON_NO_TABLE,
            "there is no table \"%s\" with these columns: open it with a schema",
            write->table->name);
    }
    msy_txn_rows_pause(write->txn);
    write->rows->view.stamp = 0;
    write->rows->view.schema_known = false;
    status = catalog->exists ? MESHSYNC_OK : msy_table_create(write->table, error);
    return status == MESHSYNC_OK ? put_prepare(write, row, error) : status;
}

static meshsync_status put_fields(struct msy_row_write *write, const meshsync_table_write *row,
                                  meshsync_error *error)
{
    meshsync_txn *txn = write->txn;
    if (row->condition.kind != MESHSYNC_IF_ANY &&
        (row->mode != MESHSYNC_ROW_UPDATE || row->cells_count != 1)) {
        return msy_fail(
            error, MESHSYNC_E_UNSUPPORTED,
            "table \"%s\" is stored by column, so only an update of one cell can have a "
            "condition",
            write->table->name);
    }
    /* Unchanged cells are those that the transaction itself sees. */
    meshsync_error inner;
    meshsync_status status = msy_txn_pin(txn, msy_check_inner(&inner));
    status = msy_check_forward(status, &inner, "reading own writes", error);
    status = status == MESHSYNC_OK ? msy_snapshot_check(&txn->snapshot, error) : status;
    struct msy_read_set *reads = msy_reads_pause(&txn->snapshot.view);
    status = status == MESHSYNC_OK ? msy_row_write_fields(write, error) : status;
    txn->snapshot.view.reads = reads;
    return status;
}

/* Records the types of the untyped and tentative columns for which the row has values. */
static meshsync_status put_record_types(const struct msy_row_write *write, meshsync_error *error)
{
    const struct msy_catalog *catalog = &write->table->catalog;
    meshsync_status status =
        catalog->has_tentative || catalog->has_retyping
            ? msy_records_add_types(catalog, write->txn, write->cells, write->count, error)
            : MESHSYNC_OK;
    for (uint32_t i = write->layout->columns_count; i < write->count && status == MESHSYNC_OK;
         i++) {
        const meshsync_column column = {write->cells[i].name, write->cells[i].type};
        const uint32_t slot = msy_name_index_find(&catalog->index, msy_key_name(column.name));
        if (msy_catalog_is_untyped(catalog, slot) && !msy_cell_is_null(&write->cells[i])) {
            status = msy_records_add_column(write->txn, catalog, &column, catalog->recorded_count,
                                            error);
        }
    }
    return status;
}

static meshsync_status put_object(struct msy_row_write *write, const meshsync_table_write *row,
                                  meshsync_error *error)
{
    meshsync_table *table = write->table;
    meshsync_txn *txn = write->txn;
    const meshsync_value value = {.type = MESHSYNC_VALUE_MSGPACK, .bytes = row->object};
    int32_t type = 0;
    if (row->cells_count > 0 || row->object.data == NULL || !msy_value_is_object(&value)) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "row: object must be a canonical msgpack map, in place of cells");
    }
    const meshsync_bytes name = msy_key_name(table->name);
    meshsync_status status = msy_txn_type(txn, name, &type, error);
    if (status == MESHSYNC_OK && type != MESHSYNC_REGISTER) {
        return msy_fail(error, MESHSYNC_E_TYPE,
                        "only a register stores objects, and \"%s\" is a %s", table->name,
                        msy_schema_type_name(type));
    }
    write->complete = row->mode == MESHSYNC_ROW_REPLACE;
    /* An insert reads nothing else, so a run of new keys opens the store only once. */
    write->rows = write->complete ? msy_txn_rows_vacant(txn, name, write->path) : NULL;
    if (status == MESHSYNC_OK && write->rows == NULL &&
        (status = msy_txn_rows_open(txn, &put_hooks, &write->rows, error)) == MESHSYNC_OK) {
        msy_store_release(write->rows->view.txn, 0);
    }
    if (status == MESHSYNC_OK) { /* The merge reads no layout, so the catalog may be outdated. */
        msy_arena_reset(&table->write_arena);
        write->forces = !write->complete;
        write->keeps_expiry = write->forces && (txn->ttl_ms | txn->due_ms) == 0;
        status = msy_object_write(write, &value, error);
    }
    return status;
}

static meshsync_status put_row(meshsync_table *table, meshsync_txn *txn,
                               const meshsync_table_write *row, struct msy_typed_cells *typed,
                               meshsync_error *error)
{
    const meshsync_path key = {&row->key, 1};
    uint8_t encoded[MESHSYNC_PATH_BYTES_MAX];
    struct msy_row_write write = {.table = table, .txn = txn, .key = row->key, .typed = typed};
    int32_t type = 0;
    meshsync_status status = msy_table_check_space(table, txn->space, error);
    status = status == MESHSYNC_OK ? put_check(row, error) : status;
    status = status == MESHSYNC_OK ? msy_check_path(&key, encoded, &write.path, error) : status;
    write.condition.kind = row->condition.kind;
    if (row->condition.kind > MESHSYNC_IF_ABSENT) {
        write.condition.context = row->condition.context;
    }
    if (status == MESHSYNC_OK && row->object.len > 0) {
        return put_object(&write, row, error);
    }
    status = status == MESHSYNC_OK ? put_prepare_current(&write, row, error) : status;
    status =
        status == MESHSYNC_OK ? msy_txn_type(txn, msy_key_name(table->name), &type, error) : status;
    status = status == MESHSYNC_OK ? msy_table_check_type(table, type, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    write.keeps_expiry = (txn->ttl_ms | txn->due_ms) == 0 &&
                         (row->mode == MESHSYNC_ROW_UPDATE || !msy_row_write_is_whole(&write));
    write.forces = typed != NULL ? typed->rewrite : row->mode == MESHSYNC_ROW_UPDATE;
    const struct msy_txn_mark mark = msy_txn_rows_mark(txn);
    status = put_record_types(&write, error);
    status = status == MESHSYNC_OK ? msy_form_put(&write, error) : status;
    if (status == MESHSYNC_OK) {
        status = type == MESHSYNC_MAP ? put_fields(&write, row, error)
                                      : msy_row_write_value(&write, error);
    }
    if (status != MESHSYNC_OK) {
        msy_txn_rows_rollback(txn, &mark);
        memset(table->recorded, 0, sizeof table->recorded);
    }
    return status;
}

meshsync_status msy_table_put(meshsync_table *table, meshsync_txn *txn,
                              const meshsync_table_write *row, struct msy_typed_cells *typed,
                              meshsync_error *error)
{
    meshsync_status status = put_acquire(txn, &txn, error);
    if (status == MESHSYNC_OK) {
        status = put_row(table, txn, row, typed, error);
        msy_exclusive_release(&txn->exclusive);
    }
    return status;
}

void msy_table_put_pause(meshsync_txn *txn)
{
    if (put_acquire(txn, &txn, NULL) == MESHSYNC_OK) {
        msy_txn_rows_pause(txn);
        msy_exclusive_release(&txn->exclusive);
    }
}

meshsync_status meshsync_table_put(meshsync_table *table, meshsync_txn *txn,
                                   const meshsync_table_write *row, meshsync_error *error)
{
    meshsync_table_write full = {.size = sizeof full};
    meshsync_status status = msy_check_given(row, "row", error);
    status = status == MESHSYNC_OK ? msy_check_read_sized(row, &full, sizeof full, "row", error)
                                   : status;
    status = status == MESHSYNC_OK ? msy_table_acquire(table, &table, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = put_acquire(txn, &txn, error);
    if (status == MESHSYNC_OK) {
        status = put_row(table, txn, &full, NULL, error);
        msy_txn_rows_pause(txn);
        msy_exclusive_release(&txn->exclusive);
    }
    return msy_table_release(table, status);
}

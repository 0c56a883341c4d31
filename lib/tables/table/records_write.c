/* SPDX-License-Identifier: Apache-2.0 */
/* Adds drop records, load records, and layout records that belong to no row, to a transaction. */
#include "table/records_write.h"

#include "base/path_encoding.h"
#include "secure/crypto.h"
#include "table/notice.h"
#include "table/txn_rows.h"

/* Writes `array`, which was encoded with the status `encoded`, and empties it. */
static meshsync_status records_add(meshsync_txn *txn, meshsync_bytes path, struct msy_buf *array,
                                   meshsync_status encoded, meshsync_error *error)
{
    const meshsync_value value = {.type = MESHSYNC_VALUE_MSGPACK, .bytes = msy_buf_bytes(array)};
    struct msy_intent intent = {.type = MSY_INTENT_PUT, .path = path};
    const meshsync_status status = encoded == MESHSYNC_OK
                                       ? msy_txn_encode(txn, &value, &intent.payload, error)
                                       : msy_fail(error, encoded, "out of memory");
    msy_buf_reset(array);
    if (status != MESHSYNC_OK) {
        return status;
    }
    /* A transaction that has written rows must also see the record when it reads them. */
    return txn->hooks != NULL ? msy_txn_rows_add_record(txn, &intent, error)
                              : msy_txn_add(txn, &intent, error);
}

meshsync_status msy_records_add_drop(meshsync_txn *txn, const char *table,
                                     const struct msy_drop_record *record,
                                     const struct msy_schema *schema, meshsync_error *error)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    struct msy_buf array;
    msy_buf_init(&array, &txn->space->node->alloc, MESHSYNC_VALUE_BYTES_MAX);
    /* The delete makes the commit require that right, even if the table has no rows. */
    const struct msy_intent remove = {.type = MSY_INTENT_DELETE,
                                      .path = msy_layout_path(path, table, NULL, NULL)};
    meshsync_status status = msy_txn_add(txn, &remove, error);
    if (status == MESHSYNC_OK) {
        status =
            records_add(txn, remove.path, &array, msy_drop_record_write(record, &array), error);
    }
    if (status == MESHSYNC_OK && schema != NULL) {
        status = records_add(txn, msy_schema_path(path, msy_key_name(table)), &array,
                             msy_schema_write(schema, &array), error);
    }
    msy_buf_fini(&array);
    return status;
}

meshsync_status msy_records_add_load(meshsync_txn *txn, const char *table, meshsync_error *error)
{
    static const uint8_t record[] = {0x91, 1}; /* An array that holds only its version. */
    meshsync_node *node = txn->space->node;
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    struct msy_buf array;
    (void)msy_path_append(path, &len, sizeof path, msy_key_name("load")); /* All parts fit. */
    (void)msy_path_append(path, &len, sizeof path, msy_key_name(table));
    (void)msy_path_append(path, &len, sizeof path, msy_bytes(node->id, MESHSYNC_NODE_ID_BYTES));
    msy_buf_init(&array, &node->alloc, MESHSYNC_VALUE_BYTES_MAX);
    const meshsync_status status = records_add(
        txn, msy_bytes(path, len), &array, msy_buf_append(&array, record, sizeof record), error);
    msy_buf_fini(&array);
    return status;
}

meshsync_status msy_records_add_layout(meshsync_txn *txn, const char *table,
                                       const struct msy_layout *layout, struct msy_listing listing,
                                       meshsync_error *error)
{
    const struct msy_layout_record record = {listing.generation, listing.rank, layout->encoding};
    /* These records must not replace a device's record of an equal layout. */
    static const uint8_t text_device[MESHSYNC_NODE_ID_BYTES] = {0};
    const bool shared = listing.rank == MSY_RANK_UNTYPED || listing.rank == MSY_RANK_RETYPED;
    const uint8_t *device = shared                          ? NULL
                            : listing.rank == MSY_RANK_TEXT ? text_device
                                                            : listing.device;
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    struct msy_buf array;
    msy_buf_init(&array, &txn->space->node->alloc, MESHSYNC_VALUE_BYTES_MAX);
    const meshsync_status status =
        records_add(txn, msy_layout_path(path, table, layout->id, device), &array,
                    msy_layout_record_write(&record, &array), error);
    msy_buf_fini(&array);
    return status == MESHSYNC_OK ? msy_notice_add(txn, table, layout, listing, error) : status;
}

meshsync_status msy_records_add_column(meshsync_txn *txn, const struct msy_catalog *catalog,
                                       const meshsync_column *column, uint64_t rank,
                                       meshsync_error *error)
{
    const struct msy_layout *keyed = msy_catalog_key(catalog);
    const struct msy_columns key = {keyed == NULL ? NULL : keyed->key,
                                    keyed == NULL ? 0 : keyed->key_count};
    const struct msy_listing listing = {catalog->generation, rank, txn->space->node->id};
    struct msy_layout *layout = NULL;
    meshsync_status status =
        msy_layout_new(catalog->alloc, (struct msy_columns){column, 1}, key, &layout, error);
    if (status == MESHSYNC_OK) {
        status = msy_records_add_layout(txn, catalog->name, layout, listing, error);
        msy_layout_free(layout);
    }
    return status;
}

meshsync_status msy_records_copy_alteration(meshsync_txn *txn, const char *table,
                                            struct msy_alteration record, uint64_t generation,
                                            bool deletes, meshsync_error *error)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    const struct msy_intent remove = {.type = MSY_INTENT_DELETE,
                                      .path = msy_alteration_path(path, table, record.id)};
    struct msy_buf array;
    record.generation = generation;
    msy_buf_init(&array, &txn->space->node->alloc, MESHSYNC_VALUE_BYTES_MAX);
    meshsync_status status = deletes ? msy_txn_add(txn, &remove, error) : MESHSYNC_OK;
    if (status == MESHSYNC_OK) {
        status =
            records_add(txn, remove.path, &array, msy_alteration_write(&record, &array), error);
    }
    msy_buf_fini(&array);
    return status;
}

meshsync_status msy_records_add_alteration(meshsync_txn *txn, const struct msy_catalog *catalog,
                                           struct msy_alteration record, meshsync_error *error)
{
    const struct msy_alterations *all = &catalog->alterations;
    record.sequence = all->count > 0 ? all->items[0].sequence + 1 : 1;
    if (record.sequence == 0) {
        return msy_fail(
            error, MESHSYNC_E_LIMIT,
            "the columns of \"%s\" have changed too often: copy the rows to a new table",
            catalog->name);
    }
    const uint64_t numbers[] = {catalog->generation, record.sequence, record.kind, record.name.len};
    const meshsync_bytes parts[] = {
        msy_bytes(txn->space->node->id, MESHSYNC_NODE_ID_BYTES), msy_bytes(numbers, sizeof numbers),
        msy_bytes(catalog->name, strlen(catalog->name) + 1), record.name, record.subject};
    msy_hash(record.id, sizeof record.id, parts, sizeof parts / sizeof *parts);
    return msy_records_copy_alteration(txn, catalog->name, record, catalog->generation,
                                       record.kind == MSY_ALTER_DROP, error);
}

static bool records_has_value(const meshsync_cell *cell)
{
    bool has = cell->type.lists == 0 && !msy_cell_is_null(cell);
    for (size_t i = 0; cell->type.lists > 0 && i < cell->items_count && !has; i++) {
        has = records_has_value(&cell->items[i]);
    }
    return has;
}

meshsync_status msy_records_add_types(const struct msy_catalog *catalog, meshsync_txn *txn,
                                      const meshsync_cell *cells, size_t count,
                                      meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < catalog->slots_count && status == MESHSYNC_OK; i++) {
        const struct msy_field *slot = &catalog->slots[i];
        bool records = slot->retyping;
        /* The search starts where the cell is if the write has all columns. */
        for (size_t k = 0; slot->tentative && !records && k < count; k++) {
            const meshsync_cell *cell = &cells[(i + k) % count];
            if (strcmp(cell->name, slot->name) == 0) {
                records = records_has_value(cell);
                break;
            }
        }
        if (records) {
            const meshsync_column column = {slot->name, slot->type};
            status = msy_records_add_column(txn, catalog, &column, MSY_RANK_RETYPED, error);
        }
        if (status == MESHSYNC_OK && slot->new_text.kind != 0) {
            const meshsync_column column = {slot->name, slot->new_text};
            status = msy_records_add_column(txn, catalog, &column, MSY_RANK_TEXT, error);
        }
    }
    return status;
}

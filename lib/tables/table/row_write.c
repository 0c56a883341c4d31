/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writes rows as values or as map fields.
 *
 * A row value includes the stored cells that the write does not set, so it is valid only while the
 * stored row stays the same. Its intent has the condition MSY_IF_UNCHANGED, followed by a bitmap of
 * the columns that the write set, and one more bit if it set the expiry time. With that bitmap, the
 * commit can repeat the write.
 */
#include "table/row_write.h"

#include "base/path_encoding.h"
#include "table/cell_convert.h"
#include "table/checker.h"
#include "table/form.h"
#include "table/key_encoding.h"
#include "table/notice.h"
#include "table/row_edit.h"
#include "table/row_encoding.h"
#include "table/row_siblings.h"

static meshsync_status write_no_memory(meshsync_error *error)
{
    return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
}

static struct msy_txn_rows *write_rows(const meshsync_txn *txn)
{
    return (struct msy_txn_rows *)(void *)txn->hooks;
}

/* ---- Layout records ---- */

/* Returns true if a record's payload already provides what `wanted` would. */
static bool record_suffices(meshsync_bytes payload, const struct msy_layout_record *wanted)
{
    struct msy_layout_record record;
    return msy_layout_record_read(payload, &record) &&
           msy_bytes_equal(record.encoding, wanted->encoding) &&
           (wanted->rank == MSY_RANK_UNLISTED ||
            (record.rank < MSY_RANK_UNDONE && record.generation >= wanted->generation));
}

static meshsync_status record_exists(meshsync_txn *txn, meshsync_bytes path,
                                     const struct msy_layout_record *wanted, bool *exists)
{
    const struct msy_view *view = &write_rows(txn)->view;
    struct msy_intent pending;
    struct msy_leaf leaf;
    meshsync_status status = msy_txn_rows_find(txn, msy_bytes(NULL, 0), path, &pending);
    *exists = status == MESHSYNC_OK && record_suffices(pending.payload, wanted);
    if (status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    msy_leaf_init(&leaf, view->alloc);
    status = msy_control_leaf(view->txn, view->space, path, &leaf);
    for (uint32_t i = 0; i < leaf.entries_count && status == MESHSYNC_OK && !*exists; i++) {
        meshsync_bytes payload;
        status = msy_control_payload(view->txn, &leaf.entries[i], &payload);
        *exists = status == MESHSYNC_OK && record_suffices(payload, wanted);
    }
    msy_leaf_fini(&leaf);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status record_add(meshsync_table *table, meshsync_txn *txn, meshsync_bytes path,
                                  const struct msy_layout_record *record, meshsync_error *error)
{
    struct msy_intent intent = {.type = MSY_INTENT_PUT, .path = path};
    msy_buf_reset(&table->encoded);
    meshsync_status status = msy_layout_record_write(record, &table->encoded);
    if (status != MESHSYNC_OK) {
        return write_no_memory(error);
    }
    const meshsync_value value = {.type = MESHSYNC_VALUE_MSGPACK,
                                  .bytes = msy_buf_bytes(&table->encoded)};
    status = msy_txn_encode(txn, &value, &intent.payload, error);
    return status == MESHSYNC_OK ? msy_txn_rows_add_record(txn, &intent, error) : status;
}

/* A device that writes rows also lists the parts of the form, like the layouts that it uses. They
 * then outlast the revocation of their author. */
static meshsync_status record_adopt_form(meshsync_table *table, meshsync_txn *txn,
                                         meshsync_error *error)
{
    const struct msy_catalog *catalog = &table->catalog;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; catalog->has_form && i < catalog->layouts.count && status == MESHSYNC_OK;
         i++) {
        const struct msy_cached_layout *part = catalog->layouts.items[i];
        const struct msy_layout_record record = {catalog->generation, part->rank,
                                                 part->layout->encoding};
        uint8_t bytes[MESHSYNC_PATH_BYTES_MAX];
        bool exists = false;
        if (!msy_form_is_part(catalog, part)) {
            continue;
        }
        const meshsync_bytes path =
            msy_layout_path(bytes, table->name, part->layout->id, table->space->node->id);
        status = record_exists(txn, path, &record, &exists);
        if (status != MESHSYNC_OK) {
            return msy_fail(error, status, "the form of table \"%s\" cannot be read", table->name);
        }
        status = exists ? MESHSYNC_OK : record_add(table, txn, path, &record, error);
    }
    return status;
}

/* True if this layout is known to be recorded once the transaction commits. */
static bool record_is_added(const meshsync_table *table, const meshsync_txn *txn,
                            const struct msy_layout *layout)
{
    const struct msy_recorded *recorded = &table->recorded[layout == table->known ? 0 : 1];
    return recorded->txn == txn->handle && memcmp(recorded->id, layout->id, sizeof layout->id) == 0;
}

meshsync_status msy_row_write_record(meshsync_table *table, meshsync_txn *txn,
                                     const struct msy_layout *layout, meshsync_error *error)
{
    /* Only the handle's own columns are added to the table. Any others came from stored rows. */
    const bool listed = layout == table->known;
    struct msy_recorded *recorded = &table->recorded[listed ? 0 : 1];
    uint8_t bytes[MESHSYNC_PATH_BYTES_MAX];
    bool exists = false;
    if (record_is_added(table, txn, layout)) {
        return MESHSYNC_OK;
    }
    const bool empty = layout->columns_count == 0 && layout->key_count == 0;
    const struct msy_layout_record record = {
        .generation = table->catalog.generation,
        .rank = listed && !empty ? table->catalog.recorded_count : MSY_RANK_UNLISTED,
        .encoding = layout->encoding};
    const meshsync_bytes path =
        msy_layout_path(bytes, table->name, layout->id, table->space->node->id);
    meshsync_status status = record_exists(txn, path, &record, &exists);
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "the layouts of table \"%s\" cannot be read", table->name);
    }
    status = exists ? MESHSYNC_OK : record_add(table, txn, path, &record, error);
    if (status == MESHSYNC_OK && !exists) {
        const struct msy_listing listing = {record.generation, record.rank, table->space->node->id};
        status = msy_notice_add(txn, table->name, layout, listing, error);
        status = status == MESHSYNC_OK ? record_adopt_form(table, txn, error) : status;
    }
    recorded->txn = status == MESHSYNC_OK ? txn->handle : NULL;
    memcpy(recorded->id, layout->id, sizeof layout->id);
    return status;
}

/* ---- Shared steps ---- */

meshsync_status msy_row_write_payload(meshsync_txn *txn, const meshsync_value *value,
                                      meshsync_bytes stamps, const struct msy_kept_expiry *kept,
                                      struct msy_intent *intent, meshsync_error *error)
{
    meshsync_bytes *payload = &intent->payload;
    msy_buf_reset(&txn->value);
    meshsync_status status =
        stamps.len > 0 ? msy_value_encode_stamped(value->bytes, stamps, &txn->value, error)
                       : msy_txn_encode(txn, value, payload, error);
    *payload = msy_buf_bytes(&txn->value);
    intent->ttl_origin = kept != NULL ? kept->origin : msy_txn_new_origin(txn);
    if (kept != NULL) { /* The transaction has no expiry time, or the row would not keep its own. */
        txn->due_ms = kept->due_ms;
        status = status == MESHSYNC_OK && kept->due_ms != 0
                     ? msy_txn_add_expiry(txn, payload, error)
                     : status;
        txn->due_ms = 0;
        return status;
    }
    if (status == MESHSYNC_OK && (txn->policy_ttl_ms | txn->ttl_ms | txn->due_ms) != 0) {
        status = msy_txn_add_expiry(txn, payload, error);
        txn->ttl_applied |=
            txn->due_ms != 0 || (txn->ttl_ms != 0 && txn->ttl_ms != MESHSYNC_TTL_NONE);
    }
    return status;
}

meshsync_status msy_row_write_payload_over(const struct msy_row_write *write,
                                           const struct msy_write_base *base,
                                           const meshsync_value *value, struct msy_intent *intent,
                                           meshsync_error *error)
{
    const struct msy_buf *buf = &write->table->stamps;
    const meshsync_bytes stamps = {buf->data, base->edits ? buf->len : 0};
    const bool keeps = write->keeps_expiry && base->exists;
    struct msy_kept_expiry kept = {base->due_ms, base->pending_origin};
    const meshsync_status status = keeps && !base->pending
                                       ? msy_row_write_keep(write, &write->rows->view, &kept, error)
                                       : MESHSYNC_OK;
    return status == MESHSYNC_OK ? msy_row_write_payload(write->txn, value, stamps,
                                                         keeps ? &kept : NULL, intent, error)
                                 : status;
}

/* Finds the place of one of the write's cells in the stored row. */
static meshsync_status write_place(const struct msy_row_write *write, uint32_t i, uint32_t *place,
                                   meshsync_error *error)
{
    struct msy_row_reader *stored = &write->table->stored;
    const char *name = write->cells[i].name;
    const meshsync_status status =
        msy_row_place(stored, msy_key_name(name), write->roles[i] != MSY_CELL_UNKNOWN, place);
    if (status == MESHSYNC_OK && *place == MSY_NAME_ABSENT) {
        return msy_row_fail(stored, name, MESHSYNC_E_INVALID,
                            "the table has no such column: add it to the schema", error);
    }
    return status == MESHSYNC_OK ? status : write_no_memory(error);
}

/* In a table with a typed key, a new row must have such a key. */
static meshsync_status write_check_key(const struct msy_row_write *write, meshsync_error *error)
{
    meshsync_table *table = write->table;
    meshsync_cell cells[MESHSYNC_KEY_COLUMNS_MAX];
    size_t count = 0;
    if (write->layout != table->known || write->layout->key_count == 0) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_key_decode(write->key, &table->write_arena, cells, &count);
    if (status == MESHSYNC_OK && count != write->layout->key_count) {
        status = MESHSYNC_E_TYPE;
    }
    table->stored.key = write->key;
    return status == MESHSYNC_OK
               ? status
               : msy_row_fail(&table->stored, NULL, status,
                              "the table has a typed key: give a value for each of its columns",
                              error);
}

static meshsync_status write_check_new(const struct msy_row_write *write, meshsync_error *error)
{
    const meshsync_status status = write_check_key(write, error);
    return status == MESHSYNC_OK ? msy_form_check_new(write, error) : status;
}

/* Decides what a failure to read the stored row means. A row that cannot be read, or a plain value,
 * can be overwritten by a write that sets every column. */
static meshsync_status write_check_stored(const struct msy_row_write *write, meshsync_status status,
                                          meshsync_error *error)
{
    struct msy_row_reader *stored = &write->table->stored;
    if ((status == MESHSYNC_E_TYPE && msy_row_write_is_whole(write)) ||
        (status == MESHSYNC_OK && !stored->is_row && write->complete)) {
        return msy_row_begin(stored, write->key, error);
    }
    return status == MESHSYNC_OK && !stored->is_row
               ? msy_row_fail(stored, NULL, MESHSYNC_E_TYPE,
                              "the key holds a value that is not a row: replace it or delete it",
                              error)
               : status;
}

static meshsync_status write_check_rules(const struct msy_row_write *write,
                                         const meshsync_cell *cells, uint32_t count, bool by_column,
                                         meshsync_error *error)
{
    if (!write->txn->has_rules || write->txn->unchecked) {
        return MESHSYNC_OK;
    }
    const struct msy_checked_row row = {.key = write->key,
                                        .key_layout = msy_catalog_key(&write->table->catalog),
                                        .cells = cells,
                                        .count = count,
                                        .by_column = by_column};
    return msy_checker_check_write(write->txn, write->table->name, &row, error);
}

/* ---- Rows as values ---- */

meshsync_status msy_row_write_find_base(const struct msy_row_write *write,
                                        struct msy_write_base *base, meshsync_error *error)
{
    const meshsync_bytes name = msy_key_name(write->table->name);
    struct msy_view *view = &write->rows->view;
    struct msy_intent earlier;
    meshsync_status status = msy_txn_rows_find(write->txn, name, write->path, &earlier);
    if (status == MESHSYNC_OK) {
        base->pending = true;
        base->pending_origin = earlier.ttl_origin;
        base->exists = earlier.type == MSY_INTENT_PUT;
        if (base->exists) {
            /* Adding a layout record may move the request, so the cells need their own copy. */
            const char *copy = msy_arena_text(&write->table->write_arena, earlier.payload);
            if (copy == NULL) {
                return write_no_memory(error);
            }
            base->payload = msy_bytes(copy, earlier.payload.len);
            base->due_ms = msy_value_decode_timed(base->payload, &base->entry.value);
        }
        return MESHSYNC_OK;
    }
    if (status ==
        MESHSYNC_E_NOT_FOUND) { /* Formatting "not found" would cost more than the read. */
        msy_leaf_reset(&view->leaf);
        view->hid = false;
        view->unfiltered = write->txn->unchecked || !write->txn->has_rules;
        status = msy_view_get(view, name, write->path, &base->entry, NULL);
        /* A partial write keeps the other cells of a bad row, so it has to correct the bad ones. */
        if (view->hid &&
            (status == MESHSYNC_E_NOT_FOUND || (status == MESHSYNC_OK && !write->complete))) {
            view->unfiltered = true;
            status = msy_view_get(view, name, write->path, &base->entry, NULL);
        }
        base->last_lsn = view->leaf.last_lsn;
        base->due_ms = view->expiry_ms;
        base->exists = status == MESHSYNC_OK;
    }
    write->table->stored.key = write->key;
    return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK
           : status == MESHSYNC_E_STATE
               ? msy_filter_fail(view, status, error)
               : msy_row_fail(&write->table->stored, NULL, status, NULL, error);
}

/* Returns true if the write can ignore the stored value without decoding it. */
static bool value_is_plain(const struct msy_row_write *write, const struct msy_write_base *base)
{
    uint8_t id[MSY_LAYOUT_ID_BYTES];
    meshsync_bytes body;
    return write->fits && write->count == write->layout->columns_count &&
           (!base->exists || (write->complete && base->entry.siblings_count <= 1 &&
                              msy_row_open(&base->entry.value, id, &body) &&
                              memcmp(id, write->layout->id, sizeof id) == 0));
}

bool msy_row_has_columns(const struct msy_layout *layout, const meshsync_column *columns,
                         uint32_t count)
{
    bool same = layout != NULL && layout->columns_count == count;
    for (uint32_t i = 0; i < count && same; i++) {
        same = msy_type_equal(&layout->columns[i].type, &columns[i].type) &&
               strcmp(layout->columns[i].name, columns[i].name) == 0;
    }
    return same;
}

/* Gets the type with which a cell of the combined row is stored. Returns E_END to leave it out. */
static meshsync_status value_merged_type(meshsync_table *table, uint32_t place, bool set,
                                         meshsync_type *type, meshsync_error *error)
{
    const struct msy_catalog *catalog = &table->catalog;
    meshsync_cell *cell = &table->stored.cells[place];
    *type = cell->type;
    if (strcmp(cell->name, "key") == 0 && msy_catalog_key(catalog) == NULL) {
        /* An imported object may repeat its key. */
        return msy_cell_is_null(cell) || (cell->type.kind == MESHSYNC_KIND_STR &&
                                          msy_bytes_equal(cell->bytes, table->stored.key))
                   ? MESHSYNC_E_END
                   : msy_fail(error, MESHSYNC_E_INVALID, "%s", msy_key_name_reserved);
    }
    if (!msy_cell_is_null(cell)) {
        if (cell->type.kind != MESHSYNC_KIND_NULL) {
            return MESHSYNC_OK;
        }
        type->kind = MESHSYNC_KIND_STR; /* A list without values fits any type. */
        return msy_cell_convert(cell, type, &table->write_arena, cell, error);
    }
    /* Missing cells of the table's columns are included, so that few layouts are needed. */
    if (place < catalog->slots_count && (set || table->stored.count <= MSY_LAYOUT_COLUMNS_MAX)) {
        *type = catalog->slots[place].type;
        return MESHSYNC_OK;
    }
    *type = msy_type_of(MESHSYNC_KIND_JSON);
    return set ? MESHSYNC_OK : MESHSYNC_E_END;
}

/* Makes a layout for all cells in table->stored, and removes the cells that it leaves out. */
static meshsync_status value_merge_layout(meshsync_table *table, struct msy_write_result *result,
                                          meshsync_error *error)
{
    struct msy_row_reader *stored = &table->stored;
    meshsync_column *columns =
        (meshsync_column *)msy_arena_take(&table->write_arena, stored->count * sizeof *columns);
    meshsync_error inner;
    meshsync_status status = columns == NULL ? MESHSYNC_E_NO_MEMORY : MESHSYNC_OK;
    uint32_t count = 0;
    for (uint32_t i = 0; i < stored->count && status == MESHSYNC_OK; i++) {
        status = value_merged_type(table, i, result->roles[i] != MSY_CELL_KEPT,
                                   &columns[count].type, &inner);
        if (status == MESHSYNC_OK) {
            columns[count].name = stored->cells[i].name;
            result->roles[count] = result->roles[i];
            stored->cells[count++] = stored->cells[i];
        }
        status = status == MESHSYNC_E_END ? MESHSYNC_OK : status;
    }
    if (status == MESHSYNC_OK && !msy_row_has_columns(table->merged, columns, count)) {
        msy_layout_free(table->merged);
        table->merged = NULL;
        status = msy_layout_new(table->catalog.alloc, (struct msy_columns){columns, count},
                                (struct msy_columns){NULL, 0}, &table->merged, &inner);
    }
    result->layout = table->merged;
    result->cells = stored->cells;
    return status == MESHSYNC_OK ? status : msy_row_fail_from(stored, NULL, status, &inner, error);
}

/* Sets the write's cells in table->stored, and chooses the layout of the result. */
static meshsync_status value_merge(const struct msy_row_write *write,
                                   struct msy_write_result *result, meshsync_error *error)
{
    meshsync_table *table = write->table;
    struct msy_row_reader *stored = &table->stored;
    const struct msy_layout *layout = write->layout;
    const size_t most = (size_t)stored->count + write->count;
    uint8_t *roles = (uint8_t *)msy_arena_take(&table->write_arena, most);
    meshsync_cell *cells =
        (meshsync_cell *)msy_arena_take(&table->write_arena, write->count * sizeof *cells);
    uint32_t held = 0; /* Number of values that the write's layout holds. */
    if (roles == NULL || cells == NULL) {
        return write_no_memory(error);
    }
    memset(roles, MSY_CELL_KEPT, most);
    for (uint32_t i = 0; i < write->count; i++) {
        uint32_t place = 0;
        const meshsync_status status = write_place(write, i, &place, error);
        if (status != MESHSYNC_OK) {
            return status;
        }
        if (write->roles[i] != MSY_CELL_KEPT) {
            stored->cells[place] = write->cells[i];
            roles[place] = MSY_CELL_SET;
        }
        cells[i] = stored->cells[place];
        held +=
            i < layout->columns_count && msy_type_equal(&cells[i].type, &layout->columns[i].type);
    }
    for (uint32_t i = 0; i < stored->count; i++) {
        held -= msy_cell_is_null(&stored->cells[i]) ? 0 : 1;
    }
    const bool fits = held == 0 && write->count == layout->columns_count;
    *result = (struct msy_write_result){layout, cells, fits ? write->roles : roles, false};
    return fits ? MESHSYNC_OK : value_merge_layout(table, result, error);
}

static meshsync_status value_combine(const struct msy_row_write *write, struct msy_write_base *base,
                                     struct msy_write_result *result, meshsync_error *error)
{
    struct msy_row_reader *stored = &write->table->stored;
    const struct msy_table_view at = {&write->rows->view, write->txn};
    const bool plain = value_is_plain(write, base);
    const bool compares = write->typed != NULL && base->exists && !base->pending;
    if (plain && !compares) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_row_begin(stored, write->key, error);
    if (status == MESHSYNC_OK && base->exists) {
        status = base->pending ? msy_row_from_value(stored, at, &base->entry.value, 0, error)
                               : msy_row_from_entry(stored, at, &base->entry, error);
        if (status == MESHSYNC_OK && compares) {
            status = msy_row_is_unchanged(write, at.view, &base->entry, &result->unchanged, error);
            write->typed->unchanged = result->unchanged;
        }
        if (plain || result->unchanged) {
            return status == MESHSYNC_E_TYPE ? MESHSYNC_OK : status;
        }
        const bool merges = status == MESHSYNC_OK && stored->is_row &&
                            base->entry.siblings_count > 1 && !base->edits;
        base->due_ms = base->pending ? base->due_ms : at.view->expiry_ms;
        status = merges ? msy_row_merge_siblings(write, &base->due_ms, error)
                        : write_check_stored(write, status, error);
    }
    return status == MESHSYNC_OK ? value_merge(write, result, error) : status;
}

/* Sets the intent's condition to MSY_IF_UNCHANGED. No bitmap means that everything was set. */
static meshsync_status value_guard(const struct msy_row_write *write,
                                   const struct msy_write_base *base,
                                   const struct msy_write_result *result, struct msy_intent *intent)
{
    const uint32_t count = result->layout->columns_count;
    const bool all = !write->keeps_expiry && memchr(result->roles, MSY_CELL_KEPT, count) == NULL;
    const size_t len = MSY_UNCHANGED_BYTES + (all ? 0 : count / 8 + 1);
    uint8_t *context = (uint8_t *)msy_arena_take(&write->table->write_arena, len);
    if (context == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    memset(context, 0, len);
    msy_put_be64(context, base->last_lsn);
    context[8] = base->pending         ? MSY_UNCHANGED_ALWAYS
                 : all && !base->edits ? MSY_UNCHANGED_LAYOUT
                                       : MSY_UNCHANGED_EXACTLY;
    for (uint32_t i = 0; i <= count && !all; i++) {
        const bool set = i < count ? result->roles[i] != MSY_CELL_KEPT : !write->keeps_expiry;
        context[MSY_UNCHANGED_BYTES + i / 8] |= (uint8_t)(set << i % 8);
    }
    intent->condition = MSY_IF_UNCHANGED;
    intent->context = msy_bytes(context, len);
    return MESHSYNC_OK;
}

meshsync_status msy_row_write_value(const struct msy_row_write *write, meshsync_error *error)
{
    MSY_ASSERT(write->count >= write->layout->columns_count);
    meshsync_table *table = write->table;
    struct msy_write_base base = {.exists = false};
    struct msy_write_result result = {write->layout, write->cells, write->roles, false};
    struct msy_intent intent = {.type = MSY_INTENT_PUT,
                                .condition = (enum meshsync_condition_kind)write->condition.kind,
                                .collection = msy_key_name(table->name),
                                .path = write->path,
                                .context = write->condition.context};
    meshsync_value value;
    meshsync_error inner;
    meshsync_status status = msy_row_write_find_base(write, &base, error);
    if (status == MESHSYNC_OK) {
        status =
            base.exists ? msy_row_edit_begin(write, &base, error) : write_check_new(write, error);
    }
    if (write->typed != NULL) {
        write->typed->existed = base.exists;
    }
    if (status == MESHSYNC_OK) {
        status = value_combine(write, &base, &result, error);
    }
    if (status == MESHSYNC_OK && result.unchanged) { /* The load may still add columns. */
        return msy_row_write_record(table, write->txn, table->known, error);
    }
    if (status == MESHSYNC_OK && base.edits) {
        status = msy_row_edit_stamp(write, &base, &result, error);
    } else if (status == MESHSYNC_OK && !base.exists) {
        status = msy_row_edit_create(write, &base, &result, error);
    }
    if (status == MESHSYNC_OK) {
        status = write_check_rules(write, result.cells, result.layout->columns_count, false, error);
    }
    if (status == MESHSYNC_OK && write->layout == table->known) {
        status = msy_row_write_record(table, write->txn, table->known, error);
    }
    if (status == MESHSYNC_OK && result.layout != table->known) {
        status = msy_row_write_record(table, write->txn, result.layout, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    MSY_ASSERT(record_is_added(table, write->txn, result.layout));
    status = msy_row_encode(result.layout, result.cells, &table->encoded, &value, &inner);
    if (status == MESHSYNC_OK) {
        status = msy_row_write_payload_over(write, &base, &value, &intent, &inner);
    }
    if (status == MESHSYNC_OK && intent.condition == MESHSYNC_IF_ANY) {
        status = value_guard(write, &base, &result, &intent);
    }
    if (status != MESHSYNC_OK) {
        table->stored.key = write->key;
        return msy_row_fail_from(&table->stored, NULL, status, &inner, error);
    }
    return msy_txn_add(write->txn, &intent, error);
}

/* Reads a bit that value_guard() wrote. */
static bool value_was_set(const struct msy_intent *intent, uint32_t i)
{
    return intent->context.len == MSY_UNCHANGED_BYTES ||
           (intent->context.data[MSY_UNCHANGED_BYTES + i / 8] >> i % 8 & 1) != 0;
}

meshsync_status msy_row_write_again(meshsync_table *table, meshsync_txn *txn,
                                    const struct msy_intent *intent, meshsync_error *error)
{
    struct msy_row_write write = {.table = table,
                                  .txn = txn,
                                  .rows = write_rows(txn),
                                  .path = intent->path,
                                  .fits = true,
                                  .complete = true};
    const struct msy_table_view at = {&write.rows->view, txn};
    struct msy_cached_layout *cached = NULL;
    uint8_t id[MSY_LAYOUT_ID_BYTES];
    meshsync_bytes rest = intent->path;
    meshsync_bytes body;
    meshsync_value value;
    txn->due_ms = msy_value_decode_timed(intent->payload, &value);
    txn->ttl_ms = txn->due_ms == 0 && intent->ttl_origin != MSY_ORIGIN_NOW ? MESHSYNC_TTL_NONE : 0;
    if (!msy_path_next(&rest, table->key, &write.key) || !msy_row_open(&value, id, &body)) {
        return msy_fail(error, MESHSYNC_E_INTERNAL, "a pending row is malformed");
    }
    meshsync_status status = msy_catalog_refresh(&table->catalog, at, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_arena_reset(&table->write_arena);
    status = msy_catalog_layout(&table->catalog, at, id, &cached);
    if (status == MESHSYNC_OK) {
        write.layout = cached->layout;
        write.count = write.layout->columns_count;
        write.cells =
            (meshsync_cell *)msy_arena_take(&table->write_arena, write.count * sizeof *write.cells);
        write.roles = (uint8_t *)msy_arena_take(&table->write_arena, write.count);
        status = write.cells == NULL || write.roles == NULL
                     ? MESHSYNC_E_NO_MEMORY
                     : msy_row_decode(write.layout, body, NULL, &table->write_arena, write.cells);
    }
    const meshsync_bytes stamped = msy_value_stamps(intent->payload, &value);
    if (status == MESHSYNC_OK && stamped.len > 0) { /* The cells that it set are set again. */
        struct msy_stamps stamps;
        status = msy_stamps_parse(stamped, write.count, &table->write_arena, &stamps);
        write.forced = status == MESHSYNC_OK ? stamps.entries[stamps.count - 1].cells : NULL;
    }
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "a pending row cannot be read: %s",
                        meshsync_strerror(status));
    }
    for (uint32_t i = 0; i < write.count; i++) {
        const bool set = value_was_set(intent, i);
        write.roles[i] = set ? MSY_CELL_SET : MSY_CELL_KEPT;
        write.cells[i] = set ? write.cells[i] : (meshsync_cell){.name = write.cells[i].name};
        write.complete = write.complete && set;
    }
    write.keeps_expiry = !value_was_set(intent, write.count);
    if (write.keeps_expiry) { /* If the row is gone by now, the new one gets the policy's TTL. */
        txn->due_ms = txn->ttl_ms = 0;
    }
    int32_t type = 0;
    status = msy_txn_type(txn, intent->collection, &type, error);
    return status == MESHSYNC_OK ? msy_row_write_value(&write, error) : status;
}

/* ---- Rows as fields ---- */

/* The intents of one row are collected first, so that a row that does not fit adds none. */
struct fields_batch {
    const struct msy_row_write *write;
    struct msy_request request;
    const struct msy_kept_expiry *kept; /* See msy_row_write_payload(). */
};

/* Adds a write of the row itself, or of the cell's field. */
static meshsync_status fields_add(struct fields_batch *batch, enum msy_intent_type type,
                                  const meshsync_cell *cell, meshsync_error *error)
{
    const struct msy_row_write *write = batch->write;
    meshsync_table *table = write->table;
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    struct msy_intent intent = {
        .type = type, .collection = msy_key_name(table->name), .path = {path, write->path.len}};
    meshsync_error inner = {.message = "the row exceeds the size of a transaction"};
    meshsync_value value;
    meshsync_status status = MESHSYNC_OK;
    memcpy(path, write->path.data, write->path.len);
    if (cell != NULL) {
        intent.condition = (enum meshsync_condition_kind)write->condition.kind;
        intent.context = write->condition.context;
        if (!msy_path_append(path, &intent.path.len, sizeof path, msy_key_name(cell->name))) {
            status = msy_fail(&inner, MESHSYNC_E_LIMIT,
                              "by column, a key and a column name together are limited to %d bytes",
                              MESHSYNC_PATH_BYTES_MAX - 4);
        }
    }
    if (status == MESHSYNC_OK && cell != NULL && type == MSY_INTENT_PUT) {
        const uint32_t at = msy_name_index_find(&table->catalog.index, msy_key_name(cell->name));
        const struct msy_field *slot = at == MSY_NAME_ABSENT ? NULL : &table->catalog.slots[at];
        const int32_t kind = msy_type_is_scalar(&cell->type) ? cell->type.kind : MESHSYNC_KIND_NULL;
        /* Nodes of release 0.2 can keep reading the columns that they defined. */
        const bool as_integer =
            slot != NULL && slot->old && slot->types_count == 1 &&
            (kind == MESHSYNC_KIND_TIME || (kind >= MESHSYNC_KIND_U1 && kind <= MESHSYNC_KIND_U4));
        value = meshsync_value_int(cell->integer);
        status = as_integer ? status : msy_field_encode(cell, &table->encoded, &value, &inner);
        status = status == MESHSYNC_OK
                     ? msy_row_write_payload(write->txn, &value, msy_bytes(NULL, 0), batch->kept,
                                             &intent, &inner)
                     : status;
    }
    status = status == MESHSYNC_OK ? msy_request_add(&batch->request, &intent) : status;
    return status == MESHSYNC_OK
               ? status
               : msy_row_fail_from(&table->stored, cell == NULL ? NULL : cell->name, status, &inner,
                                   error);
}

/* Collects the writes that turn the row in table->stored into the new row. */
static meshsync_status fields_collect(struct fields_batch *batch, bool exists,
                                      meshsync_error *error)
{
    const struct msy_row_write *write = batch->write;
    const meshsync_txn *txn = write->txn;
    struct msy_row_reader *stored = &write->table->stored;
    const bool was_value = exists && !stored->from_fields;
    const bool forced = write->condition.kind != MESHSYNC_IF_ANY;
    /* If the expiry time changes, all cells are written, so that the whole row expires at once. */
    const bool all =
        was_value || (!forced && batch->kept == NULL &&
                      (stored->due_ms != 0 || msy_row_write_expires(write) ||
                       (exists && msy_row_write_lifts_ttl(write, &txn->snapshot.view))));
    const bool rewrite = write->typed != NULL && write->typed->rewrite;
    bool empty = true;
    meshsync_status status =
        was_value ? fields_add(batch, MSY_INTENT_DELETE, NULL, error) : MESHSYNC_OK;
    for (uint32_t i = 0; i < write->count && status == MESHSYNC_OK; i++) {
        const meshsync_cell *cell = &write->cells[i];
        uint32_t place = 0;
        bool same = false;
        if (write->roles[i] == MSY_CELL_KEPT ||
            (status = write_place(write, i, &place, error)) != MESHSYNC_OK ||
            (status = msy_field_is_unchanged(write, place, cell, &same, error)) != MESHSYNC_OK) {
            continue;
        }
        /* A cell that looks unchanged may conceal a quarantined value, which the write replaces. */
        const bool changed = forced || txn->snapshot.view.hid || !same;
        stored->cells[place] = changed ? *cell : stored->cells[place];
        if (changed && msy_cell_is_null(cell) && !was_value) {
            status = fields_add(batch, MSY_INTENT_DELETE, cell, error);
        } else if (changed && !all) {
            status = fields_add(batch, MSY_INTENT_PUT, cell, error);
        }
    }
    for (uint32_t i = 0; i < stored->count && status == MESHSYNC_OK; i++) {
        meshsync_cell *cell = &stored->cells[i];
        meshsync_type type;
        empty = empty && msy_cell_is_null(cell);
        if (all && !msy_cell_is_null(cell)) {
            status = value_merged_type(write->table, i, true, &type, error);
            status =
                status == MESHSYNC_OK ? fields_add(batch, MSY_INTENT_PUT, cell, error) : status;
            status = status == MESHSYNC_E_END ? MESHSYNC_OK : status;
        }
    }
    /* A row whose cells are all missing needs a marker in order to exist. */
    return status == MESHSYNC_OK && empty &&
                   (!exists || rewrite || batch->request.intents_count > 0)
               ? fields_add(batch, MSY_INTENT_TOUCH, NULL, error)
               : status;
}

static meshsync_status fields_commit(struct fields_batch *batch, meshsync_error *error)
{
    const struct msy_row_write *write = batch->write;
    struct msy_request *request = &write->txn->work.request;
    struct msy_intent intent;
    meshsync_status status = msy_row_write_record(write->table, write->txn, write->layout, error);
    if (status == MESHSYNC_OK &&
        (request->intents_count + batch->request.intents_count > MESHSYNC_TXN_OPS_MAX ||
         request->bytes.len + batch->request.bytes.len > MESHSYNC_TXN_BYTES_MAX)) {
        return msy_fail(error, MESHSYNC_E_LIMIT, "the transaction is full: write fewer rows in it");
    }
    for (size_t at = 0; status == MESHSYNC_OK && msy_request_next(&batch->request, &at, &intent);) {
        status = msy_txn_add(write->txn, &intent, error);
    }
    return status;
}

meshsync_status msy_row_write_fields(const struct msy_row_write *write, meshsync_error *error)
{
    meshsync_table *table = write->table;
    const struct msy_table_view at = {&write->txn->snapshot.view, write->txn};
    struct fields_batch batch = {.write = write};
    meshsync_entry entry;
    meshsync_status status = write_check_rules(write, write->cells, write->count, true, error);
    status = status == MESHSYNC_OK ? msy_row_begin(&table->stored, write->key, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    at.view->hid = false;
    status = msy_view_get(at.view, msy_key_name(table->name), write->path, &entry, NULL);
    const bool exists = status == MESHSYNC_OK;
    bool same = false;
    if (exists) {
        status = msy_row_from_entry(&table->stored, at, &entry, error);
        if (status == MESHSYNC_OK && write->typed != NULL) {
            status = msy_row_is_unchanged(write, at.view, &entry, &same, error);
        }
        status = write_check_stored(write, status, error);
    } else {
        status = status == MESHSYNC_E_NOT_FOUND
                     ? write_check_new(write, error)
                     : msy_row_fail(&table->stored, NULL, status, NULL, error);
    }
    struct msy_kept_expiry kept = {.due_ms = table->stored.from_fields ? table->stored.due_ms
                                                                       : at.view->expiry_ms};
    if (status == MESHSYNC_OK && exists && !same && write->keeps_expiry) {
        batch.kept = &kept;
        status = msy_row_write_keep(write, at.view, &kept, error);
    }
    msy_request_init(&batch.request, table->catalog.alloc);
    status = status == MESHSYNC_OK && !same ? fields_collect(&batch, exists, error) : status;
    if (write->typed != NULL) {
        write->typed->unchanged = batch.request.intents_count == 0;
        write->typed->existed = exists;
    }
    status = status == MESHSYNC_OK ? fields_commit(&batch, error) : status;
    msy_request_fini(&batch.request);
    return status;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which cells a write sets, and makes the stamps of the new row. */
#include "table/row_edit.h"

#include "state/excluded_rows.h"
#include "state/merge_rules.h"
#include "table/cell_same.h"
#include "table/row_encoding.h"

meshsync_status msy_row_edit_fail(const struct msy_row_write *write, meshsync_status status,
                                  meshsync_error *error)
{
    const char *cause =
        status == MESHSYNC_E_STATE
            ? "nodes wrote the row concurrently, with and without an expiry time: give this write "
              "a TTL, or turn it off"
        : status == MESHSYNC_E_LIMIT
            ? "the row has too many columns or editors to merge: delete it, and write it again"
            : NULL;
    write->table->stored.key = write->key;
    return msy_row_fail(&write->table->stored, NULL, status, cause, error);
}

static meshsync_status edit_merge(const struct msy_row_write *write, struct msy_write_base *base,
                                  enum msy_merged_form form)
{
    const struct msy_table_view at = {&write->rows->view, write->txn};
    const struct msy_row_sibling pending = {.payload = base->payload, .lsn = UINT64_MAX};
    struct msy_merged_row *row = &write->table->edited;
    row->form = form;
    const meshsync_status status = base->pending ? msy_merged_read(row, at, write->key, &pending, 1)
                                                 : msy_merged_read_entry(row, at, write->key);
    base->edits = base->merged = status == MESHSYNC_OK;
    return status == MESHSYNC_E_TYPE ? MESHSYNC_OK : status;
}

static meshsync_status edit_find_version(const struct msy_row_write *write)
{
    meshsync_table *table = write->table;
    const struct msy_view *view = &write->rows->view;
    meshsync_status status = MESHSYNC_OK;
    if (!table->has_stamps && table->version_txn != write->txn->handle) {
        status = msy_space_has_stamps(view->txn, view->space, &table->has_stamps);
        table->version_txn = status == MESHSYNC_OK ? write->txn->handle : NULL;
    }
    return status;
}

/* Sets base->edits, as far as it does not depend on the stored values. */
static meshsync_status edit_decide(const struct msy_row_write *write, struct msy_write_base *base)
{
    meshsync_table *table = write->table;
    const struct msy_view *view = &write->rows->view;
    if (base->pending) { /* Only the last write of a transaction is ever visible. */
        base->edits = msy_value_stamps(base->payload, &base->entry.value).len > 0;
        return MESHSYNC_OK;
    }
    meshsync_status status = edit_find_version(write);
    base->edits = table->has_stamps && view->schema.view == MESHSYNC_VIEW_LWW &&
                  base->entry.kind == 0 && write->condition.kind != MESHSYNC_IF_ABSENT;
    /* Stamps would claim that the write has seen the siblings that its context lacks. */
    for (uint32_t i = 0;
         write->condition.kind == MESHSYNC_WITH_CONTEXT && i < view->leaf.entries_count; i++) {
        const struct msy_leaf_entry *entry = &view->leaf.entries[i];
        base->edits =
            base->edits && msy_context_has(write->condition.context, entry->lsn, entry->index);
    }
    return status;
}

meshsync_status msy_row_edit_begin(const struct msy_row_write *write, struct msy_write_base *base,
                                   meshsync_error *error)
{
    meshsync_status status = edit_decide(write, base);
    if (base->edits && !base->pending && write->rows->view.leaf.entries_count > 1) {
        status = edit_merge(write, base, MSY_MERGED_ROWS);
    }
    return status == MESHSYNC_OK ? status : msy_row_edit_fail(write, status, error);
}

/* ---- Which cells are written ---- */

/* True if the write sets a cell that it has, or the expiry time for NULL, whatever its value. */
static bool edit_forces(const struct msy_row_write *write, const char *name)
{
    if (write->forced == NULL) {
        return write->forces;
    }
    const uint32_t at = name != NULL ? msy_layout_find(write->layout, msy_key_name(name))
                                     : write->layout->columns_count;
    return at != MSY_NAME_ABSENT && msy_bitmap_has(write->forced, at);
}

/* A source of a load may spell a value differently. Without memory, the cell is written. */
static bool edit_is_same(const struct msy_row_write *write, const meshsync_cell *stored,
                         const meshsync_cell *given)
{
    bool same = msy_merged_same(&write->table->edited, stored, given);
    return same ||
           (write->typed != NULL &&
            msy_cell_same(stored, given, &write->table->write_arena, &same) == MESHSYNC_OK && same);
}

static bool edit_sets_expiry(const struct msy_row_write *write, uint64_t due_ms)
{
    const uint64_t given_ms = write->txn->due_ms;
    return !write->keeps_expiry &&
           (edit_forces(write, NULL) ||
            (given_ms != 0 ? given_ms != due_ms : due_ms != 0 || msy_row_write_expires(write)));
}

/* ---- One sibling, with the same layout and no conflict ---- */

/* Gets the stamp of the view's only value, with its HLC. Rows of one load share the lookup. */
static meshsync_status edit_stored_op(const struct msy_row_write *write,
                                      struct msy_row_sibling *sibling)
{
    const struct msy_view *view = &write->rows->view;
    const struct msy_leaf_entry *entry = &view->leaf.entries[0];
    struct msy_row_sibling *last = &write->table->last_edited;
    const meshsync_status status = last->lsn == entry->lsn
                                       ? msy_control_payload(view->txn, entry, &last->payload)
                                       : msy_row_sibling_of(view->txn, entry, last);
    last->lsn = status == MESHSYNC_OK ? last->lsn : 0;
    last->op.index = entry->index;
    *sibling = *last;
    return status;
}

static void edit_take_cell(struct msy_stamps *stamps, uint32_t position)
{
    for (uint32_t i = 0; i + 1 < stamps->count; i++) {
        stamps->entries[i].cells[position / 8] &= (uint8_t) ~(1u << position % 8);
    }
    msy_bitmap_set(stamps->entries[stamps->count - 1].cells, position);
}

/* Returns E_TYPE if the row needs the general merge. */
static meshsync_status edit_read_stamps(const struct msy_row_write *write,
                                        const struct msy_write_base *base, uint32_t columns,
                                        struct msy_stamps *stamps)
{
    struct msy_row_sibling stored = {.payload = base->payload};
    meshsync_status status = base->pending ? MESHSYNC_OK : edit_stored_op(write, &stored);
    meshsync_value value = base->entry.value;
    if (status != MESHSYNC_OK) {
        return status;
    }
    if ((uintptr_t)value.bytes.data - (uintptr_t)stored.payload.data >= stored.payload.len) {
        (void)msy_value_decode_timed(stored.payload, &value); /* The entry has another copy. */
    }
    meshsync_bytes bytes = msy_value_stamps(stored.payload, &value);
    if (write->layout == NULL && !msy_object_open_stamps(&bytes)) {
        return MESHSYNC_E_TYPE;
    }
    status = msy_stamps_parse(bytes, columns, &write->table->write_arena, stamps);
    if (status == MESHSYNC_OK && stamps->count > 1 && msy_view_may_exclude(&write->rows->view)) {
        status = msy_stamps_next_excluded(&write->rows->view, stamps, &(uint32_t){0});
        status = status == MESHSYNC_OK      ? MESHSYNC_E_TYPE
                 : status == MESHSYNC_E_END ? MESHSYNC_OK
                                            : status;
    }
    if (status != MESHSYNC_OK || stamps->hidden_count > 0 || base->pending) {
        return status == MESHSYNC_OK && stamps->hidden_count > 0 ? MESHSYNC_E_TYPE : status;
    }
    struct msy_stamp_entry *replaced = &stamps->entries[stamps->count++ - 1];
    replaced->stamp = stored.op;
    replaced->stamp.time = stored.op.time > stamps->floor ? stored.op.time : stamps->floor;
    stamps->floor = msy_stamp_floor(stamps->floor, &replaced->stamp);
    const bool ordered = stamps->count == 2 || replaced[-1].stamp.time < replaced->stamp.time;
    return ordered && replaced->stamp.time < stamps->floor ? MESHSYNC_OK : MESHSYNC_E_TYPE;
}

/* Changes only the bitmaps. Returns E_TYPE if the row needs the general merge. */
static meshsync_status edit_in_place(const struct msy_row_write *write,
                                     const struct msy_write_base *base,
                                     const struct msy_write_result *result)
{
    struct msy_arena *arena = &write->table->write_arena;
    const uint32_t count = result->layout->columns_count;
    meshsync_cell *stored = NULL;
    struct msy_stamps stamps;
    uint8_t id[MSY_LAYOUT_ID_BYTES];
    meshsync_bytes body;
    if (!msy_row_open(&base->entry.value, id, &body) ||
        memcmp(id, result->layout->id, sizeof id) != 0) {
        return MESHSYNC_E_TYPE;
    }
    meshsync_status status = edit_read_stamps(write, base, count, &stamps);
    if (status == MESHSYNC_OK && !write->forces) {
        stored = msy_arena_take(arena, (count + 1) * sizeof *stored);
        status = stored != NULL ? msy_row_decode(result->layout, body, NULL, arena, stored)
                                : MESHSYNC_E_NO_MEMORY;
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    for (uint32_t i = 0; i < count; i++) {
        if (result->roles[i] != MSY_CELL_KEPT &&
            (stored == NULL || edit_forces(write, stored[i].name) ||
             !edit_is_same(write, &stored[i], &result->cells[i]))) {
            edit_take_cell(&stamps, i);
        }
    }
    if (edit_sets_expiry(write, base->due_ms)) {
        edit_take_cell(&stamps, count);
    }
    status = msy_stamps_prune(&write->rows->view, &stamps);
    return status == MESHSYNC_OK ? msy_stamps_write(&stamps, &write->table->stamps) : status;
}

/* ---- A new row ---- */

/* Sets base->edits if a write that creates a row is a patch that gets stamps. */
static meshsync_status edit_decide_new(const struct msy_row_write *write,
                                       struct msy_write_base *base)
{
    const struct msy_view *view = &write->rows->view;
    if (write->typed != NULL || (!write->forces && write->forced == NULL)) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = edit_find_version(write);
    /* A table that this transaction creates has no schema yet. */
    base->edits = status == MESHSYNC_OK && write->table->has_stamps &&
                  (!view->schema_known || view->schema.view == MESHSYNC_VIEW_LWW);
    return status;
}

meshsync_status msy_row_edit_create(const struct msy_row_write *write, struct msy_write_base *base,
                                    const struct msy_write_result *result, meshsync_error *error)
{
    const uint32_t count = result->layout->columns_count;
    struct msy_stamps stamps;
    meshsync_status status = edit_decide_new(write, base);
    if (base->edits) {
        status = msy_stamps_parse(msy_bytes(NULL, 0), count, &write->table->write_arena, &stamps);
    }
    if (base->edits && status == MESHSYNC_OK) {
        stamps.entries[stamps.count++ - 1].stamp = MSY_STAMP_UNSET;
        for (uint32_t i = 0; i < count; i++) {
            if (result->roles[i] != MSY_CELL_KEPT) {
                edit_take_cell(&stamps, i);
            }
        }
        if (!write->keeps_expiry || msy_row_write_expires(write)) {
            edit_take_cell(&stamps, count);
        }
        status = msy_stamps_write(&stamps, &write->table->stamps);
    }
    return status == MESHSYNC_OK ? status : msy_row_edit_fail(write, status, error);
}

/* ---- Any row ---- */

static void edit_set_cell(const struct msy_row_write *write, struct msy_merged_column *column,
                          const meshsync_cell *cell)
{
    struct msy_merged_row *row = &write->table->edited;
    /* A context shows that the caller has read the conflicts, and has chosen these values. */
    const bool resolves = write->condition.kind > MESHSYNC_IF_ABSENT;
    meshsync_cell *visible = &column->versions[column->count - 1].cell;
    if (edit_forces(write, column->name) || !edit_is_same(write, visible, cell) ||
        (resolves && msy_merged_conflicts(row, column))) {
        column->count = 0;
        msy_merged_write(row, column, cell);
    } else if (msy_merged_same(row, visible, cell)) {
        *visible = *cell; /* Its type may be wider. */
    }
}

static meshsync_status edit_set_cells(const struct msy_row_write *write,
                                      const struct msy_write_result *result)
{
    struct msy_merged_row *row = &write->table->edited;
    for (uint32_t i = 0; i < result->layout->columns_count; i++) {
        const meshsync_column *given = &result->layout->columns[i];
        if (result->roles[i] == MSY_CELL_KEPT) {
            continue;
        }
        struct msy_merged_column *column = msy_merged_add(row, given->name, &given->type);
        if (column == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
        edit_set_cell(write, column, &result->cells[i]);
    }
    return MESHSYNC_OK;
}

/* Returns E_STATE if the write would keep a conflict between a time and "never". */
static meshsync_status edit_set_expiry(const struct msy_row_write *write,
                                       struct msy_write_base *base)
{
    struct msy_merged_row *row = &write->table->edited;
    struct msy_merged_column *expiry = &row->columns[MSY_COLUMN_EXPIRY];
    const bool certain = msy_merged_expiry(row, &base->due_ms);
    if (edit_sets_expiry(write, base->due_ms) ||
        (!write->keeps_expiry && (!certain || msy_merged_conflicts(row, expiry)))) {
        expiry->count = 0; /* The time itself is in the payload, not in the stamps. */
        msy_merged_write(row, expiry, &(meshsync_cell){.name = NULL});
        return MESHSYNC_OK;
    }
    return certain || !base->edits ? MESHSYNC_OK : MESHSYNC_E_STATE;
}

static meshsync_status edit_merged(const struct msy_row_write *write, struct msy_write_base *base,
                                   struct msy_write_result *result)
{
    meshsync_table *table = write->table;
    struct msy_merged_row *row = &table->edited;
    const struct msy_write_result given = *result;
    meshsync_status status = edit_set_expiry(write, base);
    status = status == MESHSYNC_OK ? edit_set_cells(write, result) : status;
    status = status == MESHSYNC_OK ? msy_merged_layout(row, given.layout, &result->layout) : status;
    if (status == MESHSYNC_OK) {
        status = msy_merged_stamps(row, result->layout, &result->cells, &table->stamps);
    }
    if (status != MESHSYNC_OK || result->layout == given.layout) {
        return status;
    }
    result->roles = msy_arena_take(&table->write_arena, result->layout->columns_count + 1);
    for (uint32_t i = 0; result->roles != NULL && i < result->layout->columns_count; i++) {
        const uint32_t at = msy_layout_find(given.layout, msy_key_name(result->cells[i].name));
        result->roles[i] = at != MSY_NAME_ABSENT ? given.roles[at] : MSY_CELL_KEPT;
    }
    return result->roles != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
}

meshsync_status msy_row_edit_stamp(const struct msy_row_write *write, struct msy_write_base *base,
                                   struct msy_write_result *result, meshsync_error *error)
{
    meshsync_status status = base->merged ? MESHSYNC_E_TYPE : edit_in_place(write, base, result);
    if (status == MESHSYNC_E_TYPE) {
        status = base->merged ? MESHSYNC_OK : edit_merge(write, base, MSY_MERGED_ROWS);
        status = status == MESHSYNC_OK && base->edits ? edit_merged(write, base, result) : status;
    }
    return status == MESHSYNC_OK ? status : msy_row_edit_fail(write, status, error);
}

/* ---- Objects ---- */

/* Sets the given members. A complete write also removes the others. */
static meshsync_status edit_set_members(const struct msy_row_write *write,
                                        const struct msy_object *given)
{
    struct msy_merged_row *row = &write->table->edited;
    const meshsync_type type = msy_type_of(MESHSYNC_KIND_BYTES);
    for (uint32_t i = 0; i < given->count; i++) {
        if (msy_merged_add(row, given->cells[i].name, &type) == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
    }
    for (uint32_t i = MSY_COLUMN_FIRST; i < row->columns_count; i++) {
        const meshsync_cell removed = {.name = row->columns[i].name};
        const uint32_t at = msy_object_find(given, removed.name);
        if (at != MSY_NAME_ABSENT || write->complete) {
            edit_set_cell(write, &row->columns[i],
                          at != MSY_NAME_ABSENT ? &given->cells[at] : &removed);
        }
    }
    return MESHSYNC_OK;
}

/* Applies the members of *value to table->edited, and encodes the result. */
static meshsync_status edit_object_members(const struct msy_row_write *write,
                                           struct msy_write_base *base, meshsync_value *value)
{
    meshsync_table *table = write->table;
    struct msy_object given;
    if (!msy_object_decode(value, msy_bytes(NULL, 0), &table->write_arena, &given)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    meshsync_status status = edit_set_expiry(write, base);
    status = status == MESHSYNC_OK ? edit_set_members(write, &given) : status;
    if (status == MESHSYNC_OK) {
        status = msy_merged_object(&table->edited, value, base->edits ? &table->stamps : NULL);
    }
    return status == MESHSYNC_OK && base->edits &&
                   MSY_VALUE_FRONT_BYTES + value->bytes.len + table->stamps.len >
                       MESHSYNC_VALUE_BYTES_MAX
               ? MESHSYNC_E_LIMIT
               : status;
}

meshsync_status msy_row_edit_create_object(const struct msy_row_write *write,
                                           struct msy_write_base *base, meshsync_value *value)
{
    const meshsync_value empty = {.type = MESHSYNC_VALUE_MSGPACK, .bytes = msy_bytes("\x80", 1)};
    meshsync_table *table = write->table;
    meshsync_status status = msy_object_is(value) ? edit_decide_new(write, base) : MESHSYNC_OK;
    if (!base->edits) {
        return status;
    }
    msy_buf_reset(&table->encoded);
    status = msy_value_encode(&empty, &table->encoded, NULL);
    /* The update edits an empty object that nobody has written. */
    const char *copy = msy_arena_text(&table->write_arena, msy_buf_bytes(&table->encoded));
    const struct msy_row_sibling unset = {.payload = msy_bytes(copy, table->encoded.len),
                                          .op = MSY_STAMP_UNSET};
    table->edited.form = MSY_MERGED_OBJECTS;
    status = copy != NULL ? status : MESHSYNC_E_NO_MEMORY;
    if (status == MESHSYNC_OK) {
        status =
            msy_merged_read(&table->edited, (struct msy_table_view){&write->rows->view, write->txn},
                            write->key, &unset, 1);
    }
    return status == MESHSYNC_OK ? edit_object_members(write, base, value) : status;
}

/* Stamps a write that has the names of the only sibling, and so is itself the result. Returns
 * E_TYPE if the object needs the general merge. */
static meshsync_status edit_object_in_place(const struct msy_row_write *write,
                                            const struct msy_write_base *base,
                                            const meshsync_value *given)
{
    struct msy_buf *out = &write->table->stamps;
    uint8_t differ[MSY_OBJECT_MEMBERS_MAX / 8] = {0};
    uint32_t count = 0;
    struct msy_stamps stamps;
    if ((!base->pending && write->rows->view.leaf.entries_count != 1) ||
        !msy_object_compare(&base->entry.value, given, differ, &count)) {
        return MESHSYNC_E_TYPE;
    }
    meshsync_status status = edit_read_stamps(write, base, count, &stamps);
    if (status != MESHSYNC_OK) {
        return status;
    }
    for (uint32_t i = 0; i < count; i++) {
        if (write->forces || msy_bitmap_has(differ, i)) {
            edit_take_cell(&stamps, i);
        }
    }
    if (edit_sets_expiry(write, base->due_ms)) {
        edit_take_cell(&stamps, count);
    }
    status = msy_stamps_prune(&write->rows->view, &stamps);
    status = status == MESHSYNC_OK ? msy_stamps_write(&stamps, out) : status;
    status = status == MESHSYNC_OK ? msy_object_wrap_stamps(out) : status;
    return status == MESHSYNC_OK &&
                   MSY_VALUE_FRONT_BYTES + given->bytes.len + out->len > MESHSYNC_VALUE_BYTES_MAX
               ? MESHSYNC_E_LIMIT
               : status;
}

meshsync_status msy_row_edit_object(const struct msy_row_write *write, struct msy_write_base *base,
                                    meshsync_value *value)
{
    meshsync_status status = edit_decide(write, base);
    const bool stamped = base->edits;
    if (status == MESHSYNC_OK && stamped) {
        status = edit_object_in_place(write, base, value);
        if (status != MESHSYNC_E_TYPE) {
            return status;
        }
        status = MESHSYNC_OK;
    }
    status = status == MESHSYNC_OK && !msy_object_is(value) ? MESHSYNC_E_TYPE : status;
    /* An update of the transaction's own insert is still an insert. */
    if (status == MESHSYNC_OK && (stamped || (base->pending && !write->complete))) {
        status = edit_merge(write, base, MSY_MERGED_OBJECTS);
    }
    if (status != MESHSYNC_OK || !base->merged) {
        return status != MESHSYNC_OK ? status : MESHSYNC_E_TYPE;
    }
    base->edits = stamped;
    return edit_object_members(write, base, value);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Decodes stored rows, objects, old rows and map fields, and matches their columns by name. */
#include "table/row_read.h"

#include <math.h>

#include "base/dynamic_array.h"
#include "base/error.h"
#include "base/path_encoding.h"
#include "state/merge_rules.h"
#include "state/read_error.h"
#include "state/rules_filter.h"
#include "table/cell_convert.h"
#include "table/key_encoding.h"
#include "table/retype.h"
#include "table/row_encoding.h"
#include "table/row_order.h"

void msy_row_reader_init(struct msy_row_reader *reader, struct msy_catalog *catalog)
{
    *reader = (struct msy_row_reader){.catalog = catalog};
    msy_arena_init(&reader->arena, catalog->alloc);
}

void msy_row_reader_fini(struct msy_row_reader *reader)
{
    struct msy_alloc *alloc = reader->catalog->alloc;
    msy_name_index_fini(&reader->extras, alloc);
    msy_free(alloc, reader->cells, reader->cap * sizeof *reader->cells);
    msy_arena_fini(&reader->arena);
}

meshsync_status msy_row_fail(const struct msy_row_reader *reader, const char *column,
                             meshsync_status status, const char *cause, meshsync_error *error)
{
    char key[MSY_KEY_DESCRIPTION_BYTES];
    char name[48] = "";
    if (error == NULL) {
        return status;
    }
    if (column != NULL) {
        msy_text_escape(msy_names_label(reader->catalog, column), name, sizeof name);
    }
    return msy_fail(error, status, "table %s, key \"%s\"%s%s%s: %s%s", reader->catalog->name,
                    msy_key_describe(reader->key, key), column != NULL ? ", column \"" : "", name,
                    column != NULL ? "\"" : "",
                    cause == NULL || status == MESHSYNC_E_NO_MEMORY ? meshsync_strerror(status)
                                                                    : cause,
                    cause == NULL ? msy_read_remedy(status) : "");
}

meshsync_status msy_row_fail_from(const struct msy_row_reader *reader, const char *column,
                                  meshsync_status status, const meshsync_error *cause,
                                  meshsync_error *error)
{
    meshsync_error named;
    (void)msy_row_fail(reader, column, status, cause->message, &named);
    return msy_fail_from(error, status, cause, "%s", named.message);
}

/* ---- Cells ---- */

static bool read_reserve(struct msy_row_reader *reader, uint32_t count)
{
    return msy_array_grow(reader->catalog->alloc, &reader->cells, &reader->cap, count,
                          sizeof *reader->cells);
}

meshsync_status msy_row_begin(struct msy_row_reader *reader, meshsync_bytes key,
                              meshsync_error *error)
{
    const struct msy_catalog *catalog = reader->catalog;
    reader->key = key;
    reader->count = 0;
    if (!read_reserve(reader, catalog->slots_count + 1)) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    if (reader->indexed) {
        msy_name_index_fini(&reader->extras, catalog->alloc);
    }
    msy_arena_reset(&reader->arena);
    for (uint32_t i = 0; i < catalog->slots_count; i++) {
        reader->cells[i] = (meshsync_cell){.name = catalog->slots[i].name};
    }
    reader->count = catalog->slots_count;
    reader->layout = NULL;
    reader->is_row = true;
    reader->hides = reader->prefers = reader->inline_layout = false;
    reader->indexed = reader->from_fields = reader->conflicts = false;
    reader->due_ms = 0;
    return MESHSYNC_OK;
}

meshsync_status msy_row_place(struct msy_row_reader *reader, meshsync_bytes name, bool add,
                              uint32_t *place)
{
    const struct msy_catalog *catalog = reader->catalog;
    meshsync_status status = MESHSYNC_OK;
    *place = msy_name_index_find(&catalog->index, name);
    if (*place != MSY_NAME_ABSENT) {
        return MESHSYNC_OK;
    }
    reader->indexed = true;
    for (uint32_t i = catalog->slots_count + reader->extras.count;
         i < reader->count && status == MESHSYNC_OK; i++) {
        status = msy_name_index_add(&reader->extras, catalog->alloc,
                                    msy_key_name(reader->cells[i].name), i);
    }
    *place = msy_name_index_find(&reader->extras, name);
    if (status != MESHSYNC_OK || *place != MSY_NAME_ABSENT || !add) {
        return status;
    }
    const char *copy = msy_arena_text(&reader->arena, name);
    if (copy == NULL || !read_reserve(reader, reader->count + 1)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    *place = reader->count++;
    reader->cells[*place] = (meshsync_cell){.name = copy};
    return MESHSYNC_OK;
}

static bool read_wants(const struct msy_row_reader *reader, const char *name)
{
    name = reader->catalog->translates ? msy_names_current(reader->catalog, name) : name;
    if (name == NULL) {
        return reader->as_written; /* A write must not lose the cell of a dropped column. */
    }
    return reader->wanted == NULL ||
           msy_name_index_find(reader->wanted, msy_key_name(name)) != MSY_NAME_ABSENT;
}

/* Handles a cell that cannot be read. That is no error if the caller did not ask for the cell. */
static meshsync_status read_misfit(const struct msy_row_reader *reader, meshsync_cell *cell,
                                   meshsync_status status, const char *cause, meshsync_error *error)
{
    *cell = (meshsync_cell){.name = cell->name};
    if (status == MESHSYNC_E_NO_MEMORY || read_wants(reader, cell->name)) {
        return msy_row_fail(reader, cell->name,
                            status == MESHSYNC_E_INVALID ? MESHSYNC_E_TYPE : status, cause, error);
    }
    return MESHSYNC_OK;
}

/* Handles a cell that does not fit its column. It may be from before a drop. */
static meshsync_status read_other_type(const struct msy_row_reader *reader, meshsync_cell *cell,
                                       meshsync_status status, const char *cause,
                                       meshsync_error *error)
{
    meshsync_error advice;
    const struct msy_catalog *catalog = reader->catalog;
    const uint32_t at = msy_name_index_find(&catalog->index, msy_key_name(cell->name));
    const bool outdated =
        at != MSY_NAME_ABSENT &&
        !msy_catalog_has_type(catalog, &catalog->slots[at], &catalog->slots[at].type);
    (void)msy_fail(&advice, status, "%s%s", cause,
                   outdated ? "; open the table with the column's current type"
                   : msy_catalog_was_retyped(reader->catalog) ? "; rewrite or delete the row"
                                                              : "");
    return read_misfit(reader, cell, status, advice.message, error);
}

static const meshsync_type *read_widened_type(const struct msy_catalog *catalog,
                                              const struct msy_field *slot,
                                              const meshsync_type *stored)
{
    return slot->retyped && slot->types_count == 1 ? &catalog->columns[slot->first].type : stored;
}

const meshsync_type *msy_row_shown_type(const struct msy_catalog *catalog,
                                        const struct msy_field *slot, const meshsync_type *stored)
{
    return slot->declared ? &slot->type : read_widened_type(catalog, slot, stored);
}

/* Converts a cell that was written with its own type to the type that the handle declared, or that
 * replaced its own. Unlike a write, this does not round floats. */
static meshsync_status read_as_declared(struct msy_row_reader *reader, uint32_t place,
                                        meshsync_error *error)
{
    const struct msy_catalog *catalog = reader->catalog;
    meshsync_cell *cell = &reader->cells[place];
    meshsync_error inner;
    meshsync_cell converted;
    if (place >= catalog->slots_count || msy_cell_is_null(cell)) {
        return MESHSYNC_OK;
    }
    const struct msy_field *slot = &catalog->slots[place];
    const bool declared = slot->declared && !reader->as_written;
    const meshsync_type *type = reader->as_written ? read_widened_type(catalog, slot, &cell->type)
                                                   : msy_row_shown_type(catalog, slot, &cell->type);
    if (msy_type_equal(&cell->type, type)) {
        return MESHSYNC_OK;
    }
    const meshsync_status status =
        msy_retype_read(slot->text, cell, type, &reader->arena, &converted, &inner);
    if (status !=
        MESHSYNC_OK) { /* A concurrent write may not fit the new type. It keeps its own. */
        return declared || status == MESHSYNC_E_NO_MEMORY
                   ? read_other_type(reader, cell, status, inner.message, error)
                   : MESHSYNC_OK;
    }
    *cell = converted;
    return MESHSYNC_OK;
}

/* Gives a type to a cell that has none of its own: the member of an object, or a plain field. */
static meshsync_status read_untyped(struct msy_row_reader *reader, uint32_t place,
                                    meshsync_error *error)
{
    const struct msy_catalog *catalog = reader->catalog;
    const struct msy_field *slot = place < catalog->slots_count ? &catalog->slots[place] : NULL;
    meshsync_cell *cell = &reader->cells[place];
    meshsync_error inner;
    meshsync_cell converted;
    meshsync_status status = MESHSYNC_OK;
    /* A field that outlived a drop may have the type that its column had before. */
    const bool outlived = reader->from_fields && msy_catalog_was_retyped(catalog);
    if (slot != NULL && (slot->types_count == 1 || (slot->declared && !reader->as_written))) {
        status = (outlived ? msy_retype_read : msy_retype_write)(
            slot->text, cell, &slot->type, &reader->arena, &converted, &inner);
        if (status == MESHSYNC_OK) {
            *cell = converted;
            return MESHSYNC_OK;
        }
    }
    const bool keeps = reader->as_written || (outlived && slot != NULL && !slot->declared);
    if (status == MESHSYNC_OK || (keeps && status != MESHSYNC_E_NO_MEMORY)) {
        status = msy_cell_infer(cell, &reader->arena, &inner);
    }
    return status == MESHSYNC_OK ? status
                                 : read_other_type(reader, cell, status, inner.message, error);
}

/* ---- Stored rows ---- */

void msy_row_map_layout(const struct msy_catalog *catalog, struct msy_cached_layout *cached)
{
    const struct msy_layout *layout = cached->layout;
    cached->extras = 0;
    cached->converts = false;
    cached->moves_key = msy_catalog_moves_key(layout, msy_catalog_key(catalog));
    for (uint32_t i = 0; i < layout->columns_count; i++) {
        const meshsync_column *column = &layout->columns[i];
        const uint32_t at = msy_name_index_find(&catalog->index, msy_key_name(column->name));
        cached->places[i] = at != MSY_NAME_ABSENT ? at : catalog->slots_count + cached->extras++;
        const struct msy_field *slot = at != MSY_NAME_ABSENT ? &catalog->slots[at] : NULL;
        cached->converts |=
            slot != NULL &&
            (slot->retyped || (slot->declared && !msy_type_equal(&slot->type, &column->type)));
    }
    cached->mapped = catalog->builds;
}

/* Copies the cells that were decoded to check the rules, which saves decoding the row twice. Lists
 * and converted cells cannot be copied, because they point into the other reader's arena. */
static bool read_checked(struct msy_row_reader *reader, const struct msy_cached_layout *cached,
                         meshsync_bytes body)
{
    const struct msy_row_reader *checked = reader->checked;
    bool same = checked != NULL && checked->layout != NULL && checked->body == body.data &&
                !checked->last->converts;
    for (uint32_t i = 0; same && i < cached->layout->columns_count; i++) {
        meshsync_cell *cell = &reader->cells[cached->places[i]];
        *cell = checked->cells[checked->last->places[i]];
        cell->name = cached->layout->columns[i].name;
        same = cell->items == NULL;
    }
    return same;
}

static meshsync_status read_stored(struct msy_row_reader *reader, struct msy_table_view at,
                                   uint8_t *id, meshsync_bytes body, meshsync_error *error)
{
    struct msy_cached_layout *cached = reader->last;
    meshsync_status status = MESHSYNC_OK;
    if (cached == NULL || memcmp(cached->layout->id, id, MSY_LAYOUT_ID_BYTES) != 0) {
        meshsync_bytes layout;
        reader->inline_layout = msy_row_open_inline(id, &body, &layout);
        status = reader->inline_layout
                     ? msy_layout_cache_put(&reader->catalog->layouts, id, layout, &cached)
                     : msy_catalog_layout(reader->catalog, at, id, &cached);
        if (status == MESHSYNC_E_NOT_FOUND) {
            return msy_row_fail(reader, NULL, MESHSYNC_E_TYPE,
                                "the row's layout is not in this space: copy rows between spaces "
                                "as rows, not as stored values",
                                error);
        }
        if (status != MESHSYNC_OK) {
            return msy_row_fail(reader, NULL, status, NULL, error);
        }
        reader->last = cached;
    }
    if (cached->mapped != reader->catalog->builds) {
        msy_row_map_layout(reader->catalog, cached);
    }
    status =
        !read_reserve(reader, reader->count + cached->extras) ? MESHSYNC_E_NO_MEMORY
        : read_checked(reader, cached, body)
            ? MESHSYNC_OK
            : msy_row_decode(cached->layout, body, cached->places, &reader->arena, reader->cells);
    if (status != MESHSYNC_OK) {
        return msy_row_fail(reader, NULL, status, "the row is malformed: overwrite or delete it",
                            error);
    }
    reader->count += cached->extras;
    reader->layout = cached->layout;
    reader->body = body.data;
    for (uint32_t i = 0;
         cached->converts && i < cached->layout->columns_count && status == MESHSYNC_OK; i++) {
        status = read_as_declared(reader, cached->places[i], error);
    }
    return status;
}

/* ---- Objects and old rows ---- */

static meshsync_status read_set(struct msy_row_reader *reader, meshsync_bytes name,
                                const meshsync_cell *cell, uint32_t *place, meshsync_error *error)
{
    const meshsync_status status = msy_row_place(reader, name, true, place);
    if (status != MESHSYNC_OK) {
        return msy_row_fail(reader, NULL, status, NULL, error);
    }
    const char *kept = reader->cells[*place].name;
    reader->cells[*place] = *cell;
    reader->cells[*place].name = kept;
    return MESHSYNC_OK;
}

static meshsync_status read_object(struct msy_row_reader *reader, const meshsync_value *value,
                                   meshsync_error *error)
{
    struct msy_cells members;
    meshsync_error inner;
    meshsync_status status = msy_cells_from_object(value, &reader->arena, &members, &inner);
    if (status != MESHSYNC_OK) {
        return msy_row_fail_from(reader, NULL, status, &inner, error);
    }
    for (size_t i = 0; i < members.count && status == MESHSYNC_OK; i++) {
        uint32_t place = 0;
        status =
            read_set(reader, msy_key_name(members.items[i].name), &members.items[i], &place, error);
        status = status == MESHSYNC_OK ? read_untyped(reader, place, error) : status;
    }
    return status;
}

static meshsync_status read_old_cells(struct msy_row_reader *reader, const meshsync_column *columns,
                                      struct msy_cells cells, meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < cells.count && status == MESHSYNC_OK; i++) {
        meshsync_error inner;
        uint32_t place = i;
        if (i < reader->catalog->slots_count && reader->catalog->slots[i].name == columns[i].name) {
            reader->cells[i] = cells.items[i];
            reader->cells[i].name = columns[i].name;
        } else {
            status =
                read_set(reader, msy_key_name(columns[i].name), &cells.items[i], &place, error);
        }
        if (status == MESHSYNC_OK) {
            meshsync_cell *cell = &reader->cells[place];
            const char *name = cell->name;
            status = msy_old_cell(cell, &columns[i].type, &reader->arena, &inner);
            cell->name = name;
            status = status == MESHSYNC_OK
                         ? read_as_declared(reader, place, error)
                         : read_misfit(reader, cell, status, inner.message, error);
        }
    }
    return status;
}

static meshsync_status read_old(struct msy_row_reader *reader, struct msy_table_view at,
                                const meshsync_value *value, uint64_t lsn, meshsync_error *error)
{
    struct msy_catalog *catalog = reader->catalog;
    const bool numbered = value->type == MESHSYNC_VALUE_ROW;
    struct msy_old_schemas *old =
        numbered && catalog->has_fields ? &catalog->fields : &catalog->python;
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    struct msy_old_row row = {
        msy_key_name(catalog->name), {path, 0}, lsn, {NULL, 0}, &reader->arena};
    const meshsync_column *columns = NULL;
    meshsync_error inner;
    meshsync_status status = msy_cells_from_array(value->bytes, &reader->arena, &row.cells, &inner);
    if (status != MESHSYNC_OK) {
        return msy_row_fail_from(reader, NULL, status, &inner, error);
    }
    if (numbered && row.cells.count > 0) {
        row.cells = (struct msy_cells){row.cells.items + 1, row.cells.count - 1};
    }
    (void)msy_path_append(path, &row.path.len, sizeof path, reader->key);
    status = msy_old_schemas_choose(old, at.view, &row, &columns);
    if (status == MESHSYNC_E_NOT_FOUND && !numbered && catalog->python_removed) {
        reader->is_row = false;
        return MESHSYNC_OK;
    }
    if (status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_CONFLICT) {
        return msy_row_fail(
            reader, NULL, MESHSYNC_E_TYPE,
            status == MESHSYNC_E_CONFLICT
                ? "the row is ambiguous, because an earlier release wrote it while "
                  "the table had several schemas: write it again"
                : "the row has more cells than the table has columns: write it again",
            error);
    }
    return status == MESHSYNC_OK ? read_old_cells(reader, columns, row.cells, error)
                                 : msy_row_fail(reader, NULL, status, NULL, error);
}

/* Returns how many leading columns have the same position for all nodes that recorded a layout. */
static uint32_t read_agreed_columns(const struct msy_catalog *catalog)
{
    uint32_t agreed = catalog->recorded_count;
    for (uint32_t i = 0; i < catalog->layouts.count; i++) {
        const struct msy_cached_layout *cached = catalog->layouts.items[i];
        const struct msy_layout *layout = cached->layout;
        uint64_t next = cached->listed == catalog->builds ? cached->rank : MSY_RANK_UNLISTED;
        for (uint32_t k = 0; k < layout->columns_count && next < agreed; k++) {
            const uint32_t at =
                msy_name_index_find(&catalog->index, msy_key_name(layout->columns[k].name));
            agreed = at > next ? (uint32_t)next : agreed;
            next += at == next;
        }
    }
    return agreed;
}

/* Reads a ROW value in a table that has only layouts. Its first item is a version. */
static meshsync_status read_by_position(struct msy_row_reader *reader, const meshsync_value *value,
                                        meshsync_error *error)
{
    const struct msy_catalog *catalog = reader->catalog;
    struct msy_cells cells;
    meshsync_error inner;
    meshsync_status status = msy_cells_from_array(value->bytes, &reader->arena, &cells, &inner);
    if (status != MESHSYNC_OK) {
        return msy_row_fail_from(reader, NULL, status, &inner, error);
    }
    if (cells.count > (size_t)read_agreed_columns(catalog) + 1) {
        return msy_row_fail(
            reader, NULL, MESHSYNC_E_TYPE,
            cells.count - 1 > catalog->recorded_count
                ? "the row has more cells than the table has columns: write it again"
                : "the row has no column names, and nodes have ordered the columns "
                  "differently: write it again with names",
            error);
    }
    for (uint32_t i = 0; i + 1 < cells.count && status == MESHSYNC_OK; i++) {
        const struct msy_field *slot = &catalog->slots[i];
        meshsync_cell *cell = &reader->cells[i];
        *cell = cells.items[i + 1];
        status = msy_old_cell(cell, &catalog->columns[slot->first].type, &reader->arena, &inner);
        cell->name = slot->name;
        status = status == MESHSYNC_OK ? read_as_declared(reader, i, error)
                                       : read_misfit(reader, cell, status, inner.message, error);
    }
    return status;
}

static bool read_is_old(const struct msy_catalog *catalog, const meshsync_value *value)
{
    if (value->type == MESHSYNC_VALUE_ROW) {
        return catalog->has_fields || catalog->has_python;
    }
    const uint8_t first = value->bytes.len > 0 ? value->bytes.data[0] : 0;
    return value->type == MESHSYNC_VALUE_MSGPACK && catalog->has_python &&
           ((first & 0xf0) == 0x90 || first == 0xdc || first == 0xdd);
}

meshsync_status msy_row_from_value(struct msy_row_reader *reader, struct msy_table_view at,
                                   const meshsync_value *value, uint64_t lsn, meshsync_error *error)
{
    uint8_t id[MSY_LAYOUT_ID_BYTES];
    meshsync_bytes body;
    if (msy_row_open(value, id, &body)) {
        return read_stored(reader, at, id, body, error);
    }
    if (msy_value_is_object(value)) {
        return read_object(reader, value, error);
    }
    if (read_is_old(reader->catalog, value)) {
        return read_old(reader, at, value, lsn == UINT64_MAX ? 0 : lsn, error);
    }
    if (value->type == MESHSYNC_VALUE_ROW && reader->catalog->recorded_count > 0) {
        return read_by_position(reader, value, error);
    }
    reader->is_row = false;
    return MESHSYNC_OK;
}

/* Notes whether the siblings of the view's last entry differ. */
static meshsync_status read_note_siblings(struct msy_row_reader *reader, struct msy_view *view,
                                          meshsync_error *error)
{
    if (view->checker != NULL) { /* The rules may prefer one. */
        meshsync_sibling unused;
        meshsync_status status = msy_view_sibling(view, 0, &unused, error); /* Sorts them. */
        const uint32_t all = view->siblings_count;
        if (status == MESHSYNC_OK && (status = msy_merge_prefer(view)) != MESHSYNC_OK) {
            (void)msy_row_fail(reader, NULL, status, NULL, error);
        }
        const uint32_t preferred = view->siblings_count;
        view->ordered = view->ordered && preferred == all;
        view->siblings_count = all;
        reader->prefers = reader->prefers || (preferred == 1 && all > 1);
        if (status != MESHSYNC_OK || preferred == 1) {
            return status;
        }
    }
    meshsync_value first = {.type = 0};
    for (uint32_t i = 0; i < view->leaf.entries_count && view->schema.view == MESHSYNC_VIEW_LWW;
         i++) {
        meshsync_bytes payload;
        meshsync_value value = {.type = 0};
        const meshsync_status status =
            msy_control_payload(view->txn, &view->leaf.entries[i], &payload);
        if (status != MESHSYNC_OK) {
            return msy_row_fail(reader, NULL, status, NULL, error);
        }
        (void)msy_value_decode_timed(payload, &value);
        first = i == 0 ? value : first;
        reader->hides |= value.integer != first.integer || islessgreater(value.real, first.real) ||
                         isunordered(value.real, 0.0) != isunordered(first.real, 0.0) ||
                         !msy_bytes_equal(value.bytes, first.bytes);
    }
    return MESHSYNC_OK;
}

/* ---- Fields ---- */

/* A plain field does not say which of a name's types it was written with. It keeps the type of the
 * value, except that release 0.2 stored times as integers. */
static meshsync_status read_clashing_field(struct msy_row_reader *reader, uint32_t place,
                                           meshsync_error *error)
{
    const struct msy_catalog *catalog = reader->catalog;
    const struct msy_field *slot = &catalog->slots[place];
    meshsync_cell *cell = &reader->cells[place];
    const bool integer = cell->type.kind == MESHSYNC_KIND_I8 && msy_type_is_scalar(&cell->type);
    bool time = false;
    bool number = false;
    for (uint32_t i = 0; i < slot->types_count && integer; i++) {
        const meshsync_type *type = &catalog->columns[slot->first + i].type;
        time = time || (slot->old && type->kind == MESHSYNC_KIND_TIME);
        number = number || (msy_kind_is_integer(type->kind) && msy_type_is_scalar(type));
    }
    if (time && number && !reader->as_written) {
        return read_misfit(reader, cell, MESHSYNC_E_TYPE,
                           "the cell may be a time or an integer: write it again", error);
    }
    cell->type.kind = time && !number ? MESHSYNC_KIND_TIME : cell->type.kind;
    return read_as_declared(reader, place, error);
}

meshsync_status msy_row_from_field(struct msy_row_reader *reader, meshsync_bytes name,
                                   const meshsync_value *value, meshsync_error *error)
{
    const struct msy_catalog *catalog = reader->catalog;
    const meshsync_cell missing = {.name = NULL};
    meshsync_error inner;
    uint32_t place = 0;
    if (!msy_utf8_valid(name) || (name.len > 0 && memchr(name.data, 0, name.len) != NULL)) {
        return msy_row_fail(reader, NULL, MESHSYNC_E_TYPE,
                            "the name of a field is not text: read the collection as a map", error);
    }
    meshsync_status status = read_set(reader, name, &missing, &place, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    meshsync_cell *cell = &reader->cells[place];
    const char *kept = cell->name;
    if (value == NULL) {
        return read_misfit(reader, cell, MESHSYNC_E_TYPE,
                           "the field is a nested map: read the collection as a map", error);
    }
    status = msy_cell_from_value(value, &reader->arena, cell, &inner);
    cell->name = kept;
    if (status != MESHSYNC_OK) {
        return read_misfit(reader, cell, status, inner.message, error);
    }
    const struct msy_field *slot = place < catalog->slots_count ? &catalog->slots[place] : NULL;
    if (slot != NULL && slot->types_count > 1 && value->type != MESHSYNC_VALUE_JSON) {
        return read_clashing_field(reader, place, error);
    }
    if (slot != NULL && slot->old && value->type == MESHSYNC_VALUE_INT &&
        catalog->columns[slot->first].type.kind == MESHSYNC_KIND_TIME) {
        cell->type.kind = MESHSYNC_KIND_TIME;
    }
    return read_untyped(reader, place, error);
}

static meshsync_status read_field_entry(struct msy_row_reader *reader, struct msy_view *view,
                                        meshsync_entry *entry, meshsync_error *error)
{
    uint8_t scratch[MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes rest =
        msy_bytes(entry->key.data + reader->path_len, entry->key.len - reader->path_len);
    meshsync_bytes name;
    if (!msy_path_next(&rest, scratch, &name)) {
        reader->from_fields = reader->from_fields || entry->kind == 3;
        return MESHSYNC_OK;
    }
    reader->from_fields = true;
    if (view->expiry_ms != 0 && (reader->due_ms == 0 || view->expiry_ms < reader->due_ms)) {
        reader->due_ms = view->expiry_ms;
    }
    /* The result of a merge function lasts only until the next entry, and an uncommitted value
     * until the next write. */
    if (entry->value.bytes.len > 0 && (entry->siblings_count > 1 || view->over != NULL)) {
        entry->value.bytes.data =
            (const uint8_t *)msy_arena_text(&reader->arena, entry->value.bytes);
        if (entry->value.bytes.data == NULL) {
            return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
        }
    }
    const meshsync_status status = msy_row_from_field(
        reader, name, rest.len == 0 && entry->kind <= 1 ? &entry->value : NULL, error);
    if (status != MESHSYNC_OK || entry->siblings_count <= 1 || entry->kind != 0) {
        return status;
    }
    const uint32_t at = msy_name_index_find(&reader->catalog->index, name);
    if (at != MSY_NAME_ABSENT && !read_wants(reader, reader->catalog->slots[at].name)) {
        return status;
    }
    reader->conflicts = true;
    return read_note_siblings(reader, view, error);
}

static meshsync_status read_fields(struct msy_row_reader *reader, struct msy_view *view,
                                   meshsync_error *error)
{
    const meshsync_scan_options options = {
        .size = sizeof options, .below = {&reader->key, 1}, .deep = 1};
    struct msy_scanner *entered = reader->entered;
    struct msy_scanner walk;
    meshsync_entry entry;
    meshsync_status status =
        entered != NULL
            ? MESHSYNC_OK
            : msy_scanner_open(&walk, view, msy_key_name(reader->catalog->name), &options, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    while (status == MESHSYNC_OK) {
        status = entered != NULL ? msy_scanner_next_below(entered, &entry, error)
                                 : msy_scanner_next(&walk, &entry, error);
        status = status == MESHSYNC_OK ? read_field_entry(reader, view, &entry, error) : status;
    }
    if (entered == NULL) {
        msy_scanner_close(&walk);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* ---- Entries ---- */

static meshsync_status read_sibling(struct msy_row_reader *reader, struct msy_table_view at,
                                    uint32_t index, meshsync_sibling *sibling,
                                    meshsync_error *error)
{
    meshsync_status status = msy_view_sibling(at.view, index, sibling, error);
    status = status == MESHSYNC_OK ? msy_row_begin(reader, reader->key, error) : status;
    return status == MESHSYNC_OK
               ? msy_row_from_value(reader, at, &sibling->value, sibling->lsn, error)
               : status;
}

/* Selects the greatest or least of concurrent rows by their cells, because the bytes of a stored
 * row start with its layout. Keeps the view's choice unless a sibling is a stored row. */
static meshsync_status read_extreme(struct msy_row_reader *reader, struct msy_table_view at,
                                    meshsync_entry *entry, meshsync_error *error)
{
    const int sign = at.view->schema.view == MESHSYNC_VIEW_MAX ? 1 : -1;
    struct msy_row_reader rows[2];
    meshsync_sibling siblings[2] = {{.lsn = 0}, {.lsn = 0}};
    bool stored = false;
    bool all_rows = true;
    int best = 0;
    meshsync_status status = msy_view_sibling(at.view, 0, &siblings[0], error); /* Sorts them. */
    if (status == MESHSYNC_OK && (status = msy_merge_prefer(at.view)) != MESHSYNC_OK) {
        (void)msy_row_fail(reader, NULL, status, NULL, error);
    }
    for (int i = 0; i < 2; i++) {
        msy_row_reader_init(&rows[i], reader->catalog);
        rows[i].key = reader->key;
        rows[i].as_written = true;
    }
    for (uint32_t i = 0; i < at.view->siblings_count && status == MESHSYNC_OK && all_rows; i++) {
        const int next = i == 0 ? best : 1 - best;
        status = read_sibling(&rows[next], at, i, &siblings[next], error);
        all_rows = rows[next].is_row;
        stored = stored || rows[next].layout != NULL;
        if (status == MESHSYNC_OK && all_rows &&
            sign * msy_row_compare(rows[next].cells, rows[best].cells,
                                   reader->catalog->recorded_count) >=
                0) {
            best = next; /* The later of two equal rows wins. */
        }
    }
    if (status == MESHSYNC_OK && all_rows && stored) {
        entry->value = siblings[best].value;
    }
    at.view->ordered = at.view->ordered && at.view->siblings_count == entry->siblings_count;
    at.view->siblings_count = entry->siblings_count;
    msy_row_reader_fini(&rows[0]);
    msy_row_reader_fini(&rows[1]);
    return status;
}

/* Finds the sibling that the view selected, and gets its change. Leaves *lsn at 0 for a value that
 * a merge function made. */
static meshsync_status read_selected(struct msy_view *view, const meshsync_value *value,
                                     uint64_t *lsn)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < view->leaf.entries_count && status == MESHSYNC_OK; i++) {
        meshsync_bytes payload;
        meshsync_value stored;
        status = msy_control_payload(view->txn, &view->leaf.entries[i], &payload);
        const uint64_t due_ms =
            status == MESHSYNC_OK ? msy_value_decode_timed(payload, &stored) : 0;
        if (status == MESHSYNC_OK && stored.bytes.data == value->bytes.data &&
            value->bytes.len > 0) {
            *lsn = view->leaf.entries[i].lsn;
            view->expiry_ms = due_ms;
        }
    }
    return status;
}

static meshsync_status read_value_entry(struct msy_row_reader *reader, struct msy_table_view at,
                                        meshsync_entry *entry, meshsync_error *error)
{
    struct msy_view *view = at.view;
    if (view->leaf.entries_count == 1) {
        const uint64_t written = view->leaf.entries[0].lsn;
        const bool checked = view->checker != NULL && view->checker_known && !view->unfiltered &&
                             written != UINT64_MAX;
        reader->checked = checked ? view->checker->row : NULL;
        const meshsync_status read = msy_row_from_value(reader, at, &entry->value, written, error);
        reader->checked = NULL;
        return read;
    }
    if (view->merged) {
        return msy_row_from_value(reader, at, &entry->value, 0, error);
    }
    uint64_t lsn = 0;
    meshsync_status status =
        entry->siblings_count > 1 ? read_note_siblings(reader, view, error) : MESHSYNC_OK;
    if (status == MESHSYNC_OK && entry->siblings_count > 1 &&
        (view->schema.view == MESHSYNC_VIEW_MAX || view->schema.view == MESHSYNC_VIEW_MIN)) {
        status = read_extreme(reader, at, entry, error);
    }
    if (status == MESHSYNC_OK &&
        (status = read_selected(view, &entry->value, &lsn)) != MESHSYNC_OK) {
        return msy_row_fail(reader, NULL, status, NULL, error);
    }
    return status == MESHSYNC_OK ? msy_row_from_value(reader, at, &entry->value, lsn, error)
                                 : status;
}

meshsync_status msy_row_from_entry(struct msy_row_reader *reader, struct msy_table_view at,
                                   meshsync_entry *entry, meshsync_error *error)
{
    struct msy_view *view = at.view;
    if (entry->kind != 3 && view->schema.type != MESHSYNC_MAP) {
        return read_value_entry(reader, at, entry, error);
    }
    /* If a key has both a value and fields, the storage of the collection's type takes
     * precedence. */
    const bool has_value = entry->kind != 3;
    reader->path_len = entry->key.len;
    memcpy(reader->path, entry->key.data, entry->key.len);
    meshsync_status status = read_fields(reader, view, error);
    if (status != MESHSYNC_OK || reader->from_fields || !has_value) {
        *entry = (meshsync_entry){.siblings_count = 1, .kind = 3};
        return status;
    }
    status = msy_view_get(view, msy_key_name(reader->catalog->name),
                          msy_bytes(reader->path, reader->path_len), entry, error);
    return status == MESHSYNC_OK ? read_value_entry(reader, at, entry, error) : status;
}

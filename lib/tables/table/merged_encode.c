/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses a layout for a merged row, and encodes its cells and stamps. Declared in
 * table/merged_row.h. */
#include "table/merged_row.h"
#include "table/row_encoding.h"

/* Selects one version of each column. */
struct encode_choice {
    struct msy_merged_row *row;
    uint32_t stamp; /* Its versions replace the visible ones. May be MSY_NAME_ABSENT. */
    bool stamped;   /* True if the layout must also hold the stamps. */
};

static const meshsync_cell *encode_cell(const struct encode_choice *choice,
                                        const struct msy_merged_column *column)
{
    uint32_t at = 0;
    while (at + 1 < column->count && column->versions[at].stamp != choice->stamp) {
        at++;
    }
    return &column->versions[at].cell;
}

/* A column that a layout omits is missing, and has the stamps of all other such columns. */
static bool encode_needs(const struct encode_choice *choice, const struct msy_merged_column *column)
{
    const struct msy_merged_column *others = &choice->row->columns[MSY_COLUMN_OTHERS];
    bool needs = !msy_cell_is_null(encode_cell(choice, column)) ||
                 (choice->stamped && column->count != others->count);
    for (uint32_t i = 0; choice->stamped && i < column->count && !needs; i++) {
        needs = column->versions[i].stamp != others->versions[i].stamp ||
                !msy_cell_is_null(&column->versions[i].cell);
    }
    return needs;
}

static bool encode_fits(const struct encode_choice *choice, const struct msy_layout *layout)
{
    const struct msy_merged_row *row = choice->row;
    bool fits = layout != NULL;
    for (uint32_t i = MSY_COLUMN_FIRST; i < row->columns_count && fits; i++) {
        const struct msy_merged_column *column = &row->columns[i];
        const meshsync_cell *cell = encode_cell(choice, column);
        const uint32_t at = msy_layout_find(layout, msy_key_name(column->name));
        fits = at == MSY_NAME_ABSENT ? !encode_needs(choice, column)
                                     : msy_cell_is_null(cell) ||
                                           msy_type_equal(&cell->type, &layout->columns[at].type);
    }
    return fits;
}

static meshsync_status encode_make_layout(const struct encode_choice *choice)
{
    struct msy_merged_row *row = choice->row;
    const struct msy_layout *last = row->sources[row->siblings_count - 1].reader.layout;
    meshsync_column *columns = msy_arena_take(&row->arena, row->columns_count * sizeof *columns);
    struct msy_columns key = {last != NULL ? last->key : NULL, last != NULL ? last->key_count : 0};
    size_t count = 0;
    if (columns == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    /* Missing cells are included if they fit, so that few layouts are needed. */
    const bool all = row->columns_count - MSY_COLUMN_FIRST <= MSY_LAYOUT_COLUMNS_MAX;
    for (uint32_t i = MSY_COLUMN_FIRST; i < row->columns_count; i++) {
        const struct msy_merged_column *column = &row->columns[i];
        const meshsync_cell *cell = encode_cell(choice, column);
        for (size_t k = 0; k < key.count; k++) { /* Concurrent definitions may disagree. */
            key.count = strcmp(key.items[k].name, column->name) != 0 ? key.count : 0;
        }
        if (all || encode_needs(choice, column)) {
            columns[count++] =
                (meshsync_column){column->name, msy_cell_is_null(cell) ? column->type : cell->type};
        }
    }
    msy_layout_free(row->made);
    const meshsync_status status = msy_layout_new(
        row->catalog->alloc, (struct msy_columns){columns, count}, key, &row->made, NULL);
    return status == MESHSYNC_E_INVALID ? MESHSYNC_E_TYPE : status;
}

static meshsync_status encode_layout(const struct encode_choice *choice,
                                     const struct msy_layout **layout)
{
    const struct msy_merged_row *row = choice->row;
    for (uint32_t i = row->siblings_count; i-- > 0;) {
        *layout = row->sources[i].reader.layout;
        if (!row->sources[i].reader.inline_layout && encode_fits(choice, *layout)) {
            return MESHSYNC_OK;
        }
    }
    const meshsync_status status = encode_make_layout(choice);
    *layout = row->made;
    return status;
}

/* The expiry time stays reverted, because it takes effect without a read. */
static void encode_keep_stored(struct msy_merged_row *row)
{
    for (uint32_t i = MSY_COLUMN_OTHERS; i < row->columns_count; i++) {
        struct msy_merged_column *column = &row->columns[i];
        if (column->stored != NULL) {
            *column = (struct msy_merged_column){.name = column->name,
                                                 .type = column->type,
                                                 .versions = column->stored,
                                                 .count = column->stored_count,
                                                 .dropped = column->dropped};
        }
    }
}

meshsync_status msy_merged_layout(struct msy_merged_row *row, const struct msy_layout *preferred,
                                  const struct msy_layout **layout)
{
    const struct encode_choice choice = {row, MSY_NAME_ABSENT, true};
    encode_keep_stored(row);
    *layout = preferred;
    return encode_fits(&choice, preferred) ? MESHSYNC_OK : encode_layout(&choice, layout);
}

/* Returns the cells in the order of a layout, or NULL without memory. */
static meshsync_cell *encode_cells(const struct encode_choice *choice,
                                   const struct msy_layout *layout)
{
    meshsync_cell *cells =
        msy_arena_take(&choice->row->arena, (layout->columns_count + 1) * sizeof *cells);
    for (uint32_t i = 0; cells != NULL && i < layout->columns_count; i++) {
        cells[i] = *encode_cell(choice, msy_merged_find(choice->row, layout->columns[i].name));
        cells[i].name = layout->columns[i].name;
    }
    return cells;
}

static meshsync_status encode_value(struct msy_merged_row *row, const struct msy_layout *layout,
                                    const meshsync_cell *cells, meshsync_value *value)
{
    return (layout == row->made ? msy_row_encode_inline
                                : msy_row_encode)(layout, cells, &row->encoded, value, NULL);
}

/* Encodes the chosen members. `object` gets them, and the removed ones that the stamps need. */
static meshsync_status encode_object(const struct encode_choice *choice, struct msy_object *object,
                                     meshsync_value *value)
{
    struct msy_merged_row *row = choice->row;
    *object = (struct msy_object){
        .cells = msy_arena_take(&row->arena, row->columns_count * sizeof *object->cells)};
    if (object->cells == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (uint32_t i = MSY_COLUMN_FIRST; i < row->columns_count; i++) {
        if (encode_needs(choice, &row->columns[i])) {
            object->cells[object->count] = *encode_cell(choice, &row->columns[i]);
            object->cells[object->count++].name = row->columns[i].name;
        }
    }
    msy_object_sort(object);
    return msy_object_encode(object, &row->encoded, value);
}

meshsync_status msy_merged_value(struct msy_merged_row *row, uint32_t stamp, meshsync_value *value)
{
    const struct encode_choice choice = {row, stamp, false};
    const struct msy_layout *layout = NULL;
    if (row->is_object) {
        return encode_object(&choice, &(struct msy_object){.count = 0}, value);
    }
    const meshsync_status status = encode_layout(&choice, &layout);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const meshsync_cell *cells = encode_cells(&choice, layout);
    return cells != NULL ? encode_value(row, layout, cells, value) : MESHSYNC_E_NO_MEMORY;
}

/* ---- Stamps ---- */

static meshsync_status encode_hidden(struct msy_merged_row *row, struct msy_stamps *stamps,
                                     uint32_t position, const struct msy_cell_version *version)
{
    struct msy_buf *bytes = &row->scratch;
    msy_buf_reset(bytes);
    const meshsync_status status =
        msy_cell_is_null(&version->cell) ? MESHSYNC_OK
        : position < stamps->columns
            ? msy_cell_encode_typed(&version->cell, bytes)
            : msy_buf_append_varint(bytes, (uint64_t)version->cell.integer);
    const char *copy = msy_arena_text(&row->arena, msy_buf_bytes(bytes));
    stamps->hidden[stamps->hidden_count++] =
        (struct msy_hidden_cell){version->stamp, position, msy_bytes(copy, bytes->len)};
    return copy != NULL ? status : MESHSYNC_E_NO_MEMORY;
}

/* An undo can bring back a conflict between a time and "never". The row then lasts. */
static uint64_t encode_due(const struct msy_merged_row *row)
{
    uint64_t due_ms = 0;
    return msy_merged_expiry(row, &due_ms) ? due_ms : 0;
}

static meshsync_status encode_versions(struct msy_merged_row *row, struct msy_stamps *stamps,
                                       uint32_t position, const struct msy_merged_column *column)
{
    meshsync_status status = MESHSYNC_OK;
    const uint64_t due_ms = position == stamps->columns ? encode_due(row) : 0;
    for (uint32_t i = 0; i < column->count && status == MESHSYNC_OK; i++) {
        const struct msy_cell_version *version = &column->versions[i];
        if (position == stamps->columns
                ? (uint64_t)version->cell.integer == due_ms
                : i + 1 == column->count ||
                      msy_merged_same(row, &version->cell, &msy_merged_visible(column)->cell)) {
            msy_bitmap_set(stamps->entries[version->stamp].cells, position);
        } else {
            status = encode_hidden(row, stamps, position, version);
        }
    }
    if (column->dropped && position < stamps->columns && msy_stamp_is_unset(&row->stamps[0]) &&
        msy_merged_began_as_patch(row)) {
        msy_bitmap_set(stamps->entries[0].cells, position);
    }
    return status;
}

static bool encode_begin_stamps(struct msy_merged_row *row, struct msy_stamps *stamps)
{
    const size_t width = msy_stamps_bitmap_bytes(stamps->columns);
    size_t hidden = 1;
    for (uint32_t i = 0; i < row->columns_count; i++) {
        hidden += row->columns[i].count;
    }
    uint8_t *bitmaps = msy_arena_take(&row->arena, stamps->count * width);
    stamps->entries = msy_arena_take(&row->arena, stamps->count * sizeof *stamps->entries);
    stamps->hidden = msy_arena_take(&row->arena, hidden * sizeof *stamps->hidden);
    if (bitmaps == NULL || stamps->entries == NULL || stamps->hidden == NULL) {
        return false;
    }
    memset(bitmaps, 0, stamps->count * width);
    for (uint32_t i = 0; i < stamps->count; i++) {
        stamps->entries[i] =
            (struct msy_stamp_entry){.stamp = row->stamps[i], .cells = bitmaps + i * width};
    }
    return true;
}

meshsync_status msy_merged_stamps(struct msy_merged_row *row, const struct msy_layout *layout,
                                  meshsync_cell **cells, struct msy_buf *out)
{
    const uint32_t count = layout->columns_count;
    struct msy_stamps stamps = {.floor = row->floor, .columns = count, .count = row->stamps_count};
    *cells = encode_cells(&(struct encode_choice){row, MSY_NAME_ABSENT, true}, layout);
    meshsync_status status =
        *cells != NULL && encode_begin_stamps(row, &stamps) ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    for (uint32_t i = 0; i < count + MSY_STAMP_EXTRA_CELLS && status == MESHSYNC_OK; i++) {
        status = encode_versions(row, &stamps, i,
                                 i < count ? msy_merged_find(row, layout->columns[i].name)
                                           : &row->columns[i - count]);
    }
    status = status == MESHSYNC_OK ? msy_stamps_prune(row->at.view, &stamps) : status;
    if (status == MESHSYNC_OK && msy_stamp_is_unset(&row->stamps[0]) &&
        !msy_merged_began_as_patch(row)) {
        stamps.entries[0].omitted = !msy_stamps_owns_cell(&stamps, 0);
    }
    return status == MESHSYNC_OK ? msy_stamps_write(&stamps, out) : status;
}

meshsync_status msy_merged_object(struct msy_merged_row *row, meshsync_value *value,
                                  struct msy_buf *stamps)
{
    const struct encode_choice choice = {row, MSY_NAME_ABSENT, stamps != NULL};
    struct msy_object object;
    meshsync_cell *cells = NULL;
    encode_keep_stored(row);
    meshsync_status status = encode_object(&choice, &object, value);
    if (status != MESHSYNC_OK || stamps == NULL) {
        return status;
    }
    meshsync_column *columns = msy_arena_take(&row->arena, (object.count + 1) * sizeof *columns);
    if (columns == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (uint32_t i = 0; i < object.count; i++) {
        columns[i] = (meshsync_column){object.cells[i].name, object.cells[i].type};
    }
    const struct msy_layout names = {.columns = columns, .columns_count = object.count};
    status = msy_merged_stamps(row, &names, &cells, stamps);
    if (status != MESHSYNC_OK) {
        return status;
    }
    object.stamps = msy_bytes(msy_arena_text(&row->arena, msy_buf_bytes(stamps)), stamps->len);
    return object.stamps.data != NULL ? msy_object_encode_stamps(&object, stamps)
                                      : MESHSYNC_E_NO_MEMORY;
}

static meshsync_status encode_stamped_row(struct msy_merged_row *row, meshsync_value *value)
{
    const struct msy_layout *layout = NULL;
    meshsync_cell *cells = NULL;
    meshsync_status status = msy_merged_layout(row, NULL, &layout);
    status = status == MESHSYNC_OK ? msy_merged_stamps(row, layout, &cells, &row->scratch) : status;
    return status == MESHSYNC_OK ? encode_value(row, layout, cells, value) : status;
}

meshsync_status msy_merged_payload(struct msy_merged_row *row, struct msy_buf *out)
{
    meshsync_value value;
    const uint64_t due_ms = encode_due(row);
    meshsync_status status = row->is_object ? msy_merged_object(row, &value, &row->scratch)
                                            : encode_stamped_row(row, &value);
    msy_buf_reset(out);
    if (status == MESHSYNC_OK) {
        status = msy_value_encode_stamped(value.bytes, msy_buf_bytes(&row->scratch), out, NULL);
    }
    return status == MESHSYNC_OK && due_ms != 0 ? msy_timed_wrap(out, due_ms) : status;
}

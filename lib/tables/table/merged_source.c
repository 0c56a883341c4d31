/* SPDX-License-Identifier: Apache-2.0 */
/* Decodes the cells and stamps of the siblings of a merge. Declared in table/merged_row.h. */
#include "table/merged_row.h"
#include "table/row_encoding.h"
#include "table/value_cells.h"
#include "wire/value_ttl.h"

meshsync_status msy_merged_choose_form(struct msy_merged_row *row,
                                       const struct msy_row_sibling *siblings, uint32_t count)
{
    row->is_object = row->form != MSY_MERGED_ROWS;
    bool has_layout = false;
    for (uint32_t i = 0; row->form != MSY_MERGED_ROWS && i < count && !has_layout; i++) {
        uint8_t id[MSY_LAYOUT_ID_BYTES];
        meshsync_bytes body;
        meshsync_value value;
        (void)msy_value_decode_timed(siblings[i].payload, &value);
        has_layout = msy_row_open(&value, id, &body);
        row->is_object = row->is_object && !has_layout && msy_object_is(&value);
    }
    return row->is_object || row->form == MSY_MERGED_ROWS ||
                   (row->form == MSY_MERGED_STORED && has_layout)
               ? MESHSYNC_OK
               : MESHSYNC_E_TYPE;
}

/* Checks a hidden member of an object. In a row, it gets the type that its value suggests. */
static meshsync_status source_read_member(struct msy_merged_row *row, meshsync_cell *cell)
{
    const meshsync_value member = {.type = MESHSYNC_VALUE_MSGPACK, .bytes = cell->bytes};
    if (!msy_object_accepts(cell)) {
        return MESHSYNC_E_TYPE;
    }
    return row->is_object || msy_cell_is_null(cell)
               ? MESHSYNC_OK
               : msy_cell_from_value(&member, &row->arena, cell, NULL);
}

static meshsync_cell source_expiry_cell(uint64_t due_ms)
{
    return (meshsync_cell){.type.kind = due_ms != 0 ? MESHSYNC_KIND_I8 : MESHSYNC_KIND_NULL,
                           .integer = (int64_t)due_ms};
}

static meshsync_status source_decode_hidden(struct msy_merged_row *row,
                                            struct msy_row_source *source)
{
    const struct msy_stamps *stamps = &source->stamps;
    source->hidden =
        msy_arena_take(&row->arena, (stamps->hidden_count + 1) * sizeof(meshsync_cell));
    meshsync_status status = source->hidden != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    for (uint32_t i = 0; i < stamps->hidden_count && status == MESHSYNC_OK; i++) {
        const meshsync_bytes bytes = stamps->hidden[i].bytes;
        uint64_t due_ms = 0;
        if (bytes.len > 0 && stamps->hidden[i].position < stamps->columns) {
            status = msy_field_decode(bytes, &row->arena, &source->hidden[i]);
            if (status == MESHSYNC_OK && source->object.cells != NULL) {
                status = source_read_member(row, &source->hidden[i]);
            }
            continue;
        }
        const uint8_t *end = bytes.data + bytes.len;
        if (bytes.len > 0 &&
            (msy_row_varint(bytes.data, end, &due_ms) != end || due_ms > MSY_EXPIRY_MS_MAX)) {
            status = MESHSYNC_E_TYPE;
        }
        source->hidden[i] = source_expiry_cell(due_ms);
    }
    return status;
}

static meshsync_status source_decode_cells(const struct msy_merged_row *row,
                                           struct msy_row_source *source, meshsync_bytes key,
                                           const meshsync_value *value)
{
    struct msy_row_reader *reader = &source->reader;
    reader->as_written = true;
    meshsync_status status = msy_row_begin(reader, key, NULL);
    if (status == MESHSYNC_OK) {
        status = msy_row_from_value(reader, row->at, value, source->lsn, NULL);
    }
    return (status == MESHSYNC_OK && !reader->is_row) || status == MESHSYNC_E_LIMIT ||
                   status == MESHSYNC_E_INVALID
               ? MESHSYNC_E_TYPE
               : status;
}

meshsync_status msy_merged_decode(struct msy_merged_row *row, struct msy_row_source *source,
                                  meshsync_bytes key, const struct msy_row_sibling *sibling)
{
    meshsync_value value;
    source->expiry = source_expiry_cell(msy_value_decode_timed(sibling->payload, &value));
    source->lsn = sibling->lsn;
    source->returns = sibling->returns;
    const meshsync_bytes stamps = msy_value_stamps(sibling->payload, &value);
    meshsync_status status =
        row->is_object ? MESHSYNC_OK : source_decode_cells(row, source, key, &value);
    const struct msy_layout *layout = source->reader.layout;
    const bool has_members =
        row->is_object || (layout == NULL && stamps.len > 0 && msy_object_is(&value));
    source->object = (struct msy_object){.cells = NULL};
    if (status == MESHSYNC_OK && has_members &&
        !msy_object_decode(&value, stamps, &row->arena, &source->object)) {
        status = MESHSYNC_E_NO_MEMORY;
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = has_members ? msy_stamps_parse(source->object.stamps, source->object.count,
                                            &row->arena, &source->stamps)
             : layout != NULL
                 ? msy_stamps_parse(stamps, layout->columns_count, &row->arena, &source->stamps)
                 : MESHSYNC_E_TYPE;
    status = status == MESHSYNC_OK ? source_decode_hidden(row, source) : status;
    if (status == MESHSYNC_E_TYPE) { /* Without usable stamps, the row counts as an insert. */
        status = msy_stamps_parse(msy_bytes(NULL, 0), 0, &row->arena, &source->stamps);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_stamp *own = &source->stamps.entries[source->stamps.count - 1].stamp;
    *own = sibling->op;
    own->time = own->time > source->stamps.floor ? own->time : source->stamps.floor;
    own->time -= own->time == UINT64_MAX;
    if (sibling->lsn == UINT64_MAX) {
        *own = (struct msy_stamp){.time = UINT64_MAX};
    }
    return MESHSYNC_OK;
}

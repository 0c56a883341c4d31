/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fuzzes the decoders of layouts, rows, typed keys, JSON, msgpack and text. The first byte selects
 * the decoder. Every cell that one returns must be valid, and must survive JSON and storage.
 */
#include <math.h>
#include <stdlib.h>

#include "table/cell_convert.h"
#include "table/cell_text.h"
#include "table/key_encoding.h"
#include "table/row_direct.h"
#include "table/row_encoding.h"
#include "table/value_cells.h"
#include "wire/msgpack_check.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct run {
    struct msy_alloc alloc;
    struct msy_arena arena;
    struct msy_buf buf;
};

static void must(bool good)
{
    if (!good) {
        abort();
    }
}

static meshsync_bytes json_of(struct run *run, const meshsync_cell *cell)
{
    msy_buf_reset(&run->buf);
    must(msy_cell_json(cell, &run->buf) == MESHSYNC_OK);
    return msy_bytes(msy_arena_text(&run->arena, msy_buf_bytes(&run->buf)), run->buf.len);
}

static bool has_json(const meshsync_cell *cell)
{
    bool has = cell->type.kind == MESHSYNC_KIND_JSON;
    for (size_t i = 0; i < cell->items_count && !has; i++) {
        has = has_json(&cell->items[i]);
    }
    return has;
}

static void take_type_name(struct run *run, const char *name)
{
    meshsync_type type, back;
    if (meshsync_type_parse(name, &type, NULL) == MESHSYNC_OK) {
        const size_t size = meshsync_type_text(&type, NULL, 0) + 1;
        char *text = msy_arena_take(&run->arena, size);
        must(msy_type_valid(&type) && meshsync_type_text(&type, text, size) < size &&
             meshsync_type_parse(text, &back, NULL) == MESHSYNC_OK && msy_type_equal(&type, &back));
    }
}

static void take_cell(struct run *run, const meshsync_cell *cell)
{
    meshsync_cell back = {.type.kind = MESHSYNC_KIND_JSON, .bytes = json_of(run, cell)};
    const meshsync_bytes json = back.bytes;
    char shown[MSY_CELL_DESCRIPTION_BYTES];
    meshsync_value value;
    must(msy_utf8_valid(msy_key_name(msy_cell_describe(cell, shown))));
    if (!msy_type_valid(&cell->type)) {
        must(cell->type.kind == MESHSYNC_KIND_NULL);
        return;
    }
    must(msy_cell_convert(&back, &cell->type, &run->arena, &back, NULL) == MESHSYNC_OK);
    must(msy_bytes_equal(json_of(run, &back), json));
    must(msy_field_encode(cell, &run->buf, &value, NULL) == MESHSYNC_OK);
    must(msy_cell_from_value(&value, &run->arena, &back, NULL) == MESHSYNC_OK);
    must(msy_cell_convert(&back, &cell->type, &run->arena, &back, NULL) == MESHSYNC_OK);
    /* Conversion drops the spaces around JSON. */
    must(has_json(cell) ? msy_bytes_equal(json_of(run, &back), json) : msy_cell_equal(cell, &back));
}

/* The direct decoder must accept the same rows. `cells` is NULL if the row is malformed. */
static void take_direct(struct run *run, const struct msy_layout *layout, meshsync_bytes body,
                        const meshsync_cell *cells)
{
    uint8_t head[24] = {0x92, 0xcf};
    struct msy_direct direct = {.count = 0};
    memcpy(head + 2, layout->id, 8);
    const size_t len = 10 + msy_mp_ext_head(head + 10, MSY_EXT_CELLS, body.len + 8) + 8;
    memcpy(head + len - 8, layout->id + 8, 8);
    uint8_t *bytes = malloc(len + body.len); /* The exact size exposes a read past the end. */
    must(bytes != NULL && msy_direct_begin(&direct, &run->alloc, layout));
    memcpy(bytes, head, len);
    memcpy(bytes + len, body.data, body.len);
    const meshsync_value value = {{bytes, len + body.len}, .type = MESHSYNC_VALUE_MSGPACK};
    for (uint32_t i = 0; i < layout->columns_count; i++) {
        direct.steps[i].builder =
            msy_arrow_builder_new(&run->alloc, &layout->columns[i].type, NULL);
    }
    msy_direct_end(&direct);
    struct msy_arena scratch;
    msy_arena_init(&scratch, &run->alloc);
    must((msy_direct_copy(&direct, &value, 0, &scratch) == MESHSYNC_OK) == (cells != NULL));
    msy_arena_fini(&scratch);
    for (uint32_t i = 0; i < layout->columns_count; i++) {
        struct msy_arrow_builder *builder = direct.steps[i].builder;
        const size_t size = builder->data.len;
        if (!msy_type_has_items(&builder->type) && cells != NULL && !msy_cell_is_null(&cells[i]) &&
            !isnan(cells[i].real)) {
            must(msy_arrow_builder_add(builder, &cells[i]) == MESHSYNC_OK &&
                 builder->data.len == 2 * size &&
                 memcmp(builder->data.data, builder->data.data + size, size) == 0);
        }
        msy_arrow_builder_free(builder);
    }
    msy_direct_fini(&direct, &run->alloc);
    free(bytes);
}

/* The input is the length of a layout, the layout and the body of a row. */
static void take_row(struct run *run, struct msy_cursor *input)
{
    struct msy_layout *layout = NULL;
    meshsync_bytes encoding;
    uint8_t len = 0;
    if (!msy_cursor_u8(input, &len) || !msy_cursor_bytes(input, len, &encoding) ||
        msy_layout_parse(&run->alloc, encoding, &layout) != MESHSYNC_OK) {
        return;
    }
    meshsync_cell *cells = msy_arena_take(&run->arena, layout->columns_count * sizeof *cells);
    const meshsync_bytes body = msy_bytes(input->at, msy_cursor_left(input));
    const bool valid = msy_row_decode(layout, body, NULL, &run->arena, cells) == MESHSYNC_OK;
    take_direct(run, layout, body, valid ? cells : NULL);
    for (uint32_t i = 0; i < layout->columns_count; i++) {
        meshsync_cell one;
        const bool read = msy_row_decode_some(layout, body, &i, 1, &run->arena, &one);
        must(!valid ||
             (read && one.type.kind == cells[i].type.kind && one.integer == cells[i].integer &&
              one.bytes.data == cells[i].bytes.data && one.items_count == cells[i].items_count));
    }
    if (valid) {
        for (uint32_t i = 0; i < layout->columns_count; i++) {
            take_cell(run, &cells[i]);
        }
    }
    msy_layout_free(layout);
}

static void take_key(struct run *run, meshsync_bytes key)
{
    meshsync_cell cells[MESHSYNC_KEY_COLUMNS_MAX];
    meshsync_column columns[MESHSYNC_KEY_COLUMNS_MAX];
    char shown[MSY_KEY_DESCRIPTION_BYTES];
    size_t count = 0;
    must(msy_utf8_valid(msy_key_name(msy_key_describe(key, shown))));
    if (msy_key_decode(key, &run->arena, cells, &count) != MESHSYNC_OK) {
        return;
    }
    for (size_t i = 0; i < count; i++) {
        columns[i] = (meshsync_column){"k", cells[i].type};
        take_cell(run, &cells[i]);
    }
    meshsync_status status = msy_key_encode(columns, cells, count, &run->arena, &run->buf, NULL);
    must(status == MESHSYNC_E_LIMIT ||
         (status == MESHSYNC_OK && msy_bytes_equal(msy_buf_bytes(&run->buf), key)));
}

/* The input is a type and a value, which is inferred and also converted to that type. */
static void take_value(struct run *run, int32_t value_type, struct msy_cursor *input)
{
    meshsync_type type;
    meshsync_cell cell;
    meshsync_error error;
    uint8_t digits[MSY_DECIMAL_BYTES];
    uint8_t id[MSY_LAYOUT_ID_BYTES];
    meshsync_bytes body;
    if (msy_type_read(input, &type) != MESHSYNC_OK) {
        return;
    }
    const meshsync_value value = {{input->at, msy_cursor_left(input)}, .type = value_type};
    (void)msy_row_open(&value, id, &body);
    if (meshsync_cell_parse(value.bytes, &type, digits, &cell, &error) == MESHSYNC_OK) {
        take_cell(run, &cell);
    }
    meshsync_cell only;
    struct msy_cells cells = {&only, 1};
    meshsync_status status = msy_value_is_object(&value)
                                 ? msy_cells_from_object(&value, &run->arena, &cells, &error)
                                 : msy_cell_from_value(&value, &run->arena, &only, &error);
    for (size_t i = 0; status == MESHSYNC_OK && i < cells.count; i++) {
        meshsync_status fits = msy_cell_convert(&cells.items[i], &type, &run->arena, &cell, &error);
        must(fits == MESHSYNC_OK || fits == MESHSYNC_E_TYPE);
        if (fits == MESHSYNC_OK) {
            take_cell(run, &cell);
        }
        must(msy_cell_infer(&cells.items[i], &run->arena, NULL) == MESHSYNC_OK);
        take_cell(run, &cells.items[i]);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct run run;
    struct msy_cursor input;
    if (size == 0) {
        return 0;
    }
    const meshsync_bytes rest = msy_bytes(data + 1, size - 1);
    msy_alloc_init(&run.alloc, NULL, NULL, 0);
    msy_arena_init(&run.arena, &run.alloc);
    msy_buf_init(&run.buf, &run.alloc, 16 * (size_t)MESHSYNC_VALUE_BYTES_MAX);
    msy_cursor_init(&input, rest);
    switch (data[0] % 5) {
    case 0: take_row(&run, &input); break;
    case 1: take_key(&run, rest); break;
    case 2: take_value(&run, MESHSYNC_VALUE_JSON, &input); break;
    case 3: take_value(&run, MESHSYNC_VALUE_MSGPACK, &input); break;
    default: take_type_name(&run, msy_arena_text(&run.arena, rest));
    }
    msy_arena_fini(&run.arena);
    msy_buf_fini(&run.buf);
    must(run.alloc.bytes_used == 0);
    return 0;
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fuzzes the decoder of a table's Arrow form. The input is a row's length, the row, and a layout
 * with a form. Whatever the form says, each cell must survive an export and a second read.
 */
#include "kit.h"
#include "table/catalog.h"
#include "table/cell_convert.h"
#include "table/form.h"
#include "table/row_encoding.h"

enum { COLUMNS_MAX = 4, FIXED_ITEMS_MAX = 4096 };

static void round_trip(struct msy_form *form, struct msy_form_column *column, meshsync_cell *cell,
                       struct msy_arrow_reader *reader)
{
    struct ArrowSchema schema;
    struct ArrowArray array;
    struct msy_arrow_field root;
    meshsync_cell back;
    struct msy_alloc *alloc = reader->arena.alloc;
    const meshsync_type type = cell->type;
    kit_must(msy_cell_convert(cell, &type, &reader->arena, cell, NULL) == MESHSYNC_OK);
    const bool fits = msy_form_check(form, column, cell, reader->error) == MESHSYNC_OK;
    struct msy_arrow_builder *builder = msy_arrow_builder_new(alloc, &type, column->field);
    kit_must(builder != NULL && msy_arrow_builder_pad(builder, 1) == MESHSYNC_OK &&
             msy_arrow_builder_add(builder, cell) == MESHSYNC_OK &&
             msy_arrow_export_struct(alloc, 2, 1, form->metadata, &schema, &array) == MESHSYNC_OK &&
             msy_arrow_export_column(builder, "x", false, schema.children[0], array.children[0]) ==
                 MESHSYNC_OK);
    kit_must(!fits || builder->field != NULL);
    const meshsync_status status = msy_arrow_parse(&schema, &reader->arena, &root, NULL);
    kit_must(status == MESHSYNC_E_NO_MEMORY || /* A long run fills the process's set of types. */
             (status == MESHSYNC_OK && msy_arrow_check(&root, &array) &&
              msy_arrow_read(reader, root.children, array.children[0], 1, &back) == MESHSYNC_OK &&
              msy_cell_convert(&back, &type, &reader->arena, &back, NULL) == MESHSYNC_OK &&
              msy_cell_equal(cell, &back)));
    msy_arrow_release(&schema, &array);
    msy_arrow_builder_free(builder);
}

static void take_table(struct msy_layout *layout, meshsync_bytes row, struct msy_alloc *alloc)
{
    struct msy_cached_layout cached = {.layout = layout};
    struct msy_cached_layout *parts[] = {&cached, &cached}; /* The second one is merged. */
    struct msy_field slots[COLUMNS_MAX];
    const struct msy_catalog catalog = {.layouts = {.items = parts, .count = 2},
                                        .index = layout->index,
                                        .slots = slots,
                                        .slots_count = layout->columns_count};
    meshsync_cell cells[COLUMNS_MAX];
    meshsync_error error;
    struct msy_arrow_reader reader;
    struct msy_form *form = NULL;
    for (uint32_t i = 0; i < layout->columns_count; i++) {
        const meshsync_column *column = &layout->columns[i];
        slots[i] =
            (struct msy_field){.name = column->name, .shown = column->name, .type = column->type};
    }
    msy_arrow_reader_init(&reader, alloc, &error);
    const bool valid = msy_form_read(&catalog, alloc, &form) == MESHSYNC_OK &&
                       msy_row_decode(layout, row, NULL, &reader.arena, cells) == MESHSYNC_OK;
    for (uint32_t i = 0; valid && i < layout->columns_count; i++) {
        struct msy_form_column *column = msy_form_find(form, cells[i].name, &cells[i].type);
        if (column != NULL && column->field->least_items <= FIXED_ITEMS_MAX) {
            round_trip(form, column, &cells[i], &reader);
        }
    }
    msy_form_free(form);
    msy_arrow_reader_fini(&reader);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct kit_input input = {data, size > 0 ? data + size : data};
    struct msy_alloc alloc;
    struct msy_layout *layout = NULL;
    const meshsync_bytes row = kit_take(&input, kit_u8(&input));
    msy_alloc_init(&alloc, NULL, NULL, 0);
    if (msy_layout_parse(&alloc, kit_take(&input, size), &layout) == MESHSYNC_OK &&
        layout->columns_count <= COLUMNS_MAX && layout->key_count == 0) {
        take_table(layout, row, &alloc);
    }
    msy_layout_free(layout);
    return 0;
}

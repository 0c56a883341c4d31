/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fuzzes the reader of Arrow schemas and arrays. Formats, metadata, offsets and indices are
 * arbitrary; only the sizes of buffers are kept right, because the C data interface does not give
 * them. A value that is accepted must survive an export and a second read.
 */
#include <stdlib.h>

#include "kit.h"
#include "table/arrow_input.h"
#include "table/cell_convert.h"

enum { NODES = 24, CHILDREN = 3, TEXT_BYTES = 64, LENGTH_MAX = 16, WIDTH_MAX = 32 };
enum { BUFFER_BYTES = (2 * LENGTH_MAX + 1) * WIDTH_MAX };

static struct node {
    struct ArrowSchema schema, *schemas[CHILDREN];
    struct ArrowArray array, *arrays[CHILDREN];
    char format[TEXT_BYTES], name[2], metadata[8 * TEXT_BYTES];
    const void *buffers[4];
} nodes[NODES];
static size_t nodes_count;

/* Reads up to the next line break. */
static size_t take_line(struct kit_input *input, char *out)
{
    size_t len = 0;
    for (uint8_t c = kit_u8(input); c != '\n' && c != 0 && len + 1 < TEXT_BYTES;
         c = kit_u8(input)) {
        out[len++] = (char)c;
    }
    out[len] = '\0';
    return len;
}

static void take_metadata(struct kit_input *input, struct node *node, int32_t count)
{
    static const char *const keys[] = {MSY_ARROW_EXTENSION_KEY, "ARROW:extension:metadata",
                                       MSY_ARROW_TYPE_KEY};
    char *at = node->metadata + sizeof count;
    memcpy(node->metadata, &count, sizeof count);
    for (int32_t i = 0; i < 2 * count; i++) {
        const int32_t len = (int32_t)(i % 2 == 0 ? strlen(keys[i / 2]) : take_line(input, at + 4));
        memcpy(at, &len, sizeof len);
        if (i % 2 == 0) {
            memcpy(at + 4, keys[i / 2], (size_t)len);
        }
        at += 4 + len;
    }
    node->schema.metadata = count > 0 ? node->metadata : NULL;
}

static struct node *take_node(struct kit_input *input)
{
    struct node *node = &nodes[nodes_count++];
    memset(node, 0, sizeof *node);
    (void)take_line(input, node->format);
    const uint8_t shape = kit_u8(input);
    node->name[0] = (char)kit_u8(input);
    node->schema =
        (struct ArrowSchema){.format = node->format, .name = node->name, .children = node->schemas};
    node->array = (struct ArrowArray){.length = kit_u8(input) % (LENGTH_MAX + 1),
                                      .offset = kit_u8(input) % (LENGTH_MAX + 1),
                                      .null_count = (shape & 32) != 0 ? -1 : 0,
                                      .buffers = node->buffers,
                                      .children = node->arrays};
    node->array.n_buffers = kit_u8(input) % 5;
    take_metadata(input, node, shape >> 2 & 3);
    for (int i = 0; i < (shape & 3) && nodes_count < NODES; i++) {
        struct node *child = take_node(input);
        node->schemas[node->schema.n_children++] = &child->schema;
        node->arrays[node->array.n_children++] = &child->array;
    }
    if ((shape & 16) != 0 && nodes_count < NODES) {
        struct node *values = take_node(input);
        node->schema.dictionary = &values->schema;
        node->array.dictionary = &values->array;
    }
    return node;
}

/* Fills the buffers. Returns false if they cannot be made as large as the array claims. */
static bool take_buffers(struct kit_input *input, const struct msy_arrow_field *field,
                         struct ArrowArray *array)
{
    static const int64_t size = BUFFER_BYTES;
    for (int64_t i = 0; i < array->n_buffers; i++) {
        const meshsync_bytes bytes = kit_take(input, kit_u8(input));
        uint8_t *buffer = calloc(1, BUFFER_BYTES);
        kit_must(buffer != NULL);
        if (bytes.len > 0) {
            memcpy(buffer, bytes.data, bytes.len);
        }
        if (i == 3 || (i == 1 && field->form == MSY_ARROW_BINARY)) {
            memcpy(buffer + (i == 3 ? 0 : (array->offset + array->length) * field->width), &size,
                   sizeof size);
        }
        array->buffers[i] = buffer;
    }
    bool good = field->form == MSY_ARROW_FIXED_LIST || field->width <= WIDTH_MAX;
    for (uint32_t i = 0; i < field->children_count && good; i++) {
        good = take_buffers(input, &field->children[i],
                            array->dictionary != NULL ? array->dictionary : array->children[i]);
    }
    return good;
}

static void round_trip(struct msy_arrow_reader *reader, const meshsync_cell *cell)
{
    struct ArrowSchema schema;
    struct ArrowArray array;
    struct msy_arrow_field root;
    meshsync_cell back;
    struct msy_alloc *alloc = reader->arena.alloc;
    struct msy_arrow_builder *builder = msy_arrow_builder_new(alloc, &cell->type, NULL);
    kit_must(builder != NULL && msy_arrow_builder_pad(builder, 1) == MESHSYNC_OK &&
             msy_arrow_builder_add(builder, cell) == MESHSYNC_OK &&
             msy_arrow_export_struct(alloc, 2, 1, NULL, &schema, &array) == MESHSYNC_OK &&
             msy_arrow_export_column(builder, "x", false, schema.children[0], array.children[0]) ==
                 MESHSYNC_OK);
    kit_must(msy_arrow_parse(&schema, &reader->arena, &root, NULL) == MESHSYNC_OK &&
             msy_arrow_check(&root, &array) && msy_type_equal(&root.children->type, &cell->type));
    kit_must(msy_arrow_read(reader, root.children, array.children[0], 1, &back) == MESHSYNC_OK &&
             msy_cell_convert(&back, &cell->type, &reader->arena, &back, NULL) == MESHSYNC_OK &&
             msy_cell_equal(cell, &back));
    msy_arrow_release(&schema, &array);
    msy_arrow_builder_free(builder);
}

static void read_all(const struct msy_arrow_field *root, const struct ArrowArray *array,
                     struct msy_alloc *alloc)
{
    meshsync_error error = {0};
    struct msy_arrow_reader reader;
    msy_arrow_reader_init(&reader, alloc, &error);
    for (int64_t i = 0; i < array->length * root->children_count; i++) {
        const struct msy_arrow_field *field = &root->children[i / array->length];
        meshsync_cell cell;
        msy_arrow_reader_reset(&reader);
        meshsync_status status = msy_arrow_read(&reader, field, array->children[i / array->length],
                                                array->offset + i % array->length, &cell);
        if (status == MESHSYNC_OK && msy_type_valid(&field->type)) {
            status = msy_cell_convert(&cell, &field->type, &reader.arena, &cell, &error);
            if (status == MESHSYNC_OK && !msy_cell_is_null(&cell)) {
                round_trip(&reader, &cell);
            }
        }
        kit_must(status == MESHSYNC_OK || (error.status == status && error.message[0] != '\0'));
    }
    msy_arrow_reader_fini(&reader);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct kit_input input = {data, size > 0 ? data + size : data};
    meshsync_error error = {0};
    struct msy_alloc alloc;
    struct msy_arena arena;
    struct msy_arrow_field root;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_arena_init(&arena, &alloc);
    nodes_count = 0;
    struct node *top = take_node(&input);
    if (msy_arrow_parse(&top->schema, &arena, &root, &error) != MESHSYNC_OK) {
        kit_must(error.message[0] != '\0');
    } else if (take_buffers(&input, &root, &top->array) && msy_arrow_check(&root, &top->array)) {
        read_all(&root, &top->array, &alloc);
    }
    for (size_t i = 0; i < 4 * nodes_count; i++) {
        free((void *)(uintptr_t)nodes[i / 4].buffers[i % 4]);
    }
    msy_arena_fini(&arena);
    return 0;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Builds Arrow schemas and record batches from scalar cells. Every child owns its memory, because
 * a consumer may move it out of its parent. */
#include "reader/batch.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "reader/type_name.h"

enum { BATCH_BUFFERS = 3 }; /* Validity, values or offsets, and the bytes of strings. */

enum { BATCH_METADATA_BYTES = 128 }; /* Without the name of the type and the example. */

struct batch_names {
    char format[16];
    const char *name; /* It follows the metadata. */
    char metadata[];
};

struct batch_buffers {
    const void *pointers[BATCH_BUFFERS];
    uint8_t *data[BATCH_BUFFERS];
    size_t len[BATCH_BUFFERS], cap[BATCH_BUFFERS];
};

static void batch_release_schema(struct ArrowSchema *schema)
{
    for (int64_t i = 0; i < schema->n_children; i++) {
        if (schema->children[i]->release != NULL) {
            schema->children[i]->release(schema->children[i]);
        }
        free(schema->children[i]);
    }
    free(schema->children);
    free(schema->private_data);
    schema->release = NULL;
}

/* Narrow numbers travel as 64 bits; the metadata has the column's type. */
static const char *batch_format(int32_t kind)
{
    switch (kind) {
    case MESHSYNC_KIND_NULL: return "n";
    case MESHSYNC_KIND_BOOL: return "b";
    case MESHSYNC_KIND_U8: return "L";
    case MESHSYNC_KIND_F2:
    case MESHSYNC_KIND_F4:
    case MESHSYNC_KIND_F8: return "g";
    case MESHSYNC_KIND_STR:
    case MESHSYNC_KIND_JSON: return "U";
    case MESHSYNC_KIND_BYTES: return "Z";
    case MESHSYNC_KIND_TIME: return "tsu:UTC";
    case MESHSYNC_KIND_TIME_NS: return "tsn:UTC";
    case MESHSYNC_KIND_LOCAL_TIME: return "tsu:";
    case MESHSYNC_KIND_LOCAL_TIME_NS: return "tsn:";
    case MESHSYNC_KIND_DATE: return "tdD";
    case MESHSYNC_KIND_TIME_OF_DAY: return "ttu";
    case MESHSYNC_KIND_DURATION: return "tDu";
    case MESHSYNC_KIND_DURATION_NS: return "tDn";
    default: return "l";
    }
}

/* Returns NULL if out of memory. */
static struct batch_names *batch_describe(const struct batch_field *field)
{
    char *type = type_name_copy(&field->type);
    char *example = field->example != NULL ? json_text(field->example, JSON_ONE_LINE) : strdup("");
    const size_t name_size = strlen(field->name) + 1;
    struct batch_names *names = type != NULL && example != NULL
                                    ? malloc(sizeof *names + BATCH_METADATA_BYTES + strlen(type) +
                                             strlen(example) + name_size)
                                    : NULL;
    if (names == NULL) {
        free(type);
        free(example);
        return NULL;
    }
    const char *texts[] = {"meshsync.type",    type,   "ARROW:extension:name", "arrow.json",
                           "meshsync.example", example};
    const int32_t pairs = field->kind == MESHSYNC_KIND_JSON ? 2 + (field->example != NULL)
                                                            : field->kind != MESHSYNC_KIND_NULL;
    char *at = mempcpy(names->metadata, &pairs, sizeof pairs);
    for (int32_t i = 0; i < 2 * pairs; i++) {
        const int32_t len = (int32_t)strlen(texts[i]);
        at = mempcpy(mempcpy(at, &len, sizeof len), texts[i], (size_t)len);
    }
    if (field->kind == MESHSYNC_KIND_DECIMAL) {
        (void)snprintf(names->format, sizeof names->format, "d:%d,%d", field->type.precision,
                       field->type.scale);
    } else {
        (void)snprintf(names->format, sizeof names->format, "%s", batch_format(field->kind));
    }
    names->name = memcpy(at, field->name, name_size);
    free(type);
    free(example);
    return names;
}

bool batch_schema(const struct batch_field *fields, size_t count, struct ArrowSchema *schema)
{
    *schema = (struct ArrowSchema){.format = "+s",
                                   .name = "",
                                   .children = calloc(count, sizeof(struct ArrowSchema *)),
                                   .release = batch_release_schema};
    for (size_t i = 0; schema->children != NULL && i < count; i++) {
        struct ArrowSchema *child = malloc(sizeof *child);
        struct batch_names *names = batch_describe(&fields[i]);
        if (child == NULL || names == NULL) {
            free(child);
            free(names);
            return false;
        }
        *child = (struct ArrowSchema){.format = names->format,
                                      .name = names->name,
                                      .metadata = names->metadata,
                                      .flags = ARROW_FLAG_NULLABLE,
                                      .release = batch_release_schema,
                                      .private_data = names};
        schema->children[schema->n_children++] = child;
    }
    return schema->children != NULL;
}

static void batch_release(struct ArrowArray *array)
{
    struct batch_buffers *buffers = array->private_data;
    for (int64_t i = 0; i < array->n_children; i++) {
        if (array->children[i]->release != NULL) {
            array->children[i]->release(array->children[i]);
        }
        free(array->children[i]);
    }
    for (int i = 0; buffers != NULL && i < BATCH_BUFFERS; i++) {
        free(buffers->data[i]);
    }
    free(buffers);
    free(array->children);
    array->release = NULL;
}

static bool batch_array(struct ArrowArray *array)
{
    struct batch_buffers *buffers = calloc(1, sizeof *buffers);
    *array = (struct ArrowArray){.n_buffers = 1,
                                 .buffers = buffers != NULL ? buffers->pointers : NULL,
                                 .release = batch_release,
                                 .private_data = buffers};
    return buffers != NULL;
}

bool batch_init(struct ArrowArray *batch, size_t count)
{
    bool good = batch_array(batch);
    batch->children = calloc(count, sizeof(struct ArrowArray *));
    good = good && batch->children != NULL;
    for (size_t i = 0; good && i < count; i++) {
        struct ArrowArray *child = malloc(sizeof *child);
        if (child == NULL) {
            return false;
        }
        batch->children[batch->n_children++] = child;
        good = batch_array(child);
    }
    return good;
}

static bool batch_put(struct batch_buffers *buffers, int index, const void *data, size_t len)
{
    if (buffers->len[index] + len >= buffers->cap[index]) {
        const size_t cap = (buffers->len[index] + len) * 3 / 2 + 64;
        uint8_t *more = realloc(buffers->data[index], cap);
        if (more == NULL) {
            return false;
        }
        buffers->pointers[index] = buffers->data[index] = more;
        buffers->cap[index] = cap;
    }
    if (len > 0) {
        memcpy(buffers->data[index] + buffers->len[index], data, len);
    }
    buffers->len[index] += len;
    return true;
}

static bool batch_bit(struct batch_buffers *buffers, int index, int64_t row, bool set)
{
    if (row % 8 == 0 && !batch_put(buffers, index, "", 1)) {
        return false;
    }
    buffers->data[index][row / 8] |= (uint8_t)((set ? 1U : 0U) << row % 8);
    return true;
}

static bool batch_value(struct ArrowArray *array, int32_t kind, const meshsync_cell *cell)
{
    static const uint8_t zeros[16];
    struct batch_buffers *buffers = array->private_data;
    const int32_t days = (int32_t)cell->integer;
    array->n_buffers = kind != MESHSYNC_KIND_NULL ? 2 : 0;
    switch (kind) {
    case MESHSYNC_KIND_NULL: return true;
    case MESHSYNC_KIND_BOOL: return batch_bit(buffers, 1, array->length, cell->integer != 0);
    case MESHSYNC_KIND_F2:
    case MESHSYNC_KIND_F4:
    case MESHSYNC_KIND_F8: return batch_put(buffers, 1, &cell->real, sizeof cell->real);
    case MESHSYNC_KIND_DATE: return batch_put(buffers, 1, &days, sizeof days);
    case MESHSYNC_KIND_DECIMAL:
        return batch_put(buffers, 1, cell->bytes.len > 0 ? cell->bytes.data : zeros, sizeof zeros);
    case MESHSYNC_KIND_STR:
    case MESHSYNC_KIND_BYTES:
    case MESHSYNC_KIND_JSON: {
        const int64_t end = (int64_t)(buffers->len[2] + cell->bytes.len);
        array->n_buffers = 3;
        return (array->length > 0 || batch_put(buffers, 1, zeros, sizeof end)) &&
               batch_put(buffers, 1, &end, sizeof end) &&
               batch_put(buffers, 2, cell->bytes.data, cell->bytes.len);
    }
    default: return batch_put(buffers, 1, &cell->integer, sizeof cell->integer);
    }
}

bool batch_append(struct ArrowArray *batch, const struct batch_field *fields,
                  const meshsync_cell *cells, size_t *bytes)
{
    for (int64_t i = 0; i < batch->n_children; i++) {
        struct ArrowArray *child = batch->children[i];
        const bool present = cells[i].type.kind != MESHSYNC_KIND_NULL;
        if (!batch_bit(child->private_data, 0, child->length, present) ||
            !batch_value(child, fields[i].kind, &cells[i])) {
            return false;
        }
        child->null_count += present ? 0 : 1;
        child->length++;
        *bytes += sizeof(int64_t) + cells[i].bytes.len;
    }
    batch->length++;
    return true;
}

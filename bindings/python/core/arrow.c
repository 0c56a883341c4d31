/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Exports a frame through the Arrow C data and stream interfaces, which polars, pandas, pyarrow and
 * duckdb read.
 *
 * The struct definitions come from the Arrow specification. Consumers may release the structs on
 * any thread, so the callbacks must not need the GIL.
 */
#include "core.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

struct ArrowSchema {
    const char *format;
    const char *name;
    const char *metadata;
    int64_t flags;
    int64_t n_children;
    struct ArrowSchema **children;
    struct ArrowSchema *dictionary;
    void (*release)(struct ArrowSchema *);
    void *private_data;
};
struct ArrowArray {
    int64_t length;
    int64_t null_count;
    int64_t offset;
    int64_t n_buffers;
    int64_t n_children;
    const void **buffers;
    struct ArrowArray **children;
    struct ArrowArray *dictionary;
    void (*release)(struct ArrowArray *);
    void *private_data;
};
struct ArrowArrayStream {
    int (*get_schema)(struct ArrowArrayStream *, struct ArrowSchema *);
    int (*get_next)(struct ArrowArrayStream *, struct ArrowArray *);
    const char *(*get_last_error)(struct ArrowArrayStream *);
    void (*release)(struct ArrowArrayStream *);
    void *private_data;
};
enum { ARROW_NULLABLE = 2 };

struct arrow_stream {
    struct core_frame *frame;
    bool taken; /* True if the stream's only batch has been returned. */
};

static const char *const arrow_formats[CORE_KINDS] = {
    [CORE_F4] = "f",   [CORE_F8] = "g",   [CORE_I1] = "c",  [CORE_I2] = "s",
    [CORE_I4] = "i",   [CORE_I8] = "l",   [CORE_U1] = "C",  [CORE_U2] = "S",
    [CORE_U4] = "I",   [CORE_BOOL] = "b", [CORE_STR] = "U", [CORE_TIME] = "tsu:UTC",
    [CORE_BYTES] = "Z"};

static void schema_release(struct ArrowSchema *schema)
{
    for (int64_t i = 0; i < schema->n_children; i++) {
        if (schema->children[i]->release != NULL) {
            schema->children[i]->release(schema->children[i]);
        }
        free(schema->children[i]);
    }
    free(schema->children);
    free(schema->private_data); /* Holds the column name. */
    schema->release = NULL;
}

static int stream_schema(struct ArrowArrayStream *stream, struct ArrowSchema *out)
{
    const struct core_frame *frame = ((struct arrow_stream *)stream->private_data)->frame;
    *out = (struct ArrowSchema){.format = "+s", .name = "", .release = schema_release};
    out->children = calloc(frame->columns_count, sizeof *out->children);
    for (size_t i = 0; out->children != NULL && i < frame->columns_count; i++) {
        struct ArrowSchema *child = calloc(1, sizeof *child);
        char *name = strdup(frame->columns[i].name);
        if (child == NULL || name == NULL) {
            free(child);
            free(name);
            schema_release(out);
            return ENOMEM;
        }
        *child = (struct ArrowSchema){.format = arrow_formats[frame->columns[i].kind],
                                      .name = name,
                                      .flags = i == 0 ? 0 : ARROW_NULLABLE,
                                      .release = schema_release,
                                      .private_data = name};
        out->children[i] = child;
        out->n_children += 1;
    }
    return out->children == NULL ? ENOMEM : 0;
}

/* Private data of one array. Each array has its own reference to the frame, because a consumer may
 * keep one column and release the others. */
struct arrow_column {
    struct core_frame *frame;
    const void *buffers[3];
    uint8_t *bits; /* A BOOL column converted to a bitmap. Arrow uses one bit per row, whereas
                      struct core_frame uses one byte. */
};

static void array_release(struct ArrowArray *array)
{
    struct arrow_column *own = array->private_data;
    for (int64_t i = 0; i < array->n_children; i++) {
        if (array->children[i]->release != NULL) {
            array->children[i]->release(array->children[i]);
        }
        free(array->children[i]);
    }
    free(array->children);
    if (own != NULL) {
        core_frame_release(own->frame);
        free(own->bits);
        free(own);
    }
    array->release = NULL;
}

static uint8_t *arrow_bits(const struct core_frame *frame, const struct core_column *column)
{
    uint8_t *bits = calloc(1, (size_t)frame->rows / 8 + 1);
    for (int64_t i = 0; bits != NULL && i < frame->rows; i++) {
        bits[i / 8] |= (uint8_t)((column->data.data[i] != 0) << (i % 8));
    }
    return bits;
}

static struct ArrowArray *array_of(struct core_frame *frame, const struct core_column *column)
{
    static const int64_t nothing[1] = {0};
    struct ArrowArray *array = calloc(1, sizeof *array);
    struct arrow_column *own = calloc(1, sizeof *own);
    const bool text = column != NULL && (column->kind == CORE_STR || column->kind == CORE_BYTES);
    if (own != NULL && column != NULL && column->kind == CORE_BOOL) {
        own->bits = arrow_bits(frame, column);
    }
    if (array == NULL || own == NULL ||
        (column != NULL && column->kind == CORE_BOOL && own->bits == NULL)) {
        free(array);
        free(own);
        return NULL;
    }
    core_frame_retain(frame);
    own->frame = frame;
    *array = (struct ArrowArray){.length = frame->rows,
                                 .n_buffers = column == NULL ? 1
                                              : text         ? 3
                                                             : 2,
                                 .buffers = own->buffers,
                                 .release = array_release,
                                 .private_data = own};
    if (column != NULL) {
        const void *data = own->bits != NULL           ? own->bits
                           : column->data.data != NULL ? (const void *)column->data.data
                                                       : (const void *)nothing;
        array->null_count = (int64_t)column->missing;
        own->buffers[0] = column->missing > 0 ? column->present.data : NULL;
        own->buffers[1] = text ? column->offsets.data : data;
        own->buffers[2] = text ? data : NULL;
    }
    return array;
}

static int stream_next(struct ArrowArrayStream *stream, struct ArrowArray *out)
{
    struct arrow_stream *own = stream->private_data;
    struct core_frame *frame = own->frame;
    *out = (struct ArrowArray){.release = NULL}; /* A released array marks the end of the stream. */
    if (own->taken) {
        return 0;
    }
    struct ArrowArray *whole = array_of(frame, NULL);
    if (whole == NULL) {
        return ENOMEM;
    }
    *out = *whole;
    free(whole);
    out->children = calloc(frame->columns_count, sizeof *out->children);
    for (size_t i = 0; out->children != NULL && i < frame->columns_count; i++) {
        out->children[i] = array_of(frame, &frame->columns[i]);
        if (out->children[i] == NULL) {
            break;
        }
        out->n_children += 1;
    }
    if ((size_t)out->n_children != frame->columns_count) {
        array_release(out);
        return ENOMEM;
    }
    own->taken = true;
    return 0;
}

static const char *stream_error(struct ArrowArrayStream *stream)
{
    (void)stream;
    return "out of memory";
}

static void stream_release(struct ArrowArrayStream *stream)
{
    core_frame_release(((struct arrow_stream *)stream->private_data)->frame);
    free(stream->private_data);
    stream->release = NULL;
}

static void stream_drop(PyObject *capsule)
{
    struct ArrowArrayStream *stream = PyCapsule_GetPointer(capsule, "arrow_array_stream");
    if (stream != NULL && stream->release != NULL) {
        stream->release(stream);
    }
    free(stream);
}

PyObject *core_arrow_stream(struct core_frame *frame)
{
    struct ArrowArrayStream *stream = calloc(1, sizeof *stream);
    struct arrow_stream *own = calloc(1, sizeof *own);
    if (stream == NULL || own == NULL) {
        free(stream);
        free(own);
        return PyErr_NoMemory();
    }
    core_frame_retain(frame);
    own->frame = frame;
    *stream = (struct ArrowArrayStream){.get_schema = stream_schema,
                                        .get_next = stream_next,
                                        .get_last_error = stream_error,
                                        .release = stream_release,
                                        .private_data = own};
    PyObject *capsule = PyCapsule_New(stream, "arrow_array_stream", stream_drop);
    if (capsule == NULL) {
        stream->release(stream);
        free(stream);
    }
    return capsule;
}

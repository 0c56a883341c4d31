/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Exports a batch as an Arrow C stream, which polars, pandas, pyarrow and duckdb read.
 *
 * A batch can be exported many times, so each export is a tree of new structs that point to the
 * batch's buffers. Consumers may keep any node and release it on any thread, so each node has its
 * own reference to the batch, and no callback needs the GIL.
 */
#include "core.h"

#include <errno.h>
#include <stdlib.h>

struct arrow_stream {
    struct core_batch *batch;
    bool taken; /* True if the stream's only batch has been returned. */
};

static struct core_batch *batch_retain(struct core_batch *batch)
{
    (void)__atomic_add_fetch(&batch->refs, 1, __ATOMIC_RELAXED);
    return batch;
}

void core_batch_release(struct core_batch *batch)
{
    if (batch == NULL || __atomic_sub_fetch(&batch->refs, 1, __ATOMIC_ACQ_REL) > 0) {
        return;
    }
    if (batch->schema.release != NULL) {
        batch->schema.release(&batch->schema);
    }
    if (batch->array.release != NULL) {
        batch->array.release(&batch->array);
    }
    free(batch);
}

/* Defines name_release() and name_share(). Schemas and arrays are trees with the same members. */
#define ARROW_TREE(name, tag)                                                                      \
    static void name##_release(struct tag *node)                                                   \
    {                                                                                              \
        for (int64_t i = 0; i < node->n_children; i++) {                                           \
            if (node->children[i]->release != NULL) {                                              \
                node->children[i]->release(node->children[i]);                                     \
            }                                                                                      \
        }                                                                                          \
        if (node->dictionary != NULL && node->dictionary->release != NULL) {                       \
            node->dictionary->release(node->dictionary);                                           \
        }                                                                                          \
        free(node->children);                                                                      \
        core_batch_release(node->private_data);                                                    \
        node->release = NULL;                                                                      \
    }                                                                                              \
                                                                                                   \
    static void name##_share(struct core_batch *batch, const struct tag *from, struct tag *out,    \
                             int *failed)                                                          \
    {                                                                                              \
        const size_t count = (size_t)from->n_children;                                             \
        *out = *from;                                                                              \
        out->dictionary = NULL;                                                                    \
        out->n_children = 0;                                                                       \
        out->children = calloc(count + 1, sizeof *out->children + sizeof **out->children);         \
        out->release = name##_release;                                                             \
        out->private_data = batch_retain(batch);                                                   \
        *failed = out->children == NULL ? ENOMEM : 0;                                              \
        for (size_t i = 0; *failed == 0 && i < count; i++) {                                       \
            out->children[i] = (struct tag *)(void *)(out->children + count) + i;                  \
            out->n_children += 1;                                                                  \
            name##_share(batch, from->children[i], out->children[i], failed);                      \
        }                                                                                          \
        if (*failed == 0 && from->dictionary != NULL) {                                            \
            out->dictionary = (struct tag *)(void *)(out->children + count) + count;               \
            name##_share(batch, from->dictionary, out->dictionary, failed);                        \
        }                                                                                          \
        if (*failed != 0) {                                                                        \
            name##_release(out);                                                                   \
        }                                                                                          \
    }

ARROW_TREE(schema, ArrowSchema)
ARROW_TREE(array, ArrowArray)

static int stream_schema(struct ArrowArrayStream *stream, struct ArrowSchema *out)
{
    struct core_batch *batch = ((struct arrow_stream *)stream->private_data)->batch;
    int failed = 0;
    schema_share(batch, &batch->schema, out, &failed);
    return failed;
}

static int stream_next(struct ArrowArrayStream *stream, struct ArrowArray *out)
{
    struct arrow_stream *own = stream->private_data;
    *out = (struct ArrowArray){.release = NULL}; /* A released array marks the end of the stream. */
    int failed = 0;
    if (!own->taken && own->batch->array.release != NULL) {
        array_share(own->batch, &own->batch->array, out, &failed);
    }
    own->taken = failed == 0;
    return failed;
}

static const char *stream_error(struct ArrowArrayStream *stream)
{
    (void)stream;
    return "out of memory";
}

static void stream_release(struct ArrowArrayStream *stream)
{
    core_batch_release(((struct arrow_stream *)stream->private_data)->batch);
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

PyObject *core_stream_capsule(struct ArrowArrayStream stream)
{
    struct ArrowArrayStream *moved = malloc(sizeof *moved);
    PyObject *capsule = moved == NULL ? PyErr_NoMemory() : NULL;
    if (moved != NULL) {
        *moved = stream;
        capsule = PyCapsule_New(moved, "arrow_array_stream", stream_drop);
    }
    if (capsule == NULL) {
        stream.release(&stream);
        free(moved);
    }
    return capsule;
}

PyObject *core_batch_stream(struct core_batch *batch)
{
    struct arrow_stream *own = calloc(1, sizeof *own);
    if (own == NULL) {
        return PyErr_NoMemory();
    }
    own->batch = batch_retain(batch);
    return core_stream_capsule(
        (struct ArrowArrayStream){stream_schema, stream_next, stream_error, stream_release, own});
}

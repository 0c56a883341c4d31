/* SPDX-License-Identifier: Apache-2.0 */
/* An Arrow stream whose schema and batches come from Python. See load_stream.h. */
#include "load_stream.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

/* Returns a zero-terminated copy of a bytes object, or NULL for None or on failure. */
static void *stream_copy(PyObject *bytes)
{
    char *data = NULL;
    Py_ssize_t len = 0;
    if (bytes == Py_None || PyBytes_AsStringAndSize(bytes, &data, &len) != 0) {
        return NULL;
    }
    void *copy = malloc((size_t)len + 1);
    return copy != NULL ? memcpy(copy, data, (size_t)len + 1) : PyErr_NoMemory();
}

static void *stream_zeros(Py_ssize_t count, size_t size)
{
    void *zeros = calloc((size_t)count + 1, size);
    return zeros != NULL ? zeros : PyErr_NoMemory();
}

static void stream_release_schema(struct ArrowSchema *schema)
{
    for (int64_t i = 0; i < schema->n_children; i++) {
        if (schema->children[i]->release != NULL) {
            schema->children[i]->release(schema->children[i]);
        }
        free(schema->children[i]);
    }
    free(schema->children);
    free((void *)schema->format);
    free((void *)schema->name);
    free((void *)schema->metadata);
    schema->release = NULL;
}

/* Like stream_array(), this leaves a partial result to release if it fails. */
static bool stream_schema_of(PyObject *tuple, struct ArrowSchema *schema)
{
    PyObject *format = NULL, *name = NULL, *metadata = NULL, *children = NULL;
    *schema = (struct ArrowSchema){.flags = ARROW_FLAG_NULLABLE, .release = stream_release_schema};
    if (!PyArg_ParseTuple(tuple, "SSOO!", &format, &name, &metadata, &PyTuple_Type, &children)) {
        return false;
    }
    schema->format = stream_copy(format);
    schema->name = stream_copy(name);
    schema->metadata = stream_copy(metadata);
    schema->children = stream_zeros(PyTuple_Size(children), sizeof(struct ArrowSchema *));
    for (Py_ssize_t i = 0; !PyErr_Occurred() && i < PyTuple_Size(children); i++) {
        if ((schema->children[i] = stream_zeros(0, sizeof *schema)) != NULL) {
            schema->n_children++;
            (void)stream_schema_of(PyTuple_GetItem(children, i), schema->children[i]);
        }
    }
    if (!PyErr_Occurred() && strcmp(schema->format, "+m") == 0 && schema->n_children == 1 &&
        schema->children[0]->n_children == 2) { /* Entries and keys are never missing. */
        schema->children[0]->flags = schema->children[0]->children[0]->flags = 0;
    }
    return !PyErr_Occurred();
}

static void stream_release_array(struct ArrowArray *array)
{
    for (int64_t i = 0; i < array->n_children; i++) {
        if (array->children[i]->release != NULL) {
            array->children[i]->release(array->children[i]);
        }
        free(array->children[i]);
    }
    for (int64_t i = 0; i < array->n_buffers; i++) {
        free((void *)array->buffers[i]);
    }
    free(array->children);
    free(array->buffers);
    array->release = NULL;
}

static bool stream_array(PyObject *tuple, struct ArrowArray *array)
{
    PyObject *buffers = NULL, *children = NULL;
    long long length = 0, nulls = 0;
    *array = (struct ArrowArray){.release = stream_release_array};
    if (!PyArg_ParseTuple(tuple, "LLO!O!", &length, &nulls, &PyTuple_Type, &buffers, &PyTuple_Type,
                          &children)) {
        return false;
    }
    array->length = length;
    array->null_count = nulls;
    array->buffers = stream_zeros(PyTuple_Size(buffers), sizeof(void *));
    array->children = stream_zeros(PyTuple_Size(children), sizeof(struct ArrowArray *));
    for (Py_ssize_t i = 0; !PyErr_Occurred() && i < PyTuple_Size(buffers); i++) {
        array->buffers[array->n_buffers++] = stream_copy(PyTuple_GetItem(buffers, i));
    }
    for (Py_ssize_t i = 0; !PyErr_Occurred() && i < PyTuple_Size(children); i++) {
        if ((array->children[i] = stream_zeros(0, sizeof *array)) != NULL) {
            array->n_children++;
            (void)stream_array(PyTuple_GetItem(children, i), array->children[i]);
        }
    }
    return !PyErr_Occurred();
}

static int stream_get_schema(struct ArrowArrayStream *stream, struct ArrowSchema *schema)
{
    const struct core_load_stream *source = stream->private_data;
    struct ArrowSchema *given = NULL;
    PyEval_RestoreThread(*source->state);
    if (PyTuple_Check(source->schema)) {
        if (!stream_schema_of(source->schema, schema)) {
            schema->release(schema);
        }
    } else if ((given = PyCapsule_GetPointer(source->schema, "arrow_schema")) != NULL) {
        *schema = *given;
        given->release = NULL;
    }
    const int result = PyErr_Occurred() ? EINVAL : 0;
    *source->state = PyEval_SaveThread();
    return result;
}

static int stream_get_next(struct ArrowArrayStream *stream, struct ArrowArray *array)
{
    const struct core_load_stream *source = stream->private_data;
    struct ArrowArray *given = NULL;
    PyEval_RestoreThread(*source->state);
    PyObject *batch = PyErr_Occurred() ? NULL : PyIter_Next(source->batches);
    array->release = NULL;
    if (batch != NULL && PyTuple_Check(batch)) {
        if (!stream_array(batch, array)) {
            array->release(array);
        }
    } else if (batch != NULL && (given = PyCapsule_GetPointer(batch, "arrow_array")) != NULL) {
        *array = *given;
        given->release = NULL;
    }
    Py_XDECREF(batch);
    const int result = PyErr_Occurred() ? EINVAL : 0;
    *source->state = PyEval_SaveThread();
    return result;
}

static const char *stream_get_last_error(struct ArrowArrayStream *stream)
{
    (void)stream;
    return "a Python exception was raised";
}

static void stream_free(struct ArrowArrayStream *stream)
{
    stream->release = NULL;
}

struct ArrowArrayStream core_load_stream(struct core_load_stream *source)
{
    return (struct ArrowArrayStream){stream_get_schema, stream_get_next, stream_get_last_error,
                                     stream_free, source};
}

/* SPDX-License-Identifier: Apache-2.0 */
/* An Arrow stream whose schema and batches come from Python. See load_stream.h. */
#include "load_stream.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define STREAM_HELD "meshsync.batch"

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

bool core_load_schema(PyObject *tuple, struct ArrowSchema *schema)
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
            (void)core_load_schema(PyTuple_GetItem(children, i), schema->children[i]);
        }
    }
    if (!PyErr_Occurred() && strcmp(schema->format, "+m") == 0 && schema->n_children == 1 &&
        schema->children[0]->n_children == 2) { /* Entries and keys are never missing. */
        schema->children[0]->flags = schema->children[0]->children[0]->flags = 0;
    }
    return !PyErr_Occurred();
}

static void stream_drop_held(PyObject *held)
{
    core_batch_release(PyCapsule_GetPointer(held, STREAM_HELD));
}

PyObject *core_load_held(struct core_batch **batch)
{
    if ((*batch = stream_zeros(0, sizeof **batch)) == NULL) {
        return NULL;
    }
    (*batch)->refs = 1;
    PyObject *held = PyCapsule_New(*batch, STREAM_HELD, stream_drop_held);
    if (held == NULL) {
        free(*batch);
    }
    return held;
}

PyObject *core_load_share(PyObject *module, PyObject *held)
{
    struct core_batch *batch = PyCapsule_GetPointer(held, STREAM_HELD);
    (void)module;
    return batch != NULL ? core_batch_stream(batch) : NULL;
}

PyObject *core_load_hold(PyObject *module, PyObject *capsule)
{
    struct ArrowArrayStream *stream = PyCapsule_GetPointer(capsule, "arrow_array_stream");
    PyObject *list = stream != NULL ? PyList_New(0) : NULL;
    (void)module;
    for (bool more = list != NULL; more;) {
        struct core_batch *batch = NULL;
        PyObject *held = core_load_held(&batch);
        if (held != NULL) {
            PyThreadState *state = PyEval_SaveThread();
            const bool good = stream->release != NULL &&
                              stream->get_schema(stream, &batch->schema) == 0 &&
                              stream->get_next(stream, &batch->array) == 0;
            PyEval_RestoreThread(state);
            if (!good) {
                const char *cause = stream->release != NULL ? stream->get_last_error(stream) : NULL;
                (void)core_raise_message(MESHSYNC_E_INVALID,
                                         cause != NULL ? cause : "the input stream failed");
            }
        }
        if (PyErr_Occurred() || PyErr_CheckSignals() != 0 || PyList_Append(list, held) != 0) {
            Py_CLEAR(list);
        }
        more = list != NULL && batch->array.release != NULL;
        Py_XDECREF(held);
    }
    return list;
}

/* Gets the schema of a held batch or, if `schema` is NULL, its array. */
static void stream_share(PyObject *held, struct ArrowSchema *schema, struct ArrowArray *array)
{
    PyObject *capsule = core_load_share(NULL, held);
    struct ArrowArrayStream *one =
        capsule != NULL ? PyCapsule_GetPointer(capsule, "arrow_array_stream") : NULL;
    if (one != NULL &&
        (schema != NULL ? one->get_schema(one, schema) : one->get_next(one, array)) != 0) {
        (void)PyErr_NoMemory();
    }
    Py_XDECREF(capsule);
}

static int stream_get_schema(struct ArrowArrayStream *stream, struct ArrowSchema *schema)
{
    const struct core_load_stream *source = stream->private_data;
    struct ArrowSchema *given = NULL;
    PyEval_RestoreThread(*source->state);
    if (PyCapsule_IsValid(source->schema, STREAM_HELD)) {
        stream_share(source->schema, schema, NULL);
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
    if (batch != NULL && PyCapsule_IsValid(batch, STREAM_HELD)) {
        stream_share(batch, NULL, array);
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

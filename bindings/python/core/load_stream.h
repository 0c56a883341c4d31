/* SPDX-License-Identifier: Apache-2.0 */
/* An Arrow stream whose schema and batches come from Python. */
#ifndef CORE_LOAD_STREAM_H
#define CORE_LOAD_STREAM_H

#include "core.h"

#include <meshsync/arrow.h>

/* The schema and each batch are an Arrow capsule, or a held batch. */
struct core_load_stream {
    PyObject *schema;
    PyObject *batches;     /* An iterator. */
    PyThreadState **state; /* The callbacks take the GIL with this state. A failure leaves its
                             exception set. */
};
struct ArrowArrayStream core_load_stream(struct core_load_stream *source);

/* Returns a held batch: a capsule that owns the new, empty *batch, and can be read many times. */
PyObject *core_load_held(struct core_batch **batch);
/* hold(stream): reads a stream capsule into held batches. The last has only the schema. */
PyObject *core_load_hold(PyObject *module, PyObject *capsule);
/* share(held): returns a stream capsule that yields the batch. */
PyObject *core_load_share(PyObject *module, PyObject *held);
/* Copies (format, name, metadata or None, children). Release the result even after a failure. */
bool core_load_schema(PyObject *tuple, struct ArrowSchema *schema);

/* build(schema, columns, count, blame, types): returns a held batch (load_values.c). A column is a
 * list of values, None if it has none, or a numpy array's memory and mask as two bytes objects.
 * blame(column, row, exception) raises the error for a value that does not fit. */
PyObject *core_load_build(PyObject *module, PyObject *args);

#endif

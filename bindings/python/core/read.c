/* SPDX-License-Identifier: Apache-2.0 */
/* The read path that lookups, scans and column reads share: choosing the snapshot to read, and
 * converting an entry to a Python value. */
#include "core.h"

struct core_snapshot *core_table_source(struct core_table *self)
{
    if (self->snapshot != NULL) {
        Py_INCREF((PyObject *)self->snapshot);
        return self->snapshot;
    }
    struct core_txn *txn = core_space_txn(self->space);
    if (txn == NULL && PyErr_Occurred()) {
        return NULL;
    }
    struct core_snapshot *source = core_snapshot_new(self->space, txn);
    Py_XDECREF((PyObject *)txn);
    return source;
}

static PyObject *table_plain(const struct core_table *table, const meshsync_value *value)
{
    return table->columns != NULL ? core_row_to(table, value) : core_value_to(value);
}

PyObject *core_table_value(struct core_table *table, struct core_snapshot *snapshot,
                           meshsync_bytes key, const meshsync_entry *entry)
{
    if (table->fields != NULL) {
        return core_fields_get(table, snapshot, key);
    }
    const bool every = table->merge == (PyObject *)&PyList_Type; /* merge="all" always returns a
                                                                    list. */
    if (table->merge == NULL || (entry->siblings_count < 2 && !every)) {
        return table_plain(table, &entry->value);
    }
    PyObject *values = PyList_New(0);
    for (uint32_t i = 0; values != NULL && i < entry->siblings_count; i++) {
        meshsync_sibling sibling;
        meshsync_error error = {.status = 0};
        const meshsync_status status = meshsync_sibling_at(snapshot->handle, i, &sibling, &error);
        PyObject *value =
            status != MESHSYNC_OK ? core_raise(status, &error) : table_plain(table, &sibling.value);
        if (value == NULL || PyList_Append(values, value) != 0) {
            Py_CLEAR(values);
        }
        Py_XDECREF(value);
    }
    PyObject *merged =
        values == NULL ? NULL : PyObject_CallFunctionObjArgs(table->merge, values, NULL);
    Py_XDECREF(values);
    return merged;
}

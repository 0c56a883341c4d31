/* SPDX-License-Identifier: Apache-2.0 */
/* Binds meshsync/text.h. Each function takes the _core.Table of a collection and a key. */
#include "core.h"

#include <meshsync/basis.h>
#include <meshsync/text.h>

/* A call on a locked snapshot, during which the GIL is released. */
struct text_call {
    struct core_table *table;
    PyObject *key_object, *kept;
    meshsync_bytes key;
    struct core_snapshot *snapshot;
    PyThreadState *state;
    meshsync_error error;
};

static int text_begin(struct text_call *call, bool writes)
{
    if ((!writes || core_table_writable(call->table) == 0) &&
        core_bytes_from(call->key_object, &call->key, &call->kept) == 0) {
        call->snapshot = core_table_source(call->table, false);
    }
    if (call->snapshot != NULL && writes && call->snapshot->txn == NULL) {
        (void)core_raise_message(MESHSYNC_E_STATE, "an edit needs a transaction");
    } else if (call->snapshot != NULL && core_snapshot_lock_long(call->snapshot) == 0) {
        call->state = core_release_gil(call->table->space->node);
        return 0;
    }
    Py_XDECREF((PyObject *)call->snapshot);
    Py_XDECREF(call->kept);
    return -1;
}

static int text_end(struct text_call *call, meshsync_status status, uint64_t writes)
{
    core_acquire_gil(call->table->space->node, call->state);
    if (writes > 0) {
        call->snapshot->txn->writes += writes;
    }
    core_snapshot_unlock(call->snapshot);
    Py_DECREF((PyObject *)call->snapshot);
    Py_XDECREF(call->kept);
    if (status != MESHSYNC_OK) {
        (void)core_raise(status, &call->error);
    }
    return status == MESHSYNC_OK ? 0 : -1;
}

/* A failed edit may have written, and _txn.py must then refuse to commit. */
static uint64_t text_count_writes(const struct text_call *call)
{
    const meshsync_path path = {&call->key, 1};
    meshsync_basis basis = {.size = sizeof basis};
    return meshsync_snapshot_basis(call->snapshot->handle, call->table->name, &path, &basis,
                                   NULL) == MESHSYNC_OK
               ? basis.writes
               : UINT64_MAX;
}

static PyObject *text_end_write(struct text_call *call, meshsync_status status, uint64_t before)
{
    return text_end(call, status, text_count_writes(call) != before ? 1 : 0) == 0
               ? Py_BuildValue("")
               : NULL;
}

/* list_read(table, key, index, count) -> list */
static PyObject *text_list_read(PyObject *module, PyObject *args)
{
    struct text_call call = {0};
    long long index = 0;
    unsigned long long count = 0;
    meshsync_list *list = NULL;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!OLK", core.table, &call.table, &call.key_object, &index,
                          &count) ||
        text_begin(&call, false) != 0) {
        return NULL;
    }
    const meshsync_status status =
        meshsync_list_read(call.snapshot->handle, call.table->name, call.key,
                           (meshsync_list_range){index, count}, &list, &call.error);
    PyObject *result = text_end(&call, status, 0) == 0 ? PyList_New(0) : NULL;
    for (size_t i = 0; result != NULL && i < list->count; i++) {
        PyObject *value = core_value_to(&list->values[i]);
        if (value == NULL || PyList_Append(result, value) != 0) {
            Py_CLEAR(result);
        }
        Py_XDECREF(value);
    }
    meshsync_list_free(list);
    return result;
}

/* list_length(table, key) -> int */
static PyObject *text_list_length(PyObject *module, PyObject *args)
{
    struct text_call call = {0};
    uint64_t length = 0;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!O", core.table, &call.table, &call.key_object) ||
        text_begin(&call, false) != 0) {
        return NULL;
    }
    const meshsync_status status = meshsync_list_length(call.snapshot->handle, call.table->name,
                                                        call.key, &length, &call.error);
    return text_end(&call, status, 0) == 0 ? PyLong_FromUnsignedLongLong(length) : NULL;
}

/* list_splice(table, key, index, remove, tuple of values) */
static PyObject *text_list_splice(PyObject *module, PyObject *args)
{
    struct text_call call = {0};
    long long index = 0;
    unsigned long long remove = 0;
    PyObject *objects = NULL;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!OLKO!", core.table, &call.table, &call.key_object, &index,
                          &remove, &PyTuple_Type, &objects)) {
        return NULL;
    }
    const size_t count = (size_t)PyTuple_Size(objects);
    struct core_value *owners = PyMem_Calloc(count + 1, sizeof *owners);
    meshsync_value *values = PyMem_Calloc(count + 1, sizeof *values);
    const bool allocated = owners != NULL && values != NULL;
    PyObject *result = allocated ? NULL : PyErr_NoMemory();
    size_t done = 0;
    for (; allocated && done < count &&
           core_value_from(PyTuple_GetItem(objects, (Py_ssize_t)done), &owners[done]) == 0;
         done++) {
        values[done] = owners[done].value;
    }
    if (allocated && done == count && text_begin(&call, true) == 0) {
        const uint64_t before = text_count_writes(&call);
        const meshsync_status status = meshsync_txn_list_splice(
            call.snapshot->txn->handle, call.table->name, call.key,
            (meshsync_list_range){index, remove}, (meshsync_list){values, count}, &call.error);
        result = text_end_write(&call, status, before);
    }
    for (size_t i = 0; i < done; i++) {
        core_value_release(&owners[i]);
    }
    PyMem_Free(values);
    PyMem_Free(owners);
    return result;
}

/* Writes the stored values again, because a round trip through Python could change their bytes. */
static meshsync_status text_reorder(struct text_call *call, meshsync_list_range range,
                                    const size_t *order, meshsync_value *values, size_t count)
{
    meshsync_list *list = NULL;
    meshsync_status status = meshsync_list_read(call->snapshot->handle, call->table->name,
                                                call->key, range, &list, &call->error);
    for (size_t i = 0; status == MESHSYNC_OK && i < count; i++) {
        /* The splice refuses the invalid type. */
        values[i] = order[i] < list->count ? list->values[order[i]] : (meshsync_value){.type = -1};
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_list_splice(call->snapshot->txn->handle, call->table->name, call->key,
                                          range, (meshsync_list){values, count}, &call->error);
    }
    meshsync_list_free(list);
    return status;
}

/* list_reorder(table, key, index, count, tuple of offsets in that range) */
static PyObject *text_list_reorder(PyObject *module, PyObject *args)
{
    struct text_call call = {0};
    long long index = 0;
    unsigned long long length = 0;
    PyObject *offsets = NULL;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!OLKO!", core.table, &call.table, &call.key_object, &index,
                          &length, &PyTuple_Type, &offsets)) {
        return NULL;
    }
    const size_t count = (size_t)PyTuple_Size(offsets);
    size_t *order = PyMem_Calloc(count + 1, sizeof *order);
    meshsync_value *values = PyMem_Calloc(count + 1, sizeof *values);
    const bool allocated = order != NULL && values != NULL;
    PyObject *result = allocated ? NULL : PyErr_NoMemory();
    for (size_t i = 0; allocated && i < count && !PyErr_Occurred(); i++) {
        order[i] = PyLong_AsSize_t(PyTuple_GetItem(offsets, (Py_ssize_t)i));
    }
    if (allocated && !PyErr_Occurred() && text_begin(&call, true) == 0) {
        const uint64_t before = text_count_writes(&call);
        const meshsync_status status =
            text_reorder(&call, (meshsync_list_range){index, length}, order, values, count);
        result = text_end_write(&call, status, before);
    }
    PyMem_Free(values);
    PyMem_Free(order);
    return result;
}

static PyObject *text_strings(const meshsync_bytes *strings, size_t count)
{
    PyObject *list = PyList_New(0);
    for (size_t i = 0; list != NULL && i < count; i++) {
        PyObject *part =
            PyUnicode_FromStringAndSize((const char *)strings[i].data, (Py_ssize_t)strings[i].len);
        if (part == NULL || PyList_Append(list, part) != 0) {
            Py_CLEAR(list);
        }
        Py_XDECREF(part);
    }
    return list;
}

/* text_read(table, key) -> (text, version or None, number of items, conflicts) */
static PyObject *text_read(PyObject *module, PyObject *args)
{
    struct text_call call = {0};
    meshsync_text *text = NULL;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!O", core.table, &call.table, &call.key_object) ||
        text_begin(&call, false) != 0) {
        return NULL;
    }
    const meshsync_status status =
        meshsync_text_read(call.snapshot->handle, call.table->name, call.key, &text, &call.error);
    PyObject *result = text_end(&call, status, 0) == 0
                           ? Py_BuildValue("s#zKN", text->text, (Py_ssize_t)text->len,
                                           text->version, (unsigned long long)text->items,
                                           text_strings(text->conflicts, text->conflicts_count))
                           : NULL;
    meshsync_text_free(text);
    return result;
}

/* text_conflicts(table) -> [(key, text, version, passages, alternatives, partial)] */
static PyObject *text_conflicts(PyObject *module, PyObject *args)
{
    struct core_table *table = NULL;
    meshsync_text *text = NULL;
    (void)module;
    PyObject *no_key =
        PyArg_ParseTuple(args, "O!", core.table, &table) ? Py_BuildValue("y", "") : NULL;
    PyObject *all = no_key != NULL ? PyList_New(0) : NULL;
    while (all != NULL) {
        struct text_call call = {.table = table, .key_object = no_key};
        if (PyErr_CheckSignals() != 0 || text_begin(&call, false) != 0) {
            Py_CLEAR(all);
            break;
        }
        const meshsync_status status =
            meshsync_text_next_conflict(call.snapshot->handle, table->name, &text, &call.error);
        if (text_end(&call, status == MESHSYNC_E_END ? MESHSYNC_OK : status, 0) != 0) {
            Py_CLEAR(all);
        }
        if (status != MESHSYNC_OK) {
            break;
        }
        PyObject *one = Py_BuildValue("y#s#zNNN", text->key.data, (Py_ssize_t)text->key.len,
                                      text->text, (Py_ssize_t)text->len, text->version,
                                      text_strings(text->conflicts, text->conflicts_count),
                                      text_strings(text->alternatives, text->alternatives_count),
                                      PyBool_FromLong(text->partial != 0));
        if (one == NULL || PyList_Append(all, one) != 0) {
            Py_CLEAR(all);
        }
        Py_XDECREF(one);
    }
    meshsync_text_free(text);
    Py_XDECREF(no_key);
    return all;
}

/* text_write(table, key, text, base or None) */
static PyObject *text_write(PyObject *module, PyObject *args)
{
    struct text_call call = {0};
    const char *text = NULL;
    const char *base = NULL;
    Py_ssize_t len = 0;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!Os#z", core.table, &call.table, &call.key_object, &text, &len,
                          &base) ||
        text_begin(&call, true) != 0) {
        return NULL;
    }
    const uint64_t before = text_count_writes(&call);
    const meshsync_status status = meshsync_txn_text_write(
        call.snapshot->txn->handle, call.table->name, call.key,
        (meshsync_bytes){(const uint8_t *)text, (size_t)len}, base, &call.error);
    return text_end_write(&call, status, before);
}

static PyMethodDef text_methods[] = {
    {"list_read", text_list_read, METH_VARARGS, NULL},
    {"list_length", text_list_length, METH_VARARGS, NULL},
    {"list_reorder", text_list_reorder, METH_VARARGS, NULL},
    {"list_splice", text_list_splice, METH_VARARGS, NULL},
    {"text_read", text_read, METH_VARARGS, NULL},
    {"text_conflicts", text_conflicts, METH_VARARGS, NULL},
    {"text_write", text_write, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

int core_add_text(PyObject *module)
{
    return core_add_functions(module, text_methods);
}

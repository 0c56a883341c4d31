/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Converts between Python's keys and a table's typed keys.
 *
 * A key of one column is a value, and a key of several is a tuple. A table can also hold keys that
 * were written with another key type or with none, for example by an earlier release. Those are
 * bytes. Where bytes would be taken for a value of the key's first column, they are a StoredKey.
 */
#include "core.h"

#include <string.h>

/* Returns true if `key` is already in its stored form. */
static bool key_is_stored(const struct core_table *table, PyObject *key, bool whole)
{
    if (!PyBytes_Check(key)) {
        return false;
    }
    if (table->key_types[0].kind != MESHSYNC_KIND_BYTES || (whole && table->key_count > 1)) {
        return true;
    }
    PyObject *stored =
        PyBytes_CheckExact(key) ? NULL : PyObject_GetAttrString(core.cells, "StoredKey");
    const bool marked = stored == (PyObject *)Py_TYPE(key);
    Py_XDECREF(stored);
    PyErr_Clear();
    return marked;
}

bool core_key_read(meshsync_table *handle, meshsync_bytes key, size_t count, meshsync_cell *cells)
{
    meshsync_bytes packed;
    size_t found = 0;
    return meshsync_table_key_read(handle, key, cells, &found, NULL) == MESHSYNC_OK &&
           found == count &&
           meshsync_table_key_pack(handle, cells, count, &packed, NULL) == MESHSYNC_OK &&
           packed.len == key.len && memcmp(packed.data, key.data, key.len) == 0;
}

static PyObject *key_encode(struct core_table *table, const meshsync_cell *cells, size_t count)
{
    meshsync_bytes packed;
    meshsync_error error;
    meshsync_table *handle = core_table_borrow(table);
    if (handle == NULL) {
        return NULL;
    }
    error.status = MESHSYNC_OK;
    const meshsync_status status = meshsync_table_key_pack(handle, cells, count, &packed, &error);
    PyObject *key = status != MESHSYNC_OK ? core_raise(status, &error)
                                          : PyBytes_FromStringAndSize((const char *)packed.data,
                                                                      (Py_ssize_t)packed.len);
    core_table_return(table, handle);
    return key;
}

PyObject *core_key_pack(struct core_table *table, PyObject *key, bool whole)
{
    meshsync_cell cells[MESHSYNC_KEY_COLUMNS_MAX];
    struct core_cells arena = {NULL};
    const size_t wanted = table->key_count;
    if (wanted == 0 || key_is_stored(table, key, whole)) {
        return Py_NewRef(key);
    }
    const bool several = PyTuple_Check(key);
    const size_t count = several ? (size_t)PyTuple_Size(key) : 1;
    if (count == 0 || count > wanted || (whole && count < wanted)) {
        return PyErr_Format(PyExc_TypeError, "%.200R is not a key of this table, whose key is %R",
                            key, PyTuple_GetItem(table->described, CORE_DESCRIBED_KEY));
    }
    int failed = 0;
    for (size_t i = 0; failed == 0 && i < count; i++) {
        PyObject *part = several ? PyTuple_GetItem(key, (Py_ssize_t)i) : key;
        const meshsync_type type = table->key_types[i];
        failed = core_cell_from(part, &type, &arena, &cells[i]);
        failed = failed != 0 ? -1 : core_cell_check(part, &cells[i], &type);
    }
    if (failed != 0) {
        core_cell_blame(table->name, key, NULL);
    }
    PyObject *packed = failed != 0 ? NULL : key_encode(table, cells, count);
    core_cells_release(&arena);
    return packed;
}

/* Translates the column in a (row, column) pair with a method of Described. Takes the path. */
static PyObject *path_rename(const struct core_table *table, const char *method, PyObject *path)
{
    if (!table->altered || !table->by_column || path == NULL || !PyTuple_Check(path) ||
        PyTuple_Size(path) != 2) {
        return path;
    }
    PyObject *renamed = Py_BuildValue(
        "ON", PyTuple_GetItem(path, 0),
        PyObject_CallMethod(table->described, method, "(O)", PyTuple_GetItem(path, 1)));
    Py_DECREF(path);
    return renamed;
}

PyObject *core_path_pack(struct core_table *table, PyObject *key)
{
    if (table->key_count == 0) {
        return path_rename(table, "stored_name", Py_NewRef(key));
    }
    const bool pair = PyTuple_Check(key) && PyTuple_Size(key) == 2;
    PyObject *row = pair ? PyTuple_GetItem(key, 0) : NULL;
    if (!pair || !table->by_column ||
        (table->key_count > 1 && !PyTuple_Check(row) && !key_is_stored(table, row, false))) {
        return core_key_pack(table, key, true);
    }
    return path_rename(
        table, "stored_name",
        Py_BuildValue("NO", core_key_pack(table, row, true), PyTuple_GetItem(key, 1)));
}

PyObject *core_key_unpack(struct core_table *table, meshsync_table *handle, meshsync_bytes key)
{
    meshsync_cell cells[MESHSYNC_KEY_COLUMNS_MAX];
    const size_t count = table->key_count;
    if (count == 0) {
        return core_text(key);
    }
    if (!core_key_read(handle, key, count, cells)) {
        const char *data = (const char *)key.data;
        return table->key_types[0].kind == MESHSYNC_KIND_BYTES
                   ? PyObject_CallMethod(core.cells, "StoredKey", "y#", data, (Py_ssize_t)key.len)
                   : PyBytes_FromStringAndSize(data, (Py_ssize_t)key.len);
    }
    PyObject *found = count == 1 ? core_cell_to(&cells[0]) : PyTuple_New((Py_ssize_t)count);
    for (size_t i = 0; count > 1 && found != NULL && i < count; i++) {
        PyObject *part = core_cell_to(&cells[i]);
        if (part == NULL || PyTuple_SetItem(found, (Py_ssize_t)i, part) != 0) {
            Py_CLEAR(found);
        }
    }
    return found;
}

PyObject *core_path_unpack(struct core_table *table, const meshsync_path *path)
{
    const Py_ssize_t count = (Py_ssize_t)path->parts_count;
    meshsync_table *handle = table->key_count == 0 ? NULL : core_table_borrow(table);
    if (table->key_count > 0 && handle == NULL) {
        return NULL;
    }
    PyObject *first = core_key_unpack(table, handle, path->parts[0]);
    if (handle != NULL) {
        core_table_return(table, handle);
    }
    if (first == NULL || count == 1) {
        return first;
    }
    PyObject *parts = PyTuple_New(count);
    for (Py_ssize_t i = 0; parts != NULL && i < count; i++) {
        PyObject *part = i == 0 ? Py_NewRef(first) : core_text(path->parts[i]);
        if (part == NULL || PyTuple_SetItem(parts, i, part) != 0) {
            Py_CLEAR(parts);
        }
    }
    Py_DECREF(first);
    return path_rename(table, "field_name", parts);
}

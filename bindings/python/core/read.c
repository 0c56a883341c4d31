/* SPDX-License-Identifier: Apache-2.0 */
/* The read path that lookups, scans, events and column reads share: choosing the snapshot to read,
 * and converting stored values to Python objects. */
#include "core.h"

#include <string.h>

struct core_snapshot *core_table_source(struct core_table *self, bool brief)
{
    if (self->snapshot != NULL) {
        Py_INCREF((PyObject *)self->snapshot);
        return self->snapshot;
    }
    struct core_txn *txn = core_space_txn(self->space);
    if (txn == NULL && PyErr_Occurred()) {
        return NULL;
    }
    struct core_snapshot *source = brief && txn == NULL
                                       ? core_snapshot_latest(self->space, &self->latest)
                                       : core_snapshot_new(self->space, txn);
    Py_XDECREF((PyObject *)txn);
    return source;
}

PyObject *core_decode(struct core_table *table, struct core_snapshot *snapshot,
                      const meshsync_path *path, const meshsync_sibling *sibling)
{
    meshsync_table_row row = {.size = sizeof row};
    meshsync_error error = {.status = 0};
    if (!table->has_columns || path->parts_count > 2) {
        return core_value_to(&sibling->value);
    }
    meshsync_table *handle = core_table_borrow(table);
    if (handle == NULL) {
        return NULL;
    }
    const meshsync_status status = meshsync_table_decode(
        handle, snapshot == NULL ? NULL : snapshot->handle, path, sibling, &row, &error);
    PyObject *value = status != MESHSYNC_OK ? core_raise(status, &error)
                      : path->parts_count == 2 && row.is_row && row.cells_count == 1
                          ? core_row_cell(table, handle, &row, 0)
                          : core_row_to(table, handle, &row);
    core_table_return(table, handle);
    return value;
}

PyObject *core_siblings(struct core_table *table, struct core_snapshot *snapshot,
                        const meshsync_path *path, uint32_t count, bool with_authors)
{
    meshsync_error error = {.status = 0};
    meshsync_status status = MESHSYNC_OK;
    /* Fetch them all first, because decoding may look up the table's columns. */
    meshsync_sibling *siblings = PyMem_Calloc((size_t)count + 1, sizeof *siblings);
    uint32_t found = 0;
    if (siblings == NULL) {
        return PyErr_NoMemory();
    }
    while (found < count && status == MESHSYNC_OK) {
        status = meshsync_sibling_at(snapshot->handle, found, &siblings[found], &error);
        found += status == MESHSYNC_OK ? 1 : 0;
    }
    PyObject *all = status == MESHSYNC_OK || status == MESHSYNC_E_END ? PyList_New(0)
                                                                      : core_raise(status, &error);
    for (uint32_t i = 0; all != NULL && i < found; i++) {
        const meshsync_sibling *sibling = &siblings[i];
        if (!with_authors && sibling->value.reserved == MESHSYNC_MERGE_OUTRANKED) {
            continue;
        }
        PyObject *one = core_decode(table, snapshot, path, sibling);
        if (one != NULL && with_authors) {
            one = Py_BuildValue("NNK", one, core_hex(sibling->device, sizeof sibling->device),
                                (unsigned long long)sibling->hlc);
        }
        if (one == NULL || PyList_Append(all, one) != 0) {
            Py_CLEAR(all);
        }
        Py_XDECREF(one);
    }
    PyMem_Free(siblings);
    return all;
}

bool core_table_has_function(const struct core_table *table)
{
    return table->merge != NULL && table->merge != (PyObject *)&PyList_Type;
}

bool core_table_merges(const struct core_table *table, uint32_t siblings_count)
{
    /* merge="all" always returns a list. */
    return table->merge != NULL && (siblings_count > 1 || table->merge == (PyObject *)&PyList_Type);
}

PyObject *core_table_merged(struct core_table *table, struct core_snapshot *snapshot,
                            meshsync_bytes key)
{
    uint8_t copy[MESHSYNC_PATH_BYTES_MAX]; /* The lookup invalidates a borrowed key. */
    const meshsync_bytes part = {copy, key.len < sizeof copy ? key.len : sizeof copy};
    const meshsync_path path = {&part, 1};
    meshsync_entry entry;
    meshsync_error error = {.status = 0};
    if (part.len > 0) {
        memcpy(copy, key.data, part.len);
    }
    const meshsync_status status =
        meshsync_get(snapshot->handle, table->name, &path, &entry, &error);
    PyObject *values = status != MESHSYNC_OK
                           ? core_raise(status, &error)
                           : core_siblings(table, snapshot, &path, entry.siblings_count, false);
    PyObject *merged = values == NULL ? NULL
                       : core_table_merges(table, (uint32_t)PyList_Size(values))
                           ? PyObject_CallFunctionObjArgs(table->merge, values, NULL)
                           : PySequence_GetItem(values, 0); /* The rules prefer it to all others. */
    Py_XDECREF(values);
    return merged;
}

meshsync_status core_row_merge(struct core_table *table, struct core_snapshot *snapshot,
                               struct core_cells *arena, meshsync_table_row *row)
{
    meshsync_table_write cells = {.mode = MESHSYNC_ROW_UPDATE};
    core_cells_release(arena);
    PyObject *key = core_path_unpack(table, &(meshsync_path){&row->key, 1});
    PyObject *merged = key == NULL ? NULL : core_table_merged(table, snapshot, row->key);
    const int failed = merged == NULL ? -1 : core_row_from(table, key, merged, true, arena, &cells);
    Py_XDECREF(merged);
    Py_XDECREF(key);
    row->cells = cells.cells;
    row->cells_count = cells.cells_count;
    return failed != 0 ? MESHSYNC_E_CANCELLED : MESHSYNC_OK;
}

/* Looks up a row. Sets *certain if the table's columns cannot have changed. */
static PyObject *read_row(struct core_table *table, struct core_snapshot *snapshot,
                          meshsync_bytes key, bool value_wanted, bool *certain)
{
    meshsync_table_row row = {.size = sizeof row};
    meshsync_error error;
    PyObject *found = NULL;
    meshsync_table *handle = core_table_borrow(table);
    if (handle == NULL) {
        return NULL;
    }
    /* Pass no error struct at first, to avoid formatting a message for every absent key. */
    meshsync_status status = meshsync_table_get(handle, snapshot->handle, key, &row, NULL);
    const bool merges = status == MESHSYNC_OK && core_table_merges(table, row.siblings_count);
    if (!value_wanted && (status == MESHSYNC_OK || status == MESHSYNC_E_TYPE)) {
        found = Py_NewRef(Py_True);
    } else if (status == MESHSYNC_OK && !merges) {
        *certain = row.is_row && core_row_is_familiar(table, handle, &row);
        found = core_row_to(table, handle, &row);
    } else if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        error.status = MESHSYNC_OK;
        (void)!meshsync_table_get(handle, snapshot->handle, key, &row, &error);
        (void)core_raise(status, &error);
    }
    core_table_return(table, handle);
    return value_wanted && merges ? core_table_merged(table, snapshot, key) : found;
}

/* Looks up a value. Sets *certain if it would read the same in a table with columns. */
static PyObject *read_value(struct core_table *table, struct core_snapshot *snapshot,
                            const meshsync_path *path, bool value_wanted, bool *certain)
{
    meshsync_entry entry;
    const meshsync_status status = meshsync_get(snapshot->handle, table->name, path, &entry, NULL);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        meshsync_error error = {.status = 0};
        (void)!meshsync_get(snapshot->handle, table->name, path, &entry, &error);
        return core_raise(status, &error);
    }
    if (status != MESHSYNC_OK || !value_wanted) {
        *certain = status == MESHSYNC_OK;
        return status == MESHSYNC_OK ? Py_NewRef(Py_True) : NULL;
    }
    if (core_table_merges(table, entry.siblings_count)) {
        return core_table_merged(table, snapshot, path->parts[0]);
    }
    const int32_t type = entry.value.type;
    *certain = entry.kind == 0 && type != MESHSYNC_VALUE_MSGPACK && type != MESHSYNC_VALUE_JSON &&
               type != MESHSYNC_VALUE_ROW;
    return core_value_to(&entry.value);
}

static PyObject *read_once(struct core_table *table, struct core_snapshot *snapshot, PyObject *key,
                           bool value_wanted, bool *certain)
{
    struct core_path path;
    PyObject *found = NULL;
    PyObject *packed = core_path_pack(table, key);
    if (packed == NULL || core_path_from(packed, &path) != 0) {
        Py_XDECREF(packed);
        return NULL;
    }
    if (table->has_columns && path.path.parts_count == 1) {
        found = read_row(table, snapshot, path.parts[0], value_wanted, certain);
    } else if (table->has_columns && value_wanted) {
        PyErr_Format(PyExc_TypeError, "%R is not the key of a row: use table[row][column]", key);
    } else {
        found = read_value(table, snapshot, &path.path, value_wanted, certain);
    }
    core_path_release(&path);
    Py_DECREF(packed);
    return found;
}

PyObject *core_table_find(struct core_table *table, struct core_snapshot *snapshot, PyObject *key,
                          bool value_wanted)
{
    /* Most reads prove that the columns are unchanged, so ask for them only if this one did not. */
    bool certain = false;
    PyObject *found = read_once(table, snapshot, key, value_wanted, &certain);
    if (certain || table->handle == NULL || snapshot == table->snapshot) {
        return found;
    }
    PyObject *type = NULL, *error = NULL, *trace = NULL;
    PyErr_Fetch(&type, &error, &trace);
    const bool interrupted = type != NULL && !PyErr_GivenExceptionMatches(type, PyExc_Exception);
    const int changed = interrupted ? 0 : core_table_refresh(table, snapshot);
    if (changed == 0) {
        PyErr_Restore(type, error, trace);
        return found;
    }
    Py_XDECREF(type);
    Py_XDECREF(error);
    Py_XDECREF(trace);
    Py_XDECREF(found);
    return changed < 0 ? NULL : read_once(table, snapshot, key, value_wanted, &certain);
}

PyObject *core_change(PyObject *object, meshsync_bytes encoded, const meshsync_sibling *written,
                      bool is_put)
{
    struct core_table *table = (struct core_table *)object;
    uint8_t parts[2][MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes decoded[2] = {{parts[0], 0}, {parts[1], 0}};
    meshsync_path path = {decoded, 0};
    if (!PyObject_TypeCheck(object, core.table)) {
        return PyErr_Format(PyExc_TypeError, "expected a table, not %R", object);
    }
    if (core_table_refresh_now(table) < 0) {
        return NULL;
    }
    while (path.parts_count < 2 &&
           meshsync_entry_part(encoded, (uint32_t)path.parts_count, parts[path.parts_count],
                               &decoded[path.parts_count].len) == MESHSYNC_OK) {
        path.parts_count += 1;
    }
    uint8_t third[MESHSYNC_PATH_BYTES_MAX];
    size_t third_len = 0;
    const bool plain =
        path.parts_count == 0 || meshsync_entry_part(encoded, 2, third, &third_len) == MESHSYNC_OK;
    PyObject *key = plain ? core_key(encoded, 0) : core_path_unpack(table, &path);
    PyObject *value = NULL;
    if (key != NULL && (plain || !is_put)) {
        value = core_value_to(&written->value);
    } else if (key != NULL && written->value.reserved == MESHSYNC_MERGE_MISSING &&
               (path.parts_count == 1 || (table->by_column && table->has_columns))) {
        value = Py_NewRef(Py_Ellipsis); /* The caller reads the key with the merge function. */
    } else if (key != NULL && table->snapshot == NULL) {
        value = core_decode(table, NULL, &path, written);
    } else if (key != NULL && core_snapshot_lock(table->snapshot) == 0) {
        value = core_decode(table, table->snapshot, &path, written);
        core_snapshot_unlock(table->snapshot);
    }
    PyObject *both = value == NULL ? NULL : PyTuple_Pack(2, key, value);
    Py_XDECREF(key);
    Py_XDECREF(value);
    return both;
}

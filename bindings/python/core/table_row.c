/* SPDX-License-Identifier: Apache-2.0 */
/* Converts between Python's rows, which are dicts or tuples, and arrays of cells. */
#include "core.h"

#include <string.h>

/* ---- Python to library ---- */

struct row_builder {
    struct core_table *table;
    PyObject *key;
    PyObject *types; /* Maps each column name to the bytes of its type, or to None for a clash. */
    struct core_cells *arena;
    meshsync_cell *cells;
    size_t count;
    bool is_merged;
};

/* Only the library knows whether a column was widened from numbers, and so still takes them. */
static bool row_may_be_text(const meshsync_cell *cell, const meshsync_type *type)
{
    const int kind = cell->type.kind;
    return type->kind == MESHSYNC_KIND_STR &&
           ((kind > MESHSYNC_KIND_BOOL && kind <= MESHSYNC_KIND_F8) ||
            kind == MESHSYNC_KIND_DECIMAL);
}

static int row_add(struct row_builder *row, PyObject *name, PyObject *value)
{
    meshsync_cell *cell = &row->cells[row->count];
    meshsync_type type;
    PyObject *found = PyDict_GetItemWithError(row->types, name);
    if (found == NULL && PyErr_Occurred()) {
        return -1;
    }
    if (found == NULL && ((row->table->has_columns && !row->is_merged) || !PyUnicode_Check(name))) {
        Py_XDECREF(PyObject_CallMethod(core.cells, "refuse_name", "sOO", row->table->name, name,
                                       row->types));
        return -1;
    }
    const bool typed = found != NULL && found != Py_None;
    if (typed) {
        memcpy(&type, PyBytes_AsString(found), sizeof type);
    }
    const char *text = PyUnicode_AsUTF8AndSize(name, NULL);
    if (text == NULL) {
        return -1;
    }
    if (core_cell_from(value, typed ? &type : NULL, row->arena, cell) != 0 ||
        (typed && !row_may_be_text(cell, &type) && core_cell_check(value, cell, &type) != 0)) {
        core_cell_blame(row->table->name, row->key, text);
        return -1;
    }
    cell->name = text;
    row->count += 1;
    return 0;
}

static int row_from_tuple(struct row_builder *row, PyObject *described, PyObject *object)
{
    PyObject *names = PyTuple_GetItem(described, CORE_DESCRIBED_NAMES);
    const Py_ssize_t known = PyTuple_Size(PyTuple_GetItem(described, CORE_DESCRIBED_KNOWN));
    const Py_ssize_t count = PyTuple_Check(object) ? PyTuple_Size(object) : -1;
    if (count != known && count != PyTuple_Size(names)) {
        Py_XDECREF(PyObject_CallMethod(core.cells, "refuse_row", "sn", row->table->name, known));
        return -1;
    }
    row->cells = core_cells_new(row->arena, (size_t)count);
    int failed = row->cells == NULL ? -1 : 0;
    for (Py_ssize_t i = 0; failed == 0 && i < count; i++) {
        failed = row_add(row, PyTuple_GetItem(names, i), PyTuple_GetItem(object, i));
    }
    return failed;
}

/* If `whole` is true, the columns that this table object knows and the dict lacks are missing. */
static int row_from_dict(struct row_builder *row, PyObject *described, PyObject *object, bool whole)
{
    PyObject *known = PyTuple_GetItem(described, CORE_DESCRIBED_KNOWN);
    PyObject *name = NULL, *value = NULL;
    const Py_ssize_t count = whole ? PyTuple_Size(known) : 0;
    PyObject *fixed = PyDict_Copy(object); /* Another thread could change the caller's dict. */
    int failed = fixed == NULL ? -1 : core_cells_keep(row->arena, fixed);
    Py_XDECREF(fixed);
    if (failed == 0) {
        row->cells = core_cells_new(row->arena, (size_t)(count + PyDict_Size(fixed)));
        failed = row->cells == NULL ? -1 : 0;
    }
    for (Py_ssize_t at = 0; failed == 0 && PyDict_Next(fixed, &at, &name, &value);) {
        failed = row_add(row, name, value);
    }
    for (Py_ssize_t i = 0; failed == 0 && i < count; i++) {
        const int given = PyDict_Contains(fixed, PyTuple_GetItem(known, i));
        failed = given < 0 ? -1 : given ? 0 : row_add(row, PyTuple_GetItem(known, i), Py_None);
    }
    return failed;
}

int core_row_from(struct core_table *table, PyObject *key, PyObject *object, bool is_merged,
                  struct core_cells *arena, meshsync_table_write *write)
{
    PyObject *described = table->described;
    struct row_builder row = {.table = table,
                              .key = key,
                              .types = PyTuple_GetItem(described, CORE_DESCRIBED_TYPES),
                              .arena = arena,
                              .is_merged = is_merged};
    int failed = core_cells_keep(arena, described); /* The cells borrow its names. */
    if (failed == 0 && table->altered) {
        PyObject *pair = PyObject_CallMethod(described, "current_row", "sO", table->name, object);
        failed = pair == NULL ? -1 : core_cells_keep(arena, pair);
        object = failed == 0 ? PyTuple_GetItem(pair, 0) : NULL;
        row.types = failed == 0 ? PyTuple_GetItem(pair, 1) : NULL;
        Py_XDECREF(pair);
    }
    if (failed == 0) {
        failed = PyDict_Check(object)
                     ? row_from_dict(&row, described, object, write->mode == MESHSYNC_ROW_REPLACE)
                     : row_from_tuple(&row, described, object);
    }
    write->cells = row.cells;
    write->cells_count = row.count;
    return failed;
}

/* ---- Library to Python ---- */

/* Makes the names of a row's cells, and a dict in which every column is None. */
static int row_prepare(struct core_table *table, const meshsync_table_row *row, PyObject **names,
                       PyObject **template)
{
    PyObject *first = Py_NewRef(PyTuple_GetItem(table->described, CORE_DESCRIBED_NAMES));
    *names = PyTuple_New((Py_ssize_t)row->cells_count);
    *template = PyDict_New();
    int failed = *names == NULL || *template == NULL ? -1 : 0;
    for (Py_ssize_t i = 0; failed == 0 && i < PyTuple_Size(first); i++) {
        failed = PyDict_SetItem(*template, PyTuple_GetItem(first, i), Py_None);
    }
    for (size_t i = 0; failed == 0 && i < row->cells_count; i++) {
        const char *text = row->cells[i].name;
        PyObject *name = core_text((meshsync_bytes){(const uint8_t *)text, strlen(text)});
        if (name != NULL) {
            PyUnicode_InternInPlace(&name);
        }
        failed = name == NULL || PyTuple_SetItem(*names, (Py_ssize_t)i, name) != 0
                     ? -1
                     : PyDict_SetItem(*template, name, Py_None);
    }
    Py_DECREF(first);
    if (failed != 0) {
        Py_CLEAR(*names);
        Py_CLEAR(*template);
    }
    return failed;
}

bool core_row_is_familiar(const struct core_table *table, const meshsync_table *handle,
                          const meshsync_table_row *row)
{
    return handle == table->handle && table->row_names != NULL &&
           table->row_revision == row->revision;
}

PyObject *core_row_cell(struct core_table *table, meshsync_table *handle,
                        const meshsync_table_row *row, size_t index)
{
    PyObject *value = core_cell_to(&row->cells[index]);
    if (value == NULL) {
        PyObject *error = core_take_exception();
        PyObject *key = core_key_unpack(table, handle, row->key);
        if (key != NULL) {
            PyErr_SetObject((PyObject *)Py_TYPE(error), error);
            core_cell_blame(table->name, key, row->cells[index].name);
        }
        Py_XDECREF(key);
        Py_DECREF(error);
    }
    return value;
}

PyObject *core_row_to(struct core_table *table, meshsync_table *handle,
                      const meshsync_table_row *row)
{
    PyObject *names = NULL, *template = NULL;
    if (!row->is_row) {
        return core_value_to(&row->other);
    }
    if (core_row_is_familiar(table, handle, row)) {
        names = Py_NewRef(table->row_names);
        template = Py_NewRef(table->row_template);
    } else if (row_prepare(table, row, &names, &template) != 0) {
        return NULL;
    } else if (handle == table->handle) {
        Py_XDECREF(table->row_names);
        Py_XDECREF(table->row_template);
        table->row_names = Py_NewRef(names);
        table->row_template = Py_NewRef(template);
        table->row_revision = row->revision;
    }
    PyObject *dict = PyDict_Copy(template);
    for (size_t i = 0; dict != NULL && i < row->cells_count; i++) {
        if (row->cells[i].type.kind == MESHSYNC_KIND_NULL && row->cells[i].type.lists == 0) {
            continue;
        }
        PyObject *value = core_row_cell(table, handle, row, i);
        if (value == NULL ||
            PyDict_SetItem(dict, PyTuple_GetItem(names, (Py_ssize_t)i), value) != 0) {
            Py_CLEAR(dict);
        }
        Py_XDECREF(value);
    }
    Py_DECREF(names);
    Py_DECREF(template);
    return dict;
}

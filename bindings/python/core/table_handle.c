/* SPDX-License-Identifier: Apache-2.0 */
/* Opens and lends the library's handle of a Python table, and keeps the table's copy of its columns
 * and key up to date. */
#include "core.h"

#include <string.h>

int core_columns_parse(PyObject *pairs, meshsync_column *columns)
{
    for (Py_ssize_t i = 0; i < PyTuple_Size(pairs); i++) {
        const char *type = NULL;
        meshsync_error error = {.status = 0};
        if (!PyArg_ParseTuple(PyTuple_GetItem(pairs, i), "ss", &columns[i].name, &type)) {
            return -1;
        }
        if (meshsync_type_parse(type, &columns[i].type, &error) != MESHSYNC_OK) {
            (void)core_raise(error.status, &error);
            return -1;
        }
    }
    return 0;
}

int core_table_init(struct core_table *table, PyObject *given)
{
    PyObject *columns = NULL, *key = NULL;
    int by_column = 0, create = 0, widen = 0;
    meshsync_error error = {.status = 0};
    if (!PyArg_ParseTuple(given, "O!O!ppp", &PyTuple_Type, &columns, &PyTuple_Type, &key,
                          &by_column, &create, &widen) ||
        core_check(table->space->node) != 0) {
        return -1;
    }
    const size_t count = (size_t)PyTuple_Size(columns), key_count = (size_t)PyTuple_Size(key);
    table->given = Py_NewRef(given);
    table->parsed = PyMem_Calloc(count + key_count + 1, sizeof *table->parsed);
    if (table->parsed == NULL) {
        (void)PyErr_NoMemory();
        return -1;
    }
    if (core_columns_parse(columns, table->parsed) != 0 ||
        core_columns_parse(key, table->parsed + count) != 0) {
        return -1;
    }
    table->options = (meshsync_table_options){.size = sizeof table->options,
                                              .columns = table->parsed,
                                              .columns_count = count,
                                              .key = table->parsed + count,
                                              .key_count = key_count,
                                              .by_column = by_column,
                                              .missing_ok = 1,
                                              .naming = MESHSYNC_NAMING_CURRENT,
                                              .widen = widen != 0};
    meshsync_table_options first = table->options;
    first.create = create;
    PyThreadState *state = create || widen ? core_release_gil(table->space->node) : NULL;
    const meshsync_status status =
        meshsync_table_open(table->space->handle, table->name, &first, &table->handle, &error);
    if (create || widen) {
        core_acquire_gil(table->space->node, state);
    }
    if (status != MESHSYNC_OK) {
        (void)core_raise(status, &error);
        return -1;
    }
    return 0;
}

void core_table_fini(struct core_table *table)
{
    const struct core_node *node = table->space->node;
    if (!node->closed && node->forks == core.forks) {
        meshsync_table_close(table->handle);
    }
    PyMem_Free(table->parsed);
    Py_CLEAR(table->given);
    Py_CLEAR(table->described);
    Py_CLEAR(table->row_names);
    Py_CLEAR(table->row_template);
}

meshsync_table *core_table_borrow(struct core_table *table)
{
    meshsync_table *handle = NULL;
    meshsync_error error;
    if (core_check(table->space->node) != 0) {
        return NULL;
    }
    if (table->handle == NULL) {
        PyErr_Format(PyExc_TypeError, "%s is not a table", table->name);
        return NULL;
    }
    if (!table->lent) {
        table->lent = true;
        return table->handle;
    }
    error.status = MESHSYNC_OK;
    const meshsync_status status =
        meshsync_table_open(table->space->handle, table->name, &table->options, &handle, &error);
    return status == MESHSYNC_OK ? handle : (meshsync_table *)core_raise(status, &error);
}

void core_table_return(struct core_table *table, meshsync_table *handle)
{
    if (handle == table->handle) {
        table->lent = false;
    } else if (!table->space->node->closed) {
        meshsync_table_close(handle);
    }
}

int core_table_writable(const struct core_table *table)
{
    if (table->snapshot == NULL) {
        return 0;
    }
    (void)core_raise_message(MESHSYNC_E_READ_ONLY,
                             "a snapshot is read-only: write to space.table(name) instead");
    return -1;
}

/* Returns a tuple of (name, type text, bytes of the meshsync_type). */
static PyObject *handle_columns(const meshsync_column *columns, size_t count)
{
    PyObject *all = PyTuple_New((Py_ssize_t)count);
    for (size_t i = 0; all != NULL && i < count; i++) {
        const meshsync_type *type = &columns[i].type;
        PyObject *one =
            Py_BuildValue("NNy#", PyUnicode_InternFromString(columns[i].name), core_type_text(type),
                          (const char *)type, (Py_ssize_t)sizeof *type);
        if (one == NULL || PyTuple_SetItem(all, (Py_ssize_t)i, one) != 0) {
            Py_CLEAR(all);
        }
    }
    return all;
}

PyObject *core_table_inspect(const struct core_table *table, meshsync_table *handle,
                             const struct core_snapshot *snapshot)
{
    meshsync_table_info info = {.size = sizeof info};
    meshsync_error error = {.status = 0};
    PyThreadState *state = core_release_gil(table->space->node);
    const meshsync_status status = meshsync_table_inspect(handle, snapshot->handle, &info, &error);
    core_acquire_gil(table->space->node, state);
    return status != MESHSYNC_OK
               ? core_raise(status, &error)
               : Py_BuildValue("NO", handle_columns(info.columns, info.columns_count),
                               info.key_clashes > 0 ? Py_True : Py_False);
}

/* Returns a list of (name, current name or None, stored name). */
static PyObject *handle_names(const meshsync_table_info *info)
{
    PyObject *all = PyList_New((Py_ssize_t)info->names_count);
    for (size_t i = 0; all != NULL && i < info->names_count; i++) {
        const meshsync_column_name *item = &info->names[i];
        PyObject *one = Py_BuildValue("szs", item->name, item->current, item->stored);
        if (one == NULL || PyList_SetItem(all, (Py_ssize_t)i, one) != 0) {
            Py_CLEAR(all);
        }
    }
    return all;
}

static int handle_describe(struct core_table *table, const meshsync_table_info *info)
{
    const meshsync_table_options *given = &table->options;
    const meshsync_column *key = given->key_count > 0 ? given->key : info->key;
    const size_t key_count = given->key_count > 0 ? given->key_count : info->key_count;
    PyObject *described = PyObject_CallMethod(
        core.cells, "describe", "NNNNOKN", handle_names(info),
        handle_columns(given->columns, given->columns_count),
        handle_columns(info->columns, info->columns_count), handle_columns(key, key_count),
        table->described == NULL ? Py_None : table->described,
        (unsigned long long)info->untyped_count,
        handle_columns(info->tentative, info->tentative_count));
    if (described == NULL) {
        return -1;
    }
    PyObject *before = table->described;
    table->described = described;
    table->has_columns = given->columns_count + info->columns_count > 0 || info->exact != 0;
    table->exact = info->exact != 0;
    table->altered = info->names_count > 0;
    table->key_count = key_count;
    for (size_t i = 0; i < key_count; i++) {
        table->key_types[i] = key[i].type;
    }
    Py_CLEAR(table->row_names);
    Py_XDECREF(before);
    return 0;
}

int core_table_refresh(struct core_table *table, struct core_snapshot *snapshot)
{
    meshsync_table_info info = {.size = sizeof info};
    meshsync_error error;
    if (table->handle == NULL || (snapshot == table->snapshot && table->described != NULL)) {
        return 0;
    }
    meshsync_table *handle = core_table_borrow(table);
    if (handle == NULL) {
        return -1;
    }
    error.status = MESHSYNC_OK;
    const meshsync_status status = meshsync_table_get_info(handle, snapshot->handle, &info, &error);
    const bool own = handle == table->handle;
    int changed = 0;
    if (status != MESHSYNC_OK) {
        (void)core_raise(status, &error);
        changed = -1;
    } else if (!own || !table->revision_known || info.revision != table->revision) {
        changed = handle_describe(table, &info) != 0 ? -1 : 1;
        table->revision = info.revision;
        table->revision_known = own && changed > 0;
    }
    table->by_column = status == MESHSYNC_OK ? info.by_column != 0 : table->by_column;
    core_table_return(table, handle);
    return changed;
}

int core_table_refresh_now(struct core_table *table)
{
    if (table->handle == NULL) {
        return 0;
    }
    struct core_txn *txn = table->snapshot != NULL ? NULL : core_space_txn(table->space);
    if (txn == NULL && PyErr_Occurred()) {
        return -1;
    }
    /* Do not be the transaction's first read, after which it could not see new tables. */
    const bool inside = txn != NULL && txn->has_read && txn->handle != NULL;
    struct core_snapshot *source =
        table->snapshot != NULL ? (struct core_snapshot *)Py_NewRef((PyObject *)table->snapshot)
                                : core_snapshot_new(table->space, inside ? txn : NULL);
    int changed = -1;
    if (source != NULL && source == table->snapshot && table->described != NULL) {
        changed = 0;
    } else if (source != NULL && core_snapshot_lock(source) == 0) {
        changed = core_table_refresh(table, source);
        core_snapshot_unlock(source);
    }
    Py_XDECREF((PyObject *)source);
    Py_XDECREF((PyObject *)txn);
    return changed;
}

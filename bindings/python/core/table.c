/* SPDX-License-Identifier: Apache-2.0 */
/* Implements _core.Table, the mapping type on which tables, counters, sets and maps are built. */
#include "core.h"

#include <stdio.h>

/* Number of pairs that _fill() writes before it yields the GIL and checks for Ctrl-C. */
enum { TABLE_PAUSE_PAIRS = 256 };

/* Table(space, name, snapshot or None, merge or None, columns or None, by_column) */
static PyObject *table_new(PyTypeObject *type, PyObject *args, PyObject *keywords)
{
    struct core_space *space = NULL;
    const char *name = NULL;
    Py_ssize_t name_len = 0;
    PyObject *snapshot = NULL, *merge = NULL, *columns = NULL;
    int by_column = 0;
    (void)keywords;
    if (!PyArg_ParseTuple(args, "O!s#OOO|p", core.space, &space, &name, &name_len, &snapshot,
                          &merge, &columns, &by_column)) {
        return NULL;
    }
    if (name_len < 1 || name_len > MESHSYNC_NAME_BYTES_MAX) {
        return PyErr_Format(PyExc_ValueError, "a table name must have 1 to %d bytes, not %zd",
                            MESHSYNC_NAME_BYTES_MAX, name_len);
    }
    if (snapshot != Py_None && !PyObject_TypeCheck(snapshot, core.snapshot)) {
        return PyErr_Format(PyExc_TypeError, "expected a snapshot, not %R", snapshot);
    }
    allocfunc allocate = (allocfunc)PyType_GetSlot(type, Py_tp_alloc);
    struct core_table *self = (struct core_table *)allocate(type, 0);
    if (self == NULL) {
        return NULL;
    }
    Py_INCREF((PyObject *)space);
    self->space = space;
    if (snapshot != Py_None) {
        Py_INCREF((PyObject *)snapshot);
        self->snapshot = (struct core_snapshot *)snapshot;
    }
    if (merge != Py_None) {
        Py_INCREF(merge);
        self->merge = merge;
    }
    snprintf(self->name, sizeof self->name, "%s", name);
    if ((columns != Py_None && core_row_kinds(self, columns) != 0) ||
        (by_column && core_fields_make(self) != 0)) {
        Py_CLEAR(self);
    }
    return (PyObject *)self;
}

static void table_dealloc(PyObject *object)
{
    struct core_table *self = (struct core_table *)object;
    Py_CLEAR(self->snapshot);
    Py_CLEAR(self->merge);
    Py_CLEAR(self->columns);
    PyMem_Free(self->kinds);
    PyMem_Free(self->fields);
    Py_CLEAR(self->space);
    core_free(object);
}

/* Looks up a key. Returns its value if `value_wanted` is true, and Python's True otherwise. Returns
 * NULL without an exception if the key is absent. */
static PyObject *table_find(struct core_table *self, PyObject *key, bool value_wanted)
{
    struct core_path path;
    meshsync_entry entry;
    PyObject *found = NULL;
    if (core_path_from(key, &path) != 0) {
        return NULL;
    }
    struct core_snapshot *source = core_table_source(self);
    if (source != NULL && core_snapshot_lock(source) == 0) {
        /* Pass no error struct, to avoid formatting a message for every absent key. */
        const meshsync_status status =
            meshsync_get(source->handle, self->name, &path.path, &entry, NULL);
        if (status == MESHSYNC_OK && value_wanted && self->fields != NULL &&
            path.path.parts_count > 1) {
            PyErr_Format(PyExc_TypeError, "%R is not the key of a row: use table[row][column]",
                         key);
        } else if (status == MESHSYNC_OK && value_wanted) {
            found = core_table_value(self, source, path.parts[0], &entry);
        } else if (status == MESHSYNC_OK) {
            found = PyBool_FromLong(1);
        } else if (status != MESHSYNC_E_NOT_FOUND) {
            meshsync_error error = {.status = 0};
            const meshsync_status again =
                meshsync_get(source->handle, self->name, &path.path, &entry, &error);
            (void)core_raise(again == MESHSYNC_OK ? status : again, &error);
        }
        core_snapshot_unlock(source);
    }
    Py_XDECREF((PyObject *)source);
    core_path_release(&path);
    return found;
}

static PyObject *table_subscript(PyObject *self, PyObject *key)
{
    PyObject *found = table_find((struct core_table *)self, key, true);
    if (found == NULL && !PyErr_Occurred()) {
        PyObject *text = PyObject_Repr(key);
        const char *message = text == NULL ? NULL : PyUnicode_AsUTF8AndSize(text, NULL);
        if (message != NULL) {
            (void)core_raise_message(MESHSYNC_E_NOT_FOUND, message);
        }
        Py_XDECREF(text);
    }
    return found;
}

static int table_contains(PyObject *self, PyObject *key)
{
    PyObject *found = table_find((struct core_table *)self, key, false);
    Py_XDECREF(found);
    return found != NULL ? 1 : PyErr_Occurred() ? -1 : 0;
}

static PyObject *table_get(PyObject *self, PyObject *const *args, Py_ssize_t count)
{
    if (count < 1 || count > 2) {
        return PyErr_Format(PyExc_TypeError, "get() takes 1 or 2 arguments, not %zd", count);
    }
    PyObject *found = table_find((struct core_table *)self, args[0], true);
    if (found == NULL && !PyErr_Occurred()) {
        PyObject *otherwise = count == 2 ? args[1] : Py_None;
        Py_INCREF(otherwise);
        return otherwise;
    }
    return found;
}

static int table_writable(const struct core_table *self)
{
    if (self->snapshot == NULL) {
        return 0;
    }
    (void)core_raise_message(MESHSYNC_E_READ_ONLY,
                             "a snapshot is read-only: write to space.table(name) instead");
    return -1;
}

/* Converts a key and a value for writing. On success, the caller releases them with
 * core_path_release() and core_value_release(). */
static int table_pack(const struct core_table *self, PyObject *key, PyObject *given,
                      struct core_path *path, struct core_value *value)
{
    if (core_path_from(key, path) != 0) {
        return -1;
    }
    const int failed =
        self->columns != NULL ? core_row_from(self, given, value) : core_value_from(given, value);
    if (failed != 0) {
        core_path_release(path);
    }
    return failed;
}

/* Writes a row to a table that stores each column as a map field. The caller must have begun a
 * transaction. */
static PyObject *table_put_fields(const struct core_table *self, const meshsync_path *path,
                                  const struct core_value *row)
{
    struct core_txn *txn = core_space_txn(self->space);
    if (txn == NULL) {
        return PyErr_Occurred()
                   ? NULL
                   : core_raise_message(MESHSYNC_E_STATE,
                                        "writing a row by column requires a transaction");
    }
    const int failed = core_fields_put(self, txn, path, row);
    Py_DECREF((PyObject *)txn);
    return failed != 0 ? NULL : Py_BuildValue("");
}

/* _put(key, value, condition, context): returns the version, or None inside a transaction. */
static PyObject *table_put(PyObject *object, PyObject *args)
{
    struct core_table *self = (struct core_table *)object;
    PyObject *key = NULL, *given = NULL;
    int condition = MESHSYNC_IF_ANY;
    const char *context = NULL;
    Py_ssize_t context_len = 0;
    struct core_path path;
    struct core_value value;
    if (!PyArg_ParseTuple(args, "OO|iy#", &key, &given, &condition, &context, &context_len) ||
        table_writable(self) != 0 || table_pack(self, key, given, &path, &value) != 0) {
        return NULL;
    }
    const struct core_write write = {
        .kind = CORE_PUT,
        .collection = self->name,
        .path = &path.path,
        .value = &value.value,
        .condition = {{(const uint8_t *)context, (size_t)context_len}, condition, 0}};
    PyObject *version = self->fields == NULL ? core_write(self->space, &write)
                                             : table_put_fields(self, &path.path, &value);
    core_value_release(&value);
    core_path_release(&path);
    return version;
}

/* Writes one (key, value) pair. Has the same return values as core_write_in_txn(). */
static int table_put_pair(const struct core_table *self, struct core_txn *txn, PyObject *pair)
{
    struct core_path path;
    struct core_value value;
    const bool tuple = PyTuple_Check(pair) && PyTuple_Size(pair) == 2;
    PyObject *both = tuple ? pair : PySequence_Tuple(pair);
    if (both == NULL || (!tuple && PyTuple_Size(both) != 2)) {
        Py_XDECREF(both);
        PyErr_Format(PyExc_TypeError,
                     "no pair of key and value found in item %R: pass (key, value) tuples", pair);
        return -1;
    }
    int failed =
        table_pack(self, PyTuple_GetItem(both, 0), PyTuple_GetItem(both, 1), &path, &value);
    if (failed == 0) {
        const struct core_write write = {.kind = CORE_PUT,
                                         .collection = self->name,
                                         .path = &path.path,
                                         .value = &value.value,
                                         .condition = {.kind = MESHSYNC_IF_ANY}};
        failed = self->fields != NULL ? core_fields_put(self, txn, &path.path, &value)
                                      : core_write_in_txn(txn, &write);
        core_value_release(&value);
        core_path_release(&path);
    }
    if (!tuple) {
        Py_DECREF(both);
    }
    return failed;
}

/* _fill(txn, pairs, pair): writes `pair` unless it is None, then the items of the iterator `pairs`.
 * Returns the first pair that did not fit in the transaction, or None when done. */
static PyObject *table_fill(PyObject *object, PyObject *args)
{
    struct core_table *self = (struct core_table *)object;
    struct core_txn *txn = NULL;
    PyObject *pairs = NULL, *pair = NULL;
    int failed = 0;
    if (!PyArg_ParseTuple(args, "O!OO", core.txn, &txn, &pairs, &pair) ||
        table_writable(self) != 0) {
        return NULL;
    }
    if (!PyIter_Check(pairs)) {
        return PyErr_Format(PyExc_TypeError, "expected an iterator, not %R", pairs);
    }
    pair = pair == Py_None ? PyIter_Next(pairs) : Py_NewRef(pair);
    for (uint32_t i = 1; pair != NULL; i++) {
        failed = table_put_pair(self, txn, pair);
        if (failed == 0 && i % TABLE_PAUSE_PAIRS == 0) {
            PyEval_RestoreThread(PyEval_SaveThread()); /* Let other threads run. */
            failed = PyErr_CheckSignals() != 0 ? -1 : 0;
        }
        if (failed != 0) {
            break;
        }
        txn->pairs += 1;
        Py_DECREF(pair);
        pair = PyIter_Next(pairs);
    }
    if (failed > 0) {
        PyErr_Clear();
        return pair;
    }
    Py_XDECREF(pair);
    return PyErr_Occurred() ? NULL : Py_BuildValue("");
}

/* _write(kind, key, element or number): performs any write other than a put. */
static PyObject *table_write(PyObject *object, PyObject *args)
{
    struct core_table *self = (struct core_table *)object;
    PyObject *key = NULL, *element = Py_None, *version = NULL, *kept = NULL;
    int kind = 0;
    struct core_path path;
    struct core_write write = {.collection = self->name};
    if (!PyArg_ParseTuple(args, "iO|O", &kind, &key, &element) || table_writable(self) != 0 ||
        core_path_from(key, &path) != 0) {
        return NULL;
    }
    write.kind = (enum core_write_kind)kind;
    write.path = &path.path;
    int failed = 0;
    if (kind == CORE_ADD) {
        write.delta = PyLong_AsLongLong(element);
        failed = write.delta == -1 && PyErr_Occurred() ? -1 : 0;
    } else if (kind == CORE_SET_ADD || kind == CORE_SET_REMOVE) {
        failed = core_bytes_from(element, &write.element, &kept);
    }
    if (failed == 0) {
        version = core_write(self->space, &write);
    }
    Py_XDECREF(kept);
    core_path_release(&path);
    return version;
}

static int table_assign(PyObject *object, PyObject *key, PyObject *value)
{
    PyObject *args = NULL, *version = NULL;
    if (value != NULL) {
        args = PyTuple_Pack(2, key, value);
        version = args == NULL ? NULL : table_put(object, args);
    } else {
        const int exists = table_contains(object, key);
        if (exists < 0) {
            return -1;
        }
        if (exists == 0) {
            Py_XDECREF(table_subscript(object, key)); /* Raises NotFound with the key. */
            if (PyErr_Occurred()) {
                return -1;
            }
        }
        args = Py_BuildValue("iO", (int)CORE_DELETE, key);
        version = args == NULL ? NULL : table_write(object, args);
    }
    Py_XDECREF(args);
    Py_XDECREF(version);
    return version == NULL ? -1 : 0;
}

/* _scan(what, range) */
static PyObject *table_scan(PyObject *object, PyObject *args)
{
    struct core_table *self = (struct core_table *)object;
    PyObject *range = NULL;
    int what = 0;
    if (!PyArg_ParseTuple(args, "iO!", &what, &PyTuple_Type, &range) || what < CORE_KEYS ||
        what > CORE_ITEMS) {
        return NULL;
    }
    struct core_snapshot *source = core_table_source(self);
    PyObject *scan = source == NULL ? NULL : core_scan_new(self, source, range, what);
    Py_XDECREF((PyObject *)source);
    return scan;
}

static PyObject *table_iter(PyObject *object)
{
    struct core_table *self = (struct core_table *)object;
    struct core_snapshot *source = core_table_source(self);
    PyObject *scan = source == NULL ? NULL : core_scan_new(self, source, NULL, CORE_KEYS);
    Py_XDECREF((PyObject *)source);
    return scan;
}

static Py_ssize_t table_length(PyObject *object)
{
    struct core_table *self = (struct core_table *)object;
    struct core_snapshot *source = core_table_source(self);
    meshsync_error error = {.status = 0};
    uint64_t count = 0;
    if (source == NULL || core_snapshot_lock(source) != 0) {
        Py_XDECREF((PyObject *)source);
        return -1;
    }
    PyThreadState *state = PyEval_SaveThread();
    const meshsync_status status =
        meshsync_snapshot_count(source->handle, self->name, &count, &error);
    PyEval_RestoreThread(state);
    core_snapshot_unlock(source);
    Py_DECREF((PyObject *)source);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        (void)core_raise(status, &error);
        return -1;
    }
    return (Py_ssize_t)count;
}

static PyObject *table_source_method(PyObject *self, PyObject *args)
{
    (void)args;
    return (PyObject *)core_table_source((struct core_table *)self);
}

static PyObject *table_name(PyObject *self, void *unused)
{
    (void)unused;
    return PyUnicode_FromString(((struct core_table *)self)->name);
}

/* _schema(columns): sets the schema of a table that has none. */
static PyObject *table_schema(PyObject *object, PyObject *columns)
{
    struct core_table *self = (struct core_table *)object;
    if (self->columns != NULL || !PyTuple_Check(columns)) {
        return core_raise_message(MESHSYNC_E_STATE, "the table already has a schema");
    }
    if (core_row_kinds(self, columns) != 0) {
        return NULL;
    }
    Py_RETURN_NONE;
}

static PyMethodDef table_methods[] = {
    {"get", (PyCFunction)(void (*)(void))table_get, METH_FASTCALL, NULL},
    {"_put", table_put, METH_VARARGS, NULL},
    {"_fill", table_fill, METH_VARARGS, NULL},
    {"_write", table_write, METH_VARARGS, NULL},
    {"_scan", table_scan, METH_VARARGS, NULL},
    {"_schema", table_schema, METH_O, NULL},
    {"_source", table_source_method, METH_NOARGS, NULL},
    {NULL, NULL, 0, NULL},
};
static PyGetSetDef table_members[] = {
    {"name", table_name, NULL, NULL, NULL},
    {NULL, NULL, NULL, NULL, NULL},
};
static PyType_Slot table_slots[] = {
    {Py_tp_new, (void *)table_new},
    {Py_tp_dealloc, (void *)table_dealloc},
    {Py_tp_methods, table_methods},
    {Py_tp_getset, table_members},
    {Py_tp_iter, (void *)table_iter},
    {Py_mp_subscript, (void *)table_subscript},
    {Py_mp_ass_subscript, (void *)table_assign},
    {Py_mp_length, (void *)table_length},
    {Py_sq_contains, (void *)table_contains},
    {0, NULL},
};
static PyType_Spec table_spec = {
    .name = "meshsync._core.Table",
    .basicsize = sizeof(struct core_table),
    .flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_BASETYPE,
    .slots = table_slots,
};

int core_add_table(PyObject *module)
{
    return core_add_type(module, &table_spec, &core.table);
}

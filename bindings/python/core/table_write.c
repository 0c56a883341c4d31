/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the methods of _core.Table that write: single writes, bulk writes and dropping. */
#include "core.h"

/* Number of pairs that _fill() writes before it yields the GIL and checks for Ctrl-C. */
enum { WRITE_PAUSE_PAIRS = 256 };

/* A key and a value or row, converted for writing. */
struct write_prepared {
    struct core_write write; /* Must be the first member. */
    meshsync_table *handle;
    PyObject *key;
    struct core_path path;
    struct core_value value;
    struct core_cells arena;
    meshsync_table_write row;
};

static meshsync_status write_row(meshsync_txn *txn, const struct core_write *write,
                                 meshsync_error *error)
{
    const struct write_prepared *prepared = (const struct write_prepared *)write;
    return meshsync_table_put(prepared->handle, txn, &prepared->row, error);
}

/* Makes the table's columns and key current. Within one transaction, once is enough. */
static int write_refresh(struct core_table *self)
{
    if (core_table_writable(self) != 0) {
        return -1;
    }
    core_snapshot_release_latest(self->space);
    struct core_txn *txn = self->handle == NULL ? NULL : core_space_txn(self->space);
    static uint64_t serials;
    if (txn != NULL && txn->serial == 0) {
        txn->serial = ++serials;
    }
    if (txn != NULL && self->by_column) {
        txn->has_read = true; /* The library compares each row with the stored one. */
    }
    const uint64_t serial = txn == NULL ? 0 : txn->serial;
    Py_XDECREF((PyObject *)txn);
    if (PyErr_Occurred() ||
        ((serial == 0 || serial != self->txn_serial) && core_table_refresh_now(self) < 0)) {
        return -1;
    }
    self->txn_serial = serial;
    return 0;
}

static void write_release(struct core_table *self, struct write_prepared *prepared)
{
    if (prepared->handle != NULL) {
        core_table_return(self, prepared->handle);
    }
    core_cells_release(&prepared->arena);
    core_value_release(&prepared->value);
    core_path_release(&prepared->path);
    Py_CLEAR(prepared->key);
}

/* Completes `prepared`, in which the caller has set the condition and the mode. The caller then
 * calls write_release(), also after a failure. */
static int write_prepare(struct core_table *self, PyObject *key, PyObject *given,
                         struct write_prepared *prepared)
{
    struct core_write *write = &prepared->write;
    prepared->key = core_path_pack(self, key);
    if (prepared->key == NULL || core_path_from(prepared->key, &prepared->path) != 0) {
        return -1;
    }
    write->collection = self->name;
    write->path = &prepared->path.path;
    if (!self->has_columns) {
        write->kind = CORE_PUT;
        write->value = &prepared->value.value;
        if (core_value_from(given, &prepared->value) != 0) {
            return -1;
        }
        if (!PyDict_Check(given) || self->handle == NULL || self->by_column ||
            write->path->parts_count != 1) {
            return 0;
        }
        prepared->row.object = write->value->bytes;
    }
    if (write->path->parts_count != 1) {
        PyErr_Format(PyExc_TypeError, "the key of a row must be one str, not a tuple of %zu items",
                     write->path->parts_count);
        return -1;
    }
    prepared->row.size = sizeof prepared->row;
    prepared->row.key = write->path->parts[0];
    prepared->row.condition = write->condition;
    write->perform = write_row;
    if (self->has_columns &&
        core_row_from(self, key, given, false, &prepared->arena, &prepared->row) != 0) {
        return -1;
    }
    prepared->handle = core_table_borrow(self);
    return prepared->handle == NULL ? -1 : 0;
}

PyObject *core_table_put(PyObject *object, PyObject *args)
{
    struct core_table *self = (struct core_table *)object;
    PyObject *key = NULL, *given = NULL;
    int condition = MESHSYNC_IF_ANY, mode = MESHSYNC_ROW_REPLACE;
    const char *context = NULL;
    Py_ssize_t len = 0;
    if (!PyArg_ParseTuple(args, "OO|iy#i", &key, &given, &condition, &context, &len, &mode) ||
        write_refresh(self) != 0) {
        return NULL;
    }
    struct write_prepared prepared = {
        .write.condition = {{(const uint8_t *)context, (size_t)len}, condition, 0},
        .row.mode = mode};
    PyObject *version = write_prepare(self, key, given, &prepared) != 0
                            ? NULL
                            : core_write(self->space, &prepared.write);
    write_release(self, &prepared);
    return version;
}

/* Writes one (key, value) pair. Has the same return values as core_write_in_txn(). */
static int write_pair(struct core_table *self, struct core_txn *txn, PyObject *pair)
{
    struct write_prepared prepared = {.key = NULL};
    const bool tuple = PyTuple_Check(pair) && PyTuple_Size(pair) == 2;
    PyObject *both = tuple ? Py_NewRef(pair) : PySequence_Tuple(pair);
    if (both == NULL || PyTuple_Size(both) != 2) {
        Py_XDECREF(both);
        PyErr_Format(PyExc_TypeError,
                     "no pair of key and value found in item %R: pass (key, value) tuples", pair);
        return -1;
    }
    int failed = write_prepare(self, PyTuple_GetItem(both, 0), PyTuple_GetItem(both, 1), &prepared);
    if (failed == 0) {
        failed = core_write_in_txn(txn, &prepared.write);
    }
    write_release(self, &prepared);
    Py_DECREF(both);
    return failed;
}

PyObject *core_table_fill(PyObject *object, PyObject *args)
{
    struct core_table *self = (struct core_table *)object;
    struct core_txn *txn = NULL;
    PyObject *pairs = NULL, *pair = NULL;
    int failed = 0;
    if (!PyArg_ParseTuple(args, "O!OO", core.txn, &txn, &pairs, &pair) ||
        write_refresh(self) != 0) {
        return NULL;
    }
    if (!PyIter_Check(pairs)) {
        return PyErr_Format(PyExc_TypeError, "expected an iterator, not %R", pairs);
    }
    pair = pair == Py_None ? PyIter_Next(pairs) : Py_NewRef(pair);
    for (uint32_t i = 1; pair != NULL; i++) {
        failed = write_pair(self, txn, pair);
        if (failed == 0 && i % WRITE_PAUSE_PAIRS == 0) {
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

PyObject *core_table_write(PyObject *object, PyObject *args)
{
    struct core_table *self = (struct core_table *)object;
    PyObject *key = NULL, *element = Py_None, *version = NULL, *kept = NULL;
    int kind = 0;
    struct core_path path;
    struct core_write write = {.collection = self->name};
    if (!PyArg_ParseTuple(args, "iO|O", &kind, &key, &element) || write_refresh(self) != 0) {
        return NULL;
    }
    key = core_path_pack(self, key);
    if (key == NULL || core_path_from(key, &path) != 0) {
        Py_XDECREF(key);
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
    Py_DECREF(key);
    return version;
}

/* Briefly takes the GIL to check for Ctrl-C. */
static int32_t write_drop_progress(void *user, uint32_t permille)
{
    PyThreadState **state = user;
    (void)permille;
    PyEval_RestoreThread(*state);
    const int interrupted = PyErr_Occurred() || PyErr_CheckSignals() != 0;
    *state = PyEval_SaveThread();
    return interrupted;
}

PyObject *core_table_drop(PyObject *object, PyObject *args)
{
    struct core_table *self = (struct core_table *)object;
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_lineage lineage = {.size = sizeof lineage};
    meshsync_token token = {.len = 0};
    meshsync_error error = {.status = 0};
    int mass = 0;
    if (!PyArg_ParseTuple(args, "zp", &lineage.why, &mass) || core_check(self->space->node) != 0) {
        return NULL;
    }
    core_snapshot_release_latest(self->space);
    PyThreadState *state = core_release_gil(self->space->node);
    const meshsync_drop_options options = {.size = sizeof options,
                                           .lineage = lineage.why == NULL ? NULL : &lineage,
                                           .progress = write_drop_progress,
                                           .user = &state,
                                           .mass = (uint64_t)mass};
    const meshsync_status status =
        meshsync_table_drop(self->space->handle, self->name, &options, &token, &error);
    core_acquire_gil(self->space->node, state);
    if (PyErr_Occurred() || status != MESHSYNC_OK) {
        return PyErr_Occurred() ? NULL : core_raise(status, &error);
    }
    meshsync_token_format(&token, version);
    return PyUnicode_FromString(version);
}

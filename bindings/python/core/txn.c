/* SPDX-License-Identifier: Apache-2.0 */
/* Implements _core.Txn and all writes. A write outside a transaction is committed on its own. */
#include "core.h"

#include <time.h>

enum { AUTOCOMMIT_WARN_COUNT = 1000, AUTOCOMMIT_WARN_SECONDS = 10 };

struct core_txn *core_space_txn(struct core_space *space)
{
    if (space->txns == 0) {
        return NULL;
    }
    PyObject *found = PyObject_CallNoArgs(space->get_txn);
    while (found != NULL && PyList_Check(found)) { /* Follow the links described in _txn.py. */
        PyObject *next = PySequence_GetItem(found, 0);
        Py_DECREF(found);
        found = next;
    }
    if (found == NULL || !PyObject_TypeCheck(found, core.txn)) {
        Py_XDECREF(found);
        return NULL;
    }
    return (struct core_txn *)found;
}

static int txn_lock(struct core_txn *txn)
{
    if (core_lock_object(txn->space->node, &txn->lock) != 0) {
        return -1;
    }
    if (txn->handle == NULL) { /* The transaction may have ended while this thread waited for the
                                  lock. */
        core_unlock_object(txn->space->node, &txn->lock);
        (void)core_raise_message(MESHSYNC_E_STATE,
                                 "the transaction has ended: start a new one with space.txn()");
        return -1;
    }
    return 0;
}

static meshsync_status txn_write(meshsync_txn *txn, const struct core_write *write,
                                 meshsync_error *error)
{
    const char *collection = write->collection;
    const meshsync_path *path = write->path;
    if (write->perform != NULL) {
        return write->perform(txn, write, error);
    }
    switch (write->kind) {
    case CORE_PUT:
        return meshsync_txn_put(txn, collection, path, write->value, &write->condition, error);
    case CORE_DELETE: return meshsync_txn_delete(txn, collection, path, &write->condition, error);
    case CORE_ADD: return meshsync_txn_add(txn, collection, path, write->delta, error);
    case CORE_SET_ADD:
        return meshsync_txn_set_add(txn, collection, path->parts[0], write->element, error);
    case CORE_SET_REMOVE:
        return meshsync_txn_set_remove(txn, collection, path->parts[0], write->element, error);
    case CORE_TOUCH: return meshsync_txn_touch(txn, collection, path, error);
    }
    return MESHSYNC_E_INVALID;
}

static PyObject *version_text(const meshsync_token *token)
{
    char text[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_token_format(token, text);
    return PyUnicode_FromString(text);
}

int core_write_in_txn(struct core_txn *txn, const struct core_write *write)
{
    meshsync_error error;
    if (txn_lock(txn) != 0) {
        return -1;
    }
    error.status = MESHSYNC_OK; /* Cheaper than zeroing the large message buffer. */
    const meshsync_status status = txn_write(txn->handle, write, &error);
    core_unlock_object(txn->space->node, &txn->lock);
    if (status == MESHSYNC_OK) {
        txn->writes += 1;
        return 0;
    }
    (void)core_raise(status, &error);
    return status == MESHSYNC_E_LIMIT && txn->writes > 0 ? 1 : -1;
}

static meshsync_status write_autocommit(struct core_space *space, const struct core_write *write,
                                        meshsync_token *token, meshsync_error *error)
{
    meshsync_txn *txn = NULL;
    meshsync_status status = meshsync_txn_begin(space->handle, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = txn_write(txn, write, error);
    if (status != MESHSYNC_OK) {
        meshsync_txn_abort(txn);
        return status;
    }
    return meshsync_txn_commit(txn, NULL, token, error);
}

/* Warns, once per space, if many writes are made outside a transaction in a short time. Such writes
 * are slow, because each waits for the disk. */
static int write_warn(struct core_space *space)
{
    struct timespec now;
    if (space->autocommits > AUTOCOMMIT_WARN_COUNT) {
        return 0;
    }
    clock_gettime(CLOCK_MONOTONIC, &now);
    if (space->autocommits == 0 ||
        now.tv_sec - space->autocommits_since_s > AUTOCOMMIT_WARN_SECONDS) {
        space->autocommits = 0;
        space->autocommits_since_s = now.tv_sec;
    }
    space->autocommits += 1;
    return space->autocommits <= AUTOCOMMIT_WARN_COUNT
               ? 0
               : PyErr_WarnEx(PyExc_RuntimeWarning,
                              "many single writes, each of which waits for the disk: batch them "
                              "with table.update() or `with space.txn():`",
                              1);
}

PyObject *core_write(struct core_space *space, const struct core_write *write)
{
    meshsync_token token = {.len = 0};
    meshsync_error error = {.status = 0};
    struct core_txn *ongoing = core_space_txn(space);
    if (ongoing != NULL) {
        const int failed = core_write_in_txn(ongoing, write);
        Py_DECREF((PyObject *)ongoing);
        return failed != 0 ? NULL : Py_BuildValue("");
    }
    if (PyErr_Occurred() || core_check(space->node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status = write_autocommit(space, write, &token, &error);
    core_acquire_gil(space->node, state);
    if (status != MESHSYNC_OK) {
        return core_raise(status, &error);
    }
    return write_warn(space) != 0 ? NULL : version_text(&token);
}

/* Txn(space, attempt=0) */
static PyObject *txn_new(PyTypeObject *type, PyObject *args, PyObject *keywords)
{
    struct core_space *space = NULL;
    meshsync_error error = {.status = 0};
    unsigned long long attempt = 0;
    (void)keywords;
    if (!PyArg_ParseTuple(args, "O!|K", core.space, &space, &attempt) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    allocfunc allocate = (allocfunc)PyType_GetSlot(type, Py_tp_alloc);
    struct core_txn *self = (struct core_txn *)allocate(type, 0);
    if (self == NULL) {
        return NULL;
    }
    Py_INCREF((PyObject *)space);
    self->space = space;
    const meshsync_status status =
        meshsync_txn_begin_checked(space->handle, attempt, &self->handle, &error);
    if (status != MESHSYNC_OK) {
        Py_DECREF((PyObject *)self);
        return core_raise(status, &error);
    }
    return (PyObject *)self;
}

static void txn_dealloc(PyObject *object)
{
    struct core_txn *self = (struct core_txn *)object;
    const struct core_node *node = self->space->node;
    if (self->handle != NULL && !node->closed && node->forks == core.forks) {
        meshsync_txn_abort(self->handle);
    }
    Py_CLEAR(self->space);
    core_free(object);
}

/* _ttl(ms[, due_ms]): sets the TTL of subsequent puts, or else their expiry time, and returns the
 * previous TTL. */
static PyObject *txn_ttl(struct core_txn *self, PyObject *args)
{
    unsigned long long ttl_ms = 0, due_ms = 0;
    meshsync_error error = {.status = 0};
    if (!PyArg_ParseTuple(args, "K|K", &ttl_ms, &due_ms) || txn_lock(self) != 0) {
        return NULL;
    }
    const uint64_t before_ms = self->ttl_ms;
    const meshsync_status status = due_ms != 0 ? meshsync_txn_set_due(self->handle, due_ms, &error)
                                               : meshsync_txn_set_ttl(self->handle, ttl_ms, &error);
    self->ttl_ms = status == MESHSYNC_OK ? ttl_ms : before_ms;
    core_unlock_object(self->space->node, &self->lock);
    return status != MESHSYNC_OK ? core_raise(status, &error)
                                 : PyLong_FromUnsignedLongLong(before_ms);
}

/* _pause_reads(paused): see meshsync_txn_pause_reads(). */
static PyObject *txn_pause_reads(struct core_txn *self, PyObject *args)
{
    meshsync_error error = {.status = 0};
    meshsync_status status = MESHSYNC_OK;
    int paused = 0;
    if (!PyArg_ParseTuple(args, "p", &paused) || txn_lock(self) != 0) {
        return NULL;
    }
    if (paused) {
        status = meshsync_txn_pause_reads(self->handle, &error);
    } else {
        meshsync_txn_resume_reads(self->handle);
    }
    core_unlock_object(self->space->node, &self->lock);
    if (status != MESHSYNC_OK) {
        return core_raise(status, &error);
    }
    Py_RETURN_NONE;
}

/* _commit(mass): returns the version, or "" if the transaction had no writes. */
static PyObject *txn_commit(struct core_txn *self, PyObject *args)
{
    meshsync_token token = {.len = 0};
    meshsync_error error = {.status = 0};
    int mass = 0;
    if (!PyArg_ParseTuple(args, "|p", &mass) || txn_lock(self) != 0) {
        return NULL;
    }
    const meshsync_commit_options options = {.size = sizeof options, .mass = (uint64_t)mass};
    meshsync_txn *handle = self->handle;
    PyThreadState *state = PyEval_SaveThread();
    const meshsync_status status = meshsync_txn_commit(handle, &options, &token, &error);
    PyEval_RestoreThread(state);
    self->handle = NULL;
    core_unlock_object(self->space->node, &self->lock);
    return status != MESHSYNC_OK ? core_raise(status, &error) : version_text(&token);
}

static PyObject *txn_abort(struct core_txn *self, PyObject *args)
{
    (void)args;
    if (self->handle != NULL) {
        if (txn_lock(self) != 0) {
            return NULL;
        }
        meshsync_txn_abort(self->handle);
        self->handle = NULL;
        core_unlock_object(self->space->node, &self->lock);
    }
    Py_RETURN_NONE;
}

/* _retry(attempt, reason): see meshsync_txn_retry_for(). */
static PyObject *txn_retry(PyObject *unused, PyObject *args)
{
    unsigned long long attempt = 0;
    int reason = 0;
    (void)unused;
    if (!PyArg_ParseTuple(args, "Ki", &attempt, &reason)) {
        return NULL;
    }
    PyThreadState *state = PyEval_SaveThread();
    attempt = meshsync_txn_retry_for(attempt, reason);
    PyEval_RestoreThread(state);
    return PyLong_FromUnsignedLongLong(attempt);
}

static PyObject *txn_writes(PyObject *self, void *unused)
{
    (void)unused;
    return PyLong_FromUnsignedLongLong(((struct core_txn *)self)->writes);
}

static PyObject *txn_pairs(PyObject *self, void *unused)
{
    (void)unused;
    return PyLong_FromUnsignedLongLong(((struct core_txn *)self)->pairs);
}

static PyObject *txn_has_read(PyObject *self, void *unused)
{
    (void)unused;
    return PyBool_FromLong(((struct core_txn *)self)->has_read);
}

static PyMethodDef txn_methods[] = {
    {"_commit", (PyCFunction)txn_commit, METH_VARARGS, NULL},
    {"_ttl", (PyCFunction)txn_ttl, METH_VARARGS, NULL},
    {"_pause_reads", (PyCFunction)txn_pause_reads, METH_VARARGS, NULL},
    {"_retry", txn_retry, METH_VARARGS | METH_STATIC, NULL},
    {"_abort", (PyCFunction)txn_abort, METH_NOARGS, NULL},
    {NULL, NULL, 0, NULL},
};
static PyGetSetDef txn_members[] = {
    {"writes", txn_writes, NULL, NULL, NULL},
    {"pairs", txn_pairs, NULL, NULL, NULL},
    {"has_read", txn_has_read, NULL, NULL, NULL},
    {NULL, NULL, NULL, NULL, NULL},
};
static PyType_Slot txn_slots[] = {
    {Py_tp_new, (void *)txn_new},
    {Py_tp_dealloc, (void *)txn_dealloc},
    {Py_tp_methods, txn_methods},
    {Py_tp_getset, txn_members},
    {0, NULL},
};
static PyType_Spec txn_spec = {
    .name = "meshsync._core.Txn",
    .basicsize = sizeof(struct core_txn),
    .flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_BASETYPE,
    .slots = txn_slots,
};

int core_add_txn(PyObject *module)
{
    return core_add_type(module, &txn_spec, &core.txn);
}

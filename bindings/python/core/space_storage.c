/* SPDX-License-Identifier: Apache-2.0 */
/* Wraps meshsync/storage.h. The two calls that report progress are in content.c. */
#include "core.h"

#include <meshsync/storage.h>

/* storage_remove(space, force) */
static PyObject *storage_remove(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    meshsync_error error = {.status = 0};
    int force = 0;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!p", core.space, &space, &force) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status =
        (force ? meshsync_storage_abandon : meshsync_storage_remove)(space->handle, &error);
    core_acquire_gil(space->node, state);
    return status != MESHSYNC_OK ? core_raise(status, &error) : Py_NewRef(Py_None);
}

/* storage_locate(space, url) */
static PyObject *storage_locate(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    meshsync_error error = {.status = 0};
    const char *url = NULL;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!y", core.space, &space, &url) || core_check(space->node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status = meshsync_storage_locate(space->handle, url, &error);
    core_acquire_gil(space->node, state);
    return status != MESHSYNC_OK ? core_raise(status, &error) : Py_NewRef(Py_None);
}

/* storage_confirm(space, device) */
static PyObject *storage_confirm(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    meshsync_error error = {.status = 0};
    uint8_t guest[MESHSYNC_NODE_ID_BYTES];
    const char *text = NULL;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!s", core.space, &space, &text) || core_check(space->node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(space->node);
    meshsync_status status = meshsync_hex_parse(text, guest, sizeof guest, &error);
    status =
        status == MESHSYNC_OK ? meshsync_storage_confirm(space->handle, guest, &error) : status;
    core_acquire_gil(space->node, state);
    return status != MESHSYNC_OK ? core_raise(status, &error) : Py_NewRef(Py_None);
}

/* storage_drain(node) */
static PyObject *storage_drain(PyObject *module, PyObject *args)
{
    struct core_node *node = NULL;
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!", core.node, &node) || core_check(node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(node);
    const meshsync_status status = meshsync_storage_drain(node->handle, &error);
    core_acquire_gil(node, state);
    return status != MESHSYNC_OK ? core_raise(status, &error) : Py_NewRef(Py_None);
}

/* storage_recover(node, name, url, key, label) */
static PyObject *storage_recover(PyObject *module, PyObject *args)
{
    struct core_node *node = NULL;
    meshsync_error error = {.status = 0};
    const char *name = NULL, *url = NULL, *key = NULL, *label = NULL;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!sysz", core.node, &node, &name, &url, &key, &label) ||
        core_check(node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(node);
    const meshsync_status status =
        meshsync_storage_recover(node->handle, name, url, key, label, &error);
    core_acquire_gil(node, state);
    return status != MESHSYNC_OK ? core_raise(status, &error) : Py_NewRef(Py_None);
}

static PyObject *storage_guests(struct core_space *space, uint32_t count)
{
    PyObject *guests = PyList_New(0);
    for (uint32_t i = 0; guests != NULL && i < count; i++) {
        meshsync_error error = {.status = 0};
        uint8_t guest[MESHSYNC_NODE_ID_BYTES];
        if (core_check(space->node) != 0) {
            Py_DECREF(guests);
            return NULL;
        }
        PyThreadState *state = core_release_gil(space->node);
        const meshsync_status status =
            meshsync_storage_unconfirmed_at(space->handle, i, guest, &error);
        core_acquire_gil(space->node, state);
        if (status == MESHSYNC_E_END) {
            break;
        }
        PyObject *id =
            status == MESHSYNC_OK ? core_hex(guest, sizeof guest) : core_raise(status, &error);
        if (id == NULL || PyList_Append(guests, id) != 0) {
            Py_CLEAR(guests);
        }
        Py_XDECREF(id);
    }
    return guests;
}

/* storage_get(space) -> the fields of a Storage, or None */
static PyObject *storage_get(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    meshsync_storage_info got = {.size = sizeof got};
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!", core.space, &space) || core_check(space->node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status = meshsync_storage_get(space->handle, &got, &error);
    core_acquire_gil(space->node, state);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? Py_NewRef(Py_None) : core_raise(status, &error);
    }
    return Py_BuildValue("yyyKKKKION", got.url, got.local_url, got.problem,
                         (unsigned long long)got.synced_ms, (unsigned long long)got.unsent_changes,
                         (unsigned long long)got.envelopes, (unsigned long long)got.log_bytes,
                         (unsigned)got.open_tickets, got.erasure_pending != 0 ? Py_True : Py_False,
                         storage_guests(space, got.unconfirmed));
}

static PyMethodDef storage_methods[] = {
    {"storage_remove", storage_remove, METH_VARARGS, NULL},
    {"storage_locate", storage_locate, METH_VARARGS, NULL},
    {"storage_confirm", storage_confirm, METH_VARARGS, NULL},
    {"storage_drain", storage_drain, METH_VARARGS, NULL},
    {"storage_recover", storage_recover, METH_VARARGS, NULL},
    {"storage_get", storage_get, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

int core_add_space_storage(PyObject *module)
{
    return core_add_functions(module, storage_methods);
}

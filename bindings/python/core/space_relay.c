/* SPDX-License-Identifier: Apache-2.0 */
/* Wraps meshsync/space_relay.h, which syncs a space through an untrusted relay. */
#include "core.h"

/* relay_set(space, ticket or None to remove the relay, label) */
static PyObject *relay_set(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    meshsync_error error = {.status = 0};
    const char *ticket = NULL;
    const char *label = NULL;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!zz", core.space, &space, &ticket, &label) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status =
        ticket != NULL ? meshsync_space_relay_add(space->handle, ticket, label, &error)
                       : meshsync_space_relay_remove(space->handle, &error);
    core_acquire_gil(space->node, state);
    return status != MESHSYNC_OK ? core_raise(status, &error) : Py_NewRef(Py_None);
}

/* relay_get(space) -> the fields of a Relay, or None */
static PyObject *relay_get(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    meshsync_space_relay got = {.size = sizeof got};
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!", core.space, &space) || core_check(space->node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status = meshsync_space_relay_get(space->handle, &got, &error);
    core_acquire_gil(space->node, state);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? Py_NewRef(Py_None) : core_raise(status, &error);
    }
    return Py_BuildValue("sNiyKKKKKsKK", got.address, core_hex(got.relay, sizeof got.relay),
                         (int)got.state, got.problem, (unsigned long long)got.unsent_changes,
                         (unsigned long long)got.stored_bytes, (unsigned long long)got.quota_bytes,
                         (unsigned long long)got.synced_ms, (unsigned long long)got.faults,
                         got.fault, (unsigned long long)got.unsent_files,
                         (unsigned long long)got.missing_files);
}

/* relay_wait(space, timeout_ms) */
static PyObject *relay_wait(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    meshsync_error error = {.status = 0};
    unsigned long long timeout_ms = 0;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!K", core.space, &space, &timeout_ms) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status = meshsync_space_relay_wait(space->handle, timeout_ms, &error);
    core_acquire_gil(space->node, state);
    return status != MESHSYNC_OK ? core_raise(status, &error) : Py_NewRef(Py_None);
}

static PyMethodDef relay_methods[] = {
    {"relay_set", relay_set, METH_VARARGS, NULL},
    {"relay_get", relay_get, METH_VARARGS, NULL},
    {"relay_wait", relay_wait, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

int core_add_space_relay(PyObject *module)
{
    return core_add_functions(module, relay_methods);
}

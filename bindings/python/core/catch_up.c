/* SPDX-License-Identifier: Apache-2.0 */
/* Wraps meshsync/catch_up.h. */
#include "core.h"

/* catch_up(space, assume) -> (caught_up, has_data, cause, route, since_ms, message) */
static PyObject *catch_up_call(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    int assume = 0;
    meshsync_catch_up at = {.size = sizeof at};
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!p", core.space, &space, &assume) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(space->node);
    meshsync_status status =
        assume != 0 ? meshsync_space_assume_caught_up(space->handle, &error) : MESHSYNC_OK;
    status =
        status == MESHSYNC_OK ? meshsync_space_catch_up_get(space->handle, &at, &error) : status;
    core_acquire_gil(space->node, state);
    return status != MESHSYNC_OK
               ? core_raise(status, &error)
               : Py_BuildValue("iiiiKs", at.caught_up, at.has_data, at.cause, at.route,
                               (unsigned long long)at.since_ms, at.message);
}

static PyMethodDef catch_up_methods[] = {
    {"catch_up", catch_up_call, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

int core_add_catch_up(PyObject *module)
{
    return core_add_functions(module, catch_up_methods);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Wraps the library functions of staged roll-outs. */
#include "core.h"

#include <string.h>

#include <meshsync/rollout.h>

/* rollout_set(space, alias, tag, percent, devices, max_failures). A tag of None aborts. */
static PyObject *rollout_set(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    const char *alias = NULL;
    PyObject *patterns = NULL;
    unsigned int max_failures = 0;
    meshsync_rollout_plan plan = {.size = sizeof plan};
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!szdO!I", core.space, &space, &alias, &plan.tag, &plan.percent,
                          &PyTuple_Type, &patterns, &max_failures) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    plan.devices_count = (size_t)PyTuple_Size(patterns);
    const char **devices = PyMem_Calloc(plan.devices_count + 1, sizeof *devices);
    if (devices == NULL) {
        return PyErr_NoMemory();
    }
    for (size_t i = 0; i < plan.devices_count; i++) {
        if (!PyArg_Parse(PyTuple_GetItem(patterns, (Py_ssize_t)i), "s", &devices[i])) {
            PyMem_Free((void *)devices);
            return NULL;
        }
    }
    plan.devices = devices;
    plan.max_failures = max_failures;
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status = plan.tag != NULL
                                       ? meshsync_rollout_set(space->handle, alias, &plan, &error)
                                       : meshsync_rollout_abort(space->handle, alias, &error);
    core_acquire_gil(space->node, state);
    PyMem_Free((void *)devices);
    return status != MESHSYNC_OK ? core_raise(status, &error) : Py_BuildValue("");
}

static int32_t rollout_collect(void *devices, const meshsync_rollout_device *device)
{
    const PyGILState_STATE gil = PyGILState_Ensure();
    PyObject *one =
        Py_BuildValue("Nsss", core_hex(device->device, sizeof device->device), device->name,
                      meshsync_trial_state_name(device->state), device->why);
    const int failed = one == NULL || PyList_Append(devices, one) != 0;
    Py_XDECREF(one);
    PyGILState_Release(gil);
    return failed;
}

/* rollout_status(space, alias, devices) -> (state, tag, stable, current, percent, max_failures).
 * Appends (id, name, state, why) to the list `devices`. */
static PyObject *rollout_status(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    const char *alias = NULL;
    PyObject *devices = NULL;
    meshsync_rollout_info info = {.size = sizeof info};
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!sO!", core.space, &space, &alias, &PyList_Type, &devices) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status =
        meshsync_rollout_status(space->handle, alias, rollout_collect, devices, &info, &error);
    core_acquire_gil(space->node, state);
    if (status != MESHSYNC_OK) {
        return PyErr_Occurred() ? NULL : core_raise(status, &error);
    }
    return Py_BuildValue("ssssdK", meshsync_rollout_state_name(info.state), info.tag, info.stable,
                         info.current, info.percent, (unsigned long long)info.max_failures);
}

/* rollout_trial(space, alias, state, why) -> (current, recorded, whether current is the new
 * tag). The state "started" begins. */
static PyObject *rollout_trial(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    const char *alias = NULL, *why = NULL;
    int result = 0;
    meshsync_rollout_info info = {.size = sizeof info};
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!siy", core.space, &space, &alias, &result, &why) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status =
        result == MESHSYNC_TRIAL_STARTED
            ? meshsync_rollout_begin(space->handle, alias, &info, &error)
            : meshsync_rollout_report(space->handle, alias, (meshsync_trial_state)result, why,
                                      &info, &error);
    core_acquire_gil(space->node, state);
    return status != MESHSYNC_OK
               ? core_raise(status, &error)
               : Py_BuildValue("sNN", info.current, PyBool_FromLong(info.recorded),
                               PyBool_FromLong(strcmp(info.current, info.stable) != 0));
}

/* rollout_check(space, tag) -> a warning, or "". */
static PyObject *rollout_check(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    const char *tag = NULL;
    meshsync_rollout_warning warning = {.size = sizeof warning};
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!s", core.space, &space, &tag) || core_check(space->node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status = meshsync_rollout_check(space->handle, tag, &warning, &error);
    core_acquire_gil(space->node, state);
    /* The call that promotes the tag explains a bad name. */
    return status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND && status != MESHSYNC_E_INVALID
               ? core_raise(status, &error)
               : PyUnicode_DecodeUTF8(warning.text, (Py_ssize_t)strlen(warning.text), "replace");
}

static PyMethodDef rollout_methods[] = {
    {"rollout_check", rollout_check, METH_VARARGS, NULL},
    {"rollout_set", rollout_set, METH_VARARGS, NULL},
    {"rollout_status", rollout_status, METH_VARARGS, NULL},
    {"rollout_trial", rollout_trial, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

int core_add_rollout(PyObject *module)
{
    return core_add_functions(module, rollout_methods);
}

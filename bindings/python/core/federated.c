/* SPDX-License-Identifier: Apache-2.0 */
/* Wraps federated tasks and privacy budgets. Each call opens its own handle, so threads share
 * nothing, and no rows outlive a submission. A task argument is (space, id, budget or None). */
#include "core.h"

#include <meshsync/federated.h>

struct task_call {
    struct core_space *space;
    meshsync_task *task;
    meshsync_status status;
    meshsync_error error;
};

/* An "O&" converter, which is called again without an object if a later argument is wrong. */
static int task_open(PyObject *object, void *out)
{
    struct task_call *call = out;
    const char *id = NULL, *budget = NULL;
    if (object == NULL) {
        meshsync_task_close(call->task);
        return 0;
    }
    if (!PyArg_Parse(object, "(O!sz)", core.space, &call->space, &id, &budget) ||
        core_check(call->space->node) != 0) {
        return 0;
    }
    PyThreadState *state = core_release_gil(call->space->node);
    call->status = meshsync_task_open(call->space->handle, id, budget, &call->task, &call->error);
    core_acquire_gil(call->space->node, state);
    if (call->status != MESHSYNC_OK) {
        (void)core_raise(call->status, &call->error);
        return 0;
    }
    return Py_CLEANUP_SUPPORTED;
}

/* Reacquires the GIL and closes the task. Returns false after raising the call's error. */
static bool task_end(struct task_call *call, PyThreadState *state)
{
    meshsync_task_close(call->task);
    core_acquire_gil(call->space->node, state);
    return call->status == MESHSYNC_OK || core_raise(call->status, &call->error) != NULL;
}

/* task_create(space, json) -> id */
static PyObject *task_create(PyObject *module, PyObject *args)
{
    struct task_call call = {0};
    char id[MESHSYNC_TASK_ID_TEXT_BYTES];
    const char *json = NULL;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!s", core.space, &call.space, &json) ||
        core_check(call.space->node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(call.space->node);
    call.status = meshsync_task_create(call.space->handle, json, id, &call.error);
    return task_end(&call, state) ? PyUnicode_FromString(id) : NULL;
}

/* task_next(space, previous id or "") -> id or None */
static PyObject *task_next(PyObject *module, PyObject *args)
{
    struct task_call call = {0};
    char id[MESHSYNC_TASK_ID_TEXT_BYTES];
    const char *previous = NULL;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!s", core.space, &call.space, &previous) ||
        core_check(call.space->node) != 0) {
        return NULL;
    }
    (void)PyOS_snprintf(id, sizeof id, "%s", previous);
    call.status = meshsync_task_next(call.space->handle, id, &call.error);
    if (call.status == MESHSYNC_E_END) {
        Py_RETURN_NONE;
    }
    return call.status == MESHSYNC_OK ? PyUnicode_FromString(id)
                                      : core_raise(call.status, &call.error);
}

/* task_definition(task) -> JSON */
static PyObject *task_definition(PyObject *module, PyObject *task)
{
    struct task_call call = {0};
    (void)module;
    PyObject *text = task_open(task, &call) != 0
                         ? PyUnicode_FromString(meshsync_task_definition(call.task))
                         : NULL;
    meshsync_task_close(call.task);
    return text;
}

/* task_status(task) -> (round, phase, inputs, contributes, submitted, noise, summary) */
static PyObject *task_status(PyObject *module, PyObject *task)
{
    struct task_call call = {0};
    meshsync_task_progress now = {.size = sizeof now};
    (void)module;
    if (task_open(task, &call) == 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(call.space->node);
    call.status = meshsync_task_status(call.task, &now, &call.error);
    return task_end(&call, state)
               ? Py_BuildValue("IiIiids", now.round, now.phase, now.inputs, now.contributes,
                               now.submitted, now.noise, now.summary)
               : NULL;
}

/* task_aggregate(task) -> whether the task is finished */
static PyObject *task_aggregate(PyObject *module, PyObject *task)
{
    struct task_call call = {0};
    int32_t finished = 0;
    (void)module;
    if (task_open(task, &call) == 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(call.space->node);
    call.status = meshsync_task_aggregate(call.task, &finished, &call.error);
    return task_end(&call, state) ? PyBool_FromLong(finished) : NULL;
}

/* task_check_budget(task) -> None */
static PyObject *task_check_budget(PyObject *module, PyObject *task)
{
    struct task_call call = {0};
    (void)module;
    if (task_open(task, &call) == 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(call.space->node);
    call.status = meshsync_task_check_budget(call.task, &call.error);
    return task_end(&call, state) ? Py_NewRef(Py_None) : NULL;
}

/* Leaves a library error in call->status, and returns false for a Python exception. */
static bool task_add(struct task_call *call, PyObject *batches, uint64_t weight)
{
    PyObject *iterator = PyObject_GetIter(batches);
    PyObject *batch = NULL;
    call->status = meshsync_task_add(call->task, NULL, 0, weight, &call->error);
    while (call->status == MESHSYNC_OK && !PyErr_Occurred() &&
           (batch = PyIter_Next(iterator)) != NULL) {
        Py_buffer rows;
        const char *layout = NULL;
        if (PyArg_ParseTuple(batch, "zy*", &layout, &rows)) {
            PyThreadState *state = core_release_gil(call->space->node);
            call->status = meshsync_task_set_layout(call->task, layout, &call->error);
            if (call->status == MESHSYNC_OK) {
                call->status = meshsync_task_add(
                    call->task, rows.buf, (size_t)rows.len / sizeof(double), weight, &call->error);
            }
            core_acquire_gil(call->space->node, state);
            PyBuffer_Release(&rows);
        }
        Py_DECREF(batch);
    }
    Py_XDECREF(iterator);
    return !PyErr_Occurred() && core_check(call->space->node) == 0;
}

static PyObject *task_text(const char *text)
{
    return text != NULL ? PyUnicode_DecodeUTF8(text, (Py_ssize_t)strlen(text), "replace")
                        : Py_NewRef(Py_None);
}

/* task_submit(task, round, pairs of a layout and an aligned float64 buffer, weight)
 * -> (rows, clipped, warning) */
static PyObject *task_submit(PyObject *module, PyObject *args)
{
    struct task_call call = {0};
    meshsync_task_receipt receipt = {.size = sizeof receipt};
    PyObject *batches = NULL;
    unsigned round = 0;
    unsigned long long weight = 0;
    (void)module;
    if (!PyArg_ParseTuple(args, "O&IOK", task_open, &call, &round, &batches, &weight)) {
        return NULL;
    }
    if (!task_add(&call, batches, weight)) {
        meshsync_task_close(call.task);
        return NULL;
    }
    PyThreadState *state = core_release_gil(call.space->node);
    if (call.status == MESHSYNC_OK) {
        call.status = meshsync_task_submit(call.task, round, &receipt, &call.error);
    }
    core_acquire_gil(call.space->node, state);
    PyObject *result = call.status == MESHSYNC_OK
                           ? Py_BuildValue("KKN", (unsigned long long)receipt.rows,
                                           (unsigned long long)receipt.clipped,
                                           task_text(meshsync_task_warning(call.task)))
                           : core_raise(call.status, &call.error);
    meshsync_task_close(call.task);
    return result;
}

/* task_result(task, round, float64 buffer for the mean)
 * -> (count, inputs, included, reason, layout, warning) */
static PyObject *task_result(PyObject *module, PyObject *args)
{
    struct task_call call = {0};
    meshsync_task_outcome outcome = {.size = sizeof outcome};
    Py_buffer mean;
    unsigned round = 0;
    (void)module;
    if (!PyArg_ParseTuple(args, "O&Iw*", task_open, &call, &round, &mean)) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(call.space->node);
    call.status = meshsync_task_result(call.task, round, mean.buf,
                                       (size_t)mean.len / sizeof(double), &outcome, &call.error);
    core_acquire_gil(call.space->node, state);
    PyBuffer_Release(&mean);
    PyObject *result =
        call.status == MESHSYNC_OK || outcome.reason[0] != '\0'
            ? Py_BuildValue("dIisNN", outcome.count, outcome.inputs, outcome.included,
                            outcome.reason, task_text(meshsync_task_result_layout(call.task)),
                            task_text(meshsync_task_warning(call.task)))
            : core_raise(call.status, &call.error);
    meshsync_task_close(call.task);
    return result;
}

static PyObject *budget_tuple(const meshsync_budget *budget)
{
    return Py_BuildValue("sNdddd", budget->name, core_hex(budget->device, sizeof budget->device),
                         budget->epsilon, budget->delta, budget->spent, budget->remaining);
}

/* budget(node, name[, epsilon, delta[, spent]]) -> the members of Budget */
static PyObject *budget_use(PyObject *module, PyObject *args)
{
    struct core_node *node = NULL;
    const char *name = NULL;
    double epsilon = 0, delta = 0, spent = 0;
    meshsync_budget budget = {.size = sizeof budget};
    meshsync_error error = {0};
    const Py_ssize_t count = PyTuple_Size(args);
    (void)module;
    if (!PyArg_ParseTuple(args, "O!s|ddd", core.node, &node, &name, &epsilon, &delta, &spent) ||
        core_check(node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(node);
    meshsync_status status = count > 2 ? meshsync_budget_set(node->handle, name, epsilon, delta,
                                                             count > 4 ? &spent : NULL, &error)
                                       : MESHSYNC_OK;
    status =
        status == MESHSYNC_OK ? meshsync_budget_get(node->handle, name, &budget, &error) : status;
    core_acquire_gil(node, state);
    return status == MESHSYNC_OK ? budget_tuple(&budget) : core_raise(status, &error);
}

/* ledger(space) -> a list with a tuple for each entry, or a message if it is malformed */
static PyObject *budget_ledger(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    meshsync_budget budget = {.size = sizeof budget};
    meshsync_error error = {0};
    (void)module;
    PyObject *list =
        PyArg_ParseTuple(args, "O!", core.space, &space) && core_check(space->node) == 0
            ? PyList_New(0)
            : NULL;
    while (list != NULL) {
        const meshsync_status status = meshsync_budget_next(space->handle, &budget, &error);
        if (status == MESHSYNC_E_END) {
            break;
        }
        PyObject *item = status == MESHSYNC_OK ? budget_tuple(&budget)
                         : status == MESHSYNC_E_PROTOCOL
                             ? core_text(meshsync_bytes_of(error.message))
                             : core_raise(status, &error);
        if (item == NULL || PyList_Append(list, item) != 0) {
            Py_CLEAR(list);
        }
        Py_XDECREF(item);
    }
    return list;
}

static PyMethodDef federated_methods[] = {
    {"task_create", task_create, METH_VARARGS, NULL},
    {"task_next", task_next, METH_VARARGS, NULL},
    {"task_definition", task_definition, METH_O, NULL},
    {"task_status", task_status, METH_O, NULL},
    {"task_aggregate", task_aggregate, METH_O, NULL},
    {"task_check_budget", task_check_budget, METH_O, NULL},
    {"task_submit", task_submit, METH_VARARGS, NULL},
    {"task_result", task_result, METH_VARARGS, NULL},
    {"budget", budget_use, METH_VARARGS, NULL},
    {"ledger", budget_ledger, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

int core_add_federated(PyObject *module)
{
    return core_add_functions(module, federated_methods);
}

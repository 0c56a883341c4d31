/* SPDX-License-Identifier: Apache-2.0 */
/* Wraps the library functions that create, merge, list and delete branches. */
#include "signals.h"

#include <meshsync/branch.h>

struct branch_call {
    PyThreadState *state;
    struct core_table *table; /* Converts the keys of conflicts. */
    PyObject *conflicts, *cells;
};

/* branch(space, source, name, version, mass). A source of None deletes the branch. */
static PyObject *branch_write(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    const char *source = NULL, *name = NULL;
    meshsync_branch_options options = {.size = sizeof options, .interrupt = core_signal_poll};
    meshsync_error error = {.status = 0};
    int mass = 0;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!zsz|p", core.space, &space, &source, &name, &options.version,
                          &mass) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status =
        source != NULL ? meshsync_branch_create(space->handle, source, name, &options, &error)
        : mass         ? meshsync_branch_delete_anyway(space->handle, name, &error)
                       : meshsync_branch_delete(space->handle, name, &error);
    core_acquire_gil(space->node, state);
    if (status != MESHSYNC_OK) {
        return PyErr_Occurred() ? NULL : core_raise(status, &error);
    }
    return Py_BuildValue("");
}

static int32_t branch_collect(void *user, const meshsync_path *path)
{
    struct branch_call *call = user;
    PyEval_RestoreThread(call->state);
    PyObject *key = core_path_unpack(call->table, path);
    const int failed = key == NULL || PyList_Append(call->conflicts, key) != 0;
    Py_XDECREF(key);
    call->state = PyEval_SaveThread();
    return failed;
}

static int32_t branch_collect_cell(void *user, const meshsync_path *path)
{
    struct branch_call *call = user;
    PyEval_RestoreThread(call->state);
    PyObject *key = core_path_unpack(call->table, &(meshsync_path){path->parts, 1});
    PyObject *cell = key != NULL ? Py_BuildValue("NN", key, core_text(path->parts[1])) : NULL;
    const int failed = cell == NULL || PyList_Append(call->cells, cell) != 0;
    Py_XDECREF(cell);
    call->state = PyEval_SaveThread();
    return failed;
}

/* branch_merge(table, prefer, dry_run, mass, why, conflicts, siblings) -> (changes, skipped,
 * version, cells). Conflicts are appended to the list, and raise no exception. With `siblings`,
 * this merges the table's own concurrent rows. */
static PyObject *branch_merge(PyObject *module, PyObject *args)
{
    struct branch_call call = {.state = NULL};
    int mass = 0, siblings = 0;
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_branch_merge_options options = {.size = sizeof options,
                                             .conflict = branch_collect,
                                             .interrupt = core_signal_poll,
                                             .user = &call,
                                             .cell = branch_collect_cell};
    meshsync_branch_report report = {.size = sizeof report};
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!ippzO!|p", core.table, &call.table, &options.prefer,
                          &options.dry_run, &mass, &options.why, &PyList_Type, &call.conflicts,
                          &siblings) ||
        core_check(call.table->space->node) != 0 || (call.cells = PyList_New(0)) == NULL) {
        return NULL;
    }
    struct core_space *space = call.table->space;
    core_snapshot_release_latest(space);
    options.mass = (uint64_t)mass;
    call.state = core_release_gil(space->node);
    const meshsync_status status = (siblings ? meshsync_conflicts_merge : meshsync_branch_merge)(
        space->handle, call.table->name, &options, &report, &error);
    core_acquire_gil(space->node, call.state);
    if (status != MESHSYNC_OK && (status != MESHSYNC_E_CONFLICT || report.conflicts == 0)) {
        Py_DECREF(call.cells);
        return PyErr_Occurred() ? NULL : core_raise(status, &error);
    }
    meshsync_token_format(&report.version, version);
    return Py_BuildValue("KKsN", (unsigned long long)report.changes,
                         (unsigned long long)report.skipped, version, call.cells);
}

/* branches(space, related) -> [(name, source, complete), ...] */
static PyObject *branch_list(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    const char *related = NULL;
    meshsync_branch branch = {.size = sizeof branch};
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!z", core.space, &space, &related) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    PyObject *all = PyList_New(0);
    while (all != NULL) {
        const meshsync_status status =
            meshsync_branch_next(space->handle, related, &branch, &error);
        if (status == MESHSYNC_E_END) {
            break;
        }
        PyObject *one = status != MESHSYNC_OK ? core_raise(status, &error)
                                              : Py_BuildValue("ssN", branch.name, branch.source,
                                                              PyBool_FromLong(branch.complete));
        if (one == NULL || PyList_Append(all, one) != 0) {
            Py_CLEAR(all);
        }
        Py_XDECREF(one);
    }
    return all;
}

static PyMethodDef branch_methods[] = {
    {"branch", branch_write, METH_VARARGS, NULL},
    {"branch_merge", branch_merge, METH_VARARGS, NULL},
    {"branches", branch_list, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

int core_add_branch(PyObject *module)
{
    return core_add_functions(module, branch_methods);
}

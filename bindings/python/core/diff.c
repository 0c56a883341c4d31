/* SPDX-License-Identifier: Apache-2.0 */
/* Wraps the library's iterator over the differences between two data versions. */
#include "core.h"

#define DIFF_NAME "meshsync.diff"

static void diff_free(PyObject *capsule)
{
    /* Safe after the node has been closed: the call then does nothing. */
    meshsync_diff_close(PyCapsule_GetPointer(capsule, DIFF_NAME));
}

/* diff(space, before, after, table, prefix) -> capsule */
static PyObject *diff_open(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    const char *before = NULL, *after = NULL;
    PyObject *prefix = NULL, *kept = NULL;
    meshsync_diff_options options = {.size = sizeof options, .rules = MESHSYNC_RULES_UNMERGED};
    meshsync_diff *diff = NULL;
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!zzzO", core.space, &space, &before, &after, &options.collection,
                          &prefix) ||
        core_check(space->node) != 0 || core_bytes_from(prefix, &options.prefix, &kept) != 0) {
        return NULL;
    }
    const meshsync_status status =
        meshsync_diff_open(space->handle, before, after, &options, &diff, &error);
    Py_XDECREF(kept);
    return status != MESHSYNC_OK ? core_raise(status, &error)
                                 : PyCapsule_New(diff, DIFF_NAME, diff_free);
}

static PyObject *diff_side(PyObject *tables, const meshsync_difference *found, bool after)
{
    const meshsync_sibling written = {.value = after ? found->after : found->before};
    PyObject *table = PyObject_CallFunction(tables, "si", found->collection, (int)after);
    PyObject *side = table == NULL ? NULL
                                   : core_change(table, found->key, &written,
                                                 written.value.type != MESHSYNC_VALUE_NIL);
    Py_XDECREF(table);
    return side;
}

/* diff_next(space, capsule, tables): returns (type, table, (key, before), (key, after)), or None at
 * the end. tables(name, after) returns the _core.Table that converts one side. */
static PyObject *diff_next(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    PyObject *capsule = NULL, *tables = NULL;
    meshsync_difference found = {.size = sizeof found};
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!OO", core.space, &space, &capsule, &tables) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    meshsync_diff *diff = PyCapsule_GetPointer(capsule, DIFF_NAME);
    if (diff == NULL) {
        return NULL;
    }
    const meshsync_status status = meshsync_diff_next(diff, &found, &error);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_END ? Py_BuildValue("") : core_raise(status, &error);
    }
    space->node->active += 1; /* The conversion lets other threads run. */
    PyObject *before = diff_side(tables, &found, false);
    PyObject *step = before == NULL ? NULL
                                    : Py_BuildValue("isNN", (int)found.type, found.collection,
                                                    before, diff_side(tables, &found, true));
    space->node->active -= 1;
    return step;
}

static PyMethodDef diff_methods[] = {
    {"diff", diff_open, METH_VARARGS, NULL},
    {"diff_next", diff_next, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

int core_add_diff(PyObject *module)
{
    return core_add_functions(module, diff_methods);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Wraps meshsync_undo(), which reverts selected changes. */
#include "core.h"

/* Briefly takes the GIL to check for Ctrl-C. `user` points to the saved thread state. */
static int32_t undo_check_signals(void *user, uint32_t permille)
{
    PyThreadState **state = user;
    (void)permille;
    PyEval_RestoreThread(*state);
    const int interrupted = PyErr_CheckSignals();
    *state = PyEval_SaveThread();
    return interrupted;
}

/* undo(space, (commit, to, device, since, until, table, prefix, why, dry_run), mass, load)
 * -> ((changes, changed, restored, left, lost, added, commits, version), files_missing, warning) */
static PyObject *undo_run(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    const char *device = NULL;
    PyObject *prefix = NULL, *kept = NULL;
    int dry_run = 0, mass = 0;
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_undo_selection selection = {.size = sizeof selection};
    meshsync_undo_report report = {.size = sizeof report};
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!(zzzzzzOzp)|pz", core.space, &space, &selection.commit,
                          &selection.to, &device, &selection.since, &selection.until,
                          &selection.collection, &prefix, &selection.why, &dry_run, &mass,
                          &selection.load) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    if (device != NULL) {
        const meshsync_status parsed = meshsync_hex_parse(device, id, sizeof id, &error);
        if (parsed != MESHSYNC_OK) {
            return core_raise(parsed, &error);
        }
        selection.device = id;
    }
    if (core_bytes_from(prefix, &selection.prefix, &kept) != 0) {
        return NULL;
    }
    selection.dry_run = dry_run;
    selection.mass = (uint64_t)mass;
    PyThreadState *state = core_release_gil(space->node);
    selection.progress = undo_check_signals;
    selection.user = &state;
    const meshsync_status status = meshsync_undo(space->handle, &selection, &report, &error);
    core_acquire_gil(space->node, state);
    Py_XDECREF(kept);
    if (PyErr_Occurred()) {
        return NULL;
    }
    meshsync_token_format(&report.version, version);
    return status != MESHSYNC_OK
               ? core_raise(status, &error)
               : Py_BuildValue("(KKKKKKKs)Ks", (unsigned long long)report.changes,
                               (unsigned long long)report.changed,
                               (unsigned long long)report.restored, (unsigned long long)report.left,
                               (unsigned long long)report.lost, (unsigned long long)report.added,
                               (unsigned long long)report.commits, version,
                               (unsigned long long)report.files_missing, report.warning);
}

static PyMethodDef undo_methods[] = {
    {"undo", undo_run, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

int core_add_undo(PyObject *module)
{
    return core_add_functions(module, undo_methods);
}

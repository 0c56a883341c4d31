/* SPDX-License-Identifier: Apache-2.0 */
/* Wraps meshsync_space_compact(), which discards obsolete history. */
#include "core.h"

/* compact(space, keep_ms, dry_run, force)
 * -> (changes, bytes, looked_at, readable_ms, held_by, held_ms, device, name, permanent_bytes) */
static PyObject *compact_run(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    unsigned long long keep_ms = 0;
    int dry_run = 0, force = 0, drops = 0;
    meshsync_compact_options options = {.size = sizeof options};
    meshsync_compact_report report = {.size = sizeof report};
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!Kppp", core.space, &space, &keep_ms, &dry_run, &force, &drops) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    options.keep_ms = keep_ms;
    options.dry_run = dry_run;
    options.flags =
        (force ? MESHSYNC_COMPACT_FORCE : 0U) | (drops ? MESHSYNC_COMPACT_DROP_PREVIOUS : 0U);
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status = meshsync_space_compact(space->handle, &options, &report, &error);
    core_acquire_gil(space->node, state);
    return status != MESHSYNC_OK
               ? core_raise(status, &error)
               : Py_BuildValue("KKKKiKNsK", (unsigned long long)report.changes,
                               (unsigned long long)report.bytes,
                               (unsigned long long)report.looked_at,
                               (unsigned long long)report.readable_ms, (int)report.held_by,
                               (unsigned long long)report.held_ms,
                               core_hex(report.device, sizeof report.device), report.name,
                               (unsigned long long)report.permanent_bytes);
}

static PyMethodDef compact_methods[] = {
    {"compact", compact_run, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

int core_add_compact(PyObject *module)
{
    return core_add_functions(module, compact_methods);
}

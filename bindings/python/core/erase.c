/* SPDX-License-Identifier: Apache-2.0 */
/* Wraps meshsync_erase(), which destroys all past values of keys. */
#include "core.h"

#include <meshsync/dependents.h>

struct erase_search {
    PyObject *found;
    PyThreadState *state;
};

static int32_t erase_collect(void *user, const meshsync_dependent *one)
{
    struct erase_search *search = user;
    PyEval_RestoreThread(search->state);
    PyObject *item = Py_BuildValue("sssNN", one->kind, one->space, one->collection,
                                   PyUnicode_DecodeFSDefault(one->reason),
                                   PyUnicode_DecodeFSDefault(one->command));
    const int failed = item == NULL || PyList_Append(search->found, item) != 0;
    Py_XDECREF(item);
    search->state = PyEval_SaveThread();
    return failed;
}

static meshsync_dependents_options erase_options(struct erase_search *search, const char *folder)
{
    return (meshsync_dependents_options){.size = sizeof(meshsync_dependents_options),
                                         .folder = folder,
                                         .found = erase_collect,
                                         .interrupt = core_signal_poll,
                                         .user = search};
}

static PyObject *erase_paths(struct core_space *space, const meshsync_erasure *erasure,
                             const meshsync_dependents_options *options)
{
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX] = "";
    struct erase_search *search = options->user;
    meshsync_erase_report report = {.size = sizeof report};
    meshsync_error error = {.status = 0};
    search->state = core_release_gil(space->node);
    const meshsync_status status = meshsync_erase_with_copies(
        space->handle, erasure->collection != NULL ? erasure : NULL, options, &report, &error);
    core_acquire_gil(space->node, search->state);
    if (PyErr_Occurred() != NULL) {
        return NULL;
    }
    if (report.version.len > 0) {
        meshsync_token_format(&report.version, version);
    }
    if (status != MESHSYNC_OK && meshsync_error_reason(&error) != MESHSYNC_REASON_ERASURE_PENDING) {
        return core_raise(status, &error);
    }
    PyObject *result =
        Py_BuildValue("KsiNs", (unsigned long long)report.values, version, (int)report.held_by,
                      core_hex(report.device, sizeof report.device), report.name);
    if (status == MESHSYNC_OK || result == NULL) {
        return result;
    }
    PyObject *type = NULL, *pending = NULL, *traceback = NULL;
    (void)core_raise(status, &error);
    PyErr_Fetch(&type, &pending, &traceback);
    PyErr_NormalizeException(&type, &pending, &traceback);
    if (PyObject_SetAttrString(pending, "erased", result) != 0) {
        PyErr_Clear();
    }
    PyErr_Restore(type, pending, traceback);
    Py_DECREF(result);
    return NULL;
}

static PyObject *erase_with_keys(struct core_space *space, meshsync_erasure erasure, PyObject *keys,
                                 const meshsync_dependents_options *options)
{
    const size_t count = (size_t)PyTuple_Size(keys);
    struct core_path *kept = (struct core_path *)PyMem_Calloc(count + 1, sizeof *kept);
    meshsync_path *paths = (meshsync_path *)PyMem_Calloc(count + 1, sizeof *paths);
    PyObject *result = kept == NULL || paths == NULL ? PyErr_NoMemory() : NULL;
    size_t *done = &erasure.paths_count;
    if (kept != NULL && paths != NULL) {
        for (; *done < count &&
               core_path_from(PyTuple_GetItem(keys, (Py_ssize_t)*done), &kept[*done]) == 0;
             *done += 1) {
            paths[*done] = kept[*done].path;
        }
        erasure.paths = paths;
        result = *done == count ? erase_paths(space, &erasure, options) : NULL;
        for (size_t i = 0; i < *done; i++) {
            core_path_release(&kept[i]);
        }
    }
    PyMem_Free(paths);
    PyMem_Free(kept);
    return result;
}

/* erase(space, table or None, tuple of keys, why, flags, dismiss, folder, list for the copies)
 * -> (values, version, held_by, device, name), which ErasurePending has as `erased` */
static PyObject *erase_run(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    struct erase_search search = {.found = NULL};
    PyObject *keys = NULL;
    meshsync_erasure erasure = {.size = sizeof erasure};
    const char *folder = NULL;
    unsigned flags = 0;
    int dismiss = 0;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!zO!zIpyO!", core.space, &space, &erasure.collection,
                          &PyTuple_Type, &keys, &erasure.why, &flags, &dismiss, &folder,
                          &PyList_Type, &search.found) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    meshsync_dependents_options options = erase_options(&search, folder);
    options.dismiss = dismiss != 0;
    erasure.flags = flags;
    return erase_with_keys(space, erasure, keys, &options);
}

/* dependents(space, table, folder, list for the results) */
static PyObject *erase_dependents(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    struct erase_search search = {.found = NULL};
    const char *table = NULL, *folder = NULL;
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!syO!", core.space, &space, &table, &folder, &PyList_Type,
                          &search.found) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    const meshsync_dependents_options options = erase_options(&search, folder);
    search.state = core_release_gil(space->node);
    const meshsync_status status =
        meshsync_collection_dependents(space->handle, table, &options, &error);
    core_acquire_gil(space->node, search.state);
    if (PyErr_Occurred() != NULL) {
        return NULL;
    }
    return status != MESHSYNC_OK ? core_raise(status, &error) : Py_BuildValue("");
}

/* key_version(space, table) -> version, or "" for the current one */
static PyObject *erase_key_version(PyObject *module, PyObject *args)
{
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    struct core_space *space = NULL;
    const char *table = NULL;
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!s", core.space, &space, &table) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status =
        meshsync_erasure_key_version(space->handle, table, version, &error);
    core_acquire_gil(space->node, state);
    return status != MESHSYNC_OK ? core_raise(status, &error) : PyUnicode_FromString(version);
}

static PyMethodDef erase_methods[] = {
    {"key_version", erase_key_version, METH_VARARGS, NULL},
    {"dependents", erase_dependents, METH_VARARGS, NULL},
    {"erase", erase_run, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

int core_add_erase(PyObject *module)
{
    return core_add_functions(module, erase_methods);
}

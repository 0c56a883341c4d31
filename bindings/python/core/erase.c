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
    PyObject *item = Py_BuildValue("ssssN", one->kind, one->space, one->collection, one->reason,
                                   PyUnicode_DecodeFSDefault(one->command));
    const int failed = item == NULL || PyList_Append(search->found, item) != 0;
    Py_XDECREF(item);
    search->state = PyEval_SaveThread();
    return failed;
}

/* Appends the copies of the paths to `found`, or without paths the collection's dependents. */
static PyObject *erase_find(struct core_space *space, const meshsync_erasure *erasure,
                            const char *folder, PyObject *found)
{
    struct erase_search search = {.found = found};
    const meshsync_dependents_options options = {.size = sizeof options,
                                                 .folder = folder,
                                                 .found = erase_collect,
                                                 .interrupt = core_signal_poll,
                                                 .user = &search};
    meshsync_error error = {.status = 0};
    search.state = core_release_gil(space->node);
    const meshsync_status status =
        erasure->paths_count > 0 || erasure->collection == NULL
            ? meshsync_erasure_copies(space->handle, erasure, &options, &error)
            : meshsync_collection_dependents(space->handle, erasure->collection, &options, &error);
    core_acquire_gil(space->node, search.state);
    if (PyErr_Occurred() != NULL) {
        return NULL;
    }
    return status != MESHSYNC_OK ? core_raise(status, &error) : Py_BuildValue("");
}

static PyObject *erase_paths(struct core_space *space, const meshsync_erasure *erasure)
{
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX] = "";
    meshsync_erase_report report = {.size = sizeof report};
    meshsync_error error = {.status = 0};
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status = meshsync_erase(
        space->handle, erasure->collection != NULL ? erasure : NULL, &report, &error);
    core_acquire_gil(space->node, state);
    if (report.version.len > 0) {
        meshsync_token_format(&report.version, version);
    }
    return status != MESHSYNC_OK
               ? core_raise(status, &error)
               : Py_BuildValue("KsiNs", (unsigned long long)report.values, version,
                               (int)report.held_by, core_hex(report.device, sizeof report.device),
                               report.name);
}

/* Converts the keys. Erases them, unless `found` asks for a search. */
static PyObject *erase_with_keys(struct core_space *space, meshsync_erasure erasure, PyObject *keys,
                                 const char *folder, PyObject *found)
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
        result = *done != count  ? NULL
                 : found != NULL ? erase_find(space, &erasure, folder, found)
                                 : erase_paths(space, &erasure);
        for (size_t i = 0; i < *done; i++) {
            core_path_release(&kept[i]);
        }
    }
    PyMem_Free(paths);
    PyMem_Free(kept);
    return result;
}

/* erase(space, table or None, tuple of keys, why) -> (values, version, held_by, device, name) */
static PyObject *erase_run(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    PyObject *keys = NULL;
    meshsync_erasure erasure = {.size = sizeof erasure};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!zO!z", core.space, &space, &erasure.collection, &PyTuple_Type,
                          &keys, &erasure.why) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    return erase_with_keys(space, erasure, keys, NULL, NULL);
}

/* dependents(space, table, tuple of keys, folder, list for the results) */
static PyObject *erase_dependents(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    PyObject *keys = NULL, *found = NULL;
    const char *folder = NULL;
    meshsync_erasure erasure = {.size = sizeof erasure};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!zO!yO!", core.space, &space, &erasure.collection, &PyTuple_Type,
                          &keys, &folder, &PyList_Type, &found) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    return erase_with_keys(space, erasure, keys, folder, found);
}

static PyMethodDef erase_methods[] = {
    {"dependents", erase_dependents, METH_VARARGS, NULL},
    {"erase", erase_run, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

int core_add_erase(PyObject *module)
{
    return core_add_functions(module, erase_methods);
}

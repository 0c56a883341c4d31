/* SPDX-License-Identifier: Apache-2.0 */
/* Wraps the library functions that work on the history of a space: tags, diff, undo, compaction and
 * erasure. */
#include "core.h"

#define DIFF_NAME "meshsync.diff"

/* ---- Tags ---- */

enum tag_write { TAG_CREATE, TAG_ALIAS, TAG_DELETE };

/* tag(space, what, name, of, note) -> version. `of` is a version, or the target of an alias. */
static PyObject *versions_tag(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    int what = 0;
    const char *name = NULL, *of = NULL, *note = NULL;
    char text[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_token token = {.len = 0};
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!iszz", core.space, &space, &what, &name, &of, &note) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status =
        what == TAG_CREATE  ? meshsync_tag_create(space->handle, name, of, note, &token, &error)
        : what == TAG_ALIAS ? meshsync_tag_alias(space->handle, name, of, &token, &error)
                            : meshsync_tag_delete(space->handle, name, &token, &error);
    core_acquire_gil(space->node, state);
    meshsync_token_format(&token, text);
    return status != MESHSYNC_OK ? core_raise(status, &error) : PyUnicode_FromString(text);
}

/* tags(space) -> [(name, of, note, hlc, device, device name, version, digest, clash), ...] */
static PyObject *versions_tags(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    meshsync_tag tag = {.size = sizeof tag};
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!", core.space, &space) || core_check(space->node) != 0) {
        return NULL;
    }
    PyObject *all = PyList_New(0);
    while (all != NULL) {
        char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
        const meshsync_status status = meshsync_tag_next(space->handle, tag.name, &tag, &error);
        if (status == MESHSYNC_E_END) {
            break;
        }
        meshsync_token_format(&tag.version, version);
        PyObject *one =
            status != MESHSYNC_OK
                ? core_raise(status, &error)
                : Py_BuildValue(
                      "sssKNssNN", tag.name, tag.of, tag.note, (unsigned long long)tag.hlc,
                      core_hex(tag.device, sizeof tag.device), tag.device_name, version,
                      core_hex(tag.digest, sizeof tag.digest), PyBool_FromLong(tag.clash));
        if (one == NULL || PyList_Append(all, one) != 0) {
            Py_CLEAR(all);
        }
        Py_XDECREF(one);
    }
    return all;
}

/* tag_check(space, name) -> digest */
static PyObject *versions_check(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    const char *name = NULL;
    meshsync_tag_report report = {.size = sizeof report};
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!s", core.space, &space, &name) || core_check(space->node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status = meshsync_tag_check(space->handle, name, &report, &error);
    core_acquire_gil(space->node, state);
    return status != MESHSYNC_OK ? core_raise(status, &error)
                                 : core_hex(report.digest, sizeof report.digest);
}

/* ---- Diff ---- */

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
    meshsync_diff_options options = {.size = sizeof options};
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

/* diff_next(space, capsule): returns (type, table, key, before, after), or None at the end. Holds
 * the GIL throughout, so that no other thread can close the node. */
static PyObject *diff_next(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    PyObject *capsule = NULL;
    meshsync_difference found = {.size = sizeof found};
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!O", core.space, &space, &capsule) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    meshsync_diff *diff = PyCapsule_GetPointer(capsule, DIFF_NAME);
    if (diff == NULL) {
        return NULL;
    }
    const meshsync_status status = meshsync_diff_next(diff, &found, &error);
    if (status == MESHSYNC_E_END) {
        Py_RETURN_NONE;
    }
    return status != MESHSYNC_OK
               ? core_raise(status, &error)
               : Py_BuildValue("isNNN", (int)found.type, found.collection, core_key(found.key, 0),
                               core_value_to(&found.before), core_value_to(&found.after));
}

/* ---- Undo, compaction and erasure ---- */

/* undo(space, (commit, to, device, since, until, table, prefix, why, dry_run), mass)
 * -> (changes, changed, restored, left, lost, added, commits, version) */
static PyObject *versions_undo(PyObject *module, PyObject *args)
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
    if (!PyArg_ParseTuple(args, "O!(zzzzzzOzp)|p", core.space, &space, &selection.commit,
                          &selection.to, &device, &selection.since, &selection.until,
                          &selection.collection, &prefix, &selection.why, &dry_run, &mass) ||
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
    const meshsync_status status = meshsync_undo(space->handle, &selection, &report, &error);
    core_acquire_gil(space->node, state);
    Py_XDECREF(kept);
    meshsync_token_format(&report.version, version);
    return status != MESHSYNC_OK
               ? core_raise(status, &error)
               : Py_BuildValue("KKKKKKKs", (unsigned long long)report.changes,
                               (unsigned long long)report.changed,
                               (unsigned long long)report.restored, (unsigned long long)report.left,
                               (unsigned long long)report.lost, (unsigned long long)report.added,
                               (unsigned long long)report.commits, version);
}

/* compact(space, keep_ms, dry_run)
 * -> (changes, bytes, looked_at, readable_ms, held_by, held_ms, device, name) */
static PyObject *versions_compact(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    unsigned long long keep_ms = 0;
    int dry_run = 0;
    meshsync_compact_options options = {.size = sizeof options};
    meshsync_compact_report report = {.size = sizeof report};
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!Kp", core.space, &space, &keep_ms, &dry_run) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    options.keep_ms = keep_ms;
    options.dry_run = dry_run;
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status = meshsync_space_compact(space->handle, &options, &report, &error);
    core_acquire_gil(space->node, state);
    return status != MESHSYNC_OK
               ? core_raise(status, &error)
               : Py_BuildValue("KKKKiKNs", (unsigned long long)report.changes,
                               (unsigned long long)report.bytes,
                               (unsigned long long)report.looked_at,
                               (unsigned long long)report.readable_ms, (int)report.held_by,
                               (unsigned long long)report.held_ms,
                               core_hex(report.device, sizeof report.device), report.name);
}

static PyObject *versions_erase_paths(struct core_space *space, const meshsync_erasure *erasure)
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

/* erase(space, table or None, tuple of keys, why) -> (values, version, held_by, device, name) */
static PyObject *versions_erase(PyObject *module, PyObject *args)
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
        result = *done == count ? versions_erase_paths(space, &erasure) : NULL;
        for (size_t i = 0; i < *done; i++) {
            core_path_release(&kept[i]);
        }
    }
    PyMem_Free(paths);
    PyMem_Free(kept);
    return result;
}

static PyMethodDef versions_methods[] = {
    {"erase", versions_erase, METH_VARARGS, NULL},
    {"compact", versions_compact, METH_VARARGS, NULL},
    {"undo", versions_undo, METH_VARARGS, NULL},
    {"tag", versions_tag, METH_VARARGS, NULL},
    {"tags", versions_tags, METH_VARARGS, NULL},
    {"tag_check", versions_check, METH_VARARGS, NULL},
    {"diff", diff_open, METH_VARARGS, NULL},
    {"diff_next", diff_next, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

int core_add_versions(PyObject *module)
{
    return core_add_functions(module, versions_methods);
}

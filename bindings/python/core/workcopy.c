/* SPDX-License-Identifier: Apache-2.0 */
/* Wraps workcopy.h, workcopy_read.h and write_key.h. Texts cross as bytes, because paths need not
 * be UTF-8. */
#include "core.h"

#include <meshsync/workcopy_read.h>
#include <meshsync/write_key.h>
#include <string.h>

#include "signals.h"

#define WORKCOPY_NAME "meshsync.workcopy"

/* A capsule owns it, and its context is the tuple from which the options borrow. */
struct workcopy {
    const char *command, *path, *first, *second;
    unsigned long long keep;
    struct core_node *node; /* NULL if the library opens the node. */
    PyObject *progress;
    meshsync_options node_options;
    meshsync_workcopy_options options;
    const char **addresses, **patterns;
    meshsync_workcopy_reader *reader;
};

/* An exception stays set until the call returns, as one from the supplier of the secret does. */
static int32_t workcopy_progress(void *user, const meshsync_workcopy_progress *progress)
{
    const struct workcopy *call = user;
    const PyGILState_STATE state = PyGILState_Ensure();
    if (call->progress != Py_None && PyErr_Occurred() == NULL) {
        Py_XDECREF(PyObject_CallFunction(
            call->progress, "yiKKKK", progress->path, (int)progress->phase,
            (unsigned long long)progress->done_bytes, (unsigned long long)progress->total_bytes,
            (unsigned long long)progress->done_files, (unsigned long long)progress->total_files));
    }
    const bool cancel = PyErr_Occurred() != NULL || (call->node != NULL && call->node->closed);
    PyGILState_Release(state);
    return cancel;
}

typedef PyObject *(*workcopy_item_fn)(const void *items, size_t index);

static PyObject *workcopy_tuple(const void *items, size_t count, workcopy_item_fn convert)
{
    PyObject *all = PyErr_Occurred() ? NULL : PyTuple_New((Py_ssize_t)count);
    for (size_t i = 0; all != NULL && i < count; i++) {
        PyObject *item = convert(items, i);
        if (item == NULL || PyTuple_SetItem(all, (Py_ssize_t)i, item) != 0) {
            Py_CLEAR(all);
        }
    }
    return all;
}

static PyObject *workcopy_text(const void *items, size_t index)
{
    return PyBytes_FromString(((const char *const *)items)[index]);
}

static PyObject *workcopy_file(const void *items, size_t index)
{
    const meshsync_workcopy_file *file = (const meshsync_workcopy_file *)items + index;
    return Py_BuildValue("(yiKK)", file->path, (int)file->change,
                         (unsigned long long)file->bytes_before, (unsigned long long)file->bytes);
}

static PyObject *workcopy_version(const void *items, size_t index)
{
    const meshsync_workcopy_version *one = ((const meshsync_workcopy_version *const *)items)[index];
    return Py_BuildValue("((yyy)NNKKKK)", one->id, one->message, one->author,
                         workcopy_tuple(one->tags, one->tags_count, workcopy_text),
                         workcopy_tuple(one->parents, one->parents_count, workcopy_text),
                         (unsigned long long)one->time_ms, (unsigned long long)one->files,
                         (unsigned long long)one->bytes, (unsigned long long)one->marks);
}

static PyObject *workcopy_error(meshsync_status status, const meshsync_error *error)
{
    return status == MESHSYNC_OK
               ? Py_NewRef(Py_None)
               : Py_BuildValue(
                     "(isiyi)", (int)status, meshsync_status_name(status), (int)error->system_errno,
                     error->message[0] != '\0' ? error->message : meshsync_strerror(status),
                     (int)meshsync_error_reason(error));
}

static PyObject *workcopy_reports(const meshsync_workcopy_report *one)
{
    PyObject *all = PyList_New(0);
    for (; all != NULL && one != NULL; one = one->next) {
        PyObject *item = Py_BuildValue(
            "(yy(yyyyy)NNN(KKKKKK)iiNNy)", one->path, one->directory, one->space, one->version,
            one->pinned, one->latest, one->collection,
            workcopy_tuple(one->versions, one->versions_count, workcopy_version),
            workcopy_tuple(one->files, one->files_count, workcopy_file),
            workcopy_tuple(one->notes, one->notes_count, workcopy_text),
            (unsigned long long)one->added, (unsigned long long)one->modified,
            (unsigned long long)one->removed, (unsigned long long)one->bytes,
            (unsigned long long)one->heads, (unsigned long long)one->copies, (int)one->created,
            (int)one->interrupted, workcopy_error(one->error.status, &one->error),
            workcopy_tuple(one->renames, one->renames != NULL ? one->files_count : 0,
                           workcopy_text),
            one->patch != NULL ? one->patch : "");
        if (item == NULL || PyList_Append(all, item) != 0) {
            Py_CLEAR(all);
        }
        Py_XDECREF(item);
    }
    return all;
}

static meshsync_status workcopy_dispatch(struct workcopy *call, meshsync_workcopy_report **report,
                                         meshsync_error *error)
{
    const meshsync_workcopy_options *options = &call->options;
    if (strcmp(call->command, "push") == 0) {
        return meshsync_workcopy_push(call->path, options, report, error);
    }
    if (strcmp(call->command, "project") == 0) {
        return meshsync_workcopy_project_create(call->path, options, report, error);
    }
    if (strcmp(call->command, "pull") == 0) {
        return meshsync_workcopy_pull(call->path, options, report, error);
    }
    if (strcmp(call->command, "clone") == 0) {
        return meshsync_workcopy_clone(call->first, call->path, options, report, error);
    }
    if (strcmp(call->command, "diff") == 0) {
        return meshsync_workcopy_diff(call->path, call->first, call->second, options, report,
                                      error);
    }
    if (strcmp(call->command, "open") == 0) {
        return meshsync_workcopy_open_named(call->path, options, &call->reader, report, error);
    }
    if (strcmp(call->command, "prune") == 0) {
        return meshsync_workcopy_prune(call->path, call->keep, options, report, error);
    }
    return strcmp(call->command, "log") == 0
               ? meshsync_workcopy_log(call->path, options, report, error)
               : meshsync_workcopy_status(call->path, options, report, error);
}

static void workcopy_close_reader(struct workcopy *call)
{
    meshsync_workcopy_reader *reader = call->reader;
    call->reader = NULL;
    PyThreadState *state = PyEval_SaveThread();
    meshsync_workcopy_close(reader);
    PyEval_RestoreThread(state);
}

static PyObject *workcopy_run(struct workcopy *call, PyObject *capsule)
{
    meshsync_workcopy_report *report = NULL;
    meshsync_error error = {.status = 0};
    /* The lock makes close() fail in the progress function, where it would wait for this call. */
    struct core_lock lock = {0};
    if (call->node != NULL && core_lock_object(call->node, &lock) != 0) {
        return NULL;
    }
    PyThreadState *state = PyEval_SaveThread();
    const meshsync_status status = workcopy_dispatch(call, &report, &error);
    PyEval_RestoreThread(state);
    if (call->node != NULL) {
        core_unlock_object(call->node, &lock);
    }
    const bool raised =
        core_signal_raise() || PyErr_Occurred() != NULL ||
        (status != MESHSYNC_OK && call->node != NULL && core_check(call->node) != 0);
    PyObject *result = raised ? NULL
                              : Py_BuildValue("(NNO)", workcopy_error(status, &error),
                                              workcopy_reports(report), capsule);
    if (result == NULL) {
        workcopy_close_reader(call);
    }
    meshsync_workcopy_report_free(report);
    return result;
}

/* Converts bytes or None, for PyArg_ParseTuple(). */
static int workcopy_text_from(PyObject *object, void *out)
{
    return object == Py_None || PyBytes_AsStringAndSize(object, (char **)out, NULL) == 0;
}

/* Borrows the bytes in a tuple. The caller frees the array. */
static const char **workcopy_texts_from(PyObject *tuple, size_t *count)
{
    *count = (size_t)PyTuple_Size(tuple);
    const char **texts = PyMem_Calloc(*count + 1, sizeof *texts);
    if (texts == NULL) {
        PyErr_NoMemory();
        return NULL;
    }
    for (size_t i = 0; i < *count; i++) {
        if (!workcopy_text_from(PyTuple_GetItem(tuple, (Py_ssize_t)i), &texts[i])) {
            PyMem_Free(texts);
            return NULL;
        }
    }
    return texts;
}

/* A reader that is still open belongs to the parent of this process. */
static void workcopy_free(PyObject *capsule)
{
    struct workcopy *call = PyCapsule_GetPointer(capsule, WORKCOPY_NAME);
    Py_XDECREF((PyObject *)PyCapsule_GetContext(capsule));
    PyMem_Free(call->addresses);
    PyMem_Free(call->patterns);
    PyMem_Free(call);
}

static bool workcopy_parse(struct workcopy *call, PyObject *args)
{
    meshsync_workcopy_options *options = &call->options;
    int (*const text)(PyObject *, void *) = workcopy_text_from;
    PyObject *peers = NULL, *only = NULL, *node = NULL;
    unsigned long long flags = 0, timeout_ms = 0, grace_ms = 0;
    *options = (meshsync_workcopy_options){
        .size = sizeof *options, .progress = workcopy_progress, .user = call};
    if (!PyArg_ParseTuple(args, "s(O&O&O&O&O&O&O&O&O&O&)O!O!(KKKK)OO", &call->command, text,
                          &call->path, text, &call->first, text, &call->second, text,
                          &options->directory, text, &options->key, text, &options->at, text,
                          &options->tag, text, &options->message, text, &options->to, text,
                          &options->storage, &PyTuple_Type, &peers, &PyTuple_Type, &only,
                          &call->keep, &flags, &timeout_ms, &grace_ms, &node, &call->progress)) {
        return false;
    }
    if (PyObject_TypeCheck(node, core.node)) {
        call->node = (struct core_node *)node;
        options->node = call->node->handle;
    } else {
        core_node_defaults(&call->node_options, node);
        options->node_options = &call->node_options;
    }
    call->addresses = workcopy_texts_from(peers, &options->peers_count);
    call->patterns =
        call->addresses == NULL ? NULL : workcopy_texts_from(only, &options->only_count);
    options->peers = call->addresses;
    options->only = call->patterns;
    options->flags = flags;
    options->grace_ms = grace_ms;
    options->timeout_ms = timeout_ms;
    return call->patterns != NULL;
}

/* workcopy(command, (path, first, second, directory, key, at, tag, message, to, storage), peers,
 * only, (keep, flags, timeout_ms, grace_ms), node or supplier of a secret, progress)
 * -> (error, reports, reader). The command "open" opens the reader, which the caller must close. */
static PyObject *workcopy_call(PyObject *module, PyObject *args)
{
    struct workcopy *call = PyMem_Calloc(1, sizeof *call);
    PyObject *capsule =
        call != NULL ? PyCapsule_New(call, WORKCOPY_NAME, workcopy_free) : PyErr_NoMemory();
    (void)module;
    if (capsule == NULL) {
        PyMem_Free(call);
        return NULL;
    }
    (void)PyCapsule_SetContext(capsule, Py_NewRef(args));
    PyObject *result = workcopy_parse(call, args) ? workcopy_run(call, capsule) : NULL;
    Py_DECREF(capsule);
    return result;
}

/* ---- Readers. The caller serializes the calls. All but the last return (error, result). ---- */

static int workcopy_from(PyObject *capsule, void *out)
{
    return (*(struct workcopy **)out = PyCapsule_GetPointer(capsule, WORKCOPY_NAME)) != NULL;
}

/* Takes over `result`. */
static PyObject *workcopy_outcome(meshsync_status status, const meshsync_error *error,
                                  PyObject *result)
{
    PyObject *outcome = core_signal_raise() || PyErr_Occurred() != NULL
                            ? NULL
                            : Py_BuildValue("(NO)", workcopy_error(status, error),
                                            status == MESHSYNC_OK ? result : Py_None);
    Py_XDECREF(result);
    return outcome;
}

static PyObject *workcopy_entry(const meshsync_workcopy_entry *entry)
{
    return Py_BuildValue("(yiKy#)", entry->name, (int)entry->kind, (unsigned long long)entry->bytes,
                         (const char *)entry->id, (Py_ssize_t)sizeof entry->id);
}

/* workcopy_find(reader, name): the result is (name, kind, bytes, id). */
static PyObject *workcopy_find(PyObject *module, PyObject *args)
{
    struct workcopy *call = NULL;
    const char *name = NULL;
    meshsync_workcopy_entry entry;
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O&y", workcopy_from, &call, &name)) {
        return NULL;
    }
    PyThreadState *state = PyEval_SaveThread();
    const meshsync_status status = meshsync_workcopy_find(call->reader, name, &entry, &error);
    PyEval_RestoreThread(state);
    return workcopy_outcome(status, &error, status == MESHSYNC_OK ? workcopy_entry(&entry) : NULL);
}

static int32_t workcopy_append(void *all, const meshsync_workcopy_entry *entry)
{
    const PyGILState_STATE state = PyGILState_Ensure();
    PyObject *item = workcopy_entry(entry);
    const bool has_failed = item == NULL || PyList_Append(all, item) != 0;
    Py_XDECREF(item);
    PyGILState_Release(state);
    return has_failed;
}

/* workcopy_list(reader, name) */
static PyObject *workcopy_list(PyObject *module, PyObject *args)
{
    struct workcopy *call = NULL;
    const char *name = NULL;
    meshsync_error error = {.status = 0};
    (void)module;
    PyObject *all =
        PyArg_ParseTuple(args, "O&y", workcopy_from, &call, &name) ? PyList_New(0) : NULL;
    if (all == NULL) {
        return NULL;
    }
    PyThreadState *state = PyEval_SaveThread();
    const meshsync_status status =
        meshsync_workcopy_list(call->reader, name, 0, workcopy_append, all, &error);
    PyEval_RestoreThread(state);
    return workcopy_outcome(status, &error, all);
}

/* workcopy_read(reader, name, offset, length), for a range inside the file. */
static PyObject *workcopy_read(PyObject *module, PyObject *args)
{
    struct workcopy *call = NULL;
    const char *name = NULL;
    unsigned long long offset = 0;
    Py_ssize_t len = 0;
    meshsync_error error = {.status = 0};
    (void)module;
    PyObject *data = PyArg_ParseTuple(args, "O&yKn", workcopy_from, &call, &name, &offset, &len)
                         ? PyBytes_FromStringAndSize(NULL, len)
                         : NULL;
    if (data == NULL) {
        return NULL;
    }
    meshsync_workcopy_range range = {offset, PyBytes_AsString(data), (size_t)len, 0};
    PyThreadState *state = PyEval_SaveThread();
    const meshsync_status status = meshsync_workcopy_read(call->reader, name, &range, &error);
    PyEval_RestoreThread(state);
    if (status == MESHSYNC_OK && range.got != range.len) {
        PyErr_SetString(PyExc_ValueError, "the range ends after the file");
    }
    return workcopy_outcome(status, &error, data);
}

static PyObject *workcopy_close(PyObject *module, PyObject *capsule)
{
    struct workcopy *call = NULL;
    (void)module;
    if (!workcopy_from(capsule, &call)) {
        return NULL;
    }
    workcopy_close_reader(call);
    Py_RETURN_NONE;
}

/* path_has_version(space, collection, id) */
static PyObject *workcopy_has_version(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    const char *collection = NULL, *id = NULL;
    meshsync_workcopy_report *report = NULL;
    meshsync_error error = {.status = 0};
    bool has = false;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!ss", core.space, &space, &collection, &id) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status =
        meshsync_workcopy_collection_log(space->handle, collection, &report, &error);
    core_acquire_gil(space->node, state);
    for (size_t i = 0; status == MESHSYNC_OK && i < report->versions_count; i++) {
        has = has || strcmp(report->versions[i]->id, id) == 0;
    }
    meshsync_workcopy_report_free(report);
    return status == MESHSYNC_OK ? PyBool_FromLong(has) : core_raise(status, &error);
}

/* job_key(space, name, writes, revokes): returns the new key, or "". */
static PyObject *workcopy_job_key(PyObject *module, PyObject *args)
{
    char text[MESHSYNC_READ_KEY_BYTES_MAX] = "";
    struct core_space *space = NULL;
    const char *name = NULL;
    int writes = 0, revokes = 0;
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!spp", core.space, &space, &name, &writes, &revokes) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status =
        revokes  ? meshsync_read_key_revoke(space->handle, name, &error)
        : writes ? meshsync_write_key_create(space->handle, name, text, &error)
                 : meshsync_read_key_create(space->handle, name, text, &error);
    core_acquire_gil(space->node, state);
    return status == MESHSYNC_OK ? PyUnicode_FromString(text) : core_raise(status, &error);
}

int core_add_workcopy(PyObject *module)
{
    static PyMethodDef functions[] = {
        {"workcopy", workcopy_call, METH_VARARGS, NULL},
        {"path_has_version", workcopy_has_version, METH_VARARGS, NULL},
        {"workcopy_find", workcopy_find, METH_VARARGS, NULL},
        {"workcopy_list", workcopy_list, METH_VARARGS, NULL},
        {"workcopy_read", workcopy_read, METH_VARARGS, NULL},
        {"workcopy_close", workcopy_close, METH_O, NULL},
        {"job_key", workcopy_job_key, METH_VARARGS, NULL},
        {NULL, NULL, 0, NULL},
    };
    return core_add_functions(module, functions);
}

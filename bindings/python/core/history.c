/* SPDX-License-Identifier: Apache-2.0 */
/* Attaches commit metadata (why, job, run, inputs and notes) to a transaction, iterates over the
 * history of a key, and runs lineage queries. */
#include "core.h"

#include <string.h>

#include <meshsync/lineage.h>

#define HISTORY_NAME "meshsync.history"

/* ---- Commit metadata ---- */

/* Returns an array of the C strings in a tuple of str. The strings are borrowed from the tuple, and
 * the caller frees the array. */
static const char **texts_of(PyObject *items, Py_ssize_t *count)
{
    *count = PyTuple_Size(items);
    const char **texts = *count < 0 ? NULL : PyMem_Calloc((size_t)*count + 1, sizeof *texts);
    for (Py_ssize_t i = 0; texts != NULL && i < *count; i++) {
        texts[i] = PyUnicode_AsUTF8AndSize(PyTuple_GetItem(items, i), NULL);
        if (texts[i] == NULL) {
            PyMem_Free(texts);
            return NULL;
        }
    }
    if (texts == NULL && !PyErr_Occurred()) {
        (void)PyErr_NoMemory();
    }
    return texts;
}

static PyObject *explain_with(struct core_txn *txn, meshsync_lineage *lineage, PyObject *inputs,
                              PyObject *notes)
{
    Py_ssize_t inputs_count = 0;
    Py_ssize_t notes_count = 0; /* In the array of notes, names alternate with texts, which matches
                                   the layout of meshsync_note. */
    meshsync_error error = {.status = 0};
    meshsync_status status = MESHSYNC_OK;
    const char **input_texts = texts_of(inputs, &inputs_count);
    const char **note_texts = input_texts == NULL ? NULL : texts_of(notes, &notes_count);
    bool taken = note_texts != NULL && core_lock_object(txn->space->node, &txn->lock) == 0;
    if (taken) {
        lineage->inputs = input_texts;
        lineage->inputs_count = (size_t)inputs_count;
        lineage->notes = (const meshsync_note *)(const void *)note_texts;
        lineage->notes_count = (size_t)notes_count / 2;
        status = meshsync_txn_explain(txn->handle, lineage, &error);
        core_unlock_object(txn->space->node, &txn->lock);
    }
    PyMem_Free(input_texts);
    PyMem_Free(note_texts);
    if (!taken) {
        return NULL;
    }
    return status != MESHSYNC_OK ? core_raise(status, &error) : Py_BuildValue("");
}

/* explain(txn, why, job, run, inputs, notes): sets the commit's metadata. `inputs` and `notes` are
 * tuples of str. */
static PyObject *history_explain(PyObject *module, PyObject *args)
{
    struct core_txn *txn = NULL;
    PyObject *inputs = NULL;
    PyObject *notes = NULL;
    meshsync_lineage lineage = {.size = sizeof lineage};
    (void)module;
    return !PyArg_ParseTuple(args, "O!zzzO!O!", core.txn, &txn, &lineage.why, &lineage.job,
                             &lineage.run, &PyTuple_Type, &inputs, &PyTuple_Type, &notes)
               ? NULL
               : explain_with(txn, &lineage, inputs, notes);
}

/* ---- Key history ---- */

static void history_free(PyObject *capsule)
{
    /* Safe after the node has been closed: the call then does nothing. */
    meshsync_history_close(PyCapsule_GetPointer(capsule, HISTORY_NAME));
}

/* history(space, table, key) -> capsule */
static PyObject *history_open(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    const char *name = NULL;
    PyObject *key = NULL;
    struct core_path path;
    meshsync_history *history = NULL;
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!sO", core.space, &space, &name, &key) ||
        core_check(space->node) != 0 || core_path_from(key, &path) != 0) {
        return NULL;
    }
    const meshsync_status status =
        meshsync_history_open(space->handle, name, &path.path, &history, &error);
    core_path_release(&path);
    return status != MESHSYNC_OK ? core_raise(status, &error)
                                 : PyCapsule_New(history, HISTORY_NAME, history_free);
}

static PyObject *history_inputs(const meshsync_lineage *lineage)
{
    PyObject *inputs = PyList_New(0);
    for (size_t i = 0; inputs != NULL && i < lineage->inputs_count; i++) {
        PyObject *text = PyUnicode_FromString(lineage->inputs[i]);
        if (text == NULL || PyList_Append(inputs, text) != 0) {
            Py_CLEAR(inputs);
        }
        Py_XDECREF(text);
    }
    return inputs;
}

static PyObject *history_notes(const meshsync_lineage *lineage)
{
    PyObject *notes = PyDict_New();
    for (size_t i = 0; notes != NULL && i < lineage->notes_count; i++) {
        PyObject *text = PyUnicode_FromString(lineage->notes[i].text);
        if (text == NULL || PyDict_SetItemString(notes, lineage->notes[i].name, text) != 0) {
            Py_CLEAR(notes);
        }
        Py_XDECREF(text);
    }
    return notes;
}

static PyObject *history_ops(PyObject *table, const meshsync_history_change *change)
{
    meshsync_sibling written = {.hlc = change->hlc, .lsn = change->lsn};
    memcpy(written.actor, change->actor, sizeof written.actor);
    memcpy(written.device, change->device, sizeof written.device);
    PyObject *ops = PyList_New(0);
    for (size_t i = 0; ops != NULL && i < change->ops_count; i++) {
        const meshsync_history_op *op = &change->ops[i];
        written.value = op->value;
        PyObject *one =
            Py_BuildValue("iN", (int)op->type,
                          core_change(table, op->key, &written, op->type == MESHSYNC_EVENT_PUT));
        if (one == NULL || PyList_Append(ops, one) != 0) {
            Py_CLEAR(ops);
        }
        Py_XDECREF(one);
    }
    return ops;
}

/* history_next(table, capsule): returns the next change as a tuple, or None at the end. */
static PyObject *history_next(PyObject *module, PyObject *args)
{
    struct core_table *table = NULL;
    PyObject *capsule = NULL;
    meshsync_error error = {.status = 0};
    meshsync_history_change change = {.size = sizeof change};
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    (void)module;
    if (!PyArg_ParseTuple(args, "O!O", core.table, &table, &capsule) ||
        core_check(table->space->node) != 0) {
        return NULL;
    }
    meshsync_history *history = PyCapsule_GetPointer(capsule, HISTORY_NAME);
    if (history == NULL) {
        return NULL;
    }
    const meshsync_status status = meshsync_history_next(history, &change, &error);
    if (status == MESHSYNC_E_END) {
        Py_RETURN_NONE;
    }
    if (status != MESHSYNC_OK) {
        return core_raise(status, &error);
    }
    meshsync_token_format(&change.version, version);
    const meshsync_lineage *lineage = change.lineage;
    table->space->node->active += 1; /* The conversion lets other threads run. */
    PyObject *found =
        Py_BuildValue("sKNszzzNNN", version, (unsigned long long)change.hlc,
                      core_hex(change.device, sizeof change.device), change.device_name,
                      lineage->why, lineage->job, lineage->run, history_inputs(lineage),
                      history_notes(lineage), history_ops((PyObject *)table, &change));
    table->space->node->active -= 1;
    return found;
}

/* ---- Lineage queries ---- */

static PyObject *history_step(const meshsync_lineage_step *step)
{
    char first[2 * MESHSYNC_TOKEN_BYTES_MAX];
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    const meshsync_lineage *lineage = step->lineage;
    meshsync_token_format(&step->first, first);
    meshsync_token_format(&step->version, version);
    return Py_BuildValue("KKszzNKssNszzzN", (unsigned long long)(step->hlc >> 16),
                         (unsigned long long)step->depth, step->collection, step->input,
                         step->source, PyBool_FromLong(step->unknown_version),
                         (unsigned long long)step->commits, first, version,
                         core_hex(step->device, sizeof step->device), step->device_name,
                         lineage->why, lineage->job, lineage->run, history_notes(lineage));
}

/* lineage(space, collection, direction, version) -> ([fields of LineageStep, ...], compacted_ms) */
static PyObject *history_lineage(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    const char *name = NULL, *version = NULL;
    int direction = 0;
    uint64_t before_ms = 0;
    meshsync_lineage_walk *walk = NULL;
    meshsync_lineage_step step = {.size = sizeof step};
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!siz", core.space, &space, &name, &direction, &version) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(space->node);
    meshsync_status status =
        meshsync_lineage_open(space->handle, name, direction, version, &walk, &error);
    core_acquire_gil(space->node, state);
    status = status == MESHSYNC_OK ? meshsync_lineage_compacted(walk, &before_ms, &error) : status;
    PyObject *steps = status == MESHSYNC_OK ? PyList_New(0) : core_raise(status, &error);
    while (steps != NULL && meshsync_lineage_next(walk, &step, NULL) == MESHSYNC_OK) {
        PyObject *one = history_step(&step);
        if (one == NULL || PyList_Append(steps, one) != 0) {
            Py_CLEAR(steps);
        }
        Py_XDECREF(one);
    }
    meshsync_lineage_close(walk);
    return steps != NULL ? Py_BuildValue("NK", steps, (unsigned long long)before_ms) : NULL;
}

static PyMethodDef history_methods[] = {
    {"explain", history_explain, METH_VARARGS, NULL},
    {"history", history_open, METH_VARARGS, NULL},
    {"history_next", history_next, METH_VARARGS, NULL},
    {"lineage", history_lineage, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

int core_add_history(PyObject *module)
{
    return core_add_functions(module, history_methods);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Wraps meshsync/rules.h, and the scan of the values that break a table's rules. */
#include "core.h"

#include <meshsync/rules.h>

/* rules_set(space, table, json, force, is_model) -> the warnings, one on each line */
static PyObject *rules_set(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    const char *table = NULL, *json = NULL;
    char warnings[MESHSYNC_RULES_REVIEW_BYTES_MAX] = "";
    int force = 0, is_model = 0;
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!sspp", core.space, &space, &table, &json, &force, &is_model) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status = meshsync_rules_set(
        space->handle, table, json, force | (is_model ? MESHSYNC_RULES_NEW_DIALECT : 0), &error);
    if (status == MESHSYNC_OK &&
        meshsync_rules_review(space->handle, table, warnings, &error) != MESHSYNC_OK) {
        PyOS_snprintf(warnings, sizeof warnings,
                      "the rules are set, but were not checked for mistakes: %s", error.message);
    }
    core_acquire_gil(space->node, state);
    return status == MESHSYNC_OK ? core_text(meshsync_bytes_of(warnings))
                                 : core_raise(status, &error);
}

/* rules_get(snapshot, table) -> the JSON text, or None */
static PyObject *rules_get(PyObject *module, PyObject *args)
{
    struct core_snapshot *snapshot = NULL;
    const char *table = NULL;
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!s", core.snapshot, &snapshot, &table) ||
        core_snapshot_lock_long(snapshot) != 0) {
        return NULL;
    }
    char *json = PyMem_Malloc(MESHSYNC_RULES_COPY_BYTES_MAX);
    const meshsync_status status = meshsync_rules_copy(snapshot->handle, table, json, &error);
    PyObject *text = json == NULL                     ? PyErr_NoMemory()
                     : status == MESHSYNC_OK          ? core_text(meshsync_bytes_of(json))
                     : status == MESHSYNC_E_NOT_FOUND ? Py_NewRef(Py_None)
                                                      : core_raise(status, &error);
    core_snapshot_unlock(snapshot);
    PyMem_Free(json);
    return text;
}

/* rules_status(space, table, count, rows, basis) -> (rows, basis, warnings), or None */
static PyObject *rules_status(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    const char *table = NULL, *basis = NULL;
    unsigned long long rows = 0;
    Py_ssize_t len = 0;
    int count = 0;
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!sp|Ky#", core.space, &space, &table, &count, &rows, &basis,
                          &len) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    meshsync_rules_status result = {.size = sizeof result, .quarantined = rows};
    if (len == sizeof result.basis) {
        memcpy(result.basis, basis, sizeof result.basis);
    }
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status =
        meshsync_rules_get_status(space->handle, table, count, &result, &error);
    core_acquire_gil(space->node, state);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? Py_NewRef(Py_None) : core_raise(status, &error);
    }
    return Py_BuildValue("Ky#N", (unsigned long long)result.quarantined, result.basis,
                         (Py_ssize_t)sizeof result.basis,
                         core_text(meshsync_bytes_of(result.warnings)));
}

/* Returns (stored key, reason, value, device, hlc) for the entry that the scan returned last. */
static PyObject *quarantine_item(struct core_table *table, struct core_snapshot *snapshot,
                                 const meshsync_scan *scan, const meshsync_entry *entry)
{
    meshsync_sibling bad;
    meshsync_error error = {.status = 0};
    struct core_path path;
    PyObject *key = core_key(entry->key, 0);
    if (key == NULL || core_path_from(key, &path) != 0) {
        Py_XDECREF(key);
        return NULL;
    }
    const meshsync_status status =
        meshsync_sibling_at(snapshot->handle, entry->siblings_count - 1, &bad, &error);
    PyObject *value = status == MESHSYNC_OK ? core_decode(table, snapshot, &path.path, &bad)
                                            : core_raise(status, &error);
    if (value == NULL && status == MESHSYNC_OK && PyErr_ExceptionMatches(PyExc_TypeError)) {
        PyErr_Clear(); /* The value does not even fit the columns, so return it as stored. */
        value = core_value_to(&bad.value);
    }
    if (value == NULL && status == MESHSYNC_OK && PyErr_ExceptionMatches(PyExc_ValueError)) {
        PyErr_Clear();
        value = PyBytes_FromStringAndSize((const char *)bad.value.bytes.data,
                                          (Py_ssize_t)bad.value.bytes.len);
    }
    core_path_release(&path);
    PyObject *item =
        value == NULL
            ? NULL
            : Py_BuildValue("ONNNK", key, core_text(meshsync_bytes_of(meshsync_scan_reason(scan))),
                            value, core_hex(bad.device, sizeof bad.device),
                            (unsigned long long)bad.hlc);
    Py_DECREF(key);
    return item;
}

static PyObject *quarantine_all(struct core_table *table, struct core_snapshot *snapshot)
{
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    meshsync_error error = {.status = 0};
    PyObject *all = PyList_New(0);
    meshsync_status status =
        meshsync_quarantine_open(snapshot->handle, table->name, NULL, &scan, &error);
    while (all != NULL && status == MESHSYNC_OK) {
        PyThreadState *state = core_release_gil(table->space->node); /* A step may read all rows. */
        status = meshsync_scan_next(scan, &entry, &error);
        core_acquire_gil(table->space->node, state);
        PyObject *item =
            status == MESHSYNC_OK ? quarantine_item(table, snapshot, scan, &entry) : NULL;
        if (status == MESHSYNC_OK &&
            (item == NULL || PyList_Append(all, item) != 0 || PyErr_CheckSignals() != 0)) {
            Py_CLEAR(all);
        }
        Py_XDECREF(item);
        meshsync_snapshot_release(snapshot->handle);
    }
    meshsync_scan_close(scan);
    if (all != NULL && status != MESHSYNC_E_END) {
        Py_DECREF(all);
        return core_raise(status, &error);
    }
    return all;
}

/* quarantine(table) -> a list of the results of quarantine_item() */
static PyObject *quarantine_list(PyObject *module, PyObject *args)
{
    struct core_table *table = NULL;
    PyObject *all = NULL;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!", core.table, &table)) {
        return NULL;
    }
    struct core_snapshot *source = core_table_source(table, false);
    if (source != NULL && core_snapshot_lock_long(source) == 0) {
        all = core_table_refresh(table, source) < 0 ? NULL : quarantine_all(table, source);
        core_snapshot_unlock(source);
    }
    Py_XDECREF((PyObject *)source);
    return all;
}

static PyMethodDef rules_methods[] = {
    {"rules_set", rules_set, METH_VARARGS, NULL},
    {"rules_get", rules_get, METH_VARARGS, NULL},
    {"rules_status", rules_status, METH_VARARGS, NULL},
    {"quarantine", quarantine_list, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

int core_add_rules(PyObject *module)
{
    return core_add_functions(module, rules_methods);
}

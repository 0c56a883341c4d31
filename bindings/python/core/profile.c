/* SPDX-License-Identifier: Apache-2.0 */
/* Wraps profiles in capsules. _profile.py never changes a profile after it has built it. */
#include "profile.h"
#include "signals.h"

#include <meshsync/profile.h>

#define PROFILE_NAME "meshsync.profile"

static void profile_free(PyObject *capsule)
{
    meshsync_profile_free(PyCapsule_GetPointer(capsule, PROFILE_NAME));
}

/* A converter for "O&". */
static int profile_from(PyObject *capsule, void *out)
{
    return (*(meshsync_profile **)out = PyCapsule_GetPointer(capsule, PROFILE_NAME)) != NULL;
}

static PyObject *profile_wrap(meshsync_status status, meshsync_profile *profile,
                              const meshsync_error *error)
{
    PyObject *capsule = status == MESHSYNC_OK ? PyCapsule_New(profile, PROFILE_NAME, profile_free)
                                              : core_raise(status, error);
    if (capsule == NULL) {
        meshsync_profile_free(profile);
    }
    return capsule;
}

static PyObject *profile_create(const meshsync_profile_options *options,
                                struct core_snapshot *snapshot, const char *table)
{
    meshsync_profile *profile = NULL;
    meshsync_error error = {.status = 0};
    meshsync_status status;
    if (snapshot == NULL) {
        status = meshsync_profile_new(options, &profile, &error);
        return profile_wrap(status, profile, &error);
    }
    if (core_snapshot_lock_long(snapshot) != 0) {
        return NULL;
    }
    PyThreadState *state = PyEval_SaveThread();
    status = meshsync_profile_take(snapshot->space->handle, snapshot->handle, table, options,
                                   &profile, &error);
    PyEval_RestoreThread(state);
    core_snapshot_unlock(snapshot);
    return profile_wrap(status, profile, &error);
}

/* profile_new(names[, embeddings, snapshot, table]) -> capsule. The last `embeddings` names are
 * embeddings, and the others select columns. */
static PyObject *profile_new(PyObject *module, PyObject *args)
{
    meshsync_profile_options options = {.size = sizeof options, .interrupt = core_signal_poll};
    struct core_snapshot *snapshot = NULL;
    const char *table = NULL;
    PyObject *columns = NULL;
    unsigned int embeddings = 0;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!|IO!s", &PyTuple_Type, &columns, &embeddings, core.snapshot,
                          &snapshot, &table)) {
        return NULL;
    }
    const char **names = PyMem_Calloc((size_t)PyTuple_Size(columns) + 1, sizeof *names);
    if (names == NULL) {
        return PyErr_NoMemory();
    }
    bool good = true;
    options.columns = names;
    for (Py_ssize_t i = 0; good && i < PyTuple_Size(columns); i++) {
        good = PyArg_Parse(PyTuple_GetItem(columns, i), "s", &names[options.columns_count++]);
    }
    options.embeddings_count = embeddings <= options.columns_count ? embeddings : 0;
    options.columns_count -= options.embeddings_count;
    options.embeddings = names + options.columns_count;
    PyObject *capsule = good ? profile_create(&options, snapshot, table) : NULL;
    PyMem_Free((void *)names);
    return capsule;
}

/* profile_add(capsule, ((name, value), ...)) */
static PyObject *profile_add(PyObject *module, PyObject *args)
{
    meshsync_profile *profile = NULL;
    meshsync_error error = {.status = 0};
    struct core_cells arena = {NULL};
    PyObject *row = NULL;
    (void)module;
    if (!PyArg_ParseTuple(args, "O&O!", profile_from, &profile, &PyTuple_Type, &row)) {
        return NULL;
    }
    const size_t count = (size_t)PyTuple_Size(row);
    meshsync_cell *cells = core_cells_new(&arena, count + 1);
    bool good = cells != NULL;
    for (size_t i = 0; good && i < count; i++) {
        const char *name = NULL;
        PyObject *value = NULL;
        good = PyArg_ParseTuple(PyTuple_GetItem(row, (Py_ssize_t)i),
                                "sO;the name of a column must be a str", &name, &value) &&
               core_cell_from(value, NULL, &arena, &cells[i]) == 0;
        cells[i].name = name;
    }
    if (good && meshsync_profile_add_row(profile, cells, count, &error) != MESHSYNC_OK) {
        good = core_raise(error.status, &error) != NULL;
    }
    core_cells_release(&arena);
    return good ? Py_BuildValue("") : NULL;
}

/* profile_merge(capsule, other) */
static PyObject *profile_merge(PyObject *module, PyObject *args)
{
    meshsync_profile *profile = NULL, *other = NULL;
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O&O&", profile_from, &profile, profile_from, &other)) {
        return NULL;
    }
    const meshsync_status status = meshsync_profile_merge(profile, other, &error);
    return status == MESHSYNC_OK ? Py_BuildValue("") : core_raise(status, &error);
}

/* profile_pack(capsule) -> bytes */
static PyObject *profile_pack(PyObject *module, PyObject *capsule)
{
    meshsync_profile *profile = NULL;
    meshsync_error error = {.status = 0};
    size_t len = 0;
    (void)module;
    if (!profile_from(capsule, &profile)) {
        return NULL;
    }
    if (meshsync_profile_pack(profile, NULL, &len, &error) != MESHSYNC_E_LIMIT) {
        return core_raise(error.status, &error);
    }
    PyObject *bytes = PyBytes_FromStringAndSize(NULL, (Py_ssize_t)len);
    if (bytes != NULL && meshsync_profile_pack(profile, (uint8_t *)PyBytes_AsString(bytes), &len,
                                               &error) != MESHSYNC_OK) {
        Py_DECREF(bytes);
        return core_raise(error.status, &error);
    }
    return bytes;
}

/* profile_unpack(bytes) -> capsule */
static PyObject *profile_unpack(PyObject *module, PyObject *bytes)
{
    meshsync_profile *profile = NULL;
    meshsync_error error = {.status = 0};
    char *data = NULL;
    Py_ssize_t len = 0;
    (void)module;
    if (PyBytes_AsStringAndSize(bytes, &data, &len) != 0) {
        return NULL;
    }
    const meshsync_status status = meshsync_profile_unpack(
        (meshsync_bytes){(const uint8_t *)data, (size_t)len}, &profile, &error);
    return profile_wrap(status, profile, &error);
}

/* Takes the item, which may be NULL. On failure, clears *list. */
static void profile_append(PyObject **list, PyObject *item)
{
    if (item == NULL || PyList_Append(*list, item) != 0) {
        Py_CLEAR(*list);
    }
    Py_XDECREF(item);
}

/* profile_info(capsule) -> (rows, names) */
static PyObject *profile_info(PyObject *module, PyObject *capsule)
{
    meshsync_profile *profile = NULL;
    PyObject *names = profile_from(capsule, &profile) ? PyList_New(0) : NULL;
    (void)module;
    for (size_t i = 0; names != NULL && meshsync_profile_name_at(profile, i) != NULL; i++) {
        profile_append(&names, PyUnicode_FromString(meshsync_profile_name_at(profile, i)));
    }
    return Py_BuildValue("kN", meshsync_profile_rows(profile), names);
}

static PyObject *profile_bins(const meshsync_profile_bin *bins, size_t count, const char *format)
{
    PyObject *list = PyList_New(0);
    for (size_t i = 0; list != NULL && i < count; i++) {
        profile_append(&list,
                       Py_BuildValue(format, bins[i].label, bins[i].counts[0], bins[i].counts[1]));
    }
    return list;
}

/* profile_column(capsule, name): returns the tuple that ColumnProfile unpacks. */
static PyObject *profile_column(PyObject *module, PyObject *args)
{
    meshsync_profile *profile = NULL;
    meshsync_profile_stats stats = {.size = sizeof stats};
    meshsync_error error = {.status = 0};
    const char *name = NULL;
    (void)module;
    if (!PyArg_ParseTuple(args, "O&s", profile_from, &profile, &name)) {
        return NULL;
    }
    if (meshsync_profile_column(profile, name, &stats, &error) != MESHSYNC_OK) {
        return core_raise(error.status, &error);
    }
    return Py_BuildValue("skkkkii(di)(di)dd(ssss)NN", meshsync_profile_type_name(stats.type),
                         stats.count, stats.nulls, stats.mismatched, stats.distinct, stats.exact,
                         stats.integers, stats.min, stats.min_rest, stats.max, stats.max_rest,
                         stats.mean, stats.variance, stats.text[0], stats.text[1], stats.text[2],
                         stats.text[3], profile_bins(stats.bins, stats.bins_count, "sk"),
                         profile_bins(stats.frequent, stats.frequent_count, "sk"));
}

/* profile_quantile(capsule, name, share) -> (value, low, high) */
static PyObject *profile_quantile(PyObject *module, PyObject *args)
{
    meshsync_profile *profile = NULL;
    meshsync_quantile found;
    meshsync_error error = {.status = 0};
    const char *name = NULL;
    double share = 0;
    (void)module;
    if (!PyArg_ParseTuple(args, "O&sd", profile_from, &profile, &name, &share)) {
        return NULL;
    }
    const meshsync_status status = meshsync_profile_quantile(profile, name, share, &found, &error);
    return status == MESHSYNC_OK ? Py_BuildValue("ddd", found.value, found.low, found.high)
                                 : core_raise(status, &error);
}

static int32_t profile_collect(void *user, const meshsync_drift *column)
{
    PyObject **list = user;
    profile_append(
        list, Py_BuildValue("sOssddd(zz)(kk)(dd)Ns", column->name,
                            column->drifted != 0 ? Py_True : Py_False, column->verdict,
                            column->note, column->distance, column->margin, column->psi,
                            column->types[0], column->types[1], column->counts[0],
                            column->counts[1], column->null_shares[0], column->null_shares[1],
                            profile_bins(column->bins, column->bins_count, "skk"), column->reason));
    return *list == NULL;
}

/* profile_drift(before, after[, threshold]): returns each ColumnDrift's fields and reason. */
static PyObject *profile_drift(PyObject *module, PyObject *args)
{
    meshsync_profile *before = NULL, *after = NULL;
    meshsync_error error = {.status = 0};
    double threshold = MESHSYNC_DRIFT_AUTO;
    (void)module;
    if (!PyArg_ParseTuple(args, "O&O&|d", profile_from, &before, profile_from, &after,
                          &threshold)) {
        return NULL;
    }
    PyObject *list = PyList_New(0);
    /* A failed callback has cleared the list and raised its own exception. */
    if (list != NULL &&
        meshsync_profile_drift(before, after, threshold, profile_collect, &list, &error) !=
            MESHSYNC_OK &&
        list != NULL) {
        Py_DECREF(list);
        return core_raise(error.status, &error);
    }
    return list;
}

static PyMethodDef profile_methods[] = {
    {"profile_new", profile_new, METH_VARARGS, NULL},
    {"profile_add", profile_add, METH_VARARGS, NULL},
    {"profile_merge", profile_merge, METH_VARARGS, NULL},
    {"profile_pack", profile_pack, METH_O, NULL},
    {"profile_unpack", profile_unpack, METH_O, NULL},
    {"profile_info", profile_info, METH_O, NULL},
    {"profile_column", profile_column, METH_VARARGS, NULL},
    {"profile_quantile", profile_quantile, METH_VARARGS, NULL},
    {"profile_drift", profile_drift, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

int core_add_profile(PyObject *module)
{
    return core_add_functions(module, profile_methods);
}

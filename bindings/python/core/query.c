/* SPDX-License-Identifier: Apache-2.0 */
/* Implements _core.QueryView, through which tables find rows and search vectors. */
#include "query.h"

#include <string.h>
#include <time.h>

#include <meshsync/query.h>

struct core_query {
    PyObject_HEAD meshsync_query_view *handle; /* NULL until the first query. */
    const struct core_node *node; /* Borrowed while there is a handle: the node owns the view. */
    const meshsync_space *space;
    uint64_t forks;
    unsigned long long bytes_max;
    int declares; /* True to read with the types that the table object was opened with. */
    struct core_lock lock;
    struct core_query *next, **link;

    /* The call that holds the lock. */
    struct core_table *table;
    struct core_snapshot *source;
    PyObject *decode; /* Borrowed, or NULL. All calls on one view pass an equivalent function. */
    struct core_cells arguments, merged;
    PyThreadState *state;
    int64_t checked; /* The time slice in which it last checked for Ctrl-C. */
    meshsync_matches matches;
};

static struct core_query *query_views;
static PyTypeObject *query_type;

static void query_release(struct core_query *self)
{
    if (self->forks == core.forks) { /* In a forked child, the view may be half updated. */
        meshsync_query_close(self->handle);
    }
    self->handle = NULL;
}

void core_query_end(const struct core_node *node)
{
    for (struct core_query *at = query_views; at != NULL; at = at->next) {
        if (at->node == node) {
            query_release(at);
        }
    }
}

/* purge_views(): removes erased values from the views that are idle. */
static PyObject *query_purge(PyObject *module, PyObject *args)
{
    (void)module;
    (void)args;
    for (struct core_query *at = query_views; at != NULL; at = at->next) {
        if (at->handle != NULL && at->forks == core.forks && at->lock.owner == 0 &&
            !at->node->closed) {
            meshsync_query_purge(at->handle);
        }
    }
    Py_RETURN_NONE;
}

static int32_t query_progress(void *user, uint64_t rows)
{
    struct core_query *self = user;
    struct timespec now;
    (void)rows;
    clock_gettime(CLOCK_MONOTONIC, &now);
    const int64_t slice = ((int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000) / CORE_SLICE_MS;
    if (slice == self->checked) {
        return 0;
    }
    self->checked = slice;
    PyEval_RestoreThread(self->state);
    const int interrupted = PyErr_CheckSignals();
    self->state = PyEval_SaveThread();
    return interrupted;
}

static PyObject *query_row(struct core_query *self, meshsync_table *handle, meshsync_bytes key)
{
    struct core_table *table = self->table;
    meshsync_table_row row = {.size = sizeof row};
    meshsync_error error;
    if (table->space->node->encrypted) {
        meshsync_snapshot_release(self->source->handle);
    }
    const meshsync_status status =
        meshsync_table_get(handle, self->source->handle, key, &row, &error);
    return status != MESHSYNC_OK ? core_raise(status, &error)
           : core_table_merges(table, row.siblings_count)
               ? core_table_merged(table, self->source, key)
           : table->has_columns ? core_row_to(table, handle, &row)
                                : core_value_to(&row.other);
}

/* Replaces a row by one cell, "vector", with the doubles that self->decode returns as bytes. */
static meshsync_status query_decode(struct core_query *self, meshsync_table_row *row)
{
    meshsync_table *handle = core_table_borrow(self->table);
    if (handle == NULL) {
        return MESHSYNC_E_CANCELLED;
    }
    PyObject *value = query_row(self, handle, row->key);
    core_table_return(self->table, handle);
    core_cells_release(&self->merged);
    PyObject *bytes =
        value == NULL ? NULL : PyObject_CallFunctionObjArgs(self->decode, value, NULL);
    const char *data = bytes == NULL ? NULL : PyBytes_AsString(bytes);
    meshsync_cell *cell = data == NULL || core_cells_keep(&self->merged, bytes) != 0
                              ? NULL
                              : core_cells_new(&self->merged, 1);
    if (cell != NULL) {
        const uint32_t length = (uint32_t)((size_t)PyBytes_Size(bytes) / sizeof(double));
        *cell = length == 0 ? meshsync_cell_null("vector")
                            : meshsync_cell_vector("vector", MESHSYNC_KIND_F8, data, length);
        row->cells = cell;
        row->cells_count = 1;
    }
    Py_XDECREF(bytes);
    Py_XDECREF(value);
    return cell == NULL ? MESHSYNC_E_CANCELLED : MESHSYNC_OK;
}

static meshsync_status query_merge(void *user, meshsync_table_row *row)
{
    struct core_query *self = user;
    PyEval_RestoreThread(self->state);
    const meshsync_status status =
        self->decode != NULL ? query_decode(self, row)
                             : core_row_merge(self->table, self->source, &self->merged, row);
    self->state = PyEval_SaveThread();
    return status;
}

static int query_open(struct core_query *self)
{
    const struct core_table *table = self->table;
    const meshsync_table_options plain = {.size = sizeof plain, .missing_ok = 1};
    const meshsync_query_options options = {
        .size = sizeof options,
        .table = self->declares ? &table->options : &plain,
        .bytes_max = self->bytes_max,
        .merge = core_table_has_function(table) || self->decode != NULL ? query_merge : NULL,
        .progress = query_progress,
        .user = self,
        .decode = self->decode != NULL};
    meshsync_error error;
    if (self->handle != NULL && self->space == table->space->handle) {
        return 0;
    }
    query_release(self); /* The node has left the space and joined it again. */
    self->node = table->space->node;
    self->space = table->space->handle;
    const meshsync_status status =
        meshsync_query_open(table->space->handle, table->name, &options, &self->handle, &error);
    return status != MESHSYNC_OK && core_raise(status, &error) == NULL ? -1 : 0;
}

/* Converts (column, comparison, tuple of values). */
static int query_filter(struct core_query *self, PyObject *given, meshsync_filter *filter)
{
    PyObject *values = NULL;
    meshsync_type type;
    int comparison = 0;
    if (!PyArg_ParseTuple(given, "siO!", &filter->column, &comparison, &PyTuple_Type, &values)) {
        return -1;
    }
    PyObject *name = PyTuple_GetItem(given, 0);
    PyObject *key = PyTuple_GetItem(self->table->described, CORE_DESCRIBED_KEY);
    PyObject *packed =
        PyDict_GetItem(PyTuple_GetItem(self->table->described, CORE_DESCRIBED_TYPES), name);
    const meshsync_type *hint = packed == NULL || packed == Py_None
                                    ? NULL
                                    : memcpy(&type, PyBytes_AsString(packed), sizeof type);
    for (Py_ssize_t i = 0; i < PyTuple_Size(key); i++) {
        if (PyUnicode_Compare(PyTuple_GetItem(PyTuple_GetItem(key, i), 0), name) == 0) {
            hint = &self->table->key_types[i];
        }
    }
    if (comparison == MESHSYNC_CONTAINS && hint == &type) {
        type.lists = 0;
    }
    filter->comparison = comparison;
    filter->reserved = 0;
    filter->values_count = (size_t)PyTuple_Size(values);
    meshsync_cell *cells = core_cells_new(&self->arguments, filter->values_count);
    filter->values = cells;
    for (size_t i = 0; cells != NULL && i < filter->values_count; i++) {
        if (core_cell_from(PyTuple_GetItem(values, (Py_ssize_t)i), hint, &self->arguments,
                           &cells[i]) != 0) {
            core_cell_blame(self->table->name, Py_Ellipsis, filter->column);
            return -1;
        }
    }
    return cells == NULL ? -1 : 0;
}

/* Returns a dict from the keys of some matches to their distances or rows. */
static PyObject *query_result(struct core_query *self, size_t first, size_t count, bool distances)
{
    meshsync_table *handle = core_table_borrow(self->table);
    if (handle == NULL) {
        return NULL;
    }
    PyObject *all = PyDict_New();
    for (size_t i = first; all != NULL && i < first + count; i++) {
        const meshsync_match *match = &self->matches.items[i];
        PyObject *value =
            distances ? PyFloat_FromDouble(match->distance) : query_row(self, handle, match->key);
        PyObject *key = value == NULL ? NULL : core_key_unpack(self->table, handle, match->key);
        if (key == NULL || PyDict_SetItem(all, key, value) != 0 || PyErr_CheckSignals() != 0) {
            Py_CLEAR(all);
        }
        Py_XDECREF(key);
        Py_XDECREF(value);
    }
    core_table_return(self->table, handle);
    return all;
}

/* Returns a list with the distances for each vector. */
static PyObject *query_neighbors(struct core_query *self, size_t vectors)
{
    PyObject *all = PyList_New(0);
    for (size_t i = 0; all != NULL && i < vectors; i++) {
        const size_t each = self->matches.count / vectors;
        PyObject *found = query_result(self, i * each, each, true);
        if (found == NULL || PyList_Append(all, found) != 0) {
            Py_CLEAR(all);
        }
        Py_XDECREF(found);
    }
    return all;
}

struct query_request {
    struct core_table *table;
    PyObject *filters; /* NULL to index search.column. */
    PyObject *prefix, *decode;
    PyObject *described; /* NULL, or the columns for which the view was chosen. */
    unsigned long long limit;
    meshsync_search search;
};

static PyObject *query_locked(struct core_query *self, const struct query_request *request)
{
    meshsync_filter filters[MESHSYNC_QUERY_COLUMNS_MAX];
    meshsync_query query = {.size = sizeof query, .filters = filters, .limit = request->limit};
    const meshsync_search *search = &request->search;
    meshsync_snapshot *snapshot = self->source->handle;
    meshsync_error error;
    if (core_table_refresh(self->table, self->source) < 0) {
        return NULL;
    }
    if (request->described != NULL && request->described != self->table->described) {
        Py_RETURN_NONE;
    }
    if (query_open(self) != 0 ||
        (request->prefix != Py_None &&
         core_bytes_from(request->prefix, &query.prefix, &self->arguments.kept) != 0)) {
        return NULL;
    }
    /* The library refuses a larger count before it reads a filter. */
    query.filters_count = request->filters == NULL ? 0 : (size_t)PyTuple_Size(request->filters);
    for (size_t i = 0; i < query.filters_count && i < MESHSYNC_QUERY_COLUMNS_MAX; i++) {
        if (query_filter(self, PyTuple_GetItem(request->filters, (Py_ssize_t)i), &filters[i]) !=
            0) {
            return NULL;
        }
    }
    self->matches = (meshsync_matches){.size = sizeof self->matches};
    self->state = PyEval_SaveThread();
    const meshsync_status status =
        request->filters == NULL
            ? meshsync_query_index(self->handle, snapshot, search->column, &error)
        : search->column == NULL
            ? meshsync_query_find(self->handle, snapshot, &query, &self->matches, &error)
            : meshsync_query_nearest(self->handle, snapshot, &query, search, &self->matches,
                                     &error);
    PyEval_RestoreThread(self->state);
    return PyErr_Occurred()         ? NULL
           : status != MESHSYNC_OK  ? core_raise(status, &error)
           : search->column != NULL ? query_neighbors(self, (size_t)search->vectors_count)
                                    : query_result(self, 0, self->matches.count, false);
}

static PyObject *query_run(struct core_query *self, const struct query_request *request)
{
    struct core_node *node = request->table->space->node;
    PyObject *result = NULL;
    /* Take the snapshot after the lock, so that waiting threads do not move the view back. */
    if (core_lock_object(node, &self->lock) != 0) {
        return NULL;
    }
    self->table = request->table;
    self->decode = request->decode;
    self->source = core_table_source(self->table, true);
    if (self->source != NULL && core_snapshot_lock_long(self->source) == 0) {
        result = query_locked(self, request);
        core_snapshot_unlock(self->source);
    }
    Py_CLEAR(self->source);
    core_cells_release(&self->arguments);
    core_cells_release(&self->merged);
    core_unlock_object(node, &self->lock);
    return result;
}

/* find(table, filters, limit[, described]): returns None if the columns are no longer those. */
static PyObject *query_find(struct core_query *self, PyObject *args)
{
    struct query_request request = {.prefix = Py_None};
    return PyArg_ParseTuple(args, "O!O!K|O", core.table, &request.table, &PyTuple_Type,
                            &request.filters, &request.limit, &request.described)
               ? query_run(self, &request)
               : NULL;
}

/* index(table, column) */
static PyObject *query_index(struct core_query *self, PyObject *args)
{
    struct query_request request = {.prefix = Py_None};
    return PyArg_ParseTuple(args, "O!s", core.table, &request.table, &request.search.column)
               ? query_run(self, &request)
               : NULL;
}

/* nearest(table, filters, prefix, column, array of doubles, vectors, k, metric[, decode]) */
static PyObject *query_nearest(struct core_query *self, PyObject *args)
{
    struct query_request request = {.search.size = sizeof request.search};
    unsigned long long vectors = 0, k = 0;
    Py_buffer vector;
    if (!PyArg_ParseTuple(args, "O!O!Osy*KKi|O", core.table, &request.table, &PyTuple_Type,
                          &request.filters, &request.prefix, &request.search.column, &vector,
                          &vectors, &k, &request.search.metric, &request.decode)) {
        return NULL;
    }
    request.search.vector = vector.buf;
    request.search.length =
        vectors > 0 ? (size_t)((size_t)vector.len / sizeof(double) / vectors) : 0;
    request.search.vectors_count = vectors;
    request.search.k = k;
    PyObject *result = query_run(self, &request);
    PyBuffer_Release(&vector);
    return result;
}

/* cost(): returns the rows that the last query read, and the size of the view after it. */
static PyObject *query_cost(const struct core_query *self, PyObject *args)
{
    (void)args;
    return Py_BuildValue("KK", (unsigned long long)self->matches.rows_read,
                         (unsigned long long)self->matches.view_bytes);
}

/* QueryView(bytes_max, declares) */
static PyObject *query_new(PyTypeObject *type, PyObject *args, PyObject *keywords)
{
    allocfunc allocate = (allocfunc)PyType_GetSlot(type, Py_tp_alloc);
    struct core_query *self = (struct core_query *)allocate(type, 0);
    (void)keywords;
    if (self == NULL) {
        return NULL;
    }
    self->forks = core.forks;
    self->next = query_views;
    self->link = &query_views;
    if (query_views != NULL) {
        query_views->link = &self->next;
    }
    query_views = self;
    if (!PyArg_ParseTuple(args, "Kp", &self->bytes_max, &self->declares)) {
        Py_CLEAR(self);
    }
    return (PyObject *)self;
}

static void query_dealloc(PyObject *object)
{
    struct core_query *self = (struct core_query *)object;
    query_release(self);
    *self->link = self->next;
    if (self->next != NULL) {
        self->next->link = self->link;
    }
    core_free(object);
}

static PyMethodDef query_methods[] = {
    {"find", (PyCFunction)query_find, METH_VARARGS, NULL},
    {"index", (PyCFunction)query_index, METH_VARARGS, NULL},
    {"nearest", (PyCFunction)query_nearest, METH_VARARGS, NULL},
    {"cost", (PyCFunction)query_cost, METH_NOARGS, NULL},
    {NULL, NULL, 0, NULL},
};
static PyMethodDef query_functions[] = {
    {"purge_views", query_purge, METH_NOARGS, NULL},
    {NULL, NULL, 0, NULL},
};
static PyType_Slot query_slots[] = {
    {Py_tp_new, (void *)query_new},
    {Py_tp_dealloc, (void *)query_dealloc},
    {Py_tp_methods, query_methods},
    {0, NULL},
};
static PyType_Spec query_spec = {
    .name = "meshsync._core.QueryView",
    .basicsize = sizeof(struct core_query),
    .flags = Py_TPFLAGS_DEFAULT,
    .slots = query_slots,
};

int core_add_query(PyObject *module)
{
    return core_add_type(module, &query_spec, &query_type) != 0
               ? -1
               : core_add_functions(module, query_functions);
}

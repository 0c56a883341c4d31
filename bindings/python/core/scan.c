/* SPDX-License-Identifier: Apache-2.0 */
/* Implements _core.Scan, the iterator over the keys, values or items of a table, or over the
 * conflicts in a snapshot. */
#include "core.h"

/* If a batch exceeds this size, the next batch has a single entry, to limit memory use. */
enum { SCAN_READY_BYTES = 1 << 16 };

static meshsync_status scan_open(struct core_scan *self, const char *collection,
                                 const meshsync_scan_options *options, meshsync_error *error)
{
    meshsync_snapshot *snapshot = self->snapshot->handle;
    return self->what == CORE_CONFLICTS
               ? meshsync_conflicts_open(snapshot, &self->handle, error)
               : meshsync_scan_open(snapshot, collection, options, &self->handle, error);
}

static int scan_range(PyObject *range, struct core_path *below, meshsync_scan_options *options,
                      PyObject **kept)
{
    PyObject *under = NULL, *prefix = NULL, *start = NULL, *stop = NULL;
    int reverse = 0;
    unsigned long long limit = 0;
    *options = (meshsync_scan_options){.size = sizeof *options};
    if (range == NULL) {
        return 0;
    }
    if (!PyArg_ParseTuple(range, "OOOOpK", &under, &prefix, &start, &stop, &reverse, &limit) ||
        (under != Py_None && core_path_from(under, below) != 0) ||
        (prefix != Py_None && core_bytes_from(prefix, &options->prefix, kept) != 0) ||
        (start != Py_None && core_bytes_from(start, &options->from, kept) != 0) ||
        (stop != Py_None && core_bytes_from(stop, &options->until, kept) != 0)) {
        return -1;
    }
    if (under != Py_None) {
        options->below = below->path;
    }
    options->limit = limit;
    options->direction = reverse ? MESHSYNC_DESCENDING : MESHSYNC_ASCENDING;
    return 0;
}

PyObject *core_scan_new(struct core_table *table, struct core_snapshot *snapshot, PyObject *range,
                        int what)
{
    struct core_path below = {.kept = NULL};
    meshsync_scan_options options;
    meshsync_error error = {.status = 0};
    PyObject *kept = NULL;
    allocfunc allocate = (allocfunc)PyType_GetSlot(core.scan, Py_tp_alloc);
    struct core_scan *self = (struct core_scan *)allocate(core.scan, 0);
    if (self == NULL) {
        return NULL;
    }
    Py_INCREF((PyObject *)snapshot);
    Py_XINCREF((PyObject *)table);
    self->snapshot = snapshot;
    self->table = table;
    self->what = what;
    /* Do not read ahead in a transaction, because the scan must see writes made while it runs. Also
     * do not read ahead if siblings are needed, because the library provides them only for the most
     * recent entry. */
    const bool one_by_one = what == CORE_CONFLICTS || snapshot->txn != NULL || table->merge != NULL;
    self->wanted = one_by_one ? 0 : 1;
    if (scan_range(range, &below, &options, &kept) != 0 || core_snapshot_lock(snapshot) != 0) {
        Py_CLEAR(self);
    } else {
        /* Scan individual map fields only if there is no limit, because the library would count
         * fields instead of rows. */
        self->deep = what == CORE_FIELDS && options.limit == 0;
        options.deep = self->deep ? 1 : 0;
        const meshsync_status status =
            scan_open(self, table == NULL ? NULL : table->name, &options, &error);
        core_snapshot_unlock(snapshot);
        self->below = (uint32_t)options.below.parts_count;
        if (status != MESHSYNC_OK) {
            self->handle = NULL;
            Py_CLEAR(self);
            (void)core_raise(status, &error);
        }
    }
    core_path_release(&below);
    Py_XDECREF(kept);
    return (PyObject *)self;
}

static void scan_dealloc(PyObject *object)
{
    struct core_scan *self = (struct core_scan *)object;
    const struct core_node *node = self->snapshot->space->node;
    if (self->handle != NULL && self->snapshot->handle != NULL && !node->closed &&
        node->forks == core.forks) {
        meshsync_scan_close(self->handle);
    }
    while (self->ready_at < self->ready_count) {
        Py_DECREF(self->ready[self->ready_at++]);
    }
    Py_CLEAR(self->table);
    Py_CLEAR(self->snapshot);
    core_free(object);
}

/* Converts an entry to a key, value or item. `bytes` is the decoded key. */
static PyObject *scan_convert(struct core_scan *self, meshsync_bytes bytes,
                              const meshsync_entry *entry)
{
    if (self->what == CORE_VALUES) {
        return core_table_value(self->table, self->snapshot, bytes, entry);
    }
    PyObject *key = core_text(bytes);
    if (key == NULL || self->what == CORE_KEYS) {
        return key;
    }
    PyObject *value = core_table_value(self->table, self->snapshot, bytes, entry);
    PyObject *item = value == NULL ? NULL : PyTuple_Pack(2, key, value);
    Py_XDECREF(value);
    Py_DECREF(key);
    return item;
}

/* Reads and converts a single entry, without reading ahead. */
static meshsync_status scan_one(struct core_scan *self, PyObject **found, meshsync_error *error)
{
    uint8_t part[MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes key = {part, 0};
    meshsync_entry entry;
    meshsync_status status = meshsync_scan_next(self->handle, &entry, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (self->what == CORE_CONFLICTS) {
        *found =
            Py_BuildValue("sN", meshsync_scan_collection(self->handle), core_key(entry.key, 0));
        return MESHSYNC_OK;
    }
    status = meshsync_entry_part(entry.key, self->below, part, &key.len);
    if (status == MESHSYNC_OK) {
        *found = scan_convert(self, key, &entry);
    }
    return status;
}

/* Reads and converts the next batch. A conversion error is stored in place of its entry, and raised
 * when the iteration reaches that entry. */
static meshsync_status scan_fill(struct core_scan *self, meshsync_error *error)
{
    meshsync_entry entries[CORE_READY_MAX];
    size_t count = 0, bytes = 0;
    const meshsync_status status =
        meshsync_scan_take(self->handle, entries, self->wanted, &count, error);
    uint32_t failed = 0;
    for (size_t i = 0; i < count; i++) {
        PyObject *found = scan_convert(self, entries[i].key, &entries[i]);
        if (found == NULL) {
            PyObject *type = NULL, *trace = NULL;
            PyErr_Fetch(&type, &found, &trace);
            PyErr_NormalizeException(&type, &found, &trace);
            Py_XDECREF(type);
            Py_XDECREF(trace);
            failed |= 1u << i;
        }
        self->ready[i] = found;
        bytes += entries[i].value.bytes.len;
    }
    self->failed = failed;
    self->ready_at = 0;
    self->ready_count = (uint32_t)count;
    self->wanted = bytes > SCAN_READY_BYTES            ? 1
                   : self->wanted < CORE_READY_MAX / 2 ? 2 * self->wanted
                                                       : CORE_READY_MAX;
    return count > 0 ? MESHSYNC_OK : status; /* If some entries were read, return them now. The next
                                                call reports any error again. */
}

static PyObject *scan_ready(struct core_scan *self)
{
    const uint32_t at = self->ready_at++;
    PyObject *found = self->ready[at];
    if ((self->failed & 1u << at) != 0) {
        PyErr_SetObject((PyObject *)Py_TYPE(found), found);
        Py_CLEAR(found);
    }
    return found;
}

static PyObject *scan_next(PyObject *object)
{
    struct core_scan *self = (struct core_scan *)object;
    meshsync_error error;
    PyObject *found = NULL;
    if (self->ready_at < self->ready_count) {
        return core_check(self->snapshot->space->node) != 0 ||
                       core_snapshot_check(self->snapshot) != 0
                   ? NULL
                   : scan_ready(self);
    }
    if (self->handle == NULL || core_snapshot_lock(self->snapshot) != 0) {
        return NULL; /* The scan is exhausted, or locking raised an exception. */
    }
    error.status = MESHSYNC_OK;
    /* Another thread may have refilled the batch or finished the scan while this one waited. */
    meshsync_status status = MESHSYNC_OK;
    if (self->ready_at == self->ready_count && self->handle != NULL) {
        status = self->wanted == 0 ? scan_one(self, &found, &error) : scan_fill(self, &error);
    }
    if (self->ready_at < self->ready_count) {
        found = scan_ready(self);
    } else if (status != MESHSYNC_OK) {
        meshsync_scan_close(self->handle);
        self->handle = NULL;
        if (status != MESHSYNC_E_END) {
            (void)core_raise(status, &error);
        }
    }
    core_snapshot_unlock(self->snapshot);
    return found;
}

static PyObject *scan_iter(PyObject *self)
{
    Py_INCREF((PyObject *)self);
    return self;
}

/* conflicts(snapshot): returns an iterator over the (table, key) pairs that have siblings. */
static PyObject *scan_conflicts(PyObject *module, PyObject *args)
{
    struct core_snapshot *snapshot = NULL;
    (void)module;
    return PyArg_ParseTuple(args, "O!", core.snapshot, &snapshot)
               ? core_scan_new(NULL, snapshot, NULL, CORE_CONFLICTS)
               : NULL;
}

static PyMethodDef scan_functions[] = {
    {"conflicts", scan_conflicts, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};
static PyType_Slot scan_slots[] = {
    {Py_tp_dealloc, (void *)scan_dealloc},
    {Py_tp_iter, (void *)scan_iter},
    {Py_tp_iternext, (void *)scan_next},
    {0, NULL},
};
static PyType_Spec scan_spec = {
    .name = "meshsync._core.Scan",
    .basicsize = sizeof(struct core_scan),
    .flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_DISALLOW_INSTANTIATION,
    .slots = scan_slots,
};

int core_add_scan(PyObject *module)
{
    return core_add_type(module, &scan_spec, &core.scan) != 0
               ? -1
               : core_add_functions(module, scan_functions);
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Implements _core.Scan, the iterator over the keys, values or items of a table.
 *
 * A scan outlives the expiry of its snapshot. It resumes the snapshot at the same state, and
 * continues after the last key that it read.
 */
#include "core.h"

#include <string.h>

enum {
    SCAN_READY_MAX = 16,        /* Maximum number of entries that a scan reads ahead. */
    SCAN_READY_BYTES = 1 << 16, /* After a larger batch, the next one has a single entry. */
    SCAN_COUNT_BATCH = 128,     /* Number of keys that counting reads per call. */
    SCAN_COUNT_BATCHES = 256    /* Number of those calls between checks for Ctrl-C. */
};

struct core_scan {
    PyObject_HEAD struct core_snapshot *snapshot;
    struct core_table *table;
    meshsync_scan *handle; /* NULL after the last entry. */
    PyObject *range;
    int what;      /* enum core_what. */
    uint64_t left; /* Number of entries that the limit still allows. */
    /* Entries read ahead for next(). They are converted to Python objects immediately, because
     * their memory becomes invalid when the snapshot expires. */
    PyObject *ready[SCAN_READY_MAX];
    uint32_t ready_at, ready_count;
    uint32_t failed; /* Bit i is set if ready[i] is an exception to raise. */
    uint32_t wanted; /* Size of the next batch. */
    size_t bytes;    /* Size of the values in the current batch. */
    bool descending;
    bool started;  /* True if `last` holds a key. */
    bool reopened; /* True if the next entry may be `last` again. */
    size_t last_len;
    uint8_t last[MESHSYNC_PATH_BYTES_MAX];
};

int core_range_from(PyObject *range, struct core_range *out)
{
    PyObject *under = NULL, *prefix = NULL, *start = NULL, *stop = NULL;
    meshsync_scan_options *options = &out->options;
    int reverse = 0;
    unsigned long long limit = 0;
    *options = (meshsync_scan_options){.size = sizeof *options};
    out->kept = out->below.kept = NULL;
    if (range == NULL) {
        return 0;
    }
    if (!PyArg_ParseTuple(range, "OOOOpK", &under, &prefix, &start, &stop, &reverse, &limit) ||
        (under != Py_None && core_path_from(under, &out->below) != 0) ||
        (prefix != Py_None && core_bytes_from(prefix, &options->prefix, &out->kept) != 0) ||
        (start != Py_None && core_bytes_from(start, &options->from, &out->kept) != 0) ||
        (stop != Py_None && core_bytes_from(stop, &options->until, &out->kept) != 0)) {
        core_range_release(out);
        return -1;
    }
    if (under != Py_None) {
        options->below = out->below.path;
    }
    options->limit = limit;
    options->direction = reverse ? MESHSYNC_DESCENDING : MESHSYNC_ASCENDING;
    return 0;
}

void core_range_release(struct core_range *range)
{
    core_path_release(&range->below);
    Py_CLEAR(range->kept);
}

/* Opens the library's scan, at the last key if there is one. Returns 1 without an exception if
 * `may_forget` is true and the snapshot's state has been compacted. */
static int scan_open(struct core_scan *self, bool may_forget)
{
    struct core_range range;
    meshsync_error error = {.status = 0};
    meshsync_scan_close(self->handle);
    self->handle = NULL;
    if (self->started && self->descending && self->last_len == 0) {
        return 0; /* No key is smaller. */
    }
    if (core_range_from(self->range, &range) != 0) {
        return -1;
    }
    if (self->started) {
        range.options.from = (meshsync_bytes){self->last, self->last_len};
    } else {
        self->left = range.options.limit == 0 ? UINT64_MAX : range.options.limit;
    }
    range.options.limit = 0;
    self->reopened = self->started;
    self->descending = range.options.direction == MESHSYNC_DESCENDING;
    const meshsync_status status = meshsync_scan_open(self->snapshot->handle, self->table->name,
                                                      &range.options, &self->handle, &error);
    core_range_release(&range);
    if (status == MESHSYNC_E_FORGOTTEN && may_forget) {
        return 1;
    }
    /* A table that was dropped, or that has not arrived yet, is empty. */
    if (status != MESHSYNC_OK && (status != MESHSYNC_E_NOT_FOUND || self->table->handle == NULL)) {
        (void)core_raise(status, &error);
        return -1;
    }
    return 0;
}

PyObject *core_scan_new(struct core_table *table, PyObject *range, int what)
{
    struct core_snapshot *snapshot = core_table_source(table, false);
    allocfunc allocate = (allocfunc)PyType_GetSlot(core.scan, Py_tp_alloc);
    struct core_scan *self = snapshot == NULL ? NULL : (struct core_scan *)allocate(core.scan, 0);
    if (self == NULL) {
        Py_XDECREF((PyObject *)snapshot);
        return NULL;
    }
    self->snapshot = snapshot;
    self->table = (struct core_table *)Py_NewRef((PyObject *)table);
    self->range = Py_XNewRef(range);
    self->what = what;
    self->wanted = 1;
    if (table->snapshot != NULL) {
        snapshot->lasting = true; /* The body of the loop may read the snapshot too. */
    }
    int failed = core_snapshot_lock_long(snapshot);
    if (failed == 0) {
        failed = core_table_refresh(table, snapshot) < 0 ? -1 : scan_open(self, false);
        core_snapshot_unlock(snapshot);
    }
    if (failed != 0) {
        Py_CLEAR(self);
    }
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
    Py_CLEAR(self->range);
    Py_CLEAR(self->table);
    Py_CLEAR(self->snapshot);
    core_free(object);
}

/* Records a key as the last one. Returns false if the scan has already returned it. */
static bool scan_advance(struct core_scan *self, meshsync_bytes key)
{
    const bool again = self->reopened && key.len == self->last_len &&
                       (key.len == 0 || memcmp(key.data, self->last, key.len) == 0);
    self->reopened = false;
    self->started = true;
    self->last_len = key.len < sizeof self->last ? key.len : sizeof self->last;
    if (key.len > 0) {
        memcpy(self->last, key.data, self->last_len);
    }
    self->left -= again ? 0 : 1;
    return !again;
}

/* Queues the entry of the last key, and takes over `value`. If the value is wanted but NULL, queues
 * the current exception, to be raised when the iteration reaches that entry. */
static void scan_push(struct core_scan *self, meshsync_table *handle, PyObject *value)
{
    PyObject *found = value;
    if (self->what == CORE_KEYS || (self->what == CORE_ITEMS && value != NULL)) {
        found = core_key_unpack(self->table, handle, (meshsync_bytes){self->last, self->last_len});
    }
    if (self->what == CORE_ITEMS && value != NULL) {
        PyObject *key = found;
        found = key == NULL ? NULL : PyTuple_Pack(2, key, value);
        Py_XDECREF(key);
        Py_DECREF(value);
    }
    if (found == NULL) {
        self->failed |= 1u << self->ready_count;
        found = core_take_exception();
    }
    self->ready[self->ready_count++] = found;
}

static meshsync_status scan_row(struct core_scan *self, meshsync_table *handle,
                                meshsync_error *error)
{
    meshsync_table_row row = {.size = sizeof row};
    const meshsync_status status = meshsync_table_next(handle, self->handle, &row, error);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_TYPE) {
        return status;
    }
    if (!scan_advance(self, row.key)) {
        return MESHSYNC_OK;
    }
    for (size_t i = 0; status == MESHSYNC_OK && i < row.cells_count; i++) {
        self->bytes += row.cells[i].bytes.len + row.cells[i].items_count;
    }
    scan_push(self, handle,
              status != MESHSYNC_OK ? core_raise(status, error)
              : core_table_merges(self->table, row.siblings_count)
                  ? core_table_merged(self->table, self->snapshot, row.key)
                  : core_row_to(self->table, handle, &row));
    return MESHSYNC_OK;
}

static meshsync_status scan_values(struct core_scan *self, meshsync_table *handle, size_t wanted,
                                   meshsync_error *error)
{
    meshsync_entry entries[SCAN_READY_MAX];
    size_t count = 0;
    const meshsync_status status = meshsync_scan_take(self->handle, entries, wanted, &count, error);
    for (size_t i = 0; i < count; i++) {
        if (scan_advance(self, entries[i].key)) {
            self->bytes += entries[i].value.bytes.len;
            scan_push(self, handle,
                      self->what == CORE_KEYS ? NULL
                      : core_table_merges(self->table, entries[i].siblings_count)
                          ? core_table_merged(self->table, self->snapshot, entries[i].key)
                          : core_value_to(&entries[i].value));
        }
    }
    return status;
}

/* Reads and converts the next batch, which may be empty. */
static meshsync_status scan_fill(struct core_scan *self, meshsync_table *handle,
                                 meshsync_error *error)
{
    const size_t wanted = self->wanted < self->left ? self->wanted : (size_t)self->left;
    meshsync_status status = wanted == 0 ? MESHSYNC_E_END : MESHSYNC_OK;
    self->ready_at = self->ready_count = self->failed = 0;
    self->bytes = 0;
    if (self->table->has_columns && self->what != CORE_KEYS) {
        while (status == MESHSYNC_OK && self->ready_count < wanted &&
               self->bytes <= SCAN_READY_BYTES) {
            status = scan_row(self, handle, error);
        }
    } else if (status == MESHSYNC_OK) {
        status = scan_values(self, handle, wanted, error);
    }
    /* A scan in a transaction must see the writes made while it runs, and a merge function must not
     * run for entries that the loop does not reach. */
    if (self->bytes > SCAN_READY_BYTES || self->snapshot->txn != NULL ||
        self->table->merge != NULL) {
        self->wanted = 1;
    } else if (self->wanted < SCAN_READY_MAX) {
        self->wanted *= 2;
    }
    if (self->ready_count > 0 && status != MESHSYNC_OK && status != MESHSYNC_E_END &&
        status != MESHSYNC_E_CANCELLED) {
        self->failed |= 1u << self->ready_count;
        (void)core_raise(status, error);
        self->ready[self->ready_count++] = core_take_exception();
        return MESHSYNC_E_END;
    }
    return status;
}

/* Moves the scan of a live table to the current state, because its own state was compacted. */
static int scan_catch_up(struct core_scan *self)
{
    meshsync_scan_close(self->handle);
    self->handle = NULL;
    return core_snapshot_replace(self->snapshot) != 0 ||
                   core_table_refresh(self->table, self->snapshot) < 0
               ? -1
               : scan_open(self, false);
}

/* Reads until an entry is ready or the scan has ended. The snapshot is locked. */
static int scan_read(struct core_scan *self)
{
    struct core_table *table = self->table;
    const bool live = table->snapshot == NULL && self->snapshot->txn == NULL;
    meshsync_error error;
    int failed = 0;
    while (failed == 0 && self->ready_at == self->ready_count && self->handle != NULL) {
        error.status = MESHSYNC_OK;
        meshsync_status status = core_snapshot_keep(self->snapshot, &error);
        if (status == MESHSYNC_OK) {
            const bool typed = table->has_columns || table->key_count > 0;
            meshsync_table *handle = typed ? core_table_borrow(table) : NULL;
            if (typed && handle == NULL) {
                return -1;
            }
            status = scan_fill(self, handle, &error);
            if (typed) {
                core_table_return(table, handle);
            }
        }
        if (status == MESHSYNC_E_EXPIRED && self->snapshot->held) {
            failed = scan_open(self, live);
            failed = failed > 0 ? scan_catch_up(self) : failed;
        } else if (status == MESHSYNC_E_FORGOTTEN && live) {
            failed = scan_catch_up(self);
        } else if (status == MESHSYNC_E_CANCELLED) { /* The loop can go on after Ctrl-C. */
            failed = scan_open(self, false) != 0 || core_raise(status, &error) == NULL ? -1 : 0;
        } else if (status != MESHSYNC_OK) {
            meshsync_scan_close(self->handle);
            self->handle = NULL;
            failed = status != MESHSYNC_E_END && core_raise(status, &error) == NULL ? -1 : 0;
        }
    }
    return failed;
}

static PyObject *scan_next(PyObject *object)
{
    struct core_scan *self = (struct core_scan *)object;
    if (self->ready_at < self->ready_count) {
        if (core_check(self->snapshot->space->node) != 0 ||
            core_snapshot_check(self->snapshot) != 0) {
            return NULL;
        }
    } else {
        /* list(table) runs no Python code that would notice Ctrl-C. */
        if (self->handle == NULL || PyErr_CheckSignals() != 0 ||
            core_snapshot_lock(self->snapshot) != 0) {
            return NULL;
        }
        const int failed = scan_read(self);
        core_snapshot_unlock(self->snapshot);
        if (failed != 0 || self->ready_at == self->ready_count) {
            return NULL;
        }
    }
    const uint32_t at = self->ready_at++;
    PyObject *found = self->ready[at];
    if ((self->failed & 1u << at) != 0) {
        PyErr_SetObject((PyObject *)Py_TYPE(found), found);
        Py_CLEAR(found);
    }
    return found;
}

static PyObject *scan_iter(PyObject *self)
{
    return Py_NewRef(self);
}

/* Counts the entries of a scan. Needs the GIL, but releases it while it reads. */
static meshsync_status scan_count(const struct core_snapshot *source, meshsync_scan *scan,
                                  Py_ssize_t *total, meshsync_error *error)
{
    meshsync_entry entries[SCAN_COUNT_BATCH];
    /* On an encrypted node, all values of a batch are in memory together. */
    const size_t wanted = source->space->node->encrypted ? SCAN_READY_MAX : SCAN_COUNT_BATCH;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && PyErr_CheckSignals() == 0) {
        PyThreadState *state = PyEval_SaveThread();
        for (int i = 0; status == MESHSYNC_OK && i < SCAN_COUNT_BATCHES; i++) {
            size_t count = 0;
            meshsync_snapshot_release(source->handle);
            status = meshsync_scan_take(scan, entries, wanted, &count, error);
            *total += (Py_ssize_t)count;
        }
        PyEval_RestoreThread(state);
    }
    return status;
}

Py_ssize_t core_scan_count(struct core_table *table, PyObject *part)
{
    struct core_range range;
    meshsync_scan *scan = NULL;
    meshsync_error error = {.status = 0};
    Py_ssize_t total = 0;
    if (core_range_from(part, &range) != 0) {
        return -1;
    }
    struct core_snapshot *source = core_table_source(table, false);
    if (source != NULL && core_snapshot_lock_long(source) == 0) {
        meshsync_status status =
            meshsync_scan_open(source->handle, table->name, &range.options, &scan, &error);
        if (status == MESHSYNC_OK) {
            status = scan_count(source, scan, &total, &error);
            meshsync_scan_close(scan);
        }
        core_snapshot_unlock(source);
        if (!PyErr_Occurred() && status != MESHSYNC_E_END && status != MESHSYNC_E_NOT_FOUND) {
            (void)core_raise(status, &error);
        }
    }
    Py_XDECREF((PyObject *)source);
    core_range_release(&range);
    return PyErr_Occurred() ? -1 : total;
}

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
    return core_add_type(module, &scan_spec, &core.scan);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Snapshots, and ordered walks over them. */
#include "core.h"

/* From this many bytes on in a batch, a scan goes on one by one: they wait in memory. */
enum { SCAN_READY_BYTES = 1 << 16 };

static struct core_turn *snapshot_turn(struct core_snapshot *snapshot)
{
    return snapshot->txn != NULL ? &snapshot->txn->turn : &snapshot->turn;
}

static int snapshot_check(const struct core_snapshot *self)
{
    if (self->handle == NULL) {
        (void)core_raise_words(MESHSYNC_E_CANCELLED, "the snapshot was closed: take another one");
        return -1;
    }
    return 0;
}

int core_snapshot_take(struct core_snapshot *self)
{
    if (core_turn_take(self->space->node, snapshot_turn(self)) != 0) {
        return -1;
    }
    if (snapshot_check(self) != 0) { /* Also when that happened while this thread waited. */
        core_snapshot_end(self);
        return -1;
    }
    return 0;
}

void core_snapshot_end(struct core_snapshot *self)
{
    core_turn_end(self->space->node, snapshot_turn(self));
}

/* version: the earlier one to show; NULL: the newest state, or what the transaction sees. */
static struct core_snapshot *snapshot_make(PyTypeObject *type, struct core_space *space,
                                           struct core_txn *txn, const char *version)
{
    meshsync_error error = {.status = 0};
    if (core_check(space->node) != 0) {
        return NULL;
    }
    if (txn != NULL && txn->handle == NULL) {
        return (struct core_snapshot *)core_raise_words(
            MESHSYNC_E_STATE, "the transaction has ended: read outside of it");
    }
    allocfunc allocate = (allocfunc)PyType_GetSlot(type, Py_tp_alloc);
    struct core_snapshot *self = (struct core_snapshot *)allocate(type, 0);
    if (self == NULL) {
        return NULL;
    }
    Py_INCREF((PyObject *)space);
    Py_XINCREF((PyObject *)txn);
    if (txn != NULL) {
        txn->has_read = true;
    }
    self->space = space;
    self->txn = txn;
    const meshsync_status status =
        txn != NULL       ? meshsync_txn_snapshot(txn->handle, &self->handle, &error)
        : version != NULL ? meshsync_snapshot_open_at(space->handle, version, &self->handle, &error)
                          : meshsync_snapshot_open(space->handle, &self->handle, &error);
    if (status != MESHSYNC_OK) {
        self->handle = NULL;
        Py_DECREF((PyObject *)self);
        return (struct core_snapshot *)core_raise(status, &error);
    }
    return self;
}

struct core_snapshot *core_snapshot_new(struct core_space *space, struct core_txn *txn)
{
    return snapshot_make(core.snapshot, space, txn, NULL);
}

/* Snapshot(space, version=None) */
static PyObject *snapshot_new(PyTypeObject *type, PyObject *args, PyObject *keywords)
{
    struct core_space *space = NULL;
    const char *version = NULL;
    (void)keywords;
    return !PyArg_ParseTuple(args, "O!|z", core.space, &space, &version)
               ? NULL
               : (PyObject *)snapshot_make(type, space, NULL, version);
}

static void snapshot_release(struct core_snapshot *self)
{
    const struct core_node *node = self->space->node;
    if (self->handle != NULL && self->txn == NULL && !node->closed && node->forks == core.forks) {
        self->late = self->handle;
    }
    self->handle = NULL;
    core_snapshot_close_late(self);
}

static void snapshot_dealloc(PyObject *object)
{
    struct core_snapshot *self = (struct core_snapshot *)object;
    snapshot_release(self);
    Py_CLEAR(self->txn);
    Py_CLEAR(self->space);
    core_free(object);
}

static PyObject *snapshot_close(struct core_snapshot *self, PyObject *args)
{
    struct core_node *node = self->space->node;
    (void)args;
    if (self->handle != NULL && !node->closed && node->forks == core.forks) {
        if (core_turn_take(node, snapshot_turn(self)) != 0) {
            return NULL;
        }
        snapshot_release(self);
        core_turn_end(node, snapshot_turn(self));
    }
    Py_RETURN_NONE;
}

PyObject *core_siblings(struct core_snapshot *snapshot, uint32_t count)
{
    PyObject *all = PyList_New(0);
    for (uint32_t i = 0; all != NULL && i < count; i++) {
        meshsync_sibling sibling;
        meshsync_error error = {.status = 0};
        const meshsync_status status = meshsync_sibling_at(snapshot->handle, i, &sibling, &error);
        if (status == MESHSYNC_E_END) {
            break;
        }
        PyObject *one = status != MESHSYNC_OK
                            ? core_raise(status, &error)
                            : Py_BuildValue("NNK", core_value_to(&sibling.value),
                                            core_hex(sibling.device, sizeof sibling.device),
                                            (unsigned long long)sibling.hlc);
        if (one == NULL || PyList_Append(all, one) != 0) {
            Py_CLEAR(all);
        }
        Py_XDECREF(one);
    }
    return all;
}

/* (value, context, [(value, device, hlc), ...]): the last is there when there are several. A path
 * that holds nothing has None for a value and an empty list. */
static PyObject *snapshot_entry(struct core_snapshot *self, PyObject *args)
{
    const char *collection = NULL;
    PyObject *key = NULL, *found = NULL;
    struct core_path path;
    meshsync_entry entry;
    meshsync_error error = {.status = 0};
    if (!PyArg_ParseTuple(args, "sO", &collection, &key) || core_path_from(key, &path) != 0) {
        return NULL;
    }
    if (core_snapshot_take(self) == 0) {
        const meshsync_status status =
            meshsync_get(self->handle, collection, &path.path, &entry, &error);
        if (status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND) {
            const bool some = status == MESHSYNC_OK;
            PyObject *context = PyBytes_FromStringAndSize((const char *)entry.context.data,
                                                          (Py_ssize_t)entry.context.len);
            PyObject *value = some ? core_value_to(&entry.value) : Py_BuildValue("");
            found = Py_BuildValue("NNNi", value, context,
                                  core_siblings(self, some ? entry.siblings_count : 0),
                                  some ? (int)entry.kind : -1);
        } else {
            (void)core_raise(status, &error);
        }
        core_snapshot_end(self);
    }
    core_path_end(&path);
    return found;
}

/* When the value at a key ends, in Unix ms; 0: never. None: there is no value. */
static PyObject *snapshot_due(struct core_snapshot *self, PyObject *args)
{
    const char *collection = NULL;
    PyObject *key = NULL, *found = NULL;
    struct core_path path;
    meshsync_entry entry;
    meshsync_error error = {.status = 0};
    uint64_t due_ms = 0;
    if (!PyArg_ParseTuple(args, "sO", &collection, &key) || core_path_from(key, &path) != 0) {
        return NULL;
    }
    if (core_snapshot_take(self) == 0) {
        meshsync_status status = meshsync_get(self->handle, collection, &path.path, &entry, &error);
        if (status == MESHSYNC_OK) {
            status = meshsync_entry_due(self->handle, &due_ms, &error);
        }
        found = status == MESHSYNC_OK            ? PyLong_FromUnsignedLongLong(due_ms)
                : status == MESHSYNC_E_NOT_FOUND ? Py_BuildValue("")
                                                 : core_raise(status, &error);
        core_snapshot_end(self);
    }
    core_path_end(&path);
    return found;
}

static PyObject *snapshot_contains(struct core_snapshot *self, PyObject *args)
{
    const char *collection = NULL;
    PyObject *key = NULL, *element = NULL, *kept = NULL;
    meshsync_bytes key_bytes, element_bytes;
    meshsync_error error = {.status = 0};
    if (!PyArg_ParseTuple(args, "sOO", &collection, &key, &element) ||
        core_bytes_from(key, &key_bytes, &kept) != 0 ||
        core_bytes_from(element, &element_bytes, &kept) != 0 || core_snapshot_take(self) != 0) {
        Py_XDECREF(kept);
        return NULL;
    }
    const meshsync_status status =
        meshsync_set_contains(self->handle, collection, key_bytes, element_bytes, &error);
    core_snapshot_end(self);
    Py_XDECREF(kept);
    return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND
               ? PyBool_FromLong(status == MESHSYNC_OK)
               : core_raise(status, &error);
}

/* The version of the last erasure that it has; "": none. */
static PyObject *snapshot_erased(struct core_snapshot *self, PyObject *args)
{
    char text[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_token version = {.len = 0};
    meshsync_error error = {.status = 0};
    (void)args;
    if (core_snapshot_take(self) != 0) {
        return NULL;
    }
    const meshsync_status status = meshsync_snapshot_erased(self->handle, &version, &error);
    core_snapshot_end(self);
    meshsync_token_format(&version, text);
    return status != MESHSYNC_OK ? core_raise(status, &error)
                                 : PyUnicode_FromString(version.len > 0 ? text : "");
}

/* (version, digest) of what the snapshot shows. */
static PyObject *snapshot_info(struct core_snapshot *self, PyObject *args)
{
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_snapshot_info info = {.size = sizeof info};
    meshsync_error error = {.status = 0};
    (void)args;
    if (core_snapshot_take(self) != 0) {
        return NULL;
    }
    const meshsync_status status = meshsync_snapshot_get_info(self->handle, &info, &error);
    core_snapshot_end(self);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_LIMIT) {
        return core_raise(status, &error);
    }
    meshsync_token_format(&info.version, version);
    return Py_BuildValue("sN", version, core_hex(info.digest, sizeof info.digest));
}

/* A watch that begins there tells what the snapshot does not show yet. */
static PyObject *snapshot_cursor(struct core_snapshot *self, PyObject *args)
{
    char text[2 * MESHSYNC_CURSOR_BYTES_MAX];
    meshsync_cursor cursor = {.len = 0};
    meshsync_error error = {.status = 0};
    (void)args;
    if (core_snapshot_take(self) != 0) {
        return NULL;
    }
    const meshsync_status status = meshsync_snapshot_cursor(self->handle, &cursor, &error);
    core_snapshot_end(self);
    meshsync_cursor_format(&cursor, text);
    return status != MESHSYNC_OK ? core_raise(status, &error) : PyUnicode_FromString(text);
}

/* What names the content of one collection, or None when the snapshot does not have it: its digest,
 * and the number of values that have ended but still count in that. */
static PyObject *snapshot_collection(struct core_snapshot *self, PyObject *args)
{
    const char *name = NULL;
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_error error = {.status = 0};
    if (!PyArg_ParseTuple(args, "s", &name) || core_snapshot_take(self) != 0) {
        return NULL;
    }
    uint64_t ended = 0;
    meshsync_status status = meshsync_snapshot_collection(self->handle, name, &info, &error);
    if (status == MESHSYNC_OK) {
        status = meshsync_snapshot_ended(self->handle, name, &ended, &error);
    }
    core_snapshot_end(self);
    if (status == MESHSYNC_E_NOT_FOUND) {
        Py_RETURN_NONE;
    }
    if (status != MESHSYNC_OK) {
        return core_raise(status, &error);
    }
    char text[2 * MESHSYNC_DIGEST_BYTES + 1];
    meshsync_hex_format(info.digest, sizeof info.digest, text);
    return ended == 0 ? PyUnicode_FromString(text)
                      : PyUnicode_FromFormat("%s less %llu", text, (unsigned long long)ended);
}

/* Scans. */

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
    /* A transaction shows its own later writes, and siblings can be had of the last entry only. */
    const bool one_by_one = what == CORE_CONFLICTS || snapshot->txn != NULL || table->merge != NULL;
    self->wanted = one_by_one ? 0 : 1;
    if (scan_range(range, &below, &options, &kept) != 0 || core_snapshot_take(snapshot) != 0) {
        Py_CLEAR(self);
    } else {
        /* A limit would count fields. */
        self->deep = what == CORE_FIELDS && options.limit == 0;
        options.deep = self->deep ? 1 : 0;
        const meshsync_status status =
            scan_open(self, table == NULL ? NULL : table->name, &options, &error);
        core_snapshot_end(snapshot);
        self->below = (uint32_t)options.below.parts_count;
        if (status != MESHSYNC_OK) {
            self->handle = NULL;
            Py_CLEAR(self);
            (void)core_raise(status, &error);
        }
    }
    core_path_end(&below);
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

/* The key is plain. */
static PyObject *scan_show(struct core_scan *self, meshsync_bytes bytes,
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

/* The next entry, read as it is now; its siblings can be had. */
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
        *found = scan_show(self, key, &entry);
    }
    return status;
}

/* Makes objects of the next entries. One that fails raises when its turn comes. */
static meshsync_status scan_fill(struct core_scan *self, meshsync_error *error)
{
    meshsync_entry entries[CORE_READY_MAX];
    size_t count = 0, bytes = 0;
    const meshsync_status status =
        meshsync_scan_take(self->handle, entries, self->wanted, &count, error);
    uint32_t failed = 0;
    for (size_t i = 0; i < count; i++) {
        PyObject *found = scan_show(self, entries[i].key, &entries[i]);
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
    return count > 0 ? MESHSYNC_OK : status; /* A failure behind them comes again. */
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
        return core_check(self->snapshot->space->node) != 0 || snapshot_check(self->snapshot) != 0
                   ? NULL
                   : scan_ready(self);
    }
    if (self->handle == NULL || core_snapshot_take(self->snapshot) != 0) {
        return NULL; /* Ended before, or with an exception. */
    }
    error.status = MESHSYNC_OK;
    /* Another thread may have taken the next ones, or the last one, meanwhile. */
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
    core_snapshot_end(self->snapshot);
    return found;
}

static PyObject *scan_iter(PyObject *self)
{
    Py_INCREF((PyObject *)self);
    return self;
}

static PyObject *snapshot_conflicts(struct core_snapshot *self, PyObject *args)
{
    (void)args;
    return core_scan_new(NULL, self, NULL, CORE_CONFLICTS);
}

static PyMethodDef snapshot_methods[] = {
    {"close", (PyCFunction)snapshot_close, METH_NOARGS, NULL},
    {"_entry", (PyCFunction)snapshot_entry, METH_VARARGS, NULL},
    {"_due", (PyCFunction)snapshot_due, METH_VARARGS, NULL},
    {"_cursor", (PyCFunction)snapshot_cursor, METH_NOARGS, NULL},
    {"_info", (PyCFunction)snapshot_info, METH_NOARGS, NULL},
    {"_erased", (PyCFunction)snapshot_erased, METH_NOARGS, NULL},
    {"_collection", (PyCFunction)snapshot_collection, METH_VARARGS, NULL},
    {"_contains", (PyCFunction)snapshot_contains, METH_VARARGS, NULL},
    {"_conflicts", (PyCFunction)snapshot_conflicts, METH_NOARGS, NULL},
    {NULL, NULL, 0, NULL},
};
static PyType_Slot snapshot_slots[] = {
    {Py_tp_new, (void *)snapshot_new},
    {Py_tp_dealloc, (void *)snapshot_dealloc},
    {Py_tp_methods, snapshot_methods},
    {0, NULL},
};
static PyType_Spec snapshot_spec = {
    .name = "meshsync._core.Snapshot",
    .basicsize = sizeof(struct core_snapshot),
    .flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_BASETYPE,
    .slots = snapshot_slots,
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

int core_add_read(PyObject *module)
{
    return core_add_type(module, &snapshot_spec, &core.snapshot) != 0
               ? -1
               : core_add_type(module, &scan_spec, &core.scan);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Implements _core.Snapshot: opening, locking and closing a snapshot, and point lookups in it. */
#include "core.h"

#include <meshsync/validator.h>

#include "stream.h"

/* A snapshot with a very short maximum age can expire again before it is held. */
enum { SNAPSHOT_RESUMES_MAX = 100 };

/* The snapshots that do not belong to a transaction. */
static struct core_snapshot *snapshots;

static bool snapshot_is_usable(const struct core_snapshot *self)
{
    return self->handle != NULL && !self->space->node->closed &&
           self->space->node->forks == core.forks;
}

static struct core_lock *snapshot_lock_of(struct core_snapshot *snapshot)
{
    return snapshot->txn != NULL ? &snapshot->txn->lock : &snapshot->lock;
}

int core_snapshot_check(const struct core_snapshot *self)
{
    if (self->handle == NULL) {
        (void)core_raise_message(MESHSYNC_E_CANCELLED,
                                 "the snapshot is closed: take another snapshot");
        return -1;
    }
    return 0;
}

meshsync_status core_snapshot_keep(struct core_snapshot *self, meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    for (int i = 0; status == MESHSYNC_OK && !self->held && self->txn == NULL; i++) {
        status = meshsync_snapshot_hold(self->handle, error);
        self->held = status == MESHSYNC_OK;
        if (status == MESHSYNC_E_EXPIRED && i < SNAPSHOT_RESUMES_MAX) {
            status = meshsync_snapshot_resume(self->handle, error);
        }
    }
    return status;
}

static int snapshot_keep_or_unlock(struct core_snapshot *self)
{
    meshsync_error error;
    error.status = MESHSYNC_OK;
    const meshsync_status status = core_snapshot_keep(self, &error);
    if (status != MESHSYNC_OK) {
        core_snapshot_unlock(self);
        (void)core_raise(status, &error);
        return -1;
    }
    return 0;
}

int core_snapshot_lock(struct core_snapshot *self)
{
    if (core_lock_object(self->space->node, snapshot_lock_of(self)) != 0) {
        return -1;
    }
    if (core_snapshot_check(self) != 0) { /* The snapshot may have been closed while this thread
                                             waited for the lock. */
        core_snapshot_unlock(self);
        return -1;
    }
    /* Earlier values have all been converted, and the views of an encrypted node are copies. */
    if (self->space->node->encrypted) {
        meshsync_snapshot_release(self->handle);
    }
    return self->lasting ? snapshot_keep_or_unlock(self) : 0;
}

int core_snapshot_lock_long(struct core_snapshot *self)
{
    return core_snapshot_lock(self) != 0 ? -1 : snapshot_keep_or_unlock(self);
}

void core_snapshot_unlock(struct core_snapshot *self)
{
    if (self->held) {
        meshsync_snapshot_let_go(self->handle);
        self->held = false;
    }
    core_unlock_object(self->space->node, snapshot_lock_of(self));
}

/* Merge functions are Python's, so the library must return the keys that need one. */
static meshsync_status snapshot_adopt(meshsync_status opened, meshsync_snapshot *const *handle)
{
    return opened == MESHSYNC_OK
               ? meshsync_snapshot_use_rules(*handle, MESHSYNC_RULES_UNMERGED, NULL)
               : opened;
}

/* Opens the snapshot of `txn`. If `txn` is NULL, opens the state at `version`, or the latest state
 * if `version` is NULL too. */
static struct core_snapshot *snapshot_make(PyTypeObject *type, struct core_space *space,
                                           struct core_txn *txn, const char *version)
{
    meshsync_error error = {.status = 0};
    if (core_check(space->node) != 0) {
        return NULL;
    }
    if (txn != NULL && txn->handle == NULL) {
        return (struct core_snapshot *)core_raise_message(
            MESHSYNC_E_STATE, "the transaction has ended: read outside it");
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
    if (snapshot_adopt(status, &self->handle) != MESHSYNC_OK) {
        self->handle = NULL;
        Py_DECREF((PyObject *)self);
        return (struct core_snapshot *)core_raise(status, &error);
    }
    self->lasting = version != NULL;
    if (txn == NULL) {
        self->next = snapshots;
        self->link = &snapshots;
        if (snapshots != NULL) {
            snapshots->link = &self->next;
        }
        snapshots = self;
    }
    return self;
}

struct core_snapshot *core_snapshot_new(struct core_space *space, struct core_txn *txn)
{
    return snapshot_make(core.snapshot, space, txn, NULL);
}

int core_snapshot_replace(struct core_snapshot *self)
{
    meshsync_error error = {.status = 0};
    meshsync_snapshot_close(self->handle);
    self->held = false;
    meshsync_status status = snapshot_adopt(
        meshsync_snapshot_open(self->space->handle, &self->handle, &error), &self->handle);
    if (status == MESHSYNC_OK) {
        status = core_snapshot_keep(self, &error);
    }
    return status != MESHSYNC_OK && core_raise(status, &error) == NULL ? -1 : 0;
}

struct core_snapshot *core_snapshot_latest(struct core_space *space, struct core_snapshot **owner)
{
    struct core_snapshot *latest = space->latest;
    if (core_check(space->node) != 0) {
        return NULL;
    }
    if (latest == NULL) {
        latest = core_snapshot_new(space, NULL);
        if (latest == NULL || space->latest != NULL) { /* A finalizer may have made one too. */
            return latest;
        }
        space->latest = *owner = latest;
    } else if (latest->lock.owner != 0 ||
               (latest->handle == NULL
                    ? snapshot_adopt(meshsync_snapshot_open(space->handle, &latest->handle, NULL),
                                     &latest->handle)
                    : meshsync_snapshot_renew(latest->handle, NULL)) != MESHSYNC_OK) {
        return core_snapshot_new(space, NULL); /* This also reports the error. */
    } else if (*owner == NULL) {
        *owner = (struct core_snapshot *)Py_NewRef((PyObject *)latest);
    }
    return (struct core_snapshot *)Py_NewRef((PyObject *)latest);
}

void core_snapshot_release_latest(struct core_space *space)
{
    struct core_snapshot *latest = space->latest;
    if (latest != NULL && latest->lock.owner == 0 && snapshot_is_usable(latest)) {
        meshsync_snapshot_close(latest->handle);
        latest->handle = NULL;
    }
}

/* sweep(): releases the pages of idle lookup snapshots and of expired snapshots. The library
 * releases those only when they are used, which an abandoned iterator never is. */
static PyObject *snapshot_sweep(PyObject *module, PyObject *args)
{
    (void)module;
    (void)args;
    core_streams_sweep();
    for (struct core_snapshot *at = snapshots; at != NULL; at = at->next) {
        uint64_t due_ms = 0;
        if (at == at->space->latest) {
            core_snapshot_release_latest(at->space);
        } else if (at->lock.owner == 0 && snapshot_is_usable(at)) {
            (void)!meshsync_entry_due(at->handle, &due_ms, NULL); /* Any read checks the age. */
        }
    }
    Py_RETURN_NONE;
}

/* Snapshot(space, version=None, lasting=False) */
static PyObject *snapshot_new(PyTypeObject *type, PyObject *args, PyObject *keywords)
{
    struct core_space *space = NULL;
    const char *version = NULL;
    int lasting = 0;
    (void)keywords;
    struct core_snapshot *self =
        PyArg_ParseTuple(args, "O!|zp", core.space, &space, &version, &lasting)
            ? snapshot_make(type, space, NULL, version)
            : NULL;
    if (self != NULL && lasting) {
        self->lasting = true;
    }
    return (PyObject *)self;
}

void core_snapshot_close_deferred(struct core_snapshot *snapshot)
{
    const struct core_node *node = snapshot->space->node;
    if (snapshot->deferred != NULL && snapshot->views == 0) {
        if (!node->closed && node->forks == core.forks) {
            meshsync_snapshot_close(snapshot->deferred);
        }
        snapshot->deferred = NULL;
    }
}

static void snapshot_release(struct core_snapshot *self)
{
    if (self->txn == NULL && snapshot_is_usable(self)) {
        self->deferred = self->handle;
    }
    self->handle = NULL;
    core_snapshot_close_deferred(self);
}

static void snapshot_dealloc(PyObject *object)
{
    struct core_snapshot *self = (struct core_snapshot *)object;
    snapshot_release(self);
    if (self->link != NULL) {
        *self->link = self->next;
        if (self->next != NULL) {
            self->next->link = self->link;
        }
    }
    if (self->space->latest == self) {
        self->space->latest = NULL;
    }
    Py_CLEAR(self->txn);
    Py_CLEAR(self->space);
    core_free(object);
}

static PyObject *snapshot_close(struct core_snapshot *self, PyObject *args)
{
    struct core_node *node = self->space->node;
    (void)args;
    if (snapshot_is_usable(self)) {
        if (core_lock_object(node, snapshot_lock_of(self)) != 0) {
            return NULL;
        }
        snapshot_release(self);
        core_unlock_object(node, snapshot_lock_of(self));
    }
    Py_RETURN_NONE;
}

/* _conflicts(): returns a list of the (collection, stored key) pairs that have siblings. */
static PyObject *snapshot_conflicts(struct core_snapshot *self, PyObject *args)
{
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    meshsync_error error = {.status = 0};
    (void)args;
    if (core_snapshot_lock_long(self) != 0) {
        return NULL;
    }
    PyObject *all = PyList_New(0);
    meshsync_status status = meshsync_conflicts_open(self->handle, &scan, &error);
    while (all != NULL && status == MESHSYNC_OK &&
           (status = meshsync_scan_next(scan, &entry, &error)) == MESHSYNC_OK) {
        PyObject *one = Py_BuildValue("sN", meshsync_scan_collection(scan), core_key(entry.key, 0));
        if (one == NULL || PyList_Append(all, one) != 0 || PyErr_CheckSignals() != 0) {
            Py_CLEAR(all);
        }
        Py_XDECREF(one);
        meshsync_snapshot_release(self->handle);
    }
    meshsync_scan_close(scan);
    core_snapshot_unlock(self);
    if (all != NULL && status != MESHSYNC_E_END) {
        Py_DECREF(all);
        return core_raise(status, &error);
    }
    return all;
}

/* _entry(table, key): returns (value, kind). For an absent key, kind is -1. */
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
    if (core_snapshot_lock(self) == 0) {
        const meshsync_status status =
            meshsync_get(self->handle, collection, &path.path, &entry, &error);
        if (status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND) {
            const bool some = status == MESHSYNC_OK;
            found = Py_BuildValue("Ni", some ? core_value_to(&entry.value) : Py_BuildValue(""),
                                  some ? (int)entry.kind : -1);
        } else {
            (void)core_raise(status, &error);
        }
        core_snapshot_unlock(self);
    }
    core_path_release(&path);
    return found;
}

/* _due(table, key): returns the expiry time in Unix milliseconds, 0 if the value never expires, or
 * None if the key is absent. */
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
    if (core_snapshot_lock(self) == 0) {
        meshsync_status status = meshsync_get(self->handle, collection, &path.path, &entry, &error);
        if (status == MESHSYNC_OK) {
            status = meshsync_entry_due(self->handle, &due_ms, &error);
        }
        found = status == MESHSYNC_OK            ? PyLong_FromUnsignedLongLong(due_ms)
                : status == MESHSYNC_E_NOT_FOUND ? Py_BuildValue("")
                                                 : core_raise(status, &error);
        core_snapshot_unlock(self);
    }
    core_path_release(&path);
    return found;
}

static bool snapshot_same_value(const meshsync_value *a, const meshsync_value *b)
{
    if (a->type != b->type) {
        return false;
    }
    switch (a->type) {
    case MESHSYNC_VALUE_NIL: return true;
    case MESHSYNC_VALUE_BOOL:
    case MESHSYNC_VALUE_INT: return a->integer == b->integer;
    case MESHSYNC_VALUE_FLOAT: {
        uint64_t bits[2]; /* NaN equals itself, and -0.0 differs from 0.0. */
        memcpy(&bits[0], &a->real, sizeof bits[0]);
        memcpy(&bits[1], &b->real, sizeof bits[1]);
        return bits[0] == bits[1];
    }
    default:
        return a->bytes.len == b->bytes.len &&
               (a->bytes.len == 0 || memcmp(a->bytes.data, b->bytes.data, a->bytes.len) == 0);
    }
}

/* _holds(table, key, value): returns whether the key reads as this value, without expiry. */
static PyObject *snapshot_holds(struct core_snapshot *self, PyObject *args)
{
    const char *collection = NULL;
    PyObject *key = NULL, *object = NULL, *holds = NULL;
    struct core_path path;
    struct core_value value;
    meshsync_entry entry;
    meshsync_error error = {.status = 0};
    uint64_t due_ms = 0;
    if (!PyArg_ParseTuple(args, "sOO", &collection, &key, &object) ||
        core_path_from(key, &path) != 0) {
        return NULL;
    }
    const bool encoded = core_value_from(object, &value) == 0;
    if (encoded && core_snapshot_lock(self) == 0) {
        meshsync_status status = meshsync_get(self->handle, collection, &path.path, &entry, &error);
        const bool same = status == MESHSYNC_OK && entry.kind == 0 &&
                          snapshot_same_value(&entry.value, &value.value);
        status = same ? meshsync_entry_due(self->handle, &due_ms, &error) : status;
        holds = status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND
                    ? PyBool_FromLong(same && due_ms == 0)
                    : core_raise(status, &error);
        core_snapshot_unlock(self);
    }
    if (encoded) {
        core_value_release(&value);
    }
    core_path_release(&path);
    return holds;
}

static PyObject *snapshot_list_fields(struct core_snapshot *self, const char *collection,
                                      meshsync_path below)
{
    const meshsync_scan_options options = {.size = sizeof options, .below = below};
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    meshsync_error error = {.status = 0};
    PyObject *fields = PyDict_New();
    meshsync_status status = meshsync_scan_open(self->handle, collection, &options, &scan, &error);
    while (fields != NULL && status == MESHSYNC_OK &&
           (status = meshsync_scan_next(scan, &entry, &error)) == MESHSYNC_OK) {
        PyObject *name = core_key(entry.key, (uint32_t)below.parts_count);
        PyObject *kind = name == NULL ? NULL : PyLong_FromLong(entry.kind);
        if (kind == NULL || PyDict_SetItem(fields, name, kind) != 0) {
            Py_CLEAR(fields);
        }
        Py_XDECREF(name);
        Py_XDECREF(kind);
        meshsync_snapshot_release(self->handle);
    }
    meshsync_scan_close(scan);
    if (fields != NULL && status != MESHSYNC_E_END) {
        Py_DECREF(fields);
        return core_raise(status, &error);
    }
    return fields;
}

/* _fields(table, key): returns the kind of each field of a map by name, even if it is in
 * quarantine. */
static PyObject *snapshot_fields(struct core_snapshot *self, PyObject *args)
{
    const char *collection = NULL;
    PyObject *key = NULL, *fields = NULL;
    struct core_path path;
    if (!PyArg_ParseTuple(args, "sO", &collection, &key) || core_path_from(key, &path) != 0) {
        return NULL;
    }
    if (core_snapshot_lock(self) == 0) {
        (void)!meshsync_snapshot_use_rules(self->handle, MESHSYNC_RULES_IGNORE, NULL);
        fields = snapshot_list_fields(self, collection, path.path);
        (void)!meshsync_snapshot_use_rules(self->handle, MESHSYNC_RULES_APPLY, NULL);
        core_snapshot_unlock(self);
    }
    core_path_release(&path);
    return fields;
}

static PyObject *snapshot_contains(struct core_snapshot *self, PyObject *args)
{
    const char *collection = NULL;
    PyObject *key = NULL, *element = NULL, *kept = NULL;
    meshsync_bytes key_bytes, element_bytes;
    meshsync_error error = {.status = 0};
    if (!PyArg_ParseTuple(args, "sOO", &collection, &key, &element) ||
        core_bytes_from(key, &key_bytes, &kept) != 0 ||
        core_bytes_from(element, &element_bytes, &kept) != 0 || core_snapshot_lock(self) != 0) {
        Py_XDECREF(kept);
        return NULL;
    }
    const meshsync_status status =
        meshsync_set_contains(self->handle, collection, key_bytes, element_bytes, &error);
    core_snapshot_unlock(self);
    Py_XDECREF(kept);
    return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND
               ? PyBool_FromLong(status == MESHSYNC_OK)
               : core_raise(status, &error);
}

/* _erased(): returns the version of the latest erasure in the snapshot, or "" if there is none. */
static PyObject *snapshot_erased(struct core_snapshot *self, PyObject *args)
{
    char text[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_token version = {.len = 0};
    meshsync_error error = {.status = 0};
    (void)args;
    if (core_snapshot_lock(self) != 0) {
        return NULL;
    }
    const meshsync_status status = meshsync_snapshot_erased(self->handle, &version, &error);
    core_snapshot_unlock(self);
    meshsync_token_format(&version, text);
    return status != MESHSYNC_OK ? core_raise(status, &error)
                                 : PyUnicode_FromString(version.len > 0 ? text : "");
}

/* _info(): returns the snapshot's (version, digest). */
static PyObject *snapshot_info(struct core_snapshot *self, PyObject *args)
{
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_snapshot_info info = {.size = sizeof info};
    meshsync_error error = {.status = 0};
    (void)args;
    if (core_snapshot_lock(self) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(self->space->node);
    const meshsync_status status = meshsync_snapshot_get_info(self->handle, &info, &error);
    core_acquire_gil(self->space->node, state);
    core_snapshot_unlock(self);
    if (status != MESHSYNC_OK) {
        return core_raise(status, &error);
    }
    meshsync_token_format(&info.version, version);
    return Py_BuildValue("sN", version, core_hex(info.digest, sizeof info.digest));
}

/* _cursor(): returns the snapshot's position in the change feed. A watch that starts there reports
 * all later changes. */
static PyObject *snapshot_cursor(struct core_snapshot *self, PyObject *args)
{
    char text[2 * MESHSYNC_CURSOR_BYTES_MAX];
    meshsync_cursor cursor = {.len = 0};
    meshsync_error error = {.status = 0};
    (void)args;
    if (core_snapshot_lock(self) != 0) {
        return NULL;
    }
    const meshsync_status status = meshsync_snapshot_cursor(self->handle, &cursor, &error);
    core_snapshot_unlock(self);
    meshsync_cursor_format(&cursor, text);
    return status != MESHSYNC_OK ? core_raise(status, &error) : PyUnicode_FromString(text);
}

/* _collection(name): returns a string that identifies a collection's content, or None if the
 * collection is absent. The string is the collection's digest. The digest does not change when a
 * value expires, so the number of expired values is appended. */
static PyObject *snapshot_collection(struct core_snapshot *self, PyObject *args)
{
    const char *name = NULL;
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_error error = {.status = 0};
    if (!PyArg_ParseTuple(args, "s", &name) || core_snapshot_lock(self) != 0) {
        return NULL;
    }
    uint64_t ended = 0;
    meshsync_status status = meshsync_snapshot_collection(self->handle, name, &info, &error);
    if (status == MESHSYNC_OK) {
        status = meshsync_snapshot_ended(self->handle, name, &ended, &error);
    }
    core_snapshot_unlock(self);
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

static PyMethodDef snapshot_methods[] = {
    {"close", (PyCFunction)snapshot_close, METH_NOARGS, NULL},
    {"_entry", (PyCFunction)snapshot_entry, METH_VARARGS, NULL},
    {"_due", (PyCFunction)snapshot_due, METH_VARARGS, NULL},
    {"_holds", (PyCFunction)snapshot_holds, METH_VARARGS, NULL},
    {"_fields", (PyCFunction)snapshot_fields, METH_VARARGS, NULL},
    {"_cursor", (PyCFunction)snapshot_cursor, METH_NOARGS, NULL},
    {"_info", (PyCFunction)snapshot_info, METH_NOARGS, NULL},
    {"_erased", (PyCFunction)snapshot_erased, METH_NOARGS, NULL},
    {"_collection", (PyCFunction)snapshot_collection, METH_VARARGS, NULL},
    {"_conflicts", (PyCFunction)snapshot_conflicts, METH_NOARGS, NULL},
    {"_contains", (PyCFunction)snapshot_contains, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};
static PyMethodDef snapshot_functions[] = {
    {"sweep", snapshot_sweep, METH_NOARGS, NULL},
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

int core_add_snapshot(PyObject *module)
{
    return core_add_type(module, &snapshot_spec, &core.snapshot) != 0
               ? -1
               : core_add_functions(module, snapshot_functions);
}

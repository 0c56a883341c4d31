/* SPDX-License-Identifier: Apache-2.0 */
/* Implements _core.Table, the mapping type on which tables, counters, sets and maps are built. */
#include "core.h"

#include <meshsync/validator.h>

#include <string.h>

#include <stdio.h>

/* Table(space, name, snapshot or None, merge or None, options or None). Without options, the object
 * reads and writes values as they are stored. See core_table_init() for the options. */
static PyObject *table_new(PyTypeObject *type, PyObject *args, PyObject *keywords)
{
    struct core_space *space = NULL;
    const char *name = NULL;
    Py_ssize_t name_len = 0;
    PyObject *snapshot = NULL, *merge = NULL, *options = NULL;
    (void)keywords;
    if (!PyArg_ParseTuple(args, "O!s#OOO", core.space, &space, &name, &name_len, &snapshot, &merge,
                          &options)) {
        return NULL;
    }
    if (name_len < 1 || name_len > MESHSYNC_NAME_BYTES_MAX) {
        return PyErr_Format(PyExc_ValueError, "a table name must have 1 to %d bytes, not %zd",
                            MESHSYNC_NAME_BYTES_MAX, name_len);
    }
    if (snapshot != Py_None && !PyObject_TypeCheck(snapshot, core.snapshot)) {
        return PyErr_Format(PyExc_TypeError, "expected a snapshot, not %R", snapshot);
    }
    allocfunc allocate = (allocfunc)PyType_GetSlot(type, Py_tp_alloc);
    struct core_table *self = (struct core_table *)allocate(type, 0);
    if (self == NULL) {
        return NULL;
    }
    self->space = (struct core_space *)Py_NewRef((PyObject *)space);
    self->snapshot = snapshot == Py_None ? NULL : (struct core_snapshot *)Py_NewRef(snapshot);
    self->merge = merge == Py_None ? NULL : Py_NewRef(merge);
    snprintf(self->name, sizeof self->name, "%s", name);
    if (options != Py_None &&
        (core_table_init(self, options) != 0 || core_table_refresh_now(self) < 0)) {
        Py_CLEAR(self);
    }
    return (PyObject *)self;
}

static void table_dealloc(PyObject *object)
{
    struct core_table *self = (struct core_table *)object;
    core_table_fini(self);
    Py_CLEAR(self->snapshot);
    Py_CLEAR(self->latest);
    Py_CLEAR(self->merge);
    Py_CLEAR(self->space);
    core_free(object);
}

/* See core_table_find(). */
static PyObject *table_find(struct core_table *self, PyObject *key, bool value_wanted)
{
    PyObject *found = NULL;
    struct core_snapshot *source = core_table_source(self, true);
    if (source != NULL && core_snapshot_lock(source) == 0) {
        found = core_table_find(self, source, key, value_wanted);
        core_snapshot_unlock(source);
    }
    Py_XDECREF((PyObject *)source);
    return found;
}

static PyObject *table_not_found(PyObject *key, bool hidden)
{
    PyObject *text =
        hidden ? PyUnicode_FromFormat(
                     "%R is hidden by the rules of its table: see space.quarantine()", key)
               : PyObject_Repr(key);
    const char *message = text == NULL ? NULL : PyUnicode_AsUTF8AndSize(text, NULL);
    if (message != NULL) {
        (void)core_raise_message(MESHSYNC_E_NOT_FOUND, message);
    }
    Py_XDECREF(text);
    return NULL;
}

static int table_contains(PyObject *self, PyObject *key)
{
    PyObject *found = table_find((struct core_table *)self, key, false);
    Py_XDECREF(found);
    return found != NULL ? 1 : PyErr_Occurred() ? -1 : 0;
}

static PyObject *table_get(PyObject *self, PyObject *const *args, Py_ssize_t count)
{
    if (count < 1 || count > 2) {
        return PyErr_Format(PyExc_TypeError, "get() takes 1 or 2 arguments, not %zd", count);
    }
    PyObject *found = table_find((struct core_table *)self, args[0], true);
    return found == NULL && !PyErr_Occurred() ? Py_NewRef(count == 2 ? args[1] : Py_None) : found;
}

/* Switches whether a locked snapshot shows quarantined values. That cannot fail. */
static void table_show_hidden(const struct core_snapshot *source, bool shows)
{
    (void)!meshsync_snapshot_use_rules(
        source->handle, shows ? MESHSYNC_RULES_IGNORE : MESHSYNC_RULES_UNMERGED, NULL);
}

/* Like table_contains(), but a quarantined value counts. */
static int table_stores(struct core_table *self, PyObject *key)
{
    PyObject *found = NULL;
    struct core_snapshot *source = core_table_source(self, true);
    if (source != NULL && core_snapshot_lock(source) == 0) {
        table_show_hidden(source, true);
        found = core_table_find(self, source, key, false);
        table_show_hidden(source, false);
        core_snapshot_unlock(source);
    }
    Py_XDECREF((PyObject *)source);
    Py_XDECREF(found);
    return found != NULL ? 1 : PyErr_Occurred() ? -1 : 0;
}

static PyObject *table_subscript(PyObject *object, PyObject *key)
{
    struct core_table *self = (struct core_table *)object;
    PyObject *found = table_find(self, key, true);
    if (found != NULL || PyErr_Occurred()) {
        return found;
    }
    const bool stored = table_stores(self, key) > 0;
    found = stored ? table_find(self, key, true) : NULL; /* It may have just been written. */
    return found == NULL && !PyErr_Occurred() ? table_not_found(key, stored) : found;
}

static PyObject *table_siblings_at(struct core_table *self, struct core_snapshot *source,
                                   const meshsync_path *path)
{
    meshsync_entry entry;
    meshsync_error error = {.status = 0};
    const meshsync_status status = meshsync_get(source->handle, self->name, path, &entry, &error);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        return core_raise(status, &error);
    }
    PyObject *context =
        PyBytes_FromStringAndSize((const char *)entry.context.data, (Py_ssize_t)entry.context.len);
    const uint32_t count = status == MESHSYNC_OK ? entry.siblings_count : 0;
    return context == NULL
               ? NULL
               : Py_BuildValue("NN", context, core_siblings(self, source, path, count, true));
}

/* _entry(key, value_wanted, with_quarantined=False): returns (value or None, (context, siblings)),
 * all from one state. Each sibling is (value, device, hlc). */
static PyObject *table_entry(PyObject *object, PyObject *args)
{
    struct core_table *self = (struct core_table *)object;
    PyObject *key = NULL, *found = NULL;
    int value_wanted = 0, hidden = 0;
    struct core_path path;
    if (!PyArg_ParseTuple(args, "Op|p", &key, &value_wanted, &hidden)) {
        return NULL;
    }
    struct core_snapshot *source = core_table_source(self, true);
    if (source != NULL && core_snapshot_lock(source) == 0) {
        table_show_hidden(source, hidden != 0);
        PyObject *packed = core_table_refresh(self, source) < 0 ? NULL : core_path_pack(self, key);
        if (packed != NULL && core_path_from(packed, &path) == 0) {
            PyObject *value = value_wanted ? core_table_find(self, source, key, true) : NULL;
            if (!PyErr_Occurred()) {
                found = Py_BuildValue("ON", value == NULL ? Py_None : value,
                                      table_siblings_at(self, source, &path.path));
            }
            Py_XDECREF(value);
            core_path_release(&path);
        }
        Py_XDECREF(packed);
        table_show_hidden(source, false);
        core_snapshot_unlock(source);
    }
    Py_XDECREF((PyObject *)source);
    return found;
}

static int table_assign(PyObject *object, PyObject *key, PyObject *value)
{
    PyObject *args = NULL, *version = NULL;
    if (value != NULL) {
        args = PyTuple_Pack(2, key, value);
        version = args == NULL ? NULL : core_table_put(object, args);
    } else {
        int exists = table_contains(object, key);
        exists = exists == 0 ? table_stores((struct core_table *)object, key) : exists;
        if (exists <= 0) {
            (void)(exists == 0 ? table_not_found(key, false) : NULL);
            return -1;
        }
        args = Py_BuildValue("iO", (int)CORE_DELETE, key);
        version = args == NULL ? NULL : core_table_write(object, args);
    }
    Py_XDECREF(args);
    Py_XDECREF(version);
    return version == NULL ? -1 : 0;
}

/* _scan(what, range) */
static PyObject *table_scan(PyObject *self, PyObject *args)
{
    PyObject *range = NULL;
    int what = 0;
    if (!PyArg_ParseTuple(args, "iO!", &what, &PyTuple_Type, &range)) {
        return NULL;
    }
    return what < CORE_KEYS || what > CORE_ITEMS
               ? PyErr_Format(PyExc_ValueError, "unknown kind of scan: %d", what)
               : core_scan_new((struct core_table *)self, range, what);
}

static PyObject *table_iter(PyObject *self)
{
    return core_scan_new((struct core_table *)self, NULL, CORE_KEYS);
}

static Py_ssize_t table_length(PyObject *self)
{
    return core_scan_count((struct core_table *)self, NULL);
}

/* _count(range) */
static PyObject *table_count(PyObject *self, PyObject *range)
{
    const Py_ssize_t count = core_scan_count((struct core_table *)self, range);
    return count < 0 ? NULL : PyLong_FromSsize_t(count);
}

static PyObject *table_source_method(PyObject *self, PyObject *args)
{
    (void)args;
    return (PyObject *)core_table_source((struct core_table *)self, false);
}

static PyObject *table_name(PyObject *self, void *unused)
{
    (void)unused;
    return PyUnicode_FromString(((struct core_table *)self)->name);
}

static PyObject *table_is_exact(PyObject *object, PyObject *args)
{
    struct core_table *self = (struct core_table *)object;
    (void)args;
    return core_table_refresh_now(self) < 0 ? NULL : PyBool_FromLong(self->exact);
}

/* _describe([known]): returns (the current _cells.Described, by_column). The object then knows the
 * given columns, as if it had just been opened with them. */
static PyObject *table_describe(PyObject *object, PyObject *args)
{
    struct core_table *self = (struct core_table *)object;
    PyObject *known = NULL;
    if (!PyArg_ParseTuple(args, "|O!", &PyTuple_Type, &known) || core_table_refresh_now(self) < 0) {
        return NULL;
    }
    if (self->described == NULL) {
        return PyErr_Format(PyExc_TypeError, "%s is not a table", self->name);
    }
    if (known != NULL) {
        PyObject *before = self->described;
        PyObject *described = PyObject_CallMethod(before, "knowing", "(O)", known);
        if (described == NULL) {
            return NULL;
        }
        before = self->described;
        self->described = described;
        Py_DECREF(before);
    }
    return Py_BuildValue("OO", self->described, self->by_column ? Py_True : Py_False);
}

/* _pack(key, whole): returns a key as it is stored. If `whole` is false, the key may lack columns
 * at its end. Otherwise it may be (key, column). */
static PyObject *table_pack(PyObject *object, PyObject *args)
{
    struct core_table *self = (struct core_table *)object;
    PyObject *key = NULL;
    int whole = 0;
    if (!PyArg_ParseTuple(args, "Op", &key, &whole) || core_table_refresh_now(self) < 0) {
        return NULL;
    }
    return whole ? core_path_pack(self, key) : core_key_pack(self, key, false);
}

/* _unpack(key): the inverse of _pack(key, True). */
static PyObject *table_unpack(PyObject *object, PyObject *key)
{
    struct core_path path;
    if (core_path_from(key, &path) != 0) {
        return NULL;
    }
    PyObject *found = core_path_unpack((struct core_table *)object, &path.path);
    core_path_release(&path);
    return found;
}

/* _inspect(): returns (each column with each of its types, whether keys have several types). */
static PyObject *table_inspect(PyObject *object, PyObject *args)
{
    struct core_table *self = (struct core_table *)object;
    struct core_snapshot *source = core_table_source(self, false);
    PyObject *found = NULL;
    (void)args;
    if (source != NULL && core_snapshot_lock_long(source) == 0) {
        meshsync_table *handle = core_table_borrow(self);
        if (handle != NULL) {
            found = core_table_inspect(self, handle, source);
            core_table_return(self, handle);
        }
        core_snapshot_unlock(source);
    }
    Py_XDECREF((PyObject *)source);
    return found;
}

static PyMethodDef table_methods[] = {
    {"_inspect", table_inspect, METH_NOARGS, NULL},
    {"get", (PyCFunction)(void (*)(void))table_get, METH_FASTCALL, NULL},
    {"_entry", table_entry, METH_VARARGS, NULL},
    {"_put", core_table_put, METH_VARARGS, NULL},
    {"_fill", core_table_fill, METH_VARARGS, NULL},
    {"_write", core_table_write, METH_VARARGS, NULL},
    {"_alter", core_table_alter, METH_VARARGS, NULL},
    {"_redeclare", core_table_redeclare, METH_O, NULL},
    {"_drop", core_table_drop, METH_VARARGS, NULL},
    {"_scan", table_scan, METH_VARARGS, NULL},
    {"_count", table_count, METH_O, NULL},
    {"_describe", table_describe, METH_VARARGS, NULL},
    {"_is_exact", table_is_exact, METH_NOARGS, NULL},
    {"_pack", table_pack, METH_VARARGS, NULL},
    {"_unpack", table_unpack, METH_O, NULL},
    {"_source", table_source_method, METH_NOARGS, NULL},
    {NULL, NULL, 0, NULL},
};
static PyGetSetDef table_members[] = {
    {"name", table_name, NULL, NULL, NULL},
    {NULL, NULL, NULL, NULL, NULL},
};
static PyType_Slot table_slots[] = {
    {Py_tp_new, (void *)table_new},
    {Py_tp_dealloc, (void *)table_dealloc},
    {Py_tp_methods, table_methods},
    {Py_tp_getset, table_members},
    {Py_tp_iter, (void *)table_iter},
    {Py_mp_subscript, (void *)table_subscript},
    {Py_mp_ass_subscript, (void *)table_assign},
    {Py_mp_length, (void *)table_length},
    {Py_sq_contains, (void *)table_contains},
    {0, NULL},
};
static PyType_Spec table_spec = {
    .name = "meshsync._core.Table",
    .basicsize = sizeof(struct core_table),
    .flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_BASETYPE,
    .slots = table_slots,
};

int core_add_table(PyObject *module)
{
    return core_add_type(module, &table_spec, &core.table);
}

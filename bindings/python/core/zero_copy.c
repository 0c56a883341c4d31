/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Implements Table.view(): zero-copy access to a value in the store's memory.
 *
 * Each view keeps its snapshot open, so closing the snapshot is deferred until the last view is
 * released. A node cannot be closed while views are in use. On an encrypted node, a view has its
 * own copy, so that it never keeps the snapshot from releasing its decrypted pages.
 */
#include "core.h"

struct core_view {
    PyObject_HEAD struct core_snapshot *snapshot;
    meshsync_bytes bytes;
    PyObject *copy; /* The owner of `bytes` on an encrypted node. */
};

static void view_dealloc(PyObject *object)
{
    struct core_view *self = (struct core_view *)object;
    struct core_node *node = self->snapshot->space->node;
    self->snapshot->views -= 1;
    node->views -= 1;
    if (self->snapshot->handle != NULL && !node->closed && node->forks == core.forks) {
        meshsync_snapshot_let_go(self->snapshot->handle);
    }
    core_snapshot_close_deferred(self->snapshot);
    Py_CLEAR(self->snapshot);
    Py_CLEAR(self->copy);
    core_free(object);
}

static int view_buffer(PyObject *object, Py_buffer *view, int flags)
{
    const struct core_view *self = (struct core_view *)object;
    union {
        const uint8_t *borrowed;
        void *buffer;
    } data = {.borrowed = self->bytes.data};
    return PyBuffer_FillInfo(view, object, data.buffer, (Py_ssize_t)self->bytes.len, 1, flags);
}

static PyObject *view_new(struct core_snapshot *snapshot, meshsync_bytes bytes)
{
    meshsync_error error = {.status = 0};
    const meshsync_status status = meshsync_snapshot_hold(snapshot->handle, &error);
    if (status != MESHSYNC_OK) {
        return core_raise(status, &error);
    }
    allocfunc allocate = (allocfunc)PyType_GetSlot(core.view, Py_tp_alloc);
    struct core_view *self = (struct core_view *)allocate(core.view, 0);
    if (self == NULL) {
        meshsync_snapshot_let_go(snapshot->handle);
        return NULL;
    }
    Py_INCREF((PyObject *)snapshot);
    self->snapshot = snapshot;
    self->bytes = bytes;
    snapshot->views += 1;
    snapshot->space->node->views += 1;
    if (snapshot->space->node->encrypted) {
        self->copy = PyBytes_FromStringAndSize((const char *)bytes.data, (Py_ssize_t)bytes.len);
        if (self->copy == NULL) {
            Py_DECREF((PyObject *)self);
            return NULL;
        }
        self->bytes.data = (const uint8_t *)PyBytes_AsString(self->copy);
    }
    PyObject *view = PyMemoryView_FromObject((PyObject *)self);
    Py_DECREF((PyObject *)self); /* The memoryview holds a reference. */
    return view;
}

/* view(table, stored key): returns a memoryview of a bytes or str value. */
static PyObject *view_open(PyObject *module, PyObject *args)
{
    struct core_table *table = NULL;
    PyObject *key = NULL, *view = NULL;
    struct core_path path;
    meshsync_entry entry;
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!O", core.table, &table, &key) ||
        core_path_from(key, &path) != 0) {
        return NULL;
    }
    struct core_snapshot *source = core_table_source(table, false);
    if (source != NULL && core_snapshot_lock(source) == 0) {
        const meshsync_status status =
            meshsync_get(source->handle, table->name, &path.path, &entry, &error);
        if (status != MESHSYNC_OK) {
            (void)core_raise(status, &error);
        } else if (entry.value.type != MESHSYNC_VALUE_BYTES &&
                   entry.value.type != MESHSYNC_VALUE_STRING) {
            (void)core_raise_message(MESHSYNC_E_TYPE,
                                     "only bytes and str values can be viewed: use table[key]");
        } else {
            view = view_new(source, entry.value.bytes);
        }
        core_snapshot_unlock(source);
    }
    Py_XDECREF((PyObject *)source);
    core_path_release(&path);
    return view;
}

static PyMethodDef view_functions[] = {
    {"view", view_open, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};
static PyType_Slot view_slots[] = {
    {Py_tp_dealloc, (void *)view_dealloc},
    {Py_bf_getbuffer, (void *)view_buffer},
    {0, NULL},
};
static PyType_Spec view_spec = {
    .name = "meshsync._core.View",
    .basicsize = sizeof(struct core_view),
    .flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_DISALLOW_INSTANTIATION,
    .slots = view_slots,
};

int core_add_view(PyObject *module)
{
    return core_add_type(module, &view_spec, &core.view) != 0
               ? -1
               : core_add_functions(module, view_functions);
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Values as memory of the store, without a copy. Each holds its snapshot, which closes when it was
 * told to and the last of them is gone. A node with such memory in use cannot be closed.
 */
#include "core.h"

struct core_lent {
    PyObject_HEAD struct core_snapshot *snapshot;
    meshsync_bytes bytes;
};

void core_snapshot_close_late(struct core_snapshot *snapshot)
{
    const struct core_node *node = snapshot->space->node;
    if (snapshot->late != NULL && snapshot->lent == 0) {
        if (!node->closed && node->forks == core.forks) {
            meshsync_snapshot_close(snapshot->late);
        }
        snapshot->late = NULL;
    }
}

static void lent_dealloc(PyObject *object)
{
    struct core_lent *self = (struct core_lent *)object;
    struct core_node *node = self->snapshot->space->node;
    self->snapshot->lent -= 1;
    node->lent -= 1;
    if (self->snapshot->handle != NULL && !node->closed && node->forks == core.forks) {
        meshsync_snapshot_let_go(self->snapshot->handle);
    }
    core_snapshot_close_late(self->snapshot);
    Py_CLEAR(self->snapshot);
    core_free(object);
}

static int lent_buffer(PyObject *object, Py_buffer *view, int flags)
{
    const struct core_lent *self = (struct core_lent *)object;
    union {
        const uint8_t *lent;
        void *buffer;
    } data = {.lent = self->bytes.data};
    return PyBuffer_FillInfo(view, object, data.buffer, (Py_ssize_t)self->bytes.len, 1, flags);
}

static PyObject *lent_new(struct core_snapshot *snapshot, meshsync_bytes bytes)
{
    meshsync_error error = {.status = 0};
    const meshsync_status status = meshsync_snapshot_hold(snapshot->handle, &error);
    if (status != MESHSYNC_OK) {
        return core_raise(status, &error);
    }
    allocfunc allocate = (allocfunc)PyType_GetSlot(core.lent, Py_tp_alloc);
    struct core_lent *self = (struct core_lent *)allocate(core.lent, 0);
    if (self == NULL) {
        meshsync_snapshot_let_go(snapshot->handle);
        return NULL;
    }
    Py_INCREF((PyObject *)snapshot);
    self->snapshot = snapshot;
    self->bytes = bytes;
    snapshot->lent += 1;
    snapshot->space->node->lent += 1;
    PyObject *view = PyMemoryView_FromObject((PyObject *)self);
    Py_DECREF((PyObject *)self); /* The view has it. */
    return view;
}

/* lend(table, key): a memoryview of a value of bytes or text. */
static PyObject *lent_lend(PyObject *module, PyObject *args)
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
    struct core_snapshot *source = core_table_source(table);
    if (source != NULL && core_snapshot_take(source) == 0) {
        const meshsync_status status =
            meshsync_get(source->handle, table->name, &path.path, &entry, &error);
        if (status != MESHSYNC_OK) {
            (void)core_raise(status, &error);
        } else if (entry.value.type != MESHSYNC_VALUE_BYTES &&
                   entry.value.type != MESHSYNC_VALUE_STRING) {
            (void)core_raise_words(MESHSYNC_E_TYPE, "only bytes and str can be viewed: read it");
        } else {
            view = lent_new(source, entry.value.bytes);
        }
        core_snapshot_end(source);
    }
    Py_XDECREF((PyObject *)source);
    core_path_end(&path);
    return view;
}

static PyMethodDef lent_functions[] = {
    {"lend", lent_lend, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};
static PyType_Slot lent_slots[] = {
    {Py_tp_dealloc, (void *)lent_dealloc},
    {Py_bf_getbuffer, (void *)lent_buffer},
    {0, NULL},
};
static PyType_Spec lent_spec = {
    .name = "meshsync._core.Lent",
    .basicsize = sizeof(struct core_lent),
    .flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_DISALLOW_INSTANTIATION,
    .slots = lent_slots,
};

int core_add_lent(PyObject *module)
{
    return core_add_type(module, &lent_spec, &core.lent) != 0
               ? -1
               : core_add_functions(module, lent_functions);
}

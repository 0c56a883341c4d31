/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a table, a key range or a list of keys into a frame (a column-major copy of the rows).
 * Python sees the frame as the Columns type. Scans run without the GIL. */
#include "core.h"

enum {
    COLUMNS_CHECK_ROWS = 1 << 18, /* Number of rows between checks for Ctrl-C. */
    COLUMNS_BATCH = 64            /* Number of entries read from the store per call. */
};

struct core_columns {
    PyObject_HEAD struct core_frame *frame;
};
/* Exposes one buffer of a frame to numpy. */
struct core_memory {
    PyObject_HEAD struct core_frame *frame;
    struct core_buf *buf;
};

/* Appends one row of a table that stores each column as a map field. If the row does not exist, all
 * its cells are marked as missing. */
static meshsync_status frame_put_fields(struct core_frame *frame, const struct core_table *table,
                                        const struct core_snapshot *source, meshsync_bytes key,
                                        meshsync_error *error)
{
    struct core_buf row = {NULL, 0, 0};
    meshsync_status status = core_fields_read(table, source->handle, key, &row, error);
    if (status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND) {
        const meshsync_value value = {.type = MESHSYNC_VALUE_MSGPACK, .bytes = {row.data, row.len}};
        status = core_frame_put(frame, key, &value, error);
    }
    core_buf_free(&row);
    return status;
}

/* Appends a row after a Python merge function has combined its siblings. Needs the GIL. */
static meshsync_status frame_put_merged(struct core_frame *frame, struct core_table *table,
                                        struct core_snapshot *source, const meshsync_entry *entry,
                                        meshsync_bytes key)
{
    struct core_value value;
    meshsync_error error = {.status = 0};
    PyObject *row = core_table_value(table, source, key, entry);
    if (row == NULL || core_row_from(table, row, &value) != 0) {
        Py_XDECREF(row);
        return MESHSYNC_E_INVALID; /* The caller raises the pending Python exception. */
    }
    const meshsync_status status = core_frame_put(frame, key, &value.value, &error);
    core_value_release(&value);
    Py_DECREF(row);
    return status;
}

/* Briefly takes the GIL to check for Ctrl-C. */
static meshsync_status frame_pause(PyThreadState **state)
{
    PyEval_RestoreThread(*state);
    const int interrupted = PyErr_CheckSignals();
    *state = PyEval_SaveThread();
    return interrupted ? MESHSYNC_E_CANCELLED : MESHSYNC_OK;
}

static meshsync_status frame_entry(struct core_frame *frame, struct core_table *table,
                                   struct core_snapshot *source, const meshsync_entry *entry,
                                   PyThreadState **state, meshsync_error *error)
{
    uint8_t part[MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes key = {part, 0};
    meshsync_status status = meshsync_entry_part(entry->key, 0, part, &key.len);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (table->merge == NULL || entry->siblings_count < 2) {
        status = core_frame_put(frame, key, &entry->value, error);
    } else {
        PyEval_RestoreThread(*state);
        status = frame_put_merged(frame, table, source, entry, key);
        *state = PyEval_SaveThread();
    }
    return status == MESHSYNC_OK && frame->rows % COLUMNS_CHECK_ROWS == 0 ? frame_pause(state)
                                                                          : status;
}

/* Scans a table that has a merge function. Reads one entry at a time, because the library provides
 * the siblings of the most recent entry only. */
static meshsync_status frame_scan_each(struct core_frame *frame, struct core_scan *scan,
                                       PyThreadState **state, meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK) {
        meshsync_entry entry;
        status = meshsync_scan_next(scan->handle, &entry, error);
        if (status == MESHSYNC_OK) {
            status = frame_entry(frame, scan->table, scan->snapshot, &entry, state, error);
        }
    }
    return status;
}

/* Callback state for reading all rows in one scan, from a table that stores each column as a map
 * field. */
struct frame_fields {
    struct core_frame *frame;
    PyThreadState **state;
};
static meshsync_status frame_take_fields(void *user, meshsync_bytes key, meshsync_bytes row,
                                         meshsync_error *error)
{
    const struct frame_fields *fields = user;
    const meshsync_value value = {.type = MESHSYNC_VALUE_MSGPACK, .bytes = row};
    const meshsync_status status = core_frame_put(fields->frame, key, &value, error);
    return status == MESHSYNC_OK && fields->frame->rows % COLUMNS_CHECK_ROWS == 0
               ? frame_pause(fields->state)
               : status;
}

static meshsync_status frame_scan(struct core_frame *frame, struct core_scan *scan,
                                  PyThreadState **state, meshsync_error *error)
{
    meshsync_entry entries[COLUMNS_BATCH];
    meshsync_status status = MESHSYNC_OK;
    if (scan->deep) {
        struct frame_fields fields = {frame, state};
        return core_fields_each(scan->table, scan->handle, frame_take_fields, &fields, error);
    }
    while (status == MESHSYNC_OK) {
        size_t count = 0;
        status = meshsync_scan_take(scan->handle, entries, COLUMNS_BATCH, &count, error);
        for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
            status =
                scan->table->fields != NULL
                    ? frame_put_fields(frame, scan->table, scan->snapshot, entries[i].key, error)
                    : core_frame_put(frame, entries[i].key, &entries[i].value, error);
        }
        if (status == MESHSYNC_OK && frame->rows / COLUMNS_CHECK_ROWS !=
                                         (frame->rows - (int64_t)count) / COLUMNS_CHECK_ROWS) {
            status = frame_pause(state);
        }
    }
    return status;
}

static meshsync_status frame_get(struct core_frame *frame, struct core_table *table,
                                 struct core_snapshot *source, meshsync_bytes key,
                                 meshsync_error *error)
{
    const meshsync_path path = {&key, 1};
    meshsync_entry entry;
    if (table->fields != NULL) {
        return frame_put_fields(frame, table, source, key, error);
    }
    const meshsync_status status = meshsync_get(source->handle, table->name, &path, &entry, error);
    if (status == MESHSYNC_E_NOT_FOUND) {
        return core_frame_put(frame, key, &(meshsync_value){.type = MESHSYNC_VALUE_NIL}, error);
    }
    if (status == MESHSYNC_OK && table->merge != NULL && entry.siblings_count > 1) {
        return frame_put_merged(frame, table, source, &entry, key);
    }
    return status == MESHSYNC_OK ? core_frame_put(frame, key, &entry.value, error) : status;
}

static meshsync_status frame_gather(struct core_frame *frame, struct core_table *table,
                                    struct core_snapshot *source, PyObject *wanted,
                                    meshsync_error *error)
{
    PyObject *keys = PyList_AsTuple(wanted); /* Copied, because other code may modify the list. */
    const Py_ssize_t count = keys == NULL ? 0 : PyTuple_Size(keys);
    meshsync_status status = MESHSYNC_OK;
    for (Py_ssize_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        meshsync_bytes key;
        PyObject *kept = NULL;
        status = core_bytes_from(PyTuple_GetItem(keys, i), &key, &kept) != 0
                     ? MESHSYNC_E_INVALID /* The caller raises the pending Python exception. */
                     : frame_get(frame, table, source, key, error);
        Py_XDECREF(kept);
    }
    Py_XDECREF(keys);
    return status;
}

static PyObject *columns_wrap(struct core_frame *frame, meshsync_status status,
                              const meshsync_error *error)
{
    if (status != MESHSYNC_OK || PyErr_Occurred()) {
        core_frame_release(frame);
        return PyErr_Occurred() ? NULL : core_raise(status, error);
    }
    allocfunc allocate = (allocfunc)PyType_GetSlot(core.columns, Py_tp_alloc);
    struct core_columns *self = (struct core_columns *)allocate(core.columns, 0);
    if (self == NULL) {
        core_frame_release(frame);
        return NULL;
    }
    self->frame = frame;
    return (PyObject *)self;
}

/* columns(table, part): `part` is a range tuple or a list of keys. */
static PyObject *columns_read(PyObject *module, PyObject *args)
{
    struct core_table *table = NULL;
    PyObject *wanted = NULL;
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!O", core.table, &table, &wanted)) {
        return NULL;
    }
    if (table->columns == NULL) {
        return core_raise_message(MESHSYNC_E_TYPE,
                                  "the table has no columns: open it with a schema, "
                                  "as in space.table(name, {\"x\": float})");
    }
    struct core_snapshot *source = core_table_source(table);
    const bool keys = PyList_Check(wanted);
    struct core_scan *scan =
        source == NULL || keys
            ? NULL
            : (struct core_scan *)core_scan_new(table, source, wanted,
                                                table->fields != NULL ? CORE_FIELDS : CORE_ITEMS);
    struct core_frame *frame = source == NULL ? NULL : core_frame_new(table);
    PyObject *columns = NULL;
    if (frame == NULL || (scan == NULL && !keys) || core_snapshot_lock(source) != 0) {
        core_frame_release(frame);
    } else {
        PyThreadState *state = keys ? NULL : PyEval_SaveThread();
        meshsync_status status = keys ? frame_gather(frame, table, source, wanted, &error)
                                 : table->merge != NULL
                                     ? frame_scan_each(frame, scan, &state, &error)
                                     : frame_scan(frame, scan, &state, &error);
        status = status == MESHSYNC_E_END ? MESHSYNC_OK : status;
        if (!keys) {
            PyEval_RestoreThread(state);
        }
        core_snapshot_unlock(source);
        columns = columns_wrap(frame, status, &error);
    }
    Py_XDECREF((PyObject *)scan);
    Py_XDECREF((PyObject *)source);
    return columns == NULL && !PyErr_Occurred() ? PyErr_NoMemory() : columns;
}

static void columns_dealloc(PyObject *self)
{
    core_frame_release(((struct core_columns *)self)->frame);
    core_free(self);
}

static PyObject *memory_new(struct core_frame *frame, struct core_buf *buf)
{
    allocfunc allocate = (allocfunc)PyType_GetSlot(core.memory, Py_tp_alloc);
    struct core_memory *self = (struct core_memory *)allocate(core.memory, 0);
    if (self != NULL) {
        core_frame_retain(frame);
        self->frame = frame;
        self->buf = buf;
    }
    PyObject *view = self == NULL ? NULL : PyMemoryView_FromObject((PyObject *)self);
    Py_XDECREF((PyObject *)self); /* The memoryview holds a reference. */
    return view;
}

static void memory_dealloc(PyObject *self)
{
    core_frame_release(((struct core_memory *)self)->frame);
    core_free(self);
}

static int memory_buffer(PyObject *object, Py_buffer *view, int flags)
{
    const struct core_memory *self = (struct core_memory *)object;
    static uint8_t nothing[1];
    return PyBuffer_FillInfo(view, object, self->buf->data == NULL ? nothing : self->buf->data,
                             (Py_ssize_t)self->buf->len, 0, flags);
}

/* column(index): returns (kind, missing, data, offsets, present). */
static PyObject *columns_column(struct core_columns *self, PyObject *args)
{
    int index = 0;
    if (!PyArg_ParseTuple(args, "i", &index)) {
        return NULL;
    }
    if (index < 0 || (size_t)index >= self->frame->columns_count) {
        return PyErr_Format(PyExc_IndexError, "there is no column %d", index);
    }
    struct core_column *column = &self->frame->columns[index];
    return Py_BuildValue("sKNNN", core_kind_name(column->kind), (unsigned long long)column->missing,
                         memory_new(self->frame, &column->data),
                         memory_new(self->frame, &column->offsets),
                         memory_new(self->frame, &column->present));
}

static PyObject *columns_names(PyObject *object, void *unused)
{
    const struct core_frame *frame = ((struct core_columns *)object)->frame;
    PyObject *names = PyTuple_New((Py_ssize_t)frame->columns_count);
    (void)unused;
    for (size_t i = 0; names != NULL && i < frame->columns_count; i++) {
        PyObject *name = PyUnicode_FromString(frame->columns[i].name);
        if (name == NULL || PyTuple_SetItem(names, (Py_ssize_t)i, name) != 0) {
            Py_CLEAR(names);
        }
    }
    return names;
}

static Py_ssize_t columns_length(PyObject *self)
{
    return (Py_ssize_t)((struct core_columns *)self)->frame->rows;
}

static PyObject *columns_stream(struct core_columns *self, PyObject *args)
{
    (void)args;
    return core_arrow_stream(self->frame);
}

static PyMethodDef columns_methods[] = {
    {"column", (PyCFunction)columns_column, METH_VARARGS, NULL},
    {"stream", (PyCFunction)columns_stream, METH_NOARGS, NULL},
    {NULL, NULL, 0, NULL},
};
static PyGetSetDef columns_members[] = {
    {"names", columns_names, NULL, NULL, NULL},
    {NULL, NULL, NULL, NULL, NULL},
};
static PyType_Slot columns_slots[] = {
    {Py_tp_dealloc, (void *)columns_dealloc},
    {Py_tp_methods, columns_methods},
    {Py_tp_getset, columns_members},
    {Py_sq_length, (void *)columns_length},
    {0, NULL},
};
static PyType_Spec columns_spec = {
    .name = "meshsync._core.Columns",
    .basicsize = sizeof(struct core_columns),
    .flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_DISALLOW_INSTANTIATION,
    .slots = columns_slots,
};
static PyType_Slot memory_slots[] = {
    {Py_tp_dealloc, (void *)memory_dealloc},
    {Py_bf_getbuffer, (void *)memory_buffer},
    {0, NULL},
};
static PyType_Spec memory_spec = {
    .name = "meshsync._core.Memory",
    .basicsize = sizeof(struct core_memory),
    .flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_DISALLOW_INSTANTIATION,
    .slots = memory_slots,
};
static PyMethodDef columns_functions[] = {
    {"columns", columns_read, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

int core_add_columns(PyObject *module)
{
    return core_add_type(module, &memory_spec, &core.memory) != 0 ||
                   core_add_type(module, &columns_spec, &core.columns) != 0
               ? -1
               : core_add_functions(module, columns_functions);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* A table, a part of it, or given keys, as columns. The store is read without the GIL. */
#include "core.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    COLUMNS_CHECK_ROWS = 1 << 18, /* Ctrl-C is looked for after so many rows. */
    COLUMNS_BATCH = 64            /* Entries that are taken from the store at once. */
};

struct core_columns {
    PyObject_HEAD struct core_frame *frame;
};
/* A part of a frame, for numpy. */
struct core_memory {
    PyObject_HEAD struct core_frame *frame;
    struct core_buf *buf;
};

void core_frame_keep(struct core_frame *frame)
{
    (void)__atomic_add_fetch(&frame->refs, 1, __ATOMIC_RELAXED);
}

void core_frame_drop(struct core_frame *frame)
{
    if (frame == NULL || __atomic_sub_fetch(&frame->refs, 1, __ATOMIC_ACQ_REL) > 0) {
        return;
    }
    for (size_t i = 0; i < frame->columns_count; i++) {
        core_buf_end(&frame->columns[i].data);
        core_buf_end(&frame->columns[i].offsets);
        core_buf_end(&frame->columns[i].present);
        free(frame->columns[i].name);
    }
    free(frame);
}

static bool column_is_text(const struct core_column *column)
{
    return column->kind == CORE_STR || column->kind == CORE_BYTES;
}

static struct core_frame *frame_new(const struct core_table *table)
{
    const size_t count = 1 + (size_t)PyTuple_Size(table->columns);
    struct core_frame *frame = calloc(1, sizeof *frame + count * sizeof frame->columns[0]);
    bool fits = frame != NULL;
    if (!fits) {
        return NULL;
    }
    frame->refs = 1;
    frame->columns_count = count;
    for (size_t i = 0; i < count; i++) {
        struct core_column *column = &frame->columns[i];
        const int64_t zero = 0;
        const char *name =
            i == 0
                ? "key"
                : PyUnicode_AsUTF8AndSize(PyTuple_GetItem(table->columns, (Py_ssize_t)i - 1), NULL);
        column->kind = i == 0 ? CORE_STR : table->kinds[i - 1];
        column->name = name == NULL ? NULL : strdup(name);
        fits = fits && column->name != NULL &&
               (!column_is_text(column) || core_mp_put(&column->offsets, &zero, sizeof zero));
    }
    if (!fits) {
        core_frame_drop(frame);
        return NULL;
    }
    return frame;
}

/* What fits into a column, in the bytes of its kind. */
static bool column_put_number(struct core_column *column, const struct core_head *head)
{
    const double real = head->type == CORE_MP_INT ? (double)head->number : head->real;
    const float narrow = (float)real;
    static const uint8_t widths[CORE_KINDS] = {
        [CORE_I1] = 1, [CORE_I2] = 2, [CORE_I4] = 4,   [CORE_I8] = 8,  [CORE_U1] = 1,
        [CORE_U2] = 2, [CORE_U4] = 4, [CORE_BOOL] = 1, [CORE_TIME] = 8};
    if (column->kind == CORE_F4) {
        return core_mp_put(&column->data, &narrow, sizeof narrow);
    }
    if (column->kind == CORE_F8) {
        return core_mp_put(&column->data, &real, sizeof real);
    }
    /* The machine is little-endian, as are the files that columns are written to. */
    return core_mp_put(&column->data, &head->number, widths[column->kind]);
}

static bool column_fits(const struct core_column *column, const struct core_head *head)
{
    switch (column->kind) {
    case CORE_F4:
    case CORE_F8: return head->type == CORE_MP_FLOAT || head->type == CORE_MP_INT;
    case CORE_STR: return head->type == CORE_MP_STR;
    case CORE_BYTES: return head->type == CORE_MP_BIN;
    case CORE_BOOL: return head->type == CORE_MP_BOOL;
    default: return head->type == CORE_MP_INT && core_kind_fits(column->kind, head->number);
    }
}

/* One cell; a head of NIL is one that is missing. */
static meshsync_status column_put(struct core_column *column, int64_t row, struct core_head *head)
{
    const bool present = head->type != CORE_MP_NIL;
    const uint8_t none = 0;
    if (present && !column_fits(column, head)) {
        return MESHSYNC_E_TYPE;
    }
    if (row % 8 == 0 && !core_mp_put(&column->present, &none, 1)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    if (present) {
        column->present.data[row / 8] |= (uint8_t)(1u << (row % 8));
    } else {
        column->missing += 1;
        head->number = 0;
        head->real = column->kind == CORE_F4 || column->kind == CORE_F8 ? Py_NAN : 0.0;
        head->data.len = 0;
    }
    if (!column_is_text(column)) {
        return column_put_number(column, head) ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    }
    const int64_t end = (int64_t)(column->data.len + head->data.len);
    return core_mp_put(&column->data, head->data.data, head->data.len) &&
                   core_mp_put(&column->offsets, &end, sizeof end)
               ? MESHSYNC_OK
               : MESHSYNC_E_NO_MEMORY;
}

/* A row; what is no array was written without the schema, and is missing from all columns. */
static meshsync_status frame_put(struct core_frame *frame, meshsync_bytes key,
                                 const meshsync_value *value, meshsync_error *error)
{
    struct core_head head = {.type = CORE_MP_STR, .data = key};
    meshsync_bytes left = value->bytes;
    struct core_head array;
    meshsync_status status = column_put(&frame->columns[0], frame->rows, &head);
    const bool row = value->type == MESHSYNC_VALUE_MSGPACK && core_mp_read(&left, &array) &&
                     array.type == CORE_MP_ARRAY;
    for (size_t i = 1; status == MESHSYNC_OK && i < frame->columns_count; i++) {
        head = (struct core_head){.type = CORE_MP_NIL};
        if (row && (int64_t)i <= array.number && !core_mp_read(&left, &head)) {
            status = MESHSYNC_E_TYPE;
        }
        status =
            status == MESHSYNC_OK ? column_put(&frame->columns[i], frame->rows, &head) : status;
        if (status == MESHSYNC_E_TYPE) {
            snprintf(error->message, sizeof error->message,
                     "the row \"%.*s\" has something else than %s in column %s",
                     (int)(key.len < 100 ? key.len : 100), (const char *)key.data,
                     core_kind_name(frame->columns[i].kind), frame->columns[i].name);
            error->status = status;
        }
    }
    frame->rows += 1;
    return status;
}

/* A row that is stored by column. An absent one has nothing in any. */
static meshsync_status frame_put_fields(struct core_frame *frame, const struct core_table *table,
                                        const struct core_snapshot *source, meshsync_bytes key,
                                        meshsync_error *error)
{
    struct core_buf row = {NULL, 0, 0};
    meshsync_status status = core_fields_read(table, source->handle, key, &row, error);
    if (status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND) {
        const meshsync_value value = {.type = MESHSYNC_VALUE_MSGPACK, .bytes = {row.data, row.len}};
        status = frame_put(frame, key, &value, error);
    }
    core_buf_end(&row);
    return status;
}

/* A row whose concurrent values a function of Python brings together. Needs the GIL. */
static meshsync_status frame_put_merged(struct core_frame *frame, struct core_table *table,
                                        struct core_snapshot *source, const meshsync_entry *entry,
                                        meshsync_bytes key)
{
    struct core_value value;
    meshsync_error error = {.status = 0};
    PyObject *row = core_table_value(table, source, key, entry);
    if (row == NULL || core_row_from(table, row, &value) != 0) {
        Py_XDECREF(row);
        return MESHSYNC_E_INVALID; /* Python's exception says more. */
    }
    const meshsync_status status = frame_put(frame, key, &value.value, &error);
    core_value_end(&value);
    Py_DECREF(row);
    return status;
}

/* Gives the GIL to others, and looks for Ctrl-C. */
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
        status = frame_put(frame, key, &entry->value, error);
    } else {
        PyEval_RestoreThread(*state);
        status = frame_put_merged(frame, table, source, entry, key);
        *state = PyEval_SaveThread();
    }
    return status == MESHSYNC_OK && frame->rows % COLUMNS_CHECK_ROWS == 0 ? frame_pause(state)
                                                                          : status;
}

/* For a table with a merge function: an entry's concurrent values can be had right after it. */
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

/* For rows by column: all of them in one scan. */
struct frame_fields {
    struct core_frame *frame;
    PyThreadState **state;
};
static meshsync_status frame_take_fields(void *user, meshsync_bytes key, meshsync_bytes row,
                                         meshsync_error *error)
{
    const struct frame_fields *fields = user;
    const meshsync_value value = {.type = MESHSYNC_VALUE_MSGPACK, .bytes = row};
    const meshsync_status status = frame_put(fields->frame, key, &value, error);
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
                    : frame_put(frame, entries[i].key, &entries[i].value, error);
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
        return frame_put(frame, key, &(meshsync_value){.type = MESHSYNC_VALUE_NIL}, error);
    }
    if (status == MESHSYNC_OK && table->merge != NULL && entry.siblings_count > 1) {
        return frame_put_merged(frame, table, source, &entry, key);
    }
    return status == MESHSYNC_OK ? frame_put(frame, key, &entry.value, error) : status;
}

static meshsync_status frame_gather(struct core_frame *frame, struct core_table *table,
                                    struct core_snapshot *source, PyObject *wanted,
                                    meshsync_error *error)
{
    PyObject *keys = PyList_AsTuple(wanted); /* Nobody changes that meanwhile. */
    const Py_ssize_t count = keys == NULL ? 0 : PyTuple_Size(keys);
    meshsync_status status = MESHSYNC_OK;
    for (Py_ssize_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        meshsync_bytes key;
        PyObject *kept = NULL;
        status = core_bytes_from(PyTuple_GetItem(keys, i), &key, &kept) != 0
                     ? MESHSYNC_E_INVALID /* Python's exception says more. */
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
        core_frame_drop(frame);
        return PyErr_Occurred() ? NULL : core_raise(status, error);
    }
    allocfunc allocate = (allocfunc)PyType_GetSlot(core.columns, Py_tp_alloc);
    struct core_columns *self = (struct core_columns *)allocate(core.columns, 0);
    if (self == NULL) {
        core_frame_drop(frame);
        return NULL;
    }
    self->frame = frame;
    return (PyObject *)self;
}

/* columns(table, range or list of keys) */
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
        return core_raise_words(MESHSYNC_E_TYPE, "the table has no columns: open it with a schema, "
                                                 "as in space.table(name, {\"x\": float})");
    }
    struct core_snapshot *source = core_table_source(table);
    const bool keys = PyList_Check(wanted);
    struct core_scan *scan =
        source == NULL || keys
            ? NULL
            : (struct core_scan *)core_scan_new(table, source, wanted,
                                                table->fields != NULL ? CORE_FIELDS : CORE_ITEMS);
    struct core_frame *frame = source == NULL ? NULL : frame_new(table);
    PyObject *columns = NULL;
    if (frame == NULL || (scan == NULL && !keys) || core_snapshot_take(source) != 0) {
        core_frame_drop(frame);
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
        core_snapshot_end(source);
        columns = columns_wrap(frame, status, &error);
    }
    Py_XDECREF((PyObject *)scan);
    Py_XDECREF((PyObject *)source);
    return columns == NULL && !PyErr_Occurred() ? PyErr_NoMemory() : columns;
}

static void columns_dealloc(PyObject *self)
{
    core_frame_drop(((struct core_columns *)self)->frame);
    core_free(self);
}

static PyObject *memory_new(struct core_frame *frame, struct core_buf *buf)
{
    allocfunc allocate = (allocfunc)PyType_GetSlot(core.memory, Py_tp_alloc);
    struct core_memory *self = (struct core_memory *)allocate(core.memory, 0);
    if (self != NULL) {
        core_frame_keep(frame);
        self->frame = frame;
        self->buf = buf;
    }
    PyObject *view = self == NULL ? NULL : PyMemoryView_FromObject((PyObject *)self);
    Py_XDECREF((PyObject *)self); /* The view has it. */
    return view;
}

static void memory_dealloc(PyObject *self)
{
    core_frame_drop(((struct core_memory *)self)->frame);
    core_free(self);
}

static int memory_buffer(PyObject *object, Py_buffer *view, int flags)
{
    const struct core_memory *self = (struct core_memory *)object;
    static uint8_t nothing[1];
    return PyBuffer_FillInfo(view, object, self->buf->data == NULL ? nothing : self->buf->data,
                             (Py_ssize_t)self->buf->len, 0, flags);
}

/* The buffers of a column: (kind, missing, data, offsets, present). */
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

/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a table, a key range or a list of keys into an Arrow batch, which Python sees as the
 * Columns type, or opens a stream of such batches. */
#include "core.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "stream.h"

/* A gather of fewer keys keeps the GIL, because getting it back can take longer than the read. */
enum { COLUMNS_BRIEF_KEYS = 4096 };
/* Equal texts of up to this size share an object, if a cache of this many still has it. */
enum { COLUMNS_SHARED_BYTES = 32, COLUMNS_SHARED_TEXTS = 8192 };

/* The Arrow layouts that a caller can ask for. They are the same unless the table is exact. */
enum { COLUMNS_PLAIN = 1, COLUMNS_EXACT = 2 };

struct core_columns {
    PyObject_HEAD struct core_batch *batch;
};
/* Exposes one buffer of a batch to numpy. */
struct core_memory {
    PyObject_HEAD PyObject *owner;
    const void *data;
    Py_ssize_t len;
};

struct columns_read {
    struct core_table *table;
    struct core_snapshot *source;
    meshsync_arrow_options options;
    struct core_range range;
    long long batch_rows;  /* As for meshsync_table_stream(), or -1 to read a single batch. */
    PyObject *keys, *kept; /* Own the bytes of the keys. */
    struct core_cells merged;
    PyThreadState *state; /* NULL if the thread keeps the GIL. */
    int64_t checked_ms;   /* When the read last checked for Ctrl-C. */
};

static int64_t columns_now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static int32_t columns_progress(void *user, uint64_t rows)
{
    struct columns_read *read = user;
    (void)rows;
    if (read->state == NULL || columns_now_ms() - read->checked_ms < CORE_SLICE_MS) {
        return 0;
    }
    PyEval_RestoreThread(read->state);
    const int interrupted = PyErr_CheckSignals();
    read->state = PyEval_SaveThread();
    read->checked_ms = columns_now_ms();
    return interrupted;
}

/* Replaces a row by the result of the table's Python merge function. */
static meshsync_status columns_merge(void *user, meshsync_table_row *row)
{
    struct columns_read *read = user;
    if (read->state != NULL) {
        PyEval_RestoreThread(read->state);
    }
    const meshsync_status status = core_row_merge(read->table, read->source, &read->merged, row);
    if (read->state != NULL) {
        read->state = PyEval_SaveThread();
    }
    return status;
}

static int columns_keys(struct columns_read *read, PyObject *given)
{
    read->keys = PySequence_List(given); /* Copied, because the keys are replaced. */
    const Py_ssize_t count = read->keys == NULL ? 0 : PyList_Size(read->keys);
    meshsync_bytes *keys = PyMem_Calloc((size_t)count + 1, sizeof *keys);
    read->options.keys = keys;
    read->options.keys_count = (size_t)count;
    if (read->keys == NULL || keys == NULL) {
        (void)(keys == NULL ? PyErr_NoMemory() : NULL);
        return -1;
    }
    for (Py_ssize_t i = 0; i < count; i++) {
        PyObject *key = core_key_pack(read->table, PyList_GetItem(read->keys, i), true);
        if (key == NULL || PyList_SetItem(read->keys, i, key) != 0 ||
            core_bytes_from(key, &keys[i], &read->kept) != 0 || PyErr_CheckSignals() != 0) {
            return -1;
        }
    }
    return 0;
}

static int columns_names(struct columns_read *read, PyObject *given)
{
    const Py_ssize_t count = PyTuple_Size(given);
    const char **names = count < 0 ? NULL : PyMem_Calloc((size_t)count + 1, sizeof *names);
    read->options.columns = names;
    read->options.columns_count = (size_t)count;
    if (names == NULL) {
        (void)(count < 0 ? NULL : PyErr_NoMemory());
        return -1;
    }
    for (Py_ssize_t i = 0; i < count; i++) {
        names[i] = PyUnicode_AsUTF8AndSize(PyTuple_GetItem(given, i), NULL);
        if (names[i] == NULL) {
            return -1;
        }
    }
    return 0;
}

/* Moves the columns that the table object knows to the front, in its order, after the key, unless
 * columns were selected. Returns the swaps for core_arrange(), which the caller frees. */
static int64_t *columns_order(const struct columns_read *read, const struct ArrowSchema *schema)
{
    const struct core_table *table = read->table;
    PyObject *names = PyTuple_GetItem(table->described, CORE_DESCRIBED_NAMES);
    const int64_t known =
        read->options.columns == NULL && read->options.exact == 0 ? PyTuple_Size(names) : 0;
    const int64_t count = schema->n_children;
    const int64_t keys = table->key_count > 0 ? (int64_t)table->key_count : 1;
    PyObject *places = PyDict_New();
    int64_t *swaps = calloc((size_t)count + 1, sizeof *swaps);
    bool *taken = calloc((size_t)count + 1, sizeof *taken);
    int failed = places == NULL || swaps == NULL || taken == NULL ? -1 : 0;
    for (int64_t i = 0; failed == 0 && i < count; i++) {
        PyObject *place = PyLong_FromLongLong(i);
        swaps[i] = i;
        taken[i] = i < keys;
        failed =
            place == NULL ? -1 : PyDict_SetItemString(places, schema->children[i]->name, place);
        Py_XDECREF(place);
    }
    for (int64_t i = -known, next = keys; failed == 0 && i < count; i++) {
        PyObject *place = i < 0 ? PyDict_GetItem(places, PyTuple_GetItem(names, known + i)) : NULL;
        int64_t from = i >= 0 ? i : place == NULL ? 0 : PyLong_AsLongLong(place);
        if (!taken[from]) {
            taken[from] = true;
            while (from < next) { /* An earlier swap has moved the column. */
                from = swaps[from];
            }
            swaps[next++] = from;
        }
    }
    free(taken);
    Py_XDECREF(places);
    if (failed != 0) {
        free(swaps);
        (void)(PyErr_Occurred() ? NULL : PyErr_NoMemory());
        return NULL;
    }
    return swaps;
}

/* Fills the batch, or opens the stream and fills only the schema. The snapshot is locked. */
static int columns_fill(struct columns_read *read, struct core_batch *batch,
                        struct ArrowArrayStream *stream)
{
    struct core_table *table = read->table;
    meshsync_error error = {.status = 0};
    const bool gather = read->keys != NULL;
    meshsync_table *handle = core_table_borrow(table);
    if (handle == NULL) {
        return -1;
    }
    read->options.range = gather ? NULL : &read->range.options;
    read->options.merge = core_table_has_function(table) ? columns_merge : NULL;
    if (!gather || read->options.keys_count >= COLUMNS_BRIEF_KEYS) {
        read->state = PyEval_SaveThread();
    }
    meshsync_status status =
        read->batch_rows < 0 ? meshsync_table_to_arrow(handle, read->source->handle, &read->options,
                                                       &batch->schema, &batch->array, &error)
                             : meshsync_table_stream(handle, read->source->handle, &read->options,
                                                     (uint32_t)read->batch_rows, stream, &error);
    if (stream->release != NULL && stream->get_schema(stream, &batch->schema) != 0) {
        status = MESHSYNC_E_NO_MEMORY;
    }
    if (read->state != NULL) {
        PyEval_RestoreThread(read->state);
    }
    core_table_return(table, handle);
    if (status != MESHSYNC_OK && !PyErr_Occurred()) {
        (void)core_raise(status, &error);
    }
    return PyErr_Occurred() ? -1 : 0;
}

static struct core_columns *columns_new(void)
{
    allocfunc allocate = (allocfunc)PyType_GetSlot(core.columns, Py_tp_alloc);
    struct core_columns *self = (struct core_columns *)allocate(core.columns, 0);
    if (self != NULL && (self->batch = calloc(1, sizeof *self->batch)) == NULL) {
        Py_CLEAR(self);
        (void)PyErr_NoMemory();
    } else if (self != NULL) {
        self->batch->refs = 1;
    }
    return self;
}

/* Returns a Columns object or the capsule of a stream. The snapshot is locked. */
static PyObject *columns_result(struct columns_read *read)
{
    struct ArrowArrayStream stream = {.release = NULL};
    struct core_columns *self = columns_new();
    int64_t *swaps = self == NULL || columns_fill(read, self->batch, &stream) != 0
                         ? NULL
                         : columns_order(read, &self->batch->schema);
    if (swaps != NULL && stream.release == NULL) {
        core_arrange(swaps, &self->batch->schema, &self->batch->array);
        free(swaps);
        return (PyObject *)self;
    }
    Py_XDECREF((PyObject *)self);
    if (swaps == NULL && stream.release != NULL) {
        stream.release(&stream);
    }
    return swaps == NULL ? NULL : core_stream_new(read->table->space->node, &stream, swaps);
}

/* Returns the results in the plain and the exact layout. Both are one object if one suffices. */
static PyObject *columns_results(struct columns_read *read, PyObject *wanted, int layouts)
{
    if (core_table_refresh(read->table, read->source) < 0 ||
        (PyList_Check(wanted) ? columns_keys(read, wanted)
                              : core_range_from(wanted, &read->range)) != 0) {
        return NULL;
    }
    layouts = read->table->exact ? layouts : COLUMNS_PLAIN;
    read->options.exact = layouts == COLUMNS_EXACT;
    PyObject *first = columns_result(read);
    if (first == NULL) {
        return NULL;
    }
    read->options.exact = 1;
    return Py_BuildValue("NN", first,
                         layouts == (COLUMNS_PLAIN | COLUMNS_EXACT) ? columns_result(read)
                                                                    : Py_NewRef(first));
}

/* columns(table, part, names, layouts) and stream(table, part, names, layouts, batch_rows): `part`
 * is a range tuple or a list of keys, and `names` is a tuple or None. */
static PyObject *columns_read(PyObject *module, PyObject *args)
{
    struct columns_read read = {
        .options = {.size = sizeof read.options, .progress = columns_progress, .user = &read},
        .batch_rows = -1};
    PyObject *wanted = NULL, *names = NULL, *result = NULL;
    int layouts = 0;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!OOi|L", core.table, &read.table, &wanted, &names, &layouts,
                          &read.batch_rows)) {
        return NULL;
    }
    if (names == Py_None || columns_names(&read, names) == 0) {
        read.source = core_table_source(read.table, false);
    }
    if (read.source != NULL && core_snapshot_lock_long(read.source) == 0) {
        result = columns_results(&read, wanted, layouts);
        core_snapshot_unlock(read.source);
    }
    Py_XDECREF((PyObject *)read.source);
    Py_XDECREF(read.keys);
    Py_XDECREF(read.kept);
    core_range_release(&read.range);
    core_cells_release(&read.merged);
    PyMem_Free((void *)read.options.keys);
    PyMem_Free((void *)read.options.columns);
    return result;
}

/* stream_read(capsule, next): returns the next batch. At the end, or if `next` is false, the result
 * has only a schema: its length is 0, and its stream is empty. */
static PyObject *columns_of_stream(PyObject *module, PyObject *args)
{
    PyObject *capsule = NULL;
    int next = 0;
    (void)module;
    struct core_columns *self =
        PyArg_ParseTuple(args, "Op", &capsule, &next) ? columns_new() : NULL;
    if (self != NULL && core_stream_read(capsule, next != 0, self->batch) != 0) {
        Py_CLEAR(self);
    }
    return (PyObject *)self;
}

static void columns_dealloc(PyObject *self)
{
    core_batch_release(((struct core_columns *)self)->batch);
    core_free(self);
}

static void memory_dealloc(PyObject *self)
{
    Py_CLEAR(((struct core_memory *)self)->owner);
    core_free(self);
}

static int memory_buffer(PyObject *object, Py_buffer *view, int flags)
{
    const struct core_memory *self = (struct core_memory *)object;
    static _Alignas(16) uint8_t nothing[16];
    return PyBuffer_FillInfo(view, object, self->len == 0 ? nothing : (void *)self->data, self->len,
                             0, flags);
}

/* Returns a column, or its descendant. `path` has the position of the child at each depth. */
static const struct ArrowArray *columns_array(const struct core_columns *self, PyObject *path)
{
    const struct ArrowArray *array = &self->batch->array;
    for (Py_ssize_t i = 0; i < PyTuple_Size(path); i++) {
        const long child = PyLong_AsLong(PyTuple_GetItem(path, i));
        if (child < 0 || child >= array->n_children) {
            PyErr_Format(PyExc_IndexError, "there is no column %R", path);
            return NULL;
        }
        array = array->children[child];
    }
    return PyErr_Occurred() ? NULL : array;
}

/* node(*path): returns (length, number of missing values, number of children). */
static PyObject *columns_node(struct core_columns *self, PyObject *args)
{
    const struct ArrowArray *array = columns_array(self, args);
    return array == NULL
               ? NULL
               : Py_BuildValue("LLL", (long long)array->length, (long long)array->null_count,
                               (long long)array->n_children);
}

/* buffer(path, index, size): returns an object with the buffer protocol. Arrow does not
 * record the sizes of buffers, so the caller derives the size from the type. */
static PyObject *columns_buffer(struct core_columns *self, PyObject *args)
{
    PyObject *path = NULL;
    int index = 0;
    Py_ssize_t len = 0;
    const struct ArrowArray *array =
        PyArg_ParseTuple(args, "Oin", &path, &index, &len) ? columns_array(self, path) : NULL;
    if (array == NULL) {
        return NULL;
    }
    if (index < 0 || index >= array->n_buffers || len < 0 ||
        (len > 0 && array->buffers[index] == NULL)) {
        return PyErr_Format(PyExc_IndexError, "column %R has no buffer %d", path, index);
    }
    allocfunc allocate = (allocfunc)PyType_GetSlot(core.memory, Py_tp_alloc);
    struct core_memory *memory = (struct core_memory *)allocate(core.memory, 0);
    if (memory != NULL) {
        memory->owner = Py_NewRef((PyObject *)self);
        memory->data = array->buffers[index];
        memory->len = len;
    }
    return (PyObject *)memory;
}

/* texts(column): returns the values of a "str" or "bytes" column as a list of str and None. */
static PyObject *columns_texts(struct core_columns *self, PyObject *args)
{
    int column = 0;
    const struct ArrowArray *array =
        PyArg_ParseTuple(args, "i", &column) ? columns_array(self, args) : NULL;
    if (array == NULL || array->n_buffers != 3) {
        return array == NULL ? NULL
                             : PyErr_Format(PyExc_TypeError, "column %d is not text", column);
    }
    const uint8_t *present = array->buffers[0], *data = array->buffers[2];
    const int64_t *offsets = array->buffers[1];
    struct {
        meshsync_bytes bytes;
        PyObject *text; /* Borrowed from the list. */
    } *cache = PyMem_Calloc(COLUMNS_SHARED_TEXTS, sizeof *cache);
    PyObject *all = cache == NULL ? PyErr_NoMemory() : PyList_New((Py_ssize_t)array->length);
    for (Py_ssize_t row = 0; all != NULL && row < array->length; row++) {
        const meshsync_bytes bytes = {data + offsets[row],
                                      (size_t)(offsets[row + 1] - offsets[row])};
        size_t at = 0;
        PyObject *text = NULL;
        for (size_t i = 0; i < bytes.len && bytes.len <= COLUMNS_SHARED_BYTES; i++) {
            at = (at * 131 + bytes.data[i]) % COLUMNS_SHARED_TEXTS;
        }
        if (array->null_count > 0 && (present[row / 8] >> row % 8 & 1) == 0) {
            text = Py_NewRef(Py_None);
        } else if (cache[at].text != NULL && cache[at].bytes.len == bytes.len &&
                   memcmp(cache[at].bytes.data, bytes.data, bytes.len) == 0) {
            text = Py_NewRef(cache[at].text);
        } else {
            cache[at].bytes = bytes;
            cache[at].text = text = core_text(bytes);
        }
        if (text == NULL || PyList_SetItem(all, row, text) != 0) {
            Py_CLEAR(all);
        }
    }
    PyMem_Free(cache);
    return all;
}

/* Returns the value of "meshsync.type" in Arrow metadata, or None. */
static PyObject *columns_type(const char *metadata)
{
    static const char wanted[] = "meshsync.type";
    int32_t pairs = 0, len[2];
    const char *text[2];
    if (metadata != NULL) {
        memcpy(&pairs, metadata, sizeof pairs);
        metadata += sizeof pairs;
    }
    for (; pairs > 0; pairs--) {
        for (int i = 0; i < 2; i++) {
            memcpy(&len[i], metadata, sizeof len[i]);
            text[i] = metadata + sizeof len[i];
            metadata = text[i] + len[i];
        }
        if (len[0] == sizeof wanted - 1 && memcmp(text[0], wanted, sizeof wanted - 1) == 0) {
            return PyUnicode_FromStringAndSize(text[1], len[1]);
        }
    }
    Py_RETURN_NONE;
}

/* kinds: a tuple of (name, type) pairs. */
static PyObject *columns_kinds(PyObject *object, void *unused)
{
    const struct ArrowSchema *schema = &((struct core_columns *)object)->batch->schema;
    PyObject *kinds = PyTuple_New((Py_ssize_t)schema->n_children);
    (void)unused;
    for (Py_ssize_t i = 0; kinds != NULL && i < schema->n_children; i++) {
        const struct ArrowSchema *child = schema->children[i];
        PyObject *pair = Py_BuildValue("sN", child->name, columns_type(child->metadata));
        if (pair == NULL || PyTuple_SetItem(kinds, i, pair) != 0) {
            Py_CLEAR(kinds);
        }
    }
    return kinds;
}

static Py_ssize_t columns_length(PyObject *self)
{
    return (Py_ssize_t)((struct core_columns *)self)->batch->array.length;
}

static PyObject *columns_stream(struct core_columns *self, PyObject *args)
{
    (void)args;
    return core_batch_stream(self->batch);
}

static PyMethodDef columns_methods[] = {
    {"node", (PyCFunction)columns_node, METH_VARARGS, NULL},
    {"buffer", (PyCFunction)columns_buffer, METH_VARARGS, NULL},
    {"texts", (PyCFunction)columns_texts, METH_VARARGS, NULL},
    {"stream", (PyCFunction)columns_stream, METH_NOARGS, NULL},
    {NULL, NULL, 0, NULL},
};
static PyGetSetDef columns_members[] = {
    {"kinds", columns_kinds, NULL, NULL, NULL},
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
    {"stream", columns_read, METH_VARARGS, NULL},
    {"stream_keep", core_stream_keep, METH_O, NULL},
    {"stream_read", columns_of_stream, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

int core_add_columns(PyObject *module)
{
    if (pthread_atfork(NULL, NULL, core_streams_after_fork) != 0) {
        (void)PyErr_NoMemory();
        return -1;
    }
    return core_add_type(module, &memory_spec, &core.memory) != 0 ||
                   core_add_type(module, &columns_spec, &core.columns) != 0
               ? -1
               : core_add_functions(module, columns_functions);
}

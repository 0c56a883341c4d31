/* SPDX-License-Identifier: Apache-2.0 */
/* Turns columns of Python values into an Arrow batch, with the library's converter and builder. */
#include "load_stream.h"

#include <math.h>

#include "table/arrow_input.h"
#include "table/cell_convert.h"

struct values_job {
    struct msy_alloc alloc;
    struct msy_arena plan, arena; /* For the parsed schema, and for one value. */
    struct core_cells cells;
    meshsync_error error;
    PyObject *blame;
    PyObject *date, *datetime, *decimal, *epochs[2], *microsecond; /* See _load_column.TYPES. */
};

static int values_check(struct values_job *job, meshsync_status status)
{
    if (status == MESHSYNC_E_NO_MEMORY) {
        (void)PyErr_NoMemory();
    } else if (status != MESHSYNC_OK) {
        (void)core_raise(status, &job->error);
    }
    return status == MESHSYNC_OK ? 0 : -1;
}

/* Consumes a new reference, which may be NULL. */
static int64_t values_integer(PyObject *number)
{
    const int64_t integer = number != NULL ? PyLong_AsLongLong(number) : -1;
    Py_XDECREF(number);
    return integer;
}

/* Reads the most common values without calling Python code. Returns false for any other. */
static bool values_plain(struct values_job *job, PyObject *value, int32_t kind, meshsync_cell *cell)
{
    enum { EPOCH_ORDINAL = 719163 };
    PyObject *type = (PyObject *)Py_TYPE(value);
    *cell = (meshsync_cell){.type.kind = kind};
    if (kind == MESHSYNC_KIND_STR && PyUnicode_Check(value)) {
        Py_ssize_t len = 0;
        cell->bytes.data = (const uint8_t *)PyUnicode_AsUTF8AndSize(value, &len);
        cell->bytes.len = (size_t)len;
    } else if (msy_kind_is_integer(kind) && kind != MESHSYNC_KIND_U8) {
        cell->integer = PyLong_AsLongLong(value); /* The width was chosen to hold all values. */
    } else if (msy_kind_is_float(kind) && !PySequence_Check(value)) {
        cell->real = PyFloat_AsDouble(value);
        if (isinf(cell->real) && !PyFloat_Check(value)) {
            return false;
        }
    } else if (kind == MESHSYNC_KIND_DATE && type == job->date) {
        cell->integer =
            values_integer(PyObject_CallMethod(value, "toordinal", NULL)) - EPOCH_ORDINAL;
    } else if ((kind == MESHSYNC_KIND_TIME || kind == MESHSYNC_KIND_LOCAL_TIME) &&
               type == job->datetime) {
        PyObject *span = PyNumber_Subtract(value, job->epochs[kind == MESHSYNC_KIND_TIME]);
        cell->integer =
            values_integer(span != NULL ? PyNumber_FloorDivide(span, job->microsecond) : NULL);
        Py_XDECREF(span);
    } else {
        return false;
    }
    if (PyErr_Occurred() && PyErr_ExceptionMatches(PyExc_Exception)) {
        PyErr_Clear(); /* The general conversion accepts the value, or says why it cannot. */
        return false;
    }
    return true;
}

/* Converts any value as a write of one row does. */
static int values_convert(struct values_job *job, PyObject *value, const meshsync_type *type,
                          meshsync_cell *cell)
{
    if (type->kind == MESHSYNC_KIND_DECIMAL && msy_type_is_scalar(type) &&
        (PyObject *)Py_TYPE(value) == job->decimal) {
        PyObject *text = PyObject_Str(value);
        const int failed = text == NULL ? -1 : core_cell_from(text, NULL, &job->cells, cell);
        Py_XDECREF(text);
        uint8_t *digits = msy_arena_take(&job->arena, MSY_DECIMAL_BYTES);
        return failed != 0
                   ? -1
                   : values_check(job, digits == NULL ? MESHSYNC_E_NO_MEMORY
                                                      : msy_cell_parse(cell->bytes, type, digits,
                                                                       cell, &job->error));
    }
    return core_cell_from(value, type, &job->cells, cell) != 0
               ? -1
               : values_check(job, msy_cell_convert(cell, type, &job->arena, cell, &job->error));
}

static int values_add(struct values_job *job, struct msy_arrow_builder *builder, PyObject *value);

/* Takes a borrowed value, which a hook could remove from its container. */
static int values_add_part(struct values_job *job, struct msy_arrow_builder *builder,
                           PyObject *value)
{
    const int failed = Py_XNewRef(value) != NULL ? values_add(job, builder, value) : -1;
    Py_XDECREF(value);
    return failed;
}

static int values_add(struct values_job *job, struct msy_arrow_builder *builder, PyObject *value)
{
    const meshsync_type *type = &builder->type;
    meshsync_cell cell = {.name = NULL};
    int failed = 0;
    if (builder->type.lists > 0 && PyList_Check(value)) {
        for (Py_ssize_t i = 0; failed == 0 && i < PyList_Size(value); i++) {
            failed = values_add_part(job, builder->items, PyList_GetItem(value, i));
        }
        builder->length += 1;
        return failed != 0 ? -1 : values_check(job, msy_arrow_add_offset(builder));
    }
    if (builder->builds == MSY_BUILDS_STRUCTS && PyDict_Check(value)) {
        for (uint32_t i = 0; failed == 0 && i < builder->members_count; i++) {
            PyObject *member = PyDict_GetItemString(value, builder->field->children[i].name);
            failed = values_add_part(job, builder->members[i], member != NULL ? member : Py_None);
        }
        builder->length += 1;
        return failed;
    }
    /* Among values that are not numbers, NaN is pandas' mark for a gap. */
    const bool holds_nan = type->lists == 0 && type->dims_count == 0 &&
                           (msy_kind_is_float(type->kind) || type->kind == MESHSYNC_KIND_JSON);
    if (value != Py_None &&
        (holds_nan || !PyFloat_Check(value) || !isnan(PyFloat_AsDouble(value))) &&
        !(msy_type_is_scalar(type) && values_plain(job, value, type->kind, &cell))) {
        failed = values_convert(job, value, type, &cell);
    }
    return failed != 0 || PyErr_Occurred()
               ? -1
               : values_check(job, msy_cell_is_null(&cell)
                                       ? msy_arrow_builder_pad(builder, builder->length + 1)
                                       : msy_arrow_builder_add(builder, &cell));
}

static int values_add_list(struct values_job *job, struct msy_arrow_builder *builder,
                           PyObject *values, Py_ssize_t count, Py_ssize_t column)
{
    for (Py_ssize_t row = 0; row < count; row++) {
        const int failed = values_add_part(job, builder, PyList_GetItem(values, row));
        if (job->cells.kept != NULL) {
            core_cells_release(&job->cells);
        }
        msy_arena_reset(&job->arena);
        if (failed != 0) {
            PyObject *error = core_take_exception();
            Py_XDECREF(PyObject_CallFunction(job->blame, "nnN", column, row, error));
            return -1;
        }
    }
    return 0;
}

/* Adds the memory of a numpy array. `absent` has a byte for each row. */
static int values_add_array(struct values_job *job, struct msy_arrow_builder *builder,
                            PyObject *pair, Py_ssize_t count)
{
    const char *data = NULL, *absent = NULL;
    Py_ssize_t data_len = 0, absent_len = 0;
    const size_t width = builder->width;
    meshsync_status status = MESHSYNC_OK;
    if (!PyArg_ParseTuple(pair, "y#y#", &data, &data_len, &absent, &absent_len)) {
        return -1;
    }
    if (absent_len != count || width == 0 || (size_t)data_len != width * (size_t)count) {
        PyErr_SetString(PyExc_ValueError, "an array changed during the load: repeat the load");
        return -1;
    }
    for (Py_ssize_t row = 0, end = 0; row < count && status == MESHSYNC_OK; row = end + 1) {
        const char *gap = memchr(absent + row, 1, (size_t)(count - row));
        end = gap != NULL ? gap - absent : count;
        uint8_t *out = msy_arrow_extend(&job->alloc, &builder->data, width * (size_t)(end - row));
        if (out == NULL) {
            return values_check(job, MESHSYNC_E_NO_MEMORY);
        }
        memcpy(out, data + width * (size_t)row, width * (size_t)(end - row));
        builder->length = end;
        status = msy_arrow_builder_pad(builder, gap != NULL ? end + 1 : end);
    }
    return values_check(job, status);
}

static int values_columns(struct values_job *job, const struct ArrowSchema *schema,
                          PyObject *columns, Py_ssize_t count, struct core_batch *batch)
{
    struct msy_arrow_field root;
    int failed = values_check(job, msy_arrow_parse(schema, &job->plan, &root, &job->error));
    if (failed == 0) {
        failed = values_check(job, msy_arrow_export_struct(&job->alloc, count, root.children_count,
                                                           NULL, &batch->schema, &batch->array));
    }
    for (uint32_t i = 0; failed == 0 && i < root.children_count; i++) {
        const struct msy_arrow_field *field = &root.children[i];
        const meshsync_type type =
            field->form == MSY_ARROW_NULL ? msy_type_of(MESHSYNC_KIND_STR) : field->own;
        PyObject *values = PyTuple_GetItem(columns, i);
        struct msy_arrow_builder *builder = msy_arrow_builder_new(&job->alloc, &type, field);
        failed = values == NULL          ? -1
                 : builder == NULL       ? values_check(job, MESHSYNC_E_NO_MEMORY)
                 : values == Py_None     ? values_check(job, msy_arrow_builder_pad(builder, count))
                 : PyTuple_Check(values) ? values_add_array(job, builder, values, count)
                                         : values_add_list(job, builder, values, count, i);
        if (failed == 0) {
            (void)snprintf(job->error.message, sizeof job->error.message,
                           "the values of a column changed during the load, or exceed 2 GiB");
            failed = values_check(job, msy_arrow_export_column(builder, field->name, true,
                                                               batch->schema.children[i],
                                                               batch->array.children[i]));
        }
        msy_arrow_builder_free(builder);
    }
    return failed;
}

PyObject *core_load_build(PyObject *module, PyObject *args)
{
    struct values_job job = {.error.status = 0};
    struct ArrowSchema schema;
    PyObject *fields = NULL, *columns = NULL;
    Py_ssize_t count = 0;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!O!nO(OOOOOO)", &PyTuple_Type, &fields, &PyTuple_Type, &columns,
                          &count, &job.blame, &job.date, &job.datetime, &job.decimal,
                          &job.epochs[0], &job.epochs[1], &job.microsecond)) {
        return NULL;
    }
    struct core_batch *batch = NULL;
    PyObject *held = core_load_held(&batch);
    if (held == NULL) {
        return NULL;
    }
    msy_alloc_init(&job.alloc, NULL, NULL, 0);
    msy_arena_init(&job.plan, &job.alloc);
    msy_arena_init(&job.arena, &job.alloc);
    if (!core_load_schema(fields, &schema) ||
        values_columns(&job, &schema, columns, count, batch) != 0) {
        Py_CLEAR(held);
    }
    schema.release(&schema);
    msy_arena_fini(&job.arena);
    msy_arena_fini(&job.plan);
    return held;
}

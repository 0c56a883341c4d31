/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Converts between Python rows and packed rows. A packed row is a msgpack array with one element
 * per column, in schema order.
 *
 * Columns are only ever appended to a schema, so the length of a row identifies the schema that
 * wrote it.
 */
#include "core.h"

#include <string.h>

/* Like PyErr_Format(), but escapes control characters. Table and column names may come from other
 * devices. */
static void row_raise(PyObject *type, const char *format, ...)
{
    va_list list;
    PyErr_Clear();
    va_start(list, format);
    PyObject *raw = PyUnicode_FromFormatV(format, list);
    va_end(list);
    PyObject *module = raw != NULL ? PyImport_ImportModule("meshsync._escape") : NULL;
    PyObject *message = module != NULL ? PyObject_CallMethod(module, "escaped", "O", raw) : NULL;
    if (message != NULL) {
        PyErr_SetObject(type, message);
    }
    Py_XDECREF(message);
    Py_XDECREF(module);
    Py_XDECREF(raw);
}

static const struct {
    const char *name;
    int64_t least, most; /* Range of an integer type. */
} row_kinds[CORE_KINDS] = {
    [CORE_F4] = {"f4", 0, 0},
    [CORE_F8] = {"f8", 0, 0},
    [CORE_I1] = {"i1", INT8_MIN, INT8_MAX},
    [CORE_I2] = {"i2", INT16_MIN, INT16_MAX},
    [CORE_I4] = {"i4", INT32_MIN, INT32_MAX},
    [CORE_I8] = {"i8", INT64_MIN, INT64_MAX},
    [CORE_U1] = {"u1", 0, UINT8_MAX},
    [CORE_U2] = {"u2", 0, UINT16_MAX},
    [CORE_U4] = {"u4", 0, UINT32_MAX},
    [CORE_BOOL] = {"bool", 0, 1},
    [CORE_TIME] = {"time", INT64_MIN, INT64_MAX},
    [CORE_STR] = {"str", 0, 0},
    [CORE_BYTES] = {"bytes", 0, 0},
};

const char *core_kind_name(int kind)
{
    return row_kinds[kind].name;
}

bool core_kind_fits(int kind, int64_t number)
{
    return number >= row_kinds[kind].least && number <= row_kinds[kind].most;
}

/* Sets the table's schema from a tuple of (name, kind) pairs. */
int core_row_kinds(struct core_table *table, PyObject *columns)
{
    const Py_ssize_t count = PyTuple_Size(columns);
    if (count < 1 || count > CORE_COLUMNS_MAX) {
        row_raise(PyExc_ValueError, "a schema must have 1 to %d columns", CORE_COLUMNS_MAX);
        return -1;
    }
    table->kinds = PyMem_Malloc((size_t)count);
    table->columns = PyTuple_New(count);
    table->columns_count = count;
    if (table->kinds == NULL || table->columns == NULL) {
        (void)PyErr_NoMemory();
        return -1;
    }
    for (Py_ssize_t i = 0; i < count; i++) {
        const char *name = NULL, *kind = NULL;
        int found = 0;
        if (!PyArg_ParseTuple(PyTuple_GetItem(columns, i), "ss", &name, &kind)) {
            return -1;
        }
        while (found < CORE_KINDS && strcmp(row_kinds[found].name, kind) != 0) {
            found += 1;
        }
        PyObject *text = found == CORE_KINDS ? NULL : PyUnicode_InternFromString(name);
        if (text == NULL || PyTuple_SetItem(table->columns, i, text) != 0) {
            row_raise(PyExc_ValueError, "column %s: unknown column type %s", name, kind);
            return -1;
        }
        table->kinds[i] = (uint8_t)found;
    }
    return 0;
}

static int row_wrong(const struct core_table *table, Py_ssize_t column, PyObject *value)
{
    if (!PyErr_Occurred() || PyErr_ExceptionMatches(PyExc_TypeError)) {
        row_raise(PyExc_TypeError, "table %s, column %U: %R is not a valid %s", table->name,
                  PyTuple_GetItem(table->columns, column), value,
                  row_kinds[table->kinds[column]].name);
    }
    return -1;
}

static int row_put_int(const struct core_table *table, Py_ssize_t column, PyObject *value,
                       struct core_buf *out)
{
    const int kind = table->kinds[column];
    PyObject *whole = kind == CORE_TIME ? PyObject_CallFunctionObjArgs(core.to_us, value, NULL)
                                        : PyNumber_Index(value);
    int overflow = 0;
    if (whole == NULL) {
        return row_wrong(table, column, value);
    }
    const long long number = PyLong_AsLongLongAndOverflow(whole, &overflow);
    Py_DECREF(whole);
    if (overflow != 0 || !core_kind_fits(kind, number)) {
        row_raise(PyExc_OverflowError, "table %s, column %U: %R does not fit into %s", table->name,
                  PyTuple_GetItem(table->columns, column), value, row_kinds[kind].name);
        return -1;
    }
    return core_mp_put_int(out, number) ? 0 : -1;
}

static int row_put(const struct core_table *table, Py_ssize_t column, PyObject *value,
                   struct core_buf *out)
{
    const int kind = table->kinds[column];
    if (value == Py_None) {
        return core_mp_put_head(out, CORE_MP_NIL, 0, 0) ? 0 : -1;
    }
    if (kind == CORE_F4 || kind == CORE_F8) {
        const double real = PyFloat_AsDouble(value);
        if (real == -1.0 && PyErr_Occurred()) {
            return row_wrong(table, column, value);
        }
        /* Round an f4 value to 32 bits before storing it, so that reading by row and reading by
         * column give the same value. */
        return core_mp_put_float(out, kind == CORE_F4 ? (double)(float)real : real) ? 0 : -1;
    }
    if (kind == CORE_STR || kind == CORE_BYTES) {
        const bool fits = kind == CORE_STR ? PyUnicode_Check(value) : PyBytes_Check(value);
        return fits ? core_pack(out, value, 1) : row_wrong(table, column, value);
    }
    if (kind == CORE_BOOL) {
        const int truth = PyObject_IsTrue(value);
        return truth < 0 ? row_wrong(table, column, value)
               : core_mp_put_head(out, CORE_MP_BOOL, (size_t)truth, 0) ? 0
                                                                       : -1;
    }
    return row_put_int(table, column, value, out);
}

/* Raises if the dict has a key that is not a column, because its value would be lost. */
static int row_unknown(const struct core_table *table, PyObject *row)
{
    PyObject *name = NULL, *value = NULL;
    Py_ssize_t at = 0;
    while (PyDict_Next(row, &at, &name, &value)) {
        const int known = PySequence_Contains(table->columns, name);
        if (known <= 0) {
            if (known == 0) {
                row_raise(PyExc_ValueError, "table %s has no column %R: it has %R", table->name,
                          name, table->columns);
            }
            return -1;
        }
    }
    return 0;
}

int core_row_from(const struct core_table *table, PyObject *row, struct core_value *out)
{
    const Py_ssize_t count = PyTuple_Size(table->columns);
    const bool named = PyDict_Check(row);
    memset(out, 0, sizeof *out);
    if (!named && (!PyTuple_Check(row) || PyTuple_Size(row) != count)) {
        row_raise(PyExc_TypeError,
                  count == 1 ? "table \"%s\" has rows with a schema: pass a dict, or a tuple of "
                               "%zd value"
                             : "table \"%s\" has rows with a schema: pass a dict, or a tuple of "
                               "all %zd columns",
                  table->name, count);
        return -1;
    }
    Py_ssize_t found = 0;
    int failed = core_mp_put_head(&out->buf, CORE_MP_ARRAY, (size_t)count, 0) ? 0 : -1;
    for (Py_ssize_t i = 0; failed == 0 && i < count; i++) {
        PyObject *value = named ? PyDict_GetItemWithError(row, PyTuple_GetItem(table->columns, i))
                                : PyTuple_GetItem(row, i);
        found += value == NULL ? 0 : 1;
        value = value == NULL ? Py_None : value;
        Py_INCREF(value);
        failed = PyErr_Occurred() ? -1 : row_put(table, i, value, &out->buf);
        Py_DECREF(value);
    }
    if (failed == 0 && named && found != PyDict_Size(row)) {
        failed = row_unknown(table, row);
    }
    if (failed != 0) {
        if (!PyErr_Occurred()) {
            (void)PyErr_NoMemory();
        }
        core_value_release(out);
        return -1;
    }
    out->value.type = MESHSYNC_VALUE_MSGPACK;
    out->value.bytes = (meshsync_bytes){out->buf.data, out->buf.len};
    return 0;
}

PyObject *core_row_to(const struct core_table *table, const meshsync_value *value)
{
    struct core_head head;
    meshsync_bytes left = value->bytes;
    const Py_ssize_t first = value->type == MESHSYNC_VALUE_ROW ? 1 : 0; /* Skip the version. */
    if ((value->type != MESHSYNC_VALUE_MSGPACK && first == 0) || !core_mp_read(&left, &head) ||
        head.type != CORE_MP_ARRAY) {
        return core_value_to(value); /* Not a row: it was written without the schema. */
    }
    PyObject *items = core_unpack(value->bytes);
    PyObject *row = items == NULL ? NULL : PyDict_New();
    const Py_ssize_t count = PyTuple_Size(table->columns);
    for (Py_ssize_t i = 0; row != NULL && i < count; i++) {
        PyObject *item = first + i < head.number ? PyList_GetItem(items, first + i) : Py_None;
        Py_XINCREF(item);
        if (item != NULL && item != Py_None && table->kinds[i] == CORE_TIME) {
            PyObject *us = item;
            item = PyObject_CallFunctionObjArgs(core.from_us, us, NULL);
            Py_DECREF(us);
        }
        if (item == NULL || PyDict_SetItem(row, PyTuple_GetItem(table->columns, i), item) != 0) {
            Py_CLEAR(row);
        }
        Py_XDECREF(item);
    }
    Py_XDECREF(items);
    return row;
}

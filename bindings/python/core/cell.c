/* SPDX-License-Identifier: Apache-2.0 */
/* Converts between Python objects and cells. The common types are converted here, and all others by
 * meshsync/_cells.py. */
#include "core.h"

#include <string.h>

/* A list of vectors can be given as lists that are nested this deep. */
enum { CELL_DEPTH_MAX = MESHSYNC_DEPTH_MAX + MESHSYNC_VECTOR_DIMS_MAX };

#define CELL_YEAR_1_US INT64_C(-62135596800000000)
#define CELL_YEAR_10000_US INT64_C(253402300800000000)

PyObject *core_type_text(const meshsync_type *type)
{
    const size_t len = meshsync_type_text(type, NULL, 0);
    char *text = PyMem_Malloc(len + 1);
    if (text == NULL) {
        return PyErr_NoMemory();
    }
    (void)meshsync_type_text(type, text, len + 1);
    PyObject *result = PyUnicode_FromString(text);
    PyMem_Free(text);
    return result;
}

/* ---- Python to library ---- */

void core_cells_release(struct core_cells *arena)
{
    Py_CLEAR(arena->kept);
}

int core_cells_keep(struct core_cells *arena, PyObject *object)
{
    if (arena->kept == NULL) {
        arena->kept = PyList_New(0);
    }
    return arena->kept == NULL ? -1 : PyList_Append(arena->kept, object);
}

meshsync_cell *core_cells_new(struct core_cells *arena, size_t count)
{
    PyObject *memory =
        PyByteArray_FromStringAndSize(NULL, (Py_ssize_t)((count + 1) * sizeof(meshsync_cell)));
    const int failed = memory == NULL ? -1 : core_cells_keep(arena, memory);
    Py_XDECREF(memory);
    return failed != 0 ? NULL : (meshsync_cell *)(void *)PyByteArray_AsString(memory);
}

static int cell_from(PyObject *object, const meshsync_type *hint, struct core_cells *arena,
                     meshsync_cell *cell, int depth);

static int cell_borrow(PyObject *object, struct core_cells *arena, meshsync_cell *cell)
{
    Py_ssize_t len = 0;
    char *bytes = NULL;
    const char *data = PyUnicode_Check(object) ? PyUnicode_AsUTF8AndSize(object, &len)
                       : PyBytes_AsStringAndSize(object, &bytes, &len) == 0 ? bytes
                                                                            : NULL;
    cell->bytes = (meshsync_bytes){(const uint8_t *)data, (size_t)len};
    return data == NULL ? -1 : core_cells_keep(arena, object);
}

/* _cells.encode() returns (None, a simpler object), or a type and its integer or bytes. */
static int cell_from_other(PyObject *object, const meshsync_type *hint, struct core_cells *arena,
                           meshsync_cell *cell, int depth)
{
    char text[MESHSYNC_TYPE_TEXT_BYTES_MAX];
    const char *type = NULL;
    PyObject *content = NULL;
    meshsync_error error = {.status = 0};
    PyObject *found = PyObject_CallMethod(core.cells, "encode", "Os", object,
                                          hint == NULL ? "" : meshsync_type_format(hint, text));
    int failed = found != NULL && PyArg_ParseTuple(found, "zO", &type, &content) ? 0 : -1;
    if (failed == 0 && type == NULL) {
        failed = cell_from(content, hint, arena, cell, depth + 1);
    } else if (failed == 0 && meshsync_type_parse(type, &cell->type, &error) != MESHSYNC_OK) {
        (void)core_raise(error.status, &error);
        failed = -1;
    } else if (failed == 0 && PyLong_Check(content)) {
        cell->integer = PyLong_AsLongLong(content);
        failed = PyErr_Occurred() ? -1 : 0;
    } else if (failed == 0) {
        failed = cell_borrow(content, arena, cell);
    }
    Py_XDECREF(found);
    return failed;
}

static int cell_from_list(PyObject *object, const meshsync_type *hint, struct core_cells *arena,
                          meshsync_cell *cell, int depth)
{
    meshsync_type inner = hint == NULL ? (meshsync_type){.kind = 0} : *hint;
    if (inner.lists > 0) {
        inner.lists -= 1;
    } else {
        inner = (meshsync_type){.kind = inner.kind}; /* The elements of a vector. */
    }
    PyObject *fixed = PySequence_Tuple(object); /* A hook could change a list. */
    const size_t count = fixed == NULL ? 0 : (size_t)PyTuple_Size(fixed);
    meshsync_cell *items = fixed == NULL ? NULL : core_cells_new(arena, count);
    int failed = items == NULL ? -1 : 0;
    const bool hinted = hint != NULL && (hint->lists > 0 || hint->dims_count > 0);
    for (size_t i = 0; failed == 0 && i < count; i++) {
        failed = cell_from(PyTuple_GetItem(fixed, (Py_ssize_t)i), hinted ? &inner : NULL, arena,
                           &items[i], depth + 1);
        if (cell->type.kind == MESHSYNC_KIND_NULL && items[i].type.lists >= cell->type.lists) {
            cell->type = items[i].type;
        }
    }
    if (cell->type.lists < (hinted ? MESHSYNC_DEPTH_MAX : MESHSYNC_LISTS_MAX)) {
        cell->type.lists += 1;
    }
    cell->items = items;
    cell->items_count = count;
    Py_XDECREF(fixed);
    return failed;
}

/* Converts one member of a struct. The library refuses a name that the type lacks. */
static int cell_from_member(PyObject *pair, const meshsync_type *type, struct core_cells *arena,
                            meshsync_cell *cell, int depth)
{
    const meshsync_column *members = NULL;
    const meshsync_type *hint = NULL;
    const char *name = NULL;
    PyObject *value = NULL;
    if (!PyArg_ParseTuple(pair, "sO;the names of a struct's members must be str", &name, &value)) {
        return -1;
    }
    for (size_t i = meshsync_type_members(type, &members); hint == NULL && i-- > 0;) {
        hint = strcmp(members[i].name, name) == 0 ? &members[i].type : NULL;
    }
    const int failed = cell_from(value, hint, arena, cell, depth);
    cell->name = name;
    return failed;
}

/* Converts one key of a map and its value to two cells. */
static int cell_from_entry(PyObject *pair, const meshsync_type *type, struct core_cells *arena,
                           meshsync_cell *cells, int depth)
{
    const meshsync_column *members = NULL;
    (void)meshsync_type_members(type, &members);
    int failed = 0;
    for (int i = 0; failed == 0 && i < 2; i++) {
        failed = cell_from(PyTuple_GetItem(pair, i), &members[i].type, arena, &cells[i], depth);
    }
    return failed;
}

/* Converts a dict to a struct or a map, or a sequence of pairs to a map. */
static int cell_from_pairs(PyObject *object, const meshsync_type *type, struct core_cells *arena,
                           meshsync_cell *cell, int depth)
{
    const bool map = type->kind == MESHSYNC_KIND_MAP;
    PyObject *pairs = PyDict_Check(object)
                          ? PyDict_Items(object)
                          : PyObject_CallMethod(core.cells, "pairs_of", "(O)", object);
    const bool kept = pairs != NULL && core_cells_keep(arena, pairs) == 0;
    const size_t count = kept ? (size_t)PyList_Size(pairs) : 0;
    meshsync_cell *items = kept ? core_cells_new(arena, map ? 2 * count : count) : NULL;
    int failed = items == NULL ? -1 : 0;
    for (size_t i = 0; failed == 0 && i < count; i++) {
        PyObject *pair = PyList_GetItem(pairs, (Py_ssize_t)i);
        failed = map ? cell_from_entry(pair, type, arena, &items[2 * i], depth + 1)
                     : cell_from_member(pair, type, arena, &items[i], depth + 1);
    }
    cell->type.kind = type->kind;
    cell->items = items;
    cell->items_count = map ? 2 * count : count;
    Py_XDECREF(pairs);
    return failed;
}

/* Returns false if the int does not fit in 64 bits or a datetime. `wanted` is the column's kind. */
static bool cell_from_int(PyObject *object, int wanted, meshsync_cell *cell)
{
    int overflow = 0;
    cell->integer = PyLong_AsLongLongAndOverflow(object, &overflow);
    if (overflow != 0) {
        cell->type.kind = MESHSYNC_KIND_U8;
        cell->integer = (int64_t)PyLong_AsUnsignedLongLong(object);
        const bool fits = !PyErr_Occurred();
        PyErr_Clear();
        return fits;
    }
    /* In Python, True equals 1. A number in a time column counts microseconds, as in 0.2. */
    if (wanted == MESHSYNC_KIND_TIME &&
        (cell->integer < CELL_YEAR_1_US || cell->integer >= CELL_YEAR_10000_US)) {
        return false; /* The number probably has another unit. */
    }
    const bool truth = PyBool_Check(object);
    const bool number = wanted > MESHSYNC_KIND_BOOL && wanted <= MESHSYNC_KIND_F8;
    if (truth ? !number : wanted == MESHSYNC_KIND_BOOL && (uint64_t)cell->integer <= 1) {
        cell->type.kind = MESHSYNC_KIND_BOOL;
    } else {
        cell->type.kind = wanted == MESHSYNC_KIND_TIME ? MESHSYNC_KIND_TIME : MESHSYNC_KIND_I8;
    }
    return true;
}

static int cell_from(PyObject *object, const meshsync_type *hint, struct core_cells *arena,
                     meshsync_cell *cell, int depth)
{
    const int wanted = hint == NULL || hint->lists > 0 ? MESHSYNC_KIND_NULL : hint->kind;
    memset(cell, 0, sizeof *cell);
    if (depth > 2 * CELL_DEPTH_MAX) { /* Each level may also pass through the hook. */
        PyErr_SetString(PyExc_ValueError, "the value is nested too deeply for a column");
        return -1;
    }
    if (object == Py_None) {
        return 0;
    }
    if (wanted == MESHSYNC_KIND_JSON) {
        return cell_from_other(object, hint, arena, cell, depth);
    }
    if (PyFloat_Check(object)) {
        cell->type.kind = MESHSYNC_KIND_F8;
        cell->real = PyFloat_AsDouble(object);
        return 0;
    }
    if (PyLong_Check(object) && cell_from_int(object, wanted, cell)) {
        return 0;
    }
    if (PyUnicode_Check(object) || PyBytes_Check(object)) {
        cell->type.kind = PyBytes_Check(object) ? MESHSYNC_KIND_BYTES : MESHSYNC_KIND_STR;
        return cell_borrow(object, arena, cell);
    }
    const bool listed = PyList_Check(object) || PyTuple_Check(object);
    if (wanted == MESHSYNC_KIND_MAP ? listed || PyDict_Check(object)
                                    : wanted == MESHSYNC_KIND_STRUCT && PyDict_Check(object)) {
        return cell_from_pairs(object, hint, arena, cell, depth);
    }
    return listed ? cell_from_list(object, hint, arena, cell, depth)
                  : cell_from_other(object, hint, arena, cell, depth);
}

int core_cell_from(PyObject *object, const meshsync_type *hint, struct core_cells *arena,
                   meshsync_cell *cell)
{
    return cell_from(object, hint, arena, cell, 0);
}

/* Returns the first kind of a group of kinds whose values can convert to one another. */
static int cell_group(int kind)
{
    if (kind == MESHSYNC_KIND_TIME_NS || kind == MESHSYNC_KIND_DURATION_NS ||
        kind == MESHSYNC_KIND_LOCAL_TIME_NS) {
        return kind - 1;
    }
    const bool number = kind > MESHSYNC_KIND_BOOL && kind <= MESHSYNC_KIND_F8;
    return number || kind == MESHSYNC_KIND_DECIMAL ? MESHSYNC_KIND_I1 : kind;
}

static bool cell_overflows(const meshsync_cell *cell, int kind)
{
    const bool is_signed = kind <= MESHSYNC_KIND_I8;
    const uint32_t bits = 8 * meshsync_dtype_bytes(kind) - (is_signed ? 1 : 0);
    if (cell->type.kind == MESHSYNC_KIND_U8) {
        return kind != MESHSYNC_KIND_U8;
    }
    if (cell->integer < 0) {
        return !is_signed || ~(uint64_t)cell->integer >> bits != 0;
    }
    return bits < 64 && (uint64_t)cell->integer >> bits != 0;
}

int core_cell_check(PyObject *object, const meshsync_cell *cell, const meshsync_type *type)
{
    char text[MESHSYNC_TYPE_TEXT_BYTES_MAX];
    const int kind = cell->type.kind;
    const bool scalar = cell->type.lists == 0 && cell->type.dims_count == 0;
    if (scalar && kind == MESHSYNC_KIND_NULL) {
        return 0;
    }
    const bool whole = type->kind >= MESHSYNC_KIND_I1 && type->kind <= MESHSYNC_KIND_U8;
    const bool fraction = whole && kind == MESHSYNC_KIND_F8 && cell->real != floor(cell->real);
    if (scalar != (type->lists == 0 && type->dims_count == 0) ||
        (scalar && (fraction || cell_group(kind) != cell_group(type->kind)))) {
        PyErr_Format(PyExc_TypeError, "%.200R is not a valid %s", object,
                     meshsync_type_format(type, text));
        return -1;
    }
    if (scalar && whole && (kind == MESHSYNC_KIND_I8 || kind == MESHSYNC_KIND_U8) &&
        cell_overflows(cell, type->kind)) {
        PyErr_Format(PyExc_OverflowError, "%R does not fit into %s", object,
                     meshsync_type_format(type, text));
        return -1;
    }
    return 0;
}

/* ---- Library to Python ---- */

static PyObject *cell_to_list(const meshsync_cell *cell)
{
    PyObject *list = PyList_New((Py_ssize_t)cell->items_count);
    for (size_t i = 0; list != NULL && i < cell->items_count; i++) {
        PyObject *item = core_cell_to(&cell->items[i]);
        if (item == NULL || PyList_SetItem(list, (Py_ssize_t)i, item) != 0) {
            Py_CLEAR(list);
        }
    }
    return list;
}

static PyObject *cell_to_dict(const meshsync_cell *cell)
{
    PyObject *dict = PyDict_New();
    for (size_t i = 0; dict != NULL && i < cell->items_count; i++) {
        PyObject *item = core_cell_to(&cell->items[i]);
        if (item == NULL || PyDict_SetItemString(dict, cell->items[i].name, item) != 0) {
            Py_CLEAR(dict);
        }
        Py_XDECREF(item);
    }
    return dict;
}

PyObject *core_cell_to(const meshsync_cell *cell)
{
    const meshsync_type *type = &cell->type;
    const char *data = cell->bytes.len == 0 ? "" : (const char *)cell->bytes.data;
    const Py_ssize_t len = (Py_ssize_t)cell->bytes.len;
    if (type->lists > 0) {
        return cell_to_list(cell);
    }
    if (type->dims_count > 0) {
        const uint64_t shape[] = {type->shape[0], type->shape[1], type->shape[2], type->shape[3]};
        return core_array_to(type->kind, cell->bytes, shape, type->dims_count);
    }
    switch (type->kind) {
    case MESHSYNC_KIND_NULL: Py_RETURN_NONE;
    case MESHSYNC_KIND_BOOL: return PyBool_FromLong(cell->integer != 0);
    case MESHSYNC_KIND_U8: return PyLong_FromUnsignedLongLong((uint64_t)cell->integer);
    case MESHSYNC_KIND_F2:
    case MESHSYNC_KIND_F4:
    case MESHSYNC_KIND_F8: return PyFloat_FromDouble(cell->real);
    case MESHSYNC_KIND_STR: return core_text(cell->bytes);
    case MESHSYNC_KIND_BYTES: return PyBytes_FromStringAndSize(data, len);
    case MESHSYNC_KIND_STRUCT: return cell_to_dict(cell);
    case MESHSYNC_KIND_MAP:
        return PyObject_CallMethod(core.cells, "map_of", "(N)", cell_to_list(cell));
    case MESHSYNC_KIND_JSON:
    case MESHSYNC_KIND_DECIMAL:
        return PyObject_CallMethod(core.cells, "decode", "iy#i", (int)type->kind, data, len,
                                   (int)type->scale);
    default: break;
    }
    return type->kind < MESHSYNC_KIND_U8
               ? PyLong_FromLongLong(cell->integer)
               : PyObject_CallMethod(core.cells, "decode", "iL", (int)type->kind,
                                     (long long)cell->integer);
}

void core_cell_blame(const char *table, PyObject *key, const char *column)
{
    PyObject *error = core_take_exception();
    PyObject *named = PyObject_CallMethod(core.cells, "blame", "OsOs", error, table, key, column);
    if (named != NULL) {
        PyErr_SetObject((PyObject *)Py_TYPE(named), named);
    }
    Py_XDECREF(named);
    Py_DECREF(error);
}

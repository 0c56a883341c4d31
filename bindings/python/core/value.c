/* SPDX-License-Identifier: Apache-2.0 */
/* Converts keys and values between Python objects and the library's types. */
#include "core.h"

#include <stdlib.h>
#include <string.h>

int core_bytes_from(PyObject *object, meshsync_bytes *out, PyObject **kept)
{
    Py_ssize_t len = 0;
    char *bytes = NULL;
    const char *text = NULL;
    if (PyUnicode_Check(object)) {
        text = PyUnicode_AsUTF8AndSize(object, &len);
        if (text != NULL) {
            *out = (meshsync_bytes){(const uint8_t *)text, (size_t)len};
            return 0;
        }
        /* Keys that are not valid UTF-8 were decoded with surrogateescape. Reverse that. */
        PyErr_Clear();
        object = PyUnicode_AsEncodedString(object, "utf-8", "surrogateescape");
        if (object == NULL) {
            return -1;
        }
        if (*kept == NULL) {
            *kept = PyList_New(0);
        }
        const int failed = *kept == NULL ? -1 : PyList_Append(*kept, object);
        Py_DECREF(object); /* The list holds a reference. */
        if (failed != 0) {
            return -1;
        }
    }
    if (!PyBytes_Check(object)) {
        PyErr_Format(PyExc_TypeError, "a key or prefix must be str or bytes, not %R",
                     Py_TYPE(object));
        return -1;
    }
    if (PyBytes_AsStringAndSize(object, &bytes, &len) != 0) {
        return -1;
    }
    *out = (meshsync_bytes){(const uint8_t *)bytes, (size_t)len};
    return 0;
}

int core_path_from(PyObject *key, struct core_path *path)
{
    path->kept = NULL;
    path->path = (meshsync_path){path->parts, 1};
    if (!PyTuple_Check(key)) {
        return core_bytes_from(key, &path->parts[0], &path->kept);
    }
    const Py_ssize_t count = PyTuple_Size(key);
    if (count < 1 || count > MESHSYNC_PATH_PARTS_MAX) {
        PyErr_Format(PyExc_ValueError, "a tuple key must have 1 to %d parts, not %zd",
                     MESHSYNC_PATH_PARTS_MAX, count);
        return -1;
    }
    path->path.parts_count = (size_t)count;
    for (Py_ssize_t i = 0; i < count; i++) {
        if (core_bytes_from(PyTuple_GetItem(key, i), &path->parts[i], &path->kept) != 0) {
            core_path_release(path);
            return -1;
        }
    }
    return 0;
}

void core_path_release(struct core_path *path)
{
    Py_CLEAR(path->kept);
}

PyObject *core_text(meshsync_bytes bytes)
{
    return PyUnicode_DecodeUTF8((const char *)bytes.data, (Py_ssize_t)bytes.len, "surrogateescape");
}

PyObject *core_key(meshsync_bytes encoded, uint32_t index)
{
    uint8_t part[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    PyObject *first = NULL;
    if (meshsync_entry_part(encoded, index, part, &len) != MESHSYNC_OK) {
        Py_RETURN_NONE;
    }
    first = core_text((meshsync_bytes){part, len});
    if (first == NULL || meshsync_entry_part(encoded, index + 1, part, &len) != MESHSYNC_OK) {
        return first;
    }
    PyObject *parts = PyList_New(0);
    int failed = parts == NULL ? -1 : PyList_Append(parts, first);
    Py_DECREF(first);
    for (index += 1; failed == 0; index++) {
        if (meshsync_entry_part(encoded, index, part, &len) != MESHSYNC_OK) {
            break;
        }
        PyObject *next = core_text((meshsync_bytes){part, len});
        failed = next == NULL ? -1 : PyList_Append(parts, next);
        Py_XDECREF(next);
    }
    PyObject *path = failed == 0 ? PyList_AsTuple(parts) : NULL;
    Py_XDECREF(parts);
    return path;
}

/* ---- Python to library ---- */

static int pack_done(bool fits)
{
    if (!fits) {
        PyErr_NoMemory();
    }
    return fits ? 0 : -1;
}

static int pack_data(struct core_buf *out, enum core_mp type, int ext, const char *data, size_t len)
{
    return pack_done(core_mp_put_head(out, type, len, ext) && core_mp_put(out, data, len));
}

static int pack_int(struct core_buf *out, PyObject *object)
{
    int overflow = 0;
    const long long number = PyLong_AsLongLongAndOverflow(object, &overflow);
    if (overflow != 0) {
        PyErr_SetString(PyExc_OverflowError, "int does not fit in 64 bits: store it as a str");
        return -1;
    }
    return number == -1 && PyErr_Occurred() ? -1 : pack_done(core_mp_put_int(out, number));
}

static int pack_str(struct core_buf *out, PyObject *object)
{
    Py_ssize_t len = 0;
    const char *text = PyUnicode_AsUTF8AndSize(object, &len);
    return text == NULL ? -1 : pack_data(out, CORE_MP_STR, 0, text, (size_t)len);
}

static int pack_bytes(struct core_buf *out, PyObject *object, int ext)
{
    char *data = NULL;
    Py_ssize_t len = 0;
    return PyBytes_AsStringAndSize(object, &data, &len) != 0
               ? -1
               : pack_data(out, ext == 0 ? CORE_MP_BIN : CORE_MP_EXT, ext, data, (size_t)len);
}

static int pack_sequence(struct core_buf *out, PyObject *object, int depth)
{
    const bool list = PyList_Check(object);
    const Py_ssize_t count = list ? PyList_Size(object) : PyTuple_Size(object);
    int failed = pack_done(core_mp_put_head(out, CORE_MP_ARRAY, (size_t)count, 0));
    for (Py_ssize_t i = 0; failed == 0 && i < count; i++) {
        PyObject *item = list ? PyList_GetItem(object, i) : PyTuple_GetItem(object, i);
        Py_XINCREF(item);
        failed = item == NULL ? -1 : core_pack(out, item, depth + 1);
        Py_XDECREF(item);
    }
    return failed;
}

struct pack_member {
    PyObject *key, *item; /* Owned, because packing an item may run code that changes the dict. */
    const char *name;
    Py_ssize_t len;
};

enum { PACK_FEW_MEMBERS = 16 };

static int pack_member_order(const void *left, const void *right)
{
    const struct pack_member *a = left, *b = right;
    const int order = a->name[0] != b->name[0]
                          ? (uint8_t)a->name[0] - (uint8_t)b->name[0]
                          : memcmp(a->name, b->name, (size_t)(a->len < b->len ? a->len : b->len));
    return order != 0 ? order : (a->len > b->len) - (a->len < b->len);
}

static void pack_sort(struct pack_member *members, Py_ssize_t count)
{
    if (count > PACK_FEW_MEMBERS) {
        qsort(members, (size_t)count, sizeof *members, pack_member_order);
        return;
    }
    for (Py_ssize_t i = 1; i < count; i++) {
        const struct pack_member next = members[i];
        Py_ssize_t at = i;
        for (; at > 0 && pack_member_order(&members[at - 1], &next) > 0; at--) {
            members[at] = members[at - 1];
        }
        members[at] = next;
    }
}

static int pack_map(struct core_buf *out, PyObject *object, int depth)
{
    const Py_ssize_t most = PyDict_Size(object);
    struct pack_member few[PACK_FEW_MEMBERS], next;
    struct pack_member *members =
        most <= PACK_FEW_MEMBERS ? few : PyMem_Calloc((size_t)most, sizeof next);
    Py_ssize_t count = 0, position = 0;
    int failed = pack_done(members != NULL);
    while (failed == 0 && count < most && PyDict_Next(object, &position, &next.key, &next.item)) {
        Py_INCREF(next.key);
        Py_INCREF(next.item);
        const bool text = PyUnicode_CheckExact(next.key) || PyUnicode_Check(next.key);
        if (!text) {
            PyErr_Format(PyExc_TypeError, "cannot store a dict unless its keys are str: found %R",
                         next.key);
        }
        next.name = text ? PyUnicode_AsUTF8AndSize(next.key, &next.len) : NULL;
        failed = next.name != NULL ? 0 : -1;
        members[count++] = next;
    }
    if (failed == 0) {
        pack_sort(members, count);
        failed = pack_done(core_mp_put_head(out, CORE_MP_MAP, (size_t)count, 0));
    }
    for (const struct pack_member *one = members; count > 0; count--, one++) {
        failed = failed != 0 ? -1 : pack_data(out, CORE_MP_STR, 0, one->name, (size_t)one->len);
        failed = failed != 0 ? -1 : core_pack(out, one->item, depth + 1);
        Py_DECREF(one->key);
        Py_DECREF(one->item);
    }
    if (members != few) {
        PyMem_Free(members);
    }
    return failed;
}

/* Packs other types, such as datetimes and numpy values, through the Python encode hook. */
static int pack_other(struct core_buf *out, PyObject *object, int depth)
{
    PyObject *plain = PyObject_CallFunctionObjArgs(core.encode, object, NULL);
    if (plain == NULL) {
        return -1;
    }
    int failed = -1;
    PyObject *kind = PyTuple_Check(plain) ? PyTuple_GetItem(plain, 0) : NULL;
    PyObject *data = kind == NULL ? NULL : PyTuple_GetItem(plain, 1);
    if (data != NULL) {
        const long ext = kind == Py_None ? 0 : PyLong_AsLong(kind);
        if (ext == CORE_EXT_CONTENT && depth > 0) { /* Nodes would neither fetch nor keep it. */
            PyErr_SetString(PyExc_TypeError, "a Content cannot be stored inside another value: "
                                             "give it its own key, or store the file's path");
        }
        failed = PyErr_Occurred()  ? -1
                 : kind == Py_None ? core_pack(out, data, depth + 1)
                                   : pack_bytes(out, data, (int)ext);
    }
    Py_DECREF(plain);
    return failed;
}

int core_pack(struct core_buf *out, PyObject *object, int depth)
{
    if (depth > CORE_DEPTH_MAX) {
        PyErr_Format(PyExc_ValueError, "value is nested more than %d levels deep", CORE_DEPTH_MAX);
        return -1;
    }
    if (object == Py_None) {
        return pack_done(core_mp_put_head(out, CORE_MP_NIL, 0, 0));
    }
    if (PyBool_Check(object)) {
        return pack_done(core_mp_put_head(out, CORE_MP_BOOL, object == Py_True ? 1 : 0, 0));
    }
    if (PyFloat_Check(object)) {
        return pack_done(core_mp_put_float(out, PyFloat_AsDouble(object)));
    }
    if (PyLong_Check(object)) {
        return pack_int(out, object);
    }
    if (PyUnicode_Check(object)) {
        return pack_str(out, object);
    }
    if (PyBytes_Check(object)) {
        return pack_bytes(out, object, 0);
    }
    if (PyList_Check(object) || PyTuple_Check(object)) {
        return pack_sequence(out, object, depth);
    }
    return PyDict_Check(object) ? pack_map(out, object, depth) : pack_other(out, object, depth);
}

void core_value_release(struct core_value *value)
{
    core_buf_free(&value->buf);
    Py_CLEAR(value->kept);
}

/* Converts an object that maps directly to a library value type. Returns 1 for other objects. */
static int value_plain(PyObject *object, meshsync_value *value)
{
    Py_ssize_t len = 0;
    char *data = NULL;
    int overflow = 0;
    if (object == Py_None) {
        value->type = MESHSYNC_VALUE_NIL;
    } else if (PyBool_Check(object)) {
        value->type = MESHSYNC_VALUE_BOOL;
        value->integer = object == Py_True ? 1 : 0;
    } else if (PyFloat_Check(object)) {
        value->type = MESHSYNC_VALUE_FLOAT;
        value->real = PyFloat_AsDouble(object);
    } else if (PyLong_Check(object)) {
        value->type = MESHSYNC_VALUE_INT;
        value->integer = PyLong_AsLongLongAndOverflow(object, &overflow);
        return overflow == 0 ? 0 : 1; /* core_pack() raises the OverflowError. */
    } else if (PyUnicode_Check(object)) {
        value->type = MESHSYNC_VALUE_STRING;
        value->bytes.data = (const uint8_t *)PyUnicode_AsUTF8AndSize(object, &len);
        value->bytes.len = (size_t)len;
        return value->bytes.data == NULL ? -1 : 0;
    } else if (PyBytes_Check(object)) {
        value->type = MESHSYNC_VALUE_BYTES;
        (void)PyBytes_AsStringAndSize(object, &data, &len); /* Cannot fail for bytes. */
        value->bytes = (meshsync_bytes){(const uint8_t *)data, (size_t)len};
    } else {
        return 1;
    }
    return 0;
}

int core_value_from(PyObject *object, struct core_value *out)
{
    memset(out, 0, sizeof *out);
    const int plain = value_plain(object, &out->value);
    if (plain <= 0) {
        return plain;
    }
    if (core_pack(&out->buf, object, 0) != 0) {
        core_value_release(out);
        return -1;
    }
    out->value.type = MESHSYNC_VALUE_MSGPACK;
    out->value.bytes = (meshsync_bytes){out->buf.data, out->buf.len};
    /* A top-level array or reference has its own type, which C programs can read directly. */
    struct core_head head;
    meshsync_bytes left = out->value.bytes;
    if (core_mp_read(&left, &head) && head.type == CORE_MP_EXT &&
        (head.ext == CORE_EXT_ARRAY || head.ext == CORE_EXT_CONTENT)) {
        out->value.type =
            head.ext == CORE_EXT_ARRAY ? MESHSYNC_VALUE_ARRAY : MESHSYNC_VALUE_CONTENT;
        out->value.bytes = head.data;
    }
    return 0;
}

/* ---- Library to Python ---- */

static PyObject *other_to(PyObject *kind, meshsync_bytes bytes)
{
    PyObject *data = PyBytes_FromStringAndSize((const char *)bytes.data, (Py_ssize_t)bytes.len);
    PyObject *object = data == NULL || kind == NULL
                           ? NULL
                           : PyObject_CallFunctionObjArgs(core.decode, kind, data, NULL);
    Py_XDECREF(data);
    Py_XDECREF(kind);
    return object;
}

PyObject *core_array_to(int dtype, meshsync_bytes elements, const uint64_t *shape, uint32_t dims)
{
    static PyObject *numpy; /* (frombuffer, dtypes), fetched when the first array is read. */
    if (numpy == NULL && (numpy = PyObject_CallMethod(core.cells, "array_tools", NULL)) == NULL) {
        return NULL;
    }
    /* The content of a bytes object is aligned for every element type. */
    PyObject *data =
        PyBytes_FromStringAndSize((const char *)elements.data, (Py_ssize_t)elements.len);
    PyObject *type = data == NULL ? NULL : PyTuple_GetItem(PyTuple_GetItem(numpy, 1), dtype);
    PyObject *flat =
        type == NULL ? NULL
                     : PyObject_CallFunctionObjArgs(PyTuple_GetItem(numpy, 0), data, type, NULL);
    Py_XDECREF(data);
    if (flat == NULL || dims == 1) {
        return flat;
    }
    PyObject *lengths = PyTuple_New(dims);
    for (uint32_t i = 0; lengths != NULL && i < dims; i++) {
        PyObject *length = PyLong_FromUnsignedLongLong(shape[i]);
        if (length == NULL || PyTuple_SetItem(lengths, i, length) != 0) {
            Py_CLEAR(lengths);
        }
    }
    PyObject *array = lengths == NULL ? NULL : PyObject_CallMethod(flat, "reshape", "(O)", lengths);
    Py_XDECREF(lengths);
    Py_DECREF(flat);
    return array;
}

/* Leaves bfloat16, the legacy encoding and malformed arrays to the decode hook. */
static PyObject *array_to(meshsync_bytes encoded)
{
    const meshsync_value value = {.type = MESHSYNC_VALUE_ARRAY, .bytes = encoded};
    meshsync_array array;
    array.size = sizeof array;
    return meshsync_array_read(&value, &array, NULL) == MESHSYNC_OK && array.data.len > 0 &&
                   array.dtype <= MESHSYNC_KIND_F8
               ? core_array_to(array.dtype, array.data, array.shape, array.dims_count)
               : other_to(PyLong_FromLong(CORE_EXT_ARRAY), encoded);
}

static PyObject *unpack(meshsync_bytes *left, int depth);

static PyObject *unpack_array(meshsync_bytes *left, int64_t count, int depth)
{
    PyObject *list = PyList_New(0);
    for (int64_t i = 0; list != NULL && i < count; i++) {
        PyObject *item = unpack(left, depth + 1);
        if (item == NULL || PyList_Append(list, item) != 0) {
            Py_CLEAR(list);
        }
        Py_XDECREF(item);
    }
    return list;
}

static PyObject *unpack_map(meshsync_bytes *left, int64_t count, int depth)
{
    PyObject *map = PyDict_New();
    for (int64_t i = 0; map != NULL && i < count; i++) {
        PyObject *key = unpack(left, depth + 1);
        PyObject *item = key == NULL ? NULL : unpack(left, depth + 1);
        if (item == NULL || PyDict_SetItem(map, key, item) != 0) {
            Py_CLEAR(map);
        }
        Py_XDECREF(key);
        Py_XDECREF(item);
    }
    return map;
}

static PyObject *unpack(meshsync_bytes *left, int depth)
{
    struct core_head head;
    if (depth > CORE_DEPTH_MAX + 1 || !core_mp_read(left, &head)) {
        PyErr_SetString(PyExc_ValueError, "value is not canonical msgpack");
        return NULL;
    }
    switch (head.type) {
    case CORE_MP_NIL: Py_RETURN_NONE;
    case CORE_MP_BOOL: return PyBool_FromLong((long)head.number);
    case CORE_MP_INT: return PyLong_FromLongLong(head.number);
    case CORE_MP_FLOAT: return PyFloat_FromDouble(head.real);
    case CORE_MP_STR: return core_text(head.data);
    case CORE_MP_BIN:
        return PyBytes_FromStringAndSize((const char *)head.data.data, (Py_ssize_t)head.data.len);
    case CORE_MP_EXT:
        return head.ext == CORE_EXT_ARRAY ? array_to(head.data)
                                          : other_to(PyLong_FromLong(head.ext), head.data);
    case CORE_MP_ARRAY: return unpack_array(left, head.number, depth);
    case CORE_MP_MAP: return unpack_map(left, head.number, depth);
    }
    return NULL;
}

PyObject *core_unpack(meshsync_bytes bytes)
{
    return unpack(&bytes, 0);
}

/* A load of only keys stores rows that are just the two halves of a layout's id. Their table has no
 * columns, so it reads them as values. */
static bool is_empty_row(meshsync_bytes value)
{
    return value.len == 20 && memcmp(value.data, "\x92\xcf", 2) == 0 && value.data[2] >= 0x80 &&
           memcmp(value.data + 10, "\xd7\x07", 2) == 0;
}

PyObject *core_value_to(const meshsync_value *value)
{
    switch (value->type) {
    case MESHSYNC_VALUE_NIL: Py_RETURN_NONE;
    case MESHSYNC_VALUE_BYTES:
        return PyBytes_FromStringAndSize((const char *)value->bytes.data,
                                         (Py_ssize_t)value->bytes.len);
    case MESHSYNC_VALUE_STRING: return core_text(value->bytes);
    case MESHSYNC_VALUE_INT: return PyLong_FromLongLong(value->integer);
    case MESHSYNC_VALUE_FLOAT: return PyFloat_FromDouble(value->real);
    case MESHSYNC_VALUE_BOOL: return PyBool_FromLong(value->integer != 0);
    case MESHSYNC_VALUE_MSGPACK:
        return is_empty_row(value->bytes) ? PyDict_New() : core_unpack(value->bytes);
    case MESHSYNC_VALUE_JSON: return other_to(PyUnicode_FromString("json"), value->bytes);
    case MESHSYNC_VALUE_ARRAY: return array_to(value->bytes);
    case MESHSYNC_VALUE_CONTENT: return other_to(PyUnicode_FromString("content"), value->bytes);
    case MESHSYNC_VALUE_ROW: return other_to(PyUnicode_FromString("row"), value->bytes);
    default: return other_to(PyUnicode_FromString("opaque"), value->bytes);
    }
}

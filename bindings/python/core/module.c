/* SPDX-License-Identifier: Apache-2.0 */
/* Initializes the meshsync._core extension module, and defines the module functions that need no
 * open node. */
#include "core.h"

#include <string.h>

#include "base/byte_size.h"
#include "profile.h"
#include "query.h"
#include "reader/remedies.h"
#include "secret.h"

static PyObject *module_setup(PyObject *self, PyObject *args)
{
    static int64_t owner = -1; /* The interpreter to which the hooks belong. */
    PyObject **const hooks[] = {&core.raise, &core.encode, &core.decode, &core.cells};
    const int64_t interpreter = PyInterpreterState_GetID(PyInterpreterState_Get());
    (void)self;
    if (owner >= 0 && owner != interpreter) {
        return PyErr_Format(PyExc_ImportError, "meshsync is already in use by another interpreter "
                                               "of this process: use a separate process");
    }
    if (!PyArg_ParseTuple(args, "OOOO", &core.raise, &core.encode, &core.decode, &core.cells)) {
        return NULL;
    }
    for (size_t i = 0; i < sizeof hooks / sizeof *hooks; i++) {
        Py_INCREF(*hooks[i]); /* The hooks are never released. */
    }
    owner = interpreter;
    Py_RETURN_NONE;
}

static PyObject *module_forked(PyObject *self, PyObject *args)
{
    (void)self;
    (void)args;
    meshsync_process_forked(); /* Drops the parent's store lock and sockets. */
    core_after_fork();
    Py_RETURN_NONE;
}

static PyObject *module_pack(PyObject *self, PyObject *object)
{
    struct core_buf buf = {NULL, 0, 0};
    (void)self;
    PyObject *packed = core_pack(&buf, object, 0) != 0
                           ? NULL
                           : PyBytes_FromStringAndSize((const char *)buf.data, (Py_ssize_t)buf.len);
    core_buf_free(&buf);
    return packed;
}

static PyObject *module_unpack(PyObject *self, PyObject *object)
{
    char *data = NULL;
    Py_ssize_t len = 0;
    (void)self;
    return PyBytes_AsStringAndSize(object, &data, &len) != 0
               ? NULL
               : core_unpack((meshsync_bytes){(const uint8_t *)data, (size_t)len});
}

static PyObject *module_time_ms(PyObject *self, PyObject *args)
{
    const char *text = NULL;
    meshsync_error error = {.status = 0};
    uint64_t ms = 0;
    (void)self;
    if (!PyArg_ParseTuple(args, "s", &text)) {
        return NULL;
    }
    const meshsync_status status = meshsync_time_parse(text, &ms, &error);
    return status == MESHSYNC_OK ? PyLong_FromUnsignedLongLong(ms) : core_raise(status, &error);
}

static PyObject *module_duration_ms(PyObject *self, PyObject *args)
{
    const char *text = NULL;
    meshsync_error error = {.status = 0};
    uint64_t ms = 0;
    (void)self;
    if (!PyArg_ParseTuple(args, "s", &text)) {
        return NULL;
    }
    const meshsync_status status = meshsync_duration_parse(text, 0, &ms, &error);
    return status == MESHSYNC_OK ? PyLong_FromUnsignedLongLong(ms) : core_raise(status, &error);
}

/* size_bytes(text): returns None if the text is not a size. */
static PyObject *module_size_bytes(PyObject *self, PyObject *args)
{
    const char *text = NULL;
    uint64_t bytes = 0;
    (void)self;
    if (!PyArg_ParseTuple(args, "s", &text)) {
        return NULL;
    }
    return msy_byte_size_parse(text, &bytes) ? PyLong_FromUnsignedLongLong(bytes)
                                             : Py_NewRef(Py_None);
}

/* for_python(message): returns a library message with Python's terms. */
static PyObject *module_for_python(PyObject *self, PyObject *args)
{
    const char *message = NULL;
    (void)self;
    if (!PyArg_ParseTuple(args, "s", &message)) {
        return NULL;
    }
    const size_t size = strlen(message) + REMEDY_GROWTH_BYTES;
    char *out = PyMem_Malloc(size);
    if (out == NULL) {
        return PyErr_NoMemory();
    }
    (void)spell_remedies(message, SPELLING_KEYWORDS, "", out, size);
    PyObject *text = PyUnicode_DecodeUTF8(out, (Py_ssize_t)strlen(out), "replace");
    PyMem_Free(out);
    return text;
}

/* column_type(text): returns the canonical name of a column type. */
static PyObject *module_column_type(PyObject *self, PyObject *args)
{
    const char *text = NULL;
    meshsync_type type;
    meshsync_error error = {.status = 0};
    (void)self;
    if (!PyArg_ParseTuple(args, "s", &text)) {
        return NULL;
    }
    const meshsync_status status = meshsync_type_parse(text, &type, &error);
    return status == MESHSYNC_OK ? core_type_text(&type) : core_raise(status, &error);
}

static PyObject *module_statuses(PyObject *self, PyObject *args)
{
    (void)self;
    (void)args;
    PyObject *all = PyDict_New();
    static const meshsync_status numbers[] = {
#define MODULE_STATUS(name, number, words) name,
        MESHSYNC_STATUS_MAP(MODULE_STATUS)
#undef MODULE_STATUS
    };
    for (size_t i = 0; all != NULL && i < sizeof numbers / sizeof *numbers; i++) {
        PyObject *number = PyLong_FromLong(numbers[i]);
        if (number == NULL ||
            PyDict_SetItemString(all, meshsync_status_name(numbers[i]), number) != 0) {
            Py_CLEAR(all);
        }
        Py_XDECREF(number);
    }
    return all;
}

static PyMethodDef module_methods[] = {
    {"setup", module_setup, METH_VARARGS, NULL},
    {"forked", module_forked, METH_NOARGS, NULL},
    {"pack", module_pack, METH_O, NULL},
    {"unpack", module_unpack, METH_O, NULL},
    {"time_ms", module_time_ms, METH_VARARGS, NULL},
    {"duration_ms", module_duration_ms, METH_VARARGS, NULL},
    {"size_bytes", module_size_bytes, METH_VARARGS, NULL},
    {"for_python", module_for_python, METH_VARARGS, NULL},
    {"column_type", module_column_type, METH_VARARGS, NULL},
    {"statuses", module_statuses, METH_NOARGS, NULL},
    {NULL, NULL, 0, NULL},
};

static struct PyModuleDef module_definition = {
    PyModuleDef_HEAD_INIT,
    .m_name = "meshsync._core",
    .m_size = -1,
    .m_methods = module_methods,
};

PyMODINIT_FUNC PyInit__core(void);
PyMODINIT_FUNC PyInit__core(void)
{
    PyObject *module = PyModule_Create(&module_definition);
    if (module == NULL || PyModule_AddStringConstant(module, "version", meshsync_version()) != 0 ||
        PyModule_AddStringConstant(module, "build_info", meshsync_build_info()) != 0 ||
        core_add_node(module) != 0 || core_add_space(module) != 0 || core_add_txn(module) != 0 ||
        core_add_snapshot(module) != 0 || core_add_scan(module) != 0 ||
        core_add_table(module) != 0 || core_add_queue(module) != 0 ||
        core_add_columns(module) != 0 || core_add_view(module) != 0 ||
        core_add_history(module) != 0 || core_add_access(module) != 0 ||
        core_add_rollout(module) != 0 || core_add_federated(module) != 0 ||
        core_add_branch(module) != 0 || core_add_tags(module) != 0 || core_add_diff(module) != 0 ||
        core_add_undo(module) != 0 || core_add_load(module) != 0 || core_add_compact(module) != 0 ||
        core_add_rules(module) != 0 || core_add_profile(module) != 0 ||
        core_add_erase(module) != 0 || core_add_text(module) != 0 || core_add_query(module) != 0 ||
        core_add_space_relay(module) != 0 || core_add_space_storage(module) != 0 ||
        core_add_catch_up(module) != 0 || core_add_content(module) != 0 ||
        core_add_local_files(module) != 0 || core_add_secret(module) != 0 ||
        core_add_folder(module) != 0 || core_add_mailbox(module) != 0 ||
        core_add_workcopy(module) != 0) {
        Py_XDECREF(module);
        return NULL;
    }
    return module;
}

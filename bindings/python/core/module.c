/* SPDX-License-Identifier: Apache-2.0 */
/* The module: errors, turns, forks, and functions that need no node. */
#include "core.h"

#include <stdio.h>
#include <time.h>

struct core_module core;

/* Calls of this thread that are under way: a finaliser may run in the middle of one. */
static _Thread_local int module_calls;

PyObject *core_raise_words(meshsync_status status, const char *words)
{
    meshsync_error error = {.status = status};
    snprintf(error.message, sizeof error.message, "%s", words);
    return core_raise(status, &error);
}

PyObject *core_raise(meshsync_status status, const meshsync_error *error)
{
    const bool told = error != NULL && error->status == status && error->message[0] != '\0';
    if (core.raise == NULL) {
        PyErr_SetString(PyExc_RuntimeError, meshsync_strerror(status));
        return NULL;
    }
    PyObject *exception = PyObject_CallFunction(
        core.raise, "isis", (int)status, meshsync_status_name(status),
        told ? (int)error->system_errno : 0, told ? error->message : meshsync_strerror(status));
    if (exception != NULL) {
        PyErr_SetObject((PyObject *)Py_TYPE(exception), exception);
        Py_DECREF(exception);
    }
    return NULL;
}

int core_check(const struct core_node *node)
{
    if (node->forks != core.forks) {
        (void)core_raise_words(MESHSYNC_E_FORKED,
                               "this node belongs to the parent process: open the folder again in "
                               "the child, for reading with read_only=True");
        return -1;
    }
    if (node->closed) {
        (void)core_raise_words(MESHSYNC_E_CANCELLED, "the node was closed: open it again");
        return -1;
    }
    return 0;
}

PyThreadState *core_release(struct core_node *node)
{
    node->active += 1;
    return PyEval_SaveThread();
}

void core_regain(struct core_node *node, PyThreadState *state)
{
    PyEval_RestoreThread(state);
    node->active -= 1;
}

static void module_pause(void)
{
    PyThreadState *state = PyEval_SaveThread();
    nanosleep(&(struct timespec){.tv_nsec = 100000}, NULL);
    PyEval_RestoreThread(state);
}

int core_turn_take(struct core_node *node, struct core_turn *turn)
{
    const unsigned long me = PyThread_get_thread_ident();
    if (core_check(node) != 0) {
        return -1;
    }
    while (turn->owner != 0) {
        if (turn->owner == me) {
            (void)core_raise_words(MESHSYNC_E_STATE,
                                   "this object is in the middle of another call of this thread: "
                                   "a finaliser or merge function cannot use it");
            return -1;
        }
        module_pause();
        if (PyErr_CheckSignals() != 0 || core_check(node) != 0) {
            return -1;
        }
    }
    turn->owner = me;
    node->active += 1;
    module_calls += 1;
    return 0;
}

void core_turn_end(struct core_node *node, struct core_turn *turn)
{
    turn->owner = 0;
    node->active -= 1;
    module_calls -= 1;
}

bool core_in_call(void)
{
    return module_calls > 0;
}

void core_free(PyObject *self)
{
    PyTypeObject *type = Py_TYPE(self);
    freefunc release = (freefunc)PyType_GetSlot(type, Py_tp_free);
    release(self);
    Py_DECREF(type);
}

PyObject *core_hex(const uint8_t *bytes, size_t len)
{
    static const char digits[] = "0123456789abcdef";
    char text[2 * MESHSYNC_DIGEST_BYTES];
    for (size_t i = 0; i < len && i < MESHSYNC_DIGEST_BYTES; i++) {
        text[2 * i] = digits[bytes[i] >> 4];
        text[2 * i + 1] = digits[bytes[i] & 15];
    }
    return PyUnicode_FromStringAndSize(text, (Py_ssize_t)(2 * len));
}

int core_add_functions(PyObject *module, PyMethodDef *functions)
{
    for (const PyMethodDef *function = functions; function->ml_name != NULL; function++) {
        if (PyObject_HasAttrString(module, function->ml_name)) {
            PyErr_Format(PyExc_SystemError, "two functions of the module are named %s",
                         function->ml_name);
            return -1;
        }
    }
    return PyModule_AddFunctions(module, functions);
}

int core_add_type(PyObject *module, PyType_Spec *spec, PyTypeObject **type)
{
    *type = (PyTypeObject *)PyType_FromSpec(spec);
    return *type == NULL ? -1 : PyModule_AddType(module, *type);
}

static PyObject *module_setup(PyObject *self, PyObject *args)
{
    PyObject **const hooks[] = {&core.raise, &core.encode, &core.decode, &core.to_us,
                                &core.from_us};
    (void)self;
    if (!PyArg_ParseTuple(args, "OOOOO", &core.raise, &core.encode, &core.decode, &core.to_us,
                          &core.from_us)) {
        return NULL;
    }
    for (size_t i = 0; i < sizeof hooks / sizeof *hooks; i++) {
        Py_INCREF(*hooks[i]); /* They stay for the life of the process. */
    }
    Py_RETURN_NONE;
}

static PyObject *module_forked(PyObject *self, PyObject *args)
{
    (void)self;
    (void)args;
    meshsync_process_forked(); /* The parent's lock and sockets are not kept by a child. */
    core.forks += 1;
    module_calls = 0;
    Py_RETURN_NONE;
}

static PyObject *module_pack(PyObject *self, PyObject *object)
{
    struct core_buf buf = {NULL, 0, 0};
    (void)self;
    PyObject *packed = core_pack(&buf, object, 0) != 0
                           ? NULL
                           : PyBytes_FromStringAndSize((const char *)buf.data, (Py_ssize_t)buf.len);
    core_buf_end(&buf);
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

static PyObject *module_shrink(PyObject *self, PyObject *args)
{
    const char *folder = NULL;
    meshsync_error error = {.status = 0};
    uint64_t freed = 0;
    (void)self;
    if (!PyArg_ParseTuple(args, "s", &folder)) {
        return NULL;
    }
    PyThreadState *state = PyEval_SaveThread();
    const meshsync_status status = meshsync_shrink(folder, &freed, &error);
    PyEval_RestoreThread(state);
    return status == MESHSYNC_OK ? PyLong_FromUnsignedLongLong(freed) : core_raise(status, &error);
}

static PyObject *module_restore(PyObject *self, PyObject *args)
{
    const char *file = NULL, *folder = NULL;
    meshsync_error error = {.status = 0};
    (void)self;
    if (!PyArg_ParseTuple(args, "ss", &file, &folder)) {
        return NULL;
    }
    PyThreadState *state = PyEval_SaveThread();
    const meshsync_status status = meshsync_restore(file, folder, &error);
    PyEval_RestoreThread(state);
    if (status != MESHSYNC_OK) {
        return core_raise(status, &error);
    }
    Py_RETURN_NONE;
}

static PyObject *module_known_peers(PyObject *self, PyObject *args)
{
    const char *folder = NULL;
    meshsync_error error = {.status = 0};
    uint32_t count = 0;
    (void)self;
    if (!PyArg_ParseTuple(args, "s", &folder)) {
        return NULL;
    }
    const meshsync_status status = meshsync_known_peers(folder, &count, &error);
    return status == MESHSYNC_OK ? PyLong_FromUnsignedLong(count) : core_raise(status, &error);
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
    {"shrink", module_shrink, METH_VARARGS, NULL},
    {"restore", module_restore, METH_VARARGS, NULL},
    {"known_peers", module_known_peers, METH_VARARGS, NULL},
    {"time_ms", module_time_ms, METH_VARARGS, NULL},
    {"duration_ms", module_duration_ms, METH_VARARGS, NULL},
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
        core_add_read(module) != 0 || core_add_table(module) != 0 || core_add_queue(module) != 0 ||
        core_add_columns(module) != 0 || core_add_lent(module) != 0 ||
        core_add_history(module) != 0 || core_add_access(module) != 0 ||
        core_add_versions(module) != 0) {
        Py_XDECREF(module);
        return NULL;
    }
    return module;
}

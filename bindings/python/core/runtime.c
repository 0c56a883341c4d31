/* SPDX-License-Identifier: Apache-2.0 */
/* Support code for all types of the extension: exceptions, object locks, GIL handling, fork
 * detection and registration helpers. */
#include "core.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#include "signals.h"

struct core_module core;

/* Number of object locks that this thread holds. A Python finalizer may run on this thread while a
 * lock is held. */
static _Thread_local int locks_held;

PyObject *core_raise_message(meshsync_status status, const char *message)
{
    meshsync_error error = {.status = status};
    snprintf(error.message, sizeof error.message, "%s", message);
    return core_raise(status, &error);
}

PyObject *core_raise(meshsync_status status, const meshsync_error *error)
{
    const bool detailed = error != NULL && error->status == status && error->message[0] != '\0';
    if (core_signal_raise()) {
        return NULL;
    }
    if (core.raise == NULL) {
        PyErr_SetString(PyExc_RuntimeError, meshsync_strerror(status));
        return NULL;
    }
    /* A message may contain a file name that is not UTF-8, or is cut within a character. */
    const char *message = detailed ? error->message : meshsync_strerror(status);
    PyObject *exception =
        PyObject_CallFunction(core.raise, "isiNi", (int)status, meshsync_status_name(status),
                              detailed ? (int)error->system_errno : 0,
                              PyUnicode_DecodeUTF8(message, (Py_ssize_t)strlen(message), "replace"),
                              detailed ? (int)meshsync_error_reason(error) : 0);
    if (exception != NULL) {
        PyErr_SetObject((PyObject *)Py_TYPE(exception), exception);
        Py_DECREF(exception);
    }
    return NULL;
}

int core_check(const struct core_node *node)
{
    if (node->forks != core.forks) {
        (void)core_raise_message(
            MESHSYNC_E_FORKED,
            "this node belongs to the parent process: call meshsync.open() again in the child, "
            "with read_only=True to read while the parent writes");
        return -1;
    }
    if (node->closed) {
        (void)core_raise_message(MESHSYNC_E_CANCELLED,
                                 "the node is closed: call meshsync.open() again");
        return -1;
    }
    return 0;
}

PyThreadState *core_release_gil(struct core_node *node)
{
    node->active += 1;
    return PyEval_SaveThread();
}

void core_acquire_gil(struct core_node *node, PyThreadState *state)
{
    PyEval_RestoreThread(state);
    node->active -= 1;
}

static void lock_pause(void)
{
    PyThreadState *state = PyEval_SaveThread();
    nanosleep(&(struct timespec){.tv_nsec = 100000}, NULL);
    PyEval_RestoreThread(state);
}

int core_lock_object(struct core_node *node, struct core_lock *lock)
{
    const unsigned long me = PyThread_get_thread_ident();
    if (core_check(node) != 0) {
        return -1;
    }
    while (lock->owner != 0) {
        if (lock->owner == me) {
            (void)core_raise_message(MESHSYNC_E_STATE,
                                     "this thread is already using the object: a finalizer or "
                                     "merge function cannot use it during that call");
            return -1;
        }
        lock_pause();
        if (PyErr_CheckSignals() != 0 || core_check(node) != 0) {
            return -1;
        }
    }
    lock->owner = me;
    node->active += 1;
    locks_held += 1;
    return 0;
}

void core_unlock_object(struct core_node *node, struct core_lock *lock)
{
    lock->owner = 0;
    node->active -= 1;
    locks_held -= 1;
}

bool core_in_call(void)
{
    return locks_held > 0;
}

void core_after_fork(void)
{
    core.forks += 1;
    locks_held = 0;
    core_signals_start();
}

void core_free(PyObject *self)
{
    PyTypeObject *type = Py_TYPE(self);
    freefunc release = (freefunc)PyType_GetSlot(type, Py_tp_free);
    release(self);
    Py_DECREF(type);
}

PyObject *core_refusal(const meshsync_refusal *refusal)
{
    return Py_BuildValue(
        "{s:s,s:s,s:s,s:N}", "space", refusal->space, "direction",
        refusal->direction == MESHSYNC_REFUSED_HERE ? "here" : "by-peer", "reason",
        meshsync_refusal_name(refusal->reason), "message",
        PyUnicode_DecodeUTF8(refusal->message, (Py_ssize_t)strlen(refusal->message), "replace"));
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

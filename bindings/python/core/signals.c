/* SPDX-License-Identifier: Apache-2.0 */
/* Runs Python's signal handlers during the library's long calls, so that Ctrl-C cancels them. Only
 * the main thread runs signal handlers, so only that thread has an interrupt handler. */
#include "signals.h"

#include <time.h>

/* Taking the GIL from a busy thread takes 5 ms, so signals are checked at most this often. */
enum { SIGNALS_INTERVAL_MS = 20, SIGNALS_PAUSE_NS = 500000 };

static struct {
    int64_t checked_ms;
    unsigned long owner; /* The main thread. */
    bool running;        /* Whether it is running handlers inside a call. */
    PyObject *closing;   /* List of the nodes that a handler asked to close, or NULL. */
    PyObject *type, *value, *traceback; /* What a handler raised, until it is raised again. */
} signals;

bool core_signal_raise(void)
{
    if (signals.type == NULL || signals.owner != PyThread_get_thread_ident()) {
        return false;
    }
    PyErr_Restore(signals.type, signals.value, signals.traceback);
    signals.type = signals.value = signals.traceback = NULL;
    return true;
}

/* Runs after the cancelled call. Also raises the handler's exception if that call succeeded. */
static int signals_finish(void *unused)
{
    PyObject *nodes = signals.closing;
    int failed = 0;
    (void)unused;
    signals.closing = NULL;
    for (Py_ssize_t i = 0; nodes != NULL && failed == 0 && i < PyList_Size(nodes); i++) {
        PyObject *result = PyObject_CallMethod(PyList_GetItem(nodes, i), "close", NULL);
        failed = result == NULL ? -1 : 0;
        Py_XDECREF(result);
    }
    Py_XDECREF(nodes);
    return core_signal_raise() ? -1 : failed;
}

static int32_t signals_poll(void *unused)
{
    struct timespec now;
    (void)unused;
    if (signals.type != NULL || signals.closing != NULL) {
        return 1;
    }
    clock_gettime(CLOCK_MONOTONIC, &now);
    const int64_t now_ms = (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
    if (now_ms - signals.checked_ms < SIGNALS_INTERVAL_MS) {
        return 0;
    }
    signals.checked_ms = now_ms;
    const PyGILState_STATE state = PyGILState_Ensure();
    signals.running = true;
    if (PyErr_Occurred() == NULL && PyErr_CheckSignals() != 0) {
        PyErr_Fetch(&signals.type, &signals.value, &signals.traceback);
    }
    signals.running = false;
    const bool cancel = signals.type != NULL || signals.closing != NULL;
    if (cancel) {
        (void)Py_AddPendingCall(signals_finish, NULL);
    }
    PyGILState_Release(state);
    return cancel;
}

int32_t core_signal_poll(void *unused)
{
    return signals.owner == PyThread_get_thread_ident() ? signals_poll(unused) : 0;
}

int core_signal_defer_close(struct core_node *node)
{
    if (signals.running && signals.owner == PyThread_get_thread_ident()) {
        signals.closing = signals.closing != NULL ? signals.closing : PyList_New(0);
        return signals.closing == NULL || PyList_Append(signals.closing, (PyObject *)node) != 0 ? -1
                                                                                                : 1;
    }
    while (signals.running) { /* The interrupted call may rely on the GIL to keep the node open. */
        PyThreadState *state = PyEval_SaveThread();
        nanosleep(&(struct timespec){.tv_nsec = SIGNALS_PAUSE_NS}, NULL);
        PyEval_RestoreThread(state);
    }
    return 0;
}

static int signals_install(void *unused)
{
    (void)unused;
    signals.owner = PyThread_get_thread_ident();
    meshsync_set_interrupt(signals_poll, NULL);
    return 0;
}

void core_signals_start(void)
{
    signals.running = false;
    (void)Py_AddPendingCall(signals_install, NULL); /* Pending calls run on the main thread. */
}

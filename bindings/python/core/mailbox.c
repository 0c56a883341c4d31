/* SPDX-License-Identifier: Apache-2.0 */
/* Wraps the functions of relay.h. */
#include "core.h"

/* mailbox_ticket(node, name, address[, quota]): with a quota, creates the mailbox too. */
static PyObject *mailbox_ticket(PyObject *module, PyObject *args)
{
    meshsync_error error = {.status = 0};
    char ticket[MESHSYNC_MAILBOX_TICKET_BYTES_MAX];
    struct core_node *node = NULL;
    const char *name = NULL, *address = NULL;
    unsigned long long quota = 0;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!sz|K", core.node, &node, &name, &address, &quota) ||
        core_check(node) != 0) {
        return NULL;
    }
    const bool creates = PyTuple_Size(args) > 3;
    PyThreadState *state = core_release_gil(node);
    const meshsync_status status =
        creates ? meshsync_mailbox_create(node->handle, name, quota, address, ticket, &error)
                : meshsync_mailbox_ticket(node->handle, name, address, ticket, &error);
    core_acquire_gil(node, state);
    return status == MESHSYNC_OK ? PyUnicode_FromString(ticket) : core_raise(status, &error);
}

/* mailbox_change(node, name[, quota]): sets the quota, or else deletes the mailbox. */
static PyObject *mailbox_change(PyObject *module, PyObject *args)
{
    meshsync_error error = {.status = 0};
    struct core_node *node = NULL;
    const char *name = NULL;
    unsigned long long quota = 0;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!s|K", core.node, &node, &name, &quota) ||
        core_check(node) != 0) {
        return NULL;
    }
    const bool resizes = PyTuple_Size(args) > 2;
    PyThreadState *state = core_release_gil(node);
    const meshsync_status status =
        resizes ? meshsync_mailbox_set_quota(node->handle, name, quota, &error)
                : meshsync_mailbox_delete(node->handle, name, &error);
    core_acquire_gil(node, state);
    return status == MESHSYNC_OK ? Py_NewRef(Py_None) : core_raise(status, &error);
}

/* mailbox_next(node, after): returns the members of Mailbox, or None after the last. */
static PyObject *mailbox_next(PyObject *module, PyObject *args)
{
    meshsync_mailbox_info info = {.size = sizeof info};
    meshsync_error error = {.status = 0};
    struct core_node *node = NULL;
    const char *after = NULL;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!s", core.node, &node, &after) || core_check(node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(node);
    const meshsync_status status = meshsync_mailbox_next(node->handle, after, &info, &error);
    core_acquire_gil(node, state);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_END ? Py_NewRef(Py_None) : core_raise(status, &error);
    }
    return Py_BuildValue("sKKKKIIIINNK", info.name, (unsigned long long)info.quota_bytes,
                         (unsigned long long)info.stored_bytes, (unsigned long long)info.envelopes,
                         (unsigned long long)info.blobs, info.devices, info.administrators,
                         info.join_requests, info.sessions, PyBool_FromLong(info.ticket_open),
                         PyBool_FromLong(info.full), (unsigned long long)info.written_ms);
}

static PyMethodDef mailbox_methods[] = {
    {"mailbox_ticket", mailbox_ticket, METH_VARARGS, NULL},
    {"mailbox_change", mailbox_change, METH_VARARGS, NULL},
    {"mailbox_next", mailbox_next, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

int core_add_mailbox(PyObject *module)
{
    return core_add_functions(module, mailbox_methods);
}

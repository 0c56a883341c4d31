/* SPDX-License-Identifier: Apache-2.0 */
/* Reads, writes and syncs local files, such as the encrypted temporary files of spool.h. */
#include "core.h"

#include <unistd.h>

#include <meshsync/encryption.h>
#include <meshsync/spool.h>

/* syncfs(fd): the system call, which the os module lacks. */
static PyObject *local_syncfs(PyObject *module, PyObject *args)
{
    int fd = -1;
    (void)module;
    if (!PyArg_ParseTuple(args, "i", &fd)) {
        return NULL;
    }
    PyThreadState *state = PyEval_SaveThread();
    const int failed = syncfs(fd);
    PyEval_RestoreThread(state);
    return failed != 0 ? PyErr_SetFromErrno(PyExc_OSError) : Py_NewRef(Py_None);
}

/* is_plain(folder): true if it holds a node that is not encrypted. */
static PyObject *local_is_plain(PyObject *module, PyObject *folder)
{
    meshsync_key_info info = {.size = sizeof info};
    const char *path = PyBytes_AsString(folder);
    (void)module;
    return path != NULL ? PyBool_FromLong(meshsync_key_inspect(path, &info, NULL) == MESHSYNC_OK &&
                                          !info.is_encrypted && !info.is_converting)
                        : NULL;
}

/* The arguments are (fd, key, offset, buffer). */
static PyObject *spool_call(PyObject *args, bool writes)
{
    int fd = -1;
    const char *data = NULL;
    Py_ssize_t len = 0;
    unsigned long long at = 0;
    Py_buffer view;
    meshsync_error error;
    if (!PyArg_ParseTuple(args, writes ? "iy#Ky*" : "iy#Kw*", &fd, &data, &len, &at, &view)) {
        return NULL;
    }
    const meshsync_bytes key = {(const uint8_t *)data, (size_t)len};
    const meshsync_bytes bytes = {view.buf, (size_t)view.len};
    PyThreadState *state = PyEval_SaveThread();
    const meshsync_status status =
        writes ? meshsync_spool_write(fd, key, at, bytes, &error)
               : meshsync_spool_read(fd, key, at, view.buf, bytes.len, &error);
    PyEval_RestoreThread(state);
    PyBuffer_Release(&view);
    return status == MESHSYNC_OK ? Py_NewRef(Py_None) : core_raise(status, &error);
}

static PyObject *local_read(PyObject *module, PyObject *args)
{
    const char *path = NULL;
    unsigned long long at = 0;
    size_t got = 0;
    Py_buffer view;
    meshsync_error error;
    (void)module;
    if (!PyArg_ParseTuple(args, "yKw*", &path, &at, &view)) {
        return NULL;
    }
    PyThreadState *state = PyEval_SaveThread();
    const meshsync_status status =
        meshsync_local_read(path, at, view.buf, (size_t)view.len, &got, &error);
    PyEval_RestoreThread(state);
    PyBuffer_Release(&view);
    errno = status == MESHSYNC_OK ? 0 : error.system_errno;
    return status == MESHSYNC_OK ? PyLong_FromSize_t(got)
                                 : PyErr_SetFromErrnoWithFilename(PyExc_OSError, path);
}

static PyObject *spool_read(PyObject *module, PyObject *args)
{
    (void)module;
    return spool_call(args, false);
}

static PyObject *spool_write(PyObject *module, PyObject *args)
{
    (void)module;
    return spool_call(args, true);
}

static PyMethodDef local_files_methods[] = {
    {"is_plain", local_is_plain, METH_O, NULL},
    {"local_read", local_read, METH_VARARGS, NULL},
    {"spool_read", spool_read, METH_VARARGS, NULL},
    {"spool_write", spool_write, METH_VARARGS, NULL},
    {"syncfs", local_syncfs, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

int core_add_local_files(PyObject *module)
{
    return core_add_functions(module, local_files_methods);
}

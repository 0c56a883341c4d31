/* SPDX-License-Identifier: Apache-2.0 */
/* Reads, writes and syncs local files, such as the encrypted temporary files of spool.h. */
#include "core.h"

#include <errno.h>
#include <sys/stat.h>
#include <unistd.h>

#include <meshsync/encryption.h>
#include <meshsync/spool.h>

#include "confined/confined.h"
#include "folder/names.h"

struct local_tree {
    int root;
    const char *temporary;
    struct msy_confined at;
};

static int local_put(struct local_tree *tree, const char *path, uint32_t mode, meshsync_bytes data)
{
    struct msy_confined *at = &tree->at;
    if (S_ISDIR(mode)) {
        return msy_confined_enter(at, tree->root, path, strlen(path), true);
    }
    int failure = msy_confined_seek(at, tree->root, path, true);
    at->is_dirty |= failure == 0;
    if (failure != 0 || mode == 0) {
        return failure;
    }
    failure =
        msy_confined_stage(at->fd, tree->temporary, mode, data, at->sync != MSY_CONFINED_SYNC_ALL);
    failure = failure == 0 ? msy_confined_put(at, at->fd, tree->temporary, MSY_CONFINED_REPLACE)
                           : failure;
    if (failure != 0) {
        (void)unlinkat(at->fd, tree->temporary, 0);
    }
    return failure;
}

/* write_tree(root fd, entries, temporary name, syncs all, is new) -> (errno, path of the failure).
 * An entry is (path, mode, bytes). With the mode 0, the iterator itself then writes the file. */
static PyObject *local_write_tree(PyObject *module, PyObject *args)
{
    struct local_tree tree = {.at.crosses_mounts = true};
    PyObject *entries = NULL, *entry = NULL;
    const char *path = "", *data = NULL;
    int syncs_all = 0, is_new = 0, failure = 0;
    unsigned mode = 0;
    Py_ssize_t len = 0;
    (void)module;
    if (!PyArg_ParseTuple(args, "iOspp", &tree.root, &entries, &tree.temporary, &syncs_all,
                          &is_new)) {
        return NULL;
    }
    tree.at.sync = syncs_all ? MSY_CONFINED_SYNC_ALL : MSY_CONFINED_SYNC_DIRECTORIES;
    tree.at.may_create = is_new ? NULL : msy_file_path_is_safe;
    while (failure == 0 && (entry = PyIter_Next(entries)) != NULL &&
           PyArg_ParseTuple(entry, "yIy#", &path, &mode, &data, &len)) {
        PyThreadState *state = PyEval_SaveThread();
        failure = local_put(&tree, path, mode, msy_bytes(data, (size_t)len));
        PyEval_RestoreThread(state);
        if (failure == 0) {
            Py_CLEAR(entry);
        }
    }
    PyThreadState *state = PyEval_SaveThread();
    const int unsynced = msy_confined_end(&tree.at);
    PyEval_RestoreThread(state);
    if (failure == EINVAL && !is_new && !msy_file_path_is_safe(path)) {
        (void)core_raise_message(MESHSYNC_E_INVALID,
                                 "the name .meshsync is reserved for synced folders: exclude it, "
                                 "or save to a new directory");
    }
    PyObject *result = PyErr_Occurred() ? NULL
                                        : Py_BuildValue("iy", failure != 0 ? failure : unsynced,
                                                        failure != 0 ? path : "");
    Py_XDECREF(entry);
    return result;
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
    {"write_tree", local_write_tree, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

int core_add_local_files(PyObject *module)
{
    return core_add_functions(module, local_files_methods);
}

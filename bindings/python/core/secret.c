/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps secrets out of Python's heap, as capsules, and implements the calls that protect a node. */
#include "secret.h"

#include <errno.h>
#include <meshsync/secret.h>
#include <sodium.h>
#include <string.h>
#include <unistd.h>

#define SECRET_NAME "meshsync.secret"

struct secret {
    size_t len;
    uint8_t bytes[MESHSYNC_SECRET_BYTES_MAX + 8]; /* The excess detects a longer input. */
};

static void secret_free(PyObject *capsule)
{
    sodium_free(PyCapsule_GetPointer(capsule, SECRET_NAME));
}

static struct secret *secret_allocate(void)
{
    struct secret *secret = sodium_init() >= 0 ? sodium_malloc(sizeof *secret) : NULL;
    if (secret == NULL) {
        (void)PyErr_NoMemory();
        return NULL;
    }
    secret->len = 0;
    return secret;
}

/* Takes the secret. */
static PyObject *secret_finish(struct secret *secret)
{
    meshsync_error error = {.status = 0};
    const meshsync_status status = meshsync_secret_normalize(secret->bytes, &secret->len, &error);
    PyObject *capsule = status == MESHSYNC_OK ? PyCapsule_New(secret, SECRET_NAME, secret_free)
                                              : core_raise(status, &error);
    if (capsule == NULL) {
        sodium_free(secret);
    }
    return capsule;
}

/* secret_of(buffer) */
static PyObject *secret_of(PyObject *module, PyObject *object)
{
    Py_buffer given;
    (void)module;
    if (PyObject_GetBuffer(object, &given, PyBUF_SIMPLE) != 0) {
        return NULL;
    }
    struct secret *secret = secret_allocate();
    if (secret != NULL) {
        secret->len = Py_MIN((size_t)given.len, sizeof secret->bytes);
        memcpy(secret->bytes, given.buf, secret->len);
    }
    PyBuffer_Release(&given);
    return secret == NULL ? NULL : secret_finish(secret);
}

/* secret_read(descriptor): reads to the end of the input. */
static PyObject *secret_read(PyObject *module, PyObject *object)
{
    const int fd = PyObject_AsFileDescriptor(object);
    struct secret *secret = fd < 0 ? NULL : secret_allocate();
    ssize_t got = 1;
    (void)module;
    while (secret != NULL && got != 0 && secret->len < sizeof secret->bytes) {
        PyThreadState *state = PyEval_SaveThread();
        got = read(fd, secret->bytes + secret->len, sizeof secret->bytes - secret->len);
        PyEval_RestoreThread(state);
        secret->len += got > 0 ? (size_t)got : 0;
        if (got < 0 && (errno == EINTR ? PyErr_CheckSignals() != 0
                                       : PyErr_SetFromErrno(PyExc_OSError) == NULL)) {
            sodium_free(secret);
            return NULL;
        }
    }
    return secret == NULL ? NULL : secret_finish(secret);
}

/* secret_write(secret, descriptor): writes to an empty pipe, which takes it all at once. */
static PyObject *secret_write(PyObject *module, PyObject *args)
{
    PyObject *capsule = NULL;
    int fd = -1;
    (void)module;
    const struct secret *secret = PyArg_ParseTuple(args, "Oi", &capsule, &fd)
                                      ? PyCapsule_GetPointer(capsule, SECRET_NAME)
                                      : NULL;
    return secret == NULL                              ? NULL
           : write(fd, secret->bytes, secret->len) < 0 ? PyErr_SetFromErrno(PyExc_OSError)
                                                       : Py_NewRef(Py_None);
}

/* unlock_key(node): returns a secret, or None if the node needed none. */
static PyObject *secret_unlock_key(PyObject *module, PyObject *args)
{
    struct core_node *node = NULL;
    (void)module;
    struct secret *secret = PyArg_ParseTuple(args, "O!", core.node, &node) && core_check(node) == 0
                                ? secret_allocate()
                                : NULL;
    if (secret == NULL) {
        return NULL;
    }
    if (meshsync_node_unlock_key(node->handle, secret->bytes, NULL) != MESHSYNC_OK) {
        sodium_free(secret);
        Py_RETURN_NONE;
    }
    secret->len = MESHSYNC_UNLOCK_KEY_BYTES;
    return secret_finish(secret);
}

static meshsync_status secret_supply(void *user, int32_t purpose, uint8_t *bytes, size_t *len,
                                     meshsync_error *error)
{
    (void)error;
    const PyGILState_STATE state = PyGILState_Ensure();
    PyObject *is_new = purpose == MESHSYNC_SECRET_NEW ? Py_True : Py_False;
    PyObject *capsule = PyErr_Occurred() ? NULL : PyObject_CallFunctionObjArgs(user, is_new, NULL);
    const struct secret *secret =
        capsule == NULL ? NULL : PyCapsule_GetPointer(capsule, SECRET_NAME);
    const meshsync_status status = secret != NULL ? MESHSYNC_OK : MESHSYNC_E_SECRET;
    if (secret != NULL) {
        *len = secret->len;
        memcpy(bytes, secret->bytes, *len);
    }
    Py_XDECREF(capsule);
    PyGILState_Release(state);
    return status;
}

void core_secret_attach(meshsync_options *options, PyObject *supplier)
{
    options->secret = supplier != Py_None ? secret_supply : NULL;
    options->secret_user = supplier;
}

/* maintain(action, folder, supplier, cost, release): makes a call, and returns its count. */
static PyObject *secret_maintain(PyObject *module, PyObject *args)
{
    meshsync_options options;
    meshsync_error error = {.status = 0};
    const char *action = NULL;
    const char *release = NULL;
    PyObject *supplier = NULL;
    unsigned cost = 0;
    uint64_t freed = 0;
    uint32_t peers = 0;
    meshsync_journal_damage damage = {.size = sizeof damage};
    (void)module;
    meshsync_options_init(&options, sizeof options);
    if (!PyArg_ParseTuple(args, "ssO|Is", &action, &options.path, &supplier, &cost, &release)) {
        return NULL;
    }
    core_secret_attach(&options, supplier);
    options.log = core_log_push;
    options.cost = cost;
    PyThreadState *state = PyEval_SaveThread();
    const meshsync_status status =
        strcmp(action, "protect") == 0     ? meshsync_key_protect(&options, &error)
        : strcmp(action, "unprotect") == 0 ? meshsync_key_unprotect(&options, &error)
        : strcmp(action, "encrypt") == 0   ? meshsync_encrypt(&options, &error)
        : strcmp(action, "salvage") == 0   ? meshsync_salvage(&options, &damage, &error)
        : strcmp(action, "migrate") == 0   ? meshsync_migrate(&options, release, &error)
        : strcmp(action, "shrink") == 0    ? meshsync_shrink_with(&options, &freed, &error)
                                           : meshsync_known_peers_with(&options, &peers, &error);
    PyEval_RestoreThread(state);
    return PyErr_Occurred()        ? NULL
           : status != MESHSYNC_OK ? core_raise(status, &error)
                                   : PyLong_FromUnsignedLongLong(freed + peers + damage.lost_count);
}

/* rotate(folder, supplier, anyway, discard): rotates the key, or discards and counts the old
 * ones. */
static PyObject *secret_rotate(PyObject *module, PyObject *args)
{
    meshsync_options options;
    meshsync_error error = {.status = 0};
    PyObject *supplier = NULL;
    int anyway = 0, discard = 0;
    uint32_t count = 0;
    (void)module;
    meshsync_options_init(&options, sizeof options);
    if (!PyArg_ParseTuple(args, "sOpp", &options.path, &supplier, &anyway, &discard)) {
        return NULL;
    }
    core_secret_attach(&options, supplier);
    options.log = core_log_push;
    const meshsync_rotate when = anyway ? MESHSYNC_ROTATE_ANYWAY : MESHSYNC_ROTATE_IF_SAFE;
    PyThreadState *state = PyEval_SaveThread();
    const meshsync_status status = discard ? meshsync_key_discard(&options, when, &count, &error)
                                           : meshsync_key_rotate(&options, when, &error);
    PyEval_RestoreThread(state);
    return PyErr_Occurred()        ? NULL
           : status != MESHSYNC_OK ? core_raise(status, &error)
                                   : PyLong_FromUnsignedLong(count);
}

/* key_info(folder): returns (protected, encrypted, cost, converting). */
static PyObject *secret_key_info(PyObject *module, PyObject *args)
{
    meshsync_key_info info = {.size = sizeof info};
    meshsync_error error = {.status = 0};
    const char *folder = NULL;
    (void)module;
    if (!PyArg_ParseTuple(args, "s", &folder)) {
        return NULL;
    }
    const meshsync_status status = meshsync_key_inspect(folder, &info, &error);
    return status != MESHSYNC_OK ? core_raise(status, &error)
                                 : Py_BuildValue("iiii", info.is_protected, info.is_encrypted,
                                                 info.cost, info.is_converting);
}

static PyMethodDef secret_functions[] = {
    {"secret_of", secret_of, METH_O, NULL},
    {"secret_read", secret_read, METH_O, NULL},
    {"secret_write", secret_write, METH_VARARGS, NULL},
    {"unlock_key", secret_unlock_key, METH_VARARGS, NULL},
    {"maintain", secret_maintain, METH_VARARGS, NULL},
    {"rotate", secret_rotate, METH_VARARGS, NULL},
    {"key_info", secret_key_info, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

int core_add_secret(PyObject *module)
{
    return core_add_functions(module, secret_functions);
}

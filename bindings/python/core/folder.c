/* SPDX-License-Identifier: Apache-2.0 */
/* Wraps the functions of folder.h. Paths and patterns are passed as bytes. */
#include "core.h"

#include <errno.h>
#include <string.h>

#include <meshsync/folder.h>

#include "base/link_walk.h"

static PyObject *folder_done(meshsync_status status, const meshsync_error *error)
{
    return status == MESHSYNC_OK ? Py_NewRef(Py_None) : core_raise(status, error);
}

static PyObject *folder_add(PyObject *module, PyObject *args)
{
    meshsync_folder_options options = {.size = sizeof options};
    meshsync_error error = {.status = 0};
    struct core_space *space = NULL;
    const char *table = NULL, *directory = NULL;
    unsigned reset = 0;
    unsigned long long guard_bytes = 0;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!syypppp|IKy", core.space, &space, &table, &directory,
                          &options.ignore, &options.all_links, &options.all_modes,
                          &options.receive_only, &options.no_guard, &reset, &guard_bytes,
                          &options.work_dir) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    options.reset = reset;
    options.guard_bytes = guard_bytes;
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status =
        meshsync_folder_add(space->handle, table, directory, &options, &error);
    core_acquire_gil(space->node, state);
    return folder_done(status, &error);
}

static PyObject *folder_remove(PyObject *module, PyObject *args)
{
    meshsync_error error = {.status = 0};
    struct core_space *space = NULL;
    const char *table = NULL;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!s", core.space, &space, &table) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status = meshsync_folder_remove(space->handle, table, &error);
    core_acquire_gil(space->node, state);
    return folder_done(status, &error);
}

static PyObject *folder_sync(PyObject *module, PyObject *args)
{
    meshsync_error error = {.status = 0};
    struct core_space *space = NULL;
    const char *table = NULL;
    unsigned long long timeout_ms = 0;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!sK", core.space, &space, &table, &timeout_ms) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status = meshsync_folder_sync(space->handle, table, timeout_ms, &error);
    core_acquire_gil(space->node, state);
    return folder_done(status, &error);
}

/* folder_info(space, table or None, index): returns the table, the directory and the members of
 * FolderStatus, or None past the last folder. */
static PyObject *folder_info(PyObject *module, PyObject *args)
{
    meshsync_folder_info info = {.size = sizeof info};
    meshsync_error error = {.status = 0};
    struct core_space *space = NULL;
    const char *table = NULL;
    unsigned int index = 0;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!zI", core.space, &space, &table, &index) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status =
        table != NULL ? meshsync_folder_get_info(space->handle, table, &info, &error)
                      : meshsync_folder_at(space->handle, index, &info, &error);
    core_acquire_gil(space->node, state);
    if (status != MESHSYNC_OK) {
        return folder_done(status == MESHSYNC_E_END ? MESHSYNC_OK : status, &error);
    }
    return Py_BuildValue(
        "sNiNKKKKKKKKNKKs", info.collection, PyUnicode_DecodeFSDefault(info.directory),
        (int)info.state, PyUnicode_DecodeFSDefault(info.reason), (unsigned long long)info.files,
        (unsigned long long)info.bytes, (unsigned long long)info.pending_files,
        (unsigned long long)info.pending_bytes, (unsigned long long)info.absent_files,
        (unsigned long long)info.conflicts, (unsigned long long)info.held_deletions,
        (unsigned long long)info.problems, PyBool_FromLong(info.receive_only),
        (unsigned long long)info.work_done_bytes, (unsigned long long)info.work_total_bytes,
        meshsync_folder_watch_text(info.watch));
}

struct listing {
    struct core_buf packed; /* Items are collected without the GIL, as msgpack. */
    size_t count;
    bool failed;
};

static bool listing_put(struct core_buf *out, const char *text)
{
    return core_mp_put_head(out, CORE_MP_BIN, strlen(text), 0) &&
           core_mp_put(out, text, strlen(text));
}

static int32_t listing_add(void *user, const meshsync_folder_item *item)
{
    struct listing *listing = (struct listing *)user;
    struct core_buf *out = &listing->packed;
    listing->count += 1;
    listing->failed = !core_mp_put_head(out, CORE_MP_ARRAY, 4, 0) ||
                      !core_mp_put_int(out, item->kind) || !listing_put(out, item->path) ||
                      !listing_put(out, item->detail) ||
                      !core_mp_put_int(out, (int64_t)item->bytes);
    return listing->failed;
}

/* folder_list(space, table, kinds) -> [[kind, path, detail, size]] */
static PyObject *folder_list(PyObject *module, PyObject *args)
{
    struct listing listing = {.count = 0};
    struct core_buf all = {NULL, 0, 0};
    meshsync_error error = {.status = 0};
    struct core_space *space = NULL;
    const char *table = NULL;
    unsigned int kinds = 0;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!sI", core.space, &space, &table, &kinds) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status =
        meshsync_folder_list(space->handle, table, kinds, listing_add, &listing, &error);
    core_acquire_gil(space->node, state);
    const bool fits =
        !listing.failed && core_mp_put_head(&all, CORE_MP_ARRAY, listing.count, 0) &&
        (listing.count == 0 || core_mp_put(&all, listing.packed.data, listing.packed.len));
    PyObject *result = status != MESHSYNC_OK ? core_raise(status, &error)
                       : fits                ? core_unpack((meshsync_bytes){all.data, all.len})
                                             : PyErr_NoMemory();
    core_buf_free(&listing.packed);
    core_buf_free(&all);
    return result;
}

/* folder_command(space, table, command, pattern or b"") -> the number of files */
static PyObject *folder_command(PyObject *module, PyObject *args)
{
    static meshsync_status (*const commands[])(meshsync_space *, const char *, const char *,
                                               uint64_t *, meshsync_error *) = {
        meshsync_folder_get, meshsync_folder_release, meshsync_folder_restore,
        meshsync_folder_approve, meshsync_folder_publish};
    meshsync_error error = {.status = 0};
    struct core_space *space = NULL;
    const char *table = NULL, *pattern = NULL;
    unsigned int command = 0;
    uint64_t count = 0;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!sIy", core.space, &space, &table, &command, &pattern) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    if (command >= sizeof commands / sizeof *commands) {
        return core_raise(MESHSYNC_E_INVALID, NULL);
    }
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status = commands[command](
        space->handle, table, pattern[0] != '\0' ? pattern : NULL, &count, &error);
    core_acquire_gil(space->node, state);
    return status == MESHSYNC_OK ? PyLong_FromUnsignedLongLong(count) : core_raise(status, &error);
}

/* file_key(path): returns the key of a file, or None if the path is invalid. */
static PyObject *folder_file_key(PyObject *module, PyObject *args)
{
    uint8_t key[MESHSYNC_FILE_KEY_BYTES_MAX];
    const char *path = NULL;
    Py_ssize_t path_len = 0;
    size_t len = 0;
    (void)module;
    if (!PyArg_ParseTuple(args, "y#", &path, &path_len)) {
        return NULL;
    }
    return strlen(path) == (size_t)path_len &&
                   meshsync_file_key(path, key, &len, NULL) == MESHSYNC_OK
               ? core_text((meshsync_bytes){key, len})
               : Py_NewRef(Py_None);
}

static enum msy_walk_step folder_look(void *look, struct msy_link_walk *walk)
{
    const char *next = walk->rest + (walk->rest[0] == '/' ? 1 : 0);
    const size_t len = strcspn(next, "/");
    const int needs_directory = next != walk->rest && len <= 2 && strspn(next, ".") == len;
    PyObject *found = PyObject_CallFunction(look, "yi", walk->path, needs_directory);
    enum msy_walk_step step = found == Py_True ? MSY_WALK_ENTER : MSY_WALK_STOP;
    if (found != NULL && PyBytes_Check(found)) {
        const size_t size = (size_t)PyBytes_Size(found);
        walk->target_len = size < sizeof walk->target ? size : 0;
        memcpy(walk->target, PyBytes_AsString(found), walk->target_len);
        step = MSY_WALK_FOLLOW;
    }
    Py_XDECREF(found);
    return step;
}

/* walk_links(path, look) -> (last place, links followed, errno). look(path, needs_directory)
 * returns the target of a link, or else whether to go on. */
static PyObject *folder_walk_links(PyObject *module, PyObject *args)
{
    static const int errors[] = {[MSY_WALK_STOPPED] = ENOENT,
                                 [MSY_WALK_NO_PATH] = ENAMETOOLONG,
                                 [MSY_WALK_OUTSIDE] = EXDEV,
                                 [MSY_WALK_LOOP] = ELOOP};
    const char *path = NULL;
    Py_ssize_t len = 0;
    PyObject *look = NULL;
    (void)module;
    if (!PyArg_ParseTuple(args, "y#O", &path, &len, &look)) {
        return NULL;
    }
    struct msy_link_walk *walk = PyMem_Malloc(sizeof *walk);
    if (walk == NULL) {
        return PyErr_NoMemory();
    }
    const int error = errors[msy_walk_links(walk, path, (size_t)len, folder_look, look)];
    PyObject *result =
        PyErr_Occurred() ? NULL : Py_BuildValue("yIi", walk->path, walk->links, error);
    PyMem_Free(walk);
    return result;
}

static PyMethodDef folder_methods[] = {
    {"walk_links", folder_walk_links, METH_VARARGS, NULL},
    {"folder_add", folder_add, METH_VARARGS, NULL},
    {"folder_remove", folder_remove, METH_VARARGS, NULL},
    {"folder_sync", folder_sync, METH_VARARGS, NULL},
    {"folder_info", folder_info, METH_VARARGS, NULL},
    {"folder_list", folder_list, METH_VARARGS, NULL},
    {"folder_command", folder_command, METH_VARARGS, NULL},
    {"file_key", folder_file_key, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

int core_add_folder(PyObject *module)
{
    return core_add_functions(module, folder_methods);
}

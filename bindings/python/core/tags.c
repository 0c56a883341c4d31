/* SPDX-License-Identifier: Apache-2.0 */
/* Wraps the library functions that create, delete, list and verify tags and aliases. */
#include "core.h"

#include <string.h>

enum tag_write { TAG_CREATE, TAG_ALIAS, TAG_DELETE, TAG_CREATE_ANYWAY, TAG_ALIAS_ANYWAY };

/* tag(space, what, name, of, note) -> (version, warning). The `of` argument is the version to tag,
 * or the tag that an alias points to. */
static PyObject *tags_write(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    int what = 0;
    const char *name = NULL, *of = NULL, *note = NULL;
    char text[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_tag_result result = {.size = sizeof result};
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!iszz", core.space, &space, &what, &name, &of, &note) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status =
        what == TAG_CREATE
            ? meshsync_tag_create_checked(space->handle, name, of, note, &result, &error)
        : what == TAG_CREATE_ANYWAY
            ? meshsync_tag_create_anyway(space->handle, name, of, note, &result, &error)
        : what == TAG_ALIAS_ANYWAY
            ? meshsync_tag_alias_anyway(space->handle, name, of, &result.token, &error)
        : what == TAG_ALIAS ? meshsync_tag_alias(space->handle, name, of, &result.token, &error)
                            : meshsync_tag_delete(space->handle, name, &result.token, &error);
    core_acquire_gil(space->node, state);
    meshsync_token_format(&result.token, text);
    return status != MESHSYNC_OK ? core_raise(status, &error)
                                 : Py_BuildValue("ss", text, result.warning);
}

/* tags(space[, after, last]) -> [(name, of, note, hlc, device, device name, version, digest,
 * clash), ...] */
static PyObject *tags_list(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    const char *after = "", *last = NULL;
    meshsync_tag tag = {.size = sizeof tag};
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!|ss", core.space, &space, &after, &last) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    PyObject *all = PyList_New(0);
    while (all != NULL) {
        char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
        const meshsync_status status = meshsync_tag_next(space->handle, after, &tag, &error);
        if (status == MESHSYNC_E_END ||
            (status == MESHSYNC_OK && last != NULL && strcmp(tag.name, last) > 0)) {
            break;
        }
        after = tag.name;
        meshsync_token_format(&tag.version, version);
        PyObject *one =
            status != MESHSYNC_OK
                ? core_raise(status, &error)
                : Py_BuildValue(
                      "sssKNssNN", tag.name, tag.of, tag.note, (unsigned long long)tag.hlc,
                      core_hex(tag.device, sizeof tag.device), tag.device_name, version,
                      core_hex(tag.digest, sizeof tag.digest), PyBool_FromLong(tag.clash));
        if (one == NULL || PyList_Append(all, one) != 0) {
            Py_CLEAR(all);
        }
        Py_XDECREF(one);
    }
    return all;
}

/* tag_check(space, name) -> (digest, files_missing) */
static PyObject *tags_check(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    const char *name = NULL;
    meshsync_tag_report report = {.size = sizeof report};
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!s", core.space, &space, &name) || core_check(space->node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status = meshsync_tag_check(space->handle, name, &report, &error);
    core_acquire_gil(space->node, state);
    return status != MESHSYNC_OK
               ? core_raise(status, &error)
               : Py_BuildValue("NK", core_hex(report.digest, sizeof report.digest),
                               (unsigned long long)report.files_missing);
}

static PyMethodDef tags_methods[] = {
    {"tag", tags_write, METH_VARARGS, NULL},
    {"tags", tags_list, METH_VARARGS, NULL},
    {"tag_check", tags_check, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

int core_add_tags(PyObject *module)
{
    return core_add_functions(module, tags_methods);
}

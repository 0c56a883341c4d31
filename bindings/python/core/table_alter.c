/* SPDX-License-Identifier: Apache-2.0 */
/* Adds, renames and drops the columns of a Python table. */
#include "core.h"

#include <string.h>

/* _alter(old, new, type, why, nullable) -> version. `old` is None to add a column, and `new` to
 * drop one or to make it nullable. */
PyObject *core_table_alter(PyObject *object, PyObject *args)
{
    struct core_table *self = (struct core_table *)object;
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    const char *old = NULL, *type = NULL;
    int nullable = 0;
    meshsync_column column = {.name = NULL};
    meshsync_lineage lineage = {.size = sizeof lineage};
    meshsync_token token = {.len = 0};
    meshsync_error error = {.status = 0};
    if (!PyArg_ParseTuple(args, "zzzz|p", &old, &column.name, &type, &lineage.why, &nullable) ||
        core_table_writable(self) != 0) {
        return NULL;
    }
    if (type != NULL && meshsync_type_parse(type, &column.type, &error) != MESHSYNC_OK) {
        return core_raise(error.status, &error);
    }
    meshsync_table *handle = core_table_borrow(self);
    if (handle == NULL) {
        return NULL;
    }
    const meshsync_lineage *given = lineage.why != NULL ? &lineage : NULL;
    core_snapshot_release_latest(self->space);
    PyThreadState *state = core_release_gil(self->space->node);
    const meshsync_status status =
        old == NULL ? meshsync_table_add_column(handle, &column, given, &token, &error)
        : nullable  ? meshsync_table_make_nullable(handle, old, given, &token, &error)
        : column.name == NULL
            ? meshsync_table_drop_column(handle, old, given, &token, &error)
            : meshsync_table_rename_column(handle, old, column.name, given, &token, &error);
    core_acquire_gil(self->space->node, state);
    core_table_return(self, handle);
    if (status != MESHSYNC_OK) {
        return core_raise(status, &error);
    }
    meshsync_token_format(&token, version);
    return PyUnicode_FromString(version);
}

/* _redeclare(columns) -> bool. Changes nothing while another call is using the handle. */
PyObject *core_table_redeclare(PyObject *object, PyObject *given)
{
    struct core_table *self = (struct core_table *)object;
    struct core_table other = {.space = self->space};
    if (self->handle == NULL) {
        Py_RETURN_FALSE;
    }
    PyObject *all = Py_BuildValue("OOOii", given, PyTuple_GetItem(self->given, 1),
                                  PyTuple_GetItem(self->given, 2), 0, 0);
    memcpy(other.name, self->name, sizeof other.name);
    const bool good = all != NULL && core_table_init(&other, all) == 0;
    const bool swaps = good && !self->lent;
    if (swaps) {
        const struct core_table old = {.space = self->space,
                                       .handle = self->handle,
                                       .parsed = self->parsed,
                                       .given = self->given,
                                       .row_names = self->row_names};
        self->handle = other.handle;
        self->parsed = other.parsed;
        self->given = other.given;
        self->options = other.options;
        self->row_names = NULL;
        self->revision_known = false;
        other = old;
    }
    core_table_fini(&other);
    Py_XDECREF(all);
    return good ? PyBool_FromLong(swaps) : NULL;
}

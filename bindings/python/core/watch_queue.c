/* SPDX-License-Identifier: Apache-2.0 */
/* Implements _core.Queue, from which a Watch fetches the events of a space and its node. */
#include "core.h"

#include <string.h>

struct core_queue {
    PyObject_HEAD struct core_space *space;
    meshsync_queue *handle;
    struct core_lock lock;
};

/* Queue(space, collection or None, prefix, cursor or None, from_now) */
static PyObject *queue_new(PyTypeObject *type, PyObject *args, PyObject *keywords)
{
    struct core_space *space = NULL;
    const char *cursor = NULL, *prefix = NULL;
    Py_ssize_t prefix_len = 0;
    int now = 0;
    meshsync_feed_options options = {.size = sizeof options, .rules = MESHSYNC_RULES_UNMERGED};
    meshsync_error error = {.status = 0};
    (void)keywords;
    if (!PyArg_ParseTuple(args, "O!zs#zp", core.space, &space, &options.collection, &prefix,
                          &prefix_len, &cursor, &now) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    if (cursor != NULL && cursor[0] != '\0') {
        const meshsync_status parsed = meshsync_cursor_parse(cursor, &options.from, &error);
        if (parsed != MESHSYNC_OK) {
            return core_raise(parsed, &error);
        }
    }
    options.prefix = (meshsync_bytes){(const uint8_t *)prefix, (size_t)prefix_len};
    options.from_now = now;
    allocfunc allocate = (allocfunc)PyType_GetSlot(type, Py_tp_alloc);
    struct core_queue *self = (struct core_queue *)allocate(type, 0);
    if (self == NULL) {
        return NULL;
    }
    Py_INCREF((PyObject *)space);
    self->space = space;
    const meshsync_status status =
        meshsync_queue_open(space->node->handle, space->handle, &options, &self->handle, &error);
    if (status != MESHSYNC_OK) {
        self->handle = NULL;
        Py_DECREF((PyObject *)self);
        return core_raise(status, &error);
    }
    return (PyObject *)self;
}

static void queue_release(struct core_queue *self)
{
    const struct core_node *node = self->space->node;
    if (self->handle != NULL && !node->closed && node->forks == core.forks) {
        meshsync_queue_close(self->handle);
    }
    self->handle = NULL;
}

static void queue_dealloc(PyObject *object)
{
    struct core_queue *self = (struct core_queue *)object;
    queue_release(self);
    Py_CLEAR(self->space);
    core_free(object);
}

static int queue_lock(struct core_queue *self)
{
    if (core_lock_object(self->space->node, &self->lock) != 0) {
        return -1;
    }
    if (self->handle == NULL) {
        core_unlock_object(self->space->node, &self->lock);
        (void)core_raise_message(MESHSYNC_E_CANCELLED, "the watch was closed");
        return -1;
    }
    return 0;
}

static PyObject *queue_close(struct core_queue *self, PyObject *args)
{
    struct core_node *node = self->space->node;
    (void)args;
    if (self->handle != NULL && !node->closed && node->forks == core.forks) {
        if (core_lock_object(node, &self->lock) != 0) {
            return NULL;
        }
        queue_release(self);
        core_unlock_object(node, &self->lock);
    }
    Py_RETURN_NONE;
}

static PyObject *queue_fileno(struct core_queue *self, PyObject *args)
{
    (void)args;
    if (queue_lock(self) != 0) {
        return NULL;
    }
    const int fd = meshsync_queue_fd(self->handle);
    core_unlock_object(self->space->node, &self->lock);
    return PyLong_FromLong(fd);
}

static PyObject *event_change(const meshsync_event *event, PyObject *tables)
{
    meshsync_sibling written = {.value = event->value, .hlc = event->hlc, .lsn = event->lsn};
    if (event->key.len == 0 || event->collection == NULL) {
        return Py_BuildValue("NN", core_key(event->key, 0), core_value_to(&event->value));
    }
    memcpy(written.actor, event->actor, sizeof written.actor);
    memcpy(written.device, event->device, sizeof written.device);
    PyObject *table = PyObject_CallFunction(tables, "s", event->collection);
    PyObject *change =
        table == NULL ? NULL
                      : core_change(table, event->key, &written, event->type == MESHSYNC_EVENT_PUT);
    Py_XDECREF(table);
    return change;
}

static PyObject *event_tuple(const meshsync_event *event, PyObject *tables)
{
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX] = "";
    char cursor[2 * MESHSYNC_CURSOR_BYTES_MAX] = "";
    meshsync_cursor_format(&event->cursor, cursor);
    if (event->version.len > 0) {
        meshsync_token_format(&event->version, version);
    }
    PyObject *change = event_change(event, tables);
    if (change == NULL) {
        return NULL;
    }
    return Py_BuildValue("izNNKssNII", (int)event->type, event->collection, change,
                         core_hex(event->device, sizeof event->device),
                         (unsigned long long)event->hlc, version, cursor,
                         PyBool_FromLong(event->local), (unsigned int)event->op_index,
                         (unsigned int)event->ops_count);
}

/* next(wait_ms, tables): returns the next event as a tuple, or None on timeout. tables(name)
 * returns the _core.Table that converts the key and the value. */
static PyObject *queue_next(struct core_queue *self, PyObject *args)
{
    unsigned long long wait_ms = 0;
    meshsync_event event;
    meshsync_error error = {.status = 0};
    PyObject *found = NULL, *tables = NULL;
    if (!PyArg_ParseTuple(args, "KO", &wait_ms, &tables) || queue_lock(self) != 0) {
        return NULL;
    }
    meshsync_status status = meshsync_queue_next(self->handle, 0, &event, &error);
    if (status == MESHSYNC_E_TIMEOUT && wait_ms > 0) {
        PyThreadState *state = PyEval_SaveThread();
        status = meshsync_queue_next(self->handle, wait_ms, &event, &error);
        PyEval_RestoreThread(state);
    }
    if (status == MESHSYNC_OK) {
        found = event_tuple(&event, tables);
    } else if (status == MESHSYNC_E_TIMEOUT) {
        found = Py_BuildValue("");
    } else {
        (void)core_raise(status, &error);
    }
    core_unlock_object(self->space->node, &self->lock);
    return found;
}

static PyMethodDef queue_methods[] = {
    {"next", (PyCFunction)queue_next, METH_VARARGS, NULL},
    {"fileno", (PyCFunction)queue_fileno, METH_NOARGS, NULL},
    {"close", (PyCFunction)queue_close, METH_NOARGS, NULL},
    {NULL, NULL, 0, NULL},
};
static PyType_Slot queue_slots[] = {
    {Py_tp_new, (void *)queue_new},
    {Py_tp_dealloc, (void *)queue_dealloc},
    {Py_tp_methods, queue_methods},
    {0, NULL},
};
static PyType_Spec queue_spec = {
    .name = "meshsync._core.Queue",
    .basicsize = sizeof(struct core_queue),
    .flags = Py_TPFLAGS_DEFAULT,
    .slots = queue_slots,
};

int core_add_queue(PyObject *module)
{
    return core_add_type(module, &queue_spec, &core.queue);
}

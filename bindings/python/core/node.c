/* SPDX-License-Identifier: Apache-2.0 */
/* Implements _core.Node: opening and closing, network settings, and peer status. */
#include "core.h"

#include <meshsync/rules.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "query.h"
#include "secret.h"
#include "signals.h"
#include "stream.h"

static int node_options(PyObject *given, meshsync_options *options)
{
    PyObject *name = NULL, *text = NULL;
    Py_ssize_t at = 0;
    while (PyDict_Next(given, &at, &name, &text)) {
        meshsync_error error = {.status = 0};
        const char *key = PyUnicode_AsUTF8AndSize(name, NULL);
        const char *value = key == NULL ? NULL : PyUnicode_AsUTF8AndSize(text, NULL);
        if (value == NULL) {
            return -1;
        }
        const meshsync_status status = meshsync_options_set(options, key, value, &error);
        if (status != MESHSYNC_OK) {
            (void)core_raise(status, &error);
            return -1;
        }
    }
    return 0;
}

/* Parses the arguments ({name: text}). */
static int node_options_from(PyObject *args, meshsync_options *options)
{
    PyObject *given = NULL;
    meshsync_options_init(options, sizeof *options);
    const int failed =
        PyArg_ParseTuple(args, "O!", &PyDict_Type, &given) ? node_options(given, options) : -1;
    options->path = options->content_path = NULL;
    options->advertise = options->proxy = options->fallback_proxy = options->no_proxy = NULL;
    return failed;
}

/* options({name: text}): validates the options and returns them as bytes. Equivalent settings give
 * identical bytes. */
static PyObject *node_check_options(PyObject *module, PyObject *args)
{
    meshsync_options options;
    (void)module;
    return node_options_from(args, &options) != 0
               ? NULL
               : PyBytes_FromStringAndSize((const char *)&options, sizeof options);
}

/* busy_wait_ms({name: text}): returns that option as a number, whichever unit it was given in. */
static PyObject *node_busy_wait_ms(PyObject *module, PyObject *args)
{
    meshsync_options options;
    (void)module;
    return node_options_from(args, &options) != 0
               ? NULL
               : PyLong_FromUnsignedLongLong(options.busy_wait_ms);
}

/* ticket_address(ticket, index): returns an address, or None after the last one. */
static PyObject *node_ticket_address(PyObject *module, PyObject *args)
{
    char address[MESHSYNC_ADDRESS_BYTES_MAX];
    const char *ticket = NULL;
    unsigned index = 0;
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "sI", &ticket, &index)) {
        return NULL;
    }
    const meshsync_status status = meshsync_ticket_address_at(ticket, index, address, &error);
    return status == MESHSYNC_OK || status == MESHSYNC_E_END
               ? Py_BuildValue("z", status == MESHSYNC_OK ? address : NULL)
               : core_raise(status, &error);
}

static const char *node_variable(const char *name, const char *other)
{
    const char *value = getenv(name);
    return value != NULL ? value : getenv(other);
}

void core_node_defaults(meshsync_options *options, PyObject *supplier)
{
    meshsync_options_init(options, sizeof *options);
    options->log = core_log_push;
    options->fallback_proxy = node_variable("https_proxy", "HTTPS_PROXY");
    options->no_proxy = node_variable("no_proxy", "NO_PROXY");
    core_secret_attach(options, supplier);
}

/* Node(path, {name: text}, supplier=None): the option names are those of meshsync_options_set(). */
static PyObject *node_new(PyTypeObject *type, PyObject *args, PyObject *keywords)
{
    const char *path = NULL;
    PyObject *given = NULL, *supplier = Py_None;
    meshsync_key_info key = {.size = sizeof key};
    meshsync_options options;
    meshsync_error error = {.status = 0};
    (void)keywords;
    if (!PyArg_ParseTuple(args, "sO!|O", &path, &PyDict_Type, &given, &supplier)) {
        return NULL;
    }
    core_node_defaults(&options, supplier);
    options.path = path;
    if (node_options(given, &options) != 0) {
        return NULL;
    }
    allocfunc allocate = (allocfunc)PyType_GetSlot(type, Py_tp_alloc);
    struct core_node *self = (struct core_node *)allocate(type, 0);
    if (self == NULL) {
        return NULL;
    }
    self->forks = core.forks;
    PyThreadState *state = PyEval_SaveThread();
    meshsync_status status = meshsync_node_open(&options, &self->handle, &error);
    if (status == MESHSYNC_OK &&
        (status = meshsync_rules_enable(self->handle, &error)) != MESHSYNC_OK) {
        (void)meshsync_node_close(self->handle);
    }
    PyEval_RestoreThread(state);
    if (status != MESHSYNC_OK) {
        self->closed = true;
        Py_DECREF((PyObject *)self);
        return PyErr_Occurred() ? NULL : core_raise(status, &error);
    }
    self->encrypted =
        meshsync_node_key_info(self->handle, &key, NULL) == MESHSYNC_OK && key.is_encrypted != 0;
    return (PyObject *)self;
}

static void node_end(struct core_node *self)
{
    self->closed = true;
    while (self->active > 0) { /* The GIL orders the other calls' last accesses before the close. */
        PyThreadState *waiting = PyEval_SaveThread();
        nanosleep(&(struct timespec){.tv_nsec = 500000}, NULL);
        PyEval_RestoreThread(waiting);
    }
    core_query_end(self);
    PyThreadState *state = PyEval_SaveThread();
    core_streams_pause(self, true);
    (void)meshsync_node_close(self->handle);
    core_streams_pause(self, false);
    PyEval_RestoreThread(state);
}

static PyObject *node_close(struct core_node *self, PyObject *args)
{
    (void)args;
    const int deferred = core_signal_defer_close(self);
    if (deferred < 0) {
        return NULL;
    }
    if (deferred > 0 || self->closed || self->forks != core.forks) {
        Py_RETURN_NONE;
    }
    if (core_in_call()) {
        return core_raise_message(MESHSYNC_E_STATE, "cannot close a node from a finalizer or merge "
                                                    "function while the same thread is using it");
    }
    if (self->views > 0) {
        PyErr_Format(PyExc_BufferError,
                     "%d view%s in use: call release() on each view before closing the node",
                     self->views, self->views == 1 ? " of a value is" : "s of values are");
        return NULL;
    }
    node_end(self);
    Py_RETURN_NONE;
}

static void node_dealloc(PyObject *object)
{
    struct core_node *self = (struct core_node *)object;
    if (!self->closed && self->handle != NULL && self->forks == core.forks) {
        node_end(self);
    }
    core_free(object);
}

static PyObject *done(meshsync_status status, const meshsync_error *error)
{
    if (status != MESHSYNC_OK) {
        return core_raise(status, error);
    }
    Py_RETURN_NONE;
}

static PyObject *node_start(struct core_node *self, PyObject *args)
{
    meshsync_error error = {.status = 0};
    (void)args;
    return core_check(self) != 0 ? NULL : done(meshsync_node_start(self->handle, &error), &error);
}

static PyObject *node_share(struct core_node *self, PyObject *args)
{
    meshsync_error error = {.status = 0};
    return core_check(self) != 0
               ? NULL
               : done(meshsync_node_share(self->handle, args == Py_True, &error), &error);
}

static PyObject *node_owner(struct core_node *self, PyObject *args)
{
    meshsync_owner_info info = {.size = sizeof info};
    meshsync_error error = {.status = 0};
    (void)args;
    if (core_check(self) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(self);
    const meshsync_status status = meshsync_node_owner(self->handle, &info, &error);
    core_acquire_gil(self, state);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? Py_BuildValue("") : core_raise(status, &error);
    }
    return Py_BuildValue("{s:i,s:s,s:N,s:N}", "pid", (int)info.pid, "program", info.program,
                         "shared", PyBool_FromLong(info.shared), "network",
                         PyBool_FromLong(info.started));
}

static PyObject *node_check_health(struct core_node *self, PyObject *args)
{
    meshsync_error error = {.status = 0};
    (void)args;
    if (core_check(self) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(self);
    const meshsync_status status = meshsync_node_check(self->handle, &error);
    core_acquire_gil(self, state);
    return status == MESHSYNC_OK ? Py_BuildValue("") : core_raise(status, &error);
}

static PyObject *node_listen(struct core_node *self, PyObject *args)
{
    char bound[MESHSYNC_ADDRESS_BYTES_MAX];
    const char *address = NULL;
    meshsync_error error = {.status = 0};
    if (!PyArg_ParseTuple(args, "s", &address) || core_check(self) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(self);
    const meshsync_status status = meshsync_node_listen(self->handle, address, bound, &error);
    core_acquire_gil(self, state);
    return status != MESHSYNC_OK ? core_raise(status, &error) : PyUnicode_FromString(bound);
}

static PyObject *node_peer(struct core_node *self, PyObject *args)
{
    const char *address = NULL;
    int add = 1;
    meshsync_error error = {.status = 0};
    if (!PyArg_ParseTuple(args, "s|p", &address, &add) || core_check(self) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(self);
    const meshsync_status status = add ? meshsync_peer_add(self->handle, address, &error)
                                       : meshsync_peer_remove(self->handle, address, &error);
    core_acquire_gil(self, state);
    return done(status, &error);
}

static PyObject *node_lan(struct core_node *self, PyObject *args)
{
    const char *group = NULL, *interface = NULL;
    meshsync_error error = {.status = 0};
    if (!PyArg_ParseTuple(args, "|zz", &group, &interface) || core_check(self) != 0) {
        return NULL;
    }
    return done(meshsync_node_lan(self->handle, group, interface, &error), &error);
}

static PyObject *node_id(struct core_node *self, PyObject *args)
{
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    (void)args;
    if (core_check(self) != 0) {
        return NULL;
    }
    const meshsync_status status = meshsync_node_id(self->handle, id);
    return status != MESHSYNC_OK ? core_raise(status, NULL) : core_hex(id, sizeof id);
}

static PyObject *node_stats(struct core_node *self, PyObject *args)
{
#define STAT(name, kind, words) {#name, offsetof(meshsync_stats, name)},
    static const struct {
        const char *name;
        size_t at;
    } members[] = {MESHSYNC_STATS_MAP(STAT)};
#undef STAT
    meshsync_stats stats = {.size = sizeof stats};
    (void)args;
    if (core_check(self) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(self);
    const meshsync_status status = meshsync_node_stats(self->handle, &stats);
    core_acquire_gil(self, state);
    if (status != MESHSYNC_OK) {
        return core_raise(status, NULL);
    }
    PyObject *all = PyDict_New();
    for (size_t i = 0; all != NULL && i < sizeof members / sizeof *members; i++) {
        uint64_t number = 0;
        memcpy(&number, (const char *)&stats + members[i].at, sizeof number);
        PyObject *value = PyLong_FromUnsignedLongLong(number);
        if (value == NULL || PyDict_SetItemString(all, members[i].name, value) != 0) {
            Py_CLEAR(all);
        }
        Py_XDECREF(value);
    }
    return all;
}

static PyObject *node_outlook(struct core_node *self, PyObject *args)
{
    meshsync_outlook all = {.size = sizeof all};
    meshsync_error error;
    (void)args;
    if (core_check(self) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(self);
    const meshsync_status status = meshsync_node_outlook(self->handle, &all, &error);
    core_acquire_gil(self, state);
    if (status != MESHSYNC_OK) {
        return core_raise(status, &error);
    }
    PyObject *trends = PyList_New(0);
    for (int32_t i = 0; trends != NULL && i < MESHSYNC_SERIES_COUNT; i++) {
        const meshsync_trend *at = &all.trends[i];
        PyObject *trend =
            Py_BuildValue("sddkddd", meshsync_series_name(i), at->week_mean, at->hour_mean,
                          at->unusual_since_ms, at->unusual_value, at->usual_low, at->usual_high);
        if (trend == NULL || PyList_Append(trends, trend) != 0) {
            Py_CLEAR(trends);
        }
        Py_XDECREF(trend);
    }
    return Py_BuildValue("kkkkkkkkkN", all.sampled_ms, all.free_bytes, all.file_free_bytes,
                         all.full_ms, all.full_recent_ms, all.backlog_changes, all.caught_up_ms,
                         all.timed_syncs, all.syncs_available, trends);
}

static PyObject *node_meter(struct core_node *self, PyObject *args)
{
    meshsync_error error;
    int mode = 0;
    if (!PyArg_ParseTuple(args, "i", &mode) || core_check(self) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(self);
    const meshsync_status status =
        meshsync_node_meter(self->handle, (meshsync_metered)mode, &error);
    core_acquire_gil(self, state);
    return status == MESHSYNC_OK ? Py_NewRef(Py_None) : core_raise(status, &error);
}

static PyObject *node_sync(struct core_node *self, PyObject *args)
{
    meshsync_sync_report report = {.size = sizeof report};
    meshsync_error error;
    unsigned long long budget = 0;
    unsigned long long timeout_ms = 0;
    if (!PyArg_ParseTuple(args, "KK", &budget, &timeout_ms) || core_check(self) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(self);
    const meshsync_status status =
        meshsync_node_sync(self->handle, budget, timeout_ms, &report, &error);
    core_acquire_gil(self, state);
    return status == MESHSYNC_OK ? Py_BuildValue("kkkN", report.in_bytes, report.out_bytes,
                                                 report.peers, PyBool_FromLong(report.more))
                                 : core_raise(status, &error);
}

static PyObject *peer_refusals(meshsync_node *node, const meshsync_peer_info *info)
{
    meshsync_refusal refusal = {.size = sizeof refusal};
    PyObject *all = PyList_New(0);
    for (uint32_t i = 0; all != NULL && i < info->refusals &&
                         meshsync_peer_refusal_at(node, info->id, i, &refusal) == MESHSYNC_OK;
         i++) {
        PyObject *one = core_refusal(&refusal);
        if (one == NULL || PyList_Append(all, one) != 0) {
            Py_CLEAR(all);
        }
        Py_XDECREF(one);
    }
    return all;
}

static PyObject *peer_dict(meshsync_node *node, const meshsync_peer_info *info)
{
    static const char *const states[] = {"idle",    "dialing", "greeting",
                                         "syncing", "live",    "refused"};
    const bool known = info->state >= 0 && info->state <= MESHSYNC_PEER_REFUSED;
    const bool lag = info->lag_changes != UINT64_MAX;
    return Py_BuildValue(
        "{s:N,s:s,s:s,s:N,s:K,s:K,s:K,s:s,s:N}", "id",
        info->has_id ? core_hex(info->id, sizeof info->id) : Py_BuildValue(""), "address",
        info->address, "state", known ? states[info->state] : "other", "lag",
        lag ? PyLong_FromUnsignedLongLong(info->lag_changes) : Py_BuildValue(""), "behind",
        (unsigned long long)info->behind_changes, "rtt_us", (unsigned long long)info->rtt_us,
        "spaces", (unsigned long long)info->spaces, "error", info->last_error_text, "refusals",
        peer_refusals(node, info));
}

static PyObject *member_dict(const meshsync_member_info *info)
{
    static const char *const states[] = {"other", "alive", "suspect", "dead", "left"};
    const bool known = info->state >= 0 && info->state <= MESHSYNC_MEMBER_LEFT;
    return Py_BuildValue("{s:N,s:s,s:s,s:N,s:K,s:s}", "id", core_hex(info->id, sizeof info->id),
                         "addresses", info->addresses, "state", states[known ? info->state : 0],
                         "self", PyBool_FromLong(info->self), "since_ms",
                         (unsigned long long)info->since_ms, "reason", info->reason);
}

static PyObject *node_others(struct core_node *self, PyObject *args)
{
    int members = 0;
    if (!PyArg_ParseTuple(args, "p", &members) || core_check(self) != 0) {
        return NULL;
    }
    PyObject *all = PyList_New(0);
    for (uint32_t i = 0; all != NULL; i++) {
        meshsync_peer_info peer = {.size = sizeof peer};
        meshsync_member_info member = {.size = sizeof member};
        PyThreadState *state = core_release_gil(self);
        const meshsync_status status = members ? meshsync_member_at(self->handle, i, &member)
                                               : meshsync_peer_at(self->handle, i, &peer);
        core_acquire_gil(self, state);
        if (status == MESHSYNC_E_END) {
            break;
        }
        if (status != MESHSYNC_OK || core_check(self) != 0) {
            Py_DECREF(all);
            return status != MESHSYNC_OK ? core_raise(status, NULL) : NULL;
        }
        PyObject *one = members ? member_dict(&member) : peer_dict(self->handle, &peer);
        if (one == NULL || PyList_Append(all, one) != 0) {
            Py_CLEAR(all);
        }
        Py_XDECREF(one);
    }
    return all;
}

static PyObject *node_spaces(struct core_node *self, PyObject *args)
{
    meshsync_space *space = NULL;
    (void)args;
    if (core_check(self) != 0) {
        return NULL;
    }
    PyObject *all = PyList_New(0);
    for (uint32_t i = 0; all != NULL; i++) {
        const meshsync_status status = meshsync_space_at(self->handle, i, &space);
        if (status == MESHSYNC_E_END) {
            break;
        }
        meshsync_error error = {.status = 0};
        if (status == MESHSYNC_E_STATE && meshsync_node_check(self->handle, &error) == status) {
            Py_DECREF(all);
            return core_raise(status, &error);
        }
        const char *text = meshsync_space_name(space);
        if (status == MESHSYNC_OK && text == NULL) {
            continue; /* The node has left the space in the meantime. */
        }
        PyObject *name = status == MESHSYNC_OK
                             ? PyUnicode_FromString(text)
                             : core_raise_message(status, "the node's spaces cannot be listed");
        if (name == NULL || PyList_Append(all, name) != 0) {
            Py_CLEAR(all);
        }
        Py_XDECREF(name);
    }
    return all;
}

static PyObject *node_closed(PyObject *self, void *unused)
{
    const struct core_node *node = (struct core_node *)self;
    (void)unused;
    return PyBool_FromLong(node->closed || node->forks != core.forks);
}

static PyMethodDef node_methods[] = {
    {"start", (PyCFunction)node_start, METH_NOARGS, NULL},
    {"close", (PyCFunction)node_close, METH_NOARGS, NULL},
    {"_share", (PyCFunction)node_share, METH_O, NULL},
    {"_check_health", (PyCFunction)node_check_health, METH_NOARGS, NULL},
    {"_owner", (PyCFunction)node_owner, METH_NOARGS, NULL},
    {"_listen", (PyCFunction)node_listen, METH_VARARGS, NULL},
    {"_peer", (PyCFunction)node_peer, METH_VARARGS, NULL},
    {"_lan", (PyCFunction)node_lan, METH_VARARGS, NULL},
    {"_id", (PyCFunction)node_id, METH_NOARGS, NULL},
    {"stats", (PyCFunction)node_stats, METH_NOARGS, NULL},
    {"_meter", (PyCFunction)node_meter, METH_VARARGS, NULL},
    {"_sync", (PyCFunction)node_sync, METH_VARARGS, NULL},
    {"_outlook", (PyCFunction)node_outlook, METH_NOARGS, NULL},
    {"_others", (PyCFunction)node_others, METH_VARARGS, NULL},
    {"_spaces", (PyCFunction)node_spaces, METH_NOARGS, NULL},
    {"_log_wait", core_log_wait, METH_VARARGS | METH_STATIC, NULL},
    {"_log", core_log_next, METH_NOARGS | METH_STATIC, NULL},
    {"_log_reset", core_log_reset, METH_NOARGS | METH_STATIC, NULL},
    {NULL, NULL, 0, NULL},
};
static PyGetSetDef node_members[] = {
    {"closed", node_closed, NULL, NULL, NULL},
    {NULL, NULL, NULL, NULL, NULL},
};
static PyType_Slot node_slots[] = {
    {Py_tp_new, (void *)node_new},
    {Py_tp_dealloc, (void *)node_dealloc},
    {Py_tp_methods, node_methods},
    {Py_tp_getset, node_members},
    {0, NULL},
};
static PyType_Spec node_spec = {
    .name = "meshsync._core.Node",
    .basicsize = sizeof(struct core_node),
    .flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_BASETYPE,
    .slots = node_slots,
};

static PyMethodDef node_functions[] = {
    {"ticket_address", node_ticket_address, METH_VARARGS, NULL},
    {"busy_wait_ms", node_busy_wait_ms, METH_VARARGS, NULL},
    {"options", node_check_options, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

int core_add_node(PyObject *module)
{
    core_signals_start();
    return core_add_functions(module, node_functions) != 0
               ? -1
               : core_add_type(module, &node_spec, &core.node);
}

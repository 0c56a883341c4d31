/* SPDX-License-Identifier: Apache-2.0 */
/* Implements _core.Space: finding, creating and joining a space, waiting for versions, and managing
 * its collections and their policies. */
#include "core.h"

enum space_how { SPACE_FIND, SPACE_MAKE, SPACE_JOIN };

static meshsync_status space_open(struct core_node *node, const char *name, const char *ticket,
                                  int how, meshsync_space **space, meshsync_error *error)
{
    if (how == SPACE_JOIN) {
        return meshsync_space_join(node->handle, ticket, name, space, error);
    }
    meshsync_status status = meshsync_space_find(node->handle, name, space, error);
    if (status != MESHSYNC_E_NOT_FOUND || how != SPACE_MAKE) {
        return status;
    }
    status = meshsync_space_create(node->handle, name, space, error);
    /* Another thread or process may have created the space in the meantime. */
    return status == MESHSYNC_E_EXISTS ? meshsync_space_find(node->handle, name, space, error)
                                       : status;
}

/* Space(node, name, how, ticket, txn_variable): `how` is an enum space_how. */
static PyObject *space_new(PyTypeObject *type, PyObject *args, PyObject *keywords)
{
    struct core_node *node = NULL;
    const char *name = NULL, *ticket = NULL;
    int how = 0;
    PyObject *get_txn = NULL;
    meshsync_space *handle = NULL;
    meshsync_error error = {.status = 0};
    (void)keywords;
    if (!PyArg_ParseTuple(args, "O!zizO", core.node, &node, &name, &how, &ticket, &get_txn) ||
        core_check(node) != 0) {
        return NULL;
    }
    get_txn = PyObject_GetAttrString(get_txn, "get"); /* Cache the bound method. */
    if (get_txn == NULL) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(node);
    const meshsync_status status = space_open(node, name, ticket, how, &handle, &error);
    core_acquire_gil(node, state);
    if (status != MESHSYNC_OK) {
        Py_DECREF(get_txn);
        return core_raise(status, &error);
    }
    allocfunc allocate = (allocfunc)PyType_GetSlot(type, Py_tp_alloc);
    struct core_space *self = (struct core_space *)allocate(type, 0);
    if (self == NULL) {
        Py_DECREF(get_txn);
        return NULL;
    }
    Py_INCREF((PyObject *)node);
    self->node = node;
    self->get_txn = get_txn;
    self->handle = handle;
    return (PyObject *)self;
}

static void space_dealloc(PyObject *object)
{
    struct core_space *self = (struct core_space *)object;
    Py_CLEAR(self->node);
    Py_CLEAR(self->get_txn);
    core_free(object);
}

static PyObject *space_install(const meshsync_space_info *info)
{
    static const char *const states[] = {"", "downloading", "applying", "no-room"};
    if (info->install_state == MESHSYNC_INSTALL_NONE ||
        info->install_state > MESHSYNC_INSTALL_NO_ROOM) {
        Py_RETURN_NONE;
    }
    return Py_BuildValue("{s:s,s:K,s:K,s:K}", "state", states[info->install_state], "bytes",
                         (unsigned long long)info->install_bytes, "total_bytes",
                         (unsigned long long)info->install_total_bytes, "missing_bytes",
                         (unsigned long long)info->install_missing_bytes);
}

static PyObject *space_outdated(const meshsync_space_info *info)
{
    if (info->outdated_peers == 0) {
        Py_RETURN_NONE;
    }
    return Py_BuildValue("{s:K,s:N}", "peers", (unsigned long long)info->outdated_peers, "peer",
                         core_hex(info->outdated_peer, sizeof info->outdated_peer));
}

static PyObject *space_info(struct core_space *self, PyObject *args)
{
    meshsync_space_info info = {.size = sizeof info};
    meshsync_error error = {.status = 0};
    (void)args;
    if (core_check(self->node) != 0) {
        return NULL;
    }
    const meshsync_status status = meshsync_space_get_info(self->handle, &info, &error);
    if (status != MESHSYNC_OK) {
        return core_raise(status, &error);
    }
    const char *role = (info.rights & MESHSYNC_ROLE_MEMBER) == MESHSYNC_ROLE_MEMBER  ? "member"
                       : info.rights == (MESHSYNC_ROLE_WRITER | MESHSYNC_ACTION_TAG) ? "pusher"
                       : (info.rights & MESHSYNC_ACTION_WRITE) != 0                  ? "writer"
                       : info.rights != 0                                            ? "reader"
                                                                                     : NULL;
    return Py_BuildValue(
        "{s:s,s:N,s:N,s:K,s:K,s:K,s:K,s:N,s:N,s:K,s:N,s:N,s:N,s:z,s:z}", "name", info.name, "id",
        core_hex(info.id, sizeof info.id), "founder", core_hex(info.founder, sizeof info.founder),
        "changes", (unsigned long long)info.changes, "entries", (unsigned long long)info.entries,
        "members", (unsigned long long)info.members, "clashes", (unsigned long long)info.clashes,
        "joined", PyBool_FromLong(info.joined), "left", PyBool_FromLong(info.left), "space_version",
        (unsigned long long)info.space_version, "install", space_install(&info), "needs_update",
        space_outdated(&info), "previous_copy", PyBool_FromLong(info.previous_copy != 0), "label",
        info.label[0] != '\0' ? info.label : NULL, "role", role);
}

/* Unlike info(), reads nothing, so its cost does not depend on the number of members. */
static PyObject *space_name_and_id(struct core_space *self, PyObject *args)
{
    (void)args;
    if (core_check(self->node) != 0) {
        return NULL;
    }
    const char *name = meshsync_space_name(self->handle);
    const uint8_t *id = meshsync_space_id(self->handle);
    if (name == NULL || id == NULL) {
        meshsync_error error = {.status = MESHSYNC_E_NOT_FOUND, .message = "the space was erased"};
        return core_raise(error.status, &error);
    }
    return Py_BuildValue("sN", name, core_hex(id, MESHSYNC_SPACE_ID_BYTES));
}

static PyObject *space_refusal(struct core_space *self, PyObject *args)
{
    meshsync_refusal refusal = {.size = sizeof refusal};
    meshsync_error error = {.status = 0};
    (void)args;
    if (core_check(self->node) != 0) {
        return NULL;
    }
    const meshsync_status status = meshsync_space_refusal(self->handle, &refusal, &error);
    if (status != MESHSYNC_OK) {
        return core_raise(status, &error);
    }
    return refusal.reason == MESHSYNC_REFUSAL_NONE ? Py_BuildValue("") : core_refusal(&refusal);
}

/* Returns None after the last peer. */
static PyObject *space_peer_at(struct core_space *self, PyObject *args)
{
    meshsync_space_peer peer = {.size = sizeof peer};
    meshsync_error error = {.status = 0};
    unsigned index = 0;
    if (!PyArg_ParseTuple(args, "I", &index) || core_check(self->node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(self->node);
    const meshsync_status status = meshsync_space_peer_at(self->handle, index, &peer, &error);
    core_acquire_gil(self->node, state);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_END ? Py_BuildValue("") : core_raise(status, &error);
    }
    return Py_BuildValue(
        "{s:N,s:N,s:N,s:K,s:N,s:s,s:N}", "id", core_hex(peer.id, sizeof peer.id), "lag",
        peer.lag_changes != UINT64_MAX ? PyLong_FromUnsignedLongLong(peer.lag_changes)
                                       : Py_BuildValue(""),
        "lag_since_ms",
        peer.lag_since_ms != 0 ? PyLong_FromUnsignedLongLong(peer.lag_since_ms) : Py_BuildValue(""),
        "behind", (unsigned long long)peer.behind_changes, "clock_offset_ms",
        peer.has_clock ? PyLong_FromLongLong(peer.clock_offset_ms) : Py_BuildValue(""), "agreement",
        peer.agreement == MESHSYNC_AGREEMENT_EQUAL       ? "equal"
        : peer.agreement == MESHSYNC_AGREEMENT_DIFFERENT ? "different"
                                                         : "unknown",
        "metered", PyBool_FromLong(peer.metered));
}

static PyObject *space_idle_ms(struct core_space *self, PyObject *args)
{
    meshsync_error error = {.status = 0};
    uint64_t idle_ms = 0;
    unsigned peers = 0;
    if (!PyArg_ParseTuple(args, "I", &peers) || core_check(self->node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(self->node);
    const meshsync_status status =
        meshsync_space_transfer_idle(self->handle, peers, &idle_ms, &error);
    core_acquire_gil(self->node, state);
    return status == MESHSYNC_OK ? PyLong_FromUnsignedLongLong(idle_ms)
                                 : core_raise(status, &error);
}

static PyObject *space_digest(struct core_space *self, PyObject *args)
{
    meshsync_digest digest = {.size = sizeof digest};
    meshsync_error error = {.status = 0};
    (void)args;
    if (core_check(self->node) != 0) {
        return NULL;
    }
    const meshsync_status status = meshsync_space_digest(self->handle, &digest, &error);
    return status != MESHSYNC_OK ? core_raise(status, &error)
                                 : core_hex(digest.digest, sizeof digest.digest);
}

static PyObject *space_version(struct core_space *self, PyObject *args)
{
    char text[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_token token;
    meshsync_error error = {.status = 0};
    (void)args;
    if (core_check(self->node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(self->node);
    const meshsync_status status = meshsync_space_version(self->handle, &token, &error);
    core_acquire_gil(self->node, state);
    if (status != MESHSYNC_OK) {
        return core_raise(status, &error);
    }
    meshsync_token_format(&token, text);
    return PyUnicode_FromString(text);
}

/* _wait(version, peers, agreed, wait_ms, is_commit=False, content=True):
 * returns None on success, or the library's message on timeout. */
static PyObject *space_wait(struct core_space *self, PyObject *args)
{
    const char *text = NULL;
    unsigned int peers = 0;
    unsigned long long wait_ms = 0;
    int agreed = 0, is_commit = 0, content = 1;
    meshsync_token token = {.len = 0};
    meshsync_error error = {.status = 0};
    if (!PyArg_ParseTuple(args, "zIpK|pp", &text, &peers, &agreed, &wait_ms, &is_commit,
                          &content) ||
        core_check(self->node) != 0) {
        return NULL;
    }
    meshsync_status status =
        text == NULL ? MESHSYNC_OK : meshsync_token_parse(text, &token, &error);
    if (status == MESHSYNC_OK) {
        PyThreadState *state = core_release_gil(self->node);
        status = agreed      ? meshsync_wait_agreed(self->handle, &token, peers, wait_ms, &error)
                 : is_commit ? meshsync_wait_commit(self->handle, &token, peers, wait_ms, &error)
                 : content
                     ? meshsync_wait(self->handle, &token, peers, wait_ms, &error)
                     : meshsync_wait_changes(self->handle, &token, peers, NULL, wait_ms, &error);
        core_acquire_gil(self->node, state);
    }
    if (status != MESHSYNC_OK && status != MESHSYNC_E_TIMEOUT) {
        return core_raise(status, &error);
    }
    return Py_BuildValue("z", status == MESHSYNC_OK ? NULL : error.message);
}

/* _wait_synced(wait_ms): returns whether a joined space has completed its first sync. */
static PyObject *space_wait_synced(struct core_space *self, PyObject *args)
{
    unsigned long long wait_ms = 0;
    meshsync_error error = {.status = 0};
    if (!PyArg_ParseTuple(args, "K", &wait_ms) || core_check(self->node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(self->node);
    const meshsync_status status = meshsync_space_wait_synced(self->handle, wait_ms, &error);
    core_acquire_gil(self->node, state);
    return status != MESHSYNC_OK && status != MESHSYNC_E_TIMEOUT
               ? core_raise(status, &error)
               : PyBool_FromLong(status == MESHSYNC_OK);
}

static PyObject *space_invite(struct core_space *self, PyObject *args)
{
    char text[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    unsigned long long expires_ms = 0;
    meshsync_error error = {.status = 0};
    if (!PyArg_ParseTuple(args, "K", &expires_ms) || core_check(self->node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(self->node);
    const meshsync_status status = meshsync_space_invite(self->handle, expires_ms, text, &error);
    core_acquire_gil(self->node, state);
    return status != MESHSYNC_OK ? core_raise(status, &error) : PyUnicode_FromString(text);
}

static PyObject *space_leave(struct core_space *self, PyObject *args)
{
    int erase = 0, force = 0;
    meshsync_error error = {.status = 0};
    if (!PyArg_ParseTuple(args, "pp", &erase, &force) || core_check(self->node) != 0) {
        return NULL;
    }
    const meshsync_leave what = erase ? MESHSYNC_LEAVE_ERASE : MESHSYNC_LEAVE_KEEP;
    const meshsync_leave forced = erase ? MESHSYNC_LEAVE_DISCARD : MESHSYNC_LEAVE_DETACH;
    PyThreadState *state = core_release_gil(self->node);
    const meshsync_status status =
        meshsync_space_leave(self->handle, force ? forced : what, &error);
    core_acquire_gil(self->node, state);
    if (status != MESHSYNC_OK) {
        return core_raise(status, &error);
    }
    Py_RETURN_NONE;
}

static PyObject *collection_dict(const meshsync_collection_info *info)
{
    return Py_BuildValue(
        "{s:s,s:i,s:i,s:s,s:k,s:K,s:N,s:K,s:K}", "name", info->name, "type", (int)info->type,
        "view", (int)info->view, "merge", info->merge_name, "merge_version",
        (unsigned long)info->merge_version, "entries", (unsigned long long)info->entries, "digest",
        core_hex(info->digest, sizeof info->digest), "priority", (unsigned long long)info->priority,
        "clash", (unsigned long long)info->clash);
}

/* _collection(name): returns a collection's properties as a dict, or None if it does not exist. */
static PyObject *space_collection(struct core_space *self, PyObject *args)
{
    const char *name = NULL;
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_error error = {.status = 0};
    if (!PyArg_ParseTuple(args, "s", &name) || core_check(self->node) != 0) {
        return NULL;
    }
    const meshsync_status status = meshsync_collection_find(self->handle, name, &info, &error);
    if (status == MESHSYNC_E_NOT_FOUND) {
        Py_RETURN_NONE;
    }
    return status != MESHSYNC_OK ? core_raise(status, &error) : collection_dict(&info);
}

static PyObject *space_collections(struct core_space *self, PyObject *args)
{
    (void)args;
    if (core_check(self->node) != 0) {
        return NULL;
    }
    PyObject *all = PyList_New(0);
    for (uint32_t i = 0; all != NULL; i++) {
        meshsync_collection_info info = {.size = sizeof info};
        meshsync_error error = {.status = 0};
        const meshsync_status status = meshsync_collection_at(self->handle, i, &info, &error);
        if (status == MESHSYNC_E_END) {
            break;
        }
        PyObject *one = status == MESHSYNC_OK ? collection_dict(&info) : core_raise(status, &error);
        if (one == NULL || PyList_Append(all, one) != 0) {
            Py_CLEAR(all);
        }
        Py_XDECREF(one);
    }
    return all;
}

/* _create(name, type, view, merge, merge_version, only_if_missing) */
static PyObject *space_create(struct core_space *self, PyObject *args)
{
    const char *name = NULL, *merge = NULL;
    int type = 0, view = 0, ensure = 0;
    unsigned int version = 0;
    meshsync_error error = {.status = 0};
    if (!PyArg_ParseTuple(args, "siizIp", &name, &type, &view, &merge, &version, &ensure) ||
        core_check(self->node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(self->node);
    const meshsync_status status =
        (ensure ? meshsync_collection_ensure
                : meshsync_collection_create)(self->handle, name, (meshsync_collection_type)type,
                                              (meshsync_view)view, merge, version, &error);
    core_acquire_gil(self->node, state);
    if (status != MESHSYNC_OK) {
        return core_raise(status, &error);
    }
    Py_RETURN_NONE;
}

static PyObject *space_priority(struct core_space *self, PyObject *args)
{
    const char *name = NULL;
    int priority = 0;
    meshsync_error error = {.status = 0};
    if (!PyArg_ParseTuple(args, "si", &name, &priority) || core_check(self->node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(self->node);
    const meshsync_status status =
        meshsync_collection_set_priority(self->handle, name, (meshsync_priority)priority, &error);
    core_acquire_gil(self->node, state);
    if (status != MESHSYNC_OK) {
        return core_raise(status, &error);
    }
    Py_RETURN_NONE;
}

/* _policy(name): returns (ttl_ms, guard_keys, guard_percent, history_ms). */
static PyObject *space_policy(struct core_space *self, PyObject *args)
{
    const char *name = NULL;
    meshsync_policy policy = {.size = sizeof policy};
    meshsync_error error = {.status = 0};
    if (!PyArg_ParseTuple(args, "s", &name) || core_check(self->node) != 0) {
        return NULL;
    }
    const meshsync_status status =
        meshsync_collection_get_policy(self->handle, name, &policy, &error);
    return status != MESHSYNC_OK ? core_raise(status, &error)
                                 : Py_BuildValue("KKKK", (unsigned long long)policy.ttl_ms,
                                                 (unsigned long long)policy.guard_keys,
                                                 (unsigned long long)policy.guard_percent,
                                                 (unsigned long long)policy.history_ms);
}

static PyObject *space_set_policy(struct core_space *self, PyObject *args)
{
    const char *name = NULL;
    unsigned long long ttl_ms = 0, keys = 0, percent = 0, history_ms = 0;
    meshsync_error error = {.status = 0};
    if (!PyArg_ParseTuple(args, "sKKKK", &name, &ttl_ms, &keys, &percent, &history_ms) ||
        core_check(self->node) != 0) {
        return NULL;
    }
    const meshsync_policy policy = {.size = sizeof policy,
                                    .guard_keys = keys,
                                    .guard_percent = percent,
                                    .ttl_ms = ttl_ms,
                                    .history_ms = history_ms};
    PyThreadState *state = core_release_gil(self->node);
    const meshsync_status status =
        meshsync_collection_set_policy(self->handle, name, &policy, &error);
    core_acquire_gil(self->node, state);
    return status != MESHSYNC_OK ? core_raise(status, &error) : Py_BuildValue("");
}

/* _count_txn(change): adds 1 or -1 to the number of open transactions. */
static PyObject *space_count_txn(struct core_space *self, PyObject *args)
{
    int change = 0;
    if (!PyArg_ParseTuple(args, "i", &change)) {
        return NULL;
    }
    self->txns += change;
    Py_RETURN_NONE;
}

static PyMethodDef space_methods[] = {
    {"info", (PyCFunction)space_info, METH_NOARGS, NULL},
    {"_name_and_id", (PyCFunction)space_name_and_id, METH_NOARGS, NULL},
    {"_idle_ms", (PyCFunction)space_idle_ms, METH_VARARGS, NULL},
    {"_peer_at", (PyCFunction)space_peer_at, METH_VARARGS, NULL},
    {"_refusal", (PyCFunction)space_refusal, METH_NOARGS, NULL},
    {"_digest", (PyCFunction)space_digest, METH_NOARGS, NULL},
    {"_version", (PyCFunction)space_version, METH_NOARGS, NULL},
    {"_wait", (PyCFunction)space_wait, METH_VARARGS, NULL},
    {"_wait_synced", (PyCFunction)space_wait_synced, METH_VARARGS, NULL},
    {"_invite", (PyCFunction)space_invite, METH_VARARGS, NULL},
    {"_leave", (PyCFunction)space_leave, METH_VARARGS, NULL},
    {"_collection", (PyCFunction)space_collection, METH_VARARGS, NULL},
    {"_collections", (PyCFunction)space_collections, METH_NOARGS, NULL},
    {"_create", (PyCFunction)space_create, METH_VARARGS, NULL},
    {"_priority", (PyCFunction)space_priority, METH_VARARGS, NULL},
    {"_policy", (PyCFunction)space_policy, METH_VARARGS, NULL},
    {"_set_policy", (PyCFunction)space_set_policy, METH_VARARGS, NULL},
    {"_count_txn", (PyCFunction)space_count_txn, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};
static PyType_Slot space_slots[] = {
    {Py_tp_new, (void *)space_new},
    {Py_tp_dealloc, (void *)space_dealloc},
    {Py_tp_methods, space_methods},
    {0, NULL},
};
static PyType_Spec space_spec = {
    .name = "meshsync._core.Space",
    .basicsize = sizeof(struct core_space),
    .flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_BASETYPE,
    .slots = space_slots,
};

int core_add_space(PyObject *module)
{
    return core_add_type(module, &space_spec, &core.space);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Wraps the library's access control functions: listing devices, granting and revoking access, and
 * managing invitations. */
#include "core.h"

#include <meshsync/contact.h>
#include <string.h>

/* The access control lists that can be iterated. For each list, a library function takes one item
 * and returns the next. */
enum access_what { ACCESS_DEVICES, ACCESS_INVITED, ACCESS_DECISIONS, ACCESS_INVITES };

struct access_iterator {
    int only_open;
    enum access_what what;
    uint8_t device[MESHSYNC_NODE_ID_BYTES]; /* The inviter, for ACCESS_INVITED. */
    meshsync_access access;
    meshsync_decision decision;
    meshsync_invite invite;
};

/* Returns a Unix time in milliseconds as an int, or None for 0. */
static PyObject *access_time(uint64_t unix_ms)
{
    if (unix_ms == 0) {
        Py_RETURN_NONE;
    }
    return PyLong_FromUnsignedLongLong(unix_ms);
}

/* Returns (device, rights, reason, joined_ms, inviter, invited_ms, allowed, explanation, author,
 * decided_ms, level, name, ticket, withdrawn). */
static PyObject *access_tuple(const meshsync_access *access)
{
    return Py_BuildValue(
        "(NKiNNNNsNNKsNN)", core_hex(access->device, sizeof access->device),
        (unsigned long long)access->rights, (int)access->reason, access_time(access->joined_ms),
        core_hex(access->inviter, sizeof access->inviter), access_time(access->invited_ms),
        PyBool_FromLong(access->allowed), access->words,
        core_hex(access->author, sizeof access->author), access_time(access->decided_ms),
        (unsigned long long)access->level, access->name,
        core_hex(access->ticket, sizeof access->ticket), PyBool_FromLong(access->withdrawn != 0));
}

/* Returns (device, author, decided_ms, place, rights, level). */
static PyObject *access_decision(const meshsync_decision *decision)
{
    return Py_BuildValue("(NNKKKK)", core_hex(decision->device, sizeof decision->device),
                         core_hex(decision->author, sizeof decision->author),
                         (unsigned long long)decision->decided_ms,
                         (unsigned long long)decision->place, (unsigned long long)decision->rights,
                         (unsigned long long)decision->level);
}

/* Returns (id, inviter, made_ms, expires_ms, uses, used, rights, own, open). */
static PyObject *access_invitation(const meshsync_invite *invite)
{
    return Py_BuildValue("(NNKNKKKNN)", core_hex(invite->id, sizeof invite->id),
                         core_hex(invite->inviter, sizeof invite->inviter),
                         (unsigned long long)invite->made_ms, access_time(invite->expires_ms),
                         (unsigned long long)invite->uses, (unsigned long long)invite->used,
                         (unsigned long long)invite->rights, PyBool_FromLong(invite->own != 0),
                         PyBool_FromLong(invite->open != 0));
}

/* Returns the next item as a tuple. At the end of the list, returns NULL without an exception. */
static PyObject *access_step(meshsync_space *space, struct access_iterator *iterator)
{
    meshsync_error error = {.status = 0};
    meshsync_status status = MESHSYNC_E_END;
    switch (iterator->what) {
    case ACCESS_DEVICES: status = meshsync_access_next(space, &iterator->access, &error); break;
    case ACCESS_INVITED:
        status = meshsync_access_invited(space, iterator->device, &iterator->access, &error);
        break;
    case ACCESS_DECISIONS:
        status = meshsync_decision_next(space, &iterator->decision, &error);
        break;
    case ACCESS_INVITES:
        status = (iterator->only_open ? meshsync_invite_next_open
                                      : meshsync_invite_next)(space, &iterator->invite, &error);
        break;
    }
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_END ? NULL : core_raise(status, &error);
    }
    return iterator->what == ACCESS_DECISIONS ? access_decision(&iterator->decision)
           : iterator->what == ACCESS_INVITES ? access_invitation(&iterator->invite)
                                              : access_tuple(&iterator->access);
}

static PyObject *access_all(struct core_space *space, struct access_iterator *iterator)
{
    iterator->access.size = sizeof iterator->access;
    iterator->decision.size = sizeof iterator->decision;
    iterator->invite.size = sizeof iterator->invite;
    PyObject *all = PyList_New(0);
    PyObject *one = NULL;
    while (all != NULL && (one = access_step(space->handle, iterator)) != NULL) {
        if (PyList_Append(all, one) != 0) {
            Py_CLEAR(all);
        }
        Py_DECREF(one);
    }
    if (PyErr_Occurred() != NULL) {
        Py_CLEAR(all);
    }
    return all;
}

/* Parses the hexadecimal ID of a device or an invitation. */
static int access_id(const char *text, uint8_t id[MESHSYNC_NODE_ID_BYTES])
{
    meshsync_error error = {.status = 0};
    const meshsync_status status = meshsync_hex_parse(text, id, MESHSYNC_NODE_ID_BYTES, &error);
    if (status != MESHSYNC_OK) {
        (void)core_raise(status, &error);
        return -1;
    }
    return 0;
}

/* access(space): lists all devices of a space. */
static PyObject *access_list(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    struct access_iterator iterator = {.what = ACCESS_DEVICES};
    (void)module;
    return PyArg_ParseTuple(args, "O!", core.space, &space) && core_check(space->node) == 0
               ? access_all(space, &iterator)
               : NULL;
}

static meshsync_status access_add_contact(const meshsync_contact *contact, void *all)
{
    const uint64_t ms =
        contact->session_ms > contact->changed_ms ? contact->session_ms : contact->changed_ms;
    PyObject *lag = contact->lag_changes != UINT64_MAX
                        ? PyLong_FromUnsignedLongLong(contact->lag_changes)
                        : Py_NewRef(Py_None);
    PyObject *one = Py_BuildValue("(NKNN)", core_hex(contact->device, sizeof contact->device),
                                  (unsigned long long)ms, PyBool_FromLong(contact->departed), lag);
    const int failed = one == NULL || PyList_Append(all, one) != 0;
    Py_XDECREF(one);
    return failed ? MESHSYNC_E_NO_MEMORY : MESHSYNC_OK;
}

/* access_has_tokens(node): whether meshnode has stored API tokens in the node. */
static PyObject *access_has_tokens(PyObject *module, PyObject *args)
{
    struct core_node *node = NULL;
    meshsync_space *space = NULL;
    meshsync_snapshot *snapshot = NULL;
    meshsync_error error = {.status = 0};
    uint64_t count = 0;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!", core.node, &node) || core_check(node) != 0) {
        return NULL;
    }
    for (uint32_t i = 0; meshsync_local_at(node->handle, i, &space) == MESHSYNC_OK; i++) {
        if (strcmp(meshsync_space_name(space), "_local") != 0) {
            continue;
        }
        meshsync_status status = meshsync_snapshot_open(space, &snapshot, &error);
        if (status == MESHSYNC_OK) {
            status = meshsync_snapshot_count(snapshot, "tokens", &count, &error);
            meshsync_snapshot_close(snapshot);
        }
        if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
            return core_raise(status, &error);
        }
    }
    return PyBool_FromLong(count > 0);
}

/* access_contacts(space): lists (device, contact_ms, departed, lag). */
static PyObject *access_contacts(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    meshsync_error error = {.status = 0};
    (void)module;
    PyObject *all = PyArg_ParseTuple(args, "O!", core.space, &space) && core_check(space->node) == 0
                        ? PyList_New(0)
                        : NULL;
    if (all == NULL) {
        return NULL;
    }
    const meshsync_status status =
        meshsync_contact_list(space->handle, access_add_contact, all, &error);
    if (status != MESHSYNC_OK) {
        Py_DECREF(all);
        return PyErr_Occurred() != NULL ? NULL : core_raise(status, &error);
    }
    return all;
}

/* access_invited(space, device): lists the members that the device invited or admitted, directly or
 * indirectly. */
static PyObject *access_invited(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    const char *device = NULL;
    struct access_iterator iterator = {.what = ACCESS_INVITED};
    (void)module;
    return PyArg_ParseTuple(args, "O!s", core.space, &space, &device) &&
                   core_check(space->node) == 0 && access_id(device, iterator.device) == 0
               ? access_all(space, &iterator)
               : NULL;
}

/* access_decisions(space): lists all access decisions. */
static PyObject *access_decisions(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    struct access_iterator iterator = {.what = ACCESS_DECISIONS};
    (void)module;
    return PyArg_ParseTuple(args, "O!", core.space, &space) && core_check(space->node) == 0
               ? access_all(space, &iterator)
               : NULL;
}

/* access_invitations(space, only_open): lists invitations. */
static PyObject *access_invitations(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    struct access_iterator iterator = {.what = ACCESS_INVITES};
    (void)module;
    return PyArg_ParseTuple(args, "O!p", core.space, &space, &iterator.only_open) &&
                   core_check(space->node) == 0
               ? access_all(space, &iterator)
               : NULL;
}

/* access_explain(space, device, action, table, key): checks one permission of a device. */
static PyObject *access_explain(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    const char *device = NULL;
    unsigned long long action = 0;
    PyObject *key = NULL;
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    struct core_path path = {.kept = NULL};
    meshsync_access access = {.size = sizeof access};
    meshsync_access_question question = {.size = sizeof question, .device = id};
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!sKzO", core.space, &space, &device, &action,
                          &question.collection, &key) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    question.action = action;
    meshsync_status status = meshsync_hex_parse(device, id, sizeof id, &error);
    if (status != MESHSYNC_OK) {
        return core_raise(status, &error);
    }
    if (key != Py_None) {
        if (core_path_from(key, &path) != 0) {
            return NULL;
        }
        question.path = &path.path;
    }
    status = meshsync_access_explain(space->handle, &question, &access, &error);
    if (key != Py_None) {
        core_path_release(&path);
    }
    return status == MESHSYNC_OK ? access_tuple(&access) : core_raise(status, &error);
}

/* ---- Changing access ---- */

/* Returns None if the library call succeeded, and raises its error otherwise. */
static PyObject *access_done(meshsync_status status, const meshsync_error *error)
{
    if (status != MESHSYNC_OK) {
        return core_raise(status, error);
    }
    Py_RETURN_NONE;
}

/* access_create(node, name, version, compactable, label, keyed): creates a space and returns its
 * recovery key. */
static PyObject *access_create(PyObject *module, PyObject *args)
{
    struct core_node *node = NULL;
    const char *name = NULL;
    char key[MESHSYNC_RECOVERY_KEY_BYTES] = "";
    unsigned char version = 0;
    int compactable = 0, keyed = 0;
    const char *label = NULL;
    meshsync_space *space = NULL;
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!sbpzp", core.node, &node, &name, &version, &compactable, &label,
                          &keyed) ||
        core_check(node) != 0) {
        return NULL;
    }
    const meshsync_space_plan plan = {.size = sizeof plan,
                                      .version = version,
                                      .compactable = compactable ? 1 : 0,
                                      .label = label};
    PyThreadState *state = core_release_gil(node);
    const meshsync_status status =
        meshsync_space_create_with(node->handle, name, &plan, keyed ? key : NULL, &space, &error);
    core_acquire_gil(node, state);
    PyObject *text = status == MESHSYNC_OK ? PyUnicode_FromString(key) : core_raise(status, &error);
    explicit_bzero(key, sizeof key);
    return text;
}

/* access_upgrade(space, version, anyway): upgrades the space. If `anyway` is true, upgrades
 * even if a connected member does not support that version. */
static PyObject *access_upgrade(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    unsigned char version = 0;
    int anyway = 0;
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!bp", core.space, &space, &version, &anyway) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status = meshsync_space_upgrade_to(
        space->handle, version, anyway ? MESHSYNC_UPGRADE_ANYWAY : MESHSYNC_UPGRADE_IF_READY,
        &error);
    core_acquire_gil(space->node, state);
    return access_done(status, &error);
}

/* access_name(space, name): sets the name of this device. */
static PyObject *access_name(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    const char *name = NULL;
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!s", core.space, &space, &name) || core_check(space->node) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status = meshsync_access_set_name(space->handle, name, &error);
    core_acquire_gil(space->node, state);
    return access_done(status, &error);
}

/* access_grant(space, device, rights, level, label, flags) */
static PyObject *access_grant(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    const char *device = NULL;
    unsigned long long rights = 0, level = 0, flags = 0;
    const char *label = NULL;
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!sKKzK", core.space, &space, &device, &rights, &level, &label,
                          &flags) ||
        core_check(space->node) != 0 || access_id(device, id) != 0) {
        return NULL;
    }
    const meshsync_grant grant = {.size = sizeof grant,
                                  .device = id,
                                  .rights = rights,
                                  .level = level,
                                  .label = label,
                                  .flags = flags};
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status = meshsync_access_grant(space->handle, &grant, &error);
    core_acquire_gil(space->node, state);
    return access_done(status, &error);
}

/* access_revoke(space, device, what): revokes a device. `what` has meshsync_revoke flags. */
static PyObject *access_revoke(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    const char *device = NULL;
    int what = 0;
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!si", core.space, &space, &device, &what) ||
        core_check(space->node) != 0 || access_id(device, id) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status =
        meshsync_access_revoke(space->handle, id, (meshsync_revoke)what, &error);
    core_acquire_gil(space->node, state);
    return access_done(status, &error);
}

/* access_next_ticket(space, device, what, after): returns the id of the next ticket that the
 * revocation would withdraw, or None. */
static PyObject *access_next_ticket(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    const char *device = NULL, *after = NULL;
    int what = 0;
    uint8_t id[MESHSYNC_NODE_ID_BYTES], ticket[MESHSYNC_NODE_ID_BYTES];
    char text[2 * MESHSYNC_NODE_ID_BYTES + 1];
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!sis", core.space, &space, &device, &what, &after) ||
        core_check(space->node) != 0 || access_id(device, id) != 0 ||
        access_id(after, ticket) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status =
        meshsync_access_next_ticket(space->handle, id, (meshsync_revoke)what, ticket, &error);
    core_acquire_gil(space->node, state);
    if (status != MESHSYNC_OK) {
        return access_done(status == MESHSYNC_E_END ? MESHSYNC_OK : status, &error);
    }
    meshsync_hex_format(ticket, sizeof ticket, text);
    return PyUnicode_FromString(text);
}

/* access_replace(space, old_device, new_device, label, flags) */
static PyObject *access_replace(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    const char *old_device = NULL, *new_device = NULL, *label = NULL;
    unsigned long long flags = 0;
    uint8_t old_id[MESHSYNC_NODE_ID_BYTES], new_id[MESHSYNC_NODE_ID_BYTES];
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!sszK", core.space, &space, &old_device, &new_device, &label,
                          &flags) ||
        core_check(space->node) != 0 || access_id(old_device, old_id) != 0 ||
        access_id(new_device, new_id) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status =
        meshsync_access_replace_flags(space->handle, old_id, new_id, label, flags, &error);
    core_acquire_gil(space->node, state);
    return access_done(status, &error);
}

/* access_recover(space, key, instead, label, flags): `instead` is the device to revoke, or None. */
static PyObject *access_recover(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    const char *key = NULL, *instead = NULL, *label = NULL;
    unsigned long long flags = 0;
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!szzK", core.space, &space, &key, &instead, &label, &flags) ||
        core_check(space->node) != 0 || (instead != NULL && access_id(instead, id) != 0)) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status = meshsync_access_recover_flags(
        space->handle, key, instead != NULL ? id : NULL, label, flags, &error);
    core_acquire_gil(space->node, state);
    return access_done(status, &error);
}

/* previous_id(space, device, index): returns an earlier id, or None past the first one. */
static PyObject *access_previous_id(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    const char *text = NULL;
    unsigned index = 0;
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!sI", core.space, &space, &text, &index) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    meshsync_status status = meshsync_hex_parse(text, id, sizeof id, &error);
    if (status == MESHSYNC_OK) {
        status = meshsync_access_previous_at(space->handle, id, index, id, &error);
    }
    return status == MESHSYNC_OK
               ? core_hex(id, sizeof id)
               : access_done(status == MESHSYNC_E_END ? MESHSYNC_OK : status, &error);
}

/* next_key(space, device, after): returns another valid id of the device, or None. */
static PyObject *access_next_key(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    const char *device = NULL, *after = NULL;
    uint8_t id[MESHSYNC_NODE_ID_BYTES], other[MESHSYNC_NODE_ID_BYTES] = {0};
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!sz", core.space, &space, &device, &after) ||
        core_check(space->node) != 0 || access_id(device, id) != 0 ||
        (after != NULL && access_id(after, other) != 0)) {
        return NULL;
    }
    const meshsync_status status = meshsync_access_next_key(space->handle, id, other, &error);
    return status == MESHSYNC_OK
               ? core_hex(other, sizeof other)
               : access_done(status == MESHSYNC_E_END ? MESHSYNC_OK : status, &error);
}

/* rotation_step(space, index): returns (old id, action), or None past the last step. */
static PyObject *access_rotation_step(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    unsigned index = 0;
    meshsync_rotation_step step = {.size = sizeof step};
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!I", core.space, &space, &index) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    const meshsync_status status = meshsync_rotation_step_at(space->handle, index, &step, &error);
    return status == MESHSYNC_OK
               ? Py_BuildValue("Ni", core_hex(step.old_device, sizeof step.old_device),
                               (int)step.action)
               : access_done(status == MESHSYNC_E_END ? MESHSYNC_OK : status, &error);
}

/* access_invite(space, expires_ms, uses, rights, own): returns a new ticket as a str. */
static PyObject *access_invite(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    unsigned long long expires_ms = 0, uses = 0, rights = 0;
    int own = 0;
    char text[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!KKKp", core.space, &space, &expires_ms, &uses, &rights, &own) ||
        core_check(space->node) != 0) {
        return NULL;
    }
    const meshsync_invite request = {.size = sizeof request,
                                     .expires_ms = expires_ms,
                                     .uses = uses,
                                     .rights = rights,
                                     .own = own ? 1 : 0};
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status = meshsync_invite_create(space->handle, &request, text, &error);
    core_acquire_gil(space->node, state);
    return status == MESHSYNC_OK ? PyUnicode_FromString(text) : core_raise(status, &error);
}

/* access_withdraw(space, invitation_id) */
static PyObject *access_withdraw(PyObject *module, PyObject *args)
{
    struct core_space *space = NULL;
    const char *text = NULL;
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    meshsync_error error = {.status = 0};
    unsigned long long flags = 0;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!sK", core.space, &space, &text, &flags) ||
        core_check(space->node) != 0 || access_id(text, id) != 0) {
        return NULL;
    }
    PyThreadState *state = core_release_gil(space->node);
    const meshsync_status status = meshsync_invite_withdraw_flags(space->handle, id, flags, &error);
    core_acquire_gil(space->node, state);
    return access_done(status, &error);
}

static PyMethodDef access_functions[] = {
    {"access", access_list, METH_VARARGS, NULL},
    {"access_explain", access_explain, METH_VARARGS, NULL},
    {"access_has_tokens", access_has_tokens, METH_VARARGS, NULL},
    {"access_contacts", access_contacts, METH_VARARGS, NULL},
    {"access_invited", access_invited, METH_VARARGS, NULL},
    {"access_decisions", access_decisions, METH_VARARGS, NULL},
    {"access_invitations", access_invitations, METH_VARARGS, NULL},
    {"access_create", access_create, METH_VARARGS, NULL},
    {"access_upgrade", access_upgrade, METH_VARARGS, NULL},
    {"access_name", access_name, METH_VARARGS, NULL},
    {"access_grant", access_grant, METH_VARARGS, NULL},
    {"access_revoke", access_revoke, METH_VARARGS, NULL},
    {"access_next_ticket", access_next_ticket, METH_VARARGS, NULL},
    {"access_replace", access_replace, METH_VARARGS, NULL},
    {"next_key", access_next_key, METH_VARARGS, NULL},
    {"previous_id", access_previous_id, METH_VARARGS, NULL},
    {"rotation_step", access_rotation_step, METH_VARARGS, NULL},
    {"access_recover", access_recover, METH_VARARGS, NULL},
    {"access_invite", access_invite, METH_VARARGS, NULL},
    {"access_withdraw", access_withdraw, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

int core_add_access(PyObject *module)
{
    return core_add_functions(module, access_functions);
}

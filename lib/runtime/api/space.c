/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions that create, join, leave, inspect and verify spaces. */
#include <string.h>

#include "api/check_arguments.h"
#include "api/rejoin.h"
#include "node/only_copy.h"
#include "replica/replica.h"
#include "system/thread.h"

/* Returns the application's handle for a space, or NULL if found is NULL. */
static meshsync_space *space_handle(const meshsync_space *found)
{
    return found == NULL ? NULL : (meshsync_space *)found->handle;
}

meshsync_status meshsync_space_create(meshsync_node *node, const char *name, meshsync_space **space,
                                      meshsync_error *error)
{
    meshsync_error inner;
    meshsync_status status = msy_check_given(space, "space", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *space = NULL;
    status = msy_check_node(node, &node, error);
    if (status == MESHSYNC_OK) {
        status = msy_check_name(name, "space name", error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_check_enter(node, error);
    }
    if (status == MESHSYNC_OK) {
        meshsync_space *made = NULL;
        status = msy_admin_create(node, name, NULL, NULL, &made, msy_check_inner(&inner));
        *space = space_handle(made);
        status = msy_check_forward(status, &inner, "creating the space", error);
        msy_progress_leave(&node->progress);
    }
    return status;
}

static meshsync_status space_ensure_local(meshsync_node *node, const char *name,
                                          meshsync_space **space, meshsync_error *error)
{
    meshsync_status status = msy_spaces_local_by_name(node, name, space, error);
    if (status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    status = msy_check_enter(node, error);
    if (status == MESHSYNC_OK) {
        status = msy_admin_local(node, name, space, error);
        msy_progress_leave(&node->progress);
    }
    return status;
}

static meshsync_status space_by_name(meshsync_node *node, bool local, const char *name,
                                     meshsync_space **space, meshsync_error *error)
{
    meshsync_status status = msy_check_given(space, "space", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *space = NULL;
    status = msy_check_node(node, &node, error);
    if (status == MESHSYNC_OK) {
        status = msy_check_name(name, "space name", error);
    }
    if (status == MESHSYNC_OK) {
        meshsync_space *found = NULL;
        status = local ? space_ensure_local(node, name, &found, error)
                       : msy_spaces_by_name(node, name, &found, error);
        *space = space_handle(found);
    }
    return status;
}

meshsync_status meshsync_space_find(meshsync_node *node, const char *name, meshsync_space **space,
                                    meshsync_error *error)
{
    return space_by_name(node, false, name, space, error);
}

meshsync_status meshsync_local_ensure(meshsync_node *node, const char *name, meshsync_space **space,
                                      meshsync_error *error)
{
    return space_by_name(node, true, name, space, error);
}

static meshsync_status space_by_index(meshsync_node *node, bool local, uint32_t index,
                                      meshsync_space **space)
{
    meshsync_status status = msy_check_given(space, "space", NULL);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *space = NULL;
    status = msy_check_node(node, &node, NULL);
    if (status == MESHSYNC_OK) {
        meshsync_space *found = NULL;
        status = local ? msy_spaces_local_at(node, index, &found, NULL)
                       : msy_spaces_at(node, index, &found, NULL);
        *space = space_handle(found);
    }
    return status;
}

meshsync_status meshsync_space_at(meshsync_node *node, uint32_t index, meshsync_space **space)
{
    return space_by_index(node, false, index, space);
}

meshsync_status meshsync_local_at(meshsync_node *node, uint32_t index, meshsync_space **space)
{
    return space_by_index(node, true, index, space);
}

const char *meshsync_space_name(const meshsync_space *space)
{
    meshsync_status status = MESHSYNC_OK;
    const meshsync_space *own = msy_handle_get(space, MSY_HANDLE_SPACE, &status, NULL);
    return own != NULL ? own->name : NULL; /* Names never change. */
}

const uint8_t *meshsync_space_id(const meshsync_space *space)
{
    meshsync_status status = MESHSYNC_OK;
    const meshsync_space *own = msy_handle_get(space, MSY_HANDLE_SPACE, &status, NULL);
    return own != NULL ? own->id : NULL;
}

meshsync_node *meshsync_space_node(const meshsync_space *space)
{
    meshsync_status status = MESHSYNC_OK;
    const meshsync_space *own = msy_handle_get(space, MSY_HANDLE_SPACE, &status, NULL);
    return own != NULL ? own->node->handle : NULL;
}

meshsync_status meshsync_space_get_info(meshsync_space *space, meshsync_space_info *info,
                                        meshsync_error *error)
{
    meshsync_error inner;
    meshsync_space_info full;
    meshsync_status status = msy_check_space(space, &space, error);
    if (status == MESHSYNC_OK) {
        status = msy_check_given(info, "info", error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    memset(&full, 0, sizeof full);
    status = msy_admin_info(space, &full, msy_check_inner(&inner));
    status = msy_check_forward(status, &inner, "reading the space", error);
    return status == MESHSYNC_OK ? msy_check_write_sized(info, &full, sizeof full, "info", error)
                                 : status;
}

meshsync_status meshsync_space_invite(meshsync_space *space, uint64_t expires_ms, char *text,
                                      meshsync_error *error)
{
    const struct msy_invite_spec spec = {.expires_ms = expires_ms, .actions = MSY_ACTIONS_ALL};
    meshsync_error inner;
    meshsync_status status = msy_check_space(space, &space, error);
    if (status == MESHSYNC_OK) {
        status = msy_check_given(text, "text", error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_check_enter(space->node, error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_invites_create(space, &spec, text, msy_check_inner(&inner));
        status = msy_check_forward(status, &inner, "inviting", error);
        msy_progress_leave(&space->node->progress);
    }
    return status;
}

meshsync_status meshsync_ticket_address_at(const char *ticket, uint32_t index, char *address,
                                           meshsync_error *error)
{
    struct msy_ticket read;
    meshsync_status status = msy_check_given(ticket, "ticket", error);
    status = status == MESHSYNC_OK ? msy_check_given(address, "address", error) : status;
    if (status == MESHSYNC_OK) {
        status = msy_ticket_decode(ticket, strlen(ticket), &read, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (index < read.addresses_count + (read.has_mailbox ? 1 : 0)) {
        const char *at = index < read.addresses_count ? read.addresses[index] : read.relay_address;
        memcpy(address, at, strlen(at) + 1);
    } else {
        status = msy_fail(error, MESHSYNC_E_END, "the ticket has no %saddress",
                          index > 0 ? "further " : "");
    }
    msy_ticket_wipe(&read);
    return status;
}

meshsync_status meshsync_space_join(meshsync_node *node, const char *ticket, const char *name,
                                    meshsync_space **space, meshsync_error *error)
{
    meshsync_error inner;
    meshsync_status status = msy_check_given(space, "space", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *space = NULL;
    status = msy_check_node(node, &node, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_check_given(ticket, "ticket", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (strnlen(ticket, MESHSYNC_TICKET_TEXT_BYTES_MAX) == MESHSYNC_TICKET_TEXT_BYTES_MAX) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the ticket exceeds %d bytes",
                        MESHSYNC_TICKET_TEXT_BYTES_MAX - 1);
    }
    if (name != NULL) {
        status = msy_check_name(name, "space name", error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_check_enter(node, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    meshsync_space *made = NULL;
    struct msy_thread_guard guard;
    msy_thread_guard_files(&guard);
    status = msy_join_within_role(node, ticket, name == NULL ? "" : name, &made,
                                  msy_check_inner(&inner));
    msy_thread_unguard(&guard);
    *space = space_handle(made);
    status = msy_check_forward(status, &inner, "joining", error);
    msy_progress_leave(&node->progress);
    return status;
}

meshsync_status meshsync_space_leave(meshsync_space *space, meshsync_leave what,
                                     meshsync_error *error)
{
    meshsync_error inner;
    meshsync_status status = msy_check_space(space, &space, error);
    if (status == MESHSYNC_OK && (unsigned)what > MESHSYNC_LEAVE_DETACH) {
        status = msy_fail(error, MESHSYNC_E_INVALID,
                          "what: %d is not KEEP, ERASE, DISCARD or DETACH", (int)what);
    }
    if (status == MESHSYNC_OK) {
        status = msy_check_enter(space->node, error);
    }
    if (status == MESHSYNC_OK) {
        meshsync_node *node = space->node;
        meshsync_error *why = msy_check_inner(&inner);
        const bool erases = what == MESHSYNC_LEAVE_ERASE || what == MESHSYNC_LEAVE_DISCARD;
        if (what == MESHSYNC_LEAVE_KEEP || what == MESHSYNC_LEAVE_ERASE) {
            status = msy_only_copy_deliver(space, !erases, why);
        }
        status = status == MESHSYNC_OK ? msy_admin_leave(space, erases, why) : status;
        status = msy_check_forward(status, &inner, "leaving", error);
        msy_progress_leave(&node->progress);
    }
    return status;
}

/* ---- Digest and verification ---- */

meshsync_status meshsync_space_digest(meshsync_space *space, meshsync_digest *digest,
                                      meshsync_error *error)
{
    meshsync_digest full;
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_check_space(space, &space, error);
    if (status == MESHSYNC_OK) {
        status = msy_check_given(digest, "digest", error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_node_begin_read(space->node, &txn, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    memset(&full, 0, sizeof full);
    full.size = sizeof full;
    status = msy_space_digest(txn, msy_space_in(txn, space->number), &full);
    msy_node_end_read(txn);
    return status == MESHSYNC_OK
               ? msy_check_write_sized(digest, &full, sizeof full, "digest", error)
               : msy_fail(error, status, "digest of \"%s\": %s", space->name,
                          meshsync_strerror(status));
}

meshsync_status meshsync_space_verify(meshsync_space *space, meshsync_verify_report *report,
                                      meshsync_error *error)
{
    return meshsync_space_verify_watched(space, NULL, NULL, report, error);
}

meshsync_status meshsync_space_verify_watched(meshsync_space *space, meshsync_progress_fn progress,
                                              void *user, meshsync_verify_report *report,
                                              meshsync_error *error)
{
    struct msy_verify_watch watch = {.callback = progress, .user = user};
    meshsync_error inner;
    meshsync_verify_report full;
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_check_space(space, &space, error);
    if (status == MESHSYNC_OK) {
        status = msy_check_given(report, "report", error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_node_begin_read(space->node, &txn, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    memset(&full, 0, sizeof full);
    full.size = sizeof full;
    status = msy_verify_watched(&space->node->alloc, txn, msy_space_in(txn, space->number), &watch,
                                &full, msy_check_inner(&inner));
    status = msy_check_forward(status, &inner, "verifying", error);
    msy_node_end_read(txn);
    meshsync_status copied = msy_check_write_sized(report, &full, sizeof full, "report", error);
    return status == MESHSYNC_OK ? copied : status;
}

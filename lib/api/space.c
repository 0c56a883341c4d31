/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions that create, join, leave, inspect and verify spaces, and that create and list
 * collections. */
#include <string.h>

#include "api/check.h"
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

meshsync_status meshsync_space_find(meshsync_node *node, const char *name, meshsync_space **space,
                                    meshsync_error *error)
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
        status = msy_spaces_by_name(node, name, &found, error);
        *space = space_handle(found);
    }
    return status;
}

meshsync_status meshsync_space_at(meshsync_node *node, uint32_t index, meshsync_space **space)
{
    meshsync_status status = msy_check_given(space, "space", NULL);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *space = NULL;
    status = msy_check_node(node, &node, NULL);
    if (status == MESHSYNC_OK) {
        meshsync_space *found = NULL;
        status = msy_spaces_at(node, index, &found, NULL);
        *space = space_handle(found);
    }
    return status;
}

const char *meshsync_space_name(const meshsync_space *space)
{
    meshsync_status status = MESHSYNC_OK;
    const meshsync_space *own = msy_handle_get(space, MSY_HANDLE_SPACE, &status, NULL);
    return own != NULL ? own->name : NULL; /* Names never change. */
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
        if (expires_ms != 0 && expires_ms < msy_node_unix_ms(space->node)) {
            msy_check_warn(space->node, MSY_WARN_EXPIRED_TICKET);
        }
        status = msy_invites_create(space, &spec, text, msy_check_inner(&inner));
        status = msy_check_forward(status, &inner, "inviting", error);
        msy_progress_leave(&space->node->progress);
    }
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
    status = msy_admin_join(node, ticket, name == NULL ? "" : name, &made, msy_check_inner(&inner));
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
    if (status == MESHSYNC_OK && what != MESHSYNC_LEAVE_KEEP && what != MESHSYNC_LEAVE_ERASE) {
        status =
            msy_fail(error, MESHSYNC_E_INVALID, "what: %d is neither KEEP nor ERASE", (int)what);
    }
    if (status == MESHSYNC_OK) {
        status = msy_check_enter(space->node, error);
    }
    if (status == MESHSYNC_OK) {
        meshsync_node *node = space->node;
        status = msy_admin_leave(space, what == MESHSYNC_LEAVE_ERASE, msy_check_inner(&inner));
        status = msy_check_forward(status, &inner, "leaving", error);
        msy_progress_leave(&node->progress);
    }
    return status;
}

/* ---- Collections ---- */

static meshsync_status collection_check(const struct msy_collection_spec *spec,
                                        meshsync_error *error)
{
    int type = spec->type;
    int view = spec->view;
    meshsync_status status = msy_check_name(spec->name, "collection name", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (type < MESHSYNC_REGISTER || type > MESHSYNC_MAP) {
        return msy_fail(error, MESHSYNC_E_INVALID, "type: %d is outside the range %d to %d", type,
                        (int)MESHSYNC_REGISTER, (int)MESHSYNC_MAP);
    }
    if (view < MESHSYNC_VIEW_LWW || view > MESHSYNC_VIEW_CUSTOM) {
        return msy_fail(error, MESHSYNC_E_INVALID, "view: %d is outside the range %d to %d", view,
                        (int)MESHSYNC_VIEW_LWW, (int)MESHSYNC_VIEW_CUSTOM);
    }
    if (view != MESHSYNC_VIEW_LWW && type != MESHSYNC_REGISTER && type != MESHSYNC_MAP) {
        return msy_fail(error, MESHSYNC_E_INVALID, "a view needs a register or a map, not a %s",
                        msy_schema_type_name(type));
    }
    if (view == MESHSYNC_VIEW_CUSTOM) {
        return msy_check_name(spec->merge_name, "merge function name", error);
    }
    if (spec->merge_name[0] != '\0') {
        return msy_fail(error, MESHSYNC_E_INVALID, "a merge function needs the custom view");
    }
    return MESHSYNC_OK;
}

/* Validates spec, then creates or updates the collection. */
static meshsync_status collection_make(meshsync_space *space,
                                       const struct msy_collection_spec *spec,
                                       meshsync_error *error)
{
    meshsync_error inner;
    meshsync_status status = msy_check_space(space, &space, error);
    if (status == MESHSYNC_OK) {
        status = collection_check(spec, error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_check_enter(space->node, error);
    }
    if (status == MESHSYNC_OK) {
        if (spec->merge_version != 0 && spec->view != MESHSYNC_VIEW_CUSTOM) {
            msy_check_warn(space->node, MSY_WARN_MERGE_VERSION);
        }
        status = msy_admin_collection(space, spec, msy_check_inner(&inner));
        status = msy_check_forward(status, &inner, "creating the collection", error);
        msy_progress_leave(&space->node->progress);
    }
    return status;
}

static struct msy_collection_spec collection_spec(const char *collection,
                                                  meshsync_collection_type type, meshsync_view view,
                                                  const char *merge_name, uint32_t merge_version)
{
    return (struct msy_collection_spec){.name = collection,
                                        .merge_name = merge_name == NULL ? "" : merge_name,
                                        .type = (int32_t)type,
                                        .view = (int32_t)view,
                                        .merge_version = merge_version,
                                        .priority = -1};
}

meshsync_status meshsync_collection_create(meshsync_space *space, const char *collection,
                                           meshsync_collection_type type, meshsync_view view,
                                           const char *merge_name, uint32_t merge_version,
                                           meshsync_error *error)
{
    struct msy_collection_spec spec =
        collection_spec(collection, type, view, merge_name, merge_version);
    return collection_make(space, &spec, error);
}

meshsync_status meshsync_collection_ensure(meshsync_space *space, const char *collection,
                                           meshsync_collection_type type, meshsync_view view,
                                           const char *merge_name, uint32_t merge_version,
                                           meshsync_error *error)
{
    struct msy_collection_spec spec =
        collection_spec(collection, type, view, merge_name, merge_version);
    spec.keep = true;
    return collection_make(space, &spec, error);
}

meshsync_status meshsync_collection_set_priority(meshsync_space *space, const char *collection,
                                                 meshsync_priority priority, meshsync_error *error)
{
    meshsync_error inner;
    meshsync_status status = msy_check_space(space, &space, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_check_name(collection, "collection name", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if ((unsigned)priority > MESHSYNC_PRIORITY_BULK) {
        return msy_fail(error, MESHSYNC_E_INVALID, "priority: %d is outside the range %d to %d",
                        (int)priority, (int)MESHSYNC_PRIORITY_NORMAL, (int)MESHSYNC_PRIORITY_BULK);
    }
    status = msy_check_enter(space->node, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_admin_priority(space, collection, (int32_t)priority, msy_check_inner(&inner));
    status = msy_check_forward(status, &inner, "changing the priority", error);
    msy_progress_leave(&space->node->progress);
    return status;
}

/* The space's collection cursor is valid for one generation, a number that changes whenever schemas
 * change. The caller reads *generation before it reads the store. This function replaces the number
 * on a read-only node. */
static meshsync_status collection_generation(const meshsync_space *space, struct msy_store_txn *txn,
                                             uint64_t *generation)
{
    /* A read-only node is not signalled on changes, but every new schema raises the last LSN. */
    return space->node->read_only ? msy_history_last_lsn(txn, generation) : MESHSYNC_OK;
}

/* Finds a schema by its index in name order. Calls with ascending indexes resume from the cached
 * cursor. */
static meshsync_status collection_find(meshsync_space *space, struct msy_store_txn *txn,
                                       uint32_t index, uint64_t generation,
                                       struct msy_schema *schema)
{
    pthread_mutex_t *lock = &space->node->spaces.lock;
    struct msy_space_cursor at = {.next = 0};
    meshsync_status status = collection_generation(space, txn, &generation);
    (void)pthread_mutex_lock(lock);
    if (space->cursor.generation == generation && space->cursor.next <= index) {
        at = space->cursor;
    }
    (void)pthread_mutex_unlock(lock);
    while (at.next <= index && status == MESHSYNC_OK) {
        status = msy_schema_next(txn, space->number, msy_key_name(at.name), schema);
        if (status == MESHSYNC_OK) {
            memcpy(at.name, schema->name, sizeof at.name);
            at.next += 1;
        }
    }
    at.generation = generation;
    (void)pthread_mutex_lock(lock);
    space->cursor = at;
    (void)pthread_mutex_unlock(lock);
    return status;
}

meshsync_status meshsync_collection_at(meshsync_space *space, uint32_t index,
                                       meshsync_collection_info *info, meshsync_error *error)
{
    meshsync_collection_info full;
    struct msy_schema schema;
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_check_space(space, &space, error);
    if (status == MESHSYNC_OK) {
        status = msy_check_given(info, "info", error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    uint64_t generation = atomic_load(&space->node->schema_generation);
    status = msy_node_begin_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = collection_find(space, txn, index, generation, &schema);
    if (status == MESHSYNC_OK) {
        status = msy_collection_describe(txn, space->number, &schema, &full);
    }
    msy_node_end_read(txn);
    if (status == MESHSYNC_OK) {
        return msy_check_write_sized(info, &full, sizeof full, "info", error);
    }
    return status == MESHSYNC_E_END ? msy_fail(error, status, "there are no more collections")
                                    : msy_fail(error, status, "collection %u: %s", (unsigned)index,
                                               meshsync_strerror(status));
}

meshsync_status meshsync_collection_find(meshsync_space *space, const char *collection,
                                         meshsync_collection_info *info, meshsync_error *error)
{
    meshsync_collection_info full;
    struct msy_schema schema;
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_check_space(space, &space, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_check_name(collection, "collection name", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_check_given(info, "info", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_node_begin_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_schema_find(txn, space->number, msy_key_name(collection), &schema);
    if (status == MESHSYNC_OK) {
        status = msy_collection_describe(txn, space->number, &schema, &full);
    }
    msy_node_end_read(txn);
    if (status == MESHSYNC_OK) {
        return msy_check_write_sized(info, &full, sizeof full, "info", error);
    }
    return status == MESHSYNC_E_NOT_FOUND
               ? msy_fail(error, status, "there is no collection \"%s\"", collection)
               : msy_fail(error, status, "the schema of \"%s\" cannot be read", collection);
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
    status = msy_space_digest(txn, space->number, &full);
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
    status = msy_verify_watched(&space->node->alloc, txn, space->number, &watch, &full,
                                msy_check_inner(&inner));
    status = msy_check_forward(status, &inner, "verifying", error);
    msy_node_end_read(txn);
    meshsync_status copied = msy_check_write_sized(report, &full, sizeof full, "report", error);
    return status == MESHSYNC_OK ? copied : status;
}

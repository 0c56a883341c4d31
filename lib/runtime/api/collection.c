/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions that create, find and list collections, and that set their sync priority. */
#include <string.h>

#include "api/check_arguments.h"
#include "base/internal_collections.h"
#include "replica/replica.h"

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

/* Gets a number that changes whenever a schema changes. The number is used to check whether the
 * cached position in the list of collections is still valid. On a writable node, *generation
 * already holds the number. On a read-only node, this function computes it. */
static meshsync_status collection_generation(const meshsync_space *space, struct msy_store_txn *txn,
                                             uint64_t *generation)
{
    /* A read-only node is not notified of schema changes. It uses the last LSN instead, which
     * increases with every new schema. */
    return space->node->read_only ? msy_history_last_lsn(txn, generation) : MESHSYNC_OK;
}

/* Finds a collection's schema by its index in name order. If successive calls use ascending
 * indexes, each search continues from the position cached by the previous call. */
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
        status = msy_schema_next_live(txn, msy_space_in(txn, space->number), msy_key_name(at.name),
                                      schema);
        if (status == MESHSYNC_OK) {
            memcpy(at.name, schema->name, sizeof at.name);
            status = msy_schema_check_exists(txn, msy_space_in(txn, space->number), schema);
            at.next +=
                status == MESHSYNC_OK && !msy_collection_traits(msy_key_name(at.name))->hidden ? 1
                                                                                               : 0;
            status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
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
        status = msy_collection_describe(txn, msy_space_in(txn, space->number), &schema, &full);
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
    status =
        msy_schema_find(txn, msy_space_in(txn, space->number), msy_key_name(collection), &schema);
    if (status == MESHSYNC_OK) {
        status = msy_schema_check_exists(txn, msy_space_in(txn, space->number), &schema);
        /* A failure writes no other member, so that the caller's defaults remain. */
        if (status == MESHSYNC_E_NOT_FOUND &&
            info->size >= offsetof(meshsync_collection_info, drops) + sizeof info->drops) {
            status = msy_schema_drops(txn, msy_space_in(txn, space->number), &schema, &info->drops);
            status = status == MESHSYNC_OK ? MESHSYNC_E_NOT_FOUND : status;
        }
    }
    if (status == MESHSYNC_OK) {
        status = msy_collection_describe(txn, msy_space_in(txn, space->number), &schema, &full);
    }
    msy_node_end_read(txn);
    if (status == MESHSYNC_OK) {
        return msy_check_write_sized(info, &full, sizeof full, "info", error);
    }
    return status == MESHSYNC_E_NOT_FOUND
               ? msy_fail_because(error, status, MESHSYNC_REASON_NO_TABLE,
                                  "there is no collection \"%s\"", collection)
               : msy_fail(error, status, "the schema of \"%s\" cannot be read", collection);
}

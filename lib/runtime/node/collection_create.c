/* SPDX-License-Identifier: Apache-2.0 */
/* Compares a requested collection with the existing one, and commits a new schema record if they
 * differ. */
#include "node/collection_create.h"

#include <stdio.h>

#include "node/control_write.h"
#include "state/state.h"

/* Each failed attempt means that another thread has changed the same schema. */
enum { CONTROL_TRIES_MAX = 64 };

/* What a request changes in the stored schema. */
struct admin_plan {
    struct msy_buf array; /* The new schema record, or empty if nothing changes. */
    uint64_t last_lsn;    /* Identifies the stored records that the plan is based on. */
    bool confirms;        /* True if the record only confirms a provisional collection. */
    bool went_back;       /* msy_schema_went_back() of the new record. */
};

/* Returns the schema of a new collection. `dropped` is the collection that had the name, or
 * NULL. */
static struct msy_schema admin_new(const struct msy_collection_spec *spec,
                                   const struct msy_schema *dropped)
{
    struct msy_schema next = {.type = spec->type,
                              .view = spec->view,
                              .merge_version = spec->merge_version,
                              .priority = spec->priority < 0 ? 0 : spec->priority};
    struct msy_cursor fields;
    uint32_t count = 0;
    (void)snprintf(next.merge_name, sizeof next.merge_name, "%s", spec->merge_name);
    msy_cursor_init(&fields, spec->fields);
    if (spec->fields.len > 0 && msy_mp_array(&fields, &count)) {
        next.fields = msy_bytes(fields.at, msy_cursor_left(&fields));
        next.fields_count = count / 2;
    }
    if (dropped != NULL) {
        next.flags = MSY_SCHEMA_AFTER_DROP | (dropped->flags & MSY_SCHEMA_INHERITED);
    }
    /* After a drop, the first write decides whether the old columns return with the old rows. */
    if (spec->keep || dropped != NULL) {
        next.born =
            spec->type == MESHSYNC_REGISTER ? MSY_BORN_PROVISIONAL_REGISTER : MSY_BORN_PROVISIONAL;
        next.flags |= spec->keep ? MSY_SCHEMA_IMPLICIT : 0;
    }
    return next;
}

static meshsync_status admin_check_type(const struct msy_schema *schema,
                                        const struct msy_collection_spec *spec,
                                        meshsync_error *error)
{
    if (schema->type != spec->type && (schema->others >> spec->type & 1) != 0) {
        return msy_fail(error, MESHSYNC_E_TYPE,
                        "\"%s\" was created as a %s on some node, but first as a %s: its data can "
                        "be read; use another name for the %s",
                        spec->name, msy_schema_type_name(spec->type),
                        msy_schema_type_name(schema->type), msy_schema_type_name(spec->type));
    }
    if (schema->type != spec->type) {
        return msy_fail(error, MESHSYNC_E_TYPE, "\"%s\" exists and is a %s, not a %s", spec->name,
                        msy_schema_type_name(schema->type), msy_schema_type_name(spec->type));
    }
    return MESHSYNC_OK;
}

/* Plans the change of an existing collection, which keeps the settings that `spec` leaves out. */
static meshsync_status admin_change(meshsync_space *space, struct msy_store_txn *txn,
                                    const struct msy_schema *schema,
                                    const struct msy_collection_spec *spec, struct admin_plan *plan)
{
    struct msy_schema next = admin_new(spec, NULL);
    const bool same_merge = strcmp(schema->merge_name, next.merge_name) == 0;
    next.priority = spec->priority < 0 ? schema->priority : next.priority;
    next.flags = schema->flags & (MSY_SCHEMA_INHERITED | MSY_SCHEMA_AFTER_DROP);
    next.born = schema->born;
    next.views = schema->views;
    if (next.fields_count == 0) {
        next.fields = schema->fields;
        next.fields_count = schema->fields_count;
    }
    const bool same = msy_bytes_equal(next.fields, schema->fields) && schema->view == next.view &&
                      schema->merge_version == next.merge_version &&
                      schema->priority == next.priority && same_merge;
    const bool confirms =
        msy_schema_is_provisional(schema) && (next.flags & MSY_SCHEMA_AFTER_DROP) == 0;
    if (same && !confirms) {
        return MESHSYNC_OK;
    }
    if (schema->view != next.view || (same_merge && schema->merge_version > next.merge_version)) {
        next.views |= schema->view < 32 ? 1u << schema->view : 0;
    }
    if (confirms) {
        next.born = msy_node_unix_ms(space->node) << 16;
    }
    plan->confirms = same;
    plan->went_back = msy_schema_went_back(&next);
    const meshsync_status status =
        next.born == 0 ? msy_control_timestamp(txn, schema->lsn, &next.born) : MESHSYNC_OK;
    return status == MESHSYNC_OK ? msy_schema_write(&next, &plan->array) : status;
}

/* Compares `spec` with the existing collection, if any. Returns E_TYPE if the types differ. */
static meshsync_status admin_plan(meshsync_space *space, struct msy_store_txn *txn,
                                  const struct msy_collection_spec *spec, struct admin_plan *plan,
                                  meshsync_error *error)
{
    struct msy_schema schema = {.last_lsn = 0};
    meshsync_status status =
        msy_schema_find(txn, msy_space_in(txn, space->number), msy_key_name(spec->name), &schema);
    const bool recorded = status == MESHSYNC_OK;
    plan->last_lsn = schema.last_lsn;
    if (recorded) {
        status = msy_schema_check_exists(txn, msy_space_in(txn, space->number), &schema);
    }
    if (status == MESHSYNC_E_NOT_FOUND) {
        const struct msy_schema next = admin_new(spec, recorded ? &schema : NULL);
        status = msy_schema_write(&next, &plan->array);
    } else if (status == MESHSYNC_OK) {
        status = admin_check_type(&schema, spec, error);
        if (status != MESHSYNC_OK || spec->keep) {
            return status;
        }
        status = admin_change(space, txn, &schema, spec, plan);
    }
    return status == MESHSYNC_OK
               ? status
               : msy_fail(error, status, "the schema of \"%s\" cannot be read", spec->name);
}

/* Returns E_CONFLICT if another writer changed the schema in the meantime. */
static meshsync_status admin_try(meshsync_space *space, const struct msy_collection_spec *spec,
                                 struct admin_plan *plan, meshsync_error *error)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    uint8_t context[MSY_UNCHANGED_BYTES] = {0};
    struct msy_store_txn *txn = NULL;
    msy_buf_reset(&plan->array);
    plan->confirms = false;
    plan->went_back = false;
    meshsync_status status = msy_node_begin_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = admin_plan(space, txn, spec, plan, error);
    msy_node_end_read(txn);
    if (status != MESHSYNC_OK || plan->array.len == 0) {
        return status;
    }
    msy_put_be64(context, plan->last_lsn);
    const struct msy_intent record = {.type = MSY_INTENT_PUT,
                                      .condition = MSY_IF_UNCHANGED,
                                      .path = msy_schema_path(path, msy_key_name(spec->name)),
                                      .payload = msy_buf_bytes(&plan->array),
                                      .context = msy_bytes(context, sizeof context)};
    status = msy_admin_write(space, &record, NULL, error);
    /* A device that may only read can still declare a collection that exists. */
    return status == MESHSYNC_E_REFUSED && plan->confirms ? MESHSYNC_OK : status;
}

meshsync_status msy_admin_collection(meshsync_space *space, const struct msy_collection_spec *spec,
                                     meshsync_error *error)
{
    struct admin_plan plan = {.last_lsn = 0};
    meshsync_status status = MESHSYNC_E_CONFLICT;
    msy_buf_init(&plan.array, &space->node->alloc, MESHSYNC_VALUE_BYTES_MAX);
    for (uint32_t i = 0; i < CONTROL_TRIES_MAX && status == MESHSYNC_E_CONFLICT; i++) {
        status = admin_try(space, spec, &plan, error);
    }
    msy_buf_fini(&plan.array);
    if (status == MESHSYNC_E_CONFLICT) {
        return msy_fail(error, status, "other threads keep changing \"%s\": try again", spec->name);
    }
    if (status == MESHSYNC_OK && plan.went_back) {
        char message[160];
        (void)snprintf(message, sizeof message,
                       "the view of \"%s\" was changed back: an older program may have started",
                       spec->name);
        msy_node_report_clash(space->node, space->number, message);
    }
    return status;
}

meshsync_status msy_admin_priority(meshsync_space *space, const char *name, int32_t priority,
                                   meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    struct msy_schema schema;
    meshsync_status status = msy_node_begin_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_schema_find(txn, msy_space_in(txn, space->number), msy_key_name(name), &schema);
    msy_node_end_read(txn);
    if (status != MESHSYNC_OK) {
        return msy_node_collection_failed(status, name, error);
    }
    const struct msy_collection_spec spec = {.name = name,
                                             .merge_name = schema.merge_name,
                                             .type = schema.type,
                                             .view = schema.view,
                                             .merge_version = schema.merge_version,
                                             .priority = priority};
    return msy_admin_collection(space, &spec, error);
}

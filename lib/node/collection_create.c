/* SPDX-License-Identifier: Apache-2.0 */
/* Compares a requested collection with the existing one, and commits a new schema record if they
 * differ. */
#include "node/collection_create.h"

#include <stdio.h>

#include "node/control_write.h"
#include "state/state.h"

enum { CONTROL_TRIES_MAX = 8 };
/* Maximum encoded size of a collection's columns: a name and a type for each column, plus the
 * msgpack headers. */
enum {
    CONTROL_FIELDS_BYTES_MAX =
        5 + MESHSYNC_FIELDS_MAX * (4 + MESHSYNC_NAME_BYTES_MAX + MESHSYNC_FIELD_TYPE_BYTES_MAX)
};

/* Encodes a schema record: [1, type, view, merge name, merge version, priority, born, views,
 * fields]. */
static meshsync_status admin_schema_array(const struct msy_collection_spec *spec,
                                          struct msy_buf *array)
{
    uint64_t priority = spec->priority < 0 ? MESHSYNC_PRIORITY_NORMAL : (uint64_t)spec->priority;
    size_t start = msy_buf_begin(array);
    (void)msy_mp_put_array(array, spec->born == 0 ? 6 : (spec->fields.len == 0 ? 8 : 9));
    (void)msy_mp_put_uint(array, 1);
    (void)msy_mp_put_uint(array, (uint64_t)spec->type);
    (void)msy_mp_put_uint(array, (uint64_t)spec->view);
    (void)msy_mp_put_str(array, msy_key_name(spec->merge_name));
    (void)msy_mp_put_uint(array, spec->merge_version);
    (void)msy_mp_put_uint(array, priority);
    if (spec->born != 0) {
        (void)msy_mp_put_uint(array, spec->born);
        (void)msy_mp_put_uint(array, spec->views);
        (void)msy_buf_append(array, spec->fields.data, spec->fields.len);
    }
    return msy_buf_end(array, start);
}

/* Copies two properties of an existing collection into `spec`: its creation timestamp, and the set
 * of views that it has used in the past. */
static void admin_inherit(const struct msy_schema *schema, uint64_t born,
                          struct msy_collection_spec *spec)
{
    bool older = schema->view == spec->view && schema->merge_version > spec->merge_version &&
                 strcmp(schema->merge_name, spec->merge_name) == 0;
    spec->born = born;
    spec->views = schema->views;
    if (schema->view != spec->view || older) {
        spec->views |= schema->view < 32 ? 1u << schema->view : 0;
    }
}

/* Copies the columns of an existing collection into `old`. If `spec` lists no columns, sets
 * spec->fields to the existing columns. Sets *same to true if the columns do not change. */
static meshsync_status admin_fields(const struct msy_schema *schema, struct msy_buf *old,
                                    struct msy_collection_spec *spec, bool *same)
{
    size_t start = msy_buf_begin(old);
    if (schema->fields_count > 0) {
        (void)msy_mp_put_array(old, 2 * schema->fields_count);
        (void)msy_buf_append(old, schema->fields.data, schema->fields.len);
    }
    meshsync_status status = msy_buf_end(old, start);
    if (status == MESHSYNC_OK && spec->fields.len == 0) {
        spec->fields = msy_buf_bytes(old);
    }
    *same = status == MESHSYNC_OK && msy_bytes_equal(spec->fields, msy_buf_bytes(old));
    return status;
}

/* Compares `spec` with the existing collection, if there is one, and sets *same to true if nothing
 * needs to change. Completes `spec` with properties of the existing collection, after which
 * spec->fields may point into `old`. Returns E_TYPE if the types differ. */
static meshsync_status admin_compare(meshsync_space *space, struct msy_collection_spec *spec,
                                     struct msy_buf *old, bool *same, meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    struct msy_schema schema;
    bool same_fields = false;
    *same = false;
    meshsync_status status = msy_node_begin_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_schema_find(txn, space->number, msy_key_name(spec->name), &schema);
    uint64_t born = status == MESHSYNC_OK ? schema.born : 0;
    if (status == MESHSYNC_OK && born == 0) {
        status = msy_control_timestamp(txn, schema.lsn, &born);
    }
    if (status == MESHSYNC_OK) {
        status = admin_fields(&schema, old, spec, &same_fields);
    }
    msy_node_end_read(txn);
    if (status == MESHSYNC_E_NOT_FOUND) {
        return MESHSYNC_OK;
    }
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "the schema of \"%s\" cannot be read", spec->name);
    }
    if (schema.type != spec->type && (schema.others >> spec->type & 1) != 0) {
        return msy_fail(error, MESHSYNC_E_TYPE,
                        "\"%s\" was created as a %s on some node, but first as a %s: its data can "
                        "be read; use another name for the %s",
                        spec->name, msy_schema_type_name(spec->type),
                        msy_schema_type_name(schema.type), msy_schema_type_name(spec->type));
    }
    if (schema.type != spec->type) {
        return msy_fail(error, MESHSYNC_E_TYPE, "\"%s\" exists and is a %s, not a %s", spec->name,
                        msy_schema_type_name(schema.type), msy_schema_type_name(spec->type));
    }
    spec->priority = spec->priority < 0 ? schema.priority : spec->priority;
    admin_inherit(&schema, born, spec);
    *same =
        spec->keep ||
        (same_fields && schema.view == spec->view && schema.merge_version == spec->merge_version &&
         schema.priority == spec->priority && strcmp(schema.merge_name, spec->merge_name) == 0);
    return MESHSYNC_OK;
}

/* Writes the schema record. Sets *again if another writer created the collection in the
 * meantime. */
static meshsync_status admin_write_schema(meshsync_space *space,
                                          const struct msy_collection_spec *spec, bool *again,
                                          meshsync_error *error)
{
    const meshsync_bytes parts[] = {msy_key_name("schema"), msy_key_name(spec->name)};
    enum meshsync_condition_kind condition = spec->born == 0 ? MESHSYNC_IF_ABSENT : MESHSYNC_IF_ANY;
    struct msy_buf array;
    msy_buf_init(&array, &space->node->alloc, MSY_ADMIN_RECORD_BYTES + spec->fields.len);
    meshsync_status status = admin_schema_array(spec, &array);
    if (status == MESHSYNC_OK) {
        status = msy_admin_record(space, parts, 2, condition, msy_buf_bytes(&array), error);
    } else {
        (void)msy_fail(error, status, "schema: %s", meshsync_strerror(status));
    }
    msy_buf_fini(&array);
    *again = status == MESHSYNC_E_CONFLICT;
    return status;
}

meshsync_status msy_admin_collection(meshsync_space *space,
                                     const struct msy_collection_spec *requested,
                                     meshsync_error *error)
{
    struct msy_collection_spec spec = *requested;
    struct msy_buf old;
    bool same = false;
    bool again = true;
    meshsync_status status = MESHSYNC_OK;
    msy_buf_init(&old, &space->node->alloc, CONTROL_FIELDS_BYTES_MAX);
    for (uint32_t i = 0; i < CONTROL_TRIES_MAX && again; i++) {
        spec = *requested;
        msy_buf_reset(&old);
        status = admin_compare(space, &spec, &old, &same, error);
        again = false;
        if (status == MESHSYNC_OK && !same) {
            status = admin_write_schema(space, &spec, &again, error);
        }
    }
    msy_buf_fini(&old);
    if (status == MESHSYNC_OK && !same && spec.view < 32 && (spec.views >> spec.view & 1) != 0) {
        char message[160];
        (void)snprintf(message, sizeof message,
                       "the view of \"%s\" was changed back: an older program may have started",
                       spec.name);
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
    status = msy_schema_find(txn, space->number, msy_key_name(name), &schema);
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

/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and extends the list of columns in a collection's schema record. */
#include "node/fields.h"

#include <string.h>

#include "node/collection_create.h"
#include "wire/msgpack_check.h"

/* Maximum encoded size of one column: its name and type, each with a msgpack header. */
enum { FIELD_BYTES_MAX = 2 + MESHSYNC_NAME_BYTES_MAX + 2 + MESHSYNC_FIELD_TYPE_BYTES_MAX };

/* Reads a collection's schema in a new read transaction, *txn. On success, the schema points into
 * that transaction's memory, and the caller must end the transaction. */
static meshsync_status fields_schema(meshsync_space *space, const char *name,
                                     struct msy_store_txn **txn, struct msy_schema *schema,
                                     meshsync_error *error)
{
    meshsync_status status = msy_node_begin_read(space->node, txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_schema_find(*txn, msy_space_in(*txn, space->number), msy_key_name(name), schema);
    if (status != MESHSYNC_OK) {
        msy_node_end_read(*txn);
        return msy_node_collection_failed(status, name, error);
    }
    return MESHSYNC_OK;
}

/* Checks that the new list of columns starts with the existing columns. Rows identify their columns
 * by position, so existing columns must not move. */
static meshsync_status fields_check_prefix(const struct msy_schema *schema, const char *name,
                                           const meshsync_field *fields, size_t count,
                                           meshsync_error *error)
{
    meshsync_bytes left = schema->fields;
    meshsync_bytes old;
    meshsync_bytes type;
    for (size_t i = 0; msy_schema_field(&left, &old, &type); i++) {
        if (i == count || !msy_bytes_equal(old, msy_key_name(fields[i].name)) ||
            !msy_bytes_equal(type, msy_key_name(fields[i].type))) {
            return msy_fail(error, MESHSYNC_E_INVALID,
                            "column %zu of \"%s\" is \"%.*s\" of type \"%.*s\" and cannot change: "
                            "add new columns at the end",
                            i, name, (int)old.len, (const char *)old.data, (int)type.len,
                            (const char *)type.data);
        }
    }
    return MESHSYNC_OK;
}

static meshsync_status fields_write(const meshsync_field *fields, size_t count, struct msy_buf *out)
{
    size_t start = msy_buf_begin(out);
    (void)msy_mp_put_array(out, (uint32_t)(2 * count));
    for (size_t i = 0; i < count; i++) {
        (void)msy_mp_put_str(out, msy_key_name(fields[i].name));
        (void)msy_mp_put_str(out, msy_key_name(fields[i].type));
    }
    return msy_buf_end(out, start);
}

meshsync_status msy_fields_set(meshsync_space *space, const char *name,
                               const meshsync_field *fields, size_t count, meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    struct msy_schema schema;
    struct msy_buf array;
    meshsync_status status = fields_schema(space, name, &txn, &schema, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = fields_check_prefix(&schema, name, fields, count, error);
    msy_node_end_read(txn);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_buf_init(&array, &space->node->alloc, 5 + count * FIELD_BYTES_MAX);
    status = fields_write(fields, count, &array);
    if (status == MESHSYNC_OK) {
        const struct msy_collection_spec spec = {.name = name,
                                                 .merge_name = schema.merge_name,
                                                 .type = schema.type,
                                                 .view = schema.view,
                                                 .merge_version = schema.merge_version,
                                                 .priority = -1,
                                                 .fields = msy_buf_bytes(&array)};
        status = msy_admin_collection(space, &spec, error);
    } else {
        (void)msy_fail(error, status, "columns: %s", meshsync_strerror(status));
    }
    msy_buf_fini(&array);
    return status;
}

meshsync_status msy_fields_at(meshsync_space *space, const char *name, uint32_t index,
                              meshsync_field *field, meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    struct msy_schema schema;
    meshsync_bytes text = {NULL, 0};
    meshsync_bytes type = {NULL, 0};
    meshsync_status status = fields_schema(space, name, &txn, &schema, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    meshsync_bytes left = schema.fields;
    bool found = true;
    for (uint32_t i = 0; i <= index && found; i++) {
        found = msy_schema_field(&left, &text, &type);
    }
    memset(field, 0, sizeof *field);
    if (found) {
        memcpy(field->name, text.data, text.len);
        memcpy(field->type, type.data, type.len);
    }
    msy_node_end_read(txn);
    return found
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_END, "\"%s\" has no column %u", name, (unsigned)index);
}

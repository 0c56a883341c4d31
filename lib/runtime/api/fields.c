/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions that set and list the columns of a collection. */
#include <string.h>

#include <meshsync/space.h>

#include "api/check_arguments.h"

/* Copies a column and validates its name and type. */
static meshsync_status field_read(const uint8_t *given, size_t index, meshsync_field *field,
                                  meshsync_error *error)
{
    *field = (meshsync_field){.size = sizeof *field};
    meshsync_status status = msy_check_read_sized(given, field, sizeof *field, "column", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    size_t len = strnlen(field->name, sizeof field->name);
    size_t type_len = strnlen(field->type, sizeof field->type);
    if (len == 0 || len == sizeof field->name || type_len == sizeof field->type ||
        !msy_utf8_valid(msy_bytes(field->name, len)) ||
        !msy_utf8_valid(msy_bytes(field->type, type_len))) {
        return msy_fail(
            error, MESHSYNC_E_INVALID,
            "column %zu: name and type must be zero-terminated UTF-8, and the name not empty",
            index);
    }
    return MESHSYNC_OK;
}

/* Copies and validates all columns, and rejects duplicate names. */
static meshsync_status fields_read(const meshsync_field *given, size_t count,
                                   meshsync_field *fields, meshsync_error *error)
{
    size_t stride = 0;
    memcpy(&stride, given, sizeof stride);
    for (size_t i = 0; i < count; i++) {
        /* Advance by the size of the caller's struct, which depends on the release that the caller
         * was compiled against. */
        meshsync_status status =
            field_read((const uint8_t *)given + i * stride, i, &fields[i], error);
        if (status != MESHSYNC_OK) {
            return status;
        }
        for (size_t k = 0; k < i; k++) {
            if (strcmp(fields[k].name, fields[i].name) == 0) {
                return msy_fail(error, MESHSYNC_E_INVALID, "columns %zu and %zu are both \"%s\"", k,
                                i, fields[i].name);
            }
        }
    }
    return MESHSYNC_OK;
}

static meshsync_status fields_set(meshsync_space *space, const char *collection,
                                  const meshsync_field *given, size_t count, meshsync_error *error)
{
    struct msy_alloc *alloc = &space->node->alloc;
    meshsync_error inner;
    meshsync_field *fields = (meshsync_field *)msy_new_array(alloc, count, sizeof *fields);
    if (fields == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    meshsync_status status = fields_read(given, count, fields, error);
    if (status == MESHSYNC_OK) {
        status = msy_fields_set(space, collection, fields, count, msy_check_inner(&inner));
        status = msy_check_forward(status, &inner, "setting the columns", error);
    }
    msy_free(alloc, fields, count * sizeof *fields);
    return status;
}

meshsync_status meshsync_collection_set_fields(meshsync_space *space, const char *collection,
                                               const meshsync_field *fields, size_t fields_count,
                                               meshsync_error *error)
{
    meshsync_status status = msy_check_space(space, &space, error);
    if (status == MESHSYNC_OK) {
        status = msy_check_name(collection, "collection name", error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_check_given(fields, "fields", error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (fields_count == 0 || fields_count > MESHSYNC_FIELDS_MAX) {
        return msy_fail(error, fields_count == 0 ? MESHSYNC_E_INVALID : MESHSYNC_E_LIMIT,
                        "a collection must have 1 to %d columns, not %zu", MESHSYNC_FIELDS_MAX,
                        fields_count);
    }
    status = msy_check_enter(space->node, error);
    if (status == MESHSYNC_OK) {
        status = fields_set(space, collection, fields, fields_count, error);
        msy_progress_leave(&space->node->progress);
    }
    return status;
}

meshsync_status meshsync_collection_field_at(meshsync_space *space, const char *collection,
                                             uint32_t index, meshsync_field *field,
                                             meshsync_error *error)
{
    meshsync_field full;
    meshsync_status status = msy_check_space(space, &space, error);
    if (status == MESHSYNC_OK) {
        status = msy_check_name(collection, "collection name", error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_check_given(field, "field", error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_fields_at(space, collection, index, &full, error);
    }
    return status == MESHSYNC_OK ? msy_check_write_sized(field, &full, sizeof full, "field", error)
                                 : status;
}

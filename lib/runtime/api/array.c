/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions that pack and read typed arrays and table rows as values. */
#include <string.h>

#include <meshsync/array.h>

#include "api/check_arguments.h"
#include "state/state.h"

const char *meshsync_dtype_name(int32_t dtype)
{
    static const char *const names[] = {NULL, "b1", "i1", "i2", "i4", "i8", "u1",
                                        "u2", "u4", "u8", "f2", "f4", "f8", "bf16"};
    return dtype >= 0 && (size_t)dtype < sizeof names / sizeof names[0] ? names[dtype] : NULL;
}

uint32_t meshsync_dtype_bytes(int32_t dtype)
{
    return msy_array_element_bytes(dtype);
}

meshsync_status meshsync_array_pack(const meshsync_array *array, uint8_t *out,
                                    meshsync_value *value, meshsync_error *error)
{
    meshsync_array full = {.size = sizeof full};
    meshsync_status status = msy_check_given(array, "array", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_check_given(out, "out", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_check_given(value, "value", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_check_read_sized(array, &full, sizeof full, "array", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_check_bytes(full.data, "array: data", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (full.data.len > MESHSYNC_VALUE_BYTES_MAX) {
        return msy_fail(error, MESHSYNC_E_LIMIT,
                        "array data of %zu bytes is over the limit of %u: store it as a file",
                        full.data.len, (unsigned)MESHSYNC_VALUE_BYTES_MAX);
    }
    uint8_t head[MESHSYNC_ARRAY_HEAD_BYTES_MAX];
    size_t head_len = msy_array_head(&full, head);
    if (head_len == 0) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "array: %zu bytes do not fill %u dimensions of type %d", full.data.len,
                        (unsigned)full.dims_count, (int)full.dtype);
    }
    if (full.data.len > 0) {
        /* Use memmove(), because the source elements may overlap `out`. */
        memmove(out + head_len, full.data.data, full.data.len);
    }
    memcpy(out, head, head_len);
    *value =
        (meshsync_value){.bytes = {out, head_len + full.data.len}, .type = MESHSYNC_VALUE_ARRAY};
    return value->bytes.len <= MESHSYNC_VALUE_BYTES_MAX
               ? MESHSYNC_OK
               : msy_fail_because(
                     error, MESHSYNC_E_LIMIT, MESHSYNC_REASON_VALUE_TOO_LARGE,
                     "a value of %zu bytes is over the limit of %u: store it as a file",
                     value->bytes.len, (unsigned)MESHSYNC_VALUE_BYTES_MAX);
}

/* Checks that a value to be read has the expected type. */
static meshsync_status array_check_value(const meshsync_value *value, meshsync_value_type type,
                                         const char *what, meshsync_error *error)
{
    meshsync_status status = msy_check_given(value, "value", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    return value->type == (int32_t)type
               ? msy_check_bytes(value->bytes, "value", error)
               : msy_fail(error, MESHSYNC_E_TYPE, "the value has type %d, not %s", (int)value->type,
                          what);
}

meshsync_status meshsync_array_read(const meshsync_value *value, meshsync_array *array,
                                    meshsync_error *error)
{
    meshsync_array full = {.size = sizeof full};
    meshsync_status status = msy_check_given(array, "array", error);
    if (status == MESHSYNC_OK) {
        status = array_check_value(value, MESHSYNC_VALUE_ARRAY, "array", error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    return msy_array_parse(value->bytes, &full)
               ? msy_check_write_sized(array, &full, sizeof full, "array", error)
               : msy_fail(error, MESHSYNC_E_INVALID, "the array value is malformed");
}

/* Appends the msgpack array of a row. */
static meshsync_status row_write(const meshsync_row *row, struct msy_buf *out,
                                 meshsync_error *error)
{
    meshsync_status status = msy_mp_put_array(out, (uint32_t)row->columns_count + 1);
    if (status == MESHSYNC_OK) {
        status = msy_mp_put_uint(out, row->version);
    }
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "row: %s", meshsync_strerror(status));
    }
    for (size_t i = 0; i < row->columns_count; i++) {
        meshsync_error inner = {.message = ""};
        status = msy_value_encode(&row->columns[i], out, &inner);
        if (status != MESHSYNC_OK) {
            return msy_fail_from(error, status, &inner, "row: column %zu: %s", i,
                                 inner.message[0] != '\0' ? inner.message
                                                          : meshsync_strerror(status));
        }
    }
    return MESHSYNC_OK;
}

static meshsync_status row_pack(const meshsync_row *row, uint8_t *out, size_t *len,
                                struct msy_buf *packed, meshsync_error *error)
{
    size_t capacity = *len;
    meshsync_status status = row_write(row, packed, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *len = packed->len;
    if (packed->len > MESHSYNC_VALUE_BYTES_MAX || packed->len > capacity) {
        return msy_fail(
            error, MESHSYNC_E_LIMIT, "a row of %zu bytes is over the limit of %zu", packed->len,
            capacity < MESHSYNC_VALUE_BYTES_MAX ? capacity : (size_t)MESHSYNC_VALUE_BYTES_MAX);
    }
    if (msy_msgpack_check(msy_buf_bytes(packed)) != packed->len) {
        return msy_fail(error, MESHSYNC_E_INVALID, "row: a column is nested too deeply");
    }
    memcpy(out, packed->data, packed->len);
    return MESHSYNC_OK;
}

static meshsync_status row_check(const meshsync_row *row, const uint8_t *out, const size_t *len,
                                 const meshsync_value *value, meshsync_row *full,
                                 meshsync_error *error)
{
    if (msy_check_given(row, "row", error) != MESHSYNC_OK ||
        msy_check_given(len, "len", error) != MESHSYNC_OK ||
        msy_check_given(value, "value", error) != MESHSYNC_OK ||
        (*len > 0 && msy_check_given(out, "out", error) != MESHSYNC_OK)) {
        return MESHSYNC_E_INVALID;
    }
    meshsync_status status = msy_check_read_sized(row, full, sizeof *full, "row", error);
    if (status != MESHSYNC_OK || full->columns_count == 0) {
        return status;
    }
    if (full->columns_count >= MESHSYNC_VALUE_BYTES_MAX) {
        return msy_fail(error, MESHSYNC_E_LIMIT, "row: %zu columns are too many",
                        full->columns_count);
    }
    return msy_check_given(full->columns, "row: columns", error);
}

meshsync_status meshsync_row_pack(const meshsync_row *row, uint8_t *out, size_t *len,
                                  meshsync_value *value, meshsync_error *error)
{
    meshsync_row full = {.size = sizeof full};
    struct msy_alloc alloc; /* This function has no node whose allocator it could use. */
    struct msy_buf packed;
    meshsync_status status = row_check(row, out, len, value, &full, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_buf_init(&packed, &alloc, 2 * (size_t)MESHSYNC_VALUE_BYTES_MAX);
    status = row_pack(&full, out, len, &packed, error);
    if (status == MESHSYNC_OK) {
        *value = (meshsync_value){.bytes = {out, *len}, .type = MESHSYNC_VALUE_ROW};
    }
    msy_buf_fini(&packed);
    return status;
}

meshsync_status meshsync_row_read(const meshsync_value *value, meshsync_row *row,
                                  meshsync_error *error)
{
    meshsync_row full = {.size = sizeof full};
    struct msy_cursor columns;
    uint32_t count = 0;
    meshsync_status status = msy_check_given(row, "row", error);
    if (status == MESHSYNC_OK) {
        status = array_check_value(value, MESHSYNC_VALUE_ROW, "row", error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_check_read_sized(row, &full, sizeof full, "row", error);
    }
    if (status == MESHSYNC_OK && full.columns_count > 0) {
        status = msy_check_given(full.columns, "row: columns", error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    size_t capacity = full.columns_count;
    if (!msy_row_parse(value->bytes, &full.version, &count, &columns)) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the row value is malformed");
    }
    for (uint32_t i = 0; i < count && i < capacity; i++) {
        meshsync_bytes raw;
        (void)msy_mp_raw(&columns, &raw); /* msy_row_parse() has validated all columns. */
        msy_value_decode(raw, &full.columns[i]);
    }
    full.columns_count = count;
    status = msy_check_write_sized(row, &full, sizeof full, "row", error);
    return status != MESHSYNC_OK || count <= capacity
               ? status
               : msy_fail(error, MESHSYNC_E_LIMIT, "the row has %u columns, but only %zu fit",
                          (unsigned)count, capacity);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and validates the headers of ARRAY values, and parses ROW values. */
#include "wire/value_array.h"

#include <string.h>

enum { ARRAY_DIM_BYTES = 8 };

uint32_t msy_array_element_bytes(int32_t dtype)
{
    static const uint8_t bytes[] = {
        [MESHSYNC_DTYPE_BOOL] = 1, [MESHSYNC_DTYPE_I1] = 1, [MESHSYNC_DTYPE_I2] = 2,
        [MESHSYNC_DTYPE_I4] = 4,   [MESHSYNC_DTYPE_I8] = 8, [MESHSYNC_DTYPE_U1] = 1,
        [MESHSYNC_DTYPE_U2] = 2,   [MESHSYNC_DTYPE_U4] = 4, [MESHSYNC_DTYPE_U8] = 8,
        [MESHSYNC_DTYPE_F2] = 2,   [MESHSYNC_DTYPE_F4] = 4, [MESHSYNC_DTYPE_F8] = 8,
        [MESHSYNC_DTYPE_BF16] = 2,
    };
    return dtype >= 0 && (size_t)dtype < sizeof bytes ? bytes[dtype] : 0;
}

/* True if the length of the data matches the element type and the shape. */
static bool array_size_matches(const meshsync_array *array)
{
    uint64_t bytes = msy_array_element_bytes(array->dtype);
    bool empty = false;
    if (bytes == 0 || array->dims_count > MESHSYNC_ARRAY_DIMS_MAX) {
        return false;
    }
    for (uint32_t i = 0; i < array->dims_count; i++) {
        empty = empty || array->shape[i] == 0;
    }
    for (uint32_t i = 0; i < array->dims_count && !empty; i++) {
        if (array->shape[i] > MESHSYNC_VALUE_BYTES_MAX / bytes) {
            return false;
        }
        bytes *= array->shape[i];
    }
    return array->data.len == (empty ? 0 : bytes);
}

static void array_put_le64(uint8_t *out, uint64_t value)
{
    for (unsigned i = 0; i < ARRAY_DIM_BYTES; i++) {
        out[i] = (uint8_t)(value >> (8 * i));
    }
}

static uint64_t array_get_le64(const uint8_t *in)
{
    uint64_t value = 0;
    for (unsigned i = 0; i < ARRAY_DIM_BYTES; i++) {
        value |= (uint64_t)in[i] << (8 * i);
    }
    return value;
}

size_t msy_array_head(const meshsync_array *array, uint8_t head[MESHSYNC_ARRAY_HEAD_BYTES_MAX])
{
    size_t len = 2;
    if (!array_size_matches(array)) {
        return 0;
    }
    head[0] = (uint8_t)array->dtype;
    head[1] = (uint8_t)array->dims_count;
    for (uint32_t i = 0; i < array->dims_count; i++) {
        array_put_le64(head + len, array->shape[i]);
        len += ARRAY_DIM_BYTES;
    }
    return len;
}

bool msy_array_parse(meshsync_bytes bytes, meshsync_array *array)
{
    if (bytes.len < 2 || bytes.data[1] > MESHSYNC_ARRAY_DIMS_MAX) {
        return false;
    }
    size_t head_len = 2 + (size_t)bytes.data[1] * ARRAY_DIM_BYTES;
    if (bytes.len < head_len) {
        return false;
    }
    array->dtype = bytes.data[0];
    array->dims_count = bytes.data[1];
    memset(array->shape, 0, sizeof array->shape);
    for (uint32_t i = 0; i < array->dims_count; i++) {
        array->shape[i] = array_get_le64(bytes.data + 2 + (size_t)i * ARRAY_DIM_BYTES);
    }
    array->data = msy_bytes(bytes.data + head_len, bytes.len - head_len);
    return array_size_matches(array);
}

bool msy_row_parse(meshsync_bytes bytes, uint64_t *version, uint32_t *count,
                   struct msy_cursor *columns)
{
    if (bytes.len == 0 || msy_msgpack_check(bytes) != bytes.len) {
        return false;
    }
    msy_cursor_init(columns, bytes);
    if (!msy_mp_array(columns, count) || *count == 0 || !msy_mp_uint(columns, version)) {
        return false;
    }
    *count -= 1;
    return true;
}

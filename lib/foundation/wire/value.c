/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes a meshsync_value as the msgpack payload of an op, and decodes such payloads. */
#include "wire/value.h"

#include <string.h>

#include "base/error.h"
#include "wire/value_array.h"
#include "wire/value_content.h"
#include "wire/value_ttl.h"

enum {
    EXT_JSON = 1,
    EXT_MSGPACK = 2,
    EXT_CONTENT = 3,
    EXT_ARRAY = 5,
    EXT_ROW = 6,
    EXT_STAMPED = 8
};

static bool value_is_content(meshsync_bytes bytes)
{
    struct msy_reference reference;
    return msy_reference_decode(bytes, &reference);
}

static bool value_is_array(meshsync_bytes bytes)
{
    meshsync_array array;
    return msy_array_parse(bytes, &array);
}

static bool value_is_row(meshsync_bytes bytes)
{
    struct msy_cursor columns;
    uint64_t version = 0;
    uint32_t count = 0;
    return msy_row_parse(bytes, &version, &count, &columns);
}

static meshsync_status value_encode_bytes(const meshsync_value *value, struct msy_buf *out,
                                          meshsync_error *error)
{
    switch ((meshsync_value_type)value->type) {
    case MESHSYNC_VALUE_BYTES: return msy_mp_put_bin(out, value->bytes);
    case MESHSYNC_VALUE_STRING:
        return msy_utf8_valid(value->bytes)
                   ? msy_mp_put_str(out, value->bytes)
                   : msy_fail(error, MESHSYNC_E_INVALID, "a STRING value is not UTF-8");
    case MESHSYNC_VALUE_JSON:
        return msy_utf8_valid(value->bytes)
                   ? msy_mp_put_ext(out, EXT_JSON, value->bytes)
                   : msy_fail(error, MESHSYNC_E_INVALID, "a JSON value is not UTF-8");
    case MESHSYNC_VALUE_MSGPACK:
        return value->bytes.len > 0 && msy_msgpack_check(value->bytes) == value->bytes.len
                   ? msy_mp_put_ext(out, EXT_MSGPACK, value->bytes)
                   : msy_fail(error, MESHSYNC_E_INVALID,
                              "a MSGPACK value is not one canonical msgpack value");
    case MESHSYNC_VALUE_CONTENT:
        return value_is_content(value->bytes)
                   ? msy_mp_put_ext(out, EXT_CONTENT, value->bytes)
                   : msy_fail(error, MESHSYNC_E_INVALID,
                              "malformed CONTENT value; create it with meshsync_content_add()");
    case MESHSYNC_VALUE_ARRAY:
        return value_is_array(value->bytes)
                   ? msy_mp_put_ext(out, EXT_ARRAY, value->bytes)
                   : msy_fail(error, MESHSYNC_E_INVALID,
                              "malformed ARRAY value; create it with meshsync_array_pack()");
    case MESHSYNC_VALUE_ROW:
        return value_is_row(value->bytes)
                   ? msy_mp_put_ext(out, EXT_ROW, value->bytes)
                   : msy_fail(error, MESHSYNC_E_INVALID,
                              "malformed ROW value; create it with meshsync_row_pack()");
    case MESHSYNC_VALUE_NIL:
    case MESHSYNC_VALUE_INT:
    case MESHSYNC_VALUE_FLOAT:
    case MESHSYNC_VALUE_BOOL:
    case MESHSYNC_VALUE_OPAQUE: break;
    }
    return msy_fail(error, MESHSYNC_E_INVALID, "%d is not a writable value type", (int)value->type);
}

meshsync_status msy_value_encode(const meshsync_value *value, struct msy_buf *out,
                                 meshsync_error *error)
{
    if (value->bytes.len > MESHSYNC_VALUE_BYTES_MAX) {
        return msy_fail_because(error, MESHSYNC_E_LIMIT, MESHSYNC_REASON_VALUE_TOO_LARGE,
                                "a value of %zu bytes is over the limit of %u: store it as a file",
                                value->bytes.len, (unsigned)MESHSYNC_VALUE_BYTES_MAX);
    }
    if (value->bytes.len > 0 && value->bytes.data == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "a value has a length but no bytes");
    }
    switch (value->type) {
    case MESHSYNC_VALUE_NIL: return msy_mp_put_nil(out);
    case MESHSYNC_VALUE_INT: return msy_mp_put_int(out, value->integer);
    case MESHSYNC_VALUE_FLOAT: return msy_mp_put_float(out, value->real);
    case MESHSYNC_VALUE_BOOL: return msy_mp_put_bool(out, value->integer != 0);
    default: return value_encode_bytes(value, out, error);
    }
}

meshsync_status msy_value_encode_stamped(meshsync_bytes row, meshsync_bytes stamps,
                                         struct msy_buf *out, meshsync_error *error)
{
    uint8_t inner[MSY_VALUE_FRONT_BYTES];
    uint8_t outer[MSY_VALUE_FRONT_BYTES];
    const size_t inner_len = msy_mp_ext_head(inner, EXT_MSGPACK, row.len);
    const size_t len = inner_len + row.len + stamps.len;
    if (len > MESHSYNC_VALUE_BYTES_MAX) {
        return msy_fail_because(error, MESHSYNC_E_LIMIT, MESHSYNC_REASON_VALUE_TOO_LARGE,
                                "an edited row of %zu bytes, with its conflicting values, is over "
                                "the limit of %u: store large cells as files",
                                len, (unsigned)MESHSYNC_VALUE_BYTES_MAX);
    }
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append(out, outer, msy_mp_ext_head(outer, EXT_STAMPED, len));
    (void)msy_buf_append(out, inner, inner_len);
    (void)msy_buf_append(out, row.data, row.len);
    (void)msy_buf_append(out, stamps.data, stamps.len);
    return msy_buf_end(out, start);
}

static void value_decode_ext(const struct msy_msgpack_head *head, meshsync_value *value)
{
    if (head->ext_type == EXT_JSON && msy_utf8_valid(head->data)) {
        value->type = MESHSYNC_VALUE_JSON;
        value->bytes = head->data;
    } else if (head->ext_type == EXT_MSGPACK && head->data.len > 0 &&
               msy_msgpack_check(head->data) == head->data.len) {
        value->type = MESHSYNC_VALUE_MSGPACK;
        value->bytes = head->data;
    } else if (head->ext_type == EXT_CONTENT && value_is_content(head->data)) {
        value->type = MESHSYNC_VALUE_CONTENT;
        value->bytes = head->data;
    } else if ((head->ext_type == EXT_ARRAY && value_is_array(head->data)) ||
               (head->ext_type == EXT_ROW && value_is_row(head->data))) {
        value->type = head->ext_type == EXT_ARRAY ? MESHSYNC_VALUE_ARRAY : MESHSYNC_VALUE_ROW;
        value->bytes = head->data;
    }
}

size_t msy_value_front(const meshsync_value *value, uint8_t front[MSY_VALUE_FRONT_BYTES],
                       meshsync_bytes *rest)
{
    size_t len = value->bytes.len;
    size_t at = 0;
    if (value->type == MESHSYNC_VALUE_ARRAY || value->type == MESHSYNC_VALUE_ROW) {
        at = msy_mp_ext_head(front, value->type == MESHSYNC_VALUE_ARRAY ? EXT_ARRAY : EXT_ROW, len);
    } else if (value->type == MESHSYNC_VALUE_CONTENT) {
        at = msy_mp_ext_head(front, EXT_CONTENT, len);
    }
    size_t more = len < MSY_VALUE_FRONT_BYTES - at ? len : MSY_VALUE_FRONT_BYTES - at;
    if (more > 0) {
        memcpy(front + at, value->bytes.data, more);
    }
    *rest = msy_bytes(more > 0 ? value->bytes.data + more : value->bytes.data, len - more);
    return at + more;
}

void msy_value_decode(meshsync_bytes payload, meshsync_value *value)
{
    struct msy_cursor cursor;
    struct msy_msgpack_head head;
    memset(value, 0, sizeof *value);
    value->type = MESHSYNC_VALUE_OPAQUE;
    value->bytes = payload;
    msy_cursor_init(&cursor, payload);
    if (!msy_mp_read(&cursor, &head)) {
        return;
    }
    switch (head.type) {
    case MSY_MP_NIL: value->type = MESHSYNC_VALUE_NIL; break;
    case MSY_MP_BOOL:
        value->type = MESHSYNC_VALUE_BOOL;
        value->integer = (int64_t)head.number;
        break;
    case MSY_MP_UINT:
        if (head.number > INT64_MAX) {
            return; /* Integers above INT64_MAX are left to a later format version, so the value
                       stays OPAQUE. */
        }
        value->type = MESHSYNC_VALUE_INT;
        value->integer = (int64_t)head.number;
        break;
    case MSY_MP_NEGINT:
        value->type = MESHSYNC_VALUE_INT;
        memcpy(&value->integer, &head.number, sizeof value->integer);
        break;
    case MSY_MP_FLOAT:
        value->type = MESHSYNC_VALUE_FLOAT;
        memcpy(&value->real, &head.number, sizeof value->real);
        break;
    case MSY_MP_STR:
        value->type = MESHSYNC_VALUE_STRING;
        value->bytes = head.data;
        return;
    case MSY_MP_BIN:
        value->type = MESHSYNC_VALUE_BYTES;
        value->bytes = head.data;
        return;
    case MSY_MP_EXT: value_decode_ext(&head, value); return;
    case MSY_MP_ARRAY:
    case MSY_MP_MAP: return;
    }
    value->bytes = (meshsync_bytes){NULL, 0};
}

/* Returns true for a MSGPACK value of under 256 bytes that holds a uint64 and an ext value, as the
 * rows of tables do. Such a value is canonical, so a scan need not parse it. */
static bool value_is_short_row(meshsync_bytes payload)
{
    enum { EXT8 = 0xc7, HEAD = 3, INNER = 13, FIXEXT_BYTES_MAX = 16 };
    const uint8_t *at = payload.data;
    return payload.len > INNER + HEAD + FIXEXT_BYTES_MAX && at[0] == EXT8 &&
           at[1] == payload.len - HEAD && at[2] == EXT_MSGPACK && at[HEAD] == 0x92 &&
           at[HEAD + 1] == 0xcf && at[HEAD + 2] != 0 && at[INNER] == EXT8 &&
           at[INNER + 1] == payload.len - INNER - HEAD;
}

/* Returns the MSGPACK value at the start of a STAMPED payload, or empty bytes if it is none. */
static inline meshsync_bytes value_before_stamps(meshsync_bytes payload)
{
    struct msy_cursor cursor;
    struct msy_msgpack_head head;
    const uint8_t *at = payload.data;
    if (payload.len > 6 && at[0] == 0xc7 && at[2] == EXT_STAMPED && at[1] == payload.len - 3 &&
        at[3] == 0xc7 && at[5] == EXT_MSGPACK && at[4] < payload.len - 6) {
        return msy_bytes(at + 3, (size_t)at[4] + 3); /* The usual case: both are short. */
    }
    msy_cursor_init(&cursor, payload);
    if (payload.len == 0 || ((at[0] < 0xc7 || at[0] > 0xc9) && (at[0] < 0xd4 || at[0] > 0xd8)) ||
        !msy_mp_read(&cursor, &head) || head.ext_type != EXT_STAMPED) {
        return msy_bytes(NULL, 0);
    }
    const meshsync_bytes both = head.data;
    msy_cursor_init(&cursor, both);
    return msy_mp_read(&cursor, &head) && head.type == MSY_MP_EXT && head.ext_type == EXT_MSGPACK &&
                   msy_cursor_left(&cursor) > 0
               ? msy_bytes(both.data, both.len - msy_cursor_left(&cursor))
               : msy_bytes(NULL, 0);
}

uint64_t msy_value_decode_timed(meshsync_bytes payload, meshsync_value *value)
{
    memset(value, 0, sizeof *value);
    if (msy_mp_short_bin(payload, &value->bytes)) { /* Fast path: most values are short byte
                                                       strings. */
        value->type = MESHSYNC_VALUE_BYTES;
        return 0;
    }
    meshsync_bytes row = payload;
    if (value_is_short_row(row) || value_is_short_row(row = value_before_stamps(payload))) {
        value->type = MESHSYNC_VALUE_MSGPACK;
        value->bytes = msy_bytes(row.data + row.len - row.data[1], row.data[1]);
        return 0;
    }
    const uint64_t expiry_ms = row.len == 0 ? msy_timed_open(&payload) : 0;
    row = expiry_ms != 0 ? value_before_stamps(payload) : row;
    msy_value_decode(row.len > 0 ? row : payload, value);
    value->bytes = value->type == MESHSYNC_VALUE_OPAQUE ? payload : value->bytes;
    return expiry_ms;
}

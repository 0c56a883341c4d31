/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions that build values from C types, and that convert ids, digests and cursors to and
 * from text. */
#include <string.h>

#include <meshsync/watch.h>
#include <meshsync/write.h>

#include "api/check_arguments.h"
#include "base/buf.h"
#include "state/feed_resume.h"

/* ---- Values ---- */

meshsync_bytes meshsync_bytes_of(const char *text)
{
    return (meshsync_bytes){(const uint8_t *)text, text == NULL ? 0 : strlen(text)};
}

meshsync_value meshsync_value_string(const char *text)
{
    return (meshsync_value){.bytes = meshsync_bytes_of(text), .type = MESHSYNC_VALUE_STRING};
}

meshsync_value meshsync_value_bytes(const void *data, size_t len)
{
    return (meshsync_value){.bytes = {(const uint8_t *)data, len}, .type = MESHSYNC_VALUE_BYTES};
}

meshsync_value meshsync_value_int(int64_t number)
{
    return (meshsync_value){.integer = number, .type = MESHSYNC_VALUE_INT};
}

meshsync_value meshsync_value_float(double number)
{
    return (meshsync_value){.real = number, .type = MESHSYNC_VALUE_FLOAT};
}

meshsync_value meshsync_value_bool(int32_t truth)
{
    return (meshsync_value){.integer = truth != 0, .type = MESHSYNC_VALUE_BOOL};
}

meshsync_value meshsync_value_nil(void)
{
    return (meshsync_value){.type = MESHSYNC_VALUE_NIL};
}

meshsync_value meshsync_value_json(const char *text)
{
    return (meshsync_value){.bytes = meshsync_bytes_of(text), .type = MESHSYNC_VALUE_JSON};
}

meshsync_value meshsync_value_msgpack(const void *data, size_t len)
{
    return (meshsync_value){.bytes = {(const uint8_t *)data, len}, .type = MESHSYNC_VALUE_MSGPACK};
}

meshsync_status meshsync_value_pack(const void *data, size_t len, uint8_t *out,
                                    meshsync_value *value, meshsync_error *error)
{
    struct msy_alloc alloc; /* This function has no node whose allocator it could use. */
    struct msy_buf packed;
    meshsync_status status = msy_check_given(data, "data", error);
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
    if (len > MESHSYNC_VALUE_BYTES_MAX) {
        return msy_fail_because(error, MESHSYNC_E_LIMIT, MESHSYNC_REASON_VALUE_TOO_LARGE,
                                "a value of %zu bytes is over the limit of %u: store it as a file",
                                len, (unsigned)MESHSYNC_VALUE_BYTES_MAX);
    }
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_buf_init(&packed, &alloc, 2 * len);
    status = msy_txn_pack(msy_bytes(data, len), &packed, error);
    if (status == MESHSYNC_OK) {
        memcpy(out, packed.data, packed.len);
        *value = meshsync_value_msgpack(out, packed.len);
    }
    msy_buf_fini(&packed);
    return status;
}

/* ---- Text forms ---- */

void meshsync_hex_format(const uint8_t *data, size_t len, char *out)
{
    if (out != NULL) {
        msy_hex_encode(out, data, data == NULL ? 0 : len);
    }
}

/* Returns the value of a hex digit, or 16 for any other character. */
static unsigned hex_bits(char digit)
{
    if (digit >= '0' && digit <= '9') {
        return (unsigned)(digit - '0');
    }
    if (digit >= 'a' && digit <= 'f') {
        return (unsigned)(digit - 'a') + 10;
    }
    return digit >= 'A' && digit <= 'F' ? (unsigned)(digit - 'A') + 10 : 16;
}

meshsync_status meshsync_hex_parse(const char *text, uint8_t *data, size_t len,
                                   meshsync_error *error)
{
    meshsync_status status = msy_check_given(text, "text", error);
    if (status == MESHSYNC_OK) {
        status = msy_check_given(data, "data", error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    size_t good = 0; /* Number of valid digits read so far. */
    while (good < 2 * len && hex_bits(text[good]) < 16) {
        unsigned high = good % 2 == 0 ? 0 : (unsigned)data[good / 2] << 4;
        data[good / 2] = (uint8_t)(high | hex_bits(text[good]));
        good += 1;
    }
    if (good < 2 * len || text[good] != '\0') {
        memset(data, 0, len);
        return msy_fail(error, MESHSYNC_E_INVALID, "\"%.64s\" is not %zu bytes in hex", text, len);
    }
    return MESHSYNC_OK;
}

void meshsync_cursor_format(const meshsync_cursor *cursor, char *out)
{
    if (cursor != NULL && out != NULL) {
        size_t len = cursor->len <= MESHSYNC_CURSOR_BYTES_MAX ? cursor->len : 0;
        (void)msy_base64url_encode(out, cursor->bytes, len);
    }
}

meshsync_status meshsync_cursor_parse(const char *text, meshsync_cursor *cursor,
                                      meshsync_error *error)
{
    size_t len = 0;
    meshsync_status status = msy_check_given(text, "text", error);
    if (status == MESHSYNC_OK) {
        status = msy_check_given(cursor, "cursor", error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    memset(cursor, 0, sizeof *cursor);
    size_t text_len = strnlen(text, (size_t)2 * MESHSYNC_CURSOR_BYTES_MAX);
    if (!msy_base64url_decode(text, text_len, cursor->bytes, sizeof cursor->bytes, &len) ||
        (len != 0 && len != MSY_CURSOR_BYTES && len != MSY_CURSOR_MARKED_BYTES)) {
        memset(cursor, 0, sizeof *cursor);
        return msy_feed_resume_parse(text, cursor)
                   ? MESHSYNC_OK
                   : msy_fail(error, MESHSYNC_E_INVALID, "\"%.64s\" is not a cursor", text);
    }
    cursor->len = (uint32_t)len;
    return MESHSYNC_OK;
}

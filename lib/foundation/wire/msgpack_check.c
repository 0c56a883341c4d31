/* SPDX-License-Identifier: Apache-2.0 */
/* A strict msgpack reader that accepts only the canonical encoding and never allocates. */
#include "wire/msgpack_check.h"

#include "base/limits.h"

#include <string.h>

enum {
    MP_NIL = 0xc0,
    MP_FALSE = 0xc2,
    MP_TRUE = 0xc3,
    MP_BIN8 = 0xc4,
    MP_BIN16 = 0xc5,
    MP_BIN32 = 0xc6,
    MP_EXT8 = 0xc7,
    MP_EXT16 = 0xc8,
    MP_EXT32 = 0xc9,
    MP_FLOAT64 = 0xcb,
    MP_UINT8 = 0xcc,
    MP_UINT16 = 0xcd,
    MP_UINT32 = 0xce,
    MP_UINT64 = 0xcf,
    MP_INT8 = 0xd0,
    MP_INT16 = 0xd1,
    MP_INT32 = 0xd2,
    MP_INT64 = 0xd3,
    MP_FIXEXT1 = 0xd4,
    MP_FIXEXT16 = 0xd8,
    MP_STR8 = 0xd9,
    MP_STR16 = 0xda,
    MP_STR32 = 0xdb,
    MP_ARRAY16 = 0xdc,
    MP_ARRAY32 = 0xdd,
    MP_MAP16 = 0xde,
    MP_MAP32 = 0xdf,
    MP_NEGATIVE_FIXINT = 0xe0
};

#define MP_NAN_BITS UINT64_C(0x7ff8000000000000)

static bool mp_fail(struct msy_cursor *cursor)
{
    cursor->failed = true;
    return false;
}

/* Reads a big-endian number of `width` bytes. Fails if it is below `least`, because the canonical
 * encoding would then be shorter. */
static bool mp_number(struct msy_cursor *cursor, size_t width, uint64_t least, uint64_t *out)
{
    const uint8_t *bytes = msy_cursor_take(cursor, width);
    uint64_t number = 0;
    if (bytes == NULL) {
        return false;
    }
    for (size_t i = 0; i < width; i++) {
        number = number << 8 | bytes[i];
    }
    *out = number;
    return number >= least ? true : mp_fail(cursor);
}

/* Reads and sign-extends a negative number of `width` bytes. Fails if it is above `most`, because
 * the canonical encoding would then be shorter. */
static bool mp_negative(struct msy_cursor *cursor, size_t width, int64_t most, uint64_t *out)
{
    uint64_t number = 0;
    int64_t value = 0;
    if (!mp_number(cursor, width, 0, &number)) {
        return false;
    }
    if (width > 0 && width < 8 && (number >> (width * 8 - 1)) != 0) {
        number |= ~UINT64_C(0) << (width * 8);
    }
    memcpy(&value, &number, sizeof value);
    *out = number;
    return value <= most ? true : mp_fail(cursor);
}

static bool mp_float(struct msy_cursor *cursor, struct msy_msgpack_head *head)
{
    head->type = MSY_MP_FLOAT;
    if (!msy_cursor_be64(cursor, &head->number)) {
        return false;
    }
    bool nan = (head->number & UINT64_C(0x7ff0000000000000)) == UINT64_C(0x7ff0000000000000) &&
               (head->number & UINT64_C(0x000fffffffffffff)) != 0;
    return !nan || head->number == MP_NAN_BITS ? true : mp_fail(cursor);
}

static bool mp_data(struct msy_cursor *cursor, struct msy_msgpack_head *head,
                    enum msy_msgpack_type type)
{
    head->type = type;
    if (head->number > msy_cursor_left(cursor)) {
        return mp_fail(cursor);
    }
    head->data = (meshsync_bytes){cursor->at, (size_t)head->number};
    cursor->at += head->number;
    return type != MSY_MP_STR || msy_utf8_valid(head->data) ? true : mp_fail(cursor);
}

static bool mp_ext(struct msy_cursor *cursor, struct msy_msgpack_head *head)
{
    uint8_t type = 0;
    if (!msy_cursor_u8(cursor, &type)) {
        return false;
    }
    head->ext_type = (int8_t)type;
    return mp_data(cursor, head, MSY_MP_EXT);
}

/* True for lengths that must use a fixext form. */
static bool mp_ext_len_fixed(uint64_t len)
{
    return len == 1 || len == 2 || len == 4 || len == 8 || len == 16;
}

static bool mp_counted(struct msy_cursor *cursor, struct msy_msgpack_head *head,
                       enum msy_msgpack_type type)
{
    head->type = type;
    /* Each element takes at least one byte, so refuse a count that exceeds the remaining input. */
    uint64_t least = type == MSY_MP_MAP ? head->number * 2 : head->number;
    return least <= msy_cursor_left(cursor) ? true : mp_fail(cursor);
}

static bool mp_read_long(struct msy_cursor *cursor, uint8_t byte, struct msy_msgpack_head *head)
{
    switch (byte) {
    case MP_UINT8: head->type = MSY_MP_UINT; return mp_number(cursor, 1, 128, &head->number);
    case MP_UINT16: head->type = MSY_MP_UINT; return mp_number(cursor, 2, 256, &head->number);
    case MP_UINT32: head->type = MSY_MP_UINT; return mp_number(cursor, 4, 65536, &head->number);
    case MP_UINT64:
        head->type = MSY_MP_UINT;
        return mp_number(cursor, 8, UINT64_C(1) << 32, &head->number);
    case MP_INT8: head->type = MSY_MP_NEGINT; return mp_negative(cursor, 1, -33, &head->number);
    case MP_INT16: head->type = MSY_MP_NEGINT; return mp_negative(cursor, 2, -129, &head->number);
    case MP_INT32: head->type = MSY_MP_NEGINT; return mp_negative(cursor, 4, -32769, &head->number);
    case MP_INT64:
        head->type = MSY_MP_NEGINT;
        return mp_negative(cursor, 8, -INT64_C(2147483649), &head->number);
    case MP_FLOAT64: return mp_float(cursor, head);
    case MP_STR8:
        return mp_number(cursor, 1, 32, &head->number) && mp_data(cursor, head, MSY_MP_STR);
    case MP_STR16:
        return mp_number(cursor, 2, 256, &head->number) && mp_data(cursor, head, MSY_MP_STR);
    case MP_STR32:
        return mp_number(cursor, 4, 65536, &head->number) && mp_data(cursor, head, MSY_MP_STR);
    case MP_BIN8:
        return mp_number(cursor, 1, 0, &head->number) && mp_data(cursor, head, MSY_MP_BIN);
    case MP_BIN16:
        return mp_number(cursor, 2, 256, &head->number) && mp_data(cursor, head, MSY_MP_BIN);
    case MP_BIN32:
        return mp_number(cursor, 4, 65536, &head->number) && mp_data(cursor, head, MSY_MP_BIN);
    case MP_EXT8:
        return mp_number(cursor, 1, 0, &head->number) && !mp_ext_len_fixed(head->number)
                   ? mp_ext(cursor, head)
                   : mp_fail(cursor);
    case MP_EXT16: return mp_number(cursor, 2, 256, &head->number) && mp_ext(cursor, head);
    case MP_EXT32: return mp_number(cursor, 4, 65536, &head->number) && mp_ext(cursor, head);
    case MP_ARRAY16:
        return mp_number(cursor, 2, 16, &head->number) && mp_counted(cursor, head, MSY_MP_ARRAY);
    case MP_ARRAY32:
        return mp_number(cursor, 4, 65536, &head->number) && mp_counted(cursor, head, MSY_MP_ARRAY);
    case MP_MAP16:
        return mp_number(cursor, 2, 16, &head->number) && mp_counted(cursor, head, MSY_MP_MAP);
    case MP_MAP32:
        return mp_number(cursor, 4, 65536, &head->number) && mp_counted(cursor, head, MSY_MP_MAP);
    default: return mp_fail(cursor); /* 0xc1 is unassigned, and float32 is not canonical. */
    }
}

bool msy_mp_read(struct msy_cursor *cursor, struct msy_msgpack_head *head)
{
    uint8_t byte = 0;
    memset(head, 0, sizeof *head);
    if (!msy_cursor_u8(cursor, &byte)) {
        return false;
    }
    if (byte < 0x80) {
        head->type = MSY_MP_UINT;
        head->number = byte;
        return true;
    }
    if (byte >= MP_NEGATIVE_FIXINT) {
        head->type = MSY_MP_NEGINT;
        head->number = ~UINT64_C(0xff) | byte;
        return true;
    }
    if (byte < 0xc0) {
        head->number = byte < 0xa0 ? byte & 0x0f : byte & 0x1f;
        if (byte >= 0xa0) {
            return mp_data(cursor, head, MSY_MP_STR);
        }
        return mp_counted(cursor, head, byte < 0x90 ? MSY_MP_MAP : MSY_MP_ARRAY);
    }
    if (byte == MP_NIL) {
        head->type = MSY_MP_NIL;
        return true;
    }
    if (byte == MP_FALSE || byte == MP_TRUE) {
        head->type = MSY_MP_BOOL;
        head->number = byte == MP_TRUE ? 1 : 0;
        return true;
    }
    if (byte >= MP_FIXEXT1 && byte <= MP_FIXEXT16) {
        head->number = UINT64_C(1) << (byte - MP_FIXEXT1);
        return mp_ext(cursor, head);
    }
    return mp_read_long(cursor, byte, head);
}

bool msy_mp_uint(struct msy_cursor *cursor, uint64_t *out)
{
    struct msy_msgpack_head head;
    if (msy_cursor_left(cursor) > 0 && *cursor->at < 0x80) {
        *out = *cursor->at++;
        return true;
    }
    *out = 0;
    if (!msy_mp_read(cursor, &head)) {
        return false;
    }
    *out = head.number;
    return head.type == MSY_MP_UINT ? true : mp_fail(cursor);
}

bool msy_mp_array(struct msy_cursor *cursor, uint32_t *count)
{
    struct msy_msgpack_head head;
    const size_t left = msy_cursor_left(cursor);
    if (left > 0 && (*cursor->at & 0xf0) == 0x90 && (*cursor->at & 0x0fu) < left) {
        *count = *cursor->at++ & 0x0fu;
        return true;
    }
    *count = 0;
    if (!msy_mp_read(cursor, &head)) {
        return false;
    }
    if (head.type != MSY_MP_ARRAY || head.number > UINT32_MAX) {
        return mp_fail(cursor);
    }
    *count = (uint32_t)head.number;
    return true;
}

bool msy_mp_nil(struct msy_cursor *cursor)
{
    if (cursor->failed || msy_cursor_left(cursor) == 0 || *cursor->at != MP_NIL) {
        return false;
    }
    cursor->at += 1;
    return true;
}

static bool mp_typed_data(struct msy_cursor *cursor, enum msy_msgpack_type type,
                          meshsync_bytes *out)
{
    struct msy_msgpack_head head;
    *out = (meshsync_bytes){NULL, 0};
    if (!msy_mp_read(cursor, &head)) {
        return false;
    }
    *out = head.data;
    return head.type == type ? true : mp_fail(cursor);
}

/* Returns the size of the next value if it is a short ASCII string, and otherwise 0. */
static inline size_t mp_ascii_size(const struct msy_cursor *cursor)
{
    const size_t left = msy_cursor_left(cursor);
    const uint8_t *at = cursor->at;
    if (left == 0 || (*at & 0xe0) != 0xa0 || (*at & 0x1fu) >= left) {
        return 0;
    }
    const size_t len = *at & 0x1fu;
    uint8_t all = 0;
    for (size_t i = 1; i <= len; i++) {
        all |= at[i];
    }
    return all < 0x80 ? len + 1 : 0;
}

static inline bool mp_str(struct msy_cursor *cursor, meshsync_bytes *out)
{
    const size_t size = mp_ascii_size(cursor);
    if (size == 0) {
        return mp_typed_data(cursor, MSY_MP_STR, out);
    }
    *out = (meshsync_bytes){cursor->at + 1, size - 1};
    cursor->at += size;
    return true;
}

bool msy_mp_str(struct msy_cursor *cursor, meshsync_bytes *out)
{
    return mp_str(cursor, out);
}

bool msy_mp_bin(struct msy_cursor *cursor, meshsync_bytes *out)
{
    return mp_typed_data(cursor, MSY_MP_BIN, out);
}

bool msy_mp_bin_copy(struct msy_cursor *cursor, void *out, size_t n)
{
    meshsync_bytes bytes;
    if (!msy_mp_bin(cursor, &bytes)) {
        return false;
    }
    if (bytes.len != n) {
        return mp_fail(cursor);
    }
    memcpy(out, bytes.data, n);
    return true;
}

/* Returns the size of the next value if it is one of the commonest scalars, and otherwise 0. */
static inline size_t mp_common_size(const struct msy_cursor *cursor)
{
    const size_t left = msy_cursor_left(cursor);
    const uint8_t *at = cursor->at;
    if (left == 0) {
        return 0;
    }
    switch (*at) {
    case MP_NIL:
    case MP_FALSE:
    case MP_TRUE: return 1;
    case MP_UINT8: return left >= 2 && at[1] >= 128 ? 2 : 0;
    case MP_UINT16: return left >= 3 && at[1] != 0 ? 3 : 0;
    case MP_FLOAT64: return left >= 9 && (at[1] & 0x7f) != 0x7f ? 9 : 0; /* It is no NaN. */
    default: return *at < 0x80 || *at >= MP_NEGATIVE_FIXINT ? 1 : mp_ascii_size(cursor);
    }
}

/* An array or map whose elements are being read. */
struct mp_level {
    uint64_t left; /* Remaining values; for a map, keys and values. */
    meshsync_bytes last_key;
    bool map;
    bool first;
};

/* Reads a map's next key, which must be a str greater than the previous key. */
static bool mp_key(struct msy_cursor *cursor, struct mp_level *level)
{
    meshsync_bytes key;
    if (!mp_str(cursor, &key)) {
        return false;
    }
    const meshsync_bytes last = level->last_key;
    const bool ascends = last.len > 0 && key.len > 0 && last.data[0] < key.data[0];
    if (!level->first && !ascends && msy_bytes_compare(last, key) >= 0) {
        return mp_fail(cursor);
    }
    level->first = false;
    level->last_key = key;
    level->left -= 1;
    return true;
}

__attribute__((noinline)) static bool mp_raw_any(struct msy_cursor *cursor, meshsync_bytes *raw)
{
    struct mp_level levels[MSY_MSGPACK_DEPTH_MAX];
    uint32_t depth = 0;
    const uint8_t *start = cursor->at;
    *raw = (meshsync_bytes){NULL, 0};
    do {
        struct msy_msgpack_head head;
        if (depth > 0 && levels[depth - 1].map && levels[depth - 1].left % 2 == 0 &&
            !mp_key(cursor, &levels[depth - 1])) {
            return false;
        }
        const size_t size = mp_common_size(cursor);
        if (size > 0) {
            cursor->at += size;
        } else if (!msy_mp_read(cursor, &head)) {
            return false;
        }
        if (depth > 0) {
            levels[depth - 1].left -= 1;
        }
        if (size == 0 && (head.type == MSY_MP_ARRAY || head.type == MSY_MP_MAP)) {
            /* Empty containers count as a level too, as they do in msgpack-c's depth limit. */
            if (depth == MSY_MSGPACK_DEPTH_MAX) {
                return mp_fail(cursor);
            }
            bool map = head.type == MSY_MP_MAP;
            levels[depth] = (struct mp_level){
                .left = map ? head.number * 2 : head.number, .map = map, .first = true};
            depth += 1;
        }
        while (depth > 0 && levels[depth - 1].left == 0) {
            depth -= 1;
        }
    } while (depth > 0);
    *raw = (meshsync_bytes){start, (size_t)(cursor->at - start)};
    return true;
}

bool msy_mp_raw(struct msy_cursor *cursor, meshsync_bytes *raw)
{
    const size_t size = mp_common_size(cursor);
    if (size == 0) {
        return mp_raw_any(cursor, raw);
    }
    *raw = (meshsync_bytes){cursor->at, size};
    cursor->at += size;
    return true;
}

size_t msy_msgpack_check(meshsync_bytes bytes)
{
    struct msy_cursor cursor;
    meshsync_bytes raw;
    msy_cursor_init(&cursor, bytes);
    return msy_mp_raw(&cursor, &raw) ? raw.len : 0;
}

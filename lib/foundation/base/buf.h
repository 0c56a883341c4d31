/* SPDX-License-Identifier: Apache-2.0 */
/* Utilities for byte strings: a growable buffer with a size limit, a bounds-checked read cursor,
 * integer and text encodings, and CRC32C. A varint is unsigned LEB128 (7 bits per byte, least
 * significant group first), and only its shortest form is valid. */
#ifndef MSY_BASE_BUF_H
#define MSY_BASE_BUF_H

#include <stdbool.h>
#include <string.h>

#include <meshsync/types.h>

#include "base/alloc.h"

struct msy_buf {
    uint8_t *data; /* Owned. */
    size_t len;
    size_t cap;
    size_t max; /* Size limit. Growing beyond it fails with MESHSYNC_E_LIMIT. */
    struct msy_alloc *alloc;
    meshsync_status failed; /* The first failure since msy_buf_begin(), or MESHSYNC_OK. */
};

void msy_buf_init(struct msy_buf *buf, struct msy_alloc *alloc, size_t max);
void msy_buf_fini(struct msy_buf *buf);
/* Empties the buffer and keeps its memory. */
static inline void msy_buf_reset(struct msy_buf *buf)
{
    buf->len = 0;
}
/* Ensures capacity for n more bytes at data + len. On E_LIMIT or E_NO_MEMORY, the content is
 * unchanged. */
meshsync_status msy_buf_reserve(struct msy_buf *buf, size_t n);
meshsync_status msy_buf_append(struct msy_buf *buf, const void *data, size_t n);
static inline meshsync_status msy_buf_append_u8(struct msy_buf *buf, uint8_t value)
{
    if (buf->len == buf->cap) {
        return msy_buf_append(buf, &value, 1);
    }
    buf->data[buf->len++] = value;
    return MESHSYNC_OK;
}
meshsync_status msy_buf_append_be16(struct msy_buf *buf, uint16_t value);
meshsync_status msy_buf_append_be32(struct msy_buf *buf, uint32_t value);
meshsync_status msy_buf_append_be64(struct msy_buf *buf, uint64_t value);
meshsync_status msy_buf_append_varint(struct msy_buf *buf, uint64_t value);
/*
 * msy_buf_begin() and msy_buf_end() enclose a series of appends that succeed or fail together, so
 * the individual appends need no error checks. msy_buf_begin() returns the start offset. If an
 * append failed, msy_buf_end() truncates the buffer to that offset and returns the first error. The
 * calls cannot be nested.
 */
static inline size_t msy_buf_begin(struct msy_buf *buf)
{
    buf->failed = MESHSYNC_OK;
    return buf->len;
}
static inline meshsync_status msy_buf_end(struct msy_buf *buf, size_t start)
{
    buf->len = buf->failed == MESHSYNC_OK ? buf->len : start;
    return buf->failed;
}
/* Removes the first n bytes. n must not exceed len. */
void msy_buf_consume(struct msy_buf *buf, size_t n);
static inline meshsync_bytes msy_buf_bytes(const struct msy_buf *buf)
{
    return (meshsync_bytes){buf->data, buf->len};
}

void msy_put_be16(uint8_t *out, uint16_t value);
static inline void msy_put_be32(uint8_t *out, uint32_t value)
{
    out[0] = (uint8_t)(value >> 24);
    out[1] = (uint8_t)(value >> 16);
    out[2] = (uint8_t)(value >> 8);
    out[3] = (uint8_t)value;
}
void msy_put_be64(uint8_t *out, uint64_t value);
uint16_t msy_get_be16(const uint8_t *in);
/* Reads a big-endian integer. It is inline because key comparisons use it, and a call would cost
 * more than the comparison. */
static inline uint32_t msy_get_be32(const uint8_t *in)
{
    return (uint32_t)in[0] << 24 | (uint32_t)in[1] << 16 | (uint32_t)in[2] << 8 | in[3];
}
static inline uint64_t msy_get_be64(const uint8_t *in)
{
    return (uint64_t)msy_get_be32(in) << 32 | msy_get_be32(in + 4);
}
/* Maximum size of a varint: 64 bits need ten 7-bit groups. */
enum { MSY_VARINT_BYTES_MAX = 10 };
/* Writes a varint of at most MSY_VARINT_BYTES_MAX bytes and returns its length. */
static inline size_t msy_put_varint(uint8_t *out, uint64_t value)
{
    size_t n = 0;
    while (value >= 0x80u) {
        out[n++] = (uint8_t)(value | 0x80u);
        value >>= 7;
    }
    out[n++] = (uint8_t)value;
    return n;
}

/* A read position in a byte string. If the input is truncated or malformed, a read function returns
 * false and marks the cursor as failed. All later reads also fail and produce zeros. */
struct msy_cursor {
    const uint8_t *at;
    const uint8_t *end;
    bool failed;
};

/* The following cursor functions are inline, because the store's reads call them very often. */
static inline void msy_cursor_init(struct msy_cursor *cursor, meshsync_bytes bytes)
{
    cursor->at = bytes.data;
    /* Adding even 0 to a NULL pointer is undefined. */
    cursor->end = bytes.len == 0 ? bytes.data : bytes.data + bytes.len;
    cursor->failed = false;
}

static inline size_t msy_cursor_left(const struct msy_cursor *cursor)
{
    return cursor->failed || cursor->at == cursor->end ? 0 : (size_t)(cursor->end - cursor->at);
}

/* Consumes n bytes (n > 0) and returns a pointer to them. If fewer are left, marks the cursor as
 * failed and returns NULL. */
static inline const uint8_t *msy_cursor_take(struct msy_cursor *cursor, size_t n)
{
    if (cursor->failed || n > msy_cursor_left(cursor)) {
        cursor->failed = true;
        return NULL;
    }
    const uint8_t *at = cursor->at;
    cursor->at += n;
    return at;
}

static inline bool msy_cursor_u8(struct msy_cursor *cursor, uint8_t *out)
{
    const uint8_t *at = msy_cursor_take(cursor, 1);
    *out = at == NULL ? 0 : *at;
    return at != NULL;
}

static inline bool msy_cursor_be32(struct msy_cursor *cursor, uint32_t *out)
{
    const uint8_t *at = msy_cursor_take(cursor, 4);
    *out = at == NULL ? 0 : msy_get_be32(at);
    return at != NULL;
}

bool msy_cursor_varint_long(struct msy_cursor *cursor, uint64_t *out);

static inline bool msy_cursor_varint(struct msy_cursor *cursor, uint64_t *out)
{
    if (!cursor->failed && cursor->at != cursor->end && *cursor->at < 0x80) {
        *out = *cursor->at;
        cursor->at += 1;
        return true;
    }
    return msy_cursor_varint_long(cursor, out);
}

bool msy_cursor_be16(struct msy_cursor *cursor, uint16_t *out);
bool msy_cursor_be64(struct msy_cursor *cursor, uint64_t *out);
bool msy_cursor_bytes(struct msy_cursor *cursor, size_t n, meshsync_bytes *out);
bool msy_cursor_copy(struct msy_cursor *cursor, void *out, size_t n);

/* Compares like memcmp(). If one string is a prefix of the other, the shorter sorts first. */
int msy_bytes_compare(meshsync_bytes a, meshsync_bytes b);
bool msy_bytes_equal(meshsync_bytes a, meshsync_bytes b);
/* Returns true for well-formed UTF-8, which has no surrogates or overlong forms. */
bool msy_utf8_valid(meshsync_bytes bytes);
/*
 * Copies text and escapes it for safe display on a terminal. Control characters (C0, C1, DEL,
 * bidirectional formatting, line and paragraph separators) are written in the form \u001B. Bytes
 * that are not valid UTF-8 are written in the form \x9B. Output that does not fit in size bytes is
 * truncated at a character boundary. size must be at least 1.
 */
void msy_text_escape(const char *text, char *out, size_t size);

/* Updates a CRC32C (Castagnoli) checksum, in hardware if possible. Start with a crc of 0. */
uint32_t msy_crc32c(uint32_t crc, const void *data, size_t n);
/* The software implementation of msy_crc32c(), for other processors and for tests. */
uint32_t msy_crc32c_portable(uint32_t crc, const void *data, size_t n);

/* Writes zero-terminated base64url without padding, and returns its length. out must hold (n + 2) /
 * 3 * 4 + 1 bytes. */
size_t msy_base64url_encode(char *out, const void *data, size_t n);
/* Decodes base64url strictly: no padding, no characters outside the alphabet, and no unused bits
 * set. Returns false if the text is malformed or out is too small. */
bool msy_base64url_decode(const char *text, size_t text_len, uint8_t *out, size_t out_max,
                          size_t *out_len);
/* Writes zero-terminated, lower-case hexadecimal. out must hold 2 * n + 1 bytes. */
void msy_hex_encode(char *out, const void *data, size_t n);

static inline meshsync_bytes msy_bytes(const void *data, size_t len)
{
    return (meshsync_bytes){data, len};
}

static inline meshsync_bytes msy_key_name(const char *name)
{
    return msy_bytes(name, strlen(name));
}

#endif

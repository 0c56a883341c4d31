/* SPDX-License-Identifier: Apache-2.0 */
/* Reads, validates and writes canonical msgpack (docs/internals/format.md, section 1). Validation
 * allocates nothing and reads each byte once. msgpack-c is never given unvalidated input. */
#ifndef MSY_WIRE_MSGPACK_CHECK_H
#define MSY_WIRE_MSGPACK_CHECK_H

#include "base/buf.h"

/* Returns the length of the canonical value at the start of `bytes`, or 0 if there is none. */
size_t msy_msgpack_check(meshsync_bytes bytes);

/* A strict reader that is safe for untrusted input. It allocates nothing and never reads past the
 * end. */
enum msy_msgpack_type {
    MSY_MP_NIL,
    MSY_MP_BOOL,
    MSY_MP_UINT,
    MSY_MP_NEGINT,
    MSY_MP_FLOAT,
    MSY_MP_STR,
    MSY_MP_BIN,
    MSY_MP_ARRAY,
    MSY_MP_MAP,
    MSY_MP_EXT
};
struct msy_msgpack_head {
    enum msy_msgpack_type type;
    uint64_t number; /* Integer (two's complement), BOOL, FLOAT bits, element count or length. */
    int8_t ext_type;
    meshsync_bytes data; /* Content of a STR, BIN or EXT. */
};
/* Reads one value header, including the data of a str, bin or ext. A non-canonical encoding marks
 * the cursor as failed. */
bool msy_mp_read(struct msy_cursor *cursor, struct msy_msgpack_head *head);
bool msy_mp_uint(struct msy_cursor *cursor, uint64_t *out);
bool msy_mp_array(struct msy_cursor *cursor, uint32_t *count);
bool msy_mp_nil(struct msy_cursor *cursor); /* Consumes a nil, if present. Never marks the cursor as
                                               failed. */
bool msy_mp_str(struct msy_cursor *cursor, meshsync_bytes *out);
bool msy_mp_bin(struct msy_cursor *cursor, meshsync_bytes *out);
/* True if `bytes` holds exactly one value in msgpack's "bin 8" format. The test is inline because
 * most values have this format. */
static inline bool msy_mp_short_bin(meshsync_bytes bytes, meshsync_bytes *out)
{
    if (bytes.len < 2 || bytes.data[0] != 0xc4 || bytes.data[1] != bytes.len - 2) {
        return false;
    }
    *out = (meshsync_bytes){bytes.data + 2, bytes.len - 2};
    return true;
}
/* Copies a bin of exactly n bytes. */
bool msy_mp_bin_copy(struct msy_cursor *cursor, void *out, size_t n);
/* Reads one whole value; *raw points to its bytes. */
bool msy_mp_raw(struct msy_cursor *cursor, meshsync_bytes *raw);

/* Returns the version of msgpack-c. */
const char *msy_mp_library(void);

/* These functions append a value to a buffer with msgpack-c. The output is always canonical. */
meshsync_status msy_mp_put_nil(struct msy_buf *buf);
meshsync_status msy_mp_put_bool(struct msy_buf *buf, bool value);
meshsync_status msy_mp_put_uint(struct msy_buf *buf, uint64_t value);
meshsync_status msy_mp_put_int(struct msy_buf *buf, int64_t value);
meshsync_status msy_mp_put_float(struct msy_buf *buf, double value);
meshsync_status msy_mp_put_str(struct msy_buf *buf, meshsync_bytes value);
meshsync_status msy_mp_put_bin(struct msy_buf *buf, meshsync_bytes value);
meshsync_status msy_mp_put_ext(struct msy_buf *buf, int8_t type, meshsync_bytes value);
/* Writes only the header of an ext value, for callers that already have the data in place. `len` is
 * the length of the data. Returns the header length, at most 6. */
size_t msy_mp_ext_head(uint8_t *head, int8_t type, size_t len);
meshsync_status msy_mp_put_array(struct msy_buf *buf, uint32_t count);
meshsync_status msy_mp_put_map(struct msy_buf *buf, uint32_t count);

#endif

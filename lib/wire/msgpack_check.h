/* SPDX-License-Identifier: Apache-2.0 */
/* Checks that bytes are canonical msgpack (docs/internals/format.md, section 1). It allocates
 * nothing and reads each byte once. msgpack-c gets only checked bytes. */
#ifndef MSY_WIRE_MSGPACK_CHECK_H
#define MSY_WIRE_MSGPACK_CHECK_H

#include "base/buf.h"

/* Length of the canonical value at the beginning of bytes; 0 when there is none. */
size_t msy_msgpack_check(meshsync_bytes bytes);

/* A strict reader for checked or foreign bytes. It allocates nothing and never reads past the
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
    uint64_t number; /* UINT, NEGINT as two's complement, BOOL, FLOAT as bits, counts, lengths. */
    int8_t ext_type;
    meshsync_bytes data; /* STR, BIN, EXT. */
};
/* Reads one head, and the data of str, bin and ext. Accepts only canonical forms; others make the
 * cursor fail. */
bool msy_mp_read(struct msy_cursor *cursor, struct msy_msgpack_head *head);
bool msy_mp_uint(struct msy_cursor *cursor, uint64_t *out);
bool msy_mp_array(struct msy_cursor *cursor, uint32_t *count);
bool msy_mp_nil(struct msy_cursor *cursor); /* Reads a nil if there is one; never fails. */
bool msy_mp_str(struct msy_cursor *cursor, meshsync_bytes *out);
bool msy_mp_bin(struct msy_cursor *cursor, meshsync_bytes *out);
/* True when bytes are exactly one bin of the shortest form. This is the most frequent case, so it
 * is inline. */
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

/* Version of msgpack-c. */
const char *msy_mp_library(void);

/* Writing, by msgpack-c into a msy_buf. The result is always canonical. */
meshsync_status msy_mp_put_nil(struct msy_buf *buf);
meshsync_status msy_mp_put_bool(struct msy_buf *buf, bool value);
meshsync_status msy_mp_put_uint(struct msy_buf *buf, uint64_t value);
meshsync_status msy_mp_put_int(struct msy_buf *buf, int64_t value);
meshsync_status msy_mp_put_float(struct msy_buf *buf, double value);
meshsync_status msy_mp_put_str(struct msy_buf *buf, meshsync_bytes value);
meshsync_status msy_mp_put_bin(struct msy_buf *buf, meshsync_bytes value);
meshsync_status msy_mp_put_ext(struct msy_buf *buf, int8_t type, meshsync_bytes value);
/* Writes the head of an ext with len bytes of data, for those who have the data in place. Returns
 * its length: up to 6. */
size_t msy_mp_ext_head(uint8_t *head, int8_t type, size_t len);
meshsync_status msy_mp_put_array(struct msy_buf *buf, uint32_t count);
meshsync_status msy_mp_put_map(struct msy_buf *buf, uint32_t count);

#endif

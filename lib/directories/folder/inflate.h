/* SPDX-License-Identifier: Apache-2.0 */
/* A streaming decoder of DEFLATE (RFC 1951) and gzip (RFC 1952) in constant memory. It serves only
 * to look into archives, so it verifies no checksum, and damage merely ends the output. */
#ifndef MSY_FOLDER_INFLATE_H
#define MSY_FOLDER_INFLATE_H

#include "base/buf.h"

enum {
    MSY_INFLATE_STEP_BYTES_MAX = 64 << 10,
    MSY_INFLATE_MATCH_BYTES_MAX = 258,
    MSY_INFLATE_HISTORY_BYTES = 32 << 10,
    MSY_INFLATE_SYMBOLS_MAX = 288,
    MSY_INFLATE_CODE_BITS_MAX = 15,
    MSY_INFLATE_TABLE_BITS = 10 /* Longer codes are rare, and each block must fill the table. */
};

/* Returns the next piece of input, which stays valid until the next call, or none at the end. */
typedef meshsync_bytes (*msy_inflate_input_fn)(void *user);

struct msy_inflate_code {
    uint32_t table[1 << MSY_INFLATE_TABLE_BITS]; /* By the next bits. 0 if the code is longer. */
    uint32_t sorted[MSY_INFLATE_SYMBOLS_MAX];    /* In the order of the codes. */
    uint16_t counts[MSY_INFLATE_CODE_BITS_MAX + 1];
};

struct msy_inflate_bits {
    const uint8_t *at, *end;
    uint64_t bits;
    int32_t count; /* Negative once more bits were taken than the input has. */
};

struct msy_inflate {
    msy_inflate_input_fn input;
    void *user;
    struct msy_inflate_bits in;
    uint8_t state;
    bool is_gzip, is_last_block;
    uint32_t stored_left;
    size_t len; /* Of the output in `window`. */
    struct msy_inflate_code literals, distances;
    /* A match may exceed a step, and is copied in words. */
    uint8_t window[MSY_INFLATE_HISTORY_BYTES + 2 * MSY_INFLATE_STEP_BYTES_MAX +
                   MSY_INFLATE_MATCH_BYTES_MAX + 16];
};

/* The struct need not be zeroed. A gzip stream may have several members. */
void msy_inflate_init(struct msy_inflate *inflate, bool is_gzip, msy_inflate_input_fn input,
                      void *user);
/* Decodes the next `len` bytes (1 to STEP_BYTES_MAX), and the rest of the last match. They are
 * borrowed until the next call. Returns fewer only at the end. */
meshsync_bytes msy_inflate_next(struct msy_inflate *inflate, size_t len);

#endif

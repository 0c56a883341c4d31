/* SPDX-License-Identifier: Apache-2.0 */
/* The codec for arrays of floats that have changed a little, such as a model's weights after a step
 * of training. It parses no file format. */
#ifndef MSY_PATCH_DIFFERENCES_H
#define MSY_PATCH_DIFFERENCES_H

#include "patch/frames.h"
#include "patch/patch.h"

enum { MSY_DIFFERENCE_GROUPS = 256, MSY_DIFFERENCE_TILE_WORDS = 64 };

/* Working memory. The owner sets the first two members, and the rest needs no initial value. */
struct msy_differences {
    struct msy_zstd *zstd;
    bool uses_vectors; /* At most msy_differences_have_vectors(). It never changes a result. */
    uint8_t groups[MSY_PATCH_BLOCK_BYTES + MSY_DIFFERENCE_TILE_WORDS]; /* The group of each word. */
    uint8_t sorted[MSY_PATCH_BLOCK_BYTES]; /* The differences, in the order of their groups. */
    uint8_t gaps[MSY_PATCH_BLOCK_BYTES + 2 * MSY_DIFFERENCE_GROUPS]; /* Tokens. */
    uint8_t values[MSY_PATCH_BLOCK_BYTES];                           /* Tokens. */
    /* A value's raw bits are fewer than its word's, and a gap's fewer than the words it skips. */
    uint8_t bits[MSY_PATCH_BLOCK_BYTES + 8 * MSY_DIFFERENCE_GROUPS];
    /* Where the tokens of each group end. */
    uint32_t gap_ends[MSY_DIFFERENCE_GROUPS], value_ends[MSY_DIFFERENCE_GROUPS];
    uint32_t counts[4][MSY_DIFFERENCE_GROUPS];
    uint64_t changed[MSY_PATCH_BLOCK_BYTES / MSY_DIFFERENCE_TILE_WORDS]; /* A bit for each word. */
};

bool msy_differences_have_vectors(void);
/* `source` is as long as `plain`, which has at most MSY_PATCH_BLOCK_BYTES. Returns the encoded
 * length, or 0 if it exceeds `room`. */
size_t msy_differences_encode(struct msy_differences *work, const uint8_t *source,
                              meshsync_bytes plain, uint8_t *out, size_t room);
/* Turns the source in `bytes` into the target. Returns false if `encoded` is malformed. */
bool msy_differences_decode(struct msy_differences *work, meshsync_bytes encoded, uint8_t *bytes,
                            size_t len);

#endif

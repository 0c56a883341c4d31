/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and decodes the rest of one block (table.h). */
#ifndef MSY_PATCH_CODER_H
#define MSY_PATCH_CODER_H

#include "patch/differences.h"
#include "patch/table.h"
#include "wire/content_codec.h"

/* For one thread at a time. Its buffers are large, but only the parts in use take memory. */
struct msy_coder {
    struct msy_alloc *alloc;
    struct msy_codec *planes;
    struct msy_differences differences;
    uint8_t rest[MSY_PATCH_BLOCK_BYTES];
    uint8_t stored[MSY_PATCH_BLOCK_BYTES];
};
/* Returns NULL if memory runs out. */
struct msy_coder *msy_coder_new(struct msy_alloc *alloc, bool encodes);
void msy_coder_free(struct msy_coder *coder);

/* Chooses a codec, and encodes `rest` into coder->stored. `source` is ignored unless the block has
 * one. If the codec does not use it, the block loses its dependence on it. */
void msy_coder_encode(struct msy_coder *coder, struct msy_patch_block *block, const uint8_t *rest,
                      const uint8_t *source);
/* Decodes coder->stored into coder->rest, which holds the source before if the block has one.
 * Returns false if the bytes are malformed. */
bool msy_coder_decode(struct msy_coder *coder, const struct msy_patch_block *block);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* The zstd frames of patches. The contexts live in the caller's memory, so that zstd allocates
 * nothing. */
#ifndef MSY_PATCH_FRAMES_H
#define MSY_PATCH_FRAMES_H

#include "base/buf.h"

struct msy_zstd; /* For one thread at a time. */
/* Returns NULL if memory runs out. */
struct msy_zstd *msy_zstd_new(struct msy_alloc *alloc, bool compresses);
void msy_zstd_free(struct msy_zstd *zstd);

/* Both return the length of the frame, or 0 if it exceeds `room`. `prefix` may be empty. */
size_t msy_zstd_compress(struct msy_zstd *zstd, meshsync_bytes plain, meshsync_bytes prefix,
                         uint8_t *out, size_t room);
/* Applies only entropy coding, because a match among random tokens costs more than it saves. */
size_t msy_zstd_compress_tokens(struct msy_zstd *zstd, meshsync_bytes tokens, uint8_t *out,
                                size_t room);
/* Decodes any number of frames. Returns SIZE_MAX if they are malformed, or exceed `room`. */
size_t msy_zstd_expand(struct msy_zstd *zstd, meshsync_bytes frames, meshsync_bytes prefix,
                       uint8_t *out, size_t room);

#endif

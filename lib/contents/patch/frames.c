/* SPDX-License-Identifier: Apache-2.0 */
/* Calls zstd with static contexts. */
#include "patch/frames.h"

#define ZSTD_STATIC_LINKING_ONLY /* For static allocation, as in wire/compress.c. */
#include <zstd.h>
#include <zstd_errors.h>

enum {
    FRAMES_CODES_LITERALS = 1, /* The name of this value differs among the releases of zstd. */
    FRAMES_LEVEL = 1,
    /* The tables of lower levels have forgotten a match that lies a whole block back. */
    FRAMES_PREFIX_LEVEL = 3,
    FRAMES_TOKENS_LEVEL = -ZSTD_TARGETLENGTH_MAX /* Skips the search for matches. */
};

struct msy_zstd {
    struct msy_alloc *alloc;
    size_t bytes, pack_bytes, prefix_bytes;
    void *pack_space, *prefix_space;
    ZSTD_CCtx *pack;
    ZSTD_DCtx *unpack;
    uint64_t space[];
};

static size_t frames_align(size_t bytes)
{
    return (bytes + 7) & ~(size_t)7;
}

struct msy_zstd *msy_zstd_new(struct msy_alloc *alloc, bool compresses)
{
    const size_t unpack_bytes = frames_align(ZSTD_estimateDCtxSize());
    const size_t prefix_bytes = frames_align(ZSTD_estimateDDictSize(0, ZSTD_dlm_byRef));
    const size_t pack_bytes = compresses ? ZSTD_estimateCCtxSize(FRAMES_PREFIX_LEVEL) : 0;
    const size_t bytes = sizeof(struct msy_zstd) + unpack_bytes + prefix_bytes + pack_bytes;
    struct msy_zstd *zstd = msy_resize(alloc, NULL, 0, bytes);
    if (zstd == NULL) {
        return NULL;
    }
    *zstd = (struct msy_zstd){.alloc = alloc,
                              .bytes = bytes,
                              .pack_bytes = pack_bytes,
                              .prefix_bytes = prefix_bytes,
                              .prefix_space = zstd->space + unpack_bytes / 8,
                              .pack_space = zstd->space + (unpack_bytes + prefix_bytes) / 8};
    zstd->unpack = ZSTD_initStaticDCtx(zstd->space, unpack_bytes);
    zstd->pack = compresses ? ZSTD_initStaticCCtx(zstd->pack_space, pack_bytes) : NULL;
    if (zstd->unpack == NULL || (compresses && zstd->pack == NULL)) {
        msy_zstd_free(zstd);
        return NULL;
    }
    return zstd;
}

void msy_zstd_free(struct msy_zstd *zstd)
{
    if (zstd != NULL) {
        msy_free(zstd->alloc, zstd, zstd->bytes);
    }
}

static size_t frames_run(ZSTD_CCtx *pack, int level, meshsync_bytes plain, meshsync_bytes prefix,
                         uint8_t *out, size_t room)
{
    (void)ZSTD_CCtx_reset(pack, ZSTD_reset_session_and_parameters);
    (void)ZSTD_CCtx_setParameter(pack, ZSTD_c_compressionLevel, level);
    (void)ZSTD_CCtx_setParameter(pack, ZSTD_c_literalCompressionMode, FRAMES_CODES_LITERALS);
    (void)ZSTD_CCtx_refPrefix(pack, prefix.data, prefix.len);
    return ZSTD_compress2(pack, out, room, plain.data, plain.len);
}

static size_t frames_compress(struct msy_zstd *zstd, int level, meshsync_bytes plain,
                              meshsync_bytes prefix, uint8_t *out, size_t room)
{
    size_t len = frames_run(zstd->pack, level, plain, prefix, out, room);
    /* A static context that stays much larger than its inputs asks to be reallocated, and fails. */
    if (ZSTD_getErrorCode(len) == ZSTD_error_memory_allocation) {
        zstd->pack = ZSTD_initStaticCCtx(zstd->pack_space, zstd->pack_bytes);
        len = frames_run(zstd->pack, level, plain, prefix, out, room);
    }
    return ZSTD_isError(len) ? 0 : len;
}

size_t msy_zstd_compress(struct msy_zstd *zstd, meshsync_bytes plain, meshsync_bytes prefix,
                         uint8_t *out, size_t room)
{
    const int level = prefix.len == 0 ? FRAMES_LEVEL : FRAMES_PREFIX_LEVEL;
    return frames_compress(zstd, level, plain, prefix, out, room);
}

size_t msy_zstd_compress_tokens(struct msy_zstd *zstd, meshsync_bytes tokens, uint8_t *out,
                                size_t room)
{
    return frames_compress(zstd, FRAMES_TOKENS_LEVEL, tokens, msy_bytes(NULL, 0), out, room);
}

size_t msy_zstd_expand(struct msy_zstd *zstd, meshsync_bytes frames, meshsync_bytes prefix,
                       uint8_t *out, size_t room)
{
    /* The type is stated, since a user's bytes may begin like a zstd dictionary. */
    const ZSTD_DDict *dictionary =
        prefix.len == 0 ? NULL
                        : ZSTD_initStaticDDict(zstd->prefix_space, zstd->prefix_bytes, prefix.data,
                                               prefix.len, ZSTD_dlm_byRef, ZSTD_dct_rawContent);
    const size_t len =
        ZSTD_decompress_usingDDict(zstd->unpack, out, room, frames.data, frames.len, dictionary);
    return ZSTD_isError(len) ? SIZE_MAX : len;
}

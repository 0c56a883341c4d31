/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and decodes pieces of contents. In an array of floats, the bytes that hold the exponents
 * compress well once they are separated from the nearly random bytes of the mantissas. */
#include "wire/content_codec.h"

#define ZSTD_STATIC_LINKING_ONLY /* For static allocation, as in compress.c. */
#include <zstd.h>
#include <zstd_errors.h>

enum {
    CODEC_TRIAL_PIECES = 16, /* A choice lasts for this many pieces. */
    CODEC_SAMPLE_BYTES = 8192,
    CODEC_PLANES_BYTES_MIN = 1024,
    /* Planes have few repeats, so they get the cheapest search and rely on entropy coding. */
    CODEC_PLANE_MATCH_MIN = 7,
    CODEC_PLANE_HASH_LOG = 6,
    CODEC_PACK_BYTES = 512 << 10 /* zstd's workspace. Level 1 needs about 300 KiB for a piece. */
};

struct msy_codec {
    struct msy_alloc *alloc;
    size_t bytes;
    ZSTD_CCtx *pack;
    ZSTD_DCtx *unpack;
    uint8_t planes[MSY_CODEC_PLAIN_BYTES_MAX];
    uint8_t out[MSY_CODEC_PLAIN_BYTES_MAX + 16 * MSY_VARINT_BYTES_MAX];
    uint64_t workspace[];
};

meshsync_status msy_codec_new(struct msy_alloc *alloc, struct msy_codec **codec)
{
    const size_t bytes = sizeof **codec + CODEC_PACK_BYTES + ZSTD_estimateDCtxSize();
    struct msy_codec *made = msy_new(alloc, bytes);
    *codec = NULL;
    if (made == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    made->alloc = alloc;
    made->bytes = bytes;
    made->pack = ZSTD_initStaticCCtx(made->workspace, CODEC_PACK_BYTES);
    made->unpack =
        ZSTD_initStaticDCtx(made->workspace + CODEC_PACK_BYTES / 8, ZSTD_estimateDCtxSize());
    if (made->pack == NULL || made->unpack == NULL) {
        msy_codec_free(made);
        return MESHSYNC_E_INTERNAL;
    }
    *codec = made;
    return MESHSYNC_OK;
}

void msy_codec_free(struct msy_codec *codec)
{
    if (codec != NULL) {
        msy_free(codec->alloc, codec, codec->bytes);
    }
}

/* The next three functions are inlined for each word size, which unrolls their inner loops. */
#define CODEC_INLINE __attribute__((always_inline)) static inline

CODEC_INLINE uint64_t codec_word(const uint8_t *at, size_t stride, size_t width)
{
    uint64_t word = 0;
#pragma GCC unroll 8
    for (size_t p = 0; p < width; p++) {
        word |= (uint64_t)at[p * stride] << (8 * p);
    }
    return word;
}

CODEC_INLINE void codec_split(const uint8_t *plain, const uint8_t *base, size_t words, size_t width,
                              uint8_t *planes)
{
    for (size_t i = 0; i < words; i++) {
        uint64_t word = codec_word(plain + i * width, 1, width);
        if (base != NULL) {
            word -= codec_word(base + i * width, 1, width);
            word = (word << 1) ^ (0 - (word >> (8 * width - 1) & 1));
        }
#pragma GCC unroll 8
        for (size_t p = 0; p < width; p++) {
            planes[p * words + i] = (uint8_t)(word >> (8 * p));
        }
    }
}

CODEC_INLINE void codec_join(const uint8_t *planes, const uint8_t *base, size_t words, size_t width,
                             uint8_t *plain)
{
    for (size_t i = 0; i < words; i++) {
        uint64_t word = codec_word(planes + i, words, width);
        if (base != NULL) {
            word = ((word >> 1) ^ (0 - (word & 1))) + codec_word(base + i * width, 1, width);
        }
#pragma GCC unroll 8
        for (size_t p = 0; p < width; p++) {
            plain[i * width + p] = (uint8_t)(word >> (8 * p));
        }
    }
}

static size_t codec_run_zstd(ZSTD_CCtx *pack, meshsync_bytes plain, bool plane, uint8_t *out)
{
    (void)ZSTD_CCtx_reset(pack, ZSTD_reset_session_and_parameters);
    (void)ZSTD_CCtx_setParameter(pack, ZSTD_c_compressionLevel, 1);
    if (plane) {
        (void)ZSTD_CCtx_setParameter(pack, ZSTD_c_minMatch, CODEC_PLANE_MATCH_MIN);
        (void)ZSTD_CCtx_setParameter(pack, ZSTD_c_hashLog, CODEC_PLANE_HASH_LOG);
    }
    return ZSTD_compress2(pack, out, plain.len, plain.data, plain.len);
}

/* Returns the compressed length, or 0 if it is not below that of `plain`. */
static size_t codec_compress(struct msy_codec *codec, meshsync_bytes plain, bool plane,
                             uint8_t *out)
{
    size_t len = codec_run_zstd(codec->pack, plain, plane, out);
    /* A static context that stays much larger than its inputs asks to be reallocated, and fails.
     * A new one executes CPUID, which is too slow in a virtual machine to do for every piece. */
    if (ZSTD_getErrorCode(len) == ZSTD_error_memory_allocation) {
        codec->pack = ZSTD_initStaticCCtx(codec->workspace, CODEC_PACK_BYTES);
        len = codec_run_zstd(codec->pack, plain, plane, out);
    }
    return ZSTD_isError(len) || len >= plain.len ? 0 : len;
}

static size_t codec_encode_planes(struct msy_codec *codec, const struct msy_codec_piece *piece,
                                  struct msy_coding coding)
{
    const size_t width = coding.width & 15u, lead = coding.width >> 4;
    const size_t words = (piece->plain.len - lead) / width,
                 tail = (piece->plain.len - lead) % width;
    const uint8_t *plain = piece->plain.data + lead;
    const uint8_t *base = coding.kind == MSY_CODEC_DELTA ? piece->base.data + lead : NULL;
    uint8_t *out = codec->out;
    switch (width) {
    case 2: codec_split(plain, base, words, 2, codec->planes); break;
    case 4: codec_split(plain, base, words, 4, codec->planes); break;
    default: codec_split(plain, base, words, 8, codec->planes); break;
    }
    for (size_t p = 0; p < width; p++) {
        const meshsync_bytes plane = {codec->planes + p * words, words};
        uint8_t *packed = out + MSY_VARINT_BYTES_MAX;
        const size_t len = codec_compress(codec, plane, true, packed);
        const meshsync_bytes stored = len == 0 ? plane : msy_bytes(packed, len);
        out += msy_put_varint(out, len);
        memmove(out, stored.data, stored.len);
        out += stored.len;
    }
    memcpy(out, piece->plain.data, lead);
    memcpy(out + lead, plain + words * width, tail);
    return (size_t)(out - codec->out) + lead + tail;
}

static meshsync_bytes codec_apply(struct msy_codec *codec, const struct msy_codec_choice *choice,
                                  const struct msy_codec_piece *piece, struct msy_coding *coding)
{
    size_t len = 0;
    *coding = (struct msy_coding){choice->kind, 0};
    if (choice->kind == MSY_CODEC_ZSTD) {
        len = codec_compress(codec, piece->plain, false, codec->out);
    } else if (choice->kind != MSY_CODEC_RAW) {
        const uint64_t lead = (choice->phase - piece->offset) % choice->word_bytes;
        coding->width = (uint8_t)(lead << 4 | choice->word_bytes);
        len = codec_encode_planes(codec, piece, *coding);
    }
    if (len == 0 || len >= piece->plain.len) {
        *coding = (struct msy_coding){MSY_CODEC_RAW, 0};
        return piece->plain;
    }
    return msy_bytes(codec->out, len);
}

struct codec_trial {
    struct msy_codec *codec;
    struct msy_codec_piece sample;
    struct msy_codec_choice best;
    size_t best_len;
};

static void codec_try(struct codec_trial *trial, uint8_t kind, uint8_t word_bytes, uint8_t phase)
{
    const struct msy_codec_choice choice = {.kind = kind, .word_bytes = word_bytes, .phase = phase};
    struct msy_coding coding;
    const size_t len = codec_apply(trial->codec, &choice, &trial->sample, &coding).len;
    if (len < trial->best_len) {
        trial->best = choice;
        trial->best_len = len;
    }
}

/* Tries all codecs on the start of a piece. */
static struct msy_codec_choice codec_choose(struct msy_codec *codec,
                                            const struct msy_codec_piece *piece, bool has_base)
{
    struct codec_trial trial = {.codec = codec, .sample = *piece};
    trial.best_len = piece->plain.len < CODEC_SAMPLE_BYTES ? piece->plain.len : CODEC_SAMPLE_BYTES;
    trial.sample.plain.len = trial.best_len;
    codec_try(&trial, MSY_CODEC_ZSTD, 0, 0);
    for (uint8_t width = 2; width <= 8; width = (uint8_t)(2 * width)) {
        if (piece->word_bytes != 0 && piece->word_bytes != width) {
            continue;
        }
        codec_try(&trial, MSY_CODEC_PLANES, width, 0);
        if (has_base) {
            codec_try(&trial, MSY_CODEC_DELTA, width, 0);
        }
    }
    /* Only differences depend on where the words start. */
    if (trial.best.kind == MSY_CODEC_DELTA && piece->word_bytes == 0) {
        for (uint8_t width = 2; width <= 8; width = (uint8_t)(2 * width)) {
            for (uint8_t phase = 1; phase < width; phase++) {
                codec_try(&trial, MSY_CODEC_DELTA, width, phase);
            }
        }
    }
    return trial.best;
}

meshsync_bytes msy_codec_encode(struct msy_codec *codec, struct msy_codec_choice *choice,
                                const struct msy_codec_piece *piece, struct msy_coding *coding)
{
    const bool has_base = piece->base.len == piece->plain.len;
    const uint8_t context = (uint8_t)(piece->word_bytes << 1 | (has_base ? 1 : 0));
    /* Trials on every small file would take longer than sending it. */
    const size_t trial_min =
        has_base || piece->word_bytes != 0 ? CODEC_PLANES_BYTES_MIN : CODEC_SAMPLE_BYTES;
    if (piece->plain.len < trial_min || piece->plain.len > MSY_CODEC_PLAIN_BYTES_MAX) {
        const struct msy_codec_choice simple = {
            .kind = piece->plain.len < trial_min ? MSY_CODEC_ZSTD : MSY_CODEC_RAW};
        return codec_apply(codec, &simple, piece, coding);
    }
    if (choice->pieces_left == 0 || choice->context != context) {
        *choice = codec_choose(codec, piece, has_base);
        choice->pieces_left = piece->plain.len < CODEC_SAMPLE_BYTES ? 1 : CODEC_TRIAL_PIECES;
        choice->context = context;
    }
    choice->pieces_left--;
    return codec_apply(codec, choice, piece, coding);
}

meshsync_bytes msy_codec_encode_as(struct msy_codec *codec, meshsync_bytes plain,
                                   struct msy_coding *coding)
{
    const struct msy_codec_choice choice = {.kind = coding->kind, .word_bytes = coding->width};
    return codec_apply(codec, &choice, &(struct msy_codec_piece){.plain = plain}, coding);
}

static bool codec_expand(struct msy_codec *codec, meshsync_bytes stored, bool packed,
                         uint8_t *plain, size_t len)
{
    if (packed) {
        return ZSTD_decompressDCtx(codec->unpack, plain, len, stored.data, stored.len) == len;
    }
    if (stored.len == len && len > 0) {
        memcpy(plain, stored.data, len);
    }
    return stored.len == len;
}

bool msy_codec_decode(struct msy_codec *codec, struct msy_coding coding, meshsync_bytes encoded,
                      const uint8_t *base, uint8_t *plain, size_t len)
{
    const size_t width = coding.width & 15u, lead = coding.width >> 4;
    struct msy_cursor in;
    if (coding.kind <= MSY_CODEC_ZSTD) {
        return coding.width == 0 &&
               codec_expand(codec, encoded, coding.kind == MSY_CODEC_ZSTD, plain, len);
    }
    if (coding.kind > MSY_CODEC_DELTA || (coding.kind == MSY_CODEC_DELTA && base == NULL) ||
        (width != 2 && width != 4 && width != 8) || lead >= width || len < lead + width ||
        len > MSY_CODEC_PLAIN_BYTES_MAX) {
        return false;
    }
    const size_t words = (len - lead) / width, tail = (len - lead) % width;
    msy_cursor_init(&in, encoded);
    for (size_t p = 0; p < width; p++) {
        uint64_t packed = 0;
        meshsync_bytes stored;
        if (!msy_cursor_varint(&in, &packed) || packed > words ||
            !msy_cursor_bytes(&in, packed == 0 ? words : (size_t)packed, &stored) ||
            !codec_expand(codec, stored, packed != 0, codec->planes + p * words, words)) {
            return false;
        }
    }
    if (msy_cursor_left(&in) != lead + tail) {
        return false;
    }
    memcpy(plain, in.at, lead);
    memcpy(plain + len - tail, in.at + lead, tail);
    base = coding.kind == MSY_CODEC_DELTA ? base + lead : NULL;
    switch (width) {
    case 2: codec_join(codec->planes, base, words, 2, plain + lead); break;
    case 4: codec_join(codec->planes, base, words, 4, plain + lead); break;
    default: codec_join(codec->planes, base, words, 8, plain + lead); break;
    }
    return true;
}

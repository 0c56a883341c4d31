/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the codec of a block from a sample, and runs it. */
#include "patch/coder.h"

enum {
    CODER_SAMPLE_BYTES = 8192,
    /* Sparse differences need a longer sample than zstd, to spread the cost of their tables. */
    CODER_SOURCE_SAMPLE_BYTES = 32768,
    CODER_SETTLED_RATIO = 10,
    CODER_PIECE_BYTES = MSY_CODEC_PLAIN_BYTES_MAX,
    CODER_PIECE_HEAD_BYTES_MAX = 2 + 3
};

struct msy_coder *msy_coder_new(struct msy_alloc *alloc, bool encodes)
{
    struct msy_coder *coder = msy_resize(alloc, NULL, 0, sizeof *coder);
    if (coder == NULL) {
        return NULL;
    }
    coder->alloc = alloc;
    coder->differences.zstd = msy_zstd_new(alloc, encodes);
    coder->differences.uses_vectors = msy_differences_have_vectors();
    if (msy_codec_new(alloc, &coder->planes) != MESHSYNC_OK || coder->differences.zstd == NULL) {
        msy_coder_free(coder);
        return NULL;
    }
    return coder;
}

void msy_coder_free(struct msy_coder *coder)
{
    if (coder != NULL) {
        msy_codec_free(coder->planes);
        msy_zstd_free(coder->differences.zstd);
        msy_free(coder->alloc, coder, sizeof *coder);
    }
}

static size_t coder_min(size_t a, size_t b)
{
    return a < b ? a : b;
}

static size_t coder_encode_planes(struct msy_coder *coder, meshsync_bytes plain, uint8_t width)
{
    size_t len = 0;
    for (size_t at = 0; at < plain.len; at += CODER_PIECE_BYTES) {
        struct msy_coding coding = {MSY_CODEC_PLANES, width};
        const meshsync_bytes piece = msy_codec_encode_as(
            coder->planes, msy_bytes(plain.data + at, coder_min(plain.len - at, CODER_PIECE_BYTES)),
            &coding);
        if (len + CODER_PIECE_HEAD_BYTES_MAX + piece.len >= plain.len) {
            return 0;
        }
        coder->stored[len++] = coding.kind;
        coder->stored[len++] = coding.width;
        len += msy_put_varint(coder->stored + len, piece.len);
        memcpy(coder->stored + len, piece.data, piece.len);
        len += piece.len;
    }
    return len;
}

static bool coder_decode_planes(struct msy_coder *coder, meshsync_bytes stored, size_t len)
{
    struct msy_cursor in;
    msy_cursor_init(&in, stored);
    for (size_t at = 0; at < len; at += CODER_PIECE_BYTES) {
        struct msy_coding coding;
        meshsync_bytes piece;
        uint64_t piece_len = 0;
        (void)msy_cursor_u8(&in, &coding.kind);
        (void)msy_cursor_u8(&in, &coding.width);
        (void)msy_cursor_varint(&in, &piece_len);
        if (piece_len > stored.len || !msy_cursor_bytes(&in, (size_t)piece_len, &piece) ||
            !msy_codec_decode(coder->planes, coding, piece, NULL, coder->rest + at,
                              coder_min(len - at, CODER_PIECE_BYTES))) {
            return false;
        }
    }
    return msy_cursor_left(&in) == 0;
}

struct coder_choice {
    enum msy_patch_codec codec;
    uint8_t width; /* Of planes. */
    bool uses_source;
};

/* Encodes into coder->stored, and returns the length. Returns that of `plain`, and stores nothing,
 * if the codec saves nothing. */
static size_t coder_run(struct msy_coder *coder, struct coder_choice choice, meshsync_bytes plain,
                        const uint8_t *source)
{
    size_t len = 0;
    switch (choice.codec) {
    case MSY_PATCH_ZSTD:
        len = msy_zstd_compress(coder->differences.zstd, plain,
                                msy_bytes(source, choice.uses_source ? plain.len : 0),
                                coder->stored, plain.len - 1);
        break;
    case MSY_PATCH_PLANES: len = coder_encode_planes(coder, plain, choice.width); break;
    case MSY_PATCH_DIFFERENCES:
        len = msy_differences_encode(&coder->differences, source, plain, coder->stored,
                                     plain.len - 1);
        break;
    case MSY_PATCH_PLAIN: break;
    }
    return len == 0 ? plain.len : len;
}

/* Returns the share of the bytes that a codec leaves of a sample from the middle. */
static double coder_sample(struct msy_coder *coder, struct coder_choice choice, meshsync_bytes rest,
                           const uint8_t *source, size_t sample_bytes)
{
    const size_t len = coder_min(rest.len, sample_bytes);
    const size_t at = (rest.len - len) / 16 * 8; /* It keeps the alignment of words. */
    return (double)coder_run(coder, choice, msy_bytes(rest.data + at, len), source + at) /
           (double)len;
}

static struct coder_choice coder_choose(struct msy_coder *coder, meshsync_bytes rest,
                                        const uint8_t *source, bool has_source)
{
    static const struct coder_choice choices[] = {
        {MSY_PATCH_DIFFERENCES, 0, true}, {MSY_PATCH_ZSTD, 0, true},
        {MSY_PATCH_ZSTD, 0, false},       {MSY_PATCH_PLANES, 2, false},
        {MSY_PATCH_PLANES, 4, false},     {MSY_PATCH_PLANES, 8, false}};
    const size_t sample_bytes = has_source ? CODER_SOURCE_SAMPLE_BYTES : CODER_SAMPLE_BYTES;
    /* If nothing shrinks the sample, zstd still finds what the other parts of the block offer. */
    struct coder_choice best = {MSY_PATCH_ZSTD, 0, has_source};
    double best_share = 1;
    for (size_t i = 0; i < sizeof choices / sizeof *choices; i++) {
        /* The other trials would take longer than encoding the block, and could gain little. */
        const bool is_settled = rest.len > sample_bytes && best_share < 1.0 / CODER_SETTLED_RATIO;
        if (is_settled || (choices[i].uses_source && !has_source)) {
            continue;
        }
        /* A source makes readers fetch more of the base, so it must earn its place. */
        const double share = coder_sample(coder, choices[i], rest, source, sample_bytes) *
                             (choices[i].uses_source ? 1.05 : 1);
        if (share < best_share) {
            best = choices[i];
            best_share = share;
        }
    }
    return best;
}

void msy_coder_encode(struct msy_coder *coder, struct msy_patch_block *block, const uint8_t *rest,
                      const uint8_t *source)
{
    const meshsync_bytes plain = {rest, block->rest_len};
    struct coder_choice choice = {.codec = MSY_PATCH_PLAIN};
    if (plain.len > 0) {
        choice = coder_choose(coder, plain, source, block->has_source);
    }
    block->stored_len = (uint32_t)coder_run(coder, choice, plain, source);
    if (block->stored_len == plain.len) {
        choice = (struct coder_choice){.codec = MSY_PATCH_PLAIN};
        memcpy(coder->stored, rest, plain.len);
    }
    block->codec = choice.codec;
    if (!choice.uses_source) {
        msy_block_detach(block, MSY_SEGMENT_CHANGED);
    }
}

bool msy_coder_decode(struct msy_coder *coder, const struct msy_patch_block *block)
{
    const meshsync_bytes stored = {coder->stored, block->stored_len};
    const size_t len = block->rest_len;
    uint8_t *prefix = coder->differences.sorted; /* zstd must not overwrite its prefix. */
    switch (block->codec) {
    case MSY_PATCH_PLAIN: memcpy(coder->rest, stored.data, len); return true;
    case MSY_PATCH_ZSTD:
        memcpy(prefix, coder->rest, block->has_source ? len : 0);
        return msy_zstd_expand(coder->differences.zstd, stored,
                               msy_bytes(prefix, block->has_source ? len : 0), coder->rest,
                               len) == len;
    case MSY_PATCH_PLANES: return coder_decode_planes(coder, stored, len);
    case MSY_PATCH_DIFFERENCES:
        return block->has_source &&
               msy_differences_decode(&coder->differences, stored, coder->rest, len);
    }
    return false;
}

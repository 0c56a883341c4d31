/* SPDX-License-Identifier: Apache-2.0 */
/* Compresses and decompresses session messages with zstd streams that live in preallocated
 * memory. */
#include "wire/compress.h"

/* Enables zstd's static-allocation API, so that a stream's memory counts against the node's memory
 * limit. This API is not part of zstd's stable interface, but has not changed since version 1.3. */
#define ZSTD_STATIC_LINKING_ONLY
#include <zstd.h>

enum { UNIT_PLAIN = 0, UNIT_PACKED = 1, HASH_LOG_MAX = 14, SLACK_BYTES = 32 };

/* Each of these two structs is at the start of its own memory block. zstd's workspace follows the
 * struct and must be 8-byte aligned. */
struct msy_compressor {
    struct msy_alloc *alloc;
    ZSTD_CStream *stream; /* Points into the same memory block. */
    size_t bytes;         /* Size of the block. */
    size_t plain_bytes;   /* Input bytes in the current measurement of the compression ratio. */
    size_t packed_bytes;
    size_t bypass_bytes; /* Bytes to send uncompressed before compression is tried again. */
    bool broken;
};

struct msy_decompressor {
    struct msy_alloc *alloc;
    ZSTD_DStream *stream; /* Points into the same memory block. */
    size_t bytes;
    bool broken;
};

_Static_assert(sizeof(struct msy_compressor) % 8 == 0, "zstd's memory begins aligned");
_Static_assert(sizeof(struct msy_decompressor) % 8 == 0, "zstd's memory begins aligned");

static ZSTD_compressionParameters compress_parameters(int level)
{
    ZSTD_compressionParameters params = ZSTD_getCParams(level, 0, 0);
    params.windowLog = MSY_COMPRESS_WINDOW_LOG;
    params.hashLog = params.hashLog < HASH_LOG_MAX ? params.hashLog : HASH_LOG_MAX;
    params.chainLog = params.chainLog < HASH_LOG_MAX ? params.chainLog : HASH_LOG_MAX;
    return params;
}

static bool compress_level_valid(int level)
{
    return level >= MSY_COMPRESS_LEVEL_MIN && level <= MSY_COMPRESS_LEVEL_MAX;
}

size_t msy_compress_bytes(int level)
{
    if (!compress_level_valid(level)) {
        return 0;
    }
    return sizeof(struct msy_compressor) +
           ZSTD_estimateCStreamSize_usingCParams(compress_parameters(level));
}

size_t msy_decompress_bytes(void)
{
    return sizeof(struct msy_decompressor) +
           ZSTD_estimateDStreamSize((size_t)1 << MSY_COMPRESS_WINDOW_LOG);
}

static bool compress_set(ZSTD_CStream *stream, ZSTD_cParameter name, unsigned value)
{
    return !ZSTD_isError(ZSTD_CCtx_setParameter(stream, name, (int)value));
}

meshsync_status msy_compress_new(struct msy_alloc *alloc, int level, struct msy_compressor **out)
{
    *out = NULL;
    if (!compress_level_valid(level)) {
        return MESHSYNC_E_INVALID;
    }
    ZSTD_compressionParameters params = compress_parameters(level);
    size_t bytes = msy_compress_bytes(level);
    struct msy_compressor *compressor = msy_new(alloc, bytes);
    if (compressor == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    compressor->alloc = alloc;
    compressor->bytes = bytes;
    compressor->stream = ZSTD_initStaticCStream(compressor + 1, bytes - sizeof *compressor);
    if (compressor->stream == NULL ||
        !compress_set(compressor->stream, ZSTD_c_compressionLevel, (unsigned)level) ||
        !compress_set(compressor->stream, ZSTD_c_windowLog, params.windowLog) ||
        !compress_set(compressor->stream, ZSTD_c_hashLog, params.hashLog) ||
        !compress_set(compressor->stream, ZSTD_c_chainLog, params.chainLog) ||
        !compress_set(compressor->stream, ZSTD_c_searchLog, params.searchLog) ||
        !compress_set(compressor->stream, ZSTD_c_minMatch, params.minMatch) ||
        !compress_set(compressor->stream, ZSTD_c_targetLength, params.targetLength) ||
        !compress_set(compressor->stream, ZSTD_c_strategy, (unsigned)params.strategy)) {
        msy_compress_free(compressor);
        return MESHSYNC_E_INTERNAL;
    }
    *out = compressor;
    return MESHSYNC_OK;
}

void msy_compress_free(struct msy_compressor *compressor)
{
    if (compressor != NULL) {
        msy_free(compressor->alloc, compressor, compressor->bytes);
    }
}

/* Checks the compression ratio once enough input has been compressed. Pauses compression if the
 * data shrank by less than a sixteenth. */
static void compress_check_ratio(struct msy_compressor *compressor)
{
    if (compressor->plain_bytes < MSY_COMPRESS_SAMPLE_BYTES) {
        return;
    }
    if (compressor->packed_bytes > compressor->plain_bytes - compressor->plain_bytes / 16) {
        compressor->bypass_bytes = MSY_COMPRESS_BYPASS_BYTES;
    }
    compressor->plain_bytes = 0;
    compressor->packed_bytes = 0;
}

static meshsync_status compress_bypass(struct msy_compressor *compressor, meshsync_bytes message,
                                       struct msy_buf *unit)
{
    meshsync_status status = msy_buf_reserve(unit, message.len + 1);
    if (status == MESHSYNC_OK) {
        (void)msy_buf_append_u8(unit, UNIT_PLAIN); /* Cannot fail: space is reserved. */
        (void)msy_buf_append(unit, message.data, message.len);
        compressor->bypass_bytes -=
            compressor->bypass_bytes < message.len ? compressor->bypass_bytes : message.len;
    }
    return status;
}

meshsync_status msy_compress_put(struct msy_compressor *compressor, meshsync_bytes message,
                                 struct msy_buf *unit)
{
    if (compressor->broken) {
        return MESHSYNC_E_INTERNAL;
    }
    if (compressor->bypass_bytes > 0 || message.len < MSY_COMPRESS_PLAIN_BYTES_MIN ||
        message.len > MSY_COMPRESS_PLAIN_BYTES_MAX) {
        return compress_bypass(compressor, message, unit);
    }
    size_t capacity = ZSTD_compressBound(message.len) + SLACK_BYTES;
    meshsync_status status = msy_buf_reserve(unit, 1 + MSY_VARINT_BYTES_MAX + capacity);
    if (status != MESHSYNC_OK) {
        return status;
    }
    size_t len_before = unit->len;
    (void)msy_buf_append_u8(unit, UNIT_PACKED); /* Cannot fail: space is reserved. */
    (void)msy_buf_append_varint(unit, message.len);
    ZSTD_inBuffer in = {message.data, message.len, 0};
    ZSTD_outBuffer out = {unit->data + unit->len, capacity, 0};
    size_t left = ZSTD_compressStream2(compressor->stream, &out, &in, ZSTD_e_flush);
    if (left != 0 || in.pos != in.size) {
        compressor->broken = true;
        unit->len = len_before;
        return MESHSYNC_E_INTERNAL;
    }
    unit->len += out.pos;
    compressor->plain_bytes += message.len;
    compressor->packed_bytes += unit->len - len_before;
    compress_check_ratio(compressor);
    return MESHSYNC_OK;
}

bool msy_compress_is_packed(const uint8_t *unit)
{
    return unit[0] == UNIT_PACKED;
}

meshsync_status msy_decompress_new(struct msy_alloc *alloc, struct msy_decompressor **out)
{
    *out = NULL;
    size_t bytes = msy_decompress_bytes();
    struct msy_decompressor *decompressor = msy_new(alloc, bytes);
    if (decompressor == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    decompressor->alloc = alloc;
    decompressor->bytes = bytes;
    decompressor->stream = ZSTD_initStaticDStream(decompressor + 1, bytes - sizeof *decompressor);
    if (decompressor->stream == NULL ||
        ZSTD_isError(ZSTD_DCtx_setParameter(decompressor->stream, ZSTD_d_windowLogMax,
                                            MSY_COMPRESS_WINDOW_LOG))) {
        msy_decompress_free(decompressor);
        return MESHSYNC_E_INTERNAL;
    }
    *out = decompressor;
    return MESHSYNC_OK;
}

void msy_decompress_free(struct msy_decompressor *decompressor)
{
    if (decompressor != NULL) {
        msy_free(decompressor->alloc, decompressor, decompressor->bytes);
    }
}

/* Decompresses a message that must have exactly `announced` bytes. zstd is given one extra byte of
 * output space, so that excess output is detected. */
static bool decompress_stream(struct msy_decompressor *decompressor, struct msy_cursor *cursor,
                              size_t announced, struct msy_buf *message)
{
    ZSTD_inBuffer in = {cursor->at, msy_cursor_left(cursor), 0};
    ZSTD_outBuffer out = {message->data + message->len, announced + 1, 0};
    size_t before = SIZE_MAX;
    while (before != in.pos + out.pos) {
        before = in.pos + out.pos;
        size_t hint = ZSTD_decompressStream(decompressor->stream, &out, &in);
        if (ZSTD_isError(hint) || hint == 0) { /* 0 means that the zstd frame ended, which is not
                                                  allowed. */
            return false;
        }
    }
    return in.pos == in.size && out.pos == announced;
}

meshsync_status msy_decompress_take(struct msy_decompressor *decompressor, meshsync_bytes unit,
                                    struct msy_buf *message)
{
    struct msy_cursor cursor;
    uint8_t kind = 0;
    uint64_t announced = 0;
    msy_cursor_init(&cursor, unit);
    if (!decompressor->broken && msy_cursor_u8(&cursor, &kind) && kind == UNIT_PLAIN) {
        return msy_buf_append(message, cursor.at, msy_cursor_left(&cursor));
    }
    if (decompressor->broken || kind != UNIT_PACKED || !msy_cursor_varint(&cursor, &announced) ||
        announced < MSY_COMPRESS_PLAIN_BYTES_MIN || announced > MSY_COMPRESS_PLAIN_BYTES_MAX) {
        decompressor->broken = true;
        return MESHSYNC_E_PROTOCOL;
    }
    meshsync_status status = msy_buf_reserve(message, (size_t)announced + 1);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (!decompress_stream(decompressor, &cursor, (size_t)announced, message)) {
        decompressor->broken = true;
        return MESHSYNC_E_PROTOCOL;
    }
    message->len += (size_t)announced;
    return MESHSYNC_OK;
}

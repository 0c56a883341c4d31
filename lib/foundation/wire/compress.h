/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Compresses messages with zstd. Each space in a session has its own stream in each direction. The
 * sizes of one space's messages therefore reveal nothing about another space's content. Each
 * encoded message (a "unit") has one of two forms:
 *
 *     u8 0, message                                 uncompressed; bypasses the stream
 *     u8 1, varint message length, zstd bytes       compressed; ends with a flush
 *
 * The stream is a single zstd frame that never ends. A compressor or decompressor is one block of
 * memory whose size is known in advance. This module uses no sockets, clocks or threads.
 */
#ifndef MSY_WIRE_COMPRESS_H
#define MSY_WIRE_COMPRESS_H

#include "base/buf.h"

enum {
    /* Allowed levels. Higher levels use match finders that have a known bug in zstd 1.5.4. */
    MSY_COMPRESS_LEVEL_MIN = 1,
    MSY_COMPRESS_LEVEL_MAX = 3,
    /* Base-2 logarithm of the window size in bytes. A stream that needs a larger window is
     * rejected. */
    MSY_COMPRESS_WINDOW_LOG = 16,
    /* Only messages within this size range are compressed. Smaller messages would not shrink.
     * Without the maximum, a few bytes from a peer could force a large allocation. */
    MSY_COMPRESS_PLAIN_BYTES_MIN = 32,
    MSY_COMPRESS_PLAIN_BYTES_MAX = 1 << 20,
    /* The compression ratio is measured over samples of this size. If a sample shrinks by less than
     * a sixteenth, the next MSY_COMPRESS_BYPASS_BYTES are sent uncompressed. */
    MSY_COMPRESS_SAMPLE_BYTES = 64 << 10,
    MSY_COMPRESS_BYPASS_BYTES = 1 << 20,
};

struct msy_compressor;   /* The sending side. */
struct msy_decompressor; /* The receiving side. */

/* These functions return the memory that a compressor or decompressor allocates.
 * msy_compress_bytes() returns 0 for an invalid level. */
size_t msy_compress_bytes(int level);
size_t msy_decompress_bytes(void);

/* Creates a compressor. alloc must outlive *out. Fails with E_INVALID for a bad level or with
 * E_NO_MEMORY, and then sets *out to NULL. */
meshsync_status msy_compress_new(struct msy_alloc *alloc, int level, struct msy_compressor **out);
void msy_compress_free(struct msy_compressor *compressor);
/* Encodes one message and appends the result to `unit`. A call that fails with E_NO_MEMORY or
 * E_LIMIT has no effect. After E_INTERNAL the stream is unusable and the caller must close the
 * session. */
meshsync_status msy_compress_put(struct msy_compressor *compressor, meshsync_bytes message,
                                 struct msy_buf *unit);
/* True if the first byte of an encoded message marks the message as compressed. */
bool msy_compress_is_packed(const uint8_t *unit);

meshsync_status msy_decompress_new(struct msy_alloc *alloc, struct msy_decompressor **out);
void msy_decompress_free(struct msy_decompressor *decompressor);
/*
 * Decodes the encoded message in `unit` and appends the result to `message`. Never allocates more
 * than the size limit of `message` or MSY_COMPRESS_PLAIN_BYTES_MAX. A call that fails with
 * E_NO_MEMORY or E_LIMIT has no effect. If the input is malformed, returns E_PROTOCOL; `message` is
 * then unchanged and the stream is unusable.
 */
meshsync_status msy_decompress_take(struct msy_decompressor *decompressor, meshsync_bytes unit,
                                    struct msy_buf *message);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* The decoders of the LZMA formats and bzip2. The core library links no library that has them. They
 * serve only to look into archives, so they verify no checksum, and damage ends the output. */
#ifndef MSY_FOLDER_DECODER_H
#define MSY_FOLDER_DECODER_H

#include "base/buf.h"

struct msy_decoder {
    struct msy_alloc *alloc;
    /* Lends the next piece of input until the next call. At the end, the piece is empty. */
    meshsync_bytes (*input)(void *user);
    void *user;
    meshsync_bytes piece;
    uint64_t taken; /* Bytes of input. */
    /* E_END after the last byte or at damage. E_LIMIT if the data needs too much memory. */
    meshsync_status status;
    /* Decodes `len` bytes, or fewer once the status is not OK. */
    size_t (*read)(struct msy_decoder *decoder, uint8_t *out, size_t len);
    /* Wipes the decoded bytes, which may be a key, and frees the decoder. */
    void (*close)(struct msy_decoder *decoder);
};

enum { MSY_7Z_HEADER_BYTES = 32 };
#define MSY_XZ_MAGIC "\xfd\x37zXZ" /* With its terminating zero. */

/* Each returns NULL if memory runs out. The caller then sets `input` and `user`. Streams that were
 * concatenated are read as one. */
struct msy_decoder *msy_bzip2_open(struct msy_alloc *alloc);
/* Skips the filters that precede LZMA2. Those for executables leave most bytes as they were. */
struct msy_decoder *msy_xz_open(struct msy_alloc *alloc);
/* Yields the files of a 7z archive without their boundaries, as far as they use its default method,
 * LZMA2, or else the first stream of LZMA with the default properties. The list of files and
 * methods is at the end, where a stream reaches it too late. */
struct msy_decoder *msy_7z_open(struct msy_alloc *alloc);
/* Reads the data of a zip entry whose method is LZMA. */
struct msy_decoder *msy_zip_lzma_open(struct msy_alloc *alloc);

static inline bool msy_decoder_expect(struct msy_decoder *decoder, bool is_good)
{
    decoder->status = decoder->status == MESHSYNC_OK && !is_good ? MESHSYNC_E_END : decoder->status;
    return decoder->status == MESHSYNC_OK;
}

/* Takes up to `len` bytes of input, and returns their number. */
static inline size_t msy_decoder_take(struct msy_decoder *decoder, uint8_t *out, size_t len)
{
    size_t done = 0;
    while (done < len &&
           (decoder->piece.len > 0 || (decoder->piece = decoder->input(decoder->user)).len > 0)) {
        const size_t part = decoder->piece.len < len - done ? decoder->piece.len : len - done;
        memcpy(out + done, decoder->piece.data, part);
        decoder->piece = msy_bytes(decoder->piece.data + part, decoder->piece.len - part);
        done += part;
    }
    decoder->taken += done;
    return done;
}

#endif

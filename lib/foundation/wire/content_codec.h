/* SPDX-License-Identifier: Apache-2.0 */
/* Compression of pieces of contents, including the byte-plane codecs for model weights. Each piece
 * is encoded independently of the others. */
#ifndef MSY_WIRE_CONTENT_CODEC_H
#define MSY_WIRE_CONTENT_CODEC_H

#include "base/buf.h"

enum { MSY_CODEC_PLAIN_BYTES_MAX = 64 << 10 };
enum msy_codec_kind {
    MSY_CODEC_RAW = 0,
    MSY_CODEC_ZSTD = 1,
    MSY_CODEC_PLANES = 2,
    MSY_CODEC_DELTA = 3 /* Planes of the differences from a base. */
};

struct msy_coding {
    uint8_t kind;  /* enum msy_codec_kind. */
    uint8_t width; /* Low 4 bits: word size. High 4 bits: bytes before the first whole word. */
};

struct msy_codec_piece {
    meshsync_bytes plain;
    meshsync_bytes base; /* The corresponding bytes of the base (of equal length), or empty. */
    uint8_t word_bytes;  /* 2, 4 or 8 if known, or else 0. */
    uint64_t offset;     /* Distance from the start of the tensor, or else of the content. */
};
/* The best coding for the recent pieces of one content. Starts zeroed. */
struct msy_codec_choice {
    uint8_t kind, word_bytes, phase;
    uint8_t pieces_left; /* Until all codecs are tried again. */
    uint8_t context;     /* The word size and presence of a base at the last trial. */
};

struct msy_codec; /* Working memory of under 1 MiB, for one thread at a time. */
meshsync_status msy_codec_new(struct msy_alloc *alloc, struct msy_codec **codec);
void msy_codec_free(struct msy_codec *codec);
/* Returns the encoded piece, which is never longer than the plain one. It is valid until the next
 * call, and as long as piece->plain. */
meshsync_bytes msy_codec_encode(struct msy_codec *codec, struct msy_codec_choice *choice,
                                const struct msy_codec_piece *piece, struct msy_coding *coding);
/* The same without a base and without trials. `coding` becomes RAW if it saves nothing. */
meshsync_bytes msy_codec_encode_as(struct msy_codec *codec, meshsync_bytes plain,
                                   struct msy_coding *coding);
/* Decodes untrusted input into exactly `len` bytes, or returns false. `base` has `len` bytes for
 * MSY_CODEC_DELTA, must not overlap `plain`, and may otherwise be NULL. */
bool msy_codec_decode(struct msy_codec *codec, struct msy_coding coding, meshsync_bytes encoded,
                      const uint8_t *base, uint8_t *plain, size_t len);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the decoders of the LZMA formats and bzip2. Their output must not depend on how the input
 * and output are divided. The first byte chooses the format and the sizes of the pieces. */
#include <stdlib.h>

#include "folder/decoder.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* A few bytes of bzip2 expand to many megabytes. */
enum { OUTPUT_BYTES_MAX = 1 << 17 };

struct source {
    meshsync_bytes rest;
    size_t piece;
};

static meshsync_bytes next_piece(void *user)
{
    struct source *source = user;
    const meshsync_bytes piece = {
        source->rest.data, source->rest.len < source->piece ? source->rest.len : source->piece};
    source->rest = msy_bytes(piece.data + piece.len, source->rest.len - piece.len);
    return piece;
}

static size_t decode(struct source source, int format, size_t step, uint8_t *out)
{
    struct msy_alloc alloc;
    size_t len = 0;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    struct msy_decoder *decoder = format == 0   ? msy_xz_open(&alloc)
                                  : format == 1 ? msy_7z_open(&alloc)
                                  : format == 3 ? msy_zip_lzma_open(&alloc)
                                                : msy_bzip2_open(&alloc);
    if (decoder == NULL) {
        abort();
    }
    decoder->input = next_piece;
    decoder->user = &source;
    while (decoder->status == MESHSYNC_OK && len < OUTPUT_BYTES_MAX) {
        const size_t left = OUTPUT_BYTES_MAX - len;
        len += decoder->read(decoder, out + len, step < left ? step : left);
    }
    decoder->close(decoder);
    return len;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static uint8_t whole[OUTPUT_BYTES_MAX], parts[OUTPUT_BYTES_MAX];
    if (size == 0) {
        return 0;
    }
    const meshsync_bytes rest = {data + 1, size - 1};
    const size_t len = decode((struct source){rest, size}, data[0] % 4, OUTPUT_BYTES_MAX, whole);
    if (len != decode((struct source){rest, 1 + data[0] / 16u}, data[0] % 4,
                      1 + (size_t)data[0] * 7, parts) ||
        memcmp(whole, parts, len) != 0) {
        abort();
    }
    return 0;
}

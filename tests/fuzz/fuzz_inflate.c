/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the DEFLATE decoder. Its output must not depend on how the input and output are divided.
 * The first byte chooses the framing and the sizes of the pieces. */
#include <stdlib.h>

#include "folder/inflate.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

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

static uint32_t checksum(struct source source, bool is_gzip, size_t step)
{
    struct msy_inflate *inflate = malloc(sizeof *inflate);
    uint32_t crc = 0;
    if (inflate == NULL) {
        abort();
    }
    msy_inflate_init(inflate, is_gzip, next_piece, &source);
    for (meshsync_bytes out; (out = msy_inflate_next(inflate, step)).len > 0;) {
        if (out.len >= step + MSY_INFLATE_MATCH_BYTES_MAX) {
            abort();
        }
        crc = msy_crc32c(crc, out.data, out.len);
    }
    free(inflate);
    return crc;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) {
        return 0;
    }
    const meshsync_bytes rest = {data + 1, size - 1};
    const bool is_gzip = (data[0] & 1) != 0;
    if (checksum((struct source){rest, size}, is_gzip, MSY_INFLATE_STEP_BYTES_MAX) !=
        checksum((struct source){rest, 1 + data[0] / 16u}, is_gzip, 1 + (size_t)data[0] * 7)) {
        abort();
    }
    return 0;
}

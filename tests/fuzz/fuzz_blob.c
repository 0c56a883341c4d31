/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes blobs as a relay can forge them, and as a member can, who has their keys. The input is a
 * level, a be64 size and the bytes. */
#include <stdlib.h>

#include "courier/blob_state.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void must(bool good)
{
    if (!good) {
        abort();
    }
}

/* Seals the bytes as `part`. Returns true if they are accepted. */
static bool round_trip(struct msy_blobs *blobs, const struct msy_content_root *part,
                       meshsync_bytes bytes)
{
    static uint8_t copy[sizeof blobs->buffer];
    meshsync_bytes plain;
    const size_t len = msy_blob_seal(blobs, part, bytes).len;
    memcpy(copy, blobs->buffer, len);
    const bool opens = msy_blob_open(blobs, part, msy_bytes(copy, len), &plain);
    must(!opens || msy_bytes_equal(plain, bytes));
    must(!msy_blob_open(blobs, part, msy_bytes(copy, len - 1), &plain));
    copy[msy_get_be32(part->id) % len] ^= 1;
    must(!msy_blob_open(blobs, part, msy_bytes(copy, len), &plain));
    return opens;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static uint8_t secret[MSY_AEAD_KEY_BYTES];
    static struct msy_courier courier;
    static struct msy_blobs blobs;
    meshsync_bytes plain;
    if (size <= 9) {
        return 0;
    }
    const meshsync_bytes bytes = msy_bytes(data + 9, size - 9);
    struct msy_content_root part = {.size = msy_get_be64(data + 1),
                                    .levels = (uint8_t)(data[0] % (MSY_CONTENT_LEVELS_MAX + 1))};
    blobs.courier = &courier;
    blobs.secret = secret;
    must(!msy_blob_open(&blobs, &part, bytes, &plain));
    if (bytes.len > MSY_CHUNK_BYTES_MAX) {
        return 0;
    }
    must(!round_trip(&blobs, &part, bytes)); /* The hash is wrong. */
    msy_chunks_hash(&bytes, 1, &part.id);
    must(round_trip(&blobs, &part, bytes) == (part.levels == 0 && part.size == bytes.len));
    msy_list_hash(part.levels, bytes, part.id);
    must(!round_trip(&blobs, &part, bytes) || part.levels > 0);
    return 0;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Applies the key stream of XChaCha20-Poly1305 from any offset. */
#include "secure/aead_part.h"

#include <sodium.h>
#include <string.h>

enum { PART_STREAM_BLOCK_BYTES = 64 };

void msy_aead_decrypt_part(uint8_t *sealed, size_t offset, size_t len, const uint8_t *key)
{
    uint8_t subkey[crypto_core_hchacha20_OUTPUTBYTES];
    const size_t skip = offset % PART_STREAM_BLOCK_BYTES;
    uint8_t *at = memset(sealed + MSY_AEAD_NONCE_BYTES + offset - skip, 0, skip);
    (void)crypto_core_hchacha20(subkey, sealed, key, NULL);
    /* The first block of the stream is the key of the tag. */
    (void)crypto_stream_chacha20_xor_ic(at, at, skip + len,
                                        sealed + crypto_core_hchacha20_INPUTBYTES,
                                        1 + offset / PART_STREAM_BLOCK_BYTES, subkey);
    sodium_memzero(subkey, sizeof subkey);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Wraps libsodium's XChaCha20-Poly1305 and its guarded memory. */
#include "secure/aead.h"

#include <sodium.h>
#include <string.h>

#include "secure/crypto.h"

void msy_aead_seal(uint8_t *out, meshsync_bytes plain, meshsync_bytes context, const uint8_t *key)
{
    randombytes_buf(out, MSY_AEAD_NONCE_BYTES);
    (void)crypto_aead_xchacha20poly1305_ietf_encrypt(out + MSY_AEAD_NONCE_BYTES, NULL, plain.data,
                                                     plain.len, context.data, context.len, NULL,
                                                     out, key);
}

bool msy_aead_open(uint8_t *out, meshsync_bytes sealed, meshsync_bytes context, const uint8_t *key)
{
    return sealed.len >= MSY_AEAD_EXTRA_BYTES &&
           crypto_aead_xchacha20poly1305_ietf_decrypt(
               out, NULL, NULL, sealed.data + MSY_AEAD_NONCE_BYTES,
               sealed.len - MSY_AEAD_NONCE_BYTES, context.data, context.len, sealed.data, key) == 0;
}

void msy_derive_key(uint8_t out[MSY_AEAD_KEY_BYTES], const uint8_t *key, const char *label,
                    meshsync_bytes context)
{
    const meshsync_bytes parts[] = {{(const uint8_t *)label, strlen(label) + 1}, context};
    msy_hash_keyed(out, MSY_AEAD_KEY_BYTES, (meshsync_bytes){key, MSY_AEAD_KEY_BYTES}, parts, 2);
}

void *msy_guarded_new(size_t size)
{
    return sodium_malloc(size);
}

void msy_guarded_free(void *memory)
{
    sodium_free(memory);
}

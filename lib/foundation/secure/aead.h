/* SPDX-License-Identifier: Apache-2.0 */
/* Encrypts data at rest with XChaCha20-Poly1305, and allocates guarded memory for its keys. */
#ifndef MSY_SECURE_AEAD_H
#define MSY_SECURE_AEAD_H

#include <stdbool.h>

#include <meshsync/types.h>

enum {
    MSY_AEAD_KEY_BYTES = 32,
    MSY_AEAD_NONCE_BYTES = 24,
    MSY_AEAD_TAG_BYTES = 16,
    MSY_AEAD_EXTRA_BYTES = MSY_AEAD_NONCE_BYTES + MSY_AEAD_TAG_BYTES
};

/* Writes a nonce from the system's generator, the ciphertext and the tag. `context` is the
 * associated data. In both functions, the plaintext may have the address of the ciphertext. */
void msy_aead_seal(uint8_t *out, meshsync_bytes plain, meshsync_bytes context, const uint8_t *key);
/* Writes sealed.len - MSY_AEAD_EXTRA_BYTES bytes. Returns false if they are not authentic. */
bool msy_aead_open(uint8_t *out, meshsync_bytes sealed, meshsync_bytes context, const uint8_t *key);

/* Derives a key for one purpose: the keyed BLAKE2b of the label, a zero byte and the context. */
void msy_derive_key(uint8_t out[MSY_AEAD_KEY_BYTES], const uint8_t *key, const char *label,
                    meshsync_bytes context);

/* Returns uninitialized, locked memory between guard pages, or NULL. */
void *msy_guarded_new(size_t size);
/* Wipes and frees it. Accepts NULL. */
void msy_guarded_free(void *memory);

#endif

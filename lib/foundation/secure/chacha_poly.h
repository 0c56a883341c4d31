/* SPDX-License-Identifier: Apache-2.0 */
/* Encrypts the records of connections with ChaCha20-Poly1305 (RFC 8439). */
#ifndef MSY_SECURE_CHACHA_POLY_H
#define MSY_SECURE_CHACHA_POLY_H

#include <stdbool.h>

#include <meshsync/types.h>

enum { MSY_CHACHA_POLY_TAG_BYTES = 16 };

/* Writes the ciphertext and the tag. `context` is the associated data. */
void msy_chacha_poly_seal(uint8_t *out, meshsync_bytes plain, meshsync_bytes context,
                          const uint8_t nonce[12], const uint8_t key[32]);
/* Writes the plaintext. Returns false, without decrypting, if the message is not authentic. */
bool msy_chacha_poly_open(uint8_t *out, meshsync_bytes sealed, meshsync_bytes context,
                          const uint8_t nonce[12], const uint8_t key[32]);

#endif

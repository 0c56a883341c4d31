/* SPDX-License-Identifier: Apache-2.0 */
/* Decrypts a part of a message of secure/aead.h, for a caller that knows the part's hash. */
#ifndef MSY_SECURE_AEAD_PART_H
#define MSY_SECURE_AEAD_PART_H

#include "secure/aead.h"

/* Decrypts `len` bytes at `offset` of the ciphertext in place, and may overwrite the ciphertext
 * before them. `sealed` starts with the nonce. The result is NOT authenticated. */
void msy_aead_decrypt_part(uint8_t *sealed, size_t offset, size_t len, const uint8_t *key);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A device's identity is an Ed25519 key. Its X25519 form serves as the Noise static key. The secret
 * is kept between guard pages, in memory that is locked against swapping. If the system refuses the
 * lock, msy_identity_locked() returns false, but the memory is still guarded and wiped.
 */
#ifndef MSY_SECURE_IDENTITY_H
#define MSY_SECURE_IDENTITY_H

#include "secure/crypto.h"

#include "base/alloc.h"

struct msy_identity; /* Opaque and immutable, so any thread may use it. */

/* Creates an identity from a 32-byte seed. */
meshsync_status msy_identity_new(const uint8_t seed[MSY_SIGN_SEED_BYTES],
                                 struct msy_identity **identity, meshsync_error *error);
/* Wipes and frees an identity. NULL is allowed. */
void msy_identity_free(struct msy_identity *identity);

const uint8_t *msy_identity_public(const struct msy_identity *identity);
void msy_identity_sign(const struct msy_identity *identity, meshsync_bytes message,
                       uint8_t signature[MSY_SIGN_BYTES]);
/* Gets the Noise static key pair. The caller must wipe secret. */
void msy_identity_dh(const struct msy_identity *identity, uint8_t public_key[MSY_DH_BYTES],
                     uint8_t secret[MSY_DH_BYTES]);
/* Gets the seed for a backup. The caller must wipe the copy. */
void msy_identity_seed(const struct msy_identity *identity, uint8_t seed[MSY_SIGN_SEED_BYTES]);
bool msy_identity_locked(const struct msy_identity *identity);
/* Converts an Ed25519 public key to its X25519 form. Returns false unless the key is canonical, on
 * the curve and in the main subgroup. */
bool msy_identity_dh_public(const uint8_t public_key[MSY_SIGN_PUBLIC_BYTES],
                            uint8_t dh_public[MSY_DH_BYTES]);
/* Converts an X25519 public key back to Ed25519. The caller must first set the highest bit of
 * public_key to the sign of the x coordinate. This function writes all other bits. The result may
 * be invalid, so check it with msy_identity_dh_public(). */
void msy_identity_of_dh(const uint8_t dh_public[MSY_DH_BYTES],
                        uint8_t public_key[MSY_SIGN_PUBLIC_BYTES]);

#endif

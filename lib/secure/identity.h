/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A device's identity: an Ed25519 key, whose X25519 form is the Noise static key. The secret is in
 * guarded and locked memory. If the system refuses to lock it, the memory is only guarded and
 * wiped, and *locked is false.
 */
#ifndef MSY_SECURE_IDENTITY_H
#define MSY_SECURE_IDENTITY_H

#include "secure/crypto.h"

#include "base/alloc.h"

struct msy_identity; /* Opaque. Never changes, so any thread may use it. */

/* Makes an identity from a 32-byte seed. */
meshsync_status msy_identity_new(const uint8_t seed[MSY_SIGN_SEED_BYTES],
                                 struct msy_identity **identity, meshsync_error *error);
/* Reads folder/identity.key, or creates it (mode 0600, O_EXCL, O_NOFOLLOW, file and folder synced).
 * If several processes create it at the same time, all get the first one. E_PERMISSION: other users
 * have rights on the file, or this process has none. E_STORE_CORRUPT: it is damaged or not a
 * regular file. E_STORE_VERSION: a later version wrote it. E_NOT_FOUND: it does not exist and
 * create is false. docs/internals/identity.md describes the file byte by byte. */
meshsync_status msy_identity_load(const char *folder, bool create, struct msy_entropy entropy,
                                  struct msy_identity **identity, meshsync_error *error);
/* Writes an identity file for a seed into folder. E_EXISTS: there is one, which stays unchanged. A
 * failure leaves no file behind. */
meshsync_status msy_identity_store(const char *folder, const uint8_t seed[MSY_SIGN_SEED_BYTES],
                                   meshsync_error *error);
/* Wipes and frees an identity. NULL is allowed. */
void msy_identity_free(struct msy_identity *identity);

const uint8_t *msy_identity_public(const struct msy_identity *identity);
void msy_identity_sign(const struct msy_identity *identity, meshsync_bytes message,
                       uint8_t signature[MSY_SIGN_BYTES]);
/* Gets the Noise static key pair. The caller must wipe secret. */
void msy_identity_dh(const struct msy_identity *identity, uint8_t public_key[MSY_DH_BYTES],
                     uint8_t secret[MSY_DH_BYTES]);
/* Gets the seed for a backup. The caller must wipe it. */
void msy_identity_seed(const struct msy_identity *identity, uint8_t seed[MSY_SIGN_SEED_BYTES]);
bool msy_identity_locked(const struct msy_identity *identity);
/* Converts an Ed25519 public key to its X25519 form. False when the key is not a valid point:
 * canonical, on the curve, in the main subgroup. */
bool msy_identity_dh_public(const uint8_t public_key[MSY_SIGN_PUBLIC_BYTES],
                            uint8_t dh_public[MSY_DH_BYTES]);
/* Converts back from X25519. The caller sets the highest bit of public_key, which is the sign of x;
 * this function writes all other bits. The result may not be a valid key: check it with
 * msy_identity_dh_public. */
void msy_identity_of_dh(const uint8_t dh_public[MSY_DH_BYTES],
                        uint8_t public_key[MSY_SIGN_PUBLIC_BYTES]);

#endif

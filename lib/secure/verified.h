/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A cache of valid signatures and converted keys. Some messages trigger a membership check each
 * time, and the membership proof never changes, so one verification is enough.
 *
 * An entry is a hash of all inputs of the verification, so no other input can match it. Only
 * successes are cached. The table has a fixed size, and a new entry evicts the entry in its slot.
 */
#ifndef MSY_SECURE_VERIFIED_H
#define MSY_SECURE_VERIFIED_H

#include "base/alloc.h"
#include "secure/crypto.h"

struct msy_verified; /* Opaque and not thread-safe. */

/* Creates a cache. slots_count must be a power of two, and each slot takes 32 bytes. Returns NULL
 * if out of memory. */
struct msy_verified *msy_verified_new(struct msy_alloc *alloc, uint32_t slots_count);
/* Accepts NULL. */
void msy_verified_free(struct msy_verified *verified);
/* Like msy_verify(), but uses the cache. verified may be NULL. */
bool msy_verify_once(struct msy_verified *verified, const uint8_t signature[MSY_SIGN_BYTES],
                     meshsync_bytes message, const uint8_t public_key[MSY_SIGN_PUBLIC_BYTES]);
/* Caches a signature that this node has just made with the secret key for public_key, and that
 * therefore needs no verification. */
void msy_verified_note(struct msy_verified *verified, const uint8_t signature[MSY_SIGN_BYTES],
                       meshsync_bytes message, const uint8_t public_key[MSY_SIGN_PUBLIC_BYTES]);
/* True if dh_public is the X25519 form of the Ed25519 key device. Without the cache this costs as
 * much as verifying a signature. */
bool msy_dh_public_once(struct msy_verified *verified, const uint8_t device[MSY_SIGN_PUBLIC_BYTES],
                        const uint8_t dh_public[MSY_DH_BYTES]);
/* Returns the number of cache hits, or 0 if verified is NULL. */
uint64_t msy_verified_hits(const struct msy_verified *verified);

#endif

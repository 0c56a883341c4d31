/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A cache of valid signatures and converted keys. A peer's proof of membership is checked
 * repeatedly but never changes, so its signature needs to be verified only once.
 *
 * An entry is a hash of all inputs of the verification, so no other input can match it. Only
 * successes are cached. The table has a fixed size, and a new entry evicts the entry in its slot.
 */
#ifndef MSY_SECURE_SIGNATURE_CACHE_H
#define MSY_SECURE_SIGNATURE_CACHE_H

#include "base/alloc.h"
#include "secure/crypto.h"

struct msy_sig_cache; /* Opaque and not thread-safe. */

/* Creates a cache. slots_count must be a power of two, and each slot takes 32 bytes. Returns NULL
 * if out of memory. */
struct msy_sig_cache *msy_sig_cache_new(struct msy_alloc *alloc, uint32_t slots_count);
/* Accepts NULL. */
void msy_sig_cache_free(struct msy_sig_cache *verified);
/* Like msy_verify(), but uses the cache. verified may be NULL. */
bool msy_verify_cached(struct msy_sig_cache *verified, const uint8_t signature[MSY_SIGN_BYTES],
                       meshsync_bytes message, const uint8_t public_key[MSY_SIGN_PUBLIC_BYTES]);
/* Adds a signature to the cache without verifying it. Use this only for a signature that this node
 * has just made with the secret key for public_key. */
void msy_sig_cache_note(struct msy_sig_cache *verified, const uint8_t signature[MSY_SIGN_BYTES],
                        meshsync_bytes message, const uint8_t public_key[MSY_SIGN_PUBLIC_BYTES]);
/* True if dh_public is the X25519 form of the Ed25519 key `device`. Without the cache this costs as
 * much as verifying a signature. */
bool msy_dh_public_cached(struct msy_sig_cache *verified,
                          const uint8_t device[MSY_SIGN_PUBLIC_BYTES],
                          const uint8_t dh_public[MSY_DH_BYTES]);
/* Returns the number of cache hits, or 0 if verified is NULL. */
uint64_t msy_sig_cache_hits(const struct msy_sig_cache *verified);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* Cryptographic primitives, which wrap libsodium. Hashes are BLAKE2b unless stated otherwise.
 * msy_crypto_init() must succeed before any other function is called. */
#ifndef MSY_SECURE_CRYPTO_H
#define MSY_SECURE_CRYPTO_H

#include <stdbool.h>

#include <meshsync/types.h>

#include "base/entropy.h"
#include "base/hash_batch.h"

enum {
    MSY_HASH_BYTES = 32,
    MSY_SIGN_PUBLIC_BYTES = 32,
    MSY_SIGN_SEED_BYTES = 32,
    MSY_SIGN_BYTES = 64,
    MSY_DH_BYTES = 32,
    MSY_LTHASH_BYTES = 2048
};

struct msy_hasher;

/* May be called several times and from any thread. */
meshsync_status msy_crypto_init(void);
/* Returns the version of libsodium. */
const char *msy_crypto_library(void);
/* Returns the operating system's random number generator. */
struct msy_entropy msy_crypto_entropy(void);

/* Hashes the concatenation of parts. out_len must be 16 to 64. */
void msy_hash(uint8_t *out, size_t out_len, const meshsync_bytes *parts, size_t parts_count);
/* Like msy_hash(), but keyed. The key must have 16 to 64 bytes. */
void msy_hash_keyed(uint8_t *out, size_t out_len, meshsync_bytes key, const meshsync_bytes *parts,
                    size_t parts_count);
/* Computes 32-byte hashes of four messages at once. Unused messages have len 0. */
void msy_hash_four(struct msy_short four[MSY_SHORTS]);
/* Computes the 32-byte hashes of messages of any lengths, four at a time if possible. */
void msy_hash_many(const meshsync_bytes *messages, size_t count, uint8_t (*hashes)[MSY_HASH_BYTES]);
/* SipHash-2-4 with a 16-byte key, for hash tables whose keys peers can choose. */
uint64_t msy_hash_short(const uint8_t key[16], meshsync_bytes bytes);

/* Writes the first n bytes of the ChaCha20 (IETF) key stream for key and nonce. */
void msy_stream(uint8_t *out, size_t n, const uint8_t key[32], const uint8_t nonce[12]);
/* Writes only the given 64-byte block of the ChaCha20 key stream. */
void msy_stream_part(uint8_t out[64], uint32_t number, const uint8_t key[32],
                     const uint8_t nonce[12]);

/* The homomorphic digest (LtHash16: 1,024 little-endian sums modulo 2^16). Additions and removals
 * commute. An element is identified by a 32-byte key and a 12-byte nonce, which msy_stream()
 * expands. */
struct msy_lthash {
    uint8_t sums[MSY_LTHASH_BYTES];
};
void msy_lthash_add(struct msy_lthash *sum, const uint8_t key[32], const uint8_t nonce[12]);
void msy_lthash_remove(struct msy_lthash *sum, const uint8_t key[32], const uint8_t nonce[12]);
struct msy_lthash_element {
    uint8_t key[32];
    uint8_t nonce[12];
};
/* Adds elements if `factor` is 1, or removes them if it is -1. It is faster than single calls. */
void msy_lthash_update(struct msy_lthash *sum, const struct msy_lthash_element *elements,
                       size_t count, int16_t factor);
/* Adds all elements of `other` to `sum`. */
void msy_lthash_merge(struct msy_lthash *sum, const struct msy_lthash *other);

void msy_sign(uint8_t signature[MSY_SIGN_BYTES], meshsync_bytes message,
              const uint8_t seed[MSY_SIGN_SEED_BYTES]);
void msy_sign_public(uint8_t public_key[MSY_SIGN_PUBLIC_BYTES],
                     const uint8_t seed[MSY_SIGN_SEED_BYTES]);
/* Verifies a signature by libsodium's rules (canonical encoding, no points of small order), so
 * every replica reaches the same result. */
bool msy_verify(const uint8_t signature[MSY_SIGN_BYTES], meshsync_bytes message,
                const uint8_t public_key[MSY_SIGN_PUBLIC_BYTES]);

/* The hash functions above, packaged in the interface that lib/foundation/wire/change.h expects. */
extern const struct msy_hasher msy_hasher_default;

void msy_wipe(void *secret, size_t n);
/* Compares in constant time. */
bool msy_secret_equal(const void *a, const void *b, size_t n);

#endif

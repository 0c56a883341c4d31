/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The cryptographic functions. They wrap libsodium, so that only this folder includes sodium.h. All
 * hashes are BLAKE2b. Call msy_crypto_init successfully before any other function.
 */
#ifndef MSY_SECURE_CRYPTO_H
#define MSY_SECURE_CRYPTO_H

#include <stdbool.h>

#include <meshsync/types.h>

#include "base/entropy.h"
#include "base/short.h"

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
/* Version of libsodium. */
const char *msy_crypto_library(void);
/* The random generator of the system. */
struct msy_entropy msy_crypto_entropy(void);

/* Hash of the concatenation of parts; out_len 16 to 64. */
void msy_hash(uint8_t *out, size_t out_len, const meshsync_bytes *parts, size_t parts_count);
/* Keyed (key 16 to 64 bytes). */
void msy_hash_keyed(uint8_t *out, size_t out_len, meshsync_bytes key, const meshsync_bytes *parts,
                    size_t parts_count);
/* Computes 32-byte hashes of four messages at once. Unused messages have len 0. */
void msy_hash_four(struct msy_short four[MSY_SHORTS]);
/* SipHash-2-4 with a 16-byte key, for hash tables whose keys peers can choose. */
uint64_t msy_hash_short(const uint8_t key[16], meshsync_bytes bytes);

/* out = the ChaCha20 (IETF) key stream of key and nonce from block 0. */
void msy_stream(uint8_t *out, size_t n, const uint8_t key[32], const uint8_t nonce[12]);
/* Computes only the block with this number. */
void msy_stream_part(uint8_t out[64], uint32_t number, const uint8_t key[32],
                     const uint8_t nonce[12]);

/* The homomorphic digest (LtHash16: 1,024 sums modulo 2^16, little endian). Adding and removing
 * commute; an element is named by a 32-byte key and a 12-byte nonce, and expanded by msy_stream. */
struct msy_lthash {
    uint8_t sums[MSY_LTHASH_BYTES];
};
void msy_lthash_add(struct msy_lthash *sum, const uint8_t key[32], const uint8_t nonce[12]);
void msy_lthash_remove(struct msy_lthash *sum, const uint8_t key[32], const uint8_t nonce[12]);
/* Adds a sum of other elements to a sum. */
void msy_lthash_join(struct msy_lthash *sum, const struct msy_lthash *other);

void msy_sign(uint8_t signature[MSY_SIGN_BYTES], meshsync_bytes message,
              const uint8_t seed[MSY_SIGN_SEED_BYTES]);
void msy_sign_public(uint8_t public_key[MSY_SIGN_PUBLIC_BYTES],
                     const uint8_t seed[MSY_SIGN_SEED_BYTES]);
/* Verifies a signature by libsodium's rules (canonical, no small order), which are the same at
 * every replica. */
bool msy_verify(const uint8_t signature[MSY_SIGN_BYTES], meshsync_bytes message,
                const uint8_t public_key[MSY_SIGN_PUBLIC_BYTES]);

/* These functions for the changes of lib/wire/change.h. */
extern const struct msy_hasher msy_hasher_default;

void msy_wipe(void *secret, size_t n);
/* Compares in constant time. */
bool msy_secret_equal(const void *a, const void *b, size_t n);

#endif

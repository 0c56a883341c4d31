/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a device's key pair in protected memory and signs with it. */
#include "secure/identity.h"

#include <sodium.h>
#include <string.h>

#include "base/error.h"

/* A device's keys. The structure is allocated between guard pages by sodium_malloc(), not by the
 * node's allocator. The allocation ends at a page boundary and may be unaligned, so all members are
 * bytes. */
struct msy_identity {
    uint8_t seed[MSY_SIGN_SEED_BYTES];
    uint8_t sign_secret[crypto_sign_SECRETKEYBYTES];
    uint8_t dh_secret[MSY_DH_BYTES];
    uint8_t public_key[MSY_SIGN_PUBLIC_BYTES];
    uint8_t dh_public[MSY_DH_BYTES];
    bool locked;
};
_Static_assert(_Alignof(struct msy_identity) == 1, "guarded memory is not aligned");

meshsync_status msy_identity_new(const uint8_t seed[MSY_SIGN_SEED_BYTES], struct msy_identity **out,
                                 meshsync_error *error)
{
    *out = NULL;
    if (msy_crypto_init() != MESHSYNC_OK) {
        return msy_fail(error, MESHSYNC_E_RESOURCE, "no system source of randomness");
    }
    struct msy_identity *identity = (struct msy_identity *)sodium_malloc(sizeof *identity);
    if (identity == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory for the identity");
    }
    memcpy(identity->seed, seed, sizeof identity->seed);
    (void)crypto_sign_seed_keypair(identity->public_key, identity->sign_secret, seed);
    (void)crypto_sign_ed25519_sk_to_curve25519(identity->dh_secret, identity->sign_secret);
    (void)crypto_scalarmult_base(identity->dh_public, identity->dh_secret);
    /* sodium_malloc() does not report a failure to lock the memory. Lock it again to find out
     * whether locking works. */
    identity->locked = sodium_mlock(identity, sizeof *identity) == 0;
    (void)sodium_mprotect_readonly(identity); /* On failure, the guard pages still protect the
                                                 keys. */
    *out = identity;
    return MESHSYNC_OK;
}

void msy_identity_free(struct msy_identity *identity)
{
    sodium_free(identity); /* Wipes the block. Accepts NULL. */
}

const uint8_t *msy_identity_public(const struct msy_identity *identity)
{
    return identity->public_key;
}

void msy_identity_sign(const struct msy_identity *identity, meshsync_bytes message,
                       uint8_t signature[MSY_SIGN_BYTES])
{
    (void)crypto_sign_detached(signature, NULL, message.data, message.len, identity->sign_secret);
}

void msy_identity_dh(const struct msy_identity *identity, uint8_t public_key[MSY_DH_BYTES],
                     uint8_t secret[MSY_DH_BYTES])
{
    memcpy(public_key, identity->dh_public, MSY_DH_BYTES);
    memcpy(secret, identity->dh_secret, MSY_DH_BYTES);
}

void msy_identity_seed(const struct msy_identity *identity, uint8_t seed[MSY_SIGN_SEED_BYTES])
{
    memcpy(seed, identity->seed, MSY_SIGN_SEED_BYTES);
}

bool msy_identity_locked(const struct msy_identity *identity)
{
    return identity->locked;
}

/* Converts an Ed25519 public key to X25519. A key and its negation give the same result. This is
 * harmless, because the owner of either secret key can derive the other. */
bool msy_identity_dh_public(const uint8_t public_key[MSY_SIGN_PUBLIC_BYTES],
                            uint8_t dh_public[MSY_DH_BYTES])
{
    return crypto_core_ed25519_is_valid_point(public_key) == 1 &&
           crypto_sign_ed25519_pk_to_curve25519(dh_public, public_key) == 0;
}

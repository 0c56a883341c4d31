/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a node's keys in guarded memory, and derives the key of their file from a secret. */
#include "secure/keyring.h"

#include <sodium.h>
#include <string.h>

#include <meshsync/encryption.h>

#include "base/callback_wrappers.h"
#include "base/error.h"
#include "secure/aead.h"
#include "secure/secret_copy.h"

/* The shortest secret for the minimal cost: 128 random bits in hexadecimal. */
enum { KEYRING_RANDOM_BYTES_MIN = 32, UNLOCK_PREFIX_BYTES = 16 };

static const char unlock_prefix[] = "meshsync-unlock:";

static const struct msy_key_head keyring_costs[] = {
    [MESHSYNC_COST_DEFAULT] = {.passes = 3, .memory_kib = 256 << 10},
    [MESHSYNC_COST_LOW] = {.passes = 2, .memory_kib = 64 << 10},
    [MESHSYNC_COST_MINIMAL] = {.passes = 1, .memory_kib = 8}};

/* A callback's answer, in guarded memory. */
struct secret {
    size_t len;
    uint8_t bytes[MESHSYNC_SECRET_BYTES_MAX];
    bool is_unlock_key;
    uint8_t keys[2][MSY_KEYRING_KEY_BYTES]; /* The file key and store key of an unlock key. */
};

meshsync_status msy_keyring_new(struct msy_keyring **ring, meshsync_error *error)
{
    *ring = NULL;
    if (msy_crypto_init() != MESHSYNC_OK) {
        return msy_fail(error, MESHSYNC_E_RESOURCE, "no system source of randomness");
    }
    *ring = msy_guarded_new(sizeof **ring);
    if (*ring == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory for the keys");
    }
    memset(*ring, 0, sizeof **ring);
    (*ring)->lock_fd = -1;
    return MESHSYNC_OK;
}

void msy_keyring_free(struct msy_keyring *ring)
{
    msy_guarded_free(ring);
}

int32_t msy_key_cost(const struct msy_key_head *head)
{
    int32_t cost = MESHSYNC_COST_DEFAULT;
    while (head->flags != 0 && cost < MESHSYNC_COST_MINIMAL &&
           head->memory_kib < keyring_costs[cost].memory_kib) {
        cost++;
    }
    return cost;
}

/* The caller frees *out, also after a failure. */
static meshsync_status secret_ask(const meshsync_options *options, int32_t purpose,
                                  struct secret **out, meshsync_error *error)
{
    const char *what =
        purpose == MESHSYNC_SECRET_NEW ? "a new secret is needed" : "this node is locked";
    meshsync_error why = {.status = MESHSYNC_OK};
    struct secret *secret = msy_guarded_new(sizeof *secret);
    *out = secret;
    if (secret == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory for the secret");
    }
    memset(secret, 0, sizeof *secret);
    if (options == NULL || options->secret == NULL) {
        return msy_fail(error, MESHSYNC_E_SECRET,
                        "%s: supply the secret through meshsync_options.secret", what);
    }
    const meshsync_status status =
        msy_call_secret(options, purpose, secret->bytes, &secret->len, &why);
    if (status != MESHSYNC_OK) {
        const meshsync_status result = status == MESHSYNC_E_CANCELLED ? status : MESHSYNC_E_SECRET;
        return why.message[0] != '\0' ? msy_fail(error, result, "%.247s", why.message)
                                      : msy_fail(error, result, "%s: no secret was supplied", what);
    }
    if (secret->len == 0 || secret->len > sizeof secret->bytes) {
        return msy_fail(error, MESHSYNC_E_SECRET, "%s: the secret is %s", what,
                        secret->len == 0 ? "empty" : "too long");
    }
    secret->is_unlock_key = secret->len == MESHSYNC_UNLOCK_KEY_BYTES &&
                            msy_secret_equal(secret->bytes, unlock_prefix, UNLOCK_PREFIX_BYTES) &&
                            sodium_hex2bin((uint8_t *)secret->keys, sizeof secret->keys,
                                           (const char *)secret->bytes + UNLOCK_PREFIX_BYTES,
                                           2 * sizeof secret->keys, NULL, NULL, NULL) == 0;
    return msy_secret_check_absent(options->path, msy_bytes(secret->bytes, secret->len), error);
}

static meshsync_status secret_derive(const struct secret *secret, struct msy_keyring *ring,
                                     meshsync_error *error)
{
    const struct msy_key_head *head = &ring->head;
    if (crypto_pwhash(ring->file_key, sizeof ring->file_key, (const char *)secret->bytes,
                      secret->len, head->salt, head->passes, (size_t)head->memory_kib << 10,
                      crypto_pwhash_ALG_ARGON2ID13) != 0) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY,
                        "deriving a key from the secret needs %u MiB of memory: allow more, or "
                        "protect the key at a lower cost",
                        (unsigned)((head->memory_kib + 1023) >> 10));
    }
    return MESHSYNC_OK;
}

/* Derives a file key that has never been used before. */
static meshsync_status secret_renew(const struct secret *secret, struct msy_keyring *ring,
                                    meshsync_error *error)
{
    if (secret->is_unlock_key) {
        return msy_fail(error, MESHSYNC_E_SECRET,
                        "an unlock key cannot protect new keys: supply a secret");
    }
    randombytes_buf(ring->head.salt, sizeof ring->head.salt);
    return secret_derive(secret, ring, error);
}

meshsync_status msy_keyring_protect(struct msy_keyring *ring, const meshsync_options *options,
                                    meshsync_error *error)
{
    struct secret *secret = NULL;
    meshsync_status status = secret_ask(options, MESHSYNC_SECRET_NEW, &secret, error);
    if (status == MESHSYNC_OK && options->cost == MESHSYNC_COST_MINIMAL &&
        secret->len < KEYRING_RANDOM_BYTES_MIN) {
        status = msy_fail(error, MESHSYNC_E_INVALID,
                          "the minimal cost is only for random secrets of at least %d bytes: use "
                          "such a secret, or a higher cost",
                          (int)KEYRING_RANDOM_BYTES_MIN);
    }
    if (status == MESHSYNC_OK) {
        ring->head.flags |= MSY_KEY_PROTECTED;
        ring->head.passes = keyring_costs[options->cost].passes;
        ring->head.memory_kib = keyring_costs[options->cost].memory_kib;
        status = secret_renew(secret, ring, error);
    }
    msy_guarded_free(secret);
    return status;
}

static meshsync_status keyring_use_unlock_key(struct msy_keyring *ring, const struct secret *secret,
                                              enum msy_key_use use, meshsync_error *error)
{
    memcpy(ring->file_key, secret->keys[0], sizeof ring->file_key);
    if (msy_key_file_decode(ring, NULL) == MESHSYNC_OK) {
        return MESHSYNC_OK;
    }
    if (use != MSY_KEY_READ || (ring->head.flags & MSY_KEY_ENCRYPTED) == 0) {
        return msy_fail(error, MESHSYNC_E_SECRET, MSY_KEY_STALE_TEXT);
    }
    /* Workers must outlive a change of the secret. The store checks this key. */
    ring->head.flags = MSY_KEY_PROTECTED | MSY_KEY_ENCRYPTED;
    ring->is_unchecked = true;
    memcpy(ring->keys.store_key, secret->keys[1], sizeof ring->keys.store_key);
    return MESHSYNC_OK;
}

meshsync_status msy_keyring_unlock(struct msy_keyring *ring, const meshsync_options *options,
                                   enum msy_key_use use, meshsync_error *error)
{
    struct secret *secret = NULL;
    if (ring->head.flags == 0) {
        const meshsync_status status = msy_key_file_decode(ring, error);
        return status == MESHSYNC_OK && use == MSY_KEY_RENEW
                   ? msy_keyring_protect(ring, options, error)
                   : status;
    }
    if (use != MSY_KEY_RENEW && sodium_is_zero(ring->file_key, sizeof ring->file_key) == 0 &&
        msy_key_file_decode(ring, NULL) == MESHSYNC_OK) {
        return MESHSYNC_OK; /* The file was read again, and has the same secret. */
    }
    meshsync_status status = secret_ask(options, MESHSYNC_SECRET_EXISTING, &secret, error);
    if (status == MESHSYNC_OK && secret->is_unlock_key) {
        status = keyring_use_unlock_key(ring, secret, use, error);
    } else if (status == MESHSYNC_OK) {
        status = secret_derive(secret, ring, error);
        status = status == MESHSYNC_OK ? msy_key_file_decode(ring, error) : status;
    }
    if (status == MESHSYNC_OK && use == MSY_KEY_RENEW) {
        status = secret_renew(secret, ring, error);
    }
    msy_guarded_free(secret);
    return status;
}

void msy_keyring_export(const struct msy_keyring *ring, const uint8_t *store_key, uint8_t *out)
{
    enum { HEX_BYTES = 2 * MSY_KEYRING_KEY_BYTES };
    static const uint8_t none[MSY_KEYRING_KEY_BYTES] = {0};
    char text[MESHSYNC_UNLOCK_KEY_BYTES + 1];
    _Static_assert(sizeof text == UNLOCK_PREFIX_BYTES + 2 * HEX_BYTES + 1,
                   "two keys follow the prefix");
    memcpy(text, unlock_prefix, sizeof unlock_prefix);
    (void)sodium_bin2hex(text + UNLOCK_PREFIX_BYTES, HEX_BYTES + 1, ring->file_key, sizeof none);
    (void)sodium_bin2hex(text + UNLOCK_PREFIX_BYTES + HEX_BYTES, HEX_BYTES + 1,
                         store_key != NULL ? store_key : none, sizeof none);
    memcpy(out, text, MESHSYNC_UNLOCK_KEY_BYTES);
    msy_wipe(text, sizeof text);
}

void msy_keyring_promote(struct msy_keyring *ring)
{
    struct msy_keys *keys = &ring->keys;
    memmove(keys->previous + 1, keys->previous, sizeof keys->previous - sizeof keys->seed);
    memcpy(keys->previous[0], keys->seed, sizeof keys->seed);
    memcpy(keys->seed, keys->pending, sizeof keys->seed);
    msy_wipe(keys->pending, sizeof keys->pending);
    keys->has_pending = 0;
    keys->previous_count += 1;
}

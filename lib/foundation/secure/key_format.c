/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and decodes both versions of the key file (docs/internals/identity.md). */
#include <sodium.h>
#include <string.h>

#include "base/buf.h"
#include "base/error.h"
#include "secure/aead.h"
#include "secure/keyring.h"

enum {
    KEY_VERSION_AT = 6,
    KEY_FLAGS_AT = 7,
    KEY_SEED_AT = 8, /* Version 1. */
    KEY_PASSES_AT = 8,
    KEY_MEMORY_AT = 12,
    KEY_SALT_AT = 16,
    KEY_NONCE_AT = 32,
    KEY_BODY_AT = KEY_NONCE_AT + MSY_AEAD_NONCE_BYTES,
    KEY_TAG_AT = KEY_BODY_AT + sizeof(struct msy_keys),
    KEY_CHECK_BYTES = 8,
    KEY_V1_BYTES = KEY_SEED_AT + MSY_SIGN_SEED_BYTES + KEY_CHECK_BYTES,
    KEY_V2_BYTES = KEY_TAG_AT + MSY_AEAD_TAG_BYTES + KEY_CHECK_BYTES,
    /* The most that a file may demand, so that a foreign one takes seconds and not hours. */
    KEY_PASSES_MAX = 8,
    KEY_MEMORY_KIB_MAX = 1 << 20,
    KEY_MEMORY_KIB_MIN = 8 /* The least that Argon2id accepts. */
};
_Static_assert(KEY_V1_BYTES == 48 && (int)KEY_V2_BYTES == (int)MSY_KEY_FILE_BYTES_MAX,
               "the sizes are fixed");

static const uint8_t key_magic[KEY_VERSION_AT] = {'M', 'S', 'Y', 'K', 'E', 'Y'};

static void key_check(const struct msy_key_file *file, uint8_t check[16])
{
    const meshsync_bytes part = {file->bytes, file->len - KEY_CHECK_BYTES};
    msy_hash(check, 16, &part, 1);
}

static bool key_is_zero(const uint8_t *bytes, size_t len)
{
    return sodium_is_zero(bytes, len) == 1;
}

void msy_key_file_encode(const struct msy_keyring *ring, struct msy_key_file *file)
{
    const struct msy_keys *keys = &ring->keys;
    const bool is_v1 = ring->head.flags == 0 && keys->has_pending == 0 && keys->previous_count == 0;
    uint8_t *bytes = file->bytes;
    uint8_t check[16];
    memset(file, 0, sizeof *file);
    file->len = is_v1 ? KEY_V1_BYTES : KEY_V2_BYTES;
    memcpy(bytes, key_magic, sizeof key_magic);
    bytes[KEY_VERSION_AT] = is_v1 ? 1 : 2;
    bytes[KEY_FLAGS_AT] = ring->head.flags;
    if (is_v1) {
        memcpy(bytes + KEY_SEED_AT, keys->seed, sizeof keys->seed);
    } else if (ring->head.flags == 0) {
        memcpy(bytes + KEY_BODY_AT, keys, sizeof *keys);
    } else {
        msy_put_be32(bytes + KEY_PASSES_AT, ring->head.passes);
        msy_put_be32(bytes + KEY_MEMORY_AT, ring->head.memory_kib);
        memcpy(bytes + KEY_SALT_AT, ring->head.salt, sizeof ring->head.salt);
        msy_aead_seal(bytes + KEY_NONCE_AT, msy_bytes(keys, sizeof *keys),
                      msy_bytes(bytes, KEY_NONCE_AT), ring->file_key);
    }
    key_check(file, check);
    memcpy(bytes + file->len - KEY_CHECK_BYTES, check, KEY_CHECK_BYTES);
}

static meshsync_status key_damaged(const char *place, const char *how, meshsync_error *error)
{
    return msy_fail_because(error, MESHSYNC_E_STORE_CORRUPT, MESHSYNC_REASON_KEY_FILE_DAMAGED,
                            "%.150s/" MSY_KEY_FILE_NAME " is %s; restore it from a backup", place,
                            how);
}

static meshsync_status key_parse_head(const uint8_t *bytes, const char *place,
                                      struct msy_key_head *head, meshsync_error *error)
{
    head->flags = bytes[KEY_FLAGS_AT];
    head->passes = msy_get_be32(bytes + KEY_PASSES_AT);
    head->memory_kib = msy_get_be32(bytes + KEY_MEMORY_AT);
    memcpy(head->salt, bytes + KEY_SALT_AT, sizeof head->salt);
    if (head->flags > (MSY_KEY_PROTECTED | MSY_KEY_ENCRYPTED | MSY_KEY_CONVERTING) ||
        head->passes > KEY_PASSES_MAX || head->memory_kib > KEY_MEMORY_KIB_MAX) {
        return msy_fail(error, MESHSYNC_E_STORE_VERSION,
                        "%.150s/" MSY_KEY_FILE_NAME
                        " has unknown flags or too high a cost; use a later release",
                        place);
    }
    const bool valid = (head->flags & MSY_KEY_PROTECTED) != 0
                           ? head->passes > 0 && head->memory_kib >= KEY_MEMORY_KIB_MIN
                           : key_is_zero(bytes + KEY_FLAGS_AT, KEY_BODY_AT - KEY_FLAGS_AT) &&
                                 key_is_zero(bytes + KEY_TAG_AT, MSY_AEAD_TAG_BYTES);
    return valid ? MESHSYNC_OK : key_damaged(place, "damaged: invalid header", error);
}

meshsync_status msy_key_file_parse(const struct msy_key_file *file, const char *place,
                                   struct msy_key_head *head, meshsync_error *error)
{
    const uint8_t *bytes = file->bytes;
    uint8_t check[16];
    memset(head, 0, sizeof *head);
    if (file->len < KEY_SEED_AT || memcmp(bytes, key_magic, sizeof key_magic) != 0) {
        return key_damaged(place, "not an identity file", error);
    }
    const unsigned version = bytes[KEY_VERSION_AT];
    const size_t len = version == 1 ? KEY_V1_BYTES : KEY_V2_BYTES;
    if (version != 1 && version != 2) {
        return msy_fail(error, MESHSYNC_E_STORE_VERSION,
                        "%.150s/" MSY_KEY_FILE_NAME
                        " has version %u, expected 1 or 2; use a later release",
                        place, version);
    }
    if (file->len != len) {
        return key_damaged(place, file->len < len ? "truncated" : "too long", error);
    }
    key_check(file, check);
    if (!msy_secret_equal(check, bytes + len - KEY_CHECK_BYTES, KEY_CHECK_BYTES) ||
        (version == 1 && bytes[KEY_FLAGS_AT] != 0)) {
        return key_damaged(place, "damaged: wrong checksum", error);
    }
    return version == 1 ? MESHSYNC_OK : key_parse_head(bytes, place, head, error);
}

meshsync_status msy_key_file_decode(struct msy_keyring *ring, meshsync_error *error)
{
    struct msy_keys *keys = &ring->keys;
    const uint8_t *bytes = ring->file.bytes;
    memset(keys, 0, sizeof *keys);
    if (bytes[KEY_VERSION_AT] == 1) {
        memcpy(keys->seed, bytes + KEY_SEED_AT, sizeof keys->seed);
    } else if (ring->head.flags == 0) {
        memcpy(keys, bytes + KEY_BODY_AT, sizeof *keys);
    } else if (!msy_aead_open((uint8_t *)keys,
                              msy_bytes(bytes + KEY_NONCE_AT, sizeof *keys + MSY_AEAD_EXTRA_BYTES),
                              msy_bytes(bytes, KEY_NONCE_AT), ring->file_key)) {
        return msy_fail(error, MESHSYNC_E_SECRET, "this node is locked: the secret is wrong");
    }
    if (keys->has_pending > 1 ||
        keys->has_pending + keys->previous_count > MSY_KEYRING_PREVIOUS_MAX) {
        return msy_fail_because(error, MESHSYNC_E_STORE_CORRUPT, MESHSYNC_REASON_KEY_FILE_DAMAGED,
                                MSY_KEY_FILE_NAME " lists too many keys; restore it from a backup");
    }
    return MESHSYNC_OK;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the key file's decoder. What it accepts must be within the limits and survive encoding.
 * Bits of the first input byte give the rest a valid length, tag and checksum. */
#include <stdlib.h>
#include <string.h>

#include "base/buf.h"
#include "secure/aead.h"
#include "secure/keyring.h"

enum { NONCE_AT = 32, BODY_AT = 56, CHECK_BYTES = 8 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void must(bool good)
{
    if (!good) {
        abort();
    }
}

static bool decodes(struct msy_keyring *ring)
{
    meshsync_error error = {0};
    meshsync_status status = msy_key_file_parse(&ring->file, "", &ring->head, &error);
    if (status == MESHSYNC_OK) {
        must(ring->head.passes <= 8 && ring->head.memory_kib <= 1 << 20);
        status = msy_key_file_decode(ring, &error);
    }
    must(error.status == status);
    return status == MESHSYNC_OK;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct msy_keyring ring = {.file_key = {1}};
    uint8_t *bytes = ring.file.bytes;
    uint8_t check[16];
    if (size == 0 || size - 1 > sizeof ring.file.bytes || msy_crypto_init() != MESHSYNC_OK) {
        return 0;
    }
    memcpy(bytes, data + 1, size - 1);
    ring.file.len = (data[0] & 1) != 0 ? MSY_KEY_FILE_BYTES_MAX : size - 1;
    if ((data[0] & 2) != 0) {
        msy_aead_seal(bytes + NONCE_AT, msy_bytes(bytes + BODY_AT, sizeof ring.keys),
                      msy_bytes(bytes, NONCE_AT), ring.file_key);
    }
    if ((data[0] & 4) != 0 && ring.file.len >= CHECK_BYTES) {
        const meshsync_bytes part = {bytes, ring.file.len - CHECK_BYTES};
        msy_hash(check, sizeof check, &part, 1);
        memcpy(bytes + part.len, check, CHECK_BYTES);
    }
    if (!decodes(&ring)) {
        return 0;
    }
    if (ring.keys.has_pending != 0) {
        msy_keyring_promote(&ring);
    }
    const struct msy_keys keys = ring.keys;
    must(keys.previous_count <= MSY_KEYRING_PREVIOUS_MAX);
    msy_key_file_encode(&ring, &ring.file);
    must(decodes(&ring));
    must(memcmp(&keys, &ring.keys, bytes[6] == 1 ? sizeof keys.seed : sizeof keys) == 0);
    return 0;
}

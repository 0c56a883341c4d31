/* SPDX-License-Identifier: Apache-2.0 */
/* Derives the secrets for a cold tier, and encrypts the earlier ones. */
#include "secure/tier_secrets.h"

#include "base/buf.h"
#include "secure/crypto.h"

#define TIER_ROW_LABEL "meshsync cold secrets"

void msy_tier_secrets_read(struct msy_tier_secrets *secrets, const uint8_t *seed,
                           meshsync_bytes row)
{
    const meshsync_bytes none = {NULL, 0};
    uint8_t key[MSY_AEAD_KEY_BYTES];
    msy_derive_key(secrets->newest_first[0], seed, "meshsync cold secret", none);
    msy_derive_key(key, seed, TIER_ROW_LABEL, none);
    secrets->count = 1;
    if (row.len > MSY_AEAD_EXTRA_BYTES && row.len <= MSY_TIER_ROW_BYTES_MAX &&
        msy_aead_open((uint8_t *)secrets->newest_first + sizeof key, row, none, key)) {
        secrets->count += (uint32_t)((row.len - MSY_AEAD_EXTRA_BYTES) / sizeof key);
    }
    msy_wipe(key, sizeof key);
}

meshsync_bytes msy_tier_secrets_write(const struct msy_tier_secrets *secrets,
                                      const uint8_t *next_seed, uint8_t row[MSY_TIER_ROW_BYTES_MAX])
{
    const meshsync_bytes none = {NULL, 0};
    uint8_t key[MSY_AEAD_KEY_BYTES];
    const size_t len = (secrets->count - (secrets->count == MSY_TIER_SECRETS_MAX)) * sizeof key;
    msy_derive_key(key, next_seed, TIER_ROW_LABEL, none);
    msy_aead_seal(row, msy_bytes(secrets->newest_first, len), none, key);
    msy_wipe(key, sizeof key);
    return msy_bytes(row, len + MSY_AEAD_EXTRA_BYTES);
}

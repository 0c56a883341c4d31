/* SPDX-License-Identifier: Apache-2.0 */
/* Each device key has a secret that leads to the keys of a cold tier (docs/internals/cold-tier.md).
 * A rotation saves the earlier secrets in the store, because the tier may not learn of the new key
 * before the old one is discarded. They cannot sign or decrypt anything else. */
#ifndef MSY_SECURE_TIER_SECRETS_H
#define MSY_SECURE_TIER_SECRETS_H

#include "secure/aead.h"

enum {
    MSY_TIER_SECRETS_MAX = 17,
    MSY_TIER_ROW_BYTES_MAX = (MSY_TIER_SECRETS_MAX - 1) * MSY_AEAD_KEY_BYTES + MSY_AEAD_EXTRA_BYTES
};

struct msy_tier_secrets {
    uint32_t count;
    uint8_t newest_first[MSY_TIER_SECRETS_MAX][MSY_AEAD_KEY_BYTES];
};

/* Gets the secret of a device key, and those in `row` if it was written for that key. */
void msy_tier_secrets_read(struct msy_tier_secrets *secrets, const uint8_t *seed,
                           meshsync_bytes row);
/* Returns the row for the next device key. */
meshsync_bytes msy_tier_secrets_write(const struct msy_tier_secrets *secrets,
                                      const uint8_t *next_seed,
                                      uint8_t row[MSY_TIER_ROW_BYTES_MAX]);

#endif

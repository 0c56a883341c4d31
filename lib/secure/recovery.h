/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The text of a recovery key, which people keep on paper and type again: "msr1" and fourteen groups
 * of four characters without those that look alike. docs/guides/access.md says what the key is for.
 */
#ifndef MSY_SECURE_RECOVERY_H
#define MSY_SECURE_RECOVERY_H

#include "secure/crypto.h"

enum { MSY_RECOVERY_TEXT_BYTES = 75 }; /* With the final zero. */

/* Writes the text of an Ed25519 seed. It is secret; the caller must wipe it. */
void msy_recovery_write(const uint8_t seed[MSY_SIGN_SEED_BYTES],
                        char text[MSY_RECOVERY_TEXT_BYTES]);
/* Reads it, in any letter case, with or without what stands between the groups. E_INVALID: a
 * character or more is wrong; the seed is then all zeros. The caller must wipe it. */
meshsync_status msy_recovery_read(const char *text, uint8_t seed[MSY_SIGN_SEED_BYTES],
                                  meshsync_error *error);

#endif

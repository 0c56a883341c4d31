/* SPDX-License-Identifier: Apache-2.0 */
/* The text form of a recovery key, designed to be kept on paper and retyped. It is "msr1" followed
 * by fourteen groups of four characters, from an alphabet without look-alikes.
 * docs/guides/access.md explains the purpose of the key. */
#ifndef MSY_SECURE_RECOVERY_KEY_H
#define MSY_SECURE_RECOVERY_KEY_H

#include "secure/crypto.h"

enum { MSY_RECOVERY_TEXT_BYTES = 75 }; /* Includes the terminating NUL. */

/* Encodes an Ed25519 seed as text. The text is secret, so the caller must wipe it. */
void msy_recovery_write(const uint8_t seed[MSY_SIGN_SEED_BYTES],
                        char text[MSY_RECOVERY_TEXT_BYTES]);
/* Parses a recovery key, ignoring letter case and separators. Returns E_INVALID, with a zeroed
 * seed, if the text is malformed or fails its checksum. The caller must wipe the seed. */
meshsync_status msy_recovery_read(const char *text, uint8_t seed[MSY_SIGN_SEED_BYTES],
                                  meshsync_error *error);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* Recognizes write keys: read keys whose grant also allows a push (docs/internals/ticket.md). */
#ifndef MSY_ACCESS_WRITE_KEY_H
#define MSY_ACCESS_WRITE_KEY_H

#include "access/membership.h"

enum {
    MSY_WRITE_KEY_ACTIONS = MSY_ACTION_READ | MSY_ACTION_WRITE | MSY_ACTION_DELETE | MSY_ACTION_TAG,
    /* Earlier releases would await a key's acknowledgements, but cannot read such a space. */
    MSY_WRITE_KEY_SPACE_VERSION_MIN = 4
};

/* A note on each change with which a job writes files: the timestamp of the last erasure that it
 * has compared them with, in 16 hexadecimal digits. A later erasure also covers these writes. */
#define MSY_WRITE_KEY_NOTE "meshsync.checked"

enum msy_write_key {
    MSY_WRITE_KEY_NONE, /* A read key, or no key. */
    MSY_WRITE_KEY_VALID,
    MSY_WRITE_KEY_CLOSING, /* A second grant has announced its revocation. */
    MSY_WRITE_KEY_REVOKED
};

struct msy_perms;
/* `perms` may be NULL. */
enum msy_write_key msy_perms_write_key(const struct msy_perms *perms, const uint8_t device[32]);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Resolves references to a device across its key rotations.
 *
 * A key inherits the references to the key that it succeeds while neither is revoked. A thief can
 * rotate too, so after a revocation it inherits only if an administrator has confirmed it, or one
 * of its successors, with a grant. `access replace` and `access recover` write such a grant.
 */
#ifndef MSY_ACCESS_KEY_LINEAGE_H
#define MSY_ACCESS_KEY_LINEAGE_H

#include "access/permissions_snapshot.h"
#include "secure/succession.h"

struct msy_key_source {
    struct msy_store_txn *txn;
    uint32_t space;
    struct msy_perms *perms; /* NULL in a version 1 space. */
};

/* A key, followed by the keys from which it inherits, newest first. */
struct msy_key_chain {
    uint8_t keys[MSY_SUCCESSION_LINKS_MAX + 1][32];
    uint32_t count;
};

meshsync_status msy_keys_inherited(const struct msy_key_source *at, const uint8_t device[32],
                                   struct msy_key_chain *chain);
/* Replaces `device` with the last key that inherits from it, if there is one. */
meshsync_status msy_keys_current(const struct msy_key_source *at, uint8_t device[32]);
/* Replaces `other` with the next member, in order of id, that is an earlier or later key of
 * `device`, inheriting or not. Needs at->perms. Returns E_END after the last. */
meshsync_status msy_keys_next_other(const struct msy_key_source *at, const uint8_t device[32],
                                    uint8_t other[32]);
/* The same, for the keys that share the fate of `device`. That spares `heir`, which may be NULL,
 * each later key that an administrator has confirmed, and the successors of both. */
meshsync_status msy_keys_next_shared(const struct msy_key_source *at, const uint8_t device[32],
                                     const uint8_t *heir, uint8_t other[32]);

#endif

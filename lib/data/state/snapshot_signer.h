/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides who may sign a snapshot, and which snapshots the revocation of a stolen device voids.
 * These functions only read. In all of them, `perms` is NULL for a version 1 space.
 *
 * A signer's right is judged by the access records in the snapshot's own cut. Replacing a signer
 * therefore never strands a node that relies on its last snapshot.
 */
#ifndef MSY_STATE_SNAPSHOT_SIGNER_H
#define MSY_STATE_SNAPSHOT_SIGNER_H

#include "state/compact_stability.h"

/* Which changes a device may seal. */
enum msy_signer_role {
    MSY_SIGNER_NONE = 0,
    MSY_SIGNER_ADMINISTRATOR = 1, /* Those that all other administrators have acknowledged. */
    MSY_SIGNER_MEMBER = 2,        /* All that it has, as a member of a version 1 space. */
    MSY_SIGNER_NAMED = 3          /* All that it has. It also signs unasked. */
};

/* Returns the role of a device with these permissions, in a space of version 2 or later. */
enum msy_signer_role msy_signer_role(struct msy_rules_answer rights, uint32_t space_version);
/* Sets *valid if the signer had a role at the certificate's cut. The space must have the access
 * records of that cut. */
meshsync_status msy_signer_valid(const struct msy_checkpoints *in, const struct msy_perms *perms,
                                 const struct msy_cert *cert, bool *valid);

enum msy_theft_verdict {
    MSY_THEFT_NONE = 0, /* No revocation of a stolen device affects the snapshot. */
    /* The snapshot must not be accepted any more. But the administrator had seen its whole cut, so
     * a node that already holds it may go on. An honest signer's older snapshots are of this
     * kind. */
    MSY_THEFT_UNLISTED = 1,
    MSY_THEFT_VOID = 2
};
meshsync_status msy_theft_judge(const struct msy_checkpoints *in, const struct msy_perms *perms,
                                const struct msy_cert *cert, enum msy_theft_verdict *verdict);
/* Sets *found if this node holds a void snapshot, and then copies its signer to `signer`. */
meshsync_status msy_theft_find_held(const struct msy_checkpoints *in, const struct msy_perms *perms,
                                    uint8_t signer[32], bool *found);

/* The memory for the lists in the revocation of a stolen device. */
struct msy_theft {
    struct msy_buf valid, seen;
};
void msy_theft_init(struct msy_theft *theft, struct msy_alloc *alloc);
void msy_theft_fini(struct msy_theft *theft);
/* Marks `decision` as the revocation of a stolen device. The snapshots of `device` that this node
 * holds stay valid. The decision borrows from `theft`. */
meshsync_status msy_theft_describe(struct msy_theft *theft, struct msy_store_txn *txn,
                                   uint32_t space, const uint8_t device[32],
                                   struct msy_decision *decision);

#endif

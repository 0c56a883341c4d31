/* SPDX-License-Identifier: Apache-2.0 */
/* Invitations: creating tickets, listing their invite records, and withdrawing them. All functions
 * block. */
#ifndef MSY_NODE_INVITE_CREATE_WITHDRAW_H
#define MSY_NODE_INVITE_CREATE_WITHDRAW_H

#include <meshsync/access.h>

#include "node/common.h"

/* The properties of a new ticket. In a version 1 space only the expiry time can be chosen. */
struct msy_invite_spec {
    uint64_t expires_ms; /* As in meshsync_space_invite(). */
    uint64_t uses;       /* Number of devices to admit, or 0 for any number. */
    uint32_t actions;    /* Bit mask of enum msy_action. */
    bool own;            /* True if the ticket is for the inviter's own devices. */
};

/* Creates a ticket and writes it to `text`, a buffer of MESHSYNC_TICKET_TEXT_BYTES_MAX bytes.
 * Returns E_REFUSED if this device may not invite, or if the space has version 1 and `spec` needs
 * version 2. */
meshsync_status msy_invites_create(meshsync_space *space, const struct msy_invite_spec *spec,
                                   char *text, meshsync_error *error);
/* Iterates over the invitations in order of id. Start with an id of zeros; each call replaces
 * *invite with the next one. Returns E_END after the last one. */
meshsync_status msy_invites_next(meshsync_space *space, bool only_open, meshsync_invite *invite,
                                 meshsync_error *error);
/* Implements meshsync_invite_withdraw_flags(). */
meshsync_status msy_invites_withdraw(meshsync_space *space, const uint8_t id[32], uint32_t flags,
                                     meshsync_error *error);

/* Selects the invitations that a revocation withdraws. All pointers are borrowed. */
struct msy_invites_closing {
    meshsync_space *space;
    struct msy_store_txn *txn;
    struct msy_perms *perms;
    const uint8_t *author;  /* The signer of the revocation. */
    meshsync_bytes revoked; /* The ids of the revoked devices. */
    bool unlimited;         /* Also select every invitation without a use limit. */
    bool all;
};
/* Replaces `id`, which starts as zeros, with the next one selected, or returns E_END. Adds its
 * withdrawal to `request`, unless that is NULL. */
meshsync_status msy_invites_close_next(const struct msy_invites_closing *closing, uint8_t id[32],
                                       struct msy_request *request);
/* Returns a static string that explains why a ticket did not admit a device. Call this for a device
 * whose access reason is MSY_ACCESS_CLOSED. */
const char *msy_invites_why_closed(struct msy_store_txn *txn, const meshsync_space *space,
                                   const uint8_t ticket[32]);
/* Implements meshsync_read_key_create() and meshsync_write_key_create(). */
meshsync_status msy_invites_create_key(meshsync_space *space, const char *name, bool writes,
                                       char *text, meshsync_error *error);

#endif

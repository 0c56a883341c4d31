/* SPDX-License-Identifier: Apache-2.0 */
/* Invitations: making tickets, looking at what is on record of them, and ending them. All functions
 * block. */
#ifndef MSY_NODE_INVITES_H
#define MSY_NODE_INVITES_H

#include <meshsync/access.h>

#include "node/common.h"

/* What a ticket shall give. In a space of version 1 only its end can be chosen. */
struct msy_invite_wish {
    uint64_t expires_ms; /* Unix ms; 0: never. */
    uint64_t uses;       /* Devices that it lets in; 0: any number. */
    uint32_t actions;    /* Sum of enum msy_action. */
    bool own;            /* For devices of the maker's own. */
};

/* Makes a ticket. text has MESHSYNC_TICKET_TEXT_BYTES_MAX bytes. E_REFUSED: this device may not
 * invite, or not give that much; or the space is of version 1. */
meshsync_status msy_invites_make(meshsync_space *space, const struct msy_invite_wish *wish,
                                 char *text, meshsync_error *error);
/* Replaces an invitation by the one with the next id; begin with an id of zeros. E_END. */
meshsync_status msy_invites_next(meshsync_space *space, meshsync_invite *invite,
                                 meshsync_error *error);
/* Ends an invitation now. E_NOT_FOUND. E_REFUSED: another device made it. */
meshsync_status msy_invites_withdraw(meshsync_space *space, const uint8_t id[32],
                                     meshsync_error *error);
/* Why a ticket has not admitted its holder (MSY_ACCESS_CLOSED), as a static text. */
const char *msy_invites_why_closed(struct msy_store_txn *txn, const meshsync_space *space,
                                   const uint8_t ticket[32]);

#endif

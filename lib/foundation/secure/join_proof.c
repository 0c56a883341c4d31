/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the proof that a joining device holds a ticket. */
#include "secure/join_proof.h"

#include <string.h>

#include "secure/crypto.h"

void msy_join_proof_make(const uint8_t space[MESHSYNC_SPACE_ID_BYTES],
                         const uint8_t invite_seed[32], const uint8_t device[32],
                         uint8_t invite[32], uint8_t proof[64])
{
    struct msy_ticket ticket;
    memset(&ticket, 0, sizeof ticket);
    memcpy(ticket.space, space, sizeof ticket.space);
    memcpy(ticket.invite_seed, invite_seed, sizeof ticket.invite_seed);
    msy_sign_public(invite, invite_seed);
    msy_ticket_prove(&ticket, device, proof);
    msy_ticket_wipe(&ticket);
}

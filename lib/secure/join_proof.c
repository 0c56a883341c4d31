/* SPDX-License-Identifier: Apache-2.0 */
/* Creates and verifies the proof that a joining device holds a ticket. The msy_ticket functions are
 * declared in secure/ticket.h. */
#include "secure/join_proof.h"

#include <string.h>

#include "secure/crypto.h"

enum { JOIN_BYTES = MESHSYNC_SPACE_ID_BYTES + MSY_SIGN_PUBLIC_BYTES };

static const char join_label[] = "meshsync join 1";

static meshsync_bytes ticket_join_bytes(uint8_t out[sizeof join_label - 1 + JOIN_BYTES],
                                        const uint8_t *space, const uint8_t *device)
{
    size_t label_len = sizeof join_label - 1;
    memcpy(out, join_label, label_len);
    memcpy(out + label_len, space, MESHSYNC_SPACE_ID_BYTES);
    memcpy(out + label_len + MESHSYNC_SPACE_ID_BYTES, device, MSY_SIGN_PUBLIC_BYTES);
    return (meshsync_bytes){out, label_len + JOIN_BYTES};
}

void msy_ticket_prove(const struct msy_ticket *ticket, const uint8_t device[MSY_SIGN_PUBLIC_BYTES],
                      uint8_t proof[MSY_SIGN_BYTES])
{
    uint8_t message[sizeof join_label - 1 + JOIN_BYTES];
    msy_sign(proof, ticket_join_bytes(message, ticket->space, device), ticket->invite_seed);
}

bool msy_ticket_check_cached(struct msy_sig_cache *verified,
                             const uint8_t space[MESHSYNC_SPACE_ID_BYTES],
                             const uint8_t invite[MSY_SIGN_PUBLIC_BYTES],
                             const uint8_t device[MSY_SIGN_PUBLIC_BYTES],
                             const uint8_t proof[MSY_SIGN_BYTES])
{
    uint8_t message[sizeof join_label - 1 + JOIN_BYTES];
    return msy_verify_cached(verified, proof, ticket_join_bytes(message, space, device), invite);
}

bool msy_ticket_check(const uint8_t space[MESHSYNC_SPACE_ID_BYTES],
                      const uint8_t invite[MSY_SIGN_PUBLIC_BYTES],
                      const uint8_t device[MSY_SIGN_PUBLIC_BYTES],
                      const uint8_t proof[MSY_SIGN_BYTES])
{
    return msy_ticket_check_cached(NULL, space, invite, device, proof);
}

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

/* SPDX-License-Identifier: Apache-2.0 */
/* What a joining device shows to prove that it holds a ticket. */
#ifndef MSY_SECURE_CLAIM_H
#define MSY_SECURE_CLAIM_H

#include "secure/ticket.h"

/* Derives the invite key and the proof from the ticket's secret. */
void msy_claim_make(const uint8_t space[MESHSYNC_SPACE_ID_BYTES], const uint8_t invite_seed[32],
                    const uint8_t device[32], uint8_t invite[32], uint8_t proof[64]);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* The join proof, which a joining device presents to show that it holds a ticket. */
#ifndef MSY_SECURE_JOIN_PROOF_H
#define MSY_SECURE_JOIN_PROOF_H

#include "secure/ticket_format.h"

/* Derives the public invite key and the device's join proof from the ticket's secret seed. */
void msy_join_proof_make(const uint8_t space[MESHSYNC_SPACE_ID_BYTES],
                         const uint8_t invite_seed[32], const uint8_t device[32],
                         uint8_t invite[32], uint8_t proof[64]);

#endif

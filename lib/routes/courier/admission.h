/* SPDX-License-Identifier: Apache-2.0 */
/* Gets devices into a mailbox, and through it into the space. */
#ifndef MSY_COURIER_ADMISSION_H
#define MSY_COURIER_ADMISSION_H

#include "courier/courier.h"

/* A decrypted join request. The pointers are borrowed from its bytes. */
struct msy_join_request {
    uint64_t read; /* The last item that the device had read. */
    bool told;     /* The device knows that its ticket was refused. */
    const uint8_t *invite, *proof;
    meshsync_bytes changes; /* The device's first changes, each after its be32 length. */
};
/* Returns false if the bytes are malformed, or have a change that is not by `device`. */
bool msy_join_request_parse(meshsync_bytes bytes, const uint8_t device[32],
                            struct msy_change_header *scratch, struct msy_join_request *request);

/* Connects, and returns E_REFUSED unless the relay lets this device read. */
meshsync_status msy_courier_enter(struct msy_courier *courier, meshsync_error *error);
/* Explains with E_REFUSED why this device cannot sync. A newcomer or member posts a request. */
meshsync_status msy_courier_request(struct msy_courier *courier, meshsync_error *error);
/* Handles another device's join request. */
meshsync_status msy_courier_admit(struct msy_courier *courier, const struct msy_mailbox_item *item,
                                  meshsync_error *error);
/* Gives the relay the view's recipients, unless it has got them. */
meshsync_status msy_courier_allow(struct msy_courier *courier, meshsync_error *error);

/* Asks the relay to show this mailbox to the members that still ask for a lost predecessor. */
meshsync_status msy_courier_forward(struct msy_courier *courier, meshsync_error *error);

/* These need an open view. */

/* Sets *secret to that of the mailbox ticket for a place, or to NULL if this node has none. */
meshsync_status msy_courier_ticket(const struct msy_courier *courier,
                                   const struct msy_relay_place *place, const uint8_t **secret);
/* Computes the proof that `sender` has the space's discovery secret. */
meshsync_status msy_courier_prove(const struct msy_courier *courier, const uint8_t sender[32],
                                  uint8_t proof[MSY_NOTE_PROOF_BYTES]);
/* Decides whether a device with a gap accepts an envelope's redactions. It cannot check the
 * sender's rights, which may depend on the redacted changes. As in a direct session, the sender
 * must have the discovery secret, and must not be known as revoked. */
meshsync_status msy_courier_newcomer_trusts(const struct msy_courier *courier,
                                            const uint8_t sender[32], meshsync_bytes note_bytes,
                                            bool *trusts);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* Gets devices into a mailbox, and through it into the space. */
#ifndef MSY_COURIER_ADMISSION_H
#define MSY_COURIER_ADMISSION_H

#include "courier/courier.h"

/* A decrypted join request. The pointers are borrowed from its bytes. */
struct msy_join_request {
    uint64_t read; /* The last item that the device had read. */
    const uint8_t *invite, *proof;
    meshsync_bytes changes; /* The device's first changes, each after its be32 length. */
};
/* Returns false if the bytes are malformed, or have a change that is not by `device`. */
bool msy_join_request_parse(meshsync_bytes bytes, const uint8_t device[32],
                            struct msy_change_header *scratch, struct msy_join_request *request);

/* Connects, and returns E_REFUSED unless the relay lets this device read. */
meshsync_status msy_courier_enter(struct msy_courier *courier, meshsync_error *error);
/* Explains with E_REFUSED why this device cannot sync. If it is joining, posts its request. */
meshsync_status msy_courier_request(struct msy_courier *courier, meshsync_error *error);
/* Handles another device's join request. */
meshsync_status msy_courier_admit(struct msy_courier *courier, const struct msy_mailbox_item *item,
                                  meshsync_error *error);
/* Gives the relay the view's members, unless it has got them. */
meshsync_status msy_courier_allow(struct msy_courier *courier, meshsync_error *error);

#endif

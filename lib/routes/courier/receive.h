/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a mailbox, applies its envelopes, and accounts for them in the ledger. */
#ifndef MSY_COURIER_RECEIVE_H
#define MSY_COURIER_RECEIVE_H

#include "courier/courier.h"

/* Reads to the end of the mailbox. Returns E_END if the order's budget is used up first. */
meshsync_status msy_courier_receive(struct msy_courier *courier, meshsync_error *error);
/* Applies the envelopes from the first stuck one again. */
meshsync_status msy_courier_reread(struct msy_courier *courier, meshsync_error *error);

#endif

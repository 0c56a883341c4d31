/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One step of a courier. It can be cut off at any point, and the next step begins at the left:
 *
 *   enter --> read --> allow --> plan --> send --+
 *     |        ^  |               |              |
 *     |        +--|---------------|--------------+
 *     v           v               v
 *   request    request          drop
 *   (guest)    (joining)        (administrator)
 */
#ifndef MSY_COURIER_STEP_H
#define MSY_COURIER_STEP_H

#include "courier/courier.h"

/* Returns E_REFUSED while this device is not admitted to the space or to the mailbox. `error` must
 * not be NULL. */
meshsync_status msy_courier_step(struct msy_courier *courier, const struct msy_courier_order *order,
                                 meshsync_error *error);
/* True if the mailbox lacks a change of this node to a critical collection. Uses no network. */
bool msy_courier_has_critical(struct msy_courier *courier);

#endif

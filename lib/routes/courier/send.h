/* SPDX-License-Identifier: Apache-2.0 */
/* Uploads envelopes. Both functions use the courier's open view. */
#ifndef MSY_COURIER_SEND_H
#define MSY_COURIER_SEND_H

#include "courier/courier.h"

/* True if an envelope is due even without changes, as for signed snapshots or requests. */
bool msy_courier_has_extras(const struct msy_courier *courier);
/* Sends what `base` lacks, as a full envelope if it is empty. Returns E_CONFLICT if a recipient
 * was revoked meanwhile. */
meshsync_status msy_courier_send(struct msy_courier *courier, const struct msy_vector *base,
                                 meshsync_error *error);
/* Continues an interrupted upload instead. Returns E_END, and leaves the view open, if there is
 * none. A budget may pause either upload, which is no failure. */
meshsync_status msy_courier_resume(struct msy_courier *courier, meshsync_error *error);

#endif

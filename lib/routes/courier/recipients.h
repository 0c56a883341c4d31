/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which members the envelopes of a mailbox address. If there are too many, the sender of
 * the root chooses, and the others follow, so that they need not agree on a ranking. */
#ifndef MSY_COURIER_RECIPIENTS_H
#define MSY_COURIER_RECIPIENTS_H

#include "courier/receipt.h"

/* These three need an open view. */

/* Sets the recipients of the view and of the ledger. */
meshsync_status msy_recipients_choose(struct msy_courier *courier);
/* Follows the choice of a full envelope, if it has only members, and all required ones. */
meshsync_status msy_recipients_adopt(struct msy_courier *courier, const struct msy_receipt *receipt,
                                     const struct msy_note *note);
/* Makes an omitted member a recipient again, at most daily. Closes the view. */
meshsync_status msy_recipients_recall(struct msy_courier *courier, const uint8_t device[32],
                                      meshsync_error *error);

/* True if the envelopes leave this device out. It must send nothing, since it may have missed a
 * revocation. */
bool msy_courier_is_omitted(const struct msy_courier *courier);

#endif

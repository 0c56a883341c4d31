/* SPDX-License-Identifier: Apache-2.0 */
/* Seals an envelope and uploads it. A large one goes through a file, so that a later step or
 * process can continue where the relay's copy ends. */
#ifndef MSY_COURIER_UPLOAD_H
#define MSY_COURIER_UPLOAD_H

#include "archive/bundle_envelope.h"
#include "courier/receipt.h"

/* True if the relay says that no other device is uploading. */
bool msy_upload_has_no_rival(struct msy_courier *courier);

/* These two need an open view, and close it before they transfer a file. They fill in the receipt,
 * whose position stays 0 if a budget has paused the upload. They return E_CONFLICT if a recipient
 * was revoked meanwhile. */

/* Ignores plan->io, and uses plan->level only where compression pays. */
meshsync_status msy_upload_begin(struct msy_courier *courier, const struct msy_parcel_plan *plan,
                                 uint64_t replace_before, struct msy_receipt *receipt,
                                 meshsync_error *error);
/* Returns E_END, with the view still open, if there is no upload worth continuing. The receipt
 * borrows its note from `parcel`. */
meshsync_status msy_upload_resume(struct msy_courier *courier, struct msy_parcel *parcel,
                                  struct msy_receipt *receipt, meshsync_error *error);

#endif

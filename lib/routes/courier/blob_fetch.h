/* SPDX-License-Identifier: Apache-2.0 */
/* Fetches from the mailbox the files that the rules want, and those that callers ask for. */
#ifndef MSY_COURIER_BLOB_FETCH_H
#define MSY_COURIER_BLOB_FETCH_H

#include "courier/blob_state.h"

/* Works for one turn. Returns E_END if nothing can be fetched now. */
meshsync_status msy_blobs_fetch(struct msy_blobs *blobs);

#endif

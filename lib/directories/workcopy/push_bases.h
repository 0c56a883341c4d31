/* SPDX-License-Identifier: Apache-2.0 */
/* Gives the patches of a push their bases, and saves the bases of the next push. */
#ifndef MSY_WORKCOPY_PUSH_BASES_H
#define MSY_WORKCOPY_PUSH_BASES_H

#include "workcopy/push.h"

struct msy_wc_bases;
/* Sets call->storage.encoder for a file that is about to be uploaded, if it may get a patch. `held`
 * has the parent's files, and must outlive *bases, which starts as NULL. */
meshsync_status msy_wc_bases_offer(const struct msy_wc_push *push,
                                   const struct msy_wc_listing *held,
                                   const struct msy_wc_entry *entry, struct msy_wc_bases **bases);
/* After a successful upload, deletes the cached files that have served their purpose. Accepts
 * NULL. */
void msy_wc_bases_end(struct msy_wc_bases *bases, meshsync_status outcome);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* Learns from Git's reflog where HEAD has been since the last pull or push of a path. The record
 * must be open. Without a reflog, HEAD has been nowhere. */
#ifndef MSY_WORKCOPY_VISITS_H
#define MSY_WORKCOPY_VISITS_H

#include "workcopy/edits.h"

/* Sets *is_disturbed if Git or DVC may have written or deleted files in the path. Its differences
 * from the base are then not known to be edits. It runs Git only if HEAD has changed otherwise than
 * by a commit. */
meshsync_status msy_wc_visits_check(struct msy_wc_call *call, bool *is_disturbed);
/* Refuses the push of a disturbed path that has a pin, unless its files equal the base. */
meshsync_status msy_wc_visits_refuse(struct msy_wc_call *call, const struct msy_wc_edits *edits);
/* Call this when a pull or push has accounted for every file. */
void msy_wc_visits_forget(struct msy_wc_call *call);

#endif

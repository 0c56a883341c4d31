/* SPDX-License-Identifier: Apache-2.0 */
/* Learns from Git's reflog where HEAD has been since the last pull or push of a path. The record
 * must be open. Without a reflog, HEAD has been nowhere. */
#ifndef MSY_WORKCOPY_VISITS_H
#define MSY_WORKCOPY_VISITS_H

#include "workcopy/edits.h"

/* Exists once files were removed with the pin. It lists those that the user had deleted before. */
#define MSY_WC_DELETED_NAME "deleted"

/* Sets *is_disturbed if Git or DVC may have written or deleted files in the path. Its differences
 * from the base are then not known to be edits. It runs Git only if HEAD has changed otherwise than
 * by a commit. */
meshsync_status msy_wc_visits_check(struct msy_wc_call *call, bool *is_disturbed);
/* Refuses the push of a disturbed path that has a pin, unless its files equal the base. */
meshsync_status msy_wc_visits_refuse(struct msy_wc_call *call, const struct msy_wc_edits *edits);
/* True if files of the path were removed with its pin, and no pull has followed. */
bool msy_wc_visits_took_files(const struct msy_wc_call *call);
/* True if a move of HEAD has removed the pin, and no commit in this work tree has. */
bool msy_wc_visits_took_pin(struct msy_wc_call *call);
/* These remember that the loss of the pin was dealt with, and that Git may see the path. */
void msy_wc_visits_settle(struct msy_wc_call *call);
bool msy_wc_visits_are_settled(const struct msy_wc_call *call);
/* Call this when a pull or push has accounted for every file. */
void msy_wc_visits_forget(struct msy_wc_call *call);

#endif

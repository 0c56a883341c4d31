/* SPDX-License-Identifier: Apache-2.0 */
/* Adds details to the report of a diff, which must already list the differences of the sides. */
#ifndef MSY_WORKCOPY_DIFFERENCES_H
#define MSY_WORKCOPY_DIFFERENCES_H

#include "workcopy/listing.h"

/* Sets report->renames. */
meshsync_status msy_wc_report_renames(struct msy_wc_call *call,
                                      const struct msy_wc_listing *const sides[2]);
/* Then sets report->patch. An entry is read from the path if it has a stamp, and is otherwise
 * fetched, for which it needs its whole root. */
meshsync_status msy_wc_report_patch(struct msy_wc_call *call,
                                    const struct msy_wc_listing *const sides[2]);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* The paths that have a record and files, but no pin any more. */
#ifndef MSY_WORKCOPY_UNPINNED_H
#define MSY_WORKCOPY_UNPINNED_H

#include "workcopy/session.h"

/* Takes such a path. If Git has removed the pin, it removes the files that a pull can bring back.
 * It stops hiding the others, or fails in a job. The report has a note unless nothing was to do. */
extern const struct msy_wc_command msy_wc_unpinned_command;

#endif

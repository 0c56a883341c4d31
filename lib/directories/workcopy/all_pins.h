/* SPDX-License-Identifier: Apache-2.0 */
/* The pins for which a call without a path stands. */
#ifndef MSY_WORKCOPY_ALL_PINS_H
#define MSY_WORKCOPY_ALL_PINS_H

#include "workcopy/session.h"

enum { MSY_WC_PINS_BYTES_MAX = 16 << 20 }; /* The paths of about 100,000 pins. */

/* Fills an empty buffer like msy_wc_pin_find_all(), with the pins of the Git work tree around the
 * current directory, relative to that directory. Outside Git, these are its own pins and, with
 * `descends`, those below it. */
meshsync_status msy_wc_find_pins(bool descends, struct msy_buf *paths, meshsync_error *error);

/* Runs a command, whose argument is a path, for each path in such a buffer. Their chained reports
 * replace *report, unless there are none. Returns the first failure. */
meshsync_status msy_wc_run_each(const struct msy_wc_command *command, const struct msy_buf *paths,
                                const meshsync_workcopy_options *options,
                                meshsync_workcopy_report **report, meshsync_error *error);
/* The same for all of those pins. With `needs_files`, it passes over the paths that were never
 * pulled here. */
meshsync_status msy_wc_run_all(const struct msy_wc_command *command, bool needs_files,
                               const meshsync_workcopy_options *options,
                               meshsync_workcopy_report **report, meshsync_error *error);
/* Runs msy_wc_unpinned_command for the Git work tree around the current directory, and appends the
 * reports that say anything to *report, which may be NULL. */
meshsync_status msy_wc_run_unpinned(const meshsync_workcopy_options *options,
                                    meshsync_workcopy_report **report, meshsync_error *error);

#endif

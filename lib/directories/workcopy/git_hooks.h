/* SPDX-License-Identifier: Apache-2.0 */
/* The checks behind the hooks of 'meshnode git install'. */
#ifndef MSY_WORKCOPY_GIT_HOOKS_H
#define MSY_WORKCOPY_GIT_HOOKS_H

#include <meshsync/workcopy.h>

enum msy_wc_lag {
    MSY_WC_FOLLOWS, /* The files came from the pin, or the pin names no single version. */
    MSY_WC_LAGS,    /* A pull is due. */
    MSY_WC_UNPULLED /* The path was never pulled here. */
};
/* Compares the pin with the record. It reads neither the files nor the node. */
enum msy_wc_lag msy_wc_lag_get(const char *path);

/* Removes the paths whose pins Git has removed. *report must be NULL, and may stay so. */
meshsync_status msy_wc_follow_removals(const meshsync_workcopy_options *options,
                                       meshsync_workcopy_report **report, meshsync_error *error);

/* Fails if others could not pull the pin `text` of `path`, because its version is undelivered,
 * pruned or unknown. It passes another kind of file, and data that this machine has no part in. */
meshsync_status msy_wc_check_pullable(const char *path, meshsync_bytes text,
                                      const meshsync_workcopy_options *options,
                                      meshsync_error *error);
/* Makes the version of that pin "main", if `branch` is the default one and this machine may push.
 * A remote's branch is about to advance to `commit`. Returns E_CONFLICT if "main" must stay. */
meshsync_status msy_wc_follow_branch(const char *path, meshsync_bytes text, const char *branch,
                                     const char *commit, const meshsync_workcopy_options *options,
                                     meshsync_error *error);

#endif

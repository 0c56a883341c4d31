/* SPDX-License-Identifier: Apache-2.0 */
/* The part of a pull that a clone shares. */
#ifndef MSY_WORKCOPY_PULL_H
#define MSY_WORKCOPY_PULL_H

#include "workcopy/manifest.h"
#include "workcopy/session.h"

enum {
    MSY_WC_PULL_TAKES = MSY_WC_TAKES_AT | MSY_WC_TAKES_ONLY | MESHSYNC_WORKCOPY_FORCE |
                        MESHSYNC_WORKCOPY_MERGE | MESHSYNC_WORKCOPY_ALLOW_ERASED |
                        MESHSYNC_WORKCOPY_OFFLINE | MESHSYNC_WORKCOPY_NO_FILES |
                        MESHSYNC_WORKCOPY_FETCH
};

extern const struct msy_wc_command msy_wc_pull_command;

/* Syncs the open space, and reads its manifest. */
meshsync_status msy_wc_pull_begin(struct msy_wc_call *call, struct msy_wc_manifest *manifest);
/* Updates the open path to `at`, or with NULL to its pin. call->pin.space must be set. */
meshsync_status msy_wc_pull_to(struct msy_wc_call *call, const struct msy_wc_manifest *manifest,
                               const char *at);

/* The `shortcut` of a read key. It opens the storage's summary for `use`, which like this function
 * returns E_END if the command must go on with the log. */
struct msy_wc_summarized;
typedef meshsync_status (*msy_wc_summarized_fn)(struct msy_wc_call *call,
                                                struct msy_wc_summarized *found);
meshsync_status msy_wc_pull_shortcut(struct msy_wc_call *call, const char *url,
                                     msy_wc_summarized_fn use, meshsync_error *error);
/* Like msy_wc_pull_to(), for such a function. */
meshsync_status msy_wc_pull_summarized(struct msy_wc_call *call, struct msy_wc_summarized *found,
                                       const char *at);

#endif

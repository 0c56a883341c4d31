/* SPDX-License-Identifier: Apache-2.0 */
/* The part of a pull that a clone shares. */
#ifndef MSY_WORKCOPY_PULL_H
#define MSY_WORKCOPY_PULL_H

#include "workcopy/manifest.h"
#include "workcopy/session.h"

enum {
    MSY_WC_PULL_TAKES = MSY_WC_TAKES_AT | MSY_WC_TAKES_ONLY | MESHSYNC_WORKCOPY_FORCE |
                        MESHSYNC_WORKCOPY_MERGE | MESHSYNC_WORKCOPY_ALLOW_ERASED |
                        MESHSYNC_WORKCOPY_OFFLINE | MESHSYNC_WORKCOPY_NO_FILES
};

/* Syncs the open space, and reads its manifest. */
meshsync_status msy_wc_pull_begin(struct msy_wc_call *call, struct msy_wc_manifest *manifest);
/* Updates the open path to `at`, or with NULL to its pin. call->pin.space must be set. */
meshsync_status msy_wc_pull_to(struct msy_wc_call *call, const struct msy_wc_manifest *manifest,
                               const char *at);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the files of a working copy that may contain the data of its base's erased files. */
#ifndef MSY_WORKCOPY_ERASED_TRACES_H
#define MSY_WORKCOPY_ERASED_TRACES_H

#include "workcopy/scan.h"

/* Lists those `files` of a scan that have an erased file's path or bytes, or that may be one which
 * was renamed and edited. `erased` is from msy_wc_erased_files() for scan->base. */
meshsync_status msy_wc_erased_traces(struct msy_wc_call *call, const struct msy_wc_scan *scan,
                                     const struct msy_wc_listing *files,
                                     const struct msy_wc_listing *erased,
                                     struct msy_wc_listing *traces);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* Tells which files erasures have removed from a version. This is free if there are no erasures. */
#ifndef MSY_WORKCOPY_ERASED_H
#define MSY_WORKCOPY_ERASED_H

#include "workcopy/listing.h"

/* Lists each erased key once. Its `stamp` is the HLC of its last erasure. */
meshsync_status msy_wc_erased_keys(struct msy_wc_call *call, const char *collection,
                                   struct msy_wc_listing *keys);
/* Lists the entries of `saved`, the stored listing of the version `id`, that are erased by now. */
meshsync_status msy_wc_erased_files(struct msy_wc_call *call, const char *collection,
                                    const char *id, const struct msy_wc_listing *saved,
                                    struct msy_wc_listing *erased);

#endif

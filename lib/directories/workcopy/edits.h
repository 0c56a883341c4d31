/* SPDX-License-Identifier: Apache-2.0 */
/* What a push would record: the scanned files within the selection, and the base's outside it. */
#ifndef MSY_WORKCOPY_EDITS_H
#define MSY_WORKCOPY_EDITS_H

#include "workcopy/scan.h"

/* Lists the files that a partial copy has pushed outside its selection since its last pull. */
#define MSY_WC_OWN_NAME "own"

/* Zero it, and then set `base`, `only` and the options of `scan`. */
struct msy_wc_edits {
    struct msy_wc_listing base;
    char only[MSY_WC_ONLY_BYTES_MAX]; /* Narrows the selection of the working copy. */
    struct msy_wc_scan scan;
    struct msy_wc_cache cache;
    struct msy_wc_listing files; /* The result. Entries of the base have no stamp. */
    struct msy_wc_listing own;   /* See MSY_WC_OWN_NAME. */
    /* The first file that replaces one which the copy has neither pulled nor pushed, or "". */
    char unseen[MSY_WC_SHOWN_BYTES];
};

/* Adds a note for each kind of file that it leaves out. */
meshsync_status msy_wc_edits_find(struct msy_wc_call *call, struct msy_wc_edits *edits);
/* Writes MSY_WC_OWN_NAME before the files become a version. */
meshsync_status msy_wc_edits_remember(struct msy_wc_call *call, const struct msy_wc_edits *edits);
/* Also saves the hashes. */
void msy_wc_edits_fini(struct msy_wc_edits *edits);

#endif

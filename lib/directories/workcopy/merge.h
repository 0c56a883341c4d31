/* SPDX-License-Identifier: Apache-2.0 */
/* Merges versions by file, and finds the versions of a pin that has a Git conflict. */
#ifndef MSY_WORKCOPY_MERGE_H
#define MSY_WORKCOPY_MERGE_H

#include "workcopy/versions.h"

/* What becomes of a file that both sides have changed. */
enum msy_wc_choice {
    MSY_WC_REFUSE,
    MSY_WC_TAKE_OTHER,  /* The side that `held` lacks, or else theirs. */
    MSY_WC_TAKE_HELD,   /* The side that `held` has, or else ours. */
    MSY_WC_TAKE_NEITHER /* An entry that equals no file. The result can only be a base. */
};

struct msy_wc_merge {
    const struct msy_wc_listing *base, *ours, *theirs;
    const struct msy_wc_listing *held; /* Or NULL. */
    enum msy_wc_choice choice;
};

/* Fills an empty listing. Returns E_CONFLICT after listing the files at fault in the report. */
meshsync_status msy_wc_merge_listings(struct msy_wc_call *call, const struct msy_wc_merge *merge,
                                      struct msy_wc_listing *result);

/* Stages 1 to 3 of a pin in Git's index. */
struct msy_wc_conflict {
    /* Zeroed if the sides have no common pin. After a criss-cross merge, it has a conflict too. */
    struct msy_wc_pin base;
    struct msy_wc_pin ours, theirs;
};

meshsync_status msy_wc_conflict_read(struct msy_wc_call *call, struct msy_wc_conflict *conflict);
/* Reads the files from which both sides started. `base` is the pin of stage 1. */
meshsync_status msy_wc_conflict_base(struct msy_wc_call *call, const struct msy_wc_pin *base,
                                     struct msy_wc_listing *listing);
/* Notes that the listing with this hash is the merge of the conflict in call->pin. */
meshsync_status msy_wc_conflict_remember(struct msy_wc_call *call,
                                         const struct msy_wc_conflict *conflict,
                                         const uint8_t hash[MESHSYNC_DIGEST_BYTES]);
/* True if a pull has merged the conflict in call->pin into the files. `conflict` may be NULL. */
bool msy_wc_conflict_is_merged(struct msy_wc_call *call, const struct msy_wc_conflict *conflict);
/* Ends that state. A remaining note is harmless, because it names the files of the merge. */
void msy_wc_conflict_discard(struct msy_wc_call *call);

#endif

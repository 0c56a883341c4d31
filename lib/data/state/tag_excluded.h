/* SPDX-License-Identifier: Apache-2.0 */
/* In a version 3 space, a tag lists the changes that its author excluded, as the ranges of a
 * certificate (wire/certificate.h). Later access decisions then do not alter what it shows. */
#ifndef MSY_STATE_TAG_EXCLUDED_H
#define MSY_STATE_TAG_EXCLUDED_H

#include "state/cut.h"

enum { MSY_TAG_EXCLUDED_BYTES_MAX = MSY_CERT_RANGES_MAX * MSY_CERT_RANGE_BYTES };

/* Replaces `out` with the ranges of the excluded changes up to LSN `last`. Returns E_LIMIT if there
 * are too many. */
meshsync_status msy_tag_excluded_list(struct msy_store_txn *txn, uint32_t space, uint64_t last,
                                      struct msy_buf *out);
/* Sets *listed if the ranges contain the change `tip`, which is named by its actor. */
meshsync_status msy_tag_excluded_has(struct msy_store_txn *txn, uint32_t space,
                                     meshsync_bytes ranges, const struct msy_tip *tip,
                                     bool *listed);
/* Fills rewind->flipped with the changes of a tag's cut whose authorization has changed since. */
meshsync_status msy_tag_excluded_flips(const struct msy_cut *cut, struct msy_rewind *rewind);
/* Lowers *lsn to that of the first stored change that is in the ranges or is excluded now. */
meshsync_status msy_tag_excluded_first(struct msy_store_txn *txn, uint32_t space,
                                       meshsync_bytes ranges, uint64_t *lsn);

/* Sets cut->flipped to the LSN of the first compacted change whose authorization differs from the
 * tag's, to 0 if such a change is discarded, or else to UINT64_MAX. */
meshsync_status msy_tag_excluded_compare(struct msy_store_txn *txn, uint32_t space,
                                         struct msy_cut *cut);
/* Advances *lsn to the first change at or after it that is excluded now, or returns E_END. */
meshsync_status msy_tag_excluded_from(struct msy_store_txn *txn, uint32_t space, uint64_t *lsn);

/* ---- Slices (state/tag_slices.h) ---- */

struct msy_flip_position;
/* Like msy_tag_excluded_compare(), for the third stage. */
meshsync_status msy_tag_excluded_compare_some(struct msy_cut_search *search,
                                              struct msy_store_txn *txn, uint32_t space);
/* Like msy_tag_excluded_flips(). Lowers the budget *left. */
meshsync_status msy_tag_excluded_flips_some(const struct msy_cut *cut, struct msy_rewind *rewind,
                                            struct msy_flip_position *position, uint64_t *left);

#endif

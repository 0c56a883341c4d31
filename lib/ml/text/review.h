/* SPDX-License-Identifier: Apache-2.0 */
/* Checks a text that devices edited concurrently against a three-way merge of their versions. */
#ifndef MSY_ML_TEXT_REVIEW_H
#define MSY_ML_TEXT_REVIEW_H

#include "ml/text/items.h"

/* Sets *merged to the merge, in the arena, if the text differs from it. Otherwise returns E_END. */
meshsync_status msy_text_review(const struct msy_sequence *sequence, struct msy_ml_arena *arena,
                                meshsync_bytes *merged);

#endif

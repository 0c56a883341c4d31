/* SPDX-License-Identifier: Apache-2.0 */
/* Replays the counters of a version 3 space. Their sealed increments may have been discarded, so
 * the replay starts from the sums in the held images. */
#ifndef MSY_VERIFY_MODEL_FOLDED_H
#define MSY_VERIFY_MODEL_FOLDED_H

#include "verify/model.h"

/* Reads the space's version, and puts the sums into the model. Call at the start of each pass. */
meshsync_status msy_model_begin_pass(struct msy_model *at);
/* Applies an ADD or RESET op of the current change to at->leaf, whose state key is `key`. */
meshsync_status msy_model_fold(struct msy_model *at, meshsync_bytes key, const struct msy_op *op,
                               uint32_t index);
/* Prepares at->rewind, which all ops of the current change share. */
meshsync_status msy_model_rewind(struct msy_model *at);
/* Frees at->rewind. */
void msy_model_fold_end(struct msy_model *at);
/* Adds the counters of the held images to the sample in at->ranges. They may have no op left. */
meshsync_status msy_model_sample_sums(struct msy_model *at);

#endif

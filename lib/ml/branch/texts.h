/* SPDX-License-Identifier: Apache-2.0 */
/* The conflicts of a text in a branch merge. The merge copies the fields and notes of a text as
 * replication would. This reads the result in its transaction, and applies the preference. */
#ifndef MSY_ML_BRANCH_TEXTS_H
#define MSY_ML_BRANCH_TEXTS_H

#include <meshsync/branch.h>

#include "ml/branch/batch.h"
#include "ml/text/tokens.h"

/* Initialize with zeros. */
struct msy_texts_merge {
    uint8_t key_bytes[MESHSYNC_LIST_KEY_BYTES_MAX];
    meshsync_bytes key; /* Its data is NULL until the merge is opened. */
    struct msy_stored_text branch, target;
    uint64_t flushes;  /* Of the batch, before the first field. */
    bool is_text;      /* True if both sides have a text at the key. */
    bool is_whole;     /* True if the texts can only be compared whole. */
    bool ends_in_loss; /* Like `after_loss` of the target's tokens, for the end of the text. */
    bool accepts;      /* True if a passage is `one_sided`. */
    bool conflicts;
};

/* Reads both texts if `path` is a field of one, unless the merge is already open. */
meshsync_status msy_texts_open(struct msy_texts_merge *merge, const struct msy_side *branch,
                               const struct msy_side *target, const meshsync_path *path,
                               const struct msy_branch_batch *batch);
/* Returns true if the notes explain a field that both sides changed, so that it is no conflict of
 * its own. Sets `takes` if the target needs the branch's value. */
bool msy_texts_cover(struct msy_texts_merge *merge, const meshsync_path *path, bool *takes);
/* Records a field that both sides changed, whether or not they agree. */
void msy_texts_note_both(struct msy_texts_merge *merge, const meshsync_path *path);
/* After the last field, sets `conflicts`, and writes the preferred passages. */
meshsync_status msy_texts_settle(struct msy_texts_merge *merge, struct msy_branch_batch *batch,
                                 int32_t prefer);
void msy_texts_close(struct msy_texts_merge *merge);

#endif

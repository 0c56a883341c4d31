/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the differences between two texts into changes of stored fields. */
#ifndef MSY_ML_TEXT_PATCH_H
#define MSY_ML_TEXT_PATCH_H

#include "ml/text/versions.h"

/* Fills and places the items of the edit, which borrow from both texts. `after` needs only its
 * bytes and draft. Returns E_END if the edit does not fit in the transaction. */
meshsync_status msy_patch_plan(struct msy_edit *edit, struct msy_stored_text *before,
                               struct msy_stored_text *after);
/* Prepares a text with conflicts for msy_patch_plan(). `shown` is its reading, which has a draft.
 * The passages that `after` changes become `settled`, and the others `spared`, unless they are
 * settled already. The text then needs a new draft. Returns E_CONFLICT instead of settling
 * one that is `unseen`, or storing a `gap`. */
meshsync_status msy_patch_spare(struct msy_stored_text *text, struct msy_stored_text *shown,
                                struct msy_stored_text *after, meshsync_error *error);
/* Writes `wanted` over the loaded text of an open edit, and clears its `settled` conflicts. */
meshsync_status msy_text_settle(const struct msy_edit *edit, struct msy_stored_text *current,
                                meshsync_bytes wanted);

#endif

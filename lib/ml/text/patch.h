/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the differences between two texts into changes of stored fields. */
#ifndef MSY_ML_TEXT_PATCH_H
#define MSY_ML_TEXT_PATCH_H

#include "ml/text/tokens.h"

/* Fills and places the items of the edit, which borrow from both texts. `after` needs only its
 * bytes and draft. Returns E_END if the edit does not fit in the transaction. */
meshsync_status msy_patch_plan(struct msy_edit *edit, struct msy_stored_text *before,
                               struct msy_stored_text *after);
/* Writes `wanted` over the loaded text of an open edit, and clears its `settled` conflicts. */
meshsync_status msy_text_settle(const struct msy_edit *edit, struct msy_stored_text *current,
                                meshsync_bytes wanted);

#endif

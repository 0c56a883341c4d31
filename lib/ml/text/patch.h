/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the differences between two texts into changes of stored fields. */
#ifndef MSY_ML_TEXT_PATCH_H
#define MSY_ML_TEXT_PATCH_H

#include "ml/text/compare.h"
#include "ml/text/edit.h"

/* A text as it is stored. Initialize with zeros. */
struct msy_stored_text {
    struct msy_items fields; /* One item per field. Their values are the parts of `bytes`. */
    meshsync_bytes bytes;    /* With the leading space, if there is one. */
    struct msy_draft draft;
};

/* Fills and places the items of the edit, which borrow from both texts. `after` has a leading space
 * and needs no fields. Returns E_END if the edit does not fit in the transaction. */
meshsync_status msy_patch_plan(struct msy_edit *edit, struct msy_stored_text *before,
                               struct msy_stored_text *after);

#endif

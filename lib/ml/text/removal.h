/* SPDX-License-Identifier: Apache-2.0 */
/* Remembers the item that this process has just removed from a list. If its next edit inserts the
 * same value, it moves that item, although the two edits are separate commits. */
#ifndef MSY_ML_TEXT_REMOVAL_H
#define MSY_ML_TEXT_REMOVAL_H

#include "ml/text/edit.h"

struct msy_removal {
    struct msy_position home; /* The item's field. */
    bool moved;               /* True if a record gave it another position. */
};

/* Remembers the item that a written edit has removed. */
void msy_removal_keep(const struct msy_edit *edit);
/* Drops the memory of a list. Leaves `removal` unchanged unless the item had this value, which may
 * be NULL, and its removal has been committed. */
meshsync_status msy_removal_take(const struct msy_sequence *sequence, const meshsync_value *value,
                                 struct msy_removal *removal);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the planned changes to a list or text into the writes of a transaction. */
#ifndef MSY_ML_TEXT_EDIT_H
#define MSY_ML_TEXT_EDIT_H

#include "ml/text/items.h"

/* Maximum number of removals per edit that the commit checks for a local race. Each check costs a
 * write, so larger edits check evenly spaced items, including the first and last. */
enum { MSY_EDIT_CHECKS_MAX = 256 };

/* A list starts at the slot of the current time. */
enum { MSY_EDIT_SLOTS_PER_SECOND = 1 << 16 };

struct msy_edit {
    meshsync_txn *txn;
    struct msy_sequence sequence;
    struct msy_position_author author;
    struct msy_items items; /* Consecutive items, with the new ones among them. Owned. */
    bool partial;           /* True if `items` is only part of the list. */
    bool clears;            /* True to delete the key first. All items must then be new. */
};

/* The caller has set `txn` and the names in `sequence`. */
meshsync_status msy_edit_open(struct msy_edit *edit);
/* Chooses the positions. Returns E_END if that needs more than the partial list. */
meshsync_status msy_edit_place(struct msy_edit *edit);
/* Returns true if the placed edit fits in the transaction. */
bool msy_edit_fits(const struct msy_edit *edit);
meshsync_status msy_edit_write(struct msy_edit *edit);
/* Deletes one field. If it is `checked`, the commit fails if the field has changed. */
meshsync_status msy_edit_delete(struct msy_edit *edit, meshsync_bytes position, bool checked);

#endif

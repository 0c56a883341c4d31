/* SPDX-License-Identifier: Apache-2.0 */
/* The part of an undo by cell that reads and writes stamps. Its functions return E_TYPE if the
 * values do not make one row, and the undo then treats them as they are. */
#ifndef MSY_TABLE_UNDO_STAMPS_H
#define MSY_TABLE_UNDO_STAMPS_H

#include "table/merged_row.h"
#include "undo/rows.h"

struct msy_undo_stamps {
    struct msy_undo_row *row;
    struct msy_table_view at;
    struct msy_merged_row stored, before, result, toggled;
    enum msy_merged_form form; /* Of those four, for the current step. */
    struct msy_buf payload;
};

void msy_undo_stamps_init(struct msy_undo_stamps *work, struct msy_undo_row *row,
                          struct msy_catalog *catalog, struct msy_view *view);
void msy_undo_stamps_fini(struct msy_undo_stamps *work);
/* Sets the `reverted` payload of a stamped version. All earlier versions must have theirs. */
meshsync_status msy_undo_stamps_replay(struct msy_undo_stamps *work, uint32_t version);
/* Implements msy_undo_row_hooks.combine. */
meshsync_status msy_undo_stamps_combine(struct msy_undo_stamps *work, struct msy_undo_values live,
                                        struct msy_undo_values wanted, meshsync_bytes *payload);

#endif

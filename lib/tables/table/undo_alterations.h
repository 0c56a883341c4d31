/* SPDX-License-Identifier: Apache-2.0 */
/* The part of an undo that reverts renames and drops of columns. */
#ifndef MSY_TABLE_UNDO_ALTERATIONS_H
#define MSY_TABLE_UNDO_ALTERATIONS_H

#include "api/undo.h"

/* Returns true if an undo reverts whole tables to a version. */
bool msy_undo_returns(const meshsync_undo_selection *selection);
/* Implements msy_undo_hooks.extend. */
meshsync_status msy_undo_alterations(const struct msy_undone *undone, meshsync_txn *txn,
                                     uint64_t *count, meshsync_error *error);

#endif

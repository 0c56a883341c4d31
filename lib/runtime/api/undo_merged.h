/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out whether an undo leaves rows because a merge of conflicts has copied their values. */
#ifndef MSY_API_UNDO_MERGED_H
#define MSY_API_UNDO_MERGED_H

#include "api/undo.h"
#include "undo/undo.h"

/* Sets report->warning if so, or logs the warning if the report already has one. */
meshsync_status msy_merged_warn(const struct msy_undone *undone, const struct msy_undo *undo,
                                meshsync_undo_report *report, meshsync_error *error);

#endif

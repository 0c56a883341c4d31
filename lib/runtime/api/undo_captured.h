/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out whether an undo changes data that a connector's source has written. */
#ifndef MSY_API_UNDO_CAPTURED_H
#define MSY_API_UNDO_CAPTURED_H

#include "api/undo.h"
#include "undo/undo.h"

/* Adds the collections that a step writes to `changed`, a buffer that starts empty. */
meshsync_status msy_captured_note(struct msy_buf *changed, const struct msy_request *request);
/* Sets report->warning if the undo has reverted a source's writes to one of those collections. */
meshsync_status msy_captured_warn(const struct msy_undone *undone, const struct msy_undo *undo,
                                  struct msy_buf *changed, meshsync_undo_report *report,
                                  meshsync_error *error);

#endif

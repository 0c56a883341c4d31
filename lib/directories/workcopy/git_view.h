/* SPDX-License-Identifier: Apache-2.0 */
/* Tells how Git treats a path and its pin, without running Git. */
#ifndef MSY_WORKCOPY_GIT_VIEW_H
#define MSY_WORKCOPY_GIT_VIEW_H

#include "files/ignore.h"
#include "workcopy/call.h"

enum msy_wc_git_work { MSY_WC_MERGING, MSY_WC_REBASING, MSY_WC_PICKING, MSY_WC_REVERTING };
/* Returns the operation that a conflict has stopped. Any other counts as a merge. */
enum msy_wc_git_work msy_wc_git_work(struct msy_wc_call *call);
/* Adds a note if a commit would lack the pin, or would have the files. */
void msy_wc_note_git(struct msy_wc_call *call);
/* Appends the compiled patterns of an ignore file. One that cannot be read has none. */
void msy_wc_read_patterns(int dir_fd, const char *name, struct msy_buf *patterns);

#endif

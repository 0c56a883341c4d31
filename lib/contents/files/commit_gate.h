/* SPDX-License-Identifier: Apache-2.0 */
/* Orders local commits and the destruction of contents. Either the eraser sees a commit's
 * reference and keeps the bytes, or the commit sees that they are gone and fails. */
#ifndef MSY_FILES_COMMIT_GATE_H
#define MSY_FILES_COMMIT_GATE_H

#include "files/common.h"

/* These two implement the hooks `commit_begin` and `commit_end`, and need no turn. The caller
 * releases *used, which starts as NULL. */
meshsync_status msy_commit_gate_enter(struct msy_work *work, uint32_t space,
                                      struct msy_files_space **used, meshsync_error *error);
void msy_commit_gate_leave(struct msy_work *work);
/* Needs files->gate. Returns E_BUSY if a commit that the index lacks refers to the content.
 * Otherwise later commits need its bytes. */
meshsync_status msy_commit_gate_bar(struct msy_files_space *own,
                                    const struct msy_content_root *root);
meshsync_status msy_commit_gate_refuse(meshsync_error *error);

#endif

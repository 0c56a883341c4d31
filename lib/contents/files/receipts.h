/* SPDX-License-Identifier: Apache-2.0 */
/* Remembers how far a peer is known to have received the files that it wants, so that a node can
 * still tell when it is offline. */
#ifndef MSY_FILES_RECEIPTS_H
#define MSY_FILES_RECEIPTS_H

#include "files/wait_scope.h"

/* Records that the files of a version have arrived. Needs the turn. */
void msy_receipts_add(struct msy_files_space *own, const struct msy_wait_scope *scope);
/* Returns E_EXISTS if this node has committed a current file of a folder or share for which it has
 * no receipt, after the LSN `after`. Needs no turn. */
meshsync_status msy_receipts_check(const struct msy_files_space *own, uint64_t after,
                                   meshsync_error *error);

#endif

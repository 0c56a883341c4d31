/* SPDX-License-Identifier: Apache-2.0 */
/* Commits erasures and waits while the writer carries them out (replica/erasure.h). */
#ifndef MSY_NODE_ERASURE_DRIVER_H
#define MSY_NODE_ERASURE_DRIVER_H

#include <meshsync/erase.h>

#include "node/common.h"

/* Gets a collection's type and checks that its values can be erased. Returns E_NOT_FOUND if the
 * collection does not exist, and E_TYPE unless it is a register or a map. Returns E_UNSUPPORTED if
 * the space keeps all history. */
meshsync_status msy_erasure_type(meshsync_space *space, const char *collection, int32_t *type,
                                 meshsync_error *error);
/* Submits erasure steps to the writer thread, one at a time, until the writer has no more work that
 * it can do now. */
meshsync_status msy_erasure_steps(meshsync_space *space, struct msy_answer *answer,
                                  meshsync_error *error);
/* Erases the given keys and waits for the result. `keys` holds the encoded form of erasure->paths.
 * Each path is preceded by its length as a 16-bit big-endian number. */
meshsync_status msy_erasure_run(meshsync_space *space, const meshsync_erasure *erasure,
                                meshsync_bytes keys, meshsync_erase_report *report,
                                meshsync_error *error);
/* Then removes the values from the node's files, and reports a file that still has them. */
meshsync_status msy_erasure_check_files(meshsync_space *space, meshsync_erase_report *report,
                                        meshsync_error *error);
/* Only commits an erasure. The next msy_erasure_run() completes it. */
meshsync_status msy_erasure_begin(meshsync_space *space, const meshsync_erasure *erasure,
                                  meshsync_bytes keys, meshsync_token *version,
                                  meshsync_error *error);
/* Carries out the erasures that have arrived, before the node closes. A node that was opened only
 * for a bundle or one sync would otherwise keep the bytes until its next run. */
void msy_erasure_settle(meshsync_node *node);

#endif

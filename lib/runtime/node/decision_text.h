/* SPDX-License-Identifier: Apache-2.0 */
/* Words for an access decision, which refusals quote. */
#ifndef MSY_NODE_DECISION_TEXT_H
#define MSY_NODE_DECISION_TEXT_H

#include "node/common.h"

/* Describes the grant or revocation that gave a device its current access. An example is ":
 * 8f0c1d2e3a4b5c6d set its rights on 2026-05-03". Writes "" if there is none. */
void msy_decision_describe(struct msy_store_txn *txn, meshsync_space *space,
                           struct msy_perms *perms, const uint8_t device[32], char *text,
                           size_t size);

enum { MSY_DECISION_LEVEL_FOUNDER = 1 };
/* Says who can change the access of an administrator with the given level. */
const char *msy_decision_remedy(uint32_t level);
meshsync_status msy_decision_refuse_version(const meshsync_space *space, meshsync_error *error);
/* Refuses to take rights that the device would keep with its key `other`. */
meshsync_status msy_decision_refuse_rotated(const char *other, meshsync_error *error);

#endif

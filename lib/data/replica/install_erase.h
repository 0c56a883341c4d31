/* SPDX-License-Identifier: Apache-2.0 */
/* Extends an erasure to the staged images and the other copies of a space. */
#ifndef MSY_REPLICA_INSTALL_ERASE_H
#define MSY_REPLICA_INSTALL_ERASE_H

#include "replica/compact_trim.h"

/* The progress of an erasure outside the current copy. Set the first three members, and zero the
 * others. */
struct msy_scrub {
    meshsync_status (*choose)(const struct msy_trim_op *op, enum msy_op_form *form);
    void *user;
    bool redacted; /* True if the erasure has redacted a value in the current copy. */
    uint32_t work; /* Of the last call, in the units of struct msy_trim. */
    uint32_t number;
    uint8_t from[48];
    size_t from_len;
};
/* Does one unit of the work that removes erased values from staged images and from hidden, kept and
 * replaced copies. Returns E_END once none is left. */
meshsync_status msy_install_scrub(struct msy_replica *replica, struct msy_space_state *space,
                                  struct msy_scrub *scrub);

#endif

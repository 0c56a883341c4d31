/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What administrators decide about devices in a space of version 2: each function reads what is on
 * record, checks that this node may decide so, and commits one change. All functions block. Who may
 * not, and whoever asks in a space of version 1, gets E_REFUSED in words.
 */
#ifndef MSY_NODE_DECIDE_H
#define MSY_NODE_DECIDE_H

#include "node/common.h"

/* level: 0, or that of an administrator. Whoever was invited by the device and could not stay
 * without it gets a decision of its own. */
meshsync_status msy_decide_grant(meshsync_space *space, const uint8_t device[32], uint32_t actions,
                                 uint32_t level, meshsync_error *error);
/* with_invited: also revokes the members that depend on it (MSY_GUESTS_DEPENDENT). */
meshsync_status msy_decide_revoke(meshsync_space *space, const uint8_t device[32],
                                  bool with_invited, meshsync_error *error);
/* Gives the rights of one device to another, and puts the first one out. */
meshsync_status msy_decide_replace(meshsync_space *space, const uint8_t from[32],
                                   const uint8_t to[32], meshsync_error *error);
/* The recovery key, as text, makes this node an administrator of level 1 in the place of a device;
 * NULL: of nobody. */
meshsync_status msy_decide_recover(meshsync_space *space, const char *key, const uint8_t *instead,
                                   meshsync_error *error);
/* Replaces invited by the next device, in ascending order, that would go with this one. Begin with
 * zeros. E_END. */
meshsync_status msy_decide_invited(meshsync_space *space, const uint8_t device[32],
                                   uint8_t invited[32], meshsync_error *error);

#endif

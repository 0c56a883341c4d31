/* SPDX-License-Identifier: Apache-2.0 */
/* The right that a device needs for each kind of write, such as a put, a delete or a tag. */
#ifndef MSY_REPLICA_ACCESS_REQUIRED_RIGHTS_H
#define MSY_REPLICA_ACCESS_REQUIRED_RIGHTS_H

#include "replica/machine.h"

/* The MSY_POWER bits extend a device's rights (enum msy_action) with the right to set policies and
 * to erase. */
enum { MSY_POWER_POLICY = MSY_ACTIONS_ALL + 1, MSY_POWERS_ALL = 2 * MSY_POWER_POLICY - 1 };
/* Returns the rights that `answer` grants, including MSY_POWER_POLICY if applicable. `perms` is the
 * permission snapshot that produced the answer, or NULL if there is none. */
uint32_t msy_powers_granted(const struct msy_perms *perms, struct msy_rules_answer answer);
/* Returns the right that the author of an op needs, or 0 if the op is authorized regardless of its
 * author. The same rule applies to local commits and to changes from peers. */
uint32_t msy_powers_needed(meshsync_bytes collection, meshsync_bytes path, bool removes);

#endif

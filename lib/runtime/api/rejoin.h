/* SPDX-License-Identifier: Apache-2.0 */
/* Joins a space, which the device may have tried before with another ticket. */
#ifndef MSY_API_REJOIN_H
#define MSY_API_REJOIN_H

#include "api/check_arguments.h"

/* Like msy_admin_join(), but first undoes the writes that the new ticket's role forbids. */
meshsync_status msy_join_within_role(meshsync_node *node, const char *ticket, const char *name,
                                     meshsync_space **space, meshsync_error *error);

#endif

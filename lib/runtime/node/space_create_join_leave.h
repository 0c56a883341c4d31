/* SPDX-License-Identifier: Apache-2.0 */
/* Creates, joins and leaves spaces. All functions block. */
#ifndef MSY_NODE_SPACE_CREATE_JOIN_LEAVE_H
#define MSY_NODE_SPACE_CREATE_JOIN_LEAVE_H

#include <meshsync/access.h>

#include "node/common.h"

/* The argument `b` of an MSY_SHARE_CREATE request for a local space. */
enum { MSY_ADMIN_CREATE_LOCAL = 4 };

/* The undocumented `version` of a plan that creates a version 1 space. Users may not create one,
 * but theirs stay writable, and tests must show that. */
enum { MSY_PLAN_VERSION_1_FOR_TESTS = 101 };

static inline bool msy_plan_version_valid(uint64_t version)
{
    return version == 0 || (version >= 2 && version <= 4) ||
           version == MSY_PLAN_VERSION_1_FOR_TESTS;
}

/*
 * Creates a space. If `plan` is NULL, uses the default settings. If `key` is NULL, the space has no
 * recovery key. Otherwise `key` is a buffer of MESHSYNC_RECOVERY_KEY_BYTES bytes that receives the
 * text of a new recovery key. The text is empty on failure, and for a version 1 space.
 */
meshsync_status msy_admin_create(meshsync_node *node, const char *name,
                                 const meshsync_space_plan *plan, char *key, meshsync_space **space,
                                 meshsync_error *error);
/* With `asks`, returns E_CONFLICT instead of replacing a ticket by one for a limited role. */
meshsync_status msy_admin_join(meshsync_node *node, const char *text, const char *name, bool asks,
                               meshsync_space **space, meshsync_error *error);
/* Joins without a member record, in a node that msy_node_open_as() has opened. Replaces the key's
 * seed, which must not be stored. */
meshsync_status msy_admin_join_key(meshsync_node *node, struct msy_ticket *key,
                                   meshsync_space **space, meshsync_error *error);
/* Gets a ticket's space id and role. */
meshsync_status msy_admin_read_ticket(const char *text, uint8_t space[MESHSYNC_SPACE_ID_BYTES],
                                      uint32_t *role, meshsync_error *error);
/* Finds or creates a local space. */
meshsync_status msy_admin_local(meshsync_node *node, const char *name, meshsync_space **space,
                                meshsync_error *error);
/* Creates an empty, detached copy of the space that `origin` identifies. */
meshsync_status msy_admin_adopt(meshsync_node *node, const struct msy_ticket *origin,
                                const char *name, meshsync_space **space, meshsync_error *error);
meshsync_status msy_admin_leave(meshsync_space *space, bool erase, meshsync_error *error);

#endif

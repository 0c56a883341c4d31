/* SPDX-License-Identifier: Apache-2.0 */
/* Device lookup and role names, shared by the commands that deal with devices. */
#ifndef MESHNODE_ACCESS_H
#define MESHNODE_ACCESS_H

#include "values/values.h"

/* Finds the device that the `who` argument identifies: either a full device ID, or an ID prefix
 * that is unique in the space. Returns an exit code. */
int access_find_device(struct cli_context *ctx, meshsync_space *space, const char *who,
                       uint8_t device[MESHSYNC_NODE_ID_BYTES]);
/* Also accepts a name that only one member has. Devices choose their own names, so never use this
 * to give rights. */
int access_find_named(struct cli_context *ctx, meshsync_space *space, const char *who,
                      uint8_t device[MESHSYNC_NODE_ID_BYTES]);
/* Prints the device's abbreviated ID, and its name if it has one. */
void access_print_device(struct cli_context *ctx, const meshsync_access *access);
/* Returns an array with the names of the permissions in the bit mask, or NULL if out of memory. */
json_t *json_of_rights(uint64_t rights);

/* A push creates a tag, which a writer may not. */
enum { ROLE_PUSHER = (int)MESHSYNC_ROLE_WRITER | (int)MESHSYNC_ACTION_TAG };
/* Returns the permissions of "reader", "writer", "pusher" or "member", or 0 for any other name. */
uint64_t role_by_name(const char *name);
/* Returns the name of the role with exactly these permissions, or "some rights" if there is no such
 * role. */
const char *role_name(uint64_t rights);

#endif

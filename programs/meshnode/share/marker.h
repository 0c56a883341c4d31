/* SPDX-License-Identifier: Apache-2.0 */
/* Tells from a directory's marker whose copy it is, and hands the copy over to another node. */
#ifndef MESHNODE_SHARE_MARKER_H
#define MESHNODE_SHARE_MARKER_H

#include <meshsync/meshsync.h>
#include <stdbool.h>

enum { MARKER_OWNER_BYTES = 8 };

struct marker {
    uint8_t owner[MARKER_OWNER_BYTES]; /* The start of the id of the node that added the folder. */
    size_t owner_at;                   /* Its position in the file. */
};

/* Returns false unless the directory has a marker of the space. `marker` may be NULL. */
bool marker_read(const char *directory, const uint8_t *space_id, struct marker *marker);
/* Lets the next meshsync_folder_add() take the directory over. Sets errno on failure. */
bool marker_release(const char *directory, const struct marker *marker);
/* Shows the other processes of this machine that the node runs, until this process ends. */
void marker_announce(meshsync_node *node);
bool marker_owner_runs(const struct marker *marker);

#endif

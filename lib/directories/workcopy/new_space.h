/* SPDX-License-Identifier: Apache-2.0 */
/* Creates the space of a path that is pushed or shared for the first time. The node first records
 * for which path it reserves the name. If the command is killed before it has linked the path to
 * the space, its repeat finds that space, instead of leaving it empty under the path's name. A
 * share discards what a failed push has left, and the reverse. */
#ifndef MSY_WORKCOPY_NEW_SPACE_H
#define MSY_WORKCOPY_NEW_SPACE_H

#include <stdbool.h>

#include <meshsync/meshsync.h>

struct msy_wc_call;

struct msy_wc_new_space {
    const char *path; /* Absolute. */
    const char *stem; /* The name, to which a number is added if it is taken. */
    /* NULL, or the collection that a share creates, along with its manifest, before the link. */
    const char *collection;
    struct msy_wc_call *push; /* NULL, or the push whose space gets a recovery key. */
};

/* Takes and returns public handles. */
meshsync_status msy_wc_create_space(meshsync_node *node, const struct msy_wc_new_space *wanted,
                                    meshsync_space **space, meshsync_error *error);
/* True if an attempt of any kind has ended before it had data, a version or a ticket. */
bool msy_wc_space_is_abandoned(meshsync_space *space);
/* Leaves and erases a space that a refused clone has just joined. Returns false if it stays, as
 * after a ticket with a use limit, which would not admit the next attempt. */
bool msy_wc_undo_join(meshsync_space *space);
/* Derives a name that no space or path of the node has from a file name. */
void msy_wc_space_name(meshsync_node *node, const char *wanted,
                       char name[MESHSYNC_NAME_BYTES_MAX + 1]);

#endif

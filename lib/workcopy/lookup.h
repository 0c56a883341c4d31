/* SPDX-License-Identifier: Apache-2.0 */
/* Tells which node a working copy uses, without opening that node. */
#ifndef MSY_WORKCOPY_LOOKUP_H
#define MSY_WORKCOPY_LOOKUP_H

#include <limits.h>
#include <meshsync/options.h>

struct msy_wc_lookup {
    char node[PATH_MAX];
    char path[PATH_MAX]; /* Absolute, and without ".mesh". */
    uint8_t space[MESHSYNC_SPACE_ID_BYTES];
};

/* Returns E_NOT_FOUND if `path` is NULL or has neither a pin nor a record. found->node is then the
 * node that a first push would use, or "". `given` is the user's choice of a node, or NULL. */
meshsync_status msy_wc_lookup(const char *path, const char *given, struct msy_wc_lookup *found,
                              meshsync_error *error);
/* Gets the node of the working copies in the current directory. Returns E_NOT_FOUND if they have
 * none, and E_INVALID if they have several. */
meshsync_status msy_wc_lookup_here(char node[PATH_MAX], meshsync_error *error);

#endif

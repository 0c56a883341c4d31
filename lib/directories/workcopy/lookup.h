/* SPDX-License-Identifier: Apache-2.0 */
/* Tells which node a working copy uses, without opening that node. */
#ifndef MSY_WORKCOPY_LOOKUP_H
#define MSY_WORKCOPY_LOOKUP_H

#include <limits.h>
#include <meshsync/workcopy.h>

#include "workcopy/collection.h"
#include "workcopy/place.h"

struct msy_wc_lookup {
    char node[PATH_MAX];
    char path[PATH_MAX]; /* Absolute, and without ".mesh". */
    uint8_t space[MESHSYNC_SPACE_ID_BYTES];
    char collection[MSY_WC_COLLECTION_BYTES];
    bool is_project; /* `path` is the file of a project, and there is no collection. */
};

/* Returns E_NOT_FOUND if `path` is NULL or has neither a pin nor a record. found->node is then the
 * node that a first push would use, or "". `given` is the user's choice of a node, or NULL.
 * "DIRECTORY/.meshproject" stands for the project of the work tree around that directory. */
meshsync_status msy_wc_lookup(const char *path, const char *given, struct msy_wc_lookup *found,
                              meshsync_error *error);
/* True if this is the project of the current directory, and its work tree has a pin of another
 * space. */
bool msy_wc_lookup_outsider(const uint8_t *project, char shown[MSY_WC_SHOWN_BYTES]);
/* If a name is a Git revision, gets the version that it pins, or else "". It opens the node only
 * then. Returns E_INVALID for a name that means two different versions. */
meshsync_status msy_wc_lookup_revision(const char *path, const char *name,
                                       const meshsync_workcopy_options *options,
                                       char version[MSY_WC_NAME_BYTES], meshsync_error *error);
/* Sets found->node to the node of the working copies in the current directory, or else
 * optionally in its Git work tree. Returns E_NOT_FOUND if there are none, and E_INVALID if they
 * use several nodes. */
meshsync_status msy_wc_lookup_here(bool or_in_project, struct msy_wc_lookup *found,
                                   meshsync_error *error);
/* True if the current directory is in a Git work tree that has a pin. */
bool msy_wc_work_tree_has_pins(void);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* The file .meshproject at the top of a Git work tree, and the paths of the project that it names.
 * Like a pin, it is untrusted: it only selects among the projects that a node or a key has. */
#ifndef MSY_WORKCOPY_PROJECT_FILE_H
#define MSY_WORKCOPY_PROJECT_FILE_H

#include "workcopy/call.h"

/* Calls msy_wc_project_top(), and reads the file there. Returns E_NOT_FOUND if there is none. */
meshsync_status msy_wc_project_read(struct msy_alloc *alloc, char directory[PATH_MAX],
                                    struct msy_wc_pin *project, meshsync_error *error);
/* Gets the node with which the work tree around an absolute directory has created or joined the
 * project of this space. Leaves `node` alone if there is none. */
void msy_wc_project_node(struct msy_alloc *alloc, const char *directory, const uint8_t *space,
                         char node[PATH_MAX]);
/* Returns E_STATE if the work tree has created or joined another project. A commit must not send
 * new paths or tickets to a different team that the user happens to be in. */
meshsync_status msy_wc_project_refuse_swapped(const struct msy_wc_place *place,
                                              const uint8_t *space, meshsync_error *error);

/* Like msy_wc_open_path(), for the project around a directory. Its file takes the place of the pin,
 * and its record names only the space and the node. */
meshsync_status msy_wc_project_open(struct msy_wc_call *call, const char *directory, bool writes);
/* Like msy_wc_open_space(), but explains how to join the project. */
meshsync_status msy_wc_project_open_space(struct msy_wc_call *call, uint32_t access);
/* Saves call->space and its node in the project's record. */
meshsync_status msy_wc_project_remember(struct msy_wc_call *call);

/* The key in MSY_VERSIONS_COLLECTION, once qualified, that says where a path was first pushed. */
#define MSY_WC_PATH_KEY "path"
/* Gets that place for call->collection. It is relative, has no ".." or reserved component, and
 * needs no escaping. Without a valid record, it is the collection's name. */
meshsync_status msy_wc_project_path(struct msy_wc_call *call, char path[PATH_MAX]);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* Adds, removes and loads the folders of a node. The functions that take `user` are jobs. */
#ifndef MSY_FOLDER_REGISTRY_H
#define MSY_FOLDER_REGISTRY_H

#include "folder/thread.h"

struct msy_folder_request {
    meshsync_space *space;
    const char *collection; /* For a removal, NULL selects all folders of the space. */
    const char *directory;
    meshsync_folder_options options;
};

/* True if the node has stored folders. */
bool msy_folders_exist(meshsync_node *node);
/* True if the node has gained a space since the last load. After a repair, it may have folders. */
bool msy_folders_have_new_spaces(struct msy_folders *folders);
meshsync_status msy_folders_verify(struct msy_folders *folders, void *user, meshsync_error *error);
meshsync_status msy_folders_load(struct msy_folders *folders, void *user, meshsync_error *error);
/* For these two, `user` is a struct msy_folder_request. */
meshsync_status msy_folders_add(struct msy_folders *folders, void *user, meshsync_error *error);
meshsync_status msy_folders_remove(struct msy_folders *folders, void *user, meshsync_error *error);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* What has its own tags on a node: a space, or one path of a project. It needs no working copy. */
#ifndef MSY_WORKCOPY_DATA_SET_H
#define MSY_WORKCOPY_DATA_SET_H

#include <meshsync/version.h>

#include "workcopy/collection.h"

struct msy_data_set {
    meshsync_space *space;
    bool is_pushed, is_project;
    char collection[MSY_WC_COLLECTION_BYTES]; /* "" unless it is a path of a project. */
};
/* Holds a project's name, a dot and a collection. */
enum { MSY_DATA_SET_NAME_BYTES = MSY_WC_NAME_BYTES + MSY_WC_COLLECTION_BYTES };

/* Describes a whole space. */
meshsync_status msy_data_set_open(meshsync_space *space, struct msy_data_set *set,
                                  meshsync_error *error);
/* Selects a path of a project, or returns E_NOT_FOUND and changes nothing. */
meshsync_status msy_data_set_select(struct msy_data_set *set, const char *collection,
                                    meshsync_error *error);
/* Selects the next path of a project, or returns E_END. */
meshsync_status msy_data_set_next(struct msy_data_set *set, meshsync_error *error);

/* Finds a space by its name or id, or returns E_NOT_FOUND. */
meshsync_status msy_data_set_find_space(meshsync_node *node, const char *name,
                                        meshsync_space **space);
/* Finds a space that is no project, or else a path: as PROJECT.COLLECTION, by its collection, or by
 * the name that it would have as a space. Unless `only` is NULL, it searches only the project of
 * that name. Returns E_CONFLICT if several paths match. After E_NOT_FOUND, set->space is the
 * project that the name mentions, or NULL. */
meshsync_status msy_data_set_find(meshsync_node *node, const char *name, const char *only,
                                  struct msy_data_set *set, meshsync_error *error);
/* True if a new space of this name would hide a path from the clients that read it. */
bool msy_data_set_is_path(meshsync_node *node, const char *name);
/* Gets the shortest name by which msy_data_set_find() finds it. It has no slash. */
void msy_data_set_name(const struct msy_data_set *set, const char *only,
                       char name[MSY_DATA_SET_NAME_BYTES]);

/* Allocates a call that only reads this node. *call is NULL after a failure. */
struct msy_wc_call;
meshsync_status msy_data_set_call_new(const struct msy_data_set *set, struct msy_wc_call **call,
                                      meshsync_error *error);
void msy_data_set_call_free(struct msy_wc_call *call);

#endif

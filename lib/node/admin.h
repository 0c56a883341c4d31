/* SPDX-License-Identifier: Apache-2.0 */
/* Creates and changes spaces and collections, through the writer. All functions block. */
#ifndef MSY_NODE_ADMIN_H
#define MSY_NODE_ADMIN_H

#include <meshsync/access.h>

#include "node/common.h"

/* plan: NULL for version 1. key: gets the text of a new recovery key of
 * MESHSYNC_RECOVERY_KEY_BYTES, "" in version 1 and on failure; NULL: the space has none. */
meshsync_status msy_admin_create(meshsync_node *node, const char *name,
                                 const meshsync_space_plan *plan, char *key, meshsync_space **space,
                                 meshsync_error *error);
meshsync_status msy_admin_join(meshsync_node *node, const char *text, const char *name,
                               meshsync_space **space, meshsync_error *error);
meshsync_status msy_admin_leave(meshsync_space *space, bool erase, meshsync_error *error);
struct msy_collection_wish {
    const char *name;
    const char *merge_name; /* "": none. */
    int32_t type;
    int32_t view;
    uint32_t merge_version;
    int32_t priority; /* enum meshsync_priority; -1: keep the old one. */
    bool keep;        /* Change nothing if the collection exists with this type. */
    uint64_t born;    /* As in msy_schema. The function fills in born and views. */
    uint32_t views;
    meshsync_bytes fields; /* Columns: a msgpack array as in format.md; empty: keep the old ones. */
};
meshsync_status msy_admin_collection(meshsync_space *space,
                                     const struct msy_collection_wish *wished,
                                     meshsync_error *error);
/* Changes only the priority of an existing collection. E_NOT_FOUND. */
meshsync_status msy_admin_priority(meshsync_space *space, const char *name, int32_t priority,
                                   meshsync_error *error);
/* Gives this device a name in the space; "": none. */
meshsync_status msy_admin_name(meshsync_space *space, const char *name, meshsync_error *error);
/* Commits one intent on a control record, whose payload is the array inside its value. token: of
 * the change; may be NULL. E_CONFLICT: its condition does not hold. */
meshsync_status msy_admin_write(meshsync_space *space, const struct msy_intent *record,
                                meshsync_token *token, meshsync_error *error);
/* Gets the facts about a space; `left` and `joined` come from its descriptor. */
meshsync_status msy_admin_info(meshsync_space *space, meshsync_space_info *info,
                               meshsync_error *error);

#endif

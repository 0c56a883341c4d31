/* SPDX-License-Identifier: Apache-2.0 */
/* Creates and changes spaces and collections through the writer. All functions block. */
#ifndef MSY_NODE_SPACE_ADMIN_H
#define MSY_NODE_SPACE_ADMIN_H

#include <meshsync/access.h>

#include "node/common.h"

/* Creates a space. plan may be NULL for the default space. If key is NULL, the space has no
 * recovery key. Otherwise key (MESHSYNC_RECOVERY_KEY_BYTES) receives the text of a new recovery
 * key, or "" on failure and for a version 1 space. */
meshsync_status msy_admin_create(meshsync_node *node, const char *name,
                                 const meshsync_space_plan *plan, char *key, meshsync_space **space,
                                 meshsync_error *error);
meshsync_status msy_admin_join(meshsync_node *node, const char *text, const char *name,
                               meshsync_space **space, meshsync_error *error);
meshsync_status msy_admin_leave(meshsync_space *space, bool erase, meshsync_error *error);
struct msy_collection_spec {
    const char *name;
    const char *merge_name; /* Name of the merge function, or "" for none. */
    int32_t type;
    int32_t view;
    uint32_t merge_version;
    int32_t priority; /* enum meshsync_priority, or -1 to keep the current one. */
    bool keep;        /* Change nothing if the collection exists with this type. */
    uint64_t born;    /* born and views are as in msy_schema. msy_admin_collection() fills them
                         in. */
    uint32_t views;
    meshsync_bytes fields; /* Columns as a msgpack array (format.md), or empty to keep the current
                              columns. */
};
meshsync_status msy_admin_collection(meshsync_space *space,
                                     const struct msy_collection_spec *wished,
                                     meshsync_error *error);
/* Changes only the priority of a collection. Returns E_NOT_FOUND if it does not exist. */
meshsync_status msy_admin_priority(meshsync_space *space, const char *name, int32_t priority,
                                   meshsync_error *error);
/* Sets this device's name in the space. "" removes the name. */
meshsync_status msy_admin_name(meshsync_space *space, const char *name, meshsync_error *error);
/* Commits one intent on a control record. The intent's payload is the bare msgpack array. token, if
 * not NULL, receives the version of the change. Returns E_CONFLICT if the intent's condition does
 * not hold. */
meshsync_status msy_admin_write(meshsync_space *space, const struct msy_intent *record,
                                meshsync_token *token, meshsync_error *error);
/* Fills in information about a space. `left` and `joined` come from the space's descriptor. */
meshsync_status msy_admin_info(meshsync_space *space, meshsync_space_info *info,
                               meshsync_error *error);

#endif

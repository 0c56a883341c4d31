/* SPDX-License-Identifier: Apache-2.0 */
/* Creates collections and changes their schemas. All functions block. */
#ifndef MSY_NODE_COLLECTION_CREATE_H
#define MSY_NODE_COLLECTION_CREATE_H

#include "node/common.h"

struct msy_collection_spec {
    const char *name;
    const char *merge_name; /* Name of the merge function, or "" for none. */
    int32_t type;
    int32_t view;
    uint32_t merge_version;
    int32_t priority; /* enum meshsync_priority, or -1 to keep the current one. */
    bool keep;        /* If true, the creation is implicit. It changes no collection that exists
                         or that another node creates concurrently. */
    meshsync_bytes fields; /* Columns as a msgpack array (format.md), or empty to keep the current
                              columns. */
};
meshsync_status msy_admin_collection(meshsync_space *space, const struct msy_collection_spec *spec,
                                     meshsync_error *error);
/* Changes only the priority of a collection. Returns E_NOT_FOUND if it does not exist. */
meshsync_status msy_admin_priority(meshsync_space *space, const char *name, int32_t priority,
                                   meshsync_error *error);

#endif

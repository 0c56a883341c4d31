/* SPDX-License-Identifier: Apache-2.0 */
/* Visits the ops that the log still has for one path, whether they are live, superseded or
 * excluded. */
#ifndef MSY_TABLE_PATH_WRITES_H
#define MSY_TABLE_PATH_WRITES_H

#include "state/state.h"

/* The arguments are valid during the call. Returns E_END to stop the walk successfully. */
typedef meshsync_status (*msy_path_write_fn)(void *user, const struct msy_pathlog_change *change,
                                             uint32_t index, struct msy_pathlog_decoded *op);

struct msy_path_writes {
    const struct msy_view *view;
    meshsync_bytes collection;
    meshsync_bytes path;
    msy_path_write_fn visit;
    void *user;
    bool searches; /* True to search the log for the writes before a compacted one. */
};

/* Walks back from the change at `lsn`, until the first write or a compacted one. */
meshsync_status msy_path_writes_walk(const struct msy_path_writes *walk, uint64_t lsn);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* Delivers the data of a space before this node leaves it, and refuses if it cannot. */
#ifndef MSY_NODE_ONLY_COPY_H
#define MSY_NODE_ONLY_COPY_H

#include <meshsync/content.h>

#include "node/common.h"

/* Fails with E_STATE and MESHSYNC_REASON_ONLY_COPY unless the data is known to survive elsewhere.
 * It uses the network only if that is started. A node that `keeps` its copy delivers only if it may
 * write and somebody can receive. Once the last member has left, nobody can open the storage, so
 * that member downloads its files instead. */
meshsync_status msy_only_copy_deliver(meshsync_space *space, bool keeps, meshsync_error *error);

struct msy_kept_files_query {
    bool has_peers;       /* Otherwise the first unconfirmed file ends the wait. */
    bool includes_copies; /* Also the files that this node merely fetched from another. */
    bool needs_receipts; /* The files that it has added to folders must be known to have arrived. */
    uint64_t arrived_lsn; /* A bundle has shown that for the commits up to here. */
};

/* Defined by lib/contents/files, which lies above the node. */
struct msy_only_copy_hooks {
    /* True if a synced folder holds the collection's files, which outlive the space. */
    bool (*is_folder)(meshsync_space *space, const char *collection);
    /* Waits until another node keeps each live or tagged file that the erasure would delete.
     * Returns E_TIMEOUT if that makes no progress. */
    meshsync_status (*await_files)(meshsync_space *space, struct msy_kept_files_query query,
                                   meshsync_error *error);
    /* After a sync round in the owner, fails if this node lacks a file that it wants, or has the
     * only copy of one that a peer wants. */
    meshsync_status (*check_synced)(meshsync_space *space, uint64_t timeout_ms,
                                    meshsync_error *error);
};
extern const struct msy_only_copy_hooks msy_only_copy_hooks;

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* Recognizes the spaces in which this node only waits for members, as doctor does, but at a cost
 * that suits a scrape of thousands of spaces. */
#ifndef MESHNODE_METRICS_HUB_H
#define MESHNODE_METRICS_HUB_H

#include "daemon/daemon.h"

/* What one scrape knows about the node. Starts as zeros. */
struct hub_facts {
    bool loaded;
    bool may_wait; /* It listens, and knows whose addresses it was given. */
    uint8_t (*configured)[MESHSYNC_NODE_ID_BYTES]; /* Those devices. The caller frees this. */
    size_t count;
};

/* Returns false after a failed read, so that it silences no alert. */
bool hub_awaits_members(struct hub_facts *facts, const struct daemon *daemon, meshsync_space *space,
                        const meshsync_space_info *info);

#endif

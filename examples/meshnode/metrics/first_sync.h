/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks the first sync of each space across restarts. */
#ifndef MESHNODE_METRICS_FIRST_SYNC_H
#define MESHNODE_METRICS_FIRST_SYNC_H

#include "daemon/daemon.h"

/* Marks the spaces that have not had their first sync. */
void first_sync_begin(const struct daemon *daemon);
/* Takes the space of a MESHSYNC_EVENT_SYNCED. */
void first_sync_end(const struct daemon *daemon, meshsync_space *space);
bool first_sync_is_done(const struct daemon *daemon, meshsync_space *space);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* Detects stuck threads, and feeds systemd's watchdog while the node needs no restart. */
#ifndef MESHNODE_HEALTH_LIVENESS_H
#define MESHNODE_HEALTH_LIVENESS_H

#include "daemon/daemon.h"

extern const struct daemon_service liveness_service;

/* Starts to collect heartbeats. Call it before the node opens. Returns false without resources. */
bool liveness_prepare(void);
/* The heartbeat of the main loop, which calls it about once a second. */
void liveness_beat(meshsync_node *node);
/* Like meshsync_node_check(), but returns E_STATE at once if a thread of this process is stuck. */
meshsync_status liveness_check(meshsync_node *node, meshsync_error *error);
bool liveness_is_stuck(void);

#endif

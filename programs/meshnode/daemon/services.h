/* SPDX-License-Identifier: Apache-2.0 */
/* Calls every service of a running node. See struct daemon_service for the contracts. */
#ifndef MESHNODE_DAEMON_SERVICES_H
#define MESHNODE_DAEMON_SERVICES_H

#include "daemon/daemon.h"

meshsync_status services_check(const struct settings *settings, meshsync_error *error);
/* Call services_stop() even after a failure. */
meshsync_status services_start(struct daemon *daemon, meshsync_error *error);
/* Moves all services from `previous` to `next`, or none. The caller holds services_lock. */
meshsync_status services_reload(struct daemon *daemon, const struct settings *previous,
                                const struct settings *next, meshsync_error *error);
void services_event(struct daemon *daemon, const meshsync_event *event);
void services_stop(struct daemon *daemon);

#endif

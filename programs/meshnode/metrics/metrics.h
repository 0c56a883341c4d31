/* SPDX-License-Identifier: Apache-2.0 */
/* The --metrics listener, which serves /metrics, /livez and /readyz. */
#ifndef MESHNODE_METRICS_METRICS_H
#define MESHNODE_METRICS_METRICS_H

#include "daemon/daemon.h"

extern const struct daemon_service metrics_service;

/* Records a request to the HTTP API, on any thread. `route` is a static pattern, never a path. */
void metrics_observe_http(const char *route, unsigned code, uint64_t duration_us);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* Whether a running node can serve its data. docs/guides/monitoring.md lists the states. */
#ifndef MESHNODE_HEALTH_READINESS_H
#define MESHNODE_HEALTH_READINESS_H

#include "daemon/daemon.h"

enum { READINESS_REASON_BYTES = 512 };

/* Returns false, with a line of text as the reason, if clients should use another node. */
bool readiness_check(struct daemon *daemon, char reason[READINESS_REASON_BYTES]);

#endif

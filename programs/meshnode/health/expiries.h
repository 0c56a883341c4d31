/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the credentials of a node that expire, for doctor and the metrics. */
#ifndef MESHNODE_HEALTH_EXPIRIES_H
#define MESHNODE_HEALTH_EXPIRIES_H

#include "daemon/daemon.h"

struct expiry {
    const char *kind; /* "token", "certificate" or "ticket". */
    const char *name; /* Unique within the kind. */
    const char *advice;
    int64_t at_s; /* Unix time. */
};

struct expiry_visitor {
    void (*visit)(void *user, const struct expiry *expiry);
    void *user;
};

/* Without a daemon, which has the configuration, only tokens are listed. */
meshsync_status expiries_list(meshsync_node *node, struct daemon *daemon,
                              struct expiry_visitor visitor, meshsync_error *error);

#endif

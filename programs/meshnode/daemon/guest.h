/* SPDX-License-Identifier: Apache-2.0 */
/* Lets another command run a node as 'run' does, and work in it. */
#ifndef MESHNODE_DAEMON_GUEST_H
#define MESHNODE_DAEMON_GUEST_H

#include "cli.h"

/* Returned without a message if another process has the node. It is never an exit code. */
enum { GUEST_AGAIN = -1 };

/* Set ctx->guest, and call cmd_run(). The callbacks return exit codes. */
struct guest {
    int (*prepare)(struct guest *guest); /* The node is open, but offline. */
    int (*start)(struct guest *guest);   /* The node is ready. SIGTERM stops it. */
    int (*stop)(struct guest *guest);    /* Follows a successful start. */
};

#endif

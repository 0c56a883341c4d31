/* SPDX-License-Identifier: Apache-2.0 */
/* Applies a changed configuration file to the running node. */
#ifndef MESHNODE_CONFIG_RELOAD_H
#define MESHNODE_CONFIG_RELOAD_H

#include "daemon/daemon.h"

/* Applies all changes or none, and logs the outcome. Unless ctx is NULL, also prints it as the
 * result of that command. Returns an exit code. */
int config_reload(struct daemon *daemon, struct cli_context *ctx);

#endif

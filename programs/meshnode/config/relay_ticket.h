/* SPDX-License-Identifier: Apache-2.0 */
/* Applies the relay_ticket_file of a [space] section. */
#ifndef MESHNODE_CONFIG_RELAY_TICKET_H
#define MESHNODE_CONFIG_RELAY_TICKET_H

#include "daemon/settings.h"

/* Returns an exit code. */
int config_relay_apply(struct cli_context *ctx, const struct settings_space *wanted);

#endif

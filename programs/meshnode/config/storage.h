/* SPDX-License-Identifier: Apache-2.0 */
/* Applies the storage keys of a [space] section. */
#ifndef MESHNODE_CONFIG_STORAGE_H
#define MESHNODE_CONFIG_STORAGE_H

#include "daemon/settings.h"

/* Warns of keys with which the node would not start. It contacts no storage. */
void config_storage_check(struct cli_context *ctx, const struct settings_space *wanted);
/* Returns an exit code. */
int config_storage_apply(struct cli_context *ctx, const struct settings_space *wanted);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* Supplies the library with the secret of this process's command. Each source is read once. */
#ifndef MESHNODE_SECRET_UNLOCK_H
#define MESHNODE_SECRET_UNLOCK_H

#include <meshsync/encryption.h>

#include "cli.h"

/* Initializes the options with the data directory, the secret, --encrypt and --cost. */
void cli_node_options(struct cli_context *ctx, meshsync_options *options);
/* Like meshsync_node_open(), but later calls need not derive the key again. */
meshsync_status cli_node_open(const meshsync_options *options, meshsync_node **node,
                              meshsync_error *error);

/* Refuses to read both the secret and data from standard input. Returns an exit code. */
int unlock_check_input(struct cli_context *ctx);
/* Compares the options with the node's protection. Returns an exit code. */
int unlock_check(struct cli_context *ctx);
/* Reads the secrets that 'run' will need, before it blocks signals. Returns an exit code. */
int unlock_prepare_run(struct cli_context *ctx);
/* Applies --old-secret-file and --convert. */
meshsync_status unlock_migrate(struct cli_context *ctx, meshsync_error *error);
/* Records that the node's secret or keys were changed. */
void unlock_changed(void);
/* Wipes all secrets. No source is read afterwards. */
void unlock_forget(void);

/* Returns true for the options that name a source of the node's secret. */
bool unlock_is_source(enum cli_option option);
const char *unlock_cost_name(int32_t cost);
/* Returns -1 for an unknown name. */
int32_t unlock_cost_by_name(const char *name);

#endif

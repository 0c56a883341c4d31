/* SPDX-License-Identifier: Apache-2.0 */
/* Parses, applies and prints a collection's policy options. Functions that return int return
 * CLI_EXIT_DONE, or report the failure and return its exit code. */
#ifndef MESHNODE_POLICY_H
#define MESHNODE_POLICY_H

#include "values/values.h"

/* Parses --ttl into the form that meshsync_txn_set_ttl() takes, or 0 if it was not given. */
int read_ttl(struct cli_context *ctx, uint64_t *ttl_ms);
/* Returns true if --guard, --ttl or --history was given to the 'collection' command. */
bool policy_given(const struct cli_context *ctx);
/* Parses the policy options. percent is the argument after the collection name, or NULL. */
int policy_read(struct cli_context *ctx, const char *percent, meshsync_policy *requested);
/* Updates only those parts of the policy whose options were given. */
int policy_set(struct cli_context *ctx, meshsync_space *space, const char *collection,
               const meshsync_policy *requested);
/* Adds "guard", "ttl_ms" and "history" to line, if they are set. Returns false if out of memory. */
bool policy_put(json_t *line, meshsync_space *space, const char *collection);
void policy_print(struct cli_context *ctx, meshsync_space *space, const char *collection);

#endif

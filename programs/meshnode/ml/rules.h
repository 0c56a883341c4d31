/* SPDX-License-Identifier: Apache-2.0 */
/* The commands 'rules' and 'quarantine', and what other commands need to know about rules. */
#ifndef MESHNODE_ML_RULES_H
#define MESHNODE_ML_RULES_H

#include <meshsync/rules.h>

#include "cli.h"
#include "values/values.h"

extern const char rules_details[], quarantine_details[];

int cmd_rules(struct cli_context *ctx, int argc, char **argv);
int cmd_quarantine(struct cli_context *ctx, int argc, char **argv);
/* Returns true if the command is 'rules', and only prints them. */
bool cmd_rules_reads(const struct cli_context *ctx);

/* Returns true if a write failed because of its value, and not for lack of permission. */
bool rules_refused(int32_t reason);
/* Returns true if a path that reads as absent has a value in quarantine. */
bool rules_hide(meshsync_snapshot *snapshot, const char *collection, const meshsync_path *path);

/* Warns of likely mistakes in the rules of a collection of ctx->space. */
void rules_warn(struct cli_context *ctx, const char *collection);
/* Reports quarantined rows and rules that fit no column, in `item` and as text. Returns false if
 * memory runs out. */
bool rules_report(struct cli_context *ctx, meshsync_space *space, const uint8_t *id, json_t *item);
/* Returns the total of that report. Counting ends soon after `begin_ms`, a monotonic time. */
uint64_t rules_quarantined(meshsync_space *space, const uint8_t *id, uint64_t begin_ms);

#endif

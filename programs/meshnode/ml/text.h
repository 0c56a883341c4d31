/* SPDX-License-Identifier: Apache-2.0 */
/* The 'list' and 'text' commands. */
#ifndef MESHNODE_ML_TEXT_H
#define MESHNODE_ML_TEXT_H

#include <meshsync/text.h>

#include "cli.h"

extern const char list_details[];
extern const char text_details[];

int cmd_list(struct cli_context *ctx, int argc, char **argv);
int cmd_text(struct cli_context *ctx, int argc, char **argv);
/* Returns true if the command is one of these two, and only reads. */
bool cmd_text_reads(const struct cli_context *ctx);

typedef meshsync_status (*text_conflict_fn)(void *user, const char *collection,
                                            const meshsync_text *text);
/* Visits the texts of a space that have conflicts. Returns E_END after the last one, or
 * E_CANCELLED if it skipped collections to read at most `entries_max` entries. */
meshsync_status text_each_conflict(meshsync_space *space, meshsync_snapshot *snapshot,
                                   uint64_t entries_max, text_conflict_fn visit, void *user,
                                   meshsync_error *error);
/* A visitor that prints an entry of 'conflicts'. `user` is the cli_context. */
meshsync_status text_print_conflict(void *user, const char *collection, const meshsync_text *text);

#endif

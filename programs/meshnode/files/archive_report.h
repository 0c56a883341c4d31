/* SPDX-License-Identifier: Apache-2.0 */
/* Reports the files in a bundle or backup, and those that were left out. */
#ifndef MESHNODE_FILES_ARCHIVE_REPORT_H
#define MESHNODE_FILES_ARCHIVE_REPORT_H

#include "cli.h"
#include "values/values.h"

/* Warns of `count` files unless it is 0. `text` follows "N files". */
void archive_warn(struct cli_context *ctx, uint64_t count, const char *text);
/* Prints a line on the files, if there are any. Returns an exit code. */
int archive_print(struct cli_context *ctx, const meshsync_backup_info *info, const char *verb);
/* Adds the counts, unless all are 0, and prints and frees the line. Returns an exit code. */
int archive_print_json(struct cli_context *ctx, const meshsync_backup_info *info, json_t *line);

#endif

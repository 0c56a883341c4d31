/* SPDX-License-Identifier: Apache-2.0 */
/* Compares two snapshots by scanning them. The library's diff follows the log, which the previous
 * copy of a space does not share with the current one. */
#ifndef MESHNODE_COMMANDS_COPY_DIFF_H
#define MESHNODE_COMMANDS_COPY_DIFF_H

#include "tables/tables.h"

struct copy_diff {
    struct cli_context *ctx;
    struct tables *versions; /* Before and after. */
    const meshsync_diff_options *options;
    /* Returns false if out of memory. */
    bool (*print)(struct cli_context *ctx, struct tables versions[2],
                  const meshsync_difference *difference);
    uint64_t count; /* Of the differences so far. */
};

/* Prints all differences, and then returns MESHSYNC_E_END. */
meshsync_status copy_diff_run(struct copy_diff *diff, meshsync_error *error);

#endif

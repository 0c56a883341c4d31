/* SPDX-License-Identifier: Apache-2.0 */
/* Describes what blocks compaction, and the remedy, for 'space compact' and 'status'. */
#ifndef MESHNODE_COMMANDS_COMPACT_BLOCKER_H
#define MESHNODE_COMMANDS_COMPACT_BLOCKER_H

#include <jansson.h>

#include "commands.h"

enum { BLOCKER_REMEDY_BYTES = 768 };

struct blocker {
    meshsync_compact_report report;
    bool self;                         /* True if report.device is this node. */
    char remedy[BLOCKER_REMEDY_BYTES]; /* Names the commands that help, or is empty. */
};

/* Calls meshsync_space_compact(), and fills in the rest of *blocker. */
meshsync_status blocker_compact(struct cli_context *ctx, meshsync_space *space,
                                const meshsync_compact_options *options, struct blocker *blocker,
                                meshsync_error *error);
/* Adds the keys held_by, held_ms, name, device and remedy to a JSON object. */
bool blocker_put(json_t *object, const struct blocker *blocker);
/* Prints the rest of a line about a blocking device: what is kept, and the remedy. */
void blocker_print(struct cli_context *ctx, const struct blocker *blocker);
/* True if a void snapshot has stopped the space from syncing. */
bool blocker_is_void(meshsync_space *space);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* Lookup of spaces and collections, and the names of collection settings. Functions that return int
 * return CLI_EXIT_DONE, or report the failure and return its exit code. */
#ifndef MESHNODE_LOOKUP_H
#define MESHNODE_LOOKUP_H

#include "cli.h"

int read_node_id(struct cli_context *ctx, uint8_t id[MESHSYNC_NODE_ID_BYTES]);
/* Looks up a space by name, and stores it in both *space and ctx->space. */
int find_space(struct cli_context *ctx, const char *name, meshsync_space **space);
/* Looks up a collection by name, and reports an error if it does not exist. */
int find_collection(struct cli_context *ctx, meshsync_space *space, const char *name,
                    meshsync_collection_info *info);
/* Refuses the collections whose records must not come from an HTTP request or an imported file. */
int refuse_internal_collection(struct cli_context *ctx, const char *name);

/* If the collection has conflicting declarations, writes a description of them to `text`; otherwise
 * writes an empty string. Returns `text`. */
const char *collection_clash(const meshsync_collection_info *info, char *text, size_t size);
const char *collection_type_name(int32_t type);
const char *collection_view_name(int32_t view);
const char *priority_name(uint64_t priority);
/* Converts a collection type or view name to its enum value. Both functions return 0 if the name is
 * unknown. */
int32_t collection_type_by_name(const char *name);
int32_t collection_view_by_name(const char *name);
/* Returns -1 if the name is unknown. */
int32_t priority_by_name(const char *name);
/* True if a collection is a table with columns that is stored by row. */
bool stores_rows(meshsync_space *space, const meshsync_collection_info *collection);

#endif

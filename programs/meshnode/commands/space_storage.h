/* SPDX-License-Identifier: Apache-2.0 */
/* The 'storage' commands, and what other commands do and say about the storage of a space. */
#ifndef MESHNODE_COMMANDS_SPACE_STORAGE_H
#define MESHNODE_COMMANDS_SPACE_STORAGE_H

#include <meshsync/storage.h>

#include "cli.h"

#define STORAGE_ERASURE_REMEDY                                                                     \
    "let every device that can write sync, or revoke it, and then run 'meshnode erase SPACE'"

int cmd_storage_add(struct cli_context *ctx, int argc, char **argv);
int cmd_storage_remove(struct cli_context *ctx, int argc, char **argv);
int cmd_storage_recover(struct cli_context *ctx, int argc, char **argv);
int cmd_storage_locate(struct cli_context *ctx, int argc, char **argv);
int cmd_storage_status(struct cli_context *ctx, int argc, char **argv);
int cmd_storage_sync(struct cli_context *ctx, int argc, char **argv);
int cmd_storage_compact(struct cli_context *ctx, int argc, char **argv);
int cmd_storage_repair(struct cli_context *ctx, int argc, char **argv);
int cmd_storage_confirm(struct cli_context *ctx, int argc, char **argv);

bool space_storage_exists(meshsync_space *space);
/* Returns true if any space of the node has a storage. */
bool space_storage_any(meshsync_node *node);
struct progress;
/* Does the work of 'storage sync', without its output. Returns an exit code. */
int space_storage_exchange(struct progress *progress, meshsync_space *space, bool needs_files);
/* Uploads a change to a pushed path's storage, if it has one. Returns an exit code. */
int space_storage_publish(struct cli_context *ctx, meshsync_space *space);
/* Adds the storage, if there is one, to the output of 'status'. Returns false if out of memory. */
bool space_storage_report(struct cli_context *ctx, meshsync_space *space, struct json_t *item);
/* Says what the owner of the storage must do after a revocation. */
void space_storage_warn_of_revoked(struct cli_context *ctx, meshsync_space *space);
/* Warns if the visit that a command has just made failed. */
void space_storage_warn_of_failure(struct cli_context *ctx, meshsync_space *space);
/* Like cli_error(), but names --force as the way past a refusal to lose the only copy. */
int only_copy_error(struct cli_context *ctx, meshsync_status status, const meshsync_error *error);
/* True if meshsync_storage_sync() has uploaded all, even if some files are on neither side. */
bool space_storage_has_sent(meshsync_status status, const meshsync_error *error);

#endif

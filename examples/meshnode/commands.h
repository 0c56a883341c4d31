/* SPDX-License-Identifier: Apache-2.0 */
/* The handlers of the command table. Each returns an exit code. */
#ifndef MESHNODE_COMMANDS_H
#define MESHNODE_COMMANDS_H

#include "cli.h"

/* commands_node.c */
int cmd_init(struct cli_context *ctx, int argc, char **argv);
int cmd_id(struct cli_context *ctx, int argc, char **argv);
int cmd_version(struct cli_context *ctx, int argc, char **argv);
int cmd_meter(struct cli_context *ctx, int argc, char **argv);
int cmd_sync(struct cli_context *ctx, int argc, char **argv);
/* Parses "off", "critical" or "notes". Returns false for any other name. */
bool metered_by_name(const char *name, meshsync_metered *metered);
int cmd_nodes(struct cli_context *ctx, int argc, char **argv);
int cmd_peer_add(struct cli_context *ctx, int argc, char **argv);
int cmd_peer_remove(struct cli_context *ctx, int argc, char **argv);
int cmd_backup(struct cli_context *ctx, int argc, char **argv);
int cmd_repair(struct cli_context *ctx, int argc, char **argv);
int cmd_restore(struct cli_context *ctx, int argc, char **argv);

/* commands_status.c */
int cmd_status(struct cli_context *ctx, int argc, char **argv);
int cmd_peers(struct cli_context *ctx, int argc, char **argv);

/* commands_access.c */
int cmd_access(struct cli_context *ctx, int argc, char **argv);
int cmd_access_explain(struct cli_context *ctx, int argc, char **argv);

/* commands_decide.c */
int cmd_access_name(struct cli_context *ctx, int argc, char **argv);
int cmd_space_upgrade(struct cli_context *ctx, int argc, char **argv);
int cmd_access_grant(struct cli_context *ctx, int argc, char **argv);
int cmd_access_revoke(struct cli_context *ctx, int argc, char **argv);
int cmd_access_replace(struct cli_context *ctx, int argc, char **argv);
int cmd_access_recover(struct cli_context *ctx, int argc, char **argv);
int cmd_access_log(struct cli_context *ctx, int argc, char **argv);

/* commands_invite.c */
int cmd_space_invite(struct cli_context *ctx, int argc, char **argv);

/* commands_space.c */
int cmd_space_create(struct cli_context *ctx, int argc, char **argv);
int cmd_space_list(struct cli_context *ctx, int argc, char **argv);
int cmd_space_info(struct cli_context *ctx, int argc, char **argv);
int cmd_space_join(struct cli_context *ctx, int argc, char **argv);
int cmd_space_leave(struct cli_context *ctx, int argc, char **argv);
int cmd_space_compact(struct cli_context *ctx, int argc, char **argv); /* compact.c */
/* Whether the command only reads. */
bool cmd_space_compact_reads(const struct cli_args *args);
int cmd_shrink(struct cli_context *ctx, int argc, char **argv);
int cmd_erase(struct cli_context *ctx, int argc, char **argv); /* erase.c */
int cmd_collection(struct cli_context *ctx, int argc, char **argv);
int cmd_digest(struct cli_context *ctx, int argc, char **argv);
int cmd_verify(struct cli_context *ctx, int argc, char **argv);
int cmd_wait(struct cli_context *ctx, int argc, char **argv);

/* commands_write.c */
int cmd_put(struct cli_context *ctx, int argc, char **argv);
int cmd_del(struct cli_context *ctx, int argc, char **argv);
int cmd_incr(struct cli_context *ctx, int argc, char **argv);
int cmd_add(struct cli_context *ctx, int argc, char **argv);
int cmd_remove(struct cli_context *ctx, int argc, char **argv);
int cmd_mset(struct cli_context *ctx, int argc, char **argv);
int cmd_mdel(struct cli_context *ctx, int argc, char **argv);

/* commands_read.c */
int cmd_get(struct cli_context *ctx, int argc, char **argv);
int cmd_scan(struct cli_context *ctx, int argc, char **argv);
int cmd_members(struct cli_context *ctx, int argc, char **argv);
int cmd_mget(struct cli_context *ctx, int argc, char **argv);
int cmd_conflicts(struct cli_context *ctx, int argc, char **argv);

/* commands_bundle.c */
int cmd_bundle_create(struct cli_context *ctx, int argc, char **argv);
int cmd_bundle_request(struct cli_context *ctx, int argc, char **argv);
int cmd_bundle_apply(struct cli_context *ctx, int argc, char **argv);

/* commands_tag.c */
int cmd_tag(struct cli_context *ctx, int argc, char **argv);
/* Whether the command only reads. */
bool cmd_tag_reads(const struct cli_args *args);

/* One file each. */
int cmd_txn(struct cli_context *ctx, int argc, char **argv);
int cmd_import(struct cli_context *ctx, int argc, char **argv);
int cmd_export(struct cli_context *ctx, int argc, char **argv);
int cmd_watch(struct cli_context *ctx, int argc, char **argv);
int cmd_diff(struct cli_context *ctx, int argc, char **argv);
int cmd_history(struct cli_context *ctx, int argc, char **argv);
int cmd_undo(struct cli_context *ctx, int argc, char **argv);
int cmd_run(struct cli_context *ctx, int argc, char **argv);
int cmd_demo(struct cli_context *ctx, int argc, char **argv);

#endif

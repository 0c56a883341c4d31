/* SPDX-License-Identifier: Apache-2.0 */
/* Handlers of the commands in the command table. Each returns an exit code. */
#ifndef MESHNODE_COMMANDS_H
#define MESHNODE_COMMANDS_H

#include "cli.h"

/* Options of the commands that put a node on the network. */
#define NETWORK_OPTIONS                                                                            \
    CLI_OPT_LISTEN, CLI_OPT_PEER, CLI_OPT_LAN, CLI_OPT_LAN_GROUP, CLI_OPT_MAP_PORTS,               \
        CLI_OPT_ROUTER, CLI_OPT_ADVERTISE, CLI_OPT_PROXY, CLI_OPT_NO_PROXY, CLI_OPT_EXCHANGE,      \
        CLI_OPT_NO_REMEMBER, CLI_OPT_RATE, CLI_OPT_PEER_RATE, CLI_OPT_BURST, CLI_OPT_DAY_BYTES,    \
        CLI_OPT_HOURS
/* Options that say how to read the rows of a file. */
#define TABLE_FILE_OPTIONS                                                                         \
    CLI_OPT_FORMAT_IN, CLI_OPT_ENCODING, CLI_OPT_SEPARATOR, CLI_OPT_DECIMAL, CLI_OPT_SKIP_LINES,   \
        CLI_OPT_COMMENT, CLI_OPT_QUOTE, CLI_OPT_SHORT_ROWS, CLI_OPT_ALL_ROWS, CLI_OPT_LIST,        \
        CLI_OPT_DUPLICATES, CLI_OPT_SKIP_MISSING_KEYS, CLI_OPT_MISSING, CLI_OPT_DATE_ORDER,        \
        CLI_OPT_SPREADSHEET, CLI_OPT_SKIP_HEADERS

/* Node administration. */
int cmd_init(struct cli_context *ctx, int argc, char **argv);
int cmd_id(struct cli_context *ctx, int argc, char **argv);
int cmd_version(struct cli_context *ctx, int argc, char **argv);
int cmd_config_check(struct cli_context *ctx, int argc, char **argv);
int cmd_reload(struct cli_context *ctx, int argc, char **argv);
int cmd_completion(struct cli_context *ctx, int argc, char **argv);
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

/* Key protection and encryption at rest. */
int cmd_key_status(struct cli_context *ctx, int argc, char **argv);
int cmd_key_protect(struct cli_context *ctx, int argc, char **argv);
int cmd_key_unprotect(struct cli_context *ctx, int argc, char **argv);
int cmd_encrypt(struct cli_context *ctx, int argc, char **argv);

/* Status reports. */
int cmd_status(struct cli_context *ctx, int argc, char **argv);
int cmd_peers(struct cli_context *ctx, int argc, char **argv);

/* Diagnosis. */
int cmd_doctor(struct cli_context *ctx, int argc, char **argv);
/* Takes the place of cmd_doctor() if the store is too damaged to open. */
int cmd_doctor_unreadable(struct cli_context *ctx, const meshsync_error *error);
/* Takes the place of cmd_doctor() if the running node does not respond. */
int cmd_doctor_frozen(struct cli_context *ctx);
int cmd_survey(struct cli_context *ctx, int argc, char **argv);

/* Access queries. */
int cmd_access(struct cli_context *ctx, int argc, char **argv);
int cmd_access_explain(struct cli_context *ctx, int argc, char **argv);

/* Access administration. */
int cmd_access_name(struct cli_context *ctx, int argc, char **argv);
int cmd_space_upgrade(struct cli_context *ctx, int argc, char **argv);
int cmd_access_grant(struct cli_context *ctx, int argc, char **argv);
int cmd_access_revoke(struct cli_context *ctx, int argc, char **argv);
int cmd_access_replace(struct cli_context *ctx, int argc, char **argv);
int cmd_key_rotate(struct cli_context *ctx, int argc, char **argv);
int cmd_key_discard(struct cli_context *ctx, int argc, char **argv);
int cmd_access_recover(struct cli_context *ctx, int argc, char **argv);
int cmd_access_log(struct cli_context *ctx, int argc, char **argv);

/* Tickets. */
int cmd_space_invite(struct cli_context *ctx, int argc, char **argv);

/* Spaces and collections. */
int cmd_space_create(struct cli_context *ctx, int argc, char **argv);
int cmd_space_list(struct cli_context *ctx, int argc, char **argv);
int cmd_space_info(struct cli_context *ctx, int argc, char **argv);
int cmd_space_join(struct cli_context *ctx, int argc, char **argv);
int cmd_space_caught_up(struct cli_context *ctx, int argc, char **argv);
int cmd_space_leave(struct cli_context *ctx, int argc, char **argv);
int cmd_space_resync(struct cli_context *ctx, int argc, char **argv);
int cmd_space_compact(struct cli_context *ctx, int argc, char **argv);
/* Returns true if the command does not write to the store with these arguments. */
bool cmd_space_compact_reads(const struct cli_args *args);
int cmd_migrate(struct cli_context *ctx, int argc, char **argv);
int cmd_shrink(struct cli_context *ctx, int argc, char **argv);
int cmd_erase(struct cli_context *ctx, int argc, char **argv);
int cmd_collection(struct cli_context *ctx, int argc, char **argv);
int cmd_digest(struct cli_context *ctx, int argc, char **argv);
int cmd_verify(struct cli_context *ctx, int argc, char **argv);
int cmd_wait(struct cli_context *ctx, int argc, char **argv);

/* Single writes. */
int cmd_put(struct cli_context *ctx, int argc, char **argv);
int cmd_del(struct cli_context *ctx, int argc, char **argv);
int cmd_incr(struct cli_context *ctx, int argc, char **argv);
int cmd_add(struct cli_context *ctx, int argc, char **argv);
int cmd_remove(struct cli_context *ctx, int argc, char **argv);
int cmd_mset(struct cli_context *ctx, int argc, char **argv);
int cmd_mdel(struct cli_context *ctx, int argc, char **argv);

/* Reads. */
int cmd_get(struct cli_context *ctx, int argc, char **argv);
int cmd_scan(struct cli_context *ctx, int argc, char **argv);
int cmd_members(struct cli_context *ctx, int argc, char **argv);
int cmd_mget(struct cli_context *ctx, int argc, char **argv);
int cmd_conflicts(struct cli_context *ctx, int argc, char **argv);

/* Bundles. */
int cmd_bundle_create(struct cli_context *ctx, int argc, char **argv);
int cmd_bundle_request(struct cli_context *ctx, int argc, char **argv);
int cmd_bundle_apply(struct cli_context *ctx, int argc, char **argv);

/* Synced folders. */
int cmd_folder_add(struct cli_context *ctx, int argc, char **argv);
int cmd_folder_remove(struct cli_context *ctx, int argc, char **argv);
int cmd_folder_status(struct cli_context *ctx, int argc, char **argv);
int cmd_folder_sync(struct cli_context *ctx, int argc, char **argv);
int cmd_folder_get(struct cli_context *ctx, int argc, char **argv);
int cmd_folder_release(struct cli_context *ctx, int argc, char **argv);
int cmd_folder_restore(struct cli_context *ctx, int argc, char **argv);
int cmd_folder_approve(struct cli_context *ctx, int argc, char **argv);

/* Contents. */
int cmd_content_want(struct cli_context *ctx, int argc, char **argv);
int cmd_content_info(struct cli_context *ctx, int argc, char **argv);
int cmd_content_verify(struct cli_context *ctx, int argc, char **argv);
int cmd_content_pin(struct cli_context *ctx, int argc, char **argv);
int cmd_content_unpin(struct cli_context *ctx, int argc, char **argv);
int cmd_content_clean(struct cli_context *ctx, int argc, char **argv);
int cmd_content_flush(struct cli_context *ctx, int argc, char **argv);

/* Tags. */
int cmd_tag(struct cli_context *ctx, int argc, char **argv);
/* Returns true if the command does not write to the store with these arguments. */
bool cmd_tag_reads(const struct cli_args *args);

/* connect/ */
int cmd_connector_list(struct cli_context *ctx, int argc, char **argv);
int cmd_connector_restart(struct cli_context *ctx, int argc, char **argv);
int cmd_connector_check(struct cli_context *ctx, int argc, char **argv);
int cmd_connector_skip(struct cli_context *ctx, int argc, char **argv);
int cmd_connector_resync(struct cli_context *ctx, int argc, char **argv);
int cmd_connector_dead_letters(struct cli_context *ctx, int argc, char **argv);
int cmd_connector_retry(struct cli_context *ctx, int argc, char **argv);
int cmd_connector_discard(struct cli_context *ctx, int argc, char **argv);

/* audit/ */
int cmd_token_create(struct cli_context *ctx, int argc, char **argv);
int cmd_token_list(struct cli_context *ctx, int argc, char **argv);
int cmd_token_enable(struct cli_context *ctx, int argc, char **argv);
int cmd_token_revoke(struct cli_context *ctx, int argc, char **argv);
int cmd_audit_log(struct cli_context *ctx, int argc, char **argv);
int cmd_audit_export(struct cli_context *ctx, int argc, char **argv);
int cmd_audit_verify(struct cli_context *ctx, int argc, char **argv);

/* commands/mailbox.c */
int cmd_relay_create(struct cli_context *ctx, int argc, char **argv);
int cmd_relay_ticket(struct cli_context *ctx, int argc, char **argv);
int cmd_relay_list(struct cli_context *ctx, int argc, char **argv);
int cmd_relay_quota(struct cli_context *ctx, int argc, char **argv);
int cmd_relay_delete(struct cli_context *ctx, int argc, char **argv);

/* Each of these handlers is in a file named after its command. */
int cmd_txn(struct cli_context *ctx, int argc, char **argv);
int cmd_import(struct cli_context *ctx, int argc, char **argv);
int cmd_export(struct cli_context *ctx, int argc, char **argv);
int cmd_sql(struct cli_context *ctx, int argc, char **argv);
int cmd_watch(struct cli_context *ctx, int argc, char **argv);
int cmd_diff(struct cli_context *ctx, int argc, char **argv);
int cmd_history(struct cli_context *ctx, int argc, char **argv);
int cmd_undo(struct cli_context *ctx, int argc, char **argv);
int cmd_share(struct cli_context *ctx, int argc, char **argv);
int cmd_clone(struct cli_context *ctx, int argc, char **argv);
int cmd_run(struct cli_context *ctx, int argc, char **argv);
int cmd_ui(struct cli_context *ctx, int argc, char **argv);
int cmd_demo(struct cli_context *ctx, int argc, char **argv);

#endif

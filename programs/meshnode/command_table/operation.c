/* SPDX-License-Identifier: Apache-2.0 */
/* The commands that back up, connect, audit and maintain a node. */
#include "command_table/topics.h"

#define FILE_OUT_DETAILS                                                                           \
    "FILE is a new file, a pipe, or '-' for standard output. With '-', the report\n"               \
    "goes to standard error.\n"
#define FILE_IN_DETAILS "FILE is a file, a pipe, or '-' for standard input.\n"
#define OBJECT_DETAILS "FILE may also be s3://BUCKET/NAME. See docs/reference/s3.md.\n"

static const char file_out_details[] = FILE_OUT_DETAILS;

static const char file_in_details[] = FILE_IN_DETAILS;

static const char backup_details[] = FILE_OUT_DETAILS OBJECT_DETAILS;

static const char restore_details[] = FILE_IN_DETAILS OBJECT_DETAILS;

static const char bundle_details[] = FILE_OUT_DETAILS
    "By default, the bundle contains all changes. To omit those that the receiver\n"
    "already has, pass --since with a bundle that the receiver created ('bundle\n"
    "request' or 'bundle create') or, on a one-way link, the last bundle that you\n"
    "sent. On an encrypted node, and in a space that requires a label, the bundle is\n"
    "encrypted for the current members.\n";

static const char audit_verify_details[] =
    "Give the full export first, and then the incremental ones in order. Exits with 1\n"
    "if the history is altered or incomplete. See docs/guides/access.md.\n";

static const char repair_details[] =
    "A store that opens and passes verification is not changed. A damaged store is\n"
    "renamed to data.mdb.damaged-N. Nothing is deleted, and the node keeps its key\n"
    "and ID. Afterwards, rejoin each space with a ticket from a peer ('space join')\n"
    "to recover all data that the peers have, including this node's own writes. If\n"
    "you have a backup that is newer than the peers' data, restore it instead.\n"
    "If only the journal is damaged, the store stays, with all commits before the\n"
    "damage, and the command reports how many were lost.\n"
    "A damaged or missing identity.key cannot be repaired; nothing is changed then.\n";

static const struct cli_command operation_rows[] = {
    {"backup", "FILE", "Write a consistent copy of the node, including its secret key",
     backup_details,
     CLI_OPTIONS(CLI_OPT_CONTENT, CLI_OPT_NO_CONTENT, CLI_OPT_ANYWAY, CLI_OPT_PLAINTEXT,
                 CLI_OPT_VERBOSE),
     CLI_WRITES | CLI_FILE_0, 1, 1, cmd_backup},
    {"bundle create", "SPACE FILE", "Write changes to a file for offline transfer to another node",
     bundle_details,
     CLI_OPTIONS(CLI_OPT_SINCE, CLI_OPT_COMPRESS, CLI_OPT_ENCRYPT, CLI_OPT_PLAINTEXT,
                 CLI_OPT_VERBOSE, CLI_OPT_CONTENT, CLI_OPT_NO_CONTENT, CLI_OPT_ANYWAY),
     CLI_FILE_1, 2, 2, cmd_bundle_create},
    {"bundle request", "SPACE FILE",
     "Write a summary of this node's changes for 'bundle create --since'", file_out_details, 0,
     CLI_FILE_1, 2, 2, cmd_bundle_request},
    {"bundle apply", "FILE", "Verify and apply the changes in a bundle", file_in_details,
     CLI_OPTIONS(CLI_OPT_TRUST, CLI_OPT_VERBOSE), CLI_WRITES | CLI_CONTENTS | CLI_FILE_0, 1, 1,
     cmd_bundle_apply},
    {"connector list", "", "List the sources and sinks with their state", NULL, 0, CLI_PRINTS, 0, 0,
     cmd_connector_list},
    {"connector check", "[NAME]", "Show what connectors would do, without changing anything", NULL,
     CLI_OPTIONS(CLI_OPT_CONFIG), CLI_PRINTS | CLI_LONG_RUNNING, 0, 1, cmd_connector_check},
    {"connector skip", "NAME", "Turn what holds a connector up into dead letters", NULL, 0,
     CLI_RUNNING, 1, 1, cmd_connector_skip},
    {"connector restart", "NAME", "Restart a connector from its stored position", NULL, 0,
     CLI_RUNNING, 1, 1, cmd_connector_restart},
    {"connector resync", "NAME", "Make a connector discard its position and start over",
     "A source reads its upstream from the beginning. A sink sends a reset and, unless\n"
     "it has start = now, every key.\n",
     0, CLI_RUNNING, 1, 1, cmd_connector_resync},
    {"connector dead-letters", "[NAME]", "Show the rejected messages, oldest first", NULL, 0,
     CLI_PRINTS, 0, 1, cmd_connector_dead_letters},
    {"connector retry", "NAME", "Try a connector's dead letters again, oldest first", NULL, 0,
     CLI_RUNNING, 1, 1, cmd_connector_retry},
    {"connector discard", "NAME", "Delete the dead letters and warnings of a connector", NULL, 0,
     CLI_WRITES, 1, 1, cmd_connector_discard},
    {"relay create", "[NAME]", "Host a mailbox on this node, and print its ticket",
     "An administrator of a space passes the ticket to 'meshnode relay add'.",
     CLI_OPTIONS(CLI_OPT_QUOTA, CLI_OPT_ADDRESS), CLI_WRITES | CLI_CREATES, 0, 1, cmd_relay_create},
    {"relay ticket", "NAME", "Print a new ticket for a mailbox on this node",
     "Its first user becomes the mailbox's only administrator. The stored data stays.",
     CLI_OPTIONS(CLI_OPT_ADDRESS), CLI_WRITES, 1, 1, cmd_relay_ticket},
    {"relay list", "", "List the mailboxes on this node", NULL, 0, CLI_PRINTS, 0, 0,
     cmd_relay_list},
    {"relay quota", "NAME BYTES", "Change how much a mailbox on this node may store", NULL, 0,
     CLI_WRITES, 2, 2, cmd_relay_quota},
    {"relay delete", "NAME", "Delete a mailbox on this node, with everything in it", NULL, 0,
     CLI_WRITES, 1, 1, cmd_relay_delete},
    {"token create", "NAME", "Create a token for the HTTP API, and print its secret once", NULL,
     CLI_OPTIONS(CLI_OPT_ROLE, CLI_OPT_SPACE, CLI_OPT_EXPIRES, CLI_OPT_S3), CLI_WRITES, 1, 1,
     cmd_token_create},
    {"token list", "", "List the API tokens, without their secrets", NULL, 0, CLI_PRINTS, 0, 0,
     cmd_token_list},
    {"token enable", "NAME", "Resume an API token that a restore has suspended", NULL, 0,
     CLI_WRITES, 1, 1, cmd_token_enable},
    {"token revoke", "NAME", "Revoke an API token at once", NULL, 0, CLI_WRITES, 1, 1,
     cmd_token_revoke},
    {"audit log", "", "Show who accessed this node, newest first", NULL,
     CLI_OPTIONS(CLI_OPT_SINCE_TIME, CLI_OPT_UNTIL, CLI_OPT_KIND, CLI_OPT_WHO, CLI_OPT_COMMAND,
                 CLI_OPT_SPACE, CLI_OPT_COLLECTION, CLI_OPT_PREFIX, CLI_OPT_LIMIT),
     CLI_LONG_RUNNING | CLI_PRINTS, 0, 0, cmd_audit_log},
    {"audit export", "SPACE FILE", "Write the signed history for a third party to verify",
     file_out_details,
     CLI_OPTIONS(CLI_OPT_SINCE, CLI_OPT_LABEL, CLI_OPT_VERBOSE, CLI_OPT_CONTENT, CLI_OPT_ANYWAY),
     CLI_FILE_1 | CLI_PRINTS, 2, 2, cmd_audit_export},
    {"audit verify", "FILE...", "Verify exported history, without a node or a network",
     audit_verify_details,
     CLI_OPTIONS(CLI_OPT_SPACE, CLI_OPT_DIGEST, CLI_OPT_CHANGES, CLI_OPT_INTO, CLI_OPT_ALLOW_GAPS),
     CLI_LOCAL | CLI_ANY_ARGS | CLI_PRINTS, 1, 1, cmd_audit_verify},
    {"restore", "FILE", "Restore a backup into an empty or new data directory", restore_details,
     CLI_OPTIONS(CLI_OPT_CONTENT_PATH, CLI_OPT_VERBOSE), CLI_LOCAL, 1, 1, cmd_restore},
    {"key status", "", "Show whether the key is protected and the data is encrypted", NULL, 0,
     CLI_LOCAL | CLI_PRINTS, 0, 0, cmd_key_status},
    {"key protect", "", "Set or change the node's secret",
     "This protects the device key, but does not encrypt the data. The node may be\n"
     "running. A lost secret cannot be recovered. See docs/guides/encryption.md.\n",
     CLI_OPTIONS(CLI_OPT_NEW_SECRET_FILE, CLI_OPT_NEW_SECRET_COMMAND, CLI_OPT_COST),
     CLI_LOCAL | CLI_WRITES, 0, 0, cmd_key_protect},
    {"key unprotect", "", "Remove the secret of a node that is not encrypted", NULL, 0,
     CLI_LOCAL | CLI_WRITES, 0, 0, cmd_key_unprotect},
    {"encrypt", "", "Encrypt a stopped node, or replace its store key",
     "A node that has a secret keeps it. The disk needs room for a copy of the data.\n"
     "A lost secret cannot be recovered. See docs/guides/encryption.md.\n",
     CLI_OPTIONS(CLI_OPT_COST), CLI_LOCAL | CLI_WRITES, 0, 0, cmd_encrypt},
    {"key rotate", "", "Give this device a new key and id (the node must be stopped)", NULL,
     CLI_OPTIONS(CLI_OPT_ANYWAY), CLI_LOCAL | CLI_WRITES, 0, 0, cmd_key_rotate},
    {"key discard", "", "Delete the keys from before a rotation (the node must be stopped)", NULL,
     CLI_OPTIONS(CLI_OPT_ANYWAY), CLI_LOCAL | CLI_WRITES, 0, 0, cmd_key_discard},
    {"shrink", "", "Return the store's free space to the disk (the node must be stopped)", NULL, 0,
     CLI_LOCAL, 0, 0, cmd_shrink},
    {"migrate", "RELEASE", "Shrink the old data of a stopped node; RELEASE is 0.5", NULL, 0,
     CLI_LOCAL, 1, 1, cmd_migrate},
    {"repair", "", "Move a damaged store aside, so that it can be rebuilt from peers",
     repair_details, 0, CLI_LOCAL, 0, 0, cmd_repair},
};
const struct cli_topic cli_operation_commands = CLI_TOPIC(operation_rows);

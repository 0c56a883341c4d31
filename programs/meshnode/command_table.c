/* SPDX-License-Identifier: Apache-2.0 */
/* The command table: the name, arguments, help text, options and handler of every command. */
#include <stdio.h>
#include <string.h>

#include "commands.h"
#include "commands/space_relay.h"
#include "commands/space_storage.h"
#include "daemon/node_options.h"
#include "ml/branch.h"
#include "ml/federated.h"
#include "ml/lineage.h"
#include "ml/profile.h"
#include "ml/rollout.h"
#include "ml/rules.h"
#include "ml/text.h"
#include "versions/versions.h"

#define WRITE_OPTIONS                                                                              \
    CLI_OPT_ACK, CLI_OPT_TIMEOUT, CLI_OPT_WHY, CLI_OPT_JOB, CLI_OPT_RUN, CLI_OPT_INPUT
/* Options of the writes that can delete many entries. */
#define REMOVE_OPTIONS WRITE_OPTIONS, CLI_OPT_MASS
#define VALUE_OPTIONS                                                                              \
    CLI_OPT_FILE, CLI_OPT_JSON_VALUE, CLI_OPT_MSGPACK, CLI_OPT_VALUE_TYPE, CLI_OPT_CONTENT,        \
        CLI_OPT_VERBOSE, CLI_OPT_TTL
/* Options of the commands that create a missing node. */
#define CREATE_OPTIONS CLI_OPT_ENCRYPT, CLI_OPT_COST
#define CONDITION_OPTIONS CLI_OPT_CONTEXT, CLI_OPT_IF_ABSENT, CLI_OPT_IF_CONTEXT
/* Options of the commands that may wait for files. */
#define FETCH_OPTIONS CLI_OPT_TIMEOUT, CLI_OPT_VERBOSE

static const char value_details[] =
    "VALUE is stored as text if it is valid UTF-8, otherwise as bytes. With\n"
    "--json-value, a JSON number is stored as an integer or float, a string as text,\n"
    "true and false as booleans, null as nil, and an array or object as JSON. --file\n"
    "reads the value from a file ('-' for standard input). A file over 4 MiB is\n"
    "stored as a content, whose bytes peers fetch after the commit.\n";

static const char txn_details[] =
    "Each line of standard input is a JSON object:\n"
    "  {\"op\":\"put|del|incr|add|remove|mset|mdel\",\"collection\":C,\"key\":K,\n"
    "   \"field\":[PART,...],\"value\":V,\"delta\":N,\"due_ms\":UNIX_MS,\"update\":true}\n"
    "The transaction is atomic: every node applies either all lines or none.\n";

static const char import_details[] =
    "FILE is a file or '-' for standard input, in one of these formats, also with gzip:\n"
    "    jsonl  one object per line\n"
    "    json   an array of objects, which may be a member of an object\n"
    "    csv    a table with a header line\n"
    "With --key, as in --key id or --key site,day, the file's rows go into a typed\n"
    "table, which is created if it is missing. Cells that the file does not name keep\n"
    "their values, unless --mirror is given. A file with an error changes nothing.\n"
    "Without --key, the file has the keys and values that 'export' writes. After an\n"
    "error in values that are not rows, the ones that were already committed are kept.\n"
    "Byte order marks and the CSV separator are detected automatically.\n"
    "Ambiguous input is rejected, and the error names the option that resolves it.\n";

static const char watch_details[] =
    "Prints one JSON line per operation, starting with the next one that is applied.\n"
    "--from CURSOR resumes after the line with that cursor, and --from start begins\n"
    "with the first operation. Runs until it is interrupted, unless --limit or\n"
    "--timeout is given.\n";

static const char run_details[] =
    "Without --listen, the node connects to its peers but accepts no connections.\n"
    "Port 0 lets the system choose a port. --lan uses multicast to discover nodes on\n"
    "the local network that share a space with this one; outsiders cannot read which\n"
    "spaces are announced. --map-ports sets up port forwarding on the router and\n"
    "advertises the external address to peers. On SIGTERM or SIGINT, the node\n"
    "finishes the writes in progress and exits. -v logs one line per event to\n"
    "standard error.\n";

static const char sync_details[] =
    "Syncs with each peer in turn, until both sides have the same changes or the\n"
    "budget is used up. The next sync resumes where this one stopped. If no node is\n"
    "running, the command starts one temporarily and connects to the known peers.\n"
    "A running node must be metered; otherwise it syncs continuously, so use 'wait'.\n";

#define FILE_OUT_DETAILS                                                                           \
    "FILE is a new file, a pipe, or '-' for standard output. With '-', the report\n"               \
    "goes to standard error.\n"
#define FILE_IN_DETAILS "FILE is a file, a pipe, or '-' for standard input.\n"

static const char file_out_details[] = FILE_OUT_DETAILS;
static const char file_in_details[] = FILE_IN_DETAILS;

#define OBJECT_DETAILS "FILE may also be s3://BUCKET/NAME. See docs/reference/s3.md.\n"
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

static const char create_details[] =
    "This device becomes the administrator of the space: it controls who may read,\n"
    "write and invite, and can revoke devices. The recovery key is printed only once,\n"
    "so write it down.\n"
    "--version 2 creates a strict space: only administrators can change policies and\n"
    "erase data, and all history is kept forever unless you also pass --compactable.\n"
    "See docs/guides/access.md for a comparison.\n";

static const char upgrade_details[] =
    "Only the founder can upgrade a space, and becomes its administrator. Data,\n"
    "members and permissions are preserved. The upgrade cannot be reversed and does\n"
    "not create a recovery key. See docs/guides/access.md.\n";

static const char compact_details[] =
    "The freed space is reused for new data. Current values and tagged versions are\n"
    "kept, as are changes still needed by peers seen in the last 14 days. Other\n"
    "earlier versions can no longer be read on this node, except those within the\n"
    "--keep period. See docs/guides/compaction.md.\n";

static const char erase_details[] =
    "Deletes the keys and removes their values from the history, earlier versions and\n"
    "tags. This cannot be undone. The keys themselves remain in the history. Related\n"
    "branches lose the keys too. DIRECTORY/ erases every file below it. With only\n"
    "SPACE, the command checks whether this node may still hold an erased value, and\n"
    "exits with 1 if so. See docs/guides/erasure.md.\n";

static const char invite_details[] =
    "By default, a ticket admits any number of devices for 24 hours. --role,\n"
    "--uses, --mine and --withdraw require space version 2 or later.\n";

static const char grant_details[] =
    "Requires an administrator of the space. Specify a device by its full ID or a\n"
    "unique prefix of it ('access SPACE' lists the devices). The role signer needs\n"
    "version 3. It keeps the device's other rights, and any other role ends it.\n";

static const char revoke_details[] =
    "Requires an administrator of the space. Specify each device by its full ID, a\n"
    "unique prefix of it, or a unique name ('access SPACE' lists the devices).\n"
    "Writes that this node lacks are excluded, so the command first syncs with the\n"
    "storage, the relay and known peers, and fails if they do not answer. It also\n"
    "withdraws the ticket with which the device joined.\n";

static const char recover_details[] =
    "Reads the recovery key from standard input, which keeps it out of the shell\n"
    "history and the process list. OLD is a device to revoke, such as a lost founder.\n";

static const char access_details[] =
    "WHO is a device ID or a unique prefix of one ('access SPACE' lists the devices).\n"
    "Exits with 1 if the action is not permitted.\n";

static const char history_details[] =
    "The change that this node applied last comes first. Concurrent changes may\n"
    "therefore appear out of time order, and in a different order on each node.\n";

static const char diff_details[] =
    "A version is a tag, a version token, or a time such as 2026-07-01T12:00Z. The\n"
    "second version defaults to the current one. Exits with 0 if the versions are\n"
    "equal, 1 if they differ, and 2 or more if they could not be compared.\n"
    "'diff PATH [VERSION [VERSION]]' compares the files of a pushed path, by default\n"
    "its base with the working copy. A Git revision names the version that it pins.\n"
    "It takes --only PATTERN, --lines for text files, and the options of 'log'.\n";

static const char tag_details[] =
    "Reads with --at NAME return the same data on every node, regardless of later or\n"
    "concurrent writes. A tag is immutable. With --as, NAME is an alias for another\n"
    "tag, and can be moved later.\n";

static const char undo_details[] =
    "VERSION is the version token of a commit, as shown by 'history'. Later writes\n"
    "are kept. Times have the form 2026-07-01T12:00Z. A large undo is split into\n"
    "several commits; if it is interrupted, run it again.\n";

static const char folder_add_details[] =
    "Run this on each node, with the same collection. The directory and the\n"
    "collection are created if needed, and both may already hold files. A running\n"
    "node syncs its folders in the background. Repeating the command changes only\n"
    "the options that you give. See docs/guides/sharing.md.\n";

static const char folder_sync_details[] =
    "Commits the directory's changes, and waits for the files that this node knows\n"
    "of. Fetching needs a running node, and continues if the command is interrupted.\n"
    "Fails if a change is held, or a file cannot be committed or installed.\n";

#define PATTERN_DETAILS                                                                            \
    "A PATTERN is a path relative to the folder's directory, and may contain the\n"                \
    "wildcards of .gitignore files. Quote it, as in 'images/**'.\n"

static const char pattern_details[] = PATTERN_DETAILS "The default is all paths.\n";

static const char folder_restore_details[] =
    PATTERN_DETAILS "Deletions that the delete guard holds back are cancelled: by default, all of\n"
                    "them. If a PATTERN matches none, the files that it matches and that were\n"
                    "deleted in the last seven days come back. A file that exists returns to its\n"
                    "previous version only if PATTERN is its exact path.\n";

static const char want_details[] =
    "    all   fetch the files at once, and keep them (the default)\n"
    "    ask   fetch them when they are read, and cache them\n"
    "    none  fetch them only if they are pinned\n"
    "The first matching rule applies. A new rule goes before a wider one that would\n"
    "hide it, and otherwise last. No rule drops the last copy of a file. With only\n"
    "SPACE, the command lists the rules. See docs/guides/files.md.\n";

static const char pin_details[] =
    "NAME is your name for the pin. Without a KEY, all files of the collection are\n"
    "pinned. Later versions are not. 'content info SPACE' lists the pins.\n";

static const struct cli_command commands[] = {
    {"demo", "", "Run a three-node demo with a partition, a crash and large files", NULL,
     CLI_OPTIONS(CLI_OPT_KEEP, CLI_OPT_UI), CLI_LOCAL, 0, 0, cmd_demo},
    {"init", "", "Create a node in the data directory", NULL,
     CLI_OPTIONS(CLI_OPT_ANYWAY, CLI_OPT_CONTENT_PATH, CLI_OPT_COLD_TIER, CREATE_OPTIONS),
     CLI_WRITES | CLI_CREATES, 0, 0, cmd_init},
    {"id", "", "Print the node's ID", NULL, 0, CLI_PRINTS, 0, 0, cmd_id},
    {"status", "", "Show the node's spaces, statistics and peers", VERSIONS_STATUS_DETAILS, 0,
     CLI_PRINTS, 0, 0, cmd_status},
    {"ui", "", "Print a link to the web dashboard, valid for 12 hours", NULL, 0,
     CLI_RUNNING | CLI_PRINTS, 0, 0, cmd_ui},
    {"version", "", "Print the versions of meshnode and its libraries", NULL, 0,
     CLI_LOCAL | CLI_PRINTS, 0, 0, cmd_version},
    {"run", "", "Run the node and sync with peers until it is stopped", run_details,
     CLI_OPTIONS(NETWORK_OPTIONS, CLI_OPT_CONFIG, CLI_OPT_LOG_LEVEL, CLI_OPT_HTTP, CLI_OPT_METRICS,
                 CLI_OPT_SHARES, CLI_OPT_NO_CREATE, CLI_OPT_HISTORY, CLI_OPT_METERED,
                 CLI_OPT_SYNCS_PER_DAY, CLI_OPT_SYNC_BUDGET, CLI_OPT_CONTENT_PATH,
                 CLI_OPT_CONTENT_MAX, CLI_OPT_COLD_TIER, CLI_OPT_AUDIT, CLI_OPT_AUDIT_MAX,
                 CREATE_OPTIONS, CLI_OPT_CONVERT, CLI_OPT_OLD_SECRET_FILE, CLI_OPT_ROTATE_KEY,
                 CLI_OPT_DECRYPTED_MAX, CLI_OPT_MEMTABLE_MAX, CLI_OPT_NAME, NODE_OPTIONS_BY_NAME,
                 CLI_OPT_VERBOSE),
     CLI_LOCAL, 0, 0, cmd_run},
    {"share", "PATH", "Share a folder, file or table, and print the command that clones it",
     "PATH is a folder or a file, which --key makes a table. The command starts a node\n"
     "that listens on all interfaces, and keeps running. If the node already runs, it\n"
     "serves the data instead. Repeat the command for a new ticket or an edited file.\n"
     "If PATH was pushed, only its pushed versions are shared. If they are in a storage\n"
     "('push --to'), the command only prints the ticket.\n",
     CLI_OPTIONS(CLI_OPT_KEY, CLI_OPT_WRITE, CLI_OPT_READ_KEY, CLI_OPT_REVOKE_KEY, CLI_OPT_WORK_DIR,
                 CLI_OPT_EXPIRES, CLI_OPT_RELAY_TICKET, CLI_OPT_OVERWRITE, CLI_OPT_PREFER_FILE,
                 CLI_OPT_MASS, CLI_OPT_COPY_LINKS, CLI_OPT_HTTP, CLI_OPT_VERBOSE, NETWORK_OPTIONS,
                 TABLE_FILE_OPTIONS, CREATE_OPTIONS),
     CLI_LOCAL | CLI_WRITES | CLI_CREATES, 1, 1, cmd_share},
    {"clone", "TICKET [PATH]", "Copy a shared folder, file or table to this machine",
     "TICKET is from 'meshnode share'; '-' reads it from standard input. PATH is a new\n"
     "or empty folder, a new file, or an earlier copy; the default is the share's name.\n"
     "The command succeeds once the copy is complete. Repeat it to resume or to update.\n",
     CLI_OPTIONS(CLI_OPT_AT, CLI_OPT_ONLY, CLI_OPT_NO_FILES, CLI_OPT_ALLOW_ERASED, CLI_OPT_STORAGE,
                 CLI_OPT_FOLLOW, CLI_OPT_LINKS, CLI_OPT_CURRENT, CLI_OPT_WORK_DIR,
                 CLI_OPT_CLONE_ANYWAY, CLI_OPT_PREFER_FILE, CLI_OPT_MASS, CLI_OPT_ALL_ROWS,
                 FETCH_OPTIONS, NETWORK_OPTIONS, CREATE_OPTIONS),
     CLI_LOCAL | CLI_WRITES | CLI_CREATES | CLI_STDIN, 1, 2, cmd_clone},
    {"push", "[PATH...]", "Record a version of a folder or file, and pin it in PATH.mesh",
     VERSIONS_PUSH_DETAILS,
     CLI_OPTIONS(CLI_OPT_TO_STORAGE, CLI_OPT_TAG, CLI_OPT_MESSAGE, CLI_OPT_ONLY, CLI_OPT_FORCE,
                 CLI_OPT_DETACH, CLI_OPT_COPY_LINKS, CLI_OPT_APPROVE, CLI_OPT_REPLACE_UNPULLED,
                 VERSIONS_NETWORK_OPTIONS, CREATE_OPTIONS),
     CLI_LOCAL | CLI_WRITES | CLI_CREATES | CLI_ANY_ARGS, 0, 1, cmd_push},
    {"pull", "[PATH...]", "Get the version that PATH.mesh pins", VERSIONS_PULL_DETAILS,
     CLI_OPTIONS(CLI_OPT_AT, CLI_OPT_ONLY, CLI_OPT_NO_FILES, CLI_OPT_FORCE, CLI_OPT_MERGE,
                 CLI_OPT_ALLOW_ERASED, CLI_OPT_FETCH, VERSIONS_NETWORK_OPTIONS),
     CLI_LOCAL | CLI_ANY_ARGS, 0, 1, cmd_pull},
    {"log", "PATH", "List the versions of a pushed path, newest first", NULL,
     CLI_OPTIONS(VERSIONS_NETWORK_OPTIONS), CLI_LOCAL | CLI_PRINTS, 1, 1, cmd_log},
    {"ls", "PATH", "List a pushed path, or a folder in it, without pulling it", NULL,
     CLI_OPTIONS(CLI_OPT_AT, CLI_OPT_RECURSIVE, VERSIONS_NETWORK_OPTIONS), CLI_LOCAL | CLI_PRINTS,
     1, 1, cmd_ls},
    {"cat", "PATH", "Print a file of a pushed path without pulling it", NULL,
     CLI_OPTIONS(CLI_OPT_AT, VERSIONS_NETWORK_OPTIONS), CLI_LOCAL | CLI_PRINTS, 1, 1, cmd_cat},
    {"prune", "PATH", "Delete the old versions of a pushed path, for everybody",
     VERSIONS_PRUNE_DETAILS,
     CLI_OPTIONS(CLI_OPT_KEEP_COUNT, CLI_OPT_GRACE, CLI_OPT_YES, CLI_OPT_DRY_RUN,
                 VERSIONS_NETWORK_OPTIONS),
     CLI_LOCAL | CLI_WRITES, 1, 1, cmd_prune},
    {"git install", "", "Make the data follow Git in this repository",
     "Adds hooks that pull when Git changes a pin, and that stop a 'git push' of pins\n"
     "that nobody else could pull. Git then also merges and compares pins by file.\n",
     0, CLI_LOCAL, 0, 0, cmd_git_install},
    {"git uninstall", "", "Undo 'git install'", NULL, 0, CLI_LOCAL, 0, 0, cmd_git_uninstall},
    {"git hook", "NAME [ARGUMENT...]", "Do the work of a hook or driver; only Git runs this", NULL,
     0, CLI_LOCAL | CLI_ANY_ARGS, 1, 1, cmd_git_hook},
    {"config check", "[FILE]", "Check a configuration file for 'run --config'",
     "The default FILE is /etc/meshnode/meshnode.conf. Each problem is reported with\n"
     "its line. See docs/reference/configuration.md.\n",
     0, CLI_LOCAL | CLI_PRINTS, 0, 1, cmd_config_check},
    {"reload", "", "Make the running node read its configuration file again",
     "Applies peers, the log level, [http] and connectors, and names the settings that\n"
     "need a restart. An invalid file changes nothing. SIGHUP has the same effect.\n",
     0, CLI_RUNNING, 0, 0, cmd_reload},
    {"completion", "bash|zsh|fish", "Print the completion script for a shell",
     "In bash or zsh: source <(meshnode completion bash), with the name of the shell.\n"
     "In fish: meshnode completion fish | source\n",
     0, CLI_LOCAL | CLI_PRINTS | CLI_ANY_ARGS, 1, 1, cmd_completion},
    {"peers", "", "List peers with their address, state, round-trip time and lag", NULL, 0,
     CLI_RUNNING | CLI_PRINTS, 0, 0, cmd_peers},
    {"nodes", "", "List the nodes of the mesh as alive, suspect, dead or left", NULL, 0,
     CLI_RUNNING | CLI_PRINTS, 0, 0, cmd_nodes},
    {"doctor", "[SPACE]", "Explain why this node or the mesh is not in sync", NULL,
     CLI_OPTIONS(CLI_OPT_MESH, CLI_OPT_TIMEOUT), CLI_PRINTS | CLI_LONG_RUNNING, 0, 1, cmd_doctor},
    {"survey", "SPACE", "Ask all nodes for their peers, lag, digests and findings", NULL,
     CLI_OPTIONS(CLI_OPT_CACHED, CLI_OPT_TIMEOUT), CLI_PRINTS | CLI_LONG_RUNNING, 1, 1, cmd_survey},
    {"space create", "NAME", "Create a space", create_details,
     CLI_OPTIONS(CLI_OPT_SPACE_VERSION, CLI_OPT_COMPACTABLE, CREATE_OPTIONS, CLI_OPT_REQUIRE_LABEL),
     CLI_WRITES | CLI_CREATES, 1, 1, cmd_space_create},
    {"space list", "", "List the spaces on this node", NULL, 0, CLI_PRINTS, 0, 0, cmd_space_list},
    {"space info", "NAME", "Show details of a space", NULL, 0, CLI_PRINTS, 1, 1, cmd_space_info},
    {"space join", "TICKET", "Join a space with a ticket ('-' reads it from standard input)", NULL,
     CLI_OPTIONS(CLI_OPT_AS, CREATE_OPTIONS), CLI_WRITES | CLI_CREATES | CLI_STDIN, 1, 1,
     cmd_space_join},
    {"space leave", "NAME", "Stop syncing a space, but keep its local data", NULL,
     CLI_OPTIONS(CLI_OPT_ERASE, CLI_OPT_FORCE_DISCARD),
     CLI_WRITES | CLI_CONTENTS | CLI_LONG_RUNNING, 1, 1, cmd_space_leave},
    {"space caught-up", "NAME", "Check that this node has caught up since a restore or join", NULL,
     CLI_OPTIONS(CLI_OPT_ASSUME, CLI_OPT_TIMEOUT), CLI_WRITES | CLI_LONG_RUNNING, 1, 1,
     cmd_space_caught_up},
    {"space resync", "NAME [WHO]", "Correct a state that keeps differing from a member's",
     "Keeps all writes, prints the values that change, and waits until WHO agrees.\n",
     CLI_OPTIONS(CLI_OPT_TIMEOUT, CLI_OPT_RESYNC_ANYWAY), CLI_WRITES | CLI_LONG_RUNNING, 1, 2,
     cmd_space_resync},
    {"space compact", "NAME", "Discard obsolete history to free disk space", compact_details,
     CLI_OPTIONS(CLI_OPT_KEEP_SPAN, CLI_OPT_FORCE_SIGN, CLI_OPT_DROP_PREVIOUS, CLI_OPT_DRY_RUN),
     CLI_WRITES | CLI_LONG_RUNNING, 1, 1, cmd_space_compact},
    {"space upgrade", "NAME", "Upgrade a space to a later space version", upgrade_details,
     CLI_OPTIONS(CLI_OPT_UPGRADE_VERSION, CLI_OPT_UPGRADE_ANYWAY, CLI_OPT_DRY_RUN), CLI_WRITES, 1,
     1, cmd_space_upgrade},
    {"space invite", "NAME", "Print a ticket: a secret that lets its holder join", invite_details,
     CLI_OPTIONS(CLI_OPT_EXPIRES, CLI_OPT_ROLE, CLI_OPT_USES, CLI_OPT_MINE, CLI_OPT_INVITES,
                 CLI_OPT_WITHDRAW, CLI_OPT_OFFLINE),
     CLI_WRITES, 1, 1, cmd_space_invite},
    {"access explain", "SPACE WHO ACTION [COLLECTION [KEY]]",
     "Explain whether a device may read, write, delete, tag or invite", access_details, 0, 0, 3, 5,
     cmd_access_explain},
    {"access grant", "SPACE WHO ROLE",
     "Set a device's role: reader, writer, pusher, member, admin or signer", grant_details,
     CLI_OPTIONS(CLI_OPT_LEVEL, CLI_OPT_LABEL, CLI_OPT_OFFLINE), CLI_WRITES, 3, 3,
     cmd_access_grant},
    {"access revoke", "SPACE WHO...",
     "Revoke devices, so that all nodes ignore their further writes", revoke_details,
     CLI_OPTIONS(CLI_OPT_WITH_INVITED, CLI_OPT_STOLEN, CLI_OPT_OFFLINE, CLI_OPT_KEEP_TICKETS,
                 CLI_OPT_WITHDRAW_TICKETS, CLI_OPT_DRY_RUN),
     CLI_WRITES | CLI_ANY_ARGS, 2, 2, cmd_access_revoke},
    {"access replace", "SPACE OLD NEW",
     "Give a new device the role of an old one, and revoke the old one", grant_details,
     CLI_OPTIONS(CLI_OPT_LABEL, CLI_OPT_OFFLINE, CLI_OPT_KEEP_TICKETS, CLI_OPT_WITHDRAW_TICKETS),
     CLI_WRITES, 3, 3, cmd_access_replace},
    {"access recover", "SPACE [OLD]", "Regain the founder's rank with the recovery key",
     recover_details,
     CLI_OPTIONS(CLI_OPT_LABEL, CLI_OPT_OFFLINE, CLI_OPT_KEEP_TICKETS, CLI_OPT_WITHDRAW_TICKETS),
     CLI_WRITES | CLI_STDIN, 1, 2, cmd_access_recover},
    {"access name", "SPACE NAME", "Give this device a name that all members can see", NULL, 0,
     CLI_WRITES, 2, 2, cmd_access_name},
    {"access log", "SPACE", "List all grants and revocations", NULL, 0, CLI_PRINTS, 1, 1,
     cmd_access_log},
    {"access", "SPACE", "List a space's devices, their permissions and who admitted them", NULL, 0,
     CLI_PRINTS, 1, 1, cmd_access},
    {"collection list", "SPACE", "List the collections of a space", NULL, 0, CLI_PRINTS, 1, 1,
     cmd_collection},
    {"collection", "SPACE NAME", "Create a collection or table, change its settings, or drop it",
     NULL,
     CLI_OPTIONS(CLI_OPT_TYPE, CLI_OPT_VIEW, CLI_OPT_PRIORITY, CLI_OPT_FIELDS, CLI_OPT_GUARD,
                 CLI_OPT_TTL, CLI_OPT_RETENTION, CLI_OPT_COLUMNS, CLI_OPT_TYPED_KEY,
                 CLI_OPT_BY_COLUMN, CLI_OPT_WIDEN, CLI_OPT_DROP, CLI_OPT_MASS, CLI_OPT_DROP_COLUMN,
                 CLI_OPT_RENAME_COLUMN, CLI_OPT_NEW_COLUMN, CLI_OPT_NULLABLE),
     CLI_WRITES, 2, 3, cmd_collection},
    {"meter", "off|critical|notes", "Set which data syncs automatically over metered links", NULL,
     0, CLI_RUNNING, 1, 1, cmd_meter},
    {"sync", "", "Sync a metered or stopped node once", sync_details,
     CLI_OPTIONS(CLI_OPT_BUDGET, CLI_OPT_TIMEOUT, CLI_OPT_PEER),
     CLI_WRITES | CLI_CONTENTS | CLI_LONG_RUNNING, 0, 0, cmd_sync},
    {"storage add", "SPACE URL", "Sync a space through a bucket or a directory",
     "URL is s3://BUCKET/PREFIX, or a directory. It gets only encrypted objects.\n",
     CLI_OPTIONS(CLI_OPT_LABEL, CLI_OPT_VERBOSE), CLI_WRITES | CLI_CONTENTS | CLI_LONG_RUNNING, 2,
     2, cmd_storage_add},
    {"storage sync", "SPACE", "Read a space's storage, and upload all that it lacks", NULL,
     CLI_OPTIONS(CLI_OPT_TIMEOUT, CLI_OPT_VERBOSE), CLI_WRITES | CLI_CONTENTS | CLI_LONG_RUNNING, 1,
     1, cmd_storage_sync},
    {"storage status", "SPACE", "Show the result of the last visit to a space's storage", NULL, 0,
     CLI_PRINTS, 1, 1, cmd_storage_status},
    {"storage locate", "SPACE URL", "Set where this node alone finds a space's storage", NULL, 0,
     CLI_WRITES | CLI_LONG_RUNNING, 2, 2, cmd_storage_locate},
    {"storage recover", "SPACE URL", "Get a space back from its storage with the recovery key",
     "Reads the key from standard input. On a new machine, run 'meshnode init' first.\n"
     "Revoke the lost device with 'meshnode access recover SPACE OLD'.\n",
     CLI_OPTIONS(CLI_OPT_LABEL), CLI_WRITES | CLI_STDIN | CLI_LONG_RUNNING, 2, 2,
     cmd_storage_recover},
    {"storage confirm", "SPACE WHO", "Accept a guest that appeared after its ticket had closed",
     NULL, 0, CLI_WRITES | CLI_LONG_RUNNING, 2, 2, cmd_storage_confirm},
    {"storage compact", "SPACE", "Replace the log in a space's storage with one envelope", NULL,
     CLI_OPTIONS(CLI_OPT_VERBOSE), CLI_WRITES | CLI_CONTENTS | CLI_LONG_RUNNING, 1, 1,
     cmd_storage_compact},
    {"storage repair", "SPACE", "Replace a damaged log, and upload lost files again",
     "Run 'content verify' first, which finds the damaged files. Use an up-to-date member,\n"
     "because the repair refuses to delete changes that its node lacks.\n",
     CLI_OPTIONS(CLI_OPT_VERBOSE), CLI_WRITES | CLI_CONTENTS | CLI_LONG_RUNNING, 1, 1,
     cmd_storage_repair},
    {"storage remove", "SPACE", "Stop using a space's storage, on all nodes", NULL,
     CLI_OPTIONS(CLI_OPT_FORCE_DISCARD), CLI_WRITES | CLI_CONTENTS | CLI_LONG_RUNNING, 1, 1,
     cmd_storage_remove},
    {"relay add", "SPACE TICKET", "Sync a space through a mailbox on an untrusted relay",
     "TICKET is the output of 'relay create'; '-' reads it from standard input.\n",
     CLI_OPTIONS(CLI_OPT_LABEL), CLI_WRITES | CLI_STDIN, 2, 2, cmd_relay_add},
    {"relay remove", "SPACE", "Stop using a space's relay, on all nodes", NULL, 0, CLI_WRITES, 1, 1,
     cmd_relay_remove},
    {"relay status", "SPACE", "Show what a space's relay has stored and still lacks", NULL, 0,
     CLI_PRINTS, 1, 1, cmd_relay_status},
    {"peer add", "ADDR:PORT", "Add a peer for the running node to connect to", NULL, 0, CLI_RUNNING,
     1, 1, cmd_peer_add},
    {"peer remove", "ADDR:PORT", "Disconnect from a peer and stop dialing it", NULL, 0, CLI_RUNNING,
     1, 1, cmd_peer_remove},
    {"put", "SPACE COLLECTION KEY [VALUE]", "Set a register, or write a row of a table",
     value_details,
     CLI_OPTIONS(WRITE_OPTIONS, VALUE_OPTIONS, CONDITION_OPTIONS, CLI_OPT_UPDATE, CLI_OPT_BASE),
     CLI_WRITES | CLI_STDIN, 3, 4, cmd_put},
    {"get", "SPACE COLLECTION KEY", "Print a register, a counter, a row or a file", NULL,
     CLI_OPTIONS(FETCH_OPTIONS, CLI_OPT_FILE, CLI_OPT_AT), CLI_PRINTS, 3, 3, cmd_get},
    {"del", "SPACE COLLECTION KEY", "Delete a key", NULL,
     CLI_OPTIONS(REMOVE_OPTIONS, CLI_OPT_CONTEXT, CLI_OPT_IF_CONTEXT), CLI_WRITES, 3, 3, cmd_del},
    {"scan", "SPACE COLLECTION", "List keys and values in key order", NULL,
     CLI_OPTIONS(CLI_OPT_PREFIX, CLI_OPT_FROM_KEY, CLI_OPT_LIMIT, CLI_OPT_REVERSE, CLI_OPT_AT),
     CLI_PRINTS, 2, 2, cmd_scan},
    {"incr", "SPACE COLLECTION KEY [N]", "Add N to a counter (default 1; may be negative)", NULL,
     CLI_OPTIONS(WRITE_OPTIONS), CLI_WRITES, 3, 4, cmd_incr},
    {"add", "SPACE COLLECTION KEY ELEMENT...", "Add elements to a set", NULL,
     CLI_OPTIONS(WRITE_OPTIONS), CLI_WRITES | CLI_ANY_ARGS, 4, 4, cmd_add},
    {"remove", "SPACE COLLECTION KEY ELEMENT...", "Remove elements from a set", NULL,
     CLI_OPTIONS(REMOVE_OPTIONS), CLI_WRITES | CLI_ANY_ARGS, 4, 4, cmd_remove},
    {"members", "SPACE COLLECTION KEY [ELEMENT...]",
     "List a set, or test whether it contains the given elements", NULL, CLI_OPTIONS(CLI_OPT_AT),
     CLI_ANY_ARGS | CLI_PRINTS, 3, 3, cmd_members},
    {"mset", "SPACE COLLECTION KEY FIELD[.FIELD...] [VALUE]", "Set a field of a map", value_details,
     CLI_OPTIONS(WRITE_OPTIONS, VALUE_OPTIONS, CONDITION_OPTIONS), CLI_WRITES | CLI_STDIN, 4, 5,
     cmd_mset},
    {"mget", "SPACE COLLECTION KEY [FIELD[.FIELD...]]", "Print a map or one of its fields", NULL,
     CLI_OPTIONS(FETCH_OPTIONS, CLI_OPT_FILE, CLI_OPT_AT), CLI_PRINTS, 3, 4, cmd_mget},
    {"mdel", "SPACE COLLECTION KEY FIELD[.FIELD...]",
     "Delete a field of a map, including its nested fields", NULL, CLI_OPTIONS(REMOVE_OPTIONS),
     CLI_WRITES, 4, 4, cmd_mdel},
    {"list", "SPACE COLLECTION KEY [VALUE...]", "Print a list, or insert or remove items",
     list_details,
     CLI_OPTIONS(CLI_OPT_INSERT, CLI_OPT_REMOVE, CLI_OPT_JSON_VALUE, CLI_OPT_AT, REMOVE_OPTIONS),
     CLI_WRITES | CLI_ANY_ARGS, 3, 3, cmd_list},
    {"text", "SPACE COLLECTION KEY", "Print a text, or merge an edited copy into it", text_details,
     CLI_OPTIONS(CLI_OPT_FILE, CLI_OPT_BASE_VERSION, CLI_OPT_ENCODING, CLI_OPT_AT, REMOVE_OPTIONS),
     CLI_WRITES | CLI_STDIN, 3, 3, cmd_text},
    {"txn", "SPACE", "Apply JSON lines from standard input as one transaction", txn_details,
     CLI_OPTIONS(REMOVE_OPTIONS, CLI_OPT_ENCODING, CLI_OPT_TTL),
     CLI_WRITES | CLI_STDIN | CLI_LONG_RUNNING, 1, 1, cmd_txn},
    {"import", "SPACE COLLECTION FILE", "Import rows from a file into a collection", import_details,
     CLI_OPTIONS(TABLE_FILE_OPTIONS, REMOVE_OPTIONS, CLI_OPT_TTL, CLI_OPT_KEY, CLI_OPT_REPLACE,
                 CLI_OPT_INFER_TYPES, CLI_OPT_UPDATE, CLI_OPT_ADD_COLUMNS, CLI_OPT_REWRITE,
                 CLI_OPT_MIRROR, CLI_OPT_VERBOSE),
     CLI_WRITES | CLI_STDIN | CLI_LONG_RUNNING, 3, 3, cmd_import},
    {"export", "SPACE COLLECTION", "Print a collection in a format that 'import' can read", NULL,
     CLI_OPTIONS(CLI_OPT_FORMAT_OUT, CLI_OPT_SPREADSHEET, CLI_OPT_SEPARATOR, CLI_OPT_DECIMAL,
                 CLI_OPT_AT),
     CLI_LONG_RUNNING | CLI_PRINTS, 2, 2, cmd_export},
    {"sql", "[SPACE] QUERY", "Run a read-only SQL query on this node's data",
     "QUERY is one SELECT in SQLite's dialect, or - for standard input. Each collection is a\n"
     "table. Example: meshnode sql lab 'SELECT site, avg(temp) FROM readings GROUP BY site'",
     CLI_OPTIONS(CLI_OPT_AT, CLI_OPT_PARAMS, CLI_OPT_FORMAT_OUT, CLI_OPT_SPREADSHEET,
                 CLI_OPT_SEPARATOR, CLI_OPT_DECIMAL, CLI_OPT_TIMEOUT, CLI_OPT_MEMORY,
                 CLI_OPT_SPACES, CLI_OPT_ROW_BY_ROW),
     CLI_LONG_RUNNING | CLI_PRINTS | CLI_STDIN, 1, 2, cmd_sql},
    {"folder add", "SPACE DIRECTORY", "Keep a directory the same on several nodes",
     folder_add_details,
     CLI_OPTIONS(CLI_OPT_COLLECTION, CLI_OPT_IGNORE, CLI_OPT_LINKS, CLI_OPT_MODES, CLI_OPT_WORK_DIR,
                 CLI_OPT_RECEIVE_ONLY, CLI_OPT_NO_GUARD, CLI_OPT_GUARD_BYTES, CLI_OPT_RESET),
     CLI_WRITES | CLI_CONTENTS, 2, 2, cmd_folder_add},
    {"folder remove", "SPACE [DIRECTORY]", "Stop syncing a folder, but keep its files", NULL,
     CLI_OPTIONS(CLI_OPT_COLLECTION), CLI_WRITES, 1, 2, cmd_folder_remove},
    {"folder status", "SPACE [DIRECTORY]", "Show folders with their conflicts and problems", NULL,
     CLI_OPTIONS(CLI_OPT_COLLECTION, CLI_OPT_LIST), CLI_WRITES | CLI_PRINTS, 1, 2,
     cmd_folder_status},
    {"folder sync", "SPACE [DIRECTORY]", "Scan folders now, and wait until they are synced",
     folder_sync_details, CLI_OPTIONS(CLI_OPT_COLLECTION, CLI_OPT_PEERS, FETCH_OPTIONS),
     CLI_WRITES | CLI_CONTENTS | CLI_LONG_RUNNING, 1, 2, cmd_folder_sync},
    {"folder get", "SPACE [PATTERN...]", "Fetch absent files into a folder", pattern_details,
     CLI_OPTIONS(CLI_OPT_COLLECTION, FETCH_OPTIONS),
     CLI_WRITES | CLI_CONTENTS | CLI_LONG_RUNNING | CLI_ANY_ARGS, 1, 1, cmd_folder_get},
    {"folder release", "SPACE [PATTERN...]", "Remove files from this node's folder only",
     pattern_details, CLI_OPTIONS(CLI_OPT_COLLECTION, CLI_OPT_VERBOSE),
     CLI_WRITES | CLI_CONTENTS | CLI_LONG_RUNNING | CLI_ANY_ARGS, 1, 1, cmd_folder_release},
    {"folder restore", "SPACE [PATTERN...]", "Bring back deleted or replaced files",
     folder_restore_details, CLI_OPTIONS(CLI_OPT_COLLECTION, FETCH_OPTIONS),
     CLI_WRITES | CLI_CONTENTS | CLI_LONG_RUNNING | CLI_ANY_ARGS, 1, 1, cmd_folder_restore},
    {"folder approve", "SPACE [PATTERN...]",
     "Commit held deletions, or held files that may be stale", pattern_details,
     CLI_OPTIONS(CLI_OPT_COLLECTION, CLI_OPT_PUBLISH_HELD),
     CLI_WRITES | CLI_CONTENTS | CLI_LONG_RUNNING | CLI_ANY_ARGS, 1, 1, cmd_folder_approve},
    {"content want", "SPACE [[COLLECTION] all|ask|none]", "Choose which files this node stores",
     want_details,
     CLI_OPTIONS(CLI_OPT_MATCH, CLI_OPT_MIN_SIZE, CLI_OPT_MAX_SIZE, CLI_OPT_UNTIL, CLI_OPT_DELETE),
     CLI_WRITES, 1, 3, cmd_content_want},
    {"content info", "SPACE [COLLECTION KEY]", "Show what is stored and missing, or who has a file",
     NULL, CLI_OPTIONS(CLI_OPT_AT), CLI_PRINTS, 1, 3, cmd_content_info},
    {"content pin", "SPACE NAME COLLECTION [KEY...]",
     "Fetch files, and keep them whatever the rules say", pin_details,
     CLI_OPTIONS(CLI_OPT_PREFIX, CLI_OPT_AT, FETCH_OPTIONS),
     CLI_WRITES | CLI_CONTENTS | CLI_LONG_RUNNING | CLI_ANY_ARGS, 3, 3, cmd_content_pin},
    {"content unpin", "SPACE NAME", "Remove a pin", NULL, 0, CLI_WRITES, 2, 2, cmd_content_unpin},
    {"content verify", "SPACE", "Check the stored files against their hashes", NULL,
     CLI_OPTIONS(CLI_OPT_VERBOSE), CLI_WRITES | CLI_CONTENTS | CLI_LONG_RUNNING, 1, 1,
     cmd_content_verify},
    {"content clean", "SPACE", "Remove the stored files that are no longer needed", NULL,
     CLI_OPTIONS(CLI_OPT_CACHE, CLI_OPT_REPLACED, CLI_OPT_OLD),
     CLI_WRITES | CLI_CONTENTS | CLI_LONG_RUNNING, 1, 1, cmd_content_clean},
    {"content flush", "SPACE", "Wait until the cold tier has the files that this node keeps", NULL,
     CLI_OPTIONS(FETCH_OPTIONS), CLI_WRITES | CLI_CONTENTS | CLI_LONG_RUNNING, 1, 1,
     cmd_content_flush},
    {"watch", "SPACE", "Print local and remote writes as they are applied", watch_details,
     CLI_OPTIONS(CLI_OPT_FROM_CURSOR, CLI_OPT_COLLECTION, CLI_OPT_LIMIT, CLI_OPT_TIMEOUT),
     CLI_LONG_RUNNING | CLI_PRINTS, 1, 1, cmd_watch},
    {"conflicts", "SPACE", "List the keys and fields that have concurrent values", NULL,
     CLI_OPTIONS(CLI_OPT_AT), CLI_PRINTS, 1, 1, cmd_conflicts},
    {"rules", "SPACE COLLECTION [FILE]", "Set or show the rules for a collection's values",
     rules_details, CLI_OPTIONS(CLI_OPT_FORCE_RULES, CLI_OPT_ENCODING, CLI_OPT_AT),
     CLI_WRITES | CLI_STDIN, 2, 3, cmd_rules},
    {"quarantine", "SPACE COLLECTION", "List the values that the rules hide", quarantine_details,
     CLI_OPTIONS(CLI_OPT_AT, CLI_OPT_LIMIT), CLI_PRINTS, 2, 2, cmd_quarantine},
    {"history", "SPACE COLLECTION KEY [FIELD[.FIELD...]]",
     "Show who changed a key, when, how and why", history_details, CLI_OPTIONS(CLI_OPT_LIMIT),
     CLI_PRINTS, 3, 4, cmd_history},
    {"diff", "SPACE VERSION [VERSION]", "Show the differences between two versions", diff_details,
     CLI_OPTIONS(CLI_OPT_COLLECTION, CLI_OPT_PREFIX), CLI_LONG_RUNNING, 2, 3, cmd_diff},
    {"lineage", "SPACE COLLECTION", "Show a collection's sources, or what was made from it",
     lineage_details,
     CLI_OPTIONS(CLI_OPT_UPSTREAM, CLI_OPT_AT, CLI_OPT_DOWNSTREAM, CLI_OPT_SINCE_VERSION),
     CLI_PRINTS, 2, 2, cmd_lineage},
    {"tag", "SPACE [NAME]", "Tag the current version for all nodes, or list the tags", tag_details,
     CLI_OPTIONS(CLI_OPT_ALIAS_OF, CLI_OPT_NOTE, CLI_OPT_AT, CLI_OPT_DELETE, CLI_OPT_CHECK,
                 CLI_OPT_TAG_ANYWAY),
     CLI_WRITES, 1, 2, cmd_tag},
    {"branch", "SPACE [[COLLECTION] NAME]",
     "Copy a collection for a later merge, or list the branches", branch_details,
     CLI_OPTIONS(CLI_OPT_FROM_VERSION, CLI_OPT_DELETE, CLI_OPT_MASS), CLI_WRITES | CLI_LONG_RUNNING,
     1, 3, cmd_branch},
    {"merge", "SPACE BRANCH", "Apply a branch's changes to the collection that it was copied from",
     merge_details,
     CLI_OPTIONS(CLI_OPT_PREFER, CLI_OPT_DRY_RUN, CLI_OPT_MASS, CLI_OPT_WHY, CLI_OPT_CONFLICTS),
     CLI_WRITES | CLI_LONG_RUNNING, 2, 2, cmd_merge},
    {"rollout", "SPACE ALIAS [TAG]", "Give a new tag to some devices, or show how they fare",
     rollout_details,
     CLI_OPTIONS(CLI_OPT_PERCENT, CLI_OPT_DEVICES, CLI_OPT_MAX_FAILURES, CLI_OPT_ABORT,
                 CLI_OPT_BEGIN, CLI_OPT_HEALTHY, CLI_OPT_FAILED, CLI_OPT_WHY, CLI_OPT_WORKER),
     CLI_WRITES, 2, 3, cmd_rollout},
    {"task create", "SPACE FILE", "Publish a federated task, and print its id", task_create_details,
     0, CLI_WRITES | CLI_STDIN, 2, 2, cmd_task_create},
    {"task aggregate", "SPACE ID", "Do an aggregator's work until a task is finished", NULL,
     CLI_OPTIONS(CLI_OPT_ONCE, CLI_OPT_TIMEOUT), CLI_WRITES | CLI_CONTENTS | CLI_LONG_RUNNING, 2, 2,
     cmd_task_aggregate},
    {"task submit", "SPACE ID FILE", "Submit this device's masked input to a round",
     task_submit_details,
     CLI_OPTIONS(CLI_OPT_ROUND, CLI_OPT_WEIGHT, CLI_OPT_PRIVACY_BUDGET, CLI_OPT_TIMEOUT),
     CLI_WRITES | CLI_CONTENTS | CLI_STDIN | CLI_LONG_RUNNING, 3, 3, cmd_task_submit},
    {"task result", "SPACE ID ROUND", "Wait for a round, and print its mean as .npy or text", NULL,
     CLI_OPTIONS(CLI_OPT_TIMEOUT), CLI_PRINTS | CLI_CONTENTS | CLI_LONG_RUNNING, 3, 3,
     cmd_task_result},
    {"task ledger", "SPACE", "List what each device has spent of its privacy budgets", NULL, 0,
     CLI_PRINTS, 1, 1, cmd_task_ledger},
    {"task", "SPACE [ID]", "List the federated tasks, or show one for review", NULL, 0, CLI_PRINTS,
     1, 2, cmd_task},
    {"budget", "NAME", "Show or set a privacy budget of this device", budget_details,
     CLI_OPTIONS(CLI_OPT_EPSILON, CLI_OPT_DELTA, CLI_OPT_SPENT), CLI_WRITES, 1, 1, cmd_budget},
    {"profile", "SOURCE [COLLECTION]", "Show or publish the statistics of a table's columns",
     profile_details, CLI_OPTIONS(CLI_OPT_AT, CLI_OPT_ONLY_COLUMNS, CLI_OPT_PUBLISH),
     CLI_WRITES | CLI_LONG_RUNNING, 1, 2, cmd_profile},
    {"drift", "SOURCE SOURCE", "Compare the distributions of two tables, versions or profiles",
     drift_details,
     CLI_OPTIONS(CLI_OPT_ONLY_COLUMNS, CLI_OPT_THRESHOLD, CLI_OPT_EMBEDDINGS, CLI_OPT_JUDGE_ALL),
     CLI_PRINTS | CLI_LONG_RUNNING, 2, 2, cmd_drift},
    {"undo", "SPACE [VERSION]", "Undo a commit, a device's writes, or all writes since a version",
     undo_details,
     CLI_OPTIONS(CLI_OPT_BY, CLI_OPT_SINCE_TIME, CLI_OPT_UNTIL, CLI_OPT_TO, CLI_OPT_COLLECTION,
                 CLI_OPT_PREFIX, CLI_OPT_DRY_RUN, CLI_OPT_WHY, CLI_OPT_MASS, CLI_OPT_LOAD),
     CLI_WRITES | CLI_LONG_RUNNING, 1, 2, cmd_undo},
    {"erase", "SPACE [COLLECTION KEY...]",
     "Permanently erase all current and past values of keys on all nodes", erase_details,
     CLI_OPTIONS(CLI_OPT_FIELD, CLI_OPT_HEX, CLI_OPT_WHY, CLI_OPT_IF_PRESENT, CLI_OPT_ONLY_HERE,
                 CLI_OPT_DISMISS),
     CLI_WRITES | CLI_CONTENTS | CLI_LONG_RUNNING | CLI_ANY_ARGS, 1, 1, cmd_erase},
    {"wait", "SPACE...", "Wait until a version has reached this node or K peers", NULL,
     CLI_OPTIONS(CLI_OPT_VERSION, CLI_OPT_PEERS, CLI_OPT_AGREED, CLI_OPT_RELAY, CLI_OPT_STORED,
                 CLI_OPT_CONTENT, CLI_OPT_NO_CONTENT, CLI_OPT_VERBOSE, CLI_OPT_TIMEOUT),
     CLI_LONG_RUNNING | CLI_ANY_ARGS, 1, 1, cmd_wait},
    {"digest", "SPACE", "Print a digest for comparing the data of two nodes", NULL, 0, CLI_PRINTS,
     1, 1, cmd_digest},
    {"verify", "SPACE", "Check the stored state against the log, and check all signatures", NULL, 0,
     CLI_LONG_RUNNING, 1, 1, cmd_verify},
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

const struct cli_command *cli_command_at(size_t index)
{
    return index < sizeof commands / sizeof commands[0] ? &commands[index] : NULL;
}

/* Returns the number of words of argv that match the command name (1 or 2), or 0 if they do not
 * match. */
static int table_match(const char *name, int argc, char **argv)
{
    size_t len = strlen(argv[0]);
    if (strncmp(name, argv[0], len) != 0) {
        return 0;
    }
    if (name[len] == '\0') {
        return 1;
    }
    return name[len] == ' ' && argc > 1 && strcmp(name + len + 1, argv[1]) == 0 ? 2 : 0;
}

/* Returns true if argv contains --type. With that option, "collection list X" is not a listing: it
 * creates the collection X in a space named "list". */
static bool table_has_type(int argc, char **argv)
{
    for (int i = 0; i < argc; i++) {
        if (strcmp(argv[i], "--type") == 0 || strncmp(argv[i], "--type=", 7) == 0) {
            return true;
        }
    }
    return false;
}

const struct cli_command *cli_find(int argc, char **argv, int *used)
{
    const struct cli_command *command = NULL;
    *used = 0;
    for (size_t i = 0; argc > 0 && (command = cli_command_at(i)) != NULL; i++) {
        *used = table_match(command->name, argc, argv);
        bool list = command->handler == cmd_collection && *used == 2;
        if (*used > 0 && !(list && table_has_type(argc, argv))) {
            return command;
        }
    }
    return NULL;
}

/* Returns true if argv contains a positional argument or a request for help. */
static bool table_has_arguments(int argc, char **argv)
{
    for (int i = 0; i < argc; i++) {
        if (strcmp(argv[i], "-d") == 0 || strcmp(argv[i], "--dir") == 0 ||
            strcmp(argv[i], "--secret-file") == 0 || strcmp(argv[i], "--secret-command") == 0) {
            i++;
        } else if (argv[i][0] != '-' || strcmp(argv[i], "--help") == 0 ||
                   strcmp(argv[i], "-h") == 0) {
            return true;
        }
    }
    return false;
}

const struct cli_command *cli_find_to_run(int argc, char **argv, int *used)
{
    const struct cli_command *command = cli_find(argc, argv, used);
    const bool decides =
        command != NULL &&
        (command->handler == cmd_access_grant || command->handler == cmd_access_revoke ||
         command->handler == cmd_access_replace || command->handler == cmd_access_recover ||
         command->handler == cmd_access_log || command->handler == cmd_access_name);
    if (decides && !table_has_arguments(argc - *used, argv + *used)) {
        return cli_find(1, argv, used);
    }
    return command;
}

void cli_subcommands(const char *word, char text[CLI_MESSAGE_BYTES_MAX])
{
    const struct cli_command *command = NULL;
    size_t len = strlen(word);
    size_t at = 0;
    text[0] = '\0';
    for (size_t i = 0; (command = cli_command_at(i)) != NULL; i++) {
        if (strncmp(command->name, word, len) == 0 && command->name[len] == ' ' &&
            at + strlen(command->name) + 2 < CLI_MESSAGE_BYTES_MAX) {
            at += (size_t)snprintf(text + at, CLI_MESSAGE_BYTES_MAX - at, "%s%s",
                                   at > 0 ? ", " : "", command->name + len + 1);
        }
    }
}

bool cli_prints_secret(const struct cli_context *ctx)
{
    const struct cli_args *args = &ctx->args;
    if (ctx->command->handler == cmd_space_create || ctx->command->handler == cmd_token_create ||
        ctx->command->handler == cmd_relay_create || ctx->command->handler == cmd_relay_ticket) {
        return true;
    }
    return ctx->command->handler == cmd_space_invite && !cli_given(args, CLI_OPT_INVITES) &&
           !cli_given(args, CLI_OPT_WITHDRAW);
}

bool cli_prints_result(const struct cli_context *ctx)
{
    return (ctx->command->flags & CLI_PRINTS) != 0 || cli_prints_secret(ctx) ||
           cmd_rules_reads(ctx) || cli_given(&ctx->args, CLI_OPT_INVITES) ||
           cli_given(&ctx->args, CLI_OPT_DRY_RUN) || cmd_profile_reads(ctx) ||
           cmd_branch_reads(ctx) || cmd_rollout_reads(ctx) || cmd_budget_reads(ctx) ||
           cmd_text_reads(ctx) || cli_given(&ctx->args, CLI_OPT_REMOVE) ||
           cli_given(&ctx->args, CLI_OPT_BEGIN) ||
           (ctx->command->handler == cmd_tag && ctx->args.argc == 1);
}

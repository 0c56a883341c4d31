/* SPDX-License-Identifier: Apache-2.0 */
#include <stdio.h>
#include <string.h>

#include "commands.h"

#define WRITE_OPTIONS                                                                              \
    (CLI_BIT(CLI_OPT_ACK) | CLI_BIT(CLI_OPT_TIMEOUT) | CLI_BIT(CLI_OPT_WHY) |                      \
     CLI_BIT(CLI_OPT_JOB) | CLI_BIT(CLI_OPT_RUN) | CLI_BIT(CLI_OPT_INPUT))
/* Of writes that can remove much. */
#define REMOVE_OPTIONS (WRITE_OPTIONS | CLI_BIT(CLI_OPT_MASS))
#define VALUE_OPTIONS                                                                              \
    (CLI_BIT(CLI_OPT_FILE) | CLI_BIT(CLI_OPT_JSON_VALUE) | CLI_BIT(CLI_OPT_MSGPACK) |              \
     CLI_BIT(CLI_OPT_VALUE_TYPE) | CLI_BIT(CLI_OPT_TTL))
#define CONDITION_OPTIONS                                                                          \
    (CLI_BIT(CLI_OPT_CONTEXT) | CLI_BIT(CLI_OPT_IF_ABSENT) | CLI_BIT(CLI_OPT_IF_CONTEXT))

static const char value_details[] =
    "A value is text where it is valid UTF-8, otherwise bytes; with --json-value a JSON number is\n"
    "an integer or float, true, false and null are themselves, a JSON string is text, and an\n"
    "array or object is kept as JSON. --file takes the bytes of a file ('-': standard input).\n";

static const char txn_details[] =
    "Each line of standard input is an object\n"
    "  {\"op\":\"put|del|incr|add|remove|mset|mdel\",\"collection\":C,\"key\":K,\n"
    "   \"field\":[PART,...],\"value\":V,\"delta\":N,\"due_ms\":UNIX_MS}\n"
    "All lines become visible at once, here and at every other node, or none of them does.\n";

static const char import_details[] =
    "jsonl: one object per line, as export writes it, or with --key any object: the value of its\n"
    "member FIELD is the key. json: an array of objects, an object that holds one list, or one\n"
    "object of keys and values. csv: a table with a line that names the columns. FILE '-' is\n"
    "standard input. Byte order marks, UTF-16 and the separator are recognised; what can mean two\n"
    "things is refused with the option that says which. Rows are committed in transactions of\n"
    "1,000; after an error the rows before it are there.\n";

static const char watch_details[] =
    "One JSON line per op, from now on; --from CURSOR goes on after the line that had this "
    "cursor,\n"
    "--from start begins with the first op. Ends by itself only with --limit or --timeout.\n";

static const char run_details[] =
    "Port 0 lets the system choose. Without --listen this node dials others but nobody can dial\n"
    "it. --lan finds nodes of the same spaces on the local network, by multicast; others cannot "
    "read\n"
    "which spaces are told. --map-ports makes it known to peers where a router lets them in.\n"
    "SIGTERM and SIGINT finish what is being written and stop. -v logs one\n"
    "line per event on standard error.\n";

static const char sync_details[] = "With each peer in turn, until both have the same or the budget "
                                   "is spent; the next time goes on\n"
                                   "there. Where no node runs this process is it for so long, and "
                                   "dials the peers that it knows.\n";

#define FILE_OUT_DETAILS                                                                           \
    "FILE is a new file, a pipe, or '-' for standard output; the report then goes to standard\n"   \
    "error.\n"

static const char file_out_details[] = FILE_OUT_DETAILS;
static const char file_in_details[] = "FILE is a file, a pipe, or '-' for standard input.\n";

static const char bundle_details[] = FILE_OUT_DETAILS
    "Without --since everything is written. --since names a bundle that the other node made (with\n"
    "'bundle request' or 'bundle create'), or for a one-way link the last one sent. A bundle is\n"
    "not encrypted.\n";

static const char repair_details[] =
    "A store that opens and verifies is left alone. Any other becomes data.mdb.damaged-N; nothing\n"
    "is deleted, and the node keeps its key and id. Then join each space again with a ticket from\n"
    "a peer ('space join'): what the peers have comes back, what this node wrote included. Where "
    "a\n"
    "backup is newer than what the peers have, restore that instead.\n";

static const char create_details[] =
    "This device becomes the administrator: it decides who may read, write and invite, and can\n"
    "remove devices. The recovery key is printed once: write it down.\n"
    "With --version 1 there are no administrators, and nodes of release 0.1 can take part.\n"
    "With --version 2 the space is strict: only administrators change policies and erase, and it\n"
    "keeps all history for good, unless you add --compactable now. docs/guides/access.md compares "
    "them.\n";

static const char upgrade_details[] =
    "The founder does this, and becomes the administrator. Data, members and their rights stay.\n"
    "There is no way back, and no recovery key. Nodes whose meshnode has no 'space upgrade' get\n"
    "no more data until they are updated. docs/guides/access.md says more.\n";

static const char compact_details[] =
    "Disk space is used again for new data. What lives stays, and so does what tags show. Earlier\n"
    "versions cannot be read any more at this node, but for those of the last SPAN. What peers\n"
    "lack that were here within 14 days stays, too. docs/guides/compaction.md says more.\n";

static const char erase_details[] =
    "The keys are deleted, and their values leave histories, earlier versions and tags. No undo\n"
    "brings them back. Keys themselves stay in the history. With SPACE alone it tells whether an\n"
    "erasure still waits for an administrator: exit code 1. docs/guides/erasure.md says more.\n";

static const char invite_details[] =
    "Without options a ticket lets in any number of devices, for ever. --role, --uses, --mine and\n"
    "--withdraw need a space of version 2.\n";

static const char decide_details[] =
    "For administrators of a space of version 2. WHO is the id of a device, or its beginning\n"
    "('access SPACE' lists them).\n";

static const char recover_details[] =
    "The key is read from standard input, so that it stands in no list of commands. OLD is the\n"
    "device to remove, such as a founder that is lost.\n";

static const char access_details[] =
    "WHO is the id of a device, or its beginning ('access SPACE' lists them). Exit code 1: it may\n"
    "not.\n";

static const char diff_details[] =
    "A version is a tag, a token, or a time as 2026-07-01T12:00Z; without the second one it is\n"
    "that of now. Exit code 0: they are the same, 1: they differ, 2 and more: they could not be "
    "compared.\n";

static const char tag_details[] =
    "Reads with --at NAME then show the same at every node, whatever is written later or "
    "elsewhere.\n"
    "A tag never changes. With --as, NAME is an alias, which can be moved.\n";

static const char undo_details[] =
    "VERSION is that of a commit, as 'history' shows it. What was written since stays. A time is\n"
    "written as 2026-07-01T12:00Z. A large undo is several commits; when one is cut short, run it\n"
    "again.\n";

static const struct cli_command commands[] = {
    {"demo", "", "Three nodes, real data, cuts and kills: see it work", NULL, CLI_BIT(CLI_OPT_KEEP),
     CLI_LOCAL, 0, 0, cmd_demo},
    {"init", "", "Make a node in the data folder", NULL, CLI_BIT(CLI_OPT_ANYWAY),
     CLI_WRITES | CLI_CREATES, 0, 0, cmd_init},
    {"id", "", "Print the id of the node", NULL, 0, CLI_PRINTS, 0, 0, cmd_id},
    {"status", "", "Print what the node holds and did, and its peers", NULL, 0, CLI_PRINTS, 0, 0,
     cmd_status},
    {"version", "", "Print the versions of meshnode and its parts", NULL, 0, CLI_LOCAL | CLI_PRINTS,
     0, 0, cmd_version},
    {"run", "", "Put the node on the network until it is told to stop", run_details,
     CLI_BIT(CLI_OPT_LISTEN) | CLI_BIT(CLI_OPT_PEER) | CLI_BIT(CLI_OPT_LAN) |
         CLI_BIT(CLI_OPT_LAN_GROUP) | CLI_BIT(CLI_OPT_MAP_PORTS) | CLI_BIT(CLI_OPT_ROUTER) |
         CLI_BIT(CLI_OPT_EXCHANGE) | CLI_BIT(CLI_OPT_NO_REMEMBER) | CLI_BIT(CLI_OPT_NO_CREATE) |
         CLI_BIT(CLI_OPT_RATE) | CLI_BIT(CLI_OPT_PEER_RATE) | CLI_BIT(CLI_OPT_BURST) |
         CLI_BIT(CLI_OPT_DAY_BYTES) | CLI_BIT(CLI_OPT_HOURS) | CLI_BIT(CLI_OPT_HISTORY) |
         CLI_BIT(CLI_OPT_METERED) | CLI_BIT(CLI_OPT_VERBOSE),
     CLI_LOCAL, 0, 0, cmd_run},
    {"peers", "", "Each peer: id, address, state, round-trip time, lag", NULL, 0,
     CLI_RUNNING | CLI_PRINTS, 0, 0, cmd_peers},
    {"nodes", "", "Each node of the mesh: alive, suspect, dead or left, and why", NULL, 0,
     CLI_RUNNING | CLI_PRINTS, 0, 0, cmd_nodes},
    {"space create", "NAME", "Found a space", create_details,
     CLI_BIT(CLI_OPT_SPACE_VERSION) | CLI_BIT(CLI_OPT_COMPACTABLE), CLI_WRITES | CLI_CREATES, 1, 1,
     cmd_space_create},
    {"space list", "", "The spaces of this node", NULL, 0, CLI_PRINTS, 0, 0, cmd_space_list},
    {"space info", "NAME", "Facts about a space", NULL, 0, CLI_PRINTS, 1, 1, cmd_space_info},
    {"space join", "TICKET", "Join a space by a ticket ('-': read it from standard input)", NULL,
     CLI_BIT(CLI_OPT_AS), CLI_WRITES | CLI_CREATES | CLI_STDIN, 1, 1, cmd_space_join},
    {"space leave", "NAME", "Stop taking part in a space; its data stays", NULL,
     CLI_BIT(CLI_OPT_ERASE), CLI_WRITES, 1, 1, cmd_space_leave},
    {"space compact", "NAME", "Forget changes of which nothing lives any more, for disk space",
     compact_details, CLI_BIT(CLI_OPT_KEEP_SPAN) | CLI_BIT(CLI_OPT_DRY_RUN), CLI_WRITES | CLI_STAYS,
     1, 1, cmd_space_compact},
    {"space upgrade", "NAME", "Raise a space to version 2, in which devices can be removed",
     upgrade_details, CLI_BIT(CLI_OPT_WITH_OLD) | CLI_BIT(CLI_OPT_DRY_RUN), CLI_WRITES, 1, 1,
     cmd_space_upgrade},
    {"space invite", "NAME", "Print a ticket: a secret that lets its holder join", invite_details,
     CLI_BIT(CLI_OPT_EXPIRES) | CLI_BIT(CLI_OPT_ROLE) | CLI_BIT(CLI_OPT_USES) |
         CLI_BIT(CLI_OPT_MINE) | CLI_BIT(CLI_OPT_INVITES) | CLI_BIT(CLI_OPT_WITHDRAW),
     CLI_WRITES, 1, 1, cmd_space_invite},
    {"access explain", "SPACE WHO ACTION [COLLECTION [KEY]]",
     "Say whether a device may read, write, delete, tag or invite, and why", access_details, 0, 0,
     3, 5, cmd_access_explain},
    {"access grant", "SPACE WHO ROLE", "Decide what a device may do: reader, writer, member, admin",
     decide_details, CLI_BIT(CLI_OPT_LEVEL), CLI_WRITES, 3, 3, cmd_access_grant},
    {"access revoke", "SPACE WHO", "Remove a device: what it writes from now on counts nowhere",
     decide_details,
     CLI_BIT(CLI_OPT_WITH_INVITED) | CLI_BIT(CLI_OPT_WITHDRAW_TICKETS) | CLI_BIT(CLI_OPT_DRY_RUN),
     CLI_WRITES, 2, 2, cmd_access_revoke},
    {"access replace", "SPACE OLD NEW", "Give a new device the rights of an old one, which goes",
     decide_details, CLI_BIT(CLI_OPT_WITHDRAW_TICKETS), CLI_WRITES, 3, 3, cmd_access_replace},
    {"access recover", "SPACE [OLD]",
     "Become the founder by the recovery key, in the place of a lost device", recover_details,
     CLI_BIT(CLI_OPT_WITHDRAW_TICKETS), CLI_WRITES | CLI_STDIN, 1, 2, cmd_access_recover},
    {"access name", "SPACE NAME", "Give this device a name that all members see", NULL, 0,
     CLI_WRITES, 2, 2, cmd_access_name},
    {"access log", "SPACE", "Who granted and removed, when and whom", NULL, 0, CLI_PRINTS, 1, 1,
     cmd_access_log},
    {"access", "SPACE", "The devices of a space, what each may do, and who let it in", NULL, 0,
     CLI_PRINTS, 1, 1, cmd_access},
    {"collection list", "SPACE", "The collections of a space", NULL, 0, CLI_PRINTS, 1, 1,
     cmd_collection},
    {"collection", "SPACE NAME", "Make a collection, or change its view, priority or policy", NULL,
     CLI_BIT(CLI_OPT_TYPE) | CLI_BIT(CLI_OPT_VIEW) | CLI_BIT(CLI_OPT_PRIORITY) |
         CLI_BIT(CLI_OPT_FIELDS) | CLI_BIT(CLI_OPT_GUARD) | CLI_BIT(CLI_OPT_TTL) |
         CLI_BIT(CLI_OPT_KEEPS),
     CLI_WRITES, 2, 3, cmd_collection},
    {"meter", "off|critical|notes", "Say whether links cost, and what goes over them by itself",
     NULL, 0, CLI_RUNNING, 1, 1, cmd_meter},
    {"sync", "", "Sync a metered node, or one that does not run, once", sync_details,
     CLI_BIT(CLI_OPT_BUDGET) | CLI_BIT(CLI_OPT_TIMEOUT) | CLI_BIT(CLI_OPT_PEER),
     CLI_WRITES | CLI_STAYS, 0, 0, cmd_sync},
    {"peer add", "ADDR:PORT", "Dial a peer from now on", NULL, 0, CLI_RUNNING, 1, 1, cmd_peer_add},
    {"peer remove", "ADDR:PORT", "Stop dialling a peer and end its session", NULL, 0, CLI_RUNNING,
     1, 1, cmd_peer_remove},
    {"put", "SPACE COLLECTION KEY [VALUE]", "Set a register", value_details,
     WRITE_OPTIONS | VALUE_OPTIONS | CONDITION_OPTIONS, CLI_WRITES | CLI_STDIN, 3, 4, cmd_put},
    {"get", "SPACE COLLECTION KEY", "Print a register or counter", NULL, CLI_BIT(CLI_OPT_AT),
     CLI_PRINTS, 3, 3, cmd_get},
    {"del", "SPACE COLLECTION KEY", "Remove what is at a key", NULL,
     REMOVE_OPTIONS | CLI_BIT(CLI_OPT_CONTEXT) | CLI_BIT(CLI_OPT_IF_CONTEXT), CLI_WRITES, 3, 3,
     cmd_del},
    {"scan", "SPACE COLLECTION", "List keys and values in order", NULL,
     CLI_BIT(CLI_OPT_PREFIX) | CLI_BIT(CLI_OPT_FROM_KEY) | CLI_BIT(CLI_OPT_LIMIT) |
         CLI_BIT(CLI_OPT_REVERSE) | CLI_BIT(CLI_OPT_AT),
     CLI_PRINTS, 2, 2, cmd_scan},
    {"incr", "SPACE COLLECTION KEY [N]", "Add to a counter: 1, or N, which may be negative", NULL,
     WRITE_OPTIONS, CLI_WRITES, 3, 4, cmd_incr},
    {"add", "SPACE COLLECTION KEY ELEMENT...", "Put elements into a set", NULL, WRITE_OPTIONS,
     CLI_WRITES | CLI_ANY_ARGS, 4, 4, cmd_add},
    {"remove", "SPACE COLLECTION KEY ELEMENT...", "Take elements out of a set", NULL,
     REMOVE_OPTIONS, CLI_WRITES | CLI_ANY_ARGS, 4, 4, cmd_remove},
    {"members", "SPACE COLLECTION KEY [ELEMENT...]", "List a set, or ask for some elements", NULL,
     CLI_BIT(CLI_OPT_AT), CLI_ANY_ARGS | CLI_PRINTS, 3, 3, cmd_members},
    {"mset", "SPACE COLLECTION KEY FIELD[.FIELD...] [VALUE]", "Set a field of a map", value_details,
     WRITE_OPTIONS | VALUE_OPTIONS | CONDITION_OPTIONS, CLI_WRITES | CLI_STDIN, 4, 5, cmd_mset},
    {"mget", "SPACE COLLECTION KEY [FIELD[.FIELD...]]", "Print a field of a map, or all of it",
     NULL, CLI_BIT(CLI_OPT_AT), CLI_PRINTS, 3, 4, cmd_mget},
    {"mdel", "SPACE COLLECTION KEY FIELD[.FIELD...]", "Remove a field of a map and what is below",
     NULL, REMOVE_OPTIONS, CLI_WRITES, 4, 4, cmd_mdel},
    {"txn", "SPACE", "Apply JSON lines from standard input as one transaction", txn_details,
     REMOVE_OPTIONS | CLI_BIT(CLI_OPT_ENCODING) | CLI_BIT(CLI_OPT_TTL),
     CLI_WRITES | CLI_STDIN | CLI_STAYS, 1, 1, cmd_txn},
    {"import", "SPACE COLLECTION FILE", "Read rows from a file into a collection", import_details,
     REMOVE_OPTIONS | CLI_BIT(CLI_OPT_TTL) | CLI_BIT(CLI_OPT_FORMAT_IN) | CLI_BIT(CLI_OPT_KEY) |
         CLI_BIT(CLI_OPT_ENCODING) | CLI_BIT(CLI_OPT_SEPARATOR) | CLI_BIT(CLI_OPT_DECIMAL) |
         CLI_BIT(CLI_OPT_SKIP_LINES) | CLI_BIT(CLI_OPT_COMMENT) | CLI_BIT(CLI_OPT_QUOTE) |
         CLI_BIT(CLI_OPT_SHORT_ROWS) | CLI_BIT(CLI_OPT_LIST) | CLI_BIT(CLI_OPT_REPLACE) |
         CLI_BIT(CLI_OPT_SPREADSHEET) | CLI_BIT(CLI_OPT_VERBOSE),
     CLI_WRITES | CLI_STDIN | CLI_STAYS, 3, 3, cmd_import},
    {"export", "SPACE COLLECTION", "Write a collection so that import can read it", NULL,
     CLI_BIT(CLI_OPT_FORMAT_OUT) | CLI_BIT(CLI_OPT_SPREADSHEET) | CLI_BIT(CLI_OPT_SEPARATOR) |
         CLI_BIT(CLI_OPT_DECIMAL) | CLI_BIT(CLI_OPT_AT),
     CLI_STAYS | CLI_PRINTS, 2, 2, cmd_export},
    {"watch", "SPACE", "Follow what is written, here and elsewhere", watch_details,
     CLI_BIT(CLI_OPT_FROM_CURSOR) | CLI_BIT(CLI_OPT_COLLECTION) | CLI_BIT(CLI_OPT_LIMIT) |
         CLI_BIT(CLI_OPT_TIMEOUT),
     CLI_STAYS | CLI_PRINTS, 1, 1, cmd_watch},
    {"conflicts", "SPACE", "List every place that holds more than one value", NULL,
     CLI_BIT(CLI_OPT_AT), CLI_PRINTS, 1, 1, cmd_conflicts},
    {"history", "SPACE COLLECTION KEY [FIELD[.FIELD...]]",
     "Who changed a key, when, what and why, the newest first", NULL, CLI_BIT(CLI_OPT_LIMIT),
     CLI_PRINTS, 3, 4, cmd_history},
    {"diff", "SPACE VERSION [VERSION]", "What changed between two versions, or since one",
     diff_details, CLI_BIT(CLI_OPT_COLLECTION) | CLI_BIT(CLI_OPT_PREFIX), CLI_STAYS, 2, 3,
     cmd_diff},
    {"tag", "SPACE [NAME]", "Give the data of now a name that every node knows, or list the names",
     tag_details,
     CLI_BIT(CLI_OPT_OF) | CLI_BIT(CLI_OPT_NOTE) | CLI_BIT(CLI_OPT_AT) | CLI_BIT(CLI_OPT_DELETE) |
         CLI_BIT(CLI_OPT_CHECK),
     CLI_WRITES, 1, 2, cmd_tag},
    {"undo", "SPACE [VERSION]",
     "Take back a commit, what a device wrote, or everything since a version", undo_details,
     CLI_BIT(CLI_OPT_BY) | CLI_BIT(CLI_OPT_SINCE_TIME) | CLI_BIT(CLI_OPT_UNTIL) |
         CLI_BIT(CLI_OPT_TO) | CLI_BIT(CLI_OPT_COLLECTION) | CLI_BIT(CLI_OPT_PREFIX) |
         CLI_BIT(CLI_OPT_DRY_RUN) | CLI_BIT(CLI_OPT_WHY) | CLI_BIT(CLI_OPT_MASS),
     CLI_WRITES | CLI_STAYS, 1, 2, cmd_undo},
    {"erase", "SPACE [COLLECTION KEY...]",
     "Destroy all values that keys ever had, at all nodes, for good", erase_details,
     CLI_BIT(CLI_OPT_FIELD) | CLI_BIT(CLI_OPT_WHY), CLI_WRITES | CLI_STAYS | CLI_ANY_ARGS, 1, 1,
     cmd_erase},
    {"wait", "SPACE", "Wait until a version is here, or at K peers", NULL,
     CLI_BIT(CLI_OPT_VERSION) | CLI_BIT(CLI_OPT_PEERS) | CLI_BIT(CLI_OPT_AGREED) |
         CLI_BIT(CLI_OPT_TIMEOUT),
     CLI_STAYS, 1, 1, cmd_wait},
    {"digest", "SPACE", "Print the digest, which is equal where the data is", NULL, 0, CLI_PRINTS,
     1, 1, cmd_digest},
    {"verify", "SPACE", "Rebuild the state from the log and compare; check every signature", NULL,
     0, CLI_STAYS, 1, 1, cmd_verify},
    {"backup", "FILE", "Write a consistent copy of the whole node, its identity included",
     file_out_details, 0, CLI_WRITES | CLI_FILE_0, 1, 1, cmd_backup},
    {"bundle create", "SPACE FILE", "Write changes to a file, for a node that no network reaches",
     bundle_details, CLI_BIT(CLI_OPT_SINCE), CLI_FILE_1, 2, 2, cmd_bundle_create},
    {"bundle request", "SPACE FILE", "Write what this node holds, to make a bundle for it from",
     file_out_details, 0, CLI_FILE_1, 2, 2, cmd_bundle_request},
    {"bundle apply", "FILE", "Take in the changes of a bundle, checked as from the network",
     file_in_details, CLI_BIT(CLI_OPT_TRUST), CLI_WRITES | CLI_FILE_0, 1, 1, cmd_bundle_apply},
    {"restore", "FILE", "Make a node from a backup, in an empty or missing data folder",
     file_in_details, 0, CLI_LOCAL, 1, 1, cmd_restore},
    {"shrink", "", "Give the free room in the store's file back to the disk; no node may run", NULL,
     0, CLI_LOCAL, 0, 0, cmd_shrink},
    {"repair", "", "Move a store that is damaged aside, to begin anew from its peers",
     repair_details, 0, CLI_LOCAL, 0, 0, cmd_repair},
};

const struct cli_command *cli_command_at(size_t index)
{
    return index < sizeof commands / sizeof commands[0] ? &commands[index] : NULL;
}

/* How many of the words the name takes up: 1 or 2; 0: it is not this name. */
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

/* "collection list X --type T" makes a collection X in a space that is called "list". */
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

/* Is anything given but the command, its options and the data folder? */
static bool table_has_arguments(int argc, char **argv)
{
    for (int i = 0; i < argc; i++) {
        if (strcmp(argv[i], "-d") == 0 || strcmp(argv[i], "--dir") == 0) {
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

void cli_second_words(const char *word, char text[CLI_MESSAGE_BYTES_MAX])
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
    const char *version = cli_text(args, CLI_OPT_SPACE_VERSION);
    if (ctx->command->handler == cmd_space_create) { /* Version 1 has no recovery key. */
        return version == NULL || !cli_same_value(CLI_OPT_SPACE_VERSION, version, "1");
    }
    return ctx->command->handler == cmd_space_invite && !cli_given(args, CLI_OPT_INVITES) &&
           !cli_given(args, CLI_OPT_WITHDRAW);
}

bool cli_prints_result(const struct cli_context *ctx)
{
    return (ctx->command->flags & CLI_PRINTS) != 0 || cli_prints_secret(ctx) ||
           cli_given(&ctx->args, CLI_OPT_INVITES) || cli_given(&ctx->args, CLI_OPT_DRY_RUN) ||
           (ctx->command->handler == cmd_tag && ctx->args.argc == 1);
}

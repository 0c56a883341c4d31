/* SPDX-License-Identifier: Apache-2.0 */
/* The commands that read and write values, tables and files. */
#include "command_table/topics.h"
#include "ml/text.h"

#define WRITE_OPTIONS                                                                              \
    CLI_OPT_ACK, CLI_OPT_TIMEOUT, CLI_OPT_WHY, CLI_OPT_JOB, CLI_OPT_RUN, CLI_OPT_INPUT
/* Options of the writes that can delete many entries. */
#define REMOVE_OPTIONS WRITE_OPTIONS, CLI_OPT_MASS
#define VALUE_OPTIONS                                                                              \
    CLI_OPT_FILE, CLI_OPT_JSON_VALUE, CLI_OPT_MSGPACK, CLI_OPT_VALUE_TYPE, CLI_OPT_CONTENT,        \
        CLI_OPT_VERBOSE, CLI_OPT_TTL
#define CONDITION_OPTIONS CLI_OPT_CONTEXT, CLI_OPT_IF_ABSENT, CLI_OPT_IF_CONTEXT
#define PATTERN_DETAILS                                                                            \
    "A PATTERN is a path relative to the folder's directory, and may contain the\n"                \
    "wildcards of .gitignore files. Quote it, as in 'images/**'.\n"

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

static const char folder_add_details[] =
    "Run this on each node, with the same collection. The directory and the\n"
    "collection are created if needed, and both may already hold files. A running\n"
    "node syncs its folders in the background. Repeating the command changes only\n"
    "the options that you give. See docs/guides/sharing.md.\n";

static const char folder_sync_details[] =
    "Commits the directory's changes, and waits for the files that this node knows\n"
    "of. Fetching needs a running node, and continues if the command is interrupted.\n"
    "Fails if a change is held, or a file cannot be committed or installed.\n";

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

static const struct cli_command data_rows[] = {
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
};
const struct cli_topic cli_data_commands = CLI_TOPIC(data_rows);

/* SPDX-License-Identifier: Apache-2.0 */
/* Core types of meshnode's command-line framework. One table defines each command's name,
 * arguments, options and handler. The table drives parsing, --help and the choice of the process in
 * which a command runs. */
#ifndef MESHNODE_CLI_H
#define MESHNODE_CLI_H

#include <meshsync/meshsync.h>

#include "io.h"

/* Process exit codes. */
enum cli_exit {
    CLI_EXIT_DONE = 0,
    CLI_EXIT_NEGATIVE = 1, /* A negative result: not found, different or not in sync. */
    CLI_EXIT_USAGE = 2,
    CLI_EXIT_UNREACHABLE = 3, /* No node is running, or a peer does not respond. */
    CLI_EXIT_STORE = 4,
    CLI_EXIT_REFUSED = 5,
    CLI_EXIT_INCOMPLETE = 6 /* The command has done its work, but some data is lacking. */
};

enum cli_option {
    CLI_OPT_DIR,
    CLI_OPT_JSON,
    CLI_OPT_HELP,
    CLI_OPT_VERBOSE,
    CLI_OPT_CONFIG,
    CLI_OPT_LOG_LEVEL,
    CLI_OPT_HTTP,
    CLI_OPT_METRICS,
    CLI_OPT_LISTEN,
    CLI_OPT_PEER,
    CLI_OPT_ADVERTISE,
    CLI_OPT_PROXY,
    CLI_OPT_NO_PROXY,
    CLI_OPT_SESSIONS_MAX,
    CLI_OPT_LAN,
    CLI_OPT_LAN_GROUP,
    CLI_OPT_MAP_PORTS,
    CLI_OPT_ROUTER,
    CLI_OPT_EXCHANGE,
    CLI_OPT_NO_REMEMBER,
    CLI_OPT_NO_CREATE,
    CLI_OPT_SHARES,
    CLI_OPT_ANYWAY,
    CLI_OPT_RESYNC_ANYWAY,
    CLI_OPT_UPGRADE_ANYWAY,
    CLI_OPT_TAG_ANYWAY,
    CLI_OPT_CLONE_ANYWAY,
    CLI_OPT_UPGRADE_VERSION,
    CLI_OPT_RATE,
    CLI_OPT_PEER_RATE,
    CLI_OPT_BURST,
    CLI_OPT_DAY_BYTES,
    CLI_OPT_HOURS,
    CLI_OPT_METERED,
    CLI_OPT_BUDGET,
    CLI_OPT_AS,
    CLI_OPT_ERASE,
    CLI_OPT_EXPIRES,
    CLI_OPT_TYPE,
    CLI_OPT_VIEW,
    CLI_OPT_PRIORITY,
    CLI_OPT_FIELDS,
    CLI_OPT_COLUMNS,
    CLI_OPT_TYPED_KEY,
    CLI_OPT_BY_COLUMN,
    CLI_OPT_WIDEN,
    CLI_OPT_DROP,
    CLI_OPT_DROP_COLUMN,
    CLI_OPT_RENAME_COLUMN,
    CLI_OPT_NEW_COLUMN,
    CLI_OPT_NULLABLE,
    CLI_OPT_CONFLICTS,
    CLI_OPT_FILE,
    CLI_OPT_JSON_VALUE,
    CLI_OPT_MSGPACK,
    CLI_OPT_VALUE_TYPE,
    CLI_OPT_CONTEXT,
    CLI_OPT_IF_ABSENT,
    CLI_OPT_IF_CONTEXT,
    CLI_OPT_ACK,
    CLI_OPT_TIMEOUT,
    CLI_OPT_PREFIX,
    CLI_OPT_FROM_KEY,
    CLI_OPT_FROM_CURSOR,
    CLI_OPT_LIMIT,
    CLI_OPT_REVERSE,
    CLI_OPT_FORMAT_IN,
    CLI_OPT_FORMAT_OUT,
    CLI_OPT_KEY,
    CLI_OPT_ENCODING,
    CLI_OPT_SEPARATOR,
    CLI_OPT_DECIMAL,
    CLI_OPT_SKIP_LINES,
    CLI_OPT_COMMENT,
    CLI_OPT_QUOTE,
    CLI_OPT_SHORT_ROWS,
    CLI_OPT_ALL_ROWS,
    CLI_OPT_SKIP_HEADERS,
    CLI_OPT_LIST,
    CLI_OPT_REPLACE,
    CLI_OPT_INFER_TYPES,
    CLI_OPT_UPDATE,
    CLI_OPT_DUPLICATES,
    CLI_OPT_SKIP_MISSING_KEYS,
    CLI_OPT_ADD_COLUMNS,
    CLI_OPT_REWRITE,
    CLI_OPT_MIRROR,
    CLI_OPT_MISSING,
    CLI_OPT_DATE_ORDER,
    CLI_OPT_SPREADSHEET,
    CLI_OPT_COLLECTION,
    CLI_OPT_VERSION,
    CLI_OPT_PEERS,
    CLI_OPT_AGREED,
    CLI_OPT_ASSUME,
    CLI_OPT_RELAY,
    CLI_OPT_MESH,
    CLI_OPT_CACHED,
    CLI_OPT_KEEP,
    CLI_OPT_UI,
    CLI_OPT_SINCE,
    CLI_OPT_AT,
    CLI_OPT_BY,
    CLI_OPT_SINCE_TIME,
    CLI_OPT_UNTIL,
    CLI_OPT_LOAD,
    CLI_OPT_TO,
    CLI_OPT_DRY_RUN,
    CLI_OPT_WHY,
    CLI_OPT_JOB,
    CLI_OPT_RUN,
    CLI_OPT_INPUT,
    CLI_OPT_GUARD,
    CLI_OPT_MASS,
    CLI_OPT_TTL,
    CLI_OPT_ALIAS_OF,
    CLI_OPT_NOTE,
    CLI_OPT_DELETE,
    CLI_OPT_CHECK,
    CLI_OPT_SPACE_VERSION,
    CLI_OPT_COMPACTABLE,
    CLI_OPT_LEVEL,
    CLI_OPT_WITH_INVITED,
    CLI_OPT_STOLEN,
    CLI_OPT_WITHDRAW_TICKETS,
    CLI_OPT_KEEP_TICKETS,
    CLI_OPT_ROLE,
    CLI_OPT_S3,
    CLI_OPT_USES,
    CLI_OPT_MINE,
    CLI_OPT_INVITES,
    CLI_OPT_WITHDRAW,
    CLI_OPT_KEEP_SPAN,
    CLI_OPT_FORCE_SIGN,
    CLI_OPT_DROP_PREVIOUS,
    CLI_OPT_HISTORY,
    CLI_OPT_RETENTION,
    CLI_OPT_TRUST,
    CLI_OPT_FIELD,
    CLI_OPT_HEX,
    CLI_OPT_IF_PRESENT,
    CLI_OPT_ONLY_HERE,
    CLI_OPT_DISMISS,
    CLI_OPT_IGNORE,
    CLI_OPT_LINKS,
    CLI_OPT_COPY_LINKS,
    CLI_OPT_LINES,
    CLI_OPT_MODES,
    CLI_OPT_WORK_DIR,
    CLI_OPT_RECEIVE_ONLY,
    CLI_OPT_NO_GUARD,
    CLI_OPT_GUARD_BYTES,
    CLI_OPT_RESET,
    CLI_OPT_CONTENT,
    CLI_OPT_NO_CONTENT,
    CLI_OPT_BASE,
    CLI_OPT_MATCH,
    CLI_OPT_MIN_SIZE,
    CLI_OPT_MAX_SIZE,
    CLI_OPT_CACHE,
    CLI_OPT_REPLACED,
    CLI_OPT_OLD,
    CLI_OPT_CURRENT,
    CLI_OPT_CONTENT_PATH,
    CLI_OPT_CONTENT_MAX,
    CLI_OPT_COLD_TIER,
    CLI_OPT_SPACE,
    CLI_OPT_KIND,
    CLI_OPT_WHO,
    CLI_OPT_COMMAND,
    CLI_OPT_DIGEST,
    CLI_OPT_INTO,
    CLI_OPT_CHANGES,
    CLI_OPT_ALLOW_GAPS,
    CLI_OPT_QUOTA,
    CLI_OPT_ADDRESS,
    CLI_OPT_AUDIT,
    CLI_OPT_AUDIT_MAX,
    CLI_OPT_LABEL,
    CLI_OPT_REQUIRE_LABEL,
    CLI_OPT_ROTATE_KEY,
    CLI_OPT_PLAINTEXT,
    CLI_OPT_COMPRESS,
    CLI_OPT_ENCRYPT,
    CLI_OPT_COST,
    CLI_OPT_NEW_SECRET_FILE,
    CLI_OPT_NEW_SECRET_COMMAND,
    CLI_OPT_OLD_SECRET_FILE,
    CLI_OPT_CONVERT,
    CLI_OPT_DECRYPTED_MAX,
    CLI_OPT_MEMTABLE_MAX,
    CLI_OPT_STORE_BYTES_MAX,
    CLI_OPT_STORE_MAP_BYTES,
    CLI_OPT_MEMORY_BYTES_MAX,
    CLI_OPT_READERS_MAX,
    CLI_OPT_SNAPSHOT_MS_MAX,
    CLI_OPT_BUSY_WAIT_MS,
    CLI_OPT_KEEPALIVE_MS,
    CLI_OPT_RETRY_MS_MAX,
    CLI_OPT_CLOCK_AHEAD_MS_MAX,
    CLI_OPT_COMPRESSION,
    CLI_OPT_NAME,
    CLI_OPT_FORCE_RULES,
    CLI_OPT_ONLY_COLUMNS,
    CLI_OPT_PUBLISH,
    CLI_OPT_PUBLISH_HELD,
    CLI_OPT_THRESHOLD,
    CLI_OPT_EMBEDDINGS,
    CLI_OPT_JUDGE_ALL,
    CLI_OPT_FROM_VERSION,
    CLI_OPT_PREFER,
    CLI_OPT_PERCENT,
    CLI_OPT_DEVICES,
    CLI_OPT_MAX_FAILURES,
    CLI_OPT_ABORT,
    CLI_OPT_BEGIN,
    CLI_OPT_HEALTHY,
    CLI_OPT_WORKER,
    CLI_OPT_FAILED,
    CLI_OPT_UPSTREAM,
    CLI_OPT_DOWNSTREAM,
    CLI_OPT_SINCE_VERSION,
    CLI_OPT_INSERT,
    CLI_OPT_REMOVE,
    CLI_OPT_BASE_VERSION,
    CLI_OPT_WEIGHT,
    CLI_OPT_EPSILON,
    CLI_OPT_DELTA,
    CLI_OPT_PRIVACY_BUDGET,
    CLI_OPT_ROUND,
    CLI_OPT_ONCE,
    CLI_OPT_SPENT,
    CLI_OPT_SYNCS_PER_DAY,
    CLI_OPT_SYNC_BUDGET,
    CLI_OPT_WRITE,
    CLI_OPT_FOLLOW,
    CLI_OPT_RELAY_TICKET,
    CLI_OPT_OVERWRITE,
    CLI_OPT_PREFER_FILE,
    CLI_OPT_PARAMS,
    CLI_OPT_SPACES,
    CLI_OPT_MEMORY,
    CLI_OPT_ROW_BY_ROW,
    CLI_OPT_TAG,
    CLI_OPT_MESSAGE,
    CLI_OPT_ONLY,
    CLI_OPT_FORCE,
    CLI_OPT_FORCE_DISCARD,
    CLI_OPT_DETACH,
    CLI_OPT_MERGE,
    CLI_OPT_ALLOW_ERASED,
    CLI_OPT_NO_FILES,
    CLI_OPT_RECURSIVE,
    CLI_OPT_FETCH,
    CLI_OPT_APPROVE,
    CLI_OPT_REPLACE_UNPULLED,
    CLI_OPT_TO_STORAGE,
    CLI_OPT_STORAGE,
    CLI_OPT_STORED,
    CLI_OPT_GRACE,
    CLI_OPT_OFFLINE,
    CLI_OPT_KEEP_COUNT,
    CLI_OPT_YES,
    CLI_OPT_READ_KEY,
    CLI_OPT_WRITE_KEY,
    CLI_OPT_REVOKE_KEY,
    CLI_OPT_SECRET_FILE,
    CLI_OPT_SECRET_COMMAND,
    CLI_OPT_COUNT
};

/* How long to wait for another process to release the store's writer lock. */
enum { CLI_BUSY_MS_MAX = 5000 };

/* A set of options, as a list that ends with CLI_OPT_COUNT. NULL is the empty set. */
typedef const enum cli_option *cli_options;
#define CLI_OPTIONS(...) ((const enum cli_option[]){__VA_ARGS__, CLI_OPT_COUNT})
bool cli_options_have(cli_options options, enum cli_option option);

enum cli_flag {
    CLI_WRITES = 1,         /* Opens the store for writing if no node is running. */
    CLI_CREATES = 2,        /* Creates the node if it does not exist. */
    CLI_LOCAL = 4,          /* Always runs in the user's process; the dispatcher opens no node. */
    CLI_RUNNING = 8,        /* Requires a running node. */
    CLI_STDIN = 16,         /* Reads standard input, or the file given by --file or FILE. */
    CLI_ANY_ARGS = 32,      /* Accepts any number of arguments; args_max is ignored. */
    CLI_FILE_0 = 64,        /* The first argument is a file name. */
    CLI_FILE_1 = 128,       /* The second argument is a file name. */
    CLI_LONG_RUNNING = 256, /* May run indefinitely. */
    CLI_PRINTS = 512,       /* The command's only purpose is to print a result, so it fails if its
                               output cannot be written. */
    CLI_CONTENTS = 1024     /* May read or erase stored files, so it needs the cold tier. */
};

struct json_t;
struct cli_context;
typedef int (*cli_handler)(struct cli_context *ctx, int argc, char **argv);

struct cli_command {
    const char *name;      /* One word, or two for a subcommand. */
    const char *arguments; /* Argument synopsis for --help. */
    const char *summary;
    const char *details; /* Additional --help text, or NULL. */
    cli_options options; /* Accepted options, in addition to -d, --json and --help. */
    uint32_t flags;      /* Mask of enum cli_flag. */
    int args_min;
    int args_max;
    cli_handler handler;
};

enum { CLI_GIVEN_MAX = 64 };

struct cli_use {
    enum cli_option option;
    const char *text;  /* The option's last argument, or NULL; points into cli_args.words. */
    const char *other; /* An earlier, conflicting argument of the same option, or NULL. */
};

/* A parsed command line. */
struct cli_args {
    char **argv; /* Positional arguments; the array is owned. */
    int argc;
    int given_count;
    struct cli_use given[CLI_GIVEN_MAX];
    bool repeated[CLI_OPT_COUNT]; /* Options that were repeated with the same value. */
    char *words;                  /* Storage for all argument strings; owned. */
    meshsync_bytes binary[4];     /* Arguments from HTTP that may contain zeros; see cli_bytes(). */
    int binary_count;
};

/* State of one command invocation. */
struct cli_context {
    const struct cli_command *command;
    struct cli_args args;
    struct io io;
    meshsync_node *node;   /* NULL for CLI_LOCAL commands, unless the handler opens a node. */
    meshsync_space *space; /* The space that the handler looked up, or NULL. */
    struct daemon *daemon; /* NULL unless the command runs inside 'meshnode run'. */
    struct guest *guest;   /* NULL unless 'run' works for another command; see daemon/guest.h. */
    struct msy_bucket *bucket;    /* The cold tier that this command attached to `node`, or NULL. */
    const char *dir;              /* Data directory. */
    struct json_t *error_members; /* Further members of a JSON error, or NULL. Borrowed. */
    char *warnings;               /* JSON warnings deferred until cli_warn_end(), or NULL. */
    uint64_t started_ms; /* Monotonic start time of the running node, or 0 if none is running. */
    uint32_t absent;     /* Bit mask of the node's files that did not exist before creation_open()
                              was called. */
    meshsync_owner_info owner; /* The program that owns the folder, if `beside` is true. */
    bool beside;               /* True if another process has the folder open for writing. */
    bool running;              /* True if the node is running, that is, connected to the network. */
    bool created;              /* True if the node did not exist before this command. */
    bool json;
    meshsync_status status; /* The last error that the command reported. */
    int32_t reason;         /* Its enum meshsync_reason. */
    meshsync_token version; /* The version of the command's last commit, if known. */
    char queried[256];      /* The collections that 'sql' has read, for the audit log. */
    /* Sees each line of JSON output first, and returns false to omit it. May be NULL. */
    bool (*filter)(struct cli_context *ctx, struct json_t *line);
};

enum { CLI_MESSAGE_BYTES_MAX = 256 };

/* ---- Command table ---- */
/* Returns the command named by the first words of argv, or NULL. Sets *used to the number of words
 * in its name. */
const struct cli_command *cli_find(int argc, char **argv, int *used);
/* Like cli_find(), but resolves an ambiguity in a complete command line: "access log" without
 * further arguments means 'access' for a space named "log". */
const struct cli_command *cli_find_to_run(int argc, char **argv, int *used);
const struct cli_command *cli_command_at(size_t index); /* Returns NULL past the end of the
                                                           table. */
/* Writes the subcommands of `word` to text as a comma-separated list, which may be empty. */
void cli_subcommands(const char *word, char text[CLI_MESSAGE_BYTES_MAX]);
/* Returns true if the command prints a secret that cannot be shown again. */
bool cli_prints_secret(const struct cli_context *ctx);
/* Returns true if the command must fail when its output cannot be written. */
bool cli_prints_result(const struct cli_context *ctx);

/* ---- Option parsing and help ---- */
/* Returns false and sets message on a syntax error. Call cli_args_fini() in either case. */
bool cli_parse(const struct cli_command *command, int argc, char **argv, struct cli_args *args,
               char message[CLI_MESSAGE_BYTES_MAX]);
void cli_args_fini(struct cli_args *args);
/* Returns the option's argument, or NULL if the option was not given. */
const char *cli_text(const struct cli_args *args, enum cli_option option);
bool cli_given(const struct cli_args *args, enum cli_option option);
/* Returns the argument of the index-th use of a repeatable option, or NULL after the last use. */
const char *cli_text_at(const struct cli_args *args, enum cli_option option, int index);
/* Returns the bytes of an argument that is a key or a value. NULL gives no bytes. */
meshsync_bytes cli_bytes(const struct cli_args *args, const char *text);
/* Serializes the command line for a running node as zero-terminated words, omitting --dir and the
 * source of the secret. The caller frees *words. Returns false if out of memory. */
bool cli_words(const struct cli_command *command, const struct cli_args *args, char **words,
               size_t *len);
/* Returns the option's long name without the dashes. */
const char *cli_option_name(enum cli_option option);
/* Returns true if the command takes the option. All take -d, --json and --help, and those that
 * use a node take --secret-file and --secret-command. */
bool cli_accepts(const struct cli_command *command, enum cli_option option);
/* Returns true if the option takes exactly one value. */
bool cli_option_is_single(enum cli_option option);
const char *cli_option_help(const struct cli_command *command, enum cli_option option);
struct cli_option_info {
    const char *name;
    const char *argument; /* Placeholder for --help, or NULL if the option takes no argument. */
    const char *help;
    char letter; /* Short option, or 0. */
};
extern const struct cli_option_info cli_option_table[CLI_OPT_COUNT];
struct cli_option_info cli_option_describe(const struct cli_command *command,
                                           enum cli_option option);
void cli_help(const struct cli_command *command, struct io *io);
void cli_help_all(struct io *io);

/* Returns true if both paths exist and refer to the same file or directory. */
bool cli_same_file(const char *a, const char *b);
/* Returns true if two arguments of the option are equivalent, such as 60s and 1min. */
bool cli_same_value(enum cli_option option, const char *a, const char *b);

/* Rejects options that contradict each other or cannot apply. Returns an exit code. */
int cli_check(struct cli_context *ctx);
/* Warns about options that have no effect. */
void cli_warn_of_useless(struct cli_context *ctx);
/* Checks the options, warns about those that have no effect, and calls the handler. */
int cli_execute(struct cli_context *ctx);

/* ---- Errors and warnings ---- */
int cli_exit_code(meshsync_status status);
/* Prints an error as text or JSON, and returns the exit code for status. */
int cli_fail(struct cli_context *ctx, meshsync_status status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Like cli_fail(), but prints the message of a failed library call, with meshnode's remedy if there
 * is one. error may be NULL. */
int cli_error(struct cli_context *ctx, meshsync_status status, const meshsync_error *error);
/* Like cli_error(), for a failure to open the node. Adds a remedy if creating the node was
 * refused. */
int cli_error_open(struct cli_context *ctx, meshsync_status status, const meshsync_error *error);
/* Like cli_fail(), for a write that was committed despite the error. The JSON error also includes
 * the write's version token, unless `token` is NULL. */
int cli_error_token(struct cli_context *ctx, meshsync_status status, const char *message,
                    const meshsync_token *token);
/* Like cli_fail(), for a message that restates an error with the given enum meshsync_reason. */
int cli_fail_because(struct cli_context *ctx, meshsync_status status, int32_t reason,
                     const char *format, ...) __attribute__((format(printf, 4, 5)));
/* Returns the "reason" of a JSON error: the name of an enum meshsync_reason, or NULL for none. */
const char *cli_reason_name(int32_t reason);
int cli_usage(struct cli_context *ctx, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Reports that memory ran out, and returns the exit code. */
int no_memory(struct cli_context *ctx);

/* Prints a warning on standard error. With --json, it has the form {"warning":{"message":...}} and
 * is deferred until cli_warn_end(). */
void cli_warn(struct cli_context *ctx, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Prints the deferred warnings, or discards them if the command ended with an error. */
void cli_warn_end(struct cli_context *ctx, int code);

/* The parse functions return false if the text is malformed or out of range. */
bool parse_i64(const char *text, int64_t *number);
bool parse_u64(const char *text, uint64_t max, uint64_t *number);
/* Takes yes, true, on and 1, and their opposites, in any case. */
bool parse_boolean(const char *text, bool *value);
/* Returns true for the words that lift a limit or an expiry: off, none and never. */
bool parse_is_unlimited(const char *text);
/* Formats a duration in the largest unit that represents it exactly. Returns out. */
const char *format_span(uint64_t ms, char out[32]);
uint64_t monotonic_ms(void);
/* Formats 1234567 as "1,234,567". Returns out. */
const char *group_digits(uint64_t number, char out[32]);
/* Returns the plural ending for a count: "" for 1, and "s" otherwise. */
const char *plural_s(uint64_t count);
/* Returns "entry" for a count of 1, and "entries" otherwise. */
const char *entries_noun(uint64_t count);
/* Formats 1234567 as "1.2 MB". Returns out. */
const char *show_bytes(uint64_t bytes, char out[32]);

/* Sets ctx->owner and ctx->beside. ctx->node must be NULL, read-only or a client. */
void cli_find_owner(struct cli_context *ctx);
/* Formats ctx->owner as "process 7 (python3)". Returns out. */
const char *cli_owner_name(const struct cli_context *ctx, char out[64]);

/* Reopens a read-only node as a client, if another program owns the folder. All handles become
 * invalid, and the node may be used again only if ctx->running is set. Returns an exit code. */
int cli_reach_owner(struct cli_context *ctx);
/* Like cli_reach_owner(), but leaves a failure to the caller. */
meshsync_status cli_try_owner(struct cli_context *ctx, meshsync_error *error);
/* Reopens a read-only node as its owner, with its cold tier. All handles become invalid. Returns an
 * exit code. */
int cli_reach_cold_tier(struct cli_context *ctx);
/* Closes ctx->node, and then its cold tier. */
meshsync_status cli_close_node(struct cli_context *ctx);

/* Opens the node to add a change to its audit log, or warns. `space` is a name, or NULL. */
void cli_audit_change(struct cli_context *ctx, const char *space);

/* Runs the command in this process, once ctx->node has been set up. Returns the exit code. */
int cli_run(struct cli_context *ctx);
/* Runs the parsed command and returns the exit code. A command either needs no node, is sent to the
 * running node, or opens the store directly. */
int cli_dispatch(struct cli_context *ctx);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The commands of meshnode: one table says their names, arguments, options and handlers; parsing,
 * --help and the decision where a command runs all come from it.
 */
#ifndef MESHNODE_CLI_H
#define MESHNODE_CLI_H

#include <meshsync/meshsync.h>

#include "io.h"

/* What a process ends with. */
enum cli_exit {
    CLI_EXIT_DONE = 0,
    CLI_EXIT_FINDING = 1, /* Not found, differs, not in sync. */
    CLI_EXIT_USAGE = 2,
    CLI_EXIT_UNREACHABLE = 3, /* No node, or a peer does not answer. */
    CLI_EXIT_STORE = 4,
    CLI_EXIT_REFUSED = 5
};

enum cli_option {
    CLI_OPT_DIR,
    CLI_OPT_JSON,
    CLI_OPT_HELP,
    CLI_OPT_VERBOSE,
    CLI_OPT_LISTEN,
    CLI_OPT_PEER,
    CLI_OPT_LAN,
    CLI_OPT_LAN_GROUP,
    CLI_OPT_MAP_PORTS,
    CLI_OPT_ROUTER,
    CLI_OPT_EXCHANGE,
    CLI_OPT_NO_REMEMBER,
    CLI_OPT_NO_CREATE,
    CLI_OPT_ANYWAY,
    CLI_OPT_WITH_OLD,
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
    CLI_OPT_LIST,
    CLI_OPT_REPLACE,
    CLI_OPT_SPREADSHEET,
    CLI_OPT_COLLECTION,
    CLI_OPT_VERSION,
    CLI_OPT_PEERS,
    CLI_OPT_AGREED,
    CLI_OPT_KEEP,
    CLI_OPT_SINCE,
    CLI_OPT_AT,
    CLI_OPT_BY,
    CLI_OPT_SINCE_TIME,
    CLI_OPT_UNTIL,
    CLI_OPT_TO,
    CLI_OPT_DRY_RUN,
    CLI_OPT_WHY,
    CLI_OPT_JOB,
    CLI_OPT_RUN,
    CLI_OPT_INPUT,
    CLI_OPT_GUARD,
    CLI_OPT_MASS,
    CLI_OPT_TTL,
    CLI_OPT_OF,
    CLI_OPT_NOTE,
    CLI_OPT_DELETE,
    CLI_OPT_CHECK,
    CLI_OPT_SPACE_VERSION,
    CLI_OPT_COMPACTABLE,
    CLI_OPT_LEVEL,
    CLI_OPT_WITH_INVITED,
    CLI_OPT_WITHDRAW_TICKETS,
    CLI_OPT_ROLE,
    CLI_OPT_USES,
    CLI_OPT_MINE,
    CLI_OPT_INVITES,
    CLI_OPT_WITHDRAW,
    CLI_OPT_KEEP_SPAN,
    CLI_OPT_HISTORY,
    CLI_OPT_KEEPS,
    CLI_OPT_TRUST,
    CLI_OPT_FIELD,
    CLI_OPT_COUNT
};

/* How long a second writer waits for the first, in ms. */
enum { CLI_BUSY_MS_MAX = 5000 };

/* A set of options. */
__extension__ typedef unsigned __int128 cli_options;
#define CLI_BIT(option) ((cli_options)1 << (option))
_Static_assert(CLI_OPT_COUNT <= 128, "each option has a bit");

enum cli_flag {
    CLI_WRITES = 1,    /* Opens the store for writing when no node runs. */
    CLI_CREATES = 2,   /* Makes the node when there is none. */
    CLI_LOCAL = 4,     /* Runs here, without a node being opened for it. */
    CLI_RUNNING = 8,   /* Needs a running node. */
    CLI_STDIN = 16,    /* Reads standard input, or the file that --file or FILE names. */
    CLI_ANY_ARGS = 32, /* args_max does not count. */
    CLI_FILE_0 = 64,   /* The first argument is the name of a file. */
    CLI_FILE_1 = 128,  /* The second is. */
    CLI_STAYS = 256,   /* It may go on for as long as somebody likes. */
    CLI_PRINTS = 512   /* Its output is its result, not a report on what it did. */
};

struct cli_context;
typedef int (*cli_handler)(struct cli_context *ctx, int argc, char **argv);

struct cli_command {
    const char *name;      /* One or two words. */
    const char *arguments; /* As --help shows them. */
    const char *summary;
    const char *details; /* More lines of --help, or NULL. */
    cli_options options; /* CLI_BIT() of each; -d, --json and --help go without saying. */
    uint32_t flags;      /* enum cli_flag. */
    int args_min;
    int args_max;
    cli_handler handler;
};

enum { CLI_GIVEN_MAX = 64 };

struct cli_use {
    enum cli_option option;
    const char *text;  /* Its last argument, or NULL; points into words. */
    const char *other; /* An earlier argument with a different meaning, or NULL. */
};

/* A parsed command line. */
struct cli_args {
    char **argv; /* The words after the command, options taken out; owned. */
    int argc;
    int given_count;
    struct cli_use given[CLI_GIVEN_MAX];
    cli_options repeated; /* Given again without adding a value. */
    char *words;          /* Memory of all texts; owned. */
};

/* One run of a command. */
struct cli_context {
    const struct cli_command *command;
    struct cli_args args;
    struct io io;
    meshsync_node *node;   /* NULL for local commands. */
    meshsync_space *space; /* The one that the handler has looked up, or NULL. */
    const char *dir;       /* Data folder. */
    char *warnings;        /* JSON lines that wait for the outcome, or NULL; see warn.c. */
    uint64_t started_ms;   /* Of the running node, monotonic; 0: no node runs. */
    uint32_t absent;       /* Files that did not exist before a node was created; see creation.c. */
    bool running;          /* node is on the network. */
    bool created;          /* The node did not exist before this command. */
    bool json;
};

enum { CLI_MESSAGE_BYTES_MAX = 256 };

/* table.c */
/* The command that words name; *used says how many words did. NULL: none. */
const struct cli_command *cli_find(int argc, char **argv, int *used);
/* The same for a whole command line: "access log" alone lists the space that is called "log". */
const struct cli_command *cli_find_to_run(int argc, char **argv, int *used);
const struct cli_command *cli_command_at(size_t index); /* NULL past the last. */
/* With which words a command that begins with this one goes on; "" when none does. */
void cli_second_words(const char *word, char text[CLI_MESSAGE_BYTES_MAX]);
/* Whether the command prints a secret that cannot be shown again. */
bool cli_prints_secret(const struct cli_context *ctx);
/* Whether the command is pointless if its output is lost. */
bool cli_prints_result(const struct cli_context *ctx);

/* parse.c */
/* False with a message. args is to be released either way. */
bool cli_parse(const struct cli_command *command, int argc, char **argv, struct cli_args *args,
               char message[CLI_MESSAGE_BYTES_MAX]);
void cli_args_fini(struct cli_args *args);
/* The text given for an option, NULL when it was not given. */
const char *cli_text(const struct cli_args *args, enum cli_option option);
bool cli_given(const struct cli_args *args, enum cli_option option);
/* The index-th text of an option that may be repeated; NULL past the last. */
const char *cli_text_at(const struct cli_args *args, enum cli_option option, int index);
/* The command and its arguments again, each word ended by a zero, without --dir: what a running
 * node is asked. *words is the caller's to free. False: no memory. */
bool cli_words(const struct cli_command *command, const struct cli_args *args, char **words,
               size_t *len);
/* Its long name, without the dashes. */
const char *cli_option_name(enum cli_option option);
/* Whether it takes a value, and only one. */
bool cli_option_is_single(enum cli_option option);
void cli_help(const struct cli_command *command, struct io *io);
void cli_help_all(struct io *io);

/* repeats.c: whether both paths exist and name the same file or directory. */
bool cli_same_file(const char *a, const char *b);
/* repeats.c: whether two arguments of the option mean the same. */
bool cli_same_value(enum cli_option option, const char *a, const char *b);

/* rules.c: refuses options that contradict each other or cannot apply. Returns an exit code. */
int cli_check(struct cli_context *ctx);
/* rules.c: checks the options, warns about those without effect, and calls the handler. */
int cli_execute(struct cli_context *ctx);

/* report.c */
int cli_exit_code(meshsync_status status);
/* Says what failed, in words or as JSON, and returns the exit code. */
int cli_fail(struct cli_context *ctx, meshsync_status status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* The same for a failed call of the library. */
int cli_error(struct cli_context *ctx, meshsync_status status, const meshsync_error *error);
/* The same for an opening that failed, with the way on where no new node was made. */
int cli_error_open(struct cli_context *ctx, meshsync_status status, const meshsync_error *error);
/* The same with a version token that stays valid; token may be NULL. */
int cli_error_token(struct cli_context *ctx, meshsync_status status, const char *message,
                    const meshsync_token *token);
int cli_usage(struct cli_context *ctx, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Reports that memory ran out, and returns the exit code. */
int no_memory(struct cli_context *ctx);

/* warn.c: one line on standard error, {"warning":{"message":...}} with --json. */
void cli_warn(struct cli_context *ctx, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* warn.c: prints the warnings that wait, unless the command ended with an error. */
void cli_warn_end(struct cli_context *ctx, int code);

/* numbers.c: text to numbers; false when it is none, or out of range. */
bool parse_i64(const char *text, int64_t *number);
bool parse_u64(const char *text, uint64_t max, uint64_t *number);
/* A number, and perhaps kB, MB, GB, KiB, MiB or GiB; up to 1 TiB. */
bool parse_bytes(const char *text, uint64_t *bytes);
/* A duration in the largest unit that is exact; out has room for 32 bytes. */
const char *format_span(uint64_t ms, char out[32]);
uint64_t monotonic_ms(void);
/* 1234567 as "1,234,567"; out has room for 32 bytes. */
const char *group_digits(uint64_t number, char out[32]);
/* 1234567 as "1.2 MB"; out has room for 32 bytes. */
const char *show_bytes(uint64_t bytes, char out[32]);

/* dispatch.c: runs the handler, whose node is open. Returns the exit code. */
int cli_run(struct cli_context *ctx);
/* dispatch.c: runs the parsed command where it belongs: here, in the running node, or on the
 * store. */
int cli_dispatch(struct cli_context *ctx);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
#include <getopt.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "commands.h"

/* First value that getopt_long returns for a long option; above every letter. */
enum { PARSE_CODE_FIRST = 256 };
/* What getopt_long returns for a positional argument. */
enum { PARSE_CODE_ARGUMENT = 1 };
/* Stands before a negative number so that getopt does not take it for options. */
enum { PARSE_NUMBER_MARK = '\001' };

/* Options that accumulate: every use counts, or every distinct value. All others take one value. */
#define PARSE_EVERY_USE (CLI_BIT(CLI_OPT_LISTEN) | CLI_BIT(CLI_OPT_INPUT))
#define PARSE_EVERY_VALUE                                                                          \
    (CLI_BIT(CLI_OPT_PEER) | CLI_BIT(CLI_OPT_FIELDS) | CLI_BIT(CLI_OPT_FIELD) |                    \
     CLI_BIT(CLI_OPT_COMMENT))

struct parse_option {
    const char *name;
    const char *argument; /* NULL: takes none. */
    const char *help;
    char letter; /* Or 0. */
};

static const struct parse_option parse_options[CLI_OPT_COUNT] = {
    [CLI_OPT_DIR] = {"dir", "DIR", "data folder (default $MESHNODE_DIR, else ./meshnode-data)",
                     'd'},
    [CLI_OPT_JSON] = {"json", NULL, "answer and report errors as JSON", 0},
    [CLI_OPT_HELP] = {"help", NULL, "print this text", 'h'},
    [CLI_OPT_VERBOSE] = {"verbose", NULL, "say what is going on; run -vv: in detail", 'v'},
    [CLI_OPT_LISTEN] = {"listen", "ADDR:PORT", "listen here", 0},
    [CLI_OPT_PEER] = {"peer", "ADDR:PORT", "dial this peer", 0},
    [CLI_OPT_LAN] = {"lan", "IF", "look for nodes on the network of this interface, or 'all'", 0},
    [CLI_OPT_LAN_GROUP] = {"lan-group", "GROUP:PORT",
                           "multicast group for --lan (default: one of IPv4, one of IPv6)", 0},
    [CLI_OPT_MAP_PORTS] = {"map-ports", NULL, "ask the router to let others in (NAT-PMP, UPnP)", 0},
    [CLI_OPT_ROUTER] = {"router", "ROUTER",
                        "for --map-ports: its address, or the http:// address of its description",
                        0},
    [CLI_OPT_EXCHANGE] = {"exchange", "WHOSE",
                          "addresses that peers tell each other: all (default), own, none", 0},
    [CLI_OPT_NO_REMEMBER] = {"no-remember", NULL,
                             "do not dial the peers of the last run, nor keep those of this one",
                             0},
    [CLI_OPT_NO_CREATE] = {"no-create", NULL,
                           "only run a node that is there: make none, should its disk be missing",
                           0},
    [CLI_OPT_ANYWAY] = {"anyway", NULL,
                        "also where a node was lost, a disk is missing, or on a remote file system",
                        0},
    [CLI_OPT_WITH_OLD] = {"anyway", NULL, "also when members are too old for it", 0},
    [CLI_OPT_RATE] = {"rate", "BYTES", "send at most so many bytes of changes per second", 0},
    [CLI_OPT_PEER_RATE] = {"peer-rate", "BYTES", "the same, to one peer", 0},
    [CLI_OPT_BURST] = {"burst", "BYTES", "after rest, so many at once (default: one second's)", 0},
    [CLI_OPT_DAY_BYTES] = {"day-bytes", "BYTES", "and in a day (UTC) at most so many", 0},
    [CLI_OPT_METERED] = {"metered", "WHAT",
                         "links cost: only 'critical' changes, or 'notes', go by themselves", 0},
    [CLI_OPT_BUDGET] = {"budget", "BYTES", "spend so many each way, as 40kB, most valuable first",
                        0},
    [CLI_OPT_HOURS] = {"hours", "FROM-TO", "send changes at these hours (UTC) only, as 22-6", 0},
    [CLI_OPT_AS] = {"as", "NAME", "local name of the space (default: as in the ticket)", 0},
    [CLI_OPT_ERASE] = {"erase", NULL, "remove its data from this node too", 0},
    [CLI_OPT_EXPIRES] = {"expires", "S",
                         "seconds, a duration such as 1h30min, or a time (default: never)", 0},
    [CLI_OPT_TYPE] = {"type", "TYPE", "register, counter, set or map", 0},
    [CLI_OPT_VIEW] = {"view", "VIEW", "lww, mv, max or min: what a read shows of concurrent values",
                      0},
    [CLI_OPT_PRIORITY] = {"priority", "P",
                          "critical, normal or bulk: what goes first when not all can", 0},
    [CLI_OPT_FIELDS] = {"fields", "NAME:TYPE,...",
                        "the columns of its rows, those that are there first", 0},
    [CLI_OPT_FILE] = {"file", "FILE", "the value is the bytes of FILE ('-': standard input)", 0},
    [CLI_OPT_JSON_VALUE] = {"json-value", NULL, "the value is JSON", 0},
    [CLI_OPT_MSGPACK] = {"msgpack", NULL, "the value is one msgpack object (with --file)", 0},
    [CLI_OPT_VALUE_TYPE] = {"type", "TYPE",
                            "what the JSON is: array, row, or another type that 'get --json' names",
                            0},
    [CLI_OPT_CONTEXT] = {"context", "C", "replace only what a read with context C saw", 0},
    [CLI_OPT_IF_ABSENT] = {"if-absent", NULL, "only if nothing is there", 0},
    [CLI_OPT_IF_CONTEXT] = {"if-context", "C", "only if nothing changed since context C was read",
                            0},
    [CLI_OPT_ACK] = {"ack", "A", "answer when queued, durable (default), or durable at K peers", 0},
    [CLI_OPT_TIMEOUT] = {"timeout", "S",
                         "seconds, or a duration such as 1h30min (default 30; watch: forever)", 0},
    [CLI_OPT_PREFIX] = {"prefix", "P", "only keys that begin with P", 0},
    [CLI_OPT_FROM_KEY] = {"from", "K", "begin at key K", 0},
    [CLI_OPT_FROM_CURSOR] = {"from", "CURSOR", "go on after this cursor; 'start': the first op", 0},
    [CLI_OPT_LIMIT] = {"limit", "N", "at most N lines", 0},
    [CLI_OPT_REVERSE] = {"reverse", NULL, "from the last key down", 0},
    [CLI_OPT_FORMAT_IN] = {"format", "FORMAT", "jsonl, json or csv (default: by the file's name)",
                           0},
    [CLI_OPT_FORMAT_OUT] = {"format", "FORMAT", "jsonl (default) or csv", 0},
    [CLI_OPT_KEY] = {"key", "FIELD", "member or column that is the key", 0},
    [CLI_OPT_ENCODING] = {"encoding", "NAME",
                          "how a text without a mark is saved, as windows-1252 (default: UTF-8)",
                          0},
    [CLI_OPT_SEPARATOR] = {"separator", "C",
                           "what stands between the fields of csv: one character, or 'tab'", 0},
    [CLI_OPT_DECIMAL] = {"decimal", "C", "numbers of csv have a decimal '.' or ','", 0},
    [CLI_OPT_SKIP_LINES] = {"skip-lines", "N", "skip the first N lines of a csv file", 0},
    [CLI_OPT_COMMENT] = {"comment", "TEXT", "skip the lines of a csv file that start with TEXT", 0},
    [CLI_OPT_QUOTE] = {"quote", "HOW",
                       "double quotes enclose csv fields, or are text: double, none", 0},
    [CLI_OPT_SHORT_ROWS] = {"short-rows", NULL, "accept csv rows that omit their last fields", 0},
    [CLI_OPT_LIST] = {"list", "NAME", "take the rows of this list, of a json with several", 0},
    [CLI_OPT_SPREADSHEET] = {"spreadsheet", NULL,
                             "csv in which texts stay texts when a spreadsheet opens it", 0},
    [CLI_OPT_REPLACE] = {"replace", NULL, "a later row with the key of an earlier one replaces it",
                         0},
    [CLI_OPT_COLLECTION] = {"collection", "C", "only this collection", 0},
    [CLI_OPT_VERSION] = {"version", "TOKEN", "version to wait for (default: that of now)", 0},
    [CLI_OPT_PEERS] = {"peers", "K", "until K peers hold it durably", 0},
    [CLI_OPT_AGREED] = {"agreed", NULL, "and these have shown the same content by digest", 0},
    [CLI_OPT_SINCE] = {"since", "BUNDLE",
                       "leave out what the maker of this bundle held ('-': standard input)", 0},
    [CLI_OPT_AT] = {"at", "VERSION",
                    "as it was at this version: a tag, a token, or a time as 2026-07-01T12:00Z", 0},
    [CLI_OPT_BY] = {"by", "DEVICE", "what this device wrote: its id, or the beginning of it", 0},
    [CLI_OPT_SINCE_TIME] = {"since", "T", "what was written at or after T", 0},
    [CLI_OPT_UNTIL] = {"until", "T", "what was written before T", 0},
    [CLI_OPT_TO] = {"to", "VERSION", "go back to this version: a tag, a token, or a time", 0},
    [CLI_OPT_DRY_RUN] = {"dry-run", NULL, "write nothing, only say what would be done", 0},
    [CLI_OPT_TRUST] = {"trust", NULL, "believe the file where it says that values were erased", 0},
    [CLI_OPT_FIELD] = {"field", "FIELD", "only this field of each key of a map", 0},
    [CLI_OPT_WHY] = {"why", "TEXT", "say why; 'history' shows it", 0},
    [CLI_OPT_JOB] = {"job", "NAME", "the program or pipeline that writes", 0},
    [CLI_OPT_RUN] = {"run", "ID", "which run of the job", 0},
    [CLI_OPT_INPUT] = {"input", "REF", "what the data was made from", 0},
    [CLI_OPT_GUARD] = {"guard", "KEYS [PERCENT]",
                       "refuse to delete more than both at once (default 50 %), or 'off'", 0},
    [CLI_OPT_MASS] = {"mass", NULL, "however much is removed is meant: no guard refuses it", 0},
    [CLI_OPT_TTL] = {"ttl", "SPAN", "values end after so long (90s, 15min, 12h, 30d), or 'off'", 0},
    [CLI_OPT_OF] = {"as", "OTHER", "make or move an alias: NAME stands for the tag OTHER", 0},
    [CLI_OPT_NOTE] = {"note", "TEXT", "what the tag is for", 0},
    [CLI_OPT_DELETE] = {"delete", NULL, "delete the tag or alias; no data goes", 0},
    [CLI_OPT_CHECK] = {"check", NULL,
                       "prove that this node has at the tag exactly what its maker had", 0},
    [CLI_OPT_SPACE_VERSION] = {"version", "N", "1: for nodes of release 0.1; 2: strict", 0},
    [CLI_OPT_COMPACTABLE] = {"compactable", NULL, "in a strict space: nodes may forget changes", 0},
    [CLI_OPT_LEVEL] = {"level", "N", "of an admin: 2 (default) to 15; lower ones decide about it",
                       0},
    [CLI_OPT_WITH_INVITED] = {"with-invited", NULL, "also those that came in by it, and by them",
                              0},
    [CLI_OPT_WITHDRAW_TICKETS] = {"withdraw-tickets", NULL,
                                  "also withdraw the open tickets that this device made", 0},
    [CLI_OPT_ROLE] = {"role", "ROLE", "reader, writer or member (default)", 0},
    [CLI_OPT_USES] = {"uses", "N", "the ticket lets in N devices (default: any number)", 0},
    [CLI_OPT_MINE] = {"mine", NULL, "for another device of yours: one, within ten minutes", 0},
    [CLI_OPT_INVITES] = {"list", NULL, "the tickets that were made, and whom they let in", 0},
    [CLI_OPT_WITHDRAW] = {"withdraw", "ID", "end the ticket that --list shows with this id", 0},
    [CLI_OPT_KEEP_SPAN] = {"keep", "SPAN",
                           "all versions of so long stay readable, as 30d, 12h or 90min", 0},
    [CLI_OPT_HISTORY] = {"history", "SPAN",
                         "forget older changes, as 'space compact --keep' does (default: none)", 0},
    [CLI_OPT_KEEPS] = {"history", "SPAN",
                       "earlier versions that nodes keep: 30d, 'all', 'live' (none), or 'off'", 0},
    [CLI_OPT_KEEP] = {"keep", NULL, "leave the data folders there at the end", 0},
};

/* Abbreviations that a release accepted, and that later options would have made ambiguous. */
static const struct {
    const char *name;
    enum cli_option option;
    const char *commands; /* Each between commas. */
} parse_aliases[] = {
    {"w", CLI_OPT_WITH_INVITED, ",access revoke,"},
    {"wi", CLI_OPT_WITH_INVITED, ",access revoke,"},
    {"wit", CLI_OPT_WITH_INVITED, ",access revoke,"},
    {"with", CLI_OPT_WITH_INVITED, ",access revoke,"},
    {"n", CLI_OPT_NO_REMEMBER, ",run,"},
    {"no", CLI_OPT_NO_REMEMBER, ",run,"},
    {"no-", CLI_OPT_NO_REMEMBER, ",run,"},
    {"h", CLI_OPT_HELP, ",collection,"},
    {"t", CLI_OPT_TYPE, ",collection,"},
    {"t", CLI_OPT_TIMEOUT, ",put,mset,txn,import,"},
    {"j", CLI_OPT_JSON, ",del,incr,add,remove,mdel,txn,import,"},
    {"i", CLI_OPT_IF_CONTEXT, ",del,"},
    {"d", CLI_OPT_DIR, ",import,export,"},
};
enum { PARSE_LONGS_MAX = CLI_OPT_COUNT + sizeof parse_aliases / sizeof parse_aliases[0] + 1 };

/* getopt keeps its place in globals, and a running node parses for several clients at once. */
static pthread_mutex_t parse_lock = PTHREAD_MUTEX_INITIALIZER;

static cli_options parse_options_of(const struct cli_command *command)
{
    return command->options | CLI_BIT(CLI_OPT_DIR) | CLI_BIT(CLI_OPT_JSON) | CLI_BIT(CLI_OPT_HELP);
}

/* Copies all words into one block; negative numbers get their mark, and so do words that begin
 * with it. */
static bool parse_copy(struct cli_args *args, const char *name, int argc, char **argv)
{
    size_t bytes = strlen(name) + 1;
    for (int i = 0; i < argc; i++) {
        bytes += strlen(argv[i]) + 2;
    }
    args->words = malloc(bytes);
    args->argv = calloc((size_t)argc + 2, sizeof *args->argv);
    if (args->words == NULL || args->argv == NULL) {
        return false;
    }
    char *at = args->words;
    args->argv[0] = at;
    at = stpcpy(at, name) + 1;
    for (int i = 0; i < argc; i++) {
        const char *word = argv[i];
        args->argv[i + 1] = at;
        if (word[0] == PARSE_NUMBER_MARK || (word[0] == '-' && word[1] >= '0' && word[1] <= '9')) {
            *at++ = PARSE_NUMBER_MARK;
        }
        at = stpcpy(at, word) + 1;
    }
    args->argc = argc + 1;
    return true;
}

static char *parse_unmark(char *word)
{
    return word != NULL && word[0] == PARSE_NUMBER_MARK ? word + 1 : word;
}

static struct option parse_long(const char *name, int option)
{
    return (struct option){.name = name,
                           .has_arg =
                               parse_options[option].argument ? required_argument : no_argument,
                           .val = PARSE_CODE_FIRST + option};
}

/* Fills the tables of getopt_long from the options that the command takes. */
static void parse_tables(const struct cli_command *command, struct option longs[PARSE_LONGS_MAX],
                         char letters[2 * CLI_OPT_COUNT + 3])
{
    const cli_options options = parse_options_of(command);
    char name[32];
    int count = 0;
    char *letter = letters;
    *letter++ = '-'; /* Otherwise POSIXLY_CORRECT turns options after an argument into arguments. */
    *letter++ = ':';
    for (int i = 0; i < CLI_OPT_COUNT; i++) {
        const struct parse_option *option = &parse_options[i];
        if ((options & CLI_BIT(i)) == 0) {
            continue;
        }
        longs[count++] = parse_long(option->name, i);
        if (option->letter != 0) {
            *letter++ = option->letter;
            if (option->argument != NULL) {
                *letter++ = ':';
            }
        }
    }
    (void)snprintf(name, sizeof name, ",%s,", command->name);
    for (size_t i = 0; i < sizeof parse_aliases / sizeof parse_aliases[0]; i++) {
        if (strstr(parse_aliases[i].commands, name) != NULL) {
            longs[count++] = parse_long(parse_aliases[i].name, (int)parse_aliases[i].option);
        }
    }
    longs[count] = (struct option){.name = NULL};
    *letter = '\0';
}

static int parse_by_code(int code)
{
    if (code >= PARSE_CODE_FIRST) {
        return code - PARSE_CODE_FIRST;
    }
    for (int i = 0; i < CLI_OPT_COUNT; i++) {
        if (parse_options[i].letter != 0 && parse_options[i].letter == code) {
            return i;
        }
    }
    return CLI_OPT_COUNT;
}

bool cli_option_is_single(enum cli_option option)
{
    return parse_options[option].argument != NULL &&
           (CLI_BIT(option) & (PARSE_EVERY_USE | PARSE_EVERY_VALUE)) == 0;
}

const char *cli_option_name(enum cli_option option)
{
    return parse_options[option].name;
}

/* Records one use of an option. A repeat of a single value replaces it; cli_check() decides whether
 * a different value is an error. */
static bool parse_add(const struct cli_command *command, struct cli_args *args,
                      enum cli_option option, const char *text, char message[CLI_MESSAGE_BYTES_MAX])
{
    const cli_options bit = CLI_BIT(option);
    /* The second -v of run raises the log level. */
    int skip = option == CLI_OPT_VERBOSE && command->handler == cmd_run ? 1 : 0;
    for (int i = 0; i < args->given_count && (bit & PARSE_EVERY_USE) == 0; i++) {
        struct cli_use *use = &args->given[i];
        if (use->option != option || skip-- > 0) {
            continue;
        }
        const bool same =
            parse_options[option].argument == NULL || cli_same_value(option, use->text, text);
        if (same || (bit & PARSE_EVERY_VALUE) == 0) {
            args->repeated |= bit;
            use->other = same ? use->other : use->text;
            use->text = text;
            return true;
        }
    }
    if (args->given_count == CLI_GIVEN_MAX) {
        (void)snprintf(message, CLI_MESSAGE_BYTES_MAX, "more than %d options", CLI_GIVEN_MAX);
        return false;
    }
    args->given[args->given_count].option = option;
    args->given[args->given_count].text = text;
    args->given_count++;
    return true;
}

static bool parse_words(const struct cli_command *command, struct cli_args *args,
                        char message[CLI_MESSAGE_BYTES_MAX])
{
    struct option longs[PARSE_LONGS_MAX];
    char letters[2 * CLI_OPT_COUNT + 3];
    parse_tables(command, longs, letters);
    optind = 0;
    opterr = 0;
    int code = 0;
    int words = 0; /* Arguments move to the front, over words that getopt has passed. */
    while ((code = getopt_long(args->argc, args->argv, letters, longs, NULL)) != -1) {
        char *word = args->argv[optind > 1 ? optind - 1 : 1];
        if (code == PARSE_CODE_ARGUMENT) {
            args->argv[words++] = parse_unmark(word);
            continue;
        }
        int option = code == '?' || code == ':' ? CLI_OPT_COUNT : parse_by_code(code);
        if (code == ':') {
            (void)snprintf(message, CLI_MESSAGE_BYTES_MAX, "option '%.64s' needs an argument",
                           word);
            return false;
        }
        if (option == CLI_OPT_COUNT) {
            (void)snprintf(message, CLI_MESSAGE_BYTES_MAX, "unknown option '%.64s'", word);
            return false;
        }
        const char *text = optarg == word ? parse_unmark(word) : optarg;
        if (!parse_add(command, args, (enum cli_option)option, text, message)) {
            return false;
        }
    }
    for (int i = optind; i < args->argc; i++) { /* After "--". */
        args->argv[words++] = parse_unmark(args->argv[i]);
    }
    args->argv[words] = NULL;
    args->argc = words;
    return true;
}

bool cli_parse(const struct cli_command *command, int argc, char **argv, struct cli_args *args,
               char message[CLI_MESSAGE_BYTES_MAX])
{
    *args = (struct cli_args){.argc = 0};
    message[0] = '\0';
    if (!parse_copy(args, command->name, argc, argv)) {
        (void)snprintf(message, CLI_MESSAGE_BYTES_MAX, "out of memory");
        args->argc = 0;
        return false;
    }
    (void)pthread_mutex_lock(&parse_lock);
    bool good = parse_words(command, args, message);
    (void)pthread_mutex_unlock(&parse_lock);
    if (!good || cli_given(args, CLI_OPT_HELP)) {
        return good;
    }
    if (args->argc < command->args_min) {
        (void)snprintf(message, CLI_MESSAGE_BYTES_MAX, "too few arguments: %s %s", command->name,
                       command->arguments);
        return false;
    }
    if (args->argc > command->args_max && (command->flags & CLI_ANY_ARGS) == 0) {
        (void)snprintf(message, CLI_MESSAGE_BYTES_MAX, "too many arguments, from '%.64s' on",
                       args->argv[command->args_max]);
        return false;
    }
    return true;
}

void cli_args_fini(struct cli_args *args)
{
    free(args->argv);
    free(args->words);
    args->argv = NULL;
    args->words = NULL;
}

const char *cli_text(const struct cli_args *args, enum cli_option option)
{
    for (int i = 0; i < args->given_count; i++) {
        if (args->given[i].option == option) {
            return args->given[i].text;
        }
    }
    return NULL;
}

bool cli_given(const struct cli_args *args, enum cli_option option)
{
    for (int i = 0; i < args->given_count; i++) {
        if (args->given[i].option == option) {
            return true;
        }
    }
    return false;
}

const char *cli_text_at(const struct cli_args *args, enum cli_option option, int index)
{
    for (int i = 0; i < args->given_count; i++) {
        if (args->given[i].option == option && index-- == 0) {
            return args->given[i].text != NULL ? args->given[i].text : "";
        }
    }
    return NULL;
}

bool cli_words(const struct cli_command *command, const struct cli_args *args, char **words,
               size_t *len)
{
    FILE *out = open_memstream(words, len);
    if (out == NULL) {
        return false;
    }
    for (const char *at = command->name; *at != '\0'; at++) {
        (void)fputc(*at == ' ' ? '\0' : *at, out); /* Errors show when it is closed. */
    }
    (void)fputc('\0', out);
    for (int i = 0; i < args->given_count; i++) {
        const struct parse_option *option = &parse_options[args->given[i].option];
        if (args->given[i].option == CLI_OPT_DIR) {
            continue;
        }
        /* A repeat is passed on, so that the node warns about it. */
        const int uses = (args->repeated & CLI_BIT(args->given[i].option)) != 0 ? 2 : 1;
        for (int k = 0; k < uses; k++) {
            (void)fprintf(out, "--%s", option->name);
            if (option->argument != NULL) {
                (void)fprintf(out, "=%s", args->given[i].text);
            }
            (void)fputc('\0', out);
        }
    }
    (void)fputs("--", out);
    (void)fputc('\0', out);
    for (int i = 0; i < args->argc; i++) {
        (void)fputs(args->argv[i], out);
        (void)fputc('\0', out);
    }
    bool failed = ferror(out) != 0;
    if (fclose(out) != 0 || failed) {
        free(*words);
        *words = NULL;
        return false;
    }
    return true;
}

void cli_help(const struct cli_command *command, struct io *io)
{
    io_printf(io, "usage: meshnode %s%s%s [options]\n\n%s.\n", command->name,
              command->arguments[0] != '\0' ? " " : "", command->arguments, command->summary);
    if (command->details != NULL) {
        io_text(io, command->details);
    }
    char more[CLI_MESSAGE_BYTES_MAX];
    cli_second_words(command->name, more);
    if (more[0] != '\0') {
        io_printf(io, "A second word makes it another command: %s.\n", more);
    }
    io_text(io, "\noptions:\n");
    const cli_options options = parse_options_of(command);
    for (int i = 0; i < CLI_OPT_COUNT; i++) {
        const struct parse_option *option = &parse_options[i];
        if ((options & CLI_BIT(i)) == 0) {
            continue;
        }
        char name[64];
        (void)snprintf(name, sizeof name, "--%s%s%s", option->name,
                       option->argument != NULL ? " " : "",
                       option->argument != NULL ? option->argument : "");
        io_printf(io, "  %c%c%s %-20s %s%s\n", option->letter != 0 ? '-' : ' ',
                  option->letter != 0 ? option->letter : ' ', option->letter != 0 ? "," : " ", name,
                  option->help,
                  (CLI_BIT(i) & (PARSE_EVERY_USE | PARSE_EVERY_VALUE)) != 0 ? "; may be repeated"
                                                                            : "");
    }
}

void cli_help_all(struct io *io)
{
    io_text(io, "usage: meshnode [-d DIR] [--json] COMMAND [arguments] [options]\n\n");
    const struct cli_command *command = NULL;
    for (size_t i = 0; (command = cli_command_at(i)) != NULL; i++) {
        char name[80];
        (void)snprintf(name, sizeof name, "%s %s", command->name, command->arguments);
        if (strlen(name) > 40) {
            io_printf(io, "  %s\n  %-40s  %s\n", name, "", command->summary);
        } else {
            io_printf(io, "  %-40s  %s\n", name, command->summary);
        }
    }
    io_text(io, "\n'meshnode COMMAND --help' says more. Exit codes: 0 done, 1 a finding (not\n"
                "found, differs, not in sync), 2 usage, 3 node or peer not reachable, 4 store\n"
                "error, 5 refused. docs/reference/cli.md describes every form of JSON.\n");
}

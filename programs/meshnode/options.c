/* SPDX-License-Identifier: Apache-2.0 */
/* The command-line parser, built on getopt_long(), and the --help output. */
#include <getopt.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "commands.h"
#include "secret/unlock.h"
#include "versions/versions.h"

/* getopt_long() code of the first long option. It exceeds the code of every short option. */
enum { PARSE_CODE_FIRST = 256 };
/* getopt_long() code of a positional argument. */
enum { PARSE_CODE_ARGUMENT = 1 };
/* Prefix added to a negative number, so that getopt does not treat it as an option. */
enum { PARSE_NUMBER_MARK = '\001' };

/* Repeatable options. PARSE_EVERY_USE keeps every occurrence, and PARSE_EVERY_VALUE keeps every
 * distinct value. All other options take at most one value. */
#define PARSE_EVERY_USE CLI_OPT_LISTEN, CLI_OPT_INPUT, CLI_OPT_IGNORE
#define PARSE_EVERY_VALUE                                                                          \
    CLI_OPT_ADVERTISE, CLI_OPT_PEER, CLI_OPT_FIELDS, CLI_OPT_FIELD, CLI_OPT_COMMENT,               \
        CLI_OPT_MISSING, CLI_OPT_DEVICES, CLI_OPT_ONLY

/* Help for options whose meaning depends on the command. */
static const struct {
    enum cli_option option;
    const char *commands; /* Command names, each enclosed in commas. */
    const char *argument;
    const char *help;
} parse_variants[] = {
    {CLI_OPT_FILE, ",text,", "FILE", "read the edited text from FILE, or from standard input if -"},
    {CLI_OPT_CONFIG, ",connector check,", "FILE",
     "check this file instead of the running node's settings"},
    {CLI_OPT_OFFLINE, ",access grant,access revoke,access replace,access recover,space invite,",
     NULL, "do not sync first, and exclude the writes that this node lacks"},
    {CLI_OPT_EXPIRES, ",share,space invite,", "S",
     "the ticket's expiry: a duration, a time or 'never' (default: 24h)"},
    {CLI_OPT_KEY, ",share,", "FIELD", "share a file as a table with this key, e.g. id or site,day"},
    {CLI_OPT_TIMEOUT, ",clone,", "S", "seconds, or a duration (default: 30 s without progress)"},
    {CLI_OPT_TIMEOUT, ",project create,push,pull,log,ls,cat,prune,", "S",
     "longest wait without progress: seconds, or a duration (default: 30)"},
    {CLI_OPT_DIR, ",project create,push,pull,log,ls,cat,prune,", "DIR",
     "the node (default: $MESHNODE_DIR, the path's last one, or ~/meshnode-data)"},
    {CLI_OPT_VERBOSE, ",project create,push,pull,log,ls,cat,prune,", NULL,
     "report progress even if standard error is not a terminal"},
    {CLI_OPT_AT, ",ls,cat,", "TAG", "read this version instead of the pinned one"},
    {CLI_OPT_AT, ",pull,clone,", "TAG", "get and pin this version: a tag, an id, or 'main'"},
    {CLI_OPT_ONLY, ",push,", "PATTERN", "push only the changes to these files, e.g. 'val/**'"},
    {CLI_OPT_FORCE, ",push,", NULL, "become 'main' although there are newer versions"},
    {CLI_OPT_COPY_LINKS, ",push,", NULL, "record the targets of links that lead out of the path"},
    {CLI_OPT_FORMAT_OUT, ",sql,", "FORMAT", "table (default), csv, json or jsonl"},
    {CLI_OPT_DELETE, ",branch,", NULL, "delete the branch with its data"},
    {CLI_OPT_DRY_RUN, ",merge,", NULL,
     "count the changes and list the conflicts, but write nothing"},
    {CLI_OPT_WHY, ",rollout,", "TEXT", "the reason for --failed or --healthy"},
    {CLI_OPT_ENCRYPT, ",bundle create,", NULL, "encrypt the bundle for the current members"},
    {CLI_OPT_PLAINTEXT, ",backup,", NULL, "upload to a bucket although no secret protects the key"},
    {CLI_OPT_LABEL, ",audit export,", "LABEL",
     "state that the recipient qualifies for the space's label"},
    {CLI_OPT_LABEL, ",storage add,", "LABEL", "state that the storage meets the space's label"},
    {CLI_OPT_LABEL, ",relay add,", "LABEL", "state that the relay meets the space's label"},
    {CLI_OPT_ANYWAY, ",key rotate,key discard,", NULL,
     "proceed although a space would lose something"},
    {CLI_OPT_TIMEOUT, ",watch,task aggregate,storage sync,", "S",
     "seconds, or a duration such as 1h30min (default: no limit)"},
    {CLI_OPT_TIMEOUT, ",doctor,survey,", "S",
     "seconds, or a duration such as 1h30min (default: 15)"},
    {CLI_OPT_TIMEOUT, ",space caught-up,", "S",
     "seconds, or a duration such as 1h30min (default: 0)"},
    {CLI_OPT_TIMEOUT, ",sql,space resync,", "S",
     "seconds, or a duration such as 1h30min (default: 30)"},
    {CLI_OPT_VERBOSE,
     ",put,mset,get,mget,wait,content pin,content verify,folder sync,folder get,folder restore,",
     NULL, "report progress even if standard error is not a terminal"},
    {CLI_OPT_COLLECTION, ",folder add,", "C", "the collection (default: the name of DIRECTORY)"},
    {CLI_OPT_COLLECTION,
     ",folder remove,folder status,folder sync,folder get,folder release,folder restore,folder "
     "approve,",
     "C", "select the folder of this collection"},
    {CLI_OPT_COLLECTION, ",tag,", "C", "use the tags of the project's path with this collection"},
    {CLI_OPT_LIST, ",folder status,", "KIND",
     "list all paths of one kind: conflict, problem, held, pending, absent, renamed or old"},
    {CLI_OPT_PEERS, ",folder sync,", "K", "also wait until K peers have the folder's files"},
    {CLI_OPT_FILE, ",get,mget,", "FILE", "write the exact bytes to FILE ('-' for standard output)"},
    {CLI_OPT_CONTENT, ",put,mset,", NULL,
     "store the --file input as a content even if it is small"},
    {CLI_OPT_CONTENT, ",backup,", NULL, "also download and include the files of a cold tier"},
    {CLI_OPT_CONTENT, ",bundle create,", NULL, "include the bytes of files, which is the default"},
    {CLI_OPT_ANYWAY, ",backup,bundle create,audit export,", NULL,
     "accept that unreadable files, and changes to open ones, are left out"},
    {CLI_OPT_CONTENT, ",wait,", NULL,
     "also wait for files; without --timeout, for as long as they make progress"},
    {CLI_OPT_UNTIL, ",content want,", "K", "free this node's copy once K peers retain one"},
    {CLI_OPT_ROLE, ",token create,", "ROLE", "read, write or admin (required)"},
    {CLI_OPT_SPACE, ",audit verify,", "ID", "the space ID that the export printed (required)"},
    {CLI_OPT_SINCE, ",audit export,", "BUNDLE", "only the changes after this earlier export"},
    {CLI_OPT_SINCE_TIME, ",audit log,", "T", "only records from this time on, or this long ago"},
    {CLI_OPT_UNTIL, ",audit log,", "T", "only records before this time, or this long ago"},
    {CLI_OPT_DELETE, ",content want,", NULL, "delete the rule"},
};

/* Option abbreviations that were valid in a past release. They are listed explicitly because newer
 * options would make them ambiguous. */
static const struct {
    const char *name;
    enum cli_option option;
    const char *commands; /* Command names, each enclosed in commas. */
} parse_aliases[] = {
    {"w", CLI_OPT_WITH_INVITED, ",access revoke,"},
    {"wi", CLI_OPT_WITH_INVITED, ",access revoke,"},
    {"wit", CLI_OPT_WITH_INVITED, ",access revoke,"},
    {"with", CLI_OPT_WITH_INVITED, ",access revoke,"},
    {"a", CLI_OPT_ADVERTISE, ",clone,"},
    {"re", CLI_OPT_RELAY_TICKET, ",share,"},
    {"n", CLI_OPT_NO_REMEMBER, ",run,"},
    {"no", CLI_OPT_NO_REMEMBER, ",run,"},
    {"no-", CLI_OPT_NO_REMEMBER, ",run,"},
    {"me", CLI_OPT_METERED, ",run,"},
    {"met", CLI_OPT_METERED, ",run,"},
    {"h", CLI_OPT_HELP, ",collection,"},
    {"t", CLI_OPT_TYPE, ",collection,"},
    {"t", CLI_OPT_TIMEOUT, ",put,mset,txn,import,"},
    {"j", CLI_OPT_JSON, ",del,incr,add,remove,mdel,txn,import,"},
    {"i", CLI_OPT_IF_CONTEXT, ",del,"},
    {"d", CLI_OPT_DIR, ",import,export,"},
    {"c", CLI_OPT_CONTEXT, ",put,mset,"},
    {"co", CLI_OPT_CONTEXT, ",put,mset,"},
    {"con", CLI_OPT_CONTEXT, ",put,mset,"},
    {"cont", CLI_OPT_CONTEXT, ",put,mset,"},
    {"conte", CLI_OPT_CONTEXT, ",put,mset,"},
    {"e", CLI_OPT_EXCHANGE, ",run,"},
    {"c", CLI_OPT_COMPACTABLE, ",space create,"},
    {"co", CLI_OPT_COMPACTABLE, ",space create,"},
    {"c", CLI_OPT_CHECK, ",tag,"},
    {"s", CLI_OPT_SINCE, ",bundle create,"},
    {"s", CLI_OPT_SINCE_TIME, ",history,undo,"},
    {"se", CLI_OPT_SEPARATOR, ",import,export,"},
    {"v", CLI_OPT_VERSION, ",wait,"},
    {"ve", CLI_OPT_VERSION, ",wait,"},
    {"ver", CLI_OPT_VERSION, ",wait,"},
};
enum { PARSE_LONGS_MAX = CLI_OPT_COUNT + sizeof parse_aliases / sizeof parse_aliases[0] + 1 };

/* getopt keeps its state in global variables, and a running node parses for several clients
 * concurrently. */
static pthread_mutex_t parse_lock = PTHREAD_MUTEX_INITIALIZER;

bool cli_options_have(cli_options options, enum cli_option option)
{
    for (; options != NULL && *options != CLI_OPT_COUNT; options++) {
        if (*options == option) {
            return true;
        }
    }
    return false;
}

bool cli_accepts(const struct cli_command *command, enum cli_option option)
{
    const cli_handler handler = command->handler;
    if (unlock_is_source(option) && !cli_options_have(command->options, option)) {
        return handler != cmd_demo && handler != cmd_version && handler != cmd_completion &&
               handler != cmd_config_check && handler != cmd_audit_verify &&
               handler != cmd_git_install && handler != cmd_git_uninstall;
    }
    return option == CLI_OPT_DIR || option == CLI_OPT_JSON || option == CLI_OPT_HELP ||
           cli_options_have(command->options, option);
}

static bool parse_is_repeatable(enum cli_option option)
{
    return cli_options_have(CLI_OPTIONS(PARSE_EVERY_USE, PARSE_EVERY_VALUE), option);
}

/* Copies all arguments into one allocation. Adds PARSE_NUMBER_MARK before negative numbers, and
 * before arguments that already start with the mark. */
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
                               cli_option_table[option].argument ? required_argument : no_argument,
                           .val = PARSE_CODE_FIRST + option};
}

/* Builds the getopt_long() tables for the options that the command accepts. */
static void parse_tables(const struct cli_command *command, struct option longs[PARSE_LONGS_MAX],
                         char letters[2 * CLI_OPT_COUNT + 3])
{
    char name[32];
    int count = 0;
    char *letter = letters;
    *letter++ = '-'; /* Without this '-', POSIXLY_CORRECT would make getopt stop at the first
                        positional argument. */
    *letter++ = ':';
    for (int i = 0; i < CLI_OPT_COUNT; i++) {
        const struct cli_option_info *option = &cli_option_table[i];
        if (!cli_accepts(command, (enum cli_option)i)) {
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
        if (cli_option_table[i].letter != 0 && cli_option_table[i].letter == code) {
            return i;
        }
    }
    return CLI_OPT_COUNT;
}

bool cli_option_is_single(enum cli_option option)
{
    return cli_option_table[option].argument != NULL && !parse_is_repeatable(option);
}

const char *cli_option_name(enum cli_option option)
{
    return cli_option_table[option].name;
}

/* Records one use of an option. Repeating a single-valued option replaces its value; cli_check()
 * later decides whether a different value is an error. */
static bool parse_add(const struct cli_command *command, struct cli_args *args,
                      enum cli_option option, const char *text, char message[CLI_MESSAGE_BYTES_MAX])
{
    const bool every_use = cli_options_have(CLI_OPTIONS(PARSE_EVERY_USE), option);
    /* A second -v for 'run' raises the log level, so it is not a repeat. */
    int skip = option == CLI_OPT_VERBOSE && command->handler == cmd_run ? 1 : 0;
    for (int i = 0; i < args->given_count && !every_use; i++) {
        struct cli_use *use = &args->given[i];
        if (use->option != option || skip-- > 0) {
            continue;
        }
        const bool same =
            cli_option_table[option].argument == NULL || cli_same_value(option, use->text, text);
        if (same || !parse_is_repeatable(option)) {
            args->repeated[option] = true;
            use->other = same ? use->other : use->text;
            use->text = text;
            return true;
        }
    }
    if (args->given_count == CLI_GIVEN_MAX) {
        (void)snprintf(message, CLI_MESSAGE_BYTES_MAX, "too many options: at most %d are allowed",
                       CLI_GIVEN_MAX);
        return false;
    }
    args->given[args->given_count].option = option;
    args->given[args->given_count].text = text;
    args->given_count++;
    return true;
}

/* musl's getopt_long() stops at the argument "-", without consuming it as it does "--". */
static int parse_next(const struct cli_args *args, const char *letters, const struct option *longs)
{
    const int at = optind > 0 ? optind : 1;
    const int code = getopt_long(args->argc, args->argv, letters, longs, NULL);
    if (code == -1 && optind == at && at < args->argc) {
        optind++;
        return PARSE_CODE_ARGUMENT;
    }
    return code;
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
    int words = 0; /* Number of positional arguments. They are stored at the front of argv, in
                      entries that getopt has already processed. */
    while ((code = parse_next(args, letters, longs)) != -1) {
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
        if (option == CLI_OPT_COUNT && strncmp(word, "--secret", 8) == 0 && word[8] != '-') {
            (void)snprintf(
                message, CLI_MESSAGE_BYTES_MAX,
                "no option takes the secret itself; use --secret-file or --secret-command");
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
    for (int i = optind; i < args->argc; i++) { /* Arguments after "--". */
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
        (void)snprintf(message, CLI_MESSAGE_BYTES_MAX, "too many arguments, starting at '%.64s'",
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

meshsync_bytes cli_bytes(const struct cli_args *args, const char *text)
{
    for (int i = 0; i < args->binary_count; i++) {
        if (args->binary[i].data == (const uint8_t *)text) {
            return args->binary[i];
        }
    }
    return text != NULL ? meshsync_bytes_of(text) : (meshsync_bytes){NULL, 0};
}

bool cli_words(const struct cli_command *command, const struct cli_args *args, char **words,
               size_t *len)
{
    FILE *out = open_memstream(words, len);
    if (out == NULL) {
        return false;
    }
    for (const char *at = command->name; *at != '\0'; at++) {
        (void)fputc(*at == ' ' ? '\0' : *at, out); /* Errors are checked at the end. */
    }
    (void)fputc('\0', out);
    for (int i = 0; i < args->given_count; i++) {
        const struct cli_option_info *option = &cli_option_table[args->given[i].option];
        if (args->given[i].option == CLI_OPT_DIR || unlock_is_source(args->given[i].option)) {
            continue;
        }
        /* If the user repeated an option, send it twice, so that the running node warns about the
         * repetition. */
        const int uses = args->repeated[args->given[i].option] ? 2 : 1;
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

struct cli_option_info cli_option_describe(const struct cli_command *command,
                                           enum cli_option option)
{
    struct cli_option_info described = cli_option_table[option];
    char name[32];
    (void)snprintf(name, sizeof name, ",%s,", command->name);
    for (size_t i = 0; i < sizeof parse_variants / sizeof parse_variants[0]; i++) {
        if (parse_variants[i].option == option &&
            strstr(parse_variants[i].commands, name) != NULL) {
            described.argument = parse_variants[i].argument;
            described.help = parse_variants[i].help;
        }
    }
    return described;
}

const char *cli_option_help(const struct cli_command *command, enum cli_option option)
{
    return cli_option_describe(command, option).help;
}

void cli_help(const struct cli_command *command, struct io *io)
{
    io_printf(io, "usage: meshnode %s%s%s [options]\n\n%s.\n", command->name,
              command->arguments[0] != '\0' ? " " : "", command->arguments, command->summary);
    if (command->details != NULL) {
        io_text(io, command->details);
    }
    char more[CLI_MESSAGE_BYTES_MAX];
    cli_subcommands(command->name, more);
    if (more[0] != '\0') {
        io_printf(io, "Add a subcommand to run another command: %s.\n", more);
    }
    io_text(io, "\noptions:\n");
    for (int i = 0; i < CLI_OPT_COUNT; i++) {
        if (!cli_accepts(command, (enum cli_option)i)) {
            continue;
        }
        const struct cli_option_info described = cli_option_describe(command, (enum cli_option)i);
        const struct cli_option_info *option = &described;
        char name[64];
        (void)snprintf(name, sizeof name, "--%s%s%s", option->name,
                       option->argument != NULL ? " " : "",
                       option->argument != NULL ? option->argument : "");
        io_printf(io, "  %c%c%s %-20s %s%s\n", option->letter != 0 ? '-' : ' ',
                  option->letter != 0 ? option->letter : ' ', option->letter != 0 ? "," : " ", name,
                  option->help, parse_is_repeatable((enum cli_option)i) ? "; may be repeated" : "");
    }
}

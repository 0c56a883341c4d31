/* SPDX-License-Identifier: Apache-2.0 */
/* Entry point of meshnode, the program that runs a meshsync node and provides commands to manage it
 * and to read and write its data. */
#include <fcntl.h>
#include <malloc.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "commands.h"
#include "files/local_paths.h"
#include "first_process.h"
#include "fs/fs.h"
#include "help.h"
#include "init_rollback.h"
#include "secret/unlock.h"
#include "versions/versions.h"

/* The command line, with leading global options moved after the command name. */
struct main_words {
    char **argv; /* The array is owned; the strings are borrowed from main(). */
    int argc;
};

/* Returns the number of leading words that are global options or their arguments. */
static int main_leading(int argc, char **argv)
{
    int at = 0;
    while (at < argc && argv[at][0] == '-') {
        bool dir = strcmp(argv[at], "-d") == 0 || strcmp(argv[at], "--dir") == 0;
        bool one = strcmp(argv[at], "--json") == 0 || strncmp(argv[at], "--dir=", 6) == 0 ||
                   (argv[at][0] == '-' && argv[at][1] == 'd' && argv[at][2] != '\0');
        const bool secret = strncmp(argv[at], "--secret-", 9) == 0;
        if (!dir && !one && !secret) {
            break;
        }
        at += dir || (secret && strchr(argv[at], '=') == NULL) ? 2 : 1;
    }
    return at;
}

/* Reorders the words so that the command name comes first. Returns false if out of memory. */
static bool main_order(int argc, char **argv, int leading, struct main_words *words)
{
    words->argv = calloc((size_t)argc + 1, sizeof *words->argv);
    if (words->argv == NULL) {
        return false;
    }
    int command_words = 0;
    if (cli_find(argc - leading, argv + leading, &command_words) == NULL) {
        command_words = 0;
    }
    for (int i = leading; i < leading + command_words; i++) {
        words->argv[words->argc++] = argv[i];
    }
    for (int i = 0; i < leading; i++) {
        words->argv[words->argc++] = argv[i];
    }
    for (int i = leading + command_words; i < argc; i++) {
        words->argv[words->argc++] = argv[i];
    }
    return true;
}

static bool main_wants_json(int argc, char **argv)
{
    for (int i = 0; i < argc && strcmp(argv[i], "--") != 0; i++) {
        if (strcmp(argv[i], "--json") == 0) {
            return true;
        }
    }
    return false;
}

static int main_unknown(struct cli_context *ctx, const char *word)
{
    char more[CLI_MESSAGE_BYTES_MAX];
    cli_subcommands(word, more);
    return more[0] != '\0'
               ? cli_usage(ctx, "'%s' needs one of these subcommands: %s", word, more)
               : cli_usage(ctx, "unknown command '%s'; 'meshnode help --all' lists the commands",
                           word);
}

/* Prints the help of each subcommand of `word`, or the commands of that topic. */
static int main_help_group(struct cli_context *ctx, const char *word)
{
    const struct cli_command *command = NULL;
    const size_t len = strlen(word);
    bool found = false;
    for (size_t i = 0; (command = cli_command_at(i)) != NULL; i++) {
        if (strncmp(command->name, word, len) == 0 && command->name[len] == ' ') {
            cli_help(command, &ctx->io);
            found = true;
        }
    }
    return found || help_topic(&ctx->io, word) ? CLI_EXIT_DONE : main_unknown(ctx, word);
}

/* Handles 'meshnode help [COMMAND | TOPIC | --all | --man | --json]'. */
static int main_help(struct cli_context *ctx, int argc, char **argv)
{
    int used = 0;
    const struct cli_command *command = cli_find(argc, argv, &used);
    if (command != NULL) {
        cli_help(command, &ctx->io);
        return CLI_EXIT_DONE;
    }
    if (argc == 1 && strcmp(argv[0], "--all") == 0) {
        cli_help_all(&ctx->io);
        return CLI_EXIT_DONE;
    }
    if (argc == 1 && strcmp(argv[0], "--man") == 0) {
        help_man(&ctx->io);
        return CLI_EXIT_DONE;
    }
    if (argc == 1 && strcmp(argv[0], "--json") == 0) {
        return help_json(ctx);
    }
    if (argc > 0) {
        return argc == 1 ? main_help_group(ctx, argv[0]) : main_unknown(ctx, argv[0]);
    }
    help_screen(&ctx->io);
    return CLI_EXIT_DONE;
}

static int main_run(struct cli_context *ctx, const struct main_words *words, const char *first)
{
    char message[CLI_MESSAGE_BYTES_MAX];
    int used = 0;
    ctx->json = main_wants_json(words->argc, words->argv);
    ctx->command = cli_find_to_run(words->argc, words->argv, &used);
    if (ctx->command == NULL) {
        const bool wants_help = words->argc == 2 && strcmp(words->argv[1], "--help") == 0;
        return wants_help ? main_help_group(ctx, first) : main_unknown(ctx, first);
    }
    if (!versions_parse(ctx, words->argc - used, words->argv + used, message)) {
        return cli_usage(ctx, "%s", message);
    }
    ctx->json = cli_given(&ctx->args, CLI_OPT_JSON);
    if (cli_given(&ctx->args, CLI_OPT_HELP)) {
        cli_help(ctx->command, &ctx->io);
        return CLI_EXIT_DONE;
    }
    /* A command that a running node serves opens no node, so the library cannot refuse this. */
    const char *compat = getenv("MESHSYNC_COMPAT");
    if (compat != NULL && strcmp(compat, "0.3") == 0) {
        return cli_usage(ctx, "the results of release 0.3 are no longer available; unset "
                              "MESHSYNC_COMPAT, and see the upgrade guide");
    }
    int code = local_paths_check(ctx);
    code = code == CLI_EXIT_DONE ? unlock_check_input(ctx) : code;
    code = code == CLI_EXIT_DONE ? versions_route(ctx) : code;
    code = code == CLI_EXIT_DONE ? cli_check(ctx) : code;
    /* 'run' has a file too, and the ticket decides which node 'clone' uses. */
    if (code == CLI_EXIT_DONE && ctx->command->handler != cmd_run &&
        ctx->command->handler != cmd_clone) {
        code = unlock_check(ctx);
    }
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    if (ctx->args.repeated[CLI_OPT_DIR]) { /* Warn here, because --dir is not sent
                                                               to a running node. */
        ctx->args.repeated[CLI_OPT_DIR] = false;
        cli_warn(ctx, "--dir is repeated, which has no further effect");
    }
    code = cli_dispatch(ctx);
    if (code != CLI_EXIT_DONE) {
        creation_undo(ctx);
    }
    unlock_forget();
    cli_warn_end(ctx, code);
    return code;
}

static int main_start(struct cli_context *ctx, int argc, char **argv)
{
    if (argc == 0) {
        help_screen(&ctx->io);
        return CLI_EXIT_USAGE;
    }
    int leading = main_leading(argc, argv);
    if (leading >= argc) {
        return cli_usage(ctx, "no command was given; 'meshnode --help' lists the commands");
    }
    const char *first = argv[leading];
    if (strcmp(first, "--help") == 0 || strcmp(first, "-h") == 0 || strcmp(first, "help") == 0) {
        return main_help(ctx, argc - leading - 1, argv + leading + 1);
    }
    if (strcmp(first, "--version") == 0) {
        ctx->json = main_wants_json(argc, argv);
        return cmd_version(ctx, 0, NULL);
    }
    if (first[0] == '-') {
        return cli_usage(ctx, "only -d DIR and --json may precede the command, besides "
                              "--secret-file and --secret-command; "
                              "'meshnode --help' lists the commands");
    }
    struct main_words words = {.argc = 0};
    if (!main_order(argc, argv, leading, &words)) {
        return cli_fail(ctx, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    int code = main_run(ctx, &words, first);
    free(words.argv);
    return code;
}

/* The usual soft limit of 1,024 suffices for only about 100 spaces with files. The hard limit may
 * be a billion, too many for a child that closes each descriptor. */
static void main_raise_descriptor_limit(void)
{
    enum { DESCRIPTORS = 65536 };
    struct rlimit files;
    if (getrlimit(RLIMIT_NOFILE, &files) == 0 && files.rlim_cur < DESCRIPTORS) {
        files.rlim_cur = files.rlim_max < DESCRIPTORS ? files.rlim_max : DESCRIPTORS;
        (void)setrlimit(RLIMIT_NOFILE, &files); /* Whatever runs out of them names the limit. */
    }
}

/* glibc reserves 64 MiB of addresses for each thread's heap, which would use up 'ulimit -v'. */
static void main_share_heaps(void)
{
#ifdef M_ARENA_MAX
    struct rlimit addresses;
    if (getrlimit(RLIMIT_AS, &addresses) == 0 && addresses.rlim_cur < (rlim_t)16 << 30) {
        (void)mallopt(M_ARENA_MAX, 2);
    }
#endif
}

/* Opens /dev/null in place of each closed standard stream. Some daemon wrappers close these
 * streams. The next file or socket opened would then reuse the descriptor and receive the program's
 * output. */
static void main_hold_descriptors(struct io_process *process)
{
    int fd = open("/dev/null", O_RDWR);
    while (fd >= 0 && fd <= STDERR_FILENO) {
        process->closed[fd] = true;
        fd = open("/dev/null", O_RDWR);
    }
    if (fd >= 0) {
        (void)close(fd);
    }
}

/* The failed access cannot continue, so the process ends as in a crash and confirms nothing. */
static void main_on_bus_error(int number, siginfo_t *info, void *context)
{
    static const char text[] =
        "meshnode: a mapped file such as data.mdb or lock.mdb was truncated, as cp does to its "
        "target, or the disk has failed; check the disk and restart the node, and restore a copy "
        "only into an empty directory\n";
    (void)context;
    if (info->si_code == BUS_ADRERR) {
        (void)alarm(2); /* Ends the process if the log is blocked. */
        (void)!write(STDERR_FILENO, text, sizeof text - 1);
        _exit(CLI_EXIT_STORE);
    }
    (void)signal(number, SIG_DFL);
    (void)raise(number);
}

int main(int argc, char **argv)
{
    struct io_process process = {.in_fd = -1};
    first_process_supervise();
    main_hold_descriptors(&process);
    main_raise_descriptor_limit();
    main_share_heaps();
    msy_fs_assume_no_locks();
    (void)signal(SIGXFSZ, SIG_IGN); /* Treat an exceeded file size limit as a write error, like a
                                       full disk. */
    const struct sigaction on_bus_error = {.sa_sigaction = main_on_bus_error,
                                           .sa_flags = SA_SIGINFO};
    (void)sigaction(SIGBUS, &on_bus_error, NULL);
    struct cli_context ctx = {.command = NULL};
    if (!io_init(&ctx.io, &io_process_ops, &process)) {
        (void)fputs("meshnode: out of memory\n", stderr);
        return CLI_EXIT_STORE;
    }
    ctx.io.err_is_tty = isatty(STDERR_FILENO) == 1;
    ctx.io.out_is_tty = isatty(STDOUT_FILENO) == 1;
    int code = main_start(&ctx, argc - 1, argv + 1);
    io_flush(&ctx.io);
    if (ctx.io.broken && code == CLI_EXIT_DONE) {
        code = CLI_EXIT_STORE; /* The output could not be written, for example because the disk is
                                  full. */
        if (ctx.command != NULL && !cli_given(&ctx.args, CLI_OPT_HELP) &&
            !cli_prints_result(&ctx)) {
            io_err(&ctx.io, "meshnode: the command itself succeeded, and any changes are kept; "
                            "only its report is lost\n");
        }
    }
    cli_args_fini(&ctx.args);
    io_fini(&ctx.io);
    return code;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Opens the files and streams named on the command line, in the process that the user started. See
 * streams.h for the design. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "bucket/bucket.h"
#include "commands.h"
#include "commands/space_relay.h"
#include "commands/space_storage.h"
#include "files/bucket_file.h"
#include "files/output_format.h"
#include "fs/kernel.h"
#include "home_paths.h"
#include "ml/federated.h"
#include "ml/rules.h"
#include "streams.h"

/* Returns the file descriptor that a name refers to, or -1 for an ordinary path. "-" refers to
 * standard_fd. */
static int files_descriptor(const char *name, int standard_fd)
{
    static const char *const standard[] = {"/dev/stdin", "/dev/stdout", "/dev/stderr"};
    static const char *const folders[] = {"/dev/fd/", "/proc/self/fd/"};
    uint64_t number = 0;
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++) {
        if (strcmp(name, standard[fd]) == 0) {
            return fd;
        }
    }
    for (size_t i = 0; i < sizeof folders / sizeof folders[0]; i++) {
        const size_t len = strlen(folders[i]);
        if (strncmp(name, folders[i], len) == 0 && parse_u64(name + len, INT_MAX, &number)) {
            return (int)number;
        }
    }
    return strcmp(name, "-") == 0 ? standard_fd : -1;
}

static int files_fail(struct cli_context *ctx, const char *name, int errno_value)
{
    meshsync_status status = errno_value == ENOENT || errno_value == EBADF ? MESHSYNC_E_NOT_FOUND
                             : errno_value == EACCES                       ? MESHSYNC_E_PERMISSION
                             : errno_value == EEXIST                       ? MESHSYNC_E_EXISTS
                                                                           : MESHSYNC_E_IO;
    return cli_fail(ctx, status, "'%s': %s", name, strerror(errno_value));
}

static int files_is_directory(struct cli_context *ctx, meshsync_status status, const char *name)
{
    return cli_fail(ctx, status, "'%s' is a directory, not a file: name a file in it", name);
}

int files_output_failed(struct cli_context *ctx, int errno_value)
{
    const meshsync_error *cause = bucket_file_failure(ctx);
    if (cause != NULL) {
        return cli_fail(ctx, cause->status, "%s", cause->message);
    }
    const bool full = errno_value == ENOSPC || errno_value == EDQUOT || errno_value == EFBIG;
    return cli_fail(ctx, full ? MESHSYNC_E_DISK_FULL : MESHSYNC_E_IO,
                    "the output is incomplete and must be discarded: %s", strerror(errno_value));
}

/* Reports an error if the descriptor is a standard stream that was closed at startup. main()
 * replaced such a stream with /dev/null, which would look like empty input or discard the
 * output. */
static int files_refuse_closed(struct cli_context *ctx, int descriptor)
{
    static const char *const names[] = {"input", "output", "error"};
    const struct io_process *process = ctx->io.self;
    if (descriptor < 0 || descriptor > STDERR_FILENO || !process->closed[descriptor]) {
        return CLI_EXIT_DONE;
    }
    return cli_fail(ctx, MESHSYNC_E_IO,
                    "standard %s is closed, so nothing was done: redirect it to a file or a pipe",
                    names[descriptor]);
}

/* Sets *name to the path, prefixed with STREAMS_MARK if it is a stream. Any other path is made
 * absolute, because a running node has a different working directory. */
static int files_rename(struct cli_context *ctx, struct files *files, bool stream, const char *path,
                        const char **name)
{
    char *folder = stream || path[0] == '/' ? NULL : getcwd(NULL, 0);
    char *renamed = NULL;
    int len = stream           ? asprintf(&renamed, STREAMS_MARK "%s", path)
              : path[0] == '/' ? asprintf(&renamed, "%s", path)
              : folder != NULL ? asprintf(&renamed, "%s/%s", folder, path)
                               : -1;
    const int errno_value = errno;
    free(folder);
    if (len < 0) {
        return cli_fail(ctx, MESHSYNC_E_IO,
                        "cannot determine the working directory: %s; use an absolute path",
                        strerror(errno_value));
    }
    files->names[files->names_count++] = renamed;
    *name = renamed;
    return CLI_EXIT_DONE;
}

/* ---- Input ---- */

static int files_open_input(struct cli_context *ctx, const char *name)
{
    struct io_process *process = ctx->io.self;
    struct stat about;
    const int descriptor = files_descriptor(name, STDIN_FILENO);
    const int code = files_refuse_closed(ctx, descriptor);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    /* Reopen a regular file where possible, so that it is read from the start. */
    const bool again = descriptor < 0 || (descriptor != STDIN_FILENO &&
                                          fstat(descriptor, &about) == 0 && S_ISREG(about.st_mode));
    process->in_fd = again ? open(name, O_RDONLY | O_CLOEXEC | O_NOCTTY)
                           : fcntl(descriptor, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    if (process->in_fd < 0 || fstat(process->in_fd, &about) != 0) {
        return files_fail(ctx, name, errno);
    }
    return S_ISDIR(about.st_mode) ? files_is_directory(ctx, MESHSYNC_E_INVALID, name)
                                  : CLI_EXIT_DONE;
}

static int files_refuse_terminal(struct cli_context *ctx, const char *name, int fd)
{
    return isatty(fd) == 1
               ? cli_usage(ctx,
                           "'%s' is a terminal, and the data is binary: name a file, or "
                           "use a pipe or a redirection",
                           name)
               : CLI_EXIT_DONE;
}

/* Prepares a backup or bundle for reading. */
static int files_read(struct cli_context *ctx, struct files *files, const char **name)
{
    struct home_buffer expanded;
    const char *path = home_path(*name, &expanded);
    const struct io_process *process = ctx->io.self;
    struct stat about;
    const bool stream = files_descriptor(path, STDIN_FILENO) >= 0 ||
                        (stat(path, &about) == 0 && !S_ISREG(about.st_mode));
    int code = stream ? files_open_input(ctx, path) : CLI_EXIT_DONE;
    if (code == CLI_EXIT_DONE && stream) {
        code = files_refuse_terminal(ctx, path, process->in_fd);
    }
    return code == CLI_EXIT_DONE ? files_rename(ctx, files, stream, path, name) : code;
}

int files_check_input(struct cli_context *ctx, const char *name)
{
    struct stat about;
    const int fd = files_descriptor(name, STDIN_FILENO);
    if ((fd >= 0 ? fstat(fd, &about) : stat(name, &about)) != 0) {
        return files_fail(ctx, name, errno);
    }
    return S_ISDIR(about.st_mode) ? files_is_directory(ctx, MESHSYNC_E_IO, name)
                                  : files_refuse_closed(ctx, fd);
}

/* Returns the name of the file from which the command reads text or a value, or NULL. */
static const char *files_text_input(const struct cli_context *ctx)
{
    const cli_handler handler = ctx->command->handler;
    if ((ctx->command->flags & CLI_STDIN) == 0) {
        return NULL;
    }
    if (handler == cmd_txn || handler == cmd_access_recover || handler == cmd_storage_recover) {
        return "-";
    }
    if (handler == cmd_import || (handler == cmd_rules && !cmd_rules_reads(ctx))) {
        return ctx->args.argv[2];
    }
    if (handler == cmd_task_create || handler == cmd_task_submit) {
        return ctx->args.argv[ctx->args.argc - 1];
    }
    if (handler == cmd_clone) {
        return strcmp(ctx->args.argv[0], "-") == 0 ? "-" : NULL;
    }
    if (handler == cmd_space_join || handler == cmd_relay_add || handler == cmd_sql) {
        return strcmp(ctx->args.argv[ctx->args.argc - 1], "-") == 0 ? "-" : NULL;
    }
    return cli_text(&ctx->args, CLI_OPT_FILE);
}

/* Rewrites --file as "SIZE:DEVICE:INODE:PATH" if it is too large for a value. A handler that sees
 * the same file can then reflink it, skip its holes and detect concurrent writes. */
static int files_describe_input(struct cli_context *ctx, struct files *files, struct cli_use *use)
{
    const struct io_process *process = ctx->io.self;
    struct home_buffer expanded;
    struct stat about;
    char path[PATH_MAX];
    char text[PATH_MAX + 64];
    if (fstat(process->in_fd, &about) != 0 || !S_ISREG(about.st_mode) ||
        about.st_size <= MESHSYNC_VALUE_BYTES_MAX || lseek(process->in_fd, 0, SEEK_CUR) != 0 ||
        ctx->args.repeated[CLI_OPT_FILE]) {
        return CLI_EXIT_DONE;
    }
    (void)snprintf(text, sizeof text, "%ju:%ju:%ju:%s", (uintmax_t)about.st_size,
                   (uintmax_t)about.st_dev, (uintmax_t)about.st_ino,
                   msy_fs_realpath(home_path(use->text, &expanded), path) != NULL ? path : "");
    return files_rename(ctx, files, true, text, &use->text);
}

const char *files_large_input(const char *name, uint64_t *size)
{
    const char *at = streams_name(name);
    uint64_t numbers[3];
    struct stat about;
    for (int i = 0; i < 3; i++) {
        char *end = NULL;
        numbers[i] = strtoull(at, &end, 10);
        if (at == name || *end != ':') {
            return NULL;
        }
        at = end + 1;
    }
    *size = numbers[0];
    return stat(at, &about) == 0 && about.st_dev == numbers[1] && about.st_ino == numbers[2] &&
                   access(at, R_OK) == 0
               ? at
               : NULL;
}

/* ---- Output ---- */

/* Returns true if the file is a FIFO or character device owned by this user or root. Other owners
 * are refused, because another user could create a FIFO at the path to read the secret key. */
static bool files_may_stream(const struct stat *about)
{
    return (S_ISFIFO(about->st_mode) || S_ISCHR(about->st_mode)) &&
           (about->st_uid == geteuid() || about->st_uid == 0);
}

static bool files_same(int fd, const struct stat *about)
{
    struct stat other;
    return fstat(fd, &other) == 0 && other.st_dev == about->st_dev && other.st_ino == about->st_ino;
}

static int files_open_output(struct cli_context *ctx, const char *name, int descriptor)
{
    struct io_process *process = ctx->io.self;
    struct stat about;
    process->data_fd = descriptor >= 0 ? fcntl(descriptor, F_DUPFD_CLOEXEC, STDERR_FILENO + 1)
                                       : open(name, O_WRONLY | O_CLOEXEC | O_NOFOLLOW | O_NOCTTY);
    if (process->data_fd < 0 || fstat(process->data_fd, &about) != 0) {
        return files_fail(ctx, name, errno);
    }
    if (descriptor < 0 && !files_may_stream(&about)) {
        return files_fail(ctx, name, EEXIST);
    }
    /* The shell creates a redirection's file with the umask, but a backup has the secret key. */
    if (ctx->command->handler == cmd_backup && S_ISREG(about.st_mode)) {
        (void)fchmod(process->data_fd, about.st_mode & 0700); /* Not all file systems have modes. */
    }
    int code = files_refuse_terminal(ctx, name, process->data_fd);
    (void)signal(SIGPIPE, SIG_IGN); /* Report a closed pipe as an error. */
    if (code == CLI_EXIT_DONE && files_same(STDOUT_FILENO, &about)) {
        /* The backup or bundle goes to standard output, so print the command's summary on standard
         * error. Discard the summary if both streams are the same (2>&1). */
        const bool mixed = files_same(STDERR_FILENO, &about);
        const int fd = mixed ? open("/dev/null", O_WRONLY | O_CLOEXEC) : dup(STDERR_FILENO);
        code = fd >= 0 && dup2(fd, STDOUT_FILENO) >= 0 ? code : files_fail(ctx, name, errno);
        if (fd >= 0) {
            (void)close(fd);
        }
    }
    return code;
}

/* Prepares a backup or bundle for writing. */
static int files_write(struct cli_context *ctx, struct files *files, const char **name)
{
    struct home_buffer expanded;
    const char *path = home_path(*name, &expanded);
    struct stat about;
    const int descriptor = files_descriptor(path, STDOUT_FILENO);
    if (strcmp(path, "-") != 0 && stat(path, &about) == 0 && S_ISDIR(about.st_mode)) {
        return files_is_directory(ctx, MESHSYNC_E_EXISTS, path);
    }
    const bool stream = descriptor >= 0 || (lstat(path, &about) == 0 && files_may_stream(&about));
    int code = files_refuse_closed(ctx, descriptor);
    if (code == CLI_EXIT_DONE && stream) {
        code = files_open_output(ctx, path, descriptor);
    }
    return code == CLI_EXIT_DONE ? files_rename(ctx, files, stream, path, name) : code;
}

/* Opens the destination of 'get --file'. */
static int files_save(struct cli_context *ctx, struct files *files, const char *name)
{
    struct io_process *process = ctx->io.self;
    if (name[0] == '\0') {
        return cli_usage(ctx, "--file is empty; give a path, or '-' for standard output");
    }
    const int code = files_write(ctx, files, &name);
    if (code != CLI_EXIT_DONE || process->data_fd >= 0) {
        return code;
    }
    process->data_fd = output_file_begin(&files->output, name);
    process->data_is_new = true;
    return process->data_fd >= 0 ? code : files_fail(ctx, name, errno);
}

/* ---- All files of a command ---- */

/* Makes the DIRECTORY argument of a command absolute. */
static int files_directory(struct cli_context *ctx, struct files *files)
{
    struct home_buffer expanded;
    const char *name = ctx->args.argv[1];
    if (name[0] == '\0') {
        return cli_usage(ctx, "the directory name is empty; give a path, such as '.'");
    }
    const int code = files_rename(ctx, files, false, home_path(name, &expanded), &name);
    if (code == CLI_EXIT_DONE) {
        ctx->args.argv[1] = files->names[files->names_count - 1];
    }
    return code;
}

static int files_object(struct cli_context *ctx, struct files *files, const char **name)
{
    const cli_handler handler = ctx->command->handler;
    const int code = bucket_file_open(ctx, *name, handler == cmd_restore);
    return code == CLI_EXIT_DONE ? files_rename(ctx, files, true, *name, name) : code;
}

static int files_argument(struct cli_context *ctx, struct files *files)
{
    const cli_handler handler = ctx->command->handler;
    const bool reads = handler == cmd_restore || handler == cmd_bundle_apply;
    const uint32_t flags = ctx->command->flags;
    if (ctx->args.argc > 1 && (handler == cmd_folder_add || handler == cmd_folder_remove ||
                               handler == cmd_folder_status || handler == cmd_folder_sync)) {
        return files_directory(ctx, files);
    }
    if ((handler == cmd_storage_add || handler == cmd_storage_locate ||
         handler == cmd_storage_recover) &&
        strstr(ctx->args.argv[1], ":/") == NULL) {
        return files_directory(ctx, files);
    }
    if (!reads && (flags & (CLI_FILE_0 | CLI_FILE_1)) == 0) {
        return CLI_EXIT_DONE;
    }
    char **argument = &ctx->args.argv[(flags & CLI_FILE_1) != 0 ? 1 : 0];
    const char *name = *argument;
    if (name[0] == '\0') {
        return cli_usage(ctx, "the file name is empty; give a path, or '-' for a standard stream");
    }
    if (handler == cmd_backup && cli_given(&ctx->args, CLI_OPT_PLAINTEXT) &&
        !msy_bucket_is_url(name)) {
        cli_warn(ctx, "--plaintext has no effect without an s3:// URL");
    }
    int code = msy_bucket_is_url(name) ? files_object(ctx, files, &name)
               : reads                 ? files_read(ctx, files, &name)
                                       : files_write(ctx, files, &name);
    if (code == CLI_EXIT_DONE) {
        *argument = files->names[files->names_count - 1];
    }
    return code;
}

int files_open(struct cli_context *ctx, struct files *files)
{
    struct io_process *process = ctx->io.self;
    const char *text = files_text_input(ctx);
    *files = (struct files){.names_count = 0};
    process->data_fd = -1;
    if (cli_prints_secret(ctx)) {
        (void)signal(SIGPIPE, SIG_IGN); /* Survive a closed pipe, so that the command can roll back
                                           if its secret cannot be printed. */
    }
    int code = cli_prints_result(ctx) ? files_refuse_closed(ctx, STDOUT_FILENO) : CLI_EXIT_DONE;
    code = code == CLI_EXIT_DONE ? output_format_check_command(ctx) : code;
    if (code == CLI_EXIT_DONE && text != NULL) {
        struct home_buffer expanded;
        code = files_open_input(ctx, home_path(text, &expanded));
    }
    if (ctx->command->handler == cmd_import && files_descriptor(text, -1) == STDIN_FILENO) {
        memcpy(ctx->args.argv[2], "-", sizeof "-"); /* Rename the stream to "-", so that it gets the
                                                       same default format as standard input. */
    }
    for (int i = ctx->args.given_count; code == CLI_EXIT_DONE && i-- > 0;) {
        if (ctx->args.given[i].option == CLI_OPT_FILE) {
            code = text != NULL ? files_describe_input(ctx, files, &ctx->args.given[i])
                                : files_save(ctx, files, ctx->args.given[i].text);
        }
        if (ctx->args.given[i].option == CLI_OPT_SINCE) {
            code = files_read(ctx, files, &ctx->args.given[i].text);
            break;
        }
    }
    return code == CLI_EXIT_DONE ? files_argument(ctx, files) : code;
}

int files_close(struct cli_context *ctx, struct files *files, int code)
{
    const struct io_process *process = ctx->io.self;
    code = bucket_file_close(ctx, code);
    if (code == CLI_EXIT_DONE && files->output.path != NULL &&
        !output_file_finish(&files->output, process->data_fd)) {
        code = files_fail(ctx, files->output.path, errno);
    }
    output_file_fini(&files->output);
    for (int i = 0; i < files->names_count; i++) {
        free(files->names[i]);
    }
    if (process->in_fd >= 0) {
        (void)close(process->in_fd); /* Read-only, so no data can be lost. */
    }
    if (process->data_fd >= 0) {
        (void)close(process->data_fd); /* Every write was already checked. */
    }
    return code;
}

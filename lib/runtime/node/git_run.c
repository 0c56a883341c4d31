/* SPDX-License-Identifier: Apache-2.0 */
/* Runs `git` in a controlled environment, and collects its output. */
#include "node/git_run.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/interrupt.h"
#include "bucket/program.h"
#include "fs/fs.h"

enum {
    GIT_ARGS_MAX = 64,            /* Long lists go through the input. */
    GIT_MESSAGE_BYTES_MAX = 1024, /* Of the standard error. The rest is dropped. */
    GIT_STEP_BYTES = 4096,
    GIT_POLL_MS = 100,
    GIT_SILENCE_MS_MAX = 120 * 1000, /* A named pipe in .git would block Git forever. */
    GIT_OBJECT_ID_BYTES_MAX = 65     /* SHA-256 in hexadecimal, and a zero. */
};

/* clang-format off */
/* Older releases of Git would run a monitor named "false", so its value is empty. */
static const char *const git_fixed_args[] = {
    "git", "--no-pager", "-c", "core.fsmonitor=", "-c", "core.hooksPath=/dev/null",
    "-c", "log.showSignature=false", NULL};
static const char *const git_fixed_variables[] = {
    "GIT_OPTIONAL_LOCKS=0", "GIT_TERMINAL_PROMPT=0", "GIT_DISCOVERY_ACROSS_FILESYSTEM=1",
    "LC_ALL=C", "GIT_ALLOW_PROTOCOL=", "GIT_NO_LAZY_FETCH=1"};
enum { GIT_OFFLINE_VARIABLES = 2 }; /* The last ones. */
static const char *const git_remote_prefixes[] = {
    "GIT_SSH", "GIT_SSL_", "GIT_ASKPASS=", "GIT_HTTP_", "GIT_PROXY_", "GIT_ALLOW_PROTOCOL="};
/* clang-format on */

struct git_child {
    pid_t pid;
    int given[3];         /* Its standard input, output and error. */
    struct pollfd own[2]; /* The other ends of the last two. */
    char program[PATH_MAX];
    const char *args[GIT_ARGS_MAX];
    char step[GIT_STEP_BYTES];
    char errors[GIT_MESSAGE_BYTES_MAX];
};

static bool git_starts_with(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* In a hook, GIT_DIR and its like describe one repository, relative to one directory. */
static bool git_inherits(const char *variable, bool contacts_remotes)
{
    for (size_t i = 0; contacts_remotes && i < sizeof git_remote_prefixes / sizeof(char *); i++) {
        if (git_starts_with(variable, git_remote_prefixes[i])) {
            return true;
        }
    }
    return git_starts_with(variable, "GIT_") ? git_starts_with(variable, "GIT_CONFIG_") ||
                                                   git_starts_with(variable, "GIT_EXEC_PATH=")
                                             : !git_starts_with(variable, "LC_ALL=");
}

static bool git_list_args(struct git_child *child, const struct msy_git_command *command)
{
    const char *const *const lists[] = {
        git_fixed_args,
        command->accepts_any_owner ? MSY_GIT_ARGS("-c", "safe.directory=*") : MSY_GIT_ARGS(NULL),
        MSY_GIT_ARGS("-C", command->directory), command->args};
    size_t count = 0;
    for (size_t i = 0; i < sizeof lists / sizeof *lists; i++) {
        for (const char *const *arg = lists[i]; *arg != NULL; arg++) {
            if (count + 1 == GIT_ARGS_MAX) {
                return false;
            }
            child->args[count++] = *arg;
        }
    }
    return true;
}

/* The input is a file, so that neither process waits for the other. Returns an errno value. */
static int git_open_streams(struct git_child *child, meshsync_bytes input)
{
    child->given[0] = input.len > 0 ? memfd_create("git-input", MFD_CLOEXEC)
                                    : open("/dev/null", O_RDONLY | O_CLOEXEC);
    int failure = child->given[0] >= 0 ? msy_fs_write(child->given[0], input) : errno;
    if (failure == 0 && input.len > 0 && lseek(child->given[0], 0, SEEK_SET) != 0) {
        failure = errno;
    }
    for (size_t i = 0; i < 2 && failure == 0; i++) {
        int ends[2] = {-1, -1};
        failure = pipe2(ends, O_CLOEXEC) == 0 ? 0 : errno;
        child->own[i] = (struct pollfd){.fd = ends[0], .events = POLLIN};
        child->given[i + 1] = ends[1];
    }
    /* If the host has closed a standard stream, one of these may have its number. */
    for (size_t i = 0; i < 3 && failure == 0; i++) {
        const int low = child->given[i];
        if (low <= STDERR_FILENO) {
            child->given[i] = fcntl(low, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
            failure = child->given[i] >= 0 ? 0 : errno;
            msy_fs_close(low);
        }
    }
    return failure;
}

/* Returns an errno value. */
static int git_spawn(struct git_child *child, bool contacts_remotes, struct msy_alloc *alloc)
{
    size_t count = sizeof git_fixed_variables / sizeof *git_fixed_variables, inherited = 0;
    while (environ != NULL && environ[inherited] != NULL) {
        inherited++;
    }
    const size_t size = (count + inherited + 1) * sizeof(char *);
    char **variables = msy_new(alloc, size);
    posix_spawn_file_actions_t actions;
    int failure = variables != NULL ? posix_spawn_file_actions_init(&actions) : ENOMEM;
    if (failure == 0) {
        char *args[GIT_ARGS_MAX]; /* posix_spawn() changes no string, but lacks the const. */
        memcpy(args, child->args, sizeof args);
        memcpy(variables, git_fixed_variables, sizeof git_fixed_variables);
        count -= contacts_remotes ? GIT_OFFLINE_VARIABLES : 0;
        for (size_t i = 0; i < inherited; i++) {
            if (git_inherits(environ[i], contacts_remotes)) {
                variables[count++] = environ[i];
            }
        }
        variables[count] = NULL;
        for (int i = 0; i < 3 && failure == 0; i++) {
            failure = posix_spawn_file_actions_adddup2(&actions, child->given[i], i);
        }
        if (failure == 0) {
            failure = posix_spawn(&child->pid, child->program, &actions, NULL, args, variables);
        }
        (void)posix_spawn_file_actions_destroy(&actions);
    }
    msy_free(alloc, variables, size);
    return failure;
}

static meshsync_status git_read_stream(struct git_child *child, struct pollfd *stream,
                                       struct msy_buf *out, meshsync_error *error)
{
    const ssize_t got = read(stream->fd, child->step, sizeof child->step);
    if (got < 0) {
        return errno == EINTR ? MESHSYNC_OK
                              : msy_fail_errno(error, MESHSYNC_E_IO, errno, "cannot read from git");
    }
    if (got == 0) {
        msy_fs_close(stream->fd);
        stream->fd = -1;
    } else if (stream != child->own) {
        const size_t len = strlen(child->errors);
        (void)snprintf(child->errors + len, sizeof child->errors - len, "%.*s", (int)got,
                       child->step);
    } else {
        return msy_buf_append(out, child->step, (size_t)got);
    }
    return MESHSYNC_OK;
}

static meshsync_status git_collect(struct git_child *child, struct msy_buf *out,
                                   meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    for (int silent_ms = 0;
         status == MESHSYNC_OK && (child->own[0].fd >= 0 || child->own[1].fd >= 0);) {
        if (poll(child->own, 2, GIT_POLL_MS) <= 0) {
            silent_ms += GIT_POLL_MS;
            status = silent_ms < GIT_SILENCE_MS_MAX
                         ? msy_interrupt_poll(error)
                         : msy_fail(error, MESHSYNC_E_TIMEOUT,
                                    "git does not answer; check the repository with 'git status'");
            continue;
        }
        silent_ms = 0;
        for (size_t i = 0; i < 2 && status == MESHSYNC_OK; i++) {
            if (child->own[i].revents != 0) {
                status = git_read_stream(child, &child->own[i], out, error);
            }
        }
    }
    if (status == MESHSYNC_OK && (status = msy_buf_append_u8(out, 0)) == MESHSYNC_OK) {
        out->len--;
    }
    return status == MESHSYNC_E_LIMIT
               ? msy_fail(error, status, "the answer of git exceeds %zu bytes", out->max)
           : status == MESHSYNC_E_NO_MEMORY ? msy_fail(error, status, "out of memory")
                                            : status;
}

/* Warnings may precede the line that names the cause. */
static meshsync_status git_fail(struct git_child *child, int outcome, meshsync_error *error)
{
    char *fatal = strstr(child->errors, "fatal: ");
    char *cause = fatal != NULL ? fatal + strlen("fatal: ") : child->errors;
    cause[strcspn(cause, "\n")] = '\0';
    for (char *at = cause; *at != '\0'; at++) {
        *at = *at >= ' ' && *at <= '~' ? *at : (char)'?';
    }
    if (WIFEXITED(outcome) && WEXITSTATUS(outcome) == 1) {
        return msy_fail(error, MESHSYNC_E_NOT_FOUND, "git found nothing%s%.160s",
                        *cause != '\0' ? ": " : "", cause);
    }
    return msy_fail(error, MESHSYNC_E_IO, "git failed: %.160s; check the repository",
                    *cause != '\0' ? cause : "it gave no reason");
}

static meshsync_status git_finish(struct git_child *child, struct msy_buf *out,
                                  meshsync_error *error)
{
    int outcome = 0;
    const meshsync_status status = git_collect(child, out, error);
    /* If SIGCHLD is ignored, a process that has ended no longer owns its id. */
    pid_t ended = waitpid(child->pid, &outcome, WNOHANG);
    if (ended == 0) {
        if (status != MESHSYNC_OK) {
            (void)kill(child->pid, SIGKILL);
        }
        while ((ended = waitpid(child->pid, &outcome, 0)) < 0 && errno == EINTR) {
        }
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (ended < 0) {
        return msy_fail(error, MESHSYNC_E_RESOURCE,
                        "cannot learn whether git succeeded; do not ignore SIGCHLD");
    }
    return outcome == 0 ? MESHSYNC_OK : git_fail(child, outcome, error);
}

meshsync_status msy_git_run(const struct msy_git_command *command, struct msy_buf *out,
                            meshsync_error *error)
{
    struct git_child *child = msy_new(out->alloc, sizeof *child);
    meshsync_status status = MESHSYNC_OK;
    msy_buf_reset(out);
    if (child == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    child->given[0] = child->given[1] = child->given[2] = child->own[0].fd = child->own[1].fd = -1;
    if (msy_program_search("git", child->program)) {
        int failure =
            git_list_args(child, command) ? git_open_streams(child, command->input) : E2BIG;
        failure = failure == 0 ? git_spawn(child, command->contacts_remotes, out->alloc) : failure;
        for (size_t i = 0; i < 3; i++) {
            msy_fs_close(child->given[i]);
        }
        status = failure == 0
                     ? git_finish(child, out, error)
                     : msy_fail_errno(error, MESHSYNC_E_RESOURCE, failure, "cannot run git");
    } else {
        status = msy_fail(error, MESHSYNC_E_RESOURCE,
                          "this needs the program git, which is not in PATH; install it");
    }
    msy_fs_close(child->own[0].fd);
    msy_fs_close(child->own[1].fd);
    msy_free(out->alloc, child, sizeof *child);
    return status;
}

meshsync_status msy_git_ask(const char *directory, const char *const *args, struct msy_buf *out,
                            meshsync_error *error)
{
    const struct msy_git_command command = {.directory = directory, .args = args};
    const meshsync_status status = msy_git_run(&command, out, error);
    if (status == MESHSYNC_OK && out->len > 0 && out->data[out->len - 1] == '\n') {
        out->data[--out->len] = 0;
    }
    return status;
}

/* Two steps tell a file that does not exist from one that a partial clone lacks. */
meshsync_status msy_git_read_file(const char *directory, const char *revision, const char *name,
                                  struct msy_buf *out, meshsync_error *error)
{
    char id[GIT_OBJECT_ID_BYTES_MAX];
    const size_t size = strlen(revision) + sizeof ":./" + strlen(name);
    char *object = msy_new(out->alloc, size);
    if (object == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    (void)snprintf(object, size, "%s:./%s", revision, name);
    meshsync_status status =
        revision[0] != '-' && revision[0] != '^'
            ? msy_git_ask(directory, MSY_GIT_ARGS("rev-parse", "-q", "--verify", object), out,
                          error)
            : msy_fail(error, MESHSYNC_E_NOT_FOUND, "Git has no such revision");
    msy_free(out->alloc, object, size);
    if (status == MESHSYNC_OK) {
        (void)snprintf(id, sizeof id, "%s", (const char *)out->data);
        const struct msy_git_command command = {.directory = directory,
                                                .args = MSY_GIT_ARGS("cat-file", "blob", id)};
        status = msy_git_run(&command, out, error);
    }
    return status;
}

meshsync_status msy_git_compare(const char *directory, const char *before, const char *after,
                                struct msy_buf *out, meshsync_error *error)
{
    const struct msy_git_command command = {
        .directory = directory,
        .args = MSY_GIT_ARGS("--git-dir=/dev/null", "-c", "core.attributesFile=/dev/null", "-c",
                             "core.autocrlf=false", "-c", "core.quotePath=false", "diff",
                             "--no-index", "--no-ext-diff", "--no-textconv", "--no-color",
                             "--no-prefix", "--no-renames", "--", before, after)};
    const meshsync_status status = msy_git_run(&command, out, error);
    return status == MESHSYNC_E_NOT_FOUND && out->len > 0 ? MESHSYNC_OK : status;
}

meshsync_status msy_git_tracks(const char *directory, const char *name, bool *tracks,
                               meshsync_error *error)
{
    struct msy_alloc alloc;
    struct msy_buf out;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_buf_init(&out, &alloc, 1); /* Any output exceeds this, and is the answer. */
    const struct msy_git_command command = {
        .directory = directory,
        .args = MSY_GIT_ARGS("--literal-pathspecs", "ls-files", "-z", "--", name),
        .accepts_any_owner = true};
    meshsync_error cause = {0};
    const meshsync_status status = msy_git_run(&command, &out, &cause);
    msy_buf_fini(&out);
    *tracks = status == MESHSYNC_E_LIMIT;
    return status == MESHSYNC_OK || *tracks ? MESHSYNC_OK
                                            : msy_fail(error, status, "%s", cause.message);
}

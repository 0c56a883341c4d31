/* SPDX-License-Identifier: Apache-2.0 */
/* The sources of a secret. Messages repeat neither the path nor the command, because a user may
 * have put the secret itself there. */
#include "secret/source.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sodium.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <termios.h>
#include <unistd.h>

#include "daemon/daemon.h"
#include "escape.h"

struct secret *secret_new(void)
{
    return sodium_init() >= 0 ? sodium_malloc(sizeof(struct secret)) : NULL;
}

void secret_free(struct secret *secret)
{
    sodium_free(secret);
}

/* Reads to the end of the input, or one line of a terminal. */
static struct secret *source_read(int fd, bool one_line, const char *what, meshsync_error *error)
{
    struct secret *secret = secret_new();
    meshsync_error reason = {.status = MESHSYNC_OK};
    ssize_t got = -1;
    if (secret != NULL) {
        secret->len = 0;
        do {
            got = read(fd, secret->bytes + secret->len, sizeof secret->bytes - secret->len);
            secret->len += got > 0 ? (size_t)got : 0;
        } while (got > 0 && secret->len < sizeof secret->bytes &&
                 !(one_line && secret->bytes[secret->len - 1] == '\n'));
    }
    if (got >= 0 &&
        meshsync_secret_normalize(secret->bytes, &secret->len, &reason) == MESHSYNC_OK) {
        return secret;
    }
    (void)daemon_fail(error, MESHSYNC_E_SECRET, "cannot use %s: %s", what,
                      got < 0 ? strerror(errno) : reason.message);
    secret_free(secret);
    return NULL;
}

struct secret *secret_from_file(const char *path, meshsync_error *error)
{
    const int fd = strcmp(path, "-") == 0 ? fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0)
                                          : open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY);
    struct secret *secret = NULL;
    if (fd < 0) {
        (void)daemon_fail(error, MESHSYNC_E_SECRET,
                          "cannot open the secret file: %s; check its path and permissions",
                          strerror(errno));
        return NULL;
    }
    if (isatty(fd) == 1) {
        (void)daemon_fail(error, MESHSYNC_E_SECRET,
                          "the secret file is a terminal, which would show the secret; omit the "
                          "option to be asked for it");
    } else {
        secret = source_read(fd, false, "the secret file", error);
    }
    (void)close(fd);
    return secret;
}

/* The child gets no standard input, which may carry the data of meshnode's command. Returns an
 * error number. */
static int source_spawn(const char *command, int out_fd, pid_t *child)
{
    posix_spawn_file_actions_t actions;
    int failure = posix_spawn_file_actions_init(&actions);
    if (failure != 0) {
        return failure;
    }
    char *argv[] = {(char[]){"sh"}, (char[]){"-c"}, strdup(command), NULL};
    (void)signal(SIGCHLD, SIG_DFL); /* If it is ignored, the exit status is lost. */
    const bool ready =
        argv[2] != NULL && posix_spawn_file_actions_adddup2(&actions, out_fd, STDOUT_FILENO) == 0 &&
        posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0) == 0;
    failure = ready ? posix_spawn(child, "/bin/sh", &actions, NULL, argv, environ) : ENOMEM;
    free(argv[2]);
    (void)posix_spawn_file_actions_destroy(&actions);
    return failure;
}

struct secret *secret_from_command(const char *command, meshsync_error *error)
{
    struct secret *secret = NULL;
    int fds[2];
    pid_t child = 0;
    int result = 0;
    int failure = pipe2(fds, O_CLOEXEC) == 0 ? 0 : errno;
    if (failure == 0) {
        failure = source_spawn(command, fds[1], &child);
        (void)close(fds[1]);
        secret = failure == 0 ? source_read(fds[0], false, "the secret command", error) : NULL;
        (void)close(fds[0]);
    }
    if (failure != 0 || waitpid(child, &result, 0) != child) {
        (void)daemon_fail(error, MESHSYNC_E_SECRET,
                          "cannot run the secret command with /bin/sh: %s; use a secret file",
                          strerror(failure != 0 ? failure : errno));
    } else if (result != 0) {
        (void)daemon_fail(error, MESHSYNC_E_SECRET,
                          "the secret command ended with %s %d; it must print only the secret, "
                          "and exit with 0",
                          WIFEXITED(result) ? "status" : "signal",
                          WIFEXITED(result) ? WEXITSTATUS(result) : WTERMSIG(result));
    } else {
        return secret;
    }
    secret_free(secret);
    return NULL;
}

/* The terminal and its settings, for the signal handler. */
static struct {
    int fd;
    struct termios saved, quiet;
} terminal;

/* Turns the echo back on before a signal ends or suspends the process. */
static void terminal_interrupted(int number)
{
    const int saved_errno = errno;
    struct sigaction own;
    (void)tcsetattr(terminal.fd, TCSAFLUSH, &terminal.saved);
    (void)sigaction(number, &(struct sigaction){.sa_handler = SIG_DFL}, &own);
    (void)raise(number);
    (void)sigaction(number, &own, NULL);
    (void)tcsetattr(terminal.fd, TCSAFLUSH, &terminal.quiet);
    errno = saved_errno;
}

static struct secret *terminal_ask(const char *dir, bool is_new, meshsync_error *error)
{
    char *shown = escape_line(dir);
    (void)dprintf(terminal.fd, "%s for %s: ", is_new ? "New secret" : "Secret",
                  shown != NULL ? shown : "the node");
    free(shown);
    struct secret *secret = source_read(terminal.fd, true, "the answer", error);
    if (secret == NULL || !is_new) {
        return secret;
    }
    (void)dprintf(terminal.fd, "Repeat the new secret: ");
    struct secret *again = source_read(terminal.fd, true, "the answer", error);
    if (again == NULL || again->len != secret->len ||
        sodium_memcmp(again->bytes, secret->bytes, secret->len) != 0) {
        (void)daemon_fail(error, MESHSYNC_E_SECRET, "the two secrets differ; try again");
        secret_free(secret);
        secret = NULL;
    }
    secret_free(again);
    return secret;
}

static struct secret *terminal_ask_quietly(const char *dir, bool is_new, meshsync_error *error)
{
    static const int signals[] = {SIGINT, SIGTERM, SIGQUIT, SIGHUP, SIGTSTP};
    enum { COUNT = sizeof signals / sizeof signals[0] };
    const struct sigaction restore = {.sa_handler = terminal_interrupted,
                                      .sa_flags = SA_RESTART | SA_NODEFER};
    struct sigaction previous[COUNT];
    terminal.quiet = terminal.saved;
    terminal.quiet.c_lflag = (terminal.saved.c_lflag & ~(tcflag_t)ECHO) | ECHONL | ICANON;
    terminal.quiet.c_iflag |= ICRNL;
    for (size_t i = 0; i < COUNT; i++) {
        (void)sigaction(signals[i], NULL, &previous[i]);
        if (previous[i].sa_handler == SIG_DFL) {
            (void)sigaction(signals[i], &restore, NULL);
        }
    }
    struct secret *secret = tcsetattr(terminal.fd, TCSAFLUSH, &terminal.quiet) == 0
                                ? terminal_ask(dir, is_new, error)
                                : NULL;
    (void)tcsetattr(terminal.fd, TCSAFLUSH, &terminal.saved);
    for (size_t i = 0; i < COUNT; i++) {
        (void)sigaction(signals[i], &previous[i], NULL);
    }
    return secret;
}

struct secret *secret_from_terminal(const char *dir, bool is_new, meshsync_error *error)
{
    (void)daemon_fail(error, MESHSYNC_E_NOT_FOUND, "there is no terminal");
    terminal.fd = open("/dev/tty", O_RDWR | O_CLOEXEC);
    if (terminal.fd < 0) {
        return NULL;
    }
    /* The commands of a pipeline take turns. All sessions share this file, so each locks a byte. */
    const struct flock turn = {.l_type = F_WRLCK, .l_start = getsid(0), .l_len = 1};
    (void)tcdrain(terminal.fd); /* A background job stops here, before it takes the turn. */
    (void)fcntl(terminal.fd, F_SETLKW, &turn);
    struct secret *secret = tcgetattr(terminal.fd, &terminal.saved) == 0
                                ? terminal_ask_quietly(dir, is_new, error)
                                : NULL;
    (void)close(terminal.fd);
    return secret;
}

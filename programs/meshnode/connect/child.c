/* SPDX-License-Identifier: Apache-2.0 */
/* Starts and ends the process of a driver, and moves bytes through its pipes. */
#include "connect/child.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "children/programs.h"
#include "connect/section.h"
#include "fs/kernel.h"
#include "values/values.h"

enum {
    CHILD_PIPE_BYTES = 256 * 1024, /* All connectors together stay within a user's pipe quota. */
    CHILD_LOG_LINES_MAX = 200, /* Lines of a driver's standard error that are logged per minute. */
    CHILD_LOG_WINDOW_MS = 60 * 1000
};

static void child_close(int *fd)
{
    if (*fd >= 0) {
        (void)close(*fd);
    }
    *fd = -1;
}

/* Runs after fork(), so it may only make system calls. posix_spawn() cannot tie the life of a
 * process to its parent's. A failure writes errno to ends[CHILD_EXIT]. */
static _Noreturn void child_execute(char *path, char **environment, const char *directory,
                                    const int ends[CHILD_FDS], pid_t parent, long fds_max)
{
    sigset_t none;
    (void)sigemptyset(&none);
    for (int number = 1; number <= SIGSYS; number++) {
        (void)signal(number, SIG_DFL);
    }
    bool good = setsid() >= 0 && prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent &&
                sigprocmask(SIG_SETMASK, &none, NULL) == 0 && chdir(directory) == 0;
    for (int fd = 0; good && fd < CHILD_FDS; fd++) {
        good = dup2(ends[fd], fd) == fd;
    }
    if (good) {
        fds_max = syscall(MSY_SYS_CLOSE_RANGE, CHILD_FDS, ~0U, 0) == 0 ? 0 : fds_max;
        for (int fd = CHILD_FDS; fd < fds_max; fd++) {
            (void)close(fd);
        }
        (void)fcntl(CHILD_EXIT, F_SETFD, FD_CLOEXEC);
        (void)execve(path, (char *[]){path, NULL}, environment);
    }
    const int number = errno;
    (void)io_write_all(good ? CHILD_EXIT : ends[CHILD_EXIT], &number, sizeof number);
    _exit(127);
}

/* Returns 0 or an errno. */
static int child_fork(struct child *child, char *path, const char *directory, const char *node_dir)
{
    int ends[CHILD_FDS] = {-1, -1, -1, -1};
    char node[sizeof PROGRAM_NODE + PATH_MAX] = PROGRAM_NODE;
    if (node_dir != NULL && msy_fs_realpath(node_dir, node + strlen(PROGRAM_NODE)) == NULL) {
        return errno;
    }
    char **environment = program_environment(node_dir != NULL ? node : NULL);
    int number = environment != NULL ? 0 : ENOMEM;
    for (int i = 0; number == 0 && i < CHILD_FDS; i++) {
        int pair[2] = {-1, -1};
        number = pipe2(pair, O_CLOEXEC) == 0 ? 0 : errno;
        child->fds[i] = pair[i == CHILD_IN];
        ends[i] = pair[i != CHILD_IN];
        if (number == 0 && i <= CHILD_ERR && fcntl(child->fds[i], F_SETFL, O_NONBLOCK) != 0) {
            number = errno;
        }
        if (number == 0 && i <= CHILD_OUT) {
            (void)fcntl(child->fds[i], F_SETPIPE_SZ, CHILD_PIPE_BYTES); /* Only for speed. */
        }
    }
    if (number == 0) {
        const pid_t parent = getpid();
        const long fds_max = sysconf(_SC_OPEN_MAX);
        const pid_t pid = fork();
        if (pid == 0) {
            child_execute(path, environment, directory, ends, parent, fds_max);
        }
        number = pid > 0 ? 0 : errno;
        child->pid = pid > 0 ? pid : 0;
    }
    free(environment);
    for (int i = 0; i < CHILD_FDS; i++) {
        child_close(&ends[i]);
    }
    while (number == 0 && read(child->fds[CHILD_EXIT], &number, sizeof number) < 0 &&
           errno == EINTR) {
    }
    child_close(&child->fds[CHILD_EXIT]);
    child->fds[CHILD_EXIT] = number == 0 ? (int)syscall(MSY_SYS_PIDFD_OPEN, child->pid, 0) : -1;
    return number;
}

static bool child_greet(struct child *child, const struct connector_settings *settings,
                        const char *space_id, const char *position, json_t *more)
{
    char no_space[2 * MESHSYNC_SPACE_ID_BYTES + 1] = "";
    memset(no_space, '0', sizeof no_space - 1);
    json_t *hello = json_pack("{s:i,s:s,s:s,s:s,s:{}}", "protocol", 1, "role",
                              connector_role_name(settings->role), "name", settings->name, "space",
                              space_id != NULL ? space_id : no_space, "settings");
    bool good = space_id != NULL || json_put(hello, "check", json_true());
    good = good && (more == NULL || json_object_update(hello, more) == 0);
    for (size_t i = 0; good && i < settings->passed_count; i++) {
        good = json_put(json_object_get(hello, "settings"), settings->passed[i].key,
                        json_string(settings->passed[i].value));
    }
    /* The position is appended as text, because parsing it could round its numbers. */
    char *text = good ? json_dumps(hello, JSON_COMPACT) : NULL;
    const char *const rest[] = {",\"position\":", position != NULL ? position : "null", "}\n"};
    good = text != NULL && child_send(child, text, strlen(text) - 1);
    for (size_t i = 0; good && i < sizeof rest / sizeof rest[0]; i++) {
        good = child_send(child, rest[i], strlen(rest[i]));
    }
    /* A peer may have stored the position with line endings, which are only white space. */
    for (size_t i = 0; good && i + 1 < child->unsent.end; i++) {
        if (child->unsent.data[i] == '\n' || child->unsent.data[i] == '\r') {
            child->unsent.data[i] = ' ';
        }
    }
    free(text);
    json_decref(hello);
    return good;
}

bool child_start(struct child *child, const struct connector_settings *settings,
                 const struct connector *connector, const char *position, json_t *more,
                 meshsync_error *error)
{
    const char *space_id = connector != NULL ? connector->space_id : NULL;
    char path[PATH_MAX];
    if (!msy_program_locate(settings->driver, path)) {
        (void)daemon_fail(error, MESHSYNC_E_NOT_FOUND,
                          "the driver meshnode-%.64s is neither beside meshnode nor in PATH; "
                          "install it, or give a path such as ./my-driver",
                          settings->driver);
        return false;
    }
    *child =
        (struct child){.fds = {-1, -1, -1, -1}, .label = space_id != NULL ? settings->label : NULL};
    const int number = child_greet(child, settings, space_id, position, more)
                           ? child_fork(child, path, settings->directory,
                                        connector != NULL ? connector->daemon->dir : NULL)
                           : ENOMEM;
    if (number != 0) {
        (void)child_stop(child);
        (void)daemon_fail(error, MESHSYNC_E_RESOURCE, "cannot run %.140s: %s%s", path,
                          strerror(number),
                          number == EACCES ? "; make it executable"
                          : number == ENOEXEC || number == ENOENT
                              ? "; check the path and, in a script, the #! line"
                              : "");
    }
    return number == 0;
}

static bool child_reserve(struct child_buffer *buffer, size_t len)
{
    const size_t used = buffer->end - buffer->start;
    if (buffer->start > 0 && buffer->start >= used) {
        memmove(buffer->data, buffer->data + buffer->start, used);
        buffer->start = 0;
        buffer->end = used;
    }
    if (buffer->data == NULL || buffer->capacity - buffer->end < len) {
        const size_t capacity = buffer->end + buffer->end / 2 + len + 1;
        char *data = realloc(buffer->data, capacity);
        if (data == NULL) {
            return false;
        }
        buffer->data = data;
        buffer->capacity = capacity;
    }
    return true;
}

bool child_send(struct child *child, const void *data, size_t len)
{
    if (!child_reserve(&child->unsent, len)) {
        return false;
    }
    if (len > 0) {
        memcpy(child->unsent.data + child->unsent.end, data, len);
        child->unsent.end += len;
    }
    return true;
}

/* Returns true if this call emptied the queue. */
static bool child_flush(struct child *child)
{
    struct child_buffer *unsent = &child->unsent;
    const size_t len = unsent->end - unsent->start;
    if (len == 0) {
        return false;
    }
    const ssize_t n = child->fds[CHILD_IN] >= 0
                          ? write(child->fds[CHILD_IN], unsent->data + unsent->start, len)
                          : (ssize_t)len;
    if (n >= 0) {
        unsent->start += (size_t)n;
    } else if (errno != EAGAIN && errno != EINTR) { /* Its output may still explain why. */
        child_close(&child->fds[CHILD_IN]);
        unsent->start = unsent->end;
    }
    return unsent->start == unsent->end;
}

/* Returns 0 if nothing is available. After the exit, that counts as the end of the pipe. */
static size_t child_read(struct child *child, enum child_fd which, char *data, size_t len)
{
    const ssize_t n = child->fds[which] >= 0 ? read(child->fds[which], data, len) : 0;
    if (n == 0 || (n < 0 && errno != EINTR && (errno != EAGAIN || child->exited))) {
        child_close(&child->fds[which]);
    }
    return n > 0 ? (size_t)n : 0;
}

char *child_line(struct child *child, size_t *len)
{
    struct child_buffer *unread = &child->unread;
    while (child->pid != 0 && child->failure == 0) {
        const size_t used = unread->end - unread->start;
        if (child->scanned < used) {
            char *line = unread->data + unread->start;
            const char *end = memchr(line + child->scanned, '\n', used - child->scanned);
            child->scanned = end != NULL ? (size_t)(end - line) : used;
            if (end != NULL && child->scanned <= CONNECTOR_LINE_BYTES_MAX) {
                *len = child->scanned - (end > line && end[-1] == '\r');
                line[*len] = '\0';
                unread->start += child->scanned + 1;
                child->scanned = 0;
                return line;
            }
        }
        child->failure = child->scanned > CONNECTOR_LINE_BYTES_MAX ? EMSGSIZE
                         : child_reserve(unread, CHILD_PIPE_BYTES) ? 0
                                                                   : ENOMEM;
        const size_t n =
            child->failure == 0
                ? child_read(child, CHILD_OUT, unread->data + unread->end, CHILD_PIPE_BYTES)
                : 0;
        if (n == 0) {
            break;
        }
        unread->end += n;
    }
    return NULL;
}

bool child_finished(const struct child *child)
{
    return child->pid != 0 && child->fds[CHILD_OUT] < 0;
}

static void child_log(struct child *child)
{
    if (child->message_len == 0) {
        return;
    }
    memcpy(child->last, child->message, child->message_len);
    child->last[child->message_len] = '\0';
    child->message_len = 0;
    if (child->label != NULL && ++child->window_lines <= CHILD_LOG_LINES_MAX + 1) {
        daemon_log(MESHSYNC_LOG_WARN, "connector", "%s: %s", child->label,
                   child->window_lines <= CHILD_LOG_LINES_MAX
                       ? child->last
                       : "the driver logs too much; omitting its messages for up to a minute");
    }
}

static void child_read_messages(struct child *child)
{
    char block[64 * 1024]; /* A whole pipe, so one call after the exit reaches the last line. */
    const size_t len = child_read(child, CHILD_ERR, block, sizeof block);
    if (monotonic_ms() - child->window_ms >= CHILD_LOG_WINDOW_MS) {
        child->window_ms = monotonic_ms();
        child->window_lines = 0;
    }
    for (size_t i = 0; i < len; i++) {
        if (block[i] == '\n' || block[i] == '\r') {
            child_log(child);
        } else if (block[i] != '\0' && child->message_len < sizeof child->message - 1) {
            child->message[child->message_len++] = block[i];
        }
    }
}

/* Leaves the process unreaped, so that no other process can take the id of its group. */
static void child_notice_exit(struct child *child)
{
    siginfo_t info = {.si_signo = 0};
    if (waitid(P_PID, (id_t)child->pid, &info, WEXITED | WNOHANG | WNOWAIT) != 0 ||
        info.si_pid != 0) {
        child->exited = true;
        child_close(&child->fds[CHILD_EXIT]);
    }
}

void child_poll(struct child *child, bool lines, struct pollfd *fds, size_t count, int timeout_ms)
{
    const bool present = child->pid != 0;
    const bool blind =
        present && !child->exited && child->fds[CHILD_EXIT] < 0; /* Before Linux 5.3. */
    const bool buffered = child->scanned < child->unread.end - child->unread.start;
    if (present && (child_flush(child) || (lines && (buffered || child->exited)))) {
        timeout_ms = 0;
    } else if (blind) {
        const int look_ms = child->fds[CHILD_IN] < 0 && child->fds[CHILD_ERR] < 0 ? 5 : 1000;
        timeout_ms = timeout_ms < 0 || timeout_ms > look_ms ? look_ms : timeout_ms;
    }
    const bool wanted[CHILD_FDS] = {child->unsent.start < child->unsent.end, lines, true, true};
    for (int i = 0; i < CHILD_FDS; i++) {
        fds[i] = (struct pollfd){.fd = present && wanted[i] ? child->fds[i] : -1,
                                 .events = i == CHILD_IN ? POLLOUT : POLLIN};
    }
    const int ready = poll(fds, count, timeout_ms);
    if (fds[CHILD_IN].revents != 0) {
        (void)child_flush(child);
    }
    if (fds[CHILD_ERR].revents != 0) {
        child_read_messages(child);
    }
    if (fds[CHILD_EXIT].revents != 0 || (blind && ready == 0 && timeout_ms != 0)) {
        child_notice_exit(child);
    }
}

bool child_await(struct child *child, int timeout_ms)
{
    const uint64_t end_ms = monotonic_ms() + (uint64_t)timeout_ms;
    for (uint64_t now_ms = 0; !child->exited && (now_ms = monotonic_ms()) < end_ms;) {
        struct pollfd fds[CHILD_FDS + 1];
        char ignored[16 * 1024];
        if (child_flush(child) || child->unsent.start == child->unsent.end) {
            child_close(&child->fds[CHILD_IN]);
        }
        fds[CHILD_FDS] = (struct pollfd){.fd = child->fds[CHILD_OUT], .events = POLLIN};
        child_poll(child, false, fds, CHILD_FDS + 1, (int)(end_ms - now_ms));
        (void)child_read(child, CHILD_OUT, ignored, sizeof ignored);
    }
    return child->exited;
}

struct child_end child_stop(struct child *child)
{
    struct child_end end = {.code = -1};
    int status = 0;
    if (child->pid != 0) {
        (void)child_flush(child);
        (void)kill(-child->pid, SIGTERM);
        child_close(&child->fds[CHILD_IN]);
        (void)child_await(child, CHILD_GRACE_MS);
        (void)kill(-child->pid, SIGKILL);
        while (waitpid(child->pid, &status, 0) < 0 && errno == EINTR) {
        }
        child_read_messages(child);
        child_log(child);
        end.code = WIFEXITED(status) ? WEXITSTATUS(status) : -1;
    }
    if (end.code > 0 && child->last[0] != '\0') {
        (void)snprintf(end.reason, sizeof end.reason, "%s", child->last);
    } else {
        (void)snprintf(end.reason, sizeof end.reason, "the driver %s %d%s%s",
                       end.code < 0 ? "was killed by signal" : "exited with code",
                       end.code < 0 ? WTERMSIG(status) : end.code,
                       child->last[0] != '\0' ? "; its last message: " : "", child->last);
    }
    for (int i = 0; i < CHILD_FDS; i++) {
        child_close(&child->fds[i]);
    }
    free(child->unsent.data);
    free(child->unread.data);
    *child = (struct child){.pid = 0};
    return end;
}

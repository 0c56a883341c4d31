/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the program of an exec sink once. Neither it nor its children outlive the driver. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <unistd.h>

#include "drivers/exec/exec.h"

enum {
    PROGRAM_GRACE_MS = 1500, /* From SIGTERM to SIGKILL; less than the node gives a driver. */
};

struct run {
    pid_t pid;
    int output, signals;
    int status;
    bool stopping;                      /* The driver has received SIGTERM. */
    char line[EXEC_REASON_BYTES - 100]; /* The start of the last line that is not empty. */
    size_t line_len;
};

static void program_need(bool good, const char *what)
{
    if (!good) {
        driver_fail(DRIVER_RETRY, "cannot %s: %s", what, strerror(errno));
    }
}

/* The guard kills its group when the driver ends, even by SIGKILL. */
static void program_start_guard(struct exec_program *program)
{
    int ends[2];
    program_need(pipe2(ends, O_CLOEXEC) == 0, "create a pipe");
    program->guard = fork();
    program_need(program->guard >= 0, "start a process");
    if (program->guard == 0) {
        char byte = 0;
        (void)close(ends[1]);
        for (int fd = 0; fd <= STDERR_FILENO; fd++) {
            (void)close(fd);
        }
        while (read(ends[0], &byte, 1) < 0 && errno == EINTR) {
        }
        (void)kill(-getpid(), SIGKILL);
        _exit(0);
    }
    program_need(setpgid(program->guard, program->guard) == 0, "create a process group");
    (void)close(ends[0]);
    program->guard_fd = ends[1];
}

/* Unlike a pipe, a file lets the program read as little as it likes. */
static int program_input(struct span input)
{
    const int fd = memfd_create("events", MFD_CLOEXEC);
    program_need(fd >= 0, "store the events");
    for (size_t done = 0; done < input.len;) {
        const ssize_t written = pwrite(fd, input.data + done, input.len - done, (off_t)done);
        program_need(written > 0, "store the events");
        done += (size_t)written;
    }
    return fd;
}

static void program_start(const struct exec_program *program, struct span input, struct run *run)
{
    posix_spawn_file_actions_t files;
    posix_spawnattr_t attributes;
    sigset_t set;
    int output[2];
    const int events = program_input(input);
    program_need(pipe2(output, O_CLOEXEC) == 0 && fcntl(output[0], F_SETFL, O_NONBLOCK) == 0,
                 "create a pipe");
    program_need(posix_spawn_file_actions_init(&files) == 0 &&
                     posix_spawn_file_actions_adddup2(&files, events, STDIN_FILENO) == 0 &&
                     posix_spawn_file_actions_adddup2(&files, output[1], STDOUT_FILENO) == 0 &&
                     posix_spawn_file_actions_adddup2(&files, output[1], STDERR_FILENO) == 0 &&
                     posix_spawnattr_init(&attributes) == 0,
                 "prepare the program");
    (void)sigemptyset(&set);
    (void)posix_spawnattr_setsigmask(&attributes, &set);
    (void)sigaddset(&set, SIGPIPE);
    (void)posix_spawnattr_setsigdefault(&attributes, &set);
    (void)posix_spawnattr_setpgroup(&attributes, program->guard);
    (void)posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF |
                                                    POSIX_SPAWN_SETPGROUP);
    const int failure =
        posix_spawnp(&run->pid, program->argv[0], &files, &attributes, program->argv, environ);
    if (failure != 0) {
        driver_fail(DRIVER_RETRY, "cannot run %s: %s; check the file and its #! line",
                    program->argv[0], strerror(failure));
    }
    (void)posix_spawn_file_actions_destroy(&files);
    (void)posix_spawnattr_destroy(&attributes);
    (void)close(events);
    (void)close(output[1]);
    run->output = output[0];
}

/* Passes a pipe's worth of output on to the node's log. */
static void program_forward(struct run *run)
{
    static char data[64 << 10];
    const ssize_t len = run->output >= 0 ? read(run->output, data, sizeof data) : -1;
    if (len == 0) {
        (void)close(run->output);
        run->output = -1;
    }
    for (ssize_t i = 0; i < len; i++) {
        if (data[i] == '\n' || data[i] == '\r') {
            run->line_len = 0;
        } else if (run->line_len + 1 < sizeof run->line) {
            run->line[run->line_len++] = data[i];
            run->line[run->line_len] = '\0';
        }
    }
    (void)fwrite(data, 1, len > 0 ? (size_t)len : 0, stderr);
}

/* Returns true once the program has ended, and false if the time is up or SIGTERM arrives. */
static bool program_await(struct driver *driver, struct run *run, int64_t timeout_ms)
{
    const int64_t begin_ms = driver_now_ms();
    int64_t heartbeat_ms = EXEC_HEARTBEAT_MS;
    while (waitpid(run->pid, &run->status, WNOHANG) != run->pid) {
        struct pollfd fds[] = {{.fd = run->output, .events = POLLIN},
                               {.fd = run->signals, .events = POLLIN}};
        struct signalfd_siginfo info;
        const int64_t spent_ms = driver_now_ms() - begin_ms;
        if (spent_ms >= timeout_ms) {
            return false;
        }
        if (spent_ms >= heartbeat_ms) {
            heartbeat_ms = spent_ms + EXEC_HEARTBEAT_MS;
            driver_ready(driver);
        }
        (void)poll(fds, 2,
                   (int)((timeout_ms < heartbeat_ms ? timeout_ms : heartbeat_ms) - spent_ms));
        program_forward(run);
        if (read(run->signals, &info, sizeof info) > 0 && info.ssi_signo == SIGTERM) {
            run->stopping = true;
            return false;
        }
    }
    return true;
}

static void program_end(struct driver *driver, struct exec_program *program, struct run *run)
{
    /* The program may have left the group, as timeout(1) does. */
    const bool apart = getpgid(run->pid) == run->pid;
    (void)kill(apart ? -run->pid : -program->guard, SIGTERM);
    if (!program_await(driver, run, PROGRAM_GRACE_MS)) {
        (void)kill(apart ? -run->pid : run->pid, SIGKILL);
        (void)waitpid(run->pid, NULL, 0);
    }
    (void)kill(-program->guard, SIGKILL);
    (void)waitpid(program->guard, NULL, 0);
    (void)close(program->guard_fd);
    program->guard = 0;
}

static enum exec_outcome program_outcome(const struct run *run, bool ended,
                                         char reason[EXEC_REASON_BYTES])
{
    const char *colon = run->line[0] != '\0' ? ": " : "";
    if (!ended) {
        (void)snprintf(reason, EXEC_REASON_BYTES,
                       "the program timed out; if it needs longer, raise timeout");
        return EXEC_TIMED_OUT;
    }
    if (WIFEXITED(run->status)) {
        const int code = WEXITSTATUS(run->status);
        (void)snprintf(reason, EXEC_REASON_BYTES, "the program exited with code %d%s%s", code,
                       colon, run->line);
        return code == 0 ? EXEC_DONE : code == EX_TEMPFAIL ? EXEC_LATER : EXEC_REJECTED;
    }
    const int number = WTERMSIG(run->status);
    (void)snprintf(reason, EXEC_REASON_BYTES, "the program was ended by signal %d%s%s", number,
                   colon, run->line);
    /* These come from an operator or a shutdown, and say nothing about the event. */
    return number == SIGKILL || number == SIGTERM || number == SIGINT || number == SIGHUP
               ? EXEC_LATER
               : EXEC_REJECTED;
}

enum exec_outcome exec_run(struct driver *driver, struct exec_program *program, struct span input,
                           char reason[EXEC_REASON_BYTES])
{
    sigset_t signals;
    (void)sigemptyset(&signals);
    (void)sigaddset(&signals, SIGCHLD);
    (void)sigaddset(&signals, SIGTERM);
    (void)sigprocmask(SIG_BLOCK, &signals,
                      NULL); /* The guard inherits this, and ignores SIGTERM. */
    if (program->guard == 0) {
        program_start_guard(program);
    }
    struct run run = {.signals = signalfd(-1, &signals, SFD_CLOEXEC | SFD_NONBLOCK)};
    program_need(run.signals >= 0, "wait for signals");
    program_start(program, input, &run);
    const bool ended = program_await(driver, &run, program->timeout_ms);
    if (!ended) {
        program_end(driver, program, &run);
    }
    program_forward(&run);
    (void)fputs(run.line_len > 0 ? "\n" : "", stderr);
    if (run.stopping) {
        driver_fail(DRIVER_RETRY, "the program was interrupted, and will get its events again");
    }
    if (run.output >= 0) {
        (void)close(run.output);
    }
    (void)close(run.signals);
    (void)sigprocmask(SIG_UNBLOCK, &signals, NULL);
    return program_outcome(&run, ended, reason);
}

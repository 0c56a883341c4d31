/* SPDX-License-Identifier: Apache-2.0 */
/* Runs a command within limits. Its standard error is discarded, because it may show secrets. */
#include "drivers/s3/command.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/error.h"
#include "drivers/common/driver.h"
#include "drivers/s3/parent.h"

enum {
    COMMAND_MS_MAX = 60 * 1000,           /* As in AWS's SDK for Go. */
    COMMAND_OUTPUT_BYTES_MAX = 64 * 1024, /* A session token has a few KiB. */
    COMMAND_POLL_MS = 10
};

static _Noreturn void command_execute(const char *line, int out, pid_t parent)
{
    const int null = open("/dev/null", O_RDWR | O_CLOEXEC);
    for (int number = 1; number <= SIGSYS; number++) {
        (void)signal(number, SIG_DFL);
    }
    if (setsid() >= 0 && prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent &&
        dup2(null, STDIN_FILENO) >= 0 && dup2(out, STDOUT_FILENO) >= 0 &&
        dup2(null, STDERR_FILENO) >= 0) {
        (void)execl("/bin/sh", "sh", "-c", line, (char *)NULL);
    }
    _exit(127);
}

/* Reads until the command has exited and its output is drained. A daemon that the command started
 * may keep the pipe open. Reaps the process only on success. */
static meshsync_status command_collect(pid_t pid, int fd, struct text *output, int *end,
                                       meshsync_error *error)
{
    const int64_t end_ms = driver_now_ms() + COMMAND_MS_MAX;
    while (output->len <= COMMAND_OUTPUT_BYTES_MAX && driver_now_ms() < end_ms) {
        siginfo_t info = {.si_signo = 0};
        (void)waitid(P_PID, (id_t)pid, &info, WEXITED | WNOHANG | WNOWAIT);
        const enum s3_wait woken = s3_wait(fd, info.si_pid != 0 ? 0 : COMMAND_POLL_MS);
        if (woken == S3_ORPHANED) {
            return msy_fail(error, MESHSYNC_E_CANCELLED, "meshnode has ended");
        }
        if (woken == S3_READABLE) {
            const ssize_t n = read(fd, text_reserve(output, 4096), 4096);
            output->len += n > 0 ? (size_t)n : 0;
            fd = n > 0 ? fd : -1;
        } else if (info.si_pid != 0) {
            (void)waitpid(pid, end, 0);
            return MESHSYNC_OK;
        }
    }
    return msy_fail(error, MESHSYNC_E_REFUSED,
                    "credential_process ran for a minute or printed more than 64 KiB; run it in a "
                    "shell to see why");
}

meshsync_status s3_command_run(const char *line, struct text *output, meshsync_error *error)
{
    int pair[2];
    int end = 0;
    if (pipe2(pair, O_CLOEXEC) != 0) {
        return msy_fail_errno(error, MESHSYNC_E_REFUSED, errno, "cannot run credential_process");
    }
    const pid_t parent = getpid();
    const pid_t pid = fork();
    if (pid == 0) {
        command_execute(line, pair[1], parent);
    }
    const int number = errno;
    (void)close(pair[1]);
    const meshsync_status status = pid > 0 ? command_collect(pid, pair[0], output, &end, error)
                                           : msy_fail_errno(error, MESHSYNC_E_REFUSED, number,
                                                            "cannot run credential_process");
    (void)close(pair[0]);
    if (pid > 0 && status != MESHSYNC_OK) {
        (void)kill(pid, SIGKILL);
        (void)kill(-pid, SIGKILL);
        (void)waitpid(pid, NULL, 0);
    }
    return status != MESHSYNC_OK || end == 0
               ? status
               : msy_fail(error, MESHSYNC_E_REFUSED,
                          "credential_process ended with %s %d; run it in a shell to see why",
                          WIFEXITED(end) ? "exit code" : "signal",
                          WIFEXITED(end) ? WEXITSTATUS(end) : WTERMSIG(end));
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Implements first_process.h. */
#include "first_process.h"

#include <signal.h>
#include <stdbool.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

/* A terminal sends the signal of a key to the child too. */
static bool first_is_from_key(const siginfo_t *info)
{
    return info->si_code == SI_KERNEL &&
           (info->si_signo == SIGINT || info->si_signo == SIGQUIT || info->si_signo == SIGTSTP);
}

void first_process_supervise(void)
{
    sigset_t all;
    sigset_t before;
    if (getpid() != 1) {
        return;
    }
    (void)signal(SIGCHLD, SIG_DFL); /* If it were ignored, the child's status would be lost. */
    (void)sigfillset(&all);
    (void)sigprocmask(SIG_BLOCK, &all, &before);
    const pid_t child = fork();
    if (child <= 0) { /* Without a child, this process runs the command itself. */
        (void)sigprocmask(SIG_SETMASK, &before, NULL);
        return;
    }
    (void)prctl(PR_SET_DUMPABLE, 0); /* Its variables and descriptors may hold secrets. */
    for (;;) {
        siginfo_t info;
        int status = 0;
        if (sigwaitinfo(&all, &info) > 0 && info.si_signo != SIGCHLD && !first_is_from_key(&info)) {
            (void)kill(child, info.si_signo);
        }
        for (pid_t ended; (ended = waitpid(-1, &status, WNOHANG)) > 0;) {
            if (ended == child) {
                _exit(WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status));
            }
        }
    }
}

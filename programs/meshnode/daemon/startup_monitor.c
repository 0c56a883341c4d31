/* SPDX-License-Identifier: Apache-2.0 */
/* A thread that handles signals and extends systemd's startup timeout while the store is being
 * opened. */
#include "daemon/startup_monitor.h"

#include <fcntl.h>
#include <poll.h>
#include <stdint.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include "daemon/systemd_notify.h"

enum { OPENING_INTERVAL_MS = 2000 };
/* Startup is making progress if it uses more than this much CPU time, in microseconds, per
 * interval. Reading from disk also counts as progress, but waiting for another writer does not. */
enum { OPENING_WORK_US = 200000 };

struct opening_work {
    int64_t us;
    int64_t blocks;
};

static struct opening_work opening_work(void)
{
    struct rusage used;
    if (getrusage(RUSAGE_SELF, &used) != 0) {
        return (struct opening_work){0, 0};
    }
    int64_t seconds = (int64_t)used.ru_utime.tv_sec + used.ru_stime.tv_sec;
    return (struct opening_work){seconds * 1000000 + used.ru_utime.tv_usec + used.ru_stime.tv_usec,
                                 used.ru_inblock};
}

static void *opening_watch(void *user)
{
    const struct opening *opening = user;
    struct pollfd fds[2] = {{.fd = opening->stop_fds[0], .events = POLLIN},
                            {.fd = opening->signal_fd, .events = POLLIN}};
    struct opening_work before = opening_work();
    for (;;) {
        int ready = poll(fds, 2, OPENING_INTERVAL_MS);
        if (fds[0].revents != 0) {
            return NULL;
        }
        if (ready > 0 && fds[1].revents != 0) {
            (void)notify_send("STOPPING=1"); /* Best effort. */
            _exit(0);
        }
        struct opening_work now = opening_work();
        /* Extend the timeout only after progress, so that a hung start still times out. */
        if (ready == 0 && (now.us - before.us > OPENING_WORK_US || now.blocks > before.blocks)) {
            (void)notify_send("EXTEND_TIMEOUT_USEC=60000000\nSTATUS=Checking the store");
        }
        before = now;
    }
}

void opening_begin(struct opening *opening, const sigset_t *signals)
{
    opening->running = false;
    if (pipe2(opening->stop_fds, O_CLOEXEC) != 0) {
        return;
    }
    opening->signal_fd = signalfd(-1, signals, SFD_CLOEXEC);
    opening->running = opening->signal_fd >= 0 &&
                       pthread_create(&opening->thread, NULL, opening_watch, opening) == 0;
    if (!opening->running) {
        (void)close(opening->stop_fds[0]);
        (void)close(opening->stop_fds[1]);
        if (opening->signal_fd >= 0) {
            (void)close(opening->signal_fd);
        }
    }
}

void opening_end(struct opening *opening)
{
    if (opening->running) {
        (void)close(opening->stop_fds[1]);
        (void)pthread_join(opening->thread, NULL);
        (void)close(opening->stop_fds[0]);
        (void)close(opening->signal_fd);
        opening->running = false;
    }
}

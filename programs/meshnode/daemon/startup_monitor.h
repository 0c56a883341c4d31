/* SPDX-License-Identifier: Apache-2.0 */
/* Monitors 'meshnode run' while it opens the store, which can take a long time after a crash. */
#ifndef MESHNODE_DAEMON_STARTUP_MONITOR_H
#define MESHNODE_DAEMON_STARTUP_MONITOR_H

#include <pthread.h>
#include <signal.h>
#include <stdbool.h>

struct opening {
    pthread_t thread;
    int stop_fds[2]; /* Closing stop_fds[1] stops the thread. */
    int signal_fd;
    bool running;
};

/*
 * Starts the monitor thread, which extends the service manager's timeout while the process makes
 * progress. The caller must have blocked `signals`; if one of them arrives, the thread exits the
 * process. Exiting is safe because no write has been acknowledged yet and the store is crash-safe.
 * If the thread cannot be started, the node opens without monitoring.
 */
void opening_begin(struct opening *opening, const sigset_t *signals);
void opening_end(struct opening *opening);

#endif

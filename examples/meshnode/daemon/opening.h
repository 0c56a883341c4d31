/* SPDX-License-Identifier: Apache-2.0 */
/* While 'meshnode run' opens its store, which takes long after a crash. */
#ifndef MESHNODE_DAEMON_OPENING_H
#define MESHNODE_DAEMON_OPENING_H

#include <pthread.h>
#include <signal.h>
#include <stdbool.h>

struct opening {
    pthread_t thread;
    int stop_fds[2]; /* Closing the second ends the thread. */
    int signal_fd;
    bool running;
};

/* From now on the service manager is told that the start goes on, while the process works, and any
 * of the signals, which are blocked, ends the process: nothing was promised yet, and the store
 * stands every end. Where there is no thread for that, neither happens. */
void opening_begin(struct opening *opening, const sigset_t *signals);
void opening_end(struct opening *opening);

#endif

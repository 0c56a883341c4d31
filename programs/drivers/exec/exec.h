/* SPDX-License-Identifier: Apache-2.0 */
/* The parts of the exec sink, which runs a program for each batch of events. */
#ifndef DRIVERS_EXEC_H
#define DRIVERS_EXEC_H

#include <sys/types.h>

#include "drivers/common/driver.h"

enum {
    EXEC_WORDS_MAX = 256,      /* A longer command belongs in a script. */
    EXEC_HEARTBEAT_MS = 10000, /* Tells the node that the driver itself does not hang. */
    EXEC_REASON_BYTES = 400
};

struct exec_program {
    char *argv[EXEC_WORDS_MAX + 1];
    int64_t timeout_ms;
    pid_t guard; /* Leads the program's process group, or is 0. */
    int guard_fd;
};

enum exec_outcome { EXEC_DONE, EXEC_REJECTED, EXEC_LATER, EXEC_TIMED_OUT };

/* Splits a command into words in place. Returns NULL, or what is wrong with it. */
const char *exec_split(char *command, char *argv[EXEC_WORDS_MAX + 1]);
/* Returns NULL if the name leads to a program, directly or through PATH, or else what is wrong. */
const char *exec_check(const char *name);
/* Runs the program with `input` on standard input. `reason` receives how it ended. */
enum exec_outcome exec_run(struct driver *driver, struct exec_program *program, struct span input,
                           char reason[EXEC_REASON_BYTES]);

#endif

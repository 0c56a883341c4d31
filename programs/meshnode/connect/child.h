/* SPDX-License-Identifier: Apache-2.0 */
/* The process of a driver, and the buffers of its three pipes. Nothing blocks unless noted. */
#ifndef MESHNODE_CONNECT_CHILD_H
#define MESHNODE_CONNECT_CHILD_H

#include "connect/connector.h"

enum {
    CHILD_MESSAGE_BYTES_MAX = 800, /* What is kept of one line of a driver's standard error. */
    CHILD_GRACE_MS = 2000          /* Time for a driver to exit by itself. */
};
enum child_fd { CHILD_IN, CHILD_OUT, CHILD_ERR, CHILD_EXIT, CHILD_FDS };

struct child_buffer {
    char *data;
    size_t start, end, capacity;
};

/* All zeros means that there is no process. */
struct child {
    pid_t pid;
    int fds[CHILD_FDS]; /* -1 once closed. */
    bool exited;
    const char *label; /* For the log, or NULL to log nothing. */
    struct child_buffer unsent, unread;
    size_t scanned; /* Unread bytes that are known to hold no line ending. */
    int failure;    /* EMSGSIZE or ENOMEM if a line cannot be read, otherwise 0. */
    char message[CHILD_MESSAGE_BYTES_MAX]; /* The line of standard error that is arriving. */
    size_t message_len;
    char last[CHILD_MESSAGE_BYTES_MAX]; /* The last complete one. */
    uint64_t window_ms, window_lines;   /* For the rate limit of the log. */
};

struct child_end {
    int code; /* The exit code, or -1 after a signal. */
    char reason[CHILD_MESSAGE_BYTES_MAX + 100];
};

/* Starts a driver and queues its first line. With a NULL `connector`, the driver only checks its
 * settings. `more` adds to that line, or is NULL. The process is killed when the calling thread
 * ends. */
bool child_start(struct child *child, const struct connector_settings *settings,
                 const struct connector *connector, const char *position, json_t *more,
                 meshsync_error *error);
/* Returns false if out of memory. */
bool child_send(struct child *child, const void *data, size_t len);
/* See connector_line(). */
char *child_line(struct child *child, size_t *len);
/* Returns true once child_line() has returned the last line. */
bool child_finished(const struct child *child);
/* Serves the pipes and blocks like connector_wait(). This fills the first CHILD_FDS of `fds`. */
void child_poll(struct child *child, bool lines, struct pollfd *fds, size_t count, int timeout_ms);
/* Closes the driver's input and waits for its exit. Returns false after the timeout. */
bool child_await(struct child *child, int timeout_ms);
/* Ends the driver's process group within CHILD_GRACE_MS, and clears *child. */
struct child_end child_stop(struct child *child);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The control socket of a running node, DIR/control.sock. It has mode 0600 and accepts only the
 * node's own user and root.
 *
 * A frame is a u8 type, a u32 length (little-endian) and a payload of that length.
 *
 *   client  'A'  sent once: u8 version, u8 flags, then the command's zero-terminated words
 *           'I'  a chunk of standard input
 *           'E'  the end of standard input
 *   node    'O'  a chunk of standard output
 *           'X'  a chunk of standard error
 *           'D'  a chunk of a backup or bundle
 *           'R'  the last frame: u8 exit code
 *           'B'  the only frame, empty: too many commands are running
 *
 * With CONTROL_CONFIRMS, the client sends 'E' only after it has written out the first 'O'. If that
 * write fails, the client shuts down its sending side, and the node rolls back the creation of the
 * secret that it printed. A command is canceled when its client disconnects.
 */
#ifndef MESHNODE_DAEMON_CONTROL_H
#define MESHNODE_DAEMON_CONTROL_H

#include <pthread.h>
#include <stdatomic.h>

#include "cli.h"

enum control_type {
    CONTROL_ARGS = 'A',
    CONTROL_INPUT = 'I',
    CONTROL_INPUT_END = 'E',
    CONTROL_OUT = 'O',
    CONTROL_ERR = 'X',
    CONTROL_DATA = 'D',
    CONTROL_RESULT = 'R',
    CONTROL_BUSY = 'B'
};

enum control_flag {
    CONTROL_ERR_TTY = 1,
    CONTROL_OUT_TTY = 2,
    CONTROL_CONFIRMS = 4,
    CONTROL_KNOWN_FLAGS = 7
};

enum {
    CONTROL_VERSION = 1,
    CONTROL_HEAD_BYTES = 5,
    CONTROL_PART_BYTES_MAX = 64 * 1024,       /* Payload limit of an input or output frame. */
    CONTROL_ARGS_BYTES_MAX = 4 * 1024 * 1024, /* Maximum size of a request. It is larger than any
                                                 possible command line. */
    CONTROL_WORDS_MAX = 65536,
    CONTROL_CLIENTS_MAX = 256,
    CONTROL_LONG_RUNNING_MAX =
        192, /* Maximum number of concurrent CLI_LONG_RUNNING commands. The other slots stay free
                for short commands. */
    CONTROL_REQUEST_MS_MAX = 10000, /* Time allowed for a client to send its request. */
    CONTROL_DRAIN_MS_MAX = 3000,    /* Time allowed for a client to read its output at shutdown. */
    CONTROL_POLL_MS = 100
};

void control_head_write(uint8_t head[CONTROL_HEAD_BYTES], enum control_type type, uint32_t len);
uint32_t control_head_len(const uint8_t head[CONTROL_HEAD_BYTES]);

/* Returns a connected or listening socket for DIR/control.sock, or -1 with errno set. The path may
 * exceed the length limit of a Unix socket address. */
int control_socket(const char *dir, bool listening);
/* Returns true if a node listens, but serves no connection within CONTROL_REQUEST_MS_MAX. */
bool control_is_frozen(const char *dir);
/* Removes DIR/control.sock. */
void control_remove(const char *dir);

/* Runs the parsed command in the node connected to fd, and returns its exit code. in_fd is the
 * command's input, or -1. */
int control_run_command(struct cli_context *ctx, int fd, int in_fd);

/* The server, which runs each client's command on its own thread. */
struct control_server {
    struct daemon *daemon;
    int listen_fd;
    int wake[2]; /* Pipe that wakes the accepting thread at shutdown. */
    pthread_t thread;
    atomic_bool stop;
    pthread_mutex_t lock; /* Protects clients_count and long_running_count. */
    pthread_cond_t client_ended;
    uint32_t clients_count;
    uint32_t long_running_count; /* Number of clients that run a CLI_LONG_RUNNING command. */
};
/* Returns false and sets errno on failure. */
bool control_server_start(struct control_server *server, struct daemon *daemon);
/* Stops accepting clients, cancels the running commands, waits for them to end and removes the
 * socket. */
void control_server_stop(struct control_server *server);

/* A decoded request frame (type 'A'), which holds a command line. */
struct control_request {
    char **words; /* The array is owned; the strings point into the frame. */
    int words_count;
    uint8_t flags;
};
/* Returns false if the frame is malformed or memory runs out. */
bool control_request_read(char *frame, size_t len, struct control_request *request);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* The state that the parts of a running node share, its log, and the interface of its services. */
#ifndef MESHNODE_DAEMON_DAEMON_H
#define MESHNODE_DAEMON_DAEMON_H

#include <pthread.h>

#include "cli.h"
#include "daemon/settings.h"

/* Commands that 'meshnode run' executes reach this as ctx->daemon. */
struct daemon {
    meshsync_node *node;
    const char *dir;
    uint64_t started_ms;      /* On the clock of monotonic_ms(). */
    uint64_t started_unix_ms; /* The same moment on the wall clock. */
    struct cli_context *run;  /* The 'run' command, whose output only service callbacks may use. */

    /* The state of each service, which defines the type. */
    struct event_log *event_log;
    struct tokens *tokens;
    struct audit *audit;
    struct metrics *metrics;
    struct survey *survey;
    struct http_server *http;

    const struct cli_args *flags; /* The command line of 'run'. */
    struct settings *settings;    /* Use daemon_settings_hold(). */
    pthread_mutex_t settings_lock;
    pthread_mutex_t services_lock; /* Held during a reload and while an event is delivered. */
    size_t services_started;
    atomic_bool is_serving; /* False while the node starts or stops. */
};

/* A part of the running node. Every callback may be NULL, and no two run at the same time.
 * `settings` is valid only during the call, so a service copies the values that it keeps. */
struct daemon_service {
    /* Validates the settings without a node or side effects. Precedes `start` and `reload`. */
    meshsync_status (*check)(const struct settings *settings, meshsync_error *error);
    /* Runs once the node has started and joined its spaces, before it accepts commands. After a
     * failure, the node exits without calling this service's `stop`. */
    meshsync_status (*start)(struct daemon *daemon, const struct settings *settings,
                             meshsync_error *error);
    /* Applies settings, which may be unchanged. A failure must leave the service as it was. If a
     * later step of the reload fails, this is called again with the previous settings. */
    meshsync_status (*reload)(struct daemon *daemon, const struct settings *settings,
                              meshsync_error *error);
    /* Receives each event of the node's queue, and must not block. */
    void (*event)(struct daemon *daemon, const meshsync_event *event);
    /* Runs after the last command of the control socket has ended, before the node closes. */
    void (*stop)(struct daemon *daemon);
};

/* These functions may be called from any thread. */

/* Returns the current settings, which stay valid until they are released. */
const struct settings *daemon_settings_hold(struct daemon *daemon);
void daemon_settings_release(const struct settings *settings);
/* Prepares ctx for a command that runs in this node. The caller sets command, args, io and json. */
void daemon_context(struct daemon *daemon, struct cli_context *ctx);
/* Fills *error and returns status. */
meshsync_status daemon_fail(meshsync_error *error, meshsync_status status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Logs one line if the level (MESHSYNC_LOG_*) is enabled. The arguments may be any user's text. */
void daemon_log(int32_t level, const char *component, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Prints "LABEL ADDRESS", or {"KEY":"ADDRESS"} with --json, on the node's standard output. Only
 * service callbacks may call this. */
void daemon_print_address(struct daemon *daemon, const char *label, const char *key,
                          const char *address);

#endif

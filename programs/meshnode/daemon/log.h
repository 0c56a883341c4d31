/* SPDX-License-Identifier: Apache-2.0 */
/* The log of a running node, on standard error. All functions may be called from any thread. */
#ifndef MESHNODE_DAEMON_LOG_H
#define MESHNODE_DAEMON_LOG_H

#include "cli.h"

/* The ids that match across nodes. An empty one is unknown. */
enum log_id { LOG_SPACE, LOG_PEER, LOG_SESSION, LOG_VERSION, LOG_ID_COUNT };
struct log_ids {
    meshsync_bytes text[LOG_ID_COUNT];
};

/* Returns the level that --log-level or -v selects, or 0 if its name is unknown. */
int32_t log_level_of(const struct cli_args *args);
void log_set_json(bool json);
void log_set_level(int32_t level);
bool log_enabled(int32_t level);
/* Writes a line regardless of the log level. */
void log_write(int32_t level, const char *component, const char *message);
void log_write_ids(int32_t level, const char *component, meshsync_bytes message,
                   const struct log_ids *ids);
/* The library's log callback. */
void log_from_library(void *user, int32_t level, const char *component, const char *message);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* The log of a running node, on standard error. All functions may be called from any thread. */
#ifndef MESHNODE_DAEMON_LOG_H
#define MESHNODE_DAEMON_LOG_H

#include "cli.h"

void log_set_json(bool json);
void log_set_level(int32_t level);
bool log_enabled(int32_t level);
/* Writes a line regardless of the log level. */
void log_write(int32_t level, const char *component, const char *message);
/* The library's log callback. */
void log_from_library(void *user, int32_t level, const char *component, const char *message);

#endif

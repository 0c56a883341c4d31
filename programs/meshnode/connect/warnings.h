/* SPDX-License-Identifier: Apache-2.0 */
/* A connector's lasting warnings, which are part of the node's local state. */
#ifndef MESHNODE_CONNECT_WARNINGS_H
#define MESHNODE_CONNECT_WARNINGS_H

#include "connect/connector.h"

/* Begins the id of a paused collection's warning, which an operator cannot discard. */
#define WARNINGS_PAUSED "paused/"

/* Returns an array of objects with "id", "text", "remedy" and "time_ms", or NULL if out of memory.
 * A read error is itself a warning. Any thread may call these two functions. */
json_t *warnings_list(meshsync_node *node, const char *label);
meshsync_status warnings_discard(meshsync_node *node, const char *label, size_t *count,
                                 meshsync_error *error);

/* Stores a warning, or withdraws it if `text` is NULL. False means that the attempt has ended. */
bool connector_warn(struct connector *connector, const char *id, const char *text,
                    const char *remedy);
/* Handles a driver's line and returns true if it is a warning. */
bool warnings_take_line(struct connector *connector, const char *line, size_t len);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* The connectors of this process, as the rest of meshnode sees them. Any thread may call these
 * functions at any time. Outside 'meshnode run' there are no connectors. */
#ifndef MESHNODE_CONNECT_SERVICE_H
#define MESHNODE_CONNECT_SERVICE_H

#include "connect/connector.h"

enum { CONNECTOR_ERROR_BYTES = 1024, CONNECTOR_LABEL_BYTES = MESHSYNC_NAME_BYTES_MAX + 8 };

enum connector_state {
    CONNECTOR_STOPPED,
    CONNECTOR_WAITING,
    CONNECTOR_STANDBY,
    CONNECTOR_STARTING,
    CONNECTOR_RUNNING,
    CONNECTOR_REJECTING,
    CONNECTOR_RETRYING,
    CONNECTOR_FAILED
};

struct connector_status {
    char label[CONNECTOR_LABEL_BYTES];
    char space[MESHSYNC_NAME_BYTES_MAX + 1];
    char driver[256];
    char owner[2 * MESHSYNC_NODE_ID_BYTES + 1];
    char error[CONNECTOR_ERROR_BYTES];
    bool many_spaces; /* `space` is a pattern. */
    enum connector_state state;
    pid_t pid;
    uint64_t restarts, processed, lag_ms, dead_letters;
};

enum connector_action {
    CONNECTOR_DO_RESTART,
    CONNECTOR_DO_RESYNC,
    CONNECTOR_DO_RETRY,
    CONNECTOR_DO_SKIP,
    CONNECTOR_DO_RECOUNT,
    CONNECTOR_DO_DISCARD /* Recounts the letters, and ends the run of rejections. */
};

extern const struct daemon_service connectors_service;

/* Has the drivers validate the sections that `now`, which may be NULL, does not have. */
void connectors_check(struct settings *settings, const struct settings *now);
/* Called before the node goes online. */
void connectors_prepare(meshsync_node *node, const struct settings *settings);
/* Whether a report on `space` includes the connector. The state of a sink with a pattern tells of
 * other spaces, so it is only for a reader who `sees_all` of them. */
bool connector_belongs_to(const struct connector_status *status, const char *space, bool sees_all);
/* True if the node has a space whose name matches. */
bool connector_pattern_matches(meshsync_node *node, const char *pattern);
/* Advances *status, which starts as zeros, to the next connector in the order of the labels.
 * Returns false after the last. */
bool connectors_next(struct connector_status *status);
meshsync_status connectors_act(const char *label, enum connector_action action,
                               meshsync_error *error);
/* Returns an array of the reasons why a healthy sink may send nothing, or NULL if out of memory. */
json_t *connectors_notes(const char *label);
/* Makes the connectors notice that a space was left. */
void connectors_check_spaces(void);

/* Lists the connectors of the node's last run, as an array of [label, driver, space]. */
meshsync_status connectors_remembered(meshsync_node *node, json_t **list, meshsync_error *error);

const char *connector_state_name(enum connector_state state);
/* For 'status': adds "connectors" to `line` if there are any, or prints them if it is NULL. Returns
 * false if out of memory. */
bool connectors_report(struct cli_context *ctx, json_t *line);

#endif

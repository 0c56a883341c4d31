/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the device's name where it differs: at the start, and when a space syncs with a peer. */
#include "daemon/device_name.h"

#include <string.h>

/* A failure is only logged, because a node with a full disk must still start. */
static void device_name_give(struct daemon *daemon, meshsync_space *space)
{
    const char *name = cli_text(&daemon->settings->args, CLI_OPT_NAME);
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    const meshsync_access_question question = {
        .size = sizeof question, .device = id, .action = MESHSYNC_ACTION_READ};
    meshsync_access access = {.size = sizeof access};
    meshsync_space_info info = {.size = sizeof info};
    meshsync_error error = {.status = MESHSYNC_OK};
    if (name == NULL || meshsync_node_id(daemon->node, id) != MESHSYNC_OK) {
        return;
    }
    meshsync_status status = meshsync_space_get_info(space, &info, &error);
    status =
        status == MESHSYNC_OK ? meshsync_access_explain(space, &question, &access, &error) : status;
    if (status == MESHSYNC_OK && info.left == 0 && access.allowed &&
        strcmp(access.name, name) != 0) {
        status = meshsync_access_set_name(space, name, &error);
    }
    if (status != MESHSYNC_OK) {
        daemon_log(MESHSYNC_LOG_WARN, "config", "cannot name this device in the space '%s': %s",
                   meshsync_space_name(space), error.message);
    }
}

static meshsync_status device_name_start(struct daemon *daemon, const struct settings *settings,
                                         meshsync_error *error)
{
    (void)settings;
    (void)error;
    meshsync_space *space = NULL;
    for (uint32_t i = 0; meshsync_space_at(daemon->node, i, &space) == MESHSYNC_OK; i++) {
        device_name_give(daemon, space);
    }
    return MESHSYNC_OK;
}

static void device_name_event(struct daemon *daemon, const meshsync_event *event)
{
    if (event->type == MESHSYNC_EVENT_SYNCED && event->space != NULL) {
        device_name_give(daemon, event->space);
    }
}

const struct daemon_service device_name_service = {.start = device_name_start,
                                                   .event = device_name_event};

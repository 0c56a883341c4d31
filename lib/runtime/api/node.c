/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions that open, start and close a node, and that run it on the application's event
 * loop. */
#include <meshsync/loop.h>

#include <string.h>

#include "api/check_arguments.h"
#include "api/options.h"
#include "base/close_on_fork.h"
#include "system/thread.h"

static void node_warn_of_options(meshsync_node *node)
{
    const meshsync_options *given = &node->options;
    meshsync_options defaults;
    meshsync_options_init(&defaults, sizeof defaults);
    const uint64_t rates = given->send_bytes_per_s | given->send_peer_bytes_per_s;
    /* These options all default to 0, so any nonzero value was set by the caller. */
    const uint64_t settings = rates | given->send_burst_bytes | given->send_day_bytes |
                              given->send_hours | given->compression | given->metered |
                              given->exchange | given->history_ms | given->syncs_per_day;
    if (node->read_only &&
        (settings != 0 || given->create == 2 || given->remember != defaults.remember ||
         given->keepalive_ms != defaults.keepalive_ms ||
         given->retry_ms_max != defaults.retry_ms_max ||
         given->clock_ahead_ms_max != defaults.clock_ahead_ms_max ||
         given->store_bytes_max != given->store_map_bytes)) {
        msy_check_warn(node, MSY_WARN_READ_ONLY);
    } else if (given->send_burst_bytes != 0 && rates == 0) {
        msy_check_warn(node, MSY_WARN_BURST);
    }
}

meshsync_status meshsync_node_open(const meshsync_options *options, meshsync_node **node,
                                   meshsync_error *error)
{
    meshsync_options full;
    meshsync_error inner;
    meshsync_status status = msy_check_given(node, "node", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *node = NULL;
    status = msy_options_complete(options, &full, error);
    if (status == MESHSYNC_OK) {
        meshsync_node *made = NULL;
        struct msy_thread_guard guard;
        msy_thread_guard_files(&guard);
        status = msy_node_open(&full, &made, msy_check_inner(&inner));
        msy_thread_unguard(&guard);
        status = msy_check_forward(status, &inner, "opening the node", error);
        if (made != NULL) {
            node_warn_of_options(made);
            *node = (meshsync_node *)made->handle;
        }
    }
    return status;
}

static meshsync_status node_start(meshsync_node *node, enum msy_net_mode mode,
                                  struct uv_loop_s *loop, meshsync_error *error)
{
    meshsync_error inner;
    meshsync_status status = msy_check_node(node, &node, error);
    if (status == MESHSYNC_OK) {
        status = msy_node_start(node, mode, loop, msy_check_inner(&inner));
        status = msy_check_forward(status, &inner, "starting the node", error);
    }
    return status;
}

meshsync_status meshsync_node_start(meshsync_node *node, meshsync_error *error)
{
    return node_start(node, MSY_NET_THREAD, NULL, error);
}

meshsync_status meshsync_node_start_on_loop(meshsync_node *node, struct uv_loop_s *loop,
                                            meshsync_error *error)
{
    meshsync_status status = msy_check_given(loop, "loop", error);
    return status == MESHSYNC_OK ? node_start(node, MSY_NET_LOOP, loop, error) : status;
}

meshsync_status meshsync_node_start_external(meshsync_node *node, meshsync_error *error)
{
    return node_start(node, MSY_NET_EXTERNAL, NULL, error);
}

int meshsync_node_fd(const meshsync_node *node)
{
    meshsync_node *own = NULL;
    return msy_check_node(node, &own, NULL) == MESHSYNC_OK ? msy_network_fd(own->network) : -1;
}

int meshsync_node_timeout_ms(const meshsync_node *node)
{
    meshsync_node *own = NULL;
    return msy_check_node(node, &own, NULL) == MESHSYNC_OK ? msy_network_timeout_ms(own->network)
                                                           : -1;
}

meshsync_status meshsync_node_process(meshsync_node *node)
{
    meshsync_status status = msy_check_node(node, &node, NULL);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (msy_network_mode(node->network) != MSY_NET_EXTERNAL) {
        return MESHSYNC_E_STATE;
    }
    if (!msy_network_on_loop_thread(node->network)) {
        return MESHSYNC_E_STATE; /* Only one thread may run the loop. */
    }
    if (node->in_callback) {
        return MESHSYNC_E_IN_CALLBACK;
    }
    msy_network_process(node->network); /* This may free the node. */
    return MESHSYNC_OK;
}

meshsync_status meshsync_node_close(meshsync_node *node)
{
    if (node == NULL) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_check_node(node, &node, NULL);
    if (status == MESHSYNC_OK) {
        struct msy_thread_guard guard;
        msy_thread_guard_files(&guard);
        status = msy_node_close(node);
        msy_thread_unguard(&guard);
    }
    return status;
}

meshsync_status meshsync_node_close_async(meshsync_node *node, meshsync_close_fn callback,
                                          void *user)
{
    meshsync_status status = msy_check_node(node, &node, NULL);
    return status == MESHSYNC_OK ? msy_node_close_async(node, callback, user) : status;
}

void meshsync_process_forked(void)
{
    msy_inherit_drop_all();
}

meshsync_status meshsync_node_id(const meshsync_node *node, uint8_t id[MESHSYNC_NODE_ID_BYTES])
{
    meshsync_node *own = NULL;
    meshsync_status status = msy_check_node(node, &own, NULL);
    if (status == MESHSYNC_OK) {
        status = msy_check_given(id, "id", NULL);
    }
    if (status == MESHSYNC_OK) {
        memcpy(id, own->id, sizeof own->id);
    }
    return status;
}

meshsync_status meshsync_node_set_log_level(meshsync_node *node, int32_t level,
                                            meshsync_error *error)
{
    meshsync_status status = msy_check_node(node, &node, error);
    if (status == MESHSYNC_OK && (level < MESHSYNC_LOG_ERROR || level > MESHSYNC_LOG_DEBUG)) {
        status = msy_fail(error, MESHSYNC_E_INVALID, "the log level must be 1 to 4");
    }
    if (status == MESHSYNC_OK) {
        node->log.level_max = level;
    }
    return status;
}

meshsync_status meshsync_node_share(meshsync_node *node, int32_t containers, meshsync_error *error)
{
    meshsync_status status = msy_check_node(node, &node, error);
    if (status == MESHSYNC_OK) {
        status = msy_node_not_simulated(node, "meshsync_sim_dial()", error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_node_not_client(node, "share the folder", error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_node_may_write(node, error);
    }
    if (status == MESHSYNC_OK && msy_progress_closing(&node->progress)) {
        status = msy_fail(error, MESHSYNC_E_CANCELLED, "the node is closing");
    }
    return status == MESHSYNC_OK ? msy_share_start(node, containers != 0, error) : status;
}

meshsync_status meshsync_node_check(meshsync_node *node, meshsync_error *error)
{
    const meshsync_status status = msy_check_node(node, &node, error);
    return status == MESHSYNC_OK ? msy_node_check_health(node, error) : status;
}

meshsync_status meshsync_node_owner(meshsync_node *node, meshsync_owner_info *info,
                                    meshsync_error *error)
{
    meshsync_owner_info full = {.size = sizeof full};
    meshsync_status status = msy_check_node(node, &node, error);
    if (status == MESHSYNC_OK) {
        status = msy_check_given(info, "info", error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_node_owner(node, &full, error);
    }
    return status == MESHSYNC_OK ? msy_check_write_sized(info, &full, sizeof full, "info", error)
                                 : status;
}

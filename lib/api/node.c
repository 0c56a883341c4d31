/* SPDX-License-Identifier: Apache-2.0 */
/* Nodes: open, start, close, and run on the caller's loop. */
#include <meshsync/loop.h>

#include <string.h>

#include "api/check.h"
#include "api/options.h"
#include "base/inherit.h"
#include "system/thread.h"

meshsync_status meshsync_node_open(const meshsync_options *options, meshsync_node **node,
                                   meshsync_error *error)
{
    meshsync_options full;
    meshsync_error words;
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
        status = msy_node_open(&full, &made, msy_check_words(&words));
        msy_thread_unguard(&guard);
        status = msy_check_said(status, &words, "opening the node", error);
        *node = made == NULL ? NULL : (meshsync_node *)made->handle;
    }
    return status;
}

static meshsync_status node_start(meshsync_node *node, enum msy_net_mode mode,
                                  struct uv_loop_s *loop, meshsync_error *error)
{
    meshsync_error words;
    meshsync_status status = msy_check_node(node, &node, error);
    if (status == MESHSYNC_OK) {
        status = msy_node_start(node, mode, loop, msy_check_words(&words));
        status = msy_check_said(status, &words, "starting the node", error);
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
    if (!msy_network_here(node->network)) {
        return MESHSYNC_E_STATE; /* Two threads that run one loop would break it. */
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

/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the callbacks through which the network layer reaches the node's writer, waits and
 * watches. */
#include "node/net_callbacks.h"

#include "couple/couple.h"
#include "node/common.h"
#include "node/files_hooks.h"
#include "node/relay_hooks.h"
#include "node/sharer_hooks.h"

static void port_notice(void *node, meshsync_event_type type, uint32_t space, const uint8_t *device,
                        const char *message)
{
    msy_node_notice((meshsync_node *)node, type, space, device, message);
    if (type == MESHSYNC_EVENT_PEER_UP) {
        msy_sharer_hooks.connected(node);
    }
    if (type == MESHSYNC_EVENT_SYNCED) {
        msy_spaces_synced((meshsync_node *)node, space);
    }
}

static meshsync_status port_submit(void *user, const struct msy_mesh_effect *effect)
{
    meshsync_node *node = (meshsync_node *)user;
    struct msy_work *work = msy_work_new(node);
    if (work == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    (void)msy_couple_to_replica(effect, &work->event);
    work->submit_id = effect->id;
    meshsync_status status = msy_buf_append(&work->bytes, effect->bytes.data, effect->bytes.len);
    work->event.bytes = msy_buf_bytes(&work->bytes);
    if (status == MESHSYNC_OK) {
        /* Changes received from peers are queued even if the writer's inbox is full. The inbox
         * still stays bounded, because backpressure stops the network from reading more. */
        const bool needed = effect->type == MSY_MESH_SUBMIT ||
                            effect->load == MSY_MESH_LOAD_CAUGHT_UP ||
                            effect->load == MSY_MESH_LOAD_PARTIAL;
        status = msy_writer_put(&node->writer, work, needed ? MSY_WRITER_FORCE : MSY_WRITER_TRY);
    }
    if (status != MESHSYNC_OK) {
        work->release(work);
    }
    return status;
}

static bool port_busy(void *node)
{
    return msy_writer_busy(&((meshsync_node *)node)->writer);
}

static meshsync_status port_content(void *node, const struct msy_content_link *content)
{
    return msy_files_hooks.link((meshsync_node *)node, content);
}

static void port_held(void *user)
{
    meshsync_node *node = (meshsync_node *)user;
    atomic_store(&node->waits.due, true);
    msy_progress_signal(&node->progress, MSY_PROGRESS_PEERS);
}

static uint64_t port_turn(void *user, bool committed)
{
    meshsync_node *node = (meshsync_node *)user;
    uint64_t waits_at_ms = msy_waits_run(node, committed);
    return msy_watches_run(node, committed) ? 0 : waits_at_ms;
}

static void port_stop(void *user)
{
    meshsync_node *node = (meshsync_node *)user;
    msy_writer_stop(&node->writer);
    msy_watches_end(node);
}

static bool port_stopped(void *node)
{
    return msy_writer_ended(&((meshsync_node *)node)->writer);
}

static void port_end(void *user)
{
    meshsync_node *node = (meshsync_node *)user;
    msy_waits_end(node);
    msy_watches_end(node);
}

struct msy_net_port msy_node_net_port(meshsync_node *node)
{
    return (struct msy_net_port){
        .alloc = &node->alloc,
        .log = &node->log,
        .options = &node->options,
        .entropy = node->entropy,
        .store = node->store,
        .identity = node->identity,
        .addrfile = node->remember,
        .is_read_key = node->is_read_key,
        .has_links = msy_files_hooks.has_links(),
        .node = node,
        .notice = port_notice,
        .submit = port_submit,
        .busy = port_busy,
        .content = port_content,
        .mailbox = msy_relay_hooks.adopt,
        .held = port_held,
        .turn = port_turn,
        .stop = port_stop,
        .stopped = port_stopped,
        .end = port_end,
    };
}

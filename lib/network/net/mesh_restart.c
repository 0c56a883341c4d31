/* SPDX-License-Identifier: Apache-2.0 */
/* Restarts the mesh state machine, with backoff, after it has failed or the store has become
 * full. */
#include "net/link_socket.h"
#include "net/network.h"
#include "net/port_mapping.h"
#include "system/clock.h"

/*
 * Initial backoff delay for restarts of the mesh state machine, in ms. Restarts are expensive,
 * because the node redials all peers and the peers resend their data. If the state machine fails
 * repeatedly, the restart itself is delayed. If the store is full, the restart is immediate, and
 * only the receiving of changes is delayed.
 */
#define MSY_RESTART_MS_MIN 200u
/* Maximum backoff delay, in ms. The delay doubles whenever a failure or a full store recurs within
 * this time. */
#define MSY_RESTART_MS_MAX 30000u

/* Destroys all links and closes the mesh state machine. Resets the backoff if the state machine
 * sent or stored any changes. */
static void restart_end(struct msy_network *net)
{
    msy_link_destroy_all(net);
    if (msy_network_close_mesh(net)) {
        net->restart_wait_ms = 0;
    }
}

/* Returns the next delay of an exponential backoff, capped at ms_max. */
static uint64_t restart_backoff(uint64_t last_ms, uint64_t ms_max)
{
    return msy_min_u64(last_ms == 0 ? MSY_RESTART_MS_MIN : last_ms * 2, ms_max);
}

/* Delays the restart of the mesh state machine if its previous failure was recent. An immediate
 * restart would dial all peers and probably fail again. */
static void restart_pause(struct msy_network *net)
{
    const uint64_t now_ms = msy_clock_mono_ms();
    const bool soon = net->failed_at_ms != 0 && now_ms - net->failed_at_ms < MSY_RESTART_MS_MAX;
    /* Limit the delay to retry_ms_max, because the node dials no peers during the delay. The node
     * is not notified when the cause of the failure, such as a lack of memory, goes away. */
    const uint64_t ms_max = msy_min_u64(net->port.options->retry_ms_max, MSY_RESTART_MS_MAX);
    net->failed_at_ms = now_ms;
    net->restart_wait_ms = soon ? restart_backoff(net->restart_wait_ms, ms_max) : 0;
    if (soon) {
        net->restart_at_ms = now_ms + net->restart_wait_ms;
        msy_log_write(net->port.log, MSY_LOG_WARN, "network",
                      "failed again; reconnecting in %llu ms",
                      (unsigned long long)net->restart_wait_ms);
    }
}

/* Handles a full store: after the restart, the mesh state machine refuses incoming changes for a
 * while. Sending continues, because compaction can free space only after peers have this node's
 * changes. */
static void restart_full(struct msy_network *net)
{
    const uint64_t now_ms = msy_clock_mono_ms();
    if (now_ms < net->full_until_ms) {
        return; /* Receiving is already paused. The store was filled by changes that arrived before
                   the pause. */
    }
    const bool soon = now_ms - net->full_until_ms < MSY_RESTART_MS_MAX;
    net->full_wait_ms = restart_backoff(soon ? net->full_wait_ms : 0, MSY_RESTART_MS_MAX);
    net->full_until_ms = now_ms + net->full_wait_ms;
    msy_log_write(net->port.log, MSY_LOG_WARN, "network",
                  "the store is full; receiving changes again in %llu ms",
                  (unsigned long long)net->full_wait_ms);
}

void msy_network_feed(struct msy_network *net)
{
    char text[MESHSYNC_ADDRESS_BYTES_MAX];
    const struct msy_content_link reset = {.type = MSY_CONTENT_RESET};
    if (net->port.content != NULL && net->port.content(net->port.node, &reset) != MESHSYNC_OK) {
        msy_network_restart(net);
    }
    for (uint32_t i = 0;
         net->listeners != NULL && msy_addrfile_listen_at(net->port.addrfile, i, text); i++) {
        struct msy_mesh_event event = {.type = MSY_MESH_LISTENING, .text = text};
        msy_network_step(net, &event);
    }
    for (uint32_t i = 0; msy_port_mapper_at(msy_network_ports(net), i, text); i++) {
        struct msy_mesh_event event = {.type = MSY_MESH_OUTSIDE, .text = text};
        msy_network_step(net, &event);
    }
    for (uint32_t i = MSY_PUBLIC_ADDRESSES_MAX; i > 0; i--) { /* Each one goes to the front. */
        struct msy_mesh_event event = {.type = MSY_MESH_OUTSIDE, .text = text};
        if (msy_addrfile_public_at(net->port.addrfile, i - 1, text)) {
            msy_network_step(net, &event);
        }
    }
    for (uint32_t i = 0; msy_network_dial_at(net, i, text); i++) {
        struct msy_mesh_event event = {.type = MSY_MESH_PEER_ADD, .text = text};
        msy_network_step(net, &event);
    }
    struct msy_advertised_address told;
    for (uint32_t i = 0; msy_addrfile_advertised_at(net->port.addrfile, i, &told); i++) {
        struct msy_mesh_event event = {.type = MSY_MESH_KNOWN,
                                       .text = told.text,
                                       .bytes = msy_bytes(told.device, sizeof told.device)};
        msy_network_step(net, &event);
    }
    if (net->lan != NULL) {
        struct msy_mesh_event event = {.type = MSY_MESH_LAN};
        msy_network_step(net, &event);
    }
    net->dns_at_ms = 0;
}

void msy_network_replace_mesh(struct msy_network *net, bool full)
{
    meshsync_error error;
    bool failed = net->mesh != NULL;
    restart_end(net); /* This also drops any links that were accepted while no state machine was
                         running. */
    if (full) {
        restart_full(net);
    } else if (failed) {
        restart_pause(net);
    }
    if (msy_clock_mono_ms() < net->restart_at_ms) {
        /* The event loop calls this function again at restart_at_ms. */
        net->mesh_timer_ms = net->restart_at_ms;
        return;
    }
    meshsync_status status = msy_network_open_mesh(net, &error);
    if (status != MESHSYNC_OK) {
        msy_log_write(net->port.log, MSY_LOG_ERROR, "network", "cannot restart: %s", error.message);
        net->mesh_timer_ms = msy_clock_mono_ms() + MSY_DIAL_BACKOFF_MS_MIN; /* Try again. */
        return;
    }
    msy_network_feed(net);
}

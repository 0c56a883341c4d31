/* SPDX-License-Identifier: Apache-2.0 */
/* A new mesh machine in place of one that failed, or that the store had no room for. */
#include "net/link.h"
#include "net/ports.h"
#include "system/clock.h"

/* Ends the mesh machine, after its links. After progress the next wait is the shortest again. */
static void restart_end(struct msy_network *net)
{
    msy_link_destroy_all(net);
    if (msy_network_close_mesh(net) && !net->anew_full) {
        net->anew_wait_ms = 0;
    }
}

/* Waits before the next machine starts; each wait is longer than the last, up to a limit. */
static void restart_wait(struct msy_network *net, uint64_t wait_ms_max, const char *why)
{
    uint64_t wait_ms = net->anew_wait_ms == 0 ? MSY_ANEW_MS_MIN : net->anew_wait_ms * 2;
    net->anew_wait_ms = wait_ms < wait_ms_max ? wait_ms : wait_ms_max;
    net->anew_until_ms = msy_clock_mono_ms() + net->anew_wait_ms;
    msy_log_write(net->port.log, MSY_LOG_WARN, "network", "%s: peers again in %llu ms", why,
                  (unsigned long long)net->anew_wait_ms);
}

/* Waits if the last failure was recent. A new machine would dial all peers and probably fail
 * again. */
static void restart_pause(struct msy_network *net, bool full)
{
    uint64_t now_ms = msy_clock_mono_ms();
    bool soon = net->anew_at_ms != 0 && now_ms - net->anew_at_ms < MSY_ANEW_MS_MAX;
    if (full) {
        restart_wait(net, MSY_ANEW_MS_MAX, "the store takes no more");
    } else if (soon) {
        /* Nothing tells when memory is back, and meanwhile the node dials nobody. */
        uint64_t retry_ms = net->port.options->retry_ms_max;
        restart_wait(net, retry_ms < MSY_ANEW_MS_MAX ? retry_ms : MSY_ANEW_MS_MAX, "failed again");
    } else {
        net->anew_wait_ms = 0;
    }
    net->anew_full = full;
    net->anew_at_ms = now_ms;
}

void msy_network_feed(struct msy_network *net)
{
    char text[MESHSYNC_ADDRESS_BYTES_MAX];
    for (uint32_t i = 0;
         net->listeners != NULL && msy_remember_listen_at(net->port.remember, i, text); i++) {
        struct msy_mesh_event event = {.type = MSY_MESH_LISTENING, .text = text};
        msy_network_step(net, &event);
    }
    for (uint32_t i = 0; msy_ports_at(msy_network_ports(net), i, text); i++) {
        struct msy_mesh_event event = {.type = MSY_MESH_OUTSIDE, .text = text};
        msy_network_step(net, &event);
    }
    for (uint32_t i = 0; msy_network_dial_at(net, i, text); i++) {
        struct msy_mesh_event event = {.type = MSY_MESH_PEER_ADD, .text = text};
        msy_network_step(net, &event);
    }
    struct msy_told told;
    for (uint32_t i = 0; msy_remember_told_at(net->port.remember, i, &told); i++) {
        struct msy_mesh_event event = {.type = MSY_MESH_KNOWN,
                                       .text = told.text,
                                       .bytes = msy_bytes(told.device, sizeof told.device)};
        msy_network_step(net, &event);
    }
    if (net->lan != NULL) {
        struct msy_mesh_event event = {.type = MSY_MESH_LAN};
        msy_network_step(net, &event);
    }
    net->names_at_ms = 0;
}

void msy_network_renew(struct msy_network *net, bool full)
{
    meshsync_error error;
    bool waiting = net->mesh == NULL && msy_clock_mono_ms() < net->anew_until_ms;
    bool failed = net->mesh != NULL;
    restart_end(net); /* This also drops links that came while there was no machine. */
    if (failed || (full && !waiting)) {
        restart_pause(net, full);
    }
    if (msy_clock_mono_ms() < net->anew_until_ms) {
        /* The loop calls this function again at that time. */
        net->mesh_timer_ms = net->anew_until_ms;
        return;
    }
    meshsync_status status = msy_network_open_mesh(net, &error);
    if (status != MESHSYNC_OK) {
        msy_log_write(net->port.log, MSY_LOG_ERROR, "network", "no machine: %s", error.message);
        net->mesh_timer_ms = msy_clock_mono_ms() + MSY_DIAL_BACKOFF_MS_MIN; /* Try again. */
        return;
    }
    msy_network_feed(net);
}

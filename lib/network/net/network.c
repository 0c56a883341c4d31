/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One iteration of the event loop: collects input from other threads and from sockets, and performs
 * the effects of the mesh state machine. Other files pass events to msy_network_step(), and the
 * resulting effects are queued until this file performs them. This file also drives shutdown:
 *
 *    OPEN    --> CLOSING   a close is requested
 *    CLOSING --> ENDING    the replica has stopped, and links and port mappings are
 *                          closed or have timed out
 *    ENDING  --> ENDED     the last libuv handle is closed
 *
 * In CLOSING the mesh state machine sends BYE to its peers and the replica state machine finishes.
 * In ENDING the mesh state machine and the libuv handles are closed. In ENDED the node may free the
 * network.
 */
#include "net/network.h"

#include "couple/couple.h"
#include "net/dns.h"
#include "net/lan_multicast.h"
#include "net/link_socket.h"
#include "net/listener.h"
#include "net/local_addresses.h"
#include "net/port_mapping.h"
#include "system/clock.h"
#include "system/pulse.h"

/* Maximum time that a closing node spends on shutting down its sessions, in ms. */
#define MSY_CLOSE_MS_MAX 2000

/* ---- Effects ---- */

static void net_submit(struct msy_network *net, const struct msy_mesh_effect *effect)
{
    if (net->port.submit(net->port.node, effect) != MESHSYNC_OK) {
        msy_network_restart(net); /* After the restart, the peer opens a new session and sends the
                                     data again. */
    } else if (!net->paused && net->port.busy(net->port.node)) {
        msy_link_pause(net, true);
    }
}

static void net_peer(struct msy_network *net, const struct msy_mesh_effect *effect)
{
    const struct msy_link *link = msy_link_find(net, effect->link);
    if (effect->status == MESHSYNC_OK && link != NULL && !link->accepted &&
        (msy_network_is_seed(net, link->text) ||
         !msy_addrfile_is_learned(net->port.addrfile, link->text))) {
        msy_addrfile_add_peer(net->port.addrfile, link->text);
    }
    if (effect->status != MESHSYNC_OK) {
        msy_dns_soon(net);
        msy_local_addresses_soon(net); /* A lost peer may mean that this machine has a new
                                          address. */
    }
}

static void net_save_address(struct msy_network *net, const struct msy_mesh_effect *effect)
{
    if (effect->status != MESHSYNC_OK) {
        msy_addrfile_remove_advertised(net->port.addrfile, effect->text);
        return;
    }
    msy_addrfile_add_advertised(net->port.addrfile, effect->device, effect->text);
    if (!msy_network_is_seed(net, effect->text)) { /* A saved peer is a seed after a restart. */
        msy_addrfile_remove_peer(net->port.addrfile, effect->text);
    }
}

static void net_content(struct msy_network *net, struct msy_link *link,
                        struct msy_mesh_effect *effect)
{
    const struct msy_content_link *content = &effect->content;
    if (link != NULL && content->type == MSY_CONTENT_PEER_UP) {
        msy_link_limit_unsent(link);
    } else if (link != NULL && content->has_writes) {
        msy_link_pace(link);
    }
    struct msy_content_link event = *content;
    struct msy_tcp_info info;
    event.buffer = effect->buffer.data != NULL ? &effect->buffer : NULL;
    if (link != NULL && content->type == MSY_CONTENT_SENT && !content->is_limited &&
        !link->is_tunnelled && msy_tcp_info_get(link->fd, &info)) {
        event.link_bytes_per_s = info.delivered_bytes_per_s;
    }
    const meshsync_status status =
        net->port.content != NULL ? net->port.content(net->port.node, &event) : MESHSYNC_OK;
    if (status == MESHSYNC_OK) {
        return;
    }
    if (link == NULL || content->type == MSY_CONTENT_PEER_DOWN) {
        msy_network_restart(net); /* Closing a session would not make up for this event. */
        return;
    }
    const struct msy_mesh_event close = {.type = MSY_MESH_TRANSFER,
                                         .content = MSY_CONTENT_CLOSE,
                                         .link = content->link,
                                         .status = status};
    msy_network_post(net, &close);
}

static void net_mailbox(struct msy_network *net, struct msy_link *link,
                        const struct msy_mesh_effect *effect)
{
    if (link != NULL) {
        net->port.mailbox(net->port.node, msy_link_take_socket(link), effect);
    }
    msy_wipe((void *)(uintptr_t)effect->bytes.data, effect->bytes.len);
}

static void net_perform_one(struct msy_network *net, struct msy_mesh_effect *effect)
{
    const struct msy_net_port *port = &net->port;
    struct msy_link *link = msy_link_find(net, effect->link);
    struct msy_couple_notice notice;
    if (msy_couple_notice(effect, &notice)) {
        port->notice(port->node, notice.type, notice.space, notice.device, notice.message);
    }
    switch (effect->type) {
    case MSY_MESH_DIAL:
        if (!msy_link_dial(net, effect->link, effect->text, effect->id)) {
            msy_network_restart(net);
        }
        return;
    case MSY_MESH_SEND:
        if (link != NULL) {
            msy_link_send(link, effect->bytes);
        }
        return;
    case MSY_MESH_CLOSE:
        if (link != NULL) {
            msy_link_close(link);
        }
        return;
    case MSY_MESH_SUBMIT: net_submit(net, effect); return;
    case MSY_MESH_REMEMBER:
        /* Failing to save the peer's state is harmless. The next session merely exchanges a little
         * more data. */
        (void)port->submit(port->node, effect);
        return;
    case MSY_MESH_CONTENT: net_content(net, link, effect); return;
    case MSY_MESH_PEER: net_peer(net, effect); return;
    case MSY_MESH_MAILBOX: net_mailbox(net, link, effect); return;
    case MSY_MESH_SYNCED:
    case MSY_MESH_ALARM:
    case MSY_MESH_MEMBER:
        return; /* These effects are only notifications, which were delivered above. */
    case MSY_MESH_SAVE_ADDRESS: net_save_address(net, effect); return;
    case MSY_MESH_ACKED: port->held(port->node); return;
    case MSY_MESH_BEACON_DUE:
        if (net->lan != NULL) {
            net->lan->due = true; /* Send beacons after this step. */
        }
        return;
    case MSY_MESH_BEACON:
        if (net->lan != NULL) {
            msy_lan_send(net->lan, effect->bytes);
        }
        return;
    }
}

static void net_perform(struct msy_network *net)
{
    for (uint32_t i = 0; i < net->effects.count; i++) {
        net_perform_one(net, &net->effects.items[i]);
    }
    msy_mesh_effects_reset(&net->effects);
}

/* ---- Events ---- */

/* Processes the inbox entries that other threads have queued. */
static void net_take_posts(struct msy_network *net)
{
    struct msy_post *post = msy_posts_take(net);
    while (post != NULL) {
        struct msy_post *next = post->next;
        bool good = post->listen_fd < 0 || msy_listener_open(net, post->listen_fd);
        if (!good) {
            net->port.notice(net->port.node, MESHSYNC_EVENT_ALARM, 0, NULL,
                             "listening socket closed: out of memory");
        }
        if (post->lan != NULL && !msy_lan_open(net, post->lan)) {
            msy_lan_drop(net->port.alloc, post->lan);
            net->port.notice(net->port.node, MESHSYNC_EVENT_ALARM, 0, NULL,
                             "LAN discovery failed: out of memory");
        }
        if (good && post->event.type != 0) {
            msy_network_step(net, &post->event);
        }
        net_perform(net);
        if (post->event.type == MSY_MESH_PEER_ADD) {
            net->dns_at_ms = 0; /* The address may have a host name to look up. */
        }
        msy_post_free(net, post);
        post = next;
    }
}

/* Passes the results of finished DNS lookups to the links that are waiting for them. */
static void net_take_lookups(struct msy_network *net)
{
    struct msy_dns_result answer;
    while (msy_dns_take(net, &answer)) {
        msy_link_resolved(net, answer.text, answer.result, answer.found);
        if (answer.found != NULL) {
            freeaddrinfo(answer.found);
        }
        net_perform(net);
    }
}

static void net_timers(struct msy_network *net)
{
    uint64_t now_ms = msy_clock_mono_ms();
    if (net->monitor_at_ms <= now_ms) {
        msy_link_check_health(net, now_ms);
        net_perform(net);
    }
    if (net->mesh_timer_ms <= now_ms) {
        struct msy_mesh_event event = {.type = MSY_MESH_TICK};
        if (net->mesh == NULL) {
            msy_network_restart(net);
            net->mesh_timer_ms = UINT64_MAX;
        } else {
            msy_network_step(net, &event);
            net_perform(net);
        }
    }
    if (net->dns_at_ms <= now_ms && net->phase == MSY_NET_OPEN) {
        msy_dns_due(net);
    }
    if (net->local_at_ms <= now_ms && net->phase == MSY_NET_OPEN) {
        msy_local_addresses_check(net);
        net_perform(net);
    }
    if (net->lan != NULL && net->lan->due) {
        msy_lan_refresh(net->lan);
        for (uint32_t i = 0; msy_lan_ask(net, i); i++) {
            net_perform(net); /* Sends the beacon. */
        }
    }
}

static void net_on_timer(uv_timer_t *timer)
{
    msy_network_settle((struct msy_network *)timer->data);
}

/* Sets the loop's timer to the earliest deadline. libuv's cached time may be slightly stale, so the
 * timer can fire early. In that case nothing is due and the timer is set again. */
static void net_arm_timer(struct msy_network *net)
{
    uint64_t now_ms = msy_clock_mono_ms();
    uint64_t next_ms = net->mesh_timer_ms;
    uint64_t links_ms = msy_link_deadlines(net, now_ms);
    uint64_t listeners_ms = msy_listener_deadlines(net, now_ms);
    next_ms = links_ms < next_ms ? links_ms : next_ms;
    next_ms = listeners_ms < next_ms ? listeners_ms : next_ms;
    next_ms = net->monitor_at_ms < next_ms ? net->monitor_at_ms : next_ms;
    next_ms = net->turn_at_ms < next_ms ? net->turn_at_ms : next_ms;
    if (net->phase == MSY_NET_OPEN && net->dns_at_ms < next_ms) {
        next_ms = net->dns_at_ms;
    }
    if (net->phase == MSY_NET_OPEN && net->local_at_ms < next_ms) {
        next_ms = net->local_at_ms;
    }
    if (net->phase == MSY_NET_CLOSING && net->close_at_ms < next_ms) {
        next_ms = net->close_at_ms;
    }
    if (net->dirty != NULL) {
        next_ms = now_ms; /* A link's deadline has just passed, so run again at once. */
    }
    if (msy_pulse_is_observed()) { /* libuv does not tell when it waits, so the loop must turn. */
        enum { PULSE_MS = 2000 };
        msy_pulse("network");
        next_ms = now_ms + PULSE_MS < next_ms ? now_ms + PULSE_MS : next_ms;
    }
    if (next_ms == UINT64_MAX) {
        (void)uv_timer_stop(&net->timer);
        return;
    }
    (void)uv_timer_start(&net->timer, net_on_timer, next_ms > now_ms ? next_ms - now_ms : 1, 0);
}

static void net_settle_links(struct msy_network *net)
{
    struct msy_link *link = net->dirty;
    net->dirty = NULL;
    while (link != NULL) {
        struct msy_link *next = link->dirty_next;
        while (msy_link_read(link)) {
            net_perform(net);
        }
        msy_link_settle(link);
        net_perform(net);
        link = next;
    }
}

/* Makes one pass over all pending work. Returns true if more work is left. */
static bool net_round(struct msy_network *net)
{
    (void)pthread_mutex_lock(&net->lock);
    bool restart = net->restart;
    bool full = net->full;
    bool committed = net->committed;
    net->restart = false;
    net->full = false;
    net->committed = false;
    (void)pthread_mutex_unlock(&net->lock);
    if (!net->fed) {
        net->fed = true;
        msy_network_feed(net);
    }
    if (restart && net->phase == MSY_NET_OPEN) {
        msy_network_replace_mesh(net, full);
    }
    net_perform(net);
    net->turn_committed = net->turn_committed || committed;
    net_take_posts(net);
    if (net->paused && !net->port.busy(net->port.node)) {
        msy_link_pause(net, false);
    }
    net_take_lookups(net);
    net_timers(net);
    net_settle_links(net);
    return net->dirty != NULL || restart || (net->lan != NULL && net->lan->due);
}

/* ---- Shutdown ---- */

static void closing_begin(struct msy_network *net)
{
    struct msy_mesh_event stop = {.type = MSY_MESH_STOP};
    net->phase = MSY_NET_CLOSING;
    net->close_at_ms = msy_clock_mono_ms() + MSY_CLOSE_MS_MAX;
    msy_listener_close_all(net);
    msy_lan_close(net);
    msy_port_mapper_stop(msy_network_ports(net));
    msy_network_step(net, &stop);
    net_perform(net); /* Queue the final messages now, because a closing link drops new data. */
    for (struct msy_link *link = net->links; link != NULL; link = link->next) {
        msy_link_close(link); /* Close any links that the state machine left open. */
    }
    net->port.stop(net->port.node); /* The writer thread can stop now, because the mesh state
                                       machine has submitted the final state of its sessions. */
}

static void closing_handle_closed(uv_handle_t *handle)
{
    msy_network_handle_gone((struct msy_network *)handle->data);
}

/* Releases the port mapper, even if it has not finished deleting its mappings. */
static void closing_release_mapper(struct msy_network *net)
{
    (void)pthread_mutex_lock(&net->lock);
    struct msy_port_mapper *ports = net->ports;
    net->ports = NULL;
    (void)pthread_mutex_unlock(&net->lock);
    msy_port_mapper_stop(ports);
    msy_port_mapper_release(ports);
}

/* Closes the inbox, processes its remaining entries and releases all resources of the event
 * loop. */
static void closing_end(struct msy_network *net)
{
    net_take_posts(net);
    msy_network_set_open(net, false, false);
    closing_release_mapper(net);
    msy_dns_abandon(net);
    net_take_posts(net);
    msy_listener_close_all(net);
    msy_lan_close(net);
    msy_link_destroy_all(net);
    net->port.end(net->port.node);
    (void)msy_network_close_mesh(net);
    net->phase = MSY_NET_ENDING;
    uv_close((uv_handle_t *)&net->timer, closing_handle_closed);
    uv_close((uv_handle_t *)&net->check, closing_handle_closed);
    uv_close((uv_handle_t *)&net->async, closing_handle_closed);
}

/* Advances the shutdown, if one was requested. */
static void net_closing(struct msy_network *net)
{
    (void)pthread_mutex_lock(&net->lock);
    bool wanted = net->close_wanted;
    (void)pthread_mutex_unlock(&net->lock);
    if (wanted && net->phase == MSY_NET_OPEN) {
        closing_begin(net);
    }
    net->stopped = net->stopped || net->port.stopped(net->port.node);
    bool others_done = (net->links == NULL && msy_port_mapper_done(msy_network_ports(net))) ||
                       msy_clock_mono_ms() >= net->close_at_ms;
    if (net->phase == MSY_NET_CLOSING && net->stopped && others_done) {
        closing_end(net);
    }
}

/* ---- Loop iteration ---- */

/* Calls the node's `turn` callback on the event loop thread. Returns true if the node has more work
 * to do. */
static bool net_run_node(struct msy_network *net)
{
    bool committed = net->turn_committed;
    net->turn_committed = false;
    uint64_t next_ms = net->port.turn(net->port.node, committed);
    net->turn_at_ms = next_ms != 0 ? next_ms : UINT64_MAX;
    return next_ms == 0;
}

void msy_network_settle(struct msy_network *net)
{
    bool more = true;
    if (net->settling || net->phase >= MSY_NET_ENDING) {
        return;
    }
    net->settling = true;
    net->due = false;
    net_perform(net); /* Perform the effects that were queued during libuv callbacks. */
    for (int round = 0; round < MSY_SETTLE_ROUNDS_MAX && more; round++) {
        more = net_round(net);
    }
    more = net_run_node(net) || more;
    net_closing(net);
    net->settling = false;
    if (net->phase >= MSY_NET_ENDING) {
        return;
    }
    net_arm_timer(net);
    if (more) {
        msy_network_wake(net);
    }
}

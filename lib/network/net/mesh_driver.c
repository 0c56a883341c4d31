/* SPDX-License-Identifier: Apache-2.0 */
/* Opens, steps and closes the mesh state machine on the loop thread, and lets other threads query
 * it under a lock. */
#include "net/link_monitor.h"
#include "net/network.h"
#include "system/clock.h"

/* ---- On the loop thread ---- */

/* Copies the estimate of the peers' wall-clock time to net->peer_time. The writer thread needs the
 * estimate before each batch, and can read this copy without waiting for mesh_lock. */
static void machine_publish_time(struct msy_network *net)
{
    struct msy_peer_time peer_time = {0};
    if (net->mesh != NULL) {
        msy_mesh_get_peer_time(net->mesh, &peer_time);
    }
    (void)pthread_mutex_lock(&net->lock);
    net->peer_time = peer_time;
    (void)pthread_mutex_unlock(&net->lock);
}

meshsync_status msy_network_open_mesh(struct msy_network *net, meshsync_error *error)
{
    const struct msy_net_port *port = &net->port;
    const struct msy_mesh_options options = {
        .alloc = port->alloc,
        .store = port->store,
        .identity = port->identity,
        .entropy = port->entropy,
        .log = port->log,
        .ports = msy_couple_ports(&net->perms_cache),
        .keepalive_ms = port->options->keepalive_ms,
        .sessions_max = port->options->sessions_max,
        .verified = net->verified,
        .retry_ms_max = port->options->retry_ms_max,
        .clock_ahead_ms_max = port->options->clock_ahead_ms_max,
        .rate_bytes_per_s = port->options->send_bytes_per_s,
        .peer_bytes_per_s = port->options->send_peer_bytes_per_s,
        .burst_bytes = port->options->send_burst_bytes,
        .day_bytes = port->options->send_day_bytes,
        .hours = port->options->send_hours,
        .compression = port->options->compression,
        .metered = atomic_load(&net->metered),
        .exchange = port->options->exchange,
        .full_until_ms = net->full_until_ms,
        .offer.features = (port->mailbox != NULL ? MSY_FEATURE_MAILBOX : 0) |
                          (port->has_links ? MSY_FEATURE_LINKS : 0),
        /* These features keep state for each device, and many nodes share a read key. */
        .offer.lacks = port->is_read_key ? MSY_FEATURE_MEMBERS | MSY_FEATURE_NEAR |
                                               MSY_FEATURE_SINCE | MSY_FEATURE_SITE
                                         : 0,
    };
    net->mesh_timer_ms = 0;
    (void)pthread_mutex_lock(&net->mesh_lock);
    meshsync_status status = msy_mesh_open(&options, msy_clock_mono_ms(), &net->mesh, error);
    (void)pthread_mutex_unlock(&net->mesh_lock);
    return status;
}

void msy_network_step(struct msy_network *net, struct msy_mesh_event *event)
{
    uint64_t timer_at_ms = UINT64_MAX;
    event->now_ms = msy_clock_mono_ms();
    event->unix_ms = msy_clock_unix_ms();
    (void)pthread_mutex_lock(&net->mesh_lock);
    meshsync_status status = MESHSYNC_E_STATE;
    if (net->mesh != NULL) {
        status = msy_mesh_step(net->mesh, event, &net->effects, &timer_at_ms);
        net->mesh_timer_ms = timer_at_ms;
    }
    (void)pthread_mutex_unlock(&net->mesh_lock);
    machine_publish_time(net);
    if (status == MESHSYNC_E_INTERNAL || status == MESHSYNC_E_NO_MEMORY) {
        msy_log_write(net->port.log, MSY_LOG_ERROR, "network", "restarting: %s",
                      meshsync_strerror(status));
        msy_network_restart(net);
    }
}

static void machine_add_stats(struct msy_mesh_stats *sum, const struct msy_mesh_stats *one)
{
    MESHSYNC_STATS_MAP(MSY_STATS_ADD)
}

bool msy_network_close_mesh(struct msy_network *net)
{
    struct msy_mesh_stats last;
    memset(&last, 0, sizeof last);
    (void)pthread_mutex_lock(&net->mesh_lock);
    if (net->mesh != NULL) {
        msy_mesh_get_stats(net->mesh, &last);
        msy_mesh_close(net->mesh);
        net->mesh = NULL;
    }
    machine_add_stats(&net->base, &last);
    (void)pthread_mutex_unlock(&net->mesh_lock);
    machine_publish_time(net);
    return last.changes_in + last.changes_out != 0;
}

/* ---- Queries from any thread ---- */

void msy_network_attach_mesh(struct msy_network *net, struct msy_mesh *mesh)
{
    (void)pthread_mutex_lock(&net->mesh_lock);
    net->mesh = mesh;
    (void)pthread_mutex_unlock(&net->mesh_lock);
}

meshsync_status msy_network_peer_at(struct msy_network *net, uint32_t index,
                                    meshsync_peer_info *info)
{
    (void)pthread_mutex_lock(&net->mesh_lock);
    meshsync_status status =
        net->mesh == NULL ? MESHSYNC_E_END : msy_mesh_peer_at(net->mesh, index, info);
    (void)pthread_mutex_unlock(&net->mesh_lock);
    return status;
}

meshsync_status msy_network_space_peer_at(struct msy_network *net, uint32_t space, uint32_t index,
                                          meshsync_space_peer *peer)
{
    (void)pthread_mutex_lock(&net->mesh_lock);
    meshsync_status status =
        net->mesh == NULL ? MESHSYNC_E_END : msy_mesh_space_peer_at(net->mesh, space, index, peer);
    (void)pthread_mutex_unlock(&net->mesh_lock);
    return status;
}

uint32_t msy_network_space_moved(struct msy_network *net, uint32_t space, uint64_t *moved_ms)
{
    *moved_ms = 0;
    (void)pthread_mutex_lock(&net->mesh_lock);
    const uint32_t peers = net->mesh == NULL ? 0 : msy_mesh_space_moved(net->mesh, space, moved_ms);
    (void)pthread_mutex_unlock(&net->mesh_lock);
    return peers;
}

meshsync_status msy_network_backlog_next(struct msy_network *net, uint32_t space, uint32_t *at,
                                         meshsync_space_peer *peer)
{
    (void)pthread_mutex_lock(&net->mesh_lock);
    meshsync_status status =
        net->mesh == NULL ? MESHSYNC_E_END : msy_mesh_backlog_next(net->mesh, space, at, peer);
    (void)pthread_mutex_unlock(&net->mesh_lock);
    return status;
}

meshsync_status msy_network_refusal_at(struct msy_network *net, uint32_t index, uint32_t *space,
                                       meshsync_refusal *refusal)
{
    (void)pthread_mutex_lock(&net->mesh_lock);
    meshsync_status status =
        net->mesh == NULL ? MESHSYNC_E_END : msy_mesh_refusal_at(net->mesh, index, space, refusal);
    (void)pthread_mutex_unlock(&net->mesh_lock);
    return status;
}

meshsync_status msy_network_member_at(struct msy_network *net, uint32_t index,
                                      meshsync_member_info *info)
{
    (void)pthread_mutex_lock(&net->mesh_lock);
    meshsync_status status =
        net->mesh == NULL ? MESHSYNC_E_END : msy_mesh_member_at(net->mesh, index, info);
    (void)pthread_mutex_unlock(&net->mesh_lock);
    return status;
}

void msy_network_get_peer_time(struct msy_network *net, struct msy_peer_time *peer_time)
{
    (void)pthread_mutex_lock(&net->lock);
    *peer_time = net->peer_time;
    (void)pthread_mutex_unlock(&net->lock);
}

void msy_network_get_stats(struct msy_network *net, struct msy_mesh_stats *stats)
{
    memset(stats, 0, sizeof *stats);
    (void)pthread_mutex_lock(&net->mesh_lock);
    if (net->mesh != NULL) {
        msy_mesh_get_stats(net->mesh, stats);
    }
    machine_add_stats(stats, &net->base);
    (void)pthread_mutex_unlock(&net->mesh_lock);
    msy_link_monitor_get_stats(net, stats);
}

meshsync_status msy_network_get_round(struct msy_network *net, uint64_t id,
                                      struct msy_pace_round *round)
{
    (void)pthread_mutex_lock(&net->mesh_lock);
    meshsync_status status =
        net->mesh == NULL ? MESHSYNC_E_NOT_FOUND : msy_mesh_get_round(net->mesh, id, round);
    (void)pthread_mutex_unlock(&net->mesh_lock);
    return status;
}

uint64_t msy_network_space_round(struct msy_network *net, uint32_t space)
{
    (void)pthread_mutex_lock(&net->mesh_lock);
    const uint64_t round = net->mesh != NULL ? msy_mesh_space_round(net->mesh, space) : 0;
    (void)pthread_mutex_unlock(&net->mesh_lock);
    return round;
}

meshsync_status msy_network_holders(struct msy_network *net, uint32_t space,
                                    const struct msy_tip *tip, const uint8_t *peer, uint32_t *count)
{
    *count = 0;
    (void)pthread_mutex_lock(&net->mesh_lock);
    meshsync_status status = net->mesh == NULL
                                 ? MESHSYNC_E_UNREACHABLE
                                 : msy_mesh_holders(net->mesh, space, tip, peer, count);
    (void)pthread_mutex_unlock(&net->mesh_lock);
    return status;
}

void msy_network_agreement(struct msy_network *net, uint32_t space, uint64_t lsn,
                           struct msy_agreement *agreement)
{
    *agreement = (struct msy_agreement){.agree = 0};
    (void)pthread_mutex_lock(&net->mesh_lock);
    if (net->mesh != NULL) {
        msy_mesh_agreement(net->mesh, space, lsn, agreement);
    }
    (void)pthread_mutex_unlock(&net->mesh_lock);
}

void msy_network_outdated(struct msy_network *net, uint32_t space, struct msy_outdated *outdated)
{
    *outdated = (struct msy_outdated){.count = 0};
    (void)pthread_mutex_lock(&net->mesh_lock);
    if (net->mesh != NULL) {
        msy_mesh_outdated(net->mesh, space, outdated);
    }
    (void)pthread_mutex_unlock(&net->mesh_lock);
}

bool msy_network_lacking(struct msy_network *net, uint32_t space, const struct msy_tip *tip)
{
    (void)pthread_mutex_lock(&net->mesh_lock);
    bool lacking = msy_couple_lacking(net->mesh, space, tip);
    (void)pthread_mutex_unlock(&net->mesh_lock);
    return lacking;
}

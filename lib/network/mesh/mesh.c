/* SPDX-License-Identifier: Apache-2.0 */
/* Opens, closes and steps the mesh state machine. A step dispatches one event, runs the expired
 * timers and flushes the output of the links that it touched. */
#include "mesh/mesh.h"

#include <string.h>

#include "base/error.h"
#include "mesh/framing.h"
#include "mesh/handshake.h"
#include "mesh/heartbeat.h"
#include "mesh/progress.h"
#include "mesh/session.h"
#include "mesh/space_negotiation.h"
#include "mesh/subsystems.h"
#include "mesh/teardown.h"
#include "peer/peer.h"
#include "presence/presence.h"
#include "sync/sync.h"

enum { MESH_SCRATCH_BYTES_MAX = 8 << 20 };

/* --- opening and closing --------------------------------------------------------------------- */

meshsync_status msy_mesh_open(const struct msy_mesh_options *options, uint64_t now_ms,
                              struct msy_mesh **mesh, meshsync_error *error)
{
    *mesh = NULL;
    struct msy_mesh *made = msy_new(options->alloc, sizeof *made);
    if (made == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "starting the network");
    }
    made->alloc = options->alloc;
    made->store = options->store;
    made->identity = options->identity;
    made->entropy = options->entropy;
    made->log = options->log;
    made->ports = options->ports;
    made->sessions_max = options->sessions_max > 0 ? options->sessions_max : MSY_SESSIONS_MAX;
    made->keepalive_ms = options->keepalive_ms > 0 ? options->keepalive_ms : MSY_KEEPALIVE_MS;
    made->retry_ms_max = options->retry_ms_max;
    made->compression = options->compression;
    made->exchange = options->exchange;
    made->peer_bytes_per_s = options->peer_bytes_per_s;
    made->burst_bytes = options->burst_bytes;
    made->metered = options->metered;
    made->clock_ahead_ms_max = options->clock_ahead_ms_max;
    made->verified = options->verified;
    msy_handshake_offer(made, &options->offer);
    made->now_ms = now_ms;
    made->assertions = msy_assert_failures();
    made->link_next = 1;
    made->reload_at_ms = MSY_NEVER;
    made->offer_at_ms = MSY_NEVER;
    made->links_at_ms = MSY_NEVER;
    made->spaces_at_ms = MSY_NEVER;
    memcpy(made->device, msy_identity_public(options->identity), sizeof made->device);
    made->entropy.fill(made->entropy.user, made->instance, MSY_INSTANCE_SHORT_BYTES);
    uint8_t seed[8];
    made->entropy.fill(made->entropy.user, seed, sizeof seed);
    msy_prng_init(&made->prng, msy_get_be64(seed));
    msy_buf_init(&made->scratch, made->alloc, MESH_SCRATCH_BYTES_MAX);
    msy_vector_init(&made->tips, made->alloc);
    meshsync_status status = msy_subsystems_open(made, options);
    if (status != MESHSYNC_OK) {
        msy_mesh_close(made);
        return msy_fail(error, status, "reading the list of spaces");
    }
    *mesh = made;
    return MESHSYNC_OK;
}

void msy_mesh_close(struct msy_mesh *mesh)
{
    if (mesh == NULL) {
        return;
    }
    msy_subsystems_end(mesh);
    msy_buf_fini(&mesh->scratch);
    msy_vector_fini(&mesh->tips);
    msy_free(mesh->alloc, mesh, sizeof *mesh);
}

/* --- timers ----------------------------------------------------------------------------------- */

static void mesh_link_due(struct msy_mesh *mesh, uint32_t index)
{
    struct msy_mesh_link *link = mesh->links[index];
    msy_mesh_link_touch(mesh, link);
    msy_session_due(mesh, link);
    uint64_t next_ms = msy_min_u64(link->heartbeat_at_ms, link->serve_at_ms);
    next_ms = msy_min_u64(next_ms, msy_min_u64(link->duplicate_at_ms, link->addresses_at_ms));
    next_ms = msy_min_u64(next_ms, link->deferred_at_ms);
    mesh->links_due_ms[index] = link->state != MSY_LINK_GONE ? next_ms : MSY_NEVER;
}

/* Runs the expired timers of the links with these indexes, and returns their earliest timer. */
static uint64_t mesh_links_due_in(struct msy_mesh *mesh, uint32_t first, uint32_t end)
{
    uint64_t next_ms = MSY_NEVER;
    for (uint32_t i = first; i < end; i++) {
        if (mesh->links_due_ms[i] <= mesh->now_ms) {
            mesh_link_due(mesh, i);
        }
        next_ms = msy_min_u64(next_ms, mesh->links_due_ms[i]);
    }
    return next_ms;
}

static void mesh_links_due(struct msy_mesh *mesh)
{
    const uint32_t first = msy_serve_first_link(mesh);
    mesh->links_at_ms = MSY_NEVER;
    uint64_t next_ms = mesh_links_due_in(mesh, first, mesh->links_count);
    next_ms = msy_min_u64(next_ms, mesh_links_due_in(mesh, 0, first));
    mesh->links_at_ms = msy_min_u64(mesh->links_at_ms, next_ms);
}

static void mesh_due(struct msy_mesh *mesh)
{
    if (msy_timer_expired(mesh, &mesh->reload_at_ms)) {
        msy_spaces_event(mesh, 0, 0);
    }
    msy_spaces_offer_due(mesh);
    if (mesh->links_at_ms <= mesh->now_ms) {
        mesh_links_due(mesh);
        msy_links_notify_closed(mesh); /* Reassign the requests of closed links. */
    }
    for (uint32_t i = 0; i < mesh->spaces_count && mesh->spaces_at_ms <= mesh->now_ms; i++) {
        if (mesh->spaces_due_ms[i] <= mesh->now_ms &&
            msy_timer_expired(mesh, &mesh->spaces[i]->recheck_at_ms)) {
            msy_spaces_recheck(mesh, mesh->spaces[i]);
        }
    }
}

/* --- events ---------------------------------------------------------------------------------- */

static void mesh_stop(struct msy_mesh *mesh, const struct msy_mesh_event *event)
{
    (void)event;
    mesh->stopping = true;
    msy_presence_leave(mesh);
    for (uint32_t i = 0; i < mesh->links_count; i++) {
        msy_advertise_flush(mesh, mesh->links[i]); /* Send queued NOTEs while we still can. */
        msy_mesh_link_close(mesh, mesh->links[i], MESHSYNC_E_CANCELLED, "node is stopping");
    }
}

static void mesh_link_drained(struct msy_mesh *mesh, struct msy_mesh_link *link, uint64_t out_bytes)
{
    uint64_t sent = link->out_bytes - msy_min_u64(out_bytes, link->out_bytes);
    msy_flow_count(&link->flow_out, sent, mesh->now_ms);
    link->out_bytes = out_bytes;
    msy_moving_on_sent(mesh, link, out_bytes);
    if (link->state != MSY_LINK_LIVE || out_bytes >= MSY_SERVE_OUT_BYTES_LOW) {
        return;
    }
    /* This follows every heartbeat, and a timer costs a search of all links. The timer is needed
     * only to take turns with other links that are due. */
    if (mesh->links_at_ms > mesh->now_ms) {
        msy_serve_turn(mesh, link);
    } else {
        msy_mesh_link_wake(mesh, link, &link->serve_at_ms, mesh->now_ms);
    }
}

static void mesh_link_event(struct msy_mesh *mesh, const struct msy_mesh_event *event)
{
    struct msy_mesh_link *link = msy_mesh_link_find(mesh, event->link);
    if (link == NULL) {
        if (event->type == MSY_MESH_LINK_BYTES) { /* We closed or rejected this link. */
            struct msy_mesh_effect *effect = msy_effect_add(mesh, MSY_MESH_CLOSE);
            if (effect != NULL) {
                effect->link = event->link;
            }
        }
        return;
    }
    msy_mesh_link_touch(mesh, link);
    if (event->type == MSY_MESH_LINK_BYTES) {
        msy_moving_on_sent(mesh, link, event->out_bytes);
        msy_mesh_link_bytes(mesh, link, event->bytes);
    } else if (event->type == MSY_MESH_LINK_DRAINED) {
        mesh_link_drained(mesh, link, event->out_bytes);
    } else {
        link->lost = true;
        link->end_code = event->reason;
        msy_mesh_link_close(mesh, link,
                            event->status != MESHSYNC_OK ? event->status : MESHSYNC_E_UNREACHABLE,
                            event->text != NULL ? event->text : "connection lost");
    }
}

static void mesh_spaces_event(struct msy_mesh *mesh, const struct msy_mesh_event *event)
{
    msy_spaces_event(mesh, event->space, (uint32_t)event->lsn_first);
}

static void mesh_swapped(struct msy_mesh *mesh, const struct msy_mesh_event *event)
{
    const struct msy_mesh_space *space = msy_space_find(mesh, event->space);
    msy_spaces_event(mesh, 0, space != NULL ? space->first : event->space);
}

static void mesh_tick(struct msy_mesh *mesh, const struct msy_mesh_event *event)
{
    (void)mesh;
    (void)event;
}

/* --- the subsystem for links, sessions and spaces --------------------------------------------- */

static meshsync_status mesh_open_spaces(struct msy_mesh *mesh,
                                        const struct msy_mesh_options *options)
{
    bool changed = false;
    (void)options;
    const meshsync_status status = msy_spaces_load(mesh, 0, &changed);
    return status == MESHSYNC_OK ? mesh->failed : status;
}

static void mesh_end_links(struct msy_mesh *mesh)
{
    for (uint32_t i = 0; i < mesh->links_count; i++) {
        msy_mesh_link_free(mesh, mesh->links[i]);
    }
    msy_free(mesh->alloc, mesh->links, mesh->links_cap * sizeof *mesh->links);
    msy_free(mesh->alloc, mesh->links_due_ms, mesh->links_due_cap * sizeof(uint64_t));
    msy_spaces_free(mesh);
}

static uint64_t mesh_next_ms(const struct msy_mesh *mesh)
{
    uint64_t next_ms = msy_min_u64(mesh->reload_at_ms, mesh->offer_at_ms);
    return msy_min_u64(next_ms, msy_min_u64(mesh->links_at_ms, mesh->spaces_at_ms));
}

const struct msy_subsystem msy_mesh_subsystem = {
    .open = mesh_open_spaces,
    .end = mesh_end_links,
    .event =
        {
            [MSY_MESH_TICK] = mesh_tick,
            [MSY_MESH_LINK_UP] = msy_mesh_link_up,
            [MSY_MESH_LINK_DOWN] = mesh_link_event,
            [MSY_MESH_LINK_BYTES] = mesh_link_event,
            [MSY_MESH_LINK_DRAINED] = mesh_link_event,
            [MSY_MESH_SPACES] = mesh_spaces_event,
            [MSY_MESH_SWAPPED] = mesh_swapped,
            [MSY_MESH_STOP] = mesh_stop,
        },
    .message =
        {
            [MSY_MESSAGE_SPACES] = msy_spaces_on_list,
            [MSY_MESSAGE_OPEN] = msy_spaces_on_open,
            [MSY_MESSAGE_SHUT] = msy_spaces_on_shut,
            [MSY_MESSAGE_PING] = msy_session_on_ping,
            [MSY_MESSAGE_PONG] = msy_session_on_pong,
            [MSY_MESSAGE_BYE] = msy_session_on_bye,
        },
    .due = mesh_due,
    .next_ms = mesh_next_ms,
};

/* --- the step -------------------------------------------------------------------------------- */

meshsync_status msy_mesh_step(struct msy_mesh *mesh, const struct msy_mesh_event *event,
                              struct msy_mesh_effects *effects, uint64_t *timer_at_ms)
{
    /* If the time goes backwards, treat it as unchanged. */
    mesh->now_ms = event->now_ms > mesh->now_ms ? event->now_ms : mesh->now_ms;
    if (mesh->unix_ms == 0) {
        msy_presence_began(mesh, event->unix_ms);
    }
    mesh->unix_ms = event->unix_ms;
    mesh->effects = effects;
    mesh->failed = MESHSYNC_OK;
    mesh->acked = false;
    msy_on_event on = msy_subsystems_event(event->type);
    const uint32_t earlier = effects->count;
    if (on != NULL) {
        struct msy_mesh_event own = *event;
        own.space = msy_space_current(mesh, event->space);
        on(mesh, &own);
    }
    msy_links_notify_closed(mesh);
    msy_subsystems_due(mesh);
    msy_peer_time_check(mesh);
    msy_mesh_links_flush(mesh);
    if (mesh->acked) {
        (void)msy_effect_add(mesh, MSY_MESH_ACKED);
    }
    for (uint32_t i = earlier; i < effects->count; i++) {
        const struct msy_mesh_space *space = msy_space_find(mesh, effects->items[i].space);
        effects->items[i].space = space != NULL ? space->first : effects->items[i].space;
    }
    mesh->effects = NULL;
    if (msy_assert_failures() != mesh->assertions) {
        mesh->failed = MESHSYNC_E_INTERNAL; /* The host must reopen the state machine. */
    }
    *timer_at_ms = msy_subsystems_next_ms(mesh);
    return on != NULL ? mesh->failed : MESHSYNC_E_INVALID;
}

uint64_t msy_mesh_space_round(struct msy_mesh *mesh, uint32_t space)
{
    const struct msy_mesh_space *own = msy_space_find(mesh, msy_space_current(mesh, space));
    return own != NULL ? own->round : 0;
}

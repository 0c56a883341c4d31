/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sync rounds. A metered node exchanges a limited number of bytes with one peer after another,
 * highest priority first (see serve_priority_scan.c). The next round continues where the budget ran
 * out, because both sides know which changes arrived.
 *
 * To start a peer's turn we send a TERMS message and then a PING. TERMS sets the peer's budget and
 * asks it to repeat its requests. The peer sends its NOTEs and WANTs before the PONG. After the
 * PONG, the turn ends as soon as no stream is active in either direction, and the peer has
 * answered a PING behind our data.
 */
#include "sync/pace_metered_round.h"

#include <string.h>

#include "base/deadline.h"
#include "peer/peer.h"
#include "sync/compare_vector_advertise.h"
#include "sync/fetch_missing.h"
#include "sync/fetch_offers.h"
#include "sync/fetch_repair.h"
#include "sync/fetch_submit.h"
#include "sync/pace.h"
#include "sync/pace_metered.h"
#include "sync/pace_rate_limit.h"
#include "sync/replication_lag.h"
#include "sync/serve_content.h"
#include "sync/serve_image.h"

/* Maximum heartbeat interval that a peer may announce. */
#define MSY_HEARTBEAT_MS_MAX 3600000u
/* Minimum interval at which a peer's TERMS message can make us repeat our requests. Each repetition
 * scans all wanted tips. */
#define MSY_PACE_METERED_AGAIN_MS 50u
/* A peer's turn in a sync round ends when nothing has been in flight for this long. */
#define MSY_PACE_ROUND_IDLE_MS 20u
/* The same if the peer transfers contents. Their requests come from another thread, which must
 * first index the new references. */
#define MSY_PACE_ROUND_CONTENT_IDLE_MS 500u
/* The same while the peer decides on our second ticket. It may lack the right to admit us. */
#define MSY_PACE_ROUND_ADMISSION_MS 10000u
/* How long a round waits for a peer whose connection was lost. It exceeds the longest backoff. */
#define MSY_PACE_ROUND_REJOIN_MS 20000u
/* Critical changes that follow a confirmation prolong the turn only beyond this size. */
#define MSY_PACE_ROUND_CRITICAL_BYTES 16384u

static struct msy_mesh_link *round_link(struct msy_mesh *mesh)
{
    struct msy_mesh_link *link =
        mesh->pace->round.link != 0 ? msy_mesh_link_find(mesh, mesh->pace->round.link) : NULL;
    return link != NULL && link->state == MSY_LINK_LIVE ? link : NULL;
}

/* A peer may need access records from us before it serves us: where a label is required, or if it
 * has no record of our admission, as after a restore. */
static bool round_awaits_grant(struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    for (uint32_t i = 0; i < link->channels_count; i++) {
        const struct msy_channel *channel = link->channels[i];
        const struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
        const int32_t reason = channel->refused;
        const bool is_unknown = reason == MESHSYNC_REFUSAL_STILL_JOINING ||
                                reason == MESHSYNC_REFUSAL_UNKNOWN_DEVICE ||
                                reason == MESHSYNC_REFUSAL_TICKET_UNKNOWN;
        if (space != NULL && channel->state == MSY_CHANNEL_OUTBOUND &&
            (space->labelled ? reason != MESHSYNC_REFUSAL_NONE && reason != MESHSYNC_REFUSAL_REMOVED
                             : is_unknown && !space->joining)) {
            return true;
        }
    }
    return false;
}

/* A peer admits us only after it has committed our second member record. */
static bool round_awaits_admission(const struct msy_mesh_link *link)
{
    for (uint32_t i = 0; i < link->channels_count; i++) {
        if (link->channels[i]->rejoined && link->channels[i]->state == MSY_CHANNEL_OUTBOUND) {
            return true;
        }
    }
    return false;
}

static uint64_t round_idle_ms(struct msy_mesh *mesh)
{
    const struct msy_mesh_link *link = round_link(mesh);
    if (link != NULL && round_awaits_admission(link)) {
        return MSY_PACE_ROUND_ADMISSION_MS;
    }
    return link != NULL && (msy_content_link_is_up(link) || round_awaits_grant(mesh, link))
               ? MSY_PACE_ROUND_CONTENT_IDLE_MS + 2 * link->rtt_us / 1000
               : MSY_PACE_ROUND_IDLE_MS;
}

static bool round_is_transferring(const struct msy_mesh *mesh)
{
    bool busy = false;
    for (uint32_t i = 0; i < mesh->links_count; i++) {
        for (uint32_t k = 0; k < mesh->links[i]->channels_count; k++) {
            busy = busy || mesh->links[i]->channels[k]->transferring;
        }
    }
    return busy;
}

static uint64_t round_left(uint64_t most, uint64_t spent)
{
    return spent < most ? most - spent : 0;
}

/* True if the round waits for the peer of an ended session to reconnect. A round with a fixed time
 * limit does not spend it on a peer that answered and then closed the connection. */
static bool round_awaits_return(const struct msy_pace_round *round,
                                const struct msy_mesh_link *link)
{
    const bool closed = link->lost && link->probed_ms == 0 && round->stall_ms == 0;
    return !link->bye && (link->end_status == MESHSYNC_E_TIMEOUT ||
                          (link->end_status == MESHSYNC_E_UNREACHABLE && !closed));
}

/* Counts a device once, however many sessions it has had in the round. */
static void round_count(struct msy_mesh *mesh, const uint8_t *device)
{
    uint32_t *peers = &mesh->pace->round.peers;
    for (uint32_t i = 0; i < *peers && i < MSY_PACE_ROUND_DEVICES_MAX; i++) {
        if (mesh->pace->round_devices[i] == msy_get_be64(device)) {
            return;
        }
    }
    mesh->pace->round_devices[(*peers)++ % MSY_PACE_ROUND_DEVICES_MAX] = msy_get_be64(device);
}

/* Ends the peer's turn. Adds up the bytes spent, and records whether changes remain unsynced. */
static void round_leave(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    struct msy_pace_round *round = &mesh->pace->round;
    round->in_bytes += link->pace->terms.got_bytes - round->in_before;
    round->out_bytes += link->pace->terms.sent_bytes - round->out_before;
    round->link = 0;
    if (link->probed_ms == 0) { /* The peer has been heard. */
        round_count(mesh, link->device);
    }
    if (link->state != MSY_LINK_LIVE) {
        const bool returns = round_awaits_return(round, link);
        round->more = round->more || !returns || round->rejoin_ms != 0;
        round->rejoin_ms = returns ? mesh->now_ms + MSY_PACE_ROUND_REJOIN_MS : 0;
        round->idle_ms = 0;
        round->at_ms = mesh->now_ms;
        memcpy(round->device, link->device, sizeof round->device);
        return;
    }
    round->more = round->more || link->pace->terms.cut || round_is_transferring(mesh) ||
                  round_awaits_grant(mesh, link);
    for (uint32_t i = 0; i < link->channels_count; i++) {
        const struct msy_channel *channel = link->channels[i];
        const bool one_way = channel->state == MSY_CHANNEL_INBOUND ||      /* We cannot send. */
                             channel->refused == MESHSYNC_REFUSAL_PENDING; /* The peer cannot
                                                                              send. */
        round->more = round->more || one_way || msy_want_peer_is_busy(channel) ||
                      (msy_channel_is(channel, MSY_DIR_IN) && !msy_want_is_synced(channel));
        struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
        if (space != NULL && (one_way || msy_channel_is(channel, MSY_DIR_IN))) {
            space->round = round->id;
        }
    }
    link->pace->terms.out_bytes = 0;
    msy_pace_metered_send_terms(mesh, link, 0, false);
}

void msy_pace_round_on_lost(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    mesh->pace->round_lost =
        mesh->pace->round_lost || round_awaits_return(&mesh->pace->round, link);
    if (link->number == mesh->pace->round.link) {
        round_leave(mesh, link);
    }
}

static void round_enter(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    struct msy_pace_round *round = &mesh->pace->round;
    round->link = link->number;
    round->idle_ms = 0;
    round->contents = false;
    if (memcmp(round->device, link->device, sizeof round->device) == 0) {
        round->rejoin_ms = 0;
    }
    /* The connection may have died since the last of its rare heartbeats. */
    link->probed_ms = link->probed_ms != 0 ? link->probed_ms : mesh->now_ms;
    link->heard_ms = mesh->now_ms; /* The turn has a shorter silence timeout. */
    msy_mesh_link_wake(mesh, link, &link->heartbeat_at_ms, mesh->now_ms + mesh->keepalive_ms);
    round->in_before = link->pace->terms.got_bytes;
    round->out_before = link->pace->terms.sent_bytes;
    mesh->pace->round_confirm_bytes = round->out_bytes + round->out_before;
    link->pace->terms.round = round->id;
    link->pace->terms.answered = false;
    link->pace->terms.paused_ms = 0;
    link->pace->terms.cut = false;
    link->pace->terms.out_bytes = (int64_t)round_left(round->bytes_max, round->out_bytes);
    msy_advertise_flush(mesh, link);
    msy_pace_metered_send_terms(mesh, link, round_left(round->bytes_max, round->in_bytes), true);
    link->ping_out = false; /* Force a new PING. Its PONG will show that the peer's requests have
                               all arrived. */
    if (link->state == MSY_LINK_LIVE) {
        msy_session_ping(mesh, link);
    }
    msy_offers_again(mesh, link);
    msy_want_again(mesh, link);
    msy_mesh_link_wake(mesh, link, &link->serve_at_ms, mesh->now_ms);
}

/* The peer's request may still wait on our lost session. It says so only to a metered node. */
static bool round_awaits_request(struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    const struct msy_pace_metered *terms = &link->pace->terms;
    const bool unasked = mesh->pace->round_lost && terms->out_bytes > 0 && terms->sent_bytes == 0;
    const uint64_t lag = unasked ? msy_sync_lag(mesh, link) : 0;
    return lag != 0 && lag != UINT64_MAX;
}

/* Returns true if the peer's turn in the sync round is complete. That requires that we know the
 * peer's vector on every inbound channel, and that nothing is in flight. */
static bool round_turn_complete(struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    bool complete = link->pace->terms.answered;
    for (uint32_t i = 0; i < link->channels_count && complete; i++) {
        const struct msy_channel *channel = link->channels[i];
        const struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
        complete = (space == NULL || !(msy_want_is_busy(mesh, space, link, channel) ||
                                       msy_fetch_repair_is_busy(space, link, channel))) &&
                   !msy_want_peer_is_busy(channel) && !msy_serve_image_is_active(channel) &&
                   !channel->serving && !channel->fetching && msy_submit_is_idle(channel) &&
                   (!msy_channel_is(channel, MSY_DIR_IN) || channel->vector_known);
    }
    return complete && !round_awaits_request(mesh, link);
}

/* Returns the next peer for the sync round, or NULL. The peer must have a space to sync and must
 * not have had its turn. If a peer is skipped because we asked it too recently, *soon_ms receives
 * the time when it becomes eligible. */
static struct msy_mesh_link *round_next(struct msy_mesh *mesh, uint64_t *soon_ms)
{
    *soon_ms = MSY_NEVER;
    for (uint32_t i = 0; i < mesh->links_count; i++) {
        struct msy_mesh_link *link = mesh->links[i];
        if (link->state != MSY_LINK_LIVE || link->pace->terms.round == mesh->pace->round.id) {
            continue;
        }
        bool common = round_awaits_grant(mesh, link) || round_awaits_admission(link);
        for (uint32_t k = 0; k < link->channels_count; k++) {
            const struct msy_channel *channel = link->channels[k];
            common = common || (msy_channel_is(channel, MSY_DIR_IN) && channel->vector_known);
        }
        uint64_t at_ms = link->pace->terms.asked_ms + 2 * MSY_PACE_METERED_AGAIN_MS;
        if (common && (link->pace->terms.asked_ms == 0 || at_ms <= mesh->now_ms)) {
            return link;
        }
        *soon_ms = common ? msy_min_u64(*soon_ms, at_ms) : *soon_ms;
    }
    return NULL;
}

/* A session may die before it is ready for its turn, and metered heartbeats would notice that only
 * after minutes. Asks the silent ones for an answer, and returns when to look again. */
static uint64_t round_probe(struct msy_mesh *mesh)
{
    uint64_t next_ms = mesh->pace->round.ends_ms;
    for (uint32_t i = 0; i < mesh->links_count; i++) {
        struct msy_mesh_link *link = mesh->links[i];
        if (link->state != MSY_LINK_LIVE || link->probed_ms != 0 ||
            link->pace->terms.round == mesh->pace->round.id) {
            continue;
        }
        if (mesh->now_ms < link->heard_ms + mesh->keepalive_ms) {
            next_ms = msy_min_u64(next_ms, link->heard_ms + mesh->keepalive_ms);
        } else {
            link->probed_ms = mesh->now_ms;
            msy_mesh_link_wake(mesh, link, &link->heartbeat_at_ms,
                               mesh->now_ms + mesh->keepalive_ms);
            msy_session_ping(mesh, link);
        }
    }
    return next_ms;
}

void msy_pace_round_start(struct msy_mesh *mesh, const struct msy_mesh_event *event)
{
    struct msy_pace_round *round = &mesh->pace->round;
    if (event->id == round->id && event->lsn_last == 0) {
        round->ends_ms = mesh->now_ms;
        round->stall_ms = 0;
    }
    if (event->id == round->id || (round->id != 0 && !round->done)) {
        return; /* Ignore a duplicate. If another round is running, the caller will retry. */
    }
    const struct msy_deadline deadline = msy_deadline_of(mesh->now_ms, event->lsn_last);
    mesh->pace->round_lost = false;
    *round = (struct msy_pace_round){.id = event->id,
                                     .bytes_max = event->out_bytes,
                                     .ends_ms = deadline.at_ms,
                                     .stall_ms = deadline.stall_ms};
}

/* Bytes that have left may still be queued or lost. Returns true if it has sent a PING behind them,
 * whose answer the turn now needs. */
static bool round_confirm(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    const uint64_t sent = mesh->pace->round.out_bytes + link->pace->terms.sent_bytes;
    if (sent <= mesh->pace->round_confirm_bytes) {
        return false;
    }
    mesh->pace->round_confirm_bytes =
        sent + (mesh->metered == MESHSYNC_METERED_NOTES ? 0 : MSY_PACE_ROUND_CRITICAL_BYTES);
    link->pace->terms.answered = false;
    (void)msy_session_fence(mesh, link);
    return true;
}

/* Ends the current peer's turn in the sync round if the turn is complete or `late` is true. Returns
 * false if the turn continues. */
static bool round_try_end_turn(struct msy_mesh *mesh, bool late)
{
    struct msy_pace_round *round = &mesh->pace->round;
    struct msy_mesh_link *link = round_link(mesh);
    if (link == NULL) {
        return round->link == 0; /* Otherwise msy_pace_round_on_lost() follows in this step. */
    }
    const bool complete = round_turn_complete(mesh, link) &&
                          (round_is_transferring(mesh) || !round_confirm(mesh, link));
    round->contents = round->contents || complete;
    if (!complete || round_is_transferring(mesh)) {
        round->idle_ms = 0;
    } else if (round->idle_ms == 0) {
        round->idle_ms = mesh->now_ms; /* The last changes may not be committed yet. */
    }
    if (!late && (round->idle_ms == 0 || mesh->now_ms < round->idle_ms + round_idle_ms(mesh))) {
        return false;
    }
    round->more = round->more || !complete; /* The time ran out, for example while sending. */
    round_leave(mesh, link);
    return true;
}

void msy_pace_round_advance(struct msy_mesh *mesh)
{
    struct msy_pace_round *round = &mesh->pace->round;
    if (round->id == 0 || round->done) {
        return;
    }
    if (round->stall_ms != 0 && mesh->stats.moved_ms + round->stall_ms > round->ends_ms) {
        round->ends_ms = mesh->stats.moved_ms + round->stall_ms;
    }
    bool late = mesh->now_ms >= round->ends_ms;
    if (round_try_end_turn(mesh, late)) {
        bool spent = round->in_bytes >= round->bytes_max && round->out_bytes >= round->bytes_max;
        uint64_t soon_ms = MSY_NEVER;
        struct msy_mesh_link *next = late || spent ? NULL : round_next(mesh, &soon_ms);
        if (next != NULL) {
            round_enter(mesh, next);
        } else if (soon_ms != MSY_NEVER) {
            round->at_ms = soon_ms;
            return;
        } else if (!late && !spent && mesh->now_ms < round->rejoin_ms) {
            round->at_ms = msy_min_u64(round->rejoin_ms, round_probe(mesh));
            return;
        } else if (late || round->peers > 0) {
            round->more = round->more || round->rejoin_ms != 0;
            round->done = true;
            round->at_ms = MSY_NEVER;
            mesh->acked = true; /* Wake waiting callers. */
            return;
        }
    }
    round->at_ms = round->idle_ms != 0 ? round->idle_ms + round_idle_ms(mesh) : round->ends_ms;
    round->at_ms = msy_min_u64(round->at_ms, round->link == 0 ? round_probe(mesh) : round->ends_ms);
}

meshsync_status msy_pace_round_get(const struct msy_mesh *mesh, uint64_t id,
                                   struct msy_pace_round *round)
{
    *round = mesh->pace->round;
    return mesh->pace->round.id == id ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND;
}

/* --- changes of the metering limits ----------------------------------------------------------- */

void msy_pace_round_on_meter(struct msy_mesh *mesh, const struct msy_mesh_event *event)
{
    uint64_t metered = event->id;
    if (metered > MESHSYNC_METERED_NOTES || mesh->metered == metered) {
        return;
    }
    mesh->metered = metered;
    for (uint32_t i = 0; i < mesh->links_count; i++) {
        struct msy_mesh_link *link = mesh->links[i];
        if (link->state != MSY_LINK_LIVE) {
            continue;
        }
        link->heard_ms = mesh->now_ms; /* Restart the silence timeout, because the old heartbeat
                                          interval may have been longer. */
        link->pace->terms.paused_ms = 0;
        msy_pace_metered_send_terms(mesh, link, 0, true);
        msy_offers_again(mesh, link);
        msy_want_again(mesh, link);
        msy_mesh_link_wake(mesh, link, &link->heartbeat_at_ms, mesh->now_ms);
        msy_mesh_link_wake(mesh, link, &link->serve_at_ms, mesh->now_ms);
    }
}

/* A peer that has reconnected may have left a dead session here. Requests for changes and files
 * would wait on that one, and the peer would end its round without having been asked. */
static void round_close_stale(struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    for (uint32_t i = 0; i < mesh->links_count; i++) {
        struct msy_mesh_link *old = mesh->links[i];
        if (old->state == MSY_LINK_LIVE && old->heard_ms < link->live_ms &&
            memcmp(old->device, link->device, sizeof old->device) == 0) {
            msy_mesh_link_close(mesh, old, MESHSYNC_E_UNREACHABLE, "replaced by a newer session");
        }
    }
}

meshsync_status msy_pace_round_on_terms(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                        meshsync_bytes content)
{
    uint64_t numbers[4];
    if (!msy_message_get_numbers(content, numbers, 4) || numbers[0] > MSY_RANK_COUNT ||
        numbers[1] > MSY_RATE_BYTES_MAX || numbers[2] > MSY_HEARTBEAT_MS_MAX || numbers[3] > 1) {
        return MESHSYNC_E_PROTOCOL;
    }
    link->pace->terms.ranks = (uint32_t)numbers[0];
    link->pace->terms.in_bytes = (int64_t)numbers[1];
    link->peer_heartbeat_ms = numbers[2];
    msy_mesh_link_wake(mesh, link, &link->heartbeat_at_ms, mesh->now_ms);
    msy_mesh_link_wake(mesh, link, &link->serve_at_ms, mesh->now_ms);
    if (numbers[3] == 0 ||
        (link->pace->terms.again_ms != 0 &&
         mesh->now_ms - link->pace->terms.again_ms < MSY_PACE_METERED_AGAIN_MS)) {
        return MESHSYNC_OK;
    }
    round_close_stale(mesh, link);
    link->pace->terms.again_ms = mesh->now_ms;
    link->pace->terms.paused_ms = 0;
    msy_advertise_flush(mesh, link); /* Lets the peer see what it can request. */
    msy_offers_again(mesh, link);
    msy_want_again(mesh, link);
    return MESHSYNC_OK;
}

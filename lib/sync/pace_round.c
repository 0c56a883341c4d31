/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Rounds: a metered node lets one peer after another send so many bytes, the most valuable first,
 * and sends as many itself. serve_order.c gives a stream its order. The next round begins where the
 * end of the bytes cut this one off, because both sides know what came.
 *
 * We tell each peer the terms and that it may ask again, and ping it. The peer answers first with
 * its notes and what it wants, then with the PONG. After that the two are through as soon as
 * nothing is fetched or served.
 */
#include "sync/pace_round.h"

#include "peer/peer.h"
#include "sync/compare_show.h"
#include "sync/fetch_live_set.h"
#include "sync/fetch_submit.h"
#include "sync/fetch_want.h"
#include "sync/pace.h"
#include "sync/pace_metered.h"

static struct msy_mesh_link *round_link(struct msy_mesh *mesh)
{
    struct msy_mesh_link *link =
        mesh->pace->round.link != 0 ? msy_mesh_link_find(mesh, mesh->pace->round.link) : NULL;
    return link != NULL && link->state == MSY_LINK_LIVE ? link : NULL;
}

static uint64_t round_left(uint64_t most, uint64_t spent)
{
    return spent < most ? most - spent : 0;
}

/* Ends the round with this peer: counts what was spent, and whether something is left. */
static void round_leave(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    struct msy_pace_round *round = &mesh->pace->round;
    round->in_bytes += link->pace->terms.got_bytes - round->in_before;
    round->out_bytes += link->pace->terms.sent_bytes - round->out_before;
    round->link = 0;
    round->more = round->more || link->pace->terms.cut;
    for (uint32_t i = 0; i < link->channels_count; i++) {
        const struct msy_channel *channel = link->channels[i];
        const bool one_way = channel->state == MSY_CHANNEL_LISTENS || /* Our changes are left, */
                             channel->refused == MESHSYNC_REFUSAL_PENDING; /* or the peer's. */
        round->more = round->more || one_way ||
                      (msy_channel_is(channel, MSY_WAY_IN) && !msy_want_is_through(channel));
    }
    link->pace->terms.out_bytes = 0;
    if (link->state == MSY_LINK_LIVE) {
        msy_pace_metered_tell(mesh, link, 0, false);
    }
}

static void round_enter(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    struct msy_pace_round *round = &mesh->pace->round;
    round->link = link->number;
    round->through_ms = 0;
    round->peers += 1;
    round->in_before = link->pace->terms.got_bytes;
    round->out_before = link->pace->terms.sent_bytes;
    link->pace->terms.round = round->id;
    link->pace->terms.answered = false;
    link->pace->terms.dry_ms = 0;
    link->pace->terms.cut = false;
    link->pace->terms.out_bytes = (int64_t)round_left(round->bytes_max, round->out_bytes);
    msy_show_owed(mesh, link);
    msy_pace_metered_tell(mesh, link, round_left(round->bytes_max, round->in_bytes), true);
    link->ping_out = false; /* The answer to this ping counts. */
    if (link->state == MSY_LINK_LIVE) {
        msy_session_ping(mesh, link);
    }
    msy_want_again(mesh, link);
    msy_mesh_link_wake(mesh, &link->serve_at_ms, mesh->now_ms);
}

/* Do we know the peer's vector in every space that it tells us of, and is nothing on its way? */
static bool round_through(struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    bool through = link->pace->terms.answered && !msy_roll_is_under_way(mesh, link);
    for (uint32_t i = 0; i < link->channels_count && through; i++) {
        const struct msy_channel *channel = link->channels[i];
        through = !channel->serving && !channel->fetching && msy_submit_is_idle(channel) &&
                  (!msy_channel_is(channel, MSY_WAY_IN) || channel->told);
    }
    return through;
}

/* Finds a peer that had no turn in this round and shares a space that can be synced. *soon_ms: when
 * the turn may come of a peer that was asked a moment ago. */
static struct msy_mesh_link *round_next(struct msy_mesh *mesh, uint64_t *soon_ms)
{
    *soon_ms = MSY_NEVER;
    for (uint32_t i = 0; i < mesh->links_count; i++) {
        struct msy_mesh_link *link = mesh->links[i];
        if (link->state != MSY_LINK_LIVE || link->pace->terms.round == mesh->pace->round.id ||
            (link->features & MSY_FEATURE_TERMS) == 0) {
            continue;
        }
        bool common = false;
        for (uint32_t k = 0; k < link->channels_count; k++) {
            const struct msy_channel *channel = link->channels[k];
            common = common || (msy_channel_is(channel, MSY_WAY_IN) && channel->told) ||
                     (channel->rejoined && channel->state == MSY_CHANNEL_TELLS);
        }
        uint64_t at_ms = link->pace->terms.asked_ms + 2 * MSY_PACE_METERED_AGAIN_MS;
        if (common && (link->pace->terms.asked_ms == 0 || at_ms <= mesh->now_ms)) {
            return link;
        }
        *soon_ms = common ? msy_min_u64(*soon_ms, at_ms) : *soon_ms;
    }
    return NULL;
}

void msy_pace_round_start(struct msy_mesh *mesh, const struct msy_mesh_event *event)
{
    struct msy_pace_round *round = &mesh->pace->round;
    if (event->id == round->id || (round->id != 0 && !round->done)) {
        return; /* The round is known. Or another one runs, and the caller will ask again. */
    }
    *round = (struct msy_pace_round){
        .id = event->id, .bytes_max = event->out_bytes, .ends_ms = mesh->now_ms + event->lsn_last};
}

/* Ends the round with the current peer if they are through. False: they are not. */
static bool round_free(struct msy_mesh *mesh, bool late)
{
    struct msy_pace_round *round = &mesh->pace->round;
    struct msy_mesh_link *link = round_link(mesh);
    if (link == NULL) {
        round->more = round->more || round->link != 0; /* The peer is gone. */
        round->link = 0;
        return true;
    }
    if (!round_through(mesh, link)) {
        round->through_ms = 0;
    } else if (round->through_ms == 0) {
        round->through_ms = mesh->now_ms; /* The last changes may not be committed yet. */
    }
    if (!late &&
        (round->through_ms == 0 || mesh->now_ms < round->through_ms + MSY_PACE_ROUND_REST_MS)) {
        return false;
    }
    round_leave(mesh, link);
    return true;
}

void msy_pace_round_look(struct msy_mesh *mesh)
{
    struct msy_pace_round *round = &mesh->pace->round;
    if (round->id == 0 || round->done) {
        return;
    }
    bool late = mesh->now_ms >= round->ends_ms;
    if (round_free(mesh, late)) {
        bool spent = round->in_bytes >= round->bytes_max && round->out_bytes >= round->bytes_max;
        uint64_t soon_ms = MSY_NEVER;
        struct msy_mesh_link *next = late || spent ? NULL : round_next(mesh, &soon_ms);
        if (next != NULL) {
            round_enter(mesh, next);
        } else if (soon_ms != MSY_NEVER) {
            round->at_ms = soon_ms;
            return;
        } else if (late || round->peers > 0) {
            round->done = true;
            round->at_ms = MSY_NEVER;
            mesh->held = true; /* Callers that wait look again. */
            return;
        }
    }
    round->at_ms =
        round->through_ms != 0 ? round->through_ms + MSY_PACE_ROUND_REST_MS : round->ends_ms;
    round->at_ms = msy_min_u64(round->at_ms, round->ends_ms);
}

meshsync_status msy_pace_round_get(const struct msy_mesh *mesh, uint64_t id,
                                   struct msy_pace_round *round)
{
    *round = mesh->pace->round;
    return mesh->pace->round.id == id ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND;
}

/* --- new terms ------------------------------------------------------------------------------- */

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
        link->heard_ms = mesh->now_ms; /* The peer may rightly have been silent for long. */
        link->pace->terms.dry_ms = 0;
        msy_pace_metered_tell(mesh, link, 0, true);
        msy_want_again(mesh, link);
        msy_mesh_link_wake(mesh, &link->beat_at_ms, mesh->now_ms);
        msy_mesh_link_wake(mesh, &link->serve_at_ms, mesh->now_ms);
    }
}

meshsync_status msy_pace_round_on_terms(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                        meshsync_bytes content)
{
    uint64_t numbers[4];
    if ((link->features & MSY_FEATURE_TERMS) == 0 ||
        !msy_message_get_numbers(content, numbers, 4) || numbers[0] > MSY_RANK_COUNT ||
        numbers[1] > MSY_RATE_BYTES_MAX || numbers[2] > MSY_BEAT_MS_MAX || numbers[3] > 1) {
        return MESHSYNC_E_PROTOCOL;
    }
    link->pace->terms.ranks = (uint32_t)numbers[0];
    link->pace->terms.in_bytes = (int64_t)numbers[1];
    link->peer_beat_ms = numbers[2];
    msy_mesh_link_wake(mesh, &link->beat_at_ms, mesh->now_ms);
    msy_mesh_link_wake(mesh, &link->serve_at_ms, mesh->now_ms);
    if (numbers[3] == 0 ||
        (link->pace->terms.again_ms != 0 &&
         mesh->now_ms - link->pace->terms.again_ms < MSY_PACE_METERED_AGAIN_MS)) {
        return MESHSYNC_OK;
    }
    link->pace->terms.again_ms = mesh->now_ms;
    link->pace->terms.dry_ms = 0;
    msy_show_owed(mesh, link); /* Then the peer knows what to ask for. */
    msy_want_again(mesh, link);
    return MESHSYNC_OK;
}

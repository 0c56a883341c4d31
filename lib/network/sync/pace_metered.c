/* SPDX-License-Identifier: Apache-2.0 */
/* Enforces the priority limits and byte budgets of a metered link, and announces them to the peer
 * in a TERMS message. */
#include "sync/pace_metered.h"

#include "peer/peer.h"
#include "sync/pace.h"

/* Delay before we request changes again from a peer that has reached its metering limit. */
#define MSY_METERED_ASK_MS 600000u

/* Returns the number of priority levels that this node's metering mode allows, counting from the
 * highest. A sync round may send lower priorities too. */
static uint32_t terms_ranks(const struct msy_mesh *mesh)
{
    if (mesh->metered == MESHSYNC_METERED_NOT) {
        return MSY_RANK_COUNT;
    }
    return mesh->metered == MESHSYNC_METERED_CRITICAL ? MSY_RANK_CRITICAL + 1 : 0;
}

void msy_pace_metered_send_terms(struct msy_mesh *mesh, struct msy_mesh_link *link, uint64_t bytes,
                                 bool again)
{
    uint64_t beat_ms = mesh->metered == MESHSYNC_METERED_NOT ? 0 : MSY_METERED_HEARTBEAT_MS;
    const bool turn = msy_pace_metered_is_round(mesh, link); /* It must notice a lost link soon. */
    beat_ms = turn ? msy_min_u64(beat_ms, mesh->keepalive_ms) : beat_ms;
    const uint64_t numbers[4] = {terms_ranks(mesh), bytes, beat_ms, again ? 1 : 0};
    if (link->state == MSY_LINK_LIVE) {
        link->pace->terms.asked_ms = again ? mesh->now_ms : link->pace->terms.asked_ms;
        link->heartbeat_announced = mesh->metered != MESHSYNC_METERED_NOT && !turn;
        msy_session_numbers(mesh, link, MSY_MESSAGE_TERMS, numbers, 4);
    }
}

void msy_pace_metered_start(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    link->pace->terms = (struct msy_pace_metered){.ranks = MSY_RANK_COUNT};
    if (mesh->metered != MESHSYNC_METERED_NOT) {
        msy_pace_metered_send_terms(mesh, link, 0, false);
    }
}

uint64_t msy_pace_metered_room(const struct msy_mesh *mesh, const struct msy_mesh_link *link,
                               enum msy_rank rank)
{
    const struct msy_pace_metered *terms = &link->pace->terms;
    const int64_t in = (uint32_t)rank < terms->ranks ? INT64_MAX : terms->in_bytes;
    const int64_t out = (uint32_t)rank < terms_ranks(mesh) ? INT64_MAX : terms->out_bytes;
    return in > 0 && out > 0 ? msy_min_u64((uint64_t)in, (uint64_t)out) : 0;
}

bool msy_pace_metered_may(const struct msy_mesh *mesh, const struct msy_mesh_link *link,
                          enum msy_rank rank)
{
    return msy_pace_metered_room(mesh, link, rank) > 0;
}

void msy_pace_metered_spend(struct msy_mesh_link *link, uint64_t bytes)
{
    struct msy_pace_metered *terms = &link->pace->terms;
    terms->sent_bytes += bytes;
    terms->in_bytes -= (int64_t)bytes;
    terms->out_bytes -= (int64_t)bytes;
}

void msy_pace_metered_refund(struct msy_mesh_link *link, uint64_t bytes)
{
    struct msy_pace_metered *terms = &link->pace->terms;
    terms->sent_bytes -= msy_min_u64(bytes, terms->sent_bytes);
    terms->in_bytes += (int64_t)bytes;
    terms->out_bytes += (int64_t)bytes;
}

void msy_pace_metered_answered(struct msy_mesh_link *link)
{
    link->pace->terms.answered = true;
}

void msy_pace_metered_got(struct msy_mesh_link *link, uint64_t bytes)
{
    link->pace->terms.got_bytes += bytes;
}

void msy_pace_metered_resume(struct msy_mesh_link *link)
{
    link->pace->terms.paused_ms = 0;
}

void msy_pace_metered_pause(const struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    link->pace->terms.paused_ms = msy_link_is_metered(mesh, link) ? mesh->now_ms : 0;
}

void msy_pace_metered_cut(struct msy_mesh_link *link)
{
    link->pace->terms.cut = true;
}

bool msy_pace_metered_is_round(const struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    return link->number == mesh->pace->round.link;
}

bool msy_pace_metered_may_request(const struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    const uint64_t paused_ms = link->pace->terms.paused_ms;
    return (paused_ms == 0 || mesh->now_ms - paused_ms >= MSY_METERED_ASK_MS) &&
           msy_pace_metered_allows(mesh, link);
}

bool msy_pace_metered_allows(const struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    return terms_ranks(mesh) > 0 || msy_pace_metered_is_round(mesh, link);
}

void msy_pace_metered_content(struct msy_mesh *mesh, uint64_t in_bytes, uint64_t out_bytes)
{
    struct msy_pace_round *round = &mesh->pace->round;
    if (round->id != 0 && !round->done) {
        round->in_bytes += in_bytes;
        round->out_bytes += out_bytes;
        round->idle_ms = 0;
    }
}

uint64_t msy_pace_metered_content_budget(struct msy_mesh *mesh, uint64_t *in_bytes,
                                         uint64_t *out_bytes)
{
    const struct msy_pace_round *round = &mesh->pace->round;
    const struct msy_mesh_link *link =
        round->link != 0 ? msy_mesh_link_find(mesh, round->link) : NULL;
    *in_bytes = *out_bytes = mesh->metered == MESHSYNC_METERED_NOT ? UINT64_MAX : 0;
    if (mesh->metered == MESHSYNC_METERED_NOT || link == NULL || !round->contents) {
        return 0;
    }
    const uint64_t got = round->in_bytes + link->pace->terms.got_bytes - round->in_before;
    const uint64_t sent = round->out_bytes + link->pace->terms.sent_bytes - round->out_before;
    *in_bytes = round->bytes_max - msy_min_u64(got, round->bytes_max);
    *out_bytes = round->bytes_max - msy_min_u64(sent, round->bytes_max);
    return round->id;
}

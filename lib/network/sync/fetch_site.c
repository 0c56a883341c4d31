/* SPDX-License-Identifier: Apache-2.0 */
/* Before a node asks a distant peer, it sends a CLAIM to its local peers and waits briefly for
 * theirs. The winner fetches, and the others get the data from it. A claim lasts only while bytes
 * arrive. A wrong guess about the site costs time or traffic, but never data. */
#include "sync/fetch_site.h"

#include <string.h>

#include "sync/compare_vector_advertise.h"
#include "sync/fetch.h"
#include "sync/fetch_missing.h"
#include "sync/fetch_state.h"
#include "sync/serve_catch_up.h"

enum {
    SITE_LOCAL_MS = 15,      /* A local peer has answered faster than this, even over Wi-Fi. */
    SITE_BUSY_MS = 60,       /* A slower one up to this time may only be busy. */
    SITE_DISTANT_MS = 10,    /* A distant peer needs this much longer than */
    SITE_DISTANT_TIMES = 4,  /* this many local round trips. */
    SITE_PING_MS = 1000,     /* Age at which an active link's round trip is measured again. */
    SITE_PINGS_MIN = 5,      /* A node that is starting may answer the first PINGs late. */
    SITE_ELECT_MS_MAX = 100, /* Longest wait for competing claims. */
    SITE_RENEW_MS = 1000,    /* A claim is repeated at this interval, */
    SITE_LEASE_MS = 3000,    /* and expires after this time. */
    SITE_FRUITLESS_MAX = 3   /* A peer is no source after this many streams without news. */
};

/* The element of an UPLINK message. */
enum { SITE_UPLINK_OWN = 0, SITE_UPLINK_SHARED = 1, SITE_UPLINK_STOP = 2 };

/* --- recognizing the site --------------------------------------------------------------------- */

static bool site_is_local(const struct msy_mesh_link *link)
{
    return (link->features & MSY_FEATURE_SITE) != 0 && link->fetch->rtt_min_ms < SITE_LOCAL_MS;
}

static bool site_may_be_local(const struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    return (link->features & MSY_FEATURE_SITE) != 0 && link->fetch->rtt_min_ms < SITE_BUSY_MS &&
           !msy_link_is_metered(mesh, link);
}

bool msy_site_is_nearer(const struct msy_mesh_link *local, const struct msy_mesh_link *link)
{
    const uint64_t rtt_ms = link->fetch->rtt_ms;
    return site_is_local(local) &&
           rtt_ms >= SITE_DISTANT_MS + SITE_DISTANT_TIMES * local->fetch->rtt_min_ms &&
           (link->fetch->rtt_min_ms >= SITE_LOCAL_MS ||
            rtt_ms > SITE_BUSY_MS + 2 * local->fetch->rtt_ms);
}

bool msy_site_is_shared(const struct msy_channel *channel)
{
    return channel->fetch->site.told_shared || channel->fetch->site.peer_shared;
}

bool msy_site_withholds(const struct msy_channel *channel)
{
    return msy_site_is_shared(channel) && channel->fetch->pruned.count == 0;
}

/* Iterates over the peers that may be local, and from which this node accepts changes. */
static struct msy_channel *site_next(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                                     uint32_t *at, struct msy_mesh_link **link)
{
    struct msy_channel *channel = NULL;
    do {
        channel = msy_channel_next(mesh, space->number, MSY_DIR_IN, at, link);
    } while (channel != NULL && !site_may_be_local(mesh, *link));
    return channel;
}

static const struct msy_mesh_link *site_nearest(struct msy_mesh *mesh,
                                                const struct msy_mesh_space *space)
{
    const uint32_t number = space->fetch->site.nearest;
    const struct msy_mesh_link *link = number != 0 ? msy_mesh_link_find(mesh, number) : NULL;
    return link != NULL && link->state == MSY_LINK_LIVE ? link : NULL;
}

/* A metered link is left out, because its sync round ends when it falls silent. */
static bool site_is_uplink(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                           const struct msy_mesh_link *link)
{
    const struct msy_mesh_link *nearest = site_nearest(mesh, space);
    return nearest != NULL && msy_site_is_nearer(nearest, link) && !msy_link_is_metered(mesh, link);
}

static void site_send_uplink(struct msy_mesh *mesh, struct msy_mesh_link *link,
                             const struct msy_channel *channel, uint64_t word)
{
    const uint64_t numbers[2] = {channel->ours, word};
    msy_session_numbers(mesh, link, MSY_MESSAGE_UPLINK, numbers, 2);
}

static void site_tell_shared(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                             struct msy_mesh_link *link, struct msy_channel *channel)
{
    struct msy_site_channel *site = &channel->fetch->site;
    const bool stays = site->told_shared && site_nearest(mesh, space) != NULL &&
                       link->fetch->rtt_ms >= SITE_LOCAL_MS; /* Jitter changes nothing. */
    const bool shared = stays || site_is_uplink(mesh, space, link);
    if (shared != site->told_shared && (link->features & MSY_FEATURE_SITE) != 0) {
        site->told_shared = shared;
        msy_mesh_log(mesh, MSY_LOG_DEBUG, link, space->number, "link %u: %s uplink of this site",
                     link->number, shared ? "an" : "no longer an");
        site_send_uplink(mesh, link, channel, shared ? SITE_UPLINK_SHARED : SITE_UPLINK_OWN);
    }
}

/* Finds the nearest local peer, and compares all links with it. */
static void site_survey(struct msy_mesh *mesh, const struct msy_mesh_space *space)
{
    uint32_t at = 0;
    struct msy_mesh_link *link = NULL;
    const struct msy_mesh_link *nearest = NULL;
    struct msy_channel *channel = NULL;
    while (site_next(mesh, space, &at, &link) != NULL) {
        if (site_is_local(link) &&
            (nearest == NULL || link->fetch->rtt_ms < nearest->fetch->rtt_ms)) {
            nearest = link;
        }
    }
    space->fetch->site.nearest = nearest != NULL ? nearest->number : 0;
    at = 0;
    while ((channel = msy_channel_next(mesh, space->number, MSY_DIR_IN, &at, &link)) != NULL) {
        site_tell_shared(mesh, space, link, channel);
    }
}

static void site_survey_if_lost(struct msy_mesh *mesh, const struct msy_mesh_space *space)
{
    if (space->fetch->site.nearest != 0 && site_nearest(mesh, space) == NULL) {
        site_survey(mesh, space);
    }
}

/* Visits the other links only if the nearest peer changes, because a hub has thousands. */
static void site_compare(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                         struct msy_mesh_link *link, struct msy_channel *channel)
{
    site_survey_if_lost(mesh, space);
    const struct msy_mesh_link *nearest = site_nearest(mesh, space);
    if (site_is_local(link) && !msy_link_is_metered(mesh, link) &&
        (nearest == NULL || link->fetch->rtt_ms < nearest->fetch->rtt_ms)) {
        site_survey(mesh, space);
    } else {
        site_tell_shared(mesh, space, link, channel);
    }
}

void msy_site_sample(struct msy_mesh *mesh, struct msy_mesh_link *link, uint64_t rtt_ms)
{
    struct msy_fetch_link *fetch = link->fetch;
    const uint64_t before_ms = fetch->rtt_ms;
    fetch->rtt_min_ms = msy_min_u64(fetch->rtt_min_ms, rtt_ms);
    fetch->rtt_ms = msy_min_u64(fetch->rtt_last_ms, rtt_ms);
    fetch->rtt_last_ms = rtt_ms;
    for (uint32_t i = 0; i < link->channels_count && fetch->rtt_ms != before_ms; i++) {
        struct msy_channel *channel = link->channels[i];
        const struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
        if (space != NULL && space->fetch->site.nearest == link->number) {
            site_survey(mesh, space);
        } else if (space != NULL && msy_channel_is(channel, MSY_DIR_IN)) {
            site_compare(mesh, space, link, channel);
        }
    }
}

void msy_site_heard(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                    struct msy_mesh_link *link, struct msy_channel *channel)
{
    struct msy_site_space *site = &space->fetch->site;
    site_compare(mesh, space, link, channel);
    const bool unsure =
        (link->features & MSY_FEATURE_SITE) != 0 && link->ping_number < SITE_PINGS_MIN;
    if (!(site_is_local(link) || unsure) || space->links_count < 2 ||
        msy_link_is_metered(mesh, link)) {
        return;
    }
    /* A busy link has no heartbeats, which would show that it has become slow. */
    if (!link->ping_out && link->ping_number > 0 && mesh->now_ms - link->ping_ms >= SITE_PING_MS) {
        msy_session_ping(mesh, link);
    }
    /* A new local peer must hear of our claims before it makes its own. */
    if (site->at_ms != MSY_NEVER && channel->fetch->site.told_ms == 0 &&
        site_may_be_local(mesh, link)) {
        msy_space_wake(mesh, space, &site->at_ms, mesh->now_ms);
    }
}

/* --- deciding who fetches --------------------------------------------------------------------- */

/* `tries` counts the failed requests for the changes in question. */
static bool site_delivers(const struct msy_mesh *mesh, const struct msy_mesh_link *link,
                          const struct msy_channel *channel, uint32_t tries)
{
    return channel->fetch->gap.count == 0 &&
           msy_min_u64(tries, channel->fetch->fruitless) < SITE_FRUITLESS_MAX &&
           (!channel->fetching || msy_fetch_stall_ms(mesh, link, channel) > mesh->now_ms);
}

struct msy_channel *msy_site_source(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                                    const struct msy_want *want, uint32_t tries,
                                    struct msy_mesh_link **link)
{
    const struct msy_mesh_link *uplink = *link;
    if (!site_is_uplink(mesh, space, uplink)) {
        return NULL;
    }
    const struct msy_tip *own = msy_vector_get(&space->vector, &want->tip.actor);
    uint64_t seq = own != NULL ? own->seq : 0;
    uint32_t at = 0;
    struct msy_mesh_link *local = NULL;
    struct msy_channel *channel = NULL;
    struct msy_channel *best = NULL;
    while ((channel = site_next(mesh, space, &at, &local)) != NULL) {
        const struct msy_tip *theirs = msy_vector_get(&channel->durable, &want->tip.actor);
        /* The peer that has fetched for the site may be too busy to look near. */
        const bool fetched = local != uplink &&
                             msy_vector_get(&channel->fetch->site.claims, &want->tip.actor) != NULL;
        if (theirs != NULL && theirs->seq > seq && channel->vector_known &&
            (fetched || msy_site_is_nearer(local, uplink)) &&
            site_delivers(mesh, local, channel, tries)) {
            seq = theirs->seq;
            best = channel;
            *link = local;
        }
    }
    return best;
}

static bool site_holds(const struct msy_mesh *mesh, const struct msy_claim *claim)
{
    return claim->until_ms > mesh->now_ms;
}

/* Returns true if the local peer has a better claim to the tip than ours. */
static bool site_peer_wins(const struct msy_mesh *mesh, const struct msy_mesh_space *space,
                           const struct msy_mesh_link *local, const struct msy_site_channel *theirs,
                           const struct msy_claim *claim)
{
    if (!site_holds(mesh, claim)) {
        return true;
    }
    if (theirs->running != space->fetch->site.running) {
        return theirs->running;
    }
    return memcmp(local->device, mesh->device, sizeof mesh->device) < 0;
}

/* Returns true if a local peer is to fetch the tip instead of this node. */
static bool site_yields(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                        const struct msy_mesh_link *link, const struct msy_tip *tip,
                        const struct msy_claim *claim)
{
    uint32_t at = 0;
    struct msy_mesh_link *local = NULL;
    const struct msy_channel *channel = NULL;
    while (mesh->now_ms < claim->patient_ms &&
           (channel = site_next(mesh, space, &at, &local)) != NULL) {
        const struct msy_site_channel *theirs = &channel->fetch->site;
        const struct msy_tip *claimed = msy_vector_get(&theirs->claims, &tip->actor);
        if (local == link || claimed == NULL ||
            2 * local->fetch->rtt_min_ms > link->fetch->rtt_ms) {
            continue;
        }
        /* A peer that has just stopped gets time to announce the result. After an outage it may
         * have a part of a change, and gets time to reconnect too. */
        const bool resumes = theirs->running && theirs->heard_ms > space->fetch->site.ran_ms &&
                             !msy_channel_advertises(channel, claimed) &&
                             (mesh->now_ms < link->live_ms + SITE_LEASE_MS ||
                              mesh->now_ms < theirs->heard_ms + 2 * SITE_RENEW_MS);
        if ((theirs->until_ms > mesh->now_ms || resumes) &&
            site_peer_wins(mesh, space, local, theirs, claim)) {
            return true;
        }
    }
    return false;
}

/* A stream for an unknown actor includes its earlier epochs, which a local peer may be sending. */
static bool site_is_catching_up(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                                const struct msy_mesh_link *link, const struct msy_tip *tip)
{
    uint32_t at = 0;
    struct msy_mesh_link *local = NULL;
    const struct msy_channel *channel = NULL;
    while (msy_vector_get(&space->vector, &tip->actor) == NULL &&
           (channel = site_next(mesh, space, &at, &local)) != NULL) {
        if ((channel->fetching || channel->fetch->in_flight > 0) && !channel->fetch->exhausted &&
            msy_site_is_nearer(local, link) && site_delivers(mesh, local, channel, UINT32_MAX)) {
            return true;
        }
    }
    return false;
}

uint64_t msy_site_ask_ms(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                         const struct msy_mesh_link *link, const struct msy_tip *tip,
                         struct msy_claim *claim)
{
    struct msy_site_space *site = &space->fetch->site;
    site_survey_if_lost(mesh, space);
    if (!site_is_uplink(mesh, space, link)) { /* A local peer may connect during the transfer. */
        msy_space_wake(mesh, space, &site->at_ms, mesh->now_ms + MSY_SITE_CHECK_MS);
        return mesh->now_ms;
    }
    if (site_yields(mesh, space, link, tip, claim) ||
        (mesh->now_ms < claim->patient_ms && site_is_catching_up(mesh, space, link, tip))) {
        claim->until_ms = 0;
        return mesh->now_ms + MSY_SITE_CHECK_MS;
    }
    if (claim->until_ms == 0) { /* Only arriving bytes revive an expired claim. */
        claim->ask_ms = mesh->now_ms + msy_min_u64(link->fetch->rtt_ms / 2, SITE_ELECT_MS_MAX);
        claim->until_ms = mesh->now_ms + SITE_LEASE_MS;
    }
    msy_space_wake(mesh, space, &site->at_ms, mesh->now_ms);
    return claim->ask_ms;
}

struct msy_tip msy_site_image_tip(const uint8_t *id)
{
    struct msy_tip tip = {.seq = 1};
    memcpy(tip.actor.id, id, sizeof tip.actor.id);
    return tip;
}

/* --- maintaining claims ----------------------------------------------------------------------- */

static void site_extend(const struct msy_mesh *mesh, struct msy_claim *claim)
{
    claim->until_ms = mesh->now_ms + 2 * SITE_RENEW_MS;
}

/* Returns true while this node downloads or installs an image for its site. */
static bool site_review_image(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    struct msy_download *download = &space->fetch->download;
    const struct msy_mesh_link *link =
        download->link != 0 ? msy_mesh_link_find(mesh, download->link) : NULL;
    bool moves = download->state == MSY_DOWNLOAD_INSTALLING && site_holds(mesh, &download->claim);
    if (link != NULL && site_is_uplink(mesh, space, link)) {
        const struct msy_channel *channel = msy_channel_find(link, space->number);
        moves = download->in_flight > 0 ||
                (channel != NULL && msy_fetch_stall_ms(mesh, link, channel) > mesh->now_ms);
        download->yields = site_yields(mesh, space, link, &download->claimed, &download->claim);
    }
    if (link != NULL && download->yields) {
        download->claim.until_ms = 0;
        msy_space_wake(mesh, space, &space->offers_at_ms, mesh->now_ms);
        return false;
    }
    if (moves) {
        site_extend(mesh, &download->claim);
    }
    return moves;
}

/* Extends the claim of a requested tip, or stops its stream if a local peer has a better claim. */
static void site_review_stream(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                               struct msy_want *want)
{
    struct msy_mesh_link *link = msy_mesh_link_find(mesh, want->link);
    struct msy_channel *channel = link != NULL ? msy_channel_find(link, space->number) : NULL;
    if (channel == NULL || !channel->fetching || !site_is_uplink(mesh, space, link)) {
        return;
    }
    struct msy_fetch_channel *fetch = channel->fetch;
    if (!site_yields(mesh, space, link, &want->tip, &want->claim)) {
        if (site_delivers(mesh, link, channel, want->tries)) {
            site_extend(mesh, &want->claim);
        }
        return;
    }
    want->claim.until_ms = 0;
    if ((link->features & MSY_FEATURE_SITE) != 0 && fetch->site.stopped != fetch->asked) {
        fetch->site.stopped = fetch->asked;
        site_send_uplink(mesh, link, channel, SITE_UPLINK_STOP);
    }
}

/* Lists the claims of this node, and decides whether it counts as running. */
static meshsync_status site_list(struct msy_mesh *mesh, struct msy_mesh_space *space,
                                 struct msy_vector *tips)
{
    struct msy_fetch_space *fetch = space->fetch;
    meshsync_status status = MESHSYNC_OK;
    const bool image = site_review_image(mesh, space);
    bool running = false;
    if (site_holds(mesh, &fetch->download.claim)) {
        running = msy_fetch_image_is_pending(space);
        status = msy_vector_raise(tips, &fetch->download.claimed);
    }
    for (uint32_t i = 0; i < fetch->wants_count && status == MESHSYNC_OK; i++) {
        struct msy_want *want = &fetch->wants[i];
        const bool underway = image || fetch->parts != NULL ||
                              msy_vector_get(&fetch->in_flight, &want->tip.actor) != NULL;
        if (underway && site_holds(mesh, &want->claim)) {
            site_extend(mesh, &want->claim);
        }
        if (want->link != 0) {
            site_review_stream(mesh, space, want);
        }
        if (site_holds(mesh, &want->claim) && tips->count < MSY_MESSAGE_TIPS_MAX) {
            running = running || underway || want->link != 0;
            status = msy_vector_raise(tips, &want->tip);
        }
    }
    fetch->site.running = running;
    fetch->site.ran_ms = running ? mesh->now_ms : fetch->site.ran_ms;
    return status;
}

static void site_tell_claims(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                             const struct msy_vector *tips)
{
    const uint64_t running = space->fetch->site.running ? 1 : 0;
    uint64_t sum = running;
    uint32_t at = 0;
    struct msy_mesh_link *link = NULL;
    struct msy_channel *channel = NULL;
    for (uint32_t i = 0; i < tips->count; i++) {
        sum ^= msy_get_be64(tips->tips[i].actor.id);
    }
    while ((channel = msy_channel_next(mesh, space->number, MSY_DIR_OUT, &at, &link)) != NULL) {
        struct msy_site_channel *site = &channel->fetch->site;
        const bool renews = tips->count > 0 && mesh->now_ms - site->told_ms >= SITE_RENEW_MS;
        if (!site_may_be_local(mesh, link)) {
            continue;
        }
        if (sum != site->told_sum || renews) {
            msy_advertise_flush(mesh, link); /* The peer must first know what has arrived. */
            msy_session_wrote(mesh, link,
                              msy_message_put_tips(&link->plain, MSY_MESSAGE_CLAIM, channel->ours,
                                                   running, tips->tips, tips->count));
        } else if (tips->count > 0) {
            continue;
        }
        site->told_sum = sum;
        site->told_ms = mesh->now_ms;
    }
}

/* A slow uplink can look local while it is idle. During a transfer, the age of an unanswered PING
 * shows its queue. */
static void site_probe(struct msy_mesh *mesh, const struct msy_mesh_space *space)
{
    uint32_t at = 0;
    struct msy_mesh_link *link = NULL;
    const struct msy_channel *channel = NULL;
    while (space->fetch->site.nearest != 0 && space->links_count > 1 &&
           (channel = site_next(mesh, space, &at, &link)) != NULL) {
        const uint64_t age_ms = mesh->now_ms - link->ping_ms;
        if (age_ms < MSY_SITE_CHECK_MS ||
            !(channel->fetching || link->number == space->fetch->download.link)) {
            continue;
        }
        if (!link->ping_out) {
            msy_session_ping(mesh, link);
        } else if (age_ms > link->fetch->rtt_ms && link->moved_ms > link->ping_ms) {
            msy_site_sample(mesh, link, age_ms);
        }
    }
}

void msy_site_due(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    struct msy_fetch_space *fetch = space->fetch;
    struct msy_vector tips;
    msy_vector_init(&tips, mesh->alloc);
    site_survey_if_lost(mesh, space);
    site_probe(mesh, space);
    const meshsync_status status = site_list(mesh, space, &tips);
    if (status == MESHSYNC_OK) {
        site_tell_claims(mesh, space, &tips);
    }
    bool active = tips.count > 0 || msy_fetch_image_is_pending(space);
    for (uint32_t i = 0; i < fetch->wants_count && !active; i++) {
        active = fetch->wants[i].link != 0;
    }
    if (active) {
        msy_space_wake(mesh, space, &fetch->site.at_ms, mesh->now_ms + MSY_SITE_CHECK_MS);
    }
    msy_vector_fini(&tips);
    msy_mesh_fail(mesh, status);
}

/* --- messages --------------------------------------------------------------------------------- */

meshsync_status msy_site_on_claim(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                  meshsync_bytes content)
{
    struct msy_tips tips;
    struct msy_tip tip;
    struct msy_channel *channel = NULL;
    if ((link->features & MSY_FEATURE_SITE) == 0 || !msy_message_get_tips(content, &tips)) {
        return MESHSYNC_E_PROTOCOL;
    }
    meshsync_status status = msy_channel_slot(link, tips.channel, MSY_DIR_IN, &channel);
    if (status != MESHSYNC_OK || channel == NULL) {
        return status;
    }
    struct msy_site_channel *site = &channel->fetch->site;
    site->until_ms = 0;
    if (tips.count > 0) { /* Otherwise the withdrawn claims show who may resume. */
        site->heard_ms = mesh->now_ms;
        site->until_ms = mesh->now_ms + SITE_LEASE_MS;
        site->running = tips.number != 0;
        msy_vector_reset(&site->claims);
    }
    while (status == MESHSYNC_OK && msy_tips_next(&tips, &tip)) {
        status = msy_vector_raise(&site->claims, &tip);
    }
    return status;
}

meshsync_status msy_site_on_uplink(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                   meshsync_bytes content)
{
    uint64_t numbers[2];
    struct msy_channel *channel = NULL;
    if ((link->features & MSY_FEATURE_SITE) == 0 || !msy_message_get_numbers(content, numbers, 2)) {
        return MESHSYNC_E_PROTOCOL;
    }
    const meshsync_status status = msy_channel_slot(link, numbers[0], MSY_DIR_OUT, &channel);
    if (status == MESHSYNC_OK && channel != NULL && numbers[1] == SITE_UPLINK_STOP) {
        msy_serve_stop(mesh, link, channel);
    } else if (status == MESHSYNC_OK && channel != NULL) {
        channel->fetch->site.peer_shared = numbers[1] == SITE_UPLINK_SHARED;
    }
    return status;
}

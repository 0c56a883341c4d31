/* SPDX-License-Identifier: Apache-2.0 */
/* Estimates the time from the peers' wall clocks, and raises an alarm if the local clock
 * disagrees. */
#include "presence/peer_time.h"

#include <stdio.h>
#include <string.h>

#include "peer/peer.h"
#include "presence/state.h"

/* Maximum number of peers whose clocks are used to estimate the time. */
#define MSY_PEER_TIME_VOTES_MAX 64u
/* Interval at which the time estimate is recomputed from the peers' clocks. */
#define MSY_PEER_TIME_COUNT_MS 1000u

enum {
    WALL_RTT_MS_MAX = 5000, /* Samples with a longer round trip are too imprecise to use. */
    WALL_JUMP_MS_MIN = 1000 /* Smallest difference that counts as a clock jump. */
};

static int64_t time_offset(uint64_t unix_ms, uint64_t now_ms)
{
    unix_ms = unix_ms < MSY_PEER_TIME_UNIX_MS_MAX ? unix_ms : MSY_PEER_TIME_UNIX_MS_MAX;
    now_ms = now_ms < MSY_PEER_TIME_UNIX_MS_MAX ? now_ms : MSY_PEER_TIME_UNIX_MS_MAX;
    return (int64_t)unix_ms - (int64_t)now_ms;
}

/* True if two clock offsets differ by more than half the allowed clock skew. */
static bool time_apart(const struct msy_peer_time *times, int64_t a, int64_t b)
{
    uint64_t distance = a > b ? (uint64_t)(a - b) : (uint64_t)(b - a);
    uint64_t half = times->ahead_ms_max / 2;
    return distance > (half > WALL_JUMP_MS_MIN ? half : WALL_JUMP_MS_MIN);
}

bool msy_peer_time_sample(struct msy_peer_time_vote *vote, uint64_t peer_unix_ms, uint64_t unix_ms,
                          uint64_t now_ms, uint64_t rtt_ms)
{
    if (rtt_ms > WALL_RTT_MS_MAX || peer_unix_ms > MSY_PEER_TIME_UNIX_MS_MAX) {
        return false;
    }
    vote->known = peer_unix_ms >= MSY_PEER_TIME_UNIX_MS_MIN;
    vote->peer_ms = time_offset(peer_unix_ms, now_ms);
    vote->own_ms = time_offset(unix_ms, now_ms);
    vote->at_ms = now_ms;
    return true;
}

void msy_peer_time_count(struct msy_peer_time *times, struct msy_peer_time_vote *votes,
                         uint32_t count, uint64_t unix_ms, uint64_t now_ms)
{
    uint32_t kept = 0;
    times->own_ms = time_offset(unix_ms, now_ms);
    for (uint32_t i = 0; i < count; i++) { /* Insertion sort, since there are few samples. */
        struct msy_peer_time_vote vote = votes[i];
        uint32_t at = kept;
        if (!vote.known || time_apart(times, vote.own_ms, times->own_ms)) {
            continue;
        }
        for (; at > 0 && votes[at - 1].peer_ms > vote.peer_ms; at--) {
            votes[at] = votes[at - 1];
        }
        votes[at] = vote;
        kept++;
    }
    times->votes = kept;
    times->low_ms = kept > 0 ? votes[(kept - 1) / 2].peer_ms : 0;
    times->high_ms = kept > 0 ? votes[kept / 2].peer_ms : 0;
}

bool msy_peer_time_jumped(const struct msy_peer_time *times, uint64_t unix_ms, uint64_t now_ms)
{
    return time_apart(times, time_offset(unix_ms, now_ms), times->own_ms);
}

struct msy_peer_time_range msy_peer_time_range(const struct msy_peer_time *times, uint64_t unix_ms,
                                               uint64_t now_ms)
{
    struct msy_peer_time_range time = {0};
    if (times->votes == 0 || msy_peer_time_jumped(times, unix_ms, now_ms)) {
        return time;
    }
    /* With a single peer we cannot tell which clock is right. We trust that peer only if the local
     * clock was never set. */
    if (times->votes > 1 || unix_ms < MSY_PEER_TIME_UNIX_MS_MIN) {
        time.at_least_ms = (uint64_t)(times->low_ms + (int64_t)now_ms);
    }
    if (times->votes > 1) {
        time.at_most_ms = (uint64_t)(times->high_ms + (int64_t)now_ms);
    }
    time.agree = unix_ms >= MSY_PEER_TIME_UNIX_MS_MIN &&
                 !time_apart(times, msy_peer_time_ahead_ms(times, unix_ms, now_ms), 0);
    return time;
}

int64_t msy_peer_time_ahead_ms(const struct msy_peer_time *times, uint64_t unix_ms, uint64_t now_ms)
{
    int64_t own_ms = time_offset(unix_ms, now_ms);
    if (times->votes == 0 || msy_peer_time_jumped(times, unix_ms, now_ms)) {
        return 0;
    }
    if (own_ms > times->high_ms) {
        return own_ms - times->high_ms;
    }
    return own_ms < times->low_ms ? own_ms - times->low_ms : 0;
}

/* ---- Integration with the mesh state machine ---- */

/* True if this session's clock sample counts towards the median. Only members count, and each
 * device counts once. */
static bool time_votes(struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    bool member = false;
    if (link->state != MSY_LINK_LIVE || !link->presence->peer_time.known ||
        memcmp(link->device, mesh->device, sizeof mesh->device) == 0 ||
        msy_session_with(mesh, link->device, NULL) != link) {
        return false;
    }
    for (uint32_t i = 0; i < link->channels_count && !member; i++) {
        const struct msy_mesh_space *space = msy_space_find(mesh, link->channels[i]->space);
        member = space != NULL && !space->joining && !link->channels[i]->read_key &&
                 msy_channel_is(link->channels[i], MSY_DIR_OUT);
        /* A joining node also counts the peers whose data it accepts. */
        member = member ||
                 (space != NULL && space->joining && msy_channel_is(link->channels[i], MSY_DIR_IN));
    }
    return member;
}

static void time_collect(struct msy_mesh *mesh)
{
    struct msy_peer_time_vote votes[MSY_PEER_TIME_VOTES_MAX];
    uint32_t count = 0;
    for (uint32_t i = 0; i < mesh->links_count && count < MSY_PEER_TIME_VOTES_MAX; i++) {
        if (time_votes(mesh, mesh->links[i])) {
            votes[count] = mesh->links[i]->presence->peer_time;
            count++;
        }
    }
    msy_peer_time_count(&mesh->presence->peer_time, votes, count, mesh->unix_ms, mesh->now_ms);
}

static void time_check_skew(struct msy_mesh *mesh)
{
    char message[128];
    int64_t ahead_ms =
        msy_peer_time_ahead_ms(&mesh->presence->peer_time, mesh->unix_ms, mesh->now_ms);
    uint64_t off_ms = ahead_ms < 0 ? (uint64_t)-ahead_ms : (uint64_t)ahead_ms;
    if (mesh->presence->peer_time.votes == 0) {
        return;
    }
    if (mesh->presence->clock_off && off_ms <= mesh->presence->peer_time.ahead_ms_max / 2) {
        mesh->presence->clock_off = false;
        msy_log_write(mesh->log, MSY_LOG_INFO, "mesh", "this machine's clock is correct again");
    } else if (!mesh->presence->clock_off && off_ms > mesh->presence->peer_time.ahead_ms_max) {
        mesh->presence->clock_off = true;
        (void)snprintf(message, sizeof message, MSY_PEER_TIME_ALARM " is %llu s %s %s%s",
                       (unsigned long long)(off_ms / 1000), ahead_ms < 0 ? "behind" : "ahead of",
                       mesh->presence->peer_time.votes > 1 ? "its peers'" : "its only peer's",
                       ahead_ms > 0 && mesh->presence->peer_time.votes > 1 ? ": commits are refused"
                                                                           : "");
        msy_effect_alarm(mesh, NULL, 0, message);
    }
}

/* Requests a new clock sample from every peer. Called after the local clock has jumped or the
 * machine was suspended. */
static void time_ask_all(struct msy_mesh *mesh)
{
    for (uint32_t i = 0; i < mesh->links_count; i++) {
        if (mesh->links[i]->state == MSY_LINK_LIVE) {
            mesh->links[i]->clock_at_ms = mesh->now_ms;
            msy_session_ping(mesh, mesh->links[i]);
        }
    }
}

void msy_peer_time_check(struct msy_mesh *mesh)
{
    bool jumped = msy_peer_time_jumped(&mesh->presence->peer_time, mesh->unix_ms, mesh->now_ms);
    if (mesh->presence->peer_time.ahead_ms_max == 0 ||
        (!jumped && mesh->now_ms < mesh->presence->peer_time_at_ms)) {
        return;
    }
    mesh->presence->peer_time_at_ms = mesh->now_ms + MSY_PEER_TIME_COUNT_MS;
    time_collect(mesh);
    if (jumped) {
        time_ask_all(mesh);
    }
    time_check_skew(mesh);
}

void msy_peer_time_start(const struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    link->clock_at_ms = mesh->presence->peer_time.ahead_ms_max > 0 ? mesh->now_ms : MSY_NEVER;
}

void msy_peer_time_on_pong(struct msy_mesh *mesh, struct msy_mesh_link *link, uint64_t peer_unix_ms)
{
    if (msy_peer_time_sample(&link->presence->peer_time, peer_unix_ms, mesh->unix_ms, mesh->now_ms,
                             mesh->now_ms - link->ping_ms)) {
        if (mesh->presence->peer_time.votes < MSY_PEER_TIME_VOTES_MAX) {
            mesh->presence->peer_time_at_ms = 0; /* Among many votes, one can wait. */
        }
        if (link->clock_at_ms != MSY_NEVER) {
            link->clock_at_ms = mesh->now_ms + MSY_PEER_TIME_ASK_MS;
        }
    }
}

bool msy_peer_time_offset(const struct msy_mesh_link *link, int64_t *offset_ms)
{
    const struct msy_peer_time_vote *vote = &link->presence->peer_time;
    *offset_ms = vote->peer_ms - vote->own_ms;
    return vote->known || vote->at_ms != 0; /* A clock that was never set has an offset too. */
}

void msy_peer_time_get(const struct msy_mesh *mesh, struct msy_peer_time *times)
{
    *times = mesh->presence->peer_time;
}

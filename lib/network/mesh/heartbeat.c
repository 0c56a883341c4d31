/* SPDX-License-Identifier: Apache-2.0 */
/* Sends heartbeats, measures round trips, and closes links that have timed out
 * (docs/internals/protocol.md, section 4). */
#include "mesh/heartbeat.h"

#include "peer/peer.h"
#include "presence/presence.h"
#include "sync/sync.h"

/* Lower limit of a round-trip sample. It applies when the round trip is too short for the clock to
 * measure. */
#define MSY_RTT_US_MIN 500u

/* A warning is logged if the peer's clock differs from ours by more than this. */
enum { SESSION_CLOCK_MS_MAX = 60000 };

enum {
    HEARTBEAT_CROWD_LINKS = 64, /* A node with more links sends its heartbeats in batches, */
    HEARTBEAT_BATCHES = 16,     /* this many in each interval. */
    HEARTBEAT_KEPT_BYTES = 1024 /* A heartbeat keeps empty buffers up to this size. */
};

/* Returns when a heartbeat is due. A batch goes slightly early, so that each peer's PONG replaces
 * its own PING, and the node wakes once for many peers. */
static uint64_t heartbeat_after(const struct msy_mesh *mesh, uint64_t sent_ms, uint64_t beat_ms)
{
    const uint64_t step_ms = beat_ms / HEARTBEAT_BATCHES;
    const uint64_t at_ms = sent_ms + beat_ms;
    return mesh->links_count > HEARTBEAT_CROWD_LINKS && step_ms > 0
               ? at_ms - at_ms % step_ms - step_ms
               : at_ms;
}

/* Frees the memory that only a catch-up needed. */
static void heartbeat_release(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    struct msy_buf *const buffers[] = {&link->in, &link->message, &link->plain};
    for (size_t i = 0; i < sizeof buffers / sizeof *buffers; i++) {
        if (buffers[i]->len == 0 && buffers[i]->cap > HEARTBEAT_KEPT_BYTES) {
            msy_buf_fini(buffers[i]);
        }
    }
    msy_sync_release(mesh, link);
}

void msy_heartbeat_due(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    uint64_t beat_ms = msy_link_heartbeat_ms(mesh, link);
    uint64_t silent_ms = beat_ms * MSY_SILENT_KEEPALIVES;
    uint64_t now_ms = mesh->now_ms;
    if (link->state != MSY_LINK_LIVE) {
        if (now_ms >= link->greet_by_ms) {
            msy_mesh_link_close(mesh, link, MESHSYNC_E_TIMEOUT,
                                link->state == MSY_LINK_DIALING ? "connect timed out"
                                                                : "handshake timed out");
            return;
        }
        msy_mesh_link_wake(mesh, link, &link->heartbeat_at_ms, link->greet_by_ms);
        return;
    }
    uint64_t dead_ms = link->heard_ms + silent_ms;
    if (link->probed_ms != 0) { /* Even a peer whose own heartbeats are rare answers a PING. */
        dead_ms =
            msy_min_u64(dead_ms, link->probed_ms + mesh->keepalive_ms * MSY_SILENT_KEEPALIVES);
    }
    if (now_ms >= dead_ms) {
        msy_mesh_link_close(mesh, link, MESHSYNC_E_UNREACHABLE, "heartbeat timed out");
        return;
    }
    uint64_t next_ms = heartbeat_after(mesh, link->sent_ms, beat_ms);
    heartbeat_release(mesh, link);
    uint64_t ask_ms = beat_ms > MSY_PEER_TIME_ASK_MS ? beat_ms : MSY_PEER_TIME_ASK_MS;
    bool ask = mesh->clock_ahead_ms_max > 0 && !link->ping_out && now_ms - link->ping_ms >= ask_ms;
    if (next_ms <= now_ms || ask) {
        /* Send a heartbeat whenever we have sent nothing for a while, even if the peer is sending
         * to us. The peer's own PINGs may be stuck in its send backlog, and it would then hear
         * nothing from us. */
        msy_session_ping(mesh, link);
        next_ms = heartbeat_after(mesh, now_ms, beat_ms);
    }
    msy_pack_expire(mesh, link);
    msy_fetch_fragments_save(mesh, link);
    msy_clock_expire(mesh, link);
    if (link->state == MSY_LINK_LIVE) {
        msy_mesh_link_wake(mesh, link, &link->heartbeat_at_ms, msy_min_u64(next_ms, dead_ms));
    }
}

void msy_heartbeat_check_clock(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                               uint64_t unix_ms)
{
    uint64_t apart_ms = unix_ms > mesh->unix_ms ? unix_ms - mesh->unix_ms : mesh->unix_ms - unix_ms;
    if (apart_ms > SESSION_CLOCK_MS_MAX) {
        msy_mesh_log(mesh, MSY_LOG_WARN, link, 0,
                     "link %u: peer clock differs by %llu ms: correct the wrong clock",
                     link->number, (unsigned long long)apart_ms);
    }
}

meshsync_status msy_session_on_ping(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                    meshsync_bytes content)
{
    uint64_t ping[2] = {0, 0};
    if (!msy_message_get_numbers(content, ping, 1)) {
        return MESHSYNC_E_PROTOCOL;
    }
    bool asks = msy_message_get_numbers(content, ping, 2) && ping[1] == 1;
    const uint64_t answer[2] = {ping[0], mesh->unix_ms};
    msy_session_numbers(mesh, link, MSY_MESSAGE_PONG, answer, asks ? 2 : 1);
    return MESHSYNC_OK;
}

meshsync_status msy_session_on_pong(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                    meshsync_bytes content)
{
    uint64_t number = 0;
    uint64_t answer[2];
    if (!msy_message_get_numbers(content, &number, 1)) {
        return MESHSYNC_E_PROTOCOL;
    }
    if (number > link->pong_number && number <= link->ping_number) {
        link->pong_number = number;
    }
    if (link->ping_out && number == link->ping_number) {
        msy_pace_metered_answered(link);
        if (msy_message_get_numbers(content, answer, 2)) {
            msy_peer_time_on_pong(mesh, link, answer[1]);
            if (link->rtt_us == 0) {
                msy_heartbeat_check_clock(mesh, link, answer[1]);
            }
        }
        uint64_t sample_us = (mesh->now_ms - link->ping_ms) * 1000;
        sample_us = sample_us < MSY_RTT_US_MIN ? MSY_RTT_US_MIN : sample_us;
        link->rtt_us = link->rtt_us == 0 ? sample_us : (7 * link->rtt_us + sample_us) / 8;
        link->ping_out = false;
        msy_site_sample(mesh, link, mesh->now_ms - link->ping_ms);
    }
    return MESHSYNC_OK;
}

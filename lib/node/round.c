/* SPDX-License-Identifier: Apache-2.0 */
#include "node/round.h"

#include "node/wait.h"
#include "system/clock.h"

/* Time between requests for a round until it begins, ms. The last round may still be ending, or the
 * machine may be new. */
enum { ROUND_AGAIN_MS = 200 };

static meshsync_status round_no_room(meshsync_status full, meshsync_error *error)
{
    return msy_fail(error, MESHSYNC_E_UNREACHABLE, "the changes of a peer have no room: %s",
                    full == MESHSYNC_E_DISK_FULL
                        ? "the disk is full; make room there, and sync again"
                        : "the store has reached its cap; open it with a greater store_bytes_max");
}

static meshsync_status round_wait(meshsync_node *node, const struct msy_mesh_event *event,
                                  struct msy_pace_round *round, meshsync_error *error)
{
    /* The machine ends each round in time. This deadline is for a round that never began. */
    uint64_t deadline_ms = msy_clock_after(msy_clock_mono_ms(), event->lsn_last + ROUND_AGAIN_MS);
    bool begun = false;
    atomic_store(&node->writer.intake_refused, MESHSYNC_OK);
    for (;;) {
        uint64_t version = msy_news_version(&node->news);
        meshsync_status status = msy_network_get_round(node->network, event->id, round);
        if (status == MESHSYNC_OK && round->done) {
            return MESHSYNC_OK;
        }
        const meshsync_status full = (meshsync_status)atomic_load(&node->writer.intake_refused);
        if (full != MESHSYNC_OK) {
            return round_no_room(full, error);
        }
        if (status != MESHSYNC_OK && begun) {
            return msy_fail(error, MESHSYNC_E_UNREACHABLE, "the network began anew meanwhile");
        }
        begun = status == MESHSYNC_OK;
        uint64_t now_ms = msy_clock_mono_ms();
        if (now_ms >= deadline_ms) {
            return msy_fail(error, MESHSYNC_E_TIMEOUT, "nobody was there to sync with");
        }
        if (!begun) {
            msy_network_tell(node->network, event);
        }
        uint64_t again_ms = now_ms + ROUND_AGAIN_MS;
        status = msy_wait_news(node, MSY_NEWS_PEERS, version,
                               again_ms < deadline_ms ? again_ms : deadline_ms);
        if (status == MESHSYNC_E_CANCELLED) {
            return msy_fail(error, status, "the node is closing");
        }
    }
}

meshsync_status msy_round_run(meshsync_node *node, uint64_t bytes_max, uint64_t timeout_ms,
                              meshsync_sync_report *report, meshsync_error *error)
{
    struct msy_network *net = node->network;
    const struct msy_mesh_event event = {.type = MSY_MESH_ROUND,
                                         .id = atomic_fetch_add(&node->rounds, 1) + 1,
                                         .out_bytes =
                                             bytes_max > 0 ? bytes_max : MSY_PACE_ROUND_ALL,
                                         .lsn_last = timeout_ms};
    struct msy_pace_round round = {0};
    bool started = msy_network_started(net);
    if (!started || msy_network_metered(net) == MESHSYNC_METERED_NOT) {
        return msy_fail(error, MESHSYNC_E_STATE,
                        started ? "the node is not metered: it syncs by itself"
                                : "the node is not started");
    }
    if (atomic_exchange(&node->syncing, true)) {
        return msy_fail(error, MESHSYNC_E_BUSY, "another call syncs this node");
    }
    meshsync_status status = msy_news_enter(&node->news);
    if (status == MESHSYNC_OK) {
        status = round_wait(node, &event, &round, error);
        msy_news_leave(&node->news);
    } else {
        (void)msy_fail(error, status, "the node is closing");
    }
    atomic_store(&node->syncing, false);
    if (status == MESHSYNC_OK && round.peers == 0) {
        status = msy_fail(error, MESHSYNC_E_TIMEOUT, "nobody was there to sync with");
    }
    meshsync_space *space = NULL;
    for (uint32_t i = 0;
         status == MESHSYNC_E_TIMEOUT && msy_spaces_at(node, i, &space, NULL) == MESHSYNC_OK; i++) {
        if (msy_wait_explain(node, space->number, error)) {
            break;
        }
    }
    report->in_bytes = round.in_bytes;
    report->out_bytes = round.out_bytes;
    report->peers = round.peers;
    report->more = round.more ? 1 : 0;
    return status;
}

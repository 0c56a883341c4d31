/* SPDX-License-Identifier: Apache-2.0 */
/* Compares this node's last commit and its clock with the progress and the clock of each peer. */
#include "node/sync_backlog.h"

#include "node/node_status.h"

/* Returns true if a wrong clock makes either end hold back changes. */
static bool backlog_add_peer(meshsync_node *node, const meshsync_space_peer *peer,
                             uint64_t committed_ms, struct msy_sync_backlog *backlog)
{
    const int64_t tolerance_ms = (int64_t)node->options.clock_ahead_ms_max;
    const int64_t offset_ms = peer->has_clock != 0 ? peer->clock_offset_ms : 0;
    const int64_t lead_ms = (int64_t)committed_ms - (int64_t)msy_node_unix_ms(node);
    const bool lags = peer->lag_changes > 0 && peer->lag_changes != UINT64_MAX &&
                      peer->lag_since_ms <= committed_ms;
    const bool is_ahead = lags && lead_ms - tolerance_ms > offset_ms;
    if (offset_ms > tolerance_ms ? peer->behind_changes > 0 || is_ahead
                                 : offset_ms < -tolerance_ms && is_ahead) {
        (void)msy_fail(&backlog->cause, MESHSYNC_E_CLOCK,
                       "changes are held back, because this machine's clock is %lld s %s that of "
                       "device %02x%02x%02x%02x: correct the wrong clock, and sync again",
                       (long long)(offset_ms / (offset_ms > 0 ? 1000 : -1000)),
                       offset_ms > 0 ? "behind" : "ahead of", peer->id[0], peer->id[1], peer->id[2],
                       peer->id[3]);
        return true;
    }
    backlog->unstored += lags ? peer->lag_changes : 0;
    backlog->recovers = backlog->recovers || is_ahead;
    return false;
}

void msy_sync_backlog_get(meshsync_node *node, uint64_t committed_ms,
                          struct msy_sync_backlog *backlog)
{
    meshsync_space *space = NULL;
    *backlog = (struct msy_sync_backlog){.unstored = 0};
    for (uint32_t s = 0; msy_spaces_at(node, s, &space, NULL) == MESHSYNC_OK; s++) {
        meshsync_space_peer peer = {.size = sizeof peer};
        uint32_t skewed = 0;
        for (uint32_t i = 0; msy_node_space_peer_at(node, space->number, i, &peer) == MESHSYNC_OK;
             i++) {
            skewed += backlog_add_peer(node, &peer, committed_ms, backlog) ? 1 : 0;
        }
        backlog->skewed = skewed > backlog->skewed ? skewed : backlog->skewed;
    }
}

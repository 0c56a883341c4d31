/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a node's counters, its backlog with peers and relays, and its free space. */
#include "node/activity.h"

#include <math.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "node/courier_hooks.h"
#include "node/node_stats.h"

/* Peers mostly lack the same changes, so each direction counts the largest backlog, not the sum.
 * Returns false if the space has nobody to compare with. */
static bool activity_add_space(meshsync_space *space, const meshsync_stats *stats,
                               struct msy_activity *activity)
{
    meshsync_space_relay relay = {.size = sizeof relay};
    bool known = msy_courier_hooks.describe(space, &relay) == MESHSYNC_OK;
    uint64_t out = relay.unsent_changes;
    uint64_t in = 0;
    activity->uncounted = activity->uncounted || known;
    activity->totals[MESHSYNC_SERIES_BYTES_IN] += relay.in_bytes;
    activity->totals[MESHSYNC_SERIES_BYTES_OUT] += relay.out_bytes;
    for (uint32_t i = 0;; i++) {
        meshsync_space_peer peer = {.size = sizeof peer};
        if (msy_network_space_peer_at(space->node->network, space->number, i, &peer) !=
            MESHSYNC_OK) {
            break;
        }
        if (peer.lag_changes != UINT64_MAX) {
            known = true;
            out = peer.lag_changes > out ? peer.lag_changes : out;
            in = peer.behind_changes > in ? peer.behind_changes : in;
        }
    }
    if (!known && stats->sessions > 0 && !atomic_load(&space->synced)) {
        activity->uncounted = true;
    }
    in = in < UINT32_MAX ? in : UINT32_MAX; /* It is only a peer's claim. */
    activity->totals[MESHSYNC_SERIES_BACKLOG] += in + out;
    activity->movable += in + (stats->paused == MESHSYNC_PAUSED_NOT ? out : 0);
    return known;
}

meshsync_status msy_activity_measure(meshsync_node *node, struct msy_activity *activity)
{
    meshsync_stats stats = {.size = sizeof stats};
    meshsync_status status = msy_node_get_stats(node, &stats);
    bool known = false;
    *activity =
        (struct msy_activity){.at_ms = msy_node_mono_ms(node),
                              .totals = {stats.changes_local, stats.changes_in, stats.bytes_in,
                                         stats.bytes_out, stats.store_used_bytes},
                              .metered = stats.metered != MESHSYNC_METERED_NOT};
    for (uint32_t i = 0; status == MESHSYNC_OK; i++) {
        meshsync_space *space = NULL;
        activity->spaces = i;
        status = msy_spaces_at(node, i, &space, NULL);
        known = (status == MESHSYNC_OK && activity_add_space(space, &stats, activity)) || known;
    }
    if (!known) {
        activity->totals[MESHSYNC_SERIES_BACKLOG] = MESHSYNC_OUTLOOK_UNKNOWN;
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

void msy_activity_sample(const struct msy_activity *before, const struct msy_activity *now,
                         float values[MESHSYNC_SERIES_COUNT])
{
    const double minutes = (double)(now->at_ms - before->at_ms) / 60000;
    const uint64_t backlog = now->totals[MESHSYNC_SERIES_BACKLOG];
    for (int i = 0; i < MESHSYNC_SERIES_BACKLOG; i++) {
        const double rate = ((double)now->totals[i] - (double)before->totals[i]) / minutes;
        /* A counter decreases only if it was restarted. */
        values[i] = rate >= 0 || i == MESHSYNC_SERIES_STORE_GROWTH ? (float)rate : NAN;
    }
    values[MESHSYNC_SERIES_BACKLOG] = backlog != MESHSYNC_OUTLOOK_UNKNOWN ? (float)backlog : NAN;
}

static uint64_t activity_left(uint64_t total, uint64_t used)
{
    return total > used ? total - used : 0;
}

/* Writes fail at 95% of the limit. The data file's unused pages count as free disk space. Blocks
 * that are preallocated beyond its end do not, because they may be reserved for a flush. */
meshsync_status msy_activity_free_bytes(meshsync_node *node, uint64_t *bytes)
{
    enum { RESERVE_BYTES = 1 << 20 };
    struct msy_store_stats store = {0};
    struct statvfs disk;
    struct stat file;
    const meshsync_status status = msy_store_get_usage(node->store, &store);
    *bytes = store.bytes_max != 0
                 ? activity_left(store.bytes_max - store.bytes_max / 20, store.used_bytes)
                 : MESHSYNC_OUTLOOK_UNKNOWN;
    if (status != MESHSYNC_OK || node->simulation != NULL) {
        return status;
    }
    if (fstatvfs(node->folder_fd, &disk) != 0 ||
        fstatat(node->folder_fd, "data.mdb", &file, 0) != 0) {
        return MESHSYNC_E_IO;
    }
    const uint64_t unused = activity_left((uint64_t)file.st_size, store.used_bytes);
    const uint64_t on_disk =
        activity_left((uint64_t)disk.f_bavail * disk.f_frsize + unused, RESERVE_BYTES);
    /* Some file systems do not report their size. */
    *bytes = disk.f_blocks > 0 && on_disk < *bytes ? on_disk : *bytes;
    return MESHSYNC_OK;
}

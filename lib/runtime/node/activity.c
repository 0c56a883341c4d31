/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a node's counters, its backlog with peers and relays, and its free space. */
#include "node/activity.h"

#include <math.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "node/courier_hooks.h"
#include "node/files_hooks.h"
#include "node/node_stats.h"
#include "outlook/outlook.h"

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
    meshsync_space_peer peer = {.size = sizeof peer};
    uint32_t at = 0;
    while (msy_network_backlog_next(space->node->network, space->number, &at, &peer) ==
           MESHSYNC_OK) {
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

/* Unreadable files, for example on an unmounted disk, must not prevent the other forecasts. */
static struct msy_files_usage activity_files(meshsync_node *node)
{
    struct msy_files_usage usage = {.free_bytes = MESHSYNC_OUTLOOK_UNKNOWN};
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; status == MESHSYNC_OK; i++) {
        meshsync_space *space = NULL;
        status = msy_spaces_at(node, i, &space, NULL);
        status = status == MESHSYNC_OK ? msy_files_hooks.add_usage(space, &usage) : status;
    }
    if (status != MESHSYNC_E_END) {
        usage.kept_bytes = usage.free_bytes = MESHSYNC_OUTLOOK_UNKNOWN;
    }
    return usage;
}

void msy_activity_measure_files(meshsync_node *node, struct msy_activity *activity)
{
    activity->totals[MESHSYNC_SERIES_FILE_GROWTH] = activity_files(node).kept_bytes;
}

void msy_activity_sample(const struct msy_activity *before, const struct msy_activity *now,
                         float values[MESHSYNC_SERIES_COUNT])
{
    const double minutes = (double)(now->at_ms - before->at_ms) / 60000;
    const uint64_t backlog = now->totals[MESHSYNC_SERIES_BACKLOG];
    for (int i = 0; i < MESHSYNC_SERIES_COUNT; i++) {
        const bool known = now->totals[i] != MESHSYNC_OUTLOOK_UNKNOWN &&
                           before->totals[i] != MESHSYNC_OUTLOOK_UNKNOWN;
        const bool is_size = i == MESHSYNC_SERIES_STORE_GROWTH || i == MESHSYNC_SERIES_FILE_GROWTH;
        const double rate = ((double)now->totals[i] - (double)before->totals[i]) / minutes;
        /* A counter decreases only if it was restarted. */
        values[i] = known && (rate >= 0 || is_size) ? (float)rate : NAN;
    }
    values[MESHSYNC_SERIES_BACKLOG] = backlog != MESHSYNC_OUTLOOK_UNKNOWN ? (float)backlog : NAN;
}

static uint64_t activity_left(uint64_t total, uint64_t used)
{
    return total > used ? total - used : 0;
}

/* Writes fail at 95% of the limit. The data file's unused pages count as free disk space. Blocks
 * that are preallocated beyond its end do not, because they may be reserved for a flush.
 * If the files are on the same disk, `shared` receives its free space. */
static meshsync_status activity_free_bytes(meshsync_node *node, uint64_t *bytes, uint64_t *shared)
{
    enum { RESERVE_BYTES = 1 << 20 };
    struct msy_store_stats store = {0};
    struct statvfs disk;
    struct stat file;
    struct stat content;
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
    if (disk.f_blocks > 0 && fstatat(node->folder_fd, "content", &content, 0) == 0 &&
        fstat(node->folder_fd, &file) == 0 && content.st_dev == file.st_dev) {
        *shared = on_disk;
    }
    return MESHSYNC_OK;
}

/* Returns the earliest of three forecasts. An unknown one sorts last. */
static uint64_t activity_full_ms(const meshsync_outlook *outlook, uint64_t shared,
                                 double store_rate, double file_rate)
{
    uint64_t ms = msy_forecast_ms(outlook->free_bytes, store_rate);
    if (file_rate > 0) {
        const uint64_t files_ms = msy_forecast_ms(outlook->file_free_bytes, file_rate);
        const uint64_t both_ms = msy_forecast_ms(shared, store_rate + file_rate);
        ms = files_ms < ms ? files_ms : ms;
        ms = both_ms < ms ? both_ms : ms;
    }
    return ms;
}

meshsync_status msy_activity_forecast(meshsync_node *node, meshsync_outlook *outlook)
{
    const meshsync_trend *store = &outlook->trends[MESHSYNC_SERIES_STORE_GROWTH];
    const meshsync_trend *files = &outlook->trends[MESHSYNC_SERIES_FILE_GROWTH];
    const struct msy_files_usage usage = activity_files(node);
    uint64_t shared = MESHSYNC_OUTLOOK_UNKNOWN;
    const meshsync_status status = activity_free_bytes(node, &outlook->free_bytes, &shared);
    shared += shared != MESHSYNC_OUTLOOK_UNKNOWN ? usage.evictable_bytes : 0;
    outlook->file_free_bytes = usage.free_bytes;
    outlook->full_ms = activity_full_ms(outlook, shared, store->week_mean, files->week_mean);
    outlook->full_recent_ms = activity_full_ms(outlook, shared, store->hour_mean, files->hour_mean);
    return status;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Collects a node's statistics. A client asks the folder's owner. */
#include "node/node_stats.h"

#include "ipc/client.h"
#include "system/clock.h"

static uint64_t node_oldest_ms(meshsync_node *node)
{
    uint64_t now_ms = msy_node_mono_ms(node);
    uint64_t oldest_ms = now_ms;
    (void)pthread_mutex_lock(&node->lock);
    for (const struct msy_owned *at = node->owned; at != NULL; at = at->next) {
        uint64_t pinned_ms = atomic_load(&at->pinned_ms);
        if (pinned_ms != 0 && pinned_ms < oldest_ms) {
            oldest_ms = pinned_ms;
        }
    }
    (void)pthread_mutex_unlock(&node->lock);
    return now_ms - oldest_ms;
}

static uint64_t stats_idle_ms(meshsync_node *node, const struct msy_mesh_stats *mesh)
{
    const uint64_t relayed_ms = atomic_load(&node->progress.moved_ms);
    const uint64_t moved_ms = relayed_ms > mesh->moved_ms ? relayed_ms : mesh->moved_ms;
    const uint64_t now_ms = msy_node_mono_ms(node);
    return moved_ms == 0 ? 0 : now_ms > moved_ms ? now_ms - moved_ms : 1;
}

uint64_t msy_node_transfer_idle_ms(meshsync_node *node, uint32_t space, uint32_t peers)
{
    struct msy_mesh_stats mesh = {0};
    if (node->client != NULL) {
        meshsync_stats stats = {.size = sizeof stats};
        struct msy_client_call call = {
            .request = {.code = MSY_SHARE_STATS, .space = space, .b = peers},
            .result = &stats,
            .result_size = sizeof stats};
        return msy_client_call(node, &call, NULL) == MESHSYNC_OK ? stats.transfer_idle_ms : 0;
    }
    if (!node->read_only && space == 0) {
        msy_network_get_stats(node->network, &mesh);
    } else if (!node->read_only &&
               msy_network_space_moved(node->network, space, &mesh.moved_ms) < peers) {
        return 0;
    }
    return stats_idle_ms(node, &mesh);
}

bool msy_node_is_late(meshsync_node *node, uint32_t space, struct msy_deadline *deadline)
{
    const uint64_t now_ms = msy_clock_mono_ms();
    if (now_ms >= deadline->at_ms && deadline->stall_ms != 0) {
        msy_deadline_renew(deadline, now_ms, msy_node_transfer_idle_ms(node, space, 0));
    }
    return now_ms >= deadline->at_ms;
}

/* Sets the statistics that describe the calling process. */
static void stats_add_own(meshsync_node *node, meshsync_stats *stats)
{
    stats->snapshot_oldest_ms = node_oldest_ms(node);
    stats->snapshots_held = atomic_load(&node->snapshots_held);
    stats->memory_bytes = __atomic_load_n(&node->alloc.bytes_used, __ATOMIC_RELAXED);
}

meshsync_status msy_node_get_stats(meshsync_node *node, meshsync_stats *stats)
{
    struct msy_replica_stats replica = {0};
    struct msy_mesh_stats mesh = {0};
    struct msy_store_stats store = {0};
    struct msy_store_txn *txn = NULL;
    if (node->client != NULL) {
        struct msy_client_call call = {
            .request = {.code = MSY_SHARE_STATS}, .result = stats, .result_size = sizeof *stats};
        const meshsync_status status = msy_client_call(node, &call, NULL);
        stats_add_own(node, stats);
        return status;
    }
    meshsync_status status = msy_store_get_usage(node->store, &store);
    if (status == MESHSYNC_OK) {
        status = msy_node_begin_read(node, &txn, NULL);
    }
    if (status == MESHSYNC_OK) {
        status = msy_history_last_lsn(txn, &stats->lsn);
        status = status == MESHSYNC_OK ? msy_history_skip_local(txn, &stats->lsn) : status;
        msy_node_end_read(txn);
    }
    if (!node->read_only) {
        msy_writer_get_stats(&node->writer, &replica);
        msy_network_get_stats(node->network, &mesh);
        const uint64_t total = node->options.send_bytes_per_s;
        const uint64_t each = node->options.send_peer_bytes_per_s;
        stats->rate_limit_bytes = total == 0 || (each != 0 && each < total) ? each : total;
        stats->metered = msy_network_metered(node->network);
    }
    mesh.changes_in = 0; /* Avoid double counting: the replica's changes_in already includes the
                            changes received from peers. */
#define STATS_SUM(name, kind, help) stats->name += replica.name + mesh.name;
    MESHSYNC_STATS_MAP(STATS_SUM)
    stats->alarms += atomic_load(&node->notices.alarms);
    stats->transfer_idle_ms = stats_idle_ms(node, &mesh);
    stats->store_map_bytes = store.map_bytes;
    stats->store_used_bytes = store.used_bytes;
    stats->store_bytes_max = store.bytes_max;
    stats->store_readers = store.readers_count;
    stats->damage += msy_store_count_damage(node->store, 0);
    uint64_t damaged[MSY_STORE_DAMAGED_MAX];
    stats->changes_damaged = msy_store_damaged(node->store, damaged);
    stats_add_own(node, stats);
    return status;
}

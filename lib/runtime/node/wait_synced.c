/* SPDX-License-Identifier: Apache-2.0 */
/* Waits for the initial sync of a joined space. */
#include "ipc/client.h"
#include "node/common.h"
#include "node/wait_replication.h"
#include "system/clock.h"

static meshsync_status wait_proven(meshsync_space *space, uint64_t deadline_ms,
                                   meshsync_error *error)
{
    meshsync_node *node = space->node;
    meshsync_error why = {.status = MESHSYNC_OK};
    meshsync_status status = MESHSYNC_OK;
    meshsync_status waited = MESHSYNC_OK;
    if (msy_progress_enter(&node->progress) != MESHSYNC_OK) {
        return msy_fail(error, MESHSYNC_E_CANCELLED, "the node is closing");
    }
    while (waited == MESHSYNC_OK) {
        const uint64_t version = msy_progress_version(&node->progress);
        status = msy_wait_check_proven(space, MESHSYNC_E_TIMEOUT, &why);
        if (status != MESHSYNC_E_TIMEOUT || msy_clock_mono_ms() >= deadline_ms) {
            break;
        }
        waited = msy_wait_progress(node, MSY_PROGRESS_COMMITS, version, deadline_ms);
    }
    msy_progress_leave(&node->progress);
    if (waited == MESHSYNC_E_CANCELLED) {
        return msy_fail(error, waited, "the node is closing");
    }
    return status == MESHSYNC_OK ? status : msy_fail_from(error, status, &why, "%s", why.message);
}

meshsync_status msy_wait_synced(meshsync_space *space, uint64_t deadline_ms, meshsync_error *error)
{
    meshsync_node *node = space->node;
    meshsync_status status = MESHSYNC_OK;
    if (node->client != NULL) {
        const struct msy_share_message request = {.code = MSY_SHARE_WAIT_SYNCED,
                                                  .space = space->number};
        return msy_client_wait(node, request, deadline_ms, error);
    }
    if (atomic_load(&space->synced)) {
        return wait_proven(space, deadline_ms, error);
    }
    if (!msy_network_started(node->network)) {
        return msy_fail(error, MESHSYNC_E_UNREACHABLE,
                        "\"%s\" has no data yet, and the node is not started", space->name);
    }
    if (msy_progress_enter(&node->progress) != MESHSYNC_OK) {
        return msy_fail(error, MESHSYNC_E_CANCELLED, "the node is closing");
    }
    while (status == MESHSYNC_OK && !atomic_load(&space->synced)) {
        uint64_t version = msy_progress_version(&node->progress);
        if (!atomic_load(&space->synced)) { /* Check again, in case the sync completed just before
                                               `version` was read. */
            status = msy_wait_progress(node, MSY_PROGRESS_PEERS, version, deadline_ms);
        }
    }
    if (status == MESHSYNC_OK) { /* The node may close as soon as this call has left. */
        status = wait_proven(space, deadline_ms, error);
        msy_progress_leave(&node->progress);
        return status;
    }
    msy_progress_leave(&node->progress);
    if (status == MESHSYNC_E_TIMEOUT && msy_wait_explain(node, space->number, error)) {
        return status;
    }
    return msy_fail(error, status,
                    status == MESHSYNC_E_TIMEOUT ? "the initial sync of \"%s\" timed out"
                                                 : "the node of \"%s\" is closing",
                    space->name);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* The public function that adopts a member's snapshot (replica/install_rebuild.h). */
#include <meshsync/resync.h>

#include "api/check_arguments.h"

enum { RESYNC_POLL_MS = 50 };

static meshsync_status resync_run(meshsync_node *node, struct msy_replica_event event,
                                  meshsync_error *error)
{
    struct msy_answer answer = {.space = 0};
    meshsync_status status = msy_compact_step(node, &event, &answer, error);
    event.erase = MSY_COPY_POLL;
    while (status == MESHSYNC_OK && answer.space != 0) {
        status = msy_progress_sleep(&node->progress, RESYNC_POLL_MS)
                     ? msy_compact_step(node, &event, &answer, error)
                     : msy_fail(error, MESHSYNC_E_CANCELLED, "the node is closing");
    }
    return status;
}

meshsync_status meshsync_space_resync(meshsync_space *space,
                                      const uint8_t member[MESHSYNC_NODE_ID_BYTES], uint32_t flags,
                                      uint64_t timeout_ms, meshsync_error *error)
{
    meshsync_error inner;
    meshsync_status status = msy_check_space(space, &space, error);
    status = status == MESHSYNC_OK ? msy_check_given(member, "member", error) : status;
    if (status == MESHSYNC_OK && (flags & ~(uint32_t)MESHSYNC_RESYNC_ANYWAY) != 0) {
        return msy_fail(error, MESHSYNC_E_INVALID, "flags %u is unknown", (unsigned)flags);
    }
    if (status == MESHSYNC_OK && (space->node->client != NULL || space->node->simulation != NULL)) {
        return msy_fail(error, MESHSYNC_E_UNSUPPORTED,
                        "only the process that runs a node's network can adopt a member's state: "
                        "stop that program, and use 'meshnode run' meanwhile");
    }
    status = status == MESHSYNC_OK ? msy_check_enter(space->node, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    const struct msy_replica_event event = {.type = MSY_REPLICA_COMPACT,
                                            .space = space->number,
                                            .erase = MSY_COPY_REBUILD,
                                            .bytes = {member, MESHSYNC_NODE_ID_BYTES},
                                            .force = flags != 0,
                                            .lsn = timeout_ms};
    status = resync_run(space->node, event, msy_check_inner(&inner));
    status = msy_check_forward(status, &inner, "adopting the member's state", error);
    msy_progress_leave(&space->node->progress);
    return status;
}

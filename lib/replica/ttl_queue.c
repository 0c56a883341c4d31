/* SPDX-License-Identifier: Apache-2.0 */
#include "replica/ttl_queue.h"

enum {
    DUE_PATIENCE_MS = 10000, /* So long the writer of a value has for itself, */
    DUE_TURN_MS = 2000,      /* and so long each of the others in its turn. */
    DUE_TURNS = 16
};

meshsync_status msy_due_plan(struct msy_replica *replica, uint64_t lsn, uint64_t due_ms,
                             uint32_t record_flags)
{
    struct msy_due due = {.at_ms = due_ms, .lsn = lsn};
    if ((record_flags & MSY_RECORD_LOCAL) == 0) {
        /* Who catches up gets what was due long ago, and soon the change that deleted it. */
        const uint64_t turn = msy_get_be64(msy_identity_public(replica->identity)) % DUE_TURNS;
        due.at_ms = due_ms > replica->now_ms ? due_ms : replica->now_ms;
        due.at_ms += DUE_PATIENCE_MS + turn * DUE_TURN_MS;
    }
    return msy_due_add(replica->txn, due);
}

meshsync_status msy_due_note(struct msy_replica *replica, const struct msy_change *change,
                             uint64_t lsn, uint32_t record_flags)
{
    uint64_t first_ms = UINT64_MAX;
    for (uint32_t i = 0; i < change->ops_count; i++) {
        meshsync_bytes payload = change->ops[i].payload;
        const uint64_t due_ms = msy_timed_open(&payload);
        first_ms = due_ms != 0 && due_ms < first_ms ? due_ms : first_ms;
    }
    return first_ms == UINT64_MAX ? MESHSYNC_OK
                                  : msy_due_plan(replica, lsn, first_ms, record_flags);
}

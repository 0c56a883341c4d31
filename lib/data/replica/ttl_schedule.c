/* SPDX-License-Identifier: Apache-2.0 */
/* Adds changes that contain values with a TTL to the expiry queue, with a different delay on each
 * node. */
#include "replica/ttl_schedule.h"

enum {
    TTL_HEAD_START_MS = 10000, /* Time after expiry during which only the node that wrote the value
                                  deletes it. */
    TTL_SLOT_MS = 2000,        /* Length of each other node's time slot. */
    TTL_SLOTS = 16
};

static struct msy_ttl_entry ttl_entry(const struct msy_replica *replica, uint64_t lsn,
                                      uint64_t due_ms, uint32_t record_flags)
{
    struct msy_ttl_entry due = {.at_ms = due_ms, .lsn = lsn};
    if ((record_flags & MSY_RECORD_LOCAL) == 0) {
        /* If the value has already expired, start the delay now. A node that is catching up will
         * probably receive the delete from a peer shortly. */
        const uint64_t slot = msy_get_be64(msy_identity_public(replica->identity)) % TTL_SLOTS;
        due.at_ms = due_ms > replica->now_ms ? due_ms : replica->now_ms;
        due.at_ms += TTL_HEAD_START_MS + slot * TTL_SLOT_MS;
    }
    return due;
}

meshsync_status msy_ttl_schedule(struct msy_replica *replica, uint64_t lsn, uint64_t due_ms,
                                 uint32_t record_flags)
{
    return msy_ttl_queue_add(replica->txn, ttl_entry(replica, lsn, due_ms, record_flags));
}

struct msy_ttl_entry msy_ttl_scheduled(const struct msy_replica *replica,
                                       const struct msy_change *change, uint64_t lsn,
                                       uint32_t record_flags)
{
    uint64_t first_ms = UINT64_MAX;
    for (uint32_t i = 0; i < change->ops_count; i++) {
        meshsync_bytes payload = change->ops[i].payload;
        const uint64_t due_ms = msy_timed_open(&payload);
        first_ms = due_ms != 0 && due_ms < first_ms ? due_ms : first_ms;
    }
    return first_ms == UINT64_MAX ? (struct msy_ttl_entry){.lsn = lsn}
                                  : ttl_entry(replica, lsn, first_ms, record_flags);
}

meshsync_status msy_ttl_schedule_change(struct msy_replica *replica,
                                        const struct msy_change *change, uint64_t lsn,
                                        uint32_t record_flags)
{
    const struct msy_ttl_entry due = msy_ttl_scheduled(replica, change, lsn, record_flags);
    return due.at_ms == 0 ? MESHSYNC_OK : msy_ttl_queue_add(replica->txn, due);
}

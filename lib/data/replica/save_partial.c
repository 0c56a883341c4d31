/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the part of a large message that has arrived, unless an erasure has overtaken it. */
#include "replica/save_partial.h"

#include "log/log.h"
#include "state/state.h"

meshsync_status msy_replica_save_partial(struct msy_replica *replica,
                                         const struct msy_space_state *space, meshsync_bytes bytes)
{
    struct msy_partial_event event;
    uint64_t erased = 0;
    memcpy(&event, bytes.data, sizeof event);
    const meshsync_bytes tail = {bytes.data + sizeof event, bytes.len - sizeof event};
    if (space == NULL || space->row.left || space->number != event.copy) {
        return MESHSYNC_OK;
    }
    meshsync_status status =
        tail.len > 0 ? msy_erased_newest(replica->txn, replica->alloc, space->number, &erased)
                     : MESHSYNC_OK;
    if (status == MESHSYNC_OK && erased <= event.lsn) {
        replica->note_written = true;
        status = msy_partial_write(replica->txn, replica->alloc, space->number, &event.entry, tail);
    }
    return status == MESHSYNC_E_STORE_CORRUPT || status == MESHSYNC_E_PROTOCOL ? MESHSYNC_OK
                                                                               : status;
}

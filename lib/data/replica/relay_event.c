/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the local rows about a relay, and ends the delay before guests are admitted. */
#include "replica/relay_event.h"

#include "access/relay_record.h"
#include "access/storage_record.h"
#include "log/log.h"
#include "replica/clock_recover.h"
#include "replica/common.h"
#include "replica/refusal_note.h"

meshsync_status msy_relay_event(struct msy_replica *replica, struct msy_space_state *space,
                                const struct msy_replica_event *event)
{
    static const meshsync_error busy = {.status = MESHSYNC_E_BUSY};
    const meshsync_bytes bytes = event->bytes;
    const bool waits = bytes.len == 0 && (space->seal.has_work || space->seal.considers);
    meshsync_status status = MESHSYNC_OK;
    if (bytes.len > 0 && bytes.data[0] == MSY_RELAY_REFUSAL) {
        status = msy_refusal_reported(replica, space, msy_bytes(bytes.data + 1, bytes.len - 1));
    } else if (bytes.len > 0 && bytes.data[0] == MSY_RELAY_DOUBT) {
        const struct msy_unproven all = {space->number, 1, replica->lsn_last};
        replica->note_written = true;
        space->redactions_proven = false;
        status = msy_unproven_write(replica->txn, space->row.id, &all);
    } else if (bytes.len == MSY_STORAGE_TIME_BYTES && bytes.data[0] == MSY_STORAGE_TIME) {
        status = msy_clock_hear_storage(replica, space, msy_get_be64(bytes.data + 1));
    } else if (bytes.len > 0) {
        replica->note_written = true;
        status = msy_relay_row_put(replica->txn, space->first, (enum msy_relay_row)bytes.data[0],
                                   msy_bytes(bytes.data + 1, bytes.len - 1));
    }
    for (uint32_t i = 0; i < replica->guests_count && bytes.len == 0; i++) {
        struct msy_guest *guest = &replica->guests[i];
        guest->due_ms = guest->space == space->number ? 0 : guest->due_ms;
    }
    return status == MESHSYNC_OK ? msy_replica_answer(replica, MSY_REPLICA_DONE, event->id, 0, NULL,
                                                      waits ? &busy : NULL)
                                 : status;
}

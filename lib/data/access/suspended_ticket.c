/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the date of a ticket with that of an open gap in the history. */
#include "access/suspended_ticket.h"

#include "access/catch_up.h"
#include "access/record_history.h"

meshsync_status msy_ticket_suspended(struct msy_perms_cache *cache, struct msy_store_txn *txn,
                                     uint32_t space, const uint8_t key[32], bool *suspended)
{
    struct msy_space_row_descriptor row;
    struct msy_query_invite invite;
    struct msy_history_gap gap = {.cause = MESHSYNC_GAP_NONE};
    const struct msy_gap_space at = {cache, txn, space, &row};
    *suspended = false;
    meshsync_status status = msy_access_row(txn, space, &row);
    status = status == MESHSYNC_OK && !row.joining ? msy_gap_read(txn, row.id, &gap) : status;
    if (status == MESHSYNC_OK && gap.cause >= MESHSYNC_GAP_RESTORED && msy_gap_is_open(&gap)) {
        status = msy_gap_get(&at, &gap); /* The other members may be gone by now. */
        status = status == MESHSYNC_OK ? msy_query_invite(txn, space, key, &invite) : status;
        *suspended = status == MESHSYNC_OK && msy_gap_is_open(&gap) &&
                     invite.made_ms < msy_get_be64(gap.since_ms);
    }
    msy_wipe(&row, sizeof row);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

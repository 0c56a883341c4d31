/* SPDX-License-Identifier: Apache-2.0 */
/* Switches the digests of a space to the format that uses counter totals, and recomputes the
 * affected digests. */
#include "replica/digest_totals.h"

#include "replica/common.h"
#include "replica/repair_state.h"
#include "state/state.h"

bool msy_totals_in(void *replica, uint32_t space)
{
    const struct msy_space_state *state = msy_replica_space((struct msy_replica *)replica, space);
    return state != NULL && state->row.totals;
}

/* Finds the first collection with leaves, starting at *collection, and stores its number there.
 * Returns E_END if there is none. Sets *stale if its digest may include counter ops. A leaf has no
 * counter once those are all undone, but the digest then has more entries than the leaves. */
static meshsync_status totals_next(struct msy_replica *replica, uint32_t space,
                                   uint32_t *collection, bool *stale)
{
    uint8_t from[MSY_STATE_PREFIX_BYTES];
    struct msy_leaf *leaf = &replica->scratch_leaf;
    struct msy_store_each row = {.txn = replica->txn,
                                 .table = MSY_TABLE_STATE,
                                 .prefix = msy_bytes(from, 4),
                                 .from = msy_bytes(from, sizeof from)};
    uint64_t entries = 0, summed = 0;
    uint32_t deltas = 0;
    bool found = false;
    msy_put_be32(from, space);
    msy_put_be32(from + 4, *collection);
    while (msy_store_each(&row)) {
        row.status =
            msy_store_flag_leaf(replica->txn, row.key, msy_leaf_read(leaf, row.key, row.value));
        if (row.status == MESHSYNC_OK && found && msy_get_be32(row.key.data + 4) != *collection) {
            row.status = MESHSYNC_E_END;
        } else if (row.status == MESHSYNC_OK) {
            *collection = msy_get_be32(row.key.data + 4);
            found = true;
            entries += leaf->entries_count;
            *stale = leaf->has_counter || msy_leaf_is_folded(leaf);
            row.status = *stale ? MESHSYNC_E_END : MESHSYNC_OK;
        }
    }
    if (row.status != MESHSYNC_OK || !found || *stale) {
        return row.status == MESHSYNC_OK && !found ? MESHSYNC_E_END : row.status;
    }
    const meshsync_status status =
        msy_sums_count(replica->txn, space, *collection, &summed, &deltas);
    *stale = status == MESHSYNC_E_STORE_CORRUPT || summed != entries;
    return status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
}

static meshsync_status totals_sum(struct msy_replica *replica, uint32_t space)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t collection = 0; status == MESHSYNC_OK; collection++) {
        struct msy_lthash sum;
        uint64_t entries = 0;
        bool stale = false;
        status = totals_next(replica, space, &collection, &stale);
        if (status == MESHSYNC_OK && stale) {
            status =
                msy_cut_sum_leaves(replica->alloc, replica->txn, space, collection, &sum, &entries);
        }
        if (status == MESHSYNC_OK && stale) {
            status = msy_sums_write(replica->txn, space, collection, entries, &sum);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_totals_settle(struct msy_replica *replica, struct msy_space_state *space)
{
    bool due = false;
    if (space->row.totals || space->row.version < 2 || space->erased || space->totals_asked) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_access_totals(replica->txn, space->number, NULL, NULL, &due);
    space->totals_asked = status == MESHSYNC_OK;
    if (status != MESHSYNC_OK || !due) { /* If the store is damaged, let writes continue and retry
                                            after the repair. */
        return status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
    }
    msy_repair_drop(replica); /* Cancel any running repair, which would compare digests of the old
                                 format. */
    space->row.totals = true;
    replica->upgraded = true; /* Before sending more data, refuse peers that lack the new digest
                                 format. */
    msy_replica_space_changed(replica, space);
    status = totals_sum(replica, space->number);
    return status == MESHSYNC_OK ? msy_replica_put_row(replica, space) : status;
}

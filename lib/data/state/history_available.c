/* SPDX-License-Identifier: Apache-2.0 */
/* Rejects operations that need history which this node has compacted. */
#include "state/history_available.h"

#include "base/date.h"
#include "base/error.h"
#include "log/log.h"

enum { HORIZON_HLC_COUNTER_BITS = 16 };

meshsync_status msy_horizon_check(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                                  uint64_t lsn, meshsync_error *error)
{
    struct msy_watermark watermark;
    meshsync_status status = msy_watermarks_read(txn, space, collection, &watermark);
    if (status == MESHSYNC_OK && lsn >= watermark.past) {
        return MESHSYNC_OK;
    }
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "the log cannot be read");
    }
    char from[MSY_DATE_TEXT_BYTES];
    return msy_fail(error, MESHSYNC_E_FORGOTTEN,
                    "this node keeps history only from %s on; choose a later time or use a node "
                    "with longer retention",
                    msy_date_format((watermark.hlc >> HORIZON_HLC_COUNTER_BITS) + 1, from));
}

meshsync_status msy_horizon_check_cut(struct msy_store_txn *txn, uint32_t space,
                                      uint32_t collection, const struct msy_cut *cut,
                                      meshsync_error *error)
{
    meshsync_status status = msy_cut_retained(cut, txn, space, collection);
    if (status == MESHSYNC_E_FORGOTTEN) {
        return msy_horizon_check(txn, space, collection, 0, error); /* Sets the error message. */
    }
    return status == MESHSYNC_OK ? status : msy_fail(error, status, "the log cannot be read");
}

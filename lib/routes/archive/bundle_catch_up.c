/* SPDX-License-Identifier: Apache-2.0 */
/* Dates bundles, and decides what an applied one proves. */
#include "archive/bundle_catch_up.h"

#include "node/catch_up.h"
#include "wire/message.h"

meshsync_status msy_bundle_date(struct msy_bundle *bundle, const meshsync_space *space,
                                struct msy_store_txn *txn, const struct msy_bundle *base)
{
    struct msy_history_gap gap;
    const meshsync_status status = msy_gap_read(txn, space->id, &gap);
    msy_put_be64(bundle->header + BUNDLE_AT_CREATED, msy_node_unix_ms(space->node));
    memcpy(bundle->header + BUNDLE_AT_BASE_GAP, base->header + BUNDLE_AT_GAP, sizeof gap.since_ms);
    if (msy_gap_is_open(&gap)) {
        memcpy(bundle->header + BUNDLE_AT_GAP, gap.since_ms, sizeof gap.since_ms);
    }
    return status;
}

/* Returns E_NOT_FOUND if the log lacks a change of the creator's version vector. */
static meshsync_status bundle_find_tips(struct msy_bundle *bundle, struct msy_store_txn *txn,
                                        uint32_t space)
{
    meshsync_bytes content = {NULL, 0};
    meshsync_status status = MESHSYNC_OK;
    struct msy_tips tips;
    struct msy_tip tip;
    uint8_t type = 0;
    bundle->at = BUNDLE_HEADER_BYTES;
    while (status == MESHSYNC_OK &&
           (status = msy_bundle_next(bundle, &type, &content)) == MESHSYNC_OK &&
           type == MSY_MESSAGE_VECTOR) {
        status = msy_message_get_tips(content, &tips) ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND;
        while (status == MESHSYNC_OK && msy_tips_next(&tips, &tip)) {
            uint64_t lsn = 0;
            status = msy_history_find(txn, space, &tip.actor, tip.seq, NULL, &lsn);
            status = status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status;
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_bundle_report(struct msy_bundle *bundle, meshsync_space *space)
{
    const uint8_t *header = bundle->header;
    struct msy_gap_report report = {.route = MESHSYNC_ROUTE_BUNDLE, .source = MSY_SOURCE_UNDATED};
    struct msy_history_gap gap;
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_node_begin_read(space->node, &txn, bundle->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_gap_read(txn, space->id, &gap);
    if (status == MESHSYNC_OK) {
        status = bundle_find_tips(bundle, txn, msy_space_in(txn, space->number));
    }
    msy_node_end_read(txn);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        return msy_fail(bundle->error, status, "cannot compare the bundle with the log: %s",
                        meshsync_strerror(status));
    }
    const uint64_t since_ms = msy_get_be64(gap.since_ms);
    /* The reply to a request is newer than the gap, whatever its creator's clock says. */
    if (msy_get_be64(header + BUNDLE_AT_CREATED) > since_ms ||
        msy_get_be64(header + BUNDLE_AT_BASE_GAP) == since_ms) {
        report.source =
            msy_get_be64(header + BUNDLE_AT_GAP) != 0 ? MSY_SOURCE_INCOMPLETE : MSY_SOURCE_COMPLETE;
    }
    if (status == MESHSYNC_E_NOT_FOUND) {
        report.source = MSY_SOURCE_AHEAD;
    } else if (bundle->info.rejected == 0) { /* Later changes have released those that waited. */
        bundle->info.accepted += bundle->info.pending;
        bundle->info.pending = 0;
    }
    memcpy(report.device, bundle->info.maker, sizeof report.device);
    return msy_catch_up_report(space, &report, bundle->error);
}

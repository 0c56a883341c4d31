/* SPDX-License-Identifier: Apache-2.0 */
/* Checks and applies exact intents. An exact intent is a requested write that specifies its op kind
 * and the dots to supersede. */
#include "replica/intent_exact.h"

#include "base/error.h"
#include "base/path_encoding.h"
#include "replica/common.h"
#include "replica/intent.h"
#include "wire/discarded_dot.h"

meshsync_status msy_exact_check(struct msy_commit *at, const struct msy_intent *intent,
                                meshsync_error *error)
{
    const meshsync_bytes path = intent->path;
    struct msy_exact exact;
    struct msy_watermark watermark;
    if (!msy_exact_read(intent->context, &exact)) {
        return MESHSYNC_E_INTERNAL; /* This cannot happen, because the library built the request. */
    }
    meshsync_status status = msy_watermark_read(at->replica->txn, at->space->number, &watermark);
    struct msy_space_origin origin = {.swap_lsn = 0};
    if (status == MESHSYNC_OK) {
        status = msy_space_origin(at->replica->txn, at->space->number, &origin);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (exact.read_lsn < origin.swap_lsn) {
        return msy_fail(error, MESHSYNC_E_CONFLICT, "a snapshot was installed concurrently");
    }
    for (size_t len = 0; len < path.len;) {
        struct msy_ws_leaf *leaf = NULL;
        const size_t step = msy_path_first_bytes(msy_bytes(path.data + len, path.len - len));
        len = step == 0 ? path.len : len + step;
        status = msy_commit_leaf(at, msy_bytes(path.data, len), &leaf);
        if (status != MESHSYNC_OK) {
            return status;
        }
        /* Report a conflict if the path was written after the caller's read. If the path has no
         * leaf, compaction may have removed the evidence of such a write, so check the watermark
         * instead. */
        if (leaf->leaf.last_lsn > exact.read_lsn ||
            (leaf->leaf.last_lsn == 0 && watermark.lsn > exact.read_lsn + 1)) {
            return msy_fail(error, MESHSYNC_E_CONFLICT, "the path was written concurrently");
        }
    }
    uint64_t lsn = 0;
    uint32_t index = 0;
    while (status == MESHSYNC_OK && msy_exact_dot(&exact, &lsn, &index)) {
        struct msy_record record;
        struct msy_ref ref;
        if (lsn == 0) {
            status = msy_discarded_dot_read(&exact.dots, &ref) ? MESHSYNC_OK : MESHSYNC_E_INTERNAL;
        } else if (lsn < watermark.lsn) {
            status = msy_history_record_raw(at->replica->txn, lsn, &record);
        }
    }
    return status == MESHSYNC_E_NOT_FOUND
               ? msy_fail(error, MESHSYNC_E_CONFLICT, "the path was compacted concurrently")
               : status;
}

/* Makes the next op reference a dot that is not in the leaf. Such a dot is already superseded, or
 * was never a value. */
static meshsync_status exact_reference(struct msy_commit *at, uint64_t lsn, uint32_t index)
{
    struct msy_ref ref;
    meshsync_status status = msy_replica_ref(at->replica, lsn, &ref);
    if (status == MESHSYNC_OK) {
        msy_builder_kill(&at->replica->builder, &ref, index);
    }
    return status;
}

meshsync_status msy_exact_commit(struct msy_commit *at, const struct msy_intent *intent)
{
    struct msy_exact exact;
    struct msy_ws_leaf *leaf = NULL;
    uint64_t lsn = 0;
    uint32_t index = 0;
    meshsync_status status = msy_exact_read(intent->context, &exact)
                                 ? msy_commit_leaf(at, intent->path, &leaf)
                                 : MESHSYNC_E_INTERNAL;
    while (status == MESHSYNC_OK && msy_exact_dot(&exact, &lsn, &index)) {
        struct msy_ref ref;
        if (lsn == 0 && msy_discarded_dot_read(&exact.dots, &ref)) {
            msy_builder_kill(&at->replica->builder, &ref, index);
            continue;
        }
        const int64_t found = msy_leaf_find(&leaf->leaf, lsn, index);
        status = found >= 0 ? msy_commit_kill(at, leaf, (uint32_t)found)
                            : exact_reference(at, lsn, index);
        if (status == MESHSYNC_OK && msy_ranges_listed(exact.kind, intent->payload)) {
            status = msy_folded_set_reset(&leaf->leaf, lsn, index, false);
        }
    }
    return status == MESHSYNC_OK
               ? msy_commit_op(at, leaf, exact.kind, intent->path, intent->payload)
               : status;
}

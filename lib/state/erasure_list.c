/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the control record that marks an erasure, and iterates over a space's erasures. */
#include "state/erasure_list.h"

#include "leaf/control.h"

meshsync_status msy_erased_add(struct msy_request *request)
{
    static const uint8_t record[] = {0xd5, 2, 0x91, 1}; /* The MSGPACK value [1]. */
    const struct msy_intent intent = {
        .type = MSY_INTENT_PUT, .path = msy_erased_path(), .payload = {record, sizeof record}};
    request->explicit_txn = true;
    return msy_request_add(request, &intent);
}

meshsync_status msy_erased_newest(struct msy_store_txn *txn, struct msy_alloc *alloc,
                                  uint32_t space, uint64_t *lsn)
{
    struct msy_leaf leaf;
    msy_leaf_init(&leaf, alloc);
    meshsync_status status = msy_control_leaf(txn, space, msy_erased_path(), &leaf);
    *lsn = status == MESHSYNC_OK ? leaf.last_lsn : 0;
    msy_leaf_fini(&leaf);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_erased_init(struct msy_erased *erased, struct msy_alloc *alloc,
                                struct msy_store_txn *txn, uint32_t space)
{
    msy_pathlog_init(&erased->pathlog, alloc, txn, space);
    erased->mark = msy_store_mark(txn);
    return msy_erased_newest(txn, alloc, space, &erased->next);
}

void msy_erased_fini(struct msy_erased *erased)
{
    msy_pathlog_fini(&erased->pathlog);
}

bool msy_erased_is(const struct msy_pathlog_change *change)
{
    const struct msy_pathlog_op *ops = NULL;
    uint32_t count = 0;
    msy_pathlog_ops(change, msy_key_name(""), msy_erased_path(), &ops, &count);
    return count > 0;
}

uint64_t msy_erased_before(const struct msy_pathlog_change *change)
{
    const struct msy_pathlog_op *ops = NULL;
    uint32_t count = 0;
    msy_pathlog_ops(change, msy_key_name(""), msy_erased_path(), &ops, &count);
    return count > 0 ? ops[0].before : 0;
}

meshsync_status msy_erased_next(struct msy_erased *erased)
{
    struct msy_record record;
    msy_store_release(erased->pathlog.txn, erased->mark);
    meshsync_status status =
        erased->next == 0 ? MESHSYNC_E_END
                          : msy_pathlog_change(&erased->pathlog, erased->next, &erased->change);
    if (status == MESHSYNC_OK) {
        status = msy_history_record_head(erased->pathlog.txn, erased->next, &record);
    }
    if (status == MESHSYNC_OK) {
        erased->done = (record.flags & MSY_RECORD_ERASED) != 0;
        erased->next = msy_erased_before(erased->change);
    }
    return status;
}

meshsync_status msy_erased_within(struct msy_store_txn *txn, struct msy_alloc *alloc,
                                  uint32_t space, uint64_t from, uint64_t end, bool *has)
{
    struct msy_erased erased = {.done = false};
    meshsync_status status = msy_erased_init(&erased, alloc, txn, space);
    *has = false;
    while (status == MESHSYNC_OK && !*has && erased.next >= from) {
        status = msy_erased_next(&erased);
        *has = status == MESHSYNC_OK && erased.done && erased.change->lsn < end;
    }
    msy_erased_fini(&erased);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_erased_last(struct msy_store_txn *txn, struct msy_alloc *alloc, uint32_t space,
                                struct msy_tip *tip)
{
    struct msy_erased erased = {.done = false};
    meshsync_status status = msy_erased_init(&erased, alloc, txn, space);
    while (status == MESHSYNC_OK && !erased.done) {
        status = msy_erased_next(&erased);
    }
    tip->seq = 0;
    if (status == MESHSYNC_OK) {
        *tip = (struct msy_tip){.actor = erased.change->actor, .seq = erased.change->seq};
        memcpy(tip->hash, erased.change->hash, sizeof tip->hash);
        status = msy_history_resolve_tip(txn, space, tip);
    }
    msy_erased_fini(&erased);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

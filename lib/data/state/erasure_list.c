/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the control record that marks an erasure, and iterates over a space's erasures. */
#include "state/erasure_list.h"

#include "leaf/control.h"
#include "state/state.h"

/* + be32 first number of a space -> the actor and be64 seq of its last erasure out of order */
#define META_LATE "late-erasure"
enum { LATE_KEY_BYTES = sizeof META_LATE + 3, LATE_BYTES = MESHSYNC_ACTOR_ID_BYTES + 8 };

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

/* ---- The version of the finished erasures ---- */

static meshsync_status erased_tip(const struct msy_erased *erased, struct msy_tip *tip)
{
    *tip = (struct msy_tip){.actor = erased->change->actor, .seq = erased->change->seq};
    memcpy(tip->hash, erased->change->hash, sizeof tip->hash);
    return msy_history_resolve_tip(erased->pathlog.txn, erased->pathlog.space, tip);
}

static meshsync_bytes erased_late_key(uint8_t key[LATE_KEY_BYTES], uint32_t first)
{
    memcpy(key, META_LATE, sizeof META_LATE - 1);
    msy_put_be32(key + sizeof META_LATE - 1, first);
    return msy_bytes(key, LATE_KEY_BYTES);
}

/* Leaves *tip as it is if all erasures have finished in order. */
static meshsync_status erased_late(struct msy_store_txn *txn, uint32_t space, struct msy_tip *tip)
{
    uint8_t key[LATE_KEY_BYTES];
    meshsync_bytes value;
    uint32_t first = 0;
    meshsync_status status =
        msy_store_has_excluded(txn) ? msy_space_first(txn, space, &first) : MESHSYNC_E_NOT_FOUND;
    if (status == MESHSYNC_OK) {
        status = msy_store_get(txn, MSY_TABLE_META, erased_late_key(key, first), &value);
    }
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    if (value.len != LATE_BYTES) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    memcpy(tip->actor.id, value.data, sizeof tip->actor.id);
    tip->seq = msy_get_be64(value.data + sizeof tip->actor.id);
    return MESHSYNC_OK;
}

meshsync_status msy_erased_version(struct msy_store_txn *txn, struct msy_alloc *alloc,
                                   uint32_t space, meshsync_token *version)
{
    struct msy_erased erased = {.done = false};
    struct msy_tip tips[2] = {{.seq = 0}, {.seq = 0}};
    meshsync_status status = msy_erased_init(&erased, alloc, txn, space);
    while (status == MESHSYNC_OK && !erased.done) {
        status = msy_erased_next(&erased);
    }
    status = status == MESHSYNC_OK ? erased_tip(&erased, &tips[0]) : status;
    status = status == MESHSYNC_OK ? erased_late(txn, space, &tips[1]) : status;
    msy_erased_fini(&erased);
    return status == MESHSYNC_OK || status == MESHSYNC_E_END
               ? msy_token_make(tips, tips[1].seq > 0 ? 2 : tips[0].seq > 0, version)
               : status;
}

meshsync_status msy_erased_note_order(struct msy_store_txn *txn, struct msy_alloc *alloc,
                                      uint32_t space, uint64_t lsn)
{
    struct msy_erased erased = {.done = false};
    struct msy_tip tip = {.seq = 0};
    uint8_t key[LATE_KEY_BYTES];
    uint8_t value[LATE_BYTES];
    uint32_t first = 0;
    bool is_late = false;
    meshsync_status status = msy_erased_init(&erased, alloc, txn, space);
    while (status == MESHSYNC_OK && msy_store_has_excluded(txn) && erased.next >= lsn) {
        status = msy_erased_next(&erased);
        is_late = is_late || erased.done;
    }
    status = status == MESHSYNC_OK && is_late ? erased_tip(&erased, &tip) : status;
    msy_erased_fini(&erased);
    status = status == MESHSYNC_OK && is_late ? msy_space_first(txn, space, &first) : status;
    if (status != MESHSYNC_OK || !is_late) {
        return status;
    }
    memcpy(value, tip.actor.id, sizeof tip.actor.id);
    msy_put_be64(value + sizeof tip.actor.id, tip.seq);
    return msy_store_put(txn, MSY_TABLE_META, erased_late_key(key, first),
                         msy_bytes(value, sizeof value), MSY_PUT_ANY);
}

meshsync_status msy_erased_drop_order(struct msy_store_txn *txn, uint32_t first)
{
    uint8_t key[LATE_KEY_BYTES];
    const meshsync_status status = msy_store_del(txn, MSY_TABLE_META, erased_late_key(key, first));
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

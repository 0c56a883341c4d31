/* SPDX-License-Identifier: Apache-2.0 */
/* Tells which changes a view excludes, and keeps the rows that excluded edits have replaced. */
#include "state/excluded_rows.h"

#include "base/dynamic_array.h"
#include "state/state.h"

/* ---- Reading ---- */

bool msy_view_may_exclude(struct msy_view *view)
{
    if (view->excludes == MSY_EXCLUDES_UNKNOWN) {
        const struct msy_cut *tag = view->rewind != NULL ? view->rewind->tag : NULL;
        uint64_t lsn = 0;
        const bool some =
            tag != NULL ? tag->excluded.len > 0
                        : msy_tag_excluded_from(view->txn, view->space, &lsn) != MESHSYNC_E_END;
        view->excludes = some ? MSY_EXCLUDES_SOME : MSY_EXCLUDES_NONE;
    }
    return view->excludes == MSY_EXCLUDES_SOME;
}

meshsync_status msy_view_excludes(struct msy_view *view, const struct msy_actor *actor,
                                  uint64_t seq, bool *excluded)
{
    const struct msy_cut *tag = view->rewind != NULL ? view->rewind->tag : NULL;
    if (tag != NULL) {
        return msy_tag_excluded_has(view->txn, view->space, msy_buf_bytes(&tag->excluded),
                                    &(struct msy_tip){.actor = *actor, .seq = seq}, excluded);
    }
    uint64_t lsn = 0;
    bool authorized = true;
    meshsync_status status = msy_history_find(view->txn, view->space, actor, seq, NULL, &lsn);
    if (status == MESHSYNC_OK) {
        status = msy_history_authorized(view->txn, view->space, lsn, &authorized);
    }
    *excluded = !authorized; /* Compaction never discards an excluded change. */
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status;
}

/* ---- Keeping ---- */

enum { REPLACED_PREFIX_BYTES = 5, REPLACED_KEY_BYTES = REPLACED_PREFIX_BYTES + 16 + 8 };

static meshsync_bytes replaced_key(uint8_t key[REPLACED_KEY_BYTES], uint32_t space,
                                   const struct msy_actor *actor, uint64_t seq)
{
    msy_put_be32(key, space);
    key[4] = MSY_NAME_ROW_REPLACED;
    memcpy(key + REPLACED_PREFIX_BYTES, actor->id, sizeof actor->id);
    msy_put_be64(key + REPLACED_PREFIX_BYTES + sizeof actor->id, seq);
    return msy_bytes(key, REPLACED_KEY_BYTES);
}

/* Sets wanted[n] if an edited row refers to the change's reference n. The number 0 stands for the
 * change itself. */
static void replaced_select(const struct msy_change *change, bool *wanted)
{
    for (uint32_t i = 0; i < change->ops_count; i++) {
        const struct msy_op *op = &change->ops[i];
        meshsync_value value;
        if (op->kind != MSY_OP_VALUE || op->form != MSY_OP_INTACT) {
            continue;
        }
        (void)msy_value_decode_timed(op->payload, &value);
        for (uint32_t k = 0; k < op->kills_count && msy_value_stamps(op->payload, &value).len > 0;
             k++) {
            wanted[0] = wanted[change->kills[op->kills_first + k].ref] = true;
        }
    }
}

static meshsync_status replaced_mark(struct msy_store_txn *txn, struct msy_alloc *alloc,
                                     uint32_t space, const struct msy_change *change)
{
    static const uint8_t mark[1] = {1};
    const size_t count = (size_t)change->refs_count + 1;
    bool *wanted = msy_new_array(alloc, count, sizeof *wanted);
    if (wanted == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    meshsync_status status = MESHSYNC_OK;
    replaced_select(change, wanted); /* The first put invalidates the payloads. */
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        uint8_t key[REPLACED_KEY_BYTES];
        const struct msy_ref ref =
            i > 0 ? change->refs[i - 1]
                  : (struct msy_ref){.actor = change->header.actor, .seq = change->header.seq};
        if (wanted[i]) {
            status =
                msy_store_put(txn, MSY_TABLE_NAMES, replaced_key(key, space, &ref.actor, ref.seq),
                              msy_bytes(mark, sizeof mark), MSY_PUT_ANY);
        }
    }
    msy_free(alloc, wanted, count * sizeof *wanted);
    return status;
}

meshsync_status msy_excluded_keep_rows(struct msy_store_txn *txn, struct msy_alloc *alloc,
                                       uint32_t space, uint64_t lsn)
{
    struct msy_record record;
    meshsync_status status = msy_history_record_raw(txn, lsn, &record);
    if (status != MESHSYNC_OK || msy_record_is_stub(&record)) {
        return status;
    }
    struct msy_change *change = msy_new(alloc, sizeof *change);
    if (change == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_change_init(change, alloc);
    status = msy_change_parse(change, record.change, NULL);
    status = status == MESHSYNC_OK ? replaced_mark(txn, alloc, space, change) : status;
    msy_change_fini(change);
    msy_free(alloc, change, sizeof *change);
    return status == MESHSYNC_E_PROTOCOL ? msy_store_suspect(txn, lsn, MESHSYNC_E_STORE_CORRUPT)
                                         : status;
}

meshsync_status msy_excluded_keeps(struct msy_store_txn *txn, uint32_t space,
                                   const struct msy_tip *tip, bool *kept)
{
    static const struct msy_tip any;
    uint8_t key[REPLACED_KEY_BYTES];
    struct msy_store_each row = {.txn = txn, .table = MSY_TABLE_NAMES};
    const struct msy_tip *sought = tip != NULL ? tip : &any;
    row.prefix = replaced_key(key, space, &sought->actor, sought->seq);
    row.prefix.len = tip != NULL ? REPLACED_KEY_BYTES : REPLACED_PREFIX_BYTES;
    *kept = false;
    while (msy_store_has_excluded(txn) && msy_store_each(&row)) {
        *kept = true;
        row.status = MESHSYNC_E_END;
    }
    return row.status;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Replays the history of each redacted path, to find redacted values that are still live. */
#include "state/redaction_proof.h"

#include "base/error.h"
#include "leaf/control.h"
#include "secure/crypto.h"
#include "state/rewind.h"
#include "state/state.h"

enum { PROOF_SEEN_SLOTS = 8192, PROOF_SEEN_BYTES = 16 };

struct proof {
    struct msy_rewind rewind;
    struct msy_change change;
    struct msy_leaf leaf;
    uint64_t end;             /* The first unproven change found so far, or the end of the range. */
    uint8_t *marks;           /* If not NULL, one byte for each op of the range's only change. */
    meshsync_bytes low, high; /* Unless `high` is empty, the keys to check, without that one. */
    /* Hashes of replayed keys. One replay covers all values of a key. */
    uint8_t seen[PROOF_SEEN_SLOTS][PROOF_SEEN_BYTES];
};

static bool proof_precedes(const void *user, uint64_t lsn, bool holds)
{
    return holds && lsn < ((const struct msy_rewind *)user)->from;
}

static meshsync_status proof_replay(struct proof *proof, meshsync_bytes key)
{
    struct msy_leaf *leaf = &proof->leaf;
    meshsync_bytes value = {NULL, 0};
    uint8_t hash[PROOF_SEEN_BYTES];
    if (proof->high.len > 0 &&
        (msy_bytes_compare(key, proof->low) < 0 || msy_bytes_compare(key, proof->high) >= 0)) {
        return MESHSYNC_OK;
    }
    msy_hash(hash, sizeof hash, &key, 1);
    uint8_t *seen = proof->seen[msy_get_be32(hash) % PROOF_SEEN_SLOTS];
    if (memcmp(seen, hash, sizeof hash) == 0) {
        return MESHSYNC_OK;
    }
    memcpy(seen, hash, sizeof hash);
    meshsync_status status = msy_store_get(proof->rewind.pathlog.txn, MSY_TABLE_STATE, key, &value);
    status = status == MESHSYNC_OK ? msy_leaf_read(leaf, key, value) : status;
    status = status == MESHSYNC_OK ? msy_rewind(&proof->rewind, key, leaf) : status;
    for (uint32_t i = 0; status == MESHSYNC_OK && i < leaf->entries_count; i++) {
        const struct msy_leaf_entry *entry = &leaf->entries[i];
        if (entry->kind != MSY_OP_ERASE || entry->lsn < proof->rewind.from ||
            entry->lsn >= proof->end) {
            continue;
        }
        if (proof->marks != NULL) {
            proof->marks[entry->index] = MSY_REDACTION_UNPROVEN;
        } else {
            proof->end = entry->lsn;
        }
    }
    return status;
}

static meshsync_status proof_visit(struct proof *proof, uint64_t lsn, meshsync_bytes bytes)
{
    const struct msy_pathlog *log = &proof->rewind.pathlog;
    const struct msy_change *change = &proof->change;
    const uint32_t mark = msy_store_mark(log->txn);
    meshsync_status status = msy_change_parse(&proof->change, bytes, NULL);
    for (uint32_t i = 0; status == MESHSYNC_OK && i < change->ops_count && lsn < proof->end; i++) {
        const struct msy_op *op = &change->ops[i];
        uint8_t key[MSY_KEY_BYTES_MAX];
        uint32_t number = 0;
        if (op->form != MSY_OP_REDACTED) {
            continue;
        }
        msy_store_release(log->txn, mark);
        status =
            msy_control_number(log->txn, log->space, change->collections[op->collection], &number);
        if (status == MESHSYNC_OK) {
            status = proof_replay(proof, msy_key_state(key, log->space, number, op->path));
        }
    }
    return status == MESHSYNC_E_PROTOCOL || status == MESHSYNC_E_NOT_FOUND
               ? MESHSYNC_E_STORE_CORRUPT
               : status;
}

static meshsync_status proof_run(struct msy_alloc *alloc, struct msy_store_txn *txn,
                                 struct msy_unproven *range, uint8_t *marks, meshsync_bytes low,
                                 meshsync_bytes high)
{
    struct proof *proof = msy_new(alloc, sizeof *proof);
    if (proof == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    struct msy_rewind *rewind = &proof->rewind;
    msy_change_init(&proof->change, alloc);
    msy_leaf_init(&proof->leaf, alloc);
    meshsync_status status = msy_rewind_init(rewind, alloc, txn, range->space);
    /* The installation of a snapshot has checked the changes before the horizon. */
    rewind->from = range->first > rewind->horizon ? range->first : rewind->horizon;
    rewind->counted = proof_precedes;
    rewind->user = rewind;
    rewind->redacted_too = true;
    proof->marks = marks;
    proof->low = low;
    proof->high = high;
    proof->end = range->last + 1;
    const uint32_t mark = msy_store_mark(txn);
    for (uint64_t lsn = rewind->from; status == MESHSYNC_OK && lsn < proof->end; lsn++) {
        struct msy_record record;
        msy_store_release(txn, mark);
        status = msy_history_record_from(txn, &lsn, &record);
        if (status == MESHSYNC_OK && record.space == range->space && !msy_record_is_stub(&record) &&
            !msy_record_full(&record)) {
            status = proof_visit(proof, lsn, record.change);
        }
    }
    status = status == MESHSYNC_E_END ? MESHSYNC_OK : status;
    if (status == MESHSYNC_OK) {
        range->first = proof->end <= range->last ? proof->end : 0;
    }
    msy_rewind_fini(rewind);
    msy_leaf_fini(&proof->leaf);
    msy_change_fini(&proof->change);
    msy_free(alloc, proof, sizeof *proof);
    return status;
}

meshsync_status msy_redactions_prove(struct msy_alloc *alloc, struct msy_store_txn *txn,
                                     struct msy_unproven *range)
{
    return proof_run(alloc, txn, range, NULL, msy_bytes(NULL, 0), msy_bytes(NULL, 0));
}

meshsync_status msy_redactions_mark(struct msy_alloc *alloc, struct msy_store_txn *txn,
                                    uint32_t space, uint64_t lsn, uint8_t *marks)
{
    struct msy_unproven range = {space, lsn, lsn};
    return proof_run(alloc, txn, &range, marks, msy_bytes(NULL, 0), msy_bytes(NULL, 0));
}

meshsync_status msy_redactions_check(const struct msy_view *view, meshsync_bytes low,
                                     meshsync_bytes high, meshsync_error *error)
{
    struct msy_space_row_descriptor row;
    struct msy_unproven range = {.first = 0};
    if (view->takes_unproven) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_space_descriptor(view->txn, view->space, &row);
    status = status == MESHSYNC_OK ? msy_unproven_read(view->txn, row.id, &range) : status;
    if (status == MESHSYNC_E_NOT_FOUND || (status == MESHSYNC_OK && range.space != view->space)) {
        return MESHSYNC_OK;
    }
    if (status == MESHSYNC_OK && range.first != 0) {
        status = proof_run(view->alloc, view->txn, &range, NULL, low, high);
    }
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "cannot check the redactions: %s",
                        meshsync_strerror(status));
    }
    return range.first == 0 ? MESHSYNC_OK
                            : msy_fail_because(error, MESHSYNC_E_BUSY, MESHSYNC_REASON_UNPROVEN,
                                               MSY_UNPROVEN_MESSAGE);
}

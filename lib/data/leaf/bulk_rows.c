/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether leaves may refer to bulk rows, and converts the copies in older stores. */
#include "leaf/bulk_rows.h"

#include "base/error.h"
#include "leaf/control.h"
#include "wire/value_ttl.h"

enum {
    /* Rows of smaller changes are scattered over the log, which would slow down scans. This limit
     * is part of the format, because trimming finds the references by it. */
    BULK_OPS_MIN = 256,
    BULK_RUNS_MAX = 8,        /* Rows in more ascending runs than these are scattered too. */
    BULK_STEP_ITEMS = 16384,  /* Leaves, ops and records per transaction: 64 MiB of dirty pages. */
    BULK_BYTES_MAX = 16 << 20 /* The longest value of the store. */
};

/* A table row is a MSGPACK value (ext 8 of type 2): an array of a uint64 and one more item. */
static inline bool bulk_is_row(meshsync_bytes payload)
{
    if (payload.len == 0 || payload.data[0] != 0xc7 || payload.len > MSY_LEAF_INLINE_BYTES_MAX) {
        return false;
    }
    (void)msy_timed_open(&payload);
    return payload.len > 5 && payload.data[0] == 0xc7 &&
           memcmp(payload.data + 2, "\x02\x92\xcf", 3) == 0;
}

bool msy_is_bulk_row(const struct msy_change *change, meshsync_bytes payload)
{
    return change->ops_count >= BULK_OPS_MIN && bulk_is_row(payload);
}

bool msy_bulk_in_use(struct msy_store_txn *txn, const struct msy_change *change)
{
    return change->ops_count >= BULK_OPS_MIN && msy_log_has_need(txn, MSY_NEED_BULK_ROWS);
}

/* True if the ops include rows, and a scan would read those rows nearly in sequence. */
static bool bulk_has_ordered_rows(const struct msy_op *op, const struct msy_op *end)
{
    const struct msy_op *last = NULL;
    uint32_t runs = 0;
    for (; op < end && runs <= BULK_RUNS_MAX; op++) {
        if (bulk_is_row(op->payload)) {
            runs += last == NULL || last->collection != op->collection ||
                    msy_bytes_compare(last->path, op->path) > 0;
            last = op;
        }
    }
    return runs > 0 && runs <= BULK_RUNS_MAX;
}

meshsync_status msy_bulk_begin(struct msy_store_txn *txn, const struct msy_change *change,
                               uint32_t first, uint32_t end, bool *bulk)
{
    *bulk = change->ops_count >= BULK_OPS_MIN &&
            bulk_has_ordered_rows(change->ops + first, change->ops + end);
    return *bulk ? msy_log_need(txn, MSY_NEED_BULK_ROWS) : MESHSYNC_OK;
}

/* ---- Migration ---- */

struct bulk_migration {
    struct msy_store_txn *txn;
    struct msy_change change;
    struct msy_leaf leaf;
    struct msy_buf bytes; /* A copy of the current record, which a write may move. */
    struct msy_buf encoded;
    uint64_t lsn;                   /* The current record. */
    uint8_t key[MSY_KEY_BYTES_MAX]; /* The current leaf. */
    uint32_t items;                 /* Examined in this transaction. */
};

static meshsync_status bulk_put_leaf(struct bulk_migration *at, meshsync_bytes key)
{
    msy_buf_reset(&at->encoded);
    const meshsync_status status = msy_leaf_write(&at->leaf, key, &at->encoded);
    return status == MESHSYNC_OK ? msy_store_put(at->txn, MSY_TABLE_STATE, key,
                                                 msy_buf_bytes(&at->encoded), MSY_PUT_ANY)
                                 : status;
}

/* Returns E_NOT_FOUND if the op has no leaf. */
static meshsync_status bulk_refer_op(struct bulk_migration *at, const struct msy_record *record,
                                     uint32_t index)
{
    const struct msy_op *op = &at->change.ops[index];
    const uint32_t offset = (uint32_t)(op->payload.data - record->change.data);
    uint32_t collection = 0;
    meshsync_bytes value;
    if (msy_record_payload_at(record, index, offset) != offset) {
        return MESHSYNC_OK; /* Release 0.3 lists only the offsets of long payloads. */
    }
    meshsync_status status = msy_control_number(
        at->txn, record->space, at->change.collections[op->collection], &collection);
    const meshsync_bytes key = msy_key_state(at->key, record->space, collection, op->path);
    status = status == MESHSYNC_OK ? msy_store_get(at->txn, MSY_TABLE_STATE, key, &value) : status;
    status = status == MESHSYNC_OK ? msy_leaf_read(&at->leaf, key, value) : status;
    const int64_t found = status == MESHSYNC_OK ? msy_leaf_find(&at->leaf, at->lsn, index) : -1;
    if (found < 0 || !msy_bytes_equal(at->leaf.entries[found].payload, op->payload)) {
        return status;
    }
    msy_entry_refer(&at->leaf.entries[found], record->change, op->payload);
    return bulk_put_leaf(at, key);
}

/* Makes the leaves refer to the rows of the next record. Returns E_END after the last one. */
static meshsync_status bulk_refer_next(struct bulk_migration *at)
{
    const struct msy_change *change = &at->change;
    struct msy_record record;
    bool bulk = false;
    at->lsn += 1;
    meshsync_status status = msy_history_record_from(at->txn, &at->lsn, &record);
    if (status != MESHSYNC_OK || msy_record_is_stub(&record)) {
        return status;
    }
    msy_buf_reset(&at->bytes);
    status = msy_buf_append(&at->bytes, record.all.data, record.all.len);
    status = status == MESHSYNC_OK ? msy_record_read(msy_buf_bytes(&at->bytes), &record) : status;
    status = status == MESHSYNC_OK ? msy_change_parse(&at->change, record.change, NULL) : status;
    if (status == MESHSYNC_OK) {
        status = msy_bulk_begin(at->txn, change, 0, change->ops_count, &bulk);
    }
    const uint32_t mark = msy_store_mark(at->txn);
    for (uint32_t i = 0; bulk && i < change->ops_count && status == MESHSYNC_OK; i++) {
        if (msy_is_bulk_row(change, change->ops[i].payload)) {
            msy_store_release(at->txn, mark);
            at->items += 1;
            status = bulk_refer_op(at, &record, i);
            status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
        }
    }
    return status == MESHSYNC_E_PROTOCOL ? MESHSYNC_E_STORE_CORRUPT : status;
}

/* Fills one transaction, and sets *done if it is the last. */
static meshsync_status bulk_step(struct bulk_migration *at, bool *done)
{
    msy_store_expect_many(at->txn);
    msy_store_allow_interrupt(at->txn);
    meshsync_status status = MESHSYNC_OK;
    const uint32_t mark = msy_store_mark(at->txn);
    for (at->items = 0; status == MESHSYNC_OK && at->items < BULK_STEP_ITEMS; at->items++) {
        msy_store_release(at->txn, mark);
        status = bulk_refer_next(at);
    }
    *done = status == MESHSYNC_E_END;
    return *done ? MESHSYNC_OK : status;
}

static meshsync_status bulk_run(struct bulk_migration *at, struct msy_store *store)
{
    meshsync_status status = MESHSYNC_OK;
    bool done = false;
    while (status == MESHSYNC_OK && !done &&
           (status = msy_store_begin(store, MSY_TXN_WRITE, &at->txn)) == MESHSYNC_OK) {
        msy_store_fail(at->txn, bulk_step(at, &done));
        status = msy_store_commit(at->txn);
    }
    return status;
}

meshsync_status msy_bulk_upgrade(struct msy_alloc *alloc, struct msy_store *store)
{
    struct bulk_migration *at = (struct bulk_migration *)msy_new(alloc, sizeof *at);
    if (at == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_change_init(&at->change, alloc);
    msy_leaf_init(&at->leaf, alloc);
    msy_buf_init(&at->bytes, alloc, BULK_BYTES_MAX);
    msy_buf_init(&at->encoded, alloc, BULK_BYTES_MAX);
    const meshsync_status status = bulk_run(at, store);
    msy_buf_fini(&at->encoded);
    msy_buf_fini(&at->bytes);
    msy_leaf_fini(&at->leaf);
    msy_change_fini(&at->change);
    msy_free(alloc, at, sizeof *at);
    return status;
}

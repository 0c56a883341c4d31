/* SPDX-License-Identifier: Apache-2.0 */
/* Stores and loads spans of dropped tables. Each is a be64 generation, the LSN at which it holds,
 * a be64 of that change's hash, its cost and its two keys. All other numbers are varints. */
#include "leaf/stored_spans.h"

#include "log/log.h"
#include "store/shortcuts.h"

enum {
    STORED_BYTES_MAX = 1 << 16,     /* About 800 spans. Further ones are left out. */
    STORED_FREE_BYTES_MIN = 1 << 20 /* The row never takes the last free space. */
};

static meshsync_bytes stored_key(uint8_t key[5], uint32_t space)
{
    msy_put_be32(key, space);
    key[4] = MSY_NAME_ROW_DROPPED_SPANS;
    return msy_bytes(key, 5);
}

/* The hash shows whether a repair has cut the log since. Returns 0 if the change is gone. */
static uint64_t stored_hash(struct msy_store_txn *txn, uint64_t lsn)
{
    struct msy_record record;
    return msy_history_record_raw(txn, lsn, &record) == MESHSYNC_OK ? msy_get_be64(record.hash) : 0;
}

static bool stored_get_bound(struct msy_cursor *in, meshsync_bytes *bound)
{
    uint64_t len = 0;
    return msy_cursor_varint(in, &len) && len >= MSY_STATE_PREFIX_BYTES &&
           len <= MSY_KEY_BYTES_MAX && msy_cursor_bytes(in, (size_t)len, bound);
}

void msy_stored_spans_load(struct msy_key_spans *spans, struct msy_store_txn *txn, uint32_t space,
                           uint64_t generation)
{
    uint8_t key[5];
    meshsync_bytes row;
    struct msy_cursor in;
    struct msy_key_span span;
    uint64_t hash = 0;
    for (uint32_t i = 0; i < spans->count; i++) {
        if (spans->items[i]->generation == generation) {
            return;
        }
    }
    if (msy_store_get(txn, MSY_TABLE_NAMES, stored_key(key, space), &row) != MESHSYNC_OK) {
        return;
    }
    msy_cursor_init(&in, row);
    while (msy_cursor_be64(&in, &span.generation) && msy_cursor_varint(&in, &span.until) &&
           msy_cursor_be64(&in, &hash) && msy_cursor_varint(&in, &span.rows) &&
           stored_get_bound(&in, &span.low) && stored_get_bound(&in, &span.high)) {
        span.since = span.until;
        if (span.generation == generation && hash != 0 && hash == stored_hash(txn, span.until)) {
            msy_key_spans_add(spans, &span, NULL);
        }
    }
}

bool msy_stored_spans_take_due(struct msy_store_txn *txn)
{
    struct msy_shortcuts *all = msy_store_shortcuts(txn);
    return all != NULL && atomic_load(&all->unsaved_steps) >= MSY_STORED_SPAN_STEPS &&
           atomic_exchange(&all->unsaved_steps, 0) > 0;
}

static void stored_put(const struct msy_key_span *span, uint64_t hash, struct msy_buf *row)
{
    const size_t start = msy_buf_begin(row);
    (void)msy_buf_append_be64(row, span->generation);
    (void)msy_buf_append_varint(row, span->until);
    (void)msy_buf_append_be64(row, hash);
    (void)msy_buf_append_varint(row, span->rows);
    (void)msy_buf_append_varint(row, span->low.len);
    (void)msy_buf_append(row, span->low.data, span->low.len);
    (void)msy_buf_append_varint(row, span->high.len);
    (void)msy_buf_append(row, span->high.data, span->high.len);
    (void)msy_buf_end(row, start);
}

meshsync_status msy_stored_spans_save(struct msy_store_txn *txn, uint32_t space)
{
    struct msy_shortcuts *all = msy_store_shortcuts(txn);
    struct msy_alloc alloc;
    struct msy_buf row;
    uint8_t key[5];
    if (!msy_shortcuts_try_lock(all)) {
        return MESHSYNC_OK;
    }
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_buf_init(&row, &alloc, STORED_BYTES_MAX);
    const struct msy_key_spans *spans = &all->latest[MSY_SPAN_DROPPED];
    for (uint32_t i = 0; i < spans->count; i++) {
        const struct msy_key_span *span = spans->items[i];
        if (msy_get_be32(span->low.data) == space && span->rows >= MSY_STORED_SPAN_STEPS &&
            span->since <= span->until) {
            stored_put(span, stored_hash(txn, span->until), &row);
        }
    }
    msy_shortcuts_unlock(all);
    meshsync_status status = MESHSYNC_OK;
    if (row.len > 0 && msy_store_free_bytes(txn) >= STORED_FREE_BYTES_MIN) {
        status = msy_store_put(txn, MSY_TABLE_NAMES, stored_key(key, space), msy_buf_bytes(&row),
                               MSY_PUT_ANY);
    }
    msy_buf_fini(&row);
    return status == MESHSYNC_E_STORE_FULL ? MESHSYNC_OK : status;
}

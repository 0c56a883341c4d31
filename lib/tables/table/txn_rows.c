/* SPDX-License-Identifier: Apache-2.0 */
/* Manages the state that tables attach to a transaction. */
#include "table/txn_rows.h"

#include "base/dynamic_array.h"
#include "store/commit_count.h"

enum { ROWS_SLOTS_MIN = 16 };

static struct msy_txn_rows *rows_of(const meshsync_txn *txn)
{
    return (struct msy_txn_rows *)(void *)txn->hooks;
}

static void rows_removed(meshsync_txn *txn, size_t offset, size_t len)
{
    struct msy_txn_rows *rows = rows_of(txn);
    for (uint32_t i = 0; i < rows->records_count; i++) {
        rows->records[i] -= rows->records[i] > offset ? (uint32_t)len : 0;
    }
    if (rows->slots_count > 0) {
        memset(rows->slots, 0, rows->slots_cap * sizeof *rows->slots);
    }
    rows->slots_count = 0;
    rows->indexed_bytes = rows->scanned_bytes = rows->greatest_at = rows->greatest_len = 0;
}

meshsync_status msy_txn_rows_open(meshsync_txn *txn, const struct msy_txn_hooks *hooks,
                                  struct msy_txn_rows **out, meshsync_error *error)
{
    meshsync_node *node = txn->work.node;
    struct msy_store_txn *read = NULL;
    if (txn->hooks == NULL) {
        struct msy_txn_rows *made = (struct msy_txn_rows *)msy_new(&node->alloc, sizeof *made);
        if (made == NULL) {
            return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
        }
        made->hooks = *hooks;
        made->hooks.removed = rows_removed;
        txn->hooks = &made->hooks;
    }
    struct msy_txn_rows *rows = rows_of(txn);
    *out = rows;
    if (rows->view.txn != NULL) {
        return MESHSYNC_OK;
    }
    rows->commits = msy_store_commits(node->store);
    rows->vacant = false;
    meshsync_status status = msy_node_begin_read(node, &read, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (!rows->has_view) {
        const struct msy_merge_port merges = msy_node_merges(node);
        status = msy_view_init(&rows->view, &node->alloc, read, NULL,
                               msy_space_in(read, txn->space->number), &merges);
        rows->has_view = status == MESHSYNC_OK;
        rows->view.rules = atomic_load(&node->rules);
    }
    /* The view keeps its stamp and its schema, which need not be more recent than the transaction.
     * The exception is a collection that had no number, because it had no data. */
    rows->view.txn = read;
    rows->view.excludes = MSY_EXCLUDES_UNKNOWN;
    rows->view.gap = &rows->gap;
    rows->gap.verified = false;
    rows->view.schema_known = rows->view.schema_known && rows->view.schema.collection != 0;
    rows->view.now_ms = msy_node_unix_ms(node);
    rows->view.brief = true;
    if (status != MESHSYNC_OK) {
        msy_txn_rows_pause(txn);
        return msy_fail(error, status, "snapshot: %s", meshsync_strerror(status));
    }
    return MESHSYNC_OK;
}

struct msy_pathlog *msy_txn_rows_past(meshsync_txn *txn)
{
    struct msy_txn_rows *rows = rows_of(txn);
    if (rows->past.txn == NULL) {
        msy_pathlog_init(&rows->past, rows->view.alloc, rows->view.txn, rows->view.space);
    }
    return &rows->past;
}

/* Copies the end of the gap, which points into the store. A part of it only shortens the gap. */
static void rows_keep_gap(struct msy_txn_rows *rows)
{
    const struct msy_store_gap *gap = &rows->gap;
    rows->vacant = gap->verified && gap->from_len > 0 && rows->commits != 0 &&
                   gap->releases == msy_store_releases(rows->view.txn);
    rows->gap_end_len = gap->to.len < sizeof rows->gap_end ? gap->to.len : sizeof rows->gap_end;
    if (rows->vacant && rows->gap_end_len > 0) {
        memcpy(rows->gap_end, gap->to.data, rows->gap_end_len);
    }
}

struct msy_txn_rows *msy_txn_rows_vacant(meshsync_txn *txn, meshsync_bytes collection,
                                         meshsync_bytes path)
{
    struct msy_txn_rows *rows = rows_of(txn);
    uint8_t bytes[MSY_KEY_BYTES_MAX];
    struct msy_intent pending;
    if (rows == NULL || !rows->vacant ||
        rows->commits != msy_store_commits(txn->work.node->store) || !rows->view.schema_known ||
        msy_schema_is_mixed(&rows->view.schema) ||
        !msy_bytes_equal(collection, msy_key_name(rows->view.schema.name))) {
        return NULL;
    }
    const meshsync_bytes key =
        msy_key_state(bytes, rows->view.space, rows->view.schema.collection, path);
    /* The next key must not be below this one either. */
    const size_t len = key.len < rows->gap_end_len ? key.len : rows->gap_end_len;
    return msy_bytes_compare(key, msy_bytes(rows->gap.from, rows->gap.from_len)) >= 0 &&
                   (len == 0 || memcmp(key.data, rows->gap_end, len) < 0) &&
                   msy_txn_rows_find(txn, collection, path, &pending) == MESHSYNC_E_NOT_FOUND
               ? rows
               : NULL;
}

void msy_txn_rows_pause(meshsync_txn *txn)
{
    struct msy_txn_rows *rows = rows_of(txn);
    if (rows != NULL && rows->past.txn != NULL) {
        msy_pathlog_fini(&rows->past);
        rows->past.txn = NULL;
    }
    if (rows != NULL && rows->view.txn != NULL) {
        rows_keep_gap(rows);
        msy_node_end_read(rows->view.txn);
        rows->view.txn = NULL;
    }
}

void msy_txn_rows_release(meshsync_txn *txn)
{
    struct msy_txn_rows *rows = rows_of(txn);
    struct msy_alloc *alloc = &txn->work.node->alloc;
    msy_txn_rows_pause(txn);
    if (rows->has_view) {
        msy_view_fini(&rows->view);
    }
    msy_free(alloc, rows->slots, rows->slots_cap * sizeof *rows->slots);
    msy_free(alloc, rows->records, rows->records_cap * sizeof *rows->records);
    msy_free(alloc, rows, sizeof *rows);
    txn->hooks = NULL;
}

/* ---- The index of writes ---- */

/* Each entry of the hash table is two numbers: the hash of the path, and the offset plus 1. Returns
 * the entry for a path, which is empty if the path was not written. */
static uint32_t *rows_entry(const meshsync_txn *txn, meshsync_bytes collection, meshsync_bytes path,
                            struct msy_intent *intent)
{
    const struct msy_txn_rows *rows = rows_of(txn);
    const uint32_t hash = (uint32_t)msy_hash_short(rows->view.store_id, path);
    const uint32_t mask = rows->slots_cap - 1;
    for (uint32_t at = (hash * 2) & mask;; at = (at + 2) & mask) {
        uint32_t *entry = &rows->slots[at];
        size_t offset = entry[1] - 1;
        if (entry[1] == 0) {
            entry[0] = hash;
            return entry;
        }
        if (entry[0] == hash && msy_request_next(&txn->work.request, &offset, intent) &&
            msy_bytes_equal(intent->path, path) &&
            msy_bytes_equal(intent->collection, collection)) {
            return entry;
        }
    }
}

/* Keeps the hash table at most half full. */
static bool rows_grow(const meshsync_txn *txn)
{
    struct msy_txn_rows *rows = rows_of(txn);
    struct msy_alloc *alloc = &txn->work.node->alloc;
    if ((rows->slots_count + 1) * 4 <= rows->slots_cap) {
        return true;
    }
    const uint32_t cap = rows->slots_cap == 0 ? ROWS_SLOTS_MIN : rows->slots_cap * 4;
    uint32_t *slots = (uint32_t *)msy_new_array(alloc, cap, sizeof *slots);
    if (slots == NULL) {
        return false;
    }
    for (uint32_t i = 0; i < rows->slots_cap; i += 2) {
        uint32_t at = (rows->slots[i] * 2) & (cap - 1);
        while (slots[at + 1] != 0) {
            at = (at + 2) & (cap - 1);
        }
        memcpy(&slots[at], &rows->slots[i], 2 * sizeof *slots);
    }
    msy_free(alloc, rows->slots, rows->slots_cap * sizeof *slots);
    rows->slots = slots;
    rows->slots_cap = cap;
    return true;
}

/* Returns true if a path sorts after all that the transaction has written in any table. */
static bool rows_is_greatest(const meshsync_txn *txn, meshsync_bytes path)
{
    struct msy_txn_rows *rows = rows_of(txn);
    const struct msy_request *request = &txn->work.request;
    struct msy_intent next;
    if (request->bytes.len == 0) {
        return true;
    }
    meshsync_bytes greatest = {request->bytes.data + rows->greatest_at, rows->greatest_len};
    while (msy_request_next(request, &rows->scanned_bytes, &next)) {
        if (next.collection.len > 0 && msy_bytes_compare(next.path, greatest) > 0) {
            greatest = next.path;
        }
    }
    rows->greatest_at = (size_t)(greatest.data - request->bytes.data);
    rows->greatest_len = greatest.len;
    return msy_bytes_compare(path, greatest) > 0;
}

meshsync_status msy_txn_rows_find(meshsync_txn *txn, meshsync_bytes collection, meshsync_bytes path,
                                  struct msy_intent *intent)
{
    struct msy_txn_rows *rows = rows_of(txn);
    struct msy_intent next;
    size_t offset = rows->indexed_bytes;
    if (collection.len > 0 && rows_is_greatest(txn, path)) {
        return MESHSYNC_E_NOT_FOUND;
    }
    while (msy_request_next(&txn->work.request, &offset, &next)) {
        if (!rows_grow(txn)) {
            return MESHSYNC_E_NO_MEMORY;
        }
        uint32_t *entry = rows_entry(txn, next.collection, next.path, intent);
        rows->slots_count += entry[1] == 0 ? 1 : 0;
        entry[1] = (uint32_t)rows->indexed_bytes + 1;
        rows->indexed_bytes = offset;
    }
    return rows->slots_count > 0 && rows_entry(txn, collection, path, intent)[1] != 0
               ? MESHSYNC_OK
               : MESHSYNC_E_NOT_FOUND;
}

/* ---- Layout records ---- */

/* Makes the catalogs look at the transaction's records again. */
static void rows_restamp(meshsync_txn *txn)
{
    rows_of(txn)->view.stamp = 0;
    txn->snapshot.view.stamp = 0;
}

meshsync_status msy_txn_rows_add_record(meshsync_txn *txn, const struct msy_intent *record,
                                        meshsync_error *error)
{
    struct msy_txn_rows *rows = rows_of(txn);
    const uint32_t offset = (uint32_t)txn->work.request.bytes.len;
    if (!msy_array_grow(&txn->work.node->alloc, &rows->records, &rows->records_cap,
                        rows->records_count + 1, sizeof *rows->records)) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    const meshsync_status status = msy_txn_add(txn, record, error);
    if (status == MESHSYNC_OK) {
        rows->records[rows->records_count++] = offset;
        rows_restamp(txn);
    }
    return status;
}

bool msy_txn_rows_record(const meshsync_txn *txn, uint32_t index, struct msy_intent *record)
{
    const struct msy_txn_rows *rows = rows_of(txn);
    if (rows == NULL || index >= rows->records_count) {
        return false;
    }
    size_t offset = rows->records[index];
    return msy_request_next(&txn->work.request, &offset, record);
}

/* ---- Rolling back ---- */

struct msy_txn_mark msy_txn_rows_mark(const meshsync_txn *txn)
{
    return (struct msy_txn_mark){txn->work.request.bytes.len, txn->work.request.intents_count,
                                 txn->over_index, txn->ttl_applied};
}

void msy_txn_rows_rollback(meshsync_txn *txn, const struct msy_txn_mark *mark)
{
    struct msy_txn_rows *rows = rows_of(txn);
    struct msy_intent intent;
    bool shown = false;
    for (size_t at = mark->bytes; msy_request_next(&txn->work.request, &at, &intent);) {
        shown = shown || msy_overlay_shows(&intent);
    }
    txn->work.request.bytes.len = mark->bytes;
    txn->work.request.intents_count = mark->intents_count;
    txn->ttl_applied = mark->ttl_applied;
    /* Only a lack of memory or a damaged store gets here with data in the snapshot. The snapshot
     * cannot take that data back, so it expires. */
    if (txn->has_snapshot && (shown || txn->over_index != mark->over_index)) {
        msy_snapshot_unpin(&txn->snapshot);
    }
    while (rows->records_count > 0 && rows->records[rows->records_count - 1] >= mark->bytes) {
        rows->records_count -= 1;
        rows_restamp(txn);
    }
    if (rows->scanned_bytes > mark->bytes) {
        rows->scanned_bytes = rows->greatest_at = rows->greatest_len = 0;
    }
    if (rows->indexed_bytes > mark->bytes) {
        memset(rows->slots, 0, rows->slots_cap * sizeof *rows->slots);
        rows->slots_count = 0;
        rows->indexed_bytes = 0;
    }
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Manages transaction objects: the pool, the cache of collection types, value encoding, and the
 * overlay for reading uncommitted writes. */
#include "node/txn.h"

#include "leaf/ttl_origin.h"
#include <stddef.h>

#include "base/path_encoding.h"
#include "clock/hlc.h"
#include "node/files_hooks.h"
#include "state/read_set.h"
#include "state/rules_filter.h"
#include "wire/change_lineage.h"
#include "wire/msgpack_canonicalize.h"
#include "wire/value.h"

/* Maximum number of transaction objects that are kept for reuse. */
#define MSY_TXN_IDLE_MAX 4096u
/* When a transaction object is kept for reuse, any buffer larger than this is freed. */
#define MSY_TXN_KEEP_BYTES_MAX (256u << 10)

/* Synchronized clocks differ by less. */
#define TXN_CLOCK_JITTER_MS 1000u
/* In meshsync_node.warned, above those of enum msy_warning. */
#define TXN_WARNED_CLOCK (1u << 31)

/* ---- The pool ---- */

static meshsync_txn *txn_of_owned(struct msy_owned *owned)
{
    return (meshsync_txn *)(void *)((char *)owned - offsetof(meshsync_txn, owned));
}

void msy_txn_free_rules_view(struct msy_view **view)
{
    if (*view != NULL) {
        struct msy_alloc *alloc = (*view)->alloc;
        msy_view_fini(*view);
        msy_free(alloc, *view, sizeof **view);
        *view = NULL;
    }
}

static void txn_drop_overlay(meshsync_txn *txn)
{
    msy_txn_free_rules_view(&txn->rules_view);
    if (txn->has_snapshot) {
        msy_snapshot_unpin(&txn->snapshot);
        msy_snapshot_free_scans(&txn->snapshot);
        msy_handle_end(txn->snapshot.handle, txn->work.node->finishing);
        txn->has_snapshot = false;
        atomic_store(&txn->owned.pinned_ms, 0);
    }
    if (txn->over != NULL) {
        msy_store_abort(txn->over);
        txn->over = NULL;
    }
    msy_store_close(txn->over_store);
    txn->over_store = NULL;
    msy_reads_free(txn->reads);
    txn->reads = NULL;
}

static void txn_detach(meshsync_txn *txn)
{
    if (txn->attached != NULL) {
        (void)txn->finish(txn->attached, NULL, NULL);
        txn->attached = NULL;
    }
}

static void txn_free(struct msy_owned *owned)
{
    meshsync_txn *txn = txn_of_owned(owned);
    struct msy_alloc *alloc = &txn->work.node->alloc;
    txn_drop_overlay(txn);
    txn_detach(txn);
    if (txn->hooks != NULL) {
        txn->hooks->release(txn);
    }
    msy_handle_end(txn->handle, txn->work.node->finishing);
    msy_request_fini(&txn->work.request);
    msy_buf_fini(&txn->work.bytes);
    msy_buf_fini(&txn->value);
    msy_buf_fini(&txn->meta);
    msy_buf_fini(&txn->checks);
    msy_free(alloc, txn, sizeof *txn);
}

/* The writer calls this when it no longer needs the work item. */
static void txn_release(struct msy_work *work)
{
    msy_txn_end((meshsync_txn *)(void *)work); /* work is the first member. */
}

static meshsync_txn *txn_take_idle(meshsync_node *node)
{
    (void)pthread_mutex_lock(&node->lock);
    meshsync_txn *txn = node->txns_idle;
    if (txn != NULL) {
        node->txns_idle = txn->idle_next;
        node->txns_idle_count -= 1;
    }
    (void)pthread_mutex_unlock(&node->lock);
    return txn;
}

meshsync_status msy_txn_begin(meshsync_space *space, meshsync_txn **out, meshsync_error *error)
{
    meshsync_node *node = space->node;
    meshsync_txn *txn = txn_take_idle(node);
    *out = NULL;
    if (txn == NULL) {
        txn = (meshsync_txn *)msy_new(&node->alloc, sizeof *txn);
        if (txn == NULL) {
            return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
        }
        msy_work_init(&txn->work, node, txn_release);
        /* Large enough for the largest value with its msgpack header. */
        msy_buf_init(&txn->value, &node->alloc, MESHSYNC_VALUE_BYTES_MAX + 16);
        /* One byte more than the limit, so that oversized metadata is detected. */
        msy_buf_init(&txn->meta, &node->alloc, MSY_CHANGE_META_BYTES_MAX + 1);
        msy_buf_init(&txn->checks, &node->alloc, SIZE_MAX / 2); /* The read set bounds it. */
        txn->owned.release = txn_free;
        msy_node_own(node, &txn->owned);
    }
    if (node->client != NULL) { /* A client is not told when a schema changes. */
        memset(txn->types, 0, sizeof txn->types);
    }
    txn->space = space;
    txn->handle = msy_handle_new(MSY_HANDLE_TXN, txn);
    if (txn->handle == NULL) {
        msy_txn_end(txn);
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    txn->over_index = 0;
    txn->ttl_ms = 0;
    txn->due_ms = 0;
    txn->committed_ms = 0;
    txn->latest_origin = 1; /* The earliest timestamp. */
    txn->ttl_applied = false;
    txn->ttl_missed = false;
    txn->unchecked = false;
    txn->reads_paused = 0;
    txn->attempt = 0;
    msy_exclusive_release(&txn->exclusive);
    *out = txn;
    return MESHSYNC_OK;
}

/* Empties a transaction for reuse. Frees a buffer that grew for one large transaction. */
static void txn_reset(meshsync_txn *txn)
{
    struct msy_work *work = &txn->work;
    struct msy_alloc *alloc = &work->node->alloc;
    txn_detach(txn);
    if (txn->hooks != NULL) {
        txn->hooks->release(txn);
    }
    msy_files_hooks.commit_end(work);
    if (work->request.bytes.cap > MSY_TXN_KEEP_BYTES_MAX) {
        msy_request_fini(&work->request);
        msy_request_init(&work->request, alloc);
    } else {
        msy_request_reset(&work->request);
    }
    if (txn->value.cap > MSY_TXN_KEEP_BYTES_MAX) {
        msy_buf_fini(&txn->value);
        msy_buf_init(&txn->value, alloc, MESHSYNC_VALUE_BYTES_MAX + 16);
    }
    msy_buf_reset(&txn->meta);
    if (txn->checks.cap > 0) {
        msy_buf_fini(&txn->checks);
        msy_buf_init(&txn->checks, alloc, SIZE_MAX / 2);
    }
    work->next = NULL;
    work->answer = NULL;
    work->callback = NULL;
    work->user = NULL;
    work->ack = MESHSYNC_ACK_DURABLE;
    work->deadline_ms = work->stall_ms = 0;
}

void msy_txn_end(meshsync_txn *txn)
{
    meshsync_node *node = txn->work.node;
    msy_handle_end(txn->handle, false);
    txn_drop_overlay(txn);
    txn_reset(txn);
    (void)pthread_mutex_lock(&node->lock);
    bool keep = node->txns_idle_count < MSY_TXN_IDLE_MAX;
    if (keep) {
        txn->idle_next = node->txns_idle;
        node->txns_idle = txn;
        node->txns_idle_count += 1;
    }
    (void)pthread_mutex_unlock(&node->lock);
    if (!keep) {
        msy_node_disown(node, &txn->owned);
        txn_free(&txn->owned);
    }
}

/* ---- Types ---- */

static meshsync_status txn_read_ttl(meshsync_txn *txn, struct msy_store_txn *read,
                                    meshsync_bytes collection)
{
    struct msy_policy policy;
    meshsync_status status =
        msy_policy_find(read, msy_space_in(read, txn->space->number), collection, &policy);
    txn->policy_ttl_ms = status == MESHSYNC_OK ? policy.ttl_ms : 0;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Rules change without a new schema generation, so only their collection's existence is cached. A
 * read error counts as true, and is reported when the rules are read. */
static bool txn_has_rules(const meshsync_txn *txn, struct msy_store_txn *read)
{
    struct msy_schema schema;
    return atomic_load(&txn->work.node->rules) != NULL &&
           msy_schema_find(read, msy_space_in(read, txn->space->number),
                           msy_key_name(MESHSYNC_RULES_COLLECTION),
                           &schema) != MESHSYNC_E_NOT_FOUND;
}

/* A read error counts as true, which only costs a read of the stored value. */
static bool txn_has_layouts(const meshsync_txn *txn, struct msy_store_txn *read,
                            meshsync_bytes collection)
{
    const uint32_t space = msy_space_in(read, txn->space->number);
    uint8_t path[MESHSYNC_PATH_BYTES_MAX], bytes[MSY_KEY_BYTES_MAX];
    struct msy_store_iter *iter = NULL;
    meshsync_bytes key = {NULL, 0}, value;
    uint32_t control = 0;
    size_t len = 0;
    (void)msy_path_append(path, &len, sizeof path, msy_key_name("layout")); /* Both parts fit. */
    (void)msy_path_append(path, &len, sizeof path, collection);
    meshsync_status status = msy_control_number(read, space, msy_bytes(NULL, 0), &control);
    const meshsync_bytes prefix = msy_key_state(bytes, space, control, msy_bytes(path, len));
    status = status == MESHSYNC_OK ? msy_store_iter_open(read, MSY_TABLE_STATE, &iter) : status;
    status = status == MESHSYNC_OK ? msy_store_seek(iter, prefix, &key, &value) : status;
    const bool has = status == MESHSYNC_OK
                         ? key.len >= prefix.len && memcmp(key.data, prefix.data, prefix.len) == 0
                         : status != MESHSYNC_E_END;
    msy_store_iter_close(iter);
    return has;
}

meshsync_status msy_txn_type(meshsync_txn *txn, meshsync_bytes collection, int32_t *type,
                             meshsync_error *error)
{
    meshsync_node *node = txn->work.node;
    /* Read the schema generation counter before reading the store. If a schema changes in between,
     * the next call sees a newer generation and reads the store again. */
    uint64_t generation = atomic_load(&node->schema_generation);
    struct msy_store_txn *read = NULL;
    struct msy_schema schema;
    for (uint32_t i = 0; i < MSY_TXN_TYPES_MAX; i++) {
        const struct msy_txn_type *known = &txn->types[i];
        if (known->generation == generation && known->space == txn->space->number &&
            known->name_len == collection.len &&
            memcmp(known->name, collection.data, collection.len) == 0) {
            *type = known->type;
            txn->policy_ttl_ms = known->ttl_ms;
            txn->has_rules = known->has_rules;
            txn->has_layouts = known->has_layouts;
            return MESHSYNC_OK;
        }
    }
    meshsync_status status = msy_node_begin_read(node, &read, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_schema_find(read, msy_space_in(read, txn->space->number), collection, &schema);
    if (status == MESHSYNC_OK) {
        status = txn_read_ttl(txn, read, collection);
        txn->has_rules = txn_has_rules(txn, read);
        txn->has_layouts = txn_has_layouts(txn, read, collection);
    }
    msy_node_end_read(read);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND
                   ? msy_fail_because(error, status, MESHSYNC_REASON_NO_TABLE,
                                      "there is no collection \"%.*s\"", (int)collection.len,
                                      (const char *)collection.data)
                   : msy_fail(error, status, "the schema of \"%.*s\" cannot be read",
                              (int)collection.len, (const char *)collection.data);
    }
    struct msy_txn_type *keep = &txn->types[txn->type_next % MSY_TXN_TYPES_MAX];
    txn->type_next += 1;
    keep->generation = generation;
    keep->space = txn->space->number;
    keep->type = schema.type;
    keep->has_rules = txn->has_rules;
    keep->has_layouts = txn->has_layouts;
    keep->ttl_ms = txn->policy_ttl_ms;
    keep->name_len = collection.len;
    memcpy(keep->name, collection.data, collection.len);
    *type = schema.type;
    return MESHSYNC_OK;
}

/* ---- Values ---- */

meshsync_status msy_txn_encode(meshsync_txn *txn, const meshsync_value *value,
                               meshsync_bytes *payload, meshsync_error *error)
{
    msy_buf_reset(&txn->value);
    meshsync_status status = msy_value_encode(value, &txn->value, error);
    *payload = msy_buf_bytes(&txn->value);
    return status;
}

/* Returns the time from which a TTL counts. Timestamps also follow the clocks of peers, so a lag
 * within their tolerance matters only if it would take half of the value's life. */
static uint64_t txn_ttl_start_ms(const meshsync_txn *txn, uint64_t ttl_ms)
{
    meshsync_node *node = txn->work.node;
    const uint64_t now_ms = msy_node_unix_ms(node);
    if (txn->committed_ms <= now_ms + TXN_CLOCK_JITTER_MS) {
        if ((atomic_load(&node->warned) & TXN_WARNED_CLOCK) != 0) {
            (void)atomic_fetch_and(&node->warned, ~TXN_WARNED_CLOCK);
        }
        return now_ms;
    }
    const uint64_t lag_ms = txn->committed_ms - now_ms;
    if (lag_ms <= node->options.clock_ahead_ms_max && lag_ms < ttl_ms / 2) {
        return now_ms;
    }
    if ((atomic_fetch_or(&node->warned, TXN_WARNED_CLOCK) & TXN_WARNED_CLOCK) == 0) {
        msy_log_write(&node->log, MSY_LOG_WARN, "ttl",
                      "the clock is %llu s behind this node's last commit, so the time to live of "
                      "new values counts from that commit; set the clock, or they may expire early",
                      (unsigned long long)(lag_ms / 1000));
    }
    return txn->committed_ms;
}

meshsync_status msy_txn_add_expiry(meshsync_txn *txn, meshsync_bytes *payload,
                                   meshsync_error *error)
{
    const uint64_t ttl_ms = txn->ttl_ms != 0 ? txn->ttl_ms : txn->policy_ttl_ms;
    if (txn->due_ms == 0 && (ttl_ms == 0 || ttl_ms == MESHSYNC_TTL_NONE)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = txn->due_ms == 0 && txn->committed_ms == 0
                                 ? msy_node_committed_ms(txn->work.node, &txn->committed_ms, error)
                                 : MESHSYNC_OK;
    if (status != MESHSYNC_OK) {
        return status;
    }
    const uint64_t due_ms = txn->due_ms != 0             ? txn->due_ms
                            : ttl_ms < MSY_EXPIRY_MS_MAX ? txn_ttl_start_ms(txn, ttl_ms) + ttl_ms
                                                         : MSY_EXPIRY_MS_MAX;
    status = msy_timed_wrap(&txn->value, due_ms < MSY_EXPIRY_MS_MAX ? due_ms : MSY_EXPIRY_MS_MAX);
    *payload = msy_buf_bytes(&txn->value);
    return status == MESHSYNC_E_LIMIT
               ? msy_fail(error, status, "a value with a time to live is limited to %u bytes",
                          (unsigned)MESHSYNC_VALUE_BYTES_MAX - 4)
               : status;
}

meshsync_status msy_txn_pack(meshsync_bytes msgpack, struct msy_buf *out, meshsync_error *error)
{
    return msy_msgpack_pack(msgpack, out, error);
}

meshsync_status msy_txn_explain(meshsync_txn *txn, const meshsync_lineage *lineage,
                                meshsync_error *error)
{
    static const meshsync_lineage nothing = {.size = sizeof nothing};
    return msy_lineage_write(lineage == NULL ? &nothing : lineage, &txn->meta, error);
}

/* ---- Intents and uncommitted writes ---- */

meshsync_status msy_txn_add(meshsync_txn *txn, const struct msy_intent *intent,
                            meshsync_error *error)
{
    struct msy_request *request = &txn->work.request;
    size_t len_before = request->bytes.len;
    meshsync_status status = msy_request_add(request, intent);
    if (status == MESHSYNC_E_LIMIT) {
        return msy_fail_because(error, status, MESHSYNC_REASON_TXN_FULL,
                                "the transaction would exceed %u ops or %u bytes: split it",
                                (unsigned)MESHSYNC_TXN_OPS_MAX, (unsigned)MESHSYNC_TXN_BYTES_MAX);
    }
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "transaction: %s", meshsync_strerror(status));
    }
    if (intent->type == MSY_INTENT_PUT && intent->collection.len > 0) {
        txn->latest_origin = msy_origin_later(txn->latest_origin, intent->ttl_origin);
    }
    if (txn->has_snapshot && txn->snapshot.open) {
        status = msy_overlay_apply(&txn->snapshot.view, intent, &txn->over_index, error);
        if (txn->reads != NULL) {
            msy_reads_note_write(txn->reads, intent);
        }
    }
    if (status != MESHSYNC_OK) {
        request->bytes.len = len_before;
        request->intents_count -= 1;
    }
    return status;
}

static meshsync_status txn_discard_leaves(const struct msy_view *view, meshsync_bytes path)
{
    uint8_t bytes[2][MSY_KEY_BYTES_MAX];
    const meshsync_bytes prefix =
        msy_key_state(bytes[0], view->space, view->schema.collection, path);
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK) {
        struct msy_store_iter *iter = NULL;
        meshsync_bytes key = {NULL, 0}, value;
        status = msy_store_iter_open(view->over, MSY_TABLE_STATE, &iter);
        status = status == MESHSYNC_OK ? msy_store_seek(iter, prefix, &key, &value) : status;
        const bool below = status == MESHSYNC_OK && key.len >= prefix.len &&
                           memcmp(key.data, prefix.data, prefix.len) == 0;
        key.data = below ? memcpy(bytes[1], key.data, key.len) : NULL;
        msy_store_iter_close(iter);
        status = below                   ? msy_store_del(view->over, MSY_TABLE_STATE, key)
                 : status == MESHSYNC_OK ? MESHSYNC_E_END
                                         : status;
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_txn_discard(meshsync_txn *txn, meshsync_bytes collection, meshsync_bytes path)
{
    struct msy_request *request = &txn->work.request;
    struct msy_intent intent;
    size_t kept = 0;
    for (size_t start = 0, at = 0; msy_request_next(request, &at, &intent); start = at) {
        if (!msy_bytes_equal(intent.collection, collection) || intent.path.len < path.len ||
            memcmp(intent.path.data, path.data, path.len) != 0) {
            memmove(request->bytes.data + kept, request->bytes.data + start, at - start);
            kept += at - start;
            continue;
        }
        request->intents_count -= 1;
        if (txn->hooks != NULL) {
            txn->hooks->removed(txn, kept, at - start);
        }
    }
    request->bytes.len = kept;
    return txn_discard_leaves(&txn->snapshot.view, path);
}

static meshsync_status txn_replay(meshsync_txn *txn, meshsync_error *error)
{
    struct msy_intent intent;
    size_t at = 0;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && msy_request_next(&txn->work.request, &at, &intent)) {
        status = msy_overlay_apply(&txn->snapshot.view, &intent, &txn->over_index, error);
    }
    return status;
}

meshsync_status msy_txn_pin(meshsync_txn *txn, meshsync_error *error)
{
    if (txn->has_snapshot) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_store_open_memory(&txn->work.node->alloc, &txn->over_store, error);
    if (status == MESHSYNC_OK) {
        status = msy_store_begin(txn->over_store, MSY_TXN_WRITE, &txn->over);
    }
    if (status == MESHSYNC_OK) {
        memset(&txn->snapshot, 0, sizeof txn->snapshot);
        txn->snapshot.of_txn = true;
        txn->snapshot.user = &txn->exclusive;
        status = msy_snapshot_pin(&txn->snapshot, txn->space, txn->over, error);
    }
    if (status == MESHSYNC_OK) {
        txn->has_snapshot = true;
        atomic_store(&txn->owned.pinned_ms, txn->snapshot.opened_ms);
        status = txn_replay(txn, error);
    }
    if (status != MESHSYNC_OK) {
        txn_drop_overlay(txn);
    }
    return status;
}

/* ---- Reads ---- */

/* A caller that retries sees no failure, and a retry is better than a failed write condition. */
void msy_txn_route_reads(meshsync_txn *txn)
{
    txn->snapshot.view.reads = txn->reads_paused == 0 || txn->attempt != 0 ? txn->reads : NULL;
}

meshsync_status msy_txn_record_reads(meshsync_txn *txn, meshsync_error *error)
{
    struct msy_intent intent;
    if (txn->reads != NULL) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = msy_reads_new(&txn->snapshot.view, &txn->reads);
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "reading in a transaction: %s", meshsync_strerror(status));
    }
    for (size_t at = 0; msy_request_next(&txn->work.request, &at, &intent);) {
        msy_reads_note_write(txn->reads, &intent);
    }
    msy_txn_route_reads(txn);
    return MESHSYNC_OK;
}

meshsync_status msy_txn_end_reads(meshsync_txn *txn, meshsync_error *error)
{
    struct msy_buf *checks = &txn->checks;
    /* Without writes, the transaction has simply taken place at its snapshot. */
    if (txn->reads == NULL || txn->work.request.intents_count == 0) {
        return MESHSYNC_OK;
    }
    msy_snapshot_unpin(&txn->snapshot); /* Open scans record how far they got. */
    const size_t start = msy_buf_begin(checks);
    (void)msy_buf_append_be64(checks, txn->reads->lsn);
    (void)msy_buf_append_be64(checks, txn->reads->rewrites);
    (void)msy_buf_append_be64(checks, txn->attempt);
    (void)msy_buf_append_be64(
        checks, txn->attempt != 0 ? msy_node_mono_ms(txn->work.node) - txn->begun_ms : 0);
    meshsync_status status = msy_buf_end(checks, start);
    const size_t head_len = checks->len;
    if (status == MESHSYNC_OK) {
        status = msy_reads_write_spans(txn->reads, checks);
    }
    if (checks->len == head_len) {
        msy_buf_reset(checks);
    }
    txn_drop_overlay(txn);
    return status == MESHSYNC_OK ? status : msy_fail(error, status, "out of memory");
}

void msy_txn_prepare(meshsync_txn *txn)
{
    struct msy_work *work = &txn->work;
    /* The handle becomes invalid now, even if the commit fails. */
    msy_handle_end(txn->handle, false);
    txn_drop_overlay(txn);
    memset(&work->event, 0, sizeof work->event);
    work->event.type = MSY_REPLICA_COMMIT;
    work->event.space = txn->space->number;
    work->event.early = work->ack == MESHSYNC_ACK_QUEUED ? 1 : 0;
    work->event.request = &work->request;
    work->request.explicit_txn = work->request.intents_count > 1;
    work->request.meta = msy_buf_bytes(&txn->meta);
    work->request.checks = msy_buf_bytes(&txn->checks);
}

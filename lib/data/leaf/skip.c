/* SPDX-License-Identifier: Apache-2.0 */
/* Skips runs of deleted keys, and keeps the remembered runs in step with the log. */
#include "leaf/skip.h"

#include "base/interrupt.h"
#include "base/path_encoding.h"
#include "leaf/control.h"
#include "leaf/leaf.h"
#include "leaf/stored_spans.h"
#include "log/log.h"
#include "secure/crypto.h"
#include "store/shortcuts.h"

/* Costs, in steps from one empty leaf to the next. */
enum {
    SKIP_LOOKUP_STEPS = 8, /* A shorter run is not worth a lookup, which costs about this much. */
    SKIP_NOTE_STEPS = 24,  /* A run that took this much is remembered. */
    SKIP_CHANGE_STEPS = 4, /* Reading a change costs this much, */
    SKIP_STEP_BYTES = 64,  /* and one more step for this many bytes. */
    SKIP_POLL_ROWS = 1024
};

struct skip_run {
    const struct msy_skip *of;
    struct msy_shortcuts *shortcuts; /* NULL until the run is long enough. */
    enum msy_key_span_kind kind;
    bool writes;
    bool stamped; /* True once `span` has its LSNs and its generation. */
    uint32_t space;
    uint64_t steps, visited;
    struct msy_key_span
        span; /* The keys passed so far, and the rows of the longest span among them. */
    uint8_t low[MSY_KEY_BYTES_MAX + 1], high[MSY_KEY_BYTES_MAX + 1];
};

static bool skip_has_prefix(meshsync_bytes key, meshsync_bytes prefix)
{
    return key.len >= prefix.len && msy_bytes_equal(msy_bytes(key.data, prefix.len), prefix);
}

/* False for a damaged leaf, which the caller reports when it reads it. */
static bool skip_is_empty(meshsync_bytes key, meshsync_bytes value)
{
    struct msy_alloc alloc;
    struct msy_leaf leaf;
    if (msy_leaf_has_entries(value)) {
        return false;
    }
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_leaf_init(&leaf, &alloc);
    const bool empty = msy_leaf_read(&leaf, key, value) == MESHSYNC_OK && msy_leaf_empty(&leaf);
    msy_leaf_fini(&leaf);
    return empty;
}

static bool skip_selects(const struct msy_skip *skip, meshsync_bytes key, meshsync_bytes value)
{
    if (key.len < MSY_STATE_PREFIX_BYTES || key.len > MSY_KEY_BYTES_MAX ||
        !skip_has_prefix(key, skip->prefix) ||
        (skip->high.len > 0 && (skip->descending ? msy_bytes_compare(key, skip->low) < 0
                                                 : msy_bytes_compare(key, skip->high) >= 0))) {
        return false;
    }
    return skip->is_dropped != NULL ? skip->is_dropped(skip->txn, key, value)
                                    : skip_is_empty(key, value);
}

/* Counts work on a span of `rows` that storing the span would spare the next process. */
static void skip_count_unsaved(const struct skip_run *run, uint64_t rows, uint64_t steps)
{
    if (run->kind == MSY_SPAN_DROPPED && rows >= MSY_STORED_SPAN_STEPS) {
        (void)atomic_fetch_add(&run->shortcuts->unsaved_steps, steps);
    }
}

/* ---- Following the log ---- */

/* Gets a number that changes whenever a leaf may be filled without a new op at its path. */
static meshsync_status skip_generation(struct msy_store_txn *txn, uint32_t space, uint64_t salt,
                                       uint64_t *generation)
{
    static const char *const names[] = {MSY_META_STORE_ID, MSY_META_REPAIRS, MSY_META_FORKS};
    static const uint8_t hash_key[16];
    struct msy_invalidation marked;
    meshsync_status status = msy_history_invalidation(txn, space, &marked);
    uint64_t facts[6] = {0, 0, 0, marked.at, space, salt};
    for (size_t i = 0; i < sizeof names / sizeof *names && status == MESHSYNC_OK; i++) {
        meshsync_bytes value;
        status = msy_store_get(txn, MSY_TABLE_META, msy_key_name(names[i]), &value);
        facts[i] = status == MESHSYNC_OK && value.len >= 8 ? msy_get_be64(value.data) : 0;
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    *generation = msy_hash_short(hash_key, msy_bytes(facts, sizeof facts));
    return status;
}

static bool skip_stamp(struct skip_run *run)
{
    struct msy_store_txn *txn = run->of->txn;
    struct msy_key_span *span = &run->span;
    if (!run->stamped) {
        const uint64_t rollbacks = run->writes ? atomic_load(&run->shortcuts->rollbacks) : 0;
        span->generation = rollbacks;
        run->stamped =
            msy_store_is_writing(txn) ||
            (msy_history_last_lsn(txn, &span->since) == MESHSYNC_OK &&
             skip_generation(txn, run->space, rollbacks, &span->generation) == MESHSYNC_OK);
        span->until = span->since;
    }
    return run->stamped;
}

static bool skip_cut_schema(const struct skip_run *run, struct msy_key_spans *spans,
                            meshsync_bytes name, uint64_t lsn)
{
    uint8_t key[MSY_KEY_BYTES_MAX];
    size_t len = MSY_STATE_PREFIX_BYTES;
    memcpy(key, run->low, len); /* The run is in the control collection. */
    if (!msy_path_append(key, &len, sizeof key, msy_key_name("schema")) ||
        !msy_path_append(key, &len, sizeof key, name)) {
        return false;
    }
    msy_key_spans_cut(spans, msy_bytes(key, len), lsn);
    return true;
}

/* Cuts the spans at every row that a change may have brought back. False if it cannot tell. */
static bool skip_cut_change(const struct skip_run *run, struct msy_key_spans *spans,
                            const struct msy_change *change, uint64_t lsn)
{
    const bool schemas = run->kind == MSY_SPAN_DROPPED;
    uint8_t key[MSY_KEY_BYTES_MAX];
    uint32_t number = 0;
    for (uint32_t i = 0; i < change->ops_count; i++) {
        const struct msy_op *op = &change->ops[i];
        const meshsync_bytes name = change->collections[op->collection];
        /* An upgrade derives all counters again. */
        if (name.len == 0 &&
            (msy_control_is(op->path, "upgrade") || (schemas && op->kind == MSY_OP_CLEAR))) {
            return false;
        }
        if ((i == 0 || op->collection != op[-1].collection) &&
            (msy_control_number(run->of->txn, run->space, name, &number) != MESHSYNC_OK ||
             (schemas && name.len > 0 && !skip_cut_schema(run, spans, name, lsn)))) {
            return false;
        }
        if (schemas || (op->kind != MSY_OP_ERASE && op->kind != MSY_OP_CLEAR)) {
            msy_key_spans_cut(spans, msy_key_state(key, run->space, number, op->path), lsn);
        }
    }
    return true;
}

/* Cuts the spans for all changes after the LSN `from`. Returns false if the log
 * lacks something, or if reading it would cost more than `budget` steps. */
static bool skip_follow(const struct skip_run *run, struct msy_key_spans *spans, uint64_t from,
                        uint64_t budget)
{
    struct msy_store_txn *txn = run->of->txn;
    const uint64_t last = run->span.until;
    uint64_t cost = (last - from) * SKIP_CHANGE_STEPS;
    struct msy_change *change = cost <= budget ? msy_new(spans->alloc, sizeof *change) : NULL;
    bool good = true;
    if (change == NULL) {
        return false;
    }
    msy_change_init(change, spans->alloc);
    const uint32_t mark = msy_store_mark(txn);
    for (uint64_t lsn = from + 1; lsn <= last && good; lsn++) {
        msy_store_release(txn, mark);
        struct msy_record record;
        good = msy_history_record_raw(txn, lsn, &record) == MESHSYNC_OK;
        cost += good ? record.all.len / SKIP_STEP_BYTES : 0;
        good = good && cost <= budget && !msy_record_lacks_ops(&record) &&
               msy_record_checksum_ok(&record, lsn);
        if (good && record.space == run->space) {
            good = msy_change_parse(change, record.change, NULL) == MESHSYNC_OK &&
                   skip_cut_change(run, spans, change, lsn);
        }
    }
    skip_count_unsaved(run, budget, cost);
    msy_change_fini(change);
    msy_free(spans->alloc, change, sizeof *change);
    return good;
}

/* Extends the spans that hold at the LSN `from` to the run's snapshot, or else gives up those
 * that would fail in the same way. */
static void skip_renew(const struct skip_run *run, struct msy_key_spans *spans, uint64_t from,
                       uint64_t budget)
{
    const bool good = !run->writes && skip_follow(run, spans, from, budget);
    for (uint32_t i = 0; i < spans->count; i++) {
        struct msy_key_span *span = spans->items[i];
        if (span->generation != run->span.generation || span->until >= run->span.until) {
            continue;
        }
        if (good && span->until >= from) {
            span->until = run->span.until;
        } else if (!good && span->until <= from && span->rows <= budget) {
            span->since = UINT64_MAX;
        }
    }
}

/* ---- Runs ---- */

/* Extends the run over the span that contains `key`, if there is one that holds. */
static bool skip_join(struct skip_run *run, struct msy_key_spans *spans, meshsync_bytes key)
{
    struct msy_key_span *own = &run->span;
    const struct msy_key_span *span = msy_key_spans_find(spans, key);
    if (span == NULL || !skip_stamp(run) || span->since > own->since ||
        span->generation != own->generation) {
        return false;
    }
    if (span->until < own->until) {
        skip_renew(run, spans, span->until, span->rows);
        span = msy_key_spans_find(spans, key);
    }
    if (span == NULL || span->until < own->until) {
        return false;
    }
    if (msy_bytes_compare(span->low, own->low) < 0) {
        own->low = msy_bytes(memcpy(run->low, span->low.data, span->low.len), span->low.len);
    }
    if (msy_bytes_compare(span->high, own->high) > 0) {
        own->high = msy_bytes(memcpy(run->high, span->high.data, span->high.len), span->high.len);
    }
    own->rows = span->rows > own->rows ? span->rows : own->rows;
    return true;
}

static bool skip_look_up(struct skip_run *run, meshsync_bytes key)
{
    if (run->shortcuts == NULL) {
        run->shortcuts = msy_store_shortcuts(run->of->over != NULL ? run->of->over : run->of->txn);
    }
    struct msy_shortcuts *all = run->shortcuts;
    if (run->writes) {
        return all != NULL && skip_join(run, &all->written, key);
    }
    if (!msy_shortcuts_try_lock(all)) {
        return false;
    }
    if (run->kind == MSY_SPAN_DROPPED && run->steps == SKIP_NOTE_STEPS && skip_stamp(run)) {
        msy_stored_spans_load(&all->latest[run->kind], run->of->txn, run->space,
                              run->span.generation);
    }
    const bool joined = skip_join(run, &all->latest[run->kind], key) ||
                        skip_join(run, &all->earlier[run->kind], key);
    msy_shortcuts_unlock(all);
    return joined;
}

static void skip_note(struct skip_run *run)
{
    struct msy_shortcuts *all = run->shortcuts;
    if (run->steps < SKIP_NOTE_STEPS || all == NULL || !skip_stamp(run)) {
        return;
    }
    run->span.rows += run->steps;
    if (run->writes) {
        msy_key_spans_add(&all->written, &run->span, NULL);
    } else if (msy_shortcuts_try_lock(all)) {
        msy_key_spans_add(&all->latest[run->kind], &run->span, &all->earlier[run->kind]);
        skip_count_unsaved(run, run->span.rows, run->steps);
        msy_shortcuts_unlock(all);
    }
}

/* Adds the cursor's row to the run, and moves to the first row beyond the run. */
static meshsync_status skip_pass(struct skip_run *run, meshsync_bytes *key, meshsync_bytes *value)
{
    const struct msy_skip *of = run->of;
    const bool schemas = run->kind == MSY_SPAN_DROPPED;
    if (run->visited == 0 || of->descending) {
        run->span.low = msy_bytes(memcpy(run->low, key->data, key->len), key->len);
    }
    if (run->visited == 0 || !of->descending) {
        run->span.high = msy_bytes(memcpy(run->high, key->data, key->len), key->len + 1);
        run->high[key->len] = 0;
    }
    run->visited += 1;
    run->steps += schemas || of->seek != NULL ? SKIP_LOOKUP_STEPS : 1;
    /* A put into a dropped table would not cut a writer's span at the table's schema. */
    const bool jumps =
        run->steps % SKIP_LOOKUP_STEPS == 0 && !(schemas && run->writes) && skip_look_up(run, *key);
    const meshsync_bytes edge = of->descending ? run->span.low : run->span.high;
    if (of->seek != NULL) {
        return of->seek(of->user, edge, key, value);
    }
    if (jumps) {
        return (of->descending ? msy_store_seek_before : msy_store_seek)(of->iter, edge, key,
                                                                         value);
    }
    return (of->descending ? msy_store_prev : msy_store_next)(of->iter, key, value);
}

meshsync_status msy_skip_run(const struct msy_skip *skip, meshsync_bytes *key,
                             meshsync_bytes *value)
{
    if (!skip_selects(skip, *key, *value)) {
        return MESHSYNC_OK;
    }
    struct skip_run run = {.of = skip,
                           .kind = skip->is_dropped != NULL ? MSY_SPAN_DROPPED : MSY_SPAN_EMPTY,
                           .writes = skip->over != NULL || msy_store_is_writing(skip->txn),
                           .space = msy_get_be32(key->data)};
    meshsync_status status = MESHSYNC_OK;
    const uint32_t mark = msy_store_mark(skip->txn);
    do {
        msy_store_release(skip->txn, mark);
        status = skip_pass(&run, key, value);
        if (status == MESHSYNC_OK && skip->polls && run.visited % SKIP_POLL_ROWS == 0) {
            status = msy_interrupt_poll(NULL);
        }
    } while (status == MESHSYNC_OK && skip_selects(skip, *key, *value));
    skip_note(&run);
    return status;
}

bool msy_skip_each(struct msy_store_each *row, msy_skip_dropped_fn is_dropped)
{
    if (!msy_store_each(row)) {
        return false;
    }
    const struct msy_skip skip = {
        .txn = row->txn, .iter = row->iter, .prefix = row->prefix, .is_dropped = is_dropped};
    row->status = msy_skip_run(&skip, &row->key, &row->value);
    if (row->status == MESHSYNC_OK && !skip_has_prefix(row->key, row->prefix)) {
        row->status = MESHSYNC_E_END;
    }
    return row->status == MESHSYNC_OK || msy_store_each(row);
}

bool msy_each_live_leaf(struct msy_store_each *row)
{
    return msy_skip_each(row, NULL);
}

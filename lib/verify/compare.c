/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Replays the log and compares the result with the stored leaves and digests.
 *
 * The replay is deliberately naive: it applies one op at a time to an in-memory store, without
 * write sets, batches or sorting. To bound memory, each pass replays one range of keys. One scan
 * of the log chooses the ranges, and another assigns the ops to many passes (verify/passes.h).
 */
#include "verify/compare.h"

#include "base/callback_wrappers.h"
#include "log/log.h"
#include "secure/crypto.h"
#include "state/state.h"
#include "verify/compacted.h"
#include "verify/model_folded.h"

/* These limits bound memory use. A pass replays about REPLAY_PASS_OPS ops, at about 400 bytes each.
 * The op lists of the coming passes may take REPLAY_LIST_BYTES for each of these ops. */
enum { REPLAY_PASS_OPS = 200000, REPLAY_LIST_BYTES = 256 };
/* A change is read ahead if the pass has one op per REPLAY_DENSE_BYTES of it. */
enum { REPLAY_DENSE_BYTES = 2048 };

meshsync_status msy_verify_progress(struct msy_verify_watch *watch, uint32_t from, uint32_t to,
                                    uint64_t done, uint64_t all)
{
    if (watch == NULL || watch->callback == NULL || all == 0) {
        return MESHSYNC_OK;
    }
    uint32_t permille = from + (uint32_t)((double)(to - from) * (double)done / (double)all);
    if (permille <= watch->permille) {
        return MESHSYNC_OK;
    }
    watch->permille = permille;
    return msy_call_progress(watch->callback, watch->user, permille) == 0 ? MESHSYNC_OK
                                                                          : MESHSYNC_E_CANCELLED;
}

/* ---- Replaying the log ---- */

/* Looks up the local collection numbers of the current change, and whether it is authorized. */
static meshsync_status replay_numbers(struct msy_model *at)
{
    meshsync_status status = msy_history_authorized(at->txn, at->space, at->lsn, &at->authorized);
    for (uint32_t i = 0; i < at->change->collections_count && status == MESHSYNC_OK; i++) {
        status =
            msy_control_number(at->txn, at->space, at->change->collections[i], &at->numbers[i]);
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
}

/* Replays those ops of one change whose paths are in the partition being verified. */
static meshsync_status replay_some(struct msy_model *at, const struct msy_record *record,
                                   uint32_t count)
{
    const struct msy_op_place *places = at->pass_ops.places;
    meshsync_status status = msy_change_parse_some(at->change, record->change, places, count);
    if (status != MESHSYNC_OK) { /* The change parsed earlier, so a failure now means corruption. */
        return status == MESHSYNC_E_NO_MEMORY ? status : MESHSYNC_E_STORE_CORRUPT;
    }
    msy_buf_reset(&at->hashes);
    status = msy_buf_reserve(&at->hashes, (size_t)count * MSY_CHANGE_HASH_BYTES);
    if (status == MESHSYNC_OK) {
        status = msy_change_some_hashes(&msy_hasher_default, at->change, places, at->hashes.data);
    }
    if (status == MESHSYNC_OK) {
        status = replay_numbers(at);
    }
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = msy_model_op(at, i, places[i].index);
    }
    return status;
}

/* Parses a change and replays all its ops. Verifies its Merkle root, unless the check of the log
 * has already reported on it. */
static meshsync_status replay_change(struct msy_model *at, const struct msy_record *record,
                                     bool checked)
{
    uint8_t root[MSY_CHANGE_HASH_BYTES];
    if (msy_record_is_stub(record)) {
        at->change->ops_count = 0;
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_change_parse(at->change, record->change, NULL);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NO_MEMORY ? status : MESHSYNC_E_STORE_CORRUPT;
    }
    msy_buf_reset(&at->hashes);
    status = msy_buf_reserve(&at->hashes, (size_t)at->change->ops_count * MSY_CHANGE_HASH_BYTES);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_change_op_hashes(&msy_hasher_default, at->change, at->hashes.data, root);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (!checked && memcmp(root, at->change->header.root, sizeof root) != 0) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    status = replay_numbers(at);
    for (uint32_t i = 0; i < at->change->ops_count && status == MESHSYNC_OK; i++) {
        status = msy_model_op(at, i, i);
    }
    return status;
}

static meshsync_bytes replay_key(const struct msy_model *at, const struct msy_op *op,
                                 uint8_t bytes[MSY_KEY_BYTES_MAX])
{
    return msy_key_state(bytes, at->space, at->numbers[op->collection], op->path);
}

static meshsync_status replay_sample_ops(struct msy_model *at)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < at->change->ops_count && status == MESHSYNC_OK; i++) {
        const struct msy_op *op = &at->change->ops[i];
        uint8_t bytes[MSY_KEY_BYTES_MAX];
        if (op->form != MSY_OP_DROPPED && msy_key_ranges_wants(at->ranges)) {
            status = msy_key_ranges_sample(at->ranges, replay_key(at, op, bytes));
        }
    }
    return status;
}

/* Returns the number of passes that replay an op, and updates *first to the first of them. A CLEAR
 * op also affects the paths below its own. */
static uint32_t replay_passes_of(const struct msy_model *at, const struct msy_op *op,
                                 uint32_t *first)
{
    uint8_t bytes[MSY_KEY_BYTES_MAX];
    if (op->form == MSY_OP_DROPPED) {
        return 0;
    }
    const meshsync_bytes key = replay_key(at, op, bytes);
    *first = msy_key_ranges_find(at->ranges, key, *first);
    return op->kind == MSY_OP_CLEAR ? msy_key_ranges_last(at->ranges, key, *first) - *first + 1 : 1;
}

/* Appends each op of the current change to the lists of the passes that will replay it. */
static meshsync_status replay_assign_ops(struct msy_model *at)
{
    const struct msy_change *change = at->change;
    meshsync_status status = MESHSYNC_OK;
    uint32_t pass = 0;
    bool whole = change->ops_count > 1;
    for (uint32_t i = 0; i < change->ops_count && whole; i++) {
        const uint32_t before = pass;
        whole = replay_passes_of(at, &change->ops[i], &pass) == 1 && (i == 0 || pass == before);
    }
    if (whole) {
        return msy_passes_add(&at->pass_ops, pass, at->lsn, (struct msy_op_place){.at = 0});
    }
    for (uint32_t i = 0; i < change->ops_count && status == MESHSYNC_OK; i++) {
        const struct msy_op_place place = {.index = i, .at = change->ops[i].at};
        const uint32_t count = replay_passes_of(at, &change->ops[i], &pass);
        for (uint32_t k = 0; k < count && status == MESHSYNC_OK; k++) {
            status = msy_passes_add(&at->pass_ops, pass + k, at->lsn, place);
        }
    }
    return status;
}

typedef meshsync_status (*replay_visit_fn)(struct msy_model *at);

static meshsync_status replay_visit(struct msy_model *at, const struct msy_record *record,
                                    replay_visit_fn visit)
{
    meshsync_status status = msy_change_parse(at->change, record->change, NULL);
    if (status != MESHSYNC_OK) {
        /* The earlier log check already reported this damaged change. */
        return status == MESHSYNC_E_NO_MEMORY ? status : MESHSYNC_OK;
    }
    status = replay_numbers(at);
    return status == MESHSYNC_OK ? visit(at) : status;
}

/* Calls `visit` with each change of the space in at->change. */
static meshsync_status replay_scan(struct msy_model *at, replay_visit_fn visit)
{
    meshsync_status status = MESHSYNC_OK;
    const uint32_t mark = msy_store_mark(at->txn);
    for (uint64_t lsn = 1; status == MESHSYNC_OK; lsn = at->lsn + 1) {
        msy_store_release(at->txn, mark);
        struct msy_record record;
        at->lsn = msy_log_index_from(at->log_index, at->space, lsn);
        status = at->lsn == UINT64_MAX ? MESHSYNC_E_END
                                       : msy_history_record_from(at->txn, &at->lsn, &record);
        if (status == MESHSYNC_OK && record.space == at->space && !msy_record_is_stub(&record)) {
            status = replay_visit(at, &record, visit);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status replay_listed(struct msy_model *at, struct msy_verify_watch *watch)
{
    uint32_t count = 0;
    msy_passes_begin(&at->pass_ops, at->pass);
    const uint64_t all = at->pass_ops.lists[at->pass - at->pass_ops.first].bytes.len;
    meshsync_status status = msy_passes_next(&at->pass_ops, &at->lsn, &count);
    const uint32_t mark = msy_store_mark(at->txn);
    while (status == MESHSYNC_OK) {
        msy_store_release(at->txn, mark);
        struct msy_record record;
        status = msy_history_record_raw(at->txn, at->lsn, &record);
        const bool whole = at->pass_ops.places[0].at == 0;
        if (status == MESHSYNC_OK && (whole || count >= record.change.len / REPLAY_DENSE_BYTES)) {
            msy_store_prefetch(record.change);
        }
        if (status == MESHSYNC_OK) {
            status = whole ? replay_change(at, &record, true) : replay_some(at, &record, count);
        }
        if (status == MESHSYNC_OK) {
            uint64_t done = all - msy_cursor_left(&at->pass_ops.cursor);
            status = msy_verify_progress(watch, MSY_VERIFY_LOG_PERMILLE, 1000,
                                         at->pass * all + done, at->passes * all);
        }
        if (status == MESHSYNC_OK) {
            status = msy_passes_next(&at->pass_ops, &at->lsn, &count);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* ---- Comparing ---- */

/* Adds the live values of one replayed path to the digest of its collection. */
static meshsync_status replay_count_leaf(struct msy_model *at, meshsync_bytes key,
                                         meshsync_bytes value)
{
    meshsync_status status = msy_leaf_read(&at->leaf, key, value);
    for (uint32_t i = 0; i < at->leaf.entries_count && status == MESHSYNC_OK; i++) {
        const struct msy_leaf_entry *entry = &at->leaf.entries[i];
        struct msy_model_author *name = NULL;
        status = msy_model_author_of(at, entry->lsn, &name);
        if (status == MESHSYNC_OK) {
            status = msy_model_count_dot(at, msy_get_be32(key.data + 4), &name->actor, name->seq,
                                         entry->index, entry->op_hash);
        }
    }
    return status == MESHSYNC_OK ? msy_model_count_totals(at, key) : status;
}

/* Compares the replayed state of one path with its stored state. Increments *known if the store has
 * an entry for the path, other than an empty entry left by compaction. */
static meshsync_status replay_compare_leaf(struct msy_model *at, meshsync_bytes key,
                                           meshsync_bytes value, uint64_t *known)
{
    meshsync_bytes stored;
    bool same = false;
    bool spent = false;
    meshsync_status got = msy_store_get(at->txn, MSY_TABLE_STATE, key, &stored);
    if (got == MESHSYNC_OK) {
        got = msy_compacted_leaf(at->txn, key, stored, &spent);
    }
    *known += got != MESHSYNC_E_NOT_FOUND && !spent ? 1 : 0;
    if (got == MESHSYNC_OK || got == MESHSYNC_E_NOT_FOUND) {
        got = msy_compacted_same(at->txn, key, stored, value, &same);
    }
    if (got != MESHSYNC_OK || !same) {
        at->report->damaged_leaves += 1;
        got = at->mode == MSY_VERIFY_REPAIR
                  ? msy_store_put(at->txn, MSY_TABLE_STATE, key, value, MSY_PUT_ANY)
                  : got;
    }
    return got == MESHSYNC_OK || got == MESHSYNC_E_STORE_CORRUPT ? replay_count_leaf(at, key, value)
                                                                 : got;
}

/* Compares every path replayed in this pass with the store. *known receives the number of these
 * paths that the store has. */
static meshsync_status replay_compare_model(struct msy_model *at, uint64_t *known)
{
    uint8_t prefix[4];
    struct msy_store_each row = {
        .txn = at->model, .table = MSY_TABLE_STATE, .prefix = msy_bytes(prefix, sizeof prefix)};
    *known = 0;
    msy_put_be32(prefix, at->space);
    const uint32_t mark = msy_store_mark(at->txn);
    while (msy_store_each(&row)) {
        msy_store_release(at->txn, mark);
        at->report->leaves += 1;
        row.status = replay_compare_leaf(at, row.key, row.value, known);
    }
    return row.status;
}

/* Deletes the stored state of each path that belongs to this pass but that the log replay did not
 * produce. */
static meshsync_status replay_drop_stored(struct msy_model *at)
{
    uint8_t from[MSY_KEY_BYTES_MAX];
    size_t len = 4;
    struct msy_store_iter *iter = NULL;
    meshsync_bytes key;
    meshsync_bytes value;
    msy_put_be32(from, at->space);
    meshsync_status status = msy_store_iter_open(at->txn, MSY_TABLE_STATE, &iter);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_store_seek(iter, msy_bytes(from, len), &key, &value);
    while (status == MESHSYNC_OK && memcmp(key.data, from, 4) == 0) {
        bool spent = !msy_model_has(at, key);
        meshsync_status known =
            spent ? MESHSYNC_OK : msy_compacted_leaf(at->txn, key, value, &spent);
        if (known == MESHSYNC_OK && !spent) {
            known = msy_store_get(at->model, MSY_TABLE_STATE, key, &value);
        }
        if (known == MESHSYNC_E_NOT_FOUND) {
            len = key.len;
            memcpy(from, key.data, len);
            status = msy_store_del(at->txn, MSY_TABLE_STATE, msy_bytes(from, len));
            if (status == MESHSYNC_OK) {
                status = msy_store_seek(iter, msy_bytes(from, len), &key, &value);
            }
        } else {
            status = known == MESHSYNC_OK ? msy_store_next(iter, &key, &value) : known;
        }
    }
    msy_store_iter_close(iter);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Counts the stored paths of this pass, which also reads their pages ahead of the lookups. The scan
 * ends at the row where the next one starts, so a damaged key cannot hide the rows after it. */
static meshsync_status replay_count_stored(struct msy_model *at, uint64_t *count)
{
    uint8_t prefix[4];
    uint8_t bytes[MSY_KEY_BYTES_MAX];
    meshsync_bytes end = {bytes, 0};
    struct msy_store_each row = {.txn = at->txn,
                                 .table = MSY_TABLE_STATE,
                                 .prefix = msy_bytes(prefix, sizeof prefix),
                                 .releases = true};
    struct msy_store_each next = row;
    msy_put_be32(prefix, at->space);
    row.from = at->pass > 0 ? at->ranges->keys[at->pass - 1] : row.from;
    next.from = at->pass + 1 < at->passes ? at->ranges->keys[at->pass] : next.from;
    while (next.from.len > 0 && msy_store_each(&next)) {
        end.len = next.key.len <= sizeof bytes ? next.key.len : 0;
        memcpy(bytes, next.key.data, end.len);
        next.status = MESHSYNC_E_END;
    }
    while (next.status == MESHSYNC_OK && msy_store_each(&row)) {
        bool spent = true;
        row.status = msy_bytes_equal(row.key, end)
                         ? MESHSYNC_E_END
                         : msy_compacted_leaf(at->txn, row.key, row.value, &spent);
        *count += spent ? 0 : 1;
    }
    return next.status == MESHSYNC_OK ? row.status : next.status;
}

static meshsync_status replay_pass(struct msy_model *at, struct msy_verify_watch *watch)
{
    uint64_t known = 0;
    uint64_t stored = 0;
    meshsync_status status = msy_store_open_memory(at->alloc, &at->memory, NULL);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_store_begin(at->memory, MSY_TXN_WRITE, &at->model);
    if (status == MESHSYNC_OK) {
        status = msy_model_begin_pass(at);
        status = status == MESHSYNC_OK ? replay_listed(at, watch) : status;
        status = status == MESHSYNC_OK ? replay_count_stored(at, &stored) : status;
        if (status == MESHSYNC_OK) {
            status = replay_compare_model(at, &known);
        }
        if (status == MESHSYNC_OK && stored > known) {
            at->report->damaged_leaves += stored - known;
            status = at->mode == MSY_VERIFY_REPAIR ? replay_drop_stored(at) : status;
        }
        msy_store_abort(at->model);
    }
    msy_store_close(at->memory);
    return status;
}

static meshsync_status replay_put_digest(struct msy_model *at,
                                         const struct msy_model_digest *digest)
{
    at->report->damaged_leaves += 1;
    return msy_sums_write(at->txn, at->space, digest->collection, digest->entries, &digest->sum);
}

/* Gives every collection an expected digest to compare with the stored one. A collection without
 * live data gets the empty digest. */
static meshsync_status replay_all_digests(struct msy_model *at)
{
    uint8_t key[9];
    struct msy_model_digest *digest = NULL;
    struct msy_store_each row = {.txn = at->txn, .table = MSY_TABLE_NAMES};
    row.prefix = msy_bytes(msy_key_collection_number(key, at->space, 0).data, sizeof key - 4);
    while (msy_store_each(&row)) {
        if (row.key.len == sizeof key) {
            const uint32_t collection = msy_get_be32(row.key.data + row.prefix.len);
            row.status = msy_model_digest_of(at, collection, &digest);
        }
    }
    return row.status;
}

static meshsync_status replay_compare_digests(struct msy_model *at)
{
    meshsync_status status = replay_all_digests(at);
    for (uint32_t i = 0; i < at->digests_count && status == MESHSYNC_OK; i++) {
        uint64_t entries = 0;
        struct msy_model_digest *digest = at->digests[i];
        status = msy_sums_read(at->txn, at->space, digest->collection, &entries, &digest->stored);
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status; /* A missing digest is
                                                                           treated as empty. */
        bool same = status == MESHSYNC_OK && entries == digest->entries &&
                    memcmp(&digest->stored, &digest->sum, sizeof digest->sum) == 0;
        if (!same && at->mode == MSY_VERIFY_REPAIR) {
            status = replay_put_digest(at, digest);
        } else {
            at->report->damaged_indexes += same ? 0 : 1;
        }
    }
    return status;
}

static meshsync_status replay_init(struct msy_model *at)
{
    msy_buf_init(&at->hashes, at->alloc, (size_t)MSY_CHANGE_OPS_MAX * MSY_CHANGE_HASH_BYTES);
    msy_buf_init(&at->value, at->alloc, MSY_MODEL_LEAF_BYTES_MAX);
    msy_buf_init(&at->encoded, at->alloc, MSY_MODEL_LEAF_BYTES_MAX);
    msy_leaf_init(&at->leaf, at->alloc);
    at->change = (struct msy_change *)msy_new(at->alloc, sizeof *at->change);
    at->header = (struct msy_change_header *)msy_new(at->alloc, sizeof *at->header);
    at->authors =
        (struct msy_model_author *)msy_new_array(at->alloc, MSY_MODEL_AUTHORS, sizeof *at->authors);
    if (at->change == NULL || at->header == NULL || at->authors == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_change_init(at->change, at->alloc);
    return MESHSYNC_OK;
}

static void replay_fini(struct msy_model *at)
{
    msy_model_fold_end(at);
    msy_leaf_fini(&at->leaf);
    msy_buf_fini(&at->value);
    msy_buf_fini(&at->encoded);
    msy_buf_fini(&at->hashes);
    for (uint32_t i = 0; i < at->digests_count; i++) {
        msy_free(at->alloc, at->digests[i], sizeof **at->digests);
    }
    msy_free(at->alloc, at->digests, at->digests_cap * sizeof(struct msy_model_digest *));
    if (at->change != NULL && at->header != NULL && at->authors != NULL) {
        msy_change_fini(at->change);
    }
    msy_free(at->alloc, at->authors, MSY_MODEL_AUTHORS * sizeof *at->authors);
    msy_free(at->alloc, at->change, sizeof *at->change);
    msy_free(at->alloc, at->header, sizeof *at->header);
}

meshsync_status msy_verify_state(const struct msy_verify_job *job)
{
    struct msy_key_ranges ranges;
    struct msy_model at = {.alloc = job->alloc,
                           .ranges = &ranges,
                           .txn = job->txn,
                           .space = job->space,
                           .mode = job->mode,
                           .log_index = job->log_index,
                           .report = job->report};
    uint32_t pass_ops = job->pass_ops == 0 ? REPLAY_PASS_OPS : job->pass_ops;
    msy_key_ranges_init(&ranges, at.alloc, pass_ops);
    meshsync_status status = replay_init(&at);
    if (status == MESHSYNC_OK && job->report->ops > pass_ops) {
        status = replay_scan(&at, replay_sample_ops);
    }
    status = status == MESHSYNC_OK ? msy_model_sample_sums(&at) : status;
    at.passes = msy_key_ranges_choose(&ranges);
    const uint32_t mark = msy_store_mark(at.txn);
    for (at.pass = 0; at.pass < at.passes && status == MESHSYNC_OK; at.pass++) {
        msy_store_release(at.txn, mark);
        if (!msy_passes_has(&at.pass_ops, at.pass)) {
            msy_passes_close(&at.pass_ops);
            status = msy_passes_open(&at.pass_ops, at.alloc, at.pass, at.passes,
                                     (size_t)pass_ops * REPLAY_LIST_BYTES);
            status = status == MESHSYNC_OK ? replay_scan(&at, replay_assign_ops) : status;
        }
        status = status == MESHSYNC_OK ? replay_pass(&at, job->watch) : status;
    }
    if (status == MESHSYNC_OK) {
        status = replay_compare_digests(&at);
    }
    msy_passes_close(&at.pass_ops);
    msy_passes_close(&at.pass_sums);
    msy_key_ranges_fini(&ranges);
    replay_fini(&at);
    return status;
}

/* ---- Incremental replay ---- */

struct msy_replay {
    struct msy_model at;
};

static void replay_end_pass(struct msy_model *at)
{
    msy_store_abort(at->model);
    msy_store_close(at->memory);
    at->model = NULL;
    at->memory = NULL;
}

meshsync_status msy_replay_open(struct msy_alloc *alloc, uint32_t space, uint32_t passes,
                                struct msy_replay **out)
{
    struct msy_replay *replay = (struct msy_replay *)msy_new(alloc, sizeof *replay);
    *out = replay;
    if (replay == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    replay->at.alloc = alloc;
    replay->at.space = space;
    replay->at.passes = passes;
    meshsync_status status = replay_init(&replay->at);
    if (status != MESHSYNC_OK) {
        msy_replay_close(replay);
        *out = NULL;
    }
    return status;
}

void msy_replay_close(struct msy_replay *replay)
{
    if (replay != NULL) {
        replay_end_pass(&replay->at);
        replay_fini(&replay->at);
        msy_free(replay->at.alloc, replay, sizeof *replay);
    }
}

meshsync_status msy_replay_pass(struct msy_replay *replay, struct msy_store_txn *txn, uint32_t pass)
{
    struct msy_model *at = &replay->at;
    replay_end_pass(at);
    at->pass = pass;
    at->counted = false;
    meshsync_status status = msy_store_open_memory(at->alloc, &at->memory, NULL);
    status =
        status == MESHSYNC_OK ? msy_store_begin(at->memory, MSY_TXN_WRITE, &at->model) : status;
    at->txn = txn;
    return status == MESHSYNC_OK ? msy_model_begin_pass(at) : status;
}

meshsync_status msy_replay_record(struct msy_replay *replay, struct msy_store_txn *txn,
                                  uint64_t lsn, const struct msy_record *record, uint32_t *ops)
{
    struct msy_model *at = &replay->at;
    at->txn = txn;
    at->lsn = lsn;
    meshsync_status status = replay_change(at, record, false);
    *ops = at->change->ops_count;
    return status;
}

struct msy_store_txn *msy_replay_model(const struct msy_replay *replay)
{
    return replay->at.model;
}

bool msy_replay_has(const struct msy_replay *replay, meshsync_bytes key)
{
    return msy_model_has(&replay->at, key);
}

meshsync_status msy_replay_count(struct msy_replay *replay, struct msy_store_txn *txn,
                                 meshsync_bytes key, meshsync_bytes value)
{
    replay->at.txn = txn;
    return replay_count_leaf(&replay->at, key, value);
}

void msy_replay_counted(struct msy_replay *replay)
{
    replay->at.counted = true;
}

bool msy_replay_digest(const struct msy_replay *replay, uint32_t index, uint32_t *collection,
                       uint64_t *entries, struct msy_lthash *sum)
{
    if (index >= replay->at.digests_count) {
        return false;
    }
    *collection = replay->at.digests[index]->collection;
    *entries = replay->at.digests[index]->entries;
    *sum = replay->at.digests[index]->sum;
    return true;
}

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
/* An incremental replay has smaller passes, but as much space for lists. */
enum { REPLAY_INCREMENTAL_LIST_BYTES = 4 * REPLAY_LIST_BYTES };
/* Replaying one op takes as long as hashing or listing this many. */
enum { REPLAY_HASHED_OPS = 4, REPLAY_LISTED_OPS = 16 };
/* A change is read whole if the pass has one op per REPLAY_DENSE_BYTES of it. */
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

/* Decrypts only the listed parts of a change, after its start. The gaps stay undefined. */
static meshsync_status replay_copy_parts(struct msy_model *at, uint32_t count,
                                         meshsync_bytes *change)
{
    const struct msy_passes *list = &at->pass_ops;
    const size_t len = (size_t)list->places[count - 1].at + list->lens[count - 1];
    const uint32_t known = change->len >= list->lens[0];
    meshsync_status status = msy_buf_reserve(&at->parts, len);
    if (status == MESHSYNC_OK && known > 0) {
        memcpy(at->parts.data, change->data, list->lens[0]);
    }
    for (uint32_t i = known; i < count && status == MESHSYNC_OK; i++) {
        struct msy_store_range range = {.at = MSY_RECORD_HEAD_BYTES + (size_t)list->places[i].at,
                                        .len = list->lens[i]};
        uint8_t key[8];
        meshsync_bytes part;
        status =
            msy_store_get_range(at->txn, MSY_TABLE_LOG, msy_key_log(key, at->lsn), &range, &part);
        status =
            status == MESHSYNC_OK && part.len != list->lens[i] ? MESHSYNC_E_STORE_CORRUPT : status;
        if (status == MESHSYNC_OK) {
            memcpy(at->parts.data + list->places[i].at, part.data, part.len);
        }
    }
    *change = msy_bytes(at->parts.data, len);
    return status;
}

/* Reads at least the listed parts of the record at at->lsn. The checksum of the list protects
 * them, because that of the record would cost a read of the whole log in each pass. */
static meshsync_status replay_read_parts(struct msy_model *at, uint32_t count,
                                         struct msy_record *record)
{
    const struct msy_passes *list = &at->pass_ops;
    const size_t end = (size_t)list->places[count - 1].at + list->lens[count - 1];
    meshsync_status status = msy_starts_read(&at->starts, at->txn, at->lsn, list->lens[0], record);
    if (status == MESHSYNC_OK && count > record->all.len / REPLAY_DENSE_BYTES) {
        status =
            record->change.len < end ? msy_history_record_raw(at->txn, at->lsn, record) : status;
        if (status == MESHSYNC_OK) {
            msy_store_prefetch(record->change);
        }
    }
    if (status == MESHSYNC_OK && record->change.len < end) {
        status = replay_copy_parts(at, count, &record->change);
    }
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        at->pass_crc =
            msy_crc32c(at->pass_crc, record->change.data + list->places[i].at, list->lens[i]);
    }
    return status;
}

/* Replays the `count` listed ops of one change. */
static meshsync_status replay_some(struct msy_model *at, const struct msy_record *record,
                                   uint32_t count)
{
    const struct msy_op_place *places = at->pass_ops.places + 1;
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
    status = status == MESHSYNC_OK ? msy_model_note_tip(at, record->hash) : status;
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = msy_model_op(at, i, places[i].index);
    }
    return status;
}

static meshsync_status replay_parse(struct msy_model *at, const struct msy_record *record)
{
    const meshsync_status status = msy_change_parse(at->change, record->change, NULL);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NO_MEMORY ? status : MESHSYNC_E_STORE_CORRUPT;
    }
    return replay_numbers(at);
}

/* Hashes all ops of the parsed change. Verifies its Merkle root, unless that was done before. */
static meshsync_status replay_hash(struct msy_model *at, bool checked)
{
    uint8_t root[MSY_CHANGE_HASH_BYTES];
    msy_buf_reset(&at->hashes);
    meshsync_status status =
        msy_buf_reserve(&at->hashes, (size_t)at->change->ops_count * MSY_CHANGE_HASH_BYTES);
    if (status == MESHSYNC_OK) {
        status = msy_change_op_hashes(&msy_hasher_default, at->change, at->hashes.data, root);
    }
    return status == MESHSYNC_OK && !checked &&
                   memcmp(root, at->change->header.root, sizeof root) != 0
               ? MESHSYNC_E_STORE_CORRUPT
               : status;
}

/* Replays all ops of the parsed change. */
static meshsync_status replay_change(struct msy_model *at, const struct msy_record *record,
                                     bool checked)
{
    meshsync_status status = replay_hash(at, checked);
    status = status == MESHSYNC_OK ? msy_model_note_tip(at, record->hash) : status;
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

/* Returns the number of passes that replay an op, and updates *first to the first of them. It may
 * return 0 if none of them has a list. A CLEAR op also affects the paths below its own. */
static uint32_t replay_passes_of(const struct msy_model *at, const struct msy_op *op,
                                 uint32_t *first)
{
    uint8_t bytes[MSY_KEY_BYTES_MAX];
    if (op->form == MSY_OP_DROPPED) {
        return 0;
    }
    const meshsync_bytes key = replay_key(at, op, bytes);
    const struct msy_passes *lists = &at->pass_ops;
    if (op->kind != MSY_OP_CLEAR &&
        !msy_key_ranges_has(at->ranges, lists->first, lists->first + lists->lists_count - 1, key)) {
        return 0;
    }
    *first = msy_key_ranges_find(at->ranges, key, *first);
    return op->kind == MSY_OP_CLEAR ? msy_key_ranges_last(at->ranges, key, *first) - *first + 1 : 1;
}

/* Returns true if a pass has a list that it has not read yet. */
static bool replay_awaits(const struct msy_model *at, uint32_t pass)
{
    return msy_passes_has(&at->pass_ops, pass) && (!at->counted || pass > at->pass);
}

static meshsync_status replay_assign_op(struct msy_model *at, uint32_t pass, uint32_t index)
{
    const struct msy_change *change = at->change;
    const struct msy_op_place place = {.index = index, .at = change->ops[index].at};
    const size_t end =
        index + 1 < change->ops_count ? change->ops[index + 1].at : change->bytes.len;
    meshsync_status status = MESHSYNC_OK;
    if (msy_passes_list(&at->pass_ops, pass)->lsn != at->lsn) {
        status = msy_passes_add(&at->pass_ops, pass, at->lsn, (struct msy_op_place){.at = 0},
                                msy_bytes(change->bytes.data, change->ops[0].at));
    }
    return status == MESHSYNC_OK
               ? msy_passes_add(&at->pass_ops, pass, at->lsn, place,
                                msy_bytes(change->bytes.data + place.at, end - place.at))
               : status;
}

/* Appends each op of the current change to the lists of the passes that will replay it. */
static meshsync_status replay_assign_ops(struct msy_model *at)
{
    const struct msy_change *change = at->change;
    meshsync_status status = MESHSYNC_OK;
    uint32_t pass = 0;
    bool whole = true;
    for (uint32_t i = 0; i < change->ops_count && whole; i++) {
        const uint32_t before = pass;
        whole = replay_passes_of(at, &change->ops[i], &pass) == 1 && (i == 0 || pass == before);
    }
    if (whole) {
        return replay_awaits(at, pass)
                   ? msy_passes_add(&at->pass_ops, pass, at->lsn, (struct msy_op_place){.at = 0},
                                    msy_bytes(NULL, 0))
                   : MESHSYNC_OK;
    }
    for (uint32_t i = 0; i < change->ops_count && status == MESHSYNC_OK; i++) {
        const uint32_t count = replay_passes_of(at, &change->ops[i], &pass);
        for (uint32_t k = 0; k < count && status == MESHSYNC_OK; k++) {
            status = replay_awaits(at, pass + k) ? replay_assign_op(at, pass + k, i) : MESHSYNC_OK;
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

/* Replays the next listed change. Returns E_END after the last one. */
static meshsync_status replay_next(struct msy_model *at)
{
    struct msy_record record;
    uint32_t count = 0;
    meshsync_status status = msy_passes_next(&at->pass_ops, &at->lsn, &count);
    if (status != MESHSYNC_OK) {
        const bool intact = at->pass_crc == msy_passes_list(&at->pass_ops, at->pass)->crc;
        return status == MESHSYNC_E_END && !intact ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    status = count > 1 ? replay_read_parts(at, count, &record)
                       : msy_history_record(at->txn, at->lsn, &record);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    if (count > 1) {
        return replay_some(at, &record, count - 1);
    }
    status = replay_parse(at, &record);
    return status == MESHSYNC_OK ? replay_change(at, &record, true) : status;
}

static meshsync_status replay_listed(struct msy_model *at, struct msy_verify_watch *watch)
{
    msy_passes_begin(&at->pass_ops, at->pass);
    const uint64_t all = msy_passes_list(&at->pass_ops, at->pass)->bytes.len;
    const uint32_t mark = msy_store_mark(at->txn);
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && (status = replay_next(at)) == MESHSYNC_OK) {
        msy_store_release(at->txn, mark);
        const uint64_t done = all - msy_cursor_left(&at->pass_ops.cursor);
        status = msy_verify_progress(watch, MSY_VERIFY_LOG_PERMILLE, 1000, at->pass * all + done,
                                     at->passes * all);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static void replay_end_pass(struct msy_model *at)
{
    msy_store_abort(at->model);
    msy_store_close(at->memory);
    at->model = NULL;
    at->memory = NULL;
}

/* Empties the model. Sets *scans if the pass has no list yet, so that a scan must fill it. */
static meshsync_status replay_begin_pass(struct msy_model *at, size_t list_bytes_per_op,
                                         bool *scans)
{
    replay_end_pass(at);
    at->counted = false;
    at->pass_crc = 0;
    at->tips_count = 0;
    at->omitted_lsn = 0;
    at->new_paths_left = at->ranges->range_ops;
    *scans = !msy_passes_has(&at->pass_ops, at->pass);
    meshsync_status status = msy_store_open_memory(at->alloc, &at->memory, NULL);
    if (status == MESHSYNC_OK) {
        status = msy_store_begin(at->memory, MSY_TXN_WRITE, &at->model);
    }
    if (status == MESHSYNC_OK && *scans) {
        msy_passes_close(&at->pass_ops);
        msy_starts_fini(&at->starts); /* The new lists may describe rewritten records. */
        msy_starts_init(&at->starts, at->alloc);
        status = msy_passes_open(&at->pass_ops, at->alloc, at->pass, at->passes,
                                 at->ranges->range_ops * list_bytes_per_op);
    }
    return status == MESHSYNC_OK ? msy_model_begin_pass(at) : status;
}

/* ---- Comparing ---- */

/* Adds the live values of one replayed path to the digest of its collection. */
static meshsync_status replay_count_leaf(struct msy_model *at, meshsync_bytes key,
                                         meshsync_bytes value)
{
    meshsync_status status = msy_leaf_read(&at->leaf, key, value);
    for (uint32_t i = 0; i < at->leaf.entries_count && status == MESHSYNC_OK; i++) {
        const struct msy_leaf_entry *entry = &at->leaf.entries[i];
        struct msy_tip tip;
        status = msy_model_tip(at, entry->lsn, &tip);
        if (status == MESHSYNC_OK) {
            status = msy_model_count_dot(at, msy_get_be32(key.data + 4), &tip.actor, tip.seq,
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
        got = at->mode == MSY_VERIFY_REPAIR ? msy_text_mark_put(at->txn, key, value) : got;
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
    bool scans = false;
    meshsync_status status = replay_begin_pass(at, REPLAY_LIST_BYTES, &scans);
    status = status == MESHSYNC_OK && scans ? replay_scan(at, replay_assign_ops) : status;
    status = status == MESHSYNC_OK ? replay_listed(at, watch) : status;
    status = status == MESHSYNC_OK ? replay_count_stored(at, &stored) : status;
    status = status == MESHSYNC_OK ? replay_compare_model(at, &known) : status;
    if (status == MESHSYNC_OK && stored > known) {
        at->report->damaged_leaves += stored - known;
        status = at->mode == MSY_VERIFY_REPAIR ? replay_drop_stored(at) : status;
    }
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
    msy_buf_init(&at->parts, at->alloc, MSY_CHANGE_BYTES_MAX);
    msy_buf_init(&at->value, at->alloc, MSY_MODEL_LEAF_BYTES_MAX);
    msy_buf_init(&at->encoded, at->alloc, MSY_MODEL_LEAF_BYTES_MAX);
    msy_starts_init(&at->starts, at->alloc);
    msy_leaf_init(&at->leaf, at->alloc);
    at->change = (struct msy_change *)msy_new(at->alloc, sizeof *at->change);
    at->header = (struct msy_change_header *)msy_new(at->alloc, sizeof *at->header);
    if (at->change == NULL || at->header == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_change_init(at->change, at->alloc);
    return MESHSYNC_OK;
}

static void replay_fini(struct msy_model *at)
{
    replay_end_pass(at);
    msy_model_fold_end(at);
    msy_passes_close(&at->pass_ops);
    msy_passes_close(&at->pass_sums);
    msy_key_ranges_fini(at->ranges);
    msy_buf_fini(&at->parts);
    msy_starts_fini(&at->starts);
    msy_leaf_fini(&at->leaf);
    msy_buf_fini(&at->value);
    msy_buf_fini(&at->encoded);
    msy_buf_fini(&at->hashes);
    for (uint32_t i = 0; i < at->digests_count; i++) {
        msy_free(at->alloc, at->digests[i], sizeof **at->digests);
    }
    msy_free(at->alloc, at->digests, at->digests_cap * sizeof(struct msy_model_digest *));
    if (at->change != NULL && at->header != NULL) {
        msy_change_fini(at->change);
    }
    msy_free(at->alloc, at->tips, at->tips_cap * sizeof *at->tips);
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
        status = replay_pass(&at, job->watch);
    }
    if (status == MESHSYNC_OK) {
        status = replay_compare_digests(&at);
    }
    replay_fini(&at);
    return status;
}

/* ---- Incremental replay ---- */

struct msy_replay {
    struct msy_model at;
    struct msy_key_ranges ranges;
    bool reads_list; /* True once the pass has begun to read its list. */
};

meshsync_status msy_replay_open(struct msy_alloc *alloc, uint32_t space, uint32_t pass_ops,
                                struct msy_replay **out)
{
    struct msy_replay *replay = (struct msy_replay *)msy_new(alloc, sizeof *replay);
    *out = replay;
    if (replay == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    replay->at.alloc = alloc;
    replay->at.space = space;
    replay->at.ranges = &replay->ranges;
    msy_key_ranges_init(&replay->ranges, alloc, pass_ops);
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
        replay_fini(&replay->at);
        msy_free(replay->at.alloc, replay, sizeof *replay);
    }
}

meshsync_status msy_replay_record(struct msy_replay *replay, struct msy_store_txn *txn,
                                  uint64_t lsn, const struct msy_record *record, uint32_t *work)
{
    struct msy_model *at = &replay->at;
    at->txn = txn;
    at->lsn = lsn;
    *work = 0;
    if (msy_record_is_stub(record)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = replay_parse(at, record);
    if (status == MESHSYNC_OK && at->passes == 0) {
        *work = at->change->ops_count / REPLAY_HASHED_OPS;
        status = replay_hash(at, false);
        return status == MESHSYNC_OK ? replay_sample_ops(at) : status;
    }
    *work = at->change->ops_count / (at->counted ? 1 : REPLAY_LISTED_OPS);
    status = status == MESHSYNC_OK ? replay_assign_ops(at) : status;
    return status == MESHSYNC_OK && at->counted ? replay_change(at, record, false) : status;
}

meshsync_status msy_replay_next_pass(struct msy_replay *replay, struct msy_store_txn *txn,
                                     bool *scans)
{
    struct msy_model *at = &replay->at;
    meshsync_status status = MESHSYNC_OK;
    at->txn = txn;
    replay->reads_list = false;
    if (at->passes == 0) {
        status = msy_model_sample_sums(at);
        at->passes = msy_key_ranges_choose(at->ranges);
    } else if (++at->pass == at->passes) {
        return MESHSYNC_E_END;
    }
    return status == MESHSYNC_OK ? replay_begin_pass(at, REPLAY_INCREMENTAL_LIST_BYTES, scans)
                                 : status;
}

meshsync_status msy_replay_listed(struct msy_replay *replay, struct msy_store_txn *txn,
                                  uint64_t until, uint32_t *work)
{
    struct msy_model *at = &replay->at;
    at->txn = txn;
    if (!replay->reads_list) {
        replay->reads_list = true;
        msy_passes_begin(&at->pass_ops, at->pass);
    }
    const meshsync_status status =
        msy_passes_peek(&at->pass_ops) <= until ? replay_next(at) : MESHSYNC_E_END;
    *work = status == MESHSYNC_OK ? at->change->ops_count : 0;
    return status;
}

meshsync_bytes msy_replay_first_key(const struct msy_replay *replay)
{
    return replay->at.pass > 0 ? replay->ranges.keys[replay->at.pass - 1] : msy_bytes(NULL, 0);
}

bool msy_replay_omitted(struct msy_replay *replay, meshsync_bytes key, meshsync_bytes stored)
{
    struct msy_model *at = &replay->at;
    return at->omitted_lsn != 0 && (msy_leaf_read(&at->leaf, key, stored) != MESHSYNC_OK ||
                                    at->leaf.last_lsn >= at->omitted_lsn);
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

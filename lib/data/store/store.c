/* SPDX-License-Identifier: Apache-2.0 */
/* The part of the store interface that all implementations share. Validates arguments and cursor
 * state, adds and verifies value checksums, and caches the store's feature flags. */
#include "store/store.h"

#include <string.h>

#include "base/buf.h"
#include "base/interrupt.h"
#include "store/store_ops.h"

enum { STORE_CHECKSUM_BYTES = 4 };
/* Polling the interrupt handler after this many reads costs little and still responds at once. */
enum { STORE_POLL_READS = 256 };

static bool store_table_valid(enum msy_table table)
{
    return (unsigned)table < MSY_TABLE_COUNT;
}

static bool store_key_valid(enum msy_table table, meshsync_bytes key)
{
    return store_table_valid(table) && key.len >= 1 &&
           key.len <= (msy_table_is_small(table) ? MSY_STORE_SMALL_KEY_BYTES_MAX
                                                 : MSY_STORE_KEY_BYTES_MAX);
}

/* True if this file adds checksums to the table's values. LMDB detects almost no corruption, so
 * every value is verified when it is read. Values in LOG and STATE have their own checksums. In all
 * other tables, a CRC32C of the key and value is appended to each value. */
static bool store_has_checksums(const struct msy_store_txn *txn, enum msy_table table)
{
    return txn->checksummed && table != MSY_TABLE_LOG && table != MSY_TABLE_STATE;
}

static uint32_t store_checksum(meshsync_bytes key, const uint8_t *value, size_t len)
{
    return msy_crc32c(msy_crc32c(0, key.data, key.len), value, len);
}

/* Verifies the checksum and strips it from *value. A step of the writer may meet one large row many
 * times, as it copies the row in slices or seeks beside it. */
static meshsync_status store_verify(struct msy_store_txn *txn, meshsync_bytes key,
                                    meshsync_bytes *value)
{
    if (value->len < STORE_CHECKSUM_BYTES) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    value->len -= STORE_CHECKSUM_BYTES;
    const bool large = value->len >= MSY_STORE_PREFETCH_BYTES_MIN;
    if (large) {
        if (value->data == txn->verified[0] || value->data == txn->verified[1]) {
            return MESHSYNC_OK;
        }
        msy_store_prefetch(*value);
    }
    if (msy_get_be32(value->data + value->len) != store_checksum(key, value->data, value->len)) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    if (large && txn->mode == MSY_TXN_WRITE) {
        txn->verified[1] = txn->verified[0];
        txn->verified[0] = value->data;
    }
    return MESHSYNC_OK;
}

/* Checks that the transaction can write and that the key is valid for the table. */
static meshsync_status store_check_change(const struct msy_store_txn *txn, enum msy_table table,
                                          meshsync_bytes key)
{
    if (txn->mode != MSY_TXN_WRITE) {
        return MESHSYNC_E_STATE;
    }
    return store_key_valid(table, key) ? txn->failed : MESHSYNC_E_INVALID;
}

bool msy_store_is_suspect(const struct msy_store *store)
{
    return store->suspect;
}

bool msy_store_is_encrypted(const struct msy_store *store)
{
    return store->encrypted;
}

void msy_store_close(struct msy_store *store)
{
    if (store != NULL) {
        msy_shortcuts_free(store);
        store->ops->close(store);
    }
}

meshsync_status msy_store_begin(struct msy_store *store, enum msy_txn_mode mode,
                                struct msy_store_txn **txn)
{
    *txn = NULL;
    if (mode == MSY_TXN_WRITE && store->read_only) {
        return MESHSYNC_E_READ_ONLY;
    }
    struct msy_store_txn *begun = NULL;
    meshsync_status status = store->ops->begin(store, mode, &begun);
    if (status != MESHSYNC_OK) {
        return status;
    }
    begun->ops = begun->ops == NULL ? store->ops : begun->ops;
    begun->store = store;
    begun->mode = mode;
    begun->checksummed = store->checksummed;
    begun->checked_tables = store->checked_tables;
    begun->forked = store->read_only ? (uint32_t)MSY_HAS_UNKNOWN : atomic_load(&store->forked);
    begun->excluded = store->read_only ? (uint32_t)MSY_HAS_UNKNOWN : atomic_load(&store->excluded);
    begun->compacted =
        store->read_only ? (uint32_t)MSY_HAS_UNKNOWN : atomic_load(&store->compacted);
    begun->timed = store->read_only ? (uint32_t)MSY_HAS_UNKNOWN : atomic_load(&store->timed);
    begun->uses_reserve = false;
    begun->large = false;
    begun->until_poll = 0;
    begun->changes_count = 0;
    begun->verified[0] = begun->verified[1] = NULL;
    begun->recent.lsn = 0;
    begun->failed = MESHSYNC_OK;
    *txn = begun;
    return MESHSYNC_OK;
}

meshsync_status msy_store_commit(struct msy_store_txn *txn)
{
    struct msy_store *store = txn->store;
    meshsync_status status = txn->failed;
    if (status != MESHSYNC_OK) {
        msy_store_abort(txn);
    } else if ((status = txn->ops->commit(txn)) != MESHSYNC_OK) {
        msy_shortcuts_roll_back(store);
    }
    (void)atomic_fetch_add(&store->commits, 1);
    return status;
}

void msy_store_abort(struct msy_store_txn *txn)
{
    if (txn != NULL) {
        if (txn->changes_count > 0) {
            msy_shortcuts_roll_back(txn->store);
        }
        txn->ops->abort(txn);
    }
}

void msy_store_use_reserve(struct msy_store_txn *txn)
{
    txn->uses_reserve = true;
}

uint64_t msy_store_spare(struct msy_store_txn *txn)
{
    struct msy_store_txn *tree = msy_store_on_disk(txn);
    return tree->ops->spare != NULL ? tree->ops->spare(tree) : UINT64_MAX;
}

void msy_store_expect_many(struct msy_store_txn *txn)
{
    txn->large = true;
}

void msy_store_allow_interrupt(struct msy_store_txn *txn)
{
    txn->until_poll = STORE_POLL_READS;
}

bool msy_store_accept_damage(struct msy_store_txn *txn, bool accepts)
{
    const bool accepted = txn->checked_tables == 0;
    txn->checked_tables = accepts ? 0 : txn->store->checked_tables;
    msy_store_on_disk(txn)->checked_tables = txn->checked_tables;
    return accepted;
}

void msy_store_fail(struct msy_store_txn *txn, meshsync_status status)
{
    txn->failed = txn->failed == MESHSYNC_OK ? status : txn->failed;
}

bool msy_store_read_fails(struct msy_store_txn *txn)
{
    if (txn->until_poll != 0 && --txn->until_poll == 0 && txn->failed == MESHSYNC_OK) {
        txn->until_poll = STORE_POLL_READS;
        txn->failed = msy_interrupt_poll(NULL);
    }
    return txn->failed != MESHSYNC_OK;
}

/* Completes a read that returned `status`. */
static inline meshsync_status store_check_read(struct msy_store_txn *txn, enum msy_table table,
                                               meshsync_bytes key, meshsync_bytes *value,
                                               meshsync_status status)
{
    if (status == MESHSYNC_OK && store_has_checksums(txn, table)) {
        status = store_verify(txn, key, value);
    }
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        (void)msy_store_count_damage(txn->store, 1);
        if (table == MSY_TABLE_STATE && key.len >= 4 && msy_store_checks_keys(txn, table)) {
            msy_store_flag_space(txn->store, msy_get_be32(key.data));
        }
    }
    return status;
}

meshsync_status msy_store_get(struct msy_store_txn *txn, enum msy_table table, meshsync_bytes key,
                              meshsync_bytes *value)
{
    *value = (meshsync_bytes){NULL, 0};
    if (!store_key_valid(table, key)) {
        return MESHSYNC_E_INVALID;
    }
    if (msy_store_read_fails(txn)) {
        return txn->failed;
    }
    meshsync_status status = txn->ops->get(txn, table, key, value);
    return store_check_read(txn, table, key, value, status);
}

meshsync_status msy_store_get_range(struct msy_store_txn *txn, enum msy_table table,
                                    meshsync_bytes key, struct msy_store_range *range,
                                    meshsync_bytes *bytes)
{
    *bytes = (meshsync_bytes){NULL, 0};
    if (!store_key_valid(table, key) || (table != MSY_TABLE_LOG && table != MSY_TABLE_STATE)) {
        return MESHSYNC_E_INVALID;
    }
    if (txn->ops->get_range == NULL) {
        const meshsync_status status = msy_store_get(txn, table, key, bytes);
        *bytes = msy_store_cut(*bytes, range);
        return status;
    }
    return msy_store_read_fails(txn)
               ? txn->failed
               : store_check_read(txn, table, key, bytes,
                                  txn->ops->get_range(txn, table, key, range, bytes));
}

static meshsync_status store_reserve(struct msy_store_txn *txn, enum msy_table table,
                                     meshsync_bytes key, size_t value_len, enum msy_put_mode mode,
                                     uint8_t **value)
{
    meshsync_status status = store_check_change(txn, table, key);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (value_len > MSY_STORE_VALUE_BYTES_MAX) {
        return MESHSYNC_E_LIMIT;
    }
    if (mode == MSY_PUT_APPEND && msy_table_is_small(table)) {
        return MESHSYNC_E_INVALID;
    }
    txn->changes_count++;
    txn->verified[0] = txn->verified[1] = NULL;
    struct msy_shortcuts *shortcuts =
        table == MSY_TABLE_STATE ? atomic_load(&txn->store->shortcuts) : NULL;
    if (shortcuts != NULL && shortcuts->written.count > 0) {
        msy_key_spans_cut(&shortcuts->written, key, UINT64_MAX);
    }
    status = txn->ops->reserve(txn, table, key, value_len, mode, value);
    if (status == MESHSYNC_OK && value_len >= MSY_STORE_POPULATE_BYTES_MIN) {
        msy_store_populate(msy_bytes(*value, value_len));
    }
    return status;
}

meshsync_status msy_store_put_parts(struct msy_store_txn *txn, enum msy_table table,
                                    meshsync_bytes key, meshsync_bytes head, meshsync_bytes tail,
                                    enum msy_put_mode mode)
{
    uint8_t *buffer = NULL;
    const bool checksummed = store_has_checksums(txn, table);
    const size_t len = head.len + tail.len;
    meshsync_status status = store_reserve(
        txn, table, key, len + (checksummed ? STORE_CHECKSUM_BYTES : 0), mode, &buffer);
    if (status == MESHSYNC_OK && head.len > 0) {
        memcpy(buffer, head.data, head.len);
    }
    if (status == MESHSYNC_OK && tail.len > 0) {
        memcpy(buffer + head.len, tail.data, tail.len);
    }
    if (status == MESHSYNC_OK && checksummed) {
        msy_put_be32(buffer + len, store_checksum(key, buffer, len));
    }
    return status;
}

meshsync_status msy_store_put(struct msy_store_txn *txn, enum msy_table table, meshsync_bytes key,
                              meshsync_bytes value, enum msy_put_mode mode)
{
    return msy_store_put_parts(txn, table, key, value, msy_bytes(NULL, 0), mode);
}

meshsync_status msy_store_reserve(struct msy_store_txn *txn, enum msy_table table,
                                  meshsync_bytes key, size_t value_len, enum msy_put_mode mode,
                                  uint8_t **value)
{
    *value = NULL;
    meshsync_status status = store_check_change(txn, table, key);
    if (status == MESHSYNC_OK && store_has_checksums(txn, table)) {
        status = MESHSYNC_E_INVALID; /* The checksum cannot be computed without the value. */
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    return store_reserve(txn, table, key, value_len, mode, value);
}

meshsync_status msy_store_del(struct msy_store_txn *txn, enum msy_table table, meshsync_bytes key)
{
    meshsync_status status = store_check_change(txn, table, key);
    if (status != MESHSYNC_OK) {
        return status;
    }
    txn->changes_count++;
    txn->verified[0] = txn->verified[1] = NULL;
    txn->store->repack.deletes++;
    return txn->ops->del(txn, table, key);
}

meshsync_status msy_store_iter_open(struct msy_store_txn *txn, enum msy_table table,
                                    struct msy_store_iter **iter)
{
    *iter = NULL;
    if (!store_table_valid(table)) {
        return MESHSYNC_E_INVALID;
    }
    if (txn->failed != MESHSYNC_OK) {
        return txn->failed;
    }
    struct msy_store_iter *opened = NULL;
    meshsync_status status = txn->ops->iter_open(txn, table, &opened);
    if (status != MESHSYNC_OK) {
        return status;
    }
    opened->ops = txn->ops;
    opened->txn = txn;
    opened->table = table;
    opened->place = MSY_PLACE_NONE;
    opened->checks_steps = table != MSY_TABLE_LOG;
    opened->keeps_prefix = false;
    opened->changes_count = txn->changes_count;
    *iter = opened;
    return MESHSYNC_OK;
}

void msy_store_iter_close(struct msy_store_iter *iter)
{
    if (iter != NULL) {
        iter->ops->iter_close(iter);
    }
}

void msy_store_skip_step_checks(struct msy_store_iter *iter)
{
    iter->checks_steps = false;
}

/* Completes a move. A caller may end its scan at a leaf, or skip it, because of the key alone. */
static __attribute__((noinline)) meshsync_status iter_check(struct msy_store_iter *iter,
                                                            const meshsync_bytes *key,
                                                            meshsync_bytes *value,
                                                            meshsync_status status)
{
    if (status == MESHSYNC_OK && iter->table == MSY_TABLE_STATE &&
        !msy_store_key_is_intact(iter->txn, iter->table, &(struct msy_store_row){*key, *value})) {
        status = MESHSYNC_E_STORE_CORRUPT;
    }
    return store_check_read(iter->txn, iter->table, *key, value, status);
}

static inline __attribute__((always_inline)) meshsync_status
iter_move(struct msy_store_iter *iter, enum msy_store_move move, meshsync_bytes key,
          meshsync_bytes *found_key, meshsync_bytes *value)
{
    *found_key = (meshsync_bytes){NULL, 0};
    *value = (meshsync_bytes){NULL, 0};
    if (msy_store_read_fails(iter->txn)) {
        return iter->txn->failed;
    }
    iter->changes_count = iter->txn->changes_count;
    meshsync_status status = iter->ops->move(iter, move, key, found_key, value);
    iter->place = status == MESHSYNC_OK ? MSY_PLACE_ENTRY : MSY_PLACE_END;
    if (move < MSY_MOVE_NEXT && status == MESHSYNC_E_STORE_CORRUPT) {
        return store_check_read(iter->txn, iter->table, key, value, status);
    }
    return status == MESHSYNC_OK && move >= MSY_MOVE_NEXT && !iter->checks_steps
               ? MESHSYNC_OK
               : iter_check(iter, found_key, value, status);
}

/* Moves a cursor one step. A new cursor moves to the first entry when stepping forward, or to the
 * last when stepping backward. */
static meshsync_status iter_step(struct msy_store_iter *iter, enum msy_store_move step,
                                 enum msy_store_move start, meshsync_bytes *key,
                                 meshsync_bytes *value)
{
    meshsync_bytes none = {NULL, 0};
    *key = none;
    *value = none;
    switch (iter->place) {
    case MSY_PLACE_NONE: return iter_move(iter, start, none, key, value);
    case MSY_PLACE_ENTRY:
        /* If there was a put or delete since the last move, the cursor's position is unreliable and
         * the caller must seek again. */
        if (iter->changes_count != iter->txn->changes_count) {
            return MESHSYNC_E_STATE;
        }
        return iter_move(iter, step, none, key, value);
    case MSY_PLACE_END: return MESHSYNC_E_END;
    }
    return MESHSYNC_E_INTERNAL;
}

meshsync_status msy_store_seek(struct msy_store_iter *iter, meshsync_bytes key,
                               meshsync_bytes *found_key, meshsync_bytes *value)
{
    enum msy_store_move move = key.len == 0 ? MSY_MOVE_FIRST : MSY_MOVE_AT_LEAST;
    return iter_move(iter, move, key, found_key, value);
}

meshsync_status msy_store_seek_before(struct msy_store_iter *iter, meshsync_bytes key,
                                      meshsync_bytes *found_key, meshsync_bytes *value)
{
    enum msy_store_move move = key.len == 0 ? MSY_MOVE_LAST : MSY_MOVE_BEFORE;
    return iter_move(iter, move, key, found_key, value);
}

meshsync_status msy_store_next(struct msy_store_iter *iter, meshsync_bytes *key,
                               meshsync_bytes *value)
{
    if (iter->place == MSY_PLACE_ENTRY && iter->changes_count == iter->txn->changes_count) {
        return iter_move(iter, MSY_MOVE_NEXT, msy_bytes(NULL, 0), key, value);
    }
    return iter_step(iter, MSY_MOVE_NEXT, MSY_MOVE_FIRST, key, value);
}

meshsync_status msy_store_prev(struct msy_store_iter *iter, meshsync_bytes *key,
                               meshsync_bytes *value)
{
    return iter_step(iter, MSY_MOVE_PREV, MSY_MOVE_LAST, key, value);
}

bool msy_store_each(struct msy_store_each *row)
{
    if (row->status == MESHSYNC_OK && row->iter != NULL) {
        if (row->releases) {
            msy_store_release(row->txn, row->mark);
        }
        row->status = msy_store_next(row->iter, &row->key, &row->value);
    } else if (row->status == MESHSYNC_OK) {
        row->mark = msy_store_mark(row->txn);
        row->status = msy_store_iter_open(row->txn, row->table, &row->iter);
        if (row->status == MESHSYNC_OK) {
            row->iter->keeps_prefix = row->prefix.len >= sizeof(uint32_t) && row->from.len == 0;
            row->status = msy_store_seek(row->iter, row->from.len > 0 ? row->from : row->prefix,
                                         &row->key, &row->value);
        }
    }
    if (row->status == MESHSYNC_OK && row->key.len >= row->prefix.len &&
        (row->prefix.len == 0 || memcmp(row->key.data, row->prefix.data, row->prefix.len) == 0)) {
        return true;
    }
    msy_store_iter_close(row->iter);
    row->iter = NULL;
    row->status = row->status == MESHSYNC_E_END ? MESHSYNC_OK : row->status;
    return false;
}

/* Checks whether a row of the META table exists. If `bits` is not 0, the row must also have one of
 * those bits set. Only the writing process can cache the result. Other processes must read the row
 * again for every snapshot. */
static bool store_has(struct msy_store_txn *txn, const char *name, uint32_t bits, uint32_t *has,
                      _Atomic uint32_t *known)
{
    meshsync_bytes value;
    const meshsync_bytes key = {(const uint8_t *)name, strlen(name)};
    meshsync_status status = msy_store_get(txn, MSY_TABLE_META, key, &value);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        txn->failed = status; /* All later calls return this error. */
        return true;
    }
    const bool there = status == MESHSYNC_OK &&
                       (bits == 0 || (value.len == 4 && (msy_get_be32(value.data) & bits) != 0));
    *has = there ? MSY_HAS_SOME : MSY_HAS_NONE;
    /* Cache the result only if none is cached yet, because this snapshot may be out of date. */
    uint32_t unknown = MSY_HAS_UNKNOWN;
    (void)atomic_compare_exchange_strong(known, &unknown, *has);
    return there;
}

bool msy_store_forked(struct msy_store_txn *txn)
{
    return txn->forked == MSY_HAS_UNKNOWN
               ? store_has(txn, MSY_META_FORKS, 0, &txn->forked, &txn->store->forked)
               : txn->forked == MSY_HAS_SOME;
}

void msy_store_set_forked(struct msy_store_txn *txn)
{
    txn->forked = MSY_HAS_SOME;
    atomic_store(&txn->store->forked, MSY_HAS_SOME);
}

bool msy_store_has_excluded(struct msy_store_txn *txn)
{
    return txn->excluded == MSY_HAS_UNKNOWN
               ? store_has(txn, MSY_META_NEEDS, MSY_META_NEEDS_EXCLUDED, &txn->excluded,
                           &txn->store->excluded)
               : txn->excluded == MSY_HAS_SOME;
}

void msy_store_set_excluded(struct msy_store_txn *txn)
{
    txn->excluded = MSY_HAS_SOME;
    atomic_store(&txn->store->excluded, MSY_HAS_SOME);
}

bool msy_store_timed(struct msy_store_txn *txn)
{
    return txn->timed == MSY_HAS_UNKNOWN
               ? store_has(txn, MSY_META_TIMED, 0, &txn->timed, &txn->store->timed)
               : txn->timed == MSY_HAS_SOME;
}

void msy_store_set_timed(struct msy_store_txn *txn)
{
    txn->timed = MSY_HAS_SOME;
    atomic_store(&txn->store->timed, MSY_HAS_SOME);
}

bool msy_store_known_timed(struct msy_store *store)
{
    return atomic_load(&store->timed) == MSY_HAS_SOME;
}

bool msy_store_has_compacted(struct msy_store_txn *txn)
{
    return txn->compacted == MSY_HAS_UNKNOWN
               ? store_has(txn, MSY_META_NEEDS, MSY_META_NEEDS_COMPACTED, &txn->compacted,
                           &txn->store->compacted)
               : txn->compacted == MSY_HAS_SOME;
}

void msy_store_set_compacted(struct msy_store_txn *txn)
{
    txn->compacted = MSY_HAS_SOME;
    txn->store->compactions += 1;
    atomic_store(&txn->store->compacted, MSY_HAS_SOME);
}

meshsync_status msy_store_load_flags(struct msy_store_txn *txn)
{
    (void)msy_store_forked(txn);
    (void)msy_store_has_excluded(txn);
    (void)msy_store_timed(txn);
    (void)msy_store_has_compacted(txn);
    return txn->failed;
}

uint64_t msy_store_compactions(const struct msy_store *store)
{
    return store->compactions;
}

meshsync_status msy_store_get_stats(struct msy_store *store, struct msy_store_stats *stats)
{
    memset(stats, 0, sizeof *stats);
    return store->ops->get_stats(store, stats);
}

meshsync_status msy_store_get_usage(struct msy_store *store, struct msy_store_stats *stats)
{
    *stats = (struct msy_store_stats){.usage_only = true};
    return store->ops->get_stats(store, stats);
}

meshsync_status msy_store_copy(struct msy_store *store, int fd, meshsync_error *error)
{
    return store->ops->copy(store, fd, error);
}

meshsync_status msy_store_sweep_readers(struct msy_store *store, uint32_t *freed)
{
    *freed = 0;
    return store->ops->sweep_readers(store, freed);
}

struct msy_store_txn *msy_store_on_disk(struct msy_store_txn *txn)
{
    return txn->ops->on_disk != NULL ? txn->ops->on_disk(txn) : txn;
}

meshsync_status msy_store_share(struct msy_store_txn *txn, struct msy_store_txn **out)
{
    *out = NULL;
    if (txn->mode != MSY_TXN_READ || txn->ops->share == NULL) {
        return MESHSYNC_E_UNSUPPORTED;
    }
    struct msy_store_txn *made = NULL;
    meshsync_status status = txn->ops->share(txn, &made);
    if (status == MESHSYNC_OK) {
        struct msy_page_pins *pins = made->pins;
        *made = *txn; /* Copy the common header. */
        made->pins = pins;
        made->recent.lsn = 0;
        *out = made;
    }
    return status;
}

bool msy_store_is_newest(struct msy_store_txn *txn)
{
    return txn->store->ops->is_newest != NULL && txn->store->ops->is_newest(txn);
}

meshsync_status msy_store_flush(struct msy_store *store)
{
    return store->ops->flush != NULL ? store->ops->flush(store) : MESHSYNC_OK;
}

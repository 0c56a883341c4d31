/* SPDX-License-Identifier: Apache-2.0 */
/* Applies ops one at a time to an in-memory reference model. Verification compares this model with
 * the stored state. */
#include "verify/model.h"

#include "base/dynamic_array.h"
#include "log/log.h"
#include "state/state.h"
#include "verify/model_folded.h"
#include "wire/msgpack_check.h"

/* A smaller change is cheap to read again. Only a pass with a very busy key has more changes. */
enum { MODEL_TIP_CHANGE_BYTES_MIN = 1024, MODEL_TIPS_MAX = 1 << 18 };

bool msy_model_has(const struct msy_model *at, meshsync_bytes key)
{
    return msy_key_ranges_has(at->ranges, at->pass, at->pass, key);
}

static int model_digest_order(const void *item, const void *collection)
{
    uint32_t number = (*(struct msy_model_digest *const *)item)->collection;
    uint32_t sought = *(const uint32_t *)collection;
    return number < sought ? -1 : number > sought;
}

meshsync_status msy_model_digest_of(struct msy_model *at, uint32_t collection,
                                    struct msy_model_digest **digest)
{
    uint32_t index = 0;
    if (msy_array_find(at->digests, at->digests_count, sizeof(struct msy_model_digest *),
                       &collection, model_digest_order, &index)) {
        *digest = at->digests[index];
        return MESHSYNC_OK;
    }
    if (!msy_array_grow(at->alloc, &at->digests, &at->digests_cap, at->digests_count + 1,
                        sizeof *at->digests)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    *digest = (struct msy_model_digest *)msy_new(at->alloc, sizeof **digest);
    if (*digest == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_array_open_gap(at->digests, at->digests_count, index, sizeof(struct msy_model_digest *));
    at->digests[index] = *digest;
    at->digests_count += 1;
    (*digest)->collection = collection;
    return MESHSYNC_OK;
}

meshsync_status msy_model_count_dot(struct msy_model *at, uint32_t collection,
                                    const struct msy_actor *actor, uint64_t seq, uint32_t index,
                                    const uint8_t *op_hash)
{
    struct msy_model_digest *digest = NULL;
    uint8_t key[32];
    uint8_t nonce[12];
    if (at->counted) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_model_digest_of(at, collection, &digest);
    if (status == MESHSYNC_OK) {
        memcpy(key, op_hash, MSY_LEAF_HASH_BYTES);
        memcpy(key + MSY_LEAF_HASH_BYTES, actor->id, sizeof actor->id);
        msy_put_be64(nonce, seq);
        msy_put_be32(nonce + 8, index);
        msy_lthash_add(&digest->sum, key, nonce);
        digest->entries += 1;
    }
    return status;
}

meshsync_status msy_model_count_totals(struct msy_model *at, meshsync_bytes key)
{
    struct msy_model_digest *digest = NULL;
    if (at->counted || !at->totals || !at->leaf.has_counter) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_model_digest_of(at, msy_get_be32(key.data + 4), &digest);
    if (status == MESHSYNC_OK) {
        msy_sums_add_counter(&digest->sum, key, &at->leaf);
        digest->entries += 1;
    }
    return status;
}

static struct msy_tip model_tip_of(const struct msy_change_header *header, const uint8_t *hash)
{
    struct msy_tip tip = {.actor = header->actor, .seq = header->seq};
    memcpy(tip.hash, hash, sizeof tip.hash);
    return tip;
}

meshsync_status msy_model_note_tip(struct msy_model *at, const uint8_t *hash)
{
    if (at->change->bytes.len < MODEL_TIP_CHANGE_BYTES_MIN || at->tips_count == MODEL_TIPS_MAX) {
        return MESHSYNC_OK;
    }
    if (!msy_array_grow(at->alloc, &at->tips, &at->tips_cap, at->tips_count + 1,
                        sizeof *at->tips)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    at->tips[at->tips_count++] =
        (struct msy_model_tip){at->lsn, model_tip_of(&at->change->header, hash)};
    return MESHSYNC_OK;
}

static int model_tip_order(const void *item, const void *lsn)
{
    const uint64_t own = ((const struct msy_model_tip *)item)->lsn;
    const uint64_t sought = *(const uint64_t *)lsn;
    return own < sought ? -1 : own > sought;
}

meshsync_status msy_model_tip(struct msy_model *at, uint64_t lsn, struct msy_tip *tip)
{
    struct msy_record record;
    uint32_t index = 0;
    if (msy_array_find(at->tips, at->tips_count, sizeof *at->tips, &lsn, model_tip_order, &index)) {
        *tip = at->tips[index].tip;
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_history_record(at->txn, lsn, &record);
    status = status == MESHSYNC_OK ? msy_control_header(&record, at->header) : status;
    if (status == MESHSYNC_OK) {
        *tip = model_tip_of(at->header, record.hash);
    }
    return status;
}

/* ---- Updating one leaf ---- */

meshsync_status msy_model_load(struct msy_model *at, meshsync_bytes key)
{
    meshsync_bytes value;
    msy_buf_reset(&at->value);
    meshsync_status status = msy_store_get(at->model, MSY_TABLE_STATE, key, &value);
    if (status == MESHSYNC_E_NOT_FOUND) {
        msy_leaf_reset(&at->leaf);
        return MESHSYNC_OK;
    }
    if (status == MESHSYNC_OK) {
        status = msy_buf_append(&at->value, value.data, value.len);
    }
    return status == MESHSYNC_OK ? msy_leaf_read(&at->leaf, key, msy_buf_bytes(&at->value))
                                 : status;
}

meshsync_status msy_model_save(struct msy_model *at, meshsync_bytes key)
{
    msy_buf_reset(&at->encoded);
    meshsync_status status = msy_leaf_write(&at->leaf, key, &at->encoded);
    if (status == MESHSYNC_OK) {
        status = msy_store_put(at->model, MSY_TABLE_STATE, key, msy_buf_bytes(&at->encoded),
                               MSY_PUT_ANY);
    }
    return status;
}

/* Builds the key that records that an op was superseded before it arrived. The key is be64 LSN,
 * be32 op index, CRC of the state key. */
static meshsync_bytes model_kill_key(uint8_t key[16], uint64_t lsn, uint32_t index,
                                     meshsync_bytes state)
{
    msy_put_be64(key, lsn);
    msy_put_be32(key + 8, index);
    msy_put_be32(key + 12, msy_crc32c(0, state.data, state.len));
    return msy_bytes(key, 16);
}

static meshsync_status model_kill(struct msy_model *at, meshsync_bytes state,
                                  const struct msy_kill *kill, bool resets)
{
    uint64_t lsn = at->lsn;
    uint8_t key[16];
    if (kill->ref > 0) {
        const struct msy_ref *ref = &at->change->refs[kill->ref - 1];
        uint8_t prefix[8];
        msy_put_be64(prefix, ref->hash_prefix);
        meshsync_status status =
            msy_history_find(at->txn, at->space, &ref->actor, ref->seq, prefix, &lsn);
        if (status != MESHSYNC_OK) {
            return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK
                                                                                    : status;
        }
    }
    if (resets) {
        return msy_folded_set_reset(&at->leaf, lsn, kill->index, false);
    }
    if (lsn > at->lsn) {
        static const uint8_t mark[1] = {1};
        return msy_store_put(at->model, MSY_TABLE_KILLS,
                             model_kill_key(key, lsn, kill->index, state), msy_bytes(mark, 1),
                             MSY_PUT_ANY);
    }
    int64_t found = msy_leaf_find(&at->leaf, lsn, kill->index);
    if (found >= 0) {
        msy_leaf_remove(&at->leaf, (uint32_t)found);
    }
    return MESHSYNC_OK;
}

static meshsync_status model_entry(struct msy_model *at, meshsync_bytes state,
                                   const struct msy_op *op, uint32_t index, const uint8_t *op_hash)
{
    uint8_t key[16];
    meshsync_bytes mark;
    bool dead = false;
    struct msy_leaf_entry entry = {.lsn = at->lsn,
                                   .index = index,
                                   .kind = op->kind,
                                   .payload = op->payload,
                                   .payload_len = (uint32_t)op->payload.len};
    meshsync_status status = msy_history_dead(at->txn, at->space, at->lsn, index, &dead);
    if (status != MESHSYNC_OK || dead) {
        return status; /* Skip the op if a compacted change superseded it. */
    }
    status = msy_store_get(at->model, MSY_TABLE_KILLS, model_kill_key(key, at->lsn, index, state),
                           &mark);
    if (status != MESHSYNC_E_NOT_FOUND) {
        return status; /* Skip the op if it was superseded before it arrived. */
    }
    memcpy(entry.op_hash, op_hash, sizeof entry.op_hash);
    if (entry.payload_len > MSY_LEAF_INLINE_BYTES_MAX) {
        entry.payload_at = (uint32_t)(op->payload.data - at->change->bytes.data);
        entry.payload_crc = msy_crc32c(0, op->payload.data, op->payload.len);
        entry.payload = msy_bytes(NULL, 0);
    }
    return msy_leaf_add(&at->leaf, &entry);
}

/* Builds the key under which an unauthorized counter increment is saved. The key is an 8-byte hash
 * of the state key, be64 LSN, be32 op index. */
static meshsync_bytes model_excluded_key(uint8_t key[20], meshsync_bytes state, uint64_t lsn,
                                         uint32_t index)
{
    static const uint8_t seed[] = "loose-increments";
    msy_put_be64(key, msy_hash_short(seed, state));
    msy_put_be64(key + 8, lsn);
    msy_put_be32(key + 16, index);
    return msy_bytes(key, 20);
}

/* Saves an unauthorized counter increment for later. If a counter reset includes the increment, the
 * increment must be added to the counter's totals after all. */
static meshsync_status model_save_excluded(struct msy_model *at, meshsync_bytes state,
                                           const struct msy_op *op, uint32_t index)
{
    const struct msy_change_header *header = &at->change->header;
    uint8_t key[20];
    uint8_t value[40];
    struct msy_record record;
    struct msy_cursor cursor;
    struct msy_msgpack_head head;
    msy_cursor_init(&cursor, op->payload);
    if (!msy_mp_read(&cursor, &head)) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    memcpy(value, header->actor.id, 16);
    msy_put_be64(value + 16, header->seq);
    msy_put_be64(value + 24, head.number);
    meshsync_status status = msy_history_record_head(at->txn, at->lsn, &record);
    if (status != MESHSYNC_OK) {
        return status;
    }
    memcpy(value + 32, record.hash, 8);
    return msy_store_put(at->model, MSY_TABLE_PEERS, model_excluded_key(key, state, at->lsn, index),
                         msy_bytes(value, sizeof value), MSY_PUT_ANY);
}

/* Sets *knew to true if a counter reset includes the saved unauthorized increment. If the store has
 * forks, another change can have the same actor and seq. The increment must then also be a causal
 * ancestor of the current change. */
static meshsync_status model_reset_covers(struct msy_model *at, meshsync_bytes key,
                                          meshsync_bytes value, bool *knew)
{
    struct msy_tip tip = {.seq = msy_get_be64(value.data + 16)};
    struct msy_clear past = {.txn = at->txn,
                             .space = at->space,
                             .header = &at->change->header,
                             .lsn = at->lsn,
                             .scratch = at->header};
    memcpy(tip.actor.id, value.data, sizeof tip.actor.id);
    memcpy(tip.hash, value.data + 32, 8);
    *knew = msy_leaf_resets(&at->leaf, &tip.actor, tip.seq);
    if (!*knew || !msy_store_forked(at->txn)) {
        return MESHSYNC_OK;
    }
    msy_clear_init(&past, at->alloc);
    meshsync_status status = msy_clear_has_ancestor(&past, &tip, msy_get_be64(key.data + 8), knew);
    msy_clear_fini(&past);
    return status;
}

/* Finds the first saved unauthorized increment that a reset of this counter includes. Adds the
 * increment to the counter's totals and deletes the saved copy. Returns E_END if there is none. */
static meshsync_status model_apply_excluded(struct msy_model *at, meshsync_bytes state)
{
    uint8_t key[20];
    struct msy_store_each row = {.txn = at->model, .table = MSY_TABLE_PEERS};
    bool found = false;
    row.prefix = msy_bytes(model_excluded_key(key, state, 0, 0).data, 8);
    while (msy_store_each(&row)) {
        bool knew = false;
        row.status = model_reset_covers(at, row.key, row.value, &knew);
        if (row.status == MESHSYNC_OK && knew) {
            uint64_t bits = msy_get_be64(row.value.data + 24);
            int64_t delta = 0;
            memcpy(&delta, &bits, sizeof delta);
            msy_leaf_add_delta(&at->leaf, delta);
            memcpy(key, row.key.data, sizeof key);
            found = true;
            row.status = MESHSYNC_E_END;
        }
    }
    if (row.status != MESHSYNC_OK || !found) {
        return row.status == MESHSYNC_OK ? MESHSYNC_E_END : row.status;
    }
    return msy_store_del(at->model, MSY_TABLE_PEERS, msy_bytes(key, sizeof key));
}

static meshsync_status model_reset(struct msy_model *at, meshsync_bytes payload)
{
    struct msy_cursor cursor;
    uint32_t count = 0;
    msy_cursor_init(&cursor, payload);
    (void)msy_mp_array(&cursor, &count);
    at->leaf.has_counter = true;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        struct msy_leaf_reset reset;
        uint32_t parts = 0;
        (void)msy_mp_array(&cursor, &parts);
        (void)msy_mp_bin_copy(&cursor, reset.actor.id, sizeof reset.actor.id);
        (void)msy_mp_uint(&cursor, &reset.seq);
        (void)msy_mp_uint(&cursor, &reset.plus);
        (void)msy_mp_uint(&cursor, &reset.minus);
        status = cursor.failed ? MESHSYNC_E_STORE_CORRUPT : msy_leaf_add_reset(&at->leaf, &reset);
    }
    return status;
}

static meshsync_status model_delta(struct msy_model *at, meshsync_bytes payload)
{
    struct msy_cursor cursor;
    struct msy_msgpack_head head;
    int64_t delta = 0;
    msy_cursor_init(&cursor, payload);
    if (!msy_mp_read(&cursor, &head)) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    memcpy(&delta, &head.number, sizeof delta);
    msy_leaf_add_delta(&at->leaf, delta);
    return MESHSYNC_OK;
}

/* ---- Counters affected by an undo ---- */

static meshsync_bytes model_undone_key(uint8_t key[20], meshsync_bytes state)
{
    static const uint8_t seed[] = "undone-counters!";
    msy_put_be64(key, msy_hash_short(seed, state));
    return msy_bytes(key, 8);
}

/* Sets *undone to true if this op or an earlier op is an undo of this counter. In that case, *reset
 * tells whether the current change has reset the counter so far. */
static meshsync_status model_check_undo(struct msy_model *at, meshsync_bytes state,
                                        const struct msy_op *op, bool *reset, bool *undone)
{
    uint8_t lsn[8];
    uint8_t key[20];
    meshsync_bytes found;
    *reset = false;
    *undone = false;
    if (at->version != 2) {
        return MESHSYNC_OK;
    }
    meshsync_status status =
        msy_store_get(at->model, MSY_TABLE_PEERS, model_undone_key(key, state), &found);
    *undone = status == MESHSYNC_OK || (status == MESHSYNC_E_NOT_FOUND &&
                                        msy_rewind_is_undo(op->kind, op->kills_count, op->payload));
    *reset = status == MESHSYNC_OK && msy_get_be64(found.data) == at->lsn;
    if (*undone && op->kind == MSY_OP_RESET) {
        *reset = true;
        msy_put_be64(lsn, at->lsn);
        status = msy_store_put(at->model, MSY_TABLE_PEERS, model_undone_key(key, state),
                               msy_bytes(lsn, sizeof lsn), MSY_PUT_ANY);
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Recomputes a counter from all changes that wrote its path, up to and including the whole current
 * change. */
static meshsync_status model_counter(struct msy_model *at, meshsync_bytes state)
{
    struct msy_leaf sums;
    msy_leaf_init(&sums, at->alloc);
    sums.last_lsn = at->lsn;
    meshsync_status status = msy_model_rewind(at);
    if (status == MESHSYNC_OK) {
        status = msy_rewind_counter(at->rewind, state, &sums);
    }
    at->leaf.resets_count = 0;
    for (uint32_t i = 0; i < sums.resets_count && status == MESHSYNC_OK; i++) {
        status = msy_leaf_add_reset(&at->leaf, &sums.resets[i]);
    }
    at->leaf.plus = sums.plus;
    at->leaf.minus = sums.minus;
    at->leaf.has_counter = sums.has_counter;
    msy_leaf_fini(&sums);
    return status;
}

/* ---- CLEAR ops, which affect a path and all paths below it ---- */

static meshsync_status model_clear_leaf(struct msy_model *at, meshsync_bytes key,
                                        const struct msy_vector *vector, struct msy_clear *past)
{
    meshsync_status status = msy_model_load(at, key);
    for (uint32_t i = at->leaf.entries_count; i > 0 && status == MESHSYNC_OK; i--) {
        const uint64_t lsn = at->leaf.entries[i - 1].lsn;
        struct msy_tip tip;
        bool covers = false;
        if (lsn == at->lsn) {
            continue;
        }
        status = msy_model_tip(at, lsn, &tip);
        if (status == MESHSYNC_OK) {
            status = msy_clear_covers(past, vector, &tip, lsn, &covers);
        }
        if (status == MESHSYNC_OK && covers) {
            msy_leaf_remove(&at->leaf, i - 1);
        }
    }
    return status == MESHSYNC_OK ? msy_model_save(at, key) : status;
}

static meshsync_status model_clear_vector(struct msy_model *at, meshsync_bytes payload,
                                          struct msy_vector *vector)
{
    struct msy_cursor cursor;
    uint32_t count = 0;
    meshsync_status status = MESHSYNC_OK;
    (void)at;
    msy_cursor_init(&cursor, payload);
    (void)msy_mp_array(&cursor, &count);
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        struct msy_tip tip;
        uint32_t parts = 0;
        memset(&tip, 0, sizeof tip);
        (void)msy_mp_array(&cursor, &parts);
        (void)msy_mp_bin_copy(&cursor, tip.actor.id, sizeof tip.actor.id);
        (void)msy_mp_uint(&cursor, &tip.seq);
        status = cursor.failed ? MESHSYNC_E_STORE_CORRUPT : msy_vector_raise(vector, &tip);
    }
    return status;
}

/* Finds the first key in the replayed state that is at or after `from` and starts with `prefix`.
 * Returns E_END if there is none. */
static meshsync_status model_next(struct msy_model *at, meshsync_bytes prefix, meshsync_bytes from,
                                  uint8_t found[MSY_KEY_BYTES_MAX], size_t *found_len)
{
    struct msy_store_each row = {
        .txn = at->model, .table = MSY_TABLE_STATE, .prefix = prefix, .from = from};
    *found_len = 0;
    while (msy_store_each(&row)) {
        memcpy(found, row.key.data, row.key.len);
        *found_len = row.key.len;
        row.status = MESHSYNC_E_END;
    }
    return row.status == MESHSYNC_OK && *found_len == 0 ? MESHSYNC_E_END : row.status;
}

static meshsync_status model_clear(struct msy_model *at, meshsync_bytes prefix,
                                   meshsync_bytes payload)
{
    uint8_t from[MSY_KEY_BYTES_MAX + 1];
    size_t from_len = prefix.len;
    struct msy_vector vector;
    struct msy_clear past = {.txn = at->txn,
                             .space = at->space,
                             .header = &at->change->header,
                             .lsn = at->lsn,
                             .scratch = at->header};
    msy_vector_init(&vector, at->alloc);
    msy_clear_init(&past, at->alloc);
    memcpy(from, prefix.data, prefix.len);
    meshsync_status status = model_clear_vector(at, payload, &vector);
    while (status == MESHSYNC_OK) {
        uint8_t found[MSY_KEY_BYTES_MAX];
        size_t found_len = 0;
        status = model_next(at, prefix, msy_bytes(from, from_len), found, &found_len);
        if (status == MESHSYNC_OK) {
            status = model_clear_leaf(at, msy_bytes(found, found_len), &vector, &past);
            memcpy(from, found, found_len);
            from[found_len] = 0;
            from_len = found_len + 1;
        }
    }
    msy_clear_fini(&past);
    msy_vector_fini(&vector);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Applies the value, increment or reset that an op writes to at->leaf. The caller has already
 * removed the values that the op supersedes. */
static meshsync_status model_effect(struct msy_model *at, meshsync_bytes key,
                                    const struct msy_op *op, uint32_t index, const uint8_t *op_hash)
{
    meshsync_status status = MESHSYNC_OK;
    if (op->kind == MSY_OP_ERASE || op->kind == MSY_OP_CLEAR) {
        return MESHSYNC_OK;
    }
    if (op->kind != MSY_OP_ADD && op->kind != MSY_OP_RESET) {
        return model_entry(at, key, op, index, op_hash);
    }
    bool reset = false;
    bool undone = false;
    status = model_check_undo(at, key, op, &reset, &undone);
    if (at->version >= 3) {
        status = msy_model_fold(at, key, op, index);
    } else if (status == MESHSYNC_OK && undone && reset) {
        status = model_counter(at, key);
    } else if (status == MESHSYNC_OK) {
        status =
            op->kind == MSY_OP_ADD ? model_delta(at, op->payload) : model_reset(at, op->payload);
        while (status == MESHSYNC_OK && op->kind == MSY_OP_RESET) {
            status = model_apply_excluded(at, key);
        }
        status = status == MESHSYNC_E_END ? MESHSYNC_OK : status;
    }
    if (status != MESHSYNC_OK || at->totals) {
        return status;
    }
    return msy_model_count_dot(at, at->numbers[op->collection], &at->change->header.actor,
                               at->change->header.seq, index, op_hash);
}

static meshsync_status model_op(struct msy_model *at, meshsync_bytes key, const struct msy_op *op,
                                uint32_t index, const uint8_t *op_hash)
{
    meshsync_status status = msy_model_load(at, key);
    for (uint32_t k = 0; k < op->kills_count && status == MESHSYNC_OK; k++) {
        status = model_kill(at, key, &at->change->kills[op->kills_first + k],
                            msy_ranges_listed(op->kind, op->payload));
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    at->leaf.last_lsn = at->lsn;
    status = model_effect(at, key, op, index, op_hash);
    return status == MESHSYNC_OK ? msy_model_save(at, key) : status;
}

/* Replays an op of an unauthorized change. The op only updates the path's last LSN. A counter
 * increment is also saved, in case a later reset includes it. */
static meshsync_status model_excluded_op(struct msy_model *at, meshsync_bytes key,
                                         const struct msy_op *op, uint32_t index)
{
    meshsync_status status = msy_model_load(at, key);
    at->leaf.last_lsn = at->lsn;
    bool reset = false;
    bool undone = false;
    if (status == MESHSYNC_OK && op->kind == MSY_OP_ADD) {
        status = model_check_undo(at, key, op, &reset, &undone);
    }
    if (status == MESHSYNC_OK && op->kind == MSY_OP_ADD && at->version >= 3) {
        status = msy_model_fold(at, key, op, index);
    } else if (status == MESHSYNC_OK && op->kind == MSY_OP_ADD && !undone) {
        status = model_save_excluded(at, key, op, index);
        while (status == MESHSYNC_OK && !msy_store_forked(at->txn)) {
            status = model_apply_excluded(at, key);
        }
    }
    return status == MESHSYNC_OK || status == MESHSYNC_E_END ? msy_model_save(at, key) : status;
}

/* Returns false if the path is newer than the digests, and the model has no capacity for it. */
static bool model_admits(struct msy_model *at, meshsync_bytes key)
{
    meshsync_bytes value;
    if (!at->counted ||
        msy_store_get(at->model, MSY_TABLE_STATE, key, &value) != MESHSYNC_E_NOT_FOUND) {
        return true;
    }
    if (at->new_paths_left > 0) {
        at->new_paths_left -= 1;
        return true;
    }
    at->omitted_lsn = at->omitted_lsn == 0 ? at->lsn : at->omitted_lsn;
    return false;
}

meshsync_status msy_model_op(struct msy_model *at, uint32_t i, uint32_t index)
{
    const struct msy_op *op = &at->change->ops[i];
    const uint8_t *op_hash = at->hashes.data + (size_t)i * MSY_CHANGE_HASH_BYTES;
    uint8_t bytes[MSY_KEY_BYTES_MAX];
    if (op->form == MSY_OP_DROPPED) {
        return MESHSYNC_OK;
    }
    meshsync_bytes key = msy_key_state(bytes, at->space, at->numbers[op->collection], op->path);
    const bool counts =
        at->authorized || msy_control_is_exempt(at->change->collections[op->collection], op->path);
    if (msy_model_has(at, key) && model_admits(at, key)) {
        meshsync_status status =
            counts ? model_op(at, key, op, index, op_hash) : model_excluded_op(at, key, op, index);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    if (op->kind != MSY_OP_CLEAR || !counts) {
        return MESHSYNC_OK;
    }
    bool dead = false; /* If a CLEAR op is marked, so are all ops that it superseded. */
    const meshsync_status status = msy_history_dead(at->txn, at->space, at->lsn, index, &dead);
    return status == MESHSYNC_OK && !dead ? model_clear(at, key, op->payload) : status;
}

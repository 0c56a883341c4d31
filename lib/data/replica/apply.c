/* SPDX-License-Identifier: Apache-2.0 */
/* Applies an accepted change to the store: updates the leaves, digests, log, actor index, version
 * vector and heads. */
#include "replica/apply.h"

#include "base/dynamic_array.h"
#include "base/error.h"
#include "replica/access_track.h"
#include "replica/common.h"
#include "replica/counter_fold.h"
#include "replica/counter_reset.h"
#include "replica/forks_detect.h"
#include "replica/leaf_range.h"
#include "replica/schema_conflict.h"
#include "replica/tag_pin.h"
#include "replica/ttl_schedule.h"
#include "state/state.h"
#include "store/prefetch.h"
#include "wire/msgpack_check.h"

meshsync_status msy_apply_digest(struct msy_replica *replica, uint32_t space, uint32_t collection,
                                 const struct msy_dot *dot,
                                 const uint8_t op_hash[MSY_LEAF_HASH_BYTES], bool add)
{
    struct msy_ws_digest *digest = NULL;
    uint8_t key[32];
    uint8_t nonce[12];
    meshsync_status status = msy_writeset_digest(&replica->set, space, collection, &digest);
    if (status != MESHSYNC_OK) {
        return status;
    }
    memcpy(key, op_hash, MSY_LEAF_HASH_BYTES);
    memcpy(key + MSY_LEAF_HASH_BYTES, dot->actor.id, sizeof dot->actor.id);
    msy_put_be64(nonce, dot->seq);
    msy_put_be32(nonce + 8, dot->index);
    digest->dirty = true;
    if (add) {
        digest->entries += 1;
    } else {
        if (digest->entries == 0) { /* An empty digest cannot contain the dot that is being
                                       removed. */
            return MESHSYNC_E_STORE_CORRUPT;
        }
        digest->entries -= 1;
    }
    return msy_writeset_dot(&replica->set, digest, key, nonce, add);
}

meshsync_status msy_apply_reserve(struct msy_replica *replica, uint32_t ops_count)
{
    if (!msy_array_grow(replica->alloc, &replica->previous, &replica->previous_cap, ops_count,
                        sizeof *replica->previous)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    return MESHSYNC_OK;
}

meshsync_status msy_apply_touch(struct msy_replica *replica, struct msy_ws_leaf *leaf,
                                uint32_t op_index, uint64_t lsn)
{
    meshsync_status status = msy_apply_reserve(replica, op_index + 1);
    if (status != MESHSYNC_OK) {
        return status;
    }
    replica->previous[op_index] = leaf->leaf.last_lsn;
    if (leaf->leaf.last_lsn != lsn) {
        leaf->lsn_before = leaf->leaf.last_lsn;
    }
    leaf->leaf.last_lsn = lsn;
    msy_writeset_mark(&replica->set, leaf);
    return MESHSYNC_OK;
}

/* Encodes the log record of a change into replica->record, without the change and the checksum. */
static meshsync_status apply_write_record(struct msy_replica *replica, uint32_t space,
                                          const struct msy_change *change, const uint8_t *hash,
                                          uint32_t flags)
{
    struct msy_buf *record = &replica->record;
    uint8_t head[MSY_RECORD_HEAD_BYTES];
    head[0] = MSY_RECORD_VERSION;
    head[1] = (uint8_t)(flags | (change->form != MSY_FORM_FULL ? MSY_RECORD_TRIMMED : 0U) |
                        (change->form == MSY_FORM_PARTIAL ? MSY_RECORD_PARTIAL : 0U));
    msy_put_be32(head + 2, space);
    memcpy(head + 6, hash, MSY_CHANGE_HASH_BYTES);
    msy_put_be32(head + 6 + MSY_CHANGE_HASH_BYTES, (uint32_t)change->bytes.len);
    msy_buf_reset(record);
    meshsync_status status = msy_buf_append(record, head, sizeof head);
    for (uint32_t i = 0; i < change->ops_count && status == MESHSYNC_OK; i++) {
        status = msy_buf_append_varint(record, replica->previous[i]);
    }
    for (uint32_t i = change->ops_count;
         (flags & MSY_RECORD_OFFSETS) != 0 && i > 0 && status == MESHSYNC_OK; i--) {
        const meshsync_bytes payload = change->ops[i - 1].payload;
        status = msy_buf_append_be32(record, msy_stays_in_log(change, payload, true)
                                                 ? (uint32_t)(payload.data - change->bytes.data)
                                                 : 0);
    }
    return status;
}

meshsync_status msy_apply_put_log(struct msy_replica *replica, uint32_t space, uint64_t lsn,
                                  const struct msy_change *change, const uint8_t *hash,
                                  uint32_t flags)
{
    uint8_t key[8];
    meshsync_status status = apply_write_record(replica, space, change, hash, flags);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const struct msy_buf *rest = &replica->record;
    const size_t len = rest->len + change->bytes.len;
    uint8_t *value = NULL;
    status = msy_store_reserve(replica->txn, MSY_TABLE_LOG, msy_key_log(key, lsn),
                               len + MSY_RECORD_CRC_BYTES,
                               lsn > replica->lsn_last ? MSY_PUT_APPEND : MSY_PUT_ANY, &value);
    if (status == MESHSYNC_OK) {
        memcpy(value, rest->data, MSY_RECORD_HEAD_BYTES);
        memcpy(value + MSY_RECORD_HEAD_BYTES, change->bytes.data, change->bytes.len);
        memcpy(value + MSY_RECORD_HEAD_BYTES + change->bytes.len,
               rest->data + MSY_RECORD_HEAD_BYTES, rest->len - MSY_RECORD_HEAD_BYTES);
        msy_put_be32(value + len, msy_record_crc(lsn, value, len));
    }
    return status;
}

meshsync_status msy_apply_flags(struct msy_replica *replica, uint64_t lsn, uint32_t set,
                                uint32_t unset)
{
    uint8_t key[8];
    struct msy_record record;
    struct msy_buf *value = &replica->record;
    meshsync_status status = msy_history_record(replica->txn, lsn, &record);
    if (status != MESHSYNC_OK || ((record.flags | set) & ~unset) == record.flags) {
        return status;
    }
    const size_t seal = msy_record_has_checksum(&record) ? MSY_RECORD_CRC_BYTES : 0;
    msy_buf_reset(value);
    status = msy_buf_append(value, record.all.data, record.all.len - seal);
    if (status == MESHSYNC_OK) {
        value->data[0] = MSY_RECORD_VERSION;
        value->data[1] = (uint8_t)((record.flags | set) & ~unset);
        status = msy_record_add_checksum(value, lsn);
    }
    return status == MESHSYNC_OK ? msy_store_put(replica->txn, MSY_TABLE_LOG, msy_key_log(key, lsn),
                                                 msy_buf_bytes(value), MSY_PUT_ANY)
                                 : status;
}

static void apply_drop_head(struct msy_space_state *space, const struct msy_actor *path,
                            uint64_t seq)
{
    const struct msy_tip *head = msy_vector_get(&space->heads, path);
    if (head != NULL && head->seq == seq) {
        msy_vector_drop(&space->heads, path);
    }
}

/* Removes the last change of the previous epoch from the version vector. Call when a new epoch
 * continues from that change, which is then no longer a tip. */
static meshsync_status apply_drop_tip(struct msy_replica *replica, uint32_t space,
                                      const struct msy_place *place, uint64_t seq)
{
    uint8_t bytes[MSY_CLOCK_KEY_BYTES];
    meshsync_bytes old;
    meshsync_bytes key = msy_key_clock(bytes, space, &place->before);
    meshsync_status status = msy_store_get(replica->txn, MSY_TABLE_CLOCK, key, &old);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    return old.len == MSY_TIP_VALUE_BYTES && msy_get_be64(old.data) == seq
               ? msy_store_del(replica->txn, MSY_TABLE_CLOCK, key)
               : MESHSYNC_OK;
}

/* Updates the version vector. An epoch is listed in the vector only until a later epoch continues
 * it. */
static meshsync_status apply_clock(struct msy_replica *replica, const struct msy_space_state *space,
                                   const struct msy_change_header *header,
                                   const struct msy_place *place, const struct msy_tip *tip)
{
    uint8_t key[MSY_CLOCK_KEY_BYTES];
    uint8_t value[MSY_TIP_VALUE_BYTES];
    if (header->has_predecessor) {
        meshsync_status status =
            apply_drop_tip(replica, space->number, place, header->predecessor.seq);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    msy_tip_value(value, tip);
    return msy_store_put(replica->txn, MSY_TABLE_CLOCK,
                         msy_key_clock(key, space->number, &place->path),
                         msy_bytes(value, sizeof value), MSY_PUT_ANY);
}

static meshsync_status apply_heads(struct msy_replica *replica, struct msy_space_state *space,
                                   const struct msy_change_header *header,
                                   const struct msy_place *place, const struct msy_tip *tip)
{
    struct msy_tip head = *tip;
    for (uint32_t i = 0; i < header->heads_count; i++) {
        struct msy_actor path = header->heads[i].actor;
        meshsync_status status =
            msy_store_forked(replica->txn)
                ? msy_history_path(replica->txn, space->number, &header->heads[i], &path)
                : MESHSYNC_OK;
        if (status != MESHSYNC_OK) {
            return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
        }
        apply_drop_head(space, &path, header->heads[i].seq);
    }
    if (place->has_before) {
        apply_drop_head(space, &place->before, place->before_seq);
    }
    head.actor = place->path;
    return msy_vector_raise(&space->heads, &head);
}

void msy_apply_timestamp(struct msy_replica *replica, struct msy_space_state *space, uint64_t hlc)
{
    if (!msy_hlc_too_far(&replica->hlc, hlc, msy_replica_accept_ms(replica),
                         replica->clock_ahead_ms_max)) {
        msy_hlc_observe(&replica->hlc, hlc);
    } else if (hlc > space->ahead_hlc) {
        space->ahead_hlc = hlc;
    }
}

meshsync_status msy_apply_index(struct msy_replica *replica, struct msy_space_state *space,
                                const struct msy_change_header *header,
                                const struct msy_place *place, const struct msy_tip *tip,
                                uint64_t lsn)
{
    uint8_t key[MSY_BY_ACTOR_KEY_BYTES];
    uint8_t value[8];
    msy_put_be64(value, lsn);
    meshsync_status status =
        msy_store_put(replica->txn, MSY_TABLE_BY_ACTOR,
                      msy_key_by_actor(key, space->number, &place->path, tip->seq, tip->hash),
                      msy_bytes(value, sizeof value), MSY_PUT_ANY);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = apply_clock(replica, space, header, place, tip);
    if (status != MESHSYNC_OK) {
        return status;
    }
    return apply_heads(replica, space, header, place, tip);
}

meshsync_status msy_apply_record(struct msy_replica *replica, struct msy_space_state *space,
                                 const struct msy_change *change,
                                 const uint8_t hash[MSY_CHANGE_HASH_BYTES], uint32_t flags)
{
    return msy_apply_record_at(replica, space, change, hash, flags, replica->lsn_last + 1);
}

meshsync_status msy_apply_record_at(struct msy_replica *replica, struct msy_space_state *space,
                                    const struct msy_change *change,
                                    const uint8_t hash[MSY_CHANGE_HASH_BYTES], uint32_t flags,
                                    uint64_t lsn)
{
    const uint32_t version_before = space->row.version;
    struct msy_place place;
    struct msy_tip tip = {.actor = change->header.actor, .seq = change->header.seq};
    memcpy(tip.hash, hash, sizeof tip.hash);
    if (change->header.version > space->row.version) { /* Only an upgrade record can have a higher
                                                          version. */
        meshsync_status raised = msy_track_upgrade(replica, space, change->header.version);
        if (raised != MESHSYNC_OK) {
            return raised;
        }
    }
    if (space->copies_lsn == 0 && (space->control_dirty || change->header.meta.len > 0)) {
        space->copies_lsn = lsn; /* The change may be an erasure or an undo. */
    }
    if (space->control_dirty) { /* Flush, because membership and schemas are read from the state
                                   table. */
        space->control_changed = true;
        space->controls += 1;
        msy_tags_note(replica, space, change);
        if (space->row.version >= 2 && replica->decided_lsn == 0) {
            replica->decided_lsn = lsn;
        }
        meshsync_status flushed = msy_writeset_flush_leaves(&replica->set);
        if (flushed != MESHSYNC_OK) {
            return flushed;
        }
    }
    meshsync_status status =
        msy_forks_place(replica, space->number, &change->header, &tip, flags, &place);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_apply_put_log(replica, space->number, lsn, change, hash, flags);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_apply_index(replica, space, &change->header, &place, &tip, lsn);
    if (status == MESHSYNC_OK) {
        status = msy_ttl_schedule_change(replica, change, lsn, flags);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    replica->lsn_last = lsn > replica->lsn_last ? lsn : replica->lsn_last;
    space->changes += 1;
    space->dirty = true;
    msy_apply_timestamp(replica, space, change->header.hlc);
    msy_pending_accepted(&replica->pending, space->number, &tip.actor, tip.seq);
    return change->header.version >= 3 ? msy_fold_upgrade(replica, space, change, version_before)
                                       : MESHSYNC_OK;
}

/* ---- Ops from peers ---- */

struct apply_op {
    struct msy_replica *replica;
    struct msy_space_state *space;
    const struct msy_change *change;
    const struct msy_op *op;
    const uint8_t *op_hash;
    const uint8_t *hash; /* Hash of the change. */
    uint32_t index;
    uint32_t collection; /* Local collection number. */
    bool control;        /* True if the op is in the control collection. */
    bool bulk;           /* See msy_bulk_begin(). */
    uint64_t lsn;
    struct msy_range_slice *slice; /* NULL if a CLEAR op cannot pause. */
    const struct msy_op_range *range;
    uint32_t saved; /* Number of ops that earlier ranges have begun. */
};

static meshsync_bytes apply_kill_key(uint8_t key[MSY_KILL_KEY_BYTES], const struct apply_op *at,
                                     const struct msy_ref *ref, uint32_t index)
{
    msy_put_be32(key, at->space->number);
    memcpy(key + 4, ref->actor.id, sizeof ref->actor.id);
    msy_put_be64(key + 20, ref->seq);
    msy_put_be32(key + 28, index);
    msy_put_be64(key + 32, ref->hash_prefix);
    uint8_t number[4];
    msy_put_be32(number, at->collection);
    uint32_t crc = msy_crc32c(0, number, sizeof number);
    msy_put_be32(key + 40, msy_crc32c(crc, at->op->path.data, at->op->path.len));
    return msy_bytes(key, MSY_KILL_KEY_BYTES);
}

/* Stores a reference to a superseded dot that has not arrived yet. This case arises if a faulty
 * author supersedes a dot without listing the dot's change as a dependency. */
static meshsync_status apply_defer_kill(const struct apply_op *at, const struct msy_ref *ref,
                                        uint32_t index)
{
    uint8_t key[MSY_KILL_KEY_BYTES];
    uint8_t value[4 + MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes old;
    meshsync_bytes name = apply_kill_key(key, at, ref, index);
    meshsync_status status = msy_store_get(at->replica->txn, MSY_TABLE_KILLS, name, &old);
    if (status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    msy_put_be32(value, at->collection);
    memcpy(value + 4, at->op->path.data, at->op->path.len);
    status = msy_store_put(at->replica->txn, MSY_TABLE_KILLS, name,
                           msy_bytes(value, 4 + at->op->path.len), MSY_PUT_ANY);
    if (status == MESHSYNC_OK) {
        at->replica->kills_count += 1;
    }
    return status;
}

/* Returns the LSN of the previous change that wrote the op's path. The leaf has forgotten it if an
 * earlier range of this change wrote the path too. */
static uint64_t apply_lsn_before(const struct apply_op *at, const struct msy_ws_leaf *leaf)
{
    const uint64_t *previous = at->range->previous;
    if (previous == NULL || at->replica->previous[at->index] != at->lsn) {
        return leaf->lsn_before;
    }
    for (uint32_t i = 0; i < at->saved; i++) {
        const struct msy_op *op = &at->change->ops[i];
        if (op->form != MSY_OP_DROPPED && op->collection == at->op->collection &&
            msy_bytes_equal(op->path, at->op->path)) {
            return previous[i];
        }
    }
    return leaf->lsn_before;
}

/* Sets *killed if an authorized change superseded the dot before the dot arrived. */
static meshsync_status apply_is_killed(const struct apply_op *at, uint64_t lsn_before,
                                       const struct msy_ref *self, bool *killed)
{
    uint8_t key[MSY_KEY_BYTES_MAX];
    struct msy_rewind rewind_state;
    meshsync_status status =
        msy_rewind_init(&rewind_state, at->replica->alloc, at->replica->txn, at->space->number);
    if (status == MESHSYNC_OK) {
        status = msy_rewind_superseded(
            &rewind_state, msy_key_state(key, at->space->number, at->collection, at->op->path),
            lsn_before, self, at->index, killed);
    }
    msy_rewind_fini(&rewind_state);
    return status;
}

/* Sets *killed if an op that arrived earlier has already superseded this op. In a version 1 space,
 * the stored kill reference is then deleted. */
static meshsync_status apply_was_killed(const struct apply_op *at, const struct msy_ws_leaf *leaf,
                                        bool *killed)
{
    uint8_t key[MSY_KILL_KEY_BYTES];
    meshsync_bytes old;
    *killed = false;
    if (at->replica->kills_count == 0) {
        return MESHSYNC_OK;
    }
    struct msy_ref self = {.actor = at->change->header.actor,
                           .seq = at->change->header.seq,
                           .hash_prefix = msy_get_be64(at->hash)};
    meshsync_bytes name = apply_kill_key(key, at, &self, at->index);
    meshsync_status status = msy_store_get(at->replica->txn, MSY_TABLE_KILLS, name, &old);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    if (old.len != 4 + at->op->path.len || msy_get_be32(old.data) != at->collection ||
        memcmp(old.data + 4, at->op->path.data, at->op->path.len) != 0) {
        return MESHSYNC_OK;
    }
    if (at->space->row.version > 1 || msy_store_has_excluded(at->replica->txn)) {
        /* The change that superseded the dot may be excluded. */
        return apply_is_killed(at, apply_lsn_before(at, leaf), &self, killed);
    }
    *killed = true;
    at->replica->kills_count -= 1;
    return msy_store_del(at->replica->txn, MSY_TABLE_KILLS, name);
}

static meshsync_status apply_kill(const struct apply_op *at, struct msy_ws_leaf *leaf,
                                  const struct msy_kill *kill)
{
    struct msy_ref ref = {.actor = at->change->header.actor, .seq = at->change->header.seq};
    uint64_t lsn = at->lsn;
    const bool resets = msy_ranges_listed(at->op->kind, at->op->payload);
    if (kill->ref > 0) {
        uint8_t prefix[8];
        ref = at->change->refs[kill->ref - 1];
        msy_put_be64(prefix, ref.hash_prefix);
        meshsync_status status = msy_history_find(at->replica->txn, at->space->number, &ref.actor,
                                                  ref.seq, prefix, &lsn);
        if (status == MESHSYNC_E_NOT_FOUND && !resets) {
            return apply_defer_kill(at, &ref, kill->index);
        }
        if (status != MESHSYNC_OK) { /* A discarded change has no live ops. */
            return status == MESHSYNC_E_FORGOTTEN || status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK
                                                                                    : status;
        }
    }
    if (at->range->excluded) {
        return MESHSYNC_OK;
    }
    if (resets) {
        return msy_folded_set_reset(&leaf->leaf, lsn, kill->index, false);
    }
    int64_t found = msy_leaf_find(&leaf->leaf, lsn, kill->index);
    if (found < 0) {
        return MESHSYNC_OK; /* The dot is already superseded, or was never at this path. */
    }
    uint8_t op_hash[MSY_LEAF_HASH_BYTES];
    memcpy(op_hash, leaf->leaf.entries[found].op_hash, sizeof op_hash);
    msy_leaf_remove(&leaf->leaf, (uint32_t)found);
    const struct msy_dot dot = {.actor = ref.actor, .seq = ref.seq, .index = kill->index};
    return msy_apply_digest(at->replica, at->space->number, at->collection, &dot, op_hash, false);
}

static meshsync_status apply_reset(struct msy_leaf *leaf, meshsync_bytes payload)
{
    struct msy_cursor cursor;
    uint32_t count = 0;
    msy_cursor_init(&cursor, payload);
    bool good = msy_mp_array(&cursor, &count);
    leaf->has_counter = true;
    for (uint32_t i = 0; i < count && good; i++) {
        struct msy_leaf_reset reset;
        uint32_t parts = 0;
        good = msy_mp_array(&cursor, &parts) && parts == 4 &&
               msy_mp_bin_copy(&cursor, reset.actor.id, sizeof reset.actor.id) &&
               msy_mp_uint(&cursor, &reset.seq) && msy_mp_uint(&cursor, &reset.plus) &&
               msy_mp_uint(&cursor, &reset.minus);
        if (good) {
            meshsync_status status = msy_leaf_add_reset(leaf, &reset);
            if (status != MESHSYNC_OK) {
                return status;
            }
        }
    }
    return good ? MESHSYNC_OK : MESHSYNC_E_PROTOCOL; /* The parser has checked the format. */
}

meshsync_status msy_apply_counter(const struct msy_space_state *space, struct msy_leaf *leaf,
                                  const struct msy_dot *dot, uint64_t lsn, uint32_t kind,
                                  meshsync_bytes payload)
{
    const bool folded = space->row.version >= 3;
    if (kind == MSY_OP_RESET) {
        return folded ? msy_folded_set_reset(leaf, lsn, dot->index, true)
                      : apply_reset(leaf, payload);
    }
    const struct msy_folded_sum added = {dot->actor, dot->seq, msy_totals_of_op(payload)};
    if (folded) {
        return msy_folded_add(leaf, &added);
    }
    leaf->has_counter = true;
    leaf->plus += added.totals.plus;
    leaf->minus += added.totals.minus;
    return MESHSYNC_OK;
}

static meshsync_status apply_add_entry(const struct apply_op *at, struct msy_ws_leaf *leaf)
{
    struct msy_leaf_entry entry = {.lsn = at->lsn,
                                   .index = at->index,
                                   .kind = at->op->kind,
                                   .payload = at->op->payload,
                                   .payload_len = (uint32_t)at->op->payload.len};
    memcpy(entry.op_hash, at->op_hash, sizeof entry.op_hash);
    if (msy_stays_in_log(at->change, entry.payload, at->bulk)) {
        msy_entry_refer(&entry, at->change->bytes, entry.payload);
    }
    meshsync_status status = msy_leaf_add(&leaf->leaf, &entry);
    if (status == MESHSYNC_OK && leaf->leaf.entries_count > 1) {
        at->replica->stats.conflicts += 1;
    }
    return status;
}

struct apply_clear {
    const struct apply_op *at;
    const struct msy_vector *vector;
    struct msy_clear past;
};

static meshsync_status apply_clear_leaf(void *user, meshsync_bytes key, struct msy_leaf *leaf,
                                        bool *changed)
{
    struct apply_clear *clear = (struct apply_clear *)user;
    const struct apply_op *at = clear->at;
    uint32_t i = 0;
    (void)key;
    while (i < leaf->entries_count) {
        struct msy_leaf_entry entry = leaf->entries[i];
        struct msy_ref ref;
        bool covers = false;
        if (entry.lsn == at->lsn) {
            i++; /* A CLEAR op does not delete ops of its own change. Only explicit kill references
                    do. */
            continue;
        }
        meshsync_status status = msy_replica_ref(at->replica, entry.lsn, &ref);
        if (status == MESHSYNC_OK) {
            struct msy_tip tip = {.actor = ref.actor, .seq = ref.seq};
            msy_put_be64(tip.hash, ref.hash_prefix);
            status = msy_clear_covers(&clear->past, clear->vector, &tip, entry.lsn, &covers);
        }
        if (status == MESHSYNC_OK && covers) {
            msy_leaf_remove(leaf, i);
            *changed = true;
            const struct msy_dot dot = {.actor = ref.actor, .seq = ref.seq, .index = entry.index};
            status = msy_apply_digest(at->replica, at->space->number, at->collection, &dot,
                                      entry.op_hash, false);
        } else {
            i++;
        }
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    return MESHSYNC_OK;
}

static meshsync_status apply_clear_op(const struct apply_op *at)
{
    struct msy_vector vector;
    struct apply_clear clear = {.at = at,
                                .vector = &vector,
                                .past = {.txn = at->replica->txn,
                                         .space = at->space->number,
                                         .header = &at->change->header,
                                         .lsn = at->lsn,
                                         .scratch = &at->replica->scratch_header}};
    msy_vector_init(&vector, at->replica->alloc);
    msy_clear_init(&clear.past, at->replica->alloc);
    meshsync_status status = msy_clear_read_vector(at->op->payload, &vector);
    if (status == MESHSYNC_OK) {
        uint8_t key[MSY_KEY_BYTES_MAX];
        status = msy_range_some(at->replica,
                                msy_key_state(key, at->space->number, at->collection, at->op->path),
                                at->slice, apply_clear_leaf, &clear);
    }
    msy_clear_fini(&clear.past);
    msy_vector_fini(&vector);
    return status;
}

static meshsync_status apply_effect(const struct apply_op *at, struct msy_ws_leaf *leaf)
{
    const struct msy_dot dot = {
        .actor = at->change->header.actor, .seq = at->change->header.seq, .index = at->index};
    bool killed = false;
    meshsync_status status = MESHSYNC_OK;
    switch (at->op->kind) {
    case MSY_OP_ERASE: return MESHSYNC_OK;
    case MSY_OP_CLEAR: return apply_clear_op(at);
    case MSY_OP_ADD:
    case MSY_OP_RESET:
        status =
            msy_apply_counter(at->space, &leaf->leaf, &dot, at->lsn, at->op->kind, at->op->payload);
        break;
    default: /* Unknown op kinds also come here. Their dots stay live until they are superseded. */
        status = apply_was_killed(at, leaf, &killed);
        if (status == MESHSYNC_OK && !killed) {
            status = apply_add_entry(at, leaf);
        }
        break;
    }
    const bool counter = at->op->kind == MSY_OP_ADD || at->op->kind == MSY_OP_RESET;
    if (status == MESHSYNC_OK && !killed && !(counter && at->space->row.totals)) {
        status = msy_apply_digest(at->replica, at->space->number, at->collection, &dot, at->op_hash,
                                  true);
    }
    return status;
}

/* Applies an op that compaction dropped from the change. Such an op is not part of any path's
 * history. */
static meshsync_status apply_dropped(const struct apply_op *at)
{
    meshsync_status status = msy_apply_reserve(at->replica, at->index + 1);
    if (status == MESHSYNC_OK) {
        at->replica->previous[at->index] = 0;
    }
    return status;
}

static meshsync_status apply_op(const struct apply_op *at)
{
    struct msy_ws_leaf *leaf = NULL;
    if (at->op->form == MSY_OP_DROPPED) {
        return apply_dropped(at);
    }
    if (msy_range_is_paused(at->slice)) {
        return apply_clear_op(at);
    }
    meshsync_status status = msy_writeset_leaf(&at->replica->set, at->space->number, at->collection,
                                               at->op->path, &leaf);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_apply_touch(at->replica, leaf, at->index, at->lsn);
    for (uint32_t i = 0; i < at->op->kills_count && status == MESHSYNC_OK; i++) {
        status = apply_kill(at, leaf, &at->change->kills[at->op->kills_first + i]);
    }
    if (status != MESHSYNC_OK || (at->range->excluded && at->op->kind != MSY_OP_ADD)) {
        return status;
    }
    status = apply_effect(at, leaf);
    if (status != MESHSYNC_OK || !at->control) {
        return status;
    }
    msy_track_control(at->space, at->op->path, at->lsn);
    return msy_schema_conflict_check(at->replica, at->space->number, &leaf->leaf, at->op, at->lsn);
}

/* Looks up the collection of the current op. */
static meshsync_status apply_find_collection(struct apply_op *at)
{
    struct msy_collection_state *collection = NULL;
    meshsync_bytes name = at->change->collections[at->op->collection];
    meshsync_status status =
        msy_replica_collection(at->replica, at->space, name, true, &collection);
    if (status != MESHSYNC_OK) {
        return status;
    }
    at->collection = collection->number;
    at->control = name.len == 0;
    at->space->control_dirty = at->space->control_dirty || at->control;
    return MESHSYNC_OK;
}

/* Announces the leaves of the next ops in the current collection. Returns their number. */
static uint32_t apply_prefetch(const struct apply_op *at)
{
    meshsync_bytes paths[MSY_STORE_PREFETCH_KEYS_MAX];
    uint32_t count = 0;
    for (; count < MSY_STORE_PREFETCH_KEYS_MAX && at->index + count < at->range->end &&
           at->op[count].collection == at->op->collection && at->op[count].form != MSY_OP_DROPPED;
         count++) {
        paths[count] = at->op[count].path;
    }
    msy_writeset_prefetch(&at->replica->set, at->space->number, at->collection, paths, count);
    return count;
}

meshsync_status msy_apply_ops(struct msy_replica *replica, struct msy_space_state *space,
                              const struct msy_change *change, const uint8_t *op_hashes,
                              const uint8_t hash[MSY_CHANGE_HASH_BYTES], struct msy_op_range range)
{
    struct apply_op at = {
        .replica = replica, .space = space, .change = change, .hash = hash, .lsn = range.lsn};
    at.slice = range.pause != NULL ? &range.pause->leaves : NULL;
    at.range = &range;
    at.saved = range.first + (msy_range_is_paused(at.slice) ? 1 : 0);
    meshsync_status status = msy_bulk_begin(replica->txn, change, range.first, range.end, &at.bulk);
    const uint32_t mark = msy_store_mark(replica->txn);
    uint32_t announced = 0;
    for (uint32_t i = range.first; i < range.end && status == MESHSYNC_OK; i++) {
        msy_store_release(replica->txn, mark);
        const bool same = i > range.first && change->ops[i].collection == at.op->collection;
        at.op = &change->ops[i];
        at.index = i;
        at.op_hash = op_hashes + (size_t)i * MSY_CHANGE_HASH_BYTES;
        status = same ? MESHSYNC_OK : apply_find_collection(&at);
        if (status == MESHSYNC_OK) {
            announced = i < announced ? announced : i + apply_prefetch(&at);
            status = apply_op(&at);
        }
        if (range.pause != NULL && msy_range_is_paused(at.slice)) {
            range.pause->op = i;
            break;
        }
    }
    return status;
}

meshsync_status msy_apply_change(struct msy_replica *replica, struct msy_space_state *space,
                                 const struct msy_change *change, const uint8_t *op_hashes,
                                 const uint8_t hash[MSY_CHANGE_HASH_BYTES])
{
    const struct msy_op_range all = {.lsn = replica->lsn_last + 1, .end = change->ops_count};
    meshsync_status status = msy_apply_ops(replica, space, change, op_hashes, hash, all);
    if (status == MESHSYNC_OK) {
        status = msy_apply_record(replica, space, change, hash, 0);
    }
    if (status == MESHSYNC_OK) {
        status = msy_reset_recompute(replica, space, change, false);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_tip tip = {.actor = change->header.actor, .seq = change->header.seq};
    memcpy(tip.hash, hash, sizeof tip.hash);
    msy_replica_log_change(replica, space, &tip, "applying a change");
    replica->stats.changes_in += 1;
    replica->stats.ops_in += change->ops_count;
    replica->stats.changes_bytes += change->bytes.len;
    return MESHSYNC_OK;
}

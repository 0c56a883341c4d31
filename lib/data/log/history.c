/* SPDX-License-Identifier: Apache-2.0 */
/* Read-only lookups in the log and its indexes: spaces, records, version vectors and epochs. */
#include "log/history.h"

#include "log/compact_stubs.h"
#include "log/pins.h"
#include "log/space_copy.h"
#include "store/shortcuts.h"
#include "wire/change.h"

meshsync_status msy_history_next_space(struct msy_store_txn *txn, uint32_t *space,
                                       struct msy_space_row_descriptor *row)
{
    uint8_t key[5];
    meshsync_bytes found;
    meshsync_bytes value;
    struct msy_store_iter *iter = NULL;
    if (*space == UINT32_MAX) {
        return MESHSYNC_E_END;
    }
    meshsync_status status = msy_store_iter_open(txn, MSY_TABLE_SPACES, &iter);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_store_seek(iter, msy_key_space(key, *space + 1, MSY_SPACE_ROW_DESCRIPTOR), &found,
                            &value);
    while (status == MESHSYNC_OK && found.len == 5 && found.data[4] != MSY_SPACE_ROW_DESCRIPTOR &&
           found.data[4] != MSY_SPACE_ROW_LOCAL) {
        status = msy_store_next(iter, &found, &value);
    }
    if (status == MESHSYNC_OK && found.len != 5) {
        status = MESHSYNC_E_STORE_CORRUPT;
    }
    if (status == MESHSYNC_OK) {
        *space = msy_get_be32(found.data);
        status = msy_space_row_read(value, row);
    }
    msy_store_iter_close(iter);
    return status;
}

meshsync_status msy_history_tips(struct msy_store_txn *txn, enum msy_table table, uint32_t space,
                                 struct msy_vector *vector)
{
    uint8_t prefix[4];
    struct msy_store_each row = {.txn = txn, .table = table, .prefix = msy_bytes(prefix, 4)};
    msy_vector_reset(vector);
    msy_put_be32(prefix, space);
    while (msy_store_each(&row)) {
        struct msy_tip tip;
        if (row.key.len != MSY_CLOCK_KEY_BYTES) {
            row.status = MESHSYNC_E_END;
            continue;
        }
        if (row.value.len != MSY_TIP_VALUE_BYTES ||
            msy_get_be64(row.value.data) - 1 >= MSY_SEQ_MAX) {
            row.status = MESHSYNC_E_STORE_CORRUPT;
            continue;
        }
        memcpy(tip.actor.id, row.key.data + 4, sizeof tip.actor.id);
        tip.seq = msy_get_be64(row.value.data);
        memcpy(tip.hash, row.value.data + 8, sizeof tip.hash);
        row.status = msy_vector_raise(vector, &tip);
    }
    return row.status;
}

/* Reads the version vector or the heads of a space. The local ids of forked actors are translated
 * to the chain ids that all nodes share (see lookup_forks.c). */
static meshsync_status history_chains(struct msy_store_txn *txn, enum msy_table table,
                                      uint32_t space, struct msy_vector *vector)
{
    struct msy_vector named;
    meshsync_status status = msy_history_tips(txn, table, space, vector);
    if (status != MESHSYNC_OK || !msy_store_forked(txn)) {
        return status;
    }
    msy_vector_init(&named, vector->alloc);
    for (uint32_t i = 0; i < vector->count && status == MESHSYNC_OK; i++) {
        struct msy_tip tip = vector->tips[i];
        status = msy_history_chain(txn, space, &vector->tips[i].actor, tip.seq, &tip.actor);
        if (status == MESHSYNC_OK) {
            status = msy_vector_raise(&named, &tip);
        }
    }
    if (status == MESHSYNC_OK) {
        status = msy_vector_copy(vector, &named);
    }
    msy_vector_fini(&named);
    return status;
}

meshsync_status msy_history_vector(struct msy_store_txn *txn, uint32_t space,
                                   struct msy_vector *vector)
{
    return history_chains(txn, MSY_TABLE_CLOCK, space, vector);
}

meshsync_status msy_history_heads(struct msy_store_txn *txn, uint32_t space,
                                  struct msy_vector *vector)
{
    return history_chains(txn, MSY_TABLE_HEADS, space, vector);
}

meshsync_status msy_history_skip_local(struct msy_store_txn *txn, uint64_t *lsn)
{
    meshsync_bytes value;
    const meshsync_status status =
        msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_META_LOCAL_LSN), &value);
    if (status == MESHSYNC_OK && value.len == 16 && msy_get_be64(value.data) == *lsn) {
        *lsn = msy_get_be64(value.data + 8);
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_history_last_lsn(struct msy_store_txn *txn, uint64_t *lsn)
{
    meshsync_bytes key;
    meshsync_bytes value;
    struct msy_store_iter *iter = NULL;
    *lsn = 0;
    meshsync_status status = msy_store_iter_open(txn, MSY_TABLE_LOG, &iter);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_store_seek_before(iter, msy_bytes(NULL, 0), &key, &value);
    if (status == MESHSYNC_OK) {
        if (key.len == 8) {
            *lsn = msy_get_be64(key.data);
        } else {
            status = MESHSYNC_E_STORE_CORRUPT;
        }
    }
    msy_store_iter_close(iter);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_END) {
        return status;
    }
    /* The last record may have been deleted. The row lags behind the log only within a batch. */
    status = msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_META_LSN), &value);
    if (status == MESHSYNC_OK && value.len == 8) {
        *lsn = msy_get_be64(value.data) > *lsn ? msy_get_be64(value.data) : *lsn;
        return MESHSYNC_OK;
    }
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    uint64_t stub_lsn = 0;
    status = msy_stubs_last(txn, &stub_lsn);
    *lsn = stub_lsn > *lsn ? stub_lsn : *lsn;
    /* If a row of compacted changes is corrupt, ignore it so that the rest of the log stays
     * readable. Readers that need those changes report the error. */
    return status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
}

/* Converts E_STORE_CORRUPT to E_NOT_FOUND if the LSN has not been assigned yet. Compacted changes
 * are stored in rows that each cover a range of LSNs. A corrupt row fails lookups for its whole
 * range, even beyond the end of the log. */
static meshsync_status history_unassigned(struct msy_store_txn *txn, uint64_t lsn,
                                          meshsync_status status)
{
    meshsync_bytes value;
    return status == MESHSYNC_E_STORE_CORRUPT &&
                   msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_META_LSN), &value) ==
                       MESHSYNC_OK &&
                   value.len == 8 && lsn > msy_get_be64(value.data)
               ? MESHSYNC_E_NOT_FOUND
               : status;
}

meshsync_status msy_history_record_raw(struct msy_store_txn *txn, uint64_t lsn,
                                       struct msy_record *record)
{
    uint8_t key[8];
    meshsync_bytes value;
    meshsync_status status = msy_store_get(txn, MSY_TABLE_LOG, msy_key_log(key, lsn), &value);
    if (status == MESHSYNC_E_NOT_FOUND && msy_store_has_compacted(txn)) {
        return msy_store_suspect(txn, lsn,
                                 history_unassigned(txn, lsn, msy_stubs_get(txn, lsn, record)));
    }
    return status == MESHSYNC_OK ? msy_store_suspect(txn, lsn, msy_record_read(value, record))
                                 : status;
}

meshsync_status msy_history_record(struct msy_store_txn *txn, uint64_t lsn,
                                   struct msy_record *record)
{
    meshsync_status status = msy_history_record_raw(txn, lsn, record);
    if (status == MESHSYNC_OK && !msy_record_checksum_ok(record, lsn)) {
        status = msy_store_suspect(txn, lsn, MESHSYNC_E_STORE_CORRUPT);
    }
    return status;
}

/* Reads the first log record at or after *lsn, skipping compacted changes. Returns E_END if there
 * is none. */
static meshsync_status history_full_from(struct msy_store_txn *txn, uint64_t *lsn,
                                         struct msy_record *record)
{
    uint8_t key[8];
    meshsync_bytes found;
    meshsync_bytes value;
    struct msy_store_iter *iter = NULL;
    meshsync_status status = msy_store_iter_open(txn, MSY_TABLE_LOG, &iter);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_store_seek(iter, msy_key_log(key, *lsn), &found, &value);
    if (status == MESHSYNC_OK) {
        if (found.len == 8) {
            *lsn = msy_get_be64(found.data);
            status = msy_store_suspect(txn, *lsn, msy_record_read(value, record));
        } else {
            status = MESHSYNC_E_STORE_CORRUPT;
        }
    }
    msy_store_iter_close(iter);
    return status;
}

static meshsync_status history_raw_from(struct msy_store_txn *txn, uint64_t *lsn,
                                        struct msy_record *record)
{
    uint64_t stub_lsn = *lsn;
    /* Try *lsn itself first, because it almost always exists. */
    meshsync_status status = msy_history_record_raw(txn, *lsn, record);
    if (status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    status = history_full_from(txn, lsn, record);
    if (!msy_store_has_compacted(txn) || (status != MESHSYNC_OK && status != MESHSYNC_E_END)) {
        return status;
    }
    /* A compacted change, which is stored separately, may come before the record just found. */
    meshsync_status next =
        msy_stubs_next(txn, &stub_lsn, status == MESHSYNC_OK ? *lsn : UINT64_MAX);
    if (next == MESHSYNC_OK) {
        *lsn = stub_lsn;
        return msy_history_record_raw(txn, stub_lsn, record);
    }
    next = history_unassigned(txn, stub_lsn, next);
    return next == MESHSYNC_E_END || next == MESHSYNC_E_NOT_FOUND ? status : next;
}

/* True if both the number and the id in a damaged record name the same local space. */
static bool history_is_local(struct msy_store_txn *txn, const struct msy_record *record)
{
    struct msy_space_row_descriptor row;
    uint8_t prefix[MSY_CHANGE_PREFIX_BYTES];
    if (msy_space_descriptor(txn, record->space, &row) != MESHSYNC_OK || !row.local) {
        return false;
    }
    msy_change_prefix(row.id, prefix);
    return record->change.len >= sizeof prefix &&
           memcmp(record->change.data, prefix, sizeof prefix) == 0;
}

static meshsync_status history_from(struct msy_store_txn *txn, uint64_t *lsn, size_t verified_max,
                                    struct msy_record *record)
{
    meshsync_status status = history_raw_from(txn, lsn, record);
    while (status == MESHSYNC_OK && record->all.len <= verified_max &&
           !msy_record_checksum_ok(record, *lsn)) {
        if (!history_is_local(txn, record)) {
            return msy_store_suspect(txn, *lsn, MESHSYNC_E_STORE_CORRUPT);
        }
        /* No peer can repair this record, so it must not stop the readers of other spaces. */
        *lsn += 1;
        status = history_raw_from(txn, lsn, record);
    }
    return status;
}

meshsync_status msy_history_record_from(struct msy_store_txn *txn, uint64_t *lsn,
                                        struct msy_record *record)
{
    return history_from(txn, lsn, SIZE_MAX, record);
}

meshsync_status msy_history_peek_from(struct msy_store_txn *txn, uint64_t *lsn,
                                      struct msy_record *record)
{
    return history_from(txn, lsn, MSY_RECORD_SLICE_BYTES, record);
}

meshsync_status msy_history_skip_hole(struct msy_store_txn *txn, uint64_t *lsn)
{
    uint8_t key[8];
    struct msy_store_each row = {
        .txn = txn, .table = MSY_TABLE_LOG, .from = msy_key_log(key, *lsn)};
    *lsn = UINT64_MAX - 1;
    while (msy_store_each(&row)) {
        row.status = row.key.len == sizeof key ? MESHSYNC_E_END : MESHSYNC_E_STORE_CORRUPT;
        *lsn = row.key.len == sizeof key ? msy_get_be64(row.key.data) : *lsn;
    }
    return row.status;
}

meshsync_status msy_history_record_until(struct msy_store_txn *txn, uint64_t *lsn,
                                         struct msy_record *record)
{
    uint8_t key[8];
    meshsync_bytes found;
    meshsync_bytes value;
    struct msy_store_iter *iter = NULL;
    meshsync_status status = msy_store_get(txn, MSY_TABLE_LOG, msy_key_log(key, *lsn), &value);
    if (status == MESHSYNC_E_NOT_FOUND) {
        status = msy_store_iter_open(txn, MSY_TABLE_LOG, &iter);
    }
    if (iter != NULL) {
        status = msy_store_seek_before(iter, msy_key_log(key, *lsn), &found, &value);
        if (status == MESHSYNC_OK && found.len != sizeof key) {
            status = MESHSYNC_E_STORE_CORRUPT;
        }
        *lsn = status == MESHSYNC_OK ? msy_get_be64(found.data) : *lsn;
        msy_store_iter_close(iter);
    }
    return status == MESHSYNC_OK ? msy_store_suspect(txn, *lsn, msy_record_read(value, record))
                                 : status;
}

meshsync_status msy_history_indexed(struct msy_store_txn *txn, uint32_t space,
                                    const struct msy_actor *path, uint64_t seq,
                                    const uint8_t *hash_prefix, uint64_t *lsn)
{
    static const uint8_t zero[8];
    uint8_t key[MSY_BY_ACTOR_KEY_BYTES];
    meshsync_bytes found;
    meshsync_bytes value;
    meshsync_bytes wanted =
        msy_key_by_actor(key, space, path, seq, hash_prefix == NULL ? zero : hash_prefix);
    meshsync_status status;
    if (hash_prefix != NULL) {
        status = msy_store_get(txn, MSY_TABLE_BY_ACTOR, wanted, &value);
    } else {
        struct msy_store_iter *iter = NULL;
        status = msy_store_iter_open(txn, MSY_TABLE_BY_ACTOR, &iter);
        if (status != MESHSYNC_OK) {
            return status;
        }
        status = msy_store_seek(iter, wanted, &found, &value);
        if (status == MESHSYNC_E_END ||
            (status == MESHSYNC_OK &&
             (found.len != MSY_BY_ACTOR_KEY_BYTES || memcmp(found.data, key, 28) != 0))) {
            status = MESHSYNC_E_NOT_FOUND;
        }
        msy_store_iter_close(iter);
    }
    if (status == MESHSYNC_OK) {
        if (value.len != 8) {
            return MESHSYNC_E_STORE_CORRUPT;
        }
        *lsn = msy_get_be64(value.data);
    }
    return status;
}

meshsync_status msy_history_find(struct msy_store_txn *txn, uint32_t space,
                                 const struct msy_actor *actor, uint64_t seq,
                                 const uint8_t *hash_prefix, uint64_t *lsn)
{
    meshsync_status status = msy_history_indexed(txn, space, actor, seq, hash_prefix, lsn);
    if (status == MESHSYNC_E_NOT_FOUND && msy_store_forked(txn)) {
        status = msy_history_find_forked(txn, space, actor, seq, hash_prefix, lsn);
    }
    if (status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    bool discarded = false;
    status = msy_history_below_floor(txn, space, actor, seq, &discarded);
    if (status != MESHSYNC_OK) {
        return status;
    }
    return discarded ? MESHSYNC_E_FORGOTTEN : MESHSYNC_E_NOT_FOUND;
}

/* Reads what a signed snapshot says about the first change of an actor. */
static meshsync_status history_first_pinned(struct msy_store_txn *txn, uint32_t space,
                                            const struct msy_actor *actor, struct msy_epoch *epoch)
{
    struct msy_image_epoch row;
    const meshsync_status status = msy_pins_any_epoch(txn, space, actor, &row);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    memcpy(epoch->device, row.device, sizeof epoch->device);
    epoch->ordinal = row.ordinal;
    epoch->first_seq = 1;
    epoch->has_predecessor = row.has_predecessor;
    epoch->predecessor = row.predecessor;
    return MESHSYNC_OK;
}

/* Reads an actor's device, epoch number and predecessor from the actor's first change. */
static meshsync_status history_first(struct msy_store_txn *txn, uint32_t space,
                                     const struct msy_actor *actor, struct msy_epoch *epoch)
{
    uint64_t lsn = 0;
    struct msy_record record;
    struct msy_change_header header;
    meshsync_bytes header_bytes;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    memset(epoch, 0, sizeof *epoch);
    meshsync_status status = msy_history_find(txn, space, actor, 1, NULL, &lsn);
    if (status == MESHSYNC_E_FORGOTTEN) {
        return history_first_pinned(txn, space, actor, epoch);
    }
    if (status == MESHSYNC_OK) {
        status = msy_history_record(txn, lsn, &record);
        if (status == MESHSYNC_E_NOT_FOUND) {
            status = MESHSYNC_E_STORE_CORRUPT;
        }
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (msy_change_parse_header(record.change, &header, &header_bytes, &signature, &body) !=
        MESHSYNC_OK) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    memcpy(epoch->device, header.device, sizeof epoch->device);
    epoch->ordinal = header.ordinal;
    epoch->first_seq = 1;
    epoch->has_predecessor = header.has_predecessor;
    epoch->predecessor = header.predecessor;
    return MESHSYNC_OK;
}

meshsync_status msy_history_epoch(struct msy_store_txn *txn, uint32_t space,
                                  const struct msy_actor *chain, struct msy_epoch *epoch)
{
    struct msy_fork_line fork_line;
    meshsync_status status = msy_history_fork_line(txn, space, chain, &fork_line);
    if (status == MESHSYNC_E_NOT_FOUND) {
        status = history_first(txn, space, chain, epoch);
    } else if (status == MESHSYNC_OK) {
        status = history_first(txn, space, &fork_line.actor, epoch);
        epoch->fork_line = true;
        epoch->first_seq = fork_line.seq;
        if (status == MESHSYNC_OK && fork_line.seq > 1) {
            epoch->has_predecessor = true;
            epoch->predecessor.actor = fork_line.actor;
            epoch->predecessor.seq = fork_line.seq - 1;
            memcpy(epoch->predecessor.hash, fork_line.before, sizeof fork_line.before);
        }
    }
    return status == MESHSYNC_OK && epoch->has_predecessor
               ? msy_history_resolve_tip(txn, space, &epoch->predecessor)
               : status;
}

/* Shorter jumps save too little. The depth of the recursion suffices for 2^28 ordinals. */
enum { HISTORY_JUMP_ORDINALS_MIN = 16, HISTORY_JUMP_DEPTH_MAX = 24 };

/* Stores the jump from an actor, or else gets it and returns whether it is known. An actor's id
 * covers its predecessor, so a jump never changes. */
static bool history_memo(struct msy_store_txn *txn, const struct msy_actor *from, bool stores,
                         struct msy_tip *to)
{
    struct msy_shortcuts *all = msy_store_shortcuts(txn);
    bool known = false;
    if (!msy_shortcuts_try_lock(all)) {
        return false;
    }
    if (all->jumps == NULL && stores) {
        all->jumps = msy_new_array(&all->alloc, MSY_EPOCH_JUMPS_MAX, sizeof *all->jumps);
    }
    if (all->jumps != NULL) {
        struct msy_epoch_jump *jump = &all->jumps[msy_get_be32(from->id) % MSY_EPOCH_JUMPS_MAX];
        if (stores) {
            *jump = (struct msy_epoch_jump){*from, *to};
        }
        known = jump->to.seq > 0 && msy_actor_equal(&jump->from, from);
        *to = known ? jump->to : *to;
    }
    msy_shortcuts_unlock(all);
    return known;
}

/*
 * Moves `at`, whose epoch has a predecessor, to an earlier epoch. It passes only epochs of the same
 * device whose ordinals exceed `bound`. As in a Fenwick tree, an epoch jumps to its ordinal without
 * the lowest set bit, so a walk takes few steps however often the device was reopened.
 */
static meshsync_status history_step_back(struct msy_store_txn *txn, uint32_t space,
                                         const struct msy_epoch *epoch, uint64_t bound,
                                         uint32_t depth, struct msy_tip *at)
{
    const struct msy_actor from = at->actor;
    const uint64_t goal = epoch->ordinal & (epoch->ordinal - 1);
    *at = epoch->predecessor;
    if (goal < bound || epoch->ordinal - goal < HISTORY_JUMP_ORDINALS_MIN ||
        depth == HISTORY_JUMP_DEPTH_MAX || history_memo(txn, &from, false, at)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK) {
        struct msy_epoch next;
        status = history_first(txn, space, &at->actor, &next);
        if (status == MESHSYNC_OK &&
            (next.ordinal <= goal || !next.has_predecessor ||
             memcmp(next.device, epoch->device, sizeof next.device) != 0)) {
            (void)history_memo(txn, &from, true, at);
            break;
        }
        status = status == MESHSYNC_OK ? history_step_back(txn, space, &next, goal, depth + 1, at)
                                       : status;
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status; /* The caller ends there too. */
}

meshsync_status msy_history_skip_epochs(struct msy_store_txn *txn, uint32_t space, uint64_t after,
                                        struct msy_tip *tip)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint64_t bound = 0; status == MESHSYNC_OK;) {
        struct msy_epoch epoch;
        struct msy_tip to = *tip;
        uint64_t lsn = 0;
        status = history_first(txn, space, &tip->actor, &epoch);
        status = status == MESHSYNC_OK ? msy_history_find(txn, space, &tip->actor, 1, NULL, &lsn)
                                       : status;
        if (status != MESHSYNC_OK || lsn <= after || !epoch.has_predecessor) {
            break;
        }
        /* A jump reads all its epochs at first, so it must not be much longer than the way. */
        const uint64_t reach = MSY_EPOCH_ORDINAL_STEP * (lsn - after);
        bound = epoch.ordinal > bound + reach ? epoch.ordinal - reach : bound;
        status = history_step_back(txn, space, &epoch, bound, 0, &to);
        if (!msy_actor_equal(&to.actor, &epoch.predecessor.actor) &&
            (msy_history_find(txn, space, &to.actor, to.seq, NULL, &lsn) != MESHSYNC_OK ||
             lsn <= after)) {
            bound = (epoch.ordinal & (epoch.ordinal - 1)) + 1;
            to = epoch.predecessor;
        }
        *tip = to;
    }
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status;
}

meshsync_status msy_history_includes(struct msy_store_txn *txn, uint32_t space,
                                     const struct msy_vector *vector, const struct msy_actor *actor,
                                     uint64_t seq, bool *includes)
{
    const struct msy_tip *exact = msy_vector_get(vector, actor);
    struct msy_epoch target;
    struct msy_epoch epoch;
    *includes = exact != NULL && exact->seq >= seq;
    if (exact != NULL) {
        return MESHSYNC_OK; /* No other entry of the version vector can cover later changes of this
                               actor. */
    }
    meshsync_status status = history_first(txn, space, actor, &target);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    for (uint32_t i = 0; i < vector->count && !*includes; i++) {
        struct msy_tip at = vector->tips[i];
        for (;;) {
            status = history_first(txn, space, &at.actor, &epoch);
            if (status == MESHSYNC_E_NOT_FOUND) {
                break; /* An entry for an unknown actor covers no change that this node has. */
            }
            if (status != MESHSYNC_OK) {
                return status;
            }
            if (memcmp(target.device, epoch.device, sizeof epoch.device) != 0 ||
                epoch.ordinal <= target.ordinal || !epoch.has_predecessor) {
                break;
            }
            status = history_step_back(txn, space, &epoch, target.ordinal, 0, &at);
            if (status != MESHSYNC_OK) {
                return status;
            }
            if (msy_actor_equal(&at.actor, actor)) {
                *includes = at.seq >= seq;
                break;
            }
        }
    }
    return MESHSYNC_OK;
}

/* Sets *covers to true if the change `at` is `tip` or precedes it in their device's history.
 * Follows the device's chains of changes backwards from `tip` until it reaches the chain of
 * `at`. */
static meshsync_status history_leads(struct msy_store_txn *txn, uint32_t space, struct msy_tip tip,
                                     const struct msy_epoch *target, const struct msy_tip *at,
                                     bool *covers)
{
    struct msy_epoch epoch;
    meshsync_status status = msy_history_epoch(txn, space, &tip.actor, &epoch);
    if (status == MESHSYNC_E_NOT_FOUND) {
        /* This node does not know the chain id in `tip`. The id may come from a peer that knows of
         * more forks. */
        uint64_t lsn = 0;
        status = msy_history_find(txn, space, &at->actor, tip.seq, tip.hash, &lsn);
        if (status == MESHSYNC_OK) {
            tip.actor = at->actor;
            status = msy_history_resolve_tip(txn, space, &tip);
        }
        if (status == MESHSYNC_OK && !msy_actor_equal(&tip.actor, &at->actor)) {
            status = msy_history_epoch(txn, space, &tip.actor, &epoch);
        }
    }
    while (status == MESHSYNC_OK && !msy_actor_equal(&tip.actor, &at->actor)) {
        /* A branch of a fork has the same epoch number as the actor that forked. */
        bool later = epoch.ordinal > target->ordinal ||
                     (epoch.ordinal == target->ordinal && epoch.fork_line);
        if (memcmp(target->device, epoch.device, sizeof epoch.device) != 0 || !later ||
            !epoch.has_predecessor) {
            return MESHSYNC_OK;
        }
        if (msy_store_forked(txn)) { /* The predecessor may be a branch, which no jump names. */
            tip = epoch.predecessor;
        } else {
            status = history_step_back(txn, space, &epoch, target->ordinal, 0, &tip);
        }
        if (status == MESHSYNC_OK && !msy_actor_equal(&tip.actor, &at->actor)) {
            status = msy_history_epoch(txn, space, &tip.actor, &epoch);
        }
    }
    *covers = status == MESHSYNC_OK && tip.seq >= at->seq;
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status;
}

/* Gets the LSN of a change. Leaves *lsn if the change is not stored, or if the store has a fork, in
 * which an id may stand for several changes. */
static meshsync_status history_position(struct msy_store_txn *txn, uint32_t space,
                                        const struct msy_tip *tip, uint64_t *lsn)
{
    uint64_t found = 0;
    const meshsync_status status =
        msy_store_forked(txn)
            ? MESHSYNC_E_NOT_FOUND
            : msy_history_indexed(txn, space, &tip->actor, tip->seq, NULL, &found);
    *lsn = status == MESHSYNC_OK ? found : *lsn;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_history_covers(struct msy_store_txn *txn, uint32_t space,
                                   const struct msy_vector *vector, const struct msy_actor *actor,
                                   uint64_t seq, bool *covers)
{
    struct msy_tip at = {.actor = *actor, .seq = seq};
    struct msy_epoch target;
    meshsync_status status = msy_history_resolve_seq(txn, space, &at);
    const struct msy_tip *exact = msy_vector_get(vector, &at.actor);
    *covers = exact != NULL && exact->seq >= seq;
    /* If the version vector has an entry for this chain, that entry decides: no other entry can
     * cover later changes of the chain. The exception is a vector that was built before a fork
     * became known. */
    if (status != MESHSYNC_OK || *covers || (exact != NULL && !msy_store_forked(txn))) {
        return status;
    }
    status = msy_history_epoch(txn, space, &at.actor, &target);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    /* The log is in causal order, which spares reading the first change of each past member. */
    uint64_t lsn = 0;
    status = history_position(txn, space, &at, &lsn);
    for (uint32_t i = 0; i < vector->count && !*covers && status == MESHSYNC_OK; i++) {
        uint64_t tip_lsn = UINT64_MAX;
        status = lsn != 0 ? history_position(txn, space, &vector->tips[i], &tip_lsn) : status;
        if (status == MESHSYNC_OK && tip_lsn > lsn) {
            status = history_leads(txn, space, vector->tips[i], &target, &at, covers);
        }
    }
    return status;
}

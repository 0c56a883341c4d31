/* SPDX-License-Identifier: Apache-2.0 */
/* Removes the effects of unauthorized changes from the state, and restores the effects of changes
 * that are authorized again. Records each change's new status, rebuilds the affected leaves from
 * the log, and adjusts the digests. */
#include "replica/rebuild_leaves.h"

#include <stdlib.h>

#include "base/arena.h"
#include "base/dynamic_array.h"
#include "replica/access_track.h"
#include "replica/apply.h"
#include "replica/common.h"
#include "replica/repair_state.h"
#include "replica/ttl_schedule.h"
#include "state/state.h"

enum {
    /* Changes are processed in groups of about this many bytes, to bound the list of affected
     * paths. */
    EXCLUDE_PART_BYTES = 4 << 20,
    /* Number of rebuilt leaves after which the write set is flushed and its memory reused. */
    EXCLUDE_LEAVES = 512
};

/* A path written by a change that is being excluded or reinstated. */
struct exclude_path {
    meshsync_bytes key; /* Key in the state table; stored in the arena. */
    bool below;         /* True if all descendant paths are affected too. */
};

struct exclude {
    struct msy_replica *replica;
    struct msy_space_state *space;
    bool rebuild_only;           /* If true, rebuild the leaves without excluding or reinstating any
                                    change. */
    bool changed;                /* True if at least one leaf has changed. */
    struct msy_exclusion *marks; /* The changes in the current group that were just excluded or
                                    reinstated. */
    uint32_t marks_count, marks_cap;
    uint64_t cleared_lsn; /* The last compacted change in the group whose CLEAR op is excluded. */
    struct exclude_path *paths;
    uint32_t paths_count, paths_cap;
    struct msy_arena arena;
    struct msy_rewind rewind;
    struct msy_leaf_entry *before; /* Entries of the current leaf before the rebuild. */
    uint32_t before_cap;
    struct msy_change *change; /* Scratch space for hashing individual ops. */
    struct msy_buf hashes;
    uint32_t leaves;    /* Number of leaves rebuilt but not yet written. */
    struct msy_buf due; /* Restored values with a TTL: be64 LSN, be64 expiry time. */
};

/* ---- Marking ---- */

static int exclude_order(const void *mark, const void *lsn)
{
    const uint64_t its = ((const struct msy_exclusion *)mark)->lsn;
    const uint64_t sought = *(const uint64_t *)lsn;
    return its < sought ? -1 : its > sought;
}

/* Returns true if the stored leaves include the effects of the change at `lsn`. */
static bool exclude_counted(const void *user, uint64_t lsn, bool holds)
{
    const struct exclude *at = (const struct exclude *)user;
    uint32_t index = 0;
    return msy_array_find(at->marks, at->marks_count, sizeof *at->marks, &lsn, exclude_order,
                          &index)
               ? !at->marks[index].authorized
               : holds;
}

static meshsync_status exclude_mark(struct exclude *at, const struct msy_exclusion *mark,
                                    size_t *bytes)
{
    struct msy_store_txn *txn = at->replica->txn;
    struct msy_record record;
    bool counts = true;
    meshsync_status status = msy_history_authorized(txn, at->space->number, mark->lsn, &counts);
    if (status != MESHSYNC_OK || (!at->rebuild_only && counts == mark->authorized)) {
        return status;
    }
    status = msy_history_record_raw(txn, mark->lsn, &record);
    if (status != MESHSYNC_OK || record.space != at->space->number) {
        return status == MESHSYNC_OK ? MESHSYNC_E_NOT_FOUND : status;
    }
    *bytes += record.change.len;
    if (!msy_array_grow(at->replica->alloc, &at->marks, &at->marks_cap, at->marks_count + 1,
                        sizeof *at->marks)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    at->marks[at->marks_count] = *mark;
    at->marks_count += 1;
    if (!at->rebuild_only && !mark->authorized) {
        status = msy_excluded_keep_rows(txn, at->replica->alloc, at->space->number, mark->lsn);
    }
    return at->rebuild_only || status != MESHSYNC_OK
               ? status
               : msy_excluded_mark(txn, at->space->number, mark->lsn, mark->authorized);
}

/* Callback that tells whether the stored leaf includes a change. Always returns false, because the
 * leaf is being rebuilt from scratch. */
static bool exclude_counted_none(const void *user, uint64_t lsn, bool holds)
{
    (void)user;
    (void)lsn;
    (void)holds;
    return false;
}

/* ---- Digests ---- */

/* Computes the hash of one op of a change. */
static meshsync_status exclude_hash(struct exclude *at, const struct msy_pathlog_change *found,
                                    const struct msy_pathlog_op *op, const uint8_t **hash)
{
    const struct msy_op_place place = {.index = op->index, .at = op->at};
    msy_buf_reset(&at->hashes);
    meshsync_status status = msy_buf_reserve(&at->hashes, MSY_CHANGE_HASH_BYTES);
    if (status == MESHSYNC_OK) {
        status = msy_change_parse_some(at->change, found->bytes, &place, 1);
    }
    if (status == MESHSYNC_OK) {
        status = msy_change_some_hashes(&msy_hasher_default, at->change, &place, at->hashes.data);
    }
    *hash = at->hashes.data;
    return status;
}

static meshsync_status exclude_digest(struct exclude *at, uint32_t collection,
                                      const struct msy_pathlog_change *found, uint32_t index,
                                      const uint8_t *hash, bool add)
{
    const struct msy_dot dot = {.actor = found->actor, .seq = found->seq, .index = index};
    return msy_apply_digest(at->replica, at->space->number, collection, &dot, hash, add);
}

/* ---- Affected paths ---- */

static meshsync_status exclude_add_path(struct exclude *at, meshsync_bytes key, bool below)
{
    uint8_t *kept = (uint8_t *)msy_arena_take(&at->arena, key.len);
    if (kept == NULL || !msy_array_grow(at->replica->alloc, &at->paths, &at->paths_cap,
                                        at->paths_count + 1, sizeof *at->paths)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    memcpy(kept, key.data, key.len);
    at->paths[at->paths_count] =
        (struct exclude_path){.key = msy_bytes(kept, key.len), .below = below};
    at->paths_count += 1;
    return MESHSYNC_OK;
}

static meshsync_status exclude_op(struct exclude *at, const struct msy_exclusion *mark,
                                  const struct msy_pathlog_change *found,
                                  const struct msy_pathlog_op *op, uint32_t collection)
{
    uint8_t key[MSY_KEY_BYTES_MAX];
    struct msy_pathlog_decoded said;
    msy_pathlog_read(found, op, &said);
    /* When rebuilding after a fork, skip CLEAR ops. A fork in the history of a CLEAR's own author
     * does not affect what the CLEAR deletes. */
    if (at->rebuild_only ? said.kind == MSY_OP_CLEAR
                         : msy_control_is_exempt(found->collections[op->collection], said.path)) {
        return MESHSYNC_OK;
    }
    if (said.kind == MSY_OP_CLEAR && !mark->authorized && mark->lsn < at->rewind.watermark) {
        at->cleared_lsn = mark->lsn;
    }
    meshsync_status status =
        exclude_add_path(at, msy_key_state(key, at->space->number, collection, said.path),
                         said.kind == MSY_OP_CLEAR);
    if (status != MESHSYNC_OK || at->rebuild_only || at->space->row.totals ||
        (said.kind != MSY_OP_ADD && said.kind != MSY_OP_RESET)) {
        return status;
    }
    const uint8_t *hash = NULL;
    bool dead = false; /* An install never adds a dead op to the digest. */
    status = msy_history_dead(at->replica->txn, at->space->number, mark->lsn, op->index, &dead);
    status = status == MESHSYNC_OK ? exclude_hash(at, found, op, &hash) : status;
    return status == MESHSYNC_OK && !dead
               ? exclude_digest(at, collection, found, op->index, hash, mark->authorized)
               : status;
}

/* Adds the paths that one change wrote to the list of paths to rebuild. */
static meshsync_status exclude_change(struct exclude *at, const struct msy_exclusion *mark)
{
    struct msy_pathlog_change *found = NULL;
    uint32_t collection = 0;
    meshsync_status status = msy_pathlog_change(&at->rewind.pathlog, mark->lsn, &found);
    for (uint32_t i = 0; status == MESHSYNC_OK && i < found->ops_count; i++) {
        const struct msy_pathlog_op *op = &found->ops[i];
        const meshsync_bytes name = found->collections[op->collection];
        if (i == 0 || op->collection != found->ops[i - 1].collection) {
            status = msy_control_number(at->replica->txn, at->space->number, name, &collection);
            status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
            at->space->control_changed = at->space->control_changed || name.len == 0;
        }
        if (status == MESHSYNC_OK) {
            status = exclude_op(at, mark, found, op, collection);
        }
    }
    return status;
}

/* Adds the path of an op that has no leaf although compaction has not marked it as dead. */
static meshsync_status exclude_orphan(struct exclude *at, const struct msy_pathlog_change *found,
                                      const struct msy_pathlog_op *op)
{
    struct msy_store_txn *txn = at->replica->txn;
    struct msy_pathlog_decoded said;
    uint8_t bytes[MSY_KEY_BYTES_MAX];
    meshsync_bytes value;
    uint32_t collection = 0;
    bool dead = false;
    msy_pathlog_read(found, op, &said);
    meshsync_status status = msy_history_dead(txn, at->space->number, found->lsn, op->index, &dead);
    if (status != MESHSYNC_OK || dead || said.kind == MSY_OP_ERASE || said.kind == MSY_OP_CLEAR) {
        return status;
    }
    status =
        msy_control_number(txn, at->space->number, found->collections[op->collection], &collection);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    const meshsync_bytes key = msy_key_state(bytes, at->space->number, collection, said.path);
    status = msy_store_get(txn, MSY_TABLE_STATE, key, &value);
    return status == MESHSYNC_E_NOT_FOUND ? exclude_add_path(at, key, false) : status;
}

/* Compaction may have deleted the leaves that a reinstated CLEAR op emptied. If the op is excluded
 * again before it is sealed, only the log has their paths. */
static meshsync_status exclude_orphans(struct exclude *at)
{
    meshsync_status status = MESHSYNC_OK;
    const uint32_t mark = msy_store_mark(at->replica->txn);
    for (uint64_t lsn = 1; lsn < at->cleared_lsn && status == MESHSYNC_OK; lsn++) {
        msy_store_release(at->replica->txn, mark);
        struct msy_pathlog_change *found = NULL;
        struct msy_record record;
        status = msy_history_record_from(at->replica->txn, &lsn, &record);
        if (status != MESHSYNC_OK || record.space != at->space->number) {
            continue;
        }
        status = msy_pathlog_change(&at->rewind.pathlog, lsn, &found);
        for (uint32_t i = 0; status == MESHSYNC_OK && found->authorized && i < found->ops_count;
             i++) {
            status = exclude_orphan(at, found, &found->ops[i]);
        }
    }
    return status;
}

/* ---- Rebuilding leaves ---- */

/* Fills in the leaf entry of a restored dot, as apply.c would, and adds the dot to the digest. */
static meshsync_status exclude_dot_added(struct exclude *at, meshsync_bytes key,
                                         struct msy_leaf_entry *entry)
{
    const meshsync_bytes path = {key.data + MSY_STATE_PREFIX_BYTES,
                                 key.len - MSY_STATE_PREFIX_BYTES};
    struct msy_pathlog_change *found = NULL;
    const struct msy_pathlog_op *op = NULL;
    const uint8_t *hash = NULL;
    struct msy_pathlog_decoded said;
    uint32_t count = 0;
    meshsync_status status = msy_pathlog_change(&at->rewind.pathlog, entry->lsn, &found);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_pathlog_ops(found, msy_key_name(at->rewind.collection), path, &op, &count);
    while (count > 0 && op->index != entry->index) {
        op += 1;
        count -= 1;
    }
    if (count == 0) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    status = exclude_hash(at, found, op, &hash);
    if (status != MESHSYNC_OK) {
        return status;
    }
    memcpy(entry->op_hash, hash, sizeof entry->op_hash);
    msy_pathlog_read(found, op, &said);
    if (entry->payload_len > MSY_LEAF_INLINE_BYTES_MAX) {
        msy_entry_refer(entry, found->bytes, said.payload);
    } else {
        entry->payload = msy_writeset_keep(&at->replica->set, said.payload);
        if (entry->payload.data == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
    }
    const uint64_t due_ms = msy_timed_open(&said.payload);
    if (due_ms != 0 && (msy_buf_append_be64(&at->due, entry->lsn) != MESHSYNC_OK ||
                        msy_buf_append_be64(&at->due, due_ms) != MESHSYNC_OK)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    return exclude_digest(at, msy_get_be32(key.data + 4), found, entry->index, entry->op_hash,
                          true);
}

static meshsync_status exclude_dot_removed(struct exclude *at, meshsync_bytes key,
                                           const struct msy_leaf_entry *entry)
{
    struct msy_pathlog_change *found = NULL;
    meshsync_status status = msy_pathlog_live(&at->rewind.pathlog, entry->lsn, &found);
    return status == MESHSYNC_OK ? exclude_digest(at, msy_get_be32(key.data + 4), found,
                                                  entry->index, entry->op_hash, false)
                                 : status;
}

static int exclude_compare(const struct msy_leaf_entry *a, const struct msy_leaf_entry *b)
{
    if (a->lsn != b->lsn) {
        return a->lsn < b->lsn ? -1 : 1;
    }
    return a->index < b->index ? -1 : a->index > b->index;
}

/* Updates the digest for each dot that the rebuild added to a leaf or removed from it. The old and
 * new entries are sorted in the same order. */
static meshsync_status exclude_diff(struct exclude *at, meshsync_bytes key, struct msy_leaf *leaf,
                                    uint32_t before_count)
{
    meshsync_status status = MESHSYNC_OK;
    uint32_t i = 0;
    uint32_t k = 0;
    while (status == MESHSYNC_OK && (i < before_count || k < leaf->entries_count)) {
        int order = i == before_count          ? 1
                    : k == leaf->entries_count ? -1
                                               : exclude_compare(&at->before[i], &leaf->entries[k]);
        if (order < 0) {
            status = exclude_dot_removed(at, key, &at->before[i]);
        } else if (order > 0) {
            status = exclude_dot_added(at, key, &leaf->entries[k]);
        } else {
            leaf->entries[k] = at->before[i]; /* Reuse the stored entry, which already has its hash
                                                 and payload. */
        }
        at->changed = at->changed || order != 0;
        i += order <= 0 ? 1 : 0;
        k += order >= 0 ? 1 : 0;
    }
    return status;
}

/* Writes the rebuilt leaves. This invalidates all bytes borrowed from the store. */
static meshsync_status exclude_flush(struct exclude *at)
{
    struct msy_writeset *set = &at->replica->set;
    meshsync_status status = msy_writeset_flush_leaves(set);
    msy_rewind_expire(&at->rewind);
    for (size_t i = 0; i < at->due.len && status == MESHSYNC_OK; i += 16) {
        status = msy_ttl_schedule(at->replica, msy_get_be64(at->due.data + i),
                                  msy_get_be64(at->due.data + i + 8), 0);
    }
    msy_buf_reset(&at->due);
    if (status == MESHSYNC_OK && at->leaves >= EXCLUDE_LEAVES) {
        msy_writeset_drop_leaves(set);
        msy_arena_reset(&set->arena);
    }
    at->leaves = 0;
    return status;
}

static meshsync_status exclude_leaf(struct exclude *at, meshsync_bytes key)
{
    struct msy_ws_leaf *leaf = NULL;
    meshsync_status status = msy_writeset_leaf_key(&at->replica->set, key, &leaf);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const uint64_t last_lsn = leaf->leaf.last_lsn; /* Keep last_lsn, because a path's history
                                                      includes excluded changes. */
    const uint32_t count = leaf->leaf.entries_count;
    if (!msy_array_grow(at->replica->alloc, &at->before, &at->before_cap, count,
                        sizeof *at->before)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    if (count > 0) {
        memcpy(at->before, leaf->leaf.entries, count * sizeof *at->before);
    }
    if (at->rebuild_only && at->rewind.folded) { /* The totals include discarded increments. */
        leaf->leaf.entries_count = 0;
    } else if (at->rebuild_only) {
        msy_leaf_reset(&leaf->leaf);
        leaf->leaf.last_lsn = last_lsn;
    }
    status = msy_rewind(&at->rewind, key, &leaf->leaf);
    leaf->leaf.last_lsn = last_lsn != 0 ? last_lsn : at->rewind.newest;
    msy_writeset_mark(&at->replica->set, leaf);
    if (status == MESHSYNC_OK) {
        status = exclude_diff(at, key, &leaf->leaf, count);
    }
    at->leaves += 1;
    return status == MESHSYNC_OK && at->leaves >= EXCLUDE_LEAVES ? exclude_flush(at) : status;
}

/* Finds the first stored leaf whose key starts with `prefix` and is not less than `key`. Stores
 * that leaf's key in `key`. Returns E_END if there is none. */
static meshsync_status exclude_next(const struct exclude *at, meshsync_bytes prefix,
                                    uint8_t key[MSY_KEY_BYTES_MAX + 1], size_t *key_len)
{
    struct msy_store_each row = {.txn = at->replica->txn,
                                 .table = MSY_TABLE_STATE,
                                 .prefix = prefix,
                                 .from = msy_bytes(key, *key_len)};
    bool found = false;
    while (msy_store_each(&row)) {
        found = true;
        *key_len = row.key.len;
        memmove(key, row.key.data, row.key.len);
        row.status = MESHSYNC_E_END;
    }
    return row.status == MESHSYNC_OK && !found ? MESHSYNC_E_END : row.status;
}

/* Rebuilds all stored leaves whose keys start with `prefix`. */
static meshsync_status exclude_below(struct exclude *at, meshsync_bytes prefix)
{
    uint8_t key[MSY_KEY_BYTES_MAX + 1];
    size_t len = prefix.len;
    memcpy(key, prefix.data, prefix.len);
    meshsync_status status = exclude_next(at, prefix, key, &len);
    while (status == MESHSYNC_OK) {
        status = exclude_leaf(at, msy_bytes(key, len));
        key[len] = 0; /* The next possible key. */
        len += 1;
        if (status == MESHSYNC_OK) {
            status = exclude_next(at, prefix, key, &len);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static int exclude_path_order(const void *a, const void *b)
{
    const struct exclude_path *left = (const struct exclude_path *)a;
    const struct exclude_path *right = (const struct exclude_path *)b;
    int order = msy_bytes_compare(left->key, right->key);
    return order != 0 ? order : (int)right->below - (int)left->below;
}

/* Rebuilds a leaf that exclude_below() has missed, because compaction deleted it while empty. */
static meshsync_status exclude_if_missing(struct exclude *at, meshsync_bytes key)
{
    meshsync_bytes value;
    const meshsync_status status = msy_store_get(at->replica->txn, MSY_TABLE_STATE, key, &value);
    return status == MESHSYNC_E_NOT_FOUND ? exclude_leaf(at, key) : status;
}

/* Rebuilds each affected leaf exactly once. */
static meshsync_status exclude_leaves(struct exclude *at)
{
    const struct exclude_path *done = NULL;
    meshsync_status status = MESHSYNC_OK;
    if (at->paths_count > 1) {
        qsort(at->paths, at->paths_count, sizeof *at->paths, exclude_path_order);
    }
    for (uint32_t i = 0; i < at->paths_count && status == MESHSYNC_OK; i++) {
        const struct exclude_path *path = &at->paths[i];
        if (done != NULL && path->key.len >= done->key.len &&
            (done->below || path->key.len == done->key.len) &&
            memcmp(path->key.data, done->key.data, done->key.len) == 0) {
            if (!path->below && exclude_path_order(path - 1, path) != 0) {
                status = exclude_if_missing(at, path->key);
            }
            continue;
        }
        done = path;
        status = path->below ? exclude_below(at, path->key) : exclude_leaf(at, path->key);
    }
    return status == MESHSYNC_OK ? exclude_flush(at) : status;
}

/* ---- Groups of changes ---- */

/* Excludes or reinstates the next group of changes, up to EXCLUDE_PART_BYTES, and updates the
 * state. Sets *taken to the number of elements of `marks` that were processed. */
static meshsync_status exclude_part(struct exclude *at, const struct msy_exclusion *marks,
                                    uint32_t count, uint32_t *taken)
{
    meshsync_status status = MESHSYNC_OK;
    size_t bytes = 0;
    at->marks_count = 0;
    at->paths_count = 0;
    at->cleared_lsn = 0;
    msy_arena_reset(&at->arena);
    for (*taken = 0; *taken < count && status == MESHSYNC_OK && bytes < EXCLUDE_PART_BYTES;
         *taken += 1) {
        status = exclude_mark(at, &marks[*taken], &bytes);
    }
    if (status != MESHSYNC_OK || at->marks_count == 0) {
        return status;
    }
    msy_rewind_invalidate(&at->rewind);
    at->rewind.from = at->rebuild_only ? 0 : at->marks[0].lsn;
    for (uint32_t i = 0; i < at->marks_count && status == MESHSYNC_OK; i++) {
        status = exclude_change(at, &at->marks[i]);
    }
    status = status == MESHSYNC_OK ? exclude_orphans(at) : status;
    return status == MESHSYNC_OK ? exclude_leaves(at) : status;
}

/* Records that changes were excluded or reinstated after they had been committed. Change feeds need
 * this record, because they may already have reported those changes. */
static meshsync_status exclude_invalidate(struct exclude *at, const struct msy_exclusion *marks)
{
    const struct msy_replica *replica = at->replica;
    meshsync_bytes value;
    meshsync_status status = msy_log_need(replica->txn, MSY_NEED_EXCLUDED);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_store_get(replica->txn, MSY_TABLE_META, msy_key_name(MSY_META_LSN), &value);
    const uint64_t before =
        status == MESHSYNC_OK && value.len == 8 ? msy_get_be64(value.data) : replica->lsn_last;
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    return marks[0].lsn > before
               ? MESHSYNC_OK
               : msy_excluded_invalidate(replica->txn, at->space->number, marks[0].lsn,
                                         replica->lsn_last + (replica->lsn_last > before ? 0 : 1));
}

static meshsync_status exclude_all(struct exclude *at, const struct msy_exclusion *marks,
                                   uint32_t count)
{
    struct msy_replica *replica = at->replica;
    at->change = (struct msy_change *)msy_new(replica->alloc, sizeof *at->change);
    if (at->change == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_change_init(at->change, replica->alloc);
    at->rewind.counted = at->rebuild_only ? exclude_counted_none : exclude_counted;
    at->rewind.user = at;
    /* Tell the rebuild whether the space was upgraded from version 1. If an op arrived before the
     * dot that it superseded, version 1 did not keep the op's reference to that dot. */
    const struct msy_perms *perms = msy_track_latest_perms(at->space);
    at->rewind.early_dropped = perms != NULL && msy_perms_upgraded(perms);
    meshsync_status status = at->rebuild_only ? MESHSYNC_OK : exclude_invalidate(at, marks);
    if (status == MESHSYNC_OK) { /* The rebuild starts from the stored leaves, so flush them. */
        status = msy_writeset_flush_leaves(&replica->set);
    }
    const uint32_t mark = msy_store_mark(replica->txn);
    for (uint32_t done = 0, taken = 0; done < count && status == MESHSYNC_OK; done += taken) {
        msy_store_release(replica->txn, mark);
        status = exclude_part(at, marks + done, count - done, &taken);
    }
    if (status == MESHSYNC_OK && at->rebuild_only && at->changed) {
        status = exclude_invalidate(at, marks);
    }
    if (at->space->control_changed) {
        at->space->controls += 1; /* Invalidate the caches of control records. */
    }
    return status;
}

/* Sets *due if any change in `marks` is not yet in the requested state (excluded or authorized). */
static meshsync_status exclude_needed(const struct msy_replica *replica,
                                      const struct msy_space_state *space,
                                      const struct msy_exclusion *marks, uint32_t count, bool *due)
{
    meshsync_status status = MESHSYNC_OK;
    *due = false;
    for (uint32_t i = 0; i < count && !*due && status == MESHSYNC_OK; i++) {
        bool counts = true;
        status = msy_history_authorized(replica->txn, space->number, marks[i].lsn, &counts);
        *due = counts != marks[i].authorized;
    }
    return status;
}

static meshsync_status exclude_run(struct msy_replica *replica, struct msy_space_state *space,
                                   const struct msy_exclusion *marks, uint32_t count, bool rebuild)
{
    struct exclude at = {.replica = replica, .space = space, .rebuild_only = rebuild};
    msy_arena_init(&at.arena, replica->alloc);
    msy_buf_init(&at.due, replica->alloc, MSY_CHANGE_BYTES_MAX);
    msy_buf_init(&at.hashes, replica->alloc, MSY_CHANGE_HASH_BYTES);
    meshsync_status status =
        msy_rewind_init(&at.rewind, replica->alloc, replica->txn, space->number);
    if (status == MESHSYNC_OK) {
        status = exclude_all(&at, marks, count);
    }
    space->tags.controls = 0; /* A tag may now need other history. */
    replica->repaired = true; /* Force the batch to be committed. */
    msy_repair_drop(replica); /* Cancel any running repair, which would use the old set of excluded
                                 changes. */
    if (at.change != NULL) {
        msy_change_fini(at.change);
        msy_free(replica->alloc, at.change, sizeof *at.change);
    }
    msy_rewind_fini(&at.rewind);
    msy_buf_fini(&at.hashes);
    msy_buf_fini(&at.due);
    msy_arena_fini(&at.arena);
    msy_free(replica->alloc, at.before, at.before_cap * sizeof *at.before);
    msy_free(replica->alloc, at.paths, at.paths_cap * sizeof *at.paths);
    msy_free(replica->alloc, at.marks, at.marks_cap * sizeof *at.marks);
    return status;
}

meshsync_status msy_exclude(struct msy_replica *replica, struct msy_space_state *space,
                            const struct msy_exclusion *marks, uint32_t count)
{
    bool due = false;
    meshsync_status status = exclude_needed(replica, space, marks, count, &due);
    return status == MESHSYNC_OK && due ? exclude_run(replica, space, marks, count, false) : status;
}

meshsync_status msy_exclude_rebuild(struct msy_replica *replica, struct msy_space_state *space,
                                    const struct msy_exclusion *marks, uint32_t count)
{
    return count > 0 ? exclude_run(replica, space, marks, count, true) : MESHSYNC_OK;
}

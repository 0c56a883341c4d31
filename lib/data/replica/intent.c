/* SPDX-License-Identifier: Apache-2.0 */
/* Translates the intents (requested writes) of a request into ops. The live values at a path
 * determine which dots an op supersedes. */
#include "replica/intent.h"

#include "base/dynamic_array.h"
#include "base/error.h"
#include "base/path_encoding.h"
#include "replica/apply.h"
#include "replica/clock_skew.h"
#include "replica/common.h"
#include "replica/counter_fold.h"
#include "replica/counter_reset.h"
#include "replica/intent_exact.h"
#include "replica/leaf_range.h"
#include "replica/supersede.h"
#include "state/state.h"
#include "wire/msgpack_check.h"

enum { INTENT_ARRAY_OF_3 = 0x93 }; /* In msgpack. */

/* ---- Building blocks ---- */

static meshsync_status intent_note_added(struct msy_commit *at, struct msy_ws_leaf *leaf,
                                         uint32_t index, bool counter)
{
    struct msy_replica *replica = at->replica;
    if (!msy_array_grow(replica->alloc, &replica->added, &replica->added_cap,
                        replica->added_count + 1, sizeof *replica->added)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    replica->added[replica->added_count] = (struct msy_added){
        .leaf = leaf, .index = index, .collection = at->collection->number, .counter = counter};
    replica->added_count += 1;
    return MESHSYNC_OK;
}

meshsync_status msy_commit_kill(struct msy_commit *at, struct msy_ws_leaf *leaf, uint32_t entry)
{
    struct msy_leaf_entry old = leaf->leaf.entries[entry];
    struct msy_ref ref;
    if (old.lsn == at->lsn) {
        msy_builder_kill_own(&at->replica->builder, old.index);
        msy_leaf_remove(&leaf->leaf, entry);
        return MESHSYNC_OK; /* A dot of the change being built is not in the digest yet, so there is
                               nothing to remove. */
    }
    meshsync_status status = msy_replica_ref(at->replica, old.lsn, &ref);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_builder_kill(&at->replica->builder, &ref, old.index);
    msy_leaf_remove(&leaf->leaf, entry);
    const struct msy_dot dot = {.actor = ref.actor, .seq = ref.seq, .index = old.index};
    return msy_apply_digest(at->replica, at->space->number, at->collection->number, &dot,
                            old.op_hash, false);
}

/* Returns true if a leaf entry is to be superseded. */
typedef bool (*intent_select_fn)(const struct msy_leaf_entry *entry, const void *of);

/* Selects all entries. For a write with a context (a token from an earlier read), selects only the
 * entries in that context. */
static bool intent_select_seen(const struct msy_leaf_entry *entry, const void *of)
{
    const struct msy_intent *intent = (const struct msy_intent *)of;
    return intent->condition != MESHSYNC_WITH_CONTEXT ||
           msy_context_has(intent->context, entry->lsn, entry->index);
}

/* Selects the leaf entries that a CLEAR op cannot delete through its version vector: entries of the
 * change being built, and future-dated entries. The vector omits future-dated changes, because
 * other nodes would have to wait for them before applying the CLEAR. */
static bool intent_select_uncovered(const struct msy_leaf_entry *entry, const void *of)
{
    const struct msy_commit *at = (const struct msy_commit *)of;
    uint64_t stamp = UINT64_MAX; /* If the record is damaged, a later read reports the damage. */
    if (entry->lsn == at->lsn || at->space->ahead_hlc <= at->replica->hlc.last) {
        return entry->lsn == at->lsn;
    }
    (void)msy_control_timestamp(at->replica->txn, entry->lsn, &stamp);
    return stamp > at->replica->hlc.last;
}

static bool intent_select_kind(const struct msy_leaf_entry *entry, const void *of)
{
    return entry->kind == *(const uint32_t *)of;
}

/* Selects the entries of a leaf that an op supersedes. */
struct intent_selection {
    intent_select_fn selects;
    const void *of;
    const struct msy_intent *intent; /* If NULL, the op references live values only. */
};

static bool intent_selects_any(const struct msy_leaf *leaf,
                               const struct intent_selection *selection)
{
    bool any = false;
    for (uint32_t i = 0; i < leaf->entries_count && !any; i++) {
        any = selection->selects(&leaf->entries[i], selection->of);
    }
    return any;
}

/* Supersedes the selected entries of a leaf. The caller must add the op next. */
static meshsync_status intent_supersede(struct msy_commit *at, struct msy_ws_leaf *leaf,
                                        meshsync_bytes path,
                                        const struct intent_selection *selection)
{
    const struct msy_intent *intent = selection->intent;
    meshsync_status status = MESHSYNC_OK;
    if (intent != NULL && !intent->exact) {
        const bool seen = intent->condition == MESHSYNC_WITH_CONTEXT;
        status = msy_supersede_history(at, leaf, path, seen ? intent->context : msy_bytes(NULL, 0));
    }
    for (uint32_t i = 0; status == MESHSYNC_OK && i < leaf->leaf.entries_count;) {
        if (selection->selects(&leaf->leaf.entries[i], selection->of)) {
            status = msy_commit_kill(at, leaf, i);
        } else {
            i++;
        }
    }
    return status;
}

meshsync_status msy_commit_op(struct msy_commit *at, struct msy_ws_leaf *leaf, uint32_t kind,
                              meshsync_bytes path, meshsync_bytes payload)
{
    uint32_t index = 0;
    meshsync_status status =
        msy_builder_op(&at->replica->builder, at->name, kind, path, payload, &index);
    if (status == MESHSYNC_OK) {
        status = msy_apply_touch(at->replica, leaf, index, at->lsn);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (kind == MSY_OP_VALUE || kind == MSY_OP_MEMBER || kind == MSY_OP_MARKER) {
        struct msy_leaf_entry entry = {.lsn = at->lsn,
                                       .index = index,
                                       .kind = kind,
                                       .payload = payload,
                                       .payload_len = (uint32_t)payload.len};
        status = msy_leaf_add(&leaf->leaf, &entry);
        if (leaf->leaf.entries_count > 1) {
            at->replica->stats.conflicts += 1;
        }
        return status == MESHSYNC_OK ? intent_note_added(at, leaf, index, false) : status;
    }
    if (kind == MSY_OP_ADD) {
        const struct msy_totals added = msy_totals_of_op(payload);
        leaf->own = leaf->own_lsn == at->lsn ? msy_totals_add(leaf->own, added) : added;
        leaf->own_lsn = at->lsn;
    }
    if (kind == MSY_OP_ADD || kind == MSY_OP_RESET) {
        const struct msy_dot dot = msy_commit_dot(at, index);
        status = msy_apply_counter(at->space, &leaf->leaf, &dot, at->lsn, kind, payload);
        return status == MESHSYNC_OK ? intent_note_added(at, leaf, index, true) : status;
    }
    return MESHSYNC_OK;
}

meshsync_status msy_commit_leaf(struct msy_commit *at, meshsync_bytes path,
                                struct msy_ws_leaf **leaf)
{
    return msy_writeset_leaf(&at->replica->set, at->space->number, at->collection->number, path,
                             leaf);
}

const uint8_t msy_commit_nil[1] = {0xc0};

/* ---- Deleting ---- */

struct intent_below {
    struct msy_commit *at;
    size_t path_len;         /* Length of the path whose subtree is visited. */
    bool others;             /* True if a CLEAR op is needed: it was requested, or the subtree has
                                older dots. */
    struct msy_buf own;      /* Paths that need an explicit delete. Each path is preceded by its
                                length (be16). */
    struct msy_buf counters; /* Descendant paths that have a counter. */
    struct msy_buf vector;   /* Payload of the CLEAR. */
};

static meshsync_status intent_keep_path(struct msy_buf *list, meshsync_bytes path)
{
    meshsync_status status = msy_buf_append_be16(list, (uint16_t)path.len);
    return status == MESHSYNC_OK ? msy_buf_append(list, path.data, path.len) : status;
}

/* NOLINTBEGIN(readability-non-const-parameter): the type of msy_range_fn. */
static meshsync_status intent_scan_leaf(void *user, meshsync_bytes key, struct msy_leaf *leaf,
                                        bool *changed)
/* NOLINTEND(readability-non-const-parameter) */
{
    struct intent_below *below = (struct intent_below *)user;
    meshsync_bytes path = {key.data + MSY_STATE_PREFIX_BYTES, key.len - MSY_STATE_PREFIX_BYTES};
    bool own = false;
    meshsync_status status = MESHSYNC_OK;
    (void)changed;
    for (uint32_t i = 0; i < leaf->entries_count; i++) {
        if (intent_select_uncovered(&leaf->entries[i], below->at)) {
            own = true;
        } else {
            below->others = true;
        }
    }
    if (own) {
        status = intent_keep_path(&below->own, path);
    }
    if (status == MESHSYNC_OK && leaf->has_counter && path.len > below->path_len) {
        status = intent_keep_path(&below->counters, path);
    }
    return status;
}

/* Supersedes the selected entries with an ERASE op. Adds no op if no entry is selected. */
static meshsync_status intent_erase_selected(struct msy_commit *at, struct msy_ws_leaf *leaf,
                                             meshsync_bytes path,
                                             const struct intent_selection *selection)
{
    if (!intent_selects_any(&leaf->leaf, selection)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = intent_supersede(at, leaf, path, selection);
    return status == MESHSYNC_OK
               ? msy_commit_op(at, leaf, MSY_OP_ERASE, path, msy_bytes(msy_commit_nil, 1))
               : status;
}

static meshsync_status intent_erase_own(struct msy_commit *at, meshsync_bytes path)
{
    const struct intent_selection selection = {.selects = intent_select_uncovered, .of = at};
    struct msy_ws_leaf *leaf = NULL;
    meshsync_status status = msy_commit_leaf(at, path, &leaf);
    return status == MESHSYNC_OK ? intent_erase_selected(at, leaf, path, &selection) : status;
}

static meshsync_status intent_each_path(struct msy_commit *at, const struct msy_buf *list,
                                        meshsync_status (*each)(struct msy_commit *at,
                                                                meshsync_bytes path))
{
    struct msy_cursor cursor;
    meshsync_status status = MESHSYNC_OK;
    msy_cursor_init(&cursor, msy_buf_bytes(list));
    while (status == MESHSYNC_OK && msy_cursor_left(&cursor) > 0) {
        uint16_t len = 0;
        meshsync_bytes path;
        if (!msy_cursor_be16(&cursor, &len) || !msy_cursor_bytes(&cursor, len, &path)) {
            return MESHSYNC_E_INTERNAL;
        }
        status = each(at, path);
    }
    return status;
}

static meshsync_status intent_kill_covered(void *user, meshsync_bytes key, struct msy_leaf *leaf,
                                           bool *changed)
{
    struct msy_commit *at = (struct msy_commit *)user;
    (void)key;
    while (leaf->entries_count > 0) {
        struct msy_leaf_entry old = leaf->entries[leaf->entries_count - 1];
        struct msy_ref ref;
        MSY_ASSERT(old.lsn != at->lsn);
        meshsync_status status = msy_replica_ref(at->replica, old.lsn, &ref);
        if (status != MESHSYNC_OK) {
            return status;
        }
        msy_leaf_remove(leaf, leaf->entries_count - 1);
        *changed = true;
        const struct msy_dot dot = {.actor = ref.actor, .seq = ref.seq, .index = old.index};
        status = msy_apply_digest(at->replica, at->space->number, at->collection->number, &dot,
                                  old.op_hash, false);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    return MESHSYNC_OK;
}

/* Builds the version vector of the space in `vector`. The entries use actor ids, because the ids of
 * forked branches are local to this store. */
static meshsync_status intent_vector(struct msy_commit *at, struct msy_vector *vector)
{
    struct msy_vector chains;
    msy_vector_init(&chains, at->replica->alloc);
    meshsync_status status =
        msy_history_tips(at->replica->txn, MSY_TABLE_CLOCK, at->space->number, &chains);
    msy_vector_reset(vector);
    for (uint32_t i = 0; i < chains.count && status == MESHSYNC_OK; i++) {
        struct msy_tip tip = chains.tips[i];
        status = msy_history_actor(at->replica->txn, at->space->number, &tip.actor, &tip.actor);
        if (status == MESHSYNC_OK && at->space->ahead_hlc > at->replica->hlc.last) {
            status = msy_skew_before(at->replica, at->space->number, &tip);
        }
        if (status == MESHSYNC_OK && tip.seq > 0) {
            status = msy_vector_raise(vector, &tip);
        }
    }
    msy_vector_fini(&chains);
    return status;
}

static meshsync_status intent_put_tip(struct msy_buf *out, const struct msy_tip *tip)
{
    meshsync_status status = msy_mp_put_array(out, 2);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_mp_put_bin(out, msy_bytes(tip->actor.id, sizeof tip->actor.id));
    if (status != MESHSYNC_OK) {
        return status;
    }
    return msy_mp_put_uint(out, tip->seq);
}

/* Encodes the version vector of all accepted changes as the payload of a CLEAR op. */
static meshsync_status intent_vector_payload(struct msy_commit *at, struct msy_buf *out)
{
    struct msy_vector *vector = &at->replica->scratch_vector;
    meshsync_status status = intent_vector(at, vector);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_mp_put_array(out, vector->count);
    for (uint32_t i = 0; i < vector->count && status == MESHSYNC_OK; i++) {
        status = intent_put_tip(out, &vector->tips[i]);
    }
    return status;
}

/* Resets the counter at `path`, unless there is none or it is empty. */
static meshsync_status intent_reset(struct msy_commit *at, meshsync_bytes path)
{
    struct msy_ws_leaf *leaf = NULL;
    struct msy_buf payload;
    meshsync_status status = msy_commit_leaf(at, path, &leaf);
    if (status != MESHSYNC_OK || !leaf->leaf.has_counter || msy_leaf_empty(&leaf->leaf)) {
        return status;
    }
    msy_buf_init(&payload, at->replica->alloc, MESHSYNC_VALUE_BYTES_MAX);
    status = at->space->row.version >= 3 ? msy_fold_reset(at, &leaf->leaf, &payload)
                                         : msy_commit_reset_payload(at, leaf, path, &payload);
    if (status == MESHSYNC_OK) {
        status = msy_commit_op(at, leaf, MSY_OP_RESET, path, msy_buf_bytes(&payload));
    }
    msy_buf_fini(&payload);
    return status;
}

/* Adds a CLEAR op. The op carries a version vector, and deletes every dot at or below `path` that
 * the vector includes. */
static meshsync_status intent_clear_covered(struct msy_commit *at, meshsync_bytes path,
                                            struct msy_buf *vector)
{
    struct msy_ws_leaf *leaf = NULL;
    meshsync_status status = msy_range_each(at->replica, at->space->number, at->collection->number,
                                            path, intent_kill_covered, at);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = intent_vector_payload(at, vector);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_commit_leaf(at, path, &leaf);
    if (status != MESHSYNC_OK) {
        return status;
    }
    return msy_commit_op(at, leaf, MSY_OP_CLEAR, path, msy_buf_bytes(vector));
}

static meshsync_status intent_clear_below(struct intent_below *below, meshsync_bytes path)
{
    struct msy_commit *at = below->at;
    meshsync_status status = msy_skew_refresh(at->replica, at->space);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_range_each(at->replica, at->space->number, at->collection->number, path,
                            intent_scan_leaf, below);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = intent_each_path(at, &below->own, intent_erase_own);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = intent_each_path(at, &below->counters, intent_reset);
    if (status != MESHSYNC_OK || !below->others) {
        return status;
    }
    return intent_clear_covered(at, path, &below->vector);
}

/* Deletes all visible values at and below a path with one CLEAR op. Values that the CLEAR's version
 * vector cannot include are first deleted by explicit reference. Also resets each counter below the
 * path. */
static meshsync_status intent_clear(struct msy_commit *at, const struct msy_intent *intent)
{
    const meshsync_bytes path = intent->path;
    struct intent_below below = {
        .at = at, .path_len = path.len, .others = intent->type == MSY_INTENT_CLEAR};
    msy_buf_init(&below.own, at->replica->alloc, (size_t)64 << 20);
    msy_buf_init(&below.counters, at->replica->alloc, (size_t)64 << 20);
    msy_buf_init(&below.vector, at->replica->alloc, MESHSYNC_VALUE_BYTES_MAX);
    meshsync_status status = intent_clear_below(&below, path);
    msy_buf_fini(&below.vector);
    msy_buf_fini(&below.counters);
    msy_buf_fini(&below.own);
    return status;
}

/* Deletes the values of a leaf. If the intent has a context, deletes only the values in that
 * context. */
static meshsync_status intent_erase(struct msy_commit *at, const struct msy_intent *intent)
{
    const struct intent_selection selection = {
        .selects = intent_select_seen, .of = intent, .intent = intent};
    struct msy_ws_leaf *leaf = NULL;
    meshsync_status status = msy_commit_leaf(at, intent->path, &leaf);
    if (status != MESHSYNC_OK) {
        return status;
    }
    return intent_erase_selected(at, leaf, intent->path, &selection);
}

/* Writes the op of a merge change, although no record is ever stored at its path. */
static meshsync_status intent_merge_heads(struct msy_commit *at, meshsync_bytes path)
{
    struct msy_ws_leaf *leaf = NULL;
    const meshsync_status status = msy_commit_leaf(at, path, &leaf);
    return status == MESHSYNC_OK
               ? msy_commit_op(at, leaf, MSY_OP_ERASE, path, msy_bytes(msy_commit_nil, 1))
               : status;
}

static meshsync_status intent_delete(struct msy_commit *at, const struct msy_intent *intent)
{
    if (intent->collection.len == 0 && msy_control_is(intent->path, "merge")) {
        return intent_merge_heads(at, intent->path);
    }
    if (at->collection->type == MESHSYNC_SET || at->collection->type == MESHSYNC_MAP) {
        if (intent->condition != MESHSYNC_WITH_CONTEXT) {
            meshsync_status cleared = intent_clear(at, intent);
            return cleared == MESHSYNC_OK ? intent_reset(at, intent->path) : cleared;
        }
    }
    if (at->collection->type == MESHSYNC_COUNTER) {
        return intent_reset(at, intent->path);
    }
    /* Delete the value explicitly even if a CLEAR follows, because a watcher of a register expects
     * a delete event. */
    meshsync_status status = intent_erase(at, intent);
    const bool fields = at->collection->mixed && intent->condition != MESHSYNC_WITH_CONTEXT;
    return status == MESHSYNC_OK && (intent->type == MSY_INTENT_CLEAR || fields)
               ? intent_clear(at, intent)
               : status;
}

/* ---- Writing ---- */

/*
 * Sets the `below` flag on each ancestor of the field being written. If `erases` is true, also
 * deletes the ancestors' scalar values, because writing a field turns a scalar into a map. `erases`
 * is false for a write with a context, which may supersede only the values that the caller read.
 */
static meshsync_status intent_visit_ancestors(struct msy_commit *at,
                                              const struct msy_intent *intent, bool erases)
{
    static const uint32_t scalar = MSY_OP_VALUE;
    const struct intent_selection selection = {
        .selects = intent_select_kind, .of = &scalar, .intent = intent};
    const meshsync_bytes path = intent->path;
    size_t len = 0;
    meshsync_status status = MESHSYNC_OK;
    for (;;) {
        size_t step = msy_path_first_bytes(msy_bytes(path.data + len, path.len - len));
        struct msy_ws_leaf *leaf = NULL;
        len += step;
        if (step == 0 || len >= path.len || status != MESHSYNC_OK) {
            return status;
        }
        meshsync_bytes above = msy_bytes(path.data, len);
        status = msy_commit_leaf(at, above, &leaf);
        if (status == MESHSYNC_OK) {
            leaf->below = true;
            status = erases ? intent_erase_selected(at, leaf, above, &selection) : MESHSYNC_OK;
        }
    }
}

/* Sets *has if any leaf exists below `path`. Empty leaves count too, because clearing them is
 * harmless. Earlier changes of the batch are flushed first, so that the scan finds their leaves.
 * Writes of the current change are detected through the `below` flag of the leaf at `path`. */
static meshsync_status intent_has_below(struct msy_commit *at, meshsync_bytes path, bool *has)
{
    struct msy_ws_leaf *leaf = NULL;
    uint8_t bytes[MSY_KEY_BYTES_MAX];
    struct msy_store_each row = {
        .txn = at->replica->txn,
        .table = MSY_TABLE_STATE,
        .prefix = msy_key_state(bytes, at->space->number, at->collection->number, path)};
    meshsync_status status = msy_commit_leaf(at, path, &leaf);
    *has = status == MESHSYNC_OK && leaf->below;
    if (status != MESHSYNC_OK || *has) {
        return status;
    }
    if (!at->flushed) {
        status = msy_writeset_flush_leaves(&at->replica->set);
        at->flushed = true;
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    while (msy_store_each(&row)) {
        *has = row.key.len > row.prefix.len;
        row.status = *has ? MESHSYNC_E_END : MESHSYNC_OK;
    }
    return row.status;
}

/* Deletes everything that a new value in a map replaces. This includes scalar values at ancestor
 * paths, all values at descendant paths, and any counter at the path itself. */
static meshsync_status intent_displace(struct msy_commit *at, const struct msy_intent *intent)
{
    const meshsync_bytes path = intent->path;
    bool below = false;
    meshsync_status status = intent_visit_ancestors(at, intent, true);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = intent_has_below(at, path, &below);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (below) {
        status = intent_clear(at, intent);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    return intent_reset(at, path); /* The new value also replaces any counter at this path. */
}

/* Adds an op that supersedes the selected entries of its leaf. */
static meshsync_status intent_replace(struct msy_commit *at,
                                      const struct intent_selection *selection, uint32_t kind,
                                      meshsync_bytes payload)
{
    const meshsync_bytes path = selection->intent->path;
    struct msy_ws_leaf *leaf = NULL;
    meshsync_status status = msy_commit_leaf(at, path, &leaf);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = intent_supersede(at, leaf, path, selection);
    if (status != MESHSYNC_OK) {
        return status;
    }
    return msy_commit_op(at, leaf, kind, path, payload);
}

/* Sets *same if the path's only value is the intent's payload. */
static meshsync_status intent_is_stored(struct msy_commit *at, const struct msy_intent *intent,
                                        bool *same)
{
    struct msy_ws_leaf *leaf = NULL;
    meshsync_bytes stored = {NULL, 0};
    meshsync_status status = msy_commit_leaf(at, intent->path, &leaf);
    if (status == MESHSYNC_OK && leaf->leaf.entries_count == 1) {
        status = msy_control_payload(at->replica->txn, &leaf->leaf.entries[0], &stored);
    }
    *same = status == MESHSYNC_OK && msy_bytes_equal(stored, intent->payload);
    return status;
}

/* Writes an upgrade record for version 3, with this node's version vector as its last element. The
 * vector tells which counter undos of version 2 precede the upgrade. */
static meshsync_status intent_upgrade(struct msy_commit *at,
                                      const struct intent_selection *selection,
                                      meshsync_bytes array)
{
    struct msy_buf record;
    struct msy_buf payload;
    msy_buf_init(&record, at->replica->alloc, MESHSYNC_VALUE_BYTES_MAX);
    msy_buf_init(&payload, at->replica->alloc, MESHSYNC_VALUE_BYTES_MAX);
    meshsync_status status = msy_buf_append(&record, array.data, array.len);
    status = status == MESHSYNC_OK ? intent_vector_payload(at, &record) : status;
    if (status == MESHSYNC_OK) {
        record.data[0] += 1; /* The length of the array. */
        const meshsync_value value = {.bytes = msy_buf_bytes(&record),
                                      .type = MESHSYNC_VALUE_MSGPACK};
        status = msy_value_encode(&value, &payload, NULL);
    }
    if (status == MESHSYNC_OK) {
        const meshsync_bytes kept = msy_writeset_keep(&at->replica->set, msy_buf_bytes(&payload));
        status = kept.data != NULL ? intent_replace(at, selection, MSY_OP_VALUE, kept)
                                   : MESHSYNC_E_NO_MEMORY;
    }
    msy_buf_fini(&payload);
    msy_buf_fini(&record);
    return status;
}

static meshsync_status intent_put(struct msy_commit *at, const struct msy_intent *intent)
{
    const struct intent_selection selection = {
        .selects = intent_select_seen, .of = intent, .intent = intent};
    meshsync_bytes array;
    if (at->name.len == 0 && msy_control_is(intent->path, "upgrade") &&
        msy_control_array(intent->payload, &array) && msy_control_upgrade_version(array) >= 3 &&
        array.data[0] == INTENT_ARRAY_OF_3) {
        return intent_upgrade(at, &selection, array);
    }
    if (at->name.len == 0 && msy_control_is(intent->path, "layout")) {
        /* Every transaction that began before the first one committed has the same record. */
        bool same = false;
        meshsync_status status = intent_is_stored(at, intent, &same);
        if (status != MESHSYNC_OK || same) {
            return status;
        }
    }
    if (at->collection->type == MESHSYNC_MAP ||
        (at->collection->mixed && (at->rights.actions & MSY_ACTION_DELETE) != 0)) {
        meshsync_status status = intent->condition == MESHSYNC_WITH_CONTEXT
                                     ? intent_visit_ancestors(at, intent, false)
                                     : intent_displace(at, intent);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    return intent_replace(at, &selection, MSY_OP_VALUE, intent->payload);
}

static meshsync_status intent_add(struct msy_commit *at, const struct msy_intent *intent)
{
    struct msy_ws_leaf *leaf = NULL;
    meshsync_status status = MESHSYNC_OK;
    if (at->collection->type == MESHSYNC_MAP) {
        status = intent_visit_ancestors(at, intent, true);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    status = msy_commit_leaf(at, intent->path, &leaf);
    if (status != MESHSYNC_OK) {
        return status;
    }
    return msy_commit_op(at, leaf, MSY_OP_ADD, intent->path, intent->payload);
}

/* Writes a set element, or a marker that represents an empty map or set. The new dot supersedes the
 * visible dots of the same kind, so the element or marker is present only once. */
static meshsync_status intent_presence(struct msy_commit *at, const struct msy_intent *intent,
                                       uint32_t kind)
{
    const struct intent_selection selection = {
        .selects = intent_select_kind, .of = &kind, .intent = intent};
    if (at->collection->type == MESHSYNC_MAP) {
        meshsync_status status = intent_visit_ancestors(at, intent, true);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    return intent_replace(at, &selection, kind, msy_bytes(msy_commit_nil, 1));
}

meshsync_status msy_commit_intent(struct msy_commit *at, const struct msy_intent *intent)
{
    at->exact = at->exact || intent->exact;
    switch (intent->type) {
    case MSY_INTENT_PUT: return intent_put(at, intent);
    case MSY_INTENT_CLEAR:
    case MSY_INTENT_DELETE: return intent_delete(at, intent);
    case MSY_INTENT_ADD: return intent_add(at, intent);
    case MSY_INTENT_SET_ADD: return intent_presence(at, intent, MSY_OP_MEMBER);
    case MSY_INTENT_SET_REMOVE: return intent_erase(at, intent);
    case MSY_INTENT_TOUCH: return intent_presence(at, intent, MSY_OP_MARKER);
    case MSY_INTENT_EXACT: return msy_exact_commit(at, intent);
    }
    return MESHSYNC_E_INTERNAL;
}

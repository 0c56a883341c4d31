/* SPDX-License-Identifier: Apache-2.0 */
/* From intents to ops: what lives at a path decides which dots an op kills. */
#include "replica/intent.h"

#include "base/array.h"
#include "base/error.h"
#include "base/path.h"
#include "replica/apply.h"
#include "replica/clock_skew.h"
#include "replica/common.h"
#include "replica/exact.h"
#include "replica/range.h"
#include "replica/reset.h"
#include "replica/supersede.h"
#include "state/state.h"
#include "wire/msgpack_check.h"

/* ---- Building blocks ---- */

static meshsync_status commit_note_added(struct msy_commit *at, struct msy_ws_leaf *leaf,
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
    struct msy_leaf_entry dead = leaf->leaf.entries[entry];
    struct msy_ref ref;
    if (dead.lsn == at->lsn) {
        msy_builder_kill_own(&at->replica->builder, dead.index);
        msy_leaf_remove(&leaf->leaf, entry);
        return MESHSYNC_OK; /* It never got into the digest. */
    }
    meshsync_status status = msy_replica_ref(at->replica, dead.lsn, &ref);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_builder_kill(&at->replica->builder, &ref, dead.index);
    msy_leaf_remove(&leaf->leaf, entry);
    const struct msy_dot dot = {.actor = ref.actor, .seq = ref.seq, .index = dead.index};
    return msy_apply_digest(at->replica, at->space->number, at->collection->number, &dot,
                            dead.op_hash, false);
}

/* Whether an entry of a leaf is among those to be killed. */
typedef bool (*commit_dies_fn)(const struct msy_leaf_entry *entry, const void *of);

/* By a write: all, or of a context's what it saw. */
static bool commit_dies_seen(const struct msy_leaf_entry *entry, const void *of)
{
    const struct msy_intent *intent = (const struct msy_intent *)of;
    return intent->condition != MESHSYNC_WITH_CONTEXT ||
           msy_context_has(intent->context, entry->lsn, entry->index);
}

/* What a vector cannot name: what this very change put, and what is stamped ahead of our clock,
 * which would hold up whoever waits for the vector. */
static bool commit_dies_named(const struct msy_leaf_entry *entry, const void *of)
{
    const struct msy_commit *at = (const struct msy_commit *)of;
    uint64_t stamp = UINT64_MAX; /* A damaged record is met again, where it can be told. */
    if (entry->lsn == at->lsn || at->space->ahead_hlc <= at->replica->hlc.last) {
        return entry->lsn == at->lsn;
    }
    (void)msy_control_stamp(at->replica->txn, entry->lsn, &stamp);
    return stamp > at->replica->hlc.last;
}

static bool commit_dies_kind(const struct msy_leaf_entry *entry, const void *of)
{
    return entry->kind == *(const uint32_t *)of;
}

/* What an op takes away at a leaf. */
struct commit_taken {
    commit_dies_fn dies;
    const void *of;
    const struct msy_intent *intent; /* NULL: the op names nothing but that. */
};

static bool commit_takes_any(const struct msy_leaf *leaf, const struct commit_taken *taken)
{
    bool any = false;
    for (uint32_t i = 0; i < leaf->entries_count && !any; i++) {
        any = taken->dies(&leaf->entries[i], taken->of);
    }
    return any;
}

/* Kills those of a leaf's entries; the op that says so comes next. */
static meshsync_status commit_take(struct msy_commit *at, struct msy_ws_leaf *leaf,
                                   meshsync_bytes path, const struct commit_taken *taken)
{
    const struct msy_intent *intent = taken->intent;
    meshsync_status status = MESHSYNC_OK;
    if (intent != NULL && !intent->exact) {
        const bool seen = intent->condition == MESHSYNC_WITH_CONTEXT;
        status = msy_dead_name(at, leaf, path, seen ? intent->context : msy_bytes(NULL, 0));
    }
    for (uint32_t i = 0; status == MESHSYNC_OK && i < leaf->leaf.entries_count;) {
        if (taken->dies(&leaf->leaf.entries[i], taken->of)) {
            status = msy_commit_kill(at, leaf, i);
        } else {
            i++;
        }
    }
    return status;
}

/* Adds the op with the kills collected so far, and its dot to the leaf when it has one. */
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
        return status == MESHSYNC_OK ? commit_note_added(at, leaf, index, false) : status;
    }
    if (kind == MSY_OP_ADD || kind == MSY_OP_RESET) {
        return commit_note_added(at, leaf, index, true);
    }
    return MESHSYNC_OK;
}

meshsync_status msy_commit_leaf(struct msy_commit *at, meshsync_bytes path,
                                struct msy_ws_leaf **leaf)
{
    return msy_writeset_leaf(&at->replica->set, at->space->number, at->collection->number, path,
                             leaf);
}

/* msgpack nil, the payload of ops that carry nothing. */
const uint8_t msy_commit_nil[1] = {0xc0};

/* ---- Removing ---- */

struct commit_below {
    struct msy_commit *at;
    size_t path_len;         /* Of the path whose subtree is visited. */
    bool others;             /* Dots of earlier changes live below, or are to be covered. */
    struct msy_buf own;      /* Paths below with dots to be killed by name: be16 length, path. */
    struct msy_buf counters; /* Paths below with a counter that is not empty. */
    struct msy_buf vector;   /* Payload of the CLEAR. */
};

static meshsync_status commit_keep_path(struct msy_buf *list, meshsync_bytes path)
{
    meshsync_status status = msy_buf_append_be16(list, (uint16_t)path.len);
    return status == MESHSYNC_OK ? msy_buf_append(list, path.data, path.len) : status;
}

/* NOLINTBEGIN(readability-non-const-parameter): the type of msy_range_fn. */
static meshsync_status commit_look(void *user, meshsync_bytes key, struct msy_leaf *leaf,
                                   bool *changed)
/* NOLINTEND(readability-non-const-parameter) */
{
    struct commit_below *below = (struct commit_below *)user;
    meshsync_bytes path = {key.data + MSY_STATE_PREFIX_BYTES, key.len - MSY_STATE_PREFIX_BYTES};
    bool own = false;
    meshsync_status status = MESHSYNC_OK;
    (void)changed;
    for (uint32_t i = 0; i < leaf->entries_count; i++) {
        if (commit_dies_named(&leaf->entries[i], below->at)) {
            own = true;
        } else {
            below->others = true;
        }
    }
    if (own) {
        status = commit_keep_path(&below->own, path);
    }
    if (status == MESHSYNC_OK && leaf->has_counter && path.len > below->path_len) {
        status = commit_keep_path(&below->counters, path);
    }
    return status;
}

/* Kills those, and says so when there were any. */
static meshsync_status commit_erase_which(struct msy_commit *at, struct msy_ws_leaf *leaf,
                                          meshsync_bytes path, const struct commit_taken *taken)
{
    if (!commit_takes_any(&leaf->leaf, taken)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = commit_take(at, leaf, path, taken);
    return status == MESHSYNC_OK
               ? msy_commit_op(at, leaf, MSY_OP_ERASE, path, msy_bytes(msy_commit_nil, 1))
               : status;
}

static meshsync_status commit_erase_own(struct msy_commit *at, meshsync_bytes path)
{
    const struct commit_taken taken = {.dies = commit_dies_named, .of = at};
    struct msy_ws_leaf *leaf = NULL;
    meshsync_status status = msy_commit_leaf(at, path, &leaf);
    return status == MESHSYNC_OK ? commit_erase_which(at, leaf, path, &taken) : status;
}

static meshsync_status commit_each_path(struct msy_commit *at, const struct msy_buf *list,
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

static meshsync_status commit_kill_covered(void *user, meshsync_bytes key, struct msy_leaf *leaf,
                                           bool *changed)
{
    struct msy_commit *at = (struct msy_commit *)user;
    (void)key;
    while (leaf->entries_count > 0) {
        struct msy_leaf_entry dead = leaf->entries[leaf->entries_count - 1];
        struct msy_ref ref;
        MSY_ASSERT(dead.lsn != at->lsn);
        meshsync_status status = msy_replica_ref(at->replica, dead.lsn, &ref);
        if (status != MESHSYNC_OK) {
            return status;
        }
        msy_leaf_remove(leaf, leaf->entries_count - 1);
        *changed = true;
        const struct msy_dot dot = {.actor = ref.actor, .seq = ref.seq, .index = dead.index};
        status = msy_apply_digest(at->replica, at->space->number, at->collection->number, &dot,
                                  dead.op_hash, false);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    return MESHSYNC_OK;
}

/* The tips of all chains, under the names of their actors: changes know no others. */
static meshsync_status commit_vector(struct msy_commit *at, struct msy_vector *vector)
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
            status = msy_ahead_before(at->replica, at->space->number, &tip);
        }
        if (status == MESHSYNC_OK && tip.seq > 0) {
            status = msy_vector_raise(vector, &tip);
        }
    }
    msy_vector_fini(&chains);
    return status;
}

static meshsync_status commit_put_tip(struct msy_buf *out, const struct msy_tip *tip)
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

/* The vector of everything accepted so far as a CLEAR carries it. */
static meshsync_status commit_vector_payload(struct msy_commit *at, struct msy_buf *out)
{
    struct msy_vector *vector = &at->replica->scratch_vector;
    meshsync_status status = commit_vector(at, vector);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_mp_put_array(out, vector->count);
    for (uint32_t i = 0; i < vector->count && status == MESHSYNC_OK; i++) {
        status = commit_put_tip(out, &vector->tips[i]);
    }
    return status;
}

/* Resets the counter at a path, when there is one that is not empty. */
static meshsync_status commit_reset(struct msy_commit *at, meshsync_bytes path)
{
    struct msy_ws_leaf *leaf = NULL;
    struct msy_buf payload;
    meshsync_status status = msy_commit_leaf(at, path, &leaf);
    if (status != MESHSYNC_OK || !leaf->leaf.has_counter || msy_leaf_empty(&leaf->leaf)) {
        return status;
    }
    msy_buf_init(&payload, at->replica->alloc, MESHSYNC_VALUE_BYTES_MAX);
    status = msy_commit_reset_payload(at, leaf, path, &payload);
    if (status == MESHSYNC_OK) {
        status = msy_apply_reset(&leaf->leaf, msy_buf_bytes(&payload));
    }
    if (status == MESHSYNC_OK) {
        status = msy_commit_op(at, leaf, MSY_OP_RESET, path, msy_buf_bytes(&payload));
    }
    msy_buf_fini(&payload);
    return status;
}

/* One op that kills what the vector names at and below a path. */
static meshsync_status commit_clear_named(struct msy_commit *at, meshsync_bytes path,
                                          struct msy_buf *vector)
{
    struct msy_ws_leaf *leaf = NULL;
    meshsync_status status = msy_range_each(at->replica, at->space->number, at->collection->number,
                                            path, commit_kill_covered, at);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = commit_vector_payload(at, vector);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_commit_leaf(at, path, &leaf);
    if (status != MESHSYNC_OK) {
        return status;
    }
    return msy_commit_op(at, leaf, MSY_OP_CLEAR, path, msy_buf_bytes(vector));
}

static meshsync_status commit_clear_below(struct commit_below *below, meshsync_bytes path)
{
    struct msy_commit *at = below->at;
    meshsync_status status = msy_ahead_known(at->replica, at->space);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_range_each(at->replica, at->space->number, at->collection->number, path,
                            commit_look, below);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = commit_each_path(at, &below->own, commit_erase_own);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = commit_each_path(at, &below->counters, commit_reset);
    if (status != MESHSYNC_OK || !below->others) {
        return status;
    }
    return commit_clear_named(at, path, &below->vector);
}

/* One op that kills everything seen at and below a path; what its vector cannot name is erased by
 * name before it, and counters below are reset one by one. */
static meshsync_status commit_clear(struct msy_commit *at, const struct msy_intent *intent)
{
    const meshsync_bytes path = intent->path;
    struct commit_below below = {
        .at = at, .path_len = path.len, .others = intent->type == MSY_INTENT_CLEAR};
    msy_buf_init(&below.own, at->replica->alloc, (size_t)64 << 20);
    msy_buf_init(&below.counters, at->replica->alloc, (size_t)64 << 20);
    msy_buf_init(&below.vector, at->replica->alloc, MESHSYNC_VALUE_BYTES_MAX);
    meshsync_status status = commit_clear_below(&below, path);
    msy_buf_fini(&below.vector);
    msy_buf_fini(&below.counters);
    msy_buf_fini(&below.own);
    return status;
}

/* Erases a leaf, as far as the intent's context saw it. */
static meshsync_status commit_erase(struct msy_commit *at, const struct msy_intent *intent)
{
    const struct commit_taken taken = {.dies = commit_dies_seen, .of = intent, .intent = intent};
    struct msy_ws_leaf *leaf = NULL;
    meshsync_status status = msy_commit_leaf(at, intent->path, &leaf);
    if (status != MESHSYNC_OK) {
        return status;
    }
    return commit_erase_which(at, leaf, intent->path, &taken);
}

static meshsync_status commit_delete(struct msy_commit *at, const struct msy_intent *intent)
{
    if (at->collection->type == MESHSYNC_SET || at->collection->type == MESHSYNC_MAP) {
        if (intent->condition != MESHSYNC_WITH_CONTEXT) {
            meshsync_status cleared = commit_clear(at, intent);
            return cleared == MESHSYNC_OK ? commit_reset(at, intent->path) : cleared;
        }
    }
    if (at->collection->type == MESHSYNC_COUNTER) {
        return commit_reset(at, intent->path);
    }
    /* Who watches a register expects a delete. */
    meshsync_status status = commit_erase(at, intent);
    return status == MESHSYNC_OK && intent->type == MSY_INTENT_CLEAR ? commit_clear(at, intent)
                                                                     : status;
}

/* ---- Writing ---- */

/* Tells the paths above a field that something is put below them. A field makes a map of a scalar,
 * so scalars there are erased; but with a context nothing dies that it did not name. */
static meshsync_status commit_pass_above(struct msy_commit *at, const struct msy_intent *intent,
                                         bool erases)
{
    static const uint32_t scalar = MSY_OP_VALUE;
    const struct commit_taken taken = {.dies = commit_dies_kind, .of = &scalar, .intent = intent};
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
            status = erases ? commit_erase_which(at, leaf, above, &taken) : MESHSYNC_OK;
        }
    }
}

/* Is anything below a path? Leaves without life count: clearing then does nothing. What the
 * batch has only in memory is written first, once for each change; what the change itself puts is
 * marked at the leaves above it. */
static meshsync_status commit_has_below(struct msy_commit *at, meshsync_bytes path, bool *has)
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

/* A value in a map takes the place of what lives above, at and below its path. */
static meshsync_status commit_make_room(struct msy_commit *at, const struct msy_intent *intent)
{
    const meshsync_bytes path = intent->path;
    bool below = false;
    meshsync_status status = commit_pass_above(at, intent, true);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = commit_has_below(at, path, &below);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (below) {
        status = commit_clear(at, intent);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    return commit_reset(at, path); /* A value in place of a counter. */
}

/* An op in the place of those of a leaf's entries. */
static meshsync_status commit_replace(struct msy_commit *at, const struct commit_taken *taken,
                                      uint32_t kind, meshsync_bytes payload)
{
    const meshsync_bytes path = taken->intent->path;
    struct msy_ws_leaf *leaf = NULL;
    meshsync_status status = msy_commit_leaf(at, path, &leaf);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = commit_take(at, leaf, path, taken);
    if (status != MESHSYNC_OK) {
        return status;
    }
    return msy_commit_op(at, leaf, kind, path, payload);
}

static meshsync_status commit_put(struct msy_commit *at, const struct msy_intent *intent)
{
    const struct commit_taken taken = {.dies = commit_dies_seen, .of = intent, .intent = intent};
    if (at->collection->type == MESHSYNC_MAP) {
        meshsync_status status = intent->condition == MESHSYNC_WITH_CONTEXT
                                     ? commit_pass_above(at, intent, false)
                                     : commit_make_room(at, intent);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    return commit_replace(at, &taken, MSY_OP_VALUE, intent->payload);
}

static meshsync_status commit_add(struct msy_commit *at, const struct msy_intent *intent)
{
    struct msy_ws_leaf *leaf = NULL;
    struct msy_cursor cursor;
    struct msy_msgpack_head head;
    int64_t delta = 0;
    meshsync_status status = MESHSYNC_OK;
    if (at->collection->type == MESHSYNC_MAP) {
        status = commit_pass_above(at, intent, true);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    status = msy_commit_leaf(at, intent->path, &leaf);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_cursor_init(&cursor, intent->payload);
    if (!msy_mp_read(&cursor, &head)) {
        return MESHSYNC_E_INTERNAL; /* The request was built by us. */
    }
    memcpy(&delta, &head.number, sizeof delta);
    msy_leaf_add_delta(&leaf->leaf, delta);
    return msy_commit_op(at, leaf, MSY_OP_ADD, intent->path, intent->payload);
}

/* Set elements and markers: present once; the dots seen are replaced. */
static meshsync_status commit_presence(struct msy_commit *at, const struct msy_intent *intent,
                                       uint32_t kind)
{
    const struct commit_taken taken = {.dies = commit_dies_kind, .of = &kind, .intent = intent};
    if (at->collection->type == MESHSYNC_MAP) {
        meshsync_status status = commit_pass_above(at, intent, true);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    return commit_replace(at, &taken, kind, msy_bytes(msy_commit_nil, 1));
}

meshsync_status msy_commit_intent(struct msy_commit *at, const struct msy_intent *intent)
{
    at->exact = at->exact || intent->exact;
    switch (intent->type) {
    case MSY_INTENT_PUT: return commit_put(at, intent);
    case MSY_INTENT_CLEAR:
    case MSY_INTENT_DELETE: return commit_delete(at, intent);
    case MSY_INTENT_ADD: return commit_add(at, intent);
    case MSY_INTENT_SET_ADD: return commit_presence(at, intent, MSY_OP_MEMBER);
    case MSY_INTENT_SET_REMOVE: return commit_erase(at, intent);
    case MSY_INTENT_TOUCH: return commit_presence(at, intent, MSY_OP_MARKER);
    case MSY_INTENT_EXACT: return msy_exact_commit(at, intent);
    }
    return MESHSYNC_E_INTERNAL;
}

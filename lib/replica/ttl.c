/* SPDX-License-Identifier: Apache-2.0 */
#include "replica/ttl.h"

#include "replica/access_update.h"
#include "replica/commit.h"
#include "replica/common.h"
#include "replica/intent.h"
#include "replica/ttl_queue.h"

enum {
    EXPIRE_TICK_OPS = 16384,    /* A tick begins no further change when it has seen so many ops. */
    EXPIRE_CHANGE_OPS = 4096,   /* Deletes in one change of ours. */
    EXPIRE_RETRY_MS = 3600000,  /* Then a change is looked at again that we could not deal with. */
    EXPIRE_DELETE_BYTES = 256,  /* The most that a delete adds to the store, besides its path, */
    EXPIRE_CHANGE_BYTES = 2048, /* and a change, besides its deletes. */
    /* After so large a step forward the clock must hold for so many ticks, or peers confirm it: a
     * clock that is wrong for a moment must not delete what has time left. */
    EXPIRE_JUMP_MS = 3600000,
    EXPIRE_JUMP_TICKS = 60
};

/* The lineage {"why": "expired"}. */
static const uint8_t expire_meta[] = {0x81, 0xa3, 'w', 'h', 'y', 0xa7, 'e',
                                      'x',  'p',  'i', 'r', 'e', 'd'};

struct expire {
    struct msy_replica *replica;
    uint64_t now_ms;
    uint32_t ops;                  /* Looked at in this tick. */
    uint64_t spare_bytes;          /* What its deletes may still add: compacting needs the rest. */
    struct msy_space_state *space; /* Of the request. */
    struct msy_request request;
    struct msy_buf bytes; /* Of the change at hand: what a store lends ends with a write. */
    struct msy_change change;
};

/* ---- The time ---- */

/* Up to when values are deleted now; 0: the clock is not believed yet. */
static uint64_t expire_horizon(struct msy_replica *replica)
{
    struct msy_ticking *ticking = replica->ticking;
    const uint64_t before_ms =
        ticking->last_ms != 0 ? ticking->last_ms : msy_hlc_ms(replica->hlc.last);
    if (replica->now_ms > before_ms + EXPIRE_JUMP_MS) {
        ticking->unsure_ticks = EXPIRE_JUMP_TICKS;
    }
    ticking->last_ms = replica->now_ms;
    ticking->unsure_ticks -= ticking->unsure_ticks > 0 ? 1 : 0;
    const bool believed = ticking->unsure_ticks == 0 || replica->peers_agree;
    return believed && !msy_replica_is_ahead(replica) ? replica->now_ms : 0;
}

/* ---- Deleting ---- */

static bool expire_has_room(const struct expire *at)
{
    return at->spare_bytes > EXPIRE_CHANGE_BYTES;
}

static void expire_take_room(struct expire *at, uint64_t bytes)
{
    at->spare_bytes -= bytes < at->spare_bytes ? bytes : at->spare_bytes;
}

static meshsync_status expire_commit(struct expire *at)
{
    struct msy_tip tip;
    if (at->request.intents_count == 0) {
        return MESHSYNC_OK;
    }
    expire_take_room(at, EXPIRE_CHANGE_BYTES);
    at->request.meta = msy_bytes(expire_meta, sizeof expire_meta);
    meshsync_status status = msy_commit_own(at->replica, at->space, &at->request, &tip);
    msy_request_reset(&at->request);
    return status;
}

/* Adds a delete of just this value to the request, if the value still lives. */
static meshsync_status expire_op(struct expire *at, uint64_t lsn, uint32_t index)
{
    const struct msy_op *op = &at->change.ops[index];
    const meshsync_bytes name = at->change.collections[op->collection];
    struct msy_collection_state *collection = NULL;
    struct msy_ws_leaf *leaf = NULL;
    meshsync_status status =
        msy_replica_collection(at->replica, at->space, name, false, &collection);
    if (status != MESHSYNC_OK || collection->type == 0) { /* No read shows it. */
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    status = msy_writeset_leaf(&at->replica->set, at->space->number, collection->number, op->path,
                               &leaf);
    if (status != MESHSYNC_OK || msy_leaf_find(&leaf->leaf, lsn, index) < 0) {
        return status;
    }
    uint8_t context[4 * MSY_VARINT_BYTES_MAX];
    size_t len = msy_put_varint(context, MSY_OP_ERASE);
    len += msy_put_varint(context + len, INT64_MAX); /* Whatever was written beside it since. */
    len += msy_put_varint(context + len, lsn);
    len += msy_put_varint(context + len, index);
    const struct msy_intent intent = {.type = MSY_INTENT_EXACT,
                                      .exact = true,
                                      .collection = name,
                                      .path = op->path,
                                      .payload = msy_bytes(msy_commit_nil, 1),
                                      .context = msy_bytes(context, len)};
    expire_take_room(at, EXPIRE_DELETE_BYTES + 2 * op->path.len);
    status = msy_request_add(&at->request, &intent);
    return status == MESHSYNC_OK && at->request.intents_count >= EXPIRE_CHANGE_OPS
               ? expire_commit(at)
               : status;
}

/* Deletes what is due of the change at hand, and plans the next look at it. */
static meshsync_status expire_ops(struct expire *at, uint64_t lsn, uint32_t record_flags)
{
    uint64_t next_ms = UINT64_MAX;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < at->change.ops_count && status == MESHSYNC_OK; i++) {
        meshsync_bytes payload = at->change.ops[i].payload;
        const uint64_t due_ms =
            at->change.ops[i].kind == MSY_OP_VALUE ? msy_timed_open(&payload) : 0;
        if (due_ms > at->now_ms || (due_ms != 0 && !expire_has_room(at))) {
            next_ms = due_ms < next_ms ? due_ms : next_ms;
        } else if (due_ms != 0) {
            status = expire_op(at, lsn, i);
        }
    }
    at->ops += at->change.ops_count;
    return status == MESHSYNC_OK && next_ms != UINT64_MAX
               ? msy_due_plan(at->replica, lsn, next_ms, record_flags)
               : status;
}

/* ---- One row of the queue ---- */

/* E_REFUSED: this device may not delete in the space, or not yet. */
static meshsync_status expire_enter(struct expire *at, struct msy_space_state *space)
{
    struct msy_access access = {.member = true, .actions = MSY_ACTIONS_ALL};
    meshsync_status status = space != at->space ? expire_commit(at) : MESHSYNC_OK;
    at->space = space;
    if (status == MESHSYNC_OK && space->row.version == 2) {
        status = msy_standing_now(at->replica, space, msy_identity_public(at->replica->identity),
                                  &access);
    }
    const bool may = !space->row.left && !space->row.joining && access.member &&
                     (access.actions & MSY_ACTION_DELETE) != 0;
    return status == MESHSYNC_OK && !may ? MESHSYNC_E_REFUSED : status;
}

/* Reads the change at an LSN. E_NOT_FOUND: it was forgotten, or erased with its space. */
static meshsync_status expire_load(struct expire *at, uint64_t lsn, struct msy_record *record)
{
    meshsync_status status = msy_history_record(at->replica->txn, lsn, record);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const struct msy_space_state *space = msy_replica_space(at->replica, record->space);
    if (msy_record_forgotten(record) || space == NULL || space->erased) {
        return MESHSYNC_E_NOT_FOUND;
    }
    msy_buf_reset(&at->bytes);
    status = msy_buf_append(&at->bytes, record->change.data, record->change.len);
    if (status == MESHSYNC_OK) {
        status = msy_change_parse(&at->change, msy_buf_bytes(&at->bytes), NULL);
    }
    return status == MESHSYNC_E_PROTOCOL ? MESHSYNC_E_STORE_CORRUPT : status;
}

/* Is a value of the change at hand still there? Of one that others have deleted nothing is left to
 * wait for. */
static meshsync_status expire_lives(struct expire *at, uint64_t lsn, bool *lives)
{
    meshsync_status status = MESHSYNC_OK;
    *lives = false;
    for (uint32_t i = 0; i < at->change.ops_count && !*lives && status == MESHSYNC_OK; i++) {
        const struct msy_op *op = &at->change.ops[i];
        meshsync_bytes payload = op->payload;
        struct msy_ws_leaf *leaf = NULL;
        uint32_t collection = 0;
        if (msy_timed_open(&payload) == 0) {
            continue;
        }
        status = msy_control_number(at->replica->txn, at->space->number,
                                    at->change.collections[op->collection], &collection);
        if (status == MESHSYNC_OK) {
            status = msy_writeset_leaf(&at->replica->set, at->space->number, collection, op->path,
                                       &leaf);
        }
        *lives = status == MESHSYNC_OK && msy_leaf_find(&leaf->leaf, lsn, i) >= 0;
    }
    at->ops += at->change.ops_count;
    return status;
}

static meshsync_status expire_row(struct expire *at, struct msy_due due)
{
    struct msy_record record;
    bool again = true; /* A damaged record comes back from a peer. */
    at->ops += 1;
    meshsync_status status = msy_due_drop(at->replica->txn, due);
    if (status == MESHSYNC_OK) {
        status = expire_load(at, due.lsn, &record);
    }
    if (status == MESHSYNC_OK) {
        status = expire_enter(at, msy_replica_space(at->replica, record.space));
        if (status == MESHSYNC_OK) {
            return expire_ops(at, due.lsn, record.flags);
        }
        if (status != MESHSYNC_E_REFUSED) {
            return status;
        }
        status = expire_lives(at, due.lsn, &again);
    }
    if (status == MESHSYNC_E_NOT_FOUND || (status == MESHSYNC_OK && !again)) {
        return MESHSYNC_OK;
    }
    due.at_ms = at->now_ms + EXPIRE_RETRY_MS;
    return status == MESHSYNC_OK || status == MESHSYNC_E_STORE_CORRUPT
               ? msy_due_add(at->replica->txn, due)
               : status;
}

static meshsync_status expire_all(struct expire *at, struct msy_due due)
{
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && due.at_ms <= at->now_ms && at->ops < EXPIRE_TICK_OPS &&
           expire_has_room(at)) {
        status = expire_row(at, due);
        if (status == MESHSYNC_OK) {
            status = msy_due_first(at->replica->txn, &due);
        }
    }
    return status == MESHSYNC_OK || status == MESHSYNC_E_END ? expire_commit(at) : status;
}

meshsync_status msy_expire_tick(struct msy_replica *replica)
{
    const uint64_t now_ms = expire_horizon(replica);
    struct msy_due due;
    if (!msy_store_timed(replica->txn) || msy_store_doubted(replica->store) != 0) {
        return MESHSYNC_OK; /* A damaged leaf would fail the ticks that repair it. */
    }
    meshsync_status status = msy_due_first(replica->txn, &due);
    if (status != MESHSYNC_OK || due.at_ms > now_ms) {
        return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
    }
    const uint64_t spare_bytes = msy_store_spare(replica->txn);
    struct expire *at = spare_bytes > EXPIRE_CHANGE_BYTES
                            ? (struct expire *)msy_new(replica->alloc, sizeof *at)
                            : NULL;
    if (at == NULL) {
        return MESHSYNC_OK; /* At another tick. */
    }
    at->spare_bytes = spare_bytes;
    at->replica = replica;
    at->now_ms = now_ms;
    msy_request_init(&at->request, replica->alloc);
    msy_buf_init(&at->bytes, replica->alloc, MSY_CHANGE_BYTES_MAX);
    msy_change_init(&at->change, replica->alloc);
    msy_store_use_reserve(replica->txn);
    replica->swept = true;
    status = expire_all(at, due);
    msy_change_fini(&at->change);
    msy_buf_fini(&at->bytes);
    msy_request_fini(&at->request);
    msy_free(replica->alloc, at, sizeof *at);
    return status;
}

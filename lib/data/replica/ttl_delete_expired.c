/* SPDX-License-Identifier: Apache-2.0 */
/* Processes the expiry queue on each tick, and commits deletes for the values that have expired. */
#include "replica/ttl_delete_expired.h"

#include "replica/access_update.h"
#include "replica/commit.h"
#include "replica/common.h"
#include "replica/intent.h"
#include "replica/ttl_late_policy.h"
#include "replica/ttl_schedule.h"

enum {
    TTL_TICK_OPS = 16384,    /* A tick stops taking entries from the queue after examining this many
                                ops. */
    TTL_CHANGE_OPS = 4096,   /* Maximum number of deletes in one change. */
    TTL_RETRY_MS = 3600000,  /* Delay before retrying a change that could not be processed. */
    TTL_DELETE_BYTES = 256,  /* Maximum store growth per delete, excluding its path. */
    TTL_CHANGE_BYTES = 2048, /* Maximum store growth per change, excluding its deletes. */
    /* If the clock jumps forward by more than TTL_JUMP_MS, no values expire for the next
     * TTL_JUMP_TICKS ticks, unless peers confirm the time. This prevents a briefly wrong clock from
     * deleting values early. */
    TTL_JUMP_MS = 3600000,
    TTL_JUMP_TICKS = 60
};

/* The commit's metadata: {"why": "expired"} in msgpack. */
static const uint8_t ttl_meta[] = {0x81, 0xa3, 'w', 'h', 'y', 0xa7, 'e',
                                   'x',  'p',  'i', 'r', 'e', 'd'};

struct ttl_run {
    struct msy_replica *replica;
    uint64_t now_ms;
    uint32_t ops;                  /* Number of ops examined in this tick. */
    uint64_t spare_bytes;          /* Store space left for deletes, after the reserve for
                                      compaction. */
    struct msy_space_state *space; /* The space of `request`. */
    struct msy_request request;
    struct msy_buf bytes; /* Copy of the current change; a write invalidates borrowed bytes. */
    struct msy_change change;
};

bool msy_ttl_is_sweep(struct msy_replica *replica, const struct msy_record *record)
{
    struct msy_change_header *header = &replica->scratch_header;
    const uint8_t *signature = NULL;
    meshsync_bytes head, body;
    return (record->flags & MSY_RECORD_EXACT) != 0 &&
           msy_change_parse_header(record->change, header, &head, &signature, &body) ==
               MESHSYNC_OK &&
           msy_bytes_equal(header->meta, msy_bytes(ttl_meta, sizeof ttl_meta));
}

/* ---- Time ---- */

/* Returns the latest expiry time that may be acted on now, or 0 if the clock is not trusted. */
static uint64_t ttl_horizon(struct msy_replica *replica)
{
    struct msy_clock_trust *ticking = replica->ticking;
    const uint64_t before_ms =
        ticking->last_ms != 0 ? ticking->last_ms : msy_hlc_ms(replica->hlc.last);
    if (replica->now_ms > before_ms + TTL_JUMP_MS) {
        ticking->untrusted_ticks = TTL_JUMP_TICKS;
    }
    ticking->last_ms = replica->now_ms;
    ticking->untrusted_ticks -= ticking->untrusted_ticks > 0 ? 1 : 0;
    const bool trusted = ticking->untrusted_ticks == 0 || replica->peers_agree;
    return trusted && !msy_replica_is_ahead(replica) ? replica->now_ms : 0;
}

/* ---- Deleting ---- */

static bool ttl_has_space(const struct ttl_run *at)
{
    return at->spare_bytes > TTL_CHANGE_BYTES;
}

static void ttl_spend_bytes(struct ttl_run *at, uint64_t bytes)
{
    at->spare_bytes -= bytes < at->spare_bytes ? bytes : at->spare_bytes;
}

static meshsync_status ttl_commit(struct ttl_run *at)
{
    struct msy_tip tip;
    if (at->request.intents_count == 0) {
        return MESHSYNC_OK;
    }
    ttl_spend_bytes(at, TTL_CHANGE_BYTES);
    at->request.meta = msy_bytes(ttl_meta, sizeof ttl_meta);
    meshsync_status status = msy_commit_own(at->replica, at->space, &at->request, &tip);
    msy_request_reset(&at->request);
    return status;
}

/* Gets the expiry time of op `index` of the current change, or 0 if it has none. */
static meshsync_status ttl_due(const struct ttl_run *at, uint64_t lsn, uint32_t index,
                               uint32_t record_flags, uint64_t *due_ms)
{
    const struct msy_op *op = &at->change.ops[index];
    meshsync_bytes payload = op->payload;
    *due_ms = op->kind == MSY_OP_VALUE ? msy_timed_open(&payload) : 0;
    if (op->kind != MSY_OP_VALUE || *due_ms != 0 || (record_flags & MSY_RECORD_LOCAL) == 0) {
        return MESHSYNC_OK;
    }
    const meshsync_status status =
        msy_late_ttl_due(at->replica->txn, at->space->number, &at->change, lsn, index, due_ms);
    if (status != MESHSYNC_E_STORE_CORRUPT) {
        return status;
    }
    *due_ms = at->now_ms + TTL_RETRY_MS; /* The policy may be repaired by then. */
    return MESHSYNC_OK;
}

/* Adds a delete to the request for the value written by op `index` of the change at `lsn`. Does
 * nothing if the value is no longer live. Sets *later if it is an edit that outlasts its time. */
static meshsync_status ttl_op(struct ttl_run *at, uint64_t lsn, uint32_t index, bool *later)
{
    const struct msy_op *op = &at->change.ops[index];
    const meshsync_bytes name = at->change.collections[op->collection];
    struct msy_collection_state *collection = NULL;
    struct msy_ws_leaf *leaf = NULL;
    meshsync_status status =
        msy_replica_collection(at->replica, at->space, name, false, &collection);
    if (status != MESHSYNC_OK || collection->type == 0) { /* Without a schema, the value is
                                                             unreadable anyway. */
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    status = msy_writeset_leaf(&at->replica->set, at->space->number, collection->number, op->path,
                               &leaf);
    const int64_t position = status == MESHSYNC_OK ? msy_leaf_find(&leaf->leaf, lsn, index) : -1;
    meshsync_bytes payload = op->payload;
    bool expired = position >= 0;
    if (expired && msy_timed_open(&payload) != 0) {
        status = msy_leaf_entry_expired(at->replica->txn, msy_bytes(leaf->key, leaf->key_len),
                                        &leaf->leaf, (uint32_t)position, at->now_ms, &expired);
        *later = !expired;
    }
    if (!expired) {
        return status;
    }
    uint8_t context[4 * MSY_VARINT_BYTES_MAX];
    size_t len = msy_put_varint(context, MSY_OP_ERASE);
    len += msy_put_varint(context + len, INT64_MAX); /* Use the maximum LSN, so that later writes do
                                                        not cause a conflict. */
    len += msy_put_varint(context + len, lsn);
    len += msy_put_varint(context + len, index);
    const struct msy_intent intent = {.type = MSY_INTENT_EXACT,
                                      .exact = true,
                                      .collection = name,
                                      .path = op->path,
                                      .payload = msy_bytes(msy_commit_nil, 1),
                                      .context = msy_bytes(context, len)};
    ttl_spend_bytes(at, TTL_DELETE_BYTES + 2 * op->path.len);
    status = msy_request_add(&at->request, &intent);
    return status == MESHSYNC_OK && at->request.intents_count >= TTL_CHANGE_OPS ? ttl_commit(at)
                                                                                : status;
}

/* Deletes the expired values of the current change, and schedules its next expiry check. */
static meshsync_status ttl_ops(struct ttl_run *at, uint64_t lsn, uint32_t record_flags)
{
    uint64_t next_ms = UINT64_MAX;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < at->change.ops_count && status == MESHSYNC_OK; i++) {
        uint64_t due_ms = 0;
        status = ttl_due(at, lsn, i, record_flags, &due_ms);
        if (due_ms > at->now_ms || (due_ms != 0 && !ttl_has_space(at))) {
            next_ms = due_ms < next_ms ? due_ms : next_ms;
        } else if (due_ms != 0) {
            bool later = false;
            status = ttl_op(at, lsn, i, &later);
            next_ms =
                later && at->now_ms + TTL_RETRY_MS < next_ms ? at->now_ms + TTL_RETRY_MS : next_ms;
        }
    }
    at->ops += at->change.ops_count;
    return status == MESHSYNC_OK && next_ms != UINT64_MAX
               ? msy_ttl_schedule(at->replica, lsn, next_ms, record_flags)
               : status;
}

/* ---- Processing one queue entry ---- */

/* Switches the request to `space`. Returns E_REFUSED if this device currently lacks permission to
 * delete in that space. */
static meshsync_status ttl_select_space(struct ttl_run *at, struct msy_space_state *space)
{
    struct msy_access access = {.member = true, .actions = MSY_ACTIONS_ALL};
    meshsync_status status = space != at->space ? ttl_commit(at) : MESHSYNC_OK;
    at->space = space;
    if (space->hidden) { /* Its values expire after the swap. */
        return status == MESHSYNC_OK ? MESHSYNC_E_REFUSED : status;
    }
    if (status == MESHSYNC_OK && space->row.version >= 2) {
        status =
            msy_authz_now(at->replica, space, msy_identity_public(at->replica->identity), &access);
    }
    const bool may = !space->row.left && !space->row.joining && access.member &&
                     (access.actions & MSY_ACTION_DELETE) != 0;
    return status == MESHSYNC_OK && !may ? MESHSYNC_E_REFUSED : status;
}

/* Reads the change at `lsn`. Returns E_NOT_FOUND if the change was compacted or its space was
 * erased. */
static meshsync_status ttl_load(struct ttl_run *at, uint64_t lsn, struct msy_record *record)
{
    meshsync_status status = msy_history_record(at->replica->txn, lsn, record);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const struct msy_space_state *space = msy_replica_space(at->replica, record->space);
    if (msy_record_is_stub(record) || space == NULL || space->erased) {
        return MESHSYNC_E_NOT_FOUND;
    }
    msy_buf_reset(&at->bytes);
    status = msy_buf_append(&at->bytes, record->change.data, record->change.len);
    if (status == MESHSYNC_OK) {
        status = msy_change_parse(&at->change, msy_buf_bytes(&at->bytes), NULL);
    }
    return status == MESHSYNC_E_PROTOCOL ? MESHSYNC_E_STORE_CORRUPT : status;
}

/* Sets *live if the current change still has a live value with a TTL. If peers have deleted all
 * such values, the change needs no further check. */
static meshsync_status ttl_has_live(struct ttl_run *at, uint64_t lsn, uint32_t record_flags,
                                    bool *live)
{
    meshsync_status status = MESHSYNC_OK;
    *live = false;
    for (uint32_t i = 0; i < at->change.ops_count && !*live && status == MESHSYNC_OK; i++) {
        const struct msy_op *op = &at->change.ops[i];
        struct msy_ws_leaf *leaf = NULL;
        uint32_t collection = 0;
        uint64_t due_ms = 0;
        status = ttl_due(at, lsn, i, record_flags, &due_ms);
        if (due_ms == 0) {
            continue;
        }
        status = msy_control_number(at->replica->txn, at->space->number,
                                    at->change.collections[op->collection], &collection);
        if (status == MESHSYNC_OK) {
            status = msy_writeset_leaf(&at->replica->set, at->space->number, collection, op->path,
                                       &leaf);
        }
        *live = status == MESHSYNC_OK && msy_leaf_find(&leaf->leaf, lsn, i) >= 0;
    }
    at->ops += at->change.ops_count;
    return status;
}

static meshsync_status ttl_row(struct ttl_run *at, struct msy_ttl_entry due)
{
    struct msy_record record;
    bool again = true; /* If the record is damaged, retry later, after a peer has repaired it. */
    at->ops += 1;
    meshsync_status status = msy_ttl_queue_drop(at->replica->txn, due);
    if (status == MESHSYNC_OK) {
        status = ttl_load(at, due.lsn, &record);
    }
    if (status == MESHSYNC_OK) {
        status = ttl_select_space(at, msy_replica_space(at->replica, record.space));
        if (status == MESHSYNC_OK) {
            return ttl_ops(at, due.lsn, record.flags);
        }
        if (status != MESHSYNC_E_REFUSED) {
            return status;
        }
        status = ttl_has_live(at, due.lsn, record.flags, &again);
    }
    if (status == MESHSYNC_E_NOT_FOUND || (status == MESHSYNC_OK && !again)) {
        return MESHSYNC_OK;
    }
    due.at_ms = at->now_ms + TTL_RETRY_MS;
    return status == MESHSYNC_OK || status == MESHSYNC_E_STORE_CORRUPT
               ? msy_ttl_queue_add(at->replica->txn, due)
               : status;
}

static meshsync_status ttl_all(struct ttl_run *at, struct msy_ttl_entry due)
{
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && due.at_ms <= at->now_ms && at->ops < TTL_TICK_OPS &&
           ttl_has_space(at)) {
        status = ttl_row(at, due);
        if (status == MESHSYNC_OK) {
            status = msy_ttl_queue_first(at->replica->txn, &due);
        }
    }
    return status == MESHSYNC_OK || status == MESHSYNC_E_END ? ttl_commit(at) : status;
}

meshsync_status msy_ttl_tick(struct msy_replica *replica)
{
    const uint64_t now_ms = ttl_horizon(replica);
    struct msy_ttl_entry due;
    if (msy_store_flagged_space(replica->store) != 0) {
        return MESHSYNC_OK; /* Expire nothing during a repair. A damaged leaf could fail the tick,
                               which would block the repair. */
    }
    meshsync_status status = msy_late_ttl_tick(replica);
    if (status != MESHSYNC_OK || !msy_store_timed(replica->txn)) {
        return status;
    }
    status = msy_ttl_queue_first(replica->txn, &due);
    if (status != MESHSYNC_OK || due.at_ms > now_ms) {
        return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
    }
    const uint64_t spare_bytes = msy_store_spare(replica->txn);
    struct ttl_run *at = spare_bytes > TTL_CHANGE_BYTES
                             ? (struct ttl_run *)msy_new(replica->alloc, sizeof *at)
                             : NULL;
    if (at == NULL) {
        return MESHSYNC_OK; /* Retry on a later tick. */
    }
    at->spare_bytes = spare_bytes;
    at->replica = replica;
    at->now_ms = now_ms;
    msy_request_init(&at->request, replica->alloc);
    msy_buf_init(&at->bytes, replica->alloc, MSY_CHANGE_BYTES_MAX);
    msy_change_init(&at->change, replica->alloc);
    msy_store_use_reserve(replica->txn);
    replica->swept = true;
    status = ttl_all(at, due);
    msy_change_fini(&at->change);
    msy_buf_fini(&at->bytes);
    msy_request_fini(&at->request);
    msy_free(replica->alloc, at, sizeof *at);
    return status;
}

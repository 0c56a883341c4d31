/* SPDX-License-Identifier: Apache-2.0 */
#include "state/key_history.h"

#include "access/access.h"
#include "access/device_name.h"
#include "base/array.h"
#include "base/error.h"
#include "base/path.h"
#include "leaf/control.h"
#include "log/log.h"
#include "state/state.h"
#include "wire/value.h"

/* ---- The heap: the greatest LSN is at its top ---- */

static meshsync_status trace_push(struct msy_trace *trace, uint64_t lsn)
{
    uint32_t at = trace->lsns_count;
    if (lsn == 0) {
        return MESHSYNC_OK;
    }
    if (at >= MSY_TRACE_PATHS_MAX) {
        return MESHSYNC_E_LIMIT;
    }
    if (!msy_array_grow(trace->alloc, &trace->lsns, &trace->lsns_cap, at + 1,
                        sizeof *trace->lsns)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    while (at > 0 && trace->lsns[(at - 1) / 2] < lsn) {
        trace->lsns[at] = trace->lsns[(at - 1) / 2];
        at = (at - 1) / 2;
    }
    trace->lsns[at] = lsn;
    trace->lsns_count += 1;
    return MESHSYNC_OK;
}

static void trace_pop(struct msy_trace *trace)
{
    uint64_t *lsns = trace->lsns;
    uint32_t count = trace->lsns_count - 1;
    uint64_t last = lsns[count];
    uint32_t at = 0;
    for (;;) {
        uint32_t child = 2 * at + 1;
        child += child + 1 < count && lsns[child + 1] > lsns[child] ? 1 : 0;
        if (child >= count || lsns[child] <= last) {
            break;
        }
        lsns[at] = lsns[child];
        at = child;
    }
    lsns[at] = last;
    trace->lsns_count = count;
}

/* ---- Opening ---- */

/* Puts in who wrote the leaf at a key last. */
static meshsync_status trace_leaf(struct msy_trace *trace, struct msy_store_txn *txn,
                                  struct msy_leaf *leaf, meshsync_bytes key, meshsync_bytes value)
{
    meshsync_status status = msy_store_doubt_leaf(txn, key, msy_leaf_read(leaf, key, value));
    if (status == MESHSYNC_OK) {
        status = trace_push(trace, leaf->last_lsn);
    }
    /* A forgotten change says no more who wrote the path before, and that may live still. */
    const uint32_t count = msy_store_forgot(txn) ? leaf->entries_count : 0;
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        const uint64_t lsn = leaf->entries[i].lsn;
        status = lsn != leaf->last_lsn ? trace_push(trace, lsn) : status;
    }
    return status;
}

static meshsync_status trace_leaves(struct msy_trace *trace, struct msy_store_txn *txn,
                                    struct msy_leaf *leaf, uint32_t collection)
{
    uint8_t bytes[MSY_KEY_BYTES_MAX];
    meshsync_bytes path = msy_bytes(trace->path, trace->path_len);
    struct msy_store_each row = {.txn = txn,
                                 .table = MSY_TABLE_STATE,
                                 .prefix = msy_key_state(bytes, trace->space, collection, path)};
    meshsync_status status = MESHSYNC_OK;
    while (msy_store_each(&row)) {
        row.status = trace_leaf(trace, txn, leaf, row.key, row.value);
    }
    status = row.status;
    /* The paths above: whatever was removed there is gone here, too. */
    for (size_t len = msy_path_first_bytes(path); len < path.len && status == MESHSYNC_OK;
         len += msy_path_first_bytes(msy_bytes(path.data + len, path.len - len))) {
        meshsync_bytes value;
        meshsync_bytes key =
            msy_key_state(bytes, trace->space, collection, msy_bytes(path.data, len));
        status = msy_store_get(txn, MSY_TABLE_STATE, key, &value);
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK
                 : status == MESHSYNC_OK        ? trace_leaf(trace, txn, leaf, key, value)
                                                : status;
    }
    return status;
}

meshsync_status msy_trace_init(struct msy_trace *trace, struct msy_alloc *alloc,
                               const struct msy_trace_of *of, meshsync_error *error)
{
    struct msy_schema schema;
    struct msy_leaf leaf;
    memset(trace, 0, sizeof *trace);
    trace->alloc = alloc;
    trace->space = of->space;
    memcpy(trace->path, of->path.data, of->path.len);
    trace->path_len = of->path.len;
    msy_buf_init(&trace->copy, alloc, MSY_CHANGE_BYTES_MAX);
    msy_back_init(&trace->back, alloc, of->txn, of->space);
    trace->back.copy = &trace->copy;
    msy_lineage_init(&trace->room, alloc);
    trace->lineage.size = sizeof trace->lineage;
    meshsync_status status = msy_schema_find(of->txn, of->space, of->collection, &schema);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND
                   ? msy_fail(error, status, "there is no collection \"%.*s\"",
                              (int)of->collection.len, (const char *)of->collection.data)
                   : msy_fail(error, status, "the collection's schema cannot be read");
    }
    memcpy(trace->collection, schema.name, sizeof trace->collection);
    if (schema.collection == 0) {
        return MESHSYNC_OK; /* Nothing was written to it yet. */
    }
    msy_leaf_init(&leaf, alloc);
    status = trace_leaves(trace, of->txn, &leaf, schema.collection);
    msy_leaf_fini(&leaf);
    if (status == MESHSYNC_E_LIMIT) {
        return msy_fail(error, status,
                        "more than %d paths lie below this one: ask for the history of one of them",
                        MSY_TRACE_PATHS_MAX);
    }
    return status == MESHSYNC_OK
               ? status
               : msy_fail(error, status, "the history of the path cannot be read");
}

void msy_trace_fini(struct msy_trace *trace)
{
    msy_back_fini(&trace->back);
    msy_buf_fini(&trace->copy);
    msy_lineage_fini(&trace->room);
    msy_free(trace->alloc, trace->lsns, trace->lsns_cap * sizeof *trace->lsns);
    msy_free(trace->alloc, trace->ops, trace->ops_cap * sizeof *trace->ops);
}

/* ---- Reading ---- */

static meshsync_status trace_tell(struct msy_trace *trace, const struct msy_back_change *found,
                                  const struct msy_back_op *at)
{
    struct msy_back_said said;
    if (!msy_array_grow(trace->alloc, &trace->ops, &trace->ops_cap, trace->ops_count + 1,
                        sizeof *trace->ops)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    meshsync_history_op *told = &trace->ops[trace->ops_count];
    memset(told, 0, sizeof *told);
    msy_back_read(found, at, &said);
    told->key = said.path;
    told->type = at->blank ? MESHSYNC_EVENT_ERASED : msy_feed_type(said.kind, false);
    if (said.kind == MSY_OP_VALUE || said.kind == MSY_OP_ADD) {
        (void)msy_value_show(said.payload, &told->value);
    }
    trace->ops_count += 1;
    return MESHSYNC_OK;
}

/* Notes who wrote the path before. That takes the place of the change that was told, so that there
 * is room for it. */
static meshsync_status trace_follow(struct msy_trace *trace, const struct msy_back_change *found,
                                    const struct msy_back_op *at)
{
    (void)found;
    return trace_push(trace, at->before);
}

typedef meshsync_status (*trace_fn)(struct msy_trace *trace, const struct msy_back_change *found,
                                    const struct msy_back_op *at);

/* The ops of a change at and below the path, and those above it: of these only some concern the
 * path, but their history must be followed. */
static meshsync_status trace_visit(struct msy_trace *trace, const struct msy_back_change *found,
                                   trace_fn visit)
{
    meshsync_bytes collection = msy_key_name(trace->collection);
    meshsync_bytes path = msy_bytes(trace->path, trace->path_len);
    const struct msy_back_op *ops = NULL;
    uint32_t count = 0;
    meshsync_status status = MESHSYNC_OK;
    for (size_t len = msy_path_first_bytes(path); len < path.len && status == MESHSYNC_OK;
         len += msy_path_first_bytes(msy_bytes(path.data + len, path.len - len))) {
        msy_back_ops(found, collection, msy_bytes(path.data, len), &ops, &count);
        for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
            struct msy_back_said said;
            msy_back_read(found, &ops[i], &said);
            status = said.kind == MSY_OP_CLEAR || visit == trace_follow
                         ? visit(trace, found, &ops[i])
                         : status;
        }
    }
    msy_back_below(found, collection, path, &ops, &count);
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = visit(trace, found, &ops[i]);
    }
    return status;
}

/* Reads the header of a change, and who made it, when and why. */
static meshsync_status trace_read(struct msy_trace *trace, struct msy_store_txn *txn,
                                  const struct msy_back_change *found, struct msy_tip *tip,
                                  struct msy_epoch *epoch)
{
    struct msy_change_header *header = &trace->back.parsed->header;
    meshsync_bytes header_bytes;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    meshsync_status status =
        msy_change_parse_header(found->bytes, header, &header_bytes, &signature, &body);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_history_epoch(txn, trace->space, &found->actor, epoch);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_history_name(txn, trace->space, tip);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_device_name(txn, trace->space, epoch->device, trace->device_name);
    return status == MESHSYNC_OK ? msy_lineage_read(&trace->room, header->meta, &trace->lineage)
                                 : status;
}

static meshsync_status trace_fill(struct msy_trace *trace, struct msy_store_txn *txn,
                                  const struct msy_back_change *found,
                                  meshsync_history_change *change)
{
    const struct msy_change_header *header = &trace->back.parsed->header;
    struct msy_epoch epoch;
    struct msy_tip tip = {.actor = found->actor, .seq = found->seq};
    memcpy(tip.hash, found->hash, sizeof tip.hash);
    meshsync_status status = trace_read(trace, txn, found, &tip, &epoch);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    memset(change, 0, sizeof *change);
    change->size = sizeof *change;
    change->hlc = header->hlc;
    change->lsn = found->lsn;
    change->device_name = trace->device_name;
    change->lineage = &trace->lineage;
    change->ops = trace->ops;
    change->ops_count = trace->ops_count;
    memcpy(change->actor, found->actor.id, sizeof change->actor);
    memcpy(change->device, epoch.device, sizeof change->device);
    change->local = found->local ? 1 : 0;
    change->excluded = found->counts ? 0 : 1;
    return msy_token_make(&tip, 1, &change->version);
}

meshsync_status msy_trace_next(struct msy_trace *trace, struct msy_store_txn *txn,
                               meshsync_history_change *change, meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    trace->back.txn = txn;
    trace->ops_count = 0;
    while (status == MESHSYNC_OK && trace->ops_count == 0) {
        struct msy_back_change *found = NULL;
        if (trace->lsns_count == 0) {
            return MESHSYNC_E_END;
        }
        /* Until all of it is told the change stays at the top, so that the call can be repeated. */
        const uint64_t lsn = trace->lsns[0];
        status = msy_back_change(&trace->back, lsn, &found);
        if (status == MESHSYNC_OK) {
            status = trace_visit(trace, found, trace_tell);
        }
        if (status == MESHSYNC_OK && trace->ops_count > 0) {
            status = trace_fill(trace, txn, found, change);
        }
        while (status == MESHSYNC_OK && trace->lsns_count > 0 && trace->lsns[0] == lsn) {
            trace_pop(trace);
        }
        if (status == MESHSYNC_OK) {
            status = trace_visit(trace, found, trace_follow);
        }
    }
    return status == MESHSYNC_OK
               ? status
               : msy_fail(error, status, "a change of the path's history cannot be read");
}

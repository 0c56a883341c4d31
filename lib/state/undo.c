/* SPDX-License-Identifier: Apache-2.0 */
#include "state/undo.h"

#include "base/path.h"
#include "state/control.h"
#include "state/undo_path.h"

static bool undo_counts(const void *user, uint64_t lsn, bool holds)
{
    return holds && !msy_undo_has((const struct msy_undo *)user, lsn);
}

/* ---- One path ---- */

static meshsync_status undo_enter(struct msy_undo_path *at, meshsync_bytes key)
{
    const uint32_t number = msy_get_be32(key.data + 4);
    meshsync_bytes name;
    at->key = key;
    at->path = msy_bytes(key.data + MSY_STATE_PREFIX_BYTES, key.len - MSY_STATE_PREFIX_BYTES);
    at->effect = (struct msy_undo_effect){.changed = false};
    if (number == at->collection) {
        return MESHSYNC_OK;
    }
    at->collection = 0;
    meshsync_status status = msy_control_name(at->txn, at->undo->space, number, &name);
    if (status == MESHSYNC_OK) {
        status = msy_schema_find(at->txn, at->undo->space, name, &at->schema);
    }
    at->collection = status == MESHSYNC_OK ? number : 0;
    return status;
}

/* What stands at a path that was touched, and where nothing was to be done. */
struct undo_newest {
    bool touched;
    uint64_t lsn; /* The newest op that was not chosen; 0: none before a chosen one. */
};

static meshsync_status undo_look_newest(void *user, struct msy_undo_op *op, bool *stop)
{
    struct undo_newest *newest = (struct undo_newest *)user;
    newest->touched = op->chosen;
    newest->lsn = newest->lsn == 0 && !op->chosen ? op->change->lsn : newest->lsn;
    *stop = op->chosen;
    return MESHSYNC_OK;
}

static meshsync_status undo_tell(struct msy_undo_path *at, struct msy_undo_told *told)
{
    struct undo_newest newest = {.lsn = 0};
    bool undone = false;
    told->lost += at->effect.lost ? 1 : 0;
    if (at->effect.changed) {
        told->changed += 1;
        told->restored += at->effect.restored ? 1 : 0;
        told->added += at->effect.added ? 1 : 0;
        return MESHSYNC_OK;
    }
    meshsync_status status =
        msy_undo_ops(at, at->path, at->now.last_lsn, at->undo->from, undo_look_newest, &newest);
    if (status == MESHSYNC_OK && newest.touched && newest.lsn != 0) {
        status = msy_undo_wrote(at, newest.lsn, &undone);
        told->left += status == MESHSYNC_OK && !undone ? 1 : 0;
    }
    return status;
}

static meshsync_status undo_path(struct msy_undo_path *at, meshsync_bytes key, meshsync_bytes value,
                                 struct msy_undo_told *told)
{
    const size_t bytes = at->request->bytes.len;
    const uint32_t intents = at->request->intents_count;
    at->request_begun = intents;
    meshsync_status status = undo_enter(at, key);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status; /* No program knows it. */
    }
    status = msy_store_doubt_leaf(at->txn, key, msy_leaf_read(&at->now, key, value));
    if (status == MESHSYNC_OK && at->now.last_lsn < at->undo->from &&
        msy_path_first_bytes(at->path) == at->path.len) {
        return MESHSYNC_OK; /* Nobody touched it, and nothing is above it. */
    }
    if (status == MESHSYNC_OK) {
        status = msy_leaf_read(&at->then, key, value);
    }
    if (status == MESHSYNC_OK) {
        status = msy_without(&at->without, key, &at->then);
    }
    if (status == MESHSYNC_OK && at->now.last_lsn < at->undo->from &&
        !at->without.removals.undone) {
        return MESHSYNC_OK;
    }
    if (status == MESHSYNC_OK) {
        status = msy_undo_values(at);
    }
    if (status == MESHSYNC_OK) {
        status = msy_undo_counter(at);
    }
    if (status == MESHSYNC_E_LIMIT && intents > 0) { /* It belongs to the next change, whole. */
        at->request->bytes.len = bytes;
        at->request->intents_count = intents;
        return MESHSYNC_E_END;
    }
    return status == MESHSYNC_OK ? undo_tell(at, told) : status;
}

/* ---- A step ---- */

static meshsync_status undo_path_init(struct msy_undo_path *at, const struct msy_undo *undo,
                                      struct msy_store_txn *txn, struct msy_request *request)
{
    at->undo = undo;
    at->alloc = undo->alloc;
    at->txn = txn;
    at->request = request;
    msy_leaf_init(&at->now, undo->alloc);
    msy_leaf_init(&at->then, undo->alloc);
    msy_buf_init(&at->context, undo->alloc,
                 (size_t)MSY_CHANGE_KILLS_MAX * 2 * MSY_VARINT_BYTES_MAX);
    msy_buf_init(&at->payload, undo->alloc, MESHSYNC_VALUE_BYTES_MAX);
    at->header = (struct msy_change_header *)msy_new(undo->alloc, sizeof *at->header);
    meshsync_status status = msy_without_init(&at->without, undo->alloc, txn, undo->space);
    at->without.from = undo->from;
    at->without.counts = undo_counts;
    at->without.user = undo;
    if (status != MESHSYNC_OK || at->header == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    if (undo->from < at->without.past) {
        return MESHSYNC_E_FORGOTTEN; /* Since the changes were chosen. */
    }
    return msy_history_last_lsn(txn, &at->looked_lsn);
}

static void undo_path_free(struct msy_undo_path *at)
{
    struct msy_alloc *alloc = at->alloc;
    msy_without_fini(&at->without);
    if (at->has_seen) {
        msy_seen_fini(&at->seen);
    }
    msy_leaf_fini(&at->now);
    msy_leaf_fini(&at->then);
    msy_buf_fini(&at->context);
    msy_buf_fini(&at->payload);
    msy_free(alloc, at->header, sizeof *at->header);
    msy_free(alloc, at->dots.items, at->dots.cap * sizeof *at->dots.items);
    msy_free(alloc, at->killers.items, at->killers.cap * sizeof *at->killers.items);
    msy_free(alloc, at->later.items, at->later.cap * sizeof *at->later.items);
    msy_free(alloc, at, sizeof *at);
}

/* All paths at and below a place, from undo->next on. */
static meshsync_status undo_below(struct msy_undo *undo, struct msy_undo_path *at,
                                  meshsync_bytes prefix)
{
    struct msy_store_each row = {.txn = at->txn,
                                 .table = MSY_TABLE_STATE,
                                 .prefix = prefix,
                                 .from = msy_bytes(undo->next, undo->next_len)};
    bool full = false;
    while (msy_store_each(&row)) {
        row.status = undo_path(at, row.key, row.value, &undo->step);
        full = row.status == MESHSYNC_E_END;
        if (full) {
            memcpy(at->full_key, row.key.data, row.key.len);
            at->full_len = row.key.len;
        }
    }
    return row.status == MESHSYNC_OK && full ? MESHSYNC_E_END : row.status;
}

static meshsync_status undo_place(struct msy_undo *undo, struct msy_undo_path *at)
{
    const struct msy_undo_place *place = &undo->places[undo->place];
    const meshsync_bytes key = {undo->keys.data + place->at, place->len};
    meshsync_bytes value;
    at->full_len = 0;
    if (place->below) {
        return undo_below(undo, at, key);
    }
    meshsync_status status = msy_store_get(at->txn, MSY_TABLE_STATE, key, &value);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    return undo_path(at, key, value, &undo->step);
}

meshsync_status msy_undo_step(struct msy_undo *undo, struct msy_store_txn *txn,
                              struct msy_request *request)
{
    struct msy_undo_path *at = (struct msy_undo_path *)msy_new(undo->alloc, sizeof *at);
    if (at == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    undo->place_before = undo->place;
    undo->before_len = undo->next_len;
    memcpy(undo->before, undo->next, undo->next_len);
    memset(&undo->step, 0, sizeof undo->step);
    meshsync_status status = undo_path_init(at, undo, txn, request);
    while (status == MESHSYNC_OK && undo->place < undo->places_count) {
        status = undo_place(undo, at);
        undo->next_len = at->full_len;
        memcpy(undo->next, at->full_key, at->full_len);
        undo->place += status == MESHSYNC_OK ? 1 : 0;
    }
    undo_path_free(at);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

void msy_undo_done(struct msy_undo *undo)
{
    undo->told.changed += undo->step.changed;
    undo->told.restored += undo->step.restored;
    undo->told.left += undo->step.left;
    undo->told.lost += undo->step.lost;
    undo->told.added += undo->step.added;
    undo->ops_max =
        undo->ops_max > MESHSYNC_TXN_OPS_MAX / 2 ? MESHSYNC_TXN_OPS_MAX : undo->ops_max * 2;
}

void msy_undo_again(struct msy_undo *undo)
{
    undo->place = undo->place_before;
    undo->next_len = undo->before_len;
    memcpy(undo->next, undo->before, undo->before_len);
    undo->ops_max = undo->ops_max > 1 ? undo->ops_max / 2 : 1;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the steps of an undo. Each step replays the affected paths without the undone changes,
 * writes the differences and counts them for the report. */
#include "undo/undo.h"

#include "base/branch_records.h"
#include "base/path_encoding.h"
#include "leaf/control.h"
#include "state/point_read.h"
#include "undo/helpers.h"

static bool undo_includes(const void *user, uint64_t lsn, bool holds)
{
    return holds && !msy_undo_omits((const struct msy_undo *)user, lsn);
}

static meshsync_status undo_enter(struct msy_undo_path *at, meshsync_bytes key)
{
    const uint32_t number = msy_get_be32(key.data + 4);
    meshsync_bytes name;
    at->key = key;
    at->path = msy_bytes(key.data + MSY_STATE_PREFIX_BYTES, key.len - MSY_STATE_PREFIX_BYTES);
    at->effect = (struct msy_undo_effect){.changed = false};
    at->row.count = 0;
    at->row.path = at->path;
    at->row.lost = false;
    msy_arena_reset(&at->row.arena);
    if (number == at->collection) {
        return MESHSYNC_OK;
    }
    at->collection = 0;
    meshsync_status status = msy_control_name(at->txn, at->undo->space, number, &name);
    if (status == MESHSYNC_OK) {
        status = msy_schema_find(at->txn, at->undo->space, name, &at->schema);
    }
    at->collection = status == MESHSYNC_OK ? number : 0;
    at->row.last_writer_wins =
        at->schema.type == MESHSYNC_REGISTER && at->schema.view == MESHSYNC_VIEW_LWW;
    return status;
}

/* ---- Counters in maps ---- */

/* NOLINTBEGIN(readability-non-const-parameter): the signature is that of msy_undo_visit. */
/* Adds an op to at->later if it replaces a whole subtree and is not being undone. Only VALUE and
 * CLEAR ops replace a subtree. */
static meshsync_status undo_visit_replacing(void *user, struct msy_undo_op *op, bool *stop)
{
    struct msy_undo_path *at = (struct msy_undo_path *)user;
    (void)stop;
    return !op->omitted && (op->decoded.kind == MSY_OP_VALUE || op->decoded.kind == MSY_OP_CLEAR)
               ? msy_undo_dot_add(at, &at->later, op->change->lsn, 0)
               : MESHSYNC_OK;
}

/* Adds an undone counter reset to at->killers if the reset must remain in effect. This is the case
 * if a later write (listed in at->later) replaced the counter. The later write would have reset the
 * counter too, but skipped the reset because the counter was already empty. */
static meshsync_status undo_visit_kept(void *user, struct msy_undo_op *op, bool *stop)
{
    struct msy_undo_path *at = (struct msy_undo_path *)user;
    const uint64_t lsn = op->change->lsn;
    const bool resets =
        op->decoded.kind == MSY_OP_RESET ||
        (op->decoded.kind == MSY_OP_ADD && (op->decoded.kills_count > 0 || at->killers.count > 0));
    meshsync_status status = MESHSYNC_OK;
    bool seen = false;
    (void)stop;
    for (uint32_t i = 0;
         op->omitted && resets && i < at->later.count && !seen && status == MESHSYNC_OK; i++) {
        status = msy_undo_follows(at, at->later.items[i].lsn, lsn, &seen);
    }
    return seen ? msy_undo_dot_add(at, &at->killers, lsn, 0) : status;
}
/* NOLINTEND(readability-non-const-parameter) */

static void undo_toggle_kept(struct msy_undo_path *at, uint8_t flag)
{
    for (uint32_t i = 0; i < at->killers.count; i++) {
        uint8_t *flags = msy_undo_flags_at(at->undo, at->killers.items[i].lsn);
        *flags = (uint8_t)((*flags & ~MSY_UNDO_KEPT) | flag);
    }
}

static meshsync_status undo_replay(struct msy_undo_path *at, meshsync_bytes value)
{
    meshsync_status status = msy_leaf_read(&at->then, at->key, value);
    return status == MESHSYNC_OK ? msy_rewind(&at->rewind, at->key, &at->then) : status;
}

static meshsync_status undo_counter(struct msy_undo_path *at, meshsync_bytes value)
{
    meshsync_status status = MESHSYNC_OK;
    at->later.count = 0;
    at->killers.count = 0;
    if (at->schema.type == MESHSYNC_MAP) {
        status = msy_undo_ops_at(at, at->key, undo_visit_replacing, at);
        status = status == MESHSYNC_OK ? msy_undo_ops_above(at, undo_visit_replacing, at) : status;
        status = status == MESHSYNC_OK ? msy_undo_ops_at(at, at->key, undo_visit_kept, at) : status;
    }
    undo_toggle_kept(at, MSY_UNDO_KEPT);
    if (status == MESHSYNC_OK && at->killers.count > 0) {
        status = undo_replay(at, value);
    }
    at->effect.existed = at->effect.existed || msy_undo_has_counter(&at->now);
    status = status == MESHSYNC_OK ? msy_undo_counter(at) : status;
    undo_toggle_kept(at, 0);
    return status;
}

/* ---- Reporting ---- */

/* The facts about the current path's history that the report needs. */
struct undo_history {
    struct msy_undo *undo;
    uint64_t selected;  /* LSN of the newest op that is selected for undo, or 0. */
    uint64_t effective; /* LSN of the newest op that replaces the path's data and is not being
                           undone. Erasures are ignored. */
    bool value;         /* True if the op at the LSN in `effective` wrote a value. */
    uint64_t erasure;   /* LSN of the newest erasure. */
};

static meshsync_status undo_visit_history(void *user, struct msy_undo_op *op, bool *stop)
{
    struct undo_history *history = (struct undo_history *)user;
    struct msy_undo *undo = history->undo;
    const uint64_t lsn = op->change->lsn;
    const uint8_t flags = msy_undo_flags(undo, lsn);
    undo->switches = undo->switches || msy_undo_switches(undo, lsn);
    if ((flags & MSY_UNDO_SELECTED) != 0 && op->decoded.kind != MSY_OP_CLEAR &&
        history->selected == 0) {
        history->selected = lsn;
    }
    if ((flags & MSY_UNDO_ERASURE) != 0) {
        history->erasure = lsn > history->erasure ? lsn : history->erasure;
    } else if (!op->omitted && op->decoded.kind != MSY_OP_ADD && history->effective == 0) {
        history->effective = lsn;
        history->value = op->op->redacted || op->decoded.kind == MSY_OP_VALUE;
    }
    *stop = lsn < undo->from;
    return MESHSYNC_OK;
}

/* Adds one to the collection's count of removed paths, which the deletion guard checks. */
static meshsync_status undo_count_removal(struct msy_undo_path *at)
{
    struct msy_buf *removals = &at->undo->removals;
    struct msy_removal removal = {.count = 0};
    if (at->scalar_len > 0 && at->key.len > at->scalar_len &&
        memcmp(at->key.data, at->scalar, at->scalar_len) == 0) {
        return MESHSYNC_OK; /* Do not count a field that is replaced by a scalar at an ancestor
                               path. An ordinary put does not count such a field either. */
    }
    if (removals->len > 0) { /* Only the last entry can match, because paths are processed in
                                collection order. */
        memcpy(&removal, removals->data + removals->len - sizeof removal, sizeof removal);
    }
    const bool same = strcmp(removal.collection, at->schema.name) == 0;
    removals->len -= same ? sizeof removal : 0;
    removal.count = same ? removal.count + 1 : 1;
    memcpy(removal.collection, at->schema.name, sizeof removal.collection);
    return msy_buf_append(removals, &removal, sizeof removal);
}

static meshsync_status undo_report(struct msy_undo_path *at, struct msy_undo_report *report)
{
    const struct msy_undo_effect *effect = &at->effect;
    struct undo_history history = {.undo = at->undo};
    at->later.count = 0;
    meshsync_status status =
        msy_undo_ops(at, at->path, at->now.last_lsn, 0, undo_visit_history, &history);
    if (status == MESHSYNC_OK && (!effect->changed || !effect->exists)) {
        status = msy_undo_ops_above(at, undo_visit_replacing, at);
    }
    uint64_t newest = history.effective;
    for (uint32_t i = 0; i < at->later.count; i++) {
        const uint64_t lsn = at->later.items[i].lsn;
        uint64_t *max =
            (msy_undo_flags(at->undo, lsn) & MSY_UNDO_ERASURE) != 0 ? &history.erasure : &newest;
        *max = lsn > *max ? lsn : *max;
    }
    /* True if the value to restore was erased. The erasure is either among the changes being
     * undone, or newer than all of them. */
    const bool erased = history.value && newest == history.effective && history.erasure > newest &&
                        ((msy_undo_flags(at->undo, history.erasure) & MSY_UNDO_SELECTED) != 0 ||
                         history.erasure > history.selected);
    const bool lost = effect->lost || (erased && !effect->exists);
    const bool left =
        effect->superseded || (history.selected != 0 &&
                               (newest > history.selected || history.erasure > history.selected));
    report->lost += lost ? 1 : 0;
    report->left += left && !lost && !effect->changed ? 1 : 0;
    report->changed += effect->changed ? 1 : 0;
    report->restored += effect->changed && effect->restored && effect->exists ? 1 : 0;
    report->added += effect->changed && effect->added ? 1 : 0;
    if (effect->scalar) {
        memcpy(at->scalar, at->key.data, at->key.len);
        at->scalar_len = at->key.len;
    }
    return status == MESHSYNC_OK && effect->changed && effect->existed && !effect->exists
               ? undo_count_removal(at)
               : status;
}

/* ---- One path ---- */

/* Returns true if a CLEAR op at an ancestor path is being undone. This includes a CLEAR that
 * belongs to an erasure, although an erasure always remains in effect. */
static bool undo_removed_above(const struct msy_undo_path *at)
{
    const struct msy_rewind_clears *removals = &at->rewind.removals;
    bool removed = removals->undone;
    for (uint32_t i = 0; i < removals->count && !removed; i++) {
        removed = (msy_undo_flags(at->undo, removals->items[i].lsn) & MSY_UNDO_SELECTED) != 0;
    }
    return removed;
}

/* Restores the current path from a pinned tag. `value` is empty if the path has no leaf. */
static meshsync_status undo_path_pinned(struct msy_undo_path *at, meshsync_bytes value,
                                        struct msy_undo_report *report)
{
    const struct msy_undo_effect *effect = &at->effect;
    meshsync_status status = MESHSYNC_OK;
    msy_leaf_reset(&at->now);
    msy_leaf_reset(&at->then);
    if (value.data != NULL) {
        status = msy_store_flag_leaf(at->txn, at->key, msy_leaf_read(&at->now, at->key, value));
        status = status == MESHSYNC_OK ? msy_leaf_read(&at->then, at->key, value) : status;
    }
    status = status == MESHSYNC_OK ? msy_rewind(&at->rewind, at->key, &at->then) : status;
    status = status == MESHSYNC_OK ? msy_undo_restore_tag(at) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    report->lost += effect->lost ? 1 : 0;
    report->changed += effect->changed ? 1 : 0;
    report->restored += effect->restored ? 1 : 0;
    report->added += effect->added ? 1 : 0;
    return effect->changed && effect->existed && !effect->exists ? undo_count_removal(at) : status;
}

/* Handles E_LIMIT: if the request is full, the whole path is deferred to the next step. */
static meshsync_status undo_defer(struct msy_undo_path *at, meshsync_status status, size_t bytes)
{
    if (status != MESHSYNC_E_LIMIT || at->request_begun == 0) {
        return status;
    }
    at->request->bytes.len = bytes;
    at->request->intents_count = at->request_begun;
    return MESHSYNC_E_END;
}

/* The record of a deleted branch always stays, because the histories keep its copies. */
static bool undo_spares_record(const struct msy_undo *undo, meshsync_bytes path)
{
    uint8_t scratch[MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes part;
    if (msy_path_next(&path, scratch, &part) &&
        msy_bytes_equal(part, msy_key_name(MSY_BRANCHES_DELETED))) {
        return true;
    }
    return undo->marks_only && !(msy_path_next(&path, scratch, &part) &&
                                 msy_bytes_equal(part, msy_key_name(MSY_BRANCHES_COPY)));
}

static meshsync_status undo_path(struct msy_undo_path *at, meshsync_bytes key, meshsync_bytes value,
                                 struct msy_undo_report *report)
{
    const size_t bytes = at->request->bytes.len;
    at->request_begun = at->request->intents_count;
    at->undo->visited += 1;
    meshsync_status status = msy_undo_poll(at->undo, 1);
    status = status == MESHSYNC_OK ? undo_enter(at, key) : status;
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status; /* The collection has no
                                                                         schema. */
    }
    struct msy_undo_report hidden = {.changes = 0};
    report = strcmp(at->schema.name, MSY_BRANCHES) == 0 ? &hidden : report;
    if (report == &hidden && undo_spares_record(at->undo, at->path)) {
        return MESHSYNC_OK;
    }
    if (at->undo->pinned != NULL) {
        return undo_defer(at, undo_path_pinned(at, value, report), bytes);
    }
    status = msy_store_flag_leaf(at->txn, key, msy_leaf_read(&at->now, key, value));
    if (status == MESHSYNC_OK && at->now.last_lsn < at->undo->from &&
        msy_path_first_bytes(at->path) == at->path.len) {
        return MESHSYNC_OK; /* The path has no ancestors and was not written since undo->from. */
    }
    if (status == MESHSYNC_OK) {
        msy_undo_resolve(at);
        status = undo_replay(at, value);
    }
    if (status == MESHSYNC_OK && at->now.last_lsn < at->undo->from && !undo_removed_above(at)) {
        return MESHSYNC_OK;
    }
    if (status == MESHSYNC_OK) {
        status = msy_undo_values(at);
    }
    if (status == MESHSYNC_OK && (at->now.has_counter || at->then.has_counter)) {
        status = undo_counter(at, value);
    }
    return status == MESHSYNC_OK ? undo_report(at, report) : undo_defer(at, status, bytes);
}

/* ---- Steps ---- */

static meshsync_status undo_path_init(struct msy_undo_path *at, struct msy_undo *undo,
                                      struct msy_store_txn *txn, struct msy_request *request)
{
    at->undo = undo;
    at->alloc = undo->alloc;
    at->txn = txn;
    at->request = request;
    at->row = (struct msy_undo_row){.user = undo->rows_user,
                                    .txn = txn,
                                    .space = undo->space,
                                    .table = at->schema.name,
                                    .now_ms = undo->now_ms};
    msy_arena_init(&at->row.arena, undo->alloc);
    msy_leaf_init(&at->now, undo->alloc);
    msy_leaf_init(&at->then, undo->alloc);
    msy_buf_init(&at->context, undo->alloc,
                 (size_t)MSY_CHANGE_KILLS_MAX * 2 * MSY_VARINT_BYTES_MAX);
    msy_buf_init(&at->payload, undo->alloc, MESHSYNC_VALUE_BYTES_MAX);
    at->header = (struct msy_change_header *)msy_new(undo->alloc, sizeof *at->header);
    meshsync_status status = msy_rewind_init(&at->rewind, undo->alloc, txn, undo->space);
    at->rewind.from = undo->from;
    at->rewind.counts = undo_includes;
    at->rewind.user = undo;
    if (status != MESHSYNC_OK || at->header == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    if (undo->from < at->rewind.horizon) {
        return MESHSYNC_E_FORGOTTEN; /* Compaction has advanced since the changes were selected. */
    }
    if (undo->pinned != NULL) {
        status = msy_cut_open(undo->pinned, &at->rewind);
        /* The tag may have been deleted since. */
        status = status == MESHSYNC_OK && at->rewind.pinned == NULL ? MESHSYNC_E_FORGOTTEN : status;
    }
    return status == MESHSYNC_OK ? msy_history_last_lsn(txn, &at->read_lsn) : status;
}

static void undo_path_free(struct msy_undo_path *at)
{
    struct msy_alloc *alloc = at->alloc;
    if (at->row.state != NULL) {
        at->undo->rows->release(&at->row);
    }
    msy_arena_fini(&at->row.arena);
    msy_rewind_fini(&at->rewind);
    if (at->has_causality) {
        msy_causality_fini(&at->causality);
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

/* Processes all paths with this prefix, starting at undo->next. */
static meshsync_status undo_below(struct msy_undo *undo, struct msy_undo_path *at,
                                  meshsync_bytes prefix)
{
    struct msy_store_each row = {.txn = at->txn,
                                 .table = MSY_TABLE_STATE,
                                 .prefix = prefix,
                                 .from = msy_bytes(undo->next, undo->next_len),
                                 .releases = true};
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

/* Like undo_below(), but includes the paths that only a pinned tag has. */
static meshsync_status undo_below_pinned(struct msy_undo *undo, struct msy_undo_path *at,
                                         meshsync_bytes prefix)
{
    uint8_t high[MSY_KEY_BYTES_MAX];
    struct msy_view_range range = {.low = undo->next_len > 0 ? msy_bytes(undo->next, undo->next_len)
                                                             : prefix,
                                   .high = {high, prefix.len},
                                   .rewind = &at->rewind};
    meshsync_bytes key;
    meshsync_bytes value;
    memcpy(high, prefix.data, prefix.len);
    (void)msy_key_after(high, &range.high.len);
    meshsync_status status = msy_store_iter_open(at->txn, MSY_TABLE_STATE, &range.iter);
    const uint32_t mark = msy_store_mark(at->txn);
    while (status == MESHSYNC_OK && (status = msy_view_seek(&range, &key, &value)) == MESHSYNC_OK) {
        msy_store_release(at->txn, mark);
        if (key.len >= sizeof at->full_key) {
            status = MESHSYNC_E_STORE_CORRUPT;
            break;
        }
        memcpy(at->full_key, key.data, key.len);
        at->full_key[key.len] = 0;
        range.low = msy_bytes(at->full_key, key.len + 1);
        status = undo_path(at, msy_bytes(at->full_key, key.len), value, &undo->step);
        at->full_len = status == MESHSYNC_E_END ? key.len : 0;
    }
    msy_store_iter_close(range.iter);
    return status == MESHSYNC_E_END && at->full_len == 0 ? MESHSYNC_OK : status;
}

static meshsync_status undo_range(struct msy_undo *undo, struct msy_undo_path *at)
{
    const struct msy_undo_place *place = &undo->places[undo->place];
    const meshsync_bytes key = {undo->keys.data + place->at, place->len};
    meshsync_bytes value;
    at->full_len = 0;
    if (place->below) {
        return undo->pinned != NULL ? undo_below_pinned(undo, at, key) : undo_below(undo, at, key);
    }
    meshsync_status status = msy_store_get(at->txn, MSY_TABLE_STATE, key, &value);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    return undo_path(at, key, value, &undo->step);
}

/* Writes the undo record for one step (transaction) of the undo. Only the last step's record lists
 * the undone changes. If the undo is interrupted, no change is therefore recorded as undone. For
 * the same reason, undoing the last step reverts the whole undo. */
static meshsync_status undo_finish_step(struct msy_undo *undo, struct msy_undo_path *at)
{
    struct msy_request *request = at->request;
    const size_t bytes = request->bytes.len;
    const uint32_t intents = request->intents_count;
    const bool last = undo->place == undo->places_count && !undo->finished;
    undo->finished = undo->finished || last;
    if (undo->path_len == 0) {
        return MESHSYNC_OK;
    }
    at->request_begun = 0;
    if (last && undo->switches) {
        meshsync_status status = msy_undo_write_record(at, true);
        if (status != MESHSYNC_E_LIMIT || intents == 0) {
            return status;
        }
        request->bytes.len = bytes; /* The undo record does not fit, so write it in a separate
                                       step. */
        request->intents_count = intents;
        undo->finished = false;
    }
    at->refs_count = 0; /* undo_fits() has left room for a record that lists no changes. */
    at->dots_count = 0;
    return intents > 0 ? msy_undo_write_record(at, false) : MESHSYNC_OK;
}

meshsync_status msy_undo_step(struct msy_undo *undo, struct msy_store_txn *txn,
                              struct msy_request *request)
{
    struct msy_undo_path *at = (struct msy_undo_path *)msy_new(undo->alloc, sizeof *at);
    if (at == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    undo->was_finished = undo->finished;
    undo->place_before = undo->place;
    undo->before_len = undo->next_len;
    memcpy(undo->before, undo->next, undo->next_len);
    memset(&undo->step, 0, sizeof undo->step);
    meshsync_status status = undo_path_init(at, undo, txn, request);
    const uint32_t mark = msy_store_mark(txn);
    while (status == MESHSYNC_OK && undo->place < undo->places_count) {
        msy_store_release(txn, mark);
        status = undo_range(undo, at);
        undo->next_len = at->full_len;
        memcpy(undo->next, at->full_key, at->full_len);
        undo->place += status == MESHSYNC_OK ? 1 : 0;
    }
    if (status == MESHSYNC_OK || status == MESHSYNC_E_END) {
        status = undo_finish_step(undo, at);
    }
    undo_path_free(at);
    return status;
}

void msy_undo_done(struct msy_undo *undo)
{
    undo->report.changed += undo->step.changed;
    undo->report.restored += undo->step.restored;
    undo->report.left += undo->step.left;
    undo->report.lost += undo->step.lost;
    undo->report.added += undo->step.added;
    undo->ops_max =
        undo->ops_max > MESHSYNC_TXN_OPS_MAX / 2 ? MESHSYNC_TXN_OPS_MAX : undo->ops_max * 2;
}

void msy_undo_retry(struct msy_undo *undo)
{
    undo->finished = undo->was_finished;
    undo->place = undo->place_before;
    undo->next_len = undo->before_len;
    memcpy(undo->next, undo->before, undo->before_len);
    undo->ops_max = undo->ops_max > 1 ? undo->ops_max / 2 : 1;
}

void msy_undo_restart(struct msy_undo *undo)
{
    undo->report = (struct msy_undo_report){.changes = undo->report.changes};
    undo->finished = false;
    undo->place = 0;
    undo->next_len = 0;
}

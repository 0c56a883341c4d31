/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the versions of the row at the current path, and links each to those that it replaced. */
#include <stdlib.h>

#include "base/dynamic_array.h"
#include "undo/helpers.h"

/* A superseded op, first by its reference and then by its dot. */
struct history_link {
    struct msy_ref ref;
    struct msy_undo_dot dot; /* The LSN is 0 if this node lacks the change. */
};

struct history_item {
    struct msy_undo_dot dot;
    meshsync_bytes payload; /* Empty for a delete or an erasure. */
    struct history_link *links;
    uint32_t links_count;
    bool omitted;
    bool erases;
};

struct history {
    struct msy_undo_path *at;
    struct history_item *items; /* Owned. */
    uint32_t count, cap;
    uint64_t before;  /* The LSN of the last write that is not replayed, or 0 if it is unknown. */
    uint64_t erasure; /* The LSN of the last erasure, or 0. */
};

static void *history_take(struct history *history, size_t count, size_t size)
{
    return msy_arena_take(&history->at->row.arena, (count + 1) * size);
}

/* NOLINTNEXTLINE(readability-non-const-parameter): the signature is that of msy_undo_visit. */
static meshsync_status history_visit(void *user, struct msy_undo_op *op, bool *stop)
{
    struct history *history = (struct history *)user;
    const bool is_value = op->decoded.kind == MSY_OP_VALUE && !op->op->redacted;
    const meshsync_bytes payload = {op->decoded.payload.data,
                                    is_value ? op->decoded.payload.len : 0};
    const uint32_t count = op->decoded.kills_count;
    (void)stop;
    if (op->op->before < history->at->undo->from && op->op->before > history->before) {
        history->before = op->op->before;
    }
    if (op->decoded.kind == MSY_OP_CLEAR && op->change->lsn > history->erasure) {
        history->erasure = op->change->lsn;
    }
    struct history_link *links = history_take(history, count, sizeof *links);
    uint8_t *copy = history_take(history, payload.len, 1);
    if (links == NULL || copy == NULL ||
        !msy_array_grow(history->at->alloc, &history->items, &history->cap, history->count + 1,
                        sizeof *history->items)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    if (payload.len > 0) {
        memcpy(copy, payload.data, payload.len);
    }
    for (uint32_t i = 0; i < count; i++) {
        msy_pathlog_next_kill(op->change, &op->decoded, &links[i].ref, &links[i].dot.index);
    }
    history->items[history->count++] =
        (struct history_item){.dot = {op->change->lsn, op->op->index},
                              .payload = {copy, payload.len},
                              .links = links,
                              .links_count = count,
                              .omitted = op->omitted,
                              .erases = op->decoded.kind == MSY_OP_CLEAR};
    return MESHSYNC_OK;
}

/* Finds the dots of the links of the items from `first` on. Lowers *oldest to the least LSN. */
static meshsync_status history_resolve(struct history *history, uint32_t first, uint64_t *oldest)
{
    const struct msy_undo_path *at = history->at;
    for (uint32_t i = first; i < history->count; i++) {
        for (uint32_t k = 0; k < history->items[i].links_count; k++) {
            struct history_link *link = &history->items[i].links[k];
            uint8_t hash[8];
            uint64_t lsn = 0;
            msy_put_be64(hash, link->ref.hash_prefix);
            const meshsync_status status = msy_history_find(
                at->txn, at->undo->space, &link->ref.actor, link->ref.seq, hash, &lsn);
            if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND &&
                status != MESHSYNC_E_FORGOTTEN) {
                return status;
            }
            link->dot.lsn = status == MESHSYNC_OK ? lsn : 0;
            *oldest = status == MESHSYNC_OK && lsn < *oldest ? lsn : *oldest;
        }
    }
    return MESHSYNC_OK;
}

/* Adds the older values to which the replayed writes refer, and the writes between them. */
static meshsync_status history_read_older(struct history *history)
{
    struct msy_undo_path *at = history->at;
    const uint32_t replayed = history->count;
    uint64_t oldest = at->undo->from;
    meshsync_status status = history_resolve(history, 0, &oldest);
    if (status == MESHSYNC_OK && oldest < history->before) {
        status = msy_undo_ops(at, at->path, history->before, oldest, history_visit, history);
    }
    for (uint32_t i = 0; i < replayed; i++) { /* Compaction may have cut that chain. */
        for (uint32_t k = 0; k < history->items[i].links_count && status == MESHSYNC_OK; k++) {
            const uint64_t lsn = history->items[i].links[k].dot.lsn;
            if (lsn < at->undo->from) {
                status = msy_undo_ops(at, at->path, lsn, lsn, history_visit, history);
            }
        }
    }
    return status == MESHSYNC_OK ? history_resolve(history, replayed, &oldest) : status;
}

static int history_order(const void *a, const void *b)
{
    const struct msy_undo_dot *left = (const struct msy_undo_dot *)a;
    const struct msy_undo_dot *right = (const struct msy_undo_dot *)b;
    return left->lsn != right->lsn ? (left->lsn > right->lsn) - (left->lsn < right->lsn)
                                   : (left->index > right->index) - (left->index < right->index);
}

static meshsync_status history_read(struct history *history)
{
    struct msy_undo_path *at = history->at;
    meshsync_status status =
        msy_undo_ops(at, at->path, at->now.last_lsn, at->undo->from, history_visit, history);
    status = status == MESHSYNC_OK ? history_read_older(history) : status;
    if (status != MESHSYNC_OK || history->count == 0) {
        return status;
    }
    qsort(history->items, history->count, sizeof *history->items, history_order);
    uint32_t kept = 1;
    for (uint32_t i = 1; i < history->count; i++) {
        if (history_order(&history->items[kept - 1], &history->items[i]) != 0) {
            history->items[kept++] = history->items[i];
        }
    }
    history->count = kept;
    return MESHSYNC_OK;
}

static int history_version_order(const void *item, const void *dot)
{
    const struct msy_undo_version *version = (const struct msy_undo_version *)item;
    return history_order(&(struct msy_undo_dot){version->value.lsn, version->value.op.index}, dot);
}

bool msy_undo_row_find(const struct msy_undo_path *at, struct msy_undo_dot dot, uint32_t *version)
{
    return msy_array_find(at->row.versions, at->row.count, sizeof *at->row.versions, &dot,
                          history_version_order, version);
}

/* An earlier undo went back to its first parent past writes that may be in effect again. If a
 * delete had replaced those, the undo does not refer to them, so this adds them as its parents. */
static meshsync_status history_add_skipped(struct history *history,
                                           struct msy_undo_version *version)
{
    struct msy_undo_path *at = history->at;
    const struct msy_undo_row *row = &at->row;
    const uint32_t first = version->parents[0], span = row->count - first;
    bool *descends = history_take(history, span, sizeof *descends);
    uint32_t *parents = history_take(history, version->parents_count + span, sizeof *parents);
    meshsync_status status = MESHSYNC_OK;
    if (descends == NULL || parents == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    version->parents = memcpy(parents, version->parents, version->parents_count * sizeof *parents);
    descends[0] = true;
    for (uint32_t i = 1; i < span && status == MESHSYNC_OK; i++) {
        const struct msy_undo_version *other = &row->versions[first + i];
        bool seen = false;
        descends[i] = false;
        for (uint32_t k = 0; k < other->parents_count; k++) {
            descends[i] |= other->parents[k] >= first && descends[other->parents[k] - first];
        }
        if (descends[i] && !other->omitted && other->value.lsn < version->value.lsn) {
            status = msy_undo_follows(at, version->value.lsn, other->value.lsn, &seen);
        }
        parents[version->parents_count] = first + i;
        version->parents_count += seen ? 1 : 0;
    }
    return status;
}

/* A write may also refer to values that were already superseded. It copied nothing from those, so
 * this drops each parent that is an ancestor of another. */
static meshsync_status history_prune(struct history *history, struct msy_undo_version *version)
{
    const struct msy_undo_row *row = &history->at->row;
    uint32_t first = row->count, kept = 0;
    for (uint32_t i = 0; i < version->parents_count; i++) {
        first = version->parents[i] < first ? version->parents[i] : first;
    }
    enum { PARENT = 1, ANCESTOR = 2 };
    uint8_t *marks = history_take(history, row->count - first, 1);
    uint32_t *parents = history_take(history, version->parents_count, sizeof *parents);
    if (marks == NULL || parents == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    memset(marks, 0, row->count - first);
    for (uint32_t i = 0; i < version->parents_count; i++) {
        marks[version->parents[i] - first] = PARENT;
    }
    for (uint32_t i = row->count; i-- > first;) {
        const struct msy_undo_version *other = &row->versions[i];
        for (uint32_t k = 0; marks[i - first] != 0 && k < other->parents_count; k++) {
            if (other->parents[k] >= first) {
                marks[other->parents[k] - first] = ANCESTOR;
            }
        }
        if (marks[i - first] == PARENT) {
            parents[kept++] = i;
        }
    }
    version->parents = parents;
    version->parents_count = kept;
    return MESHSYNC_OK;
}

/* A value that came before an erasure outlives it if the eraser lacked it, unless it is an undo's
 * copy of an erased one. */
static meshsync_status history_is_erased(struct history *history, uint64_t lsn, bool *erased)
{
    *erased = lsn == history->erasure;
    if (lsn >= history->erasure) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_undo_wrote(history->at, lsn, erased);
    for (uint32_t i = 0; i < history->count && status == MESHSYNC_OK && !*erased; i++) {
        const struct history_item *item = &history->items[i];
        *erased = item->erases && item->dot.lsn == lsn;
        if (item->erases && item->dot.lsn > lsn) {
            status = msy_undo_follows(history->at, item->dot.lsn, lsn, erased);
        }
    }
    return status;
}

/* Sets *replaces unless the write refers to a value that it could not have copied: one that was
 * erased, or whose delete its author had seen. An undo does copy deleted values. */
static meshsync_status history_replaces(struct history *history, const struct history_item *item,
                                        struct msy_undo_dot dot, bool *replaces)
{
    struct msy_undo_path *at = history->at;
    bool erased = false;
    meshsync_status status = history_is_erased(history, dot.lsn, &erased);
    *replaces = !erased;
    for (const struct history_item *other = item; *replaces && item->dot.lsn >= at->undo->from &&
                                                  status == MESHSYNC_OK && other > history->items &&
                                                  (--other)->dot.lsn > dot.lsn;) {
        bool deletes = false, undoes = false, seen = other->dot.lsn == item->dot.lsn;
        for (uint32_t i = 0; other->payload.len == 0 && i < other->links_count; i++) {
            deletes = deletes || history_order(&other->links[i].dot, &dot) == 0;
        }
        status = deletes ? msy_undo_wrote(at, item->dot.lsn, &undoes) : MESHSYNC_OK;
        if (status == MESHSYNC_OK && deletes && !undoes) {
            status =
                seen ? MESHSYNC_OK : msy_undo_follows(at, item->dot.lsn, other->dot.lsn, &seen);
            *replaces = !seen;
        }
    }
    return status;
}

static bool history_is_toggled(const struct msy_undo_path *at, const struct history_item *item)
{
    const unsigned flags = msy_undo_flags(at->undo, item->dot.lsn);
    return (flags & MSY_UNDO_RECORDED) == 0 &&
           ((flags & MSY_UNDO_WAS_OFF) == 0) != ((flags & MSY_UNDO_OFF) == 0);
}

/* Appends an item to the row's versions, which already have its parents. */
static meshsync_status history_link(struct history *history, const struct history_item *item)
{
    struct msy_undo_path *at = history->at;
    struct msy_undo_version *version = &at->row.versions[at->row.count];
    uint32_t *parents = history_take(history, item->links_count, sizeof *parents);
    *version = (struct msy_undo_version){
        .value = {.lsn = item->dot.lsn, .payload = item->payload, .reverted = item->payload},
        .parents = parents,
        .omitted = item->omitted,
        .undoes = (msy_undo_flags(at->undo, item->dot.lsn) & MSY_UNDO_RECORDED) != 0,
        .toggled = history_is_toggled(at, item),
        .affected = item->omitted};
    meshsync_status status =
        parents != NULL ? msy_undo_order(at, item->dot, &version->value.op) : MESHSYNC_E_NO_MEMORY;
    for (uint32_t i = 0; i < item->links_count && status == MESHSYNC_OK; i++) {
        version->parents_count +=
            msy_undo_row_find(at, item->links[i].dot, &parents[version->parents_count]) ? 1 : 0;
    }
    /* A delete need not refer to the ancestors of the value that it removed, so they go first. */
    if (status == MESHSYNC_OK && version->parents_count > 1 && !version->undoes) {
        status = history_prune(history, version);
    }
    const uint32_t referenced = version->parents_count;
    version->parents_count = 0;
    for (uint32_t i = 0; i < referenced && status == MESHSYNC_OK; i++) {
        const struct msy_undo_value *parent = &at->row.versions[version->parents[i]].value;
        bool replaces = false;
        status = history_replaces(history, item,
                                  (struct msy_undo_dot){parent->lsn, parent->op.index}, &replaces);
        parents[version->parents_count] = version->parents[i];
        version->parents_count += replaces ? 1 : 0;
    }
    version->parents = parents;
    if (status == MESHSYNC_OK && version->parents_count > 0 && version->undoes) {
        status = history_add_skipped(history, version);
    }
    if (status == MESHSYNC_OK && version->parents_count > 1 && version->undoes) {
        status = history_prune(history, version);
    }
    version->time = version->value.op.hlc;
    for (uint32_t i = 0; i < version->parents_count; i++) {
        const struct msy_undo_version *parent = &at->row.versions[version->parents[i]];
        version->affected = version->affected || parent->affected;
        if (version->time <= parent->time) {
            version->time = parent->time + (parent->time < UINT64_MAX ? 1 : 0);
        }
    }
    at->row.count += 1;
    return status == MESHSYNC_OK ? msy_undo_poll(at->undo, 1) : status;
}

meshsync_status msy_undo_row_read(struct msy_undo_path *at)
{
    struct history history = {.at = at};
    meshsync_status status = history_read(&history);
    at->row.versions = history_take(&history, history.count, sizeof *at->row.versions);
    status = status == MESHSYNC_OK && at->row.versions == NULL ? MESHSYNC_E_NO_MEMORY : status;
    at->row.toggles_delete = false;
    for (uint32_t i = 0; i < history.count && status == MESHSYNC_OK; i++) {
        at->row.toggles_delete |=
            history.items[i].payload.len == 0 && history_is_toggled(at, &history.items[i]);
        status = history.items[i].payload.len > 0 ? history_link(&history, &history.items[i])
                                                  : MESHSYNC_OK;
    }
    msy_free(at->alloc, history.items, history.cap * sizeof *history.items);
    return status == MESHSYNC_OK ? at->undo->rows->begin(&at->row) : status;
}

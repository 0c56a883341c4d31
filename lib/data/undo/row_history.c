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
    meshsync_bytes payload;
    struct history_link *links;
    uint32_t links_count;
    bool omitted;
};

struct history {
    struct msy_undo_path *at;
    struct history_item *items; /* Owned. */
    uint32_t count, cap;
};

static void *history_take(struct history *history, size_t count, size_t size)
{
    return msy_arena_take(&history->at->row.arena, (count + 1) * size);
}

/* NOLINTNEXTLINE(readability-non-const-parameter): the signature is that of msy_undo_visit. */
static meshsync_status history_visit(void *user, struct msy_undo_op *op, bool *stop)
{
    struct history *history = (struct history *)user;
    const meshsync_bytes payload = op->decoded.payload;
    const bool replayed = op->change->lsn >= history->at->undo->from;
    const uint32_t count = replayed ? op->decoded.kills_count : 0;
    (void)stop;
    if (op->decoded.kind != MSY_OP_VALUE || op->op->redacted) {
        return MESHSYNC_OK;
    }
    struct history_link *links = history_take(history, count, sizeof *links);
    uint8_t *copy = history_take(history, payload.len, 1);
    if (links == NULL || copy == NULL ||
        !msy_array_grow(history->at->alloc, &history->items, &history->cap, history->count + 1,
                        sizeof *history->items)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (uint32_t i = 0; i < count; i++) {
        msy_pathlog_next_kill(op->change, &op->decoded, &links[i].ref, &links[i].dot.index);
    }
    history->items[history->count++] =
        (struct history_item){.dot = {op->change->lsn, op->op->index},
                              .payload = {memcpy(copy, payload.data, payload.len), payload.len},
                              .links = links,
                              .links_count = count,
                              .omitted = op->omitted};
    return MESHSYNC_OK;
}

/* Finds the dot of a link, and reads its value if that is older than the replayed changes. */
static meshsync_status history_follow(struct history *history, struct history_link *link)
{
    struct msy_undo_path *at = history->at;
    uint8_t hash[8];
    uint64_t lsn = 0;
    msy_put_be64(hash, link->ref.hash_prefix);
    const meshsync_status status =
        msy_history_find(at->txn, at->undo->space, &link->ref.actor, link->ref.seq, hash, &lsn);
    link->dot.lsn = status == MESHSYNC_OK ? lsn : 0;
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK
                                                                                : status;
    }
    return lsn < at->undo->from ? msy_undo_ops(at, at->path, lsn, lsn, history_visit, history)
                                : MESHSYNC_OK;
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
    for (uint32_t i = 0, replayed = history->count; i < replayed; i++) {
        for (uint32_t k = 0; k < history->items[i].links_count && status == MESHSYNC_OK; k++) {
            status = history_follow(history, &history->items[i].links[k]);
        }
    }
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
    return history_order(&(struct msy_undo_dot){version->lsn, version->order.index}, dot);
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
        if (descends[i] && !other->omitted && other->lsn < version->lsn) {
            status = msy_undo_follows(at, version->lsn, other->lsn, &seen);
        }
        parents[version->parents_count] = first + i;
        version->parents_count += seen ? 1 : 0;
    }
    return status;
}

/* Appends an item to the row's versions, which already have its parents. */
static meshsync_status history_link(struct history *history, const struct history_item *item)
{
    struct msy_undo_path *at = history->at;
    struct msy_undo_version *version = &at->row.versions[at->row.count];
    uint32_t *parents = history_take(history, item->links_count, sizeof *parents);
    *version = (struct msy_undo_version){.lsn = item->dot.lsn,
                                         .payload = item->payload,
                                         .parents = parents,
                                         .omitted = item->omitted};
    meshsync_status status =
        parents != NULL ? msy_undo_order(at, item->dot, &version->order) : MESHSYNC_E_NO_MEMORY;
    for (uint32_t i = 0; i < item->links_count && status == MESHSYNC_OK; i++) {
        version->parents_count +=
            msy_undo_row_find(at, item->links[i].dot, &parents[version->parents_count]) ? 1 : 0;
    }
    if (status == MESHSYNC_OK && version->parents_count > 0 &&
        (msy_undo_flags(at->undo, version->lsn) & MSY_UNDO_RECORDED) != 0) {
        status = history_add_skipped(history, version);
    }
    for (uint32_t i = 0; i < version->parents_count; i++) {
        const uint64_t time = at->row.versions[version->parents[i]].order.hlc;
        if (version->order.hlc <= time) {
            version->order.hlc = time + (time < UINT64_MAX ? 1 : 0);
        }
    }
    at->row.count += 1;
    return status == MESHSYNC_OK ? msy_undo_poll(at->undo, 1) : status;
}

meshsync_status msy_undo_row_trace(struct msy_undo_path *at)
{
    struct history history = {.at = at};
    meshsync_status status = history_read(&history);
    at->row.versions = history_take(&history, history.count, sizeof *at->row.versions);
    status = status == MESHSYNC_OK && at->row.versions == NULL ? MESHSYNC_E_NO_MEMORY : status;
    for (uint32_t i = 0; i < history.count && status == MESHSYNC_OK; i++) {
        status = history_link(&history, &history.items[i]);
    }
    msy_free(at->alloc, history.items, history.cap * sizeof *history.items);
    return status == MESHSYNC_OK ? at->undo->rows->trace(&at->row) : status;
}

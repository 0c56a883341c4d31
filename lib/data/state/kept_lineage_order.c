/* SPDX-License-Identifier: Apache-2.0 */
/* Puts the commits of lineage records and the changes of the log into one order that follows
 * causality, which timestamps do not (docs/internals/pinned-tags.md). */
#include "state/kept_lineage.h"

#include <stdlib.h>

#include "access/storage_record.h"
#include "base/dynamic_array.h"
#include "leaf/control.h"

/* The three parts of the order. Only the first has discarded commits. */
enum arrange_part { ARRANGE_COVERED, ARRANGE_UNCOVERED, ARRANGE_LOG };

struct arrange_item {
    enum arrange_part part;
    uint64_t rank; /* 0 outside the first part. */
    uint64_t lsn;  /* 0 in the first part if a record has the rank. */
    size_t commit;
};

struct arrange {
    struct msy_kept *kept;
    struct msy_space_origin origin;
    struct msy_buf items;
    bool has_discarded; /* True if the log lacks a described commit that has data. */
};

static struct msy_kept_commit *arrange_commits(const struct arrange *at, size_t *count)
{
    *count = at->kept->commits.len / sizeof(struct msy_kept_commit);
    return (void *)at->kept->commits.data;
}

/* ---- Collecting the changes ---- */

meshsync_status msy_kept_identify(const struct msy_kept *kept, uint64_t lsn,
                                  const struct msy_record *record, struct msy_kept_commit *commit)
{
    struct msy_change_header header;
    struct msy_cursor cursor;
    meshsync_bytes part;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    uint32_t count = 0;
    if (msy_change_parse_header(record->change, &header, &part, &signature, &body) != MESHSYNC_OK ||
        !msy_change_collections(body, &cursor, &count)) {
        return msy_store_suspect(kept->txn, lsn, MESHSYNC_E_STORE_CORRUPT);
    }
    struct msy_tip tip = {.actor = header.actor, .seq = header.seq};
    memcpy(tip.hash, record->hash, sizeof tip.hash);
    const meshsync_status status = msy_history_resolve_tip(kept->txn, kept->space, &tip);
    /* A control record with metadata can stand for a write to a table. */
    *commit = (struct msy_kept_commit){.key = {tip.actor, tip.seq},
                                       .hlc = header.hlc,
                                       .lsn = lsn,
                                       .record = MSY_KEPT_NO_RECORD,
                                       .has_data = header.meta.len > 0 || count > 1 ||
                                                   !msy_mp_str(&cursor, &part) || part.len > 0};
    return status;
}

static meshsync_status arrange_add_stored(struct arrange *at, size_t described, uint64_t lsn,
                                          const struct msy_record *record)
{
    struct msy_kept_commit *commits = (void *)at->kept->commits.data;
    struct msy_kept_commit stored = {.lsn = 0};
    uint32_t found = 0;
    const meshsync_status status = msy_kept_identify(at->kept, lsn, record, &stored);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (!msy_array_find(commits, (uint32_t)described, sizeof *commits, &stored, msy_kept_key_order,
                        &found)) {
        return msy_buf_append(&at->kept->commits, &stored, sizeof stored);
    }
    commits[found].lsn = lsn;
    commits[found].has_data = stored.has_data;
    return MESHSYNC_OK;
}

/* Leaves one description of each commit. The lowest ranks still put each cause first, because a
 * record that lacks the cause ranks its commits after a record that has it. */
static void arrange_merge(struct arrange *at)
{
    size_t count = 0;
    size_t left = 0;
    struct msy_kept_commit *commits = arrange_commits(at, &count);
    for (size_t i = 0; i < count; i++) {
        if (left == 0 || msy_kept_key_order(&commits[left - 1], &commits[i]) != 0) {
            commits[left++] = commits[i];
        } else if (commits[i].rank < commits[left - 1].rank ||
                   (commits[i].rank == commits[left - 1].rank && !commits[i].by_time)) {
            commits[left - 1] = commits[i];
        }
    }
    at->kept->commits.len = left * sizeof *commits;
}

static meshsync_status arrange_read_log(struct arrange *at)
{
    struct msy_store_txn *txn = at->kept->txn;
    const size_t described = at->kept->commits.len / sizeof(struct msy_kept_commit);
    const uint32_t mark = msy_store_mark(txn);
    uint64_t lsn = 0;
    meshsync_status status = msy_history_last_lsn(txn, &lsn);
    for (; status == MESHSYNC_OK && lsn > 0; lsn--) {
        struct msy_record record;
        msy_store_release(txn, mark);
        status = msy_history_record_until(txn, &lsn, &record);
        if (status == MESHSYNC_OK && record.space == at->kept->space &&
            !msy_record_is_stub(&record)) {
            status = arrange_add_stored(at, described, lsn, &record);
        }
    }
    size_t count = 0;
    struct msy_kept_commit *commits = arrange_commits(at, &count);
    for (size_t i = 0; i < described; i++) {
        at->has_discarded = at->has_discarded || (commits[i].lsn == 0 && commits[i].has_data);
    }
    if (count > described) {
        qsort(commits, count, sizeof *commits, msy_kept_key_order);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* ---- Sorting ---- */

static int arrange_compare(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

static int arrange_order(const void *left, const void *right)
{
    const struct arrange_item *a = left;
    const struct arrange_item *b = right;
    int order = arrange_compare(a->part, b->part);
    order = order != 0 ? order : arrange_compare(a->rank, b->rank);
    order = order != 0 ? order : arrange_compare(a->lsn, b->lsn);
    return order != 0 ? order : arrange_compare(a->commit, b->commit);
}

static void arrange_sort(struct arrange *at)
{
    if (at->items.len > 0) {
        qsort(at->items.data, at->items.len / sizeof(struct arrange_item),
              sizeof(struct arrange_item), arrange_order);
    }
}

/* A record covers some changes without listing them. This gives each the rank of the last listed
 * change before it in the log, but a lower one than those after it. */
static meshsync_status arrange_rank_by_log(struct arrange *at)
{
    size_t count = 0;
    struct msy_kept_commit *commits = arrange_commits(at, &count);
    const size_t start = msy_buf_begin(&at->items);
    for (size_t i = 0; i < count; i++) {
        const struct arrange_item item = {.lsn = commits[i].lsn, .commit = i};
        if (item.lsn > at->origin.swap_lsn && item.lsn < at->kept->past) {
            (void)msy_buf_append(&at->items, &item, sizeof item);
        }
    }
    const meshsync_status status = msy_buf_end(&at->items, start);
    const struct arrange_item *items = (void *)at->items.data;
    count = at->items.len / sizeof *items;
    arrange_sort(at);
    uint64_t bound = 0;
    for (size_t i = 0; i < count; i++) {
        struct msy_kept_commit *commit = &commits[items[i].commit];
        commit->rank = commit->record == MSY_KEPT_NO_RECORD ? bound : commit->rank;
        bound = commit->rank > bound ? commit->rank : bound;
    }
    for (size_t i = count; i > 0; i--) {
        struct msy_kept_commit *commit = &commits[items[i - 1].commit];
        if (commit->record == MSY_KEPT_NO_RECORD) {
            commit->rank = commit->rank < bound ? commit->rank : bound;
        } else if (commit->rank > 0 && commit->rank <= bound) {
            bound = commit->rank - 1;
        }
    }
    msy_buf_reset(&at->items);
    return status;
}

/* Lists the commits for sorting. No rank is below its timestamp, or below that of the actor's
 * previous change. */
static meshsync_status arrange_list(struct arrange *at)
{
    size_t count = 0;
    struct msy_kept_commit *commits = arrange_commits(at, &count);
    const size_t start = msy_buf_begin(&at->items);
    uint64_t covered = 0;
    uint64_t whole = 0;
    uint64_t rank = 0;
    for (size_t i = 0; i < count; i++) {
        struct msy_kept_commit *commit = &commits[i];
        struct arrange_item item = {ARRANGE_COVERED, commit->rank, 0, i};
        /* A trim has called msy_kept_covered() for its own ends, and has only listed commits. */
        if (at->kept->use == MSY_KEPT_QUERY &&
            (i == 0 || !msy_actor_equal(&commits[i - 1].key.actor, &commit->key.actor))) {
            const struct msy_kept_key all = {commit->key.actor, UINT64_MAX};
            covered = msy_kept_covered(at->kept, &all, false);
            whole = msy_kept_covered(at->kept, &all, true);
            rank = 0;
        }
        if (commit->lsn != 0 && commit->lsn >= at->kept->past) {
            item = (struct arrange_item){ARRANGE_LOG, 0, commit->lsn, i};
            commit->by_time = commit->is_unranked = false;
        } else if (commit->record == MSY_KEPT_NO_RECORD && commit->key.seq > covered) {
            item = (struct arrange_item){ARRANGE_UNCOVERED, 0, commit->lsn, i};
            commit->by_time = commit->lsn <= at->origin.swap_lsn;
        } else if (commit->record == MSY_KEPT_NO_RECORD) {
            item.rank = item.rank > rank ? item.rank : rank;
            item.rank = item.rank > commit->hlc ? item.rank : commit->hlc;
            item.lsn = commit->lsn;
            commit->by_time = commit->key.seq > whole;
        }
        rank = item.rank;
        (void)msy_buf_append(&at->items, &item, sizeof item);
    }
    return msy_buf_end(&at->items, start);
}

/* ---- Guesses ---- */

static meshsync_status arrange_any_row(const struct msy_control_row *row, void *out)
{
    (void)row;
    (void)out;
    return MESHSYNC_OK;
}

/* Sets is_local, and *several if more than one device has data that is placed by time. */
static meshsync_status arrange_devices(struct arrange *at, bool *several)
{
    size_t count = 0;
    struct msy_kept_commit *commits = arrange_commits(at, &count);
    struct msy_epoch epoch = {.ordinal = 0};
    uint8_t first[sizeof epoch.device];
    bool has_first = false;
    for (size_t i = 0; i < count; i++) {
        if (i == 0 || !msy_actor_equal(&commits[i - 1].key.actor, &commits[i].key.actor)) {
            const meshsync_status status =
                msy_history_epoch(at->kept->txn, at->kept->space, &commits[i].key.actor, &epoch);
            if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
                return status;
            }
        }
        commits[i].is_local = memcmp(epoch.device, at->kept->device, sizeof epoch.device) == 0;
        if (commits[i].by_time && commits[i].has_data) {
            *several = *several || (has_first && memcmp(first, epoch.device, sizeof first) != 0);
            memcpy(first, epoch.device, sizeof first);
            has_first = true;
        }
    }
    return MESHSYNC_OK;
}

/* Marks the ranked commits that were sorted after a commit of a later record without ranks. Returns
 * true if there are any. */
static bool arrange_mark_overtaken(struct arrange *at)
{
    const struct msy_kept_record *records = (void *)at->kept->records.data;
    const struct arrange_item *items = (void *)at->items.data;
    struct msy_kept_commit *commits = (void *)at->kept->commits.data;
    uint64_t latest = 0;
    bool any = false;
    for (size_t i = 0; i < at->items.len / sizeof *items && items[i].part == ARRANGE_COVERED; i++) {
        struct msy_kept_commit *commit = &commits[items[i].commit];
        if (commit->record == MSY_KEPT_NO_RECORD || !commit->has_data) {
            continue;
        }
        const uint64_t lsn = records[commit->record].lsn;
        latest = commit->is_unranked && lsn > latest ? lsn : latest;
        commit->is_guessed = !commit->is_unranked && lsn < latest;
        any = any || commit->is_guessed;
    }
    return any;
}

/* Timestamps follow causality unless a node has accepted a change before its time. That takes a
 * vouching record, or a storage and a second device. */
static meshsync_status arrange_mark_guesses(struct arrange *at)
{
    struct msy_kept *kept = at->kept;
    bool several = false;
    meshsync_status status = arrange_devices(at, &several);
    if (status == MESHSYNC_OK) {
        status = msy_control_next(kept->txn, kept->space, "ahead", msy_bytes(NULL, 0),
                                  arrange_any_row, NULL);
    }
    if (status != MESHSYNC_OK && status != MESHSYNC_E_END) {
        return status;
    }
    const bool doubts =
        arrange_mark_overtaken(at) || status == MESHSYNC_OK ||
        (several && msy_storage_mentioned(kept->runs.alloc, kept->txn, at->origin.first));
    size_t count = 0;
    struct msy_kept_commit *commits = arrange_commits(at, &count);
    for (size_t i = 0; i < count && doubts; i++) {
        commits[i].is_guessed = commits[i].is_guessed || commits[i].by_time;
    }
    return MESHSYNC_OK;
}

/* ---- Positions ---- */

/* Positions equal timestamps wherever those are in order. */
static meshsync_status arrange_number(struct arrange *at)
{
    const struct arrange_item *items = (void *)at->items.data;
    struct msy_kept_commit *commits = (void *)at->kept->commits.data;
    const size_t start = msy_buf_begin(&at->kept->order);
    uint64_t position = 0;
    for (size_t i = 0; i < at->items.len / sizeof *items; i++) {
        struct msy_kept_commit *commit = &commits[items[i].commit];
        position = commit->position = msy_kept_after(position, commit->hlc);
        (void)msy_buf_append(&at->kept->order, &items[i].commit, sizeof items[i].commit);
    }
    return msy_buf_end(&at->kept->order, start);
}

/* A trim must know every record of a commit, so all descriptions get the earliest position. */
static void arrange_share_positions(struct arrange *at)
{
    size_t count = 0;
    struct msy_kept_commit *commits = arrange_commits(at, &count);
    for (size_t start = 0, end = 0; start < count; start = end) {
        uint64_t position = UINT64_MAX;
        for (; end < count && msy_kept_key_order(&commits[start], &commits[end]) == 0; end++) {
            position = commits[end].position < position ? commits[end].position : position;
        }
        for (size_t i = start; i < end; i++) {
            commits[i].position = position;
        }
    }
}

/* If the log has its own order and every described commit, the ranks are not needed. */
static void arrange_drop_ranks(struct arrange *at)
{
    size_t count = 0;
    size_t left = 0;
    struct msy_kept_commit *commits = arrange_commits(at, &count);
    for (size_t i = 0; i < count; i++) {
        if (commits[i].lsn != 0) {
            commits[left++] = commits[i];
        }
    }
    at->kept->commits.len = left * sizeof *commits;
    at->kept->past = 0;
}

static meshsync_status arrange_add_log(struct arrange *at)
{
    arrange_merge(at);
    const meshsync_status status = arrange_read_log(at);
    if (status == MESHSYNC_OK && !at->has_discarded && at->origin.swap_lsn == 0) {
        arrange_drop_ranks(at);
    }
    return status == MESHSYNC_OK ? arrange_rank_by_log(at) : status;
}

meshsync_status msy_kept_arrange(struct msy_kept *kept)
{
    struct arrange at = {.kept = kept};
    struct msy_watermark watermark = {.past = 0};
    msy_buf_init(&at.items, kept->runs.alloc, INT32_MAX);
    meshsync_status status = msy_space_origin(kept->txn, kept->space, &at.origin);
    if (status == MESHSYNC_OK) {
        status = msy_watermark_read(kept->txn, kept->space, &watermark);
    }
    kept->past = watermark.past;
    status = status == MESHSYNC_OK && kept->use == MSY_KEPT_QUERY ? arrange_add_log(&at) : status;
    status = status == MESHSYNC_OK ? arrange_list(&at) : status;
    arrange_sort(&at);
    status = status == MESHSYNC_OK ? arrange_mark_guesses(&at) : status;
    status = status == MESHSYNC_OK ? arrange_number(&at) : status;
    arrange_share_positions(&at);
    msy_buf_fini(&at.items);
    return status;
}

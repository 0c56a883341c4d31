/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Indexes the differences between neighbouring tags. A commit never changes what an entry of the
 * table reads, and an import that leads changes all older tags alike. The index thus stays complete
 * until any other import, which shows in the serials. Every failure only leaves it unused.
 */
#include "state/tag_index.h"

#include <stdlib.h>

#include "base/dynamic_array.h"
#include "leaf/control.h"
#include "leaf/skip.h"
#include "store/shortcuts.h"

enum {
    INDEX_BYTES_MAX = 32 << 20, /* About a million differences. */
    INDEX_ROW_TAGS = 128,       /* Testing this many bits takes as long as reading a row. */
    INDEX_MISSES_MIN = 3,
    INDEX_PAIR_HITS_MAX = 4096 /* A pair with more differences is worth its own pass. */
};

struct index_tag {
    struct msy_pinned_tag entry;
    uint32_t hits, last; /* Their number, and the offset of the last in index->hits. */
};

/* The path follows it. */
struct index_hit {
    uint32_t before, collection, path_len;
};

static struct index_tag *index_tags(const struct msy_tag_index *index)
{
    return (struct index_tag *)(void *)index->tags.data;
}

static uint32_t index_count(const struct msy_tag_index *index)
{
    return (uint32_t)(index->tags.len / sizeof(struct index_tag));
}

static int index_newest_first(const void *a, const void *b)
{
    return (int)msy_pin_is_older(a, b) - (int)msy_pin_is_older(b, a);
}

static bool index_is_alike(const struct msy_pinned_tag *a, const struct msy_pinned_tag *b)
{
    return a->state == b->state || (msy_pin_is_fetched(a->state) && msy_pin_is_fetched(b->state));
}

void msy_tag_index_init(struct msy_tag_index *index, struct msy_alloc *alloc)
{
    memset(index, 0, sizeof *index);
    msy_buf_init(&index->tags, alloc, INDEX_BYTES_MAX);
    msy_buf_init(&index->hits, alloc, INDEX_BYTES_MAX);
}

void msy_tag_index_reset(struct msy_tag_index *index)
{
    struct msy_alloc *alloc = index->tags.alloc;
    msy_buf_fini(&index->tags);
    msy_buf_fini(&index->hits);
    msy_tag_index_init(index, alloc);
}

/* ---- Building ---- */

/* Counts a comparison that the index cannot serve. After enough of them, lists the series. */
static void index_miss(struct msy_tag_index *index, const struct msy_tag_pair *pair)
{
    meshsync_bytes table;
    uint8_t space[4];
    if (++index->misses < INDEX_MISSES_MIN ||
        msy_tag_table_get(pair->txn, pair->space, &table) != MESHSYNC_OK ||
        index->misses < INDEX_MISSES_MIN + msy_tag_table_count(table) / INDEX_ROW_TAGS) {
        return;
    }
    msy_tag_index_reset(index);
    const size_t start = msy_buf_begin(&index->tags);
    for (uint32_t i = 0; i < msy_tag_table_count(table); i++) {
        const struct index_tag one = {.entry = msy_tag_table_at(table, i)};
        if (index_is_alike(&one.entry, &pair->tag) &&
            (one.entry.state == MSY_PIN_HELD || !msy_pin_is_older(&pair->tag, &one.entry))) {
            (void)msy_buf_append(&index->tags, &one, sizeof one);
        }
    }
    if (msy_buf_end(&index->tags, start) != MESHSYNC_OK || index_count(index) < 2) {
        msy_tag_index_reset(index);
        return;
    }
    qsort(index->tags.data, index_count(index), sizeof(struct index_tag), index_newest_first);
    msy_put_be32(space, pair->space);
    msy_archive_below(&index->next, MSY_NAME_ROW_TAG_ITEM, msy_bytes(space, sizeof space));
    index->space = pair->space;
    index->stage = MSY_INDEX_BUILDING;
}

static meshsync_status index_add_row(struct msy_tag_index *index, const struct msy_archive_row *row)
{
    struct index_tag *tags = index_tags(index);
    const uint32_t count = index_count(index);
    const size_t start = msy_buf_begin(&index->hits);
    bool had = msy_archive_row_has(row, tags[0].entry.number);
    for (uint32_t i = 1; i < count; i++) {
        const bool has = msy_archive_row_has(row, tags[i].entry.number);
        if (has != had && tags[i].hits <= INDEX_PAIR_HITS_MAX) {
            const struct index_hit hit = {tags[i].last, row->collection, (uint32_t)row->path.len};
            tags[i].hits += 1;
            tags[i].last = (uint32_t)index->hits.len;
            (void)msy_buf_append(&index->hits, &hit, sizeof hit);
            (void)msy_buf_append(&index->hits, row->path.data, row->path.len);
        }
        had = has;
    }
    return msy_buf_end(&index->hits, start);
}

void msy_tag_index_build(struct msy_tag_index *index, struct msy_store_txn *txn, uint64_t rows_max)
{
    if (index->stage != MSY_INDEX_BUILDING) {
        return;
    }
    struct msy_archive_key *next = &index->next;
    const struct msy_archive_key from = *next;
    struct msy_store_each each = {.txn = txn,
                                  .table = MSY_TABLE_NAMES,
                                  .prefix = {from.bytes, 5},
                                  .from = {from.bytes, from.len},
                                  .releases = true};
    bool pauses = false;
    for (uint64_t work = 0; msy_store_each(&each);
         work += 1 + index_count(index) / INDEX_ROW_TAGS) {
        struct msy_archive_row row;
        each.status = msy_archive_row_read(each.key, each.value, &row);
        if (each.status == MESHSYNC_OK) { /* The rows of a path must be read together. */
            const meshsync_bytes path = {each.key.data, each.key.len - MSY_ITEM_ID_BYTES};
            pauses = work >= rows_max && !msy_bytes_equal(path, msy_bytes(next->bytes, next->len));
            next->len = path.len;
            memcpy(next->bytes, path.data, path.len);
            each.status = pauses ? MESHSYNC_E_END : index_add_row(index, &row);
        }
    }
    if (each.status != MESHSYNC_OK) {
        index->stage = MSY_INDEX_FAILED;
        msy_buf_fini(&index->hits);
    } else if (!pauses) {
        index->stage = MSY_INDEX_READY;
    }
}

/* ---- Looking up ---- */

/* Gets the rank of an entry. Returns false unless it is indexed, and was last led `imports` times
 * after that. */
static bool index_rank(const struct msy_tag_index *index, const struct msy_pinned_tag *entry,
                       uint64_t imports, uint32_t *rank)
{
    if (index->stage == MSY_INDEX_NONE ||
        !msy_array_find(index->tags.data, index_count(index), sizeof(struct index_tag), entry,
                        index_newest_first, rank)) {
        return false;
    }
    const struct msy_pinned_tag *known = &index_tags(index)[*rank].entry;
    return memcmp(known->id, entry->id, sizeof entry->id) == 0 &&
           known->serial + imports * MSY_TAG_SERIAL_STEP == entry->serial;
}

/* Adds the differences of all neighbours between two ranks. */
static bool index_add_hits(struct msy_tag_index *index, const struct msy_tag_pair *pair,
                           uint32_t newer, uint32_t older, struct msy_tag_paths *paths)
{
    const struct index_tag *tags = index_tags(index);
    uint64_t hits = 0;
    msy_tag_index_build(index, pair->txn, pair->rows_max);
    for (uint32_t i = newer + 1; i <= older; i++) {
        hits += tags[i].hits;
    }
    if (index->stage != MSY_INDEX_READY || hits > INDEX_PAIR_HITS_MAX) {
        return false;
    }
    for (uint32_t i = newer + 1; i <= older; i++) {
        struct index_hit hit = {.before = tags[i].last};
        for (uint32_t k = 0; k < tags[i].hits && !paths->all; k++) {
            const uint8_t *at = index->hits.data + hit.before;
            meshsync_bytes name;
            memcpy(&hit, at, sizeof hit);
            paths->all =
                msy_control_name(pair->txn, pair->space, hit.collection, &name) != MESHSYNC_OK ||
                msy_paths_put(paths, name, msy_bytes(at + sizeof hit, hit.path_len)) != MESHSYNC_OK;
        }
    }
    return true;
}

/* ---- A series that is being pinned ---- */

bool msy_tag_index_add(struct msy_tag_index *index, const struct msy_tag_pair *pair,
                       struct msy_tag_paths *paths)
{
    const uint64_t imports = msy_pin_is_fetched(pair->tag.state) ? 0 : index->imports;
    uint32_t newer = 0;
    uint32_t older = 0;
    if (index->space == pair->space && index_rank(index, &pair->held, 0, &newer) &&
        index_rank(index, &pair->tag, imports, &older) && newer == index->current &&
        older == newer + 1 && index_is_alike(&index_tags(index)[older].entry, &pair->tag)) {
        index->current = older;
        index_tags(index)[older].entry = pair->tag;
        const bool is_added = index_add_hits(index, pair, newer, older, paths);
        if (older + 1 == index_count(index)) {
            msy_tag_index_reset(index);
        }
        return is_added;
    }
    if (index->stage != MSY_INDEX_NONE) {
        msy_tag_index_reset(index);
    }
    index_miss(index, pair);
    return false;
}

void msy_tag_index_imported(struct msy_tag_index *index, const struct msy_pinned_tag *entry,
                            bool leads)
{
    uint32_t rank = 0;
    if (leads && index_rank(index, entry, 0, &rank) && rank == index->current) {
        index->imports += 1;
    } else if (index->stage != MSY_INDEX_NONE) {
        msy_tag_index_reset(index);
    }
}

/* ---- The held tags, for all threads ---- */

static void index_free_shared(struct msy_shortcuts *all)
{
    msy_tag_index_reset(all->tag_index);
    msy_free(&all->alloc, all->tag_index, sizeof *all->tag_index);
}

/* Gets a number that grows whenever an op may stop being current. */
static bool index_stamp(const struct msy_tag_pair *pair, uint64_t *stamp)
{
    struct msy_invalidation marked;
    meshsync_bytes repairs;
    if (msy_history_last_lsn(pair->txn, stamp) != MESHSYNC_OK ||
        msy_history_invalidation(pair->txn, pair->space, &marked) != MESHSYNC_OK) {
        return false;
    }
    const meshsync_status status =
        msy_store_get(pair->txn, MSY_TABLE_META, msy_key_name(MSY_META_REPAIRS), &repairs);
    *stamp += marked.at;
    *stamp += status == MESHSYNC_OK && repairs.len >= 8 ? msy_get_be64(repairs.data) : 0;
    return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND;
}

/* False if the transaction does not hold all indexed tags, whose rows may then be incomplete. */
static bool index_is_held(const struct msy_tag_index *index, struct msy_store_txn *txn)
{
    meshsync_bytes table;
    bool holds = msy_tag_table_get(txn, index->space, &table) == MESHSYNC_OK;
    for (uint32_t i = 0; i < index_count(index) && holds; i++) {
        const struct msy_pinned_tag *known = &index_tags(index)[i].entry;
        const struct msy_pinned_tag now = msy_tag_table_at(table, known->number);
        holds = now.state == MSY_PIN_HELD && now.serial == known->serial &&
                memcmp(now.id, known->id, sizeof now.id) == 0;
    }
    return holds;
}

/* With `is_exact`, the rows must include the ops between the bounds that the log may have lost. */
static bool index_add_shared(const struct msy_tag_pair *pair, bool is_exact,
                             struct msy_tag_paths *paths)
{
    struct msy_shortcuts *all = msy_store_shortcuts(pair->txn);
    uint32_t a = 0;
    uint32_t b = 0;
    uint64_t stamp = 0;
    bool is_added = false;
    if (!index_stamp(pair, &stamp) || !msy_shortcuts_try_lock(all)) {
        return false;
    }
    struct msy_tag_index *index = all->tag_index;
    if (index == NULL && (index = msy_new(&all->alloc, sizeof *index)) != NULL) {
        msy_tag_index_init(index, &all->alloc);
        all->tag_index = index;
        all->free_tag_index = index_free_shared;
    }
    if (index != NULL && index->space == pair->space && (!is_exact || index->stamp == stamp) &&
        index_rank(index, &pair->tag, 0, &a) && index_rank(index, &pair->held, 0, &b) &&
        (index->stage != MSY_INDEX_BUILDING ||
         (stamp >= index->stamp && index_is_held(index, pair->txn)))) {
        index->misses = 0;
        is_added = index_add_hits(index, pair, a < b ? a : b, a < b ? b : a, paths);
    } else if (index != NULL) {
        index_miss(index, pair);
        index->stamp = index->misses == 0 ? stamp : index->stamp;
    }
    msy_shortcuts_unlock(all);
    return is_added;
}

static void index_add_filter(struct msy_tag_paths *paths, const struct msy_tag_pair *pair)
{
    msy_paths_add_rows(paths, pair->space, MSY_NAME_ROW_TAG_ITEM, pair->tag.number,
                       pair->held.number);
}

void msy_paths_add_held(struct msy_tag_paths *paths, const struct msy_tag_pair *pair)
{
    if (!index_add_shared(pair, false, paths)) {
        index_add_filter(paths, pair);
    }
}

void msy_paths_add_pins(struct msy_tag_paths *paths, const struct msy_tag_pair *pair,
                        struct msy_tag_index *index)
{
    msy_paths_add_log(paths, pair->space, pair->tag.bound + 1, pair->tag.bound);
    msy_paths_add_log(paths, pair->space, pair->held.bound + 1, pair->held.bound);
    if (!(index != NULL ? msy_tag_index_add(index, pair, paths)
                        : index_add_shared(pair, true, paths))) {
        index_add_filter(paths, pair);
    }
}

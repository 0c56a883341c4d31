/* SPDX-License-Identifier: Apache-2.0 */
/* Merges the paths of a range of the log with those at which the archive tells two tags apart. */
#include "state/tag_paths.h"

#include <stdlib.h>

#include "base/dynamic_array.h"
#include "leaf/control.h"
#include "log/log.h"

enum {
    PATHS_OPS_MAX = 1 << 18,    /* Sorting this many takes about 50 ms. */
    PATHS_BYTES_MAX = 16 << 20, /* Beyond either limit, all paths are compared. */
    PATHS_OP_BYTES = 1024,      /* Verifying this much of a change takes as long as one op. */
    PATHS_SKIPPED_ROWS = 64,    /* Passing these takes about as long as comparing a path. */
    PATHS_SUMS_MAX = 16384,     /* The sums are read in one step, of a few milliseconds. */
    PATHS_KEY_BYTES = MESHSYNC_NAME_BYTES_MAX + 1 + MESHSYNC_PATH_BYTES_MAX
};

struct msy_tag_extent msy_extent_of_pin(uint32_t space, const struct msy_pinned_tag *entry)
{
    return (struct msy_tag_extent){space, true, entry->number, entry->bound + 1, entry->bound, {0}};
}

struct msy_tag_extent msy_extent_of_cut(uint32_t space, const struct msy_cut *cut)
{
    struct msy_tag_extent extent = {.space = space, .from = cut->from, .last = cut->last};
    const meshsync_bytes excluded = msy_buf_bytes(&cut->excluded);
    if (cut->lists_excluded) {
        msy_hash(extent.excluded, sizeof extent.excluded, &excluded, 1);
    }
    return extent;
}

struct msy_tag_extent msy_extent_of_source(const struct msy_tag_source *source)
{
    const uint32_t space = source->rewind.pathlog.space;
    const struct msy_pinned_tag entry = {.number = source->number, .bound = source->bound};
    return source->cut != NULL ? msy_extent_of_cut(space, source->cut)
                               : msy_extent_of_pin(source->pinned ? space : 0, &entry);
}

void msy_paths_init(struct msy_tag_paths *paths, struct msy_alloc *alloc)
{
    *paths = (struct msy_tag_paths){.all = true, .work_max = PATHS_OPS_MAX};
    msy_buf_init(&paths->keys, alloc, PATHS_BYTES_MAX);
    msy_buf_init(&paths->sorted, alloc, PATHS_BYTES_MAX);
}

void msy_paths_fini(struct msy_tag_paths *paths)
{
    msy_buf_fini(&paths->keys);
    msy_buf_fini(&paths->sorted);
}

void msy_paths_reset(struct msy_tag_paths *paths, bool all)
{
    struct msy_alloc *alloc = paths->keys.alloc;
    msy_paths_fini(paths);
    msy_paths_init(paths, alloc);
    paths->all = all;
}

static struct msy_paths_range *paths_range(struct msy_tag_paths *paths, uint32_t space)
{
    return &paths->ranges[paths->ranges[0].space == 0 || paths->ranges[0].space == space ? 0 : 1];
}

void msy_paths_add_log(struct msy_tag_paths *paths, uint32_t space, uint64_t first, uint64_t last)
{
    struct msy_paths_range *range = paths_range(paths, space);
    range->next = range->space == 0 || first < range->next ? first : range->next;
    range->last = last > range->last ? last : range->last;
    range->space = space;
}

void msy_paths_add_rows(struct msy_tag_paths *paths, uint32_t space, enum msy_archive_area area,
                        uint32_t one, uint32_t other)
{
    paths->all = paths->all || paths->filters_count == MSY_PATHS_FILTERS;
    if (!paths->all && one != other) {
        paths->filters[paths->filters_count++] =
            (struct msy_paths_filter){.space = space, .numbers = {one, other}, .area = area};
    }
}

void msy_paths_add_between(struct msy_tag_paths *paths, struct msy_tag_extent a,
                           struct msy_tag_extent b)
{
    if (a.space == 0 || a.space != b.space || a.pinned != b.pinned ||
        memcmp(a.excluded, b.excluded, sizeof a.excluded) != 0) {
        paths->all = true;
        return;
    }
    msy_paths_add_log(paths, a.space, a.from, a.last);
    msy_paths_add_log(paths, a.space, b.from, b.last);
    if (a.pinned) {
        msy_paths_add_rows(paths, a.space, MSY_NAME_ROW_TAG_ITEM, a.number, b.number);
    } else {
        paths_range(paths, a.space)->rewinds = true;
    }
}

/* ---- Collecting paths from the log ---- */

/* A key is the collection's name, a zero and the path. Its be32 length precedes it. */
meshsync_status msy_paths_put(struct msy_tag_paths *paths, meshsync_bytes name, meshsync_bytes path)
{
    if (name.len > MESHSYNC_NAME_BYTES_MAX || path.len > MESHSYNC_PATH_BYTES_MAX) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    const size_t start = msy_buf_begin(&paths->keys);
    (void)msy_buf_append_be32(&paths->keys, (uint32_t)(name.len + 1 + path.len));
    (void)msy_buf_append(&paths->keys, name.data, name.len);
    (void)msy_buf_append_u8(&paths->keys, 0);
    (void)msy_buf_append(&paths->keys, path.data, path.len);
    const meshsync_status status = msy_buf_end(&paths->keys, start);
    return ++paths->work > paths->work_max ? MESHSYNC_E_LIMIT : status;
}

static meshsync_status paths_put_below(struct msy_tag_paths *paths, struct msy_store_txn *txn,
                                       uint32_t space, meshsync_bytes name, meshsync_bytes path)
{
    uint8_t prefix[MSY_KEY_BYTES_MAX];
    uint32_t number = 0;
    const meshsync_status status = msy_control_number(txn, space, name, &number);
    struct msy_store_each row = {.txn = txn,
                                 .table = MSY_TABLE_STATE,
                                 .prefix = msy_key_state(prefix, space, number, path),
                                 .releases = true};
    while (status == MESHSYNC_OK && msy_store_each(&row)) {
        row.status = msy_paths_put(
            paths, name,
            msy_bytes(row.key.data + MSY_STATE_PREFIX_BYTES, row.key.len - MSY_STATE_PREFIX_BYTES));
    }
    return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND ? row.status : status;
}

/* Collects the paths of the next change of a range. */
static meshsync_status paths_read_change(struct msy_tag_paths *paths, struct msy_store_txn *txn,
                                         struct msy_paths_range *range, struct msy_change *change)
{
    struct msy_record record;
    uint64_t lsn = range->next;
    meshsync_status status = msy_history_peek_from(txn, &lsn, &record);
    range->next = (status == MESHSYNC_E_END ? range->last : lsn) + 1;
    if (++paths->work > paths->work_max) {
        return MESHSYNC_E_LIMIT;
    }
    if (status != MESHSYNC_OK || lsn > range->last || record.space != range->space ||
        msy_record_is_stub(&record)) {
        return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
    }
    paths->work += record.change.len / PATHS_OP_BYTES;
    status = msy_history_record(txn, lsn, &record);
    status = status == MESHSYNC_OK ? msy_change_parse(change, record.change, NULL) : status;
    for (uint32_t i = 0; status == MESHSYNC_OK && i < change->ops_count; i++) {
        const struct msy_op *op = &change->ops[i];
        if (op->form == MSY_OP_DROPPED) {
            status = range->rewinds && !paths->is_guess ? MESHSYNC_E_FORGOTTEN : MESHSYNC_OK;
            continue;
        }
        const meshsync_bytes name = change->collections[op->collection];
        paths->has_schema =
            paths->has_schema || (name.len == 0 && msy_control_is(op->path, "schema"));
        status = op->kind == MSY_OP_CLEAR && range->rewinds
                     ? paths_put_below(paths, txn, range->space, name, op->path)
                     : msy_paths_put(paths, name, op->path);
    }
    return status;
}

static meshsync_status paths_read_range(struct msy_tag_paths *paths, struct msy_store_txn *txn,
                                        struct msy_paths_range *range, uint64_t work_max)
{
    struct msy_alloc *alloc = paths->keys.alloc;
    struct msy_watermark watermark = {.lsn = 0};
    if (range->space == 0 || range->next > range->last) {
        return MESHSYNC_OK;
    }
    meshsync_status status =
        range->rewinds && !paths->is_guess
            ? msy_watermarks_read(txn, range->space, MSY_WATERMARKS_HIGHEST, &watermark)
            : MESHSYNC_OK;
    if (status != MESHSYNC_OK || range->next < watermark.lsn || range->next < watermark.past) {
        return status == MESHSYNC_OK ? MESHSYNC_E_FORGOTTEN : status;
    }
    struct msy_change *change = (struct msy_change *)msy_new(alloc, sizeof *change);
    if (change == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_change_init(change, alloc);
    const uint32_t mark = msy_store_mark(txn);
    while (status == MESHSYNC_OK && range->next <= range->last) {
        msy_store_release(txn, mark);
        status =
            paths->work < work_max ? paths_read_change(paths, txn, range, change) : MESHSYNC_E_BUSY;
    }
    msy_change_fini(change);
    msy_free(alloc, change, sizeof *change);
    return status;
}

/* Collects the counters whose increments compaction may have discarded. */
static meshsync_status paths_read_sums(struct msy_tag_paths *paths, struct msy_store_txn *txn)
{
    struct msy_pins pins = {txn, paths->ranges[0].space, 0};
    struct msy_slot slot;
    uint32_t count = 0;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && (status = msy_pins_next_slot(&pins, &slot)) == MESHSYNC_OK) {
        static const uint8_t type = MSY_IMAGE_SUM;
        struct msy_image_row row = {.key = {&type, 1}};
        while (status == MESHSYNC_OK && msy_slot_seals(&slot) &&
               (status = msy_pins_next(&pins, row.key, &row)) == MESHSYNC_OK &&
               row.type == MSY_IMAGE_SUM) {
            status = ++count <= PATHS_SUMS_MAX
                         ? msy_paths_put(paths, row.sum.collection, row.sum.path)
                         : MESHSYNC_E_LIMIT;
        }
        status = status == MESHSYNC_E_END ? MESHSYNC_OK : status;
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static int paths_key_order(const void *a, const void *b)
{
    return msy_bytes_compare(*(const meshsync_bytes *)a, *(const meshsync_bytes *)b);
}

static meshsync_status paths_sort(struct msy_tag_paths *paths)
{
    meshsync_status status = MESHSYNC_OK;
    meshsync_bytes key = {NULL, 0};
    for (size_t at = 0; at < paths->keys.len && status == MESHSYNC_OK; at += 4 + key.len) {
        key = msy_bytes(paths->keys.data + at + 4, msy_get_be32(paths->keys.data + at));
        status = msy_buf_append(&paths->sorted, &key, sizeof key);
    }
    if (paths->sorted.len > 0) {
        qsort(paths->sorted.data, paths->sorted.len / sizeof key, sizeof key, paths_key_order);
    }
    return status;
}

meshsync_status msy_paths_collect_some(struct msy_tag_paths *paths, struct msy_store_txn *txn,
                                       uint64_t ops)
{
    const uint64_t work_max = paths->work + (ops < PATHS_OPS_MAX ? ops : PATHS_OPS_MAX);
    meshsync_status status = MESHSYNC_OK;
    for (int i = 0; i < MSY_PATHS_COPIES && status == MESHSYNC_OK && !paths->all; i++) {
        status = paths_read_range(paths, txn, &paths->ranges[i], work_max);
    }
    if (status == MESHSYNC_OK && paths->sorted.len == 0 && paths->anchor.state == MSY_PIN_HELD) {
        status = paths_read_sums(paths, txn);
    }
    status = status == MESHSYNC_OK && paths->sorted.len == 0 ? paths_sort(paths) : status;
    if (status != MESHSYNC_OK && status != MESHSYNC_E_BUSY) {
        msy_paths_reset(paths, true);
    }
    /* The comparison of all paths reports any damage that matters to the tag. */
    return status == MESHSYNC_E_LIMIT || status == MESHSYNC_E_FORGOTTEN ||
                   status == MESHSYNC_E_STORE_CORRUPT || status == MESHSYNC_E_PROTOCOL
               ? MESHSYNC_OK
               : status;
}

meshsync_status msy_paths_collect(struct msy_tag_paths *paths, struct msy_store_txn *txn,
                                  uint64_t ops)
{
    const meshsync_status status = msy_paths_collect_some(paths, txn, ops);
    if (status == MESHSYNC_E_BUSY) {
        msy_paths_reset(paths, true);
    }
    return status == MESHSYNC_E_BUSY ? MESHSYNC_OK : status;
}

/* ---- Iterating ---- */

static int paths_order(const struct msy_tag_position *a, const struct msy_tag_position *b)
{
    const int order = strcmp(a->collection, b->collection);
    return order != 0 ? order
                      : msy_bytes_compare(msy_bytes(a->path, a->path_len),
                                          msy_bytes(b->path, b->path_len));
}

/* Advances a filter within one collection. It stays STALE if it finds nothing there. */
static meshsync_status paths_filter_rows(struct msy_paths_filter *filter, struct msy_store_txn *txn,
                                         uint32_t collection)
{
    struct msy_tag_position *at = &filter->at;
    struct msy_archive_key from;
    uint8_t state[MSY_KEY_BYTES_MAX];
    msy_archive_at(
        &from, filter->area,
        msy_key_state(state, filter->space, collection, msy_bytes(at->path, at->path_len)), NULL);
    from.bytes[from.len - 1] = 1; /* Follows the rows of the path, and precedes its children. */
    struct msy_store_each each = {.txn = txn,
                                  .table = MSY_TABLE_NAMES,
                                  .prefix = {from.bytes, MSY_STATE_PREFIX_BYTES + 1},
                                  .from = {from.bytes, from.len},
                                  .releases = true};
    for (uint32_t rows = 0; msy_store_each(&each); rows++) {
        struct msy_archive_row row;
        each.status = msy_archive_row_read(each.key, each.value, &row);
        if (each.status != MESHSYNC_OK) {
            continue;
        }
        if (rows >= PATHS_SKIPPED_ROWS &&
            !msy_bytes_equal(row.path, msy_bytes(at->path, at->path_len))) {
            filter->state = MSY_FILTER_PAUSED;
        } else {
            at->path_len = row.path.len;
            memcpy(at->path, row.path.data, row.path.len);
            if (msy_archive_row_has(&row, filter->numbers[0]) !=
                msy_archive_row_has(&row, filter->numbers[1])) {
                filter->state = MSY_FILTER_FOUND;
            }
        }
        each.status = filter->state == MSY_FILTER_STALE ? MESHSYNC_OK : MESHSYNC_E_END;
    }
    return each.status;
}

static meshsync_status paths_filter_next(struct msy_paths_filter *filter, struct msy_store_txn *txn,
                                         const struct msy_tag_position *after)
{
    uint32_t number = 0;
    if (filter->state == MSY_FILTER_ENDED ||
        (filter->state != MSY_FILTER_STALE && paths_order(&filter->at, after) > 0)) {
        return MESHSYNC_OK;
    }
    filter->state = MSY_FILTER_STALE;
    filter->at = *after;
    filter->at.begun = true;
    meshsync_status status =
        msy_control_number(txn, filter->space, msy_key_name(after->collection), &number);
    status = status == MESHSYNC_OK ? paths_filter_rows(filter, txn, number) : status;
    status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    while (status == MESHSYNC_OK && filter->state == MSY_FILTER_STALE) {
        status = msy_position_next_collection(txn, filter->space, &filter->at, &number);
        status = status == MESHSYNC_OK ? paths_filter_rows(filter, txn, number) : status;
    }
    filter->state = status == MESHSYNC_E_END ? MSY_FILTER_ENDED : filter->state;
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Gets the first collected path after a position. It is not `begun` if there is none. */
static struct msy_tag_position paths_collected_next(const struct msy_tag_paths *paths,
                                                    const struct msy_tag_position *after)
{
    const meshsync_bytes *sorted = (const meshsync_bytes *)(const void *)paths->sorted.data;
    const uint32_t count = (uint32_t)(paths->sorted.len / sizeof *sorted);
    uint8_t bytes[PATHS_KEY_BYTES + 1] = {0};
    size_t name_bytes = strlen(after->collection) + 1;
    const meshsync_bytes key = {bytes, name_bytes + after->path_len + 1};
    uint32_t at = 0;
    memcpy(bytes, after->collection, name_bytes);
    memcpy(bytes + name_bytes, after->path, after->path_len);
    (void)msy_array_find(sorted, count, sizeof key, &key, paths_key_order, &at);
    struct msy_tag_position next = {.begun = at < count};
    if (at < count) {
        name_bytes = strlen((const char *)sorted[at].data) + 1;
        next.path_len = sorted[at].len - name_bytes;
        memcpy(next.collection, sorted[at].data, name_bytes);
        memcpy(next.path, sorted[at].data + name_bytes, next.path_len);
    }
    return next;
}

void msy_paths_enter(struct msy_tag_paths *paths)
{
    for (uint32_t i = 0; i < paths->filters_count; i++) {
        paths->filters[i].state = MSY_FILTER_STALE;
    }
}

meshsync_status msy_paths_next(struct msy_tag_paths *paths, struct msy_store_txn *txn,
                               struct msy_tag_position *position)
{
    struct msy_tag_position next = paths_collected_next(paths, position);
    paths->skipped = false;
    for (uint32_t i = 0; i < paths->filters_count; i++) {
        struct msy_paths_filter *filter = &paths->filters[i];
        const meshsync_status status = paths_filter_next(filter, txn, position);
        if (status != MESHSYNC_OK) {
            return status;
        }
        const int order = next.begun ? paths_order(&filter->at, &next) : -1;
        if (filter->state != MSY_FILTER_ENDED && (order < 0 || (order == 0 && paths->skipped))) {
            next = filter->at;
            paths->skipped = filter->state == MSY_FILTER_PAUSED;
        }
    }
    *position = next.begun ? next : *position;
    return next.begun ? MESHSYNC_OK : MESHSYNC_E_END;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Records the reads of a transaction, and merges them into the spans that its commit checks. */
#include "state/read_set.h"

#include <stdlib.h>

#include "base/dynamic_array.h"
#include "leaf/skip.h"
#include "log/log.h"

/* Holds about 300,000 reads, and leaves a commit small enough for the commit socket. */
enum { READS_BYTES_MAX = 8 << 20 };

meshsync_status msy_reads_rewrites(struct msy_store_txn *txn, uint32_t space, uint64_t *rewrites)
{
    struct msy_invalidation marked = {.at = 0};
    meshsync_bytes repairs = {NULL, 0};
    meshsync_status status = msy_history_invalidation(txn, space, &marked);
    if (status == MESHSYNC_OK) {
        status = msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_META_REPAIRS), &repairs);
    }
    *rewrites =
        marked.at + (status == MESHSYNC_OK && repairs.len == 8 ? msy_get_be64(repairs.data) : 0);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_reads_new(const struct msy_view *view, struct msy_read_set **reads)
{
    struct msy_read_set start = {.lsn = 0};
    *reads = NULL;
    meshsync_status status = msy_history_last_lsn(view->txn, &start.lsn);
    if (status == MESHSYNC_OK) {
        status = msy_reads_rewrites(view->txn, view->space, &start.rewrites);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    *reads = (struct msy_read_set *)msy_new(view->alloc, sizeof **reads);
    if (*reads == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    **reads = start;
    msy_buf_init(&(*reads)->places, view->alloc, READS_BYTES_MAX);
    return MESHSYNC_OK;
}

void msy_reads_free(struct msy_read_set *reads)
{
    if (reads != NULL) {
        struct msy_alloc *alloc = reads->places.alloc;
        msy_buf_fini(&reads->places);
        msy_free(alloc, reads->ranges, reads->cap * sizeof *reads->ranges);
        msy_free(alloc, reads, sizeof *reads);
    }
}

static meshsync_bytes reads_at(const struct msy_read_set *reads, uint32_t at)
{
    return msy_bytes(reads->places.data + at + 2, msy_get_be16(reads->places.data + at));
}

/* Stores a place and returns its offset. With the separator 1, it sorts after all places of the
 * collection. */
static uint32_t reads_keep(struct msy_read_set *reads, meshsync_bytes name, uint8_t separator,
                           meshsync_bytes path)
{
    struct msy_buf *out = &reads->places;
    const uint32_t at = (uint32_t)out->len;
    if (!reads->everything) {
        const size_t start = msy_buf_begin(out);
        (void)msy_buf_append_be16(out, (uint16_t)(name.len + 1 + path.len));
        (void)msy_buf_append(out, name.data, name.len);
        (void)msy_buf_append_u8(out, separator);
        (void)msy_buf_append(out, path.data, path.len);
        reads->everything = msy_buf_end(out, start) != MESHSYNC_OK;
    }
    return at;
}

static void reads_push(struct msy_read_set *reads, uint32_t low, uint32_t high)
{
    reads->everything =
        reads->everything || !msy_array_grow(reads->places.alloc, &reads->ranges, &reads->cap,
                                             reads->count + 1, sizeof *reads->ranges);
    if (!reads->everything) {
        reads->ranges[reads->count++] = (struct msy_read_range){low, high};
    }
}

__attribute__((noinline)) void msy_reads_add_in(const struct msy_view *view, meshsync_bytes name,
                                                meshsync_bytes path)
{
    if (view->reads != NULL && msy_path_valid(path)) {
        const uint32_t at = reads_keep(view->reads, name, 0, path);
        reads_push(view->reads, at, at);
    }
}

__attribute__((noinline)) void msy_reads_add(const struct msy_view *view, meshsync_bytes path)
{
    if (view->reads != NULL) {
        msy_reads_add_in(view, msy_key_name(view->schema.name), path);
    }
}

void msy_reads_add_collection(const struct msy_view *view, meshsync_bytes name)
{
    if (view->reads != NULL) {
        const uint32_t low = reads_keep(view->reads, name, 0, msy_bytes(NULL, 0));
        reads_push(view->reads, low, reads_keep(view->reads, name, 1, msy_bytes(NULL, 0)));
    }
}

void msy_reads_note_write(struct msy_read_set *reads, const struct msy_intent *intent)
{
    reads->patches |=
        intent->condition == MSY_IF_UNCHANGED && intent->context.len > MSY_UNCHANGED_BYTES;
}

/* ---- Scans ---- */

static meshsync_bytes reads_path(const uint8_t *key, size_t len)
{
    return msy_bytes(key + MSY_STATE_PREFIX_BYTES,
                     len > MSY_STATE_PREFIX_BYTES ? len - MSY_STATE_PREFIX_BYTES : 0);
}

/* Stores one of a scan's bounds, as the `upper` or lower bound of a range. A bound within a key
 * moves outward, so that each path lies wholly inside or outside of each range. */
static uint32_t reads_keep_bound(const struct msy_scanner *walk, bool from_high, bool upper)
{
    struct msy_read_set *reads = walk->view->reads;
    meshsync_bytes path =
        from_high ? reads_path(walk->high, walk->high_len) : reads_path(walk->low, walk->low_len);
    const size_t key_len = msy_path_first_bytes(path);
    const bool within = key_len > 0 && key_len < path.len;
    path.len = within ? key_len : path.len;
    const uint32_t at =
        reads_keep(reads, msy_key_name(walk->collection_name), from_high && path.len == 0, path);
    if (within && upper && !reads->everything) {
        reads->places.data[reads->places.len - 1] += 1; /* A path ends with the byte 1. */
    }
    return at;
}

void msy_reads_open_scan(struct msy_scanner *walk)
{
    struct msy_read_set *reads = walk->view->reads;
    if (walk->base_len > MSY_STATE_PREFIX_BYTES) {
        msy_reads_add(walk->view, reads_path(walk->low, walk->base_len));
    } else if (reads != NULL) {
        const uint32_t low = reads_keep_bound(walk, false, false);
        reads_push(reads, low, reads_keep_bound(walk, true, true));
        walk->read = reads->everything ? 0 : reads->count;
    }
}

void msy_reads_close_scan(struct msy_scanner *walk)
{
    struct msy_read_set *reads = walk->read != 0 ? walk->view->reads : NULL;
    /* In a transaction, each step moves a bound of the scan past its entry. */
    if (reads != NULL && (!walk->done || walk->left == 0)) {
        struct msy_read_range *range = &reads->ranges[walk->read - 1];
        if (walk->descending) {
            range->low = reads_keep_bound(walk, true, false);
        } else {
            range->high = reads_keep_bound(walk, false, true);
        }
    }
    walk->read = 0;
}

/* ---- Spans ---- */

/* A range sorts before the path at which it starts. */
static int reads_order(const void *a, const void *b)
{
    const struct msy_read_span *left = (const struct msy_read_span *)a;
    const struct msy_read_span *right = (const struct msy_read_span *)b;
    const int order = msy_bytes_compare(left->low, right->low);
    return order != 0 ? order : msy_bytes_compare(right->high, left->high);
}

/* Fills `spans` with sorted, disjoint spans, and returns their number. */
static uint32_t reads_merge(const struct msy_read_set *reads, struct msy_read_span *spans)
{
    uint32_t count = 0;
    uint32_t merged = 0;
    if (reads->everything) {
        spans[0] = (struct msy_read_span){msy_bytes("", 1), msy_bytes("\xff", 1)};
        return 1;
    }
    for (uint32_t i = 0; i < reads->count; i++) {
        const struct msy_read_range range = reads->ranges[i];
        struct msy_read_span span = {.low = reads_at(reads, range.low)};
        span.high = range.high != range.low ? reads_at(reads, range.high) : span.high;
        if (span.high.len == 0 || msy_bytes_compare(span.low, span.high) < 0) {
            spans[count++] = span;
        }
    }
    qsort(spans, count, sizeof *spans, reads_order);
    for (uint32_t i = 0; i < count; i++) {
        if (merged == 0 || msy_read_span_precedes(&spans[merged - 1], spans[i].low)) {
            spans[merged++] = spans[i];
        } else if (msy_bytes_compare(spans[i].high, spans[merged - 1].high) > 0) {
            spans[merged - 1].high = spans[i].high;
        }
    }
    return merged;
}

static void reads_append(struct msy_buf *out, meshsync_bytes place)
{
    (void)msy_buf_append_be16(out, (uint16_t)place.len);
    (void)msy_buf_append(out, place.data, place.len);
}

meshsync_status msy_reads_write_spans(const struct msy_read_set *reads, struct msy_buf *out)
{
    const size_t most = (size_t)reads->count + 1;
    struct msy_read_span *spans =
        (struct msy_read_span *)msy_new_array(out->alloc, most, sizeof *spans);
    if (spans == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    const uint32_t count = reads_merge(reads, spans);
    const size_t start = msy_buf_begin(out);
    for (uint32_t i = 0; i < count; i++) {
        reads_append(out, spans[i].low);
        reads_append(out, spans[i].high);
    }
    msy_free(out->alloc, spans, most * sizeof *spans);
    return msy_buf_end(out, start);
}

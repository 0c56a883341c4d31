/* SPDX-License-Identifier: Apache-2.0 */
/* Records the reads of a checked transaction, and intersects them with its writes. */
#include "state/read_set.h"

#include <stdlib.h>

#include "base/dynamic_array.h"

/* Holds about 300,000 reads, and leaves a commit small enough for the commit socket. */
enum { READS_BYTES_MAX = 8 << 20 };

struct msy_read_set *msy_reads_new(struct msy_alloc *alloc)
{
    struct msy_read_set *reads = (struct msy_read_set *)msy_new(alloc, sizeof *reads);
    if (reads != NULL) {
        msy_buf_init(&reads->places, alloc, READS_BYTES_MAX);
    }
    return reads;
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

/* Appends a place. With the separator 1, it sorts after all places of the collection. */
static meshsync_status reads_put(struct msy_buf *out, meshsync_bytes name, uint8_t separator,
                                 meshsync_bytes path)
{
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append_be16(out, (uint16_t)(name.len + 1 + path.len));
    (void)msy_buf_append(out, name.data, name.len);
    (void)msy_buf_append_u8(out, separator);
    (void)msy_buf_append(out, path.data, path.len);
    return msy_buf_end(out, start);
}

static uint32_t reads_keep(struct msy_read_set *reads, const char *name, uint8_t separator,
                           meshsync_bytes path)
{
    const uint32_t at = (uint32_t)reads->places.len;
    reads->everything = reads->everything || reads_put(&reads->places, msy_key_name(name),
                                                       separator, path) != MESHSYNC_OK;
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

__attribute__((noinline)) void msy_reads_add(const struct msy_view *view, meshsync_bytes path)
{
    if (view->reads != NULL && msy_path_valid(path)) {
        const uint32_t at = reads_keep(view->reads, view->schema.name, 0, path);
        reads_push(view->reads, at, at);
    }
}

void msy_reads_add_collection(const struct msy_view *view, const char *name)
{
    if (view->reads != NULL) {
        const uint32_t low = reads_keep(view->reads, name, 0, msy_bytes(NULL, 0));
        reads_push(view->reads, low, reads_keep(view->reads, name, 1, msy_bytes(NULL, 0)));
    }
}

static meshsync_bytes reads_path(const uint8_t *key, size_t len)
{
    return msy_bytes(key + MSY_STATE_PREFIX_BYTES,
                     len > MSY_STATE_PREFIX_BYTES ? len - MSY_STATE_PREFIX_BYTES : 0);
}

void msy_reads_open_scan(struct msy_scanner *walk)
{
    struct msy_read_set *reads = walk->view->reads;
    if (walk->base_len > MSY_STATE_PREFIX_BYTES) {
        msy_reads_add(walk->view, reads_path(walk->low, walk->base_len));
    } else if (reads != NULL) {
        const char *name = walk->collection_name;
        const meshsync_bytes high = reads_path(walk->high, walk->high_len);
        const uint32_t low = reads_keep(reads, name, 0, reads_path(walk->low, walk->low_len));
        reads_push(reads, low, reads_keep(reads, name, high.len == 0, high));
        walk->read = reads->everything ? 0 : reads->count;
    }
}

void msy_reads_close_scan(struct msy_scanner *walk)
{
    struct msy_read_set *reads = walk->read != 0 ? walk->view->reads : NULL;
    /* In a transaction, each step moves a bound of the scan past its entry. */
    if (reads != NULL && (!walk->done || walk->left == 0)) {
        struct msy_read_range *range = &reads->ranges[walk->read - 1];
        const char *name = walk->collection_name;
        if (walk->descending) {
            meshsync_bytes path = reads_path(walk->high, walk->high_len);
            const size_t key_len = msy_path_first_bytes(path);
            path.len = key_len > 0 ? key_len : path.len;
            range->low = reads_keep(reads, name, path.len == 0, path);
        } else {
            range->high = reads_keep(reads, name, 0, reads_path(walk->low, walk->low_len));
        }
    }
    walk->read = 0;
}

/* ---- Intersecting ---- */

struct reads_item {
    meshsync_bytes place; /* Must be the first member. */
    bool was_read;
};

static meshsync_bytes reads_at(const struct msy_read_set *reads, uint32_t at)
{
    return msy_bytes(reads->places.data + at + 2, msy_get_be16(reads->places.data + at));
}

/* Marks the sorted keys that were read whole, and appends the fields that were read in the others.
 * Returns the new number of items. */
static uint32_t reads_mark(const struct msy_read_set *reads, struct reads_item *items,
                           uint32_t keys_count)
{
    uint32_t count = keys_count;
    for (uint32_t i = 0; i < reads->count && !reads->everything; i++) {
        const meshsync_bytes low = reads_at(reads, reads->ranges[i].low);
        const meshsync_bytes high = reads_at(reads, reads->ranges[i].high);
        const meshsync_bytes key = low.data == high.data ? msy_place_key(low) : low;
        uint32_t at = 0;
        const bool found =
            msy_array_find(items, keys_count, sizeof *items, &key, msy_place_order, &at);
        if (low.data != high.data) {
            for (; at < keys_count && msy_bytes_compare(items[at].place, high) < 0; at++) {
                items[at].was_read = true;
            }
        } else if (found) {
            items[key.len == low.len ? at : count++] = (struct reads_item){low, true};
        }
    }
    return count;
}

static meshsync_status reads_intersect(const struct msy_read_set *reads, meshsync_bytes keys,
                                       struct reads_item *items, struct msy_buf *out)
{
    struct msy_cursor cursor;
    meshsync_bytes last = {NULL, 0};
    uint32_t keys_count = 0;
    msy_cursor_init(&cursor, keys);
    for (meshsync_bytes key; msy_place_next(&cursor, &key);) {
        items[keys_count++] = (struct reads_item){key, reads->everything};
    }
    qsort(items, keys_count, sizeof *items, msy_place_order);
    const uint32_t count = reads_mark(reads, items, keys_count);
    if (count > keys_count) {
        qsort(items, count, sizeof *items, msy_place_order);
    }
    const size_t start = msy_buf_begin(out);
    for (uint32_t i = 0; i < count; i++) {
        const meshsync_bytes place = items[i].place;
        const bool covered =
            last.len > 0 && place.len >= last.len && memcmp(place.data, last.data, last.len) == 0;
        if (items[i].was_read && !covered) {
            (void)msy_buf_append_be16(out, (uint16_t)place.len);
            (void)msy_buf_append(out, place.data, place.len);
            last = place;
        }
    }
    return msy_buf_end(out, start);
}

meshsync_status msy_reads_select(const struct msy_read_set *reads,
                                 const struct msy_request *request, struct msy_buf *out)
{
    const size_t most = (size_t)request->intents_count + reads->count + 1;
    struct reads_item *items = (struct reads_item *)msy_new_array(out->alloc, most, sizeof *items);
    struct msy_intent intent;
    struct msy_buf keys;
    if (items == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    meshsync_status status = MESHSYNC_OK;
    msy_buf_init(&keys, out->alloc, MESHSYNC_TXN_BYTES_MAX);
    for (size_t at = 0; status == MESHSYNC_OK && msy_request_next(request, &at, &intent);) {
        /* A write with a context keeps newer values as siblings, so it loses none. */
        if (intent.collection.len > 0 && intent.condition != MESHSYNC_WITH_CONTEXT) {
            status = reads_put(&keys, intent.collection, 0,
                               msy_bytes(intent.path.data, msy_path_first_bytes(intent.path)));
        }
    }
    if (status == MESHSYNC_OK) {
        status = reads_intersect(reads, msy_buf_bytes(&keys), items, out);
    }
    msy_buf_fini(&keys);
    msy_free(out->alloc, items, most * sizeof *items);
    return status;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Reads, writes and prunes the records of a list's moves. See order.h. */
#include "ml/text/order.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/list_order.h"
#include "ml/text/notes.h"

enum {
    ORDER_TIME_DIGITS = 12,
    ORDER_PRUNED_FIELDS_MAX = 64, /* Per edit. One edit adds at most two. */
    ORDER_LENGTHS_BYTES = 4       /* The two lengths of a position in a record. */
};

static meshsync_status order_refuse(meshsync_error *error)
{
    return msy_fail(error, MESHSYNC_E_TYPE,
                    "the record of this list's order is malformed: undo the commit that wrote it, "
                    "or delete the key");
}

static bool order_is_record(const struct msy_item *field)
{
    return field->position.data[0] == MSY_LIST_ORDER_RECORD;
}

static bool order_take(meshsync_bytes *in, struct msy_position *position)
{
    return msy_notes_take_position(in, position) &&
           msy_position_valid(msy_position_bytes(position), MSY_POSITION_LIST);
}

/* Returns the first item whose field is not below `home`. */
static size_t order_find(const struct msy_items *items, size_t low, meshsync_bytes home)
{
    size_t step = 1; /* The entries of a record ascend, and most follow each other closely. */
    size_t high = low;
    for (; high < items->count && msy_bytes_compare(items->at[high].home, home) < 0; step *= 2) {
        low = high + 1;
        high = items->count - high > step ? high + step : items->count;
    }
    while (low < high) {
        const size_t middle = low + (high - low) / 2;
        if (msy_bytes_compare(items->at[middle].home, home) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static meshsync_status order_apply_one(const struct msy_item *record, struct msy_items *items,
                                       meshsync_error *error)
{
    struct msy_position home = {0}, place = {0};
    meshsync_status status =
        record->value.type == MESHSYNC_VALUE_BYTES ? MESHSYNC_OK : order_refuse(error);
    size_t at = 0;
    for (meshsync_bytes in = record->value.bytes; in.len > 0 && status == MESHSYNC_OK;) {
        if (!order_take(&in, &home) || !order_take(&in, &place)) {
            return order_refuse(error);
        }
        meshsync_bytes position = msy_position_bytes(&place);
        for (at = order_find(items, at, msy_position_bytes(&home));
             at < items->count && status == MESHSYNC_OK &&
             msy_bytes_equal(items->at[at].home, msy_position_bytes(&home));
             at++) {
            if (items->at[at].order == NULL) {
                status = msy_items_copy(items, &position, error);
                items->at[at].position = position;
                items->at[at].order = record;
            }
        }
    }
    return status;
}

static int order_by_position(const void *left, const void *right)
{
    const struct msy_item *a = left, *b = right;
    const int order = msy_bytes_compare(a->position, b->position);
    return order != 0 ? order : (a->index > b->index) - (a->index < b->index);
}

bool msy_order_sort(struct msy_items *items)
{
    bool ties = false;
    if (items->count > 0) {
        qsort(items->at, items->count, sizeof *items->at, order_by_position);
    }
    /* Concurrent moves can give items one position. An edit between them then moves them all. */
    for (size_t i = 1; i < items->count; i++) {
        if (msy_bytes_equal(items->at[i - 1].position, items->at[i].position)) {
            items->at[i].position = items->at[i - 1].position;
            ties = true;
        }
    }
    return ties;
}

static meshsync_status order_apply(const struct msy_items *orders, struct msy_items *items,
                                   meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = orders->count; i-- > 0 && status == MESHSYNC_OK;) {
        if (order_is_record(&orders->at[i])) {
            status = order_apply_one(&orders->at[i], items, error);
        }
    }
    if (status == MESHSYNC_OK && orders->count > 0) {
        (void)msy_order_sort(items);
    }
    return status;
}

meshsync_status msy_order_read_all(const struct msy_sequence *sequence, struct msy_items *orders,
                                   struct msy_items *items)
{
    struct msy_window all = {.end = UINT64_MAX, .orders = orders};
    msy_items_fini(orders);
    msy_items_fini(items);
    const meshsync_status status = msy_sequence_read(sequence, &all, items);
    return status == MESHSYNC_OK ? order_apply(orders, items, sequence->error) : status;
}

meshsync_status msy_order_highest(const struct msy_items *orders, meshsync_bytes *position,
                                  meshsync_error *error)
{
    *position = msy_bytes(NULL, 0);
    for (size_t i = 0; i < orders->count; i++) {
        const meshsync_bytes named = orders->at[i].value.bytes;
        if (order_is_record(&orders->at[i])) {
            continue;
        }
        if (!msy_position_valid(named, MSY_POSITION_LIST)) {
            return order_refuse(error);
        }
        *position = msy_bytes_compare(named, *position) > 0 ? named : *position;
    }
    return MESHSYNC_OK;
}

/* ---- Writing ---- */

struct order_entry {
    meshsync_bytes home, place;
};

static int order_by_home(const void *left, const void *right)
{
    return msy_bytes_compare(((const struct order_entry *)left)->home,
                             ((const struct order_entry *)right)->home);
}

static uint8_t *order_put_length(uint8_t *out, size_t len)
{
    if (len >= MSY_NOTE_LONG) {
        *out++ = (uint8_t)(MSY_NOTE_LONG | len >> 8);
    }
    *out++ = (uint8_t)len;
    return out;
}

static uint8_t *order_put(uint8_t *out, meshsync_bytes previous, meshsync_bytes position)
{
    size_t shared = 0;
    while (shared < position.len && shared < previous.len &&
           position.data[shared] == previous.data[shared]) {
        shared++;
    }
    out = order_put_length(order_put_length(out, shared), position.len - shared);
    memcpy(out, position.data + shared, position.len - shared);
    return out + position.len - shared;
}

/* Lists the moves, and makes each item name its field again. Returns their number. */
static size_t order_collect(struct msy_items *items, struct order_entry *entries)
{
    size_t count = 0;
    for (struct msy_item *item = items->at; item < items->at + items->count; item++) {
        const bool placed = (item->change & MSY_ITEM_ADD) != 0;
        /* A record names a field, so the concurrent values of one field are copied instead. */
        if (item->home.len > 0 && !item->shares && (placed || item->reordered)) {
            entries[count++] =
                (struct order_entry){item->home, placed ? item->target : item->position};
            item->change = MSY_ITEM_KEEP;
            item->order = NULL;
        }
        item->position = item->home;
    }
    return count;
}

meshsync_status msy_order_plan(struct msy_edit *edit, meshsync_bytes *record,
                               meshsync_bytes *highest)
{
    struct msy_items *items = &edit->items;
    struct order_entry *entries =
        msy_ml_arena_alloc(&items->arena, (items->count + 1) * sizeof *entries);
    if (entries == NULL) {
        return msy_ml_no_memory(edit->sequence.error);
    }
    const size_t count = order_collect(items, entries);
    size_t capacity = 1;
    *record = *highest = msy_bytes(NULL, 0);
    for (size_t i = 0; i < count; i++) {
        capacity += 2 * ORDER_LENGTHS_BYTES + entries[i].home.len + entries[i].place.len;
        *highest = msy_bytes_compare(entries[i].place, *highest) > 0 ? entries[i].place : *highest;
    }
    uint8_t *const start = msy_ml_arena_alloc(&items->arena, capacity);
    if (start == NULL) {
        return msy_ml_no_memory(edit->sequence.error);
    }
    qsort(entries, count, sizeof *entries, order_by_home);
    struct order_entry previous = {{NULL, 0}, {NULL, 0}};
    uint8_t *end = start;
    for (size_t i = 0; i < count; previous = entries[i++]) {
        end = order_put(end, previous.home, entries[i].home);
        end = order_put(end, previous.place, entries[i].place);
    }
    *record = msy_bytes(start, (size_t)(end - start));
    return record->len <= MESHSYNC_VALUE_BYTES_MAX
               ? MESHSYNC_OK
               : msy_fail(edit->sequence.error, MESHSYNC_E_LIMIT,
                          "the order of %zu moved items exceeds %u bytes: split the edit", count,
                          MESHSYNC_VALUE_BYTES_MAX);
}

/* Returns the current time in milliseconds, or a later one than that of all records. */
static uint64_t order_time(const struct msy_items *orders)
{
    const uint64_t most = (UINT64_C(1) << (4 * ORDER_TIME_DIGITS)) - 1;
    struct timespec now = {0};
    (void)clock_gettime(CLOCK_REALTIME, &now);
    uint64_t time = (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
    for (size_t i = 0; i < orders->count; i++) {
        char digits[ORDER_TIME_DIGITS + 1] = {0};
        memcpy(digits, orders->at[i].position.data + MSY_LIST_ORDER_ID_OFFSET, ORDER_TIME_DIGITS);
        const uint64_t seen = strtoull(digits, NULL, 16);
        time = seen >= time && seen < most ? seen + 1 : time;
    }
    return time;
}

static meshsync_status order_store(const struct msy_edit *edit, const char *name,
                                   meshsync_bytes bytes)
{
    const struct msy_sequence *sequence = &edit->sequence;
    const meshsync_bytes parts[] = {sequence->key, meshsync_bytes_of(name)};
    const meshsync_value value = {.type = MESHSYNC_VALUE_BYTES, .bytes = bytes};
    return meshsync_txn_put(edit->txn, sequence->collection, &(meshsync_path){parts, 2}, &value,
                            &(meshsync_condition){.kind = MESHSYNC_IF_ABSENT}, sequence->error);
}

static int order_by_id(const struct msy_item *a, const struct msy_item *b)
{
    return memcmp(a->position.data + 1, b->position.data + 1, MSY_LIST_ORDER_NAME_BYTES - 1);
}

static meshsync_status order_prune(struct msy_edit *edit, struct msy_items *orders)
{
    const struct msy_items *items = &edit->items;
    struct msy_item *at = orders->at;
    meshsync_status status = MESHSYNC_OK;
    size_t mark = 0;
    for (size_t i = 0; i < orders->count; i++) {
        at[i].change = MSY_ITEM_REMOVE;
        mark += order_is_record(&at[i]);
    }
    for (const struct msy_item *item = items->at; item < items->at + items->count; item++) {
        if (item->order != NULL && item->change == MSY_ITEM_KEEP) {
            at[item->order - at].change = MSY_ITEM_KEEP;
        }
    }
    for (size_t i = 0, records = mark, pruned = 0;
         i < records && pruned < ORDER_PRUNED_FIELDS_MAX && status == MESHSYNC_OK; i++) {
        while (mark < orders->count && order_by_id(&at[mark], &at[i]) < 0) {
            mark++;
        }
        if (at[i].change == MSY_ITEM_KEEP) {
            continue;
        }
        status = msy_edit_delete(edit, at[i].position, false);
        if (status == MESHSYNC_OK && mark < orders->count && order_by_id(&at[mark], &at[i]) == 0) {
            status = msy_edit_delete(edit, at[mark].position, false);
        }
        pruned += 2;
    }
    return status;
}

meshsync_status msy_order_write(struct msy_edit *edit, struct msy_items *orders,
                                meshsync_bytes record, meshsync_bytes highest)
{
    meshsync_status status = MESHSYNC_OK;
    if (record.len > 0) {
        char name[MSY_LIST_ORDER_NAME_BYTES + 1];
        (void)snprintf(name, sizeof name, "%c%s%012" PRIx64 "%08" PRIx32, MSY_LIST_ORDER_RECORD,
                       MSY_LIST_ORDER_LABEL, order_time(orders) & UINT64_C(0xffffffffffff),
                       randombytes_random());
        status = order_store(edit, name, record);
        name[0] = MSY_LIST_ORDER_MARK;
        status = status == MESHSYNC_OK ? order_store(edit, name, highest) : status;
    }
    return status == MESHSYNC_OK && !edit->partial && !edit->clears && orders->count > 0
               ? order_prune(edit, orders)
               : status;
}

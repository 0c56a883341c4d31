/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the lists of meshsync/text.h. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "ml/text/net.h"
#include "ml/text/order.h"
#include "ml/text/removal.h"
#include "ml/text/splice.h"
#include "ml/text/window.h"

/* An append looks for the last item only among the slots of the last minute and above. Without one,
 * it starts a run at the current time. It therefore never scans the older part of a queue. */
enum { LIST_RUN_SECONDS = 60 };

/* Items that only move need no ops, but no record holds more than this many. */
enum { LIST_SPLICE_ITEMS_MAX = 1 << 20 };

/* One in this many moves reads the whole list, and so finds the records that place no item. */
enum { LIST_PRUNE_RECORDS = 16 };

struct list_copy {
    meshsync_list list; /* Must be the first member. */
    struct msy_items items;
    meshsync_value values[];
};

static uint64_t list_add(uint64_t a, uint64_t b)
{
    return a > UINT64_MAX - b ? UINT64_MAX : a + b;
}

static uint64_t list_subtract(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

static struct msy_window list_window(meshsync_list_range range)
{
    if (range.index >= 0 && range.index != MESHSYNC_LIST_END) {
        return (struct msy_window){.start = (uint64_t)range.index,
                                   .end = list_add((uint64_t)range.index, range.count)};
    }
    const uint64_t distance = range.index < 0 ? 0 - (uint64_t)range.index : 0;
    return (struct msy_window){
        .start = list_subtract(distance, range.count), .end = distance, .descending = true};
}

struct list_edit {
    struct msy_edit edit;
    struct msy_items added, orders;
    meshsync_bytes record, highest; /* See msy_order_plan(). */
    struct msy_removal last;        /* The item that the edit puts back, if `home` is not empty. */
};

/* Makes the new item at an index the one that was last removed. It moves, unless it can simply take
 * its old place. */
static void list_put_back(struct list_edit *list, size_t index)
{
    struct msy_items *items = &list->edit.items;
    struct msy_item *item = &items->at[index];
    item->home = msy_position_bytes(&list->last.home);
    item->assigned = item->returns = true;
    if (!list->last.moved && (index == 0 || msy_bytes_compare(item[-1].position, item->home) < 0) &&
        (index + 1 == items->count || msy_bytes_compare(item->home, item[1].position) < 0)) {
        item->position = item->home;
        item->change = MSY_ITEM_KEEP;
    }
}

static meshsync_status list_place(struct list_edit *list, struct msy_splice *splice)
{
    struct msy_edit *edit = &list->edit;
    meshsync_status status = msy_splice_mark(&edit->items, splice, edit->sequence.error);
    if (status == MESHSYNC_OK && list->last.home.len > 0) {
        list_put_back(list, splice->start);
    }
    status = status == MESHSYNC_OK ? msy_edit_place(edit) : status;
    return status == MESHSYNC_OK ? msy_order_plan(edit, &list->record, &list->highest) : status;
}

/* An append follows the last field and the last moved item, and needs no more of the order. */
static meshsync_status list_plan_append(struct list_edit *list)
{
    struct msy_edit *edit = &list->edit;
    struct msy_position_author earlier = edit->author;
    struct msy_position floor;
    struct msy_window window = {.end = 1, .descending = true, .orders = &list->orders};
    struct msy_item moved = {.change = MSY_ITEM_KEEP};
    earlier.first_slot -= (int64_t)LIST_RUN_SECONDS * MSY_EDIT_SLOTS_PER_SECOND;
    if (msy_position_between(&earlier, msy_bytes(NULL, 0), msy_bytes(NULL, 0), &floor)) {
        window.floor = msy_position_bytes(&floor);
    }
    meshsync_status status = msy_sequence_read(&edit->sequence, &window, &edit->items);
    if (status == MESHSYNC_OK) {
        status = msy_order_highest(&list->orders, &moved.position, edit->sequence.error);
    }
    if (status == MESHSYNC_OK &&
        msy_bytes_compare(moved.position,
                          window.seen > 0 ? edit->items.at->position : window.floor) > 0) {
        status = msy_items_add(&edit->items, &moved, edit->sequence.error);
    }
    struct msy_splice splice = {edit->items.count, edit->items.count, &list->added, false, 0};
    return status == MESHSYNC_OK ? list_place(list, &splice) : status;
}

/* Reads the range with its neighbours, or the whole list. Returns E_END if the latter is needed. */
static meshsync_status list_plan(struct list_edit *list, meshsync_list_range remove)
{
    struct msy_edit *edit = &list->edit;
    const struct msy_window range = list_window(remove);
    const uint64_t margin = !edit->partial ? UINT64_MAX : list->added.count > 0 ? 1 : 0;
    const bool rest = remove.count == MESHSYNC_LIST_ALL;
    struct msy_window window = {.start = list_subtract(range.start, margin),
                                .end = list_add(range.end, margin),
                                .descending = range.descending,
                                .orders = &list->orders,
                                .edits = true};
    meshsync_status status = edit->partial
                                 ? msy_window_read(&edit->sequence, &window, &edit->items)
                                 : msy_order_read_all(&edit->sequence, &list->orders, &edit->items);
    if (status != MESHSYNC_OK || (edit->partial && (window.siblings || window.has_all_moved))) {
        return status != MESHSYNC_OK ? status : MESHSYNC_E_END;
    }
    window.seen = edit->partial ? window.seen : edit->items.count;
    const uint64_t end = rest && !range.descending ? window.seen : range.end;
    if (range.start > window.seen || end > window.seen) {
        return msy_fail(edit->sequence.error, MESHSYNC_E_INVALID,
                        "index %" PRId64 " is out of range: the length of the list is %" PRIu64,
                        range.descending || range.start > window.seen ? remove.index
                                                                      : (int64_t)window.seen,
                        window.seen);
    }
    if (!rest && end - range.start != remove.count) {
        return msy_fail(edit->sequence.error, MESHSYNC_E_INVALID,
                        "the items to remove extend beyond the end of the list");
    }
    const size_t first = range.descending ? window.seen - end : range.start - window.start;
    struct msy_splice splice = {first, first + (end - range.start), &list->added, false, 0};
    status = list_place(list, &splice);
    const bool prunes = list->record.len > 0 && (window.records + 1) % LIST_PRUNE_RECORDS == 0;
    return status == MESHSYNC_OK && edit->partial && prunes ? MESHSYNC_E_END : status;
}

/* Keeps the items whose values remain. If there are none, or too many others, it deletes the key.
 * It reads at least one item, so that a text or an ordinary map is not replaced by mistake. */
static meshsync_status list_plan_whole(struct list_edit *list)
{
    struct msy_edit *edit = &list->edit;
    struct msy_window first = {.start = 1, .end = 1};
    struct msy_splice splice = {.added = &list->added, .whole = true};
    edit->partial = false;
    meshsync_status status = list->added.count == 0
                                 ? msy_sequence_read(&edit->sequence, &first, &edit->items)
                                 : msy_order_read_all(&edit->sequence, &list->orders, &edit->items);
    splice.end = edit->items.count;
    status = status == MESHSYNC_OK ? list_place(list, &splice) : status;
    if (status != MESHSYNC_OK || (splice.kept > 0 && msy_edit_fits(edit))) {
        return status;
    }
    msy_items_fini(&edit->items);
    edit->clears = true;
    splice.end = 0;
    return list_place(list, &splice);
}

static meshsync_status list_apply(struct list_edit *list, meshsync_list_range remove)
{
    struct msy_edit *edit = &list->edit;
    const bool appends = remove.index == MESHSYNC_LIST_END && remove.count == 0;
    const bool inserts = remove.count == 0 && !appends && list->added.count == 1;
    meshsync_status status =
        msy_removal_take(&edit->sequence, inserts ? &list->added.at->value : NULL, &list->last);
    if (status == MESHSYNC_OK) {
        status = remove.index == 0 && remove.count == MESHSYNC_LIST_ALL ? list_plan_whole(list)
                 : appends                                              ? list_plan_append(list)
                                                                        : list_plan(list, remove);
    }
    if (status == MESHSYNC_E_END) {
        edit->partial = false;
        status = list_plan(list, remove);
    }
    status = status == MESHSYNC_OK ? msy_edit_write(edit) : status;
    status = status == MESHSYNC_OK ? msy_net_note(edit) : status;
    if (status == MESHSYNC_OK && remove.count == 1 && list->added.count == 0) {
        msy_removal_keep(edit);
    }
    return status == MESHSYNC_OK ? msy_order_write(edit, &list->orders, list->record, list->highest)
                                 : status;
}

/* The values may be borrowed from the transaction's snapshot, which the edit releases. */
static meshsync_status list_copy_values(meshsync_list insert, struct msy_items *added,
                                        meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    if (insert.values == NULL && insert.count > 0) {
        return msy_fail(error, MESHSYNC_E_INVALID, "insert.values is NULL");
    }
    for (size_t i = 0; i < insert.count && status == MESHSYNC_OK; i++) {
        struct msy_item item = {.value = insert.values[i], .change = MSY_ITEM_ADD};
        if (insert.count > LIST_SPLICE_ITEMS_MAX || item.value.bytes.len > MESHSYNC_TXN_BYTES_MAX) {
            return msy_fail(
                error, MESHSYNC_E_LIMIT,
                "the edit exceeds %d items, or a value exceeds %u bytes: split the edit",
                LIST_SPLICE_ITEMS_MAX, MESHSYNC_VALUE_BYTES_MAX);
        }
        if (item.value.bytes.len > 0) {
            status = item.value.bytes.data != NULL ? msy_items_copy(added, &item.value.bytes, error)
                                                   : msy_fail(error, MESHSYNC_E_INVALID,
                                                              "the bytes of value %zu are NULL", i);
        }
        status = status == MESHSYNC_OK ? msy_items_add(added, &item, error) : status;
    }
    return status;
}

meshsync_status meshsync_txn_list_splice(meshsync_txn *txn, const char *collection,
                                         meshsync_bytes key, meshsync_list_range remove,
                                         meshsync_list insert, meshsync_error *error)
{
    struct list_edit list = {.edit = {.txn = txn,
                                      .partial = true,
                                      .sequence = {.collection = collection,
                                                   .key = key,
                                                   .kind = MSY_POSITION_LIST,
                                                   .error = error}}};
    meshsync_status status = meshsync_txn_pause_reads(txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = list_copy_values(insert, &list.added, error);
    status = status == MESHSYNC_OK ? msy_edit_open(&list.edit) : status;
    status = status == MESHSYNC_OK ? list_apply(&list, remove) : status;
    meshsync_txn_resume_reads(txn);
    msy_items_fini(&list.edit.items);
    msy_items_fini(&list.added);
    msy_items_fini(&list.orders);
    return status;
}

static meshsync_status list_read_window(const struct msy_sequence *sequence,
                                        struct msy_window window, struct msy_items *items)
{
    struct msy_items orders = {0};
    const bool all = window.start == 0 && window.end == UINT64_MAX;
    window.orders = &orders;
    meshsync_status status = all ? MESHSYNC_E_END : msy_window_read(sequence, &window, items);
    if (status == MESHSYNC_E_END) {
        status = msy_order_read_all(sequence, &orders, items);
        const size_t end = window.end < items->count ? window.end : items->count;
        const size_t count = list_subtract(end, window.start);
        if (count > 0) {
            memmove(items->at, items->at + (window.descending ? items->count - end : window.start),
                    count * sizeof *items->at);
        }
        items->count = count;
    }
    msy_items_fini(&orders);
    return status;
}

meshsync_status meshsync_list_read(meshsync_snapshot *snapshot, const char *collection,
                                   meshsync_bytes key, meshsync_list_range range,
                                   meshsync_list **list, meshsync_error *error)
{
    struct msy_sequence sequence = {.snapshot = snapshot,
                                    .collection = collection,
                                    .key = key,
                                    .kind = MSY_POSITION_LIST,
                                    .error = error};
    struct msy_items items = {0};
    if (list == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "list is NULL");
    }
    *list = NULL;
    meshsync_status status = msy_sequence_open(&sequence);
    if (status == MESHSYNC_OK) {
        status = list_read_window(&sequence, list_window(range), &items);
    }
    struct list_copy *copy =
        status == MESHSYNC_OK ? malloc(sizeof *copy + items.count * sizeof *copy->values) : NULL;
    if (copy == NULL) {
        msy_items_fini(&items);
        return status == MESHSYNC_OK ? msy_ml_no_memory(error) : status;
    }
    for (size_t i = 0; i < items.count; i++) {
        copy->values[i] = items.at[i].value;
    }
    copy->items = items;
    copy->list = (meshsync_list){copy->values, items.count};
    *list = &copy->list;
    return MESHSYNC_OK;
}

void meshsync_list_free(meshsync_list *list)
{
    if (list != NULL) {
        msy_items_fini(&((struct list_copy *)(void *)list)->items);
        free(list);
    }
}

meshsync_status meshsync_list_length(meshsync_snapshot *snapshot, const char *collection,
                                     meshsync_bytes key, uint64_t *length, meshsync_error *error)
{
    struct msy_sequence sequence = {.snapshot = snapshot,
                                    .collection = collection,
                                    .key = key,
                                    .kind = MSY_POSITION_LIST,
                                    .error = error};
    struct msy_window window = {.start = UINT64_MAX, .end = UINT64_MAX};
    struct msy_items none = {0};
    if (length == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "length is NULL");
    }
    meshsync_status status = msy_sequence_open(&sequence);
    if (status == MESHSYNC_OK) {
        status = msy_sequence_read(&sequence, &window, &none);
    }
    *length = status == MESHSYNC_OK ? window.seen : 0;
    return status;
}

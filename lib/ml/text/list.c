/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the lists of meshsync/text.h. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "ml/text/edit.h"

/* An append looks for the last item only among the slots of the last minute and above. Without one,
 * it starts a run at the current time. It therefore never scans the older part of a queue. */
enum { LIST_RUN_SECONDS = 60, LIST_SLOTS_PER_SECOND = 1 << 16 };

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

/* Removes the items from `start` to `end`, and inserts the values after them. */
static meshsync_status list_mark(struct msy_edit *edit, size_t start, size_t end,
                                 const struct msy_items *added)
{
    struct msy_items *items = &edit->items;
    for (size_t i = start; i < end; i++) {
        items->at[i].change = MSY_ITEM_REMOVE;
    }
    if (added->count > 0) {
        const meshsync_status status =
            msy_ml_reserve(&items->at, &items->capacity, items->count + added->count,
                           sizeof *items->at, edit->sequence.error);
        if (status != MESHSYNC_OK) {
            return status;
        }
        memmove(items->at + end + added->count, items->at + end,
                (items->count - end) * sizeof *items->at);
        memcpy(items->at + end, added->at, added->count * sizeof *items->at);
        items->count += added->count;
    }
    return msy_edit_place(edit);
}

/* Reads the range with its neighbours, or the whole list. Returns E_END if the latter is needed. */
static meshsync_status list_plan(struct msy_edit *edit, meshsync_list_range remove,
                                 const struct msy_items *added)
{
    const struct msy_window range = list_window(remove);
    const uint64_t margin = !edit->partial ? UINT64_MAX : added->count > 0 ? 1 : 0;
    const bool rest = remove.count == MESHSYNC_LIST_ALL;
    struct msy_window window = {.start = list_subtract(range.start, margin),
                                .end = list_add(range.end, margin),
                                .descending = range.descending};
    struct msy_position_author earlier = edit->author;
    struct msy_position floor;
    earlier.first_slot -= (int64_t)LIST_RUN_SECONDS * LIST_SLOTS_PER_SECOND;
    if (edit->partial && remove.index == MESHSYNC_LIST_END &&
        msy_position_between(&earlier, msy_bytes(NULL, 0), msy_bytes(NULL, 0), &floor)) {
        window.floor = msy_position_bytes(&floor);
    }
    const meshsync_status status = msy_sequence_read(&edit->sequence, &window, &edit->items);
    if (status != MESHSYNC_OK || (edit->partial && window.siblings)) {
        return status != MESHSYNC_OK ? status : MESHSYNC_E_END;
    }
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
    return list_mark(edit, first, first + (end - range.start), added);
}

/* Reads one item first, so that a text or an ordinary map is not replaced by mistake. */
static meshsync_status list_plan_whole(struct msy_edit *edit, const struct msy_items *added)
{
    struct msy_window first = {.start = 1, .end = 1};
    const meshsync_status status = msy_sequence_read(&edit->sequence, &first, &edit->items);
    edit->clears = true;
    return status == MESHSYNC_OK ? list_mark(edit, 0, 0, added) : status;
}

/* The values may be borrowed from the transaction's snapshot, which the edit releases. */
static meshsync_status list_copy_values(meshsync_list insert, struct msy_items *added,
                                        meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    size_t bytes = 0;
    if (insert.values == NULL && insert.count > 0) {
        return msy_fail(error, MESHSYNC_E_INVALID, "insert.values is NULL");
    }
    for (size_t i = 0; i < insert.count && status == MESHSYNC_OK; i++) {
        struct msy_item item = {.value = insert.values[i], .change = MSY_ITEM_ADD};
        bytes = list_add(bytes, item.value.bytes.len);
        if (insert.count > MESHSYNC_TXN_OPS_MAX || bytes > MESHSYNC_TXN_BYTES_MAX) {
            return msy_fail(
                error, MESHSYNC_E_LIMIT,
                "the items exceed the %u ops or %u bytes of a transaction: split the edit",
                (unsigned)MESHSYNC_TXN_OPS_MAX, MESHSYNC_TXN_BYTES_MAX);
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
    struct msy_edit edit = {
        .txn = txn,
        .partial = true,
        .sequence = {
            .collection = collection, .key = key, .kind = MSY_POSITION_LIST, .error = error}};
    struct msy_items added = {0};
    struct timespec now = {0};
    meshsync_status status = meshsync_txn_pause_reads(txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = list_copy_values(insert, &added, error);
    if (status == MESHSYNC_OK) {
        status = msy_edit_open(&edit);
    }
    if (status == MESHSYNC_OK) {
        (void)clock_gettime(CLOCK_REALTIME, &now);
        edit.author.first_slot = (int64_t)now.tv_sec * LIST_SLOTS_PER_SECOND;
        status = remove.index == 0 && remove.count == MESHSYNC_LIST_ALL
                     ? list_plan_whole(&edit, &added)
                     : list_plan(&edit, remove, &added);
    }
    if (status == MESHSYNC_E_END) {
        msy_items_fini(&edit.items);
        edit.partial = false;
        status = list_plan(&edit, remove, &added);
    }
    if (status == MESHSYNC_OK) {
        status = msy_edit_write(&edit);
    }
    meshsync_txn_resume_reads(txn);
    msy_items_fini(&edit.items);
    msy_items_fini(&added);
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
    struct msy_window window = list_window(range);
    struct msy_items items = {0};
    if (list == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "list is NULL");
    }
    *list = NULL;
    meshsync_status status = msy_sequence_open(&sequence);
    if (status == MESHSYNC_OK) {
        status = msy_sequence_read(&sequence, &window, &items);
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

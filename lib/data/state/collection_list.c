/* SPDX-License-Identifier: Apache-2.0 */
/* Finds collections by their sums, because a dropped table keeps its name but has no sums. */
#include "state/collection_list.h"

#include <stdlib.h>

#include "base/dynamic_array.h"
#include "leaf/control.h"

meshsync_status msy_collection_list_add(struct msy_collection_list *list, uint32_t number)
{
    struct msy_listed_collection item = {.number = number};
    if (list->count > 0 && list->items[list->count - 1].number == number) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = msy_control_name(list->txn, list->space, number, &item.name);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    if (item.name.len > MESHSYNC_NAME_BYTES_MAX) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    if (!msy_array_grow(list->alloc, &list->items, &list->cap, list->count + 1, sizeof item)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    list->items[list->count++] = item;
    return MESHSYNC_OK;
}

static int listed_order(const void *a, const void *b)
{
    return msy_bytes_compare(((const struct msy_listed_collection *)a)->name,
                             ((const struct msy_listed_collection *)b)->name);
}

meshsync_status msy_collection_list_finish(struct msy_collection_list *list)
{
    uint8_t prefix[4];
    struct msy_store_each row = {
        .txn = list->txn, .table = MSY_TABLE_DIGEST, .prefix = msy_bytes(prefix, sizeof prefix)};
    msy_put_be32(prefix, list->space);
    while (msy_store_each(&row)) {
        row.status =
            msy_collection_list_add(list, row.key.len >= 8 ? msy_get_be32(row.key.data + 4) : 0);
    }
    if (row.status != MESHSYNC_OK || list->count < 2) {
        return row.status;
    }
    qsort(list->items, list->count, sizeof *list->items, listed_order);
    uint32_t kept = 1;
    for (uint32_t i = 1; i < list->count; i++) {
        if (list->items[i].number != list->items[kept - 1].number) {
            list->items[kept++] = list->items[i];
        }
    }
    list->count = kept;
    return MESHSYNC_OK;
}

void msy_collection_list_fini(struct msy_collection_list *list)
{
    msy_free(list->alloc, list->items, list->cap * sizeof *list->items);
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fuzzes the range lists of RESET ops. A valid list must be written back to the same bytes, and the
 * union of its ranges must not depend on their order.
 */
#include <stdlib.h>

#include "state/folded_counter.h"
#include "wire/msgpack_check.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void must(bool good)
{
    if (!good) {
        abort();
    }
}

static void check_union(struct msy_cancelled_list *list)
{
    struct msy_cancelled_list reversed = {.alloc = list->alloc};
    for (uint32_t i = list->count; i > 0; i--) {
        must(msy_cancelled_add(&reversed, &list->items[i - 1]) == MESHSYNC_OK);
    }
    msy_cancelled_merge(list);
    for (uint32_t i = 0; i < reversed.count; i++) {
        must(msy_cancelled_contains(list, &reversed.items[i].range));
    }
    msy_cancelled_merge(&reversed);
    must(reversed.count == list->count);
    for (uint32_t i = 0; i < list->count; i++) {
        must(memcmp(&reversed.items[i].range, &list->items[i].range, sizeof list->items->range) ==
             0);
    }
    msy_cancelled_fini(&reversed);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const meshsync_bytes payload = {data, size};
    struct msy_alloc alloc;
    struct msy_cancelled_list list = {.alloc = &alloc};
    struct msy_cursor cursor;
    struct msy_buf again;
    uint32_t count = 0;
    if (size == 0 || !msy_change_payload_fits(MSY_OP_RESET, payload) ||
        !msy_ranges_listed(MSY_OP_RESET, payload) || msy_msgpack_check(payload) != size) {
        return 0;
    }
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_buf_init(&again, &alloc, size);
    must(msy_ranges_open(&cursor, payload, &count) &&
         msy_ranges_begin(&again, count) == MESHSYNC_OK);
    for (uint32_t i = 0; i < count; i++) {
        struct msy_cancelled item = {.by = {0}};
        must(msy_ranges_next(&cursor, &item.range) &&
             msy_ranges_put(&again, &item.range) == MESHSYNC_OK &&
             msy_cancelled_add(&list, &item) == MESHSYNC_OK);
    }
    must(msy_bytes_equal(msy_buf_bytes(&again), payload));
    check_union(&list);
    msy_cancelled_fini(&list);
    msy_buf_fini(&again);
    return 0;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Scans the fields of a list or text, and validates them. */
#include "ml/text/items.h"

#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "base/list_order.h"
#include "ml/text/bounds.h"

enum { ITEMS_BATCH = 64 };

void msy_items_fini(struct msy_items *items)
{
    msy_ml_arena_fini(&items->arena);
    free(items->at);
    *items = (struct msy_items){0};
}

meshsync_status msy_items_add(struct msy_items *items, const struct msy_item *item,
                              meshsync_error *error)
{
    const meshsync_status status =
        msy_ml_reserve(&items->at, &items->capacity, items->count + 1, sizeof *item, error);
    if (status == MESHSYNC_OK) {
        items->at[items->count++] = *item;
    }
    return status;
}

meshsync_status msy_items_copy(struct msy_items *items, meshsync_bytes *bytes,
                               meshsync_error *error)
{
    uint8_t *copy = msy_ml_arena_alloc(&items->arena, bytes->len);
    if (copy == NULL) {
        return msy_ml_no_memory(error);
    }
    if (bytes->len > 0) {
        memcpy(copy, bytes->data, bytes->len);
    }
    bytes->data = copy;
    return MESHSYNC_OK;
}

meshsync_status msy_sequence_open(struct msy_sequence *sequence)
{
    enum { TERMINATORS_BYTES = 4 };
    const meshsync_path path = {&sequence->key, 1};
    size_t len = sequence->key.len;
    sequence->basis.size = sizeof sequence->basis;
    const meshsync_status status = meshsync_snapshot_basis(
        sequence->snapshot, sequence->collection, &path, &sequence->basis, sequence->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    for (size_t i = 0; i < sequence->key.len; i++) {
        len += sequence->key.data[i] == 0 ? 1 : 0;
    }
    if (len > MESHSYNC_LIST_KEY_BYTES_MAX) {
        return msy_fail(sequence->error, MESHSYNC_E_LIMIT,
                        "the key of a list or text is limited to %d bytes: use a shorter key",
                        MESHSYNC_LIST_KEY_BYTES_MAX);
    }
    sequence->position_bytes_max = MESHSYNC_PATH_BYTES_MAX - TERMINATORS_BYTES - len;
    return MESHSYNC_OK;
}

uint64_t msy_sequence_id(const struct msy_sequence *sequence)
{
    const uintptr_t space = (uintptr_t)sequence->basis.space;
    uint8_t key[crypto_shorthash_KEYBYTES] = {0}, hash[crypto_shorthash_BYTES];
    memcpy(key, &space, sizeof space);
    (void)crypto_shorthash(hash, (const uint8_t *)sequence->collection,
                           strlen(sequence->collection), key);
    memcpy(key + sizeof key - sizeof hash, hash, sizeof hash);
    (void)crypto_shorthash(hash, sequence->key.len > 0 ? sequence->key.data : key,
                           sequence->key.len, key);
    return msy_get_be64(hash) | 1;
}

struct items_scan {
    const struct msy_sequence *sequence;
    struct msy_window *window;
    struct msy_items *items;
    struct msy_bounds found;
};

static meshsync_status items_refuse(const struct msy_sequence *sequence, meshsync_bytes field)
{
    const bool list = sequence->kind == MSY_POSITION_LIST;
    const char *wanted = list ? "list" : "text";
    if (msy_position_valid(field, list ? MSY_POSITION_TEXT : MSY_POSITION_LIST) ||
        (!list && msy_is_list_order(field))) {
        return msy_fail(sequence->error, MESHSYNC_E_TYPE,
                        "this key of \"%s\" holds a %s, not a %s: use another key",
                        sequence->collection, list ? "text" : "list", wanted);
    }
    const bool shown = field.len <= MESHSYNC_NAME_BYTES_MAX && msy_utf8_valid(field);
    return msy_fail(sequence->error, MESHSYNC_E_TYPE,
                    "this key of \"%s\" is a map whose field \"%.*s\" is not part of a %s: delete "
                    "that field, or use another key",
                    sequence->collection, shown ? (int)field.len : 3,
                    shown ? (const char *)field.data : "...", wanted);
}

static meshsync_status items_visit(struct items_scan *scan, meshsync_bytes position,
                                   const meshsync_value *value)
{
    const struct msy_sequence *sequence = scan->sequence;
    struct msy_items *items = scan->items;
    struct msy_item item = {.position = position, .value = *value};
    meshsync_status status = MESHSYNC_OK;
    if (sequence->kind == MSY_POSITION_TEXT &&
        (value->type != MESHSYNC_VALUE_STRING || value->bytes.len == 0 ||
         !msy_utf8_valid(value->bytes))) {
        return items_refuse(sequence, position);
    }
    if (scan->window->seen == scan->window->end || scan->window->seen++ < scan->window->start) {
        return MESHSYNC_OK;
    }
    item.value.reserved = 0;
    if (items->count > 0 && msy_bytes_equal(items->at[items->count - 1].position, position)) {
        item.position = items->at[items->count - 1].position;
        item.shares = items->at[items->count - 1].shares = true;
    } else {
        status = msy_items_copy(items, &item.position, sequence->error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_items_copy(items, &item.value.bytes, sequence->error);
    }
    item.home = item.position;
    item.index = items->count;
    return status == MESHSYNC_OK ? msy_items_add(items, &item, sequence->error) : status;
}

static meshsync_status items_visit_order(struct items_scan *scan, const meshsync_entry *entry)
{
    struct msy_items *orders = scan->window->orders;
    struct msy_item field = {.position = entry->key, .value = entry->value};
    meshsync_error *error = scan->sequence->error;
    if (orders == NULL) {
        return MESHSYNC_OK;
    }
    if (scan->window->halts) {
        scan->window->end = scan->window->seen;
        field.value.bytes.len = 0;
    }
    meshsync_status status = msy_items_copy(orders, &field.position, error);
    status = status == MESHSYNC_OK ? msy_items_copy(orders, &field.value.bytes, error) : status;
    return status == MESHSYNC_OK ? msy_items_add(orders, &field, error) : status;
}

static bool items_same(const meshsync_value *a, const meshsync_value *b)
{
    return a->type == b->type && a->integer == b->integer && a->real <= b->real &&
           a->real >= b->real && msy_bytes_equal(a->bytes, b->bytes);
}

meshsync_status msy_sequence_is_one_item(const struct msy_sequence *sequence,
                                         const meshsync_entry *entry, bool *one)
{
    meshsync_sibling last = {.hlc = 0};
    const meshsync_status status =
        entry->siblings_count > 1
            ? meshsync_sibling_at(sequence->snapshot, entry->siblings_count - 1, &last,
                                  sequence->error)
            : MESHSYNC_OK;
    *one = entry->siblings_count <= 1 ||
           (sequence->kind == MSY_POSITION_LIST && last.hlc >> 16 >= sequence->basis.version4_ms);
    return status;
}

/* Where each concurrent value of a field is an item, equal ones count once, because they result
 * from two devices that undo the same deletion. */
static meshsync_status items_visit_siblings(struct items_scan *scan, meshsync_bytes position)
{
    const struct msy_sequence *sequence = scan->sequence;
    const meshsync_bytes parts[] = {sequence->key, position};
    const meshsync_path path = {parts, 2};
    meshsync_entry entry;
    meshsync_sibling sibling = {.value.type = -1};
    meshsync_status status =
        meshsync_get(sequence->snapshot, sequence->collection, &path, &entry, sequence->error);
    bool one = false;
    status = status == MESHSYNC_OK ? msy_sequence_is_one_item(sequence, &entry, &one) : status;
    if (status == MESHSYNC_OK && one) {
        return items_visit(scan, position, &entry.value);
    }
    for (uint32_t i = 0; status == MESHSYNC_OK && i < entry.siblings_count; i++) {
        const meshsync_value previous = sibling.value;
        status = meshsync_sibling_at(sequence->snapshot,
                                     scan->window->descending ? entry.siblings_count - 1 - i : i,
                                     &sibling, sequence->error);
        if (status == MESHSYNC_OK && !items_same(&previous, &sibling.value)) {
            status = items_visit(scan, position, &sibling.value);
        }
    }
    scan->window->siblings |= scan->window->seen > scan->window->start;
    return status;
}

/* Returns E_END if the scan ended before the window did. */
static meshsync_status items_scan(struct items_scan *scan, const meshsync_scan_options *options)
{
    const struct msy_sequence *sequence = scan->sequence;
    meshsync_entry entries[ITEMS_BATCH];
    meshsync_scan *handle = NULL;
    meshsync_status status = meshsync_scan_open(sequence->snapshot, sequence->collection, options,
                                                &handle, sequence->error);
    while (status == MESHSYNC_OK && scan->window->seen < scan->window->end) {
        const uint64_t left = scan->window->end - scan->window->seen;
        size_t count = 0;
        meshsync_snapshot_release(sequence->snapshot);
        status = meshsync_scan_take(handle, entries, left < ITEMS_BATCH ? left : ITEMS_BATCH,
                                    &count, sequence->error);
        for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
            const meshsync_entry *entry = &entries[i];
            if (i == 0 || i + 1 == count) {
                msy_bounds_include(&scan->found, entry->key);
            }
            if (entry->kind == 0 && sequence->kind == MSY_POSITION_LIST &&
                msy_is_list_order(entry->key)) {
                status = items_visit_order(scan, entry);
            } else if (entry->kind != 0 || !msy_position_valid(entry->key, sequence->kind)) {
                status = items_refuse(sequence, entry->key);
            } else if (entry->siblings_count > 1) {
                status = items_visit_siblings(scan, entry->key);
            } else {
                status = items_visit(scan, entry->key, &entry->value);
            }
        }
    }
    meshsync_scan_close(handle);
    return status;
}

static meshsync_status items_scan_within(struct items_scan *scan, const struct msy_bounds *bounds)
{
    struct msy_position until = bounds->high;
    const struct msy_window *window = scan->window;
    meshsync_bytes low = msy_position_bytes(&bounds->low);
    meshsync_bytes high = msy_position_bytes(&until);
    low = msy_bytes_compare(window->floor, low) > 0 ? window->floor : low;
    if (msy_bytes_compare(low, high) > 0) {
        return MESHSYNC_E_END;
    }
    meshsync_scan_options options = {
        .size = sizeof options, .below = {&scan->sequence->key, 1}, .from = low, .until = high};
    if (window->descending) { /* `until` is exclusive, so it lies just outside the bounds. */
        options.direction = MESHSYNC_DESCENDING;
        options.from = high;
        options.until = msy_bytes(low.data, low.len > 0 ? low.len - 1 : 0);
    } else {
        until.bytes[options.until.len++] = 1;
    }
    return items_scan(scan, &options);
}

meshsync_status msy_sequence_scan(const struct msy_sequence *sequence, struct msy_window *window,
                                  const struct msy_bounds *bounds, struct msy_items *items)
{
    struct items_scan scan = {.sequence = sequence, .window = window, .items = items};
    const meshsync_status status = items_scan_within(&scan, bounds);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_sequence_read_orders(const struct msy_sequence *sequence,
                                         struct msy_items *orders)
{
    static const uint8_t record = MSY_LIST_ORDER_RECORD;
    const meshsync_scan_options options = {
        .size = sizeof options, .below = {&sequence->key, 1}, .prefix = {&record, 1}};
    struct msy_window window = {.end = UINT64_MAX, .orders = orders};
    struct items_scan scan = {.sequence = sequence, .window = &window};
    const meshsync_status status = items_scan(&scan, &options);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_sequence_read(const struct msy_sequence *sequence, struct msy_window *window,
                                  struct msy_items *items)
{
    struct items_scan scan = {.sequence = sequence, .window = window, .items = items};
    struct msy_bounds bounds;
    msy_bounds_get(sequence, &bounds);
    msy_bounds_clear(&scan.found);
    const meshsync_status status = items_scan_within(&scan, &bounds);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_END) {
        return status;
    }
    const bool complete = status == MESHSYNC_E_END && window->floor.len == 0;
    if (complete || (window->seen > 0 && window->descending)) {
        bounds.high = scan.found.high;
    }
    if (complete || (window->seen > 0 && !window->descending)) {
        bounds.low = scan.found.low;
    }
    (void)msy_bounds_keep(sequence, &bounds);
    for (size_t i = 0; window->descending && i < items->count / 2; i++) {
        const struct msy_item item = items->at[i];
        items->at[i] = items->at[items->count - 1 - i];
        items->at[items->count - 1 - i] = item;
    }
    return MESHSYNC_OK;
}

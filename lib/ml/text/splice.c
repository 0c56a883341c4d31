/* SPDX-License-Identifier: Apache-2.0 */
/* Pairs the new values of a splice with the items that it removes. See splice.h. */
#include "ml/text/splice.h"

#include <sodium.h>
#include <stdlib.h>
#include <string.h>

struct splice_work {
    struct msy_item *old; /* A copy of the range. */
    size_t count;
    const struct msy_item *added;
    size_t added_count;
    const struct msy_item **sources;  /* For each new value: its item in `old`, or NULL. */
    const struct msy_item *traveller; /* The only item that moves, or NULL. */
    bool reorders;                    /* True if several do. */
};

int msy_splice_compare(const meshsync_value *a, const meshsync_value *b)
{
    if (a->type != b->type) {
        return a->type < b->type ? -1 : 1;
    }
    if (a->type == MESHSYNC_VALUE_FLOAT) {
        uint64_t x = 0, y = 0;
        memcpy(&x, &a->real, sizeof x);
        memcpy(&y, &b->real, sizeof y);
        return (x > y) - (x < y);
    }
    return a->type == MESHSYNC_VALUE_INT || a->type == MESHSYNC_VALUE_BOOL
               ? (a->integer > b->integer) - (a->integer < b->integer)
               : msy_bytes_compare(a->bytes, b->bytes);
}

uint64_t msy_splice_hash(const meshsync_value *value)
{
    const uint8_t key[crypto_shorthash_KEYBYTES] = {(uint8_t)value->type};
    uint8_t hash[crypto_shorthash_BYTES];
    const meshsync_bytes bytes =
        value->type == MESHSYNC_VALUE_FLOAT
            ? msy_bytes((const uint8_t *)&value->real, sizeof value->real)
        : value->type == MESHSYNC_VALUE_INT || value->type == MESHSYNC_VALUE_BOOL
            ? msy_bytes((const uint8_t *)&value->integer, sizeof value->integer)
            : value->bytes;
    (void)crypto_shorthash(hash, bytes.len > 0 ? bytes.data : key, bytes.len, key);
    return msy_get_be64(hash);
}

int msy_splice_by_value(const void *left, const void *right)
{
    const struct msy_item *a = *(const struct msy_item *const *)left;
    const struct msy_item *b = *(const struct msy_item *const *)right;
    const int order = msy_splice_compare(&a->value, &b->value);
    return order != 0 ? order : (a > b) - (a < b);
}

/* Pairs equal values in their order. `sorted` has room for all old and new items. */
static size_t splice_pair(struct splice_work *work, const struct msy_item **sorted)
{
    const struct msy_item **added = sorted + work->count;
    size_t kept = 0;
    for (size_t i = 0; i < work->count; i++) {
        sorted[i] = &work->old[i];
        work->old[i].change = MSY_ITEM_REMOVE;
    }
    if (work->count == 0 || work->added_count == 0) {
        return 0;
    }
    for (size_t i = 0; i < work->added_count; i++) {
        added[i] = &work->added[i];
    }
    qsort(sorted, work->count, sizeof(struct msy_item *), msy_splice_by_value);
    qsort(added, work->added_count, sizeof(struct msy_item *), msy_splice_by_value);
    for (size_t x = 0, y = 0; x < work->count && y < work->added_count;) {
        const int order =
            sorted[x]->shares ? -1 : msy_splice_compare(&sorted[x]->value, &added[y]->value);
        if (order == 0) {
            work->sources[added[y] - work->added] = sorted[x];
            work->old[sorted[x] - work->old].change = MSY_ITEM_KEEP;
            kept++;
        }
        x += order <= 0;
        y += order >= 0;
    }
    return kept;
}

/* Returns true if the remaining items other than `except` keep their order. */
static bool splice_is_ordered(const struct splice_work *work, const struct msy_item *except)
{
    const struct msy_item *last = NULL;
    for (size_t i = 0; i < work->added_count; i++) {
        const struct msy_item *source = work->sources[i];
        if (source != NULL && source != except) {
            if (last != NULL && source < last) {
                return false;
            }
            last = source;
        }
    }
    return true;
}

/* A range whose first or last item goes elsewhere is a move of that item, which leaves concurrent
 * moves of the others in effect. Any other new order is recorded for all items, so that concurrent
 * sorts do not mix. */
static void splice_classify(struct splice_work *work, bool whole)
{
    if (splice_is_ordered(work, NULL)) {
        return;
    }
    const struct msy_item *ends[] = {work->old, work->old + work->count - 1};
    for (size_t i = 0; i < 2 && !whole && work->traveller == NULL; i++) {
        work->traveller = splice_is_ordered(work, ends[i]) ? ends[i] : NULL;
    }
    work->reorders = work->traveller == NULL;
}

/* The remaining items exchange their positions, so the list keeps its ends, and concurrent appends
 * stay last. Returns the end of the output. */
static struct msy_item *splice_emit(const struct splice_work *work, struct msy_item *out)
{
    size_t x = 0;
    for (size_t y = 0; y <= work->added_count; y++) {
        for (; x < work->count &&
               (work->old[x].change == MSY_ITEM_REMOVE || &work->old[x] == work->traveller);
             x++) {
            if (work->old[x].change == MSY_ITEM_REMOVE) {
                *out++ = work->old[x];
            }
        }
        if (y == work->added_count) {
            break;
        }
        const struct msy_item *source = work->sources[y];
        *out = source != NULL ? *source : work->added[y];
        if (source != NULL && source == work->traveller) {
            out->position = msy_bytes(NULL, 0);
            out->change = MSY_ITEM_ADD;
        } else if (source != NULL) {
            out->position = work->old[x++].position;
            out->reordered = work->reorders;
        }
        out++;
    }
    return out;
}

/* Counts the next items with a change. One that has a field counts only if it is removed. */
static size_t splice_run(const struct msy_item *at, const struct msy_item *end, uint8_t change)
{
    size_t count = 0;
    while (at + count < end && at[count].change == change && !at[count].shares &&
           (change == MSY_ITEM_REMOVE || at[count].home.len == 0)) {
        count++;
    }
    return count;
}

/* New values that take the place of as many items are assigned to them. Returns the new end. */
static struct msy_item *splice_assign(struct msy_item *at, const struct msy_item *end, size_t *kept)
{
    struct msy_item *out = at;
    while (at < end) {
        const size_t removed = splice_run(at, end, MSY_ITEM_REMOVE);
        const bool assigns = removed > 0 && splice_run(at + removed, end, MSY_ITEM_ADD) == removed;
        const size_t count = removed > 0 ? removed : 1;
        for (size_t i = 0; assigns && i < count; i++) {
            at[i].replaced = msy_splice_hash(&at[i].value);
            at[i].value = at[count + i].value;
            at[i].change = MSY_ITEM_KEEP;
            at[i].assigned = true;
        }
        memmove(out, at, count * sizeof *at);
        out += count;
        at += assigns ? 2 * count : count;
        *kept += assigns ? count : 0;
    }
    return out;
}

void msy_splice_move_ties(struct msy_items *items)
{
    for (size_t i = 1; i < items->count; i++) {
        struct msy_item *a = &items->at[i - 1], *b = &items->at[i];
        if (a->position.data == b->position.data && (a->reordered || b->reordered)) {
            (a->reordered ? a : b)->change = MSY_ITEM_MOVE;
        }
    }
}

meshsync_status msy_splice_mark(struct msy_items *items, struct msy_splice *splice,
                                meshsync_error *error)
{
    const size_t count = splice->end - splice->start, added = splice->added->count;
    const size_t after = items->count - splice->end;
    struct splice_work work = {.old = calloc(count + 1, sizeof *work.old),
                               .count = count,
                               .added = splice->added->at,
                               .added_count = added,
                               .sources = calloc(count + 2 * added + 1, sizeof(struct msy_item *))};
    const bool allocated = work.old != NULL && work.sources != NULL &&
                           msy_ml_reserve(&items->at, &items->capacity, items->count + added + 1,
                                          sizeof *items->at, error) == MESHSYNC_OK;
    if (allocated) {
        memcpy(work.old, items->at + splice->start, count * sizeof *work.old);
        splice->kept = splice_pair(&work, work.sources + added);
        splice_classify(&work, splice->whole);
        struct msy_item *start = items->at + splice->start;
        struct msy_item *rest = items->at + splice->end + added - splice->kept;
        memmove(rest, items->at + splice->end, after * sizeof *rest);
        struct msy_item *end = splice_assign(start, splice_emit(&work, start), &splice->kept);
        memmove(end, rest, after * sizeof *rest);
        items->count = (size_t)(end - items->at) + after;
        msy_splice_move_ties(items);
    }
    free(work.old);
    free((void *)work.sources);
    return allocated ? MESHSYNC_OK : msy_ml_no_memory(error);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Evaluates filters and vector searches on the rows of a view. */
#include <math.h>
#include <stdlib.h>

#include "ml/query/view.h"

struct selection {
    uint32_t *slots; /* Owned. NULL selects the slots below `count`, including free ones. */
    size_t count;
};

static meshsync_bytes select_key(const meshsync_query_view *view, uint32_t slot)
{
    return msy_term_bytes(msy_column_at(&view->keys, slot));
}

/* ---- Filters ---- */

static bool select_accepts(const struct msy_test *test, const struct msy_term *term)
{
    for (size_t low = 0, high = test->count; low < high;) {
        const size_t middle = low + (high - low) / 2;
        const int order = msy_term_compare(term, &test->terms[middle]);
        if (order == 0) {
            return true;
        }
        low = order > 0 ? middle + 1 : low;
        high = order < 0 ? middle : high;
    }
    return false;
}

static bool select_passes(const struct msy_test *test, uint32_t slot)
{
    const struct msy_term *term = msy_column_at(test->column, slot);
    if (test->comparison == MESHSYNC_CONTAINS) {
        for (meshsync_bytes items = msy_term_bytes(term); items.len > 0;) {
            const struct msy_term item = msy_term_next_item(&items);
            if (select_accepts(test, &item)) {
                return true;
            }
        }
        return false;
    }
    if (test->comparison != MESHSYNC_EQUALS || test->count == 1) {
        const int order = msy_term_compare(term, test->terms);
        /* For each comparison, a bit for less, equal and greater. */
        static const uint8_t accepted[] = {[MESHSYNC_EQUALS] = 2,
                                           [MESHSYNC_LESS] = 1,
                                           [MESHSYNC_AT_MOST] = 3,
                                           [MESHSYNC_GREATER] = 4,
                                           [MESHSYNC_AT_LEAST] = 6};
        return term->family == test->terms->family &&
               (accepted[test->comparison] >> ((order >= 0) + (order > 0)) & 1) != 0;
    }
    return select_accepts(test, term);
}

/* Counts the index entries that can pass a test, and copies them unless `slots` is NULL. */
static size_t select_by_index(const struct msy_query_call *call, const struct msy_test *test,
                              uint32_t *slots)
{
    const struct msy_column *column = test->column;
    size_t count = 0;
    for (size_t i = 0; i < test->count; i++) {
        const bool equals = test->comparison == MESHSYNC_EQUALS;
        const struct msy_term *term = &test->terms[i];
        const struct msy_term first = {.family = term->family},
                              next = {.family = (uint8_t)(term->family + 1)};
        size_t from = msy_column_rank(column, equals ? term : &first, 0);
        size_t end = msy_column_rank(column, equals ? term : &next, equals ? UINT32_MAX : 0);
        for (size_t j = 0; !equals && j < call->tests_count; j++) {
            const int32_t how = call->tests[j].comparison;
            if (call->tests[j].column == column && how != MESHSYNC_EQUALS) {
                const bool after = how == MESHSYNC_AT_MOST || how == MESHSYNC_GREATER;
                const size_t at =
                    msy_column_rank(column, call->tests[j].terms, after ? UINT32_MAX : 0);
                from = how >= MESHSYNC_GREATER && at > from ? at : from;
                end = how < MESHSYNC_GREATER && at < end ? at : end;
            }
        }
        if (from < end && slots != NULL) {
            memcpy(slots + count, column->order + from, (end - from) * sizeof *slots);
        }
        count += from < end ? end - from : 0;
    }
    return count;
}

static meshsync_status select_check_fit(const struct msy_query_call *call,
                                        const struct msy_column *column)
{
    char shown[2][MSY_SHOWN_BYTES];
    for (uint32_t i = 0; column->unfit > 0 && i < call->view->slots; i++) {
        if (((const struct msy_term *)msy_column_at(column, i))->family == MSY_FAMILY_UNFIT) {
            return msy_fail(call->error, MESHSYNC_E_TYPE,
                            "key \"%s\", column \"%s\": the value %s: rewrite or delete the row",
                            msy_rows_show_key(call->view, select_key(call->view, i), shown[0]),
                            msy_query_show(column->name, shown[1]),
                            column->items ? "is not a list of one type"
                                          : "has another type than the column");
        }
    }
    return MESHSYNC_OK;
}

static bool select_has_prefix(const struct msy_query_call *call, uint32_t slot)
{
    const meshsync_bytes key = select_key(call->view, slot);
    return key.len >= call->prefix.len &&
           memcmp(key.data, call->prefix.data, call->prefix.len) == 0;
}

/* The selection includes at least the first `limit` rows in key order. */
static meshsync_status select_rows(const struct msy_query_call *call, uint64_t limit,
                                   struct selection *out)
{
    const struct msy_test *best = NULL;
    size_t count = call->view->slots;
    *out = (struct selection){NULL, count};
    if (call->tests_count == 0 && call->prefix.len == 0 && limit >= count) {
        return MESHSYNC_OK;
    }
    for (size_t i = 0; i < call->tests_count; i++) {
        const struct msy_test *test = &call->tests[i];
        const meshsync_status status = select_check_fit(call, test->column);
        if (status != MESHSYNC_OK) {
            return status;
        }
        const size_t found =
            test->column->order != NULL ? select_by_index(call, test, NULL) : count;
        if (found < count && found <= call->view->slots / 2) { /* Else a scan is faster. */
            best = test;
            count = found;
        }
    }
    uint32_t *slots = malloc((count + 1) * sizeof *slots);
    size_t kept = 0;
    if (slots == NULL) {
        return msy_ml_no_memory(call->error);
    }
    count = best != NULL ? select_by_index(call, best, slots) : count;
    const uint32_t *order = best != NULL ? slots : NULL;
    if (best == NULL && limit < count && call->view->complete) { /* Else the slots are in order. */
        order = call->view->keys.order;
        count = call->view->keys.order_count;
    }
    for (uint32_t i = 0; i < count && (kept < limit || best != NULL); i++) {
        const uint32_t slot = order != NULL ? order[i] : i;
        bool passes = call->prefix.len == 0 || select_has_prefix(call, slot);
        for (size_t j = 0; j < call->tests_count && passes; j++) {
            passes = select_passes(&call->tests[j], slot);
        }
        slots[kept] = slot;
        kept += passes;
    }
    *out = (struct selection){slots, kept};
    return MESHSYNC_OK;
}

static meshsync_status select_add(const struct msy_query_call *call, uint32_t slot, double distance,
                                  struct msy_match_list *list)
{
    meshsync_query_view *view = call->view;
    const meshsync_bytes key = select_key(view, slot);
    uint8_t *copy = view->complete ? NULL : msy_ml_arena_alloc(&view->match_keys, key.len + 1);
    if ((!view->complete && copy == NULL) ||
        msy_ml_reserve(&list->items, &list->cap, list->count + 1, sizeof *list->items, NULL) !=
            MESHSYNC_OK) {
        return msy_ml_no_memory(call->error);
    }
    list->items[list->count++] = (meshsync_match){
        copy == NULL ? key : msy_bytes(memcpy(copy, key.data, key.len), key.len), distance};
    return MESHSYNC_OK;
}

static int select_order(const void *left, const void *right)
{
    const meshsync_match *a = left, *b = right;
    return a->distance < b->distance   ? -1
           : a->distance > b->distance ? 1
                                       : msy_bytes_compare(a->key, b->key);
}

void msy_select_keep_first(struct msy_match_list *list, uint64_t limit)
{
    for (size_t i = 1; i < list->count; i++) {
        if (select_order(&list->items[i - 1], &list->items[i]) > 0) {
            qsort(list->items, list->count, sizeof *list->items, select_order);
            break;
        }
    }
    list->count = list->count < limit ? list->count : (size_t)limit;
}

meshsync_status msy_select_matches(struct msy_query_call *call)
{
    struct msy_match_list *matches = &call->view->matches;
    struct selection rows;
    meshsync_status status = select_rows(call, call->limit - matches->count, &rows);
    for (uint32_t i = 0; i < rows.count && status == MESHSYNC_OK; i++) {
        const uint32_t slot = rows.slots != NULL ? rows.slots[i] : i;
        const struct msy_term *key = msy_column_at(&call->view->keys, slot);
        status = key->family != MSY_FAMILY_FREE ? select_add(call, slot, 0, matches) : status;
    }
    free(rows.slots);
    return status;
}

/* ---- Vector search ---- */

/* The vectors that share one pass over the sketches, and the sketches that each of them takes in
 * turn. Both should fit in the CPU's cache. */
enum { SELECT_GROUP_VECTORS = 16, SELECT_BLOCK_ROWS = 64 };

struct candidate {
    double low;
    uint32_t slot;
    struct msy_searcher *searcher;
};

struct candidates {
    struct candidate *items;
    size_t count, capacity;
};

/* Returns a bound that at least k rows do not exceed. */
static double select_threshold(const struct msy_searcher *searcher)
{
    const uint64_t k = searcher->search.k;
    return k == 0 ? -HUGE_VAL : searcher->bounds_count < k ? HUGE_VAL : searcher->bounds[0];
}

static meshsync_status select_note_bound(struct msy_searcher *searcher, double high,
                                         meshsync_error *error)
{
    size_t at = 0;
    if (searcher->bounds_count < searcher->search.k) {
        if (msy_ml_reserve(&searcher->bounds, &searcher->bounds_cap, searcher->bounds_count + 1,
                           sizeof high, NULL) != MESHSYNC_OK) {
            return msy_ml_no_memory(error);
        }
        for (at = searcher->bounds_count++; at > 0 && searcher->bounds[(at - 1) / 2] < high;
             at = (at - 1) / 2) {
            searcher->bounds[at] = searcher->bounds[(at - 1) / 2];
        }
        searcher->bounds[at] = high;
    } else if (high < select_threshold(searcher)) {
        for (size_t child = 1; child < searcher->bounds_count; at = child, child = 2 * at + 1) {
            child += child + 1 < searcher->bounds_count &&
                     searcher->bounds[child + 1] > searcher->bounds[child];
            if (searcher->bounds[child] <= high) {
                break;
            }
            searcher->bounds[at] = searcher->bounds[child];
        }
        searcher->bounds[at] = high;
    }
    return MESHSYNC_OK;
}

/* Adds a row with its exact distance, or reports why its value is unfit. */
static meshsync_status select_measure(struct msy_query_call *call, struct msy_searcher *searcher,
                                      uint32_t slot)
{
    const struct msy_column *column = call->vectors;
    meshsync_table_row row = {.size = sizeof row, .key = select_key(call->view, slot)};
    char shown[2][MSY_SHOWN_BYTES];
    size_t place = column->place;
    double squares = 0;
    const meshsync_status status = msy_rows_read(call, NULL, &row);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const meshsync_cell *cell = msy_rows_cell(&row, column->name, &place);
    if (msy_vector_read(cell, column->length, call->elements, &squares) == MSY_VECTOR_VALID) {
        return select_add(call, slot, msy_probe_distance(&searcher->probe, call->elements, squares),
                          &searcher->matches);
    }
    const size_t length = cell == NULL           ? 0
                          : cell->type.lists > 0 ? cell->items_count
                                                 : cell->type.shape[0];
    (void)msy_rows_show_key(call->view, row.key, shown[0]);
    (void)msy_query_show(column->name, shown[1]);
    return length > 0 && length != column->length
               ? msy_fail_because(
                     call->error, MESHSYNC_E_INVALID, MESHSYNC_REASON_VECTOR_LENGTH,
                     "the vector has the length %u, but column \"%s\" has the length %zu at "
                     "key \"%s\": use vectors of one length",
                     (unsigned)column->length, shown[1], length, shown[0])
               : msy_fail(call->error, MESHSYNC_E_TYPE,
                          "key \"%s\", column \"%s\": the value is not a vector of numbers with a "
                          "norm up to 1e140: rewrite the row or filter it out",
                          shown[0], shown[1]);
}

static meshsync_status select_block(struct msy_query_call *call, struct selection rows,
                                    size_t first, struct msy_searcher *searcher,
                                    struct candidates *found)
{
    const size_t end =
        rows.count - first > SELECT_BLOCK_ROWS ? first + SELECT_BLOCK_ROWS : rows.count;
    double threshold = select_threshold(searcher);
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = first; i < end && status == MESHSYNC_OK; i++) {
        const uint32_t slot = rows.slots != NULL ? rows.slots[i] : (uint32_t)i;
        const struct msy_sketch *sketch = msy_column_at(call->vectors, slot);
        double low = 0, high = 0;
        if (sketch->state == MSY_VECTOR_UNFIT) {
            status = select_measure(call, searcher, slot);
        } else if (msy_probe_bound(&searcher->probe, sketch, &low, &high) && low <= threshold) {
            status = msy_ml_reserve(&found->items, &found->capacity, found->count + 1,
                                    sizeof *found->items, call->error);
            if (status == MESHSYNC_OK) {
                found->items[found->count++] = (struct candidate){low, slot, searcher};
                status = select_note_bound(searcher, high, call->error);
                threshold = select_threshold(searcher);
            }
        }
    }
    return status;
}

static meshsync_status select_group(struct msy_query_call *call, const struct selection *rows,
                                    struct msy_searcher *group, size_t size)
{
    struct candidates found = {.items = NULL};
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; i < rows->count && status == MESHSYNC_OK; i += SELECT_BLOCK_ROWS) {
        for (size_t j = 0; j < size && status == MESHSYNC_OK; j++) {
            status = select_block(call, *rows, i, &group[j], &found);
        }
    }
    for (size_t i = 0; i < found.count && status == MESHSYNC_OK; i++) {
        struct msy_searcher *searcher = found.items[i].searcher;
        if (found.items[i].low <= select_threshold(searcher)) {
            status = select_measure(call, searcher, found.items[i].slot);
        }
        if (searcher->matches.count / 2 > call->limit) { /* Duplicates pass every bound. */
            msy_select_keep_first(&searcher->matches, call->limit);
        }
    }
    free(found.items);
    return status;
}

meshsync_status msy_select_nearest(struct msy_query_call *call)
{
    struct selection rows;
    meshsync_status status = select_rows(call, UINT64_MAX, &rows);
    for (size_t i = 0; i < call->searchers_count && status == MESHSYNC_OK;
         i += SELECT_GROUP_VECTORS) {
        const size_t left = call->searchers_count - i;
        status = i > 0 ? msy_rows_progress(call) : status;
        if (status == MESHSYNC_OK) {
            status = select_group(call, &rows, call->searchers + i,
                                  left < SELECT_GROUP_VECTORS ? left : SELECT_GROUP_VECTORS);
        }
    }
    free(rows.slots);
    return status;
}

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

static bool select_passes(const struct msy_test *test, uint32_t slot)
{
    const struct msy_term *term = msy_column_at(test->column, slot);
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
                            "key \"%s\", column \"%s\": the value has another type than the "
                            "column: rewrite or delete the row",
                            msy_rows_show_key(call->view, select_key(call->view, i), shown[0]),
                            msy_query_show(column->name, shown[1]));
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

static meshsync_status select_rows(const struct msy_query_call *call, struct selection *out)
{
    const struct msy_test *best = NULL;
    size_t count = call->view->slots;
    *out = (struct selection){NULL, count};
    if (call->tests_count == 0 && call->prefix.len == 0) {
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
    for (uint32_t i = 0; i < count; i++) {
        const uint32_t slot = best != NULL ? slots[i] : i;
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

static meshsync_status select_add(const struct msy_query_call *call, uint32_t slot, double distance)
{
    meshsync_query_view *view = call->view;
    const meshsync_bytes key = select_key(view, slot);
    uint8_t *copy = view->complete ? NULL : msy_ml_arena_alloc(&view->match_keys, key.len + 1);
    if ((!view->complete && copy == NULL) ||
        msy_ml_reserve(&view->matches, &view->matches_cap, view->matches_count + 1,
                       sizeof *view->matches, NULL) != MESHSYNC_OK) {
        return msy_ml_no_memory(call->error);
    }
    view->matches[view->matches_count++] = (meshsync_match){
        copy == NULL ? key : msy_bytes(memcpy(copy, key.data, key.len), key.len), distance};
    return MESHSYNC_OK;
}

meshsync_status msy_select_matches(struct msy_query_call *call)
{
    struct selection rows;
    meshsync_status status = select_rows(call, &rows);
    for (uint32_t i = 0; i < rows.count && status == MESHSYNC_OK; i++) {
        const uint32_t slot = rows.slots != NULL ? rows.slots[i] : i;
        const struct msy_term *key = msy_column_at(&call->view->keys, slot);
        status = key->family != MSY_FAMILY_FREE ? select_add(call, slot, 0) : status;
    }
    free(rows.slots);
    return status;
}

/* ---- Vector search ---- */

struct candidate {
    double low;
    uint32_t slot;
};

/* Returns a bound that at least k rows do not exceed. */
static double select_threshold(const struct msy_query_call *call)
{
    const uint64_t k = call->probe.search->k;
    return k == 0 ? -HUGE_VAL : call->bounds_count < k ? HUGE_VAL : call->bounds[0];
}

static meshsync_status select_note_bound(struct msy_query_call *call, double high)
{
    size_t at = 0;
    if (call->bounds_count < call->probe.search->k) {
        if (msy_ml_reserve(&call->bounds, &call->bounds_cap, call->bounds_count + 1, sizeof high,
                           NULL) != MESHSYNC_OK) {
            return msy_ml_no_memory(call->error);
        }
        for (at = call->bounds_count++; at > 0 && call->bounds[(at - 1) / 2] < high;
             at = (at - 1) / 2) {
            call->bounds[at] = call->bounds[(at - 1) / 2];
        }
        call->bounds[at] = high;
    } else if (high < select_threshold(call)) {
        for (size_t child = 1; child < call->bounds_count; at = child, child = 2 * at + 1) {
            child +=
                child + 1 < call->bounds_count && call->bounds[child + 1] > call->bounds[child];
            if (call->bounds[child] <= high) {
                break;
            }
            call->bounds[at] = call->bounds[child];
        }
        call->bounds[at] = high;
    }
    return MESHSYNC_OK;
}

/* Adds a row with its exact distance, or reports why its value is unfit. */
static meshsync_status select_measure(struct msy_query_call *call, uint32_t slot)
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
        return select_add(call, slot, msy_probe_distance(&call->probe, call->elements, squares));
    }
    const size_t length = cell == NULL           ? 0
                          : cell->type.lists > 0 ? cell->items_count
                                                 : cell->type.shape[0];
    (void)msy_rows_show_key(call->view, row.key, shown[0]);
    (void)msy_query_show(column->name, shown[1]);
    return length > 0 && length != column->length
               ? msy_fail(call->error, MESHSYNC_E_INVALID,
                          "the vector has the length %u, but column \"%s\" has the length %zu at "
                          "key \"%s\": use vectors of one length",
                          (unsigned)column->length, shown[1], length, shown[0])
               : msy_fail(call->error, MESHSYNC_E_TYPE,
                          "key \"%s\", column \"%s\": the value is not a vector of numbers with a "
                          "norm up to 1e140: rewrite the row or filter it out",
                          shown[0], shown[1]);
}

meshsync_status msy_select_nearest(struct msy_query_call *call)
{
    struct selection rows;
    struct candidate *candidates = NULL;
    size_t count = 0, capacity = 0;
    double threshold = select_threshold(call);
    meshsync_status status = select_rows(call, &rows);
    for (uint32_t i = 0; i < rows.count && status == MESHSYNC_OK; i++) {
        const uint32_t slot = rows.slots != NULL ? rows.slots[i] : i;
        const struct msy_sketch *sketch = msy_column_at(call->vectors, slot);
        double low = 0, high = 0;
        if (sketch->state == MSY_VECTOR_UNFIT) {
            status = select_measure(call, slot);
        } else if (msy_probe_bound(&call->probe, sketch, &low, &high) && low <= threshold) {
            status =
                msy_ml_reserve(&candidates, &capacity, count + 1, sizeof *candidates, call->error);
            if (status == MESHSYNC_OK) {
                candidates[count++] = (struct candidate){low, slot};
                status = select_note_bound(call, high);
                threshold = select_threshold(call);
            }
        }
    }
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = candidates[i].low <= threshold ? select_measure(call, candidates[i].slot) : status;
    }
    free(candidates);
    free(rows.slots);
    return status;
}

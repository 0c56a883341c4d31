/* SPDX-License-Identifier: Apache-2.0 */
/* The public functions of query views: they check arguments and resolve the columns of a query. */
#include <sodium.h>
#include <stdlib.h>

#include "ml/query/view.h"

/* ---- Opening and closing ---- */

static bool query_copy_columns(struct msy_ml_arena *arena, const meshsync_column **columns,
                               size_t count)
{
    meshsync_column *copy = msy_ml_arena_alloc(arena, (count + 1) * sizeof *copy);
    for (size_t i = 0; copy != NULL && i < count; i++) {
        const meshsync_column *column = &(*columns)[i];
        const size_t size = strlen(column->name) + 1;
        char *name = msy_ml_arena_alloc(arena, size);
        if (name == NULL) {
            return false;
        }
        copy[i] = (meshsync_column){memcpy(name, column->name, size), column->type};
    }
    *columns = copy;
    return copy != NULL;
}

static meshsync_status query_init(meshsync_query_view *view, const char *table,
                                  const meshsync_query_options *options, meshsync_error *error)
{
    meshsync_table_options *declared = &view->declared;
    view->keys = (struct msy_column){.stride = sizeof(struct msy_key_slot), .indexed = true};
    view->columns[view->count++] = &view->keys;
    meshsync_status status =
        options == NULL
            ? MESHSYNC_OK
            : msy_check_read_sized(options, &view->options, sizeof view->options, "options", error);
    if (status == MESHSYNC_OK) {
        status = meshsync_table_open(view->space, table, view->options.table, &view->table, error);
    }
    if (status == MESHSYNC_OK && view->options.table != NULL) {
        status =
            msy_check_read_sized(view->options.table, declared, sizeof *declared, "table", error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (view->options.decode > (view->options.merge != NULL ? 1u : 0u)) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "options: decode must be 0, or 1 with a merge callback");
    }
    memcpy(view->name, table, strlen(table) + 1);
    if (view->options.bytes_max == 0) {
        view->options.bytes_max = MESHSYNC_QUERY_BYTES_DEFAULT;
    }
    return query_copy_columns(&view->arena, &declared->columns, declared->columns_count) &&
                   query_copy_columns(&view->arena, &declared->key, declared->key_count)
               ? MESHSYNC_OK
               : msy_ml_no_memory(error);
}

meshsync_status meshsync_query_open(meshsync_space *space, const char *table,
                                    const meshsync_query_options *options,
                                    meshsync_query_view **view, meshsync_error *error)
{
    if (msy_ml_given(view, "view", error) != MESHSYNC_OK) {
        return MESHSYNC_E_INVALID;
    }
    *view = calloc(1, sizeof **view);
    if (*view == NULL) {
        return msy_ml_no_memory(error);
    }
    (*view)->space = space;
    const meshsync_status status = query_init(*view, table, options, error);
    if (status != MESHSYNC_OK) {
        meshsync_query_close(*view);
        *view = NULL;
    }
    return status;
}

static void query_clear_matches(meshsync_query_view *view)
{
    free(view->matches.items);
    view->matches = (struct msy_match_list){.items = NULL};
    msy_ml_arena_fini(&view->match_keys);
}

void meshsync_query_close(meshsync_query_view *view)
{
    if (view == NULL) {
        return;
    }
    msy_rows_clear(view);
    while (view->count > 1) {
        msy_rows_drop_column(view, view->columns[1]);
    }
    query_clear_matches(view);
    meshsync_table_close(view->table);
    msy_ml_arena_fini(&view->arena);
    free(view);
}

void meshsync_query_purge(meshsync_query_view *view)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_token erased;
    if (view == NULL || atomic_exchange(&view->busy, true)) {
        return;
    }
    query_clear_matches(view);
    if (view->slots > 0 && (meshsync_snapshot_open(view->space, &snapshot, NULL) != MESHSYNC_OK ||
                            meshsync_snapshot_erased(snapshot, &erased, NULL) != MESHSYNC_OK ||
                            erased.len != view->erased.len ||
                            memcmp(erased.bytes, view->erased.bytes, erased.len) != 0)) {
        msy_rows_clear(view);
    }
    meshsync_snapshot_close(snapshot);
    atomic_store(&view->busy, false);
}

/* ---- Columns ---- */

/* Looks up the type of a column in the snapshot. */
static void query_resolve(const struct msy_query_call *call, struct msy_column *column)
{
    static const meshsync_column plain_key = {"key", {.kind = MESHSYNC_KIND_STR}};
    const meshsync_table_info *info = &call->info;
    const meshsync_table_options *declared = &call->view->declared;
    const meshsync_column *chosen = NULL;
    column->type = (meshsync_type){.kind = MESHSYNC_KIND_NULL};
    column->declared = column->clashes = column->takes_bounds = false;
    column->key_part = 0;
    for (size_t i = 0; i < info->columns_count; i++) {
        const meshsync_type *type = &info->columns[i].type;
        if (strcmp(info->columns[i].name, column->name) != 0) {
            continue;
        }
        /* Types of one family, such as i8 and f8, compare as the wider one. */
        column->clashes = column->clashes ||
                          (column->declared && msy_family_of(type) != msy_family_of(&column->type));
        column->declared = true;
        if (i < info->columns_count - info->untyped_count && type->kind > column->type.kind) {
            column->type = *type;
        }
    }
    for (size_t i = 0; i < declared->columns_count; i++) {
        const char *name = msy_ml_current_name(
            info->names, declared->naming == MESHSYNC_NAMING_STORED ? 0 : info->names_count,
            declared->columns[i].name);
        chosen = name != NULL && strcmp(name, column->name) == 0 ? &declared->columns[i] : chosen;
    }
    for (uint32_t i = 0; i == 0 || i < info->key_count; i++) {
        const meshsync_column *key = info->key_count > 0 ? &info->key[i] : &plain_key;
        if (strcmp(key->name, column->name) == 0) {
            chosen = key;
            column->key_part = i + 1;
        }
    }
    if (chosen != NULL) {
        column->type = chosen->type;
        column->declared = true;
        column->clashes = false;
    }
}

static meshsync_status query_check_column(const struct msy_query_call *call,
                                          const struct msy_column *column)
{
    char shown[MSY_SHOWN_BYTES], text[MESHSYNC_TYPE_TEXT_BYTES_MAX];
    const meshsync_type *type = &column->type;
    size_t length = 1;
    if (column->clashes) {
        return msy_fail(
            call->error, MESHSYNC_E_TYPE,
            "column \"%s\" has several types: open the table with the type to read it as",
            msy_query_show(column->name, shown));
    }
    meshsync_type item;
    if (column->items && !msy_list_item_type(type, &item)) {
        return msy_fail(call->error, MESHSYNC_E_TYPE,
                        "column \"%s\" has the type %s: look for an item in a list of scalars, "
                        "such as list[str], or use SQL",
                        msy_query_show(column->name, shown), meshsync_type_format(type, text));
    }
    if (column->length == 0 || type->kind == MESHSYNC_KIND_NULL) {
        return MESHSYNC_OK;
    }
    if (type->kind > MESHSYNC_KIND_F8 || msy_family_of(type) != MSY_FAMILY_COMPOSITE) {
        return msy_fail(
            call->error, MESHSYNC_E_TYPE,
            "column \"%s\" has the type %s: search a column of vectors, such as f4[384]",
            msy_query_show(column->name, shown), meshsync_type_format(type, text));
    }
    for (size_t i = 0; i < type->dims_count; i++) {
        length *= type->shape[i];
    }
    return type->lists > 0 || length == column->length
               ? MESHSYNC_OK
               : msy_fail_because(
                     call->error, MESHSYNC_E_INVALID, MESHSYNC_REASON_VECTOR_LENGTH,
                     "the vector has the length %u, but column \"%s\" has the type %s: pass "
                     "%zu numbers",
                     (unsigned)column->length, msy_query_show(column->name, shown),
                     meshsync_type_format(type, text), length);
}

/* Finds or adds a column. `length` is that of its vectors, or 0 for terms. */
static meshsync_status query_use(struct msy_query_call *call, const char *name, uint32_t length,
                                 bool items, struct msy_column **out)
{
    meshsync_query_view *view = call->view;
    struct msy_column *column = NULL;
    if (msy_ml_given(name, "column", call->error) != MESHSYNC_OK) {
        return MESHSYNC_E_INVALID;
    }
    for (size_t i = 1; i < view->count; i++) {
        if (view->columns[i]->length == length && view->columns[i]->items == items &&
            strcmp(view->columns[i]->name, name) == 0) {
            column = view->columns[i];
        }
    }
    if (column == NULL) {
        if (view->count > MESHSYNC_QUERY_COLUMNS_MAX && !msy_rows_evict(view)) {
            (void)msy_fail(call->error, MESHSYNC_E_LIMIT,
                           "the query and the indexes need more than %d columns: use fewer",
                           MESHSYNC_QUERY_COLUMNS_MAX);
            return MESHSYNC_E_LIMIT;
        }
        column = calloc(1, sizeof *column);
        if (column == NULL || (column->name = strdup(name)) == NULL) {
            free(column);
            return msy_ml_no_memory(call->error);
        }
        column->length = length;
        column->items = items;
        column->stride = length > 0 ? msy_sketch_bytes(length) : sizeof(struct msy_term);
        column->added = true;
        query_resolve(call, column);
        view->columns[view->count++] = column;
    }
    if (!column->used && !column->declared) {
        call->unknown[call->unknown_count++] = column;
    }
    column->used = true;
    *out = column;
    return query_check_column(call, column);
}

/* ---- Filters ---- */

static meshsync_status query_term(struct msy_query_call *call, const struct msy_test *test,
                                  const meshsync_cell *cell, struct msy_term *term)
{
    char shown[MSY_SHOWN_BYTES], types[2][MESHSYNC_TYPE_TEXT_BYTES_MAX];
    const struct msy_column *column = test->column;
    uint8_t *scratch = msy_ml_arena_alloc(&call->arena, MSY_TERM_SCRATCH_BYTES);
    size_t len = 0;
    if (scratch == NULL) {
        return msy_ml_no_memory(call->error);
    }
    if (cell->bytes.len > MESHSYNC_VALUE_BYTES_MAX ||
        meshsync_cell_text(cell, NULL, &len, NULL) == MESHSYNC_E_INVALID) {
        return msy_fail(call->error, MESHSYNC_E_INVALID,
                        "the value for column \"%s\" is malformed or longer than any row",
                        msy_query_show(column->name, shown));
    }
    meshsync_type type = column->type;
    if (column->items) {
        (void)msy_list_item_type(&column->type, &type);
    }
    *term = msy_term_of_cell(cell, &type, scratch);
    if (term->family == MSY_FAMILY_COMPOSITE) {
        return msy_fail(
            call->error, MESHSYNC_E_TYPE,
            "column \"%s\": JSON and nested values cannot be compared: filter by a scalar column",
            msy_query_show(column->name, shown));
    }
    if (term->family == MSY_FAMILY_UNFIT) {
        return msy_fail(call->error, MESHSYNC_E_TYPE,
                        "column \"%s\" has the type %s, and cannot be compared with this %s: %s",
                        msy_query_show(column->name, shown),
                        meshsync_type_format(&column->type, types[0]),
                        meshsync_type_format(&cell->type, types[1]),
                        type.lists > 0 ? "use a Contains condition" : "convert the value");
    }
    return test->comparison == MESHSYNC_EQUALS || column->items || term->family > MSY_FAMILY_NAN
               ? MESHSYNC_OK
               : msy_fail(call->error, MESHSYNC_E_INVALID,
                          "a bound for column \"%s\" is missing or NaN: omit the bound",
                          msy_query_show(column->name, shown));
}

/* A bound compares values, which would ignore the order of categories. */
static meshsync_status query_check_bound(const struct msy_query_call *call,
                                         struct msy_column *column)
{
    char shown[MSY_SHOWN_BYTES];
    int32_t ordered = 0;
    if (call->info.exact == 0 || column->takes_bounds) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = meshsync_table_column_ordered(
        call->view->table, call->snapshot, column->name, &ordered, call->error);
    column->takes_bounds = status == MESHSYNC_OK && ordered == 0;
    return ordered == 0 ? status
                        : msy_fail(call->error, MESHSYNC_E_TYPE,
                                   "column \"%s\" has ordered categories, which a range does not "
                                   "follow: list the values to accept",
                                   msy_query_show(column->name, shown));
}

static meshsync_status query_filter(struct msy_query_call *call, const meshsync_filter *filter)
{
    struct msy_column *column = NULL;
    const bool items = filter->comparison == MESHSYNC_CONTAINS;
    if (filter->comparison < MESHSYNC_EQUALS || filter->comparison > MESHSYNC_CONTAINS ||
        filter->reserved != 0 || (filter->values == NULL && filter->values_count > 0) ||
        filter->values_count > SIZE_MAX / sizeof *filter->values ||
        (filter->comparison != MESHSYNC_EQUALS && !items && filter->values_count != 1)) {
        return msy_fail(call->error, MESHSYNC_E_INVALID,
                        "filter %zu is malformed: check its comparison, values and reserved member",
                        call->tests_count);
    }
    struct msy_term *terms =
        msy_ml_arena_alloc(&call->arena, (filter->values_count + 1) * sizeof *terms);
    meshsync_status status = terms == NULL ? msy_ml_no_memory(call->error)
                                           : query_use(call, filter->column, 0, items, &column);
    if (status == MESHSYNC_OK && filter->comparison != MESHSYNC_EQUALS && !items) {
        status = query_check_bound(call, column);
    }
    struct msy_test *test = &call->tests[call->tests_count++];
    *test = (struct msy_test){.column = column, .terms = terms, .comparison = filter->comparison};
    for (size_t i = 0; status == MESHSYNC_OK && i < filter->values_count; i++) {
        status = query_term(call, test, &filter->values[i], &terms[i]);
    }
    test->count = status == MESHSYNC_OK ? msy_terms_distinct(terms, filter->values_count) : 0;
    return status;
}

static meshsync_status query_filters(struct msy_query_call *call, const meshsync_query *given)
{
    meshsync_query query = {.size = sizeof query};
    meshsync_status status =
        given == NULL ? MESHSYNC_OK
                      : msy_check_read_sized(given, &query, sizeof query, "query", call->error);
    status =
        status == MESHSYNC_OK ? msy_ml_check_bytes(query.prefix, "prefix", call->error) : status;
    call->prefix = query.prefix;
    call->limit = query.limit > 0 && query.limit < call->limit ? query.limit : call->limit;
    if (status != MESHSYNC_OK || query.filters_count == 0) {
        return status;
    }
    if (query.filters_count > MESHSYNC_QUERY_COLUMNS_MAX) {
        return msy_fail(call->error, MESHSYNC_E_LIMIT,
                        "the query has more than %d conditions: use fewer",
                        MESHSYNC_QUERY_COLUMNS_MAX);
    }
    call->tests = msy_ml_arena_alloc(&call->arena, query.filters_count * sizeof *call->tests);
    status = call->tests == NULL ? msy_ml_no_memory(call->error)
                                 : msy_ml_given(query.filters, "filters", call->error);
    for (size_t i = 0; status == MESHSYNC_OK && i < query.filters_count; i++) {
        status = query_filter(call, &query.filters[i]);
    }
    return status;
}

/* ---- Calls ---- */

/* Call query_end() afterwards, also on failure. */
static meshsync_status query_begin(struct msy_query_call *call, meshsync_query_view *view,
                                   meshsync_snapshot *snapshot)
{
    call->error = &call->failure;
    if (msy_ml_given(view, "view", call->error) != MESHSYNC_OK) {
        return MESHSYNC_E_INVALID;
    }
    if (atomic_exchange(&view->busy, true)) {
        (void)msy_fail(call->error, MESHSYNC_E_STATE,
                       "another call is using the view: use it on one thread at a time");
        return MESHSYNC_E_STATE;
    }
    call->view = view;
    call->snapshot = snapshot;
    call->info.size = sizeof call->info;
    call->state.size = sizeof call->state;
    /* A transaction's snapshot cannot be held. The next call reports any other failure. */
    call->held = meshsync_snapshot_hold(snapshot, NULL) == MESHSYNC_OK;
    meshsync_snapshot_release(snapshot);
    query_clear_matches(view);
    meshsync_status status =
        meshsync_cache_get_state(snapshot, view->name, &call->state, call->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_table_get_info(view->table, snapshot, &call->info, call->error);
    }
    if (view->options.decode != 0) {
        call->info.columns_count = view->declared.columns_count = 0;
    }
    if (view->declared.key_count > 0) {
        call->info.key = view->declared.key;
        call->info.key_count = view->declared.key_count;
    }
    if (status == MESHSYNC_OK && call->info.revision != view->revision) {
        view->revision = call->info.revision;
        msy_rows_clear(view);
        for (size_t i = 1; i < view->count; i++) {
            query_resolve(call, view->columns[i]);
        }
    }
    return status;
}

static meshsync_status query_run(struct msy_query_call *call)
{
    meshsync_query_view *view = call->view;
    char shown[MSY_SHOWN_BYTES];
    for (size_t i = 1; i < view->count; i++) {
        const struct msy_column *column = view->columns[i];
        view->complete = view->complete && !column->added;
        call->elements_count =
            column->length > call->elements_count ? column->length : call->elements_count;
    }
    call->elements = msy_ml_arena_alloc(&call->arena, (call->elements_count + 1) * sizeof(double));
    const meshsync_status status =
        call->elements == NULL ? msy_ml_no_memory(call->error) : msy_query_follow(call);
    if (status == MESHSYNC_OK && call->unknown_count > 0 &&
        (call->has_rows || call->info.columns_count + view->declared.columns_count > 0)) {
        /* Keep what was read, so that asking again whether the column exists reads nothing. */
        for (size_t i = 1; i < view->count; i++) {
            view->columns[i]->added &= view->columns[i]->length > 0 || view->columns[i]->indexed;
        }
        return msy_fail_because(
            call->error, MESHSYNC_E_INVALID, MESHSYNC_REASON_NO_COLUMN,
            "table \"%s\" has no column \"%s\": check the name, or declare the column", view->name,
            msy_query_show(call->unknown[0]->name, shown));
    }
    return status;
}

static meshsync_status query_end(struct msy_query_call *call, meshsync_status status,
                                 meshsync_error *error)
{
    meshsync_query_view *view = call->view;
    if (call->elements != NULL) {
        sodium_memzero(call->elements, call->elements_count * sizeof *call->elements);
    }
    for (size_t i = 0; i < call->searchers_count; i++) {
        msy_probe_fini(&call->searchers[i].probe);
        free(call->searchers[i].bounds);
        free(call->searchers[i].matches.items);
    }
    free(call->searchers);
    msy_ml_arena_fini(&call->arena);
    if (call->held) {
        meshsync_snapshot_let_go(call->snapshot);
    }
    for (size_t i = view == NULL ? 0 : view->count; i > 1; i--) {
        struct msy_column *column = view->columns[i - 1];
        if (column->added && status != MESHSYNC_OK) {
            msy_rows_drop_column(view, column);
        } else {
            column->used = column->added = false;
        }
    }
    if (view != NULL) {
        atomic_store(&view->busy, false);
    }
    return status == MESHSYNC_OK
               ? status
               : msy_fail_from(error, status, &call->failure, "%s", call->failure.message);
}

/* Leaves the final matches in the view. */
static meshsync_status query_gather(struct msy_query_call *call)
{
    struct msy_match_list *all = &call->view->matches;
    msy_select_keep_first(all, call->limit);
    for (size_t i = 0; i < call->searchers_count; i++) {
        struct msy_match_list *found = &call->searchers[i].matches;
        msy_select_keep_first(found, call->limit);
        const meshsync_status status = msy_ml_reserve(
            &all->items, &all->cap, all->count + found->count, sizeof *all->items, call->error);
        if (status != MESHSYNC_OK) {
            return status;
        }
        for (size_t j = 0; j < found->count; j++) {
            all->items[all->count++] = found->items[j];
        }
    }
    return MESHSYNC_OK;
}

static meshsync_status query_answer(struct msy_query_call *call, const meshsync_query *query,
                                    uint64_t count_max, meshsync_matches *matches)
{
    const meshsync_query_view *view = call->view;
    call->limit = count_max;
    meshsync_status status = msy_ml_given(matches, "matches", call->error);
    status = status == MESHSYNC_OK ? msy_check_result(matches, "matches", call->error) : status;
    status = status == MESHSYNC_OK ? query_filters(call, query) : status;
    status = status == MESHSYNC_OK ? query_run(call) : status;
    status = status == MESHSYNC_OK ? query_gather(call) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    const meshsync_matches full = {.size = sizeof full,
                                   .items = view->matches.items,
                                   .count = view->matches.count,
                                   .rows_read = call->rows_read,
                                   .view_bytes = msy_rows_bytes(view)};
    return msy_check_write_sized(matches, &full, sizeof full, "matches", call->error);
}

meshsync_status meshsync_query_find(meshsync_query_view *view, meshsync_snapshot *snapshot,
                                    const meshsync_query *query, meshsync_matches *matches,
                                    meshsync_error *error)
{
    struct msy_query_call call = {.evaluate = msy_select_matches};
    meshsync_status status = query_begin(&call, view, snapshot);
    status = status == MESHSYNC_OK ? query_answer(&call, query, UINT64_MAX, matches) : status;
    return query_end(&call, status, error);
}

static meshsync_status query_require_fit(struct msy_query_call *call)
{
    return call->view->complete
               ? MESHSYNC_OK
               : msy_fail(call->error, MESHSYNC_E_LIMIT,
                          "the indexes of table \"%s\" exceed the view's limit of %llu bytes: "
                          "raise the limit",
                          call->view->name, (unsigned long long)call->view->options.bytes_max);
}

meshsync_status meshsync_query_index(meshsync_query_view *view, meshsync_snapshot *snapshot,
                                     const char *column, meshsync_error *error)
{
    struct msy_query_call call = {.evaluate = query_require_fit};
    struct msy_column *found = NULL;
    char shown[MSY_SHOWN_BYTES];
    meshsync_status status = query_begin(&call, view, snapshot);
    status = status == MESHSYNC_OK ? query_use(&call, column, 0, false, &found) : status;
    if (status == MESHSYNC_OK && msy_family_of(&found->type) == MSY_FAMILY_COMPOSITE) {
        status = msy_fail(
            call.error, MESHSYNC_E_TYPE,
            "column \"%s\" is not scalar, so it cannot have an index; a vector search needs none",
            msy_query_show(column, shown));
    } else if (status == MESHSYNC_OK) {
        const bool before = found->indexed;
        found->indexed = true;
        status = query_run(&call);
        found->indexed = before || found->order != NULL;
    }
    return query_end(&call, status, error);
}

static meshsync_status query_search(struct msy_query_call *call, const meshsync_search *search)
{
    struct msy_column *column = NULL;
    if (search->length == 0 || search->length > MESHSYNC_QUERY_ELEMENTS_MAX) {
        return msy_fail_because(call->error, MESHSYNC_E_INVALID, MESHSYNC_REASON_VECTOR_LENGTH,
                                "the vector has the length %zu: pass 1 to %d numbers",
                                search->length, MESHSYNC_QUERY_ELEMENTS_MAX);
    }
    if (search->vector == NULL || search->metric < MESHSYNC_DISTANCE_COSINE ||
        search->metric > MESHSYNC_DISTANCE_L2 || search->reserved != 0 ||
        search->vectors_count > SIZE_MAX / sizeof(double) / search->length) {
        return msy_fail(call->error, MESHSYNC_E_INVALID,
                        "the search is malformed: check its vector, metric and reserved member");
    }
    const size_t count = search->vectors_count > 0 ? (size_t)search->vectors_count : 1;
    call->searchers = calloc(count, sizeof *call->searchers);
    meshsync_status status =
        call->searchers == NULL
            ? msy_ml_no_memory(call->error)
            : query_use(call, search->column, (uint32_t)search->length, false, &column);
    call->vectors = column;
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        struct msy_searcher *searcher = &call->searchers[call->searchers_count++];
        searcher->search = *search;
        searcher->search.vector += i * search->length;
        status = msy_probe_init(&searcher->probe, &searcher->search, false, call->error);
        if (status != MESHSYNC_OK && count > 1) {
            const meshsync_error cause = *call->error;
            (void)msy_fail_from(call->error, status, &cause, "at index %zu of the batch, %s", i,
                                cause.message);
        }
    }
    return status;
}

meshsync_status meshsync_query_nearest(meshsync_query_view *view, meshsync_snapshot *snapshot,
                                       const meshsync_query *query, const meshsync_search *search,
                                       meshsync_matches *matches, meshsync_error *error)
{
    struct msy_query_call call = {.evaluate = msy_select_nearest};
    meshsync_search full = {.size = sizeof full};
    meshsync_status status = query_begin(&call, view, snapshot);
    status = status == MESHSYNC_OK ? msy_ml_given(search, "search", call.error) : status;
    if (status == MESHSYNC_OK) {
        status = msy_check_read_sized(search, &full, sizeof full, "search", call.error);
    }
    status = status == MESHSYNC_OK ? query_search(&call, &full) : status;
    status = status == MESHSYNC_OK ? query_answer(&call, query, full.k, matches) : status;
    return query_end(&call, status, error);
}

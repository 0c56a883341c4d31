/* SPDX-License-Identifier: Apache-2.0 */
/* Merges the first moves that the records list with the first fields that none lists. See
 * window.h. */
#include "ml/text/window.h"

#include <stdlib.h>
#include <string.h>

#include "ml/text/bounds.h"
#include "ml/text/notes.h"
#include "ml/text/order.h"

enum {
    WINDOW_SLACK = 4,          /* A first attempt allows for this many removed or moved items. */
    WINDOW_GROWTH = 8,         /* Each further one reads this many times as much. */
    WINDOW_GETS_FREE = 64,     /* Beyond these, a scan of the list is cheaper than getting... */
    WINDOW_GETS_SHARE = 8,     /* ...one in this many moved items. */
    WINDOW_STRIDE = 64,        /* Visits the moves out of order, so that a reversal is as cheap. */
    WINDOW_BYTES_MAX = 1 << 26 /* Of the decoded positions. */
};

struct window_move {
    meshsync_bytes home, place;
    const struct msy_item *record;
};

struct window_search {
    const struct msy_sequence *sequence;
    struct msy_window *window;
    int sign;                  /* -1 if the window counts from the end. */
    struct window_move *moves; /* By field, and then the latest record first. */
    size_t count, capacity;
    struct msy_items memory;
    struct msy_position home, place;
    struct msy_sequence placed; /* The list, for the bounds of its positions. */
    struct msy_bounds bounds;
    /* The state of one attempt. */
    struct msy_items found, fields;
    meshsync_bytes limit; /* Unless empty, `found` may lack the items from here on. */
    size_t moved;         /* The number of moved items that it met. */
    bool more_moves;      /* True if there may be others. */
};

static int window_by_home(const void *left, const void *right)
{
    const struct window_move *a = left, *b = right;
    const int order = msy_bytes_compare(a->home, b->home);
    return order != 0 ? order : (a->record < b->record) - (a->record > b->record);
}

static int window_by_place(const void *left, const void *right)
{
    return msy_bytes_compare((*(const struct window_move *const *)left)->place,
                             (*(const struct window_move *const *)right)->place);
}

/* Sorts the moves from `first` on into those before. An older record is usually the larger one. */
static meshsync_status window_merge(struct window_search *search, size_t first)
{
    struct window_move *moves = search->moves;
    size_t later = search->count - first;
    if (first == 0 || later == 0) {
        return MESHSYNC_OK;
    }
    struct window_move *copy = malloc(later * sizeof *copy);
    if (copy == NULL) {
        return msy_ml_no_memory(search->sequence->error);
    }
    memcpy(copy, moves + first, later * sizeof *copy);
    qsort(copy, later, sizeof *copy, window_by_home);
    for (size_t out = search->count; later > 0;) {
        const bool earlier = first > 0 && window_by_home(&moves[first - 1], &copy[later - 1]) > 0;
        moves[--out] = earlier ? moves[--first] : copy[--later];
    }
    free(copy);
    return MESHSYNC_OK;
}

/* Leaves the report of a malformed record to the read of the whole list. */
static meshsync_status window_decode(struct window_search *search)
{
    const struct msy_items *orders = search->window->orders;
    struct msy_position *home = &search->home, *place = &search->place;
    meshsync_error *error = search->sequence->error;
    size_t first = 0, bytes = 0;
    for (size_t i = 0; i < orders->count; i++) {
        const struct msy_item *record = &orders->at[i];
        const size_t start = search->count;
        home->len = place->len = 0;
        if (record->value.type != MESHSYNC_VALUE_BYTES) {
            return MESHSYNC_E_END;
        }
        for (meshsync_bytes in = record->value.bytes; in.len > 0;) {
            if (!msy_notes_take_position(&in, home) || !msy_notes_take_position(&in, place) ||
                home->len == 0 || place->len == 0 ||
                (bytes += home->len + place->len) > WINDOW_BYTES_MAX) {
                return MESHSYNC_E_END;
            }
            if (search->count > start && msy_bytes_compare(search->moves[search->count - 1].home,
                                                           msy_position_bytes(home)) >= 0) {
                return MESHSYNC_E_END;
            }
            uint8_t *copy = msy_ml_arena_alloc(&search->memory.arena, home->len + place->len);
            if (copy == NULL ||
                (search->count == search->capacity &&
                 msy_ml_reserve(&search->moves, &search->capacity, search->count + 1,
                                sizeof *search->moves, error) != MESHSYNC_OK)) {
                return msy_ml_no_memory(error);
            }
            search->moves[search->count++] = (struct window_move){
                {memcpy(copy, home->bytes, home->len), home->len},
                {memcpy(copy + home->len, place->bytes, place->len), place->len},
                record};
        }
        first = first > 0 ? first : search->count;
    }
    return window_merge(search, first);
}

/* Returns the index of the first move whose field is not below `home`. */
static size_t window_find(const struct window_search *search, meshsync_bytes home)
{
    size_t low = 0;
    for (size_t high = search->count; low < high;) {
        const size_t middle = low + (high - low) / 2;
        if (msy_bytes_compare(search->moves[middle].home, home) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static bool window_has_moved(const struct window_search *search, meshsync_bytes home)
{
    const size_t at = window_find(search, home);
    return at < search->count && msy_bytes_equal(search->moves[at].home, home);
}

/* Returns true unless a later record lists the same field. */
static bool window_applies(const struct window_search *search, const struct window_move *move)
{
    return move == search->moves || !msy_bytes_equal(move[-1].home, move->home);
}

/* A write to a field matters at the position of its item, and one to a record anywhere. */
static void window_widen(const void *user, struct msy_bounds *bounds, meshsync_bytes first,
                         meshsync_bytes last)
{
    const struct window_search *search = user;
    if (first.len == 0 || first.data[0] != MSY_POSITION_LIST || last.len == 0 ||
        last.data[0] != MSY_POSITION_LIST) {
        msy_bounds_include(bounds, meshsync_bytes_of(""));
        msy_bounds_include(bounds, meshsync_bytes_of("\xff"));
        return;
    }
    if (!msy_bytes_equal(first, last) || !window_has_moved(search, first)) {
        msy_bounds_include(bounds, first);
        msy_bounds_include(bounds, last);
    }
    for (size_t i = window_find(search, first);
         i < search->count && msy_bytes_compare(search->moves[i].home, last) <= 0; i++) {
        if (window_applies(search, &search->moves[i])) {
            msy_bounds_include(bounds, search->moves[i].place);
        }
    }
}

static bool window_precedes(const struct window_search *search, meshsync_bytes position,
                            meshsync_bytes limit)
{
    return limit.len == 0 || search->sign * msy_bytes_compare(position, limit) < 0;
}

/* Keeps the first `most` moves, and makes the next one the limit. */
static size_t window_trim(struct window_search *search, const struct window_move **chosen,
                          size_t count, size_t most)
{
    if (count <= most) {
        return count;
    }
    qsort((void *)chosen, count, sizeof(struct window_move *), window_by_place);
    search->limit = chosen[search->sign > 0 ? most : count - most - 1]->place;
    if (search->sign < 0) {
        memmove((void *)chosen, (const void *)(chosen + count - most),
                most * sizeof(struct window_move *));
    }
    return most;
}

/* Chooses the first `most` moves within the bounds. `chosen` has room for twice as many. */
static size_t window_choose(struct window_search *search, const struct window_move **chosen,
                            size_t most)
{
    const meshsync_bytes start =
        msy_position_bytes(search->sign > 0 ? &search->bounds.low : &search->bounds.high);
    size_t count = 0;
    for (size_t offset = 0; offset < WINDOW_STRIDE; offset++) {
        for (size_t i = offset; i < search->count; i += WINDOW_STRIDE) {
            const struct window_move *move = &search->moves[i];
            if (window_precedes(search, move->place, search->limit) &&
                search->sign * msy_bytes_compare(move->place, start) >= 0 &&
                window_applies(search, move)) {
                chosen[count++] = move;
                count = count == 2 * most ? window_trim(search, chosen, count, most) : count;
            }
        }
    }
    return window_trim(search, chosen, count, most);
}

/* Adds a moved item, unless it has been removed. */
static meshsync_status window_get(struct window_search *search, const struct window_move *move)
{
    const struct msy_sequence *sequence = search->sequence;
    const meshsync_bytes parts[] = {sequence->key, move->home};
    meshsync_entry entry;
    if (!msy_position_valid(move->home, MSY_POSITION_LIST) ||
        !msy_position_valid(move->place, MSY_POSITION_LIST) ||
        move->home.len > sequence->position_bytes_max) {
        return MESHSYNC_E_END;
    }
    meshsync_snapshot_release(sequence->snapshot);
    meshsync_status status = meshsync_get(sequence->snapshot, sequence->collection,
                                          &(meshsync_path){parts, 2}, &entry, sequence->error);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    if (entry.kind != 0 || entry.siblings_count > 1) {
        return MESHSYNC_E_END;
    }
    struct msy_item item = {
        .position = move->place, .home = move->home, .order = move->record, .value = entry.value};
    item.value.reserved = 0;
    status = msy_items_copy(&search->found, &item.value.bytes, sequence->error);
    return status == MESHSYNC_OK ? msy_items_add(&search->found, &item, sequence->error) : status;
}

static size_t window_gets_max(const struct window_search *search)
{
    return WINDOW_GETS_FREE + search->count / WINDOW_GETS_SHARE;
}

static meshsync_status window_add_moved(struct window_search *search, size_t most)
{
    most = most < search->count ? most : search->count;
    const struct window_move **chosen = calloc(2 * most + 1, sizeof(struct window_move *));
    if (chosen == NULL) {
        return msy_ml_no_memory(search->sequence->error);
    }
    const size_t count = window_choose(search, chosen, most);
    meshsync_status status = count > window_gets_max(search) ? MESHSYNC_E_END : MESHSYNC_OK;
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = window_get(search, chosen[i]);
    }
    search->moved = search->found.count;
    search->more_moves = search->limit.len > 0;
    free((void *)chosen);
    return status;
}

static void window_set(struct msy_position *edge, meshsync_bytes position)
{
    memcpy(edge->bytes, position.data, position.len);
    edge->len = position.len;
}

/* Adds the first fields before the limit whose items have not moved. */
static meshsync_status window_add_unmoved(struct window_search *search, size_t most)
{
    struct msy_items *fields = &search->fields;
    struct msy_window window = {.end = most, .descending = search->sign < 0};
    struct msy_bounds range = search->bounds;
    if (search->limit.len > 0) {
        window_set(search->sign > 0 ? &range.high : &range.low, search->limit);
    }
    meshsync_status status = msy_sequence_scan(search->sequence, &window, &range, fields);
    status = status == MESHSYNC_OK && window.siblings ? MESHSYNC_E_END : status;
    for (size_t i = 0; i < fields->count && status == MESHSYNC_OK; i++) {
        if (!window_has_moved(search, fields->at[i].home)) {
            status = msy_items_add(&search->found, &fields->at[i], search->sequence->error);
        }
    }
    if (fields->count == most &&
        window_precedes(search, fields->at[most - 1].home, search->limit)) {
        search->limit = fields->at[most - 1].home;
    }
    return status;
}

/* Finds the items before a limit, in the order of the list. */
static meshsync_status window_attempt(struct window_search *search, size_t most)
{
    struct msy_items *found = &search->found;
    size_t kept = 0;
    msy_items_fini(found);
    msy_items_fini(&search->fields);
    search->limit = msy_bytes(NULL, 0);
    meshsync_status status = window_add_moved(search, most);
    status = status == MESHSYNC_OK ? window_add_unmoved(search, most) : status;
    for (size_t i = 0; i < found->count; i++) {
        found->at[kept] = found->at[i];
        kept += window_precedes(search, found->at[i].position, search->limit);
    }
    found->count = kept;
    return status == MESHSYNC_OK && msy_order_sort(found) ? MESHSYNC_E_END : status;
}

static meshsync_status window_copy_out(struct window_search *search, struct msy_items *items)
{
    struct msy_window *window = search->window;
    meshsync_error *error = search->sequence->error;
    const size_t count = search->found.count;
    meshsync_status status = MESHSYNC_OK;
    size_t moved = 0;
    window->seen = count < window->end ? count : window->end;
    for (size_t i = 0; window->start + i < window->seen && status == MESHSYNC_OK; i++) {
        struct msy_item item =
            search->found.at[(window->descending ? count - window->seen : window->start) + i];
        moved += item.order != NULL;
        status = msy_items_copy(items, &item.position, error);
        status = status == MESHSYNC_OK ? msy_items_copy(items, &item.home, error) : status;
        status = status == MESHSYNC_OK ? msy_items_copy(items, &item.value.bytes, error) : status;
        status = status == MESHSYNC_OK ? msy_items_add(items, &item, error) : status;
    }
    window->has_all_moved = !search->more_moves && moved == search->moved;
    return status;
}

/* Remembers the position before which there are no items. Returns true if that is a new one. */
static bool window_narrow(struct window_search *search)
{
    const struct msy_items *found = &search->found;
    struct msy_position *edge = search->sign > 0 ? &search->bounds.low : &search->bounds.high;
    const meshsync_bytes position =
        found->count > 0 ? found->at[search->sign > 0 ? 0 : found->count - 1].position
                         : search->limit;
    if (position.len == 0 || msy_bytes_equal(position, msy_position_bytes(edge))) {
        return false;
    }
    window_set(edge, position);
    return true;
}

static meshsync_status window_run(struct window_search *search, struct msy_items *items)
{
    const uint64_t end = search->window->end;
    meshsync_status status = MESHSYNC_OK;
    search->placed = *search->sequence;
    search->placed.widen = window_widen;
    search->placed.moves = search;
    msy_bounds_get(&search->placed, &search->bounds);
    for (size_t most = end + WINDOW_SLACK;;) {
        status = window_attempt(search, most);
        if (status != MESHSYNC_OK) {
            break;
        }
        const bool passed = window_narrow(search) && search->found.count == 0;
        const bool may_take_last = search->window->edits && search->more_moves &&
                                   search->moved > 0 && search->moved <= end;
        if ((search->found.count >= end && !may_take_last) || search->limit.len == 0) {
            status = window_copy_out(search, items);
            break;
        }
        /* A run of removed items is passed once, and the bounds then exclude it. */
        const size_t cheap = window_gets_max(search);
        most =
            passed && most <= cheap && most * WINDOW_GROWTH > cheap ? cheap : most * WINDOW_GROWTH;
    }
    msy_bounds_keep(&search->placed, &search->bounds);
    return status;
}

meshsync_status msy_window_read(const struct msy_sequence *sequence, struct msy_window *window,
                                struct msy_items *items)
{
    struct msy_window probe = *window;
    probe.halts = true;
    meshsync_status status = msy_sequence_read(sequence, &probe, items);
    if (status != MESHSYNC_OK || window->orders->count == 0) {
        *window = probe;
        return status;
    }
    if (window->end > UINT32_MAX / WINDOW_GROWTH) {
        return MESHSYNC_E_END;
    }
    struct window_search *search = calloc(1, sizeof *search);
    if (search == NULL) {
        return msy_ml_no_memory(sequence->error);
    }
    search->sequence = sequence;
    search->window = window;
    search->sign = window->descending ? -1 : 1;
    msy_items_fini(items);
    msy_items_fini(window->orders);
    status = msy_sequence_read_orders(sequence, window->orders);
    status = status == MESHSYNC_OK ? window_decode(search) : status;
    status = status == MESHSYNC_OK ? window_run(search, items) : status;
    msy_items_fini(&search->memory);
    msy_items_fini(&search->found);
    msy_items_fini(&search->fields);
    free(search->moves);
    free(search);
    return status;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Merges the first moves that the records list with the first fields that none lists. See
 * window.h. */
#include "ml/text/window.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "ml/text/bounds.h"
#include "ml/text/notes.h"
#include "ml/text/order.h"

enum {
    WINDOW_SLACK = 4,      /* A first attempt allows for this many removed or moved items. */
    WINDOW_GROWTH = 8,     /* Each further one reads this many times as much. */
    WINDOW_GETS_FREE = 64, /* Beyond these, a scan of the list is cheaper than getting... */
    WINDOW_GETS_SHARE = 8, /* ...one in this many moved items. */
    WINDOW_KEPT_MAX = 16,  /* The lists whose decoded moves the process keeps... */
    WINDOW_KEPT_BYTES_MAX = 1 << 23, /* ...if their positions take no more than this. */
    WINDOW_BYTES_MAX = 1 << 26       /* Of the decoded positions. */
};

struct window_move {
    meshsync_bytes home, place;
    const struct msy_item *record;
};

struct window_search {
    const struct msy_sequence *sequence;
    struct msy_window *window;
    int sign; /* -1 if the window counts from the end. */
    /* The decoded records, which later calls reuse. */
    struct window_move *moves; /* By field, and then the latest record first. */
    size_t count, capacity, bytes;
    const struct window_move **places; /* The moves that apply, by position. */
    size_t places_count;
    struct msy_items orders;
    uint64_t id, lsn;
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
    const struct msy_items *orders = &search->orders;
    struct msy_position *home = &search->home, *place = &search->place;
    meshsync_error *error = search->sequence->error;
    size_t first = 0;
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
                (search->bytes += home->len + place->len) > WINDOW_BYTES_MAX) {
                return MESHSYNC_E_END;
            }
            if (search->count > start && msy_bytes_compare(search->moves[search->count - 1].home,
                                                           msy_position_bytes(home)) >= 0) {
                return MESHSYNC_E_END;
            }
            uint8_t *copy = msy_ml_arena_alloc(&search->orders.arena, home->len + place->len);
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

/* Returns the number of moves whose position is below `place`, or equal to it if `inclusive`. */
static size_t window_rank(const struct window_search *search, meshsync_bytes place, bool inclusive)
{
    size_t low = 0;
    for (size_t high = search->places_count; low < high;) {
        const size_t middle = low + (high - low) / 2;
        if (msy_bytes_compare(search->places[middle]->place, place) < (inclusive ? 1 : 0)) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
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
    bool one = false;
    status = entry.kind == 0 ? msy_sequence_is_one_item(sequence, &entry, &one) : status;
    if (status != MESHSYNC_OK || !one) {
        return status != MESHSYNC_OK ? status : MESHSYNC_E_END;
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

/* Adds the first `most` moves within the bounds, and makes the next one the limit. */
static meshsync_status window_add_moved(struct window_search *search, size_t most)
{
    const size_t low = window_rank(search, msy_position_bytes(&search->bounds.low), false);
    const size_t high = window_rank(search, msy_position_bytes(&search->bounds.high), true);
    const size_t within = high > low ? high - low : 0;
    const size_t count = within < most ? within : most;
    const size_t first = search->sign > 0 ? low : high - count;
    meshsync_status status = count > window_gets_max(search) ? MESHSYNC_E_END : MESHSYNC_OK;
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = window_get(search, search->places[first + i]);
    }
    search->moved = search->found.count;
    search->more_moves = count < within;
    if (search->more_moves) {
        search->limit = search->places[search->sign > 0 ? first + count : first - 1]->place;
    }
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
        item.order = item.order != NULL ? window->orders->at : NULL;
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

/* Returns true if an edit may remove the last moved item, but only more moves can tell. */
static bool window_may_take_last(const struct window_search *search)
{
    const struct msy_items *found = &search->found;
    size_t moved = 0;
    for (size_t i = search->window->start; i < search->window->end && i < found->count; i++) {
        moved += found->at[search->sign > 0 ? i : found->count - 1 - i].order != NULL;
    }
    return search->window->edits && search->more_moves && moved > 0 && moved == search->moved;
}

static meshsync_status window_run(struct window_search *search, struct msy_items *items)
{
    const uint64_t end = search->window->end;
    meshsync_status status = MESHSYNC_OK;
    for (size_t most = end + WINDOW_SLACK;;) {
        status = window_attempt(search, most);
        if (status != MESHSYNC_OK) {
            break;
        }
        const bool passed = window_narrow(search) && search->found.count == 0;
        if ((search->found.count >= end && !window_may_take_last(search)) ||
            search->limit.len == 0) {
            status = window_copy_out(search, items);
            break;
        }
        /* A run of removed items is passed once, and the bounds then exclude it. */
        const size_t cheap = window_gets_max(search);
        most =
            passed && most <= cheap && most * WINDOW_GROWTH > cheap ? cheap : most * WINDOW_GROWTH;
    }
    return status;
}

/* ---- Keeping the decoded moves ---- */

/* A caller takes its entry out, so no thread waits, and a fork() cannot cause a deadlock. */
static struct window_search *_Atomic window_kept[WINDOW_KEPT_MAX];
static _Atomic uint64_t window_owners[WINDOW_KEPT_MAX];
static atomic_uint window_next;

static void window_drop_moves(struct window_search *search)
{
    msy_items_fini(&search->orders);
    free(search->moves);
    free((void *)search->places);
    search->moves = NULL;
    search->places = NULL;
    search->count = search->capacity = search->bytes = search->places_count = search->lsn = 0;
}

static void window_free(struct window_search *search)
{
    if (search != NULL) {
        window_drop_moves(search);
        free(search);
    }
}

static size_t window_slot(uint64_t id)
{
    size_t i = 0;
    while (i < WINDOW_KEPT_MAX && atomic_load(&window_owners[i]) != id) {
        i++;
    }
    return i;
}

static struct window_search *window_take(uint64_t id)
{
    const size_t i = window_slot(id);
    struct window_search *search =
        i < WINDOW_KEPT_MAX ? atomic_exchange(&window_kept[i], NULL) : NULL;
    if (search == NULL || search->id != id) {
        window_free(search);
        search = calloc(1, sizeof *search);
    }
    return search;
}

static void window_keep(struct window_search *search)
{
    size_t i = window_slot(search->id);
    i = i < WINDOW_KEPT_MAX ? i : atomic_fetch_add(&window_next, 1) % WINDOW_KEPT_MAX;
    atomic_store(&window_owners[i], search->id);
    window_free(atomic_exchange(&window_kept[i], search));
}

/* Returns true unless the snapshot's transaction has written a record, or deleted the key. */
static bool window_is_committed(const meshsync_basis *basis)
{
    uint8_t field[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    return basis->first_len == 0 || (meshsync_entry_part(msy_bytes(basis->first, basis->first_len),
                                                         1, field, &len) == MESHSYNC_OK &&
                                     len > 0 && field[0] == MSY_POSITION_LIST);
}

static meshsync_status window_read_moves(struct window_search *search)
{
    window_drop_moves(search);
    meshsync_status status = msy_sequence_read_orders(search->sequence, &search->orders);
    status = status == MESHSYNC_OK ? window_decode(search) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    search->places = calloc(search->count + 1, sizeof(struct window_move *));
    if (search->places == NULL) {
        return msy_ml_no_memory(search->sequence->error);
    }
    for (size_t i = 0; i < search->count; i++) {
        search->places[search->places_count] = &search->moves[i];
        search->places_count += window_applies(search, &search->moves[i]);
    }
    qsort((void *)search->places, search->places_count, sizeof(struct window_move *),
          window_by_place);
    return MESHSYNC_OK;
}

/* The bounds follow the change feed, and become unlimited when a record changes or they are too
 * old. Until then, the moves that were kept with them are current. */
static meshsync_status window_prepare(struct window_search *search)
{
    struct msy_bounds *bounds = &search->bounds;
    meshsync_status status = MESHSYNC_OK;
    search->placed = *search->sequence;
    search->placed.widen = window_widen;
    search->placed.moves = search;
    msy_bounds_get(&search->placed, bounds);
    if (search->lsn == 0 || search->lsn != bounds->lsn || msy_bounds_are_unlimited(bounds) ||
        !window_is_committed(&search->sequence->basis)) {
        const uint64_t used_ns = bounds->used_ns;
        status = window_read_moves(search);
        if (status == MESHSYNC_OK) {
            msy_bounds_get(&search->placed, bounds);
        }
        bounds->used_ns = used_ns; /* The decoding counts as part of the scan. */
    }
    if (status != MESHSYNC_OK || search->orders.count == 0) {
        return status != MESHSYNC_OK ? status : MESHSYNC_E_END;
    }
    struct msy_items *orders = search->window->orders;
    struct msy_item latest = {.position = search->orders.at[search->orders.count - 1].position};
    search->window->records = search->orders.count;
    status = msy_items_copy(orders, &latest.position, search->sequence->error);
    return status == MESHSYNC_OK ? msy_items_add(orders, &latest, search->sequence->error) : status;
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
    const uint64_t id = msy_sequence_id(sequence);
    struct window_search *search = window_take(id);
    if (search == NULL) {
        return msy_ml_no_memory(sequence->error);
    }
    search->id = id;
    search->sequence = sequence;
    search->window = window;
    search->sign = window->descending ? -1 : 1;
    msy_items_fini(items);
    msy_items_fini(window->orders);
    bool keeps = false;
    status = window_prepare(search);
    if (status == MESHSYNC_OK) {
        status = window_run(search, items);
        keeps = msy_bounds_keep(&search->placed, &search->bounds);
    }
    msy_items_fini(&search->found);
    msy_items_fini(&search->fields);
    search->lsn = sequence->basis.lsn;
    if (keeps && search->bytes <= WINDOW_KEPT_BYTES_MAX && window_is_committed(&sequence->basis)) {
        window_keep(search);
    } else {
        window_free(search);
    }
    return status;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Brings a view to the state of a snapshot. Events only name the keys to read again, so conflicts,
 * rules and expiry are always resolved by the same code as in a scan. */
#include <stdlib.h>

#include "ml/query/view.h"

enum {
    /* If this many more than half of the rows have changed, a scan is faster than lookups. */
    FOLLOW_EVENTS_MIN = 1024,
    FOLLOW_SLOTS_MAX = 1 << 30 /* Keeps slot numbers within 32 bits under any memory limit. */
};

/* ---- Stale keys ---- */

static meshsync_status follow_mark(void *user, meshsync_bytes key, uint64_t due_ms)
{
    meshsync_query_view *view = user;
    struct msy_term term = msy_term_of_bytes(MSY_FAMILY_BYTES, key);
    (void)due_ms;
    if (view->stale_count > view->stale_shown &&
        msy_term_compare(&view->stale[view->stale_count - 1], &term) == 0) {
        return MESHSYNC_OK;
    }
    if (msy_ml_reserve(&view->stale, &view->stale_cap, view->stale_count + 1, sizeof term, NULL) !=
            MESHSYNC_OK ||
        !msy_term_own(&term, &view->stale_bytes)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    view->stale[view->stale_count++] = term;
    return MESHSYNC_OK;
}

/* Returns true for the kinds of control records that decide whose rank a device inherits. */
static bool follow_concerns_devices(meshsync_bytes kind)
{
    static const char *const kinds[] = {"access", "invite", "member", "upgrade"};
    bool found = false;
    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
        found = found || msy_bytes_equal(kind, meshsync_bytes_of(kinds[i]));
    }
    return found;
}

/* Marks the keys that were written after the earlier of the two states. Returns false if that does
 * not explain their difference. The feed is read to its end, where it reports any gap. */
static bool follow_mark_written(const struct msy_query_call *call, const meshsync_cursor *cursor)
{
    meshsync_query_view *view = call->view;
    const bool differs = memcmp(view->state.digest, call->state.digest, MESHSYNC_DIGEST_BYTES) != 0;
    const bool ranks =
        call->state.has_rules != 0 && view->contested && view->state.lsn != call->state.lsn;
    if (!differs && !ranks) {
        return true;
    }
    const meshsync_feed_options options = {.size = sizeof options,
                                           .from = call->state.lsn < view->state.lsn ? *cursor
                                                                                     : view->cursor,
                                           .collection = view->name,
                                           .control = ranks,
                                           .rules = MESHSYNC_RULES_IGNORE};
    uint8_t key[MESHSYNC_PATH_BYTES_MAX];
    meshsync_feed *feed = NULL;
    meshsync_event event;
    size_t events = 0, len = 0;
    meshsync_status status = meshsync_feed_open(view->space, &options, &feed, NULL);
    while (status == MESHSYNC_OK && events < FOLLOW_EVENTS_MIN + view->slots / 2 &&
           (status = meshsync_feed_next(feed, 0, &event, NULL)) == MESHSYNC_OK &&
           (status = meshsync_entry_part(event.key, 0, key, &len)) == MESHSYNC_OK) {
        if (event.type < MESHSYNC_EVENT_OTHER) {
            status = follow_mark(view, msy_bytes(key, len), 0);
            events += 1;
        } else if (event.type != MESHSYNC_EVENT_CONTROL ||
                   follow_concerns_devices(msy_bytes(key, len))) {
            break;
        }
    }
    meshsync_feed_close(feed);
    return status == MESHSYNC_E_TIMEOUT && (events > 0 || !differs);
}

/* Marks the writes of the snapshot's transaction, except for those that the view already shows. */
static meshsync_status follow_mark_uncommitted(const struct msy_query_call *call)
{
    meshsync_query_view *view = call->view;
    const uint64_t since = view->stale_shown > 0 ? view->state.written : 0;
    return call->state.transaction == 0
               ? MESHSYNC_OK
               : meshsync_cache_uncommitted(call->snapshot, view->name, since, follow_mark, view,
                                            call->error);
}

static bool follow_mark_expired(meshsync_query_view *view, uint64_t now_ms)
{
    if (now_ms < view->until_ms) {
        return now_ms >= view->from_ms;
    }
    view->until_ms = UINT64_MAX;
    for (uint32_t i = 0; i < view->slots; i++) {
        const struct msy_key_slot *slot = msy_column_at(&view->keys, i);
        if (slot->key.family == MSY_FAMILY_FREE) {
            continue;
        }
        if (slot->due_ms > now_ms) {
            view->until_ms = slot->due_ms < view->until_ms ? slot->due_ms : view->until_ms;
        } else if (follow_mark(view, msy_term_bytes(&slot->key), 0) != MESHSYNC_OK) {
            return false;
        }
    }
    return now_ms >= view->from_ms;
}

static meshsync_status follow_note_expiry(void *user, meshsync_bytes key, uint64_t due_ms)
{
    const struct msy_query_call *call = user;
    meshsync_query_view *view = call->view;
    if (due_ms <= call->state.now_ms) {
        view->from_ms = due_ms > view->from_ms ? due_ms : view->from_ms;
        return MESHSYNC_OK;
    }
    const uint32_t found = msy_rows_find(view, key);
    if (found != MSY_SLOT_NONE) { /* Expiry cannot make a hidden row appear. */
        struct msy_key_slot *slot = msy_column_at(&view->keys, found);
        slot->due_ms = due_ms < slot->due_ms ? due_ms : slot->due_ms;
        view->until_ms = due_ms < view->until_ms ? due_ms : view->until_ms;
    }
    return MESHSYNC_OK;
}

/* ---- Updating ---- */

static bool follow_fits(meshsync_query_view *view)
{
    while (msy_rows_bytes(view) > view->options.bytes_max) {
        if (!msy_rows_evict(view)) {
            return false;
        }
    }
    return view->slots < FOLLOW_SLOTS_MAX;
}

static void follow_remove(meshsync_query_view *view, const struct msy_term *stale, size_t keys,
                          uint32_t *slots)
{
    size_t count = 0;
    for (size_t i = 0; i < keys; i++) {
        slots[count] = msy_rows_find(view, msy_term_bytes(&stale[i]));
        count += slots[count] != MSY_SLOT_NONE;
    }
    for (size_t i = 0; i < view->count; i++) {
        if (view->columns[i]->order != NULL) {
            msy_column_remove(view->columns[i], slots, count);
        }
    }
    while (count > 0) {
        msy_rows_remove(view, slots[--count]);
    }
}

/* Reads the stale keys again. Resets view->complete if they do not fit. */
static meshsync_status follow_update(struct msy_query_call *call)
{
    meshsync_query_view *view = call->view;
    struct msy_term *stale = view->stale + view->stale_shown;
    const size_t keys = msy_terms_distinct(stale, view->stale_count - view->stale_shown);
    uint32_t *slots = calloc(2 * keys + 1, sizeof *slots);
    size_t count = 0;
    meshsync_status status = MESHSYNC_OK;
    if (slots == NULL) {
        return msy_ml_no_memory(call->error);
    }
    follow_remove(view, stale, keys, slots);
    for (size_t i = 0; i < keys && status == MESHSYNC_OK && view->complete; i++) {
        meshsync_table_row row = {.size = sizeof row, .key = msy_term_bytes(&stale[i])};
        status = msy_rows_read(call, NULL, &row);
        if (status == MESHSYNC_OK && row.is_row != 0) {
            status = msy_rows_add(call, &row, &slots[count++]);
            view->complete = follow_fits(view);
        }
    }
    for (size_t i = 0; i < view->count && status == MESHSYNC_OK; i++) {
        if (view->columns[i]->order != NULL) {
            status = msy_column_insert(view->columns[i], slots, count, call->error);
        }
    }
    for (size_t i = 0; i < keys && status == MESHSYNC_OK && call->state.now_ms != 0; i++) {
        const meshsync_bytes key = msy_term_bytes(&stale[i]);
        meshsync_snapshot_release(call->snapshot);
        status = meshsync_cache_expiries(call->snapshot, view->name, &key, follow_note_expiry, call,
                                         call->error);
    }
    free(slots);
    msy_rows_clear_stale(view);
    return status;
}

/* ---- Rebuilding ---- */

static meshsync_status follow_build_index(const struct msy_query_call *call,
                                          struct msy_column *column)
{
    uint32_t *slots = calloc(2 * (size_t)call->view->slots + 1, sizeof *slots);
    size_t count = 0;
    if (slots == NULL) {
        return msy_ml_no_memory(call->error);
    }
    for (uint32_t i = 0; i < call->view->slots; i++) {
        slots[count] = i;
        count += ((const struct msy_term *)msy_column_at(column, i))->family != MSY_FAMILY_FREE;
    }
    const meshsync_status status = msy_column_insert(column, slots, count, call->error);
    free(slots);
    return status;
}

static meshsync_status follow_evaluate(struct msy_query_call *call)
{
    call->has_rows = call->has_rows || call->view->keys.named > 0;
    for (size_t i = call->unknown_count; i > 0; i--) {
        if (call->unknown[i - 1]->named > 0) {
            call->unknown[i - 1] = call->unknown[--call->unknown_count];
        }
    }
    /* The query fails, or the table is empty. */
    return call->view->complete && call->unknown_count > 0 ? MESHSYNC_OK : call->evaluate(call);
}

/* Opens a scan of the view's columns. Leaves *scan NULL if the snapshot lacks the table. */
static meshsync_status follow_open_scan(const struct msy_query_call *call, meshsync_scan **scan)
{
    const meshsync_query_view *view = call->view;
    const char *names[MESHSYNC_QUERY_COLUMNS_MAX] = {NULL};
    for (size_t i = 1; i < view->count; i++) {
        names[i - 1] = view->columns[i]->name;
    }
    /* The callback receives whole rows. */
    meshsync_status status = meshsync_cache_select(
        view->table, view->options.merge == NULL ? names : NULL, view->count - 1, call->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_scan_open(call->snapshot, view->name, NULL, scan, call->error);
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Reads the whole table. Once it exceeds the limit, evaluates and discards each block of rows, and
 * leaves only the last in the view. */
static meshsync_status follow_rebuild(struct msy_query_call *call)
{
    meshsync_query_view *view = call->view;
    meshsync_table_row row = {.size = sizeof row};
    meshsync_scan *scan = NULL;
    bool fits = true;
    msy_rows_clear(view);
    meshsync_status status = follow_open_scan(call, &scan);
    while (scan != NULL && status == MESHSYNC_OK &&
           (status = msy_rows_read(call, scan, &row)) == MESHSYNC_OK && row.is_row != 0) {
        uint32_t slot = 0;
        status = msy_rows_add(call, &row, &slot);
        if (status == MESHSYNC_OK && view->slots % MSY_BLOCK_ROWS == 0 &&
            !(fits && follow_fits(view))) {
            fits = false;
            status = follow_evaluate(call);
            msy_rows_clear(view);
        }
    }
    meshsync_scan_close(scan);
    view->complete = status == MESHSYNC_OK && fits && follow_fits(view);
    if (!view->complete) {
        return status;
    }
    status = meshsync_snapshot_erased(call->snapshot, &view->erased, call->error);
    status = status == MESHSYNC_OK ? follow_build_index(call, &view->keys) : status;
    return status == MESHSYNC_OK ? meshsync_cache_expiries(call->snapshot, view->name, NULL,
                                                           follow_note_expiry, call, call->error)
                                 : status;
}

static meshsync_status follow_advance(struct msy_query_call *call)
{
    meshsync_query_view *view = call->view;
    meshsync_cursor cursor = view->cursor;
    const bool related = view->complete && memcmp(view->state.generation, call->state.generation,
                                                  MESHSYNC_DIGEST_BYTES) == 0;
    meshsync_status status = related && view->state.lsn == call->state.lsn
                                 ? MESHSYNC_OK
                                 : meshsync_snapshot_cursor(call->snapshot, &cursor, call->error);
    view->stale_shown = view->state.transaction == call->state.transaction ? view->stale_shown : 0;
    view->complete = status == MESHSYNC_OK && related && follow_fits(view) &&
                     follow_mark_written(call, &cursor) &&
                     follow_mark_expired(view, call->state.now_ms) &&
                     follow_mark_uncommitted(call) == MESHSYNC_OK;
    if (view->complete && view->stale_count > view->stale_shown) {
        status = follow_update(call);
    }
    if (status == MESHSYNC_OK && !view->complete) {
        status = follow_rebuild(call);
    }
    for (size_t i = 1; i < view->count && status == MESHSYNC_OK && view->complete; i++) {
        struct msy_column *column = view->columns[i];
        if (column->indexed && column->used && column->order == NULL) {
            status = follow_build_index(call, column);
        }
    }
    /* The next query must not see these writes unless its snapshot has them too. */
    status = status == MESHSYNC_OK ? follow_mark_uncommitted(call) : status;
    view->stale_shown = view->stale_count;
    view->state = call->state;
    view->cursor = cursor;
    return status;
}

meshsync_status msy_query_follow(struct msy_query_call *call)
{
    meshsync_status status = follow_advance(call);
    if (status == MESHSYNC_OK) {
        status = follow_evaluate(call);
    } else {
        call->view->complete = false;
    }
    if (!call->view->complete) {
        msy_rows_clear(call->view);
    }
    return status;
}

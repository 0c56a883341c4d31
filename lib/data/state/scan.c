/* SPDX-License-Identifier: Apache-2.0 */
/* Ordered iteration over the state: ascending and descending scans, and the conflict scan. Declared
 * in state/state.h and state/point_read.h. */
#include "state/point_read.h"

#include "base/error.h"
#include "base/internal_collections.h"
#include "base/interrupt.h"
#include "base/path_encoding.h"
#include "base/text_note.h"
#include "leaf/control.h"
#include "state/excluded_rows.h"
#include "state/merge_rules.h"
#include "state/read_error.h"
#include "state/read_set.h"
#include "state/redaction_proof.h"
#include "state/rules_filter.h"

/* One step may pass over any number of keys, such as all that were written after a tag. It polls
 * the interrupt handler at this interval, and at each step of a quarantine scan. */
enum { SCAN_SKIPS_PER_POLL = 1024 };

bool msy_key_after(uint8_t *key, size_t *len)
{
    while (*len > 0 && key[*len - 1] == 0xff) {
        *len -= 1;
    }
    if (*len == 0) {
        return false;
    }
    key[*len - 1] = (uint8_t)(key[*len - 1] + 1);
    return true;
}

static meshsync_status view_seek_one(const struct msy_view_range *range,
                                     struct msy_store_iter *iter, meshsync_bytes *key,
                                     meshsync_bytes *value)
{
    meshsync_status status = range->descending
                                 ? msy_store_seek_before(iter, range->high, key, value)
                                 : msy_store_seek(iter, range->low, key, value);
    if (status == MESHSYNC_OK && (range->descending ? msy_bytes_compare(*key, range->low) < 0
                                                    : msy_bytes_compare(*key, range->high) >= 0)) {
        return MESHSYNC_E_END;
    }
    return status;
}

meshsync_status msy_view_seek(const struct msy_view_range *range, meshsync_bytes *key,
                              meshsync_bytes *value)
{
    meshsync_bytes over_key;
    meshsync_bytes over_value = {NULL, 0};
    meshsync_status status = view_seek_one(range, range->iter, key, value);
    const bool pinned = range->rewind != NULL && range->rewind->pinned != NULL;
    if ((range->over == NULL && !pinned) || (status != MESHSYNC_OK && status != MESHSYNC_E_END)) {
        return status;
    }
    const meshsync_status own = pinned ? msy_tag_read_seek(range->rewind, range->low, range->high,
                                                           range->descending, &over_key)
                                       : view_seek_one(range, range->over, &over_key, &over_value);
    if (own != MESHSYNC_OK) {
        return own == MESHSYNC_E_END ? status : own;
    }
    int order = status == MESHSYNC_OK ? msy_bytes_compare(over_key, *key) : 0;
    if (status == MESHSYNC_E_END || (order == 0 && !pinned) ||
        (range->descending ? order > 0 : order < 0)) {
        *key = over_key;
        *value = over_value;
    }
    return MESHSYNC_OK;
}

struct view_live {
    const struct msy_view *view;
    const struct msy_view_range *range;
};

static struct msy_skip view_skip(const struct msy_view *view, const struct msy_view_range *range)
{
    return (struct msy_skip){.txn = view->txn,
                             .iter = range->iter,
                             .low = range->low,
                             .high = range->high,
                             .descending = range->descending,
                             .polls = range->polls};
}

/* Finds the next leaf from `edge` on that is uncommitted, or else stored and not empty. */
static meshsync_status view_seek_stored_live(const void *user, meshsync_bytes edge,
                                             meshsync_bytes *key, meshsync_bytes *value)
{
    const struct view_live *at = user;
    struct msy_view_range range = *at->range;
    struct msy_store_row own = {{NULL, 0}, {NULL, 0}};
    *(range.descending ? &range.high : &range.low) = edge;
    const meshsync_status found = range.over != NULL
                                      ? view_seek_one(&range, range.over, &own.key, &own.value)
                                      : MESHSYNC_E_END;
    if (found == MESHSYNC_OK) {
        *(range.descending ? &range.low : &range.high) = own.key;
    } else if (found != MESHSYNC_E_END) {
        return found;
    }
    const struct msy_skip skip = view_skip(at->view, &range);
    meshsync_status status = view_seek_one(&range, range.iter, key, value);
    status = status == MESHSYNC_OK ? msy_skip_run(&skip, key, value) : status;
    if (status == MESHSYNC_OK &&
        (msy_bytes_compare(*key, range.low) < 0 || msy_bytes_compare(*key, range.high) >= 0 ||
         msy_bytes_equal(*key, own.key))) {
        status = msy_leaf_intact(*key, *value)
                     ? MESHSYNC_E_END
                     : msy_store_flag_leaf(skip.txn, range.low, MESHSYNC_E_STORE_CORRUPT);
    }
    if (status == MESHSYNC_E_END) {
        *key = own.key;
        *value = own.value;
        return found;
    }
    return status;
}

meshsync_status msy_view_seek_live(const struct msy_view *view, const struct msy_view_range *range,
                                   meshsync_bytes *key, meshsync_bytes *value)
{
    if (view->rewind != NULL) {
        return msy_view_seek(range, key, value);
    }
    const struct view_live at = {view, range};
    struct msy_skip skip = view_skip(view, range);
    skip.over = view->over;
    skip.seek = view_seek_stored_live;
    skip.user = &at;
    const meshsync_status status =
        view_seek_stored_live(&at, range->descending ? range->high : range->low, key, value);
    return status == MESHSYNC_OK && range->over != NULL ? msy_skip_run(&skip, key, value) : status;
}

static bool scan_leaf_is_live(const struct msy_leaf *leaf)
{
    return !msy_leaf_empty(leaf);
}

meshsync_status msy_view_below(struct msy_view *view, meshsync_bytes key, bool *lives)
{
    uint8_t low[MSY_KEY_BYTES_MAX + 1];
    uint8_t high[MSY_KEY_BYTES_MAX];
    size_t low_len = key.len;
    size_t high_len = key.len;
    struct msy_store_iter *iter = NULL;
    struct msy_store_iter *over = NULL;
    struct msy_leaf leaf;
    meshsync_bytes found;
    meshsync_bytes value;
    *lives = false;
    if (view->absent) {
        return MESHSYNC_OK;
    }
    memcpy(low, key.data, key.len);
    memcpy(high, key.data, key.len);
    low[low_len++] = 0; /* Start after the path itself. */
    (void)msy_key_after(high, &high_len);
    msy_leaf_init(&leaf, view->alloc);
    meshsync_status status = msy_store_iter_open(view->txn, MSY_TABLE_STATE, &iter);
    if (status == MESHSYNC_OK && view->over != NULL) {
        status = msy_store_iter_open(view->over, MSY_TABLE_STATE, &over);
    }
    const uint32_t mark = msy_store_mark(view->txn);
    while (status == MESHSYNC_OK && !*lives) {
        msy_store_release(view->txn, mark);
        const struct msy_view_range range = {.iter = iter,
                                             .over = over,
                                             .low = msy_bytes(low, low_len),
                                             .high = msy_bytes(high, high_len),
                                             .rewind = view->rewind};
        status = msy_view_seek_live(view, &range, &found, &value);
        if (status == MESHSYNC_OK) {
            memcpy(low, found.data, found.len);
            low_len = found.len;
            low[low_len++] = 0;
            status = msy_view_leaf(view, found, value, &leaf);
            /* Quarantined values keep a whole collection alive. Applying rules needs the table's
             * columns, which depend on this answer. */
            if (status == MESHSYNC_OK && key.len > MSY_STATE_PREFIX_BYTES) {
                status = msy_filter_leaf(view, msy_bytes(low, found.len), &leaf);
            }
            *lives = status == MESHSYNC_OK && scan_leaf_is_live(&leaf);
        }
    }
    msy_store_iter_close(iter);
    msy_store_iter_close(over);
    msy_leaf_fini(&leaf);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* ---- Opening ---- */

static bool scan_bounds(struct msy_scanner *walk, const meshsync_scan_options *options)
{
    uint8_t *from = walk->descending ? walk->high : walk->low;
    uint8_t *until = walk->descending ? walk->low : walk->high;
    size_t *from_len = walk->descending ? &walk->high_len : &walk->low_len;
    size_t *until_len = walk->descending ? &walk->low_len : &walk->high_len;
    uint8_t edge[MSY_KEY_BYTES_MAX];
    size_t edge_len;
    size_t base = walk->base_len;
    if (options->prefix.len > 0) {
        if (!msy_path_append_prefix(walk->low, &walk->low_len, MSY_KEY_BYTES_MAX,
                                    options->prefix)) {
            return false;
        }
        memcpy(walk->high, walk->low, walk->low_len);
        walk->high_len = walk->low_len;
    }
    if (!msy_key_after(walk->high, &walk->high_len)) {
        return false;
    }
    if (options->from.len > 0) {
        memcpy(edge, walk->low, base);
        edge_len = base;
        if (!msy_path_append(edge, &edge_len, sizeof edge, options->from) ||
            (walk->descending && !msy_key_after(edge, &edge_len))) {
            return false;
        }
        int order = msy_bytes_compare(msy_bytes(edge, edge_len), msy_bytes(from, *from_len));
        if (walk->descending ? order < 0 : order > 0) {
            memcpy(from, edge, edge_len);
            *from_len = edge_len;
        }
    }
    if (options->until.len > 0) {
        memcpy(edge, walk->low, base);
        edge_len = base;
        if (!msy_path_append(edge, &edge_len, sizeof edge, options->until) ||
            (walk->descending && !msy_key_after(edge, &edge_len))) {
            return false;
        }
        int order = msy_bytes_compare(msy_bytes(edge, edge_len), msy_bytes(until, *until_len));
        if (walk->descending ? order > 0 : order < 0) {
            memcpy(until, edge, edge_len);
            *until_len = edge_len;
        }
    }
    return true;
}

static meshsync_status scan_iters(struct msy_scanner *walk)
{
    meshsync_status status = msy_store_iter_open(walk->view->txn, MSY_TABLE_STATE, &walk->iter);
    if (status == MESHSYNC_OK) {
        msy_store_skip_step_checks(walk->iter);
    }
    if (status == MESHSYNC_OK && walk->view->over != NULL) {
        status = msy_store_iter_open(walk->view->over, MSY_TABLE_STATE, &walk->over_iter);
    }
    return status;
}

meshsync_status msy_scanner_open(struct msy_scanner *walk, struct msy_view *view,
                                 meshsync_bytes collection, const meshsync_scan_options *options,
                                 meshsync_error *error)
{
    meshsync_scan_options all = {.size = sizeof all};
    memset(walk, 0, sizeof *walk);
    options = options == NULL ? &all : options;
    walk->view = view;
    meshsync_status status = msy_view_schema(view, collection, error);
    if (status != MESHSYNC_OK) {
        msy_reads_add_collection(view, collection);
        return status;
    }
    memcpy(walk->collection_name, view->schema.name, sizeof walk->collection_name);
    walk->collection = view->schema.collection;
    walk->descending = options->direction == MESHSYNC_DESCENDING;
    walk->deep = options->deep != 0;
    walk->left = options->limit == 0 ? UINT64_MAX : options->limit;
    walk->done = walk->collection == 0 && view->over == NULL; /* The collection has no data yet. */
    walk->low_len = msy_key_state(walk->low, view->space, walk->collection, msy_bytes(NULL, 0)).len;
    for (size_t i = 0; i < options->below.parts_count; i++) {
        if (!msy_path_append(walk->low, &walk->low_len, sizeof walk->low,
                             options->below.parts[i])) {
            return msy_fail(error, MESHSYNC_E_LIMIT, "the path to scan below is too long");
        }
    }
    walk->base_len = walk->low_len;
    memcpy(walk->high, walk->low, walk->low_len);
    walk->high_len = walk->low_len;
    if (!scan_bounds(walk, options)) {
        return msy_fail(error, MESHSYNC_E_LIMIT, "a scan bound is too long");
    }
    status = msy_redactions_check(view, msy_bytes(walk->low, walk->low_len),
                                  msy_bytes(walk->high, walk->high_len), error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = scan_iters(walk);
    if (status != MESHSYNC_OK) {
        msy_scanner_close(walk);
        return msy_fail(error, status, "the scan cannot be opened");
    }
    msy_reads_open_scan(walk);
    return MESHSYNC_OK;
}

meshsync_status msy_scanner_conflicts(struct msy_scanner *walk, struct msy_view *view,
                                      meshsync_error *error)
{
    memset(walk, 0, sizeof *walk);
    walk->view = view;
    walk->conflicts = true;
    walk->left = UINT64_MAX;
    msy_put_be32(walk->low, view->space);
    walk->low_len = 4;
    walk->high_len = 4;
    memcpy(walk->high, walk->low, 4);
    (void)msy_key_after(walk->high, &walk->high_len);
    meshsync_status status = scan_iters(walk);
    if (status != MESHSYNC_OK) {
        msy_scanner_close(walk);
        return msy_fail(error, status, "the scan cannot be opened");
    }
    return MESHSYNC_OK;
}

void msy_scanner_close(struct msy_scanner *walk)
{
    msy_reads_close_scan(walk);
    msy_store_iter_close(walk->iter);
    msy_store_iter_close(walk->over_iter);
    msy_scanner_free_batch(walk);
    msy_checker_release(walk->quarantine);
    walk->quarantine = NULL;
    walk->iter = NULL;
    walk->over_iter = NULL;
    walk->done = true;
}

/* ---- Stepping ---- */

/* Returns true if key a sorts before key b. As a shortcut, the first eight bytes (space and
 * collection) are compared as one integer. The shortcut is usually enough when b is the upper bound
 * of a scan. */
static inline bool scan_less(meshsync_bytes a, meshsync_bytes b)
{
    if (a.len >= 8 && b.len >= 8) {
        uint64_t first = msy_get_be64(a.data);
        uint64_t second = msy_get_be64(b.data);
        if (first != second) {
            return first < second;
        }
    }
    return msy_bytes_compare(a, b) < 0;
}

/* A damaged key may only seem to be out of range, and hide the rows after it. */
static __attribute__((noinline)) meshsync_status
scan_end_at(struct msy_view *view, const meshsync_bytes *key, const meshsync_bytes *value)
{
    return msy_leaf_intact(*key, *value)
               ? MESHSYNC_E_END
               : msy_store_flag_leaf(view->txn, msy_bytes(view->key, view->key_len),
                                     MESHSYNC_E_STORE_CORRUPT);
}

/* Completes a move of the cursor. */
static inline __attribute__((always_inline)) meshsync_status scan_moved(struct msy_scanner *walk,
                                                                        meshsync_status status,
                                                                        const meshsync_bytes *key,
                                                                        const meshsync_bytes *value)
{
    return status == MESHSYNC_OK &&
                   (walk->descending ? scan_less(*key, msy_bytes(walk->low, walk->low_len))
                                     : !scan_less(*key, msy_bytes(walk->high, walk->high_len)))
               ? scan_end_at(walk->view, key, value)
               : status;
}

static inline __attribute__((always_inline)) meshsync_status
scan_step(struct msy_scanner *walk, meshsync_bytes *key, meshsync_bytes *value)
{
    const meshsync_status status = walk->descending ? msy_store_prev(walk->iter, key, value)
                                                    : msy_store_next(walk->iter, key, value);
    return scan_moved(walk, status, key, value);
}

/* Gets the next row. `skips` is true after a row without data, which may have started a run. */
static meshsync_status scan_candidate(struct msy_scanner *walk, bool skips, meshsync_bytes *key,
                                      meshsync_bytes *value)
{
    const struct msy_view_range range = {.iter = walk->iter,
                                         .over = walk->over_iter,
                                         .low = msy_bytes(walk->low, walk->low_len),
                                         .high = msy_bytes(walk->high, walk->high_len),
                                         .descending = walk->descending,
                                         .polls = true,
                                         .rewind = walk->view->rewind};
    if (!walk->stepped) {
        return skips ? msy_view_seek_live(walk->view, &range, key, value)
                     : msy_view_seek(&range, key, value);
    }
    const meshsync_status status = scan_step(walk, key, value);
    if (status != MESHSYNC_OK || !skips || range.rewind != NULL) {
        return status;
    }
    const struct msy_skip skip = view_skip(walk->view, &range);
    return scan_moved(walk, msy_skip_run(&skip, key, value), key, value);
}

/* Shrinks the scan's range to skip all keys that start with `prefix`. If `exact` is true, skips
 * only the key equal to `prefix`. */
static meshsync_status scan_skip(struct msy_scanner *walk, meshsync_bytes prefix, bool exact)
{
    if (walk->descending) {
        memcpy(walk->high, prefix.data, prefix.len);
        walk->high_len = prefix.len;
        return MESHSYNC_OK;
    }
    memcpy(walk->low, prefix.data, prefix.len);
    walk->low_len = prefix.len;
    if (exact && prefix.len < sizeof walk->low) {
        walk->low[walk->low_len] = 0;
        walk->low_len += 1;
        return MESHSYNC_OK;
    }
    return msy_key_after(walk->low, &walk->low_len) ? MESHSYNC_OK : MESHSYNC_E_END;
}

/* Switches to the collection with this number during a conflict scan. */
static meshsync_status scan_enter(struct msy_scanner *walk, uint32_t number)
{
    struct msy_view *view = walk->view;
    meshsync_bytes name;
    if (number == walk->collection) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_control_name(view->txn, view->space, number, &name);
    if (status == MESHSYNC_E_NOT_FOUND && view->over != NULL) {
        status = msy_control_name(view->over, view->space, number, &name);
    }
    if (status != MESHSYNC_OK || name.len > MESHSYNC_NAME_BYTES_MAX) {
        return status == MESHSYNC_OK ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    memset(walk->collection_name, 0, sizeof walk->collection_name);
    memcpy(walk->collection_name, name.data, name.len);
    walk->collection = number;
    return MESHSYNC_OK;
}

static meshsync_status scan_show_unfiltered(struct msy_view *view, meshsync_entry *entry,
                                            meshsync_error *error)
{
    const bool unfiltered = view->unfiltered;
    view->unfiltered = true;
    const meshsync_status status = msy_view_show(view, entry, error);
    view->unfiltered = unfiltered;
    return status;
}

static meshsync_status scan_conflict(struct msy_scanner *walk, meshsync_bytes key,
                                     meshsync_bytes value, meshsync_entry *entry,
                                     meshsync_error *error)
{
    struct msy_view *view = walk->view;
    uint32_t values = 0;
    meshsync_status status = scan_enter(walk, msy_get_be32(key.data + 4));
    for (uint32_t i = 0; i < view->leaf.entries_count; i++) {
        values += view->leaf.entries[i].kind == MSY_OP_VALUE ? 1 : 0;
    }
    uint32_t stamps = 0;
    status = status == MESHSYNC_OK && values == 1 ? msy_merge_find_stamps(view, &stamps) : status;
    bool equal = false;
    status = status == MESHSYNC_OK && values > 1 ? msy_merge_rows_are_equal(view, &equal) : status;
    const bool may_hide =
        (stamps & MSY_LEAF_HIDES_CELLS) != 0 || (stamps != 0 && msy_view_may_exclude(view));
    if (status != MESHSYNC_OK || equal || (values < 2 && !may_hide) ||
        msy_is_text_note_path(
            msy_bytes(key.data + MSY_STATE_PREFIX_BYTES, key.len - MSY_STATE_PREFIX_BYTES)) ||
        walk->collection_name[0] == '\0' ||
        msy_collection_traits(msy_key_name(walk->collection_name))->hidden) {
        return status == MESHSYNC_OK ? MESHSYNC_E_NOT_FOUND : status;
    }
    status = msy_view_schema(view, msy_key_name(walk->collection_name), error);
    view->hid = false;
    status = status == MESHSYNC_OK ? msy_view_show(view, entry, error) : status;
    if (!view->hid || values < 2 || (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND)) {
        const bool merges = view->cell_siblings == 1 || (values < 2 && view->cell_siblings == 0);
        return status == MESHSYNC_OK && merges ? MESHSYNC_E_NOT_FOUND : status;
    }
    /* The value is the one that reads return, but the siblings include those in quarantine. */
    const meshsync_status loaded = msy_view_leaf(view, key, value, &view->leaf);
    if (loaded != MESHSYNC_OK) {
        return msy_filter_fail(view, loaded, error);
    }
    status = status == MESHSYNC_OK ? status : scan_show_unfiltered(view, entry, error);
    view->ordered = false;
    view->cell_siblings = 0;
    entry->siblings_count = values;
    return status;
}

static meshsync_status scan_quarantined(struct msy_scanner *walk, meshsync_entry *entry,
                                        meshsync_error *error)
{
    struct msy_view *view = walk->view;
    struct msy_checker *checker = walk->quarantine;
    meshsync_sibling latest;
    meshsync_status status = scan_show_unfiltered(view, entry, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    view->cell_siblings = 0;
    status = msy_filter_keep_invalid(walk);
    if (status == MESHSYNC_OK && view->leaf.entries_count == 0) {
        return MESHSYNC_E_NOT_FOUND;
    }
    status = status == MESHSYNC_OK ? msy_merge_sort(view, MSY_OP_VALUE) : status;
    if (status == MESHSYNC_OK &&
        (status = msy_merge_sibling(view, view->siblings_count - 1, &latest)) == MESHSYNC_OK) {
        entry->value = latest.value;
        entry->siblings_count = view->siblings_count;
        status = checker->port->check(checker, view, entry->key, &latest, &checker->reason);
    }
    return status == MESHSYNC_OK || status == MESHSYNC_E_REFUSED
               ? MESHSYNC_OK
               : msy_filter_fail(view, status, error);
}

/* Produces one entry for a child path in a non-recursive scan. The entry holds the child's own
 * value, or a marker if only the child's descendants have data. */
static meshsync_status scan_shallow(struct msy_scanner *walk, meshsync_bytes key,
                                    meshsync_entry *entry, meshsync_error *error)
{
    struct msy_view *view = walk->view;
    uint8_t bytes[MSY_KEY_BYTES_MAX];
    meshsync_bytes value;
    bool below = false;
    size_t part =
        msy_path_first_bytes(msy_bytes(key.data + walk->base_len, key.len - walk->base_len));
    size_t len = walk->base_len + part;
    if (part == 0) {
        return key.len == walk->base_len ? MESHSYNC_E_NOT_FOUND : MESHSYNC_E_STORE_CORRUPT;
    }
    memcpy(bytes, key.data, len);
    meshsync_bytes whole = msy_bytes(bytes, len);
    meshsync_status status = msy_view_value(view, whole, &value);
    if (status == MESHSYNC_OK) {
        status = msy_view_load_row(walk->view, whole, value, error);
    } else if (status == MESHSYNC_E_NOT_FOUND) {
        memcpy(view->key, bytes, len);
        view->key_len = len;
        msy_leaf_reset(&view->leaf);
        status = MESHSYNC_OK;
    }
    if (status == MESHSYNC_OK) {
        status = msy_view_show(view, entry, error);
    }
    if (status == MESHSYNC_E_NOT_FOUND) {
        status = msy_view_below(view, whole, &below);
        if (status == MESHSYNC_OK && below) {
            entry->kind = 3;
        } else if (status == MESHSYNC_OK) {
            status = MESHSYNC_E_NOT_FOUND;
        }
    }
    meshsync_status passed = scan_skip(walk, whole, false);
    if (passed == MESHSYNC_E_END) {
        walk->done = true;
    }
    return status;
}

/* Returns true if the collection's paths have a single component and thus no descendants. */
static bool scan_is_flat(const struct msy_scanner *walk)
{
    const struct msy_schema *schema = &walk->view->schema;
    return (schema->type == MESHSYNC_REGISTER && !msy_schema_is_mixed(schema)) ||
           schema->type == MESHSYNC_COUNTER;
}

/* Returns true if the view has the schema of the scan's collection. */
static bool scan_has_schema(const struct msy_scanner *walk)
{
    return walk->view->schema_known && walk->collection != 0 &&
           walk->view->schema.collection == walk->collection;
}

/* A scan below a key skips the notes of a text, unless its prefix asks for them. */
static bool scan_hides(const struct msy_scanner *walk, size_t base_len)
{
    enum {
        SHARED = MSY_TEXT_NOTE_PREFIX_BYTES - 1
    }; /* The upper bound differs in the last byte. */
    const struct msy_view *view = walk->view;
    return base_len > MSY_STATE_PREFIX_BYTES && view->key_len > base_len &&
           msy_is_text_note(msy_bytes(view->key + base_len, view->key_len - base_len)) &&
           (walk->high_len < base_len + SHARED ||
            memcmp(walk->high + base_len, MSY_TEXT_NOTE_PREFIX, SHARED) != 0);
}

bool msy_scanner_enter(struct msy_scanner *walk, meshsync_entry *entry)
{
    struct msy_store_row row = walk->unread;
    walk->unread.key.data = NULL;
    if (walk->done || walk->left == 0 || walk->deep || walk->descending || walk->conflicts ||
        walk->over_iter != NULL || msy_view_is_pinned(walk->view) || !scan_has_schema(walk) ||
        walk->view->schema.type != MESHSYNC_MAP) {
        return false;
    }
    if ((row.key.data == NULL || scan_less(row.key, msy_bytes(walk->low, walk->low_len))) &&
        scan_candidate(walk, false, &row.key, &row.value) != MESHSYNC_OK) {
        return false;
    }
    if (!scan_less(row.key, msy_bytes(walk->high, walk->high_len)) ||
        row.key.len <= walk->base_len || row.key.len > MSY_KEY_BYTES_MAX) {
        return false;
    }
    /* A path's own leaf sorts before its descendants, so it has none if one of them comes first. */
    const meshsync_bytes rest = {row.key.data + walk->base_len, row.key.len - walk->base_len};
    const size_t part = msy_path_first_bytes(rest);
    if (part == 0 || part == rest.len ||
        msy_view_load_row(walk->view, row.key, row.value, NULL) != MESHSYNC_OK ||
        msy_filter_leaf(walk->view, row.key, &walk->view->leaf) != MESHSYNC_OK ||
        !scan_leaf_is_live(&walk->view->leaf)) {
        return false;
    }
    walk->entered = msy_bytes(row.key.data, walk->base_len + part);
    walk->unread = row;
    walk->left -= 1;
    walk->done = scan_skip(walk, walk->entered, false) == MESHSYNC_E_END;
    *entry = (meshsync_entry){
        .key = {row.key.data + MSY_STATE_PREFIX_BYTES, walk->entered.len - MSY_STATE_PREFIX_BYTES},
        .kind = 3};
    return true;
}

static meshsync_status scan_step_below(struct msy_scanner *walk, bool skips,
                                       struct msy_store_row *row)
{
    const meshsync_status status = msy_store_next(walk->iter, &row->key, &row->value);
    if (status != MESHSYNC_OK || !skips) {
        return status;
    }
    const struct msy_skip skip = {
        .txn = walk->view->txn, .iter = walk->iter, .prefix = walk->entered};
    return msy_skip_run(&skip, &row->key, &row->value);
}

meshsync_status msy_scanner_next_below(struct msy_scanner *walk, meshsync_entry *entry,
                                       meshsync_error *error)
{
    struct msy_store_row *row = &walk->unread;
    bool skips = false;
    meshsync_status status =
        scan_has_schema(walk)
            ? MESHSYNC_OK
            : msy_view_schema(walk->view, msy_key_name(walk->collection_name), error);
    while (status == MESHSYNC_OK) {
        if (row->key.data == NULL && (status = scan_step_below(walk, skips, row)) != MESHSYNC_OK) {
            row->key.data = NULL;
            return status == MESHSYNC_E_END ? status
                                            : msy_fail(error, status, "the scan cannot continue");
        }
        if (row->key.len < walk->entered.len ||
            !msy_bytes_equal(msy_bytes(row->key.data, walk->entered.len), walk->entered)) {
            return MESHSYNC_E_END;
        }
        status = msy_view_show_row(walk->view, row, entry, error);
        row->key.data = NULL;
        if (status == MESHSYNC_OK ? !scan_hides(walk, walk->entered.len)
                                  : status != MESHSYNC_E_NOT_FOUND) {
            break;
        }
        status = MESHSYNC_OK;
        skips = walk->view->rewind == NULL;
    }
    return status;
}

static __attribute__((noinline)) meshsync_status
scan_search(struct msy_scanner *walk, meshsync_entry *entry, meshsync_error *error)
{
    walk->unread.key.data = NULL;
    if (!walk->conflicts && !walk->done && !scan_has_schema(walk)) {
        meshsync_status status =
            msy_view_schema(walk->view, msy_key_name(walk->collection_name), error);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    uint32_t mark = 0;
    for (uint32_t tries = 1; !walk->done && walk->left > 0; tries++) {
        if (tries > 1) {
            mark = tries == 2 ? msy_store_mark(walk->view->txn) : mark;
            msy_store_release(walk->view->txn, mark);
        }
        if ((tries % SCAN_SKIPS_PER_POLL == 0 || (tries == 1 && walk->quarantine != NULL)) &&
            msy_interrupt_poll(error) != MESHSYNC_OK) {
            return MESHSYNC_E_CANCELLED;
        }
        meshsync_bytes key;
        meshsync_bytes value;
        meshsync_status status = scan_candidate(walk, tries > 1, &key, &value);
        if (status == MESHSYNC_E_END) {
            break;
        }
        if (status != MESHSYNC_OK) {
            return msy_fail(error, status, "the scan cannot continue");
        }
        if (!walk->conflicts && !walk->deep && !scan_is_flat(walk)) {
            status = scan_shallow(walk, key, entry, error);
            if (status == MESHSYNC_E_NOT_FOUND && key.len == walk->base_len) {
                walk->done = scan_skip(walk, key, true) == MESHSYNC_E_END;
            }
        } else {
            status = msy_view_load_row(walk->view, key, value, error);
            const meshsync_bytes kept = msy_bytes(walk->view->key, walk->view->key_len);
            if (status == MESHSYNC_OK) {
                status = walk->conflicts            ? scan_conflict(walk, kept, value, entry, error)
                         : walk->quarantine != NULL ? scan_quarantined(walk, entry, error)
                                                    : msy_view_show(walk->view, entry, error);
            }
            /* Control records have no conflicts, and dropped tables leave many. */
            const bool leaves = walk->conflicts && status == MESHSYNC_E_NOT_FOUND &&
                                walk->collection == msy_get_be32(kept.data + 4) &&
                                walk->collection_name[0] == '\0';
            walk->stepped = walk->over_iter == NULL && !msy_view_is_pinned(walk->view) && !leaves;
            if (!walk->stepped) {
                const meshsync_bytes passed = {kept.data,
                                               leaves ? MSY_STATE_PREFIX_BYTES : kept.len};
                walk->done = scan_skip(walk, passed, !leaves) == MESHSYNC_E_END;
            }
        }
        if (status == MESHSYNC_OK ? !scan_hides(walk, walk->base_len)
                                  : status != MESHSYNC_E_NOT_FOUND) {
            walk->left -= status == MESHSYNC_OK ? 1 : 0;
            if (status == MESHSYNC_OK && walk->conflicts) {
                msy_reads_add(walk->view, entry->key);
            }
            return status;
        }
    }
    walk->done = true;
    return MESHSYNC_E_END;
}

meshsync_status msy_scanner_next(struct msy_scanner *walk, meshsync_entry *entry,
                                 meshsync_error *error)
{
    /* In most scans, the entry is simply the next row. */
    if (walk->stepped && !walk->done && walk->left > 0 && !walk->conflicts &&
        walk->quarantine == NULL && walk->base_len == MSY_STATE_PREFIX_BYTES &&
        scan_has_schema(walk)) {
        struct msy_store_row row;
        meshsync_status status = scan_step(walk, &row.key, &row.value);
        if (status != MESHSYNC_OK) {
            walk->done = status == MESHSYNC_E_END;
            return walk->done ? status : msy_fail(error, status, "the scan cannot continue");
        }
        status = msy_view_show_row(walk->view, &row, entry, error);
        if (status != MESHSYNC_E_NOT_FOUND) {
            walk->left -= status == MESHSYNC_OK;
            return status;
        }
    }
    return scan_search(walk, entry, error);
}

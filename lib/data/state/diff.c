/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the differences between the states at two cuts of the log. Declared in state/state.h. */
#include <stdlib.h>

#include "base/dynamic_array.h"
#include "base/error.h"
#include "base/limits.h"
#include "base/path_encoding.h"
#include "base/text_note.h"
#include "state/erasure_mask.h"
#include "state/merge_missing.h"
#include "state/point_read.h"
#include "state/read_error.h"
#include "state/rules_filter.h"

/* Maximum number of paths that a diff holds in memory, at 24 bytes each. A diff with more paths
 * reads the log in several passes. */
#define MSY_DIFF_PATHS_MAX (1u << 20)

void msy_diff_init(struct msy_diff *diff, struct msy_alloc *alloc, const struct msy_diff_params *of)
{
    const struct msy_cut *before = of->before;
    const struct msy_cut *after = of->after;
    memset(diff, 0, sizeof *diff);
    diff->alloc = alloc;
    diff->merge = of->merge;
    diff->space = of->space;
    diff->cuts[0] = before;
    diff->cuts[1] = after;
    diff->first_lsn = before->from < after->from ? before->from : after->from;
    diff->last_lsn = before->last > after->last ? before->last : after->last;
    diff->collection = of->collection;
    diff->prefix = of->prefix;
    diff->paths_max = MSY_DIFF_PATHS_MAX;
}

/* ---- Reading both states in one transaction ---- */

static meshsync_status diff_init_rewind(struct msy_diff *diff, size_t place, uint64_t last_lsn)
{
    struct msy_rewind *rewind = &diff->rewinds[place];
    meshsync_status status = msy_rewind_init(rewind, diff->alloc, diff->txn, diff->space);
    uint32_t collection = MSY_WATERMARKS_HIGHEST;
    if (status == MESHSYNC_OK && diff->collection.len > 0 && msy_store_has_compacted(diff->txn)) {
        status = msy_control_number(diff->txn, diff->space, diff->collection, &collection);
        collection =
            status == MESHSYNC_OK ? collection : MSY_WATERMARKS_LOWEST; /* A collection without data
                                                                           has no number yet. */
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    if (status == MESHSYNC_OK) {
        status = msy_cut_retained(diff->cuts[place], diff->txn, diff->space, collection);
    }
    status = status == MESHSYNC_OK ? msy_cut_open(diff->cuts[place], rewind) : status;
    status = status == MESHSYNC_OK ? msy_erasure_mask_open(rewind) : status;
    const bool altered = rewind->pinned != NULL || rewind->flipped_count > 0;
    diff->whole = diff->whole || altered;
    /* A cut that contains the whole log needs no rewind. */
    diff->views[place].rewind = rewind->from > last_lsn && !altered ? NULL : rewind;
    return status;
}

/* Makes each view apply the rules of its version, unless the space has never had any. */
static meshsync_status diff_init_rules(struct msy_diff *diff)
{
    uint32_t number = 0;
    const meshsync_status status =
        diff->rules != NULL ? msy_control_number(diff->txn, diff->space,
                                                 msy_key_name(MESHSYNC_RULES_COLLECTION), &number)
                            : MESHSYNC_E_NOT_FOUND;
    for (size_t i = 0; i < 2; i++) {
        struct msy_view *view = &diff->views[i];
        view->unmerged = diff->unmerged;
        view->unfiltered = diff->rules == NULL;
        view->rules = status == MESHSYNC_OK ? diff->rules : NULL;
        view->cut = view->rules != NULL && view->rewind != NULL ? diff->cuts[i] : NULL;
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_diff_begin(struct msy_diff *diff, struct msy_store_txn *txn)
{
    uint64_t last_lsn = 0;
    diff->txn = txn;
    diff->left_out = true; /* Makes the first call of diff_step() collect the paths. */
    meshsync_status status = msy_history_last_lsn(txn, &last_lsn);
    for (size_t i = 0; i < 2 && status == MESHSYNC_OK; i++) {
        status = msy_view_init(&diff->views[i], diff->alloc, txn, NULL, diff->space, &diff->merge);
        diff->views[i].brief = true;
        if (status == MESHSYNC_OK) {
            status = diff_init_rewind(diff, i, last_lsn);
        }
    }
    status = status == MESHSYNC_OK ? diff_init_rules(diff) : status;
    return status == MESHSYNC_OK ? msy_store_iter_open(txn, MSY_TABLE_STATE, &diff->iter) : status;
}

static void diff_free_filter(struct msy_diff *diff)
{
    if (diff->wanted != NULL) {
        msy_free(diff->alloc, diff->wanted, (size_t)1 << (diff->wanted_bits_log2 - 3));
        diff->wanted = NULL;
    }
}

static void diff_free_path(struct msy_diff *diff, const struct msy_diff_path *path)
{
    const union {
        const uint8_t *read;
        void *any;
    } copy = {.read = path->collection};
    if (msy_store_decrypts(diff->txn)) {
        msy_free(diff->alloc, copy.any, (size_t)path->collection_len + path->path_len);
    }
}

static void diff_keep_paths(struct msy_diff *diff, uint32_t count)
{
    while (diff->paths_count > count) {
        diff_free_path(diff, &diff->paths[--diff->paths_count]);
    }
}

void msy_diff_end(struct msy_diff *diff)
{
    for (size_t i = 0; i < 2; i++) {
        if (diff->rewinds[i].pathlog.alloc != NULL) {
            msy_rewind_fini(&diff->rewinds[i]);
        }
        if (diff->views[i].alloc != NULL) {
            msy_view_fini(&diff->views[i]);
        }
    }
    msy_store_iter_close(diff->iter);
    diff_free_filter(diff);
    diff_keep_paths(diff, 0);
    msy_free(diff->alloc, diff->paths, diff->paths_cap * sizeof *diff->paths);
    memset(diff->views, 0, sizeof diff->views);
    memset(diff->rewinds, 0, sizeof diff->rewinds);
    diff->iter = NULL;
    diff->txn = NULL;
    diff->paths = NULL;
    diff->paths_cap = 0;
    diff->paths_next = 0;
}

/* ---- Collecting candidate paths ---- */

static int diff_order(const void *a, const void *b)
{
    const struct msy_diff_path *left = (const struct msy_diff_path *)a;
    const struct msy_diff_path *right = (const struct msy_diff_path *)b;
    const int order = msy_bytes_compare(msy_bytes(left->collection, left->collection_len),
                                        msy_bytes(right->collection, right->collection_len));
    return order != 0 ? order
                      : msy_bytes_compare(msy_bytes(left->path, left->path_len),
                                          msy_bytes(right->path, right->path_len));
}

/* Sorts and deduplicates the paths. Keeps the first paths_max / 2 of them, and leaves the rest for
 * a later pass. */
static void diff_sort_paths(struct msy_diff *diff)
{
    struct msy_diff_path *paths = diff->paths;
    uint32_t kept = 0;
    if (diff->paths_count == 0) {
        return;
    }
    qsort(paths, diff->paths_count, sizeof *paths, diff_order);
    for (uint32_t i = 1; i < diff->paths_count; i++) {
        if (diff_order(&paths[kept], &paths[i]) == 0) {
            paths[kept].below = paths[kept].below || paths[i].below;
            diff_free_path(diff, &paths[i]);
        } else {
            kept += 1;
            paths[kept] = paths[i];
        }
    }
    diff->paths_count = kept + 1;
    if (diff->paths_count > diff->paths_max / 2) {
        diff_keep_paths(diff, diff->paths_max / 2);
        diff->left_out = true;
    }
    diff->bound = paths[diff->paths_count - 1];
}

/* Returns true if the path can be skipped. This is the case if it was already compared, or if the
 * current scan of a cleared subtree will reach it. */
static bool diff_passed(const struct msy_diff *diff, const struct msy_diff_path *path)
{
    const struct msy_diff_path last = {.collection = (const uint8_t *)diff->name,
                                       .collection_len = (uint8_t)strlen(diff->name),
                                       .path = diff->path,
                                       .path_len = (uint16_t)diff->path_len};
    if (diff->path_len == 0) {
        return false;
    }
    return diff_order(path, &last) <= 0 ||
           (diff->root_len > 0 && path->path_len >= diff->root_len &&
            memcmp(path->path, diff->path, diff->root_len) == 0 &&
            msy_bytes_equal(msy_bytes(path->collection, path->collection_len),
                            msy_key_name(diff->name)));
}

static meshsync_status diff_add_path(struct msy_diff *diff, const struct msy_diff_path *path)
{
    if (diff_passed(diff, path) || (diff->left_out && diff_order(path, &diff->bound) > 0)) {
        return MESHSYNC_OK;
    }
    if (diff->paths_count >= diff->paths_max) {
        diff_sort_paths(diff);
    }
    if (!msy_array_grow(diff->alloc, &diff->paths, &diff->paths_cap, diff->paths_count + 1,
                        sizeof *diff->paths)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    diff->paths[diff->paths_count] = *path;
    if (msy_store_decrypts(diff->txn)) { /* The change is released before the path is used. */
        uint8_t *copy = msy_new(diff->alloc, (size_t)path->collection_len + path->path_len);
        if (copy == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
        diff->paths[diff->paths_count].collection =
            memcpy(copy, path->collection, path->collection_len);
        diff->paths[diff->paths_count].path =
            memcpy(copy + path->collection_len, path->path, path->path_len);
    }
    diff->paths_count += 1;
    return MESHSYNC_OK;
}

static bool diff_wants(const struct msy_diff *diff, meshsync_bytes collection, meshsync_bytes path)
{
    return collection.len > 0 && msy_collection_matches(collection, diff->collection) &&
           path.len >= diff->prefix.len &&
           (diff->prefix.len == 0 || memcmp(path.data, diff->prefix.data, diff->prefix.len) == 0);
}

/* Collects the paths that one change wrote. */
static meshsync_status diff_change(struct msy_diff *diff, uint64_t lsn)
{
    struct msy_pathlog_change *found = NULL;
    meshsync_status status = msy_pathlog_change(&diff->rewinds[0].pathlog, lsn, &found);
    for (uint32_t i = 0; status == MESHSYNC_OK && i < found->ops_count; i++) {
        const meshsync_bytes collection = found->collections[found->ops[i].collection];
        struct msy_pathlog_decoded decoded;
        msy_pathlog_read(found, &found->ops[i], &decoded);
        if (diff_wants(diff, collection, decoded.path)) {
            const struct msy_diff_path path = {.collection = collection.data,
                                               .collection_len = (uint8_t)collection.len,
                                               .path = decoded.path.data,
                                               .path_len = (uint16_t)decoded.path.len,
                                               .below = decoded.kind == MSY_OP_CLEAR};
            status = diff_add_path(diff, &path);
        }
    }
    return status;
}

/* Collects all paths of a collection. */
static meshsync_status diff_add_all(struct msy_diff *diff, meshsync_bytes name, uint32_t number)
{
    uint8_t bytes[MSY_KEY_BYTES_MAX];
    meshsync_bytes key;
    meshsync_bytes value;
    const meshsync_bytes start = msy_key_state(bytes, diff->space, number, diff->prefix);
    const uint32_t mark = msy_store_mark(diff->txn);
    meshsync_status status = msy_store_seek(diff->iter, start, &key, &value);
    while (status == MESHSYNC_OK && key.len >= start.len && key.len <= MSY_KEY_BYTES_MAX &&
           memcmp(key.data, start.data, start.len) == 0) {
        const struct msy_diff_path path = {.collection = name.data,
                                           .collection_len = (uint8_t)name.len,
                                           .path = key.data + MSY_STATE_PREFIX_BYTES,
                                           .path_len =
                                               (uint16_t)(key.len - MSY_STATE_PREFIX_BYTES)};
        status = diff_add_path(diff, &path);
        msy_store_release(diff->txn, mark);
        status = status == MESHSYNC_OK ? msy_store_next(diff->iter, &key, &value) : status;
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Other rules can show or hide any value of their collection, although no change wrote it. */
static meshsync_status diff_add_ruled(struct msy_diff *diff, uint32_t number)
{
    meshsync_value rules[2];
    meshsync_bytes name;
    meshsync_status status = msy_control_name(diff->txn, diff->space, number, &name);
    if (status != MESHSYNC_OK || !diff_wants(diff, name, diff->prefix)) {
        return status;
    }
    for (size_t i = 0; i < 2 && status == MESHSYNC_OK; i++) {
        status = msy_view_schema(&diff->views[i], name, NULL);
        status = status == MESHSYNC_OK ? msy_filter_rules_text(&diff->views[i], &rules[i]) : status;
    }
    if (status != MESHSYNC_OK || msy_bytes_equal(rules[0].bytes, rules[1].bytes)) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    return diff_add_all(diff, name, number);
}

static meshsync_status diff_collect_ruled(struct msy_diff *diff)
{
    struct msy_tag_position position = {.begun = true};
    uint32_t number = 0;
    meshsync_status status = diff->views[0].rules != NULL ? MESHSYNC_OK : MESHSYNC_E_END;
    while (status == MESHSYNC_OK &&
           (status = msy_position_next_collection(diff->txn, diff->space, &position, &number)) ==
               MESHSYNC_OK) {
        status = diff_add_ruled(diff, number);
    }
    return status;
}

/* ---- Filtering the ops of older changes ---- */

enum { DIFF_BITS_LOG2_MIN = 12, DIFF_BITS_EACH = 16 };

/* Hashes a path for the filter. The hash is fast but weak, because it runs for every op of every
 * older change, and a false positive is cheap. */
static uint64_t diff_hash(const struct msy_diff *diff, meshsync_bytes path)
{
    uint64_t first = 0;
    uint64_t last = 0;
    if (path.len >= sizeof first) {
        memcpy(&first, path.data, sizeof first);
        memcpy(&last, path.data + path.len - sizeof last, sizeof last);
    } else {
        memcpy(&first, path.data, path.len);
    }
    const uint64_t mixed = (first ^ (last << 21 | last >> 43) ^ path.len) * 0x9e3779b97f4a7c15u;
    return (mixed ^ mixed >> 29) * 0xbf58476d1ce4e5b9u >> (64 - diff->wanted_bits_log2);
}

static bool diff_is_wanted(const void *user, meshsync_bytes path)
{
    const struct msy_diff *diff = (const struct msy_diff *)user;
    const uint64_t bit = diff_hash(diff, path);
    return (diff->wanted[bit / 64] >> (bit % 64) & 1) != 0;
}

/* Adds a path and its ancestors to the filter. The ancestors are needed because a CLEAR op at an
 * ancestor affects the path. */
static void diff_want_path(struct msy_diff *diff, meshsync_bytes path)
{
    for (size_t len = msy_path_first_bytes(path);;
         len += msy_path_first_bytes(msy_bytes(path.data + len, path.len - len))) {
        const uint64_t bit = diff_hash(diff, msy_bytes(path.data, len));
        diff->wanted[bit / 64] |= UINT64_C(1) << bit % 64;
        if (len >= path.len) {
            return;
        }
    }
}

/* Builds a filter that matches the paths to compare. The previous value of a path can be in a large
 * old change. With the filter, the unrelated ops of such a change need not be indexed. No filter is
 * built if one of the paths was cleared, because its descendants are not known yet. Neither is one
 * built if rules apply, because they and the columns are read from other paths. */
static meshsync_status diff_want(struct msy_diff *diff)
{
    uint32_t log2 = DIFF_BITS_LOG2_MIN;
    for (uint32_t i = 0; i < diff->paths_count; i++) {
        if (diff->paths[i].below || diff->views[0].rules != NULL) {
            return MESHSYNC_OK;
        }
    }
    while ((UINT64_C(1) << log2) / DIFF_BITS_EACH < diff->paths_count) {
        log2 += 1;
    }
    diff->wanted = (uint64_t *)msy_new(diff->alloc, (size_t)1 << (log2 - 3));
    if (diff->wanted == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    diff->wanted_bits_log2 = log2;
    for (uint32_t i = 0; i < diff->paths_count; i++) {
        const struct msy_diff_path *path = &diff->paths[i];
        diff_want_path(diff, msy_bytes(path->path, path->path_len));
    }
    for (size_t i = 0; i < 2; i++) {
        if (diff->views[i].rewind != NULL) {
            msy_pathlog_filter(&diff->rewinds[i].pathlog, diff_is_wanted, diff);
        }
    }
    return MESHSYNC_OK;
}

static void diff_want_all(struct msy_diff *diff)
{
    for (size_t i = 0; i < 2 && diff->wanted != NULL; i++) {
        if (diff->views[i].rewind != NULL) {
            msy_pathlog_filter(&diff->rewinds[i].pathlog, NULL, NULL);
        }
    }
    diff_free_filter(diff);
}

/* ---- Iteration ---- */

static meshsync_status diff_collect(struct msy_diff *diff)
{
    meshsync_status status = MESHSYNC_OK;
    diff_want_all(diff);
    diff_keep_paths(diff, 0);
    diff->paths_next = 0;
    diff->left_out = false;
    const uint32_t mark = msy_store_mark(diff->txn);
    for (uint64_t lsn = diff->first_lsn; status == MESHSYNC_OK; lsn++) {
        msy_store_release(diff->txn, mark);
        struct msy_record record;
        status = msy_history_record_from(diff->txn, &lsn, &record);
        if (status == MESHSYNC_E_END || lsn > diff->last_lsn) {
            break;
        }
        if (status == MESHSYNC_OK && record.space == diff->space &&
            msy_cut_has(diff->cuts[0], lsn) != msy_cut_has(diff->cuts[1], lsn)) {
            status = diff_change(diff, lsn);
        }
    }
    status = status == MESHSYNC_OK || status == MESHSYNC_E_END ? diff_collect_ruled(diff) : status;
    diff_sort_paths(diff);
    return status == MESHSYNC_OK || status == MESHSYNC_E_END ? diff_want(diff) : status;
}

/* Advances to the next descendant of the cleared path. Returns E_END after the last. */
static meshsync_status diff_walk(struct msy_diff *diff, meshsync_error *error)
{
    uint8_t bytes[MSY_KEY_BYTES_MAX];
    meshsync_bytes found;
    meshsync_bytes value;
    meshsync_status status = msy_view_schema(&diff->views[0], msy_key_name(diff->name), error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const meshsync_bytes at = msy_key_state(bytes, diff->space, diff->views[0].schema.collection,
                                            msy_bytes(diff->path, diff->path_len));
    status = msy_store_seek(diff->iter, at, &found, &value);
    if (status == MESHSYNC_OK && msy_bytes_equal(found, at)) {
        status = msy_store_next(diff->iter, &found, &value);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    const size_t root_len = MSY_STATE_PREFIX_BYTES + diff->root_len;
    if (found.len < root_len || found.len > MSY_STATE_PREFIX_BYTES + sizeof diff->path ||
        memcmp(found.data, at.data, root_len) != 0) {
        return MESHSYNC_E_END;
    }
    diff->path_len = found.len - MSY_STATE_PREFIX_BYTES;
    memcpy(diff->path, found.data + MSY_STATE_PREFIX_BYTES, diff->path_len);
    return MESHSYNC_OK;
}

static void diff_enter(struct msy_diff *diff, const struct msy_diff_path *path)
{
    memset(diff->name, 0, sizeof diff->name);
    memcpy(diff->name, path->collection, path->collection_len);
    memcpy(diff->path, path->path, path->path_len);
    diff->path_len = path->path_len;
    diff->root_len = path->below ? path->path_len : 0;
    diff->walking = path->below;
}

/* Finds the first path of a collection after the current one that matches the prefix. */
static meshsync_status diff_seek(struct msy_diff *diff, uint32_t collection, meshsync_bytes *key)
{
    uint8_t low[MSY_KEY_BYTES_MAX + 1] = {0};
    uint8_t high[MSY_KEY_BYTES_MAX];
    const meshsync_bytes path = msy_bytes(diff->path, diff->path_len);
    const bool begun = path.len > 0 && msy_bytes_compare(path, diff->prefix) >= 0;
    meshsync_bytes value;
    struct msy_view_range range = {
        .iter = diff->iter,
        .low = msy_key_state(low, diff->space, collection, begun ? path : diff->prefix),
        .high = msy_key_state(high, diff->space, collection, diff->prefix),
        .rewind = &diff->rewinds[diff->rewinds[0].pinned != NULL ? 0 : 1]};
    range.low.len += begun ? 1 : 0;
    (void)msy_key_after(high, &range.high.len);
    return msy_view_seek(&range, key, &value);
}

/* Advances to the next path that has a leaf or archived items. Returns E_END after the last. */
static meshsync_status diff_step_whole(struct msy_diff *diff)
{
    struct msy_tag_position position = {.begun = true};
    uint32_t number = 0;
    meshsync_bytes key = {NULL, 0};
    meshsync_status status =
        diff->path_len > 0
            ? msy_control_number(diff->txn, diff->space, msy_key_name(diff->name), &number)
            : MESHSYNC_OK;
    while (status == MESHSYNC_OK) {
        const bool wanted =
            number != 0 && msy_collection_matches(msy_key_name(diff->name), diff->collection);
        status = wanted ? diff_seek(diff, number, &key) : MESHSYNC_E_END;
        if (status != MESHSYNC_E_END) {
            break;
        }
        memcpy(position.collection, diff->name, sizeof position.collection);
        status = msy_position_next_collection(diff->txn, diff->space, &position, &number);
        if (status == MESHSYNC_OK) {
            memcpy(diff->name, position.collection, sizeof diff->name);
            diff->path_len = 0;
        }
    }
    if (status == MESHSYNC_OK && key.len > MSY_STATE_PREFIX_BYTES + sizeof diff->path) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    if (status == MESHSYNC_OK) {
        diff->path_len = key.len - MSY_STATE_PREFIX_BYTES;
        memcpy(diff->path, key.data + MSY_STATE_PREFIX_BYTES, diff->path_len);
    }
    return status;
}

/* Advances to the next candidate path. Returns E_END after the last. */
static meshsync_status diff_step(struct msy_diff *diff, meshsync_error *error)
{
    meshsync_status status = diff->walking ? diff_walk(diff, error) : MESHSYNC_E_END;
    if (status != MESHSYNC_E_END) {
        return status;
    }
    diff->walking = false;
    for (;;) {
        while (diff->paths_next < diff->paths_count) {
            const struct msy_diff_path *path = &diff->paths[diff->paths_next];
            diff->paths_next += 1;
            if (!diff_passed(diff, path)) {
                diff_enter(diff, path);
                return MESHSYNC_OK;
            }
        }
        if (!diff->left_out) {
            return MESHSYNC_E_END;
        }
        status = diff_collect(diff);
        if (status != MESHSYNC_OK) {
            diff_keep_paths(diff, 0);
            diff->left_out = true;
            return msy_fail_read(error, status, "a change between the versions cannot be read");
        }
    }
}

static uint64_t diff_bits(double real)
{
    uint64_t bits = 0;
    memcpy(&bits, &real, sizeof bits);
    return bits;
}

static bool diff_same(const meshsync_entry *a, const meshsync_entry *b)
{
    return a->kind == b->kind && a->value.type == b->value.type &&
           a->value.integer == b->value.integer &&
           diff_bits(a->value.real) == diff_bits(b->value.real) &&
           msy_bytes_equal(a->value.bytes, b->value.bytes);
}

/* Returns true if a merge function would get the same values at both cuts. */
static bool diff_same_siblings(struct msy_view views[2])
{
    bool same = views[0].siblings_count == views[1].siblings_count;
    for (uint32_t n = 0; same && n < views[0].siblings_count; n++) {
        meshsync_sibling siblings[2];
        same = msy_view_sibling(&views[0], n, &siblings[0], NULL) == MESHSYNC_OK &&
               msy_view_sibling(&views[1], n, &siblings[1], NULL) == MESHSYNC_OK &&
               siblings[0].hlc == siblings[1].hlc &&
               memcmp(siblings[0].actor, siblings[1].actor, sizeof siblings[0].actor) == 0;
    }
    return same;
}

/* Resolving a conflict of rows reads the columns, whose paths the filter lacks. So a first read
 * only finds out whether there is a conflict. */
static meshsync_status diff_read(struct msy_diff *diff, struct msy_view *view,
                                 meshsync_entry *entry, meshsync_error *error)
{
    const meshsync_bytes name = msy_key_name(diff->name);
    const meshsync_bytes path = msy_bytes(diff->path, diff->path_len);
    if (diff->wanted != NULL && view->rewind != NULL) {
        view->merge.rows = NULL;
        const meshsync_status status = msy_view_exact(view, name, path, entry, error);
        view->merge.rows = diff->merge.rows;
        if (status != MESHSYNC_OK || entry->siblings_count < 2) {
            return status;
        }
        diff_want_all(diff);
    }
    const meshsync_status status = msy_view_exact(view, name, path, entry, error);
    return status == MESHSYNC_OK && diff->extreme != NULL ? diff->extreme(view, entry, error)
                                                          : status;
}

/* Reads the current path at both cuts. Returns E_NOT_FOUND if the results are equal. */
static meshsync_status diff_compare(struct msy_diff *diff, meshsync_difference *difference,
                                    meshsync_error *error)
{
    meshsync_entry entries[2];
    uint64_t due_ms[2];
    bool there[2];
    bool unknown = false; /* A side lacks its merge function. */
    for (size_t i = 0; i < 2; i++) {
        const meshsync_status status = diff_read(diff, &diff->views[i], &entries[i], error);
        if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
            return status;
        }
        there[i] = status == MESHSYNC_OK;
        due_ms[i] = there[i] && entries[i].kind == 0 ? diff->views[i].expiry_ms : 0;
        if (there[i] && diff->rules != NULL && entries[i].kind == 0 &&
            entries[i].siblings_count > 1 &&
            diff->views[i].schema.view == MESHSYNC_VIEW_MV) { /* A difference has one value. */
            entries[i].value.reserved = MESHSYNC_MERGE_MISSING;
        }
        unknown = unknown || (there[i] && diff->rules != NULL && entries[i].siblings_count > 1 &&
                              entries[i].value.reserved == MESHSYNC_MERGE_MISSING);
    }
    if (there[0] == there[1] && (!diff->expiry || due_ms[0] == due_ms[1]) &&
        (!there[0] || diff_same(&entries[0], &entries[1])) &&
        (!unknown || diff_same_siblings(diff->views))) {
        return MESHSYNC_E_NOT_FOUND;
    }
    if (unknown && !diff->unmerged) {
        return msy_merge_fail(&diff->views[0], NULL, error);
    }
    memset(difference, 0, sizeof *difference);
    difference->size = sizeof *difference;
    difference->collection = diff->name;
    difference->key = msy_bytes(diff->path, diff->path_len);
    difference->collection_type = diff->views[0].schema.type;
    difference->type = !there[0]   ? MESHSYNC_DIFFERENCE_ADDED
                       : !there[1] ? MESHSYNC_DIFFERENCE_REMOVED
                                   : MESHSYNC_DIFFERENCE_CHANGED;
    difference->before_due_ms = due_ms[0];
    difference->after_due_ms = due_ms[1];
    if (there[0]) {
        difference->before = entries[0].value;
        difference->before_kind = entries[0].kind;
    }
    if (there[1]) {
        difference->after = entries[1].value;
        difference->after_kind = entries[1].kind;
    }
    return MESHSYNC_OK;
}

meshsync_status msy_diff_next(struct msy_diff *diff, meshsync_difference *difference,
                              meshsync_error *error)
{
    meshsync_status status = MESHSYNC_E_NOT_FOUND;
    const uint32_t mark = msy_store_mark(diff->txn);
    while (status == MESHSYNC_E_NOT_FOUND) {
        msy_store_release(diff->txn, mark);
        if (!diff->pending) {
            status = diff->whole ? diff_step_whole(diff) : diff_step(diff, error);
            if (status != MESHSYNC_OK) {
                return status;
            }
            diff->pending = true;
        }
        /* Only an exact comparison, as for the merge of a branch, lists the notes of texts. */
        status = diff->expiry || !msy_is_text_note_path(msy_bytes(diff->path, diff->path_len))
                     ? diff_compare(diff, difference, error)
                     : MESHSYNC_E_NOT_FOUND;
        diff->pending = status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND;
    }
    return status;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Scans the state or a tag for content references, in bounded slices. */
#include "files/references.h"

#include <meshsync/version.h>
#include <stdio.h>

#include "base/interrupt.h"
#include "base/path_encoding.h"

/* Visiting a reference takes about as long as passing over this many other values. */
enum { REFERENCES_VISIT_COST = 64 };
/* Keeps the status of a large space without files to about a millisecond per collection. */
enum { REFERENCES_SAMPLE_VALUES = 4096 };
enum { REFERENCES_INDEX_ROWS = 1 << 18 }; /* Indexing them takes about 50 ms. */

void msy_references_show_all(meshsync_snapshot *snapshot)
{
    snapshot->view.now_ms = 0;
    snapshot->view.unfiltered = true;
    snapshot->view.merge.find = NULL;
    snapshot->view.brief = true;
}

meshsync_status msy_references_open_tag(meshsync_space *space, struct msy_store_txn *txn,
                                        const struct msy_tag *tag, meshsync_snapshot **snapshot)
{
    struct msy_cut cut;
    msy_cut_init(&cut, &space->node->alloc);
    meshsync_status status = msy_tag_cut(txn, msy_space_in(txn, space->number), tag, &cut, NULL);
    status = status == MESHSYNC_OK ? msy_snapshot_new(space, NULL, snapshot, NULL) : status;
    if (status == MESHSYNC_OK &&
        (status = msy_snapshot_rewind(*snapshot, &cut, NULL)) != MESHSYNC_OK) {
        msy_snapshot_free(*snapshot);
    }
    if (status == MESHSYNC_OK) {
        msy_references_show_all(*snapshot);
    }
    msy_cut_fini(&cut);
    return status;
}

meshsync_status msy_references_open(meshsync_space *space, const char *tag,
                                    meshsync_snapshot **snapshot)
{
    meshsync_space *handle = (meshsync_space *)space->handle;
    const meshsync_status status = tag != NULL
                                       ? meshsync_snapshot_open_at(handle, tag, snapshot, NULL)
                                       : meshsync_snapshot_open(handle, snapshot, NULL);
    if (status == MESHSYNC_OK) {
        *snapshot = (meshsync_snapshot *)msy_handle_object(*snapshot, MSY_HANDLE_SNAPSHOT);
        msy_references_show_all(*snapshot);
    }
    return status;
}

meshsync_status msy_references_start(meshsync_space *space, const char *tag,
                                     struct msy_reference_scan *scan, meshsync_snapshot **snapshot)
{
    struct msy_tag found;
    memset(scan, 0, sizeof *scan);
    meshsync_status status = msy_references_open(space, tag, snapshot);
    if (status != MESHSYNC_OK || tag == NULL) {
        return status;
    }
    const struct msy_view *view = &(*snapshot)->view;
    status = msy_tag_resolve(view->txn, view->space, tag, &found, NULL);
    status = status == MESHSYNC_OK ? msy_tag_scope_get(view->txn, view->space, &found, &scan->scope)
                                   : status;
    if (status != MESHSYNC_OK) {
        msy_snapshot_free(*snapshot);
    }
    return status;
}

bool msy_references_decode(const meshsync_value *value, struct msy_reference *reference)
{
    return value->type == MESHSYNC_VALUE_CONTENT && msy_reference_decode(value->bytes, reference) &&
           !msy_reference_is_inline(reference);
}

meshsync_status msy_references_next(struct msy_view *view, const meshsync_entry *entry,
                                    uint32_t *index, struct msy_reference *reference)
{
    meshsync_sibling sibling = {.value = entry->value};
    while (entry->kind == 0 && *index < entry->siblings_count) {
        const meshsync_status status = entry->siblings_count > 1
                                           ? msy_view_sibling(view, *index, &sibling, NULL)
                                           : MESHSYNC_OK;
        *index += 1;
        if (status != MESHSYNC_OK || msy_references_decode(&sibling.value, reference)) {
            return status;
        }
    }
    return MESHSYNC_E_END;
}

void msy_references_show(const struct msy_cstore_place *place, char *out, size_t size)
{
    uint8_t scratch[MESHSYNC_PATH_BYTES_MAX];
    char raw[MESHSYNC_ERROR_MESSAGE_BYTES_MAX];
    meshsync_bytes path = place->path, key = msy_key_name("");
    if (path.len <= sizeof scratch) {
        (void)msy_path_next(&path, scratch, &key);
    }
    (void)snprintf(raw, sizeof raw, "%.*s/%.*s", (int)place->collection.len,
                   (const char *)place->collection.data, (int)key.len, (const char *)key.data);
    msy_text_escape(raw, out, size);
}

/* Records the entry's key, and returns true if the scan can continue there without repeating more
 * than that key. */
static bool references_pause(struct msy_reference_scan *scan, meshsync_bytes path)
{
    uint8_t scratch[MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes key;
    if (path.len > sizeof scratch || !msy_path_next(&path, scratch, &key) ||
        msy_bytes_equal(key, msy_bytes(scan->key, scan->key_len))) {
        return false;
    }
    memcpy(scan->key, key.data, key.len);
    scan->key_len = key.len;
    return true;
}

static meshsync_status references_scan_collection(struct msy_reference_scan *scan,
                                                  struct msy_view *view,
                                                  msy_reference_visit_fn visit, void *user,
                                                  int64_t *budget)
{
    const meshsync_scan_options options = {
        .size = sizeof options, .from = {scan->key, scan->key_len}, .deep = 1};
    struct msy_cstore_place place = {.collection = msy_key_name(scan->collection)};
    struct msy_scanner scanner;
    meshsync_entry entry;
    /* A value that has not arrived has no file to count or to keep yet. */
    view->takes_unproven = true;
    meshsync_status status = msy_scanner_open(&scanner, view, place.collection, &options, NULL);
    view->takes_unproven = false;
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_END : status;
    }
    if (view->schema.type != MESHSYNC_REGISTER && view->schema.type != MESHSYNC_MAP) {
        status = MESHSYNC_E_END;
    }
    const uint32_t mark = msy_store_mark(view->txn);
    for (uint64_t count = 0; status == MESHSYNC_OK &&
                             (status = msy_scanner_next(&scanner, &entry, NULL)) == MESHSYNC_OK;
         count++) {
        if (scan->is_sample && count == REFERENCES_SAMPLE_VALUES) {
            status = MESHSYNC_E_END;
            break;
        }
        *budget -= 1;
        if (*budget < 0 && references_pause(scan, entry.key)) {
            break;
        }
        if (entry.value.type == MESHSYNC_VALUE_CONTENT || entry.siblings_count > 1) {
            *budget -= REFERENCES_VISIT_COST;
            place.path = entry.key;
            status = visit(user, view, &place, &entry);
        }
        msy_store_release(view->txn, mark); /* Only now, because the entry points into pages. */
    }
    msy_scanner_close(&scanner);
    return status;
}

meshsync_status msy_references_scan(struct msy_reference_scan *scan, struct msy_view *view,
                                    msy_reference_visit_fn visit, void *user)
{
    struct msy_schema schema;
    for (int64_t budget = (int64_t)MSY_FILES_SLICE_ITEMS * REFERENCES_VISIT_COST; budget > 0;
         budget -= REFERENCES_VISIT_COST) {
        meshsync_status status = (view->rewind != NULL ? msy_schema_next : msy_schema_next_live)(
            view->txn, view->space, msy_key_name(scan->finished), &schema);
        if (status != MESHSYNC_OK) {
            return status;
        }
        if (strcmp(schema.name, scan->collection) != 0) {
            memcpy(scan->collection, schema.name, sizeof schema.name);
            scan->key_len = 0;
        }
        status = msy_tag_scope_has(&scan->scope, schema.name)
                     ? references_scan_collection(scan, view, visit, user, &budget)
                     : MESHSYNC_E_END;
        if (status != MESHSYNC_E_END) {
            return status;
        }
        memcpy(scan->finished, schema.name, sizeof schema.name);
    }
    return MESHSYNC_OK;
}

static meshsync_status references_extent(struct msy_store_txn *txn, uint32_t space,
                                         const struct msy_tag *tag, struct msy_alloc *alloc,
                                         struct msy_tag_extent *extent,
                                         struct msy_pinned_tag *entry)
{
    struct msy_cut cut;
    msy_cut_init(&cut, alloc);
    msy_tag_id(tag, cut.tag);
    meshsync_status status = msy_tag_table_lookup(txn, space, cut.tag, entry);
    *extent = msy_extent_of_pin(space, entry);
    if (status == MESHSYNC_OK && entry->state != MSY_PIN_HELD) {
        status = msy_tag_cut(txn, space, tag, &cut, NULL);
        *extent = msy_extent_of_cut(space, &cut);
    }
    msy_cut_fini(&cut);
    return status;
}

/* A tag that contains the cut of a pinned one gains values only from its other changes. */
static meshsync_status references_add_later(struct msy_tag_paths *paths, struct msy_store_txn *txn,
                                            struct msy_tag_extent extent, const struct msy_tag *tag,
                                            const struct msy_tag *pinned)
{
    const struct msy_decision_list tips[] = {tag->tips, pinned->tips, tag->tips};
    uint64_t first = 0;
    bool any = false;
    meshsync_status status =
        msy_cut_first_extra(txn, paths->keys.alloc, extent.space, tips, &first, &any);
    paths->all = any || !tag->lists_excluded || !pinned->lists_excluded ||
                 !msy_bytes_equal(tag->excluded, pinned->excluded);
    if (status == MESHSYNC_OK) {
        status = msy_cut_first_extra(txn, paths->keys.alloc, extent.space, tips + 1, &first, &any);
    }
    msy_paths_add_log(paths, extent.space, first, extent.last);
    return status;
}

/* Returns E_NOT_FOUND unless the scan of a neighbour covers the scope of a tag. */
static meshsync_status references_check_neighbour(struct msy_store_txn *txn, uint32_t space,
                                                  const struct msy_tag *neighbour,
                                                  const struct msy_tag_scope *wanted)
{
    struct msy_tag_scope scope;
    const meshsync_status status =
        neighbour != NULL ? msy_tag_scope_get(txn, space, neighbour, &scope) : MESHSYNC_E_NOT_FOUND;
    return status == MESHSYNC_OK && !msy_tag_scope_has(&scope, wanted->collection)
               ? MESHSYNC_E_NOT_FOUND
               : status;
}

meshsync_status msy_references_compare(struct msy_reference_difference *scan,
                                       struct msy_store_txn *txn, uint32_t space,
                                       const struct msy_tag *tag, const struct msy_tag *neighbour)
{
    struct msy_tag_paths *paths = &scan->paths;
    struct msy_tag_extent own = {.space = 0};
    struct msy_tag_extent other = {.space = 0};
    struct msy_tag_pair pair = {txn, space, .rows_max = REFERENCES_INDEX_ROWS};
    memset(&scan->position, 0, sizeof scan->position);
    memset(&scan->whole, 0, sizeof scan->whole);
    msy_paths_reset(paths, false);
    meshsync_status status = msy_tag_scope_get(txn, space, tag, &scan->whole.scope);
    if (status == MESHSYNC_OK) {
        status = references_check_neighbour(txn, space, neighbour, &scan->whole.scope);
    }
    if (status == MESHSYNC_OK) {
        status = references_extent(txn, space, neighbour, paths->keys.alloc, &other, &pair.held);
    }
    if (status == MESHSYNC_OK) {
        status = references_extent(txn, space, tag, paths->keys.alloc, &own, &pair.tag);
    }
    if (status == MESHSYNC_OK && other.pinned && !own.pinned) {
        status = references_add_later(paths, txn, own, tag, neighbour);
    } else if (status == MESHSYNC_OK && other.pinned) {
        msy_paths_add_pins(paths, &pair, NULL);
    } else {
        msy_paths_add_between(paths, own, other);
    }
    status = status == MESHSYNC_OK ? msy_paths_collect(paths, txn, UINT64_MAX) : status;
    if (status != MESHSYNC_OK || paths->has_schema) { /* A schema decides which values show. */
        msy_paths_reset(paths, true);
    }
    return msy_references_unreadable(status) ? MESHSYNC_OK : status;
}

meshsync_status msy_references_scan_difference(struct msy_reference_difference *scan,
                                               struct msy_view *view, msy_reference_visit_fn visit,
                                               void *user)
{
    meshsync_status status = MESHSYNC_OK;
    /* After a swap, the paths describe another copy of the space. */
    scan->paths.all = scan->paths.all || scan->paths.ranges[0].space != view->space;
    if (scan->paths.all) {
        return msy_references_scan(&scan->whole, view, visit, user);
    }
    msy_paths_enter(&scan->paths);
    const uint32_t mark = msy_store_mark(view->txn);
    for (uint32_t i = 0; i < MSY_FILES_SLICE_ITEMS && status == MESHSYNC_OK; i++) {
        struct msy_tag_position at = scan->position;
        meshsync_entry entry;
        msy_store_release(view->txn, mark);
        status = msy_paths_next(&scan->paths, view->txn, &at);
        const struct msy_cstore_place place = {msy_key_name(at.collection), {at.path, at.path_len}};
        if (status == MESHSYNC_OK) {
            status = scan->paths.skipped || place.collection.len == 0 ||
                             !msy_tag_scope_has(&scan->whole.scope, at.collection)
                         ? MESHSYNC_E_NOT_FOUND
                         : msy_view_schema(view, place.collection, NULL);
        }
        if (status == MESHSYNC_OK) {
            status = view->schema.type == MESHSYNC_REGISTER || view->schema.type == MESHSYNC_MAP
                         ? msy_view_exact(view, place.collection, place.path, &entry, NULL)
                         : MESHSYNC_E_NOT_FOUND;
        }
        status = status == MESHSYNC_OK            ? visit(user, view, &place, &entry)
                 : status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK
                                                  : status;
        scan->position = status == MESHSYNC_OK ? at : scan->position;
    }
    return status;
}

static meshsync_status references_found(void *user, struct msy_view *view,
                                        const struct msy_cstore_place *place,
                                        const meshsync_entry *entry)
{
    struct msy_reference reference;
    uint32_t index = 0;
    meshsync_content_status *totals = user;
    meshsync_status status = MESHSYNC_OK;
    (void)place;
    while ((status = msy_references_next(view, entry, &index, &reference)) == MESHSYNC_OK &&
           totals != NULL) {
        totals->missing_count += 1;
        totals->missing_bytes += reference.root.size;
    }
    return status == MESHSYNC_OK ? MESHSYNC_E_EXISTS : msy_files_ended(status);
}

/* Starts the scan of a tag, without what the tag before it has. */
static meshsync_status references_narrow(struct msy_reference_difference *scan,
                                         const struct msy_view *view, const char *name)
{
    struct msy_tag tag;
    struct msy_tag before;
    meshsync_status status = msy_tag_resolve(view->txn, view->space, name, &tag, NULL);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    status = !tag.lists_excluded && msy_store_has_excluded(view->txn)
                 ? MESHSYNC_E_NOT_FOUND
                 : msy_tag_scope_before(view->txn, view->space, &tag, &before);
    return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND
               ? msy_references_compare(scan, view->txn, view->space, &tag,
                                        status == MESHSYNC_OK ? &before : NULL)
               : status;
}

/* Counts the references of the current state, or those that a tag adds to the tag before it. If
 * `totals` is NULL, returns E_EXISTS at the first. */
static meshsync_status references_search(meshsync_space *space, const char *tag, bool is_sample,
                                         meshsync_content_status *totals)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_status status = msy_references_open(space, tag, &snapshot);
    if (status != MESHSYNC_OK) {
        return tag != NULL && msy_references_unreadable(status) ? MESHSYNC_OK : status;
    }
    struct msy_reference_difference *scan = msy_new(&space->node->alloc, sizeof *scan);
    if (scan == NULL) {
        msy_snapshot_free(snapshot);
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_paths_init(&scan->paths, &space->node->alloc);
    scan->whole.is_sample = is_sample;
    status = tag != NULL ? references_narrow(scan, &snapshot->view, tag) : status;
    const uint32_t mark = msy_store_mark(snapshot->txn);
    while (status == MESHSYNC_OK && (status = msy_interrupt_poll(NULL)) == MESHSYNC_OK) {
        msy_store_release(snapshot->txn, mark);
        status = msy_references_scan_difference(scan, &snapshot->view, references_found, totals);
    }
    msy_paths_fini(&scan->paths);
    msy_free(&space->node->alloc, scan, sizeof *scan);
    msy_snapshot_free(snapshot);
    return msy_files_ended(status);
}

meshsync_status msy_references_sample(meshsync_space *space, bool *exist)
{
    const meshsync_status status = references_search(space, NULL, true, NULL);
    *exist = status == MESHSYNC_E_EXISTS;
    return *exist ? MESHSYNC_OK : status;
}

meshsync_status msy_references_count(meshsync_space *space, meshsync_content_status *status)
{
    return references_search(space, NULL, false, status);
}

meshsync_status msy_references_exist(meshsync_space *space, bool *exist)
{
    meshsync_tag tag = {.size = sizeof tag};
    char after[sizeof tag.name] = "";
    meshsync_status status = references_search(space, NULL, false, NULL);
    while (status == MESHSYNC_OK &&
           (status = meshsync_tag_next((meshsync_space *)space->handle, after, &tag, NULL)) ==
               MESHSYNC_OK) {
        memcpy(after, tag.name, sizeof after);
        status = tag.of[0] == '\0' ? references_search(space, tag.name, false, NULL) : MESHSYNC_OK;
    }
    *exist = status == MESHSYNC_E_EXISTS;
    return *exist ? MESHSYNC_OK : msy_files_ended(status);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Scans the state or a tag for content references, in bounded slices. */
#include "files/references.h"

#include <meshsync/version.h>

#include "base/interrupt.h"
#include "base/path_encoding.h"

/* Visiting a reference takes about as long as passing over this many other values. */
enum { REFERENCES_VISIT_COST = 64 };
/* Keeps the status of a large space without files to about a millisecond per collection. */
enum { REFERENCES_SAMPLE_VALUES = 4096 };

static void references_show_all(meshsync_snapshot *snapshot)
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
        references_show_all(*snapshot);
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
        references_show_all(*snapshot);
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
    meshsync_status status = msy_scanner_open(&scanner, view, place.collection, &options, NULL);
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
        status = references_scan_collection(scan, view, visit, user, &budget);
        if (status != MESHSYNC_E_END) {
            return status;
        }
        memcpy(scan->finished, schema.name, sizeof schema.name);
    }
    return MESHSYNC_OK;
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

/* Counts the references of a version. If `totals` is NULL, returns E_EXISTS at the first. */
static meshsync_status references_search(meshsync_space *space, const char *tag, bool is_sample,
                                         meshsync_content_status *totals)
{
    struct msy_reference_scan scan = {.is_sample = is_sample};
    meshsync_snapshot *snapshot = NULL;
    meshsync_status status = msy_references_open(space, tag, &snapshot);
    if (status != MESHSYNC_OK) {
        return tag != NULL && msy_references_unreadable(status) ? MESHSYNC_OK : status;
    }
    const uint32_t mark = msy_store_mark(snapshot->txn);
    while (status == MESHSYNC_OK && (status = msy_interrupt_poll(NULL)) == MESHSYNC_OK) {
        msy_store_release(snapshot->txn, mark);
        status = msy_references_scan(&scan, &snapshot->view, references_found, totals);
    }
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

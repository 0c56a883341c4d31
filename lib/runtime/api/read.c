/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions that read entries, siblings and scans from a snapshot. They run on the caller's
 * thread. */
#include "api/read.h"

#include <string.h>

#include "base/path_encoding.h"
#include "state/merge_missing.h"

enum { SCAN_STEPS_PER_CHECK = 64 };

static inline meshsync_status read_enter_own(meshsync_snapshot *snapshot, meshsync_error *error)
{
    meshsync_status status = msy_node_check(snapshot->space->node, error);
    return status == MESHSYNC_OK ? msy_exclusive_acquire(snapshot->user, "snapshot", error)
                                 : status;
}

meshsync_status msy_read_acquire(const meshsync_snapshot *handle, meshsync_snapshot **snapshot,
                                 meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    *snapshot = (meshsync_snapshot *)msy_handle_get(handle, MSY_HANDLE_SNAPSHOT, &status, error);
    return status == MESHSYNC_OK ? read_enter_own(*snapshot, error) : status;
}

static meshsync_scan *read_scan(const meshsync_scan *handle, meshsync_status *status,
                                meshsync_error *error)
{
    return (meshsync_scan *)msy_handle_get(handle, MSY_HANDLE_SCAN, status, error);
}

meshsync_status msy_read_release(meshsync_snapshot *snapshot, meshsync_status status)
{
    msy_exclusive_release(snapshot->user);
    return status;
}

bool msy_read_acquire_or_warn(meshsync_snapshot *snapshot, const char *what)
{
    meshsync_error error;
    meshsync_status status = read_enter_own(snapshot, &error);
    if (status == MESHSYNC_E_STATE) {
        msy_log_write(&snapshot->space->node->log, MSY_LOG_WARN, "read",
                      "%s was closed while in use: it stays open until its owner is closed", what);
    }
    return status == MESHSYNC_OK;
}

/* Returns the error struct to pass to an internal function, or NULL if the caller does not want a
 * message. Skipping the message matters, because formatting it takes longer than a read. */
static meshsync_error *read_inner_error(meshsync_error *inner, const meshsync_error *error)
{
    return error == NULL ? NULL : msy_check_inner(inner);
}

/* ---- Entries ---- */

meshsync_status msy_read_enter(meshsync_snapshot *snapshot, const char *collection,
                               meshsync_bytes *name, meshsync_error *error)
{
    meshsync_status status = msy_snapshot_check(snapshot, error);
    status = status == MESHSYNC_OK ? msy_store_check_pins(snapshot->txn, error) : status;
    if (status == MESHSYNC_OK) {
        status = msy_check_name(collection, "collection name", error);
    }
    if (status == MESHSYNC_OK) {
        *name = (meshsync_bytes){(const uint8_t *)collection, strlen(collection)};
    }
    return status;
}

static meshsync_status read_get(meshsync_snapshot *snapshot, const char *collection,
                                const meshsync_path *path, meshsync_entry *entry,
                                meshsync_error *error)
{
    uint8_t encoded[MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes at;
    meshsync_bytes name;
    meshsync_error inner;
    meshsync_status status = msy_read_enter(snapshot, collection, &name, error);
    if (status == MESHSYNC_OK) {
        status = msy_check_path(path, encoded, &at, error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_check_given(entry, "entry", error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_view_get(&snapshot->view, name, at, entry, read_inner_error(&inner, error));
        if (status == MESHSYNC_OK && msy_merge_is_missing(&snapshot->view, entry)) {
            return msy_merge_fail(&snapshot->view, NULL, error);
        }
        status = msy_check_forward(status, &inner, "get", error);
    }
    return status;
}

__attribute__((flatten)) meshsync_status meshsync_get(meshsync_snapshot *snapshot,
                                                      const char *collection,
                                                      const meshsync_path *path,
                                                      meshsync_entry *entry, meshsync_error *error)
{
    meshsync_status status = msy_read_acquire(snapshot, &snapshot, error);
    return status == MESHSYNC_OK
               ? msy_read_release(snapshot, read_get(snapshot, collection, path, entry, error))
               : status;
}

static meshsync_status read_sibling(meshsync_snapshot *snapshot, uint32_t index,
                                    meshsync_sibling *sibling, meshsync_error *error)
{
    meshsync_error inner;
    meshsync_status status = msy_snapshot_check(snapshot, error);
    if (status == MESHSYNC_OK) {
        status = msy_check_given(sibling, "sibling", error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_view_sibling(&snapshot->view, index, sibling, read_inner_error(&inner, error));
        status = msy_check_forward(status, &inner, "sibling", error);
    }
    bool outranked = false;
    if (status == MESHSYNC_OK &&
        (status = msy_merge_outranked(&snapshot->view, index, &outranked)) != MESHSYNC_OK) {
        return msy_fail(error, status, "the siblings cannot be ranked: %s",
                        meshsync_strerror(status));
    }
    if (outranked) {
        sibling->value.reserved = MESHSYNC_MERGE_OUTRANKED;
    }
    return status;
}

meshsync_status meshsync_entry_due(meshsync_snapshot *snapshot, uint64_t *due_ms,
                                   meshsync_error *error)
{
    meshsync_status status = msy_check_given(due_ms, "due_ms", error);
    if (status == MESHSYNC_OK) {
        status = msy_read_acquire(snapshot, &snapshot, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_snapshot_check(snapshot, error);
    *due_ms = status == MESHSYNC_OK ? snapshot->view.expiry_ms : 0;
    return msy_read_release(snapshot, status);
}

meshsync_status meshsync_sibling_at(meshsync_snapshot *snapshot, uint32_t index,
                                    meshsync_sibling *sibling, meshsync_error *error)
{
    meshsync_status status = msy_read_acquire(snapshot, &snapshot, error);
    return status == MESHSYNC_OK
               ? msy_read_release(snapshot, read_sibling(snapshot, index, sibling, error))
               : status;
}

static meshsync_status read_contains(meshsync_snapshot *snapshot, const char *collection,
                                     meshsync_bytes key, meshsync_bytes element,
                                     meshsync_error *error)
{
    const meshsync_bytes parts[] = {key, element};
    const meshsync_path path = {parts, 2};
    uint8_t encoded[MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes at;
    meshsync_bytes name;
    meshsync_error inner;
    meshsync_status status = msy_read_enter(snapshot, collection, &name, error);
    if (status == MESHSYNC_OK) {
        status = msy_check_path(&path, encoded, &at, error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_view_contains(&snapshot->view, name, at, read_inner_error(&inner, error));
        status = msy_check_forward(status, &inner, "element", error);
    }
    return status;
}

meshsync_status meshsync_set_contains(meshsync_snapshot *snapshot, const char *collection,
                                      meshsync_bytes key, meshsync_bytes element,
                                      meshsync_error *error)
{
    meshsync_status status = msy_read_acquire(snapshot, &snapshot, error);
    return status == MESHSYNC_OK ? msy_read_release(snapshot, read_contains(snapshot, collection,
                                                                            key, element, error))
                                 : status;
}

meshsync_status meshsync_entry_part(meshsync_bytes key, uint32_t index, uint8_t *out,
                                    size_t *out_len)
{
    meshsync_bytes part;
    if (out == NULL || out_len == NULL || (key.len > 0 && key.data == NULL)) {
        return MESHSYNC_E_INVALID;
    }
    for (uint32_t i = 0; i <= index; i++) {
        size_t first = msy_path_first_bytes(key);
        if (first == 0 || first > MESHSYNC_PATH_BYTES_MAX) {
            return key.len == 0 ? MESHSYNC_E_END : MESHSYNC_E_INVALID;
        }
        /* The output fits, because a decoded path component is never longer than its encoded
         * form. */
        meshsync_bytes head = {key.data, first};
        if (!msy_path_next(&head, out, &part)) {
            return MESHSYNC_E_INVALID;
        }
        *out_len = part.len;
        key.data += first;
        key.len -= first;
    }
    return MESHSYNC_OK;
}

/* ---- Scans ---- */

static meshsync_status scan_options(const meshsync_scan_options *given, meshsync_scan_options *full,
                                    meshsync_error *error)
{
    memset(full, 0, sizeof *full);
    full->size = sizeof *full;
    if (given == NULL) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_check_read_sized(given, full, sizeof *full, "scan options", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (full->direction != MESHSYNC_ASCENDING && full->direction != MESHSYNC_DESCENDING) {
        return msy_fail(error, MESHSYNC_E_INVALID, "scan options: invalid direction %d",
                        (int)full->direction);
    }
    if (full->deep != 0 && full->deep != 1) {
        return msy_fail(error, MESHSYNC_E_INVALID, "scan options: deep is %d, not 0 or 1",
                        (int)full->deep);
    }
    status = msy_check_bytes(full->prefix, "scan options: prefix", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_check_bytes(full->from, "scan options: from", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_check_bytes(full->until, "scan options: until", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (full->below.parts_count > 0) {
        uint8_t encoded[MESHSYNC_PATH_BYTES_MAX];
        meshsync_bytes path;
        status = msy_check_path(&full->below, encoded, &path, error);
    }
    return status;
}

/* Opens a scan of a collection, or of all conflicts if collection is NULL. */
static meshsync_status scan_open(meshsync_snapshot *snapshot, const meshsync_bytes *collection,
                                 const meshsync_scan_options *options, meshsync_scan **scan,
                                 meshsync_error *error)
{
    meshsync_error inner;
    meshsync_scan *made = msy_scan_new(snapshot);
    (void)msy_check_inner(&inner);
    if (made == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    meshsync_status status =
        collection != NULL
            ? msy_scanner_open(&made->walk, &snapshot->view, *collection, options, &inner)
            : msy_scanner_conflicts(&made->walk, &snapshot->view, &inner);
    if (status != MESHSYNC_OK) {
        msy_scan_free(made);
        return msy_check_forward(status, &inner, "scan", error);
    }
    made->open = true;
    *scan = (meshsync_scan *)made->handle;
    return MESHSYNC_OK;
}

meshsync_status meshsync_scan_open(meshsync_snapshot *snapshot, const char *collection,
                                   const meshsync_scan_options *options, meshsync_scan **scan,
                                   meshsync_error *error)
{
    meshsync_scan_options full;
    meshsync_bytes name;
    meshsync_status status = msy_check_given(scan, "scan", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *scan = NULL;
    status = msy_read_acquire(snapshot, &snapshot, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_read_enter(snapshot, collection, &name, error);
    if (status == MESHSYNC_OK) {
        status = scan_options(options, &full, error);
    }
    if (status == MESHSYNC_OK) {
        status = scan_open(snapshot, &name, &full, scan, error);
    }
    return msy_read_release(snapshot, status);
}

meshsync_status meshsync_conflicts_open(meshsync_snapshot *snapshot, meshsync_scan **scan,
                                        meshsync_error *error)
{
    meshsync_status status = msy_check_given(scan, "scan", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *scan = NULL;
    status = msy_read_acquire(snapshot, &snapshot, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_snapshot_check(snapshot, error);
    if (status == MESHSYNC_OK) {
        status = scan_open(snapshot, NULL, NULL, scan, error);
    }
    return msy_read_release(snapshot, status);
}

/* Checks that the scan's snapshot has not expired. The check runs only once in SCAN_STEPS_PER_CHECK
 * calls, because reading the clock every time would slow a scan by 20%. */
static inline meshsync_status scan_check(meshsync_scan *scan, meshsync_error *error)
{
    if (scan->open && scan->snapshot->open && scan->steps++ % SCAN_STEPS_PER_CHECK != 0) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_snapshot_check(scan->snapshot, error);
    status = status == MESHSYNC_OK ? msy_store_check_pins(scan->snapshot->txn, error) : status;
    scan->steps = status == MESHSYNC_OK ? scan->steps : 0;
    return status != MESHSYNC_OK || scan->open
               ? status
               : msy_fail(error, MESHSYNC_E_EXPIRED, "the scan's snapshot was renewed");
}

meshsync_status meshsync_scan_next(meshsync_scan *scan, meshsync_entry *entry,
                                   meshsync_error *error)
{
    meshsync_error inner;
    meshsync_status status = MESHSYNC_OK;
    scan = read_scan(scan, &status, error);
    if (status == MESHSYNC_OK) {
        status = msy_check_given(entry, "entry", error);
    }
    if (status == MESHSYNC_OK) {
        status = read_enter_own(scan->snapshot, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = scan_check(scan, error);
    if (status == MESHSYNC_OK) {
        status = msy_scanner_next(&scan->walk, entry, read_inner_error(&inner, error));
        status = msy_check_forward(status, &inner, "scan", error);
        status =
            status == MESHSYNC_OK ? msy_scanner_check_merged(&scan->walk, entry, error) : status;
    }
    return msy_read_release(scan->snapshot, status);
}

meshsync_status meshsync_scan_take(meshsync_scan *scan, meshsync_entry *entries, size_t count_max,
                                   size_t *count, meshsync_error *error)
{
    meshsync_error inner;
    meshsync_status status = msy_check_given(count, "count", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *count = 0;
    scan = read_scan(scan, &status, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_check_given(entries, "entries", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (count_max == 0) {
        return msy_fail(error, MESHSYNC_E_INVALID, "count_max is 0");
    }
    status = read_enter_own(scan->snapshot, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    scan->steps = 0; /* Always check the snapshot's age for a batch. */
    status = scan_check(scan, error);
    if (status == MESHSYNC_OK) {
        status = msy_scanner_next_batch(&scan->walk, entries, count_max, count,
                                        read_inner_error(&inner, error));
        status = msy_check_forward(status, &inner, "scan", error);
    }
    return msy_read_release(scan->snapshot, status);
}

void meshsync_scan_close(meshsync_scan *scan)
{
    meshsync_status status = MESHSYNC_OK;
    meshsync_scan *own = read_scan(scan, &status, NULL);
    if (own != NULL && msy_read_acquire_or_warn(own->snapshot, "a scan")) {
        meshsync_snapshot *snapshot = own->snapshot;
        msy_scan_free(own);
        msy_exclusive_release(snapshot->user);
    }
}

const char *meshsync_scan_collection(const meshsync_scan *scan)
{
    meshsync_status status = MESHSYNC_OK;
    const meshsync_scan *own = read_scan(scan, &status, NULL);
    return own == NULL ? "" : own->walk.collection_name;
}

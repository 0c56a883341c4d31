/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions that open, share, renew and close snapshots, and that report a snapshot's
 * version, digest and counts. */
#include <string.h>

#include <meshsync/fleet.h>

#include "api/read.h"
#include "node/portable_version.h"
#include "state/version_name.h"

meshsync_status meshsync_snapshot_open(meshsync_space *space, meshsync_snapshot **snapshot,
                                       meshsync_error *error)
{
    meshsync_status status = msy_check_given(snapshot, "snapshot", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *snapshot = NULL;
    status = msy_check_space(space, &space, error);
    if (status == MESHSYNC_OK) {
        meshsync_snapshot *made = NULL;
        status = msy_snapshot_new(space, NULL, &made, error);
        *snapshot = status == MESHSYNC_OK ? (meshsync_snapshot *)made->handle : NULL;
    }
    return status;
}

void meshsync_snapshot_close(meshsync_snapshot *snapshot)
{
    meshsync_status status = MESHSYNC_OK;
    meshsync_snapshot *own =
        (meshsync_snapshot *)msy_handle_get(snapshot, MSY_HANDLE_SNAPSHOT, &status, NULL);
    if (own != NULL && !own->of_txn && msy_read_acquire_or_warn(own, "a snapshot")) {
        msy_snapshot_free(own);
    }
}

meshsync_status meshsync_snapshot_share(meshsync_snapshot *snapshot, meshsync_snapshot **other,
                                        meshsync_error *error)
{
    meshsync_snapshot *made = NULL;
    meshsync_status status = msy_check_given(other, "other", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *other = NULL;
    status = msy_read_acquire(snapshot, &snapshot, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = snapshot->of_txn
                 ? msy_fail(error, MESHSYNC_E_INVALID, "a transaction's snapshot cannot be shared")
                 : msy_snapshot_check(snapshot, error);
    if (status == MESHSYNC_OK) {
        status = msy_snapshot_new(snapshot->space, snapshot, &made, error);
    }
    if (status == MESHSYNC_OK && snapshot->past) {
        status = msy_snapshot_rewind(made, &snapshot->cut, error);
        if (status != MESHSYNC_OK) {
            msy_snapshot_free(made);
        }
    }
    if (status == MESHSYNC_OK) {
        *other = (meshsync_snapshot *)made->handle;
    }
    return msy_read_release(snapshot, status);
}

meshsync_status meshsync_snapshot_open_beside(meshsync_snapshot *snapshot, meshsync_space *space,
                                              meshsync_snapshot **opened, meshsync_error *error)
{
    meshsync_snapshot *made = NULL;
    meshsync_status status = msy_check_given(opened, "opened", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *opened = NULL;
    status = msy_read_acquire(snapshot, &snapshot, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_check_space(space, &space, error);
    status = status == MESHSYNC_OK ? msy_snapshot_check(snapshot, error) : status;
    if (status == MESHSYNC_OK &&
        (snapshot->of_txn || snapshot->past || snapshot->space->node != space->node)) {
        status = msy_fail(error, MESHSYNC_E_INVALID,
                          "snapshot must come from meshsync_snapshot_open() on the same node");
    }
    status = status == MESHSYNC_OK ? msy_snapshot_new(space, snapshot, &made, error) : status;
    *opened = made != NULL ? made->handle : NULL;
    return msy_read_release(snapshot, status);
}

meshsync_status meshsync_snapshot_renew(meshsync_snapshot *snapshot, meshsync_error *error)
{
    meshsync_status status = msy_read_acquire(snapshot, &snapshot, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_check_space_here(snapshot->space, error);
    if (status == MESHSYNC_OK && (snapshot->of_txn || snapshot->past)) {
        status = msy_fail(error, MESHSYNC_E_INVALID, "cannot renew the snapshot of %s",
                          snapshot->past ? "an earlier version" : "a transaction");
    }
    return msy_read_release(snapshot,
                            status == MESHSYNC_OK ? msy_snapshot_renew(snapshot, error) : status);
}

meshsync_status meshsync_snapshot_resume(meshsync_snapshot *snapshot, meshsync_error *error)
{
    meshsync_status status = msy_read_acquire(snapshot, &snapshot, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_check_space_here(snapshot->space, error);
    if (status == MESHSYNC_OK && snapshot->of_txn) {
        status = msy_fail(error, MESHSYNC_E_INVALID, "a transaction's snapshot cannot be resumed");
    }
    if (status == MESHSYNC_OK && msy_snapshot_check(snapshot, NULL) != MESHSYNC_OK) {
        status = msy_snapshot_resume(snapshot, error);
    }
    return msy_read_release(snapshot, status);
}

meshsync_status meshsync_snapshot_hold(meshsync_snapshot *snapshot, meshsync_error *error)
{
    meshsync_status status = msy_read_acquire(snapshot, &snapshot, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_snapshot_check(snapshot, error);
    if (status == MESHSYNC_OK && snapshot->of_txn) {
        status = msy_fail(error, MESHSYNC_E_INVALID, "a transaction's snapshot cannot be held");
    }
    if (status == MESHSYNC_OK) {
        msy_snapshot_hold(snapshot);
    }
    return msy_read_release(snapshot, status);
}

void meshsync_snapshot_let_go(meshsync_snapshot *snapshot)
{
    meshsync_status status = MESHSYNC_OK;
    meshsync_snapshot *own =
        (meshsync_snapshot *)msy_handle_get(snapshot, MSY_HANDLE_SNAPSHOT, &status, NULL);
    if (own != NULL && msy_node_check(own->space->node, NULL) == MESHSYNC_OK) {
        msy_snapshot_unhold(own);
    }
}

void meshsync_snapshot_release(meshsync_snapshot *snapshot)
{
    if (msy_read_acquire(snapshot, &snapshot, NULL) == MESHSYNC_OK) {
        if (snapshot->open) {
            msy_store_release(snapshot->txn, 0);
        }
        (void)msy_read_release(snapshot, MESHSYNC_OK);
    }
}

/* ---- Snapshot information ---- */

/* Fails for a snapshot of an earlier version, because digests are stored only for the current
 * state. */
static meshsync_status snapshot_has_digest(meshsync_snapshot *snapshot, const char *instead,
                                           meshsync_error *error)
{
    meshsync_status status = msy_snapshot_check(snapshot, error);
    return status != MESHSYNC_OK || !snapshot->past
               ? status
               : msy_fail(error, MESHSYNC_E_UNSUPPORTED,
                          "the snapshot of an earlier version has no digest: %s", instead);
}

static meshsync_status snapshot_info(meshsync_snapshot *snapshot, meshsync_snapshot_info *info,
                                     meshsync_error *error)
{
    meshsync_snapshot_info full;
    meshsync_digest digest = {.size = sizeof digest};
    meshsync_status status = snapshot_has_digest(snapshot, "use meshsync_snapshot_cursor()", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    memset(&full, 0, sizeof full);
    status = msy_space_digest(snapshot->txn, msy_space_in(snapshot->txn, snapshot->space->number),
                              &digest);
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "digest of the snapshot: %s", meshsync_strerror(status));
    }
    full.changes = digest.changes;
    full.entries = digest.entries;
    memcpy(full.digest, digest.digest, sizeof full.digest);
    const struct msy_version_state state = {snapshot->txn, &snapshot->space->node->alloc,
                                            msy_space_in(snapshot->txn, snapshot->space->number)};
    status = msy_version_name(&state, &full.version, &full.heads);
    status = status == MESHSYNC_OK
                 ? msy_version_make_portable(snapshot->space, &full.version, error)
                 : msy_fail(error, status, "heads of the snapshot: %s", meshsync_strerror(status));
    return status == MESHSYNC_OK ? msy_check_write_sized(info, &full, sizeof full, "info", error)
                                 : status;
}

meshsync_status meshsync_snapshot_get_info(meshsync_snapshot *snapshot,
                                           meshsync_snapshot_info *info, meshsync_error *error)
{
    meshsync_status status = msy_check_given(info, "info", error);
    if (status == MESHSYNC_OK) {
        status = msy_read_acquire(snapshot, &snapshot, error);
    }
    return status == MESHSYNC_OK ? msy_read_release(snapshot, snapshot_info(snapshot, info, error))
                                 : status;
}

static meshsync_status snapshot_collection(meshsync_snapshot *snapshot, const char *collection,
                                           meshsync_collection_info *info, meshsync_error *error)
{
    meshsync_collection_info full;
    meshsync_bytes name;
    struct msy_schema schema;
    meshsync_status status = snapshot_has_digest(snapshot, "use meshsync_collection_find()", error);
    if (status == MESHSYNC_OK) {
        status = msy_read_enter(snapshot, collection, &name, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_schema_find(snapshot->txn, msy_space_in(snapshot->txn, snapshot->space->number),
                             name, &schema);
    if (status == MESHSYNC_OK) {
        status = msy_schema_check_exists(
            snapshot->txn, msy_space_in(snapshot->txn, snapshot->space->number), &schema);
    }
    if (status == MESHSYNC_OK) {
        status = msy_collection_describe(
            snapshot->txn, msy_space_in(snapshot->txn, snapshot->space->number), &schema, &full);
    }
    if (status == MESHSYNC_OK) {
        return msy_check_write_sized(info, &full, sizeof full, "info", error);
    }
    return status == MESHSYNC_E_NOT_FOUND
               ? msy_fail(error, status, "the snapshot has no collection \"%s\"", collection)
               : msy_fail(error, status, "the schema of \"%s\" cannot be read", collection);
}

meshsync_status meshsync_snapshot_collection(meshsync_snapshot *snapshot, const char *collection,
                                             meshsync_collection_info *info, meshsync_error *error)
{
    meshsync_status status = msy_check_given(info, "info", error);
    if (status == MESHSYNC_OK) {
        status = msy_read_acquire(snapshot, &snapshot, error);
    }
    return status == MESHSYNC_OK
               ? msy_read_release(snapshot, snapshot_collection(snapshot, collection, info, error))
               : status;
}

static meshsync_status snapshot_count_expired(meshsync_snapshot *snapshot, const char *collection,
                                              uint64_t *values, meshsync_error *error)
{
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_status status = snapshot_collection(snapshot, collection, &info, error);
    if (status != MESHSYNC_OK || snapshot->view.now_ms == 0) {
        return status;
    }
    status = msy_ttl_count_expired(&snapshot->view, msy_key_name(collection), values);
    return status == MESHSYNC_OK ? status
                                 : msy_fail(error, status, "reading \"%s\": %s", collection,
                                            meshsync_strerror(status));
}

meshsync_status meshsync_snapshot_ended(meshsync_snapshot *snapshot, const char *collection,
                                        uint64_t *values, meshsync_error *error)
{
    meshsync_status status = msy_check_given(values, "values", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *values = 0;
    status = msy_read_acquire(snapshot, &snapshot, error);
    return status == MESHSYNC_OK
               ? msy_read_release(snapshot,
                                  snapshot_count_expired(snapshot, collection, values, error))
               : status;
}

static meshsync_status snapshot_erased(meshsync_snapshot *snapshot, meshsync_token *version,
                                       meshsync_error *error)
{
    meshsync_status status = msy_snapshot_check(snapshot, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_erased_version(snapshot->txn, snapshot->view.alloc, snapshot->view.space, version);
    return status == MESHSYNC_OK ? status
                                 : msy_fail(error, status, "the erasures cannot be read: %s",
                                            meshsync_strerror(status));
}

meshsync_status meshsync_snapshot_erased(meshsync_snapshot *snapshot, meshsync_token *version,
                                         meshsync_error *error)
{
    meshsync_status status = msy_check_given(version, "version", error);
    if (status == MESHSYNC_OK) {
        status = msy_read_acquire(snapshot, &snapshot, error);
    }
    return status == MESHSYNC_OK
               ? msy_read_release(snapshot, snapshot_erased(snapshot, version, error))
               : status;
}

static meshsync_status snapshot_count(meshsync_snapshot *snapshot, const char *collection,
                                      uint64_t *keys, meshsync_error *error)
{
    struct msy_scanner walk;
    meshsync_error inner;
    meshsync_bytes name;
    meshsync_entry entry;
    meshsync_status status = msy_read_enter(snapshot, collection, &name, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_scanner_open(&walk, &snapshot->view, name, NULL, msy_check_inner(&inner));
    if (status == MESHSYNC_OK) {
        const uint32_t mark = msy_store_mark(snapshot->txn);
        snapshot->view.fleeting = true;
        for (; status == MESHSYNC_OK; *keys += status == MESHSYNC_OK ? 1 : 0) {
            msy_store_release(snapshot->txn, mark);
            status = msy_scanner_next(&walk, &entry, &inner);
        }
        snapshot->view.fleeting = false;
        msy_scanner_close(&walk);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK
                                    : msy_check_forward(status, &inner, "count", error);
}

meshsync_status meshsync_snapshot_count(meshsync_snapshot *snapshot, const char *collection,
                                        uint64_t *keys, meshsync_error *error)
{
    meshsync_status status = msy_check_given(keys, "keys", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *keys = 0;
    status = msy_read_acquire(snapshot, &snapshot, error);
    return status == MESHSYNC_OK
               ? msy_read_release(snapshot, snapshot_count(snapshot, collection, keys, error))
               : status;
}

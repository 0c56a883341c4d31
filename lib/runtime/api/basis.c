/* SPDX-License-Identifier: Apache-2.0 */
/* Implements meshsync/basis.h. */
#include <meshsync/basis.h>

#include "api/read.h"
#include "state/read_set.h"
#include "state/version_name.h"

/* Copies the first or last path at or below `path` that the overlay holds, if there is one. */
static meshsync_status basis_edge(const struct msy_view *view, meshsync_bytes path, bool last,
                                  uint8_t *out, uint32_t *out_len)
{
    uint8_t low[MSY_KEY_BYTES_MAX];
    uint8_t high[MSY_KEY_BYTES_MAX];
    const meshsync_bytes prefix = msy_key_state(low, view->space, view->schema.collection, path);
    struct msy_store_iter *iter = NULL;
    meshsync_bytes key;
    meshsync_bytes value;
    memcpy(high, low, prefix.len);
    high[prefix.len - 1]++; /* A path ends with the byte 1. */
    meshsync_status status = msy_store_iter_open(view->over, MSY_TABLE_STATE, &iter);
    if (status == MESHSYNC_OK) {
        status = last ? msy_store_seek_before(iter, msy_bytes(high, prefix.len), &key, &value)
                      : msy_store_seek(iter, prefix, &key, &value);
    }
    if (status == MESHSYNC_OK && key.len >= prefix.len && memcmp(key.data, low, prefix.len) == 0) {
        *out_len = (uint32_t)(key.len - MSY_STATE_PREFIX_BYTES);
        memcpy(out, key.data + MSY_STATE_PREFIX_BYTES, *out_len);
    }
    msy_store_iter_close(iter);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static void basis_since(const struct msy_request *request, const char *collection,
                        meshsync_bytes path, meshsync_basis *basis)
{
    struct msy_intent intent;
    for (size_t at = basis->since;
         at < request->bytes.len && msy_request_next(request, &at, &intent);) {
        const meshsync_bytes found = intent.path;
        if (!msy_bytes_equal(intent.collection, meshsync_bytes_of(collection)) ||
            found.len < path.len || found.len > sizeof basis->first ||
            memcmp(found.data, path.data, path.len) != 0) {
            continue;
        }
        if (basis->first_len == 0 ||
            msy_bytes_compare(found, msy_bytes(basis->first, basis->first_len)) < 0) {
            memcpy(basis->first, found.data, found.len);
            basis->first_len = (uint32_t)found.len;
        }
        if (msy_bytes_compare(found, msy_bytes(basis->last, basis->last_len)) > 0) {
            memcpy(basis->last, found.data, found.len);
            basis->last_len = (uint32_t)found.len;
        }
    }
}

static meshsync_status basis_read(meshsync_snapshot *snapshot, meshsync_bytes path,
                                  meshsync_basis *basis)
{
    const struct msy_version_state state = {snapshot->txn, &snapshot->space->node->alloc,
                                            msy_space_in(snapshot->txn, snapshot->space->number)};
    uint64_t heads = 0;
    meshsync_status status = msy_history_last_lsn(snapshot->txn, &basis->lsn);
    if (status == MESHSYNC_OK) {
        status = msy_version_name(&state, &basis->version, &heads);
    }
    basis->textless = !snapshot->of_txn &&
                      msy_text_mark_is_absent(snapshot->txn, snapshot->view.schema.collection);
    if (status != MESHSYNC_OK || !snapshot->of_txn) {
        return status;
    }
    const meshsync_txn *txn = (const void *)((char *)snapshot - offsetof(meshsync_txn, snapshot));
    basis->writes = txn->work.request.intents_count;
    basis->writes_bytes = txn->work.request.bytes.len;
    if (basis->since > 0) {
        basis_since(&txn->work.request, snapshot->view.schema.name, path, basis);
        return MESHSYNC_OK;
    }
    status = basis_edge(&snapshot->view, path, false, basis->first, &basis->first_len);
    return status == MESHSYNC_OK
               ? basis_edge(&snapshot->view, path, true, basis->last, &basis->last_len)
               : status;
}

static meshsync_status basis_get(meshsync_snapshot *snapshot, const char *collection,
                                 meshsync_bytes path, meshsync_basis *basis, meshsync_error *error)
{
    meshsync_basis full = {.space = snapshot->space->handle,
                           .since =
                               basis->size >= offsetof(meshsync_basis, space) ? basis->since : 0};
    meshsync_bytes name;
    struct msy_scanner scanner; /* Opening one loads the schema as of the snapshot. */
    meshsync_status status = msy_read_enter(snapshot, collection, &name, error);
    if (status == MESHSYNC_OK) {
        status = msy_scanner_open(&scanner, &snapshot->view, name, NULL, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_scanner_close(&scanner);
    msy_reads_add(&snapshot->view, path); /* The caller may take the data from its cache. */
    if (snapshot->view.schema.type != MESHSYNC_MAP) {
        return msy_fail(error, MESHSYNC_E_TYPE,
                        "\"%s\" is not a collection of maps: use another collection", collection);
    }
    status = snapshot->past ? MESHSYNC_OK : basis_read(snapshot, path, &full);
    if (status == MESHSYNC_OK) {
        status = msy_access_cells_since(snapshot->txn, snapshot->view.space, &full.version4_ms);
    }
    return status == MESHSYNC_OK
               ? msy_check_write_sized(basis, &full, sizeof full, "basis", error)
               : msy_fail(error, status, "version of the snapshot: %s", meshsync_strerror(status));
}

meshsync_status meshsync_snapshot_basis(meshsync_snapshot *snapshot, const char *collection,
                                        const meshsync_path *path, meshsync_basis *basis,
                                        meshsync_error *error)
{
    uint8_t bytes[MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes encoded;
    meshsync_status status = msy_read_acquire(snapshot, &snapshot, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_check_path(path, bytes, &encoded, error);
    if (status == MESHSYNC_OK) {
        status = msy_check_given(basis, "basis", error);
    }
    if (status == MESHSYNC_OK) {
        status = basis_get(snapshot, collection, encoded, basis, error);
    }
    return msy_read_release(snapshot, status);
}

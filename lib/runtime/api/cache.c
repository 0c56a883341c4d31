/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions that report how a collection can change without an event in the feed. */
#include <meshsync/cache.h>

#include "api/read.h"
#include "state/cache_facts.h"
#include "state/read_set.h"

/* Returns the writes of the snapshot's transaction, or NULL if it has no transaction. */
static const struct msy_request *cache_request(const meshsync_snapshot *snapshot)
{
    if (!snapshot->of_txn) {
        return NULL;
    }
    const meshsync_txn *txn =
        (const void *)((const char *)snapshot - offsetof(meshsync_txn, snapshot));
    return &txn->work.request;
}

meshsync_status meshsync_cache_get_state(meshsync_snapshot *snapshot, const char *collection,
                                         meshsync_cache_state *state, meshsync_error *error)
{
    meshsync_cache_state full = {.size = sizeof full};
    meshsync_bytes name;
    meshsync_status status = msy_check_given(state, "state", error);
    status = status == MESHSYNC_OK ? msy_read_acquire(snapshot, &snapshot, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_read_enter(snapshot, collection, &name, error);
    if (status == MESHSYNC_OK) {
        /* A handle is never reused. */
        const uint64_t past = snapshot->past ? (uint64_t)(uintptr_t)snapshot->handle : 0;
        status = msy_cache_state(&snapshot->view, collection, past, &full, error);
        msy_reads_add_collection(&snapshot->view, name); /* A cache answers for all keys. */
        const struct msy_request *request = cache_request(snapshot);
        full.transaction = request != NULL ? (uint64_t)(uintptr_t)snapshot->handle : 0;
        full.written = request != NULL ? request->bytes.len : 0;
    }
    if (status == MESHSYNC_OK) {
        status = msy_check_write_sized(state, &full, sizeof full, "state", error);
    }
    return msy_read_release(snapshot, status);
}

static meshsync_status cache_list(meshsync_snapshot *snapshot, const char *collection,
                                  const struct msy_cache_listing *list, meshsync_error *error)
{
    meshsync_bytes name;
    if (list->callback == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "callback is NULL");
    }
    meshsync_status status = msy_read_acquire(snapshot, &snapshot, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_read_enter(snapshot, collection, &name, error);
    if (status == MESHSYNC_OK && !snapshot->past) {
        status = list->since > 0
                     ? msy_cache_list_since(cache_request(snapshot), collection, list, error)
                     : msy_cache_list(&snapshot->view, collection, list, error);
    }
    return msy_read_release(snapshot, status);
}

meshsync_status meshsync_cache_expiries(meshsync_snapshot *snapshot, const char *collection,
                                        const meshsync_bytes *key, meshsync_cache_key_fn callback,
                                        void *user, meshsync_error *error)
{
    uint8_t encoded[MESHSYNC_PATH_BYTES_MAX];
    struct msy_cache_listing list = {.callback = callback, .user = user};
    const meshsync_path path = {key, 1};
    const meshsync_status status =
        key != NULL ? msy_check_path(&path, encoded, &list.path, error) : MESHSYNC_OK;
    return status == MESHSYNC_OK ? cache_list(snapshot, collection, &list, error) : status;
}

meshsync_status meshsync_cache_uncommitted(meshsync_snapshot *snapshot, const char *collection,
                                           uint64_t since, meshsync_cache_key_fn callback,
                                           void *user, meshsync_error *error)
{
    const struct msy_cache_listing list = {
        .callback = callback, .user = user, .uncommitted = true, .since = since};
    return cache_list(snapshot, collection, &list, error);
}

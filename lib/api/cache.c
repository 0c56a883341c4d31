/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions that report how a collection can change without an event in the feed. */
#include <meshsync/cache.h>

#include <string.h>

#include "api/read.h"
#include "base/callback_wrappers.h"
#include "base/path_encoding.h"
#include "leaf/control.h"
#include "secure/crypto.h"
#include "state/erasure_list.h"
#include "state/point_read.h"
#include "wire/value_ttl.h"

/* Gets the schema of a collection, which is all zeros if there is none. */
static meshsync_status cache_enter(meshsync_snapshot *snapshot, const char *collection,
                                   struct msy_schema *schema, meshsync_error *error)
{
    meshsync_bytes name;
    meshsync_error inner;
    memset(schema, 0, sizeof *schema);
    meshsync_status status = msy_read_enter(snapshot, collection, &name, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_view_schema(&snapshot->view, name, msy_check_inner(&inner));
    if (status == MESHSYNC_OK) {
        *schema = snapshot->view.schema;
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK
                                          : msy_check_forward(status, &inner, collection, error);
}

static meshsync_status cache_fail(meshsync_status status, const char *collection,
                                  meshsync_error *error)
{
    return status == MESHSYNC_OK ? status
                                 : msy_fail(error, status, "reading \"%s\": %s", collection,
                                            meshsync_strerror(status));
}

/* Gets the stored leaf of the rules that apply. It is empty if none do. */
static meshsync_status cache_rules(const struct msy_view *view, const char *collection,
                                   meshsync_bytes *leaf)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    uint8_t key[MSY_KEY_BYTES_MAX];
    size_t len = 0;
    uint32_t number = 0;
    meshsync_status status =
        view->rules == NULL || view->unfiltered
            ? MESHSYNC_E_NOT_FOUND
            : msy_control_number(view->txn, view->space, msy_key_name(MESHSYNC_RULES_COLLECTION),
                                 &number);
    if (status == MESHSYNC_OK) {
        (void)msy_path_append(path, &len, sizeof path, msy_key_name(collection));
        status = msy_store_get(view->txn, MSY_TABLE_STATE,
                               msy_key_state(key, view->space, number, msy_bytes(path, len)), leaf);
    }
    if (status != MESHSYNC_OK) {
        *leaf = msy_key_name("");
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status cache_state(const meshsync_snapshot *snapshot,
                                   const struct msy_schema *schema, meshsync_cache_state *state)
{
    const struct msy_view *view = &snapshot->view;
    struct msy_invalidation marked = {.at = 0};
    struct msy_tip completed = {.seq = 0};
    meshsync_bytes rules;
    uint64_t erasure = 0, entries = 0;
    void *user = NULL;
    meshsync_status status = msy_history_last_lsn(view->txn, &state->lsn);
    if (status == MESHSYNC_OK) {
        status = msy_history_invalidation(view->txn, view->space, &marked);
    }
    if (status == MESHSYNC_OK) {
        status = msy_erased_newest(view->txn, view->alloc, view->space, &erasure);
    }
    if (status == MESHSYNC_OK) {
        status = snapshot->past ? msy_erased_last(view->txn, view->alloc, view->space, &completed)
                                : msy_collection_digest(view->txn, view->space, schema->collection,
                                                        &entries, state->digest);
    }
    status = status == MESHSYNC_OK ? cache_rules(view, schema->name, &rules) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    const bool merges = schema->merge_name[0] != '\0' && view->merge.find != NULL &&
                        view->merge.find(view->merge.user, schema->merge_name,
                                         schema->merge_version, &user) != NULL;
    /* A handle is never reused. */
    const uint64_t past = snapshot->past ? (uint64_t)(uintptr_t)snapshot->handle : 0;
    const uint64_t facts[] = {view->space,      marked.at, erasure, schema->lsn,
                              schema->last_lsn, merges,    past,    view->unfiltered};
    const meshsync_bytes parts[] = {{(const uint8_t *)facts, sizeof facts},
                                    {view->store_id, sizeof view->store_id},
                                    {completed.hash, sizeof completed.hash},
                                    rules};
    msy_hash(state->generation, sizeof state->generation, parts, sizeof parts / sizeof *parts);
    state->now_ms = view->now_ms;
    state->has_rules = rules.len > 0;
    return MESHSYNC_OK;
}

meshsync_status meshsync_cache_get_state(meshsync_snapshot *snapshot, const char *collection,
                                         meshsync_cache_state *state, meshsync_error *error)
{
    meshsync_cache_state full = {.size = sizeof full};
    struct msy_schema schema;
    meshsync_status status = msy_check_given(state, "state", error);
    status = status == MESHSYNC_OK ? msy_read_acquire(snapshot, &snapshot, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = cache_enter(snapshot, collection, &schema, error);
    if (status == MESHSYNC_OK) {
        status = cache_fail(cache_state(snapshot, &schema, &full), collection, error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_check_write_sized(state, &full, sizeof full, "state", error);
    }
    return msy_read_release(snapshot, status);
}

struct cache_listing {
    meshsync_cache_key_fn callback;
    void *user;
    meshsync_bytes path; /* The encoded key, or empty for all keys. */
    bool uncommitted;
};

static meshsync_status cache_report(const struct cache_listing *list, meshsync_bytes stored,
                                    uint64_t due_ms)
{
    uint8_t bytes[MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes key;
    meshsync_bytes path =
        msy_bytes(stored.data + MSY_STATE_PREFIX_BYTES, stored.len - MSY_STATE_PREFIX_BYTES);
    return path.len <= sizeof bytes && msy_path_next(&path, bytes, &key)
               ? msy_call_cache_key(list->callback, list->user, key, due_ms)
               : MESHSYNC_E_STORE_CORRUPT;
}

static meshsync_status cache_report_expiries(const struct cache_listing *list,
                                             const struct msy_store_each *row,
                                             struct msy_leaf *leaf)
{
    meshsync_status status =
        msy_store_flag_leaf(row->txn, row->key, msy_leaf_read(leaf, row->key, row->value));
    for (uint32_t i = 0; status == MESHSYNC_OK && i < leaf->entries_count; i++) {
        meshsync_bytes payload;
        if (leaf->entries[i].kind == MSY_OP_VALUE) {
            status = msy_control_payload(row->txn, &leaf->entries[i], &payload);
            const uint64_t due_ms = status == MESHSYNC_OK ? msy_timed_open(&payload) : 0;
            status = due_ms != 0 ? cache_report(list, row->key, due_ms) : status;
        }
    }
    return status;
}

static meshsync_status cache_list(meshsync_snapshot *snapshot, const char *collection,
                                  const struct cache_listing *list, meshsync_error *error)
{
    uint8_t prefix[MSY_KEY_BYTES_MAX];
    struct msy_schema schema;
    struct msy_leaf leaf;
    if (list->callback == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "callback is NULL");
    }
    meshsync_status status = msy_read_acquire(snapshot, &snapshot, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const struct msy_view *view = &snapshot->view;
    status = cache_enter(snapshot, collection, &schema, error);
    if (status != MESHSYNC_OK || schema.collection == 0 || snapshot->past ||
        (list->uncommitted ? view->over == NULL : !msy_store_timed(view->txn))) {
        return msy_read_release(snapshot, status);
    }
    struct msy_store_each row = {
        .txn = list->uncommitted ? view->over : view->txn,
        .table = MSY_TABLE_STATE,
        .prefix = msy_key_state(prefix, view->space, schema.collection, list->path),
        .releases = !list->uncommitted};
    msy_leaf_init(&leaf, view->alloc);
    while (msy_store_each(&row)) {
        row.status = list->uncommitted ? cache_report(list, row.key, 0)
                                       : cache_report_expiries(list, &row, &leaf);
    }
    msy_leaf_fini(&leaf);
    return msy_read_release(snapshot, cache_fail(row.status, collection, error));
}

meshsync_status meshsync_cache_expiries(meshsync_snapshot *snapshot, const char *collection,
                                        const meshsync_bytes *key, meshsync_cache_key_fn callback,
                                        void *user, meshsync_error *error)
{
    uint8_t encoded[MESHSYNC_PATH_BYTES_MAX];
    struct cache_listing list = {.callback = callback, .user = user};
    const meshsync_path path = {key, 1};
    const meshsync_status status =
        key != NULL ? msy_check_path(&path, encoded, &list.path, error) : MESHSYNC_OK;
    return status == MESHSYNC_OK ? cache_list(snapshot, collection, &list, error) : status;
}

meshsync_status meshsync_cache_uncommitted(meshsync_snapshot *snapshot, const char *collection,
                                           meshsync_cache_key_fn callback, void *user,
                                           meshsync_error *error)
{
    const struct cache_listing list = {.callback = callback, .user = user, .uncommitted = true};
    return cache_list(snapshot, collection, &list, error);
}

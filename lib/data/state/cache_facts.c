/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the ways in which a collection can change without an event in the feed. */
#include "state/cache_facts.h"

#include "base/callback_wrappers.h"
#include "base/error.h"
#include "base/path_encoding.h"
#include "leaf/control.h"
#include "leaf/skip.h"
#include "log/log.h"
#include "secure/crypto.h"
#include "state/erasure_list.h"
#include "state/point_read.h"
#include "wire/value_ttl.h"

static meshsync_status cache_repairs(struct msy_store_txn *txn, uint64_t *repairs)
{
    meshsync_bytes value;
    const meshsync_status status =
        msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_META_REPAIRS), &value);
    *repairs = status == MESHSYNC_OK && value.len == 8 ? msy_get_be64(value.data) : 0;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_cache_note_repair(struct msy_store_txn *txn)
{
    uint8_t value[8];
    uint64_t repairs = 0;
    const meshsync_status status = cache_repairs(txn, &repairs);
    msy_put_be64(value, repairs + 1);
    return status == MESHSYNC_OK || status == MESHSYNC_E_STORE_CORRUPT
               ? msy_store_put(txn, MSY_TABLE_META, msy_key_name(MSY_META_REPAIRS),
                               msy_bytes(value, sizeof value), MSY_PUT_ANY)
               : status;
}

/* Gets the schema of a collection, which is all zeros if there is none. */
static meshsync_status cache_schema(struct msy_view *view, const char *collection,
                                    struct msy_schema *schema, meshsync_error *error)
{
    meshsync_error inner = {.status = MESHSYNC_OK};
    const meshsync_status status = msy_view_schema(view, msy_key_name(collection), &inner);
    *schema = status == MESHSYNC_OK ? view->schema : (struct msy_schema){.collection = 0};
    return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND
               ? MESHSYNC_OK
               : msy_fail_from(error, status, &inner, "%s", inner.message);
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

static meshsync_status cache_state(const struct msy_view *view, uint64_t past,
                                   const struct msy_schema *schema, meshsync_cache_state *state)
{
    struct msy_invalidation marked = {.at = 0};
    meshsync_token completed = {.len = 0};
    meshsync_bytes rules;
    uint64_t erasure = 0, entries = 0, repairs = 0;
    void *user = NULL;
    meshsync_status status = msy_history_last_lsn(view->txn, &state->lsn);
    if (status == MESHSYNC_OK) {
        status = msy_history_invalidation(view->txn, view->space, &marked);
    }
    if (status == MESHSYNC_OK) {
        status = msy_erased_newest(view->txn, view->alloc, view->space, &erasure);
    }
    if (status == MESHSYNC_OK) {
        status = past != 0 ? msy_erased_version(view->txn, view->alloc, view->space, &completed)
                           : msy_collection_digest(view->txn, view->space, schema->collection,
                                                   &entries, state->digest);
    }
    status = status == MESHSYNC_OK ? cache_repairs(view->txn, &repairs) : status;
    status = status == MESHSYNC_OK ? cache_rules(view, schema->name, &rules) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    const bool merges = schema->merge_name[0] != '\0' && view->merge.find != NULL &&
                        view->merge.find(view->merge.user, schema->merge_name,
                                         schema->merge_version, &user) != NULL;
    const uint64_t facts[] = {view->space, marked.at,        erasure,
                              schema->lsn, schema->last_lsn, merges,
                              past,        view->unfiltered, repairs};
    const meshsync_bytes parts[] = {{(const uint8_t *)facts, sizeof facts},
                                    {view->store_id, sizeof view->store_id},
                                    {completed.bytes, sizeof completed.bytes},
                                    rules};
    msy_hash(state->generation, sizeof state->generation, parts, sizeof parts / sizeof *parts);
    state->now_ms = view->now_ms;
    state->has_rules = rules.len > 0;
    return MESHSYNC_OK;
}

meshsync_status msy_cache_state(struct msy_view *view, const char *collection, uint64_t past,
                                meshsync_cache_state *state, meshsync_error *error)
{
    struct msy_schema schema;
    const meshsync_status status = cache_schema(view, collection, &schema, error);
    return status == MESHSYNC_OK
               ? cache_fail(cache_state(view, past, &schema, state), collection, error)
               : status;
}

static meshsync_bytes cache_path(meshsync_bytes stored)
{
    return msy_bytes(stored.data + MSY_STATE_PREFIX_BYTES, stored.len - MSY_STATE_PREFIX_BYTES);
}

static meshsync_status cache_report(const struct msy_cache_listing *list, meshsync_bytes path,
                                    uint64_t due_ms)
{
    uint8_t bytes[MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes key;
    return path.len <= sizeof bytes && msy_path_next(&path, bytes, &key)
               ? msy_call_cache_key(list->callback, list->user, key, due_ms)
               : MESHSYNC_E_STORE_CORRUPT;
}

static meshsync_status cache_report_expiries(const struct msy_cache_listing *list,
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
            status = due_ms != 0 ? cache_report(list, cache_path(row->key), due_ms) : status;
        }
    }
    return status;
}

meshsync_status msy_cache_list_since(const struct msy_request *request, const char *collection,
                                     const struct msy_cache_listing *list, meshsync_error *error)
{
    struct msy_intent intent;
    meshsync_status status = MESHSYNC_OK;
    if (request == NULL) {
        return MESHSYNC_OK;
    }
    if (list->since > request->bytes.len) {
        return msy_fail(error, MESHSYNC_E_INVALID, "since is not from this transaction: pass 0");
    }
    for (size_t at = (size_t)list->since;
         status == MESHSYNC_OK && msy_request_next(request, &at, &intent);) {
        if (msy_bytes_equal(intent.collection, msy_key_name(collection))) {
            status = cache_report(list, intent.path, 0);
        }
    }
    return cache_fail(status, collection, error);
}

meshsync_status msy_cache_list(struct msy_view *view, const char *collection,
                               const struct msy_cache_listing *list, meshsync_error *error)
{
    uint8_t prefix[MSY_KEY_BYTES_MAX];
    struct msy_schema schema;
    struct msy_leaf leaf;
    if (list->uncommitted ? view->over == NULL : !msy_store_timed(view->txn)) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = cache_schema(view, collection, &schema, error);
    if (status != MESHSYNC_OK || schema.collection == 0) {
        return status;
    }
    struct msy_store_each row = {
        .txn = list->uncommitted ? view->over : view->txn,
        .table = MSY_TABLE_STATE,
        .prefix = msy_key_state(prefix, view->space, schema.collection, list->path),
        .releases = !list->uncommitted};
    msy_leaf_init(&leaf, view->alloc);
    while (list->uncommitted ? msy_store_each(&row) : msy_each_live_leaf(&row)) {
        row.status = list->uncommitted ? cache_report(list, cache_path(row.key), 0)
                                       : cache_report_expiries(list, &row, &leaf);
    }
    msy_leaf_fini(&leaf);
    return cache_fail(row.status, collection, error);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions for transactions. The caller's thread validates and collects the writes, and the
 * writer thread commits them. */
#include <meshsync/basis.h>
#include <stdio.h>
#include <string.h>

#include "api/check_arguments.h"
#include "base/deadline.h"
#include "node/files_hooks.h"
#include "state/rules_filter.h"
#include "system/clock.h"

/* Minimum plausible expiry time, in Unix milliseconds. A smaller value was almost certainly given
 * in seconds or as a duration by mistake. */
#define TXN_DUE_MS_MIN UINT64_C(100000000000)

/* ---- Beginning ---- */

/* Resolves a transaction handle and marks the transaction as in use. If the call leaves the
 * transaction open, it must clear the mark with txn_release(). A commit or abort leaves the mark
 * set, so that later calls are refused. */
static meshsync_status txn_acquire(const meshsync_txn *handle, meshsync_txn **txn,
                                   meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    *txn = (meshsync_txn *)msy_handle_get(handle, MSY_HANDLE_TXN, &status, error);
    if (status == MESHSYNC_OK) {
        status = msy_node_check((*txn)->work.node, error);
    }
    return status == MESHSYNC_OK ? msy_exclusive_acquire(&(*txn)->exclusive, "transaction", error)
                                 : status;
}

static meshsync_status txn_release(meshsync_txn *txn, meshsync_status status)
{
    msy_exclusive_release(&txn->exclusive);
    return status;
}

meshsync_status meshsync_txn_begin(meshsync_space *space, meshsync_txn **txn, meshsync_error *error)
{
    meshsync_status status = msy_check_given(txn, "txn", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *txn = NULL;
    status = msy_check_space(space, &space, error);
    if (status == MESHSYNC_OK) {
        status = msy_node_may_write(space->node, error);
    }
    if (status == MESHSYNC_OK) {
        meshsync_txn *begun = NULL;
        status = msy_txn_begin(space, &begun, error);
        *txn = status == MESHSYNC_OK ? (meshsync_txn *)begun->handle : NULL;
    }
    return status;
}

void meshsync_txn_abort(meshsync_txn *txn)
{
    if (txn != NULL && txn_acquire(txn, &txn, NULL) == MESHSYNC_OK) {
        msy_txn_end(txn);
    }
}

meshsync_status meshsync_txn_snapshot(meshsync_txn *txn, meshsync_snapshot **snapshot,
                                      meshsync_error *error)
{
    meshsync_error inner;
    meshsync_status status = msy_check_given(snapshot, "snapshot", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *snapshot = NULL;
    status = txn_acquire(txn, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_txn_pin(txn, msy_check_inner(&inner));
    status = msy_check_forward(status, &inner, "reading own writes", error);
    if (status == MESHSYNC_OK) {
        status = msy_snapshot_check(&txn->snapshot, error);
    }
    status = status == MESHSYNC_OK ? msy_txn_record_reads(txn, error) : status;
    if (status == MESHSYNC_OK) {
        *snapshot = (meshsync_snapshot *)txn->snapshot.handle;
    }
    return txn_release(txn, status);
}

meshsync_status meshsync_txn_pause_reads(meshsync_txn *txn, meshsync_error *error)
{
    const meshsync_status status = txn_acquire(txn, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    txn->reads_paused += 1;
    msy_txn_route_reads(txn);
    return txn_release(txn, MESHSYNC_OK);
}

void meshsync_txn_resume_reads(meshsync_txn *txn)
{
    if (txn != NULL && txn_acquire(txn, &txn, NULL) == MESHSYNC_OK) {
        txn->reads_paused -= txn->reads_paused > 0 ? 1 : 0;
        msy_txn_route_reads(txn);
        (void)txn_release(txn, MESHSYNC_OK);
    }
}

meshsync_status meshsync_txn_attach(meshsync_txn *txn, meshsync_transact_fn finish, void ***slot,
                                    meshsync_error *error)
{
    if (finish == NULL || slot == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "finish or slot is NULL");
    }
    const meshsync_status status = txn_acquire(txn, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (txn->attached != NULL && txn->finish != finish) {
        return txn_release(txn, msy_fail(error, MESHSYNC_E_STATE,
                                         "another library has attached its state to this "
                                         "transaction: use a separate transaction"));
    }
    txn->finish = finish;
    *slot = &txn->attached;
    return txn_release(txn, MESHSYNC_OK);
}

/* Like txn_acquire(), but first lets the attached state finish. A failure aborts. */
static meshsync_status txn_acquire_to_commit(meshsync_txn *handle, meshsync_txn **txn,
                                             meshsync_error *error)
{
    meshsync_status status = txn_acquire(handle, txn, error);
    if (status != MESHSYNC_OK || (*txn)->attached == NULL) {
        return status;
    }
    void *attached = (*txn)->attached;
    const meshsync_transact_fn finish = (*txn)->finish;
    (*txn)->attached = NULL;
    (void)txn_release(*txn, MESHSYNC_OK);
    status = finish(attached, handle, error);
    if (status != MESHSYNC_OK) {
        meshsync_txn_abort(handle);
        return status;
    }
    return txn_acquire(handle, txn, error);
}

meshsync_status meshsync_txn_discard(meshsync_txn *txn, const char *collection,
                                     const meshsync_path *path, meshsync_error *error)
{
    uint8_t bytes[MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes encoded;
    meshsync_snapshot *snapshot = NULL;
    meshsync_basis basis = {.size = sizeof basis};
    meshsync_status status = meshsync_txn_snapshot(txn, &snapshot, error);
    if (status == MESHSYNC_OK) { /* This checks the arguments, and selects the collection. */
        status = meshsync_snapshot_basis(snapshot, collection, path, &basis, error);
    }
    status = status == MESHSYNC_OK ? msy_check_path(path, bytes, &encoded, error) : status;
    status = status == MESHSYNC_OK ? txn_acquire(txn, &txn, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (txn->ttl_applied) {
        return txn_release(txn, msy_fail(error, MESHSYNC_E_STATE,
                                         "the transaction has written with a time to live: abort "
                                         "it instead"));
    }
    status = msy_txn_discard(txn, meshsync_bytes_of(collection), encoded);
    return txn_release(txn, status == MESHSYNC_OK ? status
                                                  : msy_fail(error, status, "discarding writes: %s",
                                                             meshsync_strerror(status)));
}

/* ---- Intents ---- */

/* Performs the first step of every write. Stores the collection's name in *intent and the
 * collection's type in *type. */
static meshsync_status txn_enter(meshsync_txn *txn, const char *collection,
                                 struct msy_intent *intent, int32_t *type, meshsync_error *error)
{
    meshsync_status status = msy_check_name(collection, "collection name", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    intent->collection = (meshsync_bytes){(const uint8_t *)collection, strlen(collection)};
    intent->condition = MESHSYNC_IF_ANY;
    return msy_txn_type(txn, intent->collection, type, error);
}

static meshsync_status txn_add(meshsync_txn *txn, const struct msy_intent *intent,
                               meshsync_error *error)
{
    meshsync_error inner;
    meshsync_status status = msy_txn_add(txn, intent, msy_check_inner(&inner));
    if (status == MESHSYNC_OK &&
        (txn->due_ms != 0 || (txn->ttl_ms != 0 && txn->ttl_ms != MESHSYNC_TTL_NONE))) {
        txn->ttl_applied |= intent->type == MSY_INTENT_PUT;
        txn->ttl_missed |= intent->type == MSY_INTENT_ADD || intent->type == MSY_INTENT_SET_ADD;
    }
    return msy_check_forward(status, &inner, "transaction", error);
}

static meshsync_status txn_encode(meshsync_txn *txn, const meshsync_value *value,
                                  meshsync_bytes *payload, meshsync_error *error)
{
    meshsync_error inner;
    meshsync_status status = msy_txn_encode(txn, value, payload, msy_check_inner(&inner));
    if (status == MESHSYNC_OK && value->type == MESHSYNC_VALUE_CONTENT) {
        txn->has_references = true;
        status = msy_files_hooks.check_put(txn->space, value, &inner);
    }
    return msy_check_forward(status, &inner, "value", error);
}

static meshsync_status txn_add_expiry(meshsync_txn *txn, meshsync_bytes *payload,
                                      meshsync_error *error)
{
    meshsync_error inner;
    if ((txn->policy_ttl_ms | txn->ttl_ms | txn->due_ms) == 0) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_txn_add_expiry(txn, payload, msy_check_inner(&inner));
    return msy_check_forward(status, &inner, "value", error);
}

static meshsync_status txn_wrong_type(const char *collection, int32_t type, const char *what,
                                      meshsync_error *error)
{
    return msy_fail(error, MESHSYNC_E_TYPE, "\"%s\" is a %s: %s", collection,
                    msy_schema_type_name(type), what);
}

static meshsync_status txn_condition(meshsync_txn *txn, const meshsync_condition *condition,
                                     struct msy_intent *intent, meshsync_error *error)
{
    if (condition == NULL) {
        return MESHSYNC_OK;
    }
    if (condition->kind < MESHSYNC_IF_ANY || condition->kind > MESHSYNC_WITH_CONTEXT) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "condition: kind %d is outside the range %d to %d", (int)condition->kind,
                        (int)MESHSYNC_IF_ANY, (int)MESHSYNC_WITH_CONTEXT);
    }
    if (condition->reserved != 0) {
        return msy_fail(error, MESHSYNC_E_UNSUPPORTED, "condition: reserved is %d, not 0",
                        (int)condition->reserved);
    }
    intent->condition = (enum meshsync_condition_kind)condition->kind;
    if (condition->kind == MESHSYNC_IF_ANY || condition->kind == MESHSYNC_IF_ABSENT) {
        if (condition->context.len > 0) {
            msy_check_warn(txn->work.node, MSY_WARN_CONTEXT);
        }
        return MESHSYNC_OK;
    }
    if (condition->context.data == NULL || condition->context.len == 0) {
        return msy_fail(error, MESHSYNC_E_INVALID, "condition: kind %d needs a context",
                        (int)condition->kind);
    }
    intent->context = condition->context;
    return MESHSYNC_OK;
}

/* Checks that the path has exactly one part, unless the collection is a map. */
static meshsync_status txn_check_depth(const char *collection, int32_t type,
                                       const meshsync_path *path, meshsync_error *error)
{
    if ((type == MESHSYNC_REGISTER || type == MESHSYNC_COUNTER || type == MESHSYNC_SET) &&
        path->parts_count != 1) {
        return txn_wrong_type(collection, type, "only maps have fields", error);
    }
    return MESHSYNC_OK;
}

/* Encodes a path and checks that its depth suits the collection's type. */
static meshsync_status txn_check_path(const char *collection, int32_t type,
                                      const meshsync_path *path, uint8_t *encoded,
                                      meshsync_bytes *key, meshsync_error *error)
{
    meshsync_status status = msy_check_path(path, encoded, key, error);
    return status == MESHSYNC_OK ? txn_check_depth(collection, type, path, error) : status;
}

/* Returns true if the committed value is a row with a layout, which starts with an array of two
 * items and a uint64 above the range of an int64. A put may repair a value that cannot be read. */
static bool txn_finds_row(const meshsync_txn *txn, const char *collection,
                          const meshsync_path *path)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    const bool found = meshsync_snapshot_open((meshsync_space *)txn->space->handle, &snapshot,
                                              NULL) == MESHSYNC_OK &&
                       meshsync_get(snapshot, collection, path, &entry, NULL) == MESHSYNC_OK &&
                       entry.value.type == MESHSYNC_VALUE_MSGPACK && entry.value.bytes.len > 2 &&
                       memcmp(entry.value.bytes.data, "\x92\xcf", 2) == 0 &&
                       entry.value.bytes.data[2] >= 0x80;
    meshsync_snapshot_close(snapshot);
    return found;
}

/* Refuses a plain value in place of a row, unless the writer has shown that it knows the row: by a
 * condition, or by a delete. */
static meshsync_status txn_check_plain(const meshsync_txn *txn, const char *collection,
                                       const meshsync_path *path, const meshsync_value *value,
                                       const struct msy_intent *intent, meshsync_error *error)
{
    if (intent->condition != MESHSYNC_IF_ANY || value->type == MESHSYNC_VALUE_MSGPACK ||
        value->type == MESHSYNC_VALUE_JSON || value->type == MESHSYNC_VALUE_ROW ||
        !txn_finds_row(txn, collection, path)) {
        return MESHSYNC_OK;
    }
    struct msy_intent earlier;
    for (size_t at = 0; msy_request_next(&txn->work.request, &at, &earlier);) {
        if (earlier.type == MSY_INTENT_DELETE && msy_bytes_equal(earlier.path, intent->path) &&
            msy_bytes_equal(earlier.collection, intent->collection)) {
            return MESHSYNC_OK;
        }
    }
    return msy_fail(error, MESHSYNC_E_TYPE,
                    "a plain value would replace a row of the table \"%s\": write a row, or "
                    "delete the key first",
                    collection);
}

static meshsync_status txn_put(meshsync_txn *txn, const char *collection, const meshsync_path *path,
                               const meshsync_value *value, const meshsync_condition *condition,
                               meshsync_error *error)
{
    struct msy_intent intent = {.type = MSY_INTENT_PUT};
    uint8_t encoded[MESHSYNC_PATH_BYTES_MAX];
    int32_t type = 0;
    meshsync_status status = txn_enter(txn, collection, &intent, &type, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (type != MESHSYNC_REGISTER && type != MESHSYNC_MAP) {
        return txn_wrong_type(collection, type, "only registers and maps can store a value", error);
    }
    status = txn_check_path(collection, type, path, encoded, &intent.path, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (type == MESHSYNC_MAP && path->parts_count < 2) {
        return txn_wrong_type(collection, type, "a value needs a key and a field", error);
    }
    status = msy_check_given(value, "value", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_check_bytes(value->bytes, "value", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = txn_condition(txn, condition, &intent, error);
    if (status == MESHSYNC_OK && txn->has_layouts && type == MESHSYNC_REGISTER && !txn->unchecked) {
        status = txn_check_plain(txn, collection, path, value, &intent, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (value->type == MESHSYNC_VALUE_NIL &&
        (value->bytes.len > 0 || value->integer != 0 || value->real < 0 || value->real > 0)) {
        msy_check_warn(txn->work.node, MSY_WARN_NIL);
    }
    status = txn_encode(txn, value, &intent.payload, error);
    if (status == MESHSYNC_OK && txn->has_rules && !txn->unchecked) {
        const struct msy_rules_port *rules = atomic_load(&txn->work.node->rules);
        status = rules->check_put(txn, &intent, error);
    }
    if (status == MESHSYNC_OK) {
        intent.ttl_origin = msy_txn_new_origin(txn);
        status = txn_add_expiry(txn, &intent.payload, error);
    }
    return status == MESHSYNC_OK ? txn_add(txn, &intent, error) : status;
}

meshsync_status meshsync_txn_put(meshsync_txn *txn, const char *collection,
                                 const meshsync_path *path, const meshsync_value *value,
                                 const meshsync_condition *condition, meshsync_error *error)
{
    meshsync_status status = txn_acquire(txn, &txn, error);
    return status == MESHSYNC_OK
               ? txn_release(txn, txn_put(txn, collection, path, value, condition, error))
               : status;
}

static meshsync_status txn_delete(meshsync_txn *txn, const char *collection,
                                  const meshsync_path *path, const meshsync_condition *condition,
                                  meshsync_error *error)
{
    struct msy_intent intent = {.type = MSY_INTENT_DELETE};
    uint8_t encoded[MESHSYNC_PATH_BYTES_MAX];
    int32_t type = 0;
    meshsync_status status = txn_enter(txn, collection, &intent, &type, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = txn_check_path(collection, type, path, encoded, &intent.path, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = txn_condition(txn, condition, &intent, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    return txn_add(txn, &intent, error);
}

meshsync_status meshsync_txn_delete(meshsync_txn *txn, const char *collection,
                                    const meshsync_path *path, const meshsync_condition *condition,
                                    meshsync_error *error)
{
    meshsync_status status = txn_acquire(txn, &txn, error);
    return status == MESHSYNC_OK
               ? txn_release(txn, txn_delete(txn, collection, path, condition, error))
               : status;
}

static meshsync_status txn_add_number(meshsync_txn *txn, const char *collection,
                                      const meshsync_path *path, int64_t delta,
                                      meshsync_error *error)
{
    struct msy_intent intent = {.type = MSY_INTENT_ADD};
    uint8_t encoded[MESHSYNC_PATH_BYTES_MAX];
    int32_t type = 0;
    meshsync_status status = txn_enter(txn, collection, &intent, &type, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (type != MESHSYNC_COUNTER && type != MESHSYNC_MAP) {
        return txn_wrong_type(collection, type, "only counters and maps can be incremented", error);
    }
    status = txn_check_path(collection, type, path, encoded, &intent.path, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (type == MESHSYNC_MAP && path->parts_count < 2) {
        return txn_wrong_type(collection, type, "a counter needs a key and a field", error);
    }
    const meshsync_value number = meshsync_value_int(delta);
    status = txn_encode(txn, &number, &intent.payload, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    return txn_add(txn, &intent, error);
}

meshsync_status meshsync_txn_add(meshsync_txn *txn, const char *collection,
                                 const meshsync_path *path, int64_t delta, meshsync_error *error)
{
    meshsync_status status = txn_acquire(txn, &txn, error);
    return status == MESHSYNC_OK
               ? txn_release(txn, txn_add_number(txn, collection, path, delta, error))
               : status;
}

static meshsync_status txn_element(meshsync_txn *txn, enum msy_intent_type what,
                                   const char *collection, const meshsync_bytes *parts,
                                   meshsync_error *error)
{
    struct msy_intent intent = {.type = what};
    const meshsync_path path = {parts, 2};
    uint8_t encoded[MESHSYNC_PATH_BYTES_MAX];
    int32_t type = 0;
    meshsync_status status = txn_acquire(txn, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = txn_enter(txn, collection, &intent, &type, error);
    if (status == MESHSYNC_OK && type != MESHSYNC_SET) {
        status = txn_wrong_type(collection, type, "only sets have elements", error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_check_path(&path, encoded, &intent.path, error);
    }
    if (status == MESHSYNC_OK) {
        status = txn_add(txn, &intent, error);
    }
    return txn_release(txn, status);
}

meshsync_status meshsync_txn_set_add(meshsync_txn *txn, const char *collection, meshsync_bytes key,
                                     meshsync_bytes element, meshsync_error *error)
{
    const meshsync_bytes parts[] = {key, element};
    return txn_element(txn, MSY_INTENT_SET_ADD, collection, parts, error);
}

meshsync_status meshsync_txn_set_remove(meshsync_txn *txn, const char *collection,
                                        meshsync_bytes key, meshsync_bytes element,
                                        meshsync_error *error)
{
    const meshsync_bytes parts[] = {key, element};
    return txn_element(txn, MSY_INTENT_SET_REMOVE, collection, parts, error);
}

static meshsync_status txn_touch(meshsync_txn *txn, const char *collection,
                                 const meshsync_path *path, meshsync_error *error)
{
    struct msy_intent intent = {.type = MSY_INTENT_TOUCH};
    uint8_t encoded[MESHSYNC_PATH_BYTES_MAX];
    int32_t type = 0;
    meshsync_status status = txn_enter(txn, collection, &intent, &type, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (type != MESHSYNC_SET && type != MESHSYNC_MAP) {
        return txn_wrong_type(collection, type, "touch needs a set or a map", error);
    }
    status = txn_check_path(collection, type, path, encoded, &intent.path, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    return txn_add(txn, &intent, error);
}

meshsync_status meshsync_txn_touch(meshsync_txn *txn, const char *collection,
                                   const meshsync_path *path, meshsync_error *error)
{
    meshsync_status status = txn_acquire(txn, &txn, error);
    return status == MESHSYNC_OK ? txn_release(txn, txn_touch(txn, collection, path, error))
                                 : status;
}

/* ---- Time to live ---- */

static meshsync_status txn_set_expiry(meshsync_txn *txn, uint64_t ttl_ms, uint64_t due_ms,
                                      meshsync_error *error)
{
    meshsync_status status = txn_acquire(txn, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (due_ms != 0 && due_ms < TXN_DUE_MS_MIN) {
        msy_check_warn(txn->work.node, MSY_WARN_EXPIRY);
    }
    txn->ttl_ms = ttl_ms;
    txn->due_ms = due_ms;
    return txn_release(txn, MESHSYNC_OK);
}

meshsync_status meshsync_txn_set_ttl(meshsync_txn *txn, uint64_t ttl_ms, meshsync_error *error)
{
    return txn_set_expiry(txn, ttl_ms, 0, error);
}

meshsync_status meshsync_txn_set_due(meshsync_txn *txn, uint64_t due_ms, meshsync_error *error)
{
    return txn_set_expiry(txn, 0, due_ms, error);
}

/* ---- Committing ---- */

static meshsync_status txn_explain(meshsync_txn *txn, const meshsync_lineage *lineage,
                                   meshsync_error *error)
{
    meshsync_lineage full = {.size = sizeof full};
    meshsync_status status =
        lineage == NULL ? MESHSYNC_OK
                        : msy_check_read_sized(lineage, &full, sizeof full, "lineage", error);
    return status == MESHSYNC_OK ? msy_txn_explain(txn, &full, error) : status;
}

meshsync_status meshsync_txn_explain(meshsync_txn *txn, const meshsync_lineage *lineage,
                                     meshsync_error *error)
{
    meshsync_status status = txn_acquire(txn, &txn, error);
    return status == MESHSYNC_OK ? txn_release(txn, txn_explain(txn, lineage, error)) : status;
}

static meshsync_status txn_options(const meshsync_txn *txn, const meshsync_commit_options *given,
                                   meshsync_commit_options *full, meshsync_error *error)
{
    meshsync_node *node = txn->work.node;
    memset(full, 0, sizeof *full);
    full->size = sizeof *full;
    if (given != NULL) {
        meshsync_status status =
            msy_check_read_sized(given, full, sizeof *full, "commit options", error);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    if (full->reserved != 0) {
        return msy_fail(error, MESHSYNC_E_UNSUPPORTED, "commit options: reserved is %d, not 0",
                        (int)full->reserved);
    }
    if (full->mass > 1) {
        return msy_fail(error, MESHSYNC_E_INVALID, "commit options: mass is %llu, not 0 or 1",
                        (unsigned long long)full->mass);
    }
    if (full->ack < MESHSYNC_ACK_QUEUED) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "commit options: ack %d is neither DURABLE, QUEUED nor a number of peers",
                        (int)full->ack);
    }
    if (full->ack >= 1 && node->simulation != NULL) {
        return msy_node_not_simulated(node, "MESHSYNC_ACK_DURABLE, then meshsync_sim_run_for()",
                                      error);
    }
    if (full->ack >= 1 && !msy_network_started(node->network) && !atomic_load(&node->polls)) {
        return msy_fail(error, MESHSYNC_E_UNREACHABLE,
                        "cannot wait for peers: the node is not started");
    }
    if (full->timeout_ms == 0) {
        full->timeout_ms = MSY_DEFAULT_TIMEOUT;
    }
    if (full->timeout_ms != MSY_DEFAULT_TIMEOUT && full->ack < 1) {
        msy_check_warn(node, MSY_WARN_TIMEOUT);
    }
    if (txn->ttl_missed && !txn->ttl_applied) {
        return msy_fail(error, MESHSYNC_E_TYPE,
                        "counters and set elements cannot expire: remove the transaction's time to "
                        "live, or put values instead");
    }
    if (txn->ttl_missed) {
        msy_check_warn(node, MSY_WARN_TTL);
    }
    return MESHSYNC_OK;
}

/* Submits the transaction to the writer and waits for the result. Then waits for peers, if the
 * options ask for that. The transaction ends even on failure. */
static meshsync_status txn_call(meshsync_txn *txn, const meshsync_commit_options *options,
                                meshsync_token *token, meshsync_error *error)
{
    meshsync_space *space = txn->space;
    struct msy_answer answer;
    const struct msy_deadline deadline = msy_deadline_of(msy_clock_mono_ms(), options->timeout_ms);
    const bool has_files = txn->work.has_files;
    txn->work.ack = options->ack;
    txn->work.request.mass = options->mass != 0;
    msy_txn_prepare(txn);
    meshsync_status status = msy_writer_call(&space->node->writer, &txn->work, &answer);
    if (status != MESHSYNC_OK) {
        if (error != NULL) {
            *error = answer.error;
        }
        return status;
    }
    if (token != NULL && answer.tip.seq > 0) {
        (void)msy_token_make(&answer.tip, 1, token); /* Cannot fail, because a token always has room
                                                        for one change. */
    }
    if (options->ack >= 1 && answer.tip.seq > 0) {
        const struct msy_wait wait = {.tips = &answer.tip,
                                      .count = 1,
                                      .k = (uint32_t)options->ack,
                                      .files =
                                          has_files ? MSY_WAIT_COMMIT_FILES : MSY_WAIT_NO_FILES,
                                      .deadline_ms = deadline.at_ms,
                                      .stall_ms = deadline.stall_ms};
        meshsync_error inner;
        status = msy_wait_for(space, &wait, &inner);
        if (status != MESHSYNC_OK) {
            (void)msy_fail_from(error, status, &inner, "committed, but %.232s", inner.message);
        }
    }
    return status;
}

/* An erasure may have destroyed a content since its reference was written. */
static meshsync_status txn_check_references(meshsync_txn *txn, meshsync_error *error)
{
    const meshsync_status status =
        txn->has_references ? msy_files_hooks.commit_begin(&txn->work, txn->space->number, error)
                            : MESHSYNC_OK;
    txn->work.has_files = txn->has_references;
    txn->has_references = false;
    return status;
}

meshsync_status meshsync_txn_commit(meshsync_txn *txn, const meshsync_commit_options *options,
                                    meshsync_token *token, meshsync_error *error)
{
    meshsync_commit_options full;
    meshsync_status status = txn_acquire_to_commit(txn, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (txn->hooks != NULL) {
        return txn->hooks->commit(txn, options, token, error);
    }
    meshsync_node *node = txn->work.node;
    if (token != NULL) {
        token->len = 0;
    }
    status = txn_options(txn, options, &full, error);
    status = status == MESHSYNC_OK ? msy_txn_end_reads(txn, error) : status;
    status = status == MESHSYNC_OK ? txn_check_references(txn, error) : status;
    if (status == MESHSYNC_OK) {
        status = msy_node_may_block(node, full.ack >= 1, error);
    }
    if (status == MESHSYNC_OK && msy_progress_enter(&node->progress) != MESHSYNC_OK) {
        status = msy_fail(error, MESHSYNC_E_CANCELLED, "the node is closing");
    }
    if (status != MESHSYNC_OK) {
        msy_txn_end(txn);
        return status;
    }
    if (txn->work.request.intents_count == 0) {
        msy_txn_end(txn);
    } else {
        status = txn_call(txn, &full, token, error);
    }
    msy_progress_leave(&node->progress);
    return status;
}

meshsync_status meshsync_txn_commit_async(meshsync_txn *txn, const meshsync_commit_options *options,
                                          meshsync_commit_fn callback, void *user,
                                          meshsync_error *error)
{
    meshsync_commit_options full;
    meshsync_status status = txn_acquire_to_commit(txn, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    meshsync_node *node = txn->work.node;
    if (callback == NULL) {
        status = msy_fail(error, MESHSYNC_E_INVALID, "callback is NULL");
    }
    if (status == MESHSYNC_OK) {
        status = txn_options(txn, options, &full, error);
    }
    status = status == MESHSYNC_OK ? msy_txn_end_reads(txn, error) : status;
    status = status == MESHSYNC_OK ? txn_check_references(txn, error) : status;
    if (status != MESHSYNC_OK) {
        msy_txn_end(txn);
        return status;
    }
    txn->work.ack = full.ack;
    txn->work.request.mass = full.mass != 0;
    txn->work.callback = callback;
    txn->work.user = user;
    const struct msy_deadline deadline = msy_deadline_of(msy_clock_mono_ms(), full.timeout_ms);
    txn->work.deadline_ms = deadline.at_ms;
    txn->work.stall_ms = deadline.stall_ms;
    msy_txn_prepare(txn);
    /* Submit the transaction even if it is empty, because the callback must always run later and on
     * another thread. */
    status = msy_writer_put(&node->writer, &txn->work, MSY_WRITER_TRY);
    if (status != MESHSYNC_OK) {
        msy_txn_end(txn);
        (void)msy_fail(error, status, "cannot write: %s", meshsync_strerror(status));
    }
    return status;
}

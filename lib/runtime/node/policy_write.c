/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and commits a collection's policy record: retention period, TTL and delete guard. */
#include "node/policy_write.h"

#include "base/path_encoding.h"
#include "node/compact_driver.h"
#include "node/control_write.h"
#include "wire/msgpack_check.h"

enum { POLICY_BYTES_MAX = 1 << 20, POLICY_ELEMENTS = 7 };

static enum msy_policy_history policy_history(uint64_t ms)
{
    switch (ms) {
    case 0: return MSY_HISTORY_UNSET;
    case MESHSYNC_HISTORY_LIVE: return MSY_HISTORY_LIVE;
    case MESHSYNC_HISTORY_ALL: return MSY_HISTORY_ALL;
    default: return MSY_HISTORY_SPAN;
    }
}

/* Encodes a policy record: [1, history, amount, ttl ms, guard keys, guard percent, labels]. `old`
 * is the existing record, or NULL. Its labels and any further elements are copied unchanged. */
static meshsync_status policy_array(const struct msy_policy *old, const meshsync_policy *wanted,
                                    struct msy_buf *array)
{
    const size_t start = msy_buf_begin(array);
    (void)msy_mp_put_array(array, old != NULL ? old->count : POLICY_ELEMENTS);
    (void)msy_mp_put_uint(array, 1);
    if (old != NULL && old->history_ms == wanted->history_ms) {
        (void)msy_buf_append(array, old->first.data, old->first.len);
    } else {
        const enum msy_policy_history kind = policy_history(wanted->history_ms);
        (void)msy_mp_put_uint(array, kind);
        (void)msy_mp_put_uint(array, kind == MSY_HISTORY_SPAN ? wanted->history_ms : 0);
    }
    (void)msy_mp_put_uint(array, wanted->ttl_ms);
    (void)msy_mp_put_uint(array, wanted->guard_keys);
    (void)msy_mp_put_uint(array, wanted->guard_percent);
    (void)(old != NULL ? msy_buf_append(array, old->last.data, old->last.len)
                       : msy_mp_put_array(array, 0));
    return msy_buf_end(array, start);
}

/* Writes the new policy record into `array`. Leaves `array` empty if the policy is unchanged. */
static meshsync_status policy_make(struct msy_store_txn *txn, uint32_t space, meshsync_bytes name,
                                   const meshsync_policy *wanted, struct msy_buf *array)
{
    struct msy_schema schema;
    struct msy_policy old;
    meshsync_status status = msy_schema_find(txn, space, name, &schema);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (wanted->ttl_ms != 0 && schema.type != MESHSYNC_REGISTER && schema.type != MESHSYNC_MAP) {
        return MESHSYNC_E_TYPE;
    }
    status = msy_policy_find(txn, space, name, &old);
    if (status == MESHSYNC_E_NOT_FOUND) {
        return wanted->guard_keys == 0 && wanted->ttl_ms == 0 && wanted->history_ms == 0
                   ? MESHSYNC_OK
                   : policy_array(NULL, wanted, array);
    }
    const bool same = status == MESHSYNC_OK && old.guard.keys == wanted->guard_keys &&
                      old.guard.percent == wanted->guard_percent && old.ttl_ms == wanted->ttl_ms &&
                      old.history_ms == wanted->history_ms;
    return status != MESHSYNC_OK || same ? status : policy_array(&old, wanted, array);
}

static meshsync_status policy_write(meshsync_space *space, meshsync_bytes name,
                                    meshsync_bytes array, meshsync_error *error)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    (void)msy_path_append(path, &len, sizeof path, msy_key_name("policy"));
    (void)msy_path_append(path, &len, sizeof path, name);
    const struct msy_intent record = {.type = MSY_INTENT_PUT,
                                      .condition = MESHSYNC_IF_ANY,
                                      .path = {path, len},
                                      .payload = array};
    return msy_admin_write(space, &record, NULL, error);
}

/*
 * Returns true if this device lacks the right to set policies. Normally the writer thread makes
 * this check (replica/access_check.c), so this function is called only if the collection does not
 * exist. A caller that was told only "not found" would create the collection and then still be
 * refused.
 */
static bool policy_refused(meshsync_space *space, struct msy_store_txn *txn)
{
    struct msy_space_row_descriptor row;
    struct msy_perms *perms = NULL;
    const bool version2 =
        msy_access_row(txn, msy_space_in(txn, space->number), &row) == MESHSYNC_OK &&
        row.version >= 2 && !row.joining;
    msy_wipe(&row, sizeof row); /* The row may contain a ticket's secret. */
    if (!version2 || msy_spaces_copy_perms(space->node, txn, msy_space_in(txn, space->number),
                                           &perms) != MESHSYNC_OK) {
        return false;
    }
    const struct msy_rules_answer now = msy_perms_now(perms, space->node->id);
    const bool trusted = msy_perms_lenient(perms) && now.actions == MSY_ACTIONS_ALL;
    msy_perms_free(perms);
    return now.member && now.level >= MSY_RULES_LEVELS && !trusted;
}

meshsync_status msy_policy_set(meshsync_space *space, const char *collection,
                               const meshsync_policy *wanted, meshsync_error *error)
{
    const meshsync_bytes name = msy_key_name(collection);
    struct msy_store_txn *txn = NULL;
    struct msy_buf array;
    meshsync_status status = msy_node_begin_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (wanted->history_ms != 0 && wanted->history_ms != MESHSYNC_HISTORY_ALL) {
        status = msy_compact_allowed(space, txn, NULL, error);
    }
    if (status != MESHSYNC_OK) {
        msy_node_end_read(txn);
        return status;
    }
    msy_buf_init(&array, &space->node->alloc, POLICY_BYTES_MAX);
    status = policy_make(txn, msy_space_in(txn, space->number), name, wanted, &array);
    if (status == MESHSYNC_E_NOT_FOUND &&
        (wanted->guard_keys | wanted->ttl_ms | wanted->history_ms) != 0 &&
        policy_refused(space, txn)) {
        status = MESHSYNC_E_REFUSED;
    }
    msy_node_end_read(txn);
    if (status == MESHSYNC_E_REFUSED || status == MESHSYNC_E_TYPE) {
        (void)msy_fail(error, status, "collection \"%s\": %s", collection,
                       status == MESHSYNC_E_REFUSED
                           ? "this device may not change a policy; ask an administrator"
                           : "only registers and maps support a time to live");
    } else if (status != MESHSYNC_OK) {
        (void)msy_node_collection_failed(status, collection, error);
    } else if (array.len > 0) {
        status = policy_write(space, name, msy_buf_bytes(&array), error);
    }
    msy_buf_fini(&array);
    return status;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Parses and looks up the policy records of collections. */
#include "state/policy_record.h"

#include "base/path_encoding.h"
#include "leaf/control.h"
#include "leaf/lww_order.h"
#include "log/log.h"
#include "wire/msgpack_check.h"

enum { POLICY_FIRST = 2 }; /* Number of retention elements in the record: history and amount. */

static uint64_t policy_history(meshsync_bytes elements)
{
    struct msy_cursor cursor;
    uint64_t kind = 0;
    uint64_t amount = 0;
    msy_cursor_init(&cursor, elements);
    if (!msy_mp_uint(&cursor, &kind) || !msy_mp_uint(&cursor, &amount)) {
        return MESHSYNC_HISTORY_ALL;
    }
    switch (kind) {
    case MSY_HISTORY_UNSET: return 0;
    case MSY_HISTORY_LIVE: return MESHSYNC_HISTORY_LIVE;
    case MSY_HISTORY_SPAN: return amount > 0 ? amount : MESHSYNC_HISTORY_LIVE;
    default: return MESHSYNC_HISTORY_ALL;
    }
}

/* The record is [1, history, amount, ttl ms, guard keys, guard percent, labels]. More elements may
 * follow. */
static bool policy_parse(meshsync_bytes payload, struct msy_policy *policy)
{
    struct msy_cursor cursor;
    meshsync_bytes array;
    meshsync_bytes raw;
    uint64_t version = 0;
    if (!msy_control_array(payload, &array)) {
        return false;
    }
    msy_cursor_init(&cursor, array);
    if (!msy_mp_array(&cursor, &policy->count) || policy->count < 7 ||
        !msy_mp_uint(&cursor, &version) || version != 1) {
        return false;
    }
    const uint8_t *first = cursor.at;
    bool good = true;
    for (uint32_t i = 0; i < POLICY_FIRST && good; i++) {
        good = msy_mp_raw(&cursor, &raw);
    }
    policy->first = msy_bytes(first, (size_t)(cursor.at - first));
    policy->history_ms = policy_history(policy->first);
    good = good && msy_mp_uint(&cursor, &policy->ttl_ms) &&
           msy_mp_uint(&cursor, &policy->guard.keys) &&
           msy_mp_uint(&cursor, &policy->guard.percent);
    policy->last = msy_bytes(cursor.at, msy_cursor_left(&cursor));
    return good;
}

/* Chooses among concurrent records; the last writer wins. Returns E_NOT_FOUND if none is valid. */
static meshsync_status policy_choose(struct msy_store_txn *txn, const struct msy_leaf *leaf,
                                     struct msy_policy *policy)
{
    struct msy_sibling_order best;
    bool found = false;
    for (uint32_t i = 0; i < leaf->entries_count; i++) {
        struct msy_policy one = *policy;
        struct msy_sibling_order order;
        meshsync_bytes payload;
        memset(&order, 0, sizeof order);
        meshsync_status status = msy_control_payload(txn, &leaf->entries[i], &payload);
        if (status == MESHSYNC_OK && leaf->entries_count > 1) {
            status = msy_control_order(txn, &leaf->entries[i], &order);
        }
        if (status != MESHSYNC_OK) {
            return status;
        }
        if (leaf->entries[i].kind == MSY_CONTROL_KIND_VALUE && policy_parse(payload, &one) &&
            (!found || msy_sibling_compare(&order, &best) > 0)) {
            *policy = one;
            policy->lsn = leaf->entries[i].lsn;
            best = order;
            found = true;
        }
    }
    return found ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND;
}

static meshsync_status policy_read(struct msy_store_txn *txn, meshsync_bytes key,
                                   meshsync_bytes value, meshsync_bytes name,
                                   struct msy_policy *policy)
{
    struct msy_leaf leaf;
    struct msy_alloc alloc;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_leaf_init(&leaf, &alloc);
    memset(policy, 0, sizeof *policy);
    memcpy(policy->name, name.data, name.len);
    meshsync_status status = msy_leaf_read(&leaf, key, value);
    if (status == MESHSYNC_OK) {
        status = policy_choose(txn, &leaf, policy);
    }
    msy_leaf_fini(&leaf);
    return status;
}

static meshsync_bytes policy_key(uint8_t key[MSY_KEY_BYTES_MAX], uint32_t space, uint32_t control,
                                 meshsync_bytes name)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    (void)msy_path_append(path, &len, sizeof path, msy_key_name("policy"));
    (void)msy_path_append(path, &len, sizeof path, name);
    return msy_key_state(key, space, control, msy_bytes(path, len));
}

meshsync_status msy_policy_find(struct msy_store_txn *txn, uint32_t space, meshsync_bytes name,
                                struct msy_policy *policy)
{
    uint8_t bytes[MSY_KEY_BYTES_MAX];
    uint32_t control = 0;
    meshsync_bytes value;
    if (name.len == 0 || name.len > MESHSYNC_NAME_BYTES_MAX) {
        return MESHSYNC_E_NOT_FOUND;
    }
    meshsync_status status = msy_control_number(txn, space, msy_bytes(NULL, 0), &control);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const meshsync_bytes key = policy_key(bytes, space, control, name);
    status = msy_store_get(txn, MSY_TABLE_STATE, key, &value);
    return status == MESHSYNC_OK ? policy_read(txn, key, value, name, policy) : status;
}

static meshsync_status policy_read_row(const struct msy_control_row *row, void *out)
{
    return row->name.len > MESHSYNC_NAME_BYTES_MAX
               ? MESHSYNC_E_NOT_FOUND
               : policy_read(row->txn, row->key, row->value, row->name, (struct msy_policy *)out);
}

meshsync_status msy_policy_next(struct msy_store_txn *txn, uint32_t space, meshsync_bytes after,
                                struct msy_policy *policy)
{
    return msy_control_next(txn, space, "policy", after, policy_read_row, policy);
}

meshsync_status msy_policy_next_history(struct msy_store_txn *txn, uint32_t space,
                                        struct msy_policy *policy, uint32_t *collection)
{
    meshsync_status status = MESHSYNC_E_NOT_FOUND;
    while (status == MESHSYNC_E_NOT_FOUND) { /* This loop also skips collections that have no
                                                data. */
        char after[sizeof policy->name];
        memcpy(after, policy->name, sizeof after);
        status = msy_policy_next(txn, space, msy_key_name(after), policy);
        if (status == MESHSYNC_OK) {
            status = policy->history_ms != 0
                         ? msy_control_number(txn, space, msy_key_name(policy->name), collection)
                         : MESHSYNC_E_NOT_FOUND;
        }
    }
    return status;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Filters expired values out of leaves when they are read. */
#include "state/ttl_read_filter.h"

#include "leaf/control.h"
#include "state/merge_rules.h"
#include "wire/value_ttl.h"

meshsync_status msy_leaf_entry_expired(struct msy_store_txn *txn, meshsync_bytes key,
                                       const struct msy_leaf *leaf, uint32_t index, uint64_t now_ms,
                                       bool *expired)
{
    meshsync_bytes payload;
    meshsync_value value;
    *expired = false;
    if (leaf->entries[index].kind != MSY_OP_VALUE) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_control_payload(txn, &leaf->entries[index], &payload);
    meshsync_bytes inner = payload;
    const uint64_t due_ms = status == MESHSYNC_OK ? msy_timed_open(&inner) : 0;
    if (due_ms == 0 || due_ms > now_ms) {
        return status;
    }
    bool outlasts = false;
    (void)msy_value_decode_timed(payload, &value);
    if (msy_value_stamps(payload, &value).len > 0 &&
        (leaf->entries_count > 1 || msy_store_has_excluded(txn))) {
        status = msy_row_hooks.outlasts(txn, key, leaf, index, now_ms, &outlasts);
    }
    *expired = status == MESHSYNC_OK && !outlasts;
    return status;
}

meshsync_status msy_leaf_drop_expired(struct msy_store_txn *txn, meshsync_bytes key,
                                      struct msy_leaf *leaf, uint64_t now_ms)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = leaf->entries_count; i > 0 && status == MESHSYNC_OK; i--) {
        bool expired = false;
        status = msy_leaf_entry_expired(txn, key, leaf, i - 1, now_ms, &expired);
        if (expired) { /* An edit that this value has renewed may now expire as well. */
            msy_leaf_remove(leaf, i - 1);
            i = leaf->entries_count + 1;
        }
    }
    return status;
}

meshsync_status msy_leaf_unexpired(struct msy_store_txn *txn, meshsync_bytes key,
                                   const struct msy_leaf **leaf, uint64_t now_ms,
                                   struct msy_leaf *scratch)
{
    const struct msy_leaf *whole = *leaf;
    meshsync_status status = MESHSYNC_OK;
    if (whole->entries_count == 0 || !msy_store_timed(txn)) {
        return MESHSYNC_OK;
    }
    msy_leaf_reset(scratch);
    scratch->plus = whole->plus;
    scratch->minus = whole->minus;
    scratch->has_counter = whole->has_counter;
    for (uint32_t i = 0; i < whole->resets_count && status == MESHSYNC_OK; i++) {
        status = msy_leaf_add_reset(scratch, &whole->resets[i]);
    }
    for (uint32_t i = 0; i < whole->entries_count && status == MESHSYNC_OK; i++) {
        status = msy_leaf_add(scratch, &whole->entries[i]);
    }
    *leaf = scratch;
    return status == MESHSYNC_OK ? msy_leaf_drop_expired(txn, key, scratch, now_ms) : status;
}

meshsync_status msy_ttl_count_expired(const struct msy_view *view, meshsync_bytes collection,
                                      uint64_t *count)
{
    uint8_t prefix[MSY_KEY_BYTES_MAX];
    struct msy_store_each row = {.txn = view->txn, .table = MSY_TABLE_STATE, .releases = true};
    struct msy_leaf leaf;
    uint32_t number = 0;
    meshsync_status status = msy_control_number(view->txn, view->space, collection, &number);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status; /* No data yet. */
    }
    row.prefix = msy_key_state(prefix, view->space, number, msy_bytes(NULL, 0));
    msy_leaf_init(&leaf, view->alloc);
    while (msy_each_live_leaf(&row)) {
        row.status = msy_leaf_read(&leaf, row.key, row.value);
        if (row.status != MESHSYNC_OK) {
            row.status = msy_store_flag_leaf(view->txn, row.key, row.status);
            continue;
        }
        const uint32_t all = leaf.entries_count;
        row.status = msy_leaf_drop_expired(view->txn, row.key, &leaf, view->now_ms);
        *count += all - leaf.entries_count;
    }
    msy_leaf_fini(&leaf);
    return row.status;
}

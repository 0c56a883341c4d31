/* SPDX-License-Identifier: Apache-2.0 */
/* Iterates over the leaves at and below a path. Keys are read in portions, so that memory stays
 * bounded even for a map with millions of fields. */
#include "replica/leaf_range.h"

enum { RANGE_PORTION_KEYS = 256 };

struct range_portion {
    uint8_t keys[RANGE_PORTION_KEYS][MSY_KEY_BYTES_MAX];
    uint16_t lens[RANGE_PORTION_KEYS];
    uint32_t count;
    bool end;
};

/* Collects the next group of keys that start with `prefix`, beginning at the key `from`. If `skip`
 * is set, `from` itself is omitted. */
static meshsync_status range_collect(struct msy_replica *replica, meshsync_bytes prefix,
                                     meshsync_bytes from, bool skip, struct range_portion *portion)
{
    struct msy_store_each row = {
        .txn = replica->txn, .table = MSY_TABLE_STATE, .prefix = prefix, .from = from};
    portion->count = 0;
    while (msy_each_live_leaf(&row)) {
        if (skip && msy_bytes_equal(row.key, from)) {
            continue;
        }
        memcpy(portion->keys[portion->count], row.key.data, row.key.len);
        portion->lens[portion->count] = (uint16_t)row.key.len;
        portion->count += 1;
        row.status = portion->count == RANGE_PORTION_KEYS ? MESHSYNC_E_END : MESHSYNC_OK;
    }
    portion->end = portion->count < RANGE_PORTION_KEYS;
    return row.status;
}

meshsync_status msy_range_visit(struct msy_replica *replica, meshsync_bytes key, msy_range_fn visit,
                                void *user)
{
    struct msy_ws_leaf *cached = msy_writeset_cached(&replica->set, key);
    bool changed = false;
    meshsync_bytes value;
    meshsync_status status;
    if (cached != NULL) {
        status = visit(user, key, &cached->leaf, &changed);
        if (changed) {
            msy_writeset_mark(&replica->set, cached);
        }
        return status;
    }
    status = msy_store_get(replica->txn, MSY_TABLE_STATE, key, &value);
    if (status != MESHSYNC_OK) {
        return status;
    }
    /* Copy the value, because a write invalidates bytes borrowed from the store. */
    msy_buf_reset(&replica->record);
    status = msy_buf_append(&replica->record, value.data, value.len);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_leaf_read(&replica->scratch_leaf, key, msy_buf_bytes(&replica->record));
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = visit(user, key, &replica->scratch_leaf, &changed);
    if (status != MESHSYNC_OK || !changed) {
        return status;
    }
    return msy_writeset_put(&replica->set, key, &replica->scratch_leaf);
}

static meshsync_status range_walk(struct msy_replica *replica, meshsync_bytes prefix,
                                  struct msy_range_slice *slice, msy_range_fn visit, void *user)
{
    uint8_t from_bytes[MSY_KEY_BYTES_MAX];
    /* Zeroing the keys would take longer than visiting a small range. */
    struct range_portion *portion = msy_resize(replica->alloc, NULL, 0, sizeof *portion);
    meshsync_status status = MESHSYNC_E_NO_MEMORY;
    if (portion == NULL) {
        return status;
    }
    portion->count = 0;
    meshsync_bytes from = prefix;
    bool skip = false;
    if (msy_range_is_paused(slice)) {
        from = msy_bytes(slice->key, slice->len);
        slice->len = 0;
    }
    /* Flush first, so that the scan also finds the leaves that exist only in memory. */
    status = msy_writeset_flush_leaves(&replica->set);
    const uint32_t mark = msy_store_mark(replica->txn);
    do {
        msy_store_release(replica->txn, mark);
        if (status == MESHSYNC_OK) {
            status = range_collect(replica, prefix, from, skip, portion);
        }
        for (uint32_t i = 0; i < portion->count && status == MESHSYNC_OK; i++) {
            if (slice != NULL && slice->left-- == 0) {
                slice->len = portion->lens[i];
                memcpy(slice->key, portion->keys[i], slice->len);
                portion->end = true;
                break;
            }
            status = msy_range_visit(replica, msy_bytes(portion->keys[i], portion->lens[i]), visit,
                                     user);
        }
        if (status == MESHSYNC_OK && portion->count > 0) {
            uint32_t last = portion->count - 1;
            memcpy(from_bytes, portion->keys[last], portion->lens[last]);
            from = msy_bytes(from_bytes, portion->lens[last]);
            skip = true;
        }
    } while (status == MESHSYNC_OK && !portion->end);
    msy_free(replica->alloc, portion, sizeof *portion);
    return status;
}

meshsync_status msy_range_each(struct msy_replica *replica, uint32_t space, uint32_t collection,
                               meshsync_bytes path, msy_range_fn visit, void *user)
{
    uint8_t key[MSY_KEY_BYTES_MAX];
    return range_walk(replica, msy_key_state(key, space, collection, path), NULL, visit, user);
}

meshsync_status msy_range_some(struct msy_replica *replica, meshsync_bytes prefix,
                               struct msy_range_slice *slice, msy_range_fn visit, void *user)
{
    return range_walk(replica, prefix, slice, visit, user);
}

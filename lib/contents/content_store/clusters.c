/* SPDX-License-Identifier: Apache-2.0 */
/* Maps the keys of contents to their clusters. All rows whose keys start with the same *stem* are
 * either under those keys, or in the cluster that a row with the stem as its key names. */
#include "content_store/clusters.h"

enum {
    CLUSTERS_STEM_BYTES = 5,   /* The table, and enough of an id to be nearly unique. */
    CLUSTERS_HEAD_BYTES = 5,   /* The table and be32 number before a key in a cluster. */
    CLUSTERS_RECORDS_MIN = 64, /* Fewer records save less than the second lookup costs. */
    CLUSTERS_ROWS = 128,       /* A new cluster fills a few pages. */
    CLUSTERS_PAGE_RECORDS = 4, /* Contents on one page of a cluster, even with long paths. */
    CLUSTERS_SLOTS = 16384     /* Holds the contents of several batches of a folder. */
};
/* Where the rows of a stem are. Only numbers from CLUSTER_FIRST are stored. */
enum { CLUSTER_UNKNOWN, CLUSTER_NO_ROWS, CLUSTER_NONE, CLUSTER_FIRST };

void msy_cstore_limit_resident(struct msy_cstore *store)
{
    msy_cs_begin(store);
    store->limits_resident = true;
    (void)msy_cs_end(store);
}

static void clusters_count_lookup(struct msy_cstore *store, uint32_t weight)
{
    if (store->limits_resident) {
        msy_store_limit_resident(store->index, &store->resident, weight);
    }
}

static bool clusters_has_stem(meshsync_bytes key)
{
    return key.len >= CLUSTERS_STEM_BYTES && key.data[0] == MSY_CS_CONTENTS;
}

struct msy_cs_slot *msy_cs_slot(struct msy_cstore *store, meshsync_bytes key)
{
    if (store->slots == NULL || key.len <= MSY_CS_ROOT_BYTES || !clusters_has_stem(key)) {
        return NULL;
    }
    struct msy_cs_slot *slot = &store->slots[msy_get_be32(key.data + 1) % CLUSTERS_SLOTS];
    if (memcmp(slot->root, key.data + 1, sizeof slot->root) != 0) {
        memcpy(slot->root, key.data + 1, sizeof slot->root);
        slot->cluster = CLUSTER_UNKNOWN;
        slot->has_record = false;
    }
    return slot;
}

void msy_cs_slots_free(struct msy_cstore *store)
{
    msy_free(store->options.alloc, store->slots, CLUSTERS_SLOTS * sizeof *store->slots);
    store->slots = NULL;
}

void msy_cs_count_change(struct msy_cstore *store, meshsync_bytes key)
{
    const struct msy_cs_slot *slot = msy_cs_slot(store, key);
    const uint32_t cluster = slot != NULL ? slot->cluster : CLUSTER_UNKNOWN;
    if (store->last_record != msy_get_be64(key.data + 1)) {
        store->batch_records++;
        store->batch_neighbours += cluster >= CLUSTER_FIRST && cluster == store->last_cluster;
    }
    store->last_record = msy_get_be64(key.data + 1);
    store->last_cluster = cluster;
}

uint64_t msy_cs_changed_pages(const struct msy_cstore *store)
{
    return store->batch_records - store->batch_neighbours +
           store->batch_neighbours / CLUSTERS_PAGE_RECORDS;
}

static uint32_t clusters_remember(struct msy_cstore *store, meshsync_bytes key, uint32_t cluster)
{
    if (store->slots == NULL && cluster >= CLUSTER_FIRST && !store->options.read_only) {
        /* Without them, lookups are only slower. */
        store->slots = msy_new(store->options.alloc, CLUSTERS_SLOTS * sizeof *store->slots);
    }
    struct msy_cs_slot *slot = msy_cs_slot(store, key);
    if (slot != NULL) {
        slot->cluster = cluster;
    }
    return cluster;
}

static meshsync_bytes clusters_key(uint32_t cluster, meshsync_bytes key, struct msy_cs_key *out)
{
    if (cluster < CLUSTER_FIRST) {
        return key;
    }
    out->data[0] = MSY_CS_CLUSTERS;
    msy_put_be32(out->data + 1, cluster);
    out->len = CLUSTERS_HEAD_BYTES;
    msy_cs_key_add(out, key.data, msy_cs_min(key.len, sizeof out->data - out->len));
    return msy_cs_bytes(out);
}

/* Gets the first row at or after `from` that has the same stem, or returns E_END. */
static meshsync_status clusters_seek(struct msy_store_txn *txn, uint32_t cluster,
                                     meshsync_bytes from, struct msy_store_row *row)
{
    struct msy_cs_key buffer;
    struct msy_store_iter *iter = NULL;
    const meshsync_bytes key = clusters_key(cluster, from, &buffer);
    const size_t head = cluster >= CLUSTER_FIRST ? CLUSTERS_HEAD_BYTES : 0;
    meshsync_status status = msy_store_iter_open(txn, MSY_CS_TABLE, &iter);
    if (status == MESHSYNC_OK) {
        status = msy_store_seek(iter, key, &row->key, &row->value);
        msy_store_iter_close(iter);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (row->key.len < head + CLUSTERS_STEM_BYTES ||
        memcmp(row->key.data, key.data, head + CLUSTERS_STEM_BYTES) != 0) {
        return MESHSYNC_E_END;
    }
    row->key = msy_bytes(row->key.data + head, row->key.len - head);
    return MESHSYNC_OK;
}

/* Reads the first row that has a stem. */
static uint32_t clusters_decode(struct msy_cstore *store, const struct msy_store_row *row)
{
    return row->key.len == CLUSTERS_STEM_BYTES ? msy_get_be32(msy_cs_tail(store, row->value, 4))
                                               : CLUSTER_NONE;
}

static meshsync_status clusters_find(struct msy_cstore *store, struct msy_store_txn *txn,
                                     meshsync_bytes key, uint32_t *cluster)
{
    const struct msy_cs_slot *slot = msy_cs_slot(store, key);
    struct msy_store_row row;
    *cluster = slot != NULL ? slot->cluster : CLUSTER_UNKNOWN;
    clusters_count_lookup(store, 1);
    if (*cluster != CLUSTER_UNKNOWN || !clusters_has_stem(key)) {
        return MESHSYNC_OK;
    }
    const meshsync_bytes stem = {key.data, CLUSTERS_STEM_BYTES};
    uint32_t *recent = store->recent_clusters;
    meshsync_status status = MESHSYNC_E_END;
    /* Their pages are mapped and cached, unlike that of the stem. */
    for (size_t i = 0; i < 2 && status == MESHSYNC_E_END; i++) {
        *cluster = recent[i];
        status = *cluster >= CLUSTER_FIRST ? clusters_seek(txn, *cluster, stem, &row) : status;
    }
    if (status == MESHSYNC_E_END) {
        clusters_count_lookup(store, MSY_RESIDENT_RANDOM);
        status = clusters_seek(txn, CLUSTER_NONE, stem, &row);
        *cluster = status == MESHSYNC_OK ? clusters_decode(store, &row) : CLUSTER_NO_ROWS;
    }
    if ((status != MESHSYNC_OK && status != MESHSYNC_E_END) || !msy_cs_ok(store)) {
        return msy_cs_ok(store) ? status : store->status;
    }
    if (*cluster != recent[0] || *cluster < CLUSTER_FIRST) {
        recent[1] = recent[0];
        recent[0] = *cluster;
    }
    (void)clusters_remember(store, key, *cluster);
    return MESHSYNC_OK;
}

meshsync_status msy_cs_synced_get(struct msy_cstore *store, meshsync_bytes key,
                                  meshsync_bytes *value)
{
    struct msy_cs_key buffer;
    uint32_t cluster;
    const meshsync_status status = clusters_find(store, store->txn, key, &cluster);
    if (status != MESHSYNC_OK || cluster == CLUSTER_NO_ROWS) {
        return status != MESHSYNC_OK ? status : MESHSYNC_E_NOT_FOUND;
    }
    return msy_store_get(store->txn, MSY_CS_TABLE, clusters_key(cluster, key, &buffer), value);
}

meshsync_status msy_cs_synced_seek(struct msy_cstore *store, meshsync_bytes prefix,
                                   meshsync_bytes from, struct msy_store_row *row)
{
    uint32_t cluster;
    meshsync_status status = clusters_find(store, store->txn, from, &cluster);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (cluster >= CLUSTER_FIRST) {
        status = clusters_seek(store->txn, cluster, from, row);
        if (status != MESHSYNC_E_END || clusters_has_stem(prefix)) {
            return status;
        }
    }
    status = msy_store_seek(store->iter, from, &row->key, &row->value);
    if (status == MESHSYNC_OK && !clusters_has_stem(prefix) && clusters_has_stem(row->key) &&
        (cluster = clusters_decode(store, row)) >= CLUSTER_FIRST) {
        clusters_count_lookup(store, MSY_RESIDENT_RANDOM);
        status = clusters_seek(store->txn, cluster, row->key, row);
        if (status == MESHSYNC_OK) {
            (void)clusters_remember(store, row->key, cluster);
        }
        return status == MESHSYNC_E_END ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    return status;
}

meshsync_status msy_cs_synced_next(struct msy_cstore *store, meshsync_bytes prefix,
                                   struct msy_store_row *row)
{
    struct msy_cs_key after = {0};
    if (!clusters_has_stem(row->key)) {
        return msy_store_next(store->iter, &row->key, &row->value);
    }
    if (row->key.len >= sizeof after.data - CLUSTERS_HEAD_BYTES) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    msy_cs_key_add(&after, row->key.data, row->key.len);
    return msy_cs_synced_seek(store, prefix, msy_bytes(after.data, after.len + 1), row);
}

/* Writes a row. If it is the first of its stem, it goes to the cluster `fresh`. */
static meshsync_status clusters_write(struct msy_cstore *store, struct msy_store_txn *txn,
                                      const struct msy_memtable_row *row, uint32_t fresh)
{
    const meshsync_bytes stem = {row->key.data, CLUSTERS_STEM_BYTES};
    struct msy_cs_key buffer;
    struct msy_store_row other;
    uint32_t cluster;
    meshsync_status status = clusters_find(store, txn, row->key, &cluster);
    const bool is_first = cluster == CLUSTER_NO_ROWS && !row->del;
    cluster = is_first ? clusters_remember(store, row->key, fresh) : cluster;
    const meshsync_bytes key = clusters_key(cluster, row->key, &buffer);
    if (status == MESHSYNC_OK) {
        status = row->del ? msy_store_del(txn, MSY_CS_TABLE, key)
                          : msy_store_put(txn, MSY_CS_TABLE, key, row->value, MSY_PUT_ANY);
    }
    if (status != MESHSYNC_OK || cluster < CLUSTER_FIRST) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    if (is_first) {
        clusters_count_lookup(store, MSY_RESIDENT_RANDOM);
        return msy_store_put(txn, MSY_CS_TABLE, stem, msy_bytes(key.data + 1, 4), MSY_PUT_ANY);
    }
    if (row->del && (status = clusters_seek(txn, cluster, stem, &other)) == MESHSYNC_E_END) {
        (void)clusters_remember(store, row->key, CLUSTER_NO_ROWS);
        return msy_store_del(txn, MSY_CS_TABLE, stem);
    }
    return status;
}

meshsync_status msy_cs_synced_write(struct msy_cstore *store, struct msy_store_txn *txn)
{
    const bool is_large = store->batch_records >= CLUSTERS_RECORDS_MIN;
    struct msy_memtable_row row;
    meshsync_status status = MESHSYNC_OK;
    bool has_row = msy_memtable_find(store->batch, MSY_MEMTABLE_NEWEST, MSY_CS_TABLE,
                                     MSY_MOVE_FIRST, msy_bytes(NULL, 0), &row);
    while (has_row && status == MESHSYNC_OK) {
        status =
            clusters_has_stem(row.key) ? status : clusters_write(store, txn, &row, CLUSTER_NONE);
        has_row = msy_memtable_next(store->batch, MSY_MEMTABLE_NEWEST, &row);
    }
    /* The rows of contents follow in the order of their use, which is that of their pages. */
    struct msy_memtable_row written = {0};
    for (uint32_t count = 0;
         status == MESHSYNC_OK && msy_memtable_next_written(store->batch, &written);) {
        if (clusters_has_stem(written.key) &&
            msy_memtable_get(store->batch, MSY_MEMTABLE_NEWEST, MSY_CS_TABLE, written.key, &row) &&
            row.entry == written.entry) {
            store->meta.counter += is_large && count++ % CLUSTERS_ROWS == 0;
            /* Any contents may share a cluster, so its number can wrap. */
            const uint32_t fresh = CLUSTER_FIRST + (uint32_t)(store->meta.counter & INT32_MAX);
            status = clusters_write(store, txn, &row, is_large ? fresh : CLUSTER_NONE);
        }
    }
    return status;
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Access to the synced rows of the index. The keys of contents are hashes, so each update would
 * read and rewrite a page of its own. Contents that enter the index together are usually used
 * together, and are therefore stored next to each other, in a *cluster*. Callers see the same keys
 * in the same order, wherever the rows are. These functions run inside an operation.
 */
#ifndef MSY_CONTENT_STORE_CLUSTERS_H
#define MSY_CONTENT_STORE_CLUSTERS_H

#include "content_store/index.h"
#include "store/memtable.h"

#define MSY_CS_TABLE MSY_TABLE_NAMES

/* What a writing store with clusters remembers of a content that it has used recently. */
struct msy_cs_slot {
    uint32_t cluster;
    uint8_t root[MSY_CS_ROOT_BYTES];
    bool has_record;
    uint8_t record_len; /* 0 for an unknown content. */
    uint8_t record[49]; /* The latest one, synced or not. Few are longer. */
};
/* Returns the slot for a key of MSY_CS_CONTENTS, or NULL. Another content may lose it. */
struct msy_cs_slot *msy_cs_slot(struct msy_cstore *store, meshsync_bytes key);
void msy_cs_slots_free(struct msy_cstore *store);
/* Counts a record that the batch changes. */
void msy_cs_count_change(struct msy_cstore *store, meshsync_bytes key);
/* Estimates how many pages of a large index those records are on. */
uint64_t msy_cs_changed_pages(const struct msy_cstore *store);

meshsync_status msy_cs_synced_get(struct msy_cstore *store, meshsync_bytes key,
                                  meshsync_bytes *value);
/* Moves store->iter to the first row at or after `from`, or to the one after `row`. Once no row has
 * `prefix`, the result is E_END or any later key. */
meshsync_status msy_cs_synced_seek(struct msy_cstore *store, meshsync_bytes prefix,
                                   meshsync_bytes from, struct msy_store_row *row);
meshsync_status msy_cs_synced_next(struct msy_cstore *store, meshsync_bytes prefix,
                                   struct msy_store_row *row);
/* Writes the batch. Unless the transaction then commits, call msy_cs_slots_free(). */
meshsync_status msy_cs_synced_write(struct msy_cstore *store, struct msy_store_txn *txn);

#endif

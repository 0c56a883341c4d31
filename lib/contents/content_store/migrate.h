/* SPDX-License-Identifier: Apache-2.0 */
/* Converts a content store between the formats of releases 0.3 and 0.4. Each function can be
 * interrupted and repeated. Only msy_cstore_join_for_now() allows other threads in the store. */
#ifndef MSY_CONTENT_STORE_MIGRATE_H
#define MSY_CONTENT_STORE_MIGRATE_H

#include "content_store/content_store.h"

struct msy_cstore_features {
    bool has_pieces, has_cold_index;
};
/* Examines the directory of a closed store, without its key. Returns 0 or an errno value. */
int msy_cstore_peek(const char *path, struct msy_cstore_features *features);

struct msy_cstore_join_cost {
    uint64_t disk_bytes;    /* To be written. */
    uint64_t reserve_bytes; /* What the store keeps free on its disk. */
    uint64_t budget_bytes;  /* In use afterwards, without the cache. */
};
/* Reads all split contents. Returns E_NOT_FOUND if one is damaged. */
meshsync_status msy_cstore_measure_join(struct msy_cstore *store,
                                        struct msy_cstore_join_cost *cost);
/* Gives every split content its own bytes, and deletes all pieces. Evicts nothing. */
meshsync_status msy_cstore_join_all(struct msy_cstore *store);
/* The same, but only into free space, and the contents become candidates for splitting again. */
meshsync_status msy_cstore_join_for_now(struct msy_cstore *store);
/* Makes the old versions candidates for splitting again. */
meshsync_status msy_cstore_propose_all(struct msy_cstore *store);
/* Removes what remains of a cold tier that has no objects. */
meshsync_status msy_cstore_cold_disable(struct msy_cstore *store);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the collections that a digest covers, without visiting dropped tables. */
#ifndef MSY_STATE_COLLECTION_LIST_H
#define MSY_STATE_COLLECTION_LIST_H

#include "store/store.h"

/* Set the first three members, and zero the others. */
struct msy_collection_list {
    struct msy_alloc *alloc;
    struct msy_store_txn *txn;
    uint32_t space;
    struct msy_listed_collection {
        meshsync_bytes name; /* Borrowed from the transaction. */
        uint32_t number;
    } * items;
    uint32_t count, cap;
};

meshsync_status msy_collection_list_add(struct msy_collection_list *list, uint32_t number);
/* Adds the collections that have live values. The list is then sorted by name, without repeats. */
meshsync_status msy_collection_list_finish(struct msy_collection_list *list);
void msy_collection_list_fini(struct msy_collection_list *list);

#endif

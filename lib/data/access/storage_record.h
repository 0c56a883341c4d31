/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the storage of a space, from its control record "storage" and from this node's local rows
 * (docs/internals/storage-log.md). `first` is the first number of the space. */
#ifndef MSY_ACCESS_STORAGE_RECORD_H
#define MSY_ACCESS_STORAGE_RECORD_H

#include "access/relay_record.h"

struct msy_storage_place {
    char url[MSY_TICKET_ADDRESS_BYTES_MAX];       /* Empty if there is no storage. */
    char local_url[MSY_TICKET_ADDRESS_BYTES_MAX]; /* Where this node finds it. */
};

/* MSY_STORAGE_ROW_TICKET is an invitation's seed, or zeros, and then the last known URL.
 * MSY_STORAGE_ROW_LOCATION is a struct msy_storage_place. */

/* Appends the array of a control record. */
meshsync_status msy_storage_record_write(const char *url, const char *label, struct msy_buf *out);
bool msy_storage_record_read(meshsync_bytes payload, const char *label,
                             char url[MSY_TICKET_ADDRESS_BYTES_MAX]);
/* Stores the storage that a ticket names, if any, and the seed that opens its keys. */
meshsync_status msy_storage_remember(struct msy_store_txn *txn, uint32_t first,
                                     const struct msy_ticket *ticket);
/* Returns false, at little cost, if the space certainly never had a storage. */
bool msy_storage_mentioned(struct msy_alloc *alloc, struct msy_store_txn *txn, uint32_t first);
/* `perms` is NULL if the space has none. */
meshsync_status msy_storage_url_of(struct msy_store_txn *txn, uint32_t first,
                                   struct msy_perms *perms, struct msy_storage_place *place);

/* In place of a row, marks an MSY_REPLICA_RELAY event that precedes changes from a storage.
 * The storage's Unix time follows as be64 ms, or 0 if it is unknown. */
enum { MSY_STORAGE_TIME = 129, MSY_STORAGE_TIME_BYTES = 1 + 8 };

#endif

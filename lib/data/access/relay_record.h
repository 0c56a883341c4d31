/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the mailbox of a space, from its control record "relay" and from this node's local rows
 * (docs/internals/relay.md). */
#ifndef MSY_ACCESS_RELAY_RECORD_H
#define MSY_ACCESS_RELAY_RECORD_H

#include "access/permissions_snapshot.h"
#include "secure/ticket_format.h"

/* Where a mailbox is. Unused bytes are zero, and an empty address means that there is none. */
struct msy_relay_place {
    char address[MSY_TICKET_ADDRESS_BYTES_MAX];
    uint8_t relay_key[32];
    uint8_t id[MSY_TICKET_MAILBOX_BYTES];
};

/* The local rows of a space. The first two begin with a place. */
enum msy_relay_row {
    MSY_RELAY_ROW_TICKET = 1, /* From the last ticket. A mailbox ticket's secret follows. */
    MSY_RELAY_ROW_LEDGER = 2, /* See courier/ledger.h. */
    /* See access/storage_record.h. */
    MSY_STORAGE_ROW_TICKET = 3,
    MSY_STORAGE_ROW_LOCATION = 4,
    MSY_STORAGE_ROW_LEDGER = 5,
    MSY_STORAGE_ROW_OUTCOME = 6,
    MSY_STORAGE_ROW_FILES = 7
};

/* In place of a row, marks an MSY_REPLICA_RELAY event that reports this device's refusal. */
enum { MSY_RELAY_REFUSAL = 0 };
/* The same for one after which all redactions in the log must be proven again. */
enum { MSY_RELAY_DOUBT = 128 };

/* True if both are the same mailbox, at whichever address. */
bool msy_relay_place_same(const struct msy_relay_place *a, const struct msy_relay_place *b);
meshsync_status msy_relay_place_write(const struct msy_relay_place *place, struct msy_buf *out);
bool msy_relay_place_read(struct msy_cursor *in, struct msy_relay_place *place);
/* Appends the array of a control record. */
meshsync_status msy_relay_record_write(const struct msy_relay_place *place, const char *label,
                                       struct msy_buf *out);

/* Finds the last record of this name that an administrator wrote and that `accepts`. *payload is
 * empty if there is none. */
meshsync_status msy_route_record(struct msy_store_txn *txn, uint32_t space, struct msy_perms *perms,
                                 const char *name,
                                 bool (*accepts)(meshsync_bytes payload, const char *label),
                                 meshsync_bytes *payload);

/* In these functions, `first` is the first number of the space (log/space_copy.h). */

/* A missing or damaged row is empty, and an empty value deletes the row. */
meshsync_status msy_relay_row_get(struct msy_store_txn *txn, uint32_t first, enum msy_relay_row row,
                                  meshsync_bytes *value);
meshsync_status msy_relay_row_put(struct msy_store_txn *txn, uint32_t first, enum msy_relay_row row,
                                  meshsync_bytes value);
/* Stores the mailbox that a space's ticket names, if any. */
meshsync_status msy_relay_remember(struct msy_alloc *alloc, struct msy_store_txn *txn,
                                   uint32_t first, const struct msy_ticket *ticket);
/* Returns false if the space certainly never had a relay. It is cheap, and allocates nothing in
 * that case. */
bool msy_relay_mentioned(struct msy_alloc *alloc, struct msy_store_txn *txn, uint32_t first);
/* Sets *joining for a founder that joins again and has yet to get the space. Unlike other devices,
 * it is a member at once. `perms` may be NULL. */
meshsync_status msy_relay_founder_joins(struct msy_store_txn *txn, uint32_t space,
                                        struct msy_perms *perms, bool *joining);
/* Gets the mailbox that the space uses now. `perms` is NULL for a version 1 space. *recorded is
 * false if only a local row names it. */
meshsync_status msy_relay_place_of(struct msy_store_txn *txn, uint32_t first,
                                   struct msy_perms *perms, struct msy_relay_place *place,
                                   bool *recorded);

#endif

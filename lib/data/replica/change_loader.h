/* SPDX-License-Identifier: Apache-2.0 */
/* Verifies, copies and parses a change of the log in slices, which may span transactions. */
#ifndef MSY_REPLICA_CHANGE_LOADER_H
#define MSY_REPLICA_CHANGE_LOADER_H

#include "log/log.h"
#include "wire/change_slice.h"

struct msy_loader {
    struct msy_record_check check;
    struct msy_parsing parsing;
    bool parsed;
    struct msy_buf bytes;
    struct msy_change change; /* Borrows from `bytes`, so writes to the store leave it valid. */
};

void msy_loader_init(struct msy_loader *loader, struct msy_alloc *alloc);
void msy_loader_fini(struct msy_loader *loader);
/* Reads the record at `lsn`, and does one slice of loading its change, unless that is loaded
 * already or is a stub. Returns E_BUSY while slices remain, and E_STORE_CORRUPT for a missing
 * record. */
meshsync_status msy_loader_slice(struct msy_loader *loader, struct msy_store_txn *txn, uint64_t lsn,
                                 struct msy_record *record);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the starts of long changes during a replay of an encrypted store. A pass that needs one op
 * of such a change then decrypts one page instead of two. */
#ifndef MSY_VERIFY_CHANGE_STARTS_H
#define MSY_VERIFY_CHANGE_STARTS_H

#include "log/log.h"

struct msy_starts {
    struct msy_buf bytes;
    struct msy_start *items; /* Owned. Ascending by LSN. */
    uint32_t count, cap;
};

void msy_starts_init(struct msy_starts *starts, struct msy_alloc *alloc);
void msy_starts_fini(struct msy_starts *starts);
/* Like msy_history_record_head(), for a caller that needs only the hash, all.len and the first
 * `len` bytes of the change. They may predate a rewrite, and last until the next call. */
meshsync_status msy_starts_read(struct msy_starts *starts, struct msy_store_txn *txn, uint64_t lsn,
                                uint32_t len, struct msy_record *record);

#endif

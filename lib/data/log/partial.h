/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the received beginnings of large messages, so that a transfer continues with any peer and
 * after a restart (docs/internals/fragments.md). The replica writes the rows and sync reads them.
 * They are only a cache, so damaged rows count as absent. `space` is the number of a copy. */
#ifndef MSY_LOG_PARTIAL_H
#define MSY_LOG_PARTIAL_H

#include "log/schema.h"
#include "wire/message_fragment.h"

enum {
    MSY_NAME_ROW_PARTIAL = 40, /* -> the list; id, be32 offset -> bytes */
    /* Limits for one space, at which the oldest payload is deleted. They let a hub receive from
     * many devices at once. */
    MSY_PARTIALS_MAX = 256,
    MSY_PARTIAL_BYTES_MAX = 64 << 20
};

/* An entry of the list, as it is stored. */
struct msy_partial {
    struct msy_resume_mark mark;
    uint8_t sender[4];   /* The start of its device key. */
    uint8_t saved_ms[8]; /* be64 Unix time */
};

/* The start of a PARTIAL event of the replica. The last bytes that `entry` describes follow. */
struct msy_partial_event {
    struct msy_partial entry;
    uint32_t copy; /* The space's copy, and the end of the log, when the transfer began. */
    uint64_t lsn;
};

/* Gets the entries, newest first, borrowed from `txn`. */
meshsync_status msy_partial_list(struct msy_store_txn *txn, uint32_t space,
                                 const struct msy_partial **list, uint32_t *count);
/* Appends up to mark->len stored bytes of a payload to `out`. */
meshsync_status msy_partial_read(struct msy_store_txn *txn, uint32_t space,
                                 const struct msy_resume_mark *mark, struct msy_buf *out);
/* Stores `tail`, the last bytes that `entry` describes, unless the bytes before it are missing. An
 * entry of length 0 deletes the payload. */
meshsync_status msy_partial_write(struct msy_store_txn *txn, struct msy_alloc *alloc,
                                  uint32_t space, const struct msy_partial *entry,
                                  meshsync_bytes tail);
meshsync_status msy_partial_clear(struct msy_store_txn *txn, uint32_t space);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Maps between the numbers of a space. Installing a signed snapshot builds a hidden copy of the
 * space under a new local number, and then swaps it in. The space's first number remains its
 * identity in handles, cursors, and the events and effects of the replica. Rows and log records
 * carry the number of their copy, which is also what msy_history_next_space() returns.
 */
#ifndef MSY_LOG_SPACE_COPY_H
#define MSY_LOG_SPACE_COPY_H

#include "log/schema.h"

/* Where a copy comes from. */
struct msy_space_origin {
    uint32_t first;    /* First number of the space. */
    uint64_t swap_lsn; /* Last LSN of the log when the copy was swapped in. Its records up to this
                          LSN were installed or carried over, and are not new. It is 0 for the first
                          copy and for a hidden one. */
};

/* Gets the number under which `txn` sees the data of a space. The result is `first` if the space
 * was never installed or is unknown. Reads nothing in a store that was never compacted. */
meshsync_status msy_space_copy(struct msy_store_txn *txn, uint32_t first, uint32_t *number);
/* Like msy_space_copy(), for use in an argument list. If the read fails, so does every later read
 * in `txn`. The number of the current copy maps to itself. */
uint32_t msy_space_in(struct msy_store_txn *txn, uint32_t first);
/* The inverse of msy_space_copy(). */
meshsync_status msy_space_first(struct msy_store_txn *txn, uint32_t number, uint32_t *first);
meshsync_status msy_space_origin(struct msy_store_txn *txn, uint32_t number,
                                 struct msy_space_origin *origin);
/* Reads the descriptor of a copy, which may be hidden. Returns E_NOT_FOUND if there is none. */
meshsync_status msy_space_descriptor(struct msy_store_txn *txn, uint32_t number,
                                     struct msy_space_row_descriptor *row);

/* Stores the origin of a copy. If origin->swap_lsn is not 0, the copy becomes the current one. */
meshsync_status msy_space_set_origin(struct msy_store_txn *txn, uint32_t number,
                                     const struct msy_space_origin *origin);
/* Deletes the mapping of an erased space. */
meshsync_status msy_space_unmap(struct msy_store_txn *txn, uint32_t first);

/* Row types in the SPACES table (enum msy_space_row). */
#define MSY_SPACE_ROW_ORIGIN ((enum msy_space_row)8) /* be32 first number, be64 LSN of the swap. */
/* The descriptor of a hidden copy. Under this type, msy_history_next_space() skips it. */
#define MSY_SPACE_ROW_HIDDEN ((enum msy_space_row)9)

#endif

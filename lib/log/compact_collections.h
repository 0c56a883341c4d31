/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Where collections keep different histories, each of these has a floor of its own, and all others
 * have one together. An op kills only in its collection, so they move independently. The floor of
 * the space (log/compact_watermark.h) is the highest of them: before it anything may be missing.
 */
#ifndef MSY_LOG_COMPACT_COLLECTIONS_H
#define MSY_LOG_COMPACT_COLLECTIONS_H

#include "log/compact_watermark.h"

/* In place of the local number of a collection. */
#define MSY_FLOORS_OTHERS UINT32_C(0)    /* All that have no floor of their own. */
#define MSY_FLOORS_ALL UINT32_MAX        /* The highest floor. */
#define MSY_FLOORS_ANY (UINT32_MAX - 1U) /* The lowest one. */

/* The floor that holds for a collection. Its `dead` means nothing. */
meshsync_status msy_floors_read(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                                struct msy_floor *floor);
/* Has a collection a floor of its own? For MSY_FLOORS_OTHERS: has any? */
meshsync_status msy_floors_has(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                               bool *has);
/* The first floor of its own from *collection on. E_END. */
meshsync_status msy_floors_next(struct msy_store_txn *txn, uint32_t space, uint32_t *collection,
                                struct msy_floor *floor);
/* A number that grows whenever a floor of the space moves. */
meshsync_status msy_floors_moves(struct msy_store_txn *txn, uint32_t space, uint64_t *moves);

/* Gives a collection a floor of its own, at the place of that which held for it. */
meshsync_status msy_floors_divide(struct msy_store_txn *txn, uint32_t space, uint32_t collection);
/* Moves the floor of a collection that has one, or of the others, and that of the space with it. */
meshsync_status msy_floors_move(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                                const struct msy_floor *floor);
/* No collection can be read at versions before `past` any more. */
meshsync_status msy_floors_raise(struct msy_store_txn *txn, uint32_t space, uint64_t past,
                                 uint64_t hlc);

#endif

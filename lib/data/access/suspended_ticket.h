/* SPDX-License-Identifier: Apache-2.0 */
/* Suspends the tickets whose withdrawal a restore or repair may have lost. Every route consults
 * this before it admits a newcomer. It never affects which changes are authorized. */
#ifndef MSY_ACCESS_SUSPENDED_TICKET_H
#define MSY_ACCESS_SUSPENDED_TICKET_H

#include "access/permissions_cache.h"

/* Sets *suspended if the ticket predates a restore or repair of this node, which has not caught up
 * since. An unknown ticket is not suspended. */
meshsync_status msy_ticket_suspended(struct msy_perms_cache *cache, struct msy_store_txn *txn,
                                     uint32_t space, const uint8_t key[32], bool *suspended);

#endif

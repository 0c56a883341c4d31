/* SPDX-License-Identifier: Apache-2.0 */
/* The list of a space's latest access changes, with which a permission snapshot catches up without
 * a search. The writer stores it in a local row, which earlier releases ignore. */
#ifndef MSY_ACCESS_RECENT_CHANGES_H
#define MSY_ACCESS_RECENT_CHANGES_H

#include "store/store.h"

enum { MSY_NAME_ROW_ACCESS_RECENT = 56 };
enum { MSY_ACCESS_RECENT_MAX = 32 }; /* A snapshot that is further behind is built again. */

struct msy_access_recent {
    /* Ascending. Since the first of these changes, nothing else has affected permissions. */
    uint64_t lsns[MSY_ACCESS_RECENT_MAX];
    uint32_t count;
    uint8_t member[32]; /* The node's own device if it is a member, or else zeros. */
};

void msy_access_recent_add(struct msy_access_recent *recent, uint64_t lsn);
/* `stamp` is the new value of MSY_SPACE_ROW_ACCESS. */
meshsync_status msy_access_recent_save(const struct msy_access_recent *recent,
                                       struct msy_store_txn *txn, uint32_t space, uint64_t stamp);
/* Yields zeros if the row is missing, unreadable or out of date. */
void msy_access_recent_load(struct msy_access_recent *recent, struct msy_store_txn *txn,
                            uint32_t space);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* Whether a writable store on disk can still keep its commits. */
#ifndef MSY_STORE_HEALTH_H
#define MSY_STORE_HEALTH_H

#include "store/store.h"

/* In the order of severity. */
enum msy_health {
    MSY_HEALTH_GOOD,
    MSY_HEALTH_DISK_FAILING, /* Each write and flush tries to resume. All later states are final. */
    MSY_HEALTH_BROKEN,
    MSY_HEALTH_JOURNAL_LOST,
    MSY_HEALTH_FILES_LOST,
    MSY_HEALTH_OVERWRITTEN /* Reads fail too. */
};

/* True if the folder may now hold another store, so that nothing may be written there. */
static inline bool msy_health_is_lost(enum msy_health health)
{
    return health >= MSY_HEALTH_JOURNAL_LOST;
}

/* Checks the store's files, unless a write is doing so. Safe on any thread. Accepts NULL. */
enum msy_health msy_store_health(struct msy_store *store);
/* True if nothing is at the path of the store's folder. Safe on any thread. Accepts NULL. */
bool msy_store_is_moved(struct msy_store *store);
/* Returns E_IO with the cause and the remedy, or OK. `what` names the store, as in "the store". */
meshsync_status msy_health_explain(enum msy_health health, const char *what, meshsync_error *error);

#endif

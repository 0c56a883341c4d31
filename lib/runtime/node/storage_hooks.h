/* SPDX-License-Identifier: Apache-2.0 */
/* How an open node calls lib/routes/storage, which lies above it. */
#ifndef MSY_NODE_STORAGE_HOOKS_H
#define MSY_NODE_STORAGE_HOOKS_H

#include <meshsync/erase.h>

#include "base/deadline.h"
#include "node/courier_hooks.h"

/* Why a call visits the storage. */
enum msy_storage_errand {
    MSY_STORAGE_AFTER_REVOKING,
    MSY_STORAGE_AFTER_INVITING,
    MSY_STORAGE_AFTER_DECIDING,
    MSY_STORAGE_AFTER_ERASING
};

struct msy_storage_hooks {
    /* Reports the effects of a batch. Never blocks. */
    void (*changed)(meshsync_node *node, const struct msy_replica_effects *effects);
    /* Visits each storage on this thread, and describes the visits like exchanges with relays. */
    void (*round)(meshsync_node *node, const struct msy_deadline *deadline, uint64_t bytes_max,
                  struct msy_relay_round *round);
    /* True if the space has a storage, which has all changes of this node. */
    bool (*has_all)(meshsync_space *space);
    /* Uploads all that the storage lacks. Returns E_NOT_FOUND, and writes no error, without one. */
    meshsync_status (*deliver)(meshsync_space *space, meshsync_error *error);
    /* Downloads the files that only the storage has, or fails. It takes a public handle. */
    meshsync_status (*evacuate)(meshsync_space *space, meshsync_error *error);
    /* Gets the URL for tickets, or "". */
    meshsync_status (*url)(meshsync_space *space, char url[MSY_TICKET_ADDRESS_BYTES_MAX],
                           meshsync_error *error);
    /* Applies the changes that wait in the space's storage. Returns E_END if it has none. */
    meshsync_status (*fetch)(meshsync_space *space, meshsync_error *error);
    /* Visits the space's storage, if it has one. A failure raises an alarm. */
    void (*errand)(meshsync_space *space, enum msy_storage_errand errand);
    /* The same, but returns the failure. */
    meshsync_status (*publish)(meshsync_space *space, enum msy_storage_errand errand,
                               meshsync_error *error);
    /* The same if an erasure is pending there, but returns the failure and fills the report. */
    meshsync_status (*erase)(meshsync_space *space, meshsync_erase_report *report,
                             meshsync_error *error);
};
extern const struct msy_storage_hooks msy_storage_hooks;

#endif

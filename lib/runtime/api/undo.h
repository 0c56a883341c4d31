/* SPDX-License-Identifier: Apache-2.0 */
/* Runs an undo. Tables add a last step, so meshsync_undo() itself is in lib/tables/table. */
#ifndef MSY_API_UNDO_H
#define MSY_API_UNDO_H

#include <meshsync/undo.h>
#include <meshsync/write.h>

#include "undo/undo.h"

/* An undo that has selected its changes. */
struct msy_undone {
    meshsync_space *space; /* The object, not the application's handle. */
    const meshsync_undo_selection *selection;
    bool (*includes)(const void *user, uint64_t lsn); /* True for a change that was undone. */
    const void *user;
};

struct msy_undo_hooks {
    const struct msy_undo_row_hooks *rows; /* Their user is the space object. */
    /* Adds writes to the transaction object of one step, and counts what they revert. */
    meshsync_status (*extend)(const struct msy_undone *undone, meshsync_txn *txn, uint64_t *count,
                              meshsync_error *error);
    /* Runs after a successful undo that is not a dry run. */
    meshsync_status (*finish)(const struct msy_undone *undone, meshsync_error *error);
};

/* Like meshsync_undo(). `hooks` may be NULL. */
meshsync_status msy_api_undo(meshsync_space *space, const meshsync_undo_selection *selection,
                             const struct msy_undo_hooks *hooks, meshsync_undo_report *report,
                             meshsync_error *error);

#endif

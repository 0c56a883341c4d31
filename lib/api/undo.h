/* SPDX-License-Identifier: Apache-2.0 */
/* Runs an undo. Tables add a last step, so meshsync_undo() itself is in lib/table. */
#ifndef MSY_API_UNDO_H
#define MSY_API_UNDO_H

#include <meshsync/undo.h>

#include <stdbool.h>

/* An undo that has committed all its steps. */
struct msy_undone {
    meshsync_space *space; /* The object, not the application's handle. */
    const meshsync_undo_selection *selection;
    bool (*includes)(const void *user, uint64_t lsn); /* True for a change that was undone. */
    const void *user;
};

typedef meshsync_status (*msy_undone_fn)(const struct msy_undone *undone, meshsync_error *error);

/* Like meshsync_undo(). Calls `finish` after a successful undo that is not a dry run. */
meshsync_status msy_api_undo(meshsync_space *space, const meshsync_undo_selection *selection,
                             msy_undone_fn finish, meshsync_undo_report *report,
                             meshsync_error *error);

#endif

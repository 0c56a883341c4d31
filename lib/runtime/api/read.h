/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers that begin and end a public call on a snapshot. */
#ifndef MSY_API_READ_H
#define MSY_API_READ_H

#include "api/check_arguments.h"

/* Looks up a snapshot handle and marks the snapshot as in use. Returns E_STATE if another call is
 * using it. */
meshsync_status msy_read_acquire(const meshsync_snapshot *handle, meshsync_snapshot **snapshot,
                                 meshsync_error *error);
/* Marks a snapshot as in use, on behalf of a function that cannot return an error. If the snapshot
 * is already in use, logs a warning and returns false. */
bool msy_read_acquire_or_warn(meshsync_snapshot *snapshot, const char *what);
/* Marks the snapshot as no longer in use, and returns `status`. */
meshsync_status msy_read_release(meshsync_snapshot *snapshot, meshsync_status status);
/* Checks the snapshot's age and the collection's name, and stores the name in *name. */
meshsync_status msy_read_enter(meshsync_snapshot *snapshot, const char *collection,
                               meshsync_bytes *name, meshsync_error *error);

#endif

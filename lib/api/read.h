/* SPDX-License-Identifier: Apache-2.0 */
/* How calls on a snapshot begin and end, for the files of this folder that read. */
#ifndef MSY_API_READ_H
#define MSY_API_READ_H

#include "api/check.h"

/* Begins every call on a snapshot. E_STATE: another call is using it. */
meshsync_status msy_read_take(const meshsync_snapshot *handle, meshsync_snapshot **snapshot,
                              meshsync_error *error);
/* The same for functions that return no error: a refusal goes to the log. */
bool msy_read_take_quietly(meshsync_snapshot *snapshot, const char *what);
/* Ends the call, and returns status. */
meshsync_status msy_read_give(meshsync_snapshot *snapshot, meshsync_status status);
/* In a call with a collection: checks its name and the age of the snapshot. */
meshsync_status msy_read_enter(meshsync_snapshot *snapshot, const char *collection,
                               meshsync_bytes *name, meshsync_error *error);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Handles of the application. A handle looks like a pointer but is a number, which each call looks
 * up. No number is used twice. A call with a closed handle, or one of another kind, therefore gets
 * a clear error, even if the object's memory was freed.
 */
#ifndef MSY_NODE_HANDLE_H
#define MSY_NODE_HANDLE_H

#include <stdbool.h>

#include <meshsync/types.h>

enum msy_handle_kind {
    MSY_HANDLE_NODE = 1,
    MSY_HANDLE_SPACE = 2,
    MSY_HANDLE_TXN = 3,
    MSY_HANDLE_SNAPSHOT = 4,
    MSY_HANDLE_SCAN = 5,
    MSY_HANDLE_FEED = 6,
    MSY_HANDLE_WATCH = 7,
    MSY_HANDLE_QUEUE = 8,
    MSY_HANDLE_HISTORY = 9,
    MSY_HANDLE_DIFF = 10
};

/* Makes a handle for object. NULL: no memory, or too many handles. */
void *msy_handle_new(enum msy_handle_kind kind, void *object);
/* Makes a handle invalid. with_node: because its node was closed. NULL is allowed. */
void msy_handle_end(void *handle, bool with_node);
/* The object of a handle. NULL with E_INVALID (NULL, not a handle, or another kind), E_CANCELLED
 * (closed) or E_STATE (an ended transaction). */
void *msy_handle_get(const void *handle, enum msy_handle_kind kind, meshsync_status *status,
                     meshsync_error *error);

/* The object of a handle that is known to be valid. */
static inline void *msy_handle_own(const void *handle, enum msy_handle_kind kind)
{
    meshsync_status status = MESHSYNC_OK;
    return msy_handle_get(handle, kind, &status, NULL);
}

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* Handles for the application's objects. A handle has a pointer type, but is really a number that
 * each call looks up in a table. Numbers are not reused. A closed handle or a handle of the wrong
 * kind therefore causes a clear error, even after the object was freed. */
#ifndef MSY_NODE_HANDLE_TABLE_H
#define MSY_NODE_HANDLE_TABLE_H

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
    MSY_HANDLE_DIFF = 10,
    MSY_HANDLE_TABLE = 11,
    MSY_HANDLE_CONTENT = 12,
    MSY_HANDLE_CONTENT_WRITER = 13
};

/* Creates a handle for object. Returns NULL if memory ran out or there are too many handles. */
void *msy_handle_new(enum msy_handle_kind kind, void *object);
/* Invalidates a handle, which may be NULL. Pass true for `with_node` if the reason is that the
 * handle's node is being closed. */
void msy_handle_end(void *handle, bool with_node);
/* Returns the object of a handle. On failure returns NULL and sets *status to E_INVALID (NULL, not
 * a handle, or the wrong kind), E_CANCELLED (closed) or E_STATE (a finished transaction). */
void *msy_handle_get(const void *handle, enum msy_handle_kind kind, meshsync_status *status,
                     meshsync_error *error);

/* Returns the object of a handle that is known to be valid. */
static inline void *msy_handle_object(const void *handle, enum msy_handle_kind kind)
{
    meshsync_status status = MESHSYNC_OK;
    return msy_handle_get(handle, kind, &status, NULL);
}

#endif

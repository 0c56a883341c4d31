/* SPDX-License-Identifier: Apache-2.0 */
/* Argument validation and error helpers shared by all public functions. */
#ifndef MSY_API_CHECK_ARGUMENTS_H
#define MSY_API_CHECK_ARGUMENTS_H

#include "base/error.h"
#include "base/sized.h"
#include "node/node.h"

/* Fails with E_INVALID if pointer is NULL. */
static inline meshsync_status msy_check_given(const void *pointer, const char *what,
                                              meshsync_error *error)
{
    return pointer != NULL ? MESHSYNC_OK : msy_fail(error, MESHSYNC_E_INVALID, "%s is NULL", what);
}
/* Checks that a name has 1 to MESHSYNC_NAME_BYTES_MAX bytes of UTF-8, and returns E_INVALID
 * otherwise. */
meshsync_status msy_check_name(const char *name, const char *what, meshsync_error *error);
/* Returns E_INVALID unless the text has the form of a load's id. */
meshsync_status msy_check_load_id(const char *id, meshsync_error *error);
/* Resolves a node handle, and checks that the node is open and that this process opened it. Fails
 * with E_INVALID, E_CANCELLED or E_FORKED. */
meshsync_status msy_check_node(const meshsync_node *handle, meshsync_node **node,
                               meshsync_error *error);
/* Like msy_check_node(), for a space handle. Also returns E_NOT_FOUND if the space was erased. */
meshsync_status msy_check_space(const meshsync_space *handle, meshsync_space **space,
                                meshsync_error *error);
/* Checks only that this process opened the node, and that the space was not erased. */
meshsync_status msy_check_space_here(const meshsync_space *space, meshsync_error *error);
/* Encodes a path into `encoded`, which must hold MESHSYNC_PATH_BYTES_MAX bytes. Fails with
 * E_INVALID or E_LIMIT. */
meshsync_status msy_check_path(const meshsync_path *path, uint8_t *encoded, meshsync_bytes *out,
                               meshsync_error *error);
/* Prepares a temporary error struct for an internal function that may fail without setting a
 * message. Afterwards, msy_check_forward() copies the message to the application's error struct. If
 * there is no message, it builds one from `what` and the status. */
static inline meshsync_error *msy_check_inner(meshsync_error *inner)
{
    inner->status = MESHSYNC_OK;
    inner->message[MSY_ERROR_REASON_AT] = MESHSYNC_REASON_NONE; /* A callback does not set it. */
    return inner;
}
meshsync_status msy_check_failed(meshsync_status status, const meshsync_error *inner,
                                 const char *what, meshsync_error *error);
static inline meshsync_status msy_check_forward(meshsync_status status, const meshsync_error *inner,
                                                const char *what, meshsync_error *error)
{
    return status == MESHSYNC_OK ? status : msy_check_failed(status, inner, what, error);
}
/* Begins an API call that writes and may block. Checks that the call is allowed, and keeps the node
 * from being freed until msy_progress_leave(). */
meshsync_status msy_check_enter(meshsync_node *node, meshsync_error *error);
/* Returns E_INVALID if bytes has a length but no data. */
meshsync_status msy_check_bytes(meshsync_bytes bytes, const char *what, meshsync_error *error);

/* Warnings about arguments that are harmless but have no effect. Such arguments are not errors,
 * because earlier releases accepted them. */
enum msy_warning {
    MSY_WARN_READ_ONLY,
    MSY_WARN_BURST,
    MSY_WARN_COMPACTABLE,
    MSY_WARN_MERGE_VERSION,
    MSY_WARN_CONTEXT,
    MSY_WARN_NIL,
    MSY_WARN_TTL,
    MSY_WARN_EXPIRY,
    MSY_WARN_TIMEOUT,
    MSY_WARN_FROM_NOW,
    MSY_WARN_FEED_LOG,
    MSY_WARN_NO_SPACE
};
/* Logs a warning once per node, so that a loop of such calls does not flood the log. */
void msy_check_warn(meshsync_node *node, enum msy_warning warning);

#endif

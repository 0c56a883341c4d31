/* SPDX-License-Identifier: Apache-2.0 */
/* Checks of the application's arguments, shared by the files of this folder. */
#ifndef MSY_API_CHECK_H
#define MSY_API_CHECK_H

#include "base/error.h"
#include "node/node.h"

/* Most changes that a token names. */
enum { MSY_TOKEN_TIPS_MAX = 10 };

/* Copies a sized struct of the application over full. Both begin with a size_t size; full holds the
 * defaults. E_INVALID: size is 0; E_UNSUPPORTED: a member is set that only later versions know. */
meshsync_status msy_check_read_sized(const void *given, void *full, size_t full_size,
                                     const char *what, meshsync_error *error);
/* Copies as much of full into a sized struct of the application as that struct has room for.
 * E_INVALID. */
meshsync_status msy_check_write_sized(void *given, const void *full, size_t full_size,
                                      const char *what, meshsync_error *error);
/* E_INVALID, with words, when pointer is NULL. */
static inline meshsync_status msy_check_given(const void *pointer, const char *what,
                                              meshsync_error *error)
{
    return pointer != NULL ? MESHSYNC_OK : msy_fail(error, MESHSYNC_E_INVALID, "%s is NULL", what);
}
/* Checks that a name has 1 to MESHSYNC_NAME_BYTES_MAX bytes of UTF-8. E_INVALID, E_LIMIT. */
meshsync_status msy_check_name(const char *name, const char *what, meshsync_error *error);
/* Gets the node of an application's handle, and checks that this process opened it and that it is
 * open. E_INVALID, E_CANCELLED, E_PROCESS_FORKED; *node is then NULL. */
meshsync_status msy_check_node(const meshsync_node *handle, meshsync_node **node,
                               meshsync_error *error);
/* The same for a space; also E_NOT_FOUND when the space was erased. */
meshsync_status msy_check_space(const meshsync_space *handle, meshsync_space **space,
                                meshsync_error *error);
/* Checks only that this process opened the node, and that the space was not erased. */
meshsync_status msy_check_space_here(const meshsync_space *space, meshsync_error *error);
/* Encodes a path into encoded, which has MESHSYNC_PATH_BYTES_MAX bytes. E_INVALID, E_LIMIT. */
meshsync_status msy_check_path(const meshsync_path *path, uint8_t *encoded, meshsync_bytes *out,
                               meshsync_error *error);
/* Reads the tips of a token; none: it is NULL or empty. tips has MSY_TOKEN_TIPS_MAX. E_INVALID. */
meshsync_status msy_check_token(const meshsync_token *token, struct msy_tip *tips, uint32_t *count,
                                meshsync_error *error);
/* Not every inner function writes words for every failure. This prepares *words for them;
 * msy_check_said() then gives the application words in any case. */
static inline meshsync_error *msy_check_words(meshsync_error *words)
{
    words->status = MESHSYNC_OK;
    return words;
}
meshsync_status msy_check_failed(meshsync_status status, const meshsync_error *words,
                                 const char *what, meshsync_error *error);
static inline meshsync_status msy_check_said(meshsync_status status, const meshsync_error *words,
                                             const char *what, meshsync_error *error)
{
    return status == MESHSYNC_OK ? status : msy_check_failed(status, words, what, error);
}
/* Begins every call that writes and waits: checks that the call is allowed, and keeps the node from
 * being freed until msy_news_leave(). */
meshsync_status msy_check_enter(meshsync_node *node, meshsync_error *error);
/* E_INVALID for bytes that have a length but no data. */
meshsync_status msy_check_bytes(meshsync_bytes bytes, const char *what, meshsync_error *error);
/* E_INVALID when an optional result struct has no size. Call it before the work, which a refusal
 * afterwards would not take back. */
meshsync_status msy_check_result(const void *given, const char *what, meshsync_error *error);

/* Arguments that have no effect, but that earlier releases accepted and that do no harm. */
enum msy_warning {
    MSY_WARN_READ_ONLY,
    MSY_WARN_BURST,
    MSY_WARN_COMPACTABLE,
    MSY_WARN_MERGE_VERSION,
    MSY_WARN_EXPIRED_TICKET,
    MSY_WARN_CONTEXT,
    MSY_WARN_NIL,
    MSY_WARN_TTL,
    MSY_WARN_DUE,
    MSY_WARN_TIMEOUT,
    MSY_WARN_FROM_NOW,
    MSY_WARN_FEED_LOG,
    MSY_WARN_NO_SPACE
};
/* Logs a warning once per node, so that a loop of such calls does not flood the log. */
void msy_check_warn(meshsync_node *node, enum msy_warning warning);

#endif

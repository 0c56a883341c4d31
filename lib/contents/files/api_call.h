/* SPDX-License-Identifier: Apache-2.0 */
/* What the public functions for contents share: checking arguments, reporting progress, and waiting
 * within the caller's limits. Call these functions without the turn. */
#ifndef MSY_FILES_API_CALL_H
#define MSY_FILES_API_CALL_H

#include <meshsync/cold.h>

#include "api/check_arguments.h"
#include "files/requests.h"

/* One call of a public function. */
struct msy_content_call {
    meshsync_space *space;
    meshsync_content_options options;
    meshsync_content_progress progress;
    meshsync_error error;
    struct msy_buf scratch;
    bool has_entered;
    uint64_t started_ms, reported_ms, advanced_ms, sampled_ms;
    uint64_t sampled_bytes, activity;
};

/* In the `allowed` flags, these stand for options.base and options.collection. */
#define MSY_CONTENT_ALLOW_BASE (UINT64_C(1) << 63)
#define MSY_CONTENT_ALLOW_COLLECTION (UINT64_C(1) << 62)

/* Validates the handle and the options, and keeps the node open. Always end the call. */
meshsync_status msy_content_call_begin(struct msy_content_call *call, const meshsync_space *handle,
                                       const meshsync_content_options *options, uint64_t allowed);
/* Returns the status for the application. `what` describes the call if it has no message yet. */
meshsync_status msy_content_call_end(struct msy_content_call *call, meshsync_status status,
                                     const char *what, meshsync_error *error);
/* Returns zeroed memory for a result that is too large for the stack, until the next use or the end
 * of the call. Returns NULL if *status is an error, or becomes one. */
void *msy_content_call_scratch(struct msy_content_call *call, size_t size, meshsync_status *status);
/* Reports call->progress if that is due. Returns E_CANCELLED if the call must end. */
meshsync_status msy_content_call_tick(struct msy_content_call *call);
/* The parts of begin, tick and end that need no space. */
meshsync_status msy_content_call_init(struct msy_content_call *call,
                                      const meshsync_content_options *options, uint64_t allowed);
meshsync_status msy_content_call_tick_at(struct msy_content_call *call, uint64_t now_ms);
void msy_content_call_report_done(struct msy_content_call *call, uint64_t now_ms);
/* Like a tick, after a wait for peers that has not ended. Also enforces the time limits. */
meshsync_status msy_content_call_waited(struct msy_content_call *call,
                                        const struct msy_files_state *state);
/* For local work, which ticks with the bytes that it has done. */
struct msy_cstore_progress msy_content_call_work(struct msy_content_call *call);
/* What is no longer left counts as done, and what is newly left raises the total. */
static inline void msy_content_advance(uint64_t *done, uint64_t *total, uint64_t left)
{
    *total = *total - *done < left ? *done + left : *total;
    *done = *total - left;
}
/* Asks the owner only if this process sees that the space has a cold tier. */
meshsync_status msy_content_cold_status(meshsync_space *space, meshsync_cold_status *status,
                                        meshsync_error *error);
/* Makes a request that waits for peers, for one slice of time. */
meshsync_status msy_content_call_await(struct msy_content_call *call,
                                       struct msy_files_request *request, void *result,
                                       size_t result_size);
const char *msy_content_stall_text(int32_t stall);
/* Returns the longest wait without progress. */
uint64_t msy_content_stall_ms(const meshsync_content_options *options);

meshsync_status msy_content_decode(const meshsync_value *value, struct msy_reference *reference,
                                   meshsync_error *error);
meshsync_status msy_content_encode(struct msy_content_call *call,
                                   const struct msy_reference *reference, meshsync_reference *out);

/* Returns `status` if it is an error, and otherwise checks that an argument is not NULL. */
static inline meshsync_status msy_content_given(struct msy_content_call *call,
                                                meshsync_status status, const void *pointer,
                                                const char *what)
{
    if (status != MESHSYNC_OK || pointer != NULL) {
        return status;
    }
    (void)msy_check_given(pointer, what, &call->error);
    return MESHSYNC_E_INVALID;
}

/* The start of an open content and of a writer. */
struct msy_content_handle {
    struct msy_owned owned; /* Must be the first member. */
    void *handle;
    struct msy_exclusive exclusive;
    meshsync_space *space;
    struct msy_files_space *own; /* NULL until it is needed. */
    meshsync_content_options options;
};
/* Returns a zeroed object, or NULL. `release` must end with msy_content_handle_free(). */
void *msy_content_handle_new(struct msy_content_call *call, enum msy_handle_kind kind, size_t size,
                             void (*release)(struct msy_owned *owned));
void msy_content_handle_free(struct msy_content_handle *object, size_t size);
/* Begins a call on a handle. Unless it returns NULL, the caller has acquired `exclusive`, even if
 * *status is an error. */
void *msy_content_handle_use(struct msy_content_call *call, const void *handle,
                             enum msy_handle_kind kind, meshsync_status *status);
void msy_content_handle_close(struct msy_content_handle *object);

enum { MSY_CONTENT_SLICE_BYTES = 16 << 20 }; /* Read or written between two ticks. */
/* Syncs the store, if there is one. */
meshsync_status msy_content_call_flush(struct msy_content_call *call);
/* Makes all that the owner has stored visible to a client. Succeeds without an owner too. */
meshsync_status msy_content_call_refresh(struct msy_content_call *call);
/* Makes up the path of a new file in the same directory as `beside`. */
meshsync_status msy_content_temporary_path(struct msy_content_call *call, const char *beside,
                                           char *path, size_t size);
meshsync_status msy_content_write_all(int fd, meshsync_bytes bytes, meshsync_error *error);

#endif

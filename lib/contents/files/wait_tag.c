/* SPDX-License-Identifier: Apache-2.0 */
/* Asks the question about a tag, as a query for a change, which hubs pass on. */
#include "files/wait_tag.h"

#include <stdio.h>

#include "files/api_call.h"

enum { READABLE_POLL_MS = 50 };

static meshsync_status readable_await(struct msy_content_call *call, const char *name,
                                      struct msy_transfer_holders *answer)
{
    struct msy_content_root root = {.size = MSY_CONTENT_INLINE_BYTES_MAX + 1};
    struct msy_files_state state = {.stall = MESHSYNC_STALL_NONE};
    uint8_t encoded[MSY_ROOT_BYTES];
    (void)snprintf((char *)root.id, MSY_QUESTION_AT, "%s", name);
    root.id[MSY_QUESTION_AT] = MSY_QUESTION_READS_TAG;
    for (;;) {
        struct msy_files_request request = {.op = MSY_FILES_HOLDERS,
                                            .flags = MSY_FILES_CHANGE,
                                            .data = msy_root_write(&root, encoded)};
        meshsync_status status = msy_content_call_await(call, &request, answer, sizeof *answer);
        if (status != MESHSYNC_OK || answer->retaining > 0 ||
            (status = msy_content_call_waited(call, &state)) != MESHSYNC_OK) {
            return status;
        }
        (void)msy_progress_sleep(&call->space->node->progress, READABLE_POLL_MS);
    }
}

meshsync_status msy_files_wait_tag(meshsync_space *space, const char *name,
                                   const meshsync_content_options *options, meshsync_error *error)
{
    struct msy_content_call call;
    meshsync_status status = msy_content_call_begin(&call, space, options, 0);
    if (status == MESHSYNC_OK) {
        struct msy_alloc *alloc = &call.space->node->alloc;
        struct msy_transfer_holders *answer = msy_new(alloc, sizeof *answer);
        status = answer != NULL ? readable_await(&call, name, answer) : MESHSYNC_E_NO_MEMORY;
        msy_free(alloc, answer, sizeof *answer);
    }
    return msy_content_call_end(&call, status, "waiting for peers", error);
}

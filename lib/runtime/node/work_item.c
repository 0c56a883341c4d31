/* SPDX-License-Identifier: Apache-2.0 */
/* Creates work items for the writer, and delivers their results to blocked callers or callbacks. */
#include "node/work_item.h"

#include <string.h>

#include "base/callback_wrappers.h"
#include "node/common.h"
#include "node/files_hooks.h"
#include "node/writer_group_commit.h"

void msy_work_init(struct msy_work *work, meshsync_node *node,
                   void (*release)(struct msy_work *work))
{
    memset(work, 0, sizeof *work);
    work->node = node;
    work->release = release;
    msy_request_init(&work->request, &node->alloc);
    msy_buf_init(&work->bytes, &node->alloc, MSY_INBOX_BYTES_MAX);
}

static void work_free(struct msy_work *work)
{
    struct msy_alloc *alloc = &work->node->alloc;
    msy_files_hooks.commit_end(work);
    msy_request_fini(&work->request);
    msy_buf_fini(&work->bytes);
    msy_free(alloc, work, sizeof *work);
}

struct msy_work *msy_work_new(meshsync_node *node)
{
    struct msy_work *work = (struct msy_work *)msy_new(&node->alloc, sizeof *work);
    if (work != NULL) {
        msy_work_init(work, node, work_free);
    }
    return work;
}

void msy_work_answer(struct msy_work *work, meshsync_status status, const struct msy_tip *tip,
                     uint32_t space, const meshsync_error *error)
{
    meshsync_error fallback;
    if (error == NULL || error->status != status) {
        (void)msy_fail(&fallback, status, "%s", meshsync_strerror(status));
        error = &fallback;
    }
    if (work->answer != NULL) {
        struct msy_answer *answer = work->answer;
        work->answer = NULL;
        answer->status = status;
        answer->space = space;
        if (tip != NULL) {
            answer->tip = *tip;
        }
        answer->error = *error;
        work->node->writer.wakeups_due |= 1u << answer->wakeup;
        atomic_store(&answer->done, true); /* From here on the caller may free *answer. */
    } else if (work->callback != NULL) {
        meshsync_commit_fn callback = work->callback;
        meshsync_token token = {0};
        work->callback = NULL;
        if (tip != NULL && tip->seq > 0) {
            (void)msy_token_make(tip, 1, &token); /* Cannot fail, because a token always has room
                                                     for one change. */
        }
        msy_call_commit(callback, work->user, status, &token, status == MESHSYNC_OK ? NULL : error);
    }
}

void msy_work_done(struct msy_work *work, const struct msy_replica_effect *effect)
{
    if (work->answer != NULL) {
        work->answer->received.accepted = effect->accepted;
        work->answer->received.duplicate = effect->duplicate;
        work->answer->received.pending = effect->pending;
        work->answer->received.rejected = effect->rejected;
        work->answer->received.result =
            effect->offer != 0 ? (uint32_t)effect->offer : (uint32_t)effect->staged;
    }
    msy_work_answer(work, effect->status, &effect->tip, effect->space, &effect->error);
}

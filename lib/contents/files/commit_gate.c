/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the commits with references from their check until they are in the log. */
#include "files/commit_gate.h"

#include "api/feed.h"
#include "files/follower.h"
#include "files/references.h"

static bool gate_next(const struct msy_work *work, size_t *at, struct msy_reference *reference)
{
    struct msy_intent intent;
    while (msy_request_next(&work->request, at, &intent)) {
        if (intent.type == MSY_INTENT_PUT) {
            meshsync_value value;
            (void)msy_value_decode_timed(intent.payload, &value);
            if (msy_references_decode(&value, reference)) {
                return true;
            }
        }
    }
    return false;
}

meshsync_status msy_commit_gate_refuse(meshsync_error *error)
{
    return msy_fail(error, MESHSYNC_E_NOT_FOUND,
                    "an erasure destroyed the content before its commit: add its bytes again");
}

static bool gate_is_destroyed(const struct msy_files_space *own,
                              const struct msy_content_root *root)
{
    struct msy_cstore_info info;
    if (msy_cstore_info(own->store, root, &info) != MESHSYNC_OK || info.is_complete ||
        info.is_live) {
        return false;
    }
    const uint64_t count = info.is_used ? 0 : msy_files_min(own->barred_count, MSY_BARRED_MAX);
    bool is_destroyed = info.has_lost_add;
    for (uint64_t i = 0; i < count && !is_destroyed; i++) {
        is_destroyed = own->barred[i] == msy_get_be64(root->id);
    }
    return is_destroyed;
}

meshsync_status msy_commit_gate_enter(struct msy_work *work, uint32_t space,
                                      struct msy_files_space **used, meshsync_error *error)
{
    struct msy_files *files = work->node->files;
    struct msy_reference reference;
    size_t at = 0;
    bool is_destroyed = false;
    if (work->node->read_only || !gate_next(work, &at, &reference)) {
        return MESHSYNC_OK; /* A client's commit passes the gate of the owner. */
    }
    (void)pthread_mutex_lock(&files->gate);
    (void)pthread_mutex_lock(&files->lock);
    work->is_gated = true;
    work->gate_link = &files->commits;
    work->gate_next = files->commits;
    if (files->commits != NULL) {
        files->commits->gate_link = &work->gate_next;
    }
    files->commits = work;
    struct msy_files_space *own = msy_files_find(files, space);
    if (own != NULL) {
        (void)atomic_fetch_add(&own->users, 1);
    }
    (void)pthread_mutex_unlock(&files->lock);
    for (at = 0; own != NULL && own->barred_count > 0 && !is_destroyed &&
                 gate_next(work, &at, &reference);) {
        is_destroyed = gate_is_destroyed(own, &reference.root);
    }
    (void)pthread_mutex_unlock(&files->gate);
    *used = own;
    return is_destroyed ? msy_commit_gate_refuse(error) : MESHSYNC_OK;
}

void msy_commit_gate_leave(struct msy_work *work)
{
    if (!work->is_gated) {
        return;
    }
    work->is_gated = false;
    (void)pthread_mutex_lock(&work->node->files->lock);
    *work->gate_link = work->gate_next;
    if (work->gate_next != NULL) {
        work->gate_next->gate_link = work->gate_link;
    }
    (void)pthread_mutex_unlock(&work->node->files->lock);
}

static meshsync_status gate_search_log(struct msy_files_space *own, struct msy_feed_reader *feed,
                                       const struct msy_content_root *root)
{
    const meshsync_feed_options options = {
        .size = sizeof options, .from = *msy_follower_end(own), .control = 1};
    struct msy_reference reference;
    meshsync_event event;
    meshsync_status status = msy_feed_start(feed, own->space, &options, NULL);
    if (status != MESHSYNC_OK) {
        return status;
    }
    feed->shows_erased = true;
    while (status == MESHSYNC_OK &&
           (status = msy_feed_step(feed, own->space, &event, NULL)) == MESHSYNC_OK) {
        if (event.type == MESHSYNC_EVENT_OVERFLOW ||
            (msy_references_decode(&event.value, &reference) &&
             msy_root_compare(&reference.root, root) == 0)) {
            msy_follower_committed(own);
            status = MESHSYNC_E_BUSY;
        }
    }
    msy_feed_fini(feed);
    return msy_files_ended(status);
}

meshsync_status msy_commit_gate_bar(struct msy_files_space *own,
                                    const struct msy_content_root *root)
{
    struct msy_reference reference;
    struct msy_feed_reader *feed = msy_new(own->alloc, sizeof *feed);
    if (own->barred == NULL) {
        own->barred = msy_new_array(own->alloc, MSY_BARRED_MAX, sizeof *own->barred);
    }
    meshsync_status status =
        feed != NULL && own->barred != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    (void)pthread_mutex_lock(&own->files->lock);
    for (const struct msy_work *work = own->files->commits; work != NULL; work = work->gate_next) {
        for (size_t at = 0; status == MESHSYNC_OK && gate_next(work, &at, &reference);) {
            status = msy_root_compare(&reference.root, root) == 0 ? MESHSYNC_E_BUSY : status;
        }
    }
    (void)pthread_mutex_unlock(&own->files->lock);
    /* A commit that has left the list is in the log. */
    status = status == MESHSYNC_OK ? gate_search_log(own, feed, root) : status;
    msy_free(own->alloc, feed, sizeof *feed);
    if (status == MESHSYNC_OK) {
        own->barred[own->barred_count++ % MSY_BARRED_MAX] = msy_get_be64(root->id);
    }
    return status;
}

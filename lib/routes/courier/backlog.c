/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the backlog of files from the content index, without contacting the relay. */
#include "courier/backlog.h"

#include "files/follower.h"
#include "files/policy.h"
#include "files/spaces.h"
#include "files/worker.h"

struct backlog {
    struct msy_files_space *own;
    bool is_listed;  /* The rows of MSY_ROW_UNSENT are for this mailbox. Otherwise it lacks all. */
    bool is_indexed; /* The index is known to have all references. */
    struct msy_cstore_info info;
};

static meshsync_status backlog_next(struct backlog *backlog)
{
    struct msy_files_space *own = backlog->own;
    struct msy_content_root root = backlog->info.root;
    if (!backlog->is_listed || !backlog->is_indexed) {
        return msy_cstore_next(own->store, &backlog->info);
    }
    const meshsync_status status = msy_files_root_next(own, MSY_ROW_UNSENT, &root);
    return status == MESHSYNC_OK ? msy_cstore_info(own->store, &root, &backlog->info) : status;
}

static meshsync_status backlog_is_unsent(const struct backlog *backlog, bool *is_unsent)
{
    const struct msy_cstore_info *info = &backlog->info;
    uint8_t key[MSY_ROOT_BYTES];
    if (!info->is_used) { /* A node can stop before it has indexed the reference to a new file. */
        *is_unsent = !backlog->is_indexed && info->added_ms != 0 &&
                     (info->flags & MSY_CSTORE_EXPENDABLE) == 0;
        return MESHSYNC_OK;
    }
    *is_unsent = info->is_live;
    meshsync_status status =
        info->is_live ? MESHSYNC_OK : msy_policy_is_tagged(backlog->own, &info->root, is_unsent);
    if (*is_unsent && backlog->is_listed) {
        status = msy_files_row_get(backlog->own, MSY_ROW_UNSENT, msy_root_write(&info->root, key));
        *is_unsent = status == MESHSYNC_OK;
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Needs the turn, and lets the worker have it in between. */
static meshsync_status backlog_count_unsent(struct msy_files_space *own,
                                            meshsync_space_relay *relay)
{
    meshsync_status status = msy_files_row_get(own, MSY_ROW_RELAYED, msy_bytes(NULL, 0));
    struct backlog backlog = {.own = own,
                              .is_listed =
                                  status == MESHSYNC_OK && own->row.len >= sizeof(uint64_t) &&
                                  msy_get_be64(own->row.data) == msy_get_be64(relay->mailbox),
                              .is_indexed = own->is_attached && msy_follower_is_idle(own)};
    status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    for (uint64_t i = 1; status == MESHSYNC_OK; i++) {
        bool is_unsent = false;
        status = backlog_next(&backlog);
        if (status == MESHSYNC_OK && backlog.info.is_complete) {
            status = backlog_is_unsent(&backlog, &is_unsent);
        }
        relay->unsent_files += is_unsent ? 1 : 0;
        if (i % MSY_FILES_SLICE_ITEMS == 0) {
            msy_files_end_turn(own->files);
            msy_files_take_turn(own->files);
        }
    }
    return msy_files_ended(status);
}

static meshsync_status backlog_count(meshsync_space *space, meshsync_content_status *contents,
                                     meshsync_space_relay *relay, meshsync_error *error)
{
    struct msy_files_space *own = NULL;
    contents->size = sizeof *contents;
    /* This also lets the index catch up. */
    meshsync_status status =
        meshsync_content_get_status((meshsync_space *)space->handle, contents, error);
    relay->missing_files = contents->missing_count;
    status = status == MESHSYNC_OK ? msy_files_acquire(space, false, &own, error) : status;
    if (status == MESHSYNC_OK) {
        msy_files_take_turn(own->files);
        status = backlog_count_unsent(own, relay);
        msy_files_end_turn(own->files);
    }
    msy_files_release(own);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_backlog_count(meshsync_space *space, meshsync_space_relay *relay,
                                  meshsync_error *error)
{
    meshsync_node *node = space->node;
    if (msy_progress_enter(&node->progress) != MESHSYNC_OK) {
        return msy_fail(error, MESHSYNC_E_CANCELLED, "the node is closing");
    }
    meshsync_content_status *contents = msy_new(&node->alloc, sizeof *contents);
    meshsync_status status = MESHSYNC_E_NO_MEMORY;
    if (contents != NULL) {
        status = backlog_count(space, contents, relay, error);
        msy_free(&node->alloc, contents, sizeof *contents);
    }
    msy_progress_leave(&node->progress);
    return status;
}

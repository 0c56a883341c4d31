/* SPDX-License-Identifier: Apache-2.0 */
/* Replaces the ignore patterns of a collection, and has its contents judged again. */
#include <stdio.h>

#include "files/follower.h"
#include "files/ignored.h"
#include "files/spaces.h"
#include "files/worker.h"

static meshsync_status ignored_replace(struct msy_files_space *own, const char *collection,
                                       meshsync_bytes patterns)
{
    char key[sizeof MSY_IGNORED_ROWS + MESHSYNC_NAME_BYTES_MAX];
    (void)snprintf(key, sizeof key, MSY_IGNORED_ROWS "%s", collection);
    meshsync_status status = msy_follower_rejudge(own);
    status = status == MESHSYNC_OK ? msy_files_row_delete(own, MSY_ROW_IGNORED, msy_bytes(NULL, 0))
                                   : status;
    if (status == MESHSYNC_OK) {
        status = patterns.len > 0 ? msy_cstore_row_put(own->store, msy_key_name(key), patterns)
                                  : msy_cstore_row_delete(own->store, msy_key_name(key));
    }
    status = status == MESHSYNC_OK ? msy_ignored_load(own) : status;
    own->handover_due = true;
    msy_transfer_gained(own->files->transfer, own->space->number);
    msy_files_wake_space(own);
    return status == MESHSYNC_OK ? msy_cstore_sync(own->store, NULL) : status;
}

meshsync_status msy_files_ignore(meshsync_space *space, const char *collection,
                                 meshsync_bytes patterns)
{
    struct msy_files_space *own = NULL;
    meshsync_status status = msy_files_acquire(space, true, &own, NULL);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_files_take_turn(own->files);
    const meshsync_bytes old =
        msy_ignored_find(msy_buf_bytes(&own->ignored), msy_key_name(collection));
    if (own->is_attached && !msy_bytes_equal(old, patterns)) {
        status = ignored_replace(own, collection, patterns);
    }
    msy_files_end_turn(own->files);
    msy_files_release(own);
    return status;
}

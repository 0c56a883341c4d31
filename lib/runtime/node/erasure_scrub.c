/* SPDX-License-Identifier: Apache-2.0 */
/* Decides when the data file is scrubbed, and records that in the node's folder. */
#include "node/erasure_scrub.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

#include "fs/fs.h"
#include "fs/kernel.h"
#include "node/common.h"
#include "store/scrub.h"

#define SCRUB_DONE_FILE "scrubbed"

enum {
    SCRUB_READER_WAIT_MS = 1000, /* Enough for the snapshots that the node itself opens. */
    SCRUB_READER_PAUSE_MS = 20,
    SCRUB_REST_FACTOR = 9,  /* A stream of erasures keeps the disk busy for a tenth of the time. */
    SCRUB_RETRY_MS = 60000, /* After a failure. */
};

static int scrub_create(const meshsync_node *node, const char *name)
{
    const int fd = openat(node->folder_fd, name, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (fd < 0) {
        return errno;
    }
    msy_fs_match_owner(node->folder_fd, name);
    (void)close(fd);
    return 0;
}

void msy_scrub_open(meshsync_node *node)
{
    const bool is_due = !node->read_only &&
                        msy_fs_access(node->folder_fd, MSY_ERASURES_FILE, F_OK) == 0 &&
                        msy_fs_access(node->folder_fd, SCRUB_DONE_FILE, F_OK) != 0;
    node->scrub = (struct msy_node_scrub){.turn = PTHREAD_MUTEX_INITIALIZER,
                                          .lock = PTHREAD_MUTEX_INITIALIZER,
                                          .requested = is_due ? 1 : 0};
}

int msy_scrub_request(meshsync_node *node)
{
    struct msy_node_scrub *scrub = &node->scrub;
    (void)pthread_mutex_lock(&scrub->lock);
    scrub->requested++;
    const int result =
        unlinkat(node->folder_fd, SCRUB_DONE_FILE, 0) == 0 || errno == ENOENT ? 0 : errno;
    (void)pthread_mutex_unlock(&scrub->lock);
    (void)scrub_create(node, MSY_ERASURES_FILE); /* A full disk must not fail an erasure. */
    return result == 0 ? msy_fs_sync_dir(node->folder_fd) : result;
}

/* The caller has the turn. */
static meshsync_status scrub_attempt(meshsync_node *node, meshsync_error *error)
{
    struct msy_node_scrub *scrub = &node->scrub;
    meshsync_status status = MESHSYNC_OK;
    (void)pthread_mutex_lock(&scrub->lock);
    const uint64_t request = scrub->requested;
    const bool is_due = request != scrub->done;
    (void)pthread_mutex_unlock(&scrub->lock);
    if (!is_due) {
        return MESHSYNC_OK;
    }
    if (scrub->begun != request) {
        status = msy_store_scrub_used(node->store, node->folder_fd, &scrub->commit, error);
        scrub->begun = status == MESHSYNC_OK ? request : 0;
    }
    if (status == MESHSYNC_OK) {
        status = msy_store_scrub_free(node->store, node->folder_fd, scrub->commit, error);
    }
    (void)pthread_mutex_lock(&scrub->lock);
    scrub->done = status == MESHSYNC_OK ? request : scrub->done;
    if (scrub->done == scrub->requested) {
        (void)scrub_create(node, SCRUB_DONE_FILE); /* Without it, the next opening scrubs again. */
    }
    (void)pthread_mutex_unlock(&scrub->lock);
    return status;
}

meshsync_status msy_scrub_finish(meshsync_node *node, meshsync_error *error)
{
    meshsync_error inner = {.status = MESHSYNC_OK};
    meshsync_status status = node->read_only ? MESHSYNC_OK : MESHSYNC_E_BUSY;
    for (int waited_ms = 0; status == MESHSYNC_E_BUSY && waited_ms <= SCRUB_READER_WAIT_MS;
         waited_ms += SCRUB_READER_PAUSE_MS) {
        (void)poll(NULL, 0, waited_ms > 0 ? SCRUB_READER_PAUSE_MS : 0);
        (void)pthread_mutex_lock(&node->scrub.turn);
        status = scrub_attempt(node, &inner);
        (void)pthread_mutex_unlock(&node->scrub.turn);
    }
    if (status == MESHSYNC_E_BUSY) {
        return msy_fail(error, status,
                        "an open snapshot still reads the erased data: close it, and the node "
                        "overwrites the data");
    }
    return status == MESHSYNC_OK
               ? status
               : msy_fail(error, status,
                          "the data file may still hold erased data (%.120s): remove the cause, "
                          "and erase again",
                          inner.message);
}

void msy_scrub_try(meshsync_node *node, bool is_closing)
{
    struct msy_node_scrub *scrub = &node->scrub;
    meshsync_error error = {.status = MESHSYNC_OK};
    if (node->read_only || node->simulation != NULL) {
        return;
    }
    (void)pthread_mutex_lock(&scrub->turn);
    const uint64_t start_ms = msy_clock_mono_ms();
    if (is_closing || start_ms >= scrub->due_ms) {
        const meshsync_status status = scrub_attempt(node, &error);
        const uint64_t end_ms = msy_clock_mono_ms();
        const bool has_failed = status != MESHSYNC_OK && status != MESHSYNC_E_BUSY;
        scrub->due_ms =
            end_ms + (end_ms - start_ms) * SCRUB_REST_FACTOR + (has_failed ? SCRUB_RETRY_MS : 0);
        if (has_failed && status != scrub->failure) {
            msy_log_write(&node->log, MSY_LOG_WARN, "erasure",
                          "erased data is not yet overwritten in the data file: %s", error.message);
        }
        scrub->failure = status;
    }
    (void)pthread_mutex_unlock(&scrub->turn);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the steps of all folders in turn, and lets other threads wait for them. */
#include "folder/thread.h"

#include <errno.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/interrupt.h"
#include "folder/blocked.h"
#include "folder/follow.h"
#include "folder/peers.h"
#include "folder/registry.h"
#include "folder/step.h"
#include "system/pulse.h"

enum {
    THREAD_REST_MS = 10,   /* Events gather for this long, so that a step serves many. */
    THREAD_SLICE_MS = 100, /* Waits check this often for interruption, closing and starting. */
    THREAD_SLEEP_MS = 60000,
    THREAD_BUSY_MS = 1000,  /* A step that takes this long is hashing or copying. */
    THREAD_RESUME_MS = 1000 /* A sync this soon after a timeout continues without another scan. */
};

struct msy_folders_job {
    msy_folders_job_fn run;
    void *user;
    meshsync_error *error;
    meshsync_status status;
    bool is_done;
};

struct msy_folder_slot *msy_folders_find(struct msy_folders *folders, const meshsync_space *space,
                                         const char *collection, meshsync_error *error)
{
    for (uint32_t i = 0; folders != NULL && i < folders->count; i++) {
        const struct msy_folder *folder = folders->slots[i]->folder;
        if (folder->space == space && strcmp(folder->collection, collection) == 0) {
            return folders->slots[i];
        }
    }
    (void)msy_fail(error, MESHSYNC_E_NOT_FOUND, "the collection \"%s\" has no folder on this node",
                   collection);
    return NULL;
}

/* ---- The thread ---- */

void msy_folders_publish(struct msy_folders *folders, struct msy_folder_slot *slot)
{
    const struct msy_folder *folder = slot->folder;
    const struct msy_folder_totals *totals = &folder->saved.totals;
    meshsync_folder_info *info = &slot->info;
    (void)pthread_mutex_lock(&folders->lock);
    const bool was_blocked = msy_folder_is_blocked(info);
    slot->step_ms = 0;
    atomic_store(&slot->folder->work_done_bytes, atomic_load(&slot->folder->work_total_bytes));
    info->size = sizeof *info;
    info->files = totals->files;
    info->bytes = totals->bytes;
    info->pending_files = totals->pending + folder->unsent_deletions;
    info->pending_bytes = totals->pending_bytes;
    info->absent_files = totals->absent;
    info->conflicts = totals->conflicts;
    info->held_deletions = totals->held;
    info->problems = totals->problems;
    info->open_files = (uint32_t)totals->open;
    info->state = folder->state;
    info->options = (uint8_t)((folder->local_ignore.len > 1) | folder->all_links << 1 |
                              folder->all_modes << 2 | folder->receive_only << 3 |
                              folder->no_guard << 4 | (folder->guard_bytes != 0) << 5);
    info->watch = folder->watch_state;
    info->receive_only = folder->receive_only || !folder->may_write;
    memcpy(info->directory, folder->directory, sizeof info->directory);
    memcpy(slot->work_path, folder->disk.work_path, sizeof slot->work_path);
    memcpy(info->collection, folder->collection, sizeof info->collection);
    memcpy(info->reason, folder->reason.message, sizeof info->reason);
    if (folder->state != MESHSYNC_FOLDER_SYNCING && folder->state != MESHSYNC_FOLDER_WAITING &&
        slot->syncs_done != slot->syncs_taken) {
        slot->syncs_done = slot->syncs_taken;
        slot->outcome = folder->reason;
        (void)pthread_cond_broadcast(&folders->changed);
    }
    const bool has_news = msy_folder_is_blocked(info) != was_blocked;
    (void)pthread_mutex_unlock(&folders->lock);
    if (has_news) {
        msy_files_check_queue(folders->node); /* It reports to the peers. */
    }
}

static void thread_run_job(struct msy_folders *folders)
{
    (void)pthread_mutex_lock(&folders->lock);
    struct msy_folders_job *job = folders->job;
    (void)pthread_mutex_unlock(&folders->lock);
    if (job != NULL) {
        job->status = job->run(folders, job->user, job->error);
        (void)pthread_mutex_lock(&folders->lock);
        job->is_done = true;
        folders->job = NULL;
        (void)pthread_cond_broadcast(&folders->changed);
        (void)pthread_mutex_unlock(&folders->lock);
    }
}

/* Runs a step if one is due. Returns false if the folder may not work now. */
static bool thread_serve(struct msy_folders *folders, struct msy_folder_slot *slot)
{
    struct msy_folder *folder = slot->folder;
    const uint64_t now_ms = msy_clock_mono_ms();
    (void)pthread_mutex_lock(&folders->lock);
    folder->is_hurried = slot->syncs_taken != slot->syncs_wanted;
    if (folder->is_hurried) {
        folder->hurried_ms = msy_clock_unix_ms();
        folder->awaits_guard = true;
        folder->later_ms = 0;
        folder->scan_ms = slot->wants_scan ? 0 : folder->scan_ms;
        slot->syncs_taken = slot->syncs_wanted;
        slot->wants_scan = false;
        slot->due_ms = 0;
    }
    const bool is_active =
        msy_network_started(folders->node->network) || folder->is_hurried || folder->has_queued ||
        (slot->syncs_done != slot->syncs_taken && now_ms < slot->waited_ms + THREAD_RESUME_MS);
    const bool is_due =
        is_active && (now_ms >= slot->due_ms ||
                      (atomic_load(&slot->is_asked) && folder->state != MESHSYNC_FOLDER_FAILED));
    slot->step_ms = is_due ? now_ms : 0;
    (void)pthread_mutex_unlock(&folders->lock);
    if (is_due) {
        slot->due_ms = msy_folder_peers_step(folders, slot);
        if (folder->saved.totals.pending > 0) {
            msy_files_check_queue(folders->node); /* A deleted file may have been the only copy. */
        }
        msy_folders_publish(folders, slot);
    }
    return is_active;
}

static void thread_wait(struct msy_folders *folders, uint64_t due_ms)
{
    struct msy_notice notice;
    eventfd_t count = 0;
    folders->polled[0] = (struct pollfd){folders->wake_fd, POLLIN, 0};
    folders->polled[1] = (struct pollfd){folders->mailbox->fd, POLLIN, 0};
    (void)poll(folders->polled, 1, due_ms > 0 ? THREAD_REST_MS : 0);
    const uint64_t now_ms = msy_clock_mono_ms();
    msy_pulse(NULL);
    (void)poll(folders->polled, folders->count + 2, due_ms > now_ms ? (int)(due_ms - now_ms) : 0);
    msy_pulse("folder");
    (void)eventfd_read(folders->wake_fd, &count);
    const bool has_news = folders->polled[1].revents != 0;
    if (has_news) {
        msy_events_reset(folders->mailbox);
    }
    while (has_news && msy_events_take(folders->mailbox, &notice)) {
        /* Only the wake-up matters. */
    }
    const bool has_new_contents = atomic_exchange(&folders->has_new_contents, false);
    for (uint32_t i = 0; i < folders->count; i++) {
        struct msy_folder_slot *slot = folders->slots[i];
        slot->folder->has_new_contents |= has_new_contents;
        if ((has_news || folders->polled[i + 2].revents != 0) &&
            slot->folder->state != MESHSYNC_FOLDER_FAILED) {
            slot->due_ms = 0;
        }
    }
}

static void *thread_main(void *user)
{
    struct msy_folders *folders = user;
    while (!atomic_load(&folders->must_exit)) {
        msy_pulse("folder");
        uint64_t due_ms = msy_clock_mono_ms() + THREAD_SLEEP_MS;
        if (atomic_exchange(&folders->has_new_rules, false)) {
            for (uint32_t i = 0; i < folders->count; i++) {
                msy_folder_unfollow(folders->slots[i]->folder);
            }
        }
        thread_run_job(folders);
        meshsync_error error = {0};
        if (msy_folders_have_new_spaces(folders) &&
            msy_folders_load(folders, NULL, &error) != MESHSYNC_OK) {
            msy_log_write(&folders->node->log, MSY_LOG_ERROR, "folder", "%s", error.message);
        }
        for (uint32_t i = 0; i < folders->count; i++) {
            struct msy_folder_slot *slot = folders->slots[i];
            const bool is_active = thread_serve(folders, slot);
            folders->polled[i + 2] =
                (struct pollfd){is_active ? slot->folder->inotify : -1, POLLIN, 0};
            msy_folder_due(&due_ms,
                           is_active ? slot->due_ms : msy_clock_mono_ms() + THREAD_SLICE_MS);
        }
        thread_wait(folders, due_ms);
    }
    return NULL;
}

static void thread_free(struct msy_folders *folders)
{
    struct msy_alloc *alloc = &folders->node->alloc;
    for (uint32_t i = 0; i < folders->count; i++) {
        msy_folder_free(folders->slots[i]->folder);
        msy_free(alloc, folders->slots[i], sizeof *folders->slots[i]);
    }
    folders->node->health.folder_index = NULL;
    msy_store_close(folders->store);
    if (folders->mailbox != NULL) {
        msy_events_close(folders->mailbox);
    }
    if (folders->wake_fd >= 0) {
        (void)close(folders->wake_fd);
    }
    (void)pthread_cond_destroy(&folders->changed);
    (void)pthread_mutex_destroy(&folders->lock);
    msy_free(alloc, folders, sizeof *folders);
}

static meshsync_status thread_new(meshsync_node *node, meshsync_error *error)
{
    struct msy_folders *folders = msy_new(&node->alloc, sizeof *folders);
    if (folders == NULL || msy_cond_init(&folders->changed) != MESHSYNC_OK) {
        msy_free(&node->alloc, folders, sizeof *folders);
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    folders->node = node;
    folders->lock = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    folders->wake_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    meshsync_status status =
        folders->wake_fd < 0
            ? msy_fail_errno(error, MESHSYNC_E_RESOURCE, errno, "cannot create a descriptor")
            : msy_events_open(&node->notices, &node->alloc, MSY_EVENTS_COMMITS, &folders->mailbox,
                              error);
    if (status == MESHSYNC_OK) {
        status = msy_thread_start(&folders->thread, "meshsync-folder", false, thread_main, folders,
                                  error);
    }
    if (status == MESHSYNC_OK) {
        __atomic_store_n(&node->folders, folders, __ATOMIC_RELEASE);
    } else {
        thread_free(folders);
    }
    return status;
}

meshsync_status msy_folders_start(meshsync_node *node, meshsync_error *error)
{
    (void)pthread_mutex_lock(&node->lock);
    const meshsync_status status =
        msy_folders_of(node) == NULL ? thread_new(node, error) : MESHSYNC_OK;
    (void)pthread_mutex_unlock(&node->lock);
    return status;
}

void msy_folders_stop(meshsync_node *node)
{
    struct msy_folders *folders = msy_folders_of(node);
    if (folders != NULL) {
        atomic_store(&folders->is_stopping, true);
        atomic_store(&folders->must_exit, true);
        (void)eventfd_write(folders->wake_fd, 1);
        (void)pthread_join(folders->thread, NULL);
        __atomic_store_n(&node->folders, NULL, __ATOMIC_RELEASE);
        thread_free(folders);
    }
}

/* ---- Other threads ---- */

/* Waits for a moment, with the lock. Closing the node waits for the caller, so the caller must end
 * the thread's work. */
static void thread_pause(struct msy_folders *folders, uint64_t deadline_ms)
{
    msy_folder_due(&deadline_ms, msy_clock_mono_ms() + THREAD_SLICE_MS);
    const struct timespec until = msy_clock_timespec(deadline_ms);
    (void)pthread_cond_timedwait(&folders->changed, &folders->lock, &until);
    if (msy_progress_closing(&folders->node->progress)) {
        atomic_store(&folders->is_stopping, true);
    }
}

meshsync_status msy_folders_run(struct msy_folders *folders, msy_folders_job_fn run, void *user,
                                meshsync_error *error)
{
    struct msy_folders_job job = {run, user, error, MESHSYNC_OK, false};
    int cancel = 0;
    (void)pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancel);
    (void)pthread_mutex_lock(&folders->lock);
    while (folders->job != NULL) {
        thread_pause(folders, UINT64_MAX);
    }
    folders->job = &job;
    (void)eventfd_write(folders->wake_fd, 1);
    while (!job.is_done) {
        thread_pause(folders, UINT64_MAX);
    }
    (void)pthread_mutex_unlock(&folders->lock);
    (void)pthread_setcancelstate(cancel, NULL);
    return job.status;
}

/* Returns true once `error` has the result of the sync. The first call sets *ticket. */
static bool thread_check_sync(struct msy_folders *folders, struct msy_folder_slot *slot,
                              uint64_t *ticket, uint64_t deadline_ms, meshsync_error *error)
{
    const uint64_t now_ms = msy_clock_mono_ms();
    if (*ticket == 0 || *ticket > slot->syncs_wanted) {
        slot->wants_scan |= slot->waited_ms == 0 || now_ms >= slot->waited_ms + THREAD_RESUME_MS;
        *ticket = ++slot->syncs_wanted;
        (void)eventfd_write(folders->wake_fd, 1);
    }
    slot->waited_ms = now_ms;
    if (slot->step_ms != 0 && now_ms >= slot->step_ms + THREAD_BUSY_MS) {
        /* What stopped the previous step no longer does. */
        slot->info.state = MESHSYNC_FOLDER_SYNCING;
        slot->info.reason[0] = 0;
    }
    if (slot->syncs_done >= *ticket) {
        slot->waited_ms = 0;
        *error = slot->outcome;
    } else if (atomic_load(&folders->is_stopping)) {
        (void)msy_fail(error, MESHSYNC_E_CANCELLED, "the node is closing");
    } else if (now_ms >= deadline_ms) {
        (void)msy_fail(error, MESHSYNC_E_TIMEOUT, "the folder is not synced yet: %s",
                       slot->info.reason[0] != 0 ? slot->info.reason : "files are being compared");
    } else {
        return false;
    }
    return true;
}

meshsync_status msy_folders_sync(struct msy_folders *folders, const meshsync_space *space,
                                 const char *collection, uint64_t timeout_ms, meshsync_error *error)
{
    const uint64_t deadline_ms = msy_clock_after(msy_clock_mono_ms(), timeout_ms);
    uint64_t ticket = 0;
    bool is_over = false;
    int cancel = 0;
    (void)pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancel);
    while (!is_over && msy_interrupt_poll(error) == MESHSYNC_OK) {
        (void)pthread_mutex_lock(&folders->lock);
        struct msy_folder_slot *slot = msy_folders_find(folders, space, collection, error);
        is_over = slot == NULL || thread_check_sync(folders, slot, &ticket, deadline_ms, error);
        if (!is_over) {
            thread_pause(folders, deadline_ms);
        }
        (void)pthread_mutex_unlock(&folders->lock);
    }
    (void)pthread_setcancelstate(cancel, NULL);
    return error->status;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the parts of lib/contents/files and the transfer, in steps. The thread only decides when to
 * step. */
#include "files/worker.h"

#include <stdlib.h>
#include <unistd.h>

#include "base/dynamic_array.h"
#include "files/cold_link.h"
#include "files/cold_space.h"
#include "files/collect.h"
#include "files/collect_erasure.h"
#include "files/delivery.h"
#include "files/fetch_queue.h"
#include "files/follower.h"
#include "files/holders.h"
#include "files/leases.h"
#include "files/policy.h"
#include "files/relayed.h"
#include "files/series.h"
#include "files/settings.h"
#include "files/spaces.h"
#include "system/pulse.h"

/* Maximum size of the messages that wait for the worker. Credit bounds the pieces among them, so
 * only a peer that floods this node reaches the limit. Its session is then closed. */
#define MSY_FILES_INBOX_BYTES_MAX (48u << 20)

enum {
    WORKER_STEP_BYTES = 2 << 20, /* Messages of one step, so that callers soon get their turn. */
    WORKER_COMMITS_MS = 10,      /* A stream of commits wakes the worker only this often. */
    WORKER_COMMITS_PEERS = 32,   /* A step visits every peer, so this many add that time again. */
    WORKER_TRACED_RECORDS_MAX = 1024, /* After more commits, a step visits all spaces. */
    WORKER_SYNC_MS = 1000,
    WORKER_RETRY_MS = 1000,
    WORKER_REOPEN_MS = 30000
};

/* ---- The ports of the transfer ---- */

/* Makes the next step visit a space, and follow at once unless this one visits it too. */
static void worker_touch(struct msy_files_space *own)
{
    own->is_touched = true;
    own->files->must_repeat = own->files->must_repeat || !own->is_visited;
}

static struct msy_files_space *worker_space(void *user, uint32_t space)
{
    struct msy_files_space *own = msy_files_find((const struct msy_files *)user, space);
    if (own != NULL) {
        worker_touch(own);
    }
    return own;
}

static meshsync_status worker_send(void *user, const struct msy_content_link *link)
{
    struct msy_files_space *own = worker_space(user, link->space);
    meshsync_status status = MESHSYNC_OK;
    if (own != NULL && own->has_promised && link->type == MSY_CONTENT_SEND) {
        status = msy_cstore_sync(own->store, NULL);
        own->has_promised = status != MESHSYNC_OK;
    }
    return status == MESHSYNC_OK ? msy_files_send((struct msy_files *)user, link) : status;
}

static bool worker_policy(void *user, uint32_t space, const struct msy_content_root *root,
                          enum msy_transfer_question question)
{
    return msy_holders_decide(worker_space(user, space), root, question);
}

static meshsync_status worker_vouch(void *user, uint32_t space, const uint8_t *id)
{
    struct msy_files_space *own = worker_space(user, space);
    struct msy_cstore_info info;
    if (own == NULL || own->cold == NULL) {
        return MESHSYNC_OK;
    }
    return msy_cstore_find(own->store, id, &info) == MESHSYNC_OK &&
                   msy_holders_decide(own, &info.root, MSY_TRANSFER_TAKES_OVER)
               ? msy_cold_vouch(own->cold, &info.root)
               : MESHSYNC_OK;
}

static void worker_readable(void *user, uint32_t space, const struct msy_content_root *root)
{
    struct msy_files_space *own = worker_space(user, space);
    if (own != NULL) {
        msy_eraser_note(own, root);
        msy_leases_update(own, root, MESHSYNC_OK);
    }
}

static void worker_finish(struct msy_files_space *own, const struct msy_content_root *root,
                          meshsync_status status)
{
    own->files->has_news = true;
    own->due_ms = 0;
    msy_eraser_note(own, root);
    msy_leases_update(own, root, status);
    msy_fetch_queue_finished(own, root, status);
    msy_series_note(own->store, own->alloc, root, NULL);
    if (status == MESHSYNC_OK && !msy_relayed_was_fetched(own, root)) {
        (void)msy_relayed_offer(own, root); /* The node that it came from offers it too. */
    }
    if (status == MESHSYNC_OK && msy_folder_hooks.completed != NULL) {
        msy_folder_hooks.completed(own->space, root);
    }
}

static void worker_finished(void *user, uint32_t space, const struct msy_content_root *root,
                            meshsync_status status)
{
    struct msy_files_space *own = worker_space(user, space);
    if (own != NULL) {
        worker_finish(own, root, status);
    }
}

static void worker_guess(void *user, uint32_t space, const struct msy_content_root *root,
                         struct msy_transfer_guess *guess)
{
    struct msy_files_space *own = worker_space(user, space);
    struct msy_cstore_totals totals;
    if (own == NULL) {
        return;
    }
    msy_series_guess(own->store, own->alloc, root, guess);
    /* A base cannot be evicted during the fetch, so a full store may use only users' files. */
    const bool has_room =
        guess->count > 0 && msy_cstore_totals(own->store, &totals) == MESHSYNC_OK &&
        totals.free_bytes / 2 > totals.queued_bytes + root->size + guess->bases[0].size;
    if (has_room && totals.cold.count == 0) {
        return;
    }
    const uint32_t count = guess->count;
    guess->count = 0;
    for (uint32_t i = 0; i < count; i++) {
        struct msy_cstore_info info;
        if (msy_cstore_info(own->store, &guess->bases[i], &info) == MESHSYNC_OK &&
            !(info.is_cold && !info.is_local) && (has_room || info.disk_bytes == 0)) {
            guess->bases[guess->count++] = guess->bases[i];
        }
    }
}

static uint32_t worker_family(void *user, uint32_t space, const struct msy_content_root *root)
{
    const struct msy_files_space *own = worker_space(user, space);
    return own != NULL ? msy_series_family(own->store, root) : 0;
}

static void worker_retry(void *user, uint32_t space)
{
    ((struct msy_files *)user)->must_repeat = true;
    struct msy_files_space *own = worker_space(user, space);
    if (own != NULL) {
        msy_fetch_queue_rewind(own);
    }
}

static void worker_damaged(void *user, uint32_t space, const struct msy_content_root *root)
{
    (void)root; /* The store has queued it again if it is wanted. */
    ((struct msy_files *)user)->must_repeat = true;
    atomic_store(&worker_space(user, space)->has_damage, true);
}

static void worker_holders(void *user, uint32_t space, const struct msy_transfer_holders *holders)
{
    ((struct msy_files *)user)->must_repeat = true;
    msy_holders_answered(worker_space(user, space), holders);
}

static uint32_t worker_load(void *user)
{
    const long processors = sysconf(_SC_NPROCESSORS_ONLN);
    double threads = 0;
    (void)user;
    return processors > 0 && getloadavg(&threads, 1) == 1
               ? 1 + (uint32_t)(threads / (double)processors)
               : 1;
}

static bool worker_is_member(void *user, uint32_t space, const uint8_t *device)
{
    return msy_holders_is_member(worker_space(user, space), device);
}

static void worker_note_budget(struct msy_files *files, const struct msy_content_link *budget)
{
    files->is_resting = budget->count == 0 && budget->paused;
    for (struct msy_files_space *own = files->spaces; own != NULL; own = own->next) {
        own->handover_due = true;
        worker_touch(own);
    }
}

static meshsync_status worker_prepare(struct msy_files *files)
{
    struct msy_transfer_port port = {.user = files,
                                     .send = worker_send,
                                     .policy = worker_policy,
                                     .vouch = worker_vouch,
                                     .readable = worker_readable,
                                     .finished = worker_finished,
                                     .guess = worker_guess,
                                     .family = worker_family,
                                     .retry = worker_retry,
                                     .damaged = worker_damaged,
                                     .is_member = worker_is_member,
                                     .load = worker_load,
                                     .holders = worker_holders};
    uint64_t seed = 0;
    if (files->transfer != NULL) {
        return MESHSYNC_OK;
    }
    files->node->entropy.fill(files->node->entropy.user, &seed, sizeof seed);
    memcpy(port.device, files->node->id, sizeof port.device);
    msy_prng_init(&files->prng, seed);
    const meshsync_status status =
        msy_transfer_new(&files->node->alloc, &port, msy_prng_next(&files->prng), &files->transfer);
    if (status == MESHSYNC_OK && files->budget.type == MSY_CONTENT_BUDGET) {
        msy_transfer_handle(files->transfer, &files->budget, msy_files_now_us(files));
    }
    return status;
}

/* ---- Events of the mesh ---- */

/* A peer has contents in a space that has none here. */
static void worker_open_for_peer(struct msy_files *files, uint32_t number)
{
    struct msy_files_space *own = NULL;
    meshsync_space *space = NULL;
    meshsync_error error;
    meshsync_status status = msy_spaces_by_number(files->node, number, &space, &error);
    if (status == MESHSYNC_E_NOT_FOUND || (status == MESHSYNC_OK && atomic_load(&space->erased))) {
        return;
    }
    status = status == MESHSYNC_OK ? msy_files_space_open(space, &own, &error) : status;
    if (status != MESHSYNC_OK) {
        msy_files_notice(files->node, number, status, error.message);
        files->open_at_ms = files->now_ms + WORKER_REOPEN_MS;
    }
}

static void worker_close_session(struct msy_files *files, struct msy_content_link peer)
{
    peer.type = MSY_CONTENT_CLOSE;
    (void)msy_files_send(files, &peer); /* A failure closes all sessions. */
}

static void worker_track(struct msy_files *files, const struct msy_content_link *link)
{
    if (link->type == MSY_CONTENT_PEER_UP) {
        if (msy_array_grow(&files->node->alloc, &files->peers, &files->peers_cap,
                           files->peers_count + 1, sizeof *link)) {
            files->peers[files->peers_count] = *link;
            files->peers[files->peers_count++].bytes = msy_bytes(NULL, 0);
        } else {
            worker_close_session(files, *link);
        }
    }
    for (uint32_t i = 0; link->type == MSY_CONTENT_PEER_DOWN && i < files->peers_count; i++) {
        if (files->peers[i].link == link->link && files->peers[i].space == link->space) {
            files->peers[i] = files->peers[--files->peers_count];
        }
    }
    if (link->type == MSY_CONTENT_BUDGET) {
        worker_note_budget(files, link);
    }
    if (link->type == MSY_CONTENT_RESET) {
        files->peers_count = 0;
        for (struct msy_files_space *own = files->spaces; own != NULL; own = own->next) {
            worker_touch(own);
            const struct msy_content_link enable = {.type = MSY_CONTENT_ENABLE,
                                                    .space = own->space->number};
            (void)msy_files_send(files, &enable); /* A failure causes another reset. */
        }
    }
}

static void worker_handle(struct msy_files *files, const struct msy_content_link *link)
{
    struct msy_files_space *own = worker_space(files, link->space);
    const bool is_up = link->type == MSY_CONTENT_PEER_UP;
    if (is_up && own == NULL) {
        worker_open_for_peer(files, link->space);
    }
    msy_transfer_handle(files->transfer, link, msy_files_now_us(files));
    if (own != NULL &&
        (is_up || (link->type == MSY_CONTENT_RECEIVED && link->message == MSY_CONTENT_SUMMARY))) {
        own->handover_due = true;
        files->has_news = true;
        msy_deliveries_review(own, is_up);
    }
    worker_track(files, link);
}

/* The buffer that returns with a SENT still counts as queued for its peer. */
static size_t worker_event_bytes(const struct msy_content_link *link)
{
    return sizeof(struct msy_files_event) + (link->type == MSY_CONTENT_SENT ? 0 : link->bytes.len);
}

static struct msy_files_event *worker_take(struct msy_files *files)
{
    (void)pthread_mutex_lock(&files->lock);
    struct msy_files_event *event = files->inbox;
    if (event != NULL) {
        files->inbox = event->next;
        files->inbox_end = event->next != NULL ? files->inbox_end : &files->inbox;
        files->inbox_bytes -= worker_event_bytes(&event->link);
    }
    (void)pthread_mutex_unlock(&files->lock);
    return event;
}

static void worker_free_event(struct msy_files *files, struct msy_files_event *event)
{
    const size_t copied = event->link.buffer == NULL ? event->link.bytes.len : 0;
    msy_buf_fini(&event->buffer);
    msy_free(&files->node->alloc, event, sizeof *event + copied);
}

static void worker_drain(struct msy_files *files)
{
    static const struct msy_content_link reset = {.type = MSY_CONTENT_RESET};
    struct msy_files_event *event = NULL;
    for (size_t bytes = 0; bytes < WORKER_STEP_BYTES && (event = worker_take(files)) != NULL;) {
        bytes += worker_event_bytes(&event->link);
        worker_handle(files, &event->link);
        worker_free_event(files, event);
    }
    files->must_repeat = files->must_repeat || event != NULL;
    if (event == NULL && atomic_exchange(&files->has_lost_event, false)) {
        for (uint32_t i = 0; i < files->peers_count; i++) {
            worker_close_session(files, files->peers[i]);
        }
        worker_handle(files, &reset);
    }
    if (files->now_ms >= files->open_at_ms) {
        files->open_at_ms = UINT64_MAX;
        for (uint32_t i = 0; i < files->peers_count; i++) {
            worker_open_for_peer(files, files->peers[i].space);
        }
    }
}

/* ---- Steps ---- */

static meshsync_status worker_sync(struct msy_files_space *own, uint64_t *due_ms)
{
    struct msy_cstore_totals totals;
    const meshsync_status status = msy_cstore_totals(own->store, &totals);
    if (status != MESHSYNC_OK || !totals.has_unsynced) {
        own->sync_at_ms = 0;
        return status;
    }
    own->sync_at_ms = own->sync_at_ms != 0 ? own->sync_at_ms : own->files->now_ms + WORKER_SYNC_MS;
    if (own->files->now_ms < own->sync_at_ms) {
        *due_ms = msy_files_min(*due_ms, own->sync_at_ms);
        return MESHSYNC_OK;
    }
    own->sync_at_ms = 0;
    return msy_cstore_resume(own->store);
}

/* Waits for a pause in the changes, because a large pin arrives in many requests. */
static meshsync_status worker_save_settings(struct msy_files_space *own, uint64_t *due_ms)
{
    if (own->settings_due && own->settings_at_ms == 0) {
        own->settings_at_ms = own->files->now_ms + WORKER_SYNC_MS;
    }
    if (own->settings_due && own->files->now_ms < own->settings_at_ms) {
        *due_ms = msy_files_min(*due_ms, own->settings_at_ms);
        return MESHSYNC_OK;
    }
    return msy_settings_save(own);
}

static meshsync_status worker_cold(struct msy_files_space *own, uint64_t *due_ms)
{
    struct msy_content_root root;
    meshsync_status status = MESHSYNC_OK;
    while (own->cold != NULL && msy_cold_take_finished(own->cold, &root, &status)) {
        msy_transfer_gained(own->files->transfer, own->space->number);
        worker_finish(own, &root, status);
    }
    return msy_cold_link_step(own, due_ms);
}

/* Runs one part for the visited spaces. A part that has failed rests, so that the worker does not
 * spin, while the others continue: one of them may free the disk. */
static void worker_run(struct msy_files *files, struct msy_files_space *visited,
                       enum msy_files_part part)
{
    static meshsync_status (*const steps[MSY_FILES_PARTS])(struct msy_files_space *, uint64_t *) = {
        msy_follower_step, worker_cold,          msy_fetch_queue_step,
        msy_holders_step,  msy_deliveries_step,  msy_eraser_step,
        msy_collect_step,  worker_save_settings, worker_sync};
    for (struct msy_files_space *own = visited; own != NULL; own = own->next_visited) {
        struct msy_files_outcome *last = &own->outcomes[part];
        uint64_t *due_ms = &own->due_ms;
        if (files->now_ms >= last->resume_at_ms) {
            const meshsync_status status = steps[part](own, due_ms);
            if (status != MESHSYNC_OK && status != last->status &&
                !atomic_load(&own->space->erased)) {
                meshsync_error error;
                (void)msy_fail(&error, status, "cannot update the stored files: %s",
                               meshsync_strerror(status));
                msy_files_notice(files->node, own->space->number, status, error.message);
            }
            last->status = status;
            last->resume_at_ms = status != MESHSYNC_OK ? files->now_ms + WORKER_RETRY_MS : 0;
        }
        *due_ms =
            last->status != MESHSYNC_OK ? msy_files_min(*due_ms, last->resume_at_ms) : *due_ms;
    }
}

static void worker_begin_visit(struct msy_files_space *own)
{
    struct msy_files *files = own->files;
    own->due_ms = UINT64_MAX;
    if (own->may_have_commits) {
        own->may_have_commits = false;
        msy_follower_committed(own);
    }
    if (atomic_exchange(&own->has_damage, false)) {
        (void)msy_store_count_damage(files->node->store, 1);
        own->review_due = true;
        msy_files_notice(
            files->node, own->space->number, MESHSYNC_E_STORE_CORRUPT,
            "a stored file was damaged or has gone, and is fetched again if it is wanted");
        msy_fetch_queue_rewind(own);
    }
    msy_leases_step(own, &own->due_ms);
}

/* Touches the spaces of the new log records. Returns false if any space may have changed. */
static bool worker_touch_committed(struct msy_files *files)
{
    const uint64_t generation = atomic_load(&files->node->schema_generation);
    const uint64_t first = files->seen_lsn + 1;
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_node_begin_read(files->node, &txn, NULL);
    if (status != MESHSYNC_OK) {
        return false;
    }
    status = msy_history_last_lsn(txn, &files->seen_lsn);
    const bool is_known = generation == files->seen_generation && files->seen_lsn >= first &&
                          files->seen_lsn - first < WORKER_TRACED_RECORDS_MAX;
    files->seen_generation = generation;
    for (uint64_t lsn = first; is_known && lsn <= files->seen_lsn && status == MESHSYNC_OK; lsn++) {
        struct msy_record record;
        uint32_t number = 0;
        msy_store_release(txn, 0);
        status = msy_history_record_head(txn, lsn, &record);
        status = status == MESHSYNC_OK ? msy_space_first(txn, record.space, &number) : status;
        (void)worker_space(files, number);
    }
    msy_node_end_read(txn);
    return is_known && status == MESHSYNC_OK;
}

/* A hub has a thousand spaces, of which few have work, so a visit needs a reason. Returns the
 * spaces to visit, and lowers *due_ms for the others. */
static struct msy_files_space *worker_begin_step(struct msy_files *files, uint64_t *due_ms)
{
    struct msy_files_space *visited = NULL;
    struct msy_files_space **end = &visited;
    const bool has_commits = atomic_exchange(&files->has_commits, false);
    bool visits_all = atomic_exchange(&files->wakes_all, false);
    visits_all = (has_commits && !worker_touch_committed(files)) || visits_all;
    files->must_repeat = false;
    for (struct msy_files_space *own = files->spaces; own != NULL; own = own->next) {
        own->may_have_commits = own->may_have_commits || has_commits;
        own->is_visited = (atomic_load(&own->is_woken) && atomic_exchange(&own->is_woken, false)) ||
                          visits_all || own->is_touched || own->due_ms <= files->now_ms;
        own->is_touched = false;
        if (own->is_visited) {
            worker_begin_visit(own);
            *end = own;
            end = &own->next_visited;
        } else {
            *due_ms = msy_files_min(*due_ms, own->due_ms);
        }
    }
    *end = NULL;
    return visited;
}

static uint64_t worker_step(struct msy_files *files)
{
    uint64_t due_ms = UINT64_MAX;
    struct msy_files_space *visited = worker_begin_step(files, &due_ms);
    /* Index first, because a peer's request may follow the change at once. */
    worker_run(files, visited, MSY_FILES_FOLLOW);
    worker_run(files, visited, MSY_FILES_COLLECT);
    worker_run(files, visited, MSY_FILES_ERASURE);
    worker_drain(files);
    worker_run(files, visited, MSY_FILES_COLD);
    worker_run(files, visited, MSY_FILES_FETCH);
    worker_run(files, visited, MSY_FILES_HAND_OVER);
    worker_run(files, visited, MSY_FILES_DELIVER);
    const uint64_t now_us = msy_files_now_us(files);
    const uint64_t due_us = msy_transfer_step(files->transfer, now_us);
    worker_run(files, visited, MSY_FILES_SETTINGS);
    worker_run(files, visited, MSY_FILES_SYNC);
    due_ms = msy_files_min(due_ms, files->open_at_ms);
    for (struct msy_files_space *own = visited; own != NULL; own = own->next_visited) {
        own->is_touched = own->is_touched || msy_fetch_queue_awaits_room(own);
        due_ms = msy_files_min(due_ms, own->due_ms);
    }
    if (files->must_repeat || due_us <= now_us) {
        return 0;
    }
    return due_us == UINT64_MAX ? due_ms : msy_files_min(due_ms, (due_us + 999) / 1000);
}

uint64_t msy_files_step(meshsync_node *node, uint64_t now_ms)
{
    struct msy_files *files = node->files;
    if (!atomic_load(&files->is_running)) {
        return UINT64_MAX;
    }
    msy_files_take_turn(files);
    const uint64_t due_ms =
        worker_prepare(files) == MESHSYNC_OK ? worker_step(files) : now_ms + WORKER_RETRY_MS;
    msy_files_end_turn(files);
    return due_ms > now_ms ? due_ms : now_ms;
}

/* ---- The thread ---- */

/* Returns false if the thread must end. */
static bool worker_sleep(struct msy_files *files, uint64_t due_ms, uint64_t commits_at_ms)
{
    (void)pthread_mutex_lock(&files->lock);
    while (!files->is_woken && !files->is_stopping) {
        due_ms = atomic_load(&files->has_commits) ? msy_files_min(due_ms, commits_at_ms) : due_ms;
        if (due_ms == UINT64_MAX) {
            (void)pthread_cond_wait(&files->wake, &files->lock);
        } else if (due_ms > msy_clock_mono_ms()) {
            const struct timespec until = msy_clock_timespec(due_ms);
            (void)pthread_cond_timedwait(&files->wake, &files->lock, &until);
        } else {
            break;
        }
    }
    files->is_woken = false;
    const bool is_stopping = files->is_stopping;
    (void)pthread_mutex_unlock(&files->lock);
    return !is_stopping;
}

static void *worker_main(void *user)
{
    struct msy_files *files = (struct msy_files *)user;
    uint64_t commits_at_ms = 0;
    uint64_t due_ms = 0;
    while (worker_sleep(files, due_ms, commits_at_ms)) {
        const uint64_t now_ms = msy_clock_mono_ms();
        const uint64_t pause_ms =
            (uint64_t)WORKER_COMMITS_MS * (1 + files->peers_count / WORKER_COMMITS_PEERS);
        commits_at_ms = atomic_load(&files->has_commits) ? now_ms + pause_ms : commits_at_ms;
        msy_pulse("file transfer");
        due_ms = msy_files_step(files->node, now_ms);
        msy_pulse(NULL);
    }
    return NULL;
}

static meshsync_status worker_start(struct msy_files *files, meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    (void)pthread_mutex_lock(&files->lock);
    if (files->is_stopping) {
        status = msy_fail(error, MESHSYNC_E_CANCELLED, "the node is closing");
    } else if (!atomic_load(&files->is_running)) {
        if (files->node->simulation == NULL) {
            status = msy_thread_start(&files->thread, "meshsync-files", false, worker_main, files,
                                      error);
        }
        atomic_store(&files->is_running, status == MESHSYNC_OK);
    }
    (void)pthread_mutex_unlock(&files->lock);
    return status;
}

void msy_worker_stop(struct msy_files *files)
{
    (void)pthread_mutex_lock(&files->lock);
    files->is_stopping = true;
    (void)pthread_mutex_unlock(&files->lock);
    (void)pthread_cond_signal(&files->wake);
    if (atomic_load(&files->is_running) && files->node->simulation == NULL) {
        (void)pthread_join(files->thread, NULL);
    }
    for (struct msy_files_event *event = worker_take(files); event != NULL;
         event = worker_take(files)) {
        worker_free_event(files, event);
    }
}

void msy_worker_committed(meshsync_node *node)
{
    struct msy_files *files = node->files;
    if (files == NULL || !atomic_load(&files->is_running) ||
        atomic_exchange(&files->has_commits, true)) {
        return;
    }
    if (node->simulation != NULL) {
        msy_files_wake_worker(files);
        return;
    }
    (void)pthread_mutex_lock(&files->lock);
    (void)pthread_cond_signal(&files->wake);
    (void)pthread_mutex_unlock(&files->lock);
}

static struct msy_files_event *worker_new_event(struct msy_alloc *alloc,
                                                const struct msy_content_link *link)
{
    struct msy_buf taken = {0};
    const size_t copied =
        msy_content_take(link->buffer, link->bytes.len, &taken) ? 0 : link->bytes.len;
    struct msy_files_event *event = msy_resize(alloc, NULL, 0, sizeof *event + copied);
    if (event == NULL) {
        msy_buf_fini(&taken);
        return NULL;
    }
    *event = (struct msy_files_event){.link = *link, .buffer = taken};
    event->link.buffer = taken.data != NULL ? &event->buffer : NULL;
    if (taken.data == NULL) {
        event->link.bytes.data = event->bytes;
    }
    if (copied > 0) {
        memcpy(event->bytes, link->bytes.data, copied);
    }
    return event;
}

meshsync_status msy_worker_post(meshsync_node *node, const struct msy_content_link *link)
{
    struct msy_files *files = node->files;
    const size_t size = worker_event_bytes(link);
    const meshsync_status status =
        link->type == MSY_CONTENT_PEER_UP ? worker_start(files, NULL) : MESHSYNC_OK;
    (void)pthread_mutex_lock(&files->lock);
    const bool is_running = atomic_load(&files->is_running);
    const bool is_full = files->inbox_bytes + size > MSY_FILES_INBOX_BYTES_MAX;
    if (!is_running && (link->type == MSY_CONTENT_BUDGET || link->type == MSY_CONTENT_RESET)) {
        files->budget = *link;
    }
    (void)pthread_mutex_unlock(&files->lock);
    if (!is_running || status != MESHSYNC_OK) {
        return status;
    }
    if (is_full && (link->type == MSY_CONTENT_RECEIVED || link->type == MSY_CONTENT_PEER_UP)) {
        return MESHSYNC_E_BUSY;
    }
    struct msy_files_event *event = worker_new_event(&node->alloc, link);
    if (event == NULL) {
        atomic_store(&files->has_lost_event, true);
        msy_files_wake(files);
        return MESHSYNC_E_NO_MEMORY;
    }
    (void)pthread_mutex_lock(&files->lock);
    *files->inbox_end = event;
    files->inbox_end = &event->next;
    files->inbox_bytes += size;
    (void)pthread_mutex_unlock(&files->lock);
    msy_files_wake_worker(files);
    return MESHSYNC_OK;
}

meshsync_status msy_files_acquire(meshsync_space *space, bool create, struct msy_files_space **own,
                                  meshsync_error *error)
{
    struct msy_files *files = space->node->files;
    const bool owns = !space->node->read_only;
    (void)pthread_mutex_lock(&files->lock);
    *own = msy_files_find(files, space->number);
    if (*own != NULL) {
        (void)atomic_fetch_add(&(*own)->users, 1);
    }
    (void)pthread_mutex_unlock(&files->lock);
    if (*own != NULL) {
        return MESHSYNC_OK;
    }
    if (!(create && owns) && !msy_files_space_exists(space)) {
        return msy_fail(error, MESHSYNC_E_NOT_FOUND, "this node stores no files of the space");
    }
    meshsync_status status = owns ? worker_start(files, error) : MESHSYNC_OK;
    msy_files_take_turn(files);
    if (status == MESHSYNC_OK && owns && worker_prepare(files) != MESHSYNC_OK) {
        status = msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    status = status == MESHSYNC_OK ? msy_files_space_open(space, own, error) : status;
    if (*own != NULL) {
        (void)atomic_fetch_add(&(*own)->users, 1);
    }
    msy_files_end_turn(files);
    return status;
}

void msy_files_gained(meshsync_space *space, const struct msy_content_root *root)
{
    struct msy_files *files = space->node->files;
    struct msy_files_space *own = NULL;
    struct msy_cstore_info info;
    if (root->size <= MSY_CONTENT_INLINE_BYTES_MAX ||
        msy_files_acquire(space, false, &own, NULL) != MESHSYNC_OK) {
        return;
    }
    /* Usually the reference follows, and the follower does the rest. */
    if (msy_cstore_info(own->store, root, &info) == MESHSYNC_OK && info.is_used &&
        info.is_complete) {
        msy_files_take_turn(files);
        if (own->is_attached) {
            (void)msy_policy_apply(own, root); /* A failure only keeps the content longer. */
            msy_transfer_gained(files->transfer, space->number);
            worker_finish(own, root, MESHSYNC_OK);
        }
        msy_files_end_turn(files);
    }
    msy_files_wake_space(own);
    msy_files_release(own);
}

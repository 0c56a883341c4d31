/* SPDX-License-Identifier: Apache-2.0 */
/* Starts and stops the cold tier and its spaces, and takes the requests of their owner. */
#include "cold/tier.h"

#include <stdio.h>
#include <unistd.h>

#include "base/callback_wrappers.h"
#include "bucket/bucket.h"
#include "cold/jobs.h"
#include "fs/fs.h"

enum {
    TIER_CACHE_BYTES = 48 << 20,    /* Holds what is loaded ahead of three readers. */
    TIER_CACHE_BYTES_MIN = 8 << 20, /* Holds the longest read twice. */
    TIER_CREDIT_BYTES = 2 << 20,
    TIER_OBJECT_BYTES = 16 << 20,
    TIER_OBJECT_BYTES_MIN = 256 << 10,
    TIER_FETCHES_MAX = 256,
    TIER_QUESTIONS_MAX = 1024, /* The batches of four peers. */
    TIER_FINISHED_MAX = 65536
};

/* A node with a memory limit gives a part of it to each use. */
static uint64_t tier_share(const struct msy_alloc *alloc, uint64_t bytes, uint64_t one_in)
{
    return alloc->bytes_max != 0 ? msy_cold_min(bytes, alloc->bytes_max / one_in) : bytes;
}

static bool tier_init_locks(struct msy_cold *cold)
{
    pthread_cond_t *const conds[] = {&cold->has_job, &cold->has_load, &cold->has_ended};
    size_t count = 0;
    while (count < 3 && msy_cond_init(conds[count]) == MESHSYNC_OK) {
        count++;
    }
    const bool is_ready = count == 3 && pthread_mutex_init(&cold->lock, NULL) == 0;
    while (!is_ready && count > 0) {
        (void)pthread_cond_destroy(conds[--count]);
    }
    return is_ready;
}

static void tier_join(struct msy_cold *cold)
{
    (void)pthread_cond_broadcast(&cold->has_job);
    (void)pthread_cond_broadcast(&cold->has_load);
    while (cold->threads_count > 0) {
        (void)pthread_join(cold->threads[--cold->threads_count], NULL);
    }
}

static void tier_mark_stopped(struct msy_cold *cold)
{
    msy_cold_lock(cold);
    cold->is_stopped = true;
    for (struct msy_cold_space *space = cold->spaces; space != NULL; space = space->next) {
        space->is_stopped = true;
    }
    msy_cold_unlock(cold);
}

meshsync_status msy_cold_new(struct msy_alloc *alloc, const meshsync_cold_tier *tier,
                             const struct msy_cold_owner *owner, struct msy_cold **out,
                             meshsync_error *error)
{
    struct msy_cold *cold = msy_new(alloc, sizeof *cold);
    uint8_t *zeros = msy_new(alloc, MSY_CHUNK_BYTES_MAX);
    const bool is_ready = cold != NULL && zeros != NULL && tier_init_locks(cold);
    if (is_ready) {
        msy_chunks_hash(&(meshsync_bytes){zeros, MSY_CHUNK_BYTES_MAX}, 1, &cold->zeros_id);
    }
    msy_free(alloc, zeros, MSY_CHUNK_BYTES_MAX);
    if (!is_ready) {
        msy_free(alloc, cold, sizeof *cold);
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    cold->alloc = alloc;
    cold->tier = *tier;
    cold->credit_bytes = TIER_CREDIT_BYTES;
    cold->wake = owner->wake;
    cold->user = owner->user;
    cold->cache_bytes_max =
        msy_cold_max(tier_share(alloc, TIER_CACHE_BYTES, 8), TIER_CACHE_BYTES_MIN);
    meshsync_status status = msy_cold_presence_open(&cold->presence, owner->folder, error);
    while (status == MESHSYNC_OK &&
           cold->threads_count < MSY_COLD_JOB_THREADS + MSY_COLD_LOAD_THREADS) {
        const bool loads = cold->threads_count >= MSY_COLD_JOB_THREADS;
        status = msy_thread_start(&cold->threads[cold->threads_count],
                                  loads ? "meshsync-load" : "meshsync-cold", false,
                                  loads ? msy_cold_load_main : msy_cold_jobs_main, cold, error);
        cold->threads_count += status == MESHSYNC_OK;
    }
    if (status != MESHSYNC_OK) {
        tier_mark_stopped(cold);
        tier_join(cold);
        msy_cold_free(cold);
        return status;
    }
    *out = cold;
    return MESHSYNC_OK;
}

void msy_cold_stop(struct msy_cold *cold)
{
    if (cold != NULL && !cold->is_stopped) {
        tier_mark_stopped(cold);
        if (cold->tier.cancel != NULL) {
            msy_call_close(cold->tier.cancel, cold->tier.user);
        }
        tier_join(cold);
    }
}

void msy_cold_free(struct msy_cold *cold)
{
    if (cold == NULL) {
        return;
    }
    while (cold->discards != NULL) {
        msy_cold_discard_free(cold, &cold->discards);
    }
    (void)pthread_cond_destroy(&cold->has_job);
    (void)pthread_cond_destroy(&cold->has_load);
    (void)pthread_cond_destroy(&cold->has_ended);
    (void)pthread_mutex_destroy(&cold->lock);
    msy_cold_presence_close(&cold->presence);
    msy_free(cold->alloc, cold->nonces, cold->nonces_count * sizeof *cold->nonces);
    msy_free(cold->alloc, cold, sizeof *cold);
}

/* ---- Spaces ---- */

/* A space that was joined again has the same objects' names, so its old objects are adopted. */
static meshsync_status tier_keep_objects(struct msy_cold *cold, const char *directory)
{
    char path[MSY_COLD_PATH_BYTES];
    (void)snprintf(path, sizeof path, "%s" MSY_COLD_DISCARD_SUFFIX, directory);
    msy_cold_lock(cold);
    struct msy_cold_discard **link = msy_cold_discard_find(cold, path);
    if (*link != NULL && (*link)->is_running) {
        (*link)->is_cancelled = true;
    } else if (*link != NULL) {
        msy_cold_discard_free(cold, link);
    }
    msy_cold_unlock(cold);
    return unlink(path) == 0 ? msy_fs_status(msy_fs_sync_parent(path)) : MESHSYNC_OK;
}

meshsync_status msy_cold_space_new(struct msy_cold *cold, const struct msy_cold_options *options,
                                   struct msy_cold_space **out)
{
    struct msy_alloc *alloc = cold->alloc;
    struct msy_cstore_totals totals = {.bytes_max = 0};
    struct msy_cold_space *space = msy_new(alloc, sizeof *space);
    if (space == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    space->cold = cold;
    space->store = options->store;
    space->alloc = alloc;
    space->version = options->version;
    space->is_started = options->is_started;
    space->is_expected = options->is_expected;
    space->found = options->found;
    space->user = options->user;
    space->wants_scan = space->is_flushing = true;
    space->late_at_ms = msy_clock_mono_ms() + MSY_COLD_LATE_MS;
    msy_buf_init(&space->directory, alloc, MSY_COLD_PATH_BYTES - sizeof MSY_COLD_DISCARD_SUFFIX);
    msy_buf_init(&space->finished, alloc, TIER_FINISHED_MAX * sizeof(struct msy_cold_finished));
    msy_buf_init(&space->fetches, alloc, TIER_FETCHES_MAX * sizeof(struct msy_content_root));
    msy_buf_init(&space->questions, alloc, TIER_QUESTIONS_MAX * sizeof(struct msy_cold_question));
    msy_buf_init(&space->items, alloc, SIZE_MAX / 2);
    meshsync_status status =
        msy_buf_append(&space->directory, options->directory, strlen(options->directory) + 1);
    status = status == MESHSYNC_OK ? msy_cold_keys_new(space, options) : status;
    status = status == MESHSYNC_OK ? msy_cstore_totals(space->store, &totals) : status;
    status = status == MESHSYNC_OK ? msy_cstore_cold_enable(space->store) : status;
    status = status == MESHSYNC_OK ? tier_keep_objects(cold, options->directory) : status;
    if (status != MESHSYNC_OK) {
        msy_cold_space_free(space);
        return status;
    }
    /* The store must hold several objects, so that it can receive while it uploads. */
    space->object_bytes =
        msy_cold_max(msy_cold_min(tier_share(alloc, TIER_OBJECT_BYTES, 16), totals.bytes_max / 4),
                     TIER_OBJECT_BYTES_MIN);
    msy_cold_lock(cold);
    space->is_stopped = cold->is_stopped;
    space->next = cold->spaces;
    cold->spaces = space;
    (void)pthread_cond_signal(&cold->has_job);
    msy_cold_unlock(cold);
    *out = space;
    return MESHSYNC_OK;
}

void msy_cold_space_stop(struct msy_cold_space *space)
{
    if (space == NULL) {
        return;
    }
    struct msy_cold *cold = space->cold;
    msy_cold_lock(cold);
    space->is_stopped = true;
    for (msy_cold_slots_drop(space, 0); space->running > 0; msy_cold_slots_drop(space, 0)) {
        (void)pthread_cond_wait(&cold->has_ended, &cold->lock);
    }
    for (struct msy_cold_space **link = &cold->spaces; *link != NULL; link = &(*link)->next) {
        if (*link == space) {
            *link = space->next;
            break;
        }
    }
    msy_cold_unlock(cold);
}

void msy_cold_space_free(struct msy_cold_space *space)
{
    if (space != NULL) {
        msy_cold_space_stop(space);
        msy_guarded_free(space->keys);
        msy_buf_fini(&space->directory);
        msy_buf_fini(&space->finished);
        msy_buf_fini(&space->fetches);
        msy_buf_fini(&space->questions);
        msy_buf_fini(&space->items);
        msy_free(space->alloc, space, sizeof *space);
    }
}

/* ---- Requests ---- */

bool msy_cold_take_finished(struct msy_cold_space *space, struct msy_content_root *root,
                            meshsync_status *status)
{
    struct msy_cold_finished finished;
    msy_cold_lock(space->cold);
    const bool has_one = space->finished.len > 0;
    if (has_one) {
        space->finished.len -= sizeof finished;
        memcpy(&finished, space->finished.data + space->finished.len, sizeof finished);
        *root = finished.root;
        *status = finished.status;
    }
    msy_cold_unlock(space->cold);
    return has_one;
}

meshsync_status msy_cold_fetch(struct msy_cold_space *space, const struct msy_content_root *root)
{
    bool is_queued = false;
    msy_cold_lock(space->cold);
    const struct msy_content_root *roots = (const void *)space->fetches.data;
    for (size_t i = 0; i < space->fetches.len / sizeof *root; i++) {
        is_queued = is_queued || memcmp(roots[i].id, root->id, sizeof root->id) == 0;
    }
    const meshsync_status status =
        is_queued ? MESHSYNC_OK : msy_buf_append(&space->fetches, root, sizeof *root);
    (void)pthread_cond_signal(&space->cold->has_job);
    msy_cold_unlock(space->cold);
    return status;
}

void msy_cold_hurry(struct msy_cold_space *space)
{
    msy_cold_lock(space->cold);
    space->is_flushing = true;
    space->wants_scan = space->wants_scan || space->skipped.status != MESHSYNC_OK;
    for (size_t i = 0; i < MSY_COLD_WORKS; i++) {
        space->failures[i].retry_ms = 0;
    }
    msy_cold_unlock(space->cold);
}

void msy_cold_rescan(struct msy_cold_space *space, bool writes_off)
{
    msy_cold_lock(space->cold);
    space->wants_scan = true;
    space->writes_off = space->writes_off || writes_off;
    space->failures[MSY_COLD_SCAN] = (struct msy_cold_failure){.since_ms = 0};
    msy_cold_unlock(space->cold);
}

void msy_cold_describe(struct msy_cold_space *space, struct msy_cold_state *state)
{
    const struct msy_cold_failure *first = NULL;
    msy_cold_lock(space->cold);
    *state = space->state;
    state->is_scanning = space->wants_scan || space->is_scanning;
    state->is_fetching = space->fetches.len > 0;
    state->has_scan_failed = space->failures[MSY_COLD_SCAN].error.status != MESHSYNC_OK;
    /* The failure of a scan stops all else, and so comes first. */
    for (size_t i = 0; i < MSY_COLD_WORKS && first == NULL; i++) {
        first = space->failures[i].error.status != MESHSYNC_OK ? &space->failures[i] : NULL;
    }
    if (first != NULL) {
        state->error = first->error;
        state->failing_ms = msy_clock_mono_ms() - first->since_ms;
    }
    msy_cold_unlock(space->cold);
    state->throttled = msy_bucket_throttled(&space->cold->tier);
}

meshsync_status msy_cold_discard(struct msy_cold *cold, const char *path)
{
    const size_t size = strlen(path) + 1;
    meshsync_status status = MESHSYNC_OK;
    msy_cold_lock(cold);
    struct msy_cold_discard **link = msy_cold_discard_find(cold, path);
    if (*link != NULL) {
        (*link)->is_cancelled = false;
    } else if ((*link = msy_new(cold->alloc, sizeof **link + size)) != NULL) {
        memcpy((*link)->path, path, size);
    } else {
        status = MESHSYNC_E_NO_MEMORY;
    }
    (void)pthread_cond_signal(&cold->has_job);
    msy_cold_unlock(cold);
    return status;
}

meshsync_status msy_cold_await_discard(struct msy_cold *cold, const char *path,
                                       meshsync_error *error)
{
    const struct timespec until = msy_clock_timespec(msy_clock_mono_ms() + MSY_COLD_WAIT_MS);
    msy_cold_lock(cold);
    if (*msy_cold_discard_find(cold, path) != NULL) {
        (void)pthread_cond_timedwait(&cold->has_ended, &cold->lock, &until);
    }
    const struct msy_cold_discard *discard = *msy_cold_discard_find(cold, path);
    meshsync_status status = discard == NULL ? MESHSYNC_OK : MESHSYNC_E_TIMEOUT;
    if (discard != NULL && discard->failure.error.status != MESHSYNC_OK) {
        *error = discard->failure.error;
        status = error->status;
    }
    msy_cold_unlock(cold);
    return status;
}

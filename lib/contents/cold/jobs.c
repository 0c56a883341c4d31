/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which job of which space runs next, and runs it. Unless a function says otherwise, it
 * needs the lock, and releases it while it works. */
#include "cold/jobs.h"

enum {
    JOBS_UPLOADS_MAX = MSY_COLD_JOB_THREADS - 1, /* One thread stays free for the other jobs. */
    JOBS_PAUSE_MS = 500,                         /* Without new contents, before a short object. */
    JOBS_TIGHT_PAUSE_MS = 50,
    JOBS_UNSENT_MS = 5000, /* The longest that a content waits for others. */
    JOBS_SWEEP_MS = 1000,
    JOBS_PROBE_MS = 300000, /* An idle node thus notices an outage or an expired credential. */
    JOBS_WITHHELD_MS = 15000,
    JOBS_SCAN_MS = 24 * 3600 * 1000,
    JOBS_DISCARD_POLL_MS = 1000
};

typedef void (*jobs_fn)(struct msy_cold_space *space);

static bool jobs_may_try(const struct msy_cold_space *space, enum msy_cold_work work,
                         uint64_t now_ms)
{
    return now_ms >= space->failures[work].retry_ms;
}

static bool jobs_is_failing(const struct msy_cold_space *space, enum msy_cold_work work)
{
    return space->failures[work].error.status != MESHSYNC_OK;
}

static uint64_t jobs_next_probe(const struct msy_cold_space *space)
{
    return msy_clock_mono_ms() + (space->withheld_number != 0 ? JOBS_WITHHELD_MS : JOBS_PROBE_MS);
}

/* ---- The jobs ---- */

static void jobs_end_scanning(struct msy_cold_space *space, meshsync_status status,
                              const meshsync_error *error)
{
    if (status != MESHSYNC_OK) {
        if (!space->writes_off) { /* Otherwise a verification awaits the result of the next scan. */
            msy_cold_note(space, MSY_COLD_SCAN, status, error);
        }
        msy_buf_reset(&space->items);
        space->has_scan_failed = space->wants_scan = true;
    }
    space->state.jobs += status == MESHSYNC_OK;
    space->news.has_progress = true;
    if (--space->scanners > 0 || space->items.len > 0) {
        return;
    }
    msy_buf_fini(&space->items);
    msy_buf_init(&space->items, space->alloc, SIZE_MAX / 2);
    space->is_scanning = false;
    if (!space->has_scan_failed) {
        msy_cold_note(space, MSY_COLD_SCAN, MESHSYNC_OK, error);
        space->state.is_scanned = space->news.has_uploads = space->news.has_recovered = true;
        space->scan_at_ms = msy_clock_mono_ms() + JOBS_SCAN_MS;
        space->probe_at_ms = jobs_next_probe(space);
    }
}

static void jobs_announce(struct msy_cold_space *space)
{
    space->announce_at_ms = UINT64_MAX;
    msy_cold_unlock(space->cold);
    msy_cold_announce(space);
    msy_cold_lock(space->cold);
}

static void jobs_scan(struct msy_cold_space *space)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    const bool writes_off = space->writes_off;
    struct msy_buf items = space->items;
    space->wants_scan = space->has_scan_failed = space->writes_off = false;
    space->is_scanning = true;
    space->state.unreadable = 0;
    msy_error_clear(&space->skipped);
    space->scanners++;
    msy_cold_unlock(space->cold);
    const meshsync_status status = msy_cold_scan(space, writes_off, &items, &error);
    msy_cold_lock(space->cold);
    space->items = items;
    if (status == MESHSYNC_OK && space->announce_at_ms == 0) { /* Before the first upload. */
        jobs_announce(space);
    }
    jobs_end_scanning(space, status, &error);
}

static void jobs_scan_item(struct msy_cold_space *space)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    struct msy_cold_item item;
    space->items.len -= sizeof item;
    memcpy(&item, space->items.data + space->items.len, sizeof item);
    space->scanners++;
    msy_cold_unlock(space->cold);
    const meshsync_status status = msy_cold_scan_item(space, &item, &error);
    msy_cold_lock(space->cold);
    space->skipped = status == MSY_COLD_E_WITHHELD ? error : space->skipped;
    jobs_end_scanning(space, status == MSY_COLD_E_WITHHELD ? MESHSYNC_OK : status, &error);
}

/* A success ends the failure of loads, but keeps their delay: one object may still fail. */
static void jobs_probe(struct msy_cold_space *space)
{
    struct msy_cold_failure *failure = &space->failures[MSY_COLD_LOAD];
    meshsync_error error = {.status = MESHSYNC_OK};
    space->is_probing = true;
    msy_cold_unlock(space->cold);
    const meshsync_status status = msy_cold_keys_probe(space, &error);
    msy_cold_probe_withheld(space);
    msy_cold_lock(space->cold);
    const uint64_t delay_ms = failure->delay_ms;
    space->is_probing = false;
    space->probe_at_ms = jobs_next_probe(space);
    space->wants_scan = space->wants_scan || status == MESHSYNC_E_NOT_FOUND;
    msy_cold_note(space, MSY_COLD_LOAD, status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status,
                  &error);
    failure->delay_ms = msy_cold_max(failure->delay_ms, delay_ms);
}

static void jobs_upload(struct msy_cold_space *space)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    space->is_planning = true;
    space->uploads++;
    space->cold->uploads++;
    msy_cold_unlock(space->cold);
    const meshsync_status status = msy_cold_upload(space, &error);
    msy_cold_lock(space->cold);
    space->uploads--;
    space->cold->uploads--;
    space->is_draining = space->is_draining && space->uploads > 0;
    if (status != MESHSYNC_E_END) {
        msy_cold_note(space, MSY_COLD_UPLOAD, status, &error);
        space->news.has_uploads |= status == MESHSYNC_OK;
        space->is_flushing |= status != MESHSYNC_OK;
        space->is_draining |= status != MESHSYNC_OK && space->uploads > 0;
    }
}

static void jobs_sweep(struct msy_cold_space *space)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    const bool purges = space->wants_purge;
    space->is_sweeping = true;
    space->wants_sweep = false;
    msy_cold_unlock(space->cold);
    const meshsync_status status = msy_cold_sweep(space, purges, &error);
    msy_cold_lock(space->cold);
    space->is_sweeping = false;
    space->sweep_at_ms = msy_clock_mono_ms() + JOBS_SWEEP_MS;
    msy_cold_note(space, MSY_COLD_SWEEP, status, &error);
}

static void jobs_fetch(struct msy_cold_space *space)
{
    const struct msy_cstore_progress progress = msy_cold_progress(space);
    struct msy_content_root root;
    struct msy_cstore_info info;
    memcpy(&root, space->fetches.data, sizeof root);
    space->state.is_fetching = true;
    msy_cold_unlock(space->cold);
    meshsync_status status = msy_cstore_info(space->store, &root, &info);
    if (status == MESHSYNC_OK && info.is_queued) {
        status = msy_cstore_cold_fetch(space->store, &root, &progress);
    }
    msy_cold_lock(space->cold);
    msy_buf_consume(&space->fetches, sizeof root);
    space->state.is_fetching = false;
    msy_cold_finish(space, &root, status);
}

/* ---- Choosing ---- */

static bool jobs_awaits_discard(struct msy_cold_space *space)
{
    const size_t len = space->directory.len - 1;
    for (const struct msy_cold_discard *at = space->cold->discards; at != NULL; at = at->next) {
        if (strncmp(at->path, (const char *)space->directory.data, len) == 0) {
            return true;
        }
    }
    return false;
}

/* Keeps the lock. Returns NULL if no job of the space can start. */
static jobs_fn jobs_choose(struct msy_cold_space *space, uint64_t now_ms)
{
    const bool may_sweep = !space->is_sweeping && jobs_may_try(space, MSY_COLD_SWEEP, now_ms);
    if (space->is_stopped) {
        return NULL;
    }
    if (space->announce_at_ms != 0 && now_ms >= space->announce_at_ms) {
        return jobs_announce;
    }
    if (space->items.len > 0) {
        return jobs_scan_item;
    }
    if (space->wants_scan && !space->is_scanning && space->uploads == 0 && !space->is_sweeping &&
        jobs_may_try(space, MSY_COLD_SCAN, now_ms) && !jobs_awaits_discard(space)) {
        return jobs_scan;
    }
    if (space->fetches.len > 0 && !space->state.is_fetching) {
        return jobs_fetch;
    }
    if (space->wants_scan || space->is_scanning) {
        return NULL;
    }
    if (!space->is_probing &&
        (jobs_is_failing(space, MSY_COLD_LOAD) ? jobs_may_try(space, MSY_COLD_LOAD, now_ms)
                                               : now_ms >= space->probe_at_ms)) {
        return jobs_probe;
    }
    if (space->wants_vouch && !space->is_vouching) {
        return msy_cold_vouch_job;
    }
    if (space->wants_purge && (may_sweep || space->is_sweeping)) {
        return may_sweep && space->uploads == 0 ? jobs_sweep : NULL;
    }
    if (space->wants_sweep && may_sweep) {
        return jobs_sweep;
    }
    return space->wants_upload && !space->is_planning && !space->is_draining &&
                   space->cold->uploads < JOBS_UPLOADS_MAX &&
                   jobs_may_try(space, MSY_COLD_UPLOAD, now_ms) &&
                   (space->uploads == 0 || !jobs_is_failing(space, MSY_COLD_UPLOAD))
               ? jobs_upload
               : NULL;
}

/* Spaces take turns: the chosen one moves to the end of the list. */
static bool jobs_run_next(struct msy_cold *cold)
{
    const uint64_t now_ms = msy_clock_mono_ms();
    struct msy_cold_space **link = &cold->spaces;
    jobs_fn job = NULL;
    while (*link != NULL && (job = jobs_choose(*link, now_ms)) == NULL) {
        link = &(*link)->next;
    }
    if (job == NULL) {
        return false;
    }
    struct msy_cold_space *space = *link;
    for (*link = space->next; *link != NULL;) {
        link = &(*link)->next;
    }
    *link = space;
    space->next = NULL;
    space->running++;
    (void)pthread_cond_signal(&cold->has_job); /* There may be more. */
    job(space);
    space->running--;
    return true;
}

struct msy_cold_discard **msy_cold_discard_find(struct msy_cold *cold, const char *path)
{
    struct msy_cold_discard **link = &cold->discards;
    while (*link != NULL && strcmp((*link)->path, path) != 0) {
        link = &(*link)->next;
    }
    return link;
}

void msy_cold_discard_free(struct msy_cold *cold, struct msy_cold_discard **link)
{
    struct msy_cold_discard *discard = *link;
    if (discard != NULL) {
        *link = discard->next;
        msy_free(cold->alloc, discard, sizeof *discard + strlen(discard->path) + 1);
    }
}

static bool jobs_run_discard(struct msy_cold *cold)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    struct msy_cold_discard *discard = NULL;
    for (struct msy_cold_discard *at = cold->discards; at != NULL; at = at->next) {
        if (at->is_running) {
            return false;
        }
        discard = msy_clock_mono_ms() >= at->failure.retry_ms ? at : discard;
    }
    if (discard == NULL) {
        return false;
    }
    discard->is_running = true;
    msy_cold_unlock(cold);
    const meshsync_status status = msy_cold_discard_run(cold, discard, &error);
    msy_cold_lock(cold);
    discard->is_running = false;
    if (status == MESHSYNC_OK || discard->is_cancelled) {
        msy_cold_discard_free(cold, msy_cold_discard_find(cold, discard->path));
    } else {
        msy_cold_back_off(&discard->failure, status, &error);
    }
    return true;
}

void *msy_cold_jobs_main(void *user)
{
    struct msy_cold *cold = user;
    msy_cold_lock(cold);
    while (!cold->is_stopped) {
        if (jobs_run_discard(cold) || jobs_run_next(cold)) {
            (void)pthread_cond_broadcast(&cold->has_ended);
            msy_cold_unlock(cold);
            cold->wake(cold->user);
            msy_cold_lock(cold);
        } else if (cold->discards != NULL) {
            const struct timespec until =
                msy_clock_timespec(msy_clock_mono_ms() + JOBS_DISCARD_POLL_MS);
            (void)pthread_cond_timedwait(&cold->has_job, &cold->lock, &until);
        } else {
            (void)pthread_cond_wait(&cold->has_job, &cold->lock);
        }
    }
    msy_cold_unlock(cold);
    return NULL;
}

/* ---- Steps, which keep the lock ---- */

/* Waits for a full object, so that small contents share requests. Returns when that wait ends. */
static uint64_t jobs_plan_upload(struct msy_cold_space *space, const struct msy_cstore_cold *totals,
                                 bool is_tight, uint64_t now_ms)
{
    if (totals->offered_bytes != space->offered_bytes || space->unsent_since_ms == 0) {
        space->offered_bytes = totals->offered_bytes;
        space->offered_at_ms = now_ms;
    }
    if (totals->unsent_count == 0) {
        space->unsent_since_ms = 0;
        space->is_flushing = space->is_overdue = space->wants_upload = false;
        space->full_at_bytes = space->offered_bytes + space->object_bytes;
        space->failures[MSY_COLD_UPLOAD] = (struct msy_cold_failure){.since_ms = 0};
        return UINT64_MAX;
    }
    space->unsent_since_ms = space->unsent_since_ms != 0 ? space->unsent_since_ms : now_ms;
    const uint64_t due_ms =
        msy_cold_min(space->unsent_since_ms + JOBS_UNSENT_MS,
                     space->offered_at_ms + (is_tight ? JOBS_TIGHT_PAUSE_MS : JOBS_PAUSE_MS));
    space->is_overdue = now_ms >= space->unsent_since_ms + JOBS_UNSENT_MS;
    space->is_flushing = space->is_flushing || now_ms >= due_ms;
    space->wants_upload = space->is_flushing || space->offered_bytes >= space->full_at_bytes;
    return due_ms;
}

uint64_t msy_cold_step(struct msy_cold_space *space, const struct msy_cstore_totals *totals,
                       bool is_tight, struct msy_cold_news *news)
{
    struct msy_cold *cold = space->cold;
    const uint64_t now_ms = msy_clock_mono_ms();
    uint64_t due_ms = UINT64_MAX;
    msy_cold_lock(cold);
    const uint64_t flush_ms = jobs_plan_upload(space, &totals->cold, is_tight, now_ms);
    const bool has_waste = totals->cold.waste_changes != space->swept_changes;
    space->wants_scan = space->wants_scan || (now_ms >= space->scan_at_ms && !space->is_scanning);
    if (now_ms >= space->late_at_ms) {
        space->late_at_ms = UINT64_MAX;
        space->wants_scan = true;
    }
    if (!space->is_sweeping) {
        /* An erasure must also reach the objects whose upload ended after this node gave up. */
        space->wants_scan =
            space->wants_scan ||
            totals->cold.erasing_purge > msy_cold_max(space->purges, totals->cold.purged);
        space->purges = totals->cold.purges;
        space->wants_purge = totals->cold.purged < totals->cold.purges;
        space->wants_sweep =
            (has_waste && now_ms >= space->sweep_at_ms) || jobs_is_failing(space, MSY_COLD_SWEEP);
    }
    if (space->resume_at_ms != 0 && now_ms >= space->resume_at_ms) {
        space->resume_at_ms = 0;
        space->news.has_loads = true;
    }
    if (jobs_choose(space, now_ms) != NULL) {
        (void)pthread_cond_signal(&cold->has_job);
    }
    const uint64_t times[] = {flush_ms,
                              space->scan_at_ms,
                              space->late_at_ms,
                              space->probe_at_ms,
                              space->resume_at_ms,
                              space->announce_at_ms,
                              has_waste ? space->sweep_at_ms : 0};
    for (size_t i = 0; i < sizeof times / sizeof *times + MSY_COLD_WORKS; i++) {
        const uint64_t at_ms =
            i < MSY_COLD_WORKS ? space->failures[i].retry_ms : times[i - MSY_COLD_WORKS];
        due_ms = at_ms > now_ms ? msy_cold_min(due_ms, at_ms) : due_ms;
    }
    *news = space->news;
    space->news = (struct msy_cold_news){.has_progress = false};
    msy_cold_unlock(cold);
    return due_ms;
}

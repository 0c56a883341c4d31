/* SPDX-License-Identifier: Apache-2.0 */
/* Starts background fetches, and paces them when the disk or the cache is full. */
#include "files/fetch_queue.h"

#include "cold/cold.h"
#include "files/follower.h"
#include "files/pack_hooks.h"
#include "files/places.h"
#include "files/policy.h"
#include "files/relayed.h"

/* Maximum number of waiting prefetches. They take 41 bytes each. */
#define MSY_PREFETCH_COUNT_MAX 65536u

enum {
    QUEUE_PREFETCHING = 256, /* Prefetches in flight: enough to hide a round trip. */
    QUEUE_GATE_POLL_MS = 100,
    QUEUE_RETRY_FIRST_MS = 100,
    QUEUE_RETRY_LAST_MS = 60000,
    QUEUE_FREED_BYTES = 16 << 20, /* Freeing this much at once causes a new pass. */
    QUEUE_FULL_POLL_MS = 1000     /* How soon freed disk space is noticed. */
};

struct msy_fetch_queue {
    uint64_t positions[MSY_CSTORE_PRIORITIES][2];
    uint64_t seen_changes;
    struct msy_ignore_gate gate;
    uint32_t gate_state; /* In which this pass has left something out, or 0. */
    bool is_drained, has_fetched, has_warned;
    /* While the queue exceeds the free space, a pass over it starts only what fits. Otherwise
     * partial contents would fill the disk, and none would complete. */
    bool is_tight;
    uint64_t free_bytes, room_bytes, spare_bytes;
    uint64_t unsent_bytes; /* That uploads to the cold tier will free. */
    uint64_t resume_at_ms; /* Unless 0, the pass has stopped until uploads make room. */
    /* One content that seems not to fit is tried anyway, because it may be sparse. No other is
     * tried unless that succeeds. */
    struct msy_content_root probe;
    uint32_t overflows;      /* Writes that found no room since a content last completed. */
    meshsync_status failure; /* Why this pass has left something out. */
    uint64_t retry_ms, retry_at_ms;
    struct msy_buf prefetches; /* Encoded roots. One of zeros is skipped. */
    size_t prefetch_at;
    /* Unread bytes in the cache that no reader is heading for. They must not block prefetching. */
    uint64_t abandoned_bytes;
    bool is_paused;             /* By unread bytes. */
    struct msy_buf prefetching; /* struct msy_content_root. */
};

meshsync_status msy_fetch_queue_open(struct msy_files_space *own)
{
    struct msy_fetch_queue *queue = (struct msy_fetch_queue *)msy_new(own->alloc, sizeof *queue);
    if (queue == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    own->queue = queue;
    msy_ignore_gate_init(&queue->gate, own->alloc);
    queue->retry_ms = QUEUE_RETRY_FIRST_MS;
    msy_buf_init(&queue->prefetches, own->alloc, (size_t)MSY_PREFETCH_COUNT_MAX * MSY_ROOT_BYTES);
    msy_buf_init(&queue->prefetching, own->alloc,
                 QUEUE_PREFETCHING * sizeof(struct msy_content_root));
    return MESHSYNC_OK;
}

void msy_fetch_queue_close(struct msy_files_space *own)
{
    if (own->queue != NULL) {
        msy_ignore_gate_fini(&own->queue->gate);
        msy_buf_fini(&own->queue->prefetches);
        msy_buf_fini(&own->queue->prefetching);
        msy_free(own->alloc, own->queue, sizeof *own->queue);
    }
}

/* ---- Prefetches ---- */

static bool queue_is_refused(struct msy_files_space *own, meshsync_bytes roots)
{
    struct msy_policy_verdict verdict;
    struct msy_content_root root;
    struct msy_cursor in;
    msy_cursor_init(&in, roots);
    while (own->rules.len > 0 && msy_root_read(&in, &root)) {
        /* The queue judges each content again, and reports a failure then. */
        if (msy_policy_judge(own, &root, &verdict) == MESHSYNC_OK && msy_policy_refuses(&verdict)) {
            return true;
        }
    }
    return false;
}

meshsync_status msy_fetch_queue_prefetch(struct msy_files_space *own, meshsync_bytes roots,
                                         meshsync_error *error)
{
    struct msy_fetch_queue *queue = own->queue;
    if (queue_is_refused(own, roots)) {
        return msy_fail(error, MESHSYNC_E_REFUSED, MSY_POLICY_REFUSAL);
    }
    msy_buf_consume(&queue->prefetches,
                    roots.len == 0 ? queue->prefetches.len : queue->prefetch_at);
    queue->prefetch_at = 0;
    queue->abandoned_bytes = roots.len == 0 ? UINT64_MAX : queue->abandoned_bytes;
    const meshsync_status status = msy_buf_append(&queue->prefetches, roots.data, roots.len);
    return status != MESHSYNC_E_LIMIT
               ? status
               : msy_fail(error, MESHSYNC_E_BUSY,
                          "too many prefetches are waiting: read some of the files first");
}

void msy_fetch_queue_overtaken(struct msy_files_space *own, const struct msy_content_root *root)
{
    struct msy_fetch_queue *queue = own->queue;
    for (size_t at = queue->prefetch_at; at < queue->prefetches.len; at += MSY_ROOT_BYTES) {
        uint8_t *entry = queue->prefetches.data + at;
        if (entry[0] == root->id[0] && memcmp(entry, root->id, sizeof root->id) == 0) {
            memset(entry, 0, MSY_ROOT_BYTES);
            queue->abandoned_bytes = queue->is_paused ? UINT64_MAX : queue->abandoned_bytes;
            return;
        }
    }
}

/* Forgets the prefetches that have ended or have no source. Returns the size of the others. */
static uint64_t queue_prefetching_bytes(struct msy_files_space *own)
{
    struct msy_buf *list = &own->queue->prefetching;
    struct msy_content_root *roots = (struct msy_content_root *)(void *)list->data;
    struct msy_transfer_progress progress;
    uint64_t bytes = 0;
    size_t kept = 0;
    for (size_t i = 0; i < list->len / sizeof *roots; i++) {
        if (msy_transfer_progress(own->files->transfer, own->space->number, roots[i].id,
                                  &progress) &&
            progress.reason != MSY_TRANSFER_NO_SOURCE && progress.reason != MSY_TRANSFER_DAMAGED) {
            bytes += roots[i].size;
            roots[kept++] = roots[i];
        }
    }
    list->len = kept * sizeof *roots;
    return bytes;
}

static meshsync_status queue_feed_prefetches(struct msy_files_space *own,
                                             const struct msy_cstore_totals *totals,
                                             uint64_t *due_ms)
{
    struct msy_fetch_queue *queue = own->queue;
    const uint64_t cache_bytes = totals->free_bytes;
    queue->abandoned_bytes = msy_files_min(queue->abandoned_bytes, totals->unread_bytes);
    uint64_t unread_bytes = totals->unread_bytes - queue->abandoned_bytes;
    queue->is_paused = unread_bytes >= cache_bytes / 4;
    unread_bytes += queue_prefetching_bytes(own);
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; status == MESHSYNC_OK && queue->prefetch_at < queue->prefetches.len; i++) {
        struct msy_transfer_fetch fetch = {.priority = MSY_TRANSFER_BULK};
        struct msy_policy_verdict verdict;
        struct msy_cursor in;
        if (i == MSY_FILES_SLICE_ITEMS || unread_bytes >= cache_bytes / 4 ||
            queue->prefetching.len == queue->prefetching.max ||
            msy_transfer_room(own->files->transfer, fetch.priority) == 0) {
            *due_ms = i == MSY_FILES_SLICE_ITEMS ? 0 : *due_ms;
            break;
        }
        msy_cursor_init(&in,
                        msy_bytes(queue->prefetches.data + queue->prefetch_at, MSY_ROOT_BYTES));
        queue->prefetch_at += MSY_ROOT_BYTES;
        if (!msy_root_read(&in, &fetch.root) ||
            (status = msy_policy_judge(own, &fetch.root, &verdict)) != MESHSYNC_OK ||
            verdict.info.is_complete || verdict.want == MESHSYNC_WANT_NONE) {
            continue;
        }
        msy_places_hint(own, &fetch);
        unread_bytes += fetch.root.size;
        msy_relayed_ask(own, &fetch);
        *due_ms = 0;
        status = msy_transfer_fetch(own->files->transfer, own->space->number, &fetch);
        status = status == MESHSYNC_OK
                     ? msy_buf_append(&queue->prefetching, &fetch.root, sizeof fetch.root)
                     : status;
    }
    return status;
}

/* ---- The persistent queue ---- */

void msy_fetch_queue_rewind(struct msy_files_space *own)
{
    memset(own->queue->positions, 0, sizeof own->queue->positions);
    own->queue->is_drained = false;
    own->queue->is_tight = false;
    own->queue->resume_at_ms = 0;
}

bool msy_fetch_queue_awaits_tier(const struct msy_files_space *own)
{
    return own->queue->unsent_bytes > 0 && own->queue->is_tight;
}

static void queue_plan_retry(struct msy_files_space *own, meshsync_status failure)
{
    struct msy_fetch_queue *queue = own->queue;
    queue->failure = failure;
    if (queue->retry_at_ms == 0) {
        queue->retry_at_ms = own->files->now_ms + queue->retry_ms;
        queue->retry_ms = msy_files_min(2 * queue->retry_ms, QUEUE_RETRY_LAST_MS);
    }
}

void msy_fetch_queue_finished(struct msy_files_space *own, const struct msy_content_root *root,
                              meshsync_status status)
{
    struct msy_fetch_queue *queue = own->queue;
    const bool is_probe = msy_root_compare(root, &queue->probe) == 0;
    struct msy_cstore_info info;
    status = status == MESHSYNC_E_END ? msy_fetch_queue_offer_window(own, root) : status;
    if (status == MESHSYNC_OK) {
        queue->retry_ms = QUEUE_RETRY_FIRST_MS;
        queue->overflows = 0;
    }
    if (status == MESHSYNC_OK || status == MESHSYNC_E_END || status == MESHSYNC_E_NOT_FOUND) {
        queue->probe.size = is_probe ? 0 : queue->probe.size;
    } else if (msy_cstore_info(own->store, root, &info) != MESHSYNC_OK || info.is_queued) {
        if (is_probe && msy_files_is_full(status)) {
            (void)msy_cstore_drop_partial(own->store, root); /* To make room for the others. */
        }
        queue->overflows += msy_files_is_full(status) && !is_probe ? 1 : 0;
        queue_plan_retry(own, status);
    }
}

meshsync_status msy_fetch_queue_failure(const struct msy_files_space *own)
{
    struct msy_transfer_progress progress = {.fetches = 0};
    (void)msy_transfer_progress(own->files->transfer, own->space->number, NULL, &progress);
    return own->queue->has_warned &&
                   (progress.fetches == 0 || progress.reason != MSY_TRANSFER_PROCEEDING)
               ? own->queue->failure
               : MESHSYNC_OK;
}

bool msy_fetch_queue_lacks_room(const struct msy_files_space *own,
                                const struct msy_content_root *root)
{
    struct msy_cstore_totals totals;
    /* A retry clears the failure while it runs. */
    return msy_files_is_full(msy_fetch_queue_failure(own)) ||
           (own->queue->overflows > 0 && msy_cstore_totals(own->store, &totals) == MESHSYNC_OK &&
            root->size > totals.bytes_max);
}

struct msy_ignore_gate *msy_fetch_queue_gate(struct msy_files_space *own)
{
    return &own->queue->gate;
}

static void queue_update_gate(struct msy_files_space *own, const struct msy_cstore_totals *totals)
{
    struct msy_fetch_queue *queue = own->queue;
    if (queue->gate_state != 0 ||
        (totals->queued_count > 0 &&
         (!queue->is_drained || queue->seen_changes != totals->queue_changes))) {
        msy_ignore_gate_update(&queue->gate, own);
    }
    if (queue->gate_state != 0 && queue->gate_state != queue->gate.state) {
        queue->gate_state = 0;
        msy_fetch_queue_rewind(own);
    }
}

meshsync_status msy_fetch_queue_window(const struct msy_files_space *own,
                                       const struct msy_cstore_info *info,
                                       struct msy_cstore_range *window)
{
    const uint64_t bytes = own->cold != NULL ? msy_cstore_window_bytes(own->store, info) : 0;
    *window = (struct msy_cstore_range){0, 0};
    if (bytes == 0) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = info->is_unsent
                                       ? MESHSYNC_E_END
                                       : msy_cstore_gap(own->store, &info->root, 0, false, window);
    window->end = msy_files_min(window->end, window->first + bytes);
    return status;
}

meshsync_status msy_fetch_queue_offer_window(const struct msy_files_space *own,
                                             const struct msy_content_root *root)
{
    return own->cold != NULL ? msy_cstore_window_offer(own->store, root) : MESHSYNC_E_END;
}

static bool queue_admits(struct msy_files_space *own, const struct msy_transfer_fetch *fetch)
{
    const struct msy_content_root *root = &fetch->root;
    struct msy_fetch_queue *queue = own->queue;
    struct msy_transfer_progress progress;
    struct msy_cstore_info info;
    if (msy_ignore_gate_judge(&queue->gate, own, root) != MSY_IGNORE_UNLIKELY) {
        queue->gate_state = queue->gate.state;
        return false;
    }
    if (!queue->is_tight || msy_cstore_info(own->store, root, &info) != MESHSYNC_OK) {
        return true;
    }
    const bool is_started =
        msy_transfer_progress(own->files->transfer, own->space->number, root->id, &progress);
    const uint64_t wanted = fetch->count != 0 ? fetch->count : root->size;
    const uint64_t bytes = wanted - msy_files_min(wanted, info.present_bytes);
    if (bytes <= queue->room_bytes ||
        ((info.flags & MSY_CSTORE_PASSING) != 0 && bytes <= queue->spare_bytes)) {
        const uint64_t taken = is_started && (progress.reason == MSY_TRANSFER_NO_SOURCE ||
                                              progress.reason == MSY_TRANSFER_DAMAGED)
                                   ? 0
                                   : bytes;
        queue->room_bytes -= msy_files_min(taken, queue->room_bytes);
        queue->spare_bytes -= msy_files_min(taken, queue->spare_bytes);
        return true;
    }
    if (own->cold != NULL && bytes <= queue->free_bytes + queue->unsent_bytes) {
        queue->resume_at_ms = own->files->now_ms + QUEUE_FULL_POLL_MS;
        return false;
    }
    if (queue->probe.size == 0 && bytes > queue->free_bytes &&
        root->size > MSY_CSTORE_PACKED_BYTES_MAX &&
        (info.disk_bytes == 0 || info.disk_bytes < info.present_bytes)) {
        queue->probe = *root;
        return true;
    }
    queue_plan_retry(own, MESHSYNC_E_STORE_FULL);
    return false;
}

/* Returns E_LIMIT if this entry and the later ones must wait. */
static meshsync_status queue_start(struct msy_files_space *own,
                                   const struct msy_cstore_queued *queued,
                                   enum msy_transfer_priority priority)
{
    struct msy_transfer_fetch fetch = {
        .root = queued->root, .priority = priority, .has_base = queued->base.size != 0};
    struct msy_cstore_info info = {.is_cold = false};
    meshsync_status status =
        own->cold != NULL ? msy_cstore_info(own->store, &fetch.root, &info) : MESHSYNC_OK;
    if (status == MESHSYNC_OK && info.is_cold) {
        return msy_cold_fetch(own->cold, &fetch.root);
    }
    struct msy_cstore_range window = {0, 0};
    status = status == MESHSYNC_OK ? msy_fetch_queue_window(own, &info, &window) : status;
    fetch.first = window.first;
    fetch.count = window.end - window.first;
    if (status != MESHSYNC_OK || !queue_admits(own, &fetch)) {
        return own->queue->resume_at_ms != 0 ? MESHSYNC_E_LIMIT : msy_files_ended(status);
    }
    memcpy(fetch.base, queued->base.id, sizeof fetch.base);
    msy_places_hint(own, &fetch);
    /* A base is held during the fetch, and there may be no room for both. */
    fetch.has_base = fetch.has_base && own->queue->overflows == 0;
    return msy_transfer_fetch(own->files->transfer, own->space->number, &fetch);
}

/* Returns E_END if the transfer has been offered the whole of this queue. */
static meshsync_status queue_feed(struct msy_files_space *own, uint8_t priority, bool is_large,
                                  uint64_t *due_ms)
{
    struct msy_transfer *transfer = own->files->transfer;
    const enum msy_transfer_priority sent =
        (enum msy_transfer_priority)msy_files_min(priority, MSY_TRANSFER_BULK);
    uint64_t *position = &own->queue->positions[priority][is_large ? 1 : 0];
    struct msy_cstore_queued queued = {.position = *position};
    meshsync_status status = MESHSYNC_OK;
    /* Small contents leave half of the room to the large ones, and vice versa. */
    for (uint32_t left = (msy_transfer_room(transfer, sent) + 1) / 2;
         left > 0 && status == MESHSYNC_OK && own->queue->resume_at_ms == 0; left--) {
        status = msy_cstore_queue_next(own->store, priority, is_large, &queued);
        status = status == MESHSYNC_OK ? queue_start(own, &queued, sent) : status;
        if (status == MESHSYNC_OK) {
            *position = queued.position;
            own->queue->has_fetched = true;
            *due_ms = 0;
        }
    }
    return status == MESHSYNC_E_LIMIT ? MESHSYNC_OK : status;
}

static void queue_retry(struct msy_files_space *own, const struct msy_cstore_totals *totals)
{
    struct msy_fetch_queue *queue = own->queue;
    const bool is_full = msy_files_is_full(queue->failure);
    const bool has_grown =
        is_full && totals->free_bytes >
                       queue->free_bytes + msy_files_min(totals->bytes_max / 16, QUEUE_FREED_BYTES);
    queue->free_bytes = totals->free_bytes;
    if (queue->retry_at_ms == 0 || (own->files->now_ms < queue->retry_at_ms && !has_grown)) {
        return;
    }
    if (!queue->has_warned && queue->retry_ms > 4 * QUEUE_RETRY_FIRST_MS) {
        meshsync_error error;
        queue->has_warned = true;
        (void)msy_fail(&error, queue->failure, "%llu file%s (%llu bytes) cannot be stored: %s",
                       (unsigned long long)totals->queued_count,
                       totals->queued_count == 1 ? "" : "s",
                       (unsigned long long)totals->queued_bytes,
                       is_full ? MSY_FILES_FULL_REMEDY : meshsync_strerror(queue->failure));
        msy_files_notice(own->files->node, own->space->number,
                         is_full ? MESHSYNC_E_DISK_FULL : error.status, error.message);
    }
    queue->retry_at_ms = 0;
    queue->failure = is_full ? MESHSYNC_OK : queue->failure;
    msy_fetch_queue_rewind(own);
}

meshsync_status msy_fetch_queue_step(struct msy_files_space *own, uint64_t *due_ms)
{
    struct msy_fetch_queue *queue = own->queue;
    struct msy_cstore_totals totals;
    meshsync_status status = msy_cstore_totals(own->store, &totals);
    if (status != MESHSYNC_OK) {
        return status;
    }
    queue->unsent_bytes = own->cold != NULL ? totals.cold.unsent_bytes : 0;
    if (queue->resume_at_ms != 0 && own->files->now_ms >= queue->resume_at_ms) {
        msy_fetch_queue_rewind(own); /* Fetches without a source have given their room back. */
    }
    queue_retry(own, &totals);
    queue_update_gate(own, &totals);
    if (queue->is_tight != (totals.queued_bytes > totals.free_bytes)) {
        msy_fetch_queue_rewind(own);
        queue->is_tight = totals.queued_bytes > totals.free_bytes;
        queue->room_bytes = totals.free_bytes;
        queue->spare_bytes = totals.spare_bytes;
    }
    if (queue->seen_changes != totals.queue_changes) {
        msy_relayed_wake(own);
        msy_pack_hooks.ask(own, NULL);
    }
    if (!queue->is_drained || queue->seen_changes != totals.queue_changes) {
        queue->seen_changes = totals.queue_changes;
        queue->is_drained = true;
        for (uint32_t i = 2 * MSY_TRANSFER_CRITICAL;
             i < 2 * MSY_CSTORE_PRIORITIES && status == MESHSYNC_OK; i++) {
            status = queue_feed(own, (uint8_t)(i / 2), i % 2 == 1, due_ms);
            queue->is_drained = queue->is_drained && status == MESHSYNC_E_END;
            status = msy_files_ended(status);
        }
    }
    if (queue->gate_state != 0 && own->files->peers_count > 0) {
        *due_ms = msy_files_min(*due_ms, own->files->now_ms + QUEUE_GATE_POLL_MS);
    }
    *due_ms = queue->resume_at_ms != 0 ? msy_files_min(*due_ms, queue->resume_at_ms) : *due_ms;
    if (queue->retry_at_ms != 0) {
        *due_ms = msy_files_min(
            *due_ms, msy_files_min(queue->retry_at_ms, own->files->now_ms + QUEUE_FULL_POLL_MS));
    }
    const bool wants_all = !own->has_ignored && msy_rules_want_all(msy_buf_bytes(&own->rules));
    /* Waits count a node that selects its files and lacks none, which it knows once indexed. */
    const bool is_known = totals.queued_count > 0 || msy_follower_is_idle(own);
    if (is_known || !wants_all) {
        const struct msy_transfer_summary summary = {
            is_known ? totals.queued_count : 1, totals.queued_bytes, wants_all,
            totals.queued_count > 0 && msy_files_is_full(msy_fetch_queue_failure(own)),
            msy_folder_hooks.is_blocked != NULL && msy_folder_hooks.is_blocked(own->space)};
        msy_transfer_summarize(own->files->transfer, own->space->number, &summary);
    }
    if (status == MESHSYNC_OK && totals.queued_count == 0 && queue->has_fetched &&
        msy_follower_is_idle(own) && (status = msy_cstore_sync(own->store, NULL)) == MESHSYNC_OK) {
        queue->has_fetched = false;
        queue->has_warned = false;
        queue->probe.size = 0;
        queue->retry_at_ms = 0;
        queue->retry_ms = QUEUE_RETRY_FIRST_MS;
        queue->failure = MESHSYNC_OK;
        msy_files_notice(own->files->node, own->space->number, MESHSYNC_OK,
                         "all wanted files have arrived");
    }
    return status == MESHSYNC_OK ? queue_feed_prefetches(own, &totals, due_ms) : status;
}

bool msy_fetch_queue_awaits_room(const struct msy_files_space *own)
{
    const struct msy_fetch_queue *queue = own->queue;
    return !queue->is_drained || queue->prefetch_at < queue->prefetches.len;
}

void msy_files_check_queue(meshsync_node *node)
{
    msy_files_wake(node->files);
}

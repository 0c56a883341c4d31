/* SPDX-License-Identifier: Apache-2.0 */
/* Turns wanted contents into jobs, and keeps the link full with their missing blobs. */
#include "courier/blob_fetch.h"

#include "base/dynamic_array.h"
#include "courier/blob_find.h"
#include "courier/blob_flight.h"
#include "files/base_chunks.h"
#include "files/collect_erasure.h"
#include "files/fetch_queue.h"
#include "files/leases.h"
#include "files/places.h"
#include "files/relayed_fetch.h"
#include "files/series.h"

enum {
    FETCH_QUEUED_MAX = MSY_BLOBS_FLIGHT_MAX, /* The other jobs are for callers. */
    FETCH_SCOUT_REQUESTS = 2048, /* List nodes are requested this many requests ahead. */
    FETCH_SCOUT_BYTES_MAX = 64 << 20,
    FETCH_POLL_MS = 10,        /* A caller's request joins those in flight within this time, */
    FETCH_POLLS_PER_TRIP = 16, /* and this part of a round trip. */
    FETCH_SYNC_MS = 500,       /* How often the content worker is woken to sync what has arrived. */
    FETCH_PASS_MS = 50, /* Pause before asking for missing contents again, besides 1 ms for each. */
    FETCH_REQUEST_MS = 60000, /* Pause before requesting a file from the members again. */
    FETCH_ACTIVE_MS = 5000    /* A fetch does not count as stalled for this time after a byte. */
};

/* Callers' jobs go first. A caller repeats its request while it waits. */
static void fetch_take_wants(struct msy_blobs *blobs)
{
    struct msy_buf *list = &blobs->own->relayed.wants;
    const struct msy_relayed_want *wants = (const void *)list->data;
    uint32_t front = 0;
    size_t taken = 0;
    for (; taken < list->len / sizeof *wants && blobs->jobs_count < MSY_BLOB_JOBS_MAX; taken++) {
        struct msy_blob_job job = {.want = wants[taken], .id = ++blobs->last_job, .is_asked = true};
        if (msy_relayed_has_peer(blobs->own, &job.want.root)) {
            continue;
        }
        for (uint32_t i = front; i < blobs->jobs_count; i++) {
            const struct msy_blob_job *other = &blobs->jobs[i];
            if (other->want.range.end == job.want.range.end &&
                (other->is_asked || job.want.range.first == 0) &&
                msy_root_compare(&other->want.root, &job.want.root) == 0) {
                job.is_asked = other->is_asked;
                job.id = other->id;
                job.family = other->family;
                msy_array_close_gap(blobs->jobs, blobs->jobs_count--, i, sizeof job);
                break;
            }
        }
        msy_array_open_gap(blobs->jobs, blobs->jobs_count++, front, sizeof job);
        blobs->jobs[front++] = job;
    }
    if (taken > 0) {
        msy_buf_consume(list, taken * sizeof *wants);
    }
}

static meshsync_status fetch_take_queued(struct msy_blobs *blobs)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < 2 * MSY_CSTORE_PRIORITIES && status == MESHSYNC_OK; i++) {
        struct msy_cstore_queued queued = {.position = blobs->positions[i]};
        while (blobs->jobs_count < FETCH_QUEUED_MAX &&
               (status = msy_cstore_queue_next(blobs->own->store, (uint8_t)(i / 2), i % 2 == 1,
                                               &queued)) == MESHSYNC_OK) {
            blobs->positions[i] = queued.position;
            const struct msy_blob_job job = {.want = {queued.root, {0, queued.root.size}},
                                             .id = ++blobs->last_job,
                                             .rank = (uint8_t)(i + 1)};
            uint32_t at = blobs->jobs_count;
            while (at > 0 && blobs->jobs[at - 1].rank > job.rank) {
                at -= 1;
            }
            msy_array_open_gap(blobs->jobs, blobs->jobs_count++, at, sizeof job);
            blobs->jobs[at] = job;
        }
        status = msy_files_ended(status);
    }
    return status;
}

/* Starts another pass over the queues if it may find more than the last one. */
static bool fetch_rewinds(struct msy_blobs *blobs)
{
    struct msy_courier *courier = blobs->courier;
    const uint64_t version = msy_mailbox_state(courier->client)->version;
    const uint64_t now_ms = msy_node_mono_ms(courier->node);
    uint64_t at_ms = blobs->has_skipped ? blobs->fetch.at_ms : UINT64_MAX;
    if (blobs->missed > 0 && version != blobs->pass_version) {
        at_ms = courier->order.hurry ? 0 : blobs->passed_ms + FETCH_PASS_MS + blobs->missed;
    }
    if (now_ms < at_ms) {
        msy_courier_due(courier, at_ms);
        return false;
    }
    memset(blobs->positions, 0, sizeof blobs->positions);
    msy_courier_back_off(courier, &blobs->fetch, MSY_COURIER_RETRY_MS_MAX);
    blobs->pass_version = version;
    blobs->passed_ms = now_ms;
    blobs->missed = 0;
    blobs->has_skipped = false;
    return true;
}

static enum msy_ignore_outlook fetch_outlook(struct msy_files_space *own,
                                             const struct msy_content_root *root)
{
    return msy_ignore_gate_judge(msy_fetch_queue_gate(own), own, root);
}

/* Returns E_BUSY while the previous window awaits its upload. */
static meshsync_status fetch_choose_window(struct msy_files_space *own, struct msy_blob_job *job,
                                           const struct msy_cstore_info *info)
{
    struct msy_cstore_range window = {0, 0};
    if (job->is_asked || job->is_window) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = msy_fetch_queue_window(own, info, &window);
    job->is_window = window.end > 0;
    job->want.range = job->is_window ? window : job->want.range;
    return status == MESHSYNC_E_END ? MESHSYNC_E_BUSY : status;
}

/* Decides whether a job goes on, and finds its base. Needs the turn. */
static meshsync_status fetch_check(struct msy_blobs *blobs, struct msy_blob_job *job,
                                   struct msy_content_root *base)
{
    struct msy_files_space *own = blobs->own;
    struct msy_transfer_fetch hint = {.root = job->want.root};
    struct msy_cstore_info info;
    meshsync_status status = msy_cstore_info(own->store, &hint.root, &info);
    if (status != MESHSYNC_OK || info.is_complete ||
        !(job->is_asked ? msy_relayed_is_awaited(own, &info) : info.is_queued)) {
        return status != MESHSYNC_OK ? status : MESHSYNC_E_END;
    }
    if ((status = fetch_choose_window(own, job, &info)) != MESHSYNC_OK) {
        return status;
    }
    const uint64_t lacking = job->is_window ? job->want.range.end - job->want.range.first
                                            : hint.root.size - info.present_bytes;
    if (!job->is_asked &&
        (!msy_relayed_admits(own, &info, lacking) ||
         (!blobs->courier->order.hurry && msy_relayed_has_peer(own, &hint.root)))) {
        return MESHSYNC_E_BUSY;
    }
    if (blobs->guessed_job == job->id) {
        *base = blobs->guessed;
        return MESHSYNC_OK;
    }
    (void)msy_leases_hint(own->leases, &hint);
    msy_places_hint(own, &hint);
    if (hint.has_base &&
        (hint.is_base_borrowed ? msy_cstore_find_local(own->store, hint.base, &info)
                               : msy_cstore_find(own->store, hint.base, &info)) == MESHSYNC_OK &&
        info.is_complete) {
        *base = info.root;
    } else if (hint.root.levels > 0) {
        struct msy_transfer_guess guess;
        msy_series_guess(own->store, own->alloc, &hint.root, &guess);
        *base = guess.bases[0];
    }
    blobs->guessed_job = job->id;
    blobs->guessed = *base;
    return MESHSYNC_OK;
}

/* Stores verified bytes, unless the content was erased meanwhile. */
static meshsync_status fetch_store(struct msy_blobs *blobs, const struct msy_blob_item *blob,
                                   meshsync_bytes bytes)
{
    struct msy_files_space *own = blobs->own;
    bool is_complete = false;
    meshsync_status status = msy_blobs_take_turn(blobs);
    if (status == MESHSYNC_OK) {
        status = msy_relayed_store(own, &blob->content, &blob->item, bytes, &is_complete);
        own->relayed.active_until_ms = own->files->now_ms + FETCH_ACTIVE_MS;
    }
    if (is_complete) {
        msy_relayed_note_fetched(own, &blob->content);
    }
    msy_files_end_turn(own->files);
    if (is_complete) {
        msy_files_gained(own->space, &blob->content);
    }
    return status;
}

/* Reads a chunk into blobs->buffer from the earlier version of its file. */
static bool fetch_from_base(struct msy_blobs *blobs, struct msy_tree_cursor *base,
                            const struct msy_content_root *chunk)
{
    struct msy_cstore_reader *reader = NULL;
    uint64_t offset = 0;
    size_t got = 0;
    if (base->root.size == 0 || chunk->size > MSY_CHUNK_BYTES_MAX) {
        return false;
    }
    if (msy_root_compare(&blobs->base, &base->root) != 0) {
        blobs->base = base->root;
        msy_base_chunks_list(&blobs->base_chunks, base);
    }
    bool found = msy_base_chunks_find(&blobs->base_chunks, base, chunk, &offset) &&
                 msy_cstore_reader_new(blobs->own->store, &base->root, &reader) == MESHSYNC_OK;
    if (found) {
        msy_cstore_reader_await(reader, NULL);
        found = msy_cstore_read(reader, offset, blobs->buffer, chunk->size, &got) == MESHSYNC_OK;
    }
    msy_cstore_reader_free(reader);
    return found && got == chunk->size;
}

static uint64_t fetch_add(struct msy_blobs *blobs, struct msy_blob_job *job,
                          const struct msy_blob_item *blob)
{
    const uint64_t at = msy_flight_add(blobs, blob);
    job->ends_at = at > job->ends_at ? at : job->ends_at;
    return at;
}

/* Adds the list nodes that a job will need soon. A reader that has missed a node gets those around
 * it too, so that its next reads take one round trip. */
static void fetch_scout(struct msy_blobs *blobs, struct msy_blob_job *job,
                        struct msy_tree_cursor *tree)
{
    const struct msy_cstore_range range = job->want.range;
    const uint64_t reach =
        msy_files_min(FETCH_SCOUT_REQUESTS * msy_mailbox_link(blobs->courier->client).request_bytes,
                      FETCH_SCOUT_BYTES_MAX);
    job->scouted = job->scouted > range.first ? job->scouted : range.first;
    msy_flight_scout(blobs, tree, &job->scouted, msy_files_min(range.end, range.first + reach));
    if (job->is_asked && job->resumes_at > blobs->requested) {
        uint64_t offset = range.first - msy_files_min(range.first, reach);
        msy_flight_scout(blobs, tree, &offset, range.first + reach);
    }
}

/* Adds a job's missing chunks to the batch, up to and including its first missing list node. */
static meshsync_status fetch_walk(struct msy_blobs *blobs, struct msy_blob_job *job,
                                  struct msy_tree_cursor *tree, struct msy_tree_cursor *base)
{
    struct msy_cstore_range *range = &job->want.range;
    struct msy_blob_item next = {.content = tree->root};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && range->first < range->end && msy_flight_has_room(blobs)) {
        struct msy_cstore_range present;
        if (msy_cstore_present(blobs->own->store, &tree->root, range->first, &present) ==
                MESHSYNC_OK &&
            present.first <= range->first) {
            range->first = present.end;
            continue;
        }
        status = msy_tree_find(tree, range->first, 0, &next.item);
        const struct msy_content_root *part = &next.item.root;
        if (status == MESHSYNC_E_NOT_FOUND) {
            job->resumes_at = fetch_add(blobs, job, &next);
            return MESHSYNC_OK;
        }
        if (status == MESHSYNC_OK && fetch_from_base(blobs, base, part)) {
            blobs->bytes += part->size / 16; /* Copying takes time too, but no budget. */
            job->has_reused = true;
            status = fetch_store(blobs, &next, msy_bytes(blobs->buffer, part->size));
        } else if (status == MESHSYNC_OK) {
            (void)fetch_add(blobs, job, &next);
        }
        range->first = next.item.offset + part->size * next.item.repeats;
    }
    return status;
}

/* Small files travel together once they have any base, and so do those of a family that shares
 * nothing. That saves round trips. */
static bool fetch_needs_relative(const struct msy_blobs *blobs, const struct msy_blob_job *job,
                                 bool has_base)
{
    return job->family != 0 && blobs->unrelated[job->family % MSY_BLOB_FAMILIES] != job->family &&
           (!has_base || job->want.root.size > MSY_CSTORE_PACKED_BYTES_MAX);
}

/* Returns an earlier job with an ignore file or a base that this one should see first, or 0. Needs
 * the turn. */
static uint64_t fetch_find_blocker(struct msy_blobs *blobs, struct msy_blob_job *job, bool has_base)
{
    job->family =
        job->family != 0 ? job->family : msy_series_family(blobs->own->store, &job->want.root);
    if (job->is_asked) {
        return 0;
    }
    if (blobs->jobs[0].is_asked &&
        fetch_outlook(blobs->own, &job->want.root) == MSY_IGNORE_UNKNOWN) {
        return blobs->jobs[0].id;
    }
    for (size_t i = fetch_needs_relative(blobs, job, has_base) ? (size_t)(job - blobs->jobs) : 0;
         i > 0; i--) {
        if (blobs->jobs[i - 1].family == job->family && blobs->jobs[i - 1].failed == MESHSYNC_OK) {
            job->has_waited = true;
            return blobs->jobs[i - 1].id;
        }
    }
    return 0;
}

static meshsync_status fetch_gather(struct msy_blobs *blobs, struct msy_blob_job *job)
{
    struct msy_content_root earlier = {.size = 0};
    struct msy_cstore_tree tree, base;
    meshsync_status status = msy_blobs_take_turn(blobs);
    status = status == MESHSYNC_OK ? fetch_check(blobs, job, &earlier) : status;
    job->waits_for = status == MESHSYNC_OK ? fetch_find_blocker(blobs, job, earlier.size > 0) : 0;
    msy_files_end_turn(blobs->own->files);
    if (status == MESHSYNC_OK && job->waits_for == 0) {
        msy_cstore_tree_init(&tree, blobs->own->store, &job->want.root);
        msy_cstore_tree_init(&base, blobs->own->store, &earlier);
        status = fetch_walk(blobs, job, &tree.cursor, &base.cursor);
        fetch_scout(blobs, job, &tree.cursor);
        msy_tree_cursor_fini(&base.cursor);
        msy_tree_cursor_fini(&tree.cursor);
    }
    return status;
}

/* Handles a blob that was not stored. E_END means that the reply had no room for it. */
static void fetch_miss(struct msy_blob_job *job, const struct msy_tree_item *item,
                       meshsync_status status)
{
    const bool is_chunk = item->root.levels == 0;
    if (status == MESHSYNC_E_END) {
        job->want.range.first =
            msy_files_min(job->want.range.first, is_chunk ? item->offset : UINT64_MAX);
    } else if (status != MESHSYNC_E_NOT_FOUND || !is_chunk || job->rank == 0) {
        job->failed = status;
    } else if (job->gives_up_at == 0) {
        /* A relay finds damage only by reading, and one upload should repair all of it. */
        job->gives_up_at =
            msy_files_min(item->offset + MSY_BLOBS_BATCH_BYTES_MAX, job->want.range.end);
    }
}

static meshsync_status fetch_on_blob(void *user, size_t index, meshsync_bytes sealed)
{
    struct msy_blobs *blobs = user;
    const struct msy_blob_item *blob = msy_flight_take(blobs, sealed.len == 0);
    meshsync_status status = sealed.data != NULL ? MESHSYNC_E_NOT_FOUND : MESHSYNC_E_END;
    meshsync_bytes plain;
    (void)index;
    if (msy_blob_open_item(blobs, blob, sealed, &plain)) {
        status = fetch_store(blobs, blob, plain);
    } else if (sealed.len > 0) {
        blobs->has_forged = true;
        msy_blob_name(blobs, blob->secret, &blob->item.root, blobs->forged);
    }
    for (uint32_t i = 0; status != MESHSYNC_OK && !blob->is_ahead && i < blobs->jobs_count; i++) {
        struct msy_blob_job *job = &blobs->jobs[i];
        if (job->ends_at >= blobs->arrived &&
            msy_root_compare(&job->want.root, &blob->content) == 0) {
            fetch_miss(job, &blob->item, status);
        }
    }
    return MESHSYNC_OK;
}

/* Asks the members for a file that they would not upload by themselves. A request that fails here
 * is made when the file is missed again. */
static void fetch_request(struct msy_blobs *blobs, const struct msy_content_root *root)
{
    struct msy_courier *courier = blobs->courier;
    struct msy_file_requests *asked = &courier->asked;
    const uint64_t now_ms = msy_node_mono_ms(courier->node);
    struct msy_cstore_info info;
    bool is_current = true;
    if (now_ms >= courier->asked_ms && asked->handled == asked->ids.len) {
        msy_buf_reset(&asked->ids);
        asked->handled = 0;
        courier->asked_ms = now_ms + FETCH_REQUEST_MS;
    }
    meshsync_status status = msy_blobs_take_turn(blobs);
    status = status == MESHSYNC_OK ? msy_cstore_info(blobs->own->store, root, &info) : status;
    status = status == MESHSYNC_OK ? msy_blobs_is_current(blobs, &info, &is_current) : status;
    msy_files_end_turn(blobs->own->files);
    if (status == MESHSYNC_OK && !is_current &&
        asked->ids.len - asked->handled < MSY_BLOBS_BATCH_MAX * sizeof root->id &&
        !msy_ids_have(&asked->ids, root->id) &&
        msy_buf_append(&asked->ids, root->id, sizeof root->id) == MESHSYNC_OK) {
        courier->complete = false;
        courier->continues = true;
        msy_courier_due(courier, 0);
    }
}

/* Lets the later jobs go on that have waited for one that has ended. */
static void fetch_release(struct msy_blobs *blobs, uint32_t index)
{
    const struct msy_blob_job *job = &blobs->jobs[index];
    const bool is_base = job->family != 0 && job->failed == MESHSYNC_OK;
    if (is_base && (job->has_waited || job->has_reused)) {
        blobs->unrelated[job->family % MSY_BLOB_FAMILIES] = job->has_reused ? 0 : job->family;
    }
    blobs->guessed_job = 0;
    for (uint32_t i = index + 1; i < blobs->jobs_count; i++) {
        struct msy_blob_job *other = &blobs->jobs[i];
        if (other->waits_for == job->id || (other->family == job->family && job->family != 0 &&
                                            !fetch_needs_relative(blobs, other, true))) {
            other->waits_for = 0;
        }
    }
}

/* Removes the jobs that have ended, and all of them if their requests were lost. */
static void fetch_retire(struct msy_blobs *blobs, bool is_lost)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < blobs->jobs_count; i++) {
        struct msy_blob_job job = blobs->jobs[i];
        if (job.gives_up_at != 0 && job.want.range.first >= job.gives_up_at) {
            job.failed = blobs->jobs[i].failed = MESHSYNC_E_NOT_FOUND;
        }
        if (!is_lost && job.failed == MESHSYNC_OK &&
            (job.want.range.first < job.want.range.end || job.ends_at > blobs->arrived)) {
            blobs->jobs[kept++] = job;
            continue;
        }
        if (job.family != 0 || job.is_asked) {
            fetch_release(blobs, i);
        }
        if (job.failed == MESHSYNC_E_NOT_FOUND) {
            fetch_request(blobs, &job.want.root);
        }
        if (!job.is_asked && job.failed == MESHSYNC_E_NOT_FOUND) {
            blobs->missed += 1;
        } else if (!job.is_asked && msy_files_ended(job.failed) != MESHSYNC_OK) {
            blobs->has_skipped = true;
        } else if (job.is_window && !is_lost) {
            /* If this fails, the next pass chooses the same window and offers it again. */
            (void)msy_fetch_queue_offer_window(blobs->own, &job.want.root);
            blobs->has_skipped = true;
            blobs->fetch = (struct msy_backoff){.at_ms = 0};
        }
    }
    blobs->jobs_count = kept;
    if (is_lost) {
        memset(blobs->positions, 0, sizeof blobs->positions);
    }
}

/* Takes the new jobs. Sets *has_uploads if sending has work too. */
static meshsync_status fetch_take_jobs(struct msy_blobs *blobs, bool *has_uploads)
{
    meshsync_status status = msy_blobs_take_turn(blobs);
    if (status == MESHSYNC_OK) {
        status = fetch_take_queued(blobs);
        if (blobs->jobs_count > 0) {
            msy_ignore_gate_update(msy_fetch_queue_gate(blobs->own), blobs->own);
        }
        fetch_take_wants(blobs);
        *has_uploads = blobs->is_sending || blobs->own->relayed.has_offers;
    }
    msy_files_end_turn(blobs->own->files);
    return status;
}

/* Stores the next reply, unless it takes so long that callers may have asked for more. */
static meshsync_status fetch_receive(struct msy_blobs *blobs)
{
    struct msy_mailbox *client = blobs->courier->client;
    const uint64_t wait_ms = FETCH_POLL_MS + msy_mailbox_link(client).rtt_ms / FETCH_POLLS_PER_TRIP;
    uint64_t before = 0, after = 0, sent = 0;
    msy_mailbox_traffic(client, &before, &sent);
    meshsync_status status =
        msy_mailbox_blobs_take(client, wait_ms, fetch_on_blob, blobs, blobs->error);
    msy_mailbox_traffic(client, &after, &sent);
    if (status == MESHSYNC_E_BUSY && after > before) {
        status = msy_blobs_take_turn(blobs);
        blobs->own->relayed.active_until_ms = blobs->own->files->now_ms + FETCH_ACTIVE_MS;
        msy_files_end_turn(blobs->own->files);
    }
    return status == MESHSYNC_E_BUSY ? MESHSYNC_OK : status;
}

static meshsync_status fetch_drain(struct msy_blobs *blobs)
{
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && blobs->arrived < blobs->requested) {
        status = fetch_receive(blobs);
    }
    return status;
}

/* Fills the batch and requests it. Returns E_END if every job waits. */
static meshsync_status fetch_ask(struct msy_blobs *blobs)
{
    meshsync_status status = MESHSYNC_E_END;
    for (uint32_t i = 0; i < blobs->jobs_count && msy_flight_has_room(blobs); i++) {
        struct msy_blob_job *job = &blobs->jobs[i];
        const struct msy_cstore_range *range = &job->want.range;
        if (job->waits_for == 0 && job->resumes_at <= blobs->arrived && range->first < range->end) {
            job->failed = fetch_gather(blobs, job);
            status = MESHSYNC_OK;
        }
        if (!job->is_asked && range->first + MSY_BLOBS_BATCH_BYTES_MAX < range->end) {
            break; /* Large files go one at a time, so that each base is indexed once. */
        }
    }
    if (blobs->count == 0) {
        return status;
    }
    status = msy_blobs_may_be_earlier(blobs, 0) ? fetch_drain(blobs) : MESHSYNC_OK;
    status = status == MESHSYNC_OK ? msy_blobs_locate(blobs, 0) : status;
    return status == MESHSYNC_OK ? msy_flight_launch(blobs) : status;
}

/* Requests whenever the window has room, and receives otherwise. */
static meshsync_status fetch_stream(struct msy_blobs *blobs)
{
    const meshsync_node *node = blobs->courier->node;
    uint64_t sync_ms = msy_node_mono_ms(node) + FETCH_SYNC_MS;
    bool has_uploads = false;
    meshsync_status status = MESHSYNC_OK;
    do {
        const bool has_room = msy_mailbox_link(blobs->courier->client).request_bytes > 0;
        status = msy_flight_begin(blobs) ? fetch_ask(blobs) : MESHSYNC_E_END;
        /* The window may also be full of pieces of an envelope that was skipped. */
        if (status == MESHSYNC_E_END && (blobs->arrived < blobs->requested || !has_room)) {
            status = fetch_receive(blobs);
        }
        if (status == MESHSYNC_OK) {
            fetch_retire(blobs, false);
            status = fetch_take_jobs(blobs, &has_uploads);
        }
        if (msy_node_mono_ms(node) >= sync_ms) {
            sync_ms = msy_node_mono_ms(node) + FETCH_SYNC_MS;
            msy_files_wake_space(blobs->own);
        }
    } while (status == MESHSYNC_OK && !blobs->has_forged &&
             !msy_blobs_turn_is_over(blobs, has_uploads));
    return msy_files_ended(status) == MESHSYNC_OK ? fetch_drain(blobs) : status;
}

meshsync_status msy_blobs_fetch(struct msy_blobs *blobs)
{
    struct msy_courier *courier = blobs->courier;
    bool has_uploads = false;
    meshsync_status status = fetch_take_jobs(blobs, &has_uploads);
    if (status != MESHSYNC_OK || blobs->jobs_count == 0) {
        return status != MESHSYNC_OK || fetch_rewinds(blobs) ? status : MESHSYNC_E_END;
    }
    if (courier->order.bytes_max > 0 && courier->in_bytes >= courier->order.bytes_max) {
        courier->complete = false;
        msy_courier_due(courier, 0);
        return MESHSYNC_E_END;
    }
    blobs->has_forged = false;
    status = fetch_stream(blobs);
    msy_flight_abandon(blobs);
    fetch_retire(blobs, status != MESHSYNC_OK);
    msy_files_wake_space(blobs->own); /* The worker syncs the store. */
    if (status == MESHSYNC_OK && blobs->has_forged) {
        msy_courier_fault(courier, MSY_FAULT_DAMAGED);
        if (courier->view.admin) { /* A member that has the file then uploads it again. */
            (void)msy_mailbox_blobs_drop(courier->client, blobs->forged, 1, UINT64_MAX, 0, NULL);
        }
    }
    return status;
}

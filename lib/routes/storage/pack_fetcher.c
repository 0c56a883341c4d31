/* SPDX-License-Identifier: Apache-2.0 */
/* Brings contents from the storage into the owner's store: first those that callers wait for, and
 * then those of the fetch queue. Each space with a storage gets a thread when it first needs one.
 * Members are guarded by the turn of lib/contents/files, unless their comment says otherwise. */
#include "api/check_arguments.h"
#include "files/fetch_queue.h"
#include "files/relayed_fetch.h"
#include "files/spaces.h"
#include "files/worker.h"
#include "storage/pack_audit.h"
#include "storage/pack_decode.h"
#include "storage/pack_release.h"
#include "storage/packs.h"
#include "storage/state.h"

enum {
    PACK_ROUND_WANTS = 4096,
    PACK_ROUND_BYTES = 256 << 20, /* A new caller waits for the end of the round. */
    PACK_MISS_MS = 3000,          /* A caller's content is not looked for again any sooner. */
    PACK_AWAITED_MS = 2000,       /* A wait for the queue is repeated more often than this. */
    PACK_SLOW_MS = 5000,          /* From then on, only the backend's time limit ends a round. */
    PACK_RETRY_FIRST_MS = 1000,
    PACK_RETRY_LAST_MS = 600000,
    PACK_IDLE_MS = 60000 /* The map is then freed. */
};

struct msy_pack_fetcher {
    struct msy_pack_fetcher *next;
    meshsync_space *space;
    pthread_t thread;
    pthread_mutex_t lock; /* Guards `is_woken`. */
    pthread_cond_t wake;
    bool is_woken;
    atomic_bool is_stopping;

    struct msy_buf asked;  /* struct msy_relayed_want. */
    struct msy_buf missed; /* The starts of the ids that callers did not get. */
    uint64_t missed_until_ms, awaited_until_ms;
    uint64_t positions[2 * MSY_CSTORE_PRIORITIES]; /* In the fetch queues. */
    uint64_t retry_ms, retry_at_ms; /* Of the queued contents that were passed over, or 0. */
    uint64_t round_ms;              /* When the current round began, or 0. */
    uint64_t queue_changes;         /* At the end of the last pass over the queues. */
    uint32_t visits;                /* Those that wait for the queue. */
    bool is_drained;
    meshsync_error problem;

    /* Only the thread uses these. */
    struct msy_files_space *own;
    struct msy_packs *packs;
    char url[MESHSYNC_STORAGE_URL_BYTES_MAX];
    struct msy_buf wants;
    uint64_t wanted_bytes, round_bytes, idle_at_ms;
    meshsync_error error;
};

/* Bits of the tag of a want. */
enum { PACK_ASKED = 1, PACK_WINDOW = 2, PACK_REFUSED = 4 };

static void fetcher_wake(struct msy_pack_fetcher *fetcher)
{
    (void)pthread_mutex_lock(&fetcher->lock);
    fetcher->is_woken = true;
    (void)pthread_cond_signal(&fetcher->wake);
    (void)pthread_mutex_unlock(&fetcher->lock);
}

static void fetcher_rewind(struct msy_pack_fetcher *fetcher)
{
    memset(fetcher->positions, 0, sizeof fetcher->positions);
    fetcher->retry_at_ms = 0;
    fetcher->is_drained = false;
}

static void fetcher_retry_later(struct msy_pack_fetcher *fetcher)
{
    if (fetcher->retry_at_ms == 0) {
        fetcher->retry_ms =
            msy_files_min(2 * fetcher->retry_ms + PACK_RETRY_FIRST_MS, PACK_RETRY_LAST_MS);
        fetcher->retry_at_ms = fetcher->own->files->now_ms + fetcher->retry_ms;
    }
}

static bool fetcher_has_missed(struct msy_pack_fetcher *fetcher, const uint8_t *id)
{
    bool has_missed = false;
    if (fetcher->space->node->files->now_ms >= fetcher->missed_until_ms) {
        msy_buf_reset(&fetcher->missed);
    }
    for (size_t at = 0; at < fetcher->missed.len && !has_missed; at += sizeof(uint64_t)) {
        has_missed = memcmp(fetcher->missed.data + at, id, sizeof(uint64_t)) == 0;
    }
    return has_missed;
}

/* ---- Choosing a round ---- */

static bool fetcher_follows_queue(const struct msy_pack_fetcher *fetcher)
{
    const struct msy_files *files = fetcher->space->node->files;
    return fetcher->visits > 0 ||
           (!files->is_resting && (msy_network_started(files->node->network) ||
                                   files->now_ms < fetcher->awaited_until_ms));
}

/* Adds the absent bytes of a range, and advances it. Returns E_LIMIT if the round is full. */
static meshsync_status fetcher_want(struct msy_pack_fetcher *fetcher,
                                    struct msy_relayed_want *asked, uint64_t tag)
{
    struct msy_cstore_range *range = &asked->range;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && range->first < range->end) {
        struct msy_cstore_range present;
        status = msy_cstore_present(fetcher->own->store, &asked->root, range->first, &present);
        if (status == MESHSYNC_OK && present.first <= range->first) {
            range->first = present.end;
            continue;
        }
        const uint64_t end =
            status == MESHSYNC_OK ? msy_files_min(present.first, range->end) : range->end;
        const uint64_t len =
            msy_files_min(end - range->first, fetcher->round_bytes - fetcher->wanted_bytes);
        const struct msy_pack_want want = {.root = asked->root,
                                           .range = {range->first, range->first + len},
                                           .tag = tag,
                                           .resumed_fd = -1};
        if ((status = msy_files_ended(status)) == MESHSYNC_OK) {
            status =
                len > 0 ? msy_buf_append(&fetcher->wants, &want, sizeof want) : MESHSYNC_E_LIMIT;
        }
        range->first += status == MESHSYNC_OK ? len : 0;
        fetcher->wanted_bytes += status == MESHSYNC_OK ? len : 0;
    }
    return status;
}

static void fetcher_take_asked(struct msy_pack_fetcher *fetcher)
{
    struct msy_relayed_want *asked = (void *)fetcher->asked.data;
    const size_t count = fetcher->asked.len / sizeof *asked;
    struct msy_files_space *own = fetcher->own;
    size_t taken = 0;
    for (; taken < count; taken++) {
        struct msy_relayed_want *want = &asked[taken];
        struct msy_cstore_info info;
        if (msy_cstore_info(own->store, &want->root, &info) == MESHSYNC_OK && !info.is_complete &&
            msy_relayed_is_awaited(own, &info) && !msy_relayed_has_peer(own, &want->root) &&
            !fetcher_has_missed(fetcher, want->root.id) &&
            fetcher_want(fetcher, want, PACK_ASKED) == MESHSYNC_E_LIMIT) {
            break;
        }
    }
    if (taken < count) { /* The rest of a large content lets the other callers go first. */
        const struct msy_relayed_want rest = asked[taken];
        msy_buf_consume(&fetcher->asked, (taken + 1) * sizeof rest);
        (void)msy_buf_append(&fetcher->asked, &rest, sizeof rest);
    } else {
        msy_buf_reset(&fetcher->asked);
    }
}

/* Returns E_LIMIT if the next round must continue with this content. */
static meshsync_status fetcher_take_one(struct msy_pack_fetcher *fetcher,
                                        const struct msy_content_root *root)
{
    struct msy_files_space *own = fetcher->own;
    struct msy_relayed_want want = {.root = *root};
    struct msy_cstore_info info;
    meshsync_status status = msy_cstore_info(own->store, root, &info);
    if (status != MESHSYNC_OK || info.is_complete) {
        return status;
    }
    status = msy_fetch_queue_window(own, &info, &want.range);
    const bool is_window = want.range.end > 0;
    const uint64_t lacking =
        is_window ? want.range.end - want.range.first : root->size - info.present_bytes;
    if (status != MESHSYNC_OK || fetcher_has_missed(fetcher, root->id) ||
        msy_relayed_has_peer(own, root) ||
        !msy_relayed_admits(own, &info, lacking + fetcher->wanted_bytes)) {
        return MESHSYNC_E_BUSY;
    }
    want.range.end = is_window ? want.range.end : root->size;
    return fetcher_want(fetcher, &want, is_window ? PACK_WINDOW : 0);
}

static void fetcher_take_queued(struct msy_pack_fetcher *fetcher)
{
    struct msy_cstore *store = fetcher->own->store;
    struct msy_cstore_totals totals = {.queue_changes = 0};
    uint32_t steps = 0;
    (void)msy_cstore_totals(store, &totals);
    fetcher->queue_changes = totals.queue_changes;
    fetcher->is_drained = false;
    for (uint32_t i = 0; i < 2 * MSY_CSTORE_PRIORITIES; i++) {
        struct msy_cstore_queued queued = {.position = fetcher->positions[i]};
        while (msy_cstore_queue_next(store, (uint8_t)(i / 2), i % 2 == 1, &queued) == MESHSYNC_OK) {
            const meshsync_status status = steps++ < PACK_ROUND_WANTS
                                               ? fetcher_take_one(fetcher, &queued.root)
                                               : MESHSYNC_E_LIMIT;
            if (status == MESHSYNC_E_LIMIT) {
                return;
            }
            if (status != MESHSYNC_OK) {
                fetcher_retry_later(fetcher);
            }
            fetcher->positions[i] = queued.position;
        }
    }
    fetcher->is_drained = fetcher->wants.len == 0;
}

/* Returns when there is work, if nothing wakes the thread. */
static uint64_t fetcher_choose(struct msy_pack_fetcher *fetcher)
{
    struct msy_files *files = fetcher->own->files;
    struct msy_cstore_totals totals = {.free_bytes = 0};
    (void)msy_cstore_totals(fetcher->own->store, &totals);
    /* A little more than fits, so that a caller learns that the store is full. */
    fetcher->round_bytes =
        msy_files_min(totals.free_bytes, PACK_ROUND_BYTES) + MSY_CSTORE_PACKED_BYTES_MAX;
    fetcher_take_asked(fetcher);
    fetcher->round_bytes = PACK_ROUND_BYTES; /* Each queued content is checked for room. */
    if (fetcher->wants.len == 0 && fetcher_follows_queue(fetcher)) {
        if (fetcher->is_drained && fetcher->retry_at_ms != 0 &&
            files->now_ms >= fetcher->retry_at_ms) {
            fetcher_rewind(fetcher);
        }
        fetcher_take_queued(fetcher);
        files->has_news = true;
        return !fetcher->is_drained        ? 0
               : fetcher->retry_at_ms != 0 ? fetcher->retry_at_ms
                                           : UINT64_MAX;
    }
    return fetcher->wants.len > 0 ? 0 : UINT64_MAX;
}

/* ---- A round, without the turn ---- */

/* Stores list nodes, or chunks. */
static meshsync_status fetcher_put(struct msy_files_space *own, const struct msy_content_root *root,
                                   const struct msy_tree_item *item, meshsync_bytes bytes)
{
    bool is_complete = false;
    msy_files_take_turn(own->files);
    const meshsync_status status = own->is_attached
                                       ? msy_relayed_store(own, root, item, bytes, &is_complete)
                                       : MESHSYNC_E_CANCELLED;
    msy_files_end_turn(own->files);
    if (is_complete) {
        msy_files_gained(own->space, root);
    }
    return status;
}

static meshsync_status fetcher_put_lists(struct msy_files_space *own,
                                         const struct msy_pack_chunks *chunks)
{
    struct msy_tree_cursor *tree = chunks->tree;
    meshsync_status status = MESHSYNC_OK;
    for (uint8_t level = tree->root.levels; level > 0; level--) {
        struct msy_tree_item item;
        for (uint64_t at = chunks->range.first; status == MESHSYNC_OK && at < chunks->range.end;
             at = item.offset + item.root.size) {
            status = msy_tree_find(tree, at, 0, &item); /* Loads the nodes above the chunk. */
            status = status == MESHSYNC_OK ? msy_tree_find(tree, at, level, &item) : status;
            status = status == MESHSYNC_OK
                         ? fetcher_put(own, &tree->root, &item,
                                       msy_buf_bytes(&tree->levels[level - 1].node))
                         : status;
        }
    }
    return status;
}

static meshsync_status fetcher_store(void *user, struct msy_pack_want *want,
                                     const struct msy_pack_chunks *chunks)
{
    struct msy_files_space *own = ((struct msy_pack_fetcher *)user)->own;
    const struct msy_cstore_range range = chunks->range;
    uint8_t *zeros = chunks->data == NULL ? msy_new(own->alloc, MSY_CHUNK_BYTES_MAX) : NULL;
    struct msy_tree_item item;
    if (chunks->data == NULL && zeros == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    meshsync_status status = fetcher_put_lists(own, chunks);
    for (uint64_t at = range.first;
         status == MESHSYNC_OK && at < range.end &&
         (status = msy_tree_find(chunks->tree, at, 0, &item)) == MESHSYNC_OK;
         at += item.root.size * item.repeats) {
        item.repeats = msy_files_min(item.repeats, (range.end - at) / item.root.size);
        status = fetcher_put(own, &want->root, &item,
                             msy_bytes(zeros != NULL ? zeros : chunks->data + (at - range.first),
                                       (size_t)item.root.size));
    }
    msy_free(own->alloc, zeros, MSY_CHUNK_BYTES_MAX);
    want->tag |= status != MESHSYNC_OK ? PACK_REFUSED : 0; /* Its lease tells a caller why. */
    return status == MESHSYNC_E_CANCELLED ? status : MESHSYNC_OK;
}

static meshsync_status fetcher_download(struct msy_pack_fetcher *fetcher)
{
    const struct msy_pack_read read = {(void *)fetcher->wants.data,
                                       fetcher->wants.len / sizeof *read.wants, fetcher_store,
                                       fetcher};
    struct msy_storage *storage = NULL;
    msy_error_clear(&fetcher->error);
    meshsync_status status = msy_storage_open(fetcher->space, NULL, &storage, &fetcher->error);
    if (status == MESHSYNC_OK &&
        (fetcher->packs == NULL || strcmp(storage->url, fetcher->url) != 0)) {
        msy_packs_free(fetcher->packs);
        memcpy(fetcher->url, storage->url, sizeof fetcher->url);
        status = msy_packs_new(storage, &fetcher->packs, &fetcher->error);
    }
    if (status == MESHSYNC_OK) {
        fetcher->packs->storage = storage; /* A new session has the keys of later visits. */
        status = msy_packs_read(fetcher->packs, &read);
    }
    msy_storage_close(storage);
    return status;
}

/* Needs the turn. */
static void fetcher_conclude(struct msy_pack_fetcher *fetcher, meshsync_status status)
{
    const struct msy_pack_want *wants = (const void *)fetcher->wants.data;
    struct msy_files_space *own = fetcher->own;
    if (status != MESHSYNC_OK) {
        (void)msy_check_forward(status, &fetcher->error, "reading the storage", &fetcher->problem);
    } else if (fetcher->missed.len == 0 && fetcher->retry_at_ms == 0) {
        msy_error_clear(&fetcher->problem);
    }
    for (const struct msy_pack_want *want = wants; want < wants + fetcher->wants.len / sizeof *want;
         want++) {
        const bool has_failed = want->done_bytes < want->range.end - want->range.first ||
                                (want->tag & (PACK_ASKED | PACK_REFUSED)) == PACK_REFUSED;
        if (has_failed && !fetcher_has_missed(fetcher, want->root.id)) {
            fetcher->missed_until_ms = fetcher->missed.len == 0 ? own->files->now_ms + PACK_MISS_MS
                                                                : fetcher->missed_until_ms;
            (void)msy_buf_append(&fetcher->missed, want->root.id, sizeof(uint64_t));
        } else if (!has_failed && (want->tag & PACK_WINDOW) != 0) {
            (void)msy_fetch_queue_offer_window(own, &want->root);
        }
        if (want->tag == (PACK_ASKED | PACK_REFUSED)) { /* Callers ask again for what may fit. */
            msy_buf_reset(&fetcher->asked);
        }
        fetcher->retry_ms = has_failed ? fetcher->retry_ms : 0;
        if ((want->tag & PACK_ASKED) == 0 && (has_failed || (want->tag & PACK_WINDOW) != 0)) {
            fetcher_retry_later(fetcher);
        }
    }
    if (msy_packs_is_outage(status)) { /* The rest of the queue would fail too. */
        memset(fetcher->positions, INT8_MAX, sizeof fetcher->positions);
        fetcher_retry_later(fetcher);
    }
    fetcher->round_ms = 0;
    fetcher->idle_at_ms = own->files->now_ms + PACK_IDLE_MS;
    own->files->has_news = true;
    msy_files_wake_space(own);
}

/* Returns the time of the next step. */
static uint64_t fetcher_step(struct msy_pack_fetcher *fetcher)
{
    struct msy_files *files = fetcher->space->node->files;
    if (msy_files_acquire(fetcher->space, false, &fetcher->own, NULL) != MESHSYNC_OK) {
        return UINT64_MAX;
    }
    msy_buf_reset(&fetcher->wants);
    fetcher->wanted_bytes = 0;
    msy_files_take_turn(files);
    const uint64_t due_ms = fetcher->own->is_attached ? fetcher_choose(fetcher) : UINT64_MAX;
    if (fetcher->wants.len > 0) {
        fetcher->round_ms = files->now_ms;
        msy_files_end_turn(files);
        const meshsync_status status = fetcher_download(fetcher);
        msy_files_take_turn(files);
        fetcher_conclude(fetcher, status);
    }
    msy_files_end_turn(files);
    msy_files_release(fetcher->own);
    return due_ms;
}

static void *fetcher_run(void *user)
{
    struct msy_pack_fetcher *fetcher = user;
    while (!atomic_load(&fetcher->is_stopping) &&
           !msy_progress_closing(&fetcher->space->node->progress)) {
        const uint64_t due_ms = fetcher_step(fetcher);
        const uint64_t now_ms = msy_clock_mono_ms();
        if (now_ms >= fetcher->idle_at_ms) {
            msy_packs_free(fetcher->packs);
            fetcher->packs = NULL;
        }
        const struct timespec until =
            msy_clock_timespec(msy_files_min(due_ms, now_ms + PACK_IDLE_MS));
        (void)pthread_mutex_lock(&fetcher->lock);
        if (!fetcher->is_woken && due_ms > now_ms) {
            (void)pthread_cond_timedwait(&fetcher->wake, &fetcher->lock, &until);
        }
        fetcher->is_woken = false;
        (void)pthread_mutex_unlock(&fetcher->lock);
    }
    msy_packs_free(fetcher->packs);
    return NULL;
}

/* ---- The hooks ---- */

static void fetcher_free(struct msy_pack_fetcher *fetcher)
{
    msy_buf_fini(&fetcher->asked);
    msy_buf_fini(&fetcher->missed);
    msy_buf_fini(&fetcher->wants);
    (void)pthread_cond_destroy(&fetcher->wake);
    (void)pthread_mutex_destroy(&fetcher->lock);
    msy_free(&fetcher->space->node->alloc, fetcher, sizeof *fetcher);
}

static bool fetcher_has_storage(meshsync_space *space)
{
    struct msy_storage_place place;
    return msy_storage_find(space, &place, NULL) == MESHSYNC_OK && place.url[0] != '\0';
}

static struct msy_pack_fetcher *fetcher_find(const meshsync_space *space)
{
    struct msy_pack_fetcher *fetcher = space->node->files->fetchers;
    while (fetcher != NULL && fetcher->space != space) {
        fetcher = fetcher->next;
    }
    return fetcher;
}

/* Returns NULL if the space has no storage. After a failure, the next request tries again. */
static struct msy_pack_fetcher *fetcher_get(struct msy_files_space *own)
{
    struct msy_files *files = own->files;
    struct msy_pack_fetcher *fetcher = fetcher_find(own->space);
    if (files->has_ended_fetchers || files->node->simulation != NULL || !own->is_attached ||
        !fetcher_has_storage(own->space)) {
        return NULL;
    }
    if (fetcher != NULL || (fetcher = msy_new(own->alloc, sizeof *fetcher)) == NULL) {
        return fetcher;
    }
    if (msy_cond_init(&fetcher->wake) != MESHSYNC_OK) {
        msy_free(own->alloc, fetcher, sizeof *fetcher);
        return NULL;
    }
    (void)pthread_mutex_init(&fetcher->lock, NULL);
    fetcher->space = own->space;
    fetcher->next = files->fetchers;
    msy_buf_init(&fetcher->asked, own->alloc,
                 MSY_RELAYED_WANTS_MAX * sizeof(struct msy_relayed_want));
    msy_buf_init(&fetcher->missed, own->alloc, MSY_RELAYED_WANTS_MAX * sizeof(uint64_t));
    msy_buf_init(&fetcher->wants, own->alloc, PACK_ROUND_WANTS * sizeof(struct msy_pack_want));
    if (msy_thread_start(&fetcher->thread, "msy-fetcher", false, fetcher_run, fetcher, NULL) !=
        MESHSYNC_OK) {
        fetcher_free(fetcher);
        return NULL;
    }
    return files->fetchers = fetcher;
}

static void fetcher_stop(struct msy_files *files)
{
    msy_files_take_turn(files);
    struct msy_pack_fetcher *next = files->fetchers;
    files->fetchers = NULL;
    files->has_ended_fetchers = true;
    msy_files_end_turn(files);
    while (next != NULL) {
        struct msy_pack_fetcher *fetcher = next;
        next = fetcher->next;
        atomic_store(&fetcher->is_stopping, true);
        fetcher_wake(fetcher);
        (void)pthread_join(fetcher->thread, NULL);
        fetcher_free(fetcher);
    }
}

static void fetcher_ask(struct msy_files_space *own, const struct msy_transfer_fetch *fetch)
{
    struct msy_pack_fetcher *fetcher = fetcher_get(own);
    if (fetcher != NULL &&
        (fetch == NULL || ((fetch->priority == MSY_TRANSFER_WAITED || !own->files->is_resting) &&
                           !fetcher_has_missed(fetcher, fetch->root.id) &&
                           msy_relayed_list(&fetcher->asked, fetch)))) {
        fetcher_wake(fetcher);
    }
}

/* True until the thread has tried all of the queue. */
static bool fetcher_has_work(const struct msy_pack_fetcher *fetcher, struct msy_files_space *own)
{
    struct msy_cstore_totals totals;
    return fetcher_follows_queue(fetcher) &&
           msy_cstore_totals(own->store, &totals) == MESHSYNC_OK && totals.queued_count > 0 &&
           (!fetcher->is_drained || fetcher->queue_changes != totals.queue_changes);
}

static void fetcher_await(struct msy_files_space *own)
{
    struct msy_pack_fetcher *fetcher = fetcher_get(own);
    if (fetcher != NULL) {
        if (own->files->now_ms >= fetcher->awaited_until_ms) {
            fetcher_rewind(fetcher);
        }
        fetcher->awaited_until_ms = own->files->now_ms + PACK_AWAITED_MS;
        fetcher_wake(fetcher);
    }
}

static void fetcher_explain(struct msy_files_space *own, const uint8_t *id,
                            struct msy_files_state *state)
{
    struct msy_pack_fetcher *fetcher = fetcher_get(own);
    if (fetcher == NULL) {
        return;
    }
    if (id != NULL ? !fetcher_has_missed(fetcher, id) : fetcher_has_work(fetcher, own)) {
        const uint64_t now_ms = own->files->now_ms;
        state->stall = MESHSYNC_STALL_NONE;
        state->sources += state->sources == 0 ? 1 : 0;
        state->activity +=
            fetcher->round_ms != 0 && now_ms - fetcher->round_ms > PACK_SLOW_MS ? now_ms : 0;
    }
}

static void fetcher_problem(meshsync_space *space, meshsync_error *problem)
{
    struct msy_pack_fetcher *fetcher = fetcher_find(space);
    if (fetcher != NULL && fetcher_has_storage(space)) {
        *problem = fetcher->problem;
        /* The caller gives up, and its next call must try again. */
        fetcher->missed_until_ms = fetcher->awaited_until_ms = 0;
    }
}

static meshsync_status fetcher_open(meshsync_space *space,
                                    const struct msy_cstore_progress *progress,
                                    struct msy_packs **packs, meshsync_error *error)
{
    struct msy_storage *storage = NULL;
    meshsync_status status = msy_storage_open(space, NULL, &storage, error);
    status = status == MESHSYNC_OK ? msy_packs_new(storage, packs, error) : status;
    if (status == MESHSYNC_OK) {
        (*packs)->progress = *progress;
    } else {
        msy_storage_close(storage);
    }
    return status;
}

static void fetcher_close(struct msy_packs *packs)
{
    struct msy_storage *storage = packs != NULL ? packs->storage : NULL;
    msy_packs_free(packs);
    msy_storage_close(storage);
}

static meshsync_status fetcher_read_for(struct msy_packs *packs, const struct msy_pack_read *read,
                                        const struct msy_cstore_progress *progress,
                                        meshsync_error *error)
{
    meshsync_error *own = packs->error;
    packs->progress = *progress;
    packs->error = error;
    const meshsync_status status = msy_packs_read(packs, read);
    packs->progress = (struct msy_cstore_progress){.report = NULL};
    packs->error = own;
    return status;
}

const struct msy_pack_hooks msy_pack_hooks = {.has_storage = fetcher_has_storage,
                                              .open = fetcher_open,
                                              .close = fetcher_close,
                                              .refresh = msy_packs_refresh,
                                              .have = msy_packs_have,
                                              .release = msy_packs_release,
                                              .read = msy_packs_read,
                                              .read_for = fetcher_read_for,
                                              .verify = msy_packs_verify,
                                              .stop = fetcher_stop,
                                              .ask = fetcher_ask,
                                              .await = fetcher_await,
                                              .explain = fetcher_explain,
                                              .problem = fetcher_problem};

/* A content that the storage lacks is no failure of a visit. Needs the turn. */
static meshsync_status fetcher_wait(struct msy_pack_fetcher *fetcher, struct msy_files_space *own,
                                    struct msy_packs *packs)
{
    meshsync_status status = MESHSYNC_OK;
    msy_error_clear(&fetcher->problem);
    packs->call.progress.total_bytes = packs->reported_bytes;
    fetcher->visits += 1;
    while (status == MESHSYNC_OK && fetcher_has_work(fetcher, own)) {
        struct msy_cstore_totals totals = {.queued_bytes = 0};
        (void)msy_cstore_totals(own->store, &totals);
        msy_content_advance(&packs->reported_bytes, &packs->call.progress.total_bytes,
                            totals.queued_bytes);
        fetcher_wake(fetcher);
        status = msy_files_await(own, own->files->now_ms + MSY_FILES_SLICE_MS);
        msy_files_end_turn(own->files);
        status = status == MESHSYNC_E_CANCELLED ? status : msy_packs_tick(packs);
        msy_files_take_turn(own->files);
    }
    fetcher->visits -= 1;
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = fetcher->problem.status;
    return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND
               ? MESHSYNC_OK
               : msy_fail_from(packs->error, status, &fetcher->problem, "%s",
                               fetcher->problem.message);
}

meshsync_status msy_packs_receive(struct msy_packs *packs, bool waits)
{
    meshsync_space *space = packs->storage->space;
    struct msy_files_space *own = NULL;
    if (space->node->read_only) { /* The owner follows its queue by itself. */
        return MESHSYNC_OK;
    }
    const bool is_pushed = msy_packs_is_pushed(packs); /* A pull fetches its own files. */
    bool has_files = msy_files_space_exists(space);
    meshsync_status status =
        has_files || is_pushed ? MESHSYNC_OK : msy_packs_exist(packs, &has_files);
    waits = waits && !is_pushed;
    status = status == MESHSYNC_OK && has_files && waits ? msy_packs_await_uses(packs) : status;
    if (status != MESHSYNC_OK || !has_files ||
        (status = msy_files_acquire(space, true, &own, packs->error)) != MESHSYNC_OK) {
        return status;
    }
    msy_files_take_turn(own->files);
    struct msy_pack_fetcher *fetcher = fetcher_get(own);
    if (fetcher != NULL) {
        if (waits || packs->storage->received > 0) {
            fetcher->missed_until_ms = 0;
            fetcher_rewind(fetcher);
        }
        fetcher_wake(fetcher);
        status = waits ? fetcher_wait(fetcher, own, packs) : MESHSYNC_OK;
    }
    msy_files_end_turn(own->files);
    status = status == MESHSYNC_OK && waits ? msy_cstore_sync(own->store, packs->error) : status;
    msy_files_release(own);
    return status;
}

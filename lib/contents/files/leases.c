/* SPDX-License-Identifier: Apache-2.0 */
/* Starts urgent fetches for waiting callers, and says how far they have come. */
#include "files/leases.h"

#include "base/dynamic_array.h"
#include "files/cold_space.h"
#include "files/fetch_queue.h"
#include "files/follower.h"
#include "files/pack_hooks.h"
#include "files/places.h"
#include "files/policy.h"
#include "files/relayed.h"

/* Maximum number of contents of a space for which callers wait. Further callers wait for room. */
#define MSY_FILES_LEASES_MAX 8192u

enum {
    LEASE_MS = 2000,
    LEASE_REVIEW_MS = 1000,  /* How often a running fetch of a window meets the rules again. */
    LEASE_ERASED_MAX = 1024, /* Readers of contents that were erased before these time out. */
    LEASE_RANGE_BYTES_MIN = 64 << 10,         /* About one chunk, so less would save no room. */
    LEASE_LINGER_MS = 3 * MSY_FILES_SLICE_MS, /* Lets another caller renew the lease. */
    LEASE_RETRY_MS = 20,                      /* After the disk was full. */
    LEASE_WAIT_FACTOR = 4 /* A demand waits at least this many times as long as it has worked. */
};

struct lease {
    struct msy_content_root root;
    uint64_t until_ms;
    uint64_t review_ms;      /* Until then, the whole content needs no further request. */
    meshsync_status failure; /* Of the last attempt. */
    bool has_base;
    uint8_t base[MSY_CONTENT_ID_BYTES];
    uint64_t emptied_end; /* The end of the range for which its chunks were last dropped. */
};

struct msy_leases {
    struct lease *items; /* Sorted by root. */
    uint32_t count, cap;
    uint64_t due_ms;
    uint64_t failures; /* Counts the fetches that failed. */
    bool has_made_room;
    /* The starts of erased ids. They stay in memory, because the disk must keep no trace. */
    uint64_t erased[LEASE_ERASED_MAX], erased_count;
};

meshsync_status msy_leases_open(struct msy_files_space *own)
{
    own->leases = (struct msy_leases *)msy_new(own->alloc, sizeof *own->leases);
    return own->leases != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
}

void msy_leases_close(struct msy_files_space *own)
{
    struct msy_leases *leases = own->leases;
    if (leases != NULL) {
        for (uint32_t i = 0; i < leases->count; i++) {
            msy_cstore_release(own->store, &leases->items[i].root);
        }
        msy_free(own->alloc, leases->items, leases->cap * sizeof *leases->items);
        msy_free(own->alloc, leases, sizeof *leases);
    }
}

static int leases_order(const void *item, const void *key)
{
    return msy_root_compare(&((const struct lease *)item)->root,
                            (const struct msy_content_root *)key);
}

static struct lease *leases_find(const struct msy_leases *leases,
                                 const struct msy_content_root *root, uint32_t *at)
{
    return msy_array_find(leases->items, leases->count, sizeof *leases->items, root, leases_order,
                          at)
               ? &leases->items[*at]
               : NULL;
}

static meshsync_status leases_renew(struct msy_files_space *own,
                                    const struct msy_content_root *root)
{
    struct msy_leases *leases = own->leases;
    uint32_t at = 0;
    if (!msy_array_find(leases->items, leases->count, sizeof *leases->items, root, leases_order,
                        &at)) {
        if (leases->count == MSY_FILES_LEASES_MAX) {
            return MESHSYNC_E_LIMIT;
        }
        if (!msy_array_grow(own->alloc, &leases->items, &leases->cap, leases->count + 1,
                            sizeof *leases->items) ||
            msy_cstore_hold(own->store, root) != MESHSYNC_OK) {
            return MESHSYNC_E_NO_MEMORY;
        }
        msy_array_open_gap(leases->items, leases->count++, at, sizeof *leases->items);
        leases->items[at] = (struct lease){.root = *root};
        msy_fetch_queue_overtaken(own, root);
    }
    leases->items[at].until_ms = own->files->now_ms + LEASE_MS;
    leases->due_ms = msy_files_min(leases->due_ms, leases->items[at].until_ms);
    return MESHSYNC_OK;
}

void msy_leases_end(struct msy_files_space *own, const struct msy_content_root *root)
{
    struct msy_leases *leases = own->leases;
    struct msy_cstore_info info;
    uint32_t at = 0;
    struct lease *lease = leases_find(leases, root, &at);
    if (lease != NULL && msy_cstore_info(own->store, root, &info) == MESHSYNC_OK &&
        info.is_complete) {
        msy_cstore_release(own->store, root);
        msy_array_close_gap(leases->items, leases->count--, at, sizeof *lease);
    } else if (lease != NULL && own->files->node->simulation == NULL) {
        lease->until_ms = own->files->now_ms + LEASE_LINGER_MS;
        leases->due_ms = msy_files_min(leases->due_ms, lease->until_ms);
    }
}

void msy_leases_step(struct msy_files_space *own, uint64_t *due_ms)
{
    struct msy_leases *leases = own->leases;
    if (own->files->now_ms >= leases->due_ms) {
        uint32_t kept = 0;
        leases->due_ms = UINT64_MAX;
        for (uint32_t i = 0; i < leases->count; i++) {
            const struct lease lease = leases->items[i];
            if (lease.until_ms > own->files->now_ms) {
                leases->due_ms = msy_files_min(leases->due_ms, lease.until_ms);
                leases->items[kept++] = lease;
            } else {
                msy_transfer_cancel_waited(own->files->transfer, own->space->number, lease.root.id);
                msy_cstore_release(own->store, &lease.root);
            }
        }
        /* A lease may have left no room to forward a content, so refused peers ask again. */
        leases->has_made_room = leases->has_made_room || kept < leases->count;
        leases->count = kept;
    }
    if (leases->has_made_room) {
        leases->has_made_room = false;
        msy_transfer_gained(own->files->transfer, own->space->number);
    }
    *due_ms = msy_files_min(*due_ms, leases->due_ms);
}

void msy_leases_update(struct msy_files_space *own, const struct msy_content_root *root,
                       meshsync_status status)
{
    struct msy_cstore_info info;
    struct msy_cstore_totals totals;
    uint32_t at = 0;
    struct lease *lease = leases_find(own->leases, root, &at);
    if (lease != NULL) {
        lease->failure = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : msy_files_ended(status);
        own->leases->failures += lease->failure != MESHSYNC_OK ? 1 : 0;
        own->files->has_news = true;
    } else if (msy_files_is_full(status) &&
               msy_cstore_info(own->store, root, &info) == MESHSYNC_OK && info.present_bytes > 0 &&
               msy_cstore_totals(own->store, &totals) == MESHSYNC_OK &&
               (!info.is_queued || root->size > totals.bytes_max)) {
        /* A content that is forwarded may be larger than the cache too. The peer asks again. */
        own->leases->has_made_room = msy_cstore_drop_partial(own->store, root) == MESHSYNC_OK;
    }
}

void msy_leases_explain(struct msy_files_space *own, const uint8_t *id,
                        struct msy_files_state *state)
{
    const meshsync_node *node = own->files->node;
    struct msy_transfer_progress progress = {.reason = MSY_TRANSFER_PROCEEDING};
    (void)msy_transfer_progress(own->files->transfer, own->space->number, id, &progress);
    state->sources = progress.sources;
    state->activity = progress.stored_bytes + (id != NULL ? progress.received_bytes : 0);
    state->activity += progress.reason == MSY_TRANSFER_PROCEEDING ? progress.moved_us : 0;
    switch (progress.reason) {
    case MSY_TRANSFER_PROCEEDING: state->stall = MESHSYNC_STALL_NONE; break;
    case MSY_TRANSFER_NO_PEER: state->stall = MESHSYNC_STALL_NO_PEER; break;
    case MSY_TRANSFER_NO_SOURCE: state->stall = MESHSYNC_STALL_NO_SOURCE; break;
    case MSY_TRANSFER_PEER_PAUSED: state->stall = MESHSYNC_STALL_PAUSED; break;
    case MSY_TRANSFER_METERED: state->stall = MESHSYNC_STALL_METERED; break;
    case MSY_TRANSFER_DAMAGED: state->stall = MESHSYNC_STALL_DAMAGED; break;
    }
    if (own->files->now_ms < own->relayed.active_until_ms) {
        state->stall = MESHSYNC_STALL_NONE;
        state->sources += 1;
    }
    state->activity += id == NULL ? own->relayed.fetched_bytes : 0;
    if (node->simulation == NULL && !msy_network_started(node->network)) {
        state->stall = MESHSYNC_STALL_OFFLINE;
    }
    msy_pack_hooks.explain(own, id, state);
    msy_cold_space_explain(own, id == NULL, state);
}

/* ---- Demands ---- */

void msy_leases_erased(struct msy_files_space *own, const struct msy_content_root *root)
{
    (void)msy_relayed_withdraw(own, root); /* Otherwise the next upload does this. */
    own->leases->erased[own->leases->erased_count++ % LEASE_ERASED_MAX] = msy_get_be64(root->id);
}

bool msy_leases_is_erased(const struct msy_leases *leases, const struct msy_content_root *root)
{
    bool is_erased = false;
    for (uint64_t i = 0; i < msy_files_min(leases->erased_count, LEASE_ERASED_MAX); i++) {
        is_erased = is_erased || leases->erased[i] == msy_get_be64(root->id);
    }
    return is_erased;
}

/* Gets how many of the demanded bytes of a content are here. Returns E_NOT_FOUND unless all are. */
static meshsync_status leases_measure(struct msy_files_space *own, const struct msy_demand *demand,
                                      const struct msy_content_root *root, uint64_t *bytes)
{
    const struct msy_cstore_range *wanted = &demand->range;
    struct msy_cstore_range range = {.end = wanted->first};
    struct msy_cstore_info info;
    meshsync_status status = MESHSYNC_OK;
    *bytes = 0;
    if (wanted->end == 0) {
        status = msy_cstore_info(own->store, root, &info);
        *bytes = status == MESHSYNC_OK ? info.present_bytes : 0;
        return status != MESHSYNC_OK || (info.is_complete && (demand->will_read || !info.is_queued))
                   ? status
                   : MESHSYNC_E_NOT_FOUND;
    }
    while (range.end < wanted->end &&
           (status = msy_cstore_present(own->store, root, range.end, &range)) == MESHSYNC_OK &&
           range.first < wanted->end) {
        *bytes += msy_files_min(range.end, wanted->end) -
                  (range.first > wanted->first ? range.first : wanted->first);
    }
    status = msy_files_ended(status);
    return status != MESHSYNC_OK || *bytes == wanted->end - wanted->first ? status
                                                                          : MESHSYNC_E_NOT_FOUND;
}

/* Handles a content that found no room. If it is only cached or can never fit, its other chunks
 * make way, so that it can be streamed. Returns false if another attempt would be in vain. */
static bool leases_make_room(struct msy_files_space *own, const struct msy_demand *demand,
                             const struct msy_cstore_info *info, struct lease *lease)
{
    const struct msy_cstore_range *range = &demand->range;
    struct msy_cstore_totals totals;
    if (msy_cstore_totals(own->store, &totals) != MESHSYNC_OK) {
        return false;
    }
    if (range->end != 0 && (!info->is_queued || info->root.size > totals.bytes_max) &&
        lease->emptied_end != range->end) {
        lease->emptied_end = range->end;
        msy_transfer_cancel(own->files->transfer, own->space->number, info->root.id);
        return msy_cstore_drop_partial(own->store, &info->root) == MESHSYNC_OK;
    }
    return totals.free_bytes >= (range->end != 0 ? range->end - range->first : info->root.size);
}

static meshsync_status leases_fetch(struct msy_files_space *own,
                                    const struct msy_transfer_fetch *fetch)
{
    msy_relayed_ask(own, fetch);
    return msy_transfer_fetch(own->files->transfer, own->space->number, fetch);
}

bool msy_leases_hint(const struct msy_leases *leases, struct msy_transfer_fetch *fetch)
{
    uint32_t at = 0;
    const struct lease *lease = leases_find(leases, &fetch->root, &at);
    if (lease != NULL && lease->has_base) {
        fetch->has_base = fetch->is_base_borrowed = true;
        memcpy(fetch->base, lease->base, sizeof fetch->base);
    }
    return lease != NULL;
}

static void leases_set_base(struct lease *lease, const struct msy_demand *demand, size_t index)
{
    struct msy_content_root base = {.size = 0};
    struct msy_cursor in;
    if (demand->bases != NULL) {
        msy_cursor_init(&in, msy_bytes(demand->bases + index * MSY_ROOT_BYTES, MSY_ROOT_BYTES));
        lease->has_base = msy_root_read(&in, &base);
        memcpy(lease->base, base.id, sizeof lease->base);
    }
}

/* A pull repeats its demand for a thousand contents many times a second. */
static bool leases_is_running(const struct msy_files_space *own,
                              const struct msy_content_root *root)
{
    struct msy_transfer_progress progress;
    uint32_t at = 0;
    const struct lease *lease = leases_find(own->leases, root, &at);
    return lease != NULL && own->files->now_ms < lease->review_ms &&
           lease->failure == MESHSYNC_OK && !own->relayed.is_on &&
           msy_transfer_progress(own->files->transfer, own->space->number, root->id, &progress) &&
           progress.reason == MSY_TRANSFER_PROCEEDING;
}

static meshsync_status leases_start(struct msy_files_space *own, const struct msy_demand *demand,
                                    const struct msy_content_root *root, size_t index,
                                    meshsync_error *error)
{
    struct msy_transfer_fetch fetch = {.root = *root,
                                       .first = demand->range.first,
                                       .count = demand->range.end - demand->range.first,
                                       .priority = demand->is_hint ? MSY_TRANSFER_CRITICAL
                                                                   : MSY_TRANSFER_WAITED};
    struct msy_policy_verdict verdict;
    uint32_t at = 0;
    uint64_t bytes = 0;
    if (demand->bases != NULL && leases_is_running(own, root)) {
        return leases_renew(own, root);
    }
    meshsync_status status = msy_policy_judge(own, root, &verdict);
    if (status != MESHSYNC_OK || verdict.info.is_complete) {
        return status == MESHSYNC_OK && demand->will_read ? leases_renew(own, root) : status;
    }
    if (!verdict.info.is_used && msy_follower_is_idle(own) &&
        msy_leases_is_erased(own->leases, root)) {
        return msy_fail(error, MESHSYNC_E_NOT_FOUND, "the file was erased");
    }
    if (msy_policy_refuses(&verdict)) {
        return msy_fail(error, MESHSYNC_E_REFUSED, MSY_POLICY_REFUSAL);
    }
    status = leases_renew(own, root);
    struct lease *lease = leases_find(own->leases, root, &at);
    if (lease == NULL) {
        return status;
    }
    const bool is_missing = leases_measure(own, demand, root, &bytes) != MESHSYNC_OK;
    if (msy_files_is_full(lease->failure)) { /* So neither hold a base nor read ahead. */
        return is_missing && !demand->is_hint && leases_make_room(own, demand, &verdict.info, lease)
                   ? leases_fetch(own, &fetch)
                   : MESHSYNC_OK;
    }
    lease->failure = MESHSYNC_OK;
    leases_set_base(lease, demand, index);
    (void)msy_leases_hint(own->leases, &fetch);
    msy_places_hint(own, &fetch);
    if (is_missing) {
        status = leases_fetch(own, &fetch);
    }
    if (status == MESHSYNC_OK && demand->bases != NULL && verdict.info.is_used &&
        own->files->peers_count > 0) {
        lease->review_ms = own->files->now_ms + LEASE_REVIEW_MS;
    }
    fetch.first = demand->range.end;
    fetch.count = msy_files_min(demand->ahead_bytes, root->size - fetch.first);
    fetch.priority = MSY_TRANSFER_CRITICAL; /* So that a metered node does not read ahead. */
    if (status == MESHSYNC_OK && fetch.count > 0) {
        status = leases_fetch(own, &fetch);
    }
    return status;
}

/* Waits for one content. Returns E_TIMEOUT if it is not here by the deadline. */
static meshsync_status leases_await(struct msy_files_space *own, const struct msy_demand *demand,
                                    const struct msy_content_root *root, uint64_t deadline_ms,
                                    struct msy_files_state *state)
{
    const uint64_t failures = own->leases->failures;
    uint64_t bytes = 0;
    uint32_t at = 0;
    meshsync_status status = leases_measure(own, demand, root, &bytes);
    while (status == MESHSYNC_E_NOT_FOUND) {
        if (failures != own->leases->failures) {
            deadline_ms = msy_files_min(deadline_ms, own->files->now_ms + LEASE_RETRY_MS);
        }
        status = msy_files_await(own, deadline_ms);
        status = status == MESHSYNC_OK ? leases_measure(own, demand, root, &bytes) : status;
    }
    state->done_bytes += bytes;
    if (status != MESHSYNC_E_TIMEOUT) {
        return status;
    }
    msy_leases_explain(own, root->id, state);
    struct lease *lease = leases_find(own->leases, root, &at);
    /* A cold content has no lease while the queue copies it back for a pin. */
    if (lease != NULL ? msy_files_is_full(lease->failure)
                      : own->cold != NULL && msy_fetch_queue_lacks_room(own, root)) {
        state->stall = MESHSYNC_STALL_NO_SPACE;
    } else if (lease != NULL && lease->failure != MESHSYNC_OK) {
        status = lease->failure;
    }
    return status;
}

/* Shortens a range and its read-ahead to a part of the cache. The reader then asks for the rest. */
static struct msy_demand leases_fit(struct msy_files_space *own, struct msy_demand demand)
{
    struct msy_cstore_totals totals;
    if (demand.range.end != 0 && msy_cstore_totals(own->store, &totals) == MESHSYNC_OK) {
        /* Retained contents may leave little cache. Halving keeps a repeated range the same. */
        uint64_t bytes = totals.bytes_max / 4;
        while (bytes > LEASE_RANGE_BYTES_MIN && bytes > totals.free_bytes / 2) {
            bytes /= 2;
        }
        demand.range.end = msy_files_min(demand.range.end, demand.range.first + 1 + bytes);
        demand.ahead_bytes = msy_files_min(demand.ahead_bytes, totals.free_bytes / 8);
    }
    return demand;
}

/* On a slow host, starting many fetches uses up the caller's time. Without a wait, the caller would
 * repeat its demand at once, and the fetches would get the turn for only one chunk in between. */
static uint64_t leases_deadline(const struct msy_files *files, uint64_t deadline_ms)
{
    const uint64_t now_ms = msy_node_mono_ms(files->node);
    const uint64_t least_ms =
        now_ms + msy_files_min((now_ms - files->now_ms) * LEASE_WAIT_FACTOR, LEASE_MS / 2);
    return deadline_ms > least_ms ? deadline_ms : least_ms;
}

meshsync_status msy_leases_demand(struct msy_files_space *own, const struct msy_demand *asked,
                                  uint64_t deadline_ms, struct msy_files_state *state,
                                  meshsync_error *error)
{
    const struct msy_demand fitted = leases_fit(own, *asked);
    const struct msy_demand *demand = &fitted;
    struct msy_content_root root;
    struct msy_cursor in;
    uint64_t bytes = 0;
    struct msy_cstore_info info;
    meshsync_status status = MESHSYNC_OK;
    msy_cursor_init(&in, demand->roots);
    /* The rule and the base are known only once the reference is indexed. */
    if (msy_root_read(&in, &root) && msy_cstore_info(own->store, &root, &info) == MESHSYNC_OK &&
        !info.is_used) {
        status = msy_follower_catch_up(own, deadline_ms);
        status = status == MESHSYNC_E_CANCELLED ? status : MESHSYNC_OK;
    }
    msy_cursor_init(&in, demand->roots);
    for (size_t i = 0; status == MESHSYNC_OK && msy_root_read(&in, &root); i++) {
        status = leases_start(own, demand, &root, i, error);
    }
    status = status == MESHSYNC_E_LIMIT ? MESHSYNC_OK : status; /* The next request tries again. */
    msy_files_wake_space(own);
    if (demand->is_hint) {
        return status;
    }
    deadline_ms = leases_deadline(own->files, deadline_ms);
    for (msy_cursor_init(&in, demand->roots); status == MESHSYNC_OK && msy_root_read(&in, &root);) {
        status = leases_await(own, demand, &root, deadline_ms, state);
        state->done_count += status == MESHSYNC_OK ? 1 : 0;
        if (status == MESHSYNC_OK && !demand->will_read) {
            msy_leases_end(own, &root);
        }
    }
    while (status == MESHSYNC_E_TIMEOUT && msy_root_read(&in, &root)) {
        (void)leases_measure(own, demand, &root, &bytes);
        state->done_bytes += bytes;
    }
    return status == MESHSYNC_E_TIMEOUT ? MESHSYNC_OK : status;
}

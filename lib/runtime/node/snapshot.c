/* SPDX-License-Identifier: Apache-2.0 */
/* Manages snapshots and their scans. A snapshot keeps a read transaction open until it expires or
 * is renewed, and can also show an earlier version. */
#include "node/snapshot.h"

#include "state/state.h"

/* The coarse clock lags by a timer tick, which is far less than this. */
enum { SNAPSHOT_CLOCK_LAG_MS = 1000 };

/* Sets the time against which the snapshot checks TTLs. Values that have expired by this time are
 * hidden. Values that expire later stay visible while the snapshot is open. */
static void snapshot_set_time(meshsync_snapshot *snapshot)
{
    snapshot->view.now_ms = snapshot->of_txn || msy_store_timed(snapshot->txn)
                                ? msy_node_unix_ms(snapshot->space->node)
                                : 0;
}

/* Initializes snapshot->view to read from snapshot->txn. On failure, ends that transaction. */
static meshsync_status snapshot_init_view(meshsync_snapshot *snapshot, struct msy_store_txn *over,
                                          meshsync_error *error)
{
    meshsync_node *node = snapshot->space->node;
    struct msy_merge_port merges = msy_node_merges(node);
    const uint32_t copy = msy_space_in(snapshot->txn, snapshot->space->number);
    struct msy_install_note note = {0};
    const bool unfiltered = snapshot->view.unfiltered; /* These outlast a renewal. */
    const bool unmerged = snapshot->view.unmerged;
    meshsync_status status =
        snapshot->kept != 0 ? msy_install_note_get(snapshot->txn, copy, &note) : MESHSYNC_OK;
    if (status == MESHSYNC_OK) {
        status = note.kept != snapshot->kept
                     ? MESHSYNC_E_FORGOTTEN
                     : msy_view_init(&snapshot->view, &node->alloc, snapshot->txn, over,
                                     note.kept != 0 ? note.kept : copy, &merges);
    }
    if (status != MESHSYNC_OK) {
        msy_node_end_read(snapshot->txn);
        snapshot->txn = NULL;
        return msy_fail(error, status, "snapshot: %s", meshsync_strerror(status));
    }
    snapshot->view.rules = atomic_load(&node->rules);
    snapshot->view.unfiltered = unfiltered;
    snapshot->view.unmerged = unmerged;
    snapshot_set_time(snapshot);
    snapshot->open = true;
    return MESHSYNC_OK;
}

/* Begins to read the current state. */
static meshsync_status snapshot_begin(meshsync_snapshot *snapshot, struct msy_store_txn *over,
                                      meshsync_error *error)
{
    snapshot->opened_ms = msy_node_mono_ms(snapshot->space->node);
    meshsync_status status = msy_node_begin_read(snapshot->space->node, &snapshot->txn, error);
    return status == MESHSYNC_OK ? snapshot_init_view(snapshot, over, error) : status;
}

/* Begins to read the same state as another snapshot. */
static meshsync_status snapshot_share(meshsync_snapshot *snapshot, const meshsync_snapshot *other,
                                      meshsync_error *error)
{
    snapshot->opened_ms = other->opened_ms;
    snapshot->kept = other->kept;
    meshsync_status status = msy_store_share(other->txn, &snapshot->txn);
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "snapshot: %s", meshsync_strerror(status));
    }
    status = snapshot_init_view(snapshot, NULL, error);
    snapshot->view.now_ms = other->view.now_ms;
    snapshot->view.unfiltered = other->view.unfiltered;
    snapshot->view.unmerged = other->view.unmerged;
    snapshot->shown_ms = other->shown_ms;
    return status;
}

meshsync_status msy_snapshot_pin(meshsync_snapshot *snapshot, meshsync_space *space,
                                 struct msy_store_txn *over, meshsync_error *error)
{
    snapshot->space = space;
    snapshot->handle = msy_handle_new(MSY_HANDLE_SNAPSHOT, snapshot);
    if (snapshot->handle == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    meshsync_status status = snapshot->shares != NULL
                                 ? snapshot_share(snapshot, snapshot->shares, error)
                                 : snapshot_begin(snapshot, over, error);
    snapshot->shares = NULL;
    if (status != MESHSYNC_OK) {
        msy_handle_end(snapshot->handle, false);
    }
    return status;
}

static void scan_end(meshsync_scan *scan)
{
    if (scan->open) {
        msy_scanner_close(&scan->walk);
        scan->open = false;
    }
}

static void snapshot_end_rewind(meshsync_snapshot *snapshot)
{
    if (snapshot->rewind != NULL) {
        msy_rewind_fini(snapshot->rewind);
        msy_free(&snapshot->space->node->alloc, snapshot->rewind, sizeof *snapshot->rewind);
        snapshot->rewind = NULL;
    }
}

void msy_snapshot_unpin(meshsync_snapshot *snapshot)
{
    for (meshsync_scan *scan = snapshot->scans; scan != NULL; scan = scan->next) {
        scan_end(scan);
    }
    snapshot_end_rewind(snapshot);
    if (snapshot->open) {
        msy_view_fini(&snapshot->view);
        msy_node_end_read(snapshot->txn);
        snapshot->txn = NULL;
        snapshot->open = false;
        atomic_store(&snapshot->owned.pinned_ms, 0);
    }
}

meshsync_status msy_snapshot_renew(meshsync_snapshot *snapshot, meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    if (snapshot->open && msy_store_is_newest(snapshot->txn)) {
        snapshot->opened_ms = msy_node_mono_ms(snapshot->space->node);
        snapshot_set_time(snapshot);
    } else if (atomic_load(&snapshot->holds) > 0) {
        return msy_fail(error, MESHSYNC_E_STATE,
                        "the snapshot is held: release it or open another");
    } else {
        msy_snapshot_unpin(snapshot);
        snapshot->shown_lsn = 0;
        status = snapshot_begin(snapshot, NULL, error);
    }
    if (status == MESHSYNC_OK) {
        atomic_store(&snapshot->owned.pinned_ms, snapshot->opened_ms);
    }
    return status;
}

void msy_snapshot_hold(meshsync_snapshot *snapshot)
{
    if (atomic_fetch_add(&snapshot->holds, 1) == 0) {
        (void)atomic_fetch_add(&snapshot->space->node->snapshots_held, 1);
    }
}

void msy_snapshot_unhold(meshsync_snapshot *snapshot)
{
    uint32_t holds = atomic_load(&snapshot->holds);
    while (holds > 0 && !atomic_compare_exchange_weak(&snapshot->holds, &holds, holds - 1)) {
    }
    if (holds == 1) {
        (void)atomic_fetch_sub(&snapshot->space->node->snapshots_held, 1);
    }
}

static void snapshot_release(struct msy_owned *owned)
{
    meshsync_snapshot *snapshot = (meshsync_snapshot *)(void *)owned; /* owned is the first
                                                                         member. */
    struct msy_alloc *alloc = &snapshot->space->node->alloc;
    while (atomic_load(&snapshot->holds) > 0) {
        msy_snapshot_unhold(snapshot);
    }
    msy_snapshot_unpin(snapshot);
    msy_snapshot_free_scans(snapshot);
    if (snapshot->past) {
        msy_cut_fini(&snapshot->cut);
    }
    msy_handle_end(snapshot->handle, snapshot->space->node->finishing);
    msy_free(alloc, snapshot, sizeof *snapshot);
}

meshsync_status msy_snapshot_new(meshsync_space *space, const meshsync_snapshot *other,
                                 meshsync_snapshot **out, meshsync_error *error)
{
    meshsync_node *node = space->node;
    meshsync_snapshot *snapshot = (meshsync_snapshot *)msy_new(&node->alloc, sizeof *snapshot);
    *out = NULL;
    if (snapshot == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    snapshot->shares = other;
    meshsync_status status = msy_snapshot_pin(snapshot, space, NULL, error);
    if (status != MESHSYNC_OK) {
        msy_free(&node->alloc, snapshot, sizeof *snapshot);
        return status;
    }
    snapshot->user = &snapshot->exclusive;
    snapshot->owned.release = snapshot_release;
    atomic_store(&snapshot->owned.pinned_ms, snapshot->opened_ms);
    msy_node_own(node, &snapshot->owned);
    *out = snapshot;
    return MESHSYNC_OK;
}

/* Makes the open snapshot show the version in snapshot->cut. */
static meshsync_status snapshot_apply_cut(meshsync_snapshot *snapshot, meshsync_error *error)
{
    struct msy_alloc *alloc = &snapshot->space->node->alloc;
    const uint32_t space = snapshot->view.space;
    if (snapshot->kept != 0) {
        return MESHSYNC_OK; /* That copy never changes, so there is nothing to rewind. */
    }
    snapshot->rewind = (struct msy_rewind *)msy_new(alloc, sizeof *snapshot->rewind);
    if (snapshot->rewind == NULL ||
        msy_rewind_init(snapshot->rewind, alloc, snapshot->txn, space) != MESHSYNC_OK) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    meshsync_status status = msy_cut_open(&snapshot->cut, snapshot->rewind);
    status = status == MESHSYNC_OK ? msy_erasure_mask_open(snapshot->rewind) : status;
    if (status != MESHSYNC_OK && status != MESHSYNC_E_FORGOTTEN) {
        return msy_fail(error, status, "the version cannot be read");
    }
    if (status != MESHSYNC_OK || msy_cut_retained(&snapshot->cut, snapshot->txn, space,
                                                  MSY_WATERMARKS_LOWEST) != MESHSYNC_OK) {
        return msy_fail(error, MESHSYNC_E_FORGOTTEN,
                        "the version was compacted while it was being opened");
    }
    snapshot->view.rewind = snapshot->rewind;
    snapshot->view.past_schema = true;
    snapshot->view.cut = &snapshot->cut;
    snapshot->view.now_ms = snapshot->shown_ms;
    return MESHSYNC_OK;
}

meshsync_status msy_snapshot_rewind(meshsync_snapshot *snapshot, const struct msy_cut *cut,
                                    meshsync_error *error)
{
    snapshot->past = true;
    msy_cut_init(&snapshot->cut, &snapshot->space->node->alloc);
    return msy_cut_copy(&snapshot->cut, cut) == MESHSYNC_OK
               ? snapshot_apply_cut(snapshot, error)
               : msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
}

meshsync_status msy_snapshot_show_kept(meshsync_snapshot *snapshot, meshsync_error *error)
{
    struct msy_install_note note;
    const meshsync_status status = msy_install_note_get(snapshot->txn, snapshot->view.space, &note);
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "snapshot: %s", meshsync_strerror(status));
    }
    if (note.kept == 0) {
        return msy_fail(error, MESHSYNC_E_NOT_FOUND, "this node has no previous copy of \"%s\"",
                        snapshot->space->name);
    }
    msy_snapshot_unpin(snapshot);
    snapshot->kept = note.kept;
    snapshot->past = true;
    msy_cut_init(&snapshot->cut, &snapshot->space->node->alloc);
    msy_cut_until(&snapshot->cut, 1); /* A feed from its cursor starts before the swap. */
    return msy_snapshot_resume(snapshot, error);
}

/* Makes a reopened snapshot show the state that it showed when it expired. */
static meshsync_status snapshot_restore(meshsync_snapshot *snapshot, meshsync_error *error)
{
    uint64_t lsn = 0;
    if (snapshot->past) {
        return snapshot_apply_cut(snapshot, error);
    }
    if (snapshot->shown_lsn == 0 || msy_history_last_lsn(snapshot->txn, &lsn) != MESHSYNC_OK) {
        return msy_fail(error, MESHSYNC_E_FORGOTTEN,
                        "the state of the snapshot is no longer known: open a new one");
    }
    if (lsn == snapshot->shown_lsn) {
        snapshot->view.now_ms = snapshot->shown_ms;
        return MESHSYNC_OK;
    }
    snapshot->past = true;
    msy_cut_init(&snapshot->cut, &snapshot->space->node->alloc);
    msy_cut_until(&snapshot->cut, snapshot->shown_lsn);
    return snapshot_apply_cut(snapshot, error);
}

meshsync_status msy_snapshot_resume(meshsync_snapshot *snapshot, meshsync_error *error)
{
    meshsync_status status = snapshot_begin(snapshot, NULL, error);
    if (status == MESHSYNC_OK) {
        status = snapshot_restore(snapshot, error);
    }
    if (status != MESHSYNC_OK) {
        msy_snapshot_unpin(snapshot);
        return status;
    }
    snapshot->opened_ms = msy_node_mono_ms(snapshot->space->node);
    atomic_store(&snapshot->owned.pinned_ms, snapshot->opened_ms);
    return MESHSYNC_OK;
}

void msy_snapshot_free(meshsync_snapshot *snapshot)
{
    msy_node_disown(snapshot->space->node, &snapshot->owned);
    snapshot_release(&snapshot->owned);
}

/* Every read asks, so the exact clock is read only near the limit. */
static bool snapshot_is_younger(const meshsync_snapshot *snapshot, uint64_t age_ms)
{
    const meshsync_node *node = snapshot->space->node;
    return (node->simulation == NULL &&
            msy_clock_coarse_ms() + SNAPSHOT_CLOCK_LAG_MS - snapshot->opened_ms <= age_ms) ||
           msy_node_mono_ms(node) - snapshot->opened_ms <= age_ms;
}

void msy_snapshot_expire(meshsync_snapshot *snapshot)
{
    if (snapshot->open && !snapshot->past) {
        snapshot->shown_ms = snapshot->view.now_ms;
        if (msy_history_last_lsn(snapshot->txn, &snapshot->shown_lsn) != MESHSYNC_OK) {
            snapshot->shown_lsn = 0;
        }
    }
    msy_snapshot_unpin(snapshot);
}

meshsync_status msy_snapshot_check(meshsync_snapshot *snapshot, meshsync_error *error)
{
    uint64_t age_ms_max = snapshot->space->node->options.snapshot_ms_max;
    if (snapshot->open &&
        (atomic_load_explicit(&snapshot->holds, memory_order_acquire) > 0 ||
         (snapshot->of_txn && snapshot->scans != NULL) || /* It could not be resumed. */
         snapshot_is_younger(snapshot, age_ms_max))) {
        return MESHSYNC_OK;
    }
    msy_snapshot_expire(snapshot);
    return msy_fail(error, MESHSYNC_E_EXPIRED,
                    "the snapshot expired after %llu ms: open a new one, or raise snapshot_ms_max",
                    (unsigned long long)age_ms_max);
}

meshsync_scan *msy_scan_new(meshsync_snapshot *snapshot)
{
    struct msy_alloc *alloc = &snapshot->space->node->alloc;
    meshsync_scan *scan = (meshsync_scan *)msy_new(alloc, sizeof *scan);
    if (scan != NULL) {
        scan->handle = msy_handle_new(MSY_HANDLE_SCAN, scan);
    }
    if (scan != NULL && scan->handle == NULL) {
        msy_free(alloc, scan, sizeof *scan);
        return NULL;
    }
    if (scan != NULL) {
        scan->snapshot = snapshot;
        scan->next = snapshot->scans;
        scan->link = &snapshot->scans;
        if (snapshot->scans != NULL) {
            snapshot->scans->link = &scan->next;
        }
        snapshot->scans = scan;
    }
    return scan;
}

void msy_scan_free(meshsync_scan *scan)
{
    if (scan->snapshot->of_txn) {
        scan->snapshot->opened_ms = msy_node_mono_ms(scan->snapshot->space->node);
    }
    scan_end(scan);
    msy_handle_end(scan->handle, scan->snapshot->space->node->finishing);
    *scan->link = scan->next;
    if (scan->next != NULL) {
        scan->next->link = scan->link;
    }
    msy_free(&scan->snapshot->space->node->alloc, scan, sizeof *scan);
}

void msy_snapshot_free_scans(meshsync_snapshot *snapshot)
{
    while (snapshot->scans != NULL) {
        msy_scan_free(snapshot->scans);
    }
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Reacts to changes that have become durable here. It advances the local version vector, pushes or
 * announces the changes to peers, and cancels requests for them. */
#include "sync/on_commit.h"

#include <string.h>

#include "peer/peer.h"
#include "sync/compare.h"
#include "sync/compare_acks.h"
#include "sync/compare_content_digest.h"
#include "sync/compare_forks.h"
#include "sync/compare_vector_advertise.h"
#include "sync/compare_vector_delta.h"
#include "sync/fetch_missing.h"
#include "sync/fetch_offers.h"
#include "sync/fetch_parallel.h"
#include "sync/serve_priority_scan.h"
#include "sync/serve_push.h"

/* Called when `actor` starts a new epoch. If the peer's vector lists the new epoch, drops the now
 * redundant entries for earlier epochs. */
static void commit_imply(struct msy_mesh *mesh, struct msy_store_txn *txn,
                         struct msy_channel *channel, const struct msy_actor *actor)
{
    if (msy_vector_get(&channel->durable, actor) != NULL) {
        msy_mesh_fail(mesh, msy_acks_imply(txn, channel->space, &channel->durable, actor));
    }
}

static void commit_push(struct msy_mesh *mesh, struct msy_store_txn *txn,
                        struct msy_mesh_space *space, struct msy_push *item)
{
    for (uint32_t i = 0; i < space->links_count; i++) {
        struct msy_mesh_link *link = space->links[i];
        struct msy_channel *channel =
            link->state == MSY_LINK_LIVE ? msy_channel_find(link, space->number) : NULL;
        if (channel == NULL) {
            continue;
        }
        msy_since_committed(channel, &item->tip);
        if (item->has_before) {
            commit_imply(mesh, txn, channel, &item->tip.actor);
            msy_advertise_drop_pending(channel, &item->before);
        }
        if (item->fork_line && item->first) {
            commit_imply(mesh, txn, channel, &item->twin);
        }
        if (msy_channel_is(channel, MSY_DIR_OUT)) {
            if (item->change.len > 0) {
                msy_push_to(mesh, txn, link, channel, item);
            }
        } else {
            /* The peer has no access yet. Check again soon, because this change may be the
             * invitation or member record that admits the peer. */
            msy_space_wake(mesh, space, &space->recheck_at_ms, mesh->now_ms + MSY_RECHECK_MS);
        }
    }
}

/* Updates our cached version vector for a committed change. If the change starts a new epoch, marks
 * the vector for reloading instead. A change on a branch of a fork always updates the vector in
 * place, because such changes may be numerous. */
static void commit_raise_own(struct msy_store_txn *txn, struct msy_mesh_space *space,
                             const struct msy_push *item)
{
    bool known = msy_vector_get(&space->vector, &item->tip.actor) != NULL;
    space->has_clock = false;
    if (item->fork_line && !space->stale) {
        space->stale =
            msy_acks_raise(txn, space->number, &space->vector, &item->tip) != MESHSYNC_OK;
    } else if (item->has_before || (!known && !item->first) ||
               (!space->stale && msy_vector_raise(&space->vector, &item->tip) != MESHSYNC_OK)) {
        space->stale = true;
    }
}

/* Replaces the actor ids in `item` with branch ids, if the actor has forked. After a fork, each
 * branch of the actor's changes has its own id. */
static meshsync_status commit_resolve_chain(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                            uint32_t space, struct msy_push *item)
{
    struct msy_fork_line fork_line;
    struct msy_epoch epoch;
    if (!msy_store_forked(txn)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_history_resolve_tip(txn, space, &item->tip);
    if (status == MESHSYNC_OK) {
        status = msy_history_fork_line(txn, space, &item->tip.actor, &fork_line);
    }
    if (status == MESHSYNC_E_NOT_FOUND) {
        return item->has_before ? msy_history_resolve_tip(txn, space, &item->before) : MESHSYNC_OK;
    }
    item->fork_line = true;
    item->first = status == MESHSYNC_OK && fork_line.seq == item->tip.seq;
    item->has_before = false;
    if (item->first) {
        status = msy_history_epoch(txn, space, &item->tip.actor, &epoch);
        item->has_before = epoch.has_predecessor;
        item->before = epoch.predecessor;
    }
    if (status == MESHSYNC_OK && item->first) {
        status = msy_history_twin(txn, space, &fork_line, &item->twin);
    }
    return status == MESHSYNC_OK ? msy_fork_committed(mesh, txn, space, &item->tip, &fork_line)
                                 : status;
}

/* Fills in `item` from a log record. If the change was compacted or erased, leaves item->change
 * empty, so that the change is announced but not pushed. */
static meshsync_status commit_read(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                   struct msy_mesh_space *space, const struct msy_record *record,
                                   struct msy_push *item)
{
    meshsync_bytes body;
    meshsync_status status = msy_push_read(mesh, record->change, record->hash, item, &body);
    if (status == MESHSYNC_OK) {
        item->rank = msy_serve_rank(mesh, txn, space, body);
        item->change.len = msy_record_full(record) ? item->change.len : 0;
    }
    return status;
}

static meshsync_status commit_record(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                     struct msy_mesh_space *space, const struct msy_record *record,
                                     struct msy_mesh_space **touched)
{
    struct msy_push item;
    meshsync_status status = commit_read(mesh, txn, space, record, &item);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (!space->touched) {
        space->touched = true;
        space->touched_next = *touched;
        *touched = space;
    }
    const struct msy_tip real = item.tip;
    status = commit_resolve_chain(mesh, txn, space->number, &item);
    commit_raise_own(txn, space, &item);
    if (item.has_before) {
        msy_advertise_drop_fresh(space, &item.before);
    }
    if (item.fork_line) {
        msy_fork_fresh(mesh, txn, space, &item.tip, item.first ? &item.twin : NULL);
    } else {
        msy_advertise_tip(mesh, space, &item.tip);
    }
    if (status == MESHSYNC_OK) {
        status = msy_want_committed(mesh, txn, space, &real);
    }
    if (status == MESHSYNC_OK && !msy_actor_equal(&real.actor, &item.tip.actor)) {
        status = msy_want_committed(mesh, txn, space, &item.tip);
    }
    commit_push(mesh, txn, space, &item);
    return status;
}

void msy_sync_committed(struct msy_mesh *mesh, const struct msy_mesh_event *event)
{
    struct msy_store_txn *txn = NULL;
    struct msy_record record;
    struct msy_mesh_space *touched = NULL; /* List of the spaces in this commit. */
    uint64_t lsn = event->lsn_first;
    mesh->committed_lsn = event->lsn_last;
    meshsync_status status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    while (status == MESHSYNC_OK && lsn <= event->lsn_last) {
        msy_store_release(txn, 0);
        status = msy_history_record_from(txn, &lsn, &record);
        const bool found = status == MESHSYNC_OK && lsn <= event->lsn_last;
        struct msy_mesh_space *space = found ? msy_space_find(mesh, record.space) : NULL;
        if (space != NULL && lsn > space->swap_lsn) { /* Skips hidden and installed records. */
            status = commit_record(mesh, txn, space, &record, &touched);
        }
        lsn += 1;
    }
    for (struct msy_mesh_space *space = touched; space != NULL; space = space->touched_next) {
        space->touched = false;
        msy_digest_changed(mesh, space);
        if (txn != NULL) {
            msy_mesh_fail(mesh, msy_space_vector(mesh, txn, space));
            msy_offers_committed(mesh, txn, space);
        }
        bool member = false;
        if (txn != NULL && space->joining &&
            mesh->ports.is_member(mesh->ports.user, txn, space->number, mesh->device, &member) ==
                MESHSYNC_OK &&
            member) {
            msy_want_admitted(mesh, space);
        }
        msy_want_update_status(mesh, space);
        msy_fetch_parallel_committed(mesh, space);
        msy_space_wake(mesh, space, &space->digest_at_ms, mesh->now_ms + MSY_DIGEST_MS);
    }
    bool failed = status != MESHSYNC_OK && status != MESHSYNC_E_END;
    for (uint32_t i = 0; i < mesh->spaces_count && failed; i++) {
        mesh->spaces[i]->stale = true; /* We missed records, so send the full vector. */
        msy_advertise_all(mesh, mesh->spaces[i]);
    }
    msy_store_abort(txn);
    msy_mesh_fail(mesh, status == MESHSYNC_E_END ? MESHSYNC_OK : status);
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the version vectors of peers correct when an actor forks (docs/internals/protocol.md,
 * section 6). A fork splits an actor's changes into branches, called fork lines. Each branch gets
 * its own id in version vectors, so stored entries must be renamed. A peer that does not know of
 * the fork still uses the old id. We could then mistake the peer's branch for ours, so a periodic
 * scan looks for such branches.
 */
#include "sync/compare_forks.h"
#include "peer/peer.h"
#include "sync/compare.h"
#include "sync/compare_acks.h"
#include "sync/compare_vector_advertise.h"
#include "sync/fetch_missing.h"
#include "sync/serve_catch_up.h"

#include <string.h>

enum {
    FORK_DEPTH_MAX = 64,    /* Maximum depth of nested forks followed for one change. */
    FORK_NOTED_MAX = 256,   /* Maximum number of entries in fork_tips. */
    FORK_LOOKUPS_MAX = 200, /* Maximum number of a peer's entries looked up in one scan. */
};

/* Renames the vector's entry for `id` if a fork has given that branch a new id. */
static meshsync_status fork_rename(struct msy_store_txn *txn, uint32_t space,
                                   struct msy_vector *vector, const struct msy_actor *id)
{
    const struct msy_tip *entry = msy_vector_get(vector, id);
    if (entry == NULL) {
        return MESHSYNC_OK;
    }
    struct msy_tip tip = *entry;
    meshsync_status status = msy_history_resolve_tip(txn, space, &tip);
    if (status == MESHSYNC_OK && !msy_actor_equal(&tip.actor, id)) {
        bool implied = false;
        msy_vector_drop(vector, id);
        status = msy_history_covers(txn, space, vector, &tip.actor, tip.seq, &implied);
        if (status == MESHSYNC_OK && !implied) {
            status = msy_acks_raise(txn, space, vector, &tip);
        }
    }
    return status;
}

static meshsync_status fork_rename_all(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                       uint32_t space, const struct msy_actor *id)
{
    struct msy_mesh_space *own = msy_space_find(mesh, space);
    meshsync_status status =
        own != NULL && !own->stale ? fork_rename(txn, space, &own->vector, id) : MESHSYNC_OK;
    for (uint32_t i = 0; i < mesh->links_count && status == MESHSYNC_OK; i++) {
        struct msy_mesh_link *link = mesh->links[i];
        struct msy_channel *channel =
            link->state == MSY_LINK_LIVE ? msy_channel_find(link, space) : NULL;
        struct msy_vector *vectors[3];
        if (channel == NULL) {
            continue;
        }
        vectors[0] = &channel->durable;
        vectors[1] = &channel->sent;
        vectors[2] = msy_serve_served(channel);
        for (uint32_t k = 0; k < 3 && status == MESHSYNC_OK; k++) {
            status = fork_rename(txn, space, vectors[k], id);
        }
    }
    for (uint32_t i = 0; i < mesh->compare->known_count && status == MESHSYNC_OK; i++) {
        struct msy_known *known = mesh->compare->known[i];
        for (uint32_t k = 0; k < known->spaces_count && status == MESHSYNC_OK; k++) {
            if (known->spaces[k].space == space) {
                status = fork_rename(txn, space, &known->spaces[k].durable, id);
            }
        }
    }
    return status;
}

meshsync_status msy_fork_committed(struct msy_mesh *mesh, struct msy_store_txn *txn, uint32_t space,
                                   const struct msy_tip *tip, const struct msy_fork_line *fork_line)
{
    struct msy_actor id = tip->actor;
    struct msy_epoch epoch;
    meshsync_status status = MESHSYNC_OK;
    if (fork_line->seq == tip->seq) {
        status = msy_history_twin(txn, space, fork_line, &id);
        if (status == MESHSYNC_OK) {
            status = fork_rename_all(mesh, txn, space, &id);
        }
        id = tip->actor;
    }
    /* Also rename the entries for the parent branches. A peer that knew of fewer forks listed this
     * branch under a parent's id. */
    for (uint32_t i = 0; i < FORK_DEPTH_MAX && status == MESHSYNC_OK; i++) {
        status = msy_history_epoch(txn, space, &id, &epoch);
        if (status != MESHSYNC_OK || !epoch.fork_line || epoch.first_seq == 1) {
            break;
        }
        id = epoch.predecessor.actor;
        status = fork_rename_all(mesh, txn, space, &id);
    }
    return status == MESHSYNC_OK ? fork_rename_all(mesh, txn, space, &fork_line->actor) : status;
}

static void fork_announce(struct msy_mesh *mesh, struct msy_mesh_space *space,
                          const struct msy_tip *tip)
{
    if (space->compare->fork_tips.count >= FORK_NOTED_MAX) {
        msy_vector_reset(&space->compare->fork_tips);
    }
    msy_mesh_fail(mesh, msy_vector_raise(&space->compare->fork_tips, tip));
    msy_advertise_tip(mesh, space, tip);
}

void msy_fork_fresh(struct msy_mesh *mesh, struct msy_store_txn *txn, struct msy_mesh_space *space,
                    const struct msy_tip *tip, const struct msy_actor *twin)
{
    fork_announce(mesh, space, tip);
    if (twin == NULL || msy_actor_equal(twin, &tip->actor)) {
        return;
    }
    msy_mesh_fail(mesh, msy_space_vector(mesh, txn, space));
    const struct msy_tip *other = msy_vector_get(&space->vector, twin);
    if (other != NULL) {
        fork_announce(mesh, space, other);
    }
}

/* Requests the tips in the peer's vector that we lack, resuming where the previous scan stopped.
 * After a fork, we may lack a tip even though we have a higher seq for the same actor id. */
static meshsync_status fork_scan(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                 struct msy_mesh_space *space, const struct msy_channel *channel)
{
    const struct msy_vector *own = &space->vector;
    const struct msy_vector *theirs = &channel->durable;
    uint32_t at = 0;
    uint32_t lookups = 0;
    uint32_t i = space->compare->scan_next < theirs->count ? space->compare->scan_next : 0;
    meshsync_status status = MESHSYNC_OK;
    for (; i < theirs->count && status == MESHSYNC_OK && lookups < FORK_LOOKUPS_MAX; i++) {
        const struct msy_tip *tip = &theirs->tips[i];
        while (at < own->count && msy_actor_compare(&own->tips[at].actor, &tip->actor) < 0) {
            at += 1;
        }
        const struct msy_tip *ours =
            at < own->count && msy_actor_equal(&own->tips[at].actor, &tip->actor) ? &own->tips[at]
                                                                                  : NULL;
        bool here = ours != NULL && ours->seq == tip->seq &&
                    memcmp(ours->hash, tip->hash, MSY_TIP_PREFIX_BYTES) == 0;
        bool ahead = ours == NULL || ours->seq < tip->seq;
        if (here || (ahead && msy_want_is_underway(space, &tip->actor))) {
            continue;
        }
        lookups += 1;
        status = msy_want_also(mesh, txn, space, tip, mesh->now_ms, false);
    }
    space->compare->scanned_to = i < theirs->count ? i : space->compare->scanned_to;
    return status;
}

void msy_fork_due(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    uint32_t at = 0;
    struct msy_mesh_link *link = NULL;
    struct msy_channel *channel = NULL;
    struct msy_store_txn *txn = NULL;
    if (space->compare->scanned_ms != 0 &&
        mesh->now_ms - space->compare->scanned_ms < MSY_DIGEST_MS) {
        return;
    }
    space->compare->scanned_ms = mesh->now_ms;
    space->compare->scanned_to = 0;
    meshsync_status status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    if (status == MESHSYNC_OK) {
        status = msy_space_vector(mesh, txn, space);
    }
    while (status == MESHSYNC_OK &&
           (channel = msy_channel_next(mesh, space->number, MSY_DIR_IN, &at, &link)) != NULL) {
        if (channel->vector_known) {
            status = fork_scan(mesh, txn, space, channel);
        }
    }
    space->compare->scan_next = space->compare->scanned_to;
    msy_store_abort(txn);
    msy_mesh_fail(mesh, status);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Computes the replication lag in both directions, and checks whether the mesh is idle. */
#include "sync/replication_lag.h"

#include <string.h>

#include "clock/hlc.h"
#include "peer/peer.h"
#include "sync/compare.h"
#include "sync/compare_vector_hash.h"
#include "sync/fetch.h"
#include "sync/fetch_offers.h"
#include "sync/serve_image.h"

bool msy_sync_is_complete(const struct msy_mesh_link *link)
{
    for (uint32_t i = 0; i < link->channels_count; i++) {
        const struct msy_channel *channel = link->channels[i];
        if (msy_channel_is(channel, MSY_DIR_IN) && !channel->fetch->synced) {
            return false;
        }
    }
    return true;
}

/* --- lag ------------------------------------------------------------------------------------- */

/* Context for computing the lag from the store, which may be ahead of the cached vectors. */
struct lag_query {
    struct msy_store_txn *txn;
    bool cached; /* True if the cached vectors are as recent as the store. */
    struct msy_vector own;
    uint64_t first_lsn; /* Result: the first stored change that the peer lacks, or 0. */
};

/* Starts a query. The caller ends it with lag_end(), even after a failure. */
static meshsync_status lag_begin(struct msy_mesh *mesh, struct lag_query *query)
{
    uint64_t lsn = 0;
    *query = (struct lag_query){.txn = NULL};
    msy_vector_init(&query->own, mesh->alloc);
    meshsync_status status = msy_store_begin(mesh->store, MSY_TXN_READ, &query->txn);
    if (status == MESHSYNC_OK) {
        status = msy_history_last_lsn(query->txn, &lsn);
        query->cached = lsn == mesh->committed_lsn;
    }
    return status;
}

static void lag_end(struct lag_query *query)
{
    msy_store_abort(query->txn);
    msy_vector_fini(&query->own);
}

/* True if the peer has exactly our tip of each of our actors. Both vectors are sorted. */
static bool lag_is_none(const struct msy_vector *own, const struct msy_vector *theirs)
{
    uint32_t same = 0;
    for (uint32_t i = 0; i < theirs->count && same < own->count; i++) {
        const struct msy_tip *ours = &own->tips[same], *tip = &theirs->tips[i];
        if (tip->seq == ours->seq && memcmp(tip->hash, ours->hash, sizeof tip->hash) == 0 &&
            msy_actor_compare(&tip->actor, &ours->actor) == 0) {
            same += 1;
        }
    }
    return same == own->count;
}

/* Adds to *lacks the number of local changes that the peer has not acknowledged. */
static meshsync_status lag_lacks(struct msy_mesh *mesh, struct lag_query *query,
                                 struct msy_mesh_space *space, const struct msy_vector *durable,
                                 uint64_t *lacks)
{
    const struct msy_vector *own = query->cached ? &space->vector : &query->own;
    struct msy_stream stream;
    meshsync_status status = query->cached
                                 ? msy_space_vector(mesh, query->txn, space)
                                 : msy_history_vector(query->txn, space->number, &query->own);
    if (status != MESHSYNC_OK || lag_is_none(own, durable)) {
        return status;
    }
    /* Count the changes that we would stream if the peer requested everything. */
    msy_stream_init(&stream, mesh->alloc);
    stream.gaps = MSY_GAPS_CUT;
    status = msy_stream_plan(&stream, query->txn, space->number, durable, own->tips, own->count);
    *lacks += stream.changes_left + stream.changes_lost;
    query->first_lsn = stream.count > 0 ? stream.segments[0].next_lsn : 0;
    msy_stream_fini(&stream);
    return status;
}

meshsync_status msy_sync_lag_of(struct msy_mesh *mesh, struct msy_mesh_space *space,
                                const struct msy_vector *durable, uint64_t *lag)
{
    struct lag_query query;
    *lag = 0;
    meshsync_status status = lag_begin(mesh, &query);
    status = status == MESHSYNC_OK ? lag_lacks(mesh, &query, space, durable, lag) : status;
    lag_end(&query);
    return status;
}

uint64_t msy_sync_lag(struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    struct lag_query query;
    uint64_t lag = 0;
    uint32_t spaces = 0;
    meshsync_status status = lag_begin(mesh, &query);
    for (uint32_t i = 0; i < link->channels_count && status == MESHSYNC_OK; i++) {
        const struct msy_channel *channel = link->channels[i];
        struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
        if (space != NULL && channel->state != MSY_CHANNEL_REFUSED) {
            bool known = channel->vector_known && channel->state == MSY_CHANNEL_OPEN;
            spaces += 1;
            status = known ? lag_lacks(mesh, &query, space, &channel->durable, &lag)
                           : MESHSYNC_E_NOT_FOUND;
        }
    }
    lag_end(&query);
    return status == MESHSYNC_OK && spaces > 0 ? lag : UINT64_MAX;
}

uint64_t msy_sync_behind(struct msy_mesh *mesh, const struct msy_channel *channel)
{
    const struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
    uint64_t behind = 0;
    for (uint32_t i = 0; space != NULL && i < space->fetch->wants_count; i++) {
        const struct msy_tip *tip = &space->fetch->wants[i].tip;
        const struct msy_tip *theirs = msy_vector_get(&channel->durable, &tip->actor);
        const struct msy_tip *own = msy_vector_get(&space->vector, &tip->actor);
        uint64_t seq = own == NULL ? 0 : own->seq;
        if (theirs != NULL && theirs->seq >= tip->seq && tip->seq > seq) {
            behind += tip->seq - seq;
        }
    }
    return behind;
}

meshsync_status msy_sync_backlog(struct msy_mesh *mesh, struct msy_mesh_space *space,
                                 const struct msy_channel *channel, meshsync_space_peer *peer)
{
    struct lag_query query;
    peer->behind_changes = msy_sync_behind(mesh, channel);
    peer->lag_changes = channel->vector_known ? 0 : UINT64_MAX;
    meshsync_status status = lag_begin(mesh, &query);
    /* An idle hub may never see a commit. At worst, one estimate misses the first. */
    query.cached = query.cached || mesh->committed_lsn == 0;
    if (status == MESHSYNC_OK && channel->vector_known) {
        status = lag_lacks(mesh, &query, space, &channel->durable, &peer->lag_changes);
    }
    lag_end(&query);
    return status;
}

/* Returns the Unix time at which the change at `lsn` was written, or 0 if it cannot be read. */
static uint64_t lag_written_ms(struct msy_mesh *mesh, struct msy_store_txn *txn, uint64_t lsn)
{
    struct msy_record record;
    meshsync_bytes header;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    const bool found =
        msy_history_record_head(txn, lsn, &record) == MESHSYNC_OK && !msy_record_is_stub(&record) &&
        msy_change_parse_header(record.change, &mesh->header, &header, &signature, &body) ==
            MESHSYNC_OK;
    return found ? msy_hlc_ms(mesh->header.hlc) : 0;
}

meshsync_status msy_sync_progress(struct msy_mesh *mesh, struct msy_mesh_space *space,
                                  const struct msy_channel *channel, meshsync_space_peer *peer)
{
    const struct msy_compare_channel *compare = channel->compare;
    struct lag_query query = {.txn = NULL};
    struct msy_base base = {0};
    peer->behind_changes = msy_sync_behind(mesh, channel);
    peer->agreement =
        compare->digest_differs > 0 ? MESHSYNC_AGREEMENT_DIFFERENT : MESHSYNC_AGREEMENT_UNKNOWN;
    if (!channel->vector_known) {
        peer->lag_changes = UINT64_MAX;
        return MESHSYNC_OK;
    }
    msy_vector_init(&query.own, mesh->alloc);
    meshsync_status status = msy_store_begin(mesh->store, MSY_TXN_READ, &query.txn);
    if (status == MESHSYNC_OK) {
        status = lag_lacks(mesh, &query, space, &channel->durable, &peer->lag_changes);
    }
    if (status == MESHSYNC_OK && peer->lag_changes > 0) {
        peer->lag_since_ms = lag_written_ms(mesh, query.txn, query.first_lsn);
    } else if (status == MESHSYNC_OK && peer->behind_changes == 0 && compare->agreed_lsn != 0) {
        status = msy_digest_base(mesh, query.txn, space->number, &base);
        if (memcmp(base.hash, compare->agreed_vector, sizeof base.hash) == 0) {
            peer->agreement = MESHSYNC_AGREEMENT_EQUAL;
        }
    }
    lag_end(&query);
    return status;
}

/* --- idle check ------------------------------------------------------------------------------- */

static bool quiet_channel(const struct msy_mesh_space *space, const struct msy_channel *channel)
{
    if (channel->state != MSY_CHANNEL_OPEN) {
        return true;
    }
    return channel->vector_known && channel->fetch->synced && !channel->compare->show.vector_due &&
           !channel->fetching && !channel->serving && !msy_serve_image_is_active(channel) &&
           channel->fetch->in_flight == 0 && !msy_offers_are_open(space, channel) &&
           msy_channel_has_all(channel, &space->vector);
}

bool msy_sync_quiet(const struct msy_mesh *mesh)
{
    if (mesh->fetch->submits_count != 0) {
        return false;
    }
    for (uint32_t i = 0; i < mesh->spaces_count; i++) {
        const struct msy_mesh_space *space = mesh->spaces[i];
        if (space->fetch->wants_count != 0 || space->stale || space->compare->fresh.count != 0) {
            return false;
        }
        for (uint32_t k = 0; k < space->links_count; k++) {
            const struct msy_mesh_link *link = space->links[k];
            const struct msy_channel *channel =
                link->state == MSY_LINK_LIVE ? msy_channel_find(link, space->number) : NULL;
            if (channel != NULL && !quiet_channel(space, channel)) {
                return false;
            }
        }
    }
    return true;
}

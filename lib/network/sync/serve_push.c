/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Pushes new changes to peers (docs/internals/protocol.md, section 6). on_commit.c calls this file,
 * and fetch_receive.c is the receiving side.
 *
 * A change is pushed to each peer that lacks it and is known to have the actor's previous change. A
 * peer that has asked us not to push a device's changes (PRUNE) gets only a NOTE. A receiver is
 * allowed to drop a push. It later requests any pushed or announced change that has not become
 * durable in time. Changes from other devices are forwarded as soon as they are verified, and are
 * announced once they are durable here.
 */
#include "sync/serve_push.h"

#include <string.h>

#include "peer/peer.h"
#include "secure/crypto.h"
#include "sync/compare_acks.h"
#include "sync/compare_forwarded_tips.h"
#include "sync/fetch_site.h"
#include "sync/pace_metered.h"
#include "sync/pace_priority.h"
#include "sync/serve.h"
#include "sync/serve_catch_up.h"
#include "sync/serve_priority_scan.h"

/* Maximum total size of the changes that are pushed to a reconnecting peer without a request. A new
 * connection carries about this much in its first round trip. */
#define MSY_PUSH_MISSING_BYTES_MAX 16384u
/* Maximum number of log records that are read to find the changes for a reconnecting peer. */
#define MSY_PUSH_MISSING_RECORDS_MAX 256u
/* Largest change that is pushed over a site's uplink. It is also the most that is pushed there
 * in one period while the link has a backlog of this size. */
#define MSY_PUSH_SHARED_BYTES_MAX 16384u
#define MSY_PUSH_SHARED_PERIOD_MS 1000u

/* --- pushing ---------------------------------------------------------------------------------- */

static bool push_is_pruned(struct msy_store_txn *txn, const struct msy_channel *channel,
                           struct msy_push *item)
{
    if (channel->serve->pruned.count == 0) {
        return false;
    }
    if (!item->has_device) {
        struct msy_epoch epoch;
        if (msy_history_epoch(txn, channel->space, &item->tip.actor, &epoch) != MESHSYNC_OK) {
            return false;
        }
        memcpy(item->device, epoch.device, sizeof item->device);
        item->has_device = true;
    }
    return msy_pruned_has(&channel->serve->pruned, item->device, NULL);
}

/* Returns true if the peer lacks the change but has the actor's previous change. A peer that is
 * further behind could not apply the change yet, and will get it in a stream. */
static bool push_follows(const struct msy_channel *channel, const struct msy_push *item)
{
    uint64_t known = msy_early_peer_seq(channel, &item->tip.actor);
    if (!channel->vector_known || known >= item->tip.seq) {
        return false;
    }
    if (!item->first) {
        return known == item->tip.seq - 1;
    }
    return !item->has_before ||
           msy_early_peer_seq(channel, &item->before.actor) >= item->before.seq ||
           (item->fork_line && msy_channel_peer_seq(channel, &item->twin) >= item->tip.seq);
}

/* Returns true if the metering limits, the send backlog and the rate limits allow the push. The
 * limits are loosest for critical changes and strictest for bulk changes. */
static bool push_fits(struct msy_mesh *mesh, struct msy_mesh_link *link,
                      const struct msy_push *item)
{
    static const struct {
        uint64_t bytes_max;
        enum msy_rate_class rate_class;
    } limits[MSY_RANK_COUNT] = {
        [MSY_RANK_CRITICAL] = {2 * MSY_PUSH_OUT_BYTES_MAX, MSY_RATE_URGENT},
        [MSY_RANK_NORMAL] = {MSY_PUSH_OUT_BYTES_MAX, MSY_RATE_LIVE},
        [MSY_RANK_BULK] = {MSY_SERVE_OUT_BYTES_LOW, MSY_RATE_BULK},
    };
    const uint64_t room = msy_pace_metered_room(mesh, link, item->rank);
    /* Only a stream can stop in the middle of a change. */
    return room > 0 &&
           (item->change.len <= room || !msy_fragments_needed(item->change.len, room)) &&
           msy_session_backlog(link) + item->change.len <= limits[item->rank].bytes_max &&
           msy_serve_may(mesh, link, limits[item->rank].rate_class);
}

/* Returns true if the change belongs to a bulk transfer over a site's uplink. Such changes are only
 * announced, so that one node can fetch them for the site. Otherwise counts the change. */
static bool push_is_for_site(const struct msy_mesh *mesh, struct msy_mesh_link *link,
                             const struct msy_channel *channel, const struct msy_push *item)
{
    struct msy_serve_link *serve = link->serve;
    if (!msy_site_is_shared(channel)) {
        return false;
    }
    if (item->change.len > MSY_PUSH_SHARED_BYTES_MAX) {
        return true;
    }
    if (mesh->now_ms - serve->shared_ms >= MSY_PUSH_SHARED_PERIOD_MS) {
        serve->shared_ms = mesh->now_ms;
        serve->shared_bytes = 0;
    }
    serve->shared_bytes += item->change.len;
    return item->rank != MSY_RANK_CRITICAL && serve->shared_bytes > MSY_PUSH_SHARED_BYTES_MAX &&
           msy_session_backlog(link) > MSY_PUSH_SHARED_BYTES_MAX;
}

void msy_push_to(struct msy_mesh *mesh, struct msy_store_txn *txn, struct msy_mesh_link *link,
                 struct msy_channel *channel, struct msy_push *item)
{
    if (item->rank == MSY_RANK_CRITICAL && !item->early) {
        msy_serve_urgent(mesh, link, channel);
    }
    if (!push_follows(channel, item) || push_is_pruned(txn, channel, item) ||
        !push_fits(mesh, link, item) || push_is_for_site(mesh, link, channel, item)) {
        return;
    }
    uint32_t flags = item->early ? 0 : MSY_CHANGES_DURABLE;
    meshsync_bytes change = item->change;
    const bool large = msy_fragments_needed(change.len, UINT64_MAX);
    if (!large && msy_change_has_prefix(change)) {
        flags |= MSY_CHANGES_SHORT;
        change.data += MSY_CHANGE_PREFIX_BYTES;
        change.len -= MSY_CHANGE_PREFIX_BYTES;
    }
    uint64_t bytes = change.len;
    meshsync_status status = msy_session_change(link, channel, flags, change);
    if (status == MESHSYNC_OK && large) {
        status = msy_fragments_split(link, channel, link->changes_start, UINT64_MAX, &bytes);
    }
    if (status == MESHSYNC_OK && item->early) {
        msy_early_add(channel, &item->tip);
        mesh->stats.changes_early += 1;
    } else if (status == MESHSYNC_OK) {
        status = msy_acks_raise(txn, channel->space, &channel->sent, &item->tip);
    }
    if (status == MESHSYNC_OK) {
        msy_serve_spend(mesh, link, bytes + 4);
        mesh->stats.changes_out += 1;
        link->serve->pushed_ms[1] = link->serve->pushed_ms[0];
        link->serve->pushed_ms[0] = mesh->now_ms;
    }
    msy_session_wrote(mesh, link, status);
}

meshsync_status msy_push_read(struct msy_mesh *mesh, meshsync_bytes change, const uint8_t *hash,
                              struct msy_push *item, meshsync_bytes *body)
{
    struct msy_change_header *header = &mesh->header;
    meshsync_bytes header_bytes;
    const uint8_t *signature = NULL;
    memset(item, 0, sizeof *item);
    if (msy_change_parse_header(change, header, &header_bytes, &signature, body) != MESHSYNC_OK) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    item->tip.actor = header->actor;
    item->tip.seq = header->seq;
    if (hash != NULL) {
        memcpy(item->tip.hash, hash, sizeof item->tip.hash);
    } else {
        msy_change_hash(&msy_hasher_default, header_bytes, signature, item->tip.hash);
    }
    item->first = header->seq == 1;
    item->has_before = item->first && header->has_predecessor;
    item->before = header->predecessor;
    item->change = change;
    return MESHSYNC_OK;
}

/* --- pushing to a peer that has reconnected --------------------------------------------------- */

/* Returns true if the space's records after `lsn` are few and small enough to push unrequested. */
static bool push_is_small(struct msy_store_txn *txn, const struct msy_mesh_space *space,
                          uint64_t lsn)
{
    struct msy_record record;
    uint64_t bytes = 0;
    uint64_t last = lsn + MSY_PUSH_MISSING_RECORDS_MAX;
    meshsync_status status = MESHSYNC_OK;
    const uint32_t mark = msy_store_mark(txn);
    while (status == MESHSYNC_OK && bytes <= MSY_PUSH_MISSING_BYTES_MAX && lsn < last) {
        msy_store_release(txn, mark);
        lsn += 1;
        status = msy_history_record_from(txn, &lsn, &record);
        if (status == MESHSYNC_OK && record.space == space->number) {
            bytes += record.change.len;
        }
    }
    return status == MESHSYNC_E_END && bytes <= MSY_PUSH_MISSING_BYTES_MAX;
}

/*
 * Pushes the changes that a reconnecting peer lacks, which saves a request and a round trip. Does
 * nothing in these cases:
 * - The peer has other sessions. It would get the same changes from each session.
 * - Priorities differ or the link is metered. The peer must then request the changes.
 * - We dialled the link. The peer has then already sent its request.
 */
void msy_push_missing(struct msy_mesh *mesh, struct msy_store_txn *txn, struct msy_mesh_link *link,
                      struct msy_channel *channel, struct msy_mesh_space *space, uint64_t lsn)
{
    struct msy_record record;
    struct msy_push item;
    meshsync_bytes body;
    if (lsn == 0 || !link->accepted || !link->alone || !msy_channel_is(channel, MSY_DIR_OUT) ||
        msy_link_is_metered(mesh, link) || msy_store_forked(txn)) {
        return;
    }
    msy_serve_ranks(mesh, txn, space);
    if (space->serve->ranks.mixed || !push_is_small(txn, space, lsn)) {
        return;
    }
    const uint32_t mark = msy_store_mark(txn);
    for (lsn += 1; msy_history_record_from(txn, &lsn, &record) == MESHSYNC_OK; lsn += 1) {
        msy_store_release(txn, mark);
        if (record.space == space->number && msy_record_full(&record) &&
            msy_push_read(mesh, record.change, record.hash, &item, &body) == MESHSYNC_OK) {
            item.rank = space->serve->ranks.whole;
            msy_push_to(mesh, txn, link, channel, &item);
        }
    }
}

meshsync_status msy_push_on_prune(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                  meshsync_bytes content)
{
    uint64_t number = 0;
    uint8_t device[1][32];
    struct msy_channel *channel = NULL;
    if (!msy_message_get_hashes(content, &number, device, 1)) {
        return MESHSYNC_E_PROTOCOL;
    }
    meshsync_status status = msy_channel_slot(link, number, MSY_DIR_OUT, &channel);
    if (status == MESHSYNC_OK && channel != NULL) {
        msy_pruned_add(mesh, &channel->serve->pruned, device[0]);
    }
    return status;
}

/* --- early push ------------------------------------------------------------------------------- */

/* Forwards a change that is verified but not yet committed. */
static meshsync_status push_early(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                  const struct msy_mesh_space *space, meshsync_bytes change)
{
    struct msy_push item;
    meshsync_bytes body;
    struct msy_epoch epoch;
    bool control = false;
    bool is_new = false;
    meshsync_status status = msy_push_read(mesh, change, NULL, &item, &body);
    struct msy_tip named = item.tip;
    if (status == MESHSYNC_OK) {
        status = msy_history_expect(txn, space->number, &mesh->header, &named);
    }
    if (status == MESHSYNC_OK) {
        status = msy_acks_is_new(txn, space, &named, &is_new);
    }
    if (status != MESHSYNC_OK || !is_new || !msy_actor_equal(&named.actor, &item.tip.actor)) {
        return status; /* Skip a change on a fork, whose branch gets its id only at commit. */
    }
    memcpy(item.device, mesh->header.device, sizeof item.device);
    if (!item.first) {
        if (msy_history_epoch(txn, space->number, &item.tip.actor, &epoch) != MESHSYNC_OK) {
            return MESHSYNC_OK; /* Skip the change, because its epoch's first change is not yet
                                   committed. */
        }
        memcpy(item.device, epoch.device, sizeof item.device);
    }
    item.early = true;
    item.has_device = true;
    item.rank = msy_rank_of(&space->serve->ranks, body, &control);
    for (uint32_t i = 0; i < space->links_count; i++) {
        struct msy_mesh_link *link = space->links[i];
        struct msy_channel *channel =
            link->state == MSY_LINK_LIVE ? msy_channel_find(link, space->number) : NULL;
        if (channel != NULL && msy_early_allowed(mesh, link, channel) &&
            memcmp(link->device, item.device, sizeof item.device) != 0 && /* Skip its author. */
            msy_early_can_track(channel, &item.tip.actor)) {
            msy_push_to(mesh, txn, link, channel, &item);
        }
    }
    return MESHSYNC_OK;
}

void msy_push_verified(struct msy_mesh *mesh, const struct msy_mesh_event *event)
{
    struct msy_mesh_space *space = msy_space_find(mesh, event->space);
    struct msy_store_txn *txn = NULL;
    struct msy_cursor cursor;
    meshsync_bytes change;
    if (space == NULL) {
        return;
    }
    msy_cursor_init(&cursor, event->bytes);
    meshsync_status status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    if (status == MESHSYNC_OK) {
        status = msy_space_vector(mesh, txn, space);
    }
    while (status == MESHSYNC_OK && msy_changes_next(&cursor, &change)) {
        status = push_early(mesh, txn, space, change);
    }
    msy_store_abort(txn);
    msy_mesh_fail(mesh, status);
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The priority scan, which decides what a stream sends first if a space's collections differ in
 * priority. The scan reads the log backwards, from its end to the stream's position. A change comes
 * after its dependencies in the log, so one pass finds all dependencies of the high-priority
 * changes. The scan runs once per stream, and again when a critical change is added. Spaces with a
 * single priority are never scanned.
 */
#include "sync/serve_priority_scan.h"

#include "peer/peer.h"
#include "sync/compare.h"
#include "sync/pace_priority.h"
#include "sync/serve.h"

/* Maximum number of log records that the priority scan of a stream reads in one step. */
#define MSY_SERVE_ORDER_RECORDS_MAX 4096u
/* Minimum pause between two priority scans of a stream. */
#define MSY_SERVE_ORDER_MS_MIN 50u
/* The pause between two priority scans grows by 1 ms each time this many records are scanned. This
 * limits scanning to a fifth of the time. */
#define MSY_SERVE_ORDER_RECORDS_PER_MS 256u

struct msy_serve_order {
    bool running;
    uint64_t lsn;      /* The next record to scan. */
    uint64_t low;      /* The lowest record to scan. */
    uint64_t scanned;  /* Number of records scanned in this pass. */
    uint64_t again_ms; /* Earliest time for the next pass. */
    struct msy_vector needs[MSY_RANK_BULK];
};

void msy_serve_order_free(struct msy_mesh *mesh, struct msy_channel *channel)
{
    struct msy_serve_order *order = channel->serve->order;
    channel->serve->order_due = false;
    channel->serve->unordered = false;
    if (order == NULL) {
        return;
    }
    for (int rank = 0; rank < MSY_RANK_BULK; rank++) {
        msy_vector_fini(&order->needs[rank]);
    }
    msy_free(mesh->alloc, order, sizeof *order);
    channel->serve->order = NULL;
}

static struct msy_serve_order *order_new(struct msy_mesh *mesh)
{
    struct msy_serve_order *order = msy_new(mesh->alloc, sizeof *order);
    for (int rank = 0; order != NULL && rank < MSY_RANK_BULK; rank++) {
        msy_vector_init(&order->needs[rank], mesh->alloc);
    }
    return order;
}

static meshsync_status order_start(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                   const struct msy_channel *channel)
{
    struct msy_serve_order *order = channel->serve->order;
    order->running = true;
    order->scanned = 0;
    order->low = MSY_NEVER;
    for (uint32_t i = 0; i < channel->serve->stream.count; i++) {
        order->low = msy_min_u64(order->low, channel->serve->stream.segments[i].next_lsn);
    }
    for (int rank = 0; rank < MSY_RANK_BULK; rank++) {
        msy_vector_reset(&order->needs[rank]);
    }
    mesh->stats.priority_scans += 1;
    return msy_history_last_lsn(txn, &order->lsn);
}

/* Adds a tip to `needs`. If the actor has forked, uses the id of the tip's branch, as streams
 * do. */
static meshsync_status order_raise(struct msy_store_txn *txn, uint32_t space,
                                   struct msy_vector *needs, const struct msy_tip *tip)
{
    struct msy_tip named = *tip;
    meshsync_status status = msy_history_resolve_tip(txn, space, &named);
    return status == MESHSYNC_OK ? msy_vector_raise(needs, &named) : status;
}

/* Adds a change and its direct dependencies to the vector `needs`. An entry in `needs` also covers
 * the earlier changes of the same actor. */
static meshsync_status order_need(struct msy_store_txn *txn, uint32_t space,
                                  struct msy_vector *needs, const struct msy_change_header *header,
                                  const struct msy_tip *own)
{
    meshsync_status status = msy_vector_raise(needs, own);
    if (status == MESHSYNC_OK && header->has_predecessor) {
        status = order_raise(txn, space, needs, &header->predecessor);
    }
    if (status == MESHSYNC_OK && header->seq > 1 && msy_store_forked(txn)) {
        struct msy_tip before = {.actor = header->actor, .seq = header->seq - 1};
        memcpy(before.hash, header->prev, sizeof before.hash);
        status = order_raise(txn, space, needs, &before);
    }
    for (uint32_t i = 0; i < header->heads_count && status == MESHSYNC_OK; i++) {
        status = order_raise(txn, space, needs, &header->heads[i]);
    }
    return status == MESHSYNC_OK && needs->count > MSY_PEER_TIPS_MAX ? MESHSYNC_E_LIMIT : status;
}

/* Returns true if the change must be sent with this priority. */
static bool order_needs(const struct msy_serve_order *order, enum msy_rank rank,
                        const struct msy_tip *tip)
{
    const struct msy_tip *need = msy_vector_get(&order->needs[rank], &tip->actor);
    return need != NULL && need->seq >= tip->seq;
}

static meshsync_status order_record(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                    const struct msy_mesh_space *space,
                                    struct msy_serve_order *order, const struct msy_record *record)
{
    struct msy_change_header *header = &mesh->header;
    meshsync_bytes header_bytes;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    bool control = false;
    if (record->space != space->number || msy_record_is_stub(record) ||
        msy_change_parse_header(record->change, header, &header_bytes, &signature, &body) !=
            MESHSYNC_OK) {
        return MESHSYNC_OK; /* Damage is reported when the record is streamed. */
    }
    struct msy_tip named = {.actor = header->actor, .seq = header->seq};
    memcpy(named.hash, record->hash, sizeof named.hash);
    meshsync_status status = msy_history_resolve_tip(txn, space->number, &named);
    enum msy_rank own = msy_rank_of(&space->serve->ranks, body, &control);
    for (enum msy_rank rank = MSY_RANK_CRITICAL; rank < MSY_RANK_BULK && status == MESHSYNC_OK;
         rank++) {
        if (own <= rank || order_needs(order, rank, &named)) {
            return order_need(txn, space->number, &order->needs[rank], header, &named);
        }
    }
    return status;
}

/* Scans the next batch of records. Returns E_END when the pass is complete. */
static meshsync_status order_pass(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                  const struct msy_mesh_space *space, struct msy_serve_order *order)
{
    const uint32_t mark = msy_store_mark(txn);
    for (uint32_t i = 0; i < MSY_SERVE_ORDER_RECORDS_MAX; i++) {
        msy_store_release(txn, mark);
        struct msy_record record;
        if (order->lsn < order->low || order->lsn == 0) {
            return MESHSYNC_E_END;
        }
        meshsync_status status = msy_history_record_raw(txn, order->lsn, &record);
        if (status == MESHSYNC_OK) {
            status = order_record(mesh, txn, space, order, &record);
        }
        if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND &&
            status != MESHSYNC_E_STORE_CORRUPT) {
            return status;
        }
        order->lsn -= 1;
        order->scanned += 1;
    }
    return MESHSYNC_OK;
}

uint64_t msy_serve_order_scan(struct msy_mesh *mesh, struct msy_store_txn *txn,
                              struct msy_mesh_space *space, struct msy_channel *channel)
{
    meshsync_status status = MESHSYNC_OK;
    msy_serve_ranks(mesh, txn, space);
    if (space->serve->ranks.mixed && channel->serve->stream.count > 0 &&
        channel->serve->order == NULL) {
        channel->serve->order = order_new(mesh);
    }
    struct msy_serve_order *order = channel->serve->order;
    if (!space->serve->ranks.mixed || channel->serve->stream.count == 0 || order == NULL) {
        msy_serve_order_free(mesh, channel); /* The stream stays in log order. */
        return MSY_NEVER;
    }
    if (!order->running) {
        if (!channel->serve->order_due || mesh->now_ms < order->again_ms) {
            return channel->serve->order_due ? order->again_ms : MSY_NEVER;
        }
        channel->serve->order_due = false;
        status = order_start(mesh, txn, channel);
    }
    if (status == MESHSYNC_OK) {
        status = order_pass(mesh, txn, space, order);
    }
    if (status == MESHSYNC_OK) {
        return mesh->now_ms;
    }
    if (status == MESHSYNC_E_END) {
        msy_stream_prioritize(&channel->serve->stream, order->needs);
    }
    order->running = false;
    order->again_ms =
        mesh->now_ms + MSY_SERVE_ORDER_MS_MIN + order->scanned / MSY_SERVE_ORDER_RECORDS_PER_MS;
    channel->serve->unordered = false;
    return channel->serve->order_due ? order->again_ms : MSY_NEVER;
}

void msy_serve_ranks(struct msy_mesh *mesh, struct msy_store_txn *txn, struct msy_mesh_space *space)
{
    struct msy_ranks *ranks = &space->serve->ranks;
    msy_ranks_load(mesh, txn, space->number, ranks);
    mesh->serve->ranked = mesh->serve->ranked || ranks->count > 0;
}

enum msy_rank msy_serve_rank(struct msy_mesh *mesh, struct msy_store_txn *txn,
                             struct msy_mesh_space *space, meshsync_bytes body)
{
    struct msy_ranks *ranks = &space->serve->ranks;
    bool control = false;
    enum msy_rank rank = msy_rank_of(ranks, body, &control);
    if (!control && !ranks->stale) {
        return rank;
    }
    ranks->stale = true;
    msy_serve_ranks(mesh, txn, space);
    return msy_rank_of(ranks, body, &control);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Sends SNAPSHOT messages. They list only ids, because a certificate grows with the number of
 * devices and most peers already have it. */
#include "sync/serve_snapshots.h"

#include <stdlib.h>

#include "log/log.h"
#include "secure/crypto.h"
#include "sync/compare_restart.h"
#include "sync/serve.h"
#include "sync/serve_catch_up.h"
#include "sync/serve_push.h"
#include "wire/message_snapshot.h"

/* Advances to the next held snapshot, and gets its id. Returns E_END after the last. */
static meshsync_status snapshots_next(struct msy_pins *pins, struct msy_slot *slot,
                                      uint8_t id[MSY_CERT_ID_BYTES])
{
    meshsync_status status = MESHSYNC_OK;
    do {
        status = msy_pins_next_slot(pins, slot);
    } while (status == MESHSYNC_OK && !msy_slot_seals(slot));
    if (status == MESHSYNC_OK) {
        msy_cert_id(&msy_hasher_default, &slot->cert, id);
    }
    return status;
}

static int snapshots_order(const void *a, const void *b)
{
    return memcmp(a, b, MSY_CERT_ID_BYTES);
}

/* Collects the sorted ids of the held snapshots in mesh->scratch. */
static meshsync_status snapshots_read(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                      uint32_t space)
{
    struct msy_pins pins = {.txn = txn, .space = space};
    struct msy_buf *ids = &mesh->scratch;
    struct msy_slot slot;
    uint8_t id[MSY_CERT_ID_BYTES];
    meshsync_status status = MESHSYNC_OK;
    msy_buf_reset(ids);
    while (status == MESHSYNC_OK && ids->len < MSY_SNAPSHOT_IDS_MAX * sizeof id) {
        status = snapshots_next(&pins, &slot, id);
        if (status == MESHSYNC_OK && !msy_snapshot_ids_have(msy_buf_bytes(ids), id)) {
            status = msy_buf_append(ids, id, sizeof id);
        }
    }
    if (ids->len > 0) {
        qsort(ids->data, ids->len / sizeof id, sizeof id, snapshots_order);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status snapshots_put(struct msy_mesh_link *link, const struct msy_channel *channel,
                                     const struct msy_mesh_space *space, meshsync_bytes certificate)
{
    const struct msy_snapshot_message message = {
        .channel = channel->ours, .ids = msy_buf_bytes(&space->held), .certificate = certificate};
    return msy_message_put_snapshot(&link->plain, &message);
}

void msy_serve_snapshots_retry(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    space->serve->held_stale = true;
    msy_space_wake(mesh, space, &space->offers_at_ms, mesh->now_ms + mesh->keepalive_ms);
}

bool msy_serve_snapshots_are_stale(const struct msy_mesh_space *space)
{
    return space->serve->held_stale;
}

bool msy_serve_snapshots_refresh(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                 struct msy_mesh_space *space)
{
    uint32_t at = 0;
    struct msy_mesh_link *link = NULL;
    struct msy_channel *channel = NULL;
    meshsync_status status = snapshots_read(mesh, txn, space->number);
    space->serve->held_stale = false;
    if (status == MESHSYNC_OK &&
        msy_bytes_equal(msy_buf_bytes(&mesh->scratch), msy_buf_bytes(&space->held))) {
        return false;
    }
    if (status == MESHSYNC_OK) {
        msy_buf_reset(&space->held);
        status = msy_buf_append(&space->held, mesh->scratch.data, mesh->scratch.len);
    }
    if (status != MESHSYNC_OK) { /* Damage must not keep the space from syncing. */
        msy_mesh_fail(mesh, status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status);
        msy_serve_snapshots_retry(mesh, space);
        return false;
    }
    while ((channel = msy_channel_next(mesh, space->number, MSY_DIR_OUT, &at, &link)) != NULL) {
        msy_session_wrote(mesh, link, snapshots_put(link, channel, space, msy_bytes(NULL, 0)));
        msy_digest_restart(mesh, space, channel, msy_session_fence(mesh, link));
    }
    return true;
}

void msy_serve_snapshots_open(struct msy_mesh *mesh, struct msy_mesh_link *link,
                              const struct msy_channel *channel)
{
    const struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
    if (space != NULL && space->held.len > 0) {
        msy_session_wrote(mesh, link, snapshots_put(link, channel, space, msy_bytes(NULL, 0)));
    }
}

meshsync_status msy_serve_certificate(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                      const struct msy_channel *channel, const uint8_t id[32])
{
    const struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
    struct msy_pins pins = {.space = channel->space};
    struct msy_slot slot;
    uint8_t held[MSY_CERT_ID_BYTES];
    if (space == NULL || msy_session_backlog(link) > MSY_PUSH_OUT_BYTES_MAX) {
        return MESHSYNC_OK; /* The peer asks again. */
    }
    meshsync_status status = msy_store_begin(mesh->store, MSY_TXN_READ, &pins.txn);
    for (bool found = false; status == MESHSYNC_OK && !found;) {
        status = snapshots_next(&pins, &slot, held);
        found = status == MESHSYNC_OK && memcmp(held, id, sizeof held) == 0;
    }
    if (status == MESHSYNC_OK) {
        msy_serve_spend(mesh, link, slot.cert.bytes.len);
        status = snapshots_put(link, channel, space, slot.cert.bytes);
    }
    msy_store_abort(pins.txn);
    /* If the snapshot was released, the peer is about to get our new list. */
    return status == MESHSYNC_E_END || status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
}

void msy_serve_withhold(struct msy_mesh_space *space, bool withholds)
{
    space->serve->withholds = withholds;
}

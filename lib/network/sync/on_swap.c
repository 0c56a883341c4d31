/* SPDX-License-Identifier: Apache-2.0 */
/* Continues syncing after an installed copy has replaced a space. To peers, a swap looks like a
 * large commit. Here, everything that refers to the old copy's number or LSNs must be renewed. */
#include "sync/on_swap.h"

#include "log/log.h"
#include "sync/compare_acks.h"
#include "sync/compare_content_digest.h"
#include "sync/compare_vector_advertise.h"
#include "sync/fetch_image.h"
#include "sync/fetch_missing.h"
#include "sync/fetch_offers.h"
#include "sync/fetch_tags.h"
#include "sync/serve_catch_up.h"
#include "sync/serve_snapshots.h"

void msy_sync_load_space(struct msy_mesh *mesh, struct msy_store_txn *txn,
                         struct msy_mesh_space *space)
{
    (void)msy_serve_snapshots_refresh(mesh, txn, space);
    msy_offers_committed(mesh, txn, space);
    msy_fetch_tags_load(mesh, txn, space);
}

void msy_sync_snapshots(struct msy_mesh *mesh, const struct msy_mesh_event *event)
{
    struct msy_mesh_space *space = msy_space_find(mesh, event->space);
    struct msy_store_txn *txn = NULL;
    if (space == NULL) {
        return;
    }
    if (event->lsn_first != 0) { /* A resync with a member runs, or has ended. */
        msy_serve_withhold(space, event->lsn_last != 0);
        msy_offers_choose(mesh, space, event->device);
        return;
    }
    uint32_t at = 0;
    struct msy_mesh_link *link = NULL;
    /* A resync has withheld or left out changes. Only a new session can lower our vector. */
    if (event->lsn_last != 0) {
        msy_serve_withhold(space, false);
    }
    while (event->lsn_last != 0 &&
           msy_channel_next(mesh, space->number, MSY_DIR_OUT, &at, &link) != NULL) {
        msy_mesh_link_close(mesh, link, MESHSYNC_E_BUSY, "a space was resynced");
    }
    const meshsync_status status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    if (status == MESHSYNC_OK) {
        msy_sync_load_space(mesh, txn, space);
    } else {
        msy_serve_snapshots_retry(mesh, space);
    }
    msy_store_abort(txn);
    msy_mesh_fail(mesh, status);
    msy_offers_repeat(mesh, space, MSY_ANSWERS_OPEN);
}

void msy_sync_swapped(struct msy_mesh *mesh, struct msy_store_txn *txn,
                      struct msy_mesh_space *space, uint32_t number)
{
    const uint32_t old = space->number;
    msy_mesh_log(mesh, MSY_LOG_INFO, NULL, space->number, "installed a snapshot of space %u",
                 space->first);
    msy_space_renumber(mesh, space, number);
    space->stale = true;
    msy_mesh_fail(mesh, msy_space_vector(mesh, txn, space));
    msy_mesh_fail(mesh, msy_acks_swapped(mesh, txn, old, number));
    msy_sync_load_space(mesh, txn, space);
    msy_fetch_image_installed(mesh, space);
    msy_offers_repeat(mesh, space, MSY_ANSWERS_OPEN | MSY_ANSWER_BIT(SKIPPED));
    msy_want_swapped(mesh, space, old);
    msy_serve_swapped(mesh, txn, space);
    msy_digest_swapped(mesh, space);
    msy_advertise_all(mesh, space);
    msy_space_wake(mesh, space, &space->recheck_at_ms, mesh->now_ms);
    mesh->acked = true;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Asks a peer that pushes duplicates to stop pushing that device's changes (the PRUNE message).
 * Tracks these requests for each channel. */
#include "sync/fetch_prune.h"

#include <string.h>

#include "peer/peer.h"
#include "sync/fetch.h"

/* Minimum interval between PRUNE messages to one peer for the same device. */
#define MSY_PRUNE_MS 1000u

void msy_prune_ask(struct msy_mesh *mesh, struct msy_store_txn *txn, struct msy_mesh_link *link,
                   struct msy_channel *channel, const struct msy_actor *actor)
{
    uint8_t device[1][MSY_DEVICE_BYTES];
    struct msy_epoch epoch;
    uint64_t asked_ms = 0;
    if (msy_history_epoch(txn, channel->space, actor, &epoch) != MESHSYNC_OK) {
        return; /* The device is not known yet; a later duplicate will trigger the PRUNE. */
    }
    memcpy(device[0], epoch.device, sizeof device[0]);
    if (msy_pruned_has(&channel->fetch->pruned, device[0], &asked_ms) &&
        mesh->now_ms - asked_ms < MSY_PRUNE_MS) {
        return;
    }
    msy_pruned_add(mesh, &channel->fetch->pruned, device[0]);
    msy_mesh_log(mesh, MSY_LOG_DEBUG, link, channel->space,
                 "link %u: prune %02x%02x%02x%02x in space %u", link->number, device[0][0],
                 device[0][1], device[0][2], device[0][3], channel->space);
    msy_session_wrote(mesh, link,
                      msy_message_put_hashes(&link->plain, MSY_MESSAGE_PRUNE, channel->ours,
                                             (const uint8_t(*)[32])device, 1));
}

bool msy_prune_expects_push(struct msy_mesh *mesh, struct msy_store_txn *txn,
                            const struct msy_mesh_space *space, const struct msy_tip *tip)
{
    uint32_t at = 0;
    struct msy_epoch epoch;
    struct msy_mesh_link *link = NULL;
    const struct msy_channel *channel = NULL;
    if (msy_history_epoch(txn, space->number, &tip->actor, &epoch) != MESHSYNC_OK) {
        return true; /* The device is unknown, so we cannot have asked any peer to stop pushing its
                        changes. */
    }
    while ((channel = msy_channel_next(mesh, space->number, MSY_DIR_IN, &at, &link)) != NULL) {
        if (!msy_pruned_has(&channel->fetch->pruned, epoch.device, NULL)) {
            return true;
        }
    }
    return false;
}

void msy_prune_end(struct msy_store_txn *txn, struct msy_channel *channel,
                   const struct msy_tip *tip)
{
    struct msy_epoch epoch;
    if (channel->fetch->pruned.count > 0 &&
        msy_history_epoch(txn, channel->space, &tip->actor, &epoch) == MESHSYNC_OK) {
        msy_pruned_drop(&channel->fetch->pruned, epoch.device);
    }
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Sends and receives INCOMPLETE, and reports synced peers to the replica after a gap. */
#include "sync/catch_up.h"

#include "sync/compare_vector_advertise.h"
#include "sync/fetch_missing.h"
#include "sync/fetch_repair.h"

void msy_catch_up_advertise(struct msy_mesh *mesh, struct msy_mesh_link *link,
                            struct msy_channel *channel)
{
    const struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
    if (space != NULL && link->state == MSY_LINK_LIVE &&
        channel->told_incomplete != space->incomplete) {
        const uint64_t numbers[] = {channel->ours, space->incomplete ? 1 : 0};
        channel->told_incomplete = space->incomplete;
        msy_session_wrote(
            mesh, link, msy_message_put_numbers(&link->plain, MSY_MESSAGE_INCOMPLETE, numbers, 2));
    }
}

meshsync_status msy_catch_up_load(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                  struct msy_mesh_space *space)
{
    struct msy_history_gap gap;
    struct msy_mesh_link *link = NULL;
    struct msy_channel *channel = NULL;
    uint32_t at = 0;
    struct msy_unproven unproven;
    meshsync_status status = msy_unproven_read(txn, space->id, &unproven);
    if (status == MESHSYNC_OK) {
        space->unproven_lsn = unproven.space == space->number ? unproven.first : 0;
        msy_fetch_repair_unproven(mesh, space);
        status = msy_gap_read(txn, space->id, &gap);
        space->had_loss = msy_gap_is_loss(&gap);
    }
    if (status != MESHSYNC_OK || space->incomplete == msy_gap_is_open(&gap)) {
        return status;
    }
    space->incomplete = !space->incomplete;
    if (!space->incomplete) { /* A peer must first know of the changes that closed the gap. */
        msy_advertise_notes(mesh, space);
    }
    while ((channel = msy_channel_next(mesh, space->number, MSY_DIR_OUT, &at, &link)) != NULL) {
        if (msy_want_is_synced(
                channel)) { /* The space was left and joined again between two loads. */
            msy_catch_up_synced(mesh, space, link, channel);
        }
        msy_catch_up_advertise(mesh, link, channel);
    }
    return MESHSYNC_OK;
}

meshsync_status msy_catch_up_on_incomplete(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                           meshsync_bytes content)
{
    uint64_t numbers[2];
    struct msy_channel *channel = NULL;
    const meshsync_status status = msy_message_get_numbers(content, numbers, 2)
                                       ? msy_channel_slot(link, numbers[0], MSY_DIR_ANY, &channel)
                                       : MESHSYNC_E_PROTOCOL;
    const struct msy_mesh_space *space =
        channel != NULL ? msy_space_find(mesh, channel->space) : NULL;
    if (space != NULL) {
        const bool closed = channel->peer_incomplete && numbers[1] == 0;
        channel->peer_incomplete = numbers[1] != 0;
        if (closed && msy_want_is_synced(channel)) {
            msy_catch_up_synced(mesh, space, link, channel);
        }
    }
    return status;
}

void msy_catch_up_synced(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                         const struct msy_mesh_link *link, struct msy_channel *channel)
{
    struct msy_gap_report report = {.route = MESHSYNC_ROUTE_PEER,
                                    .source = channel->peer_incomplete ? MSY_SOURCE_INCOMPLETE
                                                                       : MSY_SOURCE_COMPLETE};
    msy_fetch_repair_unproven(mesh, space);
    const bool due =
        space->incomplete || (space->had_loss && !channel->reported && space->unproven_lsn == 0);
    uint8_t *bytes = due && !channel->read_key ? msy_effect_alloc(mesh, sizeof report) : NULL;
    struct msy_mesh_effect *effect = bytes != NULL ? msy_effect_add(mesh, MSY_MESH_REMEMBER) : NULL;
    if (effect != NULL) {
        channel->reported = !space->incomplete;
        memcpy(report.device, link->device, sizeof report.device);
        memcpy(bytes, &report, sizeof report);
        effect->load = MSY_MESH_LOAD_CAUGHT_UP;
        effect->space = space->number;
        effect->bytes = msy_bytes(bytes, sizeof report);
    }
}

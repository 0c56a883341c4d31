/* SPDX-License-Identifier: Apache-2.0 */
/* Implements sync/fetch_state.h. */
#include "sync/fetch_state.h"

#include <string.h>

#include "base/dynamic_array.h"
#include "sync/fetch_missing.h"

static int offer_order(const void *item, const void *key)
{
    return memcmp(((const struct msy_offer *)item)->id, key, MSY_CERT_ID_BYTES);
}

bool msy_offers_position(const struct msy_fetch_space *fetch, const uint8_t *id, uint32_t *at)
{
    return msy_array_find(fetch->offers, fetch->offers_count, sizeof *fetch->offers, id,
                          offer_order, at);
}

struct msy_offer *msy_offers_find(const struct msy_mesh_space *space, const uint8_t id[32])
{
    uint32_t at = 0;
    return msy_offers_position(space->fetch, id, &at) ? &space->fetch->offers[at] : NULL;
}

uint32_t msy_offers_answers(const struct msy_mesh_space *space, const struct msy_channel *channel)
{
    const struct msy_buf *ids = &channel->fetch->held;
    uint32_t answers = 0;
    for (size_t i = 0; i < ids->len && space->fetch->offers_count > 0; i += MSY_CERT_ID_BYTES) {
        const struct msy_offer *offer = msy_offers_find(space, ids->data + i);
        answers |= offer != NULL ? 1u << offer->answer : 0;
    }
    return answers;
}

bool msy_fetch_image_is_pending(const struct msy_mesh_space *space)
{
    return space->fetch->download.state >= MSY_DOWNLOAD_RECEIVING;
}

void msy_gap_clear(struct msy_channel *channel)
{
    channel->fetch->gap = (struct msy_gap){.count = 0};
}

uint64_t msy_fetch_stall_ms(const struct msy_mesh *mesh, const struct msy_mesh_link *link,
                            const struct msy_channel *channel)
{
    /* While the replica is writing earlier batches, the peer may be waiting for credit. */
    const uint64_t moved_ms =
        channel->fetch->in_flight > 0 ? mesh->now_ms : channel->fetch->progress_ms;
    const uint64_t bytes_ms =
        link->partial_ms != 0 ? link->heard_ms + MSY_WANT_PARTIAL_MS : link->moved_ms;
    return (moved_ms > bytes_ms ? moved_ms : bytes_ms) + MSY_WANT_PROGRESS_MS +
           msy_min_u64(2 * link->fetch->rtt_ms, MSY_WANT_BACKOFF_MS_MAX);
}

uint64_t msy_gap_ask_ms(const struct msy_mesh *mesh, const struct msy_mesh_space *space,
                        const struct msy_channel *channel)
{
    if (channel->fetch->gap.count > 0 && msy_fetch_image_is_pending(space)) {
        return mesh->now_ms + MSY_WANT_BACKOFF_MS_MAX; /* The swap wakes all requests. */
    }
    return channel->fetch->gap.again_ms;
}

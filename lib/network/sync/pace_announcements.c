/* SPDX-License-Identifier: Apache-2.0 */
/* Estimates link throughput and the rate of changes, and derives the NOTE intervals from them. */
#include "sync/pace_announcements.h"

#include "peer/peer.h"
#include "sync/compare_vector_advertise.h"
#include "sync/pace.h"

/* NOTE messages are batched for 1 ms longer per this many changes per second. */
#define MSY_NOTE_CHANGES_PER_MS 500u
/* Upper limit of the NOTE batching time at high rates of changes. */
#define MSY_NOTE_BUSY_MS_MAX 40u
/* Upper limit of the interval between NOTEs on a slow link. */
#define MSY_NOTE_SLOW_MS_MAX 500u
/* Estimated fixed size of a NOTE, used to compute its transmission time. */
#define MSY_NOTE_BYTES 60u
/* Estimated size of each tip in a NOTE. */
#define MSY_NOTE_TIP_BYTES 36u
/* Interval between NOTEs on a metered link. */
#define MSY_METERED_NOTE_MS 10000u
/* Minimum duration of one throughput sample of a link. */
#define MSY_FLOW_MS_MIN 200u
/* Minimum number of bytes in one throughput sample. */
#define MSY_FLOW_BYTES_MIN 16384u

enum { PACE_MS_PER_S = 1000, PACE_US_PER_MS = 1000 };

void msy_flow_begin(struct msy_flow *flow, uint64_t now_ms)
{
    flow->since_ms = now_ms;
    flow->bytes = 0;
}

void msy_flow_count(struct msy_flow *flow, uint64_t bytes, uint64_t now_ms)
{
    uint64_t passed_ms = now_ms - flow->since_ms;
    flow->bytes += bytes;
    if (flow->since_ms == 0 || passed_ms < MSY_FLOW_MS_MIN || flow->bytes < MSY_FLOW_BYTES_MIN) {
        return;
    }
    uint64_t sample = flow->bytes * PACE_MS_PER_S / passed_ms;
    flow->bytes_per_s = flow->bytes_per_s == 0 ? sample : (3 * flow->bytes_per_s + sample) / 4;
    msy_flow_begin(flow, now_ms);
}

void msy_pace_noted(struct msy_mesh_space *space, uint64_t passed_ms)
{
    uint64_t per_s = space->pace->fresh_changes * PACE_MS_PER_S / (passed_ms > 0 ? passed_ms : 1);
    space->pace->changes_per_s = (3 * space->pace->changes_per_s + per_s) / 4;
    space->pace->fresh_changes = 0;
    space->pace->pace_ms = msy_min_u64(space->pace->changes_per_s / MSY_NOTE_CHANGES_PER_MS,
                                       MSY_NOTE_BUSY_MS_MAX - MSY_NOTE_MS);
}

void msy_pace_changed(struct msy_mesh_space *space)
{
    space->pace->fresh_changes += 1;
}

uint64_t msy_pace_batch_ms(const struct msy_mesh_space *space)
{
    return space->pace->pace_ms;
}

uint64_t msy_pace_note_ms(const struct msy_mesh *mesh, const struct msy_mesh_link *link,
                          uint32_t tips)
{
    /* The interval is an eighth of a round trip. It is longer if NOTE messages would otherwise use
     * more than 2% of the link's throughput. */
    uint64_t ms = link->rtt_us / PACE_US_PER_MS / 8;
    uint64_t bytes = MSY_NOTE_BYTES + (uint64_t)tips * MSY_NOTE_TIP_BYTES;
    if (msy_link_is_metered(mesh, link)) {
        return MSY_METERED_NOTE_MS;
    }
    if (link->flow_out.bytes_per_s > 0) {
        uint64_t takes_ms = bytes * 50 * PACE_MS_PER_S / link->flow_out.bytes_per_s;
        ms = takes_ms > ms ? takes_ms : ms;
    }
    return msy_min_u64(ms, MSY_NOTE_SLOW_MS_MAX);
}

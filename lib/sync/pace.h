/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state of pacing: when we send, and how fast. The files pace_*.c own it.
 */
#ifndef MSY_SYNC_PACE_H
#define MSY_SYNC_PACE_H

#include "peer/peer.h"
#include "sync/pace_metered.h"

struct msy_pace_link {
    struct msy_pace_metered terms;
};

struct msy_pace_space {
    uint64_t fresh_changes; /* Changes since the last notes. */
    uint64_t changes_per_s; /* On average. */
    uint64_t pace_ms;       /* Extra time for which notes are gathered. */
};

struct msy_pace {
    struct msy_pace_round round;
};

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* Measures the quantities that a node's forecasts are based on. */
#ifndef MSY_NODE_ACTIVITY_H
#define MSY_NODE_ACTIVITY_H

#include <meshsync/outlook.h>

#include "node/common.h"

struct msy_activity {
    uint64_t at_ms; /* Monotonic time. */
    /* The counter behind each rate, and the backlog, which may be MESHSYNC_OUTLOOK_UNKNOWN. */
    uint64_t totals[MESHSYNC_SERIES_COUNT];
    uint64_t movable; /* The part of the backlog that a sync round could transfer now. */
    bool uncounted;   /* A relay, or the peer of a joining device, may have more. */
    bool metered;
    uint32_t spaces;
};

meshsync_status msy_activity_measure(meshsync_node *node, struct msy_activity *activity);
/* Adds the size of the files, which only a sample needs. */
void msy_activity_measure_files(meshsync_node *node, struct msy_activity *activity);
/* Computes one sample of each series from two measurements. */
void msy_activity_sample(const struct msy_activity *before, const struct msy_activity *now,
                         float values[MESHSYNC_SERIES_COUNT]);
/* Sets the free space and, from the trends, the times until it is used up. */
meshsync_status msy_activity_forecast(meshsync_node *node, meshsync_outlook *outlook);

#endif

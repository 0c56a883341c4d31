/* SPDX-License-Identifier: Apache-2.0 */
/* Spreads independent items over threads. Each thread is a *lane*, with working memory of its own.
 */
#ifndef MSY_PATCH_LANES_H
#define MSY_PATCH_LANES_H

#include "base/alloc.h"

enum { MSY_LANES_MAX = 8 }; /* Beyond this, one thread cannot hash and write what they decode. */

/* Returns the number of lanes for a caller's `threads`, where 0 means all cores. */
uint32_t msy_lanes_count(const struct msy_alloc *alloc, uint32_t threads);

typedef void (*msy_lane_fn)(void *user, uint32_t lane, uint32_t item);
/* Runs each item once, and waits for all. Lane 0 is the calling thread, and runs item 0 first. If a
 * thread cannot start, the others do its work. */
void msy_lanes_run(uint32_t lanes, uint32_t items, msy_lane_fn run, void *user);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* Starts threads for each batch. A batch takes milliseconds, so a pool would save nothing. */
#include "patch/lanes.h"

#include <sched.h>
#include <stdatomic.h>

#include "system/thread.h"

/* Under a memory limit, the lanes together take about a quarter of it. */
enum { LANES_LIMIT_BYTES = 96 << 20 };

uint32_t msy_lanes_count(const struct msy_alloc *alloc, uint32_t threads)
{
    cpu_set_t cores;
    size_t count = threads;
    if (count == 0 && sched_getaffinity(0, sizeof cores, &cores) == 0) {
        count = (size_t)CPU_COUNT(&cores);
    }
    if (alloc->bytes_max != 0 && count > alloc->bytes_max / LANES_LIMIT_BYTES) {
        count = alloc->bytes_max / LANES_LIMIT_BYTES;
    }
    return count == 0 ? 1 : count > MSY_LANES_MAX ? MSY_LANES_MAX : (uint32_t)count;
}

struct lanes_batch {
    msy_lane_fn run;
    void *user;
    uint32_t items;
    atomic_uint next_lane, next_item;
};

static void lanes_drain(struct lanes_batch *batch, uint32_t lane)
{
    for (;;) {
        const uint32_t item = atomic_fetch_add(&batch->next_item, 1);
        if (item >= batch->items) {
            return;
        }
        batch->run(batch->user, lane, item);
    }
}

static void *lanes_main(void *user)
{
    struct lanes_batch *batch = user;
    lanes_drain(batch, atomic_fetch_add(&batch->next_lane, 1));
    return NULL;
}

void msy_lanes_run(uint32_t lanes, uint32_t items, msy_lane_fn run, void *user)
{
    struct lanes_batch batch = {run, user, items, 1, 1};
    pthread_t threads[MSY_LANES_MAX];
    uint32_t started = 0;
    for (; started + 1 < lanes && started + 1 < items; started++) {
        const meshsync_status status =
            msy_thread_start(&threads[started], "meshsync-patch", false, lanes_main, &batch, NULL);
        if (status != MESHSYNC_OK) {
            break;
        }
    }
    if (items > 0) {
        run(user, 0, 0);
    }
    lanes_drain(&batch, 0);
    for (uint32_t i = 0; i < started; i++) {
        (void)pthread_join(threads[i], NULL);
    }
}

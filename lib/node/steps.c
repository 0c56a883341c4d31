/* SPDX-License-Identifier: Apache-2.0 */
#include "node/steps.h"

#include <time.h>

#include "system/clock.h"

enum { STEPS_ROWS_SHARE = 2, STEPS_REST_TIMES = 12, STEPS_REST_US_MAX = 100000 };
enum { STEPS_ALONE_US = 1000000, STEPS_ALONE_TIMES = 8 };
enum { STEPS_ROWS_US_MIN = 100, STEPS_ROWS_US_MAX = 10000 };

/* In a simulation time stands still, so that one step does everything. */
static uint64_t steps_now_us(const meshsync_node *node)
{
    return node->simulation != NULL ? msy_node_mono_ms(node) * 1000 : msy_clock_mono_us();
}

static bool steps_enough(struct msy_replica_brake *brake)
{
    struct msy_steps *steps = (struct msy_steps *)brake;
    uint64_t now_us = steps_now_us(steps->node);
    steps->from_us = steps->from_us == 0 ? now_us : steps->from_us;
    return now_us - steps->from_us >= steps->rows_us;
}

static uint64_t steps_changes(meshsync_node *node)
{
    struct msy_replica_stats stats;
    msy_writer_get_stats(&node->writer, &stats);
    return stats.changes_local + stats.changes_in;
}

void msy_steps_init(struct msy_steps *steps, meshsync_node *node)
{
    *steps = (struct msy_steps){.brake = {steps_enough},
                                .node = node,
                                .rows_us = STEPS_ROWS_US_MIN,
                                .changes = steps_changes(node)};
}

void msy_steps_begin(struct msy_steps *steps)
{
    steps->start_us = steps_now_us(steps->node);
    steps->from_us = 0;
}

void msy_steps_end(struct msy_steps *steps)
{
    uint64_t now_us = steps_now_us(steps->node);
    uint64_t took_us = now_us - steps->start_us;
    uint64_t changes = steps_changes(steps->node);
    uint64_t rows_us = (took_us > steps->rows_us ? took_us - steps->rows_us : 0) / STEPS_ROWS_SHARE;
    if (changes != steps->changes) {
        uint64_t rest_us = took_us * STEPS_REST_TIMES;
        struct timespec rest =
            msy_clock_timespec_us(rest_us < STEPS_REST_US_MAX ? rest_us : STEPS_REST_US_MAX);
        steps->changes = changes;
        steps->alone_us = now_us;
        (void)nanosleep(&rest, NULL); /* A shorter rest does no harm. */
    } else if (now_us - steps->alone_us >= STEPS_ALONE_US) {
        rows_us *= STEPS_ALONE_TIMES;
    }
    /* On a full disk a step needs the room that earlier ones made, so steps grow slowly. */
    rows_us = rows_us < 2 * steps->rows_us ? rows_us : 2 * steps->rows_us;
    rows_us = rows_us < STEPS_ROWS_US_MAX ? rows_us : STEPS_ROWS_US_MAX;
    steps->rows_us = rows_us > STEPS_ROWS_US_MIN ? rows_us : STEPS_ROWS_US_MIN;
}

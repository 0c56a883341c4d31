/* SPDX-License-Identifier: Apache-2.0 */
#include "node/steps.h"

#include <time.h>

#include "system/clock.h"

enum { STEPS_ROWS_SHARE = 2, STEPS_REST_TIMES = 12, STEPS_REST_US_MAX = 100000 };
/* Commits follow each other closely when there is one between two looks. */
enum { STEPS_REST_CHANGES = 400, STEPS_LOOK_US = 1000 };
enum { STEPS_ALONE_US = 1000000, STEPS_ALONE_TIMES = 8 };
enum { STEPS_ROWS_US_MIN = 100, STEPS_ROWS_US_MAX = 10000, STEPS_SHORTER_SHARE = 4 };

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

enum msy_rest_state msy_rest_state(const struct msy_rest *rest)
{
    const bool close = rest->changes >= rest->us / STEPS_LOOK_US;
    if (rest->us >= STEPS_REST_US_MAX || (rest->us >= rest->step_us * STEPS_REST_TIMES &&
                                          (!close || rest->changes >= STEPS_REST_CHANGES))) {
        return MSY_REST_OVER;
    }
    return rest->step_ops > 0 && 2 * rest->ops >= rest->step_ops ? MSY_REST_BEHIND
                                                                 : MSY_REST_GOES_ON;
}

/* In a simulation a step takes no time, and so does its rest. */
static void steps_rest(const struct msy_steps *steps, struct msy_rest *rest)
{
    const struct timespec look = msy_clock_timespec_us(STEPS_LOOK_US);
    const uint64_t from_us = msy_clock_mono_us();
    struct msy_replica_stats from;
    struct msy_replica_stats now;
    msy_writer_get_stats(&steps->node->writer, &from);
    while (msy_rest_state(rest) == MSY_REST_GOES_ON) {
        (void)nanosleep(&look, NULL); /* A shorter one does no harm. */
        msy_writer_get_stats(&steps->node->writer, &now);
        rest->us = msy_clock_mono_us() - from_us;
        rest->changes = now.changes_local + now.changes_in - from.changes_local - from.changes_in;
        rest->ops = now.ops_local + now.ops_in - from.ops_local - from.ops_in;
    }
}

/* How long a step is at the least after a rest. One that has fallen behind may take as long as a
 * commit of the others does. */
static uint64_t steps_least_us(const struct msy_steps *steps, const struct msy_rest *rest)
{
    if (msy_rest_state(rest) != MSY_REST_BEHIND) { /* Slowly, or each other step would be behind. */
        return steps->rows_us - steps->rows_us / STEPS_SHORTER_SHARE;
    }
    const uint64_t commit_us = rest->changes > 0 ? rest->us / rest->changes : 0;
    return commit_us > STEPS_ROWS_US_MAX ? commit_us : STEPS_ROWS_US_MAX;
}

void msy_steps_end(struct msy_steps *steps, uint64_t ops)
{
    uint64_t now_us = steps_now_us(steps->node);
    uint64_t took_us = now_us - steps->start_us;
    uint64_t changes = steps_changes(steps->node);
    uint64_t rows_us = (took_us > steps->rows_us ? took_us - steps->rows_us : 0) / STEPS_ROWS_SHARE;
    uint64_t least_us = 0;
    if (changes != steps->changes) {
        struct msy_rest rest = {.step_us = took_us, .step_ops = ops};
        steps_rest(steps, &rest);
        least_us = steps_least_us(steps, &rest);
        steps->changes = changes;
        steps->alone_us = now_us;
    } else if (now_us - steps->alone_us >= STEPS_ALONE_US) {
        rows_us *= STEPS_ALONE_TIMES;
    }
    rows_us = rows_us < STEPS_ROWS_US_MAX ? rows_us : STEPS_ROWS_US_MAX;
    rows_us = rows_us > least_us ? rows_us : least_us;
    /* On a full disk a step needs the room that earlier ones made, so steps grow slowly. */
    rows_us = rows_us < 2 * steps->rows_us ? rows_us : 2 * steps->rows_us;
    steps->rows_us = rows_us > STEPS_ROWS_US_MIN ? rows_us : STEPS_ROWS_US_MIN;
}

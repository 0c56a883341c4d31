/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the length of each step of a long-running operation, and of the pause after it.
 * maintenance_throttle.h describes the policy. */
#include "node/maintenance_throttle.h"

#include <time.h>

#include "system/clock.h"

enum { THROTTLE_ROWS_SHARE = 2, THROTTLE_PAUSE_TIMES = 12, THROTTLE_PAUSE_US_MAX = 100000 };
/* Commits by other callers count as frequent if at least one arrives every THROTTLE_POLL_US
 * microseconds. If they are frequent, the pause between maintenance steps lasts until
 * THROTTLE_PAUSE_CHANGES commits have been made. */
enum { THROTTLE_PAUSE_CHANGES = 400, THROTTLE_POLL_US = 1000 };
enum { THROTTLE_IDLE_US = 1000000, THROTTLE_IDLE_TIMES = 8 };
/* A step should block commits for at most 10 ms, and its last piece of work can take 6 ms. */
enum { THROTTLE_ROWS_US_MIN = 100, THROTTLE_ROWS_US_MAX = 2500, THROTTLE_SHORTER_SHARE = 4 };
/* Writes are counted in parts of the store's size. Pauses end after the first part, or after a
 * quarter of a small store. Its parts are larger, because growth harms it less than long steps. */
enum { THROTTLE_PARTS = 16, THROTTLE_PART_BYTES_MIN = 4 << 20, THROTTLE_HURRY_US = 4000 };
enum { THROTTLE_OUTRUN_TIMES_MAX = 8, THROTTLE_OUTRUN_US_MAX = 4000000 };

/* Returns the monotonic time in microseconds. Simulated time does not advance during a call, so in
 * a simulation a step never reaches its time limit. */
static uint64_t throttle_now_us(const meshsync_node *node)
{
    return node->simulation != NULL ? msy_node_mono_ms(node) * 1000 : msy_clock_mono_us();
}

static bool throttle_enough(struct msy_replica_limiter *brake)
{
    struct msy_throttle *steps = (struct msy_throttle *)brake;
    uint64_t now_us = throttle_now_us(steps->node);
    steps->from_us = steps->from_us == 0 ? now_us : steps->from_us;
    return now_us - steps->from_us >= steps->rows_us;
}

static uint64_t throttle_changes(meshsync_node *node)
{
    struct msy_replica_stats stats;
    msy_writer_get_stats(&node->writer, &stats);
    return stats.changes_local + stats.changes_in;
}

void msy_throttle_init(struct msy_throttle *steps, meshsync_node *node)
{
    *steps = (struct msy_throttle){.brake = {throttle_enough},
                                   .node = node,
                                   .rows_us = THROTTLE_ROWS_US_MIN,
                                   .changes = throttle_changes(node)};
}

static uint64_t throttle_bytes(meshsync_node *node)
{
    struct msy_replica_stats stats;
    msy_writer_get_stats(&node->writer, &stats);
    return stats.changes_bytes;
}

void msy_throttle_keep_up(struct msy_throttle *steps)
{
    struct msy_store_stats stats;
    steps->store_bytes =
        msy_store_get_usage(steps->node->store, &stats) == MESHSYNC_OK ? stats.used_bytes : 1;
    steps->changes_bytes = throttle_bytes(steps->node);
}

uint64_t msy_throttle_hurry_us(uint64_t store_bytes, uint64_t written_bytes, uint64_t others_us)
{
    const uint64_t part = store_bytes / THROTTLE_PARTS;
    uint64_t parts =
        written_bytes / (part > THROTTLE_PART_BYTES_MIN ? part : THROTTLE_PART_BYTES_MIN);
    if (store_bytes == 0 || (parts == 0 && written_bytes < store_bytes / 4)) {
        return 0;
    }
    const uint64_t times = parts < THROTTLE_PARTS / 2 ? 0 : parts - THROTTLE_PARTS / 2 + 1;
    uint64_t us =
        others_us * (times < THROTTLE_OUTRUN_TIMES_MAX ? times : THROTTLE_OUTRUN_TIMES_MAX);
    us = us < THROTTLE_OUTRUN_US_MAX ? us : THROTTLE_OUTRUN_US_MAX;
    return us > THROTTLE_HURRY_US ? us : THROTTLE_HURRY_US;
}

void msy_throttle_begin(struct msy_throttle *steps)
{
    steps->start_us = throttle_now_us(steps->node);
    steps->from_us = 0;
}

enum msy_pause_state msy_pause_state(const struct msy_pause *rest)
{
    const bool frequent = rest->changes >= rest->us / THROTTLE_POLL_US;
    if (rest->us >= THROTTLE_PAUSE_US_MAX ||
        (rest->us >= rest->step_us * THROTTLE_PAUSE_TIMES &&
         (!frequent || rest->changes >= THROTTLE_PAUSE_CHANGES))) {
        return MSY_PAUSE_OVER;
    }
    return rest->step_ops > 0 && 2 * rest->ops >= rest->step_ops ? MSY_PAUSE_BEHIND
                                                                 : MSY_PAUSE_CONTINUE;
}

/* Pauses after a step. In a simulation a step takes no time, so there is no pause. */
static void throttle_pause(const struct msy_throttle *steps, struct msy_pause *rest)
{
    const struct timespec interval = msy_clock_timespec_us(THROTTLE_POLL_US);
    const uint64_t from_us = msy_clock_mono_us();
    struct msy_replica_stats from;
    struct msy_replica_stats now;
    msy_writer_get_stats(&steps->node->writer, &from);
    while (msy_pause_state(rest) == MSY_PAUSE_CONTINUE) {
        (void)nanosleep(&interval, NULL); /* An interrupted sleep does no harm. */
        msy_writer_get_stats(&steps->node->writer, &now);
        rest->us = msy_clock_mono_us() - from_us;
        rest->changes = now.changes_local + now.changes_in - from.changes_local - from.changes_in;
        rest->ops = now.ops_local + now.ops_in - from.ops_local - from.ops_in;
    }
}

uint64_t msy_pause_next_step_us(const struct msy_pause *rest, uint64_t rows_us)
{
    /* Steps shrink gradually. After an abrupt cut, maintenance would fall behind again. */
    const uint64_t shorter_us = rows_us - rows_us / THROTTLE_SHORTER_SHARE;
    return msy_pause_state(rest) == MSY_PAUSE_BEHIND ? THROTTLE_ROWS_US_MAX : shorter_us;
}

void msy_throttle_end(struct msy_throttle *steps, uint64_t ops)
{
    uint64_t now_us = throttle_now_us(steps->node);
    uint64_t took_us = now_us - steps->start_us;
    uint64_t changes = throttle_changes(steps->node);
    const uint64_t others_us = took_us > steps->rows_us ? took_us - steps->rows_us : 0;
    const uint64_t written = throttle_bytes(steps->node) - steps->changes_bytes;
    uint64_t rows_us = others_us / THROTTLE_ROWS_SHARE;
    uint64_t min_us = msy_throttle_hurry_us(steps->store_bytes, written,
                                            changes != steps->changes ? others_us : 0);
    const bool outrun = min_us > THROTTLE_HURRY_US;
    if (changes != steps->changes) {
        struct msy_pause rest = {.step_us = took_us, .step_ops = ops};
        if (min_us == 0) {
            throttle_pause(steps, &rest);
            min_us = msy_pause_next_step_us(&rest, steps->rows_us);
        }
        steps->changes = changes;
        steps->idle_since_us = now_us;
    } else if (now_us - steps->idle_since_us >= THROTTLE_IDLE_US) {
        rows_us *= THROTTLE_IDLE_TIMES;
    }
    rows_us = rows_us < THROTTLE_ROWS_US_MAX ? rows_us : THROTTLE_ROWS_US_MAX;
    rows_us = rows_us > min_us ? rows_us : min_us;
    /* At most double the step's duration. On a full disk, a step can use only the space that
     * earlier steps have freed. */
    rows_us = outrun || rows_us < 2 * steps->rows_us ? rows_us : 2 * steps->rows_us;
    steps->rows_us = rows_us > THROTTLE_ROWS_US_MIN ? rows_us : THROTTLE_ROWS_US_MIN;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* The end of a wait for peers: a fixed time, or one that the progress of transfers postpones. */
#ifndef MSY_BASE_DEADLINE_H
#define MSY_BASE_DEADLINE_H

#include <stdint.h>

#include <meshsync/stats.h>
#include <meshsync/sync.h>

/* The timeout of a wait for which the user gave none. */
#define MSY_DEFAULT_TIMEOUT (MESHSYNC_WHILE_MOVING + 30000)

struct msy_deadline {
    uint64_t at_ms;    /* Monotonic. */
    uint64_t stall_ms; /* The longest time without progress, or 0 if at_ms is fixed. */
};

/* `timeout_ms` may include MESHSYNC_WHILE_MOVING. */
static inline struct msy_deadline msy_deadline_of(uint64_t now_ms, uint64_t timeout_ms)
{
    if (timeout_ms >> 32 == MESHSYNC_WHILE_MOVING >> 32) {
        return (struct msy_deadline){now_ms + (uint32_t)timeout_ms, (uint32_t)timeout_ms};
    }
    return (struct msy_deadline){
        timeout_ms < UINT64_MAX - now_ms ? now_ms + timeout_ms : UINT64_MAX, 0};
}

/* Postpones the deadline. `idle_ms` is meshsync_stats.transfer_idle_ms. */
static inline void msy_deadline_renew(struct msy_deadline *deadline, uint64_t now_ms,
                                      uint64_t idle_ms)
{
    if (idle_ms != 0 && idle_ms < deadline->stall_ms &&
        now_ms + deadline->stall_ms - idle_ms > deadline->at_ms) {
        deadline->at_ms = now_ms + deadline->stall_ms - idle_ms;
    }
}

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* Wakes many threads with one system call. With a semaphore for each thread, waking would take one
 * call per thread. Each woken thread checks whether its own result has arrived. */
#ifndef MSY_NODE_WAKEUP_H
#define MSY_NODE_WAKEUP_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct msy_wakeup {
    _Atomic uint32_t count; /* The futex word. Zeroed memory is valid. */
};

/* Waits until *done is true. The thread that sets *done must then call msy_wakeup_signal(), and
 * *wakeup must exist until that call returns. A waiting thread does not touch *wakeup once *done is
 * true. */
void msy_wakeup_wait(struct msy_wakeup *wakeup, const atomic_bool *done);
void msy_wakeup_signal(struct msy_wakeup *wakeup);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the shared wakeup with a futex. */
#include "node/wakeup.h"

#include <limits.h>
#include <linux/futex.h>
#include <stddef.h>
#include <sys/syscall.h>
#include <unistd.h>

_Static_assert(sizeof(_Atomic uint32_t) == 4, "a futex word has 32 bits");

/* The lowest bit of the futex word. The other bits count wake-ups. */
enum { WAKEUP_SLEEPERS = 1 };

void msy_wakeup_wait(struct msy_wakeup *wakeup, const atomic_bool *done)
{
    while (!atomic_load(done)) {
        uint32_t rings = atomic_fetch_or(&wakeup->count, WAKEUP_SLEEPERS) | WAKEUP_SLEEPERS;
        if (!atomic_load(done)) {
            /* The futex call may return early, for example on a signal, so the loop checks *done
             * again. */
            (void)syscall(SYS_futex, &wakeup->count, FUTEX_WAIT_PRIVATE, rings, NULL, NULL, 0);
        }
    }
}

void msy_wakeup_signal(struct msy_wakeup *wakeup)
{
    if ((atomic_load(&wakeup->count) & WAKEUP_SLEEPERS) != 0) {
        (void)atomic_fetch_add(&wakeup->count, 1);
        (void)syscall(SYS_futex, &wakeup->count, FUTEX_WAKE_PRIVATE, INT_MAX, NULL, NULL, 0);
    }
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Access to the system clocks. The rest of the library reads the time only through these
 * functions. */
#ifndef MSY_SYSTEM_CLOCK_H
#define MSY_SYSTEM_CLOCK_H

#include <stddef.h>
#include <stdint.h>
#include <time.h>

/* Returns the monotonic time. It never decreases, and it stops while the machine is suspended. */
uint64_t msy_clock_mono_ms(void);
/* Returns the monotonic time of the last timer tick, which is several times cheaper to read. */
uint64_t msy_clock_coarse_ms(void);
/* Returns the monotonic time in microseconds. */
uint64_t msy_clock_mono_us(void);
/* Returns the wall clock time in Unix milliseconds. */
uint64_t msy_clock_unix_ms(void);
/* Converts a monotonic time to a deadline for pthread_cond_timedwait(). The condition variable must
 * come from msy_cond_init(). */
struct timespec msy_clock_timespec(uint64_t mono_ms);
struct timespec msy_clock_timespec_us(uint64_t mono_us);
/* Returns now_ms + delay_ms, saturating at UINT64_MAX. */
uint64_t msy_clock_after(uint64_t now_ms, uint64_t delay_ms);

/* The virtual clocks of a simulated node. */
struct msy_clock {
    uint64_t (*mono_ms)(void *user);
    uint64_t (*unix_ms)(void *user);
    void *user;
};
/* These two functions read the given clock, or the system's clock if it is NULL. */
static inline uint64_t msy_clock_mono_of(const struct msy_clock *clock)
{
    return clock != NULL ? clock->mono_ms(clock->user) : msy_clock_mono_ms();
}
static inline uint64_t msy_clock_unix_of(const struct msy_clock *clock)
{
    return clock != NULL ? clock->unix_ms(clock->user) : msy_clock_unix_ms();
}

#endif

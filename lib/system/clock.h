/* SPDX-License-Identifier: Apache-2.0 */
/* The clocks of this machine. No other file reads them. */
#ifndef MSY_SYSTEM_CLOCK_H
#define MSY_SYSTEM_CLOCK_H

#include <stddef.h>
#include <stdint.h>
#include <time.h>

/* Never goes back; stands still while the machine sleeps. */
uint64_t msy_clock_mono_ms(void);
/* The same clock in microseconds. */
uint64_t msy_clock_mono_us(void);
/* Unix time. */
uint64_t msy_clock_unix_ms(void);
/* Converts mono_ms for pthread_cond_timedwait() with a condition on the monotonic clock. */
struct timespec msy_clock_timespec(uint64_t mono_ms);
struct timespec msy_clock_timespec_us(uint64_t mono_us);
/* now + delay, without overflow. */
uint64_t msy_clock_after(uint64_t now_ms, uint64_t delay_ms);

/* The clocks of a simulated node. */
struct msy_clock {
    uint64_t (*mono_ms)(void *user);
    uint64_t (*unix_ms)(void *user);
    void *user;
};
/* The time of a clock. NULL: of this machine. */
static inline uint64_t msy_clock_mono_of(const struct msy_clock *clock)
{
    return clock != NULL ? clock->mono_ms(clock->user) : msy_clock_mono_ms();
}
static inline uint64_t msy_clock_unix_of(const struct msy_clock *clock)
{
    return clock != NULL ? clock->unix_ms(clock->user) : msy_clock_unix_ms();
}

#endif

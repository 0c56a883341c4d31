/* SPDX-License-Identifier: Apache-2.0 */
/* A hybrid logical clock (HLC). A timestamp has 48 bits of Unix milliseconds followed by a 16-bit
 * counter. Timestamps respect causality and stay close to real time. */
#ifndef MSY_CLOCK_HLC_H
#define MSY_CLOCK_HLC_H

#include <stdbool.h>
#include <stdint.h>

struct msy_hlc {
    uint64_t last; /* The greatest timestamp issued or observed. It is stored with every commit. */
};

uint64_t msy_hlc_make(uint64_t wall_ms, uint16_t counter);
uint64_t msy_hlc_ms(uint64_t stamp);
/* Issues a timestamp that is greater than all earlier ones and not before wall_ms. A counter
 * overflow carries into the milliseconds. */
uint64_t msy_hlc_next(struct msy_hlc *hlc, uint64_t wall_ms);
/* Observes the timestamp of an applied change, so that later timestamps are greater. */
void msy_hlc_observe(struct msy_hlc *hlc, uint64_t stamp);
/* Returns true if stamp exceeds both wall_ms and the clock's last timestamp by more than
 * ahead_ms. */
bool msy_hlc_too_far(const struct msy_hlc *hlc, uint64_t stamp, uint64_t wall_ms,
                     uint64_t ahead_ms);

#endif

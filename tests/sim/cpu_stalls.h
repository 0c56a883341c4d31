/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Simulates CPU stalls: a stalled node sees events only when its stall ends. Stalls depend only on
 * the seed, so two protocols can be compared under the same stalls.
 */
#ifndef MSY_TESTS_SIM_CPU_STALLS_H
#define MSY_TESTS_SIM_CPU_STALLS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/entropy.h"

/* How long nodes stall, and run in between. */
struct spells_model {
    uint32_t stall_ms_min, stall_ms_max;
    uint32_t run_ms_min, run_ms_max;
};

struct spells {
    struct spells_model model; /* stall_ms_max 0: never. */
    struct msy_prng prng;
    bool stalls;
    uint64_t until_us;
};

void spells_init(struct spells *spells, const struct spells_model *model, uint64_t seed,
                 uint32_t node, uint64_t now_us);
/* now_us never goes back. When something of now_us is seen: now, or at the end of the spell. */
uint64_t spells_seen_us(struct spells *spells, uint64_t now_us);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* Computes the CPU stalls of simulated nodes from a seed. */
#include "cpu_stalls.h"

static uint64_t length_us(struct spells *spells)
{
    const struct spells_model *model = &spells->model;
    uint32_t min = spells->stalls ? model->stall_ms_min : model->run_ms_min;
    uint32_t max = spells->stalls ? model->stall_ms_max : model->run_ms_max;
    return (min + msy_prng_below(&spells->prng, max - min + 1)) * 1000;
}

void spells_init(struct spells *spells, const struct spells_model *model, uint64_t seed,
                 uint32_t node, uint64_t now_us)
{
    spells->model = *model;
    msy_prng_init(&spells->prng, seed << 32 | node);
    spells->stalls = false;
    spells->until_us = now_us + msy_prng_below(&spells->prng, model->run_ms_max * 1000 + 1);
}

uint64_t spells_seen_us(struct spells *spells, uint64_t now_us)
{
    if (spells->model.stall_ms_max == 0) {
        return now_us;
    }
    while (now_us >= spells->until_us) {
        spells->stalls = !spells->stalls;
        spells->until_us += length_us(spells);
    }
    return spells->stalls ? spells->until_us : now_us;
}

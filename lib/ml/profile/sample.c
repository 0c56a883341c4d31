/* SPDX-License-Identifier: Apache-2.0 */
/* Samples with a fixed seed, so that the same rows give the same report. */
#include "ml/profile/sample.h"

#include <stdlib.h>

void msy_sample_clear(struct msy_sample *sample)
{
    free(sample->words);
    *sample = (struct msy_sample){0};
}

static void sample_halve(struct msy_sample *sample)
{
    size_t kept = 0;
    for (size_t i = 0; i < sample->count; i++) {
        if (msy_sample_random(&sample->random) >> 63 != 0) {
            memmove(sample->words + kept++ * sample->width, sample->words + i * sample->width,
                    sample->width * sizeof *sample->words);
        }
    }
    sample->count = kept;
    sample->level++;
}

/* Returns false if out of memory. */
static bool sample_put(struct msy_sample *sample, const void *item, uint64_t times, size_t most)
{
    const size_t bytes = sample->width * sizeof *sample->words;
    uint64_t copies = times;
    if (sample->level > 0) { /* Rounds at random. */
        copies += msy_sample_random(&sample->random) >> (64 - sample->level);
        copies >>= sample->level;
    }
    while (sample->count + copies > most) {
        sample_halve(sample);
        copies = (copies + (msy_sample_random(&sample->random) >> 63)) / 2;
    }
    if (sample->count + copies > sample->capacity) {
        const size_t doubled = 2 * (sample->count + copies);
        sample->capacity = doubled < most ? doubled : most;
        const size_t size = sample->capacity * bytes;
        uint64_t *words = size == 0 ? NULL : realloc(sample->words, size);
        if (words == NULL) {
            msy_sample_clear(sample);
            return false;
        }
        sample->words = words;
    }
    for (; copies > 0; copies--) {
        memcpy(sample->words + sample->count++ * sample->width, item, bytes);
    }
    return true;
}

void msy_sample_add(struct msy_sample *sample, const void *item, size_t width, uint64_t times,
                    size_t most)
{
    sample->width = width;
    sample->seen += times;
    (void)sample_put(sample, item, times, most);
}

void msy_sample_merge(struct msy_sample *sample, const struct msy_sample *other, size_t most)
{
    bool good = true;
    while (sample->level < other->level) {
        sample_halve(sample);
    }
    sample->seen += other->seen;
    for (size_t i = 0; good && i < other->count; i++) {
        sample->width = other->width;
        good =
            sample_put(sample, other->words + i * other->width, UINT64_C(1) << other->level, most);
    }
}

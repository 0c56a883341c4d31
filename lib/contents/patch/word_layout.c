/* SPDX-License-Identifier: Apache-2.0 */
/* Guesses the width, alignment and exponent of the floats in a sample. */
#include "patch/word_layout.h"

enum {
    LAYOUT_SAMPLES = 2048,
    LAYOUT_GROUPS = 8 /* With more common groups, their tables cost more than they save. */
};

/* Returns the effective number of distinct values: n for n equally frequent ones. */
static double layout_spread(const uint16_t counts[256])
{
    uint64_t sum = 0, squares = 0;
    for (size_t i = 0; i < 256; i++) {
        sum += counts[i];
        squares += (uint64_t)counts[i] * counts[i];
    }
    return squares == 0 ? 0 : (double)(sum * sum) / (double)squares;
}

static struct msy_word_layout layout_guess_words(meshsync_bytes bytes, size_t step)
{
    uint16_t counts[4][256] = {{0}};
    double spread[4];
    size_t top = 3;
    for (size_t at = 0; at + 4 <= bytes.len; at += step) {
        for (size_t k = 0; k < 4; k++) {
            counts[k][bytes.data[at + k]]++;
        }
    }
    for (size_t k = 0; k < 4; k++) {
        spread[k] = layout_spread(counts[k]);
        /* A constant byte is padding, as in a float that was widened. */
        spread[k] = spread[k] > 1.2 ? spread[k] : 256;
    }
    for (size_t k = 0; k < 3; k++) {
        top = spread[k] < spread[top] ? k : top;
    }
    const uint8_t width = spread[top ^ 2] > 2 * spread[top]     ? 4
                          : spread[top ^ 1] > 1.5 * spread[top] ? 2
                                                                : 1;
    return (struct msy_word_layout){.width = width, .lead = (uint8_t)((top + 1) % width)};
}

struct msy_word_layout msy_word_layout_guess(meshsync_bytes bytes)
{
    /* An odd number of words between samples visits all columns of a matrix. */
    const size_t step = 4 * (bytes.len / 4 / LAYOUT_SAMPLES | 1);
    struct msy_word_layout layout = layout_guess_words(bytes, step);
    uint16_t counts[256] = {0};
    layout.lead = layout.lead <= bytes.len ? layout.lead : 0;
    layout.shift = layout.width == 1 ? 0 : (uint8_t)(8 * layout.width - 9);
    for (size_t at = layout.lead; at + 4 <= bytes.len; at += step) {
        const uint32_t word = msy_word_get(bytes.data + at, 0, 4);
        counts[msy_word_group(word, layout.width, layout.shift)]++;
    }
    while (layout_spread(counts) > LAYOUT_GROUPS) {
        for (size_t i = 0; i < 256; i++) {
            counts[i] = i < 128 ? (uint16_t)(counts[2 * i] + counts[2 * i + 1]) : 0;
        }
        layout.shift++;
    }
    return layout;
}

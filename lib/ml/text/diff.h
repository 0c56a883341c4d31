/* SPDX-License-Identifier: Apache-2.0 */
/* Splits texts into words, and finds the words that two texts have in common. */
#ifndef MSY_ML_TEXT_DIFF_H
#define MSY_ML_TEXT_DIFF_H

#include "ml/common/common.h"

struct msy_word {
    meshsync_bytes bytes; /* Borrowed. */
    uint64_t hash;
    uint32_t item; /* The stored item that holds the word. */
    bool common;
};

/* Initialize with zeros, and free() `at`. */
struct msy_words {
    struct msy_word *at;
    size_t count, capacity;
};

/* Returns the length of the first word, with the whitespace before it. */
size_t msy_word_length(meshsync_bytes text);
meshsync_status msy_words_add(struct msy_words *words, meshsync_bytes text, size_t item,
                              meshsync_error *error);
/* Marks a common subsequence. It is the longest one if at most 1,024 words differ. */
meshsync_status msy_words_diff(struct msy_words *before, struct msy_words *after,
                               meshsync_error *error);

#endif

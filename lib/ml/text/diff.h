/* SPDX-License-Identifier: Apache-2.0 */
/* Splits texts into words, and finds the words that two texts have in common. */
#ifndef MSY_ML_TEXT_DIFF_H
#define MSY_ML_TEXT_DIFF_H

#include "ml/common/common.h"

struct msy_word {
    meshsync_bytes bytes; /* Borrowed. */
    uint64_t hash;
    uint32_t item; /* For the use of the caller. */
    bool common;
};

/* Initialize with zeros, and free() `at`. */
struct msy_words {
    struct msy_word *at;
    size_t count, capacity;
};

static inline bool msy_is_blank(uint8_t c)
{
    return c == ' ' || (c >= '\t' && c <= '\r');
}

static inline bool msy_ends_line(meshsync_bytes text)
{
    return text.len > 0 && text.data[text.len - 1] == '\n';
}

/* Returns the length of the line ending at an offset, or 0. */
size_t msy_newline_length(meshsync_bytes text, size_t at);
/* Returns true if the character at an offset is part of a word that only whitespace ends. */
bool msy_is_letter(meshsync_bytes text, size_t at);
/* Returns the length of the first word, with the whitespace before it. A line ending is a word. */
size_t msy_word_length(meshsync_bytes text);
/* Adds one entry, whereas msy_words_add() splits the text. */
meshsync_status msy_words_push(struct msy_words *words, meshsync_bytes text, size_t item,
                               meshsync_error *error);
meshsync_status msy_words_add(struct msy_words *words, meshsync_bytes text, size_t item,
                              meshsync_error *error);
/* Marks a common subsequence. It is the longest one if at most 1,024 words differ. */
meshsync_status msy_words_diff(struct msy_words *before, struct msy_words *after,
                               meshsync_error *error);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* Compares two versions of a text by lines and then by words, and merges three versions. */
#ifndef MSY_ML_TEXT_COMPARE_H
#define MSY_ML_TEXT_COMPARE_H

#include "ml/text/diff.h"

/* A text padded with a space before each line and a line ending after the last one. The first word
 * of a line and the last line then compare like any other. Initialize with zeros. */
struct msy_draft {
    meshsync_bytes text, ending; /* Borrowed. */
    uint8_t *padded;
    /* `item` is the offset of a word in `text`, and the first word of a line. Both arrays have a
     * further entry that marks the end. */
    struct msy_words words, lines;
};

/* Replaces the old words from x to x_end with the new words from y to y_end. */
struct msy_hunk {
    size_t x, x_end, y, y_end;
    bool lines; /* True if it only inserts whole lines, or only removes one. */
};

/* Initialize with zeros, and free() `at`. */
struct msy_hunks {
    struct msy_hunk *at;
    size_t count, capacity;
};

static inline bool msy_draft_starts_line(const struct msy_draft *draft, size_t word)
{
    return word == 0 || msy_ends_line(draft->words.at[word - 1].bytes);
}

/* Returns the line ending for the drafts of three texts. */
meshsync_bytes msy_draft_ending(meshsync_bytes a, meshsync_bytes b, meshsync_bytes c);
/* Drafts that are compared need the same `ending`. */
meshsync_status msy_draft_init(struct msy_draft *draft, meshsync_bytes text, meshsync_bytes ending,
                               meshsync_error *error);
void msy_draft_fini(struct msy_draft *draft);
meshsync_status msy_draft_compare(struct msy_draft *before, struct msy_draft *after,
                                  struct msy_hunks *hunks, meshsync_error *error);
/* Applies the edits of two sides to their base. The result is allocated in the arena, as is
 * *conflicts, which tells for each of its bytes whether the edits conflict there. */
meshsync_status msy_draft_merge(struct msy_draft *base, struct msy_draft *earlier,
                                struct msy_draft *later, struct msy_ml_arena *arena,
                                meshsync_bytes *merged, const bool **conflicts,
                                meshsync_error *error);

#endif

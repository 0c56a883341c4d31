/* SPDX-License-Identifier: Apache-2.0 */
/* The versions of a text with conflicts. A version is the merged text with one side's words in each
 * conflicting passage. */
#ifndef MSY_ML_TEXT_VERSIONS_H
#define MSY_ML_TEXT_VERSIONS_H

#include "ml/text/tokens.h"

enum { MSY_VERSIONS_MAX = 16 }; /* Each is a copy of the text. */

/* Marked tokens from `first` to `last`, within the removed ones from `start` until `end`.
 * Initialize with zeros. */
struct msy_passage {
    size_t start, first, last, end;
};

struct msy_versions {
    meshsync_bytes at[MSY_VERSIONS_MAX]; /* In the arena of the text. */
    size_t count;
    bool partial; /* True if words or versions may be missing. */
};

/* A text as readers see it: each conflicting passage has the words of one side. Initialize with
 * zeros, and free `text` with msy_text_fini(). */
struct msy_reading {
    struct msy_stored_text text; /* Has the merged text's tokens in other states, unless that has no
                                    conflict. Borrows from it. */
};

bool msy_passage_next(const struct msy_stored_text *text, struct msy_passage *passage);
/* Gives a passage the words of one side. The caller has set `side` from `start` through `end`. */
void msy_passage_choose(struct msy_stored_text *text, struct msy_passage passage);
/* Returns true if more than one edit removed the token. */
bool msy_token_is_contested(const struct msy_token *token);
meshsync_status msy_reading_find(struct msy_stored_text *text, const struct msy_sequence *sequence,
                                 struct msy_reading *reading);
/* Sets `needed` for the notes that describe a passage. */
void msy_passage_keep_notes(struct msy_stored_text *text, struct msy_passage passage);
/* Derives the versions from the notes. A removed word without a record comes from the history. */
meshsync_status msy_versions_find(struct msy_stored_text *text, const struct msy_sequence *sequence,
                                  struct msy_versions *versions);

#endif

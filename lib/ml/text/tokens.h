/* SPDX-License-Identifier: Apache-2.0 */
/* A stored text as a sequence of tokens. A token is a word with the whitespace before it. An edit
 * adds or removes tokens, or changes whether one starts a line. */
#ifndef MSY_ML_TEXT_TOKENS_H
#define MSY_ML_TEXT_TOKENS_H

#include "ml/text/compare.h"
#include "ml/text/notes.h"

struct msy_token {
    meshsync_bytes position;      /* Empty if its field has no room for another position. */
    meshsync_bytes body;          /* Has a space in place of a line ending. Empty if it is lost. */
    const struct msy_item *field; /* NULL if only the notes have the token. */
    const struct msy_note_entry *entries; /* Its edits, and then its copies. */
    uint32_t edits, copies;
    uint32_t offset;       /* Of its body in the text's bytes. */
    uint8_t stored, state; /* In its field, and after the merge. */
};

/* Initialize with zeros. */
struct msy_stored_text {
    struct msy_items fields; /* With tokens, one item per field. Those that MOVE had siblings. */
    struct msy_notes notes;
    struct msy_token *tokens;
    size_t count, capacity;
    meshsync_bytes bytes; /* A space and the text, or empty if there is no text. */
    struct msy_draft draft;
    const bool *conflicts; /* After a merge with a stale base, a flag for each byte of the text. */
};

/* Reads and merges a text. Unless it `edits`, it makes tokens only for a merge or a conflict. */
meshsync_status msy_text_load(struct msy_stored_text *text, const struct msy_sequence *sequence,
                              bool edits);
void msy_text_fini(struct msy_stored_text *text);
/* Sets the `state` of the tokens to the merge of the notes' heads. */
meshsync_status msy_text_resolve(struct msy_stored_text *text, meshsync_error *error);
/* Returns the length of the first token of stored bytes. */
size_t msy_token_length(meshsync_bytes bytes);

static inline uint8_t msy_token_lead(meshsync_bytes bytes)
{
    return (uint8_t)(MSY_TOKEN_INLINE + msy_newline_length(bytes, 0));
}

#endif

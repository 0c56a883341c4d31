/* SPDX-License-Identifier: Apache-2.0 */
/* A stored text as a sequence of tokens. A token is a word with the whitespace before it. An edit
 * adds or removes tokens, or changes whether one starts a line. */
#ifndef MSY_ML_TEXT_TOKENS_H
#define MSY_ML_TEXT_TOKENS_H

#include "ml/text/compare.h"
#include "ml/text/notes.h"

struct msy_token {
    meshsync_bytes position;      /* Empty if its field has no room for another position. */
    meshsync_bytes body;          /* Has a space in place of a line ending. Empty if removed,
                                     until a conflict recalls it. */
    const struct msy_item *field; /* NULL if only the notes have the token. */
    const struct msy_note_entry *entries;
    uint32_t edits;
    uint32_t offset;       /* Of its body in the text's bytes. */
    uint8_t stored, state; /* In its field, and after the merge. */
    uint8_t side;          /* Its state on one side of a conflict. */
    bool spared;           /* True if it is in a conflict that the write leaves open. `state` and
                              `body` are then those that readers see. */
    bool gap;              /* True if `body` stands for a word that the history lacks. */
    bool unseen;           /* True if the write's base lacks the conflict that starts here. */
    bool settled;          /* True if the write decides the conflict that starts here. */
    bool one_sided;        /* True if a branch merge has ruled out that conflict. */
    bool after_loss;       /* True if both sides of a branch merge removed a field before it. */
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
    bool settles;          /* True if the write accepts only the `settled` conflicts. */
    /* A new first line can split the next one, and readers must agree with release 0.4 on that. A
     * caller that sets `may_rejoin` gets the line whole, and must write the text if `rejoined`. */
    bool may_rejoin, rejoined;
};

/* Reads and merges a text. Unless it `edits`, it makes tokens only for a merge or a conflict. */
meshsync_status msy_text_load(struct msy_stored_text *text, const struct msy_sequence *sequence,
                              bool edits);
void msy_text_fini(struct msy_stored_text *text);
/* Sets the `state` of the tokens to the merge of the notes' heads. */
meshsync_status msy_text_resolve(struct msy_stored_text *text, meshsync_error *error);
/* Returns true if release 0.3, an undo or a pruned write has changed a token since its notes. */
bool msy_token_is_untracked(const struct msy_token *token);
/* Returns the index of the first token above a position. */
size_t msy_text_above(const struct msy_stored_text *text, meshsync_bytes position);
/* Returns the state of a token that starts a line of this text. */
uint8_t msy_text_ending(const struct msy_stored_text *text);
/* Replaces the stored bytes of a token with a copy of its body. */
meshsync_status msy_text_copy_body(struct msy_stored_text *text, meshsync_bytes *bytes,
                                   meshsync_error *error);
/* Joins tokens whose states the caller has changed. The result has no leading space. */
meshsync_status msy_text_join(struct msy_stored_text *text, meshsync_bytes *bytes,
                              meshsync_error *error);
/* Marks the conflicts between noted edits and those without notes. */
void msy_text_check_spans(struct msy_stored_text *text);
/* Returns true if a span's words make no sense without neighbours that they have lost. */
bool msy_span_is_orphaned(const struct msy_stored_text *text, const struct msy_note_span *span);
/* Returns the length of the first token of stored bytes. */
static inline size_t msy_token_length(meshsync_bytes bytes)
{
    const size_t ending = msy_newline_length(bytes, 0);
    const meshsync_bytes rest = msy_bytes(bytes.data + ending, bytes.len - ending);
    const bool alone = ending > 0 && (rest.len == 0 || msy_newline_length(rest, 0) > 0 ||
                                      !(msy_is_blank(rest.data[0]) || msy_is_letter(rest, 0)));
    return ending + (alone ? 0 : msy_word_length(rest));
}

static inline uint8_t msy_token_lead(meshsync_bytes bytes)
{
    return (uint8_t)(MSY_TOKEN_INLINE + msy_newline_length(bytes, 0));
}

#endif

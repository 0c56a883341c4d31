/* SPDX-License-Identifier: Apache-2.0 */
/* An undo, the deletion of a key and release 0.3 leave no notes. This finds their conflicts from
 * what has changed around the words of a noted edit. */
#include "ml/text/tokens.h"

enum { SPANS_STEPS_MAX = 1 << 24 };

size_t msy_text_above(const struct msy_stored_text *text, meshsync_bytes position)
{
    size_t low = 0;
    for (size_t high = text->count; low < high;) {
        const size_t middle = low + (high - low) / 2;
        if (msy_bytes_compare(text->tokens[middle].position, position) <= 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* Returns true if a token is gone although no note removed it. */
static bool spans_is_lost(const struct msy_token *token)
{
    bool lost = token->stored == MSY_TOKEN_ABSENT;
    for (size_t i = 0; i < token->edits; i++) {
        lost &= token->entries[i].now != MSY_TOKEN_ABSENT;
    }
    return lost;
}

static bool spans_has_lost(const struct msy_stored_text *text, meshsync_bytes position)
{
    const size_t above = msy_text_above(text, position);
    return position.len > 0 &&
           (above == 0 || !msy_bytes_equal(text->tokens[above - 1].position, position) ||
            spans_is_lost(&text->tokens[above - 1]));
}

static int spans_lost_sides(const struct msy_stored_text *text, const struct msy_note_span *span)
{
    return (spans_has_lost(text, span->left) ? MSY_SPAN_LEFT : 0) |
           (spans_has_lost(text, span->right) ? MSY_SPAN_RIGHT : 0);
}

static bool spans_lacks_neighbours(const struct msy_stored_text *text,
                                   const struct msy_note_span *span)
{
    const int needed = span->flags & (MSY_SPAN_LEFT | MSY_SPAN_RIGHT);
    return needed != 0 && (spans_lost_sides(text, span) & needed) == needed;
}

/* A replacement at the edge of the removed words may stand for a word that was not among them. */
bool msy_span_is_orphaned(const struct msy_stored_text *text, const struct msy_note_span *span)
{
    return (span->flags & MSY_SPAN_REPLACES) != 0
               ? spans_lost_sides(text, span) == (MSY_SPAN_LEFT | MSY_SPAN_RIGHT)
               : spans_lacks_neighbours(text, span);
}

/* A span conflicts if its words have lost their surroundings, or have a rival replacement. Only
 * words with one of the bits of `states` count. */
static void spans_check(struct msy_stored_text *text, const struct msy_note_span *span, int states,
                        size_t *steps)
{
    const size_t start = msy_text_above(text, span->left);
    bool remains = false;
    bool rival = false;
    size_t end = start;
    for (; end < text->count &&
           (span->right.len == 0 || msy_bytes_compare(text->tokens[end].position, span->right) < 0);
         end++) {
        const struct msy_token *token = &text->tokens[end];
        bool known = token->field == NULL || token->field->position.data != token->position.data;
        *steps += 1 + token->edits;
        for (size_t i = 0; i < token->edits; i++) {
            const struct msy_note_entry *entry = &token->entries[i];
            const bool own = entry->note == span->note;
            const bool later = !msy_note_includes(span->note, entry->note);
            if ((own && spans_is_lost(token)) ||
                (later && (entry->was & MSY_TOKEN_CONFLICT) != 0)) {
                return; /* Somebody has seen the words and edited them, or noted the conflict. */
            }
            known |= (own || later) && entry->now != MSY_TOKEN_ABSENT;
            remains |= own && entry->now != MSY_TOKEN_ABSENT && (token->state & states) != 0;
        }
        rival |= !known;
    }
    const bool conflict =
        rival ? spans_lost_sides(text, span) == 0 && (span->flags & MSY_SPAN_REPLACES) != 0
              : spans_lacks_neighbours(text, span);
    for (size_t i = start; i < end && remains && conflict; i++) {
        text->tokens[i].state |= text->tokens[i].state != MSY_TOKEN_ABSENT ? MSY_TOKEN_CONFLICT : 0;
    }
}

void msy_text_check_spans(struct msy_stored_text *text)
{
    const struct msy_notes *notes = &text->notes;
    for (size_t i = notes->spans_count, steps = 0; i-- > 0 && steps < SPANS_STEPS_MAX;) {
        /* Notes that follow an older span may have been pruned, so it only widens a conflict. */
        const bool recent = notes->at + notes->count - notes->spans[i].note <= MSY_NOTES_OWN_MAX;
        spans_check(text, &notes->spans[i], recent ? MSY_TOKEN_LEAD : MSY_TOKEN_CONFLICT, &steps);
    }
}

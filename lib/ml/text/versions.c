/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the sides of each conflict, and what they wrote. See versions.h. */
#include "ml/text/versions.h"

#include <stdlib.h>
#include <string.h>

enum { VERSIONS_STEPS_MAX = 1 << 24 }; /* Bounds the search for the sides of one passage. */

static bool versions_breaks(uint8_t state)
{
    return (state & MSY_TOKEN_LEAD) >= MSY_TOKEN_LF;
}

bool msy_passage_next(const struct msy_stored_text *text, struct msy_passage *passage)
{
    bool found = false;
    for (passage->start = passage->end; passage->end < text->count; passage->end++) {
        const uint8_t state = text->tokens[passage->end].state;
        if ((state & MSY_TOKEN_CONFLICT) != 0) {
            passage->first = found ? passage->first : passage->end;
            passage->last = passage->end;
            found = true;
        } else if (state && found) {
            break;
        } else if (state) {
            passage->start = passage->end + 1;
        }
    }
    return found;
}

bool msy_token_is_contested(const struct msy_token *token)
{
    size_t removals = 0;
    for (size_t i = 0; i < token->edits; i++) {
        removals += token->entries[i].was && !token->entries[i].now;
    }
    return removals > 1;
}

/* Returns true if a side has removed words from its line, which the other side removed whole. */
static bool versions_edits_line(const struct msy_token *tokens, size_t start, size_t end)
{
    bool edits = false, ended = false;
    for (size_t i = start; i < end; i++) {
        for (size_t k = 0; i > start && k < tokens[i].edits; k++) {
            ended |= versions_breaks(tokens[i].entries[k].was);
        }
        edits |= !ended && msy_token_is_contested(&tokens[i]);
    }
    for (size_t i = 0; start > 0 && i < tokens[start].edits; i++) {
        edits |= tokens[start].entries[i].was == MSY_TOKEN_INLINE &&

                 msy_token_is_contested(&tokens[start - 1]);
    }
    return edits;
}

void msy_passage_choose(struct msy_stored_text *text, struct msy_passage passage)
{
    struct msy_token *tokens = text->tokens;
    const bool joins_left = passage.start > 0 && !versions_breaks(tokens[passage.first].state);
    const bool joins_right =
        passage.end < text->count && !versions_breaks(tokens[passage.end].state);
    bool cut = false; /* True if the start of the last line stays removed. */
    /* The removal of words on a neighbouring line is no part of the conflict. */
    for (size_t start = passage.start, end; start < passage.end; start = end) {
        bool involved = joins_left && !versions_breaks(tokens[start].side);
        for (end = start; end < passage.end && (end == start || !versions_breaks(tokens[end].side));
             end++) {
            involved |= tokens[end].side && end >= passage.first && end <= passage.last;
        }
        involved |= (joins_right && end == passage.end && !versions_breaks(tokens[end].side)) ||
                    versions_edits_line(tokens, start, end);
        cut = !involved && versions_breaks(tokens[start].side);
        for (size_t i = start; i < end; i++) {
            tokens[i].state = involved ? tokens[i].side & MSY_TOKEN_LEAD : MSY_TOKEN_ABSENT;
        }
    }
    if (passage.end < text->count && tokens[passage.end].side && (!cut || joins_right)) {
        tokens[passage.end].state = tokens[passage.end].side & MSY_TOKEN_LEAD;
    }
}

/* ---- The sides of a passage ---- */

struct versions_sides {
    const struct msy_note *at[MSY_VERSIONS_MAX]; /* Concurrent edits, the latest first. */
    size_t count;
    bool stale, partial;
};

static bool versions_raises(const struct msy_note_entry *entry)
{
    return (entry->now & ~entry->was & MSY_TOKEN_CONFLICT) != 0;
}

/* Finds the last concurrent edits of a passage. There is only one if that was written from a stale
 * base, or if its rival has no note. */
static struct versions_sides versions_sides(struct msy_stored_text *text,
                                            struct msy_passage passage)
{
    enum { CHANGES = 1, ADDS = 2, RAISES = 4 };
    struct msy_note *notes = text->notes.at;
    struct versions_sides sides = {.count = 0};
    for (size_t i = 0; i < text->notes.count; i++) {
        notes[i].sides = 0;
    }
    for (size_t i = passage.start; i < passage.end; i++) {
        for (size_t k = 0; k < text->tokens[i].edits; k++) {
            const struct msy_note_entry *entry = &text->tokens[i].entries[k];
            const bool lives = text->tokens[i].state != MSY_TOKEN_ABSENT;
            entry->note->sides |= (uint8_t)((!entry->was != !entry->now ? CHANGES : 0) |
                                            (lives && !entry->was ? ADDS : 0) |
                                            (lives && versions_raises(entry) ? RAISES : 0));
        }
    }
    for (size_t top = text->notes.count, steps = 0; top-- > 0 && steps < VERSIONS_STEPS_MAX;) {
        sides.count = 0;
        for (size_t i = top + 1; notes[top].sides != 0 && i-- > 0; steps++) {
            bool head = notes[i].sides != 0;
            for (size_t k = 0; k < sides.count && head; k++) {
                head = !msy_note_includes(sides.at[k], &notes[i]);
            }
            sides.partial |= head && sides.count == MSY_VERSIONS_MAX;
            if (head && sides.count < MSY_VERSIONS_MAX) {
                sides.at[sides.count++] = &notes[i];
            }
        }
        /* An edit that only removed words beside an existing conflict is no side of it. */
        if (sides.count > 1 || notes[top].sides > CHANGES) {
            sides.stale = (notes[top].sides & RAISES) != 0;
            break;
        }
    }
    sides.partial |= sides.count < 2;
    return sides;
}

/* Returns the state of a token after the edit of one side. */
static uint8_t versions_view(const struct msy_token *token, const struct versions_sides *sides,
                             const struct msy_note *side)
{
    uint8_t state = token->edits > 0 ? token->entries->was : token->stored;
    bool explained = token->stored != MSY_TOKEN_ABSENT;
    for (size_t i = 0; i < token->edits; i++) {
        const struct msy_note_entry *entry = &token->entries[i];
        const bool seen = msy_note_includes(side, entry->note);
        if (!token->state && !entry->now && (seen || (entry->was && entry->note > sides->at[0]))) {
            return MSY_TOKEN_ABSENT;
        }
        state = seen ? entry->now : state;
        explained |= !entry->now;
    }
    return explained ? state : MSY_TOKEN_ABSENT;
}

/* Separates the words of the only known edit from the others. */
static void versions_separate(struct msy_stored_text *text, struct msy_passage passage,
                              const struct versions_sides *sides, bool own)
{
    bool adds = false;
    for (size_t i = passage.start; i <= passage.end && i < text->count; i++) {
        struct msy_token *token = &text->tokens[i];
        token->side = token->state;
        for (size_t k = 0; k < token->edits && sides->count > 0; k++) {
            const struct msy_note_entry *entry = &token->entries[k];
            if (entry->note == sides->at[0] && (sides->stale || !entry->was)) {
                token->side = entry->was;
                adds |= !entry->was && i < passage.end;
            }
        }
    }
    uint8_t lead = text->tokens[passage.first].state;
    for (size_t i = passage.start; i <= passage.end && i < text->count; i++) {
        struct msy_token *token = &text->tokens[i];
        if (own) {
            token->side = token->side && adds && i < passage.end ? 0 : token->state;
        }
        token->side = token->side && versions_breaks(lead) ? lead : token->side;
        lead = token->side ? MSY_TOKEN_INLINE : lead;
    }
}

/* ---- The versions ---- */

struct versions_search {
    struct msy_stored_text *text, copy;
    const struct msy_sequence *sequence;
    struct msy_versions *versions;
    uint64_t writers[MSY_VERSIONS_MAX];
    size_t count;
};

static void versions_list_writers(struct versions_search *search)
{
    for (struct msy_passage passage = {0}; msy_passage_next(search->text, &passage);) {
        const struct versions_sides sides = versions_sides(search->text, passage);
        search->versions->partial |= sides.partial;
        for (size_t i = sides.count; sides.count > 1 && i-- > 0;) {
            size_t k = 0;
            while (k < search->count && search->writers[k] != sides.at[i]->device) {
                k++;
            }
            search->versions->partial |= k == MSY_VERSIONS_MAX;
            if (k == search->count && k < MSY_VERSIONS_MAX) {
                search->writers[search->count++] = sides.at[i]->device;
            }
        }
    }
}

/* Gets a removed word from the history, unless it has been compacted or erased. */
static meshsync_status versions_recall(struct versions_search *search, struct msy_token *token)
{
    const struct msy_sequence *sequence = search->sequence;
    const meshsync_bytes parts[] = {sequence->key, token->position};
    meshsync_history_change change = {.size = sizeof change};
    meshsync_history *history = NULL;
    meshsync_status status =
        token->position.len > sequence->position_bytes_max
            ? MESHSYNC_E_END
            : meshsync_history_open(sequence->basis.space, sequence->collection,
                                    &(meshsync_path){parts, 2}, &history, sequence->error);
    while (status == MESHSYNC_OK && token->body.len == 0 &&
           (status = meshsync_history_next(history, &change, sequence->error)) == MESHSYNC_OK) {
        for (size_t i = 0; i < change.ops_count && !change.excluded && status == MESHSYNC_OK; i++) {
            const meshsync_value *value = &change.ops[i].value;
            if (value->type == MESHSYNC_VALUE_STRING && value->bytes.len > 0 &&
                msy_utf8_valid(value->bytes)) {
                token->body = msy_bytes(value->bytes.data, msy_token_length(value->bytes));
                status = msy_text_copy_body(search->text, &token->body, sequence->error);
            }
        }
    }
    meshsync_history_close(history);
    if (status == MESHSYNC_E_END || status == MESHSYNC_E_NOT_FOUND) {
        token->body = meshsync_bytes_of(" [...]");
        search->versions->partial = true;
        return MESHSYNC_OK;
    }
    return status;
}

static void versions_choose(struct versions_search *search, size_t number)
{
    struct msy_stored_text *text = search->text, *copy = &search->copy;
    memcpy(copy->tokens, text->tokens, text->count * sizeof *text->tokens);
    for (struct msy_passage passage = {0}; msy_passage_next(text, &passage);) {
        const struct versions_sides sides = versions_sides(text, passage);
        if (sides.count < 2) {
            versions_separate(copy, passage, &sides, number > 0);
        } else {
            /* Two transactions of one writer can be concurrent too. */
            const struct msy_note *side = sides.at[0];
            for (size_t i = 0; i < sides.count; i++) {
                side = sides.at[i]->device == search->writers[number] ? sides.at[i] : side;
            }
            bool begun = false;
            for (size_t i = 0; i < passage.start && !begun; i++) {
                begun = versions_view(&text->tokens[i], &sides, side) != MSY_TOKEN_ABSENT;
            }
            for (size_t i = passage.start; i <= passage.end && i < text->count; i++) {
                const uint8_t state = versions_view(&text->tokens[i], &sides, side);
                copy->tokens[i].side = state && !begun ? msy_text_ending(text) : state;
                begun |= state != MSY_TOKEN_ABSENT;
            }
        }
        msy_passage_choose(copy, passage);
    }
}

static meshsync_status versions_add(struct versions_search *search)
{
    struct msy_stored_text *copy = &search->copy;
    struct msy_versions *versions = search->versions;
    meshsync_error *error = search->sequence->error;
    meshsync_bytes bytes = {NULL, 0};
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; i < copy->count && status == MESHSYNC_OK; i++) {
        if (copy->tokens[i].state && copy->tokens[i].body.len == 0) {
            status = versions_recall(search, &copy->tokens[i]);
        }
    }
    status = status == MESHSYNC_OK ? msy_text_join(copy, &bytes, error) : status;
    for (size_t i = 0; i < versions->count; i++) {
        if (msy_bytes_equal(versions->at[i], bytes)) {
            return status;
        }
    }
    status = status == MESHSYNC_OK ? msy_items_copy(&search->text->fields, &bytes, error) : status;
    versions->at[versions->count++] = bytes;
    return status;
}

meshsync_status msy_versions_find(struct msy_stored_text *text, const struct msy_sequence *sequence,
                                  struct msy_versions *versions)
{
    struct versions_search search = {.text = text, .sequence = sequence, .versions = versions};
    meshsync_status status = MESHSYNC_OK;
    *versions = (struct msy_versions){.count = 0};
    if (!msy_passage_next(text, &(struct msy_passage){0})) {
        return MESHSYNC_OK;
    }
    search.copy.count = text->count;
    search.copy.tokens = calloc(text->count + 1, sizeof *text->tokens);
    if (search.copy.tokens == NULL) {
        return msy_ml_no_memory(sequence->error);
    }
    versions_list_writers(&search);
    for (size_t i = 0; (i < search.count || i < 2) && status == MESHSYNC_OK; i++) {
        versions_choose(&search, i);
        status = versions_add(&search);
    }
    msy_text_fini(&search.copy);
    return status;
}

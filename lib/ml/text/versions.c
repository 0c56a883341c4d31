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

/* What a note did to a passage. */
enum { CHANGES = 1, ADDS = 2, RAISES = 4 };

static bool versions_raises(const struct msy_note_entry *entry)
{
    return (entry->now & ~entry->was & MSY_TOKEN_CONFLICT) != 0;
}

/* Finds the last concurrent edits of a passage among the first `count` notes. There is only one if
 * that was written from a stale base, or if its rival has no note. */
static struct versions_sides versions_sides(struct msy_stored_text *text,
                                            struct msy_passage passage, size_t count)
{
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
    for (size_t top = count, steps = 0; top-- > 0 && steps < VERSIONS_STEPS_MAX;) {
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

/* Gives the first word that a side has in a passage the line break at the start of the passage. */
static void versions_lead(struct msy_stored_text *text, struct msy_passage passage)
{
    const uint8_t lead = text->tokens[passage.first].state;
    for (size_t i = passage.start; i <= passage.end && i < text->count; i++) {
        if (text->tokens[i].side) {
            text->tokens[i].side = versions_breaks(lead) ? lead : text->tokens[i].side;
            break;
        }
    }
}

/* Undoes the choice of a side for the removed tokens of a range, and for the token after it. */
static void versions_leave(struct msy_stored_text *copy, size_t start, size_t end)
{
    for (size_t i = start; i <= end && i < copy->count && start < end; i++) {
        copy->tokens[i].side = copy->tokens[i].state;
    }
}

/* Returns true if the marked token `edge` is a neighbour that all sides have, and at most one side
 * removed the tokens of a range beside it. That removal is no part of the conflict. */
static bool versions_is_beyond(const struct msy_stored_text *text,
                               const struct versions_sides *sides, size_t edge, size_t start,
                               size_t end)
{
    const uint32_t all = (1u << sides->count) - 1;
    uint32_t removers = 0;
    for (size_t n = 0; n < sides->count; n++) {
        if (!versions_view(&text->tokens[edge], sides, sides->at[n])) {
            return false;
        }
    }
    for (size_t i = start; i < end; i++) {
        for (size_t k = 0; k < text->tokens[i].edits; k++) {
            const struct msy_note_entry *entry = &text->tokens[i].entries[k];
            uint32_t seen = 0;
            for (size_t n = 0; n < sides->count && entry->was && !entry->now; n++) {
                seen |= (uint32_t)msy_note_includes(sides->at[n], entry->note) << n;
            }
            removers |= seen == all ? 0 : seen;
        }
    }
    return (removers & (removers - 1)) == 0;
}

/* Sets `side` to the states after the edit of one side. */
static void versions_take(const struct msy_stored_text *text, struct msy_stored_text *copy,
                          struct msy_passage passage, const struct versions_sides *sides,
                          const struct msy_note *side)
{
    bool begun = false;
    for (size_t i = 0; i < passage.start && !begun; i++) {
        begun = versions_view(&text->tokens[i], sides, side) != MSY_TOKEN_ABSENT;
    }
    for (size_t i = passage.start; i <= passage.end && i < text->count; i++) {
        const uint8_t state = versions_view(&text->tokens[i], sides, side);
        copy->tokens[i].side = state && !begun ? msy_text_ending(text) : state;
        begun |= state != MSY_TOKEN_ABSENT;
    }
    if (versions_is_beyond(text, sides, passage.first, passage.start, passage.first)) {
        versions_leave(copy, passage.start, passage.first);
    }
    if (versions_is_beyond(text, sides, passage.last, passage.last + 1, passage.end)) {
        versions_leave(copy, passage.last + 1, passage.end);
    }
}

/* Returns the last note that added or removed a token if it added it, or NULL. */
static const struct msy_note *versions_author(const struct msy_token *token)
{
    const struct msy_note *author = NULL;
    for (size_t i = 0; i < token->edits; i++) {
        const struct msy_note_entry *entry = &token->entries[i];
        author = !entry->was == !entry->now ? author : entry->now ? entry->note : NULL;
    }
    return author;
}

/* Sets `side` in a passage whose only known edit has a rival without a note. The rival's words have
 * no author, or have returned to a place that a later note describes without them. */
static void versions_separate(const struct msy_stored_text *text, struct msy_stored_text *copy,
                              struct msy_passage passage, bool noted)
{
    struct msy_token *tokens = copy->tokens;
    for (size_t i = passage.start; i < passage.end; i++) {
        tokens[i].side = versions_author(&tokens[i]) != NULL;
    }
    for (size_t n = 0; n < text->notes.spans_count; n++) {
        const struct msy_note_span *span = &text->notes.spans[n];
        size_t i = (span->note->sides & ADDS) != 0 ? msy_text_above(text, span->left) : passage.end;
        for (i = i > passage.start ? i : passage.start;
             i < passage.end &&
             (span->right.len == 0 || msy_bytes_compare(tokens[i].position, span->right) < 0);
             i++) {
            const struct msy_note *author = versions_author(&tokens[i]);
            tokens[i].side &=
                author == span->note || (author != NULL && !msy_note_includes(span->note, author));
        }
    }
    for (size_t i = passage.start; i <= passage.end && i < text->count; i++) {
        tokens[i].side = i == passage.end || (tokens[i].side != 0) == noted ? tokens[i].state : 0;
    }
    versions_lead(copy, passage);
}

/* Returns true if no token between two remains, although the side has some. */
static bool versions_removes(const struct msy_token *tokens, size_t first, size_t last)
{
    bool remains = false, restores = false;
    for (size_t i = first + 1; i < last; i++) {
        remains |= tokens[i].state != MSY_TOKEN_ABSENT;
        restores |= tokens[i].side != MSY_TOKEN_ABSENT;
    }
    return restores && !remains;
}

/* Sets `side` to the states before a write from a stale base. */
static void versions_take_earlier(struct msy_stored_text *text, struct msy_passage passage,
                                  const struct msy_note *stale)
{
    for (size_t i = passage.start; i <= passage.end && i < text->count; i++) {
        struct msy_token *token = &text->tokens[i];
        token->side = token->state;
        for (size_t k = token->edits; k-- > 0 && token->entries[k].note >= stale;) {
            const struct msy_note_entry *entry = &token->entries[k];
            if ((entry->note->sides & RAISES) != 0 && (entry->was || i < passage.end)) {
                token->side = entry->was;
            }
        }
    }
    /* Two old words around removed ones stand for a conflict of removals, which ends at them. */
    const struct msy_token *tokens = text->tokens;
    if (passage.first + 1 < passage.last && tokens[passage.first].side &&
        tokens[passage.last].side && versions_removes(tokens, passage.first, passage.last)) {
        versions_leave(text, passage.start, passage.first);
        versions_leave(text, passage.last + 1, passage.end);
    }
    /* Removed words whose replacement is unmarked belong to an edit without a conflict. */
    if (passage.end < text->count && versions_author(&tokens[passage.end]) == stale &&
        !versions_breaks(tokens[passage.end].state)) {
        versions_leave(text, passage.last + 1, passage.end);
    }
    versions_lead(text, passage);
}

/* Sets `side` to the words of a write from a stale base. */
static void versions_take_stale(struct msy_stored_text *text, struct msy_passage passage,
                                const struct msy_note *stale)
{
    bool adds = false;
    for (size_t i = passage.start; i < passage.end; i++) {
        struct msy_token *token = &text->tokens[i];
        token->side = MSY_TOKEN_ABSENT;
        for (size_t k = 0; k < token->edits; k++) {
            if (token->entries[k].note == stale && !token->entries[k].was) {
                token->side = token->state;
                adds = true;
            }
        }
    }
    for (size_t i = adds ? passage.end : passage.start; i <= passage.end && i < text->count; i++) {
        text->tokens[i].side = text->tokens[i].state;
    }
    versions_lead(text, passage);
}

/* Writes from a stale base can join a conflict. This finds the sides that started it, and lists
 * those writes in `later`, the latest first. */
static struct versions_sides versions_first_sides(struct msy_stored_text *text,
                                                  struct msy_passage passage,
                                                  struct versions_sides *later)
{
    struct versions_sides sides = versions_sides(text, passage, text->notes.count);
    *later = (struct versions_sides){.count = 0};
    for (bool joins = true; joins && sides.count == 1 && sides.stale;) {
        joins = false;
        for (size_t i = passage.first; i <= passage.last; i++) {
            for (size_t k = 0; k < text->tokens[i].edits; k++) {
                const struct msy_note_entry *entry = &text->tokens[i].entries[k];
                /* The marks are those that this write found, or that the one before it left. */
                const bool marked = k > 0 && (entry[-1].now & MSY_TOKEN_CONFLICT) != 0;
                joins |= entry->note == sides.at[0] &&
                         (marked || (entry->was & MSY_TOKEN_CONFLICT) != 0);
            }
        }
        if (later->count < MSY_VERSIONS_MAX) {
            later->at[later->count++] = sides.at[0];
        }
        if (joins) {
            sides = versions_sides(text, passage, (size_t)(sides.at[0] - text->notes.at));
        }
    }
    return sides;
}

void msy_passage_keep_notes(struct msy_stored_text *text, struct msy_passage passage)
{
    for (size_t i = passage.start; i < passage.end; i++) {
        for (size_t k = 0; k < text->tokens[i].edits; k++) {
            const struct msy_note_entry *entry = &text->tokens[i].entries[k];
            entry->note->needed |= !entry->was != !entry->now || versions_raises(entry);
        }
    }
}

/* ---- The versions ---- */

struct versions_search {
    struct msy_stored_text *text, copy;
    const struct msy_sequence *sequence;
    struct msy_versions *versions;
    uint64_t writers[MSY_VERSIONS_MAX];
    size_t count;
    size_t stale; /* The most writes from a stale base in one passage. */
    bool gaps;    /* True if the history lacks a word. */
};

static void versions_list_writers(struct versions_search *search)
{
    for (struct msy_passage passage = {0}; msy_passage_next(search->text, &passage);) {
        struct versions_sides later;
        const struct versions_sides sides = versions_first_sides(search->text, passage, &later);
        search->versions->partial |= sides.partial || later.count > 0;
        search->stale = later.count > search->stale ? later.count : search->stale;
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

/* Gives the removed tokens of all passages the words that their edits recorded. */
static meshsync_status versions_read_records(struct msy_stored_text *text,
                                             const struct msy_sequence *sequence)
{
    meshsync_status status = MESHSYNC_OK;
    for (struct msy_passage passage = {0}; msy_passage_next(text, &passage);) {
        for (size_t i = passage.start; i < passage.end; i++) {
            const struct msy_token *token = &text->tokens[i];
            for (size_t k = token->edits; k-- > 0 && token->body.len == 0;) {
                struct msy_note *note = token->entries[k].note;
                if (status == MESHSYNC_OK && !token->entries[k].now && !note->recalled) {
                    note->recalled = true;
                    status = msy_note_recall(note, sequence, text);
                }
            }
        }
    }
    return status;
}

/* Gets the time of the last note about a token. A later text can use its position again. */
static meshsync_status versions_time(const struct msy_sequence *sequence,
                                     const struct msy_token *token, uint64_t *hlc)
{
    const meshsync_bytes parts[] = {sequence->key, token->entries[token->edits - 1].note->name};
    meshsync_sibling sibling = {.hlc = UINT64_MAX};
    meshsync_entry entry;
    meshsync_status status = meshsync_get(sequence->snapshot, sequence->collection,
                                          &(meshsync_path){parts, 2}, &entry, sequence->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_sibling_at(sequence->snapshot, 0, &sibling, sequence->error);
    }
    *hlc = sibling.hlc;
    return status;
}

/* Gets a word that has no record from the history, unless it has been compacted or erased. Release
 * 0.5 wrote no records, and neither does a very large edit. */
static meshsync_status versions_recall(struct versions_search *search, struct msy_token *token)
{
    const struct msy_sequence *sequence = search->sequence;
    const meshsync_bytes parts[] = {sequence->key, token->position};
    meshsync_history_change change = {.size = sizeof change};
    meshsync_history *history = NULL;
    uint64_t hlc = UINT64_MAX;
    meshsync_status status = token->position.len > sequence->position_bytes_max ? MESHSYNC_E_END
                             : sequence->basis.lsn == 0 ? versions_time(sequence, token, &hlc)
                                                        : MESHSYNC_OK;
    if (status == MESHSYNC_OK) {
        status = meshsync_history_open(sequence->basis.space, sequence->collection,
                                       &(meshsync_path){parts, 2}, &history, sequence->error);
    }
    while (status == MESHSYNC_OK && token->body.len == 0 &&
           (status = meshsync_history_next(history, &change, sequence->error)) == MESHSYNC_OK) {
        for (size_t i = 0; i < change.ops_count && !change.excluded && status == MESHSYNC_OK; i++) {
            const meshsync_value *value = &change.ops[i].value;
            if (change.hlc <= hlc && value->type == MESHSYNC_VALUE_STRING && value->bytes.len > 0 &&
                msy_utf8_valid(value->bytes)) {
                token->body = msy_bytes(value->bytes.data, msy_token_length(value->bytes));
                status = msy_text_copy_body(search->text, &token->body, sequence->error);
            }
        }
    }
    meshsync_history_close(history);
    if (status == MESHSYNC_E_END || status == MESHSYNC_E_NOT_FOUND) {
        token->body = meshsync_bytes_of(" [...]");
        token->gap = search->gaps = true;
        return MESHSYNC_OK;
    }
    return status;
}

/* The versions of concurrent writers come first, and then those of writes from a stale base. */
static void versions_choose(struct versions_search *search, size_t number)
{
    struct msy_stored_text *text = search->text, *copy = &search->copy;
    const size_t first = search->count > 0 ? search->count : 1;
    memcpy(copy->tokens, text->tokens, text->count * sizeof *text->tokens);
    for (struct msy_passage passage = {0}; msy_passage_next(text, &passage);) {
        struct versions_sides later;
        const struct versions_sides sides = versions_first_sides(text, passage, &later);
        if (later.count > 0 && number >= first) {
            const size_t skip = number - first < later.count ? number - first + 1 : later.count;
            versions_take_stale(copy, passage, later.at[later.count - skip]);
        } else if (sides.count > 1) {
            /* Two transactions of one writer can be concurrent too. */
            const struct msy_note *side = sides.at[0];
            for (size_t i = 0; i < sides.count && number < search->count; i++) {
                side = sides.at[i]->device == search->writers[number] ? sides.at[i] : side;
            }
            versions_take(text, copy, passage, &sides, side);
        } else if (later.count > 0) {
            versions_take_earlier(copy, passage, later.at[later.count - 1]);
        } else {
            versions_separate(text, copy, passage, number > 0);
        }
        msy_passage_choose(copy, passage);
    }
}

static meshsync_status versions_join(struct versions_search *search, meshsync_bytes *bytes)
{
    struct msy_stored_text *copy = &search->copy;
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; i < copy->count && status == MESHSYNC_OK; i++) {
        if (copy->tokens[i].state && copy->tokens[i].body.len == 0) {
            status = versions_recall(search, &copy->tokens[i]);
        }
    }
    return status == MESHSYNC_OK ? msy_text_join(copy, bytes, search->sequence->error) : status;
}

static meshsync_status versions_add(struct versions_search *search)
{
    struct msy_versions *versions = search->versions;
    meshsync_error *error = search->sequence->error;
    meshsync_bytes bytes = {NULL, 0};
    meshsync_status status = versions_join(search, &bytes);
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
    meshsync_status status = versions_read_records(text, sequence);
    *versions = (struct msy_versions){.count = 0};
    if (status != MESHSYNC_OK || !msy_passage_next(text, &(struct msy_passage){0})) {
        return status;
    }
    search.copy.count = text->count;
    search.copy.tokens = calloc(text->count + 1, sizeof *text->tokens);
    if (search.copy.tokens == NULL) {
        return msy_ml_no_memory(sequence->error);
    }
    versions_list_writers(&search);
    const size_t count = (search.count > 0 ? search.count : 1) + search.stale;
    for (size_t i = 0; (i < count || i < 2) && i < MSY_VERSIONS_MAX && status == MESHSYNC_OK; i++) {
        versions_choose(&search, i);
        status = versions_add(&search);
    }
    versions->partial |= search.gaps;
    msy_text_fini(&search.copy);
    return status;
}

/* ---- The reading ---- */

/* Gives a passage of the copy the words of a side. Returns 2 if they are all in their fields, and
 * none is left out as a repetition of another side's, else 1 if none needs the history, else 0. */
static int versions_try(struct versions_search *search, struct msy_passage passage,
                        const struct versions_sides *sides, const struct msy_note *side)
{
    struct msy_token *tokens = search->copy.tokens;
    bool stored = true, known = true;
    for (size_t i = passage.start; i <= passage.end && i < search->text->count; i++) {
        tokens[i].state = search->text->tokens[i].state;
    }
    versions_take(search->text, &search->copy, passage, sides, side);
    msy_passage_choose(&search->copy, passage);
    for (size_t i = passage.start; i < passage.end; i++) {
        stored &= tokens[i].field != NULL ? tokens[i].state || !tokens[i].side : !tokens[i].state;
        known &= !tokens[i].state || tokens[i].body.len > 0;
    }
    return stored + known;
}

/* The history differs between nodes, so it has no part in the choice. A side that needs none goes
 * first. The order of writers then favours the same one in all passages. */
static void versions_pick(struct versions_search *search, struct msy_passage passage,
                          const struct versions_sides *sides)
{
    const struct msy_note *best = NULL;
    int best_rank = 0;
    for (size_t i = 0; i < sides->count; i++) {
        const int rank = versions_try(search, passage, sides, sides->at[i]);
        if (best == NULL ||
            (rank != best_rank ? rank > best_rank : sides->at[i]->device > best->device)) {
            best = sides->at[i];
            best_rank = rank;
        }
    }
    (void)versions_try(search, passage, sides, best);
}

/* Returns true if an edit without a note has removed the surroundings of a passage. */
static bool versions_is_orphaned(const struct msy_stored_text *text, struct msy_passage passage)
{
    const meshsync_bytes first = text->tokens[passage.first].position;
    const meshsync_bytes last = text->tokens[passage.last].position;
    const bool alone = passage.start == 0 && passage.end == text->count;
    size_t spans = 0, orphans = 0;
    for (size_t i = 0; i < text->notes.spans_count; i++) {
        const struct msy_note_span *span = &text->notes.spans[i];
        if ((span->note->sides & ADDS) != 0 && msy_bytes_compare(span->left, last) < 0 &&
            (span->right.len == 0 || msy_bytes_compare(first, span->right) < 0)) {
            spans++;
            orphans += msy_span_is_orphaned(text, span);
        }
    }
    return orphans > 0 && (alone || orphans == spans);
}

meshsync_status msy_reading_find(struct msy_stored_text *text, const struct msy_sequence *sequence,
                                 struct msy_reading *reading)
{
    struct versions_search search = {.text = text, .sequence = sequence};
    struct msy_stored_text *copy = &search.copy;
    meshsync_status status = versions_read_records(text, sequence);
    reading->text.bytes = text->bytes;
    if (status != MESHSYNC_OK || !msy_passage_next(text, &(struct msy_passage){0})) {
        return status;
    }
    copy->count = text->count;
    copy->tokens = calloc(text->count + 1, sizeof *text->tokens);
    if (copy->tokens == NULL) {
        return msy_ml_no_memory(sequence->error);
    }
    memcpy(copy->tokens, text->tokens, text->count * sizeof *text->tokens);
    for (struct msy_passage passage = {0}; msy_passage_next(text, &passage);) {
        struct versions_sides later;
        const struct versions_sides sides = versions_first_sides(text, passage, &later);
        if (sides.count > 1) {
            versions_pick(&search, passage, &sides);
            continue;
        }
        /* A write from a stale base does not record which words the earlier edit had removed. */
        if (later.count > 0) {
            versions_take_earlier(copy, passage, later.at[later.count - 1]);
        } else {
            const bool orphaned = versions_is_orphaned(text, passage);
            versions_separate(text, copy, passage, !orphaned);
        }
        msy_passage_choose(copy, passage);
    }
    status = versions_join(&search, &(meshsync_bytes){NULL, 0});
    reading->text = *copy;
    return status;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Finds each old token in the new text, and stores the bytes between them as new tokens. The fields
 * then concatenate to the new text, whatever a merge had changed in the old one. */
#include "ml/text/patch.h"

#include <stdlib.h>
#include <string.h>

/* An edit that is too large for a transaction stores up to this many words per field. */
enum { PATCH_GROUP_WORDS_MAX = 1024 };

/* What becomes of an old token. */
struct fate {
    uint32_t start, end; /* Its bytes in the new text. */
    uint32_t hunks;      /* The number of hunks before it. */
    uint8_t state;
    bool follows_new;
    bool raised; /* True if the write has a conflict of its own here. */
};

struct patch {
    struct msy_edit *edit;
    const struct msy_stored_text *before, *after;
    struct msy_hunks hunks;
    struct fate *fates; /* One for each token, and one for the end. */
    size_t count, group;
    size_t next, done; /* The hunks and new bytes that have become items. */
};

/* Returns the offset of a word with the line ending before it. */
static size_t patch_start(const struct msy_draft *draft, size_t word)
{
    return word == 0 ? 0 : draft->words.at[word - msy_draft_starts_line(draft, word)].item + 1;
}

static size_t patch_body(const struct msy_draft *draft, size_t word)
{
    return draft->words.at[word].item + (msy_draft_starts_line(draft, word) ? 0u : 1u);
}

static uint8_t patch_state(const struct msy_stored_text *after, size_t start, size_t end)
{
    const uint8_t *bytes = after->bytes.data;
    const bool conflict =
        after->conflicts != NULL && !msy_is_blank(bytes[end - 1]) && after->conflicts[end - 2];
    return msy_token_lead(msy_bytes(bytes + start, end - start)) |
           (conflict ? MSY_TOKEN_CONFLICT : 0);
}

/* Keeps a token if the new text has it at an offset. */
static void patch_keep(const struct msy_token *token, const struct msy_stored_text *after,
                       size_t at, size_t done, struct fate *fate)
{
    const meshsync_bytes text = after->bytes;
    const meshsync_bytes body = token->body;
    if (token->position.len == 0 || at < done || at >= text.len || body.len > text.len - at ||
        body.data[0] != (text.data[at] == '\n' ? ' ' : text.data[at]) ||
        memcmp(body.data + 1, text.data + at + 1, body.len - 1) != 0) {
        return;
    }
    fate->start = (uint32_t)(at - (at > done && msy_newline_length(text, at - 1) == 2));
    fate->end = (uint32_t)(at + body.len);
    fate->state = patch_state(after, fate->start, fate->end);
    fate->follows_new = fate->start > done;
}

static void patch_match(struct patch *patch)
{
    const struct msy_draft *a = &patch->before->draft;
    const struct msy_draft *b = &patch->after->draft;
    const struct msy_hunk *hunks = patch->hunks.at;
    size_t done = 0;
    for (size_t i = 0, x = 0, next = 0; i < patch->count; i++) {
        const struct msy_token *token = &patch->before->tokens[i];
        if (token->state == MSY_TOKEN_ABSENT) {
            continue;
        }
        while (x + 1 < a->words.count && patch_start(a, x + 1) <= token->offset) {
            x++;
        }
        while (next < patch->hunks.count && hunks[next].x_end <= x) {
            next++;
        }
        patch->fates[i].hunks = (uint32_t)next;
        if (next == patch->hunks.count || x < hunks[next].x) {
            const size_t y = next > 0 ? x - hunks[next - 1].x_end + hunks[next - 1].y_end : x;
            const size_t at = patch_body(b, y) + token->offset - patch_body(a, x);
            const size_t added = next > 0 ? patch_start(b, hunks[next - 1].y_end) : 0;
            if (at >= added) {
                patch_keep(token, patch->after, at, done, &patch->fates[i]);
            }
            done = patch->fates[i].end > done ? patch->fates[i].end : done;
        }
    }
    patch->fates[patch->count] = (struct fate){.start = (uint32_t)patch->after->bytes.len,
                                               .hunks = (uint32_t)patch->hunks.count,
                                               .state = MSY_TOKEN_INLINE,
                                               .follows_new = done < patch->after->bytes.len};
}

/* A conflict lasts until an edit changes its words. A write without changes accepts them all. */
static void patch_keep_conflicts(struct patch *patch)
{
    const struct msy_token *tokens = patch->before->tokens;
    struct fate *fates = patch->fates;
    const bool accepts =
        patch->hunks.count == 0 && patch->after->conflicts == NULL && !patch->before->settles;
    for (size_t start = 0, end = 1; start < patch->count && !accepts; start = end++) {
        if ((tokens[start].state & MSY_TOKEN_CONFLICT) == 0) {
            continue;
        }
        bool edited = tokens[start].settled || fates[start].state == MSY_TOKEN_ABSENT;
        for (; end < patch->count && (tokens[end].state == MSY_TOKEN_ABSENT ||
                                      (tokens[end].state & MSY_TOKEN_CONFLICT) != 0);
             end++) {
            edited |=
                tokens[end].state != MSY_TOKEN_ABSENT &&
                (fates[end].state == MSY_TOKEN_ABSENT || fates[end].hunks != fates[start].hunks);
        }
        for (size_t i = start; i < end && !edited; i++) {
            fates[i].state |= tokens[i].state & MSY_TOKEN_CONFLICT;
        }
    }
}

/* Marks the words of open conflicts again. New bytes go before or after such a passage. */
static void patch_keep_spared(struct patch *patch)
{
    struct fate next = {.state = MSY_TOKEN_ABSENT};
    for (size_t i = patch->count; i-- > 0;) {
        const struct msy_token *token = &patch->before->tokens[i];
        struct fate *fate = &patch->fates[i];
        if (!token->spared) {
            next.start = next.hunks = 0;
        } else if (token->state == MSY_TOKEN_ABSENT) {
            *fate = (struct fate){.start = next.start, .end = next.start, .hunks = next.hunks};
        } else if (fate->state != MSY_TOKEN_ABSENT) {
            fate->raised = (fate->state & MSY_TOKEN_CONFLICT) != 0;
            fate->state |= token->field != NULL ? MSY_TOKEN_CONFLICT : 0;
            next = *fate;
        }
    }
}

static meshsync_status patch_emit(struct patch *patch, struct msy_item item)
{
    item.value.type = MESHSYNC_VALUE_STRING;
    return msy_items_add(&patch->edit->items, &item, patch->edit->sequence.error);
}

static meshsync_status patch_emit_passage(struct patch *patch, size_t end, uint8_t rank)
{
    const uint8_t *b = patch->after->bytes.data;
    meshsync_status status = MESHSYNC_OK;
    for (const size_t first = patch->done; patch->done < end && status == MESHSYNC_OK;) {
        const size_t start = patch->done;
        struct msy_item item = {.change = MSY_ITEM_ADD, .rank = rank, .continues = start > first};
        for (size_t words = 0; words < patch->group && patch->done < end; words++) {
            patch->done += msy_token_length(msy_bytes(b + patch->done, end - patch->done));
        }
        item.value.bytes = msy_bytes(b + start, patch->done - start);
        item.now = patch_state(patch->after, start, patch->done);
        status = patch_emit(patch, item);
    }
    return status;
}

static bool patch_is_gone(const struct msy_token *token)
{
    return token->field == NULL && token->state == MSY_TOKEN_ABSENT && !token->spared;
}

/* Puts new lines before token `index`, between the removed end of one line and the removed start of
 * the next. Another device may still add words to either. */
static meshsync_status patch_emit_lines(struct patch *patch, size_t index, size_t end)
{
    const struct msy_token *tokens = patch->before->tokens;
    meshsync_status status = MESHSYNC_OK;
    size_t first = index;
    while (first > 0 && patch_is_gone(&tokens[first - 1])) {
        first--;
    }
    size_t at = first;
    while (at > 0 && at < index && (tokens[at].entries->was & MSY_TOKEN_LEAD) < MSY_TOKEN_LF &&
           (tokens[at].entries->now & MSY_TOKEN_LEAD) < MSY_TOKEN_LF) {
        at++;
    }
    if (at > first) {
        status = patch_emit(patch, (struct msy_item){.position = tokens[at - 1].position});
    }
    status = status == MESHSYNC_OK ? patch_emit_passage(patch, end, MSY_RANK_LINES) : status;
    return status == MESHSYNC_OK && at < index
               ? patch_emit(patch, (struct msy_item){.position = tokens[at].position})
               : status;
}

/* Adds the new bytes that precede a token. */
static meshsync_status patch_emit_new(struct patch *patch, size_t index)
{
    const struct fate *fate = &patch->fates[index];
    const struct msy_draft *b = &patch->after->draft;
    meshsync_status status = MESHSYNC_OK;
    for (bool lines = false; patch->next < fate->hunks && status == MESHSYNC_OK; patch->next++) {
        const struct msy_hunk *hunk = &patch->hunks.at[patch->next];
        const size_t end = patch_start(b, hunk->y_end);
        if (hunk->lines && !lines && patch->done < end) {
            lines = true;
            status = patch_emit_lines(patch, index, end);
        } else {
            const bool prefix = msy_draft_starts_line(&patch->before->draft, hunk->x);
            status = patch_emit_passage(patch, end,
                                        hunk->x < hunk->x_end ? MSY_RANK_REPLACEMENT
                                        : prefix              ? MSY_RANK_PREFIX
                                                              : MSY_RANK_WORDS);
        }
    }
    return status == MESHSYNC_OK ? patch_emit_passage(patch, fate->start, MSY_RANK_REPLACEMENT)
                                 : status;
}

static struct msy_item patch_item(const struct patch *patch, size_t index)
{
    const struct msy_token *token = &patch->before->tokens[index];
    const struct fate *fate = &patch->fates[index];
    return (struct msy_item){
        .position = token->position,
        .value.bytes = {patch->after->bytes.data + fate->start, fate->end - fate->start},
        .stored = token->field != NULL && token->field->position.data == token->position.data,
        .was =
            token->spared ? token->stored | (fate->raised ? 0 : MSY_TOKEN_CONFLICT) : token->state,
        .now = fate->state};
}

/* Adds a token of an open conflict that is stored but not shown, or is not stored. Neither changes,
 * so the notes still tell which side wrote it. */
static meshsync_status patch_emit_spared(struct patch *patch, size_t index)
{
    const struct msy_token *token = &patch->before->tokens[index];
    const struct fate *fate = &patch->fates[index];
    struct msy_item item = {.position = token->position, .stored = token->field != NULL};
    if (item.stored) {
        item.value.bytes = token->field->value.bytes;
        item.was = item.now = token->stored | MSY_TOKEN_CONFLICT;
    }
    const meshsync_status status = patch_emit_new(patch, index);
    patch->done += fate->end - fate->start;
    return status == MESHSYNC_OK ? patch_emit(patch, item) : status;
}

/* Returns true if a field of several tokens must be split: it changes, or its line does. */
static bool patch_splits(const struct patch *patch, size_t start, size_t end)
{
    enum { LINE_TOKENS_MAX = 256 };
    const struct msy_token *tokens = patch->before->tokens;
    const struct fate *fates = patch->fates;
    bool splits = false;
    for (size_t i = start; i < end; i++) {
        splits |= fates[i].state != tokens[i].stored || tokens[i].state != tokens[i].stored ||
                  (i > start && fates[i].follows_new);
    }
    const bool starts_line = tokens[end - 1].stored != MSY_TOKEN_INLINE;
    for (size_t i = end; i <= patch->count && i < end + LINE_TOKENS_MAX && !splits; i++) {
        const int lead = fates[i].state & MSY_TOKEN_LEAD;
        splits = fates[i].follows_new ||
                 (starts_line && lead == MSY_TOKEN_ABSENT && tokens[i].state != MSY_TOKEN_ABSENT);
        if (lead >= (starts_line ? MSY_TOKEN_LF : MSY_TOKEN_INLINE)) {
            break;
        }
    }
    return splits;
}

/* Adds the tokens of one field, or one token that no field holds. */
static meshsync_status patch_emit_field(struct patch *patch, size_t start, size_t end)
{
    const struct msy_token *tokens = patch->before->tokens;
    const struct msy_item *field = tokens[start].field;
    if (tokens[start].spared && (field == NULL || tokens[start].state == MSY_TOKEN_ABSENT)) {
        return patch_emit_spared(patch, start);
    }
    const bool same = field != NULL && field->change == MSY_ITEM_KEEP &&
                      (patch->fates[start].state & MSY_TOKEN_LEAD) == tokens[start].stored &&
                      (end == start + 1 || !patch_splits(patch, start, end));
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = start; i < (same ? start + 1 : end) && status == MESHSYNC_OK; i++) {
        struct msy_item item = patch_item(patch, i);
        if (patch_is_gone(&tokens[i]) || item.position.len == 0) {
            continue;
        }
        status = patch_emit_new(patch, i);
        if (same) {
            item.value.bytes = field->value.bytes;
        } else {
            item.change = (item.stored ? MSY_ITEM_REMOVE : 0) |
                          (item.now != MSY_TOKEN_ABSENT ? MSY_ITEM_ADD : 0);
        }
        patch->done += item.value.bytes.len;
        status = status == MESHSYNC_OK ? patch_emit(patch, item) : status;
    }
    return status;
}

static meshsync_status patch_emit_all(struct patch *patch)
{
    const struct msy_token *tokens = patch->before->tokens;
    meshsync_status status = MESHSYNC_OK;
    msy_items_fini(&patch->edit->items);
    patch->next = patch->done = 0;
    for (size_t start = 0, end = 1; start < patch->count && status == MESHSYNC_OK; start = end++) {
        const struct msy_item *field = tokens[start].field;
        for (size_t i = end; field != NULL && i < patch->count &&
                             (tokens[i].field == field || tokens[i].field == NULL);
             i++) {
            end = tokens[i].field == field ? i + 1 : end;
        }
        status = patch_emit_field(patch, start, end);
    }
    return status == MESHSYNC_OK ? patch_emit_new(patch, patch->count) : status;
}

/* Finds the smallest groups that fit. */
static meshsync_status patch_fit(struct patch *patch)
{
    size_t added = patch->count == 0 ? patch->after->draft.words.count : 0;
    for (size_t i = 0; i < patch->hunks.count; i++) {
        added += patch->hunks.at[i].y_end - patch->hunks.at[i].y;
    }
    patch->group = 1 + added / MESHSYNC_TXN_OPS_MAX;
    do {
        meshsync_status status = patch_emit_all(patch);
        status = status == MESHSYNC_OK ? msy_edit_place(patch->edit) : status;
        if (status != MESHSYNC_OK || msy_edit_fits(patch->edit)) {
            return status;
        }
        patch->group *= 2;
    } while (patch->group <= PATCH_GROUP_WORDS_MAX);
    return MESHSYNC_E_END;
}

meshsync_status msy_patch_plan(struct msy_edit *edit, struct msy_stored_text *before,
                               struct msy_stored_text *after)
{
    struct patch patch = {
        .edit = edit, .before = before, .after = after, .count = edit->clears ? 0 : before->count};
    meshsync_status status = MESHSYNC_OK;
    patch.fates = calloc(patch.count + 1, sizeof *patch.fates);
    if (patch.fates == NULL) {
        return msy_ml_no_memory(edit->sequence.error);
    }
    if (patch.count > 0) {
        status =
            msy_draft_compare(&before->draft, &after->draft, &patch.hunks, edit->sequence.error);
    }
    if (status == MESHSYNC_OK) {
        patch_match(&patch);
        patch_keep_conflicts(&patch);
        patch_keep_spared(&patch);
        status = patch_fit(&patch);
    }
    free(patch.fates);
    free(patch.hunks.at);
    return status;
}

/* Returns true if the write leaves the words that a passage shows as they are, and can keep its
 * other fields. */
static bool patch_spares(const struct patch *patch, struct msy_passage passage)
{
    const struct msy_token *tokens = patch->before->tokens;
    bool spares = !tokens[passage.first].settled;
    bool shows = false;
    for (size_t i = passage.start; i < passage.end; i++) {
        const struct msy_item *field = tokens[i].field;
        if (tokens[i].state != MSY_TOKEN_ABSENT) {
            spares &= patch->fates[i].state && !(shows && patch->fates[i].follows_new);
            shows = true;
        } else if (field != NULL) {
            spares &= msy_token_length(field->value.bytes) == field->value.bytes.len;
        }
    }
    const struct fate *next = &patch->fates[passage.end];
    return spares && (shows || !next->follows_new);
}

meshsync_status msy_patch_spare(struct msy_stored_text *text, struct msy_stored_text *shown,
                                struct msy_stored_text *after, meshsync_error *error)
{
    struct patch patch = {.before = shown, .after = after, .count = shown->count};
    patch.fates = calloc(patch.count + 1, sizeof *patch.fates);
    if (patch.fates == NULL) {
        return msy_ml_no_memory(error);
    }
    meshsync_status status = msy_draft_compare(&shown->draft, &after->draft, &patch.hunks, error);
    if (status == MESHSYNC_OK) {
        patch_match(&patch);
    }
    for (struct msy_passage passage = {0};
         status == MESHSYNC_OK && msy_passage_next(text, &passage);) {
        const bool spared = patch_spares(&patch, passage);
        if (spared) {
            msy_passage_keep_notes(text, passage);
        } else if (shown->tokens[passage.first].unseen) {
            status = msy_fail(error, MESHSYNC_E_CONFLICT,
                              "this edit changes a passage in which two later edits conflict: "
                              "read the text again and repeat the edit");
        }
        for (size_t i = passage.start; i < passage.end; i++) {
            struct msy_token *token = &text->tokens[i];
            if (!spared && shown->tokens[i].gap && patch.fates[i].state != MSY_TOKEN_ABSENT) {
                status = msy_fail(error, MESHSYNC_E_CONFLICT,
                                  "this edit decides a conflict that lacks compacted or erased "
                                  "words: replace each [...] in that passage");
            }
            token->settled = !spared;
            token->spared = spared;
            token->state = spared ? shown->tokens[i].state : token->state;
            token->body = spared ? shown->tokens[i].body : token->body;
        }
        if (spared && passage.end < text->count) {
            text->tokens[passage.end].state = shown->tokens[passage.end].state;
        }
    }
    free(patch.fates);
    free(patch.hunks.at);
    text->settles = true;
    return status == MESHSYNC_OK ? msy_text_join(text, &(meshsync_bytes){NULL, 0}, error) : status;
}

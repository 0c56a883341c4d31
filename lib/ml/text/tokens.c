/* SPDX-License-Identifier: Apache-2.0 */
/* Splits the fields of a text into tokens, and joins the merged tokens into its bytes. */
#include "ml/text/tokens.h"

#include <stdlib.h>
#include <string.h>

void msy_text_fini(struct msy_stored_text *text)
{
    msy_items_fini(&text->fields);
    msy_notes_fini(&text->notes);
    msy_draft_fini(&text->draft);
    free(text->tokens);
}

static meshsync_bytes tokens_without_lead(meshsync_bytes bytes)
{
    const size_t lead = bytes.data[0] == ' ' ? 1 : msy_newline_length(bytes, 0);
    return msy_bytes(bytes.data + lead, bytes.len - lead);
}

meshsync_status msy_text_copy_body(struct msy_stored_text *text, meshsync_bytes *bytes,
                                   meshsync_error *error)
{
    const size_t ending = msy_newline_length(*bytes, 0);
    const size_t skip = ending > 0 ? ending - 1 : 0;
    uint8_t *body = msy_ml_arena_alloc(&text->fields.arena, bytes->len - skip);
    if (body == NULL) {
        return msy_ml_no_memory(error);
    }
    *bytes = msy_bytes(memcpy(body, bytes->data + skip, bytes->len - skip), bytes->len - skip);
    body[0] = ending > 0 ? ' ' : body[0];
    return MESHSYNC_OK;
}

uint8_t msy_text_ending(const struct msy_stored_text *text)
{
    return msy_token_lead(msy_draft_ending(text->bytes, text->bytes, text->bytes));
}

/* Concatenates the fields, and joins the concurrent values of each. */
static meshsync_status tokens_join_fields(struct msy_stored_text *text, meshsync_error *error)
{
    struct msy_items *fields = &text->fields;
    const size_t count = fields->count;
    size_t len = 1;
    for (size_t i = 0; i < count; i++) {
        len += fields->at[i].value.bytes.len;
    }
    uint8_t *end = msy_ml_arena_alloc(&fields->arena, len);
    if (end == NULL) {
        return msy_ml_no_memory(error);
    }
    text->bytes.data = end;
    if (count == 0 || fields->at[0].value.bytes.data[0] != ' ') {
        *end++ = ' ';
    }
    fields->count = 0;
    struct msy_item *last = NULL;
    for (size_t i = 0; i < count; i++) {
        const meshsync_bytes bytes = fields->at[i].value.bytes;
        if (last == NULL || last->position.data != fields->at[i].position.data) {
            last = &fields->at[fields->count++];
            last->position = fields->at[i].position;
            last->value.bytes = msy_bytes(end, 0);
        } else {
            last->change = MSY_ITEM_MOVE;
            if (text->notes.count > 0 && msy_bytes_equal(tokens_without_lead(last->value.bytes),
                                                         tokens_without_lead(bytes))) {
                continue;
            }
        }
        memcpy(end, bytes.data, bytes.len);
        end += bytes.len;
        last->value.bytes.len += bytes.len;
    }
    text->bytes.len = (size_t)(end - text->bytes.data);
    return MESHSYNC_OK;
}

/* Adds a token with its entries, which start at *next. */
static meshsync_status tokens_push(struct msy_stored_text *text, struct msy_token token,
                                   size_t *next, meshsync_error *error)
{
    const struct msy_notes *notes = &text->notes;
    token.state = token.stored;
    for (; *next < notes->entries_count &&
           msy_bytes_equal(notes->entries[*next].position, token.position);
         ++*next) {
        const struct msy_note_entry *entry = &notes->entries[*next];
        token.entries = token.entries != NULL ? token.entries : entry;
        token.edits++;
        if (entry->note->head && token.stored != MSY_TOKEN_ABSENT) {
            token.state |= entry->now & MSY_TOKEN_CONFLICT;
        }
    }
    const meshsync_status status =
        msy_ml_reserve(&text->tokens, &text->capacity, text->count + 1, sizeof token, error);
    if (status == MESHSYNC_OK) {
        text->tokens[text->count++] = token;
    }
    return status;
}

static meshsync_status tokens_push_removed(struct msy_stored_text *text, meshsync_bytes until,
                                           size_t *next, meshsync_error *error)
{
    const struct msy_notes *notes = &text->notes;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && *next < notes->entries_count &&
           msy_bytes_compare(notes->entries[*next].position, until) < 0) {
        const struct msy_token token = {.position = notes->entries[*next].position};
        status = tokens_push(text, token, next, error);
    }
    return status;
}

static meshsync_status tokens_split(struct msy_stored_text *text,
                                    const struct msy_sequence *sequence, size_t index, size_t *next)
{
    const struct msy_item *field = &text->fields.at[index];
    const meshsync_bytes right =
        index + 1 < text->fields.count ? field[1].position : msy_bytes(NULL, 0);
    meshsync_bytes rest = field->value.bytes;
    meshsync_status status = MESHSYNC_OK;
    for (int64_t part = 0; rest.len > 0 && status == MESHSYNC_OK; part++) {
        const size_t len = msy_token_length(rest);
        struct msy_token token = {.position = field->position,
                                  .body = {rest.data, len},
                                  .field = field,
                                  .stored = msy_token_lead(rest)};
        if (token.stored != MSY_TOKEN_INLINE) {
            status = msy_text_copy_body(text, &token.body, sequence->error);
        }
        if (status == MESHSYNC_OK && part > 0) {
            struct msy_position position;
            const bool fits = msy_position_of_part(field->position, right, part, &position) &&
                              position.len <= sequence->position_bytes_max;
            token.position = msy_bytes(position.bytes, fits ? position.len : 0);
            status = msy_items_copy(&text->fields, &token.position, sequence->error);
        }
        if (status == MESHSYNC_OK) {
            status = tokens_push_removed(text, token.position, next, sequence->error);
        }
        status = status == MESHSYNC_OK ? tokens_push(text, token, next, sequence->error) : status;
        rest = msy_bytes(rest.data + len, rest.len - len);
    }
    return status;
}

static meshsync_status tokens_render(struct msy_stored_text *text, meshsync_error *error)
{
    size_t len = 1;
    for (size_t i = 0; i < text->count; i++) {
        len += text->tokens[i].body.len + 2;
    }
    if (len > INT32_MAX / 4) {
        return msy_fail(error, MESHSYNC_E_LIMIT, "the stored text is too long to edit: delete it");
    }
    uint8_t *out = msy_ml_arena_alloc(&text->fields.arena, len);
    if (out == NULL) {
        return msy_ml_no_memory(error);
    }
    out[0] = ' ';
    len = 1;
    for (size_t i = 0, shown = 0; i < text->count; i++) {
        struct msy_token *token = &text->tokens[i];
        const int lead = token->state & MSY_TOKEN_LEAD;
        if (lead == MSY_TOKEN_ABSENT) {
            continue;
        }
        if (lead == MSY_TOKEN_CRLF) {
            out[len++] = '\r';
        }
        if (lead != MSY_TOKEN_INLINE) {
            out[len++] = '\n';
        }
        const size_t skip =
            (shown++ == 0 || lead != MSY_TOKEN_INLINE) && token->body.data[0] == ' ';
        token->offset = (uint32_t)(len - skip);
        memcpy(out + len, token->body.data + skip, token->body.len - skip);
        len += token->body.len - skip;
    }
    text->bytes = msy_bytes(out, len);
    return MESHSYNC_OK;
}

meshsync_status msy_text_join(struct msy_stored_text *text, meshsync_bytes *bytes,
                              meshsync_error *error)
{
    for (size_t i = 0; i < text->count; i++) {
        if (text->tokens[i].state != MSY_TOKEN_ABSENT) {
            text->tokens[i].state = MSY_TOKEN_INLINE;
            break;
        }
    }
    const meshsync_status status = tokens_render(text, error);
    if (status == MESHSYNC_OK) {
        *bytes = msy_bytes(text->bytes.data + 1, text->bytes.len - 1);
    }
    return status;
}

meshsync_status msy_text_load(struct msy_stored_text *text, const struct msy_sequence *sequence,
                              bool edits)
{
    struct msy_window all = {.end = UINT64_MAX};
    struct msy_notes *notes = &text->notes;
    meshsync_error *error = sequence->error;
    size_t next = 0;
    meshsync_status status = msy_sequence_read(sequence, &all, &text->fields);
    status = status == MESHSYNC_OK ? msy_notes_read(notes, sequence) : status;
    if (status != MESHSYNC_OK || text->fields.count + notes->count == 0) {
        return status;
    }
    status = tokens_join_fields(text, error);
    const bool untracked =
        notes->count > 0 && notes->fields != text->fields.count % MSY_NOTE_NUMBERS;
    if (status != MESHSYNC_OK || !(edits || notes->heads > 1 || notes->conflicts || untracked)) {
        return status;
    }
    status = msy_notes_expand(notes, error);
    for (size_t i = 0; i < text->fields.count && status == MESHSYNC_OK; i++) {
        status = tokens_split(text, sequence, i, &next);
    }
    if (status == MESHSYNC_OK) {
        status = tokens_push_removed(text, meshsync_bytes_of("\xff"), &next, error);
    }
    if (status == MESHSYNC_OK && notes->heads > 1) {
        status = msy_text_resolve(text, error);
    }
    if (status == MESHSYNC_OK && (notes->heads > 1 || untracked)) {
        msy_text_check_spans(text);
    }
    return status == MESHSYNC_OK ? tokens_render(text, error) : status;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the texts of meshsync/text.h. A write compares the new text with its base, and applies
 * the differences to the current words, which it matches by position. */
#include <stdlib.h>
#include <string.h>

#include "ml/text/diff.h"
#include "ml/text/edit.h"

/* An edit that is too large for a transaction stores up to this many words per field. */
enum { TEXT_GROUP_WORDS_MAX = 1024 };

/* One version of a text. */
struct text_state {
    struct msy_items fields;
    struct msy_words words;
};

struct text_write {
    struct msy_edit edit;
    struct text_state current, earlier, wanted;
    struct text_state *base; /* `current` or `earlier`. */
    struct msy_items merged; /* One item per word. */
    size_t next;             /* The first current word that is not in `merged`. */
};

static meshsync_status text_load(const struct msy_sequence *sequence, struct text_state *state)
{
    struct msy_window all = {.end = UINT64_MAX};
    meshsync_status status = msy_sequence_read(sequence, &all, &state->fields);
    for (size_t i = 0; i < state->fields.count && status == MESHSYNC_OK; i++) {
        status = msy_words_add(&state->words, state->fields.at[i].value.bytes, i, sequence->error);
    }
    return status;
}

static meshsync_status text_load_base(struct text_write *write, const char *base)
{
    struct msy_sequence past = write->edit.sequence;
    char current[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_token_format(&past.basis.version, current);
    if (base == NULL || (strcmp(base, current) == 0 && past.basis.first_len == 0)) {
        write->base = &write->current;
        return MESHSYNC_OK;
    }
    write->base = &write->earlier;
    meshsync_status status =
        meshsync_snapshot_open_at(past.basis.space, base, &past.snapshot, past.error);
    if (status == MESHSYNC_E_FORGOTTEN) {
        return msy_fail(
            past.error, status,
            "compaction has discarded the base version: read the text again and repeat the edit");
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = text_load(&past, write->base);
    meshsync_snapshot_close(past.snapshot);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status; /* The collection is newer. */
}

/* A leading space makes the first word like any other, so that it survives a prepend. */
static meshsync_status text_split(struct text_state *wanted, meshsync_bytes text,
                                  meshsync_error *error)
{
    if (text.len > MESHSYNC_TEXT_BYTES_MAX) {
        return msy_fail(error, MESHSYNC_E_LIMIT,
                        "a text is limited to %u bytes: split it, or store it as a file",
                        MESHSYNC_TEXT_BYTES_MAX);
    }
    if (msy_ml_check_bytes(text, "text", error) != MESHSYNC_OK) {
        return MESHSYNC_E_INVALID;
    }
    if (!msy_utf8_valid(text)) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the text is not valid UTF-8: convert it first");
    }
    uint8_t *copy = msy_ml_arena_alloc(&wanted->fields.arena, text.len + 1);
    if (copy == NULL) {
        return msy_ml_no_memory(error);
    }
    copy[0] = ' ';
    if (text.len > 0) {
        memcpy(copy + 1, text.data, text.len);
    }
    return msy_words_add(&wanted->words, msy_bytes(copy, text.len + 1), 0, error);
}

/* ---- Merging ---- */

static meshsync_bytes text_position(const struct text_state *state, size_t word)
{
    return state->fields.at[state->words.at[word].item].position;
}

static meshsync_status text_emit(struct text_write *write, meshsync_bytes position,
                                 meshsync_bytes word, uint8_t change)
{
    const struct msy_item item = {.position = position,
                                  .value = {.type = MESHSYNC_VALUE_STRING, .bytes = word},
                                  .change = change};
    return msy_items_add(&write->merged, &item, write->edit.sequence.error);
}

static meshsync_status text_emit_current(struct text_write *write, uint8_t change)
{
    const size_t word = write->next++;
    return text_emit(write, text_position(&write->current, word),
                     write->current.words.at[word].bytes, change);
}

/* Keeps the current words that precede a word of the base, or its end. */
static meshsync_status text_advance(struct text_write *write, size_t word)
{
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && write->next < write->current.words.count &&
           (word == write->base->words.count ||
            msy_bytes_compare(text_position(&write->current, write->next),
                              text_position(write->base, word)) < 0)) {
        status = text_emit_current(write, MSY_ITEM_KEEP);
    }
    return status;
}

static bool text_is_next(const struct text_write *write, size_t word)
{
    return write->next < write->current.words.count &&
           msy_bytes_equal(text_position(&write->current, write->next),
                           text_position(write->base, word)) &&
           msy_bytes_equal(write->current.words.at[write->next].bytes,
                           write->base->words.at[word].bytes);
}

/* A merge can leave words that a split would divide differently. Returns true if that is the only
 * difference from words x and y up to the next common word. Two devices that both rewrote such
 * words would duplicate them. */
static bool text_same_bytes(const struct msy_words *base, size_t x, const struct msy_words *wanted,
                            size_t y)
{
    meshsync_bytes rest = msy_bytes(y < wanted->count ? wanted->at[y].bytes.data : NULL, 0);
    for (; y < wanted->count && !wanted->at[y].common; y++) {
        rest.len += wanted->at[y].bytes.len;
    }
    for (; x < base->count && !base->at[x].common; x++) {
        const meshsync_bytes word = base->at[x].bytes;
        if (word.len > rest.len || !msy_bytes_equal(word, msy_bytes(rest.data, word.len))) {
            return false;
        }
        rest = msy_bytes(rest.data + word.len, rest.len - word.len);
    }
    return rest.len == 0;
}

static meshsync_status text_merge(struct text_write *write)
{
    const struct msy_words *base = &write->base->words;
    const struct msy_words *wanted = &write->wanted.words;
    meshsync_status status = MESHSYNC_OK;
    bool same = false;
    for (size_t x = 0, y = 0; x <= base->count && status == MESHSYNC_OK; x++) {
        const bool stays = x == base->count || base->at[x].common;
        same = x == 0 || base->at[x - 1].common ? text_same_bytes(base, x, wanted, y) : same;
        status = text_advance(write, x);
        for (; stays && y < wanted->count && !wanted->at[y].common && status == MESHSYNC_OK; y++) {
            status = same ? status
                          : text_emit(write, msy_bytes(NULL, 0), wanted->at[y].bytes, MSY_ITEM_ADD);
        }
        y += stays ? 1 : 0;
        if (status == MESHSYNC_OK && x < base->count && text_is_next(write, x)) {
            status = text_emit_current(write, stays || same ? MSY_ITEM_KEEP : MSY_ITEM_REMOVE);
        }
    }
    msy_edit_split_fields(&write->merged);
    return status;
}

/* ---- Fitting an edit into one transaction ---- */

/* Fills the edit from the merged words, with up to `group` new words per field. */
static meshsync_status text_group(struct text_write *write, size_t group)
{
    struct msy_edit *edit = &write->edit;
    struct msy_items *out = &edit->items;
    const uint8_t *field = NULL;
    size_t len = 0;
    size_t open = 0;
    size_t words = group; /* The number of words in out->at[open]. */
    for (size_t i = 0; i < write->merged.count; i++) {
        len += write->merged.at[i].value.bytes.len;
    }
    msy_items_fini(out);
    uint8_t *end = msy_ml_arena_alloc(&out->arena, len);
    meshsync_status status = end != NULL ? MESHSYNC_OK : msy_ml_no_memory(edit->sequence.error);
    for (size_t i = 0; i < write->merged.count && status == MESHSYNC_OK; i++) {
        struct msy_item item = write->merged.at[i];
        const meshsync_bytes word = item.value.bytes;
        const bool stays = item.change == MSY_ITEM_KEEP && !edit->clears;
        const bool adds = !stays && item.change != MSY_ITEM_REMOVE;
        if (stays && item.position.data == field &&
            out->at[out->count - 1].value.bytes.data + out->at[out->count - 1].value.bytes.len ==
                word.data) {
            out->at[out->count - 1].value.bytes.len += word.len;
        } else if (stays ||
                   (!edit->clears && item.position.len > 0 && item.position.data != field)) {
            field = item.position.data;
            item.change &= MSY_ITEM_REMOVE;
            status = msy_items_add(out, &item, edit->sequence.error);
        }
        words = stays ? group : words;
        if (adds && words == group && status == MESHSYNC_OK) {
            item = (struct msy_item){.value = {.type = MESHSYNC_VALUE_STRING, .bytes = {end, 0}},
                                     .change = MSY_ITEM_ADD};
            open = out->count;
            words = 0;
            status = msy_items_add(out, &item, edit->sequence.error);
        }
        if (adds && status == MESHSYNC_OK) {
            memcpy(end, word.data, word.len);
            end += word.len;
            out->at[open].value.bytes.len += word.len;
            words++;
        }
    }
    return status;
}

/* Finds the smallest groups that fit. Returns E_END if none do. */
static meshsync_status text_plan(struct text_write *write)
{
    size_t added = 0;
    for (size_t i = 0; i < write->merged.count; i++) {
        const uint8_t change = write->merged.at[i].change;
        added +=
            change != MSY_ITEM_REMOVE && (change != MSY_ITEM_KEEP || write->edit.clears) ? 1 : 0;
    }
    for (size_t group = 1 + added / MESHSYNC_TXN_OPS_MAX;; group *= 2) {
        meshsync_status status = text_group(write, group);
        if (status == MESHSYNC_OK) {
            status = msy_edit_place(&write->edit);
        }
        if (status != MESHSYNC_OK || msy_edit_fits(&write->edit)) {
            return status;
        }
        if (2 * group > TEXT_GROUP_WORDS_MAX) {
            return MESHSYNC_E_END;
        }
    }
}

static meshsync_status text_apply(struct text_write *write, const char *base)
{
    struct msy_edit *edit = &write->edit;
    meshsync_status status = text_load(&edit->sequence, &write->current);
    if (status == MESHSYNC_OK) {
        status = text_load_base(write, base);
    }
    if (status == MESHSYNC_OK) {
        status = msy_words_diff(&write->base->words, &write->wanted.words, edit->sequence.error);
    }
    if (status == MESHSYNC_OK) {
        status = text_merge(write);
    }
    if (status == MESHSYNC_OK) {
        status = text_plan(write);
    }
    /* Deleting the key takes one write, but merges worse. A smaller transaction is the better
     * remedy if other writes have filled this one. */
    if (status == MESHSYNC_E_END && edit->sequence.basis.writes < MESHSYNC_TXN_OPS_MAX / 2) {
        edit->clears = true;
        status = text_plan(write);
    }
    return status == MESHSYNC_OK || status == MESHSYNC_E_END ? msy_edit_write(edit) : status;
}

static void text_state_fini(struct text_state *state)
{
    msy_items_fini(&state->fields);
    free(state->words.at);
}

meshsync_status meshsync_txn_text_write(meshsync_txn *txn, const char *collection,
                                        meshsync_bytes key, meshsync_bytes text, const char *base,
                                        meshsync_error *error)
{
    struct text_write write = {.edit = {.txn = txn,
                                        .sequence = {.collection = collection,
                                                     .key = key,
                                                     .kind = MSY_POSITION_TEXT,
                                                     .error = error}}};
    meshsync_status status = text_split(&write.wanted, text, error);
    if (status == MESHSYNC_OK) {
        status = msy_edit_open(&write.edit);
    }
    if (status == MESHSYNC_OK) {
        status = text_apply(&write, base);
    }
    text_state_fini(&write.current);
    text_state_fini(&write.earlier);
    text_state_fini(&write.wanted);
    msy_items_fini(&write.merged);
    msy_items_fini(&write.edit.items);
    return status;
}

/* ---- Reading ---- */

struct text_copy {
    meshsync_text text; /* Must be the first member. */
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    char bytes[];
};

static meshsync_status text_join(const struct msy_sequence *sequence,
                                 const struct msy_items *fields, meshsync_text **text)
{
    size_t len = 0;
    for (size_t i = 0; i < fields->count; i++) {
        len += fields->at[i].value.bytes.len;
    }
    struct text_copy *copy = calloc(1, sizeof *copy + len + 1);
    if (copy == NULL) {
        return msy_ml_no_memory(sequence->error);
    }
    for (size_t i = 0, at = 0; i < fields->count; at += fields->at[i++].value.bytes.len) {
        memcpy(copy->bytes + at, fields->at[i].value.bytes.data, fields->at[i].value.bytes.len);
    }
    const size_t space = copy->bytes[0] == ' ' ? 1 : 0;
    copy->text =
        (meshsync_text){.text = copy->bytes + space, .len = len - space, .items = fields->count};
    if (sequence->basis.version.len > 0 && sequence->basis.first_len == 0) {
        meshsync_token_format(&sequence->basis.version, copy->version);
        copy->text.version = copy->version;
    }
    *text = &copy->text;
    return MESHSYNC_OK;
}

meshsync_status meshsync_text_read(meshsync_snapshot *snapshot, const char *collection,
                                   meshsync_bytes key, meshsync_text **text, meshsync_error *error)
{
    struct msy_sequence sequence = {.snapshot = snapshot,
                                    .collection = collection,
                                    .key = key,
                                    .kind = MSY_POSITION_TEXT,
                                    .error = error};
    struct msy_window all = {.end = UINT64_MAX};
    struct msy_items fields = {0};
    if (text == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "text is NULL");
    }
    *text = NULL;
    meshsync_status status = msy_sequence_open(&sequence);
    if (status == MESHSYNC_OK) {
        status = msy_sequence_read(&sequence, &all, &fields);
    }
    if (status == MESHSYNC_OK) {
        status = text_join(&sequence, &fields, text);
    }
    msy_items_fini(&fields);
    return status;
}

void meshsync_text_free(meshsync_text *text)
{
    free(text);
}

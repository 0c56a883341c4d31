/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the texts of meshsync/text.h. A write merges the new text with the edits since its
 * base, and stores the differences between the result and the current text. */
#include <stdlib.h>
#include <string.h>

#include "ml/text/patch.h"
#include "ml/text/review.h"

struct text_write {
    struct msy_edit edit;
    struct msy_stored_text current, earlier, wanted;
    bool stale; /* True if the base is `earlier`, and differs from `current`. */
};

/* Joins the concurrent values of a field, because a write replaces them all. */
static meshsync_status text_load(const struct msy_sequence *sequence, struct msy_stored_text *state)
{
    struct msy_window all = {.end = UINT64_MAX};
    struct msy_items *fields = &state->fields;
    const meshsync_status status = msy_sequence_read(sequence, &all, fields);
    const size_t count = fields->count;
    if (status != MESHSYNC_OK || count == 0) {
        return status;
    }
    for (size_t i = 0; i < count; i++) {
        state->bytes.len += fields->at[i].value.bytes.len;
    }
    if (state->bytes.len > INT32_MAX / 4) {
        return msy_fail(sequence->error, MESHSYNC_E_LIMIT,
                        "the stored text is too long to edit: delete it");
    }
    uint8_t *end = msy_ml_arena_alloc(&fields->arena, state->bytes.len);
    if (end == NULL) {
        return msy_ml_no_memory(sequence->error);
    }
    state->bytes.data = end;
    fields->count = 0;
    for (size_t i = 0; i < count; i++) {
        struct msy_item item = fields->at[i];
        item.value.bytes.data = memcpy(end, item.value.bytes.data, item.value.bytes.len);
        end += item.value.bytes.len;
        if (i > 0 && fields->at[fields->count - 1].position.data == item.position.data) {
            fields->at[fields->count - 1].value.bytes.len += item.value.bytes.len;
        } else {
            fields->at[fields->count++] = item;
        }
    }
    return MESHSYNC_OK;
}

static meshsync_status text_load_base(struct text_write *write, const char *base)
{
    struct msy_sequence past = write->edit.sequence;
    char current[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_token_format(&past.basis.version, current);
    if (base == NULL || (strcmp(base, current) == 0 && past.basis.first_len == 0)) {
        return MESHSYNC_OK;
    }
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
    status = text_load(&past, &write->earlier);
    write->stale =
        status == MESHSYNC_E_NOT_FOUND ||
        (status == MESHSYNC_OK && !msy_bytes_equal(write->earlier.bytes, write->current.bytes));
    meshsync_snapshot_close(past.snapshot);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status; /* The collection is newer. */
}

static meshsync_status text_check(meshsync_bytes text, meshsync_error *error)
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
    return MESHSYNC_OK;
}

static meshsync_status text_set(struct msy_stored_text *wanted, meshsync_bytes text,
                                meshsync_error *error)
{
    uint8_t *copy = msy_ml_arena_alloc(&wanted->fields.arena, text.len + 1);
    if (copy == NULL) {
        return msy_ml_no_memory(error);
    }
    copy[0] = ' ';
    if (text.len > 0) {
        memcpy(copy + 1, text.data, text.len);
    }
    wanted->bytes = msy_bytes(copy, text.len + 1);
    return MESHSYNC_OK;
}

static meshsync_status text_split(struct msy_stored_text *state, meshsync_bytes ending,
                                  meshsync_error *error)
{
    meshsync_bytes text = state->bytes;
    if (text.len > 0 && text.data[0] == ' ') {
        text = msy_bytes(text.data + 1, text.len - 1);
    }
    msy_draft_fini(&state->draft);
    return msy_draft_init(&state->draft, text, ending, error);
}

/* Splits the texts, and adds the edits since the base to the wanted one. */
static meshsync_status text_merge(struct text_write *write, meshsync_error *error)
{
    struct msy_stored_text *wanted = &write->wanted;
    const meshsync_bytes ending =
        msy_draft_ending(write->current.bytes, wanted->bytes, write->earlier.bytes);
    meshsync_bytes merged = {NULL, 0};
    meshsync_status status = text_split(&write->current, ending, error);
    if (status == MESHSYNC_OK) {
        status = text_split(wanted, ending, error);
    }
    if (status != MESHSYNC_OK || !write->stale) {
        return status;
    }
    status = text_split(&write->earlier, ending, error);
    if (status == MESHSYNC_OK) {
        status = msy_draft_merge(&write->earlier.draft, &write->current.draft, &wanted->draft,
                                 &wanted->fields.arena, &merged, error);
    }
    if (status == MESHSYNC_OK) {
        status = text_set(wanted, merged, error);
    }
    return status == MESHSYNC_OK ? text_split(wanted, ending, error) : status;
}

static meshsync_status text_apply(struct text_write *write, const char *base)
{
    struct msy_edit *edit = &write->edit;
    meshsync_status status = text_load(&edit->sequence, &write->current);
    if (status == MESHSYNC_OK) {
        status = text_load_base(write, base);
    }
    if (status == MESHSYNC_OK) {
        status = text_merge(write, edit->sequence.error);
    }
    if (write->earlier.fields.count > 0 && write->current.fields.count == 0 &&
        write->wanted.draft.text.len == 0) {
        return status; /* The text was deleted, and this write adds nothing. */
    }
    if (status == MESHSYNC_OK) {
        status = msy_patch_plan(edit, &write->current, &write->wanted);
    }
    /* Deleting the key takes one write, but merges worse. A smaller transaction is the better
     * remedy if other writes have filled this one. */
    if (status == MESHSYNC_E_END && edit->sequence.basis.writes < MESHSYNC_TXN_OPS_MAX / 2) {
        edit->clears = true;
        status = msy_patch_plan(edit, &write->current, &write->wanted);
    }
    return status == MESHSYNC_OK || status == MESHSYNC_E_END ? msy_edit_write(edit) : status;
}

static void text_state_fini(struct msy_stored_text *state)
{
    msy_items_fini(&state->fields);
    msy_draft_fini(&state->draft);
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
    meshsync_status status = text_check(text, error);
    if (status == MESHSYNC_OK) {
        status = text_set(&write.wanted, text, error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_edit_open(&write.edit);
    }
    if (status == MESHSYNC_OK) {
        status = text_apply(&write, base);
    }
    text_state_fini(&write.current);
    text_state_fini(&write.earlier);
    text_state_fini(&write.wanted);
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

meshsync_status meshsync_text_review(meshsync_snapshot *snapshot, const char *collection,
                                     meshsync_bytes key, meshsync_text **merged,
                                     meshsync_error *error)
{
    struct msy_sequence sequence = {
        .snapshot = snapshot, .collection = collection, .key = key, .error = error};
    struct msy_item parts[2] = {{.value.bytes = meshsync_bytes_of(" ")}};
    struct msy_items fields = {.at = parts, .count = 2};
    if (merged == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "merged is NULL");
    }
    *merged = NULL;
    meshsync_status status = msy_sequence_open(&sequence);
    if (status == MESHSYNC_OK) {
        status = msy_text_review(&sequence, &fields.arena, &parts[1].value.bytes);
    }
    if (status == MESHSYNC_OK) {
        status = text_join(&sequence, &fields, merged);
    }
    msy_ml_arena_fini(&fields.arena);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

void meshsync_text_free(meshsync_text *text)
{
    free(text);
}

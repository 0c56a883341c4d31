/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the texts of meshsync/text.h. A write merges the new text with the edits since its
 * base, and stores the differences between the result and the current text. */
#include <stdlib.h>
#include <string.h>

#include "ml/text/patch.h"
#include "ml/text/versions.h"

struct text_write {
    struct msy_edit edit;
    struct msy_stored_text current, earlier, wanted;
    bool stale; /* True if the base is `earlier`, and differs from `current`. */
};

/* Finds the runs of tokens that conflict, as parts of `bytes`. `out` may be NULL. */
static size_t text_conflicts(const struct msy_stored_text *state, const char *bytes,
                             meshsync_bytes *out)
{
    size_t count = 0;
    size_t start = 0;
    bool open = false;
    for (size_t i = 0; i < state->count; i++) {
        const struct msy_token *token = &state->tokens[i];
        const bool conflict = (token->state & MSY_TOKEN_CONFLICT) != 0;
        if (conflict && !open) {
            start = token->offset + (token->body.data[0] == ' ' ? 1u : 0u);
            count++;
        }
        if (conflict && out != NULL) {
            out[count - 1] = msy_bytes(bytes + start, token->offset + token->body.len - start);
        }
        open = token->state == MSY_TOKEN_ABSENT ? open : conflict;
    }
    return count;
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
    status = msy_text_load(&write->earlier, &past, true);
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
                                 &wanted->fields.arena, &merged, &wanted->conflicts, error);
    }
    if (status == MESHSYNC_OK) {
        status = text_set(wanted, merged, error);
    }
    return status == MESHSYNC_OK ? text_split(wanted, ending, error) : status;
}

static meshsync_status text_store(struct text_write *write)
{
    struct msy_edit *edit = &write->edit;
    meshsync_status status = msy_patch_plan(edit, &write->current, &write->wanted);
    /* Deleting the key takes one write, but merges worse. A smaller transaction is the better
     * remedy if other writes have filled this one. */
    if (status == MESHSYNC_E_END && edit->sequence.basis.writes < MESHSYNC_TXN_OPS_MAX / 2) {
        edit->clears = true;
        status = msy_patch_plan(edit, &write->current, &write->wanted);
    }
    status = status == MESHSYNC_OK || status == MESHSYNC_E_END ? msy_edit_write(edit) : status;
    return status == MESHSYNC_OK && !edit->clears ? msy_notes_write(&write->current.notes, edit)
                                                  : status;
}

static meshsync_status text_apply(struct text_write *write, const char *base)
{
    struct msy_edit *edit = &write->edit;
    meshsync_status status = msy_text_load(&write->current, &edit->sequence, true);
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
    const bool accepts =
        base != NULL && !write->stale && text_conflicts(&write->current, NULL, NULL) > 0;
    const bool conflicts =
        write->wanted.conflicts != NULL &&
        memchr(write->wanted.conflicts, true, write->wanted.draft.text.len) != NULL;
    if (status != MESHSYNC_OK ||
        (!accepts && !conflicts && msy_bytes_equal(write->current.bytes, write->wanted.bytes))) {
        return status;
    }
    return text_store(write);
}

meshsync_status msy_text_settle(const struct msy_edit *edit, struct msy_stored_text *current,
                                meshsync_bytes wanted)
{
    struct text_write write = {.edit = *edit, .current = *current};
    write.current.settles = true;
    meshsync_status status = text_set(&write.wanted, wanted, edit->sequence.error);
    status = status == MESHSYNC_OK ? text_merge(&write, edit->sequence.error) : status;
    status = status == MESHSYNC_OK ? text_store(&write) : status;
    *current = write.current;
    msy_text_fini(&write.wanted);
    msy_items_fini(&write.edit.items);
    return status;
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
    meshsync_status status = meshsync_txn_pause_reads(txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = text_check(text, error);
    if (status == MESHSYNC_OK) {
        status = text_set(&write.wanted, text, error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_edit_open(&write.edit);
    }
    if (status == MESHSYNC_OK) {
        status = text_apply(&write, base);
    }
    meshsync_txn_resume_reads(txn);
    msy_text_fini(&write.current);
    msy_text_fini(&write.earlier);
    msy_text_fini(&write.wanted);
    msy_items_fini(&write.edit.items);
    return status;
}

/* ---- Reading ---- */

struct text_copy {
    meshsync_text text; /* Must be the first member. */
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    uint8_t key[MESHSYNC_LIST_KEY_BYTES_MAX];
    meshsync_bytes versions[MSY_VERSIONS_MAX];
    meshsync_bytes conflicts[]; /* The bytes of the text and its versions follow. */
};

static meshsync_status text_join(const struct msy_sequence *sequence,
                                 const struct msy_stored_text *state,
                                 const struct msy_versions *versions, meshsync_text **text)
{
    size_t len = state->bytes.len + 2;
    for (size_t i = 0; i < versions->count; i++) {
        len += versions->at[i].len + 1;
    }
    const size_t count = text_conflicts(state, NULL, NULL);
    struct text_copy *copy = calloc(1, sizeof *copy + count * sizeof *copy->conflicts + len);
    if (copy == NULL) {
        return msy_ml_no_memory(sequence->error);
    }
    char *bytes = (char *)(copy->conflicts + count);
    copy->text.text = bytes + 1;
    copy->text.conflicts = copy->conflicts;
    copy->text.conflicts_count = text_conflicts(state, bytes, copy->conflicts);
    if (state->bytes.len > 0) {
        memcpy(bytes, state->bytes.data, state->bytes.len);
        copy->text.len = state->bytes.len - 1;
        copy->text.items = state->fields.count > 0 ? state->fields.count : 1;
    }
    if (sequence->basis.version.len > 0 && sequence->basis.first_len == 0) {
        meshsync_token_format(&sequence->basis.version, copy->version);
        copy->text.version = copy->version;
    }
    bytes += state->bytes.len + 2;
    for (size_t i = 0; i < versions->count; i++) {
        const meshsync_bytes version = versions->at[i];
        copy->versions[i] = msy_bytes(memcpy(bytes, version.data, version.len), version.len);
        bytes += version.len + 1;
    }
    if (sequence->key.len > 0) {
        memcpy(copy->key, sequence->key.data, sequence->key.len);
    }
    copy->text.key = msy_bytes(copy->key, sequence->key.len);
    copy->text.alternatives = copy->versions;
    copy->text.alternatives_count = versions->count;
    copy->text.partial = versions->partial;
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
    struct msy_stored_text state = {0};
    struct msy_versions versions;
    if (text == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "text is NULL");
    }
    *text = NULL;
    meshsync_status status = msy_sequence_open(&sequence);
    if (status == MESHSYNC_OK) {
        status = msy_text_load(&state, &sequence, false);
    }
    if (status == MESHSYNC_OK) {
        status = msy_versions_find(&state, &sequence, &versions);
    }
    if (status == MESHSYNC_OK) {
        status = text_join(&sequence, &state, &versions, text);
    }
    msy_text_fini(&state);
    return status;
}

/* Leaves *text NULL unless the key holds a text with conflicts. */
static meshsync_status text_read_conflict(meshsync_snapshot *snapshot, const char *collection,
                                          meshsync_bytes key, meshsync_text **text,
                                          meshsync_error *error)
{
    const meshsync_status status = meshsync_text_read(snapshot, collection, key, text, error);
    if (*text != NULL && (*text)->conflicts_count == 0) {
        meshsync_text_free(*text);
        *text = NULL;
    }
    /* Other maps and lists may share the collection, and may have longer keys. */
    return status == MESHSYNC_E_TYPE || status == MESHSYNC_E_LIMIT ? MESHSYNC_OK : status;
}

meshsync_status meshsync_text_next_conflict(meshsync_snapshot *snapshot, const char *collection,
                                            meshsync_text **text, meshsync_error *error)
{
    if (text == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "text is NULL");
    }
    meshsync_text *previous = *text;
    const meshsync_scan_options options = {
        .size = sizeof options, .from = previous != NULL ? previous->key : msy_bytes(NULL, 0)};
    meshsync_scan *scan = NULL;
    meshsync_status status = meshsync_scan_open(snapshot, collection, &options, &scan, error);
    for (*text = NULL; status == MESHSYNC_OK && *text == NULL;) {
        meshsync_entry entry;
        size_t count = 0;
        status = meshsync_scan_take(scan, &entry, 1, &count, error);
        if (status == MESHSYNC_OK && count > 0 &&
            (previous == NULL || !msy_bytes_equal(entry.key, previous->key))) {
            status = text_read_conflict(snapshot, collection, entry.key, text, error);
        }
    }
    meshsync_scan_close(scan);
    meshsync_text_free(previous);
    return status;
}

void meshsync_text_free(meshsync_text *text)
{
    free(text);
}

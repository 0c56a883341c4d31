/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the texts of meshsync/text.h. A write merges the new text with the edits since its
 * base, and stores the differences between the result and the current text. */
#include <stdlib.h>
#include <string.h>

#include "ml/text/patch.h"
#include "ml/text/versions.h"

/* A write that spares a conflict can change which side it shows, and is then repeated. The last
 * attempt settles all conflicts. */
enum { TEXT_ATTEMPTS_MAX = 3 };

/* A merged text with what its readers see. */
struct text_state {
    struct msy_stored_text merged;
    struct msy_reading reading;
};

struct text_write {
    struct msy_edit edit;
    struct text_state current, earlier;
    struct msy_stored_text wanted;
    bool stale; /* True if the base is `earlier`, and reads differently from `current`. */
};

static void text_state_fini(struct text_state *state)
{
    msy_text_fini(&state->merged);
    msy_text_fini(&state->reading.text);
    *state = (struct text_state){.merged.count = 0};
}

static bool text_has_conflicts(const struct msy_stored_text *merged)
{
    return msy_passage_next(merged, &(struct msy_passage){0});
}

/* With `as_released`, a text that only releases before 0.6 have edited reads as it did in those:
 * with the words of all sides. Tags that exist therefore keep their reading. */
static meshsync_status text_load(struct text_state *state, const struct msy_sequence *sequence,
                                 bool edits, bool as_released)
{
    const meshsync_status status = msy_text_load(&state->merged, sequence, edits);
    state->reading.text.bytes = state->merged.bytes;
    return status == MESHSYNC_OK && !(as_released && msy_notes_are_old(&state->merged.notes))
               ? msy_reading_find(&state->merged, sequence, &state->reading)
               : status;
}

/* Finds the passages that conflict, as parts of `bytes`. `out` may be NULL. */
static size_t text_conflicts(const struct text_state *state, const char *bytes, meshsync_bytes *out)
{
    const struct msy_stored_text *text = &state->reading.text;
    const struct msy_token *tokens = text->count > 0 ? text->tokens : state->merged.tokens;
    size_t count = 0;
    for (struct msy_passage passage = {0}; msy_passage_next(&state->merged, &passage); count++) {
        size_t start =
            passage.end < state->merged.count ? tokens[passage.end].offset + 1u : text->bytes.len;
        size_t end = 0;
        for (size_t i = passage.end; i-- > passage.start;) {
            if (tokens[i].state != MSY_TOKEN_ABSENT) {
                start = tokens[i].offset + (tokens[i].body.data[0] == ' ' ? 1u : 0u);
                end = end > 0 ? end : tokens[i].offset + tokens[i].body.len;
            }
        }
        if (out != NULL) {
            out[count] = msy_bytes(bytes + start, end > 0 ? end - start : 0);
        }
    }
    return count;
}

/* A write decides the conflicts of its base if it is that text as it reads, or a version of it. */
static meshsync_status text_decide(struct text_write *write, struct text_state *base,
                                   const struct msy_sequence *sequence)
{
    const meshsync_bytes wanted = write->wanted.bytes;
    const struct msy_stored_text *seen = &base->merged;
    struct msy_stored_text *merged = &write->current.merged;
    struct msy_versions versions;
    const meshsync_status status = msy_versions_find(&base->merged, sequence, &versions);
    bool decides = msy_bytes_equal(wanted, base->reading.text.bytes);
    for (size_t i = 0; status == MESHSYNC_OK && i < versions.count; i++) {
        decides |= msy_bytes_equal(msy_bytes(wanted.data + 1, wanted.len - 1), versions.at[i]);
    }
    for (struct msy_passage passage = {0}; msy_passage_next(merged, &passage);) {
        bool known = true;
        for (size_t i = passage.first; i <= passage.last && known; i++) {
            const struct msy_token *token = &merged->tokens[i];
            const size_t above = msy_text_above(seen, token->position);
            known = !token->state ||
                    (above > 0 && (seen->tokens[above - 1].state & MSY_TOKEN_CONFLICT) != 0 &&
                     msy_bytes_equal(seen->tokens[above - 1].position, token->position));
        }
        struct msy_token *shown = &write->current.reading.text.tokens[passage.first];
        shown->settled = decides && known;
        shown->unseen = write->stale && !known;
    }
    return status;
}

static meshsync_status text_load_base(struct text_write *write, const char *base)
{
    struct msy_sequence past = write->edit.sequence;
    char current[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_token token;
    meshsync_token_format(&past.basis.version, current);
    if (strcmp(base, current) == 0 && past.basis.first_len == 0) {
        return text_decide(write, &write->current, &past);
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
    past.basis.lsn = 0;
    /* A token comes from a read of what was then the current text. */
    const bool is_tag = meshsync_token_parse(base, &token, NULL) != MESHSYNC_OK;
    status = text_load(&write->earlier, &past, true, is_tag);
    write->stale = status == MESHSYNC_E_NOT_FOUND ||
                   (status == MESHSYNC_OK && !msy_bytes_equal(write->earlier.reading.text.bytes,
                                                              write->current.reading.text.bytes));
    status = status == MESHSYNC_OK ? text_decide(write, &write->earlier, &past) : status;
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
static meshsync_status text_merge(struct text_write *write, struct msy_stored_text *current)
{
    meshsync_error *error = write->edit.sequence.error;
    struct msy_stored_text *wanted = &write->wanted;
    struct msy_stored_text *earlier = &write->earlier.reading.text;
    const meshsync_bytes ending = msy_draft_ending(current->bytes, wanted->bytes, earlier->bytes);
    meshsync_bytes merged = {NULL, 0};
    meshsync_status status = text_split(current, ending, error);
    if (status == MESHSYNC_OK) {
        status = text_split(wanted, ending, error);
    }
    if (status != MESHSYNC_OK || !write->stale) {
        return status;
    }
    status = text_split(earlier, ending, error);
    if (status == MESHSYNC_OK) {
        status = msy_draft_merge(&earlier->draft, &current->draft, &wanted->draft,
                                 &wanted->fields.arena, &merged, &wanted->conflicts, error);
    }
    if (status == MESHSYNC_OK) {
        status = text_set(wanted, merged, error);
    }
    return status == MESHSYNC_OK ? text_split(wanted, ending, error) : status;
}

static meshsync_status text_store(struct msy_edit *edit, struct msy_stored_text *current,
                                  struct msy_stored_text *wanted)
{
    meshsync_status status = msy_patch_plan(edit, current, wanted);
    /* Deleting the key takes one write, but merges worse. A smaller transaction is the better
     * remedy if other writes have filled this one. */
    if (status == MESHSYNC_E_END && edit->sequence.basis.writes < MESHSYNC_TXN_OPS_MAX / 2) {
        edit->clears = true;
        status = msy_patch_plan(edit, current, wanted);
    }
    status = status == MESHSYNC_OK || status == MESHSYNC_E_END ? msy_edit_write(edit) : status;
    return status == MESHSYNC_OK && !edit->clears ? msy_notes_write(current, edit) : status;
}

static bool text_raises(const struct msy_stored_text *wanted)
{
    return wanted->conflicts != NULL &&
           memchr(wanted->conflicts, true, wanted->draft.text.len) != NULL;
}

/* Writes the differences from the reading of the current text, if there are any. */
static meshsync_status text_replace(struct text_write *write)
{
    struct msy_stored_text *merged = &write->current.merged;
    struct msy_stored_text *shown = &write->current.reading.text;
    meshsync_error *error = write->edit.sequence.error;
    const bool conflicts = text_has_conflicts(merged);
    meshsync_status status = text_merge(write, conflicts ? shown : merged);
    if (write->earlier.merged.fields.count > 0 && merged->fields.count == 0 &&
        write->wanted.draft.text.len == 0) {
        return status; /* The text was deleted, and this write adds nothing. */
    }
    bool writes =
        text_raises(&write->wanted) || !msy_bytes_equal(shown->bytes, write->wanted.bytes);
    for (size_t i = 0; i < shown->count; i++) {
        writes |= shown->tokens[i].settled;
    }
    if (status == MESHSYNC_OK && writes && conflicts) {
        status = msy_patch_spare(merged, shown, &write->wanted, error);
        status = status == MESHSYNC_OK ? text_split(merged, shown->draft.ending, error) : status;
    }
    return status == MESHSYNC_OK && writes ? text_store(&write->edit, merged, &write->wanted)
                                           : status;
}

static meshsync_status text_apply(struct text_write *write, const char *base)
{
    struct msy_edit *edit = &write->edit;
    struct text_state *current = &write->current;
    meshsync_status status = text_load(current, &edit->sequence, true, false);
    if (status == MESHSYNC_OK && base != NULL) {
        status = text_load_base(write, base);
    }
    for (int attempt = 1; status == MESHSYNC_OK; attempt++) {
        for (size_t i = 0; attempt == TEXT_ATTEMPTS_MAX && i < current->reading.text.count; i++) {
            current->reading.text.tokens[i].settled = true;
        }
        const bool conflicts = text_has_conflicts(&current->merged);
        status = text_replace(write);
        if (status != MESHSYNC_OK || !conflicts || text_raises(&write->wanted) ||
            attempt == TEXT_ATTEMPTS_MAX) {
            break;
        }
        text_state_fini(current);
        write->stale = edit->clears = false;
        status = msy_sequence_open(&edit->sequence);
        status = status == MESHSYNC_OK ? text_load(current, &edit->sequence, true, false) : status;
        if (msy_bytes_equal(current->reading.text.bytes, write->wanted.bytes)) {
            break;
        }
    }
    return status;
}

meshsync_status msy_text_settle(const struct msy_edit *edit, struct msy_stored_text *current,
                                meshsync_bytes wanted)
{
    struct text_write write = {.edit = *edit};
    current->settles = true;
    for (struct msy_passage passage = {0}; msy_passage_next(current, &passage);) {
        if (!current->tokens[passage.first].settled) {
            msy_passage_keep_notes(current, passage);
        }
    }
    meshsync_status status = text_set(&write.wanted, wanted, edit->sequence.error);
    status = status == MESHSYNC_OK ? text_merge(&write, current) : status;
    status = status == MESHSYNC_OK ? text_store(&write.edit, current, &write.wanted) : status;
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
    text_state_fini(&write.current);
    text_state_fini(&write.earlier);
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
                                 const struct text_state *state,
                                 const struct msy_versions *versions, meshsync_text **text)
{
    const meshsync_bytes shown = state->reading.text.bytes;
    size_t len = shown.len + 2;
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
    if (shown.len > 0) {
        memcpy(bytes, shown.data, shown.len);
        copy->text.len = shown.len - 1;
        copy->text.items = state->merged.fields.count > 0 ? state->merged.fields.count : 1;
    }
    if (sequence->basis.version.len > 0 && sequence->basis.first_len == 0) {
        meshsync_token_format(&sequence->basis.version, copy->version);
        copy->text.version = copy->version;
    }
    bytes += shown.len + 2;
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

static meshsync_status text_check_words(const struct msy_stored_text *shown, meshsync_error *error)
{
    for (size_t i = 0; i < shown->count; i++) {
        if (shown->tokens[i].gap && shown->tokens[i].state != MSY_TOKEN_ABSENT) {
            return msy_fail(
                error, MESHSYNC_E_FORGOTTEN,
                "the text has a conflict whose sides need words that this history lacks: "
                "list the conflicts, and write the text with each [...] replaced");
        }
    }
    return MESHSYNC_OK;
}

/* Only a text that is `listed` as a conflict may have marks in place of lost words. */
static meshsync_status text_copy_out(struct msy_sequence *sequence, bool listed,
                                     meshsync_text **text)
{
    struct text_state state = {.merged.count = 0};
    struct msy_versions versions;
    meshsync_status status = msy_sequence_open(sequence);
    if (status == MESHSYNC_OK) {
        status = text_load(&state, sequence, false, sequence->basis.lsn == 0);
    }
    if (status == MESHSYNC_OK && !listed) {
        status = text_check_words(&state.reading.text, sequence->error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_versions_find(&state.merged, sequence, &versions);
    }
    if (status == MESHSYNC_OK) {
        status = text_join(sequence, &state, &versions, text);
    }
    text_state_fini(&state);
    return status;
}

meshsync_status meshsync_text_read(meshsync_snapshot *snapshot, const char *collection,
                                   meshsync_bytes key, meshsync_text **text, meshsync_error *error)
{
    struct msy_sequence sequence = {.snapshot = snapshot,
                                    .collection = collection,
                                    .key = key,
                                    .kind = MSY_POSITION_TEXT,
                                    .error = error};
    if (text == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "text is NULL");
    }
    *text = NULL;
    return text_copy_out(&sequence, false, text);
}

/* Leaves *text NULL unless the key holds a text with conflicts. */
static meshsync_status text_read_conflict(meshsync_snapshot *snapshot, const char *collection,
                                          meshsync_bytes key, meshsync_text **text,
                                          meshsync_error *error)
{
    struct msy_sequence sequence = {.snapshot = snapshot,
                                    .collection = collection,
                                    .key = key,
                                    .kind = MSY_POSITION_TEXT,
                                    .error = error};
    const meshsync_status status = text_copy_out(&sequence, true, text);
    if (*text != NULL && (*text)->conflicts_count == 0) {
        meshsync_text_free(*text);
        *text = NULL;
    }
    /* Other maps and lists may share the collection, and may have longer keys. */
    return status == MESHSYNC_E_TYPE || status == MESHSYNC_E_LIMIT ? MESHSYNC_OK : status;
}

/* Returns E_END if the collection has no notes, which a conflict needs. */
static meshsync_status text_check_collection(meshsync_snapshot *snapshot, const char *collection)
{
    const meshsync_bytes any = meshsync_bytes_of("k");
    meshsync_basis basis = {.size = sizeof basis};
    const meshsync_status status =
        meshsync_snapshot_basis(snapshot, collection, &(meshsync_path){&any, 1}, &basis, NULL);
    return status == MESHSYNC_OK && basis.textless != 0 ? MESHSYNC_E_END : MESHSYNC_OK;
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
    if (status == MESHSYNC_OK && previous == NULL) {
        status = text_check_collection(snapshot, collection);
    }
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

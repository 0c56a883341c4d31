/* SPDX-License-Identifier: Apache-2.0 */
/* Finds and settles the conflicts of a text in a branch merge. See texts.h. */
#include "ml/branch/texts.h"

#include <stdlib.h>
#include <string.h>

#include "base/text_note.h"
#include "ml/text/patch.h"
#include "ml/text/versions.h"

void msy_texts_close(struct msy_texts_merge *merge)
{
    if (merge->key.data != NULL) {
        msy_text_fini(&merge->branch);
        msy_text_fini(&merge->target);
        *merge = (struct msy_texts_merge){.is_text = false};
    }
}

static meshsync_status texts_load(const struct msy_side *side, meshsync_bytes key,
                                  struct msy_stored_text *text)
{
    struct msy_sequence sequence = {.snapshot = side->snapshot,
                                    .collection = side->name,
                                    .key = key,
                                    .kind = MSY_POSITION_TEXT,
                                    .error = side->call->error};
    const meshsync_status status = msy_sequence_open(&sequence);
    return status == MESHSYNC_OK ? msy_text_load(text, &sequence, true) : status;
}

meshsync_status msy_texts_open(struct msy_texts_merge *merge, const struct msy_side *branch,
                               const struct msy_side *target, const meshsync_path *path,
                               const struct msy_branch_batch *batch)
{
    const meshsync_bytes key = path->parts[0];
    if (merge->key.data != NULL || target->type != MESHSYNC_MAP || path->parts_count != 2 ||
        key.len > sizeof merge->key_bytes ||
        !(msy_position_valid(path->parts[1], MSY_POSITION_TEXT) ||
          msy_is_text_note(path->parts[1]))) {
        return MESHSYNC_OK;
    }
    merge->key = msy_bytes(memcpy(merge->key_bytes, key.data, key.len), key.len);
    merge->flushes = batch->flushes;
    meshsync_status status = texts_load(target, merge->key, &merge->target);
    if (status == MESHSYNC_OK && merge->target.count > 0) {
        status = texts_load(branch, merge->key, &merge->branch);
    }
    merge->is_text = status == MESHSYNC_OK && merge->branch.count > 0;
    return status == MESHSYNC_E_TYPE ? MESHSYNC_OK : status; /* It is another kind of map. */
}

static struct msy_token texts_find(const struct msy_stored_text *text, meshsync_bytes position)
{
    const size_t above = msy_text_above(text, position);
    return above > 0 && msy_bytes_equal(text->tokens[above - 1].position, position)
               ? text->tokens[above - 1]
               : (struct msy_token){.edits = 0};
}

bool msy_texts_cover(struct msy_texts_merge *merge, const meshsync_path *path, bool *takes)
{
    if (!merge->is_text || path->parts_count != 2) {
        return false;
    }
    const struct msy_token ours = texts_find(&merge->branch, path->parts[1]);
    const struct msy_token theirs = texts_find(&merge->target, path->parts[1]);
    if (msy_token_is_untracked(&ours) || msy_token_is_untracked(&theirs)) {
        return false;
    }
    /* A device that creates a text on both sides puts different words in the same fields. */
    merge->is_whole |= ours.stored && theirs.stored && !msy_bytes_equal(ours.body, theirs.body);
    *takes = !theirs.stored;
    return true;
}

void msy_texts_note_both(struct msy_texts_merge *merge, const meshsync_path *path)
{
    if (merge->is_text && path->parts_count == 2 && !msy_is_text_note(path->parts[1])) {
        const size_t above = msy_text_above(&merge->target, path->parts[1]);
        *(above < merge->target.count ? &merge->target.tokens[above].after_loss
                                      : &merge->ends_in_loss) = true;
    }
}

static bool texts_is_common(const struct msy_texts_merge *merge, const struct msy_token *token)
{
    return texts_find(&merge->branch, token->position).state &&
           texts_find(&merge->target, token->position).state;
}

/* Returns the index in a side that corresponds to the gap before a merged token. */
static size_t texts_index(const struct msy_stored_text *side, const struct msy_stored_text *text,
                          size_t at)
{
    return at == 0            ? 0
           : at > text->count ? side->count
                              : msy_text_above(side, text->tokens[at - 1].position);
}

/* Returns true if a side has the merged fields from `start` through `end`, and no others. */
static bool texts_match(const struct msy_stored_text *side, const struct msy_stored_text *text,
                        size_t start, size_t end)
{
    bool same = true;
    for (size_t i = start; i < end && same; i++) {
        same = !text->tokens[i].stored == !texts_find(side, text->tokens[i].position).stored;
    }
    const size_t stop = texts_index(side, text, end + 1);
    for (size_t i = texts_index(side, text, start); i < stop && same; i++) {
        const struct msy_token *token = &side->tokens[i];
        same = !token->stored == !texts_find(text, token->position).stored;
    }
    return same;
}

/* Returns true if at most one side changed the fields between two common words. */
static bool texts_is_one_sided(const struct msy_texts_merge *merge,
                               const struct msy_stored_text *text, size_t start, size_t end)
{
    const struct msy_stored_text *target = &merge->target;
    bool both = end == text->count && merge->ends_in_loss;
    const size_t stop = texts_index(target, text, end + 1);
    for (size_t i = texts_index(target, text, start); i < stop; i++) {
        both |= target->tokens[i].after_loss;
    }
    return !both &&
           (texts_match(target, text, start, end) || texts_match(&merge->branch, text, start, end));
}

/* Returns true if a side shows a word between two common words. */
static bool texts_shows(const struct msy_stored_text *side, const struct msy_stored_text *text,
                        size_t start, size_t end)
{
    const size_t stop = texts_index(side, text, end + 1) - (end < text->count);
    for (size_t i = texts_index(side, text, start); i < stop; i++) {
        if (side->tokens[i].state) {
            return true;
        }
    }
    return false;
}

static bool texts_is_pruned(const struct msy_notes *notes)
{
    size_t ours = 0, theirs = 0;
    for (size_t i = 0; i < notes->count; i++) {
        ours += notes->at[i].sides == 1;
        theirs += notes->at[i].sides == 2;
    }
    return ours >= MSY_NOTES_OWN_MAX || theirs >= MSY_NOTES_OWN_MAX;
}

/* Once a side's notes are pruned, a reader marks all new words of the other side, and misses its
 * removals. A merge has a base, so it judges each range between two common words by its fields. */
static void texts_judge_fields(const struct msy_texts_merge *merge, struct msy_stored_text *text)
{
    struct msy_token *tokens = text->tokens;
    for (size_t start = 0, end = 0; start <= text->count; start = ++end) {
        bool shown = false;
        for (; end < text->count && !texts_is_common(merge, &tokens[end]); end++) {
            shown |= tokens[end].state != MSY_TOKEN_ABSENT;
        }
        const bool one_sided = texts_is_one_sided(merge, text, start, end) ||
                               !(texts_shows(&merge->target, text, start, end) ||
                                 texts_shows(&merge->branch, text, start, end));
        /* If no word remains, a neighbour stands for the conflict. */
        const bool bare = !one_sided && !shown;
        const size_t first = start - (bare && start > 0);
        for (size_t i = first; i < end + (bare && end < text->count); i++) {
            tokens[i].one_sided = one_sided;
            tokens[i].state |= !one_sided && tokens[i].state ? MSY_TOKEN_CONFLICT : 0;
        }
    }
}

/* Returns true if the fields have ruled out the conflict of a passage. */
static bool texts_is_cleared(const struct msy_texts_merge *merge, struct msy_stored_text *text,
                             struct msy_passage passage)
{
    bool cleared = true;
    for (size_t i = passage.first; i <= passage.last; i++) {
        const struct msy_token *token = &text->tokens[i];
        const int before = texts_find(&merge->target, token->position).state |
                           texts_find(&merge->branch, token->position).state;
        cleared &= !token->state || (token->one_sided && (before & MSY_TOKEN_CONFLICT) == 0);
    }
    return text->tokens[passage.first].one_sided = cleared;
}

/* Returns true if a side had a conflict before the merge. */
static bool texts_had(const struct msy_stored_text *side, const struct msy_stored_text *merged,
                      struct msy_passage passage)
{
    bool had = true;
    for (size_t i = passage.first; i <= passage.last && had; i++) {
        had = !merged->tokens[i].state ||
              (texts_find(side, merged->tokens[i].position).state & MSY_TOKEN_CONFLICT) != 0;
    }
    return had;
}

static void texts_flag_survivor(struct msy_stored_text *text, const struct msy_token *kept,
                                const struct msy_token *removed)
{
    if (texts_find(text, kept->position).state && !texts_find(text, removed->position).stored) {
        text->tokens[msy_text_above(text, kept->position) - 1].state |= MSY_TOKEN_CONFLICT;
    }
}

/* A word that both sides added before an earlier merge is stored twice, and shown once. Flags the
 * target's copy if the branch now removes its own. */
static void texts_flag_twins(const struct msy_stored_text *target, struct msy_stored_text *text)
{
    enum { TWIN_DISTANCE_TOKENS_MAX = 1024 }; /* The two passages are adjacent. */
    for (size_t i = 0; i < target->count; i++) {
        const struct msy_token *hidden = &target->tokens[i];
        for (size_t n = 2; hidden->stored && !hidden->state && n / 2 < TWIN_DISTANCE_TOKENS_MAX;
             n++) {
            const size_t k = n % 2 == 0 ? i + n / 2 : i >= n / 2 ? i - n / 2 : SIZE_MAX;
            if (k < target->count && target->tokens[k].state &&
                msy_bytes_equal(target->tokens[k].body, hidden->body)) {
                texts_flag_survivor(text, hidden, &target->tokens[k]);
                texts_flag_survivor(text, &target->tokens[k], hidden);
                break;
            }
        }
    }
}

/* Sets `settled` for the conflicts that the merge has caused. */
static void texts_find_conflicts(struct msy_texts_merge *merge, struct msy_stored_text *text)
{
    merge->conflicts = merge->is_whole;
    texts_flag_twins(&merge->target, text);
    if (texts_is_pruned(&text->notes)) {
        texts_judge_fields(merge, text);
    }
    for (struct msy_passage passage = {0}; msy_passage_next(text, &passage);) {
        if (texts_had(&merge->target, text, passage) || texts_had(&merge->branch, text, passage)) {
            text->tokens[passage.first].one_sided = false;
        } else if (texts_is_cleared(merge, text, passage)) {
            merge->accepts = true;
        } else {
            merge->conflicts = text->tokens[passage.first].settled = true;
        }
    }
}

/* Fills `out` with the tokens of both texts, and gives the settled passages the side's words. */
static meshsync_status texts_choose(const struct msy_stored_text *text,
                                    const struct msy_stored_text *side, struct msy_stored_text *out,
                                    meshsync_error *error)
{
    bool begun = false;
    out->tokens = calloc(text->count + side->count + 1, sizeof *out->tokens);
    if (out->tokens == NULL) {
        return msy_ml_no_memory(error);
    }
    for (size_t i = 0, k = 0; i < text->count || k < side->count;) {
        struct msy_token *token = &out->tokens[out->count++];
        const int order = i == text->count   ? 1
                          : k == side->count ? -1
                                             : msy_bytes_compare(text->tokens[i].position,
                                                                 side->tokens[k].position);
        if (order <= 0) {
            *token = text->tokens[i++];
        }
        if (order >= 0 && side->tokens[k++].state) {
            token->side = begun ? side->tokens[k - 1].state : msy_text_ending(text);
            token->body = token->state ? token->body : side->tokens[k - 1].body;
            begun = true;
        }
    }
    for (struct msy_passage passage = {0}; msy_passage_next(out, &passage);) {
        if (out->tokens[passage.first].settled) {
            msy_passage_choose(out, passage);
        }
    }
    return MESHSYNC_OK;
}

static meshsync_status texts_prefer(const struct msy_texts_merge *merge, struct msy_edit *edit,
                                    struct msy_stored_text *text, int32_t prefer)
{
    const struct msy_stored_text *side =
        prefer == MESHSYNC_PREFER_BRANCH ? &merge->branch : &merge->target;
    meshsync_error *error = edit->sequence.error;
    struct msy_stored_text chosen = {.count = 0};
    meshsync_bytes wanted = msy_bytes(side->bytes.data + 1, side->bytes.len - 1);
    meshsync_status status = MESHSYNC_OK;
    if (!merge->is_whole) {
        for (size_t i = 0; i < text->count; i++) {
            text->tokens[i].settled &= prefer != MESHSYNC_PREFER_NONE;
        }
        status = texts_choose(text, side, &chosen, error);
        status = status == MESHSYNC_OK ? msy_text_join(&chosen, &wanted, error) : status;
    }
    for (size_t i = 0; i < text->count; i++) {
        text->tokens[i].settled |= text->tokens[i].one_sided;
    }
    status = status == MESHSYNC_OK ? msy_text_settle(edit, text, wanted) : status;
    msy_text_fini(&chosen);
    return status == MESHSYNC_OK ? msy_sequence_open(&edit->sequence) : status;
}

/* Returns true if the target has an edit that the branch has not seen. */
static bool texts_diverge(const struct msy_texts_merge *merge)
{
    const struct msy_notes *ours = &merge->branch.notes, *theirs = &merge->target.notes;
    for (size_t i = 0; i < theirs->count; i++) {
        bool seen = !theirs->at[i].head;
        for (size_t k = 0; k < ours->count && !seen; k++) {
            seen = msy_note_includes(&ours->at[k], &theirs->at[i]) ||
                   msy_bytes_equal(ours->at[k].name, theirs->at[i].name);
        }
        if (!seen) {
            return true;
        }
    }
    return false;
}

meshsync_status msy_texts_settle(struct msy_texts_merge *merge, struct msy_branch_batch *batch,
                                 int32_t prefer)
{
    if (!merge->is_text) {
        return MESHSYNC_OK;
    }
    const struct msy_side_item item = {.path = &(meshsync_path){&merge->key, 1}};
    const bool had_values = batch->has_values;
    meshsync_status status = msy_branch_batch_prepare(batch, &item);
    batch->has_values = had_values;
    if (batch->flushes != merge->flushes && batch->rehearses) {
        /* The rehearsal has discarded a part of the text, so it cannot rule out a conflict. */
        merge->conflicts = texts_diverge(merge);
        return status;
    }
    struct msy_stored_text text = {.may_rejoin = true};
    struct msy_edit edit = {.txn = batch->txn,
                            .sequence = {.collection = batch->name,
                                         .key = merge->key,
                                         .kind = MSY_POSITION_TEXT,
                                         .error = batch->call->error}};
    status = status == MESHSYNC_OK ? msy_edit_open(&edit) : status;
    status = status == MESHSYNC_OK ? msy_text_load(&text, &edit.sequence, true) : status;
    if (status == MESHSYNC_OK) {
        texts_find_conflicts(merge, &text);
    }
    /* Equal texts never conflict, by whichever edits the sides arrived at them. */
    const bool agree = msy_bytes_equal(merge->branch.bytes, merge->target.bytes);
    const bool writes = agree
                            ? merge->conflicts || !msy_bytes_equal(text.bytes, merge->target.bytes)
                            : merge->conflicts && prefer != MESHSYNC_PREFER_NONE;
    merge->is_whole |= agree;
    merge->conflicts &= !agree;
    if (status == MESHSYNC_OK && (writes || merge->accepts || text.rejoined)) {
        const meshsync_basis before = edit.sequence.basis;
        status = texts_prefer(merge, &edit, &text, prefer);
        batch->ops += (size_t)(edit.sequence.basis.writes - before.writes);
        batch->bytes += (size_t)(edit.sequence.basis.writes_bytes - before.writes_bytes);
        batch->has_values = true;
    }
    msy_text_fini(&text);
    return status;
}

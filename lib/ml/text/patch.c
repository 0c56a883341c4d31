/* SPDX-License-Identifier: Apache-2.0 */
/* Readers only concatenate fields, so the choice of fields decides how the edits of two devices
 * merge. docs/internals/text-format.md explains the rules. */
#include "ml/text/patch.h"

#include <stdlib.h>
#include <string.h>

/* An edit that is too large for a transaction stores up to this many words per field. */
enum { PATCH_GROUP_WORDS_MAX = 1024 };
/* Marks of the old bytes: the start of a field, removed, preceded by new bytes, written again. */
enum { PATCH_FIELD = 1, PATCH_REMOVED = 2, PATCH_ANCHOR = 4, PATCH_RENEWED = 8 };

/* Replaces the old bytes from x to x_end with the new bytes from y to y_end. */
struct splice {
    size_t x, x_end, y, y_end;
    size_t anchor; /* The old byte before which the new ones go. */
    uint8_t rank;
    bool lines;
    bool single; /* True if it replaces one word. */
    bool bare;   /* True if the previous splice has taken its first space. */
    bool joined; /* True to store a line ending with the next word, as the neighbours do. */
};

struct patch {
    struct msy_edit *edit;
    const struct msy_stored_text *before, *after;
    meshsync_bytes a, b; /* Their bytes. */
    bool multiline;      /* True if the new text has a line ending. */
    uint8_t *marks;
    struct splice *splices;
    size_t count, next, group;
};

/* ---- From words to bytes ---- */

/* With `leads`, the leading space of the text counts as part of its first word. */
static size_t patch_offset(const struct msy_stored_text *text, size_t word, bool leads)
{
    const size_t lead = text->bytes.len - text->draft.text.len;
    return word == 0 && leads ? 0 : lead + text->draft.words.at[word].item;
}

static bool patch_is_padded(const struct msy_stored_text *text, size_t word, bool leads)
{
    return word == 0 ? !leads : msy_draft_starts_line(&text->draft, word);
}

static void patch_convert(struct patch *patch, const struct msy_hunks *hunks)
{
    const meshsync_bytes a = patch->a;
    const bool leads = a.data[0] == ' ' && ((patch->marks[1] & PATCH_FIELD) == 0 ||
                                            memchr(a.data, '\n', a.len) == NULL);
    if (a.data[0] != ' ') {
        patch->splices[patch->count++] = (struct splice){.y_end = 1};
    }
    for (size_t i = 0; i < hunks->count; i++) {
        const struct msy_hunk *hunk = &hunks->at[i];
        struct splice splice = {.x = patch_offset(patch->before, hunk->x, leads),
                                .x_end = patch_offset(patch->before, hunk->x_end, leads),
                                .y = patch_offset(patch->after, hunk->y, leads),
                                .y_end = patch_offset(patch->after, hunk->y_end, leads),
                                .lines = hunk->lines,
                                .single = hunk->x_end == hunk->x + 1};
        const bool padded = patch_is_padded(patch->before, hunk->x_end, leads);
        /* The next word gains or loses a space if it stops or starts being the first of a line. */
        if ((i + 1 == hunks->count || hunk[1].x > hunk->x_end) &&
            padded != patch_is_padded(patch->after, hunk->y_end, leads)) {
            *(padded ? &splice.y_end : &splice.x_end) += 1;
        }
        patch->splices[patch->count++] = splice;
    }
}

/* The last line ending is padding, so a splice that includes it takes the previous one instead. */
static void patch_trim_end(struct patch *patch)
{
    struct splice *last = &patch->splices[patch->count - 1];
    if (last->x_end <= patch->a.len && last->y_end <= patch->b.len) {
        return;
    }
    for (; patch->count > 1 && last[-1].x_end == last->x; patch->count--) {
        last--;
    }
    if (last->x > patch->a.len || last->y > patch->b.len) {
        last->x -= patch->before->draft.ending.len;
        last->y -= patch->before->draft.ending.len;
    }
    last->x_end = patch->a.len;
    last->y_end = patch->b.len;
}

/* ---- Choosing the whitespace that belongs to a splice ---- */

static bool patch_starts_field(const struct patch *patch, size_t x)
{
    return (patch->marks[x] & PATCH_FIELD) != 0;
}

/* Returns true if a line of the new text starts here with a word that needs a separator. */
static bool patch_is_bare(const struct patch *patch, size_t y)
{
    return y > 0 && y < patch->b.len && msy_is_letter(patch->b, y) &&
           (y == 1 ? patch->multiline : patch->b.data[y - 1] == '\n');
}

/* Avoids cutting the fields of release 0.3, in which a line ending precedes the next word. */
static void patch_align(const struct patch *patch, struct splice *splice, size_t low)
{
    const uint8_t *a = patch->a.data;
    while (splice->x > low && msy_is_blank(a[splice->x - 1])) {
        const bool cuts = !patch_starts_field(patch, splice->x);
        if (splice->lines && (cuts || !patch_starts_field(patch, splice->x_end)) &&
            a[splice->x_end - 1] == patch->b.data[splice->y_end - 1]) {
            splice->x_end--;
            splice->y_end--;
        } else if (splice->lines || !cuts || splice->x == splice->x_end) {
            return;
        }
        splice->x--;
        splice->y--;
        splice->joined = true;
    }
}

/* Makes new words at the start of a line replace a separator too. They would otherwise fuse with
 * the words that another device puts there. */
static void patch_separate(const struct patch *patch, struct splice *splice, size_t low,
                           size_t high)
{
    const meshsync_bytes a = patch->a;
    if (splice->y == splice->y_end || !(splice->bare || patch_is_bare(patch, splice->y)) ||
        msy_is_blank(patch->b.data[splice->y_end - 1])) {
        return;
    }
    const size_t len = msy_newline_length(a, splice->x_end) == 2 ? 2 : 1;
    if (splice->x_end + len <= high && msy_is_blank(a.data[splice->x_end])) {
        splice->x_end += len;
        splice->y_end += len;
    } else if (splice->x_end == a.len && splice->x > low) {
        const size_t back = splice->x > low + 1 && a.data[splice->x - 2] == '\r' ? 2 : 1;
        splice->x -= back;
        splice->y -= back;
    }
}

static uint8_t patch_rank(const struct patch *patch, const struct splice *splice)
{
    if (splice->lines || splice->x < splice->x_end) {
        return splice->lines ? MSY_RANK_LINES : MSY_RANK_REPLACEMENT;
    }
    const bool first = splice->y > 0 && (splice->y == 1 || patch->b.data[splice->y - 1] == '\n');
    return first ? MSY_RANK_PREFIX : MSY_RANK_WORDS;
}

/* A splice at the start of a line needs a separator. If another splice follows directly, the first
 * one takes its space or joins it. */
static void patch_join_bare(struct patch *patch)
{
    size_t kept = 0;
    for (size_t i = 1; i < patch->count; i++) {
        struct splice *last = &patch->splices[kept];
        struct splice next = patch->splices[i];
        if (last->x_end != next.x || last->lines || next.lines ||
            !(last->bare || patch_is_bare(patch, last->y))) {
            patch->splices[++kept] = next;
        } else if (!last->bare && next.x + 1 < next.x_end && next.y + 1 < next.y_end &&
                   next.x_end < patch->a.len && patch->a.data[next.x] == ' ' &&
                   patch->b.data[next.y] == ' ' && (patch->marks[next.x + 1] & PATCH_FIELD) != 0) {
            next.x++;
            next.y++;
            next.bare = true;
            patch->splices[++kept] = next;
        } else {
            last->x_end = next.x_end;
            last->y_end = next.y_end;
        }
    }
    patch->count = kept + 1;
}

static void patch_mark(struct patch *patch)
{
    size_t last_line = patch->a.len;
    while (last_line > 0 && patch->a.data[last_line - 1] != '\n') {
        last_line--;
    }
    for (size_t i = 0, low = 0; i < patch->count; low = patch->splices[i++].x_end) {
        struct splice *splice = &patch->splices[i];
        splice->rank = patch_rank(patch, splice);
        patch_align(patch, splice, low);
        splice->anchor = splice->bare ? splice->x : splice->x_end;
        patch_separate(patch, splice, low, i + 1 < patch->count ? splice[1].x : patch->a.len);
        for (size_t x = splice->x; x < splice->x_end; x++) {
            patch->marks[x] |= PATCH_REMOVED;
        }
        if (splice->y < splice->y_end) {
            patch->marks[splice->anchor] |= PATCH_ANCHOR;
            /* The removal of an unterminated last line takes the line ending before it. */
            if (splice->lines && splice->x == last_line && last_line > 0 &&
                last_line < patch->a.len) {
                patch->marks[last_line - 1] |= PATCH_RENEWED;
            }
        }
    }
}

/* ---- From bytes to items ---- */

/* Returns the length of the field that starts at byte y of the new text. */
static size_t patch_field_length(const struct patch *patch, const struct splice *splice, size_t y)
{
    const uint8_t *b = patch->b.data;
    const size_t len = msy_word_length(msy_bytes(b + y, splice->y_end - y));
    if (splice->joined) {
        const meshsync_bytes rest = msy_bytes(b + y + len, splice->y_end - y - len);
        const bool joins = b[y + len - 1] == '\n' && msy_newline_length(rest, 0) == 0;
        return len + (joins ? msy_word_length(rest) : 0);
    }
    if (!patch->multiline || !msy_is_blank(b[y]) || b[y + len - 1] == '\n') {
        return len;
    }
    size_t word = y;
    while (word > 0 && !msy_is_blank(b[word - 1])) {
        word--;
    }
    return y == 0 || patch_is_bare(patch, word) ? 1 : len; /* See patch_separate(). */
}

static meshsync_status patch_emit(struct patch *patch, struct msy_item item, meshsync_bytes bytes)
{
    item.value = (meshsync_value){.type = MESHSYNC_VALUE_STRING, .bytes = bytes};
    return msy_items_add(&patch->edit->items, &item, patch->edit->sequence.error);
}

/* Adds the new bytes that go before byte x of the old text. */
static meshsync_status patch_emit_new(struct patch *patch, size_t x)
{
    meshsync_status status = MESHSYNC_OK;
    for (; patch->next < patch->count && patch->splices[patch->next].anchor <= x; patch->next++) {
        const struct splice *splice = &patch->splices[patch->next];
        /* Another device may replace the word in the same way, without adding more. */
        const meshsync_bytes added =
            msy_bytes(patch->b.data + splice->y, splice->y_end - splice->y);
        const bool parts = splice->single && added.len > 0 && added.data[0] == ' ';
        const size_t second = splice->y + (parts ? msy_word_length(added) : 0);
        for (size_t y = splice->y, end = y; y < splice->y_end && status == MESHSYNC_OK; y = end) {
            const struct msy_item item = {.change = MSY_ITEM_ADD,
                                          .rank = splice->rank,
                                          .continues = y > splice->y && y != second};
            for (size_t words = 0; words < patch->group && end < splice->y_end; words++) {
                end += patch_field_length(patch, splice, end);
            }
            status = patch_emit(patch, item, msy_bytes(patch->b.data + y, end - y));
        }
    }
    return status;
}

/* The last remaining part of a field keeps its position. Earlier parts become new fields. */
static meshsync_status patch_emit_field(struct patch *patch, struct msy_item field)
{
    const uint8_t *marks = patch->marks;
    const size_t start = (size_t)(field.value.bytes.data - patch->a.data);
    size_t last = start + field.value.bytes.len;
    meshsync_status status = patch_emit_new(patch, start);
    while (last > start && (marks[last - 1] & PATCH_REMOVED) != 0) {
        last--;
    }
    if (last == start && status == MESHSYNC_OK) {
        field.change = MSY_ITEM_REMOVE;
        return patch_emit(patch, field, field.value.bytes);
    }
    for (size_t x = start, end = x + 1; x < last && status == MESHSYNC_OK; x = end++) {
        struct msy_item part = {.change = MSY_ITEM_ADD, .rank = MSY_RANK_PREFIX};
        if ((marks[x] & PATCH_REMOVED) != 0) {
            continue;
        }
        while (end < last && (marks[end] & (PATCH_REMOVED | PATCH_ANCHOR)) == 0) {
            end++;
        }
        if (end == last) {
            const bool same =
                end - x == field.value.bytes.len && (marks[end - 1] & PATCH_RENEWED) == 0;
            part.position = field.position;
            part.change = same ? MSY_ITEM_KEEP : MSY_ITEM_MOVE;
        }
        status = patch_emit_new(patch, x);
        if (status == MESHSYNC_OK) {
            status = patch_emit(patch, part, msy_bytes(patch->a.data + x, end - x));
        }
    }
    return status;
}

/* Writes the separators after new words again. A write survives a concurrent removal, so the words
 * cannot become part of the next word or line. The line ending before an unterminated last line is
 * not written, because it must go with that line. */
static void patch_renew_separators(struct msy_items *items, meshsync_bytes old)
{
    const uint8_t *spared =
        old.len == 0 || msy_ends_line(old) ? NULL : memrchr(old.data, '\n', old.len);
    bool open_line = false;
    bool open_word = false;
    for (size_t i = 0; i < items->count; i++) {
        struct msy_item *item = &items->at[i];
        const meshsync_bytes bytes = item->value.bytes;
        if ((item->change & MSY_ITEM_ADD) != 0) {
            open_line = !msy_ends_line(bytes);
            open_word = !msy_is_blank(bytes.data[bytes.len - 1]);
        } else if (item->change == MSY_ITEM_KEEP && open_line) {
            if (&bytes.data[bytes.len - 1] != spared &&
                (msy_newline_length(bytes, 0) == bytes.len ||
                 (open_word && bytes.len == 1 && msy_is_blank(bytes.data[0])))) {
                item->change = MSY_ITEM_MOVE;
            }
            open_line = memchr(bytes.data, '\n', bytes.len) == NULL;
            open_word = false;
        }
    }
}

/* Finds the smallest groups that fit. */
static meshsync_status patch_fit(struct patch *patch, size_t fields, size_t added)
{
    struct msy_edit *edit = patch->edit;
    patch->group = 1 + added / MESHSYNC_TXN_OPS_MAX;
    do {
        meshsync_status status = MESHSYNC_OK;
        msy_items_fini(&edit->items);
        patch->next = 0;
        for (size_t i = 0; i < fields && status == MESHSYNC_OK; i++) {
            status = patch_emit_field(patch, patch->before->fields.at[i]);
        }
        if (status == MESHSYNC_OK) {
            status = patch_emit_new(patch, SIZE_MAX);
        }
        if (status == MESHSYNC_OK) {
            patch_renew_separators(&edit->items, patch->a);
            status = msy_edit_place(edit);
        }
        if (status != MESHSYNC_OK || msy_edit_fits(edit)) {
            return status;
        }
        patch->group *= 2;
    } while (patch->group <= PATCH_GROUP_WORDS_MAX);
    return MESHSYNC_E_END;
}

static meshsync_status patch_hunks(struct patch *patch, const struct msy_hunks *hunks)
{
    const struct msy_items *fields = &patch->before->fields;
    size_t added = 0;
    for (size_t i = 0; i < hunks->count; i++) {
        added += hunks->at[i].y_end - hunks->at[i].y;
    }
    for (size_t i = 0; i < fields->count; i++) {
        patch->marks[fields->at[i].value.bytes.data - patch->a.data] = PATCH_FIELD;
    }
    patch->marks[patch->a.len] = PATCH_FIELD;
    patch_convert(patch, hunks);
    patch_trim_end(patch);
    patch_join_bare(patch);
    patch_mark(patch);
    return patch_fit(patch, fields->count, added);
}

meshsync_status msy_patch_plan(struct msy_edit *edit, struct msy_stored_text *before,
                               struct msy_stored_text *after)
{
    struct patch patch = {.edit = edit,
                          .before = before,
                          .after = after,
                          .a = before->bytes,
                          .b = after->bytes,
                          .multiline = after->draft.lines.count > 1};
    struct msy_hunks hunks = {0};
    if (edit->clears || before->fields.count == 0) {
        struct splice whole = {.y_end = patch.b.len};
        patch.splices = &whole;
        patch.count = 1;
        return patch_fit(&patch, 0, after->draft.words.count);
    }
    meshsync_status status =
        msy_draft_compare(&before->draft, &after->draft, &hunks, edit->sequence.error);
    if (status == MESHSYNC_OK && hunks.count > 0) {
        patch.marks = calloc(patch.a.len + 1, 1);
        patch.splices = calloc(hunks.count + 1, sizeof *patch.splices);
        status = patch.marks != NULL && patch.splices != NULL
                     ? patch_hunks(&patch, &hunks)
                     : msy_ml_no_memory(edit->sequence.error);
    }
    free(patch.marks);
    free(patch.splices);
    free(hunks.at);
    return status;
}

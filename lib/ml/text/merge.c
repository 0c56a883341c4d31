/* SPDX-License-Identifier: Apache-2.0 */
/* The three-way merge for a write whose base is no longer the current text. */
#include <stdlib.h>
#include <string.h>

#include "ml/text/compare.h"

/* Bounds the search for one edit within another, per word of the longer one. */
enum { MERGE_SEARCH_STEPS = 16 };
enum { MERGE_MOVE_STEPS = 1 << 20 }; /* Bounds the search for moved lines. */

struct merge_side {
    struct msy_draft *draft;
    struct msy_hunks hunks;
    bool *conflicts, *repeated; /* For each hunk: the other side contradicts or repeats it. */
    bool *bare; /* For each hunk: its conflict has no new words, so it marks its neighbours. */
    size_t next;
};

struct merge_output {
    uint8_t *bytes;
    bool *conflicts;
    size_t len;
    bool in_line;
    bool *disputed; /* For each word of the base: it stays although a side removed its line. */
    bool marks;     /* True if the next word follows a bare conflict. */
};

/* Returns true if `outer` adds all that `inner` adds, in the same place. */
static bool merge_includes(const struct msy_draft *a, const struct msy_hunk *outer,
                           const struct msy_draft *b, const struct msy_hunk *inner)
{
    const size_t count = inner->y_end - inner->y;
    const size_t added = outer->y_end - outer->y;
    const bool same_place = inner->x < inner->x_end
                                ? inner->x < outer->x_end && outer->x < inner->x_end
                                : added >= count + (outer->x_end - outer->x);
    if (!same_place || count == 0 || outer->lines != inner->lines) {
        return false;
    }
    for (size_t y = outer->y, steps = 0;
         y + count <= outer->y_end && steps < MERGE_SEARCH_STEPS * added; y++) {
        size_t same = 0;
        while (same < count &&
               msy_bytes_equal(a->words.at[y + same].bytes, b->words.at[inner->y + same].bytes)) {
            same++;
        }
        if (same == count && (!inner->lines || msy_draft_starts_line(a, y))) {
            return true;
        }
        steps += same;
    }
    return false;
}

/* Returns true if `edit` adds words to the line that `removal` removes. */
static bool merge_needs_line(const struct msy_hunk *edit, const struct msy_hunk *removal)
{
    return removal->lines && !edit->lines && edit->y < edit->y_end && removal->x <= edit->x &&
           edit->x_end < removal->x_end;
}

/* Drops the parts of one side's hunks that the other side repeats or overrules. */
static void merge_reduce(struct merge_side *side, const struct merge_side *other, bool *disputed)
{
    const struct msy_hunks *others = &other->hunks;
    for (size_t i = 0, first = 0; i < side->hunks.count; i++) {
        struct msy_hunk *hunk = &side->hunks.at[i];
        while (first < others->count && others->at[first].x_end < hunk->x) {
            first++;
        }
        for (size_t k = first; k < others->count && others->at[k].x <= hunk->x_end; k++) {
            const struct msy_hunk *near = &others->at[k];
            /* Words in the middle of a rewritten passage match only by chance. */
            const bool close = hunk->x <= near->x + MERGE_SEARCH_STEPS ||
                               near->x_end <= hunk->x_end + MERGE_SEARCH_STEPS;
            if (merge_needs_line(near, hunk)) {
                memset(disputed + hunk->x, true, hunk->x_end - hunk->x);
                hunk->x_end = hunk->x;
                other->conflicts[k] = true;
            } else if (close && merge_includes(other->draft, near, side->draft, hunk)) {
                hunk->y_end = hunk->y;
                side->repeated[i] = other->repeated[k] = true;
            } else if (!hunk->lines && !near->lines && hunk->x < near->x_end &&
                       near->x < hunk->x_end) {
                side->conflicts[i] |=
                    near->y < near->y_end || (near->x <= hunk->x && hunk->x_end <= near->x_end);
            }
        }
    }
}

/* Flags two hunks that touch. Writers that append to one text do not contradict each other. */
static void merge_flag_pair(const struct msy_draft *base, struct merge_side *sides, size_t i,
                            size_t k)
{
    const struct msy_hunk *a = &sides[0].hunks.at[i], *b = &sides[1].hunks.at[k];
    const struct msy_word *next = &base->words.at[a->x];
    const bool bare = a->y == a->y_end && b->y == b->y_end;
    const bool appends = a->x == a->x_end && msy_ends_line(next->bytes) &&
                         next->item + base->ending.len >= base->text.len;
    const bool overlap = a->x < b->x_end && b->x < a->x_end;
    if ((!(a->lines || b->lines) || (overlap && bare)) && !sides[0].repeated[i] &&
        !sides[1].repeated[k] && !(a->x == b->x && a->x_end == b->x_end && (bare || appends))) {
        sides[0].conflicts[i] = sides[1].conflicts[k] = true;
        sides[0].bare[i] |= bare;
    }
}

static void merge_flag_adjacent(const struct msy_draft *base, struct merge_side *sides)
{
    const struct msy_hunks *a = &sides[0].hunks, *b = &sides[1].hunks;
    for (size_t i = 0, first = 0; i < a->count; i++) {
        while (first < b->count && b->at[first].x_end < a->at[i].x) {
            first++;
        }
        for (size_t k = first; k < b->count && b->at[k].x <= a->at[i].x_end; k++) {
            merge_flag_pair(base, sides, i, k);
        }
    }
}

/* A comparison splits a run of changed words into several hunks, which conflict as one. */
static void merge_flag_runs(struct merge_side *side)
{
    const struct msy_hunk *at = side->hunks.at;
    for (size_t start = 0, end = 1; start < side->hunks.count; start = end++) {
        bool conflict = side->conflicts[start] && !side->repeated[start];
        for (; end < side->hunks.count && !at[end - 1].lines && !at[end].lines &&
               at[end - 1].x_end == at[end].x;
             end++) {
            conflict |= side->conflicts[end] && !side->repeated[end];
        }
        memset(side->conflicts + start, conflict, end - start);
    }
}

/* Returns the line that holds a word. */
static const struct msy_word *merge_line_of(const struct msy_draft *draft, size_t word)
{
    size_t low = 0;
    for (size_t high = draft->lines.count; low + 1 < high;) {
        const size_t middle = low + (high - low) / 2;
        *(draft->lines.at[middle].item <= word ? &low : &high) = middle;
    }
    return &draft->lines.at[low];
}

/* Drops an inserted line if the other side has rewritten the adjacent line to the same text. */
static void merge_drop_rewritten(const struct msy_draft *base, struct merge_side *side,
                                 const struct merge_side *other)
{
    for (size_t i = 0, next = 0; i < side->hunks.count; i++) {
        struct msy_hunk *hunk = &side->hunks.at[i];
        while (next < other->hunks.count && other->hunks.at[next].x < hunk->x) {
            next++;
        }
        for (size_t k = next > 0 ? next - 1 : 0;
             k <= next && k < other->hunks.count && hunk->lines && hunk->y < hunk->y_end; k++) {
            const struct msy_hunk *near = &other->hunks.at[k];
            const struct msy_word *old = merge_line_of(base, near->x);
            const struct msy_word *line =
                merge_line_of(side->draft, k < next ? hunk->y : hunk->y_end - 1);
            if (near->lines || old[k < next ? 1 : 0].item != hunk->x ||
                !msy_bytes_equal(line->bytes, merge_line_of(other->draft, near->y)->bytes)) {
                continue;
            }
            /* A side that has the line twice wants it twice. */
            const bool alone = k < next ? hunk->y == 0 : hunk->y_end == side->draft->words.count;
            if (alone || !msy_bytes_equal(line->bytes, line[k < next ? -1 : 1].bytes)) {
                *(k < next ? &hunk->y : &hunk->y_end) = line[k < next ? 1 : 0].item;
            }
        }
    }
}

/* Flags the new lines of a side that equal a line of the base. Returns true if there are any. */
static bool merge_flag_copies(struct merge_side *side, const struct msy_word *old, size_t *steps)
{
    bool found = false;
    for (size_t i = 0; i < side->hunks.count && ++*steps < MERGE_MOVE_STEPS; i++) {
        const struct msy_hunk *hunk = &side->hunks.at[i];
        for (const struct msy_word *line = merge_line_of(side->draft, hunk->y);
             hunk->y < hunk->y_end && line->item < hunk->y_end; line++, ++*steps) {
            if (msy_bytes_equal(line->bytes, old->bytes)) {
                found = side->conflicts[i] = true;
            }
        }
    }
    return found;
}

/* A line that a side moved lacks the other side's edit. Readers see the earlier side, so with
 * `disputed` that side's line also stays in its place. */
static void merge_flag_moves(const struct msy_draft *base, struct merge_side *side,
                             const struct merge_side *other, bool *disputed)
{
    for (size_t i = 0, k = 0, steps = 0; i < side->hunks.count; i++) {
        struct msy_hunk *hunk = &side->hunks.at[i];
        while (k < other->hunks.count && other->hunks.at[k].x_end <= hunk->x &&
               (other->hunks.at[k].x < hunk->x || other->hunks.at[k].lines)) {
            k++;
        }
        if (hunk->lines && k < other->hunks.count && !other->hunks.at[k].lines &&
            other->hunks.at[k].x_end < hunk->x_end &&
            merge_flag_copies(side, merge_line_of(base, hunk->x), &steps) && disputed != NULL) {
            memset(disputed + hunk->x, true, hunk->x_end - hunk->x);
            hunk->x_end = hunk->x;
            other->conflicts[k] = true;
        }
    }
}

/* Copies words without the padding before each line. */
static void merge_copy(struct merge_output *out, const struct msy_draft *draft, size_t start,
                       size_t end)
{
    for (size_t i = start; i < end; i++) {
        const meshsync_bytes word = draft->words.at[i].bytes;
        const size_t padding = !out->in_line && word.data[0] == ' ' ? 1 : 0;
        memcpy(out->bytes + out->len, word.data + padding, word.len - padding);
        out->len += word.len - padding;
        if (out->marks && out->len > 0) {
            out->conflicts[out->len - 1] = true;
        }
        out->marks = false;
        out->in_line = !msy_ends_line(word);
    }
}

/* Orders the hunks that end before word x: replacements, new lines, new words, and then none. */
enum { MERGE_REPLACEMENT, MERGE_LINES, MERGE_WORDS, MERGE_NONE };

static int merge_rank(const struct merge_side *side, size_t x)
{
    if (side->next == side->hunks.count || side->hunks.at[side->next].x_end != x) {
        return MERGE_NONE;
    }
    const struct msy_hunk *hunk = &side->hunks.at[side->next];
    return hunk->x < x ? MERGE_REPLACEMENT : hunk->lines ? MERGE_LINES : MERGE_WORDS;
}

static bool merge_keeps(const struct merge_side *side, size_t x)
{
    return side->next == side->hunks.count || x < side->hunks.at[side->next].x;
}

static void merge_join(const struct msy_draft *base, struct merge_side *sides,
                       struct merge_output *out)
{
    for (size_t x = 0; x <= base->words.count;) {
        struct merge_side *side = &sides[merge_rank(&sides[1], x) < merge_rank(&sides[0], x)];
        if (merge_rank(side, x) != MERGE_NONE) {
            const bool conflict = side->conflicts[side->next] && !side->repeated[side->next];
            const struct msy_hunk *hunk = &side->hunks.at[side->next++];
            const size_t start = out->len;
            merge_copy(out, side->draft, hunk->y, hunk->y_end);
            memset(out->conflicts + start, conflict, out->len - start);
            out->marks |= side->bare[side->next - 1];
            if (out->marks && out->len > 0) {
                out->conflicts[out->len - 1] = true;
            }
            continue;
        }
        if (x < base->words.count && merge_keeps(&sides[0], x) && merge_keeps(&sides[1], x)) {
            const size_t start = out->len;
            merge_copy(out, base, x, x + 1);
            if (out->disputed[x]) {
                memset(out->conflicts + start, true, out->len - start);
            }
        }
        x++;
    }
    for (size_t i = base->ending.len;
         i > 0 && out->len > 0 && out->bytes[out->len - 1] == base->ending.data[i - 1]; i--) {
        out->len--;
    }
}

meshsync_status msy_draft_merge(struct msy_draft *base, struct msy_draft *earlier,
                                struct msy_draft *later, struct msy_ml_arena *arena,
                                meshsync_bytes *merged, const bool **conflicts,
                                meshsync_error *error)
{
    struct merge_side sides[] = {{.draft = earlier}, {.draft = later}};
    meshsync_status status = MESHSYNC_OK;
    size_t capacity = 0;
    for (size_t i = 0; i < 2 && status == MESHSYNC_OK; i++) {
        capacity += sides[i].draft->text.len + sides[i].draft->lines.count + base->ending.len;
        status = msy_draft_compare(base, sides[i].draft, &sides[i].hunks, error);
    }
    const size_t flags =
        capacity + base->words.count + 3 * (sides[0].hunks.count + sides[1].hunks.count);
    struct merge_output out = {.bytes = msy_ml_arena_alloc(arena, capacity),
                               .conflicts = msy_ml_arena_alloc(arena, flags)};
    if (out.bytes == NULL || out.conflicts == NULL) {
        status = msy_ml_no_memory(error);
    } else if (status == MESHSYNC_OK) {
        *conflicts = memset(out.conflicts, 0, flags);
        out.disputed = out.conflicts + flags - base->words.count;
        for (size_t i = 0; i < 2; i++) {
            sides[i].conflicts = out.conflicts + capacity + 3 * i * sides[0].hunks.count;
            sides[i].repeated = sides[i].conflicts + sides[i].hunks.count;
            sides[i].bare = sides[i].repeated + sides[i].hunks.count;
        }
        merge_drop_rewritten(base, &sides[0], &sides[1]);
        merge_drop_rewritten(base, &sides[1], &sides[0]);
        merge_flag_moves(base, &sides[1], &sides[0], out.disputed);
        merge_reduce(&sides[1], &sides[0], out.disputed);
        merge_reduce(&sides[0], &sides[1], out.disputed);
        merge_flag_moves(base, &sides[0], &sides[1], NULL);
        merge_flag_adjacent(base, sides);
        merge_flag_runs(&sides[0]);
        merge_flag_runs(&sides[1]);
        merge_join(base, sides, &out);
        *merged = msy_bytes(out.bytes, out.len);
    }
    free(sides[0].hunks.at);
    free(sides[1].hunks.at);
    return status;
}

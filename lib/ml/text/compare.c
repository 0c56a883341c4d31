/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the unchanged lines, pairs the others by similarity, and compares the words of each pair.
 * Hunks are small and canonical, so that devices that make the same edit find the same hunk. */
#include "ml/text/compare.h"

#include <stdlib.h>
#include <string.h>

enum {
    /* Word comparisons for pairing lines, about 0.1 s. Further blocks are compared by words. */
    COMPARE_STEPS_MAX = 1 << 26,
    COMPARE_PAIRS_MAX = 1 << 20, /* The table of one block then takes 16 MiB. */
    COMPARE_BLOCK_LINES = 256,   /* A block with more old and new lines is cut into parts. */
    COMPARE_PART_LINES = 16,     /* The least number of them in a part. */
    COMPARE_SCALE = 1000         /* The similarity of equal lines. */
};

static meshsync_status draft_add_line(struct msy_draft *draft, meshsync_bytes line,
                                      meshsync_error *error)
{
    const size_t first = draft->words.count;
    const meshsync_status status = msy_words_add(&draft->words, line, 0, error);
    for (size_t i = first; i < draft->words.count; i++) {
        struct msy_word *word = &draft->words.at[i];
        const size_t padding = draft->lines.count + (i > first ? 1 : 0);
        word->item = (uint32_t)((size_t)(word->bytes.data - draft->padded) - padding);
    }
    return status == MESHSYNC_OK ? msy_words_push(&draft->lines, line, first, error) : status;
}

static bool draft_has_crlf(meshsync_bytes text)
{
    const uint8_t *end = text.len > 1 ? memchr(text.data + 1, '\n', text.len - 1) : NULL;
    return end != NULL && end[-1] == '\r';
}

meshsync_bytes msy_draft_ending(meshsync_bytes a, meshsync_bytes b, meshsync_bytes c)
{
    const bool crlf = draft_has_crlf(a) || draft_has_crlf(b) || draft_has_crlf(c);
    return meshsync_bytes_of(crlf ? "\r\n" : "\n");
}

meshsync_status msy_draft_init(struct msy_draft *draft, meshsync_bytes text, meshsync_bytes ending,
                               meshsync_error *error)
{
    const size_t len = text.len + ending.len;
    *draft = (struct msy_draft){.text = text, .ending = ending, .padded = malloc(2 * len + 1)};
    if (draft->padded == NULL) {
        return msy_ml_no_memory(error);
    }
    meshsync_status status = MESHSYNC_OK;
    uint8_t *end = draft->padded;
    const uint8_t *line = end;
    *end++ = ' ';
    for (size_t i = 0; i < len && status == MESHSYNC_OK; i++) {
        *end = i < text.len ? text.data[i] : ending.data[i - text.len];
        if (*end++ == '\n') {
            status = draft_add_line(draft, msy_bytes(line, (size_t)(end - line)), error);
            line = end;
            *end++ = ' ';
        }
    }
    if (status == MESHSYNC_OK) { /* The last space provides the end marks. */
        status = draft_add_line(draft, msy_bytes(line, 1), error);
    }
    if (status == MESHSYNC_OK) {
        draft->words.count--;
        draft->lines.count--;
    }
    return status;
}

void msy_draft_fini(struct msy_draft *draft)
{
    free(draft->padded);
    free(draft->words.at);
    free(draft->lines.at);
    *draft = (struct msy_draft){0};
}

struct compare {
    struct msy_draft *a, *b;
    struct msy_hunks *hunks;
    uint64_t steps_left;
    meshsync_error *error;
};

static meshsync_status compare_add(struct compare *compare, struct msy_hunk hunk)
{
    struct msy_hunks *hunks = compare->hunks;
    if (hunk.x == hunk.x_end && hunk.y == hunk.y_end) {
        return MESHSYNC_OK;
    }
    const meshsync_status status =
        msy_ml_reserve(&hunks->at, &hunks->capacity, hunks->count + 1, sizeof hunk, compare->error);
    if (status == MESHSYNC_OK) {
        hunks->at[hunks->count++] = hunk;
    }
    return status;
}

/* If a difference ends with a copy of the next common entry, that copy becomes common instead. */
static void compare_prefer_first(struct msy_word *entries, size_t *end)
{
    if (msy_bytes_equal(entries[*end - 1].bytes, entries[*end].bytes)) {
        entries[*end].common = false;
        entries[--*end].common = true;
    }
}

/* Advances to the next difference within a range. An insertion or removal among equal entries moves
 * as far to the end as it can. */
static bool compare_next(struct msy_word *a, struct msy_word *b, struct msy_hunk range,
                         struct msy_hunk *gap)
{
    for (; gap->x_end < range.x_end && gap->y_end < range.y_end && a[gap->x_end].common &&
           b[gap->y_end].common;
         gap->y_end++) {
        gap->x_end++;
    }
    for (gap->x = gap->x_end, gap->y = gap->y_end;; gap->x++, gap->y++) {
        while (gap->x_end < range.x_end && !a[gap->x_end].common) {
            gap->x_end++;
        }
        while (gap->y_end < range.y_end && !b[gap->y_end].common) {
            gap->y_end++;
        }
        if (gap->x_end == range.x_end || !msy_bytes_equal(a[gap->x].bytes, b[gap->y].bytes)) {
            break;
        }
        gap->x_end++;
        gap->y_end++;
    }
    const size_t n = gap->x_end - gap->x;
    const size_t m = gap->y_end - gap->y;
    if (gap->x_end < range.x_end && n > 0 && m > 0 && n != m) {
        compare_prefer_first(n > m ? a : b, n > m ? &gap->x_end : &gap->y_end);
    }
    return n + m > 0;
}

/* ---- Words ---- */

/* Returns true if two words share most letters, as a typo and its correction do. */
static bool compare_resembles(const struct compare *compare, size_t x, size_t y)
{
    const meshsync_bytes a = compare->a->words.at[x].bytes;
    const meshsync_bytes b = compare->b->words.at[y].bytes;
    uint16_t counts[UINT8_MAX + 1] = {0};
    size_t shared = 0;
    for (size_t i = 1; i < a.len; i++) {
        counts[a.data[i]]++;
    }
    for (size_t i = 1; i < b.len; i++) {
        if (counts[b.data[i]] > 0) {
            counts[b.data[i]]--;
            shared++;
        }
    }
    return shared > 1 && 3 * shared + 2 >= a.len + b.len;
}

/* A corrected word at either end of a difference gets its own hunk. */
static meshsync_status compare_add_words(struct compare *compare, struct msy_hunk gap)
{
    const size_t end = gap.x_end;
    meshsync_status status = MESHSYNC_OK;
    for (; status == MESHSYNC_OK && gap.x < gap.x_end && gap.y < gap.y_end &&
           compare_resembles(compare, gap.x, gap.y);
         gap.x++, gap.y++) {
        status = compare_add(compare, (struct msy_hunk){gap.x, gap.x + 1, gap.y, gap.y + 1, false});
    }
    while (gap.x < gap.x_end && gap.y < gap.y_end &&
           compare_resembles(compare, gap.x_end - 1, gap.y_end - 1)) {
        gap.x_end--;
        gap.y_end--;
    }
    while (status == MESHSYNC_OK && gap.x_end <= end) {
        status = compare_add(compare, gap);
        gap = (struct msy_hunk){gap.x_end, gap.x_end + 1, gap.y_end, gap.y_end + 1, false};
    }
    return status;
}

static struct msy_hunk compare_words_of(const struct compare *compare, struct msy_hunk block)
{
    const struct msy_word *a = compare->a->lines.at;
    const struct msy_word *b = compare->b->lines.at;
    return (struct msy_hunk){a[block.x].item, a[block.x_end].item, b[block.y].item,
                             b[block.y_end].item, block.lines};
}

static meshsync_status compare_mark(struct compare *compare, struct msy_hunk range)
{
    struct msy_words a = {.at = compare->a->words.at + range.x, .count = range.x_end - range.x};
    struct msy_words b = {.at = compare->b->words.at + range.y, .count = range.y_end - range.y};
    return msy_words_diff(&a, &b, compare->error);
}

static meshsync_status compare_by_words(struct compare *compare, struct msy_hunk block)
{
    const struct msy_hunk range = compare_words_of(compare, block);
    struct msy_hunk gap = {.x_end = range.x, .y_end = range.y};
    meshsync_status status = compare_mark(compare, range);
    while (status == MESHSYNC_OK &&
           compare_next(compare->a->words.at, compare->b->words.at, range, &gap)) {
        status = compare_add_words(compare, gap);
    }
    return status;
}

/* ---- Lines ---- */

static meshsync_status compare_add_lines(struct compare *compare, struct msy_hunk block)
{
    meshsync_status status = MESHSYNC_OK;
    for (block.lines = true; block.x < block.x_end && status == MESHSYNC_OK; block.x++) {
        const struct msy_hunk line = {block.x, block.x + 1, block.y, block.y, true};
        status = compare_add(compare, compare_words_of(compare, line));
    }
    return status == MESHSYNC_OK ? compare_add(compare, compare_words_of(compare, block)) : status;
}

/* The best pairing of the lines of a block from some old and some new line on. */
struct pairing {
    uint64_t score;
    uint32_t words; /* The words that it keeps. */
    enum { PAIRING_PAIR, PAIRING_REMOVE, PAIRING_INSERT } first;
};

/* Squaring prefers one close pair to two loose ones. Equal bytes at both ends break ties. */
static struct pairing compare_score(const struct compare *compare, size_t x, size_t y,
                                    uint32_t *row)
{
    const struct msy_word *a = &compare->a->lines.at[x];
    const struct msy_word *b = &compare->b->lines.at[y];
    const size_t n = a[1].item - a->item - 1;
    const size_t m = b[1].item - b->item - 1;
    memset(row, 0, (m + 1) * sizeof *row);
    for (size_t i = 0; i < n; i++) {
        const uint64_t hash = compare->a->words.at[a->item + i].hash;
        const struct msy_word *words = &compare->b->words.at[b->item];
        for (uint32_t k = 0, diagonal = 0; k < m; k++) {
            const uint32_t above = row[k + 1];
            row[k + 1] = hash == words[k].hash ? diagonal + 1 : above > row[k] ? above : row[k];
            diagonal = above;
        }
    }
    size_t most = a->bytes.len < b->bytes.len ? a->bytes.len : b->bytes.len;
    size_t bytes = 0;
    most = most < COMPARE_SCALE ? most : COMPARE_SCALE;
    while (bytes < most && a->bytes.data[bytes] == b->bytes.data[bytes]) {
        bytes++;
    }
    for (size_t i = 1;
         bytes < most && a->bytes.data[a->bytes.len - i] == b->bytes.data[b->bytes.len - i]; i++) {
        bytes++;
    }
    /* Before a script without spaces, the padding is a word of its own, which says nothing. */
    const size_t padding = n > 1 && m > 1 && compare->a->words.at[a->item].bytes.len == 1 &&
                           compare->b->words.at[b->item].bytes.len == 1;
    const uint64_t similarity =
        row[m] > 0 ? (uint64_t)(row[m] - padding) * 2 * COMPARE_SCALE / (n + m - 2 * padding) : 0;
    return (struct pairing){similarity * similarity + bytes, row[m], PAIRING_PAIR};
}

static void compare_fill(const struct compare *compare, struct msy_hunk block,
                         struct pairing *table, uint32_t *row)
{
    const size_t width = block.y_end - block.y + 1;
    for (size_t i = block.x_end - block.x; i-- > 0;) {
        for (size_t k = width - 1; k-- > 0;) {
            struct pairing *cell = &table[i * width + k];
            *cell = compare_score(compare, block.x + i, block.y + k, row);
            cell->score += cell[width + 1].score;
            cell->words += cell[width + 1].words;
            if (cell[width].score > cell->score) {
                *cell = (struct pairing){cell[width].score, cell[width].words, PAIRING_REMOVE};
            }
            if (cell[1].score > cell->score) {
                *cell = (struct pairing){cell[1].score, cell[1].words, PAIRING_INSERT};
            }
        }
    }
}

static meshsync_status compare_by_pairs(struct compare *compare, struct msy_hunk block,
                                        const struct pairing *cell)
{
    const size_t width = block.y_end - block.y + 1;
    meshsync_status status = MESHSYNC_OK;
    for (size_t x = block.x, y = block.y;
         x < block.x_end && y < block.y_end && status == MESHSYNC_OK;) {
        const size_t down = cell->first != PAIRING_INSERT ? 1 : 0;
        const size_t right = cell->first != PAIRING_REMOVE ? 1 : 0;
        if (cell->first == PAIRING_PAIR) {
            status = compare_add_lines(compare, (struct msy_hunk){block.x, x, block.y, y, true});
            block.x = x + 1;
            block.y = y + 1;
            if (status == MESHSYNC_OK) {
                status = compare_by_words(compare, (struct msy_hunk){x, x + 1, y, y + 1, false});
            }
        }
        x += down;
        y += right;
        cell += down * width + right;
    }
    return status == MESHSYNC_OK ? compare_add_lines(compare, block) : status;
}

/* Lines were split, joined or wrapped if ignoring them saves more than half of the changes. */
static bool compare_is_wrapped(const struct compare *compare, struct msy_hunk block, size_t paired)
{
    const struct msy_hunk range = compare_words_of(compare, block);
    const size_t words = (range.x_end - range.x) + (range.y_end - range.y) -
                         (block.x_end - block.x) - (block.y_end - block.y);
    size_t common = 0;
    for (size_t x = range.x; x < range.x_end; x++) {
        const struct msy_word *word = &compare->a->words.at[x];
        common += word->common && !msy_ends_line(word->bytes) ? 1 : 0;
    }
    return 2 * (words - 2 * common) < words - 2 * paired;
}

static meshsync_status compare_block(struct compare *compare, struct msy_hunk block)
{
    const struct msy_hunk range = compare_words_of(compare, block);
    const uint64_t steps = (uint64_t)(range.x_end - range.x) * (range.y_end - range.y);
    const size_t n = block.x_end - block.x;
    const size_t m = block.y_end - block.y;
    if (n == 0 || m == 0) {
        return compare_add_lines(compare, block);
    }
    if (n + m == 2 || steps > compare->steps_left || n * m > COMPARE_PAIRS_MAX) {
        return compare_by_words(compare, block);
    }
    compare->steps_left -= steps;
    struct pairing *table = calloc((n + 1) * (m + 1), sizeof *table);
    uint32_t *row = calloc(range.y_end - range.y + 1, sizeof *row);
    meshsync_status status = compare_mark(compare, range);
    if (table == NULL || row == NULL) {
        status = msy_ml_no_memory(compare->error);
    } else if (status == MESHSYNC_OK) {
        compare_fill(compare, block, table, row);
        status = compare_is_wrapped(compare, block, table->words)
                     ? compare_by_words(compare, block)
                     : compare_by_pairs(compare, block, table);
    }
    free(row);
    free(table);
    return status;
}

/* Pairing takes quadratic time, so this cuts a long block where a comparison by words has matched
 * several lines in a row. */
static meshsync_status compare_in_parts(struct compare *compare, struct msy_hunk block)
{
    enum { MATCHED_LINES_MIN = 4 };
    const struct msy_word *a = compare->a->words.at;
    const struct msy_word *b = compare->b->words.at;
    struct msy_hunk rest = compare_words_of(compare, block);
    struct msy_hunk part = {block.x, block.x, block.y, block.y, false};
    meshsync_status status = compare_mark(compare, rest);
    for (size_t matched = 0; status == MESHSYNC_OK && rest.x < rest.x_end && rest.y < rest.y_end;) {
        const bool removed = !a[rest.x].common;
        const bool added = !removed && !b[rest.y].common;
        if (msy_ends_line(added ? b[rest.y].bytes : a[rest.x].bytes)) {
            part.x_end += added ? 0 : 1;
            part.y_end += removed ? 0 : 1;
            matched = removed || added ? 0 : matched + 1;
        }
        rest.x += added ? 0 : 1;
        rest.y += removed ? 0 : 1;
        if (matched >= MATCHED_LINES_MIN &&
            (part.x_end - part.x) + (part.y_end - part.y) >= COMPARE_PART_LINES) {
            /* The last match may be wrong if the next line was inserted or removed. */
            const struct msy_hunk sure = {part.x, part.x_end - 1, part.y, part.y_end - 1, false};
            status = compare_block(compare, sure);
            block.x = part.x = sure.x_end;
            block.y = part.y = sure.y_end;
        }
    }
    return status == MESHSYNC_OK ? compare_block(compare, block) : status;
}

/* Extends a difference over blank lines to the next one. Blank lines are all alike, so matching
 * them could separate an edited paragraph from its old version. */
static bool compare_joins(const struct compare *compare, struct msy_hunk block,
                          struct msy_hunk next)
{
    enum { JOINED_LINES_MAX = 64 }; /* Keeps the pairing of a block cheap. */
    const meshsync_bytes line = compare->a->lines.at[block.x_end].bytes;
    return next.x == block.x_end + 1 && msy_newline_length(line, 1) > 0 &&
           (next.x_end - block.x) + (next.y_end - block.y) <= JOINED_LINES_MAX;
}

meshsync_status msy_draft_compare(struct msy_draft *before, struct msy_draft *after,
                                  struct msy_hunks *hunks, meshsync_error *error)
{
    struct compare compare = {before, after, hunks, COMPARE_STEPS_MAX, error};
    struct msy_hunk all = {.x_end = before->lines.count, .y_end = after->lines.count};
    struct msy_hunk next = {0};
    if (msy_ends_line(before->text) && msy_ends_line(after->text)) { /* The rest is padding. */
        all.x_end--;
        all.y_end--;
    } else if (after->text.len == 0 && before->text.len > 0 && !msy_ends_line(before->text)) {
        all.y_end = 0;
    }
    struct msy_words a = {.at = before->lines.at, .count = all.x_end};
    struct msy_words b = {.at = after->lines.at, .count = all.y_end};
    meshsync_status status = msy_words_diff(&a, &b, error);
    bool more = status == MESHSYNC_OK && compare_next(a.at, b.at, all, &next);
    while (more && status == MESHSYNC_OK) {
        struct msy_hunk block = next;
        do {
            block.x_end = next.x_end;
            block.y_end = next.y_end;
            more = compare_next(a.at, b.at, all, &next);
        } while (more && compare_joins(&compare, block, next));
        status = (block.x_end - block.x) + (block.y_end - block.y) > COMPARE_BLOCK_LINES
                     ? compare_in_parts(&compare, block)
                     : compare_block(&compare, block);
    }
    return status;
}

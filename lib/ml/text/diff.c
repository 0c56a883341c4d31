/* SPDX-License-Identifier: Apache-2.0 */
/* Myers' diff with a bound on its cost. Texts that differ more are first cut at phrases that they
 * share, as in patience diff. */
#include "ml/text/diff.h"

#include <stdlib.h>
#include <string.h>

enum {
    DIFF_EDITS_MAX = 1024, /* The trace of Myers' search then takes 2 MiB. */
    DIFF_PHRASE_WORDS = 4, /* Enough to be unique where each word is one character. */
    WORD_BYTES_MAX = 1024, /* Cuts text without spaces, such as base64, into small values. */
    WIDE_LEAD = 0xe0       /* From here on, a byte starts a character of three or four bytes. */
};
#define HASH_PRIME UINT64_C(0x100000001b3)

size_t msy_newline_length(meshsync_bytes text, size_t at)
{
    const size_t len = at < text.len && text.data[at] == '\r' ? 2 : 1;
    return at + len <= text.len && text.data[at + len - 1] == '\n' ? len : 0;
}

/* Returns true for a symbol, or a character of a script that is written without spaces. */
static bool diff_stands_alone(meshsync_bytes text, size_t at)
{
    if (text.data[at] < WIDE_LEAD || at + 1 == text.len) {
        return false;
    }
    const int block = (text.data[at] - WIDE_LEAD) << 12 | (text.data[at + 1] & 0x3f) << 6;
    return (block >= 0x0e00 && block < 0x10c0) ||                   /* Thai to Myanmar. */
           (block >= 0x1780 && block < 0x1800) ||                   /* Khmer. */
           (block >= 0x2180 && (block < 0xac00 || block > 0xd7ff)); /* All but Hangul. */
}

bool msy_is_letter(meshsync_bytes text, size_t at)
{
    return !msy_is_blank(text.data[at]) && !diff_stands_alone(text, at);
}

size_t msy_word_length(meshsync_bytes text)
{
    size_t len = msy_newline_length(text, 0);
    if (len > 0 || text.len == 0) {
        return len;
    }
    const bool alone = diff_stands_alone(text, 0);
    for (len = 1; len < text.len; len++) {
        const uint8_t c = text.data[len];
        const bool ends =
            msy_is_blank(c) ? !msy_is_blank(text.data[len - 1]) || msy_newline_length(text, len) > 0
                            : diff_stands_alone(text, len);
        if ((c & 0xc0) != 0x80 && (ends || alone || len >= WORD_BYTES_MAX)) {
            break;
        }
    }
    return len;
}

meshsync_status msy_words_push(struct msy_words *words, meshsync_bytes text, size_t item,
                               meshsync_error *error)
{
    struct msy_word word = {.bytes = text, .hash = 1, .item = (uint32_t)item};
    const meshsync_status status =
        msy_ml_reserve(&words->at, &words->capacity, words->count + 1, sizeof word, error);
    for (size_t i = 0; i < text.len; i++) {
        word.hash = (word.hash ^ text.data[i]) * HASH_PRIME;
    }
    if (status == MESHSYNC_OK) {
        words->at[words->count++] = word;
    }
    return status;
}

meshsync_status msy_words_add(struct msy_words *words, meshsync_bytes text, size_t item,
                              meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    while (text.len > 0 && status == MESHSYNC_OK) {
        const size_t len = msy_word_length(text);
        status = msy_words_push(words, msy_bytes(text.data, len), item, error);
        text = msy_bytes(text.data + len, text.len - len);
    }
    return status;
}

/* The n words of `a` and the m words of `b` that remain to be compared. */
struct diff {
    struct msy_word *a, *b;
    int32_t n, m;
    int32_t *trace;
};

static bool diff_equal(const struct diff *diff, int32_t x, int32_t y)
{
    return diff->a[x].hash == diff->b[y].hash &&
           msy_bytes_equal(diff->a[x].bytes, diff->b[y].bytes);
}

static void diff_trim(struct diff *diff)
{
    for (; diff->n > 0 && diff->m > 0 && diff_equal(diff, 0, 0); diff->n--, diff->m--) {
        (diff->a++)->common = (diff->b++)->common = true;
    }
    while (diff->n > 0 && diff->m > 0 && diff_equal(diff, diff->n - 1, diff->m - 1)) {
        diff->a[--diff->n].common = diff->b[--diff->m].common = true;
    }
}

/* Entry i of a row is the furthest x that `edits` edits reach if i of them are deletions. */
static int32_t *diff_row(const struct diff *diff, int32_t edits)
{
    return diff->trace + edits * (edits + 1) / 2;
}

/* Returns x after the last edit of the best path, and sets *deletions to their count before it. */
static int32_t diff_step(const struct diff *diff, int32_t edits, int32_t *deletions)
{
    if (edits == 0) {
        return 0;
    }
    const int32_t *row = diff_row(diff, edits - 1);
    const int32_t i = *deletions;
    return i == 0 || (i < edits && row[i - 1] < row[i]) ? row[i] : row[--*deletions] + 1;
}

static void diff_mark_path(const struct diff *diff, int32_t edits, int32_t deletions)
{
    for (; edits >= 0; edits--) {
        const int32_t diagonal = 2 * deletions - edits;
        const int32_t end = diff_row(diff, edits)[deletions];
        for (int32_t x = diff_step(diff, edits, &deletions); x < end; x++) {
            diff->a[x].common = diff->b[x - diagonal].common = true;
        }
    }
}

/* Returns false if too many words differ. The common start and end are marked in either case. */
static bool diff_myers(struct diff *diff)
{
    diff_trim(diff);
    if (diff->n == 0 || diff->m == 0) {
        return true;
    }
    for (int32_t edits = 0; edits <= DIFF_EDITS_MAX; edits++) {
        for (int32_t deletions = 0; deletions <= edits; deletions++) {
            int32_t before = deletions;
            int32_t x = diff_step(diff, edits, &before);
            int32_t y = x - (2 * deletions - edits);
            for (; x < diff->n && y < diff->m && diff_equal(diff, x, y); y++) {
                x++;
            }
            diff_row(diff, edits)[deletions] = x;
            if (x >= diff->n && y >= diff->m) {
                diff_mark_path(diff, edits, deletions);
                return true;
            }
        }
    }
    return false;
}

struct phrase {
    uint64_t hash;
    int32_t at; /* x, or n + y. */
};

static int diff_compare_phrases(const void *left, const void *right)
{
    const struct phrase *a = left;
    const struct phrase *b = right;
    return a->hash != b->hash ? (a->hash < b->hash ? -1 : 1) : a->at - b->at;
}

static size_t diff_phrases(const struct msy_word *words, int32_t count, int32_t offset,
                           int32_t length, struct phrase *out)
{
    int32_t i = 0;
    for (; i + length <= count; i++) {
        out[i] = (struct phrase){.at = offset + i};
        for (int32_t k = 0; k < length; k++) {
            out[i].hash = (out[i].hash ^ words[i + k].hash) * HASH_PRIME;
        }
    }
    return (size_t)i;
}

/* Sets partner[x] to y. A phrase that is equally frequent in both texts is paired in order, but a
 * single word only if it is unique. A hash collision only makes the diff longer. */
static void diff_pair(const struct diff *diff, int32_t length, struct phrase *phrases,
                      int32_t *partner)
{
    size_t count = diff_phrases(diff->a, diff->n, 0, length, phrases);
    count += diff_phrases(diff->b, diff->m, diff->n, length, phrases + count);
    qsort(phrases, count, sizeof *phrases, diff_compare_phrases);
    for (size_t start = 0, end = 0; start < count; start = end) {
        size_t old = 0;
        for (; end < count && phrases[end].hash == phrases[start].hash; end++) {
            old += phrases[end].at < diff->n ? 1 : 0;
        }
        const bool paired = 2 * old == end - start && (length > 1 || old == 1);
        for (size_t i = start; paired && i < start + old; i++) {
            partner[phrases[i].at] = phrases[i + old].at - diff->n;
        }
    }
}

/* Cuts at the longest increasing sequence of pairs. `partner` has space for 3 n integers. */
static void diff_between_pairs(struct diff diff, int32_t *partner)
{
    int32_t *previous = partner + diff.n;
    int32_t *tails = previous + diff.n;
    int32_t longest = 0;
    for (int32_t x = 0; x < diff.n; x++) {
        int32_t low = 0;
        if (partner[x] < 0) {
            continue;
        }
        for (int32_t high = longest; low < high;) {
            const int32_t middle = (low + high) / 2;
            if (partner[tails[middle]] < partner[x]) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        previous[x] = low > 0 ? tails[low - 1] : -1;
        tails[low] = x;
        longest += low == longest ? 1 : 0;
    }
    for (int32_t x = longest > 0 ? tails[longest - 1] : -1; x >= 0; x = previous[x]) {
        const int32_t y = partner[x];
        struct diff part = {diff.a + x, diff.b + y, diff.n - x, diff.m - y, diff.trace};
        (void)diff_myers(&part); /* A part that differs too much is replaced. */
        diff.n = x;
        diff.m = y;
    }
    (void)diff_myers(&diff);
}

meshsync_status msy_words_diff(struct msy_words *before, struct msy_words *after,
                               meshsync_error *error)
{
    const size_t total = before->count + after->count;
    const size_t rows = (total < DIFF_EDITS_MAX ? total : DIFF_EDITS_MAX) + 1;
    if (total > INT32_MAX / 4) {
        return msy_fail(error, MESHSYNC_E_LIMIT, "the stored text is too long to edit: delete it");
    }
    for (size_t i = 0; i < total; i++) {
        (i < before->count ? &before->at[i] : &after->at[i - before->count])->common = false;
    }
    struct diff diff = {before->at, after->at, (int32_t)before->count, (int32_t)after->count,
                        malloc(rows * (rows + 1) / 2 * sizeof(int32_t))};
    bool done = diff.trace != NULL;
    if (done && !diff_myers(&diff)) {
        struct phrase *phrases = malloc((total + 1) * sizeof *phrases);
        int32_t *partner = calloc(3 * (size_t)diff.n, sizeof *partner);
        done = phrases != NULL && partner != NULL;
        if (done) {
            memset(partner, 0xff, (size_t)diff.n * sizeof *partner);
            diff_pair(&diff, DIFF_PHRASE_WORDS, phrases, partner);
            diff_pair(&diff, 1, phrases, partner);
            diff_between_pairs(diff, partner);
        }
        free(partner);
        free(phrases);
    }
    free(diff.trace);
    return done ? MESHSYNC_OK : msy_ml_no_memory(error);
}

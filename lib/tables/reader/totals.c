/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the last row of a file with the sums of its columns. See totals.h. */
#include "reader/totals.h"

#include <math.h>

/* Small numbers add up by chance, as 1, 2 and 3 do. The terms, the digits of their sum, and 1 for a
 * column that only the last row leaves empty must together be this many. */
enum { TOTALS_EVIDENCE_MIN = 5 };
/* Further places do not matter for the comparison. */
enum { TOTALS_DIGITS_MAX = 15 };

static const double totals_scales[TOTALS_DIGITS_MAX + 1] = {
    1e0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15};

/* A number with an exponent, or a longer one, counts as 0: reports do not add up such numbers. */
static void totals_read(struct column_tally *tally, size_t i, const char *number)
{
    const char *start = number + (number[0] == '-'), *at = start, *point = NULL;
    int64_t units = 0;
    for (; at - start < TOTALS_DIGITS_MAX && *at != '\0' && *at <= '9'; at++) {
        point = *at == '.' ? at : point;
        units = *at == '.' ? units : units * 10 + (*at - '0');
    }
    const bool counts = point != NULL ? *at <= '9' : *at == '\0';
    tally->places[i] = point != NULL ? (uint8_t)(at - point - 1) : 0;
    tally->digits[i] = (uint8_t)(at - start - (point != NULL));
    tally->last[i] = (double)(!counts          ? 0
                              : start > number ? -units
                                               : units) /
                     totals_scales[tally->places[i]];
}

static void totals_retire_last(struct column_tally *tally)
{
    for (size_t i = 0; i < 2; i++) {
        const double size = fabs(tally->last[i]);
        tally->largest[i] = size > tally->largest[i] ? size : tally->largest[i];
    }
}

/* Adds the number that has been read for the first separator. */
static void totals_add_last(struct column_tally *tally, const char *other)
{
    tally->last[1] = tally->last[0];
    tally->places[1] = tally->places[0];
    tally->digits[1] = tally->digits[0];
    if (other != NULL) {
        totals_read(tally, 1, other);
    }
    tally->sum[0] += tally->last[0];
    tally->sum[1] += tally->last[1];
    tally->terms += tally->last[0] != 0;
    tally->has_last = true;
}

void totals_add(struct column_tally *tally, const char *number, const char *other)
{
    totals_retire_last(tally);
    totals_read(tally, 0, number);
    totals_add_last(tally, other);
}

void totals_add_whole(struct column_tally *tally, int64_t number, size_t digits)
{
    totals_retire_last(tally);
    tally->last[0] = (double)number;
    tally->places[0] = 0;
    tally->digits[0] = (uint8_t)digits;
    totals_add_last(tally, NULL);
}

void totals_note_row(struct totals *totals, const struct file_rows *rows)
{
    const char *key = rows->table.count > 0 ? rows->fields[rows->table.key].text : "";
    key += key[0] == '-' || key[0] == ' ';
    totals->has_label = key[0] != '\0' && (key[0] < '0' || key[0] > '9');
    totals->labels += totals->has_label;
    totals->rows++;
    totals->line = rows->line;
}

/* A spreadsheet adds its numbers before it rounds them. */
static bool totals_is_sum(const struct column_tally *tally, size_t i)
{
    const double size = fabs(tally->last[i]);
    const double error = fabs(tally->sum[i] - 2 * tally->last[i]);
    const double rounding = (double)tally->terms / 2 / totals_scales[tally->places[i]];
    return tally->terms > 2 && size > tally->largest[i] &&
           (error <= size * 1e-9 || (error <= rounding && error <= size * 1e-3));
}

bool totals_end_file(const struct totals *totals, struct column *columns, size_t count)
{
    bool has_gap = false;
    uint64_t evidence = 0;
    size_t numbers = 0, sums = 0;
    for (struct column *column = columns; column < columns + count; column++) {
        const struct column_tally *tally = &column->tally;
        const size_t i = totals_is_sum(tally, 0) ? 0 : 1;
        has_gap |= tally->is_gap && tally->gaps == 0;
        numbers += tally->has_last;
        if (tally->has_last && totals_is_sum(tally, i)) {
            const uint64_t own = tally->terms - 1 + tally->digits[i];
            evidence = own > evidence ? own : evidence;
            sums++;
        }
        column->tally = (struct column_tally){.terms = 0};
    }
    const bool is_unlikely =
        evidence + has_gap >= TOTALS_EVIDENCE_MIN && (has_gap || 2 * sums >= numbers);
    return totals->has_label && sums > 0 && (totals->labels == 1 || is_unlikely);
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Protects CSV text that a spreadsheet would interpret as a formula, number, date or boolean. Such
 * a text is written as a formula that evaluates to exactly that text, such as ="007".
 *
 * A spreadsheet may split on a different character than the file's separator. It then ignores the
 * quotes around a field, and starts a new cell after each comma, semicolon, tab or line break. A
 * formula sign must therefore never follow one of these characters: a;=b is written as ="a;"&"=b".
 */
#include <ctype.h>
#include <stdint.h>
#include <string.h>

#include "import_export/csv_write.h"

enum {
    SHEET_PIECE_MAX = 255,    /* Excel's limit on the characters of a string in a formula. */
    SHEET_FORMULA_MAX = 8192, /* Excel's limit on the characters of a formula. */
    SHEET_LETTERS_MAX = 64    /* Text with more than this many bytes of letters cannot be a date or
                                 number. */
};

static bool sheet_sign(const char *text, size_t len)
{
    static const char *const wide[] = {"\uff1d", "\uff0b", "\uff0d", "\uff20"};
    for (size_t i = 0; len >= 3 && text[0] == wide[0][0] && i < sizeof wide / sizeof wide[0]; i++) {
        if (memcmp(text, wide[i], 3) == 0) {
            return true;
        }
    }
    return len > 0 && (text[0] == '=' || text[0] == '+' || text[0] == '-' || text[0] == '@');
}

/* Returns the length of the first character if a spreadsheet may trim it (a control character,
 * Unicode space or byte order mark), or 0 otherwise. */
static size_t sheet_blank(const char *text, size_t len)
{
    const uint8_t *at = (const uint8_t *)text;
    if (len >= 2 && at[0] == 0xc2) {
        return at[1] <= 0xa0 ? 2 : 0;
    }
    if (len >= 3 && (at[0] & 0xf0) == 0xe0) {
        const uint32_t code = (at[0] & 0xfu) << 12 | (at[1] & 0x3fu) << 6 | (at[2] & 0x3fu);
        const bool blank = (code >= 0x2000 && code <= 0x200b) || code == 0x2028 || code == 0x2029 ||
                           code == 0x202f || code == 0x205f || code == 0x1680 || code == 0x3000 ||
                           code == 0xfeff;
        return blank ? 3 : 0;
    }
    return len > 0 && at[0] <= ' ' ? 1 : 0;
}

/* Returns the offset of the first non-blank character. */
static size_t sheet_start(const char *text, size_t len)
{
    size_t at = 0;
    for (size_t step = 0; (step = sheet_blank(text + at, len - at)) > 0;) {
        at += step;
    }
    return at;
}

bool sheet_runs(const char *text, size_t len)
{
    const size_t at = sheet_start(text, len);
    return sheet_sign(text + at, len - at);
}

/* Returns true if a spreadsheet that uses the wrong separator could start a new cell at the second
 * character of `text`. The `before` parameter is true if a cell could start at the first
 * character. */
static bool sheet_cell_starts(bool before, const char *text, size_t len)
{
    const char c = text[0];
    return c == ',' || c == ';' || c == '\t' || c == '\n' || c == '\r' ||
           (before && (c == '"' || sheet_blank(text, len) > 0));
}

/* Returns true if the text starts with a digit. Spreadsheets also parse the digits of other
 * scripts. */
static bool sheet_digit(const char *text, size_t len)
{
    static const char *const zeros[] = {"0", "\uff10", "\u0660", "\u06f0", "\u0966", "\u0e50"};
    for (size_t i = 0; i < sizeof zeros / sizeof zeros[0]; i++) {
        size_t last = strlen(zeros[i]) - 1;
        if (len > last && memcmp(text, zeros[i], last) == 0 &&
            (uint8_t)(text[last] - zeros[i][last]) <= 9) {
            return true;
        }
    }
    return false;
}

/* A spreadsheet turns the words of its own language into booleans, and "faux" then comes back as
 * "FAUX". An import reads none of these words as a boolean. */
static bool sheet_boolean(const char *text, size_t len)
{
    static const char *const words[] = {
        "TRUE",      "FALSE",      "YES",  "NO",    "WAHR",  "FALSCH",  "VRAI",   "FAUX",
        "VERDADERO", "VERDADEIRO", "VERO", "FALSO", "WAAR",  "ONWAAR",  "SANT",   "FALSKT",
        "SAND",      "FALSK",      "SANN", "USANN", "TOSI",  "EPÄTOSI", "PRAWDA", "FAŁSZ",
        "PRAVDA",    "NEPRAVDA",   "IGAZ", "HAMIS", "DOĞRU", "YANLIŞ",  "ИСТИНА", "ЛОЖЬ"};
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (cell_is(text, len, words[i])) {
            return true;
        }
    }
    return false;
}

/* Returns true if a spreadsheet might convert the text to another type. Date formats depend on the
 * locale, so any short text with a digit is assumed to be at risk. So is text with a #, such as
 * #N/A. Multi-line text and JSON objects are never converted. */
static bool sheet_changes(const char *text, size_t len)
{
    bool digits = false;
    size_t letters = 0;
    for (size_t i = 0; i < len && letters <= SHEET_LETTERS_MAX; i++) {
        if (text[i] == '\n' || text[i] == '\r') {
            digits = false;
            break;
        }
        digits = digits || text[i] == '#' || sheet_digit(text + i, len - i);
        letters += (uint8_t)text[i] >= 'A' ? 1 : 0;
    }
    return (digits && letters <= SHEET_LETTERS_MAX && text[0] != '{') || sheet_runs(text, len) ||
           sheet_boolean(text, len);
}

/* Returns the length of the UTF-8 character that starts with this byte. */
static size_t sheet_step(char first)
{
    uint8_t byte = (uint8_t)first;
    return byte < 0xc0 ? 1 : byte < 0xe0 ? 2 : byte < 0xf0 ? 3 : 4;
}

/* Appends up to three syntax characters and returns the new offset. */
static size_t sheet_signs(char *formula, size_t at, const char *signs)
{
    for (; *signs != '\0'; signs++) {
        formula[at++] = *signs;
    }
    return at;
}

/* Builds the formula that evaluates to the text. Returns its length, or 0 if it would be too
 * long. */
static size_t sheet_formula(const char *text, size_t len, char formula[3 * SHEET_FORMULA_MAX])
{
    size_t at = sheet_signs(formula, 0, "=\"");
    size_t count = 2;    /* Length of the formula in UTF-16 code units. */
    size_t piece = 0;    /* Length of the current string in UTF-16 code units. */
    bool starts = false; /* True if a spreadsheet that uses the wrong separator could start a new
                            cell here. */
    for (size_t i = 0; i < len;) {
        size_t step = sheet_step(text[i]);
        size_t wide = text[i] == '"' || step == 4 ? 2 : 1;
        if (piece + wide > SHEET_PIECE_MAX || (starts && sheet_sign(text + i, len - i))) {
            at = sheet_signs(formula, at, "\"&\"");
            count += 3;
            piece = 0;
        }
        starts = sheet_cell_starts(starts, text + i, len - i);
        piece += wide;
        count += wide;
        if (count + 4 > SHEET_FORMULA_MAX || step > len - i) { /* Reserve space for a "&" separator
                                                                  and for the end of the formula. */
            return 0;
        }
        if (text[i] == '"') {
            formula[at++] = '"';
        }
        memcpy(formula + at, text + i, step);
        at += step;
        i += step;
    }
    formula[at++] = '"';
    return at;
}

/* Returns true if part of the text would become a formula in a spreadsheet that splits on the wrong
 * separator. */
static bool sheet_splits(const struct sheet_row *row, const char *text, size_t len)
{
    bool starts = row->first;
    for (size_t i = 0; i < len; i += sheet_step(text[i])) {
        if (starts && sheet_sign(text + i, len - i)) {
            return true;
        }
        starts = sheet_cell_starts(starts, text + i, len - i);
    }
    /* If a new cell could start right after the text, that cell would consist of the separator and
     * the next field. */
    return starts && (sheet_blank(&row->separator, 1) > 0 || sheet_sign(&row->separator, 1));
}

/* Returns true if this text could become part of a formula that begins in the line's first field.
 * That happens if a spreadsheet uses the wrong separator and reads the whole line as one formula.
 * Any other text is harmless, because it makes the formula a syntax error. */
static bool sheet_continues(const struct sheet_row *row, const char *text, size_t len)
{
    const size_t at = sheet_start(text, len);
    return row->formula && at < len && ispunct((uint8_t)text[at]) && text[at] != '{' &&
           text[at] != '[';
}

bool sheet_write_field(struct io *io, struct sheet_row *row, const char *text, size_t len)
{
    char formula[3 * SHEET_FORMULA_MAX];
    if (!sheet_changes(text, len) && !sheet_splits(row, text, len) &&
        !sheet_continues(row, text, len)) {
        csv_write_quoted(io, text, len);
        return true;
    }
    const size_t formula_len = sheet_formula(text, len, formula);
    if (formula_len > 0) {
        csv_write_quoted(io, formula, formula_len);
        row->formula = row->formula || row->first;
    }
    return formula_len > 0;
}

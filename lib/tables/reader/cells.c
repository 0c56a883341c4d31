/* SPDX-License-Identifier: Apache-2.0 */
/* Parses booleans in CSV cells, and numbers in the locale-specific forms that people and
 * spreadsheets write. */
#include "reader/cells.h"

#include <math.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

static const char *const cell_bools[][2] = {{"true", "false"}, {"1", "0"}, {"yes", "no"}};

/* Unicode characters that are equivalent to an ASCII character in a number or around a cell. */
static const struct {
    const char *text;
    char plain;
} cell_equivalents[] = {
    {"\ufeff", ' '}, {"\u00a0", ' '}, {"\u202f", ' '},
    {"\u2009", ' '}, {"\u2212", '-'}, {"\u2019", '\''},
};

/* Sets *plain to the ASCII equivalent of the first character of `text`. Returns that character's
 * length in bytes, or 0 if it has no equivalent. */
static size_t cell_to_ascii(const char *text, size_t len, char *plain)
{
    if (len > 0 && (uint8_t)text[0] < 0x80) {
        *plain = text[0];
        return 1;
    }
    for (size_t i = 0; i < sizeof cell_equivalents / sizeof cell_equivalents[0]; i++) {
        size_t like = strlen(cell_equivalents[i].text);
        if (len >= like && memcmp(text, cell_equivalents[i].text, like) == 0) {
            *plain = cell_equivalents[i].plain;
            return like;
        }
    }
    *plain = len > 0 ? text[0] : '\0';
    return 0;
}

/* Returns the length of the first character if it is a space or tab, or 0 otherwise. */
static size_t cell_space(const char *text, size_t len)
{
    char plain = '\0';
    size_t step = cell_to_ascii(text, len, &plain);
    return plain == ' ' || plain == '\t' ? step : 0;
}

size_t cell_trim(const char **text, size_t len)
{
    size_t step = 0;
    while ((step = cell_space(*text, len)) > 0) {
        *text += step;
        len -= step;
    }
    if (len > 0 && (*text)[len - 1] > ' ' && (uint8_t)(*text)[len - 1] < 0x80) {
        return len;
    }
    size_t end = 0; /* Offset after the last non-space character. */
    for (size_t i = 0; i<len; i += step> 0 ? step : 1) {
        step = cell_space(*text + i, len - i);
        end = step > 0 ? end : i + 1;
    }
    return end;
}

bool cell_is(const char *text, size_t len, const char *word)
{
    len = cell_trim(&text, len);
    return strlen(word) == len && (len == 0 || strncasecmp(text, word, len) == 0);
}

const char *cell_show(const char *text, size_t len, char shown[CELL_SHOWN_BYTES])
{
    size_t count = len < CELL_SHOWN_BYTES - 1 ? len : CELL_SHOWN_BYTES - 1;
    while (count > 0 && count < len && ((uint8_t)text[count] & 0xc0) == 0x80) {
        count--; /* Do not split a UTF-8 character. */
    }
    for (size_t i = 0; i < count; i++) {
        shown[i] = (uint8_t)text[i] < ' ' || text[i] == 0x7f ? '?' : text[i];
    }
    shown[count] = '\0';
    return shown;
}

void cell_list(char *list, size_t list_size, const char *text, size_t len)
{
    static const char more[] = ", ...";
    char shown[CELL_SHOWN_BYTES];
    size_t at = strlen(list);
    if (at + CELL_SHOWN_BYTES + 2 * sizeof more < list_size) {
        (void)snprintf(list + at, list_size - at, "%s'%s'", at > 0 ? ", " : "",
                       cell_show(text, len, shown));
    } else if (at < sizeof more || strcmp(list + at + 1 - sizeof more, more) != 0) {
        (void)snprintf(list + at, list_size - at, "%s", more);
    }
}

static bool cell_refuse(char message[CELL_MESSAGE_BYTES], const char *text, size_t len,
                        const char *why)
{
    char shown[CELL_SHOWN_BYTES];
    (void)snprintf(message, CELL_MESSAGE_BYTES, "the value '%s' %s", cell_show(text, len, shown),
                   why);
    return false;
}

bool cell_bool(const char *text, size_t len, bool *value, char message[CELL_MESSAGE_BYTES])
{
    for (size_t i = 0; i < sizeof cell_bools / sizeof cell_bools[0]; i++) {
        for (int k = 0; k < 2; k++) {
            if (cell_is(text, len, cell_bools[i][k])) {
                *value = k == 0;
                return true;
            }
        }
    }
    return cell_refuse(message, text, len, "is neither true nor false: write true or false");
}

/* ---- Numbers ---- */

enum number_form { NUMBER_GOOD, NUMBER_NONE, NUMBER_AMBIGUOUS };

/* Copies the text of a number to `plain` as ASCII. Returns false if the text is empty, is too long
 * or contains a character that cannot occur in a number. */
static bool number_plain(const char *text, size_t len, char plain[CELL_NUMBER_BYTES_MAX])
{
    size_t count = 0;
    len = cell_trim(&text, len);
    while (len > 0) {
        size_t step = cell_to_ascii(text, len, &plain[count]);
        if (step == 0 || plain[count] == '\0' ||
            strchr("0123456789+-.,' eE", plain[count]) == NULL ||
            ++count == CELL_NUMBER_BYTES_MAX) {
            return false;
        }
        text += step;
        len -= step;
    }
    plain[count] = '\0';
    return count > 0;
}

static size_t number_count(const char *text, size_t len, char wanted)
{
    size_t count = 0;
    for (size_t i = 0; i < len; i++) {
        count += text[i] == wanted ? 1 : 0;
    }
    return count;
}

/* Removes thousands separators in place and updates *len. Returns false unless the digits are in
 * groups of three with a consistent separator. */
static bool number_ungroup(char *digits, size_t *len)
{
    size_t count = 0;
    size_t group = 0;
    char mark = '\0';
    for (size_t i = 0; i < *len; i++) {
        if (digits[i] >= '0' && digits[i] <= '9') {
            digits[count++] = digits[i];
            group++;
            continue;
        }
        bool good = mark == '\0' ? group >= 1 && group <= 3 : digits[i] == mark && group == 3;
        if (!good || strchr(".,' ", digits[i]) == NULL) {
            return false;
        }
        mark = digits[i];
        group = 0;
    }
    *len = count;
    return mark == '\0' || group == 3;
}

/* Finds the decimal separator of a number, ignoring any exponent. Sets *decimal to the separator,
 * or to 0 if there is none. */
static enum number_form number_decimal(const char *digits, size_t len,
                                       const struct cell_style *style, char *decimal)
{
    size_t points = number_count(digits, len, '.');
    size_t commas = number_count(digits, len, ',');
    *decimal = style->decimal;
    if (style->decimal != '\0' || points + commas == 0) {
        return NUMBER_GOOD;
    }
    if (points > 0 && commas > 0) {
        for (size_t i = 0; i < len; i++) { /* If both '.' and ',' occur, the last one is the decimal
                                              separator. */
            *decimal = digits[i] == '.' || digits[i] == ',' ? digits[i] : *decimal;
        }
        return NUMBER_GOOD;
    }
    char mark = points > 0 ? '.' : ',';
    if (points + commas > 1) {
        return NUMBER_GOOD; /* A '.' or ',' that occurs more than once must be a thousands
                               separator. */
    }
    *decimal = mark;
    /* A number such as 1.234 is ambiguous, because the '.' could separate thousands. The '.' is
     * read as a decimal point only in a comma-separated file, the format that 'export' writes. */
    size_t before = (size_t)((const char *)memchr(digits, mark, len) - digits);
    bool thousands = before >= 1 && before <= 3 && digits[0] != '0' && len - before == 4 &&
                     digits[len] == '\0'; /* No exponent. */
    return thousands && !(mark == '.' && style->separator == ',') ? NUMBER_AMBIGUOUS : NUMBER_GOOD;
}

static enum number_form number_read(const char *text, size_t len, const struct cell_style *style,
                                    char number[CELL_NUMBER_BYTES_MAX])
{
    char plain[CELL_NUMBER_BYTES_MAX] = {0};
    char decimal = '\0';
    if (!number_plain(text, len, plain)) {
        return NUMBER_NONE;
    }
    char *digits = plain + (plain[0] == '-' || plain[0] == '+' ? 1 : 0);
    size_t digits_len = strcspn(digits, "eE");
    const char *exponent = digits + digits_len;
    char *end = NULL;
    enum number_form form = number_decimal(digits, digits_len, style, &decimal);
    if (form != NUMBER_GOOD) {
        return form;
    }
    const char *point = decimal != '\0' ? memchr(digits, decimal, digits_len) : NULL;
    size_t whole = point != NULL ? (size_t)(point - digits) : digits_len;
    size_t fraction = point != NULL ? digits_len - whole - 1 : 0;
    size_t kept = whole;
    bool good = number_ungroup(digits, &kept) && kept + fraction > 0 &&
                (fraction == 0 || strspn(point + 1, "0123456789") == fraction);
    if (*exponent != '\0') {
        (void)strtol(exponent + 1, &end, 10);
        good = good && exponent[1] != ' ' && end != exponent + 1 && *end == '\0';
    }
    (void)snprintf(number, CELL_NUMBER_BYTES_MAX, "%s%.*s%s%.*s%s", plain[0] == '-' ? "-" : "",
                   (int)kept, digits, fraction > 0 ? "." : "", (int)fraction,
                   point != NULL ? point + 1 : "", exponent);
    return good ? NUMBER_GOOD : NUMBER_NONE;
}

static bool number_refuse(enum number_form form, const char *text, size_t len,
                          char message[CELL_MESSAGE_BYTES])
{
    return cell_refuse(message, text, len,
                       form == NUMBER_AMBIGUOUS ? "is ambiguous: name the decimal separator"
                                                : "is not a number");
}

bool cell_float(const char *text, size_t len, const struct cell_style *style,
                char number[CELL_NUMBER_BYTES_MAX], char message[CELL_MESSAGE_BYTES])
{
    static const char *const others[] = {"nan", "inf", "-inf"};
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
        if (cell_is(text, len, others[i])) {
            (void)snprintf(number, CELL_NUMBER_BYTES_MAX, "%s", others[i]);
            return true;
        }
    }
    enum number_form form = number_read(text, len, style, number);
    return form == NUMBER_GOOD || number_refuse(form, text, len, message);
}

bool cell_int(const char *text, size_t len, const struct cell_style *style,
              char number[CELL_NUMBER_BYTES_MAX], char message[CELL_MESSAGE_BYTES])
{
    enum number_form form = number_read(text, len, style, number);
    if (form != NUMBER_GOOD) {
        return number_refuse(form, text, len, message);
    }
    char *point = strpbrk(number, ".eE");
    if (point == NULL) {
        return true;
    }
    /* Accept 42.0 as 42. Reject 1.23457E+11, which a spreadsheet may have rounded. */
    double value = strtod(number, NULL);
    bool short_enough = fabs(value) < 1e11;
    if (short_enough && value == floor(value)) {
        (void)snprintf(number, CELL_NUMBER_BYTES_MAX, "%.0f", value);
        return true;
    }
    return cell_refuse(message, text, len,
                       short_enough ? "is not a whole number"
                                    : "was shortened by a spreadsheet: write all its digits");
}

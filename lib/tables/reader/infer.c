/* SPDX-License-Identifier: Apache-2.0 */
/* Infers the type and the notation of a column from all of its fields. A column gets a type other
 * than text only if that alters none of its values. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/json_scan.h"
#include "reader/column.h"
#include "reader/totals.h"

enum trait {
    TRAIT_FLOAT = 1,
    TRAIT_NOT_I8 = 2,
    TRAIT_NOT_U8 = 4,
    TRAIT_NOT_F8 = 8,
    TRAIT_PLAIN = 16, /* A number that does not resemble a phone number, address or code. */
    TRAIT_CLOCK = 32,
    TRAIT_NANOS = 64,
    TRAIT_NOT_NS = 128,
    TRAIT_NOT_LIST = 256,       /* A decimal comma that cannot separate two numbers. */
    TRAIT_NOT_VERSION = 512,    /* A number that is not of the form 3.10. */
    TRAIT_ZERO_MINOR = 1024,    /* A number such as 3.05, which few versions resemble. */
    TRAIT_RESPELLED = 2048,     /* A number that is not written as its type would write it. */
    TRAIT_PRINTED = 4096,       /* A float with more digits than an export would write. */
    TRAIT_EXPONENT = 8192,      /* A number such as 1.5e+0, which no id resembles. */
    TRAIT_NOT_AS_FLOAT = 16384, /* A key that is not written as a float would be. */
    TRAIT_NOT_AS_DECIMAL =
        32768 /* A key that is not written as a decimal of its column would be. */
};

enum { DECIMAL_DIGITS_MAX = 38, AMOUNT_PLACES_MAX = 8 };
enum { MINOR_DIGITS_MAX = 3 };

void column_init(struct column *column, const char *name, const meshsync_type *declared)
{
    *column = (struct column){.name = name, .readings = READ_ANY, .declared = declared != NULL};
    if (declared != NULL) {
        const int32_t kind = declared->kind;
        const bool scalar = declared->lists == 0 && declared->dims_count == 0;
        const bool number =
            (kind >= MESHSYNC_KIND_I1 && kind <= MESHSYNC_KIND_F8) || kind == MESHSYNC_KIND_DECIMAL;
        const bool date =
            (kind >= MESHSYNC_KIND_TIME && kind <= MESHSYNC_KIND_DATE) || msy_kind_is_local(kind);
        column->type = *declared;
        column->readings = !scalar ? 0 : number ? READ_NUMBER : date ? READ_DATE : 0;
    }
}

void column_fini(struct column *column)
{
    text_fini(&column->scratch);
    json_decref(column->example.value);
    shape_fini(&column->shape);
}

static void infer_sample(struct column_sample *sample, const struct field *field, uint64_t line)
{
    if (sample->line == 0) {
        sample->line = line;
        (void)cell_show(field->text, field->len, sample->text);
    }
}

enum msy_fit number_fit(const char *number)
{
    const meshsync_bytes text = {(const uint8_t *)number, strlen(number)};
    struct msy_number parsed;
    if (text.len <= NUMBER_EXACT_DIGITS && strpbrk(number, "eE") == NULL) {
        return MSY_FIT_EXACT;
    }
    const enum msy_fit fit =
        msy_number_parse(text, &parsed) ? msy_number_fit(&parsed) : MSY_FIT_NONE;
    /* No amount has an exponent or that many places, so this print is the float itself. */
    const char *rest = number + strcspn(number, ".eE");
    return fit == MSY_FIT_PRINTED &&
                   (strpbrk(rest, "eE") != NULL || strlen(rest) > AMOUNT_PLACES_MAX + 1)
               ? MSY_FIT_EXACT
               : fit;
}

/* Returns true for the integers 555 123 456 and 192.168.100.200, and for the float 12E3. */
static bool infer_resembles_code(const char *text, size_t len, const char *number)
{
    const char *exponent = strpbrk(number, "eE");
    size_t dots = 0;
    if (strchr(number, '.') != NULL || exponent != NULL) {
        return strchr(number, '.') == NULL && exponent[1] != '-' && exponent[1] != '+';
    }
    for (size_t i = 0; i < len; i++) {
        dots += text[i] == '.' ? 1 : 0;
    }
    return dots == 3 || (memchr(text, ' ', len) != NULL && strlen(number) > 6);
}

static unsigned infer_traits(const char *text, size_t len, const char *number)
{
    meshsync_cell cell;
    if (strpbrk(number, "NI") != NULL) {
        /* Alone, "Nan" or "inf" is no evidence of a numeric column. */
        return TRAIT_FLOAT | (word_is_nonfinite(text, len) ? TRAIT_PLAIN : 0);
    }
    const bool integer = strpbrk(number, ".eE") == NULL;
    unsigned traits = integer && strcmp(number, "-0") != 0 ? 0 : TRAIT_FLOAT;
    traits |= infer_resembles_code(text, len, number) ? 0 : TRAIT_PLAIN;
    traits |= number[0] == '-' ? TRAIT_NOT_U8 : 0;
    traits |= strlen(number) == len && memcmp(number, text, len) == 0 ? 0 : TRAIT_RESPELLED;
    if (integer && strlen(number) <= NUMBER_EXACT_DIGITS) {
        return traits;
    }
    if (integer) {
        traits |= scalar_parse(number, MESHSYNC_KIND_I8, &cell) ? 0 : TRAIT_NOT_I8;
        traits |= scalar_parse(number, MESHSYNC_KIND_U8, &cell) ? 0 : TRAIT_NOT_U8;
    }
    /* With a capital, it may be an id that a spreadsheet has rounded. */
    const char *exponent = memchr(text, 'e', len);
    traits |= exponent != NULL && exponent[1] < '0' ? TRAIT_EXPONENT : 0;
    const enum msy_fit fit = number_fit(number);
    return traits | (fit == MSY_FIT_NONE      ? TRAIT_NOT_F8
                     : fit == MSY_FIT_PRINTED ? TRAIT_PRINTED
                                              : 0);
}

/* Notes the digits that a decimal would need for a number. */
static void infer_places(struct column *column, const char *number)
{
    number += number[0] == '-' ? 1 : 0;
    const size_t whole = strspn(number, "0123456789");
    const size_t fraction = number[whole] == '.' ? strspn(number + whole + 1, "0123456789") : 0;
    const char *rest = number + whole + (fraction > 0 ? 1 + fraction : 0);
    const int64_t exponent = whole == 0 || strlen(rest) > strlen("e-1000") ? INT32_MAX
                             : rest[0] != '\0' ? strtol(rest + 1, NULL, 10)
                                               : 0;
    const int64_t before = (number[0] == '0' ? 0 : (int64_t)whole) + exponent;
    const int64_t after = (int64_t)fraction - exponent;
    column->whole_digits = before > column->whole_digits ? before : column->whole_digits;
    column->scale = after > column->scale ? after : column->scale;
}

/* Ids such as 2301.10000 must keep their spelling, so only a type that writes the same digits may
 * take a key. Call this before infer_places(). */
static unsigned infer_key_traits(const struct column *column, const struct notation *notation,
                                 const struct field *field, const char *number)
{
    const char *point = strchr(number, '.');
    const size_t places = point != NULL ? strlen(point + 1) : 0;
    const bool has_comma = notation->decimal == ',' && memchr(field->text, ',', field->len) != NULL;
    const bool is_text =
        (notation->sheet && !field->point) || field_has_optional_quotes(field, notation);
    if (is_text || strlen(number) != field->len ||
        (!has_comma && strcmp(number, field->text) != 0)) {
        return TRAIT_NOT_AS_FLOAT | TRAIT_NOT_AS_DECIMAL;
    }
    const bool is_float =
        places == 1 || (places > 1 && point[places] != '0') || strpbrk(number, "NI") != NULL;
    const bool is_even = places > 0 && (column->values == 0 || (int64_t)places == column->scale);
    return strpbrk(number, "eE") != NULL
               ? TRAIT_NOT_AS_FLOAT | TRAIT_NOT_AS_DECIMAL
               : (is_float ? 0U : TRAIT_NOT_AS_FLOAT) | (is_even ? 0U : TRAIT_NOT_AS_DECIMAL);
}

/* Does what infer_number() would for a field that number_is_whole() accepts, but faster. */
static void infer_whole(struct column *column, const struct field *field, int64_t value)
{
    const int64_t digits = (int64_t)field->len - (value <= 0);
    if (!column->declared) {
        const unsigned traits = TRAIT_PLAIN | (value < 0 ? TRAIT_NOT_U8 : 0);
        column->traits[0] |= traits;
        column->traits[1] |= traits;
        column->whole_digits = digits > column->whole_digits ? digits : column->whole_digits;
    }
    totals_add_whole(&column->tally, value, field->len - (value < 0));
}

/* Each of these functions returns the readings that the value allows. It sets *differs if they
 * give different results. */
static unsigned infer_number(struct column *column, const struct notation *notation,
                             const struct field *field, bool *differs)
{
    const char *text = field->text;
    const size_t len = field->len;
    char numbers[2][CELL_NUMBER_BYTES_MAX + 1];
    const size_t sign = text[0] == '-' ? 1 : 0;
    const bool padded =
        len > sign + 1 && text[sign] == '0' && strchr(".,eE", text[sign + 1]) == NULL;
    const bool dangling = text[len - 1] == '.' || text[len - 1] == ',';
    unsigned allowed = 0;
    int64_t whole = 0;
    if (!column->key && number_is_whole(text, len, &whole)) {
        infer_whole(column, field, whole);
        return column->readings & READ_NUMBER;
    }
    if (!column->declared && (padded || dangling || text[0] == '+')) {
        return 0;
    }
    for (unsigned i = 0; i < 2; i++) {
        if ((column->readings & ((unsigned)READ_POINT << i)) != 0 &&
            number_to_json(text, len, ".,"[i], numbers[i])) {
            allowed |= (unsigned)READ_POINT << i;
            if (!column->declared) {
                column->traits[i] |=
                    infer_traits(text, len, numbers[i]) |
                    (column->key ? infer_key_traits(column, notation, field, numbers[i]) : 0);
                infer_places(column, numbers[i]);
            }
        }
    }
    *differs = allowed == READ_NUMBER && strcmp(numbers[0], numbers[1]) != 0;
    if (allowed != 0 && !column->key) {
        const char *usual = numbers[allowed == READ_COMMA];
        totals_add(&column->tally, usual, *differs ? numbers[1] : NULL);
    }
    return allowed;
}

static unsigned infer_date(struct column *column, const struct notation *notation,
                           const struct field *field, bool *differs)
{
    struct date_text date;
    meshsync_cell cell;
    unsigned allowed = 0;
    if (date_read(field->text, field->len, DATE_ORDER_UNKNOWN, &date) && !date.ordered) {
        allowed = READ_DATE;
    } else {
        struct date_text other;
        allowed |= date_read(field->text, field->len, DATE_ORDER_DMY, &date) ? READ_DMY : 0;
        allowed |= date_read(field->text, field->len, DATE_ORDER_MDY, &other) ? READ_MDY : 0;
        date = allowed == READ_MDY ? other : date;
        *differs = allowed == READ_DATE;
    }
    const bool unsure = date.short_year && notation->date_order == DATE_ORDER_UNKNOWN;
    if (allowed == 0 ||
        (!column->declared && (unsure || (field->form == FIELD_STRING && date.local)))) {
        return 0;
    }
    column->traits[0] |=
        (date.has_clock ? TRAIT_CLOCK : 0U) | (date.nanoseconds ? TRAIT_NANOS : 0U);
    column->has_zoned = column->has_zoned || date.has_offset;
    column->has_local = column->has_local || !date.has_offset;
    const bool remote = strncmp(date.iso, "1678", 4) < 0 || strncmp(date.iso, "2261", 4) > 0;
    if (remote && !scalar_parse(date.iso, MESHSYNC_KIND_TIME_NS, &cell)) {
        column->traits[0] |= TRAIT_NOT_NS;
    }
    return allowed;
}

/* A CSV file can only show lists of numbers, because other text may resemble a list by chance. */
static unsigned infer_list(struct column *column, const struct field *field)
{
    struct list_shape list;
    struct field whole = *field;
    whole.len += strlen(field->text + field->len);
    if (field_is_nested(&whole)) {
        shape_add(&column->shape, (struct msy_json_span){field->text, field->len}, false);
        column->has_nested = true;
        return READ_LIST;
    }
    if (field_is_shortened(field)) {
        return READ_LIST; /* column_decide() refuses it, unless other values are text. */
    }
    if (!list_read(field->text, field->len, &column->scratch, &list) ||
        (list.items & (LIST_STRINGS | LIST_BOOLS | LIST_NESTED)) != 0) {
        return 0;
    }
    shape_add(&column->shape, (struct msy_json_span){column->scratch.data, column->scratch.len},
              true);
    return READ_LIST;
}

/* Returns true for the words that programs and spreadsheets write for booleans. */
static bool infer_is_bool(const struct field *field)
{
    char message[CELL_MESSAGE_BYTES];
    bool truth = false;
    return field->len > 3 && cell_bool(field->text, field->len, &truth, message);
}

static unsigned infer_own(struct column *column, const struct field *field)
{
    meshsync_cell cell;
    const unsigned reading = field_own_reading(field);
    if (reading == READ_DURATION) {
        column->traits[0] |=
            (scalar_parse(field->text, MESHSYNC_KIND_DURATION, &cell) ? 0U : TRAIT_NANOS) |
            (scalar_parse(field->text, MESHSYNC_KIND_DURATION_NS, &cell) ? 0U : TRAIT_NOT_NS);
    }
    return reading;
}

static unsigned infer_readings(struct column *column, const struct notation *notation,
                               const struct field *field, bool *differs)
{
    const bool text = field->form == FIELD_TEXT;
    const bool string = field->form == FIELD_STRING;
    unsigned allowed = 0;
    if ((column->readings & READ_NUMBER) != 0 && (text || field->form == FIELD_NUMBER)) {
        allowed = infer_number(column, notation, field, differs);
        allowed &= field->point && *differs ? READ_POINT : READ_NUMBER;
    } else if ((column->readings & READ_NUMBER) != 0 && string && column->declared) {
        allowed = infer_number(column, notation, field, differs);
    }
    if (allowed == 0 && (column->readings & READ_DATE) != 0 && (text || string)) {
        allowed = infer_date(column, notation, field, differs);
    }
    if (allowed == 0 && (column->readings & READ_LIST) != 0 && text) {
        allowed = infer_list(column, field);
    } else if (field->form >= FIELD_ARRAY && !column->declared) {
        shape_add(&column->shape, (struct msy_json_span){field->text, field->len}, false);
        allowed = READ_LIST;
    }
    if (field->form == FIELD_NUMBER && !column->declared) {
        infer_places(column, field->text);
    }
    if (allowed == 0 && (column->readings & READ_BOOL) != 0 && !string && infer_is_bool(field)) {
        allowed = READ_BOOL;
    }
    return allowed | (column->readings >= READ_CLOCK ? infer_own(column, field) : 0);
}

/* Notes the signs that numbers are versions such as 3.10, or lists such as 1,2. */
static void infer_doubts(struct column *column, const struct field *field, uint64_t line)
{
    const size_t whole = strspn(field->text, "0123456789");
    if (whole == field->len) {
        return;
    }
    const char *minor = field->text + whole + 1;
    const size_t digits = minor[-1] == '.' ? strspn(minor, "0123456789") : 0;
    const char *comma = digits == 0 || minor[digits] != '\0' ? strrchr(field->text, ',') : NULL;
    if (comma != NULL) {
        infer_sample(&column->comma, field, line);
        column->traits[1] |=
            (comma[1] == '0' && comma[2] != '\0') || strpbrk(field->text, ". 'eE") != NULL
                ? TRAIT_NOT_LIST
                : 0;
    }
    if (whole + 1 + digits != field->len || digits == 0 || digits > MINOR_DIGITS_MAX) {
        column->traits[0] |= TRAIT_NOT_VERSION;
    } else if (digits > 1 && minor[0] == '0') {
        column->traits[0] |= TRAIT_ZERO_MINOR;
    } else if (digits == 1 || minor[digits - 1] == '0') {
        column->majors[digits > 1] |= UINT64_C(1) << strtoull(field->text, NULL, 10) % 64;
        if (digits > 1) {
            infer_sample(&column->padded, field, line);
        }
    }
}

/* Returns the readings that keep the spelling of a folder's value. */
static unsigned infer_spelling(const struct field *field)
{
    const bool truth = strcmp(field->text, "true") == 0 || strcmp(field->text, "false") == 0;
    struct date_text date;
    const bool day = date_read(field->text, field->len, DATE_ORDER_UNKNOWN, &date) && !date.local &&
                     !date.has_clock;
    const bool whole = strspn(field->text, "-0123456789") == field->len;
    return truth ? READ_BOOL : day ? READ_DATE : whole ? READ_NUMBER : 0;
}

void column_observe(struct column *column, const struct notation *notation,
                    const struct field *field, uint64_t line)
{
    struct field trimmed = *field;
    bool differs = false;
    if (field->form == FIELD_TEXT && field->len == 0) {
        column->has_empty = true;
    } else if (!column->has_text && !field_is_missing(field, notation, false)) {
        const bool marker = !column->key && field_is_bare_marker(field, notation);
        column->has_bare_marker |= marker;
        column->has_text = !marker;
    }
    if (field->folder && field->len > 0 && !column->declared) {
        column->readings &= infer_spelling(field);
        column->has_text = true;
    }
    /* In a key, a word such as NA is a value. */
    if ((column->readings == 0 && column->declared) ||
        field_is_missing(field, notation, !column->key)) {
        return;
    }
    if (!column->declared && !column->key && field->form == FIELD_STRING &&
        word_is_nonfinite(field->text, field->len)) {
        infer_sample(&column->nonfinite, field, line);
        return;
    }
    if (column->readings == 0 && field->form == FIELD_TEXT) {
        column->forms |= 1U << FIELD_TEXT;
        column->values++;
        return;
    }
    trimmed.len = cell_trim(&trimmed.text, field->len);
    if (trimmed.len == 0) {
        return;
    }
    const bool padded_key =
        column->key && !column->declared && trimmed.len < field->len && !field_is_nested(field);
    column->readings &= trimmed.len < field->len ? ~(unsigned)READ_BYTES : READ_ANY;
    const unsigned allowed =
        padded_key ? 0 : column->readings & infer_readings(column, notation, &trimmed, &differs);
    /* In a declared column, a value that allows no reading fails when it is converted. */
    column->readings = allowed == 0 && column->declared ? column->readings : allowed;
    if ((allowed & READ_NUMBER) != 0 && field->form == FIELD_TEXT &&
        (!column->declared || (column->derived && !column->key))) {
        infer_doubts(column, field, line);
    }
    if ((allowed & READ_DATE) != 0 && column->has_local) {
        infer_sample(&column->local, field, line);
    }
    if (allowed == READ_LIST && field->form == FIELD_TEXT && field_is_shortened(&trimmed)) {
        infer_sample(&column->shortened, field, line);
    }
    if (allowed == READ_LIST && field->form == FIELD_TEXT && column->key) {
        infer_sample(&column->list, field, line);
    }
    if (differs) {
        infer_sample(&column->ambiguous, field, line);
    }
    const unsigned json_forms = column->forms & ~(1U << FIELD_TEXT);
    if (field->form != FIELD_TEXT && json_forms != 0 && (json_forms & 1U << field->form) == 0) {
        infer_sample(&column->mixed, field, line);
    }
    column->forms |= 1U << field->form;
    column->values++;
}

/* Returns the kind of the numbers under one decimal separator, or 0 if they must stay text. */
static int32_t infer_number_kind(const struct column *column, unsigned reading)
{
    const unsigned traits = column->traits[reading == READ_COMMA ? 1 : 0];
    const bool is_float = (traits & TRAIT_PRINTED) == 0 &&
                          ((traits & TRAIT_EXPONENT) != 0 || (traits & TRAIT_NOT_AS_FLOAT) == 0);
    const bool alters_key =
        column->key && (traits & (TRAIT_FLOAT | TRAIT_RESPELLED)) != 0 && !is_float;
    if (((traits & TRAIT_PLAIN) == 0 || alters_key) && column->forms != 1U << FIELD_NUMBER) {
        return 0;
    }
    if ((traits & TRAIT_FLOAT) != 0) {
        return (traits & TRAIT_NOT_F8) == 0 ? MESHSYNC_KIND_F8 : 0;
    }
    return (traits & TRAIT_NOT_I8) == 0   ? MESHSYNC_KIND_I8
           : (traits & TRAIT_NOT_U8) == 0 ? MESHSYNC_KIND_U8
                                          : 0;
}

/* Returns true if the commas of a comma-separated file may not be decimal commas. */
static bool infer_may_be_lists(const struct column *column, const struct notation *notation)
{
    return !column->declared && column->readings == READ_COMMA && notation->separator == ',' &&
           notation->decimal == 0 && (column->traits[1] & TRAIT_NOT_LIST) == 0 &&
           column->comma.line != 0;
}

/* Returns true for values such as 3.9 and 3.10. Programs print numbers with a fixed number of
 * digits, or without trailing zeros. */
static bool infer_may_be_versions(const struct column *column, const struct notation *notation)
{
    const bool uneven =
        (column->majors[0] & column->majors[1]) != 0 && (column->traits[0] & TRAIT_ZERO_MINOR) == 0;
    return column->readings == READ_POINT && column->padded.line != 0 && notation->decimal == 0 &&
           (column->traits[0] & TRAIT_NOT_VERSION) == 0 && uneven;
}

unsigned column_shown(const struct column *column, const struct notation *notation)
{
    const unsigned reading = column->readings;
    const bool number =
        (reading == READ_POINT || reading == READ_COMMA) &&
        (column->declared || (!column->key && infer_number_kind(column, reading) != 0)) &&
        !infer_may_be_lists(column, notation);
    return number || reading == READ_DMY || reading == READ_MDY ? reading : 0;
}

/* Returns the type of JSON numbers that neither an integer nor a float holds. */
static meshsync_type infer_long_numbers(const struct column *column)
{
    const int64_t spare = DECIMAL_DIGITS_MAX - column->whole_digits - column->scale;
    /* Printed floats have no fixed scale, so a later file may need more places. */
    const bool floats = (column->traits[0] & (TRAIT_PRINTED | TRAIT_NOT_F8)) == TRAIT_PRINTED;
    const meshsync_type decimal = {.kind = MESHSYNC_KIND_DECIMAL,
                                   .precision = DECIMAL_DIGITS_MAX,
                                   .scale = (uint8_t)(column->scale + (floats ? spare / 2 : 0))};
    return spare >= 0 ? decimal : (meshsync_type){.kind = MESHSYNC_KIND_JSON};
}

static meshsync_type infer_type(struct column *column)
{
    const unsigned traits = column->traits[0];
    meshsync_type type = {.kind = 0};
    if (column->values == 0) {
        type.kind = MESHSYNC_KIND_STR;
    } else if ((column->readings & READ_NUMBER) != 0) {
        type.kind = infer_number_kind(column, READ_POINT);
    } else if ((column->readings & READ_DATE) != 0) {
        const bool local = !column->has_zoned;
        type.kind = (traits & TRAIT_CLOCK) == 0 ? MESHSYNC_KIND_DATE
                    : (traits & TRAIT_NANOS) == 0
                        ? (local ? MESHSYNC_KIND_LOCAL_TIME : MESHSYNC_KIND_TIME)
                    : (traits & TRAIT_NOT_NS) != 0 ? 0
                    : local                        ? MESHSYNC_KIND_LOCAL_TIME_NS
                                                   : MESHSYNC_KIND_TIME_NS;
    } else if ((column->readings & READ_BYTES) != 0) {
        type.kind = MESHSYNC_KIND_BYTES;
    } else if (column->readings == READ_CLOCK) {
        type.kind = MESHSYNC_KIND_TIME_OF_DAY;
    } else if (column->readings == READ_DURATION) {
        type.kind = (traits & TRAIT_NANOS) == 0    ? MESHSYNC_KIND_DURATION
                    : (traits & TRAIT_NOT_NS) == 0 ? MESHSYNC_KIND_DURATION_NS
                                                   : 0;
    } else if (column->readings == READ_LIST && !column->key) {
        column->nested = shape_is_typed(&column->shape);
        type.kind = column->nested || column->has_nested ? MESHSYNC_KIND_JSON : 0;
    } else if (column->readings == READ_BOOL) {
        type.kind = MESHSYNC_KIND_BOOL;
    }
    if (type.kind == MESHSYNC_KIND_F8 && (traits & TRAIT_PRINTED) != 0 && !column->key &&
        infer_long_numbers(column).kind == MESHSYNC_KIND_DECIMAL) {
        return infer_long_numbers(column);
    }
    if (type.kind == 0 && column->forms == 1U << FIELD_NUMBER && !column->key) {
        return infer_long_numbers(column);
    }
    /* In a CSV file, a long whole number is more often an id. So is a fraction in a key, unless the
     * file would have an id in quotes. */
    const bool is_id =
        column->key && (!column->has_quoted_name || (traits & TRAIT_NOT_AS_DECIMAL) != 0);
    if (type.kind == 0 && (column->readings & READ_NUMBER) != 0 && !is_id &&
        (traits & TRAIT_FLOAT) != 0 && (traits & TRAIT_PLAIN) != 0 &&
        infer_long_numbers(column).kind == MESHSYNC_KIND_DECIMAL) {
        return infer_long_numbers(column);
    }
    if (type.kind == 0) {
        const bool nested = (column->forms & (1U << FIELD_ARRAY | 1U << FIELD_OBJECT)) != 0;
        type.kind = nested ? MESHSYNC_KIND_JSON : MESHSYNC_KIND_STR;
    }
    return type;
}

/* Chooses between two readings: by the user's option, else by the other columns. Returns false if
 * the choice matters and cannot be made. */
static bool infer_choose(struct column *column, unsigned pair, unsigned given, unsigned shown)
{
    const unsigned first = pair & (pair >> 1);
    if ((column->readings & pair) == 0 || column->values == 0) {
        return true;
    }
    if (given != 0 && (column->forms & 1U << FIELD_NUMBER) == 0) {
        const bool contradicted = (column->readings & given) == 0;
        column->readings = given;
        /* Keep the type, so that the conversion reports the value that contradicts the option. */
        if (contradicted && pair == READ_NUMBER) {
            column->traits[given == READ_COMMA] =
                column->traits[given != READ_COMMA] | TRAIT_NOT_AS_FLOAT | TRAIT_NOT_AS_DECIMAL;
        }
    } else if (column->readings == pair && column->ambiguous.line == 0) {
        column->readings = first;
    } else if (column->readings == pair) {
        column->readings = (shown & pair) != 0 ? shown & pair : pair;
    }
    return column->readings != pair;
}

static uint64_t infer_notation(struct column *column, const struct notation *notation,
                               char message[COLUMN_MESSAGE_BYTES])
{
    const unsigned decimal = notation->decimal == '.'   ? READ_POINT
                             : notation->decimal == ',' ? READ_COMMA
                                                        : 0;
    const unsigned order = notation->date_order == DATE_ORDER_DMY   ? READ_DMY
                           : notation->date_order == DATE_ORDER_MDY ? READ_MDY
                                                                    : 0;
    /* In a comma-separated file, 1.234 has a decimal point unless a column shows otherwise. */
    const bool point = notation->separator == ',' && strchr(column->ambiguous.text, '.') != NULL &&
                       (notation->shown & READ_COMMA) == 0;
    if (!infer_choose(column, READ_NUMBER, decimal, point ? READ_POINT : notation->shown)) {
        (void)snprintf(message, COLUMN_MESSAGE_BYTES,
                       "the value '%s' is ambiguous: give the decimal separator with " OPTION(
                           "decimal .") " or " OPTION("decimal ,"),
                       column->ambiguous.text);
        return column->ambiguous.line;
    }
    if (!infer_choose(column, READ_DATE, order, notation->shown)) {
        (void)snprintf(
            message, COLUMN_MESSAGE_BYTES,
            "the date '%s' is ambiguous: add " OPTION(
                "date-order dmy") " if the day comes first, or " OPTION("date-order mdy"),
            column->ambiguous.text);
        return column->ambiguous.line;
    }
    return 0;
}

uint64_t column_settle(struct column *column, const struct notation *notation, uint8_t *reading,
                       char message[COLUMN_MESSAGE_BYTES])
{
    if (column->has_marked && !notation->idle_quotes && !column->declared) {
        column->readings = 0;
    }
    column->has_marked = false;
    const bool lists = infer_may_be_lists(column, notation) && (notation->shown & READ_COMMA) == 0;
    const uint64_t line = infer_notation(column, notation, message);
    if (line != 0) {
        return line;
    }
    const bool versions = infer_may_be_versions(column, notation);
    if (versions && column->derived && column->type.kind == MESHSYNC_KIND_F8) {
        (void)snprintf(
            message, COLUMN_MESSAGE_BYTES,
            "the value '%s' may be a version, which a number would alter: declare the "
            "column as str and set widen, or confirm that it is a number with " OPTION("decimal ."),
            column->padded.text);
        return column->padded.line;
    }
    if (!column->declared && (lists || versions)) {
        column->readings = 0;
    }
    *reading = (uint8_t)column->readings;
    column->has_text |= column->has_empty && notation->empty_strings;
    column->has_text |= column->has_bare_marker && !notation->quotes_text;
    /* The next file may use the other notation. */
    column->traits[*reading != READ_COMMA] = column->traits[*reading == READ_COMMA];
    column->readings |= (*reading & READ_NUMBER) != 0 ? READ_NUMBER : 0;
    column->readings |= (*reading & READ_DATE) != 0 ? READ_DATE : 0;
    column->ambiguous = column->comma = (struct column_sample){.line = 0};
    column->has_empty = column->has_bare_marker = false;
    return 0;
}

/* Times without an offset stay so. The loader knows whether a column has a zone that they lack. */
static uint64_t infer_zone(struct column *column, bool zones, char message[COLUMN_MESSAGE_BYTES])
{
    const int32_t kind = column->type.kind;
    if ((kind != MESHSYNC_KIND_TIME && kind != MESHSYNC_KIND_TIME_NS) || column->local.line == 0) {
        return 0;
    }
    if (!column->has_zoned) {
        column->unzoned = true;
        column->type.kind =
            kind == MESHSYNC_KIND_TIME ? MESHSYNC_KIND_LOCAL_TIME : MESHSYNC_KIND_LOCAL_TIME_NS;
    } else if (!column->declared || zones) {
        (void)snprintf(
            message, COLUMN_MESSAGE_BYTES,
            "the column has times with and without an offset: give '%s' one%s", column->local.text,
            column->declared ? "" : ", or declare the column as time to take it for UTC");
        return column->local.line;
    }
    return 0;
}

/* The string "NaN" is a float among JSON numbers, and otherwise a string like any other. */
static void infer_nonfinite(struct column *column)
{
    if (column->forms == 1U << FIELD_NUMBER) {
        column->traits[0] |= TRAIT_FLOAT;
        infer_places(column, "NaN");
        return;
    }
    if (column->forms >> FIELD_NUMBER != 0 && column->mixed.line == 0) {
        column->mixed = column->nonfinite;
    }
    column->readings = 0;
    column->values++;
}

uint64_t column_decide(struct column *column, bool zones, char message[COLUMN_MESSAGE_BYTES])
{
    const meshsync_type *tentative = column->tentative;
    if (column->nonfinite.line != 0) {
        infer_nonfinite(column);
    }
    if (!column->declared && column->mixed.line != 0) {
        (void)snprintf(message, COLUMN_MESSAGE_BYTES,
                       "the value '%s' has another JSON type than the earlier ones: correct it, "
                       "name it with " OPTION("missing TEXT") ", or declare the column as json",
                       column->mixed.text);
        return column->mixed.line;
    }
    if (column->readings == READ_LIST && column->shortened.line != 0) {
        (void)snprintf(message, COLUMN_MESSAGE_BYTES,
                       "the array '%s' is incomplete: " FIELD_SHORTENED_ADVICE,
                       column->shortened.text);
        return column->shortened.line;
    }
    if (column->readings == READ_LIST && column->list.line != 0) {
        (void)snprintf(message, COLUMN_MESSAGE_BYTES,
                       "the value '%s' is a list, which cannot be a key: choose another key, or "
                       "declare the key as str",
                       column->list.text);
        return column->list.line;
    }
    if (!column->declared && column->has_text) {
        column->type = infer_type(column);
        if (column->has_stated && (column->readings & READ_NUMBER) != 0 && column->values > 0 &&
            column->type.kind != MESHSYNC_KIND_I8 &&
            infer_long_numbers(column).kind == MESHSYNC_KIND_DECIMAL) {
            column->type = infer_long_numbers(column);
        }
    }
    if (tentative != NULL &&
        (tentative->lists > 0
             ? !column->nested || (column->forms & 1U << FIELD_OBJECT) != 0
             : (column->readings & READ_NUMBER) != 0 && (column->traits[0] & TRAIT_NOT_F8) == 0)) {
        column->type = *tentative;
        column->declared = true;
        column->nested = false;
    }
    return infer_zone(column, zones, message);
}

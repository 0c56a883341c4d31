/* SPDX-License-Identifier: Apache-2.0 */
/* Converts the fields of a file to cells of their column's type. */
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "reader/column.h"

#include "base/buf.h"
#include "base/json_scan.h"
#include "reader/utf8.h"

/* For a cell, and for a part of the key. */
static const char *const convert_range_hints[2] = {
    "it is out of range, so correct it, or declare a wider type and set widen",
    "it is out of range, so correct it or use a wider type"};

bool field_is_missing(const struct field *field, const struct notation *notation, bool typed)
{
    static const char *const usual[] = {"NA",   "N/A",  "n/a",  "#N/A", "#NV", "<NA>",
                                        "NULL", "null", "None", "NaT",  "\\N", NULL};
    const char *const *markers = notation->missing != NULL ? notation->missing
                                 : typed                   ? usual
                                                           : NULL;
    const char *text = field->text;
    if (field->form == FIELD_ABSENT) {
        return true;
    }
    if (field->len == 0) {
        return typed || (field->form == FIELD_TEXT && !notation->empty_strings);
    }
    if (notation->missing == NULL && text[0] >= '0' && text[0] <= '9') {
        return false; /* No usual marker starts with a digit. */
    }
    const size_t len = markers != NULL ? cell_trim(&text, field->len) : 0;
    for (; markers != NULL && *markers != NULL; markers++) {
        if (len > 0 && (*markers)[0] == text[0] && strlen(*markers) == len &&
            memcmp(*markers, text, len) == 0) {
            return true;
        }
    }
    return typed && len == 0;
}

bool field_is_bare_marker(const struct field *field, const struct notation *notation)
{
    return field->form == FIELD_TEXT && !field->quoted && !field->folder &&
           !cell_is(field->text, field->len, "") && field_is_missing(field, notation, true);
}

/* Returns true for a number of days that a spreadsheet shows as a date from 1954 to 2064. */
static bool field_is_serial(const struct field *field)
{
    return field->text[0] >= '2' && field->text[0] <= '5' &&
           strspn(field->text, "0123456789") == 5 &&
           (field->len == 5 || field->text[5] == '.' || field->text[5] == ',');
}

bool field_is_shortened(const struct field *field)
{
    return field->text[0] == '[' && strstr(field->text, " ...") != NULL &&
           strpbrk(field->text, "0123456789") != NULL &&
           strspn(field->text, "[]0123456789+-.,e \r\n") == field->len;
}

/* Returns true for digits with at most a sign and one decimal point, which is the usual case. */
static bool number_is_simple(const char *text, size_t len, char decimal)
{
    const size_t sign = text[0] == '-' ? 1 : 0;
    bool point = decimal != '.';
    for (size_t i = sign; i < len; i++) {
        if (text[i] == '.' && !point && i > sign && i + 1 < len) {
            point = true;
        } else if (text[i] < '0' || text[i] > '9') {
            return false;
        }
    }
    return len > sign && len < CELL_NUMBER_BYTES_MAX &&
           (text[sign] != '0' || len == sign + 1 || text[sign + 1] == '.');
}

bool number_is_whole(const char *text, size_t len, int64_t *value)
{
    const size_t sign = text[0] == '-' ? 1 : 0;
    int64_t size = 0;
    if (len == sign || len > NUMBER_EXACT_DIGITS || (text[sign] == '0' && len > 1)) {
        return false;
    }
    for (size_t i = sign; i < len; i++) {
        if (text[i] < '0' || text[i] > '9') {
            return false;
        }
        size = size * 10 + (text[i] - '0');
    }
    *value = sign > 0 ? -size : size;
    return true;
}

bool number_to_json(const char *text, size_t len, char decimal,
                    char json[CELL_NUMBER_BYTES_MAX + 1])
{
    static const char *const words[][2] = {{"nan", "NaN"},
                                           {"inf", "Infinity"},
                                           {"infinity", "Infinity"},
                                           {"-inf", "-Infinity"},
                                           {"-infinity", "-Infinity"}};
    const struct cell_style style = {.decimal = decimal};
    char number[CELL_NUMBER_BYTES_MAX];
    char message[CELL_MESSAGE_BYTES];
    if (number_is_simple(text, len, decimal)) {
        memcpy(json, text, len);
        json[len] = '\0';
        return true;
    }
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (cell_is(text, len, words[i][0])) {
            memcpy(json, words[i][1], strlen(words[i][1]) + 1);
            return true;
        }
    }
    /* A first group of thousands never starts with 0, so 0.125 has a decimal point. */
    const size_t sign = text[0] == '-' || text[0] == '+' ? 1 : 0;
    if ((len > sign + 1 && text[sign] == '0' && text[sign + 1] == (decimal == '.' ? ',' : '.')) ||
        !cell_float(text, len, &style, number, message)) {
        return false;
    }
    const bool negative = number[0] == '-';
    const char *digits = number + (negative ? 1 : 0);
    digits += strspn(digits, "0");
    const bool zero = digits[0] < '1' || digits[0] > '9';
    return snprintf(json, CELL_NUMBER_BYTES_MAX + 1, "%s%s%s", negative ? "-" : "", zero ? "0" : "",
                    digits) <= CELL_NUMBER_BYTES_MAX;
}

bool scalar_parse(const char *text, int32_t kind, meshsync_cell *cell)
{
    const meshsync_type type = {.kind = kind};
    uint8_t digits[16];
    return meshsync_cell_parse((meshsync_bytes){(const uint8_t *)text, strlen(text)}, &type, digits,
                               cell, NULL) == MESHSYNC_OK;
}

int32_t column_cell_kind(const struct column *column)
{
    return msy_type_is_scalar(&column->type) ? column->type.kind : MESHSYNC_KIND_JSON;
}

static bool convert_parse(struct column *column, const char *text, size_t len, meshsync_cell *cell)
{
    const meshsync_bytes bytes = {(const uint8_t *)text, len};
    return meshsync_cell_parse(bytes, &column->type, column->digits, cell, NULL) == MESHSYNC_OK;
}

static const char convert_rounding_hint[] = "a float would lose some of its digits, so round it, "
                                            "or declare the column as str and set widen";

/* Returns the remedy if a number would lose a part of what the field says, or else NULL. A type
 * that the caller has just chosen is meant to do that. */
static const char *convert_loss(const struct column *column, const struct field *field,
                                const char *number)
{
    const char *digits = field->text + (field->text[0] == '-' || field->text[0] == '+' ? 1 : 0);
    const int32_t kind = column->type.kind;
    if (!column->declared || column->chosen) {
        return NULL;
    }
    if ((digits[0] == '0' && isdigit((uint8_t)digits[1])) ||
        (field->text[0] == '+' && strpbrk(number, ".eEI") == NULL)) {
        return "a number would lose its leading zero or plus, so remove that, or declare the "
               "column "
               "as str and set widen";
    }
    if (!column->derived || column->key || strpbrk(number, "NI") != NULL) {
        return NULL;
    }
    const char *exponent = strpbrk(number, "eE");
    if (kind != MESHSYNC_KIND_DECIMAL &&
        (field->form == FIELD_STRING || (field->form == FIELD_TEXT && kind <= MESHSYNC_KIND_U8 &&
                                         exponent != NULL && isdigit((uint8_t)exponent[1])))) {
        return "it is written as text, so write a plain number, or declare the column as str and "
               "set widen";
    }
    return kind == MESHSYNC_KIND_F8 && number_fit(number) == MSY_FIT_NONE ? convert_rounding_hint
                                                                          : NULL;
}

/* Returns true for a key such as 1.10, which would replace the row of 1.1. */
static bool convert_is_padded_key(const struct column *column, const struct field *field,
                                  const char *number)
{
    const char *point = column->key && column->derived ? strchr(number, '.') : NULL;
    const size_t places = point != NULL ? strlen(point + 1) : 0;
    return field->form == FIELD_TEXT && places > 1 && point[places] == '0' &&
           strpbrk(point, "eE") == NULL;
}

static bool convert_number(struct column *column, const struct notation *notation,
                           const struct field *field, meshsync_cell *cell, const char **hint)
{
    char number[CELL_NUMBER_BYTES_MAX + 1];
    const bool integer = column->type.kind <= MESHSYNC_KIND_U8;
    const bool comma = column->reading == READ_COMMA && !field->point;
    if (!number_to_json(field->text, field->len, comma ? ',' : '.', number)) {
        return !comma && convert_parse(column, field->text, field->len, cell);
    }
    if (column->key && integer && field->form != FIELD_NUMBER &&
        (strlen(number) != field->len || memcmp(number, field->text, field->len) != 0)) {
        *hint = "keys are not reinterpreted, so write the plain number or use a text key";
        return false;
    }
    if (notation->decimal == 0 && convert_is_padded_key(column, field, number)) {
        *hint = "a float would lose its last zero, so use a text key, or confirm that it is a "
                "number with " OPTION("decimal .");
        return false;
    }
    const char *loss = convert_loss(column, field, number);
    if (loss != NULL) {
        *hint = loss;
        return false;
    }
    if (integer && strcmp(number, "NaN") == 0) {
        *cell = (meshsync_cell){.name = NULL};
        return true;
    }
    if (!convert_parse(column, number, strlen(number), cell)) {
        if (integer && strpbrk(number, ".eEI") == NULL) {
            *hint = convert_range_hints[column->key];
        } else if (integer && !column->key) {
            *hint = "correct it, or declare the column as f8 and set widen";
        }
        return false;
    }
    /* Spreadsheets write integers of 12 or more digits as 1.23457E+11. */
    if (integer && field->form == FIELD_TEXT && strchr(number, 'E') != NULL &&
        (cell->integer >= INT64_C(100000000000) || cell->integer <= -INT64_C(100000000000))) {
        *hint = "it was shortened by a spreadsheet, so write all its digits";
        return false;
    }
    return true;
}

static bool convert_date(struct column *column, const struct notation *notation,
                         const struct field *field, meshsync_cell *cell, const char **hint)
{
    struct date_text date;
    const bool day = column->type.kind == MESHSYNC_KIND_DATE;
    const bool plain = date_read(field->text, field->len, DATE_ORDER_UNKNOWN, &date) &&
                       !date.ordered && (notation->date_order != DATE_ORDER_MDY || !date.local);
    if (!plain &&
        !date_read(field->text, field->len,
                   column->reading == READ_MDY ? DATE_ORDER_MDY : DATE_ORDER_DMY, &date)) {
        if (field_is_serial(field)) {
            *hint = "if it is a spreadsheet's serial number, format the column as dates and save "
                    "the file again";
        } else if (!column->key) {
            *hint = "correct it, name it with " OPTION(
                "missing TEXT") " if it marks a missing value, or declare the column as str and "
                                "set widen";
        }
        return convert_parse(column, field->text, field->len, cell);
    }
    if (date.short_year && notation->date_order == DATE_ORDER_UNKNOWN) {
        *hint = "to read two-digit years as 1969 to 2068, add " OPTION(
            "date-order dmy") " or " OPTION("date-order mdy");
        return false;
    }
    if (msy_kind_is_local(column->type.kind)) {
        *hint = date.has_offset ? "the column has no time zone, so remove the offset" : *hint;
        return !date.has_offset &&
               convert_parse(column, date.iso, strlen(date.iso) - strlen("+00:00"), cell);
    }
    if (day && !date.midnight && !column->key) {
        *hint = "correct it, or declare the column as time and set widen";
    }
    return (!day || date.midnight) &&
           convert_parse(column, date.iso, day ? 10 : strlen(date.iso), cell);
}

static bool convert_bool(const struct column *column, const struct field *field,
                         meshsync_cell *cell, const char **hint)
{
    char message[CELL_MESSAGE_BYTES];
    bool truth = cell_is(field->text, field->len, "t") || cell_is(field->text, field->len, "y");
    const bool good = truth || cell_is(field->text, field->len, "f") ||
                      cell_is(field->text, field->len, "n") ||
                      cell_bool(field->text, field->len, &truth, message);
    *cell = meshsync_cell_bool(NULL, truth ? 1 : 0);
    if (!good && !column->key) {
        *hint = "write true or false, or name it with " OPTION(
            "missing TEXT") " if it marks a missing value";
    }
    return good;
}

/* Decodes base64url into the column's scratch memory. */
static bool convert_base64(struct column *column, const char *text, size_t len, meshsync_cell *cell)
{
    while (len > 0 && text[len - 1] == '=') {
        len--;
    }
    /* The copy only reserves memory: the bytes are shorter than their text. */
    column->scratch.len = 0;
    if (!text_append(&column->scratch, text, len)) {
        return false;
    }
    uint8_t *bytes = (uint8_t *)column->scratch.data;
    const bool good = msy_base64url_decode(text, len, bytes, len, &column->scratch.len);
    bytes[column->scratch.len] = '\0';
    cell->bytes = (meshsync_bytes){bytes, column->scratch.len};
    return good;
}

/* Decodes {"b64":"..."}, as SQL writes bytes and an export writes a binary key. */
static bool convert_base64_object(struct column *column, const struct field *field,
                                  meshsync_cell *cell)
{
    static const char object[] = "{\"b64\":\"";
    const size_t start = sizeof object - 1;
    return field->len >= start + 2 && memcmp(field->text, object, start) == 0 &&
           convert_base64(column, field->text + start, field->len - start - 2, cell);
}

/* DuckDB and PostgreSQL write bytes to CSV files with escapes such as \x89, in different ways. */
static bool convert_bytes(struct column *column, const struct field *field, meshsync_cell *cell,
                          const char **hint)
{
    if (field->form != FIELD_TEXT) {
        return field->form == FIELD_STRING ? convert_base64(column, field->text, field->len, cell)
                                           : convert_base64_object(column, field, cell);
    }
    if (strncmp(field->text, "b64:", 4) == 0) {
        return convert_base64(column, field->text + 4, field->len - 4, cell);
    }
    for (const char *at = field->text; (at = strstr(at, "\\x")) != NULL; at++) {
        if (isxdigit((uint8_t)at[2]) && isxdigit((uint8_t)at[3])) {
            *hint = "its escapes may stand for other bytes, so use Parquet, or write b64: and "
                    "base64url";
            return false;
        }
    }
    return true;
}

static void convert_sink(void *user, const void *data, size_t len)
{
    struct column *column = user;
    if (!text_append(&column->scratch, data, len)) {
        column->digits[0] = 1; /* Tells convert_json() that memory ran out. */
    }
}

/* Makes a "json" cell for a json or nested column. The library checks and converts it. */
static bool convert_json(struct column *column, const struct field *field, meshsync_cell *cell)
{
    struct list_shape shape;
    const char *text = field->text;
    const size_t len = cell_trim(&text, field->len);
    bool good = true;
    if (field_is_nested(field) || field_hides_type(field)) {
        cell->bytes = (meshsync_bytes){(const uint8_t *)text, len};
        return true;
    }
    if (column->nested && field->form != FIELD_TEXT) {
        if (!column->shape.nonfinite) {
            return true;
        }
        good = shape_quote_nonfinite((struct msy_json_span){text, len}, &column->scratch);
    } else if (msy_kind_has_members(column->type.kind)) {
        struct msy_json_span json = {text, len};
        return msy_json_valid(&json, MSY_JSON_DEPTH_MAX);
    } else if (column->nested || column->type.kind != MESHSYNC_KIND_JSON ||
               column->type.lists > 0) {
        if (!list_read(text, len, &column->scratch, &shape)) {
            /* The example may give the items of the null type another type. */
            return len > 0 && text[0] == '[' &&
                   (column->type.kind == MESHSYNC_KIND_JSON || column->example.value != NULL);
        }
    } else if (field->form == FIELD_STRING) {
        json_t *string = json_stringn(field->text, field->len);
        column->scratch.len = 0;
        column->digits[0] = 0;
        if (string != NULL) {
            json_write(string, JSON_ONE_LINE, convert_sink, column);
        }
        good = string != NULL && column->digits[0] == 0;
        json_decref(string);
    } else {
        return true;
    }
    cell->bytes = (meshsync_bytes){(const uint8_t *)column->scratch.data, column->scratch.len};
    return good;
}

/* Makes the text of a key from a JSON number or boolean, as the library does for other sources. */
static bool convert_key(struct column *column, const struct field *field, meshsync_cell *cell)
{
    char text[CELL_NUMBER_BYTES_MAX];
    size_t len = sizeof text;
    meshsync_cell value;
    const bool number = field->form == FIELD_NUMBER;
    if (number && (strpbrk(field->text, ".eE") == NULL || field->len > 24)) {
        return true;
    }
    column->scratch.len = 0;
    const bool good =
        scalar_parse(field->text, number ? MESHSYNC_KIND_F8 : MESHSYNC_KIND_BOOL, &value) &&
        meshsync_cell_text(&value, text, &len, NULL) == MESHSYNC_OK &&
        text_append(&column->scratch, text, len);
    cell->bytes = (meshsync_bytes){(const uint8_t *)column->scratch.data, column->scratch.len};
    return good;
}

/* Export writes a key in base64 if it is not UTF-8 or, in CSV, if it starts with "b64:". Any other
 * text is kept as written. */
static bool convert_escaped_key(struct column *column, const struct field *field,
                                meshsync_cell *cell)
{
    meshsync_cell decoded = *cell;
    if (field->form == FIELD_OBJECT) {
        return convert_base64_object(column, field, cell);
    }
    if (field->form != FIELD_TEXT) {
        return field->form == FIELD_STRING || convert_key(column, field, cell);
    }
    if (strncmp(field->text, "b64:", 4) == 0 &&
        convert_base64(column, field->text + 4, field->len - 4, &decoded) &&
        decoded.bytes.len > 0 &&
        (!utf8_valid(decoded.bytes.data, decoded.bytes.len) ||
         strncmp(column->scratch.data, "b64:", 4) == 0)) {
        *cell = decoded;
    }
    return true;
}

bool column_is_escaped_key(struct column *column, const struct field *field)
{
    meshsync_cell cell = {.name = NULL};
    return (field->form == FIELD_TEXT || field->form == FIELD_OBJECT) &&
           convert_escaped_key(column, field, &cell) && cell.bytes.data != NULL;
}

/* Returns true for a JSON float of 2^53 or more, to which several ids round. */
static bool convert_is_rounded_key(const struct column *column, const struct field *field)
{
    meshsync_cell value;
    return column->key && field->form == FIELD_NUMBER && strpbrk(field->text, ".eE") != NULL &&
           (column->type.kind < MESHSYNC_KIND_F2 || column->type.kind > MESHSYNC_KIND_F8) &&
           column->type.kind != MESHSYNC_KIND_DECIMAL &&
           scalar_parse(field->text, MESHSYNC_KIND_F8, &value) &&
           (value.real >= 0x1p53 || value.real <= -0x1p53);
}

/* Returns the type of a struct's member or of a map's values, or NULL. */
static const meshsync_type *convert_member(const meshsync_type *type, struct msy_json_span quoted)
{
    const meshsync_column *members = NULL;
    const size_t count = meshsync_type_members(type, &members);
    if (type->kind == MESHSYNC_KIND_MAP) {
        return &members[1].type;
    }
    const meshsync_type *found = NULL;
    char *name = calloc(quoted.len, 1);
    size_t len = 0;
    if (name != NULL && msy_json_decode(quoted, name, &len)) {
        for (size_t i = 0; i < count && found == NULL; i++) {
            found = strcmp(members[i].name, name) == 0 ? &members[i].type : NULL;
        }
    }
    free(name);
    return found;
}

/* Returns true if a float of the type would lose digits of a number in the JSON. */
static bool convert_rounds(const meshsync_type *type, struct msy_json_span json, uint32_t depth)
{
    char number[CELL_NUMBER_BYTES_MAX];
    const meshsync_column *members = NULL;
    const size_t count = meshsync_type_members(type, &members);
    const char first = json.at[0];
    struct msy_json_span quoted, value;
    bool rounds = false;
    if ((type->kind != MESHSYNC_KIND_F8 && count == 0) || depth > MSY_JSON_DEPTH_MAX) {
        return false;
    }
    if (count == 0 && (first == '-' || isdigit((uint8_t)first))) {
        if (json.len <= NUMBER_EXACT_DIGITS || json.len >= sizeof number) {
            return json.len >= sizeof number;
        }
        *(char *)mempcpy(number, json.at, json.len) = '\0';
        return number_fit(number) == MSY_FIT_NONE;
    }
    while (first == '[' && !rounds && msy_json_next(&json, NULL, &value)) {
        rounds = convert_rounds(type, value, depth + 1);
    }
    while (first == '{' && count > 0 && !rounds && msy_json_next(&json, &quoted, &value)) {
        const meshsync_type *inner = convert_member(type, quoted);
        rounds = inner != NULL && convert_rounds(inner, value, depth + 1);
    }
    return rounds;
}

static bool convert_rounds_items(const struct column *column, const meshsync_cell *cell)
{
    struct msy_json_span json = {(const char *)cell->bytes.data, cell->bytes.len};
    return column->derived &&
           (column->type.kind == MESHSYNC_KIND_F8 || msy_kind_has_members(column->type.kind)) &&
           msy_json_valid(&json, MSY_JSON_DEPTH_MAX) && convert_rounds(&column->type, json, 0);
}

static bool convert_value(struct column *column, const struct notation *notation,
                          const struct field *field, meshsync_cell *cell, const char **hint)
{
    char iso[DATE_TEXT_BYTES];
    const int32_t kind = column_cell_kind(column);
    const bool text = field->form == FIELD_TEXT || field->form == FIELD_STRING;
    struct field trimmed = *field;
    *cell = (meshsync_cell){.type.kind = kind, .bytes = {(const uint8_t *)field->text, field->len}};
    if (convert_is_rounded_key(column, field)) {
        *hint = "a float of 2^53 or more may be a rounded id, so write the ids as integers or "
                "text, or give the table a typed float key";
        return false;
    }
    if (column->escaped) {
        return convert_escaped_key(column, field, cell);
    }
    if (kind == MESHSYNC_KIND_STR) {
        /* A JSON number keeps its digits if another file has text in the column. */
        return text || (column->key ? convert_key(column, field, cell)
                                    : field->form == FIELD_NUMBER && !column->declared);
    }
    trimmed.len = cell_trim(&trimmed.text, field->len);
    switch (kind) {
    case MESHSYNC_KIND_JSON:
        if (msy_kind_has_members(column->type.kind)) {
            *hint = "write it as JSON, with NaN in quotes";
        }
        if (!convert_json(column, field, cell)) {
            return false;
        }
        *hint = "floats would lose some of its digits, so round its numbers";
        return !convert_rounds_items(column, cell);
    case MESHSYNC_KIND_BOOL: return convert_bool(column, field, cell, hint);
    case MESHSYNC_KIND_BYTES: return convert_bytes(column, field, cell, hint);
    case MESHSYNC_KIND_LOCAL_TIME:
    case MESHSYNC_KIND_LOCAL_TIME_NS:
    case MESHSYNC_KIND_TIME:
    case MESHSYNC_KIND_TIME_NS:
    case MESHSYNC_KIND_DATE: return text && convert_date(column, notation, &trimmed, cell, hint);
    case MESHSYNC_KIND_TIME_OF_DAY:
    case MESHSYNC_KIND_DURATION:
    case MESHSYNC_KIND_DURATION_NS:
        if ((kind == MESHSYNC_KIND_TIME_OF_DAY ? clock_read : duration_read)(trimmed.text,
                                                                             trimmed.len, iso)) {
            return convert_parse(column, iso, strlen(iso), cell);
        }
        if (kind != MESHSYNC_KIND_TIME_OF_DAY &&
            strspn(field->text, "0123456789+-.e") == field->len) {
            *hint = "it has no unit, so write seconds as 1.5s; in SQL, select \"NAME:text\" || 's'";
        }
        return text && convert_parse(column, trimmed.text, trimmed.len, cell);
    default: return convert_number(column, notation, &trimmed, cell, hint);
    }
}

static bool convert_is_missing(const struct column *column, const struct notation *notation,
                               const struct field *field)
{
    const int32_t kind = column_cell_kind(column);
    if (kind == MESHSYNC_KIND_NULL) {
        return true;
    }
    /* Blanks in quotes are meant, as in a vocabulary of tokens. */
    const bool meant = field->form == FIELD_STRING || (field->quoted && notation->empty_strings);
    if (column->key && (field->len == 0 || meant) &&
        (kind == MESHSYNC_KIND_STR || kind == MESHSYNC_KIND_BYTES)) {
        return field->len == 0 && field_is_missing(field, notation, false);
    }
    if (column->key) {
        return field->form == FIELD_ABSENT || cell_is(field->text, field->len, "") ||
               (field->form == FIELD_NUMBER && strcmp(field->text, "NaN") == 0);
    }
    const bool json =
        column->type.kind == MESHSYNC_KIND_JSON && column->type.lists == 0 && !column->nested;
    const bool text = kind == MESHSYNC_KIND_STR ||
                      (kind == MESHSYNC_KIND_BYTES && column->declared) ||
                      (json && field->len > 0) || (json && field->form == FIELD_STRING);
    return field_is_missing(field, notation, !text) ||
           (notation->quotes_text && field_is_bare_marker(field, notation));
}

int32_t column_convert(struct column *column, const struct notation *notation,
                       const struct field *field, meshsync_cell *cell,
                       char message[COLUMN_MESSAGE_BYTES])
{
    char shown[CELL_SHOWN_BYTES];
    char type[MESHSYNC_TYPE_TEXT_BYTES_MAX];
    const char *hint =
        column->key
            ? "correct the key"
            : "correct it, or name it with " OPTION("missing TEXT") " if it marks a missing value";
    int64_t whole = 0;
    if (convert_is_missing(column, notation, field)) {
        *cell = (meshsync_cell){.name = NULL};
        return MESHSYNC_REASON_NONE;
    }
    if (column_cell_kind(column) == MESHSYNC_KIND_I8 && field->form != FIELD_STRING &&
        number_is_whole(field->text, field->len, &whole)) {
        *cell = (meshsync_cell){.type = column->type, .integer = whole};
        return MESHSYNC_REASON_NONE;
    }
    if (convert_value(column, notation, field, cell, &hint)) {
        return MESHSYNC_REASON_NONE;
    }
    (void)snprintf(message, COLUMN_MESSAGE_BYTES, "the value '%s' does not fit the type %s: %s",
                   cell_show(field->text, field->len, shown),
                   meshsync_type_format(&column->type, type),
                   field_is_shortened(field) ? FIELD_SHORTENED_ADVICE : hint);
    return hint == convert_range_hints[column->key] ? MESHSYNC_REASON_OUT_OF_RANGE
                                                    : MESHSYNC_REASON_MISFIT;
}

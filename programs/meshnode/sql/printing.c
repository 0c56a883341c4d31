/* SPDX-License-Identifier: Apache-2.0 */
/* printf(), hex() and concat(). In SQLite, the first two print NULL as 0 or as nothing, get only 16
 * digits of a float right, skip what they cannot read, and read a number as text. */
#include <ctype.h>
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "sql/scalars.h"

enum {
    PRINTING_PRECISION_MAX = 400,
    PRINTING_NUMBER_BYTES = 1024 /* Holds the largest double with commas, at any precision. */
};

struct printing {
    struct sql_call *call;
    struct sql_buffer out;
    const char *at; /* In the format. */
    int next;       /* The place of the next value. Its form follows it. */
    char room[SQL_SCALAR_BYTES];
};

struct conversion {
    bool left, zeros, commas;
    char plus; /* Precedes a number that is not negative, unless it is 0. */
    char letter;
    int64_t width, precision; /* A negative precision is none. */
};

static bool printing_take(struct printing *job, uint8_t kind, struct sql_value *value)
{
    const struct sql_call *call = job->call;
    if (job->next >= call->count) {
        return sql_fail(call->query, MESHSYNC_E_INVALID,
                        "the format needs more values; add them, or write %%%% for a percent sign");
    }
    *value = sql_of_sqlite(call->values[job->next]);
    job->next += 2;
    return sql_cast(call->query, sql_form_at(call->values[job->next - 1]),
                    (struct sql_form){.kind = kind}, job->room, value);
}

static bool printing_size(struct printing *job, int64_t *size)
{
    struct sql_value value = sql_of_integer(0);
    if (*job->at == '*') {
        job->at++;
        if (!printing_take(job, SQL_T_INT, &value)) {
            return false;
        }
    } else if (isdigit((uint8_t)*job->at)) {
        char *end = NULL;
        value.integer = strtoll(job->at, &end, 10);
        job->at = end;
    }
    *size = value.integer;
    return (*size <= SQL_VALUE_BYTES_MAX && *size >= -SQL_VALUE_BYTES_MAX) ||
           sql_fail(job->call->query, MESHSYNC_E_INVALID,
                    "a width or a precision of the format is too long; reduce it");
}

/* Reads what follows a percent sign. */
static bool printing_read(struct printing *job, struct conversion *how)
{
    const char *start = job->at;
    *how = (struct conversion){.precision = -1};
    for (; strspn(job->at, "-0,+ !") > 0; job->at++) {
        how->left |= *job->at == '-';
        how->zeros |= *job->at == '0';
        how->commas |= *job->at == ',';
        if (*job->at == '+' || (*job->at == ' ' && how->plus == 0)) {
            how->plus = *job->at;
        }
    }
    if (!printing_size(job, &how->width)) {
        return false;
    }
    how->left |= how->width < 0;
    how->width = llabs(how->width);
    if (*job->at == '.') {
        job->at++;
        if (!printing_size(job, &how->precision)) {
            return false;
        }
    }
    job->at += strspn(job->at, "l");
    how->letter = *job->at;
    if (strspn(job->at, "dixXofeEgGs") == 0) {
        return sql_fail(job->call->query, MESHSYNC_E_INVALID,
                        "cannot read '%%%.*s' in the format; use %%d, %%x, %%o, %%f, %%e, %%g, %%s "
                        "and %%%%, or char() and quote()",
                        (int)(job->at - start) + (isgraph((uint8_t)*job->at) != 0), start);
    }
    job->at++;
    return how->letter == 's' || how->precision <= PRINTING_PRECISION_MAX ||
           sql_fail(job->call->query, MESHSYNC_E_INVALID,
                    "the precision of a number is too long; use at most %d digits",
                    PRINTING_PRECISION_MAX);
}

static bool printing_pad(struct printing *job, char with, int64_t count)
{
    char run[256];
    bool good = true;
    memset(run, with, sizeof run);
    for (; good && count > 0; count -= (int64_t)sizeof run) {
        good = sql_append(&job->out, run, count < (int64_t)sizeof run ? (size_t)count : sizeof run);
    }
    return good;
}

/* Appends a sign, unless that is 0, and at most `most` characters of a text. */
static bool printing_put(struct printing *job, const struct conversion *how, char sign,
                         meshsync_bytes text, int64_t most)
{
    int64_t characters = 0;
    size_t len = 0;
    for (; len < text.len && ((text.data[len] & 0xc0) == 0x80 || characters != most); len++) {
        characters += (text.data[len] & 0xc0) != 0x80;
    }
    const int64_t gap = how->width - characters - (sign != 0);
    return printing_pad(job, ' ', how->left || how->zeros ? 0 : gap) &&
           sql_append(&job->out, &sign, sign != 0) &&
           printing_pad(job, '0', how->zeros && !how->left ? gap : 0) &&
           sql_append(&job->out, text.data, len) && printing_pad(job, ' ', how->left ? gap : 0);
}

/* Writes a number without its sign. */
static void printing_digits(const struct conversion *how, const struct sql_value *value, char *out)
{
    const int precision = how->precision < 0 ? -1 : (int)how->precision;
    const uint64_t bits = (uint64_t)value->integer;
    const double real = value->type == SQLITE_FLOAT ? fabs(value->real) : fabs((double)NAN);
    const size_t size = PRINTING_NUMBER_BYTES;
    switch (tolower(how->letter)) {
    case 'x': (void)snprintf(out, size, "%.*" PRIx64, precision, bits); break;
    case 'o': (void)snprintf(out, size, "%.*" PRIo64, precision, bits); break;
    case 'f': (void)snprintf(out, size, "%.*f", precision, real); break;
    case 'e': (void)snprintf(out, size, "%.*e", precision, real); break;
    case 'g': (void)snprintf(out, size, "%.*g", precision, real); break;
    default: (void)snprintf(out, size, "%.*" PRIu64, precision, value->integer < 0 ? -bits : bits);
    }
    for (char *at = out; isupper((uint8_t)how->letter) && *at != '\0'; at++) {
        *at = (char)toupper((uint8_t)*at);
    }
}

static bool printing_convert(struct printing *job)
{
    char digits[PRINTING_NUMBER_BYTES];
    struct conversion how;
    struct sql_value value = {.type = SQLITE_NULL};
    if (!printing_read(job, &how)) {
        return false;
    }
    if (how.letter == 's') {
        how.zeros = false;
        return printing_take(job, SQL_T_TEXT, &value) &&
               printing_put(job, &how, 0, value.bytes, how.precision);
    }
    const bool real = strchr("feEgG", how.letter) != NULL;
    if (!printing_take(job, real ? SQL_T_REAL : SQL_T_INT, &value)) {
        return false;
    }
    printing_digits(&how, &value, digits);
    if (strchr("xXo", how.letter) != NULL) {
        return printing_put(job, &how, 0, meshsync_bytes_of(digits), -1);
    }
    for (size_t at = strspn(digits, "0123456789"); how.commas && at > 3;) {
        at -= 3;
        memmove(digits + at + 1, digits + at, strlen(digits + at) + 1);
        digits[at] = ',';
    }
    const bool negative = value.type == SQLITE_FLOAT ? signbit(value.real) != 0 : value.integer < 0;
    return printing_put(job, &how, (char)(negative ? '-' : how.plus), meshsync_bytes_of(digits),
                        -1);
}

/* Takes a format, and each value with its form. */
bool sql_printf(struct sql_call *call)
{
    struct printing job = {.call = call, .at = sql_text_at(call, 0), .next = 1};
    bool good = sql_append(&job.out, "", 0);
    while (good && *job.at != '\0' && job.out.len <= SQL_VALUE_BYTES_MAX) {
        const size_t plain = strcspn(job.at, "%");
        const bool percent = strncmp(job.at + plain, "%%", 2) == 0;
        good = sql_append(&job.out, job.at, plain + percent);
        job.at += plain + (percent ? 2 : 0);
        if (good && !percent && *job.at == '%') {
            job.at++;
            good = printing_convert(&job);
        }
    }
    if (good && *job.at == '\0' && job.next < call->count) {
        good = sql_fail(call->query, MESHSYNC_E_INVALID,
                        "the format has no place for a value; write %%s for each, and not {}");
    }
    sqlite3_result_text(call->context, job.out.data, (int)job.out.len, sqlite3_free);
    return good;
}

/* Takes a value and its form. */
bool sql_hex(struct sql_call *call)
{
    const struct sql_value value = sql_of_sqlite(call->values[0]);
    const int kind = sql_form_at(call->values[1]).kind;
    if (value.type == SQLITE_FLOAT || sql_is_exact(kind) || kind == SQL_T_REAL) {
        return sql_fail(call->query, MESHSYNC_E_TYPE,
                        "hex() takes an integer, text or bytes; CAST the value");
    }
    if (value.type == SQLITE_INTEGER) {
        (void)snprintf(call->room, sizeof call->room, "%" PRIX64, (uint64_t)value.integer);
        call->result =
            (struct sql_value){.type = SQLITE_TEXT, .bytes = meshsync_bytes_of(call->room)};
        return true;
    }
    char *text = sqlite3_malloc64(2 * value.bytes.len + 1);
    if (text == NULL) {
        return sql_no_memory(call->query);
    }
    for (size_t i = 0; i < 2 * value.bytes.len; i++) {
        text[i] = "0123456789ABCDEF"[value.bytes.data[i / 2] >> (i % 2 == 0 ? 4 : 0) & 15];
    }
    text[2 * value.bytes.len] = '\0';
    sqlite3_result_text(call->context, text, (int)(2 * value.bytes.len), sqlite3_free);
    return true;
}

static void printing_join(sqlite3_context *context, int count, sqlite3_value **values,
                          meshsync_bytes separator)
{
    struct sql_buffer out = {.data = NULL};
    bool good = sql_append(&out, "", 0);
    bool first = true;
    for (int i = 0; good && i < count && out.len <= SQL_VALUE_BYTES_MAX; i++) {
        const uint8_t *text = sqlite3_value_text(values[i]);
        if (text != NULL) {
            good = sql_append(&out, separator.data, first ? 0 : separator.len) &&
                   sql_append(&out, text, (size_t)sqlite3_value_bytes(values[i]));
            first = false;
        }
    }
    sqlite3_result_text(context, out.data, (int)out.len, sqlite3_free);
    if (!good) {
        sql_abort(context);
    }
}

static void printing_concat(sqlite3_context *context, int count, sqlite3_value **values)
{
    printing_join(context, count, values, meshsync_bytes_of(""));
}

static void printing_concat_ws(sqlite3_context *context, int count, sqlite3_value **values)
{
    const uint8_t *separator = count > 0 ? sqlite3_value_text(values[0]) : NULL;
    if (separator != NULL) {
        printing_join(context, count - 1, values + 1,
                      (meshsync_bytes){separator, (size_t)sqlite3_value_bytes(values[0])});
    }
}

/* SQLite must accept string_agg() as it is written. The translation calls group_concat(). */
static void printing_untranslated(sqlite3_context *context)
{
    sqlite3_result_error(context, "string_agg() cannot be used here; write group_concat()", -1);
}

static void printing_untranslated_step(sqlite3_context *context, int count, sqlite3_value **values)
{
    (void)count;
    (void)values;
    printing_untranslated(context);
}

int sql_add_concat(struct sql_query *query)
{
    const int flags = SQLITE_UTF8 | SQLITE_DETERMINISTIC;
    int code =
        sqlite3_create_function(query->db, "concat", -1, flags, NULL, printing_concat, NULL, NULL);
    for (int count = 1; count <= 2 && code == SQLITE_OK; count++) {
        code = sqlite3_create_window_function(
            query->db, "string_agg", count, flags, NULL, printing_untranslated_step,
            printing_untranslated, printing_untranslated, printing_untranslated_step, NULL);
    }
    return code == SQLITE_OK ? sqlite3_create_function(query->db, "concat_ws", -1, flags, NULL,
                                                       printing_concat_ws, NULL, NULL)
                             : code;
}

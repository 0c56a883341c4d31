/* SPDX-License-Identifier: Apache-2.0 */
/* The one parser of dates and times. It reads ISO 8601, RFC 3339 and RFC 5322, and formats times as
 * ISO 8601. strptime() has no fractions, and its names of months depend on the locale. */
#include "base/date.h"

#include <stdio.h>
#include <string.h>

#include "base/calendar.h"

enum { DATE_MS_NS = 1000000, DATE_YEAR_DIGITS_MAX = 7 };
#define DATE_HOUR_NS (INT64_C(3600) * MSY_SECOND_NS)

/* A cell's text has one strict form, in which years may have a sign. A time that selects a version
 * may have any form that meshsync_time_parse() documents. Neither set may grow carelessly: text
 * that is no time may be stored as a string, or as the name of a tag. */
struct date_reader {
    const char *at, *end;
    bool strict;
};

/* ---- Calendar ---- */

/* Returns the day of the week, where 0 is Monday. */
static int64_t date_weekday(int64_t days)
{
    return (days + 3) % 7;
}

/* Returns the day on which ISO week 1 starts. That is the week that contains 4 January. */
static int64_t date_first_monday(int64_t year)
{
    const int64_t fourth = msy_calendar_days(year, 1, 4);
    return fourth - date_weekday(fourth);
}

static bool date_in_month(int64_t year, int64_t month, int64_t day, int64_t *days)
{
    *days = msy_calendar_days(year, month, day);
    return msy_calendar_exists(year, month, day);
}

const char *msy_date_format(uint64_t ms, char out[MSY_DATE_TEXT_BYTES])
{
    const uint64_t seconds = (ms + 999) / 1000;
    const struct msy_calendar_date date =
        msy_calendar_date_of((int64_t)(seconds / MSY_DAY_SECONDS));
    const unsigned clock = (unsigned)(seconds % MSY_DAY_SECONDS);
    (void)snprintf(out, MSY_DATE_TEXT_BYTES, "%04d-%02d-%02dT%02u:%02u:%02uZ", date.year % 100000,
                   date.month % 100, date.day % 100, clock / 3600, clock / 60 % 60, clock % 60);
    return out;
}

/* ---- Tokens ---- */

static bool date_ended(const struct date_reader *text)
{
    return text->at == text->end;
}

static size_t date_digits(const struct date_reader *text)
{
    const char *at = text->at;
    while (at < text->end && *at >= '0' && *at <= '9') {
        at++;
    }
    return (size_t)(at - text->at);
}

/* Reads exactly count digits. */
static inline bool date_number(struct date_reader *text, size_t count, int64_t *number)
{
    int64_t sum = 0;
    if ((size_t)(text->end - text->at) < count) {
        return false;
    }
    for (size_t i = 0; i < count; i++) {
        if (text->at[i] < '0' || text->at[i] > '9') {
            return false;
        }
        sum = sum * 10 + (text->at[i] - '0');
    }
    text->at += count;
    *number = sum;
    return true;
}

static inline bool date_take(struct date_reader *text, const char *word)
{
    const size_t len = strlen(word);
    const bool found = (size_t)(text->end - text->at) >= len && memcmp(text->at, word, len) == 0;
    text->at += found ? len : 0;
    return found;
}

/* Reads a word that the strict form does not have. */
static inline bool date_take_loose(struct date_reader *text, const char *word)
{
    return !text->strict && date_take(text, word);
}

/* Reads one of the three-letter names in `names`. Returns its one-based position, or 0 if none
 * matches. */
static int date_name(struct date_reader *text, const char *names)
{
    for (int position = 1; *names != '\0'; position++, names += 3) {
        if (date_take(text, (const char[]){names[0], names[1], names[2], '\0'})) {
            return position;
        }
    }
    return 0;
}

/* Reads an optional fraction, and returns that fraction of `unit`. Sets *finer if that rounds. */
static uint64_t date_fraction(struct date_reader *text, uint64_t unit, bool *finer)
{
    struct date_reader after = *text;
    const bool point = date_take(&after, ".") || date_take_loose(&after, ",");
    const size_t count = point ? date_digits(&after) : 0;
    uint64_t sum = 0;
    /* Starting at the last digit gives an exact result for any length. */
    for (size_t i = count; i > 0; i--) {
        sum += (uint64_t)(after.at[i - 1] - '0') * unit;
        *finer = *finer || sum % 10 != 0;
        sum /= 10;
    }
    text->at += count > 0 ? count + 1 : 0;
    return sum;
}

uint64_t msy_date_fraction(const char **at, uint64_t unit_ms)
{
    struct date_reader text = {.at = *at, .end = *at + strlen(*at)};
    bool finer = false;
    const uint64_t ms = date_fraction(&text, unit_ms, &finer);
    *at = text.at;
    return ms;
}

/* ---- Parts of a time ---- */

static bool date_year(struct date_reader *text, int64_t *year)
{
    if (!text->strict) {
        return date_number(text, 4, year) && *year >= 1970;
    }
    const bool minus = date_take(text, "-");
    const size_t count = minus || date_take(text, "+") ? date_digits(text) : 4;
    if (count < 4 || count > DATE_YEAR_DIGITS_MAX || !date_number(text, count, year)) {
        return false;
    }
    *year = minus ? -*year : *year;
    return true;
}

/* Reads an ISO 8601 date: 2026-07-01, 2026-182 or 2026-W27-3, with or without hyphens. If the day
 * is omitted, the first day of the month or week is used, and no time may follow. The strict form
 * is the first one, with hyphens. */
static bool date_iso(struct date_reader *text, int64_t *days)
{
    int64_t year = 0;
    int64_t period = 0;
    int64_t day = 1;
    if (!date_year(text, &year)) {
        return false;
    }
    const bool hyphens = date_take(text, "-");
    const bool week = date_take_loose(text, "W");
    if (!text->strict && !week && date_digits(text) == 3) {
        (void)date_number(text, 3, &day);
        *days = msy_calendar_days(year, 1, day);
        return day >= 1 && *days < msy_calendar_days(year + 1, 1, 1);
    }
    if ((text->strict && !hyphens) || !date_number(text, 2, &period)) {
        return false;
    }
    /* ISO 8601 has no YYYYMM. */
    const bool no_day = !text->strict && date_ended(text) && (week || hyphens);
    if (!no_day && ((hyphens && !date_take(text, "-")) || !date_number(text, week ? 1 : 2, &day))) {
        return false;
    }
    if (!week) {
        return date_in_month(year, period, day, days);
    }
    *days = date_first_monday(year) + (period - 1) * 7 + day - 1;
    return period >= 1 && day >= 1 && day <= 7 && *days < date_first_monday(year + 1);
}

/* Reads an RFC 5322 date such as "Wed, 01 Jul 2026". The weekday is optional, but must be correct
 * if present. */
static bool date_mail(struct date_reader *text, int64_t *days)
{
    int64_t year = 0;
    int64_t day = 0;
    const int weekday = date_name(text, "MonTueWedThuFriSatSun");
    if (weekday != 0 && !date_take(text, ", ")) {
        return false;
    }
    if (!(date_number(text, 2, &day) || date_number(text, 1, &day)) || !date_take(text, " ")) {
        return false;
    }
    const int month = date_name(text, "JanFebMarAprMayJunJulAugSepOctNovDec");
    return date_take(text, " ") && date_year(text, &year) &&
           date_in_month(year, month, day, days) &&
           (weekday == 0 || weekday - 1 == date_weekday(*days));
}

/* Adds hh, hh:mm or hh:mm:ss, with or without colons. The last part may have a fraction. The strict
 * form has colons, minutes, fractions only of seconds, and neither 24:00 nor a leap second. */
static bool date_clock(struct date_reader *text, struct msy_time_value *value)
{
    int64_t part = 0;
    int64_t unit_ns = DATE_HOUR_NS;
    if (!date_number(text, 2, &part) || part > (text->strict ? 23 : 24)) {
        return false;
    }
    const bool end_of_day = part == 24;
    const bool colons = !date_ended(text) && *text->at == ':';
    if (text->strict && !colons) {
        return false;
    }
    int64_t ns = part * unit_ns;
    while (unit_ns > MSY_SECOND_NS && (colons ? date_take(text, ":") : date_digits(text) > 0)) {
        unit_ns /= 60;
        const bool may_leap = !text->strict && unit_ns == MSY_SECOND_NS;
        if (!date_number(text, 2, &part) || part > (may_leap ? 60 : 59)) {
            return false;
        }
        ns += part * unit_ns;
    }
    if (!text->strict || unit_ns == MSY_SECOND_NS) {
        ns += (int64_t)date_fraction(text, (uint64_t)unit_ns, &value->finer);
    }
    value->seconds += ns / MSY_SECOND_NS;
    value->ns = ns % MSY_SECOND_NS;
    return !end_of_day || ns / DATE_MS_NS == MSY_DAY_MS;
}

/* Applies an optional time zone: Z, +hh:mm, +hhmm or +hh. Outside the strict form, it may follow a
 * space, and may be z, UTC, UT or GMT. */
static bool date_zone(struct date_reader *text, struct msy_time_value *value)
{
    int64_t hours = 0;
    int64_t minutes = 0;
    if (date_ended(text)) {
        return true;
    }
    value->zoned = true;
    (void)date_take_loose(text, " ");
    if (date_take(text, "Z") || date_take_loose(text, "z") || date_take_loose(text, "UTC") ||
        date_take_loose(text, "UT") || date_take_loose(text, "GMT")) {
        return true;
    }
    const bool west = date_take(text, "-");
    if (!(west || date_take(text, "+")) || !date_number(text, 2, &hours) ||
        ((date_take(text, ":") || !date_ended(text)) && !date_number(text, 2, &minutes))) {
        return false;
    }
    value->seconds += (hours * 60 + minutes) * (west ? 60 : -60);
    return hours <= 23 && minutes <= 59;
}

/* ---- Whole texts ---- */

static bool date_instant(struct date_reader *text, struct msy_time_value *value)
{
    int64_t days = 0;
    const bool iso = text->strict || date_digits(text) >= 4;
    if (!(iso ? date_iso(text, &days) : date_mail(text, &days))) {
        return false;
    }
    value->seconds = days * MSY_DAY_SECONDS;
    if (date_take(text, "T") || date_take(text, " ") || date_take_loose(text, "t")) {
        return date_clock(text, value) && date_zone(text, value);
    }
    /* XML Schema and Java write a date in UTC like this. */
    value->zoned = text->strict && date_take(text, "Z");
    return true;
}

/* Adds one number with its unit, which is one of `units` or a later one. Returns the units that may
 * follow, or NULL. */
static const char *date_span_part(struct date_reader *text, const char *units,
                                  struct msy_time_value *value)
{
    enum { DIGITS_MAX = 13 }; /* The seconds of the longest duration. Days cannot overflow. */
    const size_t digits = date_digits(text);
    int64_t count = 0;
    if (digits == 0 || digits > DIGITS_MAX || !date_number(text, digits, &count)) {
        return NULL;
    }
    const char *whole_end = text->at;
    value->ns = (int64_t)date_fraction(text, MSY_SECOND_NS, &value->finer);
    const char *unit = date_ended(text) || *text->at == '\0' ? NULL : strchr(units, *text->at);
    if (unit == NULL || (text->at != whole_end && *unit != 'S')) {
        return NULL;
    }
    text->at++;
    value->seconds += count * (*unit == 'D'   ? MSY_DAY_SECONDS
                               : *unit == 'H' ? 3600
                               : *unit == 'M' ? 60
                                              : 1);
    return unit + 1;
}

/* Reads [-]P[nD][T[nH][nM][n[.f]S]]. Months and years have no fixed length. */
static bool date_span(struct date_reader *text, struct msy_time_value *value)
{
    const bool minus = date_take(text, "-");
    if (!date_take(text, "P") || date_ended(text) ||
        (date_digits(text) > 0 && date_span_part(text, "D", value) == NULL)) {
        return false;
    }
    const char *units = "HMS";
    for (bool more = date_take(text, "T"); more; more = !date_ended(text)) {
        units = date_span_part(text, units, value);
        if (units == NULL) {
            return false;
        }
    }
    if (minus) {
        value->seconds = -value->seconds - (value->ns != 0);
        value->ns = value->ns != 0 ? MSY_SECOND_NS - value->ns : 0;
    }
    return true;
}

bool msy_date_parse_strict(const char *text, size_t len, enum msy_time_form form,
                           struct msy_time_value *value)
{
    *value = (struct msy_time_value){0};
    if (len == 0) {
        return false;
    }
    struct date_reader reader = {.at = text, .end = text + len, .strict = true};
    const bool good = form == MSY_TIME_INSTANT ? date_instant(&reader, value)
                      : form == MSY_TIME_SPAN  ? date_span(&reader, value)
                                               : date_clock(&reader, value);
    if (form == MSY_TIME_CLOCK) {
        (void)date_take(&reader, "Z");
    }
    return good && date_ended(&reader);
}

static bool date_unix(const struct date_reader *text, uint64_t *ms)
{
    const size_t count = date_digits(text);
    for (size_t i = 0; i < count; i++) {
        if (*ms > (UINT64_MAX >> 16) / 10) { /* An HLC timestamp holds only 48 bits of time. */
            return false;
        }
        *ms = *ms * 10 + (uint64_t)(text->at[i] - '0');
    }
    return count > 0 && text->at + count == text->end;
}

bool msy_date_parse(const char *text, uint64_t *ms)
{
    struct date_reader reader = {.at = text, .end = text + strlen(text)};
    struct msy_time_value value = {0};
    *ms = 0;
    if (date_take(&reader, "time:")) {
        return date_unix(&reader, ms);
    }
    if (!date_instant(&reader, &value) || !date_ended(&reader)) {
        return false;
    }
    *ms = value.seconds < 0 ? 0 : (uint64_t)(value.seconds * 1000 + value.ns / DATE_MS_NS);
    return true;
}

bool msy_zone_is_utc(const char *zone)
{
    static const char names[][8] = {"", "UTC", "utc", "Etc/UTC", "GMT", "Etc/GMT", "Z", "+00:00"};
    bool found = false;
    for (size_t i = 0; i < sizeof names / sizeof *names && !found; i++) {
        found = strcmp(zone, names[i]) == 0;
    }
    return found;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Rewrites dates, times and durations in ISO 8601. See dates.h. */
#include "reader/dates.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/calendar.h"

enum { DATE_DIGITS_MAX = 9 }; /* Enough for nanoseconds, and few enough for an unsigned. */

/* Each parser advances *at over the zero-terminated text that it accepts. */
static bool date_take(const char **at, const char *word)
{
    const size_t len = strlen(word);
    const bool found = strncasecmp(*at, word, len) == 0;
    *at += found ? len : 0;
    return found;
}

/* Returns the number of digits. */
static int date_number(const char **at, unsigned *number)
{
    int digits = 0;
    for (*number = 0; **at >= '0' && **at <= '9' && digits < DATE_DIGITS_MAX; digits++) {
        *number = *number * 10 + (unsigned)(*(*at)++ - '0');
    }
    return digits;
}

static bool date_month(const char **at, unsigned *month)
{
    static const char *const names[] = {"january",   "february", "march",    "april",
                                        "may",       "june",     "july",     "august",
                                        "september", "october",  "november", "december"};
    for (unsigned i = 0; i < 12 && **at >= 'A'; i++) {
        const char brief[] = {names[i][0], names[i][1], names[i][2], '\0'};
        if (date_take(at, names[i]) || (i == 8 && date_take(at, "sept")) || date_take(at, brief)) {
            *month = i + 1;
            return true;
        }
    }
    return false;
}

static void date_skip(const char **at)
{
    *at += strspn(*at, " ,.-/");
}

struct date_parts {
    unsigned year, month, day;
    unsigned hour, minute, second, nanos;
};

/* Parses the year that ends a date. */
static bool date_year(const char **at, struct date_parts *parts, struct date_text *date)
{
    const int digits = date_number(at, &parts->year);
    date->short_year = digits == 2;
    parts->year += digits != 2 ? 0U : parts->year < 69 ? 2000U : 1900U;
    return digits == 2 || digits == 4;
}

static bool date_day(const char **at, enum date_order order, struct date_parts *parts,
                     struct date_text *date)
{
    unsigned first = 0;
    unsigned second = 0;
    date->local = true;
    if (date_month(at, &parts->month)) {
        date_skip(at);
        const bool day = date_number(at, &parts->day) > 0;
        date_skip(at);
        return day && date_year(at, parts, date);
    }
    const int digits = date_number(at, &first);
    const char mark = **at;
    const char *named = *at;
    date_skip(&named);
    if (digits > 0 && digits <= 2 && date_month(&named, &parts->month)) {
        parts->day = first;
        *at = named;
        date_skip(at);
        return date_year(at, parts, date);
    }
    if (digits == 0 || digits == 3 || digits > 4 || (mark != '-' && mark != '/' && mark != '.')) {
        return false;
    }
    ++*at;
    const int second_digits = date_number(at, &second);
    if (second_digits == 0 || second_digits > 2 || **at != mark) {
        return false;
    }
    ++*at;
    if (digits == 4) {
        const int day_digits = date_number(at, &parts->day);
        parts->year = first;
        parts->month = second;
        date->local = mark != '-' || second_digits + day_digits != 4;
        /* 2024.1.5 is more often a version than a date. */
        return day_digits > 0 && day_digits <= 2 &&
               (mark != '.' || second_digits + day_digits == 4);
    }
    /* Locales that write dates with dots put the day first. */
    const bool day_first = order == DATE_ORDER_DMY || (mark == '.' && order != DATE_ORDER_MDY);
    date->ordered = mark != '.' && first != second;
    parts->day = day_first ? first : second;
    parts->month = day_first ? second : first;
    return date_year(at, parts, date);
}

static bool date_clock(const char **at, struct date_parts *parts)
{
    if (date_number(at, &parts->hour) == 0 || !date_take(at, ":") ||
        date_number(at, &parts->minute) != 2) {
        return false;
    }
    if (date_take(at, ":")) {
        if (date_number(at, &parts->second) != 2) {
            return false;
        }
        if (date_take(at, ".") || date_take(at, ",")) {
            for (int digits = date_number(at, &parts->nanos); digits < DATE_DIGITS_MAX; digits++) {
                parts->nanos *= 10;
            }
        }
    }
    (void)(date_take(at, " ") || date_take(at, "\u202f") || date_take(at, "\u00a0"));
    const bool afternoon = date_take(at, "pm");
    if (afternoon || date_take(at, "am")) {
        if (parts->hour < 1 || parts->hour > 12) {
            return false;
        }
        parts->hour = parts->hour % 12 + (afternoon ? 12 : 0);
    }
    return parts->minute < 60 && parts->second < 60;
}

/* Parses an optional offset from UTC, in minutes. */
static bool date_offset(const char **at, int *offset)
{
    unsigned hours = 0;
    unsigned minutes = 0;
    (void)date_take(at, " ");
    (void)(date_take(at, "Z") || date_take(at, "UTC") || date_take(at, "GMT"));
    const bool west = date_take(at, "-");
    if (!west && !date_take(at, "+")) {
        return true;
    }
    const int digits = date_number(at, &hours);
    if (digits == 4) {
        minutes = hours % 100;
        hours /= 100;
    } else if (digits == 0 || digits > 2 ||
               (date_take(at, ":") && date_number(at, &minutes) != 2)) {
        return false;
    }
    *offset = (int)(hours * 60 + minutes) * (west ? -1 : 1);
    return hours < 24 && minutes < 60;
}

/* Makes a zero-terminated copy. Returns false if the text cannot be a date. */
static bool date_copy(const char *text, size_t len, char copy[DATE_TEXT_BYTES])
{
    if (len == 0 || len >= DATE_TEXT_BYTES || memchr(text, '\0', len) != NULL) {
        return false;
    }
    memcpy(copy, text, len);
    copy[len] = '\0';
    return true;
}

static bool date_exists(const struct date_parts *parts)
{
    return parts->year > 0 && msy_calendar_exists(parts->year, parts->month, parts->day) &&
           parts->hour < 24;
}

/* With snprintf(), this would take a quarter of the load of a file with dates. */
static void date_format(const struct date_parts *parts, int offset, char iso[DATE_TEXT_BYTES])
{
    static const char zeros[] = "0000-00-00T00:00:00.000000000+00:00";
    const unsigned minutes = (unsigned)(offset < 0 ? -offset : offset);
    const unsigned values[] = {parts->year,  parts->month,  parts->day,
                               parts->hour,  parts->minute, parts->second,
                               parts->nanos, minutes / 60,  minutes % 60};
    static const uint8_t ends[] = {4, 7, 10, 13, 16, 19, 29, 32, 35};
    memcpy(iso, zeros, sizeof zeros);
    iso[29] = offset < 0 ? '-' : '+';
    for (size_t i = 0; i < sizeof ends; i++) {
        size_t at = ends[i];
        for (unsigned rest = values[i]; rest > 0; rest /= 10) {
            iso[--at] = (char)('0' + rest % 10);
        }
    }
}

bool date_read(const char *text, size_t len, enum date_order order, struct date_text *date)
{
    char copy[DATE_TEXT_BYTES];
    const char *at = copy;
    struct date_parts parts = {.year = 0};
    int offset = 0;
    *date = (struct date_text){.local = false};
    if (!date_copy(text, len, copy) || !date_day(&at, order, &parts, date)) {
        return false;
    }
    date->has_clock = date_take(&at, "T") || date_take(&at, ", ") || date_take(&at, " ");
    at += strspn(at, " ");
    if (date->has_clock && !date_clock(&at, &parts)) {
        return false;
    }
    date->has_offset = at[strspn(at, " ")] != '\0';
    if (date->has_clock && !date_offset(&at, &offset)) {
        return false;
    }
    date->midnight = parts.hour + parts.minute + parts.second + parts.nanos == 0 && offset == 0;
    date->nanoseconds = parts.nanos % 1000 != 0;
    const bool good = *at == '\0' && date_exists(&parts);
    if (good) {
        date_format(&parts, offset, date->iso);
    }
    return good;
}

bool clock_read(const char *text, size_t len, char iso[DATE_TEXT_BYTES])
{
    char copy[DATE_TEXT_BYTES];
    const char *at = copy;
    struct date_parts parts = {.year = 0};
    return date_copy(text, len, copy) && date_clock(&at, &parts) && *at == '\0' &&
           snprintf(iso, DATE_TEXT_BYTES, "%02u:%02u:%02u.%09u", parts.hour, parts.minute,
                    parts.second, parts.nanos) > 0;
}

/* Rewrites P-1DT23H59M57.5S, as pandas has a negative duration in JSON, to -1 days 23:59:57.5. */
static void duration_respell(char text[DATE_TEXT_BYTES])
{
    char plain[DATE_TEXT_BYTES];
    struct date_parts parts = {.year = 0};
    const char *at = text;
    if (date_take(&at, "P-") && date_number(&at, &parts.day) > 0 && parts.day > 0 &&
        date_take(&at, "DT") && date_number(&at, &parts.hour) > 0 && date_take(&at, "H") &&
        date_number(&at, &parts.minute) > 0 && date_take(&at, "M") &&
        date_number(&at, &parts.second) > 0) {
        const int fraction = *at == '.' ? 1 + (int)strspn(at + 1, "0123456789") : 0;
        if (strcmp(at + fraction, "S") == 0 &&
            snprintf(plain, sizeof plain, "-%u days %02u:%02u:%02u%.*s", parts.day, parts.hour,
                     parts.minute, parts.second, fraction, at) < DATE_TEXT_BYTES) {
            memcpy(text, plain, strlen(plain) + 1);
        }
    }
}

bool duration_read(const char *text, size_t len, char iso[DATE_TEXT_BYTES])
{
    char copy[DATE_TEXT_BYTES];
    const char *at = copy;
    struct date_parts parts = {.year = 0};
    if (!date_copy(text, len, copy)) {
        return false;
    }
    duration_respell(copy);
    const bool negative = date_take(&at, "-");
    const char *start = at;
    const int digits = (int)strspn(at, "0123456789.");
    if (digits > 0 && strcmp(at + digits, "s") == 0) {
        return snprintf(iso, DATE_TEXT_BYTES, "%sPT%.*sS", negative ? "-" : "", digits, at) <
               DATE_TEXT_BYTES;
    }
    if (date_number(&at, &parts.day) > 0 && (date_take(&at, " days") || date_take(&at, " day"))) {
        at += strspn(at, ", +");
    } else {
        at = start;
        parts.day = 0;
    }
    /* 12:30 could be hours or minutes, so the seconds are required. */
    const bool clock =
        *at == '\0' || (strchr(at, ':') != strrchr(at, ':') && date_clock(&at, &parts));
    /* In "-1 days +23:59:57", as Python and pandas write -3 seconds, only the days are negative. */
    if (negative && parts.day > 0) {
        const long long seconds = parts.day * 86400LL - parts.hour * 3600LL - parts.minute * 60LL -
                                  parts.second - (parts.nanos > 0 ? 1 : 0);
        return clock && *at == '\0' &&
               snprintf(iso, DATE_TEXT_BYTES, "-PT%lld.%09uS", seconds,
                        parts.nanos > 0 ? 1000000000 - parts.nanos : 0) > 0;
    }
    return clock && *at == '\0' &&
           snprintf(iso, DATE_TEXT_BYTES, "%sP%uDT%uH%uM%u.%09uS", negative ? "-" : "", parts.day,
                    parts.hour, parts.minute, parts.second, parts.nanos) > 0;
}

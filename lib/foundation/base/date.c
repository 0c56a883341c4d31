/* SPDX-License-Identifier: Apache-2.0 */
/* Parses dates and times in ISO 8601, RFC 3339 and RFC 5322 formats, and formats them as ISO
 * 8601. */
#include "base/date.h"

#include <stdio.h>
#include <string.h>

#include "base/calendar.h"

enum { DATE_HOUR_MS = 60 * 60 * 1000 };

/* ---- Calendar ---- */

/* Returns the day of the week, where 0 is Monday. */
static int date_weekday(int days)
{
    return (days + 3) % 7;
}

/* Returns the day on which ISO week 1 starts. That is the week that contains 4 January. */
static int date_first_monday(int year)
{
    const int fourth = (int)msy_calendar_days(year, 1, 4);
    return fourth - date_weekday(fourth);
}

static bool date_in_month(int year, int month, int day, int *days)
{
    *days = (int)msy_calendar_days(year, month, day);
    return msy_calendar_exists(year, month, day);
}

const char *msy_date_format(uint64_t ms, char out[MSY_DATE_TEXT_BYTES])
{
    const uint64_t seconds = (ms + 999) / 1000;
    const struct msy_calendar_date date =
        msy_calendar_date_of((int64_t)(seconds / (MSY_DAY_MS / 1000)));
    const unsigned clock = (unsigned)(seconds % (MSY_DAY_MS / 1000));
    (void)snprintf(out, MSY_DATE_TEXT_BYTES, "%04d-%02d-%02dT%02u:%02u:%02uZ", date.year % 100000,
                   date.month % 100, date.day % 100, clock / 3600, clock / 60 % 60, clock % 60);
    return out;
}

/* ---- Tokens ---- */

static size_t date_digits(const char *at)
{
    return strspn(at, "0123456789");
}

/* Reads exactly count digits. */
static bool date_number(const char **at, size_t count, int *number)
{
    if (date_digits(*at) < count) {
        return false;
    }
    for (*number = 0; count > 0; count--, *at += 1) {
        *number = *number * 10 + (**at - '0');
    }
    return true;
}

static bool date_take(const char **at, const char *word)
{
    const size_t len = strlen(word);
    const bool found = strncmp(*at, word, len) == 0;
    *at += found ? len : 0;
    return found;
}

/* Reads one of the three-letter names in `names`. Returns its one-based position, or 0 if none
 * matches. */
static int date_name(const char **at, const char *names)
{
    for (int position = 1; *names != '\0'; position++, names += 3) {
        if (strncmp(*at, names, 3) == 0) {
            *at += 3;
            return position;
        }
    }
    return 0;
}

uint64_t msy_date_fraction(const char **at, uint64_t unit_ms)
{
    const char *point = *at;
    const size_t count = *point == '.' || *point == ',' ? date_digits(point + 1) : 0;
    uint64_t ms = 0;
    for (size_t i = count; i > 0; i--) { /* Starting at the last digit gives an exact result for any
                                            length. */
        ms = (ms + (uint64_t)(point[i] - '0') * unit_ms) / 10;
    }
    *at += count > 0 ? count + 1 : 0;
    return ms;
}

/* ---- Parts of a time ---- */

/* Reads an ISO 8601 date: 2026-07-01, 2026-182 or 2026-W27-3, with or without hyphens. If the day
 * is omitted, the first day of the month or week is used, and no time may follow. */
static bool date_iso(const char **at, int *days)
{
    int year = 0;
    int period = 0;
    int day = 1;
    if (!date_number(at, 4, &year) || year < 1970) {
        return false;
    }
    const char *hyphen = date_take(at, "-") ? "-" : "";
    const bool week = date_take(at, "W");
    if (!week && date_digits(*at) == 3) {
        (void)date_number(at, 3, &day);
        *days = (int)msy_calendar_days(year, 1, day);
        return day >= 1 && *days < msy_calendar_days(year + 1, 1, 1);
    }
    if (!date_number(at, 2, &period)) {
        return false;
    }
    const bool no_day = **at == '\0' && (week || *hyphen != '\0'); /* ISO 8601 has no YYYYMM. */
    if (!no_day && !(date_take(at, hyphen) && date_number(at, week ? 1 : 2, &day))) {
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
static bool date_mail(const char **at, int *days)
{
    int year = 0;
    const int weekday = date_name(at, "MonTueWedThuFriSatSun");
    int day = 0;
    if (weekday != 0 && !date_take(at, ", ")) {
        return false;
    }
    if (!(date_number(at, 2, &day) || date_number(at, 1, &day)) || !date_take(at, " ")) {
        return false;
    }
    const int month = date_name(at, "JanFebMarAprMayJunJulAugSepOctNovDec");
    return date_take(at, " ") && date_number(at, 4, &year) && year >= 1970 &&
           date_in_month(year, month, day, days) &&
           (weekday == 0 || weekday - 1 == date_weekday(*days));
}

/* Reads hh, hh:mm or hh:mm:ss, with or without colons. The last part may have a fraction. */
static bool date_clock(const char **at, int64_t *ms)
{
    int part = 0;
    int unit_ms = DATE_HOUR_MS;
    if (!date_number(at, 2, &part) || part > 24) {
        return false;
    }
    const bool end_of_day = part == 24;
    const bool colons = **at == ':';
    *ms = (int64_t)part * unit_ms;
    while (unit_ms > 1000 && (colons ? date_take(at, ":") : date_digits(*at) > 0)) {
        unit_ms /= 60;
        if (!date_number(at, 2, &part) || part > (unit_ms == 1000 ? 60 /* Leap second. */ : 59)) {
            return false;
        }
        *ms += (int64_t)part * unit_ms;
    }
    *ms += (int64_t)msy_date_fraction(at, (uint64_t)unit_ms);
    return !end_of_day || *ms == MSY_DAY_MS;
}

/* Reads a time zone after an optional space: Z, UTC, UT, GMT, +hh:mm, +hhmm or +hh. A missing zone
 * means UTC. */
static bool date_zone(const char **at, int64_t *ms)
{
    int hours = 0;
    int minutes = 0;
    if (**at == '\0') {
        return true;
    }
    (void)date_take(at, " ");
    if (date_take(at, "Z") || date_take(at, "z") || date_take(at, "UTC") || date_take(at, "UT") ||
        date_take(at, "GMT")) {
        return true;
    }
    const bool west = date_take(at, "-");
    if (!(west || date_take(at, "+")) || !date_number(at, 2, &hours) ||
        ((date_take(at, ":") || **at != '\0') && !date_number(at, 2, &minutes))) {
        return false;
    }
    *ms = (int64_t)(hours * 60 + minutes) * (west ? -60000 : 60000);
    return hours <= 23 && minutes <= 59;
}

static bool date_unix(const char *digits, uint64_t *ms)
{
    const size_t count = date_digits(digits);
    for (size_t i = 0; i < count; i++) {
        if (*ms > (UINT64_MAX >> 16) / 10) { /* An HLC timestamp holds only 48 bits of time. */
            return false;
        }
        *ms = *ms * 10 + (uint64_t)(digits[i] - '0');
    }
    return count > 0 && digits[count] == '\0';
}

bool msy_date_parse(const char *text, uint64_t *ms)
{
    int days = 0;
    int64_t clock_ms = 0;
    int64_t zone_ms = 0;
    *ms = 0;
    if (date_take(&text, "time:")) {
        return date_unix(text, ms);
    }
    if (!(date_digits(text) >= 4 ? date_iso(&text, &days) : date_mail(&text, &days))) {
        return false;
    }
    if ((date_take(&text, "T") || date_take(&text, "t") || date_take(&text, " ")) &&
        !(date_clock(&text, &clock_ms) && date_zone(&text, &zone_ms))) {
        return false;
    }
    const int64_t total = (int64_t)days * MSY_DAY_MS + clock_ms - zone_ms;
    *ms = total < 0 ? 0 : (uint64_t)total;
    return *text == '\0';
}

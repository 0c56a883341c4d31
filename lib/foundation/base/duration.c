/* SPDX-License-Identifier: Apache-2.0 */
/* Parses durations, written either with unit names ("1h30min") or in ISO 8601 ("PT1H30M"). */
#include "base/duration.h"

#include <string.h>

#include "base/date.h"
#include "base/error.h"

#define DURATION_YEAR_MS UINT64_C(31557600000) /* 365.25 days. */
#define DURATION_MS_MAX (100 * DURATION_YEAR_MS)

/* The units, in the order in which they must be written. */
enum duration_unit { YEAR, MONTH, WEEK, DAY, HOUR, MINUTE, SECOND, MILLISECOND, UNITS };

static const uint64_t duration_unit_ms[UNITS] = {
    DURATION_YEAR_MS, 0, 7 * MSY_DAY_MS, MSY_DAY_MS, 3600000, 60000, 1000, 1};

static const char duration_malformed[] = "is not a duration";
static const char duration_too_long[] = "is longer than 100 years";

static bool duration_is_digit(char c)
{
    return c >= '0' && c <= '9';
}

/* Reads the letter of an ISO 8601 unit. Returns UNITS if there is none. */
static int duration_iso_unit(const char **at, bool after_t)
{
    static const char letters[] = "YMWDHMS";
    for (int unit = after_t ? HOUR : YEAR; unit <= (after_t ? SECOND : DAY); unit++) {
        if (**at == letters[unit]) {
            *at += 1;
            return unit;
        }
    }
    return UNITS;
}

/* Reads the name of a unit. "m" means minutes after a smaller unit than years or months, as in
 * 1h30m, or before seconds, as in 5m30s. Otherwise it means months. `first` is the largest unit
 * that is still allowed. */
static int duration_named_unit(const char **at, int first)
{
    static const char names[UNITS][4] = {"y", "m", "w", "d", "h", "min", "s", "ms"};
    *at += strspn(*at, " ");
    const size_t len = strspn(*at, "dhimnswy");
    int unit = 0;
    while (unit < UNITS && (strlen(names[unit]) != len || memcmp(*at, names[unit], len) != 0)) {
        unit++;
    }
    *at += len;
    return unit == MONTH && (first > WEEK || (*at)[strspn(*at, "0123456789. ")] == 's') ? MINUTE
                                                                                        : unit;
}

/* Adds the number at text, in units of unit_ms, to *sum. Returns false if the sum is too large. */
static bool duration_add(const char *text, uint64_t unit_ms, struct msy_duration *sum)
{
    uint64_t whole = 0;
    for (; duration_is_digit(*text) && whole <= DURATION_MS_MAX; text++) {
        whole = whole * 10 + (uint64_t)(*text - '0');
    }
    if (whole > DURATION_MS_MAX / unit_ms) {
        return false;
    }
    const char *fraction = text;
    sum->ms += whole * unit_ms + msy_date_fraction(&text, unit_ms);
    if (unit_ms <= DURATION_YEAR_MS) { /* A larger default unit could overflow. */
        sum->dropped_ns += msy_date_fraction(&fraction, unit_ms * 1000000) % 1000000;
    }
    return sum->ms <= DURATION_MS_MAX;
}

/* Returns the end of the number at text. A decimal comma is accepted only in ISO 8601, because
 * elsewhere "1,500" may mean 1500. ISO 8601 does not allow ".5" and "1.". */
static const char *duration_number_end(const char *text, bool iso)
{
    const char *end = text + strspn(text, "0123456789");
    if (iso && end != text) {
        (void)msy_date_fraction(&end, 0);
    } else if (!iso && *end == '.' && (end != text || duration_is_digit(end[1]))) {
        end += 1 + strspn(end + 1, "0123456789");
    }
    return end;
}

/* Parses a series of numbers with units. Returns NULL on success, or a description of the error. */
static const char *duration_parts(const char *at, struct msy_duration *sum)
{
    const bool iso = *at == 'P';
    bool after_t = false;
    int first = YEAR;
    at += iso ? 1 : 0;
    do {
        if (iso && *at == 'T' && !after_t) {
            after_t = true;
            at++;
        }
        const char *number = at;
        at = duration_number_end(number, iso);
        const size_t len = (size_t)(at - number);
        const int unit = iso ? duration_iso_unit(&at, after_t) : duration_named_unit(&at, first);
        if (len == 0 || unit < first || unit == UNITS || *at == '.' /* As in 1h.30min. */) {
            return duration_malformed;
        }
        if (unit == MONTH && !(iso && strspn(number, "0") == len)) {
            return iso ? "has months, which vary in length: give days (P30D), or minutes as PT1M"
                       : "is ambiguous: write minutes as min, and months as days";
        }
        if (unit != MONTH && !duration_add(number, duration_unit_ms[unit], sum)) {
            return duration_too_long;
        }
        first = unit + 1;
        at += iso ? 0 : strspn(at, " ");
    } while (*at != '\0');
    return NULL;
}

meshsync_status msy_duration_parse(const char *text, uint64_t default_unit_ms,
                                   struct msy_duration *sum, meshsync_error *error)
{
    const char *end = duration_number_end(text, false);
    const char *wrong = NULL;
    *sum = (struct msy_duration){0};
    if (end == text || *end != '\0') {
        wrong = duration_parts(text, sum);
    } else if (default_unit_ms == 0) {
        wrong = strcmp(text, "0") == 0 ? NULL : "has no unit";
    } else if (default_unit_ms > DURATION_MS_MAX || !duration_add(text, default_unit_ms, sum)) {
        wrong = duration_too_long;
    }
    if (wrong == NULL) {
        return MESHSYNC_OK;
    }
    *sum = (struct msy_duration){0};
    return msy_fail(error, MESHSYNC_E_INVALID,
                    "\"%.64s\" %s; durations look like 90s, 15min, 1h30min, 30d or PT1H30M", text,
                    wrong);
}

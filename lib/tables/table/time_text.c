/* SPDX-License-Identifier: Apache-2.0 */
/* Implements temporal values in the proleptic Gregorian calendar, without leap seconds. */
#include "table/time_text.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/calendar.h"
#include "table/number.h"

enum { DAY_SECONDS = 86400, SECOND_NS = 1000000000 };

static const char time_has_zone[] = "it has a time zone; remove it";

struct time_value {
    int64_t seconds;
    int64_t ns; /* 0 to SECOND_NS - 1. */
    bool finer; /* The text had digits beyond nanoseconds. */
    bool zoned; /* The text had an offset or a Z. */
};

static int64_t time_modulo(int64_t a, int64_t b)
{
    return a % b + (a % b < 0 ? b : 0);
}

static bool time_is_duration(int32_t kind)
{
    return kind == MESHSYNC_KIND_DURATION || kind == MESHSYNC_KIND_DURATION_NS;
}

static int64_t time_unit_ns(int32_t kind)
{
    return kind == MESHSYNC_KIND_TIME_NS || kind == MESHSYNC_KIND_LOCAL_TIME_NS ||
                   kind == MESHSYNC_KIND_DURATION_NS
               ? 1
               : 1000;
}

static struct time_value time_split(int32_t kind, int64_t integer)
{
    if (kind == MESHSYNC_KIND_DATE) {
        return (struct time_value){.seconds = integer * DAY_SECONDS};
    }
    int64_t units = SECOND_NS / time_unit_ns(kind);
    return (struct time_value){.seconds = msy_floor_div(integer, units),
                               .ns = time_modulo(integer, units) * time_unit_ns(kind)};
}

static const char *time_join(struct time_value value, meshsync_cell *cell)
{
    int64_t unit_ns = time_unit_ns(cell->type.kind);
    if (cell->type.kind == MESHSYNC_KIND_DATE) {
        if (value.finer || value.ns != 0 || value.seconds % DAY_SECONDS != 0) {
            return "it has a time of day";
        }
        cell->integer = value.seconds / DAY_SECONDS;
    } else if (value.finer || value.ns % unit_ns != 0) {
        return "it would be rounded";
    } else {
        /* Borrow a second, so that the product of the earliest values does not overflow. */
        int64_t borrow = value.seconds < 0;
        if (__builtin_mul_overflow(value.seconds + borrow, SECOND_NS / unit_ns, &cell->integer) ||
            __builtin_add_overflow(cell->integer, (value.ns - borrow * SECOND_NS) / unit_ns,
                                   &cell->integer)) {
            return msy_out_of_range;
        }
    }
    return msy_integer_fits(cell->type.kind, cell->integer) ? NULL : msy_out_of_range;
}

const char *msy_time_convert(int32_t kind, int64_t integer, meshsync_cell *cell)
{
    if (!msy_kind_is_temporal(kind) ||
        time_is_duration(kind) != time_is_duration(cell->type.kind) ||
        (kind == MESHSYNC_KIND_TIME_OF_DAY) != (cell->type.kind == MESHSYNC_KIND_TIME_OF_DAY)) {
        return "";
    }
    if (msy_kind_is_local(kind) != msy_kind_is_local(cell->type.kind) &&
        kind != MESHSYNC_KIND_DATE && cell->type.kind != MESHSYNC_KIND_DATE) {
        return msy_kind_is_local(kind) ? "it has no time zone; give it one" : time_has_zone;
    }
    return msy_integer_fits(kind, integer) ? time_join(time_split(kind, integer), cell)
                                           : msy_out_of_range;
}

static bool time_skip(struct msy_cursor *text, char wanted)
{
    bool found = msy_cursor_left(text) > 0 && *text->at == (uint8_t)wanted;
    text->at += found;
    return found;
}

static bool time_at_digit(const struct msy_cursor *text)
{
    return msy_cursor_left(text) > 0 && *text->at >= '0' && *text->at <= '9';
}

/* Reads `least` to `most` digits. With fewer, or with a value above `max`, the cursor fails. */
static int64_t time_digits(struct msy_cursor *text, int least, int most, int64_t max)
{
    int64_t value = 0;
    int count = 0;
    for (; count < most && time_at_digit(text); count++) {
        value = value * 10 + (*text->at++ - '0');
    }
    text->failed = text->failed || count < least || value > max;
    return value;
}

static void time_parse_fraction(struct msy_cursor *text, struct time_value *value)
{
    if (time_skip(text, '.')) {
        text->failed = !time_at_digit(text);
        for (int64_t unit_ns = SECOND_NS / 10; time_at_digit(text); unit_ns /= 10) {
            int digit = *text->at++ - '0';
            value->ns += digit * unit_ns;
            value->finer = value->finer || (unit_ns == 0 && digit != 0);
        }
    }
}

static void time_parse_clock(struct msy_cursor *text, struct time_value *value)
{
    value->seconds += time_digits(text, 2, 2, 23) * 3600;
    text->failed = !time_skip(text, ':');
    value->seconds += time_digits(text, 2, 2, 59) * 60;
    if (time_skip(text, ':')) {
        value->seconds += time_digits(text, 2, 2, 59);
        time_parse_fraction(text, value);
    }
}

static void time_parse_instant(struct msy_cursor *text, struct time_value *value)
{
    bool minus = time_skip(text, '-');
    int64_t year = time_digits(text, 4, minus || time_skip(text, '+') ? 7 : 4, INT64_MAX);
    year = minus ? -year : year;
    text->failed = !time_skip(text, '-');
    int64_t month = time_digits(text, 2, 2, 12);
    text->failed = !time_skip(text, '-');
    int64_t day = time_digits(text, 2, 2, 31);
    if (text->failed || !msy_calendar_exists(year, month, day)) {
        text->failed = true;
        return;
    }
    value->seconds = msy_calendar_days(year, month, day) * DAY_SECONDS;
    if (!time_skip(text, 'T') && !time_skip(text, ' ')) {
        value->zoned = time_skip(text, 'Z'); /* As XML Schema and Java write a date in UTC. */
        return;
    }
    time_parse_clock(text, value);
    value->zoned = msy_cursor_left(text) > 0;
    minus = time_skip(text, '-');
    if (minus || time_skip(text, '+')) {
        int64_t offset = time_digits(text, 2, 2, 23) * 3600;
        if (time_skip(text, ':') || time_at_digit(text)) {
            offset += time_digits(text, 2, 2, 59) * 60;
        }
        value->seconds += minus ? offset : -offset;
    } else {
        (void)time_skip(text, 'Z');
    }
}

/* Reads [-]P[nD][T[nH][nM][n[.f]S]]. Months and years have no fixed length. */
static void time_parse_duration(struct msy_cursor *text, struct time_value *value)
{
    static const int32_t unit_seconds[] = {3600, 60, 1};
    enum { DIGITS_MAX = 13 }; /* The seconds of the longest duration. Days cannot overflow. */
    bool minus = time_skip(text, '-');
    text->failed = !time_skip(text, 'P') || msy_cursor_left(text) == 0;
    if (time_at_digit(text)) {
        value->seconds = time_digits(text, 1, DIGITS_MAX, INT64_MAX) * DAY_SECONDS;
        text->failed = !time_skip(text, 'D');
    }
    if (time_skip(text, 'T')) {
        int unit = 0;
        do {
            int64_t count = time_digits(text, 1, DIGITS_MAX, INT64_MAX);
            const uint8_t *whole_end = text->at;
            time_parse_fraction(text, value);
            unit = text->at != whole_end && unit < 2 ? 2 : unit;
            while (unit < 3 && !time_skip(text, "HMS"[unit])) {
                unit++;
            }
            text->failed = text->failed || unit == 3;
            value->seconds += text->failed ? 0 : count * unit_seconds[unit++];
        } while (msy_cursor_left(text) > 0);
    }
    if (minus) {
        value->seconds = -value->seconds - (value->ns != 0);
        value->ns = value->ns != 0 ? SECOND_NS - value->ns : 0;
    }
}

const char *msy_time_parse(meshsync_bytes text, meshsync_cell *cell)
{
    struct msy_cursor cursor;
    struct time_value value = {0};
    const char *expected = "expected a form such as 2026-07-01 or 2026-07-01T12:00:00Z";
    msy_cursor_init(&cursor, text.len > 0 ? text : msy_bytes(" ", 1));
    if (time_is_duration(cell->type.kind)) {
        expected = "expected a form such as PT1.5S or P1DT2H";
        time_parse_duration(&cursor, &value);
    } else if (cell->type.kind == MESHSYNC_KIND_TIME_OF_DAY) {
        expected = "expected a form such as 12:30:00";
        time_parse_clock(&cursor, &value);
        (void)time_skip(&cursor, 'Z');
    } else {
        time_parse_instant(&cursor, &value);
    }
    return cursor.failed || msy_cursor_left(&cursor) > 0       ? expected
           : value.zoned && msy_kind_is_local(cell->type.kind) ? time_has_zone
                                                               : time_join(value, cell);
}

static int time_format_date(int64_t days, char *out)
{
    const struct msy_calendar_date date = msy_calendar_date_of(days);
    const int year = date.year;
    const char *sign = year < 0 ? "-" : year > 9999 ? "+" : "";
    return snprintf(out, MSY_TIME_TEXT_BYTES, "%s%04d-%02d-%02d", sign, year < 0 ? -year : year,
                    date.month, date.day);
}

/* Appends a fraction of a second, dropping trailing zeros in groups of `group` digits. */
static size_t time_format_fraction(int64_t ns, size_t group, char *out, size_t len)
{
    if (ns != 0) {
        len += (size_t)snprintf(out + len, MSY_TIME_TEXT_BYTES - len, ".%09d", (int)ns);
        while (memcmp(out + len - group, "000", group) == 0) {
            len -= group;
        }
    }
    return len;
}

size_t msy_time_format(const meshsync_cell *cell, bool iso, char out[MSY_TIME_TEXT_BYTES])
{
    int32_t kind = cell->type.kind;
    size_t len = 0;
    if (time_is_duration(kind)) {
        bool minus = cell->integer < 0;
        struct time_value span = time_split(kind, minus ? -cell->integer : cell->integer);
        len = (size_t)snprintf(out, MSY_TIME_TEXT_BYTES, "%sPT%" PRId64, minus ? "-" : "",
                               span.seconds);
        len = time_format_fraction(span.ns, 1, out, len);
        out[len] = 'S';
        return len + 1;
    }
    struct time_value value = time_split(kind, cell->integer);
    int clock = (int)time_modulo(value.seconds, DAY_SECONDS);
    bool dated = kind != MESHSYNC_KIND_TIME_OF_DAY;
    if (dated) {
        len = (size_t)time_format_date(msy_floor_div(value.seconds, DAY_SECONDS), out);
        if (kind == MESHSYNC_KIND_DATE || (!iso && clock == 0 && value.ns == 0)) {
            return len;
        }
        out[len++] = iso ? 'T' : ' ';
    }
    len += (size_t)snprintf(out + len, MSY_TIME_TEXT_BYTES - len, "%02d:%02d:%02d", clock / 3600,
                            clock / 60 % 60, clock % 60);
    len = time_format_fraction(value.ns, 3, out, len);
    if (dated && iso && !msy_kind_is_local(kind)) {
        out[len++] = 'Z';
    }
    return len;
}

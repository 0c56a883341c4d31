/* SPDX-License-Identifier: Apache-2.0 */
/* Implements temporal values in the proleptic Gregorian calendar, without leap seconds. */
#include "table/time_text.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/calendar.h"
#include "base/date.h"
#include "table/number.h"

static const char time_has_zone[] = "it has a time zone; remove it";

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
    return msy_kind_has_nanoseconds(kind) ? 1 : 1000;
}

static struct msy_time_value time_split(int32_t kind, int64_t integer)
{
    if (kind == MESHSYNC_KIND_DATE) {
        return (struct msy_time_value){.seconds = integer * MSY_DAY_SECONDS};
    }
    int64_t units = MSY_SECOND_NS / time_unit_ns(kind);
    return (struct msy_time_value){.seconds = msy_floor_div(integer, units),
                                   .ns = time_modulo(integer, units) * time_unit_ns(kind),
                                   .zoned = true};
}

static const char *time_join(struct msy_time_value value, meshsync_cell *cell)
{
    int64_t unit_ns = time_unit_ns(cell->type.kind);
    if (!value.zoned &&
        (cell->type.kind == MESHSYNC_KIND_TIME || cell->type.kind == MESHSYNC_KIND_TIME_NS)) {
        cell->real = MSY_TIME_WITHOUT_OFFSET;
    }
    if (cell->type.kind == MESHSYNC_KIND_DATE) {
        if (value.finer || value.ns != 0 || value.seconds % MSY_DAY_SECONDS != 0) {
            return "it has a time of day";
        }
        cell->integer = value.seconds / MSY_DAY_SECONDS;
    } else if (value.finer || value.ns % unit_ns != 0) {
        return "it would be rounded";
    } else {
        /* Borrow a second, so that the product of the earliest values does not overflow. */
        int64_t borrow = value.seconds < 0;
        if (__builtin_mul_overflow(value.seconds + borrow, MSY_SECOND_NS / unit_ns,
                                   &cell->integer) ||
            __builtin_add_overflow(cell->integer, (value.ns - borrow * MSY_SECOND_NS) / unit_ns,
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

const char *msy_time_parse(meshsync_bytes text, meshsync_cell *cell)
{
    static const char *const expected[] = {
        [MSY_TIME_INSTANT] = "expected a form such as 2026-07-01 or 2026-07-01T12:00:00Z",
        [MSY_TIME_CLOCK] = "expected a form such as 12:30:00",
        [MSY_TIME_SPAN] = "expected a form such as PT1.5S or P1DT2H"};
    const int32_t kind = cell->type.kind;
    const enum msy_time_form form = time_is_duration(kind)              ? MSY_TIME_SPAN
                                    : kind == MESHSYNC_KIND_TIME_OF_DAY ? MSY_TIME_CLOCK
                                                                        : MSY_TIME_INSTANT;
    struct msy_time_value value;
    if (!msy_date_parse_strict((const char *)text.data, text.len, form, &value)) {
        return expected[form];
    }
    return value.zoned && msy_kind_is_local(kind) ? time_has_zone : time_join(value, cell);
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
        struct msy_time_value span = time_split(kind, minus ? -cell->integer : cell->integer);
        len = (size_t)snprintf(out, MSY_TIME_TEXT_BYTES, "%sPT%" PRId64, minus ? "-" : "",
                               span.seconds);
        len = time_format_fraction(span.ns, 1, out, len);
        out[len] = 'S';
        return len + 1;
    }
    struct msy_time_value value = time_split(kind, cell->integer);
    int clock = (int)time_modulo(value.seconds, MSY_DAY_SECONDS);
    bool dated = kind != MESHSYNC_KIND_TIME_OF_DAY;
    if (dated) {
        len = (size_t)time_format_date(msy_floor_div(value.seconds, MSY_DAY_SECONDS), out);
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

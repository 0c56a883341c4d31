/* SPDX-License-Identifier: Apache-2.0 */
/* Parses dates and times, for versions and for the cells of tables, and formats Unix times. */
#ifndef MSY_BASE_DATE_H
#define MSY_BASE_DATE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { MSY_DAY_MS = 24 * 60 * 60 * 1000, MSY_DATE_TEXT_BYTES = 32 };
enum { MSY_DAY_SECONDS = 24 * 60 * 60, MSY_SECOND_NS = 1000000000 };

/* The time since 1970 in UTC, the time since midnight, or a duration. */
struct msy_time_value {
    int64_t seconds;
    int64_t ns; /* 0 to MSY_SECOND_NS - 1. */
    bool finer; /* The text had digits beyond nanoseconds. */
    bool zoned; /* The text of an instant had an offset or a Z. */
};

enum msy_time_form {
    MSY_TIME_INSTANT, /* 2026-07-01, or 2026-07-01T12:30:05.25+02:00 */
    MSY_TIME_CLOCK,   /* 12:30:05.25 */
    MSY_TIME_SPAN     /* P1DT2H0.5S */
};

/* Parses the text of a cell, which need not be zero-terminated. Returns false for invalid text. */
bool msy_date_parse_strict(const char *text, size_t len, enum msy_time_form form,
                           struct msy_time_value *value);
/* Parses any format that meshsync_time_parse() documents. Returns false for invalid text. */
bool msy_date_parse(const char *text, uint64_t *ms);
/* Formats ms, rounded up to a whole second, in the form 2026-07-01T12:00:00Z. Returns out. */
const char *msy_date_format(uint64_t ms, char out[MSY_DATE_TEXT_BYTES]);
/* Reads a decimal fraction such as ".25" or ",5", and returns that fraction of unit_ms, rounded
 * down. If there is no fraction at *at, returns 0 and consumes nothing. */
uint64_t msy_date_fraction(const char **at, uint64_t unit_ms);

/* Returns true if the name of a time zone is empty, or a usual name of UTC. */
bool msy_zone_is_utc(const char *zone);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* Rewrites dates, times and durations, as people and spreadsheets write them, in ISO 8601. The
 * library then checks and converts the result. */
#ifndef READER_DATES_H
#define READER_DATES_H

#include <stdbool.h>
#include <stddef.h>

enum { DATE_TEXT_BYTES = 64 };

enum date_order { DATE_ORDER_UNKNOWN, DATE_ORDER_DMY, DATE_ORDER_MDY };

struct date_text {
    char iso[DATE_TEXT_BYTES]; /* A date and a time. The first 10 bytes are the date. */
    bool local;                /* True if the text was not already in ISO 8601. */
    bool has_clock;            /* True if the text has a time of day. */
    bool has_offset;           /* True if that time has an offset, or says that it is UTC. */
    bool midnight;             /* True if that time is absent, or 00:00 without an offset. */
    bool nanoseconds;          /* True if microseconds cannot hold the time. */
    bool short_year;           /* True if the year has two digits; it is read as 1969 to 2068. */
    bool ordered;              /* True if the result depends on the order of day and month. */
};

/* Each function returns false if the text has no known form. */
bool date_read(const char *text, size_t len, enum date_order order, struct date_text *date);
/* Reads a time of day such as "9:30 PM". */
bool clock_read(const char *text, size_t len, char iso[DATE_TEXT_BYTES]);
/* Reads a duration such as "36:00:00", "1 days 12:00:00" or "1.5s". */
bool duration_read(const char *text, size_t len, char iso[DATE_TEXT_BYTES]);

#endif

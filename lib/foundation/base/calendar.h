/* SPDX-License-Identifier: Apache-2.0 */
/* Converts between dates of the proleptic Gregorian calendar and days since 1970-01-01. */
#ifndef MSY_BASE_CALENDAR_H
#define MSY_BASE_CALENDAR_H

#include <stdbool.h>
#include <stdint.h>

struct msy_calendar_date {
    int year, month, day; /* Months and days count from 1. */
};

bool msy_calendar_exists(int64_t year, int64_t month, int64_t day);
/* A day beyond the end of the month continues into the following months. */
int64_t msy_calendar_days(int64_t year, int64_t month, int64_t day);
/* The resulting year must fit in an int. */
struct msy_calendar_date msy_calendar_date_of(int64_t days);

/* Divides by a positive number, and rounds down also before 1970. */
static inline int64_t msy_floor_div(int64_t a, int64_t b)
{
    return a / b - (a % b < 0);
}

#endif

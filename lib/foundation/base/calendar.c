/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the calendar. Years start in March here, so that the leap day is the last day.
 *
 * timegm() and gmtime_r() cannot replace this arithmetic. If TZ names a "right/" zone, glibc counts
 * leap seconds in both, so 2026-07-01 would be 27 seconds later on that node than on its peers.
 * They also take a global lock, and timegm() turns 30 February into a day of March. */
#include "base/calendar.h"

enum {
    CALENDAR_ERA_DAYS = 146097,  /* 400 years. */
    CALENDAR_EPOCH_DAYS = 719468 /* From 0000-03-01 to 1970-01-01. */
};

bool msy_calendar_exists(int64_t year, int64_t month, int64_t day)
{
    static const uint8_t days[] = {31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    const bool leap = month == 2 && year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
    return month >= 1 && month <= 12 && day >= 1 && day <= days[month - 1] + leap;
}

int64_t msy_calendar_days(int64_t year, int64_t month, int64_t day)
{
    year -= month <= 2;
    return year * 365 + msy_floor_div(year, 4) - msy_floor_div(year, 100) +
           msy_floor_div(year, 400) + (153 * ((month + 9) % 12) + 2) / 5 + day - 1 -
           CALENDAR_EPOCH_DAYS;
}

struct msy_calendar_date msy_calendar_date_of(int64_t days)
{
    const int64_t era = msy_floor_div(days + CALENDAR_EPOCH_DAYS, CALENDAR_ERA_DAYS);
    int day = (int)(days + CALENDAR_EPOCH_DAYS - era * CALENDAR_ERA_DAYS);
    const int year = (day - day / 1460 + day / 36524 - day / (CALENDAR_ERA_DAYS - 1)) / 365;
    day -= year * 365 + year / 4 - year / 100;
    const int month = (5 * day + 2) / 153;
    return (struct msy_calendar_date){(int)era * 400 + year + month / 10, (month + 2) % 12 + 1,
                                      day - (153 * month + 2) / 5 + 1};
}

/* SPDX-License-Identifier: Apache-2.0 */
/* The source that puts the time at a key at regular intervals. Its position is the time of the last
 * tick, in Unix milliseconds. See docs/guides/connectors.md. */
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/timerfd.h>
#include <time.h>

#include "drivers/common/driver.h"

/* A clock that is set back by up to a day repeats no tick. A position that is further ahead came
 * from a wrong clock, and would stop the schedule for as long. */
enum { SCHEDULE_AHEAD_MS_MAX = 24 * 3600 * 1000 };

#define SCHEDULE_DAY_MS INT64_C(86400000)

struct schedule {
    int64_t every_ms, offset_ms;
    const char *collection, *key;
    const char *zone; /* NULL for UTC. */
};

static struct driver driver;

/* The C library would silently take an unknown zone for UTC. */
static void schedule_use_zone(const char *zone)
{
    const char *folder = getenv("TZDIR");
    char setting[PATH_MAX];
    char magic[4];
    (void)snprintf(setting, sizeof setting, ":%s/%s",
                   folder != NULL ? folder : "/usr/share/zoneinfo", zone);
    FILE *file = fopen(setting + 1, "re");
    if (file == NULL || fread(magic, sizeof magic, 1, file) != 1 ||
        memcmp(magic, "TZif", sizeof magic) != 0) {
        driver_fail(DRIVER_FATAL,
                    "unknown timezone '%s'; give a name such as Europe/Berlin, and install tzdata",
                    zone);
    }
    (void)fclose(file);
    if (setenv("TZ", setting, 1) != 0) {
        driver_fail(DRIVER_RETRY, "out of memory");
    }
    tzset();
}

static struct schedule schedule_read(void)
{
    if (!driver.is_source) {
        driver_fail(DRIVER_FATAL, "schedule is a source: write [source %s]", driver.name);
    }
    if (driver_get(&driver, "every", NULL) == NULL) {
        driver_fail(DRIVER_FATAL, "the setting 'every' is required; for 02:30 each day, write "
                                  "every = 1d and offset = 2h30min");
    }
    const struct schedule schedule = {.every_ms = driver_get_ms(&driver, "every", 0),
                                      .offset_ms = driver_get_ms(&driver, "offset", 0),
                                      .zone = driver_get(&driver, "timezone", NULL),
                                      .collection = driver_get(&driver, "collection", "ticks"),
                                      .key = driver_get(&driver, "key", driver.name)};
    if (schedule.every_ms <= 0) {
        driver_fail(DRIVER_FATAL, "every must be greater than zero, such as 1h");
    }
    if (schedule.offset_ms >= schedule.every_ms) {
        driver_fail(DRIVER_FATAL, "offset must be less than every");
    }
    if (schedule.zone != NULL) {
        schedule_use_zone(schedule.zone);
        if (schedule.every_ms % SCHEDULE_DAY_MS != 0) {
            driver_fail(DRIVER_FATAL, "timezone needs an interval of whole days; remove it, or use "
                                      "one schedule for each time of day");
        }
    }
    driver.can_inspect = true;
    driver_settings_done(&driver);
    if (driver.inspect) {
        driver_finding(&driver, DRIVER_COPY, schedule.collection, NULL, "ticks, at the key %s",
                       schedule.key);
        driver_inspected(&driver);
    }
    return schedule;
}

static int64_t schedule_now_ms(void)
{
    struct timespec now = {.tv_sec = 0};
    (void)clock_gettime(CLOCK_REALTIME, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static int64_t schedule_zone_offset_ms(int64_t unix_ms)
{
    const time_t seconds = (time_t)(unix_ms / 1000);
    struct tm local;
    return localtime_r(&seconds, &local) != NULL ? (int64_t)local.tm_gmtoff * 1000 : 0;
}

/* Returns the Unix time of a tick. As in RFC 5545, a local time that occurs twice or never takes
 * the zone's offset from before the change. */
static int64_t schedule_tick_ms(const struct schedule *schedule, int64_t index)
{
    const int64_t local_ms = index * schedule->every_ms + schedule->offset_ms;
    if (schedule->zone == NULL) {
        return local_ms;
    }
    const int64_t before = schedule_zone_offset_ms(local_ms - SCHEDULE_DAY_MS);
    const int64_t after = schedule_zone_offset_ms(local_ms + SCHEDULE_DAY_MS);
    const bool changed = schedule_zone_offset_ms(local_ms - before) != before &&
                         schedule_zone_offset_ms(local_ms - after) == after;
    return local_ms - (changed ? after : before);
}

static void schedule_put(const struct schedule *schedule, int64_t tick_ms)
{
    const time_t seconds = (time_t)(tick_ms / 1000);
    struct tm utc;
    char text[32];
    if (gmtime_r(&seconds, &utc) == NULL || strftime(text, sizeof text, "%FT%T", &utc) == 0) {
        driver_fail(DRIVER_RETRY, "the system clock is out of range: correct it");
    }
    text_add_str(&driver.out, "{\"op\":\"put\",\"collection\":");
    text_add_quoted(&driver.out, span_of(schedule->collection));
    text_add_str(&driver.out, ",\"key\":");
    text_add_bytes(&driver.out, span_of(schedule->key));
    text_printf(&driver.out, ",\"value\":\"%s.%03dZ\"}", text, (int)(tick_ms % 1000));
    driver_end_line(&driver);
}

/* Waits for the acknowledgement, so that ticks also collapse while the store is full. Returns false
 * at the end of the input. */
static bool schedule_commit(int64_t position)
{
    char text[24];
    struct span ack;
    int64_t acknowledged = 0;
    (void)snprintf(text, sizeof text, "%" PRId64, position);
    driver_commit(&driver, text);
    while (driver_read_line(&driver, &ack)) {
        if (scan_int(scan_member(ack, "ack"), &acknowledged) && acknowledged == position) {
            return true;
        }
    }
    return false;
}

/* Unlike a timeout, the timer notices a suspend or a change of the clock. */
static bool schedule_sleep(int timer, int64_t until_ms)
{
    const struct itimerspec due = {
        .it_value = {.tv_sec = until_ms / 1000, .tv_nsec = until_ms % 1000 * 1000000}};
    struct pollfd fds[] = {{.fd = 0, .events = POLLIN}, {.fd = timer, .events = POLLIN}};
    if (timerfd_settime(timer, TFD_TIMER_ABSTIME | TFD_TIMER_CANCEL_ON_SET, &due, NULL) != 0 ||
        poll(fds, 2, -1) < 0) {
        if (errno != ECANCELED && errno != EINTR) {
            driver_fail(DRIVER_RETRY, "cannot wait for the next tick: %s", strerror(errno));
        }
    }
    return fds[0].revents == 0 || driver_fill(&driver);
}

int main(void)
{
    driver_start(&driver);
    const struct schedule schedule = schedule_read();
    const int timer = timerfd_create(CLOCK_REALTIME, TFD_CLOEXEC);
    int64_t last_ms = INT64_MAX;
    if (timer < 0) {
        driver_fail(DRIVER_RETRY, "cannot create a timer: %s", strerror(errno));
    }
    if (driver.position.data != NULL && !scan_int(driver.position, &last_ms)) {
        driver_fail(DRIVER_FATAL,
                    "the position is not a time: run 'meshnode connector resync source/%s'",
                    driver.name);
    }
    driver_ready(&driver);
    for (bool open = true; open;) {
        const int64_t now_ms = schedule_now_ms();
        int64_t index = now_ms / schedule.every_ms + 1;
        while (schedule_tick_ms(&schedule, index) > now_ms) {
            index--;
        }
        const int64_t tick_ms = schedule_tick_ms(&schedule, index);
        if (last_ms > now_ms + SCHEDULE_AHEAD_MS_MAX) {
            last_ms = now_ms; /* Storing the start shows later whether the first tick was missed. */
            open = schedule_commit(last_ms);
        } else if (tick_ms > last_ms) {
            last_ms = tick_ms;
            schedule_put(&schedule, tick_ms);
            open = schedule_commit(last_ms);
        } else {
            open = schedule_sleep(timer, schedule_tick_ms(&schedule, index + 1));
        }
    }
    return 0;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* The source that puts the time at a key at regular intervals. Its position is the time of the last
 * tick, in Unix milliseconds. See docs/guides/triggers.md. */
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/timerfd.h>
#include <time.h>

#include "drivers/common/driver.h"

/* A clock that is set back by up to a day repeats no tick. A position that is further ahead came
 * from a wrong clock, and would stop the schedule for as long. */
enum { SCHEDULE_AHEAD_MS_MAX = 24 * 3600 * 1000 };

struct schedule {
    int64_t every_ms, offset_ms;
    const char *collection, *key;
};

static struct driver driver;

static struct schedule schedule_read(void)
{
    if (!driver.is_source) {
        driver_fail(DRIVER_FATAL, "schedule is a source: write [source %s]", driver.name);
    }
    (void)driver_require(&driver, "every");
    const struct schedule schedule = {.every_ms = driver_get_ms(&driver, "every", 0),
                                      .offset_ms = driver_get_ms(&driver, "offset", 0),
                                      .collection = driver_get(&driver, "collection", "ticks"),
                                      .key = driver_get(&driver, "key", driver.name)};
    if (schedule.every_ms <= 0) {
        driver_fail(DRIVER_FATAL, "every must be greater than zero, such as 1h");
    }
    if (schedule.offset_ms >= schedule.every_ms) {
        driver_fail(DRIVER_FATAL, "offset must be less than every");
    }
    driver_settings_done(&driver);
    return schedule;
}

static int64_t schedule_now_ms(void)
{
    struct timespec now = {.tv_sec = 0};
    (void)clock_gettime(CLOCK_REALTIME, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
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
        const int64_t tick_ms =
            now_ms - (now_ms + schedule.every_ms - schedule.offset_ms) % schedule.every_ms;
        if (last_ms > now_ms + SCHEDULE_AHEAD_MS_MAX) {
            last_ms = now_ms; /* Storing the start shows later whether the first tick was missed. */
            open = schedule_commit(last_ms);
        } else if (tick_ms > last_ms) {
            last_ms = tick_ms;
            schedule_put(&schedule, tick_ms);
            open = schedule_commit(last_ms);
        } else {
            open = schedule_sleep(timer, tick_ms + schedule.every_ms);
        }
    }
    return 0;
}

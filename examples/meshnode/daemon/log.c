/* SPDX-License-Identifier: Apache-2.0 */
/* Formats the log of a running node as text or JSON. */
#include "daemon/log.h"

#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "daemon/daemon.h"
#include "escape.h"
#include "values/values.h"

/* The log belongs to the process, as standard error does. */
static atomic_bool log_json;
static atomic_int log_level = MESHSYNC_LOG_WARN;

static const char *const log_levels[] = {
    [MESHSYNC_LOG_ERROR] = "error",
    [MESHSYNC_LOG_WARN] = "warn",
    [MESHSYNC_LOG_INFO] = "info",
    [MESHSYNC_LOG_DEBUG] = "debug",
};

/* Each line is a single write, so lines do not
 * interleave. */
void log_write(int32_t level, const char *component, const char *message)
{
    bool known = level >= MESHSYNC_LOG_ERROR && level <= MESHSYNC_LOG_DEBUG;
    const char *level_name = known ? log_levels[level] : "debug";
    struct timespec now = {.tv_sec = 0};
    struct tm utc = {.tm_mday = 1};
    char when[64];
    (void)clock_gettime(CLOCK_REALTIME, &now);
    (void)gmtime_r(&now.tv_sec, &utc);
    if (strftime(when, sizeof when, "%Y-%m-%dT%H:%M:%S", &utc) == 0) {
        when[0] = '\0';
    }
    char *line = NULL;
    int len = -1;
    if (atomic_load(&log_json)) {
        json_t *object = json_object();
        char stamp[80];
        (void)snprintf(stamp, sizeof stamp, "%s.%03ldZ", when, now.tv_nsec / 1000000);
        bool good = json_put(object, "time", json_string(stamp)) &&
                    json_put(object, "level", json_string(level_name)) &&
                    json_put(object, "component", json_string(component)) &&
                    json_put(object, "message", json_of_bytes(meshsync_bytes_of(message)));
        char *text = good ? json_dumps(object, JSON_COMPACT) : NULL;
        len = text != NULL ? asprintf(&line, "%s\n", text) : -1;
        free(text);
        json_decref(object);
    } else {
        len = asprintf(&line, "%s.%03ldZ %-5s %s: %s\n", when, now.tv_nsec / 1000000, level_name,
                       component, message);
    }
    if (len > 0) {
        char *safe = escape_line(line);
        if (safe != NULL) {
            (void)io_write_all(STDERR_FILENO, safe, strlen(safe)); /* Best effort. */
        }
        free(safe);
        free(line);
    }
}

void log_set_json(bool json)
{
    atomic_store(&log_json, json);
}

void log_set_level(int32_t level)
{
    atomic_store(&log_level, level);
}

bool log_enabled(int32_t level)
{
    return level <= atomic_load(&log_level);
}

void log_from_library(void *user, int32_t level, const char *component, const char *message)
{
    (void)user;
    if (log_enabled(level)) {
        log_write(level, component, message);
    }
}

void daemon_log(int32_t level, const char *component, const char *format, ...)
{
    char message[1024];
    va_list list;
    if (!log_enabled(level)) {
        return;
    }
    va_start(list, format);
    (void)vsnprintf(message, sizeof message, format, list);
    va_end(list);
    log_write(level, component, message);
}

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
#include "output_queue.h"
#include "remedies.h"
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

static const char *const log_id_names[LOG_ID_COUNT] = {"space", "peer", "session", "version"};

int32_t log_level_of(const struct cli_args *args)
{
    const char *name = cli_text(args, CLI_OPT_LOG_LEVEL);
    if (name == NULL) {
        return cli_text_at(args, CLI_OPT_VERBOSE, 1) != NULL ? MESHSYNC_LOG_DEBUG
               : cli_given(args, CLI_OPT_VERBOSE)            ? MESHSYNC_LOG_INFO
                                                             : MESHSYNC_LOG_WARN;
    }
    for (int32_t level = MESHSYNC_LOG_ERROR; level <= MESHSYNC_LOG_DEBUG; level++) {
        if (strcasecmp(name, log_levels[level]) == 0) {
            return level;
        }
    }
    return strcasecmp(name, "warning") == 0 ? MESHSYNC_LOG_WARN : 0;
}

/* Returns the length of the label " NAME=" if text starts with it, or else 0. */
static size_t log_label_len(const char *text, size_t id)
{
    const size_t len = strlen(log_id_names[id]);
    return text[0] == ' ' && strncmp(text + 1, log_id_names[id], len) == 0 && text[len + 1] == '='
               ? len + 2
               : 0;
}

struct log_line {
    char time[64];
    const char *level;
    const char *component;
    char *message;
    const struct log_ids *ids;
};

static void log_print_json(const struct log_line *line, FILE *out)
{
    json_t *message = json_string(line->message);
    if (message == NULL) { /* It is not valid UTF-8. */
        char *escaped = escape_line(line->message);
        message = json_string(escaped);
        free(escaped);
    }
    json_t *object = json_pack("{s:s,s:s,s:s,s:o}", "time", line->time, "level", line->level,
                               "component", line->component, "message", message);
    for (size_t id = 0; id < LOG_ID_COUNT; id++) {
        if (line->ids->text[id].len > 0) {
            (void)json_object_set_new(object, log_id_names[id], json_of_bytes(line->ids->text[id]));
        }
    }
    (void)json_dumpf(object, out, JSON_COMPACT);
    json_decref(object);
}

static void log_print_text(const struct log_line *line, FILE *out)
{
    /* As in the library, text that looks like an id gets a ':' for its '='. */
    for (char *at = line->message; (at = strchr(at, ' ')) != NULL; at++) {
        for (size_t id = 0; id < LOG_ID_COUNT; id++) {
            const size_t len = log_label_len(at, id);
            if (len > 0) {
                at[len - 1] = ':';
            }
        }
    }
    (void)fprintf(out, "%s %-5s %s: %s", line->time, line->level, line->component, line->message);
    for (size_t id = 0; id < LOG_ID_COUNT; id++) {
        const meshsync_bytes text = line->ids->text[id];
        if (text.len > 0) {
            (void)fprintf(out, " %s=%.*s", log_id_names[id], (int)text.len,
                          (const char *)text.data);
        }
    }
}

/* Each line is a single write, so lines do not interleave. Failures have nowhere to be reported. */
void log_write_ids(int32_t level, const char *component, meshsync_bytes message,
                   const struct log_ids *ids)
{
    const bool known = level >= MESHSYNC_LOG_ERROR && level <= MESHSYNC_LOG_DEBUG;
    struct log_line line = {.level = known ? log_levels[level] : "debug",
                            .component = component,
                            .message =
                                remedies_restate(strndup((const char *)message.data, message.len)),
                            .ids = ids};
    struct timespec now = {.tv_sec = 0};
    struct tm utc = {.tm_mday = 1};
    (void)clock_gettime(CLOCK_REALTIME, &now);
    (void)gmtime_r(&now.tv_sec, &utc);
    size_t len = strftime(line.time, sizeof line.time, "%Y-%m-%dT%H:%M:%S", &utc);
    (void)snprintf(line.time + len, sizeof line.time - len, ".%03ldZ", now.tv_nsec / 1000000);
    char *text = NULL;
    FILE *out = line.message != NULL ? open_memstream(&text, &len) : NULL;
    if (out != NULL) {
        (atomic_load(&log_json) ? log_print_json : log_print_text)(&line, out);
        (void)fputc('\n', out);
        char *safe = fclose(out) == 0 && len > 1 ? escape_line(text) : NULL;
        if (safe != NULL) {
            (void)output_queue_write(STDERR_FILENO, safe, strlen(safe));
        }
        free(safe);
    }
    free(text);
    free(line.message);
}

void log_write(int32_t level, const char *component, const char *message)
{
    log_write_ids(level, component, meshsync_bytes_of(message), &(struct log_ids){0});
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
    struct log_ids ids = {0};
    meshsync_bytes text = meshsync_bytes_of(message);
    /* The library guarantees that only its own ids carry these labels. */
    for (size_t id = LOG_ID_COUNT; id-- > 0;) {
        const char *word = memrchr(message, ' ', text.len);
        const size_t label_len = word != NULL ? log_label_len(word, id) : 0;
        if (label_len > 0) {
            const size_t at = (size_t)(word - message);
            ids.text[id] = (meshsync_bytes){text.data + at + label_len, text.len - at - label_len};
            text.len = at;
        }
    }
    log_write_ids(level, component, text, &ids);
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

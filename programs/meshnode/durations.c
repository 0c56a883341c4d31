/* SPDX-License-Identifier: Apache-2.0 */
/* Parses and validates the durations and deadlines given in options. */
#include "durations.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

static uint64_t durations_now_ms(void)
{
    struct timespec now = {.tv_sec = 0};
    (void)clock_gettime(CLOCK_REALTIME, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

int read_span(struct cli_context *ctx, const char *name, const char *text, uint64_t *ms)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    if (meshsync_duration_parse(text, 0, ms, &error) != MESHSYNC_OK) {
        return cli_usage(ctx, "%s: %s", name, error.message);
    }
    return *ms > 0 ? CLI_EXIT_DONE
                   : cli_usage(ctx, "%s must be greater than zero, such as 15min or 30d", name);
}

int read_seconds(struct cli_context *ctx, const char *name, const char *text, uint64_t *ms)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    return meshsync_duration_parse(text, 1000, ms, &error) == MESHSYNC_OK
               ? CLI_EXIT_DONE
               : cli_usage(ctx, "%s: %s", name, error.message);
}

/* Returns true if a number could also be a date near the present, in the form YYYYMMDD or
 * YYYYDDD. */
static bool looks_like_date(const char *text, uint64_t now_ms)
{
    const size_t len = strlen(text);
    const uint64_t this_year = 1970 + now_ms / UINT64_C(31557600000);
    uint64_t number = 0;
    if ((len != 7 && len != 8) || !parse_u64(text, UINT64_MAX, &number)) {
        return false;
    }
    const uint64_t year = number / (len == 8 ? 10000 : 1000);
    const uint64_t month = len == 8 ? number / 100 % 100 : 1;
    const uint64_t day = number % (len == 8 ? 100 : 1000);
    return year + 10 >= this_year && year <= this_year + 100 && month >= 1 && month <= 12 &&
           day >= 1 && day <= (len == 8 ? 31 : 366);
}

/* Returns true if the text starts with a date YYYY-MM-DD that does not exist in the calendar. */
static bool starts_with_missing_date(const char *text)
{
    static const char form[] = "0000-00-00";
    char date[sizeof form] = "";
    uint64_t ms = 0;
    for (size_t i = 0; i < sizeof form - 1; i++) {
        if (form[i] == '-' ? text[i] != '-' : text[i] < '0' || text[i] > '9') {
            return false;
        }
        date[i] = text[i];
    }
    return strcmp(date, "1970") > 0 && meshsync_time_parse(date, &ms, NULL) != MESHSYNC_OK;
}

int read_deadline(struct cli_context *ctx, const char *name, const char *text, uint64_t *ms)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    const uint64_t now_ms = durations_now_ms();
    if (parse_is_unlimited(text)) {
        *ms = 0;
        return CLI_EXIT_DONE;
    }
    if (looks_like_date(text, now_ms)) {
        return cli_usage(ctx,
                         "%s: '%s' could be a date or a number of seconds: write %.4s-%.*s%s%s for "
                         "the date, or %ss for seconds",
                         name, text, text, text[7] != '\0' ? 2 : 0, text + 4,
                         text[7] != '\0' ? "-" : "", text + (text[7] != '\0' ? 6 : 4), text);
    }
    if (starts_with_missing_date(text)) {
        return cli_usage(ctx, "%s: the date %.10s does not exist: check the month and the day",
                         name, text);
    }
    if (meshsync_duration_parse(text, 1000, ms, &error) == MESHSYNC_OK) {
        if (*ms >= UINT64_C(1000000000) * 1000 && text[strspn(text, "0123456789.")] == '\0') {
            return cli_usage(ctx,
                             "%s: '%.80s' looks like a Unix time, but a plain number means seconds "
                             "from now; give a date, or 'time:' followed by Unix milliseconds",
                             name, text);
        }
        *ms += now_ms;
    } else if (meshsync_time_parse(text, ms, NULL) != MESHSYNC_OK) {
        return cli_usage(ctx, "%s: %s, and times like 2026-07-01T12:00Z", name, error.message);
    }
    return *ms > now_ms
               ? CLI_EXIT_DONE
               : cli_usage(ctx, "%s: '%.80s' is not in the future; give a later time or a duration",
                           name, text);
}

int read_past(struct cli_context *ctx, enum cli_option option, uint64_t now_ms, uint64_t *ms)
{
    const char *text = cli_text(&ctx->args, option);
    meshsync_error error = {.status = MESHSYNC_OK};
    uint64_t ago_ms = 0;
    if (text == NULL || meshsync_time_parse(text, ms, &error) == MESHSYNC_OK) {
        return CLI_EXIT_DONE;
    }
    /* A bare 0 could mean 1970 or now. */
    if (strcmp(text, "0") == 0 || meshsync_duration_parse(text, 0, &ago_ms, NULL) != MESHSYNC_OK) {
        return cli_usage(ctx, "--%s: %s; a duration such as 2h means that long ago",
                         cli_option_name(option), error.message);
    }
    *ms = ago_ms < now_ms ? now_ms - ago_ms : 0;
    return CLI_EXIT_DONE;
}

int read_past_text(struct cli_context *ctx, enum cli_option option, char time[32],
                   const char **text)
{
    uint64_t ms = 0;
    if (*text == NULL || meshsync_time_parse(*text, &ms, NULL) == MESHSYNC_OK) {
        return CLI_EXIT_DONE;
    }
    const int code = read_past(ctx, option, durations_now_ms(), &ms);
    (void)snprintf(time, 32, "time:%" PRIu64, ms);
    *text = time;
    return code;
}

int read_history(struct cli_context *ctx, enum cli_option option, uint64_t *ms)
{
    const char *text = cli_text(&ctx->args, option);
    *ms = 0;
    /* Not parse_is_unlimited(): "none" and "never" read as "keep no history", which is "live". */
    if (text == NULL || strcmp(text, "off") == 0) {
        return CLI_EXIT_DONE;
    }
    if (strcmp(text, "all") == 0 || strcmp(text, "live") == 0) {
        *ms = text[0] == 'a' ? MESHSYNC_HISTORY_ALL : MESHSYNC_HISTORY_LIVE;
        return CLI_EXIT_DONE;
    }
    return read_span(ctx, "--history", text, ms);
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "durations.h"

#include <string.h>
#include <time.h>

int read_span(struct cli_context *ctx, const char *name, const char *text, uint64_t *ms)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    if (meshsync_duration_parse(text, 0, ms, &error) != MESHSYNC_OK) {
        return cli_usage(ctx, "%s: %s", name, error.message);
    }
    return *ms > 0 ? CLI_EXIT_DONE
                   : cli_usage(ctx, "%s must be more than zero, such as 15min or 30d", name);
}

int read_seconds(struct cli_context *ctx, const char *name, const char *text, uint64_t *ms)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    return meshsync_duration_parse(text, 1000, ms, &error) == MESHSYNC_OK
               ? CLI_EXIT_DONE
               : cli_usage(ctx, "%s: %s", name, error.message);
}

int read_deadline(struct cli_context *ctx, const char *name, const char *text, uint64_t *ms)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    struct timespec now = {.tv_sec = 0};
    (void)clock_gettime(CLOCK_REALTIME, &now);
    const uint64_t now_ms = (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
    /* Durations come first: a bare number has always been seconds, even one like 20260701. */
    if (meshsync_duration_parse(text, 1000, ms, &error) == MESHSYNC_OK) {
        if (*ms >= UINT64_C(1000000000) * 1000 && text[strspn(text, "0123456789.")] == '\0') {
            return cli_usage(ctx,
                             "%s: '%.80s' looks like a Unix time, but a number is seconds from "
                             "now; give a date, or time: and Unix milliseconds",
                             name, text);
        }
        *ms += now_ms;
    } else if (meshsync_time_parse(text, ms, NULL) != MESHSYNC_OK) {
        return cli_usage(ctx, "%s: %s, and times like 2026-07-01T12:00Z", name, error.message);
    }
    return *ms > now_ms ? CLI_EXIT_DONE
                        : cli_usage(ctx, "%s: '%.80s' is not in the future", name, text);
}

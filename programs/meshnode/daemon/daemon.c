/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers for the services and commands of a running node. */
#include "daemon/daemon.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/error.h"
#include "values/values.h"

const struct settings *daemon_settings_hold(struct daemon *daemon)
{
    (void)pthread_mutex_lock(&daemon->settings_lock);
    struct settings *settings = daemon->settings;
    atomic_fetch_add(&settings->holders, 1);
    (void)pthread_mutex_unlock(&daemon->settings_lock);
    return settings;
}

void daemon_settings_release(const struct settings *settings)
{
    struct settings *own = (struct settings *)(uintptr_t)settings;
    if (own != NULL && atomic_fetch_sub(&own->holders, 1) == 1) {
        config_fini(&own->file);
        free(own);
    }
}

void daemon_context(struct daemon *daemon, struct cli_context *ctx)
{
    ctx->daemon = daemon;
    ctx->node = daemon->node;
    ctx->dir = daemon->dir;
    ctx->started_ms = daemon->started_ms;
    ctx->running = true;
}

meshsync_status daemon_fail(meshsync_error *error, meshsync_status status, const char *format, ...)
{
    va_list list;
    va_start(list, format);
    error->status = status;
    (void)vsnprintf(error->message, sizeof error->message, format, list);
    va_end(list);
    error->message[MSY_ERROR_REASON_AT] = MESHSYNC_REASON_NONE; /* The struct may be reused. */
    return status;
}

void daemon_print_address(struct daemon *daemon, const char *label, const char *key,
                          const char *address)
{
    struct cli_context *ctx = daemon->run;
    if (!ctx->json) {
        io_printf(&ctx->io, "%s %s\n", label, address);
    } else if (!json_line(ctx, json_pack("{s:s}", key, address))) {
        daemon_log(MESHSYNC_LOG_WARN, "node", "cannot print as JSON: %s %s", label, address);
    }
    if (ctx->running) { /* Until then, a failure must be able to discard the output. */
        io_flush(&ctx->io);
    }
}

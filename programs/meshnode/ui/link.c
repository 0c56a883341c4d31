/* SPDX-License-Identifier: Apache-2.0 */
/* The 'ui' command, which prints a link to the dashboard. The token is in the link's fragment,
 * which browsers do not send, so it stays out of the logs of proxies. */
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "audit/tokens.h"
#include "commands.h"
#include "http/server.h"
#include "values/values.h"

enum {
    UI_TOKEN_MS = 12 * 3600 * 1000, /* A working day. */
    UI_LINK_BYTES = 512             /* Enough for the longest host name and a token. */
};

static bool begins_with(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* Browsers refuse a wildcard address, and a certificate is usually valid only for a name. */
static void link_format(struct daemon *daemon, const char *url, const char *secret,
                        char link[UI_LINK_BYTES])
{
    const struct settings *settings = daemon_settings_hold(daemon);
    const bool secure = begins_with(url, "https:");
    const char *scheme = secure ? "https://" : "http://";
    const char *host = url + strlen(scheme);
    if (secure && settings->http.hosts.count > 0) {
        host = settings->http.hosts.items[0];
    } else if (begins_with(host, "0.0.0.0:") || begins_with(host, "[::]:")) {
        host = "localhost";
    }
    const size_t len = host[0] == '[' ? strcspn(host, "]") + 1 : strcspn(host, ":");
    (void)snprintf(link, UI_LINK_BYTES, "%s%.*s%s/#token=%s", scheme, (int)len, host,
                   strrchr(url, ':'), secret);
    daemon_settings_release(settings);
}

int cmd_ui(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    (void)argv;
    meshsync_error error = {.status = MESHSYNC_OK};
    struct token token = {
        .name = "ui-", .role = TOKEN_READ, .expires_ms = (uint64_t)time(NULL) * 1000 + UI_TOKEN_MS};
    char secret[TOKEN_SECRET_BYTES];
    char url[HTTP_URL_BYTES];
    char link[UI_LINK_BYTES];
    if (ctx->daemon == NULL || !http_server_url(url)) {
        return cli_fail(ctx, MESHSYNC_E_UNREACHABLE,
                        "the dashboard needs a running node with the HTTP API; use 'meshnode run "
                        "--http 8701', or set 'listen' under [http] and run 'meshnode reload'");
    }
    const meshsync_status status = token_create(ctx->node, &token, secret, &error);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    link_format(ctx->daemon, url, secret, link);
    if (!ctx->json) {
        io_printf(&ctx->io, "%s\n", link);
        return CLI_EXIT_DONE;
    }
    json_t *line = json_pack("{s:s,s:s,s:o}", "url", link, "name", token.name, "expires_ms",
                             json_of_u64(token.expires_ms));
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

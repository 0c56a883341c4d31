/* SPDX-License-Identifier: Apache-2.0 */
/* Replaces the HTTP server in a build with HTTP=0. */
#include <stdio.h>

#include "http/listener.h"
#include "http/server.h"

static const char disabled[] =
    "this meshnode has no HTTP server; install libmicrohttpd-dev, and build it without HTTP=0";

struct http_listener *http_listen_pages(const char *address, http_page_fn serve, void *user,
                                        char message[CLI_MESSAGE_BYTES_MAX])
{
    (void)address;
    (void)serve;
    (void)user;
    (void)snprintf(message, CLI_MESSAGE_BYTES_MAX, "%s", disabled);
    return NULL;
}

const char *http_listener_address(const struct http_listener *listener)
{
    (void)listener;
    return "";
}

void http_listener_close(struct http_listener *listener)
{
    (void)listener;
}

bool http_server_url(char url[HTTP_URL_BYTES])
{
    url[0] = '\0';
    return false;
}

bool http_is_request(const struct cli_context *ctx)
{
    (void)ctx;
    return false;
}

bool http_may_only_read(const struct cli_context *ctx)
{
    return http_is_request(ctx);
}

bool http_may_use_space(const struct cli_context *ctx, const char *name)
{
    (void)name;
    return !http_is_request(ctx);
}

bool http_has_condition(const struct cli_context *ctx)
{
    return http_is_request(ctx);
}

int http_check_condition(struct cli_context *ctx, const meshsync_entry *entry)
{
    (void)entry;
    return cli_fail(ctx, MESHSYNC_E_UNSUPPORTED, "%s", disabled);
}

int http_mark_commit(struct cli_context *ctx, meshsync_txn *txn, uint64_t ops)
{
    (void)ctx;
    (void)txn;
    (void)ops;
    return CLI_EXIT_DONE;
}

meshsync_bytes http_page_start(const struct cli_context *ctx, meshsync_bytes otherwise)
{
    (void)ctx;
    return otherwise;
}

bool http_page_takes(struct cli_context *ctx, meshsync_bytes path, uint32_t part)
{
    (void)path;
    (void)part;
    return !http_is_request(ctx);
}

static meshsync_status disabled_check(const struct settings *settings, meshsync_error *error)
{
    return settings->http.listen == NULL
               ? MESHSYNC_OK
               : daemon_fail(error, MESHSYNC_E_UNSUPPORTED, "%s", disabled);
}

const struct daemon_service http_service = {.check = disabled_check};

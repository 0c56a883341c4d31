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

static meshsync_status disabled_check(const struct settings *settings, meshsync_error *error)
{
    return settings->http.listen == NULL
               ? MESHSYNC_OK
               : daemon_fail(error, MESHSYNC_E_UNSUPPORTED, "%s", disabled);
}

const struct daemon_service http_service = {.check = disabled_check};

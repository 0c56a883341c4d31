/* SPDX-License-Identifier: Apache-2.0 */
/* Starts, reloads and stops the HTTP API. */
#include "http/server.h"

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "http/request.h"

enum {
    SERVER_DRAIN_MS_MAX = 2000, /* How long a stop waits for responses to be sent. */
    SERVER_DRAIN_STEP_MS = 5
};

static pthread_mutex_t url_lock = PTHREAD_MUTEX_INITIALIZER;
static char current_url[HTTP_URL_BYTES];

bool http_server_url(char url[HTTP_URL_BYTES])
{
    (void)pthread_mutex_lock(&url_lock);
    memcpy(url, current_url, HTTP_URL_BYTES);
    (void)pthread_mutex_unlock(&url_lock);
    return url[0] != '\0';
}

static meshsync_status server_check_sites(const struct settings_http *http, meshsync_error *error)
{
    for (size_t i = 0; i < http->hosts.count; i++) {
        if (http_host_length(http->hosts.items[i]) == 0) {
            return daemon_fail(error, MESHSYNC_E_INVALID,
                               "invalid entry '%.64s' in hosts: expected a name such as "
                               "mesh.example.com",
                               http->hosts.items[i]);
        }
    }
    for (size_t i = 0; i < http->origins.count; i++) {
        const char *host = strstr(http->origins.items[i], "://");
        if (host == NULL || http_host_length(host + strlen("://")) == 0) {
            return daemon_fail(error, MESHSYNC_E_INVALID,
                               "invalid entry '%.64s' in origins: expected SCHEME://HOST[:PORT], "
                               "without a path or wildcard",
                               http->origins.items[i]);
        }
    }
    return MESHSYNC_OK;
}

static meshsync_status server_check(const struct settings *settings, meshsync_error *error)
{
    const struct settings_http *http = &settings->http;
    char message[CLI_MESSAGE_BYTES_MAX];
    bool loopback = true;
    if (http->listen != NULL && (!http_address_check(http->listen, &loopback, message) ||
                                 !http_transport_check(http->cert.text, http->key.text, message))) {
        return daemon_fail(error, MESHSYNC_E_INVALID, "%s", message);
    }
    if (!loopback && http->cert.text == NULL && !http->plaintext) {
        return daemon_fail(error, MESHSYNC_E_INVALID,
                           "HTTP on %.64s would send tokens unencrypted; set cert_file and "
                           "key_file in [http], or 'plaintext = yes' behind a TLS proxy",
                           http->listen);
    }
    return server_check_sites(http, error);
}

static void server_close(struct http_server *server)
{
    if (server == NULL) {
        return;
    }
    server->stopping = true;
    for (int ms = 0; server->commands > 0 && ms < SERVER_DRAIN_MS_MAX; ms += SERVER_DRAIN_STEP_MS) {
        (void)poll(NULL, 0, SERVER_DRAIN_STEP_MS);
    }
    http_listener_close(server->listener);
    free(server->address);
    free(server->cert);
    free(server->key);
    free(server->openapi);
    free(server);
}

static bool server_copy(const char *text, char **copy)
{
    *copy = text != NULL ? strdup(text) : NULL;
    return text == NULL || *copy != NULL;
}

static bool server_same(const char *a, const char *b)
{
    return a == NULL || b == NULL ? a == b : strcmp(a, b) == 0;
}

static bool server_listens_on(const struct http_server *server, const char *text)
{
    union http_address bound;
    union http_address wanted;
    return server != NULL &&
           (strcmp(server->address, text) == 0 ||
            (http_address_parse(http_listener_address(server->listener), &bound) &&
             http_address_parse(text, &wanted) &&
             memcmp(&bound.v6, &wanted.v6, sizeof bound.v6) == 0));
}

static struct http_server *server_open(struct daemon *daemon, const struct settings_http *http,
                                       const struct http_listener *previous,
                                       char message[CLI_MESSAGE_BYTES_MAX])
{
    struct http_server *server = calloc(1, sizeof *server);
    (void)snprintf(message, CLI_MESSAGE_BYTES_MAX, "out of memory");
    if (server == NULL) {
        return NULL;
    }
    server->daemon = daemon;
    server->openapi = http_openapi();
    if (server->openapi != NULL && server_copy(http->listen, &server->address) &&
        server_copy(http->cert.text, &server->cert) && server_copy(http->key.text, &server->key)) {
        const struct http_handler handler = {request_begin, request_step, request_end,
                                             server,        server->cert, server->key};
        server->listener = http_listen(http->listen, previous, &handler, message);
    }
    if (server->listener == NULL) {
        server_close(server);
        return NULL;
    }
    return server;
}

static void server_replace(struct daemon *daemon, struct http_server *server)
{
    char url[HTTP_URL_BYTES] = "";
    server_close(daemon->http);
    daemon->http = server;
    if (server != NULL) {
        (void)snprintf(url, sizeof url, "%s://%s", server->cert != NULL ? "https" : "http",
                       http_listener_address(server->listener));
        daemon_print_address(daemon, "serving HTTP at", "http", url);
    }
    (void)pthread_mutex_lock(&url_lock);
    memcpy(current_url, url, sizeof url);
    (void)pthread_mutex_unlock(&url_lock);
}

/* Requests read the other settings themselves, so those change without closing a connection. */
static meshsync_status server_apply(struct daemon *daemon, const struct settings *settings,
                                    meshsync_error *error)
{
    const struct settings_http *http = &settings->http;
    const struct http_server *old = daemon->http;
    struct http_server *server = NULL;
    if (http->listen != NULL) {
        char message[CLI_MESSAGE_BYTES_MAX];
        const bool stays = server_listens_on(old, http->listen);
        if (stays && server_same(old->cert, http->cert.text) &&
            server_same(old->key, http->key.text)) {
            return MESHSYNC_OK;
        }
        server = server_open(daemon, http, stays ? old->listener : NULL, message);
        if (server == NULL) {
            return daemon_fail(error, MESHSYNC_E_RESOURCE, "HTTP: %s%s", message,
                               old != NULL ? ", or restart the node if the port is its own" : "");
        }
    }
    server_replace(daemon, server);
    return MESHSYNC_OK;
}

static void server_stop(struct daemon *daemon)
{
    server_replace(daemon, NULL);
}

const struct daemon_service http_service = {
    .check = server_check, .start = server_apply, .reload = server_apply, .stop = server_stop};

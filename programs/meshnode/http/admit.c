/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether a request may proceed, by its framing, host, origin, token and route. */
#include <string.h>

#include "http/gateway.h"

static const char *const header_names[HEADER_COUNT] = {
    [HEADER_HOST] = "Host",
    [HEADER_AUTHORIZATION] = "Authorization",
    [HEADER_ORIGIN] = "Origin",
    [HEADER_CONTENT_LENGTH] = "Content-Length",
    [HEADER_TRANSFER_ENCODING] = "Transfer-Encoding",
    [HEADER_CONTENT_TYPE] = "Content-Type",
    [HEADER_CONTENT_ENCODING] = "Content-Encoding",
    [HEADER_CONTENT_RANGE] = "Content-Range",
    [HEADER_EXPECT] = "Expect",
    [HEADER_IF_MATCH] = "If-Match",
    [HEADER_IF_NONE_MATCH] = "If-None-Match",
    [HEADER_RANGE] = "Range",
    [HEADER_IF_RANGE] = "If-Range",
    [HEADER_LAST_EVENT_ID] = "Last-Event-ID",
    [HEADER_IDEMPOTENCY_KEY] = "Idempotency-Key",
};

static enum MHD_Result admit_header(void *user, enum MHD_ValueKind kind, const char *name,
                                    const char *value)
{
    struct request *request = user;
    (void)kind;
    if (value == NULL || strpbrk(name, " \t\r") != NULL || strchr(value, '\r') != NULL) {
        (void)request_refuse(request, 400, "a header is malformed; expected 'Name: value'");
        return MHD_NO;
    }
    for (size_t i = 0; i < HEADER_COUNT; i++) {
        if (strcasecmp(name, header_names[i]) != 0) {
            continue;
        }
        if (request->headers[i] != NULL) {
            (void)request_refuse(request, 400, "%s is repeated; send it once", header_names[i]);
            return MHD_NO;
        }
        /* The library keeps trailing white space in its buffer. It has already read the framing
         * headers, so those must stay as they are. */
        char *end = strchr(value, '\0');
        while (i != HEADER_CONTENT_LENGTH && i != HEADER_TRANSFER_ENCODING && end > value &&
               (end[-1] == ' ' || end[-1] == '\t')) {
            *--end = '\0';
        }
        request->headers[i] = value;
        break;
    }
    return MHD_YES;
}

/* Refuses whatever a proxy might split into requests differently. */
static bool admit_framing(struct request *request, const struct http_call *call)
{
    (void)mhd.get_connection_values(request->connection, MHD_HEADER_KIND, admit_header, request);
    if (request->code != CLI_EXIT_DONE) {
        return false;
    }
    if (call->target_bytes > strlen(request->text)) {
        return request_refuse(request, 400, "the URL contains a zero byte; write it as %%00");
    }
    const char *coding = request->headers[HEADER_TRANSFER_ENCODING];
    if (mhd.get_connection_info(request->connection, MHD_CONNECTION_INFO_REQUEST_HEADER_SIZE)
            ->header_size > HTTP_HEADERS_BYTES_MAX) {
        return request_refuse(request, 431, "the URL and headers exceed 16 KiB; shorten them");
    }
    if (coding != NULL &&
        (request->headers[HEADER_CONTENT_LENGTH] != NULL || strcasecmp(coding, "chunked") != 0 ||
         strcmp(call->version, "HTTP/1.0") == 0)) {
        return request_refuse(request, 400,
                              "the length of the body is ambiguous; send either Content-Length or "
                              "'Transfer-Encoding: chunked'");
    }
    return true;
}

static bool admit_listed(const struct settings_list *list, const char *text, size_t len)
{
    for (size_t i = 0; i < list->count; i++) {
        if (strlen(list->items[i]) == len && strncasecmp(list->items[i], text, len) == 0) {
            return true;
        }
    }
    return false;
}

static bool admit_origin_is(const char *origin, const char *scheme, const char *host)
{
    return strncmp(origin, scheme, strlen(scheme)) == 0 &&
           strcasecmp(origin + strlen(scheme), host) == 0;
}

static bool admit_site(struct request *request, const struct settings_http *settings)
{
    const char *host = request->headers[HEADER_HOST];
    const char *origin = request->headers[HEADER_ORIGIN];
    const size_t len = host != NULL ? http_host_length(host) : 0;
    if (len == 0) {
        return request_refuse(request, 400, "the Host header is missing or malformed");
    }
    if (!http_host_is_literal(host, len) && !admit_listed(&settings->hosts, host, len) &&
        !admit_listed(&settings->hosts, host, strlen(host))) {
        return request_refuse(
            request, 403, "the host '%.100s' is not allowed; add it to 'hosts' in [http]", host);
    }
    if (origin == NULL) {
        return true;
    }
    request->cross_origin = admit_listed(&settings->origins, origin, strlen(origin));
    /* Behind a proxy that ends TLS, a plain server's own origin starts with https. */
    return request->cross_origin || admit_origin_is(origin, "https://", host) ||
           (request->server->cert == NULL && admit_origin_is(origin, "http://", host)) ||
           request_refuse(request, 403,
                          "the origin '%.100s' is not allowed; add it to 'origins' in [http]",
                          origin);
}

bool request_authenticate(struct request *request)
{
    struct token token = {.name = ""};
    const meshsync_status status = token_check(request->ctx.node, request->token_hash, &token);
    if (request->token.name[0] == '\0') {
        request->token = token;
    }
    if (token.orphaned ||
        (status == MESHSYNC_OK && strcmp(token.space, request->token.space) != 0)) {
        return request_refuse(request, 401,
                              "the token's space was erased from this node; create a token with "
                              "'meshnode token create'");
    }
    if (status == MESHSYNC_E_AUTH && token.suspended) {
        return request_refuse(request, 401,
                              "a restore has suspended the token; run 'meshnode token enable %s'",
                              token.name);
    }
    if (status == MESHSYNC_E_AUTH) {
        return request_refuse(
            request, 401, "the token %s; create one with 'meshnode token create%s'",
            token.name[0] != '\0' ? "has expired" : "is unknown to this node, or was revoked",
            request->route == &gateway_s3.route ? " --s3" : "");
    }
    return status == MESHSYNC_OK || request_check(request, cli_error(&request->ctx, status, NULL));
}

/* Consults only the token, so that the answer says nothing about other spaces. */
static bool admit_rights(struct request *request)
{
    const struct token *token = &request->token;
    const struct http_target *target = &request->target;
    if (token->role < request->route->role) {
        return request_refuse(request, 403, "this token has the role %s; use one with the role %s",
                              token_role_name(token->role), token_role_name(request->route->role));
    }
    if ((request->route->flags & ROUTE_QUERY) != 0 &&
        http_text_is(target->segments[2], HTTP_ANY_SPACE)) {
        return true; /* See arguments_of_query(). */
    }
    return token->space[0] == '\0' ||
           (target->segments_count > 2 ? http_text_is(target->segments[2], token->space)
                                       : http_text_is(target->segments[1], "spaces")) ||
           request_refuse(request, 403,
                          "this token is limited to the space '%s'; use a route of that space",
                          token->space);
}

const char *request_header(const struct request *request, const char *name)
{
    return mhd.lookup_connection_value(request->connection, MHD_HEADER_KIND, name);
}

bool request_admit_bearer(struct request *request)
{
    const char *header = request->headers[HEADER_AUTHORIZATION];
    if (header == NULL || strncasecmp(header, "Bearer ", strlen("Bearer ")) != 0) {
        return request_refuse(
            request, 401, "a token is required; create one with 'meshnode token create', and %s",
            request->gateway != NULL ? "set HF_TOKEN to it"
                                     : "send it as 'Authorization: Bearer TOKEN'");
    }
    header += strlen("Bearer ");
    request->secret = header + strspn(header, " ");
    token_hash(request->secret, request->token_hash);
    return request_authenticate(request);
}

static bool admit_connection(struct request *request)
{
    request->closes =
        !connection_admit(http_connection_entry(request->connection), request->token.name);
    return !request->closes ||
           request_refuse(request, 503, "the node has %d connections; close some, or try again",
                          HTTP_CONNECTIONS_MAX);
}

static bool admit_api(struct request *request, bool is_link)
{
    bool known = false;
    for (const struct http_route *route = http_routes;
         route->method != NULL && request->route == NULL; route++) {
        if (http_route_matches(route, &request->target)) {
            known = true;
            request->route = strcmp(route->method, request->method) == 0 ? route : NULL;
        }
    }
    if (!(is_link ? request_authenticate(request) : request_admit_bearer(request)) ||
        !admit_connection(request)) {
        return false;
    }
    if (request->route == NULL) {
        char methods[64];
        return known ? request_refuse(request, 405, "this path has no such method; use %s",
                                      respond_methods(request, methods))
                     : request_refuse(
                           request, 404,
                           "there is no route with this path; /openapi.json lists the routes");
    }
    request->flags = request->route->flags;
    return admit_rights(request);
}

bool request_admit(struct request *request, const struct http_call *call)
{
    request->closes = !admit_framing(request, call);
    if (request->closes || !gateway_select(request)) {
        return false;
    }
    const struct settings *settings = daemon_settings_hold(request->server->daemon);
    const bool allowed = admit_site(request, &settings->http);
    daemon_settings_release(settings);
    if (!allowed || (request->cross_origin && strcmp(request->method, "OPTIONS") == 0)) {
        return allowed;
    }
    if (request->gateway != NULL) {
        request->route = &request->gateway->protocol->route;
        request->flags = request->route->flags;
        return request->gateway->protocol->admit(request) && admit_connection(request);
    }
    const bool is_link = strcmp(request->method, "GET") == 0 &&
                         strncmp(request->sent, "/download/", strlen("/download/")) == 0;
    if (is_link && !download_link_open(request, request->sent + strlen("/download/"))) {
        return false;
    }
    if (request->text[0] == '/' && strncmp(request->text, "/v1/", strlen("/v1/")) != 0) {
        return strcmp(request->method, "GET") == 0 ||
               request_refuse(request, 405, "pages can only be read; the API is under /v1/");
    }
    const char *problem = http_target_parse(request->text, &request->target);
    return problem == NULL ? admit_api(request, is_link)
                           : request_refuse(request, 400, "%s", problem);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Builds responses from the output and the errors of commands, and serves the pages. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "http/gateway.h"
#include "ml/rules.h"
#include "ui/assets.h"

enum { RESPOND_WARNING_BYTES_MAX = 1024 /* Proxies limit the size of headers. */ };

bool respond_add(struct MHD_Response *response, const char *const *headers)
{
    for (; headers[0] != NULL; headers += 2) {
        if (headers[1] != NULL && !mhd.add_response_header(response, headers[0], headers[1])) {
            return false;
        }
    }
    return true;
}

bool respond(struct request *request, unsigned status, struct MHD_Response *response,
             const char *const *headers)
{
    const char *const common[] = {
        "X-Content-Type-Options",
        "nosniff",
        "Cache-Control",
        "no-store",
        "WWW-Authenticate",
        status == 401 ? "Bearer" : NULL,
        "Retry-After",
        status == 503 ? "1" : NULL,
        "Content-Range",
        status == 206 || status == 416 ? download_content_range(request->download) : NULL,
        NULL};
    const char *const cors[] = {"Access-Control-Allow-Origin",
                                request->headers[HEADER_ORIGIN],
                                "Access-Control-Expose-Headers",
                                "*",
                                "Vary",
                                "Origin",
                                NULL};
    request->status = status;
    request_record(request);
    const bool good = response != NULL && respond_add(response, headers) &&
                      respond_add(response, common) &&
                      (!request->cross_origin || respond_add(response, cors)) &&
                      mhd.queue_response(request->connection, status, response);
    mhd.destroy_response(response);
    return good;
}

/* The bytes must stay valid until the request ends. */
static struct MHD_Response *response_of(const void *data, size_t len)
{
    return mhd.create_response_from_buffer(len, (void *)(uintptr_t)data, MHD_RESPMEM_PERSISTENT);
}

bool respond_output(struct request *request, unsigned status, const char *const *headers)
{
    io_flush(&request->ctx.io);
    return !request->ctx.io.broken &&
           respond(request, status, response_of(request->out.data, request->out.len), headers);
}

bool respond_page(struct request *request)
{
    static const char *const preflight[] = {
        "Access-Control-Allow-Methods",
        "GET, HEAD, PUT, POST, DELETE",
        "Access-Control-Allow-Headers",
        "Authorization, *", /* The wildcard omits Authorization. */
        "Access-Control-Max-Age",
        "600",
        NULL};
    if (strcmp(request->method, "OPTIONS") == 0) {
        return respond(request, 204, response_of("", 0), preflight);
    }
    request->text[strcspn(request->text, "?")] = '\0';
    if (strcmp(request->text, "/openapi.json") == 0) {
        const char *text = request->server->openapi;
        return respond(request, 200, response_of(text, strlen(text)),
                       (const char *[]){"Content-Type", "application/json", NULL});
    }
    const struct ui_asset *asset = ui_asset_find(request->text);
    if (asset == NULL) {
        (void)request_refuse(request, 404, "there is no such page; /openapi.json lists the routes");
        return respond_result(request);
    }
    const char *policy = UI_CONTENT_POLICY;
    return respond(request, 200, response_of(asset->bytes, asset->len),
                   (const char *[]){"Content-Type", asset->type, "Content-Security-Policy", policy,
                                    "Referrer-Policy", "no-referrer", NULL});
}

unsigned respond_status(const struct request *request)
{
    if (request->refusal != 0) {
        return request->refusal;
    }
    switch (request->ctx.status) {
    case MESHSYNC_E_INVALID: /* A context of another node is a failed condition, not a mistake. */
        return request->ctx.reason == MESHSYNC_REASON_FOREIGN_CONTEXT ? 412 : 400;
    case MESHSYNC_E_TYPE:
    case MESHSYNC_E_UNSUPPORTED: return 400;
    case MESHSYNC_E_REFUSED: return rules_refused(request->ctx.reason) ? 400 : 403;
    case MESHSYNC_E_READ_ONLY: return 403;
    case MESHSYNC_E_NOT_FOUND: return 404;
    case MESHSYNC_E_EXISTS:
    case MESHSYNC_E_STATE: return 409;
    case MESHSYNC_E_FORGOTTEN: return 410;
    case MESHSYNC_E_CONFLICT: return 412;
    case MESHSYNC_E_LIMIT: return 413;
    case MESHSYNC_E_BUSY:
    case MESHSYNC_E_CANCELLED:
    case MESHSYNC_E_CLOCK:
    case MESHSYNC_E_EXPIRED:
    case MESHSYNC_E_NO_MEMORY:
    case MESHSYNC_E_RESOURCE:
    case MESHSYNC_E_UNREACHABLE: return 503;
    case MESHSYNC_E_TIMEOUT: return 504;
    case MESHSYNC_E_DISK_FULL:
    case MESHSYNC_E_STORE_FULL: return 507;
    default: return 500;
    }
}

const char *respond_methods(const struct request *request, char text[64])
{
    char *end = text;
    for (const struct http_route *route = http_routes; route->method != NULL; route++) {
        if (http_route_matches(route, &request->target)) {
            end = stpcpy(stpcpy(end, end != text ? ", " : ""),
                         strcmp(route->method, "GET") == 0 ? "GET, HEAD" : route->method);
        }
    }
    return end != text ? text : "GET, HEAD";
}

static bool respond_error(struct request *request)
{
    if (request->err.len == 0) {
        return false;
    }
    char methods[64];
    const unsigned status = respond_status(request);
    /* The first line is the cause. An interrupted command may have added its own error. */
    const size_t len = strcspn(request->err.data, "\n");
    if (status == 500) {
        daemon_log(MESHSYNC_LOG_ERROR, "http", "a request failed: %s",
                   meshsync_strerror(request->ctx.status));
    }
    if (request->gateway != NULL) {
        return gateway_respond_error(request);
    }
    return respond(request, status, response_of(request->err.data, len + (len < request->err.len)),
                   (const char *[]){"Content-Type", "application/json", "Allow",
                                    status == 405 ? respond_methods(request, methods) : NULL,
                                    NULL});
}

/* Returns the message of the first warning or error as a JSON string in ASCII, or NULL. The caller
 * frees it. */
static char *respond_warning(const struct request *request)
{
    if (request->err.len == 0) {
        return NULL;
    }
    json_t *line = json_loads(request->err.data, JSON_DISABLE_EOF_CHECK, NULL);
    const json_t *report = json_object_iter_value(json_object_iter(line));
    char *text =
        json_dumps(json_object_get(report, "message"), JSON_ENCODE_ANY | JSON_ENSURE_ASCII);
    json_decref(line);
    if (text != NULL && strlen(text) > RESPOND_WARNING_BYTES_MAX) {
        /* No escape sequence contains a space. */
        char *end = memrchr(text, ' ', RESPOND_WARNING_BYTES_MAX - sizeof " ...\"");
        memcpy(end != NULL ? end : text + 1, " ...\"", sizeof " ...\"");
    }
    return text;
}

unsigned respond_condition(struct request *request)
{
    const char *match = request->headers[HEADER_IF_MATCH];
    const char *none = request->headers[HEADER_IF_NONE_MATCH];
    const char *tag = request->etag != NULL ? request->etag : "";
    if (match != NULL && !http_etag_listed(match, tag)) {
        (void)request_refuse(
            request, 412, "the value has changed, or the ETag is from another node; read it again");
        return 412;
    }
    return none != NULL && http_etag_listed(none, tag) ? 304 : 200;
}

static ssize_t respond_more(void *user, uint64_t position, char *data, size_t len)
{
    struct request *request = user;
    const ssize_t got = channel_read(&request->channel, data, len);
    (void)position;
    http_connection_touch(request->connection);
    return got > 0    ? got
           : got == 0 ? MHD_CONTENT_READER_END_OF_STREAM
                      : MHD_CONTENT_READER_END_WITH_ERROR;
}

bool respond_result(struct request *request)
{
    struct cli_context *ctx = &request->ctx;
    idempotency_end(request);
    /* Without a charset, some clients decode these as Latin-1. */
    const char *type = (request->flags & ROUTE_EVENTS) != 0 ? "text/event-stream; charset=utf-8"
                       : (request->flags & ROUTE_LIST) != 0 && request->page.size == 0
                           ? "application/x-ndjson; charset=utf-8"
                           : "application/json";
    if (request->threaded) {
        /* Version 0.9.75 sends a final chunk even for HEAD, which would corrupt the next reply. */
        return respond(request, 200,
                       mhd.create_response_from_callback(MHD_SIZE_UNKNOWN, IO_BUFFER_BYTES,
                                                         respond_more, request, NULL),
                       (const char *[]){"Content-Type", type, "X-Accel-Buffering", "no",
                                        "Connection", request->head ? "close" : NULL, NULL});
    }
    unsigned status = 200;
    if (request->code != CLI_EXIT_DONE) {
        if (ctx->version.len == 0 || request->route->role != TOKEN_WRITE) {
            return respond_error(request);
        }
        char version[2 * MESHSYNC_TOKEN_BYTES_MAX]; /* Only the wait for peers has failed. */
        meshsync_token_format(&ctx->version, version);
        io_discard(&ctx->io);
        io_printf(&ctx->io, "{\"version\":\"%s\"}\n", version);
        status = 202;
    } else if ((request->flags & ROUTE_CONDITION) != 0 && request->route->role == TOKEN_READ) {
        status = respond_condition(request);
    }
    if (status == 412) {
        return respond_error(request);
    }
    if (ctx->io.flushed) {
        io_flush(&ctx->io);
    }
    char *warning = respond_warning(request);
    const bool good = !ctx->io.broken &&
                      respond(request, status,
                              ctx->io.flushed ? response_of(request->out.data, request->out.len)
                                              : response_of(ctx->io.buffer, ctx->io.buffer_len),
                              (const char *[]){"Content-Type", type, "ETag", request->etag,
                                               "Meshsync-Warning", warning, "Idempotent-Replayed",
                                               request->replayed ? "true" : NULL, NULL});
    free(warning);
    return good;
}

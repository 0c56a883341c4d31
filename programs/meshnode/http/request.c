/* SPDX-License-Identifier: Apache-2.0 */
/* Takes a request through its stages, receives its body, and records its outcome. */
#include "http/request.h"

#include <netdb.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "audit/audit.h"
#include "http/gateway.h"
#include "metrics/metrics.h"

enum {
    /* A refused body is read up to this size, because most clients would otherwise see a reset
     * connection instead of the error. */
    REQUEST_DISCARD_BYTES_MAX = 64 << 20,
    REQUEST_FORWARD_BYTES = 256 << 10, /* Each handover to the command wakes two threads. */
    REQUEST_CLIENT_GONE = 499          /* Only for records, as in nginx. */
};

static uint64_t monotonic_us(void)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

bool http_buffer_append(struct http_buffer *buffer, const void *data, size_t len)
{
    if (buffer->len + len >= buffer->capacity) {
        const size_t capacity = buffer->len + buffer->len / 2 + len + 1;
        char *more = realloc(buffer->data, capacity);
        if (more == NULL) {
            return false;
        }
        buffer->data = more;
        buffer->capacity = capacity;
    }
    memcpy(buffer->data + buffer->len, data, len);
    buffer->len += len;
    buffer->data[buffer->len] = '\0';
    return true;
}

bool request_check(struct request *request, int code)
{
    request->code = code;
    return code == CLI_EXIT_DONE;
}

void request_clear_error(struct request *request)
{
    request->ctx.status = MESHSYNC_OK;
    request->code = CLI_EXIT_DONE;
    request->refusal = 0;
    request->err.len = 0;
}

static meshsync_status request_status_of(unsigned status)
{
    switch (status) {
    case 401: return MESHSYNC_E_AUTH;
    case 403: return MESHSYNC_E_REFUSED;
    case 404: return MESHSYNC_E_NOT_FOUND;
    case 412: return MESHSYNC_E_CONFLICT;
    case 413:
    case 431: return MESHSYNC_E_LIMIT;
    case 503: return MESHSYNC_E_BUSY;
    default: return MESHSYNC_E_INVALID;
    }
}

bool request_refuse(struct request *request, unsigned status, const char *format, ...)
{
    char message[2 * CLI_MESSAGE_BYTES_MAX];
    va_list list;
    va_start(list, format);
    (void)vsnprintf(message, sizeof message, format, list);
    va_end(list);
    request->refusal = status;
    request->err.len = 0;
    request->code = cli_error_token(&request->ctx, request_status_of(status), message, NULL);
    return false;
}

void *request_begin(void *server, const char *target)
{
    const size_t bytes = strlen(target) + 1;
    struct request *request = calloc(1, sizeof *request + 2 * bytes);
    if (request == NULL) {
        return NULL;
    }
    memcpy(request->text, target, bytes);
    request->sent = memcpy(request->text + bytes, target, bytes);
    request->server = server;
    request->channel = (struct channel)CHANNEL_INITIALIZER;
    daemon_context(request->server->daemon, &request->ctx);
    request->ctx.json = true;
    request->ctx.filter = request_filter;
    request->ctx.args.argv = request->argv;
    if (!io_init(&request->ctx.io, &request_io_ops, request)) {
        free(request);
        return NULL;
    }
    return request;
}

/* Checks that the route takes a body of this size. */
static bool request_body_fits(struct request *request, uint64_t bytes)
{
    if ((request->flags & ROUTE_BODY) == 0) {
        return bytes == 0 ||
               request_refuse(request, 400, "this route takes no body; use query parameters");
    }
    if ((request->flags & ROUTE_FILE) != 0) {
        return true;
    }
    if (bytes > MESHSYNC_VALUE_BYTES_MAX && http_route_has_key(request->route)) {
        return request_refuse(request, 413, "the value exceeds 4 MiB; store it under files/");
    }
    return bytes <= HTTP_BODY_BYTES_MAX ||
           request_refuse(request, 413, "the body exceeds 16 MiB; send it as several requests");
}

static bool request_has_failed(const struct request *request)
{
    return !request->threaded && request->code != CLI_EXIT_DONE;
}

/* An upload's command may fail because the first attempt succeeded. Only the body can tell. */
static bool request_may_replay(const struct request *request)
{
    return request->idempotency != NULL && request->refusal == 0;
}

static bool request_on_headers(struct request *request, const struct http_call *call)
{
    request->connection = call->connection;
    request->fd =
        mhd.get_connection_info(call->connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
    request->begin_us = monotonic_us();
    request->checked_ms = monotonic_ms();
    request->head = strcmp(call->method, "HEAD") == 0;
    const char *method = request->head ? "GET" : call->method;
    memcpy(request->method, method, strnlen(method, sizeof request->method - 1));

    const bool admitted = request_admit(request, call);
    const char *length = request->headers[HEADER_CONTENT_LENGTH];
    const uint64_t bytes = length != NULL ? strtoull(length, NULL, 10) : 0;
    const uint32_t upload = ROUTE_FILE | ROUTE_BODY;
    if (admitted && request_body_fits(request, bytes) && request->route != NULL &&
        (request->gateway != NULL || request_arguments(request)) && request_reserve(request) &&
        idempotency_prepare(request)) {
        http_connection_touch(request->connection);
        if ((request->flags & upload) == upload) {
            request_spawn(request);
        }
    }
    const bool at_once = request->closes || request->headers[HEADER_EXPECT] != NULL ||
                         bytes > REQUEST_DISCARD_BYTES_MAX;
    return !(request_has_failed(request) && at_once && !request_may_replay(request)) ||
           respond_result(request);
}

/* Passes the buffered part of an upload to its command. */
static void request_forward(struct request *request)
{
    if (request->threaded &&
        !channel_write(&request->channel, request->body.data, request->body.len)) {
        request_join(request, CHANNEL_FAILED);
    }
    request->server->bodies_bytes -= request->body.len;
    request->body.len = 0;
    http_connection_touch(request->connection);
}

static bool request_on_body(struct request *request, meshsync_bytes part)
{
    idempotency_add_body(request, part);
    if (request->threaded && request->body.len >= REQUEST_FORWARD_BYTES) {
        request_forward(request);
    }
    if (request_has_failed(request) || !request_body_fits(request, request->body.len + part.len)) {
        request->discarded_bytes += part.len;
        /* The library cannot answer before a body ends. An upload that the store has refused is
         * therefore read to its end, so that the client learns why. */
        return request->discarded_bytes <= REQUEST_DISCARD_BYTES_MAX ||
               ((request->channel.used || request_may_replay(request)) &&
                io_alive(&request->ctx.io));
    }
    /* Small bodies always fit, so that stalled large ones do not stop other clients. */
    if ((request->threaded || request->body.len + part.len <= REQUEST_FORWARD_BYTES ||
         request->server->bodies_bytes + part.len <= HTTP_BODIES_BYTES_MAX) &&
        http_buffer_append(&request->body, part.data, part.len)) {
        request->server->bodies_bytes += part.len;
    } else {
        request_join(request, CHANNEL_FAILED);
        (void)request_refuse(request, 503, "too many large requests are in progress; try again");
    }
    return true;
}

static bool request_on_end(struct request *request)
{
    request->counted = true;
    request->server->commands++;
    if (!idempotency_begin(request) || request->threaded || request_has_failed(request)) {
        request_forward(request);
        request_join(request, CHANNEL_ENDED);
        return respond_result(request);
    }
    if (request->route == NULL) {
        return respond_page(request);
    }
    if (request->gateway != NULL) {
        return request->gateway->protocol->respond(request);
    }
    if (!io_alive(&request->ctx.io) || !request_await_version(request) ||
        !request_complete_arguments(request)) {
        return respond_result(request);
    }
    if ((request->flags & ROUTE_FILE) != 0) {
        return respond_file(request);
    }
    do {
        if ((request->flags & (ROUTE_LIST | ROUTE_EVENTS)) != 0) {
            request_spawn(request);
        } else {
            request_run(request);
        }
    } while (request_has_failed(request) && request_retry_container(request));
    return respond_result(request);
}

bool request_step(void *state, const struct http_call *call)
{
    struct request *request = state;
    if (request->connection == NULL) {
        return request_on_headers(request, call);
    }
    if (request->recorded) {
        return false; /* The library drops responses while it stops. Never run a command twice. */
    }
    return call->body.len > 0 ? request_on_body(request, call->body) : request_on_end(request);
}

static void request_audit(struct request *request, unsigned status)
{
    const struct http_route *route = request->route;
    const struct http_text *segments = request->target.segments;
    const struct http_text *key = &segments[HTTP_SEGMENTS_MAX - 1];
    const enum token_role role = route != NULL ? route->role : TOKEN_READ;
    const enum audit_kind kind = status == 401 || status == 403 ? AUDIT_DENIED
                                 : role == TOKEN_ADMIN          ? AUDIT_ADMIN
                                 : role == TOKEN_WRITE          ? AUDIT_WRITE
                                                                : AUDIT_READ;
    const bool wrote = !request->threaded && request->ctx.version.len > 0;
    if ((!wrote && !audit_wants(kind)) || (route == NULL && kind == AUDIT_READ)) {
        return;
    }
    char address[2 * INET6_ADDRSTRLEN] = "";
    (void)getnameinfo(
        mhd.get_connection_info(request->connection, MHD_CONNECTION_INFO_CLIENT_ADDRESS)
            ->client_addr,
        sizeof(union http_address), address, sizeof address, NULL, 0, NI_NUMERICHOST);
    struct audit_access access = {
        .kind = kind,
        .token = request->token.name[0] != '\0' ? request->token.name : NULL,
        .address = address,
        .space = segments[2].data,
        .collection = http_text_is(segments[3], "collections") ? segments[4].data : NULL,
        .key = {(const uint8_t *)key->data, key->len},
        .http_status = status};
    if (!request->threaded && request->ctx.command != NULL) {
        const char *pattern = cli_text(&request->ctx.args, CLI_OPT_SPACES);
        access.space = pattern != NULL ? pattern : access.space;
        audit_command(&request->ctx, request->code, &access);
        return;
    }
    access.command = route != NULL ? route->command : request->method;
    access.detail = route == NULL && status == 403 ? "the host or origin is not allowed" : NULL;
    if (request->gateway != NULL && route != NULL) {
        const struct gateway *gateway = request->gateway;
        access.space = gateway->space;
        access.collection = gateway->collection;
        access.key = gateway->path != NULL ? meshsync_bytes_of(gateway->path) : (meshsync_bytes){0};
        access.detail = kind == AUDIT_DENIED ? gateway->code : gateway->version;
    }
    access.status = request->threaded ? MESHSYNC_OK : request->ctx.status;
    audit_record(&access);
}

void request_record(struct request *request)
{
    if (request->recorded || request->connection == NULL) {
        return;
    }
    const unsigned status = request->status != 0 ? request->status : REQUEST_CLIENT_GONE;
    request->recorded = true;
    metrics_observe_http(request->route != NULL ? request->route->label : "other", status,
                         monotonic_us() - request->begin_us);
    request_audit(request, status);
}

void request_end(void *state)
{
    struct request *request = state;
    request_join(request, CHANNEL_FAILED);
    request_record(request);
    idempotency_end(request);
    free(request->page.next);
    download_free(request->download);
    gateway_free(request->gateway);
    request->server->commands -= request->counted ? 1 : 0;
    request->server->bodies_bytes -= request->body.len + request->list_bytes;
    io_fini(&request->ctx.io);
    free(request->body.data);
    free(request->out.data);
    free(request->err.data);
    free(request->etag);
    free(request);
}

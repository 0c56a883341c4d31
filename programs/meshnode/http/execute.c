/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the command of a request. A command with bounded input and output runs on the connection's
 * thread. Lists, events and uploads run on a second thread, behind a channel. */
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "base/deadline.h"
#include "commands.h"
#include "commands/read_snapshot.h"
#include "commit.h"
#include "http/request.h"
#include "http/server.h"
#include "lookup.h"

enum {
    EXECUTE_CHECK_MS = 100,     /* How often a long command checks its token and its client. */
    EXECUTE_HEARTBEAT_MS = 5000 /* Keeps proxies from closing a quiet event stream. */
};

static bool execute_count_stream(struct request *request)
{
    if (!request->is_stream && !connection_stream(http_connection_entry(request->connection))) {
        return request_refuse(request, 503,
                              "the node is serving %d streams and waits; end some, or try again",
                              HTTP_STREAMS_MAX);
    }
    request->is_stream = true;
    return true;
}

bool request_reserve(struct request *request)
{
    const char *ack = cli_text(&request->ctx.args, CLI_OPT_ACK);
    uint64_t peers = 0;
    const bool waits = (request->flags & ROUTE_WAITS) != 0 || request->after != NULL ||
                       (ack != NULL && parse_u64(ack, UINT64_MAX, &peers));
    return !waits || execute_count_stream(request);
}

/* Returns false, from then on, if the node stops, the client leaves or the token ends. */
static bool execute_may_continue(struct request *request)
{
    const uint64_t now_ms = monotonic_ms();
    struct pollfd client = {.fd = request->fd, .events = POLLRDHUP};
    if (request->interrupted) {
        return false;
    }
    if (request->server->stopping) {
        request->interrupted = !request_refuse(request, 503, "the server is stopping; try again");
    } else if (now_ms - request->checked_ms >= EXECUTE_CHECK_MS) {
        request->checked_ms = now_ms;
        request->interrupted = request->is_stream && poll(&client, 1, 0) > 0
                                   ? !request_refuse(request, 400, "the client has disconnected")
                                   : !request_authenticate(request);
    }
    return !request->interrupted;
}

static bool execute_send(struct request *request, const void *data, size_t len)
{
    /* Checking the token here ensures that nothing written after a revocation is sent. */
    request->interrupted = !execute_may_continue(request) || !request_authenticate(request) ||
                           !execute_count_stream(request) ||
                           !channel_write(&request->channel, data, len);
    request->sent_ms = monotonic_ms();
    return !request->interrupted;
}

/* Collects a list while there is room, since its snapshot would not last for a slow client. */
static bool execute_list(struct request *request, const void *data, size_t len)
{
    struct http_buffer *out = &request->out;
    const bool sending = request->sent_ms != 0;
    if (!sending && out->len + len <= HTTP_BODY_BYTES_MAX &&
        request->server->bodies_bytes < HTTP_BODIES_BYTES_MAX / 2 &&
        execute_may_continue(request) && execute_count_stream(request) &&
        http_buffer_append(out, data, len)) {
        request->list_bytes += len;
        request->server->bodies_bytes += len;
        return true;
    }
    return request->code == CLI_EXIT_DONE &&
           (sending || out->len == 0 || execute_send(request, out->data, out->len)) &&
           execute_send(request, data, len);
}

/* Collects the result of a query or a page of files, which is sent whole or not at all. */
static bool execute_result(struct request *request, const void *data, size_t len)
{
    if (request->out.len + len > HTTP_BODY_BYTES_MAX) {
        return request_refuse(request, 413, "the result exceeds 16 MiB; %s",
                              request->gateway != NULL ? "ask for smaller pages"
                                                       : "add LIMIT, or use 'meshnode sql'");
    }
    if (request->out.len > 0 && request->server->bodies_bytes >= HTTP_BODIES_BYTES_MAX / 2) {
        return request_refuse(request, 503, "too many large results are being sent; try again");
    }
    request->list_bytes += len;
    request->server->bodies_bytes += len;
    return http_buffer_append(&request->out, data, len);
}

static bool execute_write(void *self, enum io_stream stream, const void *data, size_t len)
{
    struct request *request = self;
    if (stream == IO_ERR) {
        return http_buffer_append(&request->err, data, len);
    }
    if (request->gateway != NULL) {
        return execute_result(request, data, len);
    }
    return (request->flags & ROUTE_EVENTS) != 0  ? execute_send(request, data, len)
           : (request->flags & ROUTE_QUERY) != 0 ? execute_result(request, data, len)
           : (request->flags & ROUTE_LIST) != 0  ? execute_list(request, data, len)
                                                 : http_buffer_append(&request->out, data, len);
}

static ssize_t execute_read(void *self, void *data, size_t len)
{
    struct request *request = self;
    if ((request->flags & ROUTE_FILE) != 0) {
        const ssize_t got = channel_read(&request->channel, data, len);
        return execute_may_continue(request) && (got != 0 || request_authenticate(request)) ? got
                                                                                            : -1;
    }
    const size_t left = request->body.len - request->body_read;
    const size_t part = len < left ? len : left;
    if (part > 0) {
        memcpy(data, request->body.data + request->body_read, part);
        request->body_read += part;
    }
    if (part > 0 && part == left) { /* The command has a copy, which still counts as a body. */
        free(request->body.data);
        request->body.data = NULL;
    }
    return (ssize_t)part;
}

static bool execute_alive(void *self)
{
    struct request *request = self;
    if ((request->flags & ROUTE_EVENTS) != 0 && request->sent_ms != 0 &&
        monotonic_ms() - request->sent_ms >= EXECUTE_HEARTBEAT_MS) {
        return execute_send(request, ":\n\n", strlen(":\n\n")); /* 'watch' has just flushed. */
    }
    return request->page.next == NULL && execute_may_continue(request);
}

const struct io_ops request_io_ops = {execute_write, execute_read, execute_alive};

bool request_set_etag(struct request *request, const char *context)
{
    request->etag = context != NULL ? malloc(strlen(context) + sizeof "\"\"") : NULL;
    if (request->etag != NULL) {
        (void)stpcpy(stpcpy(stpcpy(request->etag, "\""), context), "\"");
    }
    return request->etag != NULL;
}

bool http_is_request(const struct cli_context *ctx)
{
    return ctx->io.ops == &request_io_ops;
}

bool http_may_only_read(const struct cli_context *ctx)
{
    const struct request *request = http_is_request(ctx) ? ctx->io.self : NULL;
    return request != NULL && request->token.role == TOKEN_READ;
}

bool http_may_use_space(const struct cli_context *ctx, const char *name)
{
    const struct request *request = http_is_request(ctx) ? ctx->io.self : NULL;
    return request == NULL || request->token.space[0] == '\0' ||
           strcmp(request->token.space, name) == 0;
}

bool http_has_condition(const struct cli_context *ctx)
{
    const struct request *request = http_is_request(ctx) ? ctx->io.self : NULL;
    return request != NULL && (request->headers[HEADER_IF_MATCH] != NULL ||
                               request->headers[HEADER_IF_NONE_MATCH] != NULL);
}

int http_check_condition(struct cli_context *ctx, const meshsync_entry *entry)
{
    struct request *request = ctx->io.self;
    if (entry == NULL) {
        return request->headers[HEADER_IF_MATCH] == NULL
                   ? CLI_EXIT_DONE
                   : cli_fail(ctx, MESHSYNC_E_CONFLICT, "the key or field does not exist");
    }
    char *context = base64_text(entry->context.data, entry->context.len);
    const bool good = entry->kind != ENTRY_VALUE || request_set_etag(request, context);
    const unsigned status = good ? respond_condition(request) : 0;
    free(context);
    free(request->etag); /* It does not describe the new value. */
    request->etag = NULL;
    return status == 0     ? no_memory(ctx)
           : status == 304 ? cli_fail(ctx, MESHSYNC_E_CONFLICT, "the key or field already exists")
                           : request->code;
}

static void execute_event_id(struct io *io, const char *cursor)
{
    io_text(io, "id: ");
    io_text(io, cursor);
    io_text(io, "\n");
}

/* Ends a full scan with "next". Returns false if the row must be sent instead: as the start of a
 * reverse scan, an empty key or last column means a whole range, of which this row is the last. */
static bool execute_cut_scan(struct request *request, const json_t *key)
{
    struct cli_context *ctx = &request->ctx;
    const char *text = json_string_value(key);
    const size_t len = json_string_length(key);
    if (request->lines > HTTP_SCAN_ROWS_MAX + 2) {
        return true;
    }
    if (text != NULL && cli_given(&ctx->args, CLI_OPT_REVERSE) &&
        (len == 0 || (text[len - 1] == '/' && request->lines == HTTP_SCAN_ROWS_MAX + 1))) {
        return false;
    }
    request->lines = HTTP_SCAN_ROWS_MAX + 2;
    io_text(&ctx->io, "{\"next\":");
    json_print(&ctx->io, key);
    io_text(&ctx->io, "}\n");
    return true;
}

bool request_filter(struct cli_context *ctx, json_t *line)
{
    struct request *request = ctx->io.self;
    if ((request->flags & ROUTE_EVENTS) != 0) {
        execute_event_id(&ctx->io, json_string_value(json_object_get(line, "cursor")));
        io_text(&ctx->io, "data: ");
        json_print(&ctx->io, line);
        io_text(&ctx->io, "\n\n");
        return false;
    }
    if (request->unlimited && ++request->lines > HTTP_SCAN_ROWS_MAX &&
        execute_cut_scan(request, json_object_get(line, "key"))) {
        return false;
    }
    if (ctx->command->handler == cmd_space_list && request->token.space[0] != '\0' &&
        strcmp(json_string_value(json_object_get(line, "name")), request->token.space) != 0) {
        return false;
    }
    if (request->page.size != 0) {
        paging_add(request, line);
        return false;
    }
    unreadable_note(request, line);
    /* A counter has no siblings, and its context does not change with its value. */
    const char *context = json_string_value(json_object_get(line, "context"));
    if ((request->flags & ROUTE_CONDITION) != 0 &&
        json_array_size(json_object_get(line, "siblings")) > 0 &&
        !request_set_etag(request, context)) {
        ctx->io.broken = true;
    }
    return true;
}

bool request_await_version(struct request *request)
{
    struct cli_context *ctx = &request->ctx;
    uint64_t timeout_ms = 0;
    if (!request_check(request, read_timeout(ctx, MSY_DEFAULT_TIMEOUT, &timeout_ms)) ||
        request->after == NULL) {
        return request->code == CLI_EXIT_DONE;
    }
    if (cli_text(&ctx->args, CLI_OPT_SPACES) != NULL ||
        !http_may_use_space(ctx, request->target.segments[2].data)) {
        return true; /* request_complete_arguments() refuses it. */
    }
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_space *space = NULL;
    meshsync_token token;
    if (!request_check(request, find_space(ctx, request->target.segments[2].data, &space))) {
        return false;
    }
    meshsync_status status = meshsync_token_parse(request->after, &token, &error);
    if (status == MESHSYNC_OK) {
        status = wait_in_slices(ctx, space, &token,
                                (struct sliced_wait){meshsync_wait, 0, timeout_ms}, &error);
    }
    if (status == MESHSYNC_E_TIMEOUT) {
        return request_check(request, cli_fail(ctx, status,
                                               "the version has not reached this node; increase "
                                               "timeout, or see 'meshnode doctor'"));
    }
    return status == MESHSYNC_OK ? request_authenticate(request)
                                 : request_check(request, cli_error(ctx, status, &error));
}

void request_run(struct request *request)
{
    struct cli_context *ctx = &request->ctx;
    const int code = cli_execute(ctx);
    if (ctx->status != MESHSYNC_OK) {
        request->code = cli_exit_code(ctx->status);
    } else if (ctx->io.broken || code > CLI_EXIT_NEGATIVE) {
        request->code = no_memory(ctx);
    } /* A negative result without an error, such as a difference, is a success. */
    if (request->page.size != 0) {
        paging_end(request);
    }
    unreadable_end(request);
}

static void *execute_thread(void *user)
{
    struct request *request = user;
    struct io *io = &request->ctx.io;
    const bool events = (request->flags & ROUTE_EVENTS) != 0;
    if (events) {
        execute_event_id(io, request->option_text);
        io_text(io, "\n");
    }
    request_run(request);
    if (io->flushed || events) { /* Otherwise the output is sent as a whole. */
        io_flush(io);
    }
    const bool complete = request->code == CLI_EXIT_DONE && !request->interrupted;
    channel_close(&request->channel, complete ? CHANNEL_ENDED : CHANNEL_FAILED);
    return NULL;
}

void request_spawn(struct request *request)
{
    request->threaded = pthread_create(&request->thread, NULL, execute_thread, request) == 0;
    if (!request->threaded) {
        (void)request_refuse(request, 503, "the node cannot start a thread; try again");
    } else if (!channel_await_use(&request->channel)) {
        request_join(request, CHANNEL_FAILED);
    }
}

void request_join(struct request *request, enum channel_state state)
{
    if (request->threaded) {
        channel_close(&request->channel, state);
        (void)pthread_join(request->thread, NULL);
        request->threaded = false;
    }
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Turns a request into the arguments and options of a command. No command line is parsed, so no
 * text of a client can become an option. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "commands.h"
#include "http/request.h"
#include "http/server.h"
#include "lookup.h"

static void add_option(struct request *request, enum cli_option option, const char *text)
{
    struct cli_args *args = &request->ctx.args;
    args->given[args->given_count++] = (struct cli_use){.option = option, .text = text};
}

static void add_argument(struct request *request, char *text)
{
    if (text != NULL) {
        request->argv[request->ctx.args.argc++] = text;
    }
}

/* Lets cli_bytes() find the length of a text that contains zeros. */
static void add_binary(struct request *request, struct http_text text)
{
    struct cli_args *args = &request->ctx.args;
    args->binary[args->binary_count++] = (meshsync_bytes){(const uint8_t *)text.data, text.len};
}

static bool check_text(struct request *request, const char *what, struct http_text text)
{
    return strlen(text.data) == text.len ||
           request_refuse(request, 400, "%s contains %%00, which only keys may contain", what);
}

static bool parameter_option(struct request *request, enum cli_option option,
                             struct http_text value)
{
    const char *name = cli_option_name(option);
    if (option == CLI_OPT_PREFIX || option == CLI_OPT_FROM_KEY || option == CLI_OPT_BASE) {
        add_binary(request, value);
    } else if (!check_text(request, name, value)) {
        return false;
    }
    if (cli_option_is_single(option) || option == CLI_OPT_INPUT) {
        /* A client that reconnects repeats the URL, so the header takes precedence. */
        if (option != CLI_OPT_FROM_CURSOR || !cli_given(&request->ctx.args, option)) {
            add_option(request, option, value.data);
        }
    } else if (value.len == 0 || strcasecmp(value.data, "true") == 0 || http_text_is(value, "1")) {
        add_option(request, option, NULL);
    } else if (strcasecmp(value.data, "false") != 0 && !http_text_is(value, "0")) {
        return request_refuse(request, 400, "%s takes true or false, not '%.64s'", name,
                              value.data);
    }
    return true;
}

/* The parameters that become positional arguments. */
struct positions {
    char *from, *to;
    bool key;
};

static bool parameter_apply(struct request *request, const struct http_parameter *parameter,
                            struct positions *positions)
{
    const struct http_text name = parameter->name;
    const struct {
        const char *name;
        uint32_t flag;
        char **text;
    } named[] = {{"after", ROUTE_AFTER, &request->after},
                 {"page", ROUTE_LIST | ROUTE_MAY_LIST, &request->page.token},
                 {"page_size", ROUTE_LIST | ROUTE_MAY_LIST, &request->page.size_text},
                 {"field", ROUTE_FIELD, &request->field},
                 {"id", ROUTE_BY_ID, &request->content_id},
                 {"source", ROUTE_SOURCE, &positions->from},
                 {"from", ROUTE_VERSIONS | ROUTE_SOURCES | ROUTE_PUSHED, &positions->from},
                 {"to", ROUTE_VERSIONS | ROUTE_SOURCES | ROUTE_PUSHED, &positions->to}};
    for (size_t i = 0; i < sizeof named / sizeof named[0]; i++) {
        if ((request->flags & named[i].flag) != 0 && http_text_is(name, named[i].name)) {
            *named[i].text = parameter->value.data;
            return check_text(request, name.data, parameter->value);
        }
    }
    if ((request->flags & ROUTE_AFTER) != 0 && http_text_is(name, "timeout")) {
        return parameter_option(request, CLI_OPT_TIMEOUT, parameter->value);
    }
    struct http_text *key = &request->target.segments[HTTP_SEGMENTS_MAX - 1];
    if (http_text_is(name, "key") && http_route_has_key(request->route) && key->len == 0) {
        *key = parameter->value;
        positions->key = true;
        return true;
    }
    for (cli_options at = request->route->options; at != NULL && *at != CLI_OPT_COUNT; at++) {
        if (http_text_is(name, cli_option_name(*at))) {
            return parameter_option(request, *at, parameter->value);
        }
    }
    return request_refuse(
        request, 400, "this route has no parameter '%.64s'; /openapi.json lists them", name.data);
}

static bool arguments_of_url(struct request *request)
{
    const struct http_target *target = &request->target;
    struct positions positions = {.key = false};
    for (size_t i = 0; i < target->parameters_count; i++) {
        const struct http_text name = target->parameters[i].name;
        for (size_t k = 0; k < i; k++) {
            if (http_text_is(name, target->parameters[k].name.data) &&
                !http_text_is(name, "input")) {
                return request_refuse(request, 400, "%s is repeated; give it once", name.data);
            }
        }
        if (!parameter_apply(request, &target->parameters[i], &positions)) {
            return false;
        }
    }
    /* After /v1/spaces, every second segment is a placeholder. */
    for (size_t i = 2; i < target->segments_count; i += 2) {
        const struct http_text segment = target->segments[i];
        if (i + 1 < HTTP_SEGMENTS_MAX) {
            if (!check_text(request, "a name", segment)) {
                return false;
            }
        } else if (segment.len == 0 && !positions.key) {
            return request_refuse(request, 400, "the key is missing; append it to the path");
        } else {
            add_binary(request, segment);
        }
        if (i > 2 || (request->flags & ROUTE_SCOPED) == 0) {
            add_argument(request, segment.data);
        }
    }
    if ((request->flags & ROUTE_PUSHED) != 0) {
        static char latest[] = "main";
        add_argument(request,
                     positions.to == NULL && positions.from != NULL ? latest : positions.to);
        add_argument(request, positions.from);
        return true;
    }
    add_argument(request, request->field);
    add_argument(request, positions.from);
    add_argument(request, positions.to);
    if ((request->flags & (ROUTE_SOURCE | ROUTE_SOURCES)) != 0) {
        const bool two = (request->flags & ROUTE_SOURCES) != 0;
        return (positions.from != NULL && (!two || positions.to != NULL)) ||
               request_refuse(request, 400, "%s is missing; give COLLECTION[/KEY][@VERSION]",
                              !two                     ? "source"
                              : positions.from == NULL ? "from"
                                                       : "to");
    }
    return (request->flags & ROUTE_VERSIONS) == 0 || positions.from != NULL ||
           request_refuse(request, 400, "from is missing; give a tag, a version or a time");
}

/* A mistyped If-None-Match would match nothing, and so let every write pass. */
static bool check_tags(struct request *request, const char *list)
{
    return list == NULL || strcmp(list, "*") == 0 ||
           ((list[0] == '"' || strncmp(list, "W/\"", 3) == 0) && list[strlen(list) - 1] == '"' &&
            strchr(list, '*') == NULL) ||
           request_refuse(request, 400,
                          "a condition takes ETags with their quotes, or * without quotes");
}

static bool arguments_of_conditions(struct request *request)
{
    const char *match = request->headers[HEADER_IF_MATCH];
    const char *none = request->headers[HEADER_IF_NONE_MATCH];
    if (match == NULL && none == NULL) {
        return true;
    }
    if ((request->flags & ROUTE_CONDITION) == 0) {
        return request_refuse(request, 400,
                              "only keys and files take If-Match and If-None-Match; in a "
                              "transaction, give a line if_context or if_absent");
    }
    if (cli_given(&request->ctx.args, CLI_OPT_CONTEXT)) {
        return request_refuse(request, 400,
                              "context writes unconditionally; omit it or the header");
    }
    return check_tags(request, match) && check_tags(request, none);
}

static bool arguments_of_scan(struct request *request)
{
    const char *text = cli_text(&request->ctx.args, CLI_OPT_LIMIT);
    uint64_t limit = 0;
    request->unlimited = text == NULL;
    if (request->unlimited) { /* The extra rows show where the scan continues. */
        (void)snprintf(request->option_text, sizeof request->option_text, "%d",
                       HTTP_SCAN_ROWS_MAX + 2);
        add_option(request, CLI_OPT_LIMIT, request->option_text);
        return true;
    }
    return (parse_u64(text, HTTP_SCAN_ROWS_MAX, &limit) && limit > 0) ||
           request_refuse(request, 400, "limit takes 1 to %d; use from to read further pages",
                          HTTP_SCAN_ROWS_MAX);
}

static bool arguments_of_write(struct request *request)
{
    const char *coding = request->headers[HEADER_CONTENT_ENCODING];
    if (coding != NULL && strcasecmp(coding, "identity") != 0) {
        return request_refuse(request, 415, "Content-Encoding is not supported; send plain bytes");
    }
    if (request->headers[HEADER_CONTENT_RANGE] != NULL) {
        return request_refuse(request, 400, "a part cannot be written; send the whole value");
    }
    const char *type = request->headers[HEADER_CONTENT_TYPE];
    if (type != NULL &&
        strncasecmp(type, "multipart/form-data", strlen("multipart/form-data")) == 0) {
        return request_refuse(request, 415, "forms are not supported; send the bytes as the body");
    }
    if ((request->flags & ROUTE_FILE) != 0) {
        add_option(request, CLI_OPT_FILE, "-");
        add_option(request, CLI_OPT_CONTENT, NULL);
    }
    if (request->field != NULL) {
        request->ctx.command = http_command((request->flags & ROUTE_BODY) != 0 ? "mset" : "mdel");
    }
    return arguments_of_conditions(request);
}

bool request_arguments(struct request *request)
{
    const char *cursor = request->headers[HEADER_LAST_EVENT_ID];
    request->ctx.command = http_command(request->route->command);
    request->accepts_unreadable = request_header(request, "Meshsync-Accept-Unreadable") != NULL;
    if ((request->flags & ROUTE_EVENTS) != 0 && cursor != NULL && cursor[0] != '\0') {
        add_option(request, CLI_OPT_FROM_CURSOR, cursor);
    }
    if ((request->flags & ROUTE_CACHED) != 0) {
        add_option(request, CLI_OPT_CACHED, NULL);
    }
    return arguments_of_url(request) &&
           ((request->flags & ROUTE_LIST) == 0 || paging_begin(request)) &&
           (request->ctx.command->handler != cmd_scan || request->page.size != 0 ||
            arguments_of_scan(request)) &&
           (strcmp(request->method, "GET") == 0 || arguments_of_write(request));
}

static bool type_is(const char *header, const char *type)
{
    return strcspn(header, "; \t") == strlen(type) && strncasecmp(header, type, strlen(type)) == 0;
}

/* Also recognizes types such as application/geo+json. */
static bool type_is_json(const char *header)
{
    const char *suffix = header + strcspn(header, "+;");
    return type_is(header, "application/json") || type_is(suffix, "+json");
}

/* Returns true if the text means the same in UTF-8 as in the charset that the header declares. */
static bool charset_fits(const char *header, const struct http_buffer *body)
{
    const char *name = strcasestr(header, "charset=");
    name = name != NULL ? name + strlen("charset=") : "utf-8";
    name += strspn(name, "\" ");
    bool ascii = strcasestr(name, "ascii") != NULL || strcasestr(name, "iso-8859-") == name ||
                 strcasestr(name, "windows-125") == name;
    for (size_t i = 0; i < body->len && ascii; i++) {
        ascii = (uint8_t)body->data[i] < 0x80;
    }
    return ascii || strcasestr(name, "utf-8") == name || strcasestr(name, "utf8") == name;
}

/* Content-Type selects how the body is stored. */
static bool arguments_of_value(struct request *request)
{
    const char *header = request->headers[HEADER_CONTENT_TYPE];
    const char *type = header != NULL ? header : "";
    const bool text = strncasecmp(type, "text/", strlen("text/")) == 0;
    struct http_buffer *body = &request->body;
    if (!http_buffer_append(body, "", 0)) {
        return request_check(request, no_memory(&request->ctx));
    }
    if (text && !(utf8_valid((const uint8_t *)body->data, body->len) && charset_fits(type, body))) {
        return request_refuse(request, 400,
                              "the text is not UTF-8; convert it, or send it as "
                              "application/octet-stream");
    }
    /* curl and other clients declare a form unless they are told a type. */
    if (text || type[0] == '\0' || type_is(type, "application/x-www-form-urlencoded")) {
        add_binary(request, (struct http_text){body->data, body->len});
        add_argument(request, body->data);
        return true;
    }
    add_option(request, CLI_OPT_FILE, "-");
    if (type_is_json(type)) {
        add_option(request, CLI_OPT_JSON_VALUE, NULL);
    } else if (type_is(type, "application/msgpack") || type_is(type, "application/vnd.msgpack") ||
               type_is(type, "application/x-msgpack")) {
        add_option(request, CLI_OPT_MSGPACK, NULL);
    }
    return true;
}

bool request_retry_container(struct request *request)
{
    struct cli_context *ctx = &request->ctx;
    meshsync_collection_info info = {.size = sizeof info};
    if (ctx->status != MESHSYNC_E_TYPE || ctx->command->handler != cmd_get ||
        meshsync_collection_find(ctx->space, request->argv[1], &info, NULL) != MESHSYNC_OK ||
        (info.type != MESHSYNC_MAP && info.type != MESHSYNC_SET)) {
        return false;
    }
    ctx->command = http_command(info.type == MESHSYNC_MAP ? "mget" : "members");
    request->flags |= info.type == MESHSYNC_SET ? ROUTE_LIST : 0;
    request_clear_error(request);
    return info.type != MESHSYNC_SET || paging_begin(request);
}

/* Fixes the start of the stream, so that the client can resume even before the first event. */
static bool arguments_of_events(struct request *request, meshsync_space *space)
{
    const char *from = cli_text(&request->ctx.args, CLI_OPT_FROM_CURSOR);
    meshsync_feed_options options = {.size = sizeof options};
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_status status = from == NULL ? meshsync_space_cursor(space, &options.from, &error)
                             : strcmp(from, "start") == 0
                                 ? MESHSYNC_OK
                                 : meshsync_cursor_parse(from, &options.from, &error);
    if (status != MESHSYNC_OK) {
        return request_check(request, cli_error(&request->ctx, status, &error));
    }
    meshsync_cursor_format(&options.from, request->option_text);
    if (options.from.len == 0) {
        (void)snprintf(request->option_text, sizeof request->option_text, "start");
    }
    if (from == NULL) {
        add_option(request, CLI_OPT_FROM_CURSOR, request->option_text);
    }
    meshsync_feed *feed = NULL;
    status = meshsync_feed_open(space, &options, &feed, NULL);
    meshsync_feed_close(feed);
    return status != MESHSYNC_E_INVALID ||
           request_refuse(request, 410,
                          "the cursor is not from this space on this node; give the version of "
                          "the last event instead, or connect without it and read the data again");
}

/* With ?spaces, the command applies the token's scope to each space. */
static bool arguments_of_query(struct request *request)
{
    static char from_input[] = "-";
    const char *space = request->target.segments[2].data;
    if (cli_text(&request->ctx.args, CLI_OPT_SPACES) != NULL) {
        if (strcmp(space, HTTP_ANY_SPACE) != 0 || request->after != NULL) {
            return request_refuse(
                request, 400,
                "spaces takes neither a space nor after; use /v1/spaces/" HTTP_ANY_SPACE
                "/sql?spaces=PATTERN");
        }
        request->ctx.args.argc = 0;
    } else if (!http_may_use_space(&request->ctx, space)) {
        return request_refuse(request, 403,
                              "this token is limited to the space '%s'; use a route of that space",
                              request->token.space);
    }
    add_argument(request, from_input);
    return true;
}

bool request_complete_arguments(struct request *request)
{
    const cli_handler handler = request->ctx.command->handler;
    meshsync_space *space = NULL;
    if ((request->flags & ROUTE_SCOPED) != 0) {
        return request_check(request,
                             find_space(&request->ctx, request->target.segments[2].data, &space));
    }
    if ((request->flags & ROUTE_TEXT) != 0) {
        const char *type = request->headers[HEADER_CONTENT_TYPE];
        add_option(request, CLI_OPT_FILE, "-");
        return type == NULL || (!type_is_json(type) && charset_fits(type, &request->body)) ||
               request_refuse(request, 415, "send the text as text/plain in UTF-8");
    }
    if (handler == cmd_sql) {
        return arguments_of_query(request);
    }
    if (handler == cmd_put || handler == cmd_mset) {
        return arguments_of_value(request);
    }
    if (handler == cmd_get && request->field != NULL) {
        request->ctx.command = http_command("mget");
    }
    return handler != cmd_watch ||
           (request_check(request, find_space(&request->ctx, request->argv[0], &space)) &&
            arguments_of_events(request, space));
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Generates the OpenAPI document from the routes, the options and the manual's JSON samples. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "http/routes.h"
#include "values/values.h"

/* These take both references, and return NULL if either is NULL, so one check at the end finds any
 * failed allocation. */
static json_t *with(json_t *object, const char *name, json_t *member)
{
    if (json_object_set_new(object, name, member) != 0) {
        json_decref(object);
        return NULL;
    }
    return object;
}

static json_t *append(json_t *array, json_t *item)
{
    if (json_array_append_new(array, item) != 0) {
        json_decref(array);
        return NULL;
    }
    return array;
}

static json_t *of_type(const char *type)
{
    return json_pack("{s:s}", "type", type);
}

static json_t *schema_named(const char *name)
{
    return json_pack("{s:s+}", "$ref", "#/components/schemas/", name);
}

static bool listed(const char *list, const char *name)
{
    const size_t len = strlen(name);
    for (const char *at = list; *at != '\0'; at += strcspn(at, " ")) {
        at += strspn(at, " ");
        if (len > 0 && strcspn(at, " ") == len && memcmp(at, name, len) == 0) {
            return true;
        }
    }
    return false;
}

static json_t *schema_of(const struct http_shape *shape, const char *name, json_t *sample);

static json_t *schema_of_object(const struct http_shape *shape, json_t *sample)
{
    json_t *properties = json_object();
    json_t *required = json_array();
    for (void *at = json_object_iter(sample); at != NULL; at = json_object_iter_next(sample, at)) {
        const char *name = json_object_iter_key(at);
        json_t *schema = schema_of(shape, name, json_object_iter_value(at));
        /* The peers in 'status' may lack an ID or an error, like those of 'peers'. */
        if (listed(shape->nullable, name) ||
            (strcmp(shape->name, "status") == 0 && listed("id error", name))) {
            schema = json_pack("{s:[o,o]}", "anyOf", schema, of_type("null"));
        }
        properties = with(properties, name, schema);
        required = listed(shape->optional, name) ? required : append(required, json_string(name));
    }
    return with(with(of_type("object"), "properties", properties), "required", required);
}

/* Recursion is bounded by the depth of the samples. */
static json_t *schema_of(const struct http_shape *shape, const char *name, json_t *sample)
{
    if (listed("value unpacked", name) || sample == NULL || json_is_null(sample)) {
        return json_object();
    }
    if (json_is_object(sample)) {
        return schema_of_object(shape, sample);
    }
    if (json_is_array(sample)) {
        return with(of_type("array"), "items", schema_of(shape, name, json_array_get(sample, 0)));
    }
    if (listed("types null_shares", name)) { /* In 'drift', one side may lack a column. */
        return json_pack("{s:[s,s]}", "type", json_is_string(sample) ? "string" : "number", "null");
    }
    if (json_is_string(sample)) {
        const bool letter = strcmp(shape->name, "connector-dead-letters") == 0;
        return listed(letter ? "key message" : "key field element path", name)
                   ? schema_named("bytes")
                   : of_type("string");
    }
    if (listed("delta", name)) { /* It is a string beyond 2^53. */
        return json_pack("{s:[s,s]}", "type", "integer", "string");
    }
    return of_type(json_is_boolean(sample) ? "boolean"
                   : json_is_real(sample)  ? "number"
                                           : "integer");
}

static json_t *schema_of_operation(void)
{
    static const struct http_shape shape = {
        .name = "operation",
        .optional = "field value type delta due_ms update if_absent if_context with_context",
        .nullable = "",
        .sample = "{\"collection\":\"\",\"key\":\"\",\"field\":[\"\"],\"value\":0,\"type\":\"\","
                  "\"delta\":0,\"due_ms\":0,\"update\":true,\"if_absent\":true,\"if_context\":\"\","
                  "\"with_context\":\"\"}"};
    json_t *sample = json_loads(shape.sample, 0, NULL);
    json_t *members = sample != NULL ? schema_of_object(&shape, sample) : NULL;
    json_decref(sample);
    return json_pack("{s:s,s:[o,{s:[s],s:{s:{s:[sssssss]}}}]}", "description",
                     "One operation, without line breaks", "allOf", members, "required", "op",
                     "properties", "op", "enum", "put", "del", "incr", "add", "remove", "mset",
                     "mdel");
}

static json_t *schema_of_page(const char *item)
{
    return json_pack("{s:s,s:{s:o,s:{s:s,s:s}},s:[s]}", "type", "object", "properties", "items",
                     with(of_type("array"), "items", schema_named(item)), "next", "type", "string",
                     "description", "pass this as page to continue; the last page has none",
                     "required", "items");
}

static json_t *page_named(const char *item)
{
    return json_pack("{s:s++}", "$ref", "#/components/schemas/", item, "-page");
}

static json_t *openapi_schemas(void)
{
    json_t *schemas =
        json_pack("{s:{s:[o,{s:s,s:{s:o},s:[s]}]}}", "bytes", "anyOf", of_type("string"), "type",
                  "object", "properties", "b64", of_type("string"), "required", "b64");
    for (const struct http_shape *shape = http_shapes; shape->name != NULL; shape++) {
        bool used = listed("error members", shape->name);
        bool paged = listed("members", shape->name);
        for (const struct http_route *route = http_routes; route->method != NULL; route++) {
            used = used || listed(route->shapes, shape->name);
            paged =
                paged || ((route->flags & ROUTE_LIST) != 0 && listed(route->shapes, shape->name));
        }
        if (paged) {
            char name[64];
            (void)snprintf(name, sizeof name, "%s-page", shape->name);
            schemas = with(schemas, name, schema_of_page(shape->name));
        }
        if (used) {
            json_t *sample = json_loads(shape->sample, 0, NULL);
            schemas =
                with(schemas, shape->name, sample != NULL ? schema_of_object(shape, sample) : NULL);
            json_decref(sample);
        }
    }
    return with(schemas, "operation", schema_of_operation());
}

static json_t *parameter(const char *name, const char *place, const char *help, json_t *schema)
{
    return json_pack("{s:s,s:s,s:s,s:o}", "name", name, "in", place, "description", help, "schema",
                     schema);
}

static json_t *option_schema(const struct http_route *route, enum cli_option option)
{
    if (option == CLI_OPT_LIMIT || option == CLI_OPT_PEERS) {
        json_t *schema = with(of_type("integer"), "minimum", json_integer(option == CLI_OPT_LIMIT));
        return strcmp(route->command, "scan") == 0
                   ? with(schema, "maximum", json_integer(HTTP_SCAN_ROWS_MAX))
                   : schema;
    }
    return option == CLI_OPT_INPUT ? with(of_type("array"), "items", of_type("string"))
                                   : of_type(cli_option_is_single(option) ? "string" : "boolean");
}

/* The parameters that are not options. One applies to the routes that have all its flags. */
static const struct {
    uint32_t flags;
    bool required;
    const char *name, *place, *help;
} other_parameters[] = {
    {0, true, "space", "path", "the name of the space on this node"},
    {0, true, "collection", "path", "the name of the collection"},
    {0, true, "key", "path", "the key, as percent-encoded bytes"},
    {0, true, "name", "path", "the name of the tag or alias"},
    {0, true, "connector", "path", "NAME, source/NAME or sink/NAME"},
    {ROUTE_AFTER, false, "after", "query", "first wait until this node has this version"},
    {ROUTE_AFTER, false, "timeout", "query",
     "seconds to wait, or a duration (default: 30 s without progress)"},
    {ROUTE_FIELD, false, "field", "query", "a field of a map, as FIELD[.FIELD...]"},
    {ROUTE_BY_ID, false, "id", "query",
     "the content ID of a concurrent or earlier file of the key"},
    {ROUTE_VERSIONS, true, "from", "query", "the earlier version: a tag, a token or a time"},
    {ROUTE_VERSIONS, false, "to", "query", "the later version (default: the current one)"},
    {ROUTE_PUSHED, false, "from", "query", "the earlier version (default: the first parent of to)"},
    {ROUTE_PUSHED, false, "to", "query", "the later version: an ID, tag or alias (default: main)"},
    {ROUTE_SOURCE, true, "source", "query", "rows or profiles, as COLLECTION[/KEY][@VERSION]"},
    {ROUTE_SOURCES, true, "from", "query", "the baseline, as COLLECTION[/KEY][@VERSION]"},
    {ROUTE_SOURCES, true, "to", "query", "the source to compare with it"},
    {ROUTE_CONDITION, false, "If-Match", "header", "the value's ETag, or '*' if it must exist"},
    {ROUTE_CONDITION | ROUTE_BODY, false, "If-None-Match", "header", "'*' to write only a new key"},
    {ROUTE_CONDITION | ROUTE_AFTER, false, "If-None-Match", "header", "the ETag of a cached copy"},
    {ROUTE_FILE | ROUTE_AFTER, false, "Range", "header", "one range, such as bytes=0-99"},
    {ROUTE_FILE | ROUTE_AFTER, false, "If-Range", "header", "the ETag to which Range applies"},
    {ROUTE_EVENTS, false, "Last-Event-ID", "header", "the ID or the version of the last event"},
};

static json_t *openapi_parameters(const struct http_route *route)
{
    json_t *list = json_array();
    for (size_t i = 0; i < sizeof other_parameters / sizeof other_parameters[0]; i++) {
        const uint32_t flags = other_parameters[i].flags;
        char placeholder[32];
        (void)snprintf(placeholder, sizeof placeholder, "{%s}", other_parameters[i].name);
        if (flags != 0 ? (route->flags & flags) == flags
                       : strstr(route->path, placeholder) != NULL) {
            json_t *one = parameter(other_parameters[i].name, other_parameters[i].place,
                                    other_parameters[i].help, of_type("string"));
            list = append(list, with(one, "required", json_boolean(other_parameters[i].required)));
        }
    }
    for (cli_options at = route->options; at != NULL && *at != CLI_OPT_COUNT; at++) {
        list = append(list, parameter(cli_option_name(*at), "query",
                                      cli_option_help(http_command(route->command), *at),
                                      option_schema(route, *at)));
    }
    if ((route->flags & (ROUTE_LIST | ROUTE_MAY_LIST)) != 0) {
        list = append(
            list, parameter("page_size", "query",
                            "selects pages of JSON, as does 'Accept: application/json'",
                            json_pack("{s:s,s:i,s:i,s:i}", "type", "integer", "minimum", 1,
                                      "maximum", HTTP_SCAN_ROWS_MAX, "default", HTTP_PAGE_ITEMS)));
        list = append(
            list, parameter("page", "query", "the 'next' of the previous page", of_type("string")));
    }
    if (route->role != TOKEN_READ) {
        list = append(list, parameter("Idempotency-Key", "header",
                                      "a unique text that makes a retry at this node safe",
                                      of_type("string")));
    }
    return list;
}

static json_t *content_of(const char *type, json_t *schema)
{
    return json_pack("{s:{s:o}}", type, "schema", schema);
}

static json_t *content_binary(void)
{
    return content_of("application/octet-stream",
                      with(of_type("string"), "format", json_string("binary")));
}

/* OpenAPI 3.1 cannot describe the items of a stream, so an extension does. */
static json_t *media_stream(json_t *item)
{
    return json_pack("{s:o}", "x-itemSchema", item);
}

static json_t *openapi_output(const struct http_route *route)
{
    if (route->shapes[0] == '\0') {
        return content_binary();
    }
    if ((route->flags & ROUTE_EVENTS) != 0) {
        return with(json_object(), "text/event-stream",
                    with(media_stream(schema_named(route->shapes)), "schema", of_type("string")));
    }
    if ((route->flags & ROUTE_LIST) != 0) { /* Generators use the first type. */
        return with(content_of("application/json", page_named(route->shapes)),
                    "application/x-ndjson", media_stream(schema_named(route->shapes)));
    }
    if (strchr(route->shapes, ' ') == NULL) {
        return content_of("application/json", schema_named(route->shapes));
    }
    json_t *choices = json_array(); /* The result depends on the collection's type. */
    for (const struct http_shape *shape = http_shapes; shape->name != NULL; shape++) {
        if (listed(route->shapes, shape->name)) {
            choices = append(choices, schema_named(shape->name));
        }
    }
    choices = append(choices, page_named("members"));
    return with(content_of("application/json", with(json_object(), "anyOf", choices)),
                "application/x-ndjson", media_stream(schema_named("members")));
}

static json_t *response(const char *description, json_t *content)
{
    return json_pack("{s:s,s:o}", "description", description, "content", content);
}

static json_t *openapi_responses(const struct http_route *route)
{
    json_t *all = with(json_object(), "200", response("Success", openapi_output(route)));
    if (route->role == TOKEN_WRITE) {
        all = with(all, "202",
                   response("Durable on this node, but not confirmed by enough peers",
                            content_of("application/json", schema_named("write"))));
    } else if ((route->flags & ROUTE_CONDITION) != 0) {
        all = with(all, "304", json_pack("{s:s}", "description", "The ETag is unchanged"));
    }
    if (route->shapes[0] == '\0') {
        all = with(all, "206", response("The requested range", content_binary()));
    }
    all = with(all, "4XX",
               response("The request was refused, and changed nothing",
                        content_of("application/json", schema_named("error"))));
    return with(all, "5XX",
                response("The node is busy, full or damaged, or a wait timed out",
                         content_of("application/json", schema_named("error"))));
}

static json_t *openapi_input(const struct http_route *route)
{
    if ((route->flags & ROUTE_FILE) != 0) {
        return content_binary();
    }
    if ((route->flags & ROUTE_QUERY) != 0) {
        return content_of("application/json",
                          json_pack("{s:s,s:{s:o,s:{s:[{s:s,s:{}},{s:s,s:b}]}},s:[s],s:b}", "type",
                                    "object", "properties", "query", of_type("string"), "params",
                                    "anyOf", "type", "array", "items", "type", "object",
                                    "additionalProperties", 1, "required", "query",
                                    "additionalProperties", 0));
    }
    if ((route->flags & ROUTE_TEXT) != 0) {
        return content_of("text/plain", of_type("string"));
    }
    if (!http_route_has_key(route)) {
        json_t *line = schema_named("operation");
        json_t *list = with(of_type("array"), "items", json_incref(line));
        return with(content_of("application/json", list), "application/x-ndjson",
                    media_stream(line));
    }
    /* Generators choose the first type, or emit code that cannot tell a file from "any JSON value".
     * They leave a range of types alone. */
    return json_pack("{s:{s:{}},s:{s:o},s:{s:{s:s,s:s}}}", "application/json", "schema",
                     "text/plain", "schema", of_type("string"), "application/*", "schema", "type",
                     "string", "format", "binary");
}

static json_t *openapi_operation(const struct http_route *route)
{
    json_t *operation =
        json_pack("{s:s,s:s,s:s,s:o,s:o}", "operationId", route->name, "summary", route->summary,
                  "x-role", token_role_name(route->role), "parameters", openapi_parameters(route),
                  "responses", openapi_responses(route));
    return (route->flags & ROUTE_BODY) == 0
               ? operation
               : with(operation, "requestBody",
                      json_pack("{s:o}", "content", openapi_input(route)));
}

char *http_openapi(void)
{
    json_t *paths = json_object();
    for (const struct http_route *route = http_routes; route->method != NULL; route++) {
        char method[8] = "";
        for (size_t i = 0; route->method[i] != '\0'; i++) {
            method[i] = (char)(route->method[i] - 'A' + 'a');
        }
        json_t *path = json_incref(json_object_get(paths, route->path));
        paths = with(paths, route->path,
                     with(path != NULL ? path : json_object(), method, openapi_operation(route)));
    }
    json_t *document =
        json_pack("{s:s,s:{s:s,s:s},s:[{s:[]}],s:o,s:{s:{s:{s:s,s:s}},s:o}}", "openapi", "3.1.0",
                  "info", "title", "meshnode", "version", MESHSYNC_VERSION_STRING, "security",
                  "token", "paths", paths, "components", "securitySchemes", "token", "type", "http",
                  "scheme", "bearer", "schemas", openapi_schemas());
    /* A relative URL stays right behind a proxy that adds a path. */
    document = with(document, "servers", json_pack("[{s:s}]", "url", "."));
    char *text = json_dumps(document, JSON_COMPACT);
    json_decref(document);
    return text;
}

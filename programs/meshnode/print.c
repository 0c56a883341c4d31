/* SPDX-License-Identifier: Apache-2.0 */
/* Prints values, paths, timestamps and IDs in human-readable form. */
#include "print.h"

#include <stdlib.h>
#include <time.h>

#include "escape.h"
#include "values/values.h"

void print_bytes(struct cli_context *ctx, meshsync_bytes bytes)
{
    if (escape_span(bytes.data, bytes.len) == bytes.len) {
        io_out(&ctx->io, bytes.data, bytes.len);
        return;
    }
    json_t *json = json_of_bytes(bytes);
    char *text = json_text(json, JSON_ONE_LINE);
    io_text(&ctx->io, text != NULL ? text : "(out of memory)");
    free(text);
    json_decref(json);
}

void print_value(struct cli_context *ctx, const meshsync_value *value)
{
    if (value->type == MESHSYNC_VALUE_STRING || value->type == MESHSYNC_VALUE_BYTES ||
        value->type == MESHSYNC_VALUE_JSON) {
        print_bytes(ctx, value->bytes);
        return;
    }
    meshsync_content_description about = {.size = sizeof about};
    if (value->type == MESHSYNC_VALUE_CONTENT &&
        meshsync_content_describe(value, &about, NULL) == MESHSYNC_OK) {
        char size[32];
        io_printf(&ctx->io, "(%s, %s, ", content_kind_name(about.kind),
                  show_bytes(about.bytes, size));
        print_hex(ctx, about.id, 8);
        io_text(&ctx->io, ")");
        return;
    }
    const char *type = NULL;
    json_t *json =
        value->type == MESHSYNC_VALUE_MSGPACK ? json_of_msgpack(value->bytes, TIMES_AS_EXT) : NULL;
    json = json != NULL ? json : json_of_value(value, &type);
    char *text = NULL;
    if (json_is_text(json)) {
        /* These values are strings in JSON: numbers beyond 2^53, nan and MessagePack text. Print
         * the contents of the string. */
        print_bytes(ctx, (meshsync_bytes){(const uint8_t *)json_string_value(json),
                                          json_string_length(json)});
    } else {
        text = json_text(json, JSON_ONE_LINE);
        io_text(&ctx->io, text != NULL ? text : "(out of memory)");
    }
    free(text);
    json_decref(json);
}

void print_value_short(struct cli_context *ctx, const meshsync_value *value)
{
    char size[32];
    if (value->bytes.len <= PRINT_VALUE_BYTES_MAX || value->type == MESHSYNC_VALUE_CONTENT) {
        print_value(ctx, value);
    } else {
        io_printf(&ctx->io, "(%s; --json shows it)", show_bytes(value->bytes.len, size));
    }
}

bool print_below_key(struct cli_context *ctx, int32_t type, meshsync_bytes path)
{
    uint8_t element[MESHSYNC_PATH_BYTES_MAX];
    struct owned_bytes below = {.memory = NULL};
    if (type != MESHSYNC_SET) {
        below = field_dotted(path, 1);
        if (below.memory == NULL) {
            return false;
        }
    } else if (meshsync_entry_part(path, 1, element, &below.bytes.len) == MESHSYNC_OK) {
        below.bytes.data = element;
    }
    if (below.bytes.len > 0) {
        io_text(&ctx->io, " ");
        print_bytes(ctx, below.bytes);
    }
    owned_bytes_fini(&below);
    return true;
}

void print_timestamp(struct cli_context *ctx, uint64_t hlc)
{
    const uint64_t ms = hlc >> 16;
    const time_t seconds = (time_t)(ms / 1000);
    struct tm utc;
    char text[64];
    if (gmtime_r(&seconds, &utc) == NULL ||
        strftime(text, sizeof text, "%Y-%m-%d %H:%M:%S", &utc) == 0) {
        io_text(&ctx->io, "?");
        return;
    }
    io_printf(&ctx->io, "%s.%03u UTC", text, (unsigned)(ms % 1000));
}

void print_hex(struct cli_context *ctx, const uint8_t *data, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        io_printf(&ctx->io, "%02x", data[i]);
    }
}

int print_result(struct cli_context *ctx, const char *name, const char *text, const char *label)
{
    if (!ctx->json) {
        io_printf(&ctx->io, "%s %s\n", label, text);
        return CLI_EXIT_DONE;
    }
    json_t *line = json_object();
    if (!json_put(line, name, json_of_bytes(meshsync_bytes_of(text)))) {
        json_decref(line);
        return no_memory(ctx);
    }
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

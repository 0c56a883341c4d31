/* SPDX-License-Identifier: Apache-2.0 */
#include "helpers.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "durations.h"
#include "escape.h"
#include "refusals.h"

static const char *const collection_types[] = {
    [MESHSYNC_REGISTER] = "register",
    [MESHSYNC_COUNTER] = "counter",
    [MESHSYNC_SET] = "set",
    [MESHSYNC_MAP] = "map",
};
static const char *const collection_views[] = {
    [MESHSYNC_VIEW_LWW] = "lww", [MESHSYNC_VIEW_MV] = "mv",         [MESHSYNC_VIEW_MAX] = "max",
    [MESHSYNC_VIEW_MIN] = "min", [MESHSYNC_VIEW_CUSTOM] = "custom",
};

int read_node_id(struct cli_context *ctx, uint8_t id[MESHSYNC_NODE_ID_BYTES])
{
    meshsync_status status = meshsync_node_id(ctx->node, id);
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, NULL);
}

int find_space(struct cli_context *ctx, const char *name, meshsync_space **space)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_status status = meshsync_space_find(ctx->node, name, space, &error);
    if (status == MESHSYNC_E_NOT_FOUND) {
        return cli_fail(
            ctx, status,
            "there is no space '%s' on this node; 'meshnode space list' shows the spaces", name);
    }
    ctx->space = status == MESHSYNC_OK ? *space : NULL;
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
}

int find_collection(struct cli_context *ctx, meshsync_space *space, const char *name,
                    meshsync_collection_info *info)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    *info = (meshsync_collection_info){.size = sizeof *info};
    meshsync_status status = meshsync_collection_find(space, name, info, &error);
    if (status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_INVALID) {
        return cli_fail(ctx, MESHSYNC_E_NOT_FOUND,
                        "there is no collection '%s' in this space; 'meshnode collection list "
                        "SPACE' shows the collections",
                        name);
    }
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
}

static int32_t name_index(const char *const *names, size_t count, const char *name)
{
    for (size_t i = 1; i < count; i++) {
        if (strcmp(names[i], name) == 0) {
            return (int32_t)i;
        }
    }
    return 0;
}

const char *collection_type_name(int32_t type)
{
    return type >= MESHSYNC_REGISTER && type <= MESHSYNC_MAP ? collection_types[type] : "unknown";
}

const char *collection_clash(const meshsync_collection_info *info, char *words, size_t size)
{
    size_t len = 0;
    words[0] = '\0';
    for (int32_t type = MESHSYNC_REGISTER; type <= MESHSYNC_MAP; type++) {
        if ((info->clash >> type & 1) != 0) {
            len += (size_t)snprintf(words + len, size - len, "%salso created as a %s",
                                    len > 0 ? "; " : "", collection_type_name(type));
        }
    }
    if ((info->clash & MESHSYNC_CLASH_VIEW) != 0) {
        (void)snprintf(words + len, size - len, "%sits view was reverted", len > 0 ? "; " : "");
    }
    return words;
}

const char *collection_view_name(int32_t view)
{
    return view >= MESHSYNC_VIEW_LWW && view <= MESHSYNC_VIEW_CUSTOM ? collection_views[view]
                                                                     : "unknown";
}

int32_t collection_type_by_name(const char *name)
{
    return name_index(collection_types, sizeof collection_types / sizeof collection_types[0], name);
}

int32_t collection_view_by_name(const char *name)
{
    return name_index(collection_views, sizeof collection_views / sizeof collection_views[0], name);
}

static const char *const priorities[] = {"normal", "critical", "bulk"};

const char *priority_name(uint64_t priority)
{
    return priority < sizeof priorities / sizeof priorities[0] ? priorities[priority] : "unknown";
}

int32_t priority_by_name(const char *name)
{
    for (int32_t i = 0; i < (int32_t)(sizeof priorities / sizeof priorities[0]); i++) {
        if (strcmp(priorities[i], name) == 0) {
            return i;
        }
    }
    return -1;
}

int read_timeout(struct cli_context *ctx, uint64_t default_ms, uint64_t *timeout_ms)
{
    const char *text = cli_text(&ctx->args, CLI_OPT_TIMEOUT);
    *timeout_ms = default_ms;
    return text != NULL ? read_seconds(ctx, "--timeout", text, timeout_ms) : CLI_EXIT_DONE;
}

int read_ack(struct cli_context *ctx, struct write_ack *ack)
{
    const char *text = cli_text(&ctx->args, CLI_OPT_ACK);
    uint64_t peers = 0;
    *ack = (struct write_ack){.ack = MESHSYNC_ACK_DURABLE};
    if (text != NULL && strcmp(text, "queued") == 0) {
        ack->ack = MESHSYNC_ACK_QUEUED;
    } else if (text != NULL && strcmp(text, "durable") != 0) {
        if (!parse_u64(text, 1000000, &peers) || peers == 0) {
            return cli_usage(ctx, "--ack takes queued, durable or a number of peers, not '%s'",
                             text);
        }
        ack->peers = (uint32_t)peers;
    }
    if (ack->peers > 0 && !ctx->running) {
        return cli_fail(ctx, MESHSYNC_E_UNREACHABLE,
                        "no node is running, so no peer can confirm the write; nothing was "
                        "written; start 'meshnode run' or omit --ack");
    }
    return read_timeout(ctx, 30000, &ack->timeout_ms);
}

int commit_only(struct cli_context *ctx, meshsync_txn *txn, const struct write_ack *ack,
                meshsync_token *token)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    const meshsync_commit_options options = {.size = sizeof options,
                                             .ack = ack->ack,
                                             .mass = cli_given(&ctx->args, CLI_OPT_MASS) ? 1 : 0};
    meshsync_status status = meshsync_txn_commit(txn, &options, token, &error);
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
}

meshsync_status wait_in_slices(struct cli_context *ctx, meshsync_space *space,
                               const meshsync_token *token, uint32_t peers, uint64_t timeout_ms,
                               meshsync_error *error)
{
    const uint64_t begin_ms = monotonic_ms();
    for (;;) {
        uint64_t spent_ms = monotonic_ms() - begin_ms;
        uint64_t left_ms = timeout_ms > spent_ms ? timeout_ms - spent_ms : 0;
        uint64_t slice_ms = left_ms < HELPERS_SLICE_MS ? left_ms : HELPERS_SLICE_MS;
        meshsync_status status = cli_given(&ctx->args, CLI_OPT_AGREED)
                                     ? meshsync_wait_agreed(space, token, peers, slice_ms, error)
                                     : meshsync_wait(space, token, peers, slice_ms, error);
        if (status != MESHSYNC_E_TIMEOUT || left_ms <= HELPERS_SLICE_MS) {
            return status;
        }
        if (!io_alive(&ctx->io)) {
            return MESHSYNC_E_CANCELLED;
        }
    }
}

int await_peers(struct cli_context *ctx, meshsync_space *space, const struct write_ack *ack,
                const meshsync_token *token)
{
    if (ack->peers == 0) {
        return CLI_EXIT_DONE;
    }
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_status status = wait_in_slices(ctx, space, token, ack->peers, ack->timeout_ms, &error);
    if (status == MESHSYNC_OK) {
        return CLI_EXIT_DONE;
    }
    char text[128];
    char message[TIMEOUT_MESSAGE_BYTES];
    (void)snprintf(text, sizeof text,
                   "written locally, but not confirmed by %u peers in time; use 'meshnode wait' to "
                   "keep waiting",
                   ack->peers);
    return cli_error_token(ctx, status,
                           status == MESHSYNC_E_TIMEOUT ? explain_timeout(space, text, message)
                                                        : error.message,
                           token);
}

int commit_write(struct cli_context *ctx, meshsync_space *space, meshsync_txn *txn,
                 const struct write_ack *ack)
{
    meshsync_token token = {.len = 0};
    int code = commit_only(ctx, txn, ack, &token);
    if (code == CLI_EXIT_DONE) {
        code = await_peers(ctx, space, ack, &token);
    }
    if (code != CLI_EXIT_DONE || !ctx->json) {
        return code;
    }
    json_t *line = json_object();
    if (!json_put(line, "version", json_of_token(&token))) {
        json_decref(line);
        return no_memory(ctx);
    }
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

int no_memory(struct cli_context *ctx)
{
    return cli_fail(ctx, MESHSYNC_E_NO_MEMORY, "out of memory");
}

int read_input(struct cli_context *ctx, size_t max, uint8_t **data, size_t *len)
{
    size_t cap = 0;
    *data = NULL;
    *len = 0;
    for (;;) {
        if (*len == cap) {
            cap = cap == 0 ? 16384 : cap * 2;
            uint8_t *more = realloc(*data, cap);
            if (more == NULL) {
                return no_memory(ctx);
            }
            *data = more;
        }
        ssize_t n = io_read(&ctx->io, *data + *len, cap - *len);
        if (n < 0) {
            return cli_fail(ctx, MESHSYNC_E_IO, "the input could not be read");
        }
        if (n == 0) {
            return CLI_EXIT_DONE;
        }
        *len += (size_t)n;
        if (*len > max) {
            return cli_fail(ctx, MESHSYNC_E_LIMIT,
                            "the input is larger than the limit of %zu bytes", max);
        }
    }
}

int read_encoding(struct cli_context *ctx, const char **encoding)
{
    *encoding = cli_text(&ctx->args, CLI_OPT_ENCODING);
    return *encoding == NULL || source_knows(*encoding)
               ? CLI_EXIT_DONE
               : cli_usage(
                     ctx,
                     "--encoding: unknown encoding '%s'; 'iconv -l' lists the supported encodings",
                     *encoding);
}

static ssize_t text_of_memory(void *self, void *data, size_t len)
{
    meshsync_bytes *left = self;
    size_t part = len < left->len ? len : left->len;
    if (part > 0) {
        memcpy(data, left->data, part);
        left->data += part;
        left->len -= part;
    }
    return (ssize_t)part;
}

/* UTF-8 of what was read whole; text has room for it and a zero. */
static int text_convert(struct cli_context *ctx, meshsync_bytes bytes, char *text, size_t room,
                        size_t *len)
{
    const struct io_ops ops = {.read = text_of_memory};
    struct io io = {.ops = &ops, .self = &bytes};
    struct source source;
    ssize_t n = 0;
    source_init(&source, &io, NULL);
    *len = 0;
    while ((n = source_read(&source, text + *len, room - *len)) > 0) {
        *len += (size_t)n;
    }
    text[*len] = '\0';
    int code = n == 0 ? CLI_EXIT_DONE : cli_fail(ctx, MESHSYNC_E_INVALID, "%s", source.wrong);
    source_fini(&source);
    return code;
}

int read_text(struct cli_context *ctx, size_t max, char **text, size_t *len)
{
    uint8_t *data = NULL;
    size_t data_len = 0;
    *text = NULL;
    int code = read_input(ctx, max, &data, &data_len);
    if (code == CLI_EXIT_DONE) {
        /* UTF-8 needs at most 3 bytes for 2 of UTF-16. */
        size_t room = data_len + data_len / 2 + 16;
        *text = malloc(room);
        code = *text != NULL ? text_convert(ctx, (meshsync_bytes){data, data_len}, *text, room, len)
                             : no_memory(ctx);
    }
    free(data);
    return code;
}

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
    const char *type = NULL;
    json_t *json = value->type == MESHSYNC_VALUE_MSGPACK ? json_of_msgpack(value->bytes) : NULL;
    json = json != NULL ? json : json_of_value(value, &type);
    char *text = NULL;
    if (json_is_text(json)) {
        /* A number beyond 2^53, nan, or a string in msgpack. */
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
    if (value->bytes.len <= HELPERS_VALUE_BYTES_MAX) {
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

void print_stamp(struct cli_context *ctx, uint64_t hlc)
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

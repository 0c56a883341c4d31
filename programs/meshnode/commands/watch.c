/* SPDX-License-Identifier: Apache-2.0 */
/* The 'watch' command, which prints operations as JSON lines as they are applied. */
#include <stdlib.h>
#include <string.h>

#include "commands.h"
#include "commands/op_format.h"
#include "commit.h"
#include "http/server.h"
#include "lookup.h"
#include "values/values.h"

enum { WATCH_NAMES_MAX = 16 };

struct watch_run {
    struct cli_context *ctx;
    const char *space_name;
    meshsync_space *space;
    meshsync_feed *feed; /* Owned. */
    struct tables tables;
    struct {
        char name[MESHSYNC_NAME_BYTES_MAX + 1];
        int32_t type;
    } known[WATCH_NAMES_MAX]; /* Cache of collection types. */
    uint32_t known_count;
    meshsync_cursor last; /* The position before the next event. */
};

/* Returns the type of a collection, or 0 if the collection does not exist yet. */
static int32_t watch_type(struct watch_run *run, const char *name)
{
    for (uint32_t i = 0; i < run->known_count; i++) {
        if (strcmp(run->known[i].name, name) == 0) {
            return run->known[i].type;
        }
    }
    meshsync_error error;
    meshsync_collection_info info = {.size = sizeof info};
    if (meshsync_collection_find(run->space, name, &info, &error) != MESHSYNC_OK) {
        return 0;
    }
    if (run->known_count < WATCH_NAMES_MAX) {
        memcpy(run->known[run->known_count].name, info.name, sizeof info.name);
        run->known[run->known_count].type = info.type;
        run->known_count++;
    }
    return info.type;
}

static json_t *watch_json(struct watch_run *run, const meshsync_event *event)
{
    struct shown_op op = op_of_event(event, &run->tables);
    op.type = watch_type(run, op.collection);
    json_t *line = json_object();
    bool good = json_put(line, "space", json_string(run->space_name)) &&
                json_put(line, "collection", json_string(op.collection)) && op_set(line, &op) &&
                json_put(line, "actor", json_of_hex(event->actor, sizeof event->actor)) &&
                json_put(line, "hlc", json_of_hlc(event->hlc)) &&
                json_put(line, "version", json_of_token(&event->version)) &&
                json_put(line, "cursor", json_of_b64(event->cursor.bytes, event->cursor.len));
    if (!good) {
        json_decref(line);
        return NULL;
    }
    return line;
}

/* Builds the "reread" line, which tells the consumer to read the data again. The line is printed if
 * operations were missed. It is also printed if an access change has invalidated or reinstated
 * earlier operations. */
static json_t *watch_json_reread(const struct watch_run *run, const meshsync_cursor *cursor)
{
    json_t *line = json_object();
    if (!json_put(line, "space", json_string(run->space_name)) ||
        !json_put(line, "op", json_string("reread")) ||
        !json_put(line, "cursor", json_of_b64(cursor->bytes, cursor->len))) {
        json_decref(line);
        return NULL;
    }
    return line;
}

static bool watch_is_shown(const meshsync_event *event)
{
    return (event->type >= MESHSYNC_EVENT_PUT && event->type <= MESHSYNC_EVENT_OTHER) ||
           event->type == MESHSYNC_EVENT_OVERFLOW;
}

/* A feed reports lost events only at the end of the log, and until then ends its cursors with a
 * zero mark. A version has no such mark, so a client that may resume from one is told at once. */
static bool watch_is_pending(const meshsync_cursor *cursor)
{
    static const uint8_t zeros[8];
    return cursor->len == sizeof cursor->bytes &&
           memcmp(cursor->bytes + cursor->len - sizeof zeros, zeros, sizeof zeros) == 0;
}

static bool watch_print(struct watch_run *run, const meshsync_event *event)
{
    const meshsync_cursor *cursor = &event->cursor;
    const bool good = !watch_is_pending(cursor) || watch_is_pending(&run->last) ||
                      run->last.len == 0 || !http_is_request(run->ctx) ||
                      json_line(run->ctx, watch_json_reread(run, &run->last));
    run->last = *cursor;
    return good && json_line(run->ctx, event->type == MESHSYNC_EVENT_OVERFLOW
                                           ? watch_json_reread(run, cursor)
                                           : watch_json(run, event));
}

static int watch_loop(struct watch_run *run, uint64_t limit, uint64_t timeout_ms)
{
    struct cli_context *ctx = run->ctx;
    uint64_t begin_ms = monotonic_ms();
    uint64_t lines = 0;
    while (lines < limit && !ctx->io.broken) {
        meshsync_event event = {.size = sizeof event};
        meshsync_error error = {.status = MESHSYNC_OK};
        meshsync_status status = meshsync_feed_next(run->feed, 0, &event, &error);
        if (status == MESHSYNC_E_TIMEOUT) {
            io_flush(&ctx->io);         /* No event is ready, so flush before waiting. */
            tables_close(&run->tables); /* Their columns may change meanwhile. */
            uint64_t spent_ms = monotonic_ms() - begin_ms;
            if (!io_alive(&ctx->io)) {
                return CLI_EXIT_DONE; /* The client has disconnected. */
            }
            if (spent_ms >= timeout_ms) {
                const char *name = cli_text(&ctx->args, CLI_OPT_COLLECTION);
                return cli_fail(ctx, MESHSYNC_E_TIMEOUT, "timed out waiting for more operations%s",
                                name != NULL && watch_type(run, name) == 0
                                    ? ": the collection does not exist"
                                    : "");
            }
            uint64_t left_ms = timeout_ms - spent_ms;
            status = meshsync_feed_next(
                run->feed, left_ms < WAIT_SLICE_MS ? left_ms : WAIT_SLICE_MS, &event, &error);
        }
        if (status == MESHSYNC_E_TIMEOUT || (status == MESHSYNC_OK && !watch_is_shown(&event))) {
            continue;
        }
        if (status != MESHSYNC_OK) {
            return cli_error(ctx, status, &error);
        }
        if (!watch_print(run, &event)) {
            return no_memory(ctx);
        }
        lines++;
    }
    return CLI_EXIT_DONE;
}

/* Parses --from and --collection. */
static int watch_options(struct cli_context *ctx, meshsync_feed_options *options)
{
    const char *from = cli_text(&ctx->args, CLI_OPT_FROM_CURSOR);
    options->collection = cli_text(&ctx->args, CLI_OPT_COLLECTION);
    options->from_now = from == NULL;
    if (from == NULL || strcmp(from, "start") == 0 ||
        (from[0] != '\0' && meshsync_cursor_parse(from, &options->from, NULL) == MESHSYNC_OK)) {
        return CLI_EXIT_DONE;
    }
    uint8_t *bytes = NULL;
    size_t len = 0;
    bool good = base64_parse(from, strlen(from), &bytes, &len) && len > 0 &&
                len <= MESHSYNC_CURSOR_BYTES_MAX;
    if (good) {
        memcpy(options->from.bytes, bytes, len);
        options->from.len = (uint32_t)len;
    }
    free(bytes);
    return good
               ? CLI_EXIT_DONE
               : cli_usage(
                     ctx, "invalid cursor '%.48s': expected 'start' or a cursor printed by 'watch'",
                     from);
}

int cmd_watch(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    struct watch_run run = {.ctx = ctx, .space_name = argv[0]};
    meshsync_feed_options options = {.size = sizeof options};
    const char *limit_text = cli_text(&ctx->args, CLI_OPT_LIMIT);
    uint64_t limit = UINT64_MAX;
    uint64_t timeout_ms = UINT64_MAX;
    if (limit_text != NULL && (!parse_u64(limit_text, UINT64_MAX, &limit) || limit == 0)) {
        return cli_usage(ctx, "--limit takes a positive integer, not '%s'", limit_text);
    }
    int code = read_timeout(ctx, UINT64_MAX, &timeout_ms);
    if (code == CLI_EXIT_DONE) {
        code = watch_options(ctx, &options);
    }
    if (code == CLI_EXIT_DONE) {
        code = find_space(ctx, argv[0], &run.space);
    }
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_status status = meshsync_feed_open(run.space, &options, &run.feed, &error);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    if (options.collection != NULL && watch_type(&run, options.collection) == 0) {
        cli_warn(ctx, "there is no collection '%s' in this space yet: waiting for it",
                 options.collection);
    }
    if (timeout_ms == UINT64_MAX) {
        cli_warn_end(ctx, CLI_EXIT_DONE); /* The command may never end, so print the warnings
                                             now. */
    }
    run.tables.space = run.space;
    run.last = options.from;
    code = watch_loop(&run, limit, timeout_ms);
    tables_close(&run.tables);
    meshsync_feed_close(run.feed);
    return code;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* The 'watch' command, which prints operations as JSON lines as they are applied. */
#include <stdlib.h>
#include <string.h>

#include "commands.h"
#include "commands/op_format.h"
#include "commands/read_snapshot.h"
#include "commit.h"
#include "http/server.h"
#include "lookup.h"
#include "values/values.h"

enum { WATCH_NAMES_MAX = 16 };

struct watch_kind {
    int32_t type; /* 0 if the collection does not exist yet. */
    int32_t view;
};

struct watch_run {
    struct cli_context *ctx;
    const char *space_name;
    meshsync_space *space;
    meshsync_feed *feed; /* Owned. */
    struct tables tables;
    struct {
        char name[MESHSYNC_NAME_BYTES_MAX + 1];
        struct watch_kind kind;
    } known[WATCH_NAMES_MAX]; /* Cache of collection types. */
    uint32_t known_count;
    meshsync_cursor last; /* The position before the next event. */
};

static struct watch_kind watch_kind(struct watch_run *run, const char *name)
{
    for (uint32_t i = 0; i < run->known_count; i++) {
        if (strcmp(run->known[i].name, name) == 0) {
            return run->known[i].kind;
        }
    }
    meshsync_error error;
    meshsync_collection_info info = {.size = sizeof info};
    if (meshsync_collection_find(run->space, name, &info, &error) != MESHSYNC_OK) {
        return (struct watch_kind){0, 0};
    }
    const struct watch_kind kind = {info.type, info.view};
    if (run->known_count < WATCH_NAMES_MAX) {
        memcpy(run->known[run->known_count].name, info.name, sizeof info.name);
        run->known[run->known_count].kind = kind;
        run->known_count++;
    }
    return kind;
}

/* The view mv chooses no value. If several of those that the key has now were written up to the
 * event, *siblings gets them all as 'get --json' does. The caller owns it. */
static meshsync_status watch_siblings(struct watch_run *run, const meshsync_event *event,
                                      json_t **siblings, meshsync_error *error)
{
    uint8_t room[MESHSYNC_PATH_PARTS_MAX][MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes parts[MESHSYNC_PATH_PARTS_MAX];
    meshsync_path path = {parts, 0};
    for (uint32_t i = 0; i < MESHSYNC_PATH_PARTS_MAX &&
                         meshsync_entry_part(event->key, i, room[i], &parts[i].len) == MESHSYNC_OK;
         i++) {
        parts[path.parts_count++].data = room[i];
    }
    struct reading reading = {.ctx = run->ctx, .space = run->space, .tables.space = run->space};
    meshsync_entry entry = {.siblings_count = 0};
    meshsync_status status = meshsync_snapshot_open(run->space, &reading.snapshot, &reading.error);
    if (status == MESHSYNC_OK) {
        status = meshsync_get(reading.snapshot, event->collection, &path, &entry, &reading.error);
    }
    uint32_t known = 0;
    for (uint32_t i = 0; status == MESHSYNC_OK && i < entry.siblings_count; i++) {
        meshsync_sibling sibling;
        status = meshsync_sibling_at(reading.snapshot, i, &sibling, &reading.error);
        known += status == MESHSYNC_OK && sibling.lsn <= event->lsn;
    }
    if (status == MESHSYNC_OK && known > 1 && entry.kind == ENTRY_VALUE) {
        entry.key = event->key;
        *siblings = reading_siblings(&reading, event->collection, &entry, &status);
    }
    *error = reading.error;
    run->tables.unreadable += reading.tables.unreadable;
    reading_close(&reading);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static json_t *watch_json(struct watch_run *run, const meshsync_event *event, json_t *siblings)
{
    struct shown_op op = op_of_event(event, &run->tables);
    op.type = watch_kind(run, op.collection).type;
    json_t *line = json_object();
    bool good = json_put(line, "space", json_string(run->space_name)) &&
                json_put(line, "collection", json_string(op.collection)) && op_set(line, &op) &&
                (siblings == NULL || (json_put(line, "conflict", json_true()) &&
                                      json_object_set(line, "siblings", siblings) == 0)) &&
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

static bool watch_print(struct watch_run *run, const meshsync_event *event, json_t *siblings)
{
    const meshsync_cursor *cursor = &event->cursor;
    const bool good = !watch_is_pending(cursor) || watch_is_pending(&run->last) ||
                      run->last.len == 0 || !http_is_request(run->ctx) ||
                      json_line(run->ctx, watch_json_reread(run, &run->last));
    run->last = *cursor;
    return good && json_line(run->ctx, event->type == MESHSYNC_EVENT_OVERFLOW
                                           ? watch_json_reread(run, cursor)
                                           : watch_json(run, event, siblings));
}

/* A watch may never end, so only stopping can report an unreadable row. */
static int watch_stop_at_row(const struct watch_run *run)
{
    char *cursor = base64_text(run->last.bytes, run->last.len);
    io_flush(&run->ctx->io); /* A JSON error would discard the last lines. */
    const int code = cursor == NULL
                         ? no_memory(run->ctx)
                         : cli_fail(run->ctx, MESHSYNC_E_TYPE,
                                    "the last line has a value that cannot be read as a row; to "
                                    "continue after it, add --from %s",
                                    cursor);
    free(cursor);
    return code;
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
            run->known_count = 0;       /* So may the views. */
            uint64_t spent_ms = monotonic_ms() - begin_ms;
            if (!io_alive(&ctx->io)) {
                return CLI_EXIT_DONE; /* The client has disconnected. */
            }
            if (spent_ms >= timeout_ms) {
                const char *name = cli_text(&ctx->args, CLI_OPT_COLLECTION);
                return cli_fail(ctx, MESHSYNC_E_TIMEOUT, "timed out waiting for more operations%s",
                                name != NULL && watch_kind(run, name).type == 0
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
        json_t *siblings = NULL;
        if (status == MESHSYNC_OK && event.type == MESHSYNC_EVENT_PUT &&
            watch_kind(run, event.collection).view == MESHSYNC_VIEW_MV) {
            status = watch_siblings(run, &event, &siblings, &error);
        }
        if (status != MESHSYNC_OK) {
            return cli_error(ctx, status, &error);
        }
        const bool printed = watch_print(run, &event, siblings);
        json_decref(siblings);
        if (!printed) {
            return no_memory(ctx);
        }
        if (run->tables.unreadable > 0 && !http_accepts_unreadable(ctx)) {
            return watch_stop_at_row(run);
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
    if (options.collection != NULL && watch_kind(&run, options.collection).type == 0) {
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

/* SPDX-License-Identifier: Apache-2.0 */
/* The 'diff' command, which lists the differences between two versions of a space. */
#include <stdlib.h>
#include <string.h>

#include "commands.h"
#include "commands/copy_diff.h"
#include "commands/read_snapshot.h"
#include "lookup.h"
#include "print.h"
#include "values/values.h"

/* Returns the name of an enum meshsync_difference_type value. */
static const char *diff_type_name(int32_t type)
{
    static const char *const names[] = {"", "added", "changed", "removed"};
    return names[type];
}

/* A typed row is decoded from the difference itself, because the current version may have changed
 * since. Other rows need the store to tell who wrote them. */
static void diff_row(struct tables *tables, const meshsync_difference *difference,
                     const meshsync_value *value, struct shown_row *shown)
{
    if (value_is_typed(value)) {
        show_written(tables, difference->collection, difference->key,
                     &(meshsync_sibling){.value = *value}, shown);
    } else {
        show_stored(tables, difference->collection, difference->key, value, shown);
    }
}

/* Builds the "before" or "after" member of a difference. It has the format of an 'export' row,
 * without the key and field. */
static json_t *diff_side(struct tables *tables, const meshsync_difference *difference,
                         const meshsync_value *value, int32_t kind)
{
    json_t *side = json_object();
    bool good = side != NULL;
    if (kind == ENTRY_ELEMENT) {
        good = good && json_put(side, "value", json_of_part(difference->key, 1));
    } else if (kind != ENTRY_CONTAINER) {
        struct shown_row shown;
        good = good && json_set_value(side, value);
        diff_row(tables, difference, value, &shown);
        good = shown_set(side, &shown) && good;
    }
    if (!good) {
        json_decref(side);
        return NULL;
    }
    return side;
}

static json_t *diff_json(struct tables versions[2], const meshsync_difference *difference,
                         meshsync_bytes key)
{
    json_t *line = json_object();
    bool good =
        json_put(line, "collection", json_of_bytes(meshsync_bytes_of(difference->collection))) &&
        json_put(line, "change", json_string(diff_type_name(difference->type))) &&
        json_put(line, "key", json_of_bytes(key)) &&
        (difference->collection_type != MESHSYNC_MAP ||
         json_put(line, "field", json_of_parts(difference->key, 1)));
    if (good && difference->type != MESHSYNC_DIFFERENCE_ADDED) {
        good = json_put(
            line, "before",
            diff_side(&versions[0], difference, &difference->before, difference->before_kind));
    }
    if (good && difference->type != MESHSYNC_DIFFERENCE_REMOVED) {
        good = json_put(
            line, "after",
            diff_side(&versions[1], difference, &difference->after, difference->after_kind));
    }
    if (!good) {
        json_decref(line);
        return NULL;
    }
    return line;
}

static void diff_print_value(struct cli_context *ctx, const char *before, struct tables *tables,
                             const meshsync_difference *difference, const meshsync_value *value,
                             int32_t kind)
{
    if (kind == ENTRY_VALUE || kind == ENTRY_COUNTER) {
        struct shown_row shown;
        diff_row(tables, difference, value, &shown);
        io_text(&ctx->io, before);
        shown_print(ctx, &shown, value, true);
    }
}

/* `versions` holds the tables before and after, whose columns may differ. */
static bool diff_print(struct cli_context *ctx, struct tables versions[2],
                       const meshsync_difference *difference)
{
    const bool added = difference->type == MESHSYNC_DIFFERENCE_ADDED;
    struct table_key text;
    const meshsync_bytes key =
        key_text(&versions[added ? 1 : 0], difference->collection, difference->key, &text);
    if (ctx->json) {
        return json_line(ctx, diff_json(versions, difference, key));
    }
    io_printf(&ctx->io, "%-7s  %s ", diff_type_name(difference->type), difference->collection);
    print_bytes(ctx, key);
    if (!print_below_key(ctx, difference->collection_type, difference->key)) {
        return false;
    }
    if (!added) {
        diff_print_value(ctx, "  ", &versions[0], difference, &difference->before,
                         difference->before_kind);
    }
    if (difference->type != MESHSYNC_DIFFERENCE_REMOVED) {
        diff_print_value(ctx, added ? "  " : " -> ", &versions[1], difference, &difference->after,
                         difference->after_kind);
    }
    io_text(&ctx->io, "\n");
    return true;
}

/* Returns the exit code for an error. Code 1 is changed to another code, because for 'diff' it must
 * mean that the versions differ. */
static int diff_failed(int code)
{
    return code == CLI_EXIT_NEGATIVE ? CLI_EXIT_USAGE : code;
}

int cmd_diff(struct cli_context *ctx, int argc, char **argv)
{
    meshsync_diff_options options = {.size = sizeof options,
                                     .collection = cli_text(&ctx->args, CLI_OPT_COLLECTION)};
    struct table_key prefix;
    meshsync_space *space = NULL;
    meshsync_diff *diff = NULL;
    meshsync_error error = {.status = MESHSYNC_OK};
    bool differs = false;
    int code = find_space(ctx, argv[0], &space);
    if (code == CLI_EXIT_DONE) {
        code = key_argument(ctx, options.collection, cli_text(&ctx->args, CLI_OPT_PREFIX),
                            KEY_PREFIX, &prefix);
    }
    if (code != CLI_EXIT_DONE) {
        return diff_failed(code);
    }
    struct tables *versions = calloc(2, sizeof *versions);
    if (versions == NULL) {
        return no_memory(ctx);
    }
    options.prefix = prefix.bytes;
    const bool scans = strcmp(argv[1], MESHSYNC_PREVIOUS_COPY) == 0 ||
                       strcmp(argv[argc - 1], MESHSYNC_PREVIOUS_COPY) == 0;
    meshsync_status status = scans ? MESHSYNC_OK
                                   : meshsync_diff_open(space, argv[1], argc > 2 ? argv[2] : NULL,
                                                        &options, &diff, &error);
    for (int i = 0; i < 2 && status == MESHSYNC_OK; i++) {
        versions[i].space = space;
        status = i + 1 < argc
                     ? meshsync_snapshot_open_at(space, argv[i + 1], &versions[i].snapshot, &error)
                     : meshsync_snapshot_open(space, &versions[i].snapshot, &error);
    }
    if (status == MESHSYNC_OK && scans) {
        struct copy_diff copies = {ctx, versions, &options, diff_print, 0};
        status = copy_diff_run(&copies, &error);
        differs = copies.count > 0;
    }
    while (status == MESHSYNC_OK && code == CLI_EXIT_DONE && io_alive(&ctx->io)) {
        meshsync_difference difference = {.size = sizeof difference};
        meshsync_snapshot_release(versions[0].snapshot);
        meshsync_snapshot_release(versions[1].snapshot);
        status = meshsync_diff_next(diff, &difference, &error);
        if (status == MESHSYNC_OK) {
            code = diff_print(ctx, versions, &difference) ? CLI_EXIT_DONE : no_memory(ctx);
            differs = true;
        }
    }
    meshsync_diff_close(diff);
    for (int i = 0; i < 2; i++) {
        tables_close(&versions[i]);
        meshsync_snapshot_close(versions[i].snapshot);
    }
    const uint64_t unreadable = versions[0].unreadable + versions[1].unreadable;
    free(versions);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_END) {
        return diff_failed(cli_error(ctx, status, &error));
    }
    code = diff_failed(shown_end(ctx, unreadable, code));
    return code == CLI_EXIT_DONE && differs ? CLI_EXIT_NEGATIVE : code;
}

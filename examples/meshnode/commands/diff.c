/* SPDX-License-Identifier: Apache-2.0 */
/* The 'diff' command, which lists the differences between two versions of a space. */
#include "commands.h"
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

/* Builds the "before" or "after" member of a difference. It has the format of an 'export' row,
 * without the key and field. */
static json_t *diff_side(const meshsync_difference *difference, const meshsync_value *value,
                         int32_t kind)
{
    json_t *side = json_object();
    bool good = side != NULL;
    if (kind == ENTRY_ELEMENT) {
        good = good && json_put(side, "value", json_of_part(difference->key, 1));
    } else if (kind != ENTRY_CONTAINER) {
        good = good && json_set_value(side, value);
    }
    if (!good) {
        json_decref(side);
        return NULL;
    }
    return side;
}

static json_t *diff_json(const meshsync_difference *difference)
{
    json_t *line = json_object();
    bool good =
        json_put(line, "collection", json_of_bytes(meshsync_bytes_of(difference->collection))) &&
        json_put(line, "change", json_string(diff_type_name(difference->type))) &&
        json_put(line, "key", json_of_part(difference->key, 0)) &&
        (difference->collection_type != MESHSYNC_MAP ||
         json_put(line, "field", json_of_parts(difference->key, 1)));
    if (good && difference->type != MESHSYNC_DIFFERENCE_ADDED) {
        good = json_put(line, "before",
                        diff_side(difference, &difference->before, difference->before_kind));
    }
    if (good && difference->type != MESHSYNC_DIFFERENCE_REMOVED) {
        good = json_put(line, "after",
                        diff_side(difference, &difference->after, difference->after_kind));
    }
    if (!good) {
        json_decref(line);
        return NULL;
    }
    return line;
}

static void diff_print_value(struct cli_context *ctx, const char *before,
                             const meshsync_value *value, int32_t kind)
{
    if (kind == ENTRY_VALUE || kind == ENTRY_COUNTER) {
        io_text(&ctx->io, before);
        print_value_short(ctx, value);
    }
}

static bool diff_print(struct cli_context *ctx, const meshsync_difference *difference)
{
    uint8_t key[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    if (ctx->json) {
        return json_line(ctx, diff_json(difference));
    }
    if (meshsync_entry_part(difference->key, 0, key, &len) != MESHSYNC_OK) {
        return false; /* Every path has a key. */
    }
    io_printf(&ctx->io, "%-7s  %s ", diff_type_name(difference->type), difference->collection);
    print_bytes(ctx, (meshsync_bytes){key, len});
    if (!print_below_key(ctx, difference->collection_type, difference->key)) {
        return false;
    }
    if (difference->type != MESHSYNC_DIFFERENCE_ADDED) {
        diff_print_value(ctx, "  ", &difference->before, difference->before_kind);
    }
    if (difference->type != MESHSYNC_DIFFERENCE_REMOVED) {
        diff_print_value(ctx, difference->type == MESHSYNC_DIFFERENCE_ADDED ? "  " : " -> ",
                         &difference->after, difference->after_kind);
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
    const char *prefix = cli_text(&ctx->args, CLI_OPT_PREFIX);
    const meshsync_diff_options options = {.size = sizeof options,
                                           .collection = cli_text(&ctx->args, CLI_OPT_COLLECTION),
                                           .prefix = prefix != NULL ? meshsync_bytes_of(prefix)
                                                                    : (meshsync_bytes){NULL, 0}};
    meshsync_space *space = NULL;
    meshsync_diff *diff = NULL;
    meshsync_error error = {.status = MESHSYNC_OK};
    bool differs = false;
    int code = find_space(ctx, argv[0], &space);
    if (code != CLI_EXIT_DONE) {
        return diff_failed(code);
    }
    meshsync_status status =
        meshsync_diff_open(space, argv[1], argc > 2 ? argv[2] : NULL, &options, &diff, &error);
    while (status == MESHSYNC_OK && code == CLI_EXIT_DONE && io_alive(&ctx->io)) {
        meshsync_difference difference = {.size = sizeof difference};
        status = meshsync_diff_next(diff, &difference, &error);
        if (status == MESHSYNC_OK) {
            code = diff_print(ctx, &difference) ? CLI_EXIT_DONE : no_memory(ctx);
            differs = true;
        }
    }
    meshsync_diff_close(diff);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_END) {
        return diff_failed(cli_error(ctx, status, &error));
    }
    return code == CLI_EXIT_DONE && differs ? CLI_EXIT_NEGATIVE : code;
}
